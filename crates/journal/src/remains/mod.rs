//! Everything that can still be read in a damaged folder (journal-format.md, "Salvage"). Nothing here writes.
//!
//! Recovery trusts the control file and the segments' headers, and stops at the first hole. This trusts only the checksums of frames.

mod repair;
mod search;

use std::collections::{BTreeMap, VecDeque};

use crate::control::{CONTROL, ControlFile, io_error};
use crate::disk::Disk;
use crate::error::{Error, Operation};
use crate::folder::{FolderLock, list};
use crate::frame::{FIRST_RESERVED_KIND, FRAME_HEADER, Mask};
use crate::ids::{Label, Location, Lsn, SegmentNumber};
use crate::segment::{FORMAT, HeaderState, SegmentHeader, file_number};
use crate::witness::witnessed;
use search::{Search, Source};

/// A damaged journal, locked.
#[derive(Debug)]
pub struct Remains {
    _lock: FolderLock,
    mask: Mask,
    start: Begin,
    /// Every frame up to this one was on disk once.
    synced: Lsn,
    segments: BTreeMap<SegmentNumber, Part>,
}

/// Where recovery would begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    /// At the first frame of all: no checkpoint was completed.
    First,
    /// At the checkpoint that begins with this frame.
    At(Lsn),
    /// The control file can't be read.
    Unknown,
}

/// A segment, as far as it is there.
#[derive(Debug)]
struct Part {
    source: Source,
    first: Lsn,
    /// Frames from this number on are a torn tail: a later segment has given their numbers again.
    void_from: Lsn,
}

/// A frame that could be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Salvaged {
    /// Its number.
    pub lsn: Lsn,
    /// The owner's label.
    pub label: Label,
    /// Where it lies.
    pub location: Location,
    /// Its payload.
    pub payload: Vec<u8>,
    /// The byte that was wrong and was restored from the checksum, counted from the frame's header.
    repaired: Option<usize>,
}

impl Salvaged {
    /// Whether a byte of the frame was wrong, and was restored from the checksum.
    #[must_use]
    pub const fn is_repaired(&self) -> bool {
        self.repaired.is_some()
    }

    /// These bytes of the payload, if they are as they were read.
    #[must_use]
    pub fn untouched(&self, at: usize, length: usize) -> Option<&[u8]> {
        let range = at..at.checked_add(length)?;
        let repaired = self.repaired.and_then(|byte| byte.checked_sub(FRAME_HEADER));
        self.payload.get(range.clone()).filter(|_| repaired.is_none_or(|byte| !range.contains(&byte)))
    }
}

/// Frames that were on disk and can't be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gap {
    /// The first of them.
    pub first: Lsn,
    /// The last one that is known to have been there.
    pub last: Lsn,
    /// The file of the frame before them, with its folder, and the offset at which that one ends.
    pub behind: Option<(String, u64)>,
}

/// The next piece of a damaged log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remnant {
    /// A frame of the owner.
    Frame(Salvaged),
    /// A hole. Before the last checkpoint that may be a segment which was freed.
    Gap(Gap),
}

impl Remains {
    /// Locks the folder, and looks through every segment file.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::NewerFormat`], or [`Error::Io`] if the folder can't be listed or a file can't be opened. Blocks that
    /// can't be read count as zeros.
    pub fn open(disk: &dyn Disk) -> Result<Self, Error> {
        let _lock = FolderLock::take(disk)?;
        let mut names = list(disk)?;
        names.sort_unstable();
        let control = match names.iter().any(|name| name == CONTROL).then(|| ControlFile::read(disk)) {
            Some(Err(Error::Io { operation: Operation::Read, .. })) | None => None,
            Some(read) => read?.map(|control| control.content),
        };
        let mut sources = Vec::new();
        for name in names.iter().filter(|name| file_number(name).is_some()) {
            let source = Source::open(disk, name);
            sources.push(source.map_err(|source| io_error(&disk.location(name), Operation::Open, source))?);
        }
        let mask = control.map(|control| Mask::of(control.id));
        let mask = mask.or_else(|| sources.iter().find_map(Source::mask_by_header));
        let mask = mask.or_else(|| sources.iter().find_map(Source::mask_by_marks)).unwrap_or(Mask::NONE);
        let start =
            control.map_or(Begin::Unknown, |it| it.start.map_or(Begin::First, |at| Begin::At(at.lsn)));
        let mut remains =
            Self { _lock, mask, start, synced: witnessed(disk, mask), segments: BTreeMap::new() };
        for source in sources {
            remains.add(source)?;
        }
        let mut void_from = Lsn(u64::MAX);
        for part in remains.segments.values_mut().rev() {
            part.void_from = void_from;
            void_from = void_from.min(part.first);
        }
        Ok(remains)
    }

