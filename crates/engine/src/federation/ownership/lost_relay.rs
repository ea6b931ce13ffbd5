//! Messages that an unreachable relay may hold. Later messages of their keys wait for them (NET-1307).
//!
//! A relay keeps the order of a key. So it holds nothing of a key if the last message that it was given has reached the owner.
//! The broker before the relay asks the owner for that, and the other keys count as in doubt.
//! If the owner lacks only messages that the relay has not confirmed, this broker still has them, and resends them.

use crate::access::Subject;
use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation::ownership::in_doubt::Stuck;
use crate::federation::ownership::resend::Verdicts;
use crate::federation::ownership::{agreement, circle_of, holdings, recall, relay_copies, resend};
use crate::federation::peer::connection::Link;
use crate::federation::publication::receipts::{MAX_PATH, next_towards};
use crate::federation::publication::subscription::stand_in;
use crate::federation::routing::gossip::send_control;
use crate::federation::routing::offline_rosters;
use crate::federation::routing::offline_rosters::Word;
use crate::message::transit;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::event_log::Hold;
use crate::store::origins::Verdict;
use postroad_model::id::{BrokerId, EventId, Origin, StoreKey};
use postroad_network::Control;
use postroad_network::ownership::{KeySet, WHOLE_QUEUE};
use postroad_record::{Removal, StoredEvent};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Milliseconds between two questions to the owner.
const ASK_AGAIN_MS: u64 = 2_000;
/// Messages in one question.
pub(super) const MAX_ORIGINS: usize = 2_048;
/// The shortest and the longest time, in milliseconds, after which an unanswered question is repeated.
const REPEAT_MS: (u64, u64) = (1_000, 256_000);

/// The timer of a periodic question. Its interval doubles until a reply comes: on a slow link, repeats would otherwise queue up faster
/// than they are sent, and starve the messages behind them.
#[derive(Debug, Default)]
pub(super) struct Retry {
    /// The monotonic time of the last question.
    asked_at: u64,
    interval: u64,
    /// The version of the topology at that time. A question or its reply gets lost only if a link fails.
    topology: u64,
}

impl Retry {
    /// Whether to ask now. If so, the question counts as asked.
    pub(super) fn is_due(&mut self, now: u64, topology: u64) -> bool {
        if std::mem::replace(&mut self.topology, topology) != topology {
            self.interval = self.interval.min(REPEAT_MS.0);
        }
        let is_due = now >= self.asked_at + self.interval;
        if is_due {
            self.asked_at = now;
            self.interval = (2 * self.interval).clamp(REPEAT_MS.0, REPEAT_MS.1);
        }
        is_due
    }

    /// The last question is answered, and the next one follows it after `interval` milliseconds.
    pub(super) const fn note_reply(&mut self, interval: u64) {
        self.interval = interval;
    }
}

/// A message that was given to a relay.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub(super) id: EventId,
    pub(super) key: u16,
    priority: u8,
    pub(super) origin: Origin,
    /// Whether relays keep its copy from all but its owner (`relay_copies`).
    is_resendable: bool,
}

/// The latest messages that were given to one relay for one owner.
#[derive(Debug, Default)]
pub(super) struct Latest {
    /// The last one that the relay has confirmed, by key and priority. A key is missing if its messages were given before the start.
    origins: BTreeMap<(u16, u8), Origin>,
    /// The later ones, oldest first. This broker still has them.
    unconfirmed: VecDeque<Sent>,
    /// Whether messages of other entry brokers may be among all that were given.
    pub(super) is_relayed: bool,
    retry: Retry,
    /// The replies that the latest question lacks. It has several parts if there are many messages.
    missing_replies: usize,
    /// Whether the owner has answered a whole question since the last message was given.
    is_answered: bool,
    /// Whether it has listed the messages that it lacks.
    can_refuse: bool,
}

impl Latest {
    pub(super) fn note(&mut self, key: u16, queue: &Store, event: &StoredEvent, is_resendable: bool) {
        self.follow_confirmations(queue);
        let origin = queue.origin_of(event);
        self.unconfirmed.push_back(Sent {
            id: event.id,
            key,
            priority: event.priority,
            origin,
            is_resendable,
        });
        self.is_relayed |= transit::passed(event).is_some();
        self.is_answered = false;
        self.missing_replies = 0;
    }

    /// A relay has released its copies of these messages.
    pub(super) fn never_resend(&mut self, origins: &BTreeSet<Origin>) {
        self.unconfirmed.iter_mut().for_each(|sent| sent.is_resendable &= !origins.contains(&sent.origin));
    }

