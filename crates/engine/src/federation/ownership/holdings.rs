//! Keyed messages that have left this broker, and are not known to be consumed or back home. Later messages of
//! their keys wait while the broker that may hold them is unreachable (NET-1307).
//!
//! An unreachable broker can't be asked, so each broker asks its neighbours in advance which keys they are done with. A neighbour is
//! done with a key if it has no such message, and the brokers behind it have none. Unlike a trail, a *holding* outlasts claims,
//! because a claimant keeps its messages.

use crate::admin::RestingView;
use crate::federation::ownership::groups::{Group, GroupFilter};
use crate::federation::ownership::in_doubt;
use crate::federation::ownership::lost_relay::Retry;
use crate::federation::ownership::records;
use crate::federation::ownership::records::Fact;
use crate::federation::ownership::{lost_relay, orderly_stop, recall, route_history};
use crate::federation::publication::receipts::MAX_PATH;
use crate::message::transit;
use crate::queue::groups::bucket_of;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::{BrokerId, EventId, FlowKey, StoreKey};
use postroad_network::ownership::{Assignment, GRACE_MS, KeySet, Peers, WHOLE_QUEUE};
use postroad_record::{Record, StoredEvent};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Milliseconds between two questions. A key that was used in between is left out, so a busy one causes no records.
const ASK_AGAIN_MS: u64 = 1_000;
/// The same after replies that have freed no key.
const LONGEST_PAUSE_MS: u64 = 4_000;
/// Messages that one question looks at. More of them count as having every key.
const LOOKS: usize = 2_048;

/// The destination of messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Target {
    Owner(BrokerId),
    /// The entry broker to which they return.
    Home(String),
}

/// The keys of the messages for one target that a neighbour, or a broker behind it, may hold.
#[derive(Debug)]
struct Holding {
    to: Arc<str>,
    target: Target,
    keys: KeySet,
    groups: GroupFilter,
    /// Those that were used since the last question was made.
    recent: KeySet,
    /// The open question, and the broker that was asked. It is repeated unchanged, so that a slow reply still counts.
    asked: Option<(BrokerId, Question)>,
    retry: Retry,
    /// Milliseconds from an answered question to the next one.
    pause: u64,
    /// The monotonic time since which the owner is reachable, but does not share the queue.
    unshared_since: Option<u64>,
    /// Whether the broker that may hold them was unreachable at the last review.
    is_in_doubt: bool,
    /// The keys that it had at such a review. They may have got another owner, and their messages may have gone there.
    unwatched: KeySet,
    /// The keys that the owner had or claimed at the last review.
    owned: KeySet,
    /// The keys that other owners had at the last review, and for which these have got holdings.
    followed: KeySet,
}

impl Holding {
    fn new(to: Arc<str>, target: Target, keys: KeySet) -> Self {
        Self {
            to,
            target,
            keys,
            groups: GroupFilter::default(),
            recent: KeySet::default(),
            asked: None,
            retry: Retry::default(),
            pause: ASK_AGAIN_MS,
            unshared_since: None,
            is_in_doubt: false,
            unwatched: KeySet::default(),
            owned: KeySet::default(),
            followed: KeySet::default(),
        }
    }

    fn record(&self, queue: &str) -> Record {
        let fact = match &self.target {
            Target::Owner(owner) => Fact::Unconsumed { to: &self.to, owner: *owner },
            Target::Home(home) => Fact::Returning { to: &self.to, home },
        };
        records::record(queue, fact, self.keys)
    }

    fn home(&self) -> Option<&String> {
        match &self.target {
            Target::Owner(_) => None,
            Target::Home(home) => Some(home),
        }
    }
}

/// The holdings of all queues, by name, because they outlast a transit queue.
#[derive(Debug, Default)]
pub(crate) struct Holdings {
    by_queue: BTreeMap<Arc<str>, Vec<Holding>>,
    questions: u64,
}

impl Holdings {
    fn of(&self, queue: &str) -> impl Iterator<Item = &Holding> {
        self.by_queue.get(queue).into_iter().flatten()
    }

    /// The queues that have holdings.
    pub(super) fn queues(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_queue.keys()
    }

    /// Whether a queue has any.
    pub(super) fn contains(&self, queue: &str) -> bool {
        self.by_queue.contains_key(queue)
    }

