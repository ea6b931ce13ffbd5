//! The step under way with its records and effects, and the tasks and timers that wait for their turn.

pub(crate) mod budget;
pub(crate) mod output;

use crate::admin::Response;
use crate::channel::reader::ReaderKey;
use crate::command::{ConnId, ConsumerKey, LinkNo, ProducerKey};
use crate::effect::{Effect, Step};
use crate::scheduler::output::{Output, StepBytes};
use crate::state::LinkKey;
pub(crate) use postroad_model::hash::mix;
use postroad_model::id::{JobKey, JoinKey, ObjectKey, StoreKey, StoreUid, WallMs};
use postroad_model::refusal::Refusal;
use postroad_record::Encoder;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Bytes from which on nothing more is begun in a step: messages that first go to disk now are in it, and a frame of the
/// journal has its limit.
const LONG_STEP: usize = 1024 * 1024;

/// The two times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Milliseconds since 1970, by the system clock. It can step in both directions.
    pub wall: WallMs,
    /// Milliseconds since some start, never jumping; for delays.
    pub mono: u64,
}

/// Work between stores, a bounded piece at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Task {
    /// Deliver from a queue.
    Dispatch(StoreKey),
    /// Offer new events of a channel.
    FanOut(StoreKey),
    /// Send to a reader behind.
    Feed(ReaderKey),
    /// Forward over a join.
    Join(JoinKey),
    /// Remove what nobody needs.
    Trim(StoreKey),
    /// Remove what expired.
    Expire(StoreKey),
    /// Remove what is above the capacity.
    Evict(StoreKey),
    /// Delete a temporary queue whose life is over.
    Reap(StoreKey),
    /// End a durable subscription whose time is over.
    Lapse(ObjectKey),
    /// Applies the limits of a subscription.
    Limit(ObjectKey),
    /// Begin the time of the durable subscriptions whose consumers went with the broker.
    LapseAll,
    /// Moves message groups of a queue.
    Rebalance(StoreKey),
    /// Wakes the joins and links whose messages a queue has refused for their required copies.
    RetryCopies(StoreKey),
    /// Make delayed messages deliverable.
    Undelay(StoreKey),
    /// Make events of messages whose delivery time has come.
    Due(StoreKey),
    /// Send to a browser.
    Browse(ConsumerKey),
    /// Let the next part of a composite consumer deliver.
    EndTurn(ConsumerKey),
    /// Try blocked dead letters again.
    Unblock(StoreKey),
    /// Give credit to the publishers of a store that waited.
    Release(StoreKey),
    /// Do a piece of a purge or of a deletion.
    Job(JobKey),
    /// Count what named objects owe.
    BacklogCount(u64),
    /// Carry out an operator's request again, when the messages that it wanted to look at are in memory. It is never queued.
    Request(u64),
    /// Open routes for a new queue that has consumers at other brokers.
    PlanRoutes(StoreKey),
    /// Copy the live messages of almost empty segments.
    Compact,
    /// Write the paged messages of a handover, which have been read back.
    Carry,
    /// Write messages that are in memory only, where they take too much of it.
    Spill,
    /// Measure the memory of the indexes again, while it is short.
    MeasureIndexes,
    /// Call a neighbour, hang up, or attach what a link carries.
    Link(LinkKey),
    /// Tell neighbours what is new, and follow what they told.
    Talk,
    /// Roll back transactions that nobody uses.
    EndIdle,
    /// Begin a turn, at whose end a consumer may get the memory for a large message.
    DeliveryMemory,
    /// Send the reports that are due.
    Report,
    /// Apply rules to dead letters.
    ApplyRules,
    /// Delete queues that first use made, and that nobody uses any more.
    DeleteUnused,
    /// Publish wills and end sessions of MQTT clients that did not come back.
    Sessions,
    /// Forget the steps of the system clock that no message has seen.
    ClockSteps,
    /// Removes the records of redelivery delays that have ended.
    ForgetDelays,
    /// Go through what waits for a broker that is retired.
    Retire,
    /// Delete the subscriptions that were kept for a backlog which is gone.
    Leftovers,
    /// Give destinations the settings of changed policies and defaults.
    ApplyPolicies,
    /// Give credit to a producer that waited for a full queue.
    Replenish(ProducerKey),
    /// Write the pending trigger messages of a queue.
    Trigger(StoreKey),
}

