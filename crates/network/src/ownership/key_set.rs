//! Sets of the keys of one queue.

use postroad_model::hash::GROUP_BUCKETS;
use serde::{Deserialize, Serialize};
use std::ops::{BitAnd, BitOr, Sub};

/// The key of all messages of an exclusive queue. The keys below it are the buckets of groups.
pub const WHOLE_QUEUE: u16 = GROUP_BUCKETS;

/// A set of keys up to [`WHOLE_QUEUE`], as a bitmap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySet([u64; WHOLE_QUEUE as usize / 64 + 1]);

impl KeySet {
    /// The set of one key.
    #[must_use]
    pub fn of(key: u16) -> Self {
        Self::from_iter([key])
    }

    /// The set of all keys.
    #[must_use]
    pub fn all() -> Self {
        Self::groups() | Self::of(WHOLE_QUEUE)
    }

    /// The set of all buckets of groups.
    #[must_use]
    pub fn groups() -> Self {
        const _: () =
            assert!(WHOLE_QUEUE.is_multiple_of(64), "the number of buckets must be a multiple of 64");
        Self(std::array::from_fn(|at| if at < usize::from(WHOLE_QUEUE / 64) { u64::MAX } else { 0 }))
    }

    /// The set of a stored bitmap.
    #[must_use]
    pub fn from_words(words: &[u64]) -> Self {
        Self(std::array::from_fn(|at| words.get(at).copied().unwrap_or(0))) & Self::all()
    }

    /// The bitmap for storing. It is empty for the empty set.
    #[must_use]
    pub fn to_words(self) -> Vec<u64> {
        self.0[..self.0.iter().rposition(|word| *word != 0).map_or(0, |last| last + 1)].to_vec()
    }

    /// Whether a key is in the set.
    #[inline]
    #[must_use]
    pub const fn has(&self, key: u16) -> bool {
        self.0[key as usize / 64] >> (key % 64) & 1 == 1
    }

    /// Whether the set has no key.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds a key, and returns whether it is new.
    #[inline]
    pub fn insert(&mut self, key: u16) -> bool {
        debug_assert!(key <= WHOLE_QUEUE);
        let is_new = !self.has(key);
        self.0[usize::from(key / 64)] |= 1 << (key % 64);
        is_new
    }

    /// The keys that are in any of these sets.
    #[must_use]
    pub fn union(sets: impl IntoIterator<Item = Self>) -> Self {
        sets.into_iter().fold(Self::default(), BitOr::bitor)
    }

    fn combine(self, other: Self, each: impl Fn(u64, u64) -> u64) -> Self {
        Self(std::array::from_fn(|at| each(self.0[at], other.0[at])))
    }
}

impl FromIterator<u16> for KeySet {
    fn from_iter<I: IntoIterator<Item = u16>>(keys: I) -> Self {
        let mut set = Self::default();
        for key in keys {
            set.insert(key);
        }
        set
    }
}

impl BitOr for KeySet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        self.combine(other, |own, other| own | other)
    }
}

impl BitAnd for KeySet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        self.combine(other, |own, other| own & other)
    }
}

impl Sub for KeySet {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.combine(other, |own, other| own & !other)
    }
}
