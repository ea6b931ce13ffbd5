//! Route selection: the link for a message that no local consumer takes.
//!
//! Each route with window names the first message that it admits; the best message goes, over the route with the highest
//! priority for the brokers that this message has passed, and of equals over the one whose turn it is. That is all: a full
//! route names nothing, so others take its messages; when it has room again, it is the best one again.
//!
//! Routes over links without `hop_priority` are as good as consumers here, and take turns with them.

use crate::broker::Broker;
use crate::command::ConsumerKey;
use crate::federation::flow::pacing;
use crate::federation::ownership;
use crate::federation::ownership::Owner;
use crate::federation::ownership::route_history;
use crate::federation::ownership::route_history::Wait;
use crate::federation::peer::connection::Link;
use crate::federation::routing::unforwarded;
use crate::message::bodies::Sight;
use crate::queue::Queue;
use crate::queue::dispatch::{Choice, Found};
use crate::queue::groups::{bucket_of, group_number};
use crate::queue::routes::{RemoteConsumers, Route};
use crate::queue::search::{FirstUnread, Unread, waits_for_group};
use crate::scheduler::mix;
use crate::state::State;
use crate::store::Store;
use crate::view::View;
use postroad_model::definition::CreditMode;
use postroad_model::id::{BrokerId, EventId, StoreKey};
use postroad_model::settings::Divert;
use postroad_network::Key;
use postroad_record::StoredEvent;
use postroad_selector::Selector;
use smallvec::SmallVec;
use std::cmp::Reverse;
use std::sync::Arc;

/// Why a route does not take a message.
enum No {
    /// Never, as links and consumers are now.
    Never,
    /// Not yet, and no later message may overtake it.
    Later,
    /// The message must be read first.
    Unread,
}

/// A message for a route, and how it compares with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Offer {
    level: Reverse<u8>,
    event: EventId,
    priority: Reverse<i32>,
    turn: u64,
}

/// The next message for a route, and the route.
pub(crate) fn choose_route(broker: &mut Broker, key: StoreKey, tries: &mut usize) -> Found {
    match best_route(broker, key, tries, |_| true) {
        Ok(Some((offer, _))) if must_wait(broker, key, offer) => Found::Nothing,
        Ok(Some((offer, route))) => take_route(broker, key, offer, route),
        Ok(None) => Found::Nothing,
        Err(unread) => Found::Unread(unread),
    }
}

/// The next message and who gets it, where some routes are as good as the consumers here.
pub(crate) fn choose_among_all(broker: &mut Broker, key: StoreKey, tries: &mut usize) -> Found {
    let here = match broker.choose(key, tries, true) {
        Found::Choice(choice) => Ok(Some(choice)),
        Found::Nothing => Ok(None),
        Found::Unread(id) => Err(id),
    };
    let away = best_route(broker, key, tries, |route| route.is_equal);
    let (store, mut unread) = (&broker.storage.state.stores[key], FirstUnread::default());
    let here = here.map_err(|id| unread.note(store, id)).unwrap_or(None);
    let away = away.map_err(|id| unread.note(store, id)).unwrap_or(None);
    let at_hand = here.as_ref().map(|choice| choice.event).or(away.map(|(offer, _)| offer.event));
    if let Some(id) = unread.before(store, at_hand) {
        return Found::Unread(id);
    }
    let queue = broker.storage.state.stores[key].expect_queue_mut();
    match (here, away) {
        (Some(here), Some((offer, route))) => {
            let priority = here.turn.map_or(0, |turn| turn.priority());
            let turn = queue.routes.turn.max(queue.routes.turn_here);
            let own = (Reverse(priority), Reverse(here.level), here.event, turn);
            if own <= (Reverse(0), offer.level, offer.event, offer.turn) {
                let consumers = here.turn.map_or(1, |turn| queue.rings.open_beside(turn));
                queue.routes.served_here(consumers);
                Found::Choice(here)
            } else {
                take_route(broker, key, offer, route)
            }
        }
        (Some(here), None) => Found::Choice(here),
        (None, Some((offer, route))) => take_route(broker, key, offer, route),
        (None, None) => choose_route(broker, key, tries),
    }
}

