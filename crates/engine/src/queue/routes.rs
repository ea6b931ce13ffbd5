//! Routes of a queue: over which link a message goes that no consumer here takes.
//!
//! Each route with window names the first message that it admits; the best message goes, over the route with the highest
//! priority for the brokers that this message has passed, and of equals over the one whose turn it is. That is all: a full
//! route names nothing, so others take its messages; when it has room again, it is the best one again.
//!
//! Routes over links without `hop_priority` are as good as consumers here, and take turns with them.

use crate::broker::Broker;
use crate::command::ConsumerKey;
use crate::link::Links;
use crate::message::bodies::Sight;
use crate::queue::dispatch::{Choice, Found};
use crate::queue::groups::group_number;
use crate::scheduler::mix;
use crate::state::State;
use crate::store::Store;
use crate::view::View;
use postroad_model::definition::CreditMode;
use postroad_model::id::{BrokerId, EventId, StoreKey};
use postroad_model::settings::Divert;
use postroad_network::Key;
use postroad_selector::Selector;
use smallvec::SmallVec;
use std::cmp::Reverse;
use std::sync::Arc;

/// The share of one consumer, or of one broker.
pub(crate) const SHARE: u64 = 1_000;
/// How far a turn of this share moves a route back.
const TURN: u64 = 1_000_000_000;

/// A broker with consumers for a queue.
#[derive(Clone, Debug)]
pub(crate) struct RemoteConsumers {
    /// The broker.
    pub(crate) broker: BrokerId,
    /// Only messages that match one of these; none: any message.
    pub(crate) selectors: Vec<Selector>,
    /// The joins that fill the queue there.
    pub(crate) copies: Vec<Arc<str>>,
    /// The queue always goes over this link to the neighbour, whether or not somebody consumes there.
    pub(crate) always_over: Option<Arc<str>>,
}

/// The way to a neighbour that leads to consumers.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    /// The neighbour. Routes are in the order of these names.
    pub(crate) to: Arc<str>,
    /// Its place among the consumers, once the neighbour has answered.
    pub(crate) consumer: Option<ConsumerKey>,
    /// Its share among equals.
    pub(crate) share: u64,
    /// True if it counts as much as a consumer here.
    pub(crate) is_equal: bool,
    /// Its next turn.
    turn: u64,
}

/// The routes of a queue, and where they lead.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    all: Vec<Route>,
    /// Other brokers that have consumers.
    pub(crate) demand: Vec<RemoteConsumers>,
    /// Some routes are as good as consumers here.
    pub(crate) compete: bool,
    /// The next turn of the consumers here.
    turn_here: u64,
    /// The latest turn of anybody.
    turn: u64,
}

impl Routes {
    /// Whether no other broker has to do with the queue.
    pub(crate) fn is_empty(&self) -> bool {
        self.are_closed() && self.demand.is_empty() && !self.compete
    }

    /// Other brokers with consumers. Those that get everything without any are none.
    pub(crate) fn consuming(&self) -> impl Iterator<Item = &RemoteConsumers> {
        self.demand.iter().filter(|demand| demand.always_over.is_none())
    }

    /// The routes whose neighbours take messages.
    pub(crate) fn open(&self) -> impl Iterator<Item = ConsumerKey> + '_ {
        self.all.iter().filter_map(|route| route.consumer)
    }

    /// Whether no neighbour takes messages.
    pub(crate) fn are_closed(&self) -> bool {
        self.open().next().is_none()
    }

    /// A neighbour takes messages.
    pub(crate) fn attach(&mut self, to: &Arc<str>, consumer: ConsumerKey) {
        self.route_to(to).consumer = Some(consumer);
    }

    /// A neighbour takes no more.
    pub(crate) fn detach(&mut self, consumer: ConsumerKey) {
        let left = self.all.iter_mut().find(|route| route.consumer == Some(consumer));
        if let Some(route) = left {
            route.consumer = None;
        }
    }

    /// Which share each neighbour has, and whether it is as good as a consumer here.
    pub(crate) fn plan(&mut self, shares: &[(Arc<str>, u64, bool)]) {
        self.all.retain(|route| route.consumer.is_some() || shares.iter().any(|(to, ..)| *to == route.to));
        for (to, share, is_equal) in shares {
            let route = self.route_to(to);
            (route.share, route.is_equal) = (*share, *is_equal);
        }
        self.compete = shares.iter().any(|(.., is_equal)| *is_equal);
    }

    fn route_to(&mut self, to: &Arc<str>) -> &mut Route {
        let at = self.all.binary_search_by(|route| route.to.cmp(to)).unwrap_or_else(|at| {
            let to = Arc::clone(to);
            self.all.insert(at, Route { to, consumer: None, share: SHARE, is_equal: false, turn: 0 });
            at
        });
        &mut self.all[at]
    }

    /// Consumers here had a turn of their own, so many of them.
    fn served_here(&mut self, consumers: u64) {
        self.turn = self.turn.max(self.turn_here);
        self.turn_here = self.turn + TURN / (consumers.max(1) * SHARE);
    }

    fn served(&mut self, consumer: ConsumerKey) {
        let Some(route) = self.all.iter_mut().find(|route| route.consumer == Some(consumer)) else { return };
        self.turn = self.turn.max(route.turn);
        route.turn = self.turn + TURN / route.share.max(1);
    }
}

