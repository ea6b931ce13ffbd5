//! Paged tables. A page is *hot* (unpacked, a structure) or *cold* (packed, bytes). A clock algorithm packs the hot pages that
//! were not used since its last pass. Cold pages stay in memory and are only much smaller, so no access does I/O (ADR 0005).

use crate::checkpoint::{Collection, Tracker};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A page that can lie cold.
pub(crate) trait Freeze: Sized {
    /// The page as bytes; `None` if something in it must stay at hand.
    fn freeze(&self) -> Option<Frozen>;
    /// The page that these bytes are.
    fn thaw(frozen: &Frozen) -> Self;
}

/// A page as bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Frozen {
    /// The durable columns, then those that only a running broker has.
    pub(crate) bytes: Box<[u8]>,
    /// How many of the bytes are durable columns.
    pub(crate) durable: usize,
    /// Every event in the page is on disk, or every body has a holder on disk.
    pub(crate) all_on_disk: bool,
    /// How many bytes at the end were added while the page lay cold.
    pub(crate) appended: usize,
}

/// Bytes that a full page takes when it is hot, without long texts.
const HOT_PAGE: u64 = 160 << 10;

/// Bytes by which many tables may have grown since they were last measured. A mere look can make a page hot, so they share it.
#[derive(Clone, Debug, Default)]
pub struct Growth(Arc<AtomicU64>);

impl Growth {
    /// The bytes since the last reset.
    #[inline]
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Adds bytes.
    #[inline]
    pub fn add(&self, bytes: u64) {
        // The engine has one thread.
        self.0.store(self.get().saturating_add(bytes), Ordering::Relaxed);
    }

    /// Sets the count to zero, after a measurement.
    pub fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

/// A page.
#[derive(Debug)]
pub(crate) struct Leaf<P> {
    hot: OnceCell<Box<P>>,
    /// The same as bytes, unless the hot form was changed.
    cold: Option<Frozen>,
    used: Cell<bool>,
}

impl<P> Default for Leaf<P> {
    fn default() -> Self {
        Self { hot: OnceCell::new(), cold: None, used: Cell::new(false) }
    }
}

impl<P: Freeze + Default> Leaf<P> {
    /// A page that was read back as bytes.
    fn of(frozen: Frozen) -> Self {
        Self { cold: Some(frozen), ..Self::default() }
    }

    /// The page, to look at. `became_hot` is called if it was cold.
    fn look(&self, became_hot: impl FnOnce(Option<&Frozen>)) -> &P {
        self.used.set(true);
        self.hot.get_or_init(|| {
            became_hot(self.cold.as_ref());
            Box::new(self.cold.as_ref().map_or_else(P::default, P::thaw))
        })
    }

    /// The page, to change it. `became_hot` is called if it was cold.
    fn change(&mut self, became_hot: impl FnOnce(Option<&Frozen>)) -> &mut P {
        self.used.set(true);
        if self.cold.is_some() || self.hot.get().is_none() {
            self.drop_cold(became_hot);
        }
        // Invariant: it was hot, or has just been made so.
        self.hot.get_mut().expect("the page is hot")
    }

    #[cold]
    #[inline(never)]
    fn drop_cold(&mut self, became_hot: impl FnOnce(Option<&Frozen>)) {
        self.look(became_hot);
        self.cold = None;
    }

    /// Hands the page over to be looked at once, without making it hot.
    pub(crate) fn peek<R>(&self, look: impl FnOnce(&P) -> R) -> R {
        match (self.hot.get(), &self.cold) {
            (Some(page), _) => look(page),
            (None, Some(frozen)) => look(&P::thaw(frozen)),
            (None, None) => look(&P::default()),
        }
    }

    /// The page if it is hot.
    pub(crate) fn if_hot(&self) -> Option<&P> {
        self.hot.get().map(Box::as_ref)
    }

    /// The bytes if the page is cold.
    pub(crate) fn if_cold(&self) -> Option<&Frozen> {
        if self.hot.get().is_some() { None } else { self.cold.as_ref() }
    }

