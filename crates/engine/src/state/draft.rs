//! A checkpoint that is encoded over several turns, while the engine goes on.
//!
//! The first pass encodes all stores and all pages of bodies, a slice in each turn. Each further pass encodes those again that
//! changed during the one before. The turn in which a pass begins and ends completes the checkpoint. So the result is the state of
//! that one moment, with the records of [`Engine::snapshot`], and nothing is written before it is whole.

use crate::engine::Engine;
use crate::state::State;
use crate::state::snapshot::{Form, PIECE};
use postroad_model::id::StoreKey;
use postroad_record::Record;
use std::collections::{BTreeMap, BTreeSet, VecDeque, btree_map};

/// The work of one turn, in bytes that are encoded.
const SLICE: u64 = 256 << 10;
/// The least work of a store.
const STORE_COST: u64 = 256;
/// The least work of a page of bodies: its few bytes stand for up to 512 messages.
const PAGE_COST: u64 = 8 << 10;
/// A store of more bytes that changes is encoded once more, at the end, and not in every pass.
const LARGE_STORE: u64 = 16 << 10;

/// Encoded records, each behind its length, so that pieces can end between any two.
#[derive(Debug, Default)]
struct Part {
    framed: Vec<u8>,
    /// Bytes of the records alone.
    bytes: u64,
}

impl Part {
    fn of(visit: impl FnOnce(&mut dyn FnMut(Record))) -> Self {
        let mut part = Self::default();
        visit(&mut |record| {
            let start = part.framed.len() + size_of::<usize>();
            part.framed.resize(start, 0);
            postroad_record::append(&record, &mut part.framed);
            let length = part.framed.len() - start;
            part.framed[start - size_of::<usize>()..start].copy_from_slice(&length.to_ne_bytes());
            part.bytes += length as u64;
        });
        part.framed.shrink_to_fit();
        part
    }

    /// The record at this offset, and the offset of the next.
    fn record_at(&self, at: usize) -> Option<(&[u8], usize)> {
        let (length, rest) = self.framed[at..].split_first_chunk()?;
        let record = &rest[..usize::from_ne_bytes(*length)];
        Some((record, at + length.len() + record.len()))
    }
}

/// Parts in the order of their numbers.
#[derive(Debug, Default)]
struct Section {
    parts: BTreeMap<u64, Part>,
    bytes: u64,
}

impl Section {
    fn of(visit: impl FnOnce(&mut dyn FnMut(Record))) -> Self {
        let mut section = Self::default();
        section.put(0, Part::of(visit));
        section
    }

    /// Gives the bytes of the part.
    fn put(&mut self, number: u64, part: Part) -> u64 {
        let bytes = part.bytes;
        self.bytes += bytes;
        self.bytes -= self.parts.insert(number, part).map_or(0, |old| old.bytes);
        bytes
    }

    /// Gives the bytes that the part had.
    fn remove(&mut self, number: u64) -> u64 {
        let bytes = self.parts.remove(&number).map_or(0, |old| old.bytes);
        self.bytes -= bytes;
        bytes
    }
}

/// The stores that a pass has yet to encode.
#[derive(Debug)]
enum Due {
    /// Those with a number in this range.
    All(std::ops::Range<u32>),
    Changed(BTreeSet<StoreKey>),
}

/// A checkpoint that is not complete.
#[derive(Debug)]
pub(crate) struct Draft {
    definitions: Section,
    contents: Section,
    bodies: Section,
    /// Events on disk, of the stores that have any.
    counts: BTreeMap<StoreKey, u64>,
    /// Stores that are encoded in the last turn.
    late: BTreeSet<StoreKey>,
    due: Due,
    /// The page of bodies at which the pass goes on, behind its stores.
    next_page: u64,
    /// The work of one turn, the turns of this pass so far, and those of the pass before.
    slice: u64,
    turns: u64,
    turns_before: u64,
}

impl Draft {
    fn new(state: &mut State) -> Self {
        state.stores.changes.take_for_checkpoint();
        state.bodies.begin_checkpoint();
        Self {
            definitions: Section::default(),
            contents: Section::default(),
            bodies: Section::default(),
            counts: BTreeMap::new(),
            late: BTreeSet::new(),
            due: Due::All(0..state.stores.next_key().0),
            next_page: 0,
            slice: SLICE,
            turns: 0,
            turns_before: u64::MAX,
        }
    }

    /// Does the work of one turn, and adds it to `work`. Whether only the late stores are left.
    fn advance(&mut self, state: &mut State, work: &mut u64) -> bool {
        let end = work.saturating_add(self.slice);
        self.turns += 1;
        while *work < end {
            if let Some(key) = self.next_due(state) {
                *work += self.draft_store(state, key).max(STORE_COST);
                continue;
            }
            let mut number = None;
            let part = Part::of(|visit| number = state.bodies.checkpoint_changed_page(self.next_page, visit));
            if let Some(number) = number {
                *work += self.bodies.put(number, part).max(PAGE_COST);
                self.next_page = number + 1;
            } else if self.turns == 1 {
                return true;
            } else {
                self.begin_pass(state);
            }
        }
        false
    }

