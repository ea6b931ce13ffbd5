//! Begin and end of sessions: a client comes, comes back, takes over from an earlier connection, leaves, or is lost.

use crate::access::Subject;
use crate::broker::Broker;
use crate::command::{Client, ConnId};
use crate::effect::Effect;
use crate::ingest::checks::with_user_id;
use crate::ingest::event::Facts;
use crate::scheduler::Task;
use crate::session::{OpenSession, Session, SessionEvent, SessionRequest};
use crate::state::State;
use crate::store::dead_letter::Cause;
use crate::topic::{publish, retained, settings};
use crate::{federation, session};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Right;
use postroad_model::id::WallMs;
use postroad_model::login::user_name;
use postroad_model::message::Message;
use postroad_model::name::check_topic;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_record::{Component, Extra, Record, SessionChange, SessionKey, StoredEvent, Will};
use std::sync::Arc;

/// Sessions that are looked at in one turn after a restart, or when their time comes.
const AT_ONCE: usize = 256;
/// From so many takeovers on, each within so many milliseconds of the last, two devices seem to have one client id.
const CONTESTED_FROM: u32 = 3;
const CONTESTED_MS: u64 = 30_000;

/// Carries out what clients ask of their sessions.
pub(crate) struct SessionManager<'a> {
    pub(crate) broker: &'a mut Broker,
}

impl<'a> SessionManager<'a> {
    /// For this broker.
    pub(crate) const fn new(broker: &'a mut Broker) -> Self {
        Self { broker }
    }

    /// Does what a client asks. One that has lost its session to another connection is not heard any more.
    pub(crate) fn perform(&mut self, conn: ConnId, ask: SessionRequest) {
        if let SessionRequest::Open(open) = ask {
            return self.open(conn, *open);
        }
        let Some(key) = self.broker.clients.conns.get(&conn).and_then(|conn| conn.session) else { return };
        match ask {
            SessionRequest::Open(_) => {}
            SessionRequest::Subscribe { id, subscriptions } => self.subscribe((conn, key), id, subscriptions),
            SessionRequest::Unsubscribe { id, filters } => self.unsubscribe((conn, key), id, filters),
            SessionRequest::Publish { producer, tag, id, checksum, message } => {
                self.publish((conn, key), (producer, tag), (id, checksum), message);
            }
            SessionRequest::Release { id } => self.release((conn, key), id),
            SessionRequest::Receive { consumer, tag, id } => self.receive((conn, key), (consumer, tag), id),
            SessionRequest::Complete { id } => self.complete((conn, key), id),
            SessionRequest::ForgetRetained { topic, packet } => {
                self.forget_retained((conn, key), &topic, packet);
            }
            SessionRequest::Renew { principal } => match self.renew((conn, key), principal) {
                Ok(()) => self.tell(conn, SessionEvent::Renewed),
                Err(refusal) => self.broker.hang_up(conn, refusal),
            },
            SessionRequest::Leave { expiry, with_will } => self.leave(key, expiry, with_will),
        }
    }

    /// Tells a client something when all that was done so far is durable.
    pub(super) fn tell(&mut self, conn: ConnId, event: SessionEvent) {
        let work = &mut self.broker.storage.work;
        work.emit(work.latest_step(), Effect::Session { conn, event: Box::new(event) });
    }

    pub(crate) const fn state(&mut self) -> &mut State {
        &mut self.broker.storage.state
    }

    pub(super) fn session(&mut self, key: SessionKey) -> Option<&mut Session> {
        self.state().sessions.all.get_mut(&key).map(Box::as_mut)
    }

    /// Changes a session, on disk if it is there.
    pub(crate) fn change(&mut self, session: SessionKey, change: SessionChange) {
        let on_disk = self.session(session).is_some_and(|session| session.on_disk);
        self.broker.storage.record(Record::Session { session, change }, on_disk);
    }

