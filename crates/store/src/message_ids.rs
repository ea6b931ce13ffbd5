//! The message-ids that a store has seen lately, for `publisher_dedupe = "message-id"` (DUP-11).

use crate::MAP_ENTRY_BYTES;
use postroad_model::id::{EventId, WallMs};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Bytes of a message-id that is remembered.
pub const MAX_KNOWN_ID: usize = 1_024;

/// Message-ids within a window of time.
#[derive(Clone, Debug, Default)]
pub struct MessageIds {
    seen: BTreeMap<Arc<str>, Seen>,
    by_age: VecDeque<(WallMs, Arc<str>)>,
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
}

impl MessageIds {
    /// The event that this message-id became, if it was seen within the window before `now`.
    #[must_use]
    pub fn find(&self, message_id: &str, now: WallMs, window_ms: u64) -> Option<EventId> {
        let seen = self.seen.get(message_id)?;
        (now.saturating_sub(seen.at) <= window_ms).then_some(seen.event)
    }

    /// The same with all that is known of the event.
    pub fn seen(&self, message_id: &str, now: WallMs, window_ms: u64) -> Option<Seen> {
        self.seen.get(message_id).copied().filter(|seen| now.saturating_sub(seen.at) <= window_ms)
    }

    /// An event with this message-id has gone on to another broker, or may have.
    pub fn note_moved(&mut self, message_id: &str, event: EventId) {
        if let Some(seen) = self.seen.get_mut(message_id).filter(|seen| seen.event == event) {
            seen.has_moved = true;
        }
    }

    /// Remembers a message-id, and forgets those that are older than the window.
    pub fn remember(&mut self, message_id: &str, seen: Seen, window_ms: u64) {
        let is_same = |known: &Seen| Seen { has_moved: seen.has_moved, ..*known } == seen;
        let known = self.seen.get(message_id);
        if known.is_some_and(|known| is_same(known) || (known.at, known.event) > (seen.at, seen.event)) {
            // A checkpoint says it twice: by itself and with the event.
            return;
        }
        let message_id: Arc<str> = Arc::from(message_id);
        // A message that moves may be stored twice within a millisecond.
        if known.is_none_or(|known| known.at < seen.at) {
            self.by_age.push_back((seen.at, message_id.clone()));
            self.memory += MAP_ENTRY_BYTES + message_id.len() as u64;
        }
        self.seen.insert(message_id, seen);
        self.forget_old(seen.at, window_ms);
    }

    /// Bytes of memory that they take.
    pub const fn memory(&self) -> u64 {
        self.memory
    }

    /// Whether [`Self::forget_old`] has anything to forget.
    #[must_use]
    pub fn has_old(&self, now: WallMs, window_ms: u64) -> bool {
        self.by_age.front().is_some_and(|(seen_at, _)| now.saturating_sub(*seen_at) > window_ms)
    }

    /// Forgets the ids that are older than the window before `now`.
    pub fn forget_old(&mut self, now: WallMs, window_ms: u64) {
        while let Some((seen_at, _)) = self.by_age.front() {
            if now.saturating_sub(*seen_at) <= window_ms {
                return;
            }
            let Some((seen_at, old)) = self.by_age.pop_front() else { return };
            self.memory -= MAP_ENTRY_BYTES + old.len() as u64;
            // The id may have come again since: then its newer entry stands further back.
            if self.seen.get(&old).is_some_and(|latest| latest.at == seen_at) {
                self.seen.remove(&old);
            }
            debug_assert!(self.seen.len() <= self.by_age.len(), "every message id must be in the age index");
            debug_assert_eq!(self.by_age.is_empty(), self.memory == 0);
        }
    }

    /// Those that became events on disk no longer than the window before `now`, oldest first.
    pub fn durable(&self, now: WallMs, window_ms: u64) -> impl Iterator<Item = (&str, Seen)> + '_ {
        self.by_age.iter().filter_map(move |(at, id)| {
            let seen = *self.seen.get(id)?;
            let counts = seen.durable && seen.at == *at && now.saturating_sub(seen.at) <= window_ms;
            counts.then_some((&**id, seen))
        })
    }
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
        assert_eq!(ids.seen.len(), 1, "x is gone from memory too");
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
