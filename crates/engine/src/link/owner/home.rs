//! Before a key gets a new owner, its messages go home: to the broker where they entered the network, and there to their old places in
//! the queue. So they keep their order, over whichever ways they come back.
//!
//! They travel as addressed messages. Two marks stand in front of the stores that a message has passed, where every broker keeps them:
//! [`RETURNING`], and a *ticket* with the message's place, unless its origin says that.

use crate::broker::Broker;
use crate::client::redelivery::Tries;
use crate::ingest::arrive::{AfterCrash, Arrival};
use crate::ingest::event::Facts;
use crate::ingest::{Body, Candidate, Source};
use crate::link::flow::receive;
use crate::link::routing::{no_route, replay};
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use crate::store::event_log::Hold;
use crate::store::origins::Verdict;
use postroad_model::id::{BrokerId, EventId, FlowKey, Origin, StoreKey, StoreUid};
use postroad_model::message::Message;
use postroad_model::refusal::Refusal;
use postroad_model::transit::{Destination, Transit};
use postroad_network::ownership::KeySet;
use postroad_record::{Removal, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const RETURNING: StoreUid = StoreUid([0xff; 16]);
/// Messages that one turn looks at.
const LOOKS: usize = 1_024;

/// How far the messages of a queue have been sent home.
#[derive(Debug, Default)]
pub(crate) struct Sweep {
    /// The keys whose messages go home.
    keys: KeySet,
    /// Each route, with the number of the first message that was given to it after these keys had lost their owners.
    under_way: Vec<(FlowKey, u64)>,
    /// The next message to look at.
    next: EventId,
    /// The transmission queues through which messages go home, each with the last of these.
    leaving: BTreeMap<StoreKey, EventId>,
    /// Messages that were sent or passed home.
    pub(super) moves: u64,
}

impl Sweep {
    /// Sends messages of these keys home; whether none is left here, and none is under way from here.
    pub(super) fn go_on(
        &mut self,
        broker: &mut Broker,
        queue: Option<StoreKey>,
        keys: KeySet,
        circle: &BTreeSet<BrokerId>,
    ) -> bool {
        let flows = &broker.storage.state.links.outflows;
        if !(keys - std::mem::replace(&mut self.keys, keys)).is_empty() {
            self.under_way = queue
                .into_iter()
                .flat_map(|queue| flows.of_queue(queue))
                .map(|it| (it.key, it.next))
                .collect();
            self.next = 0;
        }
        // Nobody waits for a link that is down: its messages are overtaken.
        self.under_way.retain(|(flow, next)| {
            let flow = flows.get(flow).filter(|flow| flow.line.is_some());
            flow.and_then(|flow| flow.given.front()).is_some_and(|given| given.number < *next)
        });
        let queue = queue.filter(|_| !keys.is_empty());
        let is_swept =
            queue.is_none_or(|queue| self.under_way.is_empty() && self.look_on(broker, queue, circle));
        let state = &broker.storage.state;
        self.leaving.retain(|queue, last| {
            let queue = state.store(*queue).filter(|queue| !queue.consumers.is_empty());
            queue.and_then(|queue| queue.log.oldest()).is_some_and(|(oldest, _)| oldest <= *last)
        });
        is_swept && self.leaving.is_empty()
    }

    /// Whether it has looked at all messages.
    fn look_on(&mut self, broker: &mut Broker, key: StoreKey, circle: &BTreeSet<BrokerId>) -> bool {
        for _ in 0..LOOKS {
            let store = &broker.storage.state.stores[key];
            let entry = store.log.first_from(self.next).filter(|_| !store.came_from.is_empty());
            let Some(entry) = entry else { return true };
            let (id, body, waits) = (
                entry.event().id,
                entry.event().body,
                matches!(entry.hold(), Hold::Ready | Hold::Delayed(_)),
            );
            let home = replay::passed(entry.event()).and_then(|path| path.first().copied());
            if let Some(home) = home.filter(|home| waits && circle.contains(home)) {
                if !broker.load_or_wait(key, id, Task::Talk) {
                    return false;
                }
                let state = &broker.storage.state;
                let queue = state.stores[key].expect_queue();
                let of = queue
                    .routes
                    .owners
                    .as_ref()
                    .and_then(|owners| owners.key_of(queue, state.bodies.get(body)));
                if of.is_some_and(|of| self.keys.has(of)) {
                    send_home(broker, key, id, home)
                        .into_iter()
                        .for_each(|(over, last)| self.note(over, last));
                }
            }
            self.next = id + 1;
        }
        broker.storage.work.schedule(Task::Talk);
        false
    }

    fn note(&mut self, over: StoreKey, last: EventId) {
        self.leaving.insert(over, last);
        self.moves += 1;
    }
}

/// Moves a message into the transmission queue that leads to its home: that queue, and its id there. `None` if there is none.
fn send_home(broker: &mut Broker, key: StoreKey, id: EventId, home: BrokerId) -> Option<(StoreKey, EventId)> {
    let state = &mut broker.storage.state;
    let name = state.links.network.as_ref()?.name(home)?.to_string();
    let queue = Arc::clone(&state.stores[key].name);
    let over = no_route::way_for(state, &name, &[], Some(&queue))
        .filter(|_| state.links.named_brokers.get(name.as_str()) == Some(&home))?;
    let store = &state.stores[key];
    let mut extra = store.log[id].event().extra.as_deref()?.clone();
    let destination = Some(Destination { store: store.name.to_string(), broker: name });
    extra.transit =
        Some(Arc::new(Transit { path: Vec::new(), destination, ..extra.transit.as_deref()?.clone() }));
    extra.path.insert(0, RETURNING);
    Some((over, replay::move_message(broker, (key, id), over, extra)))
}

/// Whether a message that has passed these stores is on its way home.
pub(crate) fn is_returning(path: &[StoreUid]) -> bool {
    path.first() == Some(&RETURNING)
}

/// Stores a message on its way home in a transmission queue: on disk, as at the broker before, even if it is not durable.
pub(crate) fn pass_on_disk(broker: &mut Broker, over: StoreKey, event: &StoredEvent) -> Arrival {
    let facts = Facts { stays_on_disk: true, ..Facts::of(event) };
    match broker.admit(over, Source::Forwarded, &Candidate::new(Body::Held(event.body), &facts)) {
        Ok(()) => Arrival::Stored(Some(broker.store_event(over, event.body, &facts, event.extra.clone()))),
        Err(refusal) => refusal.into(),
    }
}

/// A message on its way home was stored in a transmission queue.
pub(crate) fn note_passing(state: &mut State, over: StoreKey, id: EventId) {
    let Some(to) = state.stores[over].log.get(id).and_then(|entry| entry.event().destination()) else {
        return;
    };
    if state.links.agreements.contains(&to.store) {
        state.links.sweeps.entry(to.store.as_str().into()).or_default().note(over, id);
    }
}

/// The ticket of a message that leaves its home, if it may come back and has the origin of another store.
pub(crate) fn ticket(store: &Store, event: &StoredEvent, message: &Message) -> Option<StoreUid> {
    let queue = store.queue().filter(|_| event.extra.as_ref().is_some_and(|extra| extra.origin.is_some()))?;
    let has_key =
        queue.routes.owners.as_ref()?.key_of(queue, Some(message)).is_some() || queue.is_exclusive();
    (has_key && replay::passed(event).is_none()).then(|| ticket_for(store, event.id))
}

/// Half of the identity under which a queue has given an id, and the id.
fn ticket_for(queue: &Store, id: EventId) -> StoreUid {
    let mut ticket = queue.identity_at(id);
    ticket.0[8..].copy_from_slice(&id.to_be_bytes());
    ticket
}

/// The place that a message had in this queue. Takes its ticket off `path`.
fn place_in(queue: &Store, origin: Origin, path: &mut Vec<StoreUid>) -> Option<EventId> {
    let named = path.first().and_then(|ticket| Some(u64::from_be_bytes(*ticket.0.last_chunk()?)));
    let id = named.filter(|id| path[0] == ticket_for(queue, *id)).inspect(|_| drop(path.drain(..1)));
    let id = id.or_else(|| (queue.identity_at(origin.event) == origin.store).then_some(origin.event));
    id.filter(|id| (1..queue.next_id).contains(id))
}

/// Stores a message that has come home. One that has a place there was admitted before, so it needs no room.
///
/// # Errors
/// The refusals of admission.
pub(crate) fn take_back(
    broker: &mut Broker,
    key: StoreKey,
    event: &StoredEvent,
    tries: Tries,
) -> Result<(), Refusal> {
    let store = &broker.storage.state.stores[key];
    let mut extra = event.extra.as_deref().cloned().unwrap_or_default();
    extra.path.retain(|uid| *uid != RETURNING);
    extra.transit = extra
        .transit
        .map(|it| Arc::new(Transit { path: Vec::new(), destination: None, ..Transit::clone(&it) }));
    let place = extra.origin.and_then(|origin| place_in(store, origin, &mut extra.path));
    // The brokers on its way remember its origin, and would take it for a copy.
    extra.origin = extra.origin.map(|origin| origin.under_name("returned"));
    let hold = place.and_then(|id| store.log.get(id)).map(|entry| entry.hold());
    let is_known = extra.origin.is_some_and(|origin| store.origins.judge(origin) == Verdict::Duplicate);
    if is_known || hold.is_some_and(|hold| !matches!(hold, Hold::Given(_))) {
        // One of the brokers was restored from a copy, or an operator has had the message sent again.
        return Ok(());
    }
    let durable = store.keeps_on_disk(event.durable);
    let facts = Facts::of(event);
    let source = if place.is_some() { Source::Returned } else { Source::Forwarded };
    broker.admit(key, source, &Candidate::new(Body::Held(event.body), &facts))?;
    if !durable {
        broker.storage.remember_unwritten(key, extra.origin, AfterCrash::MayComeAgain);
    }
    let extra = Some(Arc::new(extra));
    let Some(id) = place else {
        let id = broker.store_event(key, event.body, &facts, extra);
        receive::keep_tries(&mut broker.storage, key, id, tries);
        return Ok(());
    };
    if hold.is_some() {
        // The message is back before the neighbour's word that it has it.
        broker.take_out(key, &[id], Removal::Forwarded);
    }
    let event = broker.storage.state.event(id, event.body, &facts, extra);
    broker.storage.restore_event(key, event, durable);
    receive::keep_tries(&mut broker.storage, key, id, tries);
    // Consumers and routes that have passed its place look at it again.
    broker.storage.make_ready(key, id, 0);
    Ok(())
}
