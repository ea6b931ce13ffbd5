//! Arrivals from other stores, over a join or over a link: each origin once, room, archives (DUP, ARC, FWD).
//!
//! A *parcel* is the event as the store will have it, but for its id: that is its number where it comes from.
//! A parcel that is stored gives up its extra facts; any other stays whole, so that it can become a dead letter.

use crate::broker::Broker;
use crate::channel::reader::Reader;
use crate::federation;
use crate::ingest::event::{Entry, Facts};
use crate::ingest::{Body, Candidate, Source};
use crate::state::State;
use crate::storage::Storage;
use crate::store::origins::Verdict;
use postroad_model::id::{EventId, Origin, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::LateCopies;
use postroad_record::{Record, StoredEvent};

/// Result of a parcel's arrival.
#[derive(Debug)]
pub(crate) enum Arrival {
    /// Stored as this event; `None`: nobody needs it.
    Stored(Option<EventId>),
    /// The store had it. `hops_missed`: it came with more hops left, and the event is gone that could have had them.
    Known {
        /// See above.
        hops_missed: bool,
    },
    /// Too old: the store has forgotten whether it had the event (DUP-7).
    Undecidable,
    /// The store will never take it.
    Refused(Refusal),
    /// The store has no room now.
    NoRoom(Refusal),
}

/// The fate of a parcel that is not written, if this broker crashes before its origin is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterCrash {
    /// Its sender repeats it, or a copy takes another route. So no consumer may have it before the origin is on disk.
    MayComeAgain,
    /// Nobody sends it again, or no subscription that had it outlives the crash. So it need not wait for the disk.
    IsGone,
}

impl From<Refusal> for Arrival {
    fn from(refusal: Refusal) -> Self {
        if refusal.code == Code::MsgTooBig { Self::Refused(refusal) } else { Self::NoRoom(refusal) }
    }
}

/// Whether an event has come over a link. The claims of neighbours about origins must not stop one that has never left this broker.
pub(crate) fn has_travelled(event: &StoredEvent) -> bool {
    event.extra.as_ref().is_some_and(|extra| extra.transit.is_some())
}

impl Broker {
    /// Stores a parcel, unless the store has taken its origin before. Its message must be among the bodies.
    pub(crate) fn arrive(&mut self, target: StoreKey, parcel: &mut StoredEvent) -> Arrival {
        self.arrive_as(target, parcel, AfterCrash::MayComeAgain)
    }

    /// As [`Self::arrive`], for a caller that knows whether the parcel can come again.
    pub(crate) fn arrive_as(
        &mut self,
        target: StoreKey,
        parcel: &mut StoredEvent,
        again: AfterCrash,
    ) -> Arrival {
        let Some(origin) = parcel.extra.as_ref().and_then(|extra| extra.origin) else {
            return self.store_parcel(target, parcel, None, again);
        };
        if federation::has_come_home(&self.storage.state, target, parcel) {
            return Arrival::Known { hops_missed: false };
        }
        match self.storage.state.judge(target, origin) {
            Verdict::Duplicate => self.storage.arrive_again(target, parcel, origin),
            Verdict::Undecidable if self.storage.state.refuses_late(target) => Arrival::Undecidable,
            Verdict::New | Verdict::Undecidable => {
                match federation::published_as(&self.storage.state, target, parcel) {
                    Some(published) => self.arrive_renamed(target, parcel, origin, published),
                    None => self.store_parcel(target, parcel, Some(origin), again),
                }
            }
        }
    }

    /// Stores a parcel that may also come as a publication of another broker, with another origin: whichever is first.
    fn arrive_renamed(
        &mut self,
        target: StoreKey,
        parcel: &mut StoredEvent,
        origin: Origin,
        published: Origin,
    ) -> Arrival {
        if has_travelled(parcel) && self.storage.state.judge(target, published) == Verdict::Duplicate {
            return self.storage.arrive_again(target, parcel, published);
        }
        let on_disk = self.storage.state.stores[target].remembers_on_disk();
        let again = self.storage.state.after_crash(target, parcel);
        let arrival = self.store_parcel(target, parcel, Some(origin), AfterCrash::MayComeAgain);
        match arrival {
            Arrival::Stored(_) if on_disk => self.storage.remember_unwritten(target, Some(published), again),
            Arrival::Stored(_) => {
                let at = self.storage.state.now.wall;
                self.storage.record(Record::OriginTaken { store: target, origin: published, at }, false);
            }
            _ => {}
        }
        arrival
    }

