//! A message is there exactly as long as a store or a transaction holds it. What a transaction has taken is with nobody else
//! meanwhile.

use super::Violation;
use crate::client::{Held, Place};
use crate::transaction::Transaction;
use std::collections::BTreeSet;

const RULE: &str = "messages are held";

/// What open transactions have taken from queues.
#[derive(Debug, Default)]
pub struct Enlisted {
    taken: BTreeSet<(Place, u64)>,
    /// Nothing is certain any more.
    off: bool,
}

impl Enlisted {
    /// A delivery was accepted in a transaction.
    pub fn add(&mut self, place: &Place, held: &Held) {
        // Consumers of other places may have lost it to another one without knowing.
        if matches!(place, Place::Queue(_)) && !self.off {
            self.taken.insert((place.clone(), held.number));
        }
    }

    /// A transaction ends, or may have ended.
    pub fn end(&mut self, transaction: &Transaction) {
        for (_, place, held) in &transaction.takes {
            self.taken.remove(&(place.clone(), held.number));
        }
    }

    /// The broker has forgotten all transactions, or may give back what they took.
    pub fn clear(&mut self) {
        self.taken.clear();
    }

    /// From now on links may be lost without their clients' knowledge.
    pub fn give_up(&mut self) {
        self.off = true;
        self.clear();
    }

    /// Whether links may be lost without their clients' knowledge.
    #[must_use]
    pub const fn is_off(&self) -> bool {
        self.off
    }

    /// Checks a message that came from a queue.
    ///
    /// # Errors
    /// The broken promise.
    pub fn check_delivered(&self, place: &Place, number: u64) -> Result<(), Violation> {
        if self.taken.contains(&(place.clone(), number)) {
            let text = format!("message {number} of {place:?} comes while an open transaction has taken it");
            return Err(Violation::new(RULE, text));
        }
        Ok(())
    }
}

/// Checks how many messages are held once all stores are empty and no transaction is open.
///
/// # Errors
/// The broken promise.
pub fn check_empty(messages: usize, bytes: u64) -> Result<(), Violation> {
    if (messages, bytes) == (0, 0) {
        return Ok(());
    }
    Err(Violation::new(RULE, format!("nobody holds a message, and {messages} with {bytes} bytes are there")))
}
