//! Answers of the broker.

use crate::shown::{Word, link, pairs, settings, store_settings, word};
use crate::{
    AbsentView, BlockedView, Change, Counts, Difference, ExplainedInterest, InstanceView, InterestView,
    JoinState, LinkState, MatchView, ObjectView, RestingView, RetirementView, RouteView, StoreKind,
    SuspensionView, TopicView,
};
use postroad_model::definition::{Definition, Noun};
use postroad_model::fields::Described;
use postroad_model::id::EventId;
use postroad_model::settings::{ChannelSettings, JoinSettings, QueueSettings};
use postroad_resolver::Explanation;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// An answer that is no refusal.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Response {
    /// A response, and the access that the engine has granted for it.
    #[serde(skip)]
    Audited(Box<(crate::Access, Response)>),
    /// The principal of a login.
    Principal(String),
    /// The names that a principal may see; `None` for all.
    #[serde(skip)]
    Visibility(Option<std::sync::Arc<postroad_access::Visibility>>),
    /// The permissions of a principal; `None` if it may do everything.
    #[serde(skip)]
    Grants(Option<std::sync::Arc<postroad_access::Grants>>),
    /// A channel or queue.
    Store(Box<StoreView>),
    /// Several.
    Stores {
        /// The peers, sorted by name.
        items: Vec<StoreView>,
    },
    /// A named object.
    Object(Box<ObjectView>),
    /// Several.
    Objects {
        /// In the order of channel, owner and name.
        items: Vec<ObjectView>,
    },
    /// A join.
    Join(Box<JoinView>),
    /// Several.
    Joins {
        /// The peers, sorted by name.
        items: Vec<JoinView>,
    },
    /// Events.
    Events {
        /// In the order in which they would be delivered.
        items: Vec<EventView>,
        /// Where the next page begins, if there may be more.
        next: Option<String>,
    },
    /// Messages that wait for their delivery time.
    Scheduled {
        /// In the order in which it comes.
        items: Vec<ScheduledView>,
        /// Where the next page begins, if there may be more.
        next: Option<String>,
    },
    /// A message that waited for its delivery time is gone.
    Cancelled {
        /// Identifying number.
        number: u64,
    },
    /// The result of a purge: the number of removed events.
    Purged {
        /// The number.
        purged: u64,
    },
    /// A join is gone.
    JoinDeleted {
        /// Name.
        name: String,
        /// Stored events that it had not forwarded (DEL-2).
        not_forwarded: u64,
    },
    /// A definition.
    Definition(Box<DefinitionView>),
    /// Several of one kind.
    Definitions {
        /// The peers, sorted by name.
        items: Vec<DefinitionView>,
    },
    /// Topics.
    Topics {
        /// In the order of their topic strings.
        items: Vec<TopicView>,
        /// Behind which topic the next page begins, if there may be more.
        next: Option<String>,
    },
    /// Subscriptions that match a topic.
    Matches {
        /// Those of this broker first.
        items: Vec<MatchView>,
        /// How many there are in all.
        total: usize,
    },
    /// Whether a user has a right.
    Right(Box<RightView>),
    /// How an address is resolved.
    Explained(Box<Explanation>),
    /// How an address is resolved by one broker after the other.
    Traced {
        /// An explanation of each, as `Explanation::json` gives it.
        stations: Vec<Value>,
    },
    /// The network.
    Network {
        /// The other brokers, in the order of their names.
        brokers: Vec<NetworkBrokerView>,
        /// Their links and those of this broker.
        links: Vec<NetworkLinkView>,
    },
    /// Which brokers of the network have consumers.
    Demand {
        /// In the order of destinations and brokers.
        items: Vec<DemandView>,
    },
    /// Over which links messages of a queue go.
    Routes {
        /// The best one first.
        items: Vec<RouteView>,
    },
    /// Messages that can't go to the brokers which want them.
    Resting {
        /// In the order of queues.
        items: Vec<RestingView>,
    },
    /// The work in progress at this broker and on its links.
    Activity(crate::ActivityView),
    /// What waits for a broker that is gone.
    Retirement(Box<RetirementView>),
    /// The instances of advertised names.
    Instances {
        /// In no order.
        items: Vec<InstanceView>,
    },
    /// The broker was suspended or resumed.
    Suspension(SuspensionView),
    /// Channels that have to do with neighbours' subscribers.
    Interest {
        /// The peers, sorted by name.
        items: Vec<InterestView>,
        /// Rises when one of them may have changed.
        changes: u64,
    },
    /// The reasons why a channel is or is not forwarded between two brokers.
    ExplainedInterest(Box<ExplainedInterest>),
    /// Dead letters went to where they belong.
    Resent {
        /// Number of consumers.
        resent: u64,
        /// Those that did not.
        stuck: Vec<Stuck>,
        /// Where the next request is to begin, if there may be more.
        next: Option<EventId>,
        /// Where it is to end: behind this are messages that have died since, perhaps for the second time.
        last: EventId,
    },
    /// Something is gone.
    Deleted {
        /// Name.
        name: String,
    },
    /// Result of a definition of the configuration file.
    Configured {
        /// Whether this made the thing.
        created: bool,
        /// Settings that have changed.
        changes: Vec<Change>,
    },
    /// Result for a definition that the configuration file does not have any more.
    Unconfigured {
        /// Whether the thing is gone with it.
        deleted: bool,
        /// Whether it is there and stays, with what it holds.
        stays: bool,
        /// For a join: stored events that it had not forwarded.
        not_forwarded: u64,
    },
    /// The definitions of the configuration file when it was last read.
    ConfiguredThings {
        /// Kind and name of each.
        items: Vec<(Noun, String)>,
    },
    /// A difference between the running broker and its configuration file.
    Differences {
        /// In the order of kinds and names.
        items: Vec<Difference>,
        /// Where the next page begins, if there may be more.
        next: Option<(Noun, String)>,
    },
    /// The settings that a new destination would inherit from policies and defaults.
    Inherited(crate::InheritedSettings),
    /// Stored messages that a change would discard.
    Discards {
        /// By store.
        items: Vec<crate::Discard>,
        /// Where the next page begins, if there may be more.
        #[serde(skip)]
        next: Option<postroad_model::id::StoreKey>,
    },
    /// The policies and defaults of the file are in force.
    PoliciesConfigured(crate::PoliciesConfigured),
    /// Whether a change of policies has yet to reach some destinations.
    Pending(bool),
    /// About a change of configuration.
    #[serde(skip)]
    Planned(crate::Planned),
    /// A comparison of definitions with those that run.
    #[serde(skip)]
    Compared(Box<crate::Comparison>),
    /// Definitions as a file would have them.
    #[serde(skip)]
    Exported {
        /// In the order of kinds and names.
        items: Vec<crate::Exported>,
        /// Where the next page begins, if there may be more.
        next: Option<(Noun, String)>,
        /// `[defaults]` as they are in force.
        defaults: Box<postroad_model::settings::Defaults>,
    },
    /// A copy is a broker of its own.
    Separated {
        /// The bridges that were stopped.
        bridges: Vec<String>,
        /// The links that were stopped.
        links: Vec<String>,
        /// The joins to other brokers that were paused.
        joins: Vec<String>,
    },
    /// The broker.
    Status(Box<StatusView>),
    /// Figures that change all the time.
    Counted(Counts),
    /// The response to a monitoring or management tool.
    #[serde(skip)]
    Monitored(crate::Monitored),
    /// The clients that have or had a message.
    Custody(crate::Custody),
    /// A byte range of a message body.
    Body(BodyPiece<bytes::Bytes>),
    /// Publications that a search has found.
    Publications {
        /// Those of this part.
        items: Vec<crate::PublicationView>,
        /// Where the search goes on; `None` at its end.
        next: Option<crate::SearchPlace>,
    },
    /// Prepared XA transactions, or the one that was decided.
    Transactions {
        /// The oldest first.
        items: Vec<crate::TransactionView>,
    },
    /// Deleted stores that can be brought back.
    Kept {
        /// In the order of their deletion.
        items: Vec<crate::DeletedView>,
    },
    /// The answer of another broker.
    Answered {
        /// As its HTTP interface wrote it.
        text: String,
    },
    /// Done.
    Done,
}

