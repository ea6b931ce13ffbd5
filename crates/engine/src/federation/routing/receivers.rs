//! The receivers of a message on one leg of a trace (EXP-3). For a queue they follow the rules of `selection`.

use crate::admin::{Arrival, Leg, Onward, Receiver};
use crate::broker::Broker;
use crate::federation::publication::{channel_mode, forward};
use crate::federation::routing::plan::Outlet;
use crate::federation::routing::{network_views, plan, route_views};
use crate::join::Join;
use crate::state::State;
use crate::store::Store;
use crate::topic::settings;
use postroad_model::address::{Address, Kind};
use postroad_model::settings::Divert;
use postroad_network::ownership::WHOLE_QUEUE;
use postroad_resolver::{Ask, Explanation, Intent, Place};
use std::collections::BTreeSet;

/// The resolution of an address for a message that arrives in this way.
pub(super) fn resolve(state: &State, address: &Address, arrival: Arrival) -> Explanation {
    let intent = if arrival == Arrival::Local { Intent::Put } else { Intent::Arrive };
    let mut ask = Ask::new(address, intent);
    if arrival == Arrival::Addressed {
        ask.broker = Some(&state.settings.name);
    }
    let mut explanation = network_views::explain_asked(state, &ask);
    // Peers send these to the name itself, whatever else it means here.
    let place = match arrival {
        Arrival::Local | Arrival::Addressed => return explanation,
        Arrival::Forwarded => Place::Queue(address.name.clone()),
        Arrival::Published => {
            let topic = state.federation.publications.local.inward(&address.name).to_string();
            if enters_channel(state, &topic) { Place::Channel(topic) } else { Place::Topic(topic) }
        }
    };
    (explanation.steps, explanation.result) = (Vec::new(), Ok(place));
    explanation
}

/// Whether the publications of other brokers are stored in the channel of a topic.
pub(crate) fn enters_channel(state: &State, topic: &str) -> bool {
    state.channels.get(topic).is_some_and(|key| channel_mode::takes_publications(state, &state.stores[*key]))
}

/// The next leg of an event that a hidden join takes to the subscribers behind a neighbour.
///
/// # Errors
/// The reason why the join leaves the event out.
pub(crate) fn to_subscribers(
    state: &State,
    join: &Join,
    (neighbour, topic): (&str, &str),
    leg: &Leg,
) -> Result<Onward, &'static str> {
    let onward = |kind, name: String, leg| Onward {
        broker: neighbour.to_owned(),
        address: Address { name, kind: Some(kind), ..Address::default() }.to_string(),
        leg,
    };
    let leaving = |arrival| leg.leaving(&state.settings.name, arrival);
    if leg.passed.iter().any(|broker| broker == neighbour) {
        return Err("the message has already passed that broker");
    }
    if state.fanout.log != Some(join.source) {
        let most = state.store(join.source).and_then(Store::channel).map(|it| it.settings.interest_hops());
        if leg.interest_hops >= most.map_or(0, u32::from) {
            return Err("the channel does not relay the events of peers any further");
        }
        let leg = Leg { interest_hops: leg.interest_hops + 1, ..leaving(Arrival::Addressed) };
        return Ok(onward(Kind::Channel, topic.to_owned(), leg));
    }
    if !settings::goes_abroad(state, topic) {
        Err("the topic's publications stay at this broker")
    } else if state.federation.is_leaf() && !leg.passed.is_empty() {
        Err("a leaf relays no publications")
    } else if !forward::lets_topic_pass(state, neighbour, topic) {
        Err("a link filter or an ACL entry blocks the topic")
    } else {
        let name = state.federation.publications.local.outward_text(topic);
        Ok(onward(Kind::Topic, name, leaving(Arrival::Published)))
    }
}

