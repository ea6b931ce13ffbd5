//! The start: what the journal holds becomes the engine's state again.

use crate::driven::Driven;
use crate::engine::DurableEngine;
use crate::log::{
    KIND_CHECKPOINT, KIND_CHECKPOINT_BEGIN, KIND_ENTRY, KIND_MEMBER, KIND_STEP, KIND_VOTE, Log, place_of,
};
use crate::member::frames::{MemberFrame, VoteFrame, encoded};
use crate::member::reading::{Found, Resumed};
use crate::member::replica::Replica;
use crate::member::{Follower, Identity, RetentionLimits, StateError, StateWriter};
use postroad_cluster::{Group, Members, Position, TooOld, Vote};
use postroad_engine::{BrokenReference, Engine};
use postroad_journal::{
    BatchWriter, Disk, Error, FreeError, JournalId, Keeper, Lsn, Options, Reader, Recovered, Recovery,
    SegmentNumber, Stop,
};
use postroad_model::settings::BrokerSettings;
use postroad_record::{Format, FramePlace};
use serde::Deserialize;
use std::sync::Arc;

/// Setup of a broker at its start.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The broker's settings.
    pub broker: BrokerSettings,
    /// Sizes of the journal.
    pub journal: Options,
    /// A checkpoint is written after so many bytes, or eight times the last one if that is more; earlier where it frees much.
    pub checkpoint_every: u64,
    /// Fresh randomness of this start: a new journal takes it as its id, and identities of stores are drawn from it.
    pub seed: [u8; 16],
    /// When that is, in milliseconds since 1970: of two starts the later one has the higher number, also after a restore from an
    /// old copy. 0 if nobody restores.
    pub started: u64,
    /// The highest level of records that this program reads: [`LEVEL`](crate::LEVEL).
    pub level: u8,
    /// For simulators: a second engine runs beside the first, with this for chance, and both are compared
    /// ([`DurableEngine::difference`]).
    pub twin: Option<u64>,
    /// For simulators: the engine checks its invariants after each step.
    pub checks_invariants: bool,
}

/// The parts of a broker that has read its journal back.
#[derive(Debug)]
pub struct Opened<R> {
    /// The engine. What the start itself records is part of its first flush.
    pub engine: DurableEngine<R>,
    /// Writes and syncs the batches.
    pub writer: BatchWriter,
    /// Makes segments ready.
    pub keeper: Keeper,
    /// Reads frames back.
    pub reader: Reader,
    /// Findings from opening the journal.
    pub recovered: Recovered,
}

