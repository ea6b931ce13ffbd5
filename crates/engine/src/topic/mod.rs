//! Topics: publications that go to whoever has a filter for them, settings of topic objects, and queued programs that publish
//! and subscribe.
//!
//! There is no tree in memory. A publication is stored in the channel of its topic, if there is one. If a subscription has a
//! filter that matches, it is also stored in the channel `$topics`, in the same step. Each such subscription is a named object
//! there whose reader puts what it wants into a queue: its own, or one that an operator or a queued program named. So a
//! publisher makes nothing, and waits for no subscriber.

pub(crate) mod abroad;
pub(crate) mod copy;
pub(crate) mod deliver;
pub(crate) mod distant;
pub(crate) mod fanout;
pub(crate) mod heir;
pub(crate) mod kept;
mod look;
pub(crate) mod mq;
pub(crate) mod publish;
pub(crate) mod receipts;
pub(crate) mod retained;
pub(crate) mod settings;
pub(crate) mod subscribe;

use crate::channel::reader::ReaderKey;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::topic::abroad::Abroad;
use postroad_model::id::{EventId, StoreKey};
use postroad_model::refusal::Refusal;
use postroad_model::settings::{ChannelSettings, Retention, StoreType};
use postroad_record::{MadeBy, StoreDefinition};
use postroad_topics::Filters;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The channel of publications that filters match. Nobody finds it by its name.
pub const TOPICS: &str = "$topics";
/// The channel of retained publications, the latest of each topic. Nobody finds it by its name.
pub(crate) const RETAINED: &str = "$retained";
/// Where the ids in `$topics` begin. In the queue of a subscription, those of retained publications are lower, and so come
/// first.
const FIRST_ID: EventId = 1 << 40;
/// Steps in the index of filters that count as no work.
const QUICK_SEARCH: u64 = 1_024;
/// Bytes that a retained publication takes besides its topic.
const RETAINED_COST: u64 = 1 << 10;
/// How often the filter of a subscription is in memory.
const FILTER_COPIES: u64 = 6;
/// Bytes that a level of a filter with wildcards takes in the index.
const LEVEL_COST: u64 = 96;

/// Bytes that the filter of a subscription takes.
pub(crate) fn filter_cost(filter: &str) -> u64 {
    let levels = if postroad_topics::has_wildcards(filter) { filter.split('/').count() } else { 0 };
    FILTER_COPIES * filter.len() as u64 + LEVEL_COST * levels as u64
}

/// State of topics besides the definitions.
#[derive(Debug, Default)]
pub(crate) struct Topics {
    /// The channel `$topics`, once somebody needed it.
    pub(crate) log: Option<StoreKey>,
    /// The last event of `$topics` of which its readers were not told that it waits for them. Nothing goes ahead of it.
    unsorted: EventId,
    /// The channel `$retained`, likewise.
    retained: Option<StoreKey>,
    /// The filters of all readers of `$topics`.
    pub(crate) filters: Filters<ReaderKey>,
    /// The names of the topic objects, by their topic strings.
    pub(crate) objects: BTreeMap<String, String>,
    /// The retained publication of each topic.
    kept: BTreeMap<Arc<str>, EventId>,
    /// Bytes of memory for what clients made: retained publications, and filters of subscriptions.
    pub(crate) remembered: u64,
    /// The interest here, as other brokers were told.
    pub(crate) abroad: Abroad,
    /// The interest of other brokers.
    pub(crate) distant: distant::Distant,
    /// How far the publications that are kept for other brokers are settled.
    pub(crate) receipts: receipts::Receipts,
    /// Topics below those of streams to which programs published that do not use the stream.
    strangers: BTreeMap<String, u64>,
    /// Topics without subscribers that have the name of a queue, as the log told.
    unheard: BTreeSet<Arc<str>>,
    /// Defined channels whose subscribers get nothing from linked brokers, as the log told.
    closed: BTreeSet<StoreKey>,
}

impl Storage {
    /// The channel through which goes what filters match, made if it is not there.
    pub(crate) fn topic_log(&mut self) -> StoreKey {
        let settings = ChannelSettings {
            store_type: StoreType::Mixed,
            retention: Retention::Interest,
            first_event_id: FIRST_ID,
            // Publications from a neighbour go on to others that want them, but never back.
            relay: true,
            relay_max_hops: u8::MAX,
            ..ChannelSettings::default()
        };
        self.state.topics.log.unwrap_or_else(|| self.make_hidden(TOPICS, settings))
    }

    /// The same for somebody who uses a topic. A full disk keeps no subscriber from its backlog.
    ///
    /// # Errors
    /// `DISK_FULL`, if the channel has to be made.
    pub(crate) fn topic_log_for(&mut self, topic: &str) -> Result<StoreKey, Refusal> {
        if self.state.topics.log.is_none() {
            self.state.check_disk(topic)?;
        }
        Ok(self.topic_log())
    }

    fn make_hidden(&mut self, name: &str, settings: ChannelSettings) -> StoreKey {
        self.create_store(name, StoreDefinition::Channel(settings), MadeBy::Broker, true)
    }
}

impl Topics {
    /// The channel of retained publications, if somebody needed it.
    pub(crate) const fn retained_log(&self) -> Option<StoreKey> {
        self.retained
    }

    /// False if no filter matches a topic. A long search is left to the line: a commit may have very many publications.
    pub(crate) fn may_match(&self, topic: &str) -> bool {
        self.filters.any_within(topic, QUICK_SEARCH).unwrap_or(true)
    }

    /// Notes a store of the broker's own; whether it is one.
    pub(crate) fn adopt(&mut self, store: &Store) -> bool {
        match &*store.name {
            TOPICS => self.log = Some(store.key),
            RETAINED => self.retained = Some(store.key),
            _ => return false,
        }
        true
    }
}

impl State {
    /// Counts the latest searches in the index of filters as work of this turn.
    pub(crate) fn note_steps(&self) {
        self.turn.note_steps(self.topics.filters.take_steps());
    }

    /// The readers whose filters match the topic of an event of `$topics`.
    pub(crate) fn readers_of_topic(&self, log: StoreKey, id: EventId) -> Vec<ReaderKey> {
        let mut readers = Vec::new();
        let entry = self.stores[log].log.get(id);
        if let Some(topic) = entry.and_then(|entry| entry.event.extra.as_ref()?.topic.as_ref()) {
            self.topics.filters.matches(topic, &mut readers);
        }
        self.note_steps();
        readers
    }

    /// The name by which people know where an event is: of `$topics` that is its topic.
    pub(crate) fn known_as(&self, store: &Store, event: &postroad_record::StoredEvent) -> Arc<str> {
        let store = self.source_of(store);
        let topic = event.extra.as_ref().and_then(|extra| extra.topic.as_ref());
        topic.filter(|_| store.is_hidden).unwrap_or(&store.name).clone()
    }
}
