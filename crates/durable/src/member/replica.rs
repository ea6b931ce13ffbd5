//! From the group's work to the journal and back: which steps are an entry, and what is safe.

use crate::engine::DurableError;
use crate::log::{KIND_MEMBER, KIND_VOTE, Log, Pending};
use crate::member::frames::{
    EntryFrame, Followed, Identity, MemberFrame, VoteFrame, encoded, steps_of, turn_of,
};
use postroad_cluster::{Deposed, Entry, Group, Kind, Position};
use postroad_engine::{Engine, Step, StepBytes};
use postroad_record::FramePlace;
use std::collections::{BTreeSet, VecDeque};

/// The group beside a journal.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) group: Group,
    pub(crate) identity: Identity,
    /// The owner has not seen the latest settings.
    is_amended: bool,
    /// The term in which this member decides; 0 while it follows.
    pub(crate) term: u64,
    /// The last entry from before this member began to decide.
    pub(crate) inherited: u64,
    /// The numbers of the operators' inquiries that have no response yet.
    pub(crate) inquiries: BTreeSet<u64>,
    /// Own steps of entries that the group has not given back to be written.
    own: VecDeque<(u64, Vec<StepBytes>)>,
    /// The last step of each entry that can't be confirmed yet.
    unsafe_steps: VecDeque<(u64, Step)>,
    /// A checkpoint holds entries up to this one, and waits until it is safe.
    checkpoint: Option<u64>,
    /// A checkpoint has left out the entries up to this one.
    left_out: u64,
}

impl Replica {
    pub(crate) const fn new(group: Group, identity: Identity) -> Self {
        Self {
            group,
            identity,
            is_amended: true,
            term: 0,
            inherited: 0,
            inquiries: BTreeSet::new(),
            own: VecDeque::new(),
            unsafe_steps: VecDeque::new(),
            checkpoint: None,
            left_out: 0,
        }
    }

    /// Advances the group's time, and tells it of the journal.
    pub(crate) fn tick(&mut self, now: u64, log: &mut Log, engine: &Engine) {
        self.group.tick(now);
        self.group.note_journal(log.snapshot_bytes(engine), log.journal().oldest_read());
        if log.retention.take_revoked() {
            self.group.note_overrun();
        }
        if log.retention.is_held() {
            self.group.note_transfer();
        }
    }

    /// Proposes the steps of a turn as one entry.
    pub(crate) fn propose(&mut self, steps: Vec<StepBytes>) -> Result<(), Deposed> {
        let Some(last) = steps.last().map(|step| step.step) else { return Ok(()) };
        let index = self.group.propose(self.term, turn_of(&steps))?;
        self.own.push_back((index, steps));
        self.unsafe_steps.push_back((index, last));
        Ok(())
    }

    /// Puts what the group has to write into the journal, as far as there is room, and tells it what is on disk. Gives the entries
    /// that are safe.
    ///
    /// # Errors
    /// If the journal has failed, or an entry can't be read.
    pub(crate) fn work(
        &mut self,
        log: &mut Log,
        mut placed: impl FnMut(StepBytes, FramePlace),
    ) -> Result<Vec<Entry>, DurableError> {
        let mut safe = Vec::new();
        self.group.set_full(log.is_full().then(|| log.allocated()));
        log.retention.follow(&self.group);
        loop {
            while let Some(work) = self.group.work() {
                if let Some(vote) = work.vote {
                    log.push(Pending::Member {
                        payload: encoded(&VoteFrame::of(vote)),
                        kind: KIND_VOTE,
                        replaces: None,
                    });
                }
                for entry in work.entries {
                    self.write(&entry, log)?;
                }
                log.push(Pending::Written(work.number));
                for entry in
                    work.safe.iter().filter(|entry| entry.kind == Kind::Turn && !entry.context.is_empty())
                {
                    let settings = String::from_utf8(entry.context.to_vec());
                    self.identity.settings = settings.map_err(|_| DurableError::Entry(entry.at.index))?;
                    self.is_amended = true;
                }
                safe.extend(work.safe);
            }
            log.append(std::iter::empty(), &mut placed)?;
            match log.take_written() {
                Some(number) => self.group.written(number),
                None => return Ok(safe),
            }
        }
    }

