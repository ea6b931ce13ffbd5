//! Queues that are known by name in the whole network, as the cluster queues of IBM MQ are (RES-L7). Messages for them are addressed to
//! their broker, so they need no consumer and stay where they arrive.

use crate::state::State;
use crate::store::Store;
use postroad_model::id::BrokerId;
use postroad_network::{Key, Network, Value, Wanted};

/// The entry is that of a broker with this prefix before the queue's name. Brokers of earlier versions pass such an entry on.
const PREFIX: &str = "$host/";

fn key_for(queue: &str) -> Key {
    Key::Awaited(format!("{PREFIX}{queue}").into())
}

/// Whether a store is a queue with the setting `advertise`.
pub(crate) fn is_advertised(store: &Store) -> bool {
    store.queue().is_some_and(|queue| queue.settings.advertise)
}

/// Tells other brokers whether this one advertises a queue.
pub(super) fn tell(network: &mut Network, queue: &str, is_advertised: bool, now: u64) {
    let key = key_for(queue);
    if is_advertised || network.has_own(&key) {
        network.set(key, is_advertised.then(|| Value::Wanted(Wanted::new(0, []))), now);
    }
}

/// The broker that gets this one's messages for a queue: one that can be reached, if there is any. Of several, each sender keeps to its
/// own choice, so its messages stay in order.
pub(crate) fn host_of<'s>(state: &'s State, queue: &str) -> Option<&'s str> {
    let network = state.links.network.as_ref().filter(|_| state.settings.use_advertised)?;
    let hosts = network.wanting(&key_for(queue)).into_iter().map(|entry| entry.broker);
    let named = hosts.filter_map(|host| Some((host, &**network.name(host)?)));
    let own = BrokerId(state.broker_id);
    let distance = |host: BrokerId| u128::from_be_bytes(host.0) ^ u128::from_be_bytes(own.0);
    let present = named.filter(|(_, name)| !state.links.rosters.is_retired(name));
    present.min_by_key(|(host, _)| (!network.was_reached(*host), distance(*host))).map(|(_, name)| name)
}
