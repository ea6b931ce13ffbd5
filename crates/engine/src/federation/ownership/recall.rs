//! Recall: before a key gets a new owner, its messages return *home*, to the broker where they entered the network and to their old
//! places in the queue. So they keep their order, over whichever ways they come back.
//!
//! They travel as addressed messages. Their provenance marks them as returning, and has a *ticket* with the message's place,
//! unless its origin says that.

use crate::admin::RestingView;
use crate::broker::Broker;
use crate::client::redelivery::Tries;
use crate::federation::flow::{Outflow, receive, transit};
use crate::federation::ownership::in_doubt::{RESOLVE, Stuck};
use crate::federation::ownership::records;
use crate::federation::ownership::records::Fact;
use crate::federation::ownership::{
    Owner, circle_of, entry_brokers, key_of_ungrouped, relay_copies, resend, route_history,
};
use crate::federation::peer::connection::Link;
use crate::federation::routing::leaf;
use crate::federation::routing::{replay, unrouted};
use crate::ingest::arrive::{AfterCrash, Arrival};
use crate::ingest::event::Facts;
use crate::ingest::{Body, Candidate, Source};
use crate::message;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::event_log::Hold;
use crate::store::origins::Verdict;
use crate::store::role::Role;
use postroad_model::definition::topics_of_queue;
use postroad_model::id::{BrokerId, EventId, FlowKey, Origin, StoreKey};
use postroad_model::provenance::{Provenance, Ticket};
use postroad_model::refusal::Refusal;
use postroad_model::transit::{Destination, Transit};
use postroad_network::ownership::KeySet;
use postroad_record::{Extra, Place, Record, Removal, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Messages that one turn looks at.
const LOOKS: usize = 1_024;
/// Milliseconds after which a broker without links tries again to release returning messages.
const RELEASE_AGAIN_MS: u64 = 60_000;

/// How far the messages of a queue have been sent home.
#[derive(Debug, Default)]
pub(crate) struct Recall {
    /// The keys whose messages go home.
    keys: KeySet,
    /// Each route, with the number of the first message that was given to it after these keys had lost their owners.
    under_way: Vec<(FlowKey, u64)>,
    /// The next message to look at.
    next: EventId,
    /// At a leaf: a message was passed over, because the hubs have yet to say where its home is.
    lacks_homes: bool,
    /// The entry brokers that were outside the circle when their messages were looked at.
    missed: BTreeSet<BrokerId>,
    /// The messages on their way home, by transmission queue.
    leaving: BTreeMap<StoreKey, BTreeSet<EventId>>,
    /// The number of those that no claim waits for: they are in doubt, or their home is unreachable.
    excused: usize,
    /// The names of the homes that were unreachable, by transmission queue. They stay until its messages have left.
    absent: BTreeMap<StoreKey, BTreeSet<String>>,
    /// The entry brokers to which messages have gone home from here or through here, with the keys whose sweeps are not complete.
    /// They are on disk.
    homes: BTreeMap<BrokerId, KeySet>,
    /// Messages that were sent or passed home.
    pub(super) moves: u64,
}

impl Recall {
    /// Sends messages of these keys home; whether none is left here, and none is under way from here.
    pub(super) fn go_on(
        &mut self,
        broker: &mut Broker,
        queue: Option<StoreKey>,
        keys: KeySet,
        circle: &BTreeSet<BrokerId>,
    ) -> bool {
        let flows = &broker.storage.state.federation.flows.outflows;
        if !(keys - std::mem::replace(&mut self.keys, keys)).is_empty() {
            self.under_way = queue
                .into_iter()
                .flat_map(|queue| flows.of_queue(queue))
                .map(|it| (it.key, it.next))
                .collect();
            self.next = 0;
        }
        // After a start, a claim can arrive before the entries of a broker that is reachable.
        if self.missed.extract_if(.., |home| circle.contains(home)).count() > 0 {
            self.next = 0;
        }
        // Messages on a link that is down are in doubt, and `in_doubt` holds their keys.
        self.under_way.retain(|(flow, next)| {
            let flow = flows.get(flow).filter(|flow| flow.attachment.is_some());
            flow.and_then(|flow| flow.given.front()).is_some_and(|given| given.number < *next)
        });
        let queue = queue.filter(|_| !keys.is_empty());
        let is_swept =
            queue.is_none_or(|queue| self.under_way.is_empty() && self.look_on(broker, queue, circle));
        let is_complete = is_swept && self.leaving.values().map(BTreeSet::len).sum::<usize>() == self.excused;
        if let Some(queue) = queue.filter(|_| is_complete) {
            let name = Arc::clone(&broker.storage.state.stores[queue].name);
            self.forget_homes(&mut broker.storage, &name, keys);
        }
        is_complete
    }

    /// Nothing of these keys is left behind the messages that have gone home.
    fn forget_homes(&mut self, storage: &mut Storage, queue: &str, keys: KeySet) {
        for (&home, left) in self.homes.iter_mut().filter(|(_, left)| !(**left & keys).is_empty()) {
            *left = *left - keys;
            records::write(storage, [records::record(queue, Fact::PartlyReturned { home }, *left)]);
        }
        self.homes.retain(|_, left| !left.is_empty());
    }

    /// Whether messages on their way home may still be here.
    pub(crate) fn has_leaving(&self) -> bool {
        !self.leaving.is_empty()
    }

    /// Whether messages are on their way home from here, over a link that runs.
    pub(super) fn is_moving(&self) -> bool {
        self.leaving.values().map(BTreeSet::len).sum::<usize>() > self.excused
    }

    /// The entry brokers that must recall their keys before they send further messages.
    pub(super) fn absent_homes(&self) -> BTreeSet<String> {
        self.absent.values().flatten().cloned().collect()
    }

    /// Forgets the messages that have left their transmission queues.
    fn forget_departed(&mut self, state: &State) {
        self.leaving.retain(|over, ids| {
            let Some(store) = state.store(*over).filter(|store| store.is_transmission()) else {
                return false;
            };
            while ids.first().is_some_and(|id| store.log.get(*id).is_none()) {
                ids.pop_first();
            }
            !ids.is_empty()
        });
        self.absent.retain(|over, _| self.leaving.contains_key(over));
    }

    /// Looks at the messages in a transmission queue whose link has failed. Those that were not sent take another route.
    fn divert(&mut self, broker: &mut Broker, over: StoreKey, circle: &BTreeSet<BrokerId>) -> Vec<Stuck> {
        let (mut stuck, mut left) = (BTreeMap::<Arc<str>, Vec<EventId>>::new(), LOOKS);
        let flows =
            broker.storage.state.federation.flows.outflows.of_queue(over).filter(|flow| !flow.is_open());
        let in_doubt: BTreeMap<EventId, Arc<str>> =
            flows.flat_map(|flow| flow.given.iter().map(|it| (it.event, Arc::clone(&flow.to)))).collect();
        let is_down = !is_served(&broker.storage.state, over);
        for id in self.leaving.remove(&over).unwrap_or_default() {
            let state = &mut broker.storage.state;
            let Some(entry) = state.stores[over].log.get(id) else { continue };
            let (event, is_ready) = (entry.event().clone(), entry.hold() == Hold::Ready);
            let Some(to) = event.destination() else { continue };
            let named_brokers = &state.federation.routing.named_brokers;
            if !named_brokers.get(to.broker.as_str()).is_some_and(|home| circle.contains(home)) {
                self.excused += 1;
                self.absent.entry(over).or_default().insert(to.broker.clone());
            } else if let Some(neighbour) = in_doubt.get(&id) {
                stuck.entry(Arc::clone(neighbour)).or_default().push(id);
                self.excused += 1;
            } else if is_ready && is_down && left > 0 {
                let other = unrouted::way_for(state, &to.broker, &[], Some(&to.store));
                if let Some(other) = other.filter(|other| is_served(state, *other)) {
                    left -= 1;
                    let extra = homeward(&event, to.clone());
                    self.note(other, replay::move_message(broker, (over, id), other, extra));
                    broker.storage.work.schedule(Task::Talk);
                    continue;
                }
                stuck.entry(Arc::clone(&state.stores[over].name)).or_default().push(id);
                self.excused += 1;
            }
            self.leaving.entry(over).or_default().insert(id);
        }
        stuck
            .into_iter()
            .map(|(to, events)| Stuck { store: over, to, events, keys: KeySet::all(), is_relayed: true })
            .collect()
    }

    /// Whether it has looked at all messages.
    fn look_on(&mut self, broker: &mut Broker, key: StoreKey, circle: &BTreeSet<BrokerId>) -> bool {
        for _ in 0..LOOKS {
            let store = &broker.storage.state.stores[key];
            let entry = store.log.first_from(self.next).filter(|_| !store.came_from.is_empty());
            let Some(entry) = entry else {
                if !std::mem::take(&mut self.lacks_homes) {
                    return true;
                }
                self.next = 0;
                leaf::must_wait(&mut broker.storage, key);
                return false;
            };
            let (id, body, waits) = (
                entry.event().id,
                entry.event().body,
                matches!(entry.hold(), Hold::Ready | Hold::Delayed(_)),
            );
            if waits && relay_copies::awaits_reply(&broker.storage.state, store, entry.event()) {
                return false;
            }
            let may_leave =
                waits && !relay_copies::is_withheld(&broker.storage.state, store, entry.event(), Owner::Any);
            let path = message::transit::passed(entry.event()).filter(|_| may_leave);
            if let Some((home, is_direct)) = path.map(|path| (path[0], path.len() == 1)) {
                let state = &mut broker.storage.state;
                let is_there = circle.contains(&home);
                self.missed.extend((!is_there).then_some(home));
                if !is_there && leaf::must_look_up(state, key, home) {
                    self.lacks_homes = true;
                } else if is_there
                    || entry_brokers::missing_name(state, key, home).is_some()
                    || way_to_absent(state, key, home).is_some()
                {
                    if !broker.load_or_wait(key, id, Task::Talk) {
                        return false;
                    }
                    let state = &broker.storage.state;
                    let queue = state.stores[key].expect_queue();
                    let of =
                        queue.routes.owners.as_ref().and_then(|it| it.key_of(queue, state.bodies.get(body)));
                    let of = of.or_else(|| key_of_ungrouped(&state.stores[key]).filter(|_| is_there));
                    // If this broker has all undelivered messages of an absent one, they keep their order from here.
                    let has_all = |of| {
                        is_direct
                            && !self.has_sent(state, key, home, of)
                            && !route_history::has_key(state, key, of)
                    };
                    if let Some(of) = of.filter(|of| self.keys.has(*of) && (is_there || !has_all(*of))) {
                        // Only the entry broker can merge what is left here with what has gone on.
                        if route_history::has_key(state, key, of)
                            && entry_brokers::add_missing_name(&mut broker.storage, key, home)
                        {
                            self.next = 0;
                            continue;
                        }
                        self.send_home(broker, (key, id), home, is_there);
                    }
                }
            }
            self.next = id + 1;
        }
        broker.storage.work.schedule(Task::Talk);
        false
    }

    /// Whether earlier messages of an unreachable entry broker are on their way home from here.
    fn has_sent(&self, state: &State, queue: StoreKey, home: BrokerId, key: u16) -> bool {
        let is_awaited = |name: &Arc<str>| self.absent.values().any(|homes| homes.contains(&**name));
        self.homes.get(&home).is_some_and(|keys| keys.has(key))
            || entry_brokers::name_of(state, queue, home).is_some_and(is_awaited)
    }

    /// Moves a message into the transmission queue that leads to its home, if there is one.
    fn send_home(
        &mut self,
        broker: &mut Broker,
        (key, id): (StoreKey, EventId),
        home: BrokerId,
        is_there: bool,
    ) {
        let state = &mut broker.storage.state;
        let way = if is_there { way_to_member(state, key, home) } else { way_to_absent(state, key, home) };
        let Some((name, over)) = way else { return };
        let store = &state.stores[key];
        let extra =
            homeward(store.log[id].event(), Destination { store: store.name.to_string(), broker: name });
        self.note_home(&mut broker.storage, key, home, self.keys);
        self.note(over, replay::move_message(broker, (key, id), over, extra));
        if !is_there {
            // The next review excuses it.
            broker.storage.work.schedule(Task::Talk);
        }
    }

    /// Messages of these keys go home, and later ones may still be here.
    fn note_home(&mut self, storage: &mut Storage, queue: StoreKey, home: BrokerId, keys: KeySet) {
        let begun = self.homes.get(&home).copied().unwrap_or_default();
        if !(keys - begun).is_empty() {
            self.homes.insert(home, begun | keys);
            let record = records::record(
                &storage.state.stores[queue].name,
                Fact::PartlyReturned { home },
                begun | keys,
            );
            records::write(storage, [record]);
        }
    }

    fn note(&mut self, over: StoreKey, id: EventId) {
        self.leaving.entry(over).or_default().insert(id);
        self.moves += 1;
    }
}

/// Whether a link takes all messages of a transmission queue now. A detour takes only some.
fn is_served(state: &State, over: StoreKey) -> bool {
    state.federation.flows.outflows.of_queue(over).any(|flow| flow.is_open() && flow.detour.is_none())
}

/// Follows the messages of a queue that are on their way home, and returns those that can't go on.
pub(super) fn stuck(broker: &mut Broker, queue: &Arc<str>, circle: &BTreeSet<BrokerId>) -> Vec<Stuck> {
    let Some(mut sweep) = broker.storage.state.federation.ownership.recalls.remove(queue) else {
        return Vec::new();
    };
    let state = &broker.storage.state;
    sweep.excused = 0;
    sweep.forget_departed(state);
    let has_doubt = |flow: &Outflow| !flow.is_open() && !flow.given.is_empty();
    let has_failed = |over: &StoreKey| {
        !is_served(state, *over) || state.federation.flows.outflows.of_queue(*over).any(has_doubt)
    };
    let failed: Vec<StoreKey> = sweep.leaving.keys().copied().filter(has_failed).collect();
    let stuck = failed.into_iter().flat_map(|over| sweep.divert(broker, over, circle)).collect();
    broker.storage.state.federation.ownership.recalls.insert(Arc::clone(queue), sweep);
    stuck
}

/// Has a running sweep look at the messages of a queue again, from the one with this id.
pub(super) fn look_again_from(state: &mut State, queue: StoreKey, id: EventId) {
    if let Some(sweep) = state.federation.ownership.recalls.get_mut(&state.stores[queue].name) {
        sweep.next = sweep.next.min(id);
    }
}

/// Drops the progress of a queue's sweep. Messages on their way home stay known for the next claim.
pub(super) fn forget(storage: &mut Storage, queue: &Arc<str>) {
    let Some(mut sweep) = storage.state.federation.ownership.recalls.remove(queue) else { return };
    sweep.forget_homes(storage, queue, KeySet::all());
    if sweep.has_leaving() {
        let sweep = Recall { leaving: sweep.leaving, ..Recall::default() };
        storage.state.federation.ownership.recalls.insert(Arc::clone(queue), sweep);
    }
}

/// Whether a claim waits until all messages of a queue are home. A subscriber does not wait for a broker that hangs (NS-1).
pub(super) fn awaits_all(queue: &str) -> bool {
    topics_of_queue(queue).is_none()
}

/// The keys of which earlier messages have gone home to some entry brokers, while later ones may still be here. If their claim ends
/// before these have followed, as when the claimant is cut off, they wait for a recall.
pub(super) fn partly_returned(state: &State, queue: &str, is_meant: impl Fn(BrokerId) -> bool) -> KeySet {
    let recalls = &state.federation.ownership.recalls;
    let sweep = recalls.get(queue).filter(|it| !it.homes.is_empty() && awaits_all(queue));
    let homes = sweep.into_iter().flat_map(|sweep| &sweep.homes);
    KeySet::union(homes.filter(|(home, _)| is_meant(**home)).map(|(_, keys)| *keys))
}

/// Forgets that messages of these keys have partly gone home.
pub(super) fn forget_homes(storage: &mut Storage, queue: &Arc<str>, keys: KeySet) {
    if let Some(mut sweep) = storage.state.federation.ownership.recalls.remove(queue) {
        sweep.forget_homes(storage, queue, keys);
        storage.state.federation.ownership.recalls.insert(Arc::clone(queue), sweep);
    }
}

/// After a start: finds the messages on their way home, and the sweeps that were not complete.
pub(crate) fn restore(state: &mut State) {
    let homes = records::all(state).filter_map(|(queue, fact, keys)| match fact {
        Fact::PartlyReturned { home } => Some((Arc::from(queue), home, keys)),
        _ => None,
    });
    for (queue, home, keys) in homes.collect::<Vec<_>>() {
        state.federation.ownership.recalls.entry(queue).or_default().homes.insert(home, keys);
    }
    let State { federation, stores, store_index, .. } = state;
    let queues = store_index.transmission_queues.iter().filter_map(|key| stores.if_awake(*key));
    for queue in queues.filter(|it| matches!(it.role(), Role::Ordinary | Role::Unrouted { .. })) {
        queue.log.for_each(|entry| {
            let event = entry.event();
            if let Some(to) = destination_of(event) {
                let recalls = &mut federation.ownership.recalls;
                recalls.entry(to.store.as_str().into()).or_default().note(queue.key, event.id);
            }
        });
    }
}

/// The facts of a message that begins its way home here.
fn homeward(event: &StoredEvent, home: Destination) -> Extra {
    let mut extra = event.extra.as_deref().cloned().unwrap_or_default();
    let before = extra.transit.as_deref().cloned().unwrap_or_default();
    extra.transit = Some(Arc::new(Transit { path: Vec::new(), destination: Some(home), ..before }));
    extra.provenance.begin_return();
    extra
}

/// The name of a reachable entry broker, and the transmission queue that leads there.
fn way_to_member(state: &mut State, queue: StoreKey, home: BrokerId) -> Option<(String, StoreKey)> {
    let name = state.federation.routing.network.as_ref()?.name(home)?.to_string();
    let queue = Arc::clone(&state.stores[queue].name);
    let over = unrouted::way_for(state, &name, &[], Some(&queue))?;
    (state.federation.routing.named_brokers.get(name.as_str()) == Some(&home)).then_some((name, over))
}

/// The same for an unreachable one, by its last route. `None` if messages do not wait for it (NET-1307).
pub(super) fn way_to_absent(
    state: &mut State,
    queue: StoreKey,
    home: BrokerId,
) -> Option<(String, StoreKey)> {
    let name = Arc::clone(entry_brokers::name_of(state, queue, home)?);
    let federation = &mut state.federation;
    if federation.routing.network.as_mut()?.is_joined(home)
        || federation.peers.rosters.is_retired(&name)
        || federation.heir_of(home).is_some()
    {
        return None;
    }
    let links = &state.federation.peers.links;
    let direct = links.values().find(|link| link.sends() && link.neighbour_name() == Some(&name));
    let learned =
        || state.federation.routing.next_hops.get(leaf::way_name(state, &name)?).map(|queue| &**queue);
    let over = *state.queues.get(direct.and_then(Link::transmission_queue).or_else(learned)?)?;
    state.stores[over].is_transmission().then(|| (name.to_string(), over))
}

/// The messages of a queue that wait here on their way home.
pub(super) fn leaving<'a>(state: &'a State, queue: &str) -> impl Iterator<Item = &'a StoredEvent> {
    let by_store = state.federation.ownership.recalls.get(queue).into_iter().flat_map(|sweep| &sweep.leaving);
    let by_store = by_store.filter_map(|(over, ids)| Some((state.store(*over)?, ids)));
    by_store.flat_map(|(over, ids)| ids.iter().filter_map(|id| Some(over.log.get(*id)?.event())))
}

