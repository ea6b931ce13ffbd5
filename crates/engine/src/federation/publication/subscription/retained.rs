//! Retained publications of the network. Each has a *stamp*, and so has its removal. A broker gives all of them to each neighbour that has
//! the setting, when the link comes up and after each change. The neighbour keeps the one with the later stamp, and gives that to its own.
//!
//! They cross as publications, so the filters and rights of links hold. Their flow is their own, and subscribers get only those that are `late`.

use crate::broker::Broker;
use crate::channel::switch_off::Switch;
use crate::command::ConnId;
use crate::federation::publication::subscription::{is_of_network, late};
use crate::federation::publication::{custody, forward};
use crate::ingest::event::Facts;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::role::RETAIN_QUEUE;
use crate::topic::retained::{RETAIN, RETAINED_AT, kept_event, retained_at};
use crate::topic::{history, retained, settings};
use postroad_amqp_codec::Value;
use postroad_amqp_codec::message::{ValueRef, write_message_annotations};
use postroad_model::definition::{Definition, Noun, Subscriptions, TopicSettings};
use postroad_model::id::{BrokerId, EventId, WallMs};
use postroad_model::message::Message;
use postroad_model::provenance::{Provenance, RetainStamp, RetainedChange};
use postroad_model::refusal::Refusal;
use postroad_network::{Key, Network, Retains};
use postroad_record::{Extra, Record, Removal, StoredEvent};
use postroad_store::checkpoint::{Sink, TrackedMap};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A data section without bytes.
const NO_DATA: &[u8] = &[0x00, 0x53, 0x75, 0xa0, 0x00];
/// Removals that are remembered for brokers that are away.
const MAX_REMOVED: usize = 10_000;
/// Publications that one turn looks at for a neighbour, and that wait in its queue before it gets more.
const AT_ONCE: usize = 1_024;
/// Milliseconds until a neighbour whose queue is full is looked at again.
const FULL_MS: u64 = 20;

/// The removals that are remembered, and how far each neighbour has been told.
#[derive(Debug, Default)]
pub(crate) struct Exchange {
    /// Some topic object has the setting.
    pub(super) is_on: bool,
    /// Some topic object has `mqi.share_retained`, which turns on this exchange and leaves subscriptions at their brokers.
    is_on_alone: bool,
    /// Rises when topic objects change. It is 0 while none has had the setting.
    revision: u32,
    /// The stamp and the number of each removal, and the topics in the order of these numbers.
    removed: BTreeMap<Arc<str>, (RetainStamp, u64)>,
    order: TrackedMap<u64, Arc<str>>,
    removals: u64,
    told: BTreeMap<String, Told>,
    /// The log has told that there was no room for a retained publication.
    has_left_out: bool,
}

#[derive(Clone, Copy, Debug)]
struct Told {
    /// The connection, and the revisions at its two ends. With others the neighbour is told everything again.
    round: (ConnId, u32, u32),
    /// The first publication that was retained while the round ran.
    first_new: EventId,
    next_event: EventId,
    next_removal: u64,
}

impl Exchange {
    pub(super) const fn is_known(&self) -> bool {
        self.revision > 0
    }

    /// Applies [`Record::RetainedRemoved`].
    pub(crate) fn apply_removed(&mut self, topic: &str, stamp: Option<RetainStamp>) {
        if let Some((_, number)) = self.removed.remove(topic) {
            self.order.remove(&number);
        }
        let Some(stamp) = stamp else { return };
        let topic: Arc<str> = topic.into();
        self.removals += 1;
        self.order.insert(self.removals, Arc::clone(&topic));
        self.removed.insert(topic, (stamp, self.removals));
        if self.order.len() > MAX_REMOVED {
            self.order.pop_first().map(|(_, oldest)| self.removed.remove(&oldest));
        }
    }

    /// A retained publication has left without a successor. If it has expired, an older one must not come back.
    pub(crate) fn note_gone(&mut self, topic: &str, event: &StoredEvent) {
        // Neighbours never had a local one, so its removal must not end theirs.
        let stamp =
            event.extra.as_ref().filter(|it| !it.is_local).and_then(|it| it.provenance.retain_stamp());
        if stamp > self.removed.get(topic).map(|(stamp, _)| *stamp) {
            self.apply_removed(topic, stamp);
        }
    }

    pub(super) fn visit(&self, sink: &mut Sink<'_>) {
        sink.each(&self.order, |_, topic, visit| {
            visit(Record::RetainedRemoved { topic: topic.to_string(), stamp: Some(self.removed[topic].0) });
        });
    }
}

