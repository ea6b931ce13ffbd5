//! Messages that take another route because their relay was lost before it confirmed them (NET-1308).
//!
//! The relay may have stored copies, which `copies` keeps from all but the owner. So the messages stay here until that owner has
//! agreed to refuse those copies. Then each gets a new origin and is an ordinary message, and a relay that asks drops its copy.

use crate::broker::Broker;
use crate::link::owner::relay::{self, Retry, Sent, Topic};
use crate::link::owner::{agree, home, owners_of};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::origins::Verdict;
use crate::topic::mark::Mark;
use postroad_model::id::{BrokerId, EventId, Origin, StoreKey};
use postroad_network::ownership::KeySet;
use postroad_record::{Record, Removal, StoredEvent};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The noun under which `State::said` has the batches of each queue.
const NOUN: &str = "~resent";
/// Pending messages above which a queue gets no further batch.
const MAX_PENDING: usize = 4_096;

/// Messages that are to be resent around one relay.
#[derive(Debug, Serialize, Deserialize)]
struct Batch {
    relay: String,
    owner: BrokerId,
    /// The messages about which the owner has not answered, with their origins and keys.
    pending: BTreeMap<EventId, (Origin, u16)>,
    /// Whether later messages of these keys wait. A time limit or an operator ends that.
    is_awaited: bool,
    #[serde(skip)]
    retry: Retry,
}

/// An entry broker's reply to a relay. It never resends the other messages of the question.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Verdicts {
    /// Messages that their owner has had, or refuses.
    pub(super) arrived: BTreeSet<Origin>,
    /// Messages about which their owner has not answered.
    pub(super) pending: BTreeSet<Origin>,
}

/// The batches of all queues, by name, because they outlast an auto-created queue.
#[derive(Debug, Default)]
pub(crate) struct Resends(BTreeMap<Arc<str>, Vec<Batch>>);

impl Resends {
    fn of(&self, queue: &str) -> impl Iterator<Item = &Batch> {
        self.0.get(queue).into_iter().flatten()
    }

    /// The queues that have batches.
    pub(super) fn queues(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.keys()
    }

    pub(super) fn contains(&self, queue: &str) -> bool {
        self.0.contains_key(queue)
    }

    pub(super) fn has_capacity(&self, queue: &str) -> bool {
        self.of(queue).map(|batch| batch.pending.len()).sum::<usize>() < MAX_PENDING
    }

    /// The owners that have yet to answer.
    pub(super) fn owners(&self, queue: &str) -> impl Iterator<Item = BrokerId> {
        self.of(queue).map(|batch| batch.owner)
    }

    /// The keys whose later messages wait for such an answer.
    pub(super) fn awaited_keys(&self, queue: &str) -> KeySet {
        let awaited = self.of(queue).filter(|batch| batch.is_awaited);
        awaited.flat_map(|batch| batch.pending.values().map(|(_, key)| *key)).collect()
    }
}

/// Whether a message must stay here, because its owner may yet accept a relay's copy.
#[inline]
pub(super) fn is_pending(state: &State, store: &Store, event: &StoredEvent) -> bool {
    let mut found = state.links.resends.of(&store.name).filter_map(|batch| batch.pending.get(&event.id));
    found.any(|(origin, _)| *origin == store.origin_of(event)) && owners_of(store).is_some()
}

/// After a start.
pub(crate) fn restore(state: &mut State) {
    let stored = state.said.iter().filter(|((noun, _), _)| noun == NOUN);
    let batches = stored.filter_map(|((_, queue), text)| match serde_json::from_str(text) {
        Ok(batches) => Some((queue.as_str().into(), batches)),
        Err(error) => {
            tracing::error!(%queue, %error, "failed to read the list of resent messages: duplicates may be delivered");
            None
        }
    });
    state.links.resends = Resends(batches.collect());
}

/// Writes the batches of a queue, and has it reviewed.
fn store(storage: &mut Storage, queue: &str) {
    let links = &mut storage.state.links;
    links.resends.0.retain(|_, batches| {
        batches.retain(|batch| !batch.pending.is_empty());
        !batches.is_empty()
    });
    // Invariant: the only map has numbers as keys, and nothing else can fail to serialize.
    let text = links.resends.0.get(queue).map(|it| serde_json::to_string(it).expect("batches are JSON"));
    links.agreements.mark_due(queue.into());
    storage.record(
        Record::Said { noun: NOUN.to_owned(), name: queue.to_owned(), text: text.unwrap_or_default() },
        true,
    );
    storage.work.schedule(Task::Talk);
}

/// Frees some of the messages in doubt on the flow to a relay, at their places in the queue. Returns whether the flow is down.
pub(super) fn back_out(storage: &mut Storage, queue: StoreKey, relay: &str, messages: &[Sent]) -> bool {
    let links = &storage.state.links;
    let flow = links.flow_of(queue, relay).map(|flow| &links.outflows[flow]);
    let Some(flow) = flow.filter(|flow| flow.line.is_none() && !messages.is_empty()) else { return false };
    let freed: BTreeSet<EventId> = messages.iter().map(|sent| sent.id).collect();
    let others: Vec<_> = flow.given.iter().filter(|given| !freed.contains(&given.event)).copied().collect();
    let key = flow.key;
    storage.record(Record::Answered { flow: key, stored: flow.told }, true);
    for given in others {
        storage.record(Record::Given { flow: key, number: given.number, event: given.event }, given.durable);
    }
    true
}

