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

/// At a leaf, for each hub: a sequence number that it has asked for, and the next id of the hub's queue at that time.
#[derive(Debug, Default)]
pub(super) struct LeafMarks(BTreeMap<BrokerId, (u64, EventId)>);

/// A sequence number of a hub that is above those of all publications below its leaf's floor.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct HubBarrier {
    pub(super) broker: BrokerId,
    pub(super) sequence: u64,
}

impl HubBarrier {
    /// This broker's barrier for a reply from `entry`, if that is one of its leaves.
    pub(super) fn for_leaf(state: &State, entry: BrokerId) -> Option<Self> {
        let peers = &state.federation.peers;
        let is_own_leaf = peers.rosters.leaves.contains(&entry) && peers.conn_to(entry).is_some();
        let log = state.store(state.fanout.log?)?;
        is_own_leaf.then_some(Self { broker: BrokerId(state.broker_id), sequence: log.next_id })
    }
}

/// The publications below a sequence number have arrived once the hub has emptied its queue up to the place that was last when
/// it asked.
pub(super) fn floor_for(state: &mut State, hub: BrokerId, sequence: u64) -> u64 {
    let name = state.federation.peers.rosters.name_of(hub);
    let Some(join) = custody::topic_join(state, &name) else { return sequence };
    if new_hub::lacks_backlog(state, join.key) {
        return 0;
    }
    let Some(queue) = joins::join_queue(state, join.key).and_then(|key| state.store(key)) else {
        return sequence;
    };
    let uncopied = state.stores[join.source].log.first_from(state.join_position(join.key));
    let now = (uncopied.map_or(sequence, |it| it.event().id.min(sequence)), queue.next_id);
    let first = queue.log.first().map(|it| it.event().id);
    let marks = &mut state.federation.publications.order.leaf_marks.0;
    let mark = marks.remove(&hub).filter(|_| first.is_some()).unwrap_or(now);
    let has_passed = first.is_none_or(|first| first >= mark.1);
    marks.insert(hub, if has_passed { now } else { mark });
    if has_passed { mark.0 } else { 0 }
}