impl Task {
    /// The store that it is about, if it is about one alone.
    pub(crate) const fn store(self) -> Option<StoreKey> {
        match self {
            Self::Dispatch(store)
            | Self::FanOut(store)
            | Self::Trim(store)
            | Self::Expire(store)
            | Self::Evict(store)
            | Self::Reap(store)
            | Self::Undelay(store)
            | Self::Rebalance(store)
            | Self::RetryCopies(store)
            | Self::Due(store)
            | Self::Unblock(store)
            | Self::Release(store)
            | Self::Trigger(store)
            | Self::PlanRoutes(store) => Some(store),
            Self::Feed(_)
            | Self::Join(_)
            | Self::Browse(_)
            | Self::EndTurn(_)
            | Self::Job(_)
            | Self::BacklogCount(_)
            | Self::Lapse(_)
            | Self::Limit(_)
            | Self::LapseAll
            | Self::DeleteUnused
            | Self::Request(_)
            | Self::Compact
            | Self::Carry
            | Self::Spill
            | Self::MeasureIndexes
            | Self::Link(_)
            | Self::Talk
            | Self::EndIdle
            | Self::DeliveryMemory
            | Self::Report
            | Self::ApplyRules
            | Self::Sessions
            | Self::ClockSteps
            | Self::ApplyPolicies
            | Self::Replenish(_)
            | Self::ForgetDelays
            | Self::Leftovers
            | Self::Retire => None,
        }
    }
}

/// The step under way, the tasks that wait, and the timers.
#[derive(Debug)]
pub(crate) struct Work {
    /// The time was told before.
    pub(crate) knows_time: bool,
    /// The recorded redelivery delays, by their end.
    pub(crate) delay_ends: BTreeSet<crate::client::delays::DelayEnd>,
    /// True while records of the journal are read back.
    pub(crate) replaying: bool,
    /// The accesses of the audited requests that have no answer yet, by reply.
    pub(crate) audited: BTreeMap<u64, crate::admin::Access>,
    entropy: Entropy,
    pub(crate) tasks: VecDeque<Task>,
    /// Tasks that have used up what a turn may look at. They go on once in each round of the others.
    pub(crate) costly: VecDeque<Task>,
    /// Tasks that are left of the round that follows costly work.
    pub(crate) round: usize,
    /// The reads for which the first costly task has kept its place.
    pub(crate) costly_reads: usize,
    /// The tasks of both kinds.
    pub(crate) queued: BTreeSet<Task>,
    pub(crate) wall_timers: BTreeSet<(WallMs, Task)>,
    pub(crate) mono_timers: BTreeSet<(u64, Task)>,
    /// The timers of tasks that have one at most.
    single_timers: BTreeMap<Task, u64>,
    /// The last step that is durable.
    pub(crate) durable: Step,
    /// Tasks that wait until more is durable.
    syncing: BTreeSet<Task>,
    /// Records of the step under way, encoded.
    pub(crate) pending: Vec<u8>,
    pub(crate) encoder: Encoder,
    pub(crate) last_step: Step,
    /// The latest step that may have created or changed something that clients attach to.
    pub(crate) last_definition: Step,
    /// The step under way is one transaction's, and is not cut.
    whole: bool,
    pub(crate) out: Output,
}

impl Work {
    /// Nothing to do yet.
    pub(crate) fn new(seed: [u8; 16]) -> Self {
        Self {
            knows_time: false,
            delay_ends: BTreeSet::new(),
            replaying: false,
            audited: BTreeMap::new(),
            entropy: Entropy::new(seed),
            tasks: VecDeque::new(),
            costly: VecDeque::new(),
            round: 0,
            costly_reads: 0,
            queued: BTreeSet::new(),
            wall_timers: BTreeSet::new(),
            mono_timers: BTreeSet::new(),
            single_timers: BTreeMap::new(),
            durable: Step(0),
            syncing: BTreeSet::new(),
            pending: Vec::new(),
            encoder: Encoder::default(),
            last_step: Step(0),
            last_definition: Step(0),
            whole: false,
            out: Output::default(),
        }
    }

