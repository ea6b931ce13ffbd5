//! Queues forwarded on demand: brokers say which queues have consumers, and whoever holds messages for such a queue opens a
//! route over each link that leads to one.

use crate::broker::Broker;
use crate::command::ConsumerKey;
use crate::federation::flow::sender;
use crate::federation::ownership::{agreement, entry_brokers, holdings, recall, relay_copies, route_history};
use crate::federation::publication::subscription;
use crate::federation::publication::subscription::follow;
use crate::federation::routing::detour::Detours;
use crate::federation::routing::known_links;
use crate::federation::routing::leaf;
use crate::federation::routing::replay::Resting;
use crate::federation::routing::{
    advertise, advertised, gossip, idle_consumers, plan, unforwarded, wildcards,
};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::stores::Peek;
use crate::topic::virtual_topic;
use postroad_model::id::{FlowKey, StoreKey};
use postroad_network::{Key, Value, Wanted};
use postroad_record::MadeBy;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Milliseconds that a queue counts as wanted after its last consumer left: it may come back at once.
pub(crate) const LINGER_MS: u64 = 200;
/// Queues whose routes are planned in one turn.
const PLANNED_AT_ONCE: usize = 256;
/// Milliseconds after which a queue goes that was made for messages in transit, once it is empty and unused.
const UNUSED_MS: u64 = 60_000;

/// Which queues have consumers here and elsewhere, and what is still to be done about it.
#[derive(Debug, Default)]
pub(crate) struct Demand {
    /// Neighbours were told of the consumers here.
    pub(super) is_told: bool,
    /// Queues whose consumers changed since.
    changed: BTreeSet<StoreKey>,
    /// Queues without consumers that still count as wanted, up to a monotonic time.
    leaving: BTreeMap<StoreKey, u64>,
    /// Queues that other brokers want.
    elsewhere: BTreeSet<Arc<str>>,
    /// Queues among those, or on a static route, whose routes are to be planned.
    pub(super) unplanned: BTreeSet<Arc<str>>,
    /// The last queue whose routes were planned. The next one by name follows, so that none waits while others come again.
    planned: Option<Arc<str>>,
    /// Queues made for messages in transit, and since when they may be unused.
    in_transit: BTreeMap<StoreKey, u64>,
    /// Queues with messages at rest.
    pub(crate) resting: BTreeMap<StoreKey, Resting>,
    /// One of these is being read. It stays in memory only until the next turn.
    pub(crate) reads_resting: bool,
    /// The instances of advertised names.
    pub(super) directory: advertised::Directory,
    /// Local names whose advertisement may have changed.
    pub(super) unadvertised: BTreeSet<Arc<str>>,
}

impl Demand {
    /// The first neighbour is there: from now on, changes are told. False if that was so before.
    pub(crate) const fn begin_to_tell(&mut self) -> bool {
        !std::mem::replace(&mut self.is_told, true)
    }

    /// The queues of which neighbours may have to be told something new.
    fn take_changed(&mut self, now: u64) -> BTreeSet<StoreKey> {
        let over = self.leaving.iter().filter(|(_, due)| **due <= now).map(|(key, _)| *key);
        self.changed.extend(over);
        std::mem::take(&mut self.changed)
    }

    /// When to tell neighbours that nobody wants a queue any more; `None`: tell them now how much it is wanted.
    fn lingers(&mut self, queue: StoreKey, is_wanted: bool, now: u64) -> Option<u64> {
        let due = *self.leaving.entry(queue).or_insert(now + LINGER_MS);
        if !is_wanted && due > now {
            return Some(due);
        }
        self.leaving.remove(&queue);
        None
    }

    /// Whether the withdrawal of some queue's demand is still delayed.
    pub(crate) fn is_lingering(&self, now: u64) -> bool {
        self.leaving.values().any(|due| *due > now)
    }

    /// Whether other brokers want a queue of this name.
    pub(crate) fn is_elsewhere(&self, queue: &str) -> bool {
        self.elsewhere.contains(queue)
    }

    /// Whether the routes of a queue have yet to be planned for a change.
    pub(crate) fn is_unplanned(&self, queue: &str) -> bool {
        self.unplanned.contains(queue)
    }

    /// The names of the queues that other brokers want.
    pub(super) fn elsewhere(&self) -> impl Iterator<Item = &Arc<str>> {
        self.elsewhere.iter()
    }

    /// Other brokers want a queue more or less than before.
    fn learn(&mut self, queue: &Arc<str>) {
        self.elsewhere.insert(Arc::clone(queue));
        self.unplanned.insert(Arc::clone(queue));
    }

