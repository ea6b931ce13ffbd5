//! Credentials: users, passwords and certificates, and the throttle for those who guess.

pub(crate) mod certificates;
pub(crate) mod link_files;
pub(crate) mod login;
pub(crate) mod passwords;
pub(crate) mod secured;
pub(crate) mod throttle;
