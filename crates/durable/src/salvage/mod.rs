//! A sound journal from a damaged one (docs/internals/journal-format.md, "Salvage").
//!
//! `base` chooses the frame at which the replay begins. `earlier` finds messages that a damaged checkpoint has lost. The engine's
//! [`Mending`] fits the records together. The result is written as one checkpoint that holds its messages.

mod base;
mod earlier;

use crate::log::{KIND_CHECKPOINT, KIND_CHECKPOINT_BEGIN, KIND_ENTRY, KIND_MEMBER, KIND_STEP, place_of};
use crate::member::reading::Found;
use crate::member::state::WholePieces;
use crate::member::{StateError, StateWriter};
use crate::open::{OpenError, Setup};
use base::Base;
use bytes::Bytes;
use earlier::Earlier;
use postroad_cluster::{TooOld, Vote};
use postroad_engine::{Loaded, Mended, Mending, SalvagedStore, Wanted};
use postroad_journal::{Disk, Gap, Location, Lsn, Remains, Remnant, Salvaged, SegmentNumber};
use postroad_record::{BodyPlace, BodyRef, Format, FramePlace, Item, Record, StoredBody};
use std::sync::Arc;

/// Everything that a damaged journal still holds, ready to be written. The journal stays locked while this lives.
#[derive(Debug)]
pub struct Salvage {
    remains: Remains,
    setup: Setup,
    pieces: Vec<Vec<u8>>,
    /// What is saved, and what is missing.
    pub findings: Findings,
}

/// The account of a salvage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Frames that were needed and can't be read.
    pub gaps: Vec<Gap>,
    /// The last of the gaps is the end of the log.
    pub lost_tail: bool,
    /// Frames with one wrong byte, which was restored from the checksum.
    pub repaired: Vec<Lsn>,
    /// A part of the last checkpoint is lost, and no earlier state stands in for it.
    pub lost_state: bool,
    /// The data is that of a member of a cluster.
    pub was_member: bool,
    /// The stores that hold or have lost something.
    pub stores: Vec<SalvagedStore>,
    /// Other things that are lost, in words.
    pub lost: Vec<String>,
}

/// A part of a step.
enum Part {
    Body(StoredBody),
    Record(Box<Record>),
}

impl Salvage {
    /// Reads the journal on `disk`, and changes nothing.
    ///
    /// # Errors
    /// [`OpenError`] if the folder is in use, can't be listed, or was written by a newer version. Damage is none.
    pub fn read(disk: &dyn Disk, setup: Setup) -> Result<Self, OpenError> {
        let remains = Remains::open(disk)?;
        let base = Base::choose(&remains);
        let earlier = if base.is_whole { Earlier::default() } else { Earlier::before(&remains, base.first) };
        let findings = Findings { lost_state: !base.is_whole, ..Findings::default() };
        let mending = Mending::new(setup.seed, earlier.stores());
        let mut replay = Replay { mending, findings, found: Found::default(), level: setup.level };
        replay.all(&remains, base, earlier)?;
        let Replay { mending, mut findings, .. } = replay;
        let mut bodies = Bodies { remains: &remains, latest: None };
        let mut can_read = |body: &StoredBody| bodies.read(body.place, body.length).is_some();
        let Mended { pieces, stores, lost } = mending.finish(findings.lost_state, &mut can_read);
        (findings.stores, findings.lost) = (stores, lost);
        Ok(Self { remains, setup, pieces, findings })
    }

    /// Writes the sound journal into an empty folder. Its first start is that of a single broker that has crashed.
    ///
    /// # Errors
    /// If it can't be written.
    pub fn write(&mut self, to: Arc<dyn Disk>) -> Result<(), StateError> {
        let mut writer = StateWriter::open(to, self.setup.journal.clone(), self.setup.seed, Vote::default())?;
        // A state may have no piece at all.
        writer.write(&[])?;
        let mut pieces = WholePieces::of(std::mem::take(&mut self.pieces));
        let mut bodies = Bodies { remains: &self.remains, latest: None };
        let mut read = |wanted: &Wanted| {
            // A disk that gets worse meanwhile leaves a message that becomes a dead letter.
            let bytes = bodies.read(wanted.place, wanted.length).map(Bytes::copy_from_slice);
            Loaded { body: wanted.body, bytes: bytes.ok_or_else(String::new) }
        };
        while let Some(piece) = pieces.next(|wanted| Some(wanted.iter().map(&mut read).collect()))? {
            writer.write(&piece)?;
        }
        writer.finish_alone()
    }
}

/// The replay of the frames from the base on.
struct Replay {
    mending: Mending,
    findings: Findings,
    found: Found,
    /// The highest level of records that this program reads.
    level: u8,
}