    fn begin_pass(&mut self, state: &mut State) {
        if self.turns > self.turns_before / 2 {
            // Clients change stores almost as fast as they are encoded.
            self.slice = self.slice.saturating_mul(2);
        }
        (self.turns_before, self.turns) = (self.turns, 1);
        (self.due, self.next_page) = (Due::Changed(state.stores.changes.take_for_checkpoint()), 0);
    }

    fn next_due(&mut self, state: &State) -> Option<StoreKey> {
        match &mut self.due {
            Due::All(keys) => {
                let key = state.stores.first_key_from(StoreKey(keys.start)).filter(|key| key.0 < keys.end)?;
                keys.start = key.0 + 1;
                Some(key)
            }
            Due::Changed(keys) => keys.pop_first(),
        }
    }

    /// Replaces the records of a store, or leaves it to the last turn. Gives the bytes that were encoded.
    fn draft_store(&mut self, state: &State, key: StoreKey) -> u64 {
        let before = self.definitions.remove(place(key, false)) + self.contents.remove(place(key, false));
        self.counts.remove(&key);
        // The records of these also tell of jobs and joins, which change without their store.
        let depends =
            state.stores.if_awake(key).is_some_and(|store| store.deleted || !store.joins_out.is_empty());
        if depends || before > LARGE_STORE || self.late.contains(&key) {
            self.late.insert(key);
            return 0;
        }
        self.encode_store(state, key)
    }

    fn encode_store(&mut self, state: &State, key: StoreKey) -> u64 {
        let Some(store) = state.stores.peek(key).filter(|store| !store.in_memory) else { return 0 };
        let count = store.log.len_on_disk();
        if count > 0 {
            self.counts.insert(key, count);
        }
        let place = place(key, store.deleted);
        self.definitions.put(place, Part::of(|visit| state.visit_definition(&store, visit)))
            + self.contents.put(place, Part::of(|visit| state.visit_contents(&store, Form::Plain, visit)))
    }

    fn complete(mut self, state: &State, work: &mut u64) -> Snapshot {
        for key in std::mem::take(&mut self.late) {
            *work += self.encode_store(state, key);
        }
        let gone = self.bodies.parts.keys().copied().filter(|number| !state.bodies.has_page(*number));
        for number in gone.collect::<Vec<_>>() {
            self.bodies.remove(number);
        }
        let first = Section::of(|visit| state.visit_broker(visit));
        let between = Section::of(|visit| state.visit_readers(visit));
        let last = Section::of(|visit| state.visit_positions(Form::Plain, &mut |_| None, visit));
        *work += first.bytes + between.bytes + last.bytes;
        let sections = [first, self.definitions, between, self.bodies, self.contents, last];
        Snapshot {
            bytes: sections.iter().map(|section| section.bytes).sum(),
            sections: sections.into_iter().map(|section| section.parts.into_values()).collect(),
            part: (Part::default(), 0),
            counts: self.counts,
        }
    }
}

/// The number of a store's parts. Deleted stores come first, as in [`Engine::snapshot`].
fn place(key: StoreKey, is_deleted: bool) -> u64 {
    u64::from(!is_deleted) << 32 | u64::from(key.0)
}

/// The durable state of one moment. It gives the pieces of [`Engine::snapshot`], and frees their memory as it goes.
#[derive(Debug)]
pub struct Snapshot {
    sections: VecDeque<btree_map::IntoValues<u64, Part>>,
    /// The part that is being given out, and the offset in it.
    part: (Part, usize),
    bytes: u64,
    counts: BTreeMap<StoreKey, u64>,
}

impl Snapshot {
    /// Bytes of all pieces.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The stores that have events on disk, ascending, and how many.
    pub(crate) fn counts(&self) -> Vec<(StoreKey, u64)> {
        self.counts.iter().map(|(key, count)| (*key, *count)).collect()
    }
}

impl Iterator for Snapshot {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        let mut piece = Vec::with_capacity(PIECE);
        while piece.len() < PIECE {
            if let Some((record, next)) = self.part.0.record_at(self.part.1) {
                piece.extend_from_slice(record);
                self.part.1 = next;
                continue;
            }
            let Some(section) = self.sections.front_mut() else { break };
            match section.next() {
                Some(part) => self.part = (part, 0),
                None => drop(self.sections.pop_front()),
            }
        }
        (!piece.is_empty()).then_some(piece)
    }
}

impl Engine {
    /// Begins a checkpoint or goes on with it, for a bounded time. The call that completes it gives the durable state as it is then.
    pub fn draft_checkpoint(&mut self) -> Option<Snapshot> {
        let state = &mut self.broker.storage.state;
        let mut draft = self.draft.take().unwrap_or_else(|| Box::new(Draft::new(state)));
        if !draft.advance(state, &mut self.checkpoint_work) {
            self.draft = Some(draft);
            return None;
        }
        state.stores.changes.end_checkpoint();
        Some(draft.complete(state, &mut self.checkpoint_work))
    }

    /// Forgets a checkpoint that is not complete, if there is one.
    pub fn drop_draft(&mut self) {
        if self.draft.take().is_some() {
            self.broker.storage.state.stores.changes.end_checkpoint();
        }
    }

    /// The work that [`Self::draft_checkpoint`] has done since the start, in bytes that were encoded.
    #[must_use]
    pub const fn checkpoint_work(&self) -> u64 {
        self.checkpoint_work
    }
}
