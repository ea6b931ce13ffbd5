//! Forwarding of one event over a join: hops left, split horizon, identity, room (HOP, LOOP, DUP, FWD).

use crate::broker::Broker;
use crate::channel::reader::Position;
use crate::federation;
use crate::ingest::arrive::Arrival;
use crate::join::lifecycle::Lifecycle;
use crate::join::{Forwarded, Stop};
use crate::message::transit::first_name;
use crate::scheduler::Task;
use crate::scheduler::budget::{TOO_COSTLY, is_too_costly};
use crate::state::State;
use crate::store::Store;
use crate::store::dead_letter::Cause;
use crate::store::event_log::Entry;
use crate::store::job::Match;
use crate::topic::virtual_topic;
use crate::view::View;
use postroad_model::id::{EventId, JoinKey, Origin, StoreKey};
use postroad_model::refusal::Code;
use postroad_model::transit::Transit;
use postroad_record::{Component, Extra, Record, StoredEvent};
use postroad_selector::Selector;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

/// How far a batch got.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The new cursor, if what was settled is on disk.
    pub(crate) moved: Option<u64>,
    /// The reason why it stopped.
    pub(crate) stop: Option<Stop>,
    /// Whether there is more to do.
    pub(crate) more: bool,
    /// A message must be read before it can go on.
    pub(crate) reading: bool,
}

/// A source event that a join looks at.
struct Next {
    event: StoredEvent,
    /// After a restart the join would find it again, unless the cursor says that it is past it.
    needs_cursor: bool,
}

/// How far an event may go, and has gone, once it has crossed a join.
#[derive(Clone, Copy, Debug)]
struct Hops {
    /// Further stores that it may cross by joins that somebody defined; `None`: no limit.
    left: Option<u8>,
    /// Links that it crossed in a row because of subscribers alone.
    by_interest: u32,
}

impl Broker {
    /// Forwards up to `batch` events in the order of their ids.
    pub(crate) fn forward_batch(&mut self, key: JoinKey, target: StoreKey, batch: u32) -> Progress {
        let join = &self.storage.state.joins[&key];
        let (source, reader) = (join.source, join.reader);
        if federation::join_awaits_login(&self.storage.state, join) {
            return Progress::default();
        }
        let mut left = batch;
        let mut reading = false;
        let mut stop = self.forward_reoffers(key, source, target, &mut left, &mut reading);
        let (mut dirty, mut more) = (false, true);
        while left > 0 && stop.is_none() && !reading && !self.storage.work.is_step_long() {
            let Some(Position::Behind(at)) = self.storage.state.readers.get(reader).map(|r| r.position)
            else {
                more = false;
                break;
            };
            let Some(Next { event, needs_cursor }) = self.storage.state.next_on_join(source, at) else {
                if self.storage.state.fanout.log == Some(source) {
                    let State { readers, stores, .. } = &mut self.storage.state;
                    readers[reader].have_had_all_below(stores[source].next_id);
                }
                self.storage.reach_tail(reader);
                continue;
            };
            let task = Task::Join(key);
            // Spooled events are not in the store's log any more: their bodies are all that is known.
            let is_at_hand = !self.storage.state.must_look(key, source, target, &event)
                || (self.load_or_wait(source, event.id, task) && self.load_body_or_wait(event.body, task));
            if !is_at_hand {
                reading = true;
                break;
            }
            if !self.storage.state.passes_filter(key, event.id, &event) {
                self.storage.state.count_on_join(key, |c| c.filtered_total += 1);
            } else if self.storage.state.is_being_purged(source, &event) != Match::Yes
                && let Forwarded::Stopped(why) = self.forward(key, source, target, &event)
            {
                stop = Some(why);
                break;
            }
            if let Some(reader) = self.storage.state.readers.get_mut(reader) {
                reader.position = Position::Behind(event.id + 1);
            }
            dirty |= needs_cursor;
            left = if self.storage.state.turn.have_looked_enough() { 0 } else { left - 1 };
        }
        self.storage.list_need(reader);
        let settled = self.storage.state.join_position(key).saturating_sub(1);
        dirty |= self.storage.state.is_past_old_filter(key, settled);
        Progress { moved: dirty.then_some(settled), more: more && stop.is_none(), stop, reading }
    }

