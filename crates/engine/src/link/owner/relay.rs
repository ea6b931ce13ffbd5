//! Messages that an unreachable relay may hold. At compatibility 0.4, later messages of their keys wait for them (NET-1307).
//!
//! A relay keeps the order of a key. So it holds nothing of a key if the last message that it was given has reached the owner.
//! The broker before the relay asks the owner for that, and the other keys count as in doubt.

use crate::access::Subject;
use crate::command::ConnId;
use crate::effect::Effect;
use crate::link::owner::doubt::Stuck;
use crate::link::owner::{agree, circle_of, holding};
use crate::link::peer::connect::Link;
use crate::link::routing::hearsay::{self, Word};
use crate::link::routing::replay;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::origins::Verdict;
use crate::topic::receipts::{MAX_PATH, next_towards};
use postroad_model::compatibility::Behaviour;
use postroad_model::id::{BrokerId, Origin, StoreKey};
use postroad_network::Control;
use postroad_network::ownership::KeySet;
use postroad_record::StoredEvent;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Milliseconds between two questions to the owner.
const ASK_AGAIN_MS: u64 = 2_000;
/// Messages in one question.
const MAX_ORIGINS: usize = 2_048;

/// The latest messages that were given to one relay for one owner.
#[derive(Debug, Default)]
pub(super) struct Latest {
    /// By key and priority. A key is missing if its messages were given before the start.
    origins: BTreeMap<(u16, u8), Origin>,
    /// Whether messages of other entry brokers may be among all that were given.
    pub(super) is_relayed: bool,
    /// The monotonic time of the next question.
    next_question: u64,
}

impl Latest {
    pub(super) fn note(&mut self, key: u16, queue: &Store, event: &StoredEvent) {
        self.origins.insert((key, event.priority), queue.origin_of(event));
        self.is_relayed |= replay::passed(event).is_some();
    }

    pub(super) fn forget(&mut self, keys: KeySet) {
        self.origins.retain(|(key, _), _| !keys.has(*key));
    }

    /// Returns the keys whose latest messages have now all arrived.
    fn confirm(&mut self, arrived: &BTreeSet<Origin>) -> KeySet {
        let confirmed = self.origins.extract_if(.., |_, origin| arrived.contains(origin));
        let confirmed: KeySet = confirmed.map(|((key, _), _)| key).collect();
        confirmed - self.origins.keys().map(|(key, _)| *key).collect()
    }
}

/// A question which of some messages a queue has had, or the reply with those that it has had.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Arrivals {
    queue: String,
    /// The broker of that queue.
    at: BrokerId,
    /// The brokers between the one that asks and the receiver, beginning with the former.
    path: Vec<BrokerId>,
    origins: Vec<Origin>,
    /// A question about keys, in place of one about messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    holding: Option<Box<holding::Question>>,
}

/// Whether messages wait for an unreachable broker without a time limit.
#[inline]
pub(crate) fn is_strict(state: &State) -> bool {
    state.compatibility.has(Behaviour::OrderThroughOutages)
}

/// The keys of a queue that unreachable relays may hold, if their owners are in `circle`. Asks these owners about them.
pub(super) fn stuck(storage: &mut Storage, queue: StoreKey, circle: &BTreeSet<BrokerId>) -> Vec<Stuck> {
    let (mut stuck, mut questions) = (Vec::new(), Vec::new());
    if !is_strict(&storage.state) {
        return stuck;
    }
    let State { links, stores, now, .. } = &mut storage.state;
    let Some(mut trails) = links.trails.remove(&queue) else { return stuck };
    for trail in &mut trails.all {
        let keys = trail.keys - trail.settled;
        let Some(at) = trail.owner.filter(|owner| circle.contains(owner) && !keys.is_empty()) else {
            continue;
        };
        let relay = links.named_brokers.get(&trail.to).zip(links.network.as_mut());
        if relay.is_some_and(|(relay, network)| network.is_joined(*relay)) || links.is_left_behind(&trail.to)
        {
            continue;
        }
        let Latest { origins, is_relayed, next_question } = &mut trail.latest;
        stuck.push(Stuck {
            store: queue,
            to: Arc::clone(&trail.to),
            events: Vec::new(),
            keys,
            is_relayed: *is_relayed,
        });
        if now.mono >= *next_question && !origins.is_empty() {
            *next_question = now.mono + ASK_AGAIN_MS;
            let origins: Vec<Origin> = origins.values().copied().collect();
            questions.extend(origins.chunks(MAX_ORIGINS).map(|origins| Arrivals {
                queue: stores[queue].name.to_string(),
                at,
                path: Vec::new(),
                origins: origins.to_vec(),
                holding: None,
            }));
        }
    }
    links.trails.insert(queue, trails);
    questions.into_iter().for_each(|question| pass_question(storage, question));
    stuck
}

