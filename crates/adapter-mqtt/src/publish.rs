//! Messages from the client. The engine answers them in their order, so their packet ids wait in a list.

use crate::adapter::Adapter;
use crate::connect::ALIASES;
use crate::message::{checksum, draft, is_topic, plain};
use crate::refusal::reason_for_message;
use postroad_adapter::trail;
use postroad_engine_api::{
    Command, ConnId, LinkNo, ProducerKey, ProducerTarget, Publication, SessionRequest,
};
use postroad_model::message::Incoming;
use postroad_model::refusal::{Code, Refusal};
use postroad_mqtt::{Ack, AckKind, DecodeError, Packet, Properties, Publish, QoS, Version, reason};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Messages of QoS 1 and 2 that a client may have unanswered.
pub(crate) const RECEIVE_MAXIMUM: u16 = 2_048;
/// Bytes of messages that wait for the engine before nothing more is read.
const MOST_BYTES: usize = 4 << 20;
/// Bytes of topics in unanswered messages from which on further packets wait. With an alias, 8 bytes bring a long topic.
const MOST_ALIASED: usize = 128 << 10;

/// The state of the client's publications.
#[derive(Debug, Default)]
pub(crate) struct Publishing {
    producer: Option<ProducerKey>,
    /// Messages that the engine takes so far, and those that it was sent.
    granted: u64,
    sent: u64,
    /// Messages for which there is no credit.
    waiting: VecDeque<Waiting>,
    waiting_bytes: usize,
    /// The packet ids of messages that the engine has not answered, and the bytes that their aliases stood for.
    unanswered: VecDeque<(u16, QoS, usize)>,
    /// Those bytes together, also of the messages that wait.
    aliased: usize,
    /// The packet ids of messages of QoS 2 that came on this connection and are not released.
    unreleased: BTreeSet<u16>,
    /// Topics by their aliases.
    aliases: BTreeMap<u16, String>,
    /// Messages that were given an id.
    numbered: u64,
    /// The operator was told that a message was refused.
    is_reported: bool,
}

#[derive(Debug)]
struct Waiting {
    id: u16,
    qos: QoS,
    checksum: u32,
    aliased: usize,
    message: Box<Incoming>,
    /// The topic whose retained message it ends.
    forgets: Option<String>,
}

impl Publishing {
    /// The link on which the client publishes.
    pub(crate) const LINK: LinkNo = LinkNo(0);

    /// Asks for a producer. The client is told that it is connected when that is there: it may publish, and leave at once.
    pub(crate) fn open(conn: ConnId, commands: &mut Vec<Command>) {
        commands.push(Command::OpenProducer {
            conn,
            link: Self::LINK,
            target: Box::new(ProducerTarget::PerMessage),
        });
    }

    pub(crate) const fn opened(&mut self, producer: ProducerKey, credit: u64) {
        (self.producer, self.granted) = (Some(producer), credit);
    }

    pub(crate) const fn grant(&mut self, limit: u64) {
        self.granted = limit;
    }

    pub(crate) fn release(&mut self, id: u16) {
        self.unreleased.remove(&id);
    }

    /// Whether so much waits for the engine that nothing more should be read.
    pub(crate) fn is_full(&self) -> bool {
        self.waiting.len() >= usize::from(RECEIVE_MAXIMUM) || self.waiting_bytes >= MOST_BYTES
    }

    /// Bytes of waiting messages beyond those that each connection may hold.
    pub(crate) const fn excess_bytes(&self) -> usize {
        self.waiting_bytes.saturating_sub(2 * MOST_BYTES)
    }

    /// Whether packets have to wait until the engine has answered messages.
    pub(crate) const fn defers(&self) -> bool {
        self.aliased >= MOST_ALIASED
    }

    /// Bytes of the topics that have an alias.
    pub(crate) fn alias_bytes(&self) -> usize {
        self.aliases.values().map(String::len).sum()
    }