    /// Offers events again whose hops_left rose after the join had passed them (HOP-6).
    fn forward_reoffers(
        &mut self,
        key: JoinKey,
        source: StoreKey,
        target: StoreKey,
        left: &mut u32,
        reading: &mut bool,
    ) -> Option<Stop> {
        while *left > 0 && !self.storage.work.is_step_long() {
            let id = self.storage.state.joins.get(&key).and_then(|join| join.reoffers.first().copied())?;
            // Events that the join has not passed yet come by themselves.
            let passed = id < self.storage.state.join_position(key);
            let entry = self.storage.state.store(source).and_then(|s| s.log.get(id)).filter(|_| passed);
            let (event, durable) = (entry.map(|e| e.event().clone()), entry.is_none_or(|e| e.on_disk()));
            if let Some(event) = &event
                && self.storage.state.must_look(key, source, target, event)
                && !self.load_body_or_wait(event.body, Task::Join(key))
            {
                *reading = true;
                return None;
            }
            if let Some(event) = event
                && self.storage.state.passes_filter(key, id, &event)
                && self.storage.state.is_being_purged(source, &event) != Match::Yes
                && let Forwarded::Stopped(stop) = self.forward(key, source, target, &event)
            {
                return Some(stop);
            }
            self.storage.record(Record::Reoffered { join: key, event: id }, durable);
            *left -= 1;
        }
        None
    }

    /// Carries one event over a join.
    fn forward(
        &mut self,
        key: JoinKey,
        source: StoreKey,
        target: StoreKey,
        event: &StoredEvent,
    ) -> Forwarded {
        let leaves = self.storage.state.store(source).map_or(0, |store| store.leaves_at(event));
        let state = &self.storage.state;
        if leaves != 0 && leaves <= state.now.wall && state.expiry_queue_in_transit(target, event).is_none() {
            self.storage.state.count_on_join(key, |c| c.expired_total += 1);
            return Forwarded::Settled;
        }
        let Some(hops) = self.storage.state.hops_after(key, event) else {
            self.storage.state.count_on_join(key, |c| c.hop_stopped_total += 1);
            return Forwarded::Settled;
        };
        let Some(origin) = self
            .storage
            .state
            .store(source)
            .map(|s| federation::origin_for_joins(&self.storage.state, s, event))
        else {
            return Forwarded::Settled;
        };
        if self.storage.state.is_behind_horizon(key, target, event, origin) {
            self.storage.state.count_on_join(key, |c| c.split_horizon_total += 1);
            return Forwarded::Settled;
        }
        if self.storage.state.is_too_costly_for_join(key, event.id, event) {
            return self.refuse_for_good(key, source, event, Code::LimitReached, TOO_COSTLY);
        }
        let mut extra = self.storage.state.joined_extra(source, event, origin, hops);
        federation::mark_join_copy(&self.storage.state, key, event, &mut extra);
        federation::set_barrier(&self.storage.state, key, event, &mut extra);
        let mut parcel = parcel(&self.storage.state.stores[source], event, extra);
        let arrival = self.arrive(target, &mut parcel);
        self.forwarded(key, (source, event), target, arrival)
    }

    /// Turns the result of an arrival into the progress of its join.
    fn forwarded(
        &mut self,
        key: JoinKey,
        (source, event): (StoreKey, &StoredEvent),
        target: StoreKey,
        arrival: Arrival,
    ) -> Forwarded {
        match arrival {
            Arrival::Stored(copy) => {
                self.storage.state.count_on_join(key, |c| c.forwarded_total += 1);
                if let Some(copy) = copy {
                    self.storage.copy_outcome_annotations((source, event.id), None, (target, copy));
                }
                Forwarded::Settled
            }
            Arrival::Known { hops_missed } => {
                self.storage.state.count_on_join(key, |c| {
                    c.duplicate_total += 1;
                    c.hop_refresh_missed_total += u64::from(hops_missed);
                });
                Forwarded::Settled
            }
            Arrival::Undecidable => self.dead_letter_undecidable(key, source, target, event),
            Arrival::Refused(refusal) => {
                self.refuse_for_good(key, source, event, refusal.code, &refusal.message)
            }
            Arrival::NoRoom(refusal) => self.storage.state.wait_for_room(key, target, refusal.code),
        }
    }

