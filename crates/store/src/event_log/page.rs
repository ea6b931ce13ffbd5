//! A page of the events of a store, hot and cold.

use super::{Entry, Hold};
use crate::pages::{Freeze, Frozen};
use postroad_model::id::{FlowKey, Step};
use postroad_model::refusal::Code;
use postroad_record::{PAGE, put_column, put_events, take_column, take_events};

/// Events with neighbouring ids. The slots begin at the first event, because thousands of subscriptions may hold one event each.
#[derive(Debug, Default)]
pub(super) struct EventPage {
    /// The place in the page of the first slot.
    base: usize,
    /// No slot below this one is used.
    low: usize,
    /// By id, from `base` on.
    pub(super) slots: Vec<Option<Entry>>,
    /// How many there are.
    pub(super) live: u32,
}

impl EventPage {
    /// The event at a place in the page.
    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<&Entry> {
        self.slots.get(at.wrapping_sub(self.base))?.as_ref()
    }

    /// The same, to change it.
    #[inline]
    pub(super) fn get_mut(&mut self, at: usize) -> Option<&mut Entry> {
        self.slots.get_mut(at.wrapping_sub(self.base))?.as_mut()
    }

    /// The events from this place on.
    #[inline]
    pub(super) fn from(&self, at: usize) -> impl Iterator<Item = &Entry> {
        self.slots.get(at.saturating_sub(self.base).max(self.low)..).unwrap_or_default().iter().flatten()
    }

    /// The place behind the last slot.
    #[inline]
    pub(super) const fn end(&self) -> usize {
        self.base + self.slots.len()
    }

    /// Adds slots before the first one.
    #[cold]
    fn begin_at(&mut self, at: usize) {
        self.slots.splice(..0, (at..self.base).map(|_| None));
        self.base = at;
    }

    /// Puts an event into its place, and returns the one that was there.
    #[inline]
    pub(super) fn put(&mut self, at: usize, entry: Entry) -> Option<Entry> {
        if self.live == 0 {
            self.slots.clear();
            (self.base, self.low) = (at, 0);
        } else if at < self.base {
            self.begin_at(at);
        }
        let at = at - self.base;
        if self.slots.len() == at {
            self.slots.push(Some(entry));
            self.live += 1;
            return None;
        }
        if self.slots.len() < at {
            self.slots.resize_with(at + 1, || None);
        }
        self.low = self.low.min(at);
        let replaced = self.slots[at].replace(entry);
        self.live += u32::from(replaced.is_none());
        replaced
    }

    /// Takes an event out of its place.
    #[inline]
    pub(super) fn take(&mut self, at: usize) -> Option<Entry> {
        let at = at.wrapping_sub(self.base);
        let entry = self.slots.get_mut(at)?.take()?;
        self.live -= 1;
        if at == self.low {
            let next = self.slots.iter().skip(at).position(Option::is_some);
            self.low = next.map_or(self.slots.len(), |ahead| at + ahead);
        }
        Some(entry)
    }

    /// Writes the events that are on disk as a checkpoint keeps them; false if there are none.
    pub(super) fn put_durable(&self, out: &mut Vec<u8>) -> bool {
        let durable: Vec<&Entry> = self.slots.iter().flatten().filter(|entry| entry.on_disk).collect();
        put_entries(&durable, out);
        !durable.is_empty()
    }
}

fn put_entries(entries: &[&Entry], out: &mut Vec<u8>) {
    put_events(entries.iter().map(|entry| (&entry.event, entry.failed, entry.counted)), out);
}

impl Hold {
    fn to_numbers(self) -> (u64, u64) {
        match self {
            Self::Ready => (0, 0),
            Self::Delivered => (1, 0),
            Self::Given(flow) => (4, u64::from(flow.0)),
            Self::Delayed(due) => (2, due),
            Self::Blocked(code) => {
                let at = Code::ALL.iter().position(|&known| known == code);
                // Invariant: the list has every code.
                (3, at.expect("every code is in the list") as u64)
            }
        }
    }

    fn of_numbers(kind: u64, value: u64) -> Self {
        match kind {
            1 => Self::Delivered,
            2 => Self::Delayed(value),
            3 => {
                let code = usize::try_from(value).ok().and_then(|at| Code::ALL.get(at).copied());
                // Invariant: the number was made from a code of this list.
                Self::Blocked(code.expect("the number of a code"))
            }
            4 => Self::Given(FlowKey(u32::try_from(value).unwrap_or(u32::MAX))),
            _ => Self::Ready,
        }
    }
}

/// Bytes that may be appended to any cold page before it is packed anew.
const APPENDED: usize = 1_024;

