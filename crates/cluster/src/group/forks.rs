//! Whether a leader's log contradicts the entries that are safe here. Raft rules that out only while no disk forgets (MEM-4).

use super::Group;
use crate::entry::Position;
use crate::fault::Fault;
use crate::members::MemberId;
use raft::eraftpb::{Message, MessageType};

impl Group {
    /// The first of these entries of another log that can't be in one log with the safe entries here.
    fn fork(&self, theirs: impl IntoIterator<Item = Position>) -> Option<Position> {
        let (log, safe) = (&self.node.raft.raft_log, self.safe());
        let latest = log.term(safe).ok()?;
        theirs.into_iter().find(|at| {
            if at.index > safe {
                return at.term < latest;
            }
            // `raft` gives 0 for entries that it has no more.
            let own = log.term(at.index).ok().filter(|term| *term != 0);
            at.term > latest || own.or_else(|| self.past.term_of(at.index)).is_some_and(|own| own != at.term)
        })
    }

    /// Whether these entries of a leader agree with the safe ones here. Those behind `their_safe` prove nothing if they don't: that
    /// leader may be deposed.
    ///
    /// # Errors
    /// [`Fault::Forked`] if both have safe entries that contradict each other.
    pub(super) fn agrees(
        &self,
        leader: MemberId,
        theirs: impl IntoIterator<Item = Position>,
        their_safe: u64,
    ) -> Result<bool, Fault> {
        match self.fork(theirs) {
            Some(at) if at.index <= their_safe => {
                Err(Fault::Forked { leader, from: at.index.min(self.safe()), safe: self.safe() })
            }
            fork => Ok(fork.is_none()),
        }
    }
}

/// The entries that a message names as part of a leader's log.
pub(super) fn named(message: &Message) -> impl Iterator<Item = Position> {
    let before = Position { index: message.index, term: message.log_term };
    let before = (message.get_msg_type() == MessageType::MsgAppend && before.term != 0).then_some(before);
    before
        .into_iter()
        .chain(message.entries.iter().map(|entry| Position { index: entry.index, term: entry.term }))
}
