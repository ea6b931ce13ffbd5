//! Catching up from disk: a member lacks entries that are not in memory any more, and the owner reads them from its journal.
//! If that does not have them either, the member fetches a snapshot.

use super::{Group, MESSAGE};
use crate::entry::{Entry, Position};
use crate::health::STALL_MS;
use crate::members::MemberId;
use crate::packet::{Sent, Text};
use crate::past::Past;
use raft::eraftpb::{Message, MessageType};

/// Milliseconds that a member has to store the snapshot that it fetched, and to start.
const START_MS: u64 = 60_000;
/// It has so many times as long as the transfer took besides, because it reads all of it back.
const READING_BACK: u64 = 4;

/// A snapshot that is being sent, or was.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    since: u64,
    /// Its receiver may still need the entries behind it up to this time.
    until: u64,
}

/// Entries that the owner is to read from its journal.
#[derive(Clone, Debug)]
pub struct Missing {
    /// The member that lacks them.
    pub member: MemberId,
    /// The entry before the first one.
    pub after: Position,
    /// The last one that is wanted. It is safe, and on this disk.
    pub up_to: u64,
    /// The terms of the safe entries. A journal also holds entries that a later leader has replaced.
    pub past: Past,
    term: u64,
}

/// How far the next batch of a member is.
#[derive(Clone, Copy, Debug)]
pub(super) enum Backfill {
    /// It begins behind this entry.
    Due(Position),
    Reading,
    /// The journal lacks the entry behind this one.
    Unavailable(u64),
    Sent {
        after: u64,
        last: u64,
        at: u64,
    },
}

impl Group {
    /// A follower that lacks more than is kept here goes on behind the snapshot that it has fetched, gets entries from the
    /// journal, or is told to fetch a snapshot.
    pub(super) fn find_place(&mut self, member: MemberId, end: Position, safe: u64) {
        let (kept, last) = (self.node.store().at().index, self.last());
        // Its last entries may be those of a leader that was deposed.
        let agrees = self.node.raft.raft_log.match_term(end.index, end.term)
            || (end.index < kept && self.past.term_of(end.index) == Some(end.term));
        let common = if agrees { end.index } else { safe };
        let Some(progress) = self.node.raft.mut_prs().get_mut(member) else { return };
        if progress.next_idx > kept {
            return;
        }
        if (kept..=last).contains(&common) {
            progress.become_probe();
            progress.next_idx = common + 1;
            self.backfills.remove(&member);
        } else if !self.plan_backfill(member, common) {
            if self.is_at_active_site(member)
                && self.throttle.as_ref().is_some_and(|it| it.has_snapshot(common))
            {
                self.note_overrun();
            }
            self.tell_to_fetch(member);
        }
    }

    /// Whether a member gets its entries from the journal.
    pub(super) fn is_backfilled(&self, member: MemberId) -> bool {
        self.backfills.contains_key(&member) && self.matched(member) < self.node.store().at().index
    }

    fn tell_to_fetch(&mut self, member: MemberId) {
        self.told_to_fetch.insert(member, self.term());
        self.write(member, Text::Behind { term: self.term(), kept: self.node.store().at().index });
    }

    /// Whether a member may have the state as of [`Self::applied`], although this one has not begun to lead. It begins only when a majority has
    /// an entry of its term, and for that it may need a member which lacks more than is kept. Such a member loses nothing by this state: its
    /// log agrees with this one only up to an earlier entry.
    #[must_use]
    pub fn owes_state(&self, member: MemberId) -> bool {
        self.told_to_fetch.get(&member) == Some(&self.term())
    }

    /// The oldest entry whose state can replace this member's log. Any entry behind it that this member has acknowledged is void.
    #[must_use]
    pub fn snapshot_floor(&self) -> u64 {
        self.unobtainable
            .filter(|index| *index > self.safe())
            .map_or(self.last(), |index| index.min(self.last()))
    }