fn take_route(broker: &mut Broker, key: StoreKey, offer: Offer, consumer: ConsumerKey) -> Found {
    if pacing::is_awaited(&broker.clients.consumers[consumer]) {
        return Found::Nothing;
    }
    if let Some(queue) = broker.storage.state.store_mut(key).and_then(Store::queue_mut) {
        queue.routes.served(consumer);
        if queue.routes.assignment().is_some_and(|it| it.has_remote_owners())
            && let Some(route) = queue.routes.all.iter().find(|route| route.consumer == Some(consumer))
        {
            let to = Arc::clone(&route.to);
            route_history::note_given(&mut broker.storage, key, offer.event, &to);
        }
    }
    Found::Choice(Choice { consumer, event: offer.event, level: offer.level.0, turn: None })
}

/// Whether the brokers that a message has passed alone decide on its route. Consecutive such messages with one path leave as a
/// batch, so the conditions must exclude every other fact that [`admit_to_route`] and [`must_wait`] read of a message.
pub(crate) fn is_routed_by_path(state: &State, store: &Store, event: &StoredEvent) -> bool {
    let Queue { routes, rings, .. } = store.expect_queue();
    let takes_it = |there: &RemoteConsumers| {
        there.selectors.is_empty() && unforwarded::stays(state, store, event, there).is_none()
    };
    routes.all.len() == 1
        && rings.is_empty()
        && routes.demand.iter().all(takes_it)
        && ownership::owner_of(state, store, event) == Owner::Any
}

/// The best offer to one of these routes; `Err` with a message that must be read before it can be told.
fn best_route(
    broker: &mut Broker,
    key: StoreKey,
    tries: &mut usize,
    among: impl Fn(&Route) -> bool,
) -> Result<Option<(Offer, ConsumerKey)>, Unread> {
    let queue = broker.storage.state.stores[key].expect_queue();
    let latest = queue.routes.turn;
    let routes: SmallVec<(ConsumerKey, u64), 4> = queue
        .routes
        .all
        .iter()
        .filter(|route| among(route))
        .filter_map(|route| Some((route.consumer?, route.turn.max(latest))))
        .collect();
    let (mut best, mut unread): (Option<(Offer, ConsumerKey)>, _) = (None, FirstUnread::default());
    for (route, turn) in routes {
        let state = broker.clients.consumers.get(route);
        if state.is_none_or(|consumer| window_of_route(&broker.storage.state, consumer) == 0) {
            continue;
        }
        let found = route_offer(broker, key, route, tries);
        if let Err(id) = found {
            unread.note(&broker.storage.state.stores[key], Unread { event: id, by: Some(route) });
        } else if let Ok(Some((level, event, priority))) = found {
            let offer = Offer { level: Reverse(level), event, priority: Reverse(priority), turn };
            if best.is_none_or(|(best, _)| offer < best) {
                best = Some((offer, route));
            }
        }
        if *tries == 0 {
            best = None;
            break;
        }
    }
    unread.before(&broker.storage.state.stores[key], best.map(|(offer, _)| offer.event)).map_or(Ok(best), Err)
}

/// Whether a better route has yet to be attached, and its buffer will hold all messages that wait.
fn is_better_route_opening(state: &mut State, key: StoreKey, offer: Offer) -> bool {
    let store = &state.stores[key];
    let queue = store.expect_queue();
    if queue.routes.all.iter().all(|route| route.consumer.is_some()) {
        return false;
    }
    let owner = ownership::owner_of(state, store, store.log[offer.event].event());
    let outflows = &state.federation.flows.outflows;
    let opening = outflows.of_queue(key).filter(|flow| !flow.is_open() && flow.refused.is_none());
    let conns: Vec<_> = opening
        .flat_map(|flow| &flow.carriers)
        .filter_map(|link| state.federation.peers.links.get(link))
        .filter(|link| !link.is_draining && queue.ready.len() <= u64::from(link.settings.prefetch))
        .filter_map(|link| link.conn)
        .collect();
    conns
        .into_iter()
        .any(|conn| priority_of(state, key, conn, (offer.event, owner)).is_ok_and(|it| it > offer.priority.0))
}

