//! A client's message: first everything that may refuse it, then what it becomes there (DUP-2, QU-9).
//! A publish does both at once; a transaction does the second when it commits.

use crate::broker::Broker;
use crate::client::Clients;
use crate::client::place::{Placed, TopicPlace};
use crate::command::{Client, ConnId};
use crate::effect::Step;
use crate::ingest::event::{Entry, Facts};
use crate::ingest::{Body, Candidate, Fate, Source};
pub(crate) use crate::message::bodies::BodySource as Sent;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::message_ids::MAX_KNOWN_ID;
use crate::{hooks, traffic};
use postroad_model::address::Options;
use postroad_model::annotations::{Delay, NO_RFH2, Repeat};
use postroad_model::id::{BodyId, EventId, StoreKey, StoreUid, WallMs};
use postroad_model::ineffective;
use postroad_model::message::{DUPLICATE_ID, Incoming, bad_message};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_model::transit::Transit;
use postroad_record::{Extra, PreparedSend, STEP_MS, StoredEvent};
use postroad_store::durations::{Basis, shifted};
use std::sync::Arc;

/// A message that its store takes, without its bytes.
#[derive(Debug)]
pub(crate) struct Admitted {
    /// The store.
    pub(crate) store: StoreKey,
    /// For another broker's queue: where that is.
    envelope: Option<Arc<Transit>>,
    pub(super) facts: Facts,
    /// Its delivery time, if that is still to come.
    pub(super) due: Option<WallMs>,
    due_basis: Basis,
    repeat: Option<Box<Repeat>>,
    pub(super) message_id: Option<String>,
    /// The reports that its sender wants.
    pub(super) report: ReportOptions,
    /// The event that it repeats; 0 for one that is not known any more, or waits for its time.
    repeats: Option<EventId>,
    /// Its topic, if that has no channel or topic objects say something of it.
    pub(super) topic: Option<Arc<TopicPlace>>,
    /// True if the message stays for later subscribers.
    retain: bool,
}

/// The sender of a message.
#[derive(Clone, Copy)]
pub(crate) enum Sender<'a> {
    /// The client of this connection.
    Connected(ConnId),
    /// The client who began a transaction. Its connection may be gone.
    Known(&'a Client),
    /// No client of this broker.
    Broker,
}

impl Admitted {
    /// Whether it is to be on disk in its store.
    pub(crate) fn is_durable(&self, store: &Store) -> bool {
        store.keeps_on_disk(self.facts.durable)
    }

    /// Whether it becomes an event, now or later; else it repeats one.
    pub(crate) const fn takes_room(&self) -> bool {
        self.repeats.is_none()
    }

    /// Bytes that its record may take besides those that every record has.
    pub(crate) fn extra_len(&self) -> usize {
        let envelope = self.envelope.as_ref().and_then(|envelope| envelope.destination.as_ref());
        self.message_id.as_ref().map_or(0, String::len)
            + envelope.map_or(0, |to| to.store.len() + to.broker.len())
            + self.topic.as_ref().map_or(0, |topic| topic.name.len())
            + self.repeat.as_ref().map_or(0, |repeat| size_of::<Repeat>() + repeat.cron.len())
    }

    /// Its topic, or its queue at another broker, if its store has another name.
    pub(crate) fn destination(&self) -> Option<&str> {
        let away = || Some(self.envelope.as_ref()?.destination.as_ref()?.store.as_str());
        self.topic.as_ref().map(|topic| &*topic.name).or_else(away)
    }

    /// The form in which a prepared transaction records it.
    pub(crate) fn prepared(&self, uid: StoreUid, body: BodyId, arrived: WallMs) -> PreparedSend {
        let extra = Extra {
            message_id: self.message_id.clone(),
            transit: self.envelope.clone(),
            topic: self.topic.as_ref().map(|topic| topic.name.clone()),
            report: self.report,
            ..Extra::default()
        };
        let Facts { durable, priority, expires, .. } = self.facts;
        let extra = (!extra.is_empty()).then(|| Arc::new(extra));
        let event = StoredEvent { id: 0, body, arrived, expires, priority, durable, extra };
        let (due, repeat) = (self.due.unwrap_or(0), self.repeat.clone());
        PreparedSend { store: self.store, uid, event, due, repeat, retain: self.retain, message: None }
    }
}

