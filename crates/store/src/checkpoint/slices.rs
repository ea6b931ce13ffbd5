//! The encoded slices of one collection, and which of them are stale.

use super::encoded::Part;
use super::{Collection, Emit, Encoder};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// A slice is split after so much work, in bytes. One change costs about this much.
const SLICE_WORK: u64 = 1 << 10;

/// The lowest key of a slice; `None` for the first slice.
type Start<K> = Option<K>;

/// Slices of any key type. The mutex lets another thread read a complete snapshot.
pub(super) type SharedSlices = Arc<Mutex<dyn AnySlices>>;

pub(super) trait AnySlices: Debug + Send {
    fn bytes(&self) -> u64;
    /// Ends the tracking of changes.
    fn close(&mut self);
    fn pop_first(&mut self) -> Option<Part>;
}

pub(super) fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
pub(super) struct Slices<K> {
    /// Its section of the checkpoint, while that is open.
    section: Option<u8>,
    parts: BTreeMap<Start<K>, Part>,
    bytes: u64,
    stale: BTreeSet<Start<K>>,
    pass: Option<Pass<K>>,
}

/// The slices that a pass has yet to visit.
#[derive(Debug)]
struct Pass<K> {
    number: u64,
    after: std::ops::Bound<Start<K>>,
    /// Fixed when the pass begins, so that it ends even if keys are added faster than it encodes them.
    last: Start<K>,
}

impl<K: Debug + Ord + Send> AnySlices for Slices<K> {
    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn close(&mut self) {
        self.section = None;
    }

    fn pop_first(&mut self) -> Option<Part> {
        self.parts.pop_first().map(|(_, part)| part)
    }
}

impl<K: Ord + Clone> Slices<K> {
    /// Encodes stale slices until the pass ends or the work reaches `limit`. Returns the work.
    pub(super) fn refresh<C: Collection<Key = K>>(
        &mut self,
        collection: &C,
        number: u64,
        limit: u64,
        records: &mut impl FnMut(&K, &C::Value, Emit<'_>),
    ) -> u64 {
        let mut pass = self.pass.take().filter(|pass| pass.number == number).unwrap_or_else(|| {
            let last_key = collection.entries(None).next_back().map(|(key, _)| key.clone());
            Pass { number, after: Unbounded, last: last_key.max(self.stale.last().cloned().flatten()) }
        });
        let mut work = 0;
        while work < limit {
            let next = self.stale.range((pass.after.as_ref(), Unbounded)).next();
            let Some(start) = next.filter(|start| **start <= pass.last).cloned() else { break };
            work += self.encode(collection, start.clone(), records);
            pass.after = Excluded(start);
        }
        self.pass = Some(pass);
        work
    }

    /// Encodes one slice. Entries that do not fit become a new, stale slice. Returns the work.
    fn encode<C: Collection<Key = K>>(
        &mut self,
        collection: &C,
        start: Start<K>,
        records: &mut impl FnMut(&K, &C::Value, Emit<'_>),
    ) -> u64 {
        let end = self.parts.range((Excluded(&start), Unbounded)).next().and_then(|(key, _)| key.clone());
        let entries = collection.entries(start.clone());
        let mut part = Part::default();
        let mut work = 0;
        for (key, value) in entries.take_while(|(key, _)| end.as_ref().is_none_or(|end| *key < end)) {
            if work >= SLICE_WORK {
                self.add_stale(Some(key.clone()));
                break;
            }
            work += part.extend(|emit| records(key, value, emit)).max(C::ENTRY_COST);
        }
        part.shrink_to_fit();
        self.stale.remove(&start);
        self.bytes += part.bytes();
        self.bytes -= self.parts.insert(start, part).map_or(0, |old| old.bytes());
        work.max(C::ENTRY_COST)
    }

    fn add_stale(&mut self, start: Start<K>) {
        self.parts.insert(start.clone(), Part::default());
        self.stale.insert(start);
    }
}

/// Reports the changes of a collection to the open checkpoint, if there is one.
#[derive(Debug)]
pub(crate) struct Tracker<K>(RefCell<Vec<Weak<Mutex<Slices<K>>>>>);

impl<K> Tracker<K> {
    pub(crate) const fn new() -> Self {
        Self(RefCell::new(Vec::new()))
    }
}

impl<K: Ord + Clone> Tracker<K> {
    #[inline]
    pub(crate) fn is_active(&mut self) -> bool {
        !self.0.get_mut().is_empty()
    }

    /// The entry with this key is added, changed or removed.
    #[inline]
    pub(crate) fn note(&mut self, key: &K) {
        if self.is_active() {
            self.mark_stale(key);
        }
    }

    #[cold]
    #[inline(never)]
    fn mark_stale(&mut self, key: &K) {
        self.0.get_mut().retain(|slices| {
            let Some(slices) = slices.upgrade() else { return false };
            let slices = &mut *lock(&slices);
            if let Some((start, _)) = slices.parts.range(..=Some(key.clone())).next_back() {
                slices.stale.insert(start.clone());
            }
            slices.section.is_some()
        });
    }

    /// The slices for a section of the open checkpoint. At first there is one, which is stale.
    pub(super) fn slices(&self, section: u8, encoder: &mut Encoder) -> Arc<Mutex<Slices<K>>>
    where
        K: Debug + Send + 'static,
    {
        let mut all = self.0.borrow_mut();
        all.retain(|slices| slices.strong_count() > 0);
        let section = Some(section);
        if let Some(slices) = all.iter().filter_map(Weak::upgrade).find(|it| lock(it).section == section) {
            return slices;
        }
        let mut slices =
            Slices { section, parts: BTreeMap::new(), bytes: 0, stale: BTreeSet::new(), pass: None };
        slices.add_stale(None);
        let slices = Arc::new(Mutex::new(slices));
        all.push(Arc::downgrade(&slices));
        encoder.collections.push(slices.clone());
        slices
    }
}
