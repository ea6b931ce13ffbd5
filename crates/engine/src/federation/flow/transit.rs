//! Transit queues, which a broker creates for messages that only pass through it (NET-410). The broker's defaults neither drop
//! their messages nor change their order.

use crate::access::Subject;
use crate::command::ConnId;
use crate::federation::flow::redelivery;
use crate::federation::peer::connection::Link;
use crate::federation::publication::subscription;
use crate::federation::publication::subscription::register;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::role::Role;
use postroad_model::definition::{DestinationKind, topics_of_queue};
use postroad_model::id::StoreKey;
use postroad_model::inherit::{Inheritance, outlet_topic};
use postroad_model::name::check_queue_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{Divert, QueueSettings, Reroute, StoreType};
use postroad_model::transit::QueueTraits;
use postroad_record::{MadeBy, Record, StoreDefinition};

/// The settings that a queue tells the brokers on its messages' way.
pub(super) fn traits_of(state: &State, store: &Store) -> QueueTraits {
    let queue = &store.expect_queue().settings;
    QueueTraits {
        is_persistent: queue.store_type == StoreType::Persistent,
        keeps_order: queue.exclusive || queue.forwarding.divert == Divert::Never,
        max_priority: Some(queue.max_priority),
        expiry_queue: queue.expiry_queue.clone(),
        redelivery: redelivery::told_by(state, store),
    }
}

fn settings_for(state: &State, traits: &QueueTraits) -> QueueSettings {
    let usual = &state.settings.defaults.queue;
    let is_persistent = traits.is_persistent || usual.store_type == StoreType::Persistent;
    let mut settings = QueueSettings {
        store_type: if is_persistent { StoreType::Persistent } else { StoreType::Mixed },
        max_priority: traits.max_priority.map_or(9, |priority| priority.min(9)),
        expiry_queue: traits.expiry_queue.clone(),
        // These protect the broker, or concern only its own clients.
        capacity: usual.capacity,
        max_bytes: usual.max_bytes,
        honour_capacity: true,
        max_message_size: usual.max_message_size,
        dedupe: usual.dedupe.clone(),
        publisher_dedupe: usual.publisher_dedupe,
        publisher_dedupe_window: usual.publisher_dedupe_window,
        expose_origin: usual.expose_origin,
        redelivery: usual.redelivery.clone(),
        forwarding: usual.forwarding.clone(),
        ..QueueSettings::default()
    };
    settings.forwarding.divert = if traits.keeps_order { Divert::Never } else { Divert::WhenFull };
    settings.forwarding.reroute = Reroute::Auto;
    settings
}

/// Whether this broker has no queue of this name for its own clients, and may have one for messages in transit. The channel that first
/// use has made for a topic is not in the way.
pub(crate) fn passes_through(state: &State, name: &str) -> bool {
    match state.queues.get(name) {
        Some(queue) => state.stores[*queue].made_by == MadeBy::Transit,
        None => state.is_free_for_queue(name) && Role::of(name).is_forwarded_on_demand(),
    }
}

/// Whether a neighbour may name this queue or topic for the dead letters of a queue.
pub(super) fn may_fill(state: &State, conn: ConnId, queue: &str, outlet: &str) -> bool {
    let (kind, subject, name) = match outlet_topic(outlet) {
        Some(topic) => (DestinationKind::Topic, Subject::Topic(topic.to_owned()), topic),
        None => (DestinationKind::Queue, Subject::Queue(outlet.to_owned()), outlet),
    };
    outlet != queue
        && check_queue_name(name).is_ok()
        && state.check_bringing(conn, &subject).is_ok()
        && state.filters_let_in(conn, kind, name)
}

