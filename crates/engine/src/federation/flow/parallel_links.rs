//! The choice among several links to one peer, for the flows that their topic filters apply to (NET-605).

use crate::broker::Broker;
use crate::federation::flow::{Outflow, joins, send, sender};
use crate::federation::peer::connection::Link;
use crate::state::State;
use postroad_model::definition::{Crossing, DestinationKind, DestinationPattern, LinkLimits};
use postroad_model::id::FlowKey;

/// The links that send to a peer.
fn sending_to<'s>(state: &'s State, peer: &'s str) -> impl Iterator<Item = &'s Link> {
    let links = state.federation.peers.links.values();
    links.filter(move |link| link.neighbour_name() == Some(peer) && link.sends())
}

/// Whether a link's own filters admit a topic, by its name in the network.
fn admits(link: &Link, name: &str) -> bool {
    link.limits.admits_all() || link.limits.crossing(DestinationKind::Topic, name) != Crossing::Never
}

/// The patterns that decide which topics cross: those of `exclude`, and those that admit a topic if there is an `include`.
fn topic_filters(link: &Link) -> (Vec<&DestinationPattern>, Option<Vec<&DestinationPattern>>) {
    let LinkLimits { include, r#static, exclude, .. } = &link.limits;
    let is_of_topics = |it: &&DestinationPattern| it.kind == DestinationKind::Topic;
    let admitting = || include.iter().chain(r#static).filter(is_of_topics).collect();
    (exclude.iter().filter(is_of_topics).collect(), (!include.is_empty()).then(admitting))
}

fn filters_topics(link: &Link) -> bool {
    topic_filters(link) != (Vec::new(), None)
}

/// Whether links to a peer admit a topic, but none of them is connected. `name` is the topic's name in the network.
pub(crate) fn awaits_link(state: &State, peer: &str, name: &str) -> bool {
    let mut admitting = sending_to(state, peer).filter(|link| admits(link, name)).peekable();
    admitting.peek().is_some() && admitting.all(|link| link.conn.is_none())
}

/// Whether a link leaves a flow to another link to the same peer, whose filters admit more of it.
pub(super) fn defers(state: &State, link: &Link, flow: &Outflow) -> bool {
    if !filters_topics(link) {
        return false;
    }
    let mut others = sending_to(state, &flow.to).filter(|other| other.key != link.key);
    if send::holds_publications(state, flow.queue) {
        return others.any(|other| match other.conn {
            Some(_) => !filters_topics(other),
            // A leaf keeps no second copy, so it can't drop what only the absent link admits.
            None => state.federation.is_leaf() && topic_filters(other) != topic_filters(link),
        });
    }
    let join = joins::join_of(state, flow.queue).and_then(|join| state.joins.get(&join));
    let channel = join.filter(|join| join.interested.is_some()).and_then(|join| state.store(join.source));
    channel.is_some_and(|channel| {
        let name = state.federation.publications.local.outward(&channel.name);
        !admits(link, &name) && others.any(|other| admits(other, &name))
    })
}

/// Takes the flows to a peer off the links that defer them.
pub(crate) fn review(broker: &mut Broker, peer: &str) {
    let state = broker.state();
    if sending_to(state, peer).nth(1).is_none() {
        return;
    }
    let is_deferred = |flow: &&Outflow| {
        let link = flow.attachment.and_then(|it| state.federation.peers.of_conn(it.conn));
        *flow.to == *peer && link.is_some_and(|link| defers(state, link, flow))
    };
    let flows = state.federation.flows.outflows.values().filter(is_deferred);
    for flow in flows.map(|flow| flow.key).collect::<Vec<FlowKey>>() {
        sender::leave_wrong_link(broker, flow);
        sender::wake_links(&mut broker.storage);
    }
}
