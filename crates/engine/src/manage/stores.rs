//! Channels and queues for operators (DEL-4, FWD-3).

use crate::admin::{Response, Selection, StoreKind, StoreView};
use crate::broker::Broker;
use crate::client::consume::parse_selector;
use crate::manage::{compare, definitions, views};
use crate::scheduler::Task;
use crate::state::State;
use crate::state::apply::first_id;
use crate::state::inherit::without_inheritance;
use crate::store::Store;
use crate::{definition, federation, manage};
use postroad_model::definition::Noun;
use postroad_model::fields::Settings;
use postroad_model::id::{EventId, JobKey, JoinKey, StoreKey};
use postroad_model::name::{check_channel_name, check_queue_name, normalise_channel_name};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{ChannelSettings, QueueSettings};
use postroad_model::suggest::{did_you_mean, nearest_in};
use postroad_record::{MadeBy, Record, StoreDefinition, Work};
use std::ops::Bound;

pub(super) fn put_channel(
    broker: &mut Broker,
    name: &str,
    settings: ChannelSettings,
    made_by: MadeBy,
) -> Result<Response, Refusal> {
    let name = normalise_channel_name(name);
    check_channel(&name, &settings)?;
    let key = broker.storage.state.channels.get(name.as_str()).copied();
    let was_topic = federation::is_network_topic(&broker.storage.state, &name);
    let exchange = federation::Exchange::of(&broker.storage.state, &name);
    let mut response = put_store(broker, key, &name, StoreDefinition::Channel(settings), made_by)?;
    if key.is_none() {
        super::bridges::subscribe_all(broker);
    }
    if let Response::Store(view) = &mut response {
        view.warnings.extend(federation::closed_channel_warning(broker.state(), &name).filter(|_| was_topic));
        view.warnings.extend(exchange.warnings(broker.state(), &name));
    }
    Ok(response)
}

fn check_channel(name: &str, settings: &ChannelSettings) -> Result<(), Refusal> {
    check_channel_name(name)?;
    settings.check(name)?;
    check_dead_event_store(name, settings.dead_event_store.as_deref())
}

/// An operator's queue. With `force` also beside a channel of that name, whose clients then reach the queue.
pub(super) fn put_queue_asked(
    broker: &mut Broker,
    name: &str,
    settings: QueueSettings,
    force: bool,
) -> Result<Response, Refusal> {
    let name = broker.storage.state.queue_meant(name);
    if !force {
        views::check_diverts_nobody(&broker.storage.state, name)?;
    }
    put_queue(broker, name, settings, MadeBy::Operator)
}

pub(super) fn put_queue(
    broker: &mut Broker,
    name: &str,
    settings: QueueSettings,
    made_by: MadeBy,
) -> Result<Response, Refusal> {
    check_queue(name, &settings)?;
    let key = broker.storage.state.queues.get(name).copied();
    if key.is_none() {
        definitions::check_name_is_free(&broker.storage.state, name, None)?;
    }
    put_store(broker, key, name, StoreDefinition::Queue(settings), made_by)
}

fn check_queue(name: &str, settings: &QueueSettings) -> Result<(), Refusal> {
    check_queue_name(name)?;
    settings.check(name)?;
    check_dead_event_store(name, settings.dead_event_store.as_deref())?;
    if settings.trigger.as_ref().is_some_and(|it| it.initiation_queue.as_deref() == Some(name)) {
        let text = format!("'{name}' can't be its own initiation queue: specify a different queue");
        return Err(Refusal::new(Code::BadValue, name, text));
    }
    Ok(())
}

/// Refuses a definition that an existing store can't take.
pub(super) fn check_definition(store: &Store, wanted: &StoreDefinition) -> Result<(), Refusal> {
    match wanted {
        StoreDefinition::Channel(settings) => check_channel(&store.name, settings)?,
        StoreDefinition::Queue(settings) | StoreDefinition::Backlog { settings, .. } => {
            check_queue(&store.name, settings)?;
        }
    }
    check_alteration(store, wanted)
}

