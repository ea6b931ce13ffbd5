//! A leaf's new hub begins a new order of its publications, so it must not overtake those that wait at the leaf for the other hubs.
//!
//! It gets a copy of that backlog first, and its own join waits meanwhile. After a crash the copying starts again: a hub takes each
//! origin once.

use super::is_enabled;
use crate::broker::Broker;
use crate::federation::flow::joins;
use crate::federation::publication::custody::{self, AT_ONCE};
use crate::federation::publication::subscription::stand_in;
use crate::federation::publication::{forward, remote_subscribers};
use crate::join::Join;
use crate::message::transit::topic_of;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::{EventId, JoinKey};
use postroad_record::{Fact, StoredEvent};
use std::collections::BTreeMap;

/// The copying that is under way, by the name of the new hub.
#[derive(Debug, Default)]
pub(super) struct Copies(BTreeMap<String, Position>);

/// The next publication to copy from the queue of a hub.
#[derive(Debug)]
struct Position {
    hub: String,
    next: EventId,
}

/// The hubs that have all earlier publications or get them from their queues, with their joins. Their links may be deleted.
fn older_hubs(state: &State) -> impl Iterator<Item = (&str, &Join)> {
    let keys = state.fanout.log.and_then(|log| state.store(log)).into_iter().flat_map(|log| &log.joins_out);
    let joins = keys.filter_map(|key| state.joins.get(key)).filter(|join| join.keeps_for.is_none());
    let hubs = joins.filter_map(|join| Some((join.interested.as_deref()?, join)));
    hubs.filter(|(hub, _)| !state.facts.new_hubs.contains(*hub))
}

/// The join for a neighbour's publications is about to be created.
pub(crate) fn note_join(storage: &mut Storage, neighbour: &str) {
    let state = &storage.state;
    let has_backlog = |join: &Join| {
        joins::join_backlog_on_link(state, join.key) > 0
            || state.stores[join.source].log.first_from(state.join_position(join.key)).is_some()
    };
    let is_hub = state.federation.is_leaf() && state.federation.peers.lead_to(neighbour);
    if is_hub && is_enabled(state) && older_hubs(state).any(|(_, join)| has_backlog(join)) {
        storage.record_fact(Fact::NewHub { name: neighbour.to_owned(), holds: true });
    }
}

/// Whether a join leads to a new hub that has yet to get the backlog.
#[inline]
pub(crate) fn lacks_backlog(state: &State, join: JoinKey) -> bool {
    state.facts.new_hubs.iter().any(|hub| custody::topic_join(state, hub).is_some_and(|it| it.key == join))
}

/// Copies a batch for each new hub, and returns whether there is more to do.
pub(crate) fn copy_backlogs(broker: &mut Broker) -> bool {
    let mut has_more = false;
    for hub in broker.storage.state.facts.new_hubs.clone() {
        if copy_batch(broker, &hub) {
            has_more = true;
            continue;
        }
        let join = custody::topic_join(&broker.storage.state, &hub).map(|join| join.key);
        join.into_iter().for_each(|join| broker.storage.work.schedule(Task::Join(join)));
        broker.storage.record_fact(Fact::NewHub { name: hub, holds: false });
    }
    has_more
}

/// Returns whether the hub lacks more.
fn copy_batch(broker: &mut Broker, hub: &str) -> bool {
    let older: Vec<JoinKey> = older_hubs(&broker.storage.state).map(|(_, join)| join.key).collect();
    if older.into_iter().any(|join| custody::catch_up(broker, join)) {
        return true;
    }
    let state = &mut broker.storage.state;
    let position = state.federation.publications.order.backlog_copies.0.remove(hub);
    let Some(mut position) = position.or_else(|| first_unconfirmed(state)) else { return false };
    let events: Vec<StoredEvent> =
        backlog(state, &position.hub, position.next).take(AT_ONCE).cloned().collect();
    for event in &events {
        let state = &broker.storage.state;
        position.next = event.id + 1;
        if is_for(state, hub, event)
            && !stand_in::is_delegated(state, &position.hub, event)
            && let Some(queue) = remote_subscribers::queue_for(&mut broker.storage, hub)
        {
            custody::copy_publication(broker, event, queue, None);
            broker.storage.work.end_long_step();
        }
    }
    let has_more = events.len() == AT_ONCE;
    let copies = &mut broker.storage.state.federation.publications.order.backlog_copies.0;
    copies.extend(has_more.then(|| (hub.to_owned(), position)));
    has_more
}

/// The publications that wait for a hub, from an id of its queue on.
fn backlog<'s>(
    state: &'s State,
    hub: &str,
    from: EventId,
) -> impl Iterator<Item = &'s StoredEvent> + use<'s> {
    let queue =
        custody::topic_join(state, hub).and_then(|join| state.store(joins::join_queue(state, join.key)?));
    queue.into_iter().flat_map(move |queue| queue.log.from(from)).map(|entry| entry.event())
}

fn is_for(state: &State, hub: &str, event: &StoredEvent) -> bool {
    let local = &state.federation.publications.local;
    topic_of(event).is_some_and(|topic| forward::is_sent_to(state, hub, &local.inward(topic)))
}

/// The start of the shortest backlog, which no hub has confirmed. Newer subscriptions must not get what another hub has forwarded
/// long ago. A hub that does not get the oldest publication of the longest backlog has other topics, and does not count.
fn first_unconfirmed(state: &State) -> Option<Position> {
    let length = |(_, join): &(&str, &Join)| joins::join_backlog_on_link(state, join.key);
    let (longest, _) = older_hubs(state).max_by_key(length)?;
    let oldest = backlog(state, longest, 0).next()?;
    let alike = older_hubs(state).filter(|(hub, _)| *hub == longest || is_for(state, hub, oldest));
    alike.min_by_key(length).map(|(hub, _)| Position { hub: hub.to_owned(), next: 0 })
}
