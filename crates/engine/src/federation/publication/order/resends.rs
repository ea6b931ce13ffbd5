//! Resent publications whose entry broker keeps its copy until the receiver has them, so that its floor stays below them.
//!
//! The entry broker resends one again when it is neither at the receiver nor on the route. So a broker at which a resent publication
//! ends in another way, for example as a dead letter, must remember that.

use super::stamp_of;
use crate::federation::publication::custody;
use crate::state::State;
use crate::storage::Storage;
use crate::store::origins::Verdict;
use crate::store::role::{REPEAT_QUEUE, kept_queue};
use postroad_model::id::{BrokerId, EventId, Origin, StoreKey};
use postroad_model::provenance::Digest;
use postroad_model::transit::Carried;
use postroad_record::Record;

/// A stamped publication that is resent to one broker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resend {
    origin: Origin,
    entry: Digest,
    to: BrokerId,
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
    pub(crate) fn new(origin: Origin, entry: BrokerId, to: BrokerId) -> Self {
        Self { origin, entry: Digest::of_broker(entry), to }
    }

    /// Its mark among the origins of `$topics`.
    fn mark(self) -> Origin {
        self.origin.under_name(&format!("#ended/{}/{}", self.entry, self.to))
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
        let to = custody::repeated_for(carried.transit.as_ref()?)?;
        let origin = carried.origin?;
        let resend = Resend { origin, entry: carried.provenance.order_stamp(origin)?.entry, to };
        Some(Self { resend, last_kept: last_kept(state, to) })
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
    let resend = custody::event_in(&storage.state, queue, id).and_then(|event| {
        let extra = event.extra.as_ref()?;
        let to = custody::repeated_for(extra.transit.as_ref()?)?;
        Some(Resend { origin: extra.origin?, entry: stamp_of(&event)?.entry, to })
    });
    resend.into_iter().for_each(|resend| resend.end(storage));
}

/// Whether resent publications wait here for a neighbour.
pub(crate) fn wait_for(state: &State, neighbour: &str) -> bool {
    let queue = state.queues.get(format!("{REPEAT_QUEUE}{neighbour}").as_str());
    queue.is_some_and(|key| !state.stores[*key].log.is_empty())
}