    /// The keys of which another broker may hold messages that came from here.
    pub(super) fn keys(&self, queue: &str) -> KeySet {
        KeySet::union(self.of(queue).map(|holding| holding.keys))
    }

    /// The neighbours that may hold returning messages of a queue.
    pub(crate) fn relays_of_returns(&self, queue: &str) -> impl Iterator<Item = &Arc<str>> {
        self.of(queue).filter(|holding| holding.home().is_some()).map(|holding| &holding.to)
    }

    /// The entry brokers whose returning messages an unreachable neighbour may hold.
    pub(super) fn homes_in_doubt(&self, queue: &str) -> impl Iterator<Item = &String> {
        self.of(queue).filter(|holding| holding.is_in_doubt).filter_map(Holding::home)
    }

    /// The neighbours whose holdings of a queue are in doubt.
    pub(super) fn in_doubt(&self, queue: &str) -> impl Iterator<Item = &Arc<str>> {
        self.of(queue).filter(|holding| holding.is_in_doubt).map(|holding| &holding.to)
    }

    /// The keys of a queue that a neighbour was given for an owner that is unreachable.
    pub(super) fn keys_in_doubt(&self, queue: &str, to: &str, owner: BrokerId) -> KeySet {
        let is_meant = |it: &&Holding| it.is_in_doubt && *it.to == *to && it.target == Target::Owner(owner);
        KeySet::union(self.of(queue).filter(is_meant).map(|holding| holding.keys))
    }

    /// The groups of a queue that an unreachable owner may hold.
    pub(super) fn groups_in_doubt(&self, queue: &str) -> GroupFilter {
        let mut groups = GroupFilter::default();
        self.of(queue).filter(|holding| holding.is_in_doubt).for_each(|it| groups.add_buckets(&it.groups));
        groups
    }

    /// Makes the next review ask a neighbour about all of its keys. Returns their queues.
    pub(super) fn ask_all(&mut self, neighbour: &str) -> Vec<Arc<str>> {
        let mut queues = Vec::new();
        for (queue, all) in &mut self.by_queue {
            for holding in all.iter_mut().filter(|holding| *holding.to == *neighbour) {
                holding.recent = KeySet::default();
                holding.asked = None;
                holding.retry = Retry::default();
                queues.push(Arc::clone(queue));
            }
        }
        queues
    }

    /// Whether a question to a neighbour is open.
    pub(super) fn awaits_reply(&self, neighbour: &str) -> bool {
        self.by_queue.values().flatten().any(|holding| *holding.to == *neighbour && holding.asked.is_some())
    }

    /// Has the next review ask about these keys, because a claim has sent their messages home.
    pub(super) fn ask_soon(&mut self, queue: &str, keys: KeySet) {
        for holding in self.by_queue.get_mut(queue).into_iter().flatten() {
            if holding.asked.is_none() && !(holding.keys & keys).is_empty() {
                holding.recent = holding.recent - keys;
                holding.retry = Retry::default();
            }
        }
    }
}

/// A question which of some keys a broker is done with. The reply has only those.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Question {
    /// The incarnation of the broker that asks, and a number that rises within it.
    number: (u64, u64),
    target: Target,
    keys: KeySet,
    /// Whether the broker that is asked has got the messages directly. It then need not search the backlog of other neighbours.
    is_neighbour: bool,
    /// Whether the question has also taken the same links as the messages.
    is_direct: bool,
    /// In a reply: the keys whose messages may have gone on from there to another owner. Also those that are on a trail there.
    on_trails: KeySet,
}

/// After a start.
pub(crate) fn restore(state: &mut State) {
    let mut all = BTreeMap::<Arc<str>, Vec<Holding>>::new();
    for (queue, fact, keys) in records::all(state) {
        let (to, target) = match fact {
            Fact::Unconsumed { to, owner } => (to, Target::Owner(owner)),
            Fact::Returning { to, home } => (to, Target::Home(home.to_owned())),
            Fact::Trail { .. } | Fact::Entry { .. } | Fact::PartlyReturned { .. } | Fact::LastOwned => {
                continue;
            }
        };
        all.entry(queue.into()).or_default().push(Holding::new(to.into(), target, keys));
    }
    state.federation.ownership.holdings.by_queue = all;
}

