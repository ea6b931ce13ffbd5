//! Operators' views of a queue's routes, and of the reasons why messages are not forwarded.

use crate::access::Subject;
use crate::admin::{NetworkRequest, Response, RestingView, RouteView};
use crate::broker::Broker;
use crate::federation::flow::{Outflow, joins};
use crate::federation::ownership::{holdings, in_doubt, recall};
use crate::federation::peer::connection::Link;
use crate::federation::peer::{activity, filter_conflicts, retire};
use crate::federation::routing::unforwarded::Unforwarded;
use crate::federation::routing::{advertise, advertised};
use crate::federation::routing::{demand, detour, unforwarded};
use crate::federation::routing::{network_views, unreachable_views};
use crate::queue::Queue;
use crate::state::State;
use crate::store::Store;
use crate::store::event_log::Hold;
use crate::store::role::Role;
use postroad_model::id::{BrokerId, StoreKey};
use postroad_model::mention::Mention;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_network::{Key, NoWay, Way};
use postroad_resolver::{Explanation, Intent, Place};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Messages that one request looks at, at most.
const LOOKS: usize = 100_000;

pub(crate) fn answer_network(
    broker: &mut Broker,
    reply: u64,
    request: NetworkRequest,
) -> Result<Option<Response>, Refusal> {
    Ok(Some(match request {
        NetworkRequest::Topology => network_views::show_network(&mut broker.storage.state),
        NetworkRequest::Sharing(queue) => network_views::show_sharing(&mut broker.storage.state, &queue),
        NetworkRequest::Demand => network_views::list_demand(broker.state()),
        NetworkRequest::Routes { queue, passed } => show_routes(broker, &queue, &passed)?,
        NetworkRequest::Resting => list_resting(broker),
        NetworkRequest::Activity => Response::Activity(activity::of_broker(broker)),
        NetworkRequest::Instances => {
            Response::Instances { items: advertised::list_instances(broker.state()) }
        }
        NetworkRequest::Suspend(holds) => {
            Response::Suspension(advertise::suspend(&mut broker.storage, holds))
        }
        NetworkRequest::Retire(order) => return retire::retire(broker, reply, *order).map(|()| None),
    }))
}

/// How an address is resolved (EXP-1). For a queue that other brokers want, also over which links its messages go.
pub(crate) fn explained(broker: &mut Broker, written: &str, intent: Intent) -> Result<Explanation, Refusal> {
    let mut explanation = network_views::explain_address(&broker.storage.state, written, intent)?;
    explain_routes(broker, &mut explanation);
    Ok(explanation)
}

pub(super) fn explain_routes(broker: &mut Broker, explanation: &mut Explanation) {
    let (Intent::Put | Intent::Arrive, Ok(Place::Queue(name))) = (explanation.intent, &explanation.result)
    else {
        return;
    };
    let Some(&key) = broker.storage.state.queues.get(name.as_str()) else { return };
    let Some(queue) = broker.storage.state.store(key).and_then(Store::queue) else { return };
    if queue.routes.demand.is_empty() {
        return;
    }
    let here =
        if queue.rings.is_empty() { "there is no local consumer" } else { "local consumers have priority" };
    let routes = routes_of(broker, key, &[]).into_iter().map(|route| route.to_string());
    explanation.notes = std::iter::once(here.to_owned()).chain(routes).collect();
}

/// Links that a queue's messages take that have passed these brokers.
fn show_routes(broker: &mut Broker, queue: &str, passed: &[String]) -> Result<Response, Refusal> {
    let Some(&key) = broker.storage.state.queues.get(queue) else {
        let text = format!(
            "there is no queue '{}' on broker {}",
            shorten(queue),
            broker.storage.state.settings.name
        );
        return Err(Refusal::new(Code::UnknownQueue, shorten(queue), text));
    };
    let mut ids = Vec::new();
    for name in passed {
        let network = broker.storage.state.federation.routing.network.as_mut();
        let Some(id) = network.and_then(|network| network.broker(name)) else {
            let text = format!("there is no route to a broker named '{}'", shorten(name));
            return Err(Refusal::new(Code::UnknownBroker, shorten(name), text));
        };
        ids.push(id);
    }
    Ok(Response::Routes { items: routes_of(broker, key, &ids) })
}

