//! Named objects for operators.

use super::stores::selection_range;
use crate::admin::{Change, Response, Selection, StoreKind, Thing, changed};
use crate::broker::Broker;
use crate::channel::backlog_count::Asked;
use crate::channel::fanout::TOPICS;
use crate::channel::named_object::Object;
use crate::client::consume::parse_selector;
use crate::definition;
use crate::definition::holdings::Holder;
use crate::manage::{plan, stores};
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::definition::{Noun, SubscriptionSettings};
use postroad_model::fields::Settings;
use postroad_model::id::{ObjectKey, StoreKey};
use postroad_model::name::check_object_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::NamedObjectSettings;
use postroad_model::suggest::{NEIGHBOURS, did_you_mean, nearest};
use postroad_record::{MadeBy, Owner, Work};

pub(super) fn create_native(
    broker: &mut Broker,
    reply: u64,
    channel: &str,
    name: &str,
    settings: NamedObjectSettings,
) -> Result<Option<Response>, Refusal> {
    let (key, created) = make_native(&mut broker.storage, channel, name, settings, MadeBy::Operator)?;
    broker.backlog_count(reply, [key], Asked::One { created })
}

pub(super) fn show_object(
    broker: &mut Broker,
    reply: u64,
    channel: &str,
    owner: Option<String>,
    name: &str,
) -> Result<Option<Response>, Refusal> {
    let key = object_key(&broker.storage.state, channel, owner, name)?;
    broker.backlog_count(reply, [key], Asked::One { created: false })
}

pub(super) fn list_objects(
    broker: &mut Broker,
    reply: u64,
    channel: Option<&str>,
) -> Result<Option<Response>, Refusal> {
    let store = channel
        .map(|channel| stores::store_key(&broker.storage.state, StoreKind::Channel, channel))
        .transpose()?;
    let on_channel =
        broker.storage.state.objects.values().filter(|o| store.is_none_or(|store| o.store == store));
    let keys: Vec<ObjectKey> = on_channel.map(|object| object.key).collect();
    broker.backlog_count(reply, keys, Asked::List)
}

pub(super) fn delete_object(
    broker: &mut Broker,
    channel: &str,
    owner: Option<String>,
    name: &str,
    force: bool,
    discard: bool,
) -> Result<Response, Refusal> {
    let is_native = owner.is_none();
    let key = object_key(&broker.storage.state, channel, owner, name)?;
    if is_native {
        definition::check_changeable(
            &broker.storage.state,
            Noun::NamedObject,
            &format!("{channel}::{name}"),
        )?;
    }
    let is_on_topics = broker.storage.state.fanout.log == Some(broker.storage.state.objects[&key].store);
    if is_native
        && is_on_topics
        && definition::plain::<SubscriptionSettings>(&broker.storage.state, name).is_some()
    {
        let text = format!(
            "'{name}' is an operator-defined subscription: delete it with 'postroad subscription delete'"
        );
        return Err(Refusal::new(Code::IllegalState, name, text));
    }
    if let Some(consumer) = broker.storage.state.consumer_of(key)
        && !force
    {
        return Err(broker.in_use(key, consumer));
    }
    let thing =
        Thing { noun: if is_native { Noun::NamedObject } else { Noun::Subscription }, name: name.to_owned() };
    plan::check_command(broker, &thing, &[Holder::Subscription(key)], discard)?;
    broker.delete_object_now(key);
    Ok(Response::Deleted { name: name.to_owned() })
}

/// Records events of an object as finished (OP-2). What its consumer holds is finished too: its outcome will
/// find nothing to do. The answer comes when it is done.
pub(super) fn purge_object(
    broker: &mut Broker,
    reply: u64,
    channel: &str,
    owner: Option<String>,
    name: &str,
    selection: Selection,
) -> Result<Option<Response>, Refusal> {
    let object = object_key(&broker.storage.state, channel, owner, name)?;
    parse_selector(selection.filter.as_deref())?;
    let (from, to) = selection_range(&selection, name)?;
    if let Some(queue) = broker.storage.state.backlog(object) {
        let state = &broker.storage.state;
        let unfilled = state.first_unfilled(object).map(|_| state.source_of(queue).last_id());
        let last = queue.last_id().max(unfilled.unwrap_or(0));
        let (store, to, durable) = (queue.key, to.min(last), !queue.in_memory);
        let filter = selection.filter.filter(|text| !text.trim().is_empty());
        return broker.begin_purge(
            reply,
            Work::Purge { store, from, to, filter, joins: Vec::new() },
            durable,
            0,
        );
    }
    let state = broker.storage.state.objects.get(&object);
    let last = state.and_then(|o| broker.storage.state.store(o.store)).map_or(0, Store::last_id);
    let durable = state.is_some_and(|o| o.settings.persistent);
    let filter = selection.filter.filter(|text| !text.trim().is_empty());
    broker.begin_purge(reply, Work::PurgeObject { object, from, to: to.min(last), filter }, durable, 0)
}

