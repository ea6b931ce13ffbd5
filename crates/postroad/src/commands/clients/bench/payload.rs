//! The messages: all alike but for a stamp at the very end, which says in which run and when they were due.

use std::hash::{BuildHasher, RandomState};

use bytes::{BufMut, Bytes, BytesMut};
use postroad_client::codec::Encode;
use postroad_client::codec::message::{Body, Header, Message, Properties};

/// Run (8 bytes) and time (8 bytes, nanoseconds since the start).
pub(super) const STAMP_LEN: usize = 16;

/// The upper half of every run id, which distinguishes benchmark messages from those of applications.
const MARKER: [u8; 4] = *b"\xB7PRb";

/// The byte that fills a body up to its stamp.
const FILLER: u8 = b'x';

/// How many stamps share one allocation.
const STAMPS: usize = 1024;

/// A message without its stamp.
#[derive(Debug)]
pub(super) struct Template {
    /// One for each group. They take turns.
    heads: Vec<Bytes>,
    next: usize,
    run: u64,
    stamps: BytesMut,
}

impl Template {
    /// A message with a body of `size` bytes, stamp included; at least [`STAMP_LEN`]. It has one of so many groups, if there are any.
    pub(super) fn new(run: u64, size: usize, durable: bool, groups: u16) -> Self {
        let head = |group: u16| {
            let message = Message {
                header: Some(Header { durable, ..Header::default() }),
                properties: (groups > 0)
                    .then(|| Properties { group_id: Some(format!("g{group}")), ..Properties::default() }),
                body: Body::Data(vec![vec![FILLER; size.max(STAMP_LEN)].into()]),
                ..Message::default()
            };
            let whole = message.to_bytes();
            whole.slice(..whole.len().saturating_sub(STAMP_LEN))
        };
        Self { heads: (0..groups.max(1)).map(head).collect(), next: 0, run, stamps: BytesMut::new() }
    }

    /// The message that was due at `time`.
    pub(super) fn stamped(&mut self, time: u64) -> [Bytes; 2] {
        if self.stamps.capacity() < STAMP_LEN {
            self.stamps = BytesMut::with_capacity(STAMPS * STAMP_LEN);
        }
        self.stamps.put_u64(self.run);
        self.stamps.put_u64(time);
        self.next = (self.next + 1) % self.heads.len();
        [self.heads[self.next].clone(), self.stamps.split().freeze()]
    }
}

/// Bytes of a message with a body of `size` bytes, as it is sent.
pub(super) fn encoded_len(size: usize) -> usize {
    Template::new(0, size, true, 0).heads[0].len() + STAMP_LEN
}

/// An id that differs from those of earlier and concurrent runs.
pub(super) fn new_run_id() -> u64 {
    let random = RandomState::new().hash_one(std::process::id());
    (u64::from(u32::from_be_bytes(MARKER)) << 32) | (random >> 32)
}

/// Whether any run of the benchmark has sent this message.
pub(super) fn is_benchmark(payload: &[u8]) -> bool {
    let Some((head, stamp)) = payload.split_last_chunk::<STAMP_LEN>() else { return false };
    // Stored messages from releases before 0.5 have no marker. Their stamp follows the filler, and the highest byte of its time is 0.
    stamp.starts_with(&MARKER) || (head.ends_with(&[FILLER; 16]) && stamp[8] == 0)
}

/// When a message of this run was due; `None` for any other message.
pub(super) fn due(run: u64, payload: &[u8]) -> Option<u64> {
    let (found, time) = payload.last_chunk::<STAMP_LEN>()?.split_first_chunk::<8>()?;
    let time = u64::from_be_bytes(*time.first_chunk()?);
    (u64::from_be_bytes(*found) == run).then_some(time)
}

#[cfg(test)]
mod tests {
    use postroad_client::codec::Decode;

    use super::*;

    #[test]
    fn stamps_survive_the_way() {
        let mut template = Template::new(7, 100, true, 3);
        for time in 0..3000 {
            let payload = template.stamped(time).concat();
            assert_eq!(due(7, &payload), Some(time));
            assert_eq!(due(8, &payload), None);
            let message = Message::decode_all(&payload).unwrap();
            assert!(matches!(message.body, Body::Data(parts) if parts[0].len() == 100));
            assert_eq!(message.properties.unwrap().group_id, Some(format!("g{}", (time + 1) % 3)));
        }
        assert_eq!(due(7, b"short"), None);
    }
}
