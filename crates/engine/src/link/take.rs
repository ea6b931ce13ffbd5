//! The receiving end of a flow. A message is taken (stored, known already, or dead-lettered) in one step with its number, or
//! the flow waits: there is no third way.

use crate::access::Subject;
use crate::broker::Broker;
use crate::client::place::Placed;
use crate::client::producer::Producer;
use crate::command::{ConnId, LinkNo, ProducerKey};
use crate::effect::{Effect, Step};
use crate::engine::Engine;
use crate::link::call::Concern;
use crate::report::Reporter;
use crate::state::State;
use crate::storage::Storage;
use crate::store::arrive::Arrival;
use crate::store::dead_letter::Cause;
use crate::store::origins::MAX_STORES;
use crate::topic::TOPICS;
use postroad_model::address::{Address, Options};
use postroad_model::id::{InflowKey, StoreKey, StoreUid};
use postroad_model::message::Incoming;
use postroad_model::name::{check_queue_name, shorten};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::PublisherDedupe;
use postroad_model::transit::{Carried, Destination, FlowAnswer, FlowRequest, Transit};
use postroad_record::{Extra, Feedback, MadeBy, Record, StoreDefinition, StoredEvent};
use postroad_resolver::{Ask, Intent};
use std::sync::Arc;

/// Flows that one neighbour may have here.
const FLOWS: usize = 10_000;

/// Full queues that a flow remembers.
const FULL_QUEUES: usize = 1_000;

/// A message from a neighbour, on its way into a store.
struct Arriving {
    message: Incoming,
    carried: Carried,
    /// The connection over which it came.
    conn: ConnId,
}

/// Where an arriving message is to go.
enum Way {
    /// Into this store; with other names for its onward way, if it goes on.
    Store(StoreKey, Option<Arc<Transit>>),
    /// Nowhere: it is a dead letter.
    Dead(Refusal),
}

impl Engine {
    /// A neighbour wants to send on a flow. It is told what was taken before, even if nothing can be taken now: so nothing
    /// stays in doubt for longer than nobody answers.
    pub(crate) fn open_flow(&mut self, conn: ConnId, link: LinkNo, request: &FlowRequest) {
        match self.inflow_for(conn, request) {
            Ok(inflow) => self.answer_flow(conn, link, inflow, request),
            Err(refusal) => self.storage().work.refuse_link(conn, link, refusal),
        }
    }

    /// The receiving end of a flow, made now if it is new, and fenced off from its older lines.
    fn inflow_for(&mut self, conn: ConnId, request: &FlowRequest) -> Result<InflowKey, Refusal> {
        let link = self.state().links.of_conn(conn);
        let Some((link, neighbour)) = link.and_then(|link| Some((link, link.neighbour.as_ref()?))) else {
            let text = "only a neighbour broker can attach a flow: log in as a link";
            return Err(Refusal::new(Code::NotAuthorized, shorten(&request.name), text));
        };
        if !link.takes() {
            let text = format!("link '{}' only sends: its direction is \"out\"", link.name);
            return Err(Refusal::new(Code::NotAuthorized, shorten(&request.name), text));
        }
        let (peer, attach) = (neighbour.hello.id, (neighbour.hello.incarnation, request.attach));
        let name = request.name.clone();
        let known = self.state().links.inflow_names.get(&(peer, name.clone())).copied();
        let before = known.and_then(|inflow| self.state().links.inflows.get(&inflow));
        if before.is_some_and(|before| attach < before.attach) {
            let text = "a later attach of this flow has come already";
            return Err(Refusal::new(Code::IllegalState, shorten(&request.name), text));
        }
        let has_numbers = before.is_some_and(|before| before.seen > 0);
        let inflow = match known {
            Some(inflow) if !request.anew || !has_numbers => inflow,
            Some(inflow) => {
                self.storage().record(Record::InflowMade { inflow, peer, name, stored: 0 }, true);
                inflow
            }
            None => {
                let all = self.state().links.inflow_names.range((peer, String::new())..);
                if name.len() > 512 || all.take_while(|((of, _), _)| *of == peer).take(FLOWS).count() == FLOWS
                {
                    let text = format!("a neighbour may have {FLOWS} flows, with names of 512 bytes at most");
                    return Err(Refusal::new(Code::LimitReached, shorten(&name), text));
                }
                let inflow = self.state().links.next_inflow();
                self.storage().record(Record::InflowMade { inflow, peer, name, stored: 0 }, true);
                inflow
            }
        };
        let Some(state) = self.broker.storage.state.links.inflows.get_mut(&inflow) else { return Ok(inflow) };
        state.attach = attach;
        if let Some(older) = state.producer.take()
            && let Some(older) = self.broker.close_producer_quietly(older)
        {
            let refusal = Refusal::new(Code::Stolen, shorten(&request.name), "the flow was attached again");
            self.storage()
                .work
                .emit(Step(0), Effect::DetachLink { conn: older.conn(), link: older.link(), refusal });
        }
        Ok(inflow)
    }

