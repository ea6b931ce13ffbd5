//! Transactions as AMQP asks for them (part 4): the link to the coordinator, on which a client begins and ends them, and the
//! states by which transfers and outcomes name the one that they belong to.

use crate::adapter::Adapter;
use crate::links::{End, Held, Link};
use crate::reception::Piece;
use crate::refusal::{amqp_error, not_implemented, refusal_of, with_reason};
use crate::source::{has_capability, knows_rejected};
use bytes::{Bytes, BytesMut};
use postroad_amqp::{AttachReply, LinkId, SessionId};
use postroad_amqp_codec::error::condition;
use postroad_amqp_codec::message::{BodyKind, Sections};
use postroad_amqp_codec::performative::Attach;
use postroad_amqp_codec::state::{DeliveryState, Outcome};
use postroad_amqp_codec::terminus::{Coordinator as Target, TargetKind};
use postroad_amqp_codec::transaction::{Declare, Discharge, capability};
use postroad_amqp_codec::{AmqpError, Decode, Reader, descriptor};
use postroad_engine_api::{Command, LinkNo, Publication, TxnEnd, TxnNo};
use postroad_model::refusal::{Code, Refusal};

/// Orders that a client may send before the first is answered.
const ORDERS: u64 = 100;
/// The longest order, in bytes.
const MAX_ORDER: usize = 1_024;

/// A link to the coordinator.
#[derive(Debug, Default)]
pub(crate) struct Coordinator {
    /// The first pieces of an order.
    partial: BytesMut,
    /// Deliveries that the client may begin in all.
    granted: u64,
    /// The operator was told of an order that can't be read.
    is_reported: bool,
    /// Without this outcome a refusal ends the link (part 4, section 4.2).
    knows_rejected: bool,
    /// Its transactions can commit without their refused messages (TX-7).
    tolerates_refusals: bool,
}

/// An order of a client to the coordinator.
enum Order {
    Declare,
    Discharge { txn: TxnNo, end: TxnEnd },
}

impl Order {
    /// Reads the body of a message (part 4, section 4.5).
    fn read(message: &[u8]) -> Result<Self, AmqpError> {
        let bad = |text: &str| with_reason(condition::DECODE_ERROR, "BAD_MESSAGE", text);
        let sections = Sections::scan(message).map_err(|error| bad(&error.to_string()))?;
        let body = sections.body.filter(|_| sections.body_kind == Some(BodyKind::Value));
        let none = || bad("the coordinator accepts only 'declare' or 'discharge' as the message body");
        let mut reader = Reader::new(body.ok_or_else(none)?.of(message));
        let read = |error: postroad_amqp_codec::DecodeError| bad(&error.to_string());
        reader.descriptor().map_err(read)?;
        match reader.clone().descriptor().map_err(read)?.code() {
            Some(descriptor::DECLARE) => match Declare::decode(&mut reader).map_err(read)?.global_id {
                Some(_) => Err(not_implemented("distributed transactions are not supported: omit global-id")),
                None => Ok(Self::Declare),
            },
            Some(descriptor::DISCHARGE) => {
                let Discharge { txn_id, fail } = Discharge::decode(&mut reader).map_err(read)?;
                let end = if fail == Some(true) { TxnEnd::RollBack } else { TxnEnd::Commit };
                Ok(Self::Discharge { txn: number_of(&txn_id), end })
            }
            _ => Err(none()),
        }
    }
}

/// The number of the transaction that a client names. What was never given is no transaction's: they begin at 1.
fn number_of(txn_id: &[u8]) -> TxnNo {
    TxnNo(txn_id.try_into().map_or(0, u64::from_be_bytes))
}

fn id_of(txn: TxnNo) -> Bytes {
    Bytes::copy_from_slice(&txn.0.to_be_bytes())
}

/// The transaction that a state names, if it names one.
pub(crate) fn transaction_of(state: Option<&DeliveryState>) -> Option<TxnNo> {
    match state {
        Some(DeliveryState::Transactional { txn_id, .. }) => Some(number_of(txn_id)),
        _ => None,
    }
}