fn routes_of(broker: &mut Broker, queue: StoreKey, passed: &[BrokerId]) -> Vec<RouteView> {
    let links: Vec<_> = broker.storage.state.federation.peers.link_names.values().copied().collect();
    let mut routes = Vec::new();
    for key in links {
        let Some(link) = broker.storage.state.federation.peers.links.get(&key) else { continue };
        let (name, conn) = (Arc::clone(&link.name), link.conn);
        let mut route = RouteView {
            link: name.to_string(),
            state: "closed",
            reason: String::new(),
            activemq: false,
            to: None,
            hops: None,
            cost: None,
            priority: None,
            window: 0,
        };
        if let Some(reason) = closed(link).or_else(|| withheld(&broker.storage.state, queue, link)) {
            route.reason = reason;
            routes.push(route);
            continue;
        }
        match best_way(&mut broker.storage.state, queue, &name, passed) {
            Ok((to, way)) => {
                let network = broker.storage.state.federation.routing.network.as_mut();
                route.activemq =
                    network.and_then(|network| network.broker(&to)).is_some_and(BrokerId::is_foreign);
                route.to = Some(to);
                (route.hops, route.cost, route.priority) =
                    (Some(way.hops), Some(way.cost), Some(way.priority));
                let open = demand::route_consumers(&broker.storage.state, queue).into_iter();
                let mut open = open.filter_map(|consumer| broker.clients.consumers.get(consumer));
                match open.find(|consumer| Some(consumer.conn) == conn) {
                    Some(consumer) => {
                        route.window = consumer.window(u32::MAX);
                        route.state = if route.window > 0 { "open" } else { "full" };
                    }
                    None => route.reason = why_no_flow(&broker.storage.state, queue, key),
                }
            }
            Err(no) => route.reason = why(no).to_owned(),
        }
        routes.push(route);
    }
    routes.sort_by_key(|route| Reverse(route.priority));
    routes
}

/// The best way over a link to a broker that wants the queue's messages, and that broker's name.
fn best_way(
    state: &mut State,
    queue: StoreKey,
    link: &str,
    passed: &[BrokerId],
) -> Result<(String, Way), NoWay> {
    let Some(store) = state.store(queue) else { return Err(NoWay::Unlinked) };
    let (of, wanted) =
        (Key::Queue(Arc::clone(&store.name)), store.queue().map(wanted_by).unwrap_or_default());
    let Some(network) = state.federation.routing.network.as_mut() else { return Err(NoWay::Down) };
    let (mut best, mut reason) = (None, NoWay::Unlinked);
    for broker in wanted {
        match network.way(link, broker, passed, Some(&of)) {
            Ok(way) if best.as_ref().is_none_or(|(_, best): &(_, Way)| way.priority > best.priority) => {
                best = Some((broker, way));
            }
            Ok(_) => {}
            Err(no) => reason = reason.max(no),
        }
    }
    let (broker, way) = best.ok_or(reason)?;
    Ok((network.name(broker).map_or_else(|| broker.to_string(), |name| name.to_string()), way))
}

/// Why a neighbour gets no messages of a queue, if its user may not have them.
fn withheld(state: &State, queue: StoreKey, link: &Link) -> Option<String> {
    let subject = Subject::Queue(state.store(queue)?.name.to_string());
    let user = link.acts_as().unwrap_or_default();
    (!state.may_get(link, &subject))
        .then(|| format!("the link's {} lacks the permission 'receive' for the queue", Mention::User(user)))
}

/// Why the neighbour of a link takes nothing of a queue, though it could.
fn why_no_flow(state: &State, queue: StoreKey, link: crate::state::LinkKey) -> String {
    let to = state.federation.peers.links.get(&link).and_then(Link::neighbour_name).unwrap_or_default();
    let flow =
        state.federation.flows.flow_of(queue, to).and_then(|flow| state.federation.flows.outflows.get(&flow));
    match flow {
        Some(flow) if flow.attachment.is_some_and(|line| line.open.is_some()) => {
            "another link to this peer is in use".to_owned()
        }
        Some(flow) if flow.refused.is_some() => {
            flow.refused.as_ref().map_or_else(String::new, |refused| refused.reason.clone())
        }
        _ => "the peer has not responded yet".to_owned(),
    }
}

