//! Bytes on their way to a client, for adapters of all protocols.
//!
//! - [`Output`]: chunks that wait to be written, shared with the messages that they come from;
//! - [`Outgoing`]: how much of what the engine sent has been written, so that the engine can hold back the rest;
//! - [`Budget`] and [`Share`]: memory that all connections have together, and the part of one.
//!
//! What it must never know: protocols, sockets.

mod budget;
mod outgoing;
mod output;

pub use budget::{Budget, Share};
pub use outgoing::Outgoing;
pub use output::Output;
