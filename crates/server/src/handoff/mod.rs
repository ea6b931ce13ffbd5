//! The ways between the engine loop and those who use it: connections and the handlers of REST.

pub(crate) mod mailbox;