    fn follow_confirmations(&mut self, queue: &Store) {
        while let Some(sent) = self.unconfirmed.pop_front_if(|sent| !is_given(queue, sent.id)) {
            self.origins.insert((sent.key, sent.priority), sent.origin);
        }
    }

    /// The relay never got these messages. Returns those of their keys of which no other message is known.
    pub(super) fn take_back(&mut self, ids: &BTreeSet<EventId>) -> KeySet {
        let keys: KeySet =
            self.unconfirmed.iter().filter(|it| ids.contains(&it.id)).map(|it| it.key).collect();
        self.unconfirmed.retain(|sent| !ids.contains(&sent.id));
        keys - self.confirmed_keys() - self.unconfirmed.iter().map(|sent| sent.key).collect()
    }

    pub(super) fn forget(&mut self, keys: KeySet) {
        self.origins.retain(|(key, _), _| !keys.has(*key));
        self.unconfirmed.retain(|sent| !keys.has(sent.key));
    }

    /// Keeps only what the relay has confirmed of these keys, because their messages may come home and be given again.
    pub(super) fn keep_confirmed(&mut self, queue: &Store, keys: KeySet) {
        self.follow_confirmations(queue);
        self.forget(keys & self.unconfirmed.iter().map(|sent| sent.key).collect());
    }

    /// The keys of which the relay may have the only copy of a message.
    fn confirmed_keys(&self) -> KeySet {
        self.origins.keys().map(|(key, _)| *key).collect()
    }

    /// Applies a reply. Returns the keys whose latest messages have now all arrived, and the unconfirmed messages that have.
    /// A reply that is not verified says nothing about unconfirmed messages. The `uncertain` keys are asked about again.
    fn confirm(
        &mut self,
        arrived: &BTreeSet<Origin>,
        is_verified: bool,
        uncertain: KeySet,
    ) -> (KeySet, Vec<EventId>) {
        let confirmed =
            self.origins.extract_if(.., |(key, _), it| !uncertain.has(*key) && arrived.contains(it));
        let mut keys: KeySet = confirmed.map(|((key, _), _)| key).collect();
        if is_verified {
            self.is_answered |= self.missing_replies == 1;
            self.missing_replies = self.missing_replies.saturating_sub(1);
        }
        let has_arrived = |sent: &Sent| is_verified && arrived.contains(&sent.origin);
        let mut ids = Vec::new();
        for sent in self.unconfirmed.iter().filter(|sent| has_arrived(sent)) {
            self.origins.remove(&(sent.key, sent.priority));
            keys.insert(sent.key);
            ids.push(sent.id);
        }
        self.unconfirmed.retain(|sent| !has_arrived(sent));
        (keys - self.confirmed_keys() - self.unconfirmed.iter().map(|sent| sent.key).collect(), ids)
    }

    /// Takes the unconfirmed messages of these keys, if the owner has said that it lacks them and the relay can't have delivered them.
    fn take_missing(&mut self, keys: KeySet) -> Vec<Sent> {
        if !self.is_answered {
            return Vec::new();
        }
        let keys =
            keys - self.unconfirmed.iter().filter(|sent| !sent.is_resendable).map(|sent| sent.key).collect();
        let missing = self.unconfirmed.iter().filter(|sent| keys.has(sent.key)).copied().collect();
        self.unconfirmed.retain(|sent| !keys.has(sent.key));
        missing
    }
}

fn is_given(queue: &Store, id: EventId) -> bool {
    queue.log.get(id).is_some_and(|entry| matches!(entry.hold(), Hold::Given(_)))
}

/// A question which of some messages a queue has had, or the reply with those that it has had.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Arrivals {
    queue: String,
    /// The broker of that queue.
    at: BrokerId,
    /// The brokers between the one that asks and the receiver, beginning with the former.
    path: Vec<BrokerId>,
    origins: Vec<Origin>,
    /// In a reply: the other messages of the question.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    lacking: BTreeSet<Origin>,
    /// A relay's question which of the messages their entry broker has resent, and the reply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    resent: Option<Box<Verdicts>>,
    /// Whether the queue is to refuse the lacking messages from now on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_final: bool,
    /// A question about keys, in place of one about messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    holding: Option<Box<holdings::Question>>,
    /// Whether the reply has come over a link that may not carry the queue. It then removes no message.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_unverified: bool,
    /// In a reply: no message that has left the queue for its entry broker is still on its way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_no_returns: bool,
}