/// A channel or queue and its state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, bound(serialize = "S: Serialize", deserialize = "S: Described"))]
#[schemars(bound = "S: Default")]
pub struct StoreView<S = SettingsView> {
    /// Name of the queue or channel.
    pub name: String,
    /// Type of the destination: `channel` or `queue`.
    pub kind: StoreKind,
    /// Whether this answer made it.
    #[schemars(skip)]
    pub created: bool,
    /// Unique id that identifies this queue or channel as the origin of its events.
    pub store_uid: String,
    /// Creator: `broker`, `configuration`, `operator`, or `first-use` (auto-created).
    #[serde(deserialize_with = "word")]
    pub made_by: Word,
    /// The settings, by the names of the specification.
    #[serde(flatten, serialize_with = "store_settings", deserialize_with = "settings")]
    #[schemars(skip)]
    pub settings: S,
    /// The source of each setting that is not a built-in default: `own`, `policy NAME`, `defaults` or `peer`. Only in responses for a
    /// single object.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sources: crate::Sources,
    /// The starting point for a change of single settings.
    #[serde(skip)]
    pub inheritance: postroad_model::inherit::Inheritance,
    /// A channel's mode. Only in responses for a single object.
    #[serde(flatten)]
    pub mode: crate::ChannelMode,
    /// Number of messages or events currently stored.
    pub depth: u64,
    /// Size of the stored messages in bytes, including scheduled messages.
    pub bytes: u64,
    /// Id of the oldest stored event; 0 if the store is empty.
    pub first_event_id: EventId,
    /// Highest event id assigned so far; 0 if none.
    pub last_event_id: EventId,
    /// Number of attached consumers.
    pub consumers: usize,
    /// Number of attached producers.
    pub producers: usize,
    /// Number of messages delivered to consumers but not yet acknowledged.
    pub in_delivery: u64,
    /// Number of messages that match no attached consumer's selector.
    pub stranded: u64,
    /// Number of messages scheduled for later delivery.
    pub scheduled: u64,
    /// Number of undeliverable events that remain here because the dead-letter queue is full.
    pub blocked: usize,
    /// Purge jobs in progress on this queue or channel.
    pub jobs: Vec<JobView>,
    /// Warnings about settings that are valid but probably unintended.
    pub warnings: Vec<String>,
    /// Settings that differ from the configuration file; only in responses for a single object.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<Difference>,
    /// Events that were expired, evicted or refused as duplicates.
    #[serde(flatten)]
    pub counters: StoreCounters,
}

