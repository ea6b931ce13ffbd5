//! Limits for each user and neighbour.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Something of which a user may have only so much.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    /// Connections at one time.
    Connections,
    /// Producers and consumers at one time; of a neighbour, flows to this broker.
    Links,
    /// Bytes of memory for links, selectors, temporary queues and subscriptions to topics.
    ClientMemory,
    /// Bytes of the stored messages that the user has sent. Each copy counts.
    StoredBytes,
    /// Messages that the user sends in a second.
    MessagesPerSecond,
    /// Messages of a neighbour in the dead-letter queue, beyond which refused ones wait at their sender.
    DeadLetters,
    /// The same in bytes.
    DeadLetterBytes,
}

impl Limit {
    /// All limits.
    pub const ALL: [Self; 7] = [
        Self::Connections,
        Self::Links,
        Self::ClientMemory,
        Self::StoredBytes,
        Self::MessagesPerSecond,
        Self::DeadLetters,
        Self::DeadLetterBytes,
    ];

    /// Its key in the configuration file.
    #[must_use]
    pub const fn key(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Links => "links",
            Self::ClientMemory => "client_memory",
            Self::StoredBytes => "stored_bytes",
            Self::MessagesPerSecond => "messages_per_second",
            Self::DeadLetters => "dead_letters",
            Self::DeadLetterBytes => "dead_letter_bytes",
        }
    }

    /// Whether it counts bytes.
    #[must_use]
    pub const fn is_size(self) -> bool {
        matches!(self, Self::ClientMemory | Self::StoredBytes | Self::DeadLetterBytes)
    }

    /// Its value where nothing is written; `None`: no limit.
    #[must_use]
    pub const fn default_value(self) -> Option<u64> {
        match self {
            Self::DeadLetters => Some(500),
            Self::DeadLetterBytes => Some(16 << 20),
            _ => None,
        }
    }
}

/// `[[user_limits]]`: limits that hold for each of some users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UserLimits {
    /// `user:NAME`, `group:NAME` or `anyone`.
    pub who: String,
    /// The limits that are written.
    pub values: BTreeMap<Limit, u64>,
}
