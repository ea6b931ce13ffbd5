//! The routes that the messages of each key have taken, so that later messages do not overtake them on another route (NET-1305).
//!
//! A message whose best route differs from the *trail* of its key waits. The broker then recalls the key: its owner claims it again,
//! which sends the messages on the old route home. Messages in doubt can't go home, so their keys wait until the doubt is settled.

use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation::flow::Outflow;
use crate::federation::ownership::groups::{Group, GroupFilter};
use crate::federation::ownership::holdings;
use crate::federation::ownership::holdings::{Given, Target};
use crate::federation::ownership::in_doubt::Stuck;
use crate::federation::ownership::lost_relay::Latest;
use crate::federation::ownership::recall;
use crate::federation::ownership::records;
use crate::federation::ownership::records::Fact;
use crate::federation::ownership::{
    Owner, agreement, entry_brokers, is_awaited, is_held, owner_of, relay_copies,
};
use crate::federation::peer::connection::Link;
use crate::federation::routing::leaf;
use crate::message::transit;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::id::{BrokerId, EventId, StoreKey};
use postroad_network::ownership::{Assignment, GRACE_MS, KeySet, Peers, Votes, WHOLE_QUEUE};
use postroad_record::{Record, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Milliseconds after which a neighbour that has refused keyed messages is asked again which of them it has.
const ASK_AGAIN_MS: u64 = 1_000;

/// The keys whose messages were given to one neighbour for one owner.
#[derive(Debug)]
pub(super) struct TakenRoute {
    pub(super) to: Arc<str>,
    /// `None` for messages that were given before the start without a known owner, as by release 0.3.
    pub(super) owner: Option<BrokerId>,
    pub(super) keys: KeySet,
    /// Those of which nothing is left on the route. They are forgotten unless messages are in doubt here.
    pub(super) settled: KeySet,
    /// Those whose messages are going home through a relay. They are settled if it is still there when the claim ends.
    returning: KeySet,
    /// The claims in which the relay has taken part.
    votes: Votes,
    /// The number of consecutive claims in which a reachable relay took no part, and the monotonic time of the last one.
    unanswered: (u32, u64),
    /// Those whose messages were interrupted on their way home. They need a recall even if the route stays the same.
    pub(super) interrupted: KeySet,
    /// Those that their owner held while it was unreachable. They need a recall if another broker owns them now.
    pub(super) reopened: KeySet,
    /// Those whose relay and owner are both unreachable. No claim ends them, because the owner may be back first. Until then only
    /// their holding delays later messages.
    suspended: KeySet,
    pub(super) latest: Latest,
    /// The groups on a route over a relay, for the keys of which `latest` knows all messages.
    pub(super) groups: GroupFilter,
    /// Where the neighbour was at the last review, and since which monotonic time.
    presence: (Presence, u64),
}

/// Where the neighbour of a trail is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    InCircle,
    /// Its link is up, and the table does not say so yet.
    Connected,
    Away,
}

impl TakenRoute {
    fn new(to: Arc<str>, owner: Option<BrokerId>, keys: KeySet) -> Self {
        let none = KeySet::default();
        Self {
            to,
            owner,
            keys,
            settled: none,
            returning: none,
            votes: Votes::default(),
            unanswered: (0, 0),
            interrupted: none,
            reopened: none,
            suspended: none,
            latest: Latest::default(),
            groups: GroupFilter::default(),
            presence: (Presence::InCircle, 0),
        }
    }

    /// The keys whose later messages must not go to this neighbour for this owner before a recall.
    fn keys_against(&self, neighbour: Option<&str>, owner: BrokerId) -> KeySet {
        if Some(&*self.to) != neighbour {
            self.keys - self.suspended
        } else if self.owner == Some(owner) {
            self.interrupted
        } else {
            self.interrupted | self.reopened
        }
    }

    /// Whether the neighbour has been unreachable for longer than a restart takes.
    pub(super) fn is_lost(&self, now: u64) -> bool {
        self.presence.0 == Presence::Away && now >= self.presence.1 + GRACE_MS
    }

    /// Ends the return of the keys that nobody claims any more. `relay` is the neighbour, if it is in the circle.
    fn follow_return(&mut self, relay: Option<BrokerId>, peers: &Peers, own: KeySet, now: u64) {
        if relay.is_none() {
            self.votes = Votes::default();
        }
        let awaited = self.returning | self.interrupted;
        let voted = relay.map(|it| self.votes.follow(peers, it, awaited)).unwrap_or_default();
        let ended = self.returning - relay.map(|it| peers.returning_from(it, own)).unwrap_or_default();
        self.returning = self.returning - ended;
        // A claim that was given up proves nothing: messages may have passed the relay, and be returning from further on.
        self.settled = self.settled | (ended & voted & (own | peers.owned_keys()));
        self.interrupted = self.interrupted | (ended - voted);
        if relay.is_some() && !(ended - voted).is_empty() {
            self.unanswered = (self.unanswered.0.saturating_add(1), now);
        } else if !(ended & voted).is_empty() {
            self.unanswered.0 = 0;
        }
    }