/// A background job that purges or deletes a queue, channel or named object in batches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct JobView {
    /// Number that identifies the job.
    pub id: u64,
    /// Type of the job: `purge` or `delete`.
    #[serde(deserialize_with = "word")]
    pub kind: Word,
    /// Name of the queue or channel, or `CHANNEL::NAME` for a named object.
    pub object: String,
    /// First event id to purge.
    pub from: Option<EventId>,
    /// Last event id to purge; later events are not removed.
    pub to: Option<EventId>,
    /// The purge's selector, if any.
    pub filter: Option<String>,
    /// Id of the next event that the job will process.
    pub at: EventId,
    /// Number of events removed so far.
    pub removed: u64,
}

/// Settings of either kind of store.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum SettingsView {
    /// Settings of a channel.
    Channel(ChannelSettings),
    /// Settings of a queue.
    Queue(QueueSettings),
}

/// Counters of a store since the broker started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StoreCounters {
    /// Total number of events that have been stored.
    pub stored_total: u64,
    /// Number of deliveries to consumers.
    pub delivered_total: u64,
    /// Number of messages that the queue's consumers have acknowledged.
    pub acked_total: u64,
    /// Number of redeliveries to consumers.
    pub redelivered_total: u64,
    /// Number of deliveries that consumers returned, whether or not they count as failed attempts.
    pub returned_total: u64,
    /// Number of events that have expired.
    pub expired_total: u64,
    /// Number of events evicted by the capacity limit.
    pub evicted_total: u64,
    /// Number of send or publish attempts that were refused.
    pub refused_total: u64,
    /// Number of messages dropped as duplicates, based on their message-id.
    pub deduplicated_total: u64,
    /// Number of events dead-lettered from this queue or channel.
    pub dead_lettered_total: u64,
    /// Number of events that arrived too late for duplicate detection, because they were older than its window.
    pub undecidable_total: u64,
    /// Number of messages that the queue accepted although their copy for `copy_to` could not be stored.
    pub copies_dropped_total: u64,
}

