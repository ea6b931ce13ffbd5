//! Messages from the client, and transactions.

use crate::adapter::{Adapter, Progress};
use crate::arguments;
use crate::destination::kind_of;
use crate::fault::{Fault, number, required};
use crate::message::{draft, read_as_activemq};
use crate::receipts::Answer;
use postroad_adapter::Destination;
use postroad_engine_api::{Command, CompositeSend, LinkNo, ProducerKey, Publication, TxnEnd, TxnNo};
use postroad_model::address::Address;
use postroad_model::dialect::check_copies;
use postroad_model::message::Incoming;
use postroad_model::refusal::Code;
use postroad_stomp::Frame;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The state of the client's messages and transactions.
#[derive(Debug, Default)]
pub(crate) struct Sending {
    producer: Option<ProducerKey>,
    /// Messages that the engine takes so far, and those that it was sent.
    pub(crate) granted: u64,
    sent: u64,
    /// Transactions by the client's names.
    transactions: BTreeMap<String, TxnNo>,
    /// The name of the transaction that begins.
    beginning: Option<String>,
    /// Begins and ends of transactions so far.
    ordered: u64,
}

impl Sending {
    /// The link on which the client sends, and that of its transactions.
    pub(crate) const LINK: LinkNo = LinkNo(0);
    pub(crate) const COORDINATOR: LinkNo = LinkNo(1);

    pub(crate) const fn opened(&mut self, producer: ProducerKey, credit: u64) {
        (self.producer, self.granted) = (Some(producer), credit);
    }

    pub(crate) const fn is_beginning(&self) -> bool {
        self.beginning.is_some()
    }

    /// The transaction that a frame names, if it names one.
    pub(crate) fn transaction_of(&self, frame: &Frame) -> Result<Option<TxnNo>, Fault> {
        let Some(name) = frame.header("transaction") else { return Ok(None) };
        self.transactions
            .get(name)
            .copied()
            .map(Some)
            .ok_or_else(|| Fault::Unknown("transaction", name.to_owned()))
    }
}

impl Adapter {
    pub(crate) fn on_send(&mut self, frame: &Frame, commands: &mut Vec<Command>) -> Result<Progress, Fault> {
        let txn = self.sending.transaction_of(frame)?;
        let tag = self.sending.sent;
        let Some(producer) = self.sending.producer.filter(|_| tag < self.sending.granted) else {
            return Ok(Progress::Later);
        };
        if self.make_temporary(frame, commands) {
            return Ok(Progress::Later);
        }
        let id = postroad_adapter::message_id(self.config.seed, self.conn.0, self.sending.sent + 1);
        if let Some(request) = self.management_in(frame, id)? {
            self.subscribe_to_replies(frame, commands)?;
            (self.management, self.is_managing) = (Some(Box::new(request)), true);
            return Ok(Progress::Asked(Answer::Management));
        }
        let to = self.destination_of(frame)?;
        let mut address = None;
        if self.names.is_activemq() {
            let mut all = self.names.targets(&to.name, Some(kind_of(&to)))?;
            if all.len() > 1 {
                let copies = self.copies_for(frame, &all, id, commands)?;
                let send = CompositeSend {
                    producer,
                    tag,
                    copies,
                    // A refusal would end the connection of a client that has asked for no answer.
                    skips_deleted_temporaries: frame.header("receipt").is_none(),
                    number: None,
                    settled: false,
                    txn,
                };
                return self.submit(frame, Command::PublishToEach(Box::new(send)), commands);
            }
            address = all.pop();
        }
        let has_kind = |text: &str| {
            text.starts_with('/') || text.contains(':') || frame.header("destination-type").is_some()
        };
        let queue = || address.clone().or_else(|| Address::parse(&to.name, Some(kind_of(&to))).ok());
        let declaration = arguments::declaration(self.conn, frame, queue);
        let mut message = Box::new(match &address {
            Some(address) => self.convert_for(frame, address, id)?,
            None => self.convert(frame, to, id)?,
        });
        message.may_mean_topic =
            !(self.names.is_activemq() || frame.header("destination").is_some_and(has_kind));
        message.is_unanswered = frame.header("receipt").is_none();
        commands.extend(declaration);
        self.submit(frame, Command::Publish { producer, tag, message, settled: false, txn }, commands)
    }

