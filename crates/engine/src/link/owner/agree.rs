//! How the brokers that share a queue agree on the owners of its keys.
//!
//! A broker claims keys in rounds. Another one answers a round when it knows of no owner, does not claim the keys itself, and has sent
//! their messages home. A message is always at some broker, but may slip from one that has yet to answer to one that has. So the claim
//! is won by two rounds between which no broker has moved a message.

use crate::broker::Broker;
use crate::command::ConsumerKey;
use crate::link::owner::circle;
use crate::link::owner::home::Sweep;
use crate::link::owner::statement::{self, Answer, Claim, PREFIX, Rank, Statement};
use crate::link::roster;
use crate::link::routing::{demand, idle};
use crate::queue::owners::{Keys, Known, WHOLE_QUEUE, Wishes};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::compatibility::Behaviour;
use postroad_model::definition::topics_of_queue;
use postroad_model::id::{BrokerId, StoreKey};
use postroad_record::MadeBy;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Milliseconds that a broker which can't be reached any more stays an owner: its link may be back at once.
const GRACE_MS: u64 = 5_000;
/// Milliseconds after which a round counts as answered. A broker that hangs must not stop the others.
const PATIENCE_MS: u64 = 10_000;
/// Milliseconds for which a broker says that its exclusive consumer has left: longer than its demand lasts.
const LEFT_MS: u64 = 5 * demand::LINGER_MS;
/// Queues that one turn reviews.
const AT_ONCE: usize = 256;

/// The queues about whose keys brokers may have to agree, by name. A broker answers also for a queue that it does not have.
#[derive(Debug, Default)]
pub(crate) struct Contests {
    all: BTreeMap<Arc<str>, Contest>,
    /// Those of which another broker has a statement, whether it shares the queue or not.
    told: BTreeSet<Arc<str>>,
    /// Those that are to be reviewed.
    due: BTreeSet<Arc<str>>,
    /// Those that wait for a neighbour to confirm messages.
    waiting: BTreeSet<Arc<str>>,
    rounds: u64,
}

#[derive(Debug, Default)]
struct Contest {
    /// False while no other broker shares the queue.
    is_open: bool,
    own: Statement,
    is_published: bool,
    /// The statements of the others, and since when each can't be reached, if that is so.
    others: BTreeMap<BrokerId, (Statement, Option<u64>)>,
    /// When the present round began, in monotonic milliseconds.
    asked_at: u64,
    /// The keys of the round before, and the moves that each broker had made then.
    before: Option<(Keys, Vec<(BrokerId, u64)>)>,
    /// When the last exclusive consumer here left, in monotonic milliseconds.
    left_at: Option<u64>,
    /// Keys that another broker has owned or claimed since this one had them.
    foreign: Keys,
    /// Own groups that had no consumer at the last tick, and those that had none at the one before, too.
    unused: (Keys, Keys),
    sweep: Sweep,
}

impl Contests {
    /// An entry about a broker has changed in the table.
    pub(crate) fn learn(&mut self, name: &str) {
        self.due.extend(name.strip_prefix(PREFIX).map(Arc::from));
    }

    /// A queue is to be reviewed.
    pub(crate) fn look_at(&mut self, queue: Arc<str>) {
        self.due.insert(queue);
    }

    /// Whether an answer waits for a neighbour to confirm messages.
    pub(crate) fn are_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// The time of attach of a queue's new consumer. It is younger than those of other brokers, whatever the clocks say.
    pub(crate) fn time_of_attach(&self, queue: &str, now: u64) -> u64 {
        let others = self.all.get(queue).into_iter().flat_map(|contest| contest.others.values());
        others.map(|(it, _)| it.latest_attach.saturating_add(1)).fold(now, u64::max)
    }

    /// The messages of a queue that go home.
    pub(super) fn sweep_of(&mut self, queue: &str) -> Option<&mut Sweep> {
        self.all.get_mut(queue).map(|contest| &mut contest.sweep)
    }

    /// Why messages of a queue wait for longer than a round trip, for operators.
    pub(crate) fn delay_of(&self, queue: &str) -> Option<&'static str> {
        let contest = self.all.get(queue)?;
        if contest.others.values().any(|(it, lost)| lost.is_some() && !it.owns.is_empty()) {
            return Some(
                "the broker that serves the queue or their group can't be reached, and keeps it for 5 seconds",
            );
        }
        let is_claimed =
            contest.own.claim.is_some() || contest.others.values().any(|(it, _)| it.claim.is_some());
        is_claimed.then_some("the brokers have yet to agree which of them serves the queue or their group")
    }
}

