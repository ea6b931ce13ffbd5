//! The broker as a process: sockets, timers, threads, the journal's files, signals.
//!
//! This crate decides which thread does which work. One *reactor* serves sockets and runs the protocol engines, and
//! beside them the *engine loop*, which drives engine and journal (docs/adr/0004 says why on the same thread); the
//! journal has two threads of its own, and one reads back from it (`loader`); HTTP has one. Commands and effects
//! cross between them in batches.
//!
//! This crate must never know the meaning of a command. It decides nothing about messages.
//!
//! Where to look: `startup` (start, stop and the data directory), `reactor` (sockets, TLS and WebSocket), `engine_loop` (the loop
//! around the engine), `handoff` (the channels to it and back), `auth` (credentials), `cluster` (a member of a cluster),
//! `stats` (statistics and alarms), `observe` (histograms and traces), `audit`, `salvage`, [`logging`] and [`http`] (REST).

mod audit;
mod auth;
mod clock;
mod cluster;
mod engine_loop;
mod handoff;
pub mod http;
pub mod logging;
mod observe;
mod reactor;
mod salvage;
mod startup;
mod stats;
mod tasks;
mod tools;
mod web;

pub use crate::auth::certificates::{check_certificates, check_tls};
pub use crate::auth::company::check_company_logins;
pub use crate::auth::generated_admin::{GENERATED_ADMIN, generated_password_file};
pub use crate::auth::login::{Caller, LoginError, Logins, Users, Via};
pub use crate::auth::passwords::keep as hash_password;
pub use crate::auth::secured::keep_secured;
pub use crate::startup::broker::Broker;
pub use crate::startup::lost::{LostError, LostMessages};
pub use crate::startup::offline::{check_data, leave_cluster, separate};
pub use crate::startup::storage::{BACKUP, StorageError, UNFINISHED_RESTORE};
pub use crate::startup::upgrade::{UpgradeReport, check_upgrade};
pub use cluster::MemberError;
pub use postroad_engine::Migration;
pub use postroad_engine::{LostAt, LostMessage};
pub use salvage::{SalvageError, salvage};

use crate::cluster::retired::Note;
use crate::handoff::admin::ReloadFlags;
use crate::startup::broker::{bind_all, setup};
use crate::startup::storage::Storage;
use clock::Clock;
use postroad_api::Reload;
use postroad_config::{Config, Diagnostic, Listener, Options, Overrides, Protocol, SecurityMode, Severity};
use postroad_durable::Reading;
use postroad_model::name::check_broker_name;
use postroad_model::refusal::Refusal;
use std::net::SocketAddr;
use std::path::PathBuf;
use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

/// How long a leader waits before it tries again to apply the file of all members.
const ROLLOUT_RETRY: std::time::Duration = std::time::Duration::from_secs(10);

/// On which thread the engine runs (docs/adr says why the default is what it is).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EngineThread {
    /// On one of its own.
    Own,
    /// On the reactor's.
    #[default]
    Reactor,
}

/// How to start a broker from the command line.
#[derive(Clone, Debug, Default)]
pub struct ServeOptions {
    /// The configuration file; without one the broker is in development mode.
    pub config_file: Option<PathBuf>,
    /// The data folder, if not the configuration's.
    pub data_dir: Option<PathBuf>,
    /// The broker's name, if not the configuration's.
    pub name: Option<String>,
    /// The listeners, if not the configuration's.
    pub listeners: Vec<Listener>,
    /// Listeners beyond loopback are allowed in open mode.
    pub allow_open_remote: bool,
    /// Data that has run with logins may be opened without them.
    pub without_logins: bool,
    /// It serves operators only: no client and no neighbour reaches it, and it calls nobody.
    pub isolated: bool,
    /// Where the engine runs.
    pub engine_thread: EngineThread,
    /// Members of the cluster that this broker is to join: `HOST`, `HOST:PORT` or a URL. Of no account once it is a member.
    pub join: Vec<String>,
}

