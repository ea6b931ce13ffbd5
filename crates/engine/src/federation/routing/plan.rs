//! The planning of a queue's routes: one over each link that leads to a consumer, and one over each link that it always crosses.

use crate::access::Subject;
use crate::broker::Broker;
use crate::federation::Federation;
use crate::federation::flow::sender;
use crate::federation::ownership::{agreement, route_history};
use crate::federation::peer::connection;
use crate::federation::routing::demand;
use crate::queue::routes::{RemoteConsumers, SHARE};
use crate::scheduler::Task;
use crate::state::{LinkKey, State};
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::address::Address;
use postroad_model::definition::{Balance, Crossing, DestinationKind, LinkSettings};
use postroad_model::id::{BrokerId, FlowKey, StoreKey};
use postroad_network::{Key, Network};
use postroad_selector::Selector;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A connected link over which messages leave.
struct Exit {
    link: LinkKey,
    name: Arc<str>,
    to: Arc<str>,
    peer: BrokerId,
    settings: Arc<LinkSettings>,
    /// The priority of the way to each broker that wants the queue.
    priorities: Vec<Option<i32>>,
}

/// Opens a route for a queue over each link that leads to a consumer of it, and closes those that nobody needs.
pub(crate) fn plan_routes(broker: &mut Broker, key: StoreKey) {
    let Some(store) = broker.storage.state.store(key).filter(|store| store.is_public_queue()) else {
        return;
    };
    let of = Key::Queue(Arc::clone(&store.name));
    let mut exits = exits_for(&broker.storage.state, of.name());
    let State { federation, stores, .. } = &mut broker.storage.state;
    let Some(network) = federation.routing.network.as_mut() else { return };
    let (demand, consumers) = wanted_by(network, &of, &exits, &stores[key].expect_queue().routes.demand);
    for exit in &mut exits {
        exit.priorities =
            demand.iter().map(|demand| priority_over(network, exit, demand, &[], &of)).collect();
    }
    let target = Address { name: of.name().to_string(), ..Address::default() }.to_string();
    let (mut wanted, mut shares) = (BTreeMap::<FlowKey, Vec<LinkKey>>::new(), Vec::new());
    for exit in exits.iter().filter(|exit| exit.priorities.iter().any(Option::is_some)) {
        wanted
            .entry(sender::flow_to(&mut broker.storage, key, &exit.to, Some(target.clone())))
            .or_default()
            .push(exit.link);
        broker.storage.work.schedule(Task::Link(exit.link));
        let share = share_of(exit, &exits, &consumers);
        shares.push((Arc::clone(&exit.to), share, !exit.settings.hop_priority));
    }
    let is_picky = demand.iter().any(RemoteConsumers::is_picky);
    if let Some(queue) = broker.storage.state.store_mut(key).and_then(Store::queue_mut) {
        queue.routes.demand = demand;
        queue.routes.plan(&shares);
    }
    // Before any message takes a new route.
    agreement::review(broker, of.name());
    let routes = &broker.storage.state.stores[key].expect_queue().routes;
    if is_picky && routes.assignment().is_some_and(|it| it.has_remote_owners()) {
        // A message that the owner of its group does not select is for the consumers here.
        broker.storage.state.stores[key].expect_queue_mut().offer_all_again();
    }
    broker.restart_routes(key);
    route_history::forget_skipped(&mut broker.storage.state, key);
    let flows = broker.storage.state.federation.flows.outflows.of_queue(key).map(|flow| flow.key);
    let unwanted: Vec<FlowKey> = flows.filter(|flow| !wanted.contains_key(flow)).collect();
    for flow in unwanted {
        demand::end_route(broker, flow);
    }
    for (flow, carriers) in wanted {
        broker.storage.state.federation.flows.outflows[flow].carriers = carriers;
        sender::leave_wrong_link(broker, flow);
    }
    broker.storage.work.schedule(Task::Dispatch(key));
}