    /// Writes it to disk. Without keys, that removes it there.
    fn record(&self, queue: &str) -> Option<Record> {
        Some(records::record(queue, Fact::Trail { to: &self.to, owner: self.owner? }, self.keys))
    }
}

/// The trails of one queue.
#[derive(Debug, Default)]
pub(crate) struct RouteHistory {
    pub(super) all: Vec<TakenRoute>,
    /// The brokers that are known to have kept returning messages for this one.
    keepers: BTreeSet<BrokerId>,
    /// Keys whose messages wait for another route.
    rerouted: KeySet,
    /// The monotonic time since which they wait.
    since: u64,
    /// Keys of which an unreachable owner may hold messages. Later ones take no route, and their trails stay.
    blocked: KeySet,
    /// Keys of which a connection has skipped a relayed message, because that one takes another route. A later message with another
    /// path could overtake it here.
    skipped: BTreeMap<ConnId, KeySet>,
    /// Keys whose messages have come home although they have an owner, and the monotonic time until which they stay.
    bounced: (KeySet, u64),
}

impl RouteHistory {
    fn is_empty(&self) -> bool {
        self.all.is_empty()
            && (self.rerouted | self.blocked | self.bounced.0).is_empty()
            && self.keepers.is_empty()
            && self.skipped.is_empty()
    }

    /// The trail for a neighbour and an owner, which is added if it is new.
    fn trail(&mut self, to: &Arc<str>, owner: BrokerId) -> &mut TakenRoute {
        let known = self.all.iter().position(|trail| trail.owner == Some(owner) && trail.to == *to);
        let at = known.unwrap_or_else(|| {
            self.all.push(TakenRoute::new(Arc::clone(to), Some(owner), KeySet::default()));
            self.all.len() - 1
        });
        &mut self.all[at]
    }
}

/// After a start. A route that was used and has no stored trail may have carried messages of any key.
pub(crate) fn restore(state: &mut State) {
    let mut trails = Vec::new();
    for (queue, fact, keys) in records::all(state) {
        let (Fact::Trail { to, owner }, Some(&queue)) = (fact, state.queues.get(queue)) else { continue };
        let mut trail = TakenRoute::new(to.into(), Some(owner), keys);
        // A queue that has never taken a message of another store has relayed none.
        trail.latest.is_relayed = !state.stores[queue].origins.is_empty();
        trails.push((queue, trail));
    }
    let known: BTreeSet<(StoreKey, Arc<str>)> =
        trails.iter().map(|(queue, it)| (*queue, Arc::clone(&it.to))).collect();
    let is_route =
        |flow: &&Outflow| !flow.is_unused() && state.store(flow.queue).is_some_and(Store::is_public_queue);
    let used =
        state.federation.flows.outflows.values().filter(is_route).map(|it| (it.queue, Arc::clone(&it.to)));
    let unknown = used.filter(|route| !known.contains(route));
    trails.extend(unknown.map(|(queue, to)| (queue, TakenRoute::new(to, None, KeySet::all()))));
    for (queue, trail) in trails {
        state.federation.ownership.route_histories.entry(queue).or_default().all.push(trail);
    }
}

fn remote_keys(queue: &Store) -> KeySet {
    queue.expect_queue().routes.assignment().map(Assignment::remote_keys).unwrap_or_default()
}

fn key_of(state: &State, queue: StoreKey, id: EventId) -> Option<u16> {
    key_in(state, queue, state.stores[queue].log[id].event())
}

/// The key that a message has in a queue, wherever it is stored.
pub(super) fn key_in(state: &State, queue: StoreKey, event: &StoredEvent) -> Option<u16> {
    let queue = state.stores[queue].expect_queue();
    queue.routes.owners.as_ref()?.key_of(queue, state.bodies.get(event.body))
}

/// The messages that wait behind one which may not cross a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Those of its key.
    Key,
    /// All later ones, because a single consumer gets them in order (NET-1302).
    Queue,
}