/// Why a broker can't start, or ended.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The configuration has errors.
    #[error("invalid configuration:\n{0}")]
    Config(postroad_config::Report),
    /// The name on the command line can't be a broker's.
    #[error(transparent)]
    Name(Refusal),
    /// A listener of the command line would let everybody in.
    #[error(
        "anyone who can reach {0} could use the broker without authentication: listen on 127.0.0.1, or configure users. On a \
         fully trusted network, add --allow-open-remote"
    )]
    OpenToNetwork(String),
    /// A listener of the command line needs a certificate.
    #[error("a TLS listener requires a certificate: configure [tls], or listen on {0} without TLS")]
    NoCertificate(String),
    /// The stored data can't be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The journal failed while the definitions were written.
    #[error("failed to write the definitions: {0}")]
    DurableEngine(#[from] postroad_durable::DurableError),
    /// An address can't be listened on.
    #[error(
        "can't listen on {address}: {source}. Stop the process that uses this address, or configure a different one"
    )]
    Bind {
        /// The address as it was written.
        address: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// A user's password can't be read.
    #[error("failed to read the password of user '{user}': {source}")]
    Password {
        /// The user.
        user: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// The settings of a directory or a token issuer can't be used.
    #[error("{table} can't be used: {reason}")]
    Company {
        /// `[ldap]` or `[oauth]`.
        table: &'static str,
        /// Why not.
        reason: String,
    },
    /// A certificate or its key can't be used.
    #[error(transparent)]
    Certificate(#[from] postroad_tls::FileError),
    /// The exporter of spans can't be started.
    #[error("failed to set up trace export: {0}")]
    Traces(#[source] std::io::Error),
    /// The system gives no thread.
    #[error("failed to start a thread: {0}")]
    Thread(#[source] std::io::Error),
    /// The engine loop ended because of an error.
    #[error(transparent)]
    Engine(engine_loop::EngineLoopError),
    /// The engine loop ended without a word.
    #[error("the engine thread exited unexpectedly; see the log")]
    EngineGone,
    /// A member of a cluster can't join, or go on.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// The data has run with logins, and no configuration file is named.
    #[error(
        "the data in {} previously required authentication: start with {}, or use --without-logins to allow access to \
         everyone on this machine",
        folder.display(), if file.as_os_str().is_empty() { "--admin-user or --config".to_owned() } else { format!("--config {}", file.display()) }
    )]
    Secured {
        /// The data folder.
        folder: PathBuf,
        /// The configuration file with which it ran; empty if it had none.
        file: PathBuf,
    },
    /// The data has run with logins, and the configuration file has no users.
    #[error(
        "the data in {} previously required authentication, but {} defines no users: restore them, and check its 'include'. To \
         allow access without authentication, set [security] mode = \"open\", or use --without-logins",
        folder.display(), file.display()
    )]
    UsersMissing {
        /// The data folder.
        folder: PathBuf,
        /// The configuration file.
        file: PathBuf,
    },
    /// Signals can't be listened for.
    #[error("failed to install signal handlers: {0}")]
    Signal(#[source] std::io::Error),
}

/// Runs a broker until it is told to stop (SIGINT, SIGTERM) or its journal fails.
///
/// # Errors
/// [`ServeError`] says why it could not start or had to end.
pub fn serve(options: &ServeOptions) -> Result<(), ServeError> {
    serve_configured(configuration(options)?, options, |_| ())
}

/// Like [`serve`] without a file, with a configuration of [`Config::without_file`].
///
/// # Errors
/// [`ServeError`] says why it could not start or had to end.
pub fn serve_without_file(config: Config, options: &ServeOptions) -> Result<(), ServeError> {
    serve_and_announce(config, options, |_| ())
}

/// Like [`serve_without_file`]. Calls `announce` with the listeners' addresses when clients can connect. A member of a cluster
/// calls it when its sockets are bound, which may be before it has a leader.
///
/// # Errors
/// [`ServeError`] says why it could not start or had to end.
pub fn serve_and_announce(
    config: Config,
    options: &ServeOptions,
    announce: impl FnOnce(&[(Protocol, SocketAddr)]),
) -> Result<(), ServeError> {
    serve_configured(overridden(config, options)?, options, announce)
}

fn serve_configured(
    mut config: Config,
    options: &ServeOptions,
    announce: impl FnOnce(&[(Protocol, SocketAddr)]),
) -> Result<(), ServeError> {
    let mut announce = Some(announce);
    crate::auth::secured::check(&config, options)?;
    config.limits.max_connections = crate::startup::files::raise_limit(config.limits.max_connections);
    config.broker.max_connections = config.limits.max_connections;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(ServeError::Thread)?;
    // Before anything is served: a signal that comes right after the start must not end the process unheard.
    let mut signals = runtime.block_on(async { Signals::listen() }).map_err(ServeError::Signal)?;
    let clock = Clock::new();
    if let Some(transfer) =
        crate::startup::starting::answer_during(&config, || cluster::fetch::interrupted(&config))?
    {
        let fetching = signals.unless_stopped(resume_fetch(&config, transfer));
        let Some(()) = runtime.block_on(fetching).transpose()? else { return Ok(()) };
    }
    let mut reading = crate::startup::starting::answer_during(&config, || {
        Storage::read(&config.data_dir, setup(&config, clock))
    })?;
    // Before a joining member stores the cluster's data.
    crate::auth::secured::note(&config)?;
    crate::auth::generated_admin::provide(&config)?;
    let mut bound = None;
    let places = if options.join.is_empty() { &config.cluster.join } else { &options.join };
    let is_recovered = options.join.is_empty()
        && !reading.is_empty()
        && config.data_dir.join(crate::startup::storage::RECOVERED).exists();
    let wants_to_join = !places.is_empty() && !reading.is_member();
    if wants_to_join && is_recovered {
        tracing::warn!("ignoring `join` in [cluster]: this broker was recovered from a cluster member");
    } else if wants_to_join && !reading.is_empty() {
        // A founder is a single broker until the second member joins.
        if !cluster::is_bootstrapping(&config, places)? {
            return Err(MemberError::NotEmpty(config.data_dir.display().to_string()).into());
        }
    } else if wants_to_join {
        drop(reading);
        let sockets = bind_all(&config)?;
        let joining = signals.unless_stopped(cluster::join(&config, &sockets, places));
        match runtime.block_on(joining).transpose()? {
            None => return Ok(()),
            Some(cluster::Entered::Joined) => bound = Some(sockets),
            Some(cluster::Entered::Founds) => drop(sockets),
        }
        reading = Storage::read(&config.data_dir, setup(&config, clock))?;
    }
    let mut founding_file = None;
    if !reading.is_member() {
        let note = Note::of(&config.data_dir, &reading);
        if !config.is_isolated {
            note.check()?;
        }
        let served = serve_alone(&config, options, &runtime, &mut signals, (reading, clock), announce.take());
        match served.inspect_err(|error| note.keep(error))? {
            End::Stop | End::Restart => return Ok(()),
            End::Found(address, common, file) => {
                // Listeners keep their certificate until a restart, also if a reload has removed it.
                if file.tls.certificate.is_some() || config.tls.certificate.is_none() {
                    config.tls.clone_from(&file.tls);
                }
                founding_file = Some(*file);
                // The broker has stopped in order: what it has is where the cluster begins.
                let reading = Storage::read(&config.data_dir, setup(&config, clock))?;
                let id = *uuid::Uuid::new_v4().as_bytes();
                reading.found_cluster(address, id, common).map_err(MemberError::from)?;
            }
        }
        reading = Storage::read(&config.data_dir, setup(&config, clock))?;
    }
    let bound = bound.map_or_else(|| bind_all(&config), Ok)?;
    if let Some(announce) = announce {
        announce(&bound.iter().map(|it| (it.protocol, it.address)).collect::<Vec<_>>());
    }
    let signals = &mut signals;
    cluster::Node { config, founding_file, options, runtime: &runtime, signals, bound, clock }.serve(reading)
}

/// Fetches the snapshot for which an earlier process has discarded this member's data.
async fn resume_fetch(
    config: &Config,
    transfer: postroad_durable::member::Transfer,
) -> Result<(), ServeError> {
    let (sockets, certificates) = (bind_all(config)?, reactor::tls::Certificates::watched(config)?);
    tell_ready();
    cluster::fetch::replace(config, &sockets, &certificates, transfer).await
}

/// Makes a broker of its own of the last member that a cluster has, in a new generation.
///
/// # Errors
/// If the folder holds no member of a cluster, or a replaced one, is in use, or can't be written.
pub fn recover(options: &ServeOptions) -> Result<(), ServeError> {
    let config = configuration(options)?;
    let reading = Storage::read(&config.data_dir, setup(&config, Clock::new()))?;
    if !reading.is_member() {
        return Err(MemberError::NoMember(config.data_dir.display().to_string()).into());
    }
    if Note::of(&config.data_dir, &reading).says_replaced()? {
        return Err(MemberError::Replaced(config.data_dir.display().to_string()).into());
    }
    let left = reading.leave_cluster(|it| cluster::fencing::sign_alone(it, &config.data_dir));
    Ok(left.map(drop).map_err(MemberError::from)?)
}

/// Tells systemd, if that has started the process, that the start is over.
fn tell_ready() {
    if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
        tracing::warn!(%error, "failed to notify systemd that the broker is ready");
    }
}

