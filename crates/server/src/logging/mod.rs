//! The log of the broker: one line for each event, on standard error.
//!
//! **What it knows:** how a line looks ([`fields`]), and that nobody waits for it ([`writer`]). A log that can't be written, or that nobody
//! reads, costs lines and nothing else. Whatever came from outside is escaped here, so no call has to think of it.
//!
//! **What it must never know:** what is logged.

mod fields;
mod json;
mod writer;

use postroad_config::{LogFormat, LogLevel, LogSettings};
use std::io::IsTerminal;
use std::sync::OnceLock;
use tracing_subscriber::{EnvFilter, reload};
use writer::LineWriter;

/// Bytes of lines that may wait to be written.
const BUFFER: usize = 1 << 20;

type Refilter = Box<dyn Fn(EnvFilter) -> Result<(), reload::Error> + Send + Sync>;

/// Replaces the filter of the log. Not set if `POSTROAD_LOG` decides, or if the application has a log of its own.
static REFILTER: OnceLock<Refilter> = OnceLock::new();

/// Warns that a `compatibility` value below 0.7 is ignored. A process does so once, however many places set such a value, and however
/// often it reads its file.
pub fn warn_of_older_compatibility(setting: &str) {
    static WARNING: std::sync::Once = std::sync::Once::new();
    let advice = postroad_config::OLDER_COMPATIBILITY_ADVICE;
    WARNING.call_once(|| tracing::warn!(setting, advice, "ignoring a compatibility value below 0.7"));
}

/// Changes the level of the running log.
pub(crate) fn set_level(level: LogLevel) {
    if let Some(Err(error)) = REFILTER.get().map(|refilter| refilter(EnvFilter::new(level.as_str()))) {
        tracing::error!(%error, "failed to change the log level");
    }
}

/// The log; dropping it waits a moment for the lines that are still to be written.
#[derive(Debug)]
#[must_use = "dropping this value flushes the log; without it, lines are lost at exit"]
pub struct Log {
    _writer: LineWriter,
}

/// Logs to standard error from now on. `POSTROAD_LOG` wins over the level of the settings.
///
/// # Errors
/// If the system gives no thread.
pub fn start(settings: &LogSettings) -> std::io::Result<Log> {
    let of_environment = EnvFilter::try_from_env("POSTROAD_LOG").ok();
    let is_fixed = of_environment.is_some();
    let filter = of_environment.unwrap_or_else(|| EnvFilter::new(settings.level.as_str()));
    let is_json = settings.format == LogFormat::Json;
    let writer =
        LineWriter::start(std::io::stderr(), BUFFER, if is_json { json::notice } else { writer::notice })?;
    // Internal errors go to standard error, and a program panics that can't write there.
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer.lines())
        .log_internal_errors(false);
    let refilter: Refilter = if is_json {
        let log = log.event_format(json::Json).with_filter_reloading();
        let handle = log.reload_handle();
        log.init();
        Box::new(move |filter| handle.reload(filter))
    } else {
        let log = log
            .with_ansi(std::io::stderr().is_terminal())
            .compact()
            .fmt_fields(fields::Escaped)
            .with_filter_reloading();
        let handle = log.reload_handle();
        log.init();
        Box::new(move |filter| handle.reload(filter))
    };
    if !is_fixed {
        REFILTER.get_or_init(|| refilter);
    }
    Ok(Log { _writer: writer })
}