/// Checks that a message for a remote owner may cross a link now. If its key has another trail, the key is recalled.
///
/// # Errors
/// Which messages wait.
pub(crate) fn check_crossing(
    storage: &mut Storage,
    queue: StoreKey,
    id: EventId,
    conn: ConnId,
    owner: BrokerId,
) -> Result<(), Wait> {
    let (state, store) = (&storage.state, &storage.state.stores[queue]);
    let Some(key) = key_of(state, queue, id) else { return Ok(()) };
    let event = store.log[id].event();
    if is_held(state, store, event, key) {
        return Err(Wait::Key);
    }
    let unfinished = transit::passed(event)
        .map(|path| recall::partly_returned(state, &store.name, |home| path.first() == Some(&home)));
    if let Some(keys) = unfinished.filter(|keys| keys.has(key)) {
        let wait = if is_awaited(store, key) { Wait::Queue } else { Wait::Key };
        reroute(storage, queue, keys & remote_keys(store));
        return Err(wait);
    }
    let Some(trails) = state.federation.ownership.route_histories.get(&queue) else { return Ok(()) };
    if trails.blocked.has(key) {
        return Err(Wait::Key);
    }
    if trails.bounced.0.has(key) {
        return Err(if is_awaited(store, key) { Wait::Queue } else { Wait::Key });
    }
    let to = state.federation.peers.of_conn(conn).and_then(Link::neighbour_name);
    // A lost relay delays only the groups that it was given.
    let is_unrelated = |trail: &TakenRoute| {
        trail.is_lost(state.now.mono)
            && !(trail.reopened | trail.interrupted).has(key)
            && trail.groups.has(Group::of(key, state.bodies.get(event.body))) == Some(false)
    };
    let against = trails
        .all
        .iter()
        .filter(|trail| !is_unrelated(trail))
        .map(|trail| (trail.keys_against(to, owner), trail.owner));
    let skipped = trails.skipped.get(&conn).map(|keys| (*keys, None));
    let Some((keys, former)) = against.chain(skipped).find(|(keys, _)| keys.has(key)) else { return Ok(()) };
    // A broker with the only consumers can take groups without a claim, which leaves the trails to their former owner.
    let holds_queue = key != WHOLE_QUEUE && former.is_some_and(|it| it != owner) && is_awaited(store, key);
    // One recall serves all keys of that trail. If the recall of this key is put off, the others must not be recalled again and again.
    if !trails.rerouted.has(key) {
        let keys = if holds_queue { remote_keys(store) } else { keys & remote_keys(store) };
        reroute(storage, queue, keys);
    }
    Err(if holds_queue { Wait::Queue } else { Wait::Key })
}

/// A message has come home. If its key still has an owner here, the brokers disagree, as behind a half-open link. The key then pauses,
/// so that its messages do not go back and forth at full speed.
pub(super) fn note_returned(storage: &mut Storage, queue: StoreKey, id: EventId) {
    let Some(key) = key_of(&storage.state, queue, id) else { return pause_unkeyed(storage, queue) };
    let state = &mut storage.state;
    if !remote_keys(&state.stores[queue]).has(key) {
        return;
    }
    let (keys, until) = &mut state.federation.ownership.route_histories.entry(queue).or_default().bounced;
    if keys.is_empty() {
        *until = state.now.mono + ASK_AGAIN_MS;
    }
    keys.insert(key);
}

/// The pause for a message without a key. It goes home only while all groups are recalled, which this broker may not see yet.
/// The messages behind it wait too. A new assignment ends the pause.
fn pause_unkeyed(Storage { state, work, .. }: &mut Storage, queue: StoreKey) {
    let Some(owners) = &mut state.stores[queue].expect_queue_mut().routes.owners else { return };
    if owners.unkeyed_paused_until <= state.now.mono {
        owners.unkeyed_paused_until = state.now.mono + ASK_AGAIN_MS;
        work.wake_at(owners.unkeyed_paused_until, Task::Dispatch(queue));
    }
}

/// Ends the pause of the keys that have lost their owners, or of all if its time is over.
pub(super) fn review_bounced(broker: &mut Broker, queue: StoreKey) {
    let State { federation, stores, now, .. } = &mut broker.storage.state;
    let Some((keys, until)) =
        federation.ownership.route_histories.get_mut(&queue).map(|trails| &mut trails.bounced)
    else {
        return;
    };
    let left = if now.mono < *until { *keys & remote_keys(&stores[queue]) } else { KeySet::default() };
    if std::mem::replace(keys, left) != left {
        agreement::dispatch_again(broker, queue);
    }
}

/// The route over a connection has skipped a message for a remote owner, because another route is better for it.
pub(crate) fn note_skipped(state: &mut State, queue: StoreKey, id: EventId, conn: ConnId) {
    if transit::passed(state.stores[queue].log[id].event()).is_some()
        && let Some(key) = key_of(state, queue, id)
    {
        let route_histories = &mut state.federation.ownership.route_histories;
        route_histories.entry(queue).or_default().skipped.entry(conn).or_default().insert(key);
    }
}

/// The routes of a queue look at all of its messages again.
pub(crate) fn forget_skipped(state: &mut State, queue: StoreKey) {
    state.federation.ownership.route_histories.entry(queue).and_modify(|trails| trails.skipped.clear());
}

