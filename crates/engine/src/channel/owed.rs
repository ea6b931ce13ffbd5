//! The events that a reader has looked at and still owes. They mostly come in ascending order and are finished in that order,
//! so they lie in a sorted ring: a tree took a twentieth of the time of a fan-out.

use crate::channel::reader::Pending;
use postroad_model::id::EventId;
use std::collections::VecDeque;

/// Places that a ring keeps when it is empty. Its reader may sleep from then on.
const KEPT: usize = 16;

/// Events with their states, by ascending id.
#[derive(Debug, Default)]
pub(crate) struct Owed(VecDeque<(EventId, Pending)>);

impl Owed {
    pub(crate) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The lowest id.
    pub(crate) fn first(&self) -> Option<EventId> {
        self.0.front().map(|&(id, _)| id)
    }

    /// The highest id.
    pub(crate) fn last(&self) -> Option<EventId> {
        self.0.back().map(|&(id, _)| id)
    }

    pub(crate) fn get(&self, id: EventId) -> Option<Pending> {
        self.find(id).ok().map(|at| self.0[at].1)
    }

    pub(crate) fn contains(&self, id: EventId) -> bool {
        self.find(id).is_ok()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (EventId, Pending)> {
        self.0.iter().copied()
    }

    /// The events up to an id that were delivered no later than the delivery with this number (EX-4).
    pub(crate) fn delivered_up_to(&self, upper: EventId, tag: u64) -> impl Iterator<Item = EventId> {
        let lower = self.iter().take_while(move |&(id, _)| id <= upper);
        lower
            .filter(move |&(_, owed)| matches!(owed, Pending::Delivered(sent) if sent <= tag))
            .map(|(id, _)| id)
    }

    pub(crate) fn insert(&mut self, id: EventId, owed: Pending) {
        match self.find(id) {
            Ok(at) => self.0[at].1 = owed,
            Err(at) if at == self.0.len() => self.0.push_back((id, owed)),
            Err(at) => self.0.insert(at, (id, owed)),
        }
    }

    pub(crate) fn remove(&mut self, id: EventId) {
        let Ok(at) = self.find(id) else { return };
        if at == 0 {
            self.0.pop_front();
        } else {
            self.0.remove(at);
        }
        if self.0.is_empty() {
            self.0.shrink_to(KEPT);
        }
    }

    /// Where an event is, or where it would be.
    fn find(&self, id: EventId) -> Result<usize, usize> {
        if self.first() == Some(id) {
            Ok(0)
        } else if self.last() < Some(id) {
            Err(self.0.len())
        } else {
            self.0.binary_search_by_key(&id, |&(id, _)| id)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn behaves_as_an_ordered_map(changes in prop::collection::vec((0..40_u64, any::<Option<u64>>()), 0..200)) {
            let (mut owed, mut model) = (Owed::new(), BTreeMap::new());
            for (id, tag) in changes {
                prop_assert_eq!(owed.get(id), model.get(&id).copied());
                match tag.map(Pending::Delivered) {
                    Some(state) => {
                        owed.insert(id, state);
                        model.insert(id, state);
                    }
                    None => {
                        owed.remove(id);
                        model.remove(&id);
                    }
                }
                prop_assert!(owed.iter().eq(model.clone()));
            }
        }
    }
}
