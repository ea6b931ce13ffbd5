//! Subscriptions of a session: all its filters lead to one queue, which has one order.

use crate::client::consumer::{Consumer, Source};
use crate::command::ConnId;
use crate::session::manager::SessionManager;
use crate::session::{Filter, Granted, OBJECT, SESSION_LINK, Session, SessionEvent, Subscription};
use crate::state::State;
use crate::subscription::limits;
use crate::topic::subscribe::reader_of;
use crate::topic::{figures, publish, retained, settings};
use crate::{federation, session};
use postroad_engine_api::NETWORK;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Right;
use postroad_model::id::{EventId, ObjectKey, StoreKey};
use postroad_model::name::check_topic_filter;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{NamedObjectSettings, RedeliverySettings};
use postroad_record::{MadeBy, Owner, SessionChange, SessionKey, StoredEvent};

/// Filters that one session may have.
const FILTERS: usize = 5_000;
/// Messages that nobody asked to keep wait in a session's queue at most: further ones are left out.
const UNKEPT: u64 = 10_000;
/// The same in bytes.
const UNKEPT_BYTES: u64 = 16 << 20;

impl SessionManager<'_> {
    pub(super) fn subscribe(
        &mut self,
        (conn, key): (ConnId, SessionKey),
        id: u16,
        subscriptions: Vec<Subscription>,
    ) {
        let mut retained: Option<(EventId, EventId)> = None;
        let mut granted = Vec::with_capacity(subscriptions.len());
        for subscription in subscriptions {
            let added = self.subscribe_one((conn, key), &subscription);
            if let Ok(Some((first, last))) = added {
                retained = Some((retained.map_or(first, |(first, _)| first), last));
            }
            let Subscription { filter, options, .. } = subscription;
            let filter = self.network_filter(key, &filter).unwrap_or(filter);
            granted.push(Granted { filter, options, refusal: added.err() });
            self.broker.storage.work.end_long_step();
        }
        self.follow_policies(key);
        self.tell(conn, SessionEvent::Subscribed { id, granted, retained });
    }

    /// Gives a session the limits of its present filters.
    fn follow_policies(&mut self, key: SessionKey) {
        if !self.state().policy_index().is_empty()
            && let Some(object) = self.queue_of(key).and_then(|queue| self.state().stores.backlog_of(queue))
        {
            limits::refresh_limits(self.broker, object);
        }
    }

    /// Adds or changes one subscription. The numbers of the retained messages that the queue got for it.
    fn subscribe_one(
        &mut self,
        (conn, key): (ConnId, SessionKey),
        wanted: &Subscription,
    ) -> Result<Option<(EventId, EventId)>, Refusal> {
        let Subscription { filter, options, retained, only_if_new } = wanted;
        let is_of_network = self.network_filter(key, filter).is_some();
        let Some(session) = self.session(key) else { return Ok(None) };
        let is_new = !is_of_network && !session.filters.contains_key(filter);
        if is_new && session.filters.len() >= FILTERS {
            let text = format!("a session can have at most {FILTERS} topic filters: use wildcards");
            return Err(Refusal::new(Code::LimitReached, filter.clone(), text));
        }
        if is_new && session.on_disk {
            self.broker.check_first_use(conn)?;
        }
        if is_new {
            self.broker.check_budget(conn, None)?;
        }
        let change = SessionChange::Subscribed { filter: filter.clone(), options: *options };
        if super::is_elsewhere(filter) {
            self.change(key, change);
            return Ok(None);
        }
        let settings = &self.broker.storage.state.settings;
        check_topic_filter(filter, settings.max_topic_bytes, settings.max_levels)?;
        let address = Address { kind: Some(Kind::Topic), name: filter.clone(), ..Address::default() };
        self.broker.check_address(conn, &address, Right::Receive)?;
        settings::topics_to_subscribe(self.state(), filter)?;
        publish::report_dotted_twin(self.broker, conn, filter);
        let wants_retained = *retained && (is_new || !only_if_new);
        if wants_retained {
            retained::check_search(self.state(), filter)?;
        }
        let is_first = self.queue_of(key).is_none();
        self.make_queue((conn, key), filter)?;
        if federation::subscribe_session(self, (conn, key), wanted)? {
            self.change(
                key,
                SessionChange::Subscribed { filter: format!("{NETWORK}{filter}"), options: *options },
            );
        } else {
            if let Some(filter) = self.network_filter(key, filter) {
                // That subscription was deleted.
                self.change(key, SessionChange::Unsubscribed { filter });
            }
            self.change(key, change);
            if is_new && let Some(event) = self.behind_stored(key) {
                self.change(key, SessionChange::Since { filter: filter.clone(), event });
            }
        }
        if is_first {
            // Behind many retained messages, the limits would wait as they do for a backlog of earlier filters.
            self.follow_policies(key);
        }
        let queue = self.queue_of(key).filter(|_| wants_retained);
        Ok(queue.and_then(|queue| self.add_retained(key, queue, filter)))
    }

    /// The id of the next publication, if earlier ones are stored that a session may yet look at, now or after a restart.
    fn behind_stored(&mut self, key: SessionKey) -> Option<EventId> {
        let state = self.state();
        let object = state.objects.get(&session::session_object(state, state.sessions.all.get(&key)?)?)?;
        let log = state.store(object.store)?;
        log.log.first_from(object.begin).map(|_| log.next_id)
    }

    pub(super) fn unsubscribe(&mut self, (conn, key): (ConnId, SessionKey), id: u16, filters: Vec<String>) {
        let mut ended = Vec::with_capacity(filters.len());
        for mut filter in filters {
            if let Some(of_network) = self.network_filter(key, &filter) {
                federation::unsubscribe_session(self, key, &std::mem::replace(&mut filter, of_network));
            }
            let existed = self.session(key).is_some_and(|session| session.filters.contains_key(&filter));
            if existed {
                self.change(key, SessionChange::Unsubscribed { filter: filter.clone() });
                self.leave_group(&filter);
            }
            ended.push((filter, existed));
        }
        self.follow_policies(key);
        self.tell(conn, SessionEvent::Unsubscribed { id, ended });
    }

    /// The object with the queue of a session, made with its first subscription.
    fn make_queue(&mut self, (conn, key): (ConnId, SessionKey), filter: &str) -> Result<(), Refusal> {
        if self.queue_of(key).is_some() {
            return Ok(());
        }
        let Some(session) = self.session(key) else { return Ok(()) };
        let (client, user, persistent) = (session.client.clone(), session.user.clone(), session.expiry > 0);
        if persistent {
            self.state().check_disk(filter)?;
        }
        let settings = NamedObjectSettings {
            persistent,
            // Clients may lose their connections for as long as they like.
            redelivery: RedeliverySettings { max_delivery_attempts: -1, ..RedeliverySettings::default() },
            // Without a filter of its own: the session has them.
            topics: Some(reader_of("", &user)),
            ..NamedObjectSettings::default()
        };
        let log = self.broker.storage.topic_log();
        self.broker.storage.create_object(log, Owner::Client(client), OBJECT, settings, MadeBy::FirstUse);
        self.consume(conn, key);
        Ok(())
    }

    pub(super) fn queue_of(&mut self, key: SessionKey) -> Option<StoreKey> {
        let state = self.state();
        let object = session::session_object(state, state.sessions.all.get(&key)?)?;
        state.object_index.backlogs.get(&object).copied()
    }

    /// Attaches a client to the queue of its session, if that has one.
    pub(super) fn consume(&mut self, conn: ConnId, key: SessionKey) {
        let Some(queue) = self.queue_of(key) else { return };
        if let Some(object) = self.state().stores[queue].backlog_of {
            self.broker.rebind(object, conn);
        }
        let mut consumer = Consumer::new(conn, SESSION_LINK, queue, Source::Queue);
        consumer.user = self.state().knows_users().then(|| self.broker.user_of(conn).into());
        let consumer = self.broker.insert_consumer(consumer, 0);
        if let Some(session) = self.session(key) {
            session.consumer = Some(consumer);
        }
        let queue = self.state().store(queue).and_then(|store| store.queue());
        let sent_up_to = queue.map_or(0, |queue| queue.returned_up_to);
        self.tell(conn, SessionEvent::Consuming { consumer, sent_up_to });
    }

    /// Puts the retained publications that a filter matches into the queue of a session; the numbers that they have there.
    fn add_retained(&mut self, key: SessionKey, queue: StoreKey, filter: &str) -> Option<(EventId, EventId)> {
        let user = self.session(key)?.user.clone();
        let storage = &mut self.broker.storage;
        let ids: Vec<EventId> = retained::retained(&storage.state, filter).collect();
        let mut added = figures::fill(storage, queue, &user, filter);
        let Some(log) = storage.state.fanout.retained else { return added };
        for id in ids {
            let Some(entry) = storage.state.store(log).and_then(|log| log.log.get(id)) else { continue };
            let topic =
                entry.event().extra.as_ref().and_then(|extra| extra.topic.as_deref()).unwrap_or_default();
            if storage.state.withholds(&user, topic) {
                continue;
            }
            let event = storage.state.stores[log].corrected(entry.event());
            let (on_disk, after) = (entry.on_disk(), entry.after());
            let store = storage.state.store(queue)?;
            let (number, persistent) = (store.next_id, !store.in_memory);
            let event = StoredEvent { id: number, ..event };
            storage.copy_into(queue, event, after, persistent && on_disk);
            added = Some((added.map_or(number, |(first, _)| first), number));
            storage.work.end_long_step();
        }
        added
    }
}

