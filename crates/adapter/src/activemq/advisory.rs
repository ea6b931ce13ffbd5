//! Advisories of destinations, clients, dead letters and expiry (OW-20). They are derived from the engine's watches, and never stored.

use crate::Destination;
use postroad_engine_api::{
    Command, ConnId, ConsumerKey, Delivery, Effect, LinkNo, ProducerLabel, Sighting, Watch, Watched,
};
use postroad_model::address::Kind;
use postroad_model::dialect::{ADVISORY, TEMPORARY, kind_and_name, split, watched_pattern};
use postroad_model::refusal::{Code, Refusal};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Advisory topics of one connection.
const MAX_WATCHES: usize = 1_000;
/// Those of them that are `Queue` or `Topic`. Each begins with all stores of the broker.
const MAX_OF_STORES: usize = 16;
/// Bytes of advisories that a client may leave unread. The first ones for 100,000 queues fit.
const MAX_UNREAD: usize = 32 << 20;
/// The first link number of a watch. An adapter's own links have lower ones.
const FIRST_LINK: u32 = 1 << 31;
/// Bytes of the destination in an advisory topic.
const MAX_PATTERN: usize = 510;
/// The advisory topics that have the kind and the name of a destination behind their first level.
const FAMILIES: [(&str, Watched); 4] = [
    ("Consumer", Watched::Consumers),
    ("Producer", Watched::Producers),
    ("MessageDLQd", Watched::DeadLetters),
    ("Expired", Watched::Expiry),
];
/// The `JMSType` of advisories and of statistics replies.
pub const JMS_TYPE: &str = "Advisory";
/// The property with the id of a dead or expired message. ActiveMQ spells it this way.
pub const ORIGINAL_ID: &str = "orignalMessageId";

/// One advisory for one subscriber, which its adapter knows by a `K`.
#[derive(Debug)]
pub struct Advisory<K> {
    /// The subscriber.
    pub watcher: K,
    /// The advisory topic, behind [`ADVISORY`].
    pub topic: String,
    /// The event that it reports.
    pub event: Event,
    /// The property `consumerCount` or `producerCount`.
    pub count: Option<(&'static str, i32)>,
}

/// The event of an advisory. Destinations are named as clients write them, and temporary ones with [`TEMPORARY`].
#[derive(Debug)]
pub enum Event {
    /// A destination was created.
    Created(Destination),
    /// A destination was deleted.
    Deleted(Destination),
    /// A client has connected.
    Connected {
        /// The connection's id.
        id: String,
        /// The client id.
        client_id: String,
        /// The user.
        user: String,
        /// The client's address, as `tcp://HOST:PORT`.
        address: String,
    },
    /// The connection with this id has ended.
    Disconnected(String),
    /// A consumer or producer has attached to a destination.
    Attached(Endpoint, Destination),
    /// A consumer or producer has left.
    Detached(Endpoint),
    /// A message of a destination has expired or become a dead letter. It is absent if it is not in memory, or hidden from the user.
    Message(Destination, Option<Box<Delivery>>),
}

impl Event {
    /// The class of ActiveMQ's command for it.
    #[must_use]
    pub const fn class(&self) -> &'static str {
        match self {
            Self::Created(_) | Self::Deleted(_) => "DestinationInfo",
            Self::Connected { .. } => "ConnectionInfo",
            Self::Attached(Endpoint { is_producer: true, .. }, _) => "ProducerInfo",
            Self::Attached(..) => "ConsumerInfo",
            Self::Disconnected(_) | Self::Detached(_) => "RemoveInfo",
            Self::Message(..) => "ActiveMQMessage",
        }
    }
}

/// The id of a consumer or producer.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// False for a consumer.
    pub is_producer: bool,
    /// The id of its connection.
    pub connection: String,
    /// The number of its session.
    pub session: i64,
    /// Its number in the session.
    pub value: i64,
}

/// The advisory subscribers of a connection.
#[derive(Debug, Default)]
pub struct Advisories<K> {
    /// Each with the names of its topics behind [`ADVISORY`].
    watchers: BTreeMap<K, Vec<String>>,
    watches: BTreeMap<LinkNo, (K, Reported)>,
    /// The number of links so far.
    links: u32,
    /// The temporary destinations that exist, once a subscriber has asked for them.
    temporaries: Option<BTreeSet<Destination>>,
    /// Bytes of advisories that the socket may not have taken yet.
    unread: usize,
}

