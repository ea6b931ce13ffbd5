//! The state that no record holds: the condition of the process, its disk and its cluster, and its caches.

use crate::ingest::copy::LatestExtras;
use crate::state::members::Miscount;
use crate::store::carry::Carry;
use crate::store::index_memory::IndexMemory;
use crate::store::key_memory::KeyMemory;
use crate::store::unused::Unused;
use crate::store::value_indexes::ValueIndexes;
use crate::traffic::Traffic;
use postroad_model::id::WallMs;
use postroad_model::pattern::BrokerPatterns;
use postroad_selector::Tally;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;

/// State that begins anew with each start.
#[derive(Debug, Default)]
pub(crate) struct Runtime {
    /// Derived from `settings` by `State::parse_patterns`.
    pub(crate) patterns: BrokerPatterns,
    pub(crate) broker_name: Arc<str>,
    pub(crate) latest_extras: LatestExtras,
    /// While a connection watches: the names that came or went in this turn, each with whether it is that of a channel.
    pub(crate) changed_names: Option<BTreeSet<(bool, Arc<str>)>>,
    /// Auto-created queues that nobody has used lately.
    pub(crate) unused: Unused,
    /// The memory of message-ids and publish keys.
    pub(crate) key_memory: KeyMemory,
    /// The memory of the indexes of events.
    pub(crate) index_memory: IndexMemory,
    /// A cache, which searches fill while they borrow the state.
    pub(crate) value_indexes: RefCell<ValueIndexes>,
    /// Message counters since the start.
    pub(crate) traffic: Traffic,
    /// Rises when an address may mean something else than before.
    pub(crate) definitions_changed: u64,
    /// The selectors of clients.
    pub(crate) selectors: Tally,
    /// The highest time of the system clock since the start. It stamps changes whose order other brokers compare.
    pub(crate) stamp_time: WallMs,
    /// The objects that a migration affects, until it is finished.
    pub(crate) migration: crate::upgrade::Report,
    /// The configuration file is being applied.
    pub(crate) is_half_applied: bool,
    /// This start continues no clean stop.
    pub(crate) crashed: bool,
    /// The broker is closing all connections for an orderly stop.
    pub(crate) is_stopping: bool,
    /// Whether this process has created the data directory.
    pub(crate) is_first_start: bool,
    pub(crate) disk: Disk,
    pub(crate) cluster: Membership,
}

/// The condition of the disk, as the owner of the journal reports it.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    /// The disk has no room for more: what adds to it is refused, what takes from it goes on.
    pub(crate) is_full: bool,
    /// The `DISK_LOW` alarm holds.
    pub(crate) reclaims_space: bool,
    pub(crate) room: DiskRoom,
    /// Something did not fit into `room`, so the free space is to be measured again.
    pub(crate) has_exceeded_room: Cell<bool>,
}

/// The broker's place in its cluster.
#[derive(Debug, Default)]
pub(crate) struct Membership {
    /// Fewer members vote than `[cluster] min_voters` requires.
    pub(crate) lacks_voters: bool,
    /// The first difference from the counts of a cluster's leader.
    pub(crate) miscount: Option<Miscount>,
    /// Until this monotonic time a cluster takes this single broker for its member.
    pub(crate) claimed_until: u64,
    /// This broker leads a cluster.
    pub(crate) is_member: bool,
    pub(crate) carry: Carry,
}

/// The disk space that new messages may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskRoom {
    /// Free bytes outside the reserve.
    pub free: u64,
    /// The size of a journal segment.
    pub segment: u64,
}

impl Default for DiskRoom {
    fn default() -> Self {
        Self::UNLIMITED
    }
}

impl DiskRoom {
    pub(crate) const UNLIMITED: Self = Self { free: u64::MAX, segment: u64::MAX };

    /// The most bytes of one message or commit. What fits into one segment beside its records is taken until the disk is full:
    /// the reserve allows for that.
    pub(crate) fn limit(self) -> u64 {
        self.free.max(self.segment / 8 * 7)
    }

    /// The bytes that one of many messages of this size takes. A message does not span segments.
    pub(crate) fn taken_by(self, size: u64) -> u64 {
        self.segment.checked_div(size).and_then(|count| self.segment.checked_div(count)).unwrap_or(size)
    }
}
