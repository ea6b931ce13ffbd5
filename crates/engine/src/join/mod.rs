//! Joins: a cursor at the source, steps that store at the destination.

pub(crate) mod forward;
pub(crate) mod lifecycle;

use crate::admin::{JoinCounters, Response};
use crate::broker::Broker;
use crate::channel::reader::{Position, ReaderKey};
use crate::federation;
use crate::join::lifecycle::Lifecycle;
use crate::scheduler::Task;
use crate::state::State;
use crate::state::selectors::stored_selector;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::role::kept_queue;
use crate::store::role::{INTEREST_JOIN, Role};
use postroad_api::JoinState;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Noun;
use postroad_model::id::{BrokerId, EventId, JoinKey, StoreKey};
use postroad_model::name::normalise_channel_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{JoinRole, JoinSettings, OnBlock};
use postroad_record::{Fact, MadeBy, Record};
use postroad_selector::Selector;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// Milliseconds before a blocked destination is tried again: doubling from the first to the second.
const RETRY_MS: (u64, u64) = (100, 30_000);

/// Events of one step at most, whatever the settings say: no step is larger than what a turn may cost.
const MAX_BATCH: u32 = 1_000;

/// Why a join does not forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// `enabled = false`.
    Paused,
    /// The destination was never there (`allow_missing`).
    Waiting,
    /// The destination is gone.
    DestinationMissing,
    /// The destination's name belongs to the wrong kind of store.
    DestinationKind,
    /// The destination is full.
    DestinationFull,
    /// The disk is full.
    DiskFull,
    /// Nothing can take an event that the destination refuses for good.
    NoDeadLetter,
    /// A standby whose primary runs.
    Standby,
    /// Earlier events for the same destination wait in the join that it replaces, or as publications.
    Predecessor,
}

impl Stop {
    /// State and reason as operators see them.
    pub(crate) const fn texts(self) -> (JoinState, &'static str) {
        match self {
            Self::Paused => (JoinState::Paused, ""),
            Self::Waiting => (JoinState::Waiting, "destination-missing"),
            Self::DestinationMissing => (JoinState::Blocked, "destination-missing"),
            Self::DestinationKind => (JoinState::Blocked, "destination-kind"),
            Self::DestinationFull => (JoinState::Blocked, "destination-full"),
            Self::DiskFull => (JoinState::Blocked, "disk-full"),
            Self::NoDeadLetter => (JoinState::Blocked, "no-dead-letter"),
            Self::Standby => (JoinState::Standby, "primary-running"),
            Self::Predecessor => (JoinState::Blocked, "predecessor-backlog"),
        }
    }
}

/// A join.
#[derive(Debug)]
pub(crate) struct Join {
    /// Its number.
    pub key: JoinKey,
    /// Its name.
    pub name: String,
    /// The source channel.
    pub source: StoreKey,
    /// Its settings.
    pub settings: JoinSettings,
    /// Whether it takes new events.
    lifecycle: Lifecycle,
    /// The cursor with which it began.
    pub(crate) begin: u64,
    /// The highest source event (for an archive: arrival) settled, as it is on disk.
    pub(crate) cursor: u64,
    /// An archive's: the highest arrival settled, on disk or not.
    pub(crate) passed: u64,
    /// Its maker.
    pub made_by: MadeBy,
    /// The neighbour whose subscribers it serves, if the broker made it for them (INT-10).
    pub(crate) interested: Option<Arc<str>>,
    /// The broker for which it keeps publications here. Then `interested` is the name of that queue.
    pub(crate) keeps_for: Option<BrokerId>,
    /// Its place among the readers of the source.
    pub(crate) reader: ReaderKey,
    /// Events to be offered again because their hops_left rose (HOP-6).
    pub(crate) reoffers: BTreeSet<EventId>,
    /// Filters before changes, oldest first, each for events up to the id beside it (FIL-4).
    pub(crate) old_filters: VecDeque<(EventId, Option<Selector>)>,
    /// Why it does not forward now.
    pub(crate) stop: Option<Stop>,
    /// Since when, monotonic milliseconds.
    pub(crate) stopped_at: u64,
    /// Milliseconds until the next try.
    pub(crate) backoff: u64,
    /// Counters since the start.
    pub(crate) counters: JoinCounters,
    /// Whether its destination was ever found.
    was_bound: bool,
    /// Events that its source had offered when it last stood at the tail: those since then that did not reach it were
    /// kept back by its filter.
    pub(crate) offers_seen: u64,
    /// The operator that waits for it to forward all it can, and then to be deleted (DEL-2).
    pub(crate) draining: Option<u64>,
}

