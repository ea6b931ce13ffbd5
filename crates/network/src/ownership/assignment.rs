//! The interface to dispatch: the current owners of a queue's keys, and the keys that need one.

use super::KeySet;
use postroad_model::id::BrokerId;
use std::collections::{BTreeMap, BTreeSet};

/// The owners of the keys of one queue, as this broker knows them.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    pub(super) circle: BTreeSet<BrokerId>,
    pub(super) is_exclusive: bool,
    pub(super) inherits_exclusive: bool,
    pub(super) own: KeySet,
    /// The other brokers that own at least one key.
    pub(super) others: Vec<(BrokerId, KeySet)>,
    pub(super) awaited: KeySet,
    pub(super) ungrouped: Option<u16>,
    pub(super) has_sole_owner: bool,
}

impl Assignment {
    /// Whether a broker shares the queue.
    #[must_use]
    pub fn is_member(&self, broker: BrokerId) -> bool {
        self.circle.contains(&broker)
    }

    /// The brokers that share the queue.
    #[must_use]
    pub const fn circle(&self) -> &BTreeSet<BrokerId> {
        &self.circle
    }

    /// Whether a member has an exclusive consumer, or had one a moment ago.
    #[inline]
    #[must_use]
    pub const fn is_exclusive(&self) -> bool {
        self.is_exclusive
    }

    /// Whether the queue is auto-created here, and has the setting `exclusive` at another member.
    #[inline]
    #[must_use]
    pub const fn inherits_exclusive(&self) -> bool {
        self.inherits_exclusive
    }

    /// The keys that this broker owns.
    #[inline]
    #[must_use]
    pub const fn own(&self) -> &KeySet {
        &self.own
    }

    /// The other broker that owns a key.
    #[inline]
    #[must_use]
    pub fn remote_owner(&self, key: u16) -> Option<BrokerId> {
        self.others.iter().find(|(_, keys)| keys.has(key)).map(|(broker, _)| *broker)
    }

    /// The other brokers that own keys, with these.
    pub fn remote_owners(&self) -> impl Iterator<Item = (BrokerId, KeySet)> {
        self.others.iter().copied()
    }

    /// The number of groups' keys that another broker owns.
    #[must_use]
    pub fn key_count(&self, broker: BrokerId) -> usize {
        let owned = self.others.iter().find(|(other, _)| *other == broker);
        owned.map_or(0, |(_, keys)| (0..super::WHOLE_QUEUE).filter(|key| keys.has(*key)).count())
    }

    /// The keys that other brokers own.
    #[must_use]
    pub fn remote_keys(&self) -> KeySet {
        KeySet::union(self.others.iter().map(|(_, keys)| *keys))
    }

    /// Whether all later messages wait behind one of this group while it has no owner. They do if one broker has all consumers,
    /// unless messages in doubt delay the choice.
    #[must_use]
    pub const fn is_awaited(&self, key: u16) -> bool {
        self.awaited.has(key)
    }

    /// The key with which messages without a group wait and go home, while all groups of the only consumers' broker are recalled.
    /// They would otherwise overtake the groups' messages that return.
    #[inline]
    #[must_use]
    pub const fn key_of_ungrouped(&self) -> Option<u16> {
        self.ungrouped
    }

    /// Whether another broker owns all groups. It releases the unused ones when it learns of a second broker's consumers.
    #[inline]
    #[must_use]
    pub const fn has_sole_owner(&self) -> bool {
        self.has_sole_owner
    }

    /// Whether another broker owns any key.
    #[inline]
    #[must_use]
    pub const fn has_remote_owners(&self) -> bool {
        !self.others.is_empty()
    }
}

/// Keys without an owner for which messages wait. Dispatch collects them for the next review.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Wishes {
    /// Keys that a local consumer would take.
    pub(super) here: KeySet,
    /// Keys that other brokers are asked to claim.
    pub(super) elsewhere: BTreeMap<BrokerId, KeySet>,
    /// Own keys among those, which the next review releases.
    pub(super) handed_over: KeySet,
    pub(super) are_new: bool,
}

impl Wishes {
    /// Asks for a key on behalf of a local consumer.
    #[inline]
    pub fn want(&mut self, key: u16) {
        self.are_new |= self.here.insert(key);
    }

    /// Asks another broker to claim a key.
    pub fn offer(&mut self, key: u16, to: BrokerId) {
        self.elsewhere.entry(to).or_default().insert(key);
        self.are_new = true;
    }

    /// Releases an own key that has no consumer here, and asks another broker to claim it.
    pub fn hand_over(&mut self, key: u16, to: BrokerId) {
        self.handed_over.insert(key);
        self.offer(key, to);
    }

    /// Whether a key is wanted or offered.
    #[inline]
    #[must_use]
    pub fn contains(&self, key: u16) -> bool {
        self.here.has(key) || self.elsewhere.values().any(|keys| keys.has(key))
    }

    /// The keys that are wanted or offered.
    #[must_use]
    pub fn keys(&self) -> KeySet {
        self.here | KeySet::union(self.elsewhere.values().copied())
    }

    /// Whether a wish was added since the last review.
    #[inline]
    #[must_use]
    pub const fn are_new(&self) -> bool {
        self.are_new
    }
}