    /// A copy too old to be judged is neither stored nor dropped (DUP-7).
    fn dead_letter_undecidable(
        &mut self,
        key: JoinKey,
        source: StoreKey,
        target: StoreKey,
        event: &StoredEvent,
    ) -> Forwarded {
        let name = self.storage.state.joins.get(&key).map_or_else(String::new, |j| j.name.clone());
        let store = &self.storage.state.stores[target];
        let dest = store.name.to_string();
        let des = store.dead_event_store().map(str::to_owned);
        let cause = Cause {
            code: Code::DuplicateUndecidable,
            text: format!(
                "the event is older than the duplicate detection window of '{dest}': check whether it arrived, then retry or discard it"
            ),
            component: Component::Join(&name).into(),
            named_object: None,
            annotations: None,
        };
        self.storage.state.count(target, |c| c.undecidable_total += 1);
        tracing::warn!(store = %dest, join = %name, "event dead-lettered: older than the duplicate detection window");
        self.dead_letter_forwarded(des.as_deref(), source, event, &dest, &cause)
    }

    /// An event that the destination refuses for good goes to the source's dead event store.
    fn refuse_for_good(
        &mut self,
        key: JoinKey,
        source: StoreKey,
        event: &StoredEvent,
        code: Code,
        text: &str,
    ) -> Forwarded {
        let join = &self.storage.state.joins[&key];
        let (dest, component) = (join.settings.destination.clone(), Component::Join(&join.name).into());
        let cause = Cause { code, text: text.to_owned(), component, named_object: None, annotations: None };
        let des = self.storage.state.store(source).and_then(Store::dead_event_store).map(str::to_owned);
        let forwarded = self.dead_letter_forwarded(des.as_deref(), source, event, &dest, &cause);
        if matches!(forwarded, Forwarded::Settled) {
            self.storage.state.count_on_join(key, |c| c.dead_lettered_total += 1);
        }
        forwarded
    }

    fn dead_letter_forwarded(
        &mut self,
        des: Option<&str>,
        source: StoreKey,
        event: &StoredEvent,
        dest: &str,
        cause: &Cause,
    ) -> Forwarded {
        let dead_store = des.and_then(|name| self.storage.state.named_store(name));
        if dead_store.is_some_and(|dead_store| self.store_dead_letter(dead_store, source, event, dest, cause))
        {
            return Forwarded::Settled;
        }
        let queue = self.storage.dead_letter_queue();
        if self.store_dead_letter(queue, source, event, dest, cause) {
            return Forwarded::Settled;
        }
        Forwarded::Stopped(Stop::NoDeadLetter)
    }

