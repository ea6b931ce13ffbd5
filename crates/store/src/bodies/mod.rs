//! Message bodies. Each is stored once, however many queues and channels refer to it.
//!
//! The life of a body:
//! 1. [`Bodies::add`] gives it an id. Events [`hold`](Bodies::hold) it, and the last [`release`](Bodies::release) frees it.
//! 2. The caller reports its way into the journal: [`write`](Bodies::write), [`placed`](Bodies::placed), and
//!    [`became_durable`](Bodies::became_durable). From then on it is *cached*.
//! 3. [`evict`](Bodies::evict) drops cached bodies from memory, in the order that `cache.rs` defines.
//! 4. The caller reads an evicted body back, between [`begin_load`](Bodies::begin_load) and [`loaded`](Bodies::loaded).
//!
//! Ids are dense, so the table is a list of pages. A page without a resident body can be packed.

mod cache;
mod checkpoint;
mod page;
mod segments;
#[cfg(test)]
mod tests;

pub use cache::Limits;
pub use segments::SegmentUse;

use crate::pages::Pages;
use cache::{Cache, Class, Usage};
use page::{Body, BodyPage, Taken, slot};
use postroad_model::id::{BodyId, Step};
use postroad_model::message::Message;
use postroad_record::{BodyPlace, FramePlace, PAGE};
use segments::Segments;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Pages that stay unpacked: enough for the messages that wait for a busy link or are in flight on it.
const HOT_PAGES: usize = 80;

/// The availability of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sight {
    /// It is in memory.
    Here,
    /// It is in the journal only, and must be loaded.
    Away,
    /// It is damaged, or does not exist.
    Lost,
}

/// A body that may or may not be in the table yet.
#[derive(Debug)]
pub enum BodySource {
    /// A message that has just arrived.
    New(Message),
    /// A body in the table.
    Held(BodyId),
}

/// A body that was written for the first time, in a step that is not durable yet.
#[derive(Debug)]
struct Unsynced {
    id: BodyId,
    step: Step,
    class: Class,
}

/// All bodies of a broker, by id.
#[derive(Debug)]
pub struct Bodies {
    pages: Pages<BodyPage>,
    next: u64,
    len: usize,
    /// The total length of all bodies, in memory or not.
    bytes: u64,
    cache: Cache,
    segments: Segments,
    /// Bodies in steps that are not appended to the journal yet, each with its offset in the step's payload.
    unplaced: VecDeque<(Step, BodyId, u32)>,
    /// Bodies that were written again, each with a new place that is not durable yet.
    moved: VecDeque<(Step, BodyId, BodyPlace)>,
    unsynced: VecDeque<Unsynced>,
    /// Bodies to evict as soon as a step is durable.
    given: VecDeque<(Step, BodyId)>,
    /// True during replay. A body without holders then stays, because a later record may hold it again.
    replaying: bool,
}

impl Default for Bodies {
    fn default() -> Self {
        Self {
            pages: Pages::new(HOT_PAGES),
            next: 1,
            len: 0,
            bytes: 0,
            cache: Cache::default(),
            segments: Segments::default(),
            unplaced: VecDeque::new(),
            moved: VecDeque::new(),
            unsynced: VecDeque::new(),
            given: VecDeque::new(),
            replaying: false,
        }
    }
}

impl Bodies {
    /// Stores a message under a new id. It has no holder yet.
    #[inline]
    pub fn add(&mut self, message: Message) -> BodyId {
        let id = BodyId(self.next);
        self.cache.add_resident(message.len());
        self.put(id, Body::resident(message));
        id
    }

    /// Returns the id of a body, and adds the body first if it is new.
    #[inline]
    pub fn take_in(&mut self, source: BodySource) -> BodyId {
        match source {
            BodySource::New(message) => self.add(message),
            BodySource::Held(id) => id,
        }
    }

    /// Adds a holder; `durable` says that the holder is on disk. Returns the body's length, or 0 if it does not exist.
    #[inline]
    pub fn hold(&mut self, id: BodyId, durable: bool) -> u64 {
        let page = self.pages.change(number(id));
        let Some(body) = page.and_then(|page| page.get_mut(id)) else { return 0 };
        body.holders += 1;
        body.durable_holders += u32::from(durable);
        u64::from(body.length)
    }