/// A join and its state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct JoinView {
    /// Name of the join.
    pub name: String,
    /// Whether this answer made it.
    #[schemars(skip)]
    pub created: bool,
    /// How the object was created: by an operator, the configuration file, the broker or auto-creation.
    #[serde(deserialize_with = "word")]
    pub made_by: Word,
    /// Its settings.
    #[serde(flatten, deserialize_with = "settings")]
    #[schemars(skip)]
    pub settings: JoinSettings,
    /// Current state of the join.
    pub state: JoinState,
    /// Why the join is not running; empty while it is running.
    pub reason: String,
    /// Id of the last source event that the join has fully processed.
    pub cursor: u64,
    /// Number of source events that the join has not yet forwarded.
    pub lag_events: u64,
    /// Settings that differ from the configuration file; only in responses for a single object.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<Difference>,
    /// For a new join: the subscribers that it has cut off.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Counters.
    #[serde(flatten)]
    pub counters: JoinCounters,
}

/// Counters of a join since the broker started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct JoinCounters {
    /// Number of events that the join has stored at the destination.
    pub forwarded_total: u64,
    /// Number of events that did not match the join's filter.
    pub filtered_total: u64,
    /// Number of events dropped as duplicates at the destination.
    pub duplicate_total: u64,
    /// Number of events not forwarded because they reached the hop limit.
    pub hop_stopped_total: u64,
    /// Number of events skipped because they had already passed through the destination.
    pub split_horizon_total: u64,
    /// Number of events that expired before the join forwarded them.
    pub expired_total: u64,
    /// Number of events that the destination refused permanently, and that were dead-lettered.
    pub dead_lettered_total: u64,
    /// Number of forwarding retries while the destination was blocked.
    pub retried_total: u64,
    /// Number of updates to an event's remaining hops that were ignored, because the event was already removed.
    pub hop_refresh_missed_total: u64,
}

/// The definition of an alias, remote queue, broker alias or link.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, bound(deserialize = "S: Described"))]
#[schemars(bound = "S: Default")]
pub struct DefinitionView<S = Definition> {
    /// Name of the defined object.
    pub name: String,
    /// Whether this answer made it.
    #[serde(skip)]
    pub created: bool,
    /// How the object was created: by an operator, the configuration file, the broker or auto-creation.
    #[serde(deserialize_with = "word")]
    pub made_by: Word,
    /// Its kind, and its settings.
    #[serde(flatten, skip_serializing, deserialize_with = "settings")]
    #[schemars(skip)]
    pub definition: S,
    /// For a link: its state.
    #[serde(flatten, deserialize_with = "link")]
    #[schemars(skip)]
    pub link: Option<Box<LinkView>>,
    /// For a bridge: its state.
    #[serde(skip)]
    pub bridge: Option<Box<crate::BridgeView>>,
    /// Problems that prevent the definition from resolving, such as a missing target; only in responses for a single object.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Settings that differ from the configuration file; only in responses for a single object.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<Difference>,
}

