//! Definitions about topics: topic objects, streams, and subscriptions that fill a queue (topics-and-streams 4).

use super::{Noun, bad_name};
use crate::fields::{Fault, Settings};
use crate::name::{check_queue_name, check_topic_filter};
use crate::refusal::Code;
use crate::settings::MqiSettings;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The topic object of the root: its settings hold for every topic for which no other object says something (AU-5).
pub const BASE_TOPIC: &str = "SYSTEM.BASE.TOPIC";
/// The default stream: its queue takes commands about plain topics (STR-3).
pub const DEFAULT_STREAM: &str = "SYSTEM.BROKER.DEFAULT.STREAM";
/// A topic object that every broker of IBM MQ has. Without a topic string it has no effect.
pub const DEFAULT_SUBPOINT: &str = "SYSTEM.BROKER.DEFAULT.SUBPOINT";
/// The queue that takes commands to subscribe (STR-17).
pub const CONTROL_QUEUE: &str = "SYSTEM.BROKER.CONTROL.QUEUE";
/// Names that begin so belong to the broker (STR-7).
pub const SYSTEM_PREFIX: &str = "SYSTEM.BROKER.";

/// Whether the broker makes the queue of that name when it is first used, whatever else first use may create.
#[must_use]
pub fn is_command_queue(name: &str) -> bool {
    matches!(name, CONTROL_QUEUE | DEFAULT_STREAM)
}

/// Whether an operation is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Switch {
    /// Allowed.
    Enabled,
    /// Not allowed.
    Disabled,
}

/// The scope of publications and subscriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reach {
    /// All linked brokers.
    All,
    /// This broker only.
    Broker,
}

/// The place where durable and shared subscriptions and retained publications are one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Subscriptions {
    /// Each broker has its own.
    Broker,
    /// Shared by all linked brokers with this setting.
    Network,
}

/// Settings of a topic object. What is left out comes from the nearest object above that sets it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TopicSettings {
    /// Topic to which the object applies; it can't be changed later. Empty: the object's name.
    #[schemars(extend("x-once" = true))]
    pub topic_string: String,
    /// Whether clients may publish.
    pub publish: Option<Switch>,
    /// Whether clients may subscribe.
    pub subscribe: Option<Switch>,
    /// Whether publications and subscriptions are local or network-wide.
    pub scope: Option<Reach>,
    /// Maximum time to live of publications.
    #[schemars(extend("x-unit" = "ms"))]
    pub max_expiry: Option<u64>,
    /// Default content type of binary publications, such as those of MQTT 3.1.1.
    pub content_type: Option<String>,
    /// Whether durable subscriptions, shared subscriptions and retained publications are local or network-wide.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscriptions: Option<Subscriptions>,
    /// Attributes that apply only to MQI applications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mqi: Option<Box<MqiSettings>>,
}

impl TopicSettings {
    /// The topic string of the object that has this name. Only the three objects of the root can have an empty one.
    #[must_use]
    pub fn string_of<'s>(&'s self, name: &'s str) -> &'s str {
        match self.topic_string.as_str() {
            "" if matches!(name, BASE_TOPIC | DEFAULT_STREAM | DEFAULT_SUBPOINT) => "",
            "" => name,
            string => string,
        }
    }
}

impl Settings for TopicSettings {
    const NOUN: Noun = Noun::Topic;

    fn conflicts(&self) -> Vec<Fault> {
        let is_good = |kind: &String| {
            kind.len() <= 255 && kind.contains('/') && kind.bytes().all(|byte| matches!(byte, b' '..=b'~'))
        };
        let content_type = self.content_type.as_ref().filter(|kind| !is_good(kind)).map(|_| {
            Fault::new("content_type", "is not a valid media type", "use a type such as application/json")
        });
        bad_topic("topic_string", &self.topic_string, false).into_iter().chain(content_type).collect()
    }
}

/// Settings of a stream: a queue that takes commands, and a topic object of the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct StreamSettings {
    /// Root of the stream's topics; it can't be changed later. Empty: the stream's name.
    #[schemars(extend("x-once" = true))]
    pub topic_string: String,
}

impl Settings for StreamSettings {
    const NOUN: Noun = Noun::Stream;

    fn conflicts(&self) -> Vec<Fault> {
        bad_topic("topic_string", &self.topic_string, false).into_iter().collect()
    }
}

/// The header before the data of a publication in a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Form {
    /// No header.
    #[default]
    None,
    /// An MQRFH header with the topic.
    Rfh1,
    /// An MQRFH2 header with the topic.
    Rfh2,
}

/// Settings of a subscription that puts what is published into a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SubscriptionSettings {
    /// Topic, or a pattern such as news/# or order.*.eu; required.
    pub topic: String,
    /// Destination queue; required. Use QUEUE@BROKER for a queue on another broker.
    pub to: String,
    /// Header added to each message, for IBM MQ applications.
    pub form: Form,
    /// Selector that publications must match.
    #[schemars(extend("x-is" = "selector"))]
    pub selector: Option<String>,
}

impl Settings for SubscriptionSettings {
    const NOUN: Noun = Noun::Subscription;

    fn conflicts(&self) -> Vec<Fault> {
        let topic = match self.topic.as_str() {
            "" => Some(Fault::new("topic", "is missing", "specify a topic, or a filter such as news/#")),
            topic => bad_topic("topic", topic, true),
        };
        let queue = self.to.split('@').next().unwrap_or_default();
        let to = match queue {
            "" => Some(Fault::new("to", "is missing", "specify the queue that receives the publications")),
            queue => bad_name("to", check_queue_name(queue)),
        };
        topic.into_iter().chain(to).collect()
    }
}

/// The fault of a setting that holds no topic string; a filter may have wildcards.
fn bad_topic(setting: &str, topic: &str, is_filter: bool) -> Option<Fault> {
    if topic.is_empty() {
        return None;
    }
    if postroad_topics::has_wildcards(topic) && !is_filter {
        let advice = "specify a topic without + or #";
        return Some(Fault::new(setting, "can't contain wildcards", advice).with_code(Code::BadTopic));
    }
    let refusal = check_topic_filter(topic, usize::MAX, usize::MAX).err()?;
    Some(Fault::new(setting, "is not a valid topic string", refusal.message).with_code(refusal.code))
}
