//! The way of a publication: into the channel of its topic, if there is one, and to the filters that match.

use crate::broker::Broker;
use crate::client::place::{Placed, TopicPlace};
use crate::command::ConnId;
use crate::federation;
use crate::ingest::arrive::has_travelled;
use crate::ingest::event::{Entry, Facts};
use crate::ingest::{Body, Candidate, Fate, Source};
use crate::state::State;
use crate::store::origins::Verdict;
use crate::topic::{retained, settings};
use postroad_model::definition::Noun;
use postroad_model::id::{BodyId, EventId, StoreKey, WallMs};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{Extra, StoredEvent};
use std::sync::Arc;

/// Topics without subscribers of which the log tells.
const TOLD: usize = 1_000;

/// Publishes to a topic for somebody who has no producer: a queued program, or a neighbour. The message must be among the
/// bodies, held by the caller.
///
/// # Errors
/// The refusal of the topic, or of a channel that is full.
pub(crate) fn publish_to_topic(
    broker: &mut Broker,
    topic: &str,
    body: BodyId,
    facts: &Facts,
    extra: Extra,
    retain_as_of: Option<WallMs>,
) -> Result<(), Refusal> {
    let TopicPlace { name, max_expiry, .. } = settings::topic_to_publish(&broker.storage.state, topic)?;
    let facts = Facts { expires: broker.storage.state.capped(facts.expires, max_expiry), ..facts.clone() };
    if broker.storage.state.runtime.index_memory.is_full() && broker.storage.state.fanout.filters.any(topic) {
        return Err(broker.storage.state.runtime.index_memory.refusal(topic));
    }
    if retain_as_of.is_some() {
        retained::check_retained(&broker.storage.state, &name)?;
    }
    let (key, is_wanted, extra) = match broker.storage.state.channels.get(topic).copied() {
        Some(channel) => (channel, admit_to_channel(broker, channel, body, &facts)?, extra),
        None => {
            let is_wanted = broker.storage.state.fanout.filters.any(topic);
            if !is_wanted && retain_as_of.is_none() {
                return Ok(());
            }
            (broker.storage.topic_log(), is_wanted, Extra { topic: Some(name), ..extra })
        }
    };
    let extra = Some(extra).filter(|extra| !extra.is_empty()).map(Arc::new);
    broker.enter(
        key,
        body,
        &facts,
        extra,
        Entry { retained_at: retain_as_of, ..Entry::stored_if(is_wanted) },
    );
    Ok(())
}

/// Makes room in a channel for such a publication. Whether anybody needs it there.
fn admit_to_channel(
    broker: &mut Broker,
    key: StoreKey,
    body: BodyId,
    facts: &Facts,
) -> Result<bool, Refusal> {
    let is_needed = broker.storage.state.is_needed(&broker.storage.state.stores[key]);
    let fate = if is_needed { Fate::Stored } else { Fate::Dropped };
    broker.admit(key, Source::Command, &Candidate { fate, ..Candidate::new(Body::Held(body), facts) })?;
    Ok(is_needed)
}

/// An event was stored in a channel: filters that match the channel's name get it, too (CH-3).
pub(crate) fn copy_to_topics(broker: &mut Broker, key: StoreKey, id: EventId) {
    let store = &broker.storage.state.stores[key];
    if store.is_hidden || store.owner.is_some() || !broker.storage.state.fanout.may_match(&store.name) {
        return;
    }
    let Some(entry) = store.log.get(id) else { return };
    let event = entry.event().clone();
    let extra = federation::publication_of(&broker.storage.state, store, &event);
    let log = broker.storage.topic_log();
    if let Some(origin) = extra.origin.filter(|_| extra.transit.is_some()) {
        // It may have come for the filters before a join brought it to its channel.
        if has_travelled(&event) && broker.storage.state.has_publication(origin) {
            return;
        }
        if extra.provenance.barrier().is_some() && event.extra.as_ref().is_some_and(|it| it.topic.is_none()) {
            let publication = StoredEvent { extra: Some(Arc::new(extra.clone())), ..event.clone() };
            // The channel has stored the event, so without room to wait it is published at once.
            if federation::hold_publication(broker, log, &publication).is_some_and(|held| held.is_ok()) {
                return;
            }
        }
        if !event.durable {
            let again = broker.storage.state.after_crash(key, &event);
            broker.storage.remember_unwritten(log, Some(origin), again);
        }
    }
    broker.storage.prove_identity(log);
    broker.store_event(log, event.body, &Facts::of(&event), Some(Arc::new(extra)));
}

