//! Routes of queues for operators: which way messages take, and why some stay.

use crate::access::Subject;
use crate::admin::{NetworkRequest, Response, RestingView, RouteView};
use crate::engine::Engine;
use crate::link::flow::Outflow;
use crate::link::peer::connect::Link;
use crate::link::routing::no_route::WAY_QUEUE;
use crate::queue::Queue;
use crate::queue::stays::Stays;
use crate::state::State;
use crate::store::Store;
use crate::store::event_log::Hold;
use postroad_model::id::{BrokerId, StoreKey};
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_network::{Key, NoWay, Way};
use postroad_resolver::{Explanation, Intent, Place};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Messages that one request looks at, at most.
const LOOKS: usize = 100_000;

impl Engine {
    pub(super) fn answer_network(
        &mut self,
        reply: u64,
        request: NetworkRequest,
    ) -> Result<Option<Response>, Refusal> {
        Ok(Some(match request {
            NetworkRequest::Topology => self.broker.storage.state.show_network(),
            NetworkRequest::Demand => self.state().list_demand(),
            NetworkRequest::Routes { queue, passed } => self.show_routes(&queue, &passed)?,
            NetworkRequest::Resting => self.broker.storage.state.list_resting(),
            NetworkRequest::Retire(order) => return self.retire(reply, *order).map(|()| None),
        }))
    }

    /// How an address is resolved (EXP-1). For a queue that other brokers want, also over which links its messages go.
    pub(super) fn explained(&mut self, written: &str, intent: Intent) -> Result<Explanation, Refusal> {
        let mut explanation = self.state().explain_address(written, intent)?;
        self.explain_routes(&mut explanation);
        Ok(explanation)
    }

    fn explain_routes(&mut self, explanation: &mut Explanation) {
        let (Intent::Put | Intent::Arrive, Ok(Place::Queue(name))) =
            (explanation.intent, &explanation.result)
        else {
            return;
        };
        let Some(&key) = self.state().queues.get(name.as_str()) else { return };
        let Some(queue) = self.state().store(key).and_then(Store::queue) else { return };
        if queue.routes.demand.is_empty() {
            return;
        }
        let here = if queue.rings.is_empty() { "no consumer is here" } else { "consumers here come first" };
        let routes = self.routes_of(key, &[]).into_iter().map(|route| route.to_string());
        explanation.notes = std::iter::once(here.to_owned()).chain(routes).collect();
    }

    /// Links that a queue's messages take that have passed these brokers.
    fn show_routes(&mut self, queue: &str, passed: &[String]) -> Result<Response, Refusal> {
        let Some(&key) = self.state().queues.get(queue) else {
            let text =
                format!("there is no queue '{}' on broker {}", shorten(queue), self.state().settings.name);
            return Err(Refusal::new(Code::UnknownQueue, shorten(queue), text));
        };
        let mut ids = Vec::new();
        for name in passed {
            let network = self.broker.storage.state.links.network.as_mut();
            let Some(id) = network.and_then(|network| network.broker(name)) else {
                let text = format!("no links lead to a broker named '{}'", shorten(name));
                return Err(Refusal::new(Code::UnknownBroker, shorten(name), text));
            };
            ids.push(id);
        }
        Ok(Response::Routes { items: self.routes_of(key, &ids) })
    }