pub(super) fn check_alteration(store: &Store, wanted: &StoreDefinition) -> Result<(), Refusal> {
    let (name, first) = (&*store.name, first_id(&store.definition()));
    if first != first_id(wanted) && store.last_id() + 1 != first {
        let text = format!("can't change first_event_id of '{name}' after the first event is stored");
        return Err(Refusal::new(Code::BadValue, name, text));
    }
    check_stays_transmission(store, wanted)?;
    check_begin(store, first, first_id(wanted))
}

fn put_store(
    broker: &mut Broker,
    key: Option<StoreKey>,
    name: &str,
    definition: StoreDefinition,
    made_by: MadeBy,
) -> Result<Response, Refusal> {
    let Some(key) = key else {
        broker.storage.state.check_disk(name)?;
        let key = broker.storage.create_store(name, definition, made_by, true);
        crate::trigger::settings_changed(&mut broker.storage, key);
        return store_response(broker, key, true);
    };
    let store = &broker.storage.state.stores[key];
    let (held, definition) =
        (store.definition(), broker.storage.state.resolver().altered_store(store, definition));
    check_alteration(store, &definition)?;
    // An operator who changes a setting does not take the thing away from the file.
    let stays = store.made_by == MadeBy::Configuration && made_by == MadeBy::Operator;
    let made_by = if stays { store.made_by } else { made_by };
    if stays && without_inheritance(held.clone()) != without_inheritance(definition.clone()) {
        definition::check_changeable(&broker.storage.state, noun_of(store), name)?;
    }
    if held != definition || store.made_by != made_by {
        broker.storage.protect_outlets(key);
        broker.storage.record(Record::StoreAltered { store: key, definition, made_by }, true);
        reconsider(broker, key);
    }
    let response = store_response(broker, key, false);
    // The queue may end with its last consumer.
    broker.end_waits_if_paused(key);
    response
}

/// New settings of a store act at once on what waits for it.
pub(super) fn reconsider(broker: &mut Broker, key: StoreKey) {
    broker.storage.room_in(key);
    if broker.storage.state.stores[key].queue().is_some_and(|queue| queue.settings.paused) {
        broker.take_back_credit(key);
    }
    broker.storage.work.schedule(Task::Release(key));
    federation::on_store_altered(&mut broker.storage, key);
    let is_queue = broker.storage.state.store(key).is_some_and(Store::is_queue);
    if is_queue {
        broker.storage.state.stores[key].expect_queue_mut().offer_all_again();
        crate::trigger::settings_changed(&mut broker.storage, key);
    }
    broker.storage.work.schedule(if is_queue { Task::Dispatch(key) } else { Task::Trim(key) });
    broker.storage.reread_expiring(key);
    broker.storage.work.schedule(Task::Expire(key));
    broker.storage.work.schedule(Task::Evict(key));
}

pub(super) fn show_store(broker: &Broker, kind: StoreKind, name: &str) -> Result<Response, Refusal> {
    store_response(broker, store_key(&broker.storage.state, kind, name)?, false)
}

fn store_response(broker: &Broker, key: StoreKey, created: bool) -> Result<Response, Refusal> {
    let store = broker.storage.state.store(key).ok_or_else(|| gone("store"))?;
    let differs = compare::differences_of(&broker.storage.state, noun_of(store), &store.name);
    Ok(Response::Store(Box::new(StoreView { differs, ..views::store_view(broker, store, created) })))
}

