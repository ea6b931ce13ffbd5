//! Replaying a journal that has holes. Records may refer to things whose own records are lost, and the end of a thing may be lost.
//! Each record is fitted to the state before it is applied, and what does not fit is written down.

use crate::channel::fanout::{RETAINED, TOPICS, topic_log_settings};
use crate::engine::Engine;
use crate::federation;
use crate::state::State;
use crate::store::Store;
use crate::store::role::Role;
use postroad_model::id::{BodyId, EventId, ObjectKey, StoreKey};
use postroad_model::settings::{BrokerSettings, ChannelSettings, QueueSettings};
use postroad_record::{
    IdRange, MadeBy, PagedEvent, Record, Removal, StoreDefinition, StoredBody, StoredEvent, Unscheduling,
    Work, Xid, take_bodies, take_events,
};
use std::collections::{BTreeMap, BTreeSet};

/// The state of a damaged journal while it is put together.
#[derive(Debug)]
pub struct Mending {
    engine: Engine,
    /// `StoreCreated` records from before the checkpoint, for stores whose place in it is damaged.
    earlier: BTreeMap<StoreKey, Record>,
    accounts: BTreeMap<StoreKey, Account>,
    /// Holes so far.
    gaps: u64,
    lost: BTreeSet<String>,
    /// Branches that were prepared before a damaged checkpoint, and whose end is not known.
    undecided: BTreeSet<Xid>,
}

/// The losses of one store so far.
#[derive(Debug, Default)]
struct Account {
    /// Holes before its latest event.
    gaps: u64,
    missing: BTreeSet<EventId>,
    skipped: Vec<IdRange>,
    scheduled: BTreeSet<u64>,
    is_stand_in: bool,
}

/// What a salvage has made of one queue or channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SalvagedStore {
    /// Its kind and name, as operators know it.
    pub what: String,
    /// Messages that it holds, scheduled ones included.
    pub saved: u64,
    /// The id of its last event; 0 if there was none.
    pub last: EventId,
    /// Events whose messages can't be read.
    pub missing: Vec<IdRange>,
    /// Ids that were given within a hole. Those of persistent messages are missing; others were never on disk.
    pub skipped: Vec<IdRange>,
    /// Scheduled messages that can't be read.
    pub missing_scheduled: u64,
    /// Its definition is lost, so it has another name and default settings.
    pub is_stand_in: bool,
}

/// The result of a [`Mending`].
#[derive(Debug)]
pub struct Mended {
    /// The state, as [`Engine::snapshot`] gives it.
    pub pieces: Vec<Vec<u8>>,
    /// The stores that hold or have lost something.
    pub stores: Vec<SalvagedStore>,
    /// Other things that are lost, in words.
    pub lost: Vec<String>,
}

impl Mending {
    /// An empty state. `earlier` are `StoreCreated` records that stand in for lost ones.
    #[must_use]
    pub fn new(seed: [u8; 16], earlier: BTreeMap<StoreKey, Record>) -> Self {
        let mut engine = Engine::new(BrokerSettings::default(), seed);
        engine.storage().work.replaying = true;
        engine.storage().state.bodies.begin_replay();
        Self {
            engine,
            earlier,
            accounts: BTreeMap::new(),
            gaps: 0,
            lost: BTreeSet::new(),
            undecided: BTreeSet::new(),
        }
    }

    /// The level of the data: see [`Record::level`].
    #[must_use]
    pub const fn level(&self) -> u8 {
        self.engine.level()
    }

    /// Records are missing here.
    pub const fn gap(&mut self) {
        self.gaps += 1;
    }

    /// These branches were prepared before a damaged checkpoint. Each is reported, unless a record brings it back or ends it.
    pub fn expect_prepared(&mut self, branches: BTreeSet<Xid>) {
        self.undecided = branches;
    }

    /// Whether it is known where a message lies.
    #[must_use]
    pub fn has_body(&self, id: BodyId) -> bool {
        self.engine.state().bodies.whereabouts(id).is_some()
    }

    /// A message lies here.
    pub fn body(&mut self, body: &StoredBody) {
        let bodies = &mut self.engine.storage().state.bodies;
        bodies.restore(body);
        bodies.cool();
    }

