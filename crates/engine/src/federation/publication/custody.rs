//! Custody of publications: they wait at their entry broker for each broker with durable subscribers (HI-9, docs/adr/0009).
//!
//! The ways of `remote_subscribers` bring nearly all publications, but they lose some when a link is deleted or a broker on them is replaced.
//! So a join also copies each publication that enters the network here into the queue `$kept/ID` of each broker whose roster wants it.
//! `receipts` asks that broker which of them it has. The others are *repeated*: they move to `$repeat/NEIGHBOUR` with the id of their
//! broker as destination, and the neighbour puts them into its own `$kept/ID`. The last broker takes each origin once.

use crate::broker::Broker;
use crate::channel::fanout::TOPICS;
use crate::federation::flow::sender;
use crate::federation::peer::roster;
use crate::federation::publication::origin_flags::Mark;
use crate::federation::publication::remote_subscribers::join_name;
use crate::federation::publication::{forward, order, remote_subscribers};
use crate::ingest::event::Facts;
use crate::join::Join;
use crate::message::transit::topic_of;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::dead_letter::Cause;
use crate::store::origins::{Origins, Verdict};
use crate::store::role::{KEPT_QUEUE, REPEAT_QUEUE, kept_queue};
use postroad_model::address::{Address, Kind};
use postroad_model::id::{BrokerId, EventId, JoinKey, StoreKey, WallMs};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{DedupeSettings, QueueSettings};
use postroad_model::transit::{Destination, Transit};
use postroad_record::{Component, Extra, MadeBy, Record, Removal, StoreDefinition, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Messages of a backlog that one turn goes through when a link is deleted or a broker is retired.
pub(crate) const AT_ONCE: usize = 1_024;

/// How far [`Broker::rescue`] has come.
#[derive(Debug, Default)]
pub(crate) struct Rescue {
    /// The next publication of the neighbour's queue.
    next: EventId,
    /// A dead letter has no room, so it goes on with the next tick.
    pub(crate) is_blocked: bool,
    /// For each broker the next event of its queue, and the origins of those before it.
    kept: BTreeMap<BrokerId, (EventId, Origins)>,
    /// The brokers that get copies. `None`: all.
    only: Option<BTreeSet<BrokerId>>,
}

impl Rescue {
    /// A rescue for some brokers only.
    pub(crate) fn only_for(brokers: BTreeSet<BrokerId>) -> Self {
        Self { only: Some(brokers), ..Self::default() }
    }

    /// Notes the origins of some more publications that are kept for a broker; whether there are more.
    fn read(&mut self, broker: BrokerId, queue: &Store, now: WallMs) -> bool {
        let (next, origins) = self.kept.entry(broker).or_default();
        for entry in queue.log.from(*next).take(AT_ONCE) {
            origins.take(queue.origin_of(entry.event()), now, &DedupeSettings::default());
            *next = entry.event().id + 1;
        }
        queue.log.first_from(*next).is_some()
    }
}

/// The broker for which a publication is repeated.
pub(crate) fn repeated_for(transit: &Transit) -> Option<BrokerId> {
    BrokerId::parse(&transit.destination.as_ref().filter(|to| to.store == TOPICS)?.broker)
}

/// The queues with a prefix, by the rest of their names.
pub(crate) fn queues_behind(state: &State, prefix: &str) -> Vec<(String, StoreKey)> {
    let queues = state.queues.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
    queues.map_while(|(name, key)| Some((name.strip_prefix(prefix)?.to_owned(), *key))).collect()
}

/// The brokers for which publications are kept, with their queues.
pub(crate) fn kept_queues(state: &State) -> Vec<(BrokerId, StoreKey)> {
    queues_behind(state, KEPT_QUEUE)
        .into_iter()
        .filter_map(|(id, key)| Some((BrokerId::parse(&id)?, key)))
        .collect()
}

/// The join from `$topics` to a neighbour, or to a queue of kept publications.
pub(crate) fn topic_join<'a>(state: &'a State, to: &str) -> Option<&'a Join> {
    state.joins.get(state.join_index.by_name.get(&join_name(to))?)
}

/// Whether a publication enters the network here. So does one from a broker that keeps none itself.
pub(crate) fn is_entry_broker(state: &State, extra: &Extra) -> bool {
    let path = extra.transit.as_ref().map_or(&[][..], |transit| &transit.path);
    let rosters = &state.federation.peers.rosters;
    let is_kept_before =
        path.last().is_some_and(|last| rosters.keepers.contains(last) && !rosters.leaves.contains(last));
    extra.interest_hops == 0 || !is_kept_before
}

