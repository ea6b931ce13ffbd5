//! Links on which the client sends: attach, publishes, outcomes told as ranges.

use crate::adapter::Adapter;
use crate::dynamic;
use crate::links::{End, Held, Link, Wire};
use crate::names;
use crate::reception::{LARGE, Piece, Reception, Taken};
use crate::refusal::{amqp_error, invalid_field};
use crate::source::{RESOLVE, has_capability, kind_of, knows_rejected, resolved_properties};
use postroad_adapter::schedule;
use postroad_amqp::{AttachReply, LinkId, SessionId};
use postroad_amqp_codec::performative::{Attach, DeliveryTag, SenderSettleMode};
use postroad_amqp_codec::state::DeliveryState;
use postroad_amqp_codec::terminus::{Source, Target, TargetKind, TerminusDurability, TerminusExpiryPolicy};
use postroad_amqp_codec::{AmqpError, Fields, Symbol, Value};
use postroad_engine_api::{
    Command, CompositeSend, LinkNo, ProducerKey, ProducerTarget, Publication, Resolved, TxnNo,
};
use postroad_model::address::Address;
use postroad_model::dialect::{Names, check_copies};
use postroad_model::ineffective::of_target;
use postroad_model::message::Incoming;
use postroad_model::refusal::Refusal;
use std::collections::VecDeque;

/// A link on which the client sends.
#[derive(Debug)]
pub(crate) struct Producer {
    source: Option<Source>,
    target: Target,
    snd_settle_mode: SenderSettleMode,
    pub(crate) reception: Reception,
    /// The operator was told that a message was refused.
    told: bool,
    relay: Option<Relay>,
}

/// A link whose messages name their own addresses ("Using the AMQP Anonymous Terminus", section 2.2.2), or whose address is composite.
#[derive(Debug)]
struct Relay {
    /// The parts of a composite address.
    composite: Vec<Address>,
    /// Without this outcome a refusal ends the link.
    knows_rejected: bool,
    /// Numbers and tags of the deliveries that are not answered yet: a refusal names the tag.
    tags: VecDeque<(u64, DeliveryTag)>,
}

impl Relay {
    /// More than any producer's credit. Deliveries that are aborted get no answer.
    const MAX_TAGS: usize = 4_096;

    fn new(source: Option<&Source>, composite: Vec<Address>) -> Self {
        Self { composite, knows_rejected: knows_rejected(source), tags: VecDeque::new() }
    }

    fn note(&mut self, piece: &Piece) {
        if self.tags.len() == Self::MAX_TAGS {
            self.tags.pop_front();
        }
        self.tags.extend(piece.tag.filter(|_| !piece.settled).map(|tag| (piece.delivery, tag)));
    }

    fn name_tag(&self, delivery: u64, error: &mut AmqpError) {
        if let Some((_, tag)) = self.tags.iter().find(|(number, _)| *number == delivery) {
            let tag = Value::Binary(tag.as_bytes().to_vec().into());
            error.info.get_or_insert_default().insert("delivery-tag", tag);
        }
    }

    fn forget_up_to(&mut self, delivery: u64) {
        self.tags.drain(..self.tags.partition_point(|(number, _)| *number <= delivery));
    }
}

/// Deliveries of one link that were accepted one after another and are yet to be settled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AcceptedRun {
    link: LinkNo,
    first: u64,
    last: u64,
}

