//! Ownership: one owner in the network for each *key*, which is an exclusive queue or a bucket of message groups (docs/adr/0010).
//!
//! Only the owner delivers the messages of a key, and the others forward theirs to it. Without an owner they wait. Ordinary flows
//! carry all of them, so these rules can delay a message, but can neither lose nor duplicate it.
//!
//! `postroad_network::ownership` decides the owners, and `agreement` drives it. `recall` returns messages to their entry brokers before
//! an owner changes, and `route_history` has them returned before a route changes. `in_doubt` finds the keys whose messages can't
//! return, `lost_relay` those that an unreachable relay may hold, and `holdings` those at an unreachable owner or on their way home.
//! `resend` follows the messages that go round a lost relay, and `relay_copies` their copies at that relay.
//! `groups` narrows waits to groups, and `waits` limits and reports them. `slow_links` measures slow links, and `new_peers` awaits a neighbour's table.
//! `entry_brokers` remembers the entry brokers, and `records` has the records of all this. This file applies the owners to dispatch.

pub(crate) mod agreement;
pub(crate) mod entry_brokers;
pub(crate) mod groups;
pub(crate) mod holdings;
pub(crate) mod in_doubt;
mod invariants;
pub(crate) mod lost_relay;
pub(crate) mod new_peers;
pub(crate) mod orderly_stop;
pub(crate) mod recall;
pub(crate) mod records;
pub(crate) mod relay_copies;
pub(crate) mod resend;
pub(crate) mod route_history;
pub(crate) mod slow_links;
pub(crate) mod waits;

use crate::broker::Broker;
use crate::federation::ownership::entry_brokers::EntryBrokers;
use crate::federation::ownership::groups::Group;
use crate::federation::ownership::holdings::Holdings;
use crate::federation::ownership::in_doubt::Doubt;
use crate::federation::ownership::orderly_stop::Stops;
use crate::federation::ownership::recall::Recall;
use crate::federation::ownership::relay_copies::Copies;
use crate::federation::ownership::resend::Timers;
use crate::federation::ownership::route_history::RouteHistory;
use crate::federation::ownership::waits::Wait;
use crate::federation::peer::Peers;
use crate::federation::routing::{replay, unforwarded};
use crate::message::transit;
use crate::queue::owners::Owners;
use crate::queue::routes::RemoteConsumers;
use crate::scheduler::mix;
use crate::state::State;
use crate::store::Store;
use postroad_model::id::{BrokerId, EventId, StoreKey, WallMs};
use postroad_model::provenance::Provenance;
use postroad_network::Key;
use postroad_network::ownership::{Agreements, KeySet, WHOLE_QUEUE};
use postroad_record::StoredEvent;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The owners of exclusive queues and message groups, and the messages that must keep their order.
#[derive(Debug, Default)]
pub(super) struct Ownership {
    /// The agreement about the owners of exclusive queues and groups.
    agreements: Agreements,
    /// The neighbours behind slow links with their round-trip times in milliseconds, while a claim is overdue.
    lags: Vec<(BrokerId, u64)>,
    /// The progress of sending messages home, for queues that `agreements` knows.
    recalls: BTreeMap<Arc<str>, Recall>,
    /// The routes that the messages of exclusive queues and groups have taken.
    route_histories: BTreeMap<StoreKey, RouteHistory>,
    /// The records of `route_histories`, `holdings` and `entry_brokers`.
    routes_taken: BTreeMap<(String, String, BrokerId), Vec<u64>>,
    /// The keys of which other brokers may still hold messages that came from here.
    holdings: Holdings,
    /// The brokers at which the messages of each queue have entered the network.
    entry_brokers: BTreeMap<StoreKey, EntryBrokers>,
    /// Neighbours that have just connected and have yet to update the table.
    new_peers: BTreeMap<BrokerId, new_peers::NewPeer>,
    /// The messages in doubt of each queue.
    doubts: BTreeMap<Arc<str>, Doubt>,
    resend_timers: Timers,
    /// The messages of each queue and entry broker that may have a second copy on another route.
    copies: BTreeMap<StoreKey, BTreeMap<BrokerId, Copies>>,
    /// The waits of each queue for unreachable brokers.
    waits: BTreeMap<Arc<str>, Wait>,
    /// The orderly stops of this broker and of its neighbours.
    stops: Stops,
}

/// The events and questions of the other parts.
impl Ownership {
    /// The network table has changed for a queue.
    pub(super) fn on_table_changed(&mut self, queue: Arc<str>) {
        self.agreements.mark_due(queue);
    }

    /// A queue is to be reviewed again as soon as messages are confirmed.
    pub(super) fn on_queue_waiting(&mut self, queue: Arc<str>) {
        self.agreements.mark_waiting(queue);
    }

    /// Whether a handover waits for neighbours to confirm messages.
    pub(super) fn awaits_confirmations(&self) -> bool {
        self.agreements.are_waiting()
    }

