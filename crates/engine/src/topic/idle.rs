//! Deletes the auto-created channels of topics that nobody uses, when `client_memory` runs short (TT-9).
//! An application with a topic for each order would otherwise exhaust it, long before `delete_after` has passed.

use crate::broker::Broker;
use crate::scheduler::Task;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::unused::{is_unattended, named_stores};
use postroad_model::definition::{AuthoritySettings, Plain};
use postroad_record::MadeBy;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

/// A pass follows the last one after one new channel for so many bytes of `client_memory`.
const MEMORY_PER_CHANNEL: u64 = 32 << 10;
/// Channels that one task examines.
const AT_ONCE: usize = 256;

/// The progress of the passes over all channels.
#[derive(Debug, Default)]
pub(crate) struct Passes {
    /// The number of channels that the last pass left.
    left: usize,
    /// The last channel that the current pass has examined.
    after: Option<Arc<str>>,
}

/// Starts a pass if the channels have grown since the last one, and clients will soon be refused. Until then they all stay: without
/// its channel, an address that names no kind would mean a queue (ADR-6).
pub(crate) fn watch(storage: &mut Storage) {
    let state = &mut storage.state;
    let (count, passes) = (state.channels.len(), &mut state.topics.idle);
    passes.left = passes.left.min(count);
    let new = (count - passes.left).min(state.stores.of_first_use());
    if new as u64 > state.settings.client_memory / MEMORY_PER_CHANNEL
        && state.remembered() > state.first_use_limit() / 4 * 3
    {
        storage.work.schedule(Task::DeleteIdleTopics);
    }
}

/// Continues the pass; whether there is more to do.
pub(crate) fn delete_some(broker: &mut Broker) -> bool {
    let after = broker.storage.state.topics.idle.after.take();
    let state = &broker.storage.state;
    let from = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
    let channels: Vec<_> = state.channels.range::<str, _>((from, Bound::Unbounded)).take(AT_ONCE).collect();
    let after = channels.get(AT_ONCE - 1).map(|(name, _)| Arc::clone(name));
    let mut idle: Vec<&Store> = channels.iter().map(|(_, key)| &state.stores[**key]).collect();
    idle.retain(|store| is_idle(store, state.now.wall) && state.is_vacant(store));
    if !idle.is_empty() {
        // An ACL entry for a channel applies only while the channel exists.
        let entries = state.definitions.values().filter_map(|it| AuthoritySettings::unwrap(&it.definition));
        let (with_entry, named): (BTreeSet<&str>, _) =
            (entries.map(|it| &*it.topic).collect(), named_stores(state));
        idle.retain(|store| !named.contains(&*store.name) && !with_entry.contains(&*store.name));
    }
    for key in idle.iter().map(|store| store.key).collect::<Vec<_>>() {
        broker.delete_store_now(key);
    }
    let state = &mut broker.storage.state;
    let passes = &mut state.topics.idle;
    if after.is_none() {
        passes.left = state.channels.len();
    }
    passes.after = after;
    passes.after.is_some()
}

/// Whether a channel is auto-created, has no client, join or subscription, and remembers no message id or origin.
fn is_idle(store: &Store, now: u64) -> bool {
    store.made_by == MadeBy::FirstUse
        && store.owner.is_none()
        && store.origins.is_empty()
        && is_unattended(store, now)
}
