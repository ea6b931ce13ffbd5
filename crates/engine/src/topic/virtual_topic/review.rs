//! Keeps the queues of virtual topics, their subscriptions and their announcements in line with the rules (VT-1, VT-2, VT-6, VT-8).

use super::{PREFIX, address_of, by_consumer, rule_for, rules, settings_of, subscription_of};
use crate::broker::Broker;
use crate::client::{place, watch};
use crate::federation;
use crate::state::State;
use crate::storage::Storage;
use crate::subscription::identity::SubscriptionId;
use crate::topic::{deliver, settings};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::{Definition, Noun};
use postroad_model::dialect::virtual_topic;
use postroad_model::id::StoreKey;
use postroad_model::refusal::Refusal;
use postroad_model::settings::{NamedObjectSettings, TopicReader, VirtualRole};
use postroad_record::{MadeBy, Owner};
use postroad_resolver::Intent;
use std::sync::Arc;

/// A queue, its consumers or its sources have changed, here or at another broker. The review precedes the next command, so that no
/// publication comes in between.
pub(crate) fn note_name(storage: &mut Storage, queue: &Arc<str>) {
    let state = &mut storage.state;
    if !storage.work.replaying && (virtual_topic(queue).is_some() || rule_for(state, queue).is_some()) {
        state.topics.virtual_queues.due.insert(Arc::clone(queue));
        watch::wake(state);
    }
}

/// An operator's join or subscription into a queue was made, changed or deleted.
pub(crate) fn note_source(storage: &mut Storage, queue: Option<StoreKey>) {
    let Some(name) = queue.map(|key| Arc::clone(&storage.state.stores[key].name)) else { return };
    if rule_for(&storage.state, &name).is_some() || subscription_of(&storage.state, &name).is_some() {
        storage.state.topics.virtual_queues.due.insert(name);
        watch::wake(&mut storage.state);
    }
}

/// The same for a store, which may be no queue.
pub(crate) fn note_store(storage: &mut Storage, key: StoreKey) {
    if rules(&storage.state).is_empty() {
        return;
    }
    let name = storage.state.store(key).filter(|store| store.is_queue()).map(|it| Arc::clone(&it.name));
    name.iter().for_each(|name| note_name(storage, name));
}

/// The broker has started, or brokers have come or gone.
pub(crate) fn note_all(storage: &mut Storage) {
    let state = &storage.state;
    let first = state.fanout.log.map(|log| SubscriptionId::new(log, &Owner::Native, PREFIX));
    let objects = first.iter().flat_map(|first| state.object_index.by_name.range(first..));
    let filled = objects.map_while(|(_, key)| state.objects[key].name.strip_prefix(PREFIX));
    let mut due: Vec<Arc<str>> = filled.map(Arc::from).collect();
    if !rules(state).is_empty() {
        due.extend(state.queues.keys().filter(|queue| rule_for(state, queue).is_some()).cloned());
    }
    federation::queues_with_demand(state).iter().for_each(|queue| note_name(storage, queue));
    if !due.is_empty() {
        storage.state.topics.virtual_queues.due.extend(due);
        watch::wake(&mut storage.state);
    }
}

/// A second has passed.
pub(crate) fn tick(state: &mut State) {
    let pending = &mut state.topics.virtual_queues;
    if !pending.undecided.is_empty() {
        pending.due.append(&mut pending.undecided);
        watch::wake(state);
    }
}

/// Reviews the queues that are due.
pub(crate) fn review_due(broker: &mut Broker) {
    while let Some(queue) = broker.storage.state.topics.virtual_queues.due.pop_first() {
        if let Err(refusal) = review(broker, &queue) {
            tracing::warn!(%queue, error = %refusal, "a virtual topic queue is not receiving publications on this broker");
            let state = &mut broker.storage.state;
            if state.runtime.disk.is_full {
                state.topics.virtual_queues.undecided.insert(queue);
            }
        }
        broker.storage.work.end_long_step();
    }
}

fn review(broker: &mut Broker, name: &Arc<str>) -> Result<(), Refusal> {
    let Some(filter) = rule_for(broker.state(), name).map(|(_, filter)| filter) else {
        review_without_rule(broker, name);
        return Ok(());
    };
    let Some(role) = federation::review_virtual_queue(&mut broker.storage, name) else { return Ok(()) };
    settings::topics_to_subscribe(&broker.storage.state, &filter)?;
    let queue = provide_queue(&mut broker.storage, name)?;
    let state = &broker.storage.state;
    if role == VirtualRole::Dormant
        && state.stores[queue].taken() == 0
        && state.stores[queue].producers.is_empty()
    {
        broker.delete_store_now(queue);
    } else if is_filled_by_operator(state, queue, &filter) {
        subscription_of(state, name).into_iter().for_each(|object| deliver::end_filling(broker, object));
    } else {
        let to = address_of(name);
        subscribe(
            broker,
            name,
            TopicReader { filter, to, virtual_role: Some(role), ..TopicReader::default() },
        );
    }
    Ok(())
}

/// Ends a subscription whose rule is gone, or that an operator's join has replaced.
fn review_without_rule(broker: &mut Broker, name: &Arc<str>) {
    let state = &broker.storage.state;
    let Some(object) = subscription_of(state, name) else { return };
    let is_switched_off = virtual_topic(name).is_some() && !state.settings.has_virtual_topics;
    if settings_of(state, name).is_some_and(|held| held.virtual_role.is_some() || is_switched_off) {
        tracing::warn!(queue = %name, "a queue no longer receives publications: no virtual topic rule matches it");
        deliver::end_filling(broker, object);
    } else if by_consumer::is_replaced(broker, name) {
        deliver::end_filling(broker, object);
    }
}

/// The queue of this name. It is auto-created if that is allowed, and else made as for messages in transit.
fn provide_queue(storage: &mut Storage, name: &str) -> Result<StoreKey, Refusal> {
    if let Some(&queue) = storage.state.queues.get(name) {
        return Ok(queue);
    }
    let address = Address { kind: Some(Kind::Queue), name: name.to_owned(), ..Address::default() };
    if crate::client::place::check_exists(&storage.state, &address).is_err() {
        return Ok(storage.place(&address, Intent::Get)?.store);
    }
    federation::create_transit_queue(storage, name)
}

/// Whether a join or a defined subscription brings the topic into the queue already (VT-6).
pub(super) fn is_filled_by_operator(state: &State, queue: StoreKey, topic: &str) -> bool {
    let joins = state.channels.get(topic).into_iter().flat_map(|channel| &state.stores[*channel].joins_out);
    let mut joins = joins.filter_map(|join| state.joins.get(join));
    let defined = state.definitions.range((Noun::Subscription, String::new())..);
    let mut subscriptions = defined.map_while(|(_, defined)| match &defined.definition {
        Definition::Subscription(settings) => Some(settings),
        _ => None,
    });
    let is_queue = |to: &str| place::queue_at(state, to) == Some(queue);
    joins.any(|join| state.find_destination(&join.settings) == Some(queue))
        || subscriptions
            .any(|it| (it.topic == topic || postroad_topics::matches(&it.topic, topic)) && is_queue(&it.to))
}

/// Makes or changes the subscription of a queue. It goes on where the one before stands.
pub(super) fn subscribe(broker: &mut Broker, queue: &str, topics: TopicReader) {
    if settings_of(&broker.storage.state, queue) != Some(&topics) {
        let settings =
            NamedObjectSettings { topics: Some(Box::new(topics)), ..NamedObjectSettings::default() };
        deliver::replace_filling(broker, &format!("{PREFIX}{queue}"), settings, MadeBy::FirstUse);
    }
}
