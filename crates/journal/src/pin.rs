//! One moment of the log, kept readable while the log goes on: what a backup copies.
//!
//! The segments of a moment are those that a crash at that moment would have left behind. A full segment never changes, so only
//! its reuse has to wait; of the last one only the part up to the moment counts.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::control::{Control, io_error};
use crate::error::{Error, Operation};
use crate::ids::{JournalId, Lsn, SegmentNumber};
use crate::read::Reader;
use crate::scan::{Found, SegmentReader};
use crate::segments::{Segment, Segments};

/// The log up to one durable frame. Freed segments are not reused while it lives, unless the disk needs them.
#[derive(Debug)]
pub struct Pin {
    segments: Arc<Segments>,
    number: u64,
    last: Lsn,
    control: Vec<u8>,
    held: Vec<Pinned>,
}

/// A segment as it was at that moment.
#[derive(Debug, Clone)]
pub struct Pinned {
    /// Its number.
    pub number: SegmentNumber,
    /// Bytes of the file.
    pub size: u64,
    /// Bytes of it that count; what follows is zero in a copy.
    pub used: u64,
    /// Whether nothing is appended to it any more: then every later copy has the same bytes.
    pub is_full: bool,
    segment: Arc<Segment>,
}

impl Reader {
    /// Keeps the log as it is on disk now. Reads the last segment, to see how far that is.
    ///
    /// # Errors
    /// [`Error::Io`] if it can't be read, [`Error::PreviousIo`] if the journal has failed.
    pub fn pin(&self) -> Result<Pin, Error> {
        let segments = Arc::clone(self.segments());
        segments.check_failed()?;
        let mut table = segments.table();
        // Under the lock: the table's start may be a checkpoint that became durable a moment ago.
        let last = segments.durable();
        // A checkpoint that is just becoming complete frees nothing before the table names it.
        let (number, start) = (table.next_pin, table.start);
        let live: Vec<_> = table.live.values().filter(|segment| segment.first <= last).cloned().collect();
        table.next_pin += 1;
        table.pins.insert(number);
        drop(table);
        let mut pin = Pin { segments, number, last, control: Vec::new(), held: Vec::new() };
        let newest = live.last().map(|segment| segment.number);
        for segment in live {
            let is_full = Some(segment.number) != newest;
            let used = if is_full { segment.file.size } else { pin.end_of_log(&segment)? };
            let (number, size) = (segment.number, segment.file.size);
            pin.held.push(Pinned { number, size, used, is_full, segment });
        }
        let (life, index) = newest.map_or((0, 0), |newest| (newest.life(), newest.index()));
        pin.control = Control { sequence: 1, id: pin.segments.id, life, newest: index, start }.file();
        Ok(pin)
    }
}

impl Pin {
    /// The journal's identity. It seeds the checksums, so it must not become known to clients.
    #[must_use]
    pub fn journal(&self) -> JournalId {
        self.segments.id
    }

    /// The last frame.
    #[must_use]
    pub const fn last(&self) -> Lsn {
        self.last
    }

    /// The control file of a copy.
    #[must_use]
    pub fn control(&self) -> &[u8] {
        &self.control
    }

    /// The segments, in order.
    #[must_use]
    pub fn segments(&self) -> &[Pinned] {
        &self.held
    }

    /// Reads up to `length` bytes of a segment; fewer where what counts of it ends.
    ///
    /// # Errors
    /// [`Error::NoSuchSegment`] if it is not among these or was reused, because the disk was full; [`Error::Io`].
    pub fn read(&self, number: SegmentNumber, offset: u64, length: usize) -> Result<Bytes, Error> {
        let held = self.held.iter().find(|held| held.number == number).ok_or(Error::NoSuchSegment(number))?;
        let left = usize::try_from(held.used.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut bytes = BytesMut::zeroed(length.min(left));
        let read = held.segment.file.file.read_at(offset, &mut bytes);
        let location = || self.segments.disk.location(&held.segment.file.name);
        bytes.truncate(read.map_err(|source| io_error(&location(), Operation::Read, source))?);
        // The pin was taken back before anything else was written there.
        if !self.segments.table().pins.contains(&self.number) {
            return Err(Error::NoSuchSegment(number));
        }
        Ok(bytes.freeze())
    }

    /// Where the last frame ends.
    fn end_of_log(&self, segment: &Arc<Segment>) -> Result<u64, Error> {
        let mut reader = SegmentReader::new(Arc::clone(segment), self.segments.mask);
        let mut expected = segment.first;
        while expected <= self.last {
            let found = reader.next(expected).map_err(|source| {
                io_error(&self.segments.disk.location(&segment.file.name), Operation::Read, source)
            })?;
            match found {
                Found::Mark(_) => {}
                Found::Frame(..) => expected = expected.next(),
                Found::Nothing(_) => break,
            }
        }
        Ok(reader.offset())
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.segments.table().pins.remove(&self.number);
        self.segments.wake_keeper();
    }
}
