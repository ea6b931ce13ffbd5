//! The entry broker's part: it names the predecessors of each publication that it keeps for durable subscribers.
//!
//! Predecessors are found when a publication is stored in `$topics`, whose event id is its sequence number. They are only in memory.
//! The joins write them into their copies, so the copies of local subscribers have no stamp.

use super::{own_digest, own_sequence, stamp_in};
use crate::broker::Broker;
use crate::federation::publication::{custody, duplicates, mode_change, origin};
use crate::federation::routing::interest;
use crate::state::State;
use crate::storage::Storage;
use crate::topic::settings;
use postroad_model::id::{BrokerId, EventId, Origin, StoreKey};
use postroad_model::provenance::{Digest, OrderStamp, Previous, Provenance};
use postroad_record::{Extra, StoredEvent};
use postroad_topics::FilterMap;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Publications whose predecessors are remembered for joins that lag. Receivers must ask about the others.
const MAX_RECENT: usize = 262_144;
/// Sources of which one filter remembers the latest publication.
const MAX_SOURCES: usize = 16_384;

type Predecessors = Vec<(Digest, Previous)>;

/// The id of the broker or store at which a publisher's publications begin. A receiver may get those of two sources by different entry
/// brokers, so a publication of one proves nothing about those of the other.
type Source = [u8; 16];

/// The latest publications for the durable filters of other brokers.
#[derive(Debug, Default)]
pub(crate) struct Stamps {
    /// The filters of all rosters, by their names in the network.
    filters: FilterMap<Digest>,
    latest: BTreeMap<Digest, BTreeMap<Source, Origin>>,
    /// The predecessors of the events of `$topics` that a join may not have passed.
    recent: VecDeque<(EventId, Predecessors)>,
    /// Publications with lower sequence numbers may be unconfirmed, and are not in `latest`.
    forgotten_below: Option<u64>,
}

impl Stamps {
    /// The first roster has gained a filter, or the last one has lost it.
    pub(crate) fn note_filter(&mut self, filter: &str, is_kept: bool) {
        if is_kept {
            self.filters.insert(filter.to_owned(), Digest::of_filter(filter));
        } else if let Some(digest) = self.filters.remove(filter) {
            self.latest.remove(&digest);
        }
    }

    pub(super) fn has_filters(&self) -> bool {
        !self.filters.is_empty()
    }

    /// Whether a filter matches a topic's name in the network.
    pub(super) fn is_kept(&self, topic: &str) -> bool {
        self.filters.matching(topic).next().is_some()
    }

    /// Events that are no publications are on their way to a durable subscriber. Its next publication must ask for the floor.
    pub(crate) fn forget_latest(&mut self, next: u64) {
        self.latest.clear();
        self.forgotten_below = Some(next);
    }

    /// Makes a publication the latest of its filters, and returns those before.
    fn advance(&mut self, topic: &str, source: Source, origin: Origin, sequence: u64) -> Predecessors {
        let mut predecessors = Vec::new();
        for filter in self.filters.matching(topic) {
            let latest = self.latest.entry(filter).or_default();
            if latest.len() == MAX_SOURCES {
                latest.clear();
                self.forgotten_below = Some(sequence);
            }
            let first = if self.forgotten_below.is_some() { Previous::Unknown } else { Previous::None };
            predecessors.push((filter, latest.insert(source, origin).map_or(first, Previous::Publication)));
        }
        predecessors
    }
}

/// The name in the network of a publication that enters it here, and may leave this broker. A new leaf still has rosters for a
/// moment, but its hubs are the entry brokers.
fn entering_topic(state: &State, extra: &Extra) -> Option<Arc<str>> {
    if state.federation.publications.order.stamps.filters.is_empty() || extra.is_local {
        return None;
    }
    // A broker that has just started takes itself for the entry broker until it knows its peers.
    let is_stamped = extra.interest_hops > 0 && stamp_in(extra).is_some();
    let topic = extra.topic.as_ref().filter(|_| !is_stamped && !state.federation.is_leaf())?;
    (custody::is_entry_broker(state, extra) && settings::goes_abroad(state, topic))
        .then(|| origin::onward_topic(state, topic, extra))
}

