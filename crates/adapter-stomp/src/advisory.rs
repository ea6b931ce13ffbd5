//! Subscriptions to advisory topics, in ActiveMQ's dialect (STOMP-19). They have watches in the engine, and no consumer.

use crate::adapter::{Adapter, Progress};
use crate::fault::Fault;
use crate::receipts::Answer;
use crate::subscribe::{Mode, Subscription};
use postroad_adapter::activemq::advisory::{Advisory, Event, JMS_TYPE, ORIGINAL_ID};
use postroad_adapter::activemq::xstream::{Format, write_advisory};
use postroad_adapter::{Draft, id_text};
use postroad_engine_api::{Command, LinkNo};
use postroad_model::dialect::ADVISORY;
use postroad_stomp::{Frame, Version};

impl Adapter {
    /// Begins a subscription. Its receipt waits for the engine's first response, so that it misses no later event.
    pub(crate) fn watch(
        &mut self,
        frame: &Frame,
        topics: &[&str],
        subscription: Subscription,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        if let Some(selector) = frame.header("selector") {
            return Err(Fault::value(
                "selector",
                selector,
                "advisories do not support selectors: omit the header",
            ));
        }
        let watcher = self.subscriptions.add(Subscription { mode: Mode::Advisory, ..subscription });
        let (first, link) = self.subscriptions.advisories.add(self.conn, &watcher.0, topics, commands)?;
        self.advise(first, commands);
        Ok(link.map_or(Progress::Done, |link| Progress::Asked(Answer::Link(link))))
    }

    pub(crate) fn advise(&mut self, all: Vec<Advisory<u32>>, commands: &mut Vec<Command>) {
        for Advisory { watcher, topic, event, count } in all {
            let Some(subscription) = self.subscriptions.all.get_mut(&LinkNo(watcher)) else { continue };
            let format = subscription.transformation.as_deref().and_then(Format::of).unwrap_or(Format::Json);
            let id =
                format!("ack:{watcher}:{}:{:x}-{:x}", subscription.delivered, self.config.seed, self.conn.0);
            subscription.delivered += 1;
            let mut frame = subscription.message(format!("/topic/{ADVISORY}{topic}"), &id);
            let original = match &event {
                Event::Message(_, Some(delivery)) => Draft::of(&delivery.message).message_id.map(id_text),
                _ => None,
            };
            frame.headers.extend(count.map(|(name, count)| (name.to_owned(), count.to_string())));
            frame.headers.extend(original.map(|id| (ORIGINAL_ID.to_owned(), id)));
            frame.headers.extend((self.version == Version::V12).then(|| ("ack".to_owned(), id)));
            frame.body = write_advisory(&event, format).into();
            let frame =
                frame.with("type", JMS_TYPE).with("transformation", format.transformation("advisory"));
            let bytes = self.write(&frame.with("expires", "0").with("priority", "0").with("timestamp", "0"));
            self.subscriptions.advisories.note_written(bytes);
            if let Err(refusal) = self.subscriptions.advisories.check_unread() {
                return self.refuse(&refusal, None, commands);
            }
        }
    }
}