/// The link for which `link resolve` releases the returning messages in a transmission queue: the one that serves the queue, or
/// else the one over which the first of them came.
fn link_for<'a>(state: &'a State, sweep: &Recall, over: StoreKey) -> Option<&'a Link> {
    let (store, links) = (state.store(over)?, || state.federation.peers.links.values());
    let serving = links().find(|link| link.served_queues().iter().any(|name| **name == *store.name));
    serving.or_else(|| {
        let mut entries = sweep.leaving.get(&over)?.iter().filter_map(|id| store.log.get(*id));
        let from = entries.find_map(|entry| message::transit::came_from(entry.event().extra.as_deref()))?;
        links().find(|link| link.met.as_ref().is_some_and(|(_, peer)| *peer == from))
    })
}

/// The messages that wait for their unreachable entry brokers, for `net stuck`.
pub(crate) fn absent_views(state: &State) -> impl Iterator<Item = RestingView> {
    state.federation.ownership.recalls.iter().flat_map(move |(queue, sweep)| {
        let waiting = sweep.absent.iter().filter(|(over, _)| !is_served(state, **over));
        waiting.filter_map(move |(over, homes)| {
            let name = &state.store(*over)?.name;
            let advice = match link_for(state, sweep, *over) {
                Some(link) if link.served_queues().iter().any(|served| **served == **name) => {
                    format!("are waiting for the link to broker '{name}'. {RESOLVE}")
                }
                Some(link) => format!(
                    "that broker is unreachable. If it does not recover, run 'postroad link resolve {}'",
                    link.name
                ),
                None => "that broker is unreachable. If it does not recover, run 'postroad broker retire'"
                    .to_owned(),
            };
            let homes = Vec::from_iter(homes.iter().cloned()).join("', '");
            Some(RestingView {
                queue: queue.to_string(),
                messages: sweep.leaving.get(over).map_or(0, BTreeSet::len) as u64,
                reason: format!(
                    "to preserve ordering, the messages must return to the broker that first received them, '{homes}', and {advice}"
                ),
            })
        })
    })
}

