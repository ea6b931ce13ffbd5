//! Local transactions (OW-7).
//!
//! After a rollback the client gives its messages to the program again, and the broker must not. So acknowledgements stay here until
//! the commit. The engine hears of a transaction with its first message, or with its commit.

use crate::adapter::{Adapter, Progress, Reply};
use crate::fault::{Fault, required};
use crate::send::Receipt;
use postroad_engine_api::{Command, Commit, LinkNo, Publication, SendNumber, TxnEnd, TxnNo};
use postroad_model::refusal::Code;
use postroad_openwire::{Structure, TransactionInfo};
use std::collections::{BTreeMap, BTreeSet};

/// Transactions that a client may have begun (TX-6).
const MAX_OPEN: usize = 1_000;

/// The adapter's number of a transaction, and the tag of its orders to the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TxnKey(u64);

/// The transactions of a client.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    all: BTreeMap<TxnKey, Transaction>,
    /// Those that the client has begun and not ended, by its numbers.
    named: BTreeMap<i64, TxnKey>,
    last: u64,
}

#[derive(Debug, Default)]
struct Transaction {
    state: State,
    /// Its messages that the engine does not have yet.
    waiting: usize,
    /// The consumers whose deliveries it acknowledges.
    consumers: BTreeSet<LinkNo>,
    /// Why it can't be committed.
    failed: Option<Fault>,
    /// The commit or rollback that the client asked for, and its pending answer.
    end: Option<(TxnEnd, Receipt)>,
    /// For one send to several destinations.
    number: Option<SendNumber>,
}

/// The state of a transaction in the engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Unknown,
    Beginning,
    Open(TxnNo),
    Ending,
}

/// Whether a transaction takes a message.
pub(crate) enum Readiness {
    Open(TxnNo),
    Beginning,
    Failed(Fault),
}

impl Transactions {
    /// The link of their coordinator.
    pub(crate) const LINK: LinkNo = LinkNo(0);

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The transaction that a message or an acknowledgement names, if it names one.
    pub(crate) fn find(&self, id: Option<&Structure>) -> Result<Option<TxnKey>, Fault> {
        id.map(|id| self.named.get(&local(id)?).copied().ok_or_else(unknown)).transpose()
    }

    fn begin(&mut self, transaction: Transaction) -> TxnKey {
        self.last += 1;
        self.all.insert(TxnKey(self.last), transaction);
        TxnKey(self.last)
    }

    /// One that the client does not know. It commits when its messages are sent.
    pub(crate) fn begin_own(&mut self, receipt: Receipt, number: Option<SendNumber>) -> TxnKey {
        self.begin(Transaction { end: Some((TxnEnd::Commit, receipt)), number, ..Transaction::default() })
    }

    /// It can't be committed any more.
    pub(crate) fn spoil(&mut self, txn: TxnKey, why: &Fault) {
        if let Some(transaction) = self.all.get_mut(&txn) {
            let text = format_args!("the transaction was rolled back: {}", why.text);
            transaction.failed.get_or_insert(Fault::new(Code::TxnRolledBack, text));
        }
    }

    pub(crate) fn note_waiting(&mut self, txn: TxnKey) {
        self.all.entry(txn).and_modify(|transaction| transaction.waiting += 1);
    }

    pub(crate) fn note_consumer(&mut self, txn: TxnKey, consumer: LinkNo) {
        if let Some(transaction) = self.all.get_mut(&txn) {
            transaction.consumers.insert(consumer);
        }
    }
}

/// The client's number of a transaction.
fn local(id: &Structure) -> Result<i64, Fault> {
    match id {
        Structure::LocalTransactionId(id) => Ok(id.value),
        Structure::XaTransactionId(_) => Err(Fault::new(
            Code::NotSupported,
            "this broker has no XA transactions: use a transacted session",
        )),
        other => Err(Fault::fatal(format_args!("{} is no id of a transaction", other.name()))),
    }
}

fn unknown() -> Fault {
    Fault::new(Code::TxnUnknown, "the transaction has ended, or was never begun on this connection")
}

impl Adapter {
    pub(crate) fn on_transaction(
        &mut self,
        info: &TransactionInfo,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let end = match info.operation {
            TransactionInfo::BEGIN => None,
            TransactionInfo::COMMIT => Some(TxnEnd::Commit),
            TransactionInfo::ROLLBACK => Some(TxnEnd::RollBack),
            _ => {
                return Err(Fault::new(
                    Code::NotSupported,
                    "this broker has no XA transactions: use a transacted session",
                ));
            }
        };
        let (name, transactions) =
            (local(required(info.transaction.as_ref(), "transaction id")?)?, &mut self.transactions);
        let Some(end) = end else {
            if transactions.named.contains_key(&name) {
                return Err(Fault::new(Code::IllegalState, "the transaction was begun before"));
            }
            if transactions.named.len() >= MAX_OPEN {
                return Err(Fault::new(
                    Code::LimitReached,
                    format_args!("the connection has {MAX_OPEN} open transactions: end some first"),
                ));
            }
            let txn = transactions.begin(Transaction::default());
            transactions.named.insert(name, txn);
            return Ok(Progress::Done);
        };
        match transactions.named.remove(&name) {
            Some(txn) => self.end_transaction(txn, end, info.head.into(), commands),
            // It was lost with the client's last connection.
            None if end == TxnEnd::RollBack => return Ok(Progress::Done),
            None => return Err(unknown()),
        }
        Ok(Progress::Asked)
    }

