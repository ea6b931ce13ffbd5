//! Queue wildcards across brokers (NET-1107). A broker announces the wildcards of its consumers, and the others offer their matching
//! queues. The consumer then attaches to a queue of each such name at its own broker, which is ordinary demand.

use crate::access::Subject;
use crate::broker::Broker;
use crate::client::composite::parts;
use crate::federation::routing::plan;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::role::Role;
use postroad_model::definition::Right;
use postroad_model::name::queue_pattern_matches;
use postroad_network::{Key, Value, Wanted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The wildcards and offers that this broker has announced or heard.
#[derive(Debug, Default)]
pub(crate) struct Wildcards {
    /// The wildcards of consumers here, as announced.
    own: BTreeMap<Arc<str>, Wanted>,
    are_own_due: bool,
    /// The wildcards of consumers at other brokers.
    remote: BTreeSet<Arc<str>>,
    /// The queues that this broker offers.
    offered: BTreeSet<Arc<str>>,
    are_offers_due: bool,
    /// Queues for which that is to be decided.
    due: BTreeSet<Arc<str>>,
    /// The queues that other brokers offer.
    remote_offers: BTreeSet<Arc<str>>,
}

/// A consumer with a wildcard has attached or left, or permissions have changed.
pub(crate) fn on_wildcards_changed(storage: &mut Storage) {
    storage.state.federation.routing.wildcards.are_own_due = true;
    storage.work.schedule(Task::Talk);
}

/// The permissions of neighbours have changed, and with them which queues can reach their wildcards.
pub(crate) fn note_permissions(state: &mut State) {
    state.federation.routing.wildcards.are_offers_due = true;
}

/// A queue was created or is deleted.
pub(crate) fn note_queue(storage: &mut Storage, queue: &str) {
    let wildcards = &mut storage.state.federation.routing.wildcards;
    if wildcards.remote.iter().any(|pattern| queue_pattern_matches(pattern, queue)) {
        wildcards.due.insert(queue.into());
        storage.work.schedule(Task::Talk);
    }
}

/// Follows the changes of the table. `has_moved`: links have changed, too.
pub(super) fn follow(broker: &mut Broker, changed: &BTreeSet<Key>, has_moved: bool) {
    let State { federation, queues, .. } = &mut broker.storage.state;
    let (Some(network), wildcards) = (federation.routing.network.as_ref(), &mut federation.routing.wildcards)
    else {
        return;
    };
    let mut offers = Vec::new();
    let mut are_all_due =
        (std::mem::take(&mut wildcards.are_offers_due) || has_moved) && !wildcards.remote.is_empty();
    for key in changed {
        let names = match key {
            Key::QueuePattern(_) => &mut wildcards.remote,
            Key::Offered(_) => &mut wildcards.remote_offers,
            _ => continue,
        };
        are_all_due |= matches!(key, Key::QueuePattern(_));
        if !network.is_wanted(key) {
            names.remove(key.name());
        } else if names.insert(Arc::clone(key.name())) && matches!(key, Key::Offered(_)) {
            offers.push(Arc::clone(key.name()));
        }
    }
    if are_all_due {
        let matches = |queue: &&Arc<str>| wildcards.remote.iter().any(|it| queue_pattern_matches(it, queue));
        let due: Vec<Arc<str>> = queues.keys().filter(matches).chain(&wildcards.offered).cloned().collect();
        wildcards.due.extend(due);
    }
    if std::mem::take(&mut wildcards.are_own_due) {
        offers = wildcards.remote_offers.iter().cloned().collect();
        announce(broker);
    }
    if !broker.storage.state.federation.routing.wildcards.own.is_empty() {
        parts::follow_offers(broker, &offers);
    }
    while let Some(queue) = broker.storage.state.federation.routing.wildcards.due.pop_first() {
        offer(&mut broker.storage.state, queue);
    }
}

fn announce(broker: &mut Broker) {
    let mut own = BTreeMap::<Arc<str>, Wanted>::new();
    for (conn, pattern) in broker.clients.composites.wildcards() {
        let none = || Wanted::new(0, []).with_can_receive(false);
        let wanted = own.entry(pattern.into()).or_insert_with(none);
        wanted.consumers += 1;
        // ActiveMQ offers no queues, and sends all that match. So it is told only of a user who may receive them.
        let all = Subject::Queue(pattern.to_owned());
        wanted.can_receive |=
            broker.storage.state.verdict(broker.user_of(conn), Right::Receive, &all).allowed;
    }
    let State { federation, now, .. } = &mut broker.storage.state;
    let Some(network) = federation.routing.network.as_mut() else { return };
    for pattern in federation.routing.wildcards.own.keys().chain(own.keys()) {
        let value = own.get(pattern).cloned().map(Value::Wanted);
        network.set(Key::QueuePattern(Arc::clone(pattern)), value, now.mono);
    }
    federation.routing.wildcards.own = own;
}

/// Offers a queue while its messages can reach a broker with a matching wildcard.
fn offer(state: &mut State, queue: Arc<str>) {
    let is_shared = state
        .queues
        .get(&queue)
        .is_some_and(|key| state.stores[*key].is_public_queue() && !state.is_local_dead_letter_queue(*key));
    let patterns =
        state.federation.routing.wildcards.remote.iter().filter(|it| queue_pattern_matches(it, &queue));
    let patterns: Vec<Key> = patterns.cloned().map(Key::QueuePattern).collect();
    let of = Key::Queue(Arc::clone(&queue));
    let is_offered = is_shared
        && Role::of(&queue).is_ordinary()
        && patterns.iter().any(|pattern| plan::reaches_any(state, pattern, &of, |_| true));
    let offered = &mut state.federation.routing.wildcards.offered;
    let is_new = if is_offered { offered.insert(Arc::clone(&queue)) } else { offered.remove(&queue) };
    if let Some(network) = state.federation.routing.network.as_mut().filter(|_| is_new) {
        let value = is_offered.then_some(Value::Present);
        network.set(Key::Offered(queue), value, state.now.mono);
    }
}
