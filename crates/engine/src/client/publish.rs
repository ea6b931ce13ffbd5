//! Publishing: a client's message becomes an event of one store, or is refused (DUP-2, FWD-1).

use crate::broker::Broker;
use crate::client::Clients;
use crate::client::place::Placed;
use crate::command::{ConnId, ProducerKey};
use crate::effect::{Effect, Publication, Step};
use crate::report::Reporter;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::message_ids::MAX_KNOWN_ID;
use postroad_model::address::{Kind, Options};
use postroad_model::id::{BodyId, EventId, StoreKey, WallMs};
use postroad_model::message::Incoming;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::PublisherDedupe;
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
    /// The facts of an event that goes on to another store.
    pub(crate) const fn of(event: &StoredEvent) -> Self {
        Self {
            durable: event.durable,
            priority: event.priority,
            expires: event.expires,
            stays_on_disk: false,
        }
    }
}

impl Broker {
    /// Takes a message from a producer; whether it was accepted.
    pub(crate) fn publish(&mut self, key: ProducerKey, tag: u64, message: Incoming, settled: bool) -> bool {
        let moved = self.place_again(key);
        let Some(producer) = self.clients.producers.get_mut(key) else { return false };
        producer.note_received();
        let (conn, link, store) = (producer.conn(), producer.link(), producer.store());
        let (placed, options) = producer.target();
        let spare = (settled && self.storage.state.may_not_arrive(store, &message)).then(|| message.clone());
        let (lost, durable, is_unanswered) =
            (moved.as_ref().err().cloned(), message.durable, message.is_unanswered);
        let outcome = moved.and_then(|()| self.publish_to(conn, placed, options, message));
        let outcome = match (outcome, spare) {
            (Err(refusal), Some(message)) if self.keep_unresolved(conn, store, &message, &refusal) => {
                Ok(Step(0))
            }
            (outcome, _) => outcome,
        };
        // The outcome waits for what it promises; a refusal for nothing.
        let after =
            outcome.as_ref().map_or(Step(0), |promised| self.storage.work.step_under_way().max(*promised));
        let is_accepted = outcome.is_ok();
        match outcome {
            Ok(_) if settled => {}
            Ok(_) => self.storage.work.emit_accepted(after, conn, link, tag),
            // The sender has no answer to look at: only the link's end can tell it.
            Err(refusal) if settled => {
                self.storage.work.emit(Step(0), Effect::DetachLink { conn, link, refusal });
            }
            Err(refusal) => {
                if durable && refusal.code.is_for_room() && self.clients.conns[&conn].stops_when_full {
                    self.close_producer_quietly(key);
                }
                let outcome = Publication::Refused(Arc::new(refusal));
                // A later answer covers an unanswered message, whose dead letter must be on disk by then.
                let after = if is_unanswered { self.storage.work.step_under_way() } else { Step(0) };
                self.storage
                    .work
                    .emit(after, Effect::Published { conn, link, first: tag, last: tag, outcome });
            }
        }
        if let Some(refusal) = lost.filter(|_| !settled) {
            self.storage.work.emit(Step(0), Effect::DetachLink { conn, link, refusal });
        }
        if let Some(store) = store {
            self.storage.state.note_arrival(store);
        }
        if let Some(producer) = self.clients.producers.get_mut(key) {
            producer.needs_disk = after > Step(0);
        }
        self.replenish(key, after);
        is_accepted
    }

    /// Accepts a message that was taken before. The answer must not overtake the first one.
    pub(crate) fn accept_repeated(&mut self, key: ProducerKey, tag: u64) {
        let Some(producer) = self.clients.producers.get_mut(key) else { return };
        producer.note_received();
        let (conn, link, after) = (producer.conn(), producer.link(), self.storage.work.latest_step());
        self.storage.work.emit_accepted(after, conn, link, tag);
        self.replenish(key, after);
    }

