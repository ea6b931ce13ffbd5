//! A hub that was rebuilt on an empty disk waits for its leaves, which return in any order (NET-1508).
//!
//! Leaves keep nothing for other brokers, and the hub can't know how many are missing. Each leaf tells it the durable filters of its
//! predecessor's summary. The hub keeps the matching publications for the predecessor until an operator retires that, and passes them
//! on once to each broker that returns. Its own subscribers get those that the predecessor's own ones wanted.
//! Messages for unknown brokers wait for a route meanwhile.

use crate::broker::Broker;
use crate::channel::reader::ReaderKey;
use crate::command::ConnId;
use crate::federation::peer::connection::Link;
use crate::federation::publication::custody;
use crate::federation::publication::custody::{AT_ONCE, Rescue};
use crate::federation::publication::{late_subscribers, rebuilt_broker};
use crate::ingest::arrive::Arrival;
use crate::message::transit;
use crate::state::State;
use crate::storage::Storage;
use crate::store::origins::Verdict;
use crate::store::role::WAY_QUEUE;
use crate::topic::publish;
use postroad_model::id::{BrokerId, EventId, ObjectKey, StoreKey};
use postroad_model::name::check_broker_name;
use postroad_network::Key;
use postroad_record::{Extra, Fact, StoredEvent};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The progress of going through the kept publications.
#[derive(Debug, Default)]
pub(crate) struct Backfill {
    /// The number of named objects at the last look.
    objects: usize,
    /// The brokers that were due at the last tick. One that has just started may need a moment to announce all its filters.
    complete: BTreeSet<BrokerId>,
    pass: Pass,
    /// The key of the next named object when `late_subscribers` last looked at all of them.
    pub(crate) enrolled: Option<ObjectKey>,
    /// Whether a subscription may have missed publications that it has not got yet.
    pub(crate) is_serving: bool,
}

/// One pass through the kept publications.
#[derive(Debug, Default)]
struct Pass {
    /// The brokers that get them.
    brokers: BTreeSet<BrokerId>,
    /// Whether the subscribers here get them.
    is_local: bool,
    /// Whether a retirement has begun it.
    is_final: bool,
    /// The queues that the current pass has yet to go through, the last one first.
    queues: Vec<StoreKey>,
    rescue: Rescue,
    /// The next publication for the subscribers here.
    next: EventId,
}

/// At a leaf: stores which of its connected hubs have durable subscriptions of their own under a filter of their summaries.
pub(crate) fn follow_own_filter(storage: &mut Storage, filter: &Arc<str>) {
    let federation = &storage.state.federation;
    let Some(network) = &federation.routing.network else { return };
    let summaries = network.wanting(&Key::Topic(Arc::clone(filter)));
    let is_own = |hub| summaries.iter().any(|it| it.broker == hub && it.wanted.covers_hub_subscription());
    let hubs = federation.peers.by_peer().into_keys().filter(|hub| network.is_complete(*hub));
    for (hub, is_own) in hubs.map(|hub| (hub, is_own(hub))).collect::<Vec<_>>() {
        set_own_filter(storage, hub, filter, is_own);
    }
}

/// Stores whether a hub, or this broker's predecessor, has durable subscriptions of its own under a filter.
pub(crate) fn set_own_filter(storage: &mut Storage, hub: BrokerId, filter: &str, is_own: bool) {
    if is_own_filter(&storage.state, hub, filter) != is_own {
        storage.record_fact(Fact::HubFilter { hub, filter: filter.to_owned(), holds: is_own });
    }
}

pub(crate) fn is_own_filter(state: &State, hub: BrokerId, filter: &str) -> bool {
    state.facts.hub_filters.contains(&(hub, filter.to_owned()))
}

/// Whether a peer has reported that the predecessor had durable subscribers of its own for a topic.
pub(crate) fn was_subscribed(state: &State, topic: &str) -> bool {
    state
        .facts
        .hub_filters
        .iter()
        .any(|(hub, filter)| is_predecessor(state, *hub) && postroad_topics::matches(filter, topic))
}

/// A broker with a new id has this name. A leaf notes the earlier ones, which it reports to that broker.
pub(crate) fn note_successor(storage: &mut Storage, name: &str) {
    let federation = &storage.state.federation;
    let rosters = &federation.peers.rosters.all;
    let earlier =
        rosters.iter().filter(|(_, it)| federation.is_leaf() && it.name == name && !it.is_retired());
    for id in earlier.map(|(id, _)| *id).collect::<Vec<_>>() {
        if !is_replaced(&storage.state, id) {
            storage.record_fact(Fact::Replaced { broker: id, holds: true });
        }
    }
}

