//! A member of a cluster: engine, journal and group together. What it does is decided by the group (`postroad_cluster`); this is the
//! bookkeeping between the three.
//!
//! A member that follows ([`Follower`]) is a broker whose start never ends: it writes the leader's steps into its own journal and
//! replays them. Elected, it ends its start ([`Follower::lead`]) and is a [`DurableEngine`](crate::DurableEngine) whose effects wait
//! until a majority of the disks has their steps.
//!
//! Where to look: `frames` (what stands in the journal besides steps), `replica` (from the group's work to the journal), `follower`,
//! `reading` (what a start finds), `state` (a copy of everything for a member that lacks too much), `stored` (old entries for a
//! member that catches up from disk), `transfer` (storing a copy), `takeover` (going on without the other members).

mod follower;
pub(crate) mod frames;
mod leader;
pub(crate) mod reading;
pub(crate) mod replica;
pub(crate) mod state;
pub(crate) mod stored;
mod takeover;
mod transfer;

pub use crate::log::retention::RetentionLimits;
pub use follower::Follower;
pub use frames::Identity;
pub use state::{StateCopy, StateError, StateWriter};
pub use stored::StoredEntries;
pub use takeover::{Leftovers, Succession};
pub use transfer::{Room, Transfer};

/// The format of the records in the entries. All members of a cluster must have the same.
pub use postroad_record::FORMAT;
