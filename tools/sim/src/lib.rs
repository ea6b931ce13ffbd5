//! The simulator: one broker with everything that decides (engine, journal and recovery, protocol adapter, AMQP engine) and
//! nothing that is left to chance but by the seed: sockets, files, threads and clocks are replaced.
//!
//! **What it knows.** How the server's engine loop drives the parts, what the specification promises, and a naive model of the
//! durable state. **What it must never know.** How the engine decides; the checkers share with it the records' types only.
//!
//! - `world` puts it together and turns; `life` starts, stops, kills and copies, `lines` carries bytes and listens; `broker`
//!   is one life of the broker around the engine that the server has too, `line` a connection with the broker's `end`, `client`
//!   a client, `transaction` what it has with the coordinator;
//! - `messages` are compared to the byte; `ledger` is the naive model of the records, `shadow` what clients know;
//! - `catalogue`, `workload`, `faults` are what happens, `healing` the end without faults; `check` has a file for each
//!   promise; `run` is a run from a seed;
//! - `profile` is the features of a run; `policies` is the operator who changes policies.
//!
//! `network` is a world of its own: two such brokers with links between them, whose lines are cut, stall and bring old bytes.
//! `cluster` puts three members in the place of the one broker.
//! `sites` is a world of its own: a cluster at two sites, with planned and forced switches.
//! `disks` fills the small disks of a broker, a cluster or two sites, steps the clock, and requires progress.
//! `topics` is another one: users publish to topics and subscribe to filters, while their rights change.
//!
//! Beside the engine runs a twin whose hash tables get other seeds again and again, and whose output is taken in other
//! pieces: both must give the same.
//!
//! A run has two phases: chaos, in which everything may happen and safety is checked at every step; and healing, in which
//! nothing disturbs and everything that can be delivered must be.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod broker;
pub mod catalogue;
pub mod check;
pub mod client;
mod cluster;
pub mod disks;
pub mod end;
pub mod engine_time;
pub mod faults;
pub mod healing;
pub mod ledger;
pub mod life;
pub mod line;
pub mod lines;
pub mod messages;
pub mod network;
pub mod policies;
pub mod profile;
pub mod random;
pub mod run;
pub mod shadow;
pub mod sites;
pub mod topics;
pub mod transaction;
pub mod workload;
pub mod world;

#[cfg(test)]
mod tests;
