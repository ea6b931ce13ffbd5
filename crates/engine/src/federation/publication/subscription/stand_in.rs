//! A hub fills a subscription with its leaves' publications while the subscription's home is unreachable (NET-1507).
//!
//! A leaf sends each publication to all of its hubs, and the home would fill the subscription again from its own copy. So the hub
//! asks its leaves for *delegation*: they give it the only copy, with a mark. The hub then is the entry broker of that publication.
//! It fills the subscriptions, and tells their homes by the usual marks.
//!
//! A hub stands in only once a subscription has a consumer. An offline subscriber keeps its order through the outage.
//! The home may have filled an exclusive subscription with the publications that were not delegated, so a second copy could be a
//! duplicate. While there are any, later ones wait like the messages of an exclusive queue (`ownership::waits`).

use crate::federation::flow::joins;
use crate::federation::peer::{connection, roster};
use crate::federation::publication::subscription;
use crate::federation::publication::subscription::follow;
use crate::federation::publication::subscription::follow::Heard;
use crate::federation::publication::subscription::register;
use crate::federation::publication::subscription::register::{Life, Register};
use crate::federation::publication::subscription::{entry, fill_markers};
use crate::federation::publication::{custody, forward};
use crate::message::transit;
use crate::message::transit::topic_of;
use crate::state::State;
use crate::storage::Storage;
use crate::store::role;
use postroad_model::id::{BrokerId, EventId};
use postroad_model::transit::Carried;
use postroad_network::Feature;
use postroad_network::ownership::GRACE_MS;
use postroad_record::{Delegation, Fact, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Subscriptions that a hub fills with one publication. Each adds a mark, and the others wait for their homes.
const MAX_FILLED: usize = 2_048;
/// Kept publications that a hub searches before it stands in. With more, the subscription waits for its home.
const MAX_SEARCHED: u64 = 4_096;

/// A hub's subscriptions without a reachable home.
#[derive(Debug, Default)]
pub(crate) struct StandIn {
    /// The ids of the subscriptions that this hub fills.
    filled: BTreeSet<Arc<str>>,
    /// The ids of those that wait for their home. The value is false once a time limit or an operator has ended the wait.
    waiting: BTreeMap<Arc<str>, bool>,
    /// The monotonic time since which each home is unreachable.
    lost_at: BTreeMap<BrokerId, u64>,
    is_asking: bool,
}

impl StandIn {
    /// Whether this hub asks its leaves for delegation.
    #[inline]
    pub(crate) const fn is_asking(&self) -> bool {
        self.is_asking
    }
}

/// Records whether the wait for a subscription's home was ended.
fn set_resolved(storage: &mut Storage, id: &str, holds: bool) {
    if storage.state.facts.resolved_homes.contains(id) != holds {
        storage.record_fact(Fact::HomeResolved { subscription: id.to_owned(), holds });
    }
}

/// Decides whether this broker stands in for the home of a subscription.
pub(super) fn review(storage: &mut Storage, id: &Arc<str>, heard: &Heard) {
    let state = &mut storage.state;
    let was_filled = state.federation.publications.shared.stand_in.filled.remove(id);
    let was_waiting = state.federation.publications.shared.stand_in.waiting.remove(id);
    let register = state.federation.publications.shared.registers.get(id);
    let home = register.filter(|it| matches!(it.life, Life::Durable | Life::Sessions)).map(|it| it.home);
    let is_away = |home| {
        home != BrokerId(state.broker_id) && !state.federation.is_leaf() && !state.federation.is_there(home)
    };
    if !home.is_some_and(is_away) {
        return set_resolved(storage, id, false);
    }
    let register = &state.federation.publications.shared.registers[id];
    let is_needed = was_filled || heard.is_consumed || follow::consumers(state, register) > 0;
    let (home, now) = (register.home, state.now.mono);
    let lost_at = *state.federation.publications.shared.stand_in.lost_at.entry(home).or_insert(now);
    if !is_needed {
        return;
    }
    if !was_filled && was_waiting.is_none() && (now < lost_at + GRACE_MS || is_keeping_behind(state, home)) {
        state.federation.publications.shared.undecided.insert(Arc::clone(id));
        return;
    }
    let register = &state.federation.publications.shared.registers[id];
    let may_overtake = register.is_shared || state.facts.resolved_homes.contains(&**id);
    let waits =
        !was_filled && !may_overtake && (was_waiting.is_some() || may_have_backlog(state, id, register));
    if waits {
        state.federation.ownership.on_queue_waiting(register.queue().into());
    }
    let stand_in = &mut state.federation.publications.shared.stand_in;
    stand_in.waiting.extend((waits || may_overtake).then(|| (Arc::clone(id), waits)));
    stand_in.filled.extend((!waits).then(|| Arc::clone(id)));
}

/// The name of the home for which the queue of a subscription waits.
pub(crate) fn awaited_home(state: &State, queue: &str) -> Option<String> {
    let shared = &state.federation.publications.shared;
    let id = register::id_in(queue).filter(|id| shared.stand_in.waiting.get(*id) == Some(&true))?;
    Some(state.federation.peers.rosters.name_of(shared.registers.get(id)?.home))
}

/// Ends the wait for a home, for one queue or for all. Returns whether any has waited.
pub(crate) fn give_up(storage: &mut Storage, home: &str, only: Option<&str>) -> bool {
    let State { federation, .. } = &mut storage.state;
    let mut ended = Vec::new();
    for (id, waits) in federation.publications.shared.stand_in.waiting.iter_mut().filter(|(_, waits)| **waits)
    {
        let is_meant = |it: &Register| {
            federation.peers.rosters.name_of(it.home) == home && only.is_none_or(|only| only == it.queue())
        };
        if federation.publications.shared.registers.get(id).is_some_and(is_meant) {
            *waits = false;
            ended.push(Arc::clone(id));
        }
    }
    for id in &ended {
        set_resolved(storage, id, true);
        subscription::review_soon(storage, id);
    }
    !ended.is_empty()
}

/// Whether publications have yet to be copied into the queue that keeps them for a home.
fn is_keeping_behind(state: &State, home: BrokerId) -> bool {
    custody::topic_join(state, &role::kept_queue(home))
        .is_some_and(|join| state.join_position(join.key) < state.stores[join.source].next_id)
}

/// Whether a publication may wait for the home to fill a subscription with it.
fn may_have_backlog(state: &State, id: &str, register: &Register) -> bool {
    let Some(&queue) = state.queues.get(role::kept_queue(register.home).as_str()) else { return false };
    let log = &state.stores[queue].log;
    let is_unfilled = |event: &StoredEvent| {
        transit::topic_of(event).zip(event.extra.as_deref()).is_some_and(|(name, extra)| {
            postroad_topics::matches(&register.filter, name)
                && !fill_markers::Marks { name, provenance: &extra.provenance }.is_settled(
                    id,
                    register.home,
                    || true,
                )
        })
    };
    log.len() > MAX_SEARCHED || log.from(0).any(|entry| is_unfilled(entry.event()))
}

/// Begins or ends a hub's request, or a leaf's delegation.
pub(crate) fn follow(storage: &mut Storage) {
    let state = &mut storage.state;
    if state.federation.is_leaf() || state.facts.delegation.is_some() {
        follow_hubs(storage);
    }
    let state = &mut storage.state;
    let mut lost_at = std::mem::take(&mut state.federation.publications.shared.stand_in.lost_at);
    let mut has_backlog = false;
    lost_at.retain(|home, _| {
        if !state.federation.is_there(*home) {
            let roster = state.federation.peers.rosters.all.get(home).filter(|roster| !roster.is_retired());
            // Delegated publications may wait here unfilled, so later ones must take the same route.
            has_backlog |= state.federation.publications.shared.stand_in.is_asking
                && roster.is_some_and(|it| !it.filters.is_empty());
            return roster.is_some();
        }
        // A leaf's direct copies would overtake the publications that still wait here for a home that is back.
        let join = custody::topic_join(state, &state.federation.peers.rosters.name_of(*home));
        let waits = state.federation.publications.shared.stand_in.is_asking
            && join.is_some_and(|join| joins::join_backlog_on_link(state, join.key) > 0);
        has_backlog |= waits;
        waits
    });
    let has_leaves =
        state.federation.routing.network.as_ref().is_some_and(postroad_network::Network::has_leaves);
    let stand_in = &mut state.federation.publications.shared.stand_in;
    stand_in.lost_at = lost_at;
    let is_asking = has_leaves && (has_backlog || !stand_in.filled.is_empty());
    if std::mem::replace(&mut stand_in.is_asking, is_asking) != is_asking {
        roster::announce_capabilities(state);
    }
}

/// The hubs that ask for delegation, and through which all other connected hubs get publications.
fn asking_hubs(state: &mut State) -> Vec<(BrokerId, String)> {
    let is_possible = state.federation.is_leaf() && subscription::is_on(state);
    let Some(network) = state.federation.routing.network.as_mut().filter(|_| is_possible) else {
        return Vec::new();
    };
    let connected =
        || state.federation.peers.links.values().filter(|link| link.conn.is_some() && link.sends());
    let mut hubs = Vec::new();
    for link in connected() {
        let Some((hub, name)) = link.peer().zip(link.neighbour_name()) else { continue };
        let mut others = connected().filter_map(connection::Link::peer);
        if network.has_feature(hub, Feature::StandIn)
            && others.all(|to| network.way(&link.name, to, &[], None).is_ok())
        {
            hubs.push((hub, name.to_owned()));
        }
    }
    hubs
}

fn follow_hubs(storage: &mut Storage) {
    let hubs = asking_hubs(&mut storage.state);
    let state = &storage.state;
    let Some(log) = state.fanout.log.map(|log| &state.stores[log]) else { return };
    let delegation = match &state.facts.delegation {
        None => match hubs.into_iter().min() {
            Some((hub, name)) => Some(Delegation { hub, name, first: log.next_id, end: None }),
            None => return,
        },
        Some(open @ Delegation { hub, end: None, .. }) if hubs.iter().all(|(id, _)| id != hub) => {
            Some(Delegation { end: Some(log.next_id), ..open.clone() })
        }
        Some(Delegation { end: Some(end), .. })
            if log.joins_out.iter().all(|join| state.join_position(*join) >= *end) =>
        {
            None
        }
        Some(_) => return,
    };
    storage.record_fact(Fact::Delegation(delegation));
}

/// At a leaf: the hub that alone gets a publication in `$topics`, and its name.
#[inline]
pub(crate) fn delegate<'s>(state: &'s State, topic: &str, id: EventId) -> Option<(BrokerId, &'s str)> {
    let Delegation { hub, name, first, end } = state.facts.delegation.as_ref()?;
    let is_delegated = (*first..end.unwrap_or(EventId::MAX)).contains(&id)
        && subscription::is_of_network(state, topic)
        && forward::is_sent_to(state, name, topic);
    is_delegated.then_some((*hub, name.as_str()))
}