    /// Stores a parcel that an archive join recorded: also what the archive has already (ARC-4).
    pub(crate) fn arrive_in_archive(&mut self, target: StoreKey, parcel: &mut StoredEvent) -> Arrival {
        let facts = Facts::of(parcel);
        if let Err(refusal) =
            self.admit(target, Source::Broker, &Candidate::new(Body::Held(parcel.body), &facts))
        {
            return refusal.into();
        }
        Arrival::Stored(Some(self.store_event(target, parcel.body, &facts, parcel.extra.take())))
    }

    fn store_parcel(
        &mut self,
        target: StoreKey,
        parcel: &mut StoredEvent,
        origin: Option<Origin>,
        again: AfterCrash,
    ) -> Arrival {
        let (facts, topic) =
            (Facts::of(parcel), parcel.extra.as_ref().and_then(|extra| extra.topic.as_deref()));
        let may_be_copied = match self.check_copy_mark(target, parcel.report_options()) {
            Ok(may_be_copied) => may_be_copied,
            Err(refusal) => return Arrival::Refused(refusal),
        };
        let candidate = Candidate { topic, may_be_copied, ..Candidate::new(Body::Held(parcel.body), &facts) };
        if let Err(refusal) = self.admit(target, Source::Forwarded, &candidate) {
            return refusal.into();
        }
        let store = &self.storage.state.stores[target];
        let needed = self.storage.state.is_needed(store);
        if !(needed && store.keeps_on_disk(parcel.durable)) {
            let again = match again {
                AfterCrash::MayComeAgain if store.remembers_on_disk() => {
                    self.storage.state.after_crash(target, parcel)
                }
                _ => again,
            };
            self.storage.remember_unwritten(target, origin, again);
        }
        let extra = parcel.extra.take_if(|_| needed);
        Arrival::Stored(self.enter(target, parcel.body, &facts, extra, Entry::stored_if(needed)))
    }
}

impl Storage {
    /// Writes the origin of a parcel that is not written itself: it must not be taken again all the same (DUP-5).
    pub(crate) fn remember_unwritten(&mut self, target: StoreKey, origin: Option<Origin>, again: AfterCrash) {
        let store = &self.state.stores[target];
        let Some(origin) = origin.filter(|_| store.remembers_on_disk()) else { return };
        let record = Record::OriginTaken { store: target, origin, at: self.state.now.wall };
        match again {
            AfterCrash::MayComeAgain => self.record(record, true),
            AfterCrash::IsGone => {
                let last_after = store.last_after;
                self.record_unawaited(record);
                self.state.stores[target].last_after = last_after;
            }
        }
    }

    /// A copy of what the store has: not stored, but archived (ARC-3), and it may raise the hops left (HOP-6).
    fn arrive_again(&mut self, target: StoreKey, parcel: &StoredEvent, origin: Origin) -> Arrival {
        let store = &self.state.stores[target];
        if let Err(refusal) = self.state.check_repeated_arrival(store, parcel.durable) {
            return Arrival::NoRoom(refusal);
        }
        let own = store.identities.iter().any(|&(_, uid)| uid == origin.store);
        let held = if own { Some(origin.event) } else { store.copies.find(origin, &store.log) };
        let hops_left = parcel.extra.as_ref().and_then(|extra| extra.hops_left);
        let by_join = parcel.extra.as_ref().is_some_and(|extra| extra.interest_hops == 0);
        if self.state.has_archive(target) {
            let (id, arrived) = (held.unwrap_or(parcel.id), self.state.now.wall);
            self.record_arrival(target, StoredEvent { id, arrived, ..parcel.clone() }, true);
        }
        if by_join && !own {
            self.note_brought_by_join(target, held);
        }
        let hops_missed = !own && self.raise_hops_left(target, held, hops_left);
        Arrival::Known { hops_missed }
    }

