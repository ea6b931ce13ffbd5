//! The route of a message as `explain` follows it: from one destination to the next, and from broker to broker (EXP-3).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The way in which a message reaches a destination.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Arrival {
    /// From a client, join or subscription of the same broker.
    #[default]
    Local,
    /// From a peer's queue of the same name, on demand.
    Forwarded,
    /// From another broker, which named this one.
    Addressed,
    /// From a peer, as a publication for subscribers.
    Published,
}

/// The part of a message's past that decides where it goes next.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Leg {
    /// Its latest move.
    pub arrival: Arrival,
    /// The brokers to which it does not return.
    pub passed: Vec<String>,
    /// Joins that it may still cross; `None`: no limit (HOP-2).
    pub hops_left: Option<u8>,
    /// Links that it has crossed in a row for the subscribers of a channel.
    pub interest_hops: u32,
    /// It is the copy of a `copy_to`, or has one (QU-24).
    pub is_copied: bool,
}

impl Leg {
    /// The leg that follows when a message leaves `broker` for a peer.
    #[must_use]
    pub fn leaving(&self, broker: &str, arrival: Arrival) -> Self {
        let passed = self.passed.iter().cloned().chain([broker.to_owned()]).collect();
        Self { arrival, passed, ..self.clone() }
    }

    /// The leg of a copy into another destination of the same broker.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self { hops_left: self.hops_left, is_copied: self.is_copied, ..Self::default() }
    }
}

/// The next destination of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Onward {
    /// The broker that resolves the address.
    pub broker: String,
    /// The destination.
    pub address: String,
    /// The message's past when it gets there.
    pub leg: Leg,
}

/// A consumer, subscription, join or peer broker that can take the messages of a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Receiver {
    /// The receiver, such as `2 consumers` or `broker munich`.
    pub name: String,
    /// Whether it gets the messages.
    pub gets: bool,
    /// Why it does or does not.
    pub why: String,
    /// The destination to which it passes them on, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub onward: Option<Onward>,
}

/// A place at which messages end up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Destination {
    /// Name of its broker.
    pub broker: String,
    /// `queue`, `channel` or `topic`.
    pub place: String,
    /// Name of the queue, channel or topic.
    pub name: String,
    /// The brokers on the route, from the first to this one.
    pub way: Vec<String>,
    /// Whether a consumer or subscription there takes the messages. Otherwise they are only stored.
    pub receivers: bool,
}
