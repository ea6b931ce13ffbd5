//! The turn: what came in goes through the engine, its steps into the journal, its effects to those they are for once
//! they may be told.

use crate::driven::Driven;
use crate::log::{Log, Members};
use crate::member::replica::Replica;
use crate::outbox::{Dial, Outbox, Reply};
use postroad_cluster::{Deposed, Group, TooOld};
use postroad_engine::admin::{Request, Response};
use postroad_engine::{
    Command, ConnId, Effect, Engine, Loaded, Now, Output, RemoteRequest, Step, StepBytes, Wanted,
};
use postroad_journal::{AppendError, Batch, Checkpoint, Error, FreeError, Journal, Lsn};
use postroad_model::refusal::Refusal;

/// Pieces of waiting work done at once when the last connections are gone.
const TASKS_AT_THE_END: usize = 64;

/// Bytes of a checkpoint that are appended at once while clients are served.
const CHECKPOINT_AT_ONCE: u64 = 512 << 10;

/// Steps that are appended before their turn is over.
const EARLY_STEPS: usize = 48;

/// Why a broker must end.
#[derive(Debug, thiserror::Error)]
pub enum DurableError {
    /// A write or sync failed before: what is promised from here on can't be kept.
    #[error(transparent)]
    Journal(#[from] Error),
    /// A frame that the journal can't take. A step has one large message at most, and some 32 MiB besides, which a frame
    /// holds; nothing is appended after the clean stop; so this is a fault of the program.
    #[error("failed to append a journal frame: {0}")]
    Frame(AppendError),
    /// Another member of the cluster leads: what was decided here and is not safe may be gone.
    #[error("another member is now the cluster leader")]
    Deposed,
    /// A leader wrote an entry that this version can't read.
    #[error("this version of Postroad can't read entry {0} of the cluster log")]
    Entry(u64),
    /// A step in an entry of the cluster's log can't be applied.
    #[error("this version of Postroad can't read entry {0} of the cluster log: {1}")]
    Step(u64, postroad_engine::ReplayError),
    /// The cluster writes records that this version can't read.
    #[error(transparent)]
    Level(#[from] TooOld),
}

impl From<Deposed> for DurableError {
    fn from(_: Deposed) -> Self {
        Self::Deposed
    }
}

/// How the end of the log was marked.
#[derive(Debug)]
pub enum StopMark {
    /// As a clean stop: the next start knows that nothing is missing.
    Clean,
    /// Not at all, because so many frames found no room: the next start must not trust that nothing is missing.
    NoRoom(usize),
    /// Not at all: there is no room for the mark itself. Then the next start renews the stores' identities, which is
    /// always right.
    Unmarked(AppendError),
}

/// Engine and journal, and the effects that wait between them. `R` is what the owner keeps for a connection.
#[derive(Debug)]
pub struct DurableEngine<R> {
    pub(crate) engine: Driven,
    pub(crate) log: Log,
    /// The part in a group, of a member of a cluster that leads.
    pub(crate) replica: Option<Box<Replica>>,
    /// Why this can't go on, for the next [`Self::flush`].
    failure: Option<DurableError>,
    pub(crate) outbox: Outbox<R>,
    /// The latest step for which [`Self::take_urgency`] has asked for a sync.
    hurried: Step,
    next_reply: u64,
    checkpoints: u64,
    /// The next turn encodes more of a checkpoint.
    is_drafting: bool,
    /// The draft is also needed for a copy of the state.
    pub(crate) is_copying: bool,
    /// Nothing is moved any more: the end is near.
    ending: bool,
    /// Reused from turn to turn.
    pub(crate) out: Output,
}

impl<R> DurableEngine<R> {
    pub(crate) fn new(engine: Driven, journal: Journal, read: u64, checkpoint_every: u64) -> Self {
        Self::over(engine, Log::new(journal, read, checkpoint_every), None)
    }

    /// The engine of a member of a cluster that begins to lead.
    pub(crate) fn of_member(engine: Driven, log: Log, replica: Replica) -> Self {
        Self::over(engine, log, Some(Box::new(replica)))
    }

    fn over(engine: Driven, log: Log, replica: Option<Box<Replica>>) -> Self {
        Self {
            engine,
            log,
            replica,
            failure: None,
            outbox: Outbox::default(),
            hurried: Step(0),
            next_reply: 1,
            checkpoints: 0,
            is_drafting: false,
            is_copying: false,
            ending: false,
            out: Output::default(),
        }
    }

    // ---- what comes in ----

    /// A connection wants its effects. Its number is one of [`ConnIds`](crate::ConnIds).
    pub fn register(&mut self, conn: ConnId, route: R) {
        self.outbox.register(conn, route);
    }

    /// A connection is over: what waits for it is dropped, what it held goes back.
    pub fn unregister(&mut self, now: Now, conn: ConnId) {
        self.outbox.unregister(conn);
        self.engine.handle(now, Command::Disconnect { conn });
    }

    /// As [`Engine::begin_stop`].
    pub fn begin_stop(&mut self) {
        self.engine.begin_stop();
    }

    /// As [`Engine::must_wait`].
    #[inline]
    pub fn must_wait(&mut self, now: Now, command: &Command) -> bool {
        self.engine.must_wait(now, command)
    }

    /// Handles a command of a connection.
    pub fn handle(&mut self, now: Now, command: Command) {
        self.engine.handle(now, command);
    }

    /// As [`Engine::migrate`].
    pub fn migrate(&mut self, has_activemq_dialect: bool) -> Vec<postroad_engine::Migration> {
        let mut done = Vec::new();
        self.engine.each(|engine| done = engine.migrate(has_activemq_dialect));
        done
    }

    /// Asks on behalf of an operator; gives the number of the [`Reply`] to come.
    pub fn ask(&mut self, now: Now, request: Box<Request>) -> u64 {
        let reply = self.next_reply;
        self.next_reply += 1;
        if let Some(replica) = self.replica.as_mut().filter(|_| request.is_inquiry()) {
            replica.inquiries.insert(reply);
        }
        self.engine.handle(now, Command::Admin { reply, request });
        reply
    }

    /// Appends the steps of this turn so far, if they are many: their bytes are still in the processor's cache, and their buffers
    /// serve the next steps.
    ///
    /// # Errors
    /// As [`Self::flush`].
    pub fn append_early(&mut self) -> Result<(), DurableError> {
        if self.replica.is_none() && self.engine.engine().steps_waiting() >= EARLY_STEPS {
            self.flush()
        } else {
            Ok(())
        }
    }

    /// Does up to `budget` pieces of waiting work; whether more is waiting.
    pub fn run(&mut self, now: Now, budget: usize) -> bool {
        self.engine.run(now, budget)
    }

    // ---- the end of a turn ----

    /// Ends a turn: its steps are appended as far as there is room, a checkpoint behind them if one is due, and its effects
    /// wait or are ready.
    ///
    /// # Errors
    /// If the journal has failed; the broker must end.
    pub fn flush(&mut self) -> Result<(), DurableError> {
        self.flush_seen(|_| ())
    }

    /// As [`Self::flush`], and shows each step before it is appended. For a simulator, which compares them with what comes
    /// back, and may damage them on purpose.
    ///
    /// # Errors
    /// As [`Self::flush`].
    pub fn flush_seen(&mut self, see: impl FnMut(&mut StepBytes)) -> Result<(), DurableError> {
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        self.engine.take_output(&mut self.out);
        self.out.steps.iter_mut().for_each(see);
        if let Some(last) = self.out.steps.last() {
            self.outbox.begin_turn(last.step);
        }
        let mut steps = std::mem::take(&mut self.out.steps);
        match &mut self.replica {
            None => self.append(steps.drain(..))?,
            Some(replica) => {
                replica.propose(std::mem::take(&mut steps))?;
                self.follow_group()?;
            }
        }
        self.out.steps = steps;
        self.is_drafting = false;
        if self.engine.engine().has_exceeded_disk_room() {
            self.log.note_exceeded_room()?;
        }
        self.engine.set_disk_room(self.log.disk_room());
        self.reclaim_space(false);
        if !self.ending && self.log.wants_checkpoint(self.engine.engine().live_segments()) {
            self.checkpoint()?;
        } else if self.log.waiting() == 0 && !self.is_copying {
            self.engine.drop_draft();
        }
        for (after, effect) in self.out.effects.drain(..) {
            self.outbox.take(after, effect);
        }
        Ok(())
    }

    /// Encodes more of the state, and writes it into the journal once it is whole, so that what lies before can be freed and a start
    /// has little to read. On a full disk only if all of it fits.
    fn checkpoint(&mut self) -> Result<(), DurableError> {
        if self.replica.as_ref().is_some_and(|replica| replica.group.is_changing()) {
            // The members are part of the state, and who they are is open.
            return Ok(());
        }
        let Some(snapshot) = self.engine.draft_checkpoint() else {
            self.is_drafting = true;
            return Ok(());
        };
        let behind = match &mut self.replica {
            Some(replica) => replica.behind_checkpoint(replica.group.end(), &self.log)?,
            None => Vec::new(),
        };
        if !self.log.has_room_for(&snapshot, &behind, self.engine.engine()) {
            return Ok(());
        }
        self.checkpoints += 1;
        if let Some(replica) = &mut self.replica {
            replica.checkpoint_waits(replica.group.end());
            self.log.next_checkpoint_is_unsafe();
            self.engine.each(Engine::tell_swept);
            self.engine.each(|engine| engine.tell_counts(&snapshot));
        }
        let needed = self.engine.engine().live_segments().keys().copied().collect();
        let at_once = if self.ending { u64::MAX } else { CHECKPOINT_AT_ONCE };
        self.log.append_checkpoint(snapshot, behind, needed, at_once)
    }

    /// Takes the frames that were appended since the last call: to be written and synced, in the order in which they
    /// were taken.
    pub fn take_batch(&mut self) -> Option<Batch> {
        self.log.take_batch()
    }

    /// Whether somebody has begun to wait for the batches taken so far. Nobody waits for an acknowledgement that asks for no
    /// confirmation.
    pub fn take_urgency(&mut self) -> bool {
        let (awaited, appended) = (self.outbox.awaited(), self.log.appended());
        let is_urgent = awaited > self.hurried || self.engine().awaits_sync();
        if is_urgent {
            self.hurried = appended;
        }
        is_urgent
    }

    /// Hands out the effects that may be performed, a list for each connection, in order.
    pub fn send_ready(&mut self, send: impl FnMut(ConnId, &R, Vec<Effect>)) {
        // Effects about messages of an earlier leader wait for no step, but a synchronous standby may lack those messages.
        if self.replica.as_ref().is_none_or(|replica| replica.group.confirmable() >= replica.inherited) {
            self.outbox.send_ready(send);
        }
    }

    /// The next answer that an operator may be given.
    pub fn take_reply(&mut self) -> Option<Reply> {
        let Some(replica) = self.replica.as_mut().filter(|replica| !replica.inquiries.is_empty()) else {
            return self.outbox.take_reply();
        };
        let reply = self.outbox.take_reply().or_else(|| {
            let safe = replica.last_step_awaiting_standby()?;
            self.outbox.take_waiting_reply(safe, |number| replica.inquiries.contains(&number))
        })?;
        replica.inquiries.remove(&reply.number);
        Some(reply)
    }

    /// An answer that was flushed, also if a crash could take back what it says. For a start, while nobody is served, and
    /// for questions that change nothing; `None` if the engine has not answered yet.
    pub fn take_reply_early(&mut self, number: u64) -> Option<Result<Response, Refusal>> {
        let reply = self.outbox.take_reply_early(number)?;
        if let Some(replica) = &mut self.replica {
            replica.inquiries.remove(&number);
        }
        Some(reply.result)
    }

    // ---- what happened to the journal ----

    /// Every frame up to `lsn` is durable: what waited for it is ready.
    pub fn became_durable(&mut self, lsn: Lsn) {
        let durable = self.log.became_durable(lsn);
        self.engine.became_durable(durable);
        if self.replica.is_none() {
            self.outbox.release(durable);
        } else if let Err(error) = self.follow_group() {
            self.failure.get_or_insert(error);
        }
    }

    /// The messages that are to be read from the journal, in any order; what came of it goes to [`Self::loaded`].
    pub fn take_loads(&mut self) -> Vec<Wanted> {
        self.outbox.take_loads()
    }

    /// The neighbour brokers that are to be called. What comes of a call is told by `Command::Link` on its connection, or by
    /// `Command::CallFailed`.
    pub fn take_dials(&mut self) -> Vec<Dial> {
        self.outbox.take_dials()
    }

    /// Takes the requests of operators at other brokers; `Request::AnswerBroker` tells the answer.
    pub fn take_remote(&mut self) -> Vec<RemoteRequest> {
        self.outbox.take_remote()
    }

    /// Messages were read, or can't be.
    pub fn loaded(&mut self, now: Now, loaded: Vec<Loaded>) {
        self.engine.handle(now, Command::Loaded { loaded });
    }

    /// A segment became ready: what found no room is appended.
    ///
    /// # Errors
    /// As [`Self::flush`].
    pub fn space(&mut self) -> Result<(), DurableError> {
        self.append(std::iter::empty())?;
        self.follow_group()
    }

    /// Appends steps behind those that wait, as far as there is room. The engine hears where each lies, and gets its buffer
    /// back with the next turn.
    fn append(&mut self, steps: impl Iterator<Item = StepBytes>) -> Result<(), DurableError> {
        let Self { engine, log, out, .. } = self;
        log.append(steps, |step, place| {
            engine.placed(step.step, place);
            out.reuse(step.payload);
        })?;
        self.tell_disk_full();
        Ok(())
    }

    /// Tells the engine whether publishers are to be refused.
    pub(crate) fn tell_disk_full(&mut self) {
        self.engine.set_disk_full(self.log.is_full() || self.members() == Members::TooManyFull);
    }

    /// A member with a full disk holds publishers back if the cluster depends on it, or if the leader's disk is nearly full, too.
    /// Equal disks never fill at the same moment, and the first of them must not use up its reserve.
    fn members(&self) -> Members {
        match self.group() {
            None => Members::None,
            Some(group) if group.lacks_room() => Members::TooManyFull,
            Some(group) if !group.has_full_member() => Members::HaveRoom,
            Some(_) if self.log.is_nearly_full() => Members::TooManyFull,
            Some(_) => Members::SomeFull,
        }
    }

    /// The disk has no room for another segment: frames that waited for the reserve may use it now. The next [`Self::flush`]
    /// reports a failure.
    pub fn no_space(&mut self) {
        if let Err(error) = self.space() {
            self.failure.get_or_insert(error);
        }
    }

    /// Keeps the reserve at the size that the state needs, and starts the compaction that is due.
    fn reclaim_space(&mut self, is_after_checkpoint: bool) {
        if self.ending {
            return;
        }
        let members = self.members();
        let is_member_short = self.log.note_room_of_members(self.group().and_then(Group::least_room));
        if self.log.review_space(self.engine.engine(), members) || is_member_short {
            self.engine.each(Engine::stop_compaction);
            self.tell_disk_full();
        }
        let segments = self.log.segments_to_compact(self.engine.engine(), members, is_after_checkpoint);
        if !segments.is_empty() {
            let piece = self.log.compaction_piece();
            self.engine.each(|engine| engine.clear_segments(segments.clone(), piece));
        }
    }

    /// A checkpoint is complete. Says how many segments that frees. What keeps others from being freed is written again
    /// bit by bit, where it is little.
    ///
    /// # Errors
    /// If the journal knows of no such checkpoint.
    pub fn checkpointed(&mut self, checkpoint: Checkpoint) -> Result<usize, FreeError> {
        // This may come before the news that its last frame is durable, which another thread brings. Messages that were moved
        // before it would then seem to lie where they were, and the segment where they are would be freed.
        self.became_durable(checkpoint.last);
        let freed = self.log.checkpointed(checkpoint, self.engine.engine().live_segments())?;
        self.reclaim_space(true);
        Ok(freed)
    }

    /// Frees what a start found that nothing needs any more. Says how many segments that were.
    ///
    /// # Errors
    /// As [`Self::checkpointed`].
    pub(crate) fn free_unneeded(&mut self) -> Result<usize, FreeError> {
        self.log.free_unneeded(self.engine.engine().live_segments())
    }

    // ---- the end ----

    /// Takes leave of every connection that is still there: what they held goes back, and that is flushed.
    ///
    /// # Errors
    /// As [`Self::flush`].
    pub fn unregister_all(&mut self, now: Now) -> Result<(), DurableError> {
        for conn in self.outbox.ids() {
            self.unregister(now, conn);
        }
        while self.engine.run(now, TASKS_AT_THE_END) {}
        self.flush()
    }

    /// Everything is on disk and the end is near: begins a checkpoint, if the next start would have much to read without it;
    /// once, however often it is called. Wait until [`Self::is_checkpointing`] is false before [`Self::stop`]: one that is
    /// completed behind the mark of a clean stop makes the mark void.
    ///
    /// # Errors
    /// As [`Self::flush`].
    pub fn checkpoint_at_end(&mut self) -> Result<(), DurableError> {
        let again = std::mem::replace(&mut self.ending, true);
        self.is_drafting = !again && self.log.wants_last_checkpoint();
        while std::mem::take(&mut self.is_drafting) {
            self.checkpoint()?;
        }
        Ok(())
    }

    /// Whether a checkpoint was begun that is not complete yet.
    #[must_use]
    pub const fn is_checkpointing(&self) -> bool {
        self.log.is_completing()
    }

    /// Marks the end of the log, after which nothing is appended; the last batch is to be taken, written and synced. Where
    /// steps found no room there is no clean stop; a checkpoint that found none is given up. `see` is shown each step that the
    /// engine still makes.
    ///
    /// # Errors
    /// As [`Self::flush`].
    pub fn stop(&mut self, see: impl FnMut(&mut StepBytes)) -> Result<StopMark, DurableError> {
        self.ending = true;
        self.log.give_up_checkpoint();
        self.engine.each(Engine::prepare_stop);
        self.flush_seen(see)?;
        Ok(match self.log.waiting() {
            0 => self.log.append_clean_stop().map_or_else(StopMark::Unmarked, |()| StopMark::Clean),
            frames => StopMark::NoRoom(frames),
        })
    }

    // ---- questions ----

    /// The engine, to look at.
    #[must_use]
    pub const fn engine(&self) -> &Engine {
        self.engine.engine()
    }

    /// The first difference between the engine and its twin ([`Setup::twin`](crate::Setup)).
    #[must_use]
    pub fn difference(&self) -> Option<&str> {
        self.engine.difference()
    }

    /// Checkpoints that were begun since the start.
    #[must_use]
    pub const fn checkpoints(&self) -> u64 {
        self.checkpoints
    }

    /// The monotonic time at which [`Self::run`] is to be called next, if nothing else happens before.
    #[must_use]
    pub fn next_deadline(&self) -> Option<u64> {
        if self.has_encoding_work() { Some(0) } else { self.engine.engine().next_deadline() }
    }

    /// Whether the next turn goes on with a checkpoint or a copy of the state.
    #[must_use]
    pub const fn has_encoding_work(&self) -> bool {
        self.is_drafting || self.is_copying || self.log.is_pausing()
    }

    /// Connections that are registered.
    #[must_use]
    pub const fn connections(&self) -> usize {
        self.outbox.open()
    }

    /// The last step of this life that is durable, with every one before it.
    #[must_use]
    pub const fn durable(&self) -> Step {
        self.log.durable()
    }

    /// Whether everything that was flushed is durable, and so nothing waits.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.log.is_idle()
    }

    /// The last step whose effects may be handed out.
    #[must_use]
    pub const fn confirmed(&self) -> Step {
        self.outbox.released()
    }

    /// Whether the disk has no room for the reserve, so that publishers are refused.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.log.is_full()
    }

    /// Whether frames can't be appended or written because the disk is full.
    #[must_use]
    pub fn is_stuck(&self) -> bool {
        (self.log.waiting() > 0 && self.log.is_full()) || self.log.is_blocked()
    }
}