    /// A join brought what had come only because of subscribers: now it may go to neighbours that have some, too (INT-3).
    fn note_brought_by_join(&mut self, target: StoreKey, held: Option<EventId>) {
        let entry = self.state.store(target).and_then(|store| store.log.get(held?));
        let Some(entry) = entry.filter(|e| e.event().extra.as_ref().is_some_and(|e| e.interest_hops > 0))
        else {
            return;
        };
        let (event, durable) = (entry.event().id, entry.on_disk());
        self.record(Record::BroughtByJoin { store: target, event }, durable);
    }

    /// Whether the event is gone that could have gone further.
    fn raise_hops_left(&mut self, target: StoreKey, held: Option<EventId>, hops_left: Option<u8>) -> bool {
        let Some(store) = self.state.store(target).filter(|store| !store.is_queue()) else { return false };
        let Some(entry) = held.and_then(|id| store.log.get(id)) else { return !store.joins_out.is_empty() };
        let stored = entry.event().extra.as_ref().and_then(|extra| extra.hops_left);
        if let (Some(stored), Some(now)) = (stored, hops_left)
            && now > stored
        {
            let (event, durable) = (entry.event().id, entry.on_disk());
            let record = Record::HopsRaised { store: target, event, hops_left, reoffer: true };
            self.record(record, durable);
        }
        false
    }
}

impl State {
    /// The fate of a copy that may take several routes. Non-durable subscriptions end with the broker, so none of them can get it
    /// twice. The targets of joins and the brokers further on detect duplicates themselves (DUP-5).
    pub(crate) fn after_crash(&self, target: StoreKey, parcel: &StoredEvent) -> AfterCrash {
        let store = &self.stores[target];
        let keeps_none = store
            .channel()
            .is_some_and(|it| it.keeps_by_interest() && (store.is_hidden || it.readers.objects == 0));
        if parcel.durable
            || !keeps_none
            || !store.archives_out.is_empty()
            || self.federation.has_activemq()
            || self.turn.has_sorted_enough()
        {
            return AfterCrash::MayComeAgain;
        }
        let topic = parcel.extra.as_ref().and_then(|extra| extra.topic.as_ref()).filter(|_| store.is_hidden);
        let mut readers = Vec::new();
        self.fanout.filters.matches(topic.unwrap_or(&store.name), &mut readers);
        self.note_steps();
        self.turn.note_sorted(readers.len());
        let outlives = |reader: &Reader| {
            reader.fills_queue
                || reader.who.object().is_some_and(|object| !self.objects[&object].is_volatile())
        };
        if readers.iter().any(|key| outlives(&self.readers[*key])) {
            AfterCrash::MayComeAgain
        } else {
            AfterCrash::IsGone
        }
    }

    /// Whether a store has taken an origin (LOOP-2, DUP-4). Events that the store created itself count as taken.
    fn judge(&self, target: StoreKey, origin: Origin) -> Verdict {
        let store = &self.stores[target];
        // A message that has turned back may pass the transmission queue where it began.
        if store.was_identity(origin.store) && !store.is_transmission() {
            return Verdict::Duplicate;
        }
        self.judge_origin(store, origin)
    }

    fn refuses_late(&self, target: StoreKey) -> bool {
        self.store(target).is_some_and(|s| s.dedupe().late == LateCopies::DeadLetter)
    }
}

/// The reason for the dead letter of a message that may be a copy.
pub(crate) fn undecidable(state: &State, store: StoreKey) -> Refusal {
    let dest = state.address_of(store);
    let text = format!(
        "the message is older than the duplicate detection window of '{dest}': check whether it arrived, then retry it"
    );
    Refusal::new(Code::DuplicateUndecidable, dest, text)
}
