//! A broker's statement about the keys of a queue. It is an entry of the network table, which repeats it until all brokers have it.
//!
//! The names of the fields are part of the wire format.

use super::KeySet;
use crate::{Key, Name, Network, Value};
use postroad_model::id::BrokerId;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The keys that a broker owns and claims, and its answers to the claims of others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Statement {
    /// The rank of its first consumer, if the queue is exclusive there.
    pub(super) rank: Option<Rank>,
    /// The attach time of its youngest exclusive consumer. Later consumers get a higher one, at any broker.
    pub(super) latest_attach: u64,
    /// Its last consumer was exclusive, and has just left. Its demand lingers, and must draw no messages.
    pub(super) has_left: bool,
    /// Messages of other brokers wait there without a consumer.
    pub(super) has_leftovers: bool,
    /// Its queue has the setting `exclusive`. This is stated while another broker has consumers, or any has leftovers.
    pub(super) is_defined_exclusive: bool,
    pub(super) owns: KeySet,
    /// It knows of no consumer elsewhere, and so owns all groups, whether they are in use or not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_sole: bool,
    pub(super) claim: Option<Claim>,
    /// The claimed keys for which all voters have answered an earlier round, and so have stopped sending.
    #[serde(skip_serializing_if = "KeySet::is_empty")]
    pub(super) winnable: KeySet,
    /// Groups that it asks other brokers to claim.
    pub(super) offers: Vec<(BrokerId, KeySet)>,
    pub(super) answers: Vec<Answer>,
    /// The branches that must answer the current claims, too. It answers for all other branches among its neighbours.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) branches: BTreeSet<BrokerId>,
    /// Keys whose route from here has changed. Their owner is asked to claim them again, which sends their messages home.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) recall: Option<Claim>,
    /// Keys that it has released for a recall. No other broker claims them.
    #[serde(skip_serializing_if = "KeySet::is_empty")]
    pub(super) renewing: KeySet,
    /// Keys of which it has relayed messages that are in doubt. These can't go home, so nobody claims the keys.
    #[serde(skip_serializing_if = "KeySet::is_empty")]
    pub(super) in_doubt: KeySet,
    /// The entry brokers, by name, for which it has kept returning messages while they were unreachable.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) returning_to: BTreeSet<String>,
    /// Messages are on their way home from there, so no round times out.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_returning: bool,
    /// The round-trip time of its slowest link in seconds, rounded up. It is stated for a slow link while another broker claims keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lag: Option<u64>,
    /// Messages wait there for an unreachable broker.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_waiting: bool,
    /// The queue's `order_timeout` in milliseconds, for transit queues. It is stated while another broker waits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) order_timeout: Option<u64>,
}

impl Statement {
    /// Whether its broker has keys, consumers or messages that matter to a claim.
    pub(super) fn takes_part(&self) -> bool {
        self.rank.is_some()
            || self.has_left
            || self.has_leftovers
            || self.claim.is_some()
            || self.recall.is_some()
            || !self.offers.is_empty()
            || !self.returning_to.is_empty()
            || !(self.owns | self.renewing | self.in_doubt).is_empty()
    }

    /// The keys that it keeps when it learns of other consumers.
    pub(super) fn firmly_owned(&self) -> KeySet {
        if self.is_sole { KeySet::default() } else { self.owns }
    }

    pub(super) fn claimed(&self) -> KeySet {
        self.claim.map_or_else(KeySet::default, |claim| claim.keys)
    }

    pub(super) fn answer_to(&self, claimant: BrokerId, round: Round) -> Option<Answer> {
        self.answers.iter().find(|answer| answer.to == claimant && answer.round == round).copied()
    }

    pub(super) fn offered_to(&self, broker: BrokerId) -> KeySet {
        KeySet::union(self.offers.iter().filter(|(to, _)| *to == broker).map(|(_, keys)| *keys))
    }

    /// The parts of a queue's statements that concern a leaf which only sends messages of these keys.
    pub(crate) fn narrow_all(
        statements: Vec<(BrokerId, Self)>,
        keys: KeySet,
    ) -> impl Iterator<Item = (BrokerId, Self)> {
        let claiming = statements.iter().filter(|(_, it)| !(it.claimed() & keys).is_empty());
        let claimants: BTreeSet<BrokerId> = claiming.map(|(broker, _)| *broker).collect();
        statements.into_iter().filter_map(move |(broker, mut whole)| {
            whole.answers.retain(|answer| claimants.contains(&answer.to));
            let claim = whole.claim.map(|claim| Claim { keys: claim.keys & keys, ..claim });
            let part = Self {
                owns: whole.owns & keys,
                renewing: whole.renewing & keys,
                in_doubt: whole.in_doubt & keys,
                claim: claim.filter(|claim| !claim.keys.is_empty()),
                // These are addressed to relays, and to brokers with consumers.
                winnable: KeySet::default(),
                has_leftovers: false,
                offers: Vec::new(),
                branches: BTreeSet::new(),
                recall: None,
                is_returning: false,
                lag: None,
                ..whole
            };
            (part != Self::default()).then_some((broker, part))
        })
    }

    /// The part that stays valid while its broker is unreachable.
    pub(super) fn while_unreachable(&self) -> Self {
        Self {
            rank: if (self.owns | self.renewing).is_empty() { None } else { self.rank },
            latest_attach: self.latest_attach,
            owns: self.owns | self.renewing,
            in_doubt: self.in_doubt,
            is_defined_exclusive: self.is_defined_exclusive,
            ..Self::default()
        }
    }
}

/// The position of a consumer among those of an exclusive queue (QU-3, OW-6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rank {
    asked: bool,
    priority: i32,
    since: u64,
}

impl Rank {
    /// Ranks a consumer. One that has `asked` to be exclusive comes first, then the highest priority, then the earliest attach.
    #[must_use]
    pub const fn new(asked: bool, priority: i32, since: u64) -> Self {
        Self { asked, priority, since }
    }

    /// The sort key. The lowest is served.
    pub(super) const fn order(self) -> (Reverse<(bool, i32)>, u64) {
        (Reverse((self.asked, self.priority)), self.since)
    }
}

/// The claimant's incarnation, and a number that rises within it.
pub(super) type Round = (u64, u64);

/// A request to the members of the circle for the ownership of keys. One without keys only asks for their current statements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    pub(super) round: Round,
    pub(super) keys: KeySet,
}

/// Consent to a claim: the broker knows of no owner, and has sent all messages of these keys home.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) to: BrokerId,
    pub(super) round: Round,
    /// The number of the queue's messages that it has sent or relayed home so far.
    pub(super) moves: u64,
}

impl Network {
    /// Publishes this broker's statement about a queue, or withdraws it.
    pub fn publish_statement(&mut self, queue: Name, statement: Option<&Statement>, now: u64) {
        self.set(Key::Owner(queue), statement.cloned().map(Value::from), now);
    }
}