/// Whether a publication enters the network here, and has not come from `recipient`.
pub(crate) fn enters_here(state: &State, extra: &Extra, recipient: BrokerId) -> bool {
    let has_passed = || extra.transit.as_ref().is_some_and(|transit| transit.path.contains(&recipient));
    extra.interest_hops == 0 || (is_entry_broker(state, extra) && !has_passed())
}

/// Whether the roster of a broker wants a publication of a transmission queue.
pub(crate) fn is_wanted_at(state: &State, broker: BrokerId, event: &StoredEvent) -> bool {
    let (Some(join), Some(topic)) = (topic_join(state, &kept_queue(broker)), topic_of(event)) else {
        return false;
    };
    state.fanout.filters.has(&state.federation.publications.local.inward(topic), &join.reader)
}

/// Those of some events of a transmission queue that are publications for durable subscribers at its neighbour, or behind it.
pub(crate) fn for_durable_subscribers(
    state: &State,
    (queue, neighbour): (StoreKey, &str),
    ids: &[EventId],
) -> BTreeSet<EventId> {
    let store = state.store(queue).filter(|it| !ids.is_empty() && it.role().holds_publications());
    let Some(store) = store else { return BTreeSet::new() };
    let behind = state.federation.publications.remote.durable_behind(neighbour);
    let mut brokers = kept_queues(state);
    brokers.retain(|(broker, _)| behind.contains(state.federation.peers.rosters.name_of(*broker).as_str()));
    let mut by_topic = BTreeMap::new();
    let mut is_wanted = |event| {
        let wanted = || brokers.iter().any(|(broker, _)| is_wanted_at(state, *broker, event));
        *by_topic.entry(topic_of(event)).or_insert_with(wanted)
    };
    ids.iter()
        .copied()
        .filter(|id| store.log.get(*id).is_some_and(|entry| is_wanted(entry.event())))
        .collect()
}

/// The ids of all events of a queue.
pub(crate) fn ids_in(state: &State, queue: StoreKey) -> Vec<EventId> {
    state
        .store(queue)
        .map(|store| store.log.from(0).map(|entry| entry.event().id).collect())
        .unwrap_or_default()
}

pub(crate) fn event_in(state: &State, queue: StoreKey, id: EventId) -> Option<StoredEvent> {
    Some(state.store(queue)?.log.get(id)?.event().clone())
}

/// A transmission queue of the broker's own, made now if it is not there.
pub(crate) fn own_queue(storage: &mut Storage, name: &str) -> StoreKey {
    storage.state.queues.get(name).copied().unwrap_or_else(|| {
        let settings = QueueSettings { transmission: true, max_priority: 0, ..QueueSettings::default() };
        storage.create_store(name, StoreDefinition::Queue(settings), MadeBy::Broker, true)
    })
}

/// The queue in which publications wait for a broker, made now if it is not there.
pub(crate) fn open_kept_queue(storage: &mut Storage, broker: BrokerId) -> StoreKey {
    own_queue(storage, &kept_queue(broker))
}

/// Makes the queue for a broker's publications, and the join that fills it.
pub(crate) fn begin_keeping(storage: &mut Storage, broker: BrokerId) {
    open_kept_queue(storage, broker);
    let queue = kept_queue(broker);
    remote_subscribers::make_topic_join(storage, &queue, queue.clone());
}

/// The transmission queue with this prefix for publications that go over a neighbour, with its flow.
pub(crate) fn queue_over(storage: &mut Storage, prefix: &str, neighbour: &str) -> StoreKey {
    let queue = own_queue(storage, &format!("{prefix}{neighbour}"));
    if storage.state.federation.flows.flow_of(queue, neighbour).is_none() {
        let target = Address { name: TOPICS.to_owned(), kind: Some(Kind::Channel), ..Address::default() };
        sender::flow_to(storage, queue, neighbour, Some(target.to_string()));
        sender::wake_links(storage);
    }
    queue
}

/// Where a publication waits here that a neighbour repeats for a broker further on.
pub(crate) fn take_custody(storage: &mut Storage, broker: BrokerId) -> Result<StoreKey, Refusal> {
    let rosters = &storage.state.federation.peers.rosters;
    if rosters.all.get(&broker).is_none_or(roster::Roster::is_retired) {
        let name = rosters.name_of(broker);
        let text = format!("the publication is addressed to broker '{name}', which is retired or unknown");
        return Err(Refusal::new(Code::UnknownBroker, name, text));
    }
    Ok(open_kept_queue(storage, broker))
}

