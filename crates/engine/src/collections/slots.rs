//! Slots with generations: a key of something that is gone is recognised, though its slot is used again.

use crate::collections::table::missing;
use std::fmt::Debug;
use std::ops::{Index, IndexMut};

/// A key into [`Slots`].
pub(crate) trait SlotKey: Copy + Debug {
    /// Makes the key of a slot.
    fn new(index: u32, generation: u32) -> Self;
    /// The slot and how often it was used before.
    fn parts(self) -> (u32, u32);
}

macro_rules! slot_key {
    ($name:ty) => {
        impl SlotKey for $name {
            fn new(index: u32, generation: u32) -> Self {
                Self { index, generation }
            }
            fn parts(self) -> (u32, u32) {
                (self.index, self.generation)
            }
        }
    };
}
slot_key!(crate::command::ConsumerKey);
slot_key!(crate::command::ProducerKey);
slot_key!(crate::channel::reader::ReaderKey);

/// Things by key.
#[derive(Debug)]
pub(crate) struct Slots<T> {
    slots: Vec<(u32, Option<T>)>,
    free: Vec<u32>,
}

impl<T> Default for Slots<T> {
    fn default() -> Self {
        Self { slots: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slots<T> {
    /// Puts in what `make` makes from its own key.
    pub(crate) fn insert<K: SlotKey>(&mut self, make: impl FnOnce(K) -> T) -> K {
        let key: K = self.reserve();
        self.slots[key.parts().0 as usize].1 = Some(make(key));
        key
    }

    /// Gives out a key that finds nothing, and that nothing else gets before [`Self::release`].
    pub(crate) fn reserve<K: SlotKey>(&mut self) -> K {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push((0, None));
            // Invariant: each slot costs memory, which ends long before 2^32 of them.
            u32::try_from(self.slots.len() - 1).expect("fewer than 2^32 slots")
        });
        K::new(index, self.slots[index as usize].0)
    }

    /// Frees a reserved key, which is stale from now on.
    pub(crate) fn release<K: SlotKey>(&mut self, key: K) {
        let (index, generation) = key.parts();
        let slot = &mut self.slots[index as usize];
        debug_assert!(slot.0 == generation && slot.1.is_none(), "slot {key:?} is not reserved");
        slot.0 = slot.0.wrapping_add(1);
        self.free.push(index);
    }

    /// How many there are.
    #[must_use]
    pub(crate) const fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// The thing with this key, unless it is gone.
    #[must_use]
    pub(crate) fn get<K: SlotKey>(&self, key: K) -> Option<&T> {
        let (index, generation) = key.parts();
        self.slots.get(index as usize).filter(|slot| slot.0 == generation)?.1.as_ref()
    }

    /// The thing with this key, to change it.
    pub(crate) fn get_mut<K: SlotKey>(&mut self, key: K) -> Option<&mut T> {
        let (index, generation) = key.parts();
        self.slots.get_mut(index as usize).filter(|slot| slot.0 == generation)?.1.as_mut()
    }

    /// Takes out what the key stands for; the key is stale from now on.
    pub(crate) fn remove<K: SlotKey>(&mut self, key: K) -> Option<T> {
        let (index, generation) = key.parts();
        let slot = self.slots.get_mut(index as usize).filter(|slot| slot.0 == generation)?;
        let taken = slot.1.take()?;
        slot.0 = slot.0.wrapping_add(1);
        self.free.push(index);
        Some(taken)
    }
}

impl<K: SlotKey, T> Index<K> for Slots<T> {
    type Output = T;

    /// The thing with a key that the engine relies on.
    #[track_caller]
    fn index(&self, key: K) -> &T {
        match self.get(key) {
            Some(thing) => thing,
            None => missing(&key),
        }
    }
}

impl<K: SlotKey, T> IndexMut<K> for Slots<T> {
    #[track_caller]
    fn index_mut(&mut self, key: K) -> &mut T {
        match self.get_mut(key) {
            Some(thing) => thing,
            None => missing(&key),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::ConsumerKey;

    #[test]
    fn a_stale_key_finds_nothing() {
        let mut slots = Slots::default();
        let first: ConsumerKey = slots.insert(|_| 'a');
        assert_eq!(slots.remove(first), Some('a'));
        let second: ConsumerKey = slots.insert(|_| 'b');
        assert_eq!(first.index, second.index);
        assert_eq!(slots.get(first), None);
        assert_eq!(slots.get(second), Some(&'b'));
    }
}
