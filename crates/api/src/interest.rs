//! Interest as operators see it: which channels go to which neighbours, and why others do not.

use crate::shown::{Word, word};
use postroad_model::id::WallMs;
use postroad_model::settings::InterestFilter;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Requests about interest.
#[derive(Clone, Debug, PartialEq)]
pub enum InterestRequest {
    /// Shows what a channel has to do with neighbours' subscribers.
    Show {
        /// The channel.
        channel: String,
    },
    /// Lists the channels that have to do with neighbours' subscribers.
    List {
        /// Only those behind this one.
        after: Option<String>,
        /// So many at most; 0 to learn only whether something changed.
        limit: usize,
    },
    /// Says why a channel goes from one broker to another, or does not. One of them is this broker.
    Explain {
        /// The channel.
        channel: String,
        /// The broker that has the events; `None`: this one.
        from: Option<String>,
        /// The broker that is to get them.
        to: String,
    },
}

/// A channel, and the neighbours that have something to do with it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct InterestView {
    /// The channel.
    pub channel: String,
    /// Whether it goes to neighbours that have subscribers.
    pub can_send: bool,
    /// Whether neighbours may send while it has subscribers here.
    pub can_receive: bool,
    /// Which events neighbours send.
    pub interest_filter: InterestFilter,
    /// Whether events that came from a neighbour for subscribers here go on.
    pub relay: bool,
    /// Links that such an event may cross.
    pub relay_max_hops: u8,
    /// Whether it has subscribers here.
    pub subscribers: bool,
    /// In the order of their names.
    pub neighbours: Vec<InterestedView>,
}

/// A neighbour with a channel of the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct InterestedView {
    /// Its name.
    pub broker: String,
    /// Whether it has subscribers of the channel.
    pub subscribers: bool,
    /// Whether one of them is a durable subscription.
    pub durable: bool,
    /// `forwarding`, `blocked`, `leaving` (its last subscriber has left), `held` (it is away), or `off`.
    #[serde(deserialize_with = "word")]
    pub state: Word,
    /// Why it is blocked or off, else empty.
    pub reason: String,
    /// Since when it gets events, in wall-clock milliseconds; 0 if it gets none.
    pub since: WallMs,
    /// Events for it since this broker started.
    pub forwarded_total: u64,
    /// Those that wait for the link.
    pub waiting: u64,
}

/// Why a channel goes from one broker to another, or does not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ExplainedInterest {
    /// The channel.
    pub channel: String,
    /// The broker that has the events.
    pub from: String,
    /// The broker that is to get them.
    pub to: String,
    /// All conditions, in the order of INT-3.
    pub conditions: Vec<ConditionView>,
}

/// One condition for events to cross.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConditionView {
    /// The condition that must hold.
    #[serde(deserialize_with = "word")]
    pub condition: Word,
    /// Whether it is so; `None` if this broker can't know, or if it differs from event to event.
    pub holds: Option<bool>,
    /// The present state and the remedy, if the condition does not hold; else empty.
    pub reason: String,
    /// Since when it is so, in wall-clock milliseconds; 0 if that is not known.
    pub since: WallMs,
}
