//! The *floor*: the sequence number of the oldest publication that an entry broker keeps for a receiver. Every earlier one has
//! arrived there, or never will: it has expired, may not cross a link, or is older than the subscription.
//!
//! A request goes from neighbour to neighbour, and its replies come back on the same route. The receiver repeats it once a second.

use super::leaf_floor::{self, HubBarrier};
use super::{holds, own_sequence, stamps};
use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation::peer::connection::Link;
use crate::federation::publication::custody;
use crate::federation::publication::receipts::{MAX_PATH, next_towards};
use crate::federation::routing::interest;
use crate::federation::routing::offline_rosters::{Word, say};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::role::kept_queue;
use postroad_model::id::BrokerId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Kept publications in which the oldest is searched. Resent ones of other entry brokers may stand before it.
const SEARCHED: usize = 4_096;

/// A request for the floor, or its reply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Floor {
    entry: BrokerId,
    /// In a request: the last publication that waits. In a reply: the floor, but never more than that, so a late reply releases
    /// no newer publication.
    sequence: u64,
    /// The brokers from the receiver on that a request has passed, and that a reply has yet to pass.
    path: Vec<BrokerId>,
    /// In the reply of a leaf, once it has passed its hub.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hub: Option<HubBarrier>,
}

/// The requests whose last reply was below their sequence number, by receiver. Each receipt may raise the floor.
#[derive(Debug, Default)]
pub(super) struct OpenRequests(BTreeMap<BrokerId, Floor>);

/// Asks an entry broker whether publications up to `sequence` may be delivered.
pub(super) fn request(storage: &mut Storage, entry: BrokerId, sequence: u64) {
    pass_request(storage, Floor { entry, sequence, path: Vec::new(), hub: None });
}

/// Sends a request on. Beside ActiveMQ or a one-way link, or from a broker that is gone, no reply can come, so the order is
/// not kept.
fn pass_request(storage: &mut Storage, mut request: Floor) {
    let state = &mut storage.state;
    let next = next_towards(state, request.entry, &request.path, None);
    let federation = &mut state.federation;
    let Some(network) = federation.routing.network.as_mut() else { return };
    let is_unanswerable = match next {
        Some((conn, next, _)) if network.takes_part(next) => {
            request.path.push(BrokerId(state.broker_id));
            return say(storage, conn, &Word::AskFloor(request));
        }
        Some((_, next, _)) => network.is_complete(next),
        None => {
            let only_receives = |link: &Link| {
                link.conn.is_some()
                    && link.neighbour_name().is_some_and(|name| !federation.peers.send_to(name))
            };
            (network.is_joined(request.entry) && federation.peers.links.values().any(only_receives))
                || federation.is_gone(request.entry)
        }
    };
    if is_unanswerable {
        hear_reply(storage, request);
    }
}

/// A neighbour asks for a floor, for itself or for a broker behind it.
pub(crate) fn hear_request(broker: &mut Broker, conn: ConnId, request: Floor) {
    let state = &mut broker.storage.state;
    let peer = state.federation.peers.of_conn(conn).and_then(Link::peer);
    let Some(&receiver) = request.path.first() else { return };
    if request.path.last() != peer.as_ref() || request.path.len() > MAX_PATH {
        return;
    }
    if request.entry != BrokerId(state.broker_id) {
        return pass_request(&mut broker.storage, request);
    }
    state.federation.publications.order.requests.0.insert(receiver, request);
    for kept_for in reply(broker, receiver) {
        let state = &mut broker.storage.state;
        let last =
            state.queues.get(kept_queue(kept_for).as_str()).map_or(0, |key| state.stores[*key].last_id());
        state.federation.publications.receipts.ask_now(kept_for, last);
        broker.storage.work.schedule(Task::Talk);
    }
}

/// Tells a receiver its floor, if it has asked. Returns the brokers whose kept publications it still waits for: itself, and those that
/// it replaces.
pub(crate) fn reply(broker: &mut Broker, receiver: BrokerId) -> Vec<BrokerId> {
    let requests = &mut broker.storage.state.federation.publications.order.requests.0;
    let Some(request) = requests.remove(&receiver) else { return Vec::new() };
    if let Some(join) = custody::topic_join(&broker.storage.state, &kept_queue(receiver)).map(|join| join.key)
    {
        custody::catch_up(broker, join);
    }
    let state = &mut broker.storage.state;
    let mut floor = request.sequence.min(stamps::first_uncopied(state, receiver).unwrap_or(u64::MAX));
    let name = state.federation.peers.rosters.name_of(receiver);
    if interest::draining_to(state).any(|to| to == name) {
        floor = 0;
    } else if state.federation.is_leaf() {
        let is_hub = state.federation.peers.lead_to(&name);
        let hub = request.path.last().copied().filter(|_| !is_hub).unwrap_or(receiver);
        floor = floor.min(leaf_floor::floor_for(state, hub, request.sequence));
    }
    let mut awaited = Vec::new();
    for (kept_for, queue) in custody::kept_queues(state) {
        let rosters = &state.federation.peers.rosters.all;
        let is_namesake =
            rosters.get(&kept_for).map(|it| &it.name) == rosters.get(&receiver).map(|it| &it.name);
        if kept_for != receiver && !(is_namesake && state.federation.heir_of(kept_for) == Some(receiver)) {
            continue;
        }
        let oldest = oldest_kept(state, queue, (kept_for != receiver).then_some(receiver));
        awaited.extend((oldest < request.sequence).then_some(kept_for));
        floor = floor.min(oldest);
    }
    if floor < request.sequence && state.federation.peers.rosters.all.contains_key(&receiver) {
        state.federation.publications.order.requests.0.insert(receiver, request.clone());
    }
    hear_reply(&mut broker.storage, Floor { sequence: floor, ..request });
    awaited
}

/// The lowest sequence number in a queue of kept publications. An `heir` is owed only those that its own roster wants.
fn oldest_kept(state: &State, queue: postroad_model::id::StoreKey, heir: Option<BrokerId>) -> u64 {
    let log = &state.stores[queue].log;
    let events = log.from(0).take(SEARCHED).map(|entry| entry.event());
    let owed = events.filter(|event| heir.is_none_or(|heir| custody::is_wanted_at(state, heir, event)));
    let is_unsearched = heir.is_none() && log.len() > SEARCHED as u64;
    owed.filter_map(|event| own_sequence(state, event)).min().unwrap_or(if is_unsearched {
        0
    } else {
        u64::MAX
    })
}

/// Takes a reply, or sends it to the next broker on its route back.
pub(crate) fn hear_reply(storage: &mut Storage, mut reply: Floor) {
    match reply.path.pop().map(|next| storage.state.federation.peers.conn_to(next)) {
        None => match reply.hub {
            Some(barrier) => holds::await_hub(storage, reply.entry, reply.sequence, barrier),
            None => holds::raise_floor(storage, reply.entry, reply.sequence),
        },
        Some(Some(conn)) => {
            reply.hub = reply.hub.or_else(|| HubBarrier::for_leaf(&storage.state, reply.entry));
            say(storage, conn, &Word::Floor(reply));
        }
        Some(None) => {}
    }
}
