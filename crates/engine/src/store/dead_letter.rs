//! Dead letters and dead event stores: where a message goes that can't go where it should (DLQ).

use crate::broker::Broker;
use crate::channel::reader::{Pending, Position, ReaderKey};
use crate::command::ConnId;
use crate::ingest::event::Facts;
use crate::ingest::{Body, Candidate, Source};
use crate::scheduler::Task;
use crate::scheduler::budget::TOO_COSTLY;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::event_log::Hold;
use crate::{federation, hooks};
use bytes::Bytes;
use postroad_model::address::{Address, Kind, Options};
use postroad_model::definition::Right;
use postroad_model::id::{EventId, JoinKey, StoreKey};
use postroad_model::inherit::outlet_topic;
use postroad_model::message::Incoming;
use postroad_model::provenance::Provenance;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{DeadLetterRouting, QueueSettings, RedeliverySettings};
use postroad_model::transit::Failure;
use postroad_record::{
    Component, DeadLetter, Extra, MadeBy, Record, Removal, StoreDefinition, StoredComponent, StoredEvent,
};
use postroad_resolver::{Ask, Intent, resolve};
use std::sync::Arc;

/// Milliseconds after which a blocked dead letter is tried again, should nothing make room before.
const RETRY_MS: u64 = 30_000;
/// The same while a full disk lets only a few thousand dead letters wait for their consumer at a time.
const DRAIN_MS: u64 = 1_000;
/// Bytes of a dead letter's reason. A client may choose it, and it stays in memory.
const MAX_TEXT: usize = 500;
/// Bytes of an address that a dead letter keeps.
const MAX_ADDRESS: usize = 1_024;
/// Text of a dead letter that was blocked before.
const RETRIED: &str = "dead-lettering was delayed until the dead-letter queue had free space";

/// Whether a refusal ends the link of a sender that gets no other answer: it is for a right, for space or
/// for a bad topic, so the sender keeps the message. All others mean that the address does not resolve.
const fn ends_the_link(code: Code) -> bool {
    code.is_for_room() || matches!(code, Code::NotAuthorized | Code::BadTopic)
}

/// Whether `discard_non_persistent` drops a message that its consumers have failed (POL-11).
const fn is_dropped(settings: &RedeliverySettings, is_persistent: bool, code: Code) -> bool {
    matches!(code, Code::Rejected | Code::MaxAttempts) && !settings.keeps_dead(is_persistent)
}

/// Whether an event is a dead letter because its time was over.
pub(crate) fn has_expired_before(event: &StoredEvent) -> bool {
    let dead = event.extra.as_ref().and_then(|extra| extra.dead.as_ref());
    dead.is_some_and(|dead| dead.reason == Code::Expired.as_str())
}

/// Whether an event is a dead letter that another broker has made (OW-21).
pub(crate) fn is_of_peer(event: &StoredEvent) -> bool {
    let dead = event.extra.as_ref().and_then(|extra| extra.dead.as_ref());
    dead.is_some_and(|dead| dead.component.get() == Component::Peer)
}

/// The description that a dead letter carries.
#[derive(Clone, Debug)]
pub(crate) struct Cause {
    pub(crate) code: Code,
    pub(crate) text: String,
    pub(crate) component: StoredComponent,
    pub(crate) named_object: Option<String>,
    /// Annotations that the consumers of a reader added to the message. Those of a queue's consumers are found there.
    pub(crate) annotations: Option<Bytes>,
}

impl Broker {
    /// Whether the dead letters of non-persistent messages go to disk, too (DLQ-4).
    pub(crate) const fn writes_all_dead_letters(&self) -> bool {
        !self.storage.state.runtime.disk.is_full
    }