/// At a leaf: whether it has seen a broker replaced. A replacement under release 0.4 does not count, because nobody waits for it.
pub(crate) fn is_replaced(state: &State, broker: BrokerId) -> bool {
    state.facts.replaced.contains(&broker)
}

/// A leaf has reported this broker's predecessor, and the filters of that one's own durable subscriptions.
pub(crate) fn note_report<'a>(
    storage: &mut Storage,
    predecessor: BrokerId,
    own: impl Iterator<Item = &'a String>,
) {
    own.for_each(|filter| set_own_filter(storage, predecessor, filter, true));
    if !storage.state.facts.is_rebuilt {
        storage.record_fact(Fact::Rebuilt(true));
    }
}

/// Whether a broker had this one's name before it.
pub(crate) fn is_predecessor(state: &State, broker: BrokerId) -> bool {
    broker != BrokerId(state.broker_id)
        && state
            .federation
            .peers
            .rosters
            .all
            .get(&broker)
            .is_some_and(|roster| roster.name == state.settings.name)
}

/// Whether a neighbour's message for an unknown broker waits for a route, because that may be a leaf which is not back yet.
pub(crate) fn awaits_broker(state: &State, conn: ConnId, name: &str) -> bool {
    let has_capacity = || {
        state.queues.contains_key(format!("{WAY_QUEUE}{name}").as_str())
            || custody::queues_behind(state, WAY_QUEUE).len() < state.settings.max_transit_queues as usize
    };
    state.federation.peers.rosters.has_predecessor
        && state.facts.is_rebuilt
        && state.federation.peers.of_conn(conn).is_some_and(Link::leads_to_leaf)
        && !state.federation.peers.rosters.is_retired(name)
        && check_broker_name(name).is_ok()
        && has_capacity()
}

/// Passes some kept publications on to brokers and subscribers that have returned, and returns whether there is more to do.
pub(crate) fn pass_on(broker: &mut Broker, is_tick: bool) -> bool {
    if is_tick && broker.storage.state.federation.peers.rosters.has_predecessor {
        begin_pass(&mut broker.storage.state, false);
    }
    continue_pass(broker) | late_subscribers::serve(broker, is_tick)
}

/// As [`pass_on`], before the predecessor is retired. Unreachable brokers get their publications too.
pub(crate) fn pass_on_finally(broker: &mut Broker) -> bool {
    begin_pass(&mut broker.storage.state, true);
    let pass = &broker.storage.state.federation.publications.backfill.pass;
    let needs_another = !pass.queues.is_empty() && !pass.is_final;
    continue_pass(broker) || needs_another
}

/// Begins a pass, unless one is under way. Each broker takes part in one only, so that its later subscribers get nothing old.
fn begin_pass(state: &mut State, is_final: bool) {
    if !state.federation.publications.backfill.pass.queues.is_empty() || !state.facts.is_rebuilt {
        return;
    }
    let is_due = |id: &BrokerId| !is_predecessor(state, *id) && !state.facts.backfilled.contains(id);
    let mut brokers: BTreeSet<BrokerId> =
        state.federation.peers.rosters.all.keys().copied().filter(is_due).collect();
    if !is_final {
        let is_current = state.federation.publications.remote.is_up_to_date() && !state.runtime.disk.is_full;
        let Some(network) = state.federation.routing.network.as_mut() else { return };
        brokers.retain(|id| network.is_joined(*id) && network.is_complete(*id));
        let earlier =
            std::mem::replace(&mut state.federation.publications.backfill.complete, brokers.clone());
        brokers.retain(|id| is_current && earlier.contains(id));
    }
    let objects = state.objects.len();
    let is_local = std::mem::replace(&mut state.federation.publications.backfill.objects, objects) < objects;
    if is_local || !brokers.is_empty() {
        let kept = custody::kept_queues(state).into_iter().filter(|(id, _)| is_predecessor(state, *id));
        let (queues, rescue) = (kept.map(|(_, queue)| queue).collect(), Rescue::only_for(brokers.clone()));
        state.federation.publications.backfill.pass =
            Pass { brokers, is_local, is_final, queues, rescue, next: 0 };
    }
}

fn continue_pass(broker: &mut Broker) -> bool {
    let mut pass = std::mem::take(&mut broker.storage.state.federation.publications.backfill.pass);
    if let Some(&queue) = pass.queues.last()
        && !pass_some(broker, queue, &mut pass)
    {
        pass.queues.pop();
        (pass.rescue, pass.next) = (Rescue::only_for(pass.brokers.clone()), 0);
    }
    if pass.queues.is_empty() {
        for id in pass.brokers {
            broker.storage.record_fact(Fact::Backfilled { broker: id, holds: true });
        }
        return false;
    }
    broker.storage.state.federation.publications.backfill.pass = pass;
    true
}

