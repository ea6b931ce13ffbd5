//! A member of a cluster as a process: it follows, leads, or catches up, one after the other, on the same sockets (docs/behaviour/clusters.md).
//!
//! This module knows when the process serves clients itself, and when it passes them on to the leader. It must never
//! know how the members agree; `postroad_durable::member` does.
//!
//! Where to look: `roles` (the roles, one after the other), `follow` (the loop of a follower), `lead` (what a leader's engine loop has to
//! do with the others), `transport` (packets between members), `relay`, `pacing` and `pipe` (clients of a follower),
//! `file_passwords` (logins without hashing), `join`, `fetch` and `state` (how a member gets its state), `health` (its report),
//! `call` (requests to other members), `info` and `older` (which machines can work together), `common` (settings and users of all members),
//! `rollout` (when a changed file applies), `secrets` (how they know each other), `damage` (messages that the leader can't read), `requests` (changes of the members),
//! `duplicates` (two processes as one member), `charts` (a copy of the leader's), `moves` (new addresses), `failures` (leaders that keep failing), `sites` (active and standby), `backfill` (a member catches up from disk), `takeover` (a forced
//! site switch), `fencing` (a broker that was replaced), `retired` (data that must not be served again).

mod backfill;
mod call;
mod charts;
mod common;
mod damage;
mod duplicates;
mod failures;
pub(crate) mod fencing;
pub(crate) mod fetch;
mod file_passwords;
mod follow;
mod gate;
mod health;
mod info;
mod join;
mod lead;
mod moves;
mod older;
mod pacing;
mod pipe;
mod relay;
mod requests;
pub(crate) mod retired;
mod roles;
mod rollout;
mod secrets;
mod sites;
mod state;
pub(crate) mod takeover;
mod transport;

pub(crate) use call::{INFO, MEMBER, PROCESS, PROOF, SECRET, SPEAKS};
pub(crate) use charts::{ANCHORS, CHARTS};
pub(crate) use common::{Amendment, Common};
pub(crate) use damage::{Lacking, MESSAGES, repair};
pub(crate) use gate::MemberGate;
pub(crate) use health::SLOW_FOR_MS;
pub(crate) use info::{MemberInfo, Mismatch};
pub(crate) use join::{Entered, advertised, is_bootstrapping, join};
pub(crate) use lead::{FromMember, LeaderTasks, Reason};
pub(crate) use older::FIXED_COMPATIBILITY;
pub(crate) use postroad_api::MemberView;
pub(crate) use relay::{DRAIN, RELAY, no_quorum};
pub(crate) use requests::Change;
pub(crate) use roles::Node;
pub(crate) use rollout::Fingerprint;
pub(crate) use secrets::Secrets;
pub(crate) use state::{Postponed, Receiver, SIZE, STATE, send_state};
pub(crate) use transport::{PACKETS, TWIN, Transport};

use postroad_cluster::Fault;

/// Why a member can't go on.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    /// A cluster needs a way between its members.
    #[error(
        "a member of a cluster requires an HTTP listener for connections from the other members, which show no client certificate"
    )]
    NoListener,
    /// The data folder holds a broker of its own.
    #[error(
        "the data directory {0} belongs to a standalone broker, which can't join a cluster. Do not delete it: it may contain \
         the only copy of messages. To run it standalone, remove --join and `join` in [cluster]. To join, specify another \
         directory with --data-dir"
    )]
    NotEmpty(String),
    /// The data folder holds a broker of its own.
    #[error("the data directory {0} does not belong to a cluster member: there is nothing to recover")]
    NoMember(String),
    /// The cluster refused the request to join.
    #[error("{0} refuses the request to join: {1}")]
    Refused(String, String),
    /// The cluster at this address runs, and must be upgraded as a whole.
    #[error(
        "the cluster at {0} is running at a compatibility below 0.7, so this release can't become its member. Stop all members, \
         upgrade them, and then start them: see CHANGELOG.md"
    )]
    OlderCluster(String),
    /// The other members would not believe this machine's certificate.
    #[error(
        "can't join the cluster, because the other members would not trust this machine's certificate for {host}: {why}. Add \
         the host with 'postroad certificate renew --host {host}', or set [cluster] advertise to a name in the certificate"
    )]
    Certificate {
        /// Where they would call it.
        host: String,
        /// The fault that they would find.
        why: String,
    },
    /// A machine can't tell whether it is the one that founds the cluster.
    #[error(
        "[cluster] bootstrap requires this member's own address: set [cluster] advertise or POSTROAD_ADVERTISE"
    )]
    NoAdvertise,
    /// An address of a member is none.
    #[error("'{0}' is not a valid member address: {1}")]
    Address(String, String),
    /// An earlier start found that this member must not go on.
    #[error("{0}")]
    Retired(String),
    /// `recover` would begin a generation that stops the one which serves.
    #[error(
        "{0} was replaced, and recovering it would stop its successor. To export its unreplicated messages, run 'postroad \
         site lost'. If the successor is permanently lost, delete {file} from this directory and repeat the command",
        file = retired::RETIRED
    )]
    Replaced(String),
    /// The state could not be stored.
    #[error("failed to store the cluster state: {0}")]
    State(#[from] postroad_durable::member::StateError),
    /// The words of the other members show that this one must not go on.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// The settings that came with the state can't be read.
    #[error("this version can't read the cluster settings: {0}")]
    Settings(#[from] serde_json::Error),
}