/// The keys of a queue that unreachable relays may hold, if their owners are in `circle`. Asks these owners about them.
pub(super) fn stuck(storage: &mut Storage, queue: StoreKey, circle: &BTreeSet<BrokerId>) -> Vec<Stuck> {
    let (mut stuck, mut questions) = (Vec::new(), Vec::new());
    let State { federation, stores, now, .. } = &mut storage.state;
    let Some(mut trails) = federation.ownership.route_histories.remove(&queue) else { return stuck };
    for trail in &mut trails.all {
        let keys = trail.keys - trail.settled;
        let Some(at) = trail.owner.filter(|owner| circle.contains(owner) && !keys.is_empty()) else {
            continue;
        };
        let relay = federation.routing.named_brokers.get(&trail.to).zip(federation.routing.network.as_mut());
        if relay.is_some_and(|(relay, network)| network.is_joined(*relay))
            || federation.is_left_behind(&trail.to)
        {
            continue;
        }
        let latest = &mut trail.latest;
        let is_relayed = latest.is_relayed;
        stuck.push(Stuck { store: queue, to: Arc::clone(&trail.to), events: Vec::new(), keys, is_relayed });
        if latest.retry.is_due(now.mono, federation.routing.topology) {
            latest.follow_confirmations(&stores[queue]);
            let unconfirmed = latest.unconfirmed.iter().map(|sent| sent.origin);
            let origins: Vec<Origin> = latest.origins.values().copied().chain(unconfirmed).collect();
            latest.missing_replies = origins.len().div_ceil(MAX_ORIGINS);
            questions.push((at, origins));
        }
    }
    federation.ownership.route_histories.insert(queue, trails);
    let name = Arc::clone(&stores[queue].name);
    questions
        .into_iter()
        .for_each(|(at, origins)| ask_about_messages(storage, &name, at, &origins, Topic::Arrival));
    stuck
}

/// The subject of a question about messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    /// The messages that a queue has had.
    Arrival,
    /// The same, and the queue refuses the others from then on.
    Refusal,
    /// The messages that their entry broker has resent.
    Resending,
}

/// Asks a broker about some messages of its queue.
pub(super) fn ask_about_messages(
    storage: &mut Storage,
    queue: &str,
    at: BrokerId,
    origins: &[Origin],
    topic: Topic,
) {
    let is_final = topic == Topic::Refusal;
    for origins in origins.chunks(MAX_ORIGINS) {
        let (origins, resent) = (origins.to_vec(), (topic == Topic::Resending).then(Box::default));
        pass_question(
            storage,
            Arrivals { queue: queue.to_owned(), at, origins, resent, is_final, ..Arrivals::default() },
        );
    }
}

/// Resends the messages in doubt at lost relays, for each key whose earlier messages have reached an owner that still has the key.
/// The relay `given_up` is not waited for: its keys are settled, and may overtake what only it has.
pub(super) fn resend_missing(storage: &mut Storage, queue: StoreKey, given_up: Option<&str>) {
    let has_capacity = resend::has_capacity(&storage.state, &storage.state.stores[queue].name);
    let State { federation, stores, now, .. } = &mut storage.state;
    let assignment = stores[queue].expect_queue().routes.assignment();
    let mut batches = Vec::new();
    for trail in
        federation.ownership.route_histories.get_mut(&queue).into_iter().flat_map(|trails| &mut trails.all)
    {
        let is_given_up = given_up == Some(&*trail.to);
        let mut keys = trail.keys;
        if is_given_up {
            trail.settled = keys;
        } else if trail.is_lost(now.mono) && trail.latest.is_answered {
            keys = (keys & trail.groups.keys()) - trail.latest.confirmed_keys() - trail.interrupted;
        } else {
            continue;
        }
        let outflows = &federation.flows.outflows;
        let is_down = outflows.of_queue(queue).any(|flow| flow.to == trail.to && flow.attachment.is_none());
        let Some(owner) = trail.owner.filter(|_| is_down && has_capacity && trail.latest.can_refuse) else {
            continue;
        };
        let is_owner =
            |key: &u16| keys.has(*key) && assignment.is_some_and(|it| it.remote_owner(*key) == Some(owner));
        let missing = trail.latest.take_missing((0..=WHOLE_QUEUE).filter(is_owner).collect());
        trail.settled = trail.settled | missing.iter().map(|sent| sent.key).collect();
        batches.push((Arc::clone(&trail.to), owner, missing));
    }
    for (relay, owner, missing) in batches {
        resend::begin(storage, queue, &relay, owner, &missing);
    }
}

