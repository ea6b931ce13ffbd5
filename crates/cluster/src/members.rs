//! Members of a cluster, and how they change: by entries of the log, one change at a time.

use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState};
use serde::{Deserialize, Deserializer, Serialize};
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

    /// The members after `leader` has taken over. Only these others stay, and none of them votes yet.
    #[must_use]
    pub fn after_takeover(&self, leader: MemberId, others: &BTreeMap<MemberId, String>) -> Self {
        let mut addresses = others.clone();
        addresses.extend(self.addresses.get(&leader).map(|address| (leader, address.clone())));
        let learners = addresses.keys().copied().filter(|member| *member != leader).collect();
        let next = others.keys().fold(self.next, |next, member| next.max(member.saturating_add(1)));
        Self { voters: vec![leader], learners, addresses, next, ..Self::default() }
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

    /// Whether a site switch is under way: the voters of both sites are needed until a new one leads.
    #[must_use]
    pub fn is_switching(&self) -> bool {
        self.is_joint() && !self.auto_leave
    }

    /// A voter's place in the order of elections. During a site switch the outgoing voters come last.
    pub(crate) fn rank(&self, member: MemberId) -> usize {
        let outgoing = self.outgoing.iter().filter(|voter| !self.voters.contains(voter));
        self.voters.iter().chain(outgoing).position(|voter| *voter == member).unwrap_or(0)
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
    /// Voters that only have a copy from now on. Entries from releases before 0.4 lack this.
    #[serde(deserialize_with = "if_there")]
    pub(crate) demotes: Vec<MemberId>,
}

#[expect(clippy::unnecessary_wraps, reason = "serde asks for this signature")]
fn if_there<'d, D: Deserializer<'d>>(from: D) -> Result<Vec<MemberId>, D::Error> {
    Ok(Vec::deserialize(from).unwrap_or_default())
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
        let demotes = self.demotes.iter().map(|member| single(ConfChangeType::AddLearnerNode, member));
        let changes: Vec<_> = leaves.chain(joins).chain(votes).chain(demotes).collect();
        let mut change = ConfChangeV2 { changes: changes.into(), ..ConfChangeV2::default() };
        if !self.demotes.is_empty() {
            // The leader may be among them. It must still vote while it hands over, so the next leader ends this change.
            change.set_transition(ConfChangeTransition::Explicit);
        }
        change
    }
}