    /// A snapshot is being sent. Call it with each tick until that ends.
    pub fn note_transfer(&mut self) {
        let since = self.transfer.filter(|_| self.has_transfer()).map_or(self.now, |transfer| transfer.since);
        self.transfer =
            Some(Transfer { since, until: self.now + START_MS + READING_BACK * (self.now - since) });
        self.begin_attempt();
    }

    /// Whether the receiver of a snapshot may still need the entries behind it.
    #[must_use]
    pub fn has_transfer(&self) -> bool {
        self.transfer.is_some_and(|transfer| self.now < transfer.until)
    }

    /// Whether a member is catching up, from the journal or from a snapshot.
    #[must_use]
    pub fn has_catch_up(&self) -> bool {
        self.has_transfer() || self.backfills.keys().any(|id| self.is_reached(*id) && self.is_backfilled(*id))
    }

    /// Plans the next batch of a member whose log agrees with this one up to `common`. False if it must fetch the state instead.
    fn plan_backfill(&mut self, member: MemberId, common: u64) -> bool {
        let Some(term) = self.past.term_of(common).filter(|_| common < self.safe()) else { return false };
        let is_due = match self.backfills.get(&member) {
            Some(&Backfill::Unavailable(after)) if after == common => return false,
            None | Some(Backfill::Unavailable(_)) => true,
            Some(Backfill::Due(_) | Backfill::Reading) => false,
            // It has fetched a snapshot since.
            Some(&Backfill::Sent { last, .. }) if common > last => true,
            // Its disk must have the batch before, so that it holds at most two in memory. The acknowledgement may be lost.
            Some(&Backfill::Sent { after, last, at }) if common == last => {
                let is_writing = self.health_of(member).is_some_and(|health| health.wait_ms > 0);
                self.matched(member) >= after || (self.now >= at + STALL_MS && !is_writing)
            }
            // Packets keep their order, so the batch is lost if a later one was answered.
            Some(&Backfill::Sent { at, .. }) => self.has_answered_since(member, at),
        };
        if is_due {
            self.backfills.insert(member, Backfill::Due(Position { index: common, term }));
        }
        true
    }

    /// The next entries to read. Give the result to [`Self::backfill`].
    pub fn take_missing(&mut self) -> Option<Missing> {
        let (member, after) = self.backfills.iter().find_map(|(member, backfill)| match backfill {
            Backfill::Due(after) => Some((*member, *after)),
            Backfill::Reading | Backfill::Unavailable(_) | Backfill::Sent { .. } => None,
        })?;
        self.backfills.insert(member, Backfill::Reading);
        let up_to = self.node.store().at().index;
        Some(Missing { member, after, up_to, past: self.past.clone(), term: self.term() })
    }

    /// Sends the first of the missing entries. Without any, the member is told to fetch the state when it next responds.
    pub fn backfill(&mut self, missing: &Missing, entries: Vec<Entry>) {
        let Missing { member, mut after, term, .. } = *missing;
        if self.leading() != Some(term) {
            return;
        }
        let Some(last) = entries.last().map(|entry| entry.at.index) else {
            self.backfills.insert(member, Backfill::Unavailable(after.index));
            return;
        };
        self.backfills.insert(member, Backfill::Sent { after: after.index, last, at: self.now });
        let mut entries = entries.into_iter().peekable();
        while entries.peek().is_some() {
            let mut message = Message {
                from: self.me,
                term,
                index: after.index,
                log_term: after.term,
                ..Message::default()
            };
            message.set_msg_type(MessageType::MsgAppend);
            let mut bytes = 0;
            while let Some(Entry { at, kind, data, context }) = entries.next_if(|_| bytes < MESSAGE) {
                bytes += (data.len() + context.len()) as u64;
                message.entries.push(kind.entry(at.index, at.term, data, context));
                after = at;
            }
            message.commit = after.index;
            if let Some(sent) = Sent::of(message) {
                self.write(member, Text::Message(Box::new(sent)));
            }
        }
    }
}
