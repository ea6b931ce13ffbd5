//! Publications that are under way when their channel leaves the topic mode (INT-18).
//!
//! The channel's named objects are owed those that entered the network before the change. The receiver can't tell them from later
//! ones, which it may still get for wildcards or for other brokers. So the entry broker marks each copy that it keeps for a subscriber
//! of exactly its topic. It resends a marked copy that the channel lacks, and its own joins to that channel wait meanwhile.
//! An MQTT session can keep that filter alive after the change. Its broker then announces the channel as closed, which ends the marks.

use crate::channel::switch_off::Switch;
use crate::federation::flow::joins;
use crate::federation::publication::{channel_mode, custody, order, rebuilt_hub};
use crate::message::transit::topic_of;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::origins::Verdict;
use crate::store::role::kept_queue;
use postroad_model::address::Kind;
use postroad_model::id::{BrokerId, EventId, JoinKey, Origin, StoreKey};
use postroad_record::{Extra, Fact, StoredEvent};
use std::collections::BTreeMap;

/// Kept publications that one run of a join looks at.
const SEARCHED: usize = 16_384;

/// For each join, the first kept publication that it may have to wait for; `None` if there is none any more.
#[derive(Debug, Default)]
pub(super) struct Searches(BTreeMap<JoinKey, Option<EventId>>);

/// Marks the copy that a join makes: one that is kept, or one that a leaf sends to a hub, which keeps none for itself.
pub(crate) fn mark_join_copy(state: &State, join: JoinKey, copy: &mut Extra) {
    let Some(join) = state.joins.get(&join) else { return };
    let hub = || hub_named(state, join.interested.as_deref()?);
    if let Some(to) = join.keeps_for.or_else(hub) {
        mark_copy(state, to, copy);
    }
}

/// At a leaf: the id of a hub, also while it is offline.
fn hub_named(state: &State, name: &str) -> Option<BrokerId> {
    let links = state.federation.is_leaf().then_some(&state.federation.peers.links)?;
    links.values().filter_map(|link| link.met.as_ref()).find(|(met, _)| met == name).map(|(_, id)| *id)
}

/// Marks the copy for a broker, if that subscribes to exactly its topic. A channel that is routed here has closed those of the
/// neighbours, even if they do not know it yet.
pub(crate) fn mark_copy(state: &State, to: BrokerId, copy: &mut Extra) {
    let (Some(topic), Some(roster)) = (&copy.topic, state.federation.peers.rosters.all.get(&to)) else {
        return;
    };
    let is_subscribed = roster.filters.contains(topic)
        || (state.federation.is_leaf() && rebuilt_hub::is_own_filter(state, to, topic));
    let is_routed = || {
        channel_mode::routed_entry(state, &state.federation.publications.local.inward(topic)).is_some()
            && state.federation.peers.lead_to(&roster.name)
    };
    if is_subscribed && order::is_enabled(state) && !is_routed() && !is_closed_at(state, to, topic) {
        copy.provenance.set_for_channel(to);
    }
}

pub(crate) fn is_marked(event: &StoredEvent, to: BrokerId) -> bool {
    event.extra.as_ref().is_some_and(|extra| extra.provenance.is_for_channel(to))
}

/// Whether a channel here has this name in the network, and takes no publications.
pub(crate) fn is_closed(state: &State, name: &str) -> bool {
    let channel = state.channels.get(&state.federation.publications.local.inward(name));
    channel.is_some_and(|key| !channel_mode::takes_publications(state, &state.stores[*key]))
}

/// Stores whether a broker has announced the channel of a filter as closed. That must hold while the broker is unreachable.
pub(crate) fn note_closed(storage: &mut Storage, broker: BrokerId, filter: &str, is_closed: bool) {
    if is_closed != is_closed_at(&storage.state, broker, filter) {
        storage.record_fact(Fact::ClosedChannel { broker, name: filter.to_owned(), holds: is_closed });
    }
}

fn is_closed_at(state: &State, broker: BrokerId, name: &str) -> bool {
    let closed = &state.facts.closed_channels;
    !closed.is_empty() && closed.contains(&(broker, name.to_owned()))
}

/// Whether a channel that has left the topic mode still needs a marked publication.
pub(crate) fn is_owed(state: &State, channel: &Store, origin: Origin) -> bool {
    order::is_enabled(state)
        && !channel_mode::takes_publications(state, channel)
        && channel_mode::may_be_open(state, channel)
        && !Switch::Receive.is_off(state, channel)
        && channel.channel().is_some_and(|it| it.readers.objects > 0)
        && channel.origins.judge(origin) == Verdict::New
}

/// Whether a join must wait, because its destination has yet to confirm earlier events that went there as publications.
pub(crate) fn must_join_wait(state: &mut State, key: JoinKey) -> bool {
    let Some(next) = state.federation.publications.mode_changes.0.get(&key).copied().unwrap_or(Some(0))
    else {
        return false;
    };
    let next = first_awaited(state, key, next);
    state.federation.publications.mode_changes.0.insert(key, next);
    next.is_some()
}

/// The first marked publication of a join's channel from `from` on, or the id at which the search goes on.
fn first_awaited(state: &State, key: JoinKey, from: EventId) -> Option<EventId> {
    let join = state.joins.get(&key).filter(|_| order::is_enabled(state))?;
    let (source, to) = (state.store(join.source)?, state.destination_away(&join.settings)?);
    if to.name != *source.name || to.kind == Some(Kind::Queue) {
        return None;
    }
    // In the topic mode, marked publications never cease.
    channel_mode::routed_entry(state, &source.name)?;
    let broker = to.broker.filter(|broker| state.federation.peers.lead_to(broker))?;
    let (id, queue) = queue_for(state, &broker)?;
    let topic = state.federation.publications.local.outward(&source.name);
    let events = state.store(queue)?.log.from(from).map(|entry| entry.event());
    let is_awaited = |event: &StoredEvent| is_marked(event, id) && topic_of(event) == Some(&topic);
    let (_, first) = events.enumerate().find(|(at, event)| *at == SEARCHED || is_awaited(event))?;
    Some(first.id)
}

/// The id of a neighbour, and the queue in which marked copies wait for its confirmation.
fn queue_for(state: &State, neighbour: &str) -> Option<(BrokerId, StoreKey)> {
    if let Some(hub) = hub_named(state, neighbour) {
        return Some((hub, joins::join_queue(state, custody::topic_join(state, neighbour)?.key)?));
    }
    let mut rosters =
        state.federation.peers.rosters.all.iter().filter(|(_, roster)| roster.name == neighbour);
    rosters.find_map(|(id, _)| Some((*id, *state.queues.get(kept_queue(*id).as_str())?)))
}

/// Forgets the joins that have ended.
pub(crate) fn tick(state: &mut State) {
    state.federation.publications.mode_changes.0.retain(|join, _| state.joins.contains_key(join));
}