    fn open(&mut self, conn: ConnId, open: OpenSession) {
        let Some(client) = self.broker.clients.conns.get(&conn).map(|conn| conn.client.clone()) else {
            return;
        };
        if let Err(refusal) = self.check_open(conn, &client, &open) {
            return self.tell(conn, SessionEvent::Refused(refusal));
        }
        let found = self.state().sessions.by_client.get(&client.id).copied();
        let takeovers = found.and_then(|key| self.count_takeover(key, conn, &client)).unwrap_or_default();
        let resumed = found.filter(|&key| self.resume(key, &client.user, open.clean));
        let present = resumed.is_some();
        let session = resumed.unwrap_or_else(|| SessionKey(self.state().sessions.next));
        let on_disk = self.session(session).is_some_and(|session| session.on_disk);
        let on_disk = on_disk || open.expiry > 0 || open.will.is_some();
        let begun = SessionChange::Begun { client: client.id, user: client.user, expiry: open.expiry };
        self.broker.storage.record(Record::Session { session, change: begun }, on_disk);
        if open.will.is_some() {
            self.change(session, SessionChange::Will { will: open.will });
        }
        if let Some(state) = self.session(session) {
            (state.conn, state.lost_by_restart) = (Some(conn), false);
            state.takeovers = takeovers;
            state.drops.set(false);
        }
        let sessions = &mut self.broker.storage.state.sessions;
        sessions.connected += 1;
        sessions.most_connected = sessions.most_connected.max(sessions.connected);
        if let Some(conn) = self.broker.clients.conns.get_mut(&conn) {
            conn.session = Some(session);
            conn.stops_when_full = open.stops_when_full;
        }
        let present = federation::on_session_opened(self, session, open.clean).unwrap_or(present);
        let Some(state) = self.session(session) else { return };
        let filters = state.filters.iter().map(|(filter, held)| (filter.clone(), held.options)).collect();
        let owed = state.owed.iter().copied().collect();
        self.tell(conn, SessionEvent::Opened { present, filters, owed });
        self.consume(conn, session);
    }

    /// Counts a connection that takes a session from another one, and slows it down if that happens again and again.
    fn count_takeover(&mut self, key: SessionKey, conn: ConnId, client: &Client) -> Option<(u32, WallMs)> {
        let now = self.state().now.wall;
        let session = self.session(key)?;
        let (old, (before, at)) = (session.conn?, session.takeovers);
        let count = if now.saturating_sub(at) < CONTESTED_MS { before.saturating_add(1) } else { 1 };
        if count == CONTESTED_FROM {
            let other = &self.broker.clients.conns.get(&old)?.client.address;
            tracing::warn!(
                client = %client.id, address = %client.address, %other,
                "two devices appear to share a client id: throttling their connections. Use a unique client id for each device"
            );
        }
        if count >= CONTESTED_FROM {
            self.tell(conn, SessionEvent::Contested);
        }
        Some((count, now))
    }

    /// Refuses the client id of another user, and a will that the user may not publish.
    fn check_open(&mut self, conn: ConnId, client: &Client, open: &OpenSession) -> Result<(), Refusal> {
        let sessions = &self.broker.storage.state.sessions;
        let session = sessions.by_client.get(&client.id).and_then(|key| sessions.all.get(key));
        let state = &self.broker.storage.state;
        let is_taken = |session: &Session| {
            user_name(&session.user) != user_name(&client.user)
                && !state.was_deleted(&session.user)
                && session::is_whole(state, session)
        };
        if state.knows_users() && session.is_some_and(|session| is_taken(session)) {
            let text =
                format!("the client id '{}' belongs to another user: use a different client id", client.id);
            return Err(Refusal::new(Code::NotAuthorized, client.id.clone(), text));
        }
        let resumed = session
            .filter(|it| !open.clean && it.expiry > 0 && user_name(&it.user) == user_name(&client.user));
        if let Some(object) = resumed.and_then(|session| session::session_object(state, session)) {
            state.check_backlog(object, &client.user)?;
        }
        self.broker.check_budget(conn, None)?;
        let waiting_will = open.will.as_deref().filter(|will| will.delay > 0).map_or(0, super::bytes_of);
        match session.filter(|session| session.expiry > 0) {
            _ if open.expiry == 0 => {}
            None => self.broker.check_first_use(conn)?,
            Some(session) if waiting_will > session.will_bytes() => state.check_room_in_session()?,
            Some(_) => {}
        }
        let Some(will) = &open.will else { return Ok(()) };
        let settings = &self.broker.storage.state.settings;
        check_topic(&will.topic, settings.max_topic_bytes, settings.max_levels)?;
        let address = Address { kind: Some(Kind::Topic), name: will.topic.clone(), ..Address::default() };
        self.broker.check_address(conn, &address, Right::Send)?;
        settings::topic_to_publish(&self.broker.storage.state, &will.topic).map(|_| ())
    }

