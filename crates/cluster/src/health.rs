//! The report that each member makes of itself. It travels with heartbeats and their responses.

use serde::{Deserialize, Serialize};

/// Milliseconds from which a disk operation is slow.
pub(crate) const SLOW_MS: u64 = 500;
/// Milliseconds from which it is stalled: a follower is sent no more entries, and a leader hands over.
pub(crate) const STALL_MS: u64 = 5_000;

/// The figures that the group's owner measures, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    /// The size of the file system.
    pub disk: Option<u64>,
    /// Its free space.
    pub disk_free: Option<u64>,
    /// The free space below which this member wants an alarm.
    pub disk_low: u64,
    /// The resident memory of the process.
    pub memory: Option<u64>,
    /// The memory limit of its container.
    pub memory_limit: Option<u64>,
}

/// A member's health. This is a wire format: add nothing in the middle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// Disk space and memory.
    pub resources: Resources,
    /// Milliseconds from the start of the latest write to the end of its sync.
    pub sync_ms: u64,
    /// Milliseconds for which the oldest unfinished write or read has waited.
    pub wait_ms: u64,
    /// Milliseconds for which the disk has been slow without a break.
    pub slow_for_ms: u64,
    /// Milliseconds since the member last had everything that was committed; `None` while it keeps up.
    pub lag_ms: Option<u64>,
    /// The estimated size of a snapshot of its state.
    pub snapshot_bytes: u64,
    /// It can't catch up until the backlog shrinks or its disk grows.
    pub lacks_space: bool,
    /// It is fetching a snapshot, or has discarded its data for one.
    pub is_fetching: bool,
}

impl Health {
    /// Whether a disk operation has not returned for seconds.
    #[must_use]
    pub const fn is_stalled(&self) -> bool {
        self.wait_ms >= STALL_MS
    }

    /// The disk's present latency in milliseconds.
    #[must_use]
    pub fn latency_ms(&self) -> u64 {
        self.sync_ms.max(self.wait_ms)
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.latency_ms() >= SLOW_MS
    }
}

/// The facts that matter only once a member leads. This is a wire format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outlook {
    /// The time of its system clock, in milliseconds since 1970.
    pub wall: u64,
    /// When its certificate expires, by the same measure.
    pub certificate_expires: Option<u64>,
    /// Its certificate files have changed, and can't be used.
    pub has_unusable_certificate: bool,
}
