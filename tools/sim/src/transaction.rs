//! The transactions of a simulated client, one at a time over all its links. It ends one and begins the next in one breath, as
//! Qpid JMS does.

use crate::client::{Held, Place, Saw};
use bytes::Bytes;
use postroad_amqp::{Connection, Delivery, LinkId, SessionId};
use postroad_amqp_codec::message::{Body, Message};
use postroad_amqp_codec::performative::{Attach, DeliveryTag, Role};
use postroad_amqp_codec::state::{DeliveryState, Outcome};
use postroad_amqp_codec::terminus::{Coordinator, Source, TargetKind};
use postroad_amqp_codec::transaction::{Declare, Discharge, capability};
use postroad_amqp_codec::{Decode, Encode, Reader, Value};
use std::collections::BTreeMap;

/// A transaction, as its client knows it.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// Its number among all of a run.
    pub number: u64,
    /// What the broker calls it.
    id: Bytes,
    /// Messages that were sent in it, with their stores.
    pub puts: Vec<(u64, String)>,
    /// Deliveries that were accepted in it, with their links.
    pub takes: Vec<(LinkId, Place, Held)>,
    /// The same on links that the broker has ended since. A commit takes them only if the broker had seen them by then.
    pub doubtful: Vec<(LinkId, Place, Held)>,
    /// One of its messages was refused.
    pub refused: bool,
}

/// What a client has with the broker's coordinator.
#[derive(Debug, Default)]
pub struct Transactions {
    link: Option<LinkId>,
    tag: u64,
    /// The delivery that begins one, and the number that it is to have.
    declaring: Option<(u64, u64)>,
    /// The one that is open.
    pub open: Option<Transaction>,
    /// Those that the client has ended, by the delivery that says so, and whether they are to commit.
    ended: BTreeMap<u64, (Transaction, bool)>,
}

impl Transactions {
    /// Whether there is a link to the coordinator, or the wish for one.
    #[must_use]
    pub const fn has_link(&self) -> bool {
        self.link.is_some()
    }

    /// Whether this is the link to the coordinator.
    #[must_use]
    pub fn is_link(&self, link: LinkId) -> bool {
        self.link == Some(link)
    }

    /// Attaches to the coordinator.
    pub fn attach(&mut self, amqp: &mut Connection, session: SessionId) {
        let attach = Attach {
            name: "transactions".into(),
            role: Role::Sender,
            source: Some(Source::default()),
            target: Some(TargetKind::Coordinator(Coordinator { capabilities: vec![capability::LOCAL] })),
            ..Attach::default()
        };
        self.link = amqp.attach(session, attach).ok();
    }

    /// Begins one, if none is open and the coordinator gives credit.
    pub fn begin(&mut self, amqp: &mut Connection, number: u64) -> bool {
        if self.open.is_some() || self.declaring.is_some() {
            return false;
        }
        let delivery = self.order(amqp, &Declare { global_id: None });
        self.declaring = delivery.map(|delivery| (delivery, number));
        delivery.is_some()
    }

    /// Ends the open one; gives it back as it was ended.
    pub fn end(&mut self, amqp: &mut Connection, commits: bool) -> Option<Transaction> {
        let txn_id = self.open.as_ref()?.id.clone();
        let delivery = self.order(amqp, &Discharge { txn_id, fail: Some(!commits) })?;
        let transaction = self.open.take()?;
        self.ended.insert(delivery, (transaction.clone(), commits));
        Some(transaction)
    }

    fn order(&mut self, amqp: &mut Connection, order: &impl Encode) -> Option<u64> {
        let link = self.link.filter(|&link| amqp.can_send(link))?;
        let mut bytes = Vec::new();
        order.encode(&mut bytes);
        let body = Body::Value(Value::decode(&mut Reader::new(&bytes)).ok()?);
        let mut message = Vec::new();
        Message { body, ..Message::default() }.encode(&mut message);
        self.tag += 1;
        let head = Delivery { tag: DeliveryTag::from_number(self.tag), ..Delivery::default() };
        amqp.send(link, &head, &[Bytes::from(message)]).ok()
    }

    /// The state of a message, or of an outcome, in the open transaction.
    #[must_use]
    pub fn state(&self, outcome: Option<Outcome>) -> Option<DeliveryState> {
        let txn_id = self.open.as_ref()?.id.clone();
        Some(DeliveryState::Transactional { txn_id, outcome })
    }

    /// The coordinator's answer to a delivery.
    pub fn answered(&mut self, delivery: u64, state: Option<&DeliveryState>) -> Option<Saw> {
        if let Some((_, number)) = self.declaring.take_if(|(declaring, _)| *declaring == delivery) {
            if let Some(DeliveryState::Declared { txn_id }) = state {
                let (id, puts, takes, doubtful) = (txn_id.clone(), Vec::new(), Vec::new(), Vec::new());
                self.open = Some(Transaction { number, id, puts, takes, doubtful, refused: false });
            }
            return None;
        }
        let (transaction, commits) = self.ended.remove(&delivery)?;
        let committed = commits && state == Some(&DeliveryState::Accepted);
        Some(Saw::Ended { transaction, committed })
    }

    /// A message was refused that was sent in one of them.
    pub fn refuse(&mut self, number: u64) {
        if let Some(transaction) = self.all().find(|transaction| transaction.number == number) {
            transaction.refused = true;
        }
    }

    /// The broker has ended a link: what was accepted on it may not be.
    pub fn forget(&mut self, link: LinkId) {
        if self.is_link(link) {
            *self = Self::default();
        }
        for transaction in self.all() {
            transaction.doubtful.extend(transaction.takes.extract_if(.., |(from, ..)| *from == link));
        }
    }

    fn all(&mut self) -> impl Iterator<Item = &mut Transaction> {
        self.open.iter_mut().chain(self.ended.values_mut().map(|(transaction, _)| transaction))
    }
}
