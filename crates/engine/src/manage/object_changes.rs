//! Operators change named objects: settings, name, position, and whether consumers get their events.

use crate::admin::{ObjectChange, Response};
use crate::broker::Broker;
use crate::channel::backlog_count::Asked;
use crate::channel::fill::backlog_settings;
use crate::channel::named_object::Object;
use crate::client::consume::parse_selector;
use crate::client::start;
use crate::manage::objects;
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use crate::subscription::leftover::{detach_consumers, set_object};
use crate::{definition, federation};
use postroad_model::definition::Noun;
use postroad_model::fields::Settings;
use postroad_model::id::{EventId, ObjectKey, WallMs};
use postroad_model::name::check_object_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{NamedObjectSettings, ObjectType};
use postroad_record::{Owner, Record, StoreDefinition};

pub(super) fn change_object(
    broker: &mut Broker,
    reply: u64,
    channel: &str,
    owner: Option<String>,
    name: &str,
    change: ObjectChange,
) -> Result<Option<Response>, Refusal> {
    let is_native = owner.is_none();
    let key = objects::object_key(&broker.storage.state, channel, owner, name)?;
    let in_file = format!("{channel}::{name}");
    match &change {
        ObjectChange::Settings(_) | ObjectChange::Name(_) if !is_native => {
            let text =
                format!("'{name}' is owned by a client: only that client can change its settings or name");
            return Err(Refusal::new(Code::NotSupported, name, text));
        }
        ObjectChange::Settings(_) | ObjectChange::Name(_) => {
            definition::check_changeable(&broker.storage.state, Noun::NamedObject, &in_file)?;
        }
        ObjectChange::Enabled(_)
            if federation::network_subscription_of(
                &broker.storage.state,
                &broker.storage.state.objects[&key],
            )
            .is_some() =>
        {
            let text = format!(
                "'{name}' is a network subscription and can't be paused on one broker: detach its consumers instead"
            );
            return Err(Refusal::new(Code::NotSupported, name, text));
        }
        ObjectChange::Enabled(_) if is_native => {
            definition::check_switchable(&broker.storage.state, Noun::NamedObject, &in_file)?;
        }
        _ => {}
    }
    match change {
        ObjectChange::Settings(settings) => alter_object(broker, key, *settings)?,
        ObjectChange::Name(name) => rename_object(broker, key, name)?,
        ObjectChange::Enabled(enabled) => enable_object(broker, key, enabled),
        ObjectChange::Event(id) => seek_object(broker, key, id)?,
        ObjectChange::Time(time) => {
            let first = first_since(&broker.storage.state, key, time);
            seek_object(broker, key, first)?;
        }
        ObjectChange::Detached => detach_consumers(broker, key),
    }
    broker.backlog_count(reply, [key], Asked::One { created: false })
}

/// Gives a native object other settings. It keeps what it owes; another selector applies to later events (OP-4).
pub(super) fn alter_object(
    broker: &mut Broker,
    key: ObjectKey,
    settings: NamedObjectSettings,
) -> Result<(), Refusal> {
    let state = &broker.storage.state;
    let Some(object) = state.objects.get(&key) else { return Ok(()) };
    let (name, held, low) = (object.name.clone(), (*object.settings).clone(), object.low);
    settings.check(&name)?;
    parse_selector(settings.selector.as_deref())?;
    let mut wanted = NamedObjectSettings {
        start_event_id: held.start_event_id,
        topics: held.topics.clone(),
        earlier: held.earlier.clone(),
        ..settings
    };
    wanted = state.resolver().object(object.store, &object.owner, Some(&held), wanted);
    let relabelled = NamedObjectSettings { inheritance: wanted.inheritance.clone(), ..held.clone() };
    if wanted == (NamedObjectSettings { enabled: wanted.enabled, ..relabelled.clone() }) {
        if relabelled != held {
            broker
                .storage
                .record(Record::ObjectAltered { object: key, settings: relabelled }, held.persistent);
        }
        enable_object(broker, key, wanted.enabled);
        return Ok(());
    }
    if wanted.persistent != held.persistent || held.topics.is_some() {
        let text =
            format!("'persistent' can't be changed for named object '{name}': create a new object instead");
        return Err(Refusal::new(Code::NotSupported, name, text));
    }
    check_unused(state, object, "alter")?;
    if let Some(loss) =
        super::discards::of_subscription(state, object, &wanted).filter(|it| it.needs_confirmation)
    {
        let text = format!(
            "the limit would discard up to {} messages of '{name}': purge them first, or set it in a policy",
            loss.messages
        );
        return Err(Refusal::new(Code::WouldDiscard, name, text));
    }
    let last = state.store(object.store).map_or(0, Store::last_id);
    let before = held.selector.clone().or_else(|| object.bound.clone());
    let bound = object.bound.as_ref().filter(|_| wanted.binds_selectors());
    if wanted.selector.as_ref().or(bound) != before.as_ref() && low <= last {
        wanted.earlier.push((last, before));
    }
    let done = state.readers.get(object.reader).map_or_else(Vec::new, |reader| reader.done.iter().collect());
    refit_backlog(broker, key, &wanted)?;
    set_object(broker, key, name, wanted, low, done);
    Ok(())
}