fn source_of(state: &State, extra: &Extra, origin: Origin) -> Source {
    if extra.interest_hops == 0 {
        return if extra.provenance.is_joined() { origin.store.0 } else { state.broker_id };
    }
    let path = extra.transit.as_ref().map_or(&[][..], |transit| &transit.path);
    let (Some(first), Some(last)) = (path.first(), path.last()) else { return state.broker_id };
    if is_joined_at_sender(extra, origin, path.len()) {
        // Other brokers may publish the same event, so its arrival proves nothing about this peer's other publications.
        return std::array::from_fn(|at| origin.store.0[at] ^ last.0[at]);
    }
    first.0
}

/// Whether a join has brought an event to the peer that publishes it: from another broker, or from a channel with another name.
fn is_joined_at_sender(extra: &Extra, origin: Origin, brokers: usize) -> bool {
    let has_travelled =
        brokers > extra.interest_hops as usize && extra.provenance.has_passed(|it| it == origin.store);
    let name = extra.origin_store.as_deref().filter(|_| extra.provenance.count_visits(|_| true) > 1);
    has_travelled || name.is_some_and(|name| extra.provenance.origin_before_renaming(origin, name).is_some())
}

/// Notes the predecessors of an event of `$topics`.
pub(crate) fn note_stored(state: &mut State, log: StoreKey, id: EventId) {
    if state.federation.publications.order.stamps.filters.is_empty() {
        return;
    }
    let store = &state.stores[log];
    let Some(event) = store.log.get(id).map(|entry| entry.event()) else { return };
    let Some(extra) = event.extra.as_deref() else { return };
    let Some(topic) = entering_topic(state, extra) else { return };
    let origin = store.origin_of(event);
    let (source, oldest) =
        (source_of(state, extra, origin), store.log.first().map_or(id, |it| it.event().id));
    let stamps = &mut state.federation.publications.order.stamps;
    let predecessors = stamps.advance(&topic, source, origin, id);
    while stamps.recent.front().is_some_and(|(first, _)| *first < oldest || stamps.recent.len() >= MAX_RECENT)
    {
        stamps.recent.pop_front();
    }
    if !predecessors.is_empty() {
        stamps.recent.push_back((id, predecessors));
    }
}

/// Gives the copy that a join makes of an event the right stamp: this broker's, the one that it came with, or none.
pub(crate) fn stamp_copy(
    state: &State,
    source: StoreKey,
    event: &StoredEvent,
    origin: Origin,
    copy: &mut Provenance,
) {
    let Some(extra) = event.extra.as_deref() else { return };
    if state.fanout.log != Some(source) {
        return copy.remove_order_stamp();
    }
    if extra.interest_hops == 0 || extra.origin.is_none() || extra.provenance.leaf_stamp().is_some() {
        // The event is published anew, and the numbers of an old stamp refer to its former origin. A leaf's stamp ends at its hub.
        copy.remove_order_stamp();
    }
    let stamps = &state.federation.publications.order.stamps;
    let stamp = || OrderStamp { entry: own_digest(state), sequence: event.id };
    if let Ok(at) = stamps.recent.binary_search_by_key(&event.id, |(id, _)| *id) {
        copy.set_order_stamp(stamp(), origin, &stamps.recent[at].1);
    } else if let Some(topic) = entering_topic(state, extra) {
        let unknown: Predecessors =
            stamps.filters.matching(&topic).map(|it| (it, Previous::Unknown)).collect();
        if !unknown.is_empty() {
            copy.set_order_stamp(stamp(), origin, &unknown);
        }
    }
}