/// Recalls the key of a relayed message that has no route onward. Returns false if it could not go home that way.
pub(crate) fn recall_stranded(storage: &mut Storage, queue: StoreKey, id: EventId, owner: BrokerId) -> bool {
    let store = &storage.state.stores[queue];
    let home = transit::passed(store.log[id].event()).and_then(|path| path.first().copied());
    let is_member = |home| store.expect_queue().routes.assignment().is_some_and(|it| it.is_member(home));
    if let Some(home) = home.filter(|home| !is_member(*home)) {
        if leaf::must_look_up(&mut storage.state, queue, home) {
            return true;
        }
        // A message that begins anew loses its place before those that its entry broker sends when it is back.
        if key_of(&storage.state, queue, id).is_some() {
            entry_brokers::add_missing_name(storage, queue, home);
        }
        if recall::way_to_absent(&mut storage.state, queue, home).is_none() {
            // It may only be restarting.
            return storage
                .state
                .federation
                .routing
                .network
                .as_mut()
                .is_some_and(|it| it.is_just_lost(home, GRACE_MS));
        }
    }
    let state = &storage.state;
    let can_return =
        home.is_some() && state.federation.routing.network.as_ref().is_some_and(|it| it.takes_part(owner));
    let Some(key) = key_of(state, queue, id).filter(|_| can_return) else { return false };
    reroute(storage, queue, KeySet::of(key));
    true
}

fn reroute(storage: &mut Storage, queue: StoreKey, keys: KeySet) {
    let trails = storage.state.federation.ownership.route_histories.entry(queue).or_default();
    if (keys - trails.rerouted).is_empty() {
        return;
    }
    if trails.rerouted.is_empty() {
        trails.since = storage.state.now.mono;
    }
    trails.rerouted = trails.rerouted | keys;
    agreement::on_owners_outdated(storage, queue);
}

/// Adds a message that is given to a neighbour to the trail of its key.
pub(crate) fn note_given(storage: &mut Storage, queue: StoreKey, id: EventId, to: &Arc<str>) {
    let state = &mut storage.state;
    let of = &state.stores[queue];
    let (Owner::There(owner), Some(key)) =
        (owner_of(state, of, of.log[id].event()), key_of(state, queue, id))
    else {
        return;
    };
    let is_watched = state.federation.routing.named_brokers.get(to) != Some(&owner);
    let group = Group::of(key, state.bodies.get(of.log[id].event().body));
    let is_resendable = relay_copies::resendable_for(state, of, of.log[id].event(), to).is_some();
    let trail = state.federation.ownership.route_histories.entry(queue).or_default().trail(to, owner);
    if is_watched {
        trail.latest.note(key, of, of.log[id].event(), is_resendable);
        trail.groups.insert(group, !trail.keys.has(key));
    }
    trail.settled = trail.settled - KeySet::of(key);
    let record = if trail.keys.insert(key) { trail.record(&of.name) } else { None };
    // A subscriber that has moved must not wait for its former broker (NS-7).
    if !of.role().is_subscription() {
        let name = Arc::clone(&of.name);
        holdings::note_given(storage, &name, to, Target::Owner(owner), Given::Group(group));
    }
    if record.is_some() {
        records::write(storage, record);
    }
}

/// Removes messages that a neighbour never got from its trails. Later messages must not wait for them if it is lost.
pub(crate) fn note_not_given(state: &mut State, queue: StoreKey, to: &str, ids: &BTreeSet<EventId>) {
    let route_histories = &mut state.federation.ownership.route_histories;
    let trails = route_histories.get_mut(&queue).into_iter().flat_map(|trails| &mut trails.all);
    for trail in trails.filter(|trail| *trail.to == *to) {
        let keys = trail.latest.take_back(ids) & trail.keys & trail.groups.keys();
        trail.settled = trail.settled | (keys - trail.interrupted - trail.reopened - trail.returning);
    }
}

/// Whether messages of a key have left a queue since its last claim.
pub(super) fn has_key(state: &State, queue: StoreKey, key: u16) -> bool {
    let route_histories = &state.federation.ownership.route_histories;
    route_histories.get(&queue).is_some_and(|trails| trails.all.iter().any(|trail| trail.keys.has(key)))
        || state.federation.ownership.holdings.keys(&state.stores[queue].name).has(key)
}

/// The keys whose earlier messages may have reached a known other owner or their entry broker from here.
pub(super) fn forwarded_keys(state: &State, queue: StoreKey) -> KeySet {
    let trails =
        state.federation.ownership.route_histories.get(&queue).into_iter().flat_map(|trails| &trails.all);
    KeySet::union(trails.filter(|trail| trail.owner.is_some()).map(|trail| trail.keys))
        | state.federation.ownership.holdings.keys(&state.stores[queue].name)
        | recall::partly_returned(state, &state.stores[queue].name, |_| true)
}

/// The keys of the trail over a neighbour to an owner, except those that a claim has sent home.
pub(super) fn keys_on_trail(state: &State, queue: StoreKey, to: &str, owner: BrokerId) -> KeySet {
    let mut trails =
        state.federation.ownership.route_histories.get(&queue).into_iter().flat_map(|trails| &trails.all);
    let trail = trails.find(|it| *it.to == *to && it.owner == Some(owner));
    trail.map(|it| it.keys - it.settled - it.returning).unwrap_or_default()
}