impl Join {
    /// Whether it has left the configuration file, and ends with its backlog.
    pub(crate) fn is_leftover(&self) -> bool {
        self.lifecycle == Lifecycle::Leftover
    }

    /// A new join.
    #[must_use]
    pub(crate) fn new(
        key: JoinKey,
        name: String,
        source: StoreKey,
        settings: JoinSettings,
        cursor: u64,
        made_by: MadeBy,
        reader: ReaderKey,
    ) -> Self {
        let made_for = |settings: &JoinSettings| Address::parse(&settings.destination, None).ok()?.broker;
        let is_own = name.starts_with(INTEREST_JOIN);
        let keeps_for = Role::of(&settings.destination).kept_for().filter(|_| is_own);
        let interested =
            keeps_for.map(kept_queue).or_else(|| made_for(&settings).filter(|_| is_own)).map(Arc::from);
        Self {
            key,
            name,
            source,
            lifecycle: Lifecycle::decode(settings.filter.as_deref()),
            settings,
            begin: cursor,
            cursor,
            passed: cursor,
            made_by,
            interested,
            keeps_for,
            reader,
            reoffers: BTreeSet::new(),
            old_filters: VecDeque::new(),
            stop: None,
            stopped_at: 0,
            backoff: RETRY_MS.0,
            counters: JoinCounters::default(),
            was_bound: false,
            offers_seen: 0,
            draining: None,
        }
    }
}

/// Result of forwarding one event over a join.
pub(crate) enum Forwarded {
    /// Settled: stored, known, kept back or refused for good.
    Settled,
    /// The event waits, and everything behind it.
    Stopped(Stop),
}

impl Broker {
    /// Forwards a batch over a join; whether there is more to do.
    pub(crate) fn run_join(&mut self, key: JoinKey) -> bool {
        let join = &self.storage.state.joins[&key];
        let (batch, source, archive) =
            (join.settings.batch.clamp(1, MAX_BATCH), join.source, join.settings.archive);
        let target = match self.storage.join_ready(key) {
            Ok(target) => target,
            Err(stop) => {
                self.storage.stop_join(key, stop);
                return false;
            }
        };
        let progress = if archive {
            self.record_arrivals_in(key, target, batch)
        } else {
            self.forward_batch(key, target, batch)
        };
        if let Some(cursor) = progress.moved {
            self.storage.record(Record::JoinMoved { join: key, cursor }, true);
            if !archive {
                self.storage.pass_spool(source, key, cursor);
            }
        }
        if archive {
            self.storage.state.free_arrivals(source);
        }
        if let Some(stop) = progress.stop {
            self.storage.stop_join(key, stop);
            return false;
        }
        self.storage.start_join(key);
        // Reading ends with another turn.
        !progress.reading && (progress.more || self.finish_draining(key))
    }

    /// A join that was to be drained has nothing more to forward: it goes. True if it has to wait for events that were
    /// not offered yet.
    fn finish_draining(&mut self, key: JoinKey) -> bool {
        let Some(join) =
            self.storage.state.joins.get(&key).filter(|join| join.draining.is_some() || join.is_leftover())
        else {
            return false;
        };
        let (source, archive) = (join.source, join.settings.archive);
        let offered =
            self.storage.state.store(source).and_then(Store::channel).map_or(0, |channel| channel.offered);
        if !archive && self.storage.state.store(source).is_some_and(|store| store.last_id() > offered) {
            self.storage.work.schedule(Task::FanOut(source));
            return true;
        }
        if federation::join_backlog_on_link(&self.storage.state, key) > 0 {
            // Each message that the neighbour has taken wakes the join.
            let queue = federation::join_queue(&self.storage.state, key)
                .and_then(|queue| self.storage.state.store_mut(queue));
            if let Some(queue) = queue {
                queue.waiting.insert(Task::Join(key));
            }
            return false;
        }
        self.delete_join_now(key);
        false
    }