/// An operator ends the wait of returning messages at a link, for one queue or for all. Returns whether there were any.
///
/// # Errors
/// As [`release`].
pub(crate) fn resolve(broker: &mut Broker, link: &str, only: Option<&str>) -> Result<bool, Refusal> {
    let state = &broker.storage.state;
    let served = state.federation.peers.named(link).map(Link::served_queues).unwrap_or_default();
    let mut chosen = BTreeSet::new();
    for (name, sweep) in
        state.federation.ownership.recalls.iter().filter(|(name, _)| only.is_none_or(|only| *only == ***name))
    {
        for (&over, homes) in sweep.absent.iter().filter(|(over, _)| !is_served(state, **over)) {
            let is_its = state.store(over).is_some_and(|it| served.iter().any(|name| **name == *it.name))
                || link_for(state, sweep, over).is_some_and(|it| *it.name == *link);
            if is_its {
                chosen.extend(homes.iter().map(|home| (name.to_string(), home.clone())));
            }
        }
    }
    // Messages whose entry broker is reachable again go on by another route.
    let state = &mut broker.storage.state;
    chosen.retain(|(queue, home)| {
        let home = state.federation.routing.named_brokers.get(home.as_str()).copied();
        home.is_none_or(|home| !circle_of(state, queue).contains(&home))
    });
    release(broker, |_, home| chosen.contains(&(home.store.clone(), home.broker.clone())))
}