/// The keys whose messages may be on the routes over some neighbours.
pub(crate) fn keys_over(state: &State, queue: StoreKey, is_meant: impl Fn(&str) -> bool) -> KeySet {
    let trails =
        state.federation.ownership.route_histories.get(&queue).into_iter().flat_map(|trails| &trails.all);
    KeySet::union(trails.filter(|trail| is_meant(&trail.to)).map(|trail| trail.keys - trail.settled))
}

/// The same without the routes of which a start has only found that they were used. Holdings tell what is left on those.
pub(super) fn keys_towards_owners(state: &State, queue: StoreKey, is_meant: impl Fn(&str) -> bool) -> KeySet {
    let trails =
        state.federation.ownership.route_histories.get(&queue).into_iter().flat_map(|trails| &trails.all);
    let trails = trails.filter(|trail| trail.owner.is_some());
    KeySet::union(trails.filter(|trail| is_meant(&trail.to)).map(|trail| trail.keys - trail.settled))
}

/// A neighbour has said that nothing of these keys is left on its route to an owner. Reopened keys that need a recall still do, but
/// they move to the owner's own trail, so that a loss of this relay does not delay them.
pub(super) fn settle(storage: &mut Storage, queue: StoreKey, to: &str, owner: BrokerId, keys: KeySet) {
    let State { federation, stores, .. } = &mut storage.state;
    let Some(trails) = federation.ownership.route_histories.get_mut(&queue) else { return };
    let Some(trail) = trails.all.iter_mut().find(|it| *it.to == *to && it.owner == Some(owner)) else {
        return;
    };
    let keys = (keys & trail.keys) - trail.returning;
    trail.settled = trail.settled | (keys - trail.interrupted);
    let moved = keys & trail.interrupted & trail.reopened;
    let name = federation.routing.network.as_ref().and_then(|it| it.name(owner));
    let Some(name) = name.filter(|name| ***name != *to && !moved.is_empty()) else { return };
    trail.settled = trail.settled | moved;
    let direct = trails.trail(name, owner);
    direct.keys = direct.keys | moved;
    direct.settled = direct.settled - moved;
    direct.interrupted = direct.interrupted | moved;
    let record = direct.record(&stores[queue].name);
    records::write(storage, record);
}

/// Moves keys to the trail for their new owner over the same neighbour, which has no messages left for the former one.
pub(super) fn pass_on(
    storage: &mut Storage,
    queue: StoreKey,
    to: &Arc<str>,
    (former, owner): (BrokerId, BrokerId),
    keys: KeySet,
) {
    let State { federation, stores, .. } = &mut storage.state;
    let Some(trails) = federation.ownership.route_histories.get_mut(&queue) else { return };
    let Some(old) = trails.all.iter_mut().find(|it| it.to == *to && it.owner == Some(former)) else { return };
    let keys = (keys & old.keys) - old.settled - old.interrupted - old.returning;
    if keys.is_empty() {
        return;
    }
    old.settled = old.settled | keys;
    let is_relayed = old.latest.is_relayed;
    let new = trails.trail(to, owner);
    new.keys = new.keys | keys;
    new.settled = new.settled - keys;
    new.groups.remove(keys);
    new.latest.is_relayed |= is_relayed;
    let record = new.record(&stores[queue].name);
    records::write(storage, record);
}

/// Sets the keys of which an unreachable owner may hold messages.
pub(super) fn block(broker: &mut Broker, queue: StoreKey, keys: KeySet) {
    let trails = &mut broker.storage.state.federation.ownership.route_histories;
    if trails.get(&queue).map(|trails| trails.blocked).unwrap_or_default() != keys {
        trails.entry(queue).or_default().blocked = keys;
        agreement::dispatch_again(broker, queue);
    }
}

/// An owner is back that may hold messages of these keys. They are on a trail again, so that a new owner recalls them first.
/// `to` is the neighbour that got them, if it is reachable.
pub(super) fn reopen(
    storage: &mut Storage,
    queue: StoreKey,
    to: Option<&Arc<str>>,
    owner: BrokerId,
    keys: KeySet,
) {
    put_back(storage, queue, (to, owner), keys, |trail, store| {
        trail.reopened = trail.reopened | keys;
        if !store.came_from.is_empty() {
            // This relay may have missed a claim, for which earlier messages than its own are still going home.
            trail.interrupted = trail.interrupted | keys;
            trail.latest.is_relayed = true;
        }
    });
}