/// Whether a message waits for a better route: one that is being opened, or one that is full if its queue is not to be diverted.
fn must_wait(broker: &mut Broker, key: StoreKey, offer: Offer) -> bool {
    let store = &broker.storage.state.stores[key];
    let queue = store.expect_queue();
    if queue.settings.forwarding.divert == Divert::WhenFull && !queue.is_exclusive() {
        return is_better_route_opening(&mut broker.storage.state, key, offer);
    }
    if let Owner::There(_) = ownership::owner_of(&broker.storage.state, store, store.log[offer.event].event())
    {
        // It has one way only.
        return false;
    }
    if !queue.rings.is_empty() {
        return true;
    }
    let links = broker.storage.state.federation.peers.links.values();
    let conns: Vec<_> = links.filter_map(|link| link.conn).collect();
    conns.into_iter().any(|conn| {
        let way = priority_of(&mut broker.storage.state, key, conn, (offer.event, Owner::Any));
        way.is_ok_and(|priority| priority > offer.priority.0)
    })
}

/// The selectors of a queue's remote consumers, if each of them has one.
fn remote_selectors(store: &Store) -> impl Iterator<Item = &Selector> {
    let routes = &store.expect_queue().routes;
    let are_all = routes.demand.iter().all(|demand| !demand.selectors.is_empty());
    routes.demand.iter().filter(move |_| are_all).flat_map(|demand| &demand.selectors)
}

/// The first message that a route admits, with its priority; `Err` with one that must be read before it can be told.
fn route_offer(
    broker: &mut Broker,
    key: StoreKey,
    route: ConsumerKey,
    tries: &mut usize,
) -> Result<Option<(u8, EventId, i32)>, EventId> {
    loop {
        let (state, consumer) = (&broker.storage.state, &mut broker.clients.consumers[route]);
        let Some((store, queue)) = state.store(key).and_then(|store| Some((store, store.queue()?))) else {
            return Ok(None);
        };
        state.turn.note_steps(consumer.cursor.catch_up(&queue.returns) as u64);
        let Some((level, id)) = consumer.cursor.next(&queue.ready).filter(|_| *tries > 0) else {
            return Ok(None);
        };
        *tries -= 1;
        let candidates = remote_selectors(store).map(|it| state.next_candidate(store, it.equality(), id));
        if let Some(candidate) = candidates.min().filter(|candidate| *candidate > id) {
            consumer.cursor.skip(level, id, candidate - 1);
        } else {
            let conn = consumer.conn;
            match admit_to_route(broker, key, conn, id) {
                Ok(priority) => return Ok(Some((level, id, priority))),
                Err(No::Unread) => return Err(id),
                Err(No::Later) => return Ok(None),
                Err(No::Never) => broker.clients.consumers[route].cursor.pass(level, id),
            }
            let (state, store) = (&broker.storage.state, &broker.storage.state.stores[key]);
            remote_selectors(store).for_each(|selector| state.index_skipped(store, selector.equality(), id));
        }
        if broker.storage.state.turn.have_looked_enough() {
            *tries = 0;
        }
    }
}

