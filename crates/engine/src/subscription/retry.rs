//! Dead letters that go back to the named object that owed them, and to no other subscriber (AK-9). The event has its old id
//! again, which all others have passed.

use crate::channel::reader::{Pending, Position, ReaderKey};
use crate::effect::Step;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::capacity::is_full;
use crate::store::dead_letter::has_expired_before;
use postroad_model::id::{EventId, ObjectKey, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{Record, StoredEvent};
use std::sync::Arc;

/// Why an edited message can't go back to an exclusive object.
const DIFFERS: &str = "its channel still has the original event, and the message differs from it";

impl State {
    /// An exclusive object owes an event again. What lies between that and its position stays finished.
    pub(crate) fn apply_owes(&mut self, key: ObjectKey, event: EventId) {
        // References are checked after the replay.
        let Some(object) = self.objects.get_mut(&key) else { return };
        let done = &mut self.readers[object.reader].done;
        if event < object.low {
            done.insert(event, object.low - 1);
            (object.low, object.begin) = (event, object.begin.min(event));
        }
        done.remove(event, event);
    }

    /// Whether a retry makes the object owe the event that its channel still has, so that no change of the letter can reach it.
    pub(crate) fn retries_original(&self, object: ObjectKey, letter: &StoredEvent) -> bool {
        let dead = letter.extra.as_ref().and_then(|extra| extra.dead.as_ref());
        let log = &self.stores[self.objects[&object].store].log;
        !self.object_index.backlogs.contains_key(&object)
            && dead.is_some_and(|dead| log.get(dead.event_id).is_some())
    }

    /// Refuses an edited dead letter for an object that would get the original event instead (DLQ-9).
    pub(crate) fn check_takes_edit(&self, object: ObjectKey, letter: &StoredEvent) -> Result<(), Refusal> {
        if self.retries_original(object, letter) { Err(refusal(self, object, DIFFERS)) } else { Ok(()) }
    }
}

/// Gives a dead letter back to one named object.
pub(crate) struct Retry<'a> {
    storage: &'a mut Storage,
    object: ObjectKey,
    /// Whether the body of the dead letter is on disk. An edited body is not written yet, and must become as durable.
    on_disk: bool,
}

impl<'a> Retry<'a> {
    pub(crate) const fn new(storage: &'a mut Storage, object: ObjectKey, on_disk: bool) -> Self {
        Self { storage, object, on_disk }
    }

    /// The object owes the message again, without failed attempts.
    ///
    /// # Errors
    /// `ILLEGAL_STATE`, if that would reach others or nobody. Then nothing has changed.
    pub(crate) fn give_back(&mut self, mut event: StoredEvent) -> Result<(), Refusal> {
        let state = &self.storage.state;
        let object = &state.objects[&self.object];
        let channel = &state.stores[object.store];
        // An event that was purged or evicted from a log stays away.
        let may_restore = channel.expect_channel().keeps_by_interest()
            || (has_expired_before(&event) && !channel.has_publish_keys());
        let mut extra = Arc::unwrap_or_clone(event.extra.take().unwrap_or_default());
        event.id = extra.dead.take().map_or(0, |dead| dead.event_id);
        extra.origin.take_if(|origin| channel.was_identity(origin.store));
        extra.message_id = None;
        (event.extra, event.arrived) =
            (Some(extra).filter(|extra| !extra.is_empty()).map(Arc::new), state.now.wall);
        if !(1..channel.next_id).contains(&event.id) {
            return Err(self.refusal("its channel was recreated"));
        }
        match state.object_index.backlogs.get(&self.object) {
            Some(&queue) => self.put_into_queue(queue, event),
            None => self.owe_again(event, may_restore),
        }
    }

    /// The first event that the object has not looked at.
    fn unread(&self) -> EventId {
        let state = &self.storage.state;
        let reader = &state.readers[state.objects[&self.object].reader];
        reader.next_unread(state.stores[reader.store].expect_channel().offered)
    }

