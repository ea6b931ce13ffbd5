//! Queues and topics, and the ways from one to another inside of the broker.

use super::patterns::{destinations, is_pattern};
use super::{DEAD_LETTERS, Importer};
use crate::Fate;
use crate::document::Head;
use crate::xml::{Element, children, tag};
use postroad_model::address::{Address, Kind};
use postroad_model::name::{check_channel_name, normalise_channel_name, queue_pattern_matches};
use std::collections::BTreeSet;

impl Importer<'_> {
    /// Collects the topics that the file names anywhere.
    pub(super) fn named_topics(&mut self, root: Element<'_>) {
        for element in root.descendants() {
            let attribute = match tag(element) {
                "topic" => "physicalName",
                "compositeTopic" => "name",
                _ => "topic",
            };
            let list = self.reading.peek(element, attribute).unwrap_or_default();
            let topics = destinations(&list, true)
                .filter(|(name, is_topic)| *is_topic && check_channel_name(name).is_ok());
            self.topics.extend(topics.map(|(name, _)| name.to_owned()));
        }
    }

    /// The topics of the file that match a pattern.
    pub(super) fn matching_topics(&self, pattern: &str) -> BTreeSet<String> {
        if !is_pattern(pattern) {
            return BTreeSet::new();
        }
        let begin = pattern.split(['*', '>']).next().unwrap_or_default().trim_end_matches('.');
        let near = self.topics.range(begin.to_owned()..).take_while(|topic| topic.starts_with(begin));
        near.filter(|topic| queue_pattern_matches(pattern, topic)).cloned().collect()
    }

    pub(super) fn destinations(&mut self, block: Element<'_>) {
        self.reading.container(block);
        for destination in children(block) {
            let Some(name) = self.reading.text(destination, "physicalName") else { continue };
            let result = match tag(destination) {
                "queue" => destinations(&name, false)
                    .filter(|(_, is_topic)| !is_topic)
                    .try_fold(String::new(), |_, (name, _)| self.queue(name)),
                "topic" => {
                    self.reading.whole(destination, Fate::Needless, "topics do not need to be defined");
                    continue;
                }
                _ => continue,
            };
            match result {
                Ok(note) => self.reading.whole(destination, Fate::Taken, &note),
                Err(why) => self.reading.whole(destination, Fate::Missing, &why),
            }
        }
    }

    /// Defines a queue, if that was not done before, and says what it became.
    pub(super) fn queue(&mut self, name: &str) -> Result<String, String> {
        if name == DEAD_LETTERS {
            return Ok("the broker's dead-letter queue always exists".to_owned());
        }
        if self.composite_queues.contains(name) {
            return Ok("defined as the [[alias]] of a composite queue".to_owned());
        }
        if !self.queues.contains(name) {
            let settings = self.own_settings(name);
            let defined = self.out.define(Head::Queue, name, &settings, &self.queue_base);
            let table = defined.map_err(|refusal| refusal.message)?;
            if let Some(ttl) = self.dead_letter_ttls.get(name).filter(|ttl| **ttl > 0) {
                table.set("ttl", format!("{ttl}ms")).set("expiry_queue", "");
                if name == super::dead_letter_expiry::DISCARDED {
                    table.set("paused", true);
                }
            }
            self.queues.insert(name.to_owned());
        }
        Ok("[[queue]]".to_owned())
    }

    /// Defines a channel, likewise.
    pub(super) fn topic(&mut self, name: &str) -> Result<String, String> {
        let name = normalise_channel_name(name);
        if !self.channels.contains(&name) {
            let base = self.channel_base.clone();
            self.out.define(Head::Channel, &name, &base, &base).map_err(|refusal| refusal.message)?;
            self.channels.insert(name);
        }
        Ok("[[channel]]".to_owned())
    }

    pub(super) fn join(&mut self, topic: &str, to: &Address, filter: Option<String>) -> Result<(), String> {
        self.topic(topic)?;
        let source = normalise_channel_name(topic);
        self.out.join(&format!("{source}->{}", to.name), &source, to, filter)
    }
}

pub(super) fn address(kind: Kind, name: &str) -> Address {
    // A queue needs no kind: an address without one means the queue.
    let kind = Some(kind).filter(|kind| *kind == Kind::Channel);
    Address { kind, name: name.to_owned(), ..Address::default() }
}

/// The rules in the interceptors of a broker.
pub(super) fn interceptors(broker: Element<'_>) -> impl Iterator<Item = Element<'_>> {
    let blocks = children(broker).filter(|block| tag(*block) == "destinationInterceptors");
    blocks.flat_map(|block| block.descendants().filter(Element::is_element))
}