    /// Deletes a join; how many events it had not forwarded.
    pub(crate) fn delete_join_now(&mut self, key: JoinKey) -> u64 {
        let not_forwarded = forward::join_backlog(&self.storage.state, key)
            + federation::join_backlog_on_link(&self.storage.state, key);
        let waiting = self
            .storage
            .state
            .joins
            .get_mut(&key)
            .and_then(|join| Some((join.draining.take()?, join.name.clone())));
        self.record_deleted(key);
        if let Some((reply, name)) = waiting {
            self.storage.work.answer_operator(reply, Ok(Response::JoinDeleted { name, not_forwarded }));
        }
        not_forwarded
    }

    /// Deletes a join whose store goes. What it leaves behind is counted only where somebody is told.
    pub(crate) fn end_join(&mut self, key: JoinKey) {
        if self.storage.state.joins.get(&key).is_some_and(|join| join.draining.is_some()) {
            self.delete_join_now(key);
        } else {
            self.record_deleted(key);
        }
    }

    fn record_deleted(&mut self, key: JoinKey) {
        if let Some(join) = self.storage.state.joins.get(&key).filter(|join| !join.settings.archive) {
            // Spooled events that are held for this join go with it.
            self.storage.pass_spool(join.source, key, EventId::MAX);
        }
        let queue = federation::join_queue(&self.storage.state, key);
        if self.storage.state.joins.get(&key).is_some_and(|it| it.is_leftover() && it.interested.is_none()) {
            let name = self.storage.state.joins[&key].name.clone();
            self.storage.record_fact(Fact::Configured { noun: Noun::Join, name, settings: None });
        }
        self.storage.record(Record::JoinDeleted { join: key }, true);
        if let Some(queue) = queue {
            self.delete_store_now(queue);
        }
    }
}

impl Storage {
    pub(crate) fn insert_join(&mut self, join: Join) {
        self.state.join_index.next_key = self.state.join_index.next_key.max(join.key.0.saturating_add(1));
        let (key, reader, archive) = (join.key, join.reader, join.settings.archive);
        if let Some(source) = self.state.store_mut(join.source) {
            if archive {
                source.archives_out.insert(key);
            } else {
                source.joins_out.insert(key);
                if let Some(channel) = source.channel_mut() {
                    channel.readers.all.insert(reader);
                }
            }
        }
        if archive {
            self.state.pass_arrivals(join.source, join.cursor);
        }
        self.state.join_index.by_name.insert(join.name.clone(), key);
        self.state.join_index.add_destination(key, &join.settings.destination);
        self.state.join_index.leftovers.extend(join.is_leftover().then_some(key));
        self.state.joins.insert(key, join);
        federation::on_join_added(self, key);
        if !archive && !self.work.replaying {
            self.list_need(reader);
        }
        self.work.schedule(Task::Join(key));
    }

    pub(crate) fn drop_join(&mut self, key: JoinKey) {
        self.bequeath(key);
        federation::on_join_changing(self, key);
        let Some(join) = self.state.joins.remove(&key) else { return };
        self.state.join_index.by_name.remove(&join.name);
        self.state.join_index.remove_destination(key, &join.settings.destination);
        self.state.join_index.leftovers.remove(&key);
        self.drop_reader(join.reader);
        if let Some(source) = self.state.store_mut(join.source) {
            source.joins_out.remove(&key);
            source.archives_out.remove(&key);
        }
        federation::on_join_removed(self, &join);
        self.hold_up(join.source, key, false);
        self.state.free_spool(join.source);
        self.state.free_arrivals(join.source);
    }