/// The state of a link to another broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LinkView {
    /// Current state of the link.
    pub state: LinkState,
    /// Time of the last state change, in milliseconds since 1970.
    pub since: u64,
    /// Why the link is not running; empty while it is running.
    pub reason: String,
    /// The link's latest warning, or empty. Cleared when the link is started or altered.
    pub warning: String,
    /// Warning text, present only if the include and exclude filters of the two brokers together block all queues and topics.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub blocked: String,
    /// The peer broker that is connected, or was most recently connected.
    pub neighbour: Option<NeighbourView>,
    /// Delivery guarantee: `at least once (ActiveMQ)` for a link to ActiveMQ. Empty for other links, which deliver each message exactly
    /// once.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub delivery: String,
    /// Number of messages that the peer has confirmed on this link since this broker started.
    pub forwarded_total: u64,
    /// Number of messages from the peer that were dropped as duplicates.
    pub duplicates_total: u64,
    /// Milliseconds until the next connection attempt, if one is scheduled.
    pub next_call_in_ms: Option<u64>,
    /// Number of messages not yet sent to the peer broker.
    pub waiting: u64,
    /// Number of messages sent but not yet confirmed.
    pub given: u64,
    /// Age of the oldest waiting or unconfirmed message, in milliseconds.
    pub oldest_ms: Option<u64>,
    /// Forwarding state of each queue on the link, sorted by name.
    pub flows: Vec<FlowView>,
    /// Measurements of the current connection. Absent while the link is down, and for a link to ActiveMQ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transport: Option<LineView>,
}

/// Measurements of a link's connection, at most about a second old while messages flow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LineView {
    /// Highest recent rate to the peer, in bytes per second. It is the capacity of the line only after the line was full.
    pub bytes_per_second: u64,
    /// Round-trip time without queueing, in milliseconds.
    pub round_trip_ms: Option<u64>,
    /// Maximum number of bytes in flight to the peer.
    pub window_bytes: u64,
    /// Whether messages have been waiting for the window or the bandwidth limit for half a second or more.
    pub is_full: bool,
    /// Whether this broker is compressing what it sends.
    pub is_compressing: bool,
    /// Bytes sent on this connection, after compression and without TLS.
    pub sent_bytes: u64,
    /// The same before compression.
    pub sent_uncompressed_bytes: u64,
    /// Bytes received on this connection, before decompression and without TLS.
    pub received_bytes: u64,
    /// The same after decompression.
    pub received_uncompressed_bytes: u64,
    /// Bandwidth limit in effect.
    pub max_bytes_per_second: Option<u64>,
}

/// A peer broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NeighbourView {
    /// Name of the peer broker.
    pub name: String,
    /// Unique id of the peer broker.
    pub id: String,
    /// Remote network address.
    pub address: String,
}

/// The state of forwarding one queue's messages over a link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FlowView {
    /// Name of the forwarded queue.
    pub queue: String,
    /// Number of messages not yet sent to the peer broker.
    pub waiting: u64,
    /// Number of messages sent but not yet confirmed.
    pub given: u64,
    /// Age of the oldest waiting or unconfirmed message, in milliseconds.
    pub oldest_ms: Option<u64>,
    /// Why the peer is refusing messages; empty if it is not.
    pub refused: String,
}

/// A dead letter that could not be resent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Stuck {
    /// Event id of the dead letter in its queue.
    pub id: EventId,
    /// Why the dead letter could not be resent.
    pub reason: String,
}

/// A broker of the network, and the route to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NetworkBrokerView {
    /// Name of the broker.
    pub name: String,
    /// Unique id of the broker.
    pub id: String,
    /// True for an ActiveMQ broker. Its links provide at-least-once delivery.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub activemq: bool,
    /// True if the responding broker is a leaf and the listed broker is one of its hubs. Only hubs know the whole topology.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hub: bool,
    /// The link to the next hop on the shortest route; absent if there is no route.
    pub via: Option<String>,
    /// Total cost of the route; the default link cost is 1.
    pub cost: Option<u32>,
    /// Number of links on the route.
    pub hops: Option<u32>,
}

/// A link between two brokers of the network, as reported by the broker at one end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NetworkLinkView {
    /// Name of the reporting broker.
    pub broker: String,
    /// The link's name on the reporting broker.
    pub link: String,
    /// Name of the broker at the other end of the link.
    pub to: String,
    /// Routing cost; the default is 1.
    pub cost: u16,
    /// Whether the link forwards messages from the reporting broker (`broker`) to its peer (`to`).
    pub sends: bool,
}

