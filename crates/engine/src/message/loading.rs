//! Reading messages back from the journal. The engine reads nothing itself: what it needs it asks for ([`Effect::Load`]),
//! and the work that needs it waits until it is there ([`Command::Loaded`](crate::Command::Loaded)).

use crate::admin::Request;
use crate::broker::Broker;
use crate::channel::reader::Reader;
use crate::client::consumer::Consumer;
use crate::command::Loaded;
use crate::effect::{Effect, Step, Wanted};
use crate::message::Reads;
use crate::message::bodies::Sight;
use crate::message::read_ahead::{Course, ReadAhead, max_window};
use crate::scheduler::Task;
use crate::state::State;
use postroad_model::id::{BodyId, EventId, StoreKey};
use postroad_model::message::Message;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

/// Bytes that are under way at most; what else is wanted waits.
const UNDER_WAY_BYTES: u64 = 8 * 1024 * 1024;
/// Messages that one page of a browse waits for at most, and their bytes.
const PAGE_WAITS: (usize, u64) = (64, 256 * 1024);

/// Messages that were asked for, and the work that waits for them.
#[derive(Debug, Default)]
pub(crate) struct Loading {
    /// Asked for, and not sent out yet.
    pub(crate) asked: VecDeque<BodyId>,
    /// How many have left that queue.
    pub(super) dequeued: u64,
    /// Messages that are being read.
    reading: BTreeMap<BodyId, Wanted>,
    /// Bytes of it.
    under_way: u64,
    /// Work that waits for a message.
    waiting: BTreeMap<BodyId, Vec<Task>>,
    /// How many messages each piece of waiting work lacks.
    lacking: BTreeMap<Task, usize>,
    /// Messages that stay in memory until this work has had its turn.
    pins: BTreeMap<Task, Vec<BodyId>>,
    pub(super) ahead: ReadAhead,
    /// Messages that an operator's request would have looked at, had they been in memory.
    pub(crate) missed: RefCell<Vec<BodyId>>,
    /// Requests that wait for messages, by the numbers of their answers.
    pub(crate) requests: BTreeMap<u64, Request>,
    /// Requests whose messages are in memory now, by the numbers of their answers.
    pub(crate) complete: Vec<u64>,
    /// A request is carried out again: it makes do with what is in memory now.
    pub(crate) retrying: bool,
}

impl Loading {
    /// Whether a task waits for a message.
    pub(crate) fn is_awaited_by(&self, task: Task) -> bool {
        self.lacking.contains_key(&task)
    }

    /// Whether a message is being read from disk, or is about to be.
    pub(crate) fn is_active(&self) -> bool {
        !self.asked.is_empty() || !self.reading.is_empty()
    }
}

impl Broker {
    /// Whether the message of an event can be looked at now. If not, it is asked for with what lies behind it, and `task`
    /// has its turn when it is there. A message that can't be had counts as there: it is in nobody's way.
    pub(crate) fn load_or_wait(&mut self, key: StoreKey, id: EventId, task: Task) -> bool {
        self.load_along(key, id, task, |broker| {
            let equality = match task {
                Task::Feed(reader) => broker.storage.state.readers.get(reader).and_then(Reader::equality),
                Task::Browse(browser) => broker.clients.consumers.get(browser).and_then(Consumer::equality),
                _ => None,
            };
            Course { last: EventId::MAX, equality: equality.cloned() }
        })
    }

    /// As [`Self::load_or_wait`], for work that says which events it will look at.
    pub(crate) fn load_along(
        &mut self,
        key: StoreKey,
        id: EventId,
        task: Task,
        course: impl FnOnce(&Self) -> Course,
    ) -> bool {
        let Some(entry) = self.storage.state.store(key).and_then(|store| store.log.get(id)) else {
            return true;
        };
        let body = entry.event().body;
        if !self.storage.state.is_away(body) {
            self.read_on(key, id, task);
            return true;
        }
        if !self.storage.state.bodies.is_loading(body) {
            self.read_from(key, id, course(self), task);
        }
        self.reads.wait_for(body, task);
        false
    }