    /// Whether a connected neighbour has yet to send its entries of the network table.
    pub(super) fn awaits_any_table(&self, peers: &Peers) -> bool {
        self.new_peers.keys().any(|peer| peers.conn_to(*peer).is_some())
    }

    pub(super) fn has_route_history(&self, queue: StoreKey) -> bool {
        self.route_histories.contains_key(&queue)
    }

    /// Whether any queue sends messages back to their entry brokers.
    pub(super) fn is_recalling(&self) -> bool {
        !self.recalls.is_empty()
    }

    /// Whether recalled messages of this queue have yet to leave.
    pub(super) fn has_leaving(&self, queue: &str) -> bool {
        self.recalls.get(queue).is_some_and(recall::Recall::has_leaving)
    }

    /// Whether a relay may still hold messages that this queue has returned.
    pub(super) fn has_relayed_returns(&self, queue: &str) -> bool {
        self.holdings.relays_of_returns(queue).next().is_some()
    }

    /// The time by which a consumer that attaches now ranks among those of all brokers.
    pub(super) fn rank_of_attach(&self, queue: &str, now: WallMs) -> WallMs {
        self.agreements.time_of_attach(queue, now)
    }

    #[cfg(test)]
    pub(super) fn describe_agreements(&self) -> String {
        format!("{:?} {:?}", self.agreements, self.recalls)
    }
}

/// The reason why the messages of a queue wait for an owner or for earlier messages, if they do.
pub(super) fn delay_of(state: &State, queue: StoreKey) -> Option<String> {
    let agreements = &state.federation.ownership.agreements;
    in_doubt::delay_of(state, queue)
        .or_else(|| route_history::delay_of(state, queue))
        .or_else(|| agreements.delay_of(&state.stores[queue].name).map(str::to_owned))
}

/// The broker whose consumers may have a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// Any: the message has no key, or its owner is not to get it.
    Any,
    /// This one, which owns this key.
    Here(u16),
    There(BrokerId),
    /// None yet, for this key.
    Unsettled(u16),
}

fn owners_of(store: &Store) -> Option<&Owners> {
    store.expect_queue().routes.owners.as_deref()
}

/// The brokers that share a queue with this one, this one included.
pub(crate) fn circle_of(state: &mut State, queue: &str) -> BTreeSet<BrokerId> {
    let network = state.federation.routing.network.as_mut();
    network.map(|network| network.owner_circle(&queue.into())).unwrap_or_default()
}

/// The owner of a message of a queue. One that is not in memory counts as having no group.
pub(crate) fn owner_of(state: &State, store: &Store, event: &StoredEvent) -> Owner {
    let owner = assigned_owner(state, store, event);
    if relay_copies::is_withheld(state, store, event, owner) { Owner::Unsettled(WHOLE_QUEUE) } else { owner }
}

/// The keys whose later messages must stay behind a message: none if its owner does not select it, and all if it is not in memory.
pub(crate) fn keys_behind(state: &State, store: &Store, event: &StoredEvent) -> KeySet {
    let Some(owners) = owners_of(store) else { return KeySet::default() };
    let message = state.bodies.get(event.body);
    match assigned_owner(state, store, event) {
        _ if message.is_none() => KeySet::all(),
        Owner::Any => KeySet::default(),
        Owner::There(_) if replay::brokers_that_want(state, store.key, event).is_empty() => KeySet::default(),
        _ => owners.key_of(store.expect_queue(), message).into_iter().collect(),
    }
}

/// The owner without regard to a second copy of the message.
fn assigned_owner(state: &State, store: &Store, event: &StoredEvent) -> Owner {
    let (queue, Some(owners)) = (store.expect_queue(), owners_of(store)) else { return Owner::Any };
    if event.destination().is_some() {
        return Owner::Any;
    }
    let Some(key) = owners.key_of(queue, state.bodies.get(event.body)) else {
        return key_of_ungrouped(store).map_or(Owner::Any, Owner::Unsettled);
    };
    if owners.assignment.own().has(key) {
        // The next consumer here may be younger than one at another broker.
        let is_served = key != WHOLE_QUEUE || queue.rings.first().map(|(_, first)| first) == owners.active;
        let waits = owners.in_doubt.has(key) || owners.recalled.has(key) || is_held(state, store, event, key);
        return if is_served && !waits { Owner::Here(key) } else { Owner::Unsettled(key) };
    }
    let Some(owner) = owners.assignment.remote_owner(key) else {
        return Owner::Unsettled(key);
    };
    if owners.assignment.has_sole_owner()
        && !queue.rings.is_empty()
        && !queue.settings.paused
        && queue.settings.put
    {
        // That broker has yet to learn of the consumers here, which are to get new groups.
        return Owner::Unsettled(key);
    }
    // As on one broker, a message that the owner of its group does not select, or has refused, is for all others (QU-11).
    let was_passed_on = was_passed_on(event, owner);
    let is_not_for = |there: &RemoteConsumers| {
        unforwarded::stays(state, store, event, there).is_some()
            || (key != WHOLE_QUEUE && (was_passed_on || !replay::selects(state, event, there)))
    };
    if queue.routes.consuming().any(|there| there.broker == owner && is_not_for(there)) {
        Owner::Any
    } else {
        Owner::There(owner)
    }
}

