//! Delayed delivery: messages that wait for their time beside the events of their store, without an event id (QU-8, QU-9).
//!
//! They are accepted once they are on disk, as others are. When its time comes a message becomes an event as if it were
//! published then, in one step with the record that takes it out of those that wait: so no reader can be past it.

use crate::access::Subject;
use crate::admin::{JobId, StoreKind};
use crate::broker::Broker;
use crate::collections::ranges::push_id;
use crate::hooks;
use crate::ingest::checks::check_put;
use crate::ingest::client::Sent;
use crate::ingest::event::{Entry, Facts};
use crate::ingest::{Body, Candidate, Source};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::capacity::component;
use crate::store::dead_letter::Cause;
use crate::store::{Store, repeat};
use postroad_model::annotations::Repeat;
use postroad_model::definition::{Definition, Right};
use postroad_model::id::{BodyId, StoreKey, StoreUid, WallMs};
use postroad_model::message::Incoming;
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{ClockSteps, Extra, Feedback, IdRange, Record, StoredEvent, Unscheduling};
use postroad_store::checkpoint::{Sink, TrackedMap};
use postroad_store::durations::{Basis, shifted};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Messages that one task makes events of at most.
const DUE_PER_TASK: usize = 256;
/// Messages that are read back together at most, where their properties are needed.
const READ_TOGETHER: usize = 64;
/// Numbers that one durable reservation covers.
const RESERVED_NUMBERS: u64 = 65_536;
/// Milliseconds after which a store that had no room for a repeat is tried again.
const REPEAT_RETRY_MS: u64 = 1_000;
/// Milliseconds after which an expired message that found no room where such go is tried again.
const DEAD_LETTER_RETRY_MS: u64 = 30_000;

/// A message that waits for its delivery time.
#[derive(Clone, Debug)]
pub(crate) struct Scheduled {
    /// When it becomes an event.
    pub due: WallMs,
    /// The event that it becomes. Its id is 0 until then, and its arrival is the time when the message was taken.
    pub event: StoredEvent,
    /// Whether it is on disk.
    pub on_disk: bool,
    /// When it is looked at: when it is due, or before, when its life is over; later, if it could not be dead-lettered then.
    pub at: WallMs,
    /// Its further deliveries.
    pub repeat: Option<Box<Repeat>>,
    due_shift: Shift,
    expiry_shift: Shift,
}

/// The correction of a deadline for the clock's steps since the message was scheduled.
#[derive(Clone, Copy, Debug)]
struct Shift {
    basis: Basis,
    ms: i64,
}

impl Shift {
    const UNKNOWN: Self = Self { basis: Basis::Unknown, ms: 0 };

    /// `bound` is the most that the clock can have stepped forward in all.
    const fn follow_clock(&mut self, by: i64, bound: i64) {
        self.ms = match self.basis {
            Basis::Duration => self.ms.saturating_add(by),
            Basis::Absolute => 0,
            Basis::Unknown => bound,
        };
    }
}

impl Scheduled {
    /// When it becomes an event, by the present clock.
    pub(crate) const fn due_now(&self) -> WallMs {
        self.due.saturating_add_signed(self.due_shift.ms)
    }

    /// When it expires, by the present clock; 0 for never.
    pub(crate) fn expires_now(&self) -> WallMs {
        shifted(self.event.expires, self.expiry_shift.ms)
    }
}

/// The messages of one store that wait, by their numbers.
#[derive(Debug)]
pub(crate) struct Schedule {
    waiting: TrackedMap<u64, Scheduled>,
    by_time: BTreeSet<(WallMs, u64)>,
    /// The number of the next one.
    next: u64,
    /// The number behind the highest that was ever on disk.
    durable_next: u64,
    /// Numbers below this one may be given in memory.
    reserved_below: u64,
    /// The wall-clock time for which there is a timer, 0 if there is none.
    timer: WallMs,
    /// Those from before the latest step of the clock have numbers below this one.
    stepped_below: u64,
}

