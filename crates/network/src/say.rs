//! The messages that neighbours exchange on the control link.

use crate::entry::{Key, Reach, Value};
use postroad_model::id::BrokerId;

/// A message on the control link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Control {
    /// A message about the table, for [`Network::hear`](crate::Network::hear).
    Table(Say),
    /// A question to the neighbour itself, such as an address to explain (EXP-3).
    Ask {
        /// The answer repeats this number.
        number: u64,
        /// The question. This crate does not interpret it.
        text: String,
    },
    /// The answer.
    Answer {
        /// The number of the question.
        number: u64,
        /// The answer.
        text: String,
    },
    /// A roster, or a question or receipt about publications that are kept for a broker.
    Keeping {
        /// The message. This crate does not interpret it.
        text: String,
    },
}

/// A message about one of the two tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Say {
    /// A checksum of all versions that the sender has. A neighbour with another checksum answers with `Versions`.
    Sum {
        /// Which table.
        reach: Reach,
        /// The sum.
        sum: u64,
    },
    /// The version that the sender has of each broker. The neighbour sends what is newer.
    Versions {
        /// Which table.
        reach: Reach,
        /// Whether the list is complete. If not, it is a question about these brokers alone.
        all: bool,
        /// The versions.
        known: Vec<(BrokerId, Version)>,
    },
    /// Entries of one broker.
    Changes {
        /// Which table.
        reach: Reach,
        /// The changes.
        changes: Changes,
    },
    /// A leaf asks its hub for a view.
    Holds(Holds),
    /// A hub changes the view of its leaf.
    View(View),
}

/// The view that a leaf holds of a hub. The hub sends the differences, now and after each change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holds {
    /// A number above 0, which the hub repeats.
    pub request: u64,
    /// The version of the leaf's own entries. The hub waits until it has them.
    pub version: Version,
    /// The digest of each entry in the view.
    pub digests: Vec<u64>,
}

/// A piece of an update of a view. The update takes effect with its last piece.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The number of the leaf's request. 0: the hub has none, and asks for one.
    pub request: u64,
    /// The digests of entries that leave the view.
    pub removed: Vec<u64>,
    /// The brokers whose entries have changed.
    pub parts: Vec<Part>,
    /// In the last piece: the sum of all digests in the view. The further fields count only there.
    pub sum: Option<u64>,
    /// The version of the leaf's entries for which the view was selected.
    pub seen: Version,
    /// See [`Summary::is_whole`](crate::Summary::is_whole).
    pub is_whole: bool,
    /// The number of the hub's leaves.
    pub leaves: u32,
    /// See [`Summary::closings`](crate::Summary::closings).
    pub closings: Option<u64>,
}

/// The new entries of one broker in a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The broker that published them.
    pub broker: BrokerId,
    /// The hub's knowledge of it.
    pub origin: Origin,
    /// Digest, key and value.
    pub entries: Vec<(u64, Key, Option<Value>)>,
}

/// A broker as a hub knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Its name.
    pub name: String,
    /// The version of its entries at the hub.
    pub version: Version,
    /// Whether no links connect the hub with it.
    pub is_lost: bool,
}

/// The version of a broker's entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// Rises with each start of the broker.
    pub incarnation: u64,
    /// Rises with each change since that start.
    pub number: u64,
}

/// The entries of one broker whose last change lies in a range of versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes {
    /// The broker that published them.
    pub broker: BrokerId,
    /// Its name.
    pub name: String,
    /// Its incarnation.
    pub incarnation: u64,
    /// The range begins after this version. With 0 the receiver replaces all entries that it has of this broker.
    pub after: u64,
    /// The last version of the range.
    pub upto: u64,
    /// The newest version that the sender has heard of. If it is above `upto`, more messages follow.
    pub newest: u64,
    /// Version, key and value, ordered by version. An entry without a value was withdrawn.
    pub entries: Vec<(u64, Key, Option<Value>)>,
}