/// Notes that a neighbour gets messages of these keys, unless it is ActiveMQ, which would never say that it is done with them.
pub(super) fn note_given(
    storage: &mut Storage,
    queue: &Arc<str>,
    to: &Arc<str>,
    target: Target,
    given: Given,
) {
    let federation = &storage.state.federation;
    let replies = || {
        let neighbour = federation.routing.named_brokers.get(to).zip(federation.routing.network.as_ref());
        neighbour.is_some_and(|(neighbour, network)| network.takes_part(*neighbour))
    };
    if federation.ownership.holdings.of(queue).any(|it| it.target == target && it.to == *to) || replies() {
        add(storage, queue, to, target, given);
    }
}

/// Messages that a neighbour gets.
#[derive(Clone, Copy, Debug)]
pub(super) enum Given {
    Group(Group),
    /// Any groups of these keys.
    Keys(KeySet),
}

fn add(storage: &mut Storage, queue: &Arc<str>, to: &Arc<str>, target: Target, given: Given) {
    let all = storage.state.federation.ownership.holdings.by_queue.entry(Arc::clone(queue)).or_default();
    let known = all.iter().position(|it| it.target == target && it.to == *to);
    let at = known.unwrap_or_else(|| {
        all.push(Holding::new(Arc::clone(to), target, KeySet::default()));
        all.len() - 1
    });
    let holding = &mut all[at];
    let keys = match given {
        Given::Group(group) => {
            holding.groups.insert(group, !holding.keys.has(group.key));
            KeySet::of(group.key)
        }
        Given::Keys(keys) => {
            holding.groups.remove(keys);
            keys
        }
    };
    holding.recent = holding.recent | keys;
    if !(keys - holding.keys).is_empty() {
        holding.keys = holding.keys | keys;
        let record = holding.record(queue);
        records::write(storage, [record]);
    }
}

/// Notes the returning messages among those that a flow has given to a relay.
#[cold]
pub(crate) fn note_returns(storage: &mut Storage, flow: FlowKey, events: impl Iterator<Item = EventId>) {
    let flow = &storage.state.federation.flows.outflows[flow];
    let (over, to) = (flow.queue, Arc::clone(&flow.to));
    if !storage.state.stores[over].is_transmission() {
        return;
    }
    for id in events {
        let event = storage.state.stores[over].log[id].event();
        if let Some(home) = recall::destination_of(event).filter(|home| *home.broker != *to) {
            let (queue, target) = (home.store.as_str().into(), Target::Home(home.broker.clone()));
            let keys = keys_of(&storage.state, event);
            note_given(storage, &queue, &to, target, Given::Keys(keys));
        }
    }
}

/// The keys that a message can have. One that is not in memory can have any.
fn keys_of(state: &State, event: &StoredEvent) -> KeySet {
    let keys = |message| bucket_of(message).into_iter().chain([WHOLE_QUEUE]).collect();
    state.bodies.get(event.body).map_or_else(KeySet::all, keys)
}

/// Those of `keys` that none of the messages has for which `counts` holds.
fn without_keys_of<'a>(
    state: &State,
    mut keys: KeySet,
    events: impl Iterator<Item = &'a StoredEvent>,
    counts: impl Fn(&StoredEvent) -> bool,
) -> KeySet {
    for (looked, event) in events.enumerate() {
        if keys.is_empty() || looked == LOOKS {
            return KeySet::default();
        }
        if counts(event) {
            keys = keys - keys_of(state, event);
        }
    }
    keys
}

/// Those of `keys` of which no message waits here to return to an entry broker for which `counts` holds.
fn without_returning(state: &State, queue: &str, keys: KeySet, counts: impl Fn(&str) -> bool) -> KeySet {
    let counts = |event: &StoredEvent| event.destination().is_some_and(|home| counts(&home.broker));
    without_keys_of(state, keys, recall::leaving(state, queue), counts)
}

/// The broker of this name, if it is reachable.
fn reachable(state: &mut State, name: &str) -> Option<BrokerId> {
    let broker = *state.federation.routing.named_brokers.get(name)?;
    state.federation.routing.network.as_mut()?.is_joined(broker).then_some(broker)
}