/// The consumers, peers and copy of a queue, which need not exist yet.
pub(super) fn of_queue(broker: &mut Broker, name: &str, leg: &Leg) -> Vec<Receiver> {
    let mut outlets = match leg.arrival {
        Arrival::Addressed => Vec::new(),
        _ => plan::outlets(&mut broker.storage.state, name, &leg.passed),
    };
    let state = broker.state();
    let queue = state.queues.get(name).and_then(|key| state.store(*key)?.queue());
    let consumers = queue.iter().flat_map(|queue| queue.rings.all());
    let selects: Vec<bool> = consumers.map(|key| broker.clients.consumers[key].filter.is_some()).collect();
    let exclusive = queue.and_then(|queue| queue.routes.assignment()).filter(|it| it.is_exclusive());
    let owner = exclusive.and_then(|it| it.remote_owner(WHOLE_QUEUE)).filter(|_| !outlets.is_empty());
    outlets.retain(|outlet| owner.is_none_or(|owner| outlet.broker == owner));
    let takes_all = owner.is_none() && selects.contains(&false);
    let is_owned_here = exclusive.is_some_and(|it| it.own().has(WHOLE_QUEUE));
    // Less than the best consumer without a selector gets nothing while that one has credit.
    let unselective = outlets.iter().filter(|outlet| !outlet.is_selective).map(|outlet| outlet.priority);
    let least = unselective.chain(takes_all.then_some(0)).max().unwrap_or(i32::MIN);
    let has_one_route = exclusive.is_some()
        || queue.is_some_and(|it| it.is_exclusive() || it.settings.forwarding.divert != Divert::WhenFull);

    let copy_to = queue.and_then(|queue| queue.settings.copy_to.as_deref());
    let copy_to = copy_to.filter(|_| !leg.is_copied).map(str::to_owned);
    let leg = &Leg { is_copied: leg.is_copied || copy_to.is_some(), ..leg.clone() };
    let mut receivers = Vec::from_iter(local_consumers(&selects, owner.is_none()));
    let mut is_taken = is_owned_here;
    for neighbour in outlets.iter().map(|outlet| &*outlet.neighbour).collect::<BTreeSet<_>>() {
        let behind: Vec<&Outlet> = outlets.iter().filter(|it| *it.neighbour == *neighbour).collect();
        let best: Vec<&Outlet> = behind.iter().copied().filter(|it| it.priority >= least).collect();
        let gets = !best.is_empty() && !is_taken;
        is_taken |= gets && has_one_route && best.iter().any(|it| !it.is_selective);
        let address = Address { name: name.to_owned(), kind: Some(Kind::Queue), ..Address::default() };
        let onward = gets.then(|| Onward {
            broker: neighbour.to_owned(),
            address: address.to_string(),
            leg: leg.leaving(&state.settings.name, Arrival::Forwarded),
        });
        let why = match (gets, has_one_route) {
            (true, _) => led_to(&best),
            (false, true) => format!("{}, but the queue uses only its best route", led_to(&behind)),
            (false, false) => format!("{}, and is used when the nearer ones are busy", led_to(&behind)),
        };
        receivers.push(Receiver { name: format!("broker {neighbour}"), gets, why, onward });
    }
    if queue.is_some_and(|queue| queue.settings.paused) {
        for receiver in &mut receivers {
            (receiver.gets, receiver.why, receiver.onward) = (false, "the queue is paused".to_owned(), None);
        }
    }
    receivers.extend(copy_to.map(|address| Receiver {
        name: address.clone(),
        gets: true,
        why: "the queue's copy_to sends it a copy".to_owned(),
        onward: Some(Onward { broker: state.settings.name.clone(), address, leg: leg.copy() }),
    }));
    receivers
}

/// The consumers here. `selects` says for each whether it has a selector.
fn local_consumers(selects: &[bool], gets: bool) -> Option<Receiver> {
    let name = match selects.len() {
        0 => return None,
        1 => "1 consumer".to_owned(),
        count => format!("{count} consumers"),
    };
    let why = match (gets, selects.contains(&false)) {
        (false, _) => "the exclusive consumer is at another broker",
        (true, true) => "connected to this broker",
        (true, false) => "connected to this broker, for messages that match a selector",
    };
    Some(Receiver { name, gets, why: why.to_owned(), onward: None })
}

fn led_to(outlets: &[&Outlet]) -> String {
    let one = |outlet: &&Outlet| {
        let condition = match outlet {
            Outlet { is_static: true, .. } => " (the link is static)",
            Outlet { is_selective: true, .. } => " (for messages that match a selector)",
            Outlet { makes_copies: true, .. } => " (unless a join or subscription there has its own copy)",
            _ => "",
        };
        format!("{}{condition}", outlet.name)
    };
    let places: BTreeSet<String> = outlets.iter().map(one).collect();
    format!("leads to the consumers at {}", Vec::from_iter(places).join(", "))
}

/// One broker's part of a trace: the resolution, and either a queue's `receivers` or the `topic` whose receivers get the message.
pub(super) fn station(
    broker: &mut Broker,
    explanation: &mut Explanation,
    leg: &Leg,
    verbose: bool,
) -> serde_json::Value {
    let facts = match explanation.result.clone() {
        Ok(Place::Queue(name) | Place::Make(Kind::Queue, name)) => {
            let receivers = of_queue(broker, &name, leg);
            if leg.arrival == Arrival::Local && receivers.is_empty() {
                route_views::explain_routes(broker, explanation);
            }
            Some(("receivers", serde_json::json!(receivers)))
        }
        Ok(Place::Channel(name) | Place::Topic(name) | Place::Make(_, name)) => Some(("topic", name.into())),
        _ => None,
    };
    let mut station = explanation.json(verbose);
    if let Some((key, value)) = facts {
        station[key] = value;
    }
    station
}
