//! Which broker puts a publication into the queue of a subscription: the one where it enters the network.
//!
//! An *outsider* has no part in the subscription: it lacks the setting, or lies behind a link that stops some
//! of the topics. Its publications come as ever to the subscription's home, which alone asks for them. Publications of the other brokers
//! come there too, so these have [markers](super::fill_markers).
//!
//! A leaf knows a subscription only for a while, so it is an outsider unless it has made it. The two ways have no common order, and no
//! broker knows when its last publication was consumed. So each keeps its way as long as the subscription lasts, whatever its role is.
//! The same holds for any outsider that may have published before it takes part.

use crate::broker::Broker;
use crate::channel::named_object::Object;
use crate::channel::reader::Position;
use crate::federation::publication::subscription;
use crate::federation::publication::subscription::fill_markers::Marks;
use crate::federation::publication::subscription::follow;
use crate::federation::publication::subscription::follow::Heard;
use crate::federation::publication::subscription::register;
use crate::federation::publication::subscription::register::{Life, Register};
use crate::federation::publication::subscription::{published, watch};
use crate::state::State;
use crate::storage::Storage;
use crate::subscription::identity::SubscriptionId;
use crate::topic::settings::{self, before_wildcards};
use postroad_model::id::{BrokerId, EventId, ObjectKey, StoreKey, StoreUid, WallMs};
use postroad_record::{FilterOptions, Owner, Record, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Stores that this broker has started as a leaf, or has ceased to be one.
pub(crate) fn note_role(storage: &mut Storage, started: WallMs) {
    let (state, before) = (&storage.state, storage.state.federation.publications.shared.leaf_until);
    let until = if state.federation.is_leaf() { WallMs::MAX } else { started };
    if state.federation.is_leaf() != (before == WallMs::MAX) {
        storage.record(Record::LeafUntil { until }, true);
    }
}

/// A definition that replaces `before`, with this broker's part in it. A former leaf may have published to any subscription of its
/// time without knowing it.
pub(super) fn with_part(state: &State, before: Option<&Register>, register: &Register) -> Register {
    let until = state.federation.publications.shared.leaf_until;
    let was_leaf = state.federation.is_leaf() || (until != 0 && register.line.max(register.after) <= until);
    let before = before.filter(|before| before.life != Life::Ended && before.queue() == register.queue());
    let (is_via_home, begins) = match (register.life, before) {
        (Life::Ended, _) => (false, Vec::new()),
        (Life::Filling, _) => (false, register.begins.clone()),
        (_, Some(before)) => (before.is_via_home, before.begins.clone()),
        (_, None) => (
            was_leaf || was_outsider(state, register),
            unforwarded(state, &state.federation.publications.local.inward(&register.filter)),
        ),
    };
    let is_via_home = is_via_home && register.home != BrokerId(state.broker_id);
    Register { is_via_home, begins, ..register.clone() }
}

/// Whether this broker may have published to a subscription through its home, so that its own queue would overtake that one.
fn was_outsider(state: &State, register: &Register) -> bool {
    let filter = state.federation.publications.local.inward(&register.filter);
    let since = state.federation.publications.shared.skipped.since(register);
    let was_outsider = register.life != Life::Volatile
        && since.is_some_and(|since| published::has_matched(state, &filter, since));
    if was_outsider && register.home != BrokerId(state.broker_id) {
        tracing::info!(
            subscription = %register.name, %filter,
            "routing publications through the broker that hosts the network subscription, to preserve their order"
        );
    }
    was_outsider
}

/// Whether this broker is the entry broker of a publication.
pub(super) fn enters_here(event: &StoredEvent) -> bool {
    entry_broker(event).is_none() || event.destination().is_some()
}

/// The channels of a filter, and `$topics`, whose joins have events to forward; each with the id of its next event.
fn unforwarded(state: &State, filter: &str) -> Vec<(StoreUid, EventId)> {
    let behind = state.joins.values().filter(|join| state.readers[join.reader].position != Position::Tail);
    let sources: BTreeSet<StoreKey> = behind.map(|join| join.source).collect();
    let sources = sources.into_iter().filter_map(|key| state.store(key)).filter(|store| !store.is_queue());
    let matching = sources.filter(|store| store.is_hidden || postroad_topics::matches(filter, &store.name));
    matching.map(|store| (store.uid, store.next_id)).collect()
}

pub(super) fn entry_broker(event: &StoredEvent) -> Option<BrokerId> {
    event.extra.as_ref()?.transit.as_ref()?.path.first().copied()
}

/// Whether a subscription with no-local leaves out a publication, because it is the subscriber's own.
pub(super) fn is_own(state: &State, object: &Object, event: &StoredEvent) -> bool {
    let publisher = event.extra.as_ref().and_then(|extra| extra.client_id());
    publisher.is_some() && publisher == state.readers[object.reader].no_local.as_deref()
}

/// Whether an object leaves a publication out: another broker puts it into the queue, or nobody waits for it.
pub(crate) fn is_filled_elsewhere(state: &State, object: &Object, event: &StoredEvent) -> bool {
    let extra = event.extra.as_deref().filter(|_| !state.federation.publications.shared.is_empty());
    let Some((extra, topic)) = extra.and_then(|extra| Some((extra, extra.topic.as_deref()?))) else {
        return false;
    };
    let marks =
        Marks { name: &state.federation.publications.local.outward(topic), provenance: &extra.provenance };
    let Some(register) = subscription::network_subscription_of(state, object) else {
        let id = entry_broker(event).and_then(|_| filling_id(state, object));
        return id.is_some_and(|id| {
            marks.has(&id) || state.federation.publications.shared.yielded.contains(id.as_str())
        });
    };
    // MQTT keeps nothing of QoS 0 for a client that is away. Routes to other brokers count as consumers.
    let is_away = || {
        subscription::network_queue_of(state, object).is_none_or(|it| state.stores[it].consumers.is_empty())
    };
    if register.is_of_session() && !event.durable && is_away() && !is_consumed_beyond_leaf(state, object) {
        return true;
    }
    if entry_broker(event)
        .and(client_id(object))
        .is_some_and(|id| marks.is_left_to(BrokerId(state.broker_id), id))
    {
        return false;
    }
    let goes_to_home = || !extra.is_local && settings::goes_abroad(state, topic);
    if register.is_via_home && goes_to_home() {
        return true;
    }
    entry_broker(event).zip(client_id(object)).is_some_and(|(entry, id)| {
        if register.home != BrokerId(state.broker_id) {
            return true;
        }
        // Only this leaf knows a provisional definition, so the mark for all subscriptions does not mean it.
        if register.is_provisional {
            return marks.has(id) || watch::may_have_other_home(state, register, extra);
        }
        marks.is_settled(id, register.home, || !is_outsider(state, entry, id))
    })
}

/// Whether this is a leaf, and another broker has a consumer. A leaf has no routes for an empty queue.
fn is_consumed_beyond_leaf(state: &State, object: &Object) -> bool {
    let network = state.federation.routing.network.as_ref().filter(|network| network.is_leaf());
    network
        .zip(client_id(object))
        .is_some_and(|(network, id)| network.subscriptions(id).any(|(_, it)| it.has_consumers))
}

/// The id of a client's subscription of the network.
pub(super) fn client_id(object: &Object) -> Option<&str> {
    register::id_in(&object.settings.topics.as_ref()?.to)
}

/// Whether a broker is known to have no part in a subscription.
fn is_outsider(state: &State, broker: BrokerId, id: &str) -> bool {
    state.federation.routing.network.as_ref().is_some_and(|network| {
        network.is_complete(broker) && network.subscriptions(id).all(|(holder, _)| holder != broker)
    })
}

/// The name that equal subscriptions into a queue have at all brokers, whatever their operators call them.
fn filling_name(state: &State, object: &Object) -> Option<String> {
    let topics = object.settings.topics.as_ref().filter(|_| object.owner == Owner::Native)?;
    // Queued programs have their subscriptions at one broker.
    let is_plain = topics.asks_peers() && topics.until == 0 && topics.correlation_id.is_empty();
    let (filter, selector) =
        (state.federation.publications.local.outward(&topics.filter), &object.settings.selector);
    let name = || format!("{}\n{filter}\n{}", topics.to, selector.as_deref().unwrap_or_default().trim());
    (is_plain && !topics.to.is_empty()).then(name)
}

pub(super) fn filling_id(state: &State, object: &Object) -> Option<String> {
    let id = register::id_of(&Owner::Native, &filling_name(state, object)?);
    state.federation.publications.shared.registers.contains_key(id.as_str()).then_some(id)
}

/// Gives each subscription into a queue a definition that says since when it belongs to the network.
pub(super) fn review_fillings(broker: &mut Broker) {
    let state = &broker.storage.state;
    let first = state.fanout.log.map(|log| SubscriptionId::new(log, &Owner::Native, ""));
    let natives = first.iter().flat_map(|first| {
        state.object_index.by_name.range(first..).take_while(|(name, _)| name.store == first.store)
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
            filter: state.federation.publications.local.outward_text(filter),
            selector: None,
            is_shared: true,
            user: String::new(),
            options: FilterOptions::default(),
            is_provisional: false,
            kept_until: 0,
            session_expiry: 0,
            is_via_home: false,
            begins: vec![(state.stores[object.store].uid, object.begin)],
        };
        subscription::is_of_network(state, before_wildcards(filter)).then(|| (register.id(), register))
    };
    let mut wanted: BTreeMap<String, Register> = natives.filter_map(|(_, key)| register_for(key)).collect();
    let held =
        state.federation.publications.shared.registers.iter().filter(|(_, held)| held.life == Life::Filling);
    let over: Vec<Arc<str>> =
        held.map(|(id, _)| id).filter(|id| wanted.remove(&***id).is_none()).cloned().collect();
    for id in over {
        broker.storage.state.federation.publications.shared.yielded.remove(&id);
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
        true => state.federation.publications.shared.yielded.insert(Arc::clone(id)),
        false => state.federation.publications.shared.yielded.remove(id),
    };
}
