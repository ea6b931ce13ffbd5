//! Settings of the broker as a whole.

use super::{ChannelSettings, DeadLetterRule, NamedObjectSettings, QueueSettings, UserLimits};
use serde::{Deserialize, Serialize};

/// Where an address or a definition leads when it names no kind (ADR-6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UnknownKind {
    /// An unknown name means a queue.
    #[default]
    Queue,
    /// An unknown name means a topic.
    Topic,
}

/// Whether this broker uses the ways to other brokers that its neighbours tell (RES-X7).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Routing {
    /// Where no definition says the way, the shortest one is used.
    #[default]
    Learned,
    /// Only definitions say the way.
    Explicit,
}

/// Which other names a message may be given where it arrives over a link (ARR-4).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ArrivalRename {
    /// None: it must arrive under the name of its queue.
    #[default]
    None,
    /// An alias of a queue or channel here.
    Alias,
    /// Any, also a remote queue that sends it further on.
    Any,
}

/// Whether operators may change what the configuration file defines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Changes {
    /// They may: the later change counts, in the file or at the running broker.
    #[default]
    Allow,
    /// They may not.
    Refuse,
}

/// Defaults for definitions, wherever they are made (`[defaults.channel]`, `[defaults.queue]`,
/// `[defaults.named_object]`).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Defaults {
    /// Defaults of channels.
    pub channel: ChannelSettings,
    /// Defaults of queues.
    pub queue: QueueSettings,
    /// Defaults of native named objects.
    pub named_object: NamedObjectSettings,
    /// Those of the channels' `can_send` and `can_receive` that are written as false.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub switched_off: Vec<String>,
}

/// Where replies go to a queue that a request names without a broker (RPL-1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplyRouting {
    /// To the broker where the request was sent, as in IBM MQ.
    #[default]
    Origin,
    /// To the queue's consumers at any broker, as in ActiveMQ.
    Demand,
}

/// Whether dead letters cross links (OW-21).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DeadLetterRouting {
    /// Each broker keeps its own.
    #[default]
    Local,
    /// They go to the consumers of their queue at any broker, as in ActiveMQ.
    Demand,
}

/// Brokers that share channels: events go to each member that has subscribers, without any switch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Zone {
    /// Its name.
    pub name: String,
    /// The names of its brokers.
    pub members: Vec<String>,
    /// Patterns of the channels that they share.
    pub channels: Vec<String>,
}

impl Zone {
    /// Whether a broker is a member.
    #[must_use]
    pub fn has_member(&self, broker: &str) -> bool {
        self.members.iter().any(|member| member == broker)
    }
}

/// Interest settings for all channels whose names match. A channel's own value, and that of its policy, take precedence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InterestRule {
    /// The pattern, such as `news/#`.
    pub channels: String,
    /// Events go to neighbours that have subscribers.
    pub can_send: bool,
    /// Neighbours may send events while there are subscribers here.
    pub can_receive: bool,
    /// Those of the two that are written as false. Any other false value means "not set".
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub switched_off: Vec<String>,
    /// The channels keep exchanging publications with linked brokers although they have joins to other brokers.
    pub keep_topic_mode: bool,
}

