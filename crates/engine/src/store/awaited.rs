//! Temporary queues whose client is reconnecting after a failover or a drain (OW-9).
//!
//! An OpenWire client restores its temporary queues under their old names. A cluster replicates the name and the user of each,
//! so the next leader can let replies wait for that user. A queue that the broker has named can't be restored.

use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::id::StoreKey;
use postroad_record::Fact;

/// Milliseconds for which a client may stay away. ActiveMQ's client pauses for up to half of that between two attempts.
pub(super) const RECONNECT_MS: u64 = 60_000;

/// The wait of a temporary queue for its client.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wait {
    /// It begins with the next task `Reap`: a new leader has no time yet.
    Beginning,
    /// It ends at this monotonic time.
    Until(u64),
}

impl State {
    /// Whether the other members know of this temporary queue.
    pub(super) fn is_replicated_temporary(&self, store: &Store) -> bool {
        self.facts.temporary_queues.get(&store.name.to_string()).is_some()
    }
}

impl Storage {
    /// Whether a temporary destination outlasts a drain and a change of leader.
    pub(crate) fn is_restorable(&self, store: &Store) -> bool {
        self.keeps_temporaries() && store.is_queue() && store.name.contains(':')
    }

    const fn keeps_temporaries(&self) -> bool {
        self.state.runtime.cluster.is_member
    }

    /// Tells the other members that a temporary destination was created, or is deleted.
    pub(super) fn replicate_temporary(&mut self, key: StoreKey, exists: bool) {
        let store = &self.state.stores[key];
        let is_known = self.state.is_replicated_temporary(store);
        if exists == is_known || !self.is_restorable(store) || exists && self.state.runtime.disk.is_full {
            return;
        }
        let user = if exists { store.maker_user().map(str::to_owned) } else { None };
        self.record_fact(Fact::TemporaryQueue { name: store.name.to_string(), user });
    }

    /// At a start: lets the temporary queues of the previous leader wait for their clients.
    pub(crate) fn await_requesters(&mut self) {
        let known = self.state.facts.temporary_queues.iter();
        let known: Vec<(String, String)> = known.map(|(name, user)| (name.clone(), user.clone())).collect();
        for (name, user) in known {
            // It exists if a handover has carried messages in it.
            let carried = self.state.queues.get(name.as_str()).copied();
            if self.keeps_temporaries() {
                self.await_client(carried, &name, &user);
            } else {
                carried.into_iter().for_each(|key| self.remove_store(key, true));
                self.record_fact(Fact::TemporaryQueue { name, user: None });
            }
        }
    }
}
