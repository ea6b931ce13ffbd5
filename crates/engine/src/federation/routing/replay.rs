//! The rerouting of messages whose consumers have left, and whose path rules out the brokers of the others. After a
//! while they begin anew: with an empty path and an origin of their own, so that they may go back.

use crate::broker::Broker;
use crate::client::redelivery::Tries;
use crate::federation::flow::receive;
use crate::federation::ownership::{Owner, relay_copies, route_history};
use crate::federation::routing::unforwarded;
use crate::federation::{holds_dispatch, ownership};
use crate::ingest::event::Facts;
use crate::message::transit::passed;
use crate::queue::Queue;
use crate::queue::routes::{RemoteConsumers, Routes};
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use crate::store::event_log::Hold;
use crate::view::View;
use postroad_model::id::{BrokerId, EventId, StoreKey};
use postroad_model::settings::Reroute;
use postroad_model::transit::Transit;
use postroad_network::Key;
use postroad_network::ownership::KeySet;
use postroad_record::{Extra, Place, Record, Removal, StoredEvent};
use std::sync::Arc;

/// Milliseconds that a message rests at most where messages of the queue go back and forth.
const LONGEST_MS: u64 = 60_000;
/// Messages of a queue that one turn looks at.
const LOOKS: usize = 1_024;

/// A queue with messages at rest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resting {
    /// Since when nobody here wants them, if that is so now.
    since: Option<u64>,
    /// How long they rest: longer each time, or messages could go back and forth for ever.
    delay: u64,
    /// When some began anew last.
    last: u64,
    /// Some began anew since the first of them was looked at.
    moved: bool,
    /// The next message to look at.
    at: EventId,
    /// The keys of the messages before it that have stayed. Later ones would overtake them.
    held: KeySet,
}

/// Lets messages begin anew that have rested long enough. Only a tick starts a pass over a queue, as in `idle`.
pub(crate) fn wake_resting(broker: &mut Broker, is_tick: bool) {
    let now = broker.storage.state.now.mono;
    if broker.storage.state.federation.flows.inflows.is_empty()
        && !broker.storage.state.federation.peers.activemq.is_near
    {
        return;
    }
    let queues: Vec<StoreKey> = broker
        .storage
        .state
        .queues
        .values()
        .filter(|key| may_concern(&broker.storage.state, **key))
        .copied()
        .collect();
    for key in queues {
        let rests = broker.storage.state.store(key).is_some_and(may_rest) && are_all_selective(broker, key);
        let queue = broker.storage.state.store(key).and_then(Store::queue);
        let first = queue.map_or(LONGEST_MS, |queue| queue.settings.forwarding.reroute_delay);
        let resting = &mut broker.storage.state.federation.routing.demand.resting;
        if !rests {
            if let Some(known) = resting.get_mut(&key) {
                (known.since, known.at) = (None, 0);
                if now.saturating_sub(known.last) > 4 * known.delay {
                    resting.remove(&key);
                }
            }
            continue;
        }
        let new =
            Resting { since: None, delay: first, last: now, moved: false, at: 0, held: KeySet::default() };
        let known = resting.entry(key).or_insert(new);
        if now.saturating_sub(*known.since.get_or_insert(now)) < known.delay || (known.at == 0 && !is_tick) {
            continue;
        }
        let at = known.at;
        let mut held = if at == 0 { KeySet::default() } else { known.held };
        // Without its owner, a keyed message would begin anew, and lose its place among those of its entry broker.
        if holds_dispatch(&mut broker.storage, key) {
            continue;
        }
        let (messages, next) = begin_again(broker, key, at, &mut held);
        if messages > 0 {
            let queue = broker.storage.state.address_of(key);
            tracing::info!(
                queue,
                messages,
                "forwarding messages to other brokers, because there is no local consumer"
            );
        }
        let Some(known) = broker.storage.state.federation.routing.demand.resting.get_mut(&key) else {
            continue;
        };
        (known.at, known.held) = (next.unwrap_or(0), held);
        known.moved |= messages > 0;
        if next.is_none() {
            // All were looked at. If some went, the next ones rest for longer, or they could go back and forth for ever.
            known.since = Some(now);
            if std::mem::take(&mut known.moved) {
                known.last = now;
                known.delay = (known.delay.max(1) * 2).min(LONGEST_MS.max(first));
            } else if now.saturating_sub(known.last) > 4 * known.delay {
                known.delay = first;
            }
        }
    }
}

