//! The copy that a queue with `copy_to` makes of each new message, in the message's own step (QU-24).
//!
//! Admission checks a required copy, so that [`Broker::enter`] can store it without a refusal. A stored copy and its message both get a
//! [`CopyMark`]. A copy keeps its mark for ever. That of the message holds only for its queue, also at the brokers that it is forwarded to.

use crate::broker::Broker;
use crate::client::place::Placed;
use crate::ingest::client::Sent;
use crate::ingest::event::{Entry, Facts};
use crate::ingest::{Body, Candidate, Source};
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use postroad_model::address::Address;
use postroad_model::id::{BodyId, EventId, StoreKey, StoreUid};
use postroad_model::inherit::outlet_topic;
use postroad_model::name::check_name_length;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::{CopyMark, ReportOptions};
use postroad_record::Extra;
use postroad_resolver::Intent;
use std::sync::Arc;

/// Milliseconds after which a join or link tries again. Besides free space, a change of any definition may let the copy through.
const RETRY_MS: u64 = 250;

/// The extra facts of the latest copied message and of its copy. The next ones share them if they are equal.
#[derive(Clone, Debug, Default)]
pub(crate) struct LatestExtras {
    original: Option<Arc<Extra>>,
    posted: Option<Arc<Extra>>,
}

impl LatestExtras {
    /// The facts of a message that the broker posts, such as a copy.
    pub(super) fn of_posted(&mut self, extra: Extra) -> Arc<Extra> {
        share(&mut self.posted, extra)
    }
}

fn share(latest: &mut Option<Arc<Extra>>, extra: Extra) -> Arc<Extra> {
    latest.take_if(|latest| **latest != extra);
    Arc::clone(latest.get_or_insert_with(|| Arc::new(extra)))
}

/// The capacity that an open transaction holds for a required copy.
#[derive(Debug)]
pub(crate) struct Reservation {
    store: StoreKey,
    uid: StoreUid,
    /// Both are 0 in a store that evicts.
    events: u64,
    bytes: u64,
}

impl Reservation {
    pub(crate) fn new(store: &mut Store, size: u64) -> Self {
        let events = u64::from(store.honour_capacity());
        let bytes = events * size;
        store.promised += events;
        store.promised_bytes += bytes;
        Self { store: store.key, uid: store.uid, events, bytes }
    }

    /// Whether its store still exists.
    pub(crate) fn holds(&self, state: &State) -> bool {
        state.store(self.store).is_some_and(|store| !store.deleted && store.was_identity(self.uid))
    }
}

impl Store {
    /// Whether it has the setting `copy_to`.
    #[inline]
    pub(crate) fn copies(&self) -> bool {
        self.queue().is_some_and(|queue| queue.settings.copy_to.is_some())
    }

    /// Whether it refuses a message whose copy can't be stored.
    #[inline]
    pub(crate) fn requires_copy(&self) -> bool {
        self.queue().is_some_and(|queue| queue.settings.copy_required && queue.settings.copy_to.is_some())
    }
}

impl Broker {
    /// Where a queue's copies go. `None` if it makes none: the broker's own queues and the destination itself may inherit `copy_to`.
    ///
    /// # Errors
    /// The address leads nowhere, to a queue of commands, or to a queue that requires a copy itself.
    pub(crate) fn place_of_copies(&mut self, key: StoreKey) -> Result<Option<Placed>, Refusal> {
        let Some(placed) = self.place_of_copy_to(key)? else { return Ok(None) };
        self.check_accepts_copies(placed.store)?;
        Ok(Some(placed))
    }

    /// A copy is not copied again, so it would evade a store's own required copy.
    #[cold]
    fn check_accepts_copies(&mut self, key: StoreKey) -> Result<(), Refusal> {
        let store = &self.storage.state.stores[key];
        // A policy that mirrors all queues to topics also covers the queues that those topics fill.
        let is_mirrored =
            store.queue().and_then(|it| outlet_topic(it.settings.copy_to.as_deref()?)).is_some();
        if !store.requires_copy() || is_mirrored || matches!(self.place_of_copy_to(key), Ok(None)) {
            return Ok(());
        }
        let name = self.storage.state.stores[key].name.to_string();
        let text =
            format!("'{name}' has 'copy_required', so it accepts no copies: send them to another queue");
        Err(Refusal::new(Code::QType, name, text))
    }