    /// Records up to `batch` arrivals in an archive queue (ARC-2 to ARC-5).
    pub(crate) fn record_arrivals_in(&mut self, key: JoinKey, target: StoreKey, batch: u32) -> Progress {
        let join = &self.storage.state.joins[&key];
        let (source, mut passed) = (join.source, join.passed);
        let (mut dirty, mut stop, mut more, mut reading) = (false, None, true, false);
        for _ in 0..batch {
            if self.storage.work.is_step_long() {
                break;
            }
            let store = &self.storage.state.stores[source];
            let Some((_, arrival)) = store.arrivals.range((Excluded(passed), Unbounded)).next() else {
                more = false;
                break;
            };
            let (number, on_disk) = (arrival.number, arrival.on_disk);
            let (event, duplicate) = (arrival.event.clone(), arrival.duplicate);
            let must_look =
                self.storage.state.has_filter(key, number) || self.storage.state.dead_letters_by_keys(source);
            if must_look && !self.load_body_or_wait(event.body, Task::Join(key)) {
                reading = true;
                break;
            }
            if !self.storage.state.passes_filter(key, number, &event) {
                self.storage.state.count_on_join(key, |c| c.filtered_total += 1);
            } else {
                let forwarded = if self.storage.state.is_too_costly_for_join(key, number, &event) {
                    self.refuse_for_good(key, source, &event, Code::LimitReached, TOO_COSTLY)
                } else {
                    self.archive(key, source, target, &event, duplicate)
                };
                if let Forwarded::Stopped(why) = forwarded {
                    stop = Some(why);
                    break;
                }
            }
            passed = number;
            dirty |= on_disk;
        }
        if let Some(join) = self.storage.state.joins.get_mut(&key) {
            join.passed = passed;
        }
        dirty |= self.storage.state.is_past_old_filter(key, passed);
        Progress { moved: dirty.then_some(passed), more: more && stop.is_none(), stop, reading }
    }

    fn archive(
        &mut self,
        key: JoinKey,
        source: StoreKey,
        target: StoreKey,
        event: &StoredEvent,
        duplicate: bool,
    ) -> Forwarded {
        let Some(hops) = self.storage.state.hops_after(key, event) else {
            self.storage.state.count_on_join(key, |c| c.hop_stopped_total += 1);
            return Forwarded::Settled;
        };
        let Some(origin) = self
            .storage
            .state
            .store(source)
            .map(|s| federation::origin_for_joins(&self.storage.state, s, event))
        else {
            return Forwarded::Settled;
        };
        if self.storage.state.is_too_costly_for_join(key, event.id, event) {
            return self.refuse_for_good(key, source, event, Code::LimitReached, TOO_COSTLY);
        }
        let mut extra = self.storage.state.joined_extra(source, event, origin, hops);
        extra.provenance.set_barrier(None);
        extra.archived = true;
        extra.archive_duplicate = duplicate;
        let mut parcel = parcel(&self.storage.state.stores[source], event, extra);
        let arrival = self.arrive_in_archive(target, &mut parcel);
        self.forwarded(key, (source, event), target, arrival)
    }
}

impl State {
    /// Whether the cursor would leave behind a filter that was changed.
    fn is_past_old_filter(&self, key: JoinKey, settled: u64) -> bool {
        let oldest = self.joins.get(&key).and_then(|join| join.old_filters.front());
        oldest.is_some_and(|(up_to, _)| *up_to <= settled)
    }

    /// The next event at or above an id, from the store or from what is spooled for its joins.
    fn next_on_join(&self, source: StoreKey, at: EventId) -> Option<Next> {
        let store = self.store(source)?;
        // Neighbours don't wait for the line of `$topics`.
        let last = if self.fanout.log == Some(source) { store.last_id() } else { store.channel()?.offered };
        let stored = store.log.first_from(at).filter(|e| e.event().id <= last);
        let spooled = store.spool.range(at..).next().map(|(_, entry)| entry);
        if let Some(entry) = spooled.filter(|s| stored.is_none_or(|e| s.event().id < e.event().id)) {
            return Some(Next { event: entry.event().clone(), needs_cursor: true });
        }
        stored.map(|entry| Next { event: entry.event().clone(), needs_cursor: entry.on_disk() })
    }

    /// The filter that holds for the source event, or arrival, of this number lets it pass (FIL-2, FIL-4).
    pub(crate) fn passes_filter(&self, key: JoinKey, number: u64, event: &StoredEvent) -> bool {
        if let Some(join) = self.joins.get(&key).filter(|join| Some(join.source) == self.fanout.log) {
            return federation::passes_topics(self, join, event);
        }
        let Some(filter) = self.filter_for(key, number) else { return true };
        // A message that can't be read any more goes on, for somebody to see.
        let Some(message) = self.bodies.get(event.body) else {
            return Lifecycle::decode(Some(filter.source())) == Lifecycle::Active;
        };
        let view = View::new(message, event);
        is_too_costly(filter, &view) || self.turn.passes(filter, &view)
    }

