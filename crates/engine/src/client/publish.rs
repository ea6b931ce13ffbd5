//! Publishing: a client's message becomes an event of one store, or is refused (DUP-2, FWD-1).

use crate::broker::Broker;
use crate::client::Clients;
use crate::client::place::Placed;
use crate::command::{ConnId, LinkNo, ProducerKey, ProducerTarget};
use crate::effect::{Effect, Publication, Resolved, Step};
use crate::queue::Queue;
use crate::report::Reporter;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::message_ids::MAX_KNOWN_ID;
use crate::store::temporary::Maker;
use crate::work::Task;
use postroad_model::address::{Address, Options};
use postroad_model::definition::Right;
use postroad_model::id::{BodyId, BrokerId, EventId, InflowKey, StoreKey, WallMs};
use postroad_model::message::Incoming;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::PublisherDedupe;
use postroad_record::{Extra, Place, Record, Removal, StoredEvent};
use postroad_resolver::Intent;
use std::sync::Arc;

/// Deliveries that a producer may have unanswered: its link credit.
const PRODUCER_WINDOW: u64 = 2_048;
/// The same while its messages wait for no disk: more would only wait in the socket.
const MEMORY_WINDOW: u64 = 512;
/// The same for a neighbour broker: what a line of 100 ms holds.
const FLOW_WINDOW: u64 = 16_384;
/// The same, when its flow comes again after a refusal.
const FIRST_WINDOW: u64 = 8;
/// The same, while consumers make up for what waits.
const SLOW_WINDOW: u64 = 256;
/// Ids that one durable reservation covers.
const RESERVED_IDS: u64 = 65_536;

/// An attached producer.
#[derive(Debug)]
pub(crate) struct Producer {
    key: ProducerKey,
    conn: ConnId,
    link: LinkNo,
    /// Where its messages go; `None` for an anonymous producer.
    placed: Option<Placed>,
    /// The address that it was attached to, and the definitions by which that was resolved.
    address: Option<Arc<Address>>,
    placed_by: u64,
    /// Header overrides of its address (ADR-8).
    options: Options,
    received: u64,
    granted: u64,
    /// False if its last message was answered without the disk.
    needs_disk: bool,
    /// The flow of a neighbour that sends on it.
    inflow: Option<InflowKey>,
    /// That neighbour, and how many of its messages may lie here, if it sends what consumers ask for.
    demand: Option<(BrokerId, u32)>,
    /// Its window begins small, and grows with each message.
    begins_slowly: bool,
}

impl Producer {
    /// The sending end of a neighbour's flow.
    pub(crate) fn of_flow(
        key: ProducerKey,
        (conn, link): (ConnId, LinkNo),
        store: Option<StoreKey>,
        inflow: InflowKey,
        demand: Option<(BrokerId, u32)>,
    ) -> Self {
        let placed = store.map(Placed::here);
        Self { inflow: Some(inflow), demand, ..Self::new(key, (conn, link), placed, None) }
    }

    /// A client's, for an address if it has one.
    fn new(
        key: ProducerKey,
        (conn, link): (ConnId, LinkNo),
        placed: Option<Placed>,
        address: Option<&Address>,
    ) -> Self {
        let options = address.map(|address| address.options.clone()).unwrap_or_default();
        let address = address.cloned().map(Arc::new);
        let (placed_by, received, granted, inflow, demand) = (0, 0, 0, None, None);
        Self {
            key,
            conn,
            link,
            placed,
            address,
            placed_by,
            options,
            received,
            granted,
            needs_disk: true,
            inflow,
            demand,
            begins_slowly: false,
        }
    }

    /// For a flow that was refused: everything behind the next refused message crosses the line in vain.
    pub(crate) fn begin_slowly(self, begins_slowly: bool) -> Self {
        Self { begins_slowly, ..self }
    }

    /// Whether it is a neighbour's flow that sends what consumers ask for.
    pub(crate) const fn is_on_demand(&self) -> bool {
        self.demand.is_some()
    }

    /// The neighbour's flow that it belongs to.
    pub(crate) const fn inflow(&self) -> Option<InflowKey> {
        self.inflow
    }

    /// Its connection.
    pub(crate) const fn conn(&self) -> ConnId {
        self.conn
    }

    /// Its link.
    pub(crate) const fn link(&self) -> LinkNo {
        self.link
    }

    /// A message came.
    pub(crate) const fn note_received(&mut self) {
        self.received += 1;
    }

    /// Deliveries that may be unanswered, on a long line with much to send.
    const fn window(&self) -> u64 {
        match self.inflow {
            None if self.needs_disk => PRODUCER_WINDOW,
            None => MEMORY_WINDOW,
            Some(_) if self.begins_slowly && self.received < FLOW_WINDOW - FIRST_WINDOW => {
                FIRST_WINDOW + self.received
            }
            Some(_) => FLOW_WINDOW,
        }
    }

