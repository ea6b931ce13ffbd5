//! Duplicate detection for queues that were deleted because nobody used them (STOMP-12, DUP-5).
//!
//! Each entry has the ids that one queue took from one origin store, and a time until which they are kept. Its key is a hash of
//! the queue's name, followed by a hash of the origin store, so a queue that is created again finds them.

use crate::checkpoint::{Emit, Sink, TrackedMap};
use crate::origins::{Taken, Verdict};
use postroad_model::hash::mix;
use postroad_model::id::{Origin, StoreUid, WallMs};
use postroad_record::{Ids, KnownOrigins};
use std::collections::BTreeSet;

/// Bytes that an entry takes in both indexes, and that a block takes besides its list or bitmap.
const ENTRY: u64 = 256;
const BLOCK: u64 = 64;

#[derive(Debug, Default)]
struct Retired {
    known: KnownOrigins,
    until: WallMs,
}

impl Retired {
    fn bytes(&self) -> u64 {
        let ids = |ids: &Ids| match ids {
            Ids::Run(..) => 0,
            Ids::Few(all) => 2 * all.len() as u64,
            Ids::Bits(bytes) => bytes.len() as u64,
        };
        ENTRY + self.known.blocks.iter().map(|block| BLOCK + ids(&block.ids)).sum::<u64>()
    }
}

/// The entries of all deleted queues.
#[derive(Debug, Default)]
pub struct RetiredOrigins {
    by_key: TrackedMap<StoreUid, Retired>,
    by_time: BTreeSet<(WallMs, StoreUid)>,
    bytes: u64,
}

impl RetiredOrigins {
    /// The key of a queue and an origin store. Keys are stored, so this must never change.
    #[must_use]
    pub fn key(queue: &str, origin: StoreUid) -> StoreUid {
        let half =
            |bytes: &[u8]| bytes.iter().fold(1, |hash, byte| mix(hash ^ u64::from(*byte)).wrapping_add(1));
        StoreUid((u128::from(half(queue.as_bytes())) << 64 | u128::from(half(&origin.0))).to_be_bytes())
    }

    /// Adds ids to an entry.
    pub fn add(&mut self, key: StoreUid, known: &KnownOrigins) {
        let before = self.take(key).unwrap_or_default();
        let mut taken = Taken::of(&before.known);
        taken.add(known);
        self.put(key, Retired { known: taken.known(), until: before.until });
    }

    /// Keeps an entry until this time at least. 0 removes it.
    pub fn keep_until(&mut self, key: StoreUid, until: WallMs) {
        if let Some(entry) = self.take(key).filter(|_| until > 0) {
            self.put(key, Retired { until: until.max(entry.until), ..entry });
        }
    }

    /// Judges an arrival at a queue by what earlier queues of its name have taken.
    #[inline]
    #[must_use]
    pub fn judge(&self, queue: &str, origin: Origin) -> Verdict {
        if self.is_empty() {
            return Verdict::New;
        }
        let entry = self.by_key.get(&Self::key(queue, origin.store));
        let entry = entry.filter(|entry| origin.event <= entry.known.newest);
        entry.map_or(Verdict::New, |entry| Taken::of(&entry.known).judge(origin.event))
    }

    /// Whether a queue of this name has an entry.
    #[must_use]
    pub fn has_queue(&self, queue: &str) -> bool {
        let mut first = Self::key(queue, StoreUid([0; 16]));
        first.0[8..].fill(0);
        self.by_key.range(first..).next().is_some_and(|(key, _)| key.0[..8] == first.0[..8])
    }

    /// The entry whose time ends first, with that time.
    #[must_use]
    pub fn first(&self) -> Option<(WallMs, StoreUid)> {
        self.by_time.first().copied()
    }

    /// Describes a checkpoint, with the `records` of each entry.
    pub fn checkpoint(
        &self,
        sink: &mut Sink<'_>,
        records: impl Fn(StoreUid, &KnownOrigins, WallMs, Emit<'_>),
    ) {
        sink.each(&self.by_key, |key, entry, emit| records(*key, &entry.known, entry.until, emit));
    }

    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Their bytes in memory.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    fn take(&mut self, key: StoreUid) -> Option<Retired> {
        let entry = self.by_key.remove(&key)?;
        self.by_time.remove(&(entry.until, key));
        self.bytes -= entry.bytes();
        Some(entry)
    }

    fn put(&mut self, key: StoreUid, entry: Retired) {
        self.bytes += entry.bytes();
        self.by_time.insert((entry.until, key));
        self.by_key.insert(key, entry);
    }
}