/// Messages that wait here for a reason of the network.
fn list_resting(broker: &mut Broker) -> Response {
    let state = &mut broker.storage.state;
    let is_public = |key: &&StoreKey| state.store(**key).is_some_and(Store::is_public_queue);
    let queues: Vec<StoreKey> = state.queues.values().filter(is_public).copied().collect();
    let mut looks = LOOKS;
    let mut items: Vec<_> = queues.iter().flat_map(|key| resting_views(state, *key, &mut looks)).collect();
    items.extend(state.queues.iter().filter_map(|(name, key)| {
        let reason = crate::federation::ownership::delay_of(state, *key)?;
        let messages = state.stores[*key].expect_queue().ready.len();
        (messages > 0).then(|| RestingView { queue: name.to_string(), messages, reason })
    }));
    items.extend(in_doubt::returning_views(state));
    items.extend(recall::absent_views(state));
    items.extend(holdings::views(state));
    items.extend(state.queues.values().filter_map(|key| waiting_view(state, *key)));
    items.extend(filter_conflicts::blocked_links(state));
    let away = unreachable_views::away(state);
    items.extend(queues.into_iter().flat_map(|key| unreachable_views::views(broker, key, &away, &mut looks)));
    Response::Resting { items }
}

/// Messages for a neighbour that no link takes now.
fn waiting_view(state: &State, key: StoreKey) -> Option<RestingView> {
    let store = state.store(key).filter(|store| store.is_transmission() && !store.log.is_empty())?;
    if let Role::Unrouted { broker: to } = store.role() {
        let reason = format!("there is no onward route to broker '{to}'");
        return Some(RestingView { queue: store.name.to_string(), messages: store.log.len(), reason });
    }
    if let Role::Held { entry } = store.role() {
        let reason = crate::federation::publication::order::holds::reason(state, entry);
        return Some(RestingView { queue: store.name.to_string(), messages: store.log.len(), reason });
    }
    if let Role::Parked { kind, store: name } = store.role() {
        let reason = format!("the messages came from other brokers, and the {kind} is full");
        return Some(RestingView { queue: name.to_owned(), messages: store.log.len(), reason });
    }
    if let Some(broker) =
        store.role().kept_for().filter(|id| state.federation.publications.receipts.is_away(*id))
    {
        let name = state.federation.peers.rosters.name_of(broker);
        let is_rebuilt = name == state.settings.name
            || state.federation.routing.named_brokers.get(name.as_str()).is_some_and(|id| *id != broker);
        let reason = if is_rebuilt {
            format!(
                "broker '{name}' was rebuilt, and its durable subscribers have not resubscribed. If they are gone, run 'postroad \
                 broker retire {name}'"
            )
        } else {
            format!(
                "broker '{name}' has durable subscribers and is offline. If it is permanently lost, run 'postroad broker retire {name}'"
            )
        };
        return Some(RestingView {
            queue: format!("publications for {name}"),
            messages: store.log.len(),
            reason,
        });
    }
    if !store.role().is_ordinary() && joins::join_of(state, key).is_none() {
        // Reports wait there for the broker itself.
        return None;
    }
    let flows = state.federation.flows.outflows.of_queue(key);
    let in_doubt = flows.filter(|flow| flow.attachment.is_none()).map(|flow| flow.given.len() as u64).sum();
    let is_attached = |flow: &Outflow| flow.attachment.is_some_and(|line| line.open.is_some());
    let mut flows = state.federation.flows.outflows.of_queue(key);
    let is_served = flows.any(|flow| detour::is_own_flow(state, flow) && is_attached(flow));
    let messages = if is_served { in_doubt } else { store.log.len() };
    if messages == 0 {
        return None;
    }
    let queue = match joins::join_of(state, key).and_then(|join| state.joins.get(&join)) {
        Some(join) => format!("join {}", join.name),
        None => store.name.to_string(),
    };
    let refused = state.federation.flows.outflows.of_queue(key).find_map(|flow| flow.refused.as_ref());
    let reason = match refused {
        Some(refused) => format!("the peer refuses the messages: {}", refused.reason),
        None => match network_views::links_serving(state, key) {
            links if links.is_empty() => "no link serves this transmission queue".to_owned(),
            links => links.join("; "),
        },
    };
    Some(RestingView { queue, messages, reason })
}

