//! The ways of a publication into the queues of its subscriptions.

pub(crate) mod batch;
pub(crate) mod bypass;
pub(crate) mod direct;
