//! A copy of everything, for a member that is new or lacks more than the leader keeps of the log: the state as a checkpoint has
//! it, and the messages that this only names.

use crate::driven::Driven;
use crate::log::retention::Hold;
use crate::log::{KIND_CHECKPOINT, KIND_CHECKPOINT_BEGIN, KIND_MEMBER, KIND_VOTE, Log};
use crate::member::frames::{Identity, MemberFrame, VoteFrame, encoded};
use crate::member::replica::Replica;
use bytes::Bytes;
use postroad_cluster::{Members, Past, Position, Vote};
use postroad_engine::{Engine, Loaded, Snapshot, Wanted};
use postroad_journal::{
    AppendError, Appended, BatchWriter, Checkpoint, Disk, Error, Journal, JournalId, Keeper, Label, LogId,
    Lsn, Opened, Options, Recovery, Work,
};
use postroad_record::{Record, StoredBody, append, decode_step, take_bodies};
use std::collections::VecDeque;
use std::sync::Arc;

/// Bytes after which a piece with messages is given out.
const PIECE: usize = 1 << 20;
/// Stands for each byte of a damaged message. No message begins with it, so the engine finds the damage when it reads them.
const DAMAGED: u8 = 0xff;
/// Bytes that are written before they are synced.
const UNSYNCED: usize = 16 << 20;