    /// The queue whose routes are planned next.
    fn next_unplanned(&mut self) -> Option<Arc<str>> {
        let behind = |last: &Arc<str>| {
            self.unplanned.range((Bound::Excluded(Arc::clone(last)), Bound::Unbounded)).next().cloned()
        };
        let next = self.planned.as_ref().and_then(behind).or_else(|| self.unplanned.first().cloned())?;
        self.unplanned.remove(&next);
        self.planned = Some(Arc::clone(&next));
        Some(next)
    }

    /// Links or rights have changed, and with them all routes.
    pub(crate) fn plan_all(&mut self) {
        self.unplanned.extend(self.elsewhere.iter().cloned());
    }

    /// A queue was made for messages in transit.
    pub(crate) fn note_in_transit(&mut self, queue: StoreKey, now: u64) {
        self.in_transit.insert(queue, now);
    }

    /// The number of those queues.
    pub(crate) fn transit_queues(&self) -> usize {
        self.in_transit.len()
    }

    /// A queue is gone, and its number may mean another one soon.
    fn forget(&mut self, queue: StoreKey) {
        self.changed.remove(&queue);
        self.leaving.remove(&queue);
        self.in_transit.remove(&queue);
        self.resting.remove(&queue);
    }
}

/// Says of the queues whose consumers changed how much they are wanted. A queue that nobody wants any more still counts
/// for a moment.
pub(crate) fn tell_demand(broker: &mut Broker) {
    let now = broker.storage.state.now.mono;
    for name in std::mem::take(&mut broker.storage.state.federation.routing.demand.unadvertised) {
        advertise::publish(&mut broker.storage.state, &name);
    }
    for key in broker.storage.state.federation.routing.demand.take_changed(now) {
        let store = broker.storage.state.store(key).filter(|store| store.is_public_queue() && !store.deleted);
        let Some(name) = store.map(|store| Arc::clone(&store.name)) else {
            broker.storage.state.federation.routing.demand.forget(key);
            continue;
        };
        advertise::publish(&mut broker.storage.state, &name);
        // Other brokers must know that a consumer is exclusive before they know of the consumer.
        agreement::review(broker, &name);
        if broker
            .storage
            .state
            .federation
            .routing
            .network
            .as_ref()
            .is_some_and(|network| network.awaits(&name))
        {
            continue;
        }
        let wanted = wanted(broker, key).filter(|_| !broker.storage.state.is_out_of_reach(&name));
        let federation = &mut broker.storage.state.federation;
        if let Some(due) = federation.routing.demand.lingers(key, wanted.is_some(), now) {
            broker.storage.work.wake_at(due, Task::Talk);
        } else if let Some(network) = federation.routing.network.as_mut() {
            network.set(Key::Queue(name), wanted.map(Value::Wanted), now);
        }
    }
}

/// The demand of a queue's consumers; `None` without any.
fn wanted(broker: &Broker, key: StoreKey) -> Option<Wanted> {
    if broker.storage.state.is_local_dead_letter_queue(key) {
        // All brokers have one of that name, and each keeps its own dead letters.
        return None;
    }
    let queue = broker.storage.state.store(key).and_then(Store::queue)?;
    if queue.settings.paused || !queue.settings.put {
        // Its consumers would not get the messages, while those of other brokers may be idle.
        return None;
    }
    let consumers: Vec<_> =
        queue.rings.all().filter_map(|consumer| broker.clients.consumers.get(consumer)).collect();
    let count = u32::try_from(consumers.len()).unwrap_or(u32::MAX);
    let any = consumers.iter().any(|consumer| consumer.filter.is_none());
    let selectors = consumers.iter().filter_map(|consumer| consumer.filter.as_ref());
    let selectors = selectors.filter(|_| !any).map(|selector| Arc::from(selector.source()));
    let copies = || unforwarded::copies_into(&broker.storage.state, key);
    let mut wanted = (count > 0).then(|| Wanted::of_queue(count, selectors).with_copies(copies()))?;
    wanted.idle = queue.routes.told_idle;
    wanted.durable = queue.is_exclusive();
    Some(wanted)
}

