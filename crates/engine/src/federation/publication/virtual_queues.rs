//! The queues of virtual topics across brokers: the role of this broker for each, and its announcement (VT-2, VT-8).

use crate::federation::publication::subscription::follow::are_all_there;
use crate::federation::routing::plan;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::topic::virtual_topic::settings_of;
use postroad_model::definition::{Crossing, DestinationKind};
use postroad_model::dialect::virtual_topic;
use postroad_model::id::BrokerId;
use postroad_model::settings::VirtualRole;
use postroad_network::{Key, Value, Wanted};
use postroad_record::MadeBy;
use std::sync::Arc;

/// The role that this broker has for a queue that a rule covers. `None`: it neither has the queue for itself, nor is asked for it.
pub(crate) fn role_of(state: &mut State, name: &Arc<str>) -> Option<VirtualRole> {
    let store = state.queues.get(name).map(|key| &state.stores[*key]);
    if store.is_some_and(|store| !store.is_public_queue() || store.expect_queue().settings.stream) {
        return None;
    }
    let made_by = store.map(|store| store.made_by);
    let has_consumers = store.is_some_and(|store| !store.expect_queue().rings.is_empty());
    // Subscriptions of earlier releases have no role, and ask other brokers for the topic.
    let held = settings_of(state, name).map(|held| held.virtual_role.unwrap_or(VirtualRole::Subscribing));
    let is_for_peers = matches!(held, Some(VirtualRole::ForPeers | VirtualRole::Dormant));
    let is_own = match made_by {
        None => false,
        Some(MadeBy::Transit) => has_consumers || (held.is_some() && !is_for_peers),
        Some(MadeBy::FirstUse) => has_consumers || !is_for_peers,
        Some(_) => true,
    };
    let queue = Key::Queue(Arc::clone(name));
    // ActiveMQ announces no queues, and keeps one that has had demand.
    if is_own || plan::reaches_any(state, &queue, &queue, |broker| broker.is_foreign()) {
        let was_subscribing = held == Some(VirtualRole::Subscribing);
        let subscribes = (has_consumers || was_subscribing) && must_subscribe(state, name, was_subscribing);
        return Some(if subscribes { VirtualRole::Subscribing } else { VirtualRole::Own });
    }
    let announcement = Key::VirtualQueue(Arc::clone(name));
    if plan::reaches_any(state, &announcement, &queue, |_| true) {
        return Some(VirtualRole::ForPeers);
    }
    let is_announced =
        state.federation.routing.network.as_ref().is_some_and(|it| it.is_wanted(&announcement));
    if held != Some(VirtualRole::ForPeers) || is_announced {
        return held;
    }
    if are_all_there(state) {
        return Some(VirtualRole::Dormant);
    }
    state.topics.virtual_queues.undecided.insert(Arc::clone(name));
    held
}

/// Whether a broker without rules may have publications for a queue. It sends them only to subscribers of the topic (VT-8).
fn must_subscribe(state: &mut State, name: &Arc<str>, was_subscribing: bool) -> bool {
    if virtual_topic(name).is_none() {
        return false;
    }
    if state.federation.routing.network.as_mut().is_some_and(|network| network.lacks_virtual_topics()) {
        return true;
    }
    let is_undecided = was_subscribing && !state.federation.peers.links.is_empty() && !are_all_there(state);
    if is_undecided {
        state.topics.virtual_queues.undecided.insert(Arc::clone(name));
    }
    is_undecided
}

/// Whether the links from a neighbour keep a queue out. Then its copies can't come here, and the publication stands in for them.
pub(crate) fn is_queue_cut_off(state: &State, neighbour: BrokerId, queue: &str) -> bool {
    let network = state.federation.routing.network.as_ref();
    network.and_then(|it| it.admits_from(neighbour, &Key::Queue(queue.into()))).map_or_else(
        || {
            // The link has gone down since, and only this end's filters are known.
            let links = state.federation.peers.links.values();
            let mut links =
                links.filter(|it| it.met.as_ref().is_some_and(|met| met.1 == neighbour)).peekable();
            links.peek().is_some()
                && links.all(|link| link.limits.crossing(DestinationKind::Queue, queue) == Crossing::Never)
        },
        |admits| !admits,
    )
}

/// Decides this broker's role for a queue that a rule covers, and announces the queue if the broker has it for itself.
pub(crate) fn review_virtual_queue(storage: &mut Storage, name: &Arc<str>) -> Option<VirtualRole> {
    let state = &mut storage.state;
    let role = role_of(state, name);
    let value = matches!(role, Some(VirtualRole::Own | VirtualRole::Subscribing))
        .then(|| Value::Wanted(Wanted::new(1, [])));
    let key = Key::VirtualQueue(Arc::clone(name));
    if let Some(network) =
        state.federation.routing.network.as_mut().filter(|it| it.has_own(&key) != value.is_some())
    {
        network.set(key, value, state.now.mono);
        storage.work.schedule(Task::Talk);
    }
    role
}

/// The queues that any broker consumes or announces.
pub(crate) fn queues_with_demand(state: &State) -> Vec<Arc<str>> {
    let entries = state.federation.routing.network.iter().flat_map(|network| network.all_demand());
    let wanted = entries.filter(|(key, ..)| matches!(key, Key::Queue(_) | Key::VirtualQueue(_)));
    wanted.map(|(key, ..)| Arc::clone(key.name())).collect()
}
