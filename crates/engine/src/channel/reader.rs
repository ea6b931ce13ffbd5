//! Readers: everything that reads a channel in event order with a position of its own: volatile
//! subscriptions, named objects, joins.
//!
//! A reader *at the tail* has looked at everything that was offered so far. It costs nothing until an event
//! comes that it wants: the channel's index finds it. A reader that can't take such an event falls *behind* and
//! is then read from its own position. So a publish costs what the interested, live readers cost, however many
//! sleep.

use crate::access::Clearance;
use crate::channel::fanout::absent::Absence;
use crate::collections::ranges::{RangeSet, push_id};
use crate::command::ConsumerKey;
use crate::effect::Step;
use crate::message::outcome_annotations::OutcomeAnnotations;
use postroad_model::id::{EventId, JoinKey, ObjectKey, StoreKey};
use postroad_model::refusal::Code;
use postroad_record::{IdRange, StoredEvent};
use postroad_selector::{Equality, Selector};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// A reader's place in the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ReaderKey {
    /// The slot.
    pub index: u32,
    /// How often the slot was used before.
    pub generation: u32,
}

impl ReaderKey {
    /// The least of all keys.
    pub(crate) const FIRST: Self = Self { index: 0, generation: 0 };
}

/// The owner of a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Who {
    /// A subscription that ends with its consumer.
    Volatile,
    /// A named object.
    Object(ObjectKey),
    /// A join.
    Join(JoinKey),
}

impl Who {
    /// The named object, if it is one's.
    pub(crate) const fn object(self) -> Option<ObjectKey> {
        match self {
            Self::Object(object) => Some(object),
            Self::Volatile | Self::Join(_) => None,
        }
    }
}

/// How far a reader has looked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    /// At everything that the channel has offered.
    Tail,
    /// At everything below this id.
    Behind(EventId),
}

/// State of an event that the reader still owes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pending {
    /// With the consumer, under this delivery number.
    Delivered(u64),
    /// Finished in a transaction that has not ended.
    Enlisted,
    /// Came back; to be sent again before anything newer, not before this monotonic time in milliseconds.
    Returned(u64),
    /// Could not be dead-lettered, for this reason.
    Blocked(Code),
}

/// Failed attempts to deliver an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attempts {
    /// How many failed.
    pub failed: u32,
    /// How many of them count toward the limit (AK-5).
    pub counted: u32,
    /// The step that says so: the event is not sent again before that is durable.
    pub after: Step,
    /// The monotonic end of a redelivery delay that began before the start; 0 for none.
    pub not_before: u64,
}

/// A reader.
#[derive(Debug)]
pub(crate) struct Reader {
    /// The channel.
    pub store: StoreKey,
    /// Its owner.
    pub who: Who,
    /// Only what matches.
    pub filter: Option<Selector>,
    /// What it had to match before an operator changed that, each with the last event to which it applies.
    pub earlier: Vec<(EventId, Option<Selector>)>,
    /// An operator keeps its events from consumers.
    pub is_paused: bool,
    /// For readers of `$topics`: only publications whose topics match this filter.
    pub topics: Option<Arc<str>>,
    /// What its user may have of these topics, and after how many changes of definitions that was found out.
    pub cleared: Option<(u64, Clearance)>,
    /// Its user had the permission for the events below this id when they were published.
    pub permitted_below: EventId,
    /// True if it puts the events that it reads into a queue that others read.
    pub fills_queue: bool,
    /// Retained publications that it has yet to put there.
    pub retained: VecDeque<EventId>,
    /// Leaves out what this client published (AM-10).
    pub no_local: Option<String>,
    /// Events below this one are not offered to it: they were there before it, or it had them ahead of the line of `$topics`.
    pub begin: EventId,
    /// The last event that waits for it in that line.
    pub waits_for: Option<EventId>,
    /// The queue into which it puts what it reads: a shared object's.
    pub backlog: Option<StoreKey>,
    /// Whether the consumer of that queue is offline.
    pub absence: Absence,
    /// How far it has looked.
    pub position: Position,
    /// Events that it has looked at and still owes.
    pending: BTreeMap<EventId, Pending>,
    /// Those of it that came back.
    returned: BTreeSet<EventId>,
    /// Events that the present consumer's own filter passed over, or that it refused: owed to the next consumer
    /// (AK-3).
    pub passed: RangeSet,
    /// Events that the consumer refused: no cumulative acknowledgement finishes them (EX-4).
    pub refused: RangeSet,
    /// Those of them that were left to expiry. They are owed to the present consumer again if they get more time.
    pub expiring: RangeSet,
    /// Every event above this id that is delivered is delivered for the first time.
    pub returned_up_to: EventId,
    /// Finished above the lowest owed event.
    pub done: RangeSet,
    /// Failed attempts, and those that count, of events owed.
    pub attempts: BTreeMap<EventId, Attempts>,
    /// Annotations that its consumers added to events that it owes.
    pub outcome_annotations: OutcomeAnnotations,
    /// Deliveries whose attempt counts as failed already (AK-10).
    pub counted_ahead: BTreeSet<EventId>,
    /// The attached consumer.
    pub consumer: Option<ConsumerKey>,
    /// Its latest consumer has asked for individual acknowledgements (EX-4). That consumer's transaction may commit after it has left.
    pub acknowledges_individually: bool,
    /// Its entry in the channel's list of lowest needs, if it has one.
    pub listed: Option<EventId>,
    /// A standby join's: it needs nothing while its primary does.
    pub parked: bool,
}

