//! The events of one store, by id: a list of fixed pages, so that a lookup is two array steps and a page that nobody
//! uses lies cold as a whole (ADR 0005).

use crate::collections::table::missing;
use crate::effect::Step;
use crate::message::page::{Frozen, Growth, Leaf, Pages};
use crate::store::event_page::{EventPage, append};
use postroad_model::id::{EventId, FlowKey, WallMs};
use postroad_model::refusal::Code;
use postroad_record::{
    PAGE as SLOTS, PageError, PagedEvent, StoredEvent, first_event, take_events, take_number,
};
use std::ops::{Index, IndexMut};

const PAGE: u64 = SLOTS as u64;
/// Bytes that an event takes in a hot page, without its extra facts.
pub(crate) const SLOT: u64 = size_of::<Option<Entry>>() as u64;
/// Hot pages of a store that are kept: where it is filled, where it is read, where it is acknowledged.
const HOT_PAGES: usize = 4;
/// Further ones at most, while many messages are under way.
const BUSY_PAGES: usize = 96;

/// State of a message in a queue. Channels leave it at `Ready`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hold {
    /// May be delivered.
    Ready,
    /// With a consumer.
    Delivered,
    /// Given to a neighbour, which has not said that it has it.
    Given(FlowKey),
    /// Waits for its redelivery delay, until this monotonic time in milliseconds.
    Delayed(u64),
    /// Could not be dead-lettered, for this reason; waits for room there (AK-8).
    Blocked(Code),
}

impl Hold {
    /// Whether a consumer or a neighbour has the message.
    pub(crate) const fn is_out(self) -> bool {
        matches!(self, Self::Delivered | Self::Given(_))
    }
}

/// An event with what is known of it while the broker runs.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The durable facts.
    pub event: StoredEvent,
    /// Whether it is on disk, whatever the store's settings say now.
    pub on_disk: bool,
    /// The event may leave the broker once this step is durable.
    pub after: Step,
    /// Failed attempts (queues; named objects keep their own).
    pub failed: u32,
    /// Attempts that count toward the limit (AK-5).
    pub counted: u32,
    /// The state in the queue.
    pub hold: Hold,
}

/// Events in ascending id, with holes.
#[derive(Debug)]
pub(crate) struct EventLog {
    pages: Pages<EventPage>,
    len: u64,
}

impl Default for EventLog {
    fn default() -> Self {
        Self { pages: Pages::new(HOT_PAGES), len: 0 }
    }
}

impl EventLog {
    /// How many events there are.
    #[must_use]
    pub(crate) const fn len(&self) -> u64 {
        self.len
    }

    /// How many of them are on disk. Cold pages stay cold.
    pub(crate) fn len_on_disk(&self) -> u64 {
        let of_leaf = |leaf: &Leaf<EventPage>| {
            let whole = leaf.if_cold().filter(|page| page.all_on_disk && page.appended == 0);
            // A page begins with the number of its events.
            whole.and_then(|page| take_number(&mut &*page.bytes)).unwrap_or_else(|| {
                leaf.peek(|page| page.from(0).filter(|entry| entry.on_disk).count() as u64)
            })
        };
        self.leaves().map(of_leaf).sum()
    }

    /// Adds an event.
    pub(crate) fn push(&mut self, entry: Entry) {
        let id = entry.event.id;
        self.begin_page(id / PAGE);
        let is_new = self.pages.make(id / PAGE).put(index(id), entry);
        self.len += u64::from(is_new);
    }

    /// Adds an event whose id is above all others. A page that lies cold stays so: nobody is reading there.
    pub(crate) fn append(&mut self, entry: Entry) {
        match self.pages.leaf_mut(entry.event.id / PAGE).and_then(Leaf::if_cold_mut) {
            Some(page) => {
                append(page, &entry);
                self.len += 1;
            }
            None => self.push(entry),
        }
    }

    /// Adds a page of events that a checkpoint kept; their ids must be above all that were added before. The events, in
    /// order.
    ///
    /// # Errors
    /// [`PageError`] if the bytes are no page, or the events do not belong into one.
    pub(crate) fn restore(&mut self, bytes: &[u8]) -> Result<Vec<PagedEvent>, PageError> {
        let mut rest = bytes;
        let events = take_events(&mut rest)?;
        let Some(number) = events.first().map(|paged| paged.event.id / PAGE) else { return Ok(events) };
        let ascending = events.windows(2).all(|pair| pair[0].event.id < pair[1].event.id);
        let together = events.last().is_some_and(|paged| paged.event.id / PAGE == number);
        let durable = bytes.len() - rest.len();
        let frozen = || Frozen { bytes: bytes[..durable].into(), durable, all_on_disk: true, appended: 0 };
        if !ascending || !together || !self.pages.push(number, frozen) {
            return Err(PageError::MISPLACED);
        }
        self.len += events.len() as u64;
        Ok(events)
    }