/// Ends the return of the messages for some destinations. They enter their queue here, in their original order. Returns whether
/// there were any.
///
/// # Errors
/// If a queue does not exist here, and can't be created. The messages of the others are released.
pub(crate) fn release(
    broker: &mut Broker,
    is_chosen: impl Fn(&State, &Destination) -> bool,
) -> Result<bool, Refusal> {
    let state = &broker.storage.state;
    let mut waiting = Vec::new();
    for (name, sweep) in &state.federation.ownership.recalls {
        for (over, ids) in &sweep.leaving {
            let entries = ids.iter().filter_map(|id| state.store(*over)?.log.get(*id));
            let events = entries.filter(|entry| entry.hold() == Hold::Ready).map(|entry| entry.event());
            let events = events.filter(|event| destination_of(event).is_some_and(|to| is_chosen(state, to)));
            waiting.extend(events.map(|event| (Arc::clone(name), place_at_home(event), *over, event.id)));
        }
    }
    waiting.sort_unstable();
    let mut outcome = Ok(!waiting.is_empty());
    for (name, _, over, id) in &waiting {
        let known = broker.storage.state.queues.get(name).copied();
        let queue = match known.map_or_else(|| transit::create_transit_queue(&mut broker.storage, name), Ok) {
            Ok(queue) => queue,
            Err(refusal) => {
                outcome = Err(refusal);
                continue;
            }
        };
        let mut extra = replay::without_past(broker.storage.state.stores[*over].log[*id].event());
        extra.transit =
            extra.transit.map(|it| Arc::new(Transit { destination: None, ..Transit::clone(&it) }));
        broker.storage.prove_identity(queue);
        replay::move_message(broker, (*over, *id), queue, extra);
    }
    outcome
}

