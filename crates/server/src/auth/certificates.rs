//! The files of `[tls]` in a running broker: read at the start, and again whenever their content changes (TLS-2).

use crate::auth::login::Logins;
use postroad_config::{ClientCertificate, Config, Listener, ListenerOptions, Password, TlsSettings};
use postroad_model::id::WallMs;
use postroad_model::tls::TlsPolicy;
use postroad_tls::{ClientAuthorities, Facts, FileError, Identity, Revocations, ServerConfig, Trust};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The time between two looks at the files. A file watcher would miss the symbolic links that Kubernetes and certbot swap.
const PERIOD: Duration = Duration::from_secs(2);

/// The certificates that `[tls]` names, as they were read last. New connections use them; open ones keep theirs, unless that is revoked.
#[derive(Clone, Debug)]
pub(crate) struct Certificates {
    current: Arc<Mutex<Current>>,
}

/// The state of the certificates, for alarms and metrics.
#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    /// The earliest expiry in the broker's chain of certificates.
    pub(crate) expires: Option<WallMs>,
    /// The files have changed, and can't be used.
    pub(crate) fault: Option<FileError>,
}

/// The part of a configuration from which [`Current`] is read.
#[derive(Clone, Debug, Default, PartialEq)]
struct Settings {
    tls: TlsSettings,
    /// The listeners with TLS. The files must suit each.
    listeners: Vec<Listener>,
    /// The configuration file, for errors.
    file: PathBuf,
}

impl Settings {
    fn of(config: &Config) -> Self {
        let listeners = config.listeners.iter().filter(|listener| listener.tls).cloned().collect();
        Self { tls: config.tls.clone(), listeners, file: config.file.clone().unwrap_or_default() }
    }
}

/// The broker's end of the handshakes of its listeners.
#[derive(Clone, Debug)]
struct Server {
    identity: Identity,
    clients: Option<ClientAuthorities>,
    policy: TlsPolicy,
    /// One for each kind of listener. Each has its own sessions, so none is resumed under another policy.
    configs: Vec<((TlsPolicy, ClientCertificate), Arc<ServerConfig>)>,
}

impl Server {
    /// The error completes a sentence about the listener.
    fn config(&mut self, options: &ListenerOptions) -> Result<Arc<ServerConfig>, &'static str> {
        let kind = (options.tls_policy(), options.client_certificate);
        if let Some((_, config)) = self.configs.iter().find(|(known, _)| *known == kind) {
            return Ok(Arc::clone(config));
        }
        let clients = match self.clients.clone() {
            clients if kind.1.is_optional() => clients,
            Some(clients) => Some(clients.mandatory()),
            None => return Err("requires client certificates, but [tls] has no client_ca"),
        };
        let config = self.identity.listener(&kind.0.or(&self.policy), clients);
        let config =
            config.ok_or("allows no cipher suite for the type of the broker's key (RSA or ECDSA)")?;
        self.configs.push((kind, Arc::clone(&config)));
        Ok(config)
    }
}

#[derive(Clone, Debug)]
struct Current {
    settings: Settings,
    /// A hash of the files' content when they were last tried.
    content: u64,
    own: Option<Server>,
    /// Without one those count that the system trusts.
    trust: Option<Trust>,
    health: Health,
    revocations: Arc<Revocations>,
    /// Those whose logins end with their certificates.
    logins: Option<Logins>,
}

impl Current {
    fn read(settings: &Settings) -> Result<Self, FileError> {
        let tls = &settings.tls;
        // Taken first: a file that changes meanwhile is read again.
        let content = content(tls);
        let clients = |file| ClientAuthorities::read(file, tls.client_crl.as_deref());
        let clients = tls.client_ca.as_deref().map(clients).transpose()?;
        let revocations = clients.as_ref().map(ClientAuthorities::revocations).unwrap_or_default();
        let (mut own, mut health) = (None, Health::default());
        if let (Some(certificate), Some(key)) = (&tls.certificate, &tls.key) {
            let identity = identity(tls, certificate, key)?;
            let server =
                own.insert(Server { identity, clients, policy: tls.policy.clone(), configs: Vec::new() });
            for listener in &settings.listeners {
                let unsuited = |why| format!("the listener at {} {why}", listener.address());
                server
                    .config(&listener.options)
                    .map_err(|why| FileError::new(&settings.file, unsuited(why)))?;
            }
            health.expires = Some(Facts::end_of_chain(certificate)?);
        }
        let trust = tls.ca.as_deref().map(Trust::of_file).transpose()?;
        Ok(Self { settings: settings.clone(), content, own, trust, health, revocations, logins: None })
    }

    fn replace(&mut self, mut later: Self) {
        // Listeners stay as they are until the next start, and those with TLS go on needing a certificate.
        if later.own.is_none() {
            (later.own, later.health.expires) = (self.own.take(), self.health.expires);
        }
        later.logins = self.logins.take();
        *self = later;
        self.tell_logins();
    }

    fn tell_logins(&self) {
        if let Some(logins) = &self.logins {
            logins.revoke(&self.revocations);
        }
    }
}

