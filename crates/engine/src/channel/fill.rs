//! Shared named objects: their reader puts each event into a queue of the object, and the object's consumers compete for it
//! there (SH-1 to SH-3). The event keeps its id and its message, so that a copy costs a few bytes.

use super::Next;
use crate::broker::Broker;
use crate::channel::named_object::Object;
use crate::channel::reader::{Position, Reader, ReaderKey};
use crate::effect::Step;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::event_log::Entry;
use crate::{federation, hooks};
use postroad_model::id::{EventId, ObjectKey, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{FilterBinding, NamedObjectSettings, ObjectType, QueueSettings};
use postroad_record::{MadeBy, Record, StoreDefinition, StoredEvent};
use postroad_selector::Selector;

/// Events that one task puts into a queue at most.
const FILLED_PER_TASK: usize = 512;

impl Broker {
    /// Puts what an object has not looked at into its queue, or into the one that it fills for others; whether there is more to
    /// do.
    pub(super) fn fill_up(&mut self, key: ReaderKey, queue: Option<StoreKey>) -> bool {
        if !hooks::put_retained(self, key) {
            return false;
        }
        for _ in 0..FILLED_PER_TASK {
            if self.storage.work.is_step_long() {
                return true;
            }
            if self.storage.state.readers.get(key).is_none() {
                // Its subscription has ended, because its queue is gone.
                return false;
            }
            match self.storage.state.next_for(key) {
                Next::New(id) => {
                    match queue {
                        Some(queue) if self.storage.waits_for_memory(key, queue) => return false,
                        Some(queue) => self.storage.fill(key, queue, id),
                        None => {
                            let store = self.storage.state.readers.get(key).map(|reader| reader.store);
                            if store.is_none_or(|store| !self.load_or_wait(store, id, Task::Feed(key)))
                                || !hooks::put_into(self, key, id)
                            {
                                return false;
                            }
                        }
                    }
                    if let Some(reader) = self.storage.state.readers.get_mut(key) {
                        reader.position = Position::Behind(id + 1);
                    }
                }
                Next::Unread(id) => {
                    let store = self.storage.state.readers.get(key).map(|reader| reader.store);
                    if store.is_none_or(|store| !self.load_or_wait(store, id, Task::Feed(key))) {
                        return false;
                    }
                }
                Next::Looked => {}
                Next::TooCostly(id) => return self.dead_letter_too_costly(key, id),
                // Nothing ever comes back to it: its queue has what its consumers return.
                Next::End | Next::Again(_) | Next::Gone(_) | Next::Wait(_) => {
                    let behind =
                        |reader: &&mut crate::channel::reader::Reader| reader.position != Position::Tail;
                    if self.storage.state.readers.get_mut(key).filter(behind).is_some() {
                        self.storage.reach_tail(key);
                        self.storage.store_restricted_position(key);
                    }
                    return false;
                }
            }
            if self.storage.state.turn.have_looked_enough() {
                break;
            }
        }
        true
    }
}

impl Storage {
    /// Makes the queue of an object that is about to be made. It has the name by which operators know the object, and nobody
    /// can address it.
    pub(crate) fn create_backlog(
        &mut self,
        object: ObjectKey,
        channel: StoreKey,
        (name, low, made_by): (&str, EventId, MadeBy),
        settings: &NamedObjectSettings,
    ) {
        let store = self.state.store_index.free_keys.pop().unwrap_or_else(|| self.state.stores.next_key());
        let name = self.state.backlog_name(channel, name, settings).unwrap_or_default();
        // Ids of retained publications are lower.
        let first = if settings.topics.is_some() { 1 } else { low.max(1) };
        let queue = backlog_settings(settings, first);
        let (uid, definition) = (self.work.new_uid(), StoreDefinition::Backlog { object, settings: queue });
        self.record(Record::StoreCreated { store, uid, name, definition, made_by }, settings.persistent);
    }

    /// Puts an event into the queue of a shared object. Both records are in one step, so that a crash neither loses nor
    /// doubles it.
    pub(crate) fn fill(&mut self, key: ReaderKey, queue: StoreKey, id: EventId) {
        // An earlier reader may have evicted the event.
        let entry = self.state.stores[self.state.readers[key].store].log.get(id).cloned();
        self.fill_run(key, queue, entry.as_slice());
    }

    /// The same for a run of events, which the reader wants all.
    pub(crate) fn fill_run(&mut self, key: ReaderKey, queue: StoreKey, run: &[Entry]) {
        let (reader, Some(last)) = (&self.state.readers[key], run.last()) else { return };
        // Invariant: only the reader of a named object has a queue.
        let object = &self.state.objects[&reader.who.object().expect("the reader is a named object's")];
        let (object, durable) = (object.key, object.settings.persistent && last.on_disk());
        let first = reader.is_session().then(|| self.state.stores[queue].next_id);
        let source = reader.store;
        for (at, entry) in (0..).zip(run) {
            let id = first.map_or(entry.event().id, |first| first + at);
            let event = StoredEvent { id, ..self.state.stores[source].corrected(entry.event()) };
            self.store_copy(queue, event, entry.after(), durable);
        }
        self.work.schedule(Task::Dispatch(queue));
        self.record(Record::ObjectMoved { object, low: last.event().id + 1, done: Vec::new() }, durable);
    }

    /// Fills the queue of an object a little further, so that a purge reaches the events up to `to`. It does not wait for memory,
    /// which only a purge may be able to free. Returns the id at which the purge continues, or `None` if the queue has had them all.
    pub(crate) fn fill_for_purge(&mut self, queue: StoreKey, to: EventId) -> Option<EventId> {
        self.form_groups();
        let object = self.state.store(queue)?.backlog_of?;
        let from = self.state.first_unfilled(object).filter(|from| *from <= to)?;
        let key = self.state.objects[&object].reader;
        self.leave_group(key);
        for _ in 0..FILLED_PER_TASK {
            match self.state.next_for(key) {
                Next::New(id) if id <= to => {
                    self.fill(key, queue, id);
                    self.state.readers[key].position = Position::Behind(id + 1);
                }
                Next::Looked => {}
                _ => break,
            }
        }
        self.list_need(key);
        (self.state.readers[key].position != Position::Behind(from)).then_some(from)
    }

    /// The events up to `last` have passed the queue of a reader's object. None of them is on disk.
    pub(crate) fn note_passed(&mut self, key: ReaderKey, last: EventId) {
        if let Some(object) = self.state.readers[key].who.object() {
            self.record(Record::ObjectMoved { object, low: last + 1, done: Vec::new() }, false);
        }
    }

    /// Stores a copy of an event in the queue of an object. It leaves the broker no sooner than the event itself, `after` a step.
    pub(crate) fn copy_into(&mut self, queue: StoreKey, event: StoredEvent, after: Step, durable: bool) {
        self.store_copy(queue, event, after, durable);
        self.work.schedule(Task::Dispatch(queue));
    }

    fn store_copy(&mut self, queue: StoreKey, event: StoredEvent, after: Step, durable: bool) {
        let store = &mut self.state.stores[queue];
        store.last_after = store.last_after.max(after);
        let leaves = store.leaves_at(&event);
        if !store.honour_capacity() {
            // Consumers take their share first.
            self.work.schedule(Task::Dispatch(queue));
            self.work.schedule(Task::Evict(queue));
        }
        self.state.turn.note_copy(&event);
        self.record(Record::Stored { store: queue, event }, durable);
        if leaves != 0 {
            self.watch_expiry(queue, leaves);
        }
    }

    /// A consumer brings a selector to a shared object to which selectors are bound. It becomes the object's while nobody
    /// depends on another one (SH-9).
    pub(crate) fn bind_selector(
        &mut self,
        key: ObjectKey,
        selector: Option<&Selector>,
    ) -> Result<(), Refusal> {
        let (Some(selector), Some(queue)) = (selector.map(Selector::source), self.state.backlog(key)) else {
            return Ok(());
        };
        let object = &self.state.objects[&key];
        let held = object.settings.selector.as_deref().or(object.bound.as_deref());
        if object.settings.filter_binding == FilterBinding::Consumer || held == Some(selector) {
            return Ok(());
        }
        let reader = self.state.readers.get(object.reader);
        let has_read_all = reader.is_some_and(|reader| reader.position == Position::Tail);
        let is_idle = queue.log.is_empty() && queue.consumers.is_empty() && has_read_all;
        if !is_idle || object.settings.selector.is_some() {
            let (name, events) = (&object.name, queue.log.len());
            let has = held.map_or("no selector".to_owned(), |held| format!("the selector \"{held}\""));
            let text = format!(
                "the shared named object '{name}' has {has}, {events} events and {} consumers: use the same selector or none, or \
                 define the object with filter_binding = \"consumer\"",
                queue.consumers.len()
            );
            return Err(Refusal::new(Code::SelectorConflict, name, text));
        }
        let offered = self.state.stores[object.store].expect_channel().offered;
        let from = self.state.readers[object.reader].next_unread(offered);
        let durable = object.settings.persistent;
        self.record(Record::ObjectBound { object: key, selector: selector.to_owned(), from }, durable);
        Ok(())
    }

    /// The last consumer of a subscription that is shared and not durable ends it.
    pub(crate) fn left_backlog(&mut self, queue: StoreKey) {
        let now = self.state.now.mono;
        let Some(store) = self.state.store(queue).filter(|store| store.consumers.is_empty()) else { return };
        let Some(object) = store.backlog_of.and_then(|object| self.state.objects.get_mut(&object)) else {
            return;
        };
        if object.is_volatile() {
            object.unused_since = Some(now);
            self.work.schedule(Task::Lapse(object.key));
        }
        let object = object.key;
        self.note_attendance(object, false);
        self.note_offline(object);
    }
}

impl State {
    /// The shared object whose queue a store is, with its channel.
    pub(crate) fn object_behind(&self, store: &Store) -> Option<(&Object, &Store)> {
        let object = self.objects.get(&store.backlog_of?)?;
        Some((object, self.store(object.store)?))
    }

    /// The store whose events these are: the channel, for the queue of a shared object.
    pub(crate) fn source_of<'a>(&'a self, store: &'a Store) -> &'a Store {
        self.object_behind(store).map_or(store, |(_, channel)| channel)
    }

    /// The first event that an object has yet to copy into its queue, if it is behind and [copies all](Reader::copies_all).
    pub(crate) fn first_unfilled(&self, object: ObjectKey) -> Option<EventId> {
        let reader = self.readers.get(self.objects.get(&object)?.reader)?;
        match reader.position {
            Position::Behind(at) if reader.copies_all() => Some(at),
            _ => None,
        }
    }

    /// Whether more events are on their way into the queue of an object.
    pub(crate) fn is_filling(&self, queue: &Store) -> bool {
        let object = queue.backlog_of.and_then(|object| self.objects.get(&object));
        let reader = object.and_then(|object| self.readers.get(object.reader));
        let is_behind =
            |reader: &Reader| reader.backlog == Some(queue.key) && reader.position != Position::Tail;
        reader.is_some_and(is_behind) && !self.runtime.index_memory.is_full()
    }

    /// The queue of a shared object.
    pub(crate) fn backlog(&self, object: ObjectKey) -> Option<&Store> {
        let of_network = || federation::network_queue_of(self, self.objects.get(&object)?);
        self.store(self.object_index.backlogs.get(&object).copied().or_else(of_network)?)
    }
}

/// The settings of an object's queue, whose events begin with `first`.
pub(crate) fn backlog_settings(settings: &NamedObjectSettings, first: EventId) -> QueueSettings {
    QueueSettings {
        // Events keep their order, whatever their priority (QU-7).
        max_priority: 0,
        exclusive: settings.object_type != ObjectType::Shared && settings.topics.is_none(),
        consumers_before_dispatch: settings.consumers_before_dispatch,
        delay_before_dispatch: settings.delay_before_dispatch,
        redelivery: settings.redelivery.clone(),
        first_event_id: first,
        capacity: u32::try_from(settings.capacity).unwrap_or(u32::MAX),
        max_bytes: settings.max_bytes,
        honour_capacity: !settings.limits_backlog(),
        ..QueueSettings::default()
    }
}
