//! A broker that runs as a leaf (NET-1501, docs/adr/0014-leaves.md): its default route, and the queues that it watches.
//!
//! A leaf knows the consumers and owners of a queue only while it uses the queue. A queue that comes into use therefore dispatches
//! nothing until the hubs have sent these.

use crate::broker::Broker;
use crate::command::ConsumerKey;
use crate::federation::Federation;
use crate::federation::ownership::{agreement, route_history};
use crate::federation::peer::connection;
use crate::federation::peer::connection::Link;
use crate::federation::routing::demand;
use crate::federation::routing::stranded::Stranded;
use crate::scheduler::{Task, mix};
use crate::state::State;
use crate::storage::Storage;
use postroad_model::definition::{BridgeSettings, Crossing, Definition, DestinationKind, Noun};
use postroad_model::id::{BrokerId, StoreKey, digest};
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::transit::{Hello, LinkRole};
use postroad_network::Watch;
use postroad_network::ownership::{KeySet, Peers, WHOLE_QUEUE};
use postroad_record::{MadeBy, Record};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The name under which the default route is stored among the learned ways. No broker can have it.
const ANY_BROKER: &str = "*";
/// Milliseconds for which a queue stays watched after its last use.
const LINGER_MS: u64 = 10_000;
/// Milliseconds for which a new watch has all keys, so that the first messages need no second round trip.
const ALL_KEYS_MS: u64 = 1_000;
/// Milliseconds by which each leaf of a hub widens the period over which they all reconnect.
const SPREAD_MS: u64 = 5;

/// The state of a leaf.
#[derive(Debug, Default)]
pub(crate) struct Leaf {
    watched: BTreeMap<Arc<str>, Watched>,
}

#[derive(Debug, Default)]
struct Watched {
    watch: Watch,
    /// Whether the table has `watch`.
    is_published: bool,
    /// The monotonic time at which it began.
    began_at: u64,
    /// The monotonic times at which the queue last had messages or consumers, and consumers or messages of other brokers.
    used_at: u64,
    consumed_at: u64,
    /// Consumers that attached before the hubs had named the earlier ones.
    newcomers: Vec<ConsumerKey>,
    /// Whether its owners were last reviewed before a wait for the hubs. Its routes may be newer.
    needs_review: bool,
}

impl Federation {
    /// Whether this broker runs as a leaf.
    #[inline]
    pub(in crate::federation) const fn is_leaf(&self) -> bool {
        self.routing.leaf.is_some()
    }

    /// Whether it does, or did once.
    pub(in crate::federation) fn has_been_leaf(&self) -> bool {
        self.is_leaf() || self.routing.next_hops.contains_key(ANY_BROKER)
    }

    /// At a leaf: the link of the default route, if it is connected.
    pub(in crate::federation) fn default_link(&self) -> Option<&Link> {
        let chosen = self.routing.next_hops.get(ANY_BROKER).filter(|_| self.is_leaf())?;
        let mut up = self.peers.links.values().filter(|link| link.conn.is_some() && link.sends());
        up.find(|link| link.transmission_queue() == Some(chosen))
    }
}

/// Whether a broker that starts runs as a leaf. It does not if others depend on it for what a leaf can't do.
pub(crate) fn may_start(state: &State) -> bool {
    let links = &state.federation.peers.links;
    let has_activemq = links.values().any(|link| link.met.as_ref().is_some_and(|met| met.1.is_foreign()));
    let has_bridge = || {
        let mut definitions = state.definitions.values();
        definitions.any(|it| matches!(&it.definition, Definition::Bridge(bridge) if has_topics(bridge)))
    };
    let is_barred = state.settings.leaf && (has_activemq || has_bridge());
    if is_barred {
        tracing::warn!("ignoring [broker] leaf: this broker has a link to ActiveMQ or a topic bridge");
    }
    state.settings.leaf && !is_barred
}

fn has_topics(bridge: &BridgeSettings) -> bool {
    !bridge.topics.is_empty()
        || bridge.send.iter().chain(&bridge.fetch).any(|it| it.kind == DestinationKind::Topic)
}

/// Refuses a bridge for topics at a leaf. Only a broker that knows all links can tell an echo from a new publication.
pub(crate) fn check_bridge(state: &State, name: &str, bridge: &BridgeSettings) -> Result<(), Refusal> {
    if !state.federation.is_leaf() || !has_topics(bridge) {
        return Ok(());
    }
    let text = format!(
        "bridge '{name}' forwards topics, which could cause duplicates on a leaf broker: define the bridge on a hub, or remove \
         [broker] leaf"
    );
    Err(Refusal::new(Code::NotSupported, name, text))
}

