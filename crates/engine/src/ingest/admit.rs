//! The way of a message into its store: first everything that may refuse it, then what it becomes there (DUP-2, QU-9).
//! A publish does both at once; a transaction does the second when it commits.

use crate::broker::Broker;
use crate::client::Clients;
use crate::client::place::Placed;
use crate::client::publish::{Facts, check_message_id};
use crate::command::ConnId;
use crate::effect::Step;
use crate::message::bodies::Bodies;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::topic::settings::TopicPlace;
use postroad_model::address::Options;
use postroad_model::id::{BodyId, EventId, StoreKey, WallMs};
use postroad_model::message::{Incoming, Message};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_model::settings::PublisherDedupe;
use postroad_model::transit::Transit;
use postroad_record::Extra;
use std::sync::Arc;

/// A message that its store takes, without its bytes.
#[derive(Debug)]
pub(crate) struct Admitted {
    /// The store.
    pub(crate) store: StoreKey,
    /// For another broker's queue: where that is.
    envelope: Option<Arc<Transit>>,
    facts: Facts,
    /// Its delivery time, if that is still to come.
    due: Option<WallMs>,
    message_id: Option<String>,
    /// The reports that its sender wants.
    report: ReportOptions,
    /// The event that it repeats; 0 for one that is not known any more, or waits for its time.
    repeats: Option<EventId>,
    /// Its topic, if that has no channel or topic objects say something of it.
    topic: Option<Arc<TopicPlace>>,
    /// True if the message stays for later subscribers.
    retain: bool,
}

/// The bytes of a message that enters a store.
#[derive(Debug)]
pub(crate) enum Sent {
    /// They have just come.
    New(Message),
    /// They are among the bodies.
    Held(BodyId),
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
        mut message: Incoming,
    ) -> Result<Option<Step>, Refusal> {
        self.storage.state.check_unclaimed("")?;
        let admitted = match self.storage.state.admit(placed, options, &mut message) {
            Ok(admitted) => admitted,
            Err(refusal) => return self.keep_refused(conn, &message, refusal).map(|()| None),
        };
        if let Some((durable, values)) = self.storage.state.room_for_admitted(&admitted, &message.message) {
            self.check_kept_room(conn, durable || admitted.retain)?;
            if let Err(refusal) = self.make_room(admitted.store, durable, &values) {
                return self.keep_refused(conn, &message, refusal).map(|()| None);
            }
        }
        Ok(Some(self.let_in(conn, admitted, Sent::New(message.message))))
    }

    /// Lets a message in that was admitted: nothing refuses it any more. The earlier step for which its answer must wait.
    pub(crate) fn let_in(&mut self, conn: ConnId, admitted: Admitted, sent: Sent) -> Step {
        let Admitted { store, envelope, facts, due, message_id, report, repeats, topic, retain } = admitted;
        let key = self.storage.latest_place(store, topic.as_ref().map(|topic| &*topic.name));
        if let Some(first) = repeats {
            return self.storage.take_repeated(key, first, &facts, sent);
        }
        let Some(store) = self.storage.state.store(key) else { return Step(0) };
        let is_wanted = due.is_some() || self.storage.state.is_wanted(store, topic.as_ref());
        let retain = retain && !store.is_queue();
        if !is_wanted && !retain {
            // Nobody waits for it (RET-2): accepted, not stored.
            return Step(0);
        }
        let takes_commands = self.storage.state.takes_commands(key);
        let name = topic.as_ref().map_or(&store.name, |topic| &topic.name);
        let retained = retain.then(|| name.clone());
        // The publisher matters only where a reader leaves out what its own client published (AM-10). Who is a reader when a
        // message is due is not known yet.
        let named = store.channel().is_some_and(|channel| due.is_some() || channel.readers.no_local > 0)
            || (!store.is_queue() && self.storage.state.has_no_local_topics());
        let own = self.clients.publish_extra(conn, store, message_id, named);
        // A command may do what its sender may do.
        let user = takes_commands.then(|| self.user_of(conn).to_owned());
        let transit =
            user.map(|user| Arc::new(Transit { user: Some(user), ..Transit::default() })).or(envelope);
        // The step of a commit is large enough without copies.
        let may_skip_log = store.is_hidden && matches!(sent, Sent::New(_));
        // A member of level 1 would take a sender beside a client id for another client id.
        let names_sender = self.storage.state.knows_users() && (!named || self.storage.state.level >= 2);
        let topic = store.is_hidden.then(|| name.clone());
        let mut extra = self.clients.extra_with(own, names_sender.then_some(conn), transit, topic, report);
        if let Some(due) = due {
            self.storage.take_for_later(key, due, &facts, extra, sent);
            return Step(0);
        }
        self.storage.prove_identity(key);
        let body = self.storage.state.bodies.take_in(sent);
        if let Some(name) = retained {
            self.retain(&name, body, &facts, extra.as_deref());
        }
        if is_wanted && !(may_skip_log && self.storage.fill_directly(key, body, &facts, &mut extra)) {
            self.store_event(key, body, &facts, extra);
        }
        Step(0)
    }
}