/// The state of what is final once its transaction commits.
pub(crate) fn provisional(txn: TxnNo, outcome: DeliveryState) -> DeliveryState {
    DeliveryState::Transactional { txn_id: id_of(txn), outcome: outcome.into_outcome() }
}

/// The state within the state of a transaction, or the state itself.
pub(crate) fn plain(state: Option<&DeliveryState>) -> Option<DeliveryState> {
    match state {
        Some(DeliveryState::Transactional { outcome, .. }) => outcome.clone().map(DeliveryState::from),
        state => state.cloned(),
    }
}

impl Adapter {
    /// The client attaches to begin and end transactions. The engine need not be asked: it is told when the link ends.
    pub(crate) fn attach_coordinator(
        &mut self,
        id: LinkId,
        session: SessionId,
        attach: &Attach,
        commands: &mut Vec<Command>,
    ) {
        let knows_rejected = knows_rejected(attach.source.as_ref());
        let tolerates_refusals = matches!(&attach.target, Some(TargetKind::Coordinator(target))
            if has_capability(&target.capabilities, "postroad:tolerate-refusals"));
        let coordinator =
            Coordinator { granted: ORDERS, knows_rejected, tolerates_refusals, ..Coordinator::default() };
        let mut link = Link::new(id, session, End::Coordinator(Box::new(coordinator)));
        link.held = Held::Coordinator;
        let no = self.links.insert(link);
        let capabilities = vec![capability::LOCAL, capability::MULTI_PER_SESSION, capability::MULTI_SESSION];
        let reply = AttachReply {
            source: attach.source.clone(),
            target: Some(TargetKind::Coordinator(Target { capabilities })),
            snd_settle_mode: attach.snd_settle_mode,
            max_message_size: Some(MAX_ORDER as u64),
            ..AttachReply::default()
        };
        if self.answer_attach(no, reply, commands) {
            // Fails only for a link that the client has detached meanwhile: its detach is yet to be read.
            let _ = self.amqp.flow_receiver(id, ORDERS, false);
        }
    }

    /// A piece of an order to the coordinator came.
    pub(crate) fn order(&mut self, no: LinkNo, piece: &Piece, commands: &mut Vec<Command>) {
        let Some(End::Coordinator(coordinator)) = self.links.get_mut(no).map(|link| &mut link.end) else {
            return;
        };
        if piece.aborted {
            coordinator.partial.clear();
            return self.order_over(no, piece.delivery);
        }
        if coordinator.partial.len() + piece.payload.len() > MAX_ORDER {
            let text = format!("the coordinator accepts messages of at most {MAX_ORDER} bytes");
            let error = with_reason(condition::MESSAGE_SIZE_EXCEEDED, "MSG_TOO_BIG", &text);
            return self.detach_for(no, error, commands);
        }
        coordinator.partial.extend_from_slice(&piece.payload);
        if piece.more {
            return;
        }
        let message = coordinator.partial.split();
        let (conn, link, tag, order) = (self.conn, no, piece.delivery, Order::read(&message));
        let is_reported = coordinator.is_reported;
        coordinator.is_reported |= order.is_err();
        match order {
            Ok(Order::Declare) => commands.push(Command::Declare { conn, link, tag }),
            Ok(Order::Discharge { txn, end }) => {
                if end == TxnEnd::Commit && self.links.has_half_sent(txn) {
                    let text =
                        "the commit arrived while a message in the transaction was still being transferred";
                    let refusal = Refusal::new(Code::TxnRolledBack, "transaction", text);
                    commands.push(Command::MarkRollbackOnly { conn, txn, refusal });
                }
                commands.push(Command::Discharge { conn, link, tag, txn, end });
            }
            Err(error) => {
                if !is_reported {
                    self.report_rejected(&error);
                }
                self.refuse_order(no, tag, error, commands);
            }
        }
    }