/// Asks about the holdings of a queue, and returns the keys in doubt. `key` is the queue, if it exists here.
pub(super) fn review(
    storage: &mut Storage,
    queue: &Arc<str>,
    key: Option<StoreKey>,
    peers: &Peers,
) -> in_doubt::Keys {
    let circle = peers.circle();
    let mut in_doubt = in_doubt::Keys::default();
    follow_renames(storage, queue);
    let mut all = storage.state.federation.ownership.holdings.by_queue.remove(queue).unwrap_or_default();
    for holding in &mut all {
        let state = &mut storage.state;
        let neighbour = reachable(state, &holding.to);
        let is_unshared = match holding.target {
            Target::Owner(owner) => !circle.contains(&owner) && state.federation.is_there(owner),
            Target::Home(_) => false,
        };
        holding.unshared_since = is_unshared.then(|| holding.unshared_since.unwrap_or(state.now.mono));
        let is_void = holding.unshared_since.is_some_and(|since| state.now.mono >= since + GRACE_MS)
            || matches!(holding.target, Target::Owner(owner) if state.federation.is_gone(owner))
            || (neighbour.is_none() && state.federation.is_left_behind(&holding.to))
            || holding.home().is_some_and(|home| state.federation.peers.rosters.is_retired(home));
        if is_void {
            holding.keys = KeySet::default();
            records::write(storage, [holding.record(queue)]);
            continue;
        }
        let asked = match holding.target {
            Target::Owner(owner) => {
                let is_there =
                    state.federation.routing.network.as_mut().is_some_and(|network| network.is_joined(owner));
                // A claim waits for an owner that is back only once it is in the circle.
                let is_there = is_there && (!holding.is_in_doubt || circle.contains(&owner));
                let was_in_doubt = std::mem::replace(&mut holding.is_in_doubt, !is_there);
                let owned = peers.keys_of(owner);
                let released = (std::mem::replace(&mut holding.owned, owned) - owned) & holding.keys;
                if !is_there {
                    holding.unwatched = holding.keys;
                    in_doubt.all = in_doubt.all | (holding.keys - (holding.groups.keys() & KeySet::groups()));
                } else if let Some(key) = key.filter(|_| was_in_doubt) {
                    route_history::reopen(storage, key, neighbour.map(|_| &holding.to), owner, holding.keys);
                } else if let Some(key) = key.filter(|_| !released.is_empty()) {
                    route_history::retrace(storage, key, neighbour.map(|_| &holding.to), owner, released);
                }
                neighbour.or(Some(owner))
            }
            Target::Home(ref home) => {
                holding.is_in_doubt = neighbour.is_none();
                // An entry broker that is unreachable sends no later messages.
                let home = state.federation.routing.named_brokers.get(home.as_str());
                if holding.is_in_doubt && home.is_some_and(|home| circle.contains(home)) {
                    in_doubt.relayed = in_doubt.relayed | holding.keys;
                }
                neighbour
            }
        };
        let (now, topology) = (storage.state.now.mono, storage.state.federation.routing.topology);
        if let Some(at) = asked.filter(|_| holding.retry.is_due(now, topology)) {
            ask(storage, queue, holding, at, neighbour.is_some());
        }
    }
    all.retain(|holding| !holding.keys.is_empty());
    if !all.is_empty() {
        storage.state.federation.ownership.holdings.by_queue.insert(Arc::clone(queue), all);
    }
    in_doubt
}

/// Gives the new name of a renamed neighbour the holdings that the review drops for its former one. The heir of a retired
/// neighbour has that name too, but none of its messages.
fn follow_renames(storage: &mut Storage, queue: &Arc<str>) {
    let federation = &storage.state.federation;
    let left = federation.ownership.holdings.of(queue).filter(|it| federation.is_left_behind(&it.to));
    let left: Vec<_> = left.map(|it| (Arc::clone(&it.to), it.target.clone(), it.keys)).collect();
    for (former, target, keys) in left {
        let is_dropped = reachable(&mut storage.state, &former).is_none();
        let rosters = &storage.state.federation.peers.rosters;
        let is_retired = rosters.all.values().any(|it| it.name == *former && it.is_retired());
        if let Some(to) = rosters.renamed(&former).filter(|_| is_dropped && !is_retired).map(Arc::from) {
            add(storage, queue, &to, target, Given::Keys(keys));
        }
    }
}

