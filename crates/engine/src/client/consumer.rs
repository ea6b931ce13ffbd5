//! Consumers: consumers attached to a queue, to a reader of a channel, or as browsers.

use crate::access::Subject;
use crate::channel::reader::ReaderKey;
use crate::client::composite::Part;
use crate::client::flow_window::UnderWay;
use crate::client::withheld::Withheld;
use crate::command::{ConnId, LinkNo};
use crate::effect::Step;
use crate::federation::{Detour, Lanes};
use crate::queue::rings::Turn;
use postroad_model::definition::Right;
use postroad_model::id::{EventId, FlowKey, StoreKey};
use postroad_selector::{Equality, Selector};
use postroad_store::cursor::Cursor;
use std::collections::VecDeque;

/// The place from which a consumer takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A queue: competes with the other consumers.
    Queue,
    /// A reader of a channel: a volatile subscription or a named object.
    Reader(ReaderKey),
    /// Looks at a queue as it was when it attached, without taking: once over it for each priority, highest first.
    Browser {
        /// The priority that it looks for.
        level: u8,
        /// At that priority it has looked at everything up to this id.
        passed: EventId,
        /// The newest message when it attached.
        up_to: EventId,
    },
}

/// An attached consumer.
#[derive(Debug)]
pub(crate) struct Consumer {
    /// The connection.
    pub conn: ConnId,
    /// The link.
    pub link: LinkNo,
    /// The store.
    pub store: StoreKey,
    /// The place from which it takes.
    pub source: Source,
    /// The consumer's own filter.
    pub filter: Option<Selector>,
    /// The right that it needs, and for what, if its user may not do everything.
    pub asked: Option<(Right, Subject)>,
    /// Its user, where users log in.
    pub user: Option<Box<str>>,
    /// Each message is checked against the denials of that user (`access::dead_letters`).
    pub is_screened: bool,
    /// The flow to a neighbour that it is; `None`: a client's.
    pub flow: Option<FlowKey>,
    /// The unanswered bytes of that flow, if its neighbour is a Postroad.
    pub under_way: Option<Box<UnderWay>>,
    /// What that flow takes, if it is a detour.
    pub detour: Option<Detour>,
    /// Its place in a composite consumer, whose credit and delivery numbers it uses.
    pub part: Option<Box<Part>>,
    /// Its turn among the consumers of a queue.
    pub turn: Option<Turn>,
    /// When it attached to its queue, in wall-clock milliseconds, but later than all known consumers at other brokers.
    pub since: u64,
    /// True while it stands among the consumers that have window.
    pub listed_open: bool,
    /// Deliveries it may ever have been sent.
    pub limit: u64,
    /// Deliveries that it may hold, if `max_window` is less.
    pub own_window: u32,
    /// The prefetch that its client has declared; 0 if only its credit is known.
    pub prefetch: u32,
    /// Deliveries sent.
    pub sent: u64,
    /// Those of them that it has returned.
    pub returned: u64,
    /// True if it wants to hear when nothing more can be sent.
    pub drain: bool,
    /// Deliveries are finished when sent.
    pub presettled: bool,
    /// It belongs to a bridge.
    pub is_bridge: bool,
    /// Too much is on the way to its connection.
    pub held: bool,
    /// Its connection is being drained, and it gets no more deliveries.
    pub is_paused: bool,
    /// Bytes sent that its connection has not counted yet.
    pub uncounted: u64,
    /// It waits for its turn to get a large message (`delivery_memory`).
    pub awaits_memory: bool,
    /// Deliveries without outcome.
    open: Unsettled,
    /// The step that its latest delivery waits for. Later deliveries wait at least as long, so that a link keeps its
    /// order.
    pub after: Step,
    /// Messages that it is not offered, though others are.
    pub withheld: Withheld,
    /// Released messages that count as failed if it goes on consuming (`client::released`).
    pub undecided_releases: Vec<EventId>,
    /// Its messages get their event id as an application property (`client::start`).
    pub shows_event_id: bool,
    /// For a browser with a cursor: the priority and the id of the message that it was sent last (AM-20).
    pub browsed: Option<Box<(u8, EventId)>>,
    /// It is detached when it gives credit while its queue is paused (AM-22).
    pub fails_if_paused: bool,
    /// Its client was reported for returning a message again and again.
    pub reported: bool,
    /// Its connection was lost, and its program was at work on this event of a transaction.
    pub lost_at: Option<EventId>,
    /// The messages of its queue that it has skipped.
    pub cursor: Cursor,
}

impl Consumer {
    /// The prefetch that its client has declared, or else the one that its credit implies.
    pub(crate) fn effective_prefetch(&self, max_window: u32) -> u64 {
        match self.prefetch {
            0 => self.held() + self.window(max_window),
            declared => declared.into(),
        }
    }

