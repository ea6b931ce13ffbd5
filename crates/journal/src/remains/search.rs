//! Searching one file for frames with a right checksum, wherever they lie.

use std::io;
use std::sync::Arc;

use super::Salvaged;
use super::repair::{LONGEST, repair};
use crate::disk::{BLOCK, Disk, DiskFile};
use crate::frame::{ALIGNMENT, FRAME_HEADER, FrameHeader, MARK_SIZE, Mark, Mask, u64_at};
use crate::ids::{JournalId, Location, Lsn, SegmentNumber};
use crate::segment::{HEADER_BLOCK, HeaderState, SegmentHeader, id_at};

/// How much is read at once, in bytes.
const READ: usize = 1 << 20;
/// Most of a segment that was begun lately: zeros are passed over a page at a time.
const ZEROS: [u8; BLOCK] = [0; BLOCK];

/// A segment file of any size and content.
#[derive(Debug)]
pub(super) struct Source {
    /// Its name, with its folder.
    pub(super) location: String,
    size: u64,
    file: Arc<dyn DiskFile>,
}

impl Source {
    pub(super) fn open(disk: &dyn Disk, name: &str) -> io::Result<Self> {
        let file = disk.open(name)?;
        Ok(Self { location: disk.location(name), size: file.size()?, file })
    }

    /// Up to `length` bytes. A bad sector costs its block, which reads as zeros.
    fn bytes(&self, at: u64, length: usize) -> Vec<u8> {
        let left = usize::try_from(self.size.saturating_sub(at)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; length.min(left)];
        if self.file.read_at(at, &mut bytes).is_err() {
            let to_block = usize::try_from(at.next_multiple_of(BLOCK as u64) - at).unwrap_or(0);
            let (head, rest) = bytes.split_at_mut(to_block.min(length).min(left));
            let mut at = at;
            for block in [head].into_iter().chain(rest.chunks_mut(BLOCK)) {
                if self.file.read_at(at, block).is_err() {
                    block.fill(0);
                }
                at += block.len() as u64;
            }
        }
        bytes
    }

    /// The header, if it is sound by the journal id and the size that it names itself.
    pub(super) fn header(&self) -> Option<(JournalId, HeaderState)> {
        let block = self.bytes(0, BLOCK);
        let id = id_at(&block, 32)?;
        let state = SegmentHeader::parse(&block, id, u64_at(&block, 24)?);
        matches!(state, HeaderState::Used(_) | HeaderState::Newer(_)).then_some((id, state))
    }

    pub(super) fn mask_by_header(&self) -> Option<Mask> {
        self.header().map(|(id, _)| Mask::of(id))
    }

    /// The mask under which the first mark is sound, if the frame behind it is sound under it, too.
    pub(super) fn mask_by_marks(&self) -> Option<Mask> {
        let mask = Mask::fitting(&self.bytes(HEADER_BLOCK, MARK_SIZE))?;
        Search::new(self, mask, None).next().map(|_| mask)
    }
}

/// Goes through a file from front to back.
#[derive(Debug)]
pub(super) struct Search<'a> {
    source: &'a Source,
    mask: Mask,
    /// Only frames of this segment count; `None`: of any.
    generation: Option<SegmentNumber>,
    offset: u64,
    window: (u64, Vec<u8>),
    /// Something sound ends at the offset, so a frame may begin there.
    is_in_step: bool,
    /// The byte of the latest frame that was repaired.
    repaired: Option<usize>,
    /// The last frame that the marks so far state to be synced.
    pub(super) synced: Lsn,
}

impl<'a> Search<'a> {
    pub(super) fn new(source: &'a Source, mask: Mask, generation: Option<SegmentNumber>) -> Self {
        let (offset, window) = (HEADER_BLOCK, (0, Vec::new()));
        Self { source, mask, generation, offset, window, is_in_step: true, repaired: None, synced: Lsn(0) }
    }

    /// The next frame with its payload.
    pub(super) fn next_frame(&mut self) -> Option<Salvaged> {
        let (header, at) = self.next()?;
        let location =
            Location { segment: header.generation, offset: at.try_into().ok()?, length: header.length };
        let (lsn, label, repaired) = (header.lsn, header.label, self.repaired);
        let payload = self.bytes_at(at + FRAME_HEADER as u64, header.length as usize).to_vec();
        Some(Salvaged { lsn, label, location, payload, repaired })
    }

