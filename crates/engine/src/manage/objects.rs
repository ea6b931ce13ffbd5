//! Named objects for operators.

use super::stores::selection_range;
use crate::admin::{Change, Response, Selection, StoreKind, changed};
use crate::channel::backlog_count::Asked;
use crate::client::consume::parse_selector;
use crate::engine::Engine;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::topic::TOPICS;
use postroad_model::definition::{Noun, SubscriptionSettings};
use postroad_model::fields::Settings;
use postroad_model::id::ObjectKey;
use postroad_model::name::check_object_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::NamedObjectSettings;
use postroad_model::suggest::{NEIGHBOURS, did_you_mean, nearest};
use postroad_record::{MadeBy, Owner, Work};

impl Engine {
    pub(super) fn create_native(
        &mut self,
        reply: u64,
        channel: &str,
        name: &str,
        settings: NamedObjectSettings,
    ) -> Result<Option<Response>, Refusal> {
        let (key, created) = self.storage().make_native(channel, name, settings, MadeBy::Operator)?;
        self.broker.backlog_count(reply, [key], Asked::One { created })
    }

    pub(super) fn show_object(
        &mut self,
        reply: u64,
        channel: &str,
        owner: Option<String>,
        name: &str,
    ) -> Result<Option<Response>, Refusal> {
        let key = self.state().object_key(channel, owner, name)?;
        self.broker.backlog_count(reply, [key], Asked::One { created: false })
    }

    pub(super) fn list_objects(
        &mut self,
        reply: u64,
        channel: Option<&str>,
    ) -> Result<Option<Response>, Refusal> {
        let store = channel.map(|channel| self.state().store_key(StoreKind::Channel, channel)).transpose()?;
        let on_channel = self.state().objects.values().filter(|o| store.is_none_or(|store| o.store == store));
        let keys: Vec<ObjectKey> = on_channel.map(|object| object.key).collect();
        self.broker.backlog_count(reply, keys, Asked::List)
    }

    pub(super) fn delete_object(
        &mut self,
        channel: &str,
        owner: Option<String>,
        name: &str,
        force: bool,
    ) -> Result<Response, Refusal> {
        let is_native = owner.is_none();
        let key = self.state().object_key(channel, owner, name)?;
        if is_native {
            self.state().check_changeable(Noun::NamedObject, &format!("{channel}::{name}"))?;
        }
        let is_on_topics = self.state().topics.log == Some(self.state().objects[&key].store);
        if is_native && is_on_topics && self.state().plain::<SubscriptionSettings>(name).is_some() {
            let text = format!(
                "'{name}' is an operator's subscription: delete it with 'postroad subscription delete'"
            );
            return Err(Refusal::new(Code::IllegalState, name, text));
        }
        if let Some(consumer) = self.state().consumer_of(key)
            && !force
        {
            return Err(self.broker.in_use(key, consumer));
        }
        self.broker.delete_object_now(key);
        Ok(Response::Deleted { name: name.to_owned() })
    }

    /// Records events of an object as finished (OP-2). What its consumer holds is finished too: its outcome will
    /// find nothing to do. The answer comes when it is done.
    pub(super) fn purge_object(
        &mut self,
        reply: u64,
        channel: &str,
        owner: Option<String>,
        name: &str,
        selection: Selection,
    ) -> Result<Option<Response>, Refusal> {
        let object = self.state().object_key(channel, owner, name)?;
        parse_selector(selection.filter.as_deref())?;
        let (from, to) = selection_range(&selection, name)?;
        if let Some(queue) = self.state().backlog(object) {
            let (store, to, durable) = (queue.key, to.min(queue.last_id()), !queue.in_memory);
            let filter = selection.filter.filter(|text| !text.trim().is_empty());
            return self.broker.begin_purge(
                reply,
                Work::Purge { store, from, to, filter, joins: Vec::new() },
                durable,
                0,
            );
        }
        let state = self.state().objects.get(&object);
        let last = state.and_then(|o| self.state().store(o.store)).map_or(0, Store::last_id);
        let durable = state.is_some_and(|o| o.settings.persistent);
        let filter = selection.filter.filter(|text| !text.trim().is_empty());
        self.broker.begin_purge(
            reply,
            Work::PurgeObject { object, from, to: to.min(last), filter },
            durable,
            0,
        )
    }
}