    /// Whether an event has passed the filter of a join only because that is too costly to evaluate. It is then a dead letter, except
    /// on the way to a peer's subscribers, whose selectors the peer applies.
    fn is_too_costly_for_join(&self, key: JoinKey, number: u64, event: &StoredEvent) -> bool {
        let filter = self.filter_for(key, number).filter(|_| self.joins[&key].interested.is_none());
        filter.is_some_and(|filter| {
            self.bodies
                .get(event.body)
                .is_some_and(|message| is_too_costly(filter, &View::new(message, event)))
        })
    }

    /// Whether the message of an event must be looked at to tell if it crosses a join, or what it replaces where it
    /// comes to.
    fn must_look(&self, key: JoinKey, source: StoreKey, target: StoreKey, event: &StoredEvent) -> bool {
        self.has_filter(key, event.id)
            || self.store(target).is_some_and(|store| store.has_publish_keys() || store.copies())
            || self.dead_letters_by_keys(source)
            || self.dead_letters_by_keys(target)
            || self.is_being_purged(source, event) == Match::Unread
    }

    /// Whether a filter holds for the source event, or arrival, of this number.
    fn has_filter(&self, key: JoinKey, number: u64) -> bool {
        self.filter_for(key, number).is_some()
    }

    fn filter_for(&self, key: JoinKey, number: u64) -> Option<&Selector> {
        let join = self.joins.get(&key)?;
        match join.old_filters.iter().find(|(up_to, _)| number <= *up_to) {
            Some((_, old)) => old.as_ref(),
            None => self.readers.get(join.reader).and_then(|reader| reader.filter.as_ref()),
        }
    }

    /// The hops of an event beyond this join; `None` if it may not cross it (HOP-2, INT-3).
    fn hops_after(&self, key: JoinKey, event: &StoredEvent) -> Option<Hops> {
        let join = self.joins.get(&key)?;
        let extra = event.extra.as_ref();
        let left = extra.and_then(|extra| extra.hops_left);
        if join.interested.is_some() {
            let channel = self.store(join.source)?.channel()?;
            let by_interest = extra.map_or(0, |extra| extra.interest_hops);
            let may_go_on = by_interest < u32::from(channel.settings.interest_hops());
            return may_go_on.then(|| Hops { left, by_interest: by_interest + 1 });
        }
        let max_hops = join.settings.max_hops;
        let left = match left {
            None => max_hops,
            Some(0) => return None,
            Some(left) => (left - 1).min(max_hops),
        };
        Some(Hops { left: Some(left), by_interest: 0 })
    }

    /// Whether the event has been at the destination, as its path says (LOOP-3, INT-3).
    fn is_behind_horizon(&self, key: JoinKey, target: StoreKey, event: &StoredEvent, origin: Origin) -> bool {
        let Some(join) = self.joins.get(&key).filter(|join| join.settings.split_horizon) else {
            return false;
        };
        if let Some(neighbour) = &join.interested {
            return federation::has_been_at(self, neighbour, event);
        }
        let Some(target) = self.store(target) else { return false };
        let on_path =
            event.extra.as_ref().is_some_and(|e| e.provenance.has_passed(|uid| target.was_identity(uid)));
        on_path || target.was_identity(origin.store)
    }

    fn wait_for_room(&mut self, key: JoinKey, target: StoreKey, code: Code) -> Forwarded {
        if code == Code::DiskFull {
            return Forwarded::Stopped(Stop::DiskFull);
        }
        if let Some(store) = self.store_mut(target) {
            store.waiting.insert(Task::Join(key));
        }
        Forwarded::Stopped(Stop::DestinationFull)
    }

