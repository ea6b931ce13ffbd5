//! The numbered protocol for publications, as state machines (docs/adr/0017-numbered-publications.md).
//!
//! ```text
//!            Offer             Transfer
//! Outbox ──────────▶ Keeper ──────────▶ Inbox
//! origin ◀────────── hub    ◀────────── receiver
//!            Report            confirmed number
//! ```
//!
//! The *origin* accepts a publication, numbers it, and gives it its [`Audience`]. Its *keepers* are its hubs if it is a leaf, and
//! otherwise the origin itself. A keeper sends the publication to each *receiver* that is owed it, and names the number that must
//! arrive first. A *hole* is a number that a keeper lacks and that a receiver may be owed, so only another keeper can vouch for it.
//!
//! Each machine serves one origin. It takes an input and returns actions; its owner stores the messages, and makes the new state
//! durable together with the actions. Offers arrive in order. Everything else may be lost, repeated or late.
//!
//! This crate must never know the engine, routes, topics or message bodies.

mod audience;
pub mod carrier;
pub mod inbox;
pub mod keeper;
pub mod outbox;
#[cfg(test)]
mod tests;

pub use audience::{Audience, Interval, Time};

/// The place of a publication among those of its origin. The first one is 1.
pub type Number = u64;

/// A keeper's statement to one receiver: it is owed nothing between `previous` and `number`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Transfer {
    /// The last number that the transfer covers.
    pub number: Number,
    /// The number that the receiver must have reached first.
    pub previous: Number,
    /// Whether it carries the publication `number`. Otherwise the receiver is not owed that one either.
    pub has_body: bool,
    /// The time of the receiver's latest subscription that the keeper knows.
    pub roster: Time,
    /// The latest time in the audiences of a leaf's publications. Subscriptions up to it may be owed them.
    pub audience: Time,
}

/// A keeper's progress, for the origin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Report {
    /// The keeper has stored what its receivers are owed up to this number.
    pub stored: Number,
    /// They have confirmed all of it up to this one.
    pub delivered: Number,
}
