//! Slows publishers down for a member that can't catch up otherwise (MEM-18).
//!
//! A snapshot is useless if more is written during its transfer than the leader has space to keep. Each such overrun halves the write
//! rate for the next transfer. Confirmations are delayed, as by a slower disk, and producers get their credit with them.

use super::Group;
use super::timing::TICK_MS;
use std::collections::VecDeque;

/// The overruns after which the cluster returns to its full rate, because the member is too slow to wait for.
const MOST_HALVINGS: u8 = 4;
/// The longest delay of a confirmation, in milliseconds.
const MOST_DELAY_MS: u64 = 5_000;
/// The lowest rate, in bytes per second. Another program may have filled the disk of a cluster that writes next to nothing.
const LEAST_RATE: u64 = 32 << 10;
const MICROS_PER_MS: u64 = 1_000;

/// A snapshot transfer, and the catch-up behind it.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    since: u64,
    /// The last safe entry then. A member that has it has got the snapshot.
    safe: u64,
    /// The bytes that were proposed since.
    written: u64,
}

/// The leader's record of the transfers since a member last caught up.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    /// The members of the active site that were behind at the first transfer.
    behind: usize,
    attempt: Option<Attempt>,
    overruns: u8,
    /// The permitted bytes per second.
    rate: Option<u64>,
    /// The entries that are delayed, each with its time in microseconds.
    delayed: VecDeque<(u64, u64)>,
}

impl Throttle {
    pub(super) fn note_entry(&mut self, index: u64, bytes: u64, now: u64) {
        if let Some(attempt) = &mut self.attempt {
            attempt.written += bytes;
        }
        if let Some(micros) = self.rate.map(|rate| bytes * 1_000_000 / rate) {
            let start = self.delayed.back().map_or(now * MICROS_PER_MS, |(_, due)| *due);
            self.delayed.push_back((index, (start + micros).min((now + MOST_DELAY_MS) * MICROS_PER_MS)));
        }
    }

    /// Whether a log that reaches this entry includes the latest snapshot.
    pub(super) fn has_snapshot(&self, index: u64) -> bool {
        self.attempt.is_some_and(|attempt| index >= attempt.safe)
    }
}

impl Group {
    /// A standby site never slows the active one down.
    fn members_behind(&self) -> usize {
        let others =
            self.members.addresses.keys().filter(|id| **id != self.me && self.is_at_active_site(**id));
        others.filter(|id| !self.is_up_to_date(**id)).count()
    }

    /// Starts to measure the write rate, unless the transfer is known already.
    pub(super) fn begin_attempt(&mut self) {
        let (behind, attempt) =
            (self.members_behind(), Attempt { since: self.now, safe: self.safe(), written: 0 });
        if behind > 0 {
            let throttle = self.throttle.get_or_insert_with(|| Throttle { behind, ..Throttle::default() });
            throttle.attempt.get_or_insert(attempt);
        }
    }

    /// Notes that the messages of the latest snapshot, or the entries behind it, were freed before its receiver had them.
    pub fn note_overrun(&mut self) {
        let Some(throttle) = &mut self.throttle else { return };
        let Some(Attempt { since, written, .. }) = throttle.attempt.take() else { return };
        throttle.overruns = throttle.overruns.saturating_add(1);
        let half = written * 1_000 / 2 / self.now.saturating_sub(since).max(1);
        throttle.rate = (throttle.overruns <= MOST_HALVINGS).then_some(half.max(LEAST_RATE));
    }

    /// The last entry that is not delayed. Delays end with a tick, so those of less than one tick are waived.
    #[must_use]
    pub fn last_undelayed(&self) -> u64 {
        let Some(Throttle { delayed, .. }) = &self.throttle else { return u64::MAX };
        let due = delayed.partition_point(|(_, due)| *due <= (self.now + TICK_MS) * MICROS_PER_MS);
        delayed.get(due).map_or(u64::MAX, |(index, _)| index - 1)
    }

    /// The bytes per second to which publishers are slowed down.
    #[must_use]
    pub fn throttled_to(&self) -> Option<u64> {
        self.throttle.as_ref()?.rate
    }

    /// Ends the throttling when a member has caught up, or has stopped trying.
    pub(super) fn review_throttle(&mut self) {
        let Some(mut throttle) = self.throttle.take() else { return };
        if self.is_leader() && self.has_catch_up() && self.members_behind() >= throttle.behind {
            while throttle.delayed.pop_front_if(|(_, due)| *due <= self.now * MICROS_PER_MS).is_some() {}
            self.throttle = Some(throttle);
        }
    }
}