    /// Moves a delivered message of a queue to the dead-letter queue, in one step.
    pub(crate) fn dead_letter_from_queue(&mut self, key: StoreKey, id: EventId, code: Code, text: &str) {
        let store = &self.storage.state.stores[key];
        let queue = store.expect_queue();
        // The queue of a shared object holds events of its channel: that is their source.
        let source = self.storage.state.source_of(store);
        let known_as = match store.log.get(id) {
            Some(entry) => self.storage.state.known_as(store, entry.event()),
            None => source.name.clone(),
        };
        let object = self.storage.state.object_behind(store).map(|(object, _)| object);
        let cause = object.map_or_else(
            || {
                let component = Component::Queue(&known_as).into();
                Cause { code, text: text.to_owned(), component, named_object: None, annotations: None }
            },
            |object| object.cause(&known_as, code, text),
        );
        // Topics are without number: there the subscription counts as the source.
        let per =
            if source.is_hidden { cause.named_object.as_deref().unwrap_or(&source.name) } else { &known_as };
        let for_topic = object.and_then(|object| self.storage.state.settings_for_topic(object, &known_as));
        let redelivery = for_topic.as_ref().map_or(&queue.settings.redelivery, |it| &it.redelivery);
        let target = self.storage.state.dead_letter_target(redelivery, per);
        let is_durable = object.is_none_or(|object| object.settings.persistent);
        let is_dropped = store
            .log
            .get(id)
            .is_some_and(|it| is_dropped(redelivery, is_durable && it.event().durable, code));
        if is_dropped || self.dead_letter_copy(key, id, &target, &cause) {
            self.storage.state.count(key, |c| c.dead_lettered_total += 1);
            self.take_out(key, &[id], Removal::DeadLettered);
        } else {
            self.storage.block(key, id, code);
        }
    }

    /// Moves an event that a reader owes to the dead-letter queue; for other readers it stays.
    pub(crate) fn dead_letter_from_reader(&mut self, key: ReaderKey, id: EventId, code: Code, text: &str) {
        if !self.try_dead_letter_from_reader(key, id, code, text)
            && let Some(reader) = self.storage.state.readers.get_mut(key)
        {
            reader.set_pending(id, Pending::Blocked(code));
            self.storage.work.wake_by(self.storage.state.now.mono + RETRY_MS, Task::Unblock(reader.store));
        }
    }

    /// Makes a dead letter of the event at which a reader stands, because its selector can't be evaluated. False if the reader must
    /// wait for room in the dead-letter queue: the queue of a shared object could not get the event later.
    pub(crate) fn dead_letter_too_costly(&mut self, key: ReaderKey, id: EventId) -> bool {
        self.storage.state.readers[key].position = Position::Behind(id + 1);
        let is_done = self.try_dead_letter_from_reader(key, id, Code::LimitReached, TOO_COSTLY);
        if !is_done && let Some(reader) = self.storage.state.readers.get_mut(key) {
            reader.position = Position::Behind(id);
            self.storage.work.wake_by(self.storage.state.now.mono + RETRY_MS, Task::Feed(key));
        }
        is_done
    }

    /// False if the dead-letter queue can't take the event.
    fn try_dead_letter_from_reader(&mut self, key: ReaderKey, id: EventId, code: Code, text: &str) -> bool {
        let reader = &self.storage.state.readers[key];
        let (store, who) = (reader.store, reader.who);
        let is_stored = self.storage.state.store(store).is_some_and(|store| store.log.get(id).is_some());
        let Some(object) = who.object().filter(|_| is_stored) else {
            // A volatile subscription has no claim that outlives it, and there is nothing left of an event that expired.
            self.storage.finish_undelivered(key, id);
            return true;
        };
        let state = &self.storage.state.objects[&object];
        let name = &self.storage.state.stores[store].name;
        let target = self.storage.state.dead_letter_target(&state.settings.redelivery, name);
        let annotations = self.storage.state.added_at_reader(key, id).map(|added| added.section.clone());
        let cause = Cause { annotations, ..state.cause(name, code, text) };
        let entry = self.storage.state.stores[store].log.get(id);
        let is_persistent = |event: &StoredEvent| event.durable && state.settings.persistent;
        let is_dropped =
            entry.is_some_and(|it| is_dropped(&state.settings.redelivery, is_persistent(it.event()), code));
        let is_done = is_dropped || self.dead_letter_copy(store, id, &target, &cause);
        if is_done {
            if let Some(state) = self.storage.state.objects.get_mut(&object) {
                state.dead_lettered += 1;
            }
            self.storage.state.count(store, |c| c.dead_lettered_total += 1);
            self.storage.finish_undelivered(key, id);
        }
        is_done
    }

