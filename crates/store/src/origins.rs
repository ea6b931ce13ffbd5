//! The memory of origins that a store has taken. It makes delivery exactly once (DUP-4 to DUP-7).
//!
//! For each origin store the ids are kept in blocks of 65,536: a run while they are contiguous, else a list while they are
//! few, else a bitmap, and nothing but a range of block numbers once a block is full. Blocks that are old, far below the
//! newest id and not full may be forgotten; what can't be judged after that is told apart from what is new.

use crate::checkpoint::{Sink, TrackedMap};
use crate::ranges::RangeSet;
use postroad_model::id::{EventId, Origin, StoreKey, StoreUid, WallMs};
use postroad_model::settings::DedupeSettings;
use postroad_record::{self as record, KnownOrigins};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Ids in one block.
const BLOCK: u64 = 65_536;
const WORDS: usize = 1_024;
/// Offsets that a list may have: it takes half of the memory of a bitmap then.
const FEW: usize = 2_048;
/// Blocks that are kept of one origin store. Whoever brings more has the oldest forgotten, whatever their age.
const MAX_BLOCKS: usize = 16_384;
/// Origin stores from which one store takes messages.
pub const MAX_STORES: usize = 65_536;

/// Answer of the memory about an arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Never seen here.
    New,
    /// Taken before.
    Duplicate,
    /// So old that its block was forgotten (DUP-7).
    Undecidable,
}

/// Everything that one store has taken.
#[derive(Debug, Default)]
pub struct Origins {
    by_store: TrackedMap<StoreUid, Taken>,
}

impl Origins {
    /// Whether it has taken nothing from other stores.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.by_store.is_empty()
    }

    /// Judges an arrival.
    #[must_use]
    pub fn judge(&self, origin: Origin) -> Verdict {
        self.by_store.get(&origin.store).map_or(Verdict::New, |taken| taken.judge(origin.event))
    }

    /// Whether a later event of the same store was taken.
    #[must_use]
    pub fn has_later(&self, origin: Origin) -> bool {
        self.by_store.get(&origin.store).is_some_and(|taken| taken.newest > origin.event)
    }

    /// Whether there is room to remember messages of an origin store.
    #[must_use]
    #[inline]
    pub fn has_room_for(&self, store: StoreUid, now: WallMs, window: &DedupeSettings) -> bool {
        !self.is_full_for(store) || self.by_store.values().any(|taken| taken.is_silent(now, window))
    }

    #[inline]
    fn is_full_for(&self, store: StoreUid) -> bool {
        self.by_store.len() >= MAX_STORES && !self.by_store.contains_key(&store)
    }

    /// Remembers that `origin` was taken at `at`, and forgets what the window no longer covers (DUP-6).
    pub fn take(&mut self, origin: Origin, at: WallMs, window: &DedupeSettings) {
        if self.is_full_for(origin.store) {
            self.by_store.change_all().retain(|_, taken| !taken.is_silent(at, window));
        }
        let taken = self.by_store.entry(origin.store).or_default();
        taken.insert(origin.event, at);
        debug_assert!(origin.event <= taken.newest);
        taken.forget(at, window);
        debug_assert!(taken.blocks.len() <= MAX_BLOCKS);
    }

    /// Remembers an event that a checkpoint kept. What that checkpoint knew of its origin holds: a block that was forgotten
    /// stays so, or nothing else in it could be told from what is new.
    pub fn take_back(&mut self, origin: Origin, at: WallMs, window: &DedupeSettings) {
        if self.judge(origin) == Verdict::New {
            self.take(origin, at, window);
        }
    }

    /// Remembers what a checkpoint knows of an origin store.
    pub fn restore(&mut self, store: StoreUid, known: &KnownOrigins) {
        self.by_store.insert(store, Taken::of(known));
    }

    /// Describes the records of a checkpoint.
    pub fn checkpoint(&self, store: StoreKey, sink: &mut Sink<'_>) {
        sink.each(&self.by_store, |&origin, taken, emit| {
            emit(record::Record::OriginsKnown { store, origin, known: taken.known() });
        });
    }

    /// The known numbers of each origin store.
    pub fn known(&self) -> impl Iterator<Item = (StoreUid, KnownOrigins)> + '_ {
        self.by_store.iter().map(|(uid, taken)| (*uid, taken.known()))
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Taken {
    /// Numbers of blocks in which every id was taken; never forgotten.
    full: RangeSet,
    blocks: BTreeMap<u64, Block>,
    newest: EventId,
    /// Ids at or below this one can't be judged, unless they are known.
    forgotten_below: EventId,
}

#[derive(Clone, Debug)]
struct Block {
    ids: Ids,
    touched: WallMs,
}

#[derive(Clone, Debug)]
enum Ids {
    /// Contiguous offsets, first and last.
    Run(u16, u16),
    /// In ascending order.
    Few(Vec<u16>),
    Bits(Box<[u64; WORDS]>),
}

impl Taken {
    pub(crate) fn of(known: &KnownOrigins) -> Self {
        let mut taken = Self::default();
        taken.add(known);
        taken
    }