    /// As [`Self::load_or_wait`], for a message that is known by its number alone.
    pub(crate) fn load_body_or_wait(&mut self, body: BodyId, task: Task) -> bool {
        if !self.storage.state.is_away(body) {
            return true;
        }
        self.reads.loading.asked.push_back(body);
        self.reads.wait_for(body, task);
        false
    }

    /// Sends out what was asked for, as far as not too much is under way already.
    pub(crate) fn send_loads(&mut self) {
        let mut wanted = Vec::new();
        while self.reads.loading.under_way < UNDER_WAY_BYTES {
            let Some(body) = self.reads.loading.asked.pop_front() else { break };
            self.reads.loading.dequeued += 1;
            if let Some((place, length)) = self.storage.state.bodies.begin_load(body) {
                self.reads.loading.under_way += u64::from(length);
                self.reads.loading.reading.insert(body, Wanted { body, place, length });
                wanted.push(Wanted { body, place, length });
            } else if !self.storage.state.is_away(body) {
                // The message is in memory again, or is gone: no reading will wake the work that waits.
                self.wake_waiting(body, false);
            }
        }
        if !wanted.is_empty() {
            self.storage.work.emit(Step(0), Effect::Load { wanted });
        }
    }

    /// Messages were read, or can't be.
    pub(crate) fn take_loaded(&mut self, loaded: Vec<Loaded>) {
        for Loaded { body, bytes } in loaded {
            let Some(wanted) = self.reads.loading.reading.remove(&body) else { continue };
            self.reads.loading.under_way -= u64::from(wanted.length);
            let Some((annotations, place)) = self.storage.state.bodies.whereabouts(body) else {
                // The message went while it was read; the work that waits looks again.
                self.wake_waiting(body, false);
                continue;
            };
            let read = bytes.and_then(|bytes| {
                Message::from_stored(bytes, annotations).map_err(|error| format!("parse error: {error}"))
            });
            if read.is_err() && place != Some(wanted.place) {
                // The message was moved meanwhile: read it from its new place.
                self.storage.state.bodies.give_up_load(body);
                self.reads.loading.asked.push_back(body);
                continue;
            }
            if let Err(reason) = &read {
                tracing::error!(message = body.0, %reason, "failed to read a stored message");
            }
            let pin = self.reads.loading.waiting.contains_key(&body);
            self.storage.state.bodies.loaded(body, read.ok(), pin);
            self.wake_waiting(body, true);
        }
    }

    fn wake_waiting(&mut self, body: BodyId, pinned: bool) {
        for task in self.reads.loading.waiting.remove(&body).unwrap_or_default() {
            if pinned {
                self.reads.loading.pins.entry(task).or_default().push(body);
            }
            let lacking = self.reads.loading.lacking.entry(task).or_default();
            *lacking = lacking.saturating_sub(1);
            if *lacking > 0 {
                continue;
            }
            self.reads.loading.lacking.remove(&task);
            if let Task::Request(reply) = task {
                self.reads.loading.complete.push(reply);
            } else {
                self.storage.work.schedule(task);
            }
        }
    }

    /// Whether a task can run now.
    pub(crate) fn has_tasks(&self) -> bool {
        !self.storage.work.tasks.is_empty() || self.next_costly_task().is_some()
    }

    /// The first costly task, unless it waits for a message.
    pub(crate) fn next_costly_task(&self) -> Option<Task> {
        self.storage.work.costly.front().copied().filter(|task| !self.reads.loading.is_awaited_by(*task))
    }

    /// The reads for which a costly task may keep its place: as many as it needs for any progress, or 0 if it waits for none.
    pub(crate) fn reads_for_one_turn(&self, task: Task) -> usize {
        if self.reads.loading.is_awaited_by(task) { 1 + self.pins_to_keep(task) } else { 0 }
    }