    /// Gives a connection and its session the permissions of another token of their user, under the rules of a reconnect (LGN-8).
    fn renew(&mut self, (conn, key): (ConnId, SessionKey), principal: String) -> Result<(), Refusal> {
        if self.broker.user_of(conn) == principal {
            return Ok(());
        }
        let state = &self.broker.storage.state;
        let session = &state.sessions.all[&key];
        let object = session::session_object(state, session);
        state.check_connect(&principal)?;
        object.map_or(Ok(()), |object| state.check_backlog(object, &principal))?;
        let (client, expiry) = (session.client.clone(), session.expiry);
        self.change(key, SessionChange::Begun { client, user: principal.clone(), expiry });
        self.broker.change_principal(conn, principal);
        if let Some(object) = object {
            self.broker.rebind(object, conn);
        }
        self.broker.review_consumers();
        Ok(())
    }

    /// Gives all sessions of a user to another one.
    pub(crate) fn change_user(&mut self, from: &str, to: &str) {
        let all =
            self.state().sessions.all.iter().filter(|(_, it)| it.user == from || user_name(&it.user) == from);
        let all: Vec<_> = all.map(|(key, it)| (*key, it.client.clone(), it.expiry, it.left)).collect();
        for (key, client, expiry, left) in all {
            self.change(key, SessionChange::Begun { client, user: to.to_owned(), expiry });
            if left != 0 {
                self.change(key, SessionChange::Left { at: left });
            }
        }
    }

    /// A client comes back to its session. Whether it goes on with it: else it is over.
    pub(crate) fn resume(&mut self, key: SessionKey, user: &str, clean: bool) -> bool {
        let state = &self.broker.storage.state;
        let session = &state.sessions.all[&key];
        let is_own = user_name(&session.user) == user_name(user) || !state.knows_users();
        let goes_on = !clean && session.expiry > 0 && is_own && session::is_whole(state, session);
        if let Some(old) = session.conn {
            let text = format!("another connection has taken over the client id '{}'", session.client);
            let refusal = Refusal::new(Code::Stolen, session.client.clone(), text);
            self.lost(old);
            let work = &mut self.broker.storage.work;
            work.emit(work.latest_step(), Effect::HangUp { conn: old, refusal });
        }
        // It may have ended with its connection.
        let Some(session) = self.session(key) else { return false };
        if (goes_on || session.lost_by_restart) && session.will.is_some() {
            self.change(key, SessionChange::Will { will: None });
        }
        if !goes_on {
            self.end(key);
        }
        goes_on
    }

    fn leave(&mut self, key: SessionKey, expiry: Option<u32>, with_will: bool) {
        let Some(session) = self.session(key) else { return };
        let (has_will, before) = (session.will.is_some(), session.expiry);
        if has_will && !with_will {
            self.change(key, SessionChange::Will { will: None });
        }
        // What would end with the connection is in memory only, and stays so.
        if let Some(expiry) = expiry.filter(|expiry| before > 0 && *expiry != before)
            && let Some(session) = self.session(key)
        {
            let (client, user) = (session.client.clone(), session.user.clone());
            self.change(key, SessionChange::Begun { client, user, expiry });
        }
    }

    /// The connection of a client is over.
    pub(crate) fn lost(&mut self, conn: ConnId) {
        let key = self.broker.clients.conns.get_mut(&conn).and_then(|conn| conn.session.take());
        let Some(key) = key else { return };
        self.broker.storage.state.sessions.connected -= 1;
        let now = self.state().now.wall;
        let is_drained = self.broker.is_drained(conn);
        let Some(session) = self.session(key) else { return };
        session.conn = None;
        if let Some(consumer) = session.consumer.take() {
            self.broker.lose_consumer(consumer);
        }
        let Some(session) = self.session(key) else { return };
        if is_drained && session.will.is_some() {
            return self.find_lost(key, now);
        }
        let expiry = session.expiry;
        let delay = session.will.as_ref().map_or(0, |will| will.delay.min(expiry));
        session.will_due = now.saturating_add(u64::from(delay) * 1_000);
        if expiry == 0 {
            return self.end(key);
        }
        self.change(key, SessionChange::Left { at: now });
        if delay == 0 {
            self.publish_will(key);
        }
        self.watch(key);
    }

    /// A session is over, with its queue. A will that waits is published now.
    fn end(&mut self, key: SessionKey) {
        self.publish_will(key);
        let object = {
            let state = self.state();
            state.sessions.all.get(&key).and_then(|session| session::session_object(state, session))
        };
        if let Some(object) = object {
            self.broker.delete_object_now(object);
        }
        let filters: Vec<String> =
            self.session(key).map(|it| it.filters.keys().cloned().collect()).unwrap_or_default();
        filters.iter().for_each(|filter| self.leave_group(filter));
        self.change(key, SessionChange::Ended);
    }