/// An owner has released keys of which it may hold messages. Its own claims have ended their trails, but it has kept the messages.
/// They are on a trail again, which only the claim of the next owner ends. `to` is as for [`reopen`].
pub(super) fn retrace(
    storage: &mut Storage,
    queue: StoreKey,
    to: Option<&Arc<str>>,
    owner: BrokerId,
    keys: KeySet,
) {
    let trails = storage.state.federation.ownership.route_histories.get(&queue);
    let traced = trails.into_iter().flat_map(|it| &it.all).filter(|it| it.owner == Some(owner));
    let keys = keys - KeySet::union(traced.map(|it| it.keys - it.settled - it.returning));
    if !keys.is_empty() {
        put_back(storage, queue, (to, owner), keys, |trail, store| {
            trail.latest.is_relayed |= !store.origins.is_empty();
        });
    }
}

/// Puts keys on the trail to an owner again, and lets `mark` change that. Without a neighbour, it is the owner's own trail.
fn put_back(
    storage: &mut Storage,
    queue: StoreKey,
    (to, owner): (Option<&Arc<str>>, BrokerId),
    keys: KeySet,
    mark: impl FnOnce(&mut TakenRoute, &Store),
) {
    let State { federation, stores, .. } = &mut storage.state;
    let Some(to) = to.or_else(|| federation.routing.network.as_ref()?.name(owner)) else { return };
    let trail = federation.ownership.route_histories.entry(queue).or_default().trail(to, owner);
    trail.keys = trail.keys | keys;
    trail.settled = trail.settled - keys;
    trail.returning = trail.returning - keys;
    trail.votes.keep_only(trail.keys - keys);
    mark(trail, &stores[queue]);
    let record = trail.record(&stores[queue].name);
    records::write(storage, record);
}

/// Follows the neighbours on the trails of a queue, and the brokers through which its messages return.
pub(super) fn follow_peers(state: &mut State, queue: StoreKey, peers: &Peers) {
    let State { federation, settings, stores, now, .. } = state;
    let own = stores[queue].expect_queue().routes.assignment().map(|it| *it.own()).unwrap_or_default();
    let keepers = peers.returning_to(&settings.name);
    if !keepers.is_empty() {
        federation.ownership.route_histories.entry(queue).or_default();
    }
    let (Some(trails), Some(network)) =
        (federation.ownership.route_histories.get_mut(&queue), federation.routing.network.as_ref())
    else {
        return;
    };
    for name in keepers.difference(&trails.keepers).filter_map(|keeper| network.name(*keeper)) {
        trails.all.retain(|trail| trail.owner.is_some() || trail.to != *name);
        let trail = TakenRoute::new(Arc::clone(name), None, KeySet::all());
        trails.all.push(TakenRoute { interrupted: KeySet::all(), ..trail });
    }
    trails.keepers = keepers;
    for trail in &mut trails.all {
        let named_brokers = &federation.routing.named_brokers;
        let peer = named_brokers.get(&trail.to).copied().filter(|peer| peers.circle().contains(peer));
        let presence = match peer {
            Some(_) => Presence::InCircle,
            None if federation.peers.links.values().any(|it| it.conn.is_some() && it.leads_to(&trail.to)) => {
                Presence::Connected
            }
            None => Presence::Away,
        };
        if trail.presence.0 != presence {
            trail.presence = (presence, now.mono);
        }
        let is_behind_lost_relay =
            |owner: &BrokerId| peer.is_none() && named_brokers.get(&trail.to) != Some(owner);
        let in_doubt =
            |owner| federation.ownership.holdings.keys_in_doubt(&stores[queue].name, &trail.to, owner);
        trail.suspended = trail.owner.filter(is_behind_lost_relay).map(in_doubt).unwrap_or_default();
        trail.follow_return(peer, peers, own, now.mono);
    }
}

/// The messages in doubt on the trails of a queue that the brokers in `circle` share.
pub(super) fn stuck(state: &mut State, queue: StoreKey, circle: &BTreeSet<BrokerId>) -> Vec<Stuck> {
    let federation = &mut state.federation;
    let (Some(trails), Some(network)) =
        (federation.ownership.route_histories.get(&queue), federation.routing.network.as_mut())
    else {
        return Vec::new();
    };
    let mut stuck = Vec::new();
    for flow in federation.flows.outflows.of_queue(queue).filter(|flow| !flow.given.is_empty()) {
        let peer = federation.routing.named_brokers.get(&flow.to).filter(|peer| circle.contains(peer));
        // The other end may notice a lost connection first.
        if flow.is_open() && peer.is_some_and(|peer| network.is_neighbour(*peer)) {
            continue;
        }
        // If the neighbour and the owner are both unreachable, the next owner is chosen without them (NET-1304).
        let counts = |trail: &&TakenRoute| {
            trail.to == flow.to
                && (peer.is_some() || trail.owner.is_some_and(|owner| circle.contains(&owner)))
        };
        let keys = KeySet::union(trails.all.iter().filter(counts).map(|trail| trail.keys));
        if !keys.is_empty() {
            let events = flow.given.iter().map(|given| given.event).collect();
            stuck.push(Stuck { store: queue, to: Arc::clone(&flow.to), events, keys, is_relayed: false });
        }
    }
    stuck
}

