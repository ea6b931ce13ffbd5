//! Which messages of a queue may be delivered, by priority.

use crate::id_set::IdSet;
use postroad_model::id::EventId;

/// Priorities told apart (QU-7).
pub const PRIORITIES: usize = 10;

/// The deliverable ids of a queue, by priority.
#[derive(Clone, Debug, Default)]
pub struct Ready {
    levels: [IdSet; PRIORITIES],
    /// The levels at which something is deliverable, a bit each: mostly it is one.
    used: u16,
    len: u64,
}

impl Ready {
    /// Whether nothing is deliverable.
    #[must_use]
    #[inline]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// How many ids are deliverable.
    #[must_use]
    #[inline]
    pub const fn len(&self) -> u64 {
        self.len
    }

    /// Makes an id deliverable.
    #[inline]
    pub fn insert(&mut self, priority: u8, id: EventId) {
        let level = level(priority);
        self.len += u64::from(self.levels[level].insert(id));
        self.used |= 1 << level;
    }

    /// Takes an id out; whether it was there.
    #[inline]
    pub fn remove(&mut self, priority: u8, id: EventId) -> bool {
        let level = level(priority);
        let was_there = self.levels[level].remove(id);
        self.len -= u64::from(was_there);
        if self.levels[level].is_empty() {
            self.used &= !(1 << level);
        }
        debug_assert_eq!(self.len == 0, self.used == 0, "the ready count does not match the priority levels");
        was_there
    }

    /// Whether an id is deliverable.
    #[must_use]
    #[inline]
    pub fn contains(&self, priority: u8, id: EventId) -> bool {
        self.levels[level(priority)].contains(id)
    }

    /// The lowest deliverable id of one priority that is not below `from`.
    #[must_use]
    #[inline]
    pub fn next(&self, priority: u8, from: EventId) -> Option<EventId> {
        self.levels[level(priority)].next(from)
    }

    /// The next deliverable message: highest priority first, then lowest id.
    #[must_use]
    #[inline]
    pub fn first(&self) -> Option<(u8, EventId)> {
        let priority = self.used.checked_ilog2()?;
        let id = self.levels[priority as usize].first()?;
        Some((u8::try_from(priority).unwrap_or(9), id))
    }

    /// The deliverable ids of one priority, from one of them on.
    #[inline]
    pub fn from(&self, priority: u8, first: EventId) -> impl Iterator<Item = EventId> {
        let ids = &self.levels[level(priority)];
        std::iter::successors(
            Some(first),
            |id| if ids.contains(id + 1) { Some(id + 1) } else { ids.next(id + 1) },
        )
    }

    /// The oldest deliverable message, whatever its priority.
    #[must_use]
    pub fn oldest(&self) -> Option<EventId> {
        self.levels.iter().filter_map(IdSet::first).min()
    }

    /// The next deliverable message whose id is above `passed` at its priority.
    #[must_use]
    #[inline]
    pub fn after(&self, passed: [EventId; PRIORITIES]) -> Option<(u8, EventId)> {
        for priority in (0..PRIORITIES).rev().filter(|priority| self.used & 1 << priority != 0) {
            if let Some(id) = self.levels[priority].next(passed[priority] + 1) {
                return Some((u8::try_from(priority).unwrap_or(9), id));
            }
        }
        None
    }
}

#[inline]
fn level(priority: u8) -> usize {
    usize::from(priority).min(PRIORITIES - 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::cmp::Reverse;
    use std::collections::BTreeSet;

    proptest! {
        #![proptest_config(crate::testing::seeded(64))]

        #[test]
        fn gives_what_a_sorted_set_gives(
            ops in prop::collection::vec((any::<bool>(), 0u8..10, 1u64..2_000), 1..300),
            passed in 0u64..2_000,
        ) {
            let (mut ready, mut model) = (Ready::default(), BTreeSet::new());
            for (insert, priority, id) in ops {
                if insert {
                    ready.insert(priority, id);
                    model.insert((Reverse(priority), id));
                } else {
                    prop_assert_eq!(ready.remove(priority, id), model.remove(&(Reverse(priority), id)));
                }
            }
            prop_assert_eq!(ready.len, model.len() as u64);
            let expected = model.first().map(|&(Reverse(p), id)| (p, id));
            prop_assert_eq!(ready.first(), expected);
            prop_assert_eq!(ready.oldest(), model.iter().map(|&(_, id)| id).min());
            let beyond = model.iter().find(|&&(_, id)| id > passed).map(|&(Reverse(p), id)| (p, id));
            prop_assert_eq!(ready.after([passed; PRIORITIES]), beyond);
        }
    }
}
