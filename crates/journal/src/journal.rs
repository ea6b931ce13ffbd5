//! The journal as the owner sees it: appending frames to a batch, in memory.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::control::CONTROL;
use crate::disk::{BLOCK, Identity};
use crate::error::{AppendError, FreeError};
use crate::frame::{
    ALIGNMENT, FIRST_RESERVED_KIND, FRAME_HEADER, KIND_CLEAN_STOP, MARK_SIZE, frame_size, header_for, seal,
};
use crate::ids::{Appended, Checkpoint, Label, Location, Lsn, SegmentNumber};
use crate::segment::HEADER_BLOCK;
use crate::segments::{Reserve, Segment, SegmentInfo, Segments, Tail};

/// The least room that a batch's buffer is made with, in bytes.
const MIN_BUFFER: usize = 16 << 10;
/// The most room that a batch's buffer is made with in advance; it grows beyond that if it must.
const MAX_BUFFER: usize = 4 << 20;

/// Lays out frames, gives out their numbers and places, and collects them in a batch. Does no I/O.
///
/// There is one, and it belongs to the owner's thread.
#[derive(Debug)]
pub struct Journal {
    segments: Arc<Segments>,
    /// The number of the next frame.
    next: Lsn,
    life: u32,
    last_index: u32,
    current: Option<Current>,
    /// Chunks of the batch that take no further frame: their segment is full, or they end with a payload of its own ([`Self::append_owned`]).
    full_chunks: Vec<Chunk>,
    buffer_hint: usize,
    stopped: bool,
}

/// The segment that is being filled.
#[derive(Debug)]
struct Current {
    segment: Arc<Segment>,
    /// Where the chunk that is being built begins: its mark's offset.
    chunk_at: u64,
    chunk_first: Lsn,
    /// The frames of the chunk, without its mark.
    frames: BytesMut,
}

impl Current {
    /// Goes on in a segment at `chunk_at`.
    fn at(segment: Arc<Segment>, chunk_at: u64, chunk_first: Lsn, buffer: usize) -> Self {
        Self { segment, chunk_at, chunk_first, frames: buffer_for(chunk_at, buffer) }
    }

    /// Makes room for so many further bytes, in a buffer that stays as [`buffer_for`] makes it.
    fn reserve(&mut self, bytes: usize) {
        if self.frames.capacity() - self.frames.len() < bytes {
            let mut larger = buffer_for(self.chunk_at, self.frames.len() + bytes.max(self.frames.len()));
            larger.extend_from_slice(&self.frames);
            self.frames = larger;
        }
    }

    /// Where the next frame would begin.
    fn end(&self) -> u64 {
        self.chunk_at + MARK_SIZE as u64 + self.frames.len() as u64
    }

    fn fits(&self, frame: u64) -> bool {
        self.end() + frame <= self.segment.file.size
    }

    /// Ends the chunk, if there is anything in it; the next one begins behind it.
    fn take_chunk(&mut self, next: Lsn, buffer: usize) -> Option<Chunk> {
        (!self.frames.is_empty()).then(|| self.end_chunk(Bytes::new(), next, buffer))
    }

    /// Ends the chunk with `last_payload` behind its frames.
    fn end_chunk(&mut self, last_payload: Bytes, next: Lsn, buffer: usize) -> Chunk {
        let end = self.end() + last_payload.len().next_multiple_of(ALIGNMENT) as u64;
        let frames = std::mem::replace(&mut self.frames, buffer_for(end, buffer)).freeze();
        let chunk = Chunk {
            segment: Arc::clone(&self.segment),
            offset: self.chunk_at,
            first: self.chunk_first,
            frames,
            last_payload,
        };
        self.chunk_at = end;
        self.chunk_first = next;
        chunk
    }
}

/// A buffer for the frames of a chunk that begins at this offset. Each byte has the same place in a block of memory as in its block
/// of the file, so that the disk can take the blocks from where they are.
fn buffer_for(chunk_at: u64, capacity: usize) -> BytesMut {
    let mut buffer = BytesMut::with_capacity(capacity + BLOCK);
    let in_block = usize::try_from((chunk_at + MARK_SIZE as u64) % BLOCK as u64).unwrap_or(0);
    let skipped = (buffer.as_ptr().align_offset(BLOCK) + in_block) % BLOCK;
    buffer.put_bytes(0, skipped);
    buffer.advance(skipped);
    buffer
}

