//! The connection to a neighbour: calling, identities, and the requests of operators that cross it.

pub(crate) mod admin;
pub(crate) mod connect;
pub(crate) mod explain;
pub(crate) mod fencing;
pub(crate) mod filters;
pub(crate) mod identity;
