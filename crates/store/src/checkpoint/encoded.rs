//! Encoded records that wait to be written.

use super::Emit;
use super::slices::{SharedSlices, lock};
use std::collections::VecDeque;

/// Encoded records, each behind its length, so that pieces can end between any two.
#[derive(Debug, Default)]
pub(super) struct Part {
    framed: Vec<u8>,
    /// Bytes of the records alone.
    bytes: u64,
    /// The offset of the first record that has not been taken.
    next: usize,
}

impl Part {
    /// Appends records, and returns their bytes.
    pub(super) fn extend(&mut self, records: impl FnOnce(Emit<'_>)) -> u64 {
        let before = self.bytes;
        records(&mut |record| {
            let start = self.framed.len() + size_of::<usize>();
            self.framed.resize(start, 0);
            postroad_record::append(&record, &mut self.framed);
            let length = self.framed.len() - start;
            self.framed[start - size_of::<usize>()..start].copy_from_slice(&length.to_ne_bytes());
            self.bytes += length as u64;
        });
        self.bytes - before
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.framed.shrink_to_fit();
    }

    fn take_record(&mut self) -> Option<&[u8]> {
        let (length, rest) = self.framed[self.next..].split_first_chunk()?;
        let record = &rest[..usize::from_ne_bytes(*length)];
        self.next += length.len() + record.len();
        Some(record)
    }
}

#[derive(Debug)]
enum Chunk {
    Part(Part),
    Slices(SharedSlices),
}

/// A sequence of encoded records. It shares the slices of large collections with its [`Encoder`](super::Encoder), so it is valid
/// only until that encodes the same collections again.
#[derive(Debug, Default)]
pub struct Encoded {
    chunks: VecDeque<Chunk>,
    bytes: u64,
}

impl Encoded {
    /// The bytes of all records, including those that were taken.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Moves whole records into `piece` until it has `length` bytes or none is left, and frees their memory.
    pub fn fill(&mut self, piece: &mut Vec<u8>, length: usize) {
        while piece.len() < length {
            match self.chunks.front_mut() {
                Some(Chunk::Part(part)) => match part.take_record() {
                    Some(record) => piece.extend_from_slice(record),
                    None => drop(self.chunks.pop_front()),
                },
                Some(Chunk::Slices(slices)) => {
                    let first = lock(slices).pop_first();
                    match first {
                        Some(part) => self.chunks.push_front(Chunk::Part(part)),
                        None => drop(self.chunks.pop_front()),
                    }
                }
                None => return,
            }
        }
    }

    pub(super) fn push_part(&mut self, mut part: Part) {
        if part.bytes > 0 {
            part.shrink_to_fit();
            self.bytes += part.bytes;
            self.chunks.reserve_exact(1);
            self.chunks.push_back(Chunk::Part(part));
        }
    }

    pub(super) fn push_slices(&mut self, slices: SharedSlices) {
        self.bytes += lock(&slices).bytes();
        self.chunks.push_back(Chunk::Slices(slices));
    }
}