impl Clients {
    /// The extra facts of a message, of which `own` are its alone. Messages without such share them with the message before.
    fn extra_with(
        &mut self,
        own: Option<Extra>,
        sender: Option<ConnId>,
        transit: Option<Arc<Transit>>,
        topic: Option<Arc<str>>,
        report: ReportOptions,
    ) -> Option<Arc<Extra>> {
        let sender = sender.and_then(|conn| Some(self.conns.get(&conn)?.client.user.as_str()));
        if let Some(own) = own {
            let publisher = Extra::publisher_of(sender, own.client_id());
            return Some(Arc::new(Extra { transit, topic, report, publisher, ..own }));
        }
        if sender.is_none() && transit.is_none() && topic.is_none() && report.is_empty() {
            return None;
        }
        let is_same = |latest: &Arc<Extra>| {
            (&latest.transit, &latest.topic, latest.report) == (&transit, &topic, report)
                && latest.sender() == sender
        };
        if !self.latest_extra.as_ref().is_some_and(is_same) {
            let publisher = Extra::publisher_of(sender, None);
            self.latest_extra =
                Some(Arc::new(Extra { transit, topic, report, publisher, ..Extra::default() }));
        }
        self.latest_extra.clone()
    }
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
        let filters = &self.topics.filters;
        let Some(store) = self.store(admitted.store).filter(|store| !store.is_queue() && !filters.is_empty())
        else {
            return 0;
        };
        let mut readers = Vec::new();
        filters.take_steps();
        filters.matches(admitted.topic.as_ref().map_or(&store.name, |topic| &topic.name), &mut readers);
        readers.len() as u64 + filters.take_steps()
    }

    /// Asks everything that may refuse a message, but for room in its store.
    ///
    /// # Errors
    /// The refusal.
    pub(crate) fn admit(
        &self,
        Placed { store: key, envelope, defaults, topic }: Placed,
        options: &Options,
        message: &mut Incoming,
    ) -> Result<Admitted, Refusal> {
        let Some(store) = self.store(key) else {
            let text = "the queue or channel was deleted: attach again";
            return Err(Refusal::new(Code::Deleted, String::new(), text));
        };
        self.check_size(store, message.message.len() as u64)?;
        check_message_id(store, message.message_id.as_deref())?;
        self.check_memory(store)?;
        if let Some(defaults) = defaults {
            defaults.apply(message);
        }
        let report = options.report.unwrap_or(message.report);
        if report.needs_reply_to() && message.message.reply_to().is_none() {
            let text = "the message asks for reports and names no address for them: set its reply-to";
            return Err(Refusal::new(Code::MissingReplyTo, store.name.to_string(), text));
        }
        let mut facts = self.facts(store, options, message);
        if let Some(topic) = &topic {
            facts.expires = self.capped(facts.expires, topic.max_expiry);
            topic.label(&mut message.message);
        }
        let repeats = self.repeats(store, message.message_id.as_deref());
        if repeats.is_none() {
            if message.message_id.is_some() && store.publisher_dedupe() == PublisherDedupe::MessageId {
                self.key_memory.check(store, &message.message, self.settings.memory)?;
            } else if store.has_publish_keys() {
                self.check_keys(store, &message.message, &facts)?;
            }
            if self.index_memory.is_short() {
                self.check_backlogs(store, topic.as_ref().map(|topic| &*topic.name))?;
            }
        }
        let due = self.due_later(message);
        match repeats {
            Some(0) => {}
            Some(_) => self.check_repeated_arrival(store, facts.durable)?,
            None if due.is_some() => self.check_schedule(store)?,
            None => {}
        }
        let message_id = message.message_id.take();
        let retain = message.retain;
        if retain && !store.is_queue() {
            if due.is_some() {
                let text = "a delayed publication can't be retained: publish it without one of the two";
                return Err(Refusal::new(Code::NotSupported, "retain", text));
            }
            self.check_retained(topic.as_ref().map_or(&store.name, |topic| &topic.name))?;
        }
        Ok(Admitted { store: key, envelope, facts, due, message_id, report, repeats, topic, retain })
    }

    /// Whether an admitted message needs room on disk, and the values of publish keys by which it may replace others; `None`
    /// if it needs none at all.
    pub(crate) fn room_for_admitted(
        &self,
        admitted: &Admitted,
        message: &Message,
    ) -> Option<(bool, Vec<(String, String)>)> {
        let store = self.store(admitted.store).filter(|_| admitted.takes_room())?;
        let values = match admitted.due {
            // A scheduled message takes room now, and replaces others only when it is due.
            Some(_) => Vec::new(),
            None if !store.has_publish_keys() => Vec::new(),
            None => {
                let event = self.event(store.next_id, BodyId(0), &admitted.facts, None);
                self.values_for_room(store, Some(message), &event)
            }
        };
        Some((admitted.is_durable(store), values))
    }

    /// Brings up to date what time may have changed since a message was admitted.
    pub(crate) fn admit_again(&self, admitted: &mut Admitted) {
        let Some(store) = self.store(admitted.store) else { return };
        admitted.repeats = self.repeats(store, admitted.message_id.as_deref());
        admitted.due = admitted.due.filter(|&due| due > self.now.wall);
    }
}

impl Bodies {
    /// The number of a message that enters a store.
    pub(crate) fn take_in(&mut self, sent: Sent) -> BodyId {
        match sent {
            Sent::New(message) => {
                let id = self.next_id();
                self.insert(id, message);
                id
            }
            Sent::Held(id) => id,
        }
    }
}