    /// Removes a holder, and frees the body with the last one. Returns the body's length, or 0 if it does not exist.
    #[inline]
    pub fn release(&mut self, id: BodyId, durable: bool) -> u64 {
        let Some(page) = self.pages.change(number(id)) else { return 0 };
        let Some(body) = page.get_mut(id) else { return 0 };
        body.holders = body.holders.saturating_sub(1);
        body.durable_holders = body.durable_holders.saturating_sub(u32::from(durable));
        let length = body.length;
        if body.holders == 0 && !self.replaying {
            let taken = page.take(slot(id.0));
            self.forget(id, taken);
        }
        u64::from(length)
    }

    /// The message, if it is in memory.
    #[inline]
    #[must_use]
    pub fn get(&self, id: BodyId) -> Option<&Message> {
        resident(&self.pages, id)
    }

    /// The availability of a body.
    #[inline]
    #[must_use]
    pub fn sight(&self, id: BodyId) -> Sight {
        match self.body(id) {
            Some(Body { message: Some(_), .. }) => Sight::Here,
            Some(body) if !body.lost && body.place.is_some() => Sight::Away,
            _ => Sight::Lost,
        }
    }

    /// The length of a body in bytes, or 0 if it does not exist.
    #[inline]
    #[must_use]
    pub fn size(&self, id: BodyId) -> u64 {
        self.body(id).map_or(0, |body| u64::from(body.length))
    }

    /// Whether a body was written to the journal. Its step may not be durable yet.
    #[inline]
    #[must_use]
    pub fn on_disk(&self, id: BodyId) -> bool {
        self.body(id).is_some_and(|body| body.written)
    }

    /// The length of a body's annotations, and its place in the journal. Returns `None` if it does not exist.
    #[must_use]
    pub fn whereabouts(&self, id: BodyId) -> Option<(u32, Option<BodyPlace>)> {
        self.body(id).map(|body| (body.annotations, body.place))
    }

    /// Notes that a step contains a body, at offset `at` of its payload. `in_queue` says that the body is for a queue.
    #[inline]
    pub fn write(&mut self, id: BodyId, step: Step, at: u32, in_queue: bool) {
        debug_assert!(
            self.unplaced.back().is_none_or(|(last, ..)| *last <= step),
            "journal steps must be written in order"
        );
        let was_written = self.change(id, |body| std::mem::replace(&mut body.written, true));
        self.unplaced.push_back((step, id, at));
        if was_written == Some(false) {
            let class = if in_queue { Class::Queue } else { Class::Channel };
            self.unsynced.push_back(Unsynced { id, step, class });
        }
    }

    /// Notes the place at which the payload of a step was appended to the journal.
    pub fn placed(&mut self, step: Step, frame: FramePlace) {
        while let Some((_, id, at)) = self.unplaced.pop_front_if(|(of, ..)| *of <= step) {
            let place = BodyPlace { frame, at };
            let place_if_new = |body: &mut Body| {
                let is_new = body.place.is_none();
                if is_new {
                    body.place = Some(place);
                }
                (is_new, body.length)
            };
            match self.change(id, place_if_new) {
                Some((true, length)) => self.segments.add(frame.segment, 1, u64::from(length)),
                // The body is read from its old place until the new one is durable.
                Some((false, _)) => self.moved.push_back((step, id, place)),
                None => {}
            }
        }
    }

    /// Evicts a body as soon as `step` is durable, unless it has another holder. The caller has handed it on and is unlikely to
    /// read it again, and the next messages can reuse its memory while that is in the CPU cache.
    #[inline]
    pub fn note_given(&mut self, id: BodyId, step: Step) {
        self.given.push_back((step, id));
    }

    /// Notes that all steps up to `durable` are durable. Their bodies enter the cache.
    pub fn became_durable(&mut self, durable: Step) {
        while let Some((_, id, place)) = self.moved.pop_front_if(|(step, ..)| *step <= durable) {
            self.move_to(id, place);
        }
        while let Some((_, id)) = self.given.pop_front_if(|(step, _)| *step <= durable) {
            self.drop_message_if(id, |body| body.holders == 1 && !body.pinned && body.place.is_some());
        }
        while let Some(Unsynced { id, class, .. }) = self.unsynced.pop_front_if(|body| body.step <= durable) {
            let Some(body) = self.pages.change_hot(number(id)).and_then(|page| page.get_mut(id)) else {
                continue;
            };
            if let Some(message) = &body.message
                && body.place.is_some()
                && !body.cached
            {
                body.cached = true;
                self.cache.admit(id, message.len(), class);
            }
        }
        self.cache.prune(|id| resident(&self.pages, id).is_some());
    }