    fn answer_flow(&mut self, conn: ConnId, link: LinkNo, key: InflowKey, request: &FlowRequest) {
        let on_demand = request.window.is_some();
        let target = request.target.as_deref();
        let target = target.map(|target| self.storage().flow_target(conn, target, on_demand)).transpose();
        let store = target.as_ref().ok().copied().flatten();
        let peer = self.state().links.inflows.get(&key).map(|inflow| inflow.peer);
        let demand = peer.zip(request.window);
        let was_full = self.state().links.inflows.get(&key).is_some_and(|inflow| inflow.was_full);
        let producer = self.broker.insert_producer(|own| {
            Producer::of_flow(own, (conn, link), store, key, demand).begin_slowly(was_full)
        });
        let Some((producer, credit)) = producer else { return };
        let Some(inflow) = self.broker.storage.state.links.inflows.get_mut(&key) else { return };
        (inflow.producer, inflow.was_full) = (Some(producer), false);
        let answer = FlowAnswer { seen: inflow.seen, stored: inflow.stored };
        let limit =
            store.and_then(|store| self.state().store(store)).map(|store| self.state().size_limit(store));
        let max_message_size = limit.unwrap_or(self.state().settings.max_message_size);
        // Messages that this broker claims to have must be on disk.
        let after = self.storage().work.latest_step();
        let credit = if target.is_ok() { credit } else { 0 };
        self.storage()
            .work
            .emit(after, Effect::FlowOpened { conn, link, producer, answer, credit, max_message_size });
        if let Err(refusal) = target {
            self.broker.stop_flow(producer, refusal);
        }
    }

    /// The neighbour has nothing more to send on a flow, ever.
    pub(crate) fn forget_flow(&mut self, producer: ProducerKey) {
        let inflow = self.broker.clients.producers.get(producer).and_then(Producer::inflow);
        self.broker.close_producer(producer);
        if let Some(inflow) = inflow {
            self.storage().record(Record::InflowEnded { inflow }, true);
        }
    }