    /// Puts a copy of an event on a dead-letter queue; false if that can't take it.
    pub(crate) fn dead_letter_copy(
        &mut self,
        key: StoreKey,
        id: EventId,
        target: &str,
        cause: &Cause,
    ) -> bool {
        let store = &self.storage.state.stores[key];
        let Some(entry) = store.log.get(id) else { return true };
        let event = entry.event().clone();
        // A transmission queue is not where a message was going.
        let name = match event.destination().filter(|_| store.is_transmission()) {
            Some(to) => to.store.clone(),
            None => self.storage.state.known_as(store, entry.event()).to_string(),
        };
        self.dead_letter_to(target, key, &event, &name, cause)
    }

    /// Sends a dead copy of an event of `source` to the queue or topic that a setting names. False if there is no room.
    pub(crate) fn dead_letter_to(
        &mut self,
        outlet: &str,
        source: StoreKey,
        event: &StoredEvent,
        dest: &str,
        cause: &Cause,
    ) -> bool {
        let dead_store = match outlet_topic(outlet) {
            Some(topic) if self.publish_dead_letter(topic, event, dest, cause) => {
                if self.has_message_watches() {
                    self.advise_of_message(crate::Watched::DeadLetters, source, event);
                }
                return true;
            }
            Some(_) => self.storage.dead_letter_queue(),
            None => self.storage.dead_letter_queue_named(outlet),
        };
        // A dead letter that fails again stays where it is (DLQ-5).
        dead_store != source && self.store_dead_letter(dead_store, source, event, dest, cause)
    }

    /// Publishes a dead letter (OW-22). False if the topic refuses it, or if it was a dead letter before: its subscriber
    /// could fail it for ever.
    fn publish_dead_letter(&mut self, topic: &str, event: &StoredEvent, dest: &str, cause: &Cause) -> bool {
        if event.extra.as_ref().is_some_and(|extra| extra.dead.is_some()) || event.report_options().discards()
        {
            return false;
        }
        let dead = Some(Box::new(self.storage.state.header(event, dest, cause)));
        let (publisher, report) =
            (Extra::publisher_of(event.sender(), None), event.report_options().only_marks().dead_lettered());
        let extra = Extra { dead, publisher, report, ..Extra::default() };
        let stays_on_disk = self.storage.state.bodies.on_disk(event.body) || self.writes_all_dead_letters();
        let facts = Facts { expires: 0, stays_on_disk, ..Facts::of(event) };
        if let Err(refusal) = hooks::publish_to_topic(self, topic, event.body, &facts, extra, None) {
            tracing::warn!(topic, error = %refusal, "the configured dead-letter topic refused a message: using the broker's dead-letter queue instead");
            return false;
        }
        hooks::Reporter::new(self).failed(event, cause.code);
        true
    }

    /// Stores a dead copy of an event of `source` in `dead_store`, and reports that if its sender asked for it (RPT-4). False
    /// if there is no room. An event whose sender wants it dropped needs none (ARR-9).
    pub(crate) fn store_dead_letter(
        &mut self,
        dead_store: StoreKey,
        source: StoreKey,
        event: &StoredEvent,
        dest: &str,
        cause: &Cause,
    ) -> bool {
        if event.report_options().discards() && cause.code != Code::Expired {
            tracing::info!(%dest, reason = %cause.code, "an undeliverable message was discarded, as its sender requested");
        } else if !self.store_dead_copy(dead_store, source, event, dest, cause) {
            return false;
        }
        hooks::Reporter::new(self).failed(event, cause.code);
        true
    }

