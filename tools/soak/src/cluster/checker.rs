//! The queue checker: from what one producer and one consumer saw, whether their queue was a queue.
//!
//! The producer numbers its messages from 1, and sends each one until it is confirmed. A message is *unexpected* if it was never sent,
//! *lost* if it was confirmed and never came, and *doubled* if it came again without the flag, or after its acknowledgement was confirmed.
//! Messages that come without the flag must come in order.

use crate::books::Violation;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Sent,
    Received,
    Finished,
}

/// The history of one queue.
#[derive(Debug, Default)]
pub(super) struct Checker {
    fates: Vec<Fate>,
    /// All messages up to this one are confirmed.
    pub(super) confirmed: u64,
    /// Messages that came at least once.
    pub(super) received: u64,
    pub(super) redeliveries: u64,
    /// The latest message that came without the flag.
    latest: u64,
}

impl Checker {
    /// The producer sends a message, perhaps again.
    pub(super) fn sent(&mut self, number: u64) {
        if number > self.fates.len() as u64 {
            self.fates.push(Fate::Sent);
        }
    }

    fn fate(&mut self, number: u64) -> Result<&mut Fate, Violation> {
        let fate = usize::try_from(number).ok().and_then(|number| self.fates.get_mut(number.checked_sub(1)?));
        fate.ok_or_else(|| Violation::new(format!("unexpected: message {number} was never sent")))
    }

    /// The consumer got a message; `flagged` if the broker says that it may have been delivered before.
    pub(super) fn came(&mut self, number: u64, flagged: bool) -> Result<(), Violation> {
        let wrong = |kind, text: &str| Err(Violation::new(format!("{kind}: message {number} came {text}")));
        match (std::mem::replace(self.fate(number)?, Fate::Received), flagged) {
            (Fate::Finished, _) => return wrong("doubled", "after its acknowledgement was confirmed"),
            (Fate::Received, false) => return wrong("doubled", "again without the flag"),
            (Fate::Received, true) => self.redeliveries += 1,
            (Fate::Sent, false) if number < self.latest => {
                return wrong("out of order", &format!("behind {}", self.latest));
            }
            (Fate::Sent, _) => self.received += 1,
        }
        if !flagged {
            self.latest = number;
        }
        Ok(())
    }

    /// The broker has confirmed the acknowledgement of a message.
    pub(super) fn finished(&mut self, number: u64) -> Result<(), Violation> {
        self.fate(number).map(|fate| *fate = Fate::Finished)
    }

    /// Checks that all confirmed messages came.
    pub(super) fn check_end(&self) -> Result<(), Violation> {
        match (1..=self.confirmed).zip(&self.fates).find(|(_, fate)| **fate == Fate::Sent) {
            Some((number, _)) => {
                Err(Violation::new(format!("lost: message {number} was confirmed, and never came")))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of three messages two are confirmed. `r` came, `R` came with the flag, `f` is finished.
    fn play(events: &str) -> Result<(), Violation> {
        let mut checker = Checker { confirmed: 2, ..Checker::default() };
        [1, 2, 2, 3].into_iter().for_each(|number| checker.sent(number));
        for (what, number) in events.split(' ').map(|event| event.split_at(1)) {
            let number = number.parse().expect("a number");
            if what == "f" { checker.finished(number) } else { checker.came(number, what == "R") }?;
        }
        checker.check_end()
    }

    #[test]
    fn each_way_of_being_no_queue_is_named() {
        for sound in ["r1 r2", "r1 r2 f1 R2 r3", "r2 R1"] {
            assert!(play(sound).is_ok(), "{sound}");
        }
        let broken = [
            ("r1 r3", "lost"),
            ("r1 r1", "doubled"),
            ("r1 f1 R1", "doubled"),
            ("r2 r1", "order"),
            ("r4", "unexpected"),
        ];
        for (history, kind) in broken {
            assert!(play(history).is_err_and(|found| found.to_string().contains(kind)), "{history}");
        }
    }
}
