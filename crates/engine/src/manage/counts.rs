//! Figures of stores and clients in their shortest form, for the server's table of statistics; and the end of a client's connection.

use crate::admin::{ClientCount, CountRequest, Counts, EndCount, MAX_ENDS, Response, StoreCount, StoreKind};
use crate::broker::Broker;
use crate::client::Conn;
use crate::client::consumer::{Consumer, Source};
use crate::command::ConnId;
use crate::effect::{Effect, Step};
use crate::manage;
use crate::state::State;
use crate::store::{Kind, Store};
use postroad_model::id::StoreKey;
use postroad_model::login::user_name;
use postroad_model::refusal::{Code, Refusal};
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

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
        CountRequest::Clients { after, limit } => Counts::Clients(count_clients(broker, after, limit)),
    })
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
    let links: BTreeSet<ConnId> =
        broker.storage.state.links.table.values().filter_map(|link| link.conn).collect();
    let conns = broker.clients.conns.range((from, Bound::Unbounded));
    let clients = conns.filter(|(id, _)| !links.contains(id)).take(limit);
    clients.map(|(id, conn)| count_client(broker, *id, conn)).collect()
}

fn count_client(broker: &Broker, id: ConnId, conn: &Conn) -> ClientCount {
    let clients = &broker.clients;
    let consumers = conn.consumers.iter().filter_map(|&key| clients.consumers.get(key));
    let producers = conn.producers.iter().filter_map(|&key| clients.producers.get(key));
    let taking = consumers.clone().map(|consumer| taking_end(broker, consumer));
    let sending = producers.clone().map(|producer| {
        let (store, kind) = name_and_kind(broker, producer.store());
        let (link, named_object, first_held) = (producer.link().0, None, None);
        EndCount {
            link,
            takes: false,
            browses: false,
            store,
            kind,
            named_object,
            held: 0,
            first_held,
            window: 0,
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

fn taking_end(broker: &Broker, consumer: &Consumer) -> EndCount {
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
    if let Some(link) = broker.storage.state.links.of_conn(conn) {
        let text = format!("this connection belongs to link '{}': stop the link instead", link.name);
        return Err(Refusal::new(Code::IllegalState, link.name.to_string(), text));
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
