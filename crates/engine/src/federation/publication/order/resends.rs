//! Resent publications whose entry broker keeps its copy until the receiver has them, so that its floor stays below them.
//!
//! The entry broker resends one again when it is neither at the receiver nor on the route. So a broker at which a resent publication
//! ends in another way, for example as a dead letter, must remember that.

use crate::federation::publication::custody;
use crate::state::State;
use crate::storage::Storage;
use crate::store::origins::Verdict;
use crate::store::role::{REPEAT_QUEUE, kept_queue};
use postroad_model::id::{BrokerId, EventId, Origin, StoreKey};
use postroad_model::provenance::{Digest, Provenance};
use postroad_model::transit::{Carried, Transit};
use postroad_record::Record;

/// A stamped publication that is resent to one broker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resend {
    origin: Origin,
    entry: Digest,
    to: BrokerId,
    /// Whether it is the copy that a join has made. That ends at its barrier, while the publication of the same origin is still owed.
    is_joined: bool,
}

/// A resend while its flow takes it.
pub(crate) struct Arriving {
    resend: Resend,
    last_kept: EventId,
}

fn last_kept(state: &State, to: BrokerId) -> EventId {
    state.queues.get(kept_queue(to).as_str()).map_or(0, |key| state.stores[*key].last_id())
}

impl Resend {
    pub(crate) fn new(origin: Origin, entry: BrokerId, to: BrokerId, is_joined: bool) -> Self {
        Self { origin, entry: Digest::of_broker(entry), to, is_joined }
    }

    /// `None` for a message that is not resent, or has no stamp.
    #[inline]
    fn of(origin: Option<Origin>, transit: Option<&Transit>, provenance: &Provenance) -> Option<Self> {
        let (to, origin) = (custody::repeated_for(transit?)?, origin?);
        let entry = provenance.order_stamp(origin)?.entry;
        Some(Self { origin, entry, to, is_joined: provenance.barrier().is_some() })
    }

    /// Its mark among the origins of `$topics`.
    fn mark(self) -> Origin {
        let kind = if self.is_joined { "#joined" } else { "#ended" };
        self.origin.under_name(&format!("{kind}/{}/{}", self.entry, self.to))
    }

    /// Whether it has ended at this broker.
    pub(crate) fn has_ended(self, state: &State) -> bool {
        let log = state.fanout.log.and_then(|log| state.store(log));
        log.is_some_and(|log| log.origins.judge(self.mark()) == Verdict::Duplicate)
    }

    fn end(self, storage: &mut Storage) {
        let (store, at) = (storage.topic_log(), storage.state.now.wall);
        storage.record(Record::OriginTaken { store, origin: self.mark(), at }, true);
    }
}

impl Arriving {
    /// `None` for any other message.
    #[inline]
    pub(crate) fn of(state: &State, carried: &Carried) -> Option<Self> {
        let resend = Resend::of(carried.origin, carried.transit.as_deref(), &carried.provenance)?;
        Some(Self { resend, last_kept: last_kept(state, resend.to) })
    }

    /// The flow has taken it. It ends here, unless it is kept for a broker further on.
    pub(crate) fn finish(self, storage: &mut Storage) {
        if last_kept(&storage.state, self.resend.to) == self.last_kept {
            self.resend.end(storage);
        }
    }
}

/// A message of a transmission queue becomes a dead letter.
pub(crate) fn note_refused(storage: &mut Storage, queue: StoreKey, id: EventId) {
    let extra = custody::event_in(&storage.state, queue, id).and_then(|event| event.extra);
    let resend = extra.and_then(|it| Resend::of(it.origin, it.transit.as_deref(), &it.provenance));
    resend.into_iter().for_each(|resend| resend.end(storage));
}

/// Whether resent publications wait here for a neighbour.
pub(crate) fn wait_for(state: &State, neighbour: &str) -> bool {
    let queue = state.queues.get(format!("{REPEAT_QUEUE}{neighbour}").as_str());
    queue.is_some_and(|key| !state.stores[*key].log.is_empty())
}
