//! Named objects: broker-side memory of where a subscriber is. Exclusive ones.

use crate::broker::Broker;
use crate::channel::page_counts::PageCounts;
use crate::channel::reader::{Pending, Position, Reader, ReaderKey, Who};
use crate::collections::ranges::push_id;
use crate::command::{ConnId, ConsumerKey, LinkNo};
use crate::effect::Effect;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::sent_marks::SentMarks;
use crate::subscription::identity::SubscriptionId;
use crate::subscription::limits::Limits;
use crate::{federation, hooks};
use postroad_model::id::{EventId, ObjectKey, StoreKey, WallMs};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{AckPolicy, NamedObjectSettings, ObjectType, Start};
use postroad_record::{IdRange, MadeBy, Owner, Record};
use std::sync::Arc;

/// Stands for the number of a delivery where an event is finished without one: that finishes no earlier event (EX-4).
pub(crate) const NO_DELIVERY: u64 = u64::MAX;

/// A named object.
#[derive(Debug)]
pub(crate) struct Object {
    /// Its number.
    pub key: ObjectKey,
    /// Its channel.
    pub store: StoreKey,
    /// Its owner.
    pub owner: Owner,
    /// Its name in its owner's space.
    pub name: String,
    /// Its settings.
    pub settings: Arc<NamedObjectSettings>,
    /// The selector that its consumers brought, if it is shared and has none of its own (SH-9).
    pub bound: Option<String>,
    /// The first event that it was to have when it was created.
    pub begin: EventId,
    /// The lowest event still owed, as it is on disk.
    pub low: EventId,
    /// Its maker.
    pub made_by: MadeBy,
    /// Pending events that were removed before they were delivered (RET-6).
    pub skipped: u64,
    /// Skipped events that the consumer has not been told of.
    pub skipped_untold: u64,
    /// Deliveries up to this id may have been sent.
    pub sent_up_to: EventId,
    /// The steps that moved that mark lately.
    pub marked: SentMarks,
    /// The mark as the last run left it.
    pub sent_before_start: EventId,
    /// Its position.
    pub reader: ReaderKey,
    /// Since when it waits for a consumer before it expires, monotonic milliseconds (AM-6).
    pub unused_since: Option<u64>,
    /// Events dead-lettered since the start.
    pub dead_lettered: u64,
    /// Deliveries since the start.
    pub delivered: u64,
    /// Those of them that were acknowledged.
    pub acknowledged: u64,
    /// Deliveries sent again since the start.
    pub redelivered: u64,
    /// When a consumer last got an event, in wall-clock milliseconds; 0: not since the start.
    pub last_read: WallMs,
    /// When its last consumer left; 0 if none has since the start.
    pub left_at: WallMs,
    /// Events owed in pages that it has not reached, as far as they were counted.
    pub page_counts: PageCounts,
    /// The state of its limits, if it has any.
    pub limits: Option<Box<Limits>>,
}

impl Object {
    /// A new object.
    #[allow(clippy::too_many_arguments)] // the fields of its record, in their order
    #[must_use]
    pub(crate) fn new(
        key: ObjectKey,
        store: StoreKey,
        owner: Owner,
        name: String,
        settings: Arc<NamedObjectSettings>,
        low: EventId,
        made_by: MadeBy,
        reader: ReaderKey,
    ) -> Self {
        Self {
            key,
            store,
            owner,
            name,
            settings,
            bound: None,
            begin: low,
            low,
            made_by,
            skipped: 0,
            skipped_untold: 0,
            sent_up_to: 0,
            marked: SentMarks::default(),
            sent_before_start: 0,
            reader,
            unused_since: None,
            dead_lettered: 0,
            delivered: 0,
            acknowledged: 0,
            redelivered: 0,
            last_read: 0,
            left_at: 0,
            page_counts: PageCounts::new(),
            limits: None,
        }
    }

    /// Whether attempts count as failed on disk before they are made (AK-10).
    #[must_use]
    pub(crate) fn counts_ahead(&self) -> bool {
        self.settings.persistent && self.settings.redelivery.persist_count_before_delivery
    }

    /// The channel as people know it: for a subscription to topics this is its filter.
    pub(crate) fn channel_name(&self, store: &Store) -> String {
        // An MQTT session has its filters itself.
        let topics = self.settings.topics.as_ref().filter(|topics| !topics.filter.is_empty());
        topics.map_or_else(|| store.name.to_string(), |topics| topics.filter.clone())
    }