    fn routes_of(&mut self, queue: StoreKey, passed: &[BrokerId]) -> Vec<RouteView> {
        let links: Vec<_> = self.state().links.names.values().copied().collect();
        let mut routes = Vec::new();
        for key in links {
            let Some(link) = self.state().links.table.get(&key) else { continue };
            let (name, conn) = (Arc::clone(&link.name), link.conn);
            let mut route = RouteView {
                link: name.to_string(),
                state: "closed",
                reason: String::new(),
                to: None,
                hops: None,
                cost: None,
                priority: None,
                window: 0,
            };
            if let Some(reason) = closed(link).or_else(|| self.state().withheld(queue, link)) {
                route.reason = reason;
                routes.push(route);
                continue;
            }
            match self.broker.storage.state.best_way(queue, &name, passed) {
                Ok((to, way)) => {
                    route.to = Some(to);
                    (route.hops, route.cost, route.priority) =
                        (Some(way.hops), Some(way.cost), Some(way.priority));
                    let open = self.state().route_consumers(queue).into_iter();
                    let mut open = open.filter_map(|consumer| self.broker.clients.consumers.get(consumer));
                    match open.find(|consumer| Some(consumer.conn) == conn) {
                        Some(consumer) => {
                            route.window = consumer.window(u32::MAX);
                            route.state = if route.window > 0 { "open" } else { "full" };
                        }
                        None => route.reason = self.state().why_no_flow(queue, key),
                    }
                }
                Err(no) => route.reason = why(no).to_owned(),
            }
            routes.push(route);
        }
        routes.sort_by_key(|route| Reverse(route.priority));
        routes
    }
}

