//! A set of event ids as a sparse bitmap, 512 ids to a block.

use postroad_model::id::EventId;
use std::collections::VecDeque;

/// Ids of one block.
const BLOCK: u64 = 512;

/// A set of ids: mostly few blocks, those in between mostly full.
#[derive(Clone, Debug, Default)]
pub struct IdSet {
    /// Blocks that are not empty, ascending by number.
    blocks: VecDeque<(u64, [u64; 8])>,
}

impl IdSet {
    /// Where a block is, or where it would be. Most looks are at the first block or at the last one.
    #[inline]
    fn find(&self, number: u64) -> Result<usize, usize> {
        match (self.blocks.front(), self.blocks.back()) {
            (Some(&(first, _)), _) if number <= first => {
                if number == first {
                    Ok(0)
                } else {
                    Err(0)
                }
            }
            (_, Some(&(last, _))) if number == last => Ok(self.blocks.len() - 1),
            (_, Some(&(last, _))) if number < last => {
                self.blocks.binary_search_by_key(&number, |&(number, _)| number)
            }
            _ => Err(self.blocks.len()),
        }
    }

    /// Whether nothing is in it.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Whether an id is in it.
    #[inline]
    pub fn contains(&self, id: EventId) -> bool {
        self.find(id / BLOCK).is_ok_and(|at| self.blocks[at].1[word(id)] & bit(id) != 0)
    }

    /// Adds an id; whether it is new.
    #[inline]
    pub fn insert(&mut self, id: EventId) -> bool {
        let at = self.find(id / BLOCK).unwrap_or_else(|at| {
            self.blocks.insert(at, (id / BLOCK, [0; 8]));
            at
        });
        let word = &mut self.blocks[at].1[word(id)];
        let before = *word;
        *word |= bit(id);
        before != *word
    }

    /// Takes an id out; whether it was there.
    #[inline]
    pub fn remove(&mut self, id: EventId) -> bool {
        let Ok(at) = self.find(id / BLOCK) else { return false };
        let words = &mut self.blocks[at].1;
        let before = words[word(id)];
        words[word(id)] &= !bit(id);
        let was_there = before != words[word(id)];
        if was_there && words.iter().all(|&word| word == 0) {
            self.blocks.remove(at);
        }
        was_there
    }

    /// The first id.
    #[inline]
    pub fn first(&self) -> Option<EventId> {
        let (number, words) = self.blocks.front()?;
        debug_assert_ne!(*words, [0; 8], "the set must not contain empty blocks");
        let at = words.iter().position(|&word| word != 0)?;
        Some(number * BLOCK + at as u64 * 64 + u64::from(words[at].trailing_zeros()))
    }

    /// The first id from `from` on.
    #[inline]
    pub fn next(&self, from: EventId) -> Option<EventId> {
        let at = self.find(from / BLOCK).unwrap_or_else(|at| at);
        self.blocks.range(at..).find_map(|&(number, words)| {
            let begin = if number == from / BLOCK { word(from) } else { 0 };
            (begin..words.len()).find_map(|at| {
                let first = number * BLOCK + at as u64 * 64;
                // Below `from` nothing counts; the shift is below 64 where it is used.
                let mask = if first < from { u64::MAX << (from - first).min(63) } else { u64::MAX };
                let left = words[at] & mask;
                (left != 0).then(|| first + u64::from(left.trailing_zeros()))
            })
        })
    }

    /// How many blocks it takes, which is what it costs in memory.
    pub fn blocks(&self) -> usize {
        self.blocks.len()
    }

    /// Keeps the ids of a block only where `wanted` says so of the first and the last id that belong there.
    pub fn retain_blocks(&mut self, wanted: impl Fn(EventId, EventId) -> bool) {
        self.blocks.retain(|&(number, _)| wanted(number * BLOCK, number * BLOCK + (BLOCK - 1)));
    }
}

/// The word of an id within its block.
#[inline]
const fn word(id: EventId) -> usize {
    #[allow(clippy::cast_possible_truncation)] // below 8
    let word = (id % BLOCK / 64) as usize;
    word
}

#[inline]
const fn bit(id: EventId) -> u64 {
    1 << (id % 64)
}