/// Refuses a link that would bring ActiveMQ the publications of leaves a second time.
fn check_gateway(state: &State, hello: &Hello) -> Result<(), Refusal> {
    let Some(network) = state.federation.routing.network.as_ref().filter(|_| hello.id.is_foreign()) else {
        return Ok(());
    };
    let Some(other) = network.other_gateway(hello.id).and_then(|other| network.name(other)) else {
        return Ok(());
    };
    let name = shorten(&hello.name);
    let text = format!(
        "ActiveMQ broker '{name}' is already linked to broker '{other}', and a second link would duplicate publications from leaf \
         brokers: remove one of its links"
    );
    Err(Refusal::new(Code::LinkPeerMismatch, name, text))
}

/// Ends such links if they came up before the leaves, or at the same time. The link of the broker with the lowest id stays.
pub(crate) fn end_second_gateways(broker: &mut Broker) {
    let state = broker.state();
    let Some(network) = state.federation.routing.network.as_ref() else { return };
    let second = state.federation.peers.links.values().filter(|link| link.is_foreign()).filter_map(|link| {
        let hello = &link.neighbour.as_ref()?.hello;
        network.other_gateway(hello.id).filter(|other| *other < BrokerId(state.broker_id))?;
        Some((link.key, link.conn?, check_gateway(state, hello).err()?))
    });
    for (link, conn, refusal) in second.collect::<Vec<_>>() {
        connection::hang_up(broker, link, conn, &refusal.message);
    }
}

/// Refuses a neighbour that can't be this leaf's hub, or that the network's leaves rule out.
pub(crate) fn check_neighbour(state: &State, hello: &Hello) -> Result<(), Refusal> {
    let what = match hello.role {
        _ if !state.federation.is_leaf() => return check_gateway(state, hello),
        LinkRole::Router => return Ok(()),
        LinkRole::Leaf => "also a leaf",
        LinkRole::Unannounced => "ActiveMQ",
    };
    let (own, name) = (&state.settings.name, shorten(&hello.name));
    let text = format!(
        "broker '{own}' is a leaf, and '{name}' is {what}: link both to a hub, or remove [broker] leaf"
    );
    Err(Refusal::new(Code::LinkPeerMismatch, name, text))
}

/// The name under which the way to a broker is stored; `None` if `default_xmitq` decides. The way to another leaf must not depend on
/// whether it is in the view, or messages would change their route with it.
pub(crate) fn way_name<'a>(state: &State, broker: &'a str) -> Option<&'a str> {
    let federation = &state.federation;
    let is_router = || {
        let named_brokers = &federation.routing.named_brokers;
        named_brokers.get(broker).is_some_and(|id| !federation.peers.rosters.leaves.contains(id))
    };
    if !federation.is_leaf() || (is_router() && federation.routing.next_hops.contains_key(broker)) {
        return Some(broker);
    }
    state.settings.default_xmitq.is_empty().then_some(ANY_BROKER)
}

/// Chooses the default route. It leaves an existing link only for a neighbour that knows further brokers and may get all messages,
/// because any other one would turn them into dead letters.
fn choose_default(storage: &mut Storage) {
    let (state, federation) = (&storage.state, &storage.state.federation);
    let chosen = federation.routing.next_hops.get(ANY_BROKER).map(|queue| &**queue);
    let sending = || federation.peers.links.values().filter(|link| link.sends());
    let is_chosen = |link: &Link| chosen.is_some() && link.transmission_queue() == chosen;
    let is_defined = |link: &Link| {
        state
            .definitions
            .get(&(Noun::Link, link.name.to_string()))
            .is_some_and(|it| it.made_by != MadeBy::FirstUse)
    };
    let leads_on = |link: &Link| {
        link.peer()
            .zip(federation.routing.network.as_ref())
            .is_some_and(|(hub, network)| network.leads_on(hub))
            && !link.is_draining
            && state.may_get_all(link)
    };
    let has_defined = sending().any(is_defined);
    let candidates = || sending().filter(|link| !has_defined || is_defined(link));
    let has_chosen = candidates().any(is_chosen);
    let up =
        candidates().filter(|link| link.conn.is_some() && (!has_chosen || is_chosen(link) || leads_on(link)));
    let best = up.min_by_key(|link| (!leads_on(link), link.settings.cost, !is_chosen(link)));
    if let Some(queue) = best.filter(|link| !is_chosen(link)).and_then(Link::transmission_queue) {
        storage.record(Record::WayLearned { broker: ANY_BROKER.to_owned(), queue: queue.to_owned() }, true);
        storage.state.federation.routing.stranded = Stranded::default();
        storage.state.federation.publications.remote.look_at_all();
    }
}