/// Settings of the broker as the engine needs them. [`BrokerPatterns`](crate::pattern::BrokerPatterns) parses their patterns.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerSettings {
    /// The broker's own name, unique in its network.
    pub name: String,
    /// The queue for dead letters (DLQ-1).
    pub dead_letter_queue: String,
    /// Rules for dead letters, tried in this order.
    pub dead_letter_rules: Vec<DeadLetterRule>,
    /// The transmission queue for brokers to which no other way is known; blank: none (RES-X8).
    pub default_xmitq: String,
    /// Whether ways are learned from neighbours.
    pub routing: Routing,
    /// Whether the broker has a default route to its neighbours instead of the network's whole table (NET-1501).
    pub leaf: bool,
    /// Which other names an arriving message may be given.
    pub arrival_rename: ArrivalRename,
    /// Where replies to requests of this broker's clients go.
    pub reply_routing: ReplyRouting,
    /// Whether dead letters go to consumers at other brokers.
    pub dead_letter_routing: DeadLetterRouting,
    /// Whether any queue gets publications because of its name.
    pub has_virtual_topics: bool,
    /// The rules for that; the first one that covers a queue counts (VT-1).
    pub virtual_topics: Vec<super::VirtualTopicRule>,
    /// Patterns of the topics on which each publication is retained.
    pub retain_topics: Vec<String>,
    /// Publications that are retained on each of those topics, for retroactive consumers.
    pub retain_count: u16,
    /// Whether the `user-id` of a client's message is set to its sender's user.
    pub populate_user_id: bool,
    /// Whether a client's message is persistent, whatever its sender asks for.
    pub force_persistence: bool,
    /// Links that a message may cross at most, whatever the links themselves allow (ARR-6).
    pub max_hops: u8,
    /// Queues that the broker makes at most for messages which only pass through it. Messages for further ones wait at the neighbour.
    pub max_transit_queues: u32,
    /// Whether operators may change what the configuration file defines.
    pub changes: Changes,
    /// The kind of an unknown address, if the client does not say queue or topic.
    pub unknown_kind: UnknownKind,
    /// The largest message taken, in bytes.
    pub max_message_size: u64,
    /// Deliveries that one consumer may have unsettled at most (QU-4).
    pub max_window: u32,
    /// Queues are made when first used, if their name matches one of these patterns (RES-L13).
    pub auto_create_queues: Vec<String>,
    /// Channels are made when first used, likewise.
    pub auto_create_channels: Vec<String>,
    /// A queue that a STOMP frame makes gets RabbitMQ's queue arguments as settings (STOMP-15).
    pub takes_queue_arguments: bool,
    /// Milliseconds without messages and clients after which a queue goes that first use made; 0: never (STOMP-12).
    pub delete_unused_after: u64,
    /// Only queues whose names match one of these patterns go so. None: all.
    pub delete_unused_queues: Vec<String>,
    /// Whether a name that means nothing here leads to a queue that another broker advertises (RES-L7).
    pub use_advertised: bool,
    /// The pools whose advertised instances this broker uses. Empty: all (RES-L15).
    pub pools: Vec<String>,
    /// Of the instances of an advertised name, only those at the brokers with the highest value get messages (RES-L17).
    pub balance_priority: u8,
    /// Whether a sender to `QUEUE@BROKER` needs permission for the transmission queue, and not for the queue's name (AU-11).
    pub xmitq_permissions: bool,
    /// Bytes of all messages from which on clients can't add any to the disk; 0: no limit (LIM-1).
    pub max_stored: u64,
    /// Publications that wait for a subscriber who is neither durable nor shared, at most; 0: no limit (LIM-2).
    pub max_pending: u32,
    /// Defaults for stores that are made when first used.
    pub defaults: Defaults,
    /// Events held for joins beyond what the source shows, at most (FWD-2).
    pub spool_max_events: u64,
    /// Bytes of them, at most.
    pub spool_max_bytes: u64,
    /// Milliseconds for which a neighbour still gets a channel's events after its last subscriber left (INT-7).
    pub interest_linger: u64,
    /// The zone that this broker is a member of.
    pub zone: Option<Zone>,
    /// Channels that go to neighbours, or come from them, by the pattern of their names.
    pub interest_rules: Vec<InterestRule>,
    /// Milliseconds for which events are held for a neighbour that is away and has no durable subscription (INT-9).
    pub interest_grace: u64,
    /// Milliseconds without use after which a transaction is rolled back (TX-5); 0: never.
    pub transaction_timeout: u64,
    /// Messages of all stores that may wait for their delivery time (QU-9); each takes 200 to 400 bytes of memory.
    pub max_scheduled: u64,
    /// Milliseconds for which a deleted store with messages can be brought back. A configuration begins with a day.
    pub keep_deleted: u64,
    /// Bytes of messages in memory above which producers get no more credit; consumers go on.
    pub memory: u64,
    /// Bytes for the state that clients make the broker keep: links, subscriptions, sessions, retained publications.
    pub client_memory: u64,
    /// `max_connections` of `[limits]`, of which the last ones are kept for administrators.
    pub max_connections: u32,
    /// Limits for each user and neighbour.
    pub user_limits: Vec<UserLimits>,
    /// Events that one piece of a purge or of a deletion removes at most.
    pub job_batch: u32,
    /// Bytes of messages on disk that are kept in memory too; the others are read when they are needed.
    pub cache: u64,
    /// Longest topic string in bytes (TT-2).
    pub max_topic_bytes: usize,
    /// Most levels of a topic string (TT-2).
    pub max_levels: usize,
}

impl Default for BrokerSettings {
    fn default() -> Self {
        Self {
            name: String::from("postroad"),
            dead_letter_queue: String::from("DLQ"),
            dead_letter_rules: Vec::new(),
            default_xmitq: String::new(),
            leaf: false,
            routing: Routing::default(),
            arrival_rename: ArrivalRename::default(),
            reply_routing: ReplyRouting::default(),
            dead_letter_routing: DeadLetterRouting::default(),
            has_virtual_topics: true,
            virtual_topics: Vec::new(),
            retain_topics: Vec::new(),
            retain_count: 1,
            populate_user_id: false,
            force_persistence: false,
            max_hops: 16,
            max_transit_queues: 10_000,
            changes: Changes::default(),
            unknown_kind: UnknownKind::default(),
            max_message_size: 100 * 1024 * 1024,
            max_window: 5_000,
            auto_create_queues: Vec::new(),
            auto_create_channels: Vec::new(),
            takes_queue_arguments: false,
            delete_unused_after: 3_600_000,
            delete_unused_queues: Vec::new(),
            use_advertised: false,
            pools: Vec::new(),
            balance_priority: 0,
            xmitq_permissions: false,
            max_stored: 0,
            max_pending: 0,
            defaults: Defaults::default(),
            spool_max_events: 1_000_000,
            spool_max_bytes: 1024 * 1024 * 1024,
            interest_linger: 5_000,
            zone: None,
            interest_rules: Vec::new(),
            interest_grace: 60_000,
            transaction_timeout: 60 * 60 * 1000,
            max_scheduled: 1_000_000,
            keep_deleted: 0,
            memory: 2 * 1024 * 1024 * 1024,
            client_memory: 192 * 1024 * 1024,
            max_connections: 10_000,
            user_limits: Vec::new(),
            job_batch: 256,
            cache: 32 * 1024 * 1024,
            max_topic_bytes: 10_240,
            max_levels: 128,
        }
    }
}