/// Frees the messages of a queue that are in doubt on flows without a connection.
fn take_back(storage: &mut Storage, queue: StoreKey) {
    let flows = storage.state.federation.flows.outflows.of_queue(queue);
    let flows = flows.filter(|flow| flow.attachment.is_none() && !flow.given.is_empty());
    for (flow, stored) in flows.map(|flow| (flow.key, flow.told)).collect::<Vec<_>>() {
        storage.record(Record::Answered { flow, stored }, true);
    }
}

/// Copies a publication into a queue: one that keeps it, or with the broker for which it is repeated.
pub(crate) fn copy_publication(
    here: &mut Broker,
    event: &StoredEvent,
    into: StoreKey,
    repeated: Option<BrokerId>,
) {
    let own = BrokerId(here.storage.state.broker_id);
    let mut extra = event.extra.as_deref().cloned().unwrap_or_default();
    let mut transit = extra.transit.as_deref().cloned().unwrap_or_default();
    // The way may lead back. Only the first broker stays in the path: it has the publication for certain.
    transit.path.truncate(1);
    transit.path.retain(|first| *first != own);
    transit.destination = repeated.map(|to| Destination { store: TOPICS.to_owned(), broker: to.to_string() });
    extra.transit = Some(Arc::new(transit));
    let facts = Facts { expires: here.storage.state.latest_expiry_of(event), ..Facts::of(event) };
    here.store_event(into, event.body, &facts, Some(Arc::new(extra)));
}

/// Forwards a batch of what a join has yet to look at; whether it has more.
pub(crate) fn catch_up(broker: &mut Broker, join: JoinKey) -> bool {
    let before = broker.storage.state.join_position(join);
    let has_more = broker.run_join(join) && broker.storage.state.join_position(join) != before;
    broker.storage.work.end_long_step();
    has_more
}

/// Copies all publications that have yet to be kept for a broker.
pub(crate) fn catch_up_for(here: &mut Broker, broker: BrokerId) {
    if let Some(join) = topic_join(here.state(), &kept_queue(broker)).map(|join| join.key) {
        catch_up_wholly(here, join);
    }
}

/// Copies all publications that have yet to be queued or kept for other brokers.
pub(crate) fn catch_up_for_all(here: &mut Broker) {
    let state = here.state();
    let log = state.fanout.log.and_then(|log| state.store(log));
    for join in log.into_iter().flat_map(|log| log.joins_out.iter().copied()).collect::<Vec<_>>() {
        catch_up_wholly(here, join);
    }
}

/// Runs a join to the end of `$topics`, also past the events that still wait for their turn there.
fn catch_up_wholly(here: &mut Broker, key: JoinKey) {
    let state = &here.storage.state;
    let Some(join) = state.joins.get(&key) else { return };
    let (reader, next) = (join.reader, state.join_position(key));
    if state.stores[join.source].log.first_from(next).is_some() {
        here.storage.look_later(reader, next);
        here.storage.work.end_long_step();
        while catch_up(here, key) {}
    }
}

/// Copies some publications of a neighbour's queue to the brokers that want them, unless they are kept already; whether there are more.
/// They may be from before there were rosters, or their entry broker may be gone.
pub(crate) fn rescue(here: &mut Broker, queue: StoreKey, rescue: &mut Rescue) -> bool {
    let events = here.storage.state.stores[queue].log.from(rescue.next).take(AT_ONCE);
    let events: Vec<StoredEvent> = events.map(|entry| entry.event().clone()).collect();
    let Some(last) = events.last().map(|event| event.id) else { return false };
    let mut all = kept_queues(&here.storage.state);
    all.retain(|(broker, _)| rescue.only.as_ref().is_none_or(|only| only.contains(broker)));
    for &(broker, kept) in &all {
        let join = topic_join(&here.storage.state, &kept_queue(broker)).map(|join| join.key);
        if join.is_some_and(|join| catch_up(here, join))
            || rescue.read(broker, &here.storage.state.stores[kept], here.storage.state.now.wall)
        {
            return true;
        }
    }
    for (broker, kept) in all {
        for event in &events {
            if !is_wanted_at(&here.storage.state, broker, event) {
                continue;
            }
            let origin = here.storage.state.stores[queue].origin_of(event);
            if rescue.kept[&broker].1.judge(origin) != Verdict::Duplicate {
                copy_publication(here, event, kept, None);
            }
            Mark::Rescued.set(&mut here.storage, kept, origin);
            here.storage.work.end_long_step();
        }
        here.storage.state.federation.publications.receipts.note_cut(broker);
    }
    rescue.next = last + 1;
    events.len() == AT_ONCE
}

