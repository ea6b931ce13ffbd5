//! What clients and operators do wrong, against the built broker over real sockets: each fault gets its error, one line
//! in the log, and touches nothing else.

mod broker;
mod frames;
mod links;
mod log;
mod logins;
mod many;
mod messages;
mod mqtt;
mod neighbours;
mod peer;
mod silence;
mod start;
mod tables;