    /// Puts a task into the queue, once.
    pub(crate) fn schedule(&mut self, task: Task) {
        // Most often the message before has just scheduled it.
        let is_latest = self.tasks.back() == Some(&task);
        if !is_latest && !self.replaying && self.queued.insert(task) {
            self.tasks.push_back(task);
        }
    }

    /// Puts a task behind the costly ones, also if it has just scheduled itself.
    pub(crate) fn put_off(&mut self, task: Task) {
        if !self.queued.insert(task)
            && let Some(at) = self.tasks.iter().rposition(|other| *other == task)
        {
            self.tasks.remove(at);
        }
        self.costly.push_back(task);
    }

    /// Makes a task the first of the costly ones, also if it is queued.
    pub(crate) fn put_first(&mut self, task: Task) {
        if !self.queued.insert(task) {
            self.tasks.retain(|other| *other != task);
            self.costly.retain(|other| *other != task);
        }
        self.costly.push_front(task);
    }

    /// Schedules a task for a monotonic time in milliseconds.
    pub(crate) fn wake_at(&mut self, mono: u64, task: Task) {
        self.mono_timers.insert((mono, task));
    }

    /// As [`Self::wake_at`], for a task that sets its timer again when it has run too early. It has one timer, the earliest:
    /// else each would breed further ones.
    pub(crate) fn wake_by(&mut self, mono: u64, task: Task) {
        if self.single_timers.get(&task).is_none_or(|at| mono < *at) {
            self.end_timer(task);
            self.single_timers.insert(task, mono);
            self.wake_at(mono, task);
        }
    }

    /// Removes the timer that [`Self::wake_by`] has set for a task.
    pub(crate) fn end_timer(&mut self, task: Task) {
        if let Some(at) = self.single_timers.remove(&task) {
            self.mono_timers.remove(&(at, task));
        }
    }

    /// Schedules the tasks whose monotonic time has come.
    pub(crate) fn ring(&mut self, now: u64) {
        while let Some(&(at, task)) = self.mono_timers.first().filter(|&&(at, _)| at <= now) {
            self.mono_timers.pop_first();
            if self.single_timers.get(&task) == Some(&at) {
                self.single_timers.remove(&task);
            }
            self.schedule(task);
        }
    }

    /// Schedules a task for a wall-clock time in milliseconds, in place of the time `before`. Clients choose these times, and
    /// timers that stayed would add up for years.
    pub(crate) fn move_wall_timer(&mut self, task: Task, before: WallMs, wall: WallMs) {
        self.end_wall_timer(task, before);
        self.wall_timers.insert((wall, task));
    }

    /// Whether a timer for a wall-clock time has yet to ring. The time does not say so, because the clock may have gone back since.
    pub(crate) fn has_wall_timer(&self, task: Task, wall: WallMs) -> bool {
        self.wall_timers.contains(&(wall, task))
    }

    /// Removes the timer of a task for a wall-clock time, if there is one.
    pub(crate) fn end_wall_timer(&mut self, task: Task, wall: WallMs) {
        self.wall_timers.remove(&(wall, task));
    }

    /// Schedules a task for when further steps are durable.
    pub(crate) fn wake_when_durable(&mut self, task: Task) {
        self.syncing.insert(task);
    }

    /// Whether a task waits until further steps are durable.
    pub(crate) fn awaits_sync(&self) -> bool {
        !self.syncing.is_empty()
    }

    /// Every step up to this one is durable.
    pub(crate) fn became_durable(&mut self, step: Step) {
        if step > self.durable {
            self.durable = step;
            std::mem::take(&mut self.syncing).into_iter().for_each(|task| self.schedule(task));
        }
    }

    /// The step that whatever happens now must wait for: the one under way if it has records.
    pub(crate) fn step_under_way(&self) -> Step {
        if self.pending.is_empty() { Step(0) } else { Step(self.last_step.0 + 1) }
    }

    /// The latest step that has records, under way or done.
    pub(crate) fn latest_step(&self) -> Step {
        Step(self.last_step.0 + u64::from(!self.pending.is_empty()))
    }

