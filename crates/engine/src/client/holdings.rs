//! Limits for all consumers together. Each has a bound for its deliveries without outcome, and each queue for its message groups;
//! but clients can have thousands of both.

use crate::broker::Broker;
use crate::command::ConsumerKey;
use crate::state::State;
use postroad_model::refusal::{Code, Refusal};
use std::cmp::Reverse;

/// Milliseconds between two counts.
const EVERY_MS: u64 = 1_000;
/// Bytes that a delivery without outcome takes. All of them may take a quarter of `[limits] memory`.
const DELIVERY: u64 = 96;
/// Deliveries without outcome that there may be with any memory.
const LEAST_DELIVERIES: u64 = 500_000;
/// Message groups whose first message is remembered.
pub(crate) const GROUPS: u64 = 2_000_000;

/// The limit for deliveries without outcome.
pub(crate) fn most_deliveries(state: &State) -> u64 {
    (state.settings.memory / 4 / DELIVERY).max(LEAST_DELIVERIES)
}

/// Counts what consumers hold, if that is due, and takes back what is too much.
pub(crate) fn watch(broker: &mut Broker) {
    let now = broker.storage.state.now.mono;
    if now >= broker.clients.next_count {
        broker.clients.next_count = now + EVERY_MS;
        limit_deliveries(broker);
        limit_groups(broker);
    }
}

/// Ends links of the connections that hold most. Their messages go back.
fn limit_deliveries(broker: &mut Broker) {
    let (clients, most) = (&broker.clients, most_deliveries(&broker.storage.state));
    let held = |key: &ConsumerKey| clients.consumers[*key].held();
    let by_conn = clients.conns.values().map(|conn| (conn.consumers.iter().map(held).sum::<u64>(), conn));
    let mut all: u64 = by_conn.clone().map(|(held, _)| held).sum();
    if all <= most {
        return;
    }
    let mut conns: Vec<_> = by_conn.collect();
    conns.sort_by_key(|(held, _)| Reverse(*held));
    let (client, address) =
        conns.first().map_or(("", ""), |(_, conn)| (&conn.client.id, &conn.client.address));
    tracing::warn!(
        all,
        most,
        client,
        address,
        "too many unacknowledged messages on the broker: closing consumers, starting with those of this client"
    );
    let text = format!(
        "consumers have {all} unacknowledged messages (limit {most}): acknowledge sooner, or reduce the prefetch (link credit)"
    );
    let mut ended = Vec::new();
    for key in conns.iter().flat_map(|(_, conn)| conn.consumers.iter()).filter(|key| held(key) > 0) {
        if all <= most {
            break;
        }
        all -= held(key);
        ended.push(*key);
    }
    for key in ended {
        broker.throw_out(key, Refusal::new(Code::LimitReached, "deliveries", text.clone()));
    }
}

/// The queue with most groups forgets them. Their next messages are marked as first ones, and may go to other consumers.
fn limit_groups(broker: &mut Broker) {
    let stores = &mut broker.storage.state.stores;
    let mut all = stores.recount().groups;
    if all <= GROUPS {
        return;
    }
    let mut queues: Vec<_> = stores.shares().map(|(key, share)| (share.groups, key)).collect();
    queues.sort_unstable();
    while all > GROUPS
        && let Some((groups, key)) = queues.pop()
    {
        tracing::warn!(queue = %stores[key].name, groups, all, "too many open message groups: resetting the queue's group assignments");
        stores[key].expect_queue_mut().groups.begin_again();
        all -= groups;
    }
}
