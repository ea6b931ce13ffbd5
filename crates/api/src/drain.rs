//! The backlog of an ActiveMQ broker, as `postroad drain` brings it (OW-39).

use postroad_model::message::Incoming;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The queue, subscription or scheduled jobs on the old ActiveMQ broker from which the messages are migrated. Topic names use ActiveMQ
/// syntax.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Backlog {
    /// A queue.
    Queue {
        /// Name.
        name: String,
    },
    /// A client's durable subscription. It is created if it does not exist.
    Subscription {
        /// Client id that owns the durable subscription.
        client: String,
        /// Name.
        name: String,
        /// Subscribed topic or wildcard pattern.
        topic: String,
        /// Message selector.
        selector: Option<String>,
        /// Whether the client's own publications are excluded.
        no_local: bool,
    },
    /// Publications pending for durable subscribers on a peer broker. New publications are then also stored for that peer.
    Neighbour {
        /// Name of the peer broker.
        name: String,
        /// Topic name or wildcard pattern.
        topic: String,
    },
    /// Scheduled jobs for one destination, as listed by the scheduler's management topic.
    Scheduled {
        /// Name of the queue or topic.
        name: String,
        /// Whether the destination is a topic.
        is_topic: bool,
    },
}

/// One message of a backlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drained {
    /// The digest by which it is known when it comes again.
    pub digest: u64,
    /// The digest of the job, for a job with one delivery, and for a message that any job has delivered. The old broker may deliver
    /// a job that has moved already.
    pub job: Option<u64>,
    /// When it was sent, in milliseconds since 1970; 0 if its sender did not say.
    pub sent: u64,
    /// The message. Its `to` is its queue or topic.
    pub message: Incoming,
    /// The brokers that it has passed, by ActiveMQ's ids.
    pub passed: Vec<String>,
    /// Why it does not convert. It becomes a dead letter then.
    pub unusable: Option<String>,
}
