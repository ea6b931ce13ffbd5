//! The *circle* of a queue: the brokers that agree on its owners. All members must compute the same circle.
//!
//! An outdated broker, which only a relay of release 0.7 can bring into the network, may compute another circle. A key could then get
//! two owners, so this broker claims none in such a circle. It still answers the claims of others.

use super::statement::Claim;
use super::{KeySet, Statement};
use crate::{Key, Name, Network, Value};
use postroad_model::definition::topics_of_queue;
use postroad_model::id::BrokerId;
use std::collections::{BTreeMap, BTreeSet};

/// The circle of a queue and the statements of its members, at one moment.
#[derive(Debug)]
pub struct Peers {
    pub(super) own: BrokerId,
    pub(super) circle: BTreeSet<BrokerId>,
    /// The members that answer a claim only if they take part in the queue.
    pub(super) branches: BTreeSet<BrokerId>,
    /// The leaves that do not use the queue. They see no claims, and send nothing before they have asked for the owners.
    pub(super) bystanders: BTreeSet<BrokerId>,
    /// The other leaves that watch only some keys, with these. For all further keys they are bystanders.
    pub(super) watched_keys: BTreeMap<BrokerId, KeySet>,
    /// The statements of the other members. An unreadable one counts as absent.
    pub(super) statements: BTreeMap<BrokerId, Statement>,
    /// The claim that this broker has published.
    pub(super) own_claim: Option<Claim>,
    /// Whether any other broker has a statement, inside or outside the circle.
    pub(super) is_announced: bool,
    /// Whether a member behaves as a release before 0.7.
    pub(super) has_outdated_member: bool,
    /// Whether a round waits for all voters, however long they take. Network subscriptions keep their limit (NS-1).
    pub(super) awaits_voters: bool,
}

impl Peers {
    /// The members of the circle, including this broker.
    #[must_use]
    pub const fn circle(&self) -> &BTreeSet<BrokerId> {
        &self.circle
    }

    /// Whether a member behaves as a release before 0.7.
    #[must_use]
    pub const fn has_outdated_member(&self) -> bool {
        self.has_outdated_member
    }

    /// The attach time of the youngest exclusive consumer at the other members.
    #[must_use]
    pub fn latest_attach(&self) -> u64 {
        self.statements.values().map(|it| it.latest_attach).max().unwrap_or(0)
    }

    /// Whether another member claims a key.
    #[must_use]
    pub fn have_claims(&self) -> bool {
        self.statements.values().any(|it| it.claim.is_some())
    }

    /// The keys whose messages may still be returning from `relay`: those that other members claim. A broker that hangs keeps stating
    /// a claim that it has lost, so keys with an owner count only if the relay itself claims them. `own` are those owned here.
    #[must_use]
    pub fn returning_from(&self, relay: BrokerId, own: KeySet) -> KeySet {
        let open = KeySet::union(self.statements.values().map(Statement::claimed)) - own - self.owned_keys();
        open | self.statements.get(&relay).map(Statement::claimed).unwrap_or_default()
    }

    /// The keys that other members own.
    #[must_use]
    pub fn owned_keys(&self) -> KeySet {
        KeySet::union(self.statements.values().map(|it| it.owns))
    }

    /// The keys that other members own or are about to own, or whose choice waits for messages in doubt.
    #[must_use]
    pub fn keys_in_use(&self) -> KeySet {
        KeySet::union(self.statements.values().map(|it| it.owns | it.renewing | it.in_doubt | it.claimed()))
    }

    /// The keys that a member owns or is about to own, unless another one owns them too, as after a partition.
    #[must_use]
    pub fn keys_of(&self, member: BrokerId) -> KeySet {
        let rivals = self.statements.iter().filter(|(at, _)| **at != member).map(|(_, it)| it.owns);
        let keys = self.statements.get(&member).map(|it| it.owns | it.renewing | it.claimed());
        keys.unwrap_or_default() - KeySet::union(rivals)
    }

    /// Whether a leaf must watch all keys, because the queue is exclusive.
    #[must_use]
    pub fn need_all_keys(&self) -> bool {
        self.statements.values().any(|it| it.rank.is_some() || it.has_left)
    }

    /// Whether a member may be sending messages of any of these keys.
    pub(super) fn may_send(&self, member: BrokerId, keys: KeySet) -> bool {
        self.watched_keys.get(&member).is_none_or(|watched| !(*watched & keys).is_empty())
    }

