//! The latest entries of the log, in memory, as `raft` reads them. Older ones are in the journal, in what was made of them.

use crate::entry::Position;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};
use std::collections::VecDeque;

/// The latest entries.
#[derive(Debug)]
pub(crate) struct Tail {
    start: (HardState, ConfState),
    /// The entry before the first one here.
    at: Position,
    entries: VecDeque<Entry>,
    bytes: usize,
}

/// Bytes that an entry takes in memory.
pub(crate) fn size(entry: &Entry) -> usize {
    size_of::<Entry>() + entry.data.len() + entry.context.len()
}

impl Tail {
    pub(crate) fn new(start: (HardState, ConfState), at: Position, entries: &[Entry]) -> Self {
        let mut tail = Self { start, at, entries: VecDeque::new(), bytes: 0 };
        tail.append(entries);
        tail
    }

    /// Takes entries; a later one of the same index stands for the earlier one, and for all behind that.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        while let Some(replaced) = self.entries.pop_back_if(|entry| entry.index >= first.index) {
            self.bytes -= size(&replaced);
        }
        self.bytes += entries.iter().map(size).sum::<usize>();
        self.entries.extend(entries.iter().cloned());
    }

    /// Forgets the oldest entries while there are more than so many bytes, but none behind `applied`.
    pub(crate) fn trim(&mut self, applied: u64, most: usize) {
        while self.bytes > most
            && let Some(entry) = self.entries.pop_front_if(|entry| entry.index <= applied)
        {
            self.bytes -= size(&entry);
            self.at = Position { index: entry.index, term: entry.term };
        }
    }

    /// The entry before the first one here.
    pub(crate) const fn at(&self) -> Position {
        self.at
    }

    /// The first of the entries up to `last` that fit into so many bytes.
    pub(crate) fn first_within(&self, last: u64, most: usize) -> u64 {
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            bytes += size(entry);
            bytes <= most
        };
        let latest = self.entries.iter().rev().skip_while(|entry| entry.index > last);
        latest.take_while(fits).last().map_or(last + 1, |entry| entry.index)
    }

    fn place(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.at.index + 1)?).ok()
    }
}

impl Storage for Tail {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(RaftState::new(self.start.0.clone(), self.start.1.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        most: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        let (Some(low), Some(high)) = (self.place(low), self.place(high)) else {
            return Err(Error::Store(StorageError::Compacted));
        };
        let (most, mut bytes) = (most.into().unwrap_or(u64::MAX), 0);
        // The first one goes out however large it is.
        let fits = |entry: &&Entry| {
            let is_first = bytes == 0;
            bytes += size(entry) as u64;
            is_first || bytes <= most
        };
        Ok(self.entries.range(low..high.min(self.entries.len())).take_while(fits).cloned().collect())
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index == self.at.index {
            return Ok(self.at.term);
        }
        let place = self.place(index).ok_or(Error::Store(StorageError::Compacted))?;
        self.entries.get(place).map(|entry| entry.term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.at.index + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.entries.back().map_or(self.at.index, |entry| entry.index))
    }

    /// A member that lacks more than there is here is told to fetch the state, outside of `raft`.
    fn snapshot(&self, _: u64, _: u64) -> Result<Snapshot> {
        Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
    }
}
