//! The consumers of a queue in the order of their turns (SH-3): the highest priority first, in one priority a ring in
//! attach order. Those without window cost nothing.

use crate::command::ConsumerKey;
use crate::queue::idle::IdleSelectors;
use postroad_model::id::EventId;
use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Where a consumer stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Turn {
    priority: Reverse<i32>,
    /// Rises with each attach.
    number: u64,
}

/// All consumers of a queue.
#[derive(Debug, Default)]
pub(crate) struct Rings {
    rings: BTreeMap<Reverse<i32>, Ring>,
    attached: u64,
    /// Those that want all messages for themselves. The first one gets them (OW-6).
    exclusive: BTreeSet<Turn>,
}

#[derive(Debug, Default)]
struct Ring {
    all: BTreeMap<u64, ConsumerKey>,
    /// Those that have window.
    open: BTreeMap<u64, ConsumerKey>,
    /// Where the next turn begins.
    next: u64,
    /// Present while it has several consumers, once one of them has come with a selector that can be indexed.
    idle: Option<Box<RefCell<IdleSelectors>>>,
}

/// The consumers of one priority.
#[derive(Clone, Copy)]
pub(crate) struct RingView<'a> {
    priority: Reverse<i32>,
    ring: &'a Ring,
}

impl<'a> RingView<'a> {
    /// The consumers with window, in the order of their turns.
    pub(crate) fn in_turn(self) -> impl Iterator<Item = (Turn, ConsumerKey)> + 'a {
        self.in_turn_among(&self.ring.open)
    }

    /// Some of its consumers, in the order of their turns.
    pub(super) fn in_turn_among(
        self,
        consumers: &BTreeMap<u64, ConsumerKey>,
    ) -> impl Iterator<Item = (Turn, ConsumerKey)> + use<'_> {
        let (priority, next) = (self.priority, self.ring.next);
        // Mostly somebody is found before the ring begins anew, so that is looked up only then.
        let anew = std::iter::once(consumers).flat_map(move |consumers| consumers.range(..next));
        consumers
            .range(next..)
            .chain(anew)
            .map(move |(&number, &consumer)| (Turn { priority, number }, consumer))
    }

    pub(super) fn idle_selectors(self) -> Option<&'a RefCell<IdleSelectors>> {
        self.ring.idle.as_deref()
    }

    pub(super) const fn turn(self, number: u64) -> Turn {
        Turn { priority: self.priority, number }
    }

    pub(super) fn consumer(self, turn: Turn) -> ConsumerKey {
        self.ring.all[&turn.number]
    }

    /// A consumer, if it has window.
    pub(super) fn open(self, turn: Turn) -> Option<ConsumerKey> {
        self.ring.open.get(&turn.number).copied()
    }
}

/// The rings of a queue that has one consumer, in their shortest form.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lone {
    pub(crate) consumer: ConsumerKey,
    priority: Reverse<i32>,
    number: u64,
    is_open: bool,
    next: u64,
    attached: u64,
}

impl From<Lone> for Rings {
    fn from(Lone { consumer, priority, number, is_open, next, attached }: Lone) -> Self {
        let (mut rings, mut ring) = (BTreeMap::new(), Ring { next, ..Ring::default() });
        ring.all.insert(number, consumer);
        if is_open {
            ring.open.insert(number, consumer);
        }
        rings.insert(priority, ring);
        Self { rings, attached, exclusive: BTreeSet::new() }
    }
}

impl Turn {
    /// The consumer's priority.
    pub(crate) const fn priority(self) -> i32 {
        self.priority.0
    }

    /// The consumer's number in its ring.
    pub(super) const fn number(self) -> u64 {
        self.number
    }
}

impl Rings {
    /// The consumers with window that have the highest priority, in turn and without end.
    pub(crate) fn round_and_round(&self) -> impl Iterator<Item = (Turn, ConsumerKey)> {
        let highest = self.rings.iter().find(|(_, ring)| !ring.open.is_empty());
        highest.into_iter().flat_map(|(&priority, ring)| {
            let turns = ring.open.range(ring.next..).chain(ring.open.iter().cycle());
            turns.map(move |(&number, &consumer)| (Turn { priority, number }, consumer))
        })
    }

    /// How many consumers with window have the priority of this turn.
    pub(crate) fn open_beside(&self, turn: Turn) -> u64 {
        self.rings.get(&turn.priority).map_or(0, |ring| ring.open.len() as u64)
    }

    /// Adds a consumer behind those of its priority.
    pub(crate) fn attach(&mut self, consumer: ConsumerKey, priority: i32) -> Turn {
        self.attached += 1;
        let turn = Turn { priority: Reverse(priority), number: self.attached };
        self.rings.entry(turn.priority).or_default().all.insert(turn.number, consumer);
        turn
    }

    /// A consumer has a selector that can be indexed.
    pub(crate) fn index_selectors(&mut self, turn: Turn) {
        if let Some(ring) = self.rings.get_mut(&turn.priority).filter(|ring| ring.all.len() > 1) {
            ring.idle.get_or_insert_with(|| Box::new(RefCell::new(IdleSelectors::new(ring.open.clone()))));
        }
    }

    /// Whether a consumer is an idle selector, and has skipped a message together with the others.
    pub(crate) fn has_passed_idly(&self, turn: Turn, level: u8, id: EventId) -> bool {
        let idle = self.rings.get(&turn.priority).and_then(|ring| ring.idle.as_deref()).map(RefCell::borrow);
        idle.is_some_and(|idle| idle.has(turn.number) && idle.cursor.has_passed(level, id))
    }

