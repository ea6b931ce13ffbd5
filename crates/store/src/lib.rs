//! The data structures that hold messages: bodies and their cache, the events of a queue or channel, and their indexes.
//!
//! | module | contents |
//! | --- | --- |
//! | [`bodies`] | Message bodies, reference-counted, in memory or in the journal. `bodies/cache.rs` has the eviction policy |
//! | [`event_log`] | The events of one queue or channel, by id, in pages that are packed while they are unused |
//! | [`ready`], [`groups`] | The delivery order of a queue, and the assignment of message groups to consumers |
//! | [`cursor`], [`values`] | The position of a consumer that skips messages, and the index by which a selector skips them unread |
//! | [`origins`], [`message_ids`] | Duplicate detection by origin, and by the publisher's message-id |
//! | [`copies`], [`keys`], [`lifetimes`] | Indexes of events by origin, by publish key and by expiry time |
//! | [`checkpoint`] | Encodes these collections in slices, while they change |
//! | [`id_set`], [`ranges`] | Compact sets of event ids |
//!
//! Every type has private fields and keeps its own invariants and byte accounts. Debug builds assert the invariants, so the
//! engine's tests and those of the simulator check them too. The assertions hold for any journal, including a damaged one.
//!
//! The crate knows no link, topic, client or permission. It has no clock and does no I/O: the caller passes in the time,
//! reports what the journal has written, and reads evicted bodies back.

pub mod bodies;
pub mod checkpoint;
pub mod copies;
pub mod cursor;
pub mod durations;
pub mod event_log;
pub mod groups;
pub mod id_set;
pub mod keys;
pub mod lifetimes;
pub mod message_ids;
pub mod origins;
mod pages;
pub mod ranges;
pub mod ready;
pub mod retired_origins;
#[cfg(test)]
mod testing;
pub mod values;

pub use pages::Growth;

/// Bytes that one entry of a map is assumed to take, without its text.
pub const MAP_ENTRY_BYTES: u64 = 128;

/// Stops the broker because an internal key refers to nothing.
///
/// # Panics
/// Always.
#[cold]
#[track_caller]
pub fn missing(key: &dyn std::fmt::Debug) -> ! {
    panic!(
        "internal error: lost track of {key:?}. The broker stops; confirmed messages are on disk. Restart it, and report this bug"
    )
}