/// Adds an event to a page that stays cold. The page is packed anew whenever it has doubled.
pub(super) fn append(page: &mut Frozen, entry: &Entry) {
    let (mut bytes, added) = (std::mem::take(&mut page.bytes).into_vec(), pack(&[entry]).bytes);
    bytes.reserve_exact(added.len());
    bytes.extend_from_slice(&added);
    page.bytes = bytes.into_boxed_slice();
    page.appended += added.len();
    if page.appended > APPENDED.max(page.durable) {
        *page = pack(&EventPage::thaw(page).from(0).collect::<Vec<_>>());
    }
}

fn pack(entries: &[&Entry]) -> Frozen {
    let mut bytes = Vec::with_capacity(128);
    put_entries(entries, &mut bytes);
    let durable = bytes.len();
    put_column(entries.iter().map(|entry| u64::from(entry.on_disk)), &mut bytes);
    put_column(entries.iter().map(|entry| entry.after.0), &mut bytes);
    put_column(entries.iter().map(|entry| entry.hold.to_numbers().0), &mut bytes);
    put_column(entries.iter().map(|entry| entry.hold.to_numbers().1), &mut bytes);
    let all_on_disk = entries.iter().all(|entry| entry.on_disk);
    Frozen { bytes: bytes.into_boxed_slice(), durable, all_on_disk, appended: 0 }
}

/// Takes the events that were packed together from the front.
fn unpack(rest: &mut &[u8], page: &mut EventPage) {
    // Invariant: these bytes were made by `pack`, or were read back with success before they were kept.
    let events = take_events(rest).expect("a frozen page reads back");
    let count = events.len();
    // A page of a checkpoint ends with the durable columns: then every event is as it was restored.
    let mut column = || take_column(rest, count);
    let running = column().zip(column()).zip(column().zip(column()));
    page.slots.reserve(count);
    for (at, event) in events.into_iter().enumerate() {
        let mut entry = Entry::restored(event);
        if let Some(((on_disk, after), (kinds, values))) = &running {
            entry.on_disk = on_disk[at] != 0;
            entry.after = Step(after[at]);
            entry.hold = Hold::of_numbers(kinds[at], values[at]);
        }
        let slot = entry.event.id % PAGE as u64;
        #[allow(clippy::cast_possible_truncation)] // below PAGE
        page.put(slot as usize, entry);
    }
}

impl Freeze for EventPage {
    fn freeze(&self) -> Option<Frozen> {
        let entries: Vec<&Entry> = self.slots.iter().flatten().collect();
        debug_assert_eq!(entries.len(), self.live as usize);
        debug_assert!(
            entries.is_sorted_by(|one, next| one.event.id < next.event.id),
            "event ids in a page must be in ascending order"
        );
        debug_assert!(
            self.slots.iter().take(self.low).all(Option::is_none),
            "slots below `low` must be empty"
        );
        Some(pack(&entries))
    }

    fn thaw(frozen: &Frozen) -> Self {
        let (mut packed, mut appended) = frozen.bytes.split_at(frozen.bytes.len() - frozen.appended);
        let mut page = Self::default();
        unpack(&mut packed, &mut page);
        while !appended.is_empty() {
            unpack(&mut appended, &mut page);
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::entry;
    use proptest::prelude::*;

    fn any_hold() -> impl Strategy<Value = Hold> {
        prop_oneof![
            Just(Hold::Ready),
            Just(Hold::Delivered),
            any::<u32>().prop_map(|flow| Hold::Given(FlowKey(flow))),
            any::<u64>().prop_map(Hold::Delayed),
            prop::sample::select(Code::ALL).prop_map(Hold::Blocked),
        ]
    }

    #[test]
    fn one_event_takes_one_slot() {
        let mut page = EventPage::default();
        for at in [3, 500, 7] {
            page.put(at, entry(at as u64, 4));
            assert_eq!(page.slots.len(), 1);
            assert!(page.get(at - 1).is_none() && page.take(at).is_some());
        }
        page.put(9, entry(9, 4));
        page.put(5, entry(5, 4));
        let first_from = |at| page.from(at).next().map(|entry| entry.event.id);
        assert_eq!([0, 5, 6, 10].map(first_from), [Some(5), Some(5), Some(9), None]);
    }

    proptest! {
        #![proptest_config(crate::testing::seeded(64))]

        #[test]
        fn a_page_is_the_same_after_it_lay_cold(
            events in prop::collection::btree_map(0..PAGE as u64, (any_hold(), any::<bool>(), any::<u64>()), 0..200),
        ) {
            let mut page = EventPage::default();
            for (&id, &(hold, on_disk, after)) in &events {
                let entry = Entry { hold, on_disk, after: Step(after), ..entry(id, 4) };
                page.put(usize::try_from(id).unwrap(), entry);
            }
            let thawed = EventPage::thaw(&page.freeze().unwrap());
            let shown = |page: &EventPage| format!("{:?}", page.slots.iter().flatten().collect::<Vec<_>>());
            prop_assert_eq!(shown(&thawed), shown(&page));
            let first = events.keys().next().map(|&id| usize::try_from(id).unwrap());
            prop_assert!(first.is_none_or(|first| thawed.base == first));
        }
    }
}