    /// A message came on a flow.
    pub(crate) fn take_arriving(
        &mut self,
        producer: ProducerKey,
        (tag, number, stored): (u64, u64, bool),
        message: Incoming,
        carried: Carried,
    ) {
        let Some(state) = self.broker.clients.producers.get_mut(producer) else { return };
        state.note_received();
        let (conn, link, target) = (state.conn(), state.link(), state.store());
        let (Some(key), on_demand) = (state.inflow(), state.is_on_demand()) else { return };
        let Some(inflow) = self.state().links.inflows.get(&key) else { return };
        let last = carried.transit.as_ref().and_then(|transit| transit.path.last());
        if last != Some(&inflow.peer) {
            let text = format!(
                "message {number} of '{}' does not say that it comes from the neighbour",
                inflow.name
            );
            return self.end_lying_link(conn, &text);
        }
        if number <= inflow.seen {
            let text = format!("message {number} came after message {}: numbers of a flow rise", inflow.seen);
            return self
                .broker
                .stop_flow(producer, Refusal::new(Code::BadValue, shorten(&inflow.name), text));
        }
        let report = self.state().reports_of_neighbour(conn, carried.report, &message.message);
        let arriving = Arriving { message, carried: Carried { report, ..carried }, conn };
        let allowed = match target {
            Some(store) => self.state().check_publication(conn, store, &arriving.carried),
            None => Ok(()),
        };
        let way = match (allowed.and_then(|()| self.storage().check_origin(conn, &arriving.carried)), target)
        {
            (Err(refusal), _) => Way::Dead(refusal),
            (Ok(()), Some(store)) if on_demand => Way::Store(store, arriving.carried.transit.clone()),
            (Ok(()), Some(store)) => Way::Store(store, self.state().pinned(store, &arriving.carried)),
            (Ok(()), None) => self.storage().way_of(conn, &arriving.carried),
        };
        let taken = match way {
            Way::Store(store, _) if self.state().is_sent_again(store, &arriving) => Ok(()),
            Way::Store(store, transit) => self.take_into(store, arriving, transit, key),
            Way::Dead(refusal) => self.take_dead(arriving, &refusal),
        };
        match taken {
            Ok(()) => {
                self.storage().record(Record::Taken { inflow: key, number }, stored);
                let after = self.storage().work.step_under_way();
                self.storage().work.emit_accepted(after, conn, link, tag);
                if let Some(target) = target {
                    self.broker.storage.state.note_arrival(target);
                }
                self.broker.replenish(producer, after);
            }
            Err(refusal) => self.broker.stop_flow(producer, refusal),
        }
    }

    /// A neighbour says what can't be true. Its link ends, and no other one.
    fn end_lying_link(&mut self, conn: ConnId, text: &str) {
        if let Some(key) = self.state().links.of_conn(conn).map(|link| link.key) {
            self.hang_up(key, conn, text);
        }
    }

    fn take_into(
        &mut self,
        store: StoreKey,
        arriving: Arriving,
        transit: Option<Arc<Transit>>,
        inflow: InflowKey,
    ) -> Result<(), Refusal> {
        let addressed = is_addressed(&arriving.carried);
        let Arriving { message, carried, conn } = arriving;
        if let Some(origin) = carried.origin {
            self.state().check_room_for_origin(store, origin.store)?;
        }
        let transit = transit.map(|transit| self.state().with_link_user(conn, store, transit));
        let archived = carried.archived.is_some();
        let is_expired = message.ttl_ms == Some(0);
        let event = self.broker.storage.state.arriving_event(store, message, carried, transit);
        if is_expired {
            // Its time was over on the way (ARR-7).
            self.broker.storage.state.count(store, |c| c.expired_total += 1);
            Reporter::new(&mut self.broker).owe(&event, event.report_options(), Feedback::Expired);
            self.broker.storage.state.bodies.release(event.body, false);
            return Ok(());
        }
        let (store, mut event) = self.state().place_by_topic(store, event);
        let body = event.body;
        let arrival = if archived {
            self.broker.arrive_in_archive(store, &mut event)
        } else {
            self.broker.arrive(store, &mut event)
        };
        if let (Arrival::Known { .. }, Some(inflow)) =
            (&arrival, self.broker.storage.state.links.inflows.get_mut(&inflow))
        {
            inflow.known += 1;
        }
        let taken = match arrival {
            Arrival::Stored(_) | Arrival::Known { .. } => Ok(()),
            Arrival::NoRoom(refusal) if !addressed || self.may_wait(inflow, store) => Err(refusal),
            Arrival::Refused(refusal) | Arrival::NoRoom(refusal) => {
                self.dead_letter_arrived(&event, store, conn, &refusal)
            }
            Arrival::Undecidable => {
                let dest = self.state().address_of(store);
                let text =
                    format!("'{dest}' has forgotten whether it took this message: check, then retry it");
                let refusal = Refusal::new(Code::DuplicateUndecidable, dest, text);
                self.dead_letter_arrived(&event, store, conn, &refusal)
            }
        };
        self.broker.storage.state.bodies.release(body, false);
        taken
    }