/// Why a route does not take a message.
enum No {
    /// Never, as links and consumers are now.
    Never,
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

impl Broker {
    /// The next message for a route, and the route.
    pub(crate) fn choose_route(&mut self, key: StoreKey, tries: &mut usize) -> Found {
        match self.best_route(key, tries, |_| true) {
            Ok(Some((offer, _))) if self.must_wait(key, offer) => Found::Nothing,
            Ok(Some((offer, route))) => self.take_route(key, offer, route),
            Ok(None) => Found::Nothing,
            Err(unread) => Found::Unread(unread),
        }
    }

    /// The next message and who gets it, where some routes are as good as the consumers here.
    pub(crate) fn choose_among_all(&mut self, key: StoreKey, tries: &mut usize) -> Found {
        let here = match self.choose(key, tries, true) {
            Found::Choice(choice) => Some(choice),
            Found::Nothing => None,
            unread @ Found::Unread(_) => return unread,
        };
        let away = match self.best_route(key, tries, |route| route.is_equal) {
            Ok(away) => away,
            Err(unread) => return Found::Unread(unread),
        };
        let queue = self.storage.state.stores[key].expect_queue_mut();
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
                    self.take_route(key, offer, route)
                }
            }
            (Some(here), None) => Found::Choice(here),
            (None, Some((offer, route))) => self.take_route(key, offer, route),
            (None, None) => self.choose_route(key, tries),
        }
    }

    fn take_route(&mut self, key: StoreKey, offer: Offer, consumer: ConsumerKey) -> Found {
        if let Some(queue) = self.storage.state.store_mut(key).and_then(Store::queue_mut) {
            queue.routes.served(consumer);
        }
        Found::Choice(Choice { consumer, event: offer.event, level: offer.level.0, turn: None })
    }

    /// The best offer to one of these routes; `Err` with a message that must be read before it can be told.
    fn best_route(
        &mut self,
        key: StoreKey,
        tries: &mut usize,
        among: impl Fn(&Route) -> bool,
    ) -> Result<Option<(Offer, ConsumerKey)>, EventId> {
        let queue = self.storage.state.stores[key].expect_queue();
        let latest = queue.routes.turn;
        let routes: Vec<(ConsumerKey, u64)> = queue
            .routes
            .all
            .iter()
            .filter(|route| among(route))
            .filter_map(|route| Some((route.consumer?, route.turn.max(latest))))
            .collect();
        let mut best: Option<(Offer, ConsumerKey)> = None;
        for (route, turn) in routes {
            let state = self.clients.consumers.get(route);
            if state.is_none_or(|consumer| self.storage.state.links.window_of(consumer) == 0) {
                continue;
            }
            if let Some((level, event, priority)) = self.route_offer(key, route, tries)? {
                let offer = Offer { level: Reverse(level), event, priority: Reverse(priority), turn };
                if best.is_none_or(|(best, _)| offer < best) {
                    best = Some((offer, route));
                }
            }
            if *tries == 0 {
                return Ok(None);
            }
        }
        Ok(best)
    }

    /// Whether a message waits for a better way that is full, because its queue is not to be diverted.
    fn must_wait(&mut self, key: StoreKey, offer: Offer) -> bool {
        let queue = self.storage.state.stores[key].expect_queue();
        if queue.settings.forwarding.divert == Divert::WhenFull && !queue.settings.exclusive {
            return false;
        }
        if !queue.rings.is_empty() {
            return true;
        }
        let links = self.storage.state.links.table.values();
        let conns: Vec<_> = links.filter_map(|link| link.conn).collect();
        let mut ways = conns.into_iter();
        ways.any(|conn| {
            let way = self.storage.state.priority_of(key, conn, offer.event);
            way.is_ok_and(|priority| priority > offer.priority.0)
        })
    }

    /// Whether a consumer here has the group of a message, and wants it.
    fn waits_for_its_group(&self, key: StoreKey, id: EventId) -> bool {
        let (state, store) = (&self.storage.state, &self.storage.state.stores[key]);
        let groups = Some(&store.expect_queue().groups).filter(|groups| !groups.is_empty());
        let owner = groups.and_then(|groups| groups.owner(state.bodies.get(store.log.get(id)?.event.body)?));
        owner.is_some_and(|owner| self.consumer_wants(owner, key, id))
    }

    /// The first message that a route admits, with its priority; `Err` with one that must be read before it can be told.
    fn route_offer(
        &mut self,
        key: StoreKey,
        route: ConsumerKey,
        tries: &mut usize,
    ) -> Result<Option<(u8, EventId, i32)>, EventId> {
        loop {
            let consumer = &self.clients.consumers[route];
            let queue = self.storage.state.store(key).and_then(Store::queue);
            let Some((level, id)) = queue.and_then(|queue| queue.ready.after(consumer.scanned)) else {
                return Ok(None);
            };
            if *tries == 0 {
                return Ok(None);
            }
            *tries -= 1;
            let state = &mut self.storage.state;
            let way = state.priority_of(key, consumer.conn, id);
            match way.and_then(|priority| state.check_one_way(key, consumer.conn, id).map(|()| priority)) {
                Ok(priority) if !self.waits_for_its_group(key, id) => return Ok(Some((level, id, priority))),
                Err(No::Unread) => return Err(id),
                _ if self.storage.state.turn.have_looked_enough() => *tries = 0,
                _ => {}
            }
            if let Some(consumer) = self.clients.consumers.get_mut(route) {
                consumer.scanned[usize::from(level)] = id;
            }
        }
    }
}