    /// The page with this number comes next, if it is not the last one: that one can't grow any more.
    fn begin_page(&mut self, number: u64) {
        let Some(last) = self.pages.last().filter(|&last| last < number) else { return };
        if self.pages.look_hot(last).is_some_and(|page| page.live == 0) {
            self.pages.remove(last);
        }
        self.pages.cool();
    }

    /// The event with this id.
    #[must_use]
    pub(crate) fn get(&self, id: EventId) -> Option<&Entry> {
        self.pages.look(id / PAGE)?.get(index(id))
    }

    /// The event with this id, to change what is known of it.
    pub(crate) fn get_mut(&mut self, id: EventId) -> Option<&mut Entry> {
        self.pages.change(id / PAGE)?.get_mut(index(id))
    }

    /// Takes an event out.
    pub(crate) fn remove(&mut self, id: EventId) -> Option<Entry> {
        let number = id / PAGE;
        let page = self.pages.change(number)?;
        let entry = page.take(index(id))?;
        let (is_empty, can_grow) = (page.live == 0, page.end() < SLOTS);
        self.len -= 1;
        // The last page stays while it can still grow, so that a queue that is drained as fast as it is filled
        // does not allocate a page for each message.
        if is_empty && !(can_grow && self.pages.last() == Some(number)) {
            self.pages.remove(number);
        }
        Some(entry)
    }

    /// The first event with this id or a higher one.
    #[must_use]
    pub(crate) fn first_from(&self, id: EventId) -> Option<&Entry> {
        self.get(id).or_else(|| self.from(id).next())
    }

    /// The oldest event.
    #[must_use]
    pub(crate) fn first(&self) -> Option<&Entry> {
        self.first_from(0)
    }

    /// The id of the oldest event, and when it arrived. Cold pages stay cold.
    pub(crate) fn oldest(&self) -> Option<(EventId, WallMs)> {
        self.leaves().find_map(|leaf| match leaf.if_cold() {
            Some(page) => first_event(&page.bytes),
            None => leaf.peek(|page| page.from(0).next().map(|entry| (entry.event.id, entry.event.arrived))),
        })
    }

    /// The events from an id on, in ascending order.
    pub(crate) fn from(&self, id: EventId) -> impl Iterator<Item = &Entry> {
        self.pages.from(id / PAGE).flat_map(move |(number, page)| {
            let from = if number == id / PAGE { index(id) } else { 0 };
            page.from(from)
        })
    }

    /// Shows every event in ascending id. Cold pages stay cold.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&Entry)) {
        for leaf in self.leaves() {
            leaf.peek(|page| page.slots.iter().flatten().for_each(&mut visit));
        }
    }

    /// How many events there are with this id or a higher one. Cold pages stay cold.
    pub(crate) fn len_from(&self, id: EventId) -> u64 {
        let above = self.pages.leaves(id / PAGE).count();
        let below = self.pages.leaves(0).count() - above;
        if below >= above {
            return self.count_from(id, |_| true);
        }
        // The page with the id is one of those above.
        let lower = self.leaves().take(below + 1).map(|leaf| {
            leaf.peek(|page| page.slots.iter().flatten().filter(|entry| entry.event.id < id).count())
        });
        self.len - lower.sum::<usize>() as u64
    }

    /// How many events with this id or a higher one are counted. Cold pages stay cold.
    pub(crate) fn count_from(&self, id: EventId, counts: impl Fn(&Entry) -> bool) -> u64 {
        let counted = self.pages.leaves(id / PAGE).map(|(_, leaf)| {
            leaf.peek(|page| {
                let entries = page.slots.iter().flatten();
                entries.filter(|entry| entry.event.id >= id && counts(entry)).count()
            })
        });
        counted.sum::<usize>() as u64
    }

    /// The pages that hold events, in ascending order.
    pub(crate) fn leaves(&self) -> impl Iterator<Item = &Leaf<EventPage>> {
        self.pages.leaves(0).map(|(_, leaf)| leaf)
    }

    /// How many events there are in a page.
    pub(crate) fn live_in(&self, page: u64) -> u32 {
        self.pages.leaf(page).map_or(0, |leaf| leaf.peek(|page| page.live))
    }

    /// The page in which an event lies.
    pub(crate) const fn page_of(id: EventId) -> u64 {
        id / PAGE
    }

    /// The events in a page, ascending.
    pub(crate) fn in_page(&self, page: u64) -> impl Iterator<Item = &Entry> {
        self.pages.look(page).into_iter().flat_map(|page| page.slots.iter().flatten())
    }

    /// Whether a page holds nothing.
    pub(crate) fn is_empty_page(&self, page: u64) -> bool {
        // One that lies cold holds something, else it would have been removed.
        self.pages.leaf(page).is_none_or(|_| self.pages.look_hot(page).is_some_and(|page| page.live == 0))
    }

    /// Keeps further pages hot, for so many events that are about to leave.
    pub(crate) fn keep_hot(&mut self, leaving: u64) {
        self.pages
            .keep_hot(HOT_PAGES + usize::try_from(leaving / PAGE).map_or(0, |pages| pages.min(BUSY_PAGES)));
    }

    /// Pages that become hot count there from now on.
    pub(crate) fn count_in(&mut self, growth: Growth) {
        self.pages.count_in(growth);
    }

    /// Bytes of the hot pages and of the cold ones, if the extra facts of an event take so many.
    pub(crate) fn memory(&self, extra: u64) -> (u64, u64) {
        self.pages.memory(|page| page.slots.capacity() as u64 * SLOT + u64::from(page.live) * extra)
    }

    /// Cools all pages.
    pub(crate) fn cool_all(&mut self) {
        if let Some(last) = self.pages.last().filter(|&last| self.is_empty_page(last)) {
            self.pages.remove(last);
        }
        self.pages.cool_all();
    }

    /// Cools pages before a replay begins a new one: it has no turns in which that would happen. Events that are not plain take
    /// more memory, and may have a copy in each of thousands of subscriptions.
    #[cold]
    pub(crate) fn cool_replayed(&mut self, are_plain: bool) {
        if !are_plain && self.len >= PAGE / 2 { self.cool_all() } else { self.cool() }
    }

    /// Cools pages that nobody uses.
    pub(crate) fn cool(&mut self) {
        self.pages.cool();
    }
}

