//! Flows on which a neighbour sends. A message is taken, or the flow ends and the neighbour comes again.

use super::carried::{Counters, Latest, MAX_ANNOTATIONS, Memory, Tag};
use super::frames::Frame;
use super::outflow::{
    ANEW, ATTACH, ELASTIC, EXPIRY_QUEUE, MAX_PRIORITY, ORDERED, PERSISTENT, REDELIVERY, RESUMABLE, SEEN,
    STORED, WINDOW,
};
use super::partials::{Claim, Fault, Offer};
use crate::adapter::Adapter;
use crate::links::{End, Held, Link, Wire};
use crate::reception::{LARGE, Piece, Reception, Taken, too_large};
use crate::refusal::amqp_error;
use bytes::Bytes;
use postroad_amqp::{AttachReply, LinkId, SessionId};
use postroad_amqp_codec::performative::{Attach, SenderSettleMode};
use postroad_amqp_codec::terminus::{Source, TargetKind};
use postroad_amqp_codec::{AmqpError, Fields, Value};
use postroad_engine_api::{Arriving, Command, LinkNo, ProducerKey};
use postroad_model::message::Incoming;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::transit::{Carried, FlowAnswer, FlowRequest, QueueTraits};
use std::sync::Arc;

/// Messages that one command brings to the engine at most: about one read of usual ones.
const RUN: usize = 64;

/// A flow of the neighbour.
#[derive(Debug)]
pub(crate) struct Inflow {
    source: Option<Source>,
    target: Option<TargetKind>,
    pub(crate) reception: Reception,
    /// The tag of the message under way.
    tag: Tag,
    latest: Latest,
    counters: Counters,
    /// Its messages that come in parts, once the engine has accepted it.
    claim: Option<Claim>,
}

/// The flow that an attach asks for; `None` if it is no flow's.
fn request(attach: &Attach) -> Option<FlowRequest> {
    let properties = attach.properties.as_ref()?;
    let Some(TargetKind::Target(target)) = &attach.target else { return None };
    let is_set = |key| matches!(properties.get(key), Some(Value::Bool(true)));
    Some(FlowRequest {
        name: attach.source.as_ref()?.address.clone()?,
        target: target.address.clone(),
        window: properties.get(WINDOW).and_then(Value::as_u64).and_then(|all| u32::try_from(all).ok()),
        is_elastic: is_set(ELASTIC),
        attach: properties.get(ATTACH).and_then(Value::as_u64)?,
        anew: is_set(ANEW),
        traits: QueueTraits {
            is_persistent: is_set(PERSISTENT),
            keeps_order: is_set(ORDERED),
            max_priority: properties
                .get(MAX_PRIORITY)
                .and_then(Value::as_u64)
                .and_then(|it| u8::try_from(it).ok()),
            expiry_queue: properties.get(EXPIRY_QUEUE).and_then(Value::as_str).map(str::to_owned),
            redelivery: properties.get(REDELIVERY).and_then(Value::as_str).map(str::to_owned),
        },
    })
}

/// Adds a message to the latest command, if that brings others of the same flow.
fn add_to_run(producer: ProducerKey, arriving: Arriving, commands: &mut Vec<Command>) {
    match commands.last_mut() {
        Some(Command::Arrive { producer: latest, messages })
            if *latest == producer && messages.len() < RUN =>
        {
            // A single message has a list of its own size: flows may take turns with each message.
            messages.reserve_exact(if messages.len() < 4 { 4 } else { RUN } - messages.len());
            messages.push(arriving);
        }
        _ => commands.push(Command::Arrive { producer, messages: vec![arriving] }),
    }
}

impl Adapter {
    /// The neighbour attaches to send.
    pub(super) fn attach_inflow(
        &mut self,
        id: LinkId,
        session: SessionId,
        attach: &Attach,
        commands: &mut Vec<Command>,
    ) {
        if self.attach_hearing(id, attach) {
            return;
        }
        let Some(request) = request(attach) else {
            let text = "the peer attached an AMQP link that is not a broker-to-broker flow";
            return self.break_off_for(text, commands);
        };
        let (source, target) = (attach.source.clone(), attach.target.clone());
        let (reception, tag, latest, counters) = Default::default();
        let inflow = Inflow { source, target, reception, tag, latest, counters, claim: None };
        let link = self.links.insert(Link::new(id, session, End::Flow(Box::new(inflow))));
        commands.push(Command::OpenFlow { conn: self.conn, link, request: Box::new(request) });
    }