    fn store_dead_copy(
        &mut self,
        dead_store: StoreKey,
        source: StoreKey,
        event: &StoredEvent,
        dest: &str,
        cause: &Cause,
    ) -> bool {
        self.storage.protect_dead_letters(dead_store);
        let origin = self.storage.state.store(source).filter(|_| event.id > 0);
        let origin = origin.map(|store| self.storage.state.source_of(store).origin_of(event));
        let mut before = event.extra.as_deref().cloned().unwrap_or_default();
        before.report = before.report.dead_lettered();
        let dead = Some(Box::new(self.storage.state.header(event, dest, cause)));
        let extra = Arc::new(if self.storage.state.stores[dead_store].is_queue() {
            Extra { origin: before.origin.or(origin), dead, ..before }
        } else {
            // Several dead events may be of one event, so its origin can't identify them for joins and subscribers (HI-8).
            Extra {
                origin: None,
                origin_store: None,
                provenance: Provenance::default(),
                interest_hops: 0,
                topic: None,
                dead,
                ..before
            }
        });
        // A dead letter does not expire: evidence must not vanish (DLQ-4).
        let stays_on_disk = self.storage.state.bodies.on_disk(event.body) || self.writes_all_dead_letters();
        let facts = Facts { expires: 0, stays_on_disk, ..Facts::of(event) };
        let candidate = Candidate { extra: Some(&extra), ..Candidate::new(Body::Held(event.body), &facts) };
        if self.admit(dead_store, Source::DeadLetter, &candidate).is_err() {
            return false;
        }
        // A neighbour gets the dead letter under its number here.
        self.storage.prove_identity(dead_store);
        let copy = self.store_event(dead_store, event.body, &facts, Some(extra));
        note_dead_letter(&mut self.storage);
        self.storage.copy_outcome_annotations(
            (source, event.id),
            cause.annotations.as_deref(),
            (dead_store, copy),
        );
        if self.has_message_watches() {
            self.advise_of_message(crate::Watched::DeadLetters, source, event);
        }
        true
    }

    /// Tries again what could not be dead-lettered; whether there is more to try.
    pub(crate) fn unblock(&mut self, key: StoreKey) -> bool {
        let store = &self.storage.state.stores[key];
        let before = store.log.len();
        let waiting = store.queue().map_or(&store.stuck_expired, |queue| &queue.blocked);
        let waiting = waiting.range(store.retry_from..).copied();
        let most = waiting.clone().next().map_or(0, |first| self.storage.state.removed_singly(key, first));
        let ids: Vec<EventId> = waiting.take(most).collect();
        let mut more = !ids.is_empty() || self.unblock_readers(key);
        let (mut next, by_keys) =
            (ids.first().copied().unwrap_or(0), self.storage.state.expiry_reads_messages(key));
        for &id in &ids {
            if self.storage.work.is_step_long() {
                break;
            }
            if by_keys && !self.load_or_wait(key, id, Task::Unblock(key)) {
                more = false;
                break;
            }
            self.try_again(key, id);
            next = id + 1;
        }
        let Storage { state, work } = &mut self.storage;
        let soon = state.runtime.disk.is_full.then_some(state.now.mono + DRAIN_MS);
        if let Some(store) = state.store_mut(key) {
            store.retry_from = next;
            if let Some(soon) = soon.filter(|_| store.log.len() < before) {
                work.wake_by(soon, Task::Unblock(key));
            }
        }
        more
    }