    /// Whether it is a client's shared subscription that ends with its last consumer.
    #[must_use]
    pub(crate) fn is_volatile(&self) -> bool {
        self.owner != Owner::Native && !self.settings.persistent
    }

    /// The events that one acknowledgement by the consumer of its reader finishes (EX-4).
    #[must_use]
    pub(crate) fn ack_policy(&self, reader: &Reader) -> AckPolicy {
        if reader.acknowledges_individually {
            return AckPolicy::Individual;
        }
        self.settings.ack_policy.unwrap_or(match self.owner {
            Owner::Native => AckPolicy::Cumulative,
            Owner::Client(_) | Owner::Global => AckPolicy::Individual,
        })
    }
}

impl Broker {
    /// Forgets a durable subscription or native object, and detaches its consumer.
    pub(crate) fn delete_object_now(&mut self, key: ObjectKey) {
        if !self.storage.state.objects.contains_key(&key) || federation::end_everywhere(self, key) {
            return;
        }
        let object = &self.storage.state.objects[&key];
        let durable = object.settings.persistent;
        let name = object.name.clone();
        self.storage.abandon_jobs(&name, |job| job.object() == Some(key));
        let object = &self.storage.state.objects[&key];
        if let Some(consumer) = self.storage.state.readers.get(object.reader).and_then(|r| r.consumer) {
            let text = format!("named object '{name}' was deleted");
            self.throw_out(consumer, Refusal::new(Code::Deleted, name, text));
        }
        let backlog = self.storage.state.object_index.backlogs.get(&key).copied();
        self.storage.record(Record::ObjectDeleted { object: key }, durable);
        if let Some(backlog) = backlog {
            self.delete_store_now(backlog);
        }
    }

    /// The durable subscription of a client, for a null-source attach (AM-7).
    pub(crate) fn find_subscription(&mut self, conn: ConnId, link: LinkNo, name: &str, global: bool) {
        match self.subscription(conn, name, global) {
            Ok(key) => {
                let object = &self.storage.state.objects[&key];
                let address =
                    self.storage.state.store(object.store).map_or_else(String::new, |s| s.name.to_string());
                let settings = Box::new((*object.settings).clone());
                self.storage.work.emit(
                    self.storage.work.latest_step(),
                    Effect::SubscriptionFound { conn, link, address, settings },
                );
            }
            Err(refusal) => self.storage.work.refuse_link(conn, link, refusal),
        }
    }

    /// Deletes a durable subscription of a client; refused while it has a consumer (AM-7).
    pub(crate) fn delete_subscription(&mut self, conn: ConnId, link: LinkNo, name: &str, global: bool) {
        let found =
            self.subscription(conn, name, global).and_then(|key| match self.storage.state.consumer_of(key) {
                Some(consumer) => Err(self.in_use(key, consumer)),
                None => Ok(key),
            });
        match found {
            Ok(key) if federation::is_consumed_elsewhere(&mut self.storage.state, key) => {
                let text =
                    format!("subscription '{name}' is in use at another broker: close its consumers first");
                self.storage.work.refuse_link(conn, link, Refusal::new(Code::ObjectInUse, name, text));
            }
            Ok(key) => {
                self.delete_object_now(key);
                self.storage
                    .work
                    .emit(self.storage.work.step_under_way(), Effect::SubscriptionDeleted { conn, link });
            }
            Err(refusal) => self.storage.work.refuse_link(conn, link, refusal),
        }
    }

    pub(crate) fn subscription(&self, conn: ConnId, name: &str, global: bool) -> Result<ObjectKey, Refusal> {
        let client = self.clients.open(conn)?.client.id.clone();
        hooks::check_not_session(name)?;
        if global {
            return self.storage.state.find_durable(&Owner::Global, name).ok_or_else(|| {
                let text = format!(
                    "there is no durable subscription named '{name}' for clients without a client id"
                );
                Refusal::new(Code::ObjectNotFound, name, text)
            });
        }
        let owner = Owner::Client(client.clone());
        // A client's names do not depend on a channel.
        self.storage.state.find_durable(&owner, name).ok_or_else(|| {
            let text = format!("client id '{client}' has no durable subscription named '{name}'");
            Refusal::new(Code::ObjectNotFound, name, text)
        })
    }