/// The priority of the way over a link, if a message may take it now.
fn admit_to_route(broker: &mut Broker, key: StoreKey, conn: crate::ConnId, id: EventId) -> Result<i32, No> {
    let (state, store) = (&broker.storage.state, &broker.storage.state.stores[key]);
    let event = store.log[id].event();
    if store.expect_queue().routes.owners.is_some() && state.bodies.sight(event.body) == Sight::Away {
        return Err(No::Unread);
    }
    let owner = ownership::owner_of(state, store, event);
    let overtakes = || store.expect_queue().ready.first().is_some_and(|(_, first)| first != id);
    let is_keyed = matches!(owner, Owner::There(_));
    let is_outdated = are_routes_outdated(state, store) && (is_keyed || overtakes());
    if is_outdated || (is_keyed && ownership::new_peers::must_wait(&mut broker.storage.state, key, conn)) {
        // This route may have skipped earlier messages. It starts again when the routes have been planned.
        return Err(No::Later);
    }
    let state = &broker.storage.state;
    let owners = state.stores[key].expect_queue().routes.owners.as_ref().filter(|_| owner == Owner::Any);
    if owners.is_some_and(|it| state.now.mono < it.unkeyed_paused_until) {
        return Err(No::Later);
    }
    if ownership::is_kept_from_routes(broker, key, id, owner) {
        let state = &broker.storage.state;
        return Err(if ownership::holds_up_queue(state, &state.stores[key], id) {
            No::Later
        } else {
            No::Never
        });
    }
    let priority = priority_of(&mut broker.storage.state, key, conn, (id, owner))?;
    check_one_way(&mut broker.storage.state, key, conn, (id, owner)).inspect_err(|_| {
        if matches!(owner, Owner::There(_)) {
            route_history::note_skipped(&mut broker.storage.state, key, id, conn);
        }
    })?;
    if let Owner::There(owner) = owner {
        return match route_history::check_crossing(&mut broker.storage, key, id, conn, owner) {
            Ok(()) => Ok(priority),
            Err(Wait::Key) => Err(No::Never),
            Err(Wait::Queue) => Err(No::Later),
        };
    }
    let (state, consumers) = (&broker.storage.state, &broker.clients.consumers);
    if waits_for_group(state, &state.stores[key], consumers, id, None) {
        Err(No::Never)
    } else {
        Ok(priority)
    }
}

/// Whether links or consumers have changed since the routes of a queue were planned.
fn are_routes_outdated(State { federation, .. }: &State, queue: &Store) -> bool {
    federation
        .routing
        .network
        .as_ref()
        .is_some_and(|network| network.topology() != federation.routing.topology)
        || federation.routing.demand.is_unplanned(&queue.name)
}

/// Refuses all ways but one for messages that must stay together: those of a group, and those of a queue that keeps its order.
/// Of equal ways the first name counts; groups are spread over them.
fn check_one_way(
    state: &mut State,
    key: StoreKey,
    conn: crate::ConnId,
    (id, owner): (EventId, Owner),
) -> Result<(), No> {
    let (queue, body) = (state.stores[key].expect_queue(), state.stores[key].log[id].event().body);
    let group = match state.bodies.get(body) {
        _ if queue.routes.all.len() < 2 => return Ok(()),
        _ if queue.routes.assignment().is_some_and(|it| it.is_exclusive()) => None,
        _ if queue.is_exclusive() || queue.settings.forwarding.divert != Divert::WhenFull => None,
        None if state.bodies.sight(body) == Sight::Away => return Err(No::Unread),
        // Groups of one bucket have one trail, and would recall each other from different routes.
        message if matches!(owner, Owner::There(_)) => message.and_then(bucket_of).map(u64::from),
        message => match message.and_then(group_number) {
            None => return Ok(()),
            group => group,
        },
    };
    let ways = state.federation.peers.links.values().filter_map(|link| {
        let route = queue.routes.all.iter().find(|route| link.neighbour_name() == Some(&*route.to))?;
        Some((Arc::clone(&route.to), link.conn?))
    });
    let ways: Vec<_> = ways.collect();
    let ranks = ways.into_iter().filter_map(|(to, conn)| {
        let spread = group.map(|group| to.bytes().fold(group, |hash, byte| mix(hash ^ u64::from(byte))));
        Some((Reverse(priority_of(state, key, conn, (id, owner)).ok()?), spread, to))
    });
    let best = ranks.min().map(|(.., to)| to);
    let own = state.federation.peers.of_conn(conn).and_then(|link| link.neighbour_name());
    if best.as_deref() == own { Ok(()) } else { Err(No::Never) }
}

