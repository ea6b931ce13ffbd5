//! The queues that have a trigger, by their initiation queues. It follows from their settings, and is not stored.

use postroad_model::id::StoreKey;
use postroad_model::settings::{QueueSettings, TriggerSettings};
use std::collections::{BTreeMap, BTreeSet};

/// The queues with a trigger that is on. A paused queue is not among them, because a consumer would get nothing.
#[derive(Debug, Default)]
pub(crate) struct Triggers {
    queues: BTreeMap<StoreKey, Trigger>,
    by_initiation_queue: BTreeMap<String, BTreeSet<StoreKey>>,
}

/// The trigger of one queue.
#[derive(Debug)]
pub(super) struct Trigger {
    pub(super) settings: TriggerSettings,
    /// Trigger messages that are due and not written yet.
    pub(super) pending: u64,
    /// The condition is to be evaluated again, unless the initiation queue holds a trigger message for this queue.
    pub(super) needs_check: bool,
    /// The settings have not been acted on yet.
    pub(super) is_new: bool,
    /// The time of the latest trigger message, in monotonic milliseconds.
    pub(super) last_written: u64,
    /// The log has a warning about the present failure.
    pub(super) is_reported: bool,
}

impl Triggers {
    /// Follows the settings of a store. `None`: it is a channel, or deleted.
    pub(crate) fn track(&mut self, key: StoreKey, queue: Option<&QueueSettings>) {
        let wanted = queue.filter(|queue| !queue.paused).and_then(QueueSettings::active_trigger);
        if wanted == self.queues.get(&key).map(|trigger| &trigger.settings) {
            return;
        }
        if let Some(name) = self.queues.remove(&key).and_then(|old| old.settings.initiation_queue)
            && let Some(served) = self.by_initiation_queue.get_mut(&name)
        {
            served.remove(&key);
            if served.is_empty() {
                self.by_initiation_queue.remove(&name);
            }
        }
        let Some(settings) = wanted.cloned() else { return };
        if let Some(name) = &settings.initiation_queue {
            self.by_initiation_queue.entry(name.clone()).or_default().insert(key);
        }
        let trigger = Trigger {
            settings,
            pending: 0,
            needs_check: false,
            is_new: true,
            last_written: 0,
            is_reported: false,
        };
        self.queues.insert(key, trigger);
    }

    /// Whether no queue has a trigger.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    pub(super) fn get(&self, key: StoreKey) -> Option<&Trigger> {
        self.queues.get(&key)
    }

    pub(super) fn get_mut(&mut self, key: StoreKey) -> Option<&mut Trigger> {
        self.queues.get_mut(&key)
    }

    /// The queues whose trigger messages go to this queue.
    pub(super) fn served_by(&self, initiation_queue: &str) -> Vec<StoreKey> {
        self.by_initiation_queue.get(initiation_queue).into_iter().flatten().copied().collect()
    }
}
