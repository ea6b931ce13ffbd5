//! Publications across brokers: topic interest, durable remote subscribers, and the subscriptions that brokers share.
//!
//! `forward` announces the local filters, and `remote_subscribers` creates a join for those of other brokers. `custody` keeps a copy
//! for each broker with durable subscribers until `receipts` has its confirmation. `order` lets later
//! publications wait for a missing one. `subscription` has the shared subscriptions.

pub(crate) mod bridge_echo;
pub(crate) mod channel_mode;
pub(crate) mod custody;
pub(crate) mod duplicates;
pub(crate) mod forward;
mod invariants;
pub(crate) mod known_channels;
pub(crate) mod late_subscribers;
pub(crate) mod leaf_summary;
pub(crate) mod mode_change;
pub(crate) mod order;
pub(crate) mod origin;
pub(crate) mod origin_flags;
pub(crate) mod rebuilt_broker;
pub(crate) mod rebuilt_hub;
pub(crate) mod receipts;
pub(crate) mod remote_subscribers;
pub(crate) mod session_takeover;
pub(crate) mod subscription;
pub(crate) mod virtual_queues;

use crate::federation::publication::bridge_echo::Topology;
use crate::federation::publication::forward::LocalInterest;
use crate::federation::publication::rebuilt_hub::Backfill;
use crate::federation::publication::receipts::Receipts;
use crate::federation::publication::remote_subscribers::RemoteInterest;
use crate::federation::publication::session_takeover::Claims;
use crate::federation::publication::subscription::NetworkSubscriptions;
use postroad_model::id::{BrokerId, StoreKey};
use postroad_record::StoredEvent;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The topic interest of this broker and of the others, and the subscriptions that they share.
#[derive(Debug, Default)]
pub(super) struct Publications {
    /// The interest here, as other brokers were told.
    pub(super) local: LocalInterest,
    /// The interest of other brokers.
    pub(super) remote: RemoteInterest,
    /// How far the publications that are kept for other brokers are settled.
    pub(super) receipts: Receipts,
    /// The stamps that this broker gives, and the publications that wait here for earlier ones.
    pub(super) order: order::Order,
    /// Subscriptions and retained publications of the network.
    pub(super) shared: NetworkSubscriptions,
    /// The links as bridges name them in the publications that they send.
    bridge_topology: Topology,
    /// The channels for which a neighbour has interest settings, or a join to another broker, each with one such neighbour.
    routed_by_neighbours: BTreeMap<Arc<str>, BrokerId>,
    /// The exchange of each defined channel at its last review.
    exchanges: BTreeMap<Arc<str>, channel_mode::Exchange>,
    /// The progress of telling leaves about closed channels.
    known_channels: known_channels::Progress,
    /// The joins that may have to wait for publications from before a change of their channel's mode.
    mode_changes: mode_change::Searches,
    /// Defined channels whose subscribers get nothing from linked brokers, as the log told.
    closed: BTreeSet<StoreKey>,
    /// The progress of passing on the publications that a rebuilt hub keeps for its leaves.
    backfill: Backfill,
    pub(super) session_claims: Claims,
}

impl Publications {
    pub(super) fn on_retained_gone(&mut self, topic: &str, event: &StoredEvent) {
        self.shared.retained.note_gone(topic, event);
    }
}
