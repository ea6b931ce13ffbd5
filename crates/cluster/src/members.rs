//! Members of a cluster, and how they change: by entries of the log, one change at a time.

use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of a member, from 1. Never given to another one.
pub type MemberId = u64;

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// Those whose disks count for a majority.
    pub voters: Vec<MemberId>,
    /// Those that only have a copy.
    pub learners: Vec<MemberId>,
    /// During a change: those whose disks counted before, and still do.
    outgoing: Vec<MemberId>,
    learners_next: Vec<MemberId>,
    auto_leave: bool,
    /// The URL at which each one is reached.
    pub addresses: BTreeMap<MemberId, String>,
    /// The number of the next new member.
    next: MemberId,
}

impl Members {
    /// The first member, alone.
    #[must_use]
    pub fn founder(address: String) -> Self {
        Self { voters: vec![1], addresses: [(1, address)].into(), next: 2, ..Self::default() }
    }

    /// The number that the next new member gets.
    #[must_use]
    pub const fn next(&self) -> MemberId {
        self.next
    }

    /// Whether this number was a member's, and is no more.
    #[must_use]
    pub fn has_left(&self, member: MemberId) -> bool {
        member < self.next && !self.addresses.contains_key(&member)
    }

    pub(crate) fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    pub(crate) fn conf_state(&self) -> ConfState {
        ConfState {
            voters: self.voters.clone(),
            learners: self.learners.clone(),
            voters_outgoing: self.outgoing.clone(),
            learners_next: self.learners_next.clone(),
            auto_leave: self.auto_leave,
            ..ConfState::default()
        }
    }

    /// A change took place.
    pub(crate) fn changed(&mut self, change: &Change, state: ConfState) {
        if let Some((member, address)) = &change.joins {
            self.addresses.insert(*member, address.clone());
            self.next = self.next.max(member.saturating_add(1));
        }
        let sorted = |mut members: Vec<MemberId>| {
            members.sort_unstable();
            members
        };
        self.voters = sorted(state.voters);
        self.learners = sorted(state.learners);
        self.outgoing = sorted(state.voters_outgoing);
        self.learners_next = sorted(state.learners_next);
        self.auto_leave = state.auto_leave;
        let lists = [&self.voters, &self.learners, &self.outgoing, &self.learners_next];
        self.addresses.retain(|member, _| lists.iter().any(|list| list.contains(member)));
    }
}

/// A change of the members, as its entry holds it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Change {
    /// A new member, which has a copy and does not vote yet.
    pub(crate) joins: Option<(MemberId, String)>,
    /// Members that vote from now on.
    pub(crate) votes: Vec<MemberId>,
    /// Members that are none any more.
    pub(crate) leaves: Vec<MemberId>,
}

impl Change {
    /// The change as `raft` knows it; an empty one ends the change before.
    pub(crate) fn to_raft(&self) -> ConfChangeV2 {
        let single = |kind, member: &MemberId| {
            let mut change = ConfChangeSingle { node_id: *member, ..ConfChangeSingle::default() };
            change.set_change_type(kind);
            change
        };
        let leaves = self.leaves.iter().map(|member| single(ConfChangeType::RemoveNode, member));
        let joins = self.joins.iter().map(|(member, _)| single(ConfChangeType::AddLearnerNode, member));
        let votes = self.votes.iter().map(|member| single(ConfChangeType::AddNode, member));
        let changes: Vec<_> = leaves.chain(joins).chain(votes).collect();
        ConfChangeV2 { changes: changes.into(), ..ConfChangeV2::default() }
    }
}
