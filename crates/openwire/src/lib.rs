//! OpenWire, the protocol of ActiveMQ's clients, in versions 9 to 12: frames to values, and back.
//!
//! **What it is.** A pure codec for the loose encoding without a cache, which a client uses when the broker offers no other. A frame
//! is a length, a type byte, and the fields of a [`Structure`] in a fixed order. [`decode`] takes a frame from the beginning of what was
//! read, and [`Frames`] writes them. Properties and the bodies of maps and streams consist of [`Primitive`]s.
//!
//! **What it knows.** Layouts and Java's form of text. Sizes are checked before anything is allocated; nesting and the number of values
//! are bounded. The name of an exception's class is text: nothing is loaded.
//!
//! **What it must never know.** What a command means; sessions, credit, time.

mod field;
mod frame;
mod primitive;
pub mod scheduler;
mod structure;
#[cfg(test)]
mod tests;
pub mod text;

pub use frame::{Frames, decode, decode_envelope, decode_version};
pub use primitive::{Decoded, MAX_VALUES, Primitive, decode_list, decode_map, encode_list, encode_map};
pub use structure::*;

/// The versions whose commands have the layout of this crate.
pub const VERSIONS: std::ops::RangeInclusive<i32> = 9..=12;
/// How deep structures, and maps and lists, may lie in each other.
pub const MAX_DEPTH: u8 = 16;

/// Why bytes are no OpenWire.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// A frame is longer than the limit.
    #[error("a frame of {size} bytes exceeds the limit of {limit}")]
    TooLarge {
        /// Its bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// A field or a length reaches beyond the end.
    #[error("a frame or value is truncated")]
    Cut,
    /// Bytes follow the last field.
    #[error("{0} extra bytes after the last field of a frame or value")]
    Rest(usize),
    /// A type byte is unknown, or stands where it can't.
    #[error("the type {0} is unknown, or not allowed at this position")]
    Type(u8),
    /// More than [`MAX_DEPTH`] levels.
    #[error("values are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    /// More values than the limit.
    #[error("a frame, map or list has too many values")]
    TooMany,
    /// The name of a map's entry is no Unicode.
    #[error("a map key is not a string")]
    Name,
}