    /// Applies a record other than `Body`, as far as it fits.
    pub fn record(&mut self, record: Record) {
        match record {
            Record::BodyPage { page } => {
                take_bodies(&mut &*page).unwrap_or_default().iter().for_each(|body| self.body(body));
            }
            Record::EventPage { store, page } => {
                for PagedEvent { event, failed, counted } in take_events(&mut &*page).unwrap_or_default() {
                    let (place, id) = (postroad_record::Place::Store(store), event.id);
                    self.record(Record::Stored { store, event });
                    if failed > 0 {
                        self.record(Record::Attempted { place, event: id, failed, counted });
                    }
                }
            }
            record if self.fits(&record) => self.apply(record),
            _ => {}
        }
    }

    fn apply(&mut self, record: Record) {
        self.engine.storage().apply(record, true);
    }

    /// Makes what a record needs, and ends what is in its way. Whether it is to be applied.
    fn fits(&mut self, record: &Record) -> bool {
        match record {
            Record::Stored { store, event } => return self.takes_event(*store, event),
            Record::Spooled { store, event } | Record::Arrived { store, event, .. } => {
                return self.has_body(event.body) && self.has_channel(*store);
            }
            Record::Scheduled { store, number, event, .. } => {
                self.need_store(*store, false);
                if !self.has_body(event.body) {
                    self.account(*store).scheduled.insert(*number);
                    return false;
                }
                let schedule = &self.engine.state().stores[*store].schedule;
                return *number >= schedule.horizon()
                    || self.gaps == 0
                    || schedule.iter().all(|(known, _)| known != *number);
            }
            Record::Removed { store, ids, .. } => self.account(*store).settle(ids),
            Record::Unscheduled { store, numbers, .. } => {
                self.account(*store).scheduled.retain(|number| !covers(numbers, *number));
            }
            Record::StoreDeleted { store } => drop(self.accounts.remove(store)),
            Record::StoreCreated { .. } => return self.makes_store(record),
            Record::ObjectCreated { .. } | Record::JoinCreated { .. } => return self.makes_reader(record),
            Record::ObjectMoved { object, .. } if !self.engine.state().objects.contains_key(object) => {
                self.lost
                    .insert(format!("the durable subscription or named object with number {}", object.0));
            }
            Record::JoinMoved { join, .. } if !self.engine.state().joins.contains_key(join) => {
                self.lost.insert(format!("the join with number {}", join.0));
            }
            Record::FlowMade { queue, .. } => {
                return self.engine.state().store(*queue).is_some_and(Store::is_queue);
            }
            Record::Given { flow, event, .. } => {
                let state = self.engine.state();
                let queue = state.federation.queue_of_flow(*flow).and_then(|queue| state.store(queue));
                return queue.is_some_and(|queue| queue.log.get(*event).is_some());
            }
            Record::JobStarted { work, .. } => return self.engine.state().can_do(work),
            // A new start may give the numbers of messages that are gone again.
            Record::Begun { .. } if self.engine.state().federation.has_started_before() => {
                self.engine.storage().state.bodies.sweep();
            }
            Record::Prepared { xid, .. } | Record::Resolved { xid, .. } => _ = self.undecided.remove(xid),
            Record::Counted { .. } => return false,
            _ => {}
        }
        true
    }

    fn account(&mut self, store: StoreKey) -> &mut Account {
        self.accounts.entry(store).or_default()
    }

    fn takes_event(&mut self, key: StoreKey, event: &StoredEvent) -> bool {
        self.need_store(key, false);
        let (store, gaps) = (&self.engine.state().stores[key], self.gaps);
        if store.log.get(event.id).is_some() {
            return false;
        }
        // The queue of a subscription has the ids of its channel, with holes.
        let skipped =
            (event.id > store.next_id && store.backlog_of.is_none()).then(|| (store.next_id, event.id - 1));
        let has_body = self.has_body(event.body);
        let account = self.account(key);
        if std::mem::replace(&mut account.gaps, gaps) < gaps {
            account.skipped.extend(skipped);
        }
        if !has_body {
            account.missing.insert(event.id);
        }
        has_body
    }

    fn makes_store(&mut self, record: &Record) -> bool {
        let Record::StoreCreated { store: key, uid, name, definition, .. } = record else { return false };
        let state = self.engine.state();
        if state.store(*key).is_some_and(|store| store.identities.iter().any(|(_, known)| known == uid)) {
            return false;
        }
        let names =
            if matches!(definition, StoreDefinition::Channel(_)) { &state.channels } else { &state.queues };
        // Its number or its name was free, so the record that deleted the store before it is lost.
        for store in [Some(*key), names.get(name.as_str()).copied()].into_iter().flatten() {
            self.record(Record::StoreDeleted { store });
        }
        self.account(*key).gaps = self.gaps;
        true
    }

