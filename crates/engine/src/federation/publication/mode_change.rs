//! Publications that are under way when their channel leaves the topic mode (INT-18).
//!
//! The channel's named objects are owed those that entered the network before the change. The receiver can't tell them from later
//! ones, which it may still get for wildcards or for other brokers. So the entry broker marks each copy that it keeps for an open
//! channel. It resends a marked copy that the channel lacks, and its own joins to that channel wait meanwhile.
//! For a leaf's publication, the hub goes by the channels that were open when the leaf queued it (`known_channels`).

use crate::broker::Broker;
use crate::channel::switch_off::Switch;
use crate::federation::flow::joins;
use crate::federation::publication::order::stamps;
use crate::federation::publication::{channel_mode, custody, forward, known_channels, origin};
use crate::federation::routing::known_links;
use crate::message::transit::{came_from, topic_of};
use crate::state::State;
use crate::store::Store;
use crate::store::origins::Verdict;
use crate::store::role::kept_queue;
use postroad_model::address::Kind;
use postroad_model::id::{BrokerId, EventId, JoinKey, Origin, StoreKey};
use postroad_model::provenance::{Digest, LeafStamp};
use postroad_record::{Extra, KnownChannel, StoredEvent};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// Kept publications that one run of a join looks at.
const SEARCHED: usize = 16_384;

/// For each join, the kept publications that it may have to wait for; `None` if there are none any more. The range is fixed at the
/// first search, because the marks of a leaf's publications need not cease.
#[derive(Debug, Default)]
pub(super) struct Searches(BTreeMap<JoinKey, Option<Range<EventId>>>);

/// Marks the copy that a join makes of a publication: one that is kept, or one that a leaf sends to a hub.
pub(crate) fn mark_join_copy(state: &State, join: JoinKey, event: &StoredEvent, copy: &mut Extra) {
    let (Some(join), Some(topic)) = (state.joins.get(&join), &copy.topic) else { return };
    let was_routed = |extra: &Arc<Extra>| match extra.interest_hops {
        0 => extra.origin_store.is_some() && is_routed(state, topic),
        _ => extra.provenance.leaf_stamp().is_some_and(|it| it.is_routed),
    };
    if Some(join.source) == state.fanout.log && event.extra.as_ref().is_some_and(was_routed) {
        copy.provenance.set_routed();
    }
    if let (Some(to), Some(extra)) = (join.keeps_for, &event.extra) {
        mark_copy(state, to, extra, copy);
    } else if let Some(hub) = join.interested.as_deref().and_then(|name| hub_named(state, name))
        && let Some(closings) = known_channels::closings_of(state, hub)
    {
        let is_unwanted =
            known_channels::is_outdated(state, hub) && is_declined_by_current_hubs(state, topic);
        let closings = (!is_unwanted).then_some(closings);
        let stamp = LeafStamp { hub: Digest::of_broker(hub), closings, is_routed: is_routed(state, topic) };
        copy.provenance.set_leaf_stamp(stamp);
    }
}

/// At a leaf: whether a hub with a current count could get a topic, and none of those wants it.
fn is_declined_by_current_hubs(state: &State, topic: &str) -> bool {
    let topic = state.federation.publications.local.inward(topic);
    let current = known_channels::hubs(state).filter(|(_, id)| !known_channels::is_outdated(state, *id));
    let mut open = current.filter(|(hub, _)| forward::lets_topic_pass(state, hub, &topic)).peekable();
    open.peek().is_some() && !open.any(|(hub, _)| forward::is_sent_to(state, hub, &topic))
}

fn hub_named(state: &State, name: &str) -> Option<BrokerId> {
    known_channels::hubs(state).find(|(hub, _)| *hub == name).map(|(_, id)| id)
}

/// Whether the channel of a topic is routed here. That has closed those of the neighbours, even if they do not know it yet.
fn is_routed(state: &State, topic: &str) -> bool {
    channel_mode::is_reviewed_as_routed(state, &state.federation.publications.local.inward(topic))
}

