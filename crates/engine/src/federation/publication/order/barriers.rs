//! An event of a joined channel reaches a broker twice: by the join, and as a publication. The join's copy must not overtake the
//! publisher's earlier publications, which may have other topics or fail the join's filter.
//!
//! So that copy carries a *barrier*: a sequence number of the entry broker that is above that of the event's publication. Where the
//! copy would reach the subscribers of publications, it waits in `holds` until the publication has arrived, or the floor has passed
//! the barrier. The other subscribers of its channel do not wait.

use super::{holds, own_digest, stamp_in};
use crate::broker::Broker;
use crate::channel::switch_off::Switch;
use crate::federation::peer::connection::Link;
use crate::federation::publication::origin_flags::Mark;
use crate::federation::publication::receipts::next_towards;
use crate::federation::publication::{channel_mode, forward};
use crate::join::Join;
use crate::message::transit::{came_from, topic_of};
use crate::state::State;
use crate::store::Store;
use crate::topic::settings;
use postroad_model::address::{Address, Kind};
use postroad_model::id::{BrokerId, JoinKey, StoreKey};
use postroad_model::provenance::{Barrier, BarrierKind, Digest};
use postroad_model::refusal::Refusal;
use postroad_model::transit::Destination;
use postroad_record::{Extra, StoredEvent};
use std::sync::Arc;

pub(crate) fn barrier_of(event: &StoredEvent) -> Option<Barrier> {
    event.extra.as_ref()?.provenance.barrier()
}

/// Gives the copy that a join makes of an event the right barrier: the event's own, a new one, or none.
pub(crate) fn mark_copy(state: &State, join: JoinKey, event: &StoredEvent, copy: &mut Extra) {
    let Some(join) = state.joins.get(&join) else { return };
    let before = event.extra.as_deref();
    let barrier = if state.fanout.log == Some(join.source) {
        before.and_then(inherited)
    } else {
        state.store(join.source).and_then(|channel| for_join(state, join, channel, before))
    };
    copy.provenance.set_barrier(barrier);
}

/// The barrier that an event has come with. That of a leaf's join to its hub ends there, because the hub is the entry broker.
fn inherited(extra: &Extra) -> Option<Barrier> {
    extra.provenance.barrier().filter(|it| it.kind != BarrierKind::LeafToHub)
}

/// The destination of a join to the channel of the same name at another broker.
fn namesake_of(state: &State, join: &Join) -> Option<Address> {
    let to = state.destination_away(&join.settings)?;
    (to.name == join.settings.source && to.kind != Some(Kind::Queue)).then_some(to)
}

/// `None` unless the join keeps the event's name, and the publication may be kept for a durable subscriber.
fn for_join(state: &State, join: &Join, channel: &Store, before: Option<&Extra>) -> Option<Barrier> {
    let (log, topic) = (state.store(state.fanout.log?)?, &*channel.name);
    let publications = &state.federation.publications;
    let is_leaf = state.federation.is_leaf();
    if channel.is_queue() || !(is_leaf || publications.order.stamps.has_filters()) {
        return None;
    }
    if !is_leaf && !publications.order.stamps.is_kept(&publications.local.outward(topic)) {
        return None;
    }
    let to = namesake_of(state, join)?;
    if let Some(extra) = before {
        let of_stamp = stamp_in(extra).map(|it| Barrier {
            entry: it.entry,
            sequence: it.sequence.saturating_add(1),
            kind: BarrierKind::EntryBroker,
        });
        if let Some(barrier) = inherited(extra).or(of_stamp) {
            return Some(barrier);
        }
    }
    let peers = &state.federation.peers;
    let hub = to.broker.as_deref().filter(|name| is_leaf && peers.lead_to(name));
    if is_leaf {
        let mut hubs = peers.links.values().filter_map(Link::neighbour_name);
        hubs.any(|it| hub.is_none_or(|hub| hub == it) && forward::is_sent_to(state, it, topic))
            .then_some(())?;
    }
    let is_published = !before.is_some_and(|extra| extra.is_local)
        && !Switch::Send.is_off(state, channel)
        && settings::goes_abroad(state, topic);
    let kind = match hub {
        Some(_) => BarrierKind::LeafToHub,
        None if is_leaf => BarrierKind::LeafBeyondHub(BrokerId(state.broker_id)),
        None => BarrierKind::EntryBroker,
    };
    is_published.then(|| Barrier { entry: own_digest(state), sequence: log.next_id, kind })
}

/// The broker that has set a barrier. Only durable subscribers wait for one that is unreachable.
fn entry_of(state: &mut State, store: StoreKey, event: &StoredEvent, barrier: Barrier) -> Option<BrokerId> {
    let neighbour = came_from(event.extra.as_deref()).filter(|it| Digest::of_broker(*it) == barrier.entry);
    holds::entry_in_hold(state, barrier.entry).or(neighbour).or_else(|| {
        let Some(entry) = holds::known_entry(state, barrier.entry) else {
            // One leaf has no roster of another, and can't tell whether it is reachable.
            let BarrierKind::LeafBeyondHub(leaf) = barrier.kind else { return None };
            return has_durable(state, store, event).then_some(leaf);
        };
        (next_towards(state, entry, &[], None).is_some() || has_durable(state, store, event)).then_some(entry)
    })
}