    /// Adds the ids of another memory of the same origin store.
    pub(crate) fn add(&mut self, known: &KnownOrigins) {
        self.newest = self.newest.max(known.newest);
        self.forgotten_below = self.forgotten_below.max(known.forgotten_below);
        for &(first, last) in &known.full {
            self.full.insert(first, last);
        }
        for block in &known.blocks {
            let ids = Ids::from_record(&block.ids);
            if let Entry::Vacant(place) = self.blocks.entry(block.number) {
                place.insert(Block { ids, touched: block.touched });
                continue;
            }
            for at in (0..=u16::MAX).filter(|at| ids.contains(*at)) {
                self.insert(block.number.saturating_mul(BLOCK) + u64::from(at), block.touched);
            }
        }
    }

    pub(crate) fn judge(&self, id: EventId) -> Verdict {
        let number = id / BLOCK;
        if self.full.contains(number) {
            return Verdict::Duplicate;
        }
        match self.blocks.get(&number) {
            Some(block) if block.ids.contains(offset(id)) => Verdict::Duplicate,
            // The block may be there for what was taken since, late or from an older checkpoint.
            _ if id <= self.forgotten_below => Verdict::Undecidable,
            _ => Verdict::New,
        }
    }

    fn insert(&mut self, id: EventId, at: WallMs) {
        let number = id / BLOCK;
        self.newest = self.newest.max(id);
        if self.full.contains(number) {
            return;
        }
        let at_offset = offset(id);
        match self.blocks.get_mut(&number) {
            Some(block) => {
                block.ids.insert(at_offset);
                block.touched = block.touched.max(at);
                if block.ids.is_full() {
                    self.blocks.remove(&number);
                    self.full.insert(number, number);
                }
            }
            None => {
                self.blocks.insert(number, Block { ids: Ids::Run(at_offset, at_offset), touched: at });
            }
        }
    }

    /// Whether nothing has come for longer than ids must be remembered. Most likely its store is gone.
    fn is_silent(&self, now: WallMs, window: &DedupeSettings) -> bool {
        let last = self.blocks.values().map(|block| block.touched).max();
        last.is_some_and(|last| now.saturating_sub(last) > window.min_age)
    }

    fn forget(&mut self, now: WallMs, window: &DedupeSettings) {
        while let Some((&number, block)) = self.blocks.first_key_value() {
            let last = number.saturating_mul(BLOCK) + (BLOCK - 1);
            let far = self.newest.saturating_sub(last) > window.min_ids;
            let old = now.saturating_sub(block.touched) > window.min_age;
            if !(far && old) && self.blocks.len() <= MAX_BLOCKS {
                return;
            }
            self.blocks.remove(&number);
            self.forgotten_below = self.forgotten_below.max(last);
        }
    }

    pub(crate) fn known(&self) -> KnownOrigins {
        let block = |(&number, block): (&u64, &Block)| record::IdBlock {
            number,
            touched: block.touched,
            ids: block.ids.to_record(),
        };
        KnownOrigins {
            full: self.full.iter().collect(),
            blocks: self.blocks.iter().map(block).collect(),
            newest: self.newest,
            forgotten_below: self.forgotten_below,
        }
    }
}

impl Ids {
    fn contains(&self, at: u16) -> bool {
        match self {
            Self::Run(first, last) => (*first..=*last).contains(&at),
            Self::Few(all) => all.binary_search(&at).is_ok(),
            Self::Bits(words) => words[usize::from(at) / 64] >> (at % 64) & 1 == 1,
        }
    }

    fn insert(&mut self, at: u16) {
        match self {
            Self::Run(first, last) if (*first..=*last).contains(&at) => {}
            Self::Run(_, last) if last.checked_add(1) == Some(at) => *last = at,
            Self::Run(first, _) if at.checked_add(1) == Some(*first) => *first = at,
            Self::Run(first, last) => {
                let all = *first..=*last;
                *self = if all.len() < FEW { Self::Few(all.collect()) } else { Self::bits(all) };
                self.insert(at);
            }
            Self::Few(all) => {
                if let Err(place) = all.binary_search(&at) {
                    all.insert(place, at);
                }
                if all.len() > FEW {
                    *self = Self::bits(all.iter().copied());
                }
            }
            Self::Bits(words) => words[usize::from(at) / 64] |= 1 << (at % 64),
        }
    }

    fn bits(all: impl Iterator<Item = u16>) -> Self {
        let mut words = Box::new([0u64; WORDS]);
        for bit in all {
            words[usize::from(bit) / 64] |= 1 << (bit % 64);
        }
        Self::Bits(words)
    }

    fn is_full(&self) -> bool {
        match self {
            Self::Run(first, last) => *first == 0 && *last == u16::MAX,
            Self::Few(_) => false,
            Self::Bits(words) => words.iter().all(|&word| word == u64::MAX),
        }
    }

    fn to_record(&self) -> record::Ids {
        match self {
            Self::Run(first, last) => record::Ids::Run(*first, *last),
            Self::Few(all) => record::Ids::Few(all.clone()),
            Self::Bits(words) => {
                record::Ids::Bits(words.iter().flat_map(|word| word.to_le_bytes()).collect())
            }
        }
    }