impl Producer {
    /// Reads the target that the client asks for, and the answer to it.
    fn read(attach: &Attach, names: &Names) -> Result<(ProducerTarget, Self), AmqpError> {
        let target = match &attach.target {
            Some(TargetKind::Target(target)) => target,
            Some(TargetKind::Coordinator(_)) | None => {
                return Err(invalid_field("target", "the link has no target"));
            }
        };
        let mut composite = Vec::new();
        let wanted = match &target.address {
            _ if target.dynamic => {
                let properties = target.dynamic_node_properties.as_ref();
                ProducerTarget::Temporary(dynamic::read(&target.capabilities, properties)?)
            }
            None => ProducerTarget::PerMessage,
            Some(address) => {
                let parsed = names::targets(names, address, kind_of(&target.capabilities));
                let parsed = parsed.map_err(|refusal| amqp_error(&refusal))?;
                match (<[Address; 1]>::try_from(parsed), wants_to_be_heard(attach.properties.as_ref())?) {
                    (Ok([only]), true) => ProducerTarget::Heard(only),
                    (Ok([only]), false) => ProducerTarget::Address(only),
                    (Err(_), true) => {
                        return Err(invalid_field(
                            "nobody-subscribes",
                            "the target must be a single topic: attach a link to each topic",
                        ));
                    }
                    (Err(several), false) => {
                        composite = several;
                        ProducerTarget::PerMessage
                    }
                }
            }
        };
        let producer = Self {
            source: attach.source.clone(),
            // Nothing of a target outlives its link here: its store is defined apart from it.
            target: Target {
                durable: TerminusDurability::None,
                expiry_policy: TerminusExpiryPolicy::LinkDetach,
                timeout: 0,
                dynamic_node_properties: match &wanted {
                    ProducerTarget::Temporary(queue) => Some(dynamic::properties(queue.lifetime)),
                    _ => None,
                },
                ..target.clone()
            },
            snd_settle_mode: attach.snd_settle_mode,
            reception: Reception::default(),
            told: false,
            relay: matches!(wanted, ProducerTarget::PerMessage)
                .then(|| Relay::new(attach.source.as_ref(), composite)),
        };
        Ok((wanted, producer))
    }

    fn reply(&mut self, resolved: Option<Resolved>, max_message_size: u64) -> AttachReply {
        let is_asked = has_capability(&self.target.capabilities, RESOLVE);
        let is_told = |it: &Resolved| self.target.dynamic || it.is_temporary || (is_asked && it.is_queue);
        let properties = resolved.as_ref().and_then(|it| resolved_properties(&self.target.capabilities, it));
        // The MQI library learns from this capability that the target stores every message on disk.
        if is_asked && resolved.as_ref().is_some_and(|it| it.is_persistent) {
            self.target.capabilities.push(Symbol::from_static("postroad:persistent"));
        }
        if let Some(resolved) = resolved.filter(is_told) {
            self.target.address = Some(resolved.address);
        }
        self.reception.max_message_size = max_message_size;
        AttachReply {
            source: self.source.take(),
            target: Some(TargetKind::Target(std::mem::take(&mut self.target))),
            snd_settle_mode: self.snd_settle_mode,
            max_message_size: Some(max_message_size),
            properties,
            ..AttachReply::default()
        }
    }
}

/// Whether the link is to be refused where it would publish to a topic that nobody subscribes to, and a queue has its name.
fn wants_to_be_heard(properties: Option<&Fields>) -> Result<bool, AmqpError> {
    match properties.and_then(|properties| properties.get("nobody-subscribes")).map(Value::as_str) {
        None | Some(Some("accept")) => Ok(false),
        Some(Some("refuse")) => Ok(true),
        Some(_) => Err(invalid_field("nobody-subscribes", "'nobody-subscribes' must be accept or refuse")),
    }
}

/// The parsed message, moved straight into its box. A refused one is read again, because it may only have a schedule.
#[inline]
fn boxed(parsed: Result<Incoming, Refusal>, sent: &[u8]) -> Result<Box<Incoming>, Refusal> {
    parsed.map(Box::new).or_else(|refusal| schedule::read_again(sent, refusal).map(Box::new))
}