/// Whether a durable subscriber here gets an event for `store`.
fn has_durable(state: &State, store: StoreKey, event: &StoredEvent) -> bool {
    let (store, local) = (&state.stores[store], &state.federation.publications.local);
    let topic = topic_of(event).unwrap_or(&store.name);
    (!store.is_hidden && store.channel().is_some_and(|it| it.readers.objects > 0))
        || local.durable_before(u64::MAX).any(|filter| postroad_topics::matches(filter, topic))
}

/// Whether a leaf's event gets this hub's barrier from a further join. That covers only the publications that the leaf has sent here
/// itself, so it is not enough that the event's publication has arrived, perhaps from another hub.
pub(super) fn needs_floor(state: &State, store: StoreKey, event: &StoredEvent) -> bool {
    let (channel, publications) = (&state.stores[store], &state.federation.publications);
    let mut joins = channel.joins_out.iter().filter_map(|key| state.joins.get(key));
    barrier_of(event).is_some_and(|it| it.kind == BarrierKind::LeafToHub)
        && !channel.is_hidden
        && joins.any(|it| namesake_of(state, it).is_some())
        && publications.order.stamps.is_kept(&publications.local.outward(&channel.name))
}

/// Lets a copy with a barrier wait on its way into `$topics`, or into the channel of its topic. `None` if it need not wait.
pub(crate) fn hold_publication(
    broker: &mut Broker,
    store: StoreKey,
    event: &StoredEvent,
) -> Option<Result<(), Refusal>> {
    let state = &mut broker.storage.state;
    let barrier = barrier_of(event).filter(|it| it.entry != own_digest(state))?;
    let origin = event.extra.as_ref()?.origin.filter(|it| !holds::has_taken(state, store, *it))?;
    if holds::has_joined_copy(state, barrier.entry, origin) {
        return Some(Ok(()));
    }
    let entry = entry_of(state, store, event, barrier)?;
    Some(holds::wait(broker, entry, store, event))
}

/// Lets a join's event wait on its way into a channel whose subscribers get publications too, or through which a leaf's events
/// go on. Later events of that join wait behind it, whatever the channel's mode is by then. `None` if it need not wait.
pub(crate) fn hold_joined(
    broker: &mut Broker,
    store: StoreKey,
    event: &StoredEvent,
) -> Option<Result<(), Refusal>> {
    let state = &mut broker.storage.state;
    let (channel, extra) = (&state.stores[store], event.extra.as_deref()?);
    if channel.is_queue() || extra.topic.is_some() || !extra.provenance.is_joined() {
        return None;
    }
    let own = barrier_of(event).filter(|barrier| {
        let is_mixed =
            channel_mode::has_subscribers(channel) && channel_mode::takes_publications(state, channel);
        let is_early = || extra.origin.is_some_and(|origin| !holds::has_taken(state, store, origin));
        barrier.entry != own_digest(state) && ((is_mixed && is_early()) || needs_floor(state, store, event))
    });
    let (name, mut extra) = (channel.name.to_string(), extra.clone());
    let entry = match holds::entry_for_join(state, &(name.clone(), extra.provenance.last_store())) {
        Some(Ok(entry)) => entry,
        Some(Err(full)) => return Some(Err(full)),
        None => entry_of(state, store, event, own?)?,
    };
    Arc::make_mut(extra.transit.get_or_insert_default()).destination =
        Some(Destination { store: name, broker: state.settings.name.clone() });
    Some(holds::wait(broker, entry, store, &StoredEvent { extra: Some(Arc::new(extra)), ..event.clone() }))
}

/// The name of the channel for which [`hold_joined`] has held an event.
pub(super) fn held_for(event: &StoredEvent) -> Option<&str> {
    let extra = event.extra.as_ref().filter(|extra| extra.topic.is_none())?;
    Some(&extra.transit.as_ref()?.destination.as_ref()?.store)
}

/// Such an event as its channel gets it. It keeps its barrier for `$topics` and for further joins.
pub(super) fn released(mut event: StoredEvent) -> StoredEvent {
    if let Some(extra) = event.extra.as_mut().map(Arc::make_mut) {
        extra.transit.iter_mut().for_each(|transit| Arc::make_mut(transit).destination = None);
    }
    event
}

/// Keeps the copy of a leaf's join from other brokers, if the hub has dropped its publication as overtaken (`duplicates`). That is kept
/// for them in the leaf's order. The join's copy would begin an order of its own, and overtake the leaf's other topics.
pub(super) fn local_if_overtaken(state: &State, mut event: StoredEvent) -> StoredEvent {
    let is_of_leaf = barrier_of(&event).is_some_and(|it| it.kind == BarrierKind::LeafToHub);
    if let Some(extra) = event.extra.as_mut().filter(|_| is_of_leaf)
        && extra.origin.is_some_and(|origin| Mark::Overtaken.is_set_here(state, origin))
    {
        Arc::make_mut(extra).is_local = true;
    }
    event
}
