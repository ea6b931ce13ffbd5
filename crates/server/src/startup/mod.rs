//! The wiring: how a broker starts in its data folder, takes its definitions, and stops.

pub(crate) mod broker;
pub(crate) mod define;
pub(crate) mod drift;
pub(crate) mod files;
mod invited_links;
pub(crate) mod lost;
pub(crate) mod offline;
pub(crate) mod starting;
pub(crate) mod storage;
pub(crate) mod sync;
pub(crate) mod upgrade;