/// The state that a subscriber knows from one watch.
#[derive(Debug, Default)]
struct Reported {
    /// The level of the advisory topics that names their subject, such as `Consumer`.
    family: &'static str,
    is_topic: bool,
    stores: BTreeSet<Arc<str>>,
    consumers: BTreeMap<ConsumerKey, (Arc<str>, Endpoint)>,
    producers: BTreeMap<(ConnId, ProducerLabel), (Arc<str>, Endpoint)>,
    connections: BTreeMap<ConnId, String>,
    /// The number of consumers or producers for each destination.
    counts: BTreeMap<Arc<str>, i32>,
}

/// Whether a topic is an advisory topic that this broker has.
#[must_use]
pub fn is_advisory(topic: &str) -> bool {
    let is_known = |name| matches!(name, "TempQueue" | "TempTopic") || !watches_for(name).is_empty();
    topic.strip_prefix(ADVISORY).is_some_and(is_known)
}

/// The topics in an address of the dialect, if all are advisory topics. `kind` is what its protocol says.
#[must_use]
pub fn advisory_topics(address: &str, kind: Option<Kind>) -> Option<Vec<&str>> {
    let kind = kind_and_name(address, kind).0;
    let topic = |name| match kind_and_name(name, kind) {
        (Some(Kind::Topic), name) if is_advisory(name) && !name.contains('?') => Some(name),
        _ => None,
    };
    split(address).ok()?.into_iter().map(topic).collect()
}

impl<K: Clone + Ord> Advisories<K> {
    /// Adds a subscriber of topics that pass [`is_advisory`], or replaces it. Returns its first advisories, and the link whose first
    /// effect shows that it misses no later event.
    ///
    /// # Errors
    /// `LIMIT_REACHED` if the connection would have too many.
    pub fn add(
        &mut self,
        conn: ConnId,
        watcher: &K,
        topics: &[&str],
        commands: &mut Vec<Command>,
    ) -> Result<(Vec<Advisory<K>>, Option<LinkNo>), Refusal> {
        self.remove(conn, &(watcher.clone()..=watcher.clone()), commands);
        let topics: Vec<_> =
            topics.iter().filter_map(|it| it.strip_prefix(ADVISORY)).map(str::to_owned).collect();
        let all = || self.watchers.values().flatten().chain(&topics);
        if all().count() > MAX_WATCHES {
            return Err(limit(format!(
                "a connection can subscribe to at most {MAX_WATCHES} advisory topics"
            )));
        }
        if all().filter(|topic| matches!(topic.as_str(), "Queue" | "Topic")).count() > MAX_OF_STORES {
            return Err(limit(format!(
                "a connection can have at most {MAX_OF_STORES} subscriptions in total to {ADVISORY}Queue and {ADVISORY}Topic"
            )));
        }
        let mut last = None;
        for watch in topics.iter().flat_map(|topic| watches_for(topic)) {
            let link = *last.insert(self.next_link());
            let family = FAMILIES.iter().find(|(_, it)| *it == watch.subject).map_or("", |(name, _)| name);
            let reported = Reported { family, is_topic: watch.is_topic, ..Reported::default() };
            self.watches.insert(link, (watcher.clone(), reported));
            commands.push(Command::Watch { conn, link, watch: Some(Box::new(watch)) });
        }
        if self.temporaries.is_none() && topics.iter().any(|it| it.starts_with("Temp")) {
            self.temporaries = Some(BTreeSet::new());
            commands.push(Command::WatchTemporaries { conn, link: *last.insert(self.next_link()) });
        }
        let existing = self.temporaries.iter().flatten();
        let first = existing.filter_map(|it| of_temporary(watcher, &topics, it, true)).collect();
        self.watchers.insert(watcher.clone(), topics);
        Ok((first, last))
    }

    const fn next_link(&mut self) -> LinkNo {
        self.links = self.links.wrapping_add(1);
        LinkNo(FIRST_LINK | self.links)
    }