    pub(crate) fn roll_back_all(&mut self, commands: &mut Vec<Command>) {
        for txn in std::mem::take(&mut self.transactions.named).into_values() {
            self.end_transaction(txn, TxnEnd::RollBack, Reply(None), commands);
        }
    }

    fn end_transaction(&mut self, txn: TxnKey, end: TxnEnd, reply: Reply, commands: &mut Vec<Command>) {
        let Some(transaction) = self.transactions.all.get_mut(&txn) else { return };
        transaction.end = Some((end, reply.into()));
        let has_waiting = transaction.waiting > 0;
        self.try_end(txn, commands);
        if has_waiting {
            self.advance_all(commands);
        }
    }

    /// Whether a message of the transaction can go to the engine, which is told of the transaction if need be.
    pub(crate) fn prepare(&mut self, txn: TxnKey, commands: &mut Vec<Command>) -> Readiness {
        let transaction = self.transactions.all.get_mut(&txn);
        let Some(transaction) = transaction.filter(|it| !matches!(it.end, Some((TxnEnd::RollBack, _))))
        else {
            return Readiness::Failed(unknown());
        };
        match (&transaction.failed, transaction.state) {
            (Some(fault), _) => Readiness::Failed(fault.clone()),
            (None, State::Open(txn)) => Readiness::Open(txn),
            (None, State::Ending) => Readiness::Failed(unknown()),
            (None, State::Beginning) => Readiness::Beginning,
            (None, State::Unknown) => {
                transaction.state = State::Beginning;
                commands.push(Command::Declare { conn: self.conn, link: Transactions::LINK, tag: txn.0 });
                Readiness::Beginning
            }
        }
    }

    /// A message of the transaction waits no more.
    pub(crate) fn note_sent(&mut self, txn: TxnKey, commands: &mut Vec<Command>) {
        self.transactions.all.entry(txn).and_modify(|transaction| transaction.waiting -= 1);
        self.try_end(txn, commands);
    }

    pub(crate) fn declared(&mut self, tag: u64, txn: TxnNo, commands: &mut Vec<Command>) {
        self.transactions
            .all
            .entry(TxnKey(tag))
            .and_modify(|transaction| transaction.state = State::Open(txn));
        self.try_end(TxnKey(tag), commands);
        self.advance_all(commands);
    }

    /// Ends a transaction if its client wants that. A commit waits behind its messages.
    fn try_end(&mut self, key: TxnKey, commands: &mut Vec<Command>) {
        let Some(transaction) = self.transactions.all.get_mut(&key) else { return };
        let Some((end, _)) = transaction.end else { return };
        let commits = end == TxnEnd::Commit && transaction.failed.is_none();
        let (conn, link, tag) = (self.conn, Transactions::LINK, key.0);
        match transaction.state {
            State::Beginning | State::Ending => {}
            _ if commits && transaction.waiting > 0 => {}
            State::Unknown if commits => drop(self.prepare(key, commands)),
            State::Unknown => self.conclude(key, None, commands),
            State::Open(txn) if commits => {
                transaction.state = State::Ending;
                let accepted = transaction
                    .consumers
                    .iter()
                    .flat_map(|&consumer| self.consumers.enlisted(consumer, key))
                    .collect();
                let commit =
                    Box::new(Commit { conn, link, tag, txn, accepted, number: transaction.number.take() });
                commands.push(Command::Commit(commit));
            }
            State::Open(txn) => {
                transaction.state = State::Ending;
                commands.push(Command::Discharge { conn, link, tag, txn, end: TxnEnd::RollBack });
            }
        }
    }

    /// The engine has answered the end of a transaction, or refused its begin.
    pub(crate) fn transaction_ended(&mut self, tag: u64, outcome: &Publication, commands: &mut Vec<Command>) {
        let key = TxnKey(tag);
        let fault =
            if let Publication::Refused(refusal) = outcome { Some(Fault::from(&**refusal)) } else { None };
        match (self.transactions.all.get_mut(&key), fault) {
            (Some(transaction), Some(fault)) if transaction.state == State::Beginning => {
                transaction.state = State::Unknown;
                self.transactions.spoil(key, &fault);
                self.try_end(key, commands);
                self.advance_all(commands);
            }
            (_, fault) => self.conclude(key, fault, commands),
        }
    }

    fn conclude(&mut self, key: TxnKey, refused: Option<Fault>, commands: &mut Vec<Command>) {
        let Some(Transaction { consumers, failed, end: Some((end, receipt)), .. }) =
            self.transactions.all.remove(&key)
        else {
            return;
        };
        let fault = failed.or(refused).filter(|_| end == TxnEnd::Commit);
        for consumer in consumers {
            self.release_enlisted(consumer, key, end == TxnEnd::Commit && fault.is_none(), commands);
        }
        self.finish(receipt, fault.as_ref());
    }
}
