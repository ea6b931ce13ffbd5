//! Answers that the server makes without the engine, or puts together. The server writes these types and the command line reads them.
//!
//! Brokers of other versions are read too, so a member that is missing takes its default, and an unknown one is passed over.
#![allow(missing_docs)] // members whose names say it all

use crate::shown::{Word, word};
use crate::{Difference, NetworkBrokerView, NetworkLinkView, Refused, Severity, StoreKind, Stuck};
use postroad_model::id::EventId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::path::PathBuf;

/// A collection, or a page of it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Items<T> {
    pub items: Vec<T>,
    /// Where the next page begins, if there may be more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// An error response.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    /// Stable error code.
    pub code: String,
    pub message: String,
    #[serde(default)]
    pub object: String,
    #[serde(default)]
    pub detail: Value,
}

/// Additional response fields that are returned when a single object is created, changed or deleted.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Remarks {
    pub name: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<Difference>,
    /// For a deleted object that the configuration file still defines: the line number of that definition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// For a deleted join: the number of events that it had not yet forwarded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_forwarded: Option<u64>,
    /// For a user: the newly generated password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// For an accepted invitation: a description of the other broker's permissions on this broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub may: Option<String>,
}

/// The result of a purge: the number of removed events.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Purged {
    pub purged: u64,
}

/// The result of resending dead letters. Messages that could not be resent are listed in `stuck`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Resent<S = Stuck> {
    pub resent: u64,
    pub stuck: Vec<S>,
    /// Event id to pass as `from` in the next request, to continue resending; null if no messages remain.
    pub next: Option<EventId>,
    pub to: EventId,
}

/// The network topology: all other brokers, and the links between them.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Topology {
    pub brokers: Vec<NetworkBrokerView>,
    pub links: Vec<NetworkLinkView>,
    /// Name and id of the responding broker. Present only if the request specifies `queue`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub here: Option<NetworkBrokerView>,
}

/// The differences between a running broker and its configuration file.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConfigDiff {
    pub file: Option<PathBuf>,
    pub items: Vec<Difference>,
    pub refused: Vec<Refused>,
    /// Differences in broker-wide settings, such as `log.level`: `from` is the running value, `to` is the value in the file.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<crate::Change>,
    /// Sections of the file whose changes require a restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needs_restart: Vec<String>,
    /// Stored messages that reloading the configuration file would expire or evict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub discards: Vec<crate::Discard>,
}

/// An invitation that lets another broker link to this one.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Invited {
    pub broker: String,
    pub address: Vec<String>,
    pub until: u64,
    pub warnings: Vec<String>,
    /// The invitation text, to be accepted on the invited broker.
    pub invitation: String,
    /// Description of the permissions that the invited broker has on this broker.
    pub may: String,
}

/// Who is logged in, and where clients connect.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Session {
    pub broker: String,
    pub user: Option<String>,
    /// Whether everybody is let in.
    pub open: bool,
    pub amqp: Vec<Port>,
    /// A random id of the broker process. Its AMQP listeners state the same id.
    pub instance: String,
}

/// The caller's permissions for the broker, or for one queue or topic.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Rights {
    #[serde(default)]
    pub view: bool,
    pub browse: bool,
    pub manage: bool,
}

/// The port of a listener.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Port {
    pub port: u16,
    pub tls: bool,
}

/// The Base64-encoded checksum of a backup segment.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Digest {
    pub sha256: String,
}

/// The result of comparing the publish/subscribe streams of all brokers.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StreamCheck {
    pub items: Vec<Conflict>,
    pub missing: Vec<Missing>,
    pub unreachable: Vec<Unasked>,
}

/// A publish/subscribe stream that is defined on some brokers but missing on others.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Missing {
    pub stream: String,
    pub brokers: Vec<String>,
}

/// A broker that could not be queried.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Unasked {
    pub broker: String,
    pub why: String,
}

/// What the explanations of addresses and of messages have in common: one broker's part, and those of others in `next`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Station {
    pub text: String,
    /// Why an address leads nowhere.
    pub error: Option<Value>,
    /// The result of an address's trace in words, and the places at which its messages end up.
    pub summary: String,
    pub destinations: Vec<Value>,
    /// Where a message is, and where it was.
    pub found: Vec<Value>,
    pub history: Vec<Value>,
    pub next: Vec<Station>,
}

/// Summary of a queue or channel.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StoreRow {
    pub name: String,
    pub kind: StoreKind,
    /// Whether it is a transmission queue.
    pub transmission: bool,
    /// Whether an operator has paused the queue.
    pub paused: bool,
    /// Whether it is a dead-letter queue.
    pub dead_letters: bool,
    /// For a queue, the number of messages. For a channel, the number of events that its slowest join has not yet forwarded.
    pub waits: u64,
    /// Age of the oldest waiting message, in milliseconds.
    pub oldest_ms: u64,
    /// Number of messages or events currently stored.
    pub depth: u64,
    /// Highest event id assigned at the time when `depth` was measured.
    pub last_event_id: u64,
    pub bytes: u64,
    /// Messages stored per second.
    pub in_rate: f64,
    /// Messages delivered per second.
    pub out_rate: f64,
    pub consumers: usize,
    pub in_delivery: u64,
    pub scheduled: u64,
    pub state: Severity,
    /// The reasons why messages are waiting, separated by semicolons; present only if an operator needs to act.
    pub why: String,
    /// Codes of all active alarms that affect it, the most urgent first.
    pub alarms: Vec<String>,
}

/// A connection that has ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Disconnect {
    /// Time of its end, in milliseconds since 1970.
    pub time: u64,
    pub client: String,
    pub user: String,
    pub address: String,
    pub protocol: String,
    /// The cause, as in the log and the metrics.
    pub cause: String,
    /// An explanation, or the code of a refusal.
    pub detail: String,
}