/// Why a journal can't be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal can't be opened or read.
    #[error(transparent)]
    Journal(#[from] Error),
    /// The journal does not agree with what was read from it.
    #[error(transparent)]
    Free(#[from] FreeError),
    /// The records have a format that this program does not read ([`Format`]).
    #[error("unsupported record format {found}: this version of Postroad supports only formats 1 and {known}", known = postroad_record::FORMAT)]
    Format {
        /// The format found.
        found: u8,
    },
    /// The records have a higher level than this program reads.
    #[error(transparent)]
    Level(#[from] TooOld),
    /// A frame is sound but is no list of records that this version knows.
    #[error("this version can't read journal frame {lsn}: {reason}")]
    Frame {
        /// Which frame.
        lsn: Lsn,
        /// The reason.
        reason: String,
    },
    /// The same for an entry of a cluster's log.
    #[error("this version of Postroad can't read entry {0} of the cluster log")]
    Entry(u64),
    /// A step in an entry of the cluster's log can't be applied.
    #[error("this version of Postroad can't read entry {0} of the cluster log: {1}")]
    Step(u64, postroad_engine::ReplayError),
    /// The records are sound, and refer to something that they do not have.
    #[error("{0}. This is a bug in Postroad: please report it, and restore from a backup")]
    Inconsistent(#[from] BrokenReference),
    /// The data is that of a member of a cluster, and a broker of its own was to begin with it.
    #[error("the data belongs to a member of a cluster and can't be used by a standalone broker")]
    Member,
    /// The data is that of a broker of its own, and a member of a cluster was to go on with it.
    #[error("the data belongs to a standalone broker, not to a member of a cluster")]
    NoMember,
}

/// A frame that was read back.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// Its number in the journal.
    pub lsn: Lsn,
    /// Its use.
    pub used: Use,
    /// The records in it.
    pub payload: &'a [u8],
}

/// The use of a frame at a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// A step, replayed.
    Step,
    /// A piece of the checkpoint at which the log begins, replayed.
    Checkpoint,
    /// A piece of a later checkpoint: what it holds is there already, so it is passed over.
    Passed,
}

/// Tells the pieces of checkpoints apart. The log begins with the one that was declared complete, if there is any. Every
/// later one was begun and perhaps not ended when the process died: replayed half it would take events away.
#[derive(Debug, Default)]
struct Pieces {
    seen_any: bool,
    in_first: bool,
}

impl Pieces {
    fn used(&mut self, kind: u8) -> Option<Use> {
        let is_first = !std::mem::replace(&mut self.seen_any, true);
        match kind {
            KIND_STEP | KIND_VOTE | KIND_ENTRY => {
                self.in_first = false;
                Some(Use::Step)
            }
            KIND_CHECKPOINT | KIND_CHECKPOINT_BEGIN | KIND_MEMBER => {
                self.in_first = is_first || (self.in_first && kind != KIND_CHECKPOINT_BEGIN);
                Some(if self.in_first { Use::Checkpoint } else { Use::Passed })
            }
            _ => None,
        }
    }
}

/// A start in its first half: everything that is on disk is read.
#[derive(Debug)]
pub struct Reading {
    pub(crate) engine: Driven,
    pub(crate) journal: postroad_journal::Opened,
    /// Bytes that were read.
    read: u64,
    pub(crate) setup: Setup,
    pub(crate) found: Found,
    retained: RetentionLimits,
    /// Frames of steps and checkpoints.
    frames: u64,
}

/// A member of a cluster that has read what it has.
#[derive(Debug)]
pub struct OpenedFollower {
    /// Engine, journal and group.
    pub follower: Follower,
    /// Writes and syncs the batches.
    pub writer: BatchWriter,
    /// Makes segments ready.
    pub keeper: Keeper,
    /// Reads frames back.
    pub reader: Reader,
    /// Findings from opening the journal.
    pub recovered: Recovered,
}

/// Opens the journal on `disk`, replays it into a new engine, and makes what every broker has. `see` is shown each frame
/// once it was replayed.
///
/// # Errors
/// [`OpenError`] when the data is locked, damaged, of another format, or that of a member of a cluster. Then nothing was changed.
pub fn open<R>(
    disk: Arc<dyn Disk>,
    setup: Setup,
    see: impl FnMut(Frame<'_>),
) -> Result<Opened<R>, OpenError> {
    read(disk, setup, see)?.begin()
}

/// The first half of [`open`], after which it is known whose data this is.
///
/// # Errors
/// As [`open`].
pub fn read(disk: Arc<dyn Disk>, setup: Setup, see: impl FnMut(Frame<'_>)) -> Result<Reading, OpenError> {
    let Replayed { engine, recovery, read, found, frames } = replay(disk, &setup, see)?;
    Ok(Reading {
        engine,
        journal: recovery.finish()?,
        read,
        setup,
        found,
        retained: RetentionLimits::default(),
        frames,
    })
}

/// Reads the journal on `disk` as a start does, and changes nothing.
///
/// # Errors
/// As [`open`].
pub fn look(disk: Arc<dyn Disk>, setup: &Setup) -> Result<Engine, OpenError> {
    let Replayed { mut engine, found, .. } = replay(disk, setup, |_| ())?;
    for (step, place) in found.finish().map(|resumed| resumed.steps).unwrap_or_default() {
        engine.replay(&step.payload, place).map_err(|error| OpenError::Step(step.index, error))?;
        TooOld::check(setup.level, engine.engine().level())?;
    }
    Ok(engine.into_engine())
}

/// The state that was read back.
struct Replayed {
    engine: Driven,
    recovery: Recovery,
    /// Bytes.
    read: u64,
    found: Found,
    /// Frames of steps and checkpoints.
    frames: u64,
}

fn replay(disk: Arc<dyn Disk>, setup: &Setup, mut see: impl FnMut(Frame<'_>)) -> Result<Replayed, OpenError> {
    let mut engine = Driven::new(&setup.broker, setup.seed, setup.twin);
    if setup.checks_invariants {
        engine.each(postroad_engine::Engine::enable_invariant_checks);
    }
    let mut recovery = Recovery::open(disk, setup.journal.clone(), JournalId(setup.seed))?;
    let (mut pieces, mut read, mut found, mut frames) = (Pieces::default(), 0, Found::default(), 0);
    while let Some(frame) = recovery.next_frame()? {
        read += frame.payload.len() as u64;
        let lsn = frame.lsn;
        let format =
            Format::numbered(frame.label.version).ok_or(OpenError::Format { found: frame.label.version })?;
        let unreadable = |reason| OpenError::Frame { lsn, reason };
        let place = place_of(&frame.location);
        let used = pieces
            .used(frame.label.kind)
            .ok_or_else(|| unreadable(format!("unknown frame type {}", frame.label.kind)))?;
        if !read_member_frame(&mut found, frame.label.kind, used, frame.payload, place).map_err(unreadable)? {
            if used != Use::Passed {
                let replayed = engine.replay_as(format, frame.payload, place);
                TooOld::check(setup.level, engine.engine().level())?;
                replayed.map_err(|error| unreadable(error.to_string()))?;
                frames += 1;
            }
            see(Frame { lsn, used, payload: frame.payload });
        }
    }
    if found.member.is_none() {
        engine.each(Engine::replayed);
    }
    // Before anything is cleared away: a segment whose header is damaged looks like a file that was never used.
    recovery.require(engine.engine().live_segments().keys().copied().map(SegmentNumber))?;
    Ok(Replayed { engine, recovery, read, found, frames })
}

/// Takes a frame that concerns the group; whether it did.
fn read_member_frame(
    found: &mut Found,
    kind: u8,
    used: Use,
    payload: &[u8],
    place: FramePlace,
) -> Result<bool, String> {
    fn decoded<'a, T: Deserialize<'a>>(payload: &'a [u8]) -> Result<T, String> {
        postcard::from_bytes(payload).map_err(|error| postroad_record::Malformed::from(error).to_string())
    }
    match kind {
        KIND_MEMBER if used == Use::Checkpoint => found.member(decoded(payload)?),
        KIND_MEMBER => {}
        KIND_VOTE => found.vote(decoded::<VoteFrame>(payload)?.vote()),
        KIND_ENTRY => found.entry(decoded(payload)?),
        KIND_STEP => return Ok(found.step(payload, place)),
        _ => return Ok(false),
    }
    Ok(true)
}

impl Reading {
    /// Whether the data is that of a member of a cluster.
    #[must_use]
    pub const fn is_member(&self) -> bool {
        self.found.member.is_some()
    }

    /// The member whose data this is.
    #[must_use]
    pub fn identity(&self) -> Option<&Identity> {
        self.found.member.as_ref().map(|frame| &frame.identity)
    }

    /// The engine, with the state of the last checkpoint of a member, or with all that a single broker has.
    #[must_use]
    pub const fn engine(&self) -> &Engine {
        self.engine.engine()
    }

    /// Lets a member keep part of its journal for members that lag, so that they need no snapshot.
    #[must_use]
    pub fn retaining(self, retained: RetentionLimits) -> Self {
        Self { retained, ..self }
    }

    /// Whether there is nothing in the folder: no broker has begun in it.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.frames == 0 && !self.is_member()
    }

    /// The second half of a start, of a broker that is on its own.
    ///
    /// # Errors
    /// [`OpenError::Member`] if it is not.
    pub fn begin<R>(self) -> Result<Opened<R>, OpenError> {
        let Self { mut engine, journal: opened, read, setup, found, .. } = self;
        if found.member.is_some() {
            return Err(OpenError::Member);
        }
        engine.engine().check_references()?;
        engine.bootstrap(matches!(opened.recovered.stop, Stop::Clean | Stop::New), &setup);
        let mut engine = DurableEngine::new(engine, opened.journal, read, setup.checkpoint_every);
        engine.free_unneeded()?;
        Ok(Opened {
            engine,
            writer: opened.writer,
            keeper: opened.keeper,
            reader: opened.reader,
            recovered: opened.recovered,
        })
    }

    /// Goes on reading what other members write. `now` is in milliseconds, by a clock that never goes back.
    ///
    /// # Errors
    /// [`OpenError::NoMember`] if the data is that of a broker of its own.
    pub fn follow(self, now: u64) -> Result<OpenedFollower, OpenError> {
        let Self { engine, journal: opened, read, setup, found, retained, .. } = self;
        let Resumed { frame, saved, steps } = found.finish().ok_or(OpenError::NoMember)?;
        let mut log = Log::new(opened.journal, read, setup.checkpoint_every);
        log.retention.limits = retained;
        steps.into_iter().for_each(|(step, place)| log.group.came(step, place));
        let mut group = Group::new(frame.identity.me, now, saved);
        group.set_level(setup.level);
        log.retention.follow(&group);
        log.free_unneeded(engine.engine().live_segments())?;
        Ok(OpenedFollower {
            follower: Follower::new(engine, log, Replica::new(group, frame.identity)),
            writer: opened.writer,
            keeper: opened.keeper,
            reader: opened.reader,
            recovered: opened.recovered,
        })
    }

    /// Makes a broker of its own the first member of a cluster, which is reached at this URL. The next start finds a member.
    ///
    /// # Errors
    /// If that can't be written; then it is what it was.
    pub fn found_cluster(
        self,
        address: String,
        cluster: [u8; 16],
        settings: String,
    ) -> Result<(), StateError> {
        let at = Position { index: 1, term: 1 };
        let identity = Identity { me: 1, cluster, settings };
        let members = Members::founder(address);
        let vote = Vote::none_in(1);
        StateWriter::with_state(self.journal, vote, self.engine.engine())?
            .finish(&encoded(&MemberFrame {
                identity,
                at,
                before: at,
                members,
                vote,
                past: postroad_cluster::Past::default(),
                promise_ms: 0,
            }))
            .map(drop)
    }
}
