//! The rules of durable and shared subscriptions. Each rule has one implementation for all forms of subscription.
//!
//! A subscription is an [`Object`](crate::channel::named_object::Object) with a reader of a channel or of `$topics`. Its backlog is
//! either the unread part of that log, or a queue that the reader fills.
//!
//! | module | rule |
//! | --- | --- |
//! | [`identity`] | Its identity, and how a dead letter's header records it |
//! | [`matching`] | Which events it gets: topic filter, permissions, selector and no-local |
//! | [`expiry`] | Events that expire in its backlog |
//! | [`retry`] | Dead letters that return to it |
//! | [`lifetime`] | When an unused one is deleted |
//! | [`limits`] | Its length and byte limits, and its offline timeout |
//! | [`view`] | Its description for operators |

pub(crate) mod expiry;
pub(crate) mod identity;
mod inject;
pub(crate) mod leftover;
pub(crate) mod lifetime;
pub(crate) mod limits;
pub(crate) mod matching;
pub(crate) mod retry;
pub(crate) mod view;

pub(crate) use inject::inject;