impl Default for Schedule {
    fn default() -> Self {
        Self {
            waiting: TrackedMap::new(),
            by_time: BTreeSet::new(),
            next: 1,
            durable_next: 1,
            reserved_below: 1,
            timer: 0,
            stepped_below: 0,
        }
    }
}

impl Schedule {
    /// How many there are.
    pub(crate) fn len(&self) -> u64 {
        self.waiting.len() as u64
    }

    /// Whether no message was ever scheduled.
    pub(crate) fn is_new(&self) -> bool {
        self.next == 1 && self.horizon() == 1
    }

    /// The highest number given, 0 if none.
    pub(crate) const fn last_number(&self) -> u64 {
        self.next - 1
    }

    /// The first number that is not given again after a restart.
    pub(crate) fn horizon(&self) -> u64 {
        self.durable_next.max(self.reserved_below)
    }

    /// The number behind the last message on disk.
    pub(crate) const fn durable_next(&self) -> u64 {
        self.durable_next
    }

    /// All of them, by number.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Scheduled)> {
        self.waiting.iter().map(|(&number, scheduled)| (number, scheduled))
    }

    /// Describes the scheduled messages and the numbers that were given, for a checkpoint.
    pub(crate) fn visit(&self, store: StoreKey, sink: &mut Sink<'_>) {
        let below = self.horizon();
        if below > 1 {
            sink.few(|visit| visit(Record::NumbersReserved { store, below }));
        }
        sink.each(&self.waiting, |&number, scheduled, visit| {
            if !scheduled.on_disk {
                return;
            }
            visit(Record::Scheduled { store, number, due: scheduled.due, event: scheduled.event.clone() });
            if let Some(repeat) = scheduled.repeat.clone() {
                visit(Record::Repeats { store, number, repeat });
            }
        });
    }

    /// The one with this number.
    pub(crate) fn get(&self, number: u64) -> Option<&Scheduled> {
        self.waiting.get(&number)
    }

    /// Those behind a time and a number, in the order of their times.
    pub(crate) fn after(&self, place: (WallMs, u64)) -> impl Iterator<Item = (u64, &Scheduled)> {
        let numbers = self.by_time.range(place..).filter(move |found| **found != place);
        numbers.filter_map(|&(_, number)| Some((number, self.waiting.get(&number)?)))
    }

    /// Records of before a restart were read back.
    pub(crate) fn resume(&mut self) {
        self.next = self.next.max(self.horizon());
    }

    /// The system clock has stepped by so many milliseconds.
    pub(crate) fn follow_clock(&mut self, by: i64, steps: &ClockSteps) {
        self.stepped_below = self.next;
        for scheduled in self.waiting.change_all().values_mut() {
            let bound = steps.shift(scheduled.event.arrived);
            scheduled.due_shift.follow_clock(by, bound);
            scheduled.expiry_shift.follow_clock(by, bound);
            scheduled.at = look_at(scheduled.due_now(), scheduled.expires_now());
        }
        self.by_time = self.waiting.iter().map(|(number, scheduled)| (scheduled.at, *number)).collect();
    }

    /// Whether a message from before the latest step of the clock may wait. A repeated one keeps its number, but not its shift.
    pub(crate) fn predates_step(&self) -> bool {
        let mut earlier = self.waiting.range(..self.stepped_below);
        earlier.any(|(_, it)| it.repeat.is_none() || it.due_shift.ms != 0)
    }

    fn note_bases(&mut self, number: u64, due: Basis, expiry: Basis) {
        if let Some(scheduled) = self.waiting.get_mut(&number) {
            scheduled.due_shift.basis = due;
            scheduled.expiry_shift.basis = expiry;
        }
    }

    fn insert(&mut self, number: u64, scheduled: Scheduled) {
        self.next = self.next.max(number.saturating_add(1));
        if scheduled.on_disk {
            self.durable_next = self.durable_next.max(number.saturating_add(1));
        }
        self.by_time.insert((scheduled.at, number));
        self.waiting.insert(number, scheduled);
    }

    fn remove(&mut self, number: u64) -> Option<Scheduled> {
        let gone = self.waiting.remove(&number)?;
        self.by_time.remove(&(gone.at, number));
        Some(gone)
    }

    fn postpone(&mut self, number: u64, at: WallMs) {
        if let Some(mut scheduled) = self.remove(number) {
            scheduled.at = at;
            self.insert(number, scheduled);
        }
    }
}