    /// The standbys of a join that is deleted go on where it stopped, with what it was to offer again.
    fn bequeath(&mut self, key: JoinKey) {
        let of_primary = |join: &&Join| self.state.primary_of(join).is_some_and(|primary| primary.key == key);
        let heirs: Vec<JoinKey> = self.state.joins.values().filter(of_primary).map(|join| join.key).collect();
        for heir in heirs {
            self.inherit(heir, key);
        }
    }

    /// A standby goes on where its primary is.
    fn inherit(&mut self, heir: JoinKey, primary: JoinKey) {
        let (at, primary) = (self.state.join_position(primary), &self.state.joins[&primary]);
        let (cursor, reoffers) = (primary.cursor, primary.reoffers.clone());
        let join = &mut self.state.joins[&heir];
        join.cursor = join.cursor.max(cursor);
        join.reoffers.extend(reoffers);
        let reader = join.reader;
        self.unpark(reader, at);
        self.work.schedule(Task::Join(heir));
    }

    /// New settings; a new filter holds for events above `filter_from` (FIL-4).
    pub(crate) fn change_join(&mut self, key: JoinKey, settings: JoinSettings, filter_from: EventId) {
        let Some(join) = self.state.joins.get(&key) else { return };
        let (reader, source, has_new_filter) =
            (join.reader, join.source, join.settings.filter != settings.filter);
        if join.settings.role == JoinRole::Standby && settings.role != JoinRole::Standby {
            match self.state.primary_of(join) {
                Some(primary) => self.inherit(key, primary.key),
                None => self.unpark(reader, 0),
            }
        }
        let lifecycle = Lifecycle::decode(settings.filter.as_deref());
        if lifecycle == Lifecycle::Leftover {
            self.bequeath(key);
            self.state.join_index.leftovers.insert(key);
        } else {
            self.state.join_index.leftovers.remove(&key);
        }
        if has_new_filter {
            let at = self.state.join_position(key);
            self.state.leave_tail(reader);
            let new = stored_selector(settings.filter.as_deref());
            if let Some(state) = self.state.readers.get_mut(reader) {
                let old = std::mem::replace(&mut state.filter, new);
                if let Position::Tail = state.position {
                    // Events that are stored and not offered yet still belong to the old filter.
                    state.position = Position::Behind(at);
                }
                if let Some(join) = self.state.joins.get_mut(&key).filter(|join| join.cursor < filter_from) {
                    join.old_filters.push_back((filter_from, old));
                }
            }
            // An archive's position counts arrivals: as an event id it would hold the source for good.
            if !self.work.replaying && !settings.archive {
                self.list_need(reader);
            }
        }
        federation::on_join_changing(self, key);
        if let Some(join) = self.state.joins.get_mut(&key) {
            self.state.join_index.remove_destination(key, &join.settings.destination);
            self.state.join_index.add_destination(key, &settings.destination);
            join.settings = settings;
            join.lifecycle = lifecycle;
        }
        federation::on_join_altered(self, key);
        self.hold_up(source, key, false);
        self.work.schedule(Task::Join(key));
    }