/// Ends all returns, because the last link is deleted.
pub(super) fn end_all(broker: &mut Broker) {
    if let Err(refusal) = release(broker, |_, _| true) {
        tracing::warn!(%refusal, "failed to unblock messages that were being returned to their originating broker over a deleted link");
        broker.storage.work.wake_by(broker.storage.state.now.mono + RELEASE_AGAIN_MS, Task::Talk);
    }
    let mut sweeps = std::mem::take(&mut broker.storage.state.federation.ownership.recalls);
    for (queue, sweep) in &mut sweeps {
        sweep.forget_homes(&mut broker.storage, queue, KeySet::all());
        sweep.forget_departed(&broker.storage.state);
    }
    broker.storage.state.federation.ownership.recalls = sweeps;
}

/// The queue and the entry broker to which a message returns, if it does.
pub(super) fn destination_of(event: &StoredEvent) -> Option<&Destination> {
    event.destination().filter(|_| event.extra.as_ref().is_some_and(|extra| extra.provenance.is_returning()))
}

/// The id that a returning message has had at its entry broker.
fn place_at_home(event: &StoredEvent) -> Option<EventId> {
    let extra = event.extra.as_ref()?;
    extra.provenance.id_at_entry_broker().or_else(|| Some(extra.origin?.event))
}