/// Frames that lie one behind the other in one segment and are written together.
#[derive(Debug, Clone)]
pub(crate) struct Chunk {
    pub(crate) segment: Arc<Segment>,
    /// Where the chunk's mark goes; the frames follow it.
    pub(crate) offset: u64,
    pub(crate) first: Lsn,
    pub(crate) frames: Bytes,
    /// The payload of the last frame, if the batch took it as it was: then `frames` ends with its header.
    last_payload: Bytes,
}

impl Chunk {
    /// Whether it is the first of its segment, so that the segment's header is written with it.
    pub(crate) fn opens_segment(&self) -> bool {
        self.offset == HEADER_BLOCK
    }

    /// Where the next chunk begins.
    pub(crate) fn end(&self) -> u64 {
        self.offset + MARK_SIZE as u64 + self.len() as u64
    }

    /// Bytes of its frames.
    const fn len(&self) -> usize {
        self.frames.len() + self.last_payload.len().next_multiple_of(ALIGNMENT)
    }

    /// Those bytes, in the order of the file.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &[u8]> {
        let padding = self.len() - self.frames.len() - self.last_payload.len();
        let parts = [&self.frames[..], &self.last_payload[..], &[0; ALIGNMENT][..padding]];
        parts.into_iter().filter(|part| !part.is_empty())
    }
}

/// Frames that are made durable together. Clones share the bytes.
#[derive(Debug, Clone)]
pub struct Batch {
    pub(crate) chunks: Vec<Chunk>,
    last: Lsn,
    bytes: usize,
}

impl Batch {
    /// The last frame in it.
    #[must_use]
    pub fn last(&self) -> Lsn {
        self.last
    }

    /// Bytes of its frames, headers included.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// How much room there is for more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    /// The next segment is ready.
    Ample,
    /// The next segment is being made ready. `left` bytes remain in the current one.
    Preparing {
        /// Bytes left.
        left: u64,
    },
    /// The disk is too full for the [`Reserve`], or for overwriting: refuse what adds to the store, and go on with what takes from it.
    Full {
        /// Bytes left.
        left: u64,
    },
}

/// The smallest segment that holds a frame with so many bytes of payload.
pub(crate) fn segment_size_for(payload: u64) -> u64 {
    segment_size_for_frame(frame_size(payload))
}

fn segment_size_for_frame(frame: u64) -> u64 {
    HEADER_BLOCK + MARK_SIZE as u64 + frame
}

impl Journal {
    /// Goes on with the frame `next`: at the `tail` of the last segment if that is given, else in a new one.
    pub(crate) fn new(segments: Arc<Segments>, next: Lsn, life: u32, tail: Option<Tail>) -> Self {
        Self {
            segments,
            next,
            life,
            last_index: 0,
            current: tail.map(|tail| Current::at(tail.segment, tail.end, next, MIN_BUFFER)),
            full_chunks: Vec::new(),
            buffer_hint: MIN_BUFFER,
            stopped: false,
        }
    }

    /// Appends one frame, whose payload is the parts one behind the other, to the batch.
    ///
    /// # Errors
    /// As [`AppendError`] says; then nothing was changed.
    pub fn append(&mut self, label: Label, parts: &[&[u8]]) -> Result<Appended, AppendError> {
        let length = parts.iter().map(|part| part.len()).sum();
        self.check(label, length)?;
        self.append_unchecked(label, parts, length)
    }

    /// Appends one frame without a copy on this thread: the batch takes the payload, and leaves an empty one. For large payloads, because the frame
    /// ends its chunk.
    ///
    /// # Errors
    /// As [`AppendError`] says; then nothing was changed, and the payload stays.
    pub fn append_owned(&mut self, label: Label, payload: &mut Vec<u8>) -> Result<Appended, AppendError> {
        self.check(label, payload.len())?;
        let mask = self.segments.mask;
        let (current, appended) = self.place_frame(payload.len())?;
        let Appended { lsn, location } = appended;
        current.reserve(FRAME_HEADER);
        current.frames.extend_from_slice(&header_for(payload, mask, lsn, location.segment, label));
        let chunk = current.end_chunk(std::mem::take(payload).into(), lsn.next(), MIN_BUFFER);
        self.full_chunks.push(chunk);
        Ok(appended)
    }