    /// A consumer without credit.
    #[must_use]
    pub(crate) fn new(conn: ConnId, link: LinkNo, store: StoreKey, source: Source) -> Self {
        Self {
            conn,
            link,
            store,
            source,
            filter: None,
            asked: None,
            user: None,
            is_screened: false,
            flow: None,
            under_way: None,
            detour: None,
            part: None,
            turn: None,
            since: 0,
            listed_open: false,
            limit: 0,
            own_window: 0,
            prefetch: 0,
            sent: 0,
            returned: 0,
            drain: false,
            presettled: false,
            is_bridge: false,
            held: false,
            is_paused: false,
            uncounted: 0,
            awaits_memory: false,
            open: Unsettled::default(),
            after: Step(0),
            withheld: Withheld::default(),
            undecided_releases: Vec::new(),
            shows_event_id: false,
            browsed: None,
            fails_if_paused: false,
            reported: false,
            lost_at: None,
            cursor: Cursor::default(),
        }
    }

    /// Deliveries that may be sent now.
    #[must_use]
    pub(crate) fn window(&self, max_window: u32) -> u64 {
        let own = self.unshared_window(max_window);
        match &self.part {
            None => own,
            Some(part) => own.min(part.window()),
        }
    }

    /// The same without the credit of its composite. An idle part stays in the ring of its queue while that is used up.
    #[must_use]
    pub(crate) fn unshared_window(&self, max_window: u32) -> u64 {
        // The other destinations of a flow don't wait for the memory of one.
        let awaits_memory = self.awaits_memory && self.lanes().is_none();
        if self.held
            || self.is_paused
            || awaits_memory
            || self.under_way.as_ref().is_some_and(|sent| sent.room() == 0)
        {
            return 0;
        }
        let credit = self.limit.saturating_sub(self.sent);
        if self.presettled || matches!(self.source, Source::Browser { .. }) {
            return credit;
        }
        credit.min(u64::from(max_window.max(self.own_window)).saturating_sub(self.open.count))
    }

    /// The destinations of a flow, while they take turns.
    pub(crate) fn lanes(&self) -> Option<&Lanes> {
        self.under_way.as_ref()?.lanes.as_deref()
    }

    /// Further deliveries that the client has asked for, whether or not its connection takes them now.
    #[must_use]
    pub(crate) fn free_prefetch(&self, max_window: u32) -> u64 {
        // Adapters renew credit in batches, so it may lag behind the prefetch.
        let credit = self.part.as_deref().map_or(self.limit.saturating_sub(self.sent), Part::window);
        let wanted = credit.max(u64::from(self.prefetch).saturating_sub(self.open.count));
        wanted.min(u64::from(max_window.max(self.own_window)).saturating_sub(self.open.count))
    }

    /// Deliveries without outcome.
    #[must_use]
    pub(crate) const fn held(&self) -> u64 {
        self.open.count
    }

    /// The number of the first delivery without outcome.
    #[must_use]
    pub(crate) fn first_held(&self) -> Option<u64> {
        let mut held = self.open.entries.iter().filter(|(_, event)| event.is_some());
        held.next().map(|(tag, _)| *tag)
    }

    /// The events of its deliveries without outcome.
    pub(crate) fn held_events(&self) -> impl Iterator<Item = EventId> {
        self.open.entries.iter().filter_map(|(_, event)| *event)
    }

    /// Whether it was sent this event and has not answered.
    pub(crate) fn holds(&self, id: EventId) -> bool {
        self.open.entries.iter().any(|(_, event)| *event == Some(id))
    }

    /// Whether it takes only some messages, so that it must be asked about each.
    #[must_use]
    pub(crate) fn is_selective(&self) -> bool {
        self.filter.is_some() || self.detour.is_some() || self.is_screened || !self.withheld.is_empty()
    }

    /// Whether it may be sent many messages without a decision between them.
    #[must_use]
    pub(crate) fn takes_runs(&self) -> bool {
        !self.is_selective() && self.part.is_none()
    }

    /// The condition of its filter by which an index can skip messages.
    #[must_use]
    pub(crate) fn equality(&self) -> Option<&Equality> {
        self.filter.as_ref()?.equality()
    }

    /// Uses one credit, and gives the dense number of the delivery on its link.
    pub(crate) fn take_credit(&mut self) -> u64 {
        let tag = self.part.as_deref().map_or(self.sent, Part::take_credit);
        self.sent += 1;
        tag
    }

    /// Notes a delivery and gives its dense number.
    pub(crate) fn note_sent(&mut self, event: EventId) -> u64 {
        let tag = self.take_credit();
        if !self.presettled {
            self.open.push(tag, event);
        }
        tag
    }

