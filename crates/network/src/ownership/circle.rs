//! The *circle* of a queue: the brokers that agree on its owners. All members must compute the same circle.
//!
//! A broker at compatibility 0.2 picks its consumers locally, and stays outside like one of release 0.2. Release 0.3 can't tell that,
//! and waits for its answers. So in a circle with a broker of 0.3 it is a passive member: it answers claims and accepts offered
//! groups, and forwards nothing that has no owner yet. Its own consumers ignore the owners.

use super::statement::Claim;
use super::{KeySet, Statement};
use crate::{Capabilities, Feature, Key, Name, Network, Value};
use postroad_model::compatibility::{Behaviour, Compatibility};
use postroad_model::definition::topics_of_queue;
use postroad_model::id::BrokerId;
use std::collections::{BTreeMap, BTreeSet};

/// The way in which a broker picks consumers. It announces this in its entry [`Key::Capabilities`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It serves its own consumers, whoever owns a key.
    Local,
    /// It follows the owners.
    Network,
    /// Release 0.3 announces no mode, and reads none.
    Unannounced,
}

impl Mode {
    /// The mode of a broker with this setting.
    #[must_use]
    pub fn of(compatibility: Compatibility) -> Self {
        if compatibility.has(Behaviour::NetworkOwners) { Self::Network } else { Self::Local }
    }
}

/// Whether this broker picks the consumers of a queue by itself. Network subscriptions need an owner at every compatibility.
#[inline]
#[must_use]
pub fn is_local(compatibility: Compatibility, queue: &str) -> bool {
    !compatibility.has(Behaviour::NetworkOwners) && topics_of_queue(queue).is_none()
}

/// The circle of a queue and the statements of its members, at one moment.
#[derive(Debug)]
pub struct Peers {
    pub(super) own: BrokerId,
    pub(super) circle: BTreeSet<BrokerId>,
    /// The members that answer a claim only if they take part in the queue. It is empty in a circle with release 0.3, which
    /// neither names its branches nor does without their answers.
    pub(super) branches: BTreeSet<BrokerId>,
    /// The leaves that do not use the queue. They see no claims, and send nothing before they have asked for the owners.
    pub(super) bystanders: BTreeSet<BrokerId>,
    /// The other leaves that watch only some keys, with these. For all further keys they are bystanders.
    pub(super) watched_keys: BTreeMap<BrokerId, KeySet>,
    /// The members that run release 0.3, and ignore recalls.
    pub(super) earlier: BTreeSet<BrokerId>,
    /// The statements of the other members. An unreadable one counts as absent.
    pub(super) statements: BTreeMap<BrokerId, Statement>,
    /// The claim that this broker has published.
    pub(super) own_claim: Option<Claim>,
    /// Whether any other broker has a statement, inside or outside the circle.
    pub(super) is_announced: bool,
    /// Whether this broker asks for nothing on behalf of its consumers.
    pub(super) is_passive: bool,
    /// Whether a round waits for all voters, however long they take. Network subscriptions keep their limit (NS-1).
    pub(super) awaits_voters: bool,
}

impl Peers {
    /// The members of the circle, including this broker.
    #[must_use]
    pub const fn circle(&self) -> &BTreeSet<BrokerId> {
        &self.circle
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

    /// Whether a leaf must watch all keys: the queue is exclusive, or release 0.3 waits for its answer to each claim.
    #[must_use]
    pub fn need_all_keys(&self) -> bool {
        !self.earlier.is_empty() || self.statements.values().any(|it| it.rank.is_some() || it.has_left)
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
    pub fn owner_circle(&mut self, queue: &Name, compatibility: Compatibility) -> BTreeSet<BrokerId> {
        let announced = self.of_others(&Key::Capabilities).filter_map(|(broker, value)| match value {
            Value::Capabilities(it) => Some((broker, it.mode)),
            _ => None,
        });
        let mut modes: BTreeMap<BrokerId, Mode> = announced.collect();
        let own_mode = if is_local(compatibility, queue) { Mode::Local } else { Mode::Network };
        modes.insert(self.own, own_mode);
        let key = Key::Queue(queue.clone());
        let all = self.circle(&key, |broker| modes.contains_key(&broker));
        let has = |mode| all.iter().any(|broker| modes.get(broker) == Some(&mode));
        if !has(Mode::Local) || has(Mode::Unannounced) || topics_of_queue(queue).is_some() {
            return all;
        }
        self.circle(&key, |broker| modes.get(&broker) == Some(&Mode::Network))
    }

    /// Reads the circle of a queue and the statements of its members, for a review.
    pub fn peers(&mut self, queue: &Name, compatibility: Compatibility) -> Peers {
        let circle = self.owner_circle(queue, compatibility);
        let key = Key::Owner(queue.clone());
        let of_members = self.of_others(&key).filter_map(|(broker, value)| match value {
            Value::Owner(it) if circle.contains(&broker) => Some((broker, Statement::clone(it))),
            _ => None,
        });
        let mut statements: BTreeMap<_, _> = of_members.collect();
        let is_passive = is_local(compatibility, queue);
        let earlier: BTreeSet<_> = circle.iter().copied().filter(|it| !self.follows_recalls(*it)).collect();
        let is_mixed = !earlier.is_empty();
        let branches =
            circle.iter().copied().filter(|it| !is_mixed && self.ways.graph.is_branch(*it)).collect();
        let watch = Key::Watch(queue.clone());
        let stands_by =
            |it: &BrokerId| self.ways.graph.is_leaf(*it) && self.wide.entries.get(*it, &watch).is_none();
        let bystanders = circle.iter().copied().filter(|it| !is_mixed && stands_by(it)).collect();
        let is_announced = self.is_wanted(&key);
        let keys_of = |broker| self.wide.entries.watch(broker, queue)?.keys;
        let others = circle.iter().copied().filter(|it| !is_mixed && *it != self.own);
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
        let is_patient =
            |it: &BrokerId| *it == own || self.is_other_leaf(*it) || self.has_feature(*it, Feature::Order);
        let awaits_voters = compatibility.has(Behaviour::OrderWithoutClocks)
            && topics_of_queue(queue).is_none()
            && circle.iter().all(is_patient);
        Peers {
            awaits_voters,
            own,
            circle,
            branches,
            bystanders,
            watched_keys,
            earlier,
            statements,
            own_claim,
            is_announced,
            is_passive,
        }
    }

    /// Whether a broker runs release 0.4 or later. Such an owner claims its keys again when another broker recalls them.
    #[must_use]
    pub fn follows_recalls(&self, broker: BrokerId) -> bool {
        broker == self.own || self.wide.entries.capabilities(broker).is_some_and(Capabilities::are_announced)
    }
}
