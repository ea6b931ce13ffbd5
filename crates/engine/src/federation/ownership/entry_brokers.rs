//! The entry brokers of a queue's messages. Their names are on disk, so that messages can return to one that is
//! unreachable, also after a restart (NET-1307).

use crate::federation::ownership::recall;
use crate::federation::ownership::records;
use crate::federation::ownership::records::Fact;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::{BrokerId, StoreKey};
use postroad_model::transit::Carried;
use postroad_network::ownership::{KeySet, Peers, WHOLE_QUEUE};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The entry brokers of one queue. Those that are known to share it have a name. The others could not take a message back.
pub(crate) type EntryBrokers = BTreeMap<BrokerId, Option<Arc<str>>>;

/// The name of an entry broker to which the messages of a queue can return.
pub(super) fn name_of(state: &State, queue: StoreKey, broker: BrokerId) -> Option<&Arc<str>> {
    state.federation.ownership.entry_brokers.get(&queue)?.get(&broker)?.as_ref()
}

/// Whether a queue has messages that may have to return. Earlier ones can be at a former owner, even if no other broker is reachable.
/// A subscriber does not wait for those (NS-7).
pub(super) fn may_return(state: &State, queue: StoreKey) -> bool {
    !state.stores[queue].role().is_subscription()
        && !state.stores[queue].came_from.is_empty()
        && state
            .federation
            .ownership
            .entry_brokers
            .get(&queue)
            .is_some_and(|known| known.values().any(Option::is_some))
}

fn is_known(state: &State, queue: StoreKey, broker: BrokerId) -> bool {
    state.federation.ownership.entry_brokers.get(&queue).is_some_and(|known| known.contains_key(&broker))
}

/// A message arrives on a route.
#[cold]
pub(crate) fn note_arrival(storage: &mut Storage, queue: StoreKey, carried: &Carried) {
    let Some(&broker) = carried.transit.as_ref().and_then(|transit| transit.path.first()) else { return };
    if is_known(&storage.state, queue, broker) || !storage.state.federation.is_there(broker) {
        return;
    }
    let State { federation, stores, .. } = &mut storage.state;
    // The table limits the number of brokers, whatever paths a neighbour names.
    let name = federation.routing.network.as_ref().and_then(|network| network.name(broker));
    if name.is_none() || !stores[queue].is_public_queue() {
        return;
    }
    let is_member = stores[queue].expect_queue().routes.assignment().is_some_and(|it| it.is_member(broker));
    let name = if is_member { name.cloned() } else { None };
    set_name(storage, queue, broker, name);
}

fn set_name(storage: &mut Storage, queue: StoreKey, id: BrokerId, name: Option<Arc<str>>) {
    let entry_brokers = &mut storage.state.federation.ownership.entry_brokers;
    let before = entry_brokers.entry(queue).or_default().insert(id, name.clone()).flatten();
    let Some(store) = storage.state.store(queue).filter(|_| before != name) else { return };
    let changes = [(before, KeySet::default()), (name, KeySet::of(WHOLE_QUEUE))];
    let records = changes.iter().filter_map(|(name, keys)| {
        Some(records::record(&store.name, Fact::Entry { name: name.as_deref()?, id }, *keys))
    });
    let records: Vec<_> = records.collect();
    records::write(storage, records);
}

/// Brings the entry brokers of a queue up to date.
pub(super) fn review(storage: &mut Storage, queue: StoreKey, peers: &Peers) {
    follow(storage, queue, peers);
    adopt(storage, queue, peers);
}