    /// Evicts cached bodies until the limits are met or a pinned body is next, and packs unused pages.
    pub fn evict(&mut self, limits: Limits) {
        while let Some(id) = self.cache.next_victim(limits) {
            let mut is_pinned = false;
            self.drop_message_if(id, |body| {
                is_pinned = body.pinned;
                body.cached && !body.pinned
            });
            if is_pinned {
                // The bodies that were read after it are about to be used, too.
                self.cache.defer(id);
                break;
            }
        }
        self.cool();
    }

    /// Whether non-persistent bodies should be written to the journal, so that they can be evicted.
    #[inline]
    #[must_use]
    pub const fn needs_spill(&self, limits: Limits) -> bool {
        self.cache.needs_spill(limits)
    }

    /// Marks an evicted body as loading, and returns its place and length. Returns `None` if there is nothing to read.
    pub fn begin_load(&mut self, id: BodyId) -> Option<(BodyPlace, u32)> {
        let begin = |body: &mut Body| {
            if body.message.is_some() || body.loading || body.lost {
                return None;
            }
            let place = body.place?;
            body.loading = true;
            Some((place, body.length))
        };
        self.change(id, begin).flatten()
    }

    /// Whether a body is being read from the journal.
    #[inline]
    #[must_use]
    pub fn is_loading(&self, id: BodyId) -> bool {
        self.body(id).is_some_and(|body| body.loading)
    }

    /// Ends a load with the message, or with `None` if it is damaged. `pin` prevents eviction until [`Self::unpin`].
    pub fn loaded(&mut self, id: BodyId, message: Option<Message>, pin: bool) {
        let finish = |body: &mut Body| {
            body.loading = false;
            if body.message.is_some() {
                return None;
            }
            body.lost = message.is_none();
            body.cached = message.is_some();
            body.pinned = pin && message.is_some();
            body.message = message;
            body.message.as_ref().map(Message::len)
        };
        if let Some(length) = self.change(id, finish).flatten() {
            self.cache.add_resident(length);
            self.cache.admit(id, length, Class::ReadBack);
        }
    }

    /// Ends a load without a result. The body can be loaded again.
    pub fn give_up_load(&mut self, id: BodyId) {
        self.change(id, |body| body.loading = false);
    }

    /// Allows a pinned body to be evicted again.
    pub fn unpin(&mut self, id: BodyId) {
        self.change(id, |body| body.pinned = false);
    }

    /// Packs some pages that are not in use.
    #[inline]
    pub fn cool(&mut self) {
        self.pages.cool();
    }

    /// The id that the next body gets.
    #[inline]
    #[must_use]
    pub const fn end(&self) -> BodyId {
        BodyId(self.next)
    }

    /// The number of bodies.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no body.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The total length of all bodies, in memory or not.
    #[inline]
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The bytes that the bodies in memory count against `[limits] memory`, including their table entries.
    #[inline]
    #[must_use]
    pub const fn resident(&self) -> u64 {
        self.cache.resident_bytes()
    }

    /// The number of bodies in memory.
    #[must_use]
    pub const fn resident_count(&self) -> u64 {
        self.cache.resident_count()
    }

    /// The number of ids in the eviction queues, including stale ones.
    #[must_use]
    pub fn listed(&self) -> usize {
        self.cache.queued_ids()
    }

    /// The live bodies of each journal segment that has any.
    #[must_use]
    pub const fn segments(&self) -> &BTreeMap<u64, SegmentUse> {
        self.segments.as_map()
    }

    /// Finds the first held body from `from` on that exists only in memory. Also returns the id at which the search stopped.
    #[must_use]
    pub fn next_unwritten(&self, from: BodyId) -> (Option<BodyId>, BodyId) {
        let is_unwritten = |body: &Body| !body.written && body.holders > 0 && body.message.is_some();
        let mut hot = self.pages.leaves(number(from)).filter_map(|(_, leaf)| leaf.if_hot());
        let found = hot.find_map(|page| page.find(from, is_unwritten));
        (found, found.unwrap_or(self.end()))
    }

    /// Finds the first body from `from` on in one of these segments. Also returns the id at which the search stopped: it reads
    /// a few pages at most.
    #[must_use]
    pub fn next_in(&self, segments: &BTreeSet<u64>, from: BodyId) -> (Option<BodyId>, BodyId) {
        const PAGES: usize = 16;
        let is_in_segments = |body: &Body| {
            body.place.is_some_and(|place| segments.contains(&place.frame.segment)) && !body.lost
        };
        for (count, (number, leaf)) in self.pages.leaves(number(from)).enumerate() {
            if count == PAGES {
                return (None, BodyId(number * PAGE as u64));
            }
            if let Some(found) = leaf.peek(|page| page.find(from, is_in_segments)) {
                return (Some(found), found);
            }
        }
        (None, self.end())
    }

