//! The configuration file of a broker: read, judged, and turned into typed settings.
//!
//! One TOML file says what a broker is and what is defined on it. [`parse`] takes the text of one and gives both
//! the [`Config`] and a [`Report`]: everything that is wrong or doubtful in the file, all at once, each with
//! file, line, column, a stable code and what to do. A configuration with an error is never handed out.
//! [`load`] does the same for a file on disk; [`Config::development`] is what a broker without a file runs with.
//!
//! This crate knows how settings are written, their defaults, and the checks of a set of definitions before a broker
//! runs (names, references, joins that loop or stop, listeners open to the network). It must never know how a broker
//! works; running state; sockets, the journal, the engine.
//!
//! Reading goes in three steps, each in its own module: `table` (TOML to typed values, unknown keys),
//! `read` (tables to definitions), `check` (definitions against each other). Which settings a thing has, with units and
//! bounds, stands in `postroad_model::settings` alone.

mod check;
mod cluster;
mod company;
mod config;
mod diagnostic;
mod example;
mod export;
mod includes;
mod load;
mod names;
mod preset;
mod process;
mod proxy;
mod read;
pub mod reference;
mod save;
mod secrets;
mod shared;
mod source;
mod table;
mod telemetry;
mod value;
mod variables;

pub use cluster::{ClusterSettings, ReplicationMode, StandbyLoss, member_url};
pub use company::{LdapSettings, OauthSettings, Provider};
pub use config::{
    ClientCertificate, Config, DEFAULT_DATA_DIR, DeadLetterCompat, DeadLetterSettings, Definition,
    LimitSettings, Listener, ListenerOptions, Overrides, Password, Protocol, SecurityMode, SecuritySettings,
    StorageSettings, TlsSettings, ToolSettings, User,
};
pub use diagnostic::{Diagnostic, OLDER_COMPATIBILITY_ADVICE, Report, Severity};
pub use example::example;
pub use export::{SECRET_PREFIX, export, is_same_apart_from_paths};
pub use load::{Options, host_name, load, parse, parse_at};
pub use postroad_model::refusal::Code;
pub use preset::{ADMIN_PASSWORD, Preset};
pub use proxy::ProxySettings;
pub use save::{Saved, save};
pub use shared::{SharedBroker, SharedSettings};
pub use source::Position;
pub use telemetry::{LogFormat, LogLevel, LogSettings, TraceSettings};
pub use variables::References;

#[cfg(test)]
mod tests;
