//! An index from the values of one property to the events that have them. It lets a selector skip a backlog without reading it.

use crate::ranges::RangeSet;
use postroad_model::id::EventId;
use std::collections::BTreeSet;

/// Bytes that one value of one event is assumed to take in both trees.
const VALUE_BYTES: u64 = 64;
/// Bytes that one range of indexed ids is assumed to take.
const RANGE_BYTES: u64 = 32;

/// The events of one store by the hashes of their values. It may cover any subset of the events: the others are candidates
/// for every value.
#[derive(Debug, Default)]
pub struct ValueIndex {
    /// The ids whose values are known, and ids between them that have no event.
    covered: RangeSet,
    by_value: BTreeSet<(u64, EventId)>,
    by_id: BTreeSet<(EventId, u64)>,
}

impl ValueIndex {
    /// Adds an event with all its values. An event without any is a candidate for none. `next` is the id of the event
    /// behind it, if there is one.
    pub fn insert(&mut self, id: EventId, next: Option<EventId>, hashes: impl IntoIterator<Item = u64>) {
        self.covered.insert(id, next.map_or(id, |next| next - 1));
        for hash in hashes {
            self.by_value.insert((hash, id));
            self.by_id.insert((id, hash));
        }
    }

    /// The id of an event that has left is in use again.
    pub fn uncover(&mut self, id: EventId) {
        self.covered.remove(id, id);
    }

    /// Removes an event that has left its store. `first_from` gives the lowest id of the store that is not below its argument.
    pub fn remove(&mut self, id: EventId, first_from: impl FnOnce(EventId) -> Option<EventId>) {
        let Some((first, last)) = self.covered.range_around(id) else { return };
        while let Some(&(_, hash)) = self.by_id.range((id, 0)..=(id, u64::MAX)).next() {
            self.by_id.remove(&(id, hash));
            self.by_value.remove(&(hash, id));
        }
        if first_from(first).is_none_or(|next| next > last) {
            self.covered.remove(first, last);
        }
        debug_assert!(!self.covered.is_empty() || self.by_value.is_empty(), "an unused index must be empty");
    }

    /// An id below which no event, from `from` on, has one of these values. `first_from` is as for [`Self::remove`]: with it, the
    /// index closes the gaps that consumed events leave, so that the next search crosses them in one step.
    pub fn next_candidate(
        &mut self,
        hashes: &[u64],
        from: EventId,
        first_from: impl FnOnce(EventId) -> Option<EventId>,
    ) -> EventId {
        let Some(last) = self.covered.range_of(from) else { return from };
        let matching =
            hashes.iter().filter_map(|&hash| self.by_value.range((hash, from)..=(hash, last)).next());
        if let Some(id) = matching.map(|&(_, id)| id).min() {
            return id;
        }
        let beyond = last.saturating_add(1);
        let next = first_from(beyond).unwrap_or(beyond);
        if next > beyond {
            self.covered.insert(beyond, next - 1);
        }
        next
    }

    /// The indexed events that have a value, ascending.
    pub fn with_value(&self, hash: u64) -> impl Iterator<Item = EventId> {
        self.by_value.range((hash, 0)..=(hash, EventId::MAX)).map(|&(_, id)| id)
    }

    /// The distinct values, ascending.
    pub fn values(&self) -> impl Iterator<Item = u64> {
        let first_from = |hash: u64| self.by_value.range((hash, 0)..).next().map(|&(hash, _)| hash);
        std::iter::successors(first_from(0), move |hash| first_from(hash.checked_add(1)?))
    }

    /// Whether it covers no event.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.covered.is_empty()
    }

    /// The bytes that it takes.
    #[must_use]
    pub fn memory(&self) -> u64 {
        self.by_id.len() as u64 * VALUE_BYTES + self.covered.ranges() as u64 * RANGE_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #![proptest_config(crate::testing::seeded(128))]

        #[test]
        fn skips_no_event_with_the_value_and_frees_its_memory(
            operations in prop::collection::vec((0..5u8, 1..40u64, 0..3u64), 1..300),
        ) {
            let (mut index, mut events) = (ValueIndex::default(), BTreeMap::new());
            let first_from = |events: &BTreeMap<EventId, u64>, id| events.range(id..).next().map(|(id, _)| *id);
            for (kind, id, value) in operations {
                match (kind, events.get(&id).copied()) {
                    (0 | 1, None) => {
                        events.insert(id, value);
                        index.uncover(id);
                    }
                    (0 | 1, Some(own)) => index.insert(id, first_from(&events, id + 1), [own]),
                    (2, Some(_)) => {
                        events.remove(&id);
                        index.remove(id, |id| first_from(&events, id));
                    }
                    _ => {
                        let next = index.next_candidate(&[value], id, |id| first_from(&events, id));
                        prop_assert!(events.range(id..next).all(|(_, own)| *own != value));
                        prop_assert!(next > id || !index.covered.contains(id) || events[&id] == value);
                    }
                }
            }
            while let Some((id, _)) = events.pop_last() {
                index.remove(id, |id| first_from(&events, id));
            }
            prop_assert!(index.by_value.is_empty() && index.by_id.is_empty());
        }
    }

    #[test]
    fn gaps_are_crossed_once() {
        let mut index = ValueIndex::default();
        (0..100).for_each(|number| index.insert(2 * number + 1, None, [number]));
        let first_from = |id: EventId| Some(id | 1).filter(|id| *id < 200);
        let mut steps = || {
            let next =
                |&id: &EventId| Some(index.next_candidate(&[99], id, first_from)).filter(|next| *next > id);
            std::iter::successors(Some(1), next).count()
        };
        assert_eq!([steps(), steps()], [100, 2]);
    }
}
