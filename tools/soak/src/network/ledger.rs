//! The ledger of one queue: from what its clients saw, it finds lost, duplicated, reordered and unexpected messages.
//!
//! A message may be missing only if its producer got no confirm. It may be delivered again only after its consumer has
//! disconnected, and never after its acknowledgement was confirmed.

use std::collections::{BTreeMap, BTreeSet};

use crate::books::Violation;

/// A message. Order is checked within a sequence: the messages of one producer, or of one of its groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Id {
    pub(super) sequence: u64,
    /// Rises within the sequence, from 1, possibly with gaps.
    pub(super) number: u64,
}

/// The order that a queue promises within a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// Messages take several routes.
    None,
    /// Each redelivery is flagged, and the deliveries without the flag are in order.
    UnlessFlagged,
    /// All deliveries are in order. Only a new connection may start again at an earlier message.
    Strict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Sent,
    HeldBy(usize),
    /// Its consumer has disconnected.
    Released,
    /// The broker has confirmed its acknowledgement.
    Acknowledged,
}

#[derive(Debug, Default)]
struct Sequence {
    states: BTreeMap<u64, State>,
    /// Confirmed to the producer, and not received yet.
    owed: BTreeSet<u64>,
    /// The highest number among the deliveries that must be in order.
    highest: u64,
    highest_acknowledged: u64,
    /// The last number that each consumer got on its present connection.
    last_by_consumer: BTreeMap<usize, u64>,
}

impl Sequence {
    /// Checks a delivery against [`Order::Strict`]; what is wrong with it.
    fn check_strict(&mut self, number: u64, consumer: usize, is_first: bool) -> Result<(), String> {
        let last = self.last_by_consumer.insert(consumer, number).unwrap_or(0);
        let earlier = last.max(if is_first { self.highest } else { self.highest_acknowledged });
        if number < earlier {
            return Err(format!("is out of order: it came after {earlier}"));
        }
        if let Some(missing) = self.owed.range(..number).next() {
            return Err(format!(
                "came before the confirmed message {missing}, which is lost or out of order"
            ));
        }
        self.highest = self.highest.max(number);
        Ok(())
    }
}

/// The history of one queue.
#[derive(Debug)]
pub(super) struct Ledger {
    order: Order,
    sequences: BTreeMap<u64, Sequence>,
    pub(super) confirmed: u64,
    pub(super) deliveries: u64,
    pub(super) redeliveries: u64,
}

fn violation(id: Id, text: &str) -> Violation {
    Violation::new(format!("message {} of sequence {} {text}", id.number, id.sequence))
}

impl Ledger {
    pub(super) const fn new(order: Order) -> Self {
        Self { order, sequences: BTreeMap::new(), confirmed: 0, deliveries: 0, redeliveries: 0 }
    }

    fn sequence(&mut self, id: Id) -> &mut Sequence {
        self.sequences.entry(id.sequence).or_default()
    }

    /// A producer sends a message, possibly again.
    pub(super) fn sent(&mut self, id: Id) {
        self.sequence(id).states.entry(id.number).or_insert(State::Sent);
    }

    /// A broker has confirmed a message to its producer.
    pub(super) fn confirmed(&mut self, id: Id) -> Result<(), Violation> {
        self.confirmed += 1;
        let is_strict = self.order == Order::Strict;
        let sequence = self.sequence(id);
        if sequence.states.get(&id.number) != Some(&State::Sent) {
            return Ok(());
        }
        if is_strict && id.number < sequence.highest {
            return Err(violation(id, &format!("is lost or out of order: {} came first", sequence.highest)));
        }
        sequence.owed.insert(id.number);
        Ok(())
    }

    /// A consumer got a message. It `is_flagged` if the broker says that it may have been delivered before.
    pub(super) fn received(&mut self, id: Id, consumer: usize, is_flagged: bool) -> Result<(), Violation> {
        let order = self.order;
        let sequence = self.sequence(id);
        let is_first = match sequence.states.insert(id.number, State::HeldBy(consumer)) {
            None => return Err(violation(id, "is unexpected: it was never sent")),
            Some(State::Acknowledged) => {
                return Err(violation(id, "is a duplicate: its acknowledgement was confirmed"));
            }
            Some(State::HeldBy(other)) => {
                return Err(violation(id, &format!("is a duplicate: consumer {other} still has it")));
            }
            Some(state) => state == State::Sent,
        };
        sequence.owed.remove(&id.number);
        match order {
            Order::Strict => {
                sequence.check_strict(id.number, consumer, is_first).map_err(|text| violation(id, &text))?;
            }
            Order::UnlessFlagged if !is_flagged => {
                if !is_first {
                    return Err(violation(id, "is a duplicate without the redelivery flag"));
                }
                if id.number < sequence.highest {
                    return Err(violation(
                        id,
                        &format!("is out of order: it came after {}", sequence.highest),
                    ));
                }
                sequence.highest = id.number;
            }
            Order::UnlessFlagged | Order::None => {}
        }
        self.deliveries += 1;
        self.redeliveries += u64::from(!is_first);
        Ok(())
    }