    fn makes_reader(&mut self, record: &Record) -> bool {
        let state = self.engine.state();
        let (channel, what, before): (_, _, Vec<Record>) = match record {
            Record::ObjectCreated { object, store, owner, name, .. } => {
                let known = state.objects.get(object).filter(|_| self.gaps > 0);
                let all = state.objects.values().filter(|_| self.gaps > 0);
                let named = all.filter(|it| it.store == *store && it.name == *name && it.owner == *owner);
                let before =
                    known.into_iter().chain(named).map(|it| Record::ObjectDeleted { object: it.key });
                (*store, format!("the named object '{name}'"), before.collect())
            }
            Record::JoinCreated { join, name, source, .. } => {
                let before = [
                    state.joins.contains_key(join).then_some(*join),
                    state.join_index.by_name.get(name).copied(),
                ];
                let before = before.into_iter().flatten().map(|join| Record::JoinDeleted { join });
                (*source, format!("the join '{name}'"), before.collect())
            }
            _ => return false,
        };
        before.into_iter().for_each(|record| self.apply(record));
        if matches!(record, Record::ObjectCreated { settings, .. } if settings.topics.is_some())
            || matches!(record, Record::JoinCreated { settings, .. } if settings.source == TOPICS)
        {
            self.need_topic_log(channel);
        }
        let fits = self.has_channel(channel);
        if !fits {
            self.lost.insert(what);
        }
        fits
    }

    /// Makes `$topics` if its record is lost. On a stand-in, a returning subscriber would replace its subscription and the backlog.
    fn need_topic_log(&mut self, store: StoreKey) {
        if self.engine.state().fanout.log.is_none() {
            let created = self.new_topic_log(store);
            self.earlier.entry(store).or_insert(created);
        }
    }

    fn new_topic_log(&mut self, store: StoreKey) -> Record {
        let uid = self.engine.storage().work.new_uid();
        let definition = StoreDefinition::Channel(topic_log_settings());
        Record::StoreCreated { store, uid, name: TOPICS.to_owned(), definition, made_by: MadeBy::Broker }
    }

    fn has_channel(&mut self, key: StoreKey) -> bool {
        self.need_store(key, true);
        !self.engine.state().stores[key].is_queue()
    }

    /// Makes a store whose `StoreCreated` is lost: as it was before the checkpoint, or else as a stand-in.
    fn need_store(&mut self, key: StoreKey, is_channel: bool) {
        let state = self.engine.state();
        if state.store(key).is_some() {
            return;
        }
        let is_free =
            |record: &Record| matches!(record, Record::StoreCreated { name, .. } if !state.has_name(name));
        let created = self.earlier.remove(&key).filter(is_free).unwrap_or_else(|| {
            self.account(key).is_stand_in = true;
            let definition = if is_channel {
                StoreDefinition::Channel(ChannelSettings::default())
            } else {
                StoreDefinition::Queue(QueueSettings::default())
            };
            let (name, uid) = (self.engine.state().stand_in_name(key), self.engine.storage().work.new_uid());
            Record::StoreCreated { store: key, uid, name, definition, made_by: MadeBy::Operator }
        });
        self.account(key).gaps = self.gaps;
        self.apply(created);
    }

    /// All records were read. `can_read` says whether a message is still there; the events of the others are removed.
    /// `lost_state` says that a part of a checkpoint is lost.
    pub fn finish(mut self, lost_state: bool, can_read: &mut dyn FnMut(&StoredBody) -> bool) -> Mended {
        self.end_orphans();
        if self.engine.state().broker_id == [0; 16] {
            self.lost
                .insert("the broker's id: linked brokers will treat this broker as a replacement".to_owned());
        }
        let bodies = &mut self.engine.storage().state.bodies;
        bodies.sweep();
        let unreadable: BTreeSet<BodyId> =
            bodies.stored().filter(|body| !can_read(body)).map(|body| body.id).collect();
        let keys: Vec<StoreKey> = self.engine.state().all_stores().map(|store| store.key).collect();
        for &key in keys.iter().filter(|_| !unreadable.is_empty()) {
            self.remove_unreadable(key, &unreadable);
        }
        self.mend_prepared(&unreadable);
        if self.gaps > 0 {
            self.engine.storage().salvage_facts(lost_state);
            self.restore_origins();
        }
        self.engine.replayed();
        let mut pieces = Vec::new();
        self.engine.snapshot(&mut |piece| pieces.push(piece.to_vec()));
        let stores = keys.into_iter().filter_map(|key| self.salvaged(key)).collect();
        Mended { pieces, stores, lost: self.lost.into_iter().collect() }
    }