    fn publish_will(&mut self, key: SessionKey) {
        let Some(will) = self.session(key).and_then(|session| session.will.clone()) else { return };
        self.change(key, SessionChange::Will { will: None });
        let client = self.session(key).map(|session| session.client.clone()).unwrap_or_default();
        let Will { topic, message, annotations, durable, retain, ttl_ms, .. } = *will;
        let mut message = match Message::from_stored(message, annotations) {
            Ok(message) => message,
            Err(error) => return tracing::error!(%client, %topic, %error, "failed to read a will message"),
        };
        let user = self.session(key).map(|session| session.user.clone()).unwrap_or_default();
        let retain = retain && !self.is_outdated(key, &topic);
        let opened = self.session(key).map(|session| session.opened).filter(|opened| *opened != 0);
        let state = self.state();
        // It dates from its connection, so that it can't replace the state of a later one behind a broken link (NS-11).
        let as_of = opened.unwrap_or(state.runtime.stamp_time);
        if state.was_deleted(&user) {
            return tracing::warn!(%client, %topic, user = user_name(&user), "will message not published: its user was deleted");
        }
        let mut checked = state.check_right(&user, Right::Send, &Subject::Topic(topic.clone()));
        if state.person(&user).is_some() && !state.settings.populate_user_id {
            checked = checked.and_then(|()| state.check_stated_user(&user, &message));
        }
        if let Err(refusal) = checked {
            return tracing::warn!(%client, %topic, error = %refusal, "will message not published");
        }
        let mut allowed = settings::topic_to_publish(state, &topic).map(|place| place.label(&mut message));
        if state.settings.populate_user_id {
            allowed = with_user_id(&message, user_name(&user)).map(|named| message = named).and(allowed);
        }
        let report = state.reports_for(|| &user, ReportOptions::default(), &message).unwrap_or_default();
        let expires = if ttl_ms == 0 { 0 } else { state.now.wall.saturating_add(ttl_ms) };
        let durable = durable || state.settings.force_persistence;
        let facts = Facts { durable, priority: 4, expires, stays_on_disk: false };
        let publisher = Extra::publisher_of(state.knows_users().then_some(user.as_str()), None);
        let is_empty = message.data().is_some_and(|data| data.is_empty());
        let body = state.bodies.add(message);
        state.bodies.hold(body, false);
        if retain && is_empty && allowed.is_ok() {
            retained::forget_as_of(self.broker, &topic, as_of);
        }
        let extra = Extra { report, publisher, ..Extra::default() };
        let published = allowed.and_then(|()| {
            let retain_as_of = (retain && !is_empty).then_some(as_of);
            publish::publish_to_topic(self.broker, &topic, body, &facts, extra.clone(), retain_as_of)
        });
        self.state().runtime.traffic.received += u64::from(published.is_ok());
        if let Err(refusal) = published {
            let event = self.state().event(0, body, &facts, Some(Arc::new(extra)));
            self.dead_letter_will(&client, &topic, &event, refusal);
        }
        self.state().bodies.release(body, false);
    }

    /// Nobody is there to be told that a will is refused.
    fn dead_letter_will(&mut self, client: &str, topic: &str, will: &StoredEvent, refusal: Refusal) {
        let (code, component) = (refusal.code, Component::Client(client).into());
        let cause = Cause { code, text: refusal.message, component, named_object: None, annotations: None };
        let dest =
            Address { kind: Some(Kind::Topic), name: topic.to_owned(), ..Address::default() }.to_string();
        let letters = self.broker.storage.dead_letter_queue();
        if self.broker.store_dead_letter(letters, letters, will, &dest, &cause) {
            tracing::warn!(%client, %topic, %code, error = %cause.text, "will message not published: stored as a dead letter");
        } else {
            tracing::error!(%client, %topic, %code, error = %cause.text, "will message not published, and the dead-letter queue is full");
        }
    }

    /// Whether something was retained on the topic of a will that has waited, after its client was lost.
    fn is_outdated(&self, key: SessionKey, topic: &str) -> bool {
        let state = &self.broker.storage.state;
        let Some(session) = state.sessions.all.get(&key).filter(|session| session.left != 0) else {
            return false;
        };
        retained::retained_at(state, topic)
            .is_some_and(|at| at > session.left || (at == session.left && session.lost_by_restart))
    }