/// The consumers of a queue have changed, or dispatch has met a key without an owner.
pub(crate) fn review_soon(storage: &mut Storage, queue: StoreKey) {
    storage.state.links.contests.due.insert(Arc::clone(&storage.state.stores[queue].name));
    storage.work.schedule(Task::Talk);
}

/// Links have changed.
pub(crate) fn review_all_soon(state: &mut State) {
    let holding =
        state.stores.awake().filter(|store| !store.came_from.is_empty() && demand::is_public_queue(store));
    let names: Vec<Arc<str>> = holding.map(|store| Arc::clone(&store.name)).collect();
    let contests = &mut state.links.contests;
    contests.due.extend(contests.all.keys().chain(&contests.told).cloned().chain(names));
}

/// Reviews the queues that are due, and each second those of which somebody says something; whether there is more to do.
pub(crate) fn review_due(broker: &mut Broker, is_tick: bool) -> bool {
    let Contests { all, due, waiting, .. } = &mut broker.storage.state.links.contests;
    due.append(waiting);
    if is_tick {
        let busy = all.iter().filter(|(_, contest)| contest.is_published || !contest.others.is_empty());
        let busy: Vec<Arc<str>> = busy.map(|(name, _)| Arc::clone(name)).collect();
        due.extend(busy.iter().cloned());
        busy.iter().for_each(|name| note_unused(&mut broker.storage.state, name));
    }
    for _ in 0..AT_ONCE {
        let Some(name) = broker.storage.state.links.contests.due.pop_first() else { return false };
        review(broker, &name);
    }
    true
}

/// The last link is deleted: this broker serves all of its queues.
pub(crate) fn end_all(broker: &mut Broker) {
    let links = &mut broker.storage.state.links;
    let Contests { all, rounds, .. } = std::mem::take(&mut links.contests);
    links.contests.rounds = rounds;
    all.keys().for_each(|name| end(broker, name));
}

/// No other broker shares a queue any more.
fn end(broker: &mut Broker, name: &str) {
    let state = &mut broker.storage.state;
    if let Some(network) = state.links.network.as_mut() {
        statement::publish(network, name, None, state.now.mono);
    }
    let key = queue_named(state, name);
    if let Some(key) = key.filter(|key| state.stores[*key].expect_queue_mut().routes.owners.take().is_some())
    {
        dispatch_again(broker, key);
    }
}

fn note_unused(state: &mut State, name: &str) {
    let used =
        queue_named(state, name).map(|key| state.stores[key].expect_queue().groups.buckets().collect());
    let Some(contest) = state.links.contests.all.get_mut(name) else { return };
    let unused = contest.own.owns - used.unwrap_or_default();
    contest.unused = (unused, unused & contest.unused.0);
}

fn queue_named(state: &State, name: &str) -> Option<StoreKey> {
    // Each broker's dead letters stay with it, so their consumers need no owner.
    let is_shared =
        |key: &StoreKey| demand::is_public_queue(&state.stores[*key]) && !state.is_dead_letter_queue(*key);
    state.queues.get(name).copied().filter(is_shared)
}

/// The facts about a queue at this broker.
#[derive(Default)]
struct Here {
    first: Option<ConsumerKey>,
    rank: Option<Rank>,
    /// The time of attach of the youngest consumer, if the queue is exclusive.
    latest_attach: u64,
    /// It has the setting `exclusive`, and is no subscription's, whose settings are the same everywhere.
    is_defined_exclusive: bool,
    /// The groups that its consumers have.
    groups: Keys,
    /// Messages of other brokers lie here, and no consumer takes them. A new owner must not overtake them.
    has_leftovers: bool,
    /// Other brokers with consumers.
    takers: BTreeSet<BrokerId>,
    /// A consumer is idle, here or at another broker.
    is_one_idle: bool,
}

fn look_at(broker: &Broker, key: StoreKey) -> Here {
    let store = &broker.storage.state.stores[key];
    let (queue, first) = (store.expect_queue(), store.expect_queue().rings.first());
    let rank = first.filter(|_| queue.is_exclusive()).map(|(turn, consumer)| Rank {
        asked: queue.rings.has_exclusive(),
        priority: turn.priority(),
        since: broker.clients.consumers[consumer].since,
    });
    let attaches = rank.iter().flat_map(|_| queue.rings.all()).map(|it| broker.clients.consumers[it].since);
    let has_groups =
        !queue.groups.is_empty() || queue.routes.owners.as_ref().is_some_and(|it| !it.known.own.is_empty());
    Here {
        first: first.map(|(_, consumer)| consumer),
        rank,
        latest_attach: attaches.max().unwrap_or(0),
        is_defined_exclusive: queue.settings.exclusive && topics_of_queue(&store.name).is_none(),
        groups: queue.groups.buckets().collect(),
        has_leftovers: first.is_none() && !store.came_from.is_empty(),
        takers: queue.routes.consuming().map(|there| there.broker).collect(),
        is_one_idle: has_groups
            && (queue.routes.consuming().any(|there| there.is_idle) || idle::is_idle(broker, key)),
    }
}