    fn from_record(ids: &record::Ids) -> Self {
        match ids {
            record::Ids::Run(first, last) => Self::Run(*first, *last),
            record::Ids::Few(all) => Self::Few(all.clone()),
            record::Ids::Bits(bytes) => {
                let mut words = Box::new([0u64; WORDS]);
                for (word, bytes) in words.iter_mut().zip(bytes.as_chunks().0) {
                    *word = u64::from_le_bytes(*bytes);
                }
                Self::Bits(words)
            }
        }
    }
}

/// The place of an id within its block.
fn offset(id: EventId) -> u16 {
    u16::try_from(id % BLOCK).unwrap_or(u16::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    const UID: StoreUid = StoreUid([1; 16]);

    fn at(event: EventId) -> Origin {
        Origin { store: UID, event }
    }

    #[test]
    fn stores_that_have_long_been_silent_make_room_for_new_ones() {
        let (mut origins, window) = (Origins::default(), DedupeSettings::default());
        let of = |number: usize| Origin { store: StoreUid((number as u128).to_be_bytes()), event: 1 };
        (0..MAX_STORES).for_each(|number| origins.take(of(number), 1 + u64::from(number == 0), &window));
        let (new, later) = (of(MAX_STORES), window.min_age + 2);
        assert!(
            !origins.has_room_for(new.store, 2, &window) && origins.has_room_for(new.store, later, &window)
        );
        origins.take(new, later, &window);
        assert_eq!(
            [of(0), of(1), new].map(|it| origins.judge(it)),
            [Verdict::Duplicate, Verdict::New, Verdict::Duplicate]
        );
    }

    #[test]
    fn an_unfiltered_flow_is_one_range() {
        let mut origins = Origins::default();
        for id in 1..=3 * BLOCK {
            origins.take(at(id), 0, &DedupeSettings::default());
        }
        let taken = &origins.by_store[&UID];
        assert_eq!(taken.blocks.len(), 2, "the first block lacks id 0, the last has one id");
        assert_eq!(taken.full.iter().collect::<Vec<_>>(), [(1, 2)]);
    }

    /// A join with a selector, or a neighbour that lies, leaves large gaps: eight kilobytes for each id were too much.
    #[test]
    fn what_is_sparse_takes_little_and_is_bounded() {
        let mut origins = Origins::default();
        let blocks = MAX_BLOCKS as u64 + 100;
        for id in (0..blocks).flat_map(|block| [block * BLOCK + 7, block * BLOCK + 99]) {
            origins.take(at(id), 0, &DedupeSettings::default());
        }
        let taken = &origins.by_store[&UID];
        assert_eq!(taken.blocks.len(), MAX_BLOCKS);
        assert!(taken.blocks.values().all(|block| matches!(&block.ids, Ids::Few(ids) if ids.len() == 2)));
        assert_eq!(origins.judge(at(7)), Verdict::Undecidable);
        assert_eq!(origins.judge(at((blocks - 1) * BLOCK + 99)), Verdict::Duplicate);
    }

    #[test]
    fn what_was_forgotten_is_told_apart_from_what_is_new() {
        let window = DedupeSettings { min_ids: BLOCK, min_age: 100, ..DedupeSettings::default() };
        let mut origins = Origins::default();
        origins.take(at(5), 0, &window);
        origins.take(at(3 * BLOCK), 50, &window);
        assert_eq!(origins.judge(at(6)), Verdict::New, "the block is not old enough");
        origins.take(at(3 * BLOCK + 1), 200, &window);
        assert_eq!(origins.judge(at(5)), Verdict::Undecidable);
        assert_eq!(origins.judge(at(2 * BLOCK)), Verdict::New);
        assert_eq!(origins.judge(at(3 * BLOCK)), Verdict::Duplicate);
        origins.take_back(at(5), 0, &window);
        assert_eq!(origins.judge(at(5)), Verdict::Undecidable, "it stays forgotten");
        origins.take(at(5), 200, &window);
        assert_eq!(origins.judge(at(5)), Verdict::Duplicate, "it was taken late");
        assert_eq!(origins.judge(at(6)), Verdict::Undecidable, "its neighbours are not known again");
        postroad_testkit::proves("DUP-6");
    }

    proptest! {
        #![proptest_config(crate::testing::seeded(64))]

        #[test]
        fn remembers_exactly_what_was_taken(ids in prop::collection::vec(1u64..200_000, 1..300)) {
            let (mut origins, mut model) = (Origins::default(), BTreeSet::new());
            for id in ids {
                let expected = if model.contains(&id) { Verdict::Duplicate } else { Verdict::New };
                prop_assert_eq!(origins.judge(at(id)), expected);
                origins.take(at(id), 0, &DedupeSettings::default());
                model.insert(id);
            }
            let mut restored = Origins::default();
            for (uid, known) in origins.known() {
                restored.restore(uid, &known);
            }
            for id in (1..200_000).step_by(331).chain(model.iter().copied()) {
                prop_assert_eq!(restored.judge(at(id)), origins.judge(at(id)));
            }
        }
    }
}
