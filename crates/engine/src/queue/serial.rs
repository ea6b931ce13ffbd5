//! Serial named objects: consumers take turns, and one event at a time is unacknowledged, so the order holds (PR-1).

use crate::command::ConsumerKey;
use crate::queue::Queue;
use crate::queue::rings::{RingView, Turn};
use crate::state::State;
use crate::store::Store;
use postroad_model::settings::ObjectType;

/// Whether this is the queue of a serial object with several consumers. A single consumer keeps the order with any prefetch.
#[inline]
pub(super) fn rotates(state: &State, store: &Store) -> bool {
    let Some(object) = store.backlog_of else { return false };
    let rings = &store.expect_queue().rings;
    rings.all().nth(1).is_some()
        && !rings.has_exclusive()
        && state.objects.get(&object).is_some_and(|object| object.settings.object_type == ObjectType::Serial)
}

/// The consumers that may get the next event, in turn.
pub(super) fn candidates(queue: &Queue) -> impl Iterator<Item = (Turn, ConsumerKey)> {
    (queue.delivered == 0)
        .then(|| queue.rings.by_priority().flat_map(RingView::in_turn))
        .into_iter()
        .flatten()
}
