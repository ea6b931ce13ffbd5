//! The journal under the engine: frames that wait for room, frames on their way to the disk, and checkpoints.

pub(crate) mod retention;
mod round;
mod space;

use crate::engine::DurableError;
use crate::member::frames::{Followed, GroupFrames};
use postroad_engine::{Engine, SNAPSHOT_PIECE, SegmentUse, Snapshot, Step, StepBytes};
use postroad_journal::{
    AppendError, Appended, Batch, Checkpoint, FreeError, Journal, Label, Location, LogId, Lsn, Space,
};
use postroad_record::FramePlace;
use retention::Retention;
pub(crate) use space::Members;
use space::SpaceState;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The part of a segment from which on a step is not copied into its batch: the engine would stand still for that copy.
const LARGE_STEP_PART: u64 = 16;

/// Kind of the frames that hold a step: a list of records.
pub(crate) const KIND_STEP: u8 = 1;
/// Kind of the frames that hold a further piece of a checkpoint: records that rebuild the state, like those of a step.
pub(crate) const KIND_CHECKPOINT: u8 = 2;
/// Kind of the frame that holds the first piece of a checkpoint.
pub(crate) const KIND_CHECKPOINT_BEGIN: u8 = 3;

/// Kind of the frame that ends a checkpoint of a member of a cluster: who it is, and which entry the state is of.
pub(crate) const KIND_MEMBER: u8 = 4;
/// Kind of the frame that holds a member's vote.
pub(crate) const KIND_VOTE: u8 = 5;
/// Kind of the frame that begins an entry of the cluster's log. Its steps follow, each in a frame of its own.
pub(crate) const KIND_ENTRY: u8 = 6;

/// Bytes at most that the journal needs for a frame beside its payload.
const AROUND_FRAME: u64 = 128;
/// An orderly end makes a checkpoint where a start would have to read this part of what is otherwise read at most.
const LAST: u64 = 16;
/// A checkpoint that is small beside them is due when it frees so many segments.
const SOON: u64 = 2;

/// Frames from the engine's hands to the disk's.
#[derive(Debug)]
pub(crate) struct Log {
    journal: Journal,
    /// Frames that found no segment ready, in order.
    waiting: VecDeque<Pending>,
    /// The last frame of each batch that holds steps, with the last of these.
    on_the_way: VecDeque<(Lsn, Step)>,
    durable: Step,
    /// Bytes of the steps appended since the last checkpoint began.
    since_checkpoint: u64,
    /// The same when the last checkpoint began, for a checkpoint that is given up.
    before_checkpoint: u64,
    /// A checkpoint is due after so many.
    pub(crate) checkpoint_every: u64,
    /// Bytes of the last checkpoint.
    checkpoint_bytes: u64,
    /// Segments that it filled.
    checkpoint_segments: u64,
    space: SpaceState,
    /// The first frame of the checkpoint that is being appended.
    checkpoint: Option<Appended>,
    /// Its pieces behind the one that waits, and the bytes of them that one call appends.
    pieces: Option<(Snapshot, u64)>,
    /// The last call has appended so many, and left the rest to the next.
    is_pausing: bool,
    /// A checkpoint is appended and not yet declared complete by the journal.
    completing: bool,
    /// Segments in which messages lay that were held when the last checkpoint began: it says where.
    needed: BTreeSet<u64>,
    /// Whether the latest checkpoint may hold what is not safe yet.
    safety: Safety,
    /// For a member of a cluster.
    pub(crate) group: GroupFrames,
    pub(crate) retention: Retention,
}

/// Whether a checkpoint of a member of a cluster counts as soon as it is appended.
#[derive(Debug, Default)]
enum Safety {
    /// It does.
    #[default]
    Safe,
    /// It may hold what is taken back, and is not appended yet.
    Unsafe,
    /// It is appended, and waits until all in it is safe.
    Waiting(Checkpoint),
}

/// A frame that is to be appended, or what is to be noted when all before it are.
#[derive(Debug)]
pub(crate) enum Pending {
    Step(StepBytes),
    Checkpoint {
        payload: Vec<u8>,
        kind: u8,
    },
    /// All of a checkpoint stands before this.
    CheckpointEnd,
    /// A vote, or the beginning of an entry; a new one `replaces` those from its index on.
    Member {
        payload: Vec<u8>,
        kind: u8,
        replaces: Option<u64>,
    },
    /// A step that another member made.
    Followed(Followed),
    /// The same, which stands in the journal before a checkpoint and must stand behind it, too.
    Again(Followed),
    /// All that this piece of the group's work had to write.
    Written(u64),
}

