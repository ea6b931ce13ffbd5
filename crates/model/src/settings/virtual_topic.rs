//! `[[virtual_topic]]`: queues that get a copy of each publication of the topic in their name (VT-1).

use crate::address::unescape;
use crate::dialect::{is_pattern, topics_of_name};
use crate::pattern::{Pattern, PatternSetting};
use serde::{Deserialize, Serialize};

/// One rule. With the defaults, the queue `Consumer.audit.VirtualTopic.orders` gets the topic `VirtualTopic.orders`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VirtualTopicRule {
    /// The topics, as a pattern.
    pub topic: String,
    /// The part of a queue's name before the topic. `*` stands for one level.
    pub prefix: String,
    /// A queue gets only publications that one of its present consumers selects.
    pub selector_aware: bool,
    /// Reading a queue also needs the permission `receive` on its topic.
    pub needs_topic_permission: bool,
}

impl Default for VirtualTopicRule {
    fn default() -> Self {
        Self {
            topic: "VirtualTopic.>".to_owned(),
            prefix: "Consumer.*.".to_owned(),
            selector_aware: false,
            needs_topic_permission: true,
        }
    }
}

impl VirtualTopicRule {
    /// Why `prefix` can't be used, if so.
    #[must_use]
    pub fn prefix_fault(prefix: &str) -> Option<&'static str> {
        (!PatternSetting::VirtualPrefix.accepts(prefix))
            .then_some("can contain '*' only as a whole level before a dot, and can't contain '>', ',' or an empty level")
    }
}

/// A [`VirtualTopicRule`] with parsed patterns.
#[derive(Clone, Debug)]
pub struct VirtualTopic {
    topic: Pattern,
    prefix: Pattern,
    /// See [`VirtualTopicRule::selector_aware`].
    pub selector_aware: bool,
    /// See [`VirtualTopicRule::needs_topic_permission`].
    pub needs_topic_permission: bool,
}

impl Default for VirtualTopic {
    fn default() -> Self {
        Self::new(&VirtualTopicRule::default())
    }
}

impl VirtualTopic {
    pub(crate) fn new(rule: &VirtualTopicRule) -> Self {
        Self {
            topic: PatternSetting::VirtualTopics.pattern(&rule.topic),
            prefix: PatternSetting::VirtualPrefix.pattern(&rule.prefix),
            selector_aware: rule.selector_aware,
            needs_topic_permission: rule.needs_topic_permission,
        }
    }

    /// Splits a stored queue name into its prefix and the rest, if it has the rule's prefix.
    #[must_use]
    pub fn split<'q>(&self, queue: &'q str) -> Option<(&'q str, &'q str)> {
        let mut levels = self.prefix.levels().split('.');
        let lead = levels.next_back().unwrap_or_default();
        let mut rest = queue;
        for wanted in levels {
            let (level, behind) = rest.split_once('.')?;
            if wanted != "*" && wanted != level && wanted != unescape(level) {
                return None;
            }
            rest = behind;
        }
        let rest = rest.strip_prefix(lead).filter(|rest| !rest.is_empty())?;
        Some((queue.strip_suffix(rest)?, rest))
    }

    /// The topic or topic filter whose publications a queue gets, by its stored name.
    #[must_use]
    pub fn topics_of(&self, queue: &str) -> Option<String> {
        let (prefix, rest) = self.split(queue)?;
        let topic = unescape(rest);
        let is_covered = !is_pattern(prefix) && !topic.starts_with('$') && self.has_topic(&topic);
        is_covered.then(|| topics_of_name(&topic))
    }

    /// Whether a topic is virtual by this rule.
    #[must_use]
    pub fn has_topic(&self, topic: &str) -> bool {
        self.topic.matches(topic)
    }
}

/// Why a broker fills the queue of a virtual topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VirtualRole {
    /// The queue was defined or used here, or has had a consumer at an ActiveMQ broker.
    Own,
    /// The same, and it subscribes to the topic at brokers that have no rules for virtual topics.
    Subscribing,
    /// The queue exists here only because another broker has it.
    ForPeers,
    /// That broker has deleted it. It keeps its messages here, and gets no more.
    Dormant,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_name_gives_its_topic() {
        for (topic, prefix, queue, expected) in [
            ("VirtualTopic.>", "Consumer.*.", "Consumer.a.VirtualTopic.x.y", Some("VirtualTopic.x.y")),
            ("VirtualTopic.>", "Consumer.*.", "Consumer.a.b.VirtualTopic.x", None),
            ("VirtualTopic.>", "Consumer.*.", "Consumer.*.VirtualTopic.x", None),
            ("VirtualTopic.>", "Consumer.*.", "Consumer.a.VirtualTopic.%3E", Some("+/$dots/VirtualTopic.>")),
            (">", "Sub.*.*.", "Sub.a.b.new%20orders", Some("new orders")),
            (">", "Sub.*.", "Sub.a.sms.%2B49", Some("sms.%2B49")),
            (">", "Sub.*.", "Sub.a.%24SYS/load", None),
            (">", "Sub.*.", "Sub.a.", None),
            ("orders.*", "Q_", "Q_orders.eu", Some("orders.eu")),
            ("orders.*", "Q_", "Q_invoices.eu", None),
        ] {
            let rule = VirtualTopicRule { topic: topic.into(), prefix: prefix.into(), ..Default::default() };
            let rule = VirtualTopic::new(&rule);
            assert_eq!(rule.topics_of(queue).as_deref(), expected, "{queue}");
        }
    }
}
