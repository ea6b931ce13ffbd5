//! Compaction: messages that outlive their neighbours in a segment of the journal. They are written again at its end, so
//! that one old message does not hold the disk space of thousands ("the journal").

use crate::broker::Broker;
use crate::scheduler::Task;
use postroad_model::id::BodyId;
use std::collections::BTreeSet;

/// Bytes that one task writes again at most; it writes one message at least.
const BYTES_PER_TASK: u64 = 256 * 1024;

/// Segments that are being cleared.
#[derive(Debug, Default)]
pub(crate) struct Compaction {
    segments: BTreeSet<u64>,
    /// Every message below this one was looked at.
    at: BodyId,
    /// It was measured against the room on a full disk.
    fits: bool,
}

impl Broker {
    /// Begins to clear segments, unless others are being cleared.
    pub(crate) fn begin_compaction(&mut self, segments: BTreeSet<u64>, fits: bool) {
        let running = &mut self.reads.compaction;
        if !segments.is_empty() && (running.segments.is_empty() || (fits && !running.fits)) {
            *running = Compaction { segments, at: BodyId(0), fits };
            self.storage.work.schedule(Task::Compact);
        }
    }

    /// Moves some messages; whether there is more to do.
    pub(crate) fn compact(&mut self) -> bool {
        if self.storage.state.disk_full && !self.reads.compaction.fits {
            self.reads.compaction = Compaction::default();
            return false;
        }
        let mut bytes = 0;
        while bytes < BYTES_PER_TASK {
            let (found, at) =
                self.storage.state.bodies.next_in(&self.reads.compaction.segments, self.reads.compaction.at);
            self.reads.compaction.at = at;
            let Some(body) = found else {
                let is_over = self.storage.state.bodies.is_beyond(at);
                if is_over {
                    self.reads.compaction = Compaction::default();
                }
                return !is_over;
            };
            if !self.load_body_or_wait(body, Task::Compact) {
                return false;
            }
            if let Some((step, offset)) = self.storage.encode_body(body) {
                self.storage.state.bodies.write(body, step, offset, true);
                bytes += self.storage.state.bodies.size(body);
            }
            self.reads.compaction.at = BodyId(body.0 + 1);
        }
        true
    }
}
