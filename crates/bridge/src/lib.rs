//! Bridges: outgoing connections to AMQP 1.0 and MQTT servers of any make.
//!
//! **What it is.** [`Bridge`], the protocol adapter of one such connection. To the server it is a client. To the engine it is a
//! client too, with a consumer for each rule that sends and a producer for each rule that fetches. It settles a message on one side
//! when the other side has confirmed it, so a message crosses at least once.
//!
//! - `bridge`: the connection, its end, and which flow gets which event;
//! - `outflow`, `inflow`: one rule that sends, and one that fetches;
//! - `wire`: the trait of a protocol in the client's role; `amqp`, `mqtt`: the two protocols;
//! - `setup`: settings, and the status that outlasts a connection; `timer`: delays and rate limits;
//! - `triage`: tells a bad message from a busy server; `budget`: bounds the cost of retries.
//!
//! **What it must never know.** Sockets, threads, the time, or when to connect again. It keeps no truth: the engine and the server
//! have every message that is not confirmed.

mod addressed;
mod amqp;
mod bridge;
mod budget;
mod inflow;
mod mqtt;
mod outflow;
mod setup;
mod timer;
mod triage;
mod wire;

pub use bridge::Bridge;
pub use setup::{BridgeBit, FlowStatus, Setup, SharedStatus, Status};