impl Index<EventId> for EventLog {
    type Output = Entry;

    /// An event that something in its store refers to.
    #[track_caller]
    fn index(&self, id: EventId) -> &Entry {
        match self.get(id) {
            Some(entry) => entry,
            None => missing(&id),
        }
    }
}

impl IndexMut<EventId> for EventLog {
    #[track_caller]
    fn index_mut(&mut self, id: EventId) -> &mut Entry {
        match self.get_mut(id) {
            Some(entry) => entry,
            None => missing(&id),
        }
    }
}

/// The slot of an id within its page.
const fn index(id: EventId) -> usize {
    #[allow(clippy::cast_possible_truncation)] // below PAGE
    let slot = (id % PAGE) as usize;
    slot
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use postroad_model::id::BodyId;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    pub(crate) fn entry(id: EventId, priority: u8) -> Entry {
        let event = StoredEvent {
            id,
            body: BodyId(id),
            arrived: 0,
            expires: 0,
            priority,
            durable: true,
            extra: None,
        };
        Entry { event, on_disk: true, after: Step(0), failed: 0, counted: 0, hold: Hold::Ready }
    }

    proptest! {
        #[test]
        fn behaves_as_an_ordered_map(
            start in prop_oneof![Just(1u64), Just(1_000_000u64)],
            gaps in prop::collection::vec(prop_oneof![8 => Just(1u64), 1 => 2u64..5_000], 1..400),
            removals in prop::collection::vec(any::<prop::sample::Index>(), 0..400),
        ) {
            let (mut log, mut model) = (EventLog::default(), BTreeMap::new());
            let mut id = start;
            for gap in gaps {
                id += gap;
                if id % 97 == 0 {
                    log.cool_all();
                }
                log.append(entry(id, 4));
                model.insert(id, ());
            }
            for at in removals {
                let Some(&id) = model.keys().nth(at.index(model.len().max(1))) else { continue };
                prop_assert!(log.remove(id).is_some());
                model.remove(&id);
                prop_assert!(log.get(id).is_none());
            }
            prop_assert_eq!(log.len(), model.len() as u64);
            log.cool_all();
            prop_assert_eq!(log.oldest().map(|(id, _)| id), model.keys().next().copied());
            let mut ids = Vec::new();
            log.for_each(|e| ids.push(e.event.id));
            prop_assert_eq!(&ids, &model.keys().copied().collect::<Vec<_>>());
            for probe in (start..id + 3).step_by(97) {
                let found = log.first_from(probe).map(|e| e.event.id);
                prop_assert_eq!(found, model.range(probe..).next().map(|(id, ())| *id));
                prop_assert_eq!(log.len_from(probe), model.range(probe..).count() as u64);
            }
            log.push(entry(id + 1, 4));
            prop_assert_eq!(log.len(), model.len() as u64 + 1);
        }
    }
}