/// Whether a session is to have a publication on a topic that one of its filters matches. Nothing is kept for a client that is
/// away which it would get at most once.
pub(crate) fn session_wants(state: &State, object: ObjectKey, event: &StoredEvent) -> bool {
    let Some(extra) = event.extra.as_deref() else { return false };
    let topic = extra.topic.as_deref().unwrap_or_default();
    let Some(Owner::Client(client)) = state.objects.get(&object).map(|object| &object.owner) else {
        return false;
    };
    let sessions = &state.sessions;
    let Some(session) = sessions.by_client.get(client).and_then(|key| sessions.all.get(key)) else {
        return false;
    };
    if !event.durable && session.conn.is_none() {
        return false;
    }
    let is_own = extra.client_id() == Some(client.as_str());
    let wants = |Filter { options, since }| {
        since <= event.id && !(is_own && options.no_local) && (session.conn.is_some() || options.qos > 0)
    };
    (session.wants_all(event.id, is_own) || session.filters.matching(topic).any(wants))
        && (event.durable || !is_too_slow(state, session, object))
}

/// Whether an object is a session with a message that none of its filters matches, or with more than `most` messages to check.
pub(crate) fn may_hold_unsubscribed(state: &State, key: ObjectKey, most: u64) -> bool {
    let object = &state.objects[&key];
    let filters = session::session_filters(state, &object.owner).filter(|_| &*object.name == OBJECT);
    let (Some(filters), Some(queue)) = (filters, state.backlog(key)) else { return false };
    queue.log.len() > most
        || queue.log.from(0).any(|entry| {
            let topic = entry.event().extra.as_ref().and_then(|extra| extra.topic.as_deref());
            filters.matching(topic.unwrap_or_default()).next().is_none()
        })
}

/// Whether so many messages wait for a client that one of QoS 0 is left out.
fn is_too_slow(state: &State, session: &Session, object: ObjectKey) -> bool {
    let (waiting, bytes) = state.backlog(object).map_or((0, 0), |queue| (queue.log.len(), queue.bytes));
    let is_slow = waiting >= UNKEPT || bytes >= UNKEPT_BYTES;
    if is_slow {
        state.sessions.dropped.update(|dropped| dropped + 1);
        if !session.drops.replace(true) {
            tracing::warn!(client = %session.client, waiting, "dropping QoS 0 messages for a slow client");
        }
    }
    is_slow
}

impl Session {
    /// Whether all its filters hold for an event, and their options leave out nothing just now.
    fn wants_all(&self, id: EventId, is_own: bool) -> bool {
        self.conn.is_some() && !is_own && self.latest_since <= id
    }
}

impl SessionManager<'_> {
    /// A filter as its session has it, if it is a subscription of the network.
    pub(crate) fn network_filter(&self, key: SessionKey, filter: &str) -> Option<String> {
        let session = self.broker.storage.state.sessions.all.get(&key)?;
        Some(format!("{NETWORK}{filter}")).filter(|filter| session.filters.contains_key(filter))
    }
}