impl Reader {
    /// A reader that begins at `position`.
    #[must_use]
    pub(crate) const fn new(store: StoreKey, who: Who, position: Position) -> Self {
        Self {
            store,
            who,
            filter: None,
            earlier: Vec::new(),
            is_paused: false,
            topics: None,
            cleared: None,
            permitted_below: 0,
            fills_queue: false,
            retained: VecDeque::new(),
            no_local: None,
            begin: 0,
            waits_for: None,
            backlog: None,
            absence: Absence::Possible,
            position,
            pending: BTreeMap::new(),
            returned: BTreeSet::new(),
            passed: RangeSet::new(),
            refused: RangeSet::new(),
            expiring: RangeSet::new(),
            returned_up_to: 0,
            done: RangeSet::new(),
            attempts: BTreeMap::new(),
            outcome_annotations: OutcomeAnnotations::new(),
            counted_ahead: BTreeSet::new(),
            consumer: None,
            acknowledges_individually: false,
            listed: None,
            parked: false,
        }
    }

    /// Whether it reads for an MQTT session, which has the filters itself.
    pub(crate) fn is_session(&self) -> bool {
        self.topics.as_deref().is_some_and(str::is_empty)
    }

    /// Whether it copies events into its queue under their ids, and needs no message to select them.
    pub(crate) fn copies_all(&self) -> bool {
        self.backlog.is_some() && self.filter.is_none() && self.earlier.is_empty() && !self.is_session()
    }

    /// It is ahead of the line of `$topics`, which is to pass over it up to an event.
    pub(crate) const fn have_had_all_below(&mut self, id: EventId) {
        (self.begin, self.waits_for) = (id, None);
    }

    /// The line of `$topics` has come to an event whose topic it matches.
    pub(crate) fn note_turn_of(&mut self, id: EventId) {
        self.waits_for = self.waits_for.filter(|last| *last > id);
    }

    /// The first event that it has not looked at, where its channel has offered all up to one.
    pub(crate) fn next_unread(&self, offered: EventId) -> EventId {
        match self.position {
            Position::Behind(id) => id,
            Position::Tail => self.begin.max(offered + 1),
        }
    }

    /// Events that it has looked at and still owes, ascending.
    pub(crate) const fn pending(&self) -> &BTreeMap<EventId, Pending> {
        &self.pending
    }

    /// The condition for events.
    pub(crate) fn filter_of(&self, id: EventId) -> Option<&Selector> {
        let earlier = self.earlier.iter().find(|(up_to, _)| id <= *up_to);
        earlier.map_or(&self.filter, |(_, filter)| filter).as_ref()
    }

    /// The condition by which an index of its channel can skip events. Topic filters have an index of their own.
    pub(crate) fn equality(&self) -> Option<&Equality> {
        self.filter.as_ref().filter(|_| self.earlier.is_empty() && self.topics.is_none())?.equality()
    }