/// Reads a certificate and its key, which may be encrypted.
pub(crate) fn identity(
    settings: &TlsSettings,
    certificate: &Path,
    key: &Path,
) -> Result<Identity, FileError> {
    let read = |file: &PathBuf| {
        Password::File(file.clone()).read().map_err(|error| FileError::new(file, error.to_string()))
    };
    let passphrase = settings.key_password_file.as_ref().map(read).transpose()?;
    Identity::unlock(certificate, key, passphrase.as_deref())
}

fn content(settings: &TlsSettings) -> u64 {
    let TlsSettings { certificate, key, key_password_file, ca, client_ca, client_crl, policy: _ } = settings;
    let mut hasher = DefaultHasher::new();
    for file in [certificate, key, key_password_file, ca, client_ca, client_crl].into_iter().flatten() {
        std::fs::read(file).map_err(|error| error.kind()).hash(&mut hasher);
    }
    hasher.finish()
}

/// Whether a broker could use the files that `[tls]` names.
///
/// # Errors
/// [`FileError`] names the first that it could not use, and why.
pub fn check_certificates(settings: &TlsSettings) -> Result<(), FileError> {
    Current::read(&Settings { tls: settings.clone(), ..Settings::default() }).map(drop)
}

/// The same, and whether the files suit the TLS settings of each listener.
///
/// # Errors
/// [`FileError`] names the first file that a broker could not use, and why.
pub fn check_tls(config: &Config) -> Result<(), FileError> {
    Certificates::read(config).map(drop)
}

impl Certificates {
    /// Reads the files once.
    pub(crate) fn read(config: &Config) -> Result<Self, FileError> {
        Ok(Self { current: Arc::new(Mutex::new(Current::read(&Settings::of(config))?)) })
    }

    /// Reads the files, and follows their changes until the last clone is dropped.
    pub(crate) fn watched(config: &Config) -> Result<Self, crate::ServeError> {
        let certificates = Self::read(config)?;
        let shared = Arc::downgrade(&certificates.current);
        let watch = move || {
            let mut failed = None;
            while let Some(current) = shared.upgrade() {
                failed = Self { current }.look(failed);
                std::thread::sleep(PERIOD);
            }
        };
        let thread = std::thread::Builder::new().name("postroad-tls".to_owned());
        thread.spawn(watch).map_err(crate::ServeError::Thread)?;
        Ok(certificates)
    }

    /// Takes the files if they have changed. Certificate and key are replaced one after the other, so content that can't be
    /// used is a fault only at the second look. The result is such content, and `failed` is the last result.
    fn look(&self, failed: Option<u64>) -> Option<u64> {
        let Current { settings, content: known, .. } = self.current().clone();
        let found = content(&settings.tls);
        if found == known {
            return None;
        }
        let read = Current::read(&settings);
        let mut current = self.current();
        match read {
            // The configuration was reloaded meanwhile.
            _ if current.content != known || current.settings != settings => {}
            Ok(later) => {
                current.replace(later);
                tracing::info!("certificates reloaded: new connections use the updated files");
            }
            Err(error) if failed == Some(found) => {
                tracing::error!(%error, "failed to load the changed certificates: keeping the previous ones");
                (current.content, current.health.fault) = (found, Some(error));
            }
            Err(_) => return Some(found),
        }
        None
    }

    /// Applies `[tls]` of a follower's file. The leader reloads everything else for the whole cluster.
    pub(crate) fn reload(&self, running: &Config) {
        match crate::read_again(running).and_then(|config| Ok(Self::read(&config)?)) {
            Ok(later) => self.replace(&later),
            Err(error) => tracing::error!(%error, "failed to reload [tls]: keeping the previous settings"),
        }
        tracing::warn!(
            "SIGHUP is ignored, except for [tls]: only the leader reloads its configuration file. Run 'postroad config reload'"
        );
    }

    /// From now on those count that were read later.
    pub(crate) fn replace(&self, later: &Self) {
        let later = later.current().clone();
        self.current().replace(later);
    }

    /// From now on these logins end when their certificates are revoked.
    pub(crate) fn guard(&self, logins: Logins) {
        let mut current = self.current();
        current.logins = Some(logins);
        current.tell_logins();
    }

    pub(crate) fn security_log(&self) -> Option<crate::audit::SecurityLog> {
        self.current().logins.as_ref().map(|logins| logins.security.clone())
    }

    pub(crate) fn revocations(&self) -> Arc<Revocations> {
        Arc::clone(&self.current().revocations)
    }

    /// The settings of a listener. It keeps its options until a restart, so files that were reloaded may not suit it.
    pub(crate) fn own(&self, options: &ListenerOptions) -> Result<Arc<ServerConfig>, String> {
        let mut current = self.current();
        let server = current.own.as_mut().ok_or("no certificate is set in [tls]")?;
        server.config(options).map_err(|why| format!("until the broker is restarted, this listener {why}"))
    }

    /// `[tls]`, as it was read last.
    pub(crate) fn settings(&self) -> TlsSettings {
        self.current().settings.tls.clone()
    }

    /// The authorities of neighbours.
    pub(crate) fn trust(&self) -> Option<Trust> {
        self.current().trust.clone()
    }

    pub(crate) fn health(&self) -> Health {
        self.current().health.clone()
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
