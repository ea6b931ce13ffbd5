//! Overviews of a broker, and of a network of them: figures, links, alarms, recent events.

use postroad_model::id::WallMs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The severity of an alarm or notice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// Informational: no action is needed.
    #[default]
    Info,
    /// A warning that an operator should check.
    Warn,
    /// Messages are stalled or refused. Also used for unknown values from newer brokers.
    #[serde(other)]
    Bad,
}

/// A condition that requires operator attention.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Alarm {
    /// Stable, machine-readable alarm code, such as `DISK_LOW`.
    pub code: Cow<'static, str>,
    /// Severity of the alarm.
    pub severity: Severity,
    /// Name of the broker that raised the alarm.
    pub broker: String,
    /// Type of the affected object, such as `queue` or `link`.
    pub noun: Cow<'static, str>,
    /// The name of the affected object.
    pub object: String,
    /// Time when the alarm was raised, in milliseconds since 1970.
    pub since: WallMs,
    /// Summary of the problem.
    pub what: String,
    /// Details and suggested action.
    pub why: String,
    /// Number of messages that the alarm affects, if known.
    pub count: u64,
}

/// An entry in the broker's activity log: an operator's change, or an alarm that was raised or cleared.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Notice {
    /// Timestamp, in milliseconds since 1970.
    pub time: WallMs,
    /// Stable, machine-readable code for the type of entry.
    pub code: Cow<'static, str>,
    /// Severity of the entry.
    pub severity: Severity,
    /// Name of the reporting broker.
    pub broker: String,
    /// The user who made the change; empty for the broker itself.
    pub by: String,
    /// Description of the event.
    pub text: String,
}

/// An overview of a broker. Rates are messages per second over the last ten seconds. Samples cover two minutes, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Overview {
    /// Name of the broker.
    pub name: String,
    /// The broker's version.
    pub version: String,
    /// Broker uptime in seconds.
    pub uptime_seconds: u64,
    /// Short summary of the problems that require operator attention.
    pub headline: String,
    /// Highest severity among the broker's alarms.
    pub state: Severity,
    /// Messages accepted from clients, bridges and links per second.
    pub in_rate: f64,
    /// Messages delivered per second.
    pub out_rate: f64,
    /// Number of messages waiting in queues and subscriptions, excluding dead-letter and archive queues.
    pub waits: u64,
    /// Age of the oldest waiting message, in milliseconds.
    pub oldest_ms: u64,
    /// Number of dead letters.
    pub dead_letters: u64,
    /// Number of stored messages. A message that is in several queues or channels is counted once.
    pub messages: u64,
    /// Total size of the stored messages, in bytes.
    pub message_bytes: u64,
    /// Number of connected clients.
    pub clients: usize,
    /// Number of queues.
    pub queues: usize,
    /// Number of channels.
    pub channels: usize,
    /// Number of joins.
    pub joins: usize,
    /// Number of less urgent alarms that `alarms` omits.
    pub alarms_omitted: usize,
    /// Disk and memory usage of the broker process.
    pub machine: Option<MachineView>,
    /// Size of the messages currently in memory, in bytes.
    pub message_memory: u64,
    /// The memory limit for messages, in bytes.
    pub message_memory_limit: u64,
    /// Recent samples of messages accepted per second (`in_rate`), oldest first.
    pub stored: Vec<f64>,
    /// Recent samples of messages delivered per second (`out_rate`), oldest first.
    pub delivered: Vec<f64>,
    /// Recent samples of the number of queued messages (`waits`), oldest first.
    pub waiting: Vec<f64>,
    /// The broker's links, sorted by name.
    pub links: Vec<LinkOverview>,
    /// Active alarms, most severe first.
    pub alarms: Vec<Alarm>,
    /// Recent operator changes and alarms, newest first.
    pub changes: Vec<Notice>,
}

/// Disk and memory usage of a broker process, in bytes. Values that the system does not report are omitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MachineView {
    /// Size of the file system that contains the data directory.
    pub disk_bytes: Option<u64>,
    /// Free disk space available to the broker.
    pub disk_free_bytes: Option<u64>,
    /// Free space threshold below which the `DISK_LOW` alarm is raised.
    pub disk_low_bytes: u64,
    /// Resident memory of the process, excluding mapped files.
    pub memory_bytes: Option<u64>,
    /// Memory limit of the container.
    pub memory_limit_bytes: Option<u64>,
}

