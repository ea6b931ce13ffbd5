//! What operators ask about topics, which are no things of their own: a channel, a topic object, a retained publication or a
//! subscription has the name.

use postroad_model::definition::{Reach, Switch};
use postroad_model::id::WallMs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One question about topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicRequest {
    /// Settings of topics, and their users.
    Status {
        /// A topic, or a filter for several.
        topic: String,
        /// Only topics behind this one.
        after: Option<String>,
        /// At most so many.
        limit: usize,
    },
    /// Which subscriptions get what is published on a topic, and why.
    Match {
        /// The topic.
        topic: String,
        /// At most so many.
        limit: usize,
        /// The past of the publication.
        leg: crate::Leg,
    },
    /// The retained publication of a topic.
    Retained {
        /// The topic.
        topic: String,
    },
    /// Starts or continues a live tail, and returns the publications that it has seen.
    Tail {
        /// A topic, or a filter for several.
        topic: String,
        /// Only publications with a higher id.
        after: u64,
    },
    /// Deletes retained publications (RP-4).
    Clear {
        /// A topic, or a filter for several.
        topic: String,
    },
    /// Publishes the broker's figures below `$SYS/broker` (MQTT-16): these names and values, and the engine's own.
    Figures(Vec<(String, String)>),
}

/// The effective value of a topic setting, and the topic object that it is inherited from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Inherited<T> {
    /// Value of the setting that applies to the topic.
    pub value: T,
    /// Name of the topic object from which the value is inherited, if any.
    pub from: Option<String>,
}

/// The state of a topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TopicView {
    /// The topic string (the topic's full name).
    pub topic: String,
    /// Name of the topic object that has this topic string, if any.
    pub object: Option<String>,
    /// Whether a channel stores the topic's publications.
    pub channel: bool,
    /// Whether applications may publish to the topic.
    pub publish: Inherited<Switch>,
    /// Whether applications may subscribe to the topic.
    pub subscribe: Inherited<Switch>,
    /// Whether the topic's publications stay on this broker or reach all linked brokers.
    pub scope: Inherited<Reach>,
    /// Maximum time to live of publications, in milliseconds; 0: no limit.
    pub max_expiry_ms: Inherited<u64>,
    /// Subscriptions that receive the topic's publications.
    pub subscribers: usize,
    /// Arrival time of the retained publication, if any.
    pub retained_time: Option<WallMs>,
    /// Time of the latest publication. Available if the topic was used recently, or has a channel or a retained publication.
    pub last_publication_time: Option<WallMs>,
    /// Publications from clients, bridges and links, counted while the topic is among the 1,000 most recently used.
    #[serde(default)]
    pub published_total: u64,
    /// Publications per second.
    #[serde(default)]
    pub rate: f64,
}

/// A subscription that matches a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MatchView {
    /// The subscription as `owner/name`, or the name of a peer broker that subscribes to the topic.
    pub subscription: String,
    /// The subscription's filter that matches the topic.
    pub filter: String,
    /// Queue to which the subscription copies publications, if any.
    pub to: Option<String>,
    /// Whether the subscription receives the topic's publications.
    pub gets: bool,
    /// Why the subscription does or does not receive publications.
    pub why: String,
    /// The destination to which it passes them on, if any.
    #[serde(skip)]
    pub onward: Option<crate::Onward>,
}