    /// The step that must be durable before a client builds on the queue or subscription that it has just attached to. The
    /// acknowledgements of earlier consumers are no part of that.
    pub(crate) fn step_for_attach(&self) -> Step {
        self.last_definition.max(self.step_under_way())
    }

    /// Answers an operator, who is shown nothing that a crash could take back.
    pub(crate) fn answer_operator(&mut self, reply: u64, result: Result<Response, Refusal>) {
        let result = match self.audited.remove(&reply) {
            Some(access) => result.map(|response| Response::Audited(Box::new((access, response)))),
            None => result,
        };
        self.emit(self.latest_step(), Effect::AdminReply { reply, result: Box::new(result) });
    }

    /// Asks for something outside, to be done once `after` is durable.
    pub(crate) fn emit(&mut self, after: Step, effect: Effect) {
        self.out.effects.push((after, effect));
    }

    /// Tells a producer that a delivery was taken, with the one before where that comes from the same turn: what a turn
    /// makes durable becomes so together.
    pub(crate) fn emit_accepted(&mut self, after: Step, conn: ConnId, link: LinkNo, tag: u64) {
        self.out.accept(after, conn, link, (tag, tag));
    }

    /// Whether the step under way is so large that a piece of work ends, and goes on in its next turn.
    pub(crate) const fn is_step_long(&self) -> bool {
        self.pending.len() >= LONG_STEP
    }

    /// Whether the step under way, which could not be cut, is so large that it takes no message that need not be in it.
    pub(crate) const fn is_step_full(&self) -> bool {
        self.pending.len() >= 32 * LONG_STEP
    }

    /// Ends the step under way if it is large, between two things of a command that may take place without each other.
    pub(crate) fn end_long_step(&mut self) {
        if self.is_step_long() && !self.whole {
            self.commit();
        }
    }

    /// Begins a step that is not cut, however large it becomes. Work done before gets a step of its own if it was
    /// much.
    pub(crate) fn begin_whole_step(&mut self) {
        self.end_long_step();
        self.whole = true;
    }

    /// Ends a step that could not be cut.
    pub(crate) const fn end_whole_step(&mut self) {
        self.whole = false;
    }

    /// The latest step that is done.
    pub(crate) const fn step_done(&self) -> Step {
        self.last_step
    }

    /// The step that whatever happens now must wait for, where a command may have ended some since `before` was done.
    pub(crate) fn step_since(&self, before: Step) -> Step {
        if self.last_step > before { self.latest_step() } else { self.step_under_way() }
    }

    /// Ends the step under way.
    pub(crate) fn commit(&mut self) {
        if self.pending.is_empty() {
            return;
        }
        self.last_step = Step(self.last_step.0 + 1);
        let next = self.out.buffer();
        let payload = std::mem::replace(&mut self.pending, next);
        self.out.steps.push(StepBytes { step: self.last_step, payload });
    }

    /// Fresh randomness for an identity.
    pub(crate) fn new_uid(&mut self) -> StoreUid {
        StoreUid(self.entropy.next())
    }

    /// Refuses what a link asked for.
    pub(crate) fn refuse_link(&mut self, conn: ConnId, link: LinkNo, refusal: Refusal) {
        self.emit(Step(0), Effect::LinkRefused { conn, link, refusal });
    }
}

/// A stream of identities drawn from the randomness of one start.
#[derive(Debug)]
struct Entropy {
    seed: [u8; 16],
    drawn: u64,
}

impl Entropy {
    const fn new(seed: [u8; 16]) -> Self {
        Self { seed, drawn: 0 }
    }

    fn next(&mut self) -> [u8; 16] {
        self.drawn += 1;
        // The seed is what makes it unique among starts; the counter what makes it unique within one.
        let low = mix(u64::from_le_bytes(half(&self.seed, 0)) ^ self.drawn);
        let high = mix(u64::from_le_bytes(half(&self.seed, 8)) ^ low);
        let mut uid = [0; 16];
        uid[..8].copy_from_slice(&low.to_le_bytes());
        uid[8..].copy_from_slice(&high.to_le_bytes());
        uid
    }
}

fn half(seed: &[u8; 16], from: usize) -> [u8; 8] {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&seed[from..from + 8]);
    bytes
}
