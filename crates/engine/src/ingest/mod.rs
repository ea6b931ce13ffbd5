//! The way of a message into a store.

pub(crate) mod admit;
pub(crate) mod arrive;
pub(crate) mod post;