    /// Whether a store that copies would copy a message with these marks.
    ///
    /// # Errors
    /// It is a copy, and the store accepts none.
    #[inline]
    pub(super) fn check_copy_mark(&mut self, key: StoreKey, report: ReportOptions) -> Result<bool, Refusal> {
        if report.copy_mark() == CopyMark::IsCopy {
            self.check_accepts_copies(key)?;
        }
        Ok(report.copy_mark().needs_copy())
    }

    fn place_of_copy_to(&mut self, key: StoreKey) -> Result<Option<Placed>, Refusal> {
        let store = &self.storage.state.stores[key];
        let is_for_clients = store.is_public_queue() || store.role().is_temporary();
        let address = store.queue().and_then(|queue| queue.settings.copy_to.as_deref());
        let Some(address) = address.filter(|_| is_for_clients) else { return Ok(None) };
        let address = Address::parse(address, None)?;
        // A policy's `{name}` can make it too long, even for a topic that has no subscribers.
        check_name_length(&address.name)?;
        let placed = self.storage.place(&address, Intent::Put)?;
        if self.storage.state.takes_commands(placed.store) {
            let text = format!("'{}' accepts only commands: copy to another queue", address.name);
            return Err(Refusal::new(Code::QType, address.name, text));
        }
        Ok((placed.store != key).then_some(placed))
    }

    /// As [`Self::place_of_copies`], but `None` also for a topic without subscribers.
    fn wanted_place_of_copies(&mut self, key: StoreKey) -> Result<Option<Placed>, Refusal> {
        let placed = self.place_of_copies(key)?;
        let state = &self.storage.state;
        Ok(placed.filter(|it| state.is_wanted(&state.stores[it.store], it.topic.as_ref())))
    }

    /// The place that admits the copy of a message now. `None` if no copy is needed.
    fn find_room_for_copy(
        &mut self,
        key: StoreKey,
        original: &Candidate<'_>,
    ) -> Result<Option<Placed>, Refusal> {
        let Some(placed) = self.wanted_place_of_copies(key)? else { return Ok(None) };
        let state = &self.storage.state;
        let facts = state.facts_of_copy(key, placed.store, original.facts);
        let (source, target) = (&state.stores[key], &state.stores[placed.store]);
        // A message that goes to disk itself has met these limits, or is exempt from them.
        if target.keeps_on_disk(facts.durable)
            && !source.keeps_on_disk(original.facts.durable || original.facts.stays_on_disk)
        {
            if state.has_stored_enough() {
                return Err(state.stored_enough(&target.name));
            }
            state.check_kept_disk()?;
        }
        self.admit(placed.store, Source::Copy, &Candidate::new(original.body, &facts))?;
        Ok(Some(placed))
    }

    /// Refuses a message whose required copy could not be stored now. The sender need not know the copy's destination.
    #[cold]
    pub(super) fn admit_copy(
        &mut self,
        key: StoreKey,
        source: Source,
        original: &Candidate<'_>,
    ) -> Result<(), Refusal> {
        self.find_room_for_copy(key, original).map(drop).map_err(|Refusal { code, .. }| {
            if matches!(source, Source::Forwarded) {
                let later = self.storage.state.now.mono.saturating_add(RETRY_MS);
                self.storage.work.wake_by(later, Task::RetryCopies(key));
            }
            let name = self.storage.state.stores[key].name.to_string();
            let text = format!(
                "'{name}' requires a copy of each message, which its destination refused ({code}): check the queue's 'copy_to'"
            );
            Refusal::new(code, name, text)
        })
    }

    /// Wakes the joins and links that wait for a queue; whether there is more to do.
    pub(crate) fn retry_copies(&mut self, key: StoreKey) -> bool {
        if self.storage.state.store(key).is_some() {
            self.storage.room_in(key);
        }
        false
    }

