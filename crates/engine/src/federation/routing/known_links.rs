//! The stored links of the whole network (HI-9). The table has only links that are up, so it can't tell whether filters exclude a
//! topic on every route, or only on those that are up now.
//!
//! A link is stored as it was when it was last up, until its broker no longer defines it, or is retired.

use crate::federation::peer::roster::Roster;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::BrokerId;
use postroad_network::{Key, LastState, LinkState, Network};
use postroad_record::{Fact, KnownLink};
use std::sync::Arc;

/// The routes that the stored links give.
#[derive(Debug, Default)]
pub(super) struct KnownLinks {
    /// Rises with each change of a stored link.
    changes: u64,
    /// The table as it would be with all of them up, and the [`version`] for which it was built.
    all_up: Option<(u64, Network)>,
}

/// Rises when the result of [`is_route_down`] may have changed.
pub(crate) fn version(state: &State) -> u64 {
    let routing = &state.federation.routing;
    routing.known_links.changes + routing.network.as_ref().map_or(0, Network::topology)
}

/// A leaf keeps no publications for other brokers, so it needs no stored links.
fn is_enabled(state: &State) -> bool {
    !state.federation.is_leaf()
}

/// Tells the network which links are defined here.
pub(super) fn announce(state: &mut State) {
    let names = state.federation.peers.links.values().map(|link| link.name.clone()).collect();
    if let Some(network) = state.federation.routing.network.as_mut() {
        network.set_defined_links(&names, state.now.mono);
    }
}

/// Stores the links that are up, if they are new or have changed.
pub(super) fn remember(storage: &mut Storage) {
    let state = &storage.state;
    let Some(network) = state.federation.routing.network.as_ref().filter(|_| is_enabled(state)) else {
        return;
    };
    let mut changed = Vec::new();
    for (broker, name, link) in
        network.links().filter(|(broker, name, _)| network.defines_link(*broker, name))
    {
        let link = KnownLink {
            to: link.to,
            sends: link.sends,
            cost: link.cost,
            limits: link.limits.clone(),
            border: link.border.clone(),
            is_of_leaf: network.is_other_leaf(broker),
        };
        if state.facts.known_links.get(&(broker, name.clone())) != Some(&link) && !is_retired(state, broker) {
            changed.push(Fact::KnownLink { broker, name: name.to_string(), link: Some(Box::new(link)) });
        }
    }
    record(storage, changed);
}

/// Forgets the links that were deleted, and those of retired brokers.
pub(crate) fn forget_deleted(storage: &mut Storage) {
    let state = &mut storage.state;
    let mut deleted = Vec::new();
    for (broker, name) in state.facts.known_links.keys() {
        let is_deleted = state.federation.routing.network.as_mut().is_some_and(|network| {
            !network.defines_link(*broker, name) && network.is_joined(*broker) && network.is_complete(*broker)
        });
        if is_deleted || is_retired(state, *broker) || !is_enabled(state) {
            deleted.push(Fact::KnownLink { broker: *broker, name: name.to_string(), link: None });
        }
    }
    record(storage, deleted);
}

/// Whether a broker has defined a link to another one.
pub(crate) fn has_link(state: &State, from: BrokerId, to: BrokerId) -> bool {
    let links = state.facts.known_links.range((from, Arc::default())..);
    links.take_while(|((broker, _), _)| *broker == from).any(|(_, link)| link.to == to)
}

fn is_retired(state: &State, broker: BrokerId) -> bool {
    state.federation.peers.rosters.all.get(&broker).is_some_and(Roster::is_retired)
}

fn record(storage: &mut Storage, facts: Vec<Fact>) {
    for fact in facts {
        storage.state.federation.routing.known_links.changes += 1;
        storage.record_fact(fact);
        storage.work.end_long_step();
    }
}

/// Whether each route that admits a topic towards a broker is down, and there is one. `topic` is the name in the network.
pub(crate) fn is_route_down(state: &mut State, broker: BrokerId, topic: &str) -> bool {
    let version = version(state);
    let (routing, key) = (&mut state.federation.routing, Key::Topic(topic.into()));
    let Some(network) = routing.network.as_mut() else { return false };
    if state.facts.known_links.is_empty() || network.next_hop(broker, &[], Some(&key), 0).is_some() {
        return false;
    }
    let stored = state.facts.known_links.iter().map(|((from, name), known)| {
        let KnownLink { to, sends, cost, limits, border, is_of_leaf } = known.clone();
        let link = LinkState { to, sends, cost, hop_priority: true, limits, border };
        LastState { from: *from, name: name.clone(), link, is_of_leaf }
    });
    let cached = &mut routing.known_links.all_up;
    cached.take_if(|(built_for, _)| *built_for != version);
    let (_, all) = cached.get_or_insert_with(|| (version, network.with_links_up(stored)));
    all.next_hop(broker, &[], Some(&key), 0).is_some()
}