    /// The destination, if the join may forward now.
    fn join_ready(&mut self, key: JoinKey) -> Result<StoreKey, Stop> {
        let join = self.state.joins.get(&key).ok_or(Stop::Paused)?;
        if let Some(broker) = join.keeps_for {
            return Ok(federation::open_kept_queue(self, broker));
        }
        if join.draining.is_none() {
            if !join.settings.enabled {
                return Err(Stop::Paused);
            }
            let is_standby = join.settings.role == JoinRole::Standby;
            if self.state.has_predecessor(join)
                || federation::hub_lacks_backlog(&self.state, key)
                || federation::must_join_wait(&mut self.state, key)
            {
                self.work.wake_by(self.state.now.mono.saturating_add(RETRY_MS.0), Task::Join(key));
                return Err(Stop::Predecessor);
            }
            if is_standby && self.primary_runs(key) {
                return Err(Stop::Standby);
            }
        }
        let join = self.state.joins.get_mut(&key).ok_or(Stop::Paused)?;
        let (archive, may_miss) = (join.settings.archive, join.settings.allow_missing && !join.was_bound);
        let settings = join.settings.clone();
        if let Some(away) = self.state.destination_away(&settings) {
            return federation::open_join_queue(self, key, &away).ok_or(Stop::DestinationMissing);
        }
        match self.state.find_destination(&settings) {
            Some(store) if archive && !self.state.store(store).is_some_and(Store::is_queue) => {
                Err(Stop::DestinationKind)
            }
            Some(store) => {
                if let Some(join) = self.state.joins.get_mut(&key) {
                    join.was_bound = true;
                }
                Ok(store)
            }
            None if may_miss => Err(Stop::Waiting),
            None => Err(Stop::DestinationMissing),
        }
    }

    /// Whether a standby's primary forwards, or stopped less than `standby_delay` ago (ORD-3). If it does not, the
    /// standby begins where it stopped.
    fn primary_runs(&mut self, key: JoinKey) -> bool {
        let join = &self.state.joins[&key];
        let (reader, delay) = (join.reader, u64::from(join.settings.standby_delay));
        let Some(primary) = self.state.primary_of(join) else {
            self.unpark(reader, 0);
            return false;
        };
        let at = self.state.join_position(primary.key);
        let runs = primary.stop.is_none() || self.state.now.mono < primary.stopped_at.saturating_add(delay);
        self.work.wake_by(self.state.now.mono.saturating_add(delay.max(RETRY_MS.0)), Task::Join(key));
        if !runs {
            self.unpark(reader, at);
        }
        runs
    }

    /// A standby needs nothing while its primary does.
    fn park(&mut self, key: JoinKey) {
        let at = self.state.join_position(key);
        let join = &self.state.joins[&key];
        let (reader, reoffers) = (join.reader, join.reoffers.clone());
        self.state.leave_tail(reader);
        if let Some(reader) = self.state.readers.get_mut(reader) {
            reader.parked = true;
            reader.position = Position::Behind(at);
        }
        self.list_need(reader);
        for event in reoffers {
            self.record(Record::Reoffered { join: key, event }, true);
        }
    }

    /// A standby reads from `at` on, unless it was further.
    fn unpark(&mut self, key: ReaderKey, at: EventId) {
        let Some(reader) = self.state.readers.get_mut(key).filter(|reader| reader.parked) else { return };
        reader.parked = false;
        if let Position::Behind(own) = reader.position {
            reader.position = Position::Behind(own.max(at));
        }
        self.list_need(key);
    }

    fn stop_join(&mut self, key: JoinKey, stop: Stop) {
        let mono = self.state.now.mono;
        let join = &mut self.state.joins[&key];
        if join.stop != Some(stop) {
            join.stopped_at = mono;
            join.backoff = RETRY_MS.0;
            tracing::info!(join = %join.name, state = stop.texts().0.as_str(), reason = stop.texts().1, "join stopped");
        }
        join.stop = Some(stop);
        let (source, state) = (join.source, stop.texts().0);
        let held_up = state == JoinState::Blocked && join.settings.on_block == OnBlock::Backpressure;
        if matches!(stop, Stop::DestinationFull | Stop::DiskFull | Stop::NoDeadLetter) {
            join.counters.retried_total += 1;
            let due = mono.saturating_add(join.backoff);
            join.backoff = (join.backoff * 2).min(RETRY_MS.1);
            self.work.wake_by(due, Task::Join(key));
        }
        self.hold_up(source, key, held_up);
        if stop == Stop::Standby {
            self.park(key);
        }
        self.refuse_draining(key, stop);
    }

    fn start_join(&mut self, key: JoinKey) {
        let join = &mut self.state.joins[&key];
        join.backoff = RETRY_MS.0;
        if join.stop.take().is_some() {
            let source = join.source;
            tracing::info!(join = %join.name, "join running");
            self.hold_up(source, key, false);
        }
    }

