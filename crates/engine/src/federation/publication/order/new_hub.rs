//! A leaf's new hub begins a new order of its publications, so it must not overtake those that wait at the leaf for the other hubs.
//!
//! It gets a copy of that backlog first, and its own join waits meanwhile. After a crash the copying starts again: a hub takes each
//! origin once.

use crate::broker::Broker;
use crate::federation::flow::joins;
use crate::federation::publication::custody::{self, AT_ONCE};
use crate::federation::publication::subscription::stand_in;
use crate::federation::publication::{forward, remote_subscribers};
use crate::message::transit::topic_of;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::{EventId, JoinKey};
use postroad_record::{Fact, StoredEvent};
use std::collections::BTreeMap;

/// The copying that is under way, by the name of the new hub.
#[derive(Debug, Default)]
pub(super) struct Copies(BTreeMap<String, Progress>);

#[derive(Debug)]
struct Progress {
    /// The hubs whose queues are still to be copied, the longest last. Each topic is taken from the first that gets it, because
    /// newer subscriptions must not get what another hub has forwarded long ago.
    hubs: Vec<String>,
    /// The next publication in the queue of the last one.
    next: EventId,
}

/// The hubs that are not new, with their joins. Their links may be deleted.
fn older_hubs(state: &State) -> impl Iterator<Item = (&str, JoinKey)> {
    let keys = state.fanout.log.and_then(|log| state.store(log)).into_iter().flat_map(|log| &log.joins_out);
    let joins = keys.filter_map(|key| state.joins.get(key)).filter(|join| join.keeps_for.is_none());
    let hubs = joins.filter_map(|join| Some((join.interested.as_deref()?, join.key)));
    hubs.filter(|(hub, _)| !state.facts.new_hubs.contains(*hub))
}

/// The join for a neighbour's publications is about to be created. Returns its cursor if that is a new hub: it also forwards what
/// the other joins have yet to queue.
pub(crate) fn begin(storage: &mut Storage, neighbour: &str) -> Option<EventId> {
    let state = &storage.state;
    if !(state.federation.is_leaf() && state.federation.peers.lead_to(neighbour)) {
        return None;
    }
    let cursor = older_hubs(state).map(|(_, join)| state.join_position(join).saturating_sub(1)).min();
    if older_hubs(state).any(|(_, join)| joins::join_backlog_on_link(state, join) > 0) {
        storage.record_fact(Fact::NewHub { name: neighbour.to_owned(), holds: true });
    }
    cursor
}

/// Whether a join leads to a new hub that has yet to get the backlog.
#[inline]
pub(crate) fn lacks_backlog(state: &State, join: JoinKey) -> bool {
    state.facts.new_hubs.iter().any(|hub| custody::topic_join(state, hub).is_some_and(|it| it.key == join))
}

/// Copies a batch for each new hub, and returns whether there is more to do. With a full disk, a later tick goes on.
pub(crate) fn copy_backlogs(broker: &mut Broker) -> bool {
    if broker.storage.state.runtime.disk.is_full {
        return false;
    }
    for hub in broker.storage.state.facts.new_hubs.clone() {
        let state = &mut broker.storage.state;
        let progress = state.federation.publications.order.backlog_copies.0.remove(&hub);
        let mut progress = progress.unwrap_or_else(|| Progress::new(state));
        copy_batch(broker, &hub, &mut progress);
        if progress.hubs.is_empty() {
            let join = custody::topic_join(&broker.storage.state, &hub).map(|join| join.key);
            join.into_iter().for_each(|join| broker.storage.work.schedule(Task::Join(join)));
            broker.storage.record_fact(Fact::NewHub { name: hub, holds: false });
        } else {
            broker.storage.state.federation.publications.order.backlog_copies.0.insert(hub, progress);
        }
    }
    !broker.storage.state.facts.new_hubs.is_empty()
}

impl Progress {
    fn new(state: &State) -> Self {
        let mut hubs: Vec<_> = older_hubs(state).collect();
        hubs.sort_by_key(|(_, join)| joins::join_backlog_on_link(state, *join));
        Self { hubs: hubs.into_iter().map(|(hub, _)| hub.to_owned()).collect(), next: 0 }
    }
}

fn copy_batch(broker: &mut Broker, to: &str, progress: &mut Progress) {
    let Some((from, shorter)) = progress.hubs.split_last() else { return };
    let state = &broker.storage.state;
    let queue = custody::topic_join(state, from).and_then(|join| joins::join_queue(state, join.key));
    let entries = queue.into_iter().flat_map(|queue| state.stores[queue].log.from(progress.next));
    let events: Vec<StoredEvent> = entries.take(AT_ONCE).map(|entry| entry.event().clone()).collect();
    for event in &events {
        let state = &broker.storage.state;
        progress.next = event.id + 1;
        let Some(name) = topic_of(event) else { continue };
        let topic = state.federation.publications.local.inward(name);
        if forward::is_sent_to(state, to, &topic)
            && !shorter.iter().any(|hub| forward::is_sent_to(state, hub, &topic))
            && !stand_in::is_delegated(state, from, event)
            && let Some(queue) = remote_subscribers::queue_for(&mut broker.storage, to)
        {
            custody::copy_publication(broker, event, queue, None);
            broker.storage.work.end_long_step();
        }
    }
    if events.len() < AT_ONCE {
        progress.hubs.pop();
        progress.next = 0;
    }
}