    /// A piece of work had its turn: what was kept in memory for it may go.
    pub(crate) fn had_its_turn(&mut self, task: Task) {
        if self.reads.loading.pins.is_empty() {
            return;
        }
        let mut pins = self.reads.loading.pins.remove(&task).unwrap_or_default();
        let released = pins.len().saturating_sub(self.pins_to_keep(task));
        for body in pins.drain(..released) {
            self.storage.state.bodies.unpin(body);
        }
        if !pins.is_empty() {
            self.reads.loading.pins.insert(task, pins);
        }
    }

    /// The number of its latest messages that a task keeps in memory while it waits for a further one.
    ///
    /// Each route of a queue with owners can wait at another message, and dispatch looks at all of these in one turn. With a full
    /// cache, loading one would otherwise evict the others without end.
    fn pins_to_keep(&self, task: Task) -> usize {
        let Task::Dispatch(key) = task else { return 0 };
        match self.storage.state.store(key).and_then(|store| store.queue()) {
            Some(queue)
                if queue.routes.owners.is_some() && self.reads.loading.lacking.contains_key(&task) =>
            {
                queue.routes.all.len()
            }
            _ => 0,
        }
    }

    /// The message, for an operator's request: if it is not in memory, the request is carried out again when it is.
    pub(crate) fn look_at(&self, body: BodyId) -> Option<&Message> {
        if self.storage.state.is_away(body) {
            self.reads.loading.missed.borrow_mut().push(body);
        }
        self.storage.state.bodies.get(body)
    }

    /// Whether a page of a browse ends before this message, which is not in memory: on the first try only when it has
    /// enough to wait for.
    pub(crate) fn is_page_over(&self, body: BodyId) -> bool {
        let missed = self.reads.loading.missed.borrow();
        let bytes = || missed.iter().map(|&body| self.storage.state.bodies.size(body)).sum::<u64>();
        self.storage.state.is_away(body)
            && (self.reads.loading.retrying || missed.len() >= PAGE_WAITS.0 || bytes() >= PAGE_WAITS.1)
    }

    /// Whether this request is carried out again, with messages that it wanted to look at. It must not change anything now.
    pub(crate) fn comes_again(&self) -> bool {
        !self.reads.loading.retrying && !self.reads.loading.missed.borrow().is_empty()
    }
}

impl State {
    fn is_away(&self, body: BodyId) -> bool {
        matches!(self.bodies.sight(body), Sight::Away)
    }

    /// Whether the message of an event is in memory.
    pub(crate) fn is_here(&self, key: StoreKey, id: EventId) -> bool {
        let entry = self.store(key).and_then(|store| store.log.get(id));
        entry.is_some_and(|entry| self.bodies.get(entry.event().body).is_some())
    }

    /// Whether the message of an event is in the journal only.
    pub(crate) fn is_unread(&self, key: StoreKey, id: EventId) -> bool {
        let entry = self.store(key).and_then(|store| store.log.get(id));
        entry.is_some_and(|entry| self.is_away(entry.event().body))
    }

    /// Where the message of an event is, if the event is still in its store.
    pub(crate) fn sight_of(&self, key: StoreKey, id: EventId) -> Option<Sight> {
        let entry = self.store(key)?.log.get(id)?;
        Some(self.bodies.sight(entry.event().body))
    }

    /// Whether the message of an event can't be had any more.
    pub(crate) fn is_lost(&self, key: StoreKey, id: EventId) -> bool {
        matches!(self.sight_of(key, id), Some(Sight::Lost))
    }
}

impl Reads {
    /// Asks for the first of these messages, as many as are read ahead. No work waits for them.
    pub(crate) fn ask_for_some(&mut self, state: &State, bodies: impl Iterator<Item = BodyId>) {
        let mut bytes = 0;
        let fits = |body: &BodyId| {
            bytes += state.bodies.size(*body);
            bytes <= max_window(state)
        };
        self.loading.asked.extend(bodies.filter(|body| state.is_away(*body)).take_while(fits));
    }

    pub(crate) fn wait_for(&mut self, body: BodyId, task: Task) {
        let waiting = self.loading.waiting.entry(body).or_default();
        if !waiting.contains(&task) {
            waiting.push(task);
            *self.loading.lacking.entry(task).or_default() += 1;
        }
    }
}
