//! Credentials: users, passwords and certificates, logins by a company's directory or issuer, and the throttle for those who guess.

pub(crate) mod admin_disk;
pub(crate) mod certificates;
pub(crate) mod company;
mod company_login;
mod directory;
mod directory_groups;
mod es512;
pub(crate) mod exchange;
pub(crate) mod generated_admin;
pub(crate) mod identities;
mod issuer;
mod issuer_client;
pub(crate) mod link_files;
pub(crate) mod login;
pub(crate) mod membership;
pub(crate) mod openid;
pub(crate) mod passwords;
pub(crate) mod secured;
pub(crate) mod throttle;