    fn try_again(&mut self, key: StoreKey, id: EventId) {
        let store = &self.storage.state.stores[key];
        let Some(entry) = store.log.get(id) else { return };
        if let Hold::Blocked(code) = entry.hold()
            && code != Code::Expired
        {
            self.dead_letter_from_queue(key, id, code, RETRIED);
        } else if !self.storage.state.is_expired(key, id) {
            self.storage.restore_unexpired(key, id);
        } else if !self.expire_one(key, id) {
            self.storage.keep_expired(key, id);
        }
    }

    /// Tries again what readers of a channel owe and could not be dead-lettered; whether a long step ended that.
    fn unblock_readers(&mut self, key: StoreKey) -> bool {
        let Some(channel) = self.storage.state.store(key).and_then(Store::channel) else { return false };
        let readers: Vec<ReaderKey> = channel.readers.all.iter().copied().collect();
        for reader in readers {
            let blocked: Vec<(EventId, Code)> =
                self.storage.state.readers.get(reader).map_or_else(Vec::new, |reader| {
                    let code = |(&id, &owed): (&EventId, &Pending)| match owed {
                        Pending::Blocked(code) => Some((id, code)),
                        Pending::Delivered(_) | Pending::Enlisted | Pending::Returned(_) => None,
                    };
                    reader.pending().iter().filter_map(code).collect()
                });
            for (id, code) in blocked {
                if self.storage.work.is_step_long() {
                    return true;
                }
                self.dead_letter_from_reader(reader, id, code, RETRIED);
            }
        }
        false
    }

    /// Puts an event that time or capacity removes where its store wants it: into its expiry queue, else its dead event
    /// store, unless it is one itself (QU-6). Where these can't take it the broker's dead-letter queue does. False
    /// if nothing can: then it must stay. What expires again goes to no expiry queue: two of them could be each other's,
    /// and it would never rest (DLQ-5).
    pub(crate) fn dead_letter_removed(&mut self, key: StoreKey, event: &StoredEvent, cause: &Cause) -> bool {
        let store = &self.storage.state.stores[key];
        let is_kept = store.queue().is_none_or(|queue| queue.settings.redelivery.keeps_dead(event.durable));
        let topic = store.expiry_queue().filter(|it| outlet_topic(it).is_some()).map(str::to_owned);
        if cause.code == Code::Expired && !self.expire_for_subscriptions(key, event, cause) {
            return false;
        } else if let Some(topic) = topic.filter(|_| cause.code == Code::Expired && is_kept) {
            let dest = self.storage.state.stores[key].name.to_string();
            return self.dead_letter_to(&topic, key, event, &dest, cause);
        } else if self.storage.state.stores[key].made_by == MadeBy::Transit {
            federation::create_expiry_queue(&mut self.storage, key);
        } else if cause.code == Code::Expired && is_kept && !has_expired_before(event) {
            self.storage.provide_expiry_queue(key);
        }
        let store = &self.storage.state.stores[key];
        let expiry_queue = store.expiry_queue().filter(|_| cause.code == Code::Expired && is_kept);
        let is_wanted = expiry_queue.is_some() || store.dead_event_store().is_some();
        if !is_wanted || self.storage.state.is_dead_event_store(store) {
            return true;
        }
        let expiry_queue = expiry_queue.filter(|_| !has_expired_before(event));
        let wanted = [expiry_queue, store.dead_event_store()].into_iter().flatten();
        let names: Vec<String> = wanted.map(str::to_owned).collect();
        let dest = store.name.to_string();
        // A neighbour has named the expiry queue of a queue in transit, with its right for a plain queue of that name.
        let is_of_neighbour = store.made_by == postroad_record::MadeBy::Transit;
        for name in names {
            let state = &self.storage.state;
            let is_allowed = |dead: &Store| !is_of_neighbour || (dead.is_queue() && !dead.is_transmission());
            let dead_store =
                state.named_store(&name).filter(|&dead| dead != key && is_allowed(&state.stores[dead]));
            if dead_store
                .is_some_and(|dead_store| self.store_dead_letter(dead_store, key, event, &dest, cause))
            {
                return true;
            }
        }
        let dead_store = self.storage.dead_letter_queue();
        dead_store != key && self.store_dead_letter(dead_store, key, event, &dest, cause)
    }