/// The consumers that a remote broker has for a queue, topic or channel.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DemandView {
    /// Type of the destination: `queue`, `topic` or `channel`.
    #[serde(deserialize_with = "word")]
    pub kind: Word,
    /// Name of the queue, topic or channel.
    pub name: String,
    /// The broker that has the consumers.
    pub broker: String,
    /// Number of consumers.
    pub consumers: u32,
    /// The consumers' selectors; a message is forwarded if it matches any of them. Absent if all messages are forwarded.
    pub selectors: Vec<String>,
}

/// An event returned by a browse request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct EventView {
    /// Event id in its queue or channel.
    pub id: EventId,
    /// Time when the event was stored, in milliseconds since 1970.
    pub arrived: u64,
    /// Expiry time in milliseconds since 1970, or 0 for never.
    pub expires: u64,
    /// Priority, from 0 to 9.
    pub priority: u8,
    /// Whether the message was sent as persistent.
    pub durable: bool,
    /// Whether the event has been delivered but not yet acknowledged.
    pub in_delivery: bool,
    /// Number of previous failed delivery attempts.
    pub delivery_count: u32,
    /// Number of failed delivery attempts that count toward `max_delivery_attempts`.
    pub counted_attempts: u32,
    /// Number of attempts after which the message is dead-lettered; absent if unlimited, and for channel events.
    pub max_attempts: Option<u32>,
    /// The queue or channel that first received the message, and its event id there.
    pub origin: String,
    /// Ids of the brokers that the message has passed through, starting with the one that first received it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub passed: Vec<String>,
    /// Number of further joins through which the event may be forwarded; absent if unlimited.
    pub hop_budget: Option<u8>,
    /// Message size in bytes.
    pub size: u64,
    /// Destination as `QUEUE@BROKER`, if the message was sent to a queue on another broker.
    pub destination: Option<String>,
    /// The dead-letter header, if any.
    pub dead_letter: Option<DeadLetterView>,
    /// Whether the event is a duplicate that an archive join stored in this queue.
    pub archive_duplicate: bool,
    /// Message id as text, if any.
    pub message_id: Option<String>,
    /// The application properties, with their values converted to text.
    #[serde(deserialize_with = "pairs")]
    #[schemars(with = "BTreeMap<String, String>")]
    pub properties: Vec<(String, String)>,
    /// The message body, if it is text.
    pub body: Option<String>,
    /// The beginning of a binary body, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_hex: Option<String>,
    /// The entries of a map message's body, with their values converted to text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_map: Option<BTreeMap<String, String>>,
    /// Other AMQP properties, such as `correlation_id` and `reply_to`, with their values converted to text.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The message annotations, with their values converted to text.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Whether this representation is incomplete: a string was truncated to 4 KiB, or properties were omitted.
    pub cut: bool,
}

/// A byte range of a message body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct BodyPiece<D = String> {
    /// Encoding of the data: `text` (UTF-8), `bytes`, `amqp` (AMQP sections of any other body type), or `message` (the entire
    /// message, with `whole`).
    pub form: Word,
    /// Total body size in bytes.
    pub size: usize,
    /// The requested bytes, Base64-encoded in JSON.
    pub data: D,
}

/// Bytes of an item besides its texts, about.
const ITEM_BYTES: usize = 256;
/// Bytes of an entry of a list of properties besides its texts, about.
const PROPERTY_BYTES: usize = 48;

impl EventView {
    /// About the bytes that it holds in memory: what bounds an answer of many.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let dead = self.dead_letter.as_ref();
        let dead = dead.map_or(0, |dead| dead.text.len() + dead.address.as_ref().map_or(0, String::len));
        let maps = [&self.headers, &self.annotations].into_iter().chain(&self.body_map).flatten();
        let maps: usize = maps.map(|(key, value)| PROPERTY_BYTES + key.len() + value.len()).sum();
        let hex = self.body_hex.as_ref().map_or(0, String::len);
        dead + maps + hex + texts(self.message_id.as_ref(), &self.properties, self.body.as_ref())
    }
}

