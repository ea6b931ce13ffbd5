//! Link filters that contradict each other, for `link show` and `net stuck`.

use crate::admin::RestingView;
use crate::federation::peer::connection::Link;
use crate::state::State;
use postroad_model::definition::{Crossing, DestinationKind, Rules};
use postroad_model::id::BrokerId;
use postroad_network::LinkState;

const ADVICE: &str =
    "set 'include' and 'exclude' at both ends to allow the destinations used in either direction";

/// The peer's own links to this broker, as it announces them. Links are not paired, so any one of them can admit a message.
fn peer_ends<'s>(state: &'s State, link: &Link) -> Vec<&'s LinkState> {
    let (Some(network), Some(peer), Some(_)) = (&state.federation.routing.network, link.peer(), link.conn)
    else {
        return Vec::new();
    };
    network.links_of(peer).filter(|end| end.to == BrokerId(state.broker_id)).collect()
}

/// The reason why filters let no queue and no topic cross a link in one direction or both.
pub(crate) fn why_link_is_blocked(state: &State, link: &Link) -> Option<String> {
    let ends = peer_ends(state, link);
    if ends.is_empty() {
        return None;
    }
    let peer = link.neighbour_name()?;
    let blocks_outbound =
        link.sends() && !ends.iter().any(|end| link.limits.may_send_through(&end.border.filters));

    let links = &state.federation.peers.links;
    let own_ends = links.values().filter(|other| other.conn.is_some() && other.peer() == link.peer());
    let own_filters: Vec<Rules> = own_ends.map(|end| Rules::from(&end.limits)).collect();
    let senders: Vec<_> =
        ends.iter().filter(|end| end.sends && end.limits.may_send_through(&Rules::default())).collect();
    let blocks_inbound = !senders.is_empty()
        && !senders.iter().any(|end| own_filters.iter().any(|filters| end.limits.may_send_through(filters)));

    let direction = match (blocks_outbound, blocks_inbound) {
        (true, true) => "to and from",
        (true, false) => "to",
        (false, true) => "from",
        (false, false) => return None,
    };
    let remark = if has_include(state, link) {
        ADVICE
    } else {
        "only messages addressed to QUEUE@BROKER and the events of joins are forwarded"
    };
    Some(format!("the filters block all queues and topics {direction} broker '{peer}': {remark}"))
}

/// Whether either end names destinations that should cross. Otherwise a blocked link is deliberate, like an imported IBM MQ channel.
fn has_include(state: &State, link: &Link) -> bool {
    !link.limits.include.is_empty() || peer_ends(state, link).iter().any(|end| !end.limits.include.is_empty())
}

/// The links that are blocked by mistake. Publications do not wait at a filter, so these rows count no messages.
pub(crate) fn blocked_links(state: &State) -> impl Iterator<Item = RestingView> {
    state.federation.peers.links.values().filter(|link| has_include(state, link)).filter_map(|link| {
        let reason = why_link_is_blocked(state, link)?;
        Some(RestingView { queue: format!("link {}", link.name), messages: 0, reason })
    })
}

/// The reason why a queue that this end would send can't cross a link. The peer hides its consumers of such a queue.
pub(crate) fn why_queue_is_blocked(state: &State, queue: &str) -> Option<String> {
    state.federation.peers.links.values().find_map(|link| {
        if !link.sends() || link.limits.crossing(DestinationKind::Queue, queue) == Crossing::Never {
            return None;
        }
        let ends = peer_ends(state, link);
        if ends.is_empty() || ends.iter().any(|end| end.border.filters.pass_queue(queue)) {
            return None;
        }
        if !has_include(state, link) && why_link_is_blocked(state, link).is_some() {
            return None;
        }
        let peer = link.neighbour_name()?;
        Some(format!(
            "no known consumer matches the messages, and 'include' or 'exclude' at broker '{peer}' blocks the queue"
        ))
    })
}