impl Links {
    /// How many more messages a route takes now.
    pub(crate) fn window_of(&self, route: &crate::client::consumer::Consumer) -> u64 {
        let link = self.of_conn(route.conn);
        let window = if link.is_some_and(|link| link.is_draining) { 0 } else { route.window(u32::MAX) };
        let link = link.filter(|link| link.settings.credit_mode == CreditMode::Store);
        let (Some(link), Some(flow)) = (link, route.flow.and_then(|flow| self.outflows.get(&flow))) else {
            return window;
        };
        // The neighbour gives credit for what it has stored: only what it has not confirmed counts.
        window.min(u64::from(link.settings.prefetch).saturating_sub(flow.given.len() as u64))
    }
}

impl State {
    /// Refuses all ways but one for messages that must stay together: those of a group, and those of a queue that keeps its order.
    /// Of equal ways the first name counts; groups are spread over them.
    fn check_one_way(&mut self, key: StoreKey, conn: crate::ConnId, id: EventId) -> Result<(), No> {
        let (queue, body) = (self.stores[key].expect_queue(), self.stores[key].log[id].event.body);
        let group = match self.bodies.get(body) {
            _ if queue.routes.all.len() < 2 => return Ok(()),
            _ if queue.settings.exclusive || queue.settings.forwarding.divert != Divert::WhenFull => None,
            None if self.bodies.sight(body) == Sight::Away => return Err(No::Unread),
            message => match message.and_then(group_number) {
                None => return Ok(()),
                group => group,
            },
        };
        let ways = self.links.table.values().filter_map(|link| {
            let route = queue.routes.all.iter().find(|route| link.neighbour_name() == Some(&*route.to))?;
            Some((Arc::clone(&route.to), link.conn?))
        });
        let ways: Vec<_> = ways.collect();
        let ranks = ways.into_iter().filter_map(|(to, conn)| {
            let spread = group.map(|group| to.bytes().fold(group, |hash, byte| mix(hash ^ u64::from(byte))));
            Some((Reverse(self.priority_of(key, conn, id).ok()?), spread, to))
        });
        let best = ranks.min().map(|(.., to)| to);
        let own = self.links.of_conn(conn).and_then(|link| link.neighbour_name());
        if best.as_deref() == own { Ok(()) } else { Err(No::Never) }
    }

