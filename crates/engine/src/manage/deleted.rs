//! Operators' requests for deleted stores: delete, list, restore and forget (UND-1). `store::deleted` keeps them meanwhile.

use super::kept_readers;
use super::stores::noun_of;
use crate::admin::{DeletedRequest, DeletedView, Response, StoreKind};
use crate::broker::Broker;
use crate::engine::Engine;
use crate::federation;
use crate::manage::{definitions, views};
use crate::scheduler::Task;
use crate::state::State;
use crate::state::inherit::without_inheritance;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::deleted::{find, forget, kept};
use postroad_model::id::{JobKey, JoinKey, StoreKey, WallMs};
use postroad_model::name::{check_channel_name, check_queue_name, normalise_channel_name};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::Retention;
use postroad_record::{MadeBy, Record, StoreDefinition, Work};

/// Stores that are kept at most. One more ends the oldest.
const MOST: usize = 64;

/// Deletes a store for an operator, with the joins from it and to it. One with messages is kept.
pub(super) fn delete(broker: &mut Broker, key: StoreKey, joins: Vec<JoinKey>) {
    let state = &broker.storage.state;
    let (store, time) = (&state.stores[key], state.settings.keep_deleted);
    // The neighbour may have messages of a transmission queue, and forgets their numbers with the flow.
    let is_plain = !store.in_memory && !store.is_transmission() && store.role().is_ordinary();
    let shared = state.object_index.backlogs.values().filter_map(|&queue| state.stores.if_awake(queue));
    let mut shared = shared.filter(|queue| !queue.in_memory && state.source_of(queue).key == key);
    let has_messages =
        store.log.len() + store.schedule.len() > 0 || shared.any(|queue| !queue.log.is_empty());
    let is_kept = time > 0 && is_plain && has_messages && !state.runtime.disk.is_full;
    if is_kept {
        kept_readers::keep(broker, key, &joins);
    }
    let store = &broker.storage.state.stores[key];
    if let Some(channel) = (!store.is_queue()).then(|| store.name.clone()) {
        broker.storage.keep_denied_topics(&channel);
    }
    joins.into_iter().for_each(|join| broker.end_join(join));
    if !is_kept {
        return broker.delete_store_now(key);
    }
    broker.isolate_store(key);
    let storage = &mut broker.storage;
    let kept: Vec<_> = kept(&storage.state).map(|(job, store, _)| (job, store.key)).collect();
    if kept.len() >= MOST {
        forget(storage, kept[0], "the limit of restorable deleted queues and channels was reached");
    }
    let work = Work::Keep { store: key, until: storage.state.now.wall.saturating_add(time) };
    storage.record(Record::JobStarted { job: JobKey(storage.state.next_job), work }, true);
}

pub(super) fn answer(engine: &mut Engine, request: DeletedRequest) -> Result<Response, Refusal> {
    match request {
        DeletedRequest::List => Ok(Response::Kept { items: kept(engine.state()).map(view).collect() }),
        DeletedRequest::Forget { number } => {
            let store = find(engine.state(), number)?;
            let (key, name) = (store.key, store.name.to_string());
            forget(engine.storage(), (JobKey(number), key), "requested by an operator");
            Ok(Response::Deleted { name })
        }
        DeletedRequest::Undelete { number, name } => {
            let store = find(engine.state(), number)?;
            let (key, name) = (store.key, free_name(engine.state(), store, name.as_deref())?);
            let warnings = undelete(engine.storage(), key, name);
            let mut view = views::store_view(&engine.broker, &engine.state().stores[key], true);
            view.warnings.extend(warnings);
            Ok(Response::Store(Box::new(view)))
        }
    }
}

fn view((job, store, until): (JobKey, &Store, WallMs)) -> DeletedView {
    let kind = if store.is_queue() { StoreKind::Queue } else { StoreKind::Channel };
    let messages = store.log.len() + store.schedule.len();
    DeletedView { number: job.0, kind, name: store.name.clone(), messages, bytes: store.bytes, until }
}

/// The name under which a store comes back, if nothing else has it.
fn free_name(state: &State, store: &Store, wanted: Option<&str>) -> Result<String, Refusal> {
    let mut name = wanted.unwrap_or(&store.name).to_owned();
    let names = if store.is_queue() {
        check_queue_name(&name)?;
        definitions::check_name_is_free(state, &name, None)?;
        views::check_diverts_nobody(state, &name)?;
        &state.queues
    } else {
        name = normalise_channel_name(&name);
        check_channel_name(&name)?;
        &state.channels
    };
    super::stores::check_dead_event_store(&name, store.dead_event_store())?;
    if names.contains_key(name.as_str()) {
        let text = format!(
            "{} already exists: restore the deleted one under a different name",
            noun_of(store).named(&name)
        );
        return Err(Refusal::new(Code::NameTaken, name, text));
    }
    Ok(name)
}

/// Brings a store back, with a warning for each thing that is not as it was.
fn undelete(storage: &mut Storage, key: StoreKey, name: String) -> Vec<String> {
    let store = &storage.state.stores[key];
    let (mut definition, is_renamed) = (store.definition(), *store.name != name);
    let is_files = store.made_by == MadeBy::Configuration && !is_renamed;
    let made_by = if is_files { MadeBy::Configuration } else { MadeBy::Operator };
    storage.record(Record::StoreUndeleted { store: key, name }, true);
    crate::trigger::settings_changed(storage, key);
    crate::topic::virtual_topic::review::note_store(storage, key);
    let mut warnings = kept_readers::restore(storage, key, is_renamed);
    let is_unread = storage.state.stores[key].channel().is_some_and(|channel| channel.readers.all.is_empty());
    if let StoreDefinition::Channel(settings) = &mut definition
        && settings.retention == Retention::Interest
        && (is_unread || !warnings.is_empty())
    {
        settings.retention = Retention::Log;
        let text = "retention was set to 'log', so that the restored events are not removed at once. Recreate the subscriptions or \
                    joins, then set retention to 'interest'";
        warnings.push(text.to_owned());
    }
    let (state, store) = (&storage.state, &storage.state.stores[key]);
    let mut inheriting = state.resolver().altered_store(store, without_inheritance(definition.clone()));
    if super::discards::discarded(state, store, &inheriting).is_some_and(|it| it.messages > 0) {
        let text = "the inherited settings were restored as explicit settings, because the current policies or defaults would discard \
             messages";
        warnings.push(text.to_owned());
        inheriting = state.resolver().pinned(store, definition, &inheriting);
    }
    storage.record(Record::StoreAltered { store: key, definition: inheriting, made_by }, true);
    federation::on_store_created(storage, key);
    storage.join_destination_appeared();
    wake(storage, key);
    warnings
}

/// Makes up for the timers that were dropped while a store was deleted. Tasks for the other kind of store do nothing.
pub(super) fn wake(storage: &mut Storage, key: StoreKey) {
    for task in
        [Task::Expire, Task::Due, Task::Undelay, Task::Dispatch, Task::FanOut, Task::Evict, Task::Unblock]
    {
        storage.work.schedule(task(key));
    }
}
