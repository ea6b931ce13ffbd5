//! The eviction policy of the body cache, and the accounts of the bodies in memory.
//!
//! A body in memory is *resident*. A resident body that can be read back from the journal is also *cached*. Only cached bodies
//! can be evicted, so only they count against `[limits] cache`: non-persistent messages take no space from a backlog that is
//! read ahead.
//!
//! Victims are chosen in this order:
//! 1. the oldest body that was read back, while such bodies are more than half of the cache;
//! 2. the oldest body of a channel, because subscribers mostly read new events;
//! 3. the newest body of a queue, because consumers take the oldest first;
//! 4. any other body that was read back, oldest first.
//!
//! The eviction queues are cleaned lazily. They may hold ids of bodies that have left the cache, which the caller skips.

use postroad_model::id::BodyId;
use std::collections::VecDeque;

/// Bytes that a cached body counts against the cache limit in addition to its length.
const CACHED_OVERHEAD: u64 = 256;
/// Bytes that a resident body counts against the memory limit in addition to its length: its table and index entries.
const RESIDENT_OVERHEAD: u64 = 128;
/// Stale ids that each eviction queue may hold in addition to two ids for each cached body.
const STALE_IDS: u64 = 1_024;

/// The thresholds for eviction and spilling, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Cached bodies are evicted while they take more than this.
    cached: u64,
    /// They are also evicted while all resident bodies take more than this, so that the cache never blocks producers.
    resident: u64,
    /// Non-persistent bodies are written to the journal while the bodies that can't be evicted take more than this.
    uncached: u64,
}

impl Limits {
    /// The thresholds for the settings `[limits] cache` and `[limits] memory`.
    #[inline]
    #[must_use]
    pub fn new(cache: u64, memory: u64) -> Self {
        Self { cached: cache.min(memory / 2), resident: memory - memory / 4, uncached: memory / 2 }
    }
}

/// The way in which a body entered the cache. It decides when the body is evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Queue,
    Channel,
    ReadBack,
}

/// A number of bodies and their total length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    count: u64,
    bytes: u64,
}

impl Usage {
    #[inline]
    pub(super) const fn add(&mut self, length: usize) {
        self.count += 1;
        self.bytes += length as u64;
    }

    #[inline]
    const fn remove(&mut self, length: usize) {
        self.count -= 1;
        self.bytes -= length as u64;
    }

    #[inline]
    const fn with_overhead(self, overhead: u64) -> u64 {
        self.bytes + self.count * overhead
    }
}

/// The accounts of resident bodies, and the order in which cached ones are evicted.
#[derive(Debug, Default)]
pub(super) struct Cache {
    resident: Usage,
    /// The part of `resident` that can be evicted.
    cached: Usage,
    /// The eviction queues, each oldest first.
    of_queues: VecDeque<BodyId>,
    of_channels: VecDeque<BodyId>,
    read_back: VecDeque<BodyId>,
}

impl Cache {
    /// Counts a body that has entered memory.
    #[inline]
    pub(super) const fn add_resident(&mut self, length: usize) {
        self.resident.add(length);
    }

    /// Makes a resident body a candidate for eviction.
    #[inline]
    pub(super) fn admit(&mut self, id: BodyId, length: usize, class: Class) {
        self.cached.add(length);
        self.assert_cached_is_resident();
        match class {
            Class::Queue => self.of_queues.push_back(id),
            Class::Channel => self.of_channels.push_back(id),
            Class::ReadBack => self.read_back.push_back(id),
        }
    }

    /// Stops counting a body that has left memory.
    #[inline]
    pub(super) fn remove(&mut self, length: usize, was_cached: bool) {
        self.resident.remove(length);
        if was_cached {
            self.cached.remove(length);
        }
        self.assert_cached_is_resident();
    }

    /// Takes the next body to evict from its queue. Returns `None` if the limits are met or no candidate is left.
    #[inline]
    pub(super) fn next_victim(&mut self, limits: Limits) -> Option<BodyId> {
        let is_over_limit = self.cached.with_overhead(CACHED_OVERHEAD) > limits.cached
            || self.resident_bytes() > limits.resident;
        if !is_over_limit {
            return None;
        }
        if self.read_back.len() as u64 * 2 > self.cached.count {
            return self.read_back.pop_front();
        }
        self.of_channels
            .pop_front()
            .or_else(|| self.of_queues.pop_back())
            .or_else(|| self.read_back.pop_front())
    }

    /// Takes back a victim that is pinned, and evicts it last.
    pub(super) fn defer(&mut self, id: BodyId) {
        self.read_back.push_back(id);
    }

