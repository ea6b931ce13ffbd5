//! The receiver's part: publications wait in the queue `$held/ENTRY` while an earlier one for a durable subscriber here is missing.

use super::barriers::{self, barrier_of};
use super::leaf_floor::HubBarrier;
use super::{floor, stamp_of};
use crate::admin::BlockedView;
use crate::broker::Broker;
use crate::federation::flow::channel_wait::ChannelWait;
use crate::federation::flow::parked;
use crate::federation::publication::custody::AT_ONCE;
use crate::federation::publication::origin_flags::Mark;
use crate::federation::publication::{custody, late_subscribers, mode_change, rebuilt_broker};
use crate::ingest::arrive::{Arrival, undecidable};
use crate::ingest::event::Facts;
use crate::ingest::{Body, Candidate, Source};
use crate::message::bodies::BodySource;
use crate::message::transit::{came_from, topic_of};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::dead_letter::Cause;
use crate::store::origins::Verdict;
use crate::store::role::{HELD_QUEUE, held_queue};
use crate::topic::publish::place_by_topic;
use crate::traffic;
use postroad_model::definition::{LinkSettings, PolicyTarget};
use postroad_model::id::{BrokerId, EventId, Origin, StoreKey, StoreUid};
use postroad_model::provenance::{Digest, Previous};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::StoreType;
use postroad_record::{Component, Removal, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The publications of one entry broker that wait at most. Later ones stay at the neighbour, as when `$topics` is full.
const MAX_HELD: usize = 10_000;

/// The name of the channel to which a join leads, and the join's source.
type JoinEnds = (String, Option<StoreUid>);

/// The publications of one entry broker that wait.
#[derive(Debug)]
struct Hold {
    entry: BrokerId,
    /// The sequence number of each, with its event id in the queue.
    waiting: BTreeSet<(u64, EventId)>,
    /// The origins of those that wait, which the entry broker need not resend.
    origins: BTreeSet<Origin>,
    /// The origins of those that wait at a barrier. The entry broker must still send its own copies.
    joined: BTreeSet<Origin>,
    /// For each join, the place in `waiting` of its last event.
    last_joined: BTreeMap<JoinEnds, (u64, EventId)>,
    /// No publication below this sequence number is still to come.
    floor: u64,
    /// The end of the request for the floor that is not fully answered.
    asked: Option<u64>,
    /// The entry broker is a leaf, and its next floor waits for that of its hub.
    behind_hub: Option<LeafFloor>,
    /// The monotonic time at which the first one began to wait.
    since: u64,
    /// The latest tries that found a channel full.
    channel_wait: Option<ChannelWait>,
    /// The first one is due, and its store is full.
    lacks_room: bool,
}

/// A leaf's floor that holds here once the publications below its hub's barrier have been delivered.
#[derive(Clone, Copy, Debug)]
struct LeafFloor {
    floor: u64,
    barrier: HubBarrier,
    /// The hub's floor has reached the barrier. Some of those publications may still wait in the hub's hold.
    has_arrived: bool,
}

/// The holds, by their entry brokers.
#[derive(Debug, Default)]
pub(super) struct Holds(BTreeMap<Digest, Hold>);

impl Hold {
    const fn new(entry: BrokerId, since: u64) -> Self {
        Self {
            entry,
            waiting: BTreeSet::new(),
            origins: BTreeSet::new(),
            joined: BTreeSet::new(),
            last_joined: BTreeMap::new(),
            floor: 0,
            asked: None,
            behind_hub: None,
            since,
            channel_wait: None,
            lacks_room: false,
        }
    }

    fn add(&mut self, id: EventId, event: &StoredEvent) {
        let barrier = barrier_of(event).filter(|it| it.entry == Digest::of_broker(self.entry));
        let sequence = barrier.map(|it| it.sequence).or_else(|| Some(stamp_of(event)?.sequence)).unwrap_or(0);
        let Some(channel) = barriers::held_for(event) else {
            self.waiting.insert((sequence, id));
            return self.origins_like(event).extend(origin_of(event));
        };
        let source = event.extra.as_ref().and_then(|extra| extra.provenance.last_store());
        let last = self.last_joined.entry((channel.to_owned(), source)).or_default();
        *last = (sequence.max(last.0), id);
        self.waiting.insert(*last);
    }

    fn origins_like(&mut self, event: &StoredEvent) -> &mut BTreeSet<Origin> {
        if barrier_of(event).is_some() { &mut self.joined } else { &mut self.origins }
    }

    fn raise_floor(&mut self, floor: u64) {
        self.floor = self.floor.max(floor);
        self.asked.take_if(|asked| *asked <= floor);
    }

    fn last(&self) -> u64 {
        self.waiting.last().map_or(0, |(sequence, _)| *sequence)
    }
}

fn origin_of(event: &StoredEvent) -> Option<Origin> {
    event.extra.as_ref()?.origin
}

fn topic_in_hold(event: &StoredEvent) -> &str {
    topic_of(event).map(|topic| &**topic).or_else(|| barriers::held_for(event)).unwrap_or_default()
}

const fn holds(state: &mut State) -> &mut BTreeMap<Digest, Hold> {
    &mut state.federation.publications.order.holds.0
}

/// After a start: finds the publications that wait.
pub(crate) fn on_start(storage: &mut Storage) {
    for (name, queue) in custody::queues_behind(&storage.state, HELD_QUEUE) {
        let Some(entry) = BrokerId::parse(&name) else { continue };
        let mut hold = Hold::new(entry, storage.state.now.mono);
        storage.state.stores[queue].log.from(0).for_each(|it| hold.add(it.event().id, it.event()));
        holds(&mut storage.state).insert(Digest::of_broker(entry), hold);
        storage.work.schedule(Task::Talk);
    }
}

/// Whether `$topics` or the store of its topic has taken a publication.
pub(super) fn has_taken(state: &State, store: StoreKey, origin: Origin) -> bool {
    let origin = rebuilt_broker::late_origin(state, origin).unwrap_or(origin);
    state.has_publication(origin) || state.stores[store].origins.judge(origin) == Verdict::Duplicate
}

/// Whether only a join has brought an event, and its copy for the subscribers of topics waits at a barrier.
fn waits_for_topics(state: &State, origin: Origin) -> bool {
    let mut holds = state.federation.publications.order.holds.0.values();
    holds.any(|it| it.joined.contains(&origin)) && !state.has_publication(origin)
}

/// Whether the predecessors for the durable filters here have arrived; `None` if the stamp names none of these filters.
fn has_predecessors(state: &State, store: StoreKey, event: &StoredEvent) -> Option<bool> {
    let extra = event.extra.as_ref()?;
    let local = &state.federation.publications.local;
    let own = extra.provenance.predecessors(extra.origin?).filter(|(filter, _)| local.is_durable(*filter));
    let has_arrived = |(_, previous)| match previous {
        Previous::None => true,
        Previous::Unknown => false,
        Previous::Publication(origin) => has_taken(state, store, origin) && !waits_for_topics(state, origin),
    };
    own.map(has_arrived).reduce(|all, it| all && it)
}

/// Lets a publication for `store` wait if an earlier one may be missing. `None` if it need not wait.
pub(crate) fn hold(
    broker: &mut Broker,
    store: StoreKey,
    event: &StoredEvent,
    is_resent: bool,
) -> Option<Result<(), Refusal>> {
    let state = &broker.storage.state;
    let stamp = stamp_of(event).filter(|_| barrier_of(event).is_none())?;
    let origin = origin_of(event)?;
    let is_next = has_predecessors(state, store, event)?;
    let hold = state.federation.publications.order.holds.0.get(&stamp.entry);
    let is_behind = hold.and_then(|it| it.waiting.first()).is_some_and(|(first, _)| *first <= stamp.sequence);
    if (is_next && !is_behind) || has_taken(state, store, origin) {
        if hold.is_some() {
            broker.storage.work.schedule(Task::Talk);
        }
        return None;
    }
    if hold.is_some_and(|it| it.origins.contains(&origin) && !lacks_mark(state, it, event)) {
        return Some(Ok(()));
    }
    if let Some(full) = hold.filter(|it| is_behind && !is_resent && it.origins.len() >= MAX_HELD) {
        let text = format!("{MAX_HELD} publications are already waiting for an earlier one");
        return Some(Err(Refusal::new(Code::QueueFull, held_queue(full.entry), text)));
    }
    let entry = entry_in_hold(state, stamp.entry).or_else(|| known_entry(state, stamp.entry))?;
    let held = wait(broker, entry, store, event);
    if is_resent && held.is_ok() {
        Mark::Repeated.set_here(&mut broker.storage, origin);
    }
    Some(held)
}

/// The entry broker with this digest, if its publications are waiting.
pub(super) fn entry_in_hold(state: &State, entry: Digest) -> Option<BrokerId> {
    state.federation.publications.order.holds.0.get(&entry).map(|it| it.entry)
}

/// The other broker with this digest, if it has a roster.
pub(super) fn known_entry(state: &State, entry: Digest) -> Option<BrokerId> {
    let mut others = state.federation.peers.rosters.all.keys().copied().filter(|id| id.0 != state.broker_id);
    others.find(|id| Digest::of_broker(*id) == entry)
}

/// Stores an event for `store` in the hold of an entry broker.
pub(super) fn wait(
    broker: &mut Broker,
    entry: BrokerId,
    store: StoreKey,
    event: &StoredEvent,
) -> Result<(), Refusal> {
    let state = &broker.storage.state;
    let facts = Facts {
        stays_on_disk: state.stores[store].store_type() == StoreType::Persistent,
        ..Facts::of(event)
    };
    let mut extra = event.extra.clone();
    if let Some(extra) = extra.as_mut().filter(|it| it.topic.is_some() && state.fanout.log != Some(store)) {
        // The channel may leave the topic mode meanwhile, and the entry broker will not resend a held publication.
        Arc::make_mut(extra).provenance.set_for_channel(BrokerId(state.broker_id));
    }
    let (now, queue) = (state.now.mono, custody::own_queue(&mut broker.storage, &held_queue(entry)));
    let digest = Digest::of_broker(entry);
    holds(&mut broker.storage.state).entry(digest).or_insert_with(|| Hold::new(entry, now));
    broker.storage.work.schedule(Task::Talk);
    broker.admit(queue, Source::Forwarded, &Candidate::new(Body::Held(event.body), &facts))?;
    let id = broker.store_event(queue, event.body, &facts, extra);
    holds(&mut broker.storage.state).entry(digest).and_modify(|hold| hold.add(id, event));
    Ok(())
}

/// Whether a publication waits at a barrier of this entry broker.
pub(super) fn has_joined_copy(state: &State, entry: Digest, origin: Origin) -> bool {
    state.federation.publications.order.holds.0.get(&entry).is_some_and(|it| it.joined.contains(&origin))
}

/// The entry broker in whose hold events of a join wait. While they wait for room, further ones stay at the neighbour.
pub(super) fn entry_for_join(state: &State, join: &JoinEnds) -> Option<Result<BrokerId, Refusal>> {
    let mut holds = state.federation.publications.order.holds.0.values();
    let hold = holds.find(|it| it.last_joined.get(join).is_some_and(|place| it.waiting.contains(place)))?;
    let full =
        || Refusal::new(Code::QueueFull, held_queue(hold.entry), "earlier events are waiting for room");
    Some((!hold.lacks_room).then_some(hold.entry).ok_or_else(full))
}

/// Whether a resent publication is marked for a channel here, and the copy that waits is not. Both must wait then.
fn lacks_mark(state: &State, hold: &Hold, resent: &StoredEvent) -> bool {
    let is_marked = |event: &StoredEvent| mode_change::is_marked(event, BrokerId(state.broker_id));
    let Some(stamp) = stamp_of(resent).filter(|_| is_marked(resent)) else { return false };
    let queue = state.queues.get(held_queue(hold.entry).as_str()).and_then(|key| state.store(*key));
    let copies = hold.waiting.range((stamp.sequence, 0)..=(stamp.sequence, EventId::MAX));
    !copies.filter_map(|(_, id)| queue?.log.get(*id)).any(|entry| is_marked(entry.event()))
}

/// Whether a publication waits here with the stamp of this entry broker. The floor of any other broker does not release it.
pub(crate) fn is_held(state: &State, entry: BrokerId, origin: Origin) -> bool {
    let holds = &state.federation.publications.order.holds.0;
    !holds.is_empty() && holds.get(&Digest::of_broker(entry)).is_some_and(|it| it.origins.contains(&origin))
}

/// An entry broker keeps nothing for this one below `floor`.
pub(super) fn raise_floor(storage: &mut Storage, entry: BrokerId, floor: u64) {
    for hold in holds(&mut storage.state).values_mut() {
        if hold.entry == entry {
            hold.raise_floor(floor);
        } else if let Some(leaf) = hold.behind_hub.as_mut().filter(|it| it.barrier.broker == entry) {
            leaf.has_arrived |= floor >= leaf.barrier.sequence;
        }
    }
    storage.work.schedule(Task::Talk);
}

/// A hub has all publications of its leaf below `floor`. An earlier barrier of that hub stays, so that steady traffic can't outrun it.
pub(super) fn await_hub(storage: &mut Storage, leaf: BrokerId, floor: u64, barrier: HubBarrier) {
    let hold = holds(&mut storage.state).get_mut(&Digest::of_broker(leaf));
    let Some(hold) = hold.filter(|it| floor > it.floor) else { return };
    if hold.behind_hub.is_none_or(|it| it.barrier.broker != barrier.broker) {
        hold.behind_hub = Some(LeafFloor { floor, barrier, has_arrived: false });
        floor::request(storage, barrier.broker, barrier.sequence);
    }
}

/// Raises the floor of a leaf's hold, if the publications below its hub's barrier have been delivered.
fn follow_hub(state: &mut State, hold: &mut Hold) {
    let is_delivered = |leaf: &mut LeafFloor| {
        let of_hub = holds(state).get(&Digest::of_broker(leaf.barrier.broker));
        let first = of_hub.and_then(|it| it.waiting.first());
        leaf.has_arrived && first.is_none_or(|(sequence, _)| *sequence >= leaf.barrier.sequence)
    };
    if let Some(leaf) = hold.behind_hub.take_if(is_delivered) {
        hold.raise_floor(leaf.floor);
    }
}

/// Releases the publications whose turn has come, and asks about the others; whether there is more to do.
pub(crate) fn review(broker: &mut Broker, is_tick: bool) -> bool {
    let mut left = AT_ONCE;
    for digest in holds(&mut broker.storage.state).keys().copied().collect::<Vec<_>>() {
        let Some(mut hold) = holds(&mut broker.storage.state).remove(&digest) else { continue };
        let Some(&queue) = broker.storage.state.queues.get(held_queue(hold.entry).as_str()) else { continue };
        if is_tick {
            hold.asked = None;
            end_wait_if_due(&mut broker.storage.state, queue, &mut hold);
        }
        follow_hub(&mut broker.storage.state, &mut hold);
        let before = left;
        while left > 0 && release_first(broker, queue, &mut hold).is_some() {
            // The publication of a join's event waits at the same barrier.
            if let Some(again) = holds(&mut broker.storage.state).remove(&digest) {
                hold.waiting.extend(again.waiting);
                hold.joined.extend(again.joined);
            }
            left -= 1;
            broker.storage.work.end_long_step();
        }
        if left < before {
            // They may be the predecessors of publications that another hub has stamped.
            broker.storage.work.schedule(Task::Talk);
        }
        if hold.waiting.is_empty() {
            broker.delete_store_now(queue);
            continue;
        }
        let (entry, last) = (hold.entry, hold.last());
        let must_ask = left > 0 && last > hold.floor && hold.asked.is_none();
        hold.asked = if must_ask { Some(last) } else { hold.asked };
        let hub = hold.behind_hub.filter(|it| is_tick && !it.has_arrived).map(|it| it.barrier);
        holds(&mut broker.storage.state).insert(digest, hold);
        if let Some(hub) = hub {
            floor::request(&mut broker.storage, hub.broker, hub.sequence);
        }
        if must_ask {
            floor::request(&mut broker.storage, entry, last);
        }
    }
    left == 0
}

/// Gives up the order if nobody can fill the gap any more, or if `order_timeout` has expired.
fn end_wait_if_due(state: &mut State, queue: StoreKey, hold: &mut Hold) {
    let Some(&(_, first)) = hold.waiting.first().filter(|(sequence, _)| *sequence > hold.floor) else {
        return;
    };
    let topic = state.stores[queue].log.get(first).map_or("", |entry| topic_in_hold(entry.event()));
    let policies = state.policy_index().matching(PolicyTarget::Subscription, topic);
    let of_policy = policies.iter().find_map(|policy| policy.settings.values.get("order_timeout")?.as_u64());
    let timeout = of_policy.unwrap_or(state.settings.defaults.queue.forwarding.order_timeout);
    let reason = if timeout > 0 && state.now.mono.saturating_sub(hold.since) >= timeout {
        "order_timeout expired"
    } else if !state.federation.has_links() || state.federation.is_gone(hold.entry) {
        "their entry broker can't resend them"
    } else {
        return;
    };
    let broker = state.federation.peers.rosters.name_of(hold.entry);
    tracing::warn!(%broker, reason, "delivering publications although earlier ones are missing");
    hold.floor = hold.last();
}

/// `None` if the first publication goes on waiting, or there is none.
fn release_first(broker: &mut Broker, queue: StoreKey, hold: &mut Hold) -> Option<()> {
    hold.lacks_room = false;
    let &(sequence, id) = hold.waiting.first()?;
    let state = &broker.storage.state;
    // It is gone if it has expired or was purged.
    if let Some(entry) = state.stores[queue].log.get(id) {
        let event = state.stores[queue].corrected(entry.event());
        let (origin, log) = (origin_of(&event), broker.storage.topic_log());
        let state = &broker.storage.state;
        let channel = barriers::held_for(&event).map(|name| state.channels.get(name).copied());
        let (store, event) = place_by_topic(state, channel.flatten().unwrap_or(log), event);
        let is_taken = origin.is_some_and(|origin| has_taken(state, store, origin));
        let is_due = sequence <= hold.floor
            || (barrier_of(&event).is_none() && has_predecessors(state, store, &event).unwrap_or(true))
            || (is_taken && !(channel.is_some() && barriers::needs_floor(state, store, &event)));
        if !is_due || !broker.load_or_wait(queue, id, Task::Talk) {
            return None;
        }
        let event = match channel {
            Some(_) => barriers::released(event),
            None => barriers::local_if_overtaken(&broker.storage.state, event),
        };
        // A join's event goes with its deleted channel. In `$topics`, its repetition would make this the publication's entry broker.
        let is_dropped = channel == Some(None) || (is_taken && store == log && barrier_of(&event).is_some());
        if !is_dropped && publish(broker, (log, store), &event, &mut hold.channel_wait).is_none() {
            hold.lacks_room = true;
            return None;
        }
        origin.filter(|_| channel.is_none()).inspect(|origin| _ = hold.origins_like(&event).remove(origin));
        broker.take_out(queue, &[id], Removal::Forwarded);
    }
    hold.waiting.pop_first();
    hold.since = broker.storage.state.now.mono;
    Some(())
}

/// Notes a try that found a channel full, and says whether the publication may go on waiting, as it would on its link (ARR-8).
/// A join's event waits without limit.
fn may_wait(state: &State, event: &StoredEvent, wait: &mut Option<ChannelWait>) -> bool {
    if topic_of(event).is_none() {
        return true;
    }
    let default = LinkSettings::default();
    let link = parked::link_of(state, event).map_or(&default, |link| &*link.settings);
    !wait.insert(ChannelWait::with_try(*wait, link, state.now.mono, event.id)).is_over(link)
}

/// Whether a join has stored a copy with a barrier in the channel of its topic.
fn is_in_channel(state: &State, event: &StoredEvent) -> bool {
    let channel = barrier_of(event).and_then(|_| state.store(*state.channels.get(topic_of(event)?)?));
    channel
        .zip(origin_of(event))
        .is_some_and(|(channel, origin)| channel.origins.judge(origin) == Verdict::Duplicate)
}

/// Stores a publication as its flow would have. `None` if it must wait for room.
fn publish(
    broker: &mut Broker,
    (log, store): (StoreKey, StoreKey),
    event: &StoredEvent,
    wait: &mut Option<ChannelWait>,
) -> Option<()> {
    let refusal = match broker.arrive(store, &mut event.clone()) {
        // Its channel has counted it.
        Arrival::Stored(_) if store == log && is_in_channel(&broker.storage.state, event) => return Some(()),
        Arrival::Stored(_) => {
            let state = &mut broker.storage.state;
            traffic::count_received(
                state,
                store,
                topic_of(event),
                &BodySource::Held(event.body),
                &Facts::of(event),
            );
            if state.federation.peers.rosters.has_predecessor && topic_of(event).is_some() {
                let is_resent =
                    origin_of(event).is_some_and(|origin| Mark::Repeated.is_set_here(state, origin));
                late_subscribers::keep(broker, event, is_resent);
            }
            return Some(());
        }
        Arrival::Known { .. } => return Some(()),
        Arrival::NoRoom(_) if store == log || may_wait(&broker.storage.state, event, wait) => {
            broker.storage.state.stores[store].waiting.insert(Task::Talk);
            return None;
        }
        Arrival::NoRoom(refusal) | Arrival::Refused(refusal) => refusal,
        Arrival::Undecidable => undecidable(&broker.storage.state, store),
    };
    // Room comes first: a second attempt would make a second dead letter.
    broker.make_room(log, true, &[]).ok()?;
    let from =
        came_from(event.extra.as_deref()).map(|id| broker.storage.state.federation.peers.rosters.name_of(id));
    let component = Component::Broker(&from.unwrap_or_default()).into();
    let cause =
        Cause { code: refusal.code, text: refusal.message, component, named_object: None, annotations: None };
    let topic = Arc::clone(topic_of(event).unwrap_or(&broker.storage.state.stores[store].name));
    let letters = broker.storage.dead_letter_queue();
    broker.store_dead_letter(letters, store, event, &topic, &cause).then_some(())?;
    tracing::warn!(dest = %topic, reason = %cause.code, "a message from a peer was dead-lettered");
    if store != log && topic_of(event).is_some() {
        // It still goes to filters and other brokers. If these refuse it as well, it is a dead letter already.
        broker.arrive(log, &mut event.clone());
    }
    Some(())
}

/// Ends the waits for entry brokers behind a link, on an operator's order. Returns whether there were any.
pub(crate) fn resolve(storage: &mut Storage, link: &str, queue: Option<&str>) -> bool {
    let state = &mut storage.state;
    let peer =
        state.federation.peers.named(link).and_then(|link| link.peer().or(link.met.as_ref().map(|it| it.1)));
    let mut all = std::mem::take(holds(state));
    let mut has_ended = false;
    for hold in all.values_mut().filter(|hold| queue.is_none_or(|queue| queue == held_queue(hold.entry))) {
        let first =
            state.queues.get(held_queue(hold.entry).as_str()).and_then(|key| state.stores[*key].log.first());
        let has_brought = first.is_some_and(|it| came_from(it.event().extra.as_deref()) == peer);
        if has_brought || state.federation.is_behind_link(link, hold.entry) {
            (hold.floor, has_ended) = (hold.last(), true);
        }
    }
    *holds(state) = all;
    storage.work.schedule(Task::Talk);
    has_ended
}

/// The reason why the publications of an entry broker wait, for operators.
pub(crate) fn reason(state: &State, entry: BrokerId) -> String {
    format!(
        "to preserve ordering, publications are waiting for earlier ones from broker '{}'. If it does not return, run 'postroad link \
         resolve' on the link that brought them",
        state.federation.peers.rosters.name_of(entry)
    )
}

/// The holds, for the alarm `QUEUE_BLOCKED`.
pub(crate) fn views(state: &State) -> impl Iterator<Item = BlockedView> {
    state.federation.publications.order.holds.0.values().map(|hold| BlockedView {
        queue: held_queue(hold.entry),
        waiting: hold.waiting.len() as u64,
        waited_ms: state.now.mono.saturating_sub(hold.since),
        reason: match hold.lacks_room {
            true => "the channel of the first event is full".to_owned(),
            false => reason(state, hold.entry),
        },
    })
}