/// Makes a native object, unless it is there with the same attributes; others are refused, naming the differences
/// (NO-11, ERR-3). Whether it was made.
pub(super) fn make_native(
    storage: &mut Storage,
    channel: &str,
    name: &str,
    settings: NamedObjectSettings,
    made_by: MadeBy,
) -> Result<(ObjectKey, bool), Refusal> {
    if storage.state.queues.contains_key(channel) && !storage.state.channels.contains_key(channel) {
        let text = format!("'{channel}' is a queue: only channels have named objects");
        return Err(Refusal::new(Code::ObjectNotAllowedHere, channel, text));
    }
    let store = stores::store_key(&storage.state, StoreKind::Channel, channel)?;
    if storage.state.stores[store].in_memory {
        let text = format!(
            "'{channel}' is a temporary topic and can't have named objects: specify a permanent channel"
        );
        return Err(Refusal::new(Code::ObjectNotAllowedHere, channel, text));
    }
    check_object_name(name)?;
    settings.check(name)?;
    for selector in settings.earlier.iter().map(|(_, selector)| selector).chain([&settings.selector]) {
        parse_selector(selector.as_deref())?;
    }
    if let Some(key) = storage.state.find_object(store, &Owner::Native, name) {
        let settings = storage.state.resolver().object(store, &Owner::Native, None, settings);
        return check_same(&storage.state, key, name, &settings).map(|()| (key, false));
    }
    storage.state.check_disk(name)?;
    let key = storage.create_object(store, Owner::Native, name, settings, made_by);
    key.map(|key| (key, true))
        .ok_or_else(|| Refusal::new(Code::IllegalState, channel, "the channel was deleted"))
}

fn check_same(
    state: &State,
    key: ObjectKey,
    name: &str,
    settings: &NamedObjectSettings,
) -> Result<(), Refusal> {
    let Some(held) = state.objects.get(&key).map(|object| &*object.settings) else { return Ok(()) };
    // Where it begins matters only at creation (NO-10).
    let wanted = NamedObjectSettings { start_event_id: held.start_event_id, ..settings.clone() };
    let differences: Vec<String> = changed(held, &wanted)
        .into_iter()
        .map(|Change { setting, from, to }| format!("{setting} is {from}, not {to}"))
        .collect();
    if differences.is_empty() {
        return Ok(());
    }
    let text =
        format!("named object '{name}' already exists with different settings: {}", differences.join("; "));
    Err(Refusal::new(Code::ObjectExists, name, text))
}

/// The subscription that a list shows with these names. `channel` may be its topic filter. `owner` is a client id; a blank one also
/// means the subscriptions that clients without an id share.
pub(super) fn object_key(
    state: &State,
    channel: &str,
    owner: Option<String>,
    name: &str,
) -> Result<ObjectKey, Refusal> {
    let named = stores::store_key(state, StoreKind::Channel, channel);
    let logs: Vec<StoreKey> = named.iter().copied().chain(state.fanout.log).collect();
    if logs.is_empty() {
        named?;
    }
    // Permissions were checked for that name.
    let reads_it = |object: &Object| match &object.settings.topics {
        Some(topics) => topics.filter == channel || channel == TOPICS,
        None => logs.contains(&object.store),
    };
    let owners = match owner {
        None => vec![Owner::Native],
        Some(id) if id.is_empty() => vec![Owner::Global, Owner::Client(id)],
        Some(id) => vec![Owner::Client(id)],
    };
    let mut found = owners.iter().flat_map(|owner| {
        let durable = logs.iter().filter_map(move |log| state.find_object(*log, owner, name));
        durable.chain(state.find_volatile(owner, name))
    });
    found.find(|key| reads_it(&state.objects[key])).ok_or_else(|| {
        let others = || state.objects.values().filter(|object| reads_it(object)).take(NEIGHBOURS);
        let hint = match others().find(|object| object.name == name) {
            Some(object) => format!(" for that owner: specify the owner '{}' (--owner)", object.owner_text()),
            None => did_you_mean(nearest(name, others().map(|object| &*object.name))),
        };
        let text = format!("channel '{channel}' has no named object '{name}'{hint}");
        Refusal::new(Code::ObjectNotFound, format!("{channel}::{name}"), text)
    })
}
