//! The stamp by which a broker detects that an earlier publication is missing (docs/adr/0016-publication-order.md).
//!
//! Each entry has a tag of 4 bytes, a digest of 4 bytes and a number. The head comes first, and one entry for each filter follows.
//! Numbers are distances from the event id of the publication's origin. So consecutive publications have equal stamps, which links
//! omit and pages store once.

use super::{Entry, Provenance};
use crate::id::{BrokerId, Origin, StoreUid, hash_of};

type Tag = [u8; 4];

/// The entry broker and the sequence number.
const HEAD: Tag = *b"\xf9seq";
/// A filter without a predecessor.
const FIRST: Tag = *b"\xf9pr0";
/// A filter whose predecessor the entry broker has forgotten.
const UNKNOWN: Tag = *b"\xf9pr?";
/// A filter whose predecessor has the publication's own origin store.
const SAME_STORE: Tag = *b"\xf9pr=";
/// A filter whose predecessor has the origin store in the entry before. Its bits are inverted, because it was not passed.
const OTHER_STORE: Tag = *b"\xf9pr<";
/// The broker that this copy is for, if its channel of that topic takes publications.
const FOR_CHANNEL: Tag = *b"\xf9chn";
/// The digest with that tag which stands for no broker: the topic's channel is routed where the publication began.
const NO_PEER: Digest = Digest([0; 4]);
/// The hub to which a leaf sends this copy, and that hub's count of closed channels. Its number is no distance.
const FROM_LEAF: Tag = *b"\xf9lef";
/// The same if the topic's channel is routed at the leaf.
const FROM_ROUTING_LEAF: Tag = *b"\xf9ler";
/// The entry broker and the sequence number of a barrier, which is no part of a stamp. Its number is no distance.
const BARRIER: Tag = *b"\xf9bar";
/// The same for a leaf's join to its hub.
const LEAF_BARRIER: Tag = *b"\xf9bal";
/// The same for a leaf's join beyond its hubs, with the first 4 bytes of its id in place of the digest. An entry with the rest follows.
const FAR_BARRIER: Tag = *b"\xf9baf";
const REST_OF_ID: Tag = *b"\xf9bai";
/// The entries of a stamp that count towards [`super::MAX_STORES`]. A longer one gets the protection of subscription markers.
const SHORT: usize = 3;

/// A short name for an entry broker or a filter. A collision can delay publications, or cost their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Digest([u8; 4]);

impl Digest {
    /// The digest of a filter's name in the network.
    #[must_use]
    pub fn of_filter(filter: &str) -> Self {
        let hash = hash_of(&["filter", filter]).0;
        Self(std::array::from_fn(|at| hash[at]))
    }

    /// The digest of a broker's id.
    #[must_use]
    pub fn of_broker(broker: BrokerId) -> Self {
        let (halves, _) = broker.0.as_chunks();
        let hash = halves.iter().fold(0, |hash, half| crate::hash::mix(hash ^ u64::from_be_bytes(*half)));
        Self(std::array::from_fn(|at| hash.to_be_bytes()[at]))
    }
}

impl std::fmt::Display for Digest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

/// The publication that the same source sent last to a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Previous {
    /// There is none, or every receiver has confirmed it.
    None,
    /// The entry broker has restarted since.
    Unknown,
    /// The one with this origin.
    Publication(Origin),
}

/// The place of a publication among those of its entry broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrderStamp {
    /// The entry broker.
    pub entry: Digest,
    /// Rises with each publication there, with gaps.
    pub sequence: u64,
}

/// The stamp of a leaf: its knowledge of the modes of channels when it queued a publication for a hub.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeafStamp {
    /// That hub.
    pub hub: Digest,
    /// How often a channel had left the topic mode, by that hub's count. `None` if another hub has told the leaf of later closings, and does not want the topic.
    pub closings: Option<u64>,
    /// Whether a join or an interest setting at the leaf routed the topic's channel.
    pub is_routed: bool,
}

/// The copy that a join makes of an event must not overtake the publications below a sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Barrier {
    /// The broker that has numbered them.
    pub entry: Digest,
    /// The first number that need not arrive before the copy.
    pub sequence: u64,
    /// The role of that broker.
    pub kind: BarrierKind,
}

