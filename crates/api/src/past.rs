//! Questions about the past: deleted stores that are kept, and the clients that had a message.

use crate::StoreKind;
use postroad_model::id::WallMs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A request about deleted stores (UND-1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeletedRequest {
    /// Lists those that are kept.
    List,
    /// Brings one back.
    Undelete {
        /// Its number in the list.
        number: u64,
        /// Another name for it.
        name: Option<String>,
    },
    /// Removes one for good.
    Forget {
        /// Its number in the list.
        number: u64,
    },
}

/// A deleted queue or channel that can be restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeletedView {
    /// Unique number of this deleted queue or channel, to distinguish those with the same name.
    pub number: u64,
    /// Whether the deleted object is a queue or a channel.
    pub kind: StoreKind,
    /// Name of the queue or channel before it was deleted.
    pub name: Arc<str>,
    /// Number of messages, including scheduled messages.
    pub messages: u64,
    /// Total size of the stored messages, in bytes.
    pub bytes: u64,
    /// Time when the deleted queue or channel will be removed permanently.
    pub until: WallMs,
}

/// The brokers and clients that have or had a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Custody {
    /// It lies in a transmission queue: its destination is another broker.
    pub is_leaving: bool,
    /// Joins of its channel that began behind it.
    pub later_joins: Vec<String>,
    /// The brokers that it has passed on its way here, in order.
    pub passed: Vec<String>,
    /// The clients that hold it now, without an answer.
    pub held_by: Vec<String>,
    /// The latest deliveries that came back, the oldest first. They may have come from other stores of this broker.
    pub returns: Vec<ReturnView>,
}

/// A delivery that came back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReturnView {
    /// When.
    pub time: WallMs,
    /// The store that had delivered it.
    pub store: Arc<str>,
    /// The client, with its address.
    pub client: Arc<str>,
    /// The client's action, such as "released it".
    pub how: &'static str,
}

/// Where a search for publications goes on. The default is its beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SearchPlace {
    /// The engine's number for a store.
    pub store: u64,
    /// The page within that store.
    pub page: Option<String>,
}

/// A publication that is kept for subscribers.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PublicationView {
    /// The subscription, session or store that has it, for people.
    pub holder: String,
    /// Its topic.
    pub topic: Arc<str>,
    /// Its event there.
    pub event: crate::EventView,
}
