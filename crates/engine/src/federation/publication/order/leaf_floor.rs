//! The floor of a leaf, which only the barriers of its joins need: its publications have no stamps.
//!
//! It says which of them one hub has. A receiver behind that hub also needs the hub's floor, so the hub adds a barrier of its own to
//! the reply.

use super::new_hub;
use crate::federation::flow::joins;
use crate::federation::publication::custody;
use crate::state::State;
use postroad_model::id::{BrokerId, EventId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// At a leaf: the progress of the queue for each hub, while that is not empty.
#[derive(Debug, Default)]
pub(super) struct LeafMarks(BTreeMap<BrokerId, Mark>);

#[derive(Clone, Copy, Debug)]
struct Mark {
    /// The hub has all publications below this sequence number.
    floor: u64,
    /// The floor once the queue has no id below `end`.
    next_floor: u64,
    end: EventId,
}

/// A sequence number of a hub that is above those of all publications below its leaf's floor.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct HubBarrier {
    pub(super) broker: BrokerId,
    pub(super) sequence: u64,
}

impl HubBarrier {
    /// This broker's barrier for a reply from `entry`, if that is one of its leaves.
    pub(super) fn for_leaf(state: &State, entry: BrokerId) -> Option<Self> {
        let mut links = state.federation.peers.links.values();
        let is_own_leaf = links.any(|link| link.peer() == Some(entry) && link.leads_to_leaf());
        let log = state.store(state.fanout.log?)?;
        is_own_leaf.then_some(Self { broker: BrokerId(state.broker_id), sequence: log.next_id })
    }
}

/// The sequence number below which a hub has all publications; `sequence` if none waits for it.
pub(super) fn floor_for(state: &mut State, hub: BrokerId, sequence: u64) -> u64 {
    let name = state.federation.peers.rosters.name_of(hub);
    let Some(join) = custody::topic_join(state, &name) else { return sequence };
    if new_hub::lacks_backlog(state, join.key) {
        return 0;
    }
    let log = &state.stores[join.source];
    let uncopied = log.log.first_from(state.join_position(join.key)).map(|it| it.event().id);
    let next_floor = uncopied.unwrap_or(log.next_id);
    let queue = joins::join_queue(state, join.key).and_then(|key| state.store(key));
    let waiting = queue.and_then(|queue| Some(queue.log.first()?.event().id..queue.next_id));
    let marks = &mut state.federation.publications.order.leaf_marks.0;
    let Some(waiting) = waiting else {
        marks.remove(&hub);
        return uncopied.unwrap_or(sequence);
    };
    let mark = marks.entry(hub).or_insert(Mark { floor: 0, next_floor, end: waiting.end });
    if waiting.start >= mark.end {
        *mark = Mark { floor: mark.next_floor, next_floor, end: waiting.end };
    }
    mark.floor
}
