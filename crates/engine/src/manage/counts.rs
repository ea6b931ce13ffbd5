//! Figures of stores and clients in their shortest form, for the server's table of statistics; and the end of a client's connection.

use crate::admin::{ClientCount, CountRequest, Counts, EndCount, MAX_ENDS, Response, StoreCount, StoreKind};
use crate::broker::Broker;
use crate::channel::backlog_count::Asked;
use crate::channel::named_object::Object;
use crate::client::Conn;
use crate::client::consumer::{Consumer, Source};
use crate::command::{ConnId, ConsumerKey};
use crate::effect::{Effect, Step};
use crate::state::State;
use crate::store::{Kind, Store};
use crate::{federation, manage};
use postroad_model::id::{ObjectKey, StoreKey};
use postroad_model::login::user_name;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use std::ops::Bound;
use std::sync::Arc;

/// Subscriptions that one page of statistics looks at.
const OBJECT_PAGE: usize = 500;
/// Milliseconds after its last delivery for which an empty subscription is still counted.
const RECENT_MS: u64 = 60_000;
/// Bytes of a selector that are shown.
const SELECTOR_BYTES: usize = 1_024;

pub(super) fn count(broker: &mut Broker, request: CountRequest) -> Response {
    Response::Counted(match request {
        CountRequest::Stores { kind, after, limit } => {
            Counts::Stores(count_stores(broker, kind, after.as_deref(), limit))
        }
        CountRequest::GoneStores => {
            let kind = |is_queue| if is_queue { StoreKind::Queue } else { StoreKind::Channel };
            let gone = broker.storage.state.stores.changes.begin_counts();
            Counts::Gone(
                gone.map(|gone| gone.into_iter().map(|(is_queue, name)| (kind(is_queue), name)).collect()),
            )
        }
        CountRequest::ChangedStores { limit } => Counts::Stores(count_changed_stores(broker, limit)),
        CountRequest::Stranded(names) => {
            let looks = super::views::STRANDED_LOOKS / names.len().max(1);
            let queues = names.iter().map(|name| broker.storage.state.queues.get(name));
            Counts::Stranded(queues.map(|key| key.map_or(0, |&key| broker.stranded(key, looks))).collect())
        }
        CountRequest::Topics => {
            let all = broker.storage.state.runtime.traffic.topics.all();
            Counts::Topics(all.map(|(topic, counter)| (Arc::clone(topic), counter.published)).collect())
        }
        CountRequest::Clients { after, limit } => Counts::Clients(count_clients(broker, after, limit)),
    })
}

/// A page of subscriptions without the idle ones, whose stores may rest. A full page keeps its last one, as the cursor.
pub(super) fn count_objects(broker: &mut Broker, reply: u64, from: u64) -> Result<Option<Response>, Refusal> {
    let state = &broker.storage.state;
    let is_recent = |read: u64| read > 0 && state.now.wall.saturating_sub(read) < RECENT_MS;
    let is_active = |object: &Object| {
        let backlogs = &state.object_index.backlogs;
        let queue =
            backlogs.get(&object.key).copied().or_else(|| federation::network_queue_of(state, object));
        let queue = queue.and_then(|key| state.stores.if_awake(key));
        is_recent(object.last_read)
            || state.readers[object.reader].lowest_need().is_some()
            || queue.is_some_and(|queue| !queue.log.is_empty() || is_recent(queue.expect_queue().last_read))
    };
    let page = state.objects.range(ObjectKey(from)..).zip(1..=OBJECT_PAGE);
    let keys: Vec<ObjectKey> = page
        .filter(|((_, object), nth)| *nth == OBJECT_PAGE || is_active(object))
        .map(|((key, _), _)| *key)
        .collect();
    broker.backlog_count(reply, keys, Asked::Statistics)
}

fn count_stores(broker: &Broker, kind: StoreKind, after: Option<&str>, limit: usize) -> Vec<StoreCount> {
    let names = match kind {
        StoreKind::Queue => &broker.storage.state.queues,
        StoreKind::Channel => &broker.storage.state.channels,
    };
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    let stores = names.range::<str, _>((from, Bound::Unbounded));
    let stores = stores.filter_map(|(_, &key)| broker.storage.state.stores.peek(key));
    stores.filter(|store| !manage::is_temporary(store)).take(limit).map(|s| count_store(broker, &s)).collect()
}

fn count_changed_stores(broker: &mut Broker, limit: usize) -> Vec<StoreCount> {
    let mut counts = Vec::new();
    while counts.len() < limit
        && let Some(key) = broker.storage.state.stores.changes.next_for_counts()
    {
        let state = &broker.storage.state;
        let is_listed = |store: &Store| {
            let names = if store.is_queue() { &state.queues } else { &state.channels };
            !manage::is_temporary(store) && names.get(&store.name) == Some(&key)
        };
        counts.extend(
            state.stores.peek(key).filter(|store| is_listed(store)).map(|store| count_store(broker, &store)),
        );
    }
    counts
}

fn count_store(broker: &Broker, store: &Store) -> StoreCount {
    let (kind, in_delivery) = match &store.kind {
        Kind::Queue(queue) => (StoreKind::Queue, queue.delivered),
        Kind::Channel(channel) => {
            let readers = channel.readers.all.iter().filter_map(|&r| broker.storage.state.readers.get(r));
            (StoreKind::Channel, readers.map(crate::channel::reader::Reader::delivered).sum())
        }
    };
    StoreCount {
        name: Arc::clone(&store.name),
        kind,
        transmission: store.is_transmission(),
        paused: store.queue().is_some_and(|queue| queue.settings.paused),
        dead_letters: holds_dead_letters(&broker.storage.state, store),
        depth: store.log.len(),
        bytes: store.bytes,
        oldest: store.log.oldest().map_or(0, |(_, arrived)| arrived),
        consumers: broker.clients.consumer_count(store),
        in_delivery,
        scheduled: store.schedule.len(),
        last_event_id: store.last_id(),
        counters: store.counters.clone(),
    }
}