/// At a leaf: whether a publication in the queue for a hub is for that hub alone.
pub(crate) fn is_delegated(state: &State, hub: &str, event: &StoredEvent) -> bool {
    let Some((extra, name)) = event.extra.as_ref().zip(topic_of(event)) else { return false };
    let marks = fill_markers::Marks { name, provenance: &extra.provenance };
    state.federation.peers.rosters.all.iter().any(|(id, it)| it.name == hub && marks.is_delegated_to(*id))
}

/// A message arrives for `$topics`. If a leaf has delegated it, the subscriptions that this hub fills are marked. Otherwise it waits
/// for their homes, and so must all later ones.
#[cold]
pub(crate) fn mark_arrival(state: &mut State, carried: &mut Carried) {
    let own = BrokerId(state.broker_id);
    let is_direct = carried.transit.as_ref().is_some_and(|it| it.path.len() == 1 && it.destination.is_none());
    let Some(name) = carried.topic.as_deref() else { return };
    let brought = fill_markers::Marks { name, provenance: &carried.provenance };
    let is_delegated = is_direct && brought.is_delegated_to(own);
    let shared = &state.federation.publications.shared;
    let is_settled = |id: &str| {
        if is_delegated {
            return brought.has(id);
        }
        shared.registers.get(id).is_none_or(|it| brought.is_settled(id, it.home, || true))
    };
    let objects = state.objects_matching(&state.federation.publications.local.inward(name));
    let ids = objects.filter_map(|object| shared.stand_in.filled.get(entry::client_id(object)?));
    let mut unfilled: Vec<Arc<str>> = ids.filter(|id| !is_settled(id)).cloned().collect();
    if is_delegated {
        let rest = unfilled.split_off(unfilled.len().min(MAX_FILLED));
        let added = fill_markers::of_stand_in(name, own, unfilled.iter().map(|id| &**id));
        carried.provenance.add_fill_markers(added);
        unfilled = rest;
    }
    let shared = &mut state.federation.publications.shared;
    for id in unfilled {
        if *shared.stand_in.waiting.entry(Arc::clone(&id)).or_insert(true) {
            shared.stand_in.filled.remove(&id);
            shared.undecided.insert(id);
        }
    }
}

impl StandIn {
    pub(super) fn check_invariants(&self) {
        let waits = |id| self.waiting.get(id) == Some(&true);
        assert!(
            !self.filled.iter().any(waits),
            "publication: a hub fills no subscription that waits for its home"
        );
    }
}