    /// Removes stale ids from the eviction queues, in amortized constant time for each id.
    pub(super) fn prune(&mut self, is_cached: impl Fn(BodyId) -> bool) {
        for queue in [&mut self.of_queues, &mut self.of_channels] {
            let stale = queue.iter().take_while(|id| !is_cached(**id)).count();
            queue.drain(..stale);
        }
        // Stale ids also collect behind a body that stays. A full scan removes at least half of the queue.
        let longest = self.cached.count.saturating_mul(2).saturating_add(STALE_IDS);
        for queue in [&mut self.of_queues, &mut self.of_channels, &mut self.read_back] {
            if queue.len() as u64 > longest {
                queue.retain(|id| is_cached(*id));
            }
        }
    }

    /// Whether the bodies that can't be evicted take so much memory that non-persistent ones should go to the journal.
    #[inline]
    pub(super) const fn needs_spill(&self, limits: Limits) -> bool {
        self.resident_bytes() - self.cached.with_overhead(RESIDENT_OVERHEAD) > limits.uncached
    }

    #[inline]
    pub(super) const fn resident_bytes(&self) -> u64 {
        self.resident.with_overhead(RESIDENT_OVERHEAD)
    }

    pub(super) const fn resident_count(&self) -> u64 {
        self.resident.count
    }

    pub(super) fn queued_ids(&self) -> usize {
        self.of_queues.len() + self.of_channels.len() + self.read_back.len()
    }

    /// Whether the accounts equal these recounted values.
    pub(super) fn has_usage(&self, resident: Usage, cached: Usage) -> bool {
        self.resident == resident && self.cached == cached
    }

    #[inline]
    fn assert_cached_is_resident(&self) {
        debug_assert!(
            self.cached.count <= self.resident.count,
            "the cached message count exceeds the resident count"
        );
        debug_assert!(self.cached.bytes <= self.resident.bytes, "the cached bytes exceed the resident bytes");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LENGTH: usize = 744;
    /// Bytes that one body counts against the cache limit.
    const COST: u64 = LENGTH as u64 + CACHED_OVERHEAD;

    /// A cache with one body of each given class, numbered from 1.
    fn cache_of(classes: &[Class]) -> Cache {
        let mut cache = Cache::default();
        for (id, class) in (1..).zip(classes) {
            cache.add_resident(LENGTH);
            cache.admit(BodyId(id), LENGTH, *class);
        }
        cache
    }

    fn evict(cache: &mut Cache, limits: Limits) -> Vec<u64> {
        let mut victims = Vec::new();
        while let Some(id) = cache.next_victim(limits) {
            cache.remove(LENGTH, true);
            victims.push(id.0);
        }
        victims
    }

    #[test]
    fn channels_lose_their_oldest_bodies_before_queues_lose_their_newest() {
        let mut cache = cache_of(&[Class::Queue, Class::Channel, Class::Queue, Class::Channel]);
        assert_eq!(evict(&mut cache, Limits::new(COST, u64::MAX)), [2, 4, 3]);
    }

    #[test]
    fn bodies_that_were_read_back_keep_half_of_the_cache() {
        let mut cache =
            cache_of(&[Class::ReadBack, Class::ReadBack, Class::ReadBack, Class::Queue, Class::Queue]);
        assert_eq!(evict(&mut cache, Limits::new(0, u64::MAX)), [1, 5, 2, 4, 3]);
    }

    #[test]
    fn bodies_that_cannot_be_evicted_take_no_space_from_the_cache() {
        let mut cache = cache_of(&[Class::ReadBack, Class::Queue]);
        cache.add_resident(40 << 20);
        assert_eq!(evict(&mut cache, Limits::new(2 * COST, 2 << 30)), [0; 0]);
    }

    #[test]
    fn spilling_begins_at_half_of_the_memory_and_the_cache_yields_at_three_quarters() {
        let limits = Limits::new(10 * COST, 100_000);
        let mut cache = cache_of(&[Class::Queue; 10]);
        cache.add_resident(49_000);
        assert!(!cache.needs_spill(limits), "cached bodies are no reason to spill");
        cache.add_resident(2_000);
        assert!(cache.needs_spill(limits));
        assert_eq!(evict(&mut cache, limits), [0; 0]);
        cache.add_resident(16_000);
        assert_eq!(evict(&mut cache, limits), [10, 9]);
    }

    #[test]
    fn stale_ids_are_pruned_behind_a_body_that_stays() {
        let mut cache = cache_of(&[Class::Queue; 3_000]);
        (1..3_000).for_each(|_| cache.remove(LENGTH, true));
        cache.prune(|id| id == BodyId(1));
        assert_eq!(cache.queued_ids(), 1);
    }
}