/// Brings this broker's statement about a queue up to date, and with it the queue's dispatch.
pub(crate) fn review(broker: &mut Broker, name: &Arc<str>) {
    let key = queue_named(&broker.storage.state, name);
    let mut here = key.map(|key| look_at(broker, key)).unwrap_or_default();
    if circle::is_local(broker.storage.state.compatibility, name) {
        // A passive member asks for nothing on behalf of its consumers.
        here = Here {
            rank: None,
            latest_attach: 0,
            is_defined_exclusive: false,
            groups: Keys::default(),
            ..here
        };
    }
    let state = &mut broker.storage.state;
    let (own, now, follows_rules) = (BrokerId(state.broker_id), state.now.mono, roster::has_rosters(state));
    let Some(network) = state.links.network.as_mut().filter(|_| follows_rules) else { return };
    let circle = circle::members(network, own, state.compatibility, name);
    let mut contest = state.links.contests.all.remove(name).unwrap_or_default();
    match statement::is_told(network, name) {
        true => state.links.contests.told.insert(Arc::clone(name)),
        false => state.links.contests.told.remove(name),
    };
    contest.hear(statement::read(network, name, &circle), &circle, now);
    contest.tell_consumers(&here, now);
    let is_used = here.rank.is_some()
        || contest.own.has_left
        || here.has_leftovers
        || !contest.own.owns.is_empty()
        || !here.takers.is_disjoint(&circle);
    let is_shared = !contest.others.is_empty() || (circle.len() > 1 && is_used);
    if !is_shared {
        // An exclusive queue is reviewed again when links change.
        state.links.contests.all.extend(here.rank.map(|_| (Arc::clone(name), Contest::default())));
        if contest.is_open {
            end(broker, name);
        }
        return;
    }
    let mut wishes = take_wishes(state, key);
    contest.keep_and_give_up(own, &here);
    let wanted = contest.wanted(own, &here, &mut wishes);
    if let Some(key) = key {
        // Dispatch stops sending before this broker answers that it has.
        contest.tell_dispatch(broker, key, &circle, &here);
        let owners =
            broker.storage.state.stores[key].expect_queue_mut().routes.owners.get_or_insert_default();
        *owners.wishes.get_mut() = Wishes { are_new: false, ..wishes };
    }
    contest.claim_and_answer(broker, (name, key), &circle, wanted);
    key.into_iter().for_each(|key| contest.tell_dispatch(broker, key, &circle, &here));
    let links = &mut broker.storage.state.links;
    let said = Some(&contest.own).filter(|said| **said != Statement::default());
    if let Some(network) = links.network.as_mut().filter(|_| said.is_some() || contest.is_published) {
        statement::publish(network, name, said, now);
    }
    contest.is_published = said.is_some();
    if key.is_none() && !contest.is_published && contest.others.is_empty() {
        // The queue is gone, and nothing would look at its name again.
        return;
    }
    links.contests.all.insert(Arc::clone(name), contest);
}

fn take_wishes(state: &mut State, key: Option<StoreKey>) -> Wishes {
    let queue = key.and_then(|key| state.store_mut(key)).and_then(Store::queue_mut);
    queue
        .and_then(|queue| queue.routes.owners.as_mut())
        .map(|owners| owners.wishes.take())
        .unwrap_or_default()
}

fn dispatch_again(broker: &mut Broker, key: StoreKey) {
    broker.look_again_everywhere(key);
    broker.storage.work.schedule(Task::Dispatch(key));
}

impl Contest {
    fn hear(&mut self, said: BTreeMap<BrokerId, Statement>, circle: &BTreeSet<BrokerId>, now: u64) {
        self.others.retain(|broker, (statement, lost)| {
            let Statement { rank, latest_attach, owns, is_defined_exclusive, .. } = *statement;
            let rank = rank.filter(|_| !owns.is_empty());
            *statement =
                Statement { rank, latest_attach, owns, is_defined_exclusive, ..Statement::default() };
            !circle.contains(broker)
                && (!owns.is_empty() || is_defined_exclusive)
                && now < *lost.get_or_insert(now) + GRACE_MS
        });
        self.others.extend(said.into_iter().map(|(broker, statement)| (broker, (statement, None))));
        self.foreign = (self.foreign | self.of_others(|_, it| it.owns | it.claimed())) - self.own.owns;
    }

