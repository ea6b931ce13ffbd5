//! The durable state as records: for checkpoints, and as a digest that shows whether two engines hold the same.

use crate::channel::named_object::Object;
use crate::channel::reader::{Attempts, Reader};
use crate::effect::Wanted;
use crate::join::Join;
use crate::state::State;
use crate::store::job::Job;
use crate::store::stores::Peek;
use crate::store::{Kind, Store};
use crate::view::View;
use crate::{session, store};
use bytes::Bytes;
use postroad_model::id::EventId;
use postroad_model::message::Message;
use postroad_model::settings::JoinSettings;
use postroad_record::{IdRange, Place, Record, StoredBody, StoredEvent, Work};
use postroad_store::checkpoint::Sink;

/// Bytes after which a piece of a snapshot is given out: only the last one is shorter.
pub const PIECE: usize = 1 << 16;

/// How the position of a named object is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// As it is.
    Plain,
    /// Alike for all positions that owe the same events on disk.
    Canonical,
}

impl State {
    /// The records with which a checkpoint begins.
    pub(super) fn visit_broker(&self, visit: &mut dyn FnMut(Record)) {
        if self.level > 0 {
            visit(Record::Level { level: self.level });
        }
        if self.is_upgraded_from_0_2 {
            visit(Record::UpgradedFrom0_2);
        }
        if self.broker_id != [0; 16] {
            visit(Record::BrokerCreated { id: self.broker_id });
        }
        self.generations.visit(visit);
        self.federation.visit_incarnation(visit);
        for ((_, name), defined) in &self.definitions {
            crate::topic::mq::attributes::records(name, defined.definition.clone(), defined.made_by)
                .for_each(&mut *visit);
        }
        self.inheritance.visit(visit);
    }

    pub(crate) fn durable_records(&self, form: Form, read: Read<'_>, visit: &mut dyn FnMut(Record)) {
        self.visit_broker(visit);
        // Deleted stores come first: the end of one frees its name, which a newer store may have. Numbers do not tell
        // the two apart: a store may have that of a temporary queue that is gone.
        let stores = || {
            let deleted = self.stores.awake().filter(|store| store.deleted).map(Peek::Awake);
            deleted.chain(self.all_stores().filter(|store| !store.deleted)).filter(|store| !store.in_memory)
        };
        let sink = &mut Sink::direct(visit);
        stores().for_each(|store| self.visit_definition(&store, sink));
        self.visit_readers(sink);
        match form {
            Form::Plain => self.bodies.checkpoint(sink),
            Form::Canonical => sink.few(|visit| self.visit_bodies(read, visit)),
        }
        stores().for_each(|store| self.visit_contents(&store, form, sink));
        self.visit_positions(form, read, sink);
    }

    /// A store without its events.
    pub(super) fn visit_definition(&self, store: &Store, sink: &mut Sink<'_>) {
        sink.few(|visit| visit_store(store, visit));
        if store.deleted {
            sink.few(|visit| self.visit_jobs(|job| job.store() == Some(store.key), visit));
        }
        if has_durable_memory(store) && !store::deleted::is_gone(self, store) {
            store.origins.checkpoint(store.key, sink);
            store.message_ids.checkpoint(store.key, self.now.wall, store.publisher_dedupe_window(), sink);
        }
    }

    /// Named objects, sessions, joins, and all else that follows the stores and precedes their events.
    pub(super) fn visit_readers(&self, sink: &mut Sink<'_>) {
        sink.each(&self.objects, |_, object, visit| {
            if object.settings.persistent {
                visit(object_created(object));
            }
        });
        session::apply::visit_sessions(self, sink);
        sink.few(|visit| self.joins.values().for_each(|join| self.visit_join(join, visit)));
        self.federation.visit_remote_state(sink);

        self.access.visit(sink);
        self.send_numbers.visit(sink);
        self.retired_origins.checkpoint(sink, |key, known, until, visit| {
            crate::store::unused::retiring(key, known.clone(), until).into_iter().for_each(visit);
        });
        sink.few(|visit| {
            self.bridge_positions.visit(visit);
            self.federation.visit_routes(visit);
        });
        self.facts.visit(sink);
        let deletes = |job: &Job| {
            matches!(
                job.work,
                Work::Delete { .. } | Work::Keep { .. } | Work::KeepReader { queue: Some(_), .. }
            )
        };
        sink.few(|visit| self.visit_jobs(|job| !deletes(job), visit));
    }

    /// The events of a store, and all that belongs to them.
    pub(super) fn visit_contents(&self, store: &Store, form: Form, sink: &mut Sink<'_>) {
        match form {
            Form::Plain => store.log.checkpoint(store.key, sink),
            Form::Canonical => sink.few(|visit| visit_each_event(store, visit)),
        }
        store.schedule.visit(store.key, sink);
        visit_beside_events(store, sink);
        sink.few(|visit| self.visit_reoffers(store, visit));
    }

