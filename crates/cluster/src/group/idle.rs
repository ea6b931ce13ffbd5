//! The commit point of an idle cluster. A disk learns what is safe only with the next entry, so the leader writes an empty one.

use super::Group;

/// Milliseconds without a new entry after which the cluster counts as idle.
const IDLE_MS: u64 = 100;
/// Milliseconds between the empty entries that measure a slow disk.
const PROBE_MS: u64 = 1_000;

/// What a leader's disks have been told.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Told {
    /// The last entry of the log, and since when it is the last.
    last: (u64, u64),
    /// The last entry that was not written only to tell.
    news: u64,
    /// What the latest empty entry has said: the last safe entry, and the last one that all disks have.
    said: (u64, u64),
}

impl Group {
    /// Proposes an empty entry once the latest entries are safe, and another one if they reach all disks only later.
    pub(super) fn tell_disks(&mut self) {
        let (last, everywhere) = (self.last(), self.past.everywhere);
        if last != self.told.last.0 {
            (self.told.last, self.told.news) = ((last, self.now), last);
        }
        let Told { last: (_, since), news, said } = self.told;
        let is_idle = self.now >= since + IDLE_MS && self.applied().index == last;
        let is_probe_due = self.now >= since + PROBE_MS && self.has_slow_member();
        let is_due = is_probe_due || said.0 < news || (said.1 < news && news <= everywhere);
        // An entry that ends a joint change is proposed by `raft`, and a hand-over waits for the end of the log.
        if is_idle
            && is_due
            && !self.resigned
            && !self.is_changing()
            && let Ok(index) = self.propose(self.term(), bytes::Bytes::new())
        {
            (self.told.last, self.told.said) = ((index, self.now), (last, everywhere));
        }
    }
}