/// A topic object is about to get this definition, or to go.
pub(crate) fn note_topic_object(state: &mut State, name: &str, definition: Option<&Definition>) {
    let objects = state.definitions.range((Noun::Topic, String::new())..);
    let others = objects.take_while(|((noun, _), _)| *noun == Noun::Topic).filter(|((_, it), _)| it != name);
    let any_has = |had: bool, setting: fn(&TopicSettings) -> bool| {
        let has = |of: &Definition| matches!(of, Definition::Topic(it) if setting(it));
        definition.is_some_and(has) || (had && others.clone().any(|(_, other)| has(&other.definition)))
    };
    let exchange = &mut state.federation.publications.shared.retained;
    exchange.is_on = any_has(exchange.is_on, |it| it.subscriptions == Some(Subscriptions::Network));
    exchange.is_on_alone = any_has(exchange.is_on_alone, |it| share_retained(it) == Some(true));
    if exchange.is_on || exchange.is_on_alone || exchange.is_known() {
        exchange.revision = exchange.revision.wrapping_add(1).max(1);
    }
}

fn share_retained(settings: &TopicSettings) -> Option<bool> {
    settings.mqi.as_ref()?.share_retained
}

/// Whether this broker exchanges the retained publications of any topic.
pub(crate) const fn is_on(state: &State) -> bool {
    state.federation.publications.shared.retained.is_on
        || state.federation.publications.shared.retained.is_on_alone
}

/// Whether it exchanges that of this topic.
pub(crate) fn is_shared(state: &State, topic: &str) -> bool {
    is_of_network(state, topic)
        || (state.federation.publications.shared.retained.is_on_alone
            && matches!(settings::topic_setting(state, topic, share_retained), Some((true, _)))
            && settings::goes_abroad(state, topic))
}

/// Tells the network whether this broker takes retained publications.
pub(super) fn tell_setting(state: &mut State) {
    let exchange = &state.federation.publications.shared.retained;
    let value = is_on(state).then(|| Retains { revision: exchange.revision }.into());
    if let Some(network) = state.federation.routing.network.as_mut() {
        network.set(Key::Retains, value, state.now.mono);
    }
}

/// A publication that was retained before the setting has no stamp of its own.
fn stamp_of(state: &State, event: &StoredEvent) -> RetainStamp {
    let own = event.extra.as_ref().and_then(|extra| extra.provenance.retain_stamp());
    own.unwrap_or_else(|| RetainStamp::new(event.arrived, BrokerId(state.broker_id)))
}

/// The stamp of the last change of a topic.
fn latest(state: &State, topic: &str) -> Option<RetainStamp> {
    let removed = state.federation.publications.shared.retained.removed.get(topic).map(|(stamp, _)| *stamp);
    retained::kept_event(state, topic).map(|kept| stamp_of(state, kept)).max(removed)
}

/// The time of that change; `None` unless the topic belongs to the network.
pub(crate) fn time_of(state: &State, topic: &str) -> Option<WallMs> {
    is_shared(state, topic).then(|| latest(state, topic).map_or(0, RetainStamp::time))
}

/// The stamp for a change at this broker that dates from `time`, and follows all changes known here; `None` unless the topic belongs to the network.
pub(crate) fn next_retain_stamp(state: &State, topic: &str, time: WallMs) -> Option<RetainStamp> {
    time_of(state, topic)
        .map(|before| RetainStamp::new(time.max(before.saturating_add(1)), BrokerId(state.broker_id)))
}

/// A topic of the network has got a retained publication (`None`), or has lost it.
pub(crate) fn on_retained_changed(storage: &mut Storage, topic: &str, removal: Option<RetainStamp>) {
    if removal.is_some() || storage.state.federation.publications.shared.retained.removed.contains_key(topic)
    {
        storage.record(Record::RetainedRemoved { topic: topic.to_owned(), stamp: removal }, true);
    }
    forward::tell_topics_soon(storage);
}

/// A publication has come that another broker retained at this time. An older one is out of date, also if that broker lacks the setting.
pub(crate) fn remove_before(broker: &mut Broker, topic: &str, time: WallMs) {
    let stamp = RetainStamp::new(time, BrokerId::default());
    if latest(&broker.storage.state, topic) < Some(stamp) {
        remove_retained(broker, topic, stamp);
    }
}

pub(crate) fn remove_retained(broker: &mut Broker, topic: &str, stamp: RetainStamp) {
    let state = &broker.storage.state;
    if let Some((log, id)) = state.fanout.retained.zip(state.topics.kept.get(topic).copied()) {
        crate::topic::history::take_out(broker, log, &[id], Removal::Replaced);
    }
    on_retained_changed(&mut broker.storage, topic, Some(stamp));
}