impl Broker {
    /// Makes events of the messages whose time has come; whether there is more to do.
    pub(crate) fn release_due(&mut self, key: StoreKey) -> bool {
        for _ in 0..DUE_PER_TASK {
            if self.storage.work.is_step_long() {
                break;
            }
            let now = self.storage.state.now.wall;
            let store = &mut self.storage.state.stores[key];
            let schedule = &mut store.schedule;
            if !self.storage.work.has_wall_timer(Task::Due(key), schedule.timer) {
                schedule.timer = 0;
            }
            let Some(&(at, number)) = schedule.by_time.first() else { return false };
            if at > now {
                self.storage.watch_schedule(key, at);
                return false;
            }
            if !self.end_wait(key, number) {
                return false;
            }
        }
        true
    }

    /// Does with a message what its time has come for; false if messages must be read first.
    fn end_wait(&mut self, key: StoreKey, number: u64) -> bool {
        let Some(scheduled) =
            self.storage.state.store(key).and_then(|store| store.schedule.get(number)).cloned()
        else {
            return true;
        };
        let expires = scheduled.expires_now();
        if self.storage.purge_due(key, number) {
            return true;
        }
        if expires != 0 && expires <= self.storage.state.now.wall {
            if self.storage.state.dead_letters_by_keys(key) && !self.read_due(key, scheduled.event.body) {
                return false;
            }
            self.expire_scheduled(key, number, &scheduled);
        } else {
            return self.store_due(key, number, scheduled);
        }
        true
    }

    fn store_due(&mut self, key: StoreKey, number: u64, scheduled: Scheduled) -> bool {
        let target = self
            .storage
            .latest_place(key, scheduled.event.extra.as_ref().and_then(|extra| extra.topic.as_deref()));
        let store = &self.storage.state.stores[target];
        // Only the message says whether a publication is to be retained.
        if (store.has_publish_keys() || store.copies() || !store.is_queue())
            && !self.read_due(key, scheduled.event.body)
        {
            return false;
        }
        let (due, expires) = (scheduled.due_now(), scheduled.expires_now());
        let Scheduled { event, on_disk, repeat, .. } = scheduled;
        let (now, mut facts) =
            (self.storage.state.now.wall, Facts { stays_on_disk: on_disk, expires, ..Facts::of(&event) });
        let mut again = None;
        if let Some(mut repeat) = repeat {
            facts.expires = if repeat.ttl == 0 { 0 } else { now.saturating_add(repeat.ttl) };
            again = repeat::advance(&mut repeat, due, now).map(|due| (due, event.clone(), repeat));
        }
        let store = &self.storage.state.stores[target];
        if again.is_some() && !self.storage.state.may_repeat(store, &event) {
            let user = event.sender();
            tracing::warn!(store = %store.name, number, user, "cancelling further repeats of a scheduled message: its user no longer \
                 has permission to send it");
            again = None;
        }
        if again.is_some() && self.admit_repeat(target, &event, &facts).is_err() {
            self.storage.state.stores[key].schedule.postpone(number, now.saturating_add(REPEAT_RETRY_MS));
            return true;
        }
        let store = &self.storage.state.stores[target];
        let needed = self.storage.state.is_needed(store);
        let extra = event
            .extra
            .map(|extra| extra_when_due(&self.storage.state, store, Arc::unwrap_or_clone(extra)))
            .filter(|extra| !extra.is_empty());
        // Its message must not go between the two records.
        self.storage.state.bodies.hold(event.body, false);
        self.storage.unschedule(key, &[number], Unscheduling::Due);
        let retained_at = self.storage.state.retention_when_due(target, event.body, extra.as_ref());
        let entry = Entry { retained_at, ..Entry::stored_if(needed) };
        self.enter(target, event.body, &facts, extra.map(Arc::new), entry);
        if let Some((due, mut event, repeat)) = again {
            if !self.storage.state.clock_steps.is_empty() {
                // The new time is by the present clock, so earlier steps must not move it after a restart.
                event.arrived = now;
            }
            let is_period = repeat.cron.is_empty();
            self.storage.record(Record::Scheduled { store: key, number, due, event }, on_disk);
            self.storage.record(Record::Repeats { store: key, number, repeat }, on_disk);
            if is_period {
                self.storage.state.stores[key].schedule.note_bases(number, Basis::Duration, Basis::Duration);
            }
        }
        self.storage.state.bodies.release(event.body, false);
        true
    }