    /// Makes room in the batch for frames with payloads of these lengths, so that it is not copied while it grows.
    pub fn reserve(&mut self, lengths: impl Iterator<Item = usize>) {
        let bytes: usize = lengths.map(|length| FRAME_HEADER + length + ALIGNMENT).sum();
        if let Some(current) = &mut self.current {
            current.reserve(bytes.min(MAX_BUFFER));
        }
    }

    /// Appends the clean stop: the very last frame, which proves to the next start that nothing followed. It counts once it is
    /// durable. Every later append fails. A checkpoint that is completed after this call makes the proof void.
    ///
    /// Looks at the control file's properties, which is the only I/O in a journal; if that fails, the stop is appended and will not
    /// be taken for a proof.
    ///
    /// # Errors
    /// As [`AppendError`] says; then nothing was changed.
    pub fn append_clean_stop(&mut self) -> Result<Appended, AppendError> {
        // A segment that was noted behind this would void the proof.
        self.segments.table().stopped = true;
        let held = self.segments.hold_control();
        let identity = self.segments.disk.identity(CONTROL).unwrap_or(Identity([0; 32]));
        drop(held);
        self.check(Label::kind(1), identity.0.len())?;
        let appended = self.append_unchecked(Label::kind(KIND_CLEAN_STOP), &[&identity.0], identity.0.len());
        self.stopped |= appended.is_ok();
        appended
    }

    /// Takes what was appended since the last call, to be written; `None` if that is nothing. Batches must be written in
    /// the order in which they were taken.
    pub fn take_batch(&mut self) -> Option<Batch> {
        let size = self.pending_bytes();
        let mut chunks = std::mem::take(&mut self.full_chunks);
        self.buffer_hint = size.next_power_of_two().clamp(MIN_BUFFER, MAX_BUFFER);
        if let Some(current) = self.current.as_mut() {
            chunks.extend(current.take_chunk(self.next, self.buffer_hint));
        }
        (!chunks.is_empty()).then(|| Batch { chunks, last: self.next.previous(), bytes: size })
    }

    /// Bytes of the frames appended since the last [`take_batch`](Self::take_batch), headers included.
    #[must_use]
    pub fn pending_bytes(&self) -> usize {
        let full: usize = self.full_chunks.iter().map(Chunk::len).sum();
        full + self.current.as_ref().map_or(0, |current| current.frames.len())
    }

    /// The number that the next frame will get.
    #[must_use]
    pub fn next_lsn(&self) -> Lsn {
        self.next
    }

    /// The last frame known to be safe on disk.
    #[must_use]
    pub fn durable(&self) -> Lsn {
        self.segments.durable()
    }

    /// How much room there is for more frames.
    #[must_use]
    pub fn space(&self) -> Space {
        let left = self.left();
        let table = self.segments.table();
        // The segments that are ready are of no use to a frame that wants a larger one: all others wait behind it.
        if table.tight
            || (table.full && (table.ready.len() < table.reserve.segments || table.wanted.is_some()))
        {
            Space::Full { left }
        } else if !table.ready.is_empty() {
            Space::Ample
        } else {
            Space::Preparing { left }
        }
    }

    /// On a disk that has no room for a further segment: [`Self::allocated`]. `None`: as many bytes as one likes.
    #[must_use]
    pub fn room(&self) -> Option<u64> {
        let is_full = self.segments.table().full;
        is_full.then(|| self.allocated())
    }

    /// Bytes that can be appended without a new file: in the current segment, and in those that are ready.
    #[must_use]
    pub fn allocated(&self) -> u64 {
        let ready: u64 = self.segments.table().ready.iter().map(|file| file.size - HEADER_BLOCK).sum();
        ready + self.left()
    }

    /// Whether the file system has run out of space, so that the log depends on the segments which its owner frees.
    #[must_use]
    pub fn is_short(&self) -> bool {
        let table = self.segments.table();
        table.short || table.tight
    }