    /// Whether some events may not match.
    pub(crate) fn is_selective(&self) -> bool {
        self.filter.is_some() || self.topics.is_some() || !self.earlier.is_empty()
    }

    /// Whether it is selective, or leaves out the publications of its own client.
    pub(crate) fn skips_some(&self) -> bool {
        self.is_selective() || self.no_local.is_some()
    }

    /// Whether it leaves out an event because its own client has published that (AM-10).
    pub(crate) fn is_own(&self, event: &StoredEvent) -> bool {
        let publisher = || event.extra.as_ref()?.client_id();
        self.no_local.as_deref().is_some_and(|own| publisher() == Some(own))
    }

    /// Whether its consumer has an event, or a transaction has.
    pub(crate) fn holds(&self, id: EventId) -> bool {
        matches!(self.pending.get(&id), Some(Pending::Delivered(_) | Pending::Enlisted))
    }

    /// It continues behind an expired event, and owes that until expiry has dead-lettered it.
    pub(crate) fn leave_to_expiry(&mut self, id: EventId) {
        self.refuse(id);
        self.expiring.insert(id, id);
        if self.position == Position::Behind(id) {
            self.position = Position::Behind(id + 1);
        }
    }

    /// Takes back the events that it left to expiry. The first of them, from which it must read again.
    pub(crate) fn take_back_expiring(&mut self) -> Option<EventId> {
        let expiring = std::mem::take(&mut self.expiring);
        for (first, last) in expiring.iter() {
            self.passed.remove(first, last);
            self.refused.remove(first, last);
        }
        expiring.iter().next().map(|(first, _)| first)
    }

    /// It goes on at an event, and looks again at what it owes from there on. It has no consumer.
    pub(crate) fn move_to(&mut self, low: EventId, done: Vec<IdRange>) {
        self.waits_for = self.waits_for.max((low < self.begin).then(|| self.begin - 1));
        self.begin = low;
        self.position = Position::Behind(low);
        self.pending.clear();
        self.returned.clear();
        self.counted_ahead.clear();
        self.passed = RangeSet::new();
        self.refused = RangeSet::new();
        self.expiring = RangeSet::new();
        self.done = RangeSet::new();
        done.into_iter().for_each(|(first, last)| self.done.insert(first, last));
        self.attempts = self.attempts.split_off(&low);
    }

    /// Whether it is to have all events from its position on, and none before.
    pub(crate) fn wants_all(&self) -> bool {
        !self.skips_some() && self.pending.is_empty() && self.passed.is_empty() && self.done.is_empty()
    }

    /// Whether its consumer gets each new event as it comes, so that a run can deliver them.
    pub(crate) fn takes_runs(&self) -> bool {
        let picks = self.skips_some() || !self.done.is_empty() || !self.passed.is_empty();
        let repeats = !self.returned.is_empty() || !self.attempts.is_empty();
        !(picks || repeats || self.is_paused || self.fills_queue || self.backlog.is_some())
    }

    /// Says what became of an event that it owes.
    pub(crate) fn set_pending(&mut self, id: EventId, owed: Pending) {
        self.pending.insert(id, owed);
        if !matches!(owed, Pending::Delivered(_) | Pending::Enlisted) {
            self.counted_ahead.remove(&id);
        }
        if matches!(owed, Pending::Returned(_)) {
            self.returned.insert(id);
        } else if !self.returned.is_empty() {
            self.returned.remove(&id);
        }
    }

    /// Forgets an event that it owed.
    pub(crate) fn forgive(&mut self, id: EventId) {
        // Mostly it is the oldest, which needs no search.
        match self.pending.first_entry() {
            Some(oldest) if *oldest.key() == id => drop(oldest.remove()),
            _ => drop(self.pending.remove(&id)),
        }
        if !self.returned.is_empty() || !self.counted_ahead.is_empty() {
            self.returned.remove(&id);
            self.counted_ahead.remove(&id);
        }
    }

    /// Its present consumer is not to have an event that came back; the next one is.
    pub(crate) fn refuse(&mut self, id: EventId) {
        self.forgive(id);
        self.passed.insert(id, id);
        self.refused.insert(id, id);
    }

