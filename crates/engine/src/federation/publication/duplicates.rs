//! Second copies: publications that have waited at a leaf for one hub, while another hub has forwarded them (NET-1504).
//!
//! A subscription that began meanwhile must not get them after newer ones. So a broker drops a second copy that a later
//! publication of the same origin has overtaken, and does not count it as arrived. The returning hub keeps it for the durable
//! subscriptions that it knew before the outage, and repeats it if one of them lacks it.

use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation::flow::joins;
use crate::federation::peer::connection::Link;
use crate::federation::publication::order::stamps;
use crate::federation::publication::origin_flags::Mark;
use crate::federation::publication::{custody, forward};
use crate::message::transit;
use crate::state::State;
use crate::store::Store;
use crate::store::origins::Verdict;
use postroad_model::id::{BrokerId, StoreKey, WallMs};
use postroad_record::{Extra, StoredEvent};
use postroad_topics::matches;

/// At a leaf: whether a publication has waited for this connection, and another hub has confirmed it.
#[cold]
pub(crate) fn is_second_copy(state: &State, conn: ConnId, queue: &Store, event: &StoredEvent) -> bool {
    // A time in the future is from before the clock stepped back, and so precedes the others.
    let age = |time: WallMs| (time <= state.now.wall, time);
    let arrived = age(queue.corrected(event).arrived);
    let Some((link, topic)) = state.federation.peers.of_conn(conn).zip(transit::topic_of(event)) else {
        return false;
    };
    if arrived >= age(link.since) || !queue.role().holds_publications() {
        return false;
    }
    let topic = state.federation.publications.local.inward(topic);
    let has_confirmed = |hub: &str| {
        let join = custody::topic_join(state, hub)?;
        let other = state.store(joins::join_queue(state, join.key)?)?;
        Some(
            other.log.first().is_none_or(|oldest| age(other.corrected(oldest.event()).arrived) > arrived)
                && forward::is_sent_to(state, hub, &topic),
        )
    };
    let links = &state.federation.peers.links;
    let mut others = links.values().filter_map(Link::neighbour_name).filter(|hub| !link.leads_to(hub));
    others.any(|hub| has_confirmed(hub) == Some(true))
}

/// The leaf from which a second copy has come directly.
fn leaf_of(extra: &Extra) -> Option<BrokerId> {
    direct_sender(extra).filter(|_| extra.provenance.is_second_copy())
}

/// The peer that has published an event itself. The copy of another leaf's join does not count if it has a barrier: that leaf
/// publishes the event, too.
pub(crate) fn direct_sender(extra: &Extra) -> Option<BrokerId> {
    let path = &extra.transit.as_ref()?.path;
    let is_direct = path.len() == 1 || (extra.interest_hops == 1 && extra.provenance.barrier().is_none());
    path.last().copied().filter(|_| is_direct)
}

/// The monotonic time at which the outage of a leaf's link began. A rebuilt hub has learned all filters since its start, although
/// they may be older, so for it no filter is younger than the first outage.
fn lost_at(state: &State, leaf: BrokerId) -> u64 {
    let rosters = &state.federation.peers.rosters;
    let known = rosters.all.get(&leaf).map(|roster| roster.lost_at);
    known.filter(|at| *at > 0 || !rosters.has_predecessor).unwrap_or(u64::MAX)
}

/// Whether a publication that a broker's roster matches is kept for it. A second copy is not kept for filters that are younger
/// than the outage of its link.
pub(crate) fn is_owed(state: &State, extra: &Extra, broker: BrokerId) -> bool {
    let roster = state.federation.peers.rosters.all.get(&broker);
    let (Some(leaf), Some(roster), Some(topic)) = (leaf_of(extra), roster, &extra.topic) else { return true };
    let lost_at = lost_at(state, leaf);
    let older =
        roster.filters.iter().filter(|filter| roster.learned_at.get(*filter).is_none_or(|at| *at < lost_at));
    older
        .flat_map(|filter| state.federation.publications.local.streams.heard(filter))
        .any(|filter| matches(&filter, topic))
}

/// Drops a publication for `store` if it is a second copy that has been overtaken, and returns whether it is one.
pub(crate) fn drop_overtaken(broker: &mut Broker, store: StoreKey, event: &StoredEvent) -> bool {
    let state = &broker.storage.state;
    let Some(extra) = event.extra.as_deref().filter(|extra| extra.provenance.is_second_copy()) else {
        return false;
    };
    let (Some(origin), Some(topic), Some(log)) = (extra.origin, &extra.topic, state.fanout.log) else {
        return false;
    };
    let memories = [store, log].map(|key| &state.stores[key].origins);
    if !memories.iter().any(|it| it.has_later(origin))
        || memories.iter().any(|it| it.judge(origin) != Verdict::New)
    {
        return false;
    }
    let Some(leaf) = leaf_of(extra) else { return true };
    // Nobody would repeat it for the hub's own durable subscriptions.
    if is_owed_here(state, store, topic, leaf) {
        return false;
    }
    let may_be_joined = state.channels.contains_key(topic);
    stamps::keep_unstored(broker, event);
    if may_be_joined {
        Mark::Overtaken.set_here(&mut broker.storage, origin);
    }
    true
}

/// Whether a durable subscription here may be older than the outage of a leaf's link.
fn is_owed_here(state: &State, store: StoreKey, topic: &str, leaf: BrokerId) -> bool {
    let lost_at = lost_at(state, leaf);
    let channel = (state.fanout.log != Some(store)).then_some(&state.stores[store]);
    state.federation.publications.local.durable_before(lost_at).any(|filter| matches(filter, topic))
        || channel.is_some_and(|it| {
            !it.joins_out.is_empty() || state.federation.publications.local.has_objects_before(it, lost_at)
        })
}