/// Takes messages back from a lost relay. They wait for their owner's answer.
pub(super) fn begin(storage: &mut Storage, queue: StoreKey, relay: &str, owner: BrokerId, messages: &[Sent]) {
    if !back_out(storage, queue, relay, messages) {
        return;
    }
    let name = Arc::clone(&storage.state.stores[queue].name);
    tracing::info!(queue = %name, relay, messages = messages.len(), "an intermediate broker is unreachable: resending in-doubt \
         messages on another route");
    let batch = Batch {
        relay: relay.to_owned(),
        owner,
        pending: messages.iter().map(|sent| (sent.id, (sent.origin, sent.key))).collect(),
        is_awaited: true,
        retry: Retry::default(),
    };
    storage.state.links.resends.0.entry(Arc::clone(&name)).or_default().push(batch);
    store(storage, &name);
}

/// At the owner: makes a queue refuse a message that it has not had. Returns whether it does, also when it is asked again.
pub(super) fn refuse(storage: &mut Storage, queue: StoreKey, origin: Origin) -> bool {
    let (state, store) = (&storage.state, &storage.state.stores[queue]);
    let in_queue = origin.under_name(&store.name);
    if state.judge_origin(store, origin) != Verdict::Duplicate {
        let (at, on_disk) = (state.now.wall, store.remembers_on_disk());
        storage.record(Record::OriginTaken { store: queue, origin, at }, on_disk);
        Mark::Refused.set_here(storage, in_queue);
    }
    Mark::Refused.is_set_here(&storage.state, in_queue)
}

/// An owner has had the messages in `arrived`, and refuses the copies of those in `refused`.
pub(super) fn confirm(
    broker: &mut Broker,
    queue: &str,
    owner: BrokerId,
    arrived: &BTreeSet<Origin>,
    refused: &BTreeSet<Origin>,
) {
    let mut settled = Vec::new();
    let batches = broker.storage.state.links.resends.0.get_mut(queue).into_iter().flatten();
    for batch in batches.filter(|batch| batch.owner == owner) {
        settled
            .extend(batch.pending.extract_if(.., |_, (it, _)| arrived.contains(it) || refused.contains(it)));
    }
    let key = broker.storage.state.queues.get(queue).copied();
    for &(id, (origin, _)) in &settled {
        Mark::Resent.set_here(&mut broker.storage, origin.under_name(queue));
        let Some(store) = key.map(|key| &broker.storage.state.stores[key]) else { continue };
        // The message may have expired, or the relay's copy may have come home in its place.
        if store.log.get(id).is_none_or(|entry| store.origin_of(entry.event()) != origin) {
            continue;
        }
        let key = store.key;
        if arrived.contains(&origin) {
            broker.take_out(key, &[id], Removal::Forwarded);
        } else {
            home::renew_origin(broker, key, id, origin.under_name("resent"));
        }
    }
    if !settled.is_empty() {
        store(&mut broker.storage, queue);
        key.into_iter().for_each(|key| agree::dispatch_again(broker, key));
    }
}

/// The reply to a relay that has these messages.
pub(super) fn judge(state: &mut State, queue: &str, origins: &[Origin]) -> Verdicts {
    let asked: BTreeSet<Origin> = origins.iter().copied().collect();
    let pending = state.links.resends.of(queue).flat_map(|it| it.pending.values()).map(|(origin, _)| *origin);
    let is_resent = |origin: &Origin| Mark::Resent.is_set_here(state, origin.under_name(queue));
    let verdicts = Verdicts {
        arrived: asked.iter().copied().filter(is_resent).collect(),
        pending: pending.filter(|origin| asked.contains(origin)).collect(),
    };
    let trails = state.queues.get(queue).and_then(|key| state.links.trails.get_mut(key));
    trails.into_iter().flat_map(|it| &mut it.all).for_each(|trail| trail.latest.never_resend(&asked));
    verdicts
}

/// Lets later messages overtake the pending ones of a relay or an owner, for one queue or for all. Returns the queues that had any.
pub(super) fn give_up(storage: &mut Storage, name: &str, only: Option<&str>) -> BTreeSet<Arc<str>> {
    let (mut queues, links) = (BTreeSet::new(), &mut storage.state.links);
    let is_meant = |it: &Batch| it.relay == name || links.rosters.name_of(it.owner) == name;
    let all = links.resends.0.iter_mut();
    for (queue, batches) in all.filter(|(queue, _)| only.is_none_or(|only| *only == ***queue)) {
        for batch in batches.iter_mut().filter(|it| it.is_awaited && is_meant(it)) {
            batch.is_awaited = false;
            queues.insert(Arc::clone(queue));
        }
    }
    queues.iter().for_each(|queue| store(storage, queue));
    queues
}

/// Asks the owners to refuse the copies of a queue's pending messages. An owner that is gone accepts none.
pub(super) fn review(broker: &mut Broker, queue: &str) {
    let State { links, now, .. } = &mut broker.storage.state;
    let mut due = Vec::new();
    for batch in links.resends.0.get_mut(queue).into_iter().flatten() {
        let origins: Vec<Origin> = batch.pending.values().map(|(origin, _)| *origin).collect();
        due.push((batch.owner, origins, batch.retry.is_due(now.mono, links.topology)));
    }
    for (owner, origins, is_due) in due {
        if broker.storage.state.links.is_gone(owner) {
            confirm(broker, queue, owner, &BTreeSet::new(), &BTreeSet::from_iter(origins));
        } else if is_due {
            relay::ask_about_messages(&mut broker.storage, queue, owner, &origins, Topic::Refusal);
        }
    }
}