/// Sends a question about a holding to a broker, over the `direct` connection or else over any route.
pub(super) fn ask_about_holding(
    storage: &mut Storage,
    queue: &str,
    at: BrokerId,
    direct: Option<ConnId>,
    question: holding::Question,
) {
    let holding = Some(Box::new(question));
    let mut question =
        Arrivals { queue: queue.to_owned(), at, path: Vec::new(), origins: Vec::new(), holding };
    let Some(conn) = direct else { return pass_question(storage, question) };
    question.path.push(BrokerId(storage.state.broker_id));
    hearsay::say(storage, conn, &Word::Sent(question));
}

fn pass_question(storage: &mut Storage, mut question: Arrivals) {
    if let Some((conn, ..)) = next_towards(&mut storage.state, question.at, &question.path, None) {
        question.path.push(BrokerId(storage.state.broker_id));
        hearsay::say(storage, conn, &Word::Sent(question));
    }
}

/// A neighbour asks about messages, for itself or for a broker behind it. Only brokers that share the queue get a reply.
pub(crate) fn hear_question(storage: &mut Storage, conn: ConnId, mut question: Arrivals) {
    let state = &mut storage.state;
    let peer = state.links.of_conn(conn).and_then(Link::peer);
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
    if let Some(holding) = &mut question.holding {
        // The queue may be gone, and a leaf does not see idle leaves. Then the neighbour's permission counts.
        let may_send = || state.check_bringing(conn, &Subject::Queue(question.queue.clone())).is_ok();
        if is_member != Some(true) && !may_send() {
            return;
        }
        let next = holding::answer(state, &question.queue, &question.path, holding);
        let Some((at, conn)) = next.and_then(|next| Some((next, state.links.conn_to(next)?))) else {
            return hear_reply(storage, question);
        };
        question.at = at;
        question.path.push(BrokerId(state.broker_id));
        return hearsay::say(storage, conn, &Word::Sent(question));
    }
    let Some(queue) = queue else { return };
    if is_member.unwrap_or_else(|| circle_of(state, &question.queue).contains(&asking)) {
        question.origins.retain(|origin| state.judge_origin(&state.stores[queue], *origin) != Verdict::New);
        hear_reply(storage, question);
    }
}

/// Passes a reply on once the messages that it confirms are on disk, or applies it.
pub(crate) fn hear_reply(storage: &mut Storage, mut reply: Arrivals) {
    let state = &mut storage.state;
    if let Some(next) = reply.path.pop() {
        let Some(conn) = state.links.conn_to(next) else { return };
        let mut words = Vec::new();
        Control::Keeping { text: Word::Arrived(reply).text() }.encode(&mut words);
        return storage
            .work
            .emit(storage.work.latest_step(), Effect::SendControl { conn, words: words.into() });
    }
    if let Some(holding) = &reply.holding {
        return holding::hear_reply(storage, &reply.queue, holding);
    }
    let Some(&queue) = state.queues.get(reply.queue.as_str()) else { return };
    let Some(trails) = state.links.trails.get_mut(&queue) else { return };
    let arrived = BTreeSet::from_iter(reply.origins);
    for trail in trails.all.iter_mut().filter(|trail| trail.owner == Some(reply.at)) {
        trail.settled = trail.settled | (trail.latest.confirm(&arrived) - trail.interrupted);
    }
    agree::review_soon(storage, queue);
}

/// An operator ends the wait for a neighbour, for one queue or for all. Returns whether any queue has waited.
pub(crate) fn resolve(storage: &mut Storage, relay: &str, only: Option<&str>) -> bool {
    let held = holding::resolve(storage, relay, only);
    let State { links, queues: names, .. } = &mut storage.state;
    for name in &held {
        links.agreements.mark_due(Arc::clone(name));
        storage.work.schedule(Task::Talk);
    }
    let doubts = links.doubts.iter().filter(|(name, _)| only.is_none_or(|only| *only == ***name));
    let waiting = doubts.filter_map(|(_, doubt)| doubt.queue_waiting_for(relay));
    let queues: BTreeSet<StoreKey> =
        waiting.chain(held.iter().filter_map(|it| names.get(it).copied())).collect();
    for &queue in &queues {
        let trails =
            storage.state.links.trails.get_mut(&queue).into_iter().flat_map(|trails| &mut trails.all);
        trails.filter(|trail| *trail.to == *relay).for_each(|trail| trail.settled = trail.keys);
        agree::review_soon(storage, queue);
    }
    !queues.is_empty() || !held.is_empty()
}
