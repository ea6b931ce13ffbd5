//! Joins and named objects of a deleted store, as they come back with it.

use crate::{IdRange, MadeBy, Owner, codec};
use postroad_model::id::{EventId, StoreUid};
use postroad_model::settings::{JoinSettings, NamedObjectSettings};
use serde::{Deserialize, Serialize};

/// A reader that was deleted with a store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum KeptReader {
    /// A join from the store or to it.
    Join(Box<KeptJoin>),
    /// A named object on it.
    Object(Box<KeptObject>),
}

/// A join with its position.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeptJoin {
    /// Its name.
    pub name: String,
    /// Its source. Name and number may belong to another channel later.
    pub source: StoreUid,
    /// Its settings.
    #[serde(with = "codec::as_json")]
    pub settings: JoinSettings,
    /// The last event that it need not forward.
    pub cursor: u64,
    /// Events that it held and that its source may not have any more.
    pub dropped: u64,
    /// Its maker.
    pub made_by: MadeBy,
}

/// A named object with its position.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeptObject {
    /// Its owner.
    pub owner: Owner,
    /// Its name.
    pub name: String,
    /// Its settings.
    #[serde(with = "codec::as_json")]
    pub settings: NamedObjectSettings,
    /// The selector that its consumers brought.
    pub bound: Option<String>,
    /// The lowest pending event.
    pub low: EventId,
    /// Finished events above that one.
    pub done: Vec<IdRange>,
    /// Events up to this one may have been delivered.
    pub sent_up_to: EventId,
    /// Its maker.
    pub made_by: MadeBy,
}