    /// A message that stays in the schedule keeps its room, so its event needs its own, and counts as a send of its user. A store
    /// without events takes one beyond its capacity: no consumer could make room there.
    fn admit_repeat(&mut self, key: StoreKey, event: &StoredEvent, facts: &Facts) -> Result<(), Refusal> {
        check_put(&self.storage.state.stores[key])?;
        if let Some(user) = event.principal() {
            let size = self.storage.state.bodies.size(event.body);
            self.storage.state.charge_repeat(user, size, facts.stays_on_disk)?;
        }
        let candidate = Candidate { may_be_copied: true, ..Candidate::new(Body::Held(event.body), facts) };
        let admitted = self.admit(key, Source::Schedule, &candidate);
        let store = &self.storage.state.stores[key];
        let can_drain = !store.log.is_empty() || store.requires_copy();
        match admitted {
            Err(refusal) if !can_drain && matches!(refusal.code, Code::QueueFull | Code::ChannelFull) => {
                Ok(())
            }
            other => other,
        }
    }

    /// Whether the message that is due is in memory; else the task goes on when it is. Those behind it are read with it, but
    /// not waited for: the cache may never hold them all at once.
    fn read_due(&mut self, key: StoreKey, body: BodyId) -> bool {
        if self.load_body_or_wait(body, Task::Due(key)) {
            return true;
        }
        let (schedule, now) = (&self.storage.state.stores[key].schedule, self.storage.state.now.wall);
        let due = schedule.by_time.range(..=(now, u64::MAX)).take(READ_TOGETHER);
        let bodies = due.filter_map(|(_, number)| Some(schedule.get(*number)?.event.body));
        self.reads.ask_for_some(&self.storage.state, bodies);
        false
    }

    /// The life of a message was over before it was due (QU-9): it goes where expired ones go, or waits for room there.
    fn expire_scheduled(&mut self, key: StoreKey, number: u64, scheduled: &Scheduled) {
        let (Some(store), now) = (self.storage.state.store(key), self.storage.state.now.wall) else { return };
        let cause = Cause {
            code: Code::Expired,
            text: "the message's time to live expired before its delivery time".into(),
            component: component(store),
            named_object: None,
            annotations: None,
        };
        if self.dead_letter_removed(key, &scheduled.event, &cause) {
            self.storage.state.count(key, |c| c.expired_total += 1);
            let event = &scheduled.event;
            if self.has_message_watches() {
                self.advise_of_message(crate::Watched::Expiry, key, event);
            }
            hooks::Reporter::new(self).owe(event, event.report_options(), Feedback::Expired);
            self.storage.unschedule(key, &[number], Unscheduling::Expired);
        } else if let Some(store) = self.storage.state.store_mut(key) {
            tracing::error!(store = %store.name, number, "failed to dead-letter an expired message: free space in the dead-letter queue");
            store.schedule.postpone(number, now.saturating_add(DEAD_LETTER_RETRY_MS));
        }
    }
}

