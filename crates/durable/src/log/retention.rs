//! Segments that this member needs no more, and keeps for others: for members that catch up from disk, and for snapshots in transit.
//!
//! The first kind takes at most half of the space that would otherwise be free, and three quarters during a catch-up.
//! Both kinds are freed when publishers need the space.

use super::Log;
use postroad_cluster::Group;
use postroad_engine::Engine;
use postroad_journal::{SegmentInfo, SegmentNumber};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

/// Segments whose first entry is remembered. Older ones count as needed by any member that lags so far.
const STARTS: usize = 4_096;

/// The limits of the journal that is kept for members that lag, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct RetentionLimits {
    /// The most that is kept. It does not apply to the entries that arrive during a snapshot transfer.
    pub most: u64,
    /// Free space that does not count as available.
    pub keep_free: u64,
}

/// The segments with the messages of a snapshot in transit.
#[derive(Debug)]
pub(crate) struct Hold {
    segments: BTreeSet<u64>,
    is_revoked: AtomicBool,
}

impl Hold {
    /// Whether the segments may have been reused. Ask after each read.
    pub(crate) fn is_revoked(&self) -> bool {
        self.is_revoked.load(Ordering::SeqCst)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Retention {
    pub(crate) limits: RetentionLimits,
    /// The sizes of the segments that are kept, by number.
    kept: BTreeMap<u64, u64>,
    /// The first entry of each segment that was filled since the start, and that segment.
    starts: VecDeque<(u64, u64)>,
    /// The first segment with an entry that some member lacks; `None` if all have everything.
    needed_from: Option<u64>,
    has_transfer: bool,
    has_catch_up: bool,
    holds: Vec<Weak<Hold>>,
    has_revoked: bool,
}

impl Retention {
    /// A new entry begins in this segment.
    pub(super) fn note_entry(&mut self, index: u64, segment: u64) {
        if self.starts.back().is_none_or(|(_, known)| *known != segment) {
            self.starts.push_back((index, segment));
            self.starts.drain(..self.starts.len().saturating_sub(STARTS));
        }
    }

    /// Notes which entries the other members lack.
    pub(crate) fn follow(&mut self, group: &Group) {
        let needed = group.past().everywhere + 1;
        while self.starts.get(1).is_some_and(|(first, _)| *first <= needed) {
            self.starts.pop_front();
        }
        let start = self.starts.front().filter(|(first, _)| *first <= needed);
        self.needed_from = (needed <= group.last()).then(|| start.map_or(0, |(_, segment)| *segment));
        self.has_transfer = group.has_transfer();
        self.has_catch_up = group.has_catch_up();
    }

    /// The number of segments that are kept.
    pub(super) fn len(&self) -> usize {
        self.kept.len()
    }

    /// Whether a snapshot is in transit.
    pub(crate) fn is_held(&mut self) -> bool {
        self.holds.retain(|hold| hold.upgrade().is_some_and(|hold| !hold.is_revoked()));
        !self.holds.is_empty()
    }

    /// Whether a hold was revoked since the last call.
    pub(crate) fn take_revoked(&mut self) -> bool {
        std::mem::take(&mut self.has_revoked)
    }

    /// Takes out the segments that are not kept any more, the oldest first.
    fn release(&mut self, headroom: Option<u64>, is_full: bool) -> Vec<u64> {
        let holds: Vec<_> = self.holds.iter().filter_map(Weak::upgrade).collect();
        let mut bytes: u64 = self.kept.values().sum();
        let quarters = if self.has_catch_up { 3 } else { 2 };
        let share = headroom
            .map_or(u64::MAX, |free| (free + bytes).saturating_sub(self.limits.keep_free) / 4 * quarters);
        let most = if self.has_transfer { share } else { share.min(self.limits.most) };
        let released = self.kept.extract_if(.., |number, size| {
            let mut holders = holds.iter().filter(|hold| hold.segments.contains(number));
            if is_full {
                holders.for_each(|hold| self.has_revoked |= !hold.is_revoked.swap(true, Ordering::SeqCst));
                return true;
            }
            let is_needed = bytes <= most && self.needed_from.is_some_and(|first| *number >= first);
            bytes -= *size;
            !is_needed && holders.all(|hold| hold.is_revoked())
        });
        released.map(|(number, _)| number).collect()
    }
}

impl Log {
    /// Keeps the segments with this engine's messages until the hold is dropped or revoked.
    pub(crate) fn hold_segments(&mut self, engine: &Engine) -> Arc<Hold> {
        let segments = engine.live_segments().keys().copied().chain([self.journal_segment()]).collect();
        let hold = Arc::new(Hold { segments, is_revoked: AtomicBool::new(false) });
        self.retention.holds.push(Arc::downgrade(&hold));
        hold
    }

    /// Gives up the segments before `end` that are not `needed`. Returns how many are freed now.
    pub(super) fn free_unneeded_before(
        &mut self,
        end: SegmentNumber,
        needed: impl Fn(u64) -> bool,
    ) -> Result<usize, postroad_journal::FreeError> {
        let segments =
            self.journal.segments().into_iter().map(|SegmentInfo { number, size, .. }| (number.0, size));
        self.retention.kept = segments.filter(|(number, _)| *number < end.0 && !needed(*number)).collect();
        self.release_segments()
    }

    /// Frees the kept segments that nobody needs any more, or that exceed a limit. Returns their number.
    pub(super) fn release_segments(&mut self) -> Result<usize, postroad_journal::FreeError> {
        if self.retention.kept.is_empty() {
            return Ok(0);
        }
        let released = self.retention.release(self.journal.headroom(), self.refuses_publishers());
        released.iter().try_for_each(|number| self.journal.free(SegmentNumber(*number)))?;
        Ok(released.len())
    }
}
