//! Figures that change all the time, in their shortest form. The server asks for them every other second and keeps them, so
//! that lists, alarms and whoever watches burden the engine no further.

use crate::{StoreCounters, StoreKind};
use postroad_model::id::WallMs;
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// Which figures are wanted. Both lists come in pages, so that no answer holds up the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CountRequest {
    /// Those of channels or queues.
    Stores {
        /// Which kind.
        kind: StoreKind,
        /// Only names after this one.
        after: Option<Arc<str>>,
        /// At most so many.
        limit: usize,
    },
    /// Begins a round of [`Self::ChangedStores`], and asks for the stores that were deleted since the last one.
    GoneStores,
    /// Those of further stores that changed between the last two requests for [`Self::GoneStores`].
    ChangedStores {
        /// At most so many; fewer if they are the last.
        limit: usize,
    },
    /// Messages of these queues that match no consumer.
    Stranded(Vec<Arc<str>>),
    /// Publications on the recently used topics.
    Topics,
    /// Those of clients.
    Clients {
        /// Only connections with a higher number.
        after: Option<u64>,
        /// At most so many.
        limit: usize,
    },
}

/// The figures that were asked for.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Counts {
    /// In the order of their names, unless changed ones were asked for.
    Stores(Vec<StoreCount>),
    /// Kinds and names, which newer stores may have again. `None` if the changes since the last round are unknown.
    Gone(Option<Vec<(StoreKind, Arc<str>)>>),
    /// In the order of the request.
    Stranded(Vec<u64>),
    /// Topics, each with its number of publications.
    Topics(Vec<(Arc<str>, u64)>),
    /// In the order of their numbers.
    Clients(Vec<ClientCount>),
}

/// The figures of a channel or queue.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StoreCount {
    /// Name.
    pub name: Arc<str>,
    /// Object type.
    pub kind: StoreKind,
    /// Whether its messages wait for a link to another broker.
    pub transmission: bool,
    /// Whether an operator has paused the queue.
    pub paused: bool,
    /// Whether it is the broker's dead-letter queue, or another queue that begins with a dead letter.
    pub dead_letters: bool,
    /// Number of messages or events currently stored.
    pub depth: u64,
    /// Total size of the stored messages, in bytes.
    pub bytes: u64,
    /// When the oldest of them arrived, 0 if there is none.
    pub oldest: WallMs,
    /// Number of attached consumers.
    pub consumers: usize,
    /// Unacknowledged deliveries.
    pub in_delivery: u64,
    /// Messages that wait for their delivery time.
    pub scheduled: u64,
    /// The newest event id.
    pub last_event_id: u64,
    /// Counters since the broker started.
    pub counters: StoreCounters,
}

/// The figures of a client's connection.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ClientCount {
    /// The number of the connection; never given twice while the broker runs.
    pub number: u64,
    /// The client id.
    pub id: String,
    /// The user as whom it logged in.
    pub user: String,
    /// Remote network address.
    pub address: String,
    /// Protocol of the connection: `amqp`, `mqtt`, `stomp` or `openwire`.
    pub protocol: &'static str,
    /// Queues and channels that the client sends to or consumes from: the first [`MAX_ENDS`].
    pub ends: Vec<EndCount>,
    /// Number of all of them.
    pub ends_total: usize,
    /// Messages that it has sent on the links that are open.
    pub sent: u64,
    /// Messages that it was given on them.
    pub given: u64,
    /// The number of them that it has not answered.
    pub held: u64,
}

/// Producers and consumers that are told of one client.
pub const MAX_ENDS: usize = 16;

/// Topic filters that are listed for one MQTT session.
pub const MAX_FILTERS: usize = 20;

/// A producer or consumer that a client has opened.
#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct EndCount {
    /// Number that identifies this producer or consumer within the client's connection.
    pub link: u32,
    /// True for a consumer, false for a producer.
    pub takes: bool,
    /// Whether the consumer only browses messages, without removing them.
    pub browses: bool,
    /// Name of the queue or channel; absent for an anonymous producer.
    pub store: Option<Arc<str>>,
    /// Type of the destination: queue or channel.
    pub kind: Option<StoreKind>,
    /// Name of the named object from which the consumer receives, if any.
    pub named_object: Option<String>,
    /// Number of messages delivered to the consumer but not yet acknowledged.
    pub held: u64,
    /// Sequence number of the consumer's oldest unacknowledged delivery.
    pub first_held: Option<u64>,
    /// Remaining link credit: how many more messages the consumer can accept.
    pub window: u64,
    /// The prefetch that the consumer declared, or else its credit plus its unacknowledged messages.
    pub prefetch: u64,
    /// The consumer's selector, truncated to 1,024 bytes.
    pub selector: Option<Box<str>>,
    /// The first 20 topic filters of a subscriber, or the topic of a publisher, if there is no channel. Long ones are truncated.
    pub topics: Box<[String]>,
    /// Number of further topic filters, which `topics` omits.
    pub topics_omitted: usize,
}