impl Storage {
    /// Takes a message that becomes an event later. The store has room for it. `due_basis` says what `due` stands for.
    pub(crate) fn take_for_later(
        &mut self,
        key: StoreKey,
        (due, repeat): (WallMs, Option<Box<Repeat>>),
        due_basis: Basis,
        facts: &Facts,
        extra: Option<Arc<Extra>>,
        sent: Sent,
    ) {
        let store = &self.state.stores[key];
        let (number, durable) = (store.schedule.next, store.keeps_on_disk(facts.durable));
        let in_memory = !durable && !store.in_memory && number >= store.schedule.reserved_below;
        if in_memory {
            let below = number.saturating_add(RESERVED_NUMBERS);
            self.record(Record::NumbersReserved { store: key, below }, true);
        }
        let body = self.state.bodies.take_in(sent);
        if durable {
            self.write_body(body, false);
        }
        let event = self.state.event(0, body, facts, extra);
        let at = look_at(due, event.expires);
        self.record(Record::Scheduled { store: key, number, due, event }, durable);
        let expiry_basis = self.state.expiry_basis(body, facts.expires);
        self.state.stores[key].schedule.note_bases(number, due_basis, expiry_basis);
        if let Some(repeat) = repeat {
            self.record(Record::Repeats { store: key, number, repeat }, durable);
        }
        self.watch_schedule(key, at);
    }

    /// Writes a message that waits in memory only to the journal. Its body is there already.
    pub(super) fn write_scheduled(&mut self, key: StoreKey, number: u64) {
        let store = &mut self.state.stores[key];
        let Some(scheduled) = store.schedule.waiting.get_mut(&number).filter(|it| !it.on_disk) else {
            return;
        };
        scheduled.on_disk = true;
        let Scheduled { due, event, repeat, .. } = scheduled.clone();
        store.schedule.durable_next = store.schedule.durable_next.max(number.saturating_add(1));
        store.remember_id_of(&event, true);
        self.hold_durably(event.body);
        self.describe(&Record::Scheduled { store: key, number, due, event });
        if let Some(repeat) = repeat {
            self.describe(&Record::Repeats { store: key, number, repeat });
        }
    }

    /// Takes messages out of those that wait, in records of their own those that are on disk.
    pub(crate) fn unschedule(&mut self, key: StoreKey, numbers: &[u64], why: Unscheduling) {
        let store = &self.state.stores[key];
        let mut lists: [Vec<IdRange>; 2] = Default::default();
        for &number in numbers {
            if let Some(scheduled) = store.schedule.get(number) {
                push_id(&mut lists[usize::from(scheduled.on_disk)], number);
            }
        }
        let [in_memory, on_disk] = lists;
        for (numbers, durable) in [(in_memory, false), (on_disk, true)] {
            if !numbers.is_empty() {
                self.record(Record::Unscheduled { store: key, numbers, why }, durable);
            }
        }
        self.room_in(key);
        self.reap_later(key);
    }

    /// Sees to it that the schedule of a store is looked at at this wall-clock time.
    fn watch_schedule(&mut self, key: StoreKey, at: WallMs) {
        let store = &mut self.state.stores[key];
        if store.schedule.timer == 0 || at < store.schedule.timer {
            let before = std::mem::replace(&mut store.schedule.timer, at);
            self.work.move_wall_timer(Task::Due(key), before, at);
        }
    }

    /// Removes the timers of a store that goes.
    pub(crate) fn end_timers(&mut self, key: StoreKey) {
        let Some(store) = self.state.store(key) else { return };
        self.work.end_wall_timer(Task::Expire(key), store.expiry_timer);
        self.work.end_wall_timer(Task::Due(key), store.schedule.timer);
    }