    /// Whether the file system has no space for a journal that is an eighth larger.
    #[must_use]
    pub fn is_nearly_full(&self) -> bool {
        let table = self.segments.table();
        let bytes = table.live.len() as u64 * self.segments.options.segment_size;
        table.short
            || table.tight
            || table.free.is_some_and(|free| free < bytes / 8 + 2 * self.segment_size())
    }

    /// The free bytes of the file system in whole segments, less those that the reserve still lacks. `None` if they are not known.
    #[must_use]
    pub fn free_outside_reserve(&self) -> Option<u64> {
        let (table, size) = (self.segments.table(), self.segment_size());
        let lacking = table.reserve.segments.saturating_sub(table.ready.len()) as u64;
        // One segment is left for the headers of frames and files.
        Some((table.free? / size).saturating_sub(lacking + 1) * size)
    }

    /// The bytes by which the log can grow before it needs the reserve: free space, and spare segments. `None` if that is not known.
    #[must_use]
    pub fn headroom(&self) -> Option<u64> {
        let (table, size) = (self.segments.table(), self.segment_size());
        let spare = (table.ready.len() + table.freed.len()) as u64;
        Some(
            (table.free? + spare * size)
                .saturating_sub(table.ready_target(&self.segments.options) as u64 * size),
        )
    }

    /// The free bytes of the file system, if they are known, and the bytes of all segment files.
    #[must_use]
    pub fn usage(&self) -> (Option<u64>, u64) {
        let table = self.segments.table();
        let files = table.live.values().chain(&table.freed).map(|segment| &segment.file).chain(&table.ready);
        (table.free, files.map(|file| file.size).sum())
    }

    /// The number of the oldest read that has not returned. If it stays the same for long, the disk hangs.
    #[must_use]
    pub fn oldest_read(&self) -> Option<u64> {
        self.segments.reads().open.first().copied()
    }

    /// Measures the free space now. The keeper does so only when it has work.
    ///
    /// # Errors
    /// [`Error::Io`](crate::Error::Io)
    pub fn measure_free_space(&self) -> Result<(), crate::Error> {
        let free = self.segments.or_fail("", crate::Operation::Open, self.segments.disk.free_space())?;
        self.segments.table().free = free;
        Ok(())
    }

    /// Whether the reserve is allocated, besides a segment that is being filled.
    #[must_use]
    pub fn has_reserve(&self) -> bool {
        let table = self.segments.table();
        self.current.is_some() && table.ready.len() >= table.reserve.segments
    }

    /// Sets the reserve. The [`Keeper`](crate::Keeper) allocates it.
    pub fn set_reserve(&self, reserve: Reserve) {
        let before = std::mem::replace(&mut self.segments.table().reserve, reserve);
        if before != reserve {
            self.segments.wake_keeper();
        }
    }

    /// Whether a batch found no room on the disk, and waits to be written again.
    #[must_use]
    pub fn is_blocked(&self) -> bool {
        self.segments.table().blocked
    }

    /// Bytes left in the current segment.
    #[must_use]
    pub fn left(&self) -> u64 {
        self.current.as_ref().map_or(0, |current| current.segment.file.size.saturating_sub(current.end()))
    }

    /// Declares a checkpoint complete whose frames were all appended: once its last frame is durable, the [`Keeper`](crate::Keeper)
    /// makes recovery start at its first one.
    pub fn complete_checkpoint(&self, checkpoint: Checkpoint) {
        self.segments.table().checkpoints.push_back(checkpoint);
        self.segments.wake_keeper();
    }

    /// Bytes of a usual segment.
    #[must_use]
    pub fn segment_size(&self) -> u64 {
        self.segments.options.segment_size
    }

    /// How many segments the log has.
    #[must_use]
    pub fn segment_count(&self) -> usize {
        self.segments.table().live.len()
    }

    /// The segment that is being filled, or was last.
    #[must_use]
    pub fn last_segment(&self) -> Option<SegmentNumber> {
        self.segments.table().live.last_key_value().map(|(number, _)| *number)
    }