fn resting_views(state: &mut State, key: StoreKey, looks: &mut usize) -> Vec<RestingView> {
    let store = &state.stores[key];
    // Consumers here may be busy, or not want them, while others are idle.
    let is_left = |queue: &&Queue| queue.rings.is_empty() || queue.routes.demand.iter().any(|it| it.is_idle);
    let Some(queue) = store.queue().filter(is_left).filter(|queue| !queue.routes.demand.is_empty()) else {
        return Vec::new();
    };
    let name = store.name.to_string();
    // Most messages have passed the same brokers.
    let (mut by_path, mut staying) =
        (BTreeMap::<Vec<BrokerId>, u64>::new(), BTreeMap::<Unforwarded, u64>::new());
    for entry in store.log.from(0).take(*looks) {
        *looks -= 1;
        let transit = entry.event().extra.as_ref().and_then(|extra| extra.transit.as_ref());
        // `None` is the least: one broker that may get it is enough.
        let stays = queue
            .routes
            .demand
            .iter()
            .map(|demand| unforwarded::stays(state, store, entry.event(), demand))
            .min();
        match (entry.hold(), stays.flatten()) {
            (Hold::Ready, Some(stays)) => *staying.entry(stays).or_default() += 1,
            (Hold::Ready, None) => {
                *by_path.entry(transit.map_or_else(Vec::new, |transit| transit.path.clone())).or_default() +=
                    1;
            }
            _ => {}
        }
    }
    let links: Vec<Arc<str>> = state.federation.peers.link_names.keys().cloned().collect();
    let (mut messages, mut reason, mut have_way) = (0, NoWay::Down, 0);
    for (path, count) in by_path {
        let refused: Option<Vec<NoWay>> =
            links.iter().map(|link| best_way(state, key, link, &path).err()).collect();
        if let Some(refused) = refused {
            messages += count;
            reason = refused.into_iter().max().unwrap_or(reason).max(reason);
        } else {
            have_way += count;
        }
    }
    let is_closed = state.stores[key].expect_queue().routes.are_closed();
    let outflows = &state.federation.flows.outflows;
    let refused = outflows.of_queue(key).find_map(|flow| flow.refused.as_ref()).filter(|_| is_closed);
    let refused = refused.map(|refused| format!("the peer refuses the messages: {}", refused.reason));
    let all = [(why(reason), messages)]
        .into_iter()
        .chain(refused.as_deref().map(|refused| (refused, have_way)))
        .chain(staying.into_iter().map(|(stays, count)| (stays.reason(), count)));
    let view = |(reason, messages): (&str, u64)| RestingView {
        queue: name.clone(),
        messages,
        reason: reason.to_owned(),
    };
    all.filter(|(_, messages)| *messages > 0).map(view).collect()
}

fn wanted_by(queue: &Queue) -> Vec<BrokerId> {
    queue.routes.demand.iter().map(|demand| demand.broker).collect()
}

/// Why a link carries nothing from here.
fn closed(link: &Link) -> Option<String> {
    if link.conn.is_none() {
        return Some(format!("{}: {}", link.phase.as_str(), link.reason));
    }
    (!link.sends()).then(|| "the link is receive-only".to_owned())
}

const fn why(no: NoWay) -> &'static str {
    match no {
        NoWay::Down => "the link is not running at one or both brokers",
        NoWay::Unlinked => "the peer has no route to a consumer",
        NoWay::Filtered => "a link filter blocks the queue",
        NoWay::Passed => "every route loops back through a broker that the messages have already visited",
        NoWay::TooFar => "the hop limits of the links are too low",
    }
}
