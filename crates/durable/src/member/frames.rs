//! Frames in the journal of a member besides steps (docs/internals/records.md), and the facts that it must know of
//! its frames.

use crate::log::{KIND_ENTRY, Pending};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use postroad_cluster::{Entry, Group, Kind, MemberId, Members, Past, Position, Vote};
use postroad_engine::StepBytes;
use postroad_journal::Lsn;
use postroad_record::FramePlace;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::VecDeque;

/// The identity of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Its number.
    pub me: MemberId,
    /// The id of its cluster.
    pub cluster: [u8; 16],
    /// The settings that all members have in common, as text of the owner's.
    pub settings: String,
}

/// The last frame of a checkpoint of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberFrame {
    pub(crate) identity: Identity,
    /// The last entry that the state holds.
    pub(crate) at: Position,
    /// The entry before the first of those that follow in the journal.
    pub(crate) before: Position,
    pub(crate) members: Members,
    pub(crate) vote: Vote,
    #[serde(deserialize_with = "if_there")]
    pub(crate) past: Past,
    /// [`Vote::promise_ms`]
    #[serde(deserialize_with = "if_there")]
    pub(crate) promise_ms: u64,
}

/// A vote in a frame of its own.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct VoteFrame {
    vote: Vote,
    #[serde(deserialize_with = "if_there")]
    promise_ms: u64,
}

impl VoteFrame {
    pub(crate) const fn of(vote: Vote) -> Self {
        Self { vote, promise_ms: vote.promise_ms }
    }

    pub(crate) const fn vote(self) -> Vote {
        Vote { promise_ms: self.promise_ms, ..self.vote }
    }
}

/// Reads the last field of a frame, which older versions don't write and pass over.
#[expect(clippy::unnecessary_wraps, reason = "serde asks for this signature")]
fn if_there<'d, D: Deserializer<'d>, T: Deserialize<'d> + Default>(from: D) -> Result<T, D::Error> {
    Ok(T::deserialize(from).unwrap_or_default())
}

/// The first frame of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntryFrame {
    pub(crate) at: Position,
    pub(crate) kind: Kind,
    /// The last entry that was known to be safe when this was written.
    pub(crate) safe: u64,
    /// Frames with steps that follow.
    pub(crate) steps: u32,
    pub(crate) context: Bytes,
    /// The last entry that was known to be on the disks of all members.
    #[serde(deserialize_with = "if_there")]
    pub(crate) everywhere: u64,
}

impl EntryFrame {
    pub(crate) fn of(entry: &Entry, steps: usize, group: &Group) -> Self {
        let steps = u32::try_from(steps).unwrap_or(u32::MAX);
        let (safe, everywhere) = (group.safe(), group.past().everywhere);
        Self { at: entry.at, kind: entry.kind, safe, steps, context: entry.context.clone(), everywhere }
    }

    /// A new entry replaces what another leader made of it and of those behind.
    pub(crate) fn pending(&self, is_new: bool) -> Pending {
        let replaces = is_new.then_some(self.at.index);
        Pending::Member { payload: encoded(self), kind: KIND_ENTRY, replaces }
    }
}

/// A frame as bytes.
pub(crate) fn encoded(frame: &impl Serialize) -> Vec<u8> {
    // Invariant: only a writer that has no room fails, and a list has.
    postcard::to_vec(frame).expect("a list takes every frame")
}

/// The steps of a turn as one entry: the length of each (4 bytes, little-endian), and it.
pub(crate) fn turn_of(steps: &[StepBytes]) -> Bytes {
    let bytes = steps.iter().map(|step| step.payload.len() + 4).sum();
    let mut turn = BytesMut::with_capacity(bytes);
    steps.iter().for_each(|step| put_step(&step.payload, &mut turn));
    turn.freeze()
}

pub(crate) fn put_step(payload: &[u8], turn: &mut BytesMut) {
    turn.put_u32_le(u32::try_from(payload.len()).unwrap_or(u32::MAX));
    turn.put_slice(payload);
}

/// The steps of an entry; `None` if it is no turn.
pub(crate) fn steps_of(mut turn: Bytes) -> Option<Vec<Bytes>> {
    let mut steps = Vec::new();
    while !turn.is_empty() {
        let length = turn.try_get_u32_le().ok()? as usize;
        if length > turn.len() {
            return None;
        }
        steps.push(turn.split_to(length));
    }
    Some(steps)
}

/// A step that another member made, until it is safe and applied.
#[derive(Clone, Debug)]
pub(crate) struct Followed {
    /// Its entry.
    pub(crate) index: u64,
    /// Its place among the steps of the entry.
    pub(crate) number: usize,
    pub(crate) payload: Bytes,
}

/// The facts that a member must know of its frames.
#[derive(Debug, Default)]
pub(crate) struct GroupFrames {
    /// Steps of others that are not applied yet, in order, and where they lie.
    followed: VecDeque<(Followed, FramePlace)>,
    /// The last frame of each piece of the group's work.
    written: VecDeque<(Lsn, u64)>,
    /// The last frame that is on disk.
    pub(crate) durable: Lsn,
}

impl GroupFrames {
    /// Everything up to this frame is on disk.
    pub(crate) fn behind(durable: Lsn) -> Self {
        Self { durable, ..Self::default() }
    }

    /// Another leader made these entries anew.
    pub(crate) fn replace_from(&mut self, index: u64) {
        while self.followed.pop_back_if(|(known, _)| known.index >= index).is_some() {}
    }

    /// A step lies here now.
    pub(crate) fn came(&mut self, step: Followed, place: FramePlace) {
        self.followed.push_back((step, place));
    }

    /// A step lies here, too; from now on here alone, if it is not applied yet.
    pub(crate) fn moved(&mut self, step: &Followed, place: FramePlace) {
        let key = |step: &Followed| (step.index, step.number);
        if let Ok(at) = self.followed.binary_search_by_key(&key(step), |(known, _)| key(known)) {
            self.followed[at].1 = place;
        }
    }

    /// The next step of this entry.
    pub(crate) fn next_of(&mut self, index: u64) -> Option<(Bytes, FramePlace)> {
        let (step, place) = self.followed.pop_front_if(|(step, _)| step.index == index)?;
        Some((step.payload, place))
    }

    pub(crate) fn wrote(&mut self, last: Lsn, number: u64) {
        self.written.push_back((last, number));
    }

    pub(crate) fn take_written(&mut self) -> Option<u64> {
        let mut latest = None;
        while let Some((_, number)) = self.written.pop_front_if(|(last, _)| *last <= self.durable) {
            latest = Some(number);
        }
        latest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_of_older_versions_lack_the_last_field() {
        let old = [9, 2, 0, 8, 1, 0];
        let mut frame: EntryFrame = postcard::from_bytes(&old).unwrap();
        assert_eq!((frame.safe, frame.everywhere), (8, 0));
        frame.everywhere = 7;
        assert_eq!(encoded(&frame), [&old[..], &[7]].concat());
        assert_eq!(postcard::from_bytes(&encoded(&frame)), Ok(frame));
    }
}
