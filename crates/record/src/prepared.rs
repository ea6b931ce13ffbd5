//! Branches of XA transactions that are prepared, and their ends.

use crate::{IdRange, StoredEvent};
use bytes::Bytes;
use postroad_model::annotations::Repeat;
use postroad_model::id::{ObjectKey, StoreKey, StoreUid, WallMs};
use postroad_model::message_id::hex;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The transaction manager's name for a branch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Xid {
    /// The manager's number for the form of the two ids.
    pub format: i32,
    /// The id of the whole transaction.
    pub global: Vec<u8>,
    /// The id of the branch in it.
    pub branch: Vec<u8>,
}

/// `FORMAT:GLOBAL:BRANCH`, all in hexadecimal digits.
impl fmt::Display for Xid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}:{}:{}", self.format, hex(&self.global), hex(&self.branch))
    }
}

/// A branch that waits for its manager's decision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PreparedBranch {
    /// The user who prepared it.
    pub user: String,
    /// The client id of that connection.
    pub client: String,
    /// The time of the prepare.
    pub at: WallMs,
    /// A digest of the command that prepared it, if the client may send that again; else 0.
    pub stamp: u64,
    /// Its persistent messages, in their order.
    pub sends: Vec<PreparedSend>,
    /// Its acknowledgements.
    pub acks: Vec<PreparedAcks>,
}

/// A message that is stored at the commit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PreparedSend {
    /// The store.
    pub store: StoreKey,
    /// An identity of that store. Its number may belong to another one later.
    pub uid: StoreUid,
    /// The event that it becomes, with the id 0.
    pub event: StoredEvent,
    /// Its delivery time; 0 for none.
    pub due: WallMs,
    /// Its further deliveries.
    pub repeat: Option<Box<Repeat>>,
    /// True if it stays for later subscribers.
    pub retain: bool,
    /// The length of its annotations and its bytes, if the store looks for publish keys in it.
    pub message: Option<(u32, Bytes)>,
}

/// Events that are finished at the commit. Until then no consumer gets them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedAcks {
    /// The queue or channel.
    pub store: StoreKey,
    /// An identity of that store.
    pub uid: StoreUid,
    /// The named object that read the channel.
    pub object: Option<ObjectKey>,
    /// The events.
    pub events: Vec<IdRange>,
}

/// The end of a branch, as long as a manager may ask for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// The user who prepared the branch.
    pub user: String,
    /// See [`PreparedBranch::stamp`].
    pub stamp: u64,
    /// False for a rollback.
    pub is_commit: bool,
    /// True if an operator decided, and not the manager.
    pub is_heuristic: bool,
}