impl Adapter {
    /// The client attaches to send.
    pub(crate) fn attach_producer(
        &mut self,
        id: LinkId,
        session: SessionId,
        attach: &Attach,
        commands: &mut Vec<Command>,
    ) {
        if let Some(TargetKind::Coordinator(_)) = attach.target {
            return self.attach_coordinator(id, session, attach, commands);
        }
        let mut keeps_node = false;
        if let Some(TargetKind::Target(target)) = &attach.target {
            self.check_address(target.address.as_deref(), |to| of_target(to, kind_of(&target.capabilities)));
            keeps_node = dynamic::outlives_detach(target.dynamic, target.expiry_policy);
        }
        match Producer::read(attach, &self.names) {
            Ok((target, producer)) => {
                let link = self
                    .links
                    .insert(Link { keeps_node, ..Link::new(id, session, End::Producer(Box::new(producer))) });
                commands.push(Command::OpenProducer { conn: self.conn, link, target: Box::new(target) });
            }
            Err(error) => self.refuse(id, error),
        }
    }

    /// The engine has a producer for a link.
    pub(crate) fn producer_opened(
        &mut self,
        no: LinkNo,
        key: ProducerKey,
        resolved: Option<Resolved>,
        credit: u64,
        commands: &mut Vec<Command>,
    ) {
        // Accepted deliveries of an earlier link with this number must not be told of this one.
        self.flush_accepted();
        let max = self.config.message_limit(resolved.as_ref().map(|resolved| resolved.max_message_size));
        let Some(link) = self.asked(no) else { return };
        link.held = Held::Producer(key);
        let id = link.id;
        let End::Producer(producer) = &mut link.end else { return };
        producer.reception.limit = credit;
        let reply = producer.reply(resolved, max);
        if self.answer_attach(no, reply, commands) {
            // Fails only for a link that the client has detached meanwhile: its detach is yet to be read.
            let _ = self.amqp.flow_receiver(id, credit, false);
        }
    }

    /// A piece of a message came.
    pub(crate) fn transfer(&mut self, piece: &Piece, commands: &mut Vec<Command>) {
        let Some(no) = self.links.number(piece.link) else { return self.spoil_dropped(piece.txn, commands) };
        let Some(link) = self.links.get_mut(no).filter(|link| link.wire == Wire::Open) else {
            return self.spoil_dropped(piece.txn, commands);
        };
        if link.held == Held::Coordinator {
            return self.order(no, piece, commands);
        }
        let Some((producer, reception)) = link.reception_mut() else {
            return self.spoil_dropped(piece.txn, commands);
        };
        if piece.aborted {
            reception.abort();
            self.pass_over(no);
            return;
        }
        let taken = reception.take(piece, &self.staging);
        let txn = reception.txn;
        let relay = link.producer_mut().and_then(|(_, producer)| producer.relay.as_mut());
        let is_relayed = relay.map(|relay| relay.note(piece)).is_some();
        // Its credit was taken back by the size of its pieces, which may be more than is stored.
        let came_large = matches!(&taken, Taken::Whole(Some(own)) if own.len() >= LARGE);
        let parsed = match taken {
            Taken::Part => return,
            Taken::Large => return self.tell_credit(no),
            Taken::Whole(None) => boxed(Incoming::parse(&piece.payload), &piece.payload),
            Taken::Whole(Some(own)) => boxed(Incoming::parse_owned(&own), &own),
            Taken::Refused(error) => return self.refuse_message(no, piece, txn, error, commands),
            Taken::TooLarge(error) => {
                self.report_rejected(&error);
                self.spoil(txn, &error, commands);
                return self.detach_for(no, error, commands);
            }
        };
        let mut message = match parsed {
            Ok(message) => message,
            Err(refusal) => return self.refuse_message(no, piece, txn, amqp_error(&refusal), commands),
        };
        let to = if is_relayed { self.destinations(no, &mut message) } else { Ok(Vec::new()) };
        let to = match to {
            Ok(to) => to,
            Err(refusal) => return self.refuse_message(no, piece, txn, amqp_error(&refusal), commands),
        };
        let (tag, settled) = (piece.delivery, piece.settled);
        if came_large || message.message.len() * to.len().max(1) >= LARGE {
            self.large_message(no, tag, settled);
        }
        commands.push(if to.is_empty() {
            Command::Publish { producer, tag, message, settled, txn }
        } else {
            let copy =
                |to: &Address| Incoming { to: Some(to.to_string()), to_kind: to.kind, ..(*message).clone() };
            Command::PublishToEach(Box::new(CompositeSend {
                producer,
                tag,
                copies: to.iter().map(copy).collect(),
                skips_deleted_temporaries: false,
                number: None,
                settled,
                txn,
            }))
        });
    }