/// A neighbour that is connected and refuses messages in doubt is asked again soon, because its answer ends the doubt.
pub(super) fn ask_again_soon(storage: &mut Storage, Stuck { store, to, .. }: &Stuck) {
    let (federation, due) = (&mut storage.state.federation, storage.state.now.mono + ASK_AGAIN_MS);
    let Some(flow) = federation.flows.flow_of(*store, to) else { return };
    if let Some(refused) =
        federation.flows.outflows[flow].refused.as_mut().filter(|refused| refused.until > due)
    {
        refused.until = due;
        for link in federation.peers.links.values().filter(|link| link.conn.is_some() && link.leads_to(to)) {
            storage.work.wake_at(due, Task::Link(link.key));
        }
    }
}

/// The keys of a queue whose messages may still be on a route that later ones do not take.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rerouted {
    /// Those for which the consumers here wait, if this broker owns them.
    pub(super) own: KeySet,
    /// Those that have waited long enough for a recall.
    pub(super) due: KeySet,
}

/// Forgets the settled keys of a queue's trails, and returns those that need a recall.
pub(super) fn review(broker: &mut Broker, queue: StoreKey) -> Rerouted {
    remove(broker, queue, |trail, _, in_doubt| trail.settled - in_doubt);
    let state = &broker.storage.state;
    // This review may make this broker their owner, so its consumers wait for all of them.
    let unfinished = recall::partly_returned(state, &state.stores[queue].name, |_| true);
    let State { federation, stores, now, .. } = &mut broker.storage.state;
    let owned = stores[queue].expect_queue().routes.assignment().map(|it| *it.own()).unwrap_or_default();
    let (Some(trails), Some(network)) =
        (federation.ownership.route_histories.get_mut(&queue), federation.routing.network.as_mut())
    else {
        return Rerouted { own: unfinished, due: unfinished & owned };
    };
    trails.rerouted = trails.rerouted & remote_keys(&stores[queue]);
    let (mut own, mut early, mut intact) = (unfinished & owned, KeySet::default(), KeySet::default());
    for trail in &trails.all {
        let keys = (trail.keys & owned) - trail.suspended;
        own = own | keys;
        intact = intact | (keys - trail.reopened - trail.interrupted - trails.blocked);
        // A neighbour that restarts may hold messages of the old route.
        let is_restarting = trail.presence.0 != Presence::InCircle && now.mono < trail.presence.1 + GRACE_MS;
        // A hub that is cut off from the owner hears of no claim, so recalls would follow each other without a pause.
        let is_cut_off = trail.unanswered.0 > 1 && now.mono < trail.unanswered.1 + ASK_AGAIN_MS;
        if is_restarting || is_cut_off {
            early = early | trail.keys;
        }
        // A further recall would not end the claim for which these are returning, as at a hub that is cut off.
        early = early | trail.returning;
    }
    // So may a broker behind it.
    if !trails.rerouted.is_empty() && now.mono < trails.since + GRACE_MS && network.has_lost_brokers() {
        early = early | trails.rerouted;
    }
    let (due, intact) = ((trails.rerouted | own) - early, intact - early);
    // A single consumer gets all groups in order, so they go home together. An outage has ended that order already.
    let state = &broker.storage.state;
    let is_whole = !intact.is_empty()
        && (0..WHOLE_QUEUE).any(|key| intact.has(key) && is_awaited(&state.stores[queue], key));
    Rerouted { own: own | unfinished, due: if is_whole { due | (owned - early) } else { due } }
}

/// Forgets the trails of keys whose messages have left this broker for home. Those in doubt have not, and a relay may yet fail
/// with some.
pub(super) fn forget(broker: &mut Broker, queue: StoreKey, keys: KeySet) {
    let state = &mut broker.storage.state;
    let federation = &mut state.federation;
    // The hubs of a leaf may be cut off from each other, so one that was the owner may not hear of a claim either.
    let hubs = federation.peers.links.values().filter(|link| federation.is_leaf() && link.conn.is_some());
    let hubs: Vec<BrokerId> = hubs.filter_map(Link::peer).collect();
    let Some(trails) = federation.ownership.route_histories.get_mut(&queue) else { return };
    let was_waiting = !(trails.rerouted & keys).is_empty();
    trails.rerouted = trails.rerouted - keys;
    trails.skipped.retain(|_, skipped| {
        *skipped = *skipped - keys;
        !skipped.is_empty()
    });
    let awaited_keys = |trail: &TakenRoute| {
        let owner = trail.owner.filter(|_| trail.presence.0 == Presence::InCircle)?;
        let is_relay =
            federation.routing.named_brokers.get(&trail.to) != Some(&owner) || hubs.contains(&owner);
        // A claim may have been won just before an owner was back.
        Some((Arc::clone(&trail.to), trail.owner, if is_relay { trail.keys } else { trail.reopened }))
    };
    let awaited: Vec<_> = trails.all.iter().filter_map(awaited_keys).collect();
    remove(broker, queue, |trail, store, in_doubt| {
        let ending = trail.keys & (keys - in_doubt - trail.suspended);
        let awaited = awaited.iter().find(|(to, owner, _)| *to == trail.to && *owner == trail.owner);
        let leaving = ending & awaited.map(|(.., keys)| *keys).unwrap_or_default();
        // The relay's answer may have overtaken the last messages. None was given for an interrupted key.
        trail.votes.void(leaving - trail.returning - trail.interrupted);
        trail.returning = trail.returning | leaving;
        trail.latest.keep_confirmed(store, leaving);
        trail.groups.remove(leaving);
        ending - leaving
    });
    if was_waiting {
        agreement::dispatch_again(broker, queue);
    }
}

