//! Publications that a subscription puts into a queue which others read: an operator's, or one of a queued program (RP-6).

use crate::access::Subject;
use crate::broker::Broker;
use crate::channel::named_object::Object;
use crate::channel::reader::ReaderKey;
use crate::client::place::Placed;
use crate::federation;
use crate::ingest::arrive;
use crate::ingest::arrive::Arrival;
use crate::message::transit;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::role::Role;
use crate::subscription::leftover;
use crate::topic::mq::header::header_for;
use crate::topic::mq::pattern;
use crate::topic::{retained, virtual_topic};
use postroad_model::address::{Address, Kind};
use postroad_model::annotations::QUEUED_PUBLICATION;
use postroad_model::definition::{Form, topics_of_queue};
use postroad_model::id::{BodyId, EventId, ObjectKey, StoreKey};
use postroad_model::message::Message;
use postroad_model::message_id::id_of;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{NamedObjectSettings, TopicReader};
use postroad_record::{Extra, MadeBy, Owner, Record, StoredEvent};
use postroad_resolver::Intent;
use postroad_rfh::Version;
use std::collections::VecDeque;
use std::sync::Arc;

/// Milliseconds until a publication is tried again that not even the dead-letter queue could take.
const RETRY_MS: u64 = 1_000;
/// How often one message may come back to the subscriptions of a broker.
const ROUNDS: usize = 3;
/// Publications at which a subscription still looks when it is ended.
const LAST_LOOKS: usize = 256;

/// Puts an event of `$topics` into the queue that its reader fills. False if nothing can take it now: the reader stays
/// before it.
pub(crate) fn put_into(broker: &mut Broker, key: ReaderKey, id: EventId) -> bool {
    let state = &broker.storage.state;
    let (object, topics) = subscription_of(state, key);
    if leftover::delays(state, object) {
        broker.storage.work.wake_at(state.now.mono.saturating_add(RETRY_MS), Task::Feed(key));
        return false;
    }
    // An earlier reader may have removed the event.
    let Some(entry) = state.stores[object.store].log.get(id) else { return true };
    let topic = entry.event().extra.as_ref().and_then(|extra| extra.topic.as_deref()).unwrap_or_default();
    let is_left_out = match topics.virtual_role {
        _ if topics.on_request || !pattern::matches(topics.pattern.as_deref(), &topics.stream, topic) => true,
        Some(_) => virtual_topic::entry::leaves_out(broker, object, entry.event()),
        None => federation::is_filled_elsewhere(state, object, entry.event()),
    };
    let event = state.stores[object.store].corrected(entry.event());
    let (object, durable) = (object.key, object.settings.persistent && entry.on_disk());
    // This publication is a live one.
    let topics = TopicReader { marks_retained: false, ..topics.clone() };
    if !is_left_out && !deliver_or_wait(broker, key, object, &topics, &event) {
        return false;
    }
    if broker.storage.state.objects.contains_key(&object) {
        broker.storage.record(Record::ObjectMoved { object, low: id + 1, done: Vec::new() }, durable);
    }
    true
}

/// Puts an event of `$topics` into a queue, where a reader could not at first.
pub(crate) fn put_or_wait(broker: &mut Broker, key: ReaderKey, id: EventId) {
    if !broker.storage.state.is_here(broker.storage.state.readers[key].store, id) {
        broker.storage.fall_behind(key, id);
        broker.storage.work.schedule(Task::Feed(key));
    } else if !put_into(broker, key, id) {
        broker.storage.fall_behind(key, id);
    }
}

/// Puts a publication that was kept for a retired or rebuilt broker into the queue that a reader fills. False if nothing can take it now.
pub(crate) fn put_kept(broker: &mut Broker, key: ReaderKey, event: &StoredEvent) -> bool {
    let (object, topics) = subscription_of(&broker.storage.state, key);
    deliver(broker, object.key, &topics.clone(), event)
}

