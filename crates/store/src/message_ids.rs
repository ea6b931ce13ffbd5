//! The message-ids that a store has seen lately, for `publisher_dedupe = "message-id"` (DUP-11).

use crate::MAP_ENTRY_BYTES;
use crate::checkpoint::{Sink, TrackedMap};
use postroad_model::id::{EventId, StoreKey, WallMs};
use postroad_record::Record;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Bytes of a message-id that is remembered.
pub const MAX_KNOWN_ID: usize = 1_024;
/// Entries in one block. Blocks keep the list from being copied as it grows.
const BLOCK: usize = 32;
/// Expired ids that each new one removes at most. After a pause, a whole window may have expired.
const FORGOTTEN_PER_ID: usize = 16;

#[derive(Debug)]
struct Remembered {
    id: Arc<str>,
    seen: Seen,
}

/// Message-ids within a window of time.
#[derive(Debug, Default)]
pub struct MessageIds {
    /// The position of the latest entry of each id.
    positions: BTreeMap<Arc<str>, usize>,
    /// The entries by position, oldest first. Forgotten ones are `None`.
    blocks: TrackedMap<usize, Vec<Option<Remembered>>>,
    /// The positions in use.
    used: std::ops::Range<usize>,
    /// Bytes of memory that they take.
    memory: u64,
}

/// The event that a message-id became.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    event: EventId,
    at: WallMs,
    durable: bool,
    has_moved: bool,
}

impl Seen {
    /// An event that was stored at this time, on disk if `durable`.
    #[must_use]
    pub const fn new(event: EventId, at: WallMs, durable: bool) -> Self {
        Self { event, at, durable, has_moved: false }
    }

    /// The id of the event.
    #[must_use]
    pub const fn event(&self) -> EventId {
        self.event
    }

    /// The time at which it was stored.
    #[must_use]
    pub const fn at(&self) -> WallMs {
        self.at
    }

    /// Whether it may have moved to another broker. A checkpoint does not record this, so it is true after one.
    #[must_use]
    pub const fn has_moved(&self) -> bool {
        self.has_moved
    }

    const fn is_within(&self, now: WallMs, window_ms: u64) -> bool {
        now.saturating_sub(self.at) <= window_ms
    }
}

impl MessageIds {
    /// The event that this message-id became, if it was seen within the window before `now`.
    #[must_use]
    pub fn find(&self, message_id: &str, now: WallMs, window_ms: u64) -> Option<EventId> {
        self.seen(message_id, now, window_ms).map(|seen| seen.event)
    }

    /// The same with all that is known of the event.
    pub fn seen(&self, message_id: &str, now: WallMs, window_ms: u64) -> Option<Seen> {
        self.at(*self.positions.get(message_id)?).filter(|seen| seen.is_within(now, window_ms))
    }

    /// An event with this message-id has gone on to another broker, or may have.
    pub fn note_moved(&mut self, message_id: &str, event: EventId) {
        let Some(&position) = self.positions.get(message_id) else { return };
        if let Some(seen) = self.at_mut(position).filter(|seen| seen.event == event) {
            seen.has_moved = true;
        }
    }

    /// Remembers a message-id, and forgets some that are older than the window.
    pub fn remember(&mut self, message_id: &str, seen: Seen, window_ms: u64) {
        if let Some(known) =
            self.positions.get(message_id).copied().and_then(|position| self.at_mut(position))
        {
            let is_same = Seen { has_moved: seen.has_moved, ..*known } == seen;
            if is_same || (known.at, known.event) > (seen.at, seen.event) {
                // A checkpoint says it twice: by itself and with the event.
                return;
            }
            if known.at == seen.at {
                // A message that moves may be stored twice within a millisecond.
                *known = seen;
                return;
            }
            // Checkpoints have only the latest entry.
            known.durable = false;
        }
        let id: Arc<str> = Arc::from(message_id);
        self.memory += MAP_ENTRY_BYTES + id.len() as u64;
        self.positions.insert(Arc::clone(&id), self.used.end);
        self.blocks.entry(self.used.end / BLOCK).or_default().push(Some(Remembered { id, seen }));
        self.used.end += 1;
        self.forget_old(seen.at, window_ms, FORGOTTEN_PER_ID);
    }

    /// Bytes of memory that they take.
    pub const fn memory(&self) -> u64 {
        self.memory
    }