/// How a broker came to its end.
enum End {
    /// Stop.
    Stop,
    /// Become the first member of a cluster, which is reached at this URL and has these settings from this file.
    Found(String, String, Box<Config>),
    /// Stop leading, and go on as a member: the next leader starts with the cluster's new settings.
    Restart,
}

/// Runs a broker of its own.
fn serve_alone(
    config: &Config,
    options: &ServeOptions,
    runtime: &Runtime,
    signals: &mut Signals,
    (reading, clock): (Reading, Clock),
    announce: Option<impl FnOnce(&[(Protocol, SocketAddr)])>,
) -> Result<End, ServeError> {
    let (found, mut founding) = mpsc::unbounded_channel();
    let advertised = cluster::advertised(config)?.unwrap_or_default();
    let founder = http::Founder { info: cluster::MemberInfo::new(config, advertised), found };
    let mut broker = Broker::start_on(config, options.engine_thread, reading, clock, Some(founder))?;
    if config.development && config.security.mode == SecurityMode::Open {
        tracing::warn!(
            "development mode (no configuration file): everyone on this machine has full access, and queues and channels are \
             auto-created"
        );
    }
    tell_ready();
    if let Some(announce) = announce {
        announce(broker.addresses());
    }
    let mut reloads = broker.reload_requests();
    let end = runtime.block_on(async {
        loop {
            let address = tokio::select! {
                end = watch(&mut broker, &mut reloads, options, signals) => return end,
                Some(address) = founding.recv() => address,
            };
            match broker.found_cluster() {
                Ok(common) => return Ok(End::Found(address, common.text(), Box::new(broker.config()))),
                Err(error) => {
                    tracing::error!(%error, "failed to convert this broker into a cluster member");
                }
            }
        }
    })?;
    if matches!(end, End::Found(..)) {
        tracing::info!("another machine is joining: restarting as the first member of a cluster");
    }
    tracing::info!("stopping");
    broker.stop()?;
    tracing::info!("stopped");
    Ok(end)
}