impl Storage {
    /// Makes a native object, unless it is there with the same attributes; others are refused, naming the differences
    /// (NO-11, ERR-3). Whether it was made.
    pub(super) fn make_native(
        &mut self,
        channel: &str,
        name: &str,
        settings: NamedObjectSettings,
        made_by: MadeBy,
    ) -> Result<(ObjectKey, bool), Refusal> {
        if self.state.queues.contains_key(channel) && !self.state.channels.contains_key(channel) {
            let text = format!("'{channel}' is a queue: named objects live on channels");
            return Err(Refusal::new(Code::ObjectNotAllowedHere, channel, text));
        }
        let store = self.state.store_key(StoreKind::Channel, channel)?;
        if self.state.stores[store].in_memory {
            let text = format!(
                "'{channel}' is a temporary topic, and has no named objects: name a channel that lasts"
            );
            return Err(Refusal::new(Code::ObjectNotAllowedHere, channel, text));
        }
        check_object_name(name)?;
        settings.check(name)?;
        parse_selector(settings.selector.as_deref())?;
        if let Some(key) = self.state.find_object(store, &Owner::Native, name) {
            return self.state.check_same(key, name, &settings).map(|()| (key, false));
        }
        self.state.check_disk(name)?;
        let key = self.create_object(store, Owner::Native, name, settings, made_by);
        key.map(|key| (key, true))
            .ok_or_else(|| Refusal::new(Code::IllegalState, channel, "the channel is gone"))
    }
}

impl State {
    fn check_same(&self, key: ObjectKey, name: &str, settings: &NamedObjectSettings) -> Result<(), Refusal> {
        let Some(held) = self.objects.get(&key).map(|object| &*object.settings) else { return Ok(()) };
        // Where it begins matters only at creation (NO-10).
        let wanted = NamedObjectSettings { start_event_id: held.start_event_id, ..settings.clone() };
        let differences: Vec<String> = changed(held, &wanted)
            .into_iter()
            .map(|Change { setting, from, to }| format!("{setting} is {from}, not {to}"))
            .collect();
        if differences.is_empty() {
            return Ok(());
        }
        let text = format!("named object '{name}' exists with other attributes: {}", differences.join("; "));
        Err(Refusal::new(Code::ObjectExists, name, text))
    }

    pub(super) fn object_key(
        &self,
        channel: &str,
        owner: Option<String>,
        name: &str,
    ) -> Result<ObjectKey, Refusal> {
        // The channel of a subscription to topics is its filter.
        let store =
            self.store_key(StoreKind::Channel, channel).or_else(|none| self.topics.log.ok_or(none))?;
        // No client that has subscriptions of its own is without an id.
        let of_client = |id: String| if id.is_empty() { Owner::Global } else { Owner::Client(id) };
        let owner = owner.map_or(Owner::Native, of_client);
        let found = self.find_object(store, &owner, name).or_else(|| self.find_volatile(&owner, name));
        let reads_it = |key: &ObjectKey| {
            let object = &self.objects[key];
            // Rights were checked for that name.
            (object.store == store && (self.topics.log != Some(store) || channel == TOPICS))
                || object.settings.topics.as_ref().is_some_and(|topics| topics.filter == channel)
        };
        found.filter(reads_it).ok_or_else(|| {
            let known =
                self.objects.values().filter(|object| object.store == store).map(|object| &*object.name);
            let hint = did_you_mean(nearest(name, known.take(NEIGHBOURS)));
            let text = format!("channel '{channel}' has no named object '{name}'{hint}");
            Refusal::new(Code::ObjectNotFound, format!("{channel}::{name}"), text)
        })
    }
}
