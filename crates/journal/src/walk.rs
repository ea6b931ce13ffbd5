//! Reading the frames of an open journal in order, from any segment on.

use std::sync::Arc;

use crate::control::io_error;
use crate::error::{Error, Operation};
use crate::frame::FIRST_RESERVED_KIND;
use crate::ids::{Lsn, SegmentNumber};
use crate::read::{ReadInProgress, Reader};
use crate::recovery::Frame;
use crate::scan::{Found, SegmentReader};
use crate::segment::HEADER_BLOCK;
use crate::segments::Segments;

/// A place between two frames.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WalkPlace {
    segment: SegmentNumber,
    offset: u64,
    next: Lsn,
}

/// Reads frames in order. It reads ahead, so it may miss frames that are written after it began.
#[derive(Debug)]
pub struct Walk {
    segments: Arc<Segments>,
    reader: SegmentReader,
    next: Lsn,
}

impl Reader {
    /// The beginning of each segment, oldest first.
    #[must_use]
    pub fn segment_starts(&self) -> Vec<WalkPlace> {
        let segments = self.segments().list().into_iter();
        segments.map(|it| WalkPlace { segment: it.number, offset: HEADER_BLOCK, next: it.first }).collect()
    }

    /// Begins to read at a place.
    ///
    /// # Errors
    /// [`Error::NoSuchSegment`] if its segment was freed.
    pub fn walk(&self, from: WalkPlace) -> Result<Walk, Error> {
        let segments = Arc::clone(self.segments());
        let mut reader = SegmentReader::new(segments.find(from.segment)?, segments.mask);
        reader.skip_to(from.offset);
        Ok(Walk { segments, reader, next: from.next })
    }
}

impl Walk {
    /// The place behind the last frame that was read.
    #[must_use]
    pub fn place(&self) -> WalkPlace {
        WalkPlace { segment: self.reader.segment().number, offset: self.reader.offset(), next: self.next }
    }

    /// The owner's next frame. `None` at the end of the log, at a damaged frame, and where a segment was freed.
    ///
    /// # Errors
    /// [`Error::Io`] if a file can't be read.
    pub fn next_frame(&mut self) -> Result<Option<Frame<'_>>, Error> {
        let _reading = ReadInProgress::start(&self.segments);
        loop {
            let found = self.reader.next(self.next).map_err(|source| {
                io_error(
                    &self.segments.disk.location(&self.reader.segment().file.name),
                    Operation::Read,
                    source,
                )
            })?;
            match found {
                Found::Mark(_) => {}
                Found::Frame(header, location) => {
                    self.next = header.lsn.next();
                    if header.label.kind < FIRST_RESERVED_KIND {
                        let payload = self.reader.payload(&location);
                        return Ok(Some(Frame { lsn: header.lsn, label: header.label, location, payload }));
                    }
                }
                Found::Nothing(_) => {
                    let later = SegmentNumber(self.reader.segment().number.0 + 1)..;
                    let following =
                        self.segments.table().live.range(later).next().map(|(_, it)| Arc::clone(it));
                    let Some(following) = following.filter(|it| it.first == self.next) else {
                        return Ok(None);
                    };
                    self.reader = SegmentReader::new(following, self.segments.mask);
                }
            }
        }
    }
}