/// Opens and closes routes for what changed elsewhere; whether there is more to do.
pub(crate) fn follow_demand(here: &mut Broker, is_tick: bool) -> bool {
    let Some(network) = here.storage.state.federation.routing.network.as_mut() else { return false };
    let (changed, topology) = (network.changed(), network.topology());
    for key in changed.iter().filter(|key| matches!(key, Key::Queue(_) | Key::VirtualQueue(_))) {
        virtual_topic::review::note_name(&mut here.storage, key.name());
    }
    let federation = &mut here.storage.state.federation;
    for key in &changed {
        match key {
            Key::Queue(name) => federation.routing.demand.learn(name),
            Key::Channel(name) => federation.routing.interest.look_at(Arc::clone(name)),
            Key::Topic(name) => federation.publications.remote.look_at(Arc::clone(name)),
            Key::Awaited(broker) => federation.publications.remote.look_at_broker(broker),
            Key::Capabilities => federation.publications.remote.look_at_all(),
            Key::Owner(queue) | Key::Watch(queue) => federation.ownership.on_table_changed(Arc::clone(queue)),
            Key::Subscription(id) => federation.publications.shared.learn(id),
            Key::Session(client) => federation.publications.session_claims.learn(client),
            Key::VirtualQueue(_)
            | Key::QueuePattern(_)
            | Key::Offered(_)
            | Key::Role
            | Key::Defined(_)
            | Key::Unknown { .. } => {}
            Key::Link(_) | Key::Host(_) | Key::Retains | Key::TemporaryQueue(_) | Key::TemporaryTopic(_) => {}
        }
    }
    let has_moved = std::mem::replace(&mut federation.routing.topology, topology) != topology;
    if has_moved || changed.contains(&Key::Capabilities) {
        federation.routing.demand.plan_all();
        gossip::warn_of_outdated_brokers(federation);
        agreement::review_all_soon(&mut here.storage.state);
        follow::review_all_soon(&mut here.storage.state);
        virtual_topic::review::note_all(&mut here.storage);
    }
    if has_moved {
        here.storage.state.federation.routing.interest.look_at_all();
        here.storage.state.federation.publications.remote.look_at_all();
        plan::plan_static(&mut here.storage.state);
        plan::release_paused(here);
        gossip::learn_ways(&mut here.storage);
        Detours::new(here).plan();
        Detours::new(here).plan_joins();
    }
    if has_moved || changed.iter().any(|key| matches!(key, Key::Defined(_))) {
        known_links::remember(&mut here.storage);
    }
    if here.storage.state.federation.is_leaf() {
        let watches = changed.iter().filter(|key| matches!(key, Key::Watch(_)));
        watches.for_each(|watch| leaf::resume(&mut here.storage, watch.name()));
    }
    wildcards::follow(here, &changed, has_moved);
    advertised::follow(&mut here.storage, (has_moved, is_tick), &changed);
    for _ in 0..PLANNED_AT_ONCE {
        let federation = &mut here.storage.state.federation;
        let Some(name) = federation.routing.demand.next_unplanned() else { return false };
        let of = Key::Queue(Arc::clone(&name));
        if federation.routing.network.as_ref().is_some_and(|network| !network.is_wanted(&of)) {
            federation.routing.demand.elsewhere.remove(&name);
            idle_consumers::forget(&mut here.storage, &name);
        }
        if let Some(&queue) = here.storage.state.queues.get(&name) {
            plan::plan_routes(here, queue);
        }
    }
    !here.storage.state.federation.routing.demand.unplanned.is_empty()
}

/// The neighbour has all that it was given on a route: if nobody wants more, the route ends.
pub(crate) fn end_unwanted_route(broker: &mut Broker, key: FlowKey) {
    let outflows = &broker.storage.state.federation.flows.outflows;
    let queue = outflows.get(&key).and_then(|flow| broker.storage.state.store(flow.queue));
    if queue.and_then(Store::queue).is_some_and(|queue| queue.routes.demand.is_empty()) {
        end_route(broker, key);
    }
}

/// Ends a route that nobody wants any more, once the neighbour has said what it has.
pub(super) fn end_route(broker: &mut Broker, key: FlowKey) {
    let Some(flow) =
        broker.storage.state.federation.flows.outflows.get(&key).filter(|flow| flow.given.is_empty())
    else {
        return;
    };
    if !broker.storage.state.store(flow.queue).is_none_or(Store::is_transmission) {
        end_empty_flow(broker, key);
    }
}

/// Ends a flow of which the neighbour has nothing that it has not confirmed.
fn end_empty_flow(broker: &mut Broker, key: FlowKey) {
    let flow = broker.storage.state.federation.flows.outflows.get(&key).filter(|flow| flow.given.is_empty());
    if let Some(line) = flow.map(|flow| flow.attachment) {
        sender::end_flow(broker, key, line);
    }
}