/// The configuration that the options name, with what they override.
///
/// # Errors
/// [`ServeError::Config`] with every error of the file.
pub fn configuration(options: &ServeOptions) -> Result<Config, ServeError> {
    let broker_name = postroad_config::host_name();
    let config = match &options.config_file {
        None => Config::development(&broker_name),
        Some(path) => {
            let allow_open_remote = options.allow_open_remote;
            let rules = Options { broker_name, allow_open_remote, stores_elsewhere: true };
            match postroad_config::load(path, &rules) {
                (Some(config), report) => {
                    report.diagnostics.iter().for_each(log_finding);
                    config
                }
                (None, report) => return Err(ServeError::Config(report)),
            }
        }
    };
    overridden(config, options)
}

/// A configuration with the options that override it.
fn overridden(mut config: Config, options: &ServeOptions) -> Result<Config, ServeError> {
    config.overrides = Overrides {
        data_dir: options.data_dir.clone(),
        name: options.name.clone(),
        listeners: options.listeners.clone(),
        allow_open_remote: options.allow_open_remote,
    };
    if let Some(container) = stats::memory_limit() {
        config.fit_into(container);
    }
    if let Some(folder) = &options.data_dir {
        config.data_dir.clone_from(folder);
    }
    if let Some(name) = &options.name {
        check_broker_name(name).map_err(ServeError::Name)?;
        config.broker.name.clone_from(name);
    }
    if !options.listeners.is_empty() {
        check_listeners(options, &config)?;
        let is_replaced =
            |listener: &Listener| options.listeners.iter().any(|own| own.protocol == listener.protocol);
        if !config.development && config.listeners != Listener::loopback() {
            for listener in config.listeners.iter().filter(|listener| !is_replaced(listener)) {
                let (protocol, address) = (listener.protocol.as_str(), listener.address());
                tracing::warn!(protocol, %address, "ignoring a listener in the configuration file, because --listen overrides it: add it \
                     with --listen");
            }
        }
        config.listeners.clone_from(&options.listeners);
    }
    if options.isolated {
        config.is_isolated = true;
        config.listeners.retain(postroad_config::Listener::serves_rest);
        tracing::warn!("running in isolated mode: clients and links are not served");
    }
    Ok(config)
}