/// Removes the keys that `select` returns from each trail of a queue. It also gets the queue, and the trail's keys in doubt.
fn remove(broker: &mut Broker, queue: StoreKey, select: impl Fn(&mut TakenRoute, &Store, KeySet) -> KeySet) {
    let State { federation, stores, .. } = &mut broker.storage.state;
    let Some(trails) = federation.ownership.route_histories.get_mut(&queue) else { return };
    let doubt = federation.ownership.doubts.get(&stores[queue].name);
    let (mut records, mut freed) = (Vec::new(), KeySet::default());
    trails.all.retain_mut(|trail| {
        let in_doubt =
            trails.blocked | doubt.map(|doubt| doubt.keys_on(queue, &trail.to)).unwrap_or_default();
        let gone = select(trail, &stores[queue], in_doubt) & trail.keys;
        if !gone.is_empty() {
            for keys in [
                &mut trail.keys,
                &mut trail.settled,
                &mut trail.returning,
                &mut trail.interrupted,
                &mut trail.reopened,
            ] {
                *keys = *keys - gone;
            }
            trail.latest.forget(gone);
            trail.groups.remove(gone);
            records.extend(trail.record(&stores[queue].name));
            freed = freed | (gone & trails.rerouted);
        }
        !trail.keys.is_empty()
    });
    trails.rerouted = trails.rerouted - freed;
    if trails.is_empty() {
        federation.ownership.route_histories.remove(&queue);
    }
    records::write(&mut broker.storage, records);
    if !freed.is_empty() {
        agreement::dispatch_again(broker, queue);
    }
}

/// Forgets all trails of a queue, because it is deleted or the broker has no links any more.
pub(crate) fn forget_all(storage: &mut Storage, queue: StoreKey) {
    storage.state.federation.ownership.copies.remove(&queue);
    let Some(trails) = storage.state.federation.ownership.route_histories.remove(&queue) else { return };
    let Some(name) = storage.state.store(queue).map(|store| Arc::clone(&store.name)) else { return };
    let emptied = trails.all.into_iter().map(|trail| TakenRoute { keys: KeySet::default(), ..trail });
    records::write(storage, emptied.filter_map(|trail| trail.record(&name)));
}

/// The neighbours that have sent or received messages of a queue.
pub(super) fn partners(state: &State, queue: StoreKey) -> BTreeSet<BrokerId> {
    let (federation, name) = (&state.federation, &state.stores[queue].name);
    let inflows = &federation.flows.inflows;
    let senders = inflows.values().filter(|flow| flow.seen > 0 && *flow.name == **name).map(|flow| flow.peer);
    let flows =
        federation.flows.outflows.of_queue(queue).filter(|flow| !flow.is_unused()).map(|flow| &flow.to);
    let route_histories = &federation.ownership.route_histories;
    let trails =
        route_histories.get(&queue).into_iter().flat_map(|trails| &trails.all).map(|trail| &trail.to);
    senders
        .chain(flows.chain(trails).filter_map(|to| federation.routing.named_brokers.get(to).copied()))
        .collect()
}

/// The reason why messages of a queue wait for a recall, for `net stuck`.
pub(crate) fn delay_of(state: &State, queue: StoreKey) -> Option<String> {
    let route_histories = &state.federation.ownership.route_histories;
    let is_rerouted = route_histories.get(&queue).is_some_and(|trails| !trails.rerouted.is_empty());
    is_rerouted.then(|| {
        "the route has changed, and earlier messages have not yet returned from the old route".to_owned()
    })
}

impl RouteHistory {
    pub(super) fn check_invariants(&self) {
        for (at, trail) in self.all.iter().enumerate() {
            assert!(
                (trail.settled - trail.keys).is_empty(),
                "ownership: a route's settled keys are among its keys"
            );
            assert!(
                (trail.returning - trail.keys).is_empty(),
                "ownership: a route's returning keys are among its keys"
            );
            let is_twice = self.all[..at].iter().any(|it| it.to == trail.to && it.owner == trail.owner);
            assert!(!is_twice, "ownership: a queue has one route for each peer and owner");
        }
    }
}
