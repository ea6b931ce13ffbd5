//! Links that receive advisories, in ActiveMQ's dialect (DIA-11). They have watches in the engine, and no consumer.

use crate::adapter::Adapter;
use crate::links::{End, Held, Link};
use crate::refusal::amqp_error;
use crate::source::kind_of;
use bytes::Bytes;
use postroad_adapter::activemq::advisory::{Advisories, Advisory, Event, advisory_topics};
use postroad_adapter::{Destination, Draft, message_id};
use postroad_amqp::{AttachReply, Delivery, LinkId, SessionId};
use postroad_amqp_codec::Value;
use postroad_amqp_codec::message::MessageId;
use postroad_amqp_codec::performative::SenderSettleMode;
use postroad_amqp_codec::terminus::Source;
use postroad_engine_api::{Command, Effect, LinkNo};
use postroad_model::dialect::ADVISORY;
use std::collections::{BTreeMap, VecDeque};

/// The advisory links of a connection.
#[derive(Debug, Default)]
pub(crate) struct Watching {
    advisories: Advisories<u32>,
    /// The links that are attached when the engine answers, by the link of that watch.
    attaching: BTreeMap<LinkNo, (LinkNo, Source)>,
    /// The encoded advisories that wait for credit, and their bytes.
    pending: BTreeMap<LinkNo, VecDeque<Bytes>>,
    pending_bytes: usize,
    /// The number of advisories so far.
    count: u64,
}

impl Watching {
    /// Notes the bytes of the connection's output that are not written yet.
    pub(crate) fn note_waiting(&mut self, bytes: usize) {
        self.advisories.note_waiting(bytes + self.pending_bytes);
    }
}

impl Adapter {
    /// Takes an attach to advisory topics; false for another source, or one with a filter.
    pub(crate) fn attach_watcher(
        &mut self,
        id: LinkId,
        session: SessionId,
        source: &Source,
        commands: &mut Vec<Command>,
    ) -> bool {
        let has_filter = source.filter.as_ref().is_some_and(|all| !all.is_empty());
        let address = source.address.as_deref().filter(|_| self.names.is_activemq() && !has_filter);
        let Some(topics) = address.and_then(|it| advisory_topics(it, kind_of(&source.capabilities))) else {
            return false;
        };
        let no = self.links.insert(Link::new(id, session, End::Advisories));
        let watching = self.watching.get_or_insert_default();
        match watching.advisories.add(self.conn, &no.0, &topics, commands) {
            Ok((first, link)) => {
                watching.attaching.extend(link.map(|link| (link, (no, source.clone()))));
                self.advise(first);
                if link.is_none() {
                    self.accept_watcher(no, source.clone(), commands);
                }
            }
            Err(refusal) => self.link_refused(no, &refusal),
        }
        true
    }

    fn accept_watcher(&mut self, no: LinkNo, source: Source, commands: &mut Vec<Command>) {
        let Some(link) = self.asked(no) else { return };
        link.held = Held::Reply;
        let reply = AttachReply {
            source: Some(source),
            snd_settle_mode: SenderSettleMode::Settled,
            ..AttachReply::default()
        };
        self.answer_attach(no, reply, commands);
    }

    /// The engine has answered on a link, which may be that of a new watch.
    pub(crate) fn watch_begun(&mut self, link: LinkNo, commands: &mut Vec<Command>) {
        if let Some((no, source)) = self.watching.as_mut().and_then(|it| it.attaching.remove(&link)) {
            self.accept_watcher(no, source, commands);
        }
    }

    pub(crate) fn remove_watcher(&mut self, no: LinkNo, commands: &mut Vec<Command>) {
        let Some(watching) = &mut self.watching else { return };
        watching.advisories.remove(self.conn, &(no.0..=no.0), commands);
        watching.pending_bytes -=
            watching.pending.remove(&no).iter().flatten().map(Bytes::len).sum::<usize>();
    }

    pub(crate) fn advise_of(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        if let Effect::Seen { link, .. } = effect {
            self.watch_begun(link, commands);
        }
        let all = self.watching.as_mut().map(|it| it.advisories.of_effect(effect));
        self.advise(all.unwrap_or_default());
    }

    fn advise(&mut self, all: Vec<Advisory<u32>>) {
        for advisory in all {
            let Some(watching) = &mut self.watching else { return };
            if let Err(refusal) = watching.advisories.check_unread() {
                return self.close_with(amqp_error(&refusal));
            }
            watching.count += 1;
            let no = LinkNo(advisory.watcher);
            let message = encode(advisory, message_id(0, self.conn.0, watching.count));
            watching.advisories.note_written(message.len());
            watching.pending_bytes += message.len();
            watching.pending.entry(no).or_default().push_back(message);
            self.send_advisories(no);
        }
    }

    /// Sends the advisories for which a link has credit.
    pub(crate) fn send_advisories(&mut self, no: LinkNo) {
        let Some((watching, link)) = self.watching.as_mut().zip(self.links.get(no)) else { return };
        let Some(pending) = watching.pending.get_mut(&no) else { return };
        let settled = Delivery { settled: true, ..Delivery::default() };
        while let Some(next) = pending.front()
            && self.amqp.send(link.id, &settled, std::slice::from_ref(next)).is_ok()
        {
            watching.pending_bytes -= next.len();
            pending.pop_front();
        }
    }
}

/// An advisory as ActiveMQ converts it: only that of a connection has a body.
fn encode(Advisory { topic, event, count, .. }: Advisory<u32>, id: [u8; 16]) -> Bytes {
    let class = ("ActiveMqDataStructureType", Value::String(event.class().to_owned()));
    let properties = count.map(|(name, count)| (name, Value::Int(count))).into_iter().chain([class]);
    let mut draft = Draft {
        to: Destination::topic(format!("{ADVISORY}{topic}")),
        message_id: Some(MessageId::Uuid(id)),
        typed_properties: properties.map(|(name, value)| (name.to_owned(), value)).collect(),
        ..Draft::default()
    };
    let entries = match event {
        Event::Connected { id, client_id, user, address } => {
            vec![("ConnectionId", id), ("ClientId", client_id), ("ClientIp", address), ("UserName", user)]
        }
        Event::Disconnected(id) => vec![("ConnectionId", id)],
        _ => return draft.encode(),
    };
    draft.map = Some(
        entries
            .into_iter()
            .map(|(name, text)| (Value::String(name.to_owned()), Value::String(text)))
            .collect(),
    );
    draft.encode()
}