/// As [`rescue`], at a leaf: copies them into the queue for the hub of its default route, which knows who wants them.
pub(crate) fn rescue_to_hub(here: &mut Broker, queue: StoreKey, hub: &str, rescue: &mut Rescue) -> bool {
    let events = here.storage.state.stores[queue].log.from(rescue.next).take(AT_ONCE);
    let events: Vec<StoredEvent> = events.map(|entry| entry.event().clone()).collect();
    for event in &events {
        let state = &here.storage.state;
        let topic = topic_of(event)
            .map(|topic| state.federation.publications.local.inward(topic))
            .unwrap_or_default();
        let passes = forward::lets_topic_pass(state, hub, &topic);
        if let Some(into) = remote_subscribers::queue_for(&mut here.storage, hub).filter(|_| passes) {
            copy_publication(here, event, into, None);
        } else {
            let text =
                format!("the publication's link was deleted, and the link to hub '{hub}' blocks this topic");
            let component = Component::Broker(hub).into();
            let cause =
                Cause { code: Code::UnknownBroker, text, component, named_object: None, annotations: None };
            let letters = here.storage.dead_letter_queue();
            if !here.store_dead_letter(letters, queue, event, &format!("topic://{topic}"), &cause) {
                rescue.is_blocked = true;
                return true;
            }
        }
        rescue.next = event.id + 1;
        here.storage.work.end_long_step();
    }
    events.len() == AT_ONCE
}

/// Looks at the queues of repeated publications. An empty one goes. What waits for a neighbour that is away returns to its queue
/// if that neighbour is left behind, or if `returns` says so of its broker.
pub(crate) fn review_repeats(here: &mut Broker, returns: impl Fn(&mut State, BrokerId) -> bool) {
    for (neighbour, queue) in queues_behind(&here.storage.state, REPEAT_QUEUE) {
        let federation = &here.storage.state.federation;
        let is_left = federation.is_left_behind(&neighbour);
        let ids =
            if federation.is_cut_off(&neighbour) { ids_in(&here.storage.state, queue) } else { Vec::new() };
        for id in ids {
            let Some(event) = event_in(&here.storage.state, queue, id) else { continue };
            let broker = event.extra.as_ref().and_then(|extra| repeated_for(extra.transit.as_ref()?));
            let Some(broker) = broker.filter(|it| is_left || returns(&mut here.storage.state, *it)) else {
                continue;
            };
            // The neighbour may have it too. The last broker takes it once.
            take_back(&mut here.storage, queue);
            keep_again(here, queue, &event, broker);
            here.storage.work.end_long_step();
        }
        if here.storage.state.stores[queue].taken() == 0 {
            here.delete_store_now(queue);
        }
    }
}

/// Returns a repeated publication from a neighbour's queue to the queue that keeps it for its broker.
pub(crate) fn keep_again(here: &mut Broker, queue: StoreKey, event: &StoredEvent, broker: BrokerId) {
    let kept = open_kept_queue(&mut here.storage, broker);
    let origin = here.storage.state.stores[queue].origin_of(event);
    let is_own = order::own_sequence(&here.storage.state, event).is_some();
    let has = |mark: Mark| mark.is_set(&here.storage.state, kept, origin);
    if !(is_own && has(Mark::StillKept) && !has(Mark::NoLongerKept)) {
        copy_publication(here, event, kept, None);
    }
    here.take_out(queue, &[event.id], Removal::Forwarded);
    here.storage.state.federation.publications.receipts.note_cut(broker);
}

/// Deletes the queue and the join of a broker, if its roster has no filters and nothing waits.
pub(crate) fn end_keeping(here: &mut Broker, broker: BrokerId, queue: StoreKey) {
    let state = &here.storage.state;
    let has_filters =
        state.federation.peers.rosters.all.get(&broker).is_some_and(|roster| !roster.filters.is_empty());
    if has_filters || state.stores[queue].taken() > 0 {
        return;
    }
    if let Some(join) = topic_join(state, &kept_queue(broker)).map(|join| join.key) {
        here.end_join(join);
    }
    here.delete_store_now(queue);
}
