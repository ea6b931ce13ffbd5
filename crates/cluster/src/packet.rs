//! Packets between members, as bytes. Nothing that came over a wire reaches the parser of `raft`.

use crate::entry::{Kind, Position};
use crate::fault::Fault;
use crate::health::{Health, Outlook};
use crate::members::MemberId;
use bytes::Bytes;
use raft::eraftpb::{Entry, Message, MessageType};
use serde::{Deserialize, Serialize};

/// The version of the packets, and the first byte of each. Members of different versions don't work together.
pub const PROTOCOL: u8 = 2;
/// No term or index reaches this, so none overflows.
const HIGHEST: u64 = 1 << 62;
/// An entry of so many bytes is a piece of its own in a packet.
const SHARED: usize = 256;

/// Bytes for another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// Whom it is for.
    pub to: MemberId,
    /// Its bytes, in pieces: large entries are not copied.
    pub parts: Vec<Bytes>,
}

impl Packet {
    /// All of its bytes, as [`Group::receive`](crate::Group::receive) takes them.
    #[must_use]
    pub fn bytes(&self) -> Bytes {
        self.parts.concat().into()
    }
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
    /// Stands behind the entries.
    #[serde(skip)]
    pub(crate) facts: Facts,
    /// With [`Text::Behind`], behind the facts: the first safe entry of each of the latest terms.
    #[serde(skip)]
    pub(crate) terms: Vec<Position>,
    /// With any other text, behind the facts: the bytes that the sender can still write, if its disk is full.
    #[serde(skip)]
    pub(crate) room: Option<u64>,
    /// Stands last, if the text [carries one](Text::carries_report).
    #[serde(skip)]
    pub(crate) report: Option<Report>,
}

/// The sender's timeouts and health.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// The failure timeout that a leader asks of the receiver.
    pub(crate) timeout_ms: u64,
    /// Milliseconds from now for which the sender votes for nobody.
    pub(crate) promised_ms: u64,
    pub(crate) health: Health,
    /// Stands behind the rest.
    #[serde(skip)]
    pub(crate) outlook: Option<Outlook>,
}

/// The `room` of a disk that is not full, where a report follows it.
const UNLIMITED: u64 = u64::MAX;

/// The end of a packet. A member ignores what it does not know behind it.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Facts {
    /// The highest level of records that the sender reads.
    pub(crate) level: u8,
    /// The sender's state is not the leader's.
    pub(crate) differs: bool,
    /// The last entry that is on the disks of all members, as far as the sender knows.
    pub(crate) everywhere: u64,
}

impl Content {
    /// The entries share the memory of `bytes`.
    pub(crate) fn read(from: MemberId, bytes: &Bytes) -> Result<Self, Fault> {
        match &bytes[..] {
            [PROTOCOL, rest @ ..] => Self::decode(bytes, rest)
                .map_err(|error| Fault::Misbehaved(from, format!("an unreadable packet: {error:?}"))),
            [version, ..] => Err(Fault::Version(from, *version)),
            [] => Err(Fault::Misbehaved(from, "an empty packet".to_owned())),
        }
    }

    fn decode(
        whole: &Bytes,
        rest: &[u8],
    ) -> Result<Self, postcard::DeserializerError<postcard::UnexpectedEnd, std::convert::Infallible>> {
        let (mut content, mut rest) = postcard::take_from_bytes::<Self>(rest)?;
        if let Text::Message(sent) = &mut content.text {
            let entries: Vec<(u8, u64, &[u8], Bytes)>;
            (entries, rest) = postcard::take_from_bytes(rest)?;
            let shared =
                |(kind, term, data, context)| SentEntry { kind, term, data: whole.slice_ref(data), context };
            sent.entries = entries.into_iter().map(shared).collect();
        }
        (content.facts, rest) = postcard::take_from_bytes(rest)?;
        match content.text {
            _ if rest.is_empty() => {}
            Text::Behind { .. } => (content.terms, rest) = postcard::take_from_bytes(rest)?,
            _ => {
                let room;
                (room, rest) = postcard::take_from_bytes(rest)?;
                content.room = Some(room).filter(|room| *room != UNLIMITED);
            }
        }
        if !rest.is_empty() {
            let (report, rest) = postcard::take_from_bytes(rest)?;
            let outlook = if rest.is_empty() { None } else { Some(postcard::from_bytes(rest)?) };
            content.report = Some(Report { outlook, ..report });
        }
        Ok(content)
    }

