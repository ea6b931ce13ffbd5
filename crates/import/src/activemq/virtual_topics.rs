//! `virtualTopic` elements, and the virtual topics that ActiveMQ has by default.

use super::Importer;
use super::destinations::interceptors;
use super::patterns::destinations;
use super::security::plugins;
use crate::Fate;
use crate::document::Head;
use crate::xml::{Element, children, tag};
use postroad_model::pattern::PatternSetting;
use postroad_model::settings::VirtualTopicRule;

impl Importer<'_> {
    /// Writes a `[[virtual_topic]]` for each rule of a broker.
    pub(super) fn virtual_topics(&mut self, broker: Element<'_>) {
        let has_cache = plugins(broker).any(|plugin| tag(plugin) == "virtualSelectorCacheBrokerPlugin");
        for element in interceptors(broker).filter(|rule| tag(*rule) == "virtualTopic") {
            self.virtual_topic(element, has_cache);
        }
        // Interceptors of the file replace the default one.
        let has_own = children(broker).any(|block| tag(block) == "destinationInterceptors");
        if self.reading.flag(broker, "useVirtualTopics") != Some(false) && !has_own {
            self.write_virtual_topic(&VirtualTopicRule::default());
        }
        let note = if self.out.count(Head::VirtualTopic) == 0 {
            self.out.table(Head::Broker).set("virtual_topics", false);
            "virtual_topics = false"
        } else {
            "[[virtual_topic]]"
        };
        self.reading.attribute(broker, "useVirtualTopics", Fate::Taken, note);
    }

    fn virtual_topic(&mut self, element: Element<'_>, has_cache: bool) {
        let names = self.reading.text(element, "name").unwrap_or_else(|| ">".to_owned());
        let prefix =
            self.reading.text(element, "prefix").unwrap_or_else(|| VirtualTopicRule::default().prefix);
        // ActiveMQ ignores the levels after `>`.
        let topics: Vec<&str> = destinations(&names, true)
            .map(|(name, _)| name.find(">.").map_or(name, |at| &name[..=at]))
            .collect();
        if let Some(why) = VirtualTopicRule::prefix_fault(&prefix) {
            return self.reading.whole(element, Fate::Missing, &format!("the prefix {why}"));
        } else if !PatternSetting::VirtualPrefix.is_usual(&prefix) {
            return self.reading.whole(element, Fate::Missing, "the prefix has + or # as a level");
        } else if topics.is_empty()
            || !topics.iter().all(|topic| PatternSetting::VirtualTopics.is_usual(topic))
        {
            return self.reading.whole(element, Fate::Missing, "the name is not a topic pattern");
        }
        let is_aware = self.reading.flag(element, "selectorAware") == Some(true);
        self.reading.note(element, Fate::Taken, "[[virtual_topic]]");
        self.reading.attribute(element, "name", Fate::Taken, "topic");
        self.reading.attribute(element, "prefix", Fate::Taken, "prefix");
        let (fate, note) = if is_aware && has_cache {
            (
                Fate::Changed,
                "selectors of offline consumers are not cached, so their queues receive all publications",
            )
        } else {
            (Fate::Taken, "selector_aware")
        };
        self.reading.attribute(element, "selectorAware", fate, note);
        let note = "a publication is copied to the queues only once, at the broker that first receives it";
        self.reading.attribute(element, "local", Fate::Changed, note);
        for topic in topics {
            self.write_virtual_topic(&VirtualTopicRule {
                topic: topic.to_owned(),
                prefix: prefix.clone(),
                selector_aware: is_aware && !has_cache,
                ..VirtualTopicRule::default()
            });
        }
    }

    fn write_virtual_topic(&mut self, rule: &VirtualTopicRule) {
        let table = self.out.add(Head::VirtualTopic);
        table.set("topic", rule.topic.as_str()).set("prefix", rule.prefix.as_str());
        if rule.selector_aware {
            table.set("selector_aware", true);
        }
        // ActiveMQ checks only the queue.
        table.set("needs_topic_permission", false);
    }
}
