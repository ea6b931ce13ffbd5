//! The engine: what a broker decides, as a deterministic state machine.
//!
//! The engine knows stores and their events, readers and consumers, named objects, joins, identities, credit. A
//! command goes in ([`Engine::handle`]); records, encoded as journal steps, and effects come out
//! ([`Engine::take_output`]); work between stores is done a bounded piece at a time ([`Engine::run`]).
//!
//! The engine must never know clocks, files, sockets, threads or protocols. Times come in with the command,
//! randomness with the start, and nothing that iterates a hash map can be seen from outside.
//!
//! The rule that everything else stands on: *decide, then apply*. Handlers look and decide; what they decide is a
//! list of records; only `apply` changes durable state, and replay uses the same `apply`.
//!
//! Where to look: `engine` is the loop. It owns four parts: `state` (what the journal rebuilds; `state::apply` alone changes
//! it), `client` (connections, producers, consumers), `work` (the step under way, tasks, timers) and `message` (what is read
//! back from the journal). `store`, `queue`, `channel` and `join` hold the rules of each kind of thing: a consumer of a queue
//! is chosen in `queue::dispatch`, hops are counted in `join::forward`, dead letters are made in `store::dead_letter`.
//! `manage` carries out what operators ask.

mod access;
mod broker;
mod channel;
mod client;
mod collections;
mod engine;
mod ingest;
mod join;
mod link;
mod manage;
mod message;
mod queue;
mod report;
mod scheduler;
mod session;
mod state;
mod storage;
mod store;
#[cfg(test)]
mod tests;
mod topic;
mod transaction;
mod view;

pub use postroad_api as admin;

pub use crate::scheduler::Now;
pub use engine::Engine;
pub use message::bodies::SegmentUse;
pub use postroad_engine_api::*;
pub use scheduler::output::{Output, StepBytes};
pub use state::members::Miscount;
pub use state::references::BrokenReference;
pub use state::salvage::{Mended, Mending, SalvagedStore};
pub use state::snapshot::PIECE as SNAPSHOT_PIECE;
pub use topic::TOPICS;
