//! IBM MQ's queued publish/subscribe: command messages that are sent to a control queue.

pub(crate) mod command;
pub(crate) mod header;
pub(crate) mod ineffective;
pub(crate) mod options;
pub(crate) mod queued;