    /// The segments of the log, in order; the one being filled is the last.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentInfo> {
        self.segments.list()
    }

    /// The earliest segment that recovery needs; `None` if it needs all.
    #[must_use]
    pub fn recovery_start(&self) -> Option<SegmentNumber> {
        self.segments.table().start.map(|start| start.segment)
    }

    /// Gives a segment free for reuse. What made it unneeded (a checkpoint, the moving of its last live bodies) must be
    /// durable, and nobody may read from it any more. Freeing one that is not in the journal does nothing.
    ///
    /// # Errors
    /// [`FreeError::StillNeeded`] if no complete checkpoint starts in a later segment.
    pub fn free(&self, segment: SegmentNumber) -> Result<(), FreeError> {
        self.segments.free(|number| number == segment).map(drop)
    }

    /// Gives all segments before `segment` free, as [`free`](Self::free) does, and says how many there were.
    ///
    /// # Errors
    /// [`FreeError::StillNeeded`] if no complete checkpoint starts in `segment` or later; then none is freed.
    pub fn free_before(&self, segment: SegmentNumber) -> Result<usize, FreeError> {
        self.segments.free(|number| number < segment)
    }

    fn check(&self, label: Label, length: usize) -> Result<(), AppendError> {
        if self.segments.has_failed() {
            return Err(AppendError::PreviousIo);
        }
        if self.stopped {
            return Err(AppendError::Stopped);
        }
        if label.kind == 0 || label.kind >= FIRST_RESERVED_KIND {
            return Err(AppendError::ReservedKind(label.kind));
        }
        let max = self.segments.options.max_payload;
        if length as u64 > u64::from(max) {
            return Err(AppendError::TooLarge { length, max });
        }
        Ok(())
    }

    fn append_unchecked(
        &mut self,
        label: Label,
        parts: &[&[u8]],
        length: usize,
    ) -> Result<Appended, AppendError> {
        let mask = self.segments.mask;
        let (current, appended) = self.place_frame(length)?;
        let start = current.frames.len();
        current.reserve(FRAME_HEADER + length + ALIGNMENT);
        current.frames.extend_from_slice(&[0; FRAME_HEADER]);
        parts.iter().for_each(|part| current.frames.extend_from_slice(part));
        seal(&mut current.frames[start..], mask, appended.lsn, appended.location.segment, label);
        let padding = length.next_multiple_of(ALIGNMENT) - length;
        current.frames.put_bytes(0, padding);
        Ok(appended)
    }

    /// Gives the next number and place to a frame with a payload of this length, which must then be put there.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "as a call it makes every append 2 % longer")]
    fn place_frame(&mut self, length: usize) -> Result<(&mut Current, Appended), AppendError> {
        let size = frame_size(length as u64);
        if !self.current.as_ref().is_some_and(|current| current.fits(size)) {
            self.next_segment(size)?;
        }
        let current = self.current.as_mut().expect("a segment has room for the frame");
        let location = Location {
            segment: current.segment.number,
            offset: u32::try_from(current.end()).expect("segments are below 4 GiB (Options::check)"),
            length: u32::try_from(length).expect("payloads are below 4 GiB (Options::check)"),
        };
        let lsn = self.next;
        self.next = lsn.next();
        Ok((current, Appended { lsn, location }))
    }

    /// Goes on in a new segment that has room for a frame of `frame` bytes.
    fn next_segment(&mut self, frame: u64) -> Result<(), AppendError> {
        let needed = segment_size_for_frame(frame);
        let mut table = self.segments.table();
        let is_withheld = self.current.is_some() && table.withholds_reserve();
        let file = if is_withheld { None } else { table.take_ready(needed) };
        let Some(file) = file else {
            let full = table.full;
            drop(table);
            self.segments.wake_keeper();
            let size = needed.next_multiple_of(HEADER_BLOCK).max(self.segments.options.segment_size);
            return Err(if full { AppendError::NoSpace { size } } else { AppendError::NotReady { size } });
        };
        self.last_index = self.last_index.checked_add(1).expect("a life never fills 2^32 segments");
        let number = SegmentNumber::new(self.life, self.last_index);
        let segment = Arc::new(Segment { number, first: self.next, file });
        table.live.insert(number, Arc::clone(&segment));
        drop(table);
        self.segments.wake_keeper();
        let next = Current::at(segment, HEADER_BLOCK, self.next, self.buffer_hint);
        if let Some(mut full) = self.current.replace(next) {
            self.full_chunks.extend(full.take_chunk(self.next, 0));
        }
        Ok(())
    }
}