    /// A settled message that can't go where its sender wanted goes to the dead-letter queue: its sender has no answer
    /// to look at, and may have forgotten it (RES-10). False if it must not, or can't: refusals for a right, for space
    /// or for a bad topic end the link instead.
    pub(crate) fn dead_letter_unresolved(
        &mut self,
        conn: ConnId,
        (address, kind): (&str, Option<Kind>),
        message: &Incoming,
        refusal: &Refusal,
    ) -> bool {
        if ends_the_link(refusal.code) || address.len() > MAX_ADDRESS {
            return false;
        }
        // The size is looked at behind the right. Any other refusal may have come before it.
        let subject = self.storage.state.subject_written(address, kind);
        if refusal.code != Code::MsgTooBig
            && self.storage.state.check_right(self.user_of(conn), Right::Send, &subject).is_err()
        {
            // An answer to somebody who has left is dropped, and its link goes on.
            return refusal.code == Code::TempGone;
        }
        let (dead_store, size) = (self.storage.dead_letter_queue(), message.message.len() as u64);
        self.storage.state.check_size(&self.storage.state.stores[dead_store], size).is_ok()
            && self.dead_letter_refused(conn, (address, kind), message, refusal)
    }

    /// Stores a refused message of any size in the dead-letter queue. False if that has no room.
    pub(crate) fn dead_letter_refused(
        &mut self,
        conn: ConnId,
        (address, kind): (&str, Option<Kind>),
        message: &Incoming,
        refusal: &Refusal,
    ) -> bool {
        let (dead_store, address) =
            (self.storage.dead_letter_queue(), &address[..address.floor_char_boundary(MAX_ADDRESS)]);
        let store = &self.storage.state.stores[dead_store];
        let mut facts = self.storage.state.facts(store, &Options::default(), message);
        facts.stays_on_disk = self.writes_all_dead_letters();
        let candidate = Candidate::new(Body::New(&message.message), &facts);
        if self.admit(dead_store, Source::Refused(conn), &candidate).is_err() {
            return false;
        }
        self.storage.prove_identity(dead_store);
        let client = self.clients.conns.get(&conn).map_or("", |conn| conn.client.id.as_str());
        let dead = DeadLetter {
            reason: refusal.code.as_str().to_owned(),
            reason_code: refusal.code.mq_code().unwrap_or(0),
            dest: Address::parse(address, kind).map_or_else(|_| address.to_owned(), |a| a.name),
            dest_broker: None,
            event_id: 0,
            named_object: None,
            address: Some(with_kind(address, kind)),
            component: Component::Client(client).into(),
            time: self.storage.state.now.wall,
            count: 1,
            text: cut_short(&refusal.message),
            expires: std::mem::take(&mut facts.expires),
        };
        let report = message.report.only_marks();
        let extra = Extra { dead: Some(Box::new(dead)), report, ..Extra::default() };
        let body = self.storage.state.bodies.add(message.message.clone());
        self.store_event(dead_store, body, &facts, Some(Arc::new(extra)));
        note_dead_letter(&mut self.storage);
        true
    }
}

impl Storage {
    /// The dead-letter queue of this name, made now if it is not there (AK-8: one always exists).
    fn dead_letter_queue_named(&mut self, name: &str) -> StoreKey {
        if let Some(&key) = self.state.queues.get(name) {
            return key;
        }
        if self.state.is_free_for_queue(name) {
            let definition = StoreDefinition::Queue(QueueSettings::default());
            return self.create_store(name, definition, MadeBy::Broker, true);
        }
        // A new queue would hide the alias, channel or remote queue of that name from its senders.
        let ask = Ask { queue: name, broker: None, kind: None, named_object: false, intent: Intent::Put };
        if let Ok(postroad_resolver::Place::Queue(target)) = resolve(&self.state, &ask, &mut ())
            && let Some(&key) = self.state.queues.get(target.as_str())
        {
            return key;
        }
        tracing::warn!(
            name,
            "the configured dead-letter queue is not a local queue: using the broker's dead-letter queue instead"
        );
        self.dead_letter_queue()
    }

