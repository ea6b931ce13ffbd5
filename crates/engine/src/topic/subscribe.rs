//! Subscriptions to topics: named objects of `$topics`, each with a filter and a queue.

use crate::broker::Broker;
use crate::command::{ConnId, ConsumerSpec};
use crate::state::State;
use crate::storage::Storage;
use crate::topic::filter_cost;
use postroad_model::definition::{Noun, SubscriptionSettings};
use postroad_model::id::{ObjectKey, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{NamedObjectSettings, TopicReader};
use postroad_record::{MadeBy, Owner};
use postroad_selector::Selector;

/// Prefix of the names of subscriptions that have no name and end with their consumer.
const PRIVATE: &str = "$sub/";

impl Broker {
    /// The user of a connection.
    pub(crate) fn user_of(&self, conn: ConnId) -> &str {
        self.clients.conns.get(&conn).map(|conn| conn.client.user.as_str()).unwrap_or_default()
    }

    /// The subscription of a consumer to the topics that a filter matches.
    pub(crate) fn subscription_to(
        &mut self,
        conn: ConnId,
        filter: &str,
        spec: &ConsumerSpec,
        selector: Option<&Selector>,
    ) -> Result<ObjectKey, Refusal> {
        self.charge_retained(conn, filter)?;
        let log = self.storage.topic_log();
        if let Some(sharing) = &spec.sharing {
            return self.shared_object(conn, log, sharing, spec, selector, Some(filter));
        }
        if let Some(name) = &spec.durable {
            return self.durable_object(conn, log, name, spec, selector, Some(filter));
        }
        let client = self.clients.conns.get(&conn).map(|conn| conn.client.id.clone()).unwrap_or_default();
        let name = format!("{PRIVATE}{}", self.storage.state.next_object);
        let settings = NamedObjectSettings {
            persistent: false,
            selector: selector.map(|selector| selector.source().to_owned()),
            no_local: spec.no_local,
            topics: Some(reader_of(filter, self.user_of(conn))),
            ..NamedObjectSettings::default()
        };
        let object =
            self.storage.create_object(log, Owner::Client(client), &name, settings, MadeBy::FirstUse);
        object.ok_or_else(|| Refusal::new(Code::IllegalState, filter, "the connection is gone"))
    }

    /// The topic of a consumer's subscription, if that was made before the topic had this channel. It goes on as it is.
    pub(crate) fn older_than_channel(
        &self,
        conn: ConnId,
        channel: StoreKey,
        spec: &ConsumerSpec,
    ) -> Option<String> {
        let state = &self.storage.state;
        let name = spec.sharing.as_ref().map(|sharing| &sharing.name).or(spec.durable.as_ref())?;
        let owner = match &spec.sharing {
            Some(sharing) if sharing.global => Owner::Global,
            _ => Owner::Client(self.clients.conns.get(&conn)?.client.id.clone()),
        };
        let key = if spec.durable.is_some() {
            state.find_object(channel, &owner, name)
        } else {
            state.find_volatile(&owner, name)
        };
        let filter = &state.objects.get(&key?)?.settings.topics.as_ref()?.filter;
        (state.channels.get(filter.as_str()) == Some(&channel)).then(|| filter.clone())
    }

    /// Makes the object of a subscription that an operator defined, or another one if its settings have changed.
    pub(crate) fn follow_subscription(
        &mut self,
        name: &str,
        settings: &SubscriptionSettings,
        made_by: MadeBy,
    ) {
        let wanted = NamedObjectSettings {
            selector: settings.selector.clone().filter(|selector| !selector.trim().is_empty()),
            topics: Some(Box::new(TopicReader {
                filter: settings.topic.clone(),
                to: settings.to.clone(),
                form: settings.form,
                ..TopicReader::default()
            })),
            ..NamedObjectSettings::default()
        };
        let log = self.storage.topic_log();
        if let Some(key) = self.storage.state.find_object(log, &Owner::Native, name) {
            if self.storage.state.objects.get(&key).is_some_and(|object| object.settings == wanted) {
                return;
            }
            self.delete_object_now(key);
        }
        if let Some(key) = self.storage.create_object(log, Owner::Native, name, wanted, made_by) {
            self.deliver_retained(key);
        }
    }

    /// An operator's subscription is deleted.
    pub(crate) fn end_subscription_named(&mut self, noun: Noun, name: &str) {
        if matches!(noun, Noun::Authority | Noun::Topic | Noun::User) {
            self.review_consumers();
        }
        let log = self.storage.state.topics.log.filter(|_| noun == Noun::Subscription);
        let object = log.and_then(|log| self.storage.state.find_object(log, &Owner::Native, name));
        if let Some(object) = object {
            self.delete_object_now(object);
        }
    }
}

/// A reader that fills a queue of its own.
pub(crate) fn reader_of(filter: &str, user: &str) -> Box<TopicReader> {
    Box::new(TopicReader { filter: filter.to_owned(), user: user.to_owned(), ..TopicReader::default() })
}

impl Storage {
    /// The reader of an object begins or ends: publications look for it by its filter.
    pub(crate) fn file_filter(&mut self, object: ObjectKey, begins: bool) {
        let object = &self.state.objects[&object];
        let (Some(topics), reader) = (&object.settings.topics, object.reader) else { return };
        if topics.filter.is_empty() {
            return self.file_session(object.key, begins);
        }
        let cost = filter_cost(&topics.filter);
        if begins {
            self.state.topics.filters.insert(&topics.filter, reader);
            self.state.topics.remembered += cost;
        } else {
            self.state.topics.filters.remove(&topics.filter, &reader);
            self.state.topics.remembered -= cost;
        }
        if !topics.is_local {
            let (filter, durable) = (topics.filter.clone(), object.settings.persistent);
            self.note_topics(&filter, begins, durable);
        }
    }
}

impl State {
    /// The queue of `$topics` if a consumer of this topic is to have its retained publication first.
    pub(crate) fn begins_with_retained(&self, store: StoreKey, spec: &ConsumerSpec) -> Option<String> {
        let is_private = spec.durable.is_none() && spec.sharing.is_none() && !spec.browse;
        let store = self.store(store).filter(|store| is_private && !store.is_queue())?;
        self.is_retained(&store.name).then(|| store.name.to_string())
    }
}