/// A relay is retired: the messages in doubt that their owners lack take another route instead of becoming dead letters.
pub(crate) fn back_out_missing(storage: &mut Storage, relay: &str) {
    let mut missing = Vec::new();
    for (queue, trails) in &mut storage.state.federation.ownership.route_histories {
        let trails = trails.all.iter_mut().filter(|trail| *trail.to == *relay);
        missing.extend(trails.map(|trail| (*queue, trail.latest.take_missing(KeySet::all()))));
    }
    for (queue, missing) in missing {
        resend::back_out(storage, queue, relay, &missing);
    }
}

/// Sends a question about a holding to a broker, over the `direct` connection or else over any route.
pub(super) fn ask_about_holding(
    storage: &mut Storage,
    queue: &str,
    at: BrokerId,
    direct: Option<ConnId>,
    question: holdings::Question,
) {
    let holding = Some(Box::new(question));
    let mut question = Arrivals { queue: queue.to_owned(), at, holding, ..Arrivals::default() };
    let Some(conn) = direct else { return pass_question(storage, question) };
    question.path.push(BrokerId(storage.state.broker_id));
    offline_rosters::say(storage, conn, &Word::Sent(question));
}

fn pass_question(storage: &mut Storage, mut question: Arrivals) {
    if let Some((conn, ..)) = next_towards(&mut storage.state, question.at, &question.path, None) {
        question.path.push(BrokerId(storage.state.broker_id));
        offline_rosters::say(storage, conn, &Word::Sent(question));
    }
}

/// A neighbour asks about messages, for itself or for a broker behind it. Only brokers that share the queue get a reply.
pub(crate) fn hear_question(storage: &mut Storage, conn: ConnId, mut question: Arrivals) {
    let state = &mut storage.state;
    let peer = state.federation.peers.of_conn(conn).and_then(Link::peer);
    let Some(&asking) = question.path.first() else { return };
    if question.path.last() != peer.as_ref()
        || question.path.len() > MAX_PATH
        || question.origins.len() > MAX_ORIGINS
    {
        return;
    }
    if question.at != BrokerId(state.broker_id) {
        return pass_question(storage, question);
    }
    let queue = state.queues.get(question.queue.as_str()).copied();
    let is_member = queue
        .and_then(|it| state.stores[it].expect_queue().routes.assignment())
        .map(|it| it.is_member(asking));
    // The queue may be gone, and a leaf does not see idle leaves. Then the neighbour's permission counts.
    let may_send = || state.check_bringing(conn, &Subject::Queue(question.queue.clone())).is_ok();
    if (question.is_final || (question.holding.is_some() && is_member != Some(true))) && !may_send() {
        return;
    }
    if let Some(verdicts) = &mut question.resent {
        // The relay names the messages, and learns nothing but their state.
        **verdicts = resend::judge(state, &question.queue, &question.origins);
        return pass_reply(storage, question);
    }
    if let Some(holding) = &mut question.holding {
        let next = holdings::answer(state, &question.queue, &question.path, holding);
        let Some((at, conn)) = next.and_then(|next| Some((next, state.federation.peers.conn_to(next)?)))
        else {
            return pass_reply(storage, question);
        };
        question.at = at;
        question.path.push(BrokerId(state.broker_id));
        return offline_rosters::say(storage, conn, &Word::Sent(question));
    }
    let Some(queue) = queue else { return };
    if question.is_final {
        question.lacking =
            question.origins.extract_if(.., |it| resend::refuse(storage, queue, *it)).collect();
        pass_reply(storage, question);
    } else if is_member.unwrap_or_else(|| circle_of(state, &question.queue).contains(&asking)) {
        let is_lacking =
            |origin: &mut Origin| state.judge_origin(&state.stores[queue], *origin) != Verdict::Duplicate;
        question.lacking = question.origins.extract_if(.., is_lacking).collect();
        question.has_no_returns = recall::leaving(state, &question.queue).next().is_none()
            && state.federation.ownership.holdings.relays_of_returns(&question.queue).next().is_none();
        pass_reply(storage, question);
    }
}

