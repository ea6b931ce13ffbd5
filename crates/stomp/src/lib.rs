//! STOMP 1.0, 1.1 and 1.2: frames to values, and back.
//!
//! **What it is.** A pure codec. A [`Decoder`] takes a frame from the beginning of what was read, [`Frame::encode`] writes one. Between
//! frames a peer may send line ends, which show that it is there.
//!
//! **What it knows.** Headers, escapes, and how a body ends. Sizes are checked before anything is allocated.
//!
//! **What it must never know.** Commands, destinations, sessions, time.

mod frame;
#[cfg(test)]
mod tests;

pub use frame::{DecodeError, Decoder, Frame};

/// The version that a connection speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// 1.0: no escapes.
    #[default]
    V10,
    /// 1.1.
    V11,
    /// 1.2.
    V12,
}

impl Version {
    /// All of them, the best one first.
    pub const ALL: [Self; 3] = [Self::V12, Self::V11, Self::V10];

    /// As clients write it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::V10 => "1.0",
            Self::V11 => "1.1",
            Self::V12 => "1.2",
        }
    }
}