/// Stores messages of a queue anew that can go nowhere for where they have been: how many, and where to go on.
fn begin_again(
    broker: &mut Broker,
    key: StoreKey,
    from: EventId,
    held: &mut KeySet,
) -> (usize, Option<EventId>) {
    let Some(store) = broker.storage.state.store(key) else { return (0, None) };
    let (of, end) = (Key::Queue(Arc::clone(&store.name)), store.next_id);
    let (mut again, mut at) = (0, from);
    for _ in 0..LOOKS {
        let entry = broker.storage.state.store(key).and_then(|store| store.log.first_from(at));
        // Messages that are stored anew are not looked at again.
        let Some(entry) = entry.filter(|entry| entry.event().id < end) else { return (again, None) };
        let (event, is_ready) = (entry.event().clone(), matches!(entry.hold(), Hold::Ready));
        at = event.id + 1;
        let Some(path) = passed(&event).filter(|_| is_ready) else { continue };
        if relay_copies::is_withheld(
            &broker.storage.state,
            &broker.storage.state.stores[key],
            &event,
            Owner::Any,
        ) {
            continue;
        }
        let routes = &broker.storage.state.stores[key].expect_queue().routes;
        let must_read =
            has_other_owners(routes) || routes.consuming().any(|demand| !demand.selectors.is_empty());
        if must_read && !broker.load_or_wait(key, event.id, Task::Talk) {
            broker.storage.state.federation.routing.demand.reads_resting = true;
            return (again, Some(event.id));
        }
        let state = &mut broker.storage.state;
        let wanted = brokers_that_want(state, key, &event);
        let keys = ownership::keys_behind(state, &state.stores[key], &event);
        if leads_on(state, &wanted, &of, path) || !leads_on(state, &wanted, &of, &[]) {
            *held = *held | keys;
            if state.turn.have_looked_enough() {
                break;
            }
            continue;
        }
        // A message on disk counts as having no group, and would lose its place among the messages of its entry broker.
        let is_shared = broker.storage.state.stores[key].expect_queue().routes.owners.is_some();
        if is_shared && !broker.load_or_wait(key, event.id, Task::Talk) {
            broker.storage.state.federation.routing.demand.reads_resting = true;
            return (again, Some(event.id));
        }
        let (state, store) = (&broker.storage.state, &broker.storage.state.stores[key]);
        let stays = match ownership::owner_of(state, store, &event) {
            // With a new path it would lose its place among the messages of its entry broker.
            Owner::There(owner) => {
                route_history::recall_stranded(&mut broker.storage, key, event.id, owner)
                    || !(keys & *held).is_empty()
            }
            here @ Owner::Here(_) => ownership::is_kept_from_routes(broker, key, event.id, here),
            _ => store
                .expect_queue()
                .rings
                .all()
                .any(|consumer| broker.consumer_wants(consumer, key, event.id)),
        };
        if stays {
            *held = *held | keys;
            continue;
        }
        begin_anew(broker, key, event.id);
        again += 1;
    }
    (again, Some(at))
}

/// Stores a message of a queue anew, without its path and its origin. For consumers it stays the same message (NET-1105).
pub(super) fn begin_anew(broker: &mut Broker, key: StoreKey, id: EventId) {
    let extra = without_past(broker.storage.state.stores[key].log[id].event());
    broker.storage.prove_identity(key);
    move_message(broker, (key, id), key, extra);
}

/// The facts that a message keeps when it is stored anew.
pub(crate) fn without_past(event: &StoredEvent) -> Extra {
    let before = event.extra.as_deref().cloned().unwrap_or_default();
    Extra {
        transit: before
            .transit
            .map(|transit| Arc::new(Transit { path: Vec::new(), ..Transit::clone(&transit) })),
        publisher: Extra::publisher_of(event.sender(), None),
        report: before.report,
        message_id: before.message_id,
        dead: before.dead,
        ..Extra::default()
    }
}