    /// A join holds up the publishers of its source, or no longer (`on_block`).
    fn hold_up(&mut self, source: StoreKey, key: JoinKey, held_up: bool) {
        let Some(store) = self.state.store_mut(source) else { return };
        if held_up {
            store.held_up_by.insert(key);
        } else if store.held_up_by.remove(&key) && store.held_up_by.is_empty() {
            self.work.schedule(Task::Release(source));
        }
    }

    /// A store appeared: joins that missed their destination may go on.
    pub(crate) fn join_destination_appeared(&mut self) {
        let missing = |join: &&Join| {
            matches!(join.stop, Some(Stop::Waiting | Stop::DestinationMissing | Stop::DestinationKind))
        };
        let joins: Vec<JoinKey> = self.state.joins.values().filter(missing).map(|join| join.key).collect();
        for join in joins {
            self.work.schedule(Task::Join(join));
        }
    }

    /// Forwards what waits, also over a paused join, then deletes the join and answers the operator (DEL-2).
    pub(crate) fn drain_join(&mut self, key: JoinKey, reply: u64) -> Result<(), Refusal> {
        let join = &mut self.state.joins[&key];
        if join.draining.is_some() {
            let text = format!("join '{}' is already being drained by another request", join.name);
            return Err(Refusal::new(Code::IllegalState, join.name.clone(), text));
        }
        join.draining = Some(reply);
        let reader = join.reader;
        self.unpark(reader, 0);
        self.work.schedule(Task::Join(key));
        Ok(())
    }

    fn refuse_draining(&mut self, key: JoinKey, stop: Stop) {
        let join = &mut self.state.joins[&key];
        let Some(reply) = join.draining.take() else { return };
        let (name, state, reason) = (join.name.clone(), stop.texts().0.as_str(), stop.texts().1);
        // Counted only now: a join that is blocked comes here each time that it is tried again.
        let waiting = forward::join_backlog(&self.state, key);
        let text =
            format!("join '{name}' is {state} ({reason}) and can't forward its backlog of {waiting} events");
        self.work.answer_operator(reply, Err(Refusal::new(Code::IllegalState, name, text)));
    }

    /// A join to another broker begins again with the oldest event that its source holds. The destination takes what it lacks.
    /// Of arrivals, which an archive join sends, nothing is held that was sent.
    pub(crate) fn restart_join(&mut self, key: JoinKey) {
        let join = self.state.joins.get(&key).filter(|join| !join.settings.archive);
        let Some((reader, cursor)) = join.map(|join| (join.reader, join.begin)) else { return };
        self.record(Record::JoinRestarted { join: key, cursor }, true);
        self.state.leave_tail(reader);
        if let Some(reader) = self.state.readers.get_mut(reader) {
            reader.position = Position::Behind(cursor.saturating_add(1));
        }
        self.list_need(reader);
        self.work.schedule(Task::Join(key));
    }

    /// Records how far the other joins of a channel have looked, where that alone still holds what is spooled up to
    /// `passed`. A join at the tail has no turn of its own, so it says nothing; and replay frees by cursors.
    fn pass_spool(&mut self, source: StoreKey, mover: JoinKey, passed: EventId) {
        let store = &self.state.stores[source];
        let Some((&first, _)) = store.spool.first_key_value().filter(|(first, _)| **first <= passed) else {
            return;
        };
        // Skip joins that have passed this event: they keep nothing in the spool. So each join writes one record, not
        // one per move.
        let others =
            store.joins_out.iter().filter(|key| **key != mover).filter_map(|key| self.state.joins.get(key));
        let behind = others.filter(|join| self.state.cursor_of(join) < passed);
        let settled =
            behind.map(|join| (join.key, join.cursor, self.state.join_position(join.key).saturating_sub(1)));
        let moved: Vec<_> = settled.filter(|&(_, cursor, at)| at > cursor && at >= first).collect();
        for (join, _, cursor) in moved {
            self.record(Record::JoinMoved { join, cursor }, true);
        }
    }
}

