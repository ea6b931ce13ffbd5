//! The channels of the network whose named objects take publications, as an entry broker has stored them (INT-18).
//!
//! A leaf knows no such names, and its backlog may reach a hub long after a channel has closed. So a hub numbers the *closings*, and
//! tells its leaves their count. A leaf writes that count into each publication, which is owed to the channels that closed later.

use crate::broker::Broker;
use crate::effect::Step;
use crate::federation::publication::order::stamps;
use crate::federation::publication::{channel_mode, custody};
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::BrokerId;
use postroad_record::{Fact, KnownChannel};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A hub remembers at least so many of the latest closings.
const MAX_CLOSINGS: u64 = if cfg!(test) { 80 } else { 100_000 };
/// Milliseconds between two changes of the count that leaves are told. Each costs a message to every leaf, and a write there.
const TELL_MS: u64 = 1_000;

/// The part of this state that is only in memory.
#[derive(Debug, Default)]
pub(super) struct Progress {
    is_reviewed: bool,
    /// The count in the summary.
    told: Option<u64>,
    /// The monotonic time before which that stays.
    not_before: u64,
    /// The step that has stored the latest count.
    step: Option<Step>,
}

/// Whether a channel here has this name in the network, and takes publications for named objects.
pub(super) fn is_open_here(state: &State, name: &str) -> bool {
    let key = state.channels.get(&state.federation.publications.local.inward(name));
    key.and_then(|key| state.store(*key)).is_some_and(|store| {
        channel_mode::takes_publications(state, store)
            && store.channel().is_some_and(|it| it.readers.objects > 0)
    })
}

pub(super) fn get(state: &State, broker: BrokerId, name: &Arc<str>) -> Option<KnownChannel> {
    state.facts.known_channels.get(&(Arc::clone(name), broker)).copied()
}

pub(crate) fn is_open(state: &State, broker: BrokerId, name: &Arc<str>) -> bool {
    get(state, broker, name) == Some(KnownChannel::Open)
}

/// The channels of this name, by their brokers.
pub(super) fn named<'s>(
    state: &'s State,
    name: &Arc<str>,
) -> impl Iterator<Item = (BrokerId, KnownChannel)> + use<'s> {
    let [first, last] = [0, u8::MAX].map(|byte| (Arc::clone(name), BrokerId([byte; 16])));
    state.facts.known_channels.range(first..=last).map(|((_, broker), channel)| (*broker, *channel))
}

/// Stores whether a broker's channel is open. That must hold while the broker is unreachable.
pub(crate) fn note(storage: &mut Storage, broker: BrokerId, name: &Arc<str>, is_now_open: bool) {
    if is_now_open != is_open(&storage.state, broker, name) {
        let channel = if is_now_open {
            Some(KnownChannel::Open)
        } else {
            next_closing(storage).map(KnownChannel::Closed)
        };
        storage.record_fact(Fact::KnownChannel { broker, name: name.to_string(), channel });
    }
}

/// As [`note`], for another broker's entry. The publications that have arrived before a closing are copied first.
pub(crate) fn follow(here: &mut Broker, broker: BrokerId, name: &Arc<str>, is_now_open: bool) {
    if !is_now_open && is_open(here.state(), broker, name) {
        custody::catch_up_for(here, broker);
    } else if is_now_open && matches!(get(here.state(), broker, name), Some(KnownChannel::Closed(_))) {
        stamps::follow_stamped_alone(&mut here.storage.state, broker);
    }
    note(&mut here.storage, broker, name, is_now_open);
}

/// A neighbour reports an open channel of an offline broker. It may have missed a closing that this hub has numbered.
pub(crate) fn note_hearsay(storage: &mut Storage, broker: BrokerId, name: &Arc<str>) {
    if get(&storage.state, broker, name).is_none() {
        note(storage, broker, name, true);
    }
}

/// Once after a start: closes the channels that the configuration file has changed, or whose filters an older release has ended.
pub(crate) fn review(storage: &mut Storage) {
    if std::mem::replace(&mut storage.state.federation.publications.known_channels.is_reviewed, true) {
        return;
    }
    let state = &storage.state;
    let is_current = |name: &Arc<str>, broker: &BrokerId| match *broker == BrokerId(state.broker_id) {
        true => is_open_here(state, name),
        false => state.federation.peers.rosters.all.get(broker).is_some_and(|it| it.filters.contains(name)),
    };
    let open = state.facts.known_channels.iter().filter(|(_, channel)| **channel == KnownChannel::Open);
    let ended = open.map(|(key, _)| key).filter(|(name, broker)| !is_current(name, broker));
    for (name, broker) in ended.cloned().collect::<Vec<_>>() {
        note(storage, broker, &name, false);
        storage.work.end_long_step();
    }
}

