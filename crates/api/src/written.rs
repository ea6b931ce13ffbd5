//! The configuration file and operators' changes.
//!
//! **The later word counts, setting by setting.** A file speaks when it is read and says something else than at its last
//! reading. An operator speaks when he changes something. The broker keeps what the file said last, and needs no more.

use postroad_model::definition::Noun;
use postroad_model::fields::{self, Fault, Members, Settings};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The member of [`Written::settings`] that lists the keys in the table of a queue, channel or named object. Its other members come
/// from `[defaults]`. Without this member all of them are the thing's own.
pub const OWN: &str = "own_keys";

/// A thing as the configuration file defines it.
#[derive(Clone, Debug, PartialEq)]
pub struct Written {
    /// Type of the object, such as `queue` or `link`.
    pub noun: Noun,
    /// Name of the object; `CHANNEL::NAME` for a named object.
    pub name: String,
    /// The settings in the file, as they are held. A setting that is missing has its default.
    pub settings: Members,
    /// The run-time changes that this definition undoes.
    pub undo: Undo,
}

/// The run-time changes that are undone when the file is applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Undo {
    /// None: for each setting, the latest change wins.
    #[default]
    Nothing,
    /// Those that `changes = "refuse"` forbids. A paused join or a stopped link stays so unless the file sets `enabled`.
    Forbidden,
    /// All of them.
    Everything,
}

impl Written {
    /// A definition that says everything that is not the default anyway.
    pub fn new<S: Settings>(name: impl Into<String>, settings: &S) -> Self {
        let (mut held, defaults) = (fields::held(settings), fields::held(&S::default()));
        held.retain(|name, value| defaults.get(name) != Some(value));
        Self { noun: S::NOUN, name: name.into(), settings: held, undo: Undo::Nothing }
    }
}

/// A running definition as a file would have it.
#[derive(Clone, Debug, PartialEq)]
pub struct Exported {
    /// The thing, with the settings that a file must write. They are as people write them.
    pub written: Written,
    /// Whether the file defined it when it was last read.
    pub is_from_file: bool,
    /// Whether it is an auto-created store that is listed only because a join or a named object needs it.
    pub is_implied: bool,
}

/// Definitions of a file, compared with those that run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Comparison {
    /// The differences.
    pub differences: Vec<Difference>,
    /// The effect of a reload.
    pub plan: Reload,
    /// Differing settings that count only at creation, each with its name. No reload applies them.
    pub fixed: Vec<(Refused, String)>,
}

/// A changed setting, with both values as written in the configuration file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Change {
    /// The name of the setting.
    pub setting: String,
    /// Value of the setting before the change.
    pub from: Value,
    /// Value of the setting after the change.
    pub to: Value,
}

/// A difference between the running broker and its configuration file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Difference {
    /// Type of the defined object, such as `queue` or `link`.
    #[schemars(with = "String")]
    pub noun: Noun,
    /// Name of the object; `CHANNEL::NAME` for a named object.
    pub name: String,
    /// Name of the setting that differs; absent if the whole object exists only in the file or only on the broker.
    pub setting: Option<String>,
    /// The value in the file, or the default if the file does not set it, in the file's syntax.
    pub file: Value,
    /// The setting's value in the running broker.
    pub runs: Value,
    /// Line number of the setting, if the file sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
}

/// Result of reloading the configuration file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Reload {
    /// Definitions that were created from the file.
    pub created: Vec<Thing>,
    /// Settings that have changed.
    pub changed: Vec<Changed>,
    /// Definitions that were deleted because they are no longer in the file.
    pub deleted: Vec<Thing>,
    /// Definitions that are no longer in the file, but were not deleted because they may contain messages.
    pub kept: Vec<Thing>,
    /// Definitions that could not be applied.
    pub refused: Vec<Refused>,
    /// Sections of the file whose changes take effect after a restart.
    pub needs_restart: Vec<String>,
    /// Number of settings that differ from the file, because operators changed them at run time.
    pub differences: usize,
    /// Broker-wide settings that have changed, such as `log.level`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<Change>,
    /// Stored messages that the changes expire or evict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub discards: Vec<crate::Discard>,
}

/// The type and name of a defined object, such as a queue or link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Thing {
    /// Type of the object, such as `queue` or `link`.
    #[schemars(with = "String")]
    pub noun: Noun,
    /// Name of the object; `CHANNEL::NAME` for a named object.
    pub name: String,
}

/// A change to one setting of a resource, such as a queue or link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Changed {
    /// The resource.
    #[serde(flatten)]
    pub thing: Thing,
    /// The setting.
    #[serde(flatten)]
    pub change: Change,
}

/// A definition that could not be applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refused {
    /// The resource.
    #[serde(flatten)]
    pub thing: Thing,
    /// Line number of the definition in the configuration file.
    pub line: usize,
    /// Stable, machine-readable error code.
    pub code: String,
    /// Description of the error, and the suggested action.
    pub message: String,
}

/// The settings of a thing once the file was read again: what it says anew counts, and all else stays as it runs.
///
/// # Errors
/// A fault if what the file says are no such settings.
pub fn settled<S: Settings>(
    running: Option<&S>,
    before: Option<&Members>,
    file: &Members,
) -> Result<S, Vec<Fault>> {
    let Some(running) = running else {
        let mut settings = file.clone();
        settings.remove(OWN);
        return fields::merge_held(&S::default(), settings);
    };
    let mut settings = fields::held(running);
    for field in S::fields().iter().filter(|field| !field.once) {
        let (new, old) = (file.get(&field.name), before.and_then(|before| before.get(&field.name)));
        if new != old {
            settings.insert(field.name.clone(), new.unwrap_or(&field.default).clone());
        }
    }
    fields::merge_held(&S::default(), settings)
}

/// The settings in which two differ.
pub fn changed<S: Settings>(from: &S, to: &S) -> Vec<Change> {
    let (from, to) = (fields::held(from), fields::held(to));
    let change = |field: &fields::Field| {
        // Some settings are not held while they have their default.
        let [from, to] = [&from, &to].map(|held| held.get(&field.name).unwrap_or(&field.default));
        (from != to).then(|| Change {
            setting: field.name.clone(),
            from: field.show(from),
            to: field.show(to),
        })
    };
    S::fields().iter().filter_map(change).collect()
}
