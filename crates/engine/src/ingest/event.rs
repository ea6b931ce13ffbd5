//! What an admitted message becomes: an event of its store.

use crate::broker::Broker;
use crate::channel::switch_off;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::{federation, hooks};
use postroad_model::address::Options;
use postroad_model::id::{BodyId, EventId, StoreKey, WallMs};
use postroad_model::message::{Incoming, MAX_PRIORITY};
use postroad_record::{Extra, Record, Removal, StoredEvent};
use std::sync::Arc;

/// Ids that one durable reservation covers.
const RESERVED_IDS: u64 = 65_536;

/// Properties of an event, besides its message and its place.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) durable: bool,
    pub(crate) priority: u8,
    pub(crate) expires: WallMs,
    /// True if the message is on disk where it comes from. Then it stays on disk, whatever its sender said.
    pub(crate) stays_on_disk: bool,
}

impl Facts {
    /// The facts of an event that goes on to another store. One that has waited comes from [`Store::corrected`].
    pub(crate) const fn of(event: &StoredEvent) -> Self {
        Self {
            durable: event.durable,
            priority: event.priority,
            expires: event.expires,
            stays_on_disk: false,
        }
    }
}

/// The treatment of an admitted message at its store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Entry {
    /// False if the store has no reader and keeps no history.
    pub(crate) is_wanted: bool,
    /// The time as of which the message is the retained publication of its topic.
    pub(crate) retained_at: Option<WallMs>,
    /// True if a publication for `$topics` need not be stored there, see [`direct`](crate::channel::fanout::direct).
    pub(crate) may_skip_log: bool,
}

impl Entry {
    /// The entry of a message that is only stored.
    pub(crate) const fn stored_if(is_wanted: bool) -> Self {
        Self { is_wanted, retained_at: None, may_skip_log: false }
    }
}

impl Broker {
    /// The entry of publications and of messages for queues, from clients, joins, links, the schedule and the broker itself.
    /// Copies and moves of stored events, such as archives and dead letters, call [`Self::store_event`] directly.
    /// Returns the id of the event, if the store has one. The message must be admitted, and among the bodies.
    #[inline]
    pub(crate) fn enter(
        &mut self,
        key: StoreKey,
        body: BodyId,
        facts: &Facts,
        mut extra: Option<Arc<Extra>>,
        entry: Entry,
    ) -> Option<EventId> {
        if let Some(extra) = &mut extra
            && self.storage.state.fanout.log == Some(key)
        {
            switch_off::keep_local(&self.storage.state, extra);
        }
        if let Some(time) = entry.retained_at {
            let store = &self.storage.state.stores[key];
            let topic = extra.as_ref().and_then(|extra| extra.topic.as_ref()).filter(|_| store.is_hidden);
            let topic = Arc::clone(topic.unwrap_or(&store.name));
            hooks::retain(self, &topic, body, facts, extra.as_deref(), time);
        }
        if !entry.is_wanted {
            return None;
        }
        if self.storage.state.stores[key].copies()
            && extra.as_ref().is_none_or(|it| it.report.copy_mark().needs_copy())
        {
            return self.enter_with_copy(key, body, facts, extra, entry);
        }
        self.enter_without_copy(key, body, facts, extra, entry)
    }

    /// The rest of [`Self::enter`], for a wanted message whose copy is settled.
    #[expect(clippy::inline_always, reason = "it saves a call on the hot path")]
    #[inline(always)]
    pub(super) fn enter_without_copy(
        &mut self,
        key: StoreKey,
        body: BodyId,
        facts: &Facts,
        mut extra: Option<Arc<Extra>>,
        entry: Entry,
    ) -> Option<EventId> {
        if extra.as_ref().is_none_or(|extra| extra.origin.is_none()) {
            self.storage.prove_identity(key);
        }
        if entry.may_skip_log && self.fill_directly(key, body, facts, &mut extra) {
            return None;
        }
        Some(self.store_event(key, body, facts, extra))
    }

    /// Stores an event under the next id, and wakes whoever reads the store. The message must be among the bodies.
    pub(crate) fn store_event(
        &mut self,
        key: StoreKey,
        body: BodyId,
        facts: &Facts,
        mut extra: Option<Arc<Extra>>,
    ) -> EventId {
        let reported =
            extra.as_mut().and_then(|extra| hooks::take_arrival_report(&self.storage.state, key, extra));
        let store = &self.storage.state.stores[key];
        let id = store.next_id;
        let durable = store.keeps_on_disk(facts.durable || facts.stays_on_disk);
        let is_queue = store.is_queue();
        if !durable && !store.in_memory && id >= store.reserved_below {
            self.storage.reserve_ids(key);
        }
        if durable {
            self.storage.write_body(body, is_queue);
            self.storage.mark_ahead(key, id);
        }
        let event = self.storage.state.event(id, body, facts, extra);
        let store = &self.storage.state.stores[key];
        let leaves = store.leaves_at(&event);
        let arrival = (!store.archives_out.is_empty()).then(|| event.clone());
        let values = self.storage.state.publish_key_values(store, &event);
        let replaced = store.replaced_by(&values);
        if !values.is_empty() {
            self.storage.record(Record::Keyed { store: key, event: id, values }, durable);
        }
        self.storage.record(Record::Stored { store: key, event }, durable);
        if !is_queue {
            federation::on_event_stored(&mut self.storage.state, key, id);
        }
        if let Some(event) = arrival {
            self.storage.record_arrival(key, event, false);
        }
        if !replaced.is_empty() {
            self.take_out(key, &replaced, Removal::Replaced);
        }
        if leaves != 0 {
            self.storage.watch_expiry(key, leaves);
        }
        self.storage.work.schedule(if is_queue { Task::Dispatch(key) } else { Task::FanOut(key) });
        if !self.storage.state.store_index.triggers.is_empty() {
            hooks::trigger_on_arrival(self, key, facts.priority, durable);
        }
        if let Some(asked) = reported {
            hooks::Reporter::new(self).arrived(key, id, asked);
        }
        if self.storage.state.fanout.log == Some(key) {
            federation::on_publication_stored(&mut self.storage.state, key, id);
            crate::channel::fanout::bypass::offer(self, key, id);
        } else if !is_queue && !self.storage.state.fanout.filters.is_empty() {
            hooks::copy_to_topics(self, key, id);
        }
        id
    }
}