    /// Where its messages go, if not each to an address of its own, and what its address says of them.
    pub(crate) fn target(&self) -> (Option<Placed>, Options) {
        (self.placed.clone(), self.options.clone())
    }

    /// Messages that it has sent.
    pub(crate) const fn received(&self) -> u64 {
        self.received
    }

    /// The store that it sends to; `None` for an anonymous producer.
    pub(crate) fn store(&self) -> Option<StoreKey> {
        self.placed.as_ref().map(|placed| placed.store)
    }
}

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
    pub(crate) fn open_producer(&mut self, conn: ConnId, link: LinkNo, target: &ProducerTarget) {
        if let Err(refusal) = self.check_budget(conn, None) {
            return self.storage.work.refuse_link(conn, link, refusal);
        }
        let address = target.address();
        let template = address.and_then(|address| self.storage.state.template(address, Intent::Put));
        let is_own = template.is_some() || matches!(target, ProducerTarget::Temporary(_));
        let placed = match template {
            Some(settings) => Ok(self.create_from_template(conn, settings).map(Placed::here)),
            None => self.producer_place(conn, target),
        };
        let placed = match placed {
            Ok(placed) => placed,
            Err(refusal) => return self.storage.work.refuse_link(conn, link, refusal),
        };
        let store = placed.as_ref().map(|placed| placed.store);
        let envelope = placed.as_ref().and_then(|placed| placed.envelope.as_ref());
        let away = envelope.and_then(|envelope| envelope.destination.clone());
        let placed_by = self.storage.state.definitions_changed;
        let producer = self.insert_producer(|key| {
            let producer = Producer::new(key, (conn, link), placed, address);
            // A queue of its own stays its own, whatever becomes of the address.
            let address = producer.address.clone().filter(|_| !is_own);
            Producer { placed_by, address, ..producer }
        });
        let Some((producer, credit)) = producer else { return };
        if let Some(store) = store.filter(|_| is_own) {
            self.storage.state.made_by(store, Maker::Producer(producer));
        }
        let mut resolved = store.map(|store| self.storage.state.resolved(store));
        if let (Some(resolved), Some(away)) = (&mut resolved, away) {
            resolved.address = format!("{}@{}", away.store, away.broker);
        }
        // A store that was made for it must be on disk before the client learns of it.
        let after = self.storage.work.step_under_way();
        self.storage.work.emit(after, Effect::ProducerOpened { conn, link, producer, resolved, credit });
    }

    /// Adds a producer, with its first credit.
    pub(crate) fn insert_producer(
        &mut self,
        producer: impl FnOnce(ProducerKey) -> Producer,
    ) -> Option<(ProducerKey, u64)> {
        let short = self.storage.state.bodies.resident() > self.storage.state.settings.memory;
        let key = self.clients.producers.insert(producer);
        let producer = self.clients.producers.get_mut(key)?;
        let room = self.storage.state.room_for(producer);
        producer.granted = if short { 0 } else { producer.window().min(room) };
        let (conn, store, credit) = (producer.conn, producer.store(), producer.granted);
        let Some(state) = self.clients.conns.get_mut(&conn) else {
            self.clients.producers.remove(key);
            return None;
        };
        state.producers.insert(key);
        if let Some(store) = store.and_then(|store| self.storage.state.store_mut(store)) {
            store.producers.insert(key);
        }
        if short {
            self.clients.starved.insert(key);
        }
        Some((key, credit))
    }

    fn producer_place(&mut self, conn: ConnId, target: &ProducerTarget) -> Result<Option<Placed>, Refusal> {
        match target {
            ProducerTarget::PerMessage => Ok(None),
            ProducerTarget::Temporary(lifetime) => {
                Ok(self.create_temporary(conn, *lifetime).map(Placed::here))
            }
            ProducerTarget::Address(address) | ProducerTarget::Heard(address) if address.object.is_some() => {
                let text = format!("'{address}' is a named object: publish to its channel");
                Err(Refusal::new(Code::ObjectNotAllowedHere, address.name.clone(), text))
            }
            ProducerTarget::Address(address) | ProducerTarget::Heard(address) => {
                self.check_address(conn, address, Right::Send)?;
                let placed = self.place_for(conn, address, Intent::Put)?;
                if let Some(topic) = self.storage.state.unheard(&placed) {
                    self.report_unheard(conn, &topic, matches!(target, ProducerTarget::Heard(_)))?;
                }
                Ok(Some(placed))
            }
        }
    }

    /// Definitions have changed since the producer's address was resolved: it may mean another place now.
    pub(crate) fn place_again(&mut self, key: ProducerKey) -> Result<(), Refusal> {
        let now = self.storage.state.definitions_changed;
        let Some(producer) = self.clients.producers.get(key) else { return Ok(()) };
        let Some(address) = producer.address.as_ref().filter(|_| producer.placed_by != now).cloned() else {
            return Ok(());
        };
        let (before, conn) = (producer.store(), producer.conn);
        let address = self.storage.state.without_object(address, producer.placed.as_ref());
        self.check_address(conn, &address, Right::Send)?;
        let placed = self.place_for(conn, &address, Intent::Put)?;
        if before != Some(placed.store) {
            if let Some(store) = before.and_then(|store| self.storage.state.store_mut(store)) {
                store.producers.remove(&key);
            }
            if let Some(store) = self.storage.state.store_mut(placed.store) {
                store.producers.insert(key);
            }
        }
        if let Some(producer) = self.clients.producers.get_mut(key) {
            (producer.placed, producer.placed_by) = (Some(placed), now);
        }
        Ok(())
    }

    pub(crate) fn close_producer(&mut self, key: ProducerKey) {
        if let Some(producer) = self.close_producer_quietly(key) {
            self.storage.work.emit(Step(0), Effect::LinkClosed { conn: producer.conn, link: producer.link });
            if let Some(store) = producer.store() {
                self.link_left(store, Maker::Producer(key));
            }
        }
    }

    /// Forgets a producer.
    pub(crate) fn close_producer_quietly(&mut self, key: ProducerKey) -> Option<Producer> {
        let producer = self.clients.producers.remove(key)?;
        if let Some(conn) = self.clients.conns.get_mut(&producer.conn) {
            conn.producers.remove(&key);
        }
        if let Some(store) = producer.store().and_then(|store| self.storage.state.store_mut(store)) {
            store.producers.remove(&key);
        }
        Some(producer)
    }

    /// The producers attached to a store, with their links.
    pub(crate) fn producers_of(&self, store: StoreKey) -> Vec<(ProducerKey, ConnId, LinkNo)> {
        let keys = self.storage.state.store(store).into_iter().flat_map(|store| &store.producers);
        let producers = keys.filter_map(|key| self.clients.producers.get(*key));
        producers.map(|p| (p.key, p.conn, p.link)).collect()
    }

    /// Takes a message from a producer; whether it was accepted.
    pub(crate) fn publish(&mut self, key: ProducerKey, tag: u64, message: Incoming, settled: bool) -> bool {
        let moved = self.place_again(key);
        let Some(producer) = self.clients.producers.get_mut(key) else { return false };
        producer.received += 1;
        let (conn, link, store) = (producer.conn, producer.link, producer.store());
        let (placed, options) = producer.target();
        let spare = (settled && self.storage.state.may_not_arrive(store, &message)).then(|| message.clone());
        let lost = moved.as_ref().err().cloned();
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
                let outcome = Publication::Refused(Arc::new(refusal));
                self.storage
                    .work
                    .emit(Step(0), Effect::Published { conn, link, first: tag, last: tag, outcome });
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
        producer.received += 1;
        let (conn, link, after) = (producer.conn, producer.link, self.storage.work.latest_step());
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
        let address = match store {
            Some(store) => self.storage.state.address_of(store),
            None => message.to.clone().unwrap_or_default(),
        };
        self.dead_letter_unresolved(conn, &address, message, refusal)
    }

    /// Gives a producer credit again, once what it sent is safe: that is the back-pressure.
    pub(crate) fn replenish(&mut self, key: ProducerKey, after: Step) {
        let store = self.clients.producers.get(key).and_then(Producer::store);
        if store.is_some_and(|store| {
            self.storage.state.is_backpressured(store) || self.storage.state.is_behind(store)
        }) {
            return;
        }
        let slow = store.is_some_and(|store| self.storage.state.is_catching_up(store));
        let short = self.storage.state.bodies.resident() > self.storage.state.settings.memory;
        let Some(producer) = self.clients.producers.get_mut(key) else { return };
        if short {
            // Unused credit is taken back: the size of the next messages is not known.
            if producer.granted > producer.received {
                producer.granted = producer.received;
                let (conn, link, limit) = (producer.conn, producer.link, producer.received);
                self.storage.work.emit(Step(0), Effect::ProducerCredit { conn, link, limit });
            }
            self.clients.starved.insert(key);
            return;
        }
        let window = if slow { SLOW_WINDOW } else { producer.window() };
        let limit = producer.received + window.min(self.storage.state.room_for(producer));
        // A neighbour counts as full until it hears of the room, so it hears of little.
        let least = producer.demand.map_or(window / 2, |(_, all)| u64::from(all / 16).clamp(1, window / 2));
        if limit.saturating_sub(producer.granted) < least {
            return;
        }
        producer.granted = limit;
        let effect = Effect::ProducerCredit { conn: producer.conn, link: producer.link, limit };
        self.storage.work.emit(after, effect);
    }

    /// Gives the producers that memory held up their credit again, once consumers have made some room.
    pub(crate) fn feed_starved(&mut self) {
        let memory = self.storage.state.settings.memory;
        if self.clients.starved.is_empty() || self.storage.state.bodies.resident() > memory - memory / 8 {
            return;
        }
        for producer in std::mem::take(&mut self.clients.starved) {
            self.replenish(producer, Step(0));
        }
    }

    /// Publishes, and says for which earlier step the answer must wait besides the one under way.
    fn publish_to(
        &mut self,
        conn: ConnId,
        placed: Option<Placed>,
        options: Options,
        message: Incoming,
    ) -> Result<Step, Refusal> {
        let (placed, mut options) = self.place_of_message(conn, placed, options, &message)?;
        self.check_reported(conn, &mut options, &message)?;
        let key = placed.store;
        let outcome = self.publish_into(conn, placed, &options, message);
        if outcome.is_err() {
            self.storage.state.count(key, |c| c.refused_total += 1);
        }
        outcome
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
        mut extra: Option<Box<Extra>>,
    ) -> EventId {
        let reported =
            extra.as_deref_mut().and_then(|extra| self.storage.state.take_arrival_report(key, extra));
        let store = &self.storage.state.stores[key];
        let id = store.next_id;
        let durable = store.keeps_on_disk(facts.durable || facts.stays_on_disk);
        let is_queue = store.is_queue();
        let numbered_in_memory = !durable && !store.in_memory && id >= store.reserved_below;
        if numbered_in_memory {
            self.storage.record(Record::IdsReserved { store: key, below: id + RESERVED_IDS }, true);
            let step = self.storage.work.step_under_way();
            let store = &mut self.storage.state.stores[key];
            store.last_after = store.last_after.max(step);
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
        if !is_queue && !self.storage.state.topics.filters.is_empty() {
            self.copy_to_topics(key, id);
        }
        id
    }
}