/// Marks the copy of a publication that is kept for a broker, if that one's channel is owed it.
pub(crate) fn mark_copy(state: &State, to: BrokerId, publication: &Extra, copy: &mut Extra) {
    let Some(topic) = copy.topic.as_ref() else { return };
    let peers = &state.federation.peers;
    let is_owed = was_open_for_leaf(state, to, topic, publication).unwrap_or_else(|| {
        known_channels::is_open(state, to, topic)
            && !(is_routed(state, topic) && peers.lead_to(&peers.rosters.name_of(to)))
    });
    if is_owed {
        copy.provenance.set_for_channel(to);
    }
}

/// The stamp of a publication that a leaf has sent to this hub.
fn leaf_stamp(state: &State, publication: &Extra) -> Option<LeafStamp> {
    publication.provenance.leaf_stamp().filter(|it| it.hub == Digest::of_broker(BrokerId(state.broker_id)))
}

/// Whether a broker's channel was open for all that a leaf knew when it queued a publication. `None` if that has no leaf's stamp.
fn was_open_for_leaf(state: &State, at: BrokerId, topic: &Arc<str>, publication: &Extra) -> Option<bool> {
    let stamp = leaf_stamp(state, publication)?;
    let was_open = known_channels::get(state, at, topic).is_some_and(|channel| match channel {
        KnownChannel::Open => stamp.closings.is_some(),
        KnownChannel::Closed(number) => stamp.closings.is_some_and(|it| it < number),
    });
    // The hub that has confirmed a second copy has decided about it, and may have told the leaf of later closings.
    let is_first_copy = !publication.provenance.is_second_copy();
    let is_neighbour = || {
        at == BrokerId(state.broker_id)
            || came_from(Some(publication)).is_some_and(|leaf| known_links::has_link(state, leaf, at))
    };
    Some(was_open && is_first_copy && !(stamp.is_routed && is_neighbour()))
}

pub(crate) fn is_marked(event: &StoredEvent, to: BrokerId) -> bool {
    event.extra.as_ref().is_some_and(|extra| extra.provenance.is_for_channel(to))
}

/// Whether a publication is from a time when the channel of its topic was open here.
pub(crate) fn is_for_channel_here(state: &State, publication: &Extra) -> bool {
    let own = BrokerId(state.broker_id);
    let topic = publication.topic.as_ref().filter(|_| leaf_stamp(state, publication).is_some());
    let topic = topic.map(|it| origin::onward_topic(state, it, publication));
    publication.provenance.is_for_channel(own)
        || topic.is_some_and(|it| was_open_for_leaf(state, own, &it, publication) == Some(true))
}

/// Whether a channel has closed since a leaf queued a publication for this hub.
pub(crate) fn is_before_closing(state: &State, event: &StoredEvent) -> bool {
    let stamp = event.extra.as_ref().and_then(|extra| leaf_stamp(state, extra));
    stamp.is_some_and(|it| {
        it.closings.is_some() && it.closings < known_channels::closings_of(state, BrokerId(state.broker_id))
    })
}

/// Keeps such a publication for the brokers whose channels are owed it, unless one of their remaining filters does.
pub(crate) fn keep_for_closed(broker: &mut Broker, event: &StoredEvent) {
    let state = &broker.storage.state;
    let Some((extra, topic)) = event.extra.as_deref().zip(topic_of(event)) else { return };
    let topic = origin::onward_topic(state, topic, extra);
    let closed = known_channels::named(state, &topic).filter(|(_, it)| *it != KnownChannel::Open);
    let owed = closed.map(|(to, _)| to).filter(|&to| {
        to != BrokerId(state.broker_id)
            && state.federation.peers.rosters.all.get(&to).is_some_and(|it| !it.is_retired())
            && custody::enters_here(state, extra, to)
            && was_open_for_leaf(state, to, &topic, extra) == Some(true)
    });
    for to in owed.collect::<Vec<_>>() {
        let mut copy = Extra { topic: Some(Arc::clone(&topic)), ..extra.clone() };
        if custody::is_wanted_at(broker.state(), to, &with_extra(event, copy.clone())) {
            custody::catch_up_for(broker, to);
        } else {
            stamps::stamp_alone(&mut broker.storage, &mut copy);
            copy.provenance.set_for_channel(to);
            let queue = custody::open_kept_queue(&mut broker.storage, to);
            custody::copy_publication(broker, &with_extra(event, copy), queue, None);
        }
        let channel = broker.state().federation.publications.local.inward(&topic);
        search_again(&mut broker.storage.state, &channel);
    }
}