    /// The records with which a checkpoint ends: how far flows, named objects and prepared transactions have come.
    pub(super) fn visit_positions(&self, form: Form, read: Read<'_>, sink: &mut Sink<'_>) {
        self.federation.visit_positions(sink);
        sink.each(&self.objects, |_, object, visit| {
            if object.settings.persistent {
                self.visit_object(object, form, read, visit);
            }
        });
        self.prepared.visit(sink);
    }

    /// The messages that events on disk hold.
    fn visit_bodies(&self, read: Read<'_>, visit: &mut dyn FnMut(Record)) {
        let mut read =
            |body: &StoredBody| read(&Wanted { body: body.id, place: body.place, length: body.length });
        self.bodies.export(&mut read, visit);
    }

    /// Jobs that go on.
    fn visit_jobs(&self, of: impl Fn(&Job) -> bool, visit: &mut dyn FnMut(Record)) {
        for job in self.jobs.values().filter(|job| job.durable && of(job)) {
            visit(Record::JobStarted { job: job.key, work: job.work.clone() });
            if job.scheduled > 0 {
                visit(Record::JobCovers { job: job.key, scheduled: job.scheduled });
            }
            visit(Record::JobMoved { job: job.key, stage: job.stage, at: job.at, done: job.done });
        }
    }

    /// A join was created with its oldest filter that still matters, and changed since.
    fn visit_join(&self, join: &Join, visit: &mut dyn FnMut(Record)) {
        let text =
            |filter: &Option<postroad_selector::Selector>| filter.as_ref().map(|f| f.source().to_owned());
        let mut filters: Vec<Option<String>> =
            join.old_filters.iter().map(|(_, filter)| text(filter)).collect();
        filters.push(join.settings.filter.clone());
        let mut settings = filters.into_iter().map(|filter| JoinSettings { filter, ..join.settings.clone() });
        let mut before = None;
        if let Some(settings) = settings.next() {
            before.clone_from(&settings.filter);
            let (name, source, made_by) = (join.name.clone(), join.source, join.made_by);
            let cursor = if join.settings.archive { join.cursor } else { join.begin };
            visit(Record::JoinCreated { join: join.key, name, source, settings, cursor, made_by });
            if join.cursor != cursor {
                visit(Record::JoinMoved { join: join.key, cursor: join.cursor });
            }
        }
        for (settings, &(filter_from, _)) in settings.zip(&join.old_filters) {
            // A change that a crash took the events of may lie between two times of one filter.
            if settings.filter != before {
                before.clone_from(&settings.filter);
                visit(Record::JoinAltered { join: join.key, settings, filter_from });
            }
        }
    }

    /// Events to be offered again over some of the joins of a store.
    fn visit_reoffers(&self, store: &Store, visit: &mut dyn FnMut(Record)) {
        let joins = || store.joins_out.iter().filter_map(|key| self.joins.get(key));
        let mut events: Vec<EventId> = joins().flat_map(|join| join.reoffers.iter().copied()).collect();
        events.sort_unstable();
        events.dedup();
        for event in events {
            let Some(entry) = store.log.get(event).filter(|entry| entry.on_disk()) else { continue };
            let hops_left = entry.event().extra.as_ref().and_then(|extra| extra.hops_left);
            visit(Record::HopsRaised { store: store.key, event, hops_left, reoffer: true });
            for join in joins().filter(|join| !join.reoffers.contains(&event)) {
                visit(Record::Reoffered { join: join.key, event });
            }
        }
    }

    fn visit_object(&self, object: &Object, form: Form, read: Read<'_>, visit: &mut dyn FnMut(Record)) {
        let (Some(reader), Some(store)) = (self.readers.get(object.reader), self.store(object.store)) else {
            return;
        };
        let key = object.key;
        let (low, done) = match form {
            Form::Plain => (object.low, reader.done.iter().collect()),
            Form::Canonical => self.canonical_position(object, reader, store, read),
        };
        if let Some(selector) = object.bound.clone() {
            visit(Record::ObjectBound { object: key, selector, from: 0 });
        }
        visit(Record::ObjectMoved { object: key, low, done });
        if object.skipped > 0 {
            visit(Record::ObjectSkipped { object: key, total: object.skipped });
        }
        visit_marks(Place::Object(key), object.sent_up_to, object.sent_before_start, visit);
        self.visit_attempts(object, visit);
    }

    /// The failed attempts and added annotations of the events on disk that an object owes.
    pub(crate) fn visit_attempts(&self, object: &Object, visit: &mut dyn FnMut(Record)) {
        let (key, reader, store) = (object.key, &self.readers[object.reader], &self.stores[object.store]);
        for (&event, &Attempts { failed, counted, .. }) in &reader.attempts {
            let owed = event >= object.low && !reader.done.contains(event);
            if owed && store.log.get(event).is_some_and(|entry| entry.on_disk()) {
                visit(Record::Attempted { place: Place::Object(key), event, failed, counted });
            }
        }
        for (&event, added) in reader.outcome_annotations.events().iter() {
            let owed = event >= object.low && !reader.done.contains(event);
            if owed && store.log.get(event).is_some_and(|entry| entry.on_disk()) {
                let (place, annotations) = (Place::Object(key), added.section.clone());
                visit(Record::Annotated { place, event, annotations });
            }
        }
    }