impl Storage {
    /// Stores an admitted message again under the id that it had in this store. The caller makes it ready for its consumers.
    pub(crate) fn restore_event(&mut self, key: StoreKey, event: StoredEvent, durable: bool) {
        let store = &self.state.stores[key];
        debug_assert!(event.id < store.next_id && store.log.get(event.id).is_none(), "event id is in use");
        let leaves = store.leaves_at(&event);
        if durable {
            self.write_body(event.body, store.is_queue());
        }
        let priority = event.priority;
        self.record(Record::Stored { store: key, event }, durable);
        hooks::trigger_on_return(self, key, priority);
        if leaves != 0 {
            self.watch_expiry(key, leaves);
        }
    }

    /// Reserves the next ids of a store for events that are not written, so that a restart does not give them again.
    #[cold]
    pub(crate) fn reserve_ids(&mut self, key: StoreKey) {
        let below = self.state.stores[key].next_id + RESERVED_IDS;
        self.record(Record::IdsReserved { store: key, below }, true);
        let store = &mut self.state.stores[key];
        store.last_after = store.last_after.max(self.work.step_under_way());
    }

    /// Writes the bytes of a message into the step under way, once. `in_queue` says that a queue takes it.
    pub(crate) fn write_body(&mut self, body: BodyId, in_queue: bool) {
        if self.state.bodies.on_disk(body) {
            return;
        }
        if let Some((step, at)) = self.encode_body(body) {
            self.state.bodies.write(body, step, at, in_queue);
        }
    }

    /// Gives the store a new identity where the last start does not prove the old one (DUP-3).
    pub(crate) fn prove_identity(&mut self, key: StoreKey) {
        if self.state.store(key).is_some_and(|store| !store.identity_proved) {
            let (uid, from) = (self.work.new_uid(), self.state.store(key).map_or(0, |store| store.next_id));
            self.record(Record::StoreUidRenewed { store: key, uid, from }, true);
        }
    }
}

impl State {
    pub(crate) fn facts(&self, store: &Store, options: &Options, message: &Incoming) -> Facts {
        let ttl = options.expiry_ms.or(message.ttl_ms.map(u64::from));
        let by_ttl = ttl.filter(|&ms| ms > 0).map(|ms| self.now.wall.saturating_add(ms));
        let by_sender = [by_ttl, message.absolute_expiry.filter(|&at| at > 0)].into_iter().flatten().min();
        let asked = by_sender.unwrap_or(0);
        let expires = store.queue().map_or(asked, |q| q.settings.expires_at(self.now.wall, asked));
        Facts {
            durable: options.durable.unwrap_or(message.durable),
            priority: options.priority.unwrap_or(message.priority).min(MAX_PRIORITY),
            expires,
            stays_on_disk: false,
        }
    }

    /// Whether anybody can ever want an event of this store.
    pub(crate) fn is_needed(&self, store: &Store) -> bool {
        store.channel().is_none_or(|channel| {
            !channel.keeps_by_interest()
                || !channel.readers.all.is_empty()
                || !store.joins_out.is_empty()
                || !store.archives_out.is_empty()
                || (!self.fanout.filters.is_empty() && self.fanout.may_match(&store.name))
        })
    }

    /// The event that a message becomes.
    pub(crate) fn event(
        &self,
        id: EventId,
        body: BodyId,
        facts: &Facts,
        extra: Option<Arc<Extra>>,
    ) -> StoredEvent {
        StoredEvent {
            id,
            body,
            arrived: self.now.wall,
            expires: facts.expires,
            priority: facts.priority,
            durable: facts.durable,
            extra,
        }
    }
}

impl State {
    /// When a message expires, with a limit of so many milliseconds; 0 for never and for no limit.
    pub(crate) fn capped(&self, expires: u64, max_expiry: u64) -> u64 {
        let most = self.now.wall.saturating_add(max_expiry);
        match (max_expiry, expires) {
            (0, _) => expires,
            (_, 0) => most,
            _ => expires.min(most),
        }
    }

    /// Whether the messages of a queue are commands.
    pub(crate) fn takes_commands(&self, key: StoreKey) -> bool {
        self.store(key).and_then(|store| store.queue()).is_some_and(|queue| queue.settings.stream)
    }
}