/// Moves a message to the end of a queue, with its time to live, its failed attempts and their annotations. Gives its id there.
pub(crate) fn move_message(
    broker: &mut Broker,
    (key, id): (StoreKey, EventId),
    to: StoreKey,
    extra: Extra,
) -> EventId {
    let store = &broker.storage.state.stores[key];
    let entry = &store.log[id];
    let failed = entry.failed();
    let counted = entry.counted();
    let on_disk = entry.on_disk();
    let event = entry.event().clone();
    let facts = Facts { expires: store.leaves_at(&event), stays_on_disk: on_disk, ..Facts::of(&event) };
    // A transmission queue's mark counts here: the peer may have got the message, too.
    let maybe_sent = store.was_maybe_sent(entry) || (on_disk && id <= store.sent_before_start);
    let extra = Extra { report: extra.report.with_maybe_sent(maybe_sent), ..extra };
    let added = store.outcome_annotations.get(id).map(|added| added.section.clone());
    let new = broker.store_event(to, event.body, &facts, Some(Arc::new(extra)));
    receive::keep_tries(&mut broker.storage, to, new, Tries { failed, counted });
    if let Some(annotations) = added {
        broker
            .storage
            .record(Record::Annotated { place: Place::Store(to), event: new, annotations }, on_disk);
    }
    broker.take_out(key, &[id], Removal::Forwarded);
    broker.storage.work.end_long_step();
    new
}

/// Whether no consumer here takes every message of a queue.
fn are_all_selective(broker: &Broker, key: StoreKey) -> bool {
    let Queue { rings, routes, .. } = broker.storage.state.stores[key].expect_queue();
    has_other_owners(routes) || rings.all().all(|consumer| broker.clients.consumers[consumer].is_selective())
}

fn has_other_owners(routes: &Routes) -> bool {
    routes.assignment().is_some_and(|it| it.has_remote_owners())
}

fn may_concern(state: &State, key: StoreKey) -> bool {
    state.federation.routing.demand.resting.contains_key(&key)
        || state.stores.if_awake(key).is_some_and(may_rest)
}

/// The other brokers with consumers that a message of a queue may go to, and whose selectors let it pass.
pub(crate) fn brokers_that_want(state: &State, key: StoreKey, event: &StoredEvent) -> Vec<BrokerId> {
    let (store, routes) = (&state.stores[key], &state.stores[key].expect_queue().routes);
    let owner = ownership::owner_of(state, store, event);
    let may_have = |there: &&RemoteConsumers| match owner {
        Owner::There(owner) => there.broker == owner,
        Owner::Unsettled(_) => routes.assignment().is_none_or(|it| !it.is_member(there.broker)),
        Owner::Any | Owner::Here(_) => true,
    };
    let wants = |there: &&RemoteConsumers| {
        unforwarded::stays(state, store, event, there).is_none() && selects(state, event, there)
    };
    routes.consuming().filter(may_have).filter(wants).map(|there| there.broker).collect()
}

/// Whether the selectors of another broker's consumers let a message pass.
pub(crate) fn selects(state: &State, event: &StoredEvent, there: &RemoteConsumers) -> bool {
    let view = || state.bodies.get(event.body).map(|message| View::new(message, event));
    there.selectors.is_empty()
        || view().is_some_and(|view| there.selectors.iter().any(|it| state.turn.passes(it, &view)))
}

/// Whether a message that has passed some brokers can reach one of those that want it.
pub(super) fn leads_on(state: &mut State, wanted: &[BrokerId], of: &Key, passed: &[BrokerId]) -> bool {
    let open = state.federation.peers.links.values().filter(|link| link.conn.is_some());
    let links: Vec<Arc<str>> = open.map(|link| Arc::clone(&link.name)).collect();
    let Some(network) = state.federation.routing.network.as_mut() else { return false };
    let mut ways = links.iter().flat_map(|link| wanted.iter().map(move |broker| (link, *broker)));
    ways.any(|(link, broker)| network.way(link, broker, passed, Some(of)).is_ok())
}

/// Whether a queue may have messages at rest: some came from elsewhere, and somebody elsewhere consumes.
fn may_rest(store: &Store) -> bool {
    let may_return = |queue: &Queue| {
        queue.settings.forwarding.reroute == Reroute::Auto && queue.routes.consuming().next().is_some()
    };
    !store.came_from.is_empty() && store.queue().is_some_and(may_return)
}
