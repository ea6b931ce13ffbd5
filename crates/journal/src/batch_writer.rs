//! Batches to disk: one write and one sync for everything that waits (journal-format.md, "Chunks, batches and marks").

use std::io::{self, IoSlice};
use std::sync::Arc;

use crate::error::{Error, Operation};
use crate::frame::{MARK_SIZE, Mark};
use crate::ids::{Lsn, SegmentNumber};
use crate::journal::{Batch, Chunk};
use crate::keeper::is_no_space;
use crate::segment::{HEADER_BLOCK, SegmentHeader};
use crate::segments::{Segment, Segments, Tail};
use crate::witness::Witness;

/// The generation of a mark that stands in a segment before its first use.
const NO_SEGMENT: SegmentNumber = SegmentNumber(0);

/// Writes batches and syncs them, when told. There is one for a journal.
///
/// After [`Error::NoSpace`] all batches since the last sync are to be written again. After any other error every later call gives
/// [`Error::PreviousIo`].
#[derive(Debug)]
pub struct BatchWriter {
    segments: Arc<Segments>,
    /// Segments with writes that are not synced.
    unsynced: Vec<Arc<Segment>>,
    written: Lsn,
    /// Where the next chunk will begin, if it goes into the same segment.
    tail: Option<Tail>,
    /// The same at the last sync.
    synced_tail: Option<Tail>,
    /// A write or sync found no room, and no sync has succeeded since.
    is_blocked: bool,
    witness: Witness,
}

impl BatchWriter {
    pub(crate) fn new(segments: Arc<Segments>, tail: Option<Tail>) -> Self {
        let written = segments.durable();
        let (synced_tail, witness) = (tail.clone(), Witness::default());
        Self { segments, unsynced: Vec::new(), written, tail, synced_tail, is_blocked: false, witness }
    }