    /// The engine takes a flow, and says what it has had of it.
    pub(crate) fn flow_opened(
        &mut self,
        no: LinkNo,
        key: ProducerKey,
        answer: FlowAnswer,
        (credit, max_message_size): (u64, u64),
        commands: &mut Vec<Command>,
    ) {
        // Accepted deliveries of an earlier link with this number must not be told of this one.
        self.flush_accepted();
        // The annotations come on top of what the store counts.
        let max = self.config.message_limit(Some(max_message_size)).saturating_add(MAX_ANNOTATIONS as u64);
        let sender = self.peer.as_ref().and_then(|peer| peer.id);
        let (partials, partial_bytes) = (Arc::clone(&self.config.partials), self.config.partial_bytes());
        let Some(link) = self.asked(no) else { return };
        link.held = Held::Producer(key);
        let id = link.id;
        let End::Flow(inflow) = &mut link.end else { return };
        (inflow.reception.limit, inflow.reception.max_message_size) = (credit, max);
        let mut properties = Fields::new();
        properties.insert(SEEN, answer.seen);
        properties.insert(STORED, answer.stored);
        if let Some((sender, name)) = sender.zip(inflow.source.as_ref().and_then(|it| it.address.as_deref()))
        {
            let (claim, offers) = Claim::new(&partials, sender, name, partial_bytes);
            inflow.claim = Some(claim);
            if !offers.is_empty() {
                properties.insert(RESUMABLE, Offer::encode(&offers));
            }
        }
        let reply = AttachReply {
            source: inflow.source.take(),
            target: inflow.target.take(),
            snd_settle_mode: SenderSettleMode::Unsettled,
            max_message_size: Some(max),
            properties: Some(properties),
            ..AttachReply::default()
        };
        if self.answer_attach(no, reply, commands) {
            // Fails only for a link that the neighbour has detached meanwhile: its detach is yet to be read.
            let _ = self.amqp.flow_receiver(id, credit, false);
        }
    }

    /// A piece of a message came, or of a control message.
    pub(super) fn arriving(&mut self, piece: &Piece, commands: &mut Vec<Command>) {
        let Some(no) = self.links.number(piece.link) else { return self.hear(piece, commands) };
        let Some(link) = self.links.get_mut(no).filter(|link| link.wire == Wire::Open) else { return };
        let (Some((producer, inflow)), Some(peer)) = (link.inflow_mut(), &mut self.peer) else { return };
        if piece.aborted {
            inflow.reception.abort();
            return self.pass_over(no);
        }
        if piece.txn.is_some() {
            return self.break_off_for(
                "the peer sent a transactional message, which links do not support",
                commands,
            );
        }
        if let Some(tag) = &piece.tag {
            let Some(tag) = Tag::read(tag) else {
                return self
                    .break_off_for("a delivery tag from the peer is not a valid sequence number", commands);
            };
            inflow.tag = tag;
        }
        let Tag { mut number, stored, parts, .. } = inflow.tag;
        let mut taken = inflow.reception.take(piece, &self.staging);
        if let (Some(event), Taken::Whole(front)) = (parts, &taken) {
            let front = front.as_ref().unwrap_or(&piece.payload);
            let whole =
                inflow.claim.as_ref().ok_or(Fault::Missing).and_then(|claim| claim.finish(event, front));
            taken = whole
                .map_or_else(|fault| Taken::Refused(part_error(fault)), |whole| Taken::Whole(Some(whole)));
        }
        match taken {
            Taken::Part => {}
            Taken::Large => self.tell_credit(no),
            Taken::Whole(joined) => match inflow.read(piece, joined.as_ref(), &mut peer.memory) {
                Ok((message, mut carried)) => {
                    inflow.counters.add(&mut number, &mut carried);
                    if joined.map_or(piece.payload.len(), |joined| joined.len()) >= LARGE {
                        self.large_message(no, piece.delivery, false);
                    }
                    let tag = piece.delivery;
                    add_to_run(
                        producer,
                        Arriving { tag, number, stored, message, carried, foreign: None },
                        commands,
                    );
                }
                Err(refusal) => self.break_off(&refusal, commands),
            },
            // The neighbour keeps the message, and sends it again.
            Taken::Refused(error) | Taken::TooLarge(error) => self.detach_for(no, error, commands),
        }
    }

    /// A line frame about a message that comes in parts. Those of a flow that has ended are passed over.
    pub(super) fn part_frame(&mut self, frame: Frame, commands: &mut Vec<Command>) {
        let (Frame::Begin { of, .. } | Frame::Part { of, .. } | Frame::Cancel(of)) = frame else { return };
        let no = self.amqp.link_of_input_handle(of.channel, of.handle).and_then(|id| self.links.number(id));
        let (Some(no), Some(now)) = (no, self.peer.as_ref().map(|peer| peer.line.now)) else { return };
        let link = self.links.get_mut(no).filter(|link| link.wire == Wire::Open);
        let Some((_, Inflow { claim: Some(claim), reception, .. })) = link.and_then(Link::inflow_mut) else {
            return;
        };
        let result = match frame {
            Frame::Begin { content, .. } if content.len > reception.max_message_size => {
                Err(too_large(content.len, reception.max_message_size))
            }
            Frame::Begin { content, offset, .. } => {
                claim.begin(of.event, content, offset, now).map_err(part_error)
            }
            Frame::Part { data, .. } => claim.add(of.event, &data, now).map_err(part_error),
            _ => return claim.cancel(of.event),
        };
        if let Err(error) = result {
            self.detach_for(no, error, commands);
        }
    }
}

fn part_error(fault: Fault) -> AmqpError {
    let code = if fault == Fault::NoMemory { Code::LimitReached } else { Code::BadMessage };
    amqp_error(&Refusal::new(code, "message", fault.to_string()))
}

impl Inflow {
    /// Reads a message that is whole with this piece.
    fn read(
        &mut self,
        piece: &Piece,
        joined: Option<&Bytes>,
        memory: &mut Memory,
    ) -> Result<(Incoming, Carried), Refusal> {
        let (message, annotations) = Incoming::from_neighbour(joined.unwrap_or(&piece.payload), joined)?;
        Ok((message, self.latest.read(self.tag, annotations, memory)?))
    }
}