    /// Whether an addressed message may wait for room once more: one full queue must not stop a link for long.
    fn may_wait(&mut self, key: InflowKey, store: StoreKey) -> bool {
        let next_id = self.state().store(store).map_or(0, |store| store.next_id);
        let flow = self.state().links.inflows.get(&key);
        let conn = flow.and_then(|flow| self.broker.clients.producers.get(flow.producer?));
        let link = conn.and_then(|producer| self.state().links.of_conn(producer.conn()));
        let most = link.map_or(0, |link| link.settings.message_retry_count);
        let Some(inflow) = self.broker.storage.state.links.inflows.get_mut(&key) else { return false };
        // Nothing could be stored there since another one waited in vain.
        if inflow.full.get(&store) == Some(&next_id) {
            return false;
        }
        // The message comes again under another number; the last number taken stays the same.
        let tries = if inflow.tries.0 == inflow.seen { inflow.tries.1 } else { 0 };
        inflow.tries = (inflow.seen, tries + 1);
        if tries < most {
            return true;
        }
        if inflow.full.len() == FULL_QUEUES {
            inflow.full.clear();
        }
        inflow.full.insert(store, next_id);
        false
    }

    /// A message without a way becomes a dead letter of the broker that found out.
    fn take_dead(&mut self, arriving: Arriving, refusal: &Refusal) -> Result<(), Refusal> {
        let queue = self.storage().dead_letter_queue();
        let Arriving { message, carried, conn } = arriving;
        let transit = carried.transit.clone();
        let event = self.broker.storage.state.arriving_event(queue, message, carried, transit);
        let taken = self.dead_letter_arrived(&event, queue, conn, refusal);
        self.broker.storage.state.bodies.release(event.body, false);
        taken
    }

    fn dead_letter_arrived(
        &mut self,
        event: &StoredEvent,
        store: StoreKey,
        conn: ConnId,
        refusal: &Refusal,
    ) -> Result<(), Refusal> {
        let dest = event.destination().map_or_else(|| self.state().address_of(store), |to| to.store.clone());
        let (code, text) = (refusal.code, refusal.message.clone());
        let link = self.state().links.of_conn(conn).map_or("", |link| &*link.name);
        let component = format!("link:{link}");
        let cause = Cause { code, text, component, named_object: None, annotations: None };
        let queue = self.storage().dead_letter_queue();
        if self.broker.store_dead_letter(queue, store, event, &dest, &cause) {
            tracing::warn!(%dest, reason = %code, "a message from a neighbour was dead-lettered");
            return Ok(());
        }
        let text = format!("'{dest}' can't take the message ({code}), and the dead-letter queue has no room");
        Err(Refusal::new(Code::QueueFull, dest, text))
    }
}

impl Broker {
    /// Nothing more can be taken on a flow now: the neighbour keeps what it has, and comes again.
    pub(crate) fn stop_flow(&mut self, producer: ProducerKey, refusal: Refusal) {
        let Some(producer) = self.close_producer_quietly(producer) else { return };
        let inflow = producer.inflow().and_then(|key| self.storage.state.links.inflows.get_mut(&key));
        if let Some(inflow) = inflow {
            (inflow.producer, inflow.was_full) = (None, producer.received() > 0);
        }
        let (conn, link) = (producer.conn(), producer.link());
        self.storage.work.emit(self.storage.work.latest_step(), Effect::DetachLink { conn, link, refusal });
    }
}

impl Storage {
    /// Refuses a message that is said to have been published here, and has not been: it would pass for one that will be. What else
    /// a neighbour says of where messages come from can't be checked.
    fn check_origin(&mut self, conn: ConnId, carried: &Carried) -> Result<(), Refusal> {
        let Some(origin) = carried.origin else { return Ok(()) };
        let of_here = self.state.stores.of_identity(origin.store);
        // After a restore from an old copy a neighbour may know more.
        let Some(store) = of_here.filter(|store| store.identity_proved && origin.event >= store.next_id)
        else {
            return Ok(());
        };
        let name = store.name.to_string();
        let text = format!(
            "the neighbour says that message {} of '{name}' here is the origin, which there is not",
            origin.event
        );
        self.state.links.warn(conn, Concern::Origin, text.clone());
        Err(Refusal::new(Code::ForgedOrigin, name, text))
    }

