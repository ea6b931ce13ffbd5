//! Which events of a channel have which values of its publish keys, so that a newer one can replace them.

use crate::MAP_ENTRY_BYTES;
use crate::checkpoint::TrackedMap;
use postroad_model::id::EventId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The values of publish keys. An event has the keys that the channel had when it was stored.
#[derive(Debug, Default)]
pub struct Keys {
    /// For each key and value the events that have it, oldest first.
    holders: BTreeMap<(String, String), VecDeque<EventId>>,
    /// The values of each event.
    of_events: TrackedMap<EventId, Vec<(String, String)>>,
    /// Bytes of memory that they take.
    memory: u64,
}

/// Bytes that a value takes in both maps.
const fn memory_of((name, value): &(String, String)) -> u64 {
    2 * (MAP_ENTRY_BYTES + (name.len() + value.len()) as u64)
}

impl Keys {
    /// An event has these values.
    pub fn add(&mut self, event: EventId, values: Vec<(String, String)>) {
        // Replay of a damaged journal may name an event twice.
        self.remove(event);
        for value in &values {
            self.memory += memory_of(value);
            self.holders.entry(value.clone()).or_default().push_back(event);
        }
        self.of_events.insert(event, values);
    }

    /// An event left the channel.
    #[inline]
    pub fn remove(&mut self, event: EventId) {
        if self.of_events.is_empty() {
            return;
        }
        for value in self.of_events.remove(&event).unwrap_or_default() {
            self.memory -= memory_of(&value);
            let Some(holders) = self.holders.get_mut(&value) else { continue };
            holders.retain(|&holder| holder != event);
            if holders.is_empty() {
                self.holders.remove(&value);
            }
        }
        debug_assert!(!self.of_events.is_empty() || (self.holders.is_empty() && self.memory == 0));
    }

    /// The events that have a value of a key, oldest first.
    pub fn holders(&self, value: &(String, String)) -> impl ExactSizeIterator<Item = EventId> + '_ {
        self.holders.get(value).map(|holders| holders.iter().copied()).unwrap_or_default()
    }

    /// The channel has only these keys now.
    pub fn keep_only(&mut self, names: &BTreeSet<&str>) {
        self.holders.retain(|(name, _), _| names.contains(name.as_str()));
        for values in self.of_events.change_all().values_mut() {
            values.retain(|(name, _)| names.contains(name.as_str()));
        }
        self.of_events.change_all().retain(|_, values| !values.is_empty());
        self.memory = self.of_events.values().flatten().map(memory_of).sum();
    }

    /// Bytes of memory that they take.
    pub const fn memory(&self) -> u64 {
        self.memory
    }

    /// The values of every event that has any.
    pub const fn of_events(&self) -> &TrackedMap<EventId, Vec<(String, String)>> {
        &self.of_events
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(crate::testing::seeded(64))]

        #[test]
        fn behaves_as_a_list_of_values(operations in prop::collection::vec((0..10u8, 0..3u8, 1..60u64), 1..60)) {
            let mut keys = Keys::default();
            let mut model: Vec<(EventId, (String, String))> = Vec::new();
            for (id, (kind, value, earlier)) in (1..).zip(operations) {
                let values = ["a", "b"].map(|name| (name.to_owned(), value.to_string()));
                match kind {
                    0 => {
                        keys.keep_only(&BTreeSet::from(["a"]));
                        model.retain(|(_, (name, _))| name == "a");
                    }
                    1..=4 => {
                        keys.remove(earlier);
                        model.retain(|(event, _)| *event != earlier);
                    }
                    _ => {
                        keys.add(id, values.to_vec());
                        model.extend(values.clone().map(|value| (id, value)));
                    }
                }
                for value in &values {
                    let expected = model.iter().filter(|(_, of)| of == value).map(|(event, _)| *event);
                    prop_assert_eq!(keys.holders(value).collect::<Vec<_>>(), expected.collect::<Vec<_>>());
                }
                prop_assert_eq!(keys.memory(), model.iter().map(|(_, value)| memory_of(value)).sum::<u64>());
            }
        }
    }
}