/// The role of the broker that has set a [`Barrier`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BarrierKind {
    /// An entry broker.
    EntryBroker,
    /// A leaf whose join leads to one of its hubs, where the barrier ends.
    LeafToHub,
    /// A leaf whose join leads further. Other leaves need its id, because they can't look up its digest.
    LeafBeyondHub(BrokerId),
}

fn encode(tag: Tag, digest: Digest, number: u64) -> Entry {
    let parts = [tag, digest.0].map(u32::from_be_bytes).map(u128::from);
    (parts[0] << 96 | parts[1] << 64 | u128::from(number)).to_be_bytes()
}

fn decode(entry: &Entry) -> (Tag, Digest, u64) {
    let number = u64::from_be_bytes(std::array::from_fn(|at| entry[8 + at]));
    (std::array::from_fn(|at| entry[at]), Digest(std::array::from_fn(|at| entry[4 + at])), number)
}

/// Whether an entry has one of the tags.
#[inline]
pub(super) fn is_tagged(entry: &Entry) -> bool {
    is_of_stamp(entry) || is_barrier(entry)
}

#[inline]
fn is_barrier(entry: &Entry) -> bool {
    entry[0] == BARRIER[0] && matches!(decode(entry).0, BARRIER | LEAF_BARRIER | FAR_BARRIER | REST_OF_ID)
}

#[inline]
fn is_of_stamp(entry: &Entry) -> bool {
    entry[0] == HEAD[0]
        && matches!(
            decode(entry).0,
            HEAD | FIRST | UNKNOWN | SAME_STORE | OTHER_STORE | FOR_CHANNEL | FROM_LEAF | FROM_ROUTING_LEAF
        )
}

/// The order of publications.
impl Provenance {
    /// The stamp of a publication with the origin `own`, if its entry broker keeps it for durable subscribers.
    #[must_use]
    #[inline]
    pub fn order_stamp(&self, own: Origin) -> Option<OrderStamp> {
        let (_, entry, distance) = decode(self.0.iter().find(|entry| entry.starts_with(&HEAD))?);
        Some(OrderStamp { entry, sequence: own.event.wrapping_add(distance) })
    }

    /// The stamp's filters with their predecessors.
    pub fn predecessors(&self, own: Origin) -> impl Iterator<Item = (Digest, Previous)> {
        self.0.windows(2).filter_map(move |pair| {
            let (tag, filter, event) = decode(&pair[1]);
            let previous = match tag {
                FIRST => Previous::None,
                UNKNOWN => Previous::Unknown,
                SAME_STORE => Previous::Publication(Origin { event: own.event.wrapping_sub(event), ..own }),
                OTHER_STORE => {
                    Previous::Publication(Origin { store: StoreUid(pair[0].map(|byte| !byte)), event })
                }
                _ => return None,
            };
            Some((filter, previous))
        })
    }

    /// Replaces the stamp.
    pub fn set_order_stamp(&mut self, stamp: OrderStamp, own: Origin, predecessors: &[(Digest, Previous)]) {
        self.remove_order_stamp();
        let (is_protected, others) = (self.subscription_markers_len() > 0, self.0.len());
        self.0.push(encode(HEAD, stamp.entry, stamp.sequence.wrapping_sub(own.event)));
        for &(filter, previous) in predecessors {
            let (tag, event) = match previous {
                Previous::None => (FIRST, 0),
                Previous::Unknown => (UNKNOWN, 0),
                Previous::Publication(origin) if origin.store == own.store => {
                    (SAME_STORE, own.event.wrapping_sub(origin.event))
                }
                Previous::Publication(origin) => {
                    self.0.push(origin.store.0.map(|byte| !byte));
                    (OTHER_STORE, origin.event)
                }
            };
            self.0.push(encode(tag, filter, event));
        }
        if self.0.len() - others > SHORT && !is_protected {
            self.0.push(super::markers::END_OF_SUBSCRIPTIONS);
        }
        self.0.rotate_left(others);
    }

    /// Adds to the stamp that this copy is for a broker whose channel of that topic takes publications.
    pub fn set_for_channel(&mut self, broker: BrokerId) {
        let at = self.0.iter().position(|entry| entry.starts_with(&HEAD)).map_or(0, |head| head + 1);
        self.0.insert(at, encode(FOR_CHANNEL, Digest::of_broker(broker), 0));
    }