/// Links have changed.
pub(crate) fn follow_links(storage: &mut Storage) {
    choose_default(storage);
    connection::note_peer_borders(&mut storage.state, None);
    let with_messages =
        storage.state.stores.awake().filter(|store| store.is_queue() && !store.log.is_empty());
    for queue in with_messages.map(|store| store.key).collect::<Vec<_>>() {
        must_wait(storage, queue);
    }
}

/// Watches a queue if it is in use, and returns whether it must wait for the hubs.
#[cold]
pub(crate) fn must_wait(storage: &mut Storage, key: StoreKey) -> bool {
    let state = &mut storage.state;
    let Some(store) = state.store(key).filter(|store| state.federation.is_leaf() && store.is_public_queue())
    else {
        return false;
    };
    let consumes = !store.expect_queue().rings.is_empty()
        || !store.came_from.is_empty()
        || state.federation.ownership.has_relayed_returns(&store.name);
    let may_cross =
        |link: &Link| link.limits.crossing(DestinationKind::Queue, &store.name) != Crossing::Never;
    if (!consumes && store.log.is_empty())
        || state.is_local_dead_letter_queue(key)
        || !state.federation.peers.links.values().any(may_cross)
    {
        return false;
    }
    let (name, now) = (Arc::clone(&store.name), state.now.mono);
    let (Some(leaf), Some(network)) =
        (&mut state.federation.routing.leaf, &mut state.federation.routing.network)
    else {
        return false;
    };
    let watched = leaf
        .watched
        .entry(Arc::clone(&name))
        .or_insert_with(|| Watched { began_at: now, ..Watched::default() });
    watched.used_at = now;
    if consumes {
        watched.consumed_at = now;
        watched.watch.keys = None;
        watched.is_published &= std::mem::replace(&mut watched.watch.consumes, true);
    }
    if !std::mem::replace(&mut watched.is_published, true) {
        network.watch(&name, Some(&watched.watch), now);
        storage.work.schedule(Task::Talk);
    }
    let is_waiting = network.awaits(&name);
    watched.needs_review |= is_waiting;
    is_waiting
}

fn watched(state: &mut State, queue: StoreKey) -> Option<&mut Watched> {
    let name = Arc::clone(&state.store(queue)?.name);
    state.federation.routing.leaf.as_mut()?.watched.get_mut(&name)
}

/// Whether the messages of a queue must stay where they are, because the hubs or the review after them have yet to name the owners.
#[cold]
pub(crate) fn holds_messages(storage: &mut Storage, queue: StoreKey) -> bool {
    if must_wait(storage, queue) {
        return true;
    }
    let is_due = storage.state.federation.has_links()
        && watched(&mut storage.state, queue).is_some_and(|watched| watched.needs_review);
    if is_due {
        agreement::on_owners_outdated(storage, queue);
    }
    is_due
}

/// Begins the review of a queue's owners. False if it must wait for the hubs.
pub(crate) fn begin_review(broker: &mut Broker, queue: StoreKey) -> bool {
    if must_wait(&mut broker.storage, queue) {
        return false;
    }
    if watched(&mut broker.storage.state, queue).is_some_and(|it| std::mem::take(&mut it.needs_review)) {
        broker.storage.work.schedule(Task::Dispatch(queue));
    }
    rank_newcomers(broker, queue);
    true
}

/// While several brokers share the groups of a queue to which a leaf only sends, it watches just those that it uses. It takes no
/// part in choosing the owners of the others. Returns whether the watch has changed.
pub(crate) fn follow_keys(storage: &mut Storage, key: StoreKey, peers: &Peers) -> bool {
    let state = &storage.state;
    let store = &state.stores[key];
    let Some(watched) = state.federation.routing.leaf.as_ref().and_then(|leaf| leaf.watched.get(&store.name))
    else {
        return false;
    };
    let (routes, before) = (&store.expect_queue().routes, watched.watch.keys);
    let needs_all = watched.watch.consumes
        || routes.consuming().nth(1).is_none()
        || peers.need_all_keys()
        || state.now.mono < watched.began_at + ALL_KEYS_MS;
    let keys = routes.owners.as_ref().filter(|_| !needs_all).and_then(|owners| {
        let used = before.unwrap_or_else(|| route_history::keys_over(state, key, |_| true));
        let in_use = peers.keys_in_use() | owners.assignment.remote_keys();
        let needed = (used & in_use) | owners.wishes.borrow().keys() | KeySet::of(WHOLE_QUEUE);
        // A claim must wait for the messages in flight from here, whatever their keys are.
        let is_sending = state.federation.flows.outflows.of_queue(key).any(|flow| !flow.given.is_empty());
        if is_sending { before.map(|before| before | needed) } else { Some(needed) }
    });
    let State { federation, stores, now, .. } = &mut storage.state;
    let watched = federation.routing.leaf.as_mut().and_then(|leaf| leaf.watched.get_mut(&stores[key].name));
    let Some((watched, network)) =
        watched.zip(federation.routing.network.as_mut()).filter(|_| keys != before)
    else {
        return false;
    };
    watched.watch.keys = keys;
    network.watch(&stores[key].name, Some(&watched.watch), now.mono);
    storage.work.schedule(Task::Talk);
    true
}