/// The queue for the messages in transit that a neighbour brings.
pub(crate) fn queue_for(
    storage: &mut Storage,
    conn: ConnId,
    name: &str,
    traits: &QueueTraits,
) -> Result<StoreKey, Refusal> {
    let state = &storage.state;
    state.check_bringing(conn, &Subject::Queue(name.to_owned()))?;
    let traits = if state.federation.peers.of_conn(conn).is_some_and(Link::is_foreign) {
        // ActiveMQ tells nothing of its queue, and would apply its own policies to messages in transit.
        let own = state.resolver().rules.inherited::<QueueSettings>(name, &Inheritance::default()).settings;
        QueueTraits { max_priority: Some(own.max_priority), expiry_queue: own.expiry_queue, ..traits.clone() }
    } else {
        let expiry_queue = traits.expiry_queue.clone().filter(|outlet| may_fill(state, conn, name, outlet));
        QueueTraits { expiry_queue, ..traits.clone() }
    };
    let settings = settings_for(state, &traits);
    let Some(&store) = state.queues.get(name) else { return make(storage, name, settings) };
    let queue = &state.stores[store];
    let stored = &queue.expect_queue().settings;
    let (redelivery, inheritance) = (stored.redelivery.clone(), stored.inheritance.clone());
    let definition = StoreDefinition::Queue(QueueSettings { redelivery, inheritance, ..settings });
    let definition = state.resolver().altered_store(queue, definition);
    if queue.taken() == 0 && queue.definition() != definition {
        storage.record(Record::StoreAltered { store, definition, made_by: MadeBy::Transit }, true);
    }
    Ok(store)
}

/// A message expires in transit. Its expiry queue is shared like any other, so it may only pass through here as well.
pub(crate) fn create_expiry_queue(storage: &mut Storage, key: StoreKey) {
    let is_missing = |name: &&str| outlet_topic(name).is_none() && storage.state.is_free_for_queue(name);
    let name = storage.state.stores[key].expiry_queue().filter(is_missing);
    let Some(name) = name.map(str::to_owned) else { return };
    if let Err(refusal) = make(storage, &name, settings_for(&storage.state, &QueueTraits::default())) {
        tracing::debug!(%refusal, "failed to create an expiry queue: using the dead-letter queue instead");
    }
}

/// Makes such a queue for messages that this broker makes for others.
pub(crate) fn create_transit_queue(storage: &mut Storage, name: &str) -> Result<StoreKey, Refusal> {
    if !passes_through(&storage.state, name) {
        return Err(Refusal::new(
            Code::NameTaken,
            name,
            format!("the name '{name}' is already in use by another object on this broker"),
        ));
    }
    make(storage, name, settings_for(&storage.state, &QueueTraits::default()))
}

/// Makes such a queue. It goes when nothing uses it any more.
fn make(storage: &mut Storage, name: &str, settings: QueueSettings) -> Result<StoreKey, Refusal> {
    match topics_of_queue(name) {
        Some(_) => register::check_queue(name)?,
        None => check_queue_name(name)?,
    }
    if *name == *storage.state.settings.name
        || storage.state.federation.routing.named_brokers.contains_key(name)
    {
        let text =
            format!("the name '{name}' is reserved for the transmission queue to the broker of that name");
        return Err(Refusal::new(Code::NameTaken, name, text));
    }
    storage.state.check_disk(name)?;
    check_room(&storage.state, name)?;
    let queue = storage.create_store(name, StoreDefinition::Queue(settings), MadeBy::Transit, true);
    let now = storage.state.now.mono;
    storage.state.federation.routing.demand.note_in_transit(queue, now);
    subscription::note_queue(storage, queue);
    Ok(queue)
}

/// Refuses one more such queue than the limit. Its messages wait at the neighbour, which asks again.
fn check_room(state: &State, name: &str) -> Result<(), Refusal> {
    let (limit, broker) = (state.settings.max_transit_queues, &state.settings.name);
    if state.federation.routing.demand.transit_queues() < limit as usize {
        return Ok(());
    }
    let text = format!(
        "broker '{broker}' has reached the limit of {limit} transit queues: create the queue on that broker, or raise \
         [broker] max_transit_queues"
    );
    Err(Refusal::new(Code::LimitReached, name, text))
}
