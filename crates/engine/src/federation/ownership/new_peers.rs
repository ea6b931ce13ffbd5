//! The wait of ordered messages for a neighbour that has just connected. Until its entries arrive, the network table may not show that
//! earlier messages are returning from there.

use crate::ConnId;
use crate::admin::BlockedView;
use crate::federation::ownership::waits;
use crate::state::State;
use postroad_model::id::{BrokerId, StoreKey};
use postroad_network::ownership::GRACE_MS;
use std::collections::BTreeSet;

/// A neighbour whose entries have not arrived.
#[derive(Debug, Default)]
pub(crate) struct NewPeer {
    /// The monotonic time of its connection.
    since: u64,
    is_leaf: bool,
    /// The queues with messages for it.
    waiting: BTreeSet<StoreKey>,
    /// The queues whose wait `order_timeout` or an operator has ended.
    released: BTreeSet<StoreKey>,
}

impl NewPeer {
    fn release(&mut self, is_meant: impl Fn(StoreKey) -> bool) -> bool {
        let before = self.released.len();
        self.released.extend(self.waiting.extract_if(.., |queue| is_meant(*queue)));
        self.released.len() > before
    }
}

/// A neighbour has connected.
pub(crate) fn note_connected(state: &mut State, neighbour: BrokerId, is_leaf: bool) {
    if !neighbour.is_foreign() {
        let peer = NewPeer { since: state.now.mono, is_leaf, ..NewPeer::default() };
        state.federation.ownership.new_peers.insert(neighbour, peer);
    }
}

/// The new neighbours that are connected, without leaves. A claim waits for them, because no other broker is believed about them.
pub(super) fn connected(State { federation, .. }: &State) -> impl Iterator<Item = BrokerId> {
    let routers = federation.ownership.new_peers.iter().filter(|(_, peer)| !peer.is_leaf).map(|(id, _)| *id);
    routers.filter(|id| federation.peers.conn_to(*id).is_some())
}

/// The members of a queue's circle that its last review did not have. They may be known only from a new neighbour's old entries.
/// `None` if there is no such neighbour, or the queue has no trails that an answer would end.
pub(super) fn newcomers(
    state: &State,
    queue: StoreKey,
    circle: &BTreeSet<BrokerId>,
) -> Option<BTreeSet<BrokerId>> {
    let ownership = &state.federation.ownership;
    let before = state.stores[queue].expect_queue().routes.assignment();
    let is_new = |member: &BrokerId| before.is_none_or(|it| !it.is_member(*member));
    let has_trails =
        ownership.has_route_history(queue) || ownership.holdings.contains(&state.stores[queue].name);
    (has_trails && ownership.awaits_any_table(&state.federation.peers))
        .then(|| circle.iter().copied().filter(is_new).collect())
}

/// Whether a queue's ordered messages must wait before they take a link. If so, the queue is noted.
pub(crate) fn must_wait(State { federation, .. }: &mut State, queue: StoreKey, conn: ConnId) -> bool {
    if federation.ownership.new_peers.is_empty() {
        return false;
    }
    let id = federation.peers.of_conn(conn).and_then(|link| link.peer());
    let peer = id.and_then(|id| federation.ownership.new_peers.get_mut(&id));
    let Some(peer) = peer.filter(|peer| !peer.released.contains(&queue)) else { return false };
    peer.waiting.insert(queue);
    true
}

/// Ends the waits for neighbours whose entries have arrived, and those beyond their `order_timeout`. A crowded table may never
/// get them all, so those waits have a built-in time limit.
pub(crate) fn follow_table(state: &mut State) {
    let mut peers = std::mem::take(&mut state.federation.ownership.new_peers);
    let (now, mut has_ended) = (state.now.mono, false);
    if let Some(network) = &state.federation.routing.network {
        let is_patient =
            |peer: BrokerId| state.federation.peers.conn_to(peer).is_some() && !network.is_crowded();
        peers.retain(|id, peer| {
            let waited = now.saturating_sub(peer.since);
            let timeout = |queue| state.store(queue).and_then(|_| waits::own_timeout(state, Some(queue)));
            let is_over = network.has_caught_up(*id) || (!is_patient(*id) && waited >= GRACE_MS);
            // A hub has many leaves, and most of them have held up nothing.
            let mattered = !peer.is_leaf || !peer.waiting.is_empty();
            has_ended |= (is_over && mattered)
                || peer.release(|queue| timeout(queue).is_some_and(|limit| waited >= limit));
            !is_over
        });
    }
    state.federation.ownership.new_peers = peers;
    if has_ended {
        state.federation.routing.demand.plan_all();
        state.federation.ownership.agreements.mark_all_due();
    }
}

/// Ends the wait of one queue or of all for a link's neighbour, on an operator's order. Returns whether there was any.
pub(crate) fn resolve(state: &mut State, link: &str, queue: Option<&str>) -> bool {
    let named = queue.map(|name| state.queues.get(name).copied());
    let federation = &mut state.federation;
    let id = federation.peers.named(link).and_then(|link| link.peer());
    let peer = id.and_then(|id| federation.ownership.new_peers.get_mut(&id));
    let has_ended = peer.is_some_and(|peer| peer.release(|key| named.is_none_or(|named| named == Some(key))));
    if has_ended {
        federation.routing.demand.plan_all();
    }
    has_ended
}

/// The queues whose messages wait.
pub(crate) fn views(state: &State) -> impl Iterator<Item = BlockedView> {
    let federation = &state.federation;
    let peers =
        federation.ownership.new_peers.iter().filter(|(id, _)| federation.peers.conn_to(**id).is_some());
    peers.flat_map(move |(id, peer)| {
        peer.waiting.iter().filter_map(move |queue| {
            let store = state.store(*queue)?;
            let waiting = Some(store.queue()?.ready.len()).filter(|count| *count > 0)?;
            let reason = format!(
                "to preserve ordering, the messages are waiting for the routing table of broker '{}'. To continue without it, run \
                 'postroad link resolve' on the link to that broker",
                federation.peers.rosters.name_of(*id)
            );
            Some(BlockedView { queue: store.name.to_string(), waiting, waited_ms: state.now.mono - peer.since, reason })
        })
    })
}
