//! The position of a consumer that skips messages of a queue. It examines each message once, and again only if that message
//! returns to the queue.

use crate::ready::{PRIORITIES, Ready};
use postroad_model::id::EventId;
use std::cmp::Reverse;
use std::collections::VecDeque;

/// The most returns that a queue lists, and that a cursor keeps. Beyond that, a cursor starts again at the head of the queue.
pub const MAX_RETURNS: usize = 8_192;

/// The latest messages of a queue that cursors must examine again. Cursors read the list when they are next used, so a return
/// costs the same with any number of consumers.
#[derive(Debug, Default)]
pub struct Returns {
    /// The priority level and the id of each.
    latest: VecDeque<(u8, EventId)>,
    /// The sequence number of the first of them.
    first: u64,
}

impl Returns {
    /// An empty list that continues one whose [`Self::end`] was `end`.
    #[must_use]
    pub const fn after(end: u64) -> Self {
        Self { latest: VecDeque::new(), first: end }
    }

    /// The sequence number of the next return.
    #[must_use]
    #[inline]
    pub fn end(&self) -> u64 {
        self.first + self.latest.len() as u64
    }

    /// Lists a message of `ready`. The list is never longer than the queue, which would be cheaper to scan.
    pub fn push(&mut self, level: u8, id: EventId, ready: &Ready) {
        self.latest.push_back((level, id));
        while self.latest.len() > MAX_RETURNS || self.latest.len() as u64 > ready.len() {
            self.latest.pop_front();
            self.first += 1;
        }
    }

    /// Makes every cursor start again at the head of the queue.
    pub fn restart_all(&mut self) {
        *self = Self::after(self.end() + 1);
    }

    /// Frees the memory of the list. Cursors that have not read it start again.
    #[inline]
    pub fn release(&mut self) {
        if !self.latest.is_empty() {
            *self = Self::after(self.end());
        }
    }
}

/// The messages of a queue that a consumer has examined and does not take.
#[derive(Clone, Debug, Default)]
pub struct Cursor {
    /// At each priority level: all ids up to this one, except those of `again`.
    passed: [EventId; PRIORITIES],
    again: Option<Box<Ready>>,
    /// The sequence number of the first return that it has not read.
    next_return: u64,
}

impl Cursor {
    /// Reads the new returns of its queue, and gives their number. Call it before [`Self::next`].
    #[inline]
    pub fn catch_up(&mut self, returns: &Returns) -> usize {
        if self.next_return == returns.end() { 0 } else { self.read_returns(returns) }
    }

    fn read_returns(&mut self, returns: &Returns) -> usize {
        let known = self.next_return.checked_sub(returns.first).and_then(|known| usize::try_from(known).ok());
        let (Some(known), true) = (known, self.passed != [0; PRIORITIES]) else {
            *self = Self { next_return: returns.end(), ..Self::default() };
            return 0;
        };
        self.next_return = returns.end();
        returns.latest.iter().skip(known).map(|&(level, id)| self.revisit(level, id)).count()
    }

    /// Makes it examine a message again.
    pub fn revisit(&mut self, level: u8, id: EventId) {
        if id > self.passed[usize::from(level)] {
            return;
        }
        let again = self.again.get_or_insert_default();
        again.insert(level, id);
        if again.len() > MAX_RETURNS as u64 {
            *self = Self { next_return: self.next_return, ..Self::default() };
        }
    }

    /// The priority level and the id of the first deliverable message that it has to examine.
    #[inline]
    pub fn next(&mut self, ready: &Ready) -> Option<(u8, EventId)> {
        let unseen = ready.after(self.passed);
        while let Some((level, id)) = self.again.as_ref().and_then(|again| again.first()) {
            if ready.contains(level, id) {
                return unseen
                    .into_iter()
                    .chain([(level, id)])
                    .min_by_key(|&(level, id)| (Reverse(level), id));
            }
            self.pass(level, id);
        }
        unseen
    }

    /// Passes the message that [`Self::next`] gave.
    #[inline]
    pub fn pass(&mut self, level: u8, id: EventId) {
        self.skip(level, id, id);
    }

    /// Passes that message, and those of its level up to `last` that it has never examined.
    #[inline]
    pub fn skip(&mut self, level: u8, id: EventId, last: EventId) {
        let passed = &mut self.passed[usize::from(level)];
        if id > *passed {
            *passed = last;
        } else if let Some(again) = &mut self.again {
            again.remove(level, id);
            self.again.take_if(|again| again.is_empty());
        }
    }

    /// Whether it has passed a message, as of its last [`Self::catch_up`].
    #[must_use]
    #[inline]
    pub fn has_passed(&self, level: u8, id: EventId) -> bool {
        id <= self.passed[usize::from(level)] && !self.again.as_ref().is_some_and(|it| it.contains(level, id))
    }

    /// The messages of a level that it has to examine again, if `id` is one of them: that one first.
    #[must_use]
    pub fn revisits_from(&self, level: u8, id: EventId) -> Option<impl Iterator<Item = EventId>> {
        self.again.as_ref().filter(|again| again.contains(level, id)).map(|again| again.from(level, id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #![proptest_config(crate::testing::seeded(128))]

        #[test]
        fn offers_every_message_that_came_or_returned_in_delivery_order(
            operations in prop::collection::vec((0..12u8, 1..60u64), 1..400),
        ) {
            let (mut ready, mut returns, mut cursor) = (Ready::default(), Returns::default(), Cursor::default());
            let (mut owed, mut last) = (BTreeSet::new(), 0);
            let level = |id: EventId| u8::from(id.is_multiple_of(3));
            for (kind, id) in operations {
                match kind {
                    0..=2 => {
                        last += 1;
                        ready.insert(level(last), last);
                        owed.insert((Reverse(level(last)), last));
                    }
                    3 | 4 => {
                        ready.remove(level(id), id);
                        owed.remove(&(Reverse(level(id)), id));
                    }
                    5 | 6 if id <= last => {
                        ready.insert(level(id), id);
                        returns.push(level(id), id, &ready);
                        owed.insert((Reverse(level(id)), id));
                    }
                    7 if id < 5 => returns.release(),
                    _ => {
                        cursor.catch_up(&returns);
                        let next = cursor.next(&ready).map(|(level, id)| (Reverse(level), id));
                        // After a restart it also offers messages that it has examined before.
                        prop_assert!(owed.first().is_none_or(|first| next.is_some_and(|next| next <= *first)));
                        if let Some((Reverse(level), id)) = next {
                            prop_assert!(ready.contains(level, id));
                            cursor.pass(level, id);
                            prop_assert!(cursor.has_passed(level, id));
                            owed.remove(&(Reverse(level), id));
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn a_return_costs_one_message_and_a_restart_all() {
        let (mut ready, mut returns, mut cursor) = (Ready::default(), Returns::default(), Cursor::default());
        (1..=5).for_each(|id| ready.insert(4, id));
        let mut scan = |returns: &Returns| {
            cursor.catch_up(returns);
            let mut ids = Vec::new();
            while let Some((level, id)) = cursor.next(&ready) {
                cursor.pass(level, id);
                ids.push(id);
            }
            ids
        };
        assert_eq!(scan(&returns), [1, 2, 3, 4, 5]);
        returns.push(4, 2, &ready);
        assert_eq!(scan(&returns), [2]);
        returns.restart_all();
        assert_eq!(scan(&returns), [1, 2, 3, 4, 5]);
    }
}