    /// The bytes if the page is cold, to change what only a running broker has of it.
    pub(crate) fn if_cold_mut(&mut self) -> Option<&mut Frozen> {
        if self.hot.get().is_some() { None } else { self.cold.as_mut() }
    }

    /// Its turn has come: a hot page that was not used since the last one becomes cold, if it can. Whether it is hot now.
    fn cool(&mut self) -> bool {
        let Some(page) = self.hot.get() else { return false };
        if self.used.replace(false) {
            return true;
        }
        if self.cold.is_none() {
            self.cold = page.freeze();
        }
        if self.cold.is_some() {
            self.hot.take();
        }
        self.cold.is_none()
    }
}

/// The pages of a table by number, those alone that hold something: mostly a run without gaps, so that a page is found
/// where its number says; but one old page costs nothing for all that went behind it.
#[derive(Debug)]
pub(crate) struct Pages<P> {
    /// Ascending by number.
    pages: VecDeque<(u64, Leaf<P>)>,
    /// The number of the first of them.
    first: u64,
    hot: Hot,
    /// Hot pages that are kept.
    limit: usize,
    tracker: Tracker<u64>,
}

/// The numbers of the hot pages, in the order of their turns. So it takes no time to find them among many cold ones: a
/// long backlog is filled and taken with few of its pages hot. Pages that are gone are passed when it is their turn.
#[derive(Debug, Default)]
struct Hot {
    numbers: RefCell<VecDeque<u64>>,
    growth: Option<Growth>,
}

impl Hot {
    #[cold]
    fn add(&self, number: u64, cold: Option<&Frozen>) {
        if let (Some(growth), Some(cold)) = (&self.growth, cold) {
            growth.add(HOT_PAGE + cold.bytes.len() as u64);
        }
        // Nothing else is called while it is borrowed.
        self.numbers.borrow_mut().push_back(number);
    }
}

impl<P: Freeze + Default> Pages<P> {
    /// No pages, of which `limit` are kept hot.
    pub(crate) const fn new(limit: usize) -> Self {
        Self {
            pages: VecDeque::new(),
            first: 0,
            hot: Hot { numbers: RefCell::new(VecDeque::new()), growth: None },
            limit,
            tracker: Tracker::new(),
        }
    }

    /// Where the page is, or where it would be. Mostly there are no gaps before it.
    #[inline]
    fn find(&self, number: u64) -> Result<usize, usize> {
        let guess = usize::try_from(number.wrapping_sub(self.first)).unwrap_or(usize::MAX);
        match self.pages.get(guess) {
            Some(&(found, _)) if found == number => Ok(guess),
            _ => self.find_behind_gap(number),
        }
    }

    #[cold]
    #[inline(never)]
    fn find_behind_gap(&self, number: u64) -> Result<usize, usize> {
        let Some(last) = self.last().filter(|&last| last >= number) else { return Err(self.pages.len()) };
        // Where there are no gaps, it lies as far from the end as its number says.
        let guess =
            usize::try_from(last - number).ok().and_then(|back| (self.pages.len() - 1).checked_sub(back));
        match guess.filter(|&at| self.pages.get(at).is_some_and(|&(found, _)| found == number)) {
            Some(at) => Ok(at),
            None => self.pages.binary_search_by_key(&number, |&(number, _)| number),
        }
    }

    /// The page with this number, to look at.
    #[inline]
    pub(crate) fn look(&self, number: u64) -> Option<&P> {
        let at = self.find(number).ok()?;
        Some(self.pages[at].1.look(|cold| self.hot.add(number, cold)))
    }

    /// The page with this number, hot or cold.
    pub(crate) fn leaf(&self, number: u64) -> Option<&Leaf<P>> {
        Some(&self.pages[self.find(number).ok()?].1)
    }

    /// The page with this number, if it is hot.
    #[inline]
    pub(crate) fn look_hot(&self, number: u64) -> Option<&P> {
        let at = self.find(number).ok()?;
        self.pages[at].1.if_hot()
    }

