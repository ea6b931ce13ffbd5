//! Bridges as operators see them.

use crate::LinkState;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a bridge to another server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BridgeView {
    /// Current state: stopped, calling (connecting), running or retrying.
    pub state: LinkState,
    /// Time of the last state change, in milliseconds since 1970.
    pub since: u64,
    /// Why the bridge is not running; empty while it is running.
    pub reason: String,
    /// The latest error for an individual message, or empty. Cleared when the bridge is started or altered.
    pub warning: String,
    /// MQTT: a warning if the server shortened or lost the session, otherwise empty. Cleared when the bridge is started or altered.
    pub session_warning: String,
    /// Milliseconds until the next connection attempt, if one is scheduled.
    pub next_call_in_ms: Option<u64>,
    /// Number of messages not yet sent to the server.
    pub waiting: u64,
    /// Number of messages sent but not yet confirmed.
    pub given: u64,
    /// Age of the oldest waiting or unconfirmed message, in milliseconds.
    pub oldest_ms: Option<u64>,
    /// Its counters since this broker started.
    #[serde(flatten)]
    pub counters: BridgeCounters,
    /// Number of messages received from the server that were dropped as duplicates, based on their message-id.
    pub duplicates_total: u64,
    /// State of each of the bridge's rules: `send` rules first, then `fetch` rules.
    pub flows: Vec<BridgeFlowView>,
}

/// The counters of a bridge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BridgeCounters {
    /// Number of messages that the server has confirmed.
    pub forwarded_total: u64,
    /// Number of messages received from the server and confirmed by this broker.
    pub fetched_total: u64,
    /// Number of messages sent again after a failure. The receiver may see them as duplicates.
    pub repeated_total: u64,
    /// Number of messages that were not sent back to the server they came from, to prevent loops.
    pub looped_total: u64,
    /// Messages permanently refused by the server and dead-lettered on this broker.
    pub rejected_total: u64,
}

/// The state of a bridge rule, for one direction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BridgeFlowView {
    /// True if the rule sends messages to the remote server, false if it receives them from it.
    pub sends: bool,
    /// Address from which the rule reads messages.
    pub from: String,
    /// Address to which the rule delivers messages.
    pub to: String,
    /// Whether the rule keeps pending messages in a subscription of its own. Deleting the rule deletes that backlog.
    pub subscribes: bool,
    /// Number of messages not yet sent to the server. With a selector, this is an upper bound.
    pub waiting: u64,
    /// Number of messages sent but not yet confirmed.
    pub given: u64,
    /// Why the rule is blocked; empty if it is not.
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