impl From<&PreparedSend> for Admitted {
    fn from(send: &PreparedSend) -> Self {
        let Extra { message_id, transit, topic, report, .. } =
            send.event.extra.as_deref().cloned().unwrap_or_default();
        Self {
            store: send.store,
            envelope: transit,
            facts: Facts::of(&send.event),
            due: (send.due > 0).then_some(send.due),
            due_basis: Basis::Unknown,
            repeat: send.repeat.clone(),
            message_id,
            report,
            repeats: None,
            // The topic's settings were applied when the message was admitted.
            topic: topic
                .map(|name| Arc::new(TopicPlace { name, max_expiry: 0, content_type: None, retains: false })),
            retain: send.retain,
        }
    }
}

impl Broker {
    /// Publishes into a store, and says for which earlier step the answer must wait besides the one under way. `None`: the message was
    /// refused, and is acknowledged as a dead letter.
    pub(crate) fn publish_into(
        &mut self,
        conn: ConnId,
        placed: Placed,
        options: &Options,
        mut message: Box<Incoming>,
    ) -> Result<Option<Step>, Refusal> {
        self.storage.state.check_unclaimed("")?;
        if let Some(section) = message.import.take() {
            return self.import(conn, placed, options, *message, &section).map(Some);
        }
        match self.admit_sent(Source::Client(conn), placed, options, &mut message) {
            Ok(admitted) => {
                Ok(Some(self.let_in(Sender::Connected(conn), admitted, Sent::New(message.message))))
            }
            Err(refusal) => self.keep_refused(conn, &message, refusal).map(|()| None),
        }
    }

    /// Admits a client's message to its place.
    ///
    /// # Errors
    /// The refusal.
    #[expect(clippy::inline_always, reason = "it saves copies of the message's facts on the hot path")]
    #[inline(always)]
    pub(crate) fn admit_sent(
        &mut self,
        source: Source,
        placed: Placed,
        options: &Options,
        message: &mut Incoming,
    ) -> Result<Admitted, Refusal> {
        if self.storage.state.store(placed.store).is_none() {
            let text = "the queue or channel was deleted: recreate the producer";
            return Err(Refusal::new(Code::Deleted, String::new(), text));
        }
        if message.has_ineffective
            && let Source::Client(conn) | Source::Transaction(conn) = source
            && let Some(conn) = self.clients.conns.get_mut(&conn)
        {
            conn.warn_of(ineffective::of_message(&message.message, message.priority));
        }
        if let Some(id) = message.message_id.as_mut().filter(|id| id.starts_with(DUPLICATE_ID)) {
            complete_duplicate_id(id, &placed);
        }
        self.screen(placed.store, source, message.message.len() as u64, message.message_id.as_deref())?;
        let admitted = self.storage.state.prepare(placed, options, message)?;
        let candidate = Candidate {
            body: Body::New(&message.message),
            facts: &admitted.facts,
            fate: match (admitted.repeats, admitted.due) {
                (Some(_), _) => Fate::Dropped,
                (None, Some(_)) => Fate::Scheduled,
                (None, None) => Fate::Stored,
            },
            topic: admitted.topic.as_ref().map(|topic| &*topic.name),
            message_id: admitted.message_id.as_deref(),
            is_retained: admitted.retain,
            extra: None,
            may_be_copied: true,
        };
        self.find_room(admitted.store, source, &candidate)?;
        Ok(admitted)
    }