    /// Keeps a settled message that can't go where its sender wanted; whether it is kept (RES-10).
    fn keep_unresolved(
        &mut self,
        conn: ConnId,
        store: Option<StoreKey>,
        message: &Incoming,
        refusal: &Refusal,
    ) -> bool {
        let state = &self.storage.state;
        let (address, kind) = match store.and_then(|store| state.store(store)) {
            Some(store) => (
                state.address_of(store.key),
                Some(if store.is_queue() { Kind::Queue } else { Kind::Channel }),
            ),
            None => (message.to.clone().unwrap_or_default(), message.to_kind),
        };
        self.dead_letter_unresolved(conn, (&address, kind), message, refusal)
    }

    /// Publishes, and says for which earlier step the answer must wait besides the one under way.
    fn publish_to(
        &mut self,
        conn: ConnId,
        placed: Option<Placed>,
        options: Options,
        message: Incoming,
    ) -> Result<Step, Refusal> {
        let before = self.storage.state.stores.of_first_use();
        let (placed, mut options) = match self.place_of_message(conn, placed, options, &message) {
            Ok(placed) => placed,
            Err(refusal) => return self.keep_refused(conn, &message, refusal).map(|()| Step(0)),
        };
        let key = placed.store;
        self.check_reported(conn, &mut options, &message)
            .and_then(|()| self.charge(conn, message.message.len()))
            .inspect_err(|_| self.undo_first_use(key, before))?;
        match self.publish_into(conn, placed, &options, message) {
            Ok(Some(step)) => Ok(step),
            refused => {
                self.storage.state.count(key, |c| c.refused_total += u64::from(refused.is_err()));
                self.undo_first_use(key, before);
                refused.map(|_| Step(0))
            }
        }
    }

    /// Where a message goes: to the address of its producer, or to its own.
    pub(crate) fn place_of_message(
        &mut self,
        conn: ConnId,
        placed: Option<Placed>,
        options: Options,
        message: &Incoming,
    ) -> Result<(Placed, Options), Refusal> {
        if let Some(placed) = placed {
            return Ok((placed, options));
        }
        self.place_relayed(conn, message)
    }

    /// Refuses a message whose reports would go where its sender may not send, or marks it.
    pub(crate) fn check_reported(
        &self,
        conn: ConnId,
        options: &mut Options,
        message: &Incoming,
    ) -> Result<(), Refusal> {
        let asked = options.report.unwrap_or(message.report);
        let report = self.storage.state.reports_for(self.user_of(conn), asked, &message.message)?;
        if report != asked {
            options.report = Some(report);
        }
        Ok(())
    }

    /// Stores an event under the next id, and wakes whoever reads the store. The message must be among the bodies.
    pub(crate) fn store_event(
        &mut self,
        key: StoreKey,
        body: BodyId,
        facts: &Facts,
        mut extra: Option<Arc<Extra>>,
    ) -> EventId {
        let reported = extra.as_mut().and_then(|extra| self.storage.state.take_arrival_report(key, extra));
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
        if let Some(asked) = reported {
            Reporter::new(self).arrived(key, id, asked);
        }
        if self.storage.state.topics.log == Some(key) {
            crate::topic::fanout::bypass::offer(&mut self.storage, key, id);
        } else if !is_queue && !self.storage.state.topics.filters.is_empty() {
            self.copy_to_topics(key, id);
        }
        id
    }
}

impl Storage {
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
    /// Whether a message's own address, or its size, may be a reason to refuse it.
    fn may_not_arrive(&self, store: Option<StoreKey>, message: &Incoming) -> bool {
        let size = message.message.len() as u64;
        store.and_then(|store| self.store(store)).is_none_or(|store| self.check_size(store, size).is_err())
    }

