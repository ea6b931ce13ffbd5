//! Bridges as operators see them.

use crate::LinkState;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a bridge to another server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BridgeView {
    /// Its state: stopped, calling, running or retrying.
    pub state: LinkState,
    /// Since when it runs or does not, in milliseconds since 1970.
    pub since: u64,
    /// Why it is not running, else empty.
    pub reason: String,
    /// The latest trouble with a single message, else empty. It stays until the bridge is started or altered.
    pub warning: String,
    /// MQTT: how the server has shortened or lost the session, else empty. It stays until the bridge is started or altered.
    pub session_warning: String,
    /// Milliseconds until the next call, if one is planned.
    pub next_call_in_ms: Option<u64>,
    /// Messages that the server was not sent.
    pub waiting: u64,
    /// Messages that it was sent and has not confirmed.
    pub given: u64,
    /// How long the oldest of both has been here, in milliseconds.
    pub oldest_ms: Option<u64>,
    /// Its counters since this broker started.
    #[serde(flatten)]
    pub counters: BridgeCounters,
    /// Messages that the stores into which it fetches have recognised by their message-ids, and not stored again.
    pub duplicates_total: u64,
    /// Its rules: first those that send, then those that fetch.
    pub flows: Vec<BridgeFlowView>,
}

/// The counters of a bridge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BridgeCounters {
    /// Messages that the server has confirmed.
    pub forwarded_total: u64,
    /// Messages of the server that this broker has confirmed.
    pub fetched_total: u64,
    /// Messages that crossed with the mark of a redelivery. The other side may have had them before.
    pub repeated_total: u64,
    /// Messages that did not cross, because they had been at the other end.
    pub looped_total: u64,
    /// Messages that the server has refused for good. They are dead letters here.
    pub rejected_total: u64,
}

/// One rule of a bridge in one direction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BridgeFlowView {
    /// True if it sends to the server, false if it fetches.
    pub sends: bool,
    /// The address from which it takes.
    pub from: String,
    /// The address to which it brings.
    pub to: String,
    /// True if its messages wait in a subscription of the bridge, which ends with the rule.
    pub subscribes: bool,
    /// Messages here that the server was not sent. With a selector: at most so many.
    pub waiting: u64,
    /// Messages that it was sent and has not confirmed.
    pub given: u64,
    /// Why nothing crosses now, else empty.
    pub refused: String,
}

impl BridgeView {
    /// Why rules carry nothing now, in one text.
    #[must_use]
    pub fn refusals(&self) -> String {
        let refused = self.flows.iter().filter(|flow| !flow.refused.is_empty());
        refused.map(|flow| format!("{}: {}", flow.from, flow.refused)).collect::<Vec<_>>().join("; ")
    }
}