impl Pending {
    /// `None` for what is only to be noted.
    fn frame(&self) -> Option<(u8, &[u8])> {
        Some(match self {
            Self::Step(step) => (KIND_STEP, &step.payload),
            Self::Checkpoint { payload, kind } | Self::Member { payload, kind, .. } => (*kind, payload),
            Self::Followed(step) | Self::Again(step) => (KIND_STEP, &step.payload),
            Self::CheckpointEnd | Self::Written(_) => return None,
        })
    }
}

impl Log {
    /// A log behind `read` bytes that a start had to read.
    pub(crate) fn new(journal: Journal, read: u64, checkpoint_every: u64) -> Self {
        let group = GroupFrames::behind(journal.next_lsn().previous());
        Self {
            journal,
            waiting: VecDeque::new(),
            on_the_way: VecDeque::new(),
            durable: Step(0),
            since_checkpoint: read,
            before_checkpoint: 0,
            checkpoint_every,
            checkpoint_bytes: 0,
            space: SpaceState::default(),
            checkpoint_segments: 0,
            checkpoint: None,
            pieces: None,
            is_pausing: false,
            completing: false,
            needed: BTreeSet::new(),
            safety: Safety::Safe,
            group,
            retention: Retention::default(),
        }
    }

    /// Appends steps behind those that wait, as far as there is room; `placed` is told where each came to lie, and gets it back,
    /// a large one without its payload.
    ///
    /// # Errors
    /// If the journal has failed; the broker must end.
    pub(crate) fn append(
        &mut self,
        steps: impl Iterator<Item = StepBytes>,
        mut placed: impl FnMut(StepBytes, FramePlace),
    ) -> Result<(), DurableError> {
        self.spare_reserve();
        let waited = self.waiting.len();
        self.waiting.extend(steps.map(Pending::Step));
        let large = self.journal.segment_size() / LARGE_STEP_PART;
        let lengths =
            self.waiting.range(waited..).filter_map(Pending::frame).map(|(_, payload)| payload.len());
        self.journal.reserve(lengths.filter(|length| (*length as u64) < large));
        let (mut last, mut of_checkpoint) = (None, 0);
        self.is_pausing = false;
        while let Some(pending) = self.waiting.front_mut().filter(|_| !self.is_pausing) {
            let Some((kind, payload)) = pending.frame() else {
                self.note();
                continue;
            };
            let label = Label { log: LogId(0), kind, version: postroad_record::FORMAT };
            let bytes = payload.len() as u64;
            let appended = if bytes >= large
                && let Pending::Step(step) = pending
            {
                self.journal.append_owned(label, &mut step.payload)
            } else {
                self.journal.append(label, &[payload])
            };
            let appended = match appended {
                Ok(appended) => appended,
                // Steps wait behind it, and the next segment is there only when they have made room.
                Err(AppendError::NoSpace { .. }) if self.give_up_checkpoint() => continue,
                Err(AppendError::NotReady { .. } | AppendError::NoSpace { .. }) => break,
                Err(AppendError::PreviousIo) => return Err(postroad_journal::Error::PreviousIo.into()),
                Err(error) => return Err(DurableError::Frame(error)),
            };
            match self.waiting.pop_front() {
                Some(Pending::Step(step)) => {
                    self.since_checkpoint += bytes;
                    last = Some((appended.lsn, step.step));
                    placed(step, place_of(&appended.location));
                }
                Some(Pending::Checkpoint { .. }) => {
                    self.checkpoint.get_or_insert(appended);
                    of_checkpoint += bytes;
                    self.take_next_piece(of_checkpoint);
                }
                Some(Pending::Followed(step)) => {
                    self.since_checkpoint += bytes;
                    self.group.came(step, place_of(&appended.location));
                }
                Some(Pending::Again(step)) => self.group.moved(&step, place_of(&appended.location)),
                Some(Pending::Member { replaces: Some(index), .. }) => {
                    self.group.replace_from(index);
                    self.retention.note_entry(index, appended.location.segment.0);
                }
                Some(Pending::Member { .. } | Pending::CheckpointEnd | Pending::Written(_)) | None => {}
            }
        }
        self.on_the_way.extend(last);
        Ok(())
    }

    /// Puts the next piece of the checkpoint before all that waits, behind so many bytes that this call has appended of it.
    fn take_next_piece(&mut self, appended: u64) {
        let Some((snapshot, at_once)) = &mut self.pieces else { return };
        match snapshot.next() {
            Some(payload) => {
                self.waiting.push_front(Pending::Checkpoint { payload, kind: KIND_CHECKPOINT });
                self.is_pausing = appended >= *at_once;
            }
            None => self.pieces = None,
        }
    }

    /// Whether more of a checkpoint is to be appended at once, by the next call of [`Self::append`].
    pub(crate) const fn is_pausing(&self) -> bool {
        self.is_pausing
    }