/// Makes a subscription that fills a queue. It goes on where the one of that name stands, if there is one.
pub(super) fn replace_filling(
    broker: &mut Broker,
    name: &str,
    settings: NamedObjectSettings,
    made_by: MadeBy,
) -> Option<ObjectKey> {
    let log = broker.storage.topic_log();
    let state = &broker.storage.state;
    let before = state.find_object(log, &Owner::Native, name);
    let low = before.map_or(state.stores[log].next_id, |before| next_to_put(state, before));
    let mut retained = VecDeque::new();
    if let Some(before) = before {
        let Object { reader, settings: ref held, .. } = *state.objects[&before];
        let unread = state.stores[log].log.len_from(low);
        if filter_of(held) == filter_of(&settings) {
            retained.clone_from(&state.readers[reader].retained);
        } else if unread > 0 {
            tracing::warn!(subscription = name, unread, "the new subscription filter applies to its backlog");
        }
        broker.delete_object_now(before);
    }
    let object = broker.storage.create_object_at((log, low), Owner::Native, name, settings, made_by)?;
    let state = &mut broker.storage.state;
    state.readers[state.objects[&object].reader].retained = retained;
    Some(object)
}

/// Ends a subscription that fills a queue. It still gets what was published just before.
pub(crate) fn end_filling(broker: &mut Broker, object: ObjectKey) {
    let Object { reader, store, ref name, .. } = *broker.storage.state.objects[&object];
    let (name, mut next) = (name.clone(), next_to_put(&broker.storage.state, object));
    for _ in 0..LAST_LOOKS {
        let state = &broker.storage.state;
        let Some(event) = state.stores[store].log.first_from(next).map(|entry| entry.event()) else {
            break;
        };
        let id = event.id;
        let is_put = state.is_here(store, id)
            && !broker.storage.work.is_step_long()
            && (!state.reader_wants(reader, event) || put_into(broker, reader, id));
        // A delivery ends a subscription whose time is over.
        if !broker.storage.state.objects.contains_key(&object) {
            return;
        }
        if !is_put {
            break;
        }
        next = id + 1;
    }
    let unread = broker.storage.state.stores[store].log.len_from(next);
    if unread > 0 {
        tracing::warn!(subscription = %name, unread, "subscription deleted with unprocessed publications");
    }
    broker.delete_object_now(object);
}

/// A subscription is to get what is retained of its topics, before anything newer; how many that are.
pub(crate) fn deliver_retained(broker: &mut Broker, key: ObjectKey) -> usize {
    let state = &mut broker.storage.state;
    let reader = state.objects[&key].reader;
    let ids: Vec<EventId> = retained::retained_for(state, subscription_of(state, reader).1).collect();
    // Those that it still waited for are among these, unless newer ones have replaced them.
    state.readers[reader].retained = ids.iter().copied().collect();
    broker.storage.work.schedule(Task::Feed(reader));
    ids.len()
}

/// Puts the retained publications into its queue for which a reader was asked; false if it has to wait.
pub(crate) fn put_retained(broker: &mut Broker, key: ReaderKey) -> bool {
    // A delivery ends a subscription whose time is over, or whose queue is gone.
    while let Some(&id) = broker.storage.state.readers.get(key).and_then(|reader| reader.retained.front()) {
        // Invariant: the ids come from that channel, which is never deleted.
        let log = broker.storage.state.fanout.retained.expect("retained publications have a channel");
        if !broker.load_or_wait(log, id, Task::Feed(key)) {
            return false;
        }
        if !put_one_retained(broker, key, log, id) {
            return false;
        }
        if let Some(reader) = broker.storage.state.readers.get_mut(key) {
            reader.retained.pop_front();
        }
        if broker.storage.state.turn.is_turn_over() || broker.storage.work.is_step_long() {
            broker.storage.work.schedule(Task::Feed(key));
            return false;
        }
    }
    true
}

fn put_one_retained(broker: &mut Broker, key: ReaderKey, log: StoreKey, id: EventId) -> bool {
    let state = &broker.storage.state;
    // A newer one may have replaced it.
    let entry = state.stores[log].log.get(id).filter(|entry| state.reader_wants(key, entry.event()));
    let Some(entry) = entry else { return true };
    let after = entry.after();
    let on_disk = entry.on_disk();
    let event = state.stores[log].corrected(entry.event());
    let (object, topics) = subscription_of(state, key);
    let Some(queue) = state.readers[key].backlog else {
        return deliver_or_wait(broker, key, object.key, &topics.clone(), &event);
    };
    broker.storage.copy_into(queue, event, after, on_disk && object.settings.persistent);
    true
}