    /// The first event on disk that an object owes, and what it finished of those above it.
    fn canonical_position(
        &self,
        object: &Object,
        reader: &Reader,
        store: &Store,
        read: Read<'_>,
    ) -> (EventId, Vec<IdRange>) {
        let (mut low, mut done) = (None, Vec::new());
        let mut at = object.low;
        while let Some(entry) = store.log.first_from(at) {
            let id = entry.event().id;
            at = id + 1;
            let wanted = self.wants(reader, entry.event(), read) && !reader.is_own(entry.event());
            if !entry.on_disk() || !wanted {
                continue;
            }
            if !reader.done.contains(id) {
                low = low.or(Some(id));
            } else if low.is_some() {
                crate::collections::ranges::push_id(&mut done, id);
            }
        }
        (low.unwrap_or_else(|| object.low.max(store.horizon())), done)
    }

    /// Whether the filter of a reader lets an event pass, wherever its message is.
    fn wants(&self, reader: &Reader, event: &StoredEvent, read: Read<'_>) -> bool {
        let Some(filter) = reader.filter_of(event.id) else { return true };
        let here = self.bodies.get(event.body).cloned();
        let message = here.or_else(|| {
            let (annotations, place) = self.bodies.whereabouts(event.body)?;
            let length = u32::try_from(self.bodies.size(event.body)).ok()?;
            let wanted = Wanted { body: event.body, place: place?, length };
            Message::from_stored(read(&wanted)?, annotations).ok()
        });
        message.is_some_and(|message| self.turn.passes(filter, &View::new(&message, event)))
    }
}

/// Gives the bytes of a message that is not in memory.
pub(super) type Read<'a> = &'a mut dyn FnMut(&Wanted) -> Option<Bytes>;

/// Visits the definition of a store.
pub(crate) fn visit_store(store: &Store, visit: &mut dyn FnMut(Record)) {
    let mut identities = store.identities.iter();
    let Some(&(_, uid)) = identities.next() else { return };
    let (key, name, definition, made_by) =
        (store.key, store.name.to_string(), store.definition(), store.made_by);
    visit(Record::StoreCreated { store: key, uid, name, definition, made_by });
    for &(from, uid) in identities {
        visit(Record::StoreUidRenewed { store: key, uid, from });
    }
    visit(Record::IdsReserved { store: key, below: store.horizon() });
}

/// Whether the origins of a store outlive a restart. Those of a queue of kept publications are marks.
fn has_durable_memory(store: &Store) -> bool {
    store.remembers_on_disk() || store.role().kept_for().is_some()
}

/// The events of a store on disk, one by one, with what is known of their attempts.
fn visit_each_event(store: &Store, visit: &mut dyn FnMut(Record)) {
    let place = Place::Store(store.key);
    store.log.for_each(|entry| {
        if !entry.on_disk() {
            return;
        }
        let (event, failed, counted) = (entry.event().id, entry.failed(), entry.counted());
        visit(Record::Stored { store: store.key, event: entry.event().clone() });
        if failed > 0 {
            visit(Record::Attempted { place, event, failed, counted });
        }
    });
}

/// Visits the parts of a store besides its events: publish keys, events held for its joins, arrivals, marks.
fn visit_beside_events(store: &Store, sink: &mut Sink<'_>) {
    let key = store.key;
    sink.each(store.keys.of_events(), |&event, values, visit| {
        if store.log.get(event).is_some_and(|entry| entry.on_disk()) {
            visit(Record::Keyed { store: key, event, values: values.clone() });
        }
    });
    sink.each(&store.spool, |_, entry, visit| {
        if entry.on_disk() {
            visit(Record::Spooled { store: key, event: entry.event().clone() });
        }
    });
    sink.each(store.outcome_annotations.events(), |&event, added, visit| {
        let entry = store.log.get(event).or_else(|| store.spool.get(&event));
        if entry.is_some_and(|entry| entry.on_disk()) {
            let (place, annotations) = (Place::Store(key), added.section.clone());
            visit(Record::Annotated { place, event, annotations });
        }
    });
    sink.each(&store.arrivals, |&number, arrival, visit| {
        if arrival.on_disk {
            let event = arrival.event.clone();
            visit(Record::Arrived { store: key, arrival: number, event, duplicate: arrival.duplicate });
        }
    });
    if let Kind::Channel(_) = store.kind {
        return;
    }
    sink.few(|visit| visit_marks(Place::Store(key), store.sent_up_to, store.sent_before_start, visit));
}

fn visit_marks(place: Place, sent: EventId, suspected: EventId, visit: &mut dyn FnMut(Record)) {
    if sent > 0 {
        visit(Record::Sent { place, up_to: sent });
    }
    if suspected > 0 {
        visit(Record::Suspected { place, up_to: suspected });
    }
}

fn object_created(object: &Object) -> Record {
    Record::ObjectCreated {
        object: object.key,
        store: object.store,
        owner: object.owner.clone(),
        name: object.name.clone(),
        settings: (*object.settings).clone(),
        low: object.begin,
        made_by: object.made_by,
    }
}