/// Why a state can't be copied.
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    /// The journal can't be read or written.
    #[error(transparent)]
    Journal(#[from] Error),
    /// The disk is full, or a piece can't be stored.
    #[error("failed to store the snapshot: {0}")]
    Append(#[from] AppendError),
    /// The leader has given the copy up.
    #[error("the member that sent the snapshot is no longer the leader, or has run out of disk space")]
    GivenUp,
    /// The received bytes are no state.
    #[error("this version of Postroad can't read the received snapshot")]
    Unreadable,
    /// The owner could not note a new generation.
    #[error("failed to start a new data generation: {0}")]
    Unsigned(#[source] std::io::Error),
}

impl StateError {
    /// Whether the disk was too full.
    #[must_use]
    pub fn is_no_space(&self) -> bool {
        match self {
            Self::Append(AppendError::NoSpace { .. }) | Self::Journal(Error::NoSpace { .. }) => true,
            Self::Journal(Error::Io { source, .. }) => {
                matches!(source.kind(), std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded)
            }
            _ => false,
        }
    }
}

/// The state of a leader after one entry. Safe to hand out once that is safe.
#[derive(Debug)]
pub struct StateCopy {
    pieces: WholePieces<Snapshot>,
    at: Position,
    members: Members,
    past: Past,
    identity: Identity,
    /// Until it is dropped the journal keeps the messages.
    hold: Arc<Hold>,
    bytes: u64,
}

impl StateCopy {
    /// The state of an engine that has applied the entries up to `at`.
    pub(crate) fn of(engine: &mut Driven, replica: &Replica, at: Position, log: &mut Log) -> Self {
        let pieces = engine.finish_draft();
        let engine = engine.engine();
        Self {
            pieces: WholePieces::of(pieces),
            at,
            members: replica.group.members().clone(),
            past: replica.group.past().clone(),
            identity: replica.identity.clone(),
            hold: log.hold_segments(engine),
            bytes: log.snapshot_bytes(engine),
        }
    }

    /// The entry that must be safe before anything of this is handed out.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.at.index
    }

    /// Its estimated size.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The next piece; `None` at the end. `read` is as [`read_messages`](crate::read_messages), or gives `None` to end the copy.
    /// A message that can't be read is damaged in the copy too.
    ///
    /// # Errors
    /// [`StateError::GivenUp`] if `read` says so, or publishers have needed the space of its messages.
    pub fn next(
        &mut self,
        read: impl FnMut(&[Wanted]) -> Option<Vec<Loaded>>,
    ) -> Result<Option<Vec<u8>>, StateError> {
        let piece = self.pieces.next(read);
        if self.hold.is_revoked() { Err(StateError::GivenUp) } else { piece }
    }

    /// The frame behind the last piece: the identity of the receiving member.
    #[must_use]
    pub fn end(&self, me: u64) -> Vec<u8> {
        let identity = Identity { me, ..self.identity.clone() };
        let (at, members) = (self.at, self.members.clone());
        encoded(&MemberFrame {
            identity,
            at,
            before: at,
            members,
            vote: Vote::default(),
            past: self.past.clone(),
            promise_ms: 0,
        })
    }
}

/// The pieces of a snapshot with the messages in them, instead of their places.
#[derive(Debug)]
pub(crate) struct WholePieces<P> {
    pieces: P,
    /// The rest of the current piece.
    records: VecDeque<Record>,
    /// The rest of the current page of messages.
    bodies: Vec<StoredBody>,
}

impl<P: Iterator<Item = Vec<u8>>> WholePieces<P> {
    pub(crate) fn of(snapshot: impl IntoIterator<IntoIter = P>) -> Self {
        Self { pieces: snapshot.into_iter(), records: VecDeque::new(), bodies: Vec::new() }
    }

    /// As [`StateCopy::next`].
    pub(crate) fn next(
        &mut self,
        mut read: impl FnMut(&[Wanted]) -> Option<Vec<Loaded>>,
    ) -> Result<Option<Vec<u8>>, StateError> {
        let mut piece = Vec::new();
        while piece.len() < PIECE {
            if !self.bodies.is_empty() {
                let wanted = first_wanted(&self.bodies);
                let loaded = read(&wanted).ok_or(StateError::GivenUp)?;
                for (body, loaded) in self.bodies.drain(..wanted.len()).zip(loaded) {
                    let bytes =
                        loaded.bytes.unwrap_or_else(|_| Bytes::from(vec![DAMAGED; body.length as usize]));
                    append(&Record::Body { id: body.id, annotations: body.annotations, bytes }, &mut piece);
                }
                continue;
            }
            match self.records.pop_front() {
                Some(Record::BodyPage { page }) => {
                    self.bodies = take_bodies(&mut &*page).map_err(|_| StateError::Unreadable)?;
                }
                Some(record) => append(&record, &mut piece),
                None if !piece.is_empty() => break,
                None => {
                    let Some(next) = self.pieces.next() else { return Ok(None) };
                    self.records = decode_step(&next).map_err(|_| StateError::Unreadable)?.into();
                }
            }
        }
        Ok(Some(piece))
    }
}

/// As many of the messages as fill one piece; one at least.
fn first_wanted(bodies: &[StoredBody]) -> Vec<Wanted> {
    let mut bytes = 0;
    let fits = |body: &&StoredBody| {
        let before = bytes;
        bytes += body.length as usize;
        before < PIECE
    };
    let wanted = |body: &StoredBody| Wanted { body: body.id, place: body.place, length: body.length };
    bodies.iter().take_while(fits).map(wanted).collect()
}

/// Writes a state into a journal, as a checkpoint at which the next start begins. Until [`Self::finish`] the folder is what
/// it was.
#[derive(Debug)]
pub struct StateWriter {
    journal: Journal,
    writer: BatchWriter,
    keeper: Keeper,
    first: Option<Appended>,
    vote: Vote,
}

impl StateWriter {
    /// Opens the journal on `disk`. `vote` is the latest of this member, which it must not forget.
    ///
    /// # Errors
    /// If the journal can't be opened.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: Options,
        seed: [u8; 16],
        vote: Vote,
    ) -> Result<Self, StateError> {
        let mut recovery = Recovery::open(disk, options, JournalId(seed))?;
        while recovery.next_frame()?.is_some() {}
        Self::over(recovery.finish()?, vote)
    }

    /// Writes an engine's state into its own journal, which holds its messages.
    pub(crate) fn with_state(opened: Opened, vote: Vote, engine: &Engine) -> Result<Self, StateError> {
        let mut pieces = Vec::new();
        engine.snapshot(&mut |piece| pieces.push(piece.to_vec()));
        let mut writer = Self::over(opened, vote)?;
        pieces.iter().try_for_each(|piece| writer.write(piece))?;
        Ok(writer)
    }

    fn over(opened: Opened, vote: Vote) -> Result<Self, StateError> {
        let Opened { journal, writer, keeper, .. } = opened;
        let mut state = Self { journal, writer, keeper, first: None, vote };
        // In a new folder the first frame of all must not be a checkpoint that may lack its end: a start would begin there.
        state.append(KIND_VOTE, &encoded(&VoteFrame::of(vote)))?;
        Ok(state)
    }

    /// The next piece of [`StateCopy::next`].
    ///
    /// # Errors
    /// If it can't be written.
    pub fn write(&mut self, piece: &[u8]) -> Result<(), StateError> {
        let kind = if self.first.is_none() { KIND_CHECKPOINT_BEGIN } else { KIND_CHECKPOINT };
        let appended = self.append(kind, piece)?;
        self.first.get_or_insert(appended);
        if self.journal.pending_bytes() >= UNSYNCED {
            self.sync()?;
        }
        Ok(())
    }

    /// Takes [`StateCopy::end`]: from here on the folder is that of a member which has this state.
    ///
    /// # Errors
    /// If it can't be written, or is none.
    pub fn finish(mut self, end: &[u8]) -> Result<Identity, StateError> {
        let mut frame: MemberFrame = postcard::from_bytes(end).map_err(|_| StateError::Unreadable)?;
        (frame.vote, frame.promise_ms) = (self.vote, self.vote.promise_ms);
        // A member always knows the term of its last entry.
        if frame.vote.term < frame.at.term {
            frame.vote = Vote::none_in(frame.at.term);
        }
        if self.first.is_none() {
            // A broker that has nothing yet.
            self.write(&[])?;
        }
        let last = self.append(KIND_MEMBER, &encoded(&frame))?.lsn;
        self.complete(last)?;
        Ok(frame.identity)
    }

    /// From here on the folder is that of a broker of its own, which has what was written.
    pub(crate) fn finish_alone(mut self) -> Result<(), StateError> {
        let last = self.journal.next_lsn().previous();
        self.complete(last)
    }

    fn complete(&mut self, last: Lsn) -> Result<(), StateError> {
        let first = self.first.ok_or(StateError::Unreadable)?;
        self.sync()?;
        self.journal.complete_checkpoint(Checkpoint { first, last });
        while !matches!(self.keeper.work()?, Work::Checkpointed(_)) {}
        Ok(())
    }

    fn append(&mut self, kind: u8, payload: &[u8]) -> Result<Appended, StateError> {
        let label = Label { log: LogId(0), kind, version: postroad_record::FORMAT };
        loop {
            match self.journal.append(label, &[payload]) {
                // The next segment is made here and now.
                Err(AppendError::NotReady { .. }) => drop(self.keeper.work()?),
                appended => return Ok(appended?),
            }
        }
    }

    fn sync(&mut self) -> Result<(), StateError> {
        if let Some(batch) = self.journal.take_batch() {
            self.writer.write(std::slice::from_ref(&batch))?;
            self.writer.sync()?;
        }
        Ok(())
    }
}
