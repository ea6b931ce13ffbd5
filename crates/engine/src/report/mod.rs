//! Reports: what the sender of a message asked to be told of it (RPT).
//!
//! The step that stores a message at its destination, removes it or dead-letters it also puts it into the queue `$reports`,
//! with what there is to say. That queue holds the same body, so it costs a few bytes. A task makes the reports from there:
//! each is sent in one step with the removal from the queue. So a report is sent exactly once, whatever crashes, and nobody
//! waits while a message is read back from the disk.
//!
//! - `compose`: the message that a report is.

mod compose;

pub(crate) use compose::address as reply_address;

use crate::broker::Broker;
use crate::channel::reader::{Pending, ReaderKey};
use crate::ingest::client::Sent;
use crate::ingest::event::Facts;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::dead_letter::Cause;
use postroad_model::address::Address;
use postroad_model::id::{EventId, StoreKey};
use postroad_model::message::Message;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::{ReportOn, ReportOptions};
use postroad_model::settings::{AckPolicy, QueueSettings};
use postroad_record::{Component, Extra, Feedback, MadeBy, Removal, StoreDefinition, StoredEvent};
use postroad_resolver::Intent;
use std::sync::Arc;

/// The queue of messages that reports are to be made of.
const QUEUE: &str = "$reports";
/// Reports that one task makes at most.
const AT_ONCE: usize = 64;
/// Milliseconds after which a report is tried again that neither its address nor the dead-letter queue could take.
const RETRY_MS: u64 = 30_000;

/// Notes which reports are due, and sends them.
pub(crate) struct Reporter<'a> {
    broker: &'a mut Broker,
}

impl<'a> Reporter<'a> {
    /// For this broker.
    pub(crate) const fn new(broker: &'a mut Broker) -> Self {
        Self { broker }
    }

    /// Something became of an event whose sender asked for these reports. Call it before its message may be let go.
    pub(crate) fn owe(&mut self, event: &StoredEvent, asked: ReportOptions, feedback: Feedback) {
        if asked.asks(feedback.kind()).is_none() {
            return;
        }
        let queue = report_queue(&mut self.broker.storage);
        let expires = match feedback {
            // The report would expire at once.
            Feedback::Expired => 0,
            _ if asked.passes_expiry() => self.broker.storage.state.latest_expiry_of(event),
            _ => 0,
        };
        let stays_on_disk = self.broker.storage.state.bodies.on_disk(event.body);
        // One outcome may be for any number of messages that were in memory only, and a step has its limit.
        let durable = event.durable && (stays_on_disk || !self.broker.storage.work.is_step_full());
        let facts = Facts { durable, expires, stays_on_disk, ..Facts::of(event) };
        let extra = Extra { report: asked, feedback: Some(feedback), ..Extra::default() };
        self.broker.store_event(queue, event.body, &facts, Some(Arc::new(extra)));
        self.broker.storage.work.schedule(Task::Report);
    }

    /// An event was stored at its destination.
    pub(crate) fn arrived(&mut self, key: StoreKey, id: EventId, asked: ReportOptions) {
        let entry = self.broker.storage.state.store(key).and_then(|store| store.log.get(id));
        if let Some(event) = entry.map(|entry| entry.event().clone()) {
            self.owe(&event, asked, Feedback::Arrived);
        }
    }

    /// An event was dead-lettered, or dropped because its sender wanted that. It is reported the first time only.
    pub(crate) fn failed(&mut self, event: &StoredEvent, code: Code) {
        let is_dead = event.extra.as_ref().is_some_and(|extra| extra.dead.is_some());
        if !is_dead && code != Code::Expired {
            let (reason, code) = (code.as_str().to_owned(), code.mq_code().unwrap_or(0));
            self.owe(event, event.report_options(), Feedback::Failed { reason, code });
        }
    }