    fn of_others(&self, keys: impl Fn(BrokerId, &Statement) -> Keys) -> Keys {
        Keys::union(self.others.iter().map(|(broker, (statement, _))| keys(*broker, statement)))
    }

    /// The broker whose consumer is the first of an exclusive queue; `None` if the queue is not exclusive.
    fn first(&self, own: BrokerId) -> Option<BrokerId> {
        let ranks =
            self.others.iter().map(|(broker, (it, _))| (it.rank, *broker)).chain([(self.own.rank, own)]);
        ranks.filter_map(|(rank, broker)| Some((rank?.order(), broker))).min().map(|(_, broker)| broker)
    }

    /// Whether all demand for the queue is that of exclusive consumers who have left. Its messages then wait where they are: on the
    /// ways to these brokers they would lose their order.
    fn is_deserted(&self, here: &Here) -> bool {
        let has_left = |taker| self.others.get(taker).is_some_and(|(statement, _)| statement.has_left);
        here.first.is_none() && !here.takers.is_empty() && here.takers.iter().all(has_left)
    }

    /// Brings the facts about the consumers here up to date in the statement.
    fn tell_consumers(&mut self, here: &Here, now: u64) {
        let left_at = self.own.rank.map(|_| now).or(self.left_at);
        self.left_at = left_at.filter(|at| here.first.is_none() && now < at + LEFT_MS);
        self.own.has_left = self.left_at.is_some();
        (self.own.rank, self.own.latest_attach) = (here.rank, here.latest_attach);
        self.own.has_leftovers = here.has_leftovers;
        let are_leftovers = here.has_leftovers || self.others.values().any(|(it, _)| it.has_leftovers);
        self.own.is_defined_exclusive =
            here.is_defined_exclusive && (are_leftovers || !here.takers.is_empty());
    }

    /// Gives up the keys that this broker can't serve, or that another one owns with a better right after a partition.
    fn keep_and_give_up(&mut self, own: BrokerId, here: &Here) {
        let whole = Keys::of(WHOLE_QUEUE);
        if !std::mem::replace(&mut self.is_open, true) {
            if here.has_leftovers {
                // A start or a cut has made it forget for which owner they came.
                self.foreign = (0..=WHOLE_QUEUE).collect();
            }
            // Its consumers were served while it was alone.
            self.own.owns = (here.groups | whole) - self.of_others(|_, it| it.owns);
        }
        let owns = self.own.owns;
        self.own.owns = match self.first(own) {
            Some(first) if first == own => owns & whole,
            None if here.first.is_some() => {
                let unused = if here.is_one_idle { self.unused.1 - here.groups } else { Keys::default() };
                owns - whole
                    - unused
                    - self.of_others(|broker, it| if broker < own { it.owns } else { Keys::default() })
            }
            _ => Keys::default(),
        };
        self.unused = (self.unused.0 & self.own.owns, self.unused.1 & self.own.owns);
    }

    /// The keys that this broker is to claim. Also brings its offers up to date.
    fn wanted(&mut self, own: BrokerId, here: &Here, wishes: &mut Wishes) -> Keys {
        let (none, whole) = (Keys::default(), Keys::of(WHOLE_QUEUE));
        let (owned, first) = (self.own.owns | self.of_others(|_, it| it.owns), self.first(own));
        let takes_groups = first.is_none() && here.first.is_some();
        wishes.here = if takes_groups { wishes.here - owned - whole } else { none };
        wishes.elsewhere.retain(|taker, keys| {
            *keys = *keys - owned - wishes.here;
            first.is_none() && here.takers.contains(taker) && !keys.is_empty()
        });
        self.own.offers = wishes.elsewhere.iter().map(|(taker, keys)| (*taker, *keys)).collect();
        if !takes_groups {
            return if first == Some(own) { whole - owned } else { none };
        }
        let offered =
            self.of_others(|_, it| Keys::union(it.offers.iter().filter(|(to, _)| *to == own).map(|it| it.1)));
        // Of two claims that cross, that of the lower id stays. A later one does not begin.
        let claimed = self.own.claimed();
        let taken =
            self.of_others(|broker, it| if broker < own { it.claimed() } else { it.claimed() - claimed });
        (wishes.here | offered) - whole - owned - taken
    }