/// Stores a message on its way home in a transmission queue: on disk, as at the broker before, even if it is not durable.
pub(crate) fn pass_on_disk(broker: &mut Broker, over: StoreKey, event: &StoredEvent) -> Arrival {
    let facts = Facts { stays_on_disk: true, ..Facts::of(event) };
    match broker.admit(over, Source::Forwarded, &Candidate::new(Body::Held(event.body), &facts)) {
        Ok(()) => Arrival::Stored(Some(broker.store_event(over, event.body, &facts, event.extra.clone()))),
        Err(refusal) => refusal.into(),
    }
}

/// A message was stored in a transmission queue. If it is on its way home, it is followed.
pub(crate) fn note_passing(storage: &mut Storage, over: StoreKey, id: EventId) {
    let state = &mut storage.state;
    let store = &state.stores[over];
    let event = store.log.get(id).filter(|_| store.is_transmission()).map(|entry| entry.event());
    let Some((event, to)) = event.and_then(|event| Some((event, destination_of(event)?))) else { return };
    let name: Arc<str> = to.store.as_str().into();
    let mut sweep = state.federation.ownership.recalls.remove(&name).unwrap_or_default();
    sweep.note(over, id);
    let home = state.federation.routing.named_brokers.get(to.broker.as_str()).copied();
    if let Some((&queue, home)) = state.queues.get(&name).zip(home).filter(|_| awaits_all(&name)) {
        let keys = sweep.keys | route_history::key_in(state, queue, event).into_iter().collect();
        sweep.note_home(storage, queue, home, keys);
    }
    storage.state.federation.ownership.recalls.insert(name, sweep);
}