/// The count of closings at a hub: this broker, or one of its hubs. `None` at a broker that has never had a leaf.
pub(super) fn closings_of(state: &State, hub: BrokerId) -> Option<u64> {
    state.facts.closings.get(&hub).copied()
}

/// At a hub: the count for its summary. Closings are numbered from the first call on.
pub(super) fn count_for_leaves(storage: &mut Storage) -> Option<u64> {
    let hub = BrokerId(storage.state.broker_id);
    let count = closings_of(&storage.state, hub).unwrap_or_else(|| {
        store_count(storage, hub, 0);
        0
    });
    let (progress, now) = (&mut storage.state.federation.publications.known_channels, storage.state.now.mono);
    if progress.told != Some(count) && now >= progress.not_before {
        // The first count has nothing to limit.
        progress.not_before = progress.told.replace(count).map_or(0, |_| now + TELL_MS);
    }
    progress.told
}

/// The step that must be durable before a leaf gets a view. After a crash, its count could otherwise number another closing.
pub(crate) fn step_for_views(state: &State) -> Step {
    state.federation.publications.known_channels.step.unwrap_or(Step(0))
}

fn store_count(storage: &mut Storage, hub: BrokerId, count: u64) {
    storage.record_fact(Fact::Closings { hub, count: Some(count) });
    storage.state.federation.publications.known_channels.step = Some(storage.work.latest_step());
}

fn next_closing(storage: &mut Storage) -> Option<u64> {
    let hub = BrokerId(storage.state.broker_id);
    let number = closings_of(&storage.state, hub)? + 1;
    store_count(storage, hub, number);
    storage.state.federation.publications.remote.summary.is_due = true;
    if number > MAX_CLOSINGS && number.is_multiple_of(MAX_CLOSINGS / 20) {
        forget_closings(storage, number - MAX_CLOSINGS);
    }
    Some(number)
}

fn forget_closings(storage: &mut Storage, last: u64) {
    let known = storage.state.facts.known_channels.iter();
    let old = known.filter(|(_, channel)| matches!(channel, KnownChannel::Closed(number) if *number <= last));
    for (name, broker) in old.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
        storage.record_fact(Fact::KnownChannel { broker, name: name.to_string(), channel: None });
    }
}

/// At a leaf: stores the counts that its connected hubs have sent, and forgets those of former hubs.
pub(crate) fn follow_hubs(here: &mut Broker) {
    let federation = &here.state().federation;
    let Some(network) = federation.routing.network.as_ref().filter(|it| it.is_leaf()) else { return };
    let counts: BTreeMap<BrokerId, Option<u64>> = network.closings_of_hubs().collect();
    let offline: Vec<BrokerId> =
        here.state().facts.closings.keys().copied().filter(|hub| !counts.contains_key(hub)).collect();
    for (hub, count) in counts {
        let before = closings_of(here.state(), hub);
        if before != count {
            // The publications that are already accepted get the former count.
            custody::catch_up_for_all(here);
            here.storage.record_fact(Fact::Closings { hub, count });
            for &other in offline.iter().filter(|_| before.is_some()) {
                set_outdated(&mut here.storage, other, true);
            }
        }
        set_outdated(&mut here.storage, hub, false);
    }
    for hub in offline {
        if !hubs(here.state()).any(|(_, id)| id == hub) {
            here.storage.record_fact(Fact::Closings { hub, count: None });
            set_outdated(&mut here.storage, hub, false);
        }
    }
}

/// At a leaf: the names and ids of its hubs, also while they are offline.
pub(super) fn hubs(state: &State) -> impl Iterator<Item = (&str, BrokerId)> {
    let links = state.federation.is_leaf().then_some(&state.federation.peers.links);
    links
        .into_iter()
        .flat_map(|it| it.values())
        .filter_map(|link| link.met.as_ref())
        .map(|(name, id)| (&**name, *id))
}

/// At a leaf: whether another hub has told of a closing since this one went offline.
pub(super) fn is_outdated(state: &State, hub: BrokerId) -> bool {
    state.facts.outdated_hubs.contains(&hub)
}

fn set_outdated(storage: &mut Storage, hub: BrokerId, holds: bool) {
    if is_outdated(&storage.state, hub) != holds {
        storage.record_fact(Fact::OutdatedHub { hub, holds });
    }
}