    /// All before the first one that waits is appended: notes what that means.
    fn note(&mut self) {
        let last = self.journal.next_lsn().previous();
        match self.waiting.pop_front() {
            Some(Pending::CheckpointEnd) => self.checkpoint_appended(last),
            Some(Pending::Written(number)) => self.group.wrote(last, number),
            _ => {}
        }
    }

    fn checkpoint_appended(&mut self, last: Lsn) {
        let Some(first) = self.checkpoint.take() else { return };
        self.checkpoint_segments = self.journal_segment().saturating_sub(first.location.segment.0);
        let checkpoint = Checkpoint { first, last };
        match self.safety {
            Safety::Safe => self.journal.complete_checkpoint(checkpoint),
            Safety::Unsafe | Safety::Waiting(_) => self.safety = Safety::Waiting(checkpoint),
        }
    }

    /// The segment that is being filled.
    fn journal_segment(&self) -> u64 {
        self.journal.last_segment().map_or(0, |segment| segment.0)
    }

    /// The next checkpoint holds what may be taken back: it does not count before [`Self::checkpoint_is_safe`].
    pub(crate) const fn next_checkpoint_is_unsafe(&mut self) {
        self.safety = Safety::Unsafe;
    }

    /// Nothing in the last checkpoint can be taken back any more.
    pub(crate) fn checkpoint_is_safe(&mut self) {
        if let Safety::Waiting(checkpoint) = std::mem::take(&mut self.safety) {
            self.journal.complete_checkpoint(checkpoint);
        }
    }

    /// Adds a frame behind those that wait; the next call of [`Self::append`] appends it.
    pub(crate) fn push(&mut self, pending: Pending) {
        self.waiting.push_back(pending);
    }

    /// The latest piece of the group's work of which everything is on disk.
    pub(crate) fn take_written(&mut self) -> Option<u64> {
        self.group.take_written()
    }

    /// The journal, to ask.
    pub(crate) const fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Takes the frames that were appended since the last call, for the disk.
    pub(crate) fn take_batch(&mut self) -> Option<Batch> {
        self.journal.take_batch()
    }

    /// Whether a checkpoint is due: enough was appended, or enough segments would be free after it, of which messages are
    /// held in `used` ones. Waiting for eight times the last one keeps what checkpoints write small beside all that is
    /// written, and beside what they free where that comes sooner.
    #[must_use]
    pub(crate) fn wants_checkpoint(&self, used: &BTreeMap<u64, SegmentUse>) -> bool {
        if self.completing || !self.waiting.is_empty() {
            return false;
        }
        if self.checkpoint_frees_space(used) {
            return true;
        }
        if self.since_checkpoint == 0 || self.is_full() {
            return false;
        }
        let gain = self.gain(used.len());
        let often = self.checkpoint_bytes.saturating_mul(8);
        // The sooner segments are free, the fewer new ones must be filled with zeros.
        let soon = self.journal.segment_size().saturating_mul(SOON).max(often).max(self.checkpoint_every / 4);
        let late = self.checkpoint_every.max(self.checkpoint_bytes);
        self.since_checkpoint >= self.checkpoint_every.max(often) || gain >= soon.min(late)
    }

    /// Whether a start would have so much to read that a checkpoint is worth its time at an orderly end.
    #[must_use]
    pub(crate) fn wants_last_checkpoint(&self) -> bool {
        let fits = !self.completing && self.waiting.is_empty() && !self.is_full();
        fits && self.since_checkpoint >= self.checkpoint_every / LAST
    }

    /// Forgets the pieces of a checkpoint that found no room, if there are any: a start passes over those that did. What waits
    /// behind them is to be appended with the next call of [`Self::append`].
    pub(crate) fn give_up_checkpoint(&mut self) -> bool {
        let before = self.waiting.len();
        self.waiting.retain(|pending| {
            !matches!(pending, Pending::Checkpoint { .. } | Pending::CheckpointEnd | Pending::Again(_))
        });
        let gave_up = self.waiting.len() < before;
        if gave_up {
            self.completing = false;
            (self.checkpoint, self.pieces) = (None, None);
            self.is_pausing = false;
            self.note_checkpoint_fits(false);
            self.since_checkpoint += std::mem::take(&mut self.before_checkpoint);
        }
        gave_up
    }

    /// Whether a checkpoint is appended and not complete yet.
    #[must_use]
    pub(crate) const fn is_completing(&self) -> bool {
        self.completing
    }

    /// Bytes of the segments that would be free after a checkpoint: those in which no message is held, but for the one that
    /// is being filled, and as many as it takes itself. The last one's are among them, so without that a large checkpoint
    /// would be reason enough for the next.
    fn gain(&self, used: usize) -> u64 {
        let size = self.journal.segment_size();
        let unused = self.journal.segment_count().saturating_sub(used + 1) as u64;
        unused.saturating_sub(self.checkpoint_segments + self.retention.len() as u64).saturating_mul(size)
    }