    /// Notes the bytes of the deliveries that a flow has just been sent.
    pub(crate) fn note_under_way(&mut self, bytes: u64) {
        if let Some(under_way) = &mut self.under_way {
            under_way.note_sent(self.sent, bytes);
        }
    }

    /// Takes the outcome of a range: the deliveries in it that were open, in order.
    pub(crate) fn close_range(&mut self, first: u64, last: u64) -> Vec<(u64, EventId)> {
        self.open.take(first, last)
    }

    /// A delivery has no outcome after all.
    pub(crate) fn reopen(&mut self, tag: u64, event: EventId) {
        let (at, open) = (self.open.find(tag), &mut self.open);
        match open.entries.get_mut(at).filter(|(there, _)| *there == tag) {
            Some((_, hole)) => *hole = Some(event),
            None => open.entries.insert(at, (tag, Some(event))),
        }
        open.count += 1;
    }

    /// Every delivery without outcome, oldest first; none is open afterwards.
    pub(crate) fn close_all(&mut self) -> Vec<(u64, EventId)> {
        self.open.take(0, u64::MAX)
    }
}

/// Deliveries without outcome, in the order of their numbers.
#[derive(Debug, Default)]
struct Unsettled {
    /// Each with its event; `None` where the outcome has come and that of an earlier one has not.
    entries: VecDeque<(u64, Option<EventId>)>,
    count: u64,
}

/// So many holes may always be there.
const HOLES: u64 = 64;

impl Unsettled {
    fn push(&mut self, tag: u64, event: EventId) {
        self.entries.push_back((tag, Some(event)));
        self.count += 1;
    }

    /// Where the first is that has this number or a higher one.
    fn find(&self, tag: u64) -> usize {
        let Some((first, _)) = self.entries.front() else { return 0 };
        // Most often none is missing in between.
        let dense = usize::try_from(tag.saturating_sub(*first)).unwrap_or(usize::MAX);
        match self.entries.get(dense) {
            Some((there, _)) if *there == tag => dense,
            _ => self.entries.partition_point(|(there, _)| *there < tag),
        }
    }

    /// Takes out what is there of a range.
    fn take(&mut self, first: u64, last: u64) -> Vec<(u64, EventId)> {
        let most = self.count.min(last.saturating_sub(first).saturating_add(1));
        let (mut taken, from) = (Vec::with_capacity(usize::try_from(most).unwrap_or(0)), self.find(first));
        for (tag, event) in self.entries.range_mut(from..).take_while(|(tag, _)| *tag <= last) {
            taken.extend(event.take().map(|event| (*tag, event)));
        }
        self.count -= taken.len() as u64;
        while let Some((_, None)) = self.entries.front() {
            self.entries.pop_front();
        }
        // One that stays open must not keep the places of all that come after it.
        if self.entries.len() as u64 > 2 * self.count + HOLES {
            self.entries.retain(|(_, event)| event.is_some());
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn consumer() -> Consumer {
        Consumer::new(ConnId(1), LinkNo(0), StoreKey(0), Source::Queue)
    }

    #[test]
    fn outcomes_may_come_in_any_order_and_only_once() {
        let mut consumer = consumer();
        for event in 10..15 {
            consumer.note_sent(event);
        }
        assert_eq!(consumer.close_range(1, 2), [(1, 11), (2, 12)]);
        assert_eq!(consumer.close_range(0, 2), [(0, 10)]);
        assert_eq!(consumer.open.count, 2);
        assert_eq!(consumer.close_all(), [(3, 13), (4, 14)]);
        assert_eq!(consumer.close_range(0, u64::MAX), []);
        assert_eq!(consumer.note_sent(20), 5);
        assert_eq!(consumer.close_range(5, 5), [(5, 20)]);
    }

    #[test]
    fn one_that_stays_open_keeps_no_places_of_others() {
        let mut consumer = consumer();
        consumer.note_sent(1);
        consumer.note_sent(2);
        for tag in 2..10_000 {
            consumer.note_sent(tag + 1);
            assert_eq!(consumer.close_range(tag, tag), [(tag, tag + 1)]);
        }
        assert!(consumer.open.entries.len() < 100);
        assert_eq!(consumer.close_range(1, 9_999), [(1, 2)]);
        assert_eq!(consumer.note_sent(20), 10_000);
        assert_eq!(consumer.close_all(), [(0, 1), (10_000, 20)]);
    }

    #[test]
    fn the_window_is_credit_bounded_by_the_broker() {
        let mut consumer = consumer();
        consumer.limit = 10;
        assert_eq!(consumer.window(3), 3);
        consumer.note_sent(1);
        consumer.note_sent(2);
        assert_eq!(consumer.window(3), 1);
        consumer.close_range(0, 0);
        assert_eq!(consumer.window(3), 2);
        assert_eq!(consumer.window(100), 8);
    }
}
