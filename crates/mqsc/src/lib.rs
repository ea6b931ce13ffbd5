//! IBM MQ's administration commands, carried out by a broker's management API (MQI-20).
//!
//! `postroad mqsc` reads a [`Command`] from MQSC text, and the MQI library from PCF. [`execute`] runs it over the management node of
//! an AMQP connection, so the broker checks the user's permissions and writes the audit log as for REST.
//!
//! | module | subject |
//! | --- | --- |
//! | `command`, `reply` | commands, their MQSC text, and their results |
//! | `table` | the commands of each type of object, and the settings that their attributes change |
//! | `execute`, `namelist`, `network`, [`subscriptions`] | the requests that a command makes |
//! | [`api`] | the management node |
//!
//! It decides no permission, and does not know PCF.

pub mod api;
mod command;
mod execute;
mod namelist;
mod network;
mod reply;
pub mod subscriptions;
mod table;

pub use command::{Command, Filter, Operator, Verb, script};
pub use execute::{execute, inquire_queue};
pub use postroad_import::attributes::{Kind, keywords};
pub use reply::{Error, Reply, Result, Row, Value, reason};
pub use table::row;