/// How good the way over a link is for a message: that to the best of the brokers that want it.
fn priority_of(
    state: &mut State,
    key: StoreKey,
    conn: crate::ConnId,
    (id, owner): (EventId, Owner),
) -> Result<i32, No> {
    let link = state.federation.peers.of_conn(conn).map(|link| Arc::clone(&link.name)).ok_or(No::Never)?;
    let store = state.stores.get(key).ok_or(No::Never)?;
    let event = &store.log.get(id).ok_or(No::Never)?.event();
    let demand = &store.queue().ok_or(No::Never)?.routes.demand;
    let is_selective = demand.iter().any(|demand| !demand.selectors.is_empty());
    let groups = store.queue().map(|queue| &queue.groups).filter(|groups| !groups.is_empty());
    if (is_selective || groups.is_some()) && matches!(state.bodies.sight(event.body), Sight::Away) {
        return Err(No::Unread);
    }
    let message = state.bodies.get(event.body);
    let matches = |demand: &&RemoteConsumers| {
        let view = || message.map(|message| View::new(message, event));
        demand.selectors.is_empty()
            || view().is_some_and(|view| {
                demand.selectors.iter().any(|selector| state.turn.passes(selector, &view))
            })
    };
    let leads_over = |demand: &&RemoteConsumers| demand.always_over.as_ref().is_none_or(|over| *over == link);
    let transit = event.extra.as_ref().and_then(|extra| extra.transit.as_ref());
    // Only the few messages with further facts can stay.
    let barred = event.extra.as_ref().into_iter().flat_map(|_| demand.iter());
    let barred: SmallVec<BrokerId, 4> = barred
        .filter(|demand| unforwarded::stays(state, store, event, demand).is_some())
        .map(|demand| demand.broker)
        .collect();
    let passed = transit.map_or(&[][..], |transit| &transit.path);
    let of = Key::Queue(Arc::clone(&store.name));
    let network = state.federation.routing.network.as_mut().ok_or(No::Never)?;
    let ways = demand
        .iter()
        .filter(|demand| !barred.contains(&demand.broker))
        .filter(|demand| !matches!(owner, Owner::There(owner) if owner != demand.broker))
        .filter(leads_over)
        .filter(matches)
        .filter_map(|demand| {
            network.way(&link, demand.broker, passed, Some(&of)).ok().map(|way| way.priority)
        });
    ways.max().ok_or(No::Never)
}

/// How many more messages a route takes now.
pub(crate) fn window_of_route(state: &State, route: &crate::client::consumer::Consumer) -> u64 {
    let link = state.federation.peers.of_conn(route.conn);
    let window = if link.is_some_and(|link| link.is_draining) { 0 } else { route.window(u32::MAX) };
    // Until the first echo, only the count bounds what is in flight.
    let has_window =
        |link: &Link| pacing::is_elastic(link) && link.line.is_some_and(|it| it.round_trip_ms.is_some());
    let link = link.filter(|link| link.settings.credit_mode == CreditMode::Store && !has_window(link));
    let (Some(link), Some(flow)) =
        (link, route.flow.and_then(|flow| state.federation.flows.outflows.get(&flow)))
    else {
        return window;
    };
    // The neighbour gives credit for what it has stored: only what it has not confirmed counts.
    window.min(u64::from(link.settings.prefetch).saturating_sub(flow.given.len() as u64))
}

/// Whether a queue's messages from neighbours wait for a route that is not open, and so count against `prefetch` (NET-408).
/// A refusal may last. They don't count then if that could starve the consumers of other messages.
pub(crate) fn awaits_route(broker: &Broker, key: StoreKey) -> bool {
    let mut is_refused = false;
    for flow in broker.storage.state.federation.flows.outflows.of_queue(key) {
        match flow.attachment.map(|attachment| attachment.open) {
            Some(Some((_, route))) if pacing::is_awaited(&broker.clients.consumers[route]) => return true,
            Some(Some(_)) => {}
            _ if flow.refused.is_some() => is_refused = true,
            Some(None) => return true,
            None => {}
        }
    }
    is_refused && !is_divided(broker, key)
}

/// Whether selectors, joins or groups divide a queue's messages among the consumers of several brokers.
fn is_divided(broker: &Broker, key: StoreKey) -> bool {
    let Queue { routes, rings, .. } = broker.storage.state.stores[key].expect_queue();
    routes.demand.len() + usize::from(!rings.is_empty()) > 1
        && (routes.demand.iter().any(RemoteConsumers::is_picky)
            || routes.assignment().is_some_and(|it| it.has_remote_owners() && !it.is_exclusive())
            || rings.all().any(|consumer| broker.clients.consumers[consumer].filter.is_some()))
}