    /// The page with this number, to change it.
    #[inline]
    pub(crate) fn change(&mut self, number: u64) -> Option<&mut P> {
        let at = self.find(number).ok()?;
        self.tracker.note(&number);
        Some(self.pages[at].1.change(|cold| self.hot.add(number, cold)))
    }

    /// The page with this number, to change it, if it is hot.
    #[inline]
    pub(crate) fn change_hot(&mut self, number: u64) -> Option<&mut P> {
        let at = self.find(number).ok()?;
        let leaf = &mut self.pages[at].1;
        leaf.if_hot()?;
        self.tracker.note(&number);
        Some(leaf.change(|_| {}))
    }

    /// The page with this number, made if it is not there, to put something into.
    pub(crate) fn make(&mut self, number: u64) -> &mut P {
        self.tracker.note(&number);
        let at = self.find(number).unwrap_or_else(|at| {
            self.pages.insert(at, (number, Leaf::default()));
            self.note_first();
            at
        });
        self.pages[at].1.change(|cold| self.hot.add(number, cold))
    }

    /// Puts a page that was read back behind all others; false if it does not belong there.
    pub(crate) fn push(&mut self, number: u64, frozen: impl FnOnce() -> Frozen) -> bool {
        let is_last = self.pages.back().is_none_or(|&(last, _)| last < number);
        if is_last {
            self.tracker.note(&number);
            self.pages.push_back((number, Leaf::of(frozen())));
            self.note_first();
        }
        is_last
    }

    /// Forgets the page with this number, which is empty.
    pub(crate) fn remove(&mut self, number: u64) {
        if let Ok(at) = self.find(number) {
            self.tracker.note(&number);
            self.pages.remove(at);
            self.note_first();
        }
    }

    fn note_first(&mut self) {
        self.first = self.pages.front().map_or(0, |&(number, _)| number);
        debug_assert!(self.last().is_none_or(|last| self.first <= last), "pages must be in ascending order");
    }

    /// From now on so many pages are kept hot.
    pub(crate) const fn keep_hot(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// The number of the last page.
    pub(crate) fn last(&self) -> Option<u64> {
        self.pages.back().map(|&(number, _)| number)
    }

    /// The pages from this number on, with their numbers, ascending.
    pub(crate) fn from(&self, number: u64) -> impl Iterator<Item = (u64, &P)> {
        let at = self.find(number).unwrap_or_else(|at| at);
        self.pages.range(at..).map(|(number, leaf)| (*number, leaf.look(|cold| self.hot.add(*number, cold))))
    }

    /// The pages from this number on with their numbers, whether they are hot or not, ascending.
    pub(crate) fn leaves(&self, number: u64) -> impl Iterator<Item = (u64, &Leaf<P>)> {
        let at = self.find(number).unwrap_or_else(|at| at);
        self.pages.range(at..).map(|(number, leaf)| (*number, leaf))
    }

    /// The page with this number, whether it is hot or not, to change it.
    pub(crate) fn leaf_mut(&mut self, number: u64) -> Option<&mut Leaf<P>> {
        self.tracker.note(&number);
        self.leaf_to_cool(number)
    }

    /// Packing a page does not change its records.
    fn leaf_to_cool(&mut self, number: u64) -> Option<&mut Leaf<P>> {
        let at = self.find(number).ok()?;
        Some(&mut self.pages[at].1)
    }

    /// Pages that become hot count there from now on.
    pub(crate) fn count_in(&mut self, growth: Growth) {
        self.hot.growth = Some(growth);
    }

    /// Bytes of the hot pages, and of the cold ones.
    pub(crate) fn memory(&self, of_hot: impl Fn(&P) -> u64) -> (u64, u64) {
        self.pages.iter().fold((0, 0), |(hot, cold), (_, leaf)| {
            let frozen = size_of::<Leaf<P>>() + leaf.cold.as_ref().map_or(0, |frozen| frozen.bytes.len());
            (hot + leaf.if_hot().map_or(0, &of_hot), cold + frozen as u64)
        })
    }

    /// Cools every page that can lie cold, used or not.
    pub(crate) fn cool_all(&mut self) {
        for number in self.hot.numbers.take() {
            let Some(leaf) = self.leaf_to_cool(number) else { continue };
            leaf.used.set(false);
            if leaf.cool() {
                self.hot.numbers.get_mut().push_back(number);
            }
        }
    }

    /// Gives a few hot pages their turn, if there are more than are kept.
    pub(crate) fn cool(&mut self) {
        // Pages that can't be cooled must not hold up a turn of the engine.
        const TURNS: usize = 64;
        for _ in 0..TURNS {
            if self.hot.numbers.get_mut().len() <= self.limit {
                return;
            }
            let Some(number) = self.hot.numbers.get_mut().pop_front() else { return };
            if self.leaf_to_cool(number).is_some_and(Leaf::cool) {
                self.hot.numbers.get_mut().push_back(number);
            }
        }
    }
}

impl<P: Freeze + Default> Collection for Pages<P> {
    type Key = u64;
    type Value = Leaf<P>;
    /// The few bytes of a page stand for up to 512 entries.
    const ENTRY_COST: u64 = 8 << 10;

