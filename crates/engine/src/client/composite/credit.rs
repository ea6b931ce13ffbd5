//! The credit that all parts of a composite consumer share.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The delivery count and its limit. Each part holds a reference, so that its window needs no lookup.
///
/// Only the engine's thread uses it. The atomics keep the engine `Send`.
#[derive(Debug, Default)]
pub(super) struct SharedCredit {
    sent: AtomicU64,
    limit: AtomicU64,
}

impl SharedCredit {
    /// Deliveries of all parts so far.
    pub(super) fn sent(&self) -> u64 {
        self.sent.load(Relaxed)
    }

    /// Deliveries that may be sent now.
    pub(super) fn window(&self) -> u64 {
        self.limit.load(Relaxed).saturating_sub(self.sent())
    }

    pub(super) fn set_window(&self, window: u64) {
        self.limit.store(self.sent().saturating_add(window), Relaxed);
    }

    /// Uses one credit, and returns the number of its delivery.
    pub(super) fn take(&self) -> u64 {
        debug_assert!(self.window() > 0, "a sub-consumer must have credit to deliver");
        self.sent.fetch_add(1, Relaxed)
    }
}