    /// The message of a SEND for one destination. `id` is its message-id if it brings none.
    pub(crate) fn convert(&self, frame: &Frame, to: Destination, id: [u8; 16]) -> Result<Incoming, Fault> {
        let now = (self.config.wall_clock)();
        let mut draft = draft(frame, to, &self.destinations, id, now)?;
        if self.names.is_activemq() {
            read_as_activemq(frame, &mut draft)?;
        } else {
            // In ActiveMQ these are properties of the application.
            draft.ttl_ms = number(frame, &["ttl", "expiration"])?;
        }
        Ok(draft.into_scheduled()?)
    }

    /// The same for an address that the dialect has read. The message keeps the name as its sender wrote it.
    fn convert_for(&self, frame: &Frame, address: &Address, id: [u8; 16]) -> Result<Incoming, Fault> {
        let message = self.convert(frame, Destination::written_at(address), id)?;
        Ok(Incoming { to: Some(address.to_string()), ..message })
    }

    /// The copies of a SEND for a composite destination (DIA-3). The queue arguments of the frame hold for each queue.
    fn copies_for(
        &self,
        frame: &Frame,
        all: &[Address],
        id: [u8; 16],
        commands: &mut Vec<Command>,
    ) -> Result<Vec<Incoming>, Fault> {
        let headers: usize = frame.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        check_copies(headers + frame.body.len(), all.len(), self.config.max_frame as u64)?;
        commands.extend(all.iter().filter_map(|to| arguments::declaration_of_part(self.conn, frame, to)));
        all.iter().map(|to| self.convert_for(frame, to, id)).collect()
    }

    /// Gives the engine the command of a SEND.
    fn submit(
        &mut self,
        frame: &Frame,
        send: Command,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        self.subscribe_to_replies(frame, commands)?;
        let tag = self.sending.sent;
        self.sending.sent += 1;
        commands.push(send);
        Ok(Progress::Asked(Answer::Delivery(Sending::LINK, tag)))
    }

    /// The engine has answered messages, or the end of a transaction.
    pub(crate) fn published(
        &mut self,
        link: LinkNo,
        tags: RangeInclusive<u64>,
        outcome: &Publication,
        commands: &mut Vec<Command>,
    ) {
        for answer in tags.map(|tag| Answer::Delivery(link, tag)) {
            if let Publication::Refused(refusal) = outcome {
                // A worker must not lose its connection because somebody did not wait for his answer.
                let is_late = refusal.code == Code::TempGone && link == Sending::LINK;
                if !is_late || self.receipts.id_of(answer).is_some() {
                    return self.refuse(refusal, Some(answer), commands);
                }
                tracing::info!(client = %self.client, error = %refusal, "reply dropped: the requesting client has disconnected");
            }
            self.answered(answer);
        }
    }

    /// Makes the next receipt wait until the acknowledgements before it are on disk (STOMP-3).
    pub(crate) fn confirm_acknowledgements(&mut self, commands: &mut Vec<Command>) {
        let (link, tag) = (Sending::COORDINATOR, self.sending.ordered);
        self.sending.ordered += 1;
        commands.push(Command::Confirm { conn: self.conn, link, tag });
        self.receipts.has_unconfirmed = false;
        self.receipts.push_barrier(Answer::Delivery(link, tag));
    }

    /// BEGIN, COMMIT and ABORT.
    pub(crate) fn on_order(&mut self, frame: &Frame, commands: &mut Vec<Command>) -> Result<Progress, Fault> {
        let name = required(frame, "transaction")?.to_owned();
        let (conn, link, tag) = (self.conn, Sending::COORDINATOR, self.sending.ordered);
        let known = self.sending.transactions.remove(&name);
        if let Some(txn) = known {
            self.subscriptions.end_transaction(txn, frame.command == "COMMIT", commands);
        }
        commands.push(match (frame.command.as_str(), known) {
            ("BEGIN", Some(_)) => return Err(Fault::Exists("transaction", name)),
            ("BEGIN", None) => {
                self.sending.beginning = Some(name);
                Command::Declare { conn, link, tag }
            }
            (_, None) => return Err(Fault::Unknown("transaction", name)),
            ("COMMIT", Some(txn)) => Command::Discharge { conn, link, tag, txn, end: TxnEnd::Commit },
            (_, Some(txn)) => Command::Discharge { conn, link, tag, txn, end: TxnEnd::RollBack },
        });
        self.sending.ordered += 1;
        Ok(Progress::Asked(Answer::Delivery(link, tag)))
    }

    /// A transaction has begun.
    pub(crate) fn declared(&mut self, tag: u64, txn: TxnNo) {
        if let Some(name) = self.sending.beginning.take() {
            self.sending.transactions.insert(name, txn);
        }
        self.answered(Answer::Delivery(Sending::COORDINATOR, tag));
    }
}
