//! Messages from the client, and transactions.

use crate::adapter::{Adapter, Progress};
use crate::arguments;
use crate::destination::{destination_at, kind_of, text_of};
use crate::fault::{Fault, required};
use crate::message::draft;
use crate::receipts::{Answer, PART};
use postroad_adapter::{Destination, id_text};
use postroad_amqp_codec::message::MessageId;
use postroad_engine_api::{Command, LinkNo, ProducerKey, Publication, TxnEnd, TxnNo};
use postroad_model::address::Address;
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
        self.check_user_id(frame)?;
        let tag = self.sending.sent;
        let Some(producer) = self.sending.producer.filter(|_| tag < self.sending.granted) else {
            return Ok(Progress::Later);
        };
        if self.make_temporary(frame, commands) {
            return Ok(Progress::Later);
        }
        let id = postroad_adapter::message_id(self.config.seed, self.conn.0, self.sending.sent + 1);
        let mut to = self.destination_of(frame)?;
        // The destination of a part is the broker's already.
        if self.names.is_activemq() && frame.header(PART).is_none() {
            let mut all: Vec<_> =
                self.names.targets(&to.name, Some(kind_of(&to)))?.into_iter().map(destination_at).collect();
            if all.len() > 1 {
                return self.send_to_each(frame, &all, id).map(|()| Progress::Replaced);
            }
            to = all.pop().unwrap_or(to);
        }
        let has_kind = |text: &str| {
            text.starts_with('/') || text.contains(':') || frame.header("destination-type").is_some()
        };
        let declaration =
            arguments::declaration(self.conn, frame, || Address::parse(&to.name, Some(kind_of(&to))).ok());
        let draft =
            draft(frame, to, &self.destinations, id, (self.config.wall_clock)(), self.config.compatibility)?;
        let mut message = Box::new(draft.into_scheduled()?);
        message.may_mean_topic = !frame.header("destination").is_some_and(has_kind);
        message.is_unanswered = frame.header("receipt").is_none();
        self.subscribe_to_replies(frame, commands)?;
        self.sending.sent += 1;
        commands.extend(declaration);
        commands.push(Command::Publish { producer, tag, message, settled: false, txn });
        Ok(Progress::Asked(Answer::Delivery(Sending::LINK, tag)))
    }

    /// Refuses a message that names another sender than the login, if the listener says so (AU-17).
    fn check_user_id(&self, frame: &Frame) -> Result<(), Fault> {
        for name in ["user-id", "JMSXUserID"].into_iter().filter(|_| self.checks_user_ids) {
            if let Some(other) = frame.header(name).filter(|it| !it.is_empty() && *it != self.user) {
                return Err(Fault::value(name, other, "leave it out, or write the user of the login"));
            }
        }
        Ok(())
    }

    /// Replaces a SEND to a composite destination by one SEND for each, all in one transaction (DIA-3).
    fn send_to_each(&mut self, frame: &Frame, all: &[Destination], id: [u8; 16]) -> Result<(), Fault> {
        let bytes = frame.headers.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
            + frame.body.len();
        if bytes.saturating_mul(all.len()) > self.config.max_frame {
            let advice = "its copies together are larger than max_message_size: send to each destination";
            return Err(Fault::value("destination", required(frame, "destination")?, advice));
        }
        let order = |command| {
            let mut order = Frame::new(command).with("transaction", PART);
            order.headers.extend(frame.header("receipt").map(|id| ("receipt".to_owned(), id.to_owned())));
            order
        };
        let is_own = frame.header("transaction").is_none();
        self.waiting.push_front(order(if is_own { "COMMIT" } else { PART }));
        for to in all.iter().rev() {
            // The first header of a name counts.
            let mut copy = Frame::new("SEND").with(PART, "").with("destination", text_of(to));
            copy.headers.extend(frame.headers.iter().cloned());
            copy.body = frame.body.clone();
            self.waiting
                .push_front(copy.with("transaction", PART).with("message-id", id_text(MessageId::Uuid(id))));
        }
        if is_own {
            self.waiting.push_front(order("BEGIN").with(PART, ""));
        }
        Ok(())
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
                tracing::info!(client = %self.client, error = %refusal, "an answer to somebody who has left is not delivered");
            }
            self.answered(answer);
        }
    }

    /// BEGIN, COMMIT and ABORT.
    pub(crate) fn on_order(&mut self, frame: &Frame, commands: &mut Vec<Command>) -> Result<Progress, Fault> {
        let name = required(frame, "transaction")?.to_owned();
        let (conn, link, tag) = (self.conn, Sending::COORDINATOR, self.sending.ordered);
        commands.push(match (frame.command.as_str(), self.sending.transactions.remove(&name)) {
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