    /// Whether no body has this id or a higher one.
    #[must_use]
    pub const fn is_beyond(&self, id: BodyId) -> bool {
        id.0 >= self.next
    }

    #[inline]
    fn body(&self, id: BodyId) -> Option<&Body> {
        self.pages.look(number(id))?.get(id)
    }

    /// Changes a body, and updates its page's count of busy bodies.
    #[inline]
    fn change<R>(&mut self, id: BodyId, change: impl FnOnce(&mut Body) -> R) -> Option<R> {
        let page = self.pages.change(number(id))?;
        let body = page.get_mut(id)?;
        let was_busy = body.is_busy();
        let result = change(body);
        debug_assert!(body.is_consistent(), "the flags of message body {id:?} are inconsistent");
        let is_busy = body.is_busy();
        page.busy = page.busy + u32::from(is_busy) - u32::from(was_busy);
        Some(result)
    }

    /// Drops a body from memory if `may_drop` agrees.
    #[inline]
    fn drop_message_if(&mut self, id: BodyId, may_drop: impl FnOnce(&Body) -> bool) {
        let take = |body: &mut Body| {
            if !may_drop(body) {
                return None;
            }
            debug_assert!(body.place.is_some(), "an evicted message body must have a location on disk");
            Some((body.message.take()?.len(), std::mem::take(&mut body.cached)))
        };
        if let Some((length, was_cached)) = self.change(id, take).flatten() {
            self.cache.remove(length, was_cached);
        }
    }

    /// Gives a body a new place in the journal. Returns false if the body does not exist.
    fn move_to(&mut self, id: BodyId, place: BodyPlace) -> bool {
        let Some((length, before)) = self.change(id, |body| (body.length, body.place.replace(place))) else {
            return false;
        };
        self.segments.add(place.frame.segment, 1, u64::from(length));
        if let Some(before) = before {
            self.segments.remove(before.frame.segment, length);
        }
        true
    }

    /// Inserts a body whose id is not in the table.
    #[inline]
    fn put(&mut self, id: BodyId, body: Body) {
        self.next = self.next.max(id.0.saturating_add(1));
        // An empty last page was kept for further bodies, and gets none once a later page exists.
        if let Some(last) = self.pages.last()
            && last < number(id)
            && self.pages.look_hot(last).is_some_and(|page| page.live == 0)
        {
            self.pages.remove(last);
        }
        self.len += 1;
        self.bytes += u64::from(body.length);
        self.pages.make(number(id)).put(id, body);
    }

    /// Updates the accounts for a body that was taken out of its page, and removes the page if it is empty.
    #[inline]
    fn forget(&mut self, id: BodyId, taken: Option<Taken>) {
        let Some(Taken { body, is_empty, can_grow }) = taken else { return };
        // The last page stays while it can grow, so that a queue without a backlog allocates no page for each message.
        if is_empty && !(can_grow && self.pages.last() == Some(number(id))) {
            self.pages.remove(number(id));
        }
        self.len -= 1;
        self.bytes = self.bytes.saturating_sub(u64::from(body.length));
        if let Some(message) = &body.message {
            self.cache.remove(message.len(), body.cached);
        }
        if let Some(place) = body.place {
            self.segments.remove(place.frame.segment, body.length);
        }
        debug_assert!(self.resident_count() <= self.len as u64, "resident count exceeds the message count");
    }

    /// Recounts the bodies in memory, and compares the result with the accounts of the cache.
    fn are_accounts_exact(&self) -> bool {
        let mut resident = Usage::default();
        let mut cached = Usage::default();
        let hot = self.pages.leaves(0).filter_map(|(_, leaf)| leaf.if_hot());
        for (_, body) in hot.flat_map(BodyPage::numbered) {
            let Some(message) = &body.message else { continue };
            resident.add(message.len());
            if body.cached {
                cached.add(message.len());
            }
        }
        self.cache.has_usage(resident, cached)
    }
}

/// The message of a body that is in memory. A packed page has none, so it stays packed.
#[inline]
fn resident(pages: &Pages<BodyPage>, id: BodyId) -> Option<&Message> {
    pages.look_hot(number(id))?.get(id)?.message.as_ref()
}

/// The number of a body's page.
#[inline]
const fn number(id: BodyId) -> u64 {
    id.0 / PAGE as u64
}
