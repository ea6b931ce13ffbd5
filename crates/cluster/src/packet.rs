//! Packets between members, as bytes. Nothing that came over a wire reaches the parser of `raft`.

use crate::entry::{Kind, Position};
use crate::fault::Fault;
use crate::members::MemberId;
use bytes::Bytes;
use raft::eraftpb::{Entry, Message, MessageType};
use serde::{Deserialize, Serialize};

/// The version of the packets, and the first byte of each. Members of different versions don't work together.
pub const PROTOCOL: u8 = 2;

/// Bytes for another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// Whom it is for.
    pub to: MemberId,
    /// For [`Group::receive`](crate::Group::receive) there.
    pub bytes: Bytes,
}

/// The content of a packet.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Content {
    /// The receiver. Another member may have taken over its address.
    pub(crate) to: MemberId,
    /// When the sender sent it, by its own clock.
    pub(crate) sent: u64,
    /// The latest such time that the sender, as a follower, has from the receiver in this term.
    pub(crate) heard: Option<u64>,
    /// The last entry that the sender has.
    pub(crate) end: Position,
    /// The last entry that the sender knows to be safe.
    pub(crate) safe: u64,
    /// The sender's priority; `None` while its disk is full.
    pub(crate) priority: Option<u8>,
    pub(crate) text: Text,
}

impl Content {
    pub(crate) fn read(from: MemberId, bytes: &[u8]) -> Result<Self, Fault> {
        match bytes {
            [PROTOCOL, rest @ ..] => postcard::from_bytes(rest)
                .map_err(|error| Fault::Misbehaved(from, format!("a packet that can't be read: {error}"))),
            [version, ..] => Err(Fault::Version(from, *version)),
            [] => Err(Fault::Misbehaved(from, "an empty packet".to_owned())),
        }
    }

    pub(crate) fn packet(&self) -> Packet {
        // Invariant: only a writer that has no room fails, and a list has.
        let bytes = postcard::to_allocvec(&(PROTOCOL, self)).expect("a list takes every packet");
        Packet { to: self.to, bytes: bytes.into() }
    }
}

/// The subject of a packet.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Text {
    /// A message of `raft`.
    Message(Box<Sent>),
    /// The receiver lacks more than the leader has in memory: it is to fetch the state.
    Behind {
        /// The leader's term.
        term: u64,
        /// The leader has the entries behind this one.
        kept: u64,
    },
    /// The receiver is a member no more.
    Removed,
}

/// The kinds of messages that members send each other; the place in this list is the number in the packet.
const KINDS: [MessageType; 9] = [
    MessageType::MsgAppend,
    MessageType::MsgAppendResponse,
    MessageType::MsgRequestVote,
    MessageType::MsgRequestVoteResponse,
    MessageType::MsgHeartbeat,
    MessageType::MsgHeartbeatResponse,
    MessageType::MsgTimeoutNow,
    MessageType::MsgRequestPreVote,
    MessageType::MsgRequestPreVoteResponse,
];

/// A message of `raft`, without the parts that are never used here.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Sent {
    kind: u8,
    from: u64,
    term: u64,
    log_term: u64,
    index: u64,
    commit: u64,
    commit_term: u64,
    reject: bool,
    reject_hint: u64,
    context: Bytes,
    entries: Vec<SentEntry>,
}

#[derive(Debug, Serialize, Deserialize)]
struct SentEntry {
    kind: u8,
    term: u64,
    data: Bytes,
    context: Bytes,
}

impl Sent {
    /// `None` for kinds that stay within a member.
    pub(crate) fn of(message: Message) -> Option<Self> {
        let kind = KINDS.iter().position(|kind| *kind == message.get_msg_type())?;
        let entry = |entry: &Entry| SentEntry {
            kind: Kind::of(entry).number(),
            term: entry.term,
            data: entry.data.clone(),
            context: entry.context.clone(),
        };
        Some(Self {
            kind: u8::try_from(kind).ok()?,
            from: message.from,
            term: message.term,
            log_term: message.log_term,
            index: message.index,
            commit: message.commit,
            commit_term: message.commit_term,
            reject: message.reject,
            reject_hint: message.reject_hint,
            entries: message.entries.iter().map(entry).collect(),
            context: message.context,
        })
    }

    /// The message for this member, from whom it says it is.
    pub(crate) fn message(self, from: MemberId, to: MemberId) -> Result<Message, Fault> {
        let misbehaved = |what: &str| Fault::Misbehaved(from, what.to_owned());
        let kind = KINDS.get(usize::from(self.kind)).ok_or_else(|| misbehaved("an unknown kind"))?;
        if self.from != from {
            return Err(misbehaved("the name of another member"));
        }
        let mut entries = Vec::with_capacity(self.entries.len());
        for (SentEntry { kind, term, data, context }, at) in self.entries.into_iter().zip(1..) {
            let index = self.index.checked_add(at).ok_or_else(|| misbehaved("an index out of range"))?;
            let kind = Kind::numbered(kind).ok_or_else(|| misbehaved("an entry of an unknown kind"))?;
            entries.push(kind.entry(index, term, data, context));
        }
        let mut message = Message {
            to,
            from,
            term: self.term,
            log_term: self.log_term,
            index: self.index,
            commit: self.commit,
            commit_term: self.commit_term,
            reject: self.reject,
            reject_hint: self.reject_hint,
            context: self.context,
            entries: entries.into(),
            ..Message::default()
        };
        message.set_msg_type(*kind);
        Ok(message)
    }
}