impl Storage {
    /// Writes the bytes of a message into the step under way, once. `in_queue` says that a queue takes it.
    pub(crate) fn write_body(&mut self, body: BodyId, in_queue: bool) {
        if self.state.bodies.on_disk(body) {
            return;
        }
        if let Some((step, at)) = self.encode_body(body) {
            self.state.bodies.write(body, step, at, in_queue);
        }
    }

    /// Moves the sent mark of a queue ahead in a step that is synced anyway. With a backlog the message
    /// is not sent now, and the delivery marks it.
    fn mark_ahead(&mut self, key: StoreKey, id: EventId) {
        let store = &self.state.stores[key];
        if id <= store.sent_up_to {
            return;
        }
        let ahead =
            store.queue().filter(|queue| queue.keeps_up || queue.ready.is_empty()).map_or(0, Queue::window);
        if ahead > 0 {
            let up_to = id + ahead.min(1_024) - 1;
            self.record(Record::Sent { place: Place::Store(key), up_to }, true);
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
    /// Facts about a store that a link is told when it attaches.
    pub(crate) fn resolved(&self, store: StoreKey) -> Resolved {
        let max_message_size = self.store(store).map_or(0, |s| self.size_limit(s));
        let is_queue = self.store(store).is_some_and(Store::is_queue);
        let is_temporary = self.store(store).is_some_and(|store| store.owner.is_some());
        Resolved { address: self.address_of(store), is_queue, is_temporary, max_message_size }
    }

    /// How many more messages of a neighbour may wait in the store, if it sends what consumers ask for. Those that consumers have
    /// don't count: a consumer may want more of them than that before it settles any.
    fn room_for(&self, producer: &Producer) -> u64 {
        let Some((peer, all)) = producer.demand else { return u64::MAX };
        let Some(store) = producer.store().and_then(|store| self.store(store)) else { return u64::from(all) };
        let wait = store
            .came_from
            .get(&peer)
            .map_or(0, |arrived| arrived.held.saturating_sub(arrived.with_consumers));
        u64::from(all).saturating_sub(wait)
    }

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
                || (!self.topics.filters.is_empty() && self.topics.filters.any(&store.name))
        })
    }

    /// The event that a message becomes.
    pub(crate) fn event(
        &self,
        id: EventId,
        body: BodyId,
        facts: &Facts,
        extra: Option<Box<Extra>>,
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
    ) -> Option<Box<Extra>> {
        let dedupes = store.publisher_dedupe() == PublisherDedupe::MessageId;
        let message_id = message_id.filter(|_| dedupes);
        let publisher = named.then(|| self.conns.get(&conn)).flatten();
        if message_id.is_none() && publisher.is_none() {
            return None;
        }
        let publisher = publisher.map(|conn| conn.client.id.clone());
        Some(Box::new(Extra { message_id, publisher, ..Extra::default() }))
    }
}