/// Statistics of a broker, queue or channel for up to the last 24 hours, reset at startup. Each sample is an average over `step_ms`,
/// oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct History {
    /// Milliseconds between two samples.
    pub step_ms: u64,
    /// Start time of the most recent sample, in milliseconds since 1970.
    pub last: WallMs,
    /// Messages stored per second.
    pub stored: Vec<f64>,
    /// Messages delivered per second.
    pub delivered: Vec<f64>,
    /// Samples of the number of stored messages.
    pub depth: Vec<f64>,
}

/// A link, as reported by one of its two brokers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LinkOverview {
    /// Name of the link.
    pub name: String,
    /// Name of the peer broker.
    pub to: String,
    /// State of the link: `running`, `calling` (connecting), `retrying`, `waiting` (for the peer to connect) or `stopped`.
    pub state: Cow<'static, str>,
    /// Time of the last state change, in milliseconds since 1970.
    pub since: WallMs,
    /// True if the peer is ActiveMQ.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub activemq: bool,
    /// Why the link is not running; empty while it is running.
    pub reason: String,
    /// Number of messages per second that the peer confirms.
    pub rate: f64,
    /// Number of messages not yet sent over the link, or not yet confirmed.
    pub waits: u64,
    /// Age of the oldest waiting message, in milliseconds.
    pub oldest_ms: u64,
    /// Milliseconds until the next connection attempt, if one is scheduled.
    pub next_call_in_ms: Option<u64>,
    /// Round-trip time of the running link in milliseconds, once it is measured.
    pub round_trip_ms: Option<u64>,
    /// Routing cost; the default is 1.
    pub cost: u16,
    /// Recent samples of the link's message rate (`rate`), oldest first.
    pub samples: Vec<f64>,
}

/// An overview of the network, as seen from one of its brokers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NetworkOverview {
    /// Name of the broker that produced this overview.
    pub name: String,
    /// Short summary of the problems that require operator attention.
    pub headline: String,
    /// The brokers of the network, sorted by name.
    pub brokers: Vec<BrokerOverview>,
    /// All links in the network, with one entry per link.
    pub links: Vec<NetworkLink>,
    /// Alarms of all brokers, most severe first.
    pub alarms: Vec<Alarm>,
    /// Recent operator changes and alarms on all brokers, newest first.
    pub changes: Vec<Notice>,
}

/// A broker in the network. For an unresponsive broker, the last reported values are shown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BrokerOverview {
    /// Whether the broker is responding.
    pub answers: bool,
    /// True for an ActiveMQ broker, for which no statistics are available. Its links provide at-least-once delivery.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub activemq: bool,
    /// The unresponsive broker through which this one is linked, if no responding broker is its peer. Its own state is unknown.
    pub behind: Option<String>,
    /// Why the broker is not responding.
    pub reason: String,
    /// Time of the broker's last response, in milliseconds since 1970 by the clock of the broker that reports it; 0 if never.
    pub answered: WallMs,
    /// Number of links on the route to the broker; absent if there is no route.
    pub hops: Option<u32>,
    /// Its overview, without links, alarms and changes, which the network's lists have.
    #[serde(flatten)]
    pub overview: Overview,
}

/// A link between two brokers. Values from an unresponsive broker are omitted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NetworkLink {
    /// Name of the broker at one end of the link: the first in alphabetical order.
    pub a: String,
    /// Name of the broker at the other end of the link: the second in alphabetical order.
    pub b: String,
    /// State of the link: `running`, `cut` (down), `stopped`, or `unknown` if neither of its brokers responds.
    pub state: Cow<'static, str>,
    /// Time of the last state change, in milliseconds since 1970.
    pub since: WallMs,
    /// Why the link is not running; empty while it is running.
    pub reason: String,
    /// Messages per second from broker `a` to broker `b`.
    pub there: Option<f64>,
    /// Messages per second from broker `b` to broker `a`.
    pub back: Option<f64>,
    /// Number of messages waiting to cross the link, in both directions.
    pub waits: u64,
    /// Age of the oldest waiting message, in milliseconds.
    pub oldest_ms: u64,
    /// Milliseconds until the next connection attempt, if one is scheduled.
    pub next_call_in_ms: Option<u64>,
    /// Round-trip time of the running link in milliseconds, once it is measured.
    pub round_trip_ms: Option<u64>,
    /// If this link is on the shortest alternative route around a failed link: the two brokers of that failed link.
    pub detour: Option<(String, String)>,
    /// Samples of the link's message rate in both directions, for the last two minutes.
    pub samples: Vec<f64>,
}