/// A consumer has attached to a queue.
pub(crate) fn note_attach(storage: &mut Storage, queue: StoreKey, consumer: ConsumerKey) {
    if storage.state.federation.is_leaf()
        && must_wait(storage, queue)
        && let Some(watched) = watched(&mut storage.state, queue)
    {
        watched.newcomers.push(consumer);
    }
}

/// Ranks the consumers that attached during the wait behind those of other brokers, whatever the clocks say.
fn rank_newcomers(broker: &mut Broker, queue: StoreKey) {
    let State { federation, stores, .. } = &mut broker.storage.state;
    let name = &stores[queue].name;
    let watched = federation.routing.leaf.as_mut().and_then(|leaf| leaf.watched.get_mut(name));
    let newcomers = watched.map(|watched| std::mem::take(&mut watched.newcomers)).unwrap_or_default();
    let Some(network) = federation.routing.network.as_mut().filter(|_| !newcomers.is_empty()) else { return };
    let latest = network.peers(name).latest_attach();
    for key in newcomers {
        if let Some(consumer) = broker.clients.consumers.get_mut(key).filter(|it| it.store == queue) {
            consumer.since = consumer.since.max(latest.saturating_add(1));
        }
    }
}

/// Whether a leaf has yet to ask its hubs for the entry broker of a queue's message. It asks with the next [`must_wait`].
pub(crate) fn must_look_up(state: &mut State, queue: StoreKey, home: BrokerId) -> bool {
    let name = &state.stores[queue].name;
    let Some(watched) = state.federation.routing.leaf.as_mut().and_then(|leaf| leaf.watched.get_mut(name))
    else {
        return false;
    };
    watched.is_published &= !watched.watch.homes.insert(home);
    !watched.is_published
        || state.federation.routing.network.as_ref().is_some_and(|network| network.awaits(name))
}

/// The wait of a queue may have ended.
pub(crate) fn resume(storage: &mut Storage, queue: &str) {
    if let Some(&key) = storage.state.queues.get(queue) {
        demand::on_demand_changed(storage, key);
        storage.work.schedule(Task::Dispatch(key));
    }
}

/// Reviews the default route, and narrows or ends the watches of queues that are used less.
pub(crate) fn tick(storage: &mut Storage) {
    choose_default(storage);
    let names = storage.state.federation.routing.leaf.iter().flat_map(|leaf| leaf.watched.keys());
    for key in names.filter_map(|name| storage.state.queues.get(name).copied()).collect::<Vec<_>>() {
        must_wait(storage, key);
    }
    let State { federation, stores, queues, now, .. } = &mut storage.state;
    let (Some(leaf), Some(network)) = (&mut federation.routing.leaf, &mut federation.routing.network) else {
        return;
    };
    leaf.watched.retain(|name, Watched { watch, used_at, consumed_at, .. }| {
        let before = watch.clone();
        if federation.ownership.has_leaving(name) {
            (*used_at, *consumed_at) = (now.mono, now.mono);
        } else if queues.get(name).is_none_or(|key| stores[*key].came_from.is_empty()) {
            watch.homes.clear();
        }
        watch.consumes &= now.mono < *consumed_at + LINGER_MS;
        let is_used = now.mono < *used_at + LINGER_MS;
        if !is_used || *watch != before {
            network.watch(name, is_used.then_some(watch), now.mono);
        }
        is_used
    });
}

/// Milliseconds that a leaf adds to a reconnection delay, so that a hub that restarts does not get all its leaves at once.
pub(crate) fn spread(state: &State, link: &Link) -> u64 {
    let leaves = state
        .federation
        .routing
        .network
        .as_ref()
        .zip(link.peer())
        .map_or(0, |(network, hub)| network.leaves_of(hub));
    let period = (u64::from(leaves) * SPREAD_MS).min(link.settings.backoff.max);
    mix(digest(&[&state.broker_id]) ^ link.calls) % period.max(1)
}
