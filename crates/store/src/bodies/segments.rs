//! The live bodies in each segment of the journal. Segments without any can be freed, and sparse ones are compacted.

use std::collections::BTreeMap;

/// The live bodies of one segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SegmentUse {
    messages: u64,
    bytes: u64,
}

impl SegmentUse {
    /// The number of bodies.
    #[must_use]
    pub const fn messages(&self) -> u64 {
        self.messages
    }

    /// Their total length in bytes.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }
}

/// The segments that hold at least one live body, by number.
#[derive(Debug, Default)]
pub(super) struct Segments(BTreeMap<u64, SegmentUse>);

impl Segments {
    pub(super) const fn as_map(&self) -> &BTreeMap<u64, SegmentUse> {
        &self.0
    }

    #[inline]
    pub(super) fn add(&mut self, segment: u64, messages: u64, bytes: u64) {
        debug_assert!(messages > 0, "a listed segment must contain at least one message");
        let used = self.0.entry(segment).or_default();
        used.messages += messages;
        used.bytes += bytes;
    }

    #[inline]
    pub(super) fn remove(&mut self, segment: u64, length: u32) {
        let Some(used) = self.0.get_mut(&segment) else { return };
        used.messages -= 1;
        // A damaged journal may give one body two different lengths.
        used.bytes = used.bytes.saturating_sub(u64::from(length));
        if used.messages == 0 {
            self.0.remove(&segment);
        }
    }
}