    fn write(&mut self, entry: &Entry, log: &mut Log) -> Result<(), DurableError> {
        let index = entry.at.index;
        if let Some((_, steps)) = self.own.pop_front_if(|(own, _)| *own == index) {
            log.push(EntryFrame::of(entry, steps.len(), &self.group).pending(true));
            steps.into_iter().for_each(|step| log.push(Pending::Step(step)));
            return Ok(());
        }
        let steps = steps_of(entry.data.clone()).ok_or(DurableError::Entry(index))?;
        log.push(EntryFrame::of(entry, steps.len(), &self.group).pending(true));
        for (number, payload) in steps.into_iter().enumerate() {
            log.push(Pending::Followed(Followed { index, number, payload }));
        }
        Ok(())
    }

    /// The settings, at first and after each change.
    pub(crate) fn take_settings(&mut self) -> Option<&str> {
        std::mem::take(&mut self.is_amended).then_some(&self.identity.settings)
    }

    /// The last step that is safe, and waits only for a synchronous standby.
    pub(crate) fn last_step_awaiting_standby(&self) -> Option<Step> {
        let safe = self.unsafe_steps.partition_point(|(index, _)| *index <= self.group.safe());
        self.unsafe_steps.get(safe.checked_sub(1)?).map(|(_, step)| *step)
    }

    /// The last step that may be confirmed, if there are more than before.
    pub(crate) fn take_safe_step(&mut self) -> Option<Step> {
        let (safe, mut latest) = (self.group.confirmable().min(self.group.last_undelayed()), None);
        while let Some((_, step)) = self.unsafe_steps.pop_front_if(|(index, _)| *index <= safe) {
            latest = Some(step);
        }
        latest
    }

    /// Whether everything that was decided here is safe.
    pub(crate) fn is_safe(&self) -> bool {
        self.unsafe_steps.is_empty()
    }

    /// The frame with the identity of this member, behind a state that holds the entries up to `at`.
    pub(crate) fn frame(&self, at: Position, before: Position) -> MemberFrame {
        let (identity, members) = (self.identity.clone(), self.group.members().clone());
        MemberFrame {
            identity,
            at,
            before,
            members,
            vote: self.group.vote(),
            past: self.group.past().clone(),
            promise_ms: self.group.vote().promise_ms,
        }
    }

    /// The frames that must stand behind a checkpoint whose state holds the entries up to `at`: recovery begins
    /// there, and must find every entry that this member has confirmed.
    pub(crate) fn behind_checkpoint(
        &mut self,
        at: Position,
        log: &Log,
    ) -> Result<Vec<Pending>, DurableError> {
        let (mut before, mut entries) = self.group.behind(at.index, log.room_for_old_entries());
        // Recovery may begin at an earlier checkpoint. It would take an entry that it does not know for a new one, which replaces
        // all later entries.
        let unknown = entries.partition_point(|entry| entry.at.index <= self.left_out.min(at.index));
        before = entries.drain(..unknown).next_back().map_or(before, |entry| entry.at);
        self.left_out = self.left_out.max(before.index);
        let frame = encoded(&self.frame(at, before));
        let mut behind = vec![Pending::Member { payload: frame, kind: KIND_MEMBER, replaces: None }];
        for entry in entries {
            let index = entry.at.index;
            let steps = steps_of(entry.data.clone()).ok_or(DurableError::Entry(index))?;
            behind.push(EntryFrame::of(&entry, steps.len(), &self.group).pending(false));
            let again = steps.into_iter().enumerate();
            behind.extend(again.map(|(number, payload)| Pending::Again(Followed { index, number, payload })));
        }
        Ok(behind)
    }

    /// A checkpoint was begun whose state is ahead of what is safe.
    pub(crate) const fn checkpoint_waits(&mut self, at: Position) {
        self.checkpoint = Some(at.index);
    }

    /// Whether all that the last checkpoint holds has become safe.
    pub(crate) fn is_checkpoint_safe(&mut self) -> bool {
        let safe = self.group.safe();
        self.checkpoint.take_if(|at| *at <= safe).is_some()
    }
}
