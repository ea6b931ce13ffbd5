//! Temporary destinations, and the advisories without which a client does not send to them (OW-9).

use crate::adapter::{Adapter, Progress, Reply};
use crate::consume::Key;
use crate::destination::ADVISORY;
use crate::fault::{Fault, required};
use postroad_engine_api::{Command, LinkNo, ProducerKey, ProducerTarget, TemporaryNode};
use postroad_model::name::shorten;
use postroad_model::refusal::Code;
use postroad_openwire::{
    ConsumerId, Destination, DestinationInfo, Message, MessageDispatch, MessageId, MessageKind, ProducerId,
    Structure,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

/// Destinations that a client is told of because a reply-to named them. Nobody tells when they go, so the oldest is withdrawn.
const MAX_MENTIONED: usize = 10_000;
/// Bytes of such a name: the longest queue at the longest broker.
const MAX_MENTIONED_NAME: usize = 512;
/// Consumers of advisories on one connection. A client has one.
const MAX_WATCHERS: usize = 16;

/// The temporary destinations of a connection, and those that it knows of.
#[derive(Debug, Default)]
pub(crate) struct Temporaries {
    /// Each lives as long as the producer that made it.
    own: BTreeMap<Destination, (LinkNo, ProducerKey)>,
    /// Destinations of any kind that the engine is making.
    asked: BTreeMap<LinkNo, (Destination, Reply)>,
    /// Consumers of advisories, each with its topics.
    watchers: BTreeMap<Key, (ConsumerId, Vec<Destination>)>,
    /// The engine tells of changes.
    is_watching: bool,
    /// Those that exist, as far as the client was told.
    known: BTreeSet<Destination>,
    mentioned: VecDeque<Destination>,
}

impl Temporaries {
    pub(crate) fn are_being_made(&self) -> bool {
        !self.asked.is_empty()
    }

    /// The link that made a destination, or was to make it, has ended. Who waits for it.
    pub(crate) fn failed(&mut self, link: LinkNo) -> Option<Reply> {
        self.own.retain(|_, (maker, _)| *maker != link);
        self.asked.remove(&link).map(|(_, reply)| reply)
    }

    pub(crate) fn is_watcher(&self, key: Key) -> bool {
        self.watchers.contains_key(&key)
    }

    pub(crate) fn remove_watchers(&mut self, keys: &RangeInclusive<Key>) {
        self.watchers.retain(|key, _| !keys.contains(key));
    }
}

/// Whether a destination is a topic of advisories about temporary destinations.
pub(crate) fn is_advisory(topic: &Destination) -> bool {
    topic.is_topic && matches!(topic.name.strip_prefix(ADVISORY), Some("TempQueue" | "TempTopic"))
}

impl Adapter {
    pub(crate) fn on_destination(
        &mut self,
        info: &DestinationInfo,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let destination = required(info.destination.as_ref(), "destination")?;
        if info.is_removed {
            return self.delete_temporary(destination, info.head.into(), commands);
        }
        let target = if destination.is_temporary {
            let node =
                TemporaryNode { private: true, is_topic: destination.is_topic, ..TemporaryNode::default() };
            ProducerTarget::NamedTemporary(node, destination.name.clone())
        } else {
            ProducerTarget::Address(self.config.address_of(destination)?)
        };
        let link = self.next_link()?;
        self.temporaries.asked.insert(link, (destination.clone(), info.head.into()));
        commands.push(Command::OpenProducer { conn: self.conn, link, target });
        Ok(Progress::Asked)
    }

    /// A producer was opened, which may have been asked for to make a destination. One that is not temporary is made by this use.
    pub(crate) fn destination_made(
        &mut self,
        link: LinkNo,
        producer: ProducerKey,
        commands: &mut Vec<Command>,
    ) {
        let Some((destination, reply)) = self.temporaries.asked.remove(&link) else { return };
        if destination.is_temporary {
            self.temporaries.own.insert(destination, (link, producer));
        } else {
            commands.push(Command::CloseProducer { producer });
        }
        self.respond(reply);
    }

    fn delete_temporary(
        &mut self,
        destination: &Destination,
        reply: Reply,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        if self.temporaries.are_being_made() {
            return Ok(Progress::Later);
        }
        if let Some((link, producer)) = self.temporaries.own.remove(destination) {
            self.closing.insert(link, reply);
            commands.push(Command::CloseProducer { producer });
            return Ok(Progress::Asked);
        }
        if destination.is_temporary && destination.name.starts_with(&self.peer.connection_id) {
            // It was deleted before.
            return Ok(Progress::Done);
        }
        let name = shorten(&destination.name);
        Err(Fault::new(
            Code::NotSupported,
            format_args!("a client deletes only its own temporary destinations, and '{name}' is none"),
        ))
    }

    pub(crate) fn delete_temporaries(&mut self, commands: &mut Vec<Command>) {
        let own = std::mem::take(&mut self.temporaries.own);
        commands.extend(own.into_values().map(|(_, producer)| Command::CloseProducer { producer }));
    }

    /// A consumer of advisories begins with what exists.
    pub(crate) fn watch(
        &mut self,
        id: &ConsumerId,
        topics: Vec<Destination>,
        reply: Reply,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        if self.temporaries.watchers.len() >= MAX_WATCHERS {
            return Err(Fault::new(
                Code::LimitReached,
                format_args!("a connection has {MAX_WATCHERS} consumers of advisories at most"),
            ));
        }
        for destination in self.temporaries.known.clone() {
            self.advise(id, &topics, &destination, true);
        }
        self.temporaries.watchers.insert((id.session, id.value), (id.clone(), topics));
        if std::mem::replace(&mut self.temporaries.is_watching, true) {
            return Ok(Progress::Done);
        }
        let link = self.next_link()?;
        self.closing.insert(link, reply);
        commands.push(Command::WatchTemporaries { conn: self.conn, link });
        Ok(Progress::Asked)
    }

    pub(crate) fn temporary_changed(&mut self, name: &str, is_topic: bool, exists: bool) {
        self.advise_all(self.config.destination_of(name, is_topic), exists);
    }

    /// A message that is about to be delivered names a reply-to. It may be of another protocol, user or broker.
    pub(crate) fn mention(&mut self, reply_to: &Destination) {
        let temporaries = &mut self.temporaries;
        let is_needed =
            reply_to.is_temporary && temporaries.is_watching && reply_to.name.len() <= MAX_MENTIONED_NAME;
        if !is_needed || temporaries.known.contains(reply_to) {
            return;
        }
        temporaries.mentioned.push_back(reply_to.clone());
        if temporaries.mentioned.len() > MAX_MENTIONED
            && let Some(oldest) = temporaries.mentioned.pop_front()
        {
            self.advise_all(oldest, false);
        }
        self.advise_all(reply_to.clone(), true);
    }

    fn advise_all(&mut self, destination: Destination, exists: bool) {
        let watchers = std::mem::take(&mut self.temporaries.watchers);
        for (id, topics) in watchers.values() {
            self.advise(id, topics, &destination, exists);
        }
        self.temporaries.watchers = watchers;
        if exists {
            self.temporaries.known.insert(destination);
        } else {
            self.temporaries.known.remove(&destination);
        }
    }

    fn advise(
        &mut self,
        consumer: &ConsumerId,
        topics: &[Destination],
        destination: &Destination,
        exists: bool,
    ) {
        let Some(topic) = topics.iter().find(|topic| topic.name.ends_with("Topic") == destination.is_topic)
        else {
            return;
        };
        let sequence = self.consumers.next_sequence();
        let producer = Some(ProducerId {
            connection: Some(format!("ID:advisories-{}", self.conn.0)),
            ..ProducerId::default()
        });
        let info = DestinationInfo {
            destination: Some(destination.clone()),
            is_removed: !exists,
            ..DestinationInfo::default()
        };
        let message = Message {
            id: Some(MessageId {
                text: None,
                producer: producer.clone(),
                sequence,
                broker_sequence: sequence,
            }),
            producer,
            destination: Some(topic.clone()),
            jms_type: Some("Advisory".to_owned()),
            data_structure: Some(info.into()),
            ..Message::default()
        };
        self.send(MessageDispatch {
            consumer: Some(consumer.clone()),
            destination: Some(topic.clone()),
            message: Some(Structure::Message(MessageKind::Plain, Box::new(message))),
            ..MessageDispatch::default()
        });
    }
}