/// Takes a retained publication or a removal of a neighbour, if it is later than what is here.
///
/// # Errors
/// `DISK_FULL`
pub(crate) fn take(broker: &mut Broker, event: &StoredEvent) -> Result<(), Refusal> {
    let state = &broker.storage.state;
    let said = event
        .extra
        .as_deref()
        .and_then(|extra| Some((extra, extra.topic.as_ref()?, extra.provenance.retain_stamp()?)));
    let Some((extra, topic, stamp)) = said else { return Ok(()) };
    if !is_shared(state, topic) || latest(state, topic) >= Some(stamp) {
        return Ok(());
    }
    state.check_disk(topic)?;
    let change = extra.provenance.retained_change();
    if change == RetainedChange::Removed {
        remove_retained(broker, topic, stamp);
    } else if let Err(refusal) = retained::check_retained(state, topic) {
        // The changes of other topics wait behind it, and the removals that would make room.
        if !std::mem::replace(
            &mut broker.storage.state.federation.publications.shared.retained.has_left_out,
            true,
        ) {
            tracing::warn!(%topic, %refusal, "failed to store a peer's retained publication: skipping new topics until the link reconnects");
        }
    } else {
        retained::keep(broker, topic, (event.body, &Facts::of(event)), Some(extra), Some(stamp));
        late::note_taken(&mut broker.storage, topic, extra, change == RetainedChange::Late);
    }
    Ok(())
}

/// The connected neighbours that take retained publications, by name.
fn takers(state: &State) -> BTreeMap<String, (ConnId, u32, u32)> {
    let exchange = &state.federation.publications.shared.retained;
    let network = state.federation.routing.network.iter().filter(|_| is_on(state));
    let entries: BTreeMap<_, _> = network.flat_map(Network::retaining).collect();
    let takers = state.federation.peers.links.values().filter(|link| link.sends()).filter_map(|link| {
        let revision = entries.get(&link.peer()?)?.revision;
        Some((link.neighbour_name()?.to_owned(), (link.conn?, exchange.revision, revision)))
    });
    takers.collect()
}

/// Gives each neighbour what it has not been given; whether there is more to do.
pub(super) fn exchange(broker: &mut Broker) -> bool {
    if !broker.storage.state.federation.publications.shared.retained.is_known() {
        return false;
    }
    let takers = takers(&broker.storage.state);
    for (neighbour, queue) in custody::queues_behind(&broker.storage.state, RETAIN_QUEUE) {
        // It gets everything again when it is back.
        if !takers.contains_key(&neighbour) {
            broker.delete_store_now(queue);
        }
    }
    let (before, mut more) =
        (std::mem::take(&mut broker.storage.state.federation.publications.shared.retained.told), false);
    for (neighbour, round) in takers {
        let known = before.get(&neighbour).copied().filter(|told| told.round == round);
        let state = &broker.storage.state;
        let first_new = state.fanout.retained.map_or(0, |log| state.stores[log].next_id);
        let mut told = known.unwrap_or(Told { round, first_new, next_event: 0, next_removal: 0 });
        more |= give_some(broker, &neighbour, &mut told);
        broker.storage.state.federation.publications.shared.retained.told.insert(neighbour, told);
    }
    more
}

fn give_some(broker: &mut Broker, neighbour: &str, told: &mut Told) -> bool {
    let state = &broker.storage.state;
    let queue = state.queues.get(format!("{RETAIN_QUEUE}{neighbour}").as_str());
    if state.runtime.disk.is_full {
        return false;
    }
    if queue.is_some_and(|queue| state.stores[*queue].taken() >= AT_ONCE as u64) {
        broker.storage.work.wake_by(state.now.mono + FULL_MS, Task::Talk);
        return false;
    }
    let exchange = &state.federation.publications.shared.retained;
    let log = state.fanout.retained.and_then(|log| state.store(log));
    let events = log.iter().flat_map(|log| log.log.from(told.next_event)).take(AT_ONCE);
    let events: Vec<StoredEvent> = events.map(|entry| entry.event().clone()).collect();
    let removals = exchange.order.range(told.next_removal..).take(AT_ONCE);
    let removals: Vec<_> = removals.map(|(_, topic)| (Arc::clone(topic), exchange.removed[topic])).collect();
    let more = events.len().max(removals.len()) == AT_ONCE;
    for event in events {
        told.next_event = event.id + 1;
        let Some(extra) = event.extra.as_deref().filter(|extra| !extra.is_local) else { continue };
        let (state, Some(topic)) = (&broker.storage.state, &extra.topic) else { continue };
        let is_late =
            event.id < told.first_new || state.federation.publications.shared.late.has(topic, event.id);
        let change = if is_late { RetainedChange::Late } else { RetainedChange::Published };
        let stamp = stamp_of(state, &event);
        give(broker, neighbour, topic, stamp, change, Some(&event));
    }
    for (topic, (stamp, number)) in removals {
        told.next_removal = number + 1;
        give(broker, neighbour, &topic, stamp, RetainedChange::Removed, None);
    }
    more
}