impl State {
    /// The best way over a link to a broker that wants the queue's messages, and that broker's name.
    fn best_way(&mut self, queue: StoreKey, link: &str, passed: &[BrokerId]) -> Result<(String, Way), NoWay> {
        let Some(store) = self.store(queue) else { return Err(NoWay::Unlinked) };
        let (of, wanted) =
            (Key::Queue(Arc::clone(&store.name)), store.queue().map(wanted_by).unwrap_or_default());
        let Some(network) = self.links.network.as_mut() else { return Err(NoWay::Down) };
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
    fn withheld(&self, queue: StoreKey, link: &Link) -> Option<String> {
        let subject = Subject::Queue(self.store(queue)?.name.to_string());
        let user = link.acts_as().unwrap_or_default();
        (!self.may_get(link, &subject))
            .then(|| format!("its user '{user}' lacks the right 'receive' for the queue"))
    }

    /// Why the neighbour of a link takes nothing of a queue, though it could.
    fn why_no_flow(&self, queue: StoreKey, link: crate::link::LinkKey) -> String {
        let to = self.links.table.get(&link).and_then(Link::neighbour_name).unwrap_or_default();
        let flow = self.links.flow_of(queue, to).and_then(|flow| self.links.outflows.get(&flow));
        match flow {
            Some(flow) if flow.line.is_some_and(|line| line.open.is_some()) => {
                "another link to this neighbour is used".to_owned()
            }
            Some(flow) if flow.refused.is_some() => {
                flow.refused.as_ref().map_or_else(String::new, |refused| refused.reason.clone())
            }
            _ => "the neighbour has not answered yet".to_owned(),
        }
    }

    /// Messages that wait here though other brokers want them: no consumer here takes them, and no route admits them.
    fn list_resting(&mut self) -> Response {
        let is_public = |key: &&StoreKey| self.store(**key).is_some_and(Store::is_public_queue);
        let queues: Vec<StoreKey> = self.queues.values().filter(is_public).copied().collect();
        let mut looks = LOOKS;
        let mut items: Vec<_> =
            queues.into_iter().flat_map(|key| self.resting_views(key, &mut looks)).collect();
        items.extend(self.queues.values().filter_map(|key| self.waiting_view(*key)));
        Response::Resting { items }
    }

    /// Messages for a neighbour that no link takes now.
    fn waiting_view(&self, key: StoreKey) -> Option<RestingView> {
        let store = self.store(key).filter(|store| store.is_transmission() && store.log.len() > 0)?;
        if let Some(to) = store.name.strip_prefix(WAY_QUEUE) {
            let reason = format!("no way to broker '{to}' leads on from here");
            return Some(RestingView { queue: store.name.to_string(), messages: store.log.len(), reason });
        }
        if let Some(broker) =
            crate::topic::kept::kept_for(&store.name).filter(|id| self.topics.receipts.is_away(*id))
        {
            let name = self.links.rosters.name_of(broker);
            let reason = format!(
                "broker '{name}' has durable subscribers and is away. If it is gone for good: 'postroad broker retire {name}'"
            );
            return Some(RestingView {
                queue: format!("publications for {name}"),
                messages: store.log.len(),
                reason,
            });
        }
        if store.name.starts_with('$') && self.join_of(key).is_none() {
            // Reports wait there for the broker itself.
            return None;
        }
        let flows = self.links.outflows.of_queue(key);
        let in_doubt = flows.filter(|flow| flow.line.is_none()).map(|flow| flow.given.len() as u64).sum();
        let is_attached = |flow: &Outflow| flow.line.is_some_and(|line| line.open.is_some());
        let mut flows = self.links.outflows.of_queue(key);
        let is_served = flows.any(|flow| self.is_own_flow(flow) && is_attached(flow));
        let messages = if is_served { in_doubt } else { store.log.len() };
        if messages == 0 {
            return None;
        }
        let queue = match self.join_of(key).and_then(|join| self.joins.get(&join)) {
            Some(join) => format!("join {}", join.name),
            None => store.name.to_string(),
        };
        let refused = self.links.outflows.of_queue(key).find_map(|flow| flow.refused.as_ref());
        let reason = match refused {
            Some(refused) => format!("the neighbour refuses them: {}", refused.reason),
            None => match self.links_serving(key) {
                links if links.is_empty() => "no link serves this transmission queue".to_owned(),
                links => links.join("; "),
            },
        };
        Some(RestingView { queue, messages, reason })
    }

    fn resting_views(&mut self, key: StoreKey, looks: &mut usize) -> Vec<RestingView> {
        let store = &self.stores[key];
        let Some(queue) =
            store.queue().filter(|queue| queue.rings.is_empty() && !queue.routes.demand.is_empty())
        else {
            return Vec::new();
        };
        let name = store.name.to_string();
        // Most messages have passed the same brokers.
        let (mut by_path, mut staying) =
            (BTreeMap::<Vec<BrokerId>, u64>::new(), BTreeMap::<Stays, u64>::new());
        for entry in store.log.from(0).take(*looks) {
            *looks -= 1;
            let transit = entry.event.extra.as_ref().and_then(|extra| extra.transit.as_ref());
            // `None` is the least: one broker that may get it is enough.
            let stays =
                queue.routes.demand.iter().map(|demand| self.stays(store, &entry.event, demand)).min();
            match (entry.hold, stays.flatten()) {
                (Hold::Ready, Some(stays)) => *staying.entry(stays).or_default() += 1,
                (Hold::Ready, None) => {
                    *by_path
                        .entry(transit.map_or_else(Vec::new, |transit| transit.path.clone()))
                        .or_default() += 1;
                }
                _ => {}
            }
        }
        let links: Vec<Arc<str>> = self.links.names.keys().cloned().collect();
        let (mut messages, mut reason) = (0, NoWay::Down);
        for (path, count) in by_path {
            let refused: Option<Vec<NoWay>> =
                links.iter().map(|link| self.best_way(key, link, &path).err()).collect();
            if let Some(refused) = refused {
                messages += count;
                reason = refused.into_iter().max().unwrap_or(reason).max(reason);
            }
        }
        let all = [(why(reason), messages)]
            .into_iter()
            .chain(staying.into_iter().map(|(stays, count)| (stays.reason(), count)));
        let view = |(reason, messages): (&str, u64)| RestingView {
            queue: name.clone(),
            messages,
            reason: reason.to_owned(),
        };
        all.filter(|(_, messages)| *messages > 0).map(view).collect()
    }
}

fn wanted_by(queue: &Queue) -> Vec<BrokerId> {
    queue.routes.demand.iter().map(|demand| demand.broker).collect()
}

/// Why a link carries nothing from here.
fn closed(link: &Link) -> Option<String> {
    if link.conn.is_none() {
        return Some(format!("{}: {}", link.phase.as_str(), link.reason));
    }
    (!link.sends()).then(|| "messages only come over it".to_owned())
}

const fn why(no: NoWay) -> &'static str {
    match no {
        NoWay::Down => "it is not up at both ends",
        NoWay::Unlinked => "no way leads from there to a consumer",
        NoWay::Filtered => "the filters of a link stop the queue",
        NoWay::Passed => "every way leads back through a broker that the messages have passed",
        NoWay::TooFar => "the hop limits of the links are too low",
    }
}