/// Deletes queues that were made for messages in transit, once they have been empty and unused for a while.
pub(crate) fn tidy_routes(broker: &mut Broker) {
    let now = broker.storage.state.now.mono;
    let unused = |store: &Store| {
        store.taken() == 0 && store.consumers.is_empty() && store.producers.is_empty() && !store.deleted
    };
    let made = std::mem::take(&mut broker.storage.state.federation.routing.demand.in_transit);
    for (key, since) in made {
        match broker.storage.state.store(key).filter(|store| store.made_by == MadeBy::Transit) {
            Some(store)
                if !unused(store)
                    || broker.storage.state.prepared.sends_to(store)
                    || virtual_topic::subscription_of(&broker.storage.state, &store.name).is_some() =>
            {
                broker.storage.state.federation.routing.demand.note_in_transit(key, now);
            }
            Some(store) if now.saturating_sub(since) >= UNUSED_MS => {
                tracing::info!(queue = %store.name, "an unused transit queue was deleted");
                broker.delete_store_now(key);
            }
            Some(_) => broker.storage.state.federation.routing.demand.note_in_transit(key, since),
            None => {}
        }
    }
}

/// Consumers of a queue came or went, or it may be advertised now or no more.
pub(crate) fn on_demand_changed(storage: &mut Storage, queue: StoreKey) {
    subscription::note_queue(storage, queue);
    virtual_topic::review::note_store(storage, queue);
    let demand = &mut storage.state.federation.routing.demand;
    if demand.is_told && demand.changed.insert(queue) {
        storage.work.schedule(Task::Talk);
    }
}

/// A queue is deleted: nobody wants it any more, and its key may mean another one soon.
pub(crate) fn withdraw_demand(storage: &mut Storage, key: StoreKey) {
    let now = storage.state.now.mono;
    let name = storage.state.store(key).filter(|store| store.is_public_queue()).map(|s| Arc::clone(&s.name));
    route_history::forget_all(storage, key);
    entry_brokers::forget_all(storage, key);
    let federation = &mut storage.state.federation;
    federation.routing.demand.forget(key);
    if let (Some(name), Some(network), true) =
        (name, federation.routing.network.as_mut(), federation.routing.demand.is_told)
    {
        network.set(Key::Queue(Arc::clone(&name)), None, now);
        federation.routing.demand.unadvertised.insert(Arc::clone(&name));
        federation.ownership.on_table_changed(name);
        storage.work.schedule(Task::Talk);
    }
}

/// The first neighbour is there: all consumers count that came before.
pub(crate) fn tell_all_demand(state: &mut State) {
    let wanted = |store: &Peek<'_>| {
        store.queue().is_some_and(|queue| !queue.rings.is_empty() || queue.settings.advertise)
    };
    let queues: Vec<StoreKey> = state.all_stores().filter(wanted).map(|store| store.key).collect();
    state.federation.routing.demand.changed.extend(queues);
    let definitions = state.definitions.keys().filter(|(noun, _)| noun.is_queue_like());
    state.federation.routing.demand.unadvertised.extend(definitions.map(|(_, name)| name.as_str().into()));
}

/// After a start: the queues that were made for messages in transit, and the routes that messages have taken.
pub(crate) fn find_made_queues(state: &mut State) {
    advertised::restore(state);
    route_history::restore(state);
    holdings::restore(state);
    entry_brokers::restore(state);
    recall::restore(state);
    relay_copies::restore(state);
    let made = |store: &Peek<'_>| store.made_by == MadeBy::Transit;
    let made: Vec<StoreKey> = state.all_stores().filter(made).map(|store| store.key).collect();
    state.federation.routing.demand.in_transit = made.into_iter().map(|key| (key, state.now.mono)).collect();
}

/// The routes of a queue, as consumers.
pub(crate) fn route_consumers(state: &State, queue: StoreKey) -> Vec<ConsumerKey> {
    state.store(queue).and_then(Store::queue).map_or_else(Vec::new, |queue| queue.routes.open().collect())
}

impl Demand {
    pub(super) fn check_invariants(&self, state: &State) {
        // The number of a deleted queue may soon be that of another store.
        for key in self.in_transit.keys().chain(self.leaving.keys()).chain(self.resting.keys()) {
            let exists = state.stores.peek(*key).is_some_and(|store| store.is_queue() && !store.deleted);
            assert!(exists, "routing: demand names only queues that exist");
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::federation::routing::demand::*;

    #[test]
    fn queues_late_in_the_alphabet_have_their_turn_though_all_are_planned_anew_all_the_time() {
        let mut demand = crate::federation::routing::demand::Demand::default();
        ["a", "b", "c", "d"].iter().for_each(|name| demand.learn(&Arc::from(*name)));
        let planned: Vec<String> = (0..4)
            .map(|_| {
                demand.plan_all();
                demand.next_unplanned().unwrap().to_string()
            })
            .collect();
        assert_eq!(planned, ["a", "b", "c", "d"]);
    }
}