/// The configuration that the file of a running broker would give now. Nothing is logged.
pub(crate) fn read_again(running: &Config) -> Result<Config, ServeError> {
    let Overrides { data_dir, name, listeners, allow_open_remote } = running.overrides.clone();
    let (config_file, isolated) = (running.file.clone(), running.is_isolated);
    let options = ServeOptions {
        config_file,
        data_dir,
        name,
        listeners,
        allow_open_remote,
        isolated,
        ..ServeOptions::default()
    };
    tracing::subscriber::with_default(tracing::subscriber::NoSubscriber::new(), || {
        let mut config = configuration(&options)?;
        config.limits.max_connections = crate::startup::files::raise_limit(config.limits.max_connections);
        Ok(config)
    })
}

/// Checks the listeners of the command line as those of a file are checked: nothing is open to the network by accident.
fn check_listeners(options: &ServeOptions, config: &Config) -> Result<(), ServeError> {
    let open = config.security.mode == SecurityMode::Open;
    let allowed = options.allow_open_remote || config.security.allow_open_remote;
    for listener in &options.listeners {
        if open && !allowed && !listener.is_loopback() {
            return Err(ServeError::OpenToNetwork(listener.address()));
        }
        if listener.tls && config.tls.certificate.is_none() {
            return Err(ServeError::NoCertificate(listener.address()));
        }
    }
    Ok(())
}

/// Logs what is wrong with the configuration. People read the file's lines with `postroad check`.
fn log_finding(finding: &Diagnostic) {
    let Diagnostic { severity, code, file, line, message, advice, .. } = finding;
    match severity {
        Severity::Warning if advice == postroad_config::OLDER_COMPATIBILITY_ADVICE => {
            logging::warn_of_older_compatibility(&format!("{file}:{line}: {message}"));
        }
        Severity::Warning => tracing::warn!(%code, file, line, advice, "configuration: {message}"),
        Severity::Error => tracing::error!(%code, file, line, advice, "configuration: {message}"),
    }
}

/// The signals that a broker obeys.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