/// The ticket of a message that leaves its home, if it may come back and has the origin of another store.
pub(crate) fn ticket(store: &Store, event: &StoredEvent) -> Option<Ticket> {
    let queue = store.queue().filter(|_| event.extra.as_ref().is_some_and(|extra| extra.origin.is_some()))?;
    (queue.routes.owners.is_some() && message::transit::passed(event).is_none())
        .then(|| ticket_for(store, event.id))
}

fn ticket_for(queue: &Store, id: EventId) -> Ticket {
    Ticket::new(queue.identity_at(id), id)
}

/// The place that a message had in this queue. Redeems its ticket.
fn place_in(queue: &Store, origin: Origin, provenance: &mut Provenance) -> Option<EventId> {
    let was_given = |id: &EventId| (1..queue.next_id).contains(id);
    let id = provenance.redeem_ticket(|id| was_given(&id).then(|| ticket_for(queue, id)));
    id.or_else(|| Some(origin.event).filter(|id| was_given(id) && queue.identity_at(*id) == origin.store))
}

/// Stores a message that has come home. One that has a place there was admitted before, so it needs no room.
///
/// # Errors
/// The refusals of admission.
pub(crate) fn take_back(
    broker: &mut Broker,
    key: StoreKey,
    event: &StoredEvent,
    tries: Tries,
) -> Result<(), Refusal> {
    let store = &broker.storage.state.stores[key];
    let mut extra = event.extra.as_deref().cloned().unwrap_or_default();
    extra.provenance.end_return();
    extra.transit = extra
        .transit
        .map(|it| Arc::new(Transit { path: Vec::new(), destination: None, ..Transit::clone(&it) }));
    let place = extra.origin.and_then(|origin| place_in(store, origin, &mut extra.provenance));
    // The brokers on its way remember its origin, and would take it for a copy.
    extra.origin = extra.origin.map(|origin| origin.under_name("returned"));
    let present = place.and_then(|id| store.log.get(id));
    let is_live = present.is_some_and(|it| {
        !matches!(it.hold(), Hold::Given(_)) && !resend::is_pending(&broker.storage.state, store, it.event())
    });
    let is_known = extra
        .origin
        .is_some_and(|origin| broker.storage.state.judge_origin(store, origin) == Verdict::Duplicate);
    if is_known || is_live {
        // One of the brokers was restored from a copy, or an operator has had the message sent again.
        return Ok(());
    }
    let durable = store.keeps_on_disk(event.durable);
    let facts = Facts::of(event);
    let source = if place.is_some() { Source::Returned } else { Source::Forwarded };
    broker.admit(key, source, &Candidate::new(Body::Held(event.body), &facts))?;
    if !durable {
        broker.storage.remember_unwritten(key, extra.origin, AfterCrash::MayComeAgain);
    }
    let extra = Some(Arc::new(extra));
    let Some(id) = place else {
        let id = broker.store_event(key, event.body, &facts, extra);
        receive::keep_tries(&mut broker.storage, key, id, tries);
        return Ok(());
    };
    let event = broker.storage.state.event(id, event.body, &facts, extra);
    put_in_place(broker, key, event, durable, tries);
    route_history::note_returned(&mut broker.storage, key, id);
    Ok(())
}