    /// Stores a message that needs a copy, and that copy.
    #[cold]
    pub(super) fn enter_with_copy(
        &mut self,
        key: StoreKey,
        body: BodyId,
        facts: &Facts,
        extra: Option<Arc<Extra>>,
        entry: Entry,
    ) -> Option<EventId> {
        let admitted = if self.storage.state.stores[key].requires_copy() {
            self.wanted_place_of_copies(key)
        } else {
            self.find_room_for_copy(key, &Candidate::new(Body::Held(body), facts))
        };
        let placed = admitted.inspect_err(|refusal| self.count_dropped_copy(key, refusal));
        // Without a copy it gets no mark, so the next queue with `copy_to` copies it.
        let Ok(Some(placed)) = placed else { return self.enter_without_copy(key, body, facts, extra, entry) };
        let mut original = extra.map(Arc::unwrap_or_clone).unwrap_or_default();
        original.report = original.report.with_copy_mark(CopyMark::Copied);
        let publisher = Extra::publisher_of(original.sender(), None);
        let report = original.report.only_marks().with_copy_mark(CopyMark::IsCopy);
        let copy = Extra { publisher, report, ..Extra::default() };
        let original = share(&mut self.storage.state.runtime.latest_extras.original, original);
        let sent = self.storage.state.bytes_of_copy(body);
        self.storage.state.bodies.hold(body, false);
        let id = self.enter_without_copy(key, body, facts, Some(original), entry);
        if let Err(refusal) = self.post_copy(key, placed, sent, facts, copy) {
            self.count_dropped_copy(key, &refusal);
        }
        self.storage.state.bodies.release(body, false);
        id
    }

    fn count_dropped_copy(&mut self, key: StoreKey, refusal: &Refusal) {
        let store = &mut self.storage.state.stores[key];
        store.counters.copies_dropped_total += 1;
        let dropped = store.counters.copies_dropped_total;
        if dropped.is_power_of_two() {
            tracing::warn!(queue = %store.name, dropped, error = %refusal, "dropped the copy of a message");
        }
    }

    fn post_copy(
        &mut self,
        key: StoreKey,
        placed: Placed,
        sent: Sent,
        facts: &Facts,
        extra: Extra,
    ) -> Result<(), Refusal> {
        let target = placed.store;
        let facts = self.storage.state.facts_of_copy(key, target, facts);
        self.post_from(Source::AdmittedCopy, placed, sent, &facts, extra)?;
        // As at a commit, the oldest events make room in steps of their own.
        if !self.storage.state.stores[target].honour_capacity() {
            self.storage.work.schedule(Task::Evict(target));
        }
        Ok(())
    }

    /// Gives back the capacity of a transaction that ends.
    pub(crate) fn release_reservation(&mut self, reservation: &Reservation) {
        let store = self.storage.state.store_mut(reservation.store);
        if let Some(store) = store.filter(|store| store.was_identity(reservation.uid)) {
            store.promised -= reservation.events;
            store.promised_bytes -= reservation.bytes;
            self.storage.room_in(reservation.store);
            self.storage.reap_later(reservation.store);
        }
    }
}

impl State {
    /// A copy shares its original's bytes, unless those have an expiry time, by which JMS clients would discard it.
    fn bytes_of_copy(&self, body: BodyId) -> Sent {
        let expiring = self.bodies.get(body).filter(|message| message.has_absolute_expiry());
        match expiring.map(|message| message.with_properties(0, |it| it.absolute_expiry_time = None)) {
            Some(Ok(message)) => Sent::New(message),
            // Properties that don't decode stay as they are in the original.
            Some(Err(_)) | None => Sent::Held(body),
        }
    }

    /// A copy is persistent if its original is on disk. It expires only as its own destination says.
    fn facts_of_copy(&self, key: StoreKey, target: StoreKey, original: &Facts) -> Facts {
        let is_on_disk = self.stores[key].keeps_on_disk(original.durable || original.stays_on_disk);
        Facts {
            durable: original.durable || is_on_disk,
            priority: original.priority,
            expires: self.stores[target].queue().map_or(0, |it| it.settings.expires_at(self.now.wall, 0)),
            stays_on_disk: false,
        }
    }
}
