//! XA transactions that are prepared, and wait for their manager's decision (OW-17).

use postroad_model::id::WallMs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A request about prepared transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionRequest {
    /// Lists them, the oldest first.
    List,
    /// Ends one in place of its manager.
    Decide {
        /// Its id in the list.
        id: String,
        /// False for a rollback.
        is_commit: bool,
    },
}

/// A prepared branch of an XA transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TransactionView {
    /// The Xid: format, global id and branch qualifier in hexadecimal, separated by colons.
    pub id: String,
    /// The user who prepared the branch.
    pub user: String,
    /// Client id of the connection that prepared the branch.
    pub client: String,
    /// Time when the branch was prepared.
    pub prepared: WallMs,
    /// Number of sent messages that will be stored on commit.
    pub sends: u64,
    /// Number of messages that will be acknowledged on commit. They are locked until then.
    pub acknowledgements: u64,
    /// Queues and topics involved in the transaction. Long lists are truncated.
    pub destinations: Vec<String>,
}
