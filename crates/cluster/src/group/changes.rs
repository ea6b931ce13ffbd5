//! The leader's view of the other members, and its changes: who is a member, who votes, who leads next.

use super::{Group, PROMISE_MS};
use crate::fault::Unchanged;
use crate::members::{Change, MemberId, Members};
use std::collections::BTreeMap;

/// A member is up to date when it lacks no more entries than this.
const NEARLY: u64 = 64;

/// Another member, as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The last entry on its disk.
    pub has: u64,
    /// Milliseconds since its last answer to this leader, or since the election.
    pub silent_ms: u64,
    /// Whether it has answered lately.
    pub reached: bool,
    /// Whether it could elect another leader: it is a voter, and its disk says so.
    pub votes: bool,
    /// Its priority; `None` while its disk is full, and before its first answer.
    pub priority: Option<u8>,
    /// The highest level of records that it reads; `None` before its first answer.
    pub level: Option<u8>,
    /// Whether it has found that its state is not the leader's.
    pub differs: bool,
}

impl Group {
    /// Lets somebody join who is reached at this URL; a member that was there before is one no more. Gives its number.
    ///
    /// # Errors
    /// If that member still answers, or the members can't be changed now.
    pub fn admit(&mut self, address: &str) -> Result<MemberId, Unchanged> {
        let member = self.members.next();
        let before = self.members.addresses.iter().filter(|(_, at)| *at == address);
        let leaves: Vec<MemberId> = before.map(|(id, _)| *id).collect();
        for &known in &leaves {
            if self.is_reached(known) {
                return Err(Unchanged::AddressInUse(known));
            }
            self.check_leaving(known, |voter| self.is_reached(voter))?;
        }
        let joins = Some((member, address.to_owned()));
        self.change(&Change { joins, leaves, ..Change::default() })?;
        Ok(member)
    }

    /// Records another URL for a member. It joins again in the role that it has, which members of all releases understand.
    ///
    /// # Errors
    /// If there is no such member, or the members can't be changed now.
    pub fn move_member(&mut self, member: MemberId, address: &str) -> Result<(), Unchanged> {
        if !self.members.addresses.contains_key(&member) {
            return Err(Unchanged::Unknown(member));
        }
        let votes = self.members.voters.iter().copied().filter(|voter| *voter == member).collect();
        self.change(&Change { joins: Some((member, address.to_owned())), votes, ..Change::default() })
    }

    /// Ends the membership of another member. Only those voters count as answering that have answered a packet from after the time
    /// `asked`: one that has died a moment before is not among them.
    ///
    /// # Errors
    /// If the cluster would stand still without it, or the members can't be changed now.
    pub fn remove(&mut self, member: MemberId, asked: u64) -> Result<(), Unchanged> {
        let is_fresh = |voter| self.has_answered_since(voter, asked);
        self.check_leaving(member, |voter| self.is_reached(voter) && (voter == self.me || is_fresh(voter)))?;
        self.change(&Change { leaves: vec![member], ..Change::default() })
    }

    /// Whether a member has answered a packet that was sent after this time.
    pub(super) fn has_answered_since(&self, member: MemberId, time: u64) -> bool {
        self.peers.get(&member).is_some_and(|peer| peer.contact.heard > time)
    }

    /// Milliseconds since a member's last answer to this leader, or since the election.
    pub(super) fn silent_ms(&self, member: MemberId) -> u64 {
        self.now.saturating_sub(self.answers.get(&member).map_or(self.elected, |answer| answer.came))
    }

    fn check_leaving(&self, member: MemberId, answers: impl Fn(MemberId) -> bool) -> Result<(), Unchanged> {
        let others = self.members.voters.iter().filter(|voter| **voter != member);
        if member == self.me {
            Err(Unchanged::Leads(member))
        } else if !self.members.addresses.contains_key(&member) {
            Err(Unchanged::Unknown(member))
        } else if 2 * others.clone().filter(|voter| answers(**voter)).count() <= others.count() {
            Err(Unchanged::Needed(member))
        } else {
            Ok(())
        }
    }

    /// Copies at the active site that have everything vote, so many that the voters are odd: two of two would be less available than one.
    pub(super) fn promote(&mut self) {
        if !self.promoted.0.is_empty() && self.promoted.1.is_none() && !self.is_changing() {
            // A disk learns that an entry is safe only with the next entry, and these members must know at once.
            self.promoted.1 = self.propose(self.term(), bytes::Bytes::new()).ok();
        }
        let ready = self.members.learners.iter().filter(|member| self.is_up_to_date(**member));
        let ready = ready.filter(|member| self.is_at_active_site(**member));
        let mut votes: Vec<_> = ready.copied().collect();
        if (self.members.voters.len() + votes.len()).is_multiple_of(2) {
            votes.pop();
        }
        let change = Change { votes, ..Change::default() };
        // A change that is refused is tried again with the next tick.
        if !change.votes.is_empty() && self.change(&change).is_ok() {
            self.promoted = (change.votes, None);
            self.has_switched = false;
        }
    }

    /// Proposes an entry with the owner's new settings as its context. They count when it is safe.
    ///
    /// # Errors
    /// If another change is under way, or this member does not lead.
    pub fn amend(&mut self, settings: bytes::Bytes) -> Result<u64, Unchanged> {
        if !self.is_leader() || self.is_changing() {
            return Err(Unchanged::Busy);
        }
        let entry = raft::eraftpb::Entry { context: settings, ..Default::default() };
        self.amended = self.step_proposal(entry).map_err(|_| Unchanged::Busy)?;
        Ok(self.amended)
    }

