//! The order of publications for durable subscribers, over any change of route (HI-8, docs/adr/0016-publication-order.md).
//!
//! The entry broker `stamps` a publication with its predecessor for each durable filter. A receiver that lacks a predecessor lets the
//! publication wait in `holds`, and asks the entry broker for the `floor`: the oldest publication that it still keeps for the receiver.
//! `receipts` resends what is missing, and `resends` tracks that. `barriers` keep the copies that joins make from overtaking.
//! A leaf's hubs are its entry brokers: `leaf_floor` resolves its barriers, and `new_hub` gives a further hub its backlog.

pub(crate) mod barriers;
pub(crate) mod floor;
pub(crate) mod holds;
mod leaf_floor;
pub(crate) mod new_hub;
pub(crate) mod resends;
pub(crate) mod stamps;

use crate::state::State;
use postroad_model::id::BrokerId;
use postroad_model::provenance::{Digest, OrderStamp};
use postroad_record::{Extra, StoredEvent};

/// This broker's parts as an entry broker and as a receiver.
#[derive(Debug, Default)]
pub(crate) struct Order {
    pub(crate) stamps: stamps::Stamps,
    holds: holds::Holds,
    requests: floor::OpenRequests,
    leaf_marks: leaf_floor::LeafMarks,
    backlog_copies: new_hub::Copies,
}

fn own_digest(state: &State) -> Digest {
    Digest::of_broker(BrokerId(state.broker_id))
}

fn stamp_of(event: &StoredEvent) -> Option<OrderStamp> {
    stamp_in(event.extra.as_ref()?)
}

fn stamp_in(extra: &Extra) -> Option<OrderStamp> {
    extra.provenance.order_stamp(extra.origin?)
}

/// Whether another broker has stamped a publication.
pub(crate) fn is_stamped_elsewhere(state: &State, event: &StoredEvent) -> bool {
    stamp_of(event).is_some_and(|stamp| stamp.entry != own_digest(state))
}

/// The sequence number of a publication that this broker has stamped.
pub(crate) fn own_sequence(state: &State, event: &StoredEvent) -> Option<u64> {
    stamp_of(event).filter(|stamp| stamp.entry == own_digest(state)).map(|stamp| stamp.sequence)
}
