//! The provenance of a message: the stores that joins have carried it through, and the markers that brokers have added on its way.
//!
//! Both are stored and sent as one list of 16-byte entries, which older peers relay unread. Some markers are hashes, and look like
//! store ids. A marker's position has meaning (docs/internals/link-protocol.md). So only this module reads the list.

mod markers;
mod order;
#[cfg(test)]
mod tests;

use crate::id::{EventId, Origin, StoreUid};
pub use markers::{FillMarker, Redirection, ResendMarker, RetainStamp, RetainedChange, Ticket};
pub use order::{Barrier, BarrierKind, Digest, LeafStamp, OrderStamp, Previous};
use serde::{Deserialize, Serialize};

/// Entries that a provenance keeps behind the markers of network subscriptions (LOOP-3).
pub const MAX_STORES: usize = 32;

type Entry = [u8; 16];

/// The stores that a message has passed, oldest first, and its markers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Provenance(Vec<Entry>);

/// Stores.
impl Provenance {
    /// The provenance of an event that a join has taken from this store.
    #[must_use]
    pub fn of_store(store: StoreUid) -> Self {
        Self(vec![store.0])
    }

    /// Whether a join or a subscription has carried the message. Otherwise it is a client's message, whatever markers it has.
    #[must_use]
    #[inline]
    pub fn is_joined(&self) -> bool {
        self.stores().next().is_some()
    }

    /// Whether the message has passed a store for which `is_store` holds.
    pub fn has_passed(&self, is_store: impl FnMut(StoreUid) -> bool) -> bool {
        self.stores().any(is_store)
    }

    /// The number of the message's visits to stores for which `is_store` holds.
    pub fn count_visits(&self, mut is_store: impl FnMut(StoreUid) -> bool) -> usize {
        self.stores().filter(|store| is_store(*store)).count()
    }

    /// An id that all events of one join share: that of their first store, or of a marker in front of it.
    #[must_use]
    pub fn source(&self) -> Option<StoreUid> {
        self.stores().next()
    }

    /// The store from which the message has come directly. `None` if a marker was added since.
    #[must_use]
    pub fn last_store(&self) -> Option<StoreUid> {
        self.last_store_except(|_| false)
    }

    /// The same before the message entered the stores for which `is_skipped` holds.
    pub fn last_store_except(&self, mut is_skipped: impl FnMut(StoreUid) -> bool) -> Option<StoreUid> {
        let last = self.0.iter().rfind(|entry| !is_skipped(StoreUid(**entry)))?;
        (!markers::is_recognisable(last)).then_some(StoreUid(*last))
    }

    /// Adds the store that the message leaves.
    pub fn push_store(&mut self, store: StoreUid) {
        self.0.push(store.0);
    }

    /// Forgets the oldest stores beyond [`MAX_STORES`]. The markers of network subscriptions stay.
    pub fn forget_oldest_stores(&mut self) {
        if self.0.len() > MAX_STORES {
            let first = self.subscription_markers_len();
            self.0.drain(first..first.max(self.0.len() - MAX_STORES));
        }
    }

    /// Names the store where an event began, before the event is published under another name.
    pub fn add_origin_store(&mut self, store: StoreUid) {
        if !self.0.contains(&store.0) {
            self.0.insert(0, store.0);
        }
    }

    /// The event's own origin, if `publication` is the origin that it has under this name.
    #[must_use]
    pub fn origin_before_renaming(&self, publication: Origin, name: &str) -> Option<Origin> {
        let event: EventId = publication.event;
        self.stores().map(|store| Origin { store, event }).find(|own| own.under_name(name) == publication)
    }

    /// The entries that may be stores.
    #[inline]
    fn stores(&self) -> impl Iterator<Item = StoreUid> {
        self.0.iter().filter(|entry| !markers::is_recognisable(entry)).copied().map(StoreUid)
    }
}

/// The encoded form.
impl Provenance {
    /// Decodes a provenance. `None` unless the length is a multiple of 16.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (entries, rest) = bytes.as_chunks();
        rest.is_empty().then(|| Self(entries.to_vec()))
    }

    /// The entries, one behind the other.
    #[must_use]
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_flattened()
    }

    /// The number of entries in [`Self::as_bytes`].
    #[must_use]
    #[inline]
    pub const fn entry_count(&self) -> usize {
        self.0.len()
    }
}