impl State {
    /// The next source event that a join has to look at.
    pub(crate) fn join_position(&self, key: JoinKey) -> EventId {
        let Some(join) = self.joins.get(&key) else { return 0 };
        let Some(channel) = self.store(join.source).and_then(Store::channel) else { return 0 };
        self.readers[join.reader].next_unread(channel.offered)
    }

    /// The store that a join's destination names: an archive's is a queue, else the queue before the channel.
    pub(crate) fn find_destination(&self, settings: &JoinSettings) -> Option<StoreKey> {
        let address = Address::parse(&settings.destination, None).ok()?;
        if address.broker.as_ref().is_some_and(|broker| *broker != self.settings.name) {
            return None;
        }
        let queue = || self.queues.get(address.name.as_str()).copied();
        let channel = || self.channels.get(normalise_channel_name(&address.name).as_str()).copied();
        match address.kind {
            Some(Kind::Queue) => queue(),
            Some(Kind::Topic | Kind::Channel | Kind::TopicObject) => channel(),
            None => queue().or_else(channel),
        }
    }

    /// The destination of a join to another broker.
    pub(crate) fn destination_away(&self, settings: &JoinSettings) -> Option<Address> {
        let address = Address::parse(&settings.destination, None).ok()?;
        let is_away = address.broker.as_ref().is_some_and(|broker| *broker != self.settings.name);
        is_away.then_some(address)
    }

    /// The join that a standby stands in for. One of that name that was made later may read another channel: its event
    /// ids say nothing of where the standby is.
    fn primary_of(&self, join: &Join) -> Option<&Join> {
        let name = join.settings.standby_for.as_ref().filter(|_| join.settings.role == JoinRole::Standby)?;
        self.joins
            .get(self.join_index.by_name.get(name)?)
            .filter(|primary| primary.source == join.source && !primary.is_leftover())
    }

    /// Whether a renamed join must wait for the backlog under its former name, to keep the order.
    fn has_predecessor(&self, join: &Join) -> bool {
        let own = &join.settings;
        self.join_index.leftovers.range(..join.key).map(|key| &self.joins[key]).any(|earlier| {
            let other = &earlier.settings;
            other.enabled
                && earlier.stop != Some(Stop::Standby)
                && (earlier.source, &other.destination, &other.via)
                    == (join.source, &own.destination, &own.via)
        })
    }

    /// Whether a stopped join holds up the publishers of its source (`on_block`).
    pub(crate) fn is_backpressured(&self, store: StoreKey) -> bool {
        self.store(store).is_some_and(|store| !store.held_up_by.is_empty())
    }

    /// Whether archive joins read from the store.
    pub(crate) fn has_archive(&self, store: StoreKey) -> bool {
        self.store(store).is_some_and(|store| !store.archives_out.is_empty())
    }

    /// The lowest cursor of the joins that read events of the store; `None` if none does. A standby is where its
    /// primary is.
    pub(crate) fn lowest_join_cursor(&self, store: StoreKey) -> Option<u64> {
        let joins = self.store(store)?.joins_out.iter().filter_map(|key| self.joins.get(key));
        joins.map(|join| self.cursor_of(join)).min()
    }

    /// The cursor of a join on disk, or its primary's, if that is further.
    fn cursor_of(&self, join: &Join) -> u64 {
        join.cursor.max(self.primary_of(join).map_or(0, |primary| primary.cursor))
    }

    /// Whether a join has still to look at an event.
    pub(crate) fn is_needed_by_joins(&self, store: &Store, id: EventId) -> bool {
        let Some(channel) = store.channel() else { return false };
        if id > channel.offered {
            return !store.joins_out.is_empty();
        }
        let mut behind = channel.readers.join_needs.iter().take_while(|(need, _)| *need <= id);
        behind.any(|(_, reader)| !self.is_past_backlog(*reader, id))
    }
}