    pub(crate) fn facts(&self, store: &Store, options: &Options, message: &Incoming) -> Facts {
        let ttl = options.expiry_ms.or(message.ttl_ms.map(u64::from));
        let by_ttl = ttl.filter(|&ms| ms > 0).map(|ms| self.now.wall.saturating_add(ms));
        let by_sender = [by_ttl, message.absolute_expiry.filter(|&at| at > 0)].into_iter().flatten().min();
        let asked = by_sender.unwrap_or(0);
        let expires = store.queue().map_or(asked, |q| q.settings.expires_at(self.now.wall, asked));
        Facts {
            durable: options.durable.unwrap_or(message.durable),
            priority: options.priority.unwrap_or(message.priority).min(9),
            expires,
            stays_on_disk: false,
        }
    }

    /// The event that this message repeats, if the store recognises repeated message-ids (DUP-11).
    pub(crate) fn repeats(&self, store: &Store, message_id: Option<&str>) -> Option<EventId> {
        if store.publisher_dedupe() != PublisherDedupe::MessageId {
            return None;
        }
        store.message_ids.find(message_id?, self.now.wall, store.publisher_dedupe_window())
    }

    /// Whether anybody can ever want an event of this store.
    pub(crate) fn is_needed(&self, store: &Store) -> bool {
        store.channel().is_none_or(|channel| {
            !channel.keeps_by_interest()
                || !channel.readers.all.is_empty()
                || !store.joins_out.is_empty()
                || !store.archives_out.is_empty()
                || (!self.topics.filters.is_empty() && self.topics.may_match(&store.name))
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

    /// The largest message that a store takes, in bytes.
    pub(crate) fn size_limit(&self, store: &Store) -> u64 {
        match store.max_message_size() {
            0 => self.settings.max_message_size,
            own => own.min(self.settings.max_message_size),
        }
    }

    /// Refuses what comes although the credit was taken back, once that is too much.
    pub(crate) fn check_memory(&self, store: &Store) -> Result<(), Refusal> {
        let (held, memory) = (self.bodies.resident(), self.settings.memory);
        if held <= memory.saturating_add(memory / 4) {
            return Ok(());
        }
        let text = format!(
            "the broker holds messages of {held} bytes, more than its memory of {memory}: send again when consumers \
             have taken some"
        );
        Err(Refusal::new(Code::LimitReached, store.name.to_string(), text))
    }

    /// Refuses a message above the limit.
    pub(crate) fn check_size(&self, store: &Store, size: u64) -> Result<(), Refusal> {
        let limit = self.size_limit(store);
        if size <= limit {
            return Ok(());
        }
        let text = format!("the message has {size} bytes, '{}' takes at most {limit}", store.name);
        Err(Refusal::new(Code::MsgTooBig, store.name.to_string(), text))
    }
}

/// A store that recognises repeated message-ids keeps each of them in memory for hours or days.
///
/// # Errors
/// `BAD_MESSAGE` for a long one.
pub(crate) fn check_message_id(store: &Store, message_id: Option<&str>) -> Result<(), Refusal> {
    let length = message_id.map_or(0, str::len);
    if length <= MAX_KNOWN_ID || store.publisher_dedupe() != PublisherDedupe::MessageId {
        return Ok(());
    }
    let text = format!(
        "'{}' recognises repeated messages by their message-id, which may have {MAX_KNOWN_ID} bytes, not {length}",
        store.name
    );
    Err(Refusal::new(Code::BadMessage, store.name.to_string(), text))
}

impl Clients {
    /// Facts that only some publishes carry; `named` says that the client is to be known.
    pub(crate) fn publish_extra(
        &self,
        conn: ConnId,
        store: &Store,
        message_id: Option<String>,
        named: bool,
    ) -> Option<Extra> {
        let dedupes = store.publisher_dedupe() == PublisherDedupe::MessageId;
        let message_id = message_id.filter(|_| dedupes);
        let publisher = named.then(|| self.conns.get(&conn)).flatten();
        if message_id.is_none() && publisher.is_none() {
            return None;
        }
        let publisher = Extra::publisher_of(None, publisher.map(|conn| conn.client.id.as_str()));
        Some(Extra { message_id, publisher, ..Extra::default() })
    }
}
