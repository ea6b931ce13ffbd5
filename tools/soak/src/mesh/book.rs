//! What a queue in a network promises: whatever was confirmed to a producer is received, and nobody gets a message that another
//! consumer has, or that was accepted for good. No order is promised, since messages take several ways.

use std::collections::{BTreeMap, BTreeSet};

use crate::books::Violation;

/// A message: its producer, and its number there.
pub(super) type Name = (usize, u64);

/// The book of one queue.
#[derive(Debug, Default)]
pub(super) struct Book {
    /// Confirmed to the producer, and not received yet.
    owed: BTreeSet<Name>,
    received: BTreeSet<Name>,
    /// Accepted, and the broker has confirmed that.
    finished: BTreeSet<Name>,
    /// With which consumer a message is.
    with: BTreeMap<Name, usize>,
    pub(super) confirmed: u64,
    pub(super) deliveries: u64,
    pub(super) redeliveries: u64,
}

impl Book {
    /// A broker has confirmed a message to its producer.
    pub(super) fn confirmed(&mut self, message: Name) {
        self.confirmed += 1;
        if !self.received.contains(&message) {
            self.owed.insert(message);
        }
    }

    /// A consumer has received a message.
    ///
    /// # Errors
    /// [`Violation`] if it was accepted for good, or another consumer has it.
    pub(super) fn received(&mut self, message: Name, consumer: usize) -> Result<(), Violation> {
        self.deliveries += 1;
        let (sender, number) = message;
        if self.finished.contains(&message) {
            let text =
                format!("message {number} of producer {sender} came again after it was accepted for good");
            return Err(Violation::new(text));
        }
        if let Some(other) = self.with.insert(message, consumer) {
            let text = format!(
                "message {number} of producer {sender} came to consumer {consumer} while consumer {other} had it"
            );
            return Err(Violation::new(text));
        }
        self.owed.remove(&message);
        self.redeliveries += u64::from(!self.received.insert(message));
        Ok(())
    }

    /// The broker has confirmed that a message was accepted.
    pub(super) fn finished(&mut self, message: Name) {
        self.with.remove(&message);
        self.finished.insert(message);
    }

    /// A consumer has left, or was cut off: what it had may come to others.
    pub(super) fn left(&mut self, consumer: usize) {
        self.with.retain(|_, with| *with != consumer);
    }

    /// Messages that were confirmed and not received yet.
    pub(super) fn owed(&self) -> usize {
        self.owed.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_lost_or_doubled_is_noticed() {
        let mut book = Book::default();
        book.confirmed((0, 1));
        book.confirmed((0, 2));
        assert_eq!(book.owed(), 2);
        book.received((0, 1), 5).unwrap();
        assert!(book.received((0, 1), 6).is_err(), "two consumers have it");
        book.left(6);
        book.received((0, 1), 5).unwrap();
        book.finished((0, 1));
        assert!(book.received((0, 1), 5).is_err(), "it was accepted");
        assert_eq!((book.owed(), book.redeliveries), (1, 1));
        book.received((0, 3), 5).unwrap();
        book.confirmed((0, 3));
        assert_eq!(book.owed(), 1);
    }
}