    /// The store that a flow names. What arrives makes nothing (ARR-5), except that messages on their way to consumers
    /// pass through a queue of the same name.
    fn flow_target(&mut self, conn: ConnId, target: &str, on_demand: bool) -> Result<StoreKey, Refusal> {
        let address = Address::parse(target, None)?;
        if address.name == TOPICS {
            return self.topic_log_for(TOPICS);
        }
        if on_demand && self.state.is_name_free(&address.name) && !address.name.starts_with('$') {
            self.state.check_bringing(conn, &Subject::Queue(address.name.clone()))?;
            return self.make_queue_in_transit(&address.name);
        }
        let placed = self.place(&address, Intent::Arrive)?;
        let store = &self.state.stores[placed.store];
        match placed.envelope {
            None if store.is_transmission() || (on_demand && !store.is_queue()) => {
                let (name, broker) = (shorten(target), &self.state.settings.name);
                let text = format!(
                    "'{name}' is no ordinary queue at broker '{broker}': create a queue of that name there, or rename one"
                );
                Err(Refusal::new(Code::NameTaken, name, text))
            }
            None => self.state.check_bringing_to(conn, placed.store).map(|()| placed.store),
            Some(_) => {
                let text = format!("'{}' is on another broker: name that broker", shorten(target));
                Err(Refusal::new(Code::NotLocal, shorten(target), text))
            }
        }
    }

    /// Makes a queue for messages that pass through this broker. It goes when nothing uses it any more.
    fn make_queue_in_transit(&mut self, name: &str) -> Result<StoreKey, Refusal> {
        check_queue_name(name)?;
        if *name == *self.state.settings.name || self.state.links.named_brokers.contains_key(name) {
            let text =
                format!("'{name}' is the name of a broker, whose messages wait in a queue of that name");
            return Err(Refusal::new(Code::NameTaken, name, text));
        }
        self.state.check_disk(name)?;
        let definition = StoreDefinition::Queue(self.state.settings.defaults.queue.clone());
        let queue = self.create_store(name, definition, MadeBy::Transit, true);
        let now = self.state.now.mono;
        self.state.links.demand.note_in_transit(queue, now);
        Ok(queue)
    }

    /// Where an addressed message goes on.
    fn way_of(&mut self, conn: ConnId, carried: &Carried) -> Way {
        let Some((transit, to)) = carried.transit.as_ref().and_then(|t| Some((t, t.destination.as_ref()?)))
        else {
            return Way::Dead(Refusal::new(Code::BadAddress, "", "the message names no destination"));
        };
        let shown = || format!("{}@{}", shorten(&to.store), shorten(&to.broker));
        if self.state.is_on_path(transit) {
            let text = format!("the message for {} came back to this broker: check its ways", shown());
            return Way::Dead(Refusal::new(Code::RouteLoop, shown(), text));
        }
        if transit.path.len() > usize::from(self.state.settings.max_hops) {
            let text = format!("the message for {} has passed {} brokers", shown(), transit.path.len());
            return Way::Dead(Refusal::new(Code::HopLimit, shown(), text));
        }
        let ask = Ask {
            queue: &to.store,
            broker: Some(&to.broker),
            kind: None,
            named_object: false,
            intent: Intent::Arrive,
        };
        let placed = self.place_asked(&ask);
        let allowed = |placed: Placed| match placed.envelope {
            Some(_) => self.state.check_passing(conn, &to.store).map(|()| placed),
            None => self.state.check_bringing_to(conn, placed.store).map(|()| placed),
        };
        match placed.and_then(allowed) {
            Ok(placed) => {
                let onward = self.state.way_onward(placed.store, &to.broker, &transit.path);
                let placed = Placed { store: onward.unwrap_or(placed.store), ..placed };
                let destination = placed.envelope.and_then(|envelope| envelope.destination.clone());
                let transit = match destination {
                    Some(next) if next != *to => {
                        Arc::new(Transit { destination: Some(next), ..Transit::clone(transit) })
                    }
                    _ => Arc::clone(transit),
                };
                Way::Store(placed.store, Some(transit))
            }
            Err(refusal) => Way::Dead(refusal),
        }
    }
}