    /// How good the way over a link is for a message: that to the best of the brokers that want it.
    fn priority_of(&mut self, key: StoreKey, conn: crate::ConnId, id: EventId) -> Result<i32, No> {
        let link = self.links.of_conn(conn).map(|link| Arc::clone(&link.name)).ok_or(No::Never)?;
        let store = self.stores.get(key).ok_or(No::Never)?;
        let event = &store.log.get(id).ok_or(No::Never)?.event;
        let demand = &store.queue().ok_or(No::Never)?.routes.demand;
        let is_selective = demand.iter().any(|demand| !demand.selectors.is_empty());
        let groups = store.queue().map(|queue| &queue.groups).filter(|groups| !groups.is_empty());
        if (is_selective || groups.is_some()) && matches!(self.bodies.sight(event.body), Sight::Away) {
            return Err(No::Unread);
        }
        let message = self.bodies.get(event.body);
        let matches = |demand: &&RemoteConsumers| {
            let view = || message.map(|message| View { message, event });
            demand.selectors.is_empty()
                || view().is_some_and(|view| {
                    demand.selectors.iter().any(|selector| self.turn.passes(selector, &view))
                })
        };
        let leads_over =
            |demand: &&RemoteConsumers| demand.always_over.as_ref().is_none_or(|over| *over == link);
        let transit = event.extra.as_ref().and_then(|extra| extra.transit.as_ref());
        // Only the few messages with further facts can stay.
        let barred = event.extra.as_ref().into_iter().flat_map(|_| demand.iter());
        let barred: SmallVec<[BrokerId; 4]> = barred
            .filter(|demand| self.stays(store, event, demand).is_some())
            .map(|demand| demand.broker)
            .collect();
        let passed = transit.map_or(&[][..], |transit| &transit.path);
        let of = Key::Queue(Arc::clone(&store.name));
        let network = self.links.network.as_mut().ok_or(No::Never)?;
        let ways = demand
            .iter()
            .filter(|demand| !barred.contains(&demand.broker))
            .filter(leads_over)
            .filter(matches)
            .filter_map(|demand| {
                network.way(&link, demand.broker, passed, Some(&of)).ok().map(|way| way.priority)
            });
        ways.max().ok_or(No::Never)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(index: u32) -> ConsumerKey {
        ConsumerKey { index, generation: 0 }
    }

    /// How often each of some routes is served in so many turns, if all always have window.
    fn served(shares: &[u64], turns: u64) -> Vec<u64> {
        let mut routes = Routes::default();
        let names: Vec<Arc<str>> = (0..shares.len()).map(|n| Arc::from(format!("b{n}"))).collect();
        let plan: Vec<_> =
            names.iter().zip(shares).map(|(name, share)| (Arc::clone(name), *share, false)).collect();
        routes.plan(&plan);
        (0..).zip(&names).for_each(|(index, name)| routes.attach(name, key(index)));
        let mut count = vec![0; shares.len()];
        for _ in 0..turns {
            let latest = routes.turn;
            let next = routes.all.iter().enumerate().min_by_key(|(at, route)| (route.turn.max(latest), *at));
            let (at, _) = next.unwrap();
            count[at] += 1;
            routes.served(key(u32::try_from(at).unwrap()));
        }
        count
    }

    #[test]
    fn equal_routes_have_equal_shares_and_others_what_they_weigh() {
        for routes in 1..8 {
            for turns in 0..50 {
                let count = served(&vec![SHARE; routes], turns);
                assert!(count.iter().max().unwrap() - count.iter().min().unwrap() <= 1, "{count:?}");
            }
        }
        for (shares, turns) in [([1, 2, 3], 60), ([1, 1, 8], 100), ([5, 7, 11], 92)] {
            let count = served(&shares.map(|share| share * SHARE), turns);
            let all: u64 = shares.iter().sum();
            for (count, share) in count.iter().zip(shares) {
                assert!(count.abs_diff(turns * share / all) <= 1, "{shares:?} {turns}: {count:?}");
            }
        }
    }
}
