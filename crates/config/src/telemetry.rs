//! `[log]` and `[traces]`: the broker's reports about its work.

use serde::{Deserialize, Serialize};

/// `[log]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LogSettings {
    /// The least severe level that is written.
    pub level: LogLevel,
    /// The form of a line.
    pub format: LogFormat,
    /// The address to which notices are sent as messages.
    pub notices: Option<String>,
    /// The address to which audit records are sent as messages.
    pub audit: Option<String>,
}

impl Default for LogSettings {
    fn default() -> Self {
        Self { level: LogLevel::Info, format: LogFormat::Text, notices: None, audit: None }
    }
}

/// How much is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogLevel {
    /// An error.
    Error,
    /// And what may need attention.
    Warn,
    /// And what happened that an operator wants to know.
    Info,
    /// And what each part decided.
    Debug,
    /// And every frame.
    Trace,
}

impl LogLevel {
    /// The word, as logging filters take it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
            Self::Trace => "trace",
        }
    }
}

/// The form of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object, for programs.
    Json,
}

/// `[traces]`: the ways of single messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TraceSettings {
    /// The collector's URL for OTLP over HTTP. Without one the broker looks at no message for a trace.
    pub endpoint: Option<String>,
    /// Bytes of memory for the history of messages that have an id.
    pub history: u64,
}

impl Default for TraceSettings {
    fn default() -> Self {
        Self { endpoint: None, history: 16 << 20 }
    }
}