    /// Finds out which segment a file holds: by its header, or else by the latest frames in it.
    fn add(&mut self, source: Source) -> Result<(), Error> {
        let mut held = match source.header().filter(|(id, _)| Mask::of(*id) == self.mask) {
            Some((_, HeaderState::Used(SegmentHeader { number, first, .. }))) => Some((number, first)),
            Some((_, HeaderState::Newer(found))) => {
                return Err(Error::NewerFormat { file: source.location, found, supported: FORMAT });
            }
            _ => None,
        };
        let mut search = Search::new(&source, self.mask, held.map(|(number, _)| number));
        while let Some((header, _)) = search.next() {
            if header.generation.0 != 0 && held.is_none_or(|(number, _)| header.generation > number) {
                held = Some((header.generation, header.lsn));
            }
        }
        self.synced = self.synced.max(search.synced);
        if let Some((number, first)) = held {
            self.segments.entry(number).or_insert(Part { source, first, void_from: Lsn(0) });
        }
        Ok(())
    }

    /// Where recovery would begin.
    #[must_use]
    pub const fn begin(&self) -> Begin {
        self.start
    }

    /// All frames and holes, in order. They end where a start would cut off a torn tail.
    #[must_use]
    pub fn remnants(&self) -> Remnants<'_> {
        let parts = self.segments.iter().collect();
        Remnants { remains: self, parts, search: None, expected: Lsn(1), behind: None, found: None }
    }

    /// The frame at a place, if it can be read.
    #[must_use]
    pub fn read(&self, location: &Location) -> Option<Salvaged> {
        let part = self.segments.get(&location.segment)?;
        search::frame_at(&part.source, self.mask, location)
    }
}

/// The pieces of a damaged log, in order.
#[derive(Debug)]
pub struct Remnants<'a> {
    remains: &'a Remains,
    parts: VecDeque<(&'a SegmentNumber, &'a Part)>,
    search: Option<(Search<'a>, &'a Part)>,
    expected: Lsn,
    behind: Option<(&'a Part, u64)>,
    /// The frame behind the gap that was given out last.
    found: Option<(Salvaged, &'a Part)>,
}

impl<'a> Remnants<'a> {
    fn next_frame(&mut self) -> Option<(Salvaged, &'a Part)> {
        loop {
            if let Some((search, part)) = &mut self.search {
                while let Some(frame) = search.next_frame() {
                    if (self.expected..part.void_from).contains(&frame.lsn) {
                        return Some((frame, part));
                    }
                }
            }
            let (number, part) = self.parts.pop_front()?;
            self.search = Some((Search::new(&part.source, self.remains.mask, Some(*number)), part));
        }
    }

    fn gap(&mut self, last: Lsn) -> Remnant {
        let behind = self.behind.map(|(part, end)| (part.source.location.clone(), end));
        Remnant::Gap(Gap { first: std::mem::replace(&mut self.expected, last.next()), last, behind })
    }
}

impl Iterator for Remnants<'_> {
    type Item = Remnant;

    fn next(&mut self) -> Option<Remnant> {
        let synced = self.remains.synced;
        loop {
            let Some((frame, part)) = self.found.take().or_else(|| self.next_frame()) else {
                return (self.expected <= synced).then(|| self.gap(synced));
            };
            if frame.lsn > self.expected {
                let last = frame.lsn.previous();
                self.found = Some((frame, part));
                return (self.expected <= synced).then(|| self.gap(last));
            }
            self.expected = frame.lsn.next();
            let end = u64::from(frame.location.offset) + crate::frame::frame_size(frame.payload.len() as u64);
            self.behind = Some((part, end));
            if frame.label.kind < FIRST_RESERVED_KIND {
                return Some(Remnant::Frame(frame));
            }
        }
    }
}
