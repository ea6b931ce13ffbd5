//! The orderly stop, which settles the neighbours' holdings first. Otherwise they would wait for messages that were consumed just before it.
//!
//! The stopping broker announces its stop. Each neighbour asks about all of its holdings at once, and says when it has the replies.

use crate::command::ConnId;
use crate::federation::peer::connection::Link;
use crate::federation::routing::offline_rosters;
use crate::federation::routing::offline_rosters::Word;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use std::collections::{BTreeMap, BTreeSet};

/// Milliseconds for which a drained link waits for its neighbour to settle.
const DRAIN_MS: u64 = 2_000;

/// The same exchange before a drained link stops.
#[derive(Debug)]
struct Drain {
    /// The monotonic time at which the link stops in any case.
    until: u64,
    is_confirmed: bool,
}

/// The exchanges about orderly stops.
#[derive(Debug, Default)]
pub(crate) struct Stops {
    /// The neighbours that have yet to settle with this broker. `None` until it has announced its stop.
    unsettled: Option<BTreeSet<ConnId>>,
    /// The neighbours that are stopping, and wait for this broker.
    stopping: BTreeSet<ConnId>,
    drains: BTreeMap<ConnId, Drain>,
}

/// Whether an orderly stop should keep its links open, because a neighbour has yet to learn which messages were consumed.
pub(crate) fn awaits_neighbours(state: &State) -> bool {
    let federation = &state.federation;
    match &federation.ownership.stops.unsettled {
        Some(unsettled) => unsettled.iter().any(|conn| federation.peers.of_conn(*conn).is_some()),
        None => federation.peers.links.values().any(|link| link.conn.is_some()),
    }
}

/// Announces this broker's stop, and tells stopping neighbours that they may go. Call it when no review is due.
pub(crate) fn follow(storage: &mut Storage) {
    let federation = &mut storage.state.federation;
    let mut words = Vec::new();
    if storage.state.runtime.is_stopping && federation.ownership.stops.unsettled.is_none() {
        let settles = |link: &&Link| {
            link.peer().zip(federation.routing.network.as_ref()).is_some_and(|(peer, it)| it.takes_part(peer))
        };
        let conns: BTreeSet<ConnId> =
            federation.peers.links.values().filter(settles).filter_map(|link| link.conn).collect();
        words.extend(conns.iter().map(|conn| (*conn, Word::Stopping)));
        federation.ownership.stops.unsettled = Some(conns);
    }
    for conn in std::mem::take(&mut federation.ownership.stops.stopping) {
        match federation
            .peers
            .of_conn(conn)
            .and_then(Link::neighbour_name)
            .map(|to| federation.ownership.holdings.awaits_reply(to))
        {
            Some(true) => drop(federation.ownership.stops.stopping.insert(conn)),
            Some(false) => words.push((conn, Word::Settled)),
            None => {}
        }
    }
    words.iter().for_each(|(conn, word)| offline_rosters::say(storage, *conn, word));
}

/// Settles the holdings in both directions of a drained link. Returns whether that is done, and the link may stop.
pub(crate) fn settle_drained(storage: &mut Storage, conn: ConnId) -> bool {
    let now = storage.state.now.mono;
    let federation = &mut storage.state.federation;
    let peer = federation.peers.of_conn(conn).and_then(Link::peer).zip(federation.routing.network.as_ref());
    if !peer.is_some_and(|(peer, it)| it.takes_part(peer)) {
        return true;
    }
    if let Some(drain) = federation.ownership.stops.drains.get(&conn) {
        return now >= drain.until
            || (drain.is_confirmed && !federation.ownership.stops.stopping.contains(&conn));
    }
    federation.ownership.stops.drains.insert(conn, Drain { until: now + DRAIN_MS, is_confirmed: false });
    offline_rosters::say(storage, conn, &Word::Stopping);
    hear_stopping(storage, conn);
    false
}

/// Forgets the exchanges of links that no longer drain, and returns whether any is left.
pub(crate) fn review_drains(storage: &mut Storage) -> bool {
    let federation = &mut storage.state.federation;
    let mut drains = std::mem::take(&mut federation.ownership.stops.drains);
    drains.retain(|conn, _| federation.peers.of_conn(*conn).is_some_and(|link| link.is_draining));
    federation.ownership.stops.drains = drains;
    !federation.ownership.stops.drains.is_empty()
}

/// A neighbour announces its stop.
pub(crate) fn hear_stopping(storage: &mut Storage, conn: ConnId) {
    let federation = &mut storage.state.federation;
    let Some(neighbour) = federation.peers.of_conn(conn).and_then(Link::neighbour_name).map(str::to_owned)
    else {
        return;
    };
    let holdings = &mut federation.ownership.holdings;
    holdings
        .ask_all(&neighbour)
        .into_iter()
        .for_each(|queue| federation.ownership.agreements.mark_due(queue));
    federation.ownership.stops.stopping.insert(conn);
    storage.work.schedule(Task::Talk);
}

/// A neighbour has all replies.
pub(crate) fn hear_settled(storage: &mut Storage, conn: ConnId) {
    if let Some(drain) = storage.state.federation.ownership.stops.drains.get_mut(&conn) {
        drain.is_confirmed = true;
        storage.work.schedule(Task::Talk);
    }
    if let Some(unsettled) = &mut storage.state.federation.ownership.stops.unsettled {
        unsettled.remove(&conn);
    }
}

/// A reply has arrived, which a stopping neighbour may wait for.
pub(super) fn note_reply(storage: &mut Storage) {
    if !storage.state.federation.ownership.stops.stopping.is_empty() {
        storage.work.schedule(Task::Talk);
    }
}
