//! A transaction is there whole or not at all, after any crash: all of it becomes true in one step, and nothing before its
//! client has committed it (TX-1 to TX-3).

use super::Violation;
use super::delivery::may_repeat;
use crate::client::Place;
use crate::ledger::Ledger;
use crate::messages::Messages;
use crate::transaction::Transaction;
use postroad_model::id::BodyId;
use postroad_record::Record;
use std::collections::{BTreeMap, BTreeSet};

const RULE: &str = "transactions are atomic";

/// What the clients of all transactions have said.
#[derive(Debug, Default)]
pub struct Transactions {
    /// The transaction of each message that was sent in one, until that becomes true.
    of_message: BTreeMap<u64, u64>,
    /// Those that their clients have committed, until they become true.
    committed: BTreeMap<u64, Transaction>,
}

impl Transactions {
    /// A message is sent in a transaction.
    pub fn note_put(&mut self, transaction: u64, message: u64) {
        self.of_message.insert(message, transaction);
    }

    /// A client commits.
    pub fn note_commit(&mut self, transaction: Transaction) {
        self.committed.insert(transaction.number, transaction);
    }

    /// Checks the records of a step, after all of them are applied.
    ///
    /// # Errors
    /// The broken promise.
    pub fn check_step(
        &mut self,
        ledger: &Ledger,
        messages: &Messages,
        step: &[Record],
    ) -> Result<(), Violation> {
        if self.of_message.is_empty() && self.committed.is_empty() {
            return Ok(());
        }
        let stored = |record: &Record| match record {
            Record::Stored { event, .. } | Record::Scheduled { event, .. } => Some(event.body),
            _ => None,
        };
        let bodies: BTreeSet<BodyId> = step.iter().filter_map(stored).collect();
        let stored = bodies.iter().filter_map(|body| ledger.bodies.get(body));
        let touched: BTreeSet<u64> =
            stored.filter_map(|message| self.of_message.get(message).copied()).collect();
        for number in touched {
            let Some(transaction) = self.committed.remove(&number) else {
                let text = format!("a message of transaction {number} is stored, which nobody has committed");
                return Err(Violation::new(RULE, text));
            };
            self.of_message.retain(|_, transaction| *transaction != number);
            check_whole(ledger, messages, &transaction)?;
        }
        Ok(())
    }
}

/// All that goes to disk of a transaction has happened by now.
fn check_whole(ledger: &Ledger, messages: &Messages, transaction: &Transaction) -> Result<(), Violation> {
    let number = transaction.number;
    for (message, name) in &transaction.puts {
        let Some(store) = ledger.named(name).filter(|store| !store.keeps_by_interest()) else { continue };
        let is_durable = messages.get(*message).is_some_and(|sent| sent.durable);
        let fate = store.fates.get(message).copied().unwrap_or_default();
        if store.keeps_on_disk(is_durable) && fate.stored.max(fate.scheduled) == 0 {
            let text = format!("transaction {number} is stored in part: '{name}' lacks message {message}");
            return Err(Violation::new(RULE, text));
        }
    }
    for (_, place, held) in &transaction.takes {
        let Place::Queue(name) = place else { continue };
        let is_unique = messages.get(held.number).is_some_and(|sent| !sent.resent) && !may_repeat(name);
        let Some(store) = ledger.named(name).filter(|_| is_unique) else { continue };
        if store.events.values().any(|event| event.number == held.number) {
            let text = format!("transaction {number} is stored in part: '{name}' still has {}", held.number);
            return Err(Violation::new(RULE, text));
        }
    }
    Ok(())
}

/// Checks what a client is told of the transaction that it committed: a refused message keeps it from that (TX-3).
///
/// # Errors
/// The broken promise.
pub fn check_answer(transaction: &Transaction, committed: bool) -> Result<(), Violation> {
    if committed && transaction.refused {
        let text =
            format!("transaction {} is committed without a message that was refused", transaction.number);
        return Err(Violation::new(RULE, text));
    }
    Ok(())
}