/// A client is about to publish to a topic that nobody subscribes to, though a queue has its name. Whoever wants to know is
/// refused; of others the log tells once a topic.
///
/// # Errors
/// `CHANNEL_NOT_FOUND`
pub(crate) fn report_unheard(
    broker: &mut Broker,
    conn: ConnId,
    topic: &Arc<str>,
    refuses: bool,
) -> Result<(), Refusal> {
    if refuses {
        let what = if broker.storage.state.queues.contains_key(topic) {
            "a queue"
        } else {
            "an alias or a remote queue"
        };
        let text = format!(
            "the topic '{topic}' has no subscribers, so the message would be discarded. '{topic}' is {what}: send to it as a \
             queue"
        );
        return Err(Refusal::new(Code::ChannelNotFound, topic.to_string(), text));
    }
    let told = &mut broker.storage.state.topics.unheard;
    if told.len() < TOLD
        && told.insert(Arc::clone(topic))
        && let Some(conn) = broker.clients.conns.get(&conn)
    {
        let (client, address) = (&conn.client.id, &conn.client.address);
        tracing::warn!(
            %client, %address, %topic,
            "a client published to a topic without subscribers, although a queue with the same name exists"
        );
    }
    Ok(())
}

/// Warns once if a client of MQTT names `a/b`, which nobody else uses, while `a.b` has a channel or subscribers (MQTT-17).
pub(crate) fn report_dotted_twin(broker: &mut Broker, conn: ConnId, topic: &str) {
    let state = &mut broker.storage.state;
    let Some(conn) = broker.clients.conns.get(&conn).filter(|conn| conn.session.is_some()) else { return };
    if !topic.contains('/') || topic.contains('.') || postroad_topics::has_wildcards(topic) {
        return;
    }
    let (twin, filters) = (topic.replace('/', "."), &state.fanout.filters);
    let is_meant = (state.channels.contains_key(twin.as_str()) || filters.any(&twin))
        && !state.channels.contains_key(topic)
        && !filters.any(topic);
    if is_meant && state.topics.unheard.len() < TOLD && state.topics.unheard.insert(topic.into()) {
        let (client, address) = (&conn.client.id, &conn.client.address);
        tracing::warn!(
            %client, %address, topic, twin,
            "an MQTT client uses a topic that other clients spell with dots: to treat both as one topic, set dialect = \"activemq\" \
             on the client's listener"
        );
    }
}

/// The topic that a producer publishes to, if nobody subscribes to it and a queue has its name.
pub(crate) fn unheard(state: &State, placed: &Placed) -> Option<Arc<str>> {
    let topic = &placed.topic.as_ref()?.name;
    let goes_nowhere = state.fanout.log == Some(placed.store) && !state.fanout.filters.any(topic);
    let is_defined = |noun| state.definitions.contains_key(&(noun, topic.to_string()));
    (goes_nowhere
        && (state.queues.contains_key(topic) || is_defined(Noun::Alias) || is_defined(Noun::Remote)))
    .then(|| Arc::clone(topic))
}

/// Where a publication of a neighbour goes: into the channel of its topic, if there is one that takes publications, or did when
/// this one was published (INT-18).
pub(crate) fn place_by_topic(state: &State, store: StoreKey, event: StoredEvent) -> (StoreKey, StoredEvent) {
    let channel = event.extra.as_ref().filter(|_| state.fanout.log == Some(store)).and_then(|extra| {
        let channel = state.store(*state.channels.get(extra.topic.as_ref()?)?)?;
        // An event that a join has brought to the channel may still be new to the filters.
        let is_known =
            |origin| state.has_publication(origin) || channel.origins.judge(origin) == Verdict::Duplicate;
        let is_new = !extra.origin.is_some_and(is_known);
        let is_owed = federation::is_kept_for_channel(state, extra)
            && extra.origin.is_some_and(|origin| federation::is_owed_to_channel(state, channel, origin));
        let is_open = || {
            federation::stores_publications(state, channel)
                && !federation::is_routed_at_origin(state, channel, extra)
        };
        (is_owed || (is_new && is_open())).then_some(channel.key)
    });
    (channel.unwrap_or(store), event)
}

/// Whether a subscription to topics leaves out what its own client published (AM-10).
pub(crate) fn has_no_local_topics(state: &State) -> bool {
    let log = state.fanout.log.and_then(|key| state.store(key)?.channel());
    state.sessions.no_local > 0 || log.is_some_and(|log| log.readers.no_local > 0)
}