/// Whether the messages of `queue` can reach another broker that has the entry `entry`, and that `counts` accepts.
pub(crate) fn reaches_any(
    state: &mut State,
    entry: &Key,
    queue: &Key,
    counts: impl Fn(BrokerId) -> bool,
) -> bool {
    let holders = state.federation.routing.network.iter().flat_map(|network| network.holders(entry));
    let holders: Vec<BrokerId> = holders.filter(|broker| counts(*broker)).collect();
    if holders.is_empty() {
        return false;
    }
    let exits = exits_for(state, queue.name());
    state.federation.routing.network.as_mut().is_some_and(|network| {
        exits
            .iter()
            .any(|exit| holders.iter().any(|to| network.way(&exit.name, *to, &[], Some(queue)).is_ok()))
    })
}

/// A way over a neighbour to a broker that wants a queue's messages.
pub(super) struct Outlet {
    pub(super) neighbour: Arc<str>,
    /// The broker that wants them, and its name.
    pub(super) broker: BrokerId,
    pub(super) name: String,
    pub(super) priority: i32,
    /// All its consumers have selectors.
    pub(super) is_selective: bool,
    /// Joins or subscriptions fill its queue.
    pub(super) makes_copies: bool,
    /// It gets the messages with or without consumers.
    pub(super) is_static: bool,
}

/// The ways that are open to a message of a queue that has passed these brokers. The queue need not exist yet.
pub(super) fn outlets(state: &mut State, queue: &str, passed: &[String]) -> Vec<Outlet> {
    if state.queues.get(queue).is_some_and(|key| !state.stores[*key].is_public_queue()) {
        return Vec::new();
    }
    let (exits, of) = (exits_for(state, queue), Key::Queue(queue.into()));
    let Some(network) = state.federation.routing.network.as_mut() else { return Vec::new() };
    let passed: Vec<BrokerId> = passed.iter().filter_map(|name| network.broker(name)).collect();
    let mut outlets = Vec::new();
    for demand in wanted_by(network, &of, &exits, &[]).0 {
        let name = network.name(demand.broker).map_or_else(|| demand.broker.to_string(), |it| it.to_string());
        outlets.extend(exits.iter().filter_map(|exit| {
            Some(Outlet {
                priority: priority_over(network, exit, &demand, &passed, &of)?,
                neighbour: Arc::clone(&exit.to),
                broker: demand.broker,
                name: name.clone(),
                is_selective: !demand.selectors.is_empty(),
                makes_copies: !demand.copies.is_empty(),
                is_static: demand.always_over.is_some(),
            })
        }));
    }
    outlets
}

/// The links whose neighbours may get the messages of a queue.
fn exits_for(state: &State, queue: &str) -> Vec<Exit> {
    let (mut exits, subject) = (state.federation.exits(), Subject::Queue(queue.to_owned()));
    exits.retain(|exit| state.may_get(&state.federation.peers.links[&exit.link], &subject));
    exits
}

/// The priority of the way over a link to some consumers, if there is one.
fn priority_over(
    network: &mut Network,
    exit: &Exit,
    demand: &RemoteConsumers,
    passed: &[BrokerId],
    of: &Key,
) -> Option<i32> {
    let may_go = demand.always_over.as_ref().is_none_or(|over| *over == exit.name);
    may_go.then(|| network.way(&exit.name, demand.broker, passed, Some(of)))?.ok().map(|way| way.priority)
}

/// Links have changed: queues may always cross some of them, whether or not somebody consumes there.
pub(super) fn plan_static(State { federation, queues, .. }: &mut State) {
    if !federation.peers.links.values().any(|link| !link.settings.r#static.is_empty()) {
        return;
    }
    let queues: Vec<Arc<str>> = queues.keys().filter(|name| federation.always_takes(name)).cloned().collect();
    federation.routing.demand.unplanned.extend(queues);
}