    /// Removes subscribers, and ends their watches.
    pub fn remove(&mut self, conn: ConnId, watchers: &RangeInclusive<K>, commands: &mut Vec<Command>) {
        self.watchers.retain(|key, _| !watchers.contains(key));
        let ended = self.watches.extract_if(.., |_, (watcher, _)| watchers.contains(watcher));
        commands.extend(ended.map(|(link, _)| Command::Watch { conn, link, watch: None }));
    }

    /// The advisories for an effect of the engine. Only [`Effect::Seen`] and [`Effect::Temporary`] have any.
    pub fn of_effect(&mut self, effect: Effect) -> Vec<Advisory<K>> {
        match effect {
            Effect::Seen { link, sightings, .. } => self.seen(link, sightings),
            Effect::Temporary { name, is_topic, exists, .. } => self
                .set_temporary(&Destination { name: name.to_string(), is_queue: !is_topic }, exists)
                .unwrap_or_default(),
            _ => Vec::new(),
        }
    }

    /// Records whether a temporary destination exists. Returns the advisories; `None` if nothing has changed.
    pub fn set_temporary(&mut self, destination: &Destination, exists: bool) -> Option<Vec<Advisory<K>>> {
        let known = self.temporaries.as_mut()?;
        let is_change = if exists { known.insert(destination.clone()) } else { known.remove(destination) };
        let all = self
            .watchers
            .iter()
            .filter_map(|(watcher, topics)| of_temporary(watcher, topics, destination, exists));
        is_change.then(|| all.collect())
    }

    /// Consumers or producers that come together all have the count of the last one.
    fn seen(&mut self, link: LinkNo, sightings: Vec<Sighting>) -> Vec<Advisory<K>> {
        let Some((watcher, reported)) = self.watches.get_mut(&link) else { return Vec::new() };
        let (family, is_topic) = (reported.family, reported.is_topic);
        let written = |name: &str| Destination::written(name, !is_topic);
        let events: Vec<_> = sightings.into_iter().filter_map(|it| reported.note(it, written)).collect();
        let advisory = |(name, event): (Arc<str>, Event)| {
            let topic = match event {
                Event::Created(_) | Event::Deleted(_) => kind(is_topic).to_owned(),
                Event::Connected { .. } | Event::Disconnected(_) => "Connection".to_owned(),
                _ => format!(
                    "{family}.{}.{}",
                    kind(is_topic),
                    written(&name).name.trim_start_matches(TEMPORARY)
                ),
            };
            let property = if family == "Producer" { "producerCount" } else { "consumerCount" };
            let count = matches!(event, Event::Attached(..) | Event::Detached(_))
                .then(|| (property, reported.counts.get(&name).copied().unwrap_or(0)));
            Advisory { watcher: watcher.clone(), topic, event, count }
        };
        events.into_iter().map(advisory).collect()
    }

    /// Counts the bytes of an advisory that was added to the output.
    pub const fn note_written(&mut self, bytes: usize) {
        self.unread += bytes;
    }

    /// Notes that the whole output has no more than these bytes.
    pub fn note_waiting(&mut self, bytes: usize) {
        self.unread = self.unread.min(bytes);
    }

    /// Advisories have no credit, so a client that does not keep up with them must lose its connection.
    ///
    /// # Errors
    /// `LIMIT_REACHED` for such a client.
    pub fn check_unread(&self) -> Result<(), Refusal> {
        if self.unread <= MAX_UNREAD {
            return Ok(());
        }
        Err(limit(format!(
            "{} MiB of advisories are pending for this connection: subscribe to fewer advisory topics",
            MAX_UNREAD >> 20
        )))
    }
}

fn of_temporary<K: Clone>(
    watcher: &K,
    topics: &[String],
    destination: &Destination,
    exists: bool,
) -> Option<Advisory<K>> {
    let topic = format!("Temp{}", kind(!destination.is_queue));
    let event = if exists { Event::Created } else { Event::Deleted };
    topics.contains(&topic).then(|| Advisory {
        watcher: watcher.clone(),
        topic,
        event: event(destination.clone()),
        count: None,
    })
}

fn limit(text: String) -> Refusal {
    Refusal::new(Code::LimitReached, "advisories", text)
}

