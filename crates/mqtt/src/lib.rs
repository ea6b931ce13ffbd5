//! MQTT 3.1.1 and 5.0: packets to values, and back.
//!
//! **What it is.** A pure codec. Both versions have the same types; [`Version`] says which bytes they are. [`decode`] takes a
//! packet from the beginning of what was read, [`Packet::encode`] writes one. Payloads are slices of the input, never copies.
//!
//! **What it knows.** Encodings, and which values and properties a packet may have. Every length is checked against what is
//! there, and no count sizes an allocation. Sections that comments name are those of MQTT 5.0.
//!
//! **What it must never know.** Sessions, subscriptions, the order of packets, time.

mod connect;
mod error;
mod packet;
mod properties;
mod publish;
mod read;
pub mod reason;
mod subscribe;
#[cfg(test)]
mod tests;
mod write;

pub use connect::{ConnAck, Connect, Dialect, Will};
pub use error::{DecodeError, EncodeError};
pub use packet::{Ack, AckKind, Disconnect, MAX_PACKET, Packet, decode};
pub use properties::{Properties, fits, is_safe, made_safe, read_user_properties, write_user_properties};
pub use publish::{Publish, QoS};
pub use subscribe::{Filter, Retain, SubAck, Subscribe, Unsubscribe};

/// The version that a connection speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// 3.1.1. The few clients that say 3.1 are served alike.
    #[default]
    V3,
    /// 5.0.
    V5,
}