    /// Whether a checkpoint of this engine's state, and the frames behind it, fit on the disk.
    pub(crate) fn has_room_for(&mut self, snapshot: &Snapshot, behind: &[Pending], engine: &Engine) -> bool {
        self.checkpoint_bytes = snapshot.bytes();
        self.space.note_measured(engine.state_weight());
        let pieces = snapshot.bytes().div_ceil(SNAPSHOT_PIECE as u64);
        let frames = behind.iter().filter_map(Pending::frame);
        let behind: u64 = frames.map(|(_, payload)| payload.len() as u64 + AROUND_FRAME).sum();
        let (state, room) =
            (snapshot.bytes() + pieces * AROUND_FRAME, self.journal.room().unwrap_or(u64::MAX));
        // The entries behind it are fewer as soon as they are applied.
        self.note_checkpoint_fits(state < room);
        state + behind < room
    }

    /// Appends a checkpoint: the state as it is after every step appended so far, what a member of a cluster writes behind it, and
    /// the segments in which its messages lie. This and each call of [`Self::append`] take `at_once` bytes of it, and later steps wait.
    ///
    /// # Errors
    /// As [`Self::append`].
    pub(crate) fn append_checkpoint(
        &mut self,
        mut snapshot: Snapshot,
        behind: Vec<Pending>,
        needed: BTreeSet<u64>,
        at_once: u64,
    ) -> Result<(), DurableError> {
        self.needed = needed;
        let first =
            snapshot.next().map(|payload| Pending::Checkpoint { payload, kind: KIND_CHECKPOINT_BEGIN });
        self.completing = first.is_some();
        self.pieces = Some((snapshot, at_once));
        self.waiting.extend(first.into_iter().chain(behind).chain([Pending::CheckpointEnd]));
        self.before_checkpoint = std::mem::take(&mut self.since_checkpoint);
        self.append(std::iter::empty(), |_, _| ())
    }

    /// A checkpoint is complete: of what lies before it the segments are needed in which its messages lie, and those in
    /// which messages lie now, because some may have been moved meanwhile. Says how many others that frees.
    ///
    /// # Errors
    /// If the journal knows of no such checkpoint.
    pub(crate) fn checkpointed(
        &mut self,
        checkpoint: Checkpoint,
        used: &BTreeMap<u64, SegmentUse>,
    ) -> Result<usize, FreeError> {
        self.completing = false;
        let before = std::mem::take(&mut self.needed);
        let needed = |number: u64| before.contains(&number) || used.contains_key(&number);
        let freed = self.free_unneeded_before(checkpoint.first.location.segment, needed);
        self.needed = before;
        freed
    }

    /// Frees what a start found that nothing needs any more: it was not freed before the life before ended.
    ///
    /// # Errors
    /// As [`Self::checkpointed`].
    pub(crate) fn free_unneeded(&mut self, used: &BTreeMap<u64, SegmentUse>) -> Result<usize, FreeError> {
        match self.journal.recovery_start() {
            Some(start) => self.free_unneeded_before(start, |number| used.contains_key(&number)),
            None => Ok(0),
        }
    }

    /// Notes that every frame up to `lsn` is durable, and says up to which step that is everything.
    pub(crate) fn became_durable(&mut self, lsn: Lsn) -> Step {
        self.group.durable = lsn.max(self.group.durable);
        while let Some((_, step)) = self.on_the_way.pop_front_if(|(last, _)| *last <= lsn) {
            self.durable = step;
        }
        self.durable
    }

    /// The last step that is durable, with every one before it.
    pub(crate) const fn durable(&self) -> Step {
        self.durable
    }

    /// The last step that is appended.
    pub(crate) fn appended(&self) -> Step {
        self.on_the_way.back().map_or(self.durable, |(_, step)| *step)
    }

    /// Whether no frame waits for a segment and no step for the disk.
    #[must_use]
    pub(crate) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.on_the_way.is_empty()
    }

    /// Frames that wait for a segment.
    #[must_use]
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Whether a batch found no room on the disk, and waits to be written again.
    #[must_use]
    pub(crate) fn is_blocked(&self) -> bool {
        self.journal.is_blocked()
    }

    /// Whether the disk has no room for the reserve.
    #[must_use]
    pub(crate) fn is_full(&self) -> bool {
        matches!(self.journal.space(), Space::Full { .. })
    }

    /// Marks the clean stop as the very last frame.
    ///
    /// # Errors
    /// As [`AppendError`] says.
    pub(crate) fn append_clean_stop(&mut self) -> Result<(), AppendError> {
        self.journal.append_clean_stop().map(drop)
    }
}

/// Where a frame lies, as the engine keeps it.
pub(crate) const fn place_of(location: &Location) -> FramePlace {
    FramePlace { segment: location.segment.0, offset: location.offset, length: location.length }
}