    /// The broker has confirmed the acknowledgement of a message.
    pub(super) fn acknowledged(&mut self, id: Id) {
        let sequence = self.sequence(id);
        sequence.states.insert(id.number, State::Acknowledged);
        sequence.highest_acknowledged = sequence.highest_acknowledged.max(id.number);
    }

    /// A consumer has lost or is closing its connection, so its messages may be delivered again.
    pub(super) fn disconnected(&mut self, consumer: usize) {
        for sequence in self.sequences.values_mut() {
            sequence.last_by_consumer.remove(&consumer);
            let held = sequence.states.values_mut().filter(|state| **state == State::HeldBy(consumer));
            held.for_each(|state| *state = State::Released);
        }
    }

    /// The number of messages that were confirmed and not received yet.
    pub(super) fn owed(&self) -> usize {
        self.sequences.values().map(|sequence| sequence.owed.len()).sum()
    }

    /// Checks that every confirmed message was received.
    pub(super) fn check_complete(&self) -> Result<(), Violation> {
        let first = |(&sequence, it): (&u64, &Sequence)| Some(Id { sequence, number: *it.owed.first()? });
        match self.sequences.iter().find_map(first) {
            Some(id) => Err(violation(id, &format!("is lost, as the first of {}", self.owed()))),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Messages 1 to 3 were sent. The events are `c` confirmed, `r` received, `R` received with the flag, `o` received by another
    /// consumer, `a` acknowledged, and `d` the first consumer disconnects.
    fn play(order: Order, events: &str) -> Result<Ledger, Violation> {
        let mut ledger = Ledger::new(order);
        [1, 2, 2, 3].into_iter().for_each(|number| ledger.sent(Id { sequence: 0, number }));
        for (event, number) in events.split(' ').map(|event| event.split_at(1)) {
            let id = Id { sequence: 0, number: number.parse().unwrap_or(0) };
            match event {
                "c" => ledger.confirmed(id)?,
                "r" | "R" => ledger.received(id, 0, event == "R")?,
                "o" => ledger.received(id, 1, false)?,
                "a" => ledger.acknowledged(id),
                _ => ledger.disconnected(0),
            }
        }
        Ok(ledger)
    }

    fn verdict(order: Order, events: &str) -> String {
        let checked = play(order, events).and_then(|ledger| ledger.check_complete());
        checked.map_or_else(|violation| violation.to_string(), |()| "sound".to_owned())
    }

    #[test]
    fn a_sound_history_is_none_of_a_violation() {
        for sound in [
            "c1 c2 r1 r2 a1 a2",
            "r1 c1 r3 c3 a3",
            "c1 c2 r1 r2 d r1 r2 a2 d r3",
            "c1 r1 r2 d r2",
            "r1 d o1 o2",
        ] {
            assert_eq!(verdict(Order::Strict, sound), "sound", "{sound}");
        }
        assert_eq!(play(Order::Strict, "c1 c2 r1").unwrap().owed(), 1);
    }

    #[test]
    fn what_is_lost_doubled_or_late_is_a_violation() {
        for broken in [
            "c1 r2",
            "r2 c1",
            "r1 r1",
            "r1 r2 d r1 r2 r1",
            "r1 a1 d r1",
            "r2 d r1",
            "r1 r2 r1",
            "r1 r2 d r2 r1",
            "r1 r2 a2 d r1",
            "r2 o1",
        ] {
            assert!(play(Order::Strict, broken).is_err(), "{broken}");
        }
    }

    #[test]
    fn what_is_lost_or_doubled_is_noticed() {
        assert_eq!(verdict(Order::None, "c1 c2 r2 d o2 o1 o3 c3"), "sound");
        for (history, kind) in [("r1 o1", "duplicate"), ("r1 a1 r1", "duplicate"), ("c1 c2 r2", "lost")] {
            assert!(verdict(Order::None, history).contains(kind), "{history}");
        }
        let ledger = play(Order::None, "c1 c2 r1 d r1 a1").unwrap();
        assert_eq!((ledger.owed(), ledger.redeliveries), (1, 1));
    }

    #[test]
    fn each_way_of_being_no_queue_is_named() {
        for (history, kind) in [
            ("c1 c2 r1 r2", "sound"),
            ("c1 c2 r1 r2 a1 d R2 r3", "sound"),
            ("c1 c2 r2 R1", "sound"),
            ("c1 c2 r1 r3", "lost"),
            ("r1 d r1", "duplicate"),
            ("r1 a1 d R1", "duplicate"),
            ("r2 r1", "order"),
            ("r4", "unexpected"),
        ] {
            assert!(verdict(Order::UnlessFlagged, history).contains(kind), "{history}");
        }
    }
}