/// Summary of a connected client.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClientRow {
    /// Id of the connection, encoded as a string because it exceeds the precision of a JavaScript number.
    pub id: String,
    pub name: String,
    pub user: String,
    pub address: String,
    /// Protocol of the connection: `amqp`, `mqtt`, `stomp` or `openwire`.
    pub protocol: String,
    /// Time when the client connected, in milliseconds since 1970.
    pub since: u64,
    /// Summary of the destinations that the client sends to and receives from.
    pub does: String,
    /// Number of the client's producers and consumers. `links` lists the first 16.
    pub links_total: usize,
    /// Messages sent and received per second.
    pub rate: f64,
    /// Number of messages delivered to the client but not yet acknowledged.
    pub holds: u64,
    /// Age of the client's oldest unacknowledged delivery, in milliseconds.
    pub held_ms: u64,
    /// Health of the client: `info`, `warn` or `bad`.
    pub state: Severity,
    /// Why the client's state is `warn` or `bad`, if it is.
    pub why: String,
}

/// The transport of a client's connection.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClientTransport {
    /// Whether the client connected with TLS.
    pub tls: bool,
    /// Milliseconds of silence after which the broker disconnects the client. Null: the client has no heartbeats.
    pub heartbeat_timeout_ms: Option<u64>,
    /// Bytes received from the client, without the overhead of TLS and WebSocket.
    pub bytes_received: u64,
    /// Bytes sent to the client, without the overhead of TLS and WebSocket.
    pub bytes_sent: u64,
}

/// A cluster member.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MemberView {
    /// Number that identifies the member in its cluster.
    pub member: u64,
    /// URL at which the other members reach this member.
    pub address: String,
    /// The member's `[cluster] site`, if the cluster has sites.
    pub site: Option<String>,
    /// Role of the member: `leader`, `voter`, or `copy` (non-voting).
    #[serde(deserialize_with = "word")]
    pub role: Word,
    /// Whether the member is responding.
    pub reached: bool,
    /// Milliseconds since the member last responded.
    pub silent_ms: u64,
    /// Number of log entries by which the member lags behind the leader.
    pub behind: u64,
    /// Whether the member last reported a full disk. A member stops responding while it can't write.
    pub disk_full: bool,
    pub priority: Option<u8>,
    pub version: Option<String>,
    /// Whether the member is refused because it runs a release before 0.7, or 0.7 at a lower `compatibility`.
    pub too_old: bool,
    /// Highest journal format level (record level) that the member can read.
    pub level: Option<u8>,
    /// Whether the member's message counts differ from the leader's, which indicates inconsistent data.
    pub differs: bool,
    /// Host of a duplicate process that is trying to connect with this member's identity, if any.
    pub twin: Option<std::net::IpAddr>,
    /// The member's own latest report.
    pub health: Option<MemberHealth>,
    /// For the leader: estimated number of non-persistent messages that a planned handover would lose.
    pub lost_by_handover: u64,
    /// The findings of the leader.
    #[serde(flatten)]
    pub concerns: Concerns,
}

impl MemberView {
    /// Whether the member can be relied on for a majority.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        /// The entries that a member without a report may lack.
        const NEARLY: u64 = 64;
        let keeps_up = self
            .health
            .map_or(self.behind <= NEARLY, |it| matches!(it.state, MemberState::Ok | MemberState::Slow));
        self.reached && keeps_up && !self.disk_full && !self.differs
    }
}

/// The health of a cluster member.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MemberHealth {
    pub state: MemberState,
    /// Milliseconds that the latest journal write took until it was synced, or that an unfinished write or read has waited.
    pub sync_ms: u64,
    /// Milliseconds for which the disk has been slow without a break.
    pub slow_for_ms: u64,
    /// Milliseconds for which the member has been catching up; 0 while it keeps up.
    pub lag_ms: u64,
    pub machine: crate::MachineView,
}

/// The most urgent condition of a cluster member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberState {
    Ok,
    Slow,
    CatchingUp,
    FetchingSnapshot,
    Stalled,
    DiskFull,
    #[default]
    #[serde(other)]
    Unreachable,
}

/// The leader's findings about a member.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Concerns {
    /// Description of the first corruption detected on the member's disk. Reported only for the leader.
    pub damage: Option<String>,
    /// Settings in which the member's configuration file differs from the cluster's.
    pub file_differs: Option<Vec<String>>,
    /// Milliseconds until the member's certificate expires, or 0 if it has expired.
    pub certificate_left_ms: Option<u64>,
    /// Whether the member's certificate files have changed and can't be used, so that its next start would fail.
    pub certificate_unusable: bool,
    /// Milliseconds by which the member's clock is ahead of the leader's. Negative if it is behind.
    pub clock_offset_ms: i64,
    /// Whether the member is draining its clients in order to stop.
    pub stopping: bool,
    /// The leader's `[cluster] min_voters`. Reported only for the leader.
    pub min_voters: Option<u8>,
}

impl Concerns {
    /// Whether the member's clock differs so much from the leader's that a change of leader would expire or release messages early.
    #[must_use]
    pub const fn has_wrong_clock(&self) -> bool {
        /// Far more than the delay of a report, and than the error of a synchronised clock.
        const TOLERANCE_MS: u64 = 60_000;
        self.clock_offset_ms.unsigned_abs() >= TOLERANCE_MS
    }
}

/// The name and topic string of a publish/subscribe stream on one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StreamAt {
    pub broker: String,
    pub stream: String,
    pub topic_string: String,
}

/// Two publish/subscribe streams whose topic strings overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Conflict {
    pub first: StreamAt,
    pub second: StreamAt,
    pub text: String,
}