/// Stores a message under an earlier id. A message that still has that id is the same one, and is replaced.
fn put_in_place(broker: &mut Broker, key: StoreKey, event: StoredEvent, durable: bool, tries: Tries) {
    let id = event.id;
    if broker.storage.state.stores[key].log.get(id).is_some() {
        broker.take_out(key, &[id], Removal::Forwarded);
    }
    broker.storage.restore_event(key, event, durable);
    receive::keep_tries(&mut broker.storage, key, id, tries);
    // Consumers and routes that have passed its place look at it again.
    broker.storage.make_ready(key, id, 0);
}

/// Gives a waiting message another origin, so that no broker takes it for a copy. It keeps its place.
pub(super) fn renew_origin(broker: &mut Broker, key: StoreKey, id: EventId, origin: Origin) {
    let store = &broker.storage.state.stores[key];
    let entry = &store.log[id];
    let (on_disk, tries) = (entry.on_disk(), Tries { failed: entry.failed(), counted: entry.counted() });
    let (mut event, body) = (entry.event().clone(), entry.event().body);
    Arc::make_mut(event.extra.get_or_insert_default()).origin = Some(origin);
    let added = store.outcome_annotations.get(id).map(|added| added.section.clone());
    broker.storage.state.bodies.hold(body, on_disk);
    put_in_place(broker, key, event, on_disk, tries);
    broker.storage.state.bodies.release(body, on_disk);
    if let Some(annotations) = added {
        broker
            .storage
            .record(Record::Annotated { place: Place::Store(key), event: id, annotations }, on_disk);
    }
}