    /// A transaction has begun.
    pub(crate) fn declared(&mut self, no: LinkNo, tag: u64, txn: TxnNo, commands: &mut Vec<Command>) {
        if matches!(self.links.get(no), Some(Link { end: End::Coordinator(it), .. }) if it.tolerates_refusals)
        {
            commands.push(Command::TolerateRefusals { conn: self.conn, txn });
        }
        self.answer_order(no, tag, DeliveryState::Declared { txn_id: id_of(txn) });
    }

    /// A transaction has ended, or could not begin. False if the link is no coordinator's.
    pub(crate) fn discharged(
        &mut self,
        no: LinkNo,
        tag: u64,
        outcome: &Publication,
        commands: &mut Vec<Command>,
    ) -> bool {
        if !self.links.get(no).is_some_and(|link| matches!(link.end, End::Coordinator(_))) {
            return false;
        }
        match outcome {
            Publication::Accepted | Publication::Enlisted(_) => {
                self.answer_order(no, tag, DeliveryState::Accepted);
            }
            Publication::Refused(refusal) => {
                self.report_refused("a transaction", refusal);
                self.refuse_order(no, tag, amqp_error(refusal), commands);
            }
        }
        true
    }

    fn refuse_order(&mut self, no: LinkNo, tag: u64, error: AmqpError, commands: &mut Vec<Command>) {
        match self.links.get(no).map(|link| &link.end) {
            Some(End::Coordinator(coordinator)) if !coordinator.knows_rejected => {
                self.detach_for(no, error, commands);
            }
            _ => self.answer_order(no, tag, DeliveryState::Rejected { error: Some(error) }),
        }
    }

    fn answer_order(&mut self, no: LinkNo, tag: u64, state: DeliveryState) {
        // Messages of a transaction get their answers before the transaction gets its own.
        self.flush_accepted();
        let Some(link) = self.links.get(no) else { return };
        let _ = self.amqp.settle_incoming(link.id, tag, tag, Some(state), true);
        self.order_over(no, tag);
    }

    /// An order was dealt with: the client may send another one.
    fn order_over(&mut self, no: LinkNo, tag: u64) {
        let Some(link) = self.links.get_mut(no) else { return };
        let (id, End::Coordinator(coordinator)) = (link.id, &mut link.end) else { return };
        let limit = tag + 1 + ORDERS;
        if limit >= coordinator.granted + ORDERS / 2 {
            coordinator.granted = limit;
            let _ = self.amqp.flow_receiver(id, limit, false);
        }
    }

    /// A message of a transaction came on a link that had ended: without it the transaction can't be committed.
    pub(crate) fn spoil_dropped(&self, txn: Option<TxnNo>, commands: &mut Vec<Command>) {
        if let Some(txn) = txn {
            let text = "the transaction sent or acknowledged a message on a detached link";
            let refusal = Refusal::new(Code::TxnRolledBack, "transaction", text);
            commands.push(Command::MarkRollbackOnly { conn: self.conn, txn, refusal });
        }
    }

    /// A message was refused that the engine will not see: its transaction can't be committed without it.
    pub(crate) fn spoil(&mut self, txn: Option<TxnNo>, error: &AmqpError, commands: &mut Vec<Command>) {
        if let Some(txn) = txn {
            commands.push(Command::MarkRollbackOnly { conn: self.conn, txn, refusal: refusal_of(error) });
        }
    }

    /// Messages were taken into a transaction.
    pub(crate) fn enlisted(&mut self, no: LinkNo, (first, last): (u64, u64), txn: TxnNo) {
        self.flush_accepted();
        let Some(link) = self.links.get_mut(no) else { return };
        let id = link.id;
        if link.producer_mut().is_some() {
            let state = DeliveryState::Transactional { txn_id: id_of(txn), outcome: Some(Outcome::Accepted) };
            let _ = self.amqp.settle_incoming(id, first, last, Some(state), true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_that_were_given_are_transactions() {
        assert_eq!(number_of(&id_of(TxnNo(77))), TxnNo(77));
        for id in [&b""[..], b"t", b"123456789"] {
            assert_eq!(number_of(id), TxnNo(0));
        }
    }
}