impl ScheduledView {
    /// About the bytes that it holds in memory: what bounds an answer of many.
    #[must_use]
    pub fn bytes(&self) -> usize {
        texts(self.message_id.as_ref(), &self.properties, self.body.as_ref())
    }
}

fn texts(message_id: Option<&String>, properties: &[(String, String)], body: Option<&String>) -> usize {
    let properties: usize = properties.iter().map(property_bytes).sum();
    ITEM_BYTES + message_id.map_or(0, String::len) + properties + body.map_or(0, String::len)
}

/// About the bytes that an application property takes in memory.
#[must_use]
pub const fn property_bytes((key, value): &(String, String)) -> usize {
    PROPERTY_BYTES + key.len() + value.len()
}

/// Summary of a scheduled message.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScheduledView {
    /// Number that identifies the scheduled message in its queue or channel. Use it to cancel the message.
    pub number: u64,
    /// Scheduled delivery time, in milliseconds since 1970.
    pub due: u64,
    /// Time when the broker accepted the message, in milliseconds since 1970.
    pub taken: u64,
    /// Expiry time in milliseconds since 1970, or 0 for never.
    pub expires: u64,
    /// Priority, from 0 to 9.
    pub priority: u8,
    /// Whether the message was sent as persistent.
    pub durable: bool,
    /// Message size in bytes.
    pub size: u64,
    /// Message id as text, if any.
    pub message_id: Option<String>,
    /// The application properties, with their values converted to text.
    #[serde(deserialize_with = "pairs")]
    #[schemars(with = "BTreeMap<String, String>")]
    pub properties: Vec<(String, String)>,
    /// The message body, if it is text.
    pub body: Option<String>,
    /// Whether this representation is incomplete: a string was truncated to 4 KiB, or properties were omitted.
    pub cut: bool,
}

/// Details of why and where a message was dead-lettered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeadLetterView {
    /// Reason code.
    pub reason: String,
    /// Original destination.
    pub dest: String,
    /// Broker of the original destination, if the message was addressed to a named broker.
    pub dest_broker: Option<String>,
    /// Event id that the message had in its original queue or channel.
    pub event_id: EventId,
    /// The named object that the message was intended for.
    pub named_object: Option<String>,
    /// The address to which the message was sent. Present only if the sender was connected to this broker.
    pub address: Option<String>,
    /// The broker component that dead-lettered the message.
    pub component: String,
    /// Time of dead-lettering, in milliseconds since 1970.
    pub time: u64,
    /// Number of times the message was dead-lettered.
    pub count: u32,
    /// Human-readable reason for dead-lettering.
    pub text: String,
}

