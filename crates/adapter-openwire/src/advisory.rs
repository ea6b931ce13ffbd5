//! Advisories as OpenWire's messages and commands (OW-9, OW-20). `postroad_adapter::activemq::advisory` derives them.

use crate::adapter::{Adapter, Progress, Reply};
use crate::consume::Key;
use crate::destination::ADVISORY;
use crate::fault::Fault;
use crate::message::{delivered, id_text};
use postroad_adapter::activemq::advisory::{self, Advisory, Endpoint, Event, JMS_TYPE, ORIGINAL_ID};
use postroad_engine_api::{Command, Delivery, Effect};
use postroad_openwire::{
    ConnectionId, ConnectionInfo, ConsumerId, ConsumerInfo, Destination, DestinationInfo, Message,
    MessageDispatch, MessageId, MessageKind, Primitive, ProducerId, ProducerInfo, RemoveInfo, Structure,
    encode_map,
};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Whether a destination is an advisory topic that this broker has.
pub(crate) fn is_advisory(topic: &Destination) -> bool {
    topic.is_topic && advisory::is_advisory(&topic.name)
}

/// The id of a consumer as clients print it.
pub(crate) fn label_of(id: &ConsumerId) -> Arc<str> {
    format!("{}:{}:{}", id.connection.as_deref().unwrap_or_default(), id.session, id.value).into()
}

fn consumer_id(Endpoint { connection, session, value, .. }: Endpoint) -> ConsumerId {
    ConsumerId { connection: Some(connection), session, value }
}

fn producer_id(Endpoint { connection, session, value, .. }: Endpoint) -> ProducerId {
    ProducerId { connection: Some(connection), session, value }
}

impl Adapter {
    /// A consumer of advisories begins with the things that exist.
    pub(crate) fn watch(
        &mut self,
        id: &ConsumerId,
        topics: &[Destination],
        reply: Reply,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let watcher = (id.session, id.value);
        let topics: Vec<_> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let (first, link) = self.advisories.add(self.conn, &watcher, &topics, commands)?;
        self.consumers.watchers.insert(watcher, id.clone());
        first.into_iter().for_each(|it| self.advise(it));
        let Some(link) = link else { return Ok(Progress::Done) };
        self.closing.insert(link, reply);
        Ok(Progress::Asked)
    }

    pub(crate) fn remove_watchers(&mut self, keys: &RangeInclusive<Key>, commands: &mut Vec<Command>) {
        self.consumers.watchers.retain(|key, _| !keys.contains(key));
        self.advisories.remove(self.conn, keys, commands);
    }

    pub(crate) fn advise_of(&mut self, effect: Effect) {
        let waiting = if let Effect::Seen { link, .. } = effect { self.closing.remove(&link) } else { None };
        self.advisories.of_effect(effect).into_iter().for_each(|it| self.advise(it));
        self.respond(waiting.unwrap_or_default());
    }

    /// Tells the consumers that read about temporary destinations whether one exists; false if that is no change.
    pub(crate) fn advise_of_temporary(&mut self, destination: &Destination, exists: bool) -> bool {
        let name = self.config.name_of(destination);
        let destination = postroad_adapter::Destination { name, is_queue: !destination.is_topic };
        let Some(all) = self.advisories.set_temporary(&destination, exists) else { return false };
        all.into_iter().for_each(|it| self.advise(it));
        true
    }

    /// The command that an advisory carries, and the id of the message that it is about.
    fn command_of(&self, event: Event) -> (Option<Structure>, Option<String>) {
        let named =
            |it: postroad_adapter::Destination| Some(self.config.destination_of(&it.name, !it.is_queue));
        let removal = |id: Structure| RemoveInfo { object: Some(id), ..RemoveInfo::default() }.into();
        let is_removed = matches!(event, Event::Deleted(_));
        let command = match event {
            Event::Created(it) | Event::Deleted(it) => {
                DestinationInfo { destination: named(it), is_removed, ..DestinationInfo::default() }.into()
            }
            Event::Connected { id, client_id, user, address } => ConnectionInfo {
                connection: Some(ConnectionId { value: Some(id) }),
                client_id: Some(client_id),
                user: Some(user),
                client_ip: Some(address),
                ..ConnectionInfo::default()
            }
            .into(),
            Event::Disconnected(id) => removal(ConnectionId { value: Some(id) }.into()),
            Event::Attached(id, to) if id.is_producer => ProducerInfo {
                producer: Some(producer_id(id)),
                destination: named(to),
                ..ProducerInfo::default()
            }
            .into(),
            Event::Attached(id, from) => ConsumerInfo {
                consumer: Some(consumer_id(id)),
                destination: named(from),
                ..ConsumerInfo::default()
            }
            .into(),
            Event::Detached(id) if id.is_producer => removal(producer_id(id).into()),
            Event::Detached(id) => removal(consumer_id(id).into()),
            Event::Message(source, delivery) => {
                return delivery
                    .zip(named(source))
                    .map_or((None, None), |(it, source)| self.without_body(&it, &source));
            }
        };
        (Some(command), None)
    }

    fn without_body(&self, delivery: &Delivery, source: &Destination) -> (Option<Structure>, Option<String>) {
        let (kind, message) = delivered(delivery, source, 0, &self.config);
        let id = message.id.as_ref().and_then(|id| {
            id.text.clone().or_else(|| Some(format!("{}:{}", id_text(id.producer.as_ref()?), id.sequence)))
        });
        (
            Some(Structure::Message(kind, Box::new(Message { content: None, compressed: false, ..message }))),
            id,
        )
    }

    fn advise(&mut self, Advisory { watcher, topic, event, count }: Advisory<Key>) {
        // The connection ends before anything else is sent.
        if self.advisories.check_unread().is_err() {
            return;
        }
        let (command, original) = self.command_of(event);
        let property = count.map(|(name, count)| (name, Primitive::Int(count)));
        let property = property.or(original.map(|id| (ORIGINAL_ID, Primitive::String(id))));
        let consumer = self.consumers.watchers.get(&watcher).cloned();
        let destination =
            Some(Destination { name: format!("{ADVISORY}{topic}"), is_topic: true, is_temporary: false });
        let sequence = self.consumers.next_sequence();
        let producer = Some(ProducerId {
            connection: Some(format!("ID:advisories-{}", self.conn.0)),
            ..ProducerId::default()
        });
        let message = Message {
            id: Some(MessageId {
                text: None,
                producer: producer.clone(),
                sequence,
                broker_sequence: sequence,
            }),
            producer,
            destination: destination.clone(),
            jms_type: Some(JMS_TYPE.to_owned()),
            properties: property.map(|(name, value)| encode_map(&[(name.to_owned(), value)])),
            data_structure: command,
            ..Message::default()
        };
        let message = Some(Structure::Message(MessageKind::Plain, Box::new(message)));
        let before = self.answers;
        self.send(MessageDispatch { consumer, destination, message, ..MessageDispatch::default() });
        self.advisories.note_written(self.answers - before);
    }
}