    /// Orders the consumers of one priority by their turns.
    pub(super) fn rank(&self, turn: Turn) -> u64 {
        turn.number.wrapping_sub(self.rings.get(&turn.priority).map_or(0, |ring| ring.next))
    }

    /// A consumer wants all messages for itself.
    pub(crate) fn make_exclusive(&mut self, turn: Turn) {
        self.exclusive.insert(turn);
    }

    /// Whether a consumer wants all messages for itself.
    pub(crate) fn has_exclusive(&self) -> bool {
        !self.exclusive.is_empty()
    }

    /// Removes a consumer.
    pub(crate) fn detach(&mut self, turn: Turn) {
        self.exclusive.remove(&turn);
        let Some(ring) = self.rings.get_mut(&turn.priority) else { return };
        ring.all.remove(&turn.number);
        ring.open.remove(&turn.number);
        if ring.all.len() < 2 {
            ring.idle = None;
        } else if let Some(idle) = &mut ring.idle {
            idle.get_mut().leave(turn.number, None);
        }
        if ring.all.is_empty() {
            self.rings.remove(&turn.priority);
        }
    }

    /// A consumer has window, or has none.
    pub(crate) fn set_open(&mut self, turn: Turn, open: bool) {
        let Some(ring) = self.rings.get_mut(&turn.priority) else { return };
        if !open {
            ring.open.remove(&turn.number);
        } else if let Some(&consumer) = ring.all.get(&turn.number) {
            ring.open.insert(turn.number, consumer);
        }
        if let Some(idle) = &mut ring.idle {
            idle.get_mut().set_open(turn.number, ring.open.get(&turn.number).copied());
        }
    }

    /// A consumer had its turn.
    pub(crate) fn served(&mut self, turn: Turn) {
        if let Some(ring) = self.rings.get_mut(&turn.priority) {
            ring.next = turn.number + 1;
        }
    }

    /// The consumer, if there is exactly one.
    pub(crate) fn lone(&self) -> Option<Lone> {
        let (&priority, ring) =
            self.rings.first_key_value().filter(|_| self.rings.len() == 1 && !self.has_exclusive())?;
        let (&number, &consumer) = ring.all.first_key_value().filter(|_| ring.all.len() == 1)?;
        let (is_open, next, attached) = (!ring.open.is_empty(), ring.next, self.attached);
        Some(Lone { consumer, priority, number, is_open, next, attached })
    }

    /// Whether there is no consumer.
    pub(crate) fn is_empty(&self) -> bool {
        self.rings.is_empty()
    }

    /// All consumers, highest priority first.
    pub(crate) fn all(&self) -> impl Iterator<Item = ConsumerKey> + '_ {
        self.rings.values().flat_map(|ring| ring.all.values().copied())
    }

    /// The one consumer of an exclusive queue that is served, if it has window (QU-3).
    pub(crate) fn active(&self) -> Option<(Turn, ConsumerKey)> {
        let (turn, ring, consumer) = self.first_in_ring()?;
        ring.open.contains_key(&turn.number).then_some((turn, consumer))
    }

    /// The same, whether it has window or not.
    pub(crate) fn first(&self) -> Option<(Turn, ConsumerKey)> {
        self.first_in_ring().map(|(turn, _, consumer)| (turn, consumer))
    }

    fn first_in_ring(&self) -> Option<(Turn, &Ring, ConsumerKey)> {
        if let Some(&turn) = self.exclusive.first() {
            let ring = self.rings.get(&turn.priority)?;
            return Some((turn, ring, *ring.all.get(&turn.number)?));
        }
        let (&priority, ring) = self.rings.first_key_value()?;
        let (&number, &consumer) = ring.all.first_key_value()?;
        Some((Turn { priority, number }, ring, consumer))
    }

    /// How many of the consumers' priorities are higher than this one.
    pub(crate) fn priorities_above(&self, priority: i32) -> usize {
        self.rings.range(..Reverse(priority)).count()
    }

    /// The consumers of each priority, highest first.
    pub(crate) fn by_priority(&self) -> impl Iterator<Item = RingView<'_>> {
        self.rings.iter().map(|(&priority, ring)| RingView { priority, ring })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn consumer(index: u32) -> ConsumerKey {
        ConsumerKey { index, generation: 0 }
    }

    fn order(rings: &Rings) -> Vec<Vec<u32>> {
        rings.by_priority().map(|ring| ring.in_turn().map(|(_, consumer)| consumer.index).collect()).collect()
    }

    #[test]
    fn turns_go_round_among_those_with_window() {
        let mut rings = Rings::default();
        let turns: Vec<Turn> = (0..4).map(|index| rings.attach(consumer(index), 0)).collect();
        let first = rings.attach(consumer(9), 5);
        assert!(order(&rings).iter().all(Vec::is_empty));
        for &turn in &turns {
            rings.set_open(turn, true);
        }
        rings.set_open(turns[1], false);
        rings.set_open(first, true);
        assert_eq!(order(&rings), [vec![9], vec![0, 2, 3]]);
        rings.served(turns[2]);
        assert_eq!(order(&rings), [vec![9], vec![3, 0, 2]]);
        rings.detach(turns[3]);
        rings.detach(first);
        assert_eq!(order(&rings), [vec![0, 2]]);
        assert_eq!(rings.active(), Some((turns[0], consumer(0))));
        rings.set_open(turns[0], false);
        assert_eq!(rings.active(), None, "only the first attached is served");
    }
}