fn give(
    broker: &mut Broker,
    neighbour: &str,
    topic: &str,
    stamp: RetainStamp,
    change: RetainedChange,
    event: Option<&StoredEvent>,
) {
    let state = &mut broker.storage.state;
    let stays = if stamp.is_of(BrokerId(state.broker_id)) {
        Switch::Send.is_off_for(state, topic)
    } else {
        // A leaf relays nothing.
        state.federation.is_leaf()
    };
    if stays || !is_shared(state, topic) || !forward::lets_topic_pass(state, neighbour, topic) {
        return;
    }
    let provenance = Provenance::of_retained(stamp, change);
    let extra = Extra {
        topic: Some(state.federation.publications.local.outward(topic)),
        provenance,
        ..Extra::default()
    };
    let expires =
        event.zip(state.fanout.retained).map_or(0, |(event, log)| state.stores[log].expiry_of(event));
    let (body, facts) = event.map_or_else(
        || {
            // Invariant: these bytes are a message.
            let empty = Message::from_stored(bytes::Bytes::from_static(NO_DATA), 0)
                .expect("a data section is a message");
            let body = state.bodies.take_in(crate::ingest::client::Sent::New(empty));
            (body, Facts { durable: false, priority: 4, expires: 0, stays_on_disk: false })
        },
        |event| (event.body, Facts { expires, ..Facts::of(event) }),
    );
    let queue = custody::queue_over(&mut broker.storage, RETAIN_QUEUE, neighbour);
    broker.storage.prove_identity(queue);
    broker.store_event(queue, body, &facts, Some(Arc::new(extra)));
    broker.storage.work.end_long_step();
}

/// A publication that leaves the broker where it was published, with the time at which it was retained or ended the retained one.
/// `None` for all others.
pub(crate) fn stamped(state: &State, event: &StoredEvent, message: &Message) -> Option<Message> {
    // The event has the network's name for the topics of a stream.
    let topic = &state.federation.publications.local.streams.inward(event.extra.as_ref()?.topic.as_ref()?);
    let at = match kept_event(state, topic).filter(|kept| kept.body == event.body) {
        Some(kept) => kept.arrived,
        None if message.annotation(RETAIN)? == ValueRef::Bool(true) => event.arrived,
        None => return None,
    };
    // Its copy here is younger than the publication, and must not seem younger than the next one.
    let at = time_of(state, topic).unwrap_or(at);
    let mut section = Vec::new();
    write_message_annotations(&mut section, None, [(RETAINED_AT, Value::Timestamp(at.try_into().ok()?))])
        .ok()?;
    message.annotated(&section).ok()
}

/// A publication has come from another broker. If it was retained there, an older one here is out of date (RP-7).
pub(crate) fn forget_older(broker: &mut Broker, event: &StoredEvent) {
    let state = &broker.storage.state;
    let retained = || {
        let topic = event.extra.as_ref()?.topic.as_ref()?;
        let own = retained_at(state, topic);
        let message = (own.is_some() || is_on(state)).then(|| state.bodies.get(event.body))??;
        let ValueRef::Timestamp(at) = message.annotation(RETAINED_AT)? else { return None };
        Some((topic, own, u64::try_from(at).ok()?))
    };
    let Some((topic, own, at)) = retained() else { return };
    if is_shared(state, topic) {
        late::note_published(&mut broker.storage.state, topic, at);
        if own.is_some() {
            remove_before(broker, topic, at);
        }
    } else if let Some(log) = state
        .fanout
        .retained
        .filter(|_| own.is_some_and(|own| at > own) && settings::goes_abroad(state, topic))
    {
        let id = state.topics.kept[topic];
        history::take_out(broker, log, &[id], Removal::Replaced);
    }
}

impl Exchange {
    pub(super) fn check_invariants(&self) {
        assert_eq!(self.order.len(), self.removed.len(), "publication: each removal has one number");
        for (topic, (_, number)) in &self.removed {
            assert_eq!(self.order.get(number), Some(topic), "publication: a removal is found by its number");
        }
    }

    pub(super) fn weight(&self) -> usize {
        self.removed.len()
    }
}