    /// The refusal that names who uses an object (ERR-1).
    pub(crate) fn in_use(&self, key: ObjectKey, consumer: ConsumerKey) -> Refusal {
        let name = self.storage.state.objects.get(&key).map_or_else(String::new, |o| o.name.clone());
        let holder = self
            .clients
            .consumers
            .get(consumer)
            .and_then(|t| self.clients.conns.get(&t.conn))
            .map(|c| &c.client);
        let by = holder.map_or_else(String::new, |c| format!(" by client '{}' at {}", c.id, c.address));
        let advice = match self.storage.state.object_index.backlogs.contains_key(&key) {
            true => "close its consumers first",
            false => "it allows only one consumer at a time",
        };
        let text = format!("named object '{name}' is in use{by}: {advice}");
        Refusal::new(Code::ObjectInUse, name, text)
    }
}

impl Storage {
    pub(crate) fn insert_object(&mut self, object: Object) {
        self.state.object_index.next_key = self.state.object_index.next_key.max(object.key.0 + 1);
        let no_local = self.state.readers.get(object.reader).is_some_and(|reader| reader.no_local.is_some());
        if let Some(channel) = self.state.store_mut(object.store).and_then(|s| s.channel_mut()) {
            channel.readers.all.insert(object.reader);
            channel.readers.no_local += usize::from(no_local);
            channel.readers.objects += 1;
        }
        let (key, store) = (object.key, object.store);
        let name = SubscriptionId::of(&object);
        self.state.object_index.by_name.insert(name, object.key);
        let reader = object.reader;
        self.state.objects.insert(key, Box::new(object));
        hooks::file_filter(self, key, true);
        if !self.work.replaying {
            self.list_need(reader);
        }
        self.start_limits(key);
        federation::on_object_added(self, store);
    }

    pub(crate) fn drop_object(&mut self, key: ObjectKey) {
        if let Some(object) = self.state.objects.get(&key) {
            self.leave_group(object.reader);
        }
        hooks::file_filter(self, key, false);
        self.work.end_timer(Task::Lapse(key));
        self.work.end_timer(Task::Limit(key));
        let Some(object) = self.state.objects.remove(&key) else { return };
        self.state.facts.subscribers.remove(&key);
        self.state.jobs.retain(|_, job| job.object() != Some(key));
        self.state.object_index.by_name.remove(&SubscriptionId::of(&object));
        self.drop_reader(object.reader);
    }

    /// Takes a reader out of its channel.
    pub(crate) fn drop_reader(&mut self, key: ReaderKey) {
        self.state.leave_tail(key);
        self.release_backlog(key);
        let Some(reader) = self.state.readers.remove(key) else { return };
        self.state.freed_outcome_annotations(reader.outcome_annotations.bytes());
        let Some(channel) = self.state.store_mut(reader.store).and_then(|s| s.channel_mut()) else { return };
        if channel.readers.all.remove(&key) {
            channel.readers.no_local -= usize::from(reader.no_local.is_some());
            channel.readers.objects -= usize::from(reader.who.object().is_some());
        }
        channel.readers.list(key, reader.listed, None, matches!(reader.who, Who::Join(_)));
        if channel.keeps_by_interest() {
            self.work.schedule(Task::Trim(reader.store));
        }
        federation::on_reader_removed(self, &reader);
    }

    /// Creates a named object that does not exist yet.
    pub(crate) fn create_object(
        &mut self,
        store: StoreKey,
        owner: Owner,
        name: &str,
        settings: NamedObjectSettings,
        made_by: MadeBy,
    ) -> Option<ObjectKey> {
        let low = self.first_event(store, settings.start_event_id)?;
        self.create_object_at((store, low), owner, name, settings, made_by)
    }

    /// The id at which a new reader of a channel starts.
    pub(crate) fn first_event(&self, store: StoreKey, start: Start) -> Option<EventId> {
        let channel = self.state.store(store)?;
        Some(match start {
            Start::New => channel.next_id,
            Start::Oldest => channel.log.first().map_or(channel.next_id, |e| e.event().id),
            Start::At(id) => id.max(1),
        })
    }

