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