    /// Applies a record about messages that wait for their time.
    pub(crate) fn apply_schedule(&mut self, record: Record, durable: bool) {
        match record {
            Record::Scheduled { store, number, due, event } => {
                self.apply_scheduled(store, number, due, event, durable);
            }
            Record::Repeats { store, number, repeat } => {
                let store = self.state.store_mut(store);
                if let Some(scheduled) = store.and_then(|store| store.schedule.waiting.get_mut(&number)) {
                    if !repeat.cron.is_empty() {
                        scheduled.due_shift.basis = Basis::Absolute;
                    }
                    scheduled.repeat = Some(repeat);
                }
            }
            Record::Unscheduled { store, numbers, why: _ } => self.apply_unscheduled(store, &numbers),
            Record::NumbersReserved { store, below } => {
                if let Some(store) = self.state.store_mut(store) {
                    store.schedule.reserved_below = store.schedule.reserved_below.max(below);
                }
            }
            other => unreachable!("{other:?} is no record about scheduled messages"),
        }
    }

    fn apply_scheduled(
        &mut self,
        key: StoreKey,
        number: u64,
        due: WallMs,
        event: StoredEvent,
        durable: bool,
    ) {
        let size = self.state.bodies.hold(event.body, durable);
        let under_way = self.work.step_under_way();
        let Some(store) = self.state.store_mut(key) else { return };
        store.bytes += size;
        if durable {
            // The answer to a repetition must not overtake the one to this.
            store.last_after = store.last_after.max(under_way);
        }
        store.remember_id_of(&event, durable);
        store.senders.add(&event, size);
        let at = look_at(due, event.expires);
        store.schedule.insert(
            number,
            Scheduled {
                due,
                event,
                on_disk: durable,
                at,
                repeat: None,
                due_shift: Shift::UNKNOWN,
                expiry_shift: Shift::UNKNOWN,
            },
        );
        self.state.store_index.scheduled += 1;
    }

    fn apply_unscheduled(&mut self, key: StoreKey, numbers: &[IdRange]) {
        let under_way = self.work.step_under_way();
        for &(first, last) in numbers {
            loop {
                let Some(store) = self.state.store_mut(key) else { return };
                let number = store.schedule.waiting.range(first..).next().map(|(&number, _)| number);
                let Some(number) = number.filter(|&number| number <= last) else { break };
                let Some(gone) = store.schedule.remove(number) else { break };
                if gone.on_disk {
                    // Deliver the event only when its removal from the schedule is on disk. Otherwise a crash would
                    // publish it twice.
                    store.last_after = store.last_after.max(under_way);
                }
                let size = self.state.bodies.release(gone.event.body, gone.on_disk);
                self.state.store_index.scheduled = self.state.store_index.scheduled.saturating_sub(1);
                if let Some(store) = self.state.store_mut(key) {
                    store.bytes = store.bytes.saturating_sub(size);
                    store.senders.remove(&gone.event, size);
                }
            }
        }
    }
}

impl State {
    /// The time as of which a publication that has become due is retained, if it asks for that (RP-2).
    fn retention_when_due(&self, key: StoreKey, body: BodyId, extra: Option<&Extra>) -> Option<WallMs> {
        let store = &self.stores[key];
        if store.is_queue() || !self.bodies.get(body)?.asks_to_be_retained() {
            return None;
        }
        let topic = extra.and_then(|extra| extra.topic.as_ref()).unwrap_or(&store.name);
        if let Err(error) = hooks::check_retained(self, topic) {
            tracing::warn!(%topic, %error, "failed to retain a delayed publication: delivering it to current subscribers only");
            return None;
        }
        Some(self.runtime.stamp_time)
    }

    /// When a message is due, if that is not now.
    pub(crate) fn due_later(&self, message: &Incoming) -> Option<WallMs> {
        let now = self.now.wall;
        message.delay.map(|delay| delay.due(now)).filter(|&due| due > now)
    }