    /// The same for one that begins at the event `low`, whatever its settings say.
    pub(crate) fn create_object_at(
        &mut self,
        (store, low): (StoreKey, EventId),
        owner: Owner,
        name: &str,
        settings: NamedObjectSettings,
        made_by: MadeBy,
    ) -> Option<ObjectKey> {
        let object = ObjectKey(self.state.object_index.next_key);
        let settings = self.state.resolver().object(store, &owner, None, settings);
        let durable = settings.persistent;
        let has_queue = match &settings.topics {
            Some(topics) => topics.to.is_empty(),
            None => settings.object_type != ObjectType::Exclusive,
        };
        if has_queue {
            self.create_backlog(object, store, (name, low, made_by), &settings);
        }
        let name = name.to_owned();
        self.record(Record::ObjectCreated { object, store, owner, name, settings, low, made_by }, durable);
        // Without a consumer it moves past what it does not want, so that it does not hold it (EX-6).
        let reader = self.state.objects.get(&object)?.reader;
        self.work.schedule(Task::Feed(reader));
        Some(object)
    }

    /// Finishes deliveries for a reader; what that finishes for a named object becomes durable.
    pub(crate) fn finish_for_reader(&mut self, key: ReaderKey, closed: &[(u64, EventId)]) {
        let reader = &self.state.readers[key];
        self.state.stores[reader.store].meters.acknowledged += closed.len() as u64;
        let Who::Object(object) = reader.who else {
            if let Some(reader) = self.state.readers.get_mut(key) {
                let mut freed = 0;
                for (_, id) in closed {
                    reader.forgive(*id);
                    reader.attempts.remove(id);
                    freed += reader.outcome_annotations.forget(*id);
                }
                self.state.freed_outcome_annotations(freed);
            }
            self.list_need(key);
            return self.release_finished(key, closed.iter().map(|&(_, id)| id));
        };
        let cumulative = self.state.objects.get_mut(&object).is_some_and(|object| {
            object.acknowledged += closed.len() as u64;
            object.ack_policy(reader) == AckPolicy::Cumulative
        });
        let finished = self.state.take_finished(key, closed, cumulative);
        self.note_finished(object, &finished);
        self.move_object(object, key, &finished);
    }

    /// A reader is done with an event that no consumer acknowledged.
    pub(crate) fn finish_undelivered(&mut self, key: ReaderKey, id: EventId) {
        self.finish_for_reader(key, &[(NO_DELIVERY, id)]);
    }

    /// Records the new position of an object after `finished` events, ascending.
    pub(crate) fn move_object(&mut self, object: ObjectKey, key: ReaderKey, finished: &[EventId]) {
        let reader = &self.state.readers[key];
        let store = &self.state.stores[reader.store];
        let offered = store.channel().map_or(0, |c| c.offered);
        let low = reader.lowest_need().unwrap_or(offered + 1);
        let mut done: Vec<IdRange> = Vec::new();
        for &id in finished.iter().filter(|&&id| id >= low) {
            push_id(&mut done, id);
        }
        // An event that is gone may come back: a crash can take back its removal.
        let on_disk = |id: &EventId| store.log.get(*id).map_or(*id < store.durable_next, |e| e.on_disk());
        let state = &self.state.objects[&object];
        let (persistent, before) = (state.settings.persistent, state.low);
        // Expired events are passed without being finished, and are on disk until they are removed.
        let passes_some = || {
            let mut at = before;
            while let Some(entry) = store.log.first_from(at).filter(|entry| entry.event().id < low) {
                if entry.on_disk() {
                    return true;
                }
                at = entry.event().id + 1;
            }
            false
        };
        let durable = persistent && (finished.iter().any(on_disk) || passes_some());
        self.record(Record::ObjectMoved { object, low, done }, durable);
        self.list_need(key);
        self.release_finished(key, finished.iter().copied());
    }

    /// Records that an object is not to get an event of its channel. Its position stays.
    pub(crate) fn skip_event(&mut self, key: ObjectKey, id: EventId, on_disk: bool) {
        let object = &self.state.objects[&key];
        let (reader, low, durable) = (object.reader, object.low, on_disk && object.settings.persistent);
        self.state.readers[reader].forgive(id);
        self.state.readers[reader].forget_skip(id);
        self.record(Record::ObjectMoved { object: key, low, done: vec![(id, id)] }, durable);
        self.list_need(reader);
    }