    /// Lets `$topics` remember the publications of other brokers that subscriptions still have. The record of their arrival may be
    /// lost, and their entry brokers would then resend them.
    fn restore_origins(&mut self) {
        let state = &mut self.engine.storage().state;
        let mut taken = BTreeMap::new();
        let stores = state.all_stores();
        for store in stores.filter(|it| it.backlog_of.is_some() || it.role() == Role::Kept { broker: None }) {
            store.log.for_each(|entry| {
                let publication = entry.event().extra.as_ref().filter(|extra| extra.topic.is_some());
                taken
                    .extend(publication.and_then(|extra| extra.origin).map(|it| (it, entry.event().arrived)));
            });
        }
        if state.fanout.log.is_none() && !taken.is_empty() {
            let store = state.stores.next_key();
            let created = self.new_topic_log(store);
            self.apply(created);
        }
        let state = &mut self.engine.storage().state;
        let Some(log) = state.fanout.log else { return };
        let log = &mut state.stores[log];
        let window = log.dedupe();
        for (origin, arrived) in taken {
            log.origins.take_back(origin, arrived, &window);
        }
    }

    /// Takes the messages that can't be read out of prepared transactions, and reports those that are gone.
    fn mend_prepared(&mut self, unreadable: &BTreeSet<BodyId>) {
        self.lost.extend(
            self.undecided
                .iter()
                .map(|xid| format!("the prepared transaction {xid}, unless it had already completed")),
        );
        for (xid, mut branch) in self.engine.state().prepared.branches.clone() {
            let before = branch.sends.len();
            branch
                .sends
                .retain(|send| self.has_body(send.event.body) && !unreadable.contains(&send.event.body));
            if branch.sends.len() < before {
                self.lost.insert(format!(
                    "{} messages of the prepared transaction {xid}",
                    before - branch.sends.len()
                ));
                self.apply(Record::Prepared { xid, branch: Box::new(branch) });
            }
        }
    }

    /// Ends the readers of channels that are gone. The queue of a subscription that is lost becomes a queue of its own.
    fn end_orphans(&mut self) {
        let state = self.engine.state();
        let is_gone = |key| state.store(key).is_none_or(Store::is_queue);
        let objects = state.objects.values().filter(|it| is_gone(it.store));
        let mut ends: Vec<Record> = objects.map(|it| Record::ObjectDeleted { object: it.key }).collect();
        ends.extend(
            state
                .joins
                .values()
                .filter(|it| is_gone(it.source))
                .map(|it| Record::JoinDeleted { join: it.key }),
        );
        ends.extend(federation::orphaned_flows(state).map(|flow| Record::FlowEnded { flow }));
        ends.into_iter().for_each(|record| self.apply(record));
        let state = self.engine.state();
        let orphans =
            state.object_index.backlogs.iter().filter(|(object, _)| !state.objects.contains_key(object));
        let orphans: Vec<(ObjectKey, StoreKey)> = orphans.map(|(object, key)| (*object, *key)).collect();
        for (object, key) in orphans {
            let state = &mut self.engine.storage().state;
            state.object_index.backlogs.remove(&object);
            let name = state.stand_in_name(key);
            let Some(store) = state.store_mut(key) else { continue };
            (store.backlog_of, store.name, store.made_by) = (None, name.as_str().into(), MadeBy::Operator);
            state.queues.insert(name.into(), key);
            self.account(key).is_stand_in = true;
        }
        let state = &mut self.engine.storage().state;
        let jobs = state.jobs.values().filter(|job| !state.can_do(&job.work));
        for job in jobs.map(|job| job.key).collect::<Vec<_>>() {
            state.jobs.remove(&job);
        }
    }