impl Signals {
    /// Listens from now on. Needs a runtime around it.
    fn listen() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// The result of `work`; `None` if a signal to stop comes first.
    async fn unless_stopped<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            done = work => Some(done),
            () = self.stop() => None,
        }
    }

    /// Waits for a signal to stop.
    async fn stop(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

/// Watches over a running broker: until a signal to stop, or its own end. SIGHUP reads the file again.
async fn watch(
    broker: &mut Broker,
    reloads: &mut mpsc::Receiver<http::ReloadCall>,
    options: &ServeOptions,
    signals: &mut Signals,
) -> Result<End, ServeError> {
    let mut next_rollout = tokio::time::Instant::now();
    loop {
        let gate = broker.gate().cloned();
        let agreed_file = async {
            let Some(gate) = gate else { return std::future::pending().await };
            tokio::time::sleep_until(next_rollout).await;
            gate.agreed_file().await.clone()
        };
        let (asked, agreed) = tokio::select! {
            ended = broker.ended() => return ended.map(|()| End::Stop),
            _ = signals.terminate.recv() => return Ok(End::Stop),
            _ = signals.interrupt.recv() => return Ok(End::Stop),
            _ = signals.hangup.recv() => (None, None),
            Some(call) = reloads.recv() => (Some(call), None),
            file = agreed_file => (None, Some(file)),
        };
        let flags = asked.as_ref().map(|_| broker.admin().take_reload_flags()).unwrap_or_default();
        // On a full disk its answers may never come, and the broker must still hear that it is to stop.
        let outcome = tokio::select! {
            outcome = reload(broker, options, flags, agreed.as_ref()) => outcome,
            () = signals.stop() => return Ok(End::Stop),
        };
        if let (None, Ok(effect)) = (&asked, &outcome) {
            broker.audit.write_steps(&audit::Record::of_file(), effect).await;
        }
        match &outcome {
            Ok(Reload { created, changed, deleted, refused, needs_restart, .. }) => tracing::info!(
                created = created.len(),
                changed = changed.len(),
                deleted = deleted.len(),
                refused = refused.len(),
                needs_restart = needs_restart.join(", "),
                "configuration reloaded"
            ),
            Err(why) => {
                // A report about a file has a line for each error: the first one is enough here.
                let why = why.lines().next().unwrap_or_default();
                tracing::error!(why, "failed to reload the configuration: no changes were applied");
            }
        }
        if agreed.is_some() {
            if outcome.as_ref().is_ok_and(|it| !it.needs_restart.is_empty()) {
                return Ok(End::Restart);
            }
            next_rollout = tokio::time::Instant::now() + ROLLOUT_RETRY;
        }
        if let Some(call) = asked {
            // The caller may have gone.
            let _ = call.send(outcome);
        }
    }
}

/// Reads the configuration again, as at the start, and applies it. `agreed` is the file with which all members have started, if
/// that is the reason.
async fn reload(
    broker: &Broker,
    options: &ServeOptions,
    flags: ReloadFlags,
    agreed: Option<&cluster::Fingerprint>,
) -> Result<Reload, String> {
    if options.config_file.is_none() {
        return Err("this broker is running without a configuration file".to_owned());
    }
    let mut config = configuration(options).map_err(|error| {
        if let ServeError::Config(report) = &error {
            report.diagnostics.iter().for_each(log_finding);
        }
        error.to_string()
    })?;
    config.limits.max_connections = crate::startup::files::raise_limit(config.limits.max_connections);
    if let Some(agreed) = agreed {
        if !broker.fingerprint(&config)?.spelled_like(agreed).agrees_with(agreed) {
            return Err(
                "the leader's configuration file or secrets have changed since the members were started"
                    .to_owned(),
            );
        }
        tracing::info!("applying the changed configuration file: all members have restarted with it");
    } else if config.users.is_empty()
        && config.security.mode == SecurityMode::Open
        && broker.config().security.mode == SecurityMode::Secure
    {
        // An empty file, such as a failed template leaves, would lock out the operator who must undo the reload.
        return Err(
            "the file has no users, and changing the [security] mode requires a restart: add a user, or restart the broker"
                .to_owned(),
        );
    }
    broker.redefine_with(&config, flags).await
}