/// Follows the brokers that share a queue. One that is unreachable is forgotten when the queue has no remote messages left, and
/// none return to it.
fn follow(storage: &mut Storage, queue: StoreKey, peers: &Peers) {
    let State { federation, stores, .. } = &mut storage.state;
    let (Some(known), Some(network)) =
        (federation.ownership.entry_brokers.get(&queue), federation.routing.network.as_mut())
    else {
        return;
    };
    let (mut changed, mut gone) = (Vec::new(), Vec::new());
    for (&broker, name) in known {
        if network.is_joined(broker) {
            let now = if peers.circle().contains(&broker) { network.name(broker) } else { None };
            changed.extend((now != name.as_ref()).then(|| (broker, now.cloned())));
        } else if stores[queue].came_from.is_empty()
            && peers.absent_homes().all(|it| name.as_deref() != Some(it))
        {
            gone.push(broker);
        }
    }
    changed.into_iter().for_each(|(broker, name)| set_name(storage, queue, broker, name));
    forget(storage, queue, &gone);
}

/// Names the unreachable entry brokers to which other members return messages. Those that arrived here after such a broker was lost
/// are younger, and must follow.
fn adopt(storage: &mut Storage, queue: StoreKey, peers: &Peers) {
    if storage.state.stores[queue].came_from.is_empty() {
        return;
    }
    for name in peers.absent_homes() {
        let federation = &mut storage.state.federation;
        let remembered =
            || federation.peers.rosters.all.iter().find(|(_, it)| it.name == name && !it.is_retired());
        let id =
            federation.routing.named_brokers.get(name).copied().or_else(|| remembered().map(|(id, _)| *id));
        let Some(id) = id.filter(|id| !federation.is_there(*id)) else { continue };
        if name_of(&storage.state, queue, id).is_none() {
            set_name(storage, queue, id, Some(name.into()));
            recall::look_again_from(&mut storage.state, queue, 0);
        }
    }
}

/// The name of an unreachable entry broker to which nothing returns, because its messages have arrived after it was lost.
pub(super) fn missing_name(state: &mut State, queue: StoreKey, broker: BrokerId) -> Option<Arc<str>> {
    let is_lost = !is_known(state, queue, broker)
        && !state.stores[queue].role().is_subscription()
        && !state.federation.is_there(broker);
    let roster = state.federation.peers.rosters.all.get(&broker).filter(|it| is_lost && !it.is_retired());
    roster.map(|it| it.name.as_str().into())
}

/// Gives such a broker its name, so that its messages return to it. Returns whether the name was missing.
pub(super) fn add_missing_name(storage: &mut Storage, queue: StoreKey, broker: BrokerId) -> bool {
    let Some(name) = missing_name(&mut storage.state, queue, broker) else { return false };
    set_name(storage, queue, broker, Some(name));
    true
}

fn forget(storage: &mut Storage, queue: StoreKey, brokers: &[BrokerId]) {
    for broker in brokers {
        set_name(storage, queue, *broker, None);
        storage.state.federation.ownership.entry_brokers.entry(queue).or_default().remove(broker);
    }
    if storage.state.federation.ownership.entry_brokers.get(&queue).is_some_and(BTreeMap::is_empty) {
        storage.state.federation.ownership.entry_brokers.remove(&queue);
    }
}

/// Forgets the entry brokers of a queue that is deleted, and for which owner their messages came.
pub(crate) fn forget_all(storage: &mut Storage, queue: StoreKey) {
    if let Some(name) = storage.state.store(queue).map(|store| Arc::clone(&store.name)) {
        records::set_last_owned(storage, &name, KeySet::default());
        recall::forget_homes(storage, &name, KeySet::all());
    }
    let known =
        storage.state.federation.ownership.entry_brokers.get(&queue).into_iter().flat_map(BTreeMap::keys);
    let brokers: Vec<BrokerId> = known.copied().collect();
    forget(storage, queue, &brokers);
}

/// After a start.
pub(crate) fn restore(state: &mut State) {
    let mut all = BTreeMap::<StoreKey, EntryBrokers>::new();
    for (queue, fact, _) in records::all(state) {
        if let (Fact::Entry { name, id }, Some(queue)) = (fact, state.queues.get(queue)) {
            all.entry(*queue).or_default().insert(id, Some(name.into()));
        }
    }
    state.federation.ownership.entry_brokers = all;
}