/// A shared object needs a queue, with settings that follow its own; an exclusive one has none.
fn refit_backlog(broker: &mut Broker, key: ObjectKey, wanted: &NamedObjectSettings) -> Result<(), Refusal> {
    let Some(object) = broker.storage.state.objects.get(&key) else { return Ok(()) };
    let (name, store, low, made_by) = (object.name.clone(), object.store, object.low, object.made_by);
    let Some(queue) = broker.storage.state.backlog(key) else {
        if wanted.object_type != ObjectType::Exclusive {
            broker.storage.create_backlog(key, store, (&name, low, made_by), wanted);
        }
        return Ok(());
    };
    let (backlog, waiting) = (queue.key, queue.taken());
    if wanted.object_type != ObjectType::Exclusive {
        let first = queue.queue().map_or(1, |queue| queue.settings.first_event_id);
        let definition = StoreDefinition::Backlog { object: key, settings: backlog_settings(wanted, first) };
        let record = Record::StoreAltered { store: backlog, definition, made_by };
        broker.storage.record(record, wanted.persistent);
        return Ok(());
    }
    check_empty(&name, waiting)?;
    broker.delete_store_now(backlog);
    Ok(())
}

fn rename_object(broker: &mut Broker, key: ObjectKey, new: String) -> Result<(), Refusal> {
    check_object_name(&new)?;
    let state = &broker.storage.state;
    let Some(object) = state.objects.get(&key) else { return Ok(()) };
    if object.name == new {
        return Ok(());
    }
    if object.settings.topics.is_some() {
        let text =
            format!("subscription '{}' can't be renamed: define a new subscription instead", object.name);
        return Err(Refusal::new(Code::NotSupported, object.name.clone(), text));
    }
    if state.find_object(object.store, &Owner::Native, &new).is_some() {
        let text = format!("named object '{new}' already exists: use a different name");
        return Err(Refusal::new(Code::ObjectExists, new, text));
    }
    check_unused(state, object, "rename")?;
    let (settings, low) = ((*object.settings).clone(), object.low);
    let done = state.readers.get(object.reader).map_or_else(Vec::new, |reader| reader.done.iter().collect());
    set_object(broker, key, new, settings, low, done);
    Ok(())
}

/// Lets an object go on at an event, if that is stored; else at the oldest one, or the next to come (OP-3).
fn seek_object(broker: &mut Broker, key: ObjectKey, to: EventId) -> Result<(), Refusal> {
    let state = &broker.storage.state;
    let Some(object) = state.objects.get(&key) else { return Ok(()) };
    let name = object.name.clone();
    if object.settings.topics.is_some() {
        let text = format!(
            "'{name}' is a topic subscription and has no read position, because topics store no events"
        );
        return Err(Refusal::new(Code::NotSupported, name, text));
    }
    check_unused(state, object, "move")?;
    let Some(channel) = state.store(object.store) else { return Ok(()) };
    let first = channel.log.first().map_or(channel.next_id, |entry| entry.event().id);
    let low = to.clamp(first, channel.next_id);
    let settings = NamedObjectSettings { earlier: Vec::new(), ..(*object.settings).clone() };
    let (store, made_by) = (object.store, object.made_by);
    let before = state.backlog(key).map(|queue| (queue.key, queue.taken()));
    if let Some((_, waiting)) = before {
        check_empty(&name, waiting)?;
        // Its queue takes no event below those that it had.
        broker.storage.create_backlog(key, store, (&name, low, made_by), &settings);
    }
    set_object(broker, key, name, settings, low, Vec::new());
    if let Some((queue, _)) = before {
        broker.delete_store_now(queue);
    }
    Ok(())
}

/// Keeps the events of an object from its consumers, or gives them to these again (OP-9).
fn enable_object(broker: &mut Broker, key: ObjectKey, enabled: bool) {
    let Some(object) = broker.storage.state.objects.get(&key) else { return };
    if object.settings.enabled == enabled {
        return;
    }
    let (reader, settings) = (object.reader, NamedObjectSettings { enabled, ..(*object.settings).clone() });
    let durable = settings.persistent;
    broker.storage.record(Record::ObjectAltered { object: key, settings }, durable);
    let queue = broker.storage.state.backlog(key).map(|queue| queue.key);
    broker.storage.work.schedule(queue.map_or(Task::Feed(reader), Task::Dispatch));
}

/// Refuses to change an object whose events somebody has.
pub(super) fn check_unused(state: &State, object: &Object, verb: &str) -> Result<(), Refusal> {
    let reader = state.readers.get(object.reader).map_or(0, |reader| reader.delivered());
    let queue = state.backlog(object.key).and_then(Store::queue).map_or(0, |queue| queue.delivered);
    if state.consumer_of(object.key).is_none() && reader + queue == 0 {
        return Ok(());
    }
    let name = &object.name;
    let text = format!(
        "can't {verb} named object '{name}' while it has consumers: close them, or detach them with 'postroad named-object \
         detach'"
    );
    Err(Refusal::new(Code::IllegalState, name, text))
}

/// The first event of an object's channel that arrived at a time or later; the next one to come if there is none.
fn first_since(state: &State, key: ObjectKey, time: WallMs) -> EventId {
    let channel = state.objects.get(&key).and_then(|object| state.store(object.store));
    channel.map_or(0, |channel| start::first_since(channel, time))
}

/// Refuses to give up the queue of a shared object while there is something in it.
fn check_empty(name: &str, waiting: u64) -> Result<(), Refusal> {
    if waiting == 0 {
        return Ok(());
    }
    let text = format!(
        "the shared named object '{name}' has {waiting} events in its queue, which would be lost: consume or purge them first"
    );
    Err(Refusal::new(Code::IllegalState, name, text))
}
