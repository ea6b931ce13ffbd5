//! Durable flags of single messages. A flag, or *mark*, is an origin under another name, so it lies among the origins of a store,
//! and is checkpointed and forgotten with them.

use crate::state::State;
use crate::storage::Storage;
use crate::store::origins::Verdict;
use postroad_model::id::{Origin, StoreKey};
use postroad_record::Record;

/// A fact about a message.
#[derive(Clone, Copy)]
pub(crate) enum Mark {
    /// In `$topics`: it went on to others before a durable subscriber was back (`rebuilt_broker`).
    Passed,
    /// In `$topics`: it came as a repeat, and so reached the durable subscriptions of that time.
    Repeated,
    /// In `$topics` at a hub: it was dropped as an overtaken second copy, and is kept for other brokers (`duplicates`).
    Overtaken,
    /// In a queue of kept publications: it was on its way over a link that is gone.
    Rescued,
    /// In a queue of kept publications: it was meant for a broker that is retired.
    Redirected,
    /// In a queue of kept publications: it was resent, and stays until its broker confirms it (`order::resends`).
    StillKept,
    /// In a queue of kept publications: it has left all the same, because it was resent again on a route that keeps no order.
    NoLongerKept,
    /// In `$topics`, which outlasts its queue: it was resent around a relay, whose copy is void (`ownership::resend`).
    Resent,
    /// In `$topics` at an owner: its queue knows the origin only to refuse a relay's copy.
    Refused,
    /// In `$topics` at a relay: its entry broker will not resend it (`ownership::relay_copies`).
    Released,
    /// In `$topics`: it is not persistent, and became a dead letter on its arrival. A neighbour may resend it after a crash.
    Dead,
}

impl Mark {
    fn on(self, origin: Origin) -> Origin {
        // No topic has a wildcard, so no copy of a publication has such a name.
        origin.under_name(match self {
            Self::Passed => "#passed",
            Self::Repeated => "#repeated",
            Self::Overtaken => "#overtaken",
            Self::Rescued => "#rescued",
            Self::Redirected => "#redirected",
            Self::StillKept => "#still-kept",
            Self::NoLongerKept => "#no-longer-kept",
            Self::Resent => "#resent",
            Self::Refused => "#refused",
            Self::Released => "#released",
            Self::Dead => "#dead",
        })
    }

    pub(crate) fn set(self, storage: &mut Storage, store: StoreKey, origin: Origin) {
        let (origin, at) = (self.on(origin), storage.state.now.wall);
        storage.record(Record::OriginTaken { store, origin, at }, true);
    }

    pub(crate) fn is_set(self, state: &State, store: StoreKey, origin: Origin) -> bool {
        state.store(store).is_some_and(|store| store.origins.judge(self.on(origin)) == Verdict::Duplicate)
    }

    /// Sets the mark in `$topics`.
    pub(crate) fn set_here(self, storage: &mut Storage, origin: Origin) {
        let log = storage.topic_log();
        self.set(storage, log, origin);
    }

    /// Whether `$topics` has the mark.
    pub(crate) fn is_set_here(self, state: &State, origin: Origin) -> bool {
        state.has_publication(self.on(origin))
    }
}