    /// Lets a message in that was admitted: nothing refuses it any more. The earlier step for which its answer must wait.
    pub(crate) fn let_in(&mut self, sender: Sender<'_>, admitted: Admitted, sent: Sent) -> Step {
        let due_basis = admitted.due_basis;
        let Admitted {
            store, envelope, facts, due, repeat, message_id, report, repeats, topic, retain, ..
        } = admitted;
        let key = self.storage.latest_place(store, topic.as_ref().map(|topic| &*topic.name));
        if let Some(first) = repeats {
            return self.storage.take_repeated(key, first, &facts, sent);
        }
        let topic_name = topic.as_ref().map(|topic| &topic.name);
        traffic::count_received(&mut self.storage.state, key, topic_name, &sent, &facts);
        let Some(store) = self.storage.state.store(key) else { return Step(0) };
        let is_wanted = due.is_some() || self.storage.state.is_wanted(store, topic.as_ref());
        let retain = retain && !store.is_queue();
        if !is_wanted && !retain {
            // Nobody waits for it (RET-2): accepted, not stored.
            self.storage.state.stores[key].meters.unwanted += 1;
            self.storage.state.runtime.traffic.unrouted += 1;
            return Step(0);
        }
        let takes_commands = self.storage.state.takes_commands(key);
        let name = topic.as_ref().map_or(&store.name, |topic| &topic.name);
        let retained_at = retain.then_some(self.storage.state.runtime.stamp_time);
        // The publisher matters only where a reader leaves out what its own client published (AM-10). Who is a reader when a
        // message is due is not known yet.
        let named = store.channel().is_some_and(|channel| due.is_some() || channel.readers.no_local > 0)
            || (!store.is_queue() && hooks::has_no_local_topics(&self.storage.state));
        let knows_users = self.storage.state.knows_users();
        let Clients { conns, latest_extra, .. } = &mut self.clients;
        let client = match sender {
            _ if !(named || takes_commands || knows_users) => None,
            Sender::Connected(conn) => conns.get(&conn).map(|conn| &conn.client),
            Sender::Known(client) => Some(client),
            Sender::Broker => None,
        };
        // A command may do what its sender may do.
        let user = takes_commands.then(|| client.map(|client| client.user.clone()).unwrap_or_default());
        let transit =
            user.map(|user| Arc::new(Transit { user: Some(user), ..Transit::default() })).or(envelope);
        // The step of a commit is large enough without copies.
        // Only the log remembers a duplicate id.
        let may_skip_log = store.is_hidden
            && matches!(sent, Sent::New(_))
            && !message_id.as_ref().is_some_and(|id| id.starts_with(DUPLICATE_ID));
        let user = client.filter(|_| knows_users).map(|client| &*client.user);
        let client_id = client.filter(|_| named).map(|client| &*client.id);
        let topic = store.is_hidden.then_some(name);
        let message_id = message_id.filter(|id| store.recognises(id));
        let extra = if user.is_none()
            && client_id.is_none()
            && message_id.is_none()
            && transit.is_none()
            && topic.is_none()
            && report.is_empty()
        {
            None
        } else {
            Some(shared(
                latest_extra,
                Extra { message_id, transit, report, ..Extra::default() },
                topic,
                user,
                client_id,
            ))
        };
        if let Some(due) = due {
            self.storage.take_for_later(key, (due, repeat), due_basis, &facts, extra, sent);
            return Step(0);
        }
        let body = self.storage.state.bodies.take_in(sent);
        self.enter(key, body, &facts, extra, Entry { is_wanted, retained_at, may_skip_log });
        Step(0)
    }
}

/// Adds the destination to a duplicate id, where one store serves many: each destination has ids of its own (DUP-13). Of one that is
/// too long to be remembered, a digest replaces the second part.
#[cold]
fn complete_duplicate_id(id: &mut String, placed: &Placed) {
    let away = placed.envelope.as_ref().and_then(|envelope| envelope.destination.as_ref());
    let topic = placed.topic.iter().map(|topic| &*topic.name);
    for name in topic.chain(away.into_iter().flat_map(|to| [to.store.as_str(), to.broker.as_str()])) {
        id.push('\0');
        id.push_str(name);
    }
    if id.len() > MAX_KNOWN_ID {
        let (head, rest) = id.split_at(id.floor_char_boundary(MAX_KNOWN_ID / 2));
        *id = format!("{head}\0{}\0{:x}", rest.len(), postroad_model::id::digest(&[rest.as_bytes()]));
    }
}

/// The extra facts of a message. Messages that have the same share them with the message before, which is `latest`.
fn shared(
    latest: &mut Option<Arc<Extra>>,
    extra: Extra,
    topic: Option<&Arc<str>>,
    user: Option<&str>,
    client_id: Option<&str>,
) -> Arc<Extra> {
    if extra.message_id.is_some() || client_id.is_some() {
        return Arc::new(Extra {
            publisher: Extra::publisher_of(user, client_id),
            topic: topic.cloned(),
            ..extra
        });
    }
    let is_same = |latest: &Arc<Extra>| {
        (&latest.transit, latest.topic.as_ref(), latest.report) == (&extra.transit, topic, extra.report)
            && latest.principal() == user
    };
    latest.take_if(|latest| !is_same(latest));
    Arc::clone(latest.get_or_insert_with(|| {
        Arc::new(Extra { publisher: Extra::publisher_of(user, None), topic: topic.cloned(), ..extra })
    }))
}

impl Storage {
    /// A repeated publish is accepted and not stored; the store's archives record it (ARC-3, ARC-5). The answer must
    /// not overtake the first one, which may still be on its way to the disk.
    fn take_repeated(&mut self, key: StoreKey, first: EventId, facts: &Facts, sent: Sent) -> Step {
        self.state.count(key, |c| c.deduplicated_total += 1);
        // The original may still be scheduled. Then it has not arrived, and there is no second arrival to archive.
        if first > 0 && self.state.has_archive(key) {
            let body = self.state.bodies.take_in(sent);
            let event = self.state.event(first, body, facts, None);
            self.record_arrival(key, event, true);
        }
        self.state.store(key).map_or(Step(0), |store| store.last_after)
    }
}