/// Delivers a publication. False if its reader has to try again later.
fn deliver_or_wait(
    broker: &mut Broker,
    key: ReaderKey,
    object: ObjectKey,
    topics: &TopicReader,
    event: &StoredEvent,
) -> bool {
    if broker.storage.state.runtime.index_memory.is_full()
        && let Ok(placed) = queue_to_fill(&mut broker.storage, &topics.to)
        && broker.storage.waits_for_memory(key, placed.store)
    {
        return false;
    }
    let delivered = deliver(broker, object, topics, event);
    if !delivered {
        broker.storage.work.wake_at(broker.storage.state.now.mono.saturating_add(RETRY_MS), Task::Feed(key));
    }
    delivered
}

/// Puts a publication into the queue of a subscription, or makes it a dead letter. False if neither has room.
fn deliver(broker: &mut Broker, object: ObjectKey, topics: &TopicReader, event: &StoredEvent) -> bool {
    if topics.until != 0 && topics.until <= event.arrived {
        return end_queued(broker, object, "it has expired");
    }
    let Err(refusal) = put_publication(broker, topics, event) else { return true };
    if matches!(refusal.code, Code::TempGone) {
        return end_queued(broker, object, "its temporary queue was deleted");
    }
    let cause = broker.storage.state.objects[&object].cause(&topics.to, refusal.code, &refusal.message);
    let (letters, log) = (broker.storage.dead_letter_queue(), broker.storage.topic_log());
    broker.store_dead_letter(letters, log, event, &topics.to, &cause)
}

fn end_queued(broker: &mut Broker, object: ObjectKey, reason: &str) -> bool {
    let subscription = &broker.storage.state.objects[&object].name;
    tracing::info!(%subscription, reason, "queued publish/subscribe subscription ended");
    broker.delete_object_now(object);
    true
}

fn put_publication(broker: &mut Broker, topics: &TopicReader, event: &StoredEvent) -> Result<(), Refusal> {
    let placed = queue_to_fill(&mut broker.storage, &topics.to)?;
    let none = Extra::default();
    let Extra { topic, dead, provenance, is_local, .. } = event.extra.as_deref().unwrap_or(&none);
    let (topic, dead) = (topic.clone(), dead.clone());
    let mut provenance = provenance.without_subscription_markers();
    // One of another broker has the flag only so that it goes to no further subscribers.
    let is_local = *is_local && (!Role::of(&topics.to).is_subscription() || transit::passed(event).is_none());
    // A message comes back as a dead letter on a channel, or from a channel of another broker.
    let log = broker.storage.topic_log();
    let log = &broker.storage.state.stores[log];
    let rounds = provenance.count_visits(|uid| log.was_identity(uid));
    if rounds >= ROUNDS || dead.as_ref().is_some_and(|dead| dead.count as usize > ROUNDS) {
        let text = format!("message loop at '{}': change the subscription's destination", topics.to);
        return Err(Refusal::new(Code::RouteLoop, topics.to.clone(), text));
    }
    // A message of an OpenWire client has an id that ActiveMQ recognises.
    let state = &broker.storage.state;
    if topics.virtual_role.is_some()
        && state.federation.has_activemq()
        && state.bodies.get(event.body).is_none_or(|message| !message.is_single_of_openwire())
    {
        provenance.set_copied_publication(log.origin_of(event));
    }
    if placed.envelope.is_some() {
        provenance.push_store(log.uid);
    }
    let body = form_of(&mut broker.storage.state, topics, event)?;
    broker.storage.state.bodies.hold(body, false);
    let (publisher, report) =
        (Extra::publisher_of(event.sender(), None), event.report_options().only_marks());
    let extra = Extra {
        origin: federation::origin_of_copy(&topics.to, event),
        topic,
        dead,
        provenance,
        publisher,
        report,
        is_local,
        transit: placed.envelope,
        ..Extra::default()
    };
    let durable = topics.persistence.unwrap_or(event.durable);
    let parcel = StoredEvent { body, durable, extra: Some(Arc::new(extra)), ..event.clone() };
    let queue = broker.storage.state.store(placed.store).and_then(|store| store.queue());
    let expires =
        queue.map_or(event.expires, |q| q.settings.expires_at(broker.storage.state.now.wall, event.expires));
    let arrival = broker.arrive(placed.store, &mut StoredEvent { expires, ..parcel });
    broker.storage.state.bodies.release(body, false);
    match arrival {
        Arrival::Refused(refusal) | Arrival::NoRoom(refusal) => Err(refusal),
        Arrival::Undecidable => Err(arrive::undecidable(&broker.storage.state, placed.store)),
        Arrival::Stored(_) | Arrival::Known { .. } => Ok(()),
    }
}