    /// Forgets that its consumer has passed over or refused an event.
    pub(crate) fn forget_skip(&mut self, id: EventId) {
        for skipped in [&mut self.passed, &mut self.refused, &mut self.expiring] {
            skipped.remove(id, id);
        }
    }

    /// A cumulative acknowledgement finishes what the consumer's filter passed over up to `upper`; what that is, ascending.
    pub(crate) fn finish_passed(&mut self, upper: EventId) -> Vec<EventId> {
        let (mut finished, mut refused): (_, Vec<IdRange>) = (Vec::new(), Vec::new());
        for (first, last) in self.passed.iter().take_while(|&(first, _)| first <= upper) {
            for id in first..=last.min(upper) {
                if self.refused.contains(id) {
                    push_id(&mut refused, id);
                } else {
                    finished.push(id);
                }
            }
        }
        self.passed.trim_below(upper + 1);
        refused.into_iter().for_each(|(first, last)| self.passed.insert(first, last));
        finished
    }

    /// The first event that came back, and the monotonic time in milliseconds before which it is not sent again.
    pub(crate) fn first_returned(&self) -> Option<(EventId, u64)> {
        let id = *self.returned.first()?;
        match self.pending.get(&id) {
            Some(&Pending::Returned(due)) => Some((id, due)),
            _ => None,
        }
    }

    /// The lowest event that it needs; `None` if it needs nothing that was offered so far.
    #[must_use]
    pub(crate) fn lowest_need(&self) -> Option<EventId> {
        if self.parked {
            return None;
        }
        let owed = self.pending.keys().next().copied();
        let passed = self.passed.iter().next().map(|(first, _)| first);
        let behind = match self.position {
            Position::Tail => None,
            Position::Behind(id) => Some(id),
        };
        [owed, passed, behind].into_iter().flatten().min()
    }

    /// Deliveries without outcome.
    #[must_use]
    pub(crate) fn delivered(&self) -> u64 {
        self.pending.values().filter(|owed| matches!(owed, Pending::Delivered(_) | Pending::Enlisted)).count()
            as u64
    }

    /// The consumer is gone: what its own filter passed over is to be looked at again.
    pub(crate) fn forget_consumer(&mut self) {
        self.consumer = None;
        let first = self.passed.iter().next().map(|(first, _)| first);
        if let Some(first) = first {
            self.passed = RangeSet::default();
            self.refused = RangeSet::default();
            self.expiring = RangeSet::default();
            self.position = Position::Behind(match self.position {
                Position::Tail => first,
                Position::Behind(at) => at.min(first),
            });
        }
    }
}

/// The readers of one channel.
#[derive(Debug, Default)]
pub(crate) struct Readers {
    /// All of them.
    pub all: BTreeSet<ReaderKey>,
    /// At the tail, without a filter.
    pub plain: BTreeSet<ReaderKey>,
    /// At the tail, with a filter.
    pub filtered: postroad_selector::SelectorIndex<ReaderKey>,
    /// At the tail, with an earlier filter that holds for events yet to be offered. Each looks for itself at the next one.
    pub changing: BTreeSet<ReaderKey>,
    /// The lowest need of each reader that has one.
    pub needs: BTreeSet<(EventId, ReaderKey)>,
    /// Those of them that are joins'.
    pub join_needs: BTreeSet<(EventId, ReaderKey)>,
    /// How many are named objects'.
    pub objects: usize,
    /// How many leave out what their own client published (AM-10).
    pub no_local: usize,
    /// Readers whose consumer drains and waits until everything stored was offered.
    pub draining: BTreeSet<ReaderKey>,
}

impl Readers {
    /// Changes the lowest need of a reader.
    pub(crate) fn list(&mut self, key: ReaderKey, old: Option<EventId>, new: Option<EventId>, is_join: bool) {
        for needs in [Some(&mut self.needs), is_join.then_some(&mut self.join_needs)].into_iter().flatten() {
            if let Some(old) = old {
                needs.remove(&(old, key));
            }
            if let Some(new) = new {
                needs.insert((new, key));
            }
        }
    }
}