/// Asks the neighbour about a holding. While that is unreachable, the owner is asked about the keys that have passed it.
fn ask(storage: &mut Storage, queue: &str, holding: &mut Holding, at: BrokerId, is_neighbour: bool) {
    let state = &mut storage.state;
    let direct = state.federation.peers.conn_to(at).filter(|_| is_neighbour);
    if holding.asked.as_ref().is_none_or(|(asked, it)| *asked != at || it.is_direct != direct.is_some()) {
        let mut keys = holding.keys - std::mem::take(&mut holding.recent);
        // The question could overtake messages that the neighbour has not confirmed.
        if let Some(home) = holding.home() {
            keys = without_returning(state, queue, keys, |other| other == home);
        } else if let Some(&key) = state.queues.get(queue) {
            let flows = state.federation.flows.outflows.of_queue(key).filter(|flow| flow.to == holding.to);
            let given =
                flows.flat_map(|flow| &flow.given).filter_map(|it| state.stores[key].log.get(it.event));
            keys = without_keys_of(state, keys, given.map(|entry| entry.event()), |_| true);
            if !is_neighbour {
                keys = keys - route_history::keys_over(state, key, |to| *to == *holding.to);
            }
        }
        state.federation.ownership.holdings.questions += 1;
        let is_direct = direct.is_some();
        let number = (state.federation.peers.incarnation, state.federation.ownership.holdings.questions);
        let question = Question {
            number,
            target: holding.target.clone(),
            keys,
            is_neighbour,
            is_direct,
            on_trails: KeySet::default(),
        };
        holding.asked = (!keys.is_empty()).then_some((at, question));
    }
    match &holding.asked {
        Some((_, question)) => lost_relay::ask_about_holding(storage, queue, at, direct, question.clone()),
        None => holding.retry.note_reply(holding.pause),
    }
}

/// Removes the keys from a question that this broker is not done with. `path` has the brokers that the messages have passed.
/// Returns the neighbour that must answer next. A holding does not tell producers apart, so a busy one would hide that the others are
/// done.
pub(super) fn answer(
    state: &State,
    queue: &str,
    path: &[BrokerId],
    question: &mut Question,
) -> Option<BrokerId> {
    let (federation, network) = (&state.federation, state.federation.routing.network.as_ref());
    let asking = *path.first()?;
    // A question that went round a failed link has passed other brokers than its messages.
    let path = if question.is_direct { path } else { &path[..1] };
    let last = *path.last()?;
    let is_named =
        |broker, name: &str| network.and_then(|it| it.name(broker)).is_some_and(|it| **it == *name);
    let is_passed = |name: &str| path.iter().any(|broker| is_named(*broker, name));
    let is_leaf = network.is_some_and(|it| it.is_other_leaf(asking));
    let counts = |home: &str| match &question.target {
        Target::Home(asked) => asked == home,
        // A leaf has sent only its own messages.
        Target::Owner(_) => !is_leaf || is_named(asking, home),
    };
    let mut keys = without_returning(state, queue, question.keys, counts);
    let local = state.queues.get(queue).filter(|_| matches!(question.target, Target::Owner(_)));
    if let Some(store) = local.map(|key| &state.stores[*key]) {
        let may_have = if question.is_neighbour {
            store.came_from.contains_key(&last)
        } else {
            !store.came_from.is_empty()
        };
        let has_passed = |event: &StoredEvent| transit::passed(event).is_some_and(|it| it.contains(&asking));
        if may_have && store.log.len() > LOOKS as u64 {
            keys = KeySet::default();
        } else if may_have {
            keys = without_keys_of(state, keys, store.log.from(0).map(|entry| entry.event()), has_passed);
        }
    }
    let further = federation.ownership.holdings.of(queue).filter(|it| {
        !(it.keys & keys).is_empty()
            && it.home().map_or(it.target == question.target, |home| counts(home))
            && !is_passed(&it.to)
    });
    let further: Vec<&Holding> = further.collect();
    // Successive questions take the routes in turns.
    let turn = usize::try_from(question.number.1).unwrap_or(0) % further.len().max(1);
    let next = further
        .get(turn)
        .filter(|it| it.target == question.target && question.is_direct && path.len() < MAX_PATH);
    let next = next.and_then(|it| {
        Some((
            *it,
            *federation
                .routing
                .named_brokers
                .get(&it.to)
                .filter(|to| federation.peers.conn_to(**to).is_some())?,
        ))
    });
    let others = further.iter().filter(|it| next.is_none_or(|(next, _)| !std::ptr::eq(**it, next)));
    keys = keys - KeySet::union(others.map(|holding| holding.keys));
    let next = next.filter(|(next, _)| !(next.keys & keys).is_empty());
    if let Some(&key) = local {
        let is_left = |to: &str| !is_passed(to) && next.is_none_or(|(next, _)| *next.to != *to);
        let for_others =
            |it: &&Holding| it.home().is_none() && it.target != question.target && is_left(&it.to);
        let for_others = federation.ownership.holdings.of(queue).filter(for_others).map(|it| it.keys);
        let onward = route_history::keys_towards_owners(state, key, is_left) | KeySet::union(for_others);
        question.on_trails = question.on_trails | (keys & onward);
    }
    question.keys = keys;
    next.map(|(_, to)| to)
}