    /// An id for the next message that has none.
    pub(crate) fn message_id(&mut self, seed: u64, conn: ConnId) -> [u8; 16] {
        self.numbered += 1;
        postroad_adapter::message_id(seed, conn.0, self.numbered)
    }

    /// Sends the engine what it takes.
    pub(crate) fn flush(&mut self, conn: ConnId, commands: &mut Vec<Command>) {
        if self.waiting.is_empty() {
            return;
        }
        let Some(producer) = self.producer else { return };
        while self.sent < self.granted
            && let Some(Waiting { id, qos, checksum, aliased, message, forgets }) = self.waiting.pop_front()
        {
            if let Some(topic) = forgets {
                let packet = (qos == QoS::ExactlyOnce).then_some((id, checksum));
                commands.push(Command::Session {
                    conn,
                    ask: Box::new(SessionRequest::ForgetRetained { topic, packet }),
                });
            }
            let tag = self.sent;
            self.sent += 1;
            self.waiting_bytes -= message.message.len();
            self.unanswered.push_back((id, qos, aliased));
            commands.push(if qos == QoS::ExactlyOnce {
                let ask = SessionRequest::Publish { producer, tag, id, checksum, message };
                Command::Session { conn, ask: Box::new(ask) }
            } else {
                Command::Publish { producer, tag, message, settled: false, txn: None }
            });
        }
    }
}

impl Adapter {
    pub(crate) fn on_publish(&mut self, mut publish: Publish, commands: &mut Vec<Command>) {
        let written = publish.topic.len();
        if !self.publishing.resolve_alias(&mut publish) {
            return self.end_for(
                reason::BAD_TOPIC_ALIAS,
                "the topic alias is unknown or out of range",
                commands,
            );
        }
        if self.version == Version::V5 && publish.qos == QoS::ExactlyOnce {
            self.publishing.unreleased.insert(publish.id);
            if self.publishing.unreleased.len() > usize::from(RECEIVE_MAXIMUM) {
                return self.end_for(
                    reason::RECEIVE_MAXIMUM_EXCEEDED,
                    "more messages are in flight than Receive Maximum allows",
                    commands,
                );
            }
        }
        let Publish { topic, payload, qos, retain, id, mut properties, .. } = publish;
        if properties.as_ref().is_some_and(|properties| !properties.subscription_ids.is_empty()) {
            return self.misbehaved(
                DecodeError::Protocol("a client's PUBLISH must not contain subscription identifiers"),
                commands,
            );
        }
        if properties.as_ref().and_then(|p| p.response_topic.as_deref()).is_some_and(|topic| !is_topic(topic))
        {
            return self.misbehaved(
                DecodeError::Protocol("the response topic must not contain wildcards"),
                commands,
            );
        }
        if let Err(refusal) = self.check_not_advisory(&topic) {
            return self.answer(id, qos, Some(&refusal), commands);
        }
        let topic = self.stored_topic(topic, properties.as_deref_mut());
        // An empty message ends the retained one of its topic, and is not retained itself (section 3.3.1.3).
        let forgets = (retain && payload.is_empty()).then(|| topic.clone());
        let checksum = if qos == QoS::ExactlyOnce { checksum(&topic, &payload) } else { 0 };
        let fallback = self.publishing.message_id(self.config.seed, self.conn);
        let incoming = if properties.is_none() && !retain {
            Ok(plain(&topic, &payload, qos, fallback))
        } else {
            let mut draft = draft(&topic, payload, (qos, retain), properties, fallback);
            self.delivering.binary_ids.restore(&mut draft);
            draft.into_incoming()
        };
        match incoming {
            Ok(mut message) => {
                message.retain &= forgets.is_none();
                if self.version == Version::V3
                    && let Some(broker) = trail::broker_of(&self.client)
                {
                    trail::mark(&mut message.message, &trail::topic(trail::ANYWHERE, broker));
                }
                self.publishing.waiting_bytes += message.message.len();
                let aliased = topic.len() - written;
                self.publishing.aliased += aliased;
                let message = Box::new(message);
                self.publishing.waiting.push_back(Waiting { id, qos, checksum, aliased, message, forgets });
            }
            // Whatever the engine is still to answer comes later: the client sees this one first.
            Err(refusal) => self.answer(id, qos, Some(&refusal), commands),
        }
    }

