//! An ordered map that a checkpoint can encode in slices.

use super::{Collection, Tracker};
use crate::missing;
use std::borrow::Borrow;
use std::collections::{BTreeMap, btree_map};
use std::fmt::Debug;
use std::ops::{Bound, Deref, Index, IndexMut};

/// A [`BTreeMap`] in which any mutable access to an entry counts as a change.
#[derive(Debug)]
pub struct TrackedMap<K, V> {
    map: BTreeMap<K, V>,
    tracker: Tracker<K>,
}

impl<K, V> TrackedMap<K, V> {
    /// An empty map.
    #[must_use]
    pub const fn new() -> Self {
        Self { map: BTreeMap::new(), tracker: Tracker::new() }
    }
}

impl<K: Ord + Clone, V> TrackedMap<K, V> {
    /// Counts an entry as changed. Use it when its records depend on something outside the map.
    #[inline]
    pub fn touch<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        if self.tracker.is_active()
            && let Some((key, _)) = self.map.get_key_value(key)
        {
            self.tracker.note(key);
        }
    }

    /// As [`BTreeMap::insert`].
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.tracker.note(&key);
        self.map.insert(key, value)
    }

    /// As [`BTreeMap::entry`].
    pub fn entry(&mut self, key: K) -> btree_map::Entry<'_, K, V> {
        self.tracker.note(&key);
        self.map.entry(key)
    }

    /// As [`BTreeMap::first_entry`].
    pub fn first_entry(&mut self) -> Option<btree_map::OccupiedEntry<'_, K, V>> {
        self.map.first_entry().inspect(|entry| self.tracker.note(entry.key()))
    }

    /// As [`BTreeMap::pop_first`].
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        self.first_entry().map(btree_map::OccupiedEntry::remove_entry)
    }

    /// As [`BTreeMap::get_mut`].
    #[inline]
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.touch(key);
        self.map.get_mut(key)
    }

    /// As [`BTreeMap::remove`].
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.touch(key);
        self.map.remove(key)
    }

    /// The whole map, for any change. An open checkpoint encodes all of it again.
    pub fn change_all(&mut self) -> &mut BTreeMap<K, V> {
        self.tracker = Tracker::new();
        &mut self.map
    }
}

impl<K, V> Default for TrackedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K, V> Deref for TrackedMap<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.map
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + Debug + ?Sized, V> Index<&Q> for TrackedMap<K, V> {
    type Output = V;

    #[track_caller]
    fn index(&self, key: &Q) -> &V {
        let Some(value) = self.map.get(key) else { missing(&key) };
        value
    }
}

impl<K: Ord + Clone + Borrow<Q>, Q: Ord + Debug + ?Sized, V> IndexMut<&Q> for TrackedMap<K, V> {
    #[track_caller]
    fn index_mut(&mut self, key: &Q) -> &mut V {
        let Some(value) = self.get_mut(key) else { missing(&key) };
        value
    }
}

impl<K: Ord + Clone + Send + Debug + 'static, V> Collection for TrackedMap<K, V> {
    type Key = K;
    type Value = V;
    const ENTRY_COST: u64 = 32;

    fn tracker(&self) -> &Tracker<K> {
        &self.tracker
    }

    fn entries(&self, from: Option<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.map.range((from.map_or(Bound::Unbounded, Bound::Included), Bound::Unbounded))
    }
}