/// The topics and the selector of a subscription.
fn filter_of(settings: &NamedObjectSettings) -> (Option<&String>, Option<&String>) {
    (settings.topics.as_ref().map(|topics| &topics.filter), settings.selector.as_ref())
}

/// The refusal of a place from which a subscription's messages would be published again.
fn no_plain_queue(to: &str) -> Refusal {
    Refusal::new(
        Code::BadValue,
        to,
        format!(
            "a subscription requires an ordinary queue, but '{to}' is a topic or a command queue: specify a different queue"
        ),
    )
}

/// The queue that a subscription names.
pub(super) fn queue_to_fill(storage: &mut Storage, to: &str) -> Result<Placed, Refusal> {
    if let Some(&queue) = topics_of_queue(to).and_then(|_| storage.state.queues.get(to)) {
        return Ok(Placed::here(queue));
    }
    let placed = storage.place(&Address::parse(to, Some(Kind::Queue))?, Intent::Put)?;
    let queue = storage.state.store(placed.store).and_then(|store| store.queue());
    if queue.is_none_or(|queue| queue.settings.stream) { Err(no_plain_queue(to)) } else { Ok(placed) }
}

/// The subscription of a reader of `$topics` that is no join.
fn subscription_of(state: &State, key: ReaderKey) -> (&Object, &TopicReader) {
    // Invariant: such a reader is made with a named object that has these settings.
    let object = &state.objects[&state.readers[key].who.object().expect("the reader is a named object's")];
    (object, object.settings.topics.as_deref().expect("the object subscribes to topics"))
}

/// The next publication that a subscription has to look at.
pub(crate) fn next_to_put(state: &State, object: ObjectKey) -> EventId {
    let object = &state.objects[&object];
    state.readers[object.reader].next_unread(state.stores[object.store].expect_channel().offered)
}

/// Refuses a subscription into a topic. Its queue need not exist yet.
pub(crate) fn check_no_topic(state: &State, to: &str) -> Result<(), Refusal> {
    if topics_of_queue(to).is_some() {
        return Err(Refusal::new(Code::BadName, to, "names that begin with $ are reserved for the broker"));
    }
    match state.subject_of(&Address::parse(to, Some(Kind::Queue))?, Intent::Put) {
        Some(Subject::Topic(_)) => Err(no_plain_queue(to)),
        _ => Ok(()),
    }
}

/// The message that a subscription puts into its queue: as it was published, or with a header before its data.
fn form_of(state: &mut State, topics: &TopicReader, event: &StoredEvent) -> Result<BodyId, Refusal> {
    let version = match topics.form {
        Form::None => return Ok(event.body),
        Form::Rfh1 => Version::One,
        Form::Rfh2 => Version::Two,
    };
    let topic = event.extra.as_ref().and_then(|extra| extra.topic.as_deref()).unwrap_or_default();
    let known = pattern::within_stream(topic, &topics.stream);
    let Some(message) = state.bodies.get(event.body) else {
        return Err(Refusal::new(Code::MessageDamaged, topic, "failed to read the message"));
    };
    let Some(data) = message.data() else {
        let text = format!(
            "'{}' requires a header followed by bytes, but the message has another body type: publish bytes or text",
            topics.to
        );
        return Err(Refusal::new(Code::Unconvertible, topic, text));
    };
    let mut whole = header_for((version, known), (message, &data), event.arrived, topics.marks_retained);
    whole.extend_from_slice(&data);
    let made = with_correlation(message, &topics.correlation_id, whole);
    let made = made.ok_or_else(|| Refusal::new(Code::MessageDamaged, topic, "failed to read the message"))?;
    let id = state.bodies.add(made);
    Ok(id)
}

fn with_correlation(message: &Message, correlation: &str, data: Vec<u8>) -> Option<Message> {
    let message = message.marked(QUEUED_PUBLICATION).ok()?.with_data(data).ok()?;
    if correlation.is_empty() {
        return Some(message);
    }
    message.with_correlation_id(id_of(correlation)).ok()
}