    /// Events leave a store because consumers took them, or because their time is over.
    pub(crate) fn left(&mut self, key: StoreKey, ids: &[EventId], why: Removal) {
        let store = &self.broker.storage.state.stores[key];
        let feedback = match why {
            // A bridge has only passed the message on.
            Removal::Consumed if !store.is_transmission() => Feedback::Delivered,
            // The channel of a shared object reports it once for all its readers.
            Removal::Expired if store.backlog_of.is_none() && store.role().kept_for().is_none() => {
                Feedback::Expired
            }
            _ => return,
        };
        let events: Vec<StoredEvent> = events_that_ask(store, ids.iter().copied(), feedback.kind()).collect();
        for event in events {
            self.owe(&event, event.report_options(), feedback.clone());
        }
    }

    /// The consumer of a reader took events of its channel.
    pub(crate) fn read(&mut self, key: ReaderKey, closed: &[(u64, EventId)]) {
        let state = &self.broker.storage.state;
        let reader = &state.readers[key];
        let Some(store) = state.store(reader.store).filter(|store| store.asked_for_reports) else { return };
        let mut ids: Vec<EventId> = closed.iter().map(|&(_, id)| id).collect();
        let object = reader.who.object().and_then(|object| state.objects.get(&object));
        if object.is_some_and(|object| object.ack_policy(reader) == AckPolicy::Cumulative)
            && let Some(&(tag, upper)) = closed.iter().max_by_key(|&&(_, id)| id)
        {
            // The outcome covers what was delivered before, too (EX-4).
            let before = reader.pending().range(..upper);
            ids.extend(
                before.filter(|(_, o)| matches!(o, Pending::Delivered(t) if *t <= tag)).map(|(&id, _)| id),
            );
        }
        ids.sort_unstable();
        ids.dedup();
        let events: Vec<StoredEvent> = events_that_ask(store, ids.into_iter(), ReportOn::Delivery).collect();
        for event in events {
            self.owe(&event, event.report_options(), Feedback::Delivered);
        }
    }

    /// Sends the reports that are due; whether there are more.
    pub(crate) fn run(&mut self) -> bool {
        let Some(&queue) = self.broker.storage.state.queues.get(QUEUE) else { return false };
        for _ in 0..AT_ONCE {
            if self.broker.storage.work.is_step_long() {
                return true;
            }
            let first = self.broker.storage.state.store(queue).and_then(|store| store.log.first());
            let Some(event) = first.map(|entry| entry.event().clone()) else { return false };
            if !self.broker.load_or_wait(queue, event.id, Task::Report) {
                return false;
            }
            if !self.send(queue, &event) {
                let later = self.broker.storage.state.now.mono.saturating_add(RETRY_MS);
                self.broker.storage.work.wake_at(later, Task::Report);
                return false;
            }
            self.broker.take_out(queue, &[event.id], Removal::Forwarded);
        }
        true
    }

    /// Sends one report, or dead-letters it (RPT-9); false if that is not possible either.
    fn send(&mut self, queue: StoreKey, event: &StoredEvent) -> bool {
        let extra = event.extra.as_deref();
        let Some(feedback) = extra.and_then(|extra| extra.feedback.clone()) else { return true };
        let Some(message) = self.broker.storage.state.bodies.get(event.body).cloned() else {
            // That its bytes can't be read has been reported.
            return true;
        };
        let composed = self.compose(&message, &feedback, event.report_options());
        let (report, address) = match composed {
            Ok(composed) => composed,
            Err(refusal) => {
                tracing::warn!(error = %refusal, "failed to create a report message: the original message has no usable reply-to address");
                return true;
            }
        };
        let facts = Facts::of(&self.broker.storage.state.stores[queue].corrected(event));
        let placed = self.broker.storage.place(&address, Intent::Put);
        let sent = placed
            .and_then(|placed| self.broker.post(placed, Sent::New(report.clone()), &facts, Extra::default()));
        match sent {
            Ok(()) => true,
            Err(refusal) => self.dead_letter(queue, event, report, &address, &refusal),
        }
    }