/// The state of the broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StatusView {
    /// Name of the broker.
    pub name: String,
    /// Unique id of the broker.
    pub broker_id: String,
    /// Always `0.7`. The command line of release 0.7 selects its behaviour by this value.
    pub compatibility: String,
    /// Format level of the broker's journal records, which determines the releases that can read them.
    pub record_level: u8,
    /// The oldest release that can open the broker's data, such as `0.7`.
    pub oldest_release: String,
    /// Whether messages are refused because there are fewer voters than `[cluster] min_voters`.
    pub lacks_voters: bool,
    /// Number of connections.
    pub connections: usize,
    /// Number of channels.
    pub channels: usize,
    /// Number of queues.
    pub queues: usize,
    /// Number of joins.
    pub joins: usize,
    /// Links to other brokers.
    pub links: usize,
    /// The names of the links that are not running.
    pub links_down: Vec<String>,
    /// The names of the links that have a warning.
    pub links_warned: Vec<String>,
    /// Transmission queues that contain messages but that no link serves, including those waiting for a route.
    pub unserved: Vec<String>,
    /// Subscriptions that are stopped because their user lacks a permission; at most 100 are listed.
    pub stopped: Vec<StoppedView>,
    /// Offline brokers with durable subscribers, for which this broker stores messages.
    pub absent: Vec<AbsentView>,
    /// Exclusive queues and queues with message groups that are waiting for another broker; at most 100 are listed.
    pub blocked: Vec<BlockedView>,
    /// Whether this standalone broker refuses messages, because it has started with an empty disk in place of a cluster member.
    pub is_lost_member: bool,
    /// Whether the broker is suspended: others use its advertised instances only if no other instance can take a message.
    pub is_suspended: bool,
    /// The value of `[broker] balance_priority`.
    pub balance_priority: u8,
    /// Number of in-doubt XA transactions: those prepared more than a minute ago.
    pub in_doubt: u64,
    /// QoS 0 messages dropped for slow MQTT clients since the broker started.
    pub mqtt_dropped_total: u64,
    /// Messages accepted from clients, bridges and links since the broker started.
    pub messages_in_total: u64,
    /// Deliveries to clients, bridges and links since the broker started.
    pub messages_out_total: u64,
    /// Publications from clients that nothing subscribed to or stored.
    #[serde(skip)]
    pub unrouted_total: u64,
    /// Messages that subscriptions have lost to a limit or to expiry.
    #[serde(skip)]
    pub skipped_total: u64,
    /// Number of named objects.
    pub named_objects: usize,
    /// Total number of events in all queues and channels.
    pub events: u64,
    /// Number of stored messages. A message that is in several queues or channels is counted once.
    pub messages: usize,
    /// Total size of the stored messages, in bytes.
    pub message_bytes: u64,
    /// Size of the messages currently in memory, in bytes.
    pub message_memory: u64,
    /// Memory limit for messages (`[limits] memory`), above which producers are blocked.
    pub message_memory_limit: u64,
    /// Whether publishers are refused because the disk is full.
    pub disk_full: bool,
    /// Duration of the current stall of journal writes, in milliseconds; 0 if there is none. During a stall, other statistics include
    /// writes that are not yet on disk.
    pub journal_wait_ms: u64,
    /// Broker-wide resource limits and their usage.
    pub budgets: Vec<BudgetView>,
    /// The name of the dead-letter queue.
    pub dead_letter_queue: String,
    /// Maximum message size in bytes.
    pub max_message_bytes: u64,
    /// Purge and deletion jobs in progress.
    pub jobs: Vec<JobView>,
}

/// A broker-wide resource limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BudgetView {
    /// Name of the resource limit. Names ending in `_bytes` are sizes; all others are counts.
    pub name: String,
    /// Current usage, in the same unit as `limit`.
    pub used: u64,
    /// Maximum usage of the resource. Requests that would exceed it are refused.
    pub limit: u64,
    /// The largest users of this resource. Listed only when usage is near the limit.
    pub largest: Vec<BudgetShare>,
    /// Suggested action to reduce usage or raise the limit. Present only when usage is near the limit.
    pub remedy: String,
}

impl BudgetView {
    /// Whether more than 80 % of it is used.
    #[must_use]
    pub const fn is_low(&self) -> bool {
        self.used > self.limit - self.limit / 5
    }
}

/// The amount of a limited resource that one queue, channel, client or object type uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BudgetShare {
    /// Name of the queue, channel, client or object type.
    pub name: String,
    /// Amount of the resource in use.
    pub used: u64,
}

/// An object that the broker has stopped, such as a subscription whose user lacks a permission.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StoppedView {
    /// Type of the object, such as `queue` or `link`.
    pub noun: String,
    /// Name of the stopped object; `TOPIC::QUEUE` for a subscription.
    pub name: String,
    /// Why the object is stopped.
    pub reason: String,
}

/// The result of a permission check for a user, with the reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RightView {
    /// Name of the user whose permission was checked.
    pub user: String,
    /// Groups to which the user belongs.
    pub groups: Vec<String>,
    /// The permission that was checked.
    #[serde(deserialize_with = "word")]
    pub right: Word,
    /// The queue, topic or broker for which the permission was checked.
    pub on: String,
    /// Whether the permission is granted.
    pub allowed: bool,
    /// The ACL entry that decided the result.
    pub entry: Option<String>,
    /// Names of the resources that were searched for an ACL entry, most specific first.
    pub looked_at: Vec<String>,
    /// The reason for the decision.
    pub reason: String,
}