    /// Events, ascending, leave the channel by time or capacity before these objects were done with them (RET-6). What an
    /// object misses of them is one record: thousands of objects may be behind.
    pub(crate) fn note_skipped(&mut self, store: StoreKey, ids: &[EventId]) {
        let Some(&last) = ids.last() else { return };
        self.state.forget_kept(store, ids);
        let behind: Vec<ReaderKey> = self.state.readers_behind(store, last).collect();
        for key in behind {
            let reader = &self.state.readers[key];
            let Who::Object(object) = reader.who else { continue };
            let missed = match reader.position {
                Position::Behind(at) if reader.wants_all() => ids.len() - ids.partition_point(|&id| id < at),
                _ => ids.iter().filter(|&&id| self.state.is_missed(key, id)).count(),
            };
            self.count_skipped(object, missed as u64);
        }
    }

    /// Records that messages have left a subscription's backlog undelivered.
    pub(crate) fn count_skipped(&mut self, object: ObjectKey, messages: u64) {
        let Some(state) = self.state.objects.get(&object).filter(|_| messages > 0) else { return };
        let (total, durable) = (state.skipped + messages, state.settings.persistent);
        self.state.runtime.traffic.skipped += messages;
        self.record(Record::ObjectSkipped { object, total }, durable);
    }
}

impl State {
    /// Takes what an acknowledgement finishes out of what the reader owes, ascending.
    fn take_finished(&mut self, key: ReaderKey, closed: &[(u64, EventId)], cumulative: bool) -> Vec<EventId> {
        let reader = &mut self.readers[key];
        let mut finished: Vec<EventId> = closed.iter().map(|&(_, id)| id).collect();
        // Cumulative: everything at or below it, but nothing that came back since and is out again (EX-4).
        let upper = closed.iter().copied().filter(|&(tag, _)| tag != NO_DELIVERY).max_by_key(|&(_, id)| id);
        if let (true, Some((tag, upper))) = (cumulative, upper) {
            let lower = reader.pending().range(..=upper);
            finished.extend(
                lower.filter(|(_, o)| matches!(o, Pending::Delivered(t) if *t <= tag)).map(|(&id, _)| id),
            );
            finished.extend(reader.finish_passed(upper));
        }
        finished.sort_unstable();
        finished.dedup();
        for &id in &finished {
            reader.forgive(id);
        }
        finished
    }

    /// The readers of a channel that may need an event at or below `last`.
    pub(crate) fn readers_behind(
        &self,
        store: StoreKey,
        last: EventId,
    ) -> impl Iterator<Item = ReaderKey> + '_ {
        let channel = self.store(store).and_then(Store::channel);
        let needs =
            channel.map(|channel| channel.readers.needs.range(..(last.saturating_add(1), ReaderKey::FIRST)));
        needs.into_iter().flatten().map(|&(_, key)| key)
    }

    /// How many readers must be asked about each event that leaves, up to `last`.
    pub(crate) fn asked_for_each(&self, store: StoreKey, last: EventId) -> usize {
        let readers = self.readers_behind(store, last).filter_map(|key| self.readers.get(key));
        readers.filter(|reader| !reader.wants_all()).count()
    }

    /// Whether a reader misses an event that leaves: it has still to look at it, or is to send it again.
    fn is_missed(&self, key: ReaderKey, id: EventId) -> bool {
        let reader = &self.readers[key];
        let waits = matches!(reader.position, Position::Behind(at) if at <= id) && !reader.done.contains(id);
        let owed =
            matches!(reader.pending().get(&id), Some(Pending::Returned(_))) || reader.passed.contains(id);
        // Readers by the thousand may have to be asked. A count of what they missed is not worth that others wait.
        let matches = || self.turn.have_looked_enough() || self.reader_matches(key, id);
        (waits && matches()) || owed
    }

    /// The attached consumer of an object.
    pub(crate) fn consumer_of(&self, key: ObjectKey) -> Option<ConsumerKey> {
        if let Some(queue) = self.backlog(key) {
            // The routes to other brokers are consumers of the queue, too.
            return queue.expect_queue().rings.all().next();
        }
        self.readers.get(self.objects.get(&key)?.reader)?.consumer
    }
}

/// The word for who made a definition.
pub(crate) const fn made_by_text(made_by: MadeBy) -> &'static str {
    match made_by {
        MadeBy::Broker => "broker",
        MadeBy::Configuration => "configuration",
        MadeBy::Operator => "operator",
        MadeBy::FirstUse => "first-use",
        MadeBy::Transit => "transit",
    }
}