    /// When a message with further deliveries is due first. Its time to live counts from each delivery.
    #[cold]
    pub(crate) fn begin_repeats(&self, repeat: &mut Repeat, facts: &mut Facts) -> Result<WallMs, Refusal> {
        let expires = std::mem::take(&mut facts.expires);
        repeat.ttl = if expires == 0 { 0 } else { expires.saturating_sub(self.now.wall).max(1) };
        repeat::first(repeat, self.now.wall)
    }

    /// Whether the user of a scheduled message could still send it to this store. The name that it wrote is not kept, so any alias
    /// of a queue counts, and for a temporary store or one on the way to another broker the user only has to exist.
    fn may_repeat(&self, store: &Store, event: &StoredEvent) -> bool {
        let Some(user) = event.principal() else { return true };
        if self.was_deleted(user) {
            return false;
        }
        if store.owner.is_some() || store.is_transmission() || event.destination().is_some() {
            return true;
        }
        let may_send = |subject: Subject| self.verdict(user, Right::Send, &subject).allowed;
        if !store.is_queue() {
            let topic = event.extra.as_ref().and_then(|extra| extra.topic.as_deref());
            return may_send(Subject::Topic(topic.unwrap_or(&store.name).to_owned()));
        }
        let aliases = self.definitions.iter().filter(|(_, defined)| match &defined.definition {
            Definition::Alias(alias) => *alias.target == *store.name,
            Definition::Remote(remote) => *remote.queue == *store.name,
            _ => false,
        });
        let mut names = std::iter::once(&*store.name).chain(aliases.map(|((_, name), _)| name.as_str()));
        names.any(|name| may_send(Subject::Queue(name.to_owned())))
    }

    /// Refuses one more message that waits for its time, where the broker holds as many as it may.
    pub(crate) fn check_schedule(&self, store: &Store) -> Result<(), Refusal> {
        let most = self.settings.max_scheduled;
        if self.store_index.scheduled < most {
            return Ok(());
        }
        let text = format!(
            "the broker has reached the limit of {most} scheduled messages: raise max_scheduled, or try again later"
        );
        Err(Refusal::new(Code::LimitReached, store.name.to_string(), text))
    }

    /// Up to `most` numbers at or below `last`, for a purge.
    pub(crate) fn first_scheduled(&self, key: StoreKey, last: u64, most: usize) -> Vec<u64> {
        let Some(store) = self.store(key) else { return Vec::new() };
        store.schedule.waiting.range(..=last).map(|(&number, _)| number).take(most).collect()
    }
}

/// The facts that an event keeps of those noted when its message was taken: the same as for a message that is
/// published now.
fn extra_when_due(state: &State, store: &Store, extra: Extra) -> Extra {
    let is_left_out = store.channel().is_some_and(|channel| channel.readers.no_local > 0)
        || hooks::has_no_local_topics(state);
    Extra {
        publisher: Extra::publisher_of(extra.sender(), extra.client_id().filter(|_| is_left_out)),
        message_id: extra.message_id.filter(|id| store.recognises(id)),
        ..extra
    }
}

/// When a message is looked at: when it is due, or when its life is over.
fn look_at(due: WallMs, expires: WallMs) -> WallMs {
    if expires == 0 { due } else { due.min(expires) }
}

/// The destination of a scheduled message, unless that is gone.
pub(crate) fn destination_of_job(state: &State, id: &JobId) -> Option<(StoreKind, Arc<str>)> {
    let store = state.stores.if_awake(id.store).filter(|it| !it.deleted && first_uid(it) == id.uid)?;
    Some(destination_of(state, store, &store.schedule.get(id.number)?.event))
}

/// The identity that a store keeps over restarts.
pub(crate) fn first_uid(store: &Store) -> StoreUid {
    store.identities.first().map_or(store.uid, |(_, uid)| *uid)
}

pub(crate) fn destination_of(state: &State, store: &Store, event: &StoredEvent) -> (StoreKind, Arc<str>) {
    (if store.is_queue() { StoreKind::Queue } else { StoreKind::Channel }, state.known_as(store, event))
}
