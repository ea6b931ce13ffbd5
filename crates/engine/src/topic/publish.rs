//! The way of a publication: into the channel of its topic, if there is one, and to the filters that match.

use crate::broker::Broker;
use crate::client::place::Placed;
use crate::command::ConnId;
use crate::ingest::arrive::has_travelled;
use crate::ingest::event::Facts;
use crate::ingest::{Body, Candidate, Fate, Source};
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::origins::Verdict;
use crate::topic::settings::TopicPlace;
use postroad_model::definition::Noun;
use postroad_model::id::{BodyId, EventId, Origin, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{Extra, MadeBy, Record, StoredEvent};
use std::sync::Arc;

/// Topics without subscribers of which the log tells.
const TOLD: usize = 1_000;

impl Broker {
    /// Publishes to a topic for somebody who has no producer: a queued program, or a neighbour. The message must be among the
    /// bodies, held by the caller.
    ///
    /// # Errors
    /// The refusal of the topic, or of a channel that is full.
    pub(crate) fn publish_to_topic(
        &mut self,
        topic: &str,
        body: BodyId,
        facts: &Facts,
        extra: Extra,
        retain: bool,
    ) -> Result<(), Refusal> {
        let TopicPlace { name, max_expiry, .. } = self.storage.state.topic_to_publish(topic)?;
        let facts = Facts { expires: self.storage.state.capped(facts.expires, max_expiry), ..facts.clone() };
        if self.storage.state.index_memory.is_full() && self.storage.state.topics.filters.any(topic) {
            return Err(self.storage.state.index_memory.refusal(topic));
        }
        if retain {
            self.storage.state.check_retained(&name)?;
        }
        let channel = self.storage.state.channels.get(topic).copied();
        let is_needed = channel.map(|key| self.admit_to_channel(key, body, &facts)).transpose()?;
        if retain {
            self.retain(&name, body, &facts, Some(&extra));
        }
        match channel {
            Some(key) if is_needed == Some(true) => {
                self.storage.prove_identity(key);
                let extra = Some(extra).filter(|extra| !extra.is_empty()).map(Arc::new);
                self.store_event(key, body, &facts, extra);
            }
            None if self.storage.state.topics.filters.any(topic) => {
                let log = self.storage.topic_log();
                self.storage.prove_identity(log);
                self.store_event(log, body, &facts, Some(Arc::new(Extra { topic: Some(name), ..extra })));
            }
            _ => {}
        }
        Ok(())
    }

    /// Makes room in a channel for such a publication. Whether anybody needs it there.
    fn admit_to_channel(&mut self, key: StoreKey, body: BodyId, facts: &Facts) -> Result<bool, Refusal> {
        let is_needed = self.storage.state.is_needed(&self.storage.state.stores[key]);
        let fate = if is_needed { Fate::Stored } else { Fate::Dropped };
        self.admit(key, Source::Command, &Candidate { fate, ..Candidate::new(Body::Held(body), facts) })?;
        Ok(is_needed)
    }

    /// An event was stored in a channel: filters that match the channel's name get it, too (CH-3).
    pub(crate) fn copy_to_topics(&mut self, key: StoreKey, id: EventId) {
        let store = &self.storage.state.stores[key];
        if store.is_hidden || store.owner.is_some() || !self.storage.state.topics.may_match(&store.name) {
            return;
        }
        let Some(entry) = store.log.get(id) else { return };
        let event = entry.event.clone();
        let extra = self.storage.state.publication_of(store, &event);
        let log = self.storage.topic_log();
        if let Some(origin) = extra.origin.filter(|_| extra.transit.is_some()) {
            // It may have come for the filters before a join brought it to its channel.
            if has_travelled(&event) && self.storage.state.has_publication(origin) {
                return;
            }
            if !event.durable {
                let at = self.storage.state.now.wall;
                self.storage.record(Record::OriginTaken { store: log, origin, at }, true);
            }
        }
        self.storage.prove_identity(log);
        self.store_event(log, event.body, &Facts::of(&event), Some(Arc::new(extra)));
    }
}

impl Broker {
    /// A client is about to publish to a topic that nobody subscribes to, though a queue has its name. Whoever wants to know is
    /// refused; of others the log tells once a topic.
    ///
    /// # Errors
    /// `CHANNEL_NOT_FOUND`
    pub(crate) fn report_unheard(
        &mut self,
        conn: ConnId,
        topic: &Arc<str>,
        refuses: bool,
    ) -> Result<(), Refusal> {
        if refuses {
            let what = if self.storage.state.queues.contains_key(topic) {
                "a queue"
            } else {
                "an alias or a remote queue"
            };
            let text = format!(
                "nobody subscribes to the topic '{topic}', so the message would go nowhere. '{topic}' is {what}: send to it as a \
                 queue"
            );
            return Err(Refusal::new(Code::ChannelNotFound, topic.to_string(), text));
        }
        let told = &mut self.storage.state.topics.unheard;
        if told.len() < TOLD
            && told.insert(Arc::clone(topic))
            && let Some(conn) = self.clients.conns.get(&conn)
        {
            let (client, address) = (&conn.client.id, &conn.client.address);
            tracing::warn!(
                %client, %address, %topic,
                "a client publishes to a topic that nobody subscribes to. A queue has that name: was the queue meant?"
            );
        }
        Ok(())
    }
}

impl Storage {
    /// The channel where a publication goes whose topic had none when it was placed; meanwhile one may have been made.
    pub(crate) fn latest_place(&self, key: StoreKey, topic: Option<&str>) -> StoreKey {
        let channel = topic.filter(|_| self.state.topics.log == Some(key));
        channel.and_then(|topic| self.state.channels.get(topic)).copied().unwrap_or(key)
    }
}

impl State {
    /// The topic that a producer publishes to, if nobody subscribes to it and a queue has its name.
    pub(crate) fn unheard(&self, placed: &Placed) -> Option<Arc<str>> {
        let topic = &placed.topic.as_ref()?.name;
        let goes_nowhere = self.topics.log == Some(placed.store) && !self.topics.filters.any(topic);
        let is_defined = |noun| self.definitions.contains_key(&(noun, topic.to_string()));
        (goes_nowhere
            && (self.queues.contains_key(topic) || is_defined(Noun::Alias) || is_defined(Noun::Remote)))
        .then(|| Arc::clone(topic))
    }

    /// Where a publication of a neighbour goes: into the channel that first use made for its topic, if there is one. A channel that
    /// somebody defined takes from other brokers only what its joins and switches say (INT-2).
    pub(crate) fn place_by_topic(&self, store: StoreKey, event: StoredEvent) -> (StoreKey, StoredEvent) {
        let channel = event.extra.as_ref().filter(|_| self.topics.log == Some(store)).and_then(|extra| {
            let channel = self.store(*self.channels.get(extra.topic.as_ref()?)?)?;
            // An event that a join has brought to the channel may still be new to the filters.
            let is_known =
                |origin| self.has_publication(origin) || channel.origins.judge(origin) == Verdict::Duplicate;
            let is_new = !extra.origin.is_some_and(is_known);
            (channel.made_by == MadeBy::FirstUse && is_new).then_some(channel.key)
        });
        (channel.unwrap_or(store), event)
    }

    /// Whether a publication of another broker was in `$topics` before.
    pub(super) fn has_publication(&self, origin: Origin) -> bool {
        let log = self.topics.log.and_then(|log| self.store(log));
        log.is_some_and(|log| log.origins.judge(origin) == Verdict::Duplicate)
    }

    /// Whether anybody wants a publication that is placed in this store.
    pub(crate) fn is_wanted(&self, store: &Store, topic: Option<&Arc<TopicPlace>>) -> bool {
        match topic.filter(|_| store.is_hidden) {
            Some(topic) => self.topics.may_match(&topic.name),
            None => self.is_needed(store),
        }
    }

    /// Whether a subscription to topics leaves out what its own client published (AM-10).
    pub(crate) fn has_no_local_topics(&self) -> bool {
        let log = self.topics.log.and_then(|key| self.store(key)?.channel());
        self.sessions.no_local > 0 || log.is_some_and(|log| log.readers.no_local > 0)
    }

    /// When a message expires, with a limit of so many milliseconds; 0 for never and for no limit.
    pub(crate) fn capped(&self, expires: u64, max_expiry: u64) -> u64 {
        let most = self.now.wall.saturating_add(max_expiry);
        match (max_expiry, expires) {
            (0, _) => expires,
            (_, 0) => most,
            _ => expires.min(most),
        }
    }
}