    fn forget_retained(
        &mut self,
        (conn, key): (ConnId, SessionKey),
        topic: &str,
        packet: Option<(u16, u32)>,
    ) {
        let taken = &self.state().sessions.all[&key].taken;
        let is_repeated = packet.is_some_and(|(id, checksum)| taken.get(&id) == Some(&checksum));
        let (user, subject) = (self.broker.user_of(conn), Subject::Topic(topic.to_owned()));
        // The message itself is refused, too, and that is told.
        if !is_repeated
            && self.broker.storage.state.check_right(user, Right::Send, &subject).is_ok()
            && settings::topic_to_publish(self.state(), topic).is_ok()
        {
            retained::forget_retained(self.broker, topic);
        }
        self.tell(conn, SessionEvent::Forgotten);
    }

    /// Sees to it that a session without a connection is looked at when its time comes.
    fn watch(&mut self, key: SessionKey) {
        let Some(session) = self.session(key) else { return };
        let Some(at) = session.due() else { return };
        let before = std::mem::replace(&mut session.watched, at);
        self.state().sessions.due.remove(&(before, key));
        self.state().sessions.due.insert((at, key));
        self.set_timer();
    }

    /// One timer serves all sessions: one for each connection that ever ended would stay for weeks.
    pub(super) fn set_timer(&mut self) {
        let crate::storage::Storage { state: State { sessions, .. }, work } = &mut self.broker.storage;
        if let Some(&(at, _)) = sessions.due.first()
            && (at < sessions.timer || !work.has_wall_timer(Task::Sessions, sessions.timer))
        {
            let before = std::mem::replace(&mut sessions.timer, at);
            work.move_wall_timer(Task::Sessions, before, at);
        }
    }

    /// Publishes the wills and ends the sessions whose time has come; whether there is more to do.
    pub(crate) fn run(&mut self) -> bool {
        let now = self.state().now.wall;
        for _ in 0..AT_ONCE {
            if let Some((key, by)) = self.state().sessions.overtaken.pop_first() {
                self.shift(key, by, now);
                continue;
            }
            if let Some(key) = self.state().sessions.found.pop() {
                self.find_lost(key, now);
                continue;
            }
            let Some(&(at, key)) = self.state().sessions.due.first().filter(|(at, _)| *at <= now) else {
                self.set_timer();
                return false;
            };
            self.state().sessions.due.remove(&(at, key));
            if key == super::groups::GROUPS {
                self.end_groups();
            }
            self.look_at(key, now);
            self.broker.storage.work.end_long_step();
        }
        true
    }

    /// The clock has stepped: a session without a connection, and its will, keep the time that they had left.
    fn shift(&mut self, key: SessionKey, by: i64, now: WallMs) {
        let Some(session) = self.session(key).filter(|session| session.left != 0) else { return };
        if session.will_due != 0 {
            session.will_due = session.will_due.saturating_add_signed(by).max(1);
        }
        let at = session.left.saturating_add_signed(by).min(now).max(1);
        self.change(key, SessionChange::Left { at });
        self.watch(key);
    }

    /// A restart, a failover or a drain has ended the connection of a session. Its will waits for the client to reconnect.
    fn find_lost(&mut self, key: SessionKey, now: WallMs) {
        let Some(session) = self.session(key).filter(|session| session.conn.is_none()) else { return };
        session.lost_by_restart = true;
        let waits = session
            .will
            .as_ref()
            .map(|will| (u64::from(will.delay.min(session.expiry)) * 1_000).max(will.grace_ms.into()));
        session.will_due = now.saturating_add(waits.unwrap_or_default());
        if session.left == 0 {
            self.change(key, SessionChange::Left { at: now });
        }
        self.watch(key);
    }

    fn look_at(&mut self, key: SessionKey, now: WallMs) {
        let Some(session) = self.session(key).filter(|session| session.conn.is_none()) else { return };
        if session.will.is_some() && session.will_due <= now {
            self.publish_will(key);
        }
        let Some(session) = self.session(key) else { return };
        if session.ends().is_some_and(|ends| ends <= now) {
            let state = &self.broker.storage.state;
            let session = &state.sessions.all[&key];
            let backlog = session::session_object(state, session).and_then(|object| state.backlog(object));
            let messages = backlog.map_or(0, |queue| queue.log.len());
            tracing::info!(client = %session.client, messages, "the session of an offline client has expired");
            self.broker.storage.state.runtime.traffic.skipped += messages;
            return self.end(key);
        }
        self.watch(key);
    }
}