    /// The longest round-trip time among those of the neighbours that claims reach.
    #[must_use]
    pub fn longest_lag(&self, lags: &[(BrokerId, u64)]) -> Option<u64> {
        let is_reached = |it: &BrokerId| self.circle.contains(it) && !self.bystanders.contains(it);
        lags.iter().filter(|(neighbour, _)| is_reached(neighbour)).map(|(_, lag)| *lag).max()
    }

    /// The other members that have kept returning messages for the broker of this name.
    #[must_use]
    pub fn returning_to(&self, name: &str) -> BTreeSet<BrokerId> {
        self.statements.iter().filter(|(_, it)| it.returning_to.contains(name)).map(|(at, _)| *at).collect()
    }

    /// A member at which messages wait for an unreachable broker.
    #[must_use]
    pub fn waiting(&self) -> Option<BrokerId> {
        self.statements.iter().find(|(_, it)| it.is_waiting).map(|(at, _)| *at)
    }

    /// Whether relayed messages are in doubt at a member.
    #[must_use]
    pub fn have_doubts(&self) -> bool {
        self.statements.values().any(|it| !it.in_doubt.is_empty())
    }

    /// A member whose returning messages delay a claim.
    #[must_use]
    pub fn returning(&self) -> Option<BrokerId> {
        self.statements.iter().find(|(_, it)| it.is_returning).map(|(at, _)| *at)
    }

    /// The shortest `order_timeout` that a member states, in milliseconds.
    #[must_use]
    pub fn order_timeout(&self) -> Option<u64> {
        self.statements.values().filter_map(|it| it.order_timeout).min()
    }

    /// The names of all unreachable entry brokers to which members return messages.
    pub fn absent_homes(&self) -> impl Iterator<Item = &str> {
        self.statements.values().flat_map(|it| &it.returning_to).map(String::as_str)
    }
}

impl Network {
    /// The brokers that agree on the owners of a queue, including this one.
    pub fn owner_circle(&mut self, queue: &Name) -> BTreeSet<BrokerId> {
        let others = self.of_others(&Key::Capabilities).map(|(broker, _)| broker);
        let members: BTreeSet<BrokerId> = others.chain([self.own]).collect();
        self.circle(&Key::Queue(queue.clone()), |broker| members.contains(&broker))
    }

    /// Reads the circle of a queue and the statements of its members, for a review.
    pub fn peers(&mut self, queue: &Name) -> Peers {
        let circle = self.owner_circle(queue);
        let key = Key::Owner(queue.clone());
        let of_members = self.of_others(&key).filter_map(|(broker, value)| match value {
            Value::Owner(it) if circle.contains(&broker) => Some((broker, Statement::clone(it))),
            _ => None,
        });
        let mut statements: BTreeMap<_, _> = of_members.collect();
        let has_outdated_member = circle.iter().any(|it| self.is_outdated(*it));
        let branches = circle.iter().copied().filter(|it| self.ways.graph.is_branch(*it)).collect();
        let watch = Key::Watch(queue.clone());
        let stands_by =
            |it: &BrokerId| self.ways.graph.is_leaf(*it) && self.wide.entries.get(*it, &watch).is_none();
        let bystanders = circle.iter().copied().filter(|it| stands_by(it)).collect();
        let is_announced = self.is_wanted(&key);
        let keys_of = |broker| self.wide.entries.watch(broker, queue)?.keys;
        let others = circle.iter().copied().filter(|it| *it != self.own);
        let watched_keys = others.filter_map(|it| Some((it, keys_of(it)?))).collect();
        if let Some(leaf) = &self.leaf {
            // A view may still name owners that have changed without this leaf's answer.
            let current = keys_of(self.own).unwrap_or_else(KeySet::all) - leaf.awaited_keys(queue);
            statements.values_mut().for_each(|it| it.owns = it.owns & current);
        }
        let own = self.own;
        let own_claim = match self.wide.entries.get(own, &key) {
            Some(Value::Owner(it)) => it.claim,
            _ => None,
        };
        Peers {
            awaits_voters: topics_of_queue(queue).is_none(),
            own,
            circle,
            branches,
            bystanders,
            watched_keys,
            statements,
            own_claim,
            is_announced,
            has_outdated_member,
        }
    }
}
