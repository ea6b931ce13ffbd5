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
//! The folders form three layers, which ARCHITECTURE.md draws: `engine` and `manage` on top, `federation` behind its one interface,
//! and the single broker. Parts that need no `State` are crates of their own, such as `postroad_store` and `postroad_network`.

mod access;
mod broker;
mod channel;
mod client;
mod collections;
mod definition;
mod engine;
mod federation;
mod hooks;
mod ingest;
mod join;
mod manage;
mod message;
mod queue;
mod report;
mod scheduler;
mod session;
mod state;
mod storage;
mod store;
mod subscription;
#[cfg(test)]
mod tests;
mod topic;
mod traffic;
mod transaction;
mod trigger;
mod upgrade;
mod view;

pub use postroad_api as admin;

pub use crate::channel::fanout::TOPICS;
pub use crate::engine::salvage::{Mended, Mending, SalvagedStore};
pub use crate::scheduler::Now;
pub use crate::state::runtime::DiskRoom;
pub use engine::Engine;
pub use message::bodies::SegmentUse;
pub use postroad_engine_api::*;
pub use postroad_record::Fork;
pub use scheduler::output::{Output, StepBytes};
pub use state::apply::ReplayError;
pub use state::draft::Snapshot;
pub use state::generation::{Lost, LostAt, LostMessage};
pub use state::members::Miscount;
pub use state::references::BrokenReference;
pub use state::selectors::UnreadableSelector;
pub use state::snapshot::PIECE as SNAPSHOT_PIECE;
pub use upgrade::Migration;