/// Whether an unreachable owner may hold earlier messages of a message's group.
#[inline]
fn is_held(state: &State, store: &Store, event: &StoredEvent, key: u16) -> bool {
    owners_of(store).is_some_and(|owners| {
        !owners.held.is_empty() && owners.held.has(Group::of(key, state.bodies.get(event.body))) == Some(true)
    })
}

/// The key with which messages without a group wait and go home, if they do now (NET-1302).
#[inline]
fn key_of_ungrouped(store: &Store) -> Option<u16> {
    owners_of(store)?.assignment.key_of_ungrouped().filter(|key| is_awaited(store, *key))
}

/// Whether a message has left a broker that owned its group. It may also have passed that broker before it became the owner.
fn was_passed_on(event: &StoredEvent, owner: BrokerId) -> bool {
    transit::passed(event).is_some_and(|path| path.contains(&owner))
        && event.extra.as_ref().is_some_and(|extra| extra.provenance.is_passed_on())
}

/// Marks a leaving message as passed on, if this broker owns its group.
#[inline]
pub(crate) fn mark_if_owned(state: &State, store: &Store, event: &StoredEvent, provenance: &mut Provenance) {
    if owners_of(store).is_some_and(|owners| !owners.assignment.own().is_empty())
        && matches!(owner_of(state, store, event), Owner::Here(_))
    {
        provenance.set_passed_on();
    }
}

/// Whether a consumer here that wants a message must not have it now. If its key has no owner, this broker will claim it.
pub(crate) fn is_kept_from_consumers(state: &State, store: &Store, id: EventId) -> bool {
    match (owner_of(state, store, store.log[id].event()), owners_of(store)) {
        (Owner::Unsettled(key), Some(owners)) => {
            owners.wishes.borrow_mut().want(key);
            true
        }
        (owner, _) => matches!(owner, Owner::There(_)),
    }
}

/// Whether all later messages wait behind one that is kept back, so that a single consumer gets them in order (NET-1302).
pub(crate) fn holds_up_queue(state: &State, store: &Store, id: EventId) -> bool {
    let event = store.log[id].event();
    let Owner::Unsettled(key) = owner_of(state, store, event) else { return false };
    relay_copies::awaits_reply(state, store, event)
        || (is_awaited(store, key) && !is_held(state, store, event, key))
}

/// Whether all later messages of a queue wait while one of this group does.
fn is_awaited(store: &Store, key: u16) -> bool {
    owners_of(store).is_some_and(|owners| owners.assignment.is_awaited(key) && !owners.in_doubt.has(key))
}

/// Whether a message must not take any route now. If its group has no owner, a broker with consumers is asked to claim it.
pub(crate) fn is_kept_from_routes(broker: &mut Broker, queue: StoreKey, id: EventId, owner: Owner) -> bool {
    match owner {
        Owner::Any | Owner::There(_) => false,
        Owner::Here(WHOLE_QUEUE) | Owner::Unsettled(WHOLE_QUEUE) => true,
        Owner::Here(_) => {
            let here = &broker.storage.state.stores[queue].expect_queue().rings;
            // If the last consumer has just left, the group waits for its next owner.
            here.is_empty() || here.all().any(|consumer| broker.consumer_wants(consumer, queue, id))
        }
        Owner::Unsettled(key) => offer(&mut broker.storage.state, queue, id, key),
    }
}

/// Asks the nearest broker that wants a message to take its group; idle ones come first. False if none that shares the queue wants it.
fn offer(state: &mut State, queue: StoreKey, id: EventId, key: u16) -> bool {
    let store = &state.stores[queue];
    let Some(owners) = owners_of(store) else { return false };
    if owners.wishes.borrow().contains(key) {
        return true;
    }
    let event = store.log[id].event();
    let wants = |there: &&RemoteConsumers| {
        owners.assignment.is_member(there.broker)
            && unforwarded::stays(state, store, event, there).is_none()
            && replay::selects(state, event, there)
    };
    let takers: Vec<_> =
        store.expect_queue().routes.consuming().filter(wants).map(|it| (it.broker, it.is_idle)).collect();
    let of = Key::Queue(Arc::clone(&store.name));
    let Some(network) = state.federation.routing.network.as_mut() else { return false };
    let ranks = takers.into_iter().map(|(broker, is_idle)| {
        let link_names = &state.federation.peers.link_names;
        let ways = link_names.keys().filter_map(|link| network.way(link, broker, &[], Some(&of)).ok());
        let spread = broker.0.iter().fold(u64::from(key), |hash, byte| mix(hash ^ u64::from(*byte)));
        (!is_idle, Reverse(ways.map(|way| way.priority).max()), spread, broker)
    });
    let (Some((.., taker)), Some(owners)) = (ranks.min(), owners_of(&state.stores[queue])) else {
        return false;
    };
    owners.wishes.borrow_mut().offer(key, taker);
    true
}