pub(super) fn list_stores(broker: &Broker, kind: StoreKind, after: Option<&str>, limit: usize) -> Response {
    let names = match kind {
        StoreKind::Queue => &broker.storage.state.queues,
        StoreKind::Channel => &broker.storage.state.channels,
    };
    let wanted = names.range::<str, _>((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
    let stores = wanted
        .filter_map(|(_, &key)| broker.storage.state.store(key))
        .filter(|store| !manage::is_temporary(store));
    Response::Stores { items: views::store_views(broker, &stores.take(limit).collect::<Vec<_>>()) }
}

pub(super) fn delete_store(
    broker: &mut Broker,
    kind: StoreKind,
    name: &str,
    cascade: bool,
    force: bool,
    discard: bool,
) -> Result<Response, Refusal> {
    let key = store_key(&broker.storage.state, kind, name)?;
    let joins = joins_at(&broker.storage.state, key);
    let store = &broker.storage.state.stores[key];
    if !cascade {
        check_unused(&broker.storage.state, store, &joins, if force { 0 } else { store.consumers.len() })?;
    }
    let name = store.name.to_string();
    definition::check_changeable(&broker.storage.state, noun_of(store), &name)?;
    for join in joins.iter().filter_map(|join| broker.storage.state.joins.get(join)) {
        definition::check_changeable(&broker.storage.state, Noun::Join, &join.name)?;
    }
    if !discard {
        manage::plan::check_store_loss(&broker.storage.state, key, &joins)?;
    }
    super::deleted::delete(broker, key, joins);
    Ok(Response::Deleted { name })
}

/// Refuses to delete a store that has these joins, or so many consumers.
pub(super) fn check_unused(
    state: &State,
    store: &Store,
    joins: &[JoinKey],
    consumers: usize,
) -> Result<(), Refusal> {
    let name = &*store.name;
    let defined = joins.iter().map(|join| &state.joins[join]).filter(|join| join.interested.is_none());
    let names: Vec<&str> = defined.map(|join| join.name.as_str()).collect();
    let text = if !names.is_empty() {
        format!(
            "'{name}' is used by joins ({}): delete them first, or use the cascade option",
            names.join(", ")
        )
    } else if consumers > 0 {
        let ending = if consumers == 1 { "" } else { "s" };
        format!("'{name}' has {consumers} consumer{ending}: stop them first, or use the force option")
    } else {
        return Ok(());
    };
    Err(Refusal::new(if store.is_queue() { Code::QueueInUse } else { Code::ChannelInUse }, name, text))
}

/// Removes events that are there now; what a queue's consumers hold stays. The answer comes when it is done.
pub(super) fn purge_store(
    broker: &mut Broker,
    reply: u64,
    kind: StoreKind,
    name: &str,
    selection: Selection,
) -> Result<Option<Response>, Refusal> {
    let key = store_key(&broker.storage.state, kind, name)?;
    parse_selector(selection.filter.as_deref())?;
    let store = &broker.storage.state.stores[key];
    let (from, to) = selection_range(&selection, &store.name)?;
    let filter = selection.filter.filter(|text| !text.trim().is_empty());
    // Scheduled messages have no event id yet, and can't be chosen by their content.
    let whole = selection.from.is_none() && selection.to.is_none() && filter.is_none();
    let scheduled = if whole { store.schedule.last_number() } else { 0 };
    let (to, durable) = (to.min(store.last_id()), !store.in_memory);
    let repeats =
        |join: &&JoinKey| broker.storage.state.joins.get(join).is_some_and(|j| j.settings.propagate_purge);
    let joins = store.joins_out.iter().filter(repeats).copied().collect();
    // The events keep their ids in the queues of shared objects.
    let on_channel = broker.storage.state.objects.values().filter(|object| object.store == key);
    let shared: Vec<StoreKey> = on_channel
        .filter_map(|object| broker.storage.state.object_index.backlogs.get(&object.key))
        .copied()
        .collect();
    for store in shared {
        let durable = broker.storage.state.store(store).is_some_and(|store| !store.in_memory);
        let (job, filter) = (JobKey(broker.storage.state.next_job), filter.clone());
        let work = Work::Purge { store, from, to, filter, joins: Vec::new() };
        broker.storage.record(Record::JobStarted { job, work }, durable);
    }
    broker.begin_purge(reply, Work::Purge { store: key, from, to, filter, joins }, durable, scheduled)
}

pub(super) fn store_key(state: &State, kind: StoreKind, name: &str) -> Result<StoreKey, Refusal> {
    let found = match kind {
        StoreKind::Queue => state.queues.get(state.queue_meant(name)),
        StoreKind::Channel => state.channels.get(normalise_channel_name(name).as_str()),
    };
    found.copied().ok_or_else(|| {
        let (code, kind, names) = match kind {
            StoreKind::Queue => (Code::UnknownQueue, "queue", &state.queues),
            StoreKind::Channel => (Code::ChannelNotFound, "channel", &state.channels),
        };
        let hint = did_you_mean(nearest_in(names, name));
        Refusal::new(
            code,
            name,
            format!("there is no {kind} '{name}' on broker {}{hint}", state.settings.name),
        )
    })
}

/// The joins that read from a store or write to it.
pub(super) fn joins_at(state: &State, key: StoreKey) -> Vec<JoinKey> {
    let store = &state.stores[key];
    let writes = |join: &JoinKey| state.find_destination(&state.joins[join].settings) == Some(key);
    let mut joins: Vec<JoinKey> = state.join_index.naming(&store.name).filter(writes).collect();
    joins.extend(store.joins_out.iter().chain(&store.archives_out));
    joins.sort_unstable();
    joins.dedup();
    joins
}

/// First and last id of a selection.
pub(super) fn selection_range(selection: &Selection, name: &str) -> Result<(EventId, EventId), Refusal> {
    let (from, to) = (selection.from.unwrap_or(0), selection.to.unwrap_or(EventId::MAX - 1));
    if from > to {
        let text = format!("invalid range {from}..{to}: the start is after the end");
        return Err(Refusal::new(Code::IllegalState, name, text));
    }
    Ok((from, to.min(EventId::MAX - 1)))
}

pub(super) fn check_dead_event_store(name: &str, dead_event_store: Option<&str>) -> Result<(), Refusal> {
    if dead_event_store == Some(name) {
        let text = format!("'{name}' can't be its own dead event store: specify a different store");
        return Err(Refusal::new(Code::DesSelf, name, text));
    }
    Ok(())
}

/// The messages that are deleted with a store.
pub(super) fn held_by(state: &State, store: &Store) -> u64 {
    // Shared objects have queues of their own.
    let readers = store.channel().into_iter().flat_map(|channel| &channel.readers.all);
    let shared = readers
        .filter_map(|reader| state.readers[*reader].backlog)
        .map(|queue| state.stores[queue].log.len());
    let own = store.log.len() + store.spool.len() as u64;
    shared.fold(own.max(store.arrivals.len() as u64), u64::max) + store.schedule.len()
}

/// The kind of a store.
pub(super) const fn noun_of(store: &Store) -> Noun {
    if store.is_queue() { Noun::Queue } else { Noun::Channel }
}

/// Refuses to make an ordinary queue of a transmission queue with messages: no link would take them.
fn check_stays_transmission(store: &Store, definition: &StoreDefinition) -> Result<(), Refusal> {
    let stays = matches!(definition, StoreDefinition::Queue(settings) if settings.transmission);
    let (name, messages) = (&store.name, store.log.len());
    if stays || !store.is_transmission() || messages == 0 {
        return Ok(());
    }
    let text = format!(
        "'{name}' must remain a transmission queue until it is empty: it contains {messages} messages for other brokers"
    );
    Err(Refusal::new(Code::IllegalState, name.to_string(), text))
}

/// Refuses ids below those from which its readers were told to begin: they would not see the events of these ids.
fn check_begin(store: &Store, held: EventId, new: EventId) -> Result<(), Refusal> {
    let readers = store.channel().map_or(0, |channel| channel.readers.all.len());
    if new >= held || readers == 0 {
        return Ok(());
    }
    let name = &store.name;
    let text = format!(
        "first_event_id of '{name}' can't be lowered below {held}, the start position of {readers} subscriptions, named objects or \
         joins. Close or delete them, and recreate them after the change"
    );
    Err(Refusal::new(Code::BadValue, name.to_string(), text))
}

fn gone(name: &str) -> Refusal {
    Refusal::new(Code::IllegalState, name, format!("'{name}' was deleted"))
}
