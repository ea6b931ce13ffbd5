//! What every stream of messages was promised: what its broker confirmed reaches the consumer at the other end, once, and
//! in the order in which it was sent.
//!
//! Producers send nothing twice. So the numbers of one sender only rise, and a message may be missing only if its sender was
//! never told that it was taken.

use std::collections::BTreeSet;

use crate::books::Violation;

/// Producers of one stream.
pub(super) const SENDERS: usize = 2;

/// The book of one stream.
#[derive(Debug, Default)]
pub(super) struct Stream {
    senders: [Sender; SENDERS],
    pub(super) confirmed: u64,
    pub(super) deliveries: u64,
    pub(super) redeliveries: u64,
}

/// What one producer sent, and what came of it.
#[derive(Debug, Default)]
struct Sender {
    /// Confirmed to the producer, and not received yet.
    owed: BTreeSet<u64>,
    /// The highest number that was received.
    received: u64,
    /// Lower numbers that were not received.
    skipped: BTreeSet<u64>,
    /// The highest number whose acceptance was confirmed to the consumer.
    finished: u64,
    /// The highest number that was received on the present connection.
    latest: u64,
}

impl Stream {
    fn sender(&mut self, sender: usize) -> Result<&mut Sender, Violation> {
        let known = self.senders.get_mut(sender);
        known.ok_or_else(|| Violation::new(format!("a message came from sender {sender}, whom nobody knows")))
    }

    /// The broker has confirmed a message to its producer.
    ///
    /// # Errors
    /// [`Violation`] if later ones were received before it.
    pub(super) fn confirmed(&mut self, sender: usize, number: u64) -> Result<(), Violation> {
        self.confirmed += 1;
        let sender = self.sender(sender)?;
        if sender.skipped.contains(&number) {
            let text = format!("message {number} was confirmed, but message {} came first", sender.received);
            return Err(Violation::new(text));
        }
        if number > sender.received {
            sender.owed.insert(number);
        }
        Ok(())
    }

    /// The consumer has a new connection: what it had not accepted comes again.
    pub(super) fn attached(&mut self) {
        self.senders.iter_mut().for_each(|sender| sender.latest = 0);
    }

    /// The consumer has received a message.
    ///
    /// # Errors
    /// [`Violation`] if it comes again, too late, or others before it are missing.
    pub(super) fn received(&mut self, of: usize, number: u64) -> Result<(), Violation> {
        self.deliveries += 1;
        let sender = self.sender(of)?;
        let wrong = |text: String| Err(Violation::new(format!("message {number} of sender {of} {text}")));
        if number <= sender.finished {
            return wrong(format!("came again, after number {} was accepted for good", sender.finished));
        }
        if number <= sender.latest {
            return wrong(format!("came behind message {}: doubled, or out of order", sender.latest));
        }
        sender.latest = number;
        if sender.skipped.contains(&number) {
            return wrong(format!("came behind message {}: out of order", sender.received));
        }
        if number <= sender.received {
            self.redeliveries += 1;
            return Ok(());
        }
        if let Some(missing) = sender.owed.range(..number).next() {
            return wrong(format!(
                "came, but message {missing} did not, which was confirmed: it is lost or late"
            ));
        }
        sender.owed.remove(&number);
        sender.skipped.extend(sender.received + 1..number);
        sender.received = number;
        Ok(())
    }

    /// The broker has confirmed that a message was accepted.
    ///
    /// # Errors
    /// [`Violation`] for a sender that there is not.
    pub(super) fn finished(&mut self, sender: usize, number: u64) -> Result<(), Violation> {
        let sender = self.sender(sender)?;
        sender.finished = sender.finished.max(number);
        Ok(())
    }

    /// Messages that were confirmed and not received yet.
    pub(super) fn owed(&self) -> usize {
        self.senders.iter().map(|sender| sender.owed.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Letters are events: `c` confirmed, `r` received, `f` finished, `a` the consumer attaches.
    fn play(events: &str) -> Result<Stream, Violation> {
        let mut stream = Stream::default();
        for event in events.split(' ') {
            let (what, number) = event.split_at(1);
            let number = number.parse().unwrap_or(0);
            match what {
                "c" => stream.confirmed(0, number)?,
                "r" => stream.received(0, number)?,
                "f" => stream.finished(0, number)?,
                _ => stream.attached(),
            }
        }
        Ok(stream)
    }

    #[test]
    fn a_sound_history_is_none_of_a_violation() {
        for sound in ["c1 c2 r1 r2 f1 f2", "r1 c1 r3 c3 f3", "c1 c2 r1 r2 a r1 r2 f2 a r3", "c1 r1 r2 a r2"] {
            assert_eq!(play(sound).expect(sound).owed(), 0, "{sound}");
        }
        assert_eq!(play("c1 c2 r1").expect("it is sound").owed(), 1);
    }

    #[test]
    fn what_is_lost_doubled_or_late_is_a_violation() {
        for broken in ["c1 r2", "r2 c1", "r1 r1", "r1 r2 a r1 r2 r1", "r1 f1 a r1", "r2 a r1", "r1 r2 r1"] {
            assert!(play(broken).is_err(), "{broken}");
        }
    }
}