    /// Whether the stamp says so of this broker.
    #[must_use]
    #[inline]
    pub fn is_for_channel(&self, broker: BrokerId) -> bool {
        let mut marks = self.0.iter().filter(|entry| entry.starts_with(&FOR_CHANNEL));
        marks.any(|entry| decode(entry).1 == Digest::of_broker(broker))
    }

    /// Adds to the stamp that a join or an interest setting routed the topic's channel where the publication began.
    pub fn set_routed(&mut self) {
        let at = self.0.iter().position(|entry| entry.starts_with(&HEAD)).map_or(0, |head| head + 1);
        self.0.insert(at, encode(FOR_CHANNEL, NO_PEER, 0));
    }

    /// Whether the stamp of an entry broker or of a leaf says so.
    #[must_use]
    #[inline]
    pub fn is_routed(&self) -> bool {
        self.0
            .iter()
            .any(|entry| *entry == encode(FOR_CHANNEL, NO_PEER, 0) || entry.starts_with(&FROM_ROUTING_LEAF))
    }

    /// Replaces the stamp with that of a leaf.
    pub fn set_leaf_stamp(&mut self, LeafStamp { hub, closings, is_routed }: LeafStamp) {
        self.remove_order_stamp();
        let tag = if is_routed { FROM_ROUTING_LEAF } else { FROM_LEAF };
        self.0.insert(0, encode(tag, hub, closings.unwrap_or(u64::MAX)));
    }

    /// The stamp of a leaf.
    #[must_use]
    #[inline]
    pub fn leaf_stamp(&self) -> Option<LeafStamp> {
        let is_of_leaf =
            |entry: &&Entry| entry.starts_with(&FROM_LEAF) || entry.starts_with(&FROM_ROUTING_LEAF);
        let (tag, hub, closings) = decode(self.0.iter().find(is_of_leaf)?);
        Some(LeafStamp {
            hub,
            closings: (closings != u64::MAX).then_some(closings),
            is_routed: tag == FROM_ROUTING_LEAF,
        })
    }

    /// The barrier of a join's copy.
    #[must_use]
    #[inline]
    pub fn barrier(&self) -> Option<Barrier> {
        let at = self.0.iter().position(is_barrier)?;
        let (tag, digest, sequence) = decode(&self.0[at]);
        let (entry, kind) = match tag {
            BARRIER => (digest, BarrierKind::EntryBroker),
            LEAF_BARRIER => (digest, BarrierKind::LeafToHub),
            FAR_BARRIER => {
                let mut id = *self.0.get(at + 1).filter(|rest| rest.starts_with(&REST_OF_ID))?;
                id[..4].copy_from_slice(&digest.0);
                (Digest::of_broker(BrokerId(id)), BarrierKind::LeafBeyondHub(BrokerId(id)))
            }
            _ => return None,
        };
        Some(Barrier { entry, sequence, kind })
    }

    /// Replaces or removes the barrier. It stands before the last store, which must stay last.
    #[inline]
    pub fn set_barrier(&mut self, barrier: Option<Barrier>) {
        self.0.retain(|entry| !is_barrier(entry));
        let Some(Barrier { entry, sequence, kind }) = barrier else { return };
        let at = self.0.len().saturating_sub(1);
        match kind {
            BarrierKind::EntryBroker => self.0.insert(at, encode(BARRIER, entry, sequence)),
            BarrierKind::LeafToHub => self.0.insert(at, encode(LEAF_BARRIER, entry, sequence)),
            BarrierKind::LeafBeyondHub(BrokerId(mut id)) => {
                let start = Digest(std::array::from_fn(|at| id[at]));
                id[..4].copy_from_slice(&REST_OF_ID);
                self.0.insert(at, id);
                self.0.insert(at, encode(FAR_BARRIER, start, sequence));
            }
        }
    }

    /// Removes the stamp, if there is one.
    #[inline]
    pub fn remove_order_stamp(&mut self) {
        while let Some(at) = self.0.iter().rposition(is_of_stamp) {
            let first = if self.0[at].starts_with(&OTHER_STORE) { at.saturating_sub(1) } else { at };
            self.0.drain(first..=at);
            if first == 0 && self.0.first() == Some(&super::markers::END_OF_SUBSCRIPTIONS) {
                // It protected only the stamp.
                self.0.remove(0);
            }
        }
    }
}