    fn remove_unreadable(&mut self, key: StoreKey, unreadable: &BTreeSet<BodyId>) {
        let is_lost = |event: &StoredEvent| unreadable.contains(&event.body);
        let (store, mut ids) = (&self.engine.state().stores[key], Vec::new());
        store.log.for_each(|entry| ids.extend(is_lost(entry.event()).then_some(entry.event().id)));
        let scheduled = store.schedule.iter().filter(|(_, scheduled)| is_lost(&scheduled.event));
        let numbers: Vec<u64> = scheduled.map(|(number, _)| number).collect();
        let ranges = |ids: &[u64]| ids.iter().map(|id| (*id, *id)).collect();
        self.apply(Record::Removed { store: key, ids: ranges(&ids), why: Removal::Purged, kept: false });
        self.apply(Record::Unscheduled { store: key, numbers: ranges(&numbers), why: Unscheduling::Purged });
        let state = &mut self.engine.storage().state;
        let store = &mut state.stores[key];
        let mut held: Vec<StoredEvent> = store
            .spool
            .change_all()
            .extract_if(.., |_, it| is_lost(it.event()))
            .map(|it| it.1.into_event())
            .collect();
        held.extend(store.arrivals.values().map(|arrival| arrival.event.clone()).filter(is_lost));
        store.arrivals.change_all().retain(|_, arrival| !is_lost(&arrival.event));
        for event in held {
            state.bodies.release(event.body, true);
            ids.push(event.id);
        }
        let account = self.account(key);
        account.missing.extend(ids);
        account.scheduled.extend(numbers);
    }

    fn salvaged(&mut self, key: StoreKey) -> Option<SalvagedStore> {
        let Account { missing, skipped, scheduled, is_stand_in, .. } =
            self.accounts.remove(&key).unwrap_or_default();
        let state = self.engine.state();
        let store = state.store(key).filter(|store| !store.deleted)?;
        let what = match (store.backlog_of.and_then(|object| state.objects.get(&object)), &*store.name) {
            (Some(object), _) => format!("subscription '{}'", object.name),
            (None, TOPICS) => "publications".to_owned(),
            (None, RETAINED) => "retained publications".to_owned(),
            (None, name) => format!("{} '{name}'", if store.is_queue() { "queue" } else { "channel" }),
        };
        let mut ranges = Vec::new();
        missing.into_iter().for_each(|id| crate::collections::ranges::push_id(&mut ranges, id));
        let saved = store.log.len_on_disk() + store.schedule.len();
        let (last, missing_scheduled) = (store.last_id(), scheduled.len() as u64);
        let is_plain =
            saved + missing_scheduled == 0 && ranges.is_empty() && skipped.is_empty() && !is_stand_in;
        let salvaged =
            SalvagedStore { what, saved, last, missing: ranges, skipped, missing_scheduled, is_stand_in };
        (!is_plain).then_some(salvaged)
    }
}

impl Account {
    /// These events have left the store, so nobody misses them.
    fn settle(&mut self, ids: &[IdRange]) {
        for &(first, last) in ids.iter().filter(|(first, last)| first <= last) {
            self.missing.extract_if(first..=last, |_| true).for_each(drop);
            let parts = std::mem::take(&mut self.skipped).into_iter().flat_map(|(from, to)| {
                let below = (from < first).then(|| (from, to.min(first - 1)));
                below.into_iter().chain((to > last).then(|| (from.max(last + 1), to)))
            });
            self.skipped = parts.collect();
        }
    }
}

impl State {
    fn has_name(&self, name: &str) -> bool {
        self.queues.contains_key(name) || self.channels.contains_key(name)
    }

    fn stand_in_name(&self, key: StoreKey) -> String {
        let mut name = format!("salvaged.{}", key.0);
        while self.has_name(&name) {
            name.push('x');
        }
        name
    }

    /// Whether the store or the object of a job is there.
    fn can_do(&self, work: &Work) -> bool {
        match work {
            Work::Purge { store, .. } | Work::Delete { store } | Work::Keep { store, .. } => {
                self.store(*store).is_some()
            }
            Work::KeepReader { queue, .. } => queue.is_none_or(|queue| self.store(queue).is_some()),
            Work::PurgeObject { object, .. } => self.objects.contains_key(object),
        }
    }
}

fn covers(ranges: &[IdRange], id: u64) -> bool {
    ranges.iter().any(|(first, last)| (*first..=*last).contains(&id))
}
