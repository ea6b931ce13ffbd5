//! Reading the frames of a group back at a start.

use crate::member::frames::{EntryFrame, Followed, MemberFrame, put_step};
use bytes::{Bytes, BytesMut};
use postroad_cluster::{Entry, Past, Saved, Vote};
use postroad_record::FramePlace;
use std::collections::VecDeque;

/// The frames of a group, as far as they were read.
#[derive(Debug, Default)]
pub(crate) struct Found {
    /// `None` for a broker of its own.
    pub(crate) member: Option<MemberFrame>,
    vote: Option<Vote>,
    safe: u64,
    past: Past,
    entries: VecDeque<FoundEntry>,
    /// Frames with steps that belong to what was found before.
    passed: u32,
}

/// The state with which a member goes on.
pub(crate) struct Resumed {
    pub(crate) frame: MemberFrame,
    pub(crate) saved: Saved,
    /// The steps of entries that the state does not hold, and where they lie.
    pub(crate) steps: Vec<(Followed, FramePlace)>,
}

#[derive(Debug)]
struct FoundEntry {
    frame: EntryFrame,
    steps: Vec<(Bytes, FramePlace)>,
    /// Frames are missing in it or behind it.
    has_gap: bool,
}

impl FoundEntry {
    fn is_whole(&self) -> bool {
        self.steps.len() == self.frame.steps as usize
    }
}

impl Found {
    /// Recovery began with a checkpoint that ends with this.
    pub(crate) fn member(&mut self, frame: MemberFrame) {
        self.safe = frame.at.index;
        self.vote = Some(Vote { promise_ms: frame.promise_ms, ..frame.vote });
        self.past = frame.past.clone();
        self.member = Some(frame);
    }

    pub(crate) const fn vote(&mut self, vote: Vote) {
        self.vote = Some(vote);
    }

    /// An entry begins. One that is there already stands here because a checkpoint was begun before it; another of its index
    /// takes its place, and that of those behind it.
    pub(crate) fn entry(&mut self, frame: EntryFrame) {
        self.passed = 0;
        self.safe = self.safe.max(frame.safe);
        self.past.everywhere = self.past.everywhere.max(frame.everywhere);
        if self.entries.back().is_some_and(|last| !last.is_whole() && !last.has_gap) {
            self.entries.pop_back();
        }
        let known = self.entries.binary_search_by_key(&frame.at.index, |entry| entry.frame.at.index);
        if known.is_ok_and(|at| self.entries[at].frame.at == frame.at) {
            self.passed = frame.steps;
            return;
        }
        while self.entries.pop_back_if(|entry| entry.frame.at.index >= frame.at.index).is_some() {}
        self.entries.push_back(FoundEntry { frame, steps: Vec::new(), has_gap: false });
    }

    /// A step: whether it belongs to an entry.
    pub(crate) fn step(&mut self, payload: &[u8], place: FramePlace) -> bool {
        if self.passed > 0 {
            self.passed -= 1;
            return true;
        }
        let Some(entry) = self.entries.back_mut().filter(|entry| !entry.is_whole()) else { return false };
        entry.steps.push((Bytes::copy_from_slice(payload), place));
        true
    }

    /// For a salvage: frames are missing here. The steps up to the next entry count as steps of the last one.
    pub(crate) fn gap(&mut self) {
        self.passed = 0;
        if let Some(last) = self.entries.back_mut() {
            (last.frame.steps, last.has_gap) = (u32::MAX, true);
            last.steps.push((Bytes::new(), FramePlace::default()));
        }
    }

    /// For a salvage: the steps of all entries that the state does not hold, whole or not. An empty one stands for each gap.
    pub(crate) fn all_steps(self) -> impl Iterator<Item = (Bytes, FramePlace)> {
        let held = self.member.map_or(0, |frame| frame.at.index);
        let is_needed = move |entry: &FoundEntry| entry.frame.at.index > held || entry.has_gap;
        self.entries.into_iter().filter(is_needed).flat_map(move |entry| {
            let is_held = entry.frame.at.index <= held;
            entry.steps.into_iter().skip_while(move |(payload, _)| is_held && !payload.is_empty())
        })
    }

    /// The state with which a member goes on; `None` for a broker of its own.
    pub(crate) fn finish(mut self) -> Option<Resumed> {
        let frame = self.member?;
        if self.entries.back().is_some_and(|last| !last.is_whole()) {
            self.entries.pop_back();
        }
        let (mut entries, mut steps, mut next) = (Vec::new(), Vec::new(), frame.before.index + 1);
        // Only what follows without a gap is a log.
        for FoundEntry { frame: found, steps: of_entry, .. } in self.entries {
            let index = found.at.index;
            if index != next {
                break;
            }
            next += 1;
            let mut data = BytesMut::new();
            of_entry.iter().for_each(|(payload, _)| put_step(payload, &mut data));
            entries.push(Entry {
                at: found.at,
                kind: found.kind,
                data: data.freeze(),
                context: found.context,
            });
            if index > frame.at.index {
                let followed = of_entry.into_iter().enumerate();
                steps.extend(
                    followed.map(|(number, (payload, place))| (Followed { index, number, payload }, place)),
                );
            }
        }
        let saved = Saved {
            at: frame.at,
            members: frame.members.clone(),
            vote: self.vote.unwrap_or_default(),
            safe: self.safe,
            before: frame.before,
            entries,
            past: self.past,
        };
        Some(Resumed { frame, saved, steps })
    }
}