    /// A message that can't be dead-lettered stays, and is not delivered (AK-8).
    fn block(&mut self, key: StoreKey, id: EventId, code: Code) {
        let store = &mut self.state.stores[key];
        store.release_hold(id);
        if store.log.set_hold(id, Hold::Blocked(code)).is_none() {
            return;
        }
        // Expiry must not find messages again that are blocked because they expired.
        let leaves = if code == Code::Expired { 0 } else { store.show_to_expiry(id) };
        let name = store.name.clone();
        if let Some(queue) = store.queue_mut() {
            if queue.blocked.is_empty() {
                tracing::error!(
                    queue = %name, event = id,
                    "the dead-letter queue can't accept more messages: undeliverable messages remain in their original queue. Free \
                     space, or raise its capacity or [limits] memory"
                );
            }
            queue.blocked.insert(id);
        }
        if leaves != 0 {
            self.watch_expiry(key, leaves);
        }
        self.work.wake_by(self.state.now.mono.saturating_add(RETRY_MS), Task::Unblock(key));
    }

    /// An event whose time is over stays where it is, and is not delivered, because nothing can take it (QU-6).
    pub(crate) fn keep_expired(&mut self, key: StoreKey, id: EventId) {
        let store = &mut self.state.stores[key];
        if store.is_queue() {
            return self.block(key, id, Code::Expired);
        }
        if self.postpone_expiry(key, id) {
            return;
        }
        let store = &mut self.state.stores[key];
        if store.stuck_expired.is_empty() {
            tracing::error!(
                channel = %store.name, event = id,
                "can't move expired events: the dead-letter queue is full. Free space, or raise its capacity or [limits] memory"
            );
        }
        store.stuck_expired.insert(id);
        self.work.wake_by(self.state.now.mono.saturating_add(RETRY_MS), Task::Unblock(key));
    }

    /// An event that could not be dead-lettered has its time after all: the settings of its store changed.
    fn restore_unexpired(&mut self, key: StoreKey, id: EventId) {
        let store = &mut self.state.stores[key];
        if store.is_queue() {
            return self.make_ready(key, id, 0);
        }
        store.stuck_expired.remove(&id);
        let leaves = store.show_to_expiry(id);
        if leaves != 0 {
            self.watch_expiry(key, leaves);
        }
    }

    /// Notes an arrival for the archive joins that read from the store (ARC-3).
    pub(crate) fn record_arrival(&mut self, key: StoreKey, event: StoredEvent, duplicate: bool) {
        let store = &self.state.stores[key];
        let (arrival, durable) = (store.next_arrival, store.keeps_on_disk(event.durable));
        let joins: Vec<JoinKey> = store.archives_out.iter().copied().collect();
        if durable {
            self.write_body(event.body, true);
        }
        self.record(Record::Arrived { store: key, arrival, event, duplicate }, durable);
        for join in joins {
            self.work.schedule(Task::Join(join));
        }
    }
}

impl State {
    /// The dead-letter queue for messages of a store that is known by this name.
    fn dead_letter_target(&self, redelivery: &RedeliverySettings, known_as: &str) -> String {
        match &redelivery.dead_letter_queue {
            Some(queue) => queue.clone(),
            None if redelivery.dead_letter_per_source => {
                format!("{}.{known_as}", self.settings.dead_letter_queue)
            }
            None => self.settings.dead_letter_queue.clone(),
        }
    }

