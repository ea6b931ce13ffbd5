//! Counters of all MQTT connections of a broker, for `$SYS` (MQTT-16).

use std::sync::atomic::{AtomicU64, Ordering};

/// A number that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, more: usize) {
        self.0.fetch_add(more as u64, Ordering::Relaxed);
    }

    /// The sum since the broker started.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The traffic in one direction.
#[derive(Debug, Default)]
pub struct Direction {
    /// Bytes of all packets.
    pub bytes: Counter,
    /// Packets besides PUBLISH.
    pub control: Counter,
    /// PUBLISH packets.
    pub publications: Counter,
    /// Bytes of their payloads.
    pub payloads: Counter,
}

impl Direction {
    pub(crate) fn add_publication(&self, payload: usize) {
        self.publications.add(1);
        self.payloads.add(payload);
    }
}

/// The traffic of all connections.
#[derive(Debug, Default)]
pub struct Traffic {
    /// From clients.
    pub received: Direction,
    /// To clients.
    pub sent: Direction,
    /// CONNECT packets.
    pub connections: Counter,
}