/// Applies a reply.
pub(super) fn hear_reply(storage: &mut Storage, queue: &str, reply: &Question) {
    orderly_stop::note_reply(storage);
    let state = &mut storage.state;
    let mut all = state.federation.ownership.holdings.by_queue.get_mut(queue).into_iter().flatten();
    let is_meant = |it: &&mut Holding| it.asked.as_ref().is_some_and(|(_, it)| it.number == reply.number);
    let Some(holding) = all.find(is_meant) else { return };
    let Some((_, question)) = holding.asked.take() else { return };
    // The neighbour may have passed messages on to an owner that is not yet known here. An old entry may still name the former one.
    let assignment =
        state.queues.get(queue).and_then(|it| state.stores[*it].expect_queue().routes.assignment());
    let owners = assignment.into_iter().flat_map(Assignment::remote_owners);
    let others = owners.filter(|(owner, _)| holding.target != Target::Owner(*owner)).map(|(_, keys)| keys);
    let known = KeySet::union(others.chain(assignment.map(|it| *it.own())));
    let untraced = (holding.unwatched & reply.on_trails) - known;
    let done = (question.keys & reply.keys) - holding.recent - untraced;
    holding.retry.note_reply(holding.pause);
    let is_slow = done.is_empty() && !holding.is_in_doubt;
    holding.pause = if is_slow { LONGEST_PAUSE_MS.min(2 * holding.pause) } else { ASK_AGAIN_MS };
    if done.is_empty() {
        return;
    }
    holding.keys = holding.keys - done;
    holding.groups.remove(done);
    let unwatched = holding.unwatched & done;
    holding.unwatched = holding.unwatched - done;
    let (record, to) = (holding.record(queue), Arc::clone(&holding.to));
    if let (Target::Owner(owner), Some(&key)) = (question.target, state.queues.get(queue)) {
        route_history::settle(storage, key, &to, owner, done - reply.on_trails);
        follow_new_owners(storage, key, &to, owner, unwatched);
    }
    records::write(storage, [record]);
    storage.state.federation.ownership.agreements.mark_due(queue.into());
    storage.work.schedule(Task::Talk);
}

/// A neighbour has no messages of these keys left for their `former` owner. It may have passed them on to the present ones.
fn follow_new_owners(storage: &mut Storage, queue: StoreKey, to: &Arc<str>, former: BrokerId, keys: KeySet) {
    let name = Arc::clone(&storage.state.stores[queue].name);
    for (owner, keys) in new_owners(&storage.state, queue, to, former, keys) {
        add(storage, &name, to, Target::Owner(owner), Given::Keys(keys));
        route_history::pass_on(storage, queue, to, (former, owner), keys);
    }
}

/// A key that is still on a trail has got its new owner without this broker, so its messages may go there at any time. That owner
/// may be lost before a reply tells of it.
pub(super) fn follow_missed_claims(storage: &mut Storage, queue: StoreKey) {
    let state = &mut storage.state;
    let name = Arc::clone(&state.stores[queue].name);
    let Some(mut all) = state.federation.ownership.holdings.by_queue.remove(&name) else { return };
    let mut missed = Vec::new();
    for holding in all.iter_mut().filter(|it| !it.is_in_doubt) {
        let Target::Owner(former) = holding.target else { continue };
        let keys = holding.keys & route_history::keys_on_trail(state, queue, &holding.to, former);
        let followed = std::mem::take(&mut holding.followed);
        for (owner, keys) in new_owners(state, queue, &holding.to, former, keys) {
            holding.followed = holding.followed | keys;
            missed.push((Arc::clone(&holding.to), owner, keys - followed));
        }
    }
    state.federation.ownership.holdings.by_queue.insert(Arc::clone(&name), all);
    for (to, owner, keys) in missed.into_iter().filter(|(.., keys)| !keys.is_empty()) {
        add(storage, &name, &to, Target::Owner(owner), Given::Keys(keys));
    }
}

