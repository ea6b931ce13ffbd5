//! What the owner of the journal tells the engine and asks of it.

use crate::effect::{Step, Wanted};
use crate::engine::Engine;
use bytes::Bytes;
use postroad_model::id::BodyId;
use postroad_record::FramePlace;
use std::collections::BTreeSet;

impl Engine {
    /// The bytes of a message, if they are in memory.
    #[must_use]
    pub fn message_in_memory(&self, body: BodyId) -> Option<Bytes> {
        self.state().bodies.get(body).map(|message| message.bytes().clone())
    }

    /// The place of a message in the journal, if it has one.
    #[must_use]
    pub fn message_on_disk(&self, body: BodyId) -> Option<Wanted> {
        let bodies = &self.state().bodies;
        Some(Wanted { body, place: bodies.whereabouts(body)?.1?, length: bodies.size(body).try_into().ok()? })
    }

    /// The payload of this step lies here in the journal. Call it for every step, in order, once it was appended.
    pub fn placed(&mut self, step: Step, place: FramePlace) {
        self.broker.storage.state.bodies.placed(step, place);
    }

    /// Every step up to this one is durable.
    pub fn became_durable(&mut self, step: Step) {
        self.broker.storage.state.bodies.became_durable(step);
        self.broker.storage.work.became_durable(step);
        self.broker.note_spilled(step);
    }

    /// Writes the messages that are still held in these segments again, bit by bit, so that after the next
    /// [`Engine::snapshot`] nothing needs the segments any more. Not before those that are being cleared are done with: a
    /// set that each snapshot replaces would be begun again and again, and never come to its end.
    pub fn clear_segments(&mut self, segments: BTreeSet<u64>) {
        self.broker.begin_compaction(segments, false);
    }

    /// The same for a segment whose messages fit into the room that a full disk has left. Any other compaction ends when the disk
    /// is full.
    pub fn clear_segment_on_full_disk(&mut self, segment: u64) {
        self.broker.begin_compaction(BTreeSet::from([segment]), true);
    }
}