    fn dead_letter(
        &mut self,
        queue: StoreKey,
        event: &StoredEvent,
        report: Message,
        address: &Address,
        refusal: &Refusal,
    ) -> bool {
        let body = self.broker.storage.state.bodies.take_in(Sent::New(report));
        self.broker.storage.state.bodies.hold(body, false);
        // The message has not been an event of any store yet.
        let event = StoredEvent { id: 0, body, extra: None, ..event.clone() };
        let (code, text) = (refusal.code, refusal.message.clone());
        let component = Component::Broker(&self.broker.storage.state.settings.name).into();
        let cause = Cause { code, text, component, named_object: None, annotations: None };
        let dead_store = self.broker.storage.dead_letter_queue();
        let dest = address.to_string();
        let taken = self.broker.store_dead_letter(dead_store, queue, &event, &dest, &cause);
        self.broker.storage.state.bodies.release(body, false);
        if taken {
            tracing::warn!(%dest, reason = %code, "undeliverable report message dead-lettered");
        } else {
            tracing::error!(
                %dest, reason = %code,
                "report message delayed: neither its destination nor the dead-letter queue can accept it. Free space in one of them"
            );
        }
        taken
    }

    /// The report that says this of a message, and where it goes.
    ///
    /// # Errors
    /// `MISSING_REPLY_TO`, `BAD_ADDRESS` or `BAD_MESSAGE`, for what the message says of itself.
    pub(crate) fn compose(
        &mut self,
        message: &Message,
        feedback: &Feedback,
        asked: ReportOptions,
    ) -> Result<(Message, Address), Refusal> {
        let address = compose::address(message)?;
        let id = self.broker.storage.work.new_uid();
        let State { settings, now, .. } = &self.broker.storage.state;
        let made = compose::Made { by: &settings.name, at: now.wall, id };
        let report = compose::report(message, feedback, asked, &address, &made);
        let report = report.map_err(|error| Refusal::new(Code::BadMessage, "message", error.to_string()))?;
        Ok((report, address))
    }
}

/// The queue of messages that reports are to be made of, made with the first one. Clients can't address it.
fn report_queue(storage: &mut Storage) -> StoreKey {
    if let Some(&queue) = storage.state.queues.get(QUEUE) {
        return queue;
    }
    let settings = QueueSettings { transmission: true, max_priority: 0, ..QueueSettings::default() };
    storage.create_store(QUEUE, StoreDefinition::Queue(settings), MadeBy::Broker, true)
}

/// After a start: reports that were due before are sent now.
pub(crate) fn resume_reports(storage: &mut Storage) {
    if storage.state.queues.contains_key(QUEUE) {
        storage.work.schedule(Task::Report);
    }
}

/// Takes out of the facts of a new event that its arrival is to be reported, if it reaches its destination here; the
/// options as they were then. A queue reports it once, also if the message moves on to consumers at other brokers; of
/// the channels that store a publication each does (RPT-5, RPT-6).
pub(crate) fn take_arrival_report(
    state: &State,
    key: StoreKey,
    extra: &mut Arc<Extra>,
) -> Option<ReportOptions> {
    let asked = extra.report;
    asked.asks(ReportOn::Arrival)?;
    let is_aside = extra.dead.is_some() || extra.feedback.is_some() || extra.archived;
    let store = state.store(key).filter(|store| !is_aside && !store.is_transmission())?;
    if store.is_queue() {
        Arc::make_mut(extra).report = asked.without(ReportOn::Arrival);
    }
    Some(asked)
}

/// Those of the events whose senders want to hear this of them. Dead letters and reports are nobody's business any more.
fn events_that_ask(
    store: &Store,
    ids: impl Iterator<Item = EventId>,
    on: ReportOn,
) -> impl Iterator<Item = StoredEvent> {
    let events = ids.filter_map(|id| store.log.get(id)).map(|entry| entry.event());
    let asks = move |event: &&StoredEvent| {
        let extra = event.extra.as_deref();
        extra.is_some_and(|extra| {
            extra.report.asks(on).is_some()
                && extra.dead.is_none()
                && extra.feedback.is_none()
                && !extra.archived
        })
    };
    events.filter(asks).cloned()
}