/// The brokers that want a queue, and how many consumers each has; also the neighbours that always get it.
fn wanted_by(
    network: &mut Network,
    of: &Key,
    exits: &[Exit],
    before: &[RemoteConsumers],
) -> (Vec<RemoteConsumers>, Vec<u64>) {
    // Of thousands of selectors mostly one is new.
    let known: BTreeMap<&str, &Selector> =
        before.iter().flat_map(|it| &it.selectors).map(|it| (it.source(), it)).collect();
    let selector =
        |text: &Arc<str>| known.get(&**text).copied().cloned().or_else(|| Selector::parse(text).ok());
    let (mut demand, mut consumers) = (Vec::new(), Vec::new());
    for wanting in network.demand(of) {
        let selectors = wanting.wanted.selectors().iter().filter_map(selector).collect();
        demand.push(RemoteConsumers {
            broker: wanting.broker,
            selectors,
            copies: wanting.wanted.copies.to_vec(),
            is_idle: wanting.wanted.idle,
            is_exclusive: wanting.wanted.durable,
            always_over: None,
        });
        consumers.push(u64::from(wanting.wanted.consumers));
    }
    for exit in exits.iter().filter(|exit| always_crosses(&exit.settings, of.name())) {
        let always_over = Some(Arc::clone(&exit.name));
        demand.push(RemoteConsumers {
            broker: exit.peer,
            selectors: Vec::new(),
            copies: Vec::new(),
            is_idle: false,
            is_exclusive: false,
            always_over,
        });
        consumers.push(1);
    }
    (demand, consumers)
}

/// The weight of a link among equal ones: each broker behind it counts as one, or each consumer there. Links that
/// lead to the same consumers equally well divide these.
fn share_of(exit: &Exit, exits: &[Exit], consumers: &[u64]) -> u64 {
    let best = exit.priorities.iter().max().copied().flatten();
    let nearest =
        exit.priorities.iter().enumerate().filter(|(_, priority)| best.is_some() && **priority == best);
    let shares = nearest.map(|(at, _)| match exit.settings.balance {
        Balance::PerBroker => SHARE,
        Balance::PerConsumer => {
            let equal = exits.iter().filter(|other| other.priorities.get(at) == Some(&best)).count();
            consumers.get(at).copied().unwrap_or(1) * SHARE / equal.max(1) as u64
        }
    });
    shares.sum::<u64>().max(1)
}

fn always_crosses(settings: &LinkSettings, queue: &str) -> bool {
    !settings.r#static.is_empty()
        && settings.limits().crossing(DestinationKind::Queue, queue) == Crossing::Always
}

impl Federation {
    fn exits(&self) -> Vec<Exit> {
        let sending = self.peers.links.values().filter(|link| link.conn.is_some() && link.sends());
        let exit = |link: &connection::Link| {
            Some(Exit {
                link: link.key,
                name: Arc::clone(&link.name),
                to: Arc::from(link.neighbour_name()?),
                peer: link.peer()?,
                settings: Arc::clone(&link.settings),
                priorities: Vec::new(),
            })
        };
        sending.filter_map(exit).collect()
    }

    /// Whether messages of a queue always cross some link.
    fn always_takes(&self, queue: &str) -> bool {
        self.peers.links.values().any(|link| always_crosses(&link.settings, queue))
    }
}

/// Whether a queue of this name has routes as soon as it is there.
pub(crate) fn may_leave(state: &State, queue: &str) -> bool {
    state.federation.routing.demand.is_elsewhere(queue) || state.federation.always_takes(queue)
}

/// Whether a neighbour is known to send the messages of a queue here without any demand.
#[cold]
pub(crate) fn is_sent_statically(state: &State, neighbour: BrokerId, queue: &str) -> bool {
    let mut links = state.federation.routing.network.iter().flat_map(|network| network.links_of(neighbour));
    links.any(|link| {
        link.to == BrokerId(state.broker_id)
            && link.limits.crossing(DestinationKind::Queue, queue) == Crossing::Always
    })
}

/// Links have changed: one over which a paused queue is filled may turn out to be static.
pub(super) fn release_paused(broker: &mut Broker) {
    let (Storage { state, work }, producers) = (&mut broker.storage, &broker.clients.producers);
    let stores =
        state.federation.flows.inflows.values().filter_map(|flow| producers.get(flow.producer?)?.store());
    let is_paused =
        |key: &StoreKey| state.store(*key).and_then(Store::queue).is_some_and(|it| it.settings.paused);
    stores.filter(is_paused).for_each(|queue| work.schedule(Task::Release(queue)));
}
