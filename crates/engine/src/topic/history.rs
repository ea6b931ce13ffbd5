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

/// The history of the topic whose latest publication has this id. Empty for any other id.
fn before(state: &State, log: StoreKey, id: EventId) -> Vec<EventId> {
    let topic = state.stores[log].log.get(id).and_then(|entry| entry.event().extra.as_ref()?.topic.as_ref());
    let topic = topic.filter(|topic| state.topics.kept.get(&***topic) == Some(&id));
    topic.map(|topic| state.topics.history.beyond(topic, 0)).unwrap_or_default()
}

/// Removes events of any store. The latest publication of a topic takes its history along, which would otherwise take its place.
pub(crate) fn take_out(broker: &mut Broker, log: StoreKey, latest: &[EventId], why: Removal) {
    let state = &broker.storage.state;
    if !state.topics.history.is_empty() && state.fanout.retained == Some(log) {
        for id in latest {
            let earlier = before(&broker.storage.state, log, *id);
            broker.take_out(log, &earlier, why);
        }
    }
    broker.take_out(log, latest, why);
}

/// Applies a lowered `retain_count` to all topics.
pub(crate) fn trim(broker: &mut Broker) {
    let state = &broker.storage.state;
    let Some(log) = state.fanout.retained else { return };
    let earlier = usize::from(state.settings.retain_count.saturating_sub(1));
    let history = &state.topics.history;
    let surplus: Vec<Vec<EventId>> = history.0.keys().map(|topic| history.beyond(topic, earlier)).collect();
    for ids in surplus {
        broker.take_out(log, &ids, Removal::Replaced);
        broker.storage.work.end_long_step();
    }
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
