//! Collections for state that each of a million clients has. The first node of a `BTreeMap` has room for eleven entries, and stays
//! when it is empty.

use std::collections::VecDeque;

/// An empty map frees a list that has room for no more entries than this. A busy one keeps its longer list.
const FEW: usize = 4;

/// A map that mostly has one entry or none, as a sorted list. A change moves the entries between its key and the nearer end, so the
/// owner must bound their number.
#[derive(Debug)]
pub struct SmallMap<K, V>(VecDeque<(K, V)>);

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K: Ord + Copy, V> SmallMap<K, V> {
    /// Where a key is, or where it would be. Most looks are at one of the ends.
    #[inline]
    fn find(&self, key: &K) -> Result<usize, usize> {
        match (self.0.front(), self.0.back()) {
            (Some((first, _)), _) if first == key => Ok(0),
            (_, Some((last, _))) if last >= key => self.0.binary_search_by(|(known, _)| known.cmp(key)),
            _ => Err(self.0.len()),
        }
    }

    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a key is there.
    pub fn contains_key(&self, key: &K) -> bool {
        self.find(key).is_ok()
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.find(key).ok().map(|at| &self.0[at].1)
    }

    /// The value of a key, to change it.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.find(key).ok().map(|at| &mut self.0[at].1)
    }

    /// Sets the value of a key.
    pub fn insert(&mut self, key: K, value: V) {
        match self.find(&key) {
            Ok(at) => self.0[at].1 = value,
            Err(at) => self.insert_at(at, key, value),
        }
    }

    /// The value of a key, which is made if it is missing.
    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        let at = self.find(&key).unwrap_or_else(|at| {
            self.insert_at(at, key, V::default());
            at
        });
        &mut self.0[at].1
    }

    fn insert_at(&mut self, at: usize, key: K, value: V) {
        if self.0.capacity() == 0 {
            self.0.reserve_exact(1);
        }
        if at == self.0.len() {
            self.0.push_back((key, value));
        } else {
            self.0.insert(at, (key, value));
        }
    }

    /// Takes a key out; its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let at = self.find(key).ok()?;
        let (_, value) = if at == 0 { self.0.pop_front() } else { self.0.remove(at) }?;
        if self.0.is_empty() && self.0.capacity() <= FEW {
            self.0 = VecDeque::new();
        }
        Some(value)
    }

    /// Takes out the entries from a key on; their values.
    pub fn take_from(&mut self, key: &K) -> impl Iterator<Item = V> {
        let (Ok(at) | Err(at)) = self.find(key);
        self.0.drain(at..).map(|(_, value)| value)
    }

    /// The values, to change them.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }
}

/// The same without values.
#[derive(Debug)]
pub struct SmallSet<K>(Vec<K>);

impl<K> Default for SmallSet<K> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord> SmallSet<K> {
    /// Adds a key.
    pub fn insert(&mut self, key: K) {
        if let Err(at) = self.0.binary_search(&key) {
            self.0.reserve_exact(usize::from(self.0.is_empty()));
            self.0.insert(at, key);
        }
    }

    /// Takes a key out.
    pub fn remove(&mut self, key: &K) {
        if let Ok(at) = self.0.binary_search(key) {
            self.0.remove(at);
        }
    }
}

impl<K> std::ops::Deref for SmallSet<K> {
    type Target = [K];

    /// The keys, ascending.
    fn deref(&self) -> &[K] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn both_hold_what_an_ordered_map_holds(changes in prop::collection::vec((0u8..12, any::<Option<u8>>()), 0..80), cut in 0u8..12) {
            let (mut map, mut set, mut model) = (SmallMap::default(), SmallSet::default(), BTreeMap::new());
            for (key, value) in changes {
                if let Some(value) = value {
                    map.insert(key, value);
                    set.insert(key);
                    model.insert(key, value);
                } else {
                    prop_assert_eq!(map.remove(&key), model.remove(&key));
                    set.remove(&key);
                }
                prop_assert!((0..12).all(|key| map.get(&key) == model.get(&key)));
                prop_assert!(set.iter().eq(model.keys()));
            }
            prop_assert!(map.take_from(&cut).eq(model.split_off(&cut).into_values()));
            prop_assert_eq!(map.len(), model.len());
        }
    }

    #[test]
    fn one_entry_takes_one_place_and_none_takes_none() {
        let mut map = SmallMap::default();
        map.insert(7, 'a');
        assert_eq!(map.0.capacity(), 1);
        map.remove(&7);
        assert_eq!(map.0.capacity(), 0);
    }
}