fn is_addressed(carried: &Carried) -> bool {
    carried.transit.as_ref().is_some_and(|transit| transit.destination.is_some())
}

impl State {
    /// The transit of a message that a join brings. The join has named this broker's queue, so the message stays there.
    fn pinned(&self, store: StoreKey, carried: &Carried) -> Option<Arc<Transit>> {
        let (store, transit) = (&self.stores[store], carried.transit.as_ref()?);
        if !store.is_queue() {
            return Some(Arc::clone(transit));
        }
        let destination =
            Some(Destination { store: store.name.to_string(), broker: self.settings.name.clone() });
        Some(Arc::new(Transit { destination, ..Transit::clone(transit) }))
    }

    /// The message-id by which a store recognises a message that a client has addressed to it from another broker (DUP-11).
    fn known_by<'m>(&self, store: StoreKey, message: &'m Incoming, carried: &Carried) -> Option<&'m str> {
        let id = message.message_id.as_deref()?;
        let dedupes = self.store(store)?.publisher_dedupe() == PublisherDedupe::MessageId;
        (dedupes && is_addressed(carried) && carried.path.is_empty()).then_some(id)
    }

    fn is_sent_again(&self, store: StoreKey, arriving: &Arriving) -> bool {
        let id = self.known_by(store, &arriving.message, &arriving.carried);
        id.is_some() && self.repeats(&self.stores[store], id).is_some()
    }

    /// Refuses messages of ever new stores: a store remembers from which it took which messages.
    fn check_room_for_origin(&self, store: StoreKey, origin: StoreUid) -> Result<(), Refusal> {
        let target = self.store(store).filter(|store| !store.forgets_origins());
        if target.is_none_or(|store| store.origins.has_room_for(origin)) {
            return Ok(());
        }
        let name = self.address_of(store);
        let text =
            format!("'{name}' has messages of {MAX_STORES} other queues and channels, which is the limit");
        Err(Refusal::new(Code::LimitReached, name, text))
    }

    /// The event that an arriving message becomes. Its message is among the bodies, held until it is let go.
    fn arriving_event(
        &mut self,
        store: StoreKey,
        mut message: Incoming,
        carried: Carried,
        transit: Option<Arc<Transit>>,
    ) -> StoredEvent {
        let message_id = self.known_by(store, &message, &carried).map(str::to_owned);
        match (message.ttl_ms, message.absolute_expiry) {
            // More than the 49 days that a header can say.
            (Some(u32::MAX), Some(_)) => message.ttl_ms = None,
            // Clocks differ: only the time to live that is left counts.
            _ => message.absolute_expiry = None,
        }
        let expires =
            self.store(store).map_or(0, |store| self.facts(store, &Options::default(), &message).expires);
        let body = self.bodies.next_id();
        self.bodies.insert(body, message.message);
        self.bodies.hold(body, false);
        let from = transit.as_ref().and_then(|transit| transit.from.as_ref());
        let extra = Extra {
            origin: carried.origin,
            origin_store: from.map(|from| from.store.clone()),
            hops_left: carried.hops_left,
            path: carried.path,
            archived: carried.archived.is_some(),
            archive_duplicate: carried.archived == Some(true),
            interest_hops: carried.interest_hops,
            report: carried.report,
            message_id,
            topic: carried.topic.map(|name| self.topics.abroad.inward(&name)),
            transit,
            ..Extra::default()
        };
        StoredEvent {
            id: 0,
            body,
            arrived: self.now.wall,
            expires,
            priority: message.priority.min(9),
            durable: message.durable,
            extra: Some(Arc::new(extra)),
        }
    }
}