    /// The broker's name for the topic of a client's message. Its response topic is translated, too.
    #[inline]
    pub(crate) fn stored_topic(&mut self, topic: String, properties: Option<&mut Properties>) -> String {
        self.check_topic(&topic);
        if let Some(properties) = properties {
            if properties.message_expiry.is_some_and(|seconds| !(1..=u32::MAX / 1_000).contains(&seconds)) {
                self.warn_of((
                    "Message Expiry Interval",
                    "use 1 second to 49 days; 0 disables expiry, and larger values are capped at 49 days",
                ));
            }
            properties.response_topic = properties.response_topic.take().map(|topic| self.names.topic(topic));
        }
        self.names.topic(topic)
    }

    /// The engine has answered messages.
    pub(crate) fn published(
        &mut self,
        first: u64,
        last: u64,
        outcome: &Publication,
        commands: &mut Vec<Command>,
    ) {
        let refusal = if let Publication::Refused(refusal) = outcome { Some(&**refusal) } else { None };
        for _ in first..=last {
            let Some((id, qos, aliased)) = self.publishing.unanswered.pop_front() else { break };
            self.publishing.aliased -= aliased;
            if self.stage.is_connected() {
                self.answer(id, qos, refusal, commands);
            }
        }
        self.take_deferred(commands);
    }

    fn answer(&mut self, id: u16, qos: QoS, refusal: Option<&Refusal>, commands: &mut Vec<Command>) {
        if let Some(refusal) = refusal
            && !std::mem::replace(&mut self.publishing.is_reported, true)
        {
            let (peer, client) = (&self.peer_address, &self.client);
            tracing::warn!(
                %peer, %client, code = %refusal.code, error = %refusal,
                "message refused; further refusals on this connection are counted but not logged"
            );
        }
        let kind = match qos {
            QoS::AtMostOnce => return,
            QoS::AtLeastOnce => AckKind::PubAck,
            QoS::ExactlyOnce => AckKind::PubRec,
        };
        let reason = match (self.version, refusal) {
            (_, None) => reason::SUCCESS,
            (Version::V5, Some(refusal)) => reason_for_message(refusal.code),
            // 3.1.1 can't say no, so the connection ends, and the client keeps a message that lacks room or permission (section 3.3.5).
            // Any other it would send for ever: the engine has made a dead letter of it.
            (Version::V3, Some(refusal))
                if refusal.code.is_for_room() || refusal.code == Code::NotAuthorized =>
            {
                return self.hung_up(refusal, commands);
            }
            (Version::V3, Some(_)) => reason::SUCCESS,
        };
        if !reason::is_failure(reason) {
            return self.send_ack(kind, id, reason);
        }
        self.publishing.release(id);
        let text = refusal.filter(|_| !self.is_terse).map(|refusal| refusal.message.as_str());
        self.send_explained(text, |properties| Packet::Ack(Ack { kind, id, reason, properties }));
    }
}

impl Publishing {
    /// Puts the topic in the place of its alias (section 3.3.2.3.4); false if there is no such alias.
    fn resolve_alias(&mut self, publish: &mut Publish) -> bool {
        match publish.properties.as_mut().and_then(|properties| properties.topic_alias.take()) {
            None => {}
            Some(alias) if alias == 0 || alias > ALIASES => return false,
            Some(alias) if publish.topic.is_empty() => {
                let Some(known) = self.aliases.get(&alias) else { return false };
                publish.topic.clone_from(known);
            }
            Some(alias) => drop(self.aliases.insert(alias, publish.topic.clone())),
        }
        true
    }
}
