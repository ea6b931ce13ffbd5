//! Routing: the network table, the demand and interest of other brokers, and the choice of a neighbour for each message.
//!
//! | question | module |
//! | --- | --- |
//! | What do brokers tell each other? | `gossip`, `demand` for queues, `interest` for channels, `advertise` for names |
//! | Which routes does a queue have? | `plan` |
//! | May this message leave its queue at all? | `unforwarded` |
//! | Which of the routes does it take? | `selection` |
//! | Which link does an addressed message take if its own is down? | `detour`, `unrouted`, `stranded` |
//!
//! A join to another broker names its destination, and `flow::joins` chooses its link.

pub(crate) mod advertise;
pub(crate) mod advertised;
pub(crate) mod borders;
pub(crate) mod channel_switches;
pub(crate) mod demand;
pub(crate) mod detour;
pub(crate) mod gossip;
pub(crate) mod idle_consumers;
pub(crate) mod interest;
pub(crate) mod interest_views;
mod invariants;
pub(crate) mod known_links;
pub(crate) mod leaf;
pub(crate) mod network_views;
pub(crate) mod offline_rosters;
pub(crate) mod plan;
pub(crate) mod receivers;
pub(crate) mod redaction;
pub(crate) mod replay;
pub(crate) mod route_views;
pub(crate) mod selection;
pub(crate) mod stranded;
pub(crate) mod trace;
pub(crate) mod unforwarded;
pub(crate) mod unreachable_views;
pub(crate) mod unrouted;
pub(crate) mod wildcards;

use crate::federation::routing::demand::Demand;
use crate::federation::routing::detour::Home;
use crate::federation::routing::interest::Interest;
use crate::federation::routing::leaf::Leaf;
use crate::federation::routing::offline_rosters::OfflineRosters;
use crate::federation::routing::redaction::Redaction;
use crate::federation::routing::stranded::Stranded;
use crate::federation::routing::trace::Questions;
use crate::federation::routing::wildcards::Wildcards;
use postroad_model::id::{BrokerId, StoreKey};
use postroad_network::Network;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The network table, and what this broker derives from it.
#[derive(Debug, Default)]
pub(super) struct Routing {
    /// The table of the network; `None` before the start is complete.
    pub(super) network: Option<Network>,
    /// Set while this broker runs as a leaf.
    pub(super) leaf: Option<Leaf>,
    /// Which state of all links the ways and routes are made for.
    pub(super) topology: u64,
    /// The routes that there would be if no link were down.
    known_links: known_links::KnownLinks,
    /// The state of the definitions for which the borders of links were told.
    borders_told: Option<u64>,
    /// Definitions have changed, or a join has a flow of an earlier way, which has yet to end.
    pub(super) joins_move: bool,
    /// The transmission queue that leads to each broker further on.
    pub(super) next_hops: BTreeMap<Arc<str>, Arc<str>>,
    /// The last turn has not sent on all that waited for a way.
    pub(super) more_at_dead_ends: bool,
    /// Which broker of the network has each name: of two, the one that was there first.
    pub(super) named_brokers: BTreeMap<Arc<str>, BrokerId>,
    /// Brokers whose names others had before, as operators were told.
    name_conflicts: BTreeSet<BrokerId>,
    /// When the network is looked at next, in monotonic milliseconds.
    pub(super) next_tick: u64,
    /// Queues that are forwarded to where consumers are.
    pub(super) demand: Demand,
    /// Queue wildcards of consumers, here and elsewhere.
    wildcards: Wildcards,
    /// The neighbours for which transmission queues are.
    homes: BTreeMap<StoreKey, Home>,
    /// Channels that neighbours have subscribers of.
    pub(super) interest: Interest,
    /// Which rosters the neighbours were told.
    pub(super) offline_rosters: OfflineRosters,
    /// The search for messages whose neighbour was renamed or has no link any more.
    pub(super) stranded: Stranded,
    /// Questions to neighbours.
    pub(super) questions: Questions,
    /// The details of subscriptions and sessions that were withheld from neighbours.
    redaction: Redaction,
}
