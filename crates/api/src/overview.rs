//! Overviews of a broker, and of a network of them: figures, links, alarms, recent events.

use postroad_model::id::WallMs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// How urgent something is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// A notice: nobody needs to act.
    #[default]
    Info,
    /// Somebody should look at it.
    Warn,
    /// Messages stand still, or are refused. A word of a newer broker counts as this.
    #[serde(other)]
    Bad,
}

/// Something that lasts and needs somebody.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Alarm {
    /// The stable code.
    pub code: Cow<'static, str>,
    /// How urgent it is.
    pub severity: Severity,
    /// The broker that tells it.
    pub broker: String,
    /// The kind of thing that it is about.
    pub noun: Cow<'static, str>,
    /// The thing's name.
    pub object: String,
    /// Since when, in wall-clock milliseconds.
    pub since: WallMs,
    /// The problem.
    pub what: String,
    /// More about it, and what to do.
    pub why: String,
    /// How many messages it is about, where that is known.
    pub count: u64,
}

/// Something that happened.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Notice {
    /// When, in wall-clock milliseconds.
    pub time: WallMs,
    /// The stable code.
    pub code: Cow<'static, str>,
    /// How urgent it is.
    pub severity: Severity,
    /// The broker that tells it.
    pub broker: String,
    /// The user who did it; empty for the broker itself.
    pub by: String,
    /// The event.
    pub text: String,
}

/// A broker at one look. Rates are messages a second over the last ten, samples are two minutes of them, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Overview {
    /// Its name.
    pub name: String,
    /// The program's version.
    pub version: String,
    /// Seconds since the start.
    pub uptime_seconds: u64,
    /// The problems that need an operator, in a sentence or two.
    pub headline: String,
    /// The worst that is the matter.
    pub state: Severity,
    /// Messages stored.
    pub in_rate: f64,
    /// Messages delivered.
    pub out_rate: f64,
    /// Messages in queues, without dead letters and archives.
    pub waits: u64,
    /// How long the oldest of them has waited, in milliseconds.
    pub oldest_ms: u64,
    /// Dead letters.
    pub dead_letters: u64,
    /// Messages held, each counted once.
    pub messages: u64,
    /// Their bytes.
    pub message_bytes: u64,
    /// Clients connected.
    pub clients: usize,
    /// Queues defined.
    pub queues: usize,
    /// Channels defined.
    pub channels: usize,
    /// Joins defined.
    pub joins: usize,
    /// Its disk and memory.
    pub machine: Option<MachineView>,
    /// Bytes of the messages that are in memory now.
    pub message_memory: u64,
    /// The limit for them.
    pub message_memory_limit: u64,
    /// Samples of `in_rate`.
    pub stored: Vec<f64>,
    /// Samples of `out_rate`.
    pub delivered: Vec<f64>,
    /// Samples of `waits`.
    pub waiting: Vec<f64>,
    /// Its links, by name.
    pub links: Vec<LinkOverview>,
    /// The alarms, the worst first.
    pub alarms: Vec<Alarm>,
    /// Recent events, the newest first.
    pub changes: Vec<Notice>,
}

/// The disk and the memory of a broker's process, in bytes. A figure that the system does not give is absent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MachineView {
    /// The size of the file system with the data folder.
    pub disk_bytes: Option<u64>,
    /// The room on it that the broker may use.
    pub disk_free_bytes: Option<u64>,
    /// The free room below which `DISK_LOW` is raised.
    pub disk_low_bytes: u64,
    /// The resident memory of the process, without files that the system can drop.
    pub memory_bytes: Option<u64>,
    /// The limit of its container.
    pub memory_limit_bytes: Option<u64>,
}

/// Up to a day of a broker or a store since the start. Each sample is a mean over `step_ms`; the oldest comes first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct History {
    /// Milliseconds between two samples.
    pub step_ms: u64,
    /// When the step of the last sample began, in wall-clock milliseconds.
    pub last: WallMs,
    /// Messages stored in a second.
    pub stored: Vec<f64>,
    /// Messages delivered in a second.
    pub delivered: Vec<f64>,
    /// Messages held.
    pub depth: Vec<f64>,
}

/// A link, as the broker at one end sees it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LinkOverview {
    /// Its name.
    pub name: String,
    /// The neighbour.
    pub to: String,
    /// `running`, `calling`, `retrying`, `waiting` (for the neighbour to call) or `stopped`.
    pub state: Cow<'static, str>,
    /// Since when, in wall-clock milliseconds.
    pub since: WallMs,
    /// True if the neighbour is ActiveMQ.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub activemq: bool,
    /// Why it is not running, else empty.
    pub reason: String,
    /// Messages that the neighbour confirms.
    pub rate: f64,
    /// Messages that wait for it, or that it has not confirmed.
    pub waits: u64,
    /// How long the oldest of them has been here, in milliseconds.
    pub oldest_ms: u64,
    /// Milliseconds until the next call, if one is planned.
    pub next_call_in_ms: Option<u64>,
    /// How many ordinary links the way over it counts as.
    pub cost: u16,
    /// Samples of `rate`.
    pub samples: Vec<f64>,
}

/// The whole network at one look, as one of its brokers sees it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NetworkOverview {
    /// The broker that was asked.
    pub name: String,
    /// The problems that need an operator, in a sentence or two.
    pub headline: String,
    /// In the order of their names.
    pub brokers: Vec<BrokerOverview>,
    /// Each once, whichever ends tell of it.
    pub links: Vec<NetworkLink>,
    /// The alarms of all brokers, the worst first.
    pub alarms: Vec<Alarm>,
    /// Recent events at all brokers, the newest first.
    pub changes: Vec<Notice>,
}

/// A broker of the network. One that does not answer is shown as it answered last.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BrokerOverview {
    /// Whether it answers now.
    pub answers: bool,
    /// True for a broker of ActiveMQ, which is not asked. Messages cross its links at least once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub activemq: bool,
    /// Why it does not.
    pub reason: String,
    /// When it answered last, in wall-clock milliseconds of the broker that was asked; 0: never.
    pub answered: WallMs,
    /// Links on the way to it; none: no links lead there now.
    pub hops: Option<u32>,
    /// Its overview, without links, alarms and changes, which the network's lists have.
    #[serde(flatten)]
    pub overview: Overview,
}

/// A link between two brokers. What only a broker knows that does not answer is absent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NetworkLink {
    /// One end: the first by name.
    pub a: String,
    /// The other end.
    pub b: String,
    /// `running`, `cut` or `stopped`.
    pub state: Cow<'static, str>,
    /// Since when, in wall-clock milliseconds.
    pub since: WallMs,
    /// Why it is not running, else empty.
    pub reason: String,
    /// Messages a second from `a` to `b`.
    pub there: Option<f64>,
    /// Messages a second from `b` to `a`.
    pub back: Option<f64>,
    /// Messages that wait for it at both ends.
    pub waits: u64,
    /// How long the oldest of them has waited, in milliseconds.
    pub oldest_ms: u64,
    /// Milliseconds until the next call, if one is planned.
    pub next_call_in_ms: Option<u64>,
    /// For a link on the shortest way round a cut one: the two brokers at the ends of the cut link.
    pub detour: Option<(String, String)>,
    /// Messages a second both ways, over two minutes.
    pub samples: Vec<f64>,
}
