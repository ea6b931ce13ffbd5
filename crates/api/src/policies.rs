//! Requests about policies and inherited settings.

use crate::{SettingsView, StoreKind, Thing, Written};
use postroad_model::definition::{Noun, PolicySettings};
use postroad_model::fields::Members;
use postroad_model::id::StoreKey;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::Defaults;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The source of each setting that is not built in: `own`, `defaults`, `peer`, or `policy NAME`.
pub type Sources = BTreeMap<String, String>;

/// A request about policies.
#[derive(Clone, Debug, PartialEq)]
pub enum PolicyRequest {
    /// Asks which settings a new queue, channel or named object would inherit.
    Inherited {
        /// Object type.
        noun: Noun,
        /// Its name; for a named object that of its channel.
        name: String,
    },
    /// Counts the stored messages that a change would discard, for one page of stores.
    Discards {
        /// The change.
        proposal: Arc<Proposal>,
        /// The first store of the page.
        from: StoreKey,
    },
    /// Applies the policies and defaults of the configuration file, all or nothing.
    Configure(Arc<Declared>),
    /// The same, and deletes the policies that the file lacks.
    Sync(Arc<Declared>),
    /// Brings the latest change to some more destinations. The response says whether to ask again.
    Advance,
}

/// The definitions and defaults of a configuration file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Declared {
    /// `[defaults]`.
    pub defaults: Defaults,
    /// The definitions, by kind and name.
    pub definitions: BTreeMap<(Noun, String), Written>,
}

/// A change that has not been made yet.
#[derive(Clone, Debug, PartialEq)]
pub enum Proposal {
    /// A reload of the configuration file.
    File(Arc<Declared>),
    /// The same, if the policies and defaults in force stay.
    Definitions(Arc<Declared>),
    /// A reload that also deletes the policies that the file lacks.
    Sync(Arc<Declared>),
    /// New settings of a policy; `None` deletes it.
    Policy(String, Option<PolicySettings>),
    /// New settings of a queue or channel.
    Store(String, Box<SettingsView>),
}

/// The stored messages that a change would delete, expire or evict, in one queue or channel.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Discard {
    /// Type of the destination: `queue` or `channel`.
    pub kind: StoreKind,
    /// Name of the queue or channel; `SOURCE::NAME` for the backlog of a join, bridge or subscription.
    pub name: String,
    /// Number of messages that are removed immediately. For a byte limit, it is estimated from the average message size.
    pub messages: u64,
    /// Number of remaining messages that will expire earlier because of the shorter `ttl`.
    pub expire_later: u64,
    /// Whether the change is refused unless the operator confirms it with `discard`.
    pub needs_confirmation: bool,
    /// Whether a changed policy or default is the cause, and not only the store's own definition.
    #[serde(skip)]
    pub is_inherited: bool,
}

impl Discard {
    /// The refusal of a change of settings that has these effects, and was not confirmed.
    #[must_use]
    pub fn refusal(name: &str, all: &[Self]) -> Refusal {
        let summary = Self::summary(all).unwrap_or_default();
        let text = format!("{summary}: confirm with --discard, or with ?discard=true in the REST API");
        Refusal::new(Code::WouldDiscard, name, text)
    }

    /// One sentence about the effect on all these stores; `None` if there is none.
    #[must_use]
    pub fn summary(all: &[Self]) -> Option<String> {
        let part = |count: fn(&Self) -> u64, fate: &str| {
            let (total, mut stores) =
                (all.iter().map(count).sum::<u64>(), all.iter().filter(|it| count(it) > 0));
            let first = stores.next().map(|it| it.kind.noun().named(&it.name))?;
            let others =
                Some(stores.count()).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
            let ending = if total == 1 { "" } else { "s" };
            Some(format!("{fate} {total} stored message{ending} in {first}{}", others.unwrap_or_default()))
        };
        let parts = [
            part(|it| it.messages, "expires or evicts"),
            part(|it| it.expire_later, "shortens the time to live of"),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| format!("the change {}", parts.join(", and ")))
    }
}

/// The settings that a new destination would inherit from policies and defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct InheritedSettings {
    /// The value of each setting, in configuration file syntax.
    pub settings: Members,
    /// The source of each setting that is not a built-in default: `defaults` or `policy NAME`.
    pub sources: Sources,
}

/// The effect of a file's policies and defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct PoliciesConfigured {
    /// New policies.
    pub created: Vec<Thing>,
    /// Settings of policies that have another value now.
    pub changed: Vec<crate::Changed>,
    /// Policies that left the file.
    pub deleted: Vec<Thing>,
}