impl Reported {
    /// The event of a sighting, with the stored name of its destination; `None` if the subscriber knows it already.
    fn note(
        &mut self,
        sighting: Sighting,
        written: impl Fn(&str) -> Destination,
    ) -> Option<(Arc<str>, Event)> {
        let (name, event) = match sighting {
            Sighting::Store { name, exists: true } => {
                let event = self.stores.insert(Arc::clone(&name)).then(|| Event::Created(written(&name)))?;
                (name, event)
            }
            Sighting::Store { name, .. } => (self.stores.take(&name)?, Event::Deleted(written(&name))),
            Sighting::Connected { conn, token, client_id, user, address } => {
                let id = connection_id(conn, token);
                self.connections.insert(conn, id.clone());
                (
                    Arc::default(),
                    Event::Connected { id, client_id, user, address: format!("tcp://{address}") },
                )
            }
            Sighting::Disconnected(conn) => {
                (Arc::default(), Event::Disconnected(self.connections.remove(&conn)?))
            }
            Sighting::Message { name, message } => {
                (Arc::clone(&name), Event::Message(written(&name), message))
            }
            Sighting::Attached { consumer, name, label } => {
                let id = consumer_id(consumer, label.as_deref());
                self.consumers.insert(consumer, (Arc::clone(&name), id.clone()));
                (Arc::clone(&name), Event::Attached(id, written(&name)))
            }
            Sighting::Producing { conn, label: label @ (session, value), token, name } => {
                let id =
                    Endpoint { is_producer: true, connection: connection_id(conn, token), session, value };
                self.producers.insert((conn, label), (Arc::clone(&name), id.clone()));
                (Arc::clone(&name), Event::Attached(id, written(&name)))
            }
            Sighting::Left(consumer) => {
                self.consumers.remove(&consumer).map(|(name, id)| (name, Event::Detached(id)))?
            }
            Sighting::ProducerLeft(conn, label) => {
                self.producers.remove(&(conn, label)).map(|(name, id)| (name, Event::Detached(id)))?
            }
        };
        if matches!(event, Event::Attached(..) | Event::Detached(_)) {
            let count = self.counts.entry(Arc::clone(&name)).or_default();
            *count += if matches!(event, Event::Detached(_)) { -1 } else { 1 };
            if *count == 0 {
                self.counts.remove(&name);
            }
        }
        Some((name, event))
    }
}

/// The watches behind an advisory topic: none if this broker lacks it, and two if it is about queues and topics.
fn watches_for(topic: &str) -> Vec<Watch> {
    let (subject, kind, pattern) = match topic.split_once('.') {
        None if topic == "Connection" => (Watched::Connections, "Queue", ">"),
        None if matches!(topic, "Queue" | "Topic") => (Watched::Stores, topic, ">"),
        None => return Vec::new(),
        Some((family, rest)) => {
            let subject = FAMILIES.iter().find(|(name, _)| *name == family);
            let named = if rest == ">" { Some(("*", ">")) } else { rest.split_once('.') };
            let Some(((_, subject), (kind, pattern))) = subject.zip(named) else { return Vec::new() };
            (*subject, kind, pattern)
        }
    };
    let is_meant =
        |is_topic: &bool| (kind == "*" || kind == self::kind(*is_topic)) && pattern.len() <= MAX_PATTERN;
    let watch = |is_topic| Watch { is_topic, pattern: watched_pattern(pattern, is_topic), subject };
    [false, true].into_iter().filter(is_meant).map(watch).collect()
}

/// The client's id of a connection. One of another protocol or user gets an id from its number.
fn connection_id(conn: ConnId, token: Option<String>) -> String {
    token.unwrap_or_else(|| format!("ID:postroad:{}", conn.0))
}

/// The client's id of a consumer. One of another protocol or user gets an id from its key in the engine.
fn consumer_id(key: ConsumerKey, label: Option<&str>) -> Endpoint {
    let own = || {
        let mut parts = label?.rsplitn(3, ':');
        let (value, session) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some((parts.next()?, session, value))
    };
    let (connection, session, value) =
        own().unwrap_or(("ID:postroad", key.generation.into(), key.index.into()));
    Endpoint { is_producer: false, connection: connection.to_owned(), session, value }
}

pub(super) const fn kind(is_topic: bool) -> &'static str {
    if is_topic { "Topic" } else { "Queue" }
}