/// Passes some publications of one queue on, and returns whether it has more.
fn pass_some(broker: &mut Broker, queue: StoreKey, pass: &mut Pass) -> bool {
    let state = &broker.storage.state;
    let Some(store) = state.store(queue).filter(|store| store.role().kept_for().is_some()) else {
        return false;
    };
    let join = custody::topic_join(state, &store.name).map(|join| join.key);
    join.is_some_and(|join| custody::catch_up(broker, join))
        || (!pass.brokers.is_empty() && custody::rescue(broker, queue, &mut pass.rescue))
        || (pass.is_local && publish_again(broker, queue, pass))
}

/// A kept publication as a new one for the durable subscribers here, if it came before the first of them was back.
fn late_copy(state: &State, event: &StoredEvent) -> Option<StoredEvent> {
    let extra = event.extra.as_deref()?;
    let origin =
        rebuilt_broker::late_origin(state, extra.origin?).filter(|late| !state.has_publication(*late))?;
    let topic = Some(state.federation.publications.local.inward(extra.topic.as_ref()?));
    let extra = Extra { origin: Some(origin), topic, is_local: true, ..extra.clone() };
    Some(StoredEvent { extra: Some(Arc::new(extra)), ..event.clone() })
}

pub(crate) fn has_durable_subscriber(state: &State, event: &StoredEvent) -> bool {
    let Some(topic) = transit::topic_of(event) else { return false };
    let is_durable = |key: &ReaderKey| {
        state.readers[*key].who.object().is_some_and(|object| state.objects[&object].settings.persistent)
    };
    let mut readers = Vec::new();
    state.fanout.filters.matches(topic, &mut readers);
    let channel = state.channels.get(topic).and_then(|key| state.store(*key)?.channel());
    readers.iter().any(is_durable) || channel.is_some_and(|channel| channel.readers.objects > 0)
}

/// Gives the durable subscribers here some of the publications that they have missed, and returns whether there are more.
fn publish_again(broker: &mut Broker, queue: StoreKey, pass: &mut Pass) -> bool {
    let log = broker.storage.topic_log();
    let state = &broker.storage.state;
    let Some((id, roster)) = state.stores[queue]
        .role()
        .kept_for()
        .and_then(|id| state.federation.peers.rosters.all.get_key_value(&id))
    else {
        return false;
    };
    let own: Vec<Arc<str>> =
        roster.filters.iter().filter(|it| is_own_filter(state, *id, it)).cloned().collect();
    let was_wanted = |event| {
        transit::topic_of(event).is_some_and(|topic| own.iter().any(|it| postroad_topics::matches(it, topic)))
    };
    let events = state.stores[queue].log.from(pass.next).take(AT_ONCE);
    let events: Vec<StoredEvent> = events.map(|entry| entry.event().clone()).collect();
    for event in &events {
        let state = &broker.storage.state;
        pass.next = event.id + 1;
        let Some(copy) =
            late_copy(state, event).filter(|copy| was_wanted(event) && has_durable_subscriber(state, copy))
        else {
            continue;
        };
        let (store, copy) = publish::place_by_topic(state, log, copy);
        let arrival = broker.arrive(store, &mut copy.clone());
        if matches!(arrival, Arrival::Stored(_)) {
            late_subscribers::keep(broker, &copy, false);
        } else if matches!(arrival, Arrival::NoRoom(_)) {
            // The next pass begins with the next tick.
            broker.storage.state.federation.publications.backfill.objects = 0;
            return false;
        }
        broker.storage.work.end_long_step();
    }
    events.len() == AT_ONCE
}

/// Whether a publication that is kept for a predecessor has a known subscriber, which gets it in another way.
pub(crate) fn is_passed_on(state: &State, event: &StoredEvent) -> bool {
    let (Some(extra), Some(topic)) = (event.extra.as_deref(), transit::topic_of(event)) else { return false };
    let late = extra.origin.and_then(|origin| rebuilt_broker::late_origin(state, origin));
    let channel = state
        .channels
        .get(&state.federation.publications.local.inward(topic))
        .and_then(|key| state.store(*key));
    let is_taken = |late| {
        state.has_publication(late) || channel.is_some_and(|it| it.origins.judge(late) == Verdict::Duplicate)
    };
    let mut others = custody::kept_queues(state).into_iter().filter(|(id, _)| !is_predecessor(state, *id));
    late.is_none_or(is_taken) || others.any(|(id, _)| custody::is_wanted_at(state, id, event))
}