impl State {
    /// The subscriptions to the topic of a message, and the steps that it takes to find them.
    pub(crate) fn search_cost(&self, admitted: &Admitted) -> u64 {
        let filters = &self.fanout.filters;
        let Some(store) = self.store(admitted.store).filter(|store| !store.is_queue() && !filters.is_empty())
        else {
            return 0;
        };
        let mut readers = Vec::new();
        filters.take_steps();
        filters.matches(admitted.topic.as_ref().map_or(&store.name, |topic| &topic.name), &mut readers);
        readers.len() as u64 + filters.take_steps()
    }

    /// The event that this message repeats, if the store recognises repeated message-ids (DUP-11).
    pub(crate) fn repeats(&self, store: &Store, message_id: Option<&str>) -> Option<EventId> {
        let message_id = message_id.filter(|id| store.recognises(id))?;
        store.message_ids.find(message_id, self.now.wall, store.publisher_dedupe_window())
    }

    /// What a message becomes at its place, if that admits it.
    ///
    /// # Errors
    /// The refusal of what the sender asks for.
    #[expect(clippy::inline_always, reason = "it saves copies of the message's facts on the hot path")]
    #[inline(always)]
    fn prepare(
        &self,
        Placed { store: key, envelope, defaults, topic }: Placed,
        options: &Options,
        message: &mut Incoming,
    ) -> Result<Admitted, Refusal> {
        let store = &self.stores[key];
        if let Some(defaults) = defaults {
            defaults.apply(message);
        }
        if options.omits_rfh2 {
            message.message = message.message.marked(NO_RFH2).map_err(bad_message)?;
        }
        let report = options.report.unwrap_or(message.report);
        if report.needs_reply_to() && message.message.reply_to().is_none() {
            let text = "the message requests reports but has no reply-to address: set one";
            return Err(Refusal::new(Code::MissingReplyTo, store.name.to_string(), text));
        }
        if let Some(Delay::For(ms)) = message.delay
            && message.repeat.is_none()
        {
            message.postpone_expiry(ms, self.now.wall)?;
        }
        let mut facts = self.facts(store, options, message);
        facts.durable |= self.settings.force_persistence;
        if let Some(topic) = &topic {
            facts.expires = self.capped(facts.expires, topic.max_expiry);
            topic.label(&mut message.message);
            message.retain |= topic.retains;
        }
        let repeats = self.repeats(store, message.message_id.as_deref());
        if repeats.is_some_and(|first| first > 0) {
            self.check_repeated_arrival(store, facts.durable)?;
        }
        let mut repeat = message.repeat.take();
        let due = match &mut repeat {
            Some(repeat) => Some(self.begin_repeats(repeat, &mut facts)?),
            None => self.due_later(message),
        };
        let is_delay = match &repeat {
            Some(repeat) => repeat.cron.is_empty(),
            None => matches!(message.delay, Some(Delay::For(_))),
        };
        let message_id = message.message_id.take();
        let retain = message.retain;
        if retain && !store.is_queue() {
            hooks::check_retained(self, topic.as_ref().map_or(&store.name, |topic| &topic.name))?;
        }
        Ok(Admitted {
            store: key,
            envelope,
            facts,
            due,
            due_basis: if is_delay { Basis::Duration } else { Basis::Absolute },
            repeat,
            message_id,
            report,
            repeats,
            topic,
            retain,
        })
    }

    /// Brings up to date what time may have changed since a message was admitted. Without the monotonic time of that moment, its
    /// deadlines may be late, and are never early.
    pub(crate) fn admit_again(
        &self,
        admitted: &mut Admitted,
        body: BodyId,
        (at, mono): (WallMs, Option<u64>),
    ) {
        let shift = match mono {
            Some(mono) => self.now.wall.wrapping_sub(at + (self.now.mono - mono)).cast_signed(),
            None => self.clock_steps.shift(at),
        };
        if shift.unsigned_abs() >= STEP_MS {
            let by = match self.expiry_basis(body, admitted.facts.expires) {
                Basis::Duration => shift,
                Basis::Absolute => 0,
                Basis::Unknown => shift.max(0),
            };
            admitted.facts.expires = shifted(admitted.facts.expires, by);
            let is_cron = admitted.repeat.as_ref().is_some_and(|repeat| !repeat.cron.is_empty());
            if admitted.due_basis != Basis::Absolute && !is_cron {
                admitted.due = admitted.due.map(|due| shifted(due, shift));
            }
        }
        let Some(store) = self.store(admitted.store) else { return };
        admitted.repeats = self.repeats(store, admitted.message_id.as_deref());
        admitted.due = admitted.due.filter(|&due| due > self.now.wall || admitted.repeat.is_some());
    }
}