    /// The destinations of a relayed message, if it has several.
    fn destinations(&mut self, no: LinkNo, message: &mut Incoming) -> Result<Vec<Address>, Refusal> {
        let relay = self.links.get_mut(no).and_then(|link| link.producer_mut()?.1.relay.as_ref());
        let to = match relay.filter(|relay| !relay.composite.is_empty()) {
            Some(relay) => relay.composite.clone(),
            None => self.readdress(message)?,
        };
        check_copies(message.message.len(), to.len(), self.config.message_limit(None))?;
        Ok(to)
    }

    /// A message is not taken. A sender that has forgotten it can be told by the end of the link only.
    fn refuse_message(
        &mut self,
        no: LinkNo,
        piece: &Piece,
        txn: Option<TxnNo>,
        error: AmqpError,
        commands: &mut Vec<Command>,
    ) {
        self.spoil(txn, &error, commands);
        if piece.settled {
            self.report_rejected(&error);
            self.detach_for(no, error, commands);
        } else {
            self.reject(no, piece.delivery, error, commands);
            self.pass_over(no);
        }
    }

    /// The engine has stored a message, or refused it.
    pub(crate) fn published(
        &mut self,
        no: LinkNo,
        (first, last): (u64, u64),
        outcome: &Publication,
        commands: &mut Vec<Command>,
    ) {
        if self.discharged(no, first, outcome, commands) {
            return;
        }
        match outcome {
            Publication::Accepted => self.accept(no, first, last),
            Publication::Enlisted(txn) => self.enlisted(no, (first, last), *txn),
            Publication::Refused(refusal) => {
                for tag in first..=last {
                    self.reject(no, tag, amqp_error(refusal), commands);
                }
            }
        }
        if let Some((_, Producer { relay: Some(relay), .. })) =
            self.links.get_mut(no).and_then(Link::producer_mut)
        {
            relay.forget_up_to(last);
        }
        if self.sends_large {
            self.large_answered(no, first, last);
        }
    }

    /// Notes accepted deliveries; what follows on is told as one range.
    fn accept(&mut self, link: LinkNo, first: u64, last: u64) {
        match &mut self.accepted {
            Some(run) if run.link == link && run.last.checked_add(1) == Some(first) => run.last = last,
            _ => {
                self.flush_accepted();
                self.accepted = Some(AcceptedRun { link, first, last });
            }
        }
    }

    /// Tells the range that was held back.
    pub(crate) fn flush_accepted(&mut self) {
        let Some(run) = self.accepted.take() else { return };
        let Some(link) = self.links.get_mut(run.link) else { return };
        let id = link.id;
        if link.reception_mut().is_some() {
            let state = Some(DeliveryState::Accepted);
            let _ = self.amqp.settle_incoming(id, run.first, run.last, state, true);
        }
    }

    /// The outcome stands alone also in a transaction: Proton tells its program of no other refusal.
    fn reject(&mut self, no: LinkNo, tag: u64, mut error: AmqpError, commands: &mut Vec<Command>) {
        self.flush_accepted();
        let Some(link) = self.links.get_mut(no) else { return };
        let id = link.id;
        if let Some((_, producer)) = link.producer_mut() {
            if let Some(relay) = &producer.relay {
                relay.name_tag(tag, &mut error);
                if !relay.knows_rejected {
                    self.report_rejected(&error);
                    return self.detach_for(no, error, commands);
                }
            }
            if !std::mem::replace(&mut producer.told, true) {
                self.report_rejected(&error);
            }
            let state = Some(DeliveryState::Rejected { error: Some(error) });
            let _ = self.amqp.settle_incoming(id, tag, tag, state, true);
        }
    }
}