/// Makes the joins of a channel look again for publications that they must not overtake.
fn search_again(state: &mut State, channel: &str) {
    if let Some(key) = state.channels.get(channel) {
        for join in &state.stores[*key].joins_out {
            state.federation.publications.mode_changes.0.remove(join);
        }
    }
}

/// Comes before the review of a channel. If that finds it newly routed, the publications from before are copied with their marks first.
pub(crate) fn before_review(broker: &mut Broker, channel: &str) {
    let state = broker.state();
    if channel_mode::is_reviewed_as_routed(state, channel)
        || channel_mode::routed_entry(state, channel).is_none()
    {
        return;
    }
    custody::catch_up_for_all(broker);
    search_again(&mut broker.storage.state, channel);
}

fn with_extra(event: &StoredEvent, extra: Extra) -> StoredEvent {
    StoredEvent { extra: Some(Arc::new(extra)), ..event.clone() }
}

/// Whether a channel that has left the topic mode still needs a marked publication.
pub(crate) fn is_owed(state: &State, channel: &Store, origin: Origin) -> bool {
    !channel_mode::takes_publications(state, channel)
        && channel_mode::may_be_open(channel)
        && !Switch::Receive.is_off(state, channel)
        && channel.channel().is_some_and(|it| it.readers.objects > 0)
        && channel.origins.judge(origin) == Verdict::New
}

/// Whether a join must wait, because its destination has yet to confirm earlier events that went there as publications.
pub(crate) fn must_join_wait(state: &mut State, key: JoinKey) -> bool {
    let known = state.federation.publications.mode_changes.0.get(&key).cloned();
    let Some(range) = known.unwrap_or(Some(0..EventId::MAX)) else { return false };
    let rest = awaited(state, key, range);
    let must_wait = rest.is_some();
    state.federation.publications.mode_changes.0.insert(key, rest);
    must_wait
}

/// The part of a range that begins with the first marked publication of a join's channel, or with the id at which the search goes on.
fn awaited(state: &State, key: JoinKey, range: Range<EventId>) -> Option<Range<EventId>> {
    let join = state.joins.get(&key)?;
    let (source, to) = (state.store(join.source)?, state.destination_away(&join.settings)?);
    if to.name != *source.name || to.kind == Some(Kind::Queue) {
        return None;
    }
    // In the topic mode, marked publications never cease.
    channel_mode::routed_entry(state, &source.name)?;
    let broker = to.broker.filter(|broker| state.federation.peers.lead_to(broker))?;
    let (id, queue) = queue_for(state, &broker)?;
    let topic = state.federation.publications.local.outward(&source.name);
    let queue = state.store(queue)?;
    let end = range.end.min(queue.next_id);
    let events = queue.log.from(range.start).map(|entry| entry.event()).take_while(|event| event.id < end);
    let is_from_topic_mode = |event: &StoredEvent| {
        let stamp = event.extra.as_ref().and_then(|extra| extra.provenance.leaf_stamp());
        stamp.map_or_else(|| is_marked(event, id), |it| !it.is_routed)
    };
    let is_awaited = |event: &StoredEvent| topic_of(event) == Some(&topic) && is_from_topic_mode(event);
    let (_, first) = events.enumerate().find(|(at, event)| *at == SEARCHED || is_awaited(event))?;
    Some(first.id..end)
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