    /// Whether [`Self::forget_old`] has anything to forget.
    #[must_use]
    pub fn has_old(&self, now: WallMs, window_ms: u64) -> bool {
        self.at(self.used.start).is_some_and(|seen| !seen.is_within(now, window_ms))
    }

    /// Forgets up to `most` ids that are older than the window before `now`. Returns their number.
    pub fn forget_old(&mut self, now: WallMs, window_ms: u64, most: usize) -> usize {
        let mut forgotten = 0;
        while forgotten < most
            && self.has_old(now, window_ms)
            && let Some(position) = self.used.next()
        {
            if let Some(old) = self.blocks[&(position / BLOCK)][position % BLOCK].take() {
                self.memory -= MAP_ENTRY_BYTES + old.id.len() as u64;
                // The id may have come again since: then its newer entry stands further back.
                if self.positions.get(&old.id) == Some(&position) {
                    self.positions.remove(&old.id);
                }
            }
            if self.used.start.is_multiple_of(BLOCK) {
                self.blocks.pop_first();
            }
            forgotten += 1;
        }
        debug_assert!(self.positions.len() <= self.used.len(), "every message id must be in the age index");
        debug_assert_eq!(self.used.is_empty(), self.memory == 0);
        forgotten
    }

    /// Those that became events on disk no longer than the window before `now`, oldest first.
    pub fn durable(&self, now: WallMs, window_ms: u64) -> impl Iterator<Item = (&str, Seen)> + '_ {
        self.blocks.values().flat_map(move |block| durable_in(block, now, window_ms))
    }

    /// Describes the records of a checkpoint. It may keep ids that expire while it is encoded, which lookups ignore.
    pub fn checkpoint(&self, store: StoreKey, now: WallMs, window_ms: u64, sink: &mut Sink<'_>) {
        sink.each(&self.blocks, |_, block, emit| {
            for (id, Seen { event, at, .. }) in durable_in(block, now, window_ms) {
                emit(Record::MessageIdSeen { store, message_id: id.to_owned(), event, at });
            }
        });
    }

    fn at(&self, position: usize) -> Option<Seen> {
        Some(self.blocks.get(&(position / BLOCK))?.get(position % BLOCK)?.as_ref()?.seen)
    }

    fn at_mut(&mut self, position: usize) -> Option<&mut Seen> {
        Some(&mut self.blocks.get_mut(&(position / BLOCK))?.get_mut(position % BLOCK)?.as_mut()?.seen)
    }
}

fn durable_in(
    block: &[Option<Remembered>],
    now: WallMs,
    window_ms: u64,
) -> impl Iterator<Item = (&str, Seen)> {
    let all = block.iter().flatten().map(|entry| (&*entry.id, entry.seen));
    all.filter(move |(_, seen)| seen.durable && seen.is_within(now, window_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_message_id_is_forgotten_after_the_window() {
        let seen = |event, at| Seen { event, at, durable: true, has_moved: false };
        let mut ids = MessageIds::default();
        ids.remember("x", seen(1, 1_000), 500);
        assert_eq!(ids.find("x", 1_500, 500), Some(1));
        assert_eq!(ids.find("x", 1_501, 500), None);
        ids.remember("y", seen(2, 2_000), 500);
        assert_eq!(ids.positions.len(), 1, "x is gone from memory too");
        assert_eq!(ids.durable(2_100, 500).collect::<Vec<_>>(), [("y", seen(2, 2_000))]);
    }

    proptest! {
        #![proptest_config(crate::testing::seeded(64))]

        #[test]
        fn behaves_as_a_list_of_arrivals(arrivals in prop::collection::vec(("[a-e]{1,2}", 0..40u64), 1..100)) {
            const WINDOW: u64 = 200;
            let mut ids = MessageIds::default();
            let mut model: Vec<(String, EventId, WallMs)> = Vec::new();
            let mut now = 0;
            for (event, (id, pause)) in (1..).zip(arrivals) {
                now += pause;
                model.retain(|(.., at)| now - at <= WINDOW);
                let latest = model.iter().rfind(|(known, ..)| *known == id);
                prop_assert_eq!(ids.find(&id, now, WINDOW), latest.map(|(_, event, _)| *event));
                ids.remember(&id, Seen::new(event, now, true), WINDOW);
                model.retain(|(known, _, at)| *known != id || *at < now);
                model.push((id, event, now));
                let memory: u64 = model.iter().map(|(id, ..)| MAP_ENTRY_BYTES + id.len() as u64).sum();
                prop_assert_eq!(ids.memory(), memory);
            }
        }
    }
}