    pub(crate) fn packet(&self) -> Packet {
        let (mut parts, mut part) = (Vec::new(), put(&(PROTOCOL, self), Vec::with_capacity(SHARED)));
        if let Text::Message(sent) = &self.text {
            part = put(&sent.entries.len(), part);
            for SentEntry { kind, term, data, context } in &sent.entries {
                part = put(&(kind, term, data.len()), part);
                if data.len() < SHARED {
                    part.extend_from_slice(data);
                } else {
                    parts.extend([std::mem::take(&mut part).into(), data.clone()]);
                }
                part = put(context, part);
            }
        }
        part = put(&self.facts, part);
        match (&self.text, self.room.or(self.report.map(|_| UNLIMITED))) {
            (Text::Behind { .. }, _) => part = put(&self.terms, part),
            (_, Some(room)) => part = put(&room, part),
            (_, None) => {}
        }
        if let Some(report) = &self.report {
            part = put(report, part);
            if let Some(outlook) = &report.outlook {
                part = put(outlook, part);
            }
        }
        parts.push(part.into());
        Packet { to: self.to, parts }
    }
}

fn put(value: &impl Serialize, part: Vec<u8>) -> Vec<u8> {
    // Invariant: only a writer that has no room fails, and a list has.
    postcard::serialize_with_flavor(value, part).expect("a list takes every packet")
}

/// The subject of a packet.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Text {
    /// A message of `raft`.
    Message(Box<Sent>),
    /// The receiver lacks more than the leader has in its journal: it is to fetch the state.
    Behind {
        /// The leader's term.
        term: u64,
        /// The leader has the entries behind this one.
        kept: u64,
    },
    /// The receiver is a member no more.
    Removed,
    /// The sender follows the receiver in this term, and a large packet or a stalled disk keeps it from answering.
    Receiving(u64),
}

impl Text {
    /// Entries and their acknowledgements are too frequent for a report.
    pub(crate) fn carries_report(&self) -> bool {
        let Self::Message(sent) = self else { return true };
        !matches!(
            KINDS.get(usize::from(sent.kind)),
            Some(MessageType::MsgAppend | MessageType::MsgAppendResponse)
        )
    }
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
    /// Stand behind the rest.
    #[serde(skip)]
    entries: Vec<SentEntry>,
}

#[derive(Debug)]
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

    /// Whether its numbers agree with each other. `raft` trusts them: it takes term 0 for its own, and for entries that it lacks.
    fn is_possible(&self, kind: MessageType) -> bool {
        let numbers = [self.term, self.log_term, self.index, self.commit, self.commit_term, self.reject_hint];
        let terms = [self.log_term].into_iter().chain(self.entries.iter().map(|entry| entry.term));
        let is_log = match kind {
            MessageType::MsgAppend => {
                (self.log_term > 0 || self.index == 0) && terms.chain([self.term]).is_sorted()
            }
            _ => self.entries.is_empty(),
        };
        is_log && self.term > 0 && numbers.iter().all(|number| *number < HIGHEST)
    }

    /// The message for this member, from whom it says it is.
    pub(crate) fn message(self, from: MemberId, to: MemberId) -> Result<Message, Fault> {
        let misbehaved = |what: &str| Fault::Misbehaved(from, what.to_owned());
        let kind = KINDS.get(usize::from(self.kind)).ok_or_else(|| misbehaved("an unknown packet type"))?;
        if self.from != from {
            return Err(misbehaved("a packet with another member's id"));
        }
        if !self.is_possible(*kind) {
            return Err(misbehaved("an invalid term or log index"));
        }
        let mut entries = Vec::with_capacity(self.entries.len());
        for (SentEntry { kind, term, data, context }, at) in self.entries.into_iter().zip(1..) {
            let index = self.index.checked_add(at).ok_or_else(|| misbehaved("an out-of-range log index"))?;
            let kind = Kind::numbered(kind).ok_or_else(|| misbehaved("an entry of an unknown type"))?;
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

#[cfg(test)]
mod tests {
    use super::*;

    /// `raft` parses protobuf only in proposals. deny.toml exempts RUSTSEC-2024-0437 because no peer can send one.
    #[test]
    fn no_packet_carries_a_proposal() {
        assert!(!KINDS.contains(&MessageType::MsgPropose));
    }

    /// Members of two releases work together: these bytes stay, and only more facts may follow them.
    #[test]
    fn a_packet_keeps_its_bytes() {
        let head = [PROTOCOL, 2, 9, 0, 5, 1, 4, 1, 0, 0, 0, 1, 1, 1, 4, 4, 0, 0, 0, 0];
        let golden: Bytes = [&head[..], &[1, 0, 1, 0xac, 2], &[7; 300], &[1, 8], &[3, 0, 0]].concat().into();
        let packet = Content::read(1, &golden).unwrap().packet();
        assert_eq!(packet.bytes(), golden[..]);
        assert_eq!(packet.parts[1].as_ptr(), golden[25..].as_ptr(), "the entry is not copied");
        let later = [&golden[..], &[99]].concat().into();
        assert_eq!(Content::read(1, &later).unwrap().facts.level, 3);
    }
}