    /// The header and the offset of the next frame. Marks are noted and passed over.
    pub(super) fn next(&mut self) -> Option<(FrameHeader, u64)> {
        while self.offset + FRAME_HEADER as u64 <= self.source.size {
            let at = self.offset;
            self.repaired = None;
            let found = self.sound().or_else(|| self.repaired());
            self.is_in_step = found.is_some();
            match found {
                Some(header) if header.is_mark() => {
                    let mask = self.mask;
                    let mark = Mark::parse(self.bytes_at(at, MARK_SIZE), mask);
                    self.synced = self.synced.max(mark.map_or(Lsn(0), |mark| mark.synced));
                    self.offset += header.size();
                }
                Some(header) => {
                    self.offset += header.size();
                    return Some((header, at));
                }
                // No frame begins with zeros, except perhaps one whose header ends behind them.
                None if self.bytes_at(at, BLOCK) == ZEROS => self.offset += (BLOCK - FRAME_HEADER) as u64,
                None => self.offset += ALIGNMENT as u64,
            }
        }
        None
    }

    /// The header at the offset, if its frame is sound.
    fn sound(&mut self) -> Option<FrameHeader> {
        let (at, mask) = (self.offset, self.mask);
        let bytes = self.bytes_at(at, FRAME_HEADER);
        let header = FrameHeader::parse(bytes).filter(|_| bytes.ends_with(&[0, 0]))?;
        let length = FRAME_HEADER + header.length as usize;
        let is_ours = self.generation.is_none_or(|generation| generation == header.generation);
        // Else most bytes of messages would pass for a header, and each cost a checksum.
        let is_likely = is_ours && header.label.kind != 0 && header.lsn.0 >> 56 == 0;
        let fits = is_likely && at + length as u64 <= self.source.size;
        (fits && mask.checksum(self.bytes_at(at, length).get(4..)?) == header.checksum).then_some(header)
    }

    /// The header at the offset, if a frame must begin there and has only one wrong byte. The window has the right one afterwards.
    fn repaired(&mut self) -> Option<FrameHeader> {
        self.generation.filter(|_| self.is_in_step)?;
        let (at, mask) = (self.offset, self.mask);
        let mut bytes = self.bytes_at(at, LONGEST).to_vec();
        self.repaired = Some(repair(&mut bytes, mask)?);
        let as_read = std::mem::replace(&mut self.window, (at, bytes));
        let header = self.sound();
        if header.is_none() {
            self.window = as_read;
        }
        header
    }

    /// So many bytes, or as many as the file has.
    fn bytes_at(&mut self, at: u64, length: usize) -> &[u8] {
        let length = length.min(usize::try_from(self.source.size.saturating_sub(at)).unwrap_or(usize::MAX));
        let from = at.checked_sub(self.window.0).and_then(|from| usize::try_from(from).ok());
        let from = from.filter(|from| from + length <= self.window.1.len()).unwrap_or_else(|| {
            self.window = (at, self.source.bytes(at, length.max(READ)));
            0
        });
        self.window.1.get(from..from + length).unwrap_or_default()
    }
}

/// The frame at a place, if it is sound or can be repaired.
pub(super) fn frame_at(source: &Source, mask: Mask, location: &Location) -> Option<Salvaged> {
    let length = FRAME_HEADER + location.length as usize;
    let mut bytes = source.bytes(location.offset.into(), length);
    let is_sound = FrameHeader::parse(&bytes)?.checksum == mask.checksum(bytes.get(4..)?);
    let repaired = if is_sound { None } else { Some(repair(&mut bytes, mask)?) };
    let FrameHeader { lsn, label, generation, length, .. } = FrameHeader::parse(&bytes)?;
    let payload = bytes.split_off(FRAME_HEADER);
    let is_wanted = generation == location.segment && length == location.length;
    is_wanted.then_some(Salvaged { lsn, label, location: *location, payload, repaired })
}