    fn tracker(&self) -> &Tracker<u64> {
        &self.tracker
    }

    fn entries(&self, from: Option<u64>) -> impl DoubleEndedIterator<Item = (&u64, &Leaf<P>)> {
        let at = from.map_or(0, |number| self.find(number).unwrap_or_else(|at| at));
        self.pages.range(at..).map(|(number, leaf)| (number, leaf))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    /// A page that is one number.
    #[derive(Debug, Default, PartialEq)]
    struct One(u8);

    impl Freeze for One {
        fn freeze(&self) -> Option<Frozen> {
            // Odd ones stay hot.
            let bytes = self.0.is_multiple_of(2).then(|| vec![self.0].into_boxed_slice())?;
            Some(Frozen { bytes, durable: 1, all_on_disk: true, appended: 0 })
        }

        fn thaw(frozen: &Frozen) -> Self {
            Self(frozen.bytes[0])
        }
    }

    proptest! {
        #![proptest_config(crate::testing::seeded(64))]

        #[test]
        fn pages_are_found_by_number_hot_or_cold(
            ops in prop::collection::vec((0u64..40, 0u8..4, any::<u8>()), 1..200),
            offset in prop_oneof![Just(0u64), Just(u64::MAX - 100)],
        ) {
            let (mut pages, mut model) = (Pages::<One>::new(2), BTreeMap::new());
            for (number, op, value) in ops {
                let number = number + offset;
                match op {
                    0 | 1 => {
                        pages.make(number).0 = value;
                        model.insert(number, value);
                    }
                    2 => {
                        pages.remove(number);
                        model.remove(&number);
                    }
                    _ => pages.cool(),
                }
                prop_assert_eq!(pages.look(number).map(|page| page.0), model.get(&number).copied());
                let from: Vec<_> = pages.leaves(number).map(|(n, leaf)| (n, leaf.peek(|page| page.0))).collect();
                prop_assert_eq!(from, model.range(number..).map(|(&n, &v)| (n, v)).collect::<Vec<_>>());
            }
            for _ in 0..5 {
                pages.cool();
            }
            let stuck = model.values().filter(|value| *value % 2 == 1).count();
            prop_assert!(hot(&pages) <= stuck.max(2));
        }
    }

    fn hot(pages: &Pages<One>) -> usize {
        pages.pages.iter().filter(|(_, leaf)| leaf.if_hot().is_some()).count()
    }

    #[test]
    fn a_long_table_is_filled_with_few_pages_hot() {
        let mut pages = Pages::<One>::new(2);
        for number in 0..10_000 {
            pages.make(number).0 = 2;
            pages.cool();
            assert!(hot(&pages) <= 4, "{} of {number} pages", hot(&pages));
        }
    }
}
