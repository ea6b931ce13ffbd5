//! The receiving end of a snapshot transfer.
//!
//! The old journal stays until the snapshot is complete, if the disk holds both. Otherwise it is erased first, and a note with the
//! member's vote takes its place. No [`Group`] can be built from that note, so the member votes again only with a state that has
//! every entry which it had acknowledged.

use crate::member::frames::{Identity, MemberFrame, VoteFrame, encoded};
use crate::member::{StateError, StateWriter};
use crate::open::{OpenError, Setup, read};
use postroad_cluster::{Group, MemberId, Vote};
use postroad_journal::{Disk, erase, erasure_note, forget_erasure, journal_bytes};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Segments that a member needs besides a snapshot to start, and to keep its reserve as well.
const TO_START: u64 = 2;
const TO_RUN: u64 = 5;

/// The space for a snapshot on a member's disk, in bytes.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Room {
    free: u64,
    /// The size of the present journal.
    journal: u64,
    segment: u64,
}

impl Room {
    pub(crate) fn new((free, journal): (Option<u64>, u64), segment: u64) -> Self {
        Self { free: free.unwrap_or(u64::MAX), journal, segment }
    }

    /// Whether a snapshot of this size fits, at worst in place of the journal.
    #[must_use]
    pub const fn holds(self, bytes: u64) -> bool {
        bytes <= self.free || self.needs_erasure(bytes)
    }

    /// Whether a snapshot of this size fits only in place of the journal.
    #[must_use]
    pub const fn needs_erasure(self, bytes: u64) -> bool {
        self.needed(bytes, 1) > self.free
            && self.needed(bytes, TO_START) <= self.free.saturating_add(self.journal)
    }

    pub(crate) const fn holds_with_reserve(self, bytes: u64) -> bool {
        self.needed(bytes, TO_RUN) <= self.free.saturating_add(self.journal)
    }

    /// Frames have headers, and do not fill their segments exactly.
    const fn needed(self, bytes: u64, segments: u64) -> u64 {
        bytes.saturating_add(bytes / 16).saturating_add(self.segment.saturating_mul(segments))
    }
}

/// A member's need for a snapshot. This is the format of the note: add nothing in the middle.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Transfer {
    /// The member that receives it.
    pub member: MemberId,
    /// The generation whose state it needs.
    pub generation: u64,
    /// The addresses of the members that may send it.
    pub sources: Vec<String>,
    /// The secret that it shows them.
    pub secret: String,
    floor: u64,
    vote: VoteFrame,
    #[serde(skip)]
    journal: OldJournal,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum OldJournal {
    /// The member is new.
    None,
    Kept,
    /// It is kept, but the disk was too small for both.
    InTheWay,
    #[default]
    Erased,
}

impl Transfer {
    /// For a new member.
    #[must_use]
    pub fn first(member: MemberId) -> Self {
        let (vote, journal) = (VoteFrame::of(Vote::default()), OldJournal::None);
        Self { member, generation: 0, sources: Vec::new(), secret: String::new(), floor: 0, vote, journal }
    }

    /// For a member of this generation that needs the state of the `wanted` one. A takeover voids what it had acknowledged.
    #[must_use]
    pub fn replacing(group: &Group, generation: u64, wanted: u64) -> Self {
        let others = group.members().addresses.iter().filter(|(member, _)| **member != group.me());
        Self {
            generation: wanted,
            sources: others.map(|(_, address)| address.clone()).collect(),
            floor: if wanted == generation { group.snapshot_floor() } else { 0 },
            vote: VoteFrame::of(group.vote()),
            journal: OldJournal::Kept,
            ..Self::first(group.me())
        }
    }

    /// The transfer for which an earlier process has erased the journal on `disk`. Ask before the journal is read.
    ///
    /// # Errors
    /// If the folder can't be read.
    pub fn interrupted(disk: &Arc<dyn Disk>, setup: &Setup) -> Result<Option<Self>, OpenError> {
        let Some(note) = erasure_note(disk.as_ref())? else { return Ok(None) };
        let (_, bytes) = journal_bytes(disk.as_ref())?;
        if bytes > 0 && !read(Arc::clone(disk), setup.clone(), |_| ())?.is_empty() {
            forget_erasure(disk.as_ref())?;
            return Ok(None);
        }
        let unreadable = |error| OpenError::Frame {
            lsn: postroad_journal::Lsn(0),
            reason: postroad_record::Malformed::from(error).to_string(),
        };
        postcard::from_bytes(&note).map(Some).map_err(unreadable)
    }

    /// Whether the old journal is erased. The member must then try until it has a snapshot.
    #[must_use]
    pub fn has_discarded(&self) -> bool {
        self.journal == OldJournal::Erased
    }

    /// The oldest entry whose state can replace the old journal; `None` if the member is new to the generation, and waits for its leader.
    #[must_use]
    pub fn floor(&self) -> Option<u64> {
        (self.has_discarded() || self.floor > 0).then_some(self.floor)
    }

    /// Whether the member has no earlier data.
    #[must_use]
    pub fn is_first(&self) -> bool {
        self.journal == OldJournal::None
    }

    /// The space for the snapshot.
    ///
    /// # Errors
    /// If the folder can't be read.
    pub fn room(disk: &dyn Disk, setup: &Setup) -> Result<Room, StateError> {
        Ok(Room::new(journal_bytes(disk)?, setup.journal.segment_size))
    }

    /// Starts to store a snapshot that has begun to arrive. `bytes` is its estimated size.
    ///
    /// # Errors
    /// If the folder can't be written.
    pub fn begin(
        &mut self,
        disk: Arc<dyn Disk>,
        setup: &Setup,
        bytes: u64,
    ) -> Result<StateWriter, StateError> {
        let room = Self::room(disk.as_ref(), setup)?;
        match self.journal {
            OldJournal::Kept if !room.needs_erasure(bytes) => {}
            OldJournal::Kept | OldJournal::InTheWay => {
                erase(disk.as_ref(), Some(&encoded(self)))?;
                self.journal = OldJournal::Erased;
            }
            // An earlier attempt may have left a part.
            OldJournal::Erased => erase(disk.as_ref(), None)?,
            OldJournal::None => {}
        }
        StateWriter::open(disk, setup.journal.clone(), setup.seed, self.vote.vote())
    }

    /// An attempt has run out of space. The next one erases what is on the disk.
    pub fn note_no_space(&mut self) {
        if self.journal != OldJournal::Erased {
            self.journal = OldJournal::InTheWay;
        }
    }

    /// Completes the snapshot with [`StateCopy::end`](super::StateCopy::end).
    ///
    /// # Errors
    /// [`StateError::GivenUp`] for the outdated state of a deposed leader; otherwise as [`StateWriter::finish`].
    pub fn finish(&self, disk: &dyn Disk, writer: StateWriter, end: &[u8]) -> Result<Identity, StateError> {
        let frame: MemberFrame = postcard::from_bytes(end).map_err(|_| StateError::Unreadable)?;
        if frame.at.index < self.floor {
            return Err(StateError::GivenUp);
        }
        let identity = writer.finish(end)?;
        forget_erasure(disk)?;
        Ok(identity)
    }
}