    fn claim_and_answer(
        &mut self,
        broker: &mut Broker,
        (name, key): (&Arc<str>, Option<StoreKey>),
        circle: &BTreeSet<BrokerId>,
        wanted: Keys,
    ) {
        if self.own.claim.is_none_or(|claim| !(claim.keys - wanted).is_empty()) {
            self.ask(&mut broker.storage.state, wanted);
        }
        // A claimant has the oldest messages, and keeps them, unless they were on their way to another owner.
        let owned = self.own.owns | self.of_others(|_, it| it.owns);
        let moving = (self.of_others(|_, it| it.claimed()) | (self.own.claimed() & self.foreign)) - owned;
        let is_clear = self.sweep.go_on(broker, key, moving, circle);
        let state = &mut broker.storage.state;
        if !is_clear {
            state.links.contests.waiting.insert(Arc::clone(name));
        }
        if self.count_answers(state, circle, wanted, is_clear) {
            // The next round may have further keys, whose messages have to go home first.
            state.links.contests.waiting.insert(Arc::clone(name));
            broker.storage.work.schedule(Task::Talk);
        }
        let taken = self.own.claimed() | self.own.owns | owned;
        let answers = self.others.iter().filter_map(|(&to, (statement, _))| {
            let Claim { round, keys } = statement.claim?;
            let given =
                self.own.answers.iter().find(|answer| (answer.to, answer.round) == (to, round)).copied();
            given.or_else(|| {
                (is_clear && (keys & taken).is_empty()).then_some(Answer {
                    to,
                    round,
                    moves: self.sweep.moves,
                })
            })
        });
        self.own.answers = answers.collect();
    }

    /// Begins a round, or ends the claim if no key is wanted.
    fn ask(&mut self, state: &mut State, keys: Keys) {
        state.links.contests.rounds += 1;
        let round = (state.links.incarnation, state.links.contests.rounds);
        self.own.claim = (!keys.is_empty()).then_some(Claim { round, keys });
        self.before = self.before.take().map(|(before, moves)| (before & keys, moves));
        self.asked_at = state.now.mono;
    }

    /// Ends the round if all brokers have answered it; whether it has ended.
    fn count_answers(
        &mut self,
        state: &mut State,
        circle: &BTreeSet<BrokerId>,
        wanted: Keys,
        is_clear: bool,
    ) -> bool {
        let (own, Some(claim)) = (BrokerId(state.broker_id), self.own.claim) else { return false };
        let moves_of = |broker: &BrokerId| {
            let answers = self.others.get(broker).into_iter().flat_map(|(statement, _)| &statement.answers);
            let mut moves = answers.filter(|it| (it.to, it.round) == (own, claim.round)).map(|it| it.moves);
            Some((
                *broker,
                if *broker == own { is_clear.then_some(self.sweep.moves)? } else { moves.next()? },
            ))
        };
        let won = match circle.iter().map(moves_of).collect::<Option<Vec<_>>>() {
            Some(moves) => {
                let before = self.before.replace((claim.keys, moves.clone()));
                before
                    .filter(|(_, before)| *before == moves)
                    .map_or_else(Keys::default, |(keys, _)| keys & claim.keys)
            }
            None if state.now.mono >= self.asked_at + PATIENCE_MS => {
                tracing::warn!(
                    "a broker has not agreed in time: this one serves an exclusive queue or a group without it"
                );
                claim.keys
            }
            None => return false,
        };
        self.own.owns = self.own.owns | won;
        self.ask(state, wanted - won);
        true
    }

    fn tell_dispatch(&self, broker: &mut Broker, key: StoreKey, circle: &BTreeSet<BrokerId>, here: &Here) {
        let others = self
            .others
            .iter()
            .map(|(broker, (it, _))| (*broker, it.owns))
            .filter(|(_, keys)| !keys.is_empty());
        let is_undefined =
            matches!(broker.storage.state.stores[key].made_by, MadeBy::FirstUse | MadeBy::Transit);
        let known = Known {
            inherits_exclusive: is_undefined
                && broker.storage.state.compatibility.has(Behaviour::InheritedSettings)
                && self.others.values().any(|(it, _)| it.is_defined_exclusive),
            circle: circle.clone(),
            is_exclusive: self.first(BrokerId(broker.storage.state.broker_id)).is_some()
                || self.is_deserted(here),
            active: here.first.filter(|_| self.own.owns.has(WHOLE_QUEUE)),
            own: self.own.owns,
            others: others.collect(),
        };
        let queue = broker.storage.state.stores[key].expect_queue_mut();
        let owners = queue.routes.owners.get_or_insert_default();
        if owners.known != known {
            let changes_rank = owners.known.inherits_exclusive != known.inherits_exclusive;
            owners.known = known;
            if changes_rank {
                review_soon(&mut broker.storage, key);
            }
            dispatch_again(broker, key);
        }
    }
}
