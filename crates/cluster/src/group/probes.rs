//! Probes of a follower's log. `raft` sends one again, with all its entries, for each answer to a heartbeat. On a slow line those
//! answers pile up behind the probe, so a large entry would cross it dozens of times.

use super::Group;
use crate::entry::Position;
use crate::members::MemberId;
use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

/// The latest probe with entries that a member was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Probe {
    term: u64,
    /// The entry before its first one.
    index: u64,
    sent: u64,
}

impl Group {
    /// Whether a message repeats a probe that may still be on its way. It is not once the member has answered a later packet.
    pub(super) fn repeats_probe(&mut self, message: &Message) -> bool {
        let is_probed =
            || self.node.raft.prs().get(message.to).is_some_and(|it| it.state == ProgressState::Probe);
        if message.get_msg_type() != MessageType::MsgAppend || message.entries.is_empty() || !is_probed() {
            return false;
        }
        let repeats = self.probes.get(&message.to).is_some_and(|probe| {
            (probe.term, probe.index) == (message.term, message.index)
                && !self.has_answered_since(message.to, probe.sent)
        });
        if !repeats {
            self.probes
                .insert(message.to, Probe { term: message.term, index: message.index, sent: self.now });
        }
        repeats
    }

    /// A probed member's log ends here. The next probe begins behind the entries that it has, though its disk has not confirmed them yet.
    pub(super) fn probe_behind(&mut self, member: MemberId, end: Position) {
        let is_probed = self.node.raft.prs().get(member).is_some_and(|it| it.state == ProgressState::Probe);
        if is_probed
            && end.term != 0
            && self.node.raft.raft_log.match_term(end.index, end.term)
            && let Some(progress) = self.node.raft.mut_prs().get_mut(member)
        {
            progress.next_idx = progress.next_idx.max(end.index + 1);
        }
    }
}