    fn put_into_queue(&mut self, queue: StoreKey, event: StoredEvent) -> Result<(), Refusal> {
        let (state, id) = (&self.storage.state, event.id);
        let (store, key) = (&state.stores[queue], state.objects[&self.object].reader);
        let reader = &state.readers[key];
        let is_ahead = id >= self.unread() && !reader.done.contains(id);
        if store.log.get(id).is_some() || (is_ahead && state.stores[reader.store].log.get(id).is_some()) {
            return Err(self.refusal("its position was moved back, so the event will be redelivered anyway"));
        }
        let durable = !store.in_memory && self.on_disk;
        if durable {
            self.storage.write_body(event.body, true);
        }
        // Its older events must be in the queue, too, to come first.
        self.storage.leave_group(key);
        self.storage.copy_into(queue, event, Step(0), durable);
        // Consumers with selectors have passed its place.
        self.storage.make_ready(queue, id, 0);
        Ok(())
    }

    fn owe_again(&mut self, event: StoredEvent, may_restore: bool) -> Result<(), Refusal> {
        let (state, id) = (&self.storage.state, event.id);
        let object = &state.objects[&self.object];
        let (key, reader, persistent) = (object.store, object.reader, object.settings.persistent);
        let store = &state.stores[key];
        if state.is_pending_for(reader, id) && store.log.get(id).is_some() {
            return Err(self.refusal("its position was moved back, so the event will be redelivered anyway"));
        }
        if !state.reader_wants(reader, &event) {
            return Err(
                self.refusal("its selector no longer matches the message, or is too costly to evaluate")
            );
        }
        // Joins and non-durable subscribers can't be told to skip an event.
        let would_get_it = |other: ReaderKey| {
            let other = &state.readers[other];
            other.who.object().is_none() && matches!(other.position, Position::Behind(at) if at <= id)
        };
        // An imported dead letter has a copy of the message.
        let bare = |body| state.bodies.get(body).map(postroad_model::message::Message::bare);
        let is_same = |body| body == event.body || (bare(body).is_some() && bare(body) == bare(event.body));
        let on_disk = match store.log.get(id) {
            Some(entry) if is_same(entry.event().body) && !state.is_expired(key, id) => entry.on_disk(),
            Some(entry) if is_same(entry.event().body) => {
                return Err(
                    self.refusal("the event has expired, and another subscriber has not acknowledged it yet")
                );
            }
            Some(_) => return Err(self.refusal(DIFFERS)),
            None if is_full(store) => return Err(self.refusal("its channel is currently full")),
            None if may_restore && !state.readers_behind(key, id).any(would_get_it) => {
                let on_disk = store.keeps_on_disk(event.durable) && self.on_disk;
                self.hide_from_others(key, id, on_disk);
                self.storage.restore_event(key, event, on_disk);
                on_disk
            }
            _ => return Err(self.refusal("the event is no longer in the channel")),
        };
        self.storage.record(Record::ObjectOwes { object: self.object, event: id }, persistent && on_disk);
        let (after, is_passed) = (self.storage.work.step_under_way(), id < self.unread());
        self.storage.state.stores[key].log.wait_for(id, after);
        self.storage.state.readers[reader].forget_skip(id);
        if is_passed {
            self.storage.state.readers[reader].set_pending(id, Pending::Returned(0));
        }
        self.storage.list_need(reader);
        self.storage.work.schedule(Task::Feed(reader));
        Ok(())
    }

    /// Keeps an event that returns to its channel from the other objects, now and after a restart.
    fn hide_from_others(&mut self, channel: StoreKey, id: EventId, on_disk: bool) {
        let state = &self.storage.state;
        let readers =
            state.stores[channel].expect_channel().readers.all.iter().map(|key| &state.readers[*key]);
        let others: Vec<ObjectKey> = readers
            .filter(|reader| !reader.done.contains(id) && !reader.holds(id))
            .filter_map(|reader| reader.who.object())
            .filter(|object| *object != self.object && state.objects[object].low <= id)
            .collect();
        others.into_iter().for_each(|object| self.storage.skip_event(object, id, on_disk));
    }

    fn refusal(&self, why: &str) -> Refusal {
        refusal(&self.storage.state, self.object, why)
    }
}

fn refusal(state: &State, object: ObjectKey, why: &str) -> Refusal {
    let name = &state.objects[&object].name;
    let text =
        format!("can't retry the message for named object '{name}': {why}. Forward the message to a queue");
    Refusal::new(Code::IllegalState, name, text)
}