    /// Writes batches, with one call to the disk for each segment that they touch. They are not safe before
    /// [`sync`](Self::sync).
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::Io`] or [`Error::PreviousIo`].
    ///
    /// # Panics
    /// If a batch is written out of order: what follows a hole would be lost at the next start.
    pub fn write(&mut self, batches: &[Batch]) -> Result<(), Error> {
        self.segments.check_failed()?;
        let chunks: Vec<&Chunk> = batches.iter().flat_map(|batch| &batch.chunks).collect();
        for run in chunks.chunk_by(|a, b| a.segment.number == b.segment.number) {
            self.write_run(run)?;
        }
        if let Some(last) = batches.last() {
            self.written = last.last();
        }
        Ok(())
    }

    /// Makes everything written safe, and says up to which frame.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::Io`] or [`Error::PreviousIo`].
    pub fn sync(&mut self) -> Result<Lsn, Error> {
        self.segments.check_failed()?;
        while let Some(segment) = self.unsynced.first().cloned() {
            self.check(&segment, Operation::Sync, segment.file.file.sync())?;
            self.unsynced.remove(0);
        }
        self.synced_tail.clone_from(&self.tail);
        if std::mem::take(&mut self.is_blocked) {
            self.segments.table().blocked = false;
            self.segments.wake_keeper();
        }
        if self.written > self.segments.durable() {
            self.segments.set_durable(self.written);
        }
        Ok(self.written)
    }

    /// Passes the result of a write or sync on. A copy-on-write file system may have no room to overwrite a block. Then everything
    /// since the last sync counts as unwritten, and the room of a spare segment is given back.
    fn check(
        &mut self,
        segment: &Segment,
        operation: Operation,
        result: io::Result<()>,
    ) -> Result<(), Error> {
        if !result.as_ref().is_err_and(is_no_space) {
            return self.segments.or_fail(&segment.file.name, operation, result);
        }
        self.unsynced.clear();
        self.tail.clone_from(&self.synced_tail);
        (self.written, self.is_blocked) = (self.segments.durable(), true);
        let mut table = self.segments.table();
        (table.blocked, table.tight) = (true, true);
        let spare = table.ready.pop();
        drop(table);
        self.segments.wake_keeper();
        if let Some(name) = spare.map(|spare| spare.name) {
            self.segments.or_fail_unless_full(&name, Operation::Remove, self.segments.disk.remove(&name))?;
        }
        Err(Error::NoSpace { folder: self.segments.disk.location(""), size: segment.file.size })
    }

    /// Notes apart from the segments how far the log is synced, so that a start tells a lost tail from a torn one. To be called after
    /// each sync, when those who wait have been told; `durably` at an orderly stop.
    pub fn witness(&mut self, durably: bool) {
        let Segments { disk, mask, .. } = &*self.segments;
        self.witness.note(disk.as_ref(), *mask, self.segments.durable(), durably);
    }

    /// Notes behind the last chunk that everything is synced. For when nothing waits: it is not synced itself, and the next
    /// chunk takes its place. Where there is no room behind the last chunk, or no chunk yet, the note goes to the beginning of
    /// a segment that is ready; if there is none, nothing is done.
    ///
    /// # Errors
    /// [`Error::Io`] or [`Error::PreviousIo`].
    pub fn mark_tail(&mut self) -> Result<(), Error> {
        self.segments.check_failed()?;
        let synced = self.segments.durable();
        if synced < self.written || synced == Lsn(0) {
            return Ok(());
        }
        let Some(Tail { segment, end }) = &self.tail else { return self.mark_ready(synced) };
        if end + MARK_SIZE as u64 > segment.file.size {
            return self.mark_ready(synced);
        }
        let mark =
            Mark { generation: segment.number, next: synced.next(), synced }.encode(self.segments.mask);
        let result = segment.file.file.write_at(*end, &[IoSlice::new(&mark)]);
        self.segments.or_fail_unless_full(&segment.file.name, Operation::Write, result)
    }

    /// The note at the beginning of a ready segment, where recovery looks for it too. Should the owner have begun to fill
    /// that segment meanwhile, its first chunk is still to be written, by us, and takes the place.
    fn mark_ready(&self, synced: Lsn) -> Result<(), Error> {
        let ready =
            self.segments.table().ready.first().map(|ready| (ready.name.clone(), Arc::clone(&ready.file)));
        let Some((name, file)) = ready else { return Ok(()) };
        let mark = Mark { generation: NO_SEGMENT, next: synced.next(), synced }.encode(self.segments.mask);
        let result = file.write_at(HEADER_BLOCK, &[IoSlice::new(&mark)]);
        self.segments.or_fail_unless_full(&name, Operation::Write, result)
    }

    /// Writes chunks that lie one behind the other in one segment.
    fn write_run(&mut self, run: &[&Chunk]) -> Result<(), Error> {
        let (Some(first), Some(last)) = (run.first(), run.last()) else { return Ok(()) };
        self.assert_in_order(run);
        let segment = &first.segment;
        let synced = self.segments.durable();
        let mark = |chunk: &&Chunk| Mark { generation: segment.number, next: chunk.first, synced };
        let marks: Vec<_> = run.iter().map(|chunk| mark(chunk).encode(self.segments.mask)).collect();
        let header = first.opens_segment().then(|| self.header(segment).encode());
        let mut buffers: Vec<IoSlice<'_>> = Vec::with_capacity(1 + 2 * run.len());
        buffers.extend(header.as_deref().map(IoSlice::new));
        for (mark, chunk) in marks.iter().zip(run) {
            buffers.push(IoSlice::new(mark));
            buffers.extend(chunk.parts().map(IoSlice::new));
        }
        let offset = if header.is_some() { 0 } else { first.offset };
        let result = segment.file.file.write_at(offset, &buffers);
        self.check(segment, Operation::Write, result)?;
        if self.unsynced.last().is_none_or(|unsynced| unsynced.number != segment.number) {
            self.unsynced.push(Arc::clone(segment));
        }
        self.tail = Some(Tail { segment: Arc::clone(segment), end: last.end() });
        Ok(())
    }

    /// The owner may hand batches over in the wrong order only by a mistake in its program.
    fn assert_in_order(&self, run: &[&Chunk]) {
        let mut tail = self.tail.as_ref().map(|tail| (tail.segment.number, tail.end));
        for chunk in run {
            let follows = match tail {
                Some((number, end)) if number == chunk.segment.number => chunk.offset == end,
                Some((number, _)) => chunk.segment.number > number && chunk.offset == HEADER_BLOCK,
                None => chunk.offset == HEADER_BLOCK,
            };
            assert!(follows, "journal batches must be written in order");
            tail = Some((chunk.segment.number, chunk.end()));
        }
    }

    fn header(&self, segment: &Segment) -> SegmentHeader {
        SegmentHeader {
            number: segment.number,
            size: segment.file.size,
            id: self.segments.id,
            first: segment.first,
        }
    }
}