impl Replay {
    fn all(&mut self, remains: &Remains, base: Base, earlier: Earlier) -> Result<(), OpenError> {
        let is_before = |remnant: &Remnant| match remnant {
            Remnant::Frame(frame) => frame.lsn < base.first,
            Remnant::Gap(gap) => gap.last < base.first,
        };
        let mut remnants = remains.remnants().skip_while(is_before).peekable();
        let mut state = Vec::new();
        while let Some(remnant) = remnants.next_if(|remnant| base.holds(remnant)) {
            match self.noted(remnant, base) {
                Some(frame) if base.is_whole => self.step(&frame)?,
                Some(frame) => state.extend(parts_of(&frame)?),
                None => {}
            }
        }
        earlier.complete(state, &mut self.mending);
        for remnant in remnants {
            let Some(frame) = self.noted(remnant, base) else { continue };
            let unreadable = |error| OpenError::Frame {
                lsn: frame.lsn,
                reason: postroad_record::Malformed::from(error).to_string(),
            };
            match frame.label.kind {
                KIND_MEMBER if self.found.member.is_none() && !self.findings.was_member => {
                    self.found.member(postcard::from_bytes(&frame.payload).map_err(unreadable)?);
                }
                KIND_ENTRY => self.found.entry(postcard::from_bytes(&frame.payload).map_err(unreadable)?),
                KIND_STEP if !self.found.step(&frame.payload, place_of(&frame.location)) => {
                    self.step(&frame)?;
                }
                _ => {}
            }
            self.findings.was_member |= matches!(frame.label.kind, KIND_MEMBER | KIND_ENTRY);
        }
        for (payload, place) in std::mem::take(&mut self.found).all_steps() {
            if payload.is_empty() {
                self.mending.gap();
            }
            self.apply(parts(Format::Current, &payload, place).map_err(|_| OpenError::Entry(0))?)?;
        }
        Ok(())
    }

    /// Writes a gap or a repair down. Gives the frame, if it is one.
    fn noted(&mut self, remnant: Remnant, base: Base) -> Option<Salvaged> {
        self.findings.lost_tail = matches!(remnant, Remnant::Gap(_));
        match remnant {
            Remnant::Frame(frame) => {
                self.findings.repaired.extend(frame.is_repaired().then_some(frame.lsn));
                Some(frame)
            }
            Remnant::Gap(gap) => {
                self.findings.gaps.push(Gap { first: gap.first.max(base.first), ..gap });
                self.mending.gap();
                self.found.gap();
                None
            }
        }
    }

    fn step(&mut self, frame: &Salvaged) -> Result<(), OpenError> {
        self.apply(parts_of(frame)?)
    }

    fn apply(&mut self, parts: Vec<Part>) -> Result<(), OpenError> {
        parts.into_iter().for_each(|part| part.apply(&mut self.mending));
        Ok(TooOld::check(self.level, self.mending.level())?)
    }
}

impl Part {
    fn apply(self, mending: &mut Mending) {
        match self {
            Self::Body(body) => mending.body(&body),
            Self::Record(record) => mending.record(*record),
        }
    }
}

const fn is_piece(kind: u8) -> bool {
    matches!(kind, KIND_CHECKPOINT_BEGIN | KIND_CHECKPOINT)
}

fn parts_of(frame: &Salvaged) -> Result<Vec<Part>, OpenError> {
    let found = frame.label.version;
    let format = Format::numbered(found).ok_or(OpenError::Format { found })?;
    let parts = parts(format, &frame.payload, place_of(&frame.location));
    parts.map_err(|error| OpenError::Frame { lsn: frame.lsn, reason: error.to_string() })
}

fn parts(
    format: Format,
    payload: &[u8],
    frame: FramePlace,
) -> Result<Vec<Part>, postroad_record::DecodeError> {
    let mut parts = Vec::new();
    format.read_step(payload, &mut |item| {
        parts.push(match item {
            Item::Body(BodyRef { id, annotations, bytes }, at) => {
                let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
                Part::Body(StoredBody { id, length, annotations, place: BodyPlace { frame, at } })
            }
            Item::Record(record) => Part::Record(Box::new(record)),
        });
    })?;
    Ok(parts)
}

/// Reads messages by their places. A frame may hold thousands, and is read once for all of them.
struct Bodies<'a> {
    remains: &'a Remains,
    latest: Option<(FramePlace, Option<Salvaged>)>,
}

impl Bodies<'_> {
    /// The bytes of a message. One whose own bytes were repaired is not trusted: a consumer could not tell a wrong repair.
    fn read(&mut self, BodyPlace { frame, at }: BodyPlace, length: u32) -> Option<&[u8]> {
        if self.latest.as_ref().is_none_or(|(place, _)| *place != frame) {
            let location = Location {
                segment: SegmentNumber(frame.segment),
                offset: frame.offset,
                length: frame.length,
            };
            self.latest = Some((frame, self.remains.read(&location)));
        }
        self.latest.as_ref()?.1.as_ref()?.untouched(at as usize, length as usize)
    }
}
