//! The dialect of a listener.

use serde::{Deserialize, Serialize};

/// The way in which the clients of a listener write the names of queues and topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Dialect {
    /// Postroad's own addresses.
    #[default]
    Postroad,
    /// The names of ActiveMQ and Artemis.
    ActiveMq,
}
