//! The retained publications before the latest one of a topic, which `retain_count` keeps for retroactive consumers (POL-14).
//!
//! They stay in the channel of the retained publications, and replay rebuilds this index from it.

use crate::broker::Broker;
use crate::state::State;
use postroad_model::id::{EventId, ObjectKey, StoreKey};
use postroad_record::Removal;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Their ids by topic. A topic without any has no entry.
#[derive(Debug, Default)]
pub(crate) struct History(BTreeMap<Arc<str>, BTreeSet<EventId>>);

impl History {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn insert(&mut self, topic: &Arc<str>, id: EventId) {
        self.0.entry(Arc::clone(topic)).or_default().insert(id);
    }

    pub(super) fn remove(&mut self, topic: &str, id: EventId) {
        if self.0.get_mut(topic).is_some_and(|ids| ids.remove(&id) && ids.is_empty()) {
            self.0.remove(topic);
        }
    }

    pub(super) fn pop_newest(&mut self, topic: &str) -> Option<EventId> {
        let id = *self.0.get(topic)?.last()?;
        self.remove(topic, id);
        Some(id)
    }

    /// All but the newest `count`.
    pub(super) fn beyond(&self, topic: &str, count: usize) -> Vec<EventId> {
        let Some(ids) = self.0.get(topic) else { return Vec::new() };
        ids.iter().copied().take(ids.len().saturating_sub(count)).collect()
    }
}

/// The history of the topic whose latest publication has this id.
fn before(state: &State, log: StoreKey, id: EventId) -> Vec<EventId> {
    let topic = state.stores[log].log.get(id).and_then(|entry| entry.event().extra.as_ref()?.topic.as_ref());
    topic.map(|topic| state.topics.history.beyond(topic, 0)).unwrap_or_default()
}

/// Removes the latest publications of some topics with their history, which would otherwise take their place.
pub(super) fn take_out(broker: &mut Broker, log: StoreKey, latest: &[EventId], why: Removal) {
    if !broker.storage.state.topics.history.is_empty() {
        for id in latest {
            let earlier = before(&broker.storage.state, log, *id);
            broker.take_out(log, &earlier, why);
        }
    }
    broker.take_out(log, latest, why);
}

/// Adds their history to the retained publications that a new subscription is about to get.
pub(super) fn deliver(state: &mut State, object: ObjectKey) {
    let Some(log) = state.fanout.retained else { return };
    let reader = state.objects[&object].reader;
    let earlier: Vec<EventId> =
        state.readers[reader].retained.iter().flat_map(|id| before(state, log, *id)).collect();
    let pending = &mut state.readers[reader].retained;
    pending.extend(earlier);
    pending.make_contiguous().sort_unstable();
}
