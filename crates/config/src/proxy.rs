//! `[proxy]`: the HTTP proxy through which links over WebSocket are made.

use crate::Password;

/// `[proxy]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxySettings {
    /// The host of `url`.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The user, if the proxy wants a login by HTTP Basic.
    pub user: Option<String>,
    /// The user's password.
    pub password: Option<Password>,
    /// Hosts that are called directly. One that begins with a dot stands for all names that end so.
    pub except: Vec<String>,
}

impl ProxySettings {
    /// Whether a host is called through the proxy.
    #[must_use]
    pub fn serves(&self, host: &str) -> bool {
        let host = host.to_ascii_lowercase();
        let names =
            |entry: String| if entry.starts_with('.') { host.ends_with(&entry) } else { host == entry };
        !self.except.iter().map(|entry| entry.to_ascii_lowercase()).any(names)
    }
}