    /// The facts that a joined event carries besides those of its message.
    fn joined_extra(&self, source: StoreKey, event: &StoredEvent, origin: Origin, hops: Hops) -> Extra {
        let none = Extra::default();
        let before = event.extra.as_deref().unwrap_or(&none);
        let is_hidden = self.store(source).is_some_and(|store| store.is_hidden);
        let topic = before
            .topic
            .as_ref()
            .filter(|_| is_hidden)
            .map(|topic| federation::onward_topic(self, topic, before));
        let mut origin_store = topic.as_deref().or_else(|| first_name(before)).map(str::to_owned);
        let mut provenance = before.provenance.clone();
        let is_addressed = !provenance.is_joined();
        if let Some(store) = self.store(source) {
            if !store.is_queue() {
                let topic = before.topic.as_ref().filter(|_| is_hidden).unwrap_or(&store.name);
                provenance.add_subscription_markers(&federation::fill_markers(self, topic, store, event));
                if !virtual_topic::rules(self).is_empty() {
                    provenance.add_fill_markers(virtual_topic::entry::marks_for(self, topic, before));
                }
            }
            provenance.push_store(store.uid);
            origin_store = origin_store.or_else(|| Some(self.federation.network_topic(&store.name)));
        }
        federation::stamp_copy(self, source, event, origin, &mut provenance);
        provenance.forget_oldest_stores();
        Extra {
            origin: Some(origin),
            origin_store,
            hops_left: hops.left,
            provenance,
            interest_hops: hops.by_interest,
            publisher: before.publisher.clone(),
            // The message has reached the place that it was sent to. What a join adds is no part of that.
            transit: before.transit.clone().map(|transit| without_destination(transit, is_addressed)),
            report: before.report,
            dead: before
                .dead
                .as_ref()
                .filter(|_| hops.by_interest > 0 && self.shares_dead_letters())
                .cloned(),
            topic,
            ..Extra::default()
        }
    }

    fn count_on_join(&mut self, key: JoinKey, change: impl FnOnce(&mut crate::admin::JoinCounters)) {
        if let Some(join) = self.joins.get_mut(&key) {
            change(&mut join.counters);
        }
    }
}

fn without_destination(transit: Arc<Transit>, is_addressed: bool) -> Arc<Transit> {
    match transit.destination {
        None => transit,
        // The brokers that a client's message has passed on its way here have not stored it.
        Some(_) if is_addressed => {
            Arc::new(Transit { destination: None, path: Vec::new(), ..Transit::clone(&transit) })
        }
        Some(_) => Arc::new(Transit { destination: None, ..Transit::clone(&transit) }),
    }
}

/// An event on its way to another store, with what it takes along.
fn parcel(source: &Store, event: &StoredEvent, extra: Extra) -> StoredEvent {
    StoredEvent { extra: Some(Arc::new(extra)), ..source.corrected(event) }
}

/// Whether a join leaves everything to its primary now (ORD-3).
pub(crate) fn stands_by(state: &State, key: JoinKey) -> bool {
    state.joins.get(&key).is_some_and(|join| join.stop == Some(crate::join::Stop::Standby))
}

/// Source events, or arrivals, that the join has not forwarded and would.
pub(crate) fn join_backlog(state: &State, key: JoinKey) -> u64 {
    let Some(join) = state.joins.get(&key).filter(|_| !stands_by(state, key)) else { return 0 };
    let Some(store) = state.store(join.source) else { return 0 };
    if join.settings.archive {
        let ahead = store.arrivals.values().filter(|arrival| arrival.number > join.passed);
        let passing = ahead.filter(|arrival| state.passes_filter(key, arrival.number, &arrival.event));
        return passing.count() as u64;
    }
    let at = state.join_position(key);
    let passes = |entry: &Entry| state.passes_filter(key, entry.event().id, entry.event());
    let spooled = store.spool.range(at..).filter(|(_, entry)| passes(entry)).count() as u64;
    let filter = state.readers.get(join.reader).and_then(|reader| reader.filter.as_ref());
    if filter.is_none() && join.old_filters.is_empty() {
        return spooled + store.log.len_from(at);
    }
    spooled + store.log.count_from(at, passes)
}
