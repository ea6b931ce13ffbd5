//! Writes the table of bodies into checkpoints, and rebuilds it during replay.

use super::page::{Body, BodyPage, ColdCounts, slot};
use super::{Bodies, number};
use crate::checkpoint::Sink;
use crate::pages::{Frozen, Leaf};
use bytes::Bytes;
use postroad_model::id::BodyId;
use postroad_record::{PageError, Record, StoredBody, put_bodies, take_bodies};

impl Bodies {
    /// Begins a replay. Bodies without holders stay until it ends, because a later record may hold them again.
    pub const fn begin_replay(&mut self) {
        self.replaying = true;
    }

    /// Ends the replay, if there is one, and frees the bodies without holders.
    pub fn end_replay(&mut self) {
        if std::mem::take(&mut self.replaying) {
            self.sweep();
        }
    }

    /// Adds a body that replay has found in the journal. If a held body has that id, it has moved to this place.
    pub fn restore(&mut self, stored: &StoredBody) {
        // Replay keeps bodies without holders. A new leader that never saw such a body gives its id to another message.
        if self.body(stored.id).is_some_and(|body| body.holders == 0) {
            self.remove(stored.id);
        }
        if !self.move_to(stored.id, stored.place) {
            self.segments.add(stored.place.frame.segment, 1, u64::from(stored.length));
            self.put(stored.id, Body::at(stored));
        }
    }

    /// Adds a page from a checkpoint. It stays packed if its ids are above all others.
    ///
    /// # Errors
    /// [`PageError`] if the bytes are not a page.
    pub fn restore_page(&mut self, page: &[u8]) -> Result<(), PageError> {
        let mut rest = page;
        let bodies = take_bodies(&mut rest)?;
        let (Some(first), Some(last)) = (bodies.first(), bodies.last()) else { return Ok(()) };
        let is_ascending = bodies.windows(2).all(|pair| pair[0].id < pair[1].id);
        let is_one_page = number(first.id) == number(last.id);
        let durable = page.len() - rest.len();
        let frozen = || Frozen { bytes: page[..durable].into(), durable, all_on_disk: false, appended: 0 };
        if !is_ascending || !is_one_page || !self.pages.push(number(first.id), frozen) {
            bodies.iter().for_each(|body| self.restore(body));
            return Ok(());
        }
        self.next = self.next.max(last.id.0.saturating_add(1));
        self.len += bodies.len();
        for batch in bodies.chunk_by(|one, next| one.place.frame.segment == next.place.frame.segment) {
            let bytes = batch.iter().map(|body| u64::from(body.length)).sum();
            self.bytes += bytes;
            self.segments.add(batch[0].place.frame.segment, batch.len() as u64, bytes);
        }
        Ok(())
    }

    /// Adds a durable holder to each of these bodies, without unpacking their pages. Returns their total length.
    pub fn hold_restored(&mut self, bodies: &[BodyId]) -> u64 {
        let mut bytes = 0;
        for batch in bodies.chunk_by(|one, next| number(*one) == number(*next)) {
            match self.pages.leaf_mut(number(batch[0])).and_then(Leaf::if_cold_mut) {
                Some(frozen) => {
                    let mut counts = ColdCounts::of(frozen);
                    bytes += batch.iter().map(|&body| counts.hold(body)).sum::<u64>();
                    counts.put_into(frozen);
                }
                None => bytes += batch.iter().map(|&body| self.hold(body, true)).sum::<u64>(),
            }
        }
        bytes
    }

    /// Frees all bodies without holders.
    pub fn sweep(&mut self) {
        self.sweep_below(BodyId(u64::MAX), &[]);
    }