/// The other owners to which a neighbour would pass messages of these keys, each with its part of them. A leaf passes on nothing.
fn new_owners(
    State { federation, stores, .. }: &State,
    queue: StoreKey,
    to: &str,
    former: BrokerId,
    keys: KeySet,
) -> Vec<(BrokerId, KeySet)> {
    let owners =
        stores[queue].expect_queue().routes.assignment().into_iter().flat_map(Assignment::remote_owners);
    let is_leaf = || federation.peers.links.values().any(|link| link.leads_to(to) && link.leads_to_leaf());
    let parts = owners.map(|(owner, owned)| (owner, owned & keys));
    parts.filter(|(owner, keys)| *owner != former && !keys.is_empty() && !is_leaf()).collect()
}

/// Drops the holdings for which `is_over` holds, and returns their queues.
fn end(storage: &mut Storage, is_over: impl Fn(&str, &Holding) -> bool) -> BTreeSet<Arc<str>> {
    let (mut queues, mut records) = (BTreeSet::new(), Vec::new());
    storage.state.federation.ownership.holdings.by_queue.retain(|queue, all| {
        for holding in all.extract_if(.., |holding| is_over(queue, holding)) {
            records.push(Holding { keys: KeySet::default(), ..holding }.record(queue));
            queues.insert(Arc::clone(queue));
        }
        !all.is_empty()
    });
    records::write(storage, records);
    queues
}

/// Drops all holdings, because the last link is deleted.
pub(super) fn end_all(storage: &mut Storage) {
    end(storage, |_, _| true);
}

/// An operator ends the wait for what a neighbour may hold, for one queue or for all. Returns the queues that have waited.
pub(super) fn resolve(storage: &mut Storage, neighbour: &str, only: Option<&str>) -> BTreeSet<Arc<str>> {
    end(storage, |queue, it| it.is_in_doubt && *it.to == *neighbour && only.is_none_or(|only| only == queue))
}

/// Where the messages in doubt of a queue may be, and what an operator can do.
pub(super) fn describe(state: &State, queue: &str) -> Option<String> {
    let in_doubt = state.federation.ownership.holdings.of(queue).filter(|holding| holding.is_in_doubt);
    let holding = in_doubt.min_by_key(|holding| state.federation.is_connected(&holding.to))?;
    Some(match holding.target {
        Target::Owner(owner) if state.federation.is_connected(&holding.to) => format!(
            "that may still be at broker '{}', which is unreachable. Run 'postroad net stuck --at {}' to identify the link",
            state.federation.peers.rosters.name_of(owner),
            holding.to
        ),
        _ => in_doubt::at_unreachable(&holding.to),
    })
}

/// The links that are down and delay messages at other brokers, for `net stuck`.
pub(crate) fn views(state: &State) -> impl Iterator<Item = RestingView> {
    state.federation.ownership.holdings.by_queue.iter().flat_map(move |(queue, all)| {
        let is_listed = state.queues.get(queue).is_some_and(|key| {
            !state.stores[*key].expect_queue().ready.is_empty() && in_doubt::delay_of(state, *key).is_some()
        });
        let in_doubt =
            all.iter().filter(|it| !is_listed && it.is_in_doubt && !state.federation.is_connected(&it.to));
        in_doubt.map(|it| &it.to).collect::<BTreeSet<_>>().into_iter().map(move |to| RestingView {
            queue: queue.to_string(),
            messages: 0,
            reason: format!("later messages are waiting for earlier ones {}", in_doubt::at_unreachable(to)),
        })
    })
}

impl Holdings {
    pub(super) fn check_invariants(&self) {
        for all in self.by_queue.values() {
            for (at, holding) in all.iter().enumerate() {
                assert!(
                    (holding.recent - holding.keys).is_empty(),
                    "ownership: a holding's recent keys are among its keys"
                );
                let is_twice = all[..at].iter().any(|it| it.to == holding.to && it.target == holding.target);
                assert!(!is_twice, "ownership: a queue has one holding for each peer and target");
            }
        }
    }
}