/// Keeps a leaf's publication that this hub does not store, because another hub has forwarded it or a later one. Each hub thus stamps
/// all publications of a leaf, and can fill any gap in them.
pub(crate) fn keep_unstored(broker: &mut Broker, event: &StoredEvent) {
    let state = &broker.storage.state;
    let Some(extra) = event.extra.as_deref() else { return };
    let (Some(origin), Some(topic), Some(log)) = (extra.origin, &extra.topic, state.fanout.log) else {
        return;
    };
    let mut copy = Extra { topic: Some(origin::onward_topic(state, topic, extra)), ..extra.clone() };
    if let Some(topic) = entering_topic(state, extra) {
        let source = source_of(state, extra, origin);
        let sequence = broker.storage.skip_id(log);
        let state = &mut broker.storage.state;
        let predecessors =
            state.federation.publications.order.stamps.advance(&topic, source, origin, sequence);
        copy.provenance.set_order_stamp(
            OrderStamp { entry: own_digest(state), sequence },
            origin,
            &predecessors,
        );
    }
    let (state, copy) = (&broker.storage.state, StoredEvent { extra: Some(Arc::new(copy)), ..event.clone() });
    let mut owed = custody::kept_queues(state);
    owed.retain(|&(to, _)| {
        custody::enters_here(state, extra, to)
            && custody::is_wanted_at(state, to, &copy)
            && duplicates::is_owed(state, extra, to)
    });
    for (to, queue) in owed {
        let mut copy = copy.clone();
        if let Some(marked) = &mut copy.extra {
            mode_change::mark_copy(&broker.storage.state, to, extra, Arc::make_mut(marked));
        }
        custody::copy_publication(broker, &copy, queue, None);
    }
}

/// Stamps a copy that no filter matches any more, so that it is kept until its broker has it.
pub(crate) fn stamp_alone(storage: &mut Storage, copy: &mut Extra) {
    if let (Some(origin), Some(log)) = (copy.origin, storage.state.fanout.log) {
        let stamp = OrderStamp { entry: own_digest(&storage.state), sequence: storage.skip_id(log) };
        copy.provenance.set_order_stamp(stamp, origin, &[]);
    }
}

/// Such copies are nobody's predecessors. So while a broker has some waiting, the next publications must ask for the floor.
pub(crate) fn follow_stamped_alone(state: &mut State, broker: BrokerId) {
    let queue = state.queues.get(crate::store::role::kept_queue(broker).as_str());
    if let Some(log) =
        state.fanout.log.filter(|_| queue.is_some_and(|key| !state.stores[*key].log.is_empty()))
    {
        let next = state.stores[log].next_id;
        state.federation.publications.order.stamps.forget_latest(next);
    }
}

/// As [`keep_unstored`], for any publication that has arrived again.
pub(crate) fn note_duplicate(broker: &mut Broker, event: &StoredEvent) {
    let state = &broker.storage.state;
    let is_direct = |extra: &Extra| extra.interest_hops == 1 && duplicates::direct_sender(extra).is_some();
    if event.extra.as_deref().is_some_and(|extra| is_direct(extra) && entering_topic(state, extra).is_some())
    {
        keep_unstored(broker, event);
    }
}

/// The first event of `$topics` that has yet to be copied to the queue for a broker.
pub(super) fn first_uncopied(state: &State, broker: BrokerId) -> Option<EventId> {
    let join = custody::topic_join(state, &crate::store::role::kept_queue(broker))?;
    Some(state.store(join.source)?.log.first_from(state.join_position(join.key))?.event().id)
}

/// After a start, the predecessors of new publications are unknown until all earlier ones are confirmed.
pub(crate) fn on_start(state: &mut State) {
    let next = state.fanout.log.and_then(|log| state.store(log)).map(|log| log.next_id);
    state.federation.publications.order.stamps.forgotten_below = next;
    review(state);
}

/// Drops the predecessors that no join needs any more, and notes when the publications from before the start are confirmed.
pub(crate) fn review(state: &mut State) {
    let Some(log) = state.fanout.log.and_then(|log| state.store(log)) else { return };
    let needed = log.joins_out.iter().map(|join| state.join_position(*join)).min().unwrap_or(EventId::MAX);
    let forgotten_below = state.federation.publications.order.stamps.forgotten_below.filter(|below| {
        interest::draining_to(state).next().is_some()
            || custody::kept_queues(state).into_iter().any(|(broker, queue)| {
                let oldest = state.stores[queue].log.first();
                oldest.is_some_and(|it| {
                    own_sequence(state, it.event()).is_none_or(|sequence| sequence < *below)
                }) || first_uncopied(state, broker).is_some_and(|id| id < *below)
            })
    });
    let stamps = &mut state.federation.publications.order.stamps;
    stamps.forgotten_below = forgotten_below;
    stamps.recent.drain(..stamps.recent.partition_point(|(id, _)| *id < needed));
}
