//! Guards against faults of `raft` 0.7.0 that its repository has fixed, but not released (docs/adr/0007).

use super::Group;
use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

/// Entries for which the buffer of unstable entries keeps its room.
const UNSTABLE_ROOM: usize = 1_024;

impl Group {
    /// Whether a message is a rejection that would make `raft` probe a member with entries that it has confirmed since.
    pub(super) fn is_stale_rejection(&self, message: &Message) -> bool {
        if message.get_msg_type() != MessageType::MsgAppendResponse
            || !message.reject
            || self.leading() != Some(message.term)
        {
            return false;
        }
        // The same calculation as in `raft`.
        let hint = match message.log_term {
            0 => message.reject_hint,
            term => self.node.raft.raft_log.find_conflict_by_term(message.reject_hint, term).0,
        };
        let next = message.index.min(hint.saturating_add(1));
        self.node
            .raft
            .prs()
            .get(message.from)
            .is_some_and(|it| it.state == ProgressState::Probe && next <= it.matched)
    }

    /// Frees the room that a burst of entries has taken. `raft` only empties this buffer.
    pub(super) fn shrink_unstable(&mut self) {
        self.node.raft.raft_log.unstable.entries.shrink_to(UNSTABLE_ROOM);
    }

    #[cfg(test)]
    pub(crate) fn unstable_room(&self) -> usize {
        self.node.raft.raft_log.unstable.entries.capacity()
    }
}