    /// The dead-letter header of an event.
    fn header(&self, event: &StoredEvent, dest: &str, cause: &Cause) -> DeadLetter {
        let before = event.extra.as_ref().and_then(|extra| extra.dead.as_ref());
        let broker = event.destination().filter(|to| to.store == dest).map(|to| to.broker.clone());
        DeadLetter {
            reason: cause.code.as_str().to_owned(),
            reason_code: cause.code.mq_code().unwrap_or(0),
            dest: dest.to_owned(),
            dest_broker: broker,
            event_id: event.id,
            named_object: cause.named_object.clone(),
            address: None,
            component: cause.component.clone(),
            time: self.now.wall,
            count: before.map_or(0, |dead| dead.count).saturating_add(1),
            text: cut_short(&cause.text),
            expires: self.latest_expiry_of(event),
        }
    }

    /// The header of a dead letter that a peer brings, within the limits of those made here.
    pub(crate) fn header_of_peer(&self, failure: Failure) -> Option<Box<DeadLetter>> {
        let is_sound = failure.reason.len() <= MAX_TEXT && failure.dest.len() <= MAX_ADDRESS;
        let failure = Failure { text: cut_short(&failure.text), ..failure };
        (is_sound && self.shares_dead_letters()).then(|| Box::new(failure.into()))
    }

    /// Whether dead letters go to consumers at other brokers (OW-21).
    pub(crate) fn shares_dead_letters(&self) -> bool {
        self.settings.dead_letter_routing == DeadLetterRouting::Demand
    }

    /// Whether a queue is the broker's dead-letter queue, or that of one source, and other brokers are not told of it.
    pub(crate) fn is_local_dead_letter_queue(&self, key: StoreKey) -> bool {
        let name =
            self.store(key).and_then(|store| store.name.strip_prefix(&*self.settings.dead_letter_queue));
        !self.shares_dead_letters() && name.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// Whether a store is named as the dead event store of another. The name alone does not say it: a queue may share it
    /// with a channel (ADR-2).
    fn is_dead_event_store(&self, store: &Store) -> bool {
        self.store_index.dead_event_stores.contains_key(&*store.name)
            && self.named_store(&store.name) == Some(store.key)
    }

    /// Whether events that time removes from a store go to a channel that tells them apart by publish keys: then their
    /// messages are read before. What an arrival evicts can't wait for that.
    pub(crate) fn dead_letters_by_keys(&self, key: StoreKey) -> bool {
        let store = &self.stores[key];
        let mut dead_event_stores = [store.expiry_queue(), store.dead_event_store()].into_iter().flatten();
        dead_event_stores.any(|name| {
            self.named_store(name).and_then(|key| self.store(key)).is_some_and(Store::has_publish_keys)
        })
    }

    /// The queue of this name, else the channel (ADR-6).
    pub(crate) fn named_store(&self, name: &str) -> Option<StoreKey> {
        self.queues.get(name).or_else(|| self.channels.get(name)).copied()
    }
}

/// An address that says the kind for which its sender's right was checked, so that a retry goes to no other store of that name.
fn with_kind(address: &str, kind: Option<Kind>) -> String {
    let parsed = Address::parse(address, kind).ok();
    let differs = parsed.filter(|parsed| Address::parse(address, None).ok().as_ref() != Some(parsed));
    differs.map_or_else(|| address.to_owned(), |parsed| parsed.to_string())
}

fn cut_short(text: &str) -> String {
    let (kept, rest) = text.split_at(text.floor_char_boundary(MAX_TEXT));
    [kept, if rest.is_empty() { "" } else { "..." }].concat()
}

/// Something came to a dead-letter queue: rules may be for it.
pub(crate) fn note_dead_letter(storage: &mut Storage) {
    if !storage.state.settings.dead_letter_rules.is_empty() {
        storage.work.schedule(Task::ApplyRules);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reason_is_cut_between_characters() {
        let most = "€".repeat(MAX_TEXT / 3);
        assert_eq!(cut_short(&most), most);
        assert_eq!(cut_short(&most.repeat(100)), most + "...");
    }
}
