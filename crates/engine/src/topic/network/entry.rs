//! Which broker puts a publication into the queue of a subscription: the one where it enters the network.
//!
//! An *outsider* has no part in the subscription: it lacks the setting, is of an earlier release, or lies behind a link that stops some
//! of the topics. Its publications come as ever to the subscription's home, which alone asks for them. Publications of the other brokers
//! come there too, so these have a mark in front of the stores that they have passed.
//!
//! A leaf knows a subscription only for a while. So that its publications keep one way, it is an outsider unless it is the home.

use crate::broker::Broker;
use crate::channel::named_object::{Object, ObjectName};
use crate::state::State;
use crate::topic::network;
use crate::topic::network::follow::{self, Heard};
use crate::topic::network::register::{self, Life, Register};
use crate::topic::settings::{self, before_wildcards};
use postroad_model::id::{BrokerId, ObjectKey, StoreUid};
use postroad_record::{FilterOptions, Owner, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Marks that one publication takes along. A path has room for 32 stores.
const MAX_MARKS: usize = 16;

/// The mark of a subscription. A blank id stands for all subscriptions of clients, where these are too many.
fn mark(state: &State, topic: &str, id: &str) -> StoreUid {
    register::hash_of(&["filled", &state.topics.abroad.outward(topic), id])
}

fn entry_broker(event: &StoredEvent) -> Option<BrokerId> {
    event.extra.as_ref()?.transit.as_ref()?.path.first().copied()
}

/// The marks for a publication that leaves its entry broker.
pub(crate) fn marks_for(state: &State, topic: &str, event: &StoredEvent) -> Vec<StoreUid> {
    if entry_broker(event).is_some() && event.destination().is_none() {
        return Vec::new();
    }
    let mut readers = Vec::new();
    state.fanout.filters.matches(topic, &mut readers);
    let objects = readers.iter().filter_map(|key| state.objects.get(&state.readers[*key].who.object()?));
    let objects: Vec<&Object> = objects.map(AsRef::as_ref).collect();
    let fillings: BTreeSet<String> = objects.iter().filter_map(|object| filling_id(state, object)).collect();
    let mut ids: Vec<&str> = fillings.iter().map(String::as_str).take(MAX_MARKS - 1).collect();
    if state.links.is_leaf() {
        let settled = objects.iter().filter(|object| is_settled_at_leaf(state, object, event));
        ids.extend(settled.filter_map(|object| client_id(object)).take(MAX_MARKS - ids.len()));
        return ids.into_iter().map(|id| mark(state, topic, id)).collect();
    }
    let of_clients: Vec<&str> =
        objects.iter().filter_map(|object| client_id(object)).take(MAX_MARKS + 1).collect();
    match ids.len() + of_clients.len() <= MAX_MARKS {
        true => ids.extend(of_clients),
        false => ids.push(""),
    }
    ids.into_iter().map(|id| mark(state, topic, id)).collect()
}

/// Whether another home must leave out a leaf's publication: it is the subscriber's own, or the leaf has put it into the queue.
fn is_settled_at_leaf(state: &State, object: &Object, event: &StoredEvent) -> bool {
    let publisher = event.extra.as_ref().and_then(|extra| extra.client_id());
    let is_own = publisher.is_some() && publisher == state.readers[object.reader].no_local.as_deref();
    is_own || network::register_of(state, object).is_some_and(|it| it.home == BrokerId(state.broker_id))
}

/// Whether an object leaves a publication out: another broker puts it into the queue, or nobody waits for it.
pub(crate) fn leaves_out(state: &State, object: &Object, event: &StoredEvent) -> bool {
    let extra = event.extra.as_deref().filter(|_| !state.topics.network.is_empty());
    let Some((extra, topic)) = extra.and_then(|extra| Some((extra, extra.topic.as_deref()?))) else {
        return false;
    };
    let has_mark = |id: &str| extra.path.contains(&mark(state, topic, id));
    let Some(register) = network::register_of(state, object) else {
        let id = entry_broker(event).and_then(|_| filling_id(state, object));
        return id.is_some_and(|id| has_mark(&id) || state.topics.network.yielded.contains(id.as_str()));
    };
    // MQTT keeps nothing of QoS 0 for a client that is away. Routes to other brokers count as consumers.
    let is_away = || network::queue_of(state, object).is_none_or(|it| state.stores[it].consumers.is_empty());
    if register.is_of_session() && !event.durable && is_away() && !is_consumed_beyond_leaf(state, object) {
        return true;
    }
    let goes_to_home = || !extra.is_local && settings::goes_abroad(state, topic);
    if state.links.is_leaf() && register.home != BrokerId(state.broker_id) && goes_to_home() {
        return true;
    }
    entry_broker(event).zip(client_id(object)).is_some_and(|(entry, id)| {
        register.home != BrokerId(state.broker_id)
            || has_mark(id)
            || (has_mark("") && !is_outsider(state, entry, id))
    })
}

/// Whether this is a leaf, and another broker has a consumer. A leaf has no routes for an empty queue.
fn is_consumed_beyond_leaf(state: &State, object: &Object) -> bool {
    let network = state.links.network.as_ref().filter(|network| network.is_leaf());
    network.zip(client_id(object)).is_some_and(|(network, id)| {
        network.wanting(&register::key_for(id)).iter().any(|holder| holder.wanted.consumers > 0)
    })
}

/// The id of a client's subscription of the network.
fn client_id(object: &Object) -> Option<&str> {
    register::id_in(&object.settings.topics.as_ref()?.to)
}

/// Whether a broker is known to have no part in a subscription.
fn is_outsider(state: &State, broker: BrokerId, id: &str) -> bool {
    state.links.network.as_ref().is_some_and(|network| {
        let holders = network.wanting(&register::key_for(id));
        network.is_complete(broker) && holders.iter().all(|holder| holder.broker != broker)
    })
}

/// The name that equal subscriptions into a queue have at all brokers, whatever their operators call them.
fn filling_name(state: &State, object: &Object) -> Option<String> {
    let topics = object.settings.topics.as_ref().filter(|_| object.owner == Owner::Native)?;
    // Queued programs have their subscriptions at one broker.
    let is_plain = topics.asks_peers() && topics.until == 0 && topics.correlation_id.is_empty();
    let (filter, selector) = (state.topics.abroad.outward(&topics.filter), &object.settings.selector);
    let name = || format!("{}\n{filter}\n{}", topics.to, selector.as_deref().unwrap_or_default().trim());
    (is_plain && !topics.to.is_empty()).then(name)
}

fn filling_id(state: &State, object: &Object) -> Option<String> {
    let id = register::id_of(&Owner::Native, &filling_name(state, object)?);
    state.topics.network.registers.contains_key(id.as_str()).then_some(id)
}

/// Gives each subscription into a queue a definition that says since when it belongs to the network.
pub(super) fn review_fillings(broker: &mut Broker) {
    let state = &broker.storage.state;
    let first = state.fanout.log.map(|log| ObjectName::new(log, &Owner::Native, ""));
    let natives = first.iter().flat_map(|first| {
        state.object_names.range(first..).take_while(|(name, _)| name.store == first.store)
    });
    let register_for = |key: &ObjectKey| {
        let object = &state.objects[key];
        let (name, filter) = (filling_name(state, object)?, &object.settings.topics.as_ref()?.filter);
        let register = Register {
            stamp: state.now.wall,
            life: Life::Filling,
            after: 0,
            line: 0,
            home: BrokerId(state.broker_id),
            owner: Owner::Native,
            name,
            filter: state.topics.abroad.outward_text(filter),
            selector: None,
            is_shared: true,
            user: String::new(),
            options: FilterOptions::default(),
            is_provisional: false,
        };
        network::is_of_network(state, before_wildcards(filter)).then(|| (register.id(), register))
    };
    let mut wanted: BTreeMap<String, Register> = natives.filter_map(|(_, key)| register_for(key)).collect();
    let held = state.topics.network.registers.iter().filter(|(_, held)| held.life == Life::Filling);
    let over: Vec<Arc<str>> =
        held.map(|(id, _)| id).filter(|id| wanted.remove(&***id).is_none()).cloned().collect();
    for id in over {
        broker.storage.state.topics.network.yielded.remove(&id);
        follow::set(broker, &id, None);
    }
    for (id, register) in wanted {
        follow::set(broker, &id, Some(&register));
        broker.storage.work.end_long_step();
    }
}

/// The oldest of equal subscriptions into a queue takes the publications of outsiders: these have kept them for it the longest.
pub(super) fn note_holders(state: &mut State, id: &Arc<str>, held: &Register, heard: &Heard) {
    match heard.registers.iter().any(|other| other < held) {
        true => state.topics.network.yielded.insert(Arc::clone(id)),
        false => state.topics.network.yielded.remove(id),
    };
}