/// Passes a reply on, once the messages that it confirms are on disk.
fn pass_reply(storage: &mut Storage, mut reply: Arrivals) {
    let Some(conn) = reply.path.pop().and_then(|next| storage.state.federation.peers.conn_to(next)) else {
        return;
    };
    let control = Control::Keeping { text: Word::Arrived(reply).text() };
    send_control(storage, storage.work.latest_step(), conn, &control);
}

/// Whether the messages of a queue may leave over a connection, so that its neighbour could take them anyway.
fn may_carry(state: &mut State, conn: ConnId, queue: &str) -> bool {
    let may_get = |link: &&Link| state.may_get(link, &Subject::Queue(queue.to_owned()));
    let peer = state.federation.peers.of_conn(conn).filter(may_get).and_then(Link::peer);
    peer.is_some_and(|peer| circle_of(state, queue).contains(&peer))
}

/// A neighbour brings a reply, for this broker or for one behind it.
pub(crate) fn hear_reply(broker: &mut Broker, conn: ConnId, mut reply: Arrivals) {
    reply.is_unverified |=
        reply.holding.is_none() && !may_carry(&mut broker.storage.state, conn, &reply.queue);
    if !reply.path.is_empty() {
        return pass_reply(&mut broker.storage, reply);
    }
    if let Some(holding) = &reply.holding {
        return holdings::hear_reply(&mut broker.storage, &reply.queue, holding);
    }
    let arrived = BTreeSet::from_iter(reply.origins);
    if let Some(mut verdicts) = reply.resent {
        if reply.is_unverified {
            verdicts.pending.append(&mut verdicts.arrived);
        }
        let Some(&queue) = broker.storage.state.queues.get(reply.queue.as_str()) else { return };
        return relay_copies::hear_reply(broker, queue, reply.at, &arrived, &verdicts);
    }
    if reply.is_final {
        if !reply.is_unverified {
            resend::confirm(broker, &reply.queue, reply.at, &arrived, &reply.lacking);
        }
        return;
    }
    let State { federation, stores, queues, .. } = &mut broker.storage.state;
    let Some(&queue) = queues.get(reply.queue.as_str()) else { return };
    let Some(trails) = federation.ownership.route_histories.get_mut(&queue) else { return };
    let mut forwarded = Vec::new();
    // Only the trails that were asked about: a reachable relay confirms its messages itself.
    for trail in
        trails.all.iter_mut().filter(|it| it.owner == Some(reply.at) && it.latest.missing_replies > 0)
    {
        trail.latest.retry.note_reply(ASK_AGAIN_MS);
        trail.latest.can_refuse |= !reply.lacking.is_empty();
        // A claim that the relay has missed matters only if the owner has sent these messages home again.
        let uncertain =
            if reply.has_no_returns { trail.interrupted & trail.reopened } else { trail.interrupted };
        let (keys, ids) = trail.latest.confirm(&arrived, !reply.is_unverified, uncertain);
        trail.settled = trail.settled | (keys - uncertain);
        forwarded.extend(ids.into_iter().filter(|id| is_given(&stores[queue], *id)));
    }
    forwarded.sort_unstable();
    forwarded.dedup();
    broker.take_out(queue, &forwarded, Removal::Forwarded);
    agreement::on_owners_outdated(&mut broker.storage, queue);
}

/// An operator ends the wait for a neighbour, for one queue or for all. Returns whether any queue has waited.
pub(crate) fn resolve(storage: &mut Storage, relay: &str, only: Option<&str>) -> bool {
    let mut held = holdings::resolve(storage, relay, only);
    held.extend(resend::give_up(storage, relay, only));
    let State { federation, queues: names, .. } = &mut storage.state;
    for name in &held {
        federation.ownership.agreements.mark_due(Arc::clone(name));
        storage.work.schedule(Task::Talk);
    }
    let doubts =
        federation.ownership.doubts.iter().filter(|(name, _)| only.is_none_or(|only| *only == ***name));
    let waiting = doubts.filter_map(|(_, doubt)| doubt.queue_waiting_for(relay));
    let queues: BTreeSet<StoreKey> =
        waiting.chain(held.iter().filter_map(|it| names.get(it).copied())).collect();
    for &queue in &queues {
        let route_histories = &mut storage.state.federation.ownership.route_histories;
        let trails = route_histories.get_mut(&queue).into_iter().flat_map(|trails| &mut trails.all);
        trails.filter(|trail| *trail.to == *relay).for_each(|trail| trail.settled = trail.keys);
        agreement::on_owners_outdated(storage, queue);
    }
    stand_in::give_up(storage, relay, only) || !queues.is_empty() || !held.is_empty()
}
