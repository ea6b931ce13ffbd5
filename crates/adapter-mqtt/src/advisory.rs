//! Subscriptions to advisory topics, in ActiveMQ's dialect (DIA-11). The session stores their filters as any other.

use crate::adapter::Adapter;
use crate::deliver::topic_in_packet;
use postroad_adapter::activemq::advisory::{Advisory, is_advisory};
use postroad_engine_api::{Command, Effect, NETWORK};
use postroad_model::dialect::ADVISORY;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_mqtt::Publish;
use postroad_topics::DOTTED;

/// The topic with ActiveMQ's wildcards that a stored filter means.
fn topic_of(filter: &str) -> &str {
    let filter = filter.strip_prefix(NETWORK).unwrap_or(filter);
    filter.strip_prefix(DOTTED).unwrap_or(filter)
}

impl Adapter {
    /// Whether a stored filter gets advisories.
    pub(crate) fn is_advisory(&self, filter: &str) -> bool {
        self.names.is_activemq() && is_advisory(topic_of(filter))
    }

    /// Refuses an advisory topic in a client's publication, which subscribers would take for the broker's.
    pub(crate) fn check_not_advisory(&self, topic: &str) -> Result<(), Refusal> {
        if self.names.is_activemq() && topic.starts_with("ActiveMQ/Advisory/") {
            let text = format!("'{}' is reserved for advisories: publish to another topic", shorten(topic));
            return Err(Refusal::new(Code::NotAuthorized, shorten(topic), text));
        }
        Ok(())
    }

    /// Begins the advisories of a filter that the engine has granted, if it has any.
    pub(crate) fn watch(&mut self, filter: &str, commands: &mut Vec<Command>) -> Result<(), Refusal> {
        if self.is_advisory(filter) {
            let topic = topic_of(filter);
            let advisories = self.advisories.get_or_insert_default();
            let (first, _) = advisories.add(self.conn, &topic.to_owned(), &[topic], commands)?;
            self.advise(first, commands);
        }
        Ok(())
    }

    pub(crate) fn unwatch(&mut self, filter: &str, commands: &mut Vec<Command>) {
        if let Some(advisories) = &mut self.advisories {
            advisories.remove(
                self.conn,
                &(topic_of(filter).to_owned()..=topic_of(filter).to_owned()),
                commands,
            );
        }
    }

    pub(crate) fn advise_of(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        let all = self.advisories.as_mut().map(|it| it.of_effect(effect));
        self.advise(all.unwrap_or_default(), commands);
    }

    /// An advisory has no payload, as in ActiveMQ. One whose topic exceeds the client's packet size is dropped.
    fn advise(&mut self, all: Vec<Advisory<String>>, commands: &mut Vec<Command>) {
        for Advisory { topic, .. } in all {
            let Some(advisories) = &mut self.advisories else { return };
            if let Err(refusal) = advisories.check_unread() {
                return self.hung_up(&refusal, commands);
            }
            // A queue's name may have the characters that MQTT forbids in topics.
            let topic =
                topic_in_packet(&format!("{ADVISORY}{topic}")).replace('+', "%2B").replace('#', "%23");
            let publish = Publish { topic: self.names.topic(topic), ..Publish::default() };
            if self.out.publish(self.version, &publish, self.delivering.max_packet()).is_ok() {
                advisories.note_written(publish.topic.len());
            }
        }
    }
}