/// Whether a store is the broker's dead-letter queue, or another queue that begins with a dead letter.
pub(super) fn holds_dead_letters(state: &State, store: &Store) -> bool {
    // A look at an event thaws its page, and there may be thousands of subscriptions.
    let first = store.backlog_of.is_none().then(|| store.log.first()).flatten().map(|entry| entry.event());
    let is_dead = first.and_then(|event| event.extra.as_ref()).is_some_and(|extra| extra.dead.is_some());
    store.is_queue()
        && !store.is_transmission()
        && (is_dead || *store.name == state.settings.dead_letter_queue)
}

/// Connections of clients. Those of links are no clients'.
fn count_clients(broker: &Broker, after: Option<u64>, limit: usize) -> Vec<ClientCount> {
    let from = after.map_or(Bound::Unbounded, |number| Bound::Excluded(ConnId(number)));
    let conns = broker.clients.conns.range((from, Bound::Unbounded));
    let clients = conns.filter(|(id, _)| broker.state().federation.link_name(**id).is_none()).take(limit);
    clients.map(|(id, conn)| count_client(broker, *id, conn)).collect()
}

fn count_client(broker: &Broker, id: ConnId, conn: &Conn) -> ClientCount {
    let clients = &broker.clients;
    let consumers = conn.consumers.iter().filter_map(|&key| clients.consumers.get(key));
    let producers = conn.producers.iter().filter_map(|&key| clients.producers.get(key));
    let taking =
        conn.consumers.iter().filter_map(|&key| Some(taking_end(broker, key, clients.consumers.get(key)?)));
    let sending = producers.clone().map(|producer| {
        let (store, kind) = name_and_kind(broker, producer.store());
        let topic = producer.topic().filter(|_| producer.store() == broker.storage.state.fanout.log);
        EndCount {
            link: producer.link().0,
            store,
            kind,
            topics: topic.into_iter().map(shorten).collect(),
            ..EndCount::default()
        }
    });
    let ends_total = conn.consumers.len() + conn.producers.len();
    // The table keeps the list for as long as the client stays.
    let mut ends = Vec::with_capacity(ends_total.min(MAX_ENDS));
    ends.extend(taking.chain(sending).take(MAX_ENDS));
    ClientCount {
        number: id.0,
        id: conn.client.id.clone(),
        user: user_name(&conn.client.user).to_owned(),
        address: conn.client.address.clone(),
        protocol: conn.client.protocol,
        ends,
        ends_total,
        sent: producers.map(|producer| producer.received()).sum(),
        given: consumers.clone().map(|consumer| consumer.sent).sum(),
        held: consumers.map(Consumer::held).sum(),
    }
}

fn taking_end(broker: &Broker, key: ConsumerKey, consumer: &Consumer) -> EndCount {
    let state = &broker.storage.state;
    let reader = match consumer.source {
        Source::Reader(reader) => state.readers.get(reader),
        Source::Queue | Source::Browser { .. } => None,
    };
    // A shared object's consumers take from a queue of its own.
    let backlog_of = state.stores.backlog_of(consumer.store);
    let object = backlog_of.or_else(|| reader?.who.object()).and_then(|key| state.objects.get(&key));
    let (store, kind) = name_and_kind(broker, Some(object.map_or(consumer.store, |object| object.store)));
    EndCount {
        link: consumer.link.0,
        takes: true,
        browses: matches!(consumer.source, Source::Browser { .. }),
        store,
        kind,
        named_object: object.map(|object| object.name.clone()),
        held: consumer.held(),
        first_held: consumer.first_held(),
        window: consumer.window(state.settings.max_window),
        prefetch: consumer.effective_prefetch(state.settings.max_window),
        selector: broker
            .clients
            .selector_of(key)
            .map(|text| text[..text.floor_char_boundary(SELECTOR_BYTES)].into()),
        topics: object.map(|object| object.shown_filters(state)).unwrap_or_default().into(),
        topics_omitted: object.map_or(0, |object| object.omitted_filters(state)),
    }
}

fn name_and_kind(broker: &Broker, store: Option<StoreKey>) -> (Option<Arc<str>>, Option<StoreKind>) {
    let Some(store) = store.and_then(|key| broker.storage.state.stores.peek(key)) else {
        return (None, None);
    };
    let kind = if store.is_queue() { StoreKind::Queue } else { StoreKind::Channel };
    (Some(Arc::clone(&store.name)), Some(kind))
}

/// Closes a client's connection. What it held goes to others.
pub(super) fn close_client(broker: &mut Broker, number: u64, by: &str) -> Result<Response, Refusal> {
    let conn = ConnId(number);
    if let Some(link) = broker.storage.state.federation.link_name(conn) {
        let text = format!("this connection belongs to link '{link}': stop the link instead");
        return Err(Refusal::new(Code::IllegalState, link.to_owned(), text));
    }
    let Some(client) = broker.clients.conns.get(&conn).map(|conn| conn.client.id.clone()) else {
        let text = format!("there is no connection {number}: the client may have disconnected");
        return Err(Refusal::new(Code::ClientNotFound, number.to_string(), text));
    };
    let text = format!("{by} closed this connection");
    let refusal = Refusal::new(Code::ClosedByOperator, client, text);
    // Operators close consumers that hang on a message, so this counts as a failed attempt.
    broker.storage.work.emit(Step(0), Effect::HangUp { conn, refusal });
    Ok(Response::Done)
}
