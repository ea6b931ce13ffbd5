//! The log as the group's owner writes it and reads it back.

use crate::members::{Change, MemberId, Members};
use crate::past::Past;
use bytes::Bytes;
use raft::eraftpb::{Entry as RaftEntry, EntryType};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A place in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The number of the entry, from 1.
    pub index: u64,
    /// The term in which it was proposed.
    pub term: u64,
}

/// The facts that a member must not forget: else it could vote twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The latest term that it knows.
    pub term: u64,
    /// Whom it voted for in that term; 0 for nobody.
    pub member: MemberId,
    /// Milliseconds for which it votes for nobody after a start; 0 for the default. The owner stores it behind the older fields.
    #[serde(skip)]
    pub promise_ms: u64,
}

impl Vote {
    /// No vote yet in this term.
    #[must_use]
    pub const fn none_in(term: u64) -> Self {
        Self { term, member: 0, promise_ms: 0 }
    }
}

/// The use of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// An owner's proposal, or nothing: each leader begins its term with an empty entry.
    Turn,
    /// A change of the members.
    Members,
}

impl Kind {
    pub(crate) fn of(entry: &RaftEntry) -> Self {
        if entry.get_entry_type() == EntryType::EntryNormal { Self::Turn } else { Self::Members }
    }

    pub(crate) const fn number(self) -> u8 {
        match self {
            Self::Turn => 0,
            Self::Members => 1,
        }
    }

    pub(crate) const fn numbered(number: u8) -> Option<Self> {
        match number {
            0 => Some(Self::Turn),
            1 => Some(Self::Members),
            _ => None,
        }
    }

    pub(crate) fn entry(self, index: u64, term: u64, data: Bytes, context: Bytes) -> RaftEntry {
        let mut entry = RaftEntry { index, term, data, context, ..RaftEntry::default() };
        entry.set_entry_type(match self {
            Self::Turn => EntryType::EntryNormal,
            Self::Members => EntryType::EntryConfChangeV2,
        });
        entry
    }
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its place.
    pub at: Position,
    /// Its use.
    pub kind: Kind,
    /// The proposal.
    pub data: Bytes,
    /// A change of the members; in a turn the owner's new settings, or nothing.
    pub context: Bytes,
}

impl From<&RaftEntry> for Entry {
    fn from(entry: &RaftEntry) -> Self {
        let at = Position { index: entry.index, term: entry.term };
        let (data, context) = (entry.data.clone(), entry.context.clone());
        // The members' own form of a change is in the context; that of `raft` is made again from it.
        let kind = Kind::of(entry);
        Self { at, kind, data: if kind == Kind::Turn { data } else { Bytes::new() }, context }
    }
}

/// The state that a member finds on its disk at a start.
#[derive(Clone, Debug, Default)]
pub struct Saved {
    /// The last entry that the owner's state holds.
    pub at: Position,
    /// The members at that place.
    pub members: Members,
    /// The latest vote.
    pub vote: Vote,
    /// The last entry that was known to be safe.
    pub safe: u64,
    /// The entry before the first of `entries`: `at`, or one before that.
    pub before: Position,
    /// The entries behind `at`, in order, and some before it for members that lack them.
    pub entries: Vec<Entry>,
    /// The facts about earlier entries.
    pub past: Past,
}

impl Saved {
    /// The address of each member, and of each that the entries let join.
    #[must_use]
    pub fn addresses(&self) -> BTreeMap<MemberId, String> {
        let changes = self.entries.iter().filter(|entry| entry.kind == Kind::Members);
        let joined = changes.filter_map(|entry| postcard::from_bytes::<Change>(&entry.context).ok()?.joins);
        self.members.addresses.clone().into_iter().chain(joined).collect()
    }
}

/// Work for the journal and the state.
#[derive(Debug, Default)]
pub struct Work {
    /// To be told to [`Group::written`] when all that was to be written is on disk.
    pub number: u64,
    /// To be written.
    pub vote: Option<Vote>,
    /// To be written behind it. An entry replaces those with its index or a higher one.
    pub entries: Vec<Entry>,
    /// To be applied: these are on a majority of the disks, and on this one.
    pub safe: Vec<Entry>,
}