    /// Frees the bodies without holders whose ids are below `below`, except those in the sorted list `except`.
    pub fn sweep_below(&mut self, below: BodyId, except: &[BodyId]) {
        let numbers: Vec<u64> = self.pages_to_sweep().map(|(number, _)| number).collect();
        for number in numbers {
            let unheld = self.pages.leaf(number).map(|leaf| match leaf.if_cold() {
                Some(frozen) => ColdCounts::of(frozen).unheld(),
                None => leaf.peek(|page| page.ids_where(|body| body.holders == 0)),
            });
            for id in unheld.unwrap_or_default() {
                if (id < below || below.0 == u64::MAX) && except.binary_search(&id).is_err() {
                    self.remove(id);
                }
            }
            self.cool();
        }
        debug_assert!(self.are_accounts_exact(), "the message cache counters are inconsistent");
    }

    /// The written bodies that have holders but no durable one, in ascending order.
    #[must_use]
    pub fn held_in_memory(&self) -> Vec<BodyId> {
        let is_meant = |body: &Body| body.written && body.holders > 0 && body.durable_holders == 0;
        let of_leaf = |leaf: &Leaf<BodyPage>| match leaf.if_cold() {
            Some(frozen) => ColdCounts::of(frozen).held_in_memory(),
            None => leaf.peek(|page| page.ids_where(is_meant)),
        };
        self.pages_to_sweep().flat_map(|(_, leaf)| of_leaf(leaf)).collect()
    }

    /// Emits the records of a checkpoint: the places of all written bodies. A body that has no place yet is emitted whole.
    pub fn checkpoint(&self, sink: &mut Sink<'_>) {
        sink.few(|_| debug_assert!(self.are_accounts_exact(), "the message cache counters are inconsistent"));
        sink.collection(&self.pages, |_, leaf, emit| emit_page(leaf, emit));
    }

    /// Emits each body that has a durable holder, with its contents. `read` fetches evicted bodies; an unreadable one is empty.
    pub fn export(&self, read: &mut dyn FnMut(&StoredBody) -> Option<Bytes>, emit: &mut dyn FnMut(Record)) {
        for leaf in self.leaves() {
            leaf.peek(|page| {
                for (id, body) in page.numbered().filter(|(_, body)| body.durable_holders > 0) {
                    let bytes = match &body.message {
                        Some(message) => message.bytes().clone(),
                        None => body.stored(id).and_then(|stored| read(&stored)).unwrap_or_default(),
                    };
                    emit(Record::Body { id, annotations: body.annotations, bytes });
                }
            });
        }
    }

    /// The bodies that have a place in the journal, in ascending order. Packed pages stay packed.
    pub fn stored(&self) -> impl Iterator<Item = StoredBody> {
        self.leaves().flat_map(|leaf| leaf.peek(BodyPage::stored))
    }

    fn remove(&mut self, id: BodyId) {
        let taken = self.pages.change(number(id)).and_then(|page| page.take(slot(id.0)));
        self.forget(id, taken);
    }

    /// The pages that may have a body without a durable holder. The packed pages of a persistent backlog are not among them.
    fn pages_to_sweep(&self) -> impl Iterator<Item = (u64, &Leaf<BodyPage>)> {
        self.pages.leaves(0).filter(|(_, leaf)| !leaf.if_cold().is_some_and(|page| page.all_on_disk))
    }

    fn leaves(&self) -> impl Iterator<Item = &Leaf<BodyPage>> {
        self.pages.leaves(0).map(|(_, leaf)| leaf)
    }
}

fn emit_page(leaf: &Leaf<BodyPage>, emit: &mut dyn FnMut(Record)) {
    if let Some(frozen) = leaf.if_cold() {
        return emit(Record::BodyPage { page: Bytes::copy_from_slice(&frozen.bytes[..frozen.durable]) });
    }
    leaf.peek(|page| {
        let stored = page.stored();
        if !stored.is_empty() {
            let mut bytes = Vec::new();
            put_bodies(stored.into_iter(), &mut bytes);
            emit(Record::BodyPage { page: bytes.into() });
        }
        for (id, body) in page.numbered().filter(|(_, body)| body.written && body.place.is_none()) {
            if let Some(message) = &body.message {
                let bytes = message.bytes().clone();
                emit(Record::Body { id, annotations: message.annotations_len(), bytes });
            }
        }
    });
}