    pub(super) fn change(&mut self, change: &Change) -> Result<(), Unchanged> {
        if !self.is_leader() || self.is_changing() {
            return Err(Unchanged::Busy);
        }
        let context = postcard::to_vec(change).map_err(|_| Unchanged::Busy)?;
        self.node.propose_conf_change(context, change.to_raft()).map_err(|_| Unchanged::Busy)
    }

    /// Lets another voter lead: this one, or the best one. From here on nothing is proposed, and nothing handed out.
    /// [`Self::has_handed_over`] says when the other one was told.
    ///
    /// # Errors
    /// If there is no such voter, or this member does not lead.
    pub fn hand_over(&mut self, to: Option<MemberId>) -> Result<MemberId, Unchanged> {
        let to = self.candidate(to)?;
        self.resigned = true;
        self.node.transfer_leader(to);
        Ok(to)
    }

    /// The member that [`Self::hand_over`] would choose. One that has returned during this term is preferred: a rolling restart
    /// has passed it already.
    ///
    /// # Errors
    /// As [`Self::hand_over`].
    pub fn candidate(&self, to: Option<MemberId>) -> Result<MemberId, Unchanged> {
        let voters =
            self.followers().into_iter().filter(|(id, at)| at.reached && self.members.voters.contains(id));
        let wanted = voters.filter(|(id, _)| to.is_none_or(|to| to == *id));
        let best = wanted.max_by_key(|(id, at)| {
            let has_returned =
                self.answers.get(id).is_some_and(|answer| answer.since > self.elected + PROMISE_MS);
            (
                !at.differs,
                self.is_up_to_date(*id),
                at.priority.is_some(),
                self.is_fit(*id),
                at.priority,
                has_returned,
                at.has,
            )
        });
        best.map(|(id, _)| id).ok_or(Unchanged::NoCandidate)
    }

    /// Whether another member was told to take over.
    #[must_use]
    pub const fn has_handed_over(&self) -> bool {
        self.handed_over
    }

    /// Whether the cluster depends on a member whose disk is full: for a majority, or as the last one of the standby site. That
    /// member's reserve must be kept for what consumers take.
    #[must_use]
    pub fn lacks_room(&self) -> bool {
        let has_room = |id: MemberId| !self.has_full_disk(id) && self.is_reached(id);
        let voters = &self.members.voters;
        let lacks_majority = voters.iter().any(|id| self.has_full_disk(*id))
            && 2 * voters.iter().filter(|id| has_room(**id)).count() <= voters.len();
        let lacks_standby = self.waits_for_standby()
            && self.remote().any(|id| self.has_full_disk(id))
            && !self.remote().any(has_room);
        lacks_majority || lacks_standby
    }

    /// Whether another member responds, and reports a full disk. One that is far behind gains nothing from refusing publishers.
    #[must_use]
    pub fn has_full_member(&self) -> bool {
        self.members
            .addresses
            .keys()
            .any(|id| self.has_full_disk(*id) && self.is_reached(*id) && !self.is_backfilled(*id))
    }

    /// The fewest bytes that a responding member with a full disk can still write.
    #[must_use]
    pub fn least_room(&self) -> Option<u64> {
        let members = self.members.addresses.keys().filter(|id| self.is_reached(**id));
        members.filter_map(|id| self.answers.get(id)?.room).min()
    }

    pub(super) fn has_full_disk(&self, member: MemberId) -> bool {
        self.answers.get(&member).is_some_and(|answer| answer.priority.is_none())
    }

    pub(super) fn is_reached(&self, member: MemberId) -> bool {
        member == self.me
            || self.answers.get(&member).is_some_and(|answer| self.now < answer.came + PROMISE_MS)
    }

    pub(super) fn is_up_to_date(&self, member: MemberId) -> bool {
        let has = self.matched(member);
        let keeps_up = self.health_of(member).is_none_or(|health| health.lag_ms.is_none());
        self.is_reached(member)
            && (keeps_up || has >= self.safe())
            && has > 0
            && (has + NEARLY >= self.safe() || has >= self.safe_lately.0[0])
    }

    /// The progress of each other member, if this one leads.
    #[must_use]
    pub fn followers(&self) -> BTreeMap<MemberId, Progress> {
        let others = self.node.raft.prs().iter().filter(|(id, _)| self.is_leader() && **id != self.me);
        let progress = others.map(|(&id, progress)| {
            let answer = self.answers.get(&id);
            let silent_ms = self.silent_ms(id);
            let priority = answer.and_then(|answer| answer.priority);
            let knows = !self.promoted.0.contains(&id)
                || self.promoted.1.is_some_and(|entry| progress.matched >= entry);
            let votes = knows && self.members.voters.contains(&id);
            let level = answer.map(|answer| answer.facts.level);
            let differs = answer.is_some_and(|answer| answer.facts.differs);
            let (has, reached) = (progress.matched, self.is_reached(id));
            (id, Progress { has, silent_ms, reached, votes, priority, level, differs })
        });
        progress.collect()
    }

    /// The highest level of records that all members read, if this one leads. `None` while any of them is silent, because it may come
    /// back with another program, and while the members change.
    #[must_use]
    pub fn common_level(&self) -> Option<u8> {
        if !self.is_leader() || self.is_changing() {
            return None;
        }
        let mut others = self.members.addresses.keys().filter(|member| **member != self.me);
        others.try_fold(self.level(), |level, member| {
            let answer = self.answers.get(member).filter(|_| self.is_reached(*member))?;
            Some(level.min(answer.facts.level))
        })
    }

    /// Whether a change of the members or of the settings is under way.
    #[must_use]
    pub fn is_changing(&self) -> bool {
        self.node.raft.has_pending_conf()
            || self.members.is_joint()
            || self.amended > self.node.raft.raft_log.applied
    }

    /// The members, as of the last entry that [`Group::work`] gave out as safe.
    #[must_use]
    pub const fn members(&self) -> &Members {
        &self.members
    }
}
