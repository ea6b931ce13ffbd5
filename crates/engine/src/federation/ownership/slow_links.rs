//! The round-trip times of slow links while a claim is overdue. Claims and answers wait behind the messages on such a link, so the
//! time limit of a round grows with them (NET-1304).
//!
//! Both a slow link and a neighbour that hangs leave a ping unanswered. Only the slow link brings other frames in the meantime.

use crate::command::ConnId;
use crate::federation::routing::offline_rosters;
use crate::federation::routing::offline_rosters::Word;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::BrokerId;
use std::collections::BTreeMap;

/// The round-trip time in milliseconds from which a link is slow.
const SLOW_MS: u64 = 2_000;

/// The measurement on the present connection of a link.
#[derive(Debug)]
pub(crate) struct Probe {
    /// The monotonic time of the ping that is unanswered.
    sent_at: Option<u64>,
    /// The shortest round-trip time that is possible, in milliseconds.
    lag: u64,
    /// The monotonic time of the last tick.
    checked_at: u64,
    /// A sum of counters at that time. It changes with each message, confirmation or control message that arrives.
    received: u64,
}

/// Measures the links once a second, while a claim is overdue. An idle link gets only one ping.
pub(super) fn tick(storage: &mut Storage) {
    let State { federation, now, .. } = &mut storage.state;
    let Some(network) =
        federation.routing.network.as_ref().filter(|_| federation.ownership.agreements.have_overdue_claims())
    else {
        federation.ownership.lags.clear();
        // A late reply must not count for the next ping.
        for link in federation.peers.links.values_mut() {
            link.probe.take_if(|it| it.sent_at.is_none());
        }
        return;
    };
    let mut taken = BTreeMap::<BrokerId, u64>::new();
    for flow in federation.flows.inflows.values() {
        let sum = taken.entry(flow.peer).or_default();
        *sum = sum.wrapping_add(flow.seen);
    }
    let mut due = Vec::new();
    federation.ownership.lags.clear();
    for link in federation.peers.links.values_mut() {
        let peer = link.peer().filter(|peer| network.takes_part(*peer));
        let Some((conn, peer)) = link.conn.zip(peer) else { continue };
        let messages = taken.get(&peer).copied().unwrap_or(0);
        let received = messages.wrapping_add(link.forwarded + link.controls_received);
        let is_moving = link.probe.as_ref().is_none_or(|probe| probe.received != received);
        let probe = link.probe.get_or_insert(Probe { sent_at: None, lag: 0, checked_at: now.mono, received });
        match probe.sent_at.filter(|_| is_moving) {
            Some(sent_at) => probe.lag = probe.lag.max(probe.checked_at - sent_at),
            None if is_moving => {
                probe.sent_at = Some(now.mono);
                due.push(conn);
            }
            None => {}
        }
        (probe.checked_at, probe.received) = (now.mono, received);
        federation.ownership.lags.extend((probe.lag >= SLOW_MS).then_some((peer, probe.lag)));
    }
    due.into_iter().for_each(|conn| offline_rosters::say(storage, conn, &Word::Ping));
}

/// A neighbour has sent a ping.
pub(crate) fn hear_ping(storage: &mut Storage, conn: ConnId) {
    discount(&mut storage.state, conn);
    offline_rosters::say(storage, conn, &Word::Pong);
}

/// A neighbour has replied to the ping.
pub(crate) fn hear_pong(state: &mut State, conn: ConnId) {
    let now = state.now.mono;
    if let Some(probe) = discount(state, conn)
        && let Some(sent_at) = probe.sent_at.take()
    {
        probe.lag = now - sent_at;
    }
}

/// Keeps a ping or its reply from counting as traffic, which would cause the next ping.
fn discount(state: &mut State, conn: ConnId) -> Option<&mut Probe> {
    let probe = state.federation.peers.of_conn_mut(conn)?.probe.as_mut()?;
    probe.received = probe.received.wrapping_add(1);
    Some(probe)
}
