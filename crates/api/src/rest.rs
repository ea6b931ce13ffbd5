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

/// A refusal.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    /// Stable, for programs.
    pub code: String,
    pub message: String,
    #[serde(default)]
    pub object: String,
    #[serde(default)]
    pub detail: Value,
}

/// What the answer about any one thing may say, besides its view.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Remarks {
    pub name: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<Difference>,
    /// Of a deleted thing: where the configuration file still defines it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// Of a deleted join: stored events that it had not forwarded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_forwarded: Option<u64>,
    /// Of a user: the password that the broker has just made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// Of an accepted invitation: what the other broker may do here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub may: Option<String>,
}

/// How many events were removed.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Purged {
    pub purged: u64,
}

/// Dead letters went to where they belong, but for those that are `stuck`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Resent<S = Stuck> {
    pub resent: u64,
    pub stuck: Vec<S>,
    /// Where the next request is to begin, if there may be more, and to end.
    pub next: Option<EventId>,
    pub to: EventId,
}

/// The other brokers of the network, and all links.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Topology {
    pub brokers: Vec<NetworkBrokerView>,
    pub links: Vec<NetworkLinkView>,
    /// With `queue`: the name and id of the broker that answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub here: Option<NetworkBrokerView>,
}

/// Where a broker runs differently from its configuration file.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConfigDiff {
    pub file: Option<PathBuf>,
    pub items: Vec<Difference>,
    pub refused: Vec<Refused>,
    /// Differences outside definitions, such as `log.level`: `from` is in force, `to` is in the file.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<crate::Change>,
    /// Parts of the file whose changes need a restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needs_restart: Vec<String>,
    /// Stored messages that a reload would expire or evict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub discards: Vec<crate::Discard>,
}

/// An invitation for another broker.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Invited {
    pub broker: String,
    pub address: Vec<String>,
    pub until: u64,
    pub warnings: Vec<String>,
    /// The line to paste there.
    pub invitation: String,
    /// What that broker may do here.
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

/// The caller's rights for the broker, or for one queue or topic.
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

/// The digest of a segment in a backup, in Base64.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Digest {
    pub sha256: String,
}

/// The streams of all brokers, compared.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StreamCheck {
    pub items: Vec<Conflict>,
    pub missing: Vec<Missing>,
    pub unreachable: Vec<Unasked>,
}

/// A stream that these brokers lack.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Missing {
    pub stream: String,
    pub brokers: Vec<String>,
}

/// A broker that could not be asked.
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
    /// Where a message is, and where it was.
    pub found: Vec<Value>,
    pub history: Vec<Value>,
    pub next: Vec<Station>,
}

/// A queue or channel in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StoreRow {
    pub name: String,
    pub kind: StoreKind,
    /// Whether it holds messages for a link.
    pub transmission: bool,
    /// Whether it is a queue that an operator has paused.
    pub paused: bool,
    /// Whether it takes dead letters.
    pub dead_letters: bool,
    /// For a queue its messages; for a channel those that its slowest join has yet to forward.
    pub waits: u64,
    /// How long they have waited, in milliseconds.
    pub oldest_ms: u64,
    /// Events stored.
    pub depth: u64,
    /// The newest event id at that count.
    pub last_event_id: u64,
    pub bytes: u64,
    /// Messages a second that are stored.
    pub in_rate: f64,
    /// Deliveries a second.
    pub out_rate: f64,
    pub consumers: usize,
    pub in_delivery: u64,
    pub scheduled: u64,
    pub state: Severity,
    /// Why messages wait, if that needs somebody.
    pub why: String,
}

/// A client in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClientRow {
    /// The number of its connection, as text: it has more digits than a number of JavaScript.
    pub id: String,
    pub name: String,
    pub user: String,
    pub address: String,
    /// `amqp`, `mqtt`, `stomp` or `openwire`.
    pub protocol: String,
    /// Since when it is connected, in wall-clock milliseconds.
    pub since: u64,
    /// Its action, in words.
    pub does: String,
    /// Messages a second, sent and taken.
    pub rate: f64,
    /// Messages that it was given and has not answered.
    pub holds: u64,
    /// How long it has not answered the first of them, in milliseconds.
    pub held_ms: u64,
    /// `info`, `warn` or `bad`.
    pub state: Severity,
    /// Why it needs a look.
    pub why: String,
}

/// A member, as operators see it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MemberView {
    /// Its number.
    pub member: u64,
    /// Where it is reached.
    pub address: String,
    /// Its `[cluster] site`, if the cluster has sites.
    pub site: Option<String>,
    /// `leader`, `voter` or `copy`.
    #[serde(deserialize_with = "word")]
    pub role: Word,
    /// Whether it answers.
    pub reached: bool,
    /// Milliseconds since its last answer.
    pub silent_ms: u64,
    /// Entries of the log that it lacks.
    pub behind: u64,
    /// Whether its last answer said so. A member falls silent while it can't write.
    pub disk_full: bool,
    pub priority: Option<u8>,
    pub version: Option<String>,
    /// The highest level of records that it reads.
    pub level: Option<u8>,
    /// Whether it counts other events than the leader.
    pub differs: bool,
    /// The machine of a second process that calls in its name.
    pub twin: Option<std::net::IpAddr>,
    /// The findings of the leader.
    #[serde(flatten)]
    pub concerns: Concerns,
}

/// The leader's findings about a member.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Concerns {
    /// The first damage on its disk. Known of the leader only.
    pub damage: Option<String>,
    /// The settings in which its file differs from the cluster's.
    pub file_differs: Option<Vec<String>>,
}

/// A stream with the topic string that it has at one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StreamAt {
    pub broker: String,
    pub stream: String,
    pub topic_string: String,
}

/// Two streams that mix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Conflict {
    pub first: StreamAt,
    pub second: StreamAt,
    pub text: String,
}
