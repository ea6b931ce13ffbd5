//! A running broker: its threads, and the order in which it starts and stops.
//!
//! Start: read the journal, apply the configuration, bind every socket, and only then accept. Stop: tell the clients,
//! finish what is on its way to the disk, mark the clean stop.

use crate::audit::{Audit, Record};
use crate::auth::identities::{Hashed, Identities};
use crate::auth::login::{Logins, Users};
use crate::clock::Clock;
use crate::cluster::fencing::Fence;
use crate::cluster::{Amendment, Common, Fingerprint, LeaderTasks, MemberGate};
use crate::engine_loop::loader::Loader;
use crate::engine_loop::{EngineLoop, EngineLoopError, Helpers};
use crate::handoff::admin::{AdminError, AdminHandle, ReloadCall, ReloadFlags};
use crate::handoff::mailbox::EffectSender;
use crate::handoff::{EngineHandle, Input};
use crate::http::{Backups, ConsoleLogins, Forks, Founder, Limits, Origin, Places, Reach, ServerInfo};
use crate::observe::Observer;
use crate::reactor::Reactor;
use crate::reactor::entrance::Entrance;
use crate::reactor::host_watch::HostWatch;
use crate::reactor::threads::{Further, Threads};
use crate::reactor::tls::Certificates;
use crate::reactor::websocket::Upgraded;
use crate::startup::define::{define, prepare, redefine};
use crate::startup::storage::Storage;
use crate::stats::{Machine, Notices};
use crate::tools::Tools;
use crate::{EngineThread, ServeError, ServeOptions};
use postroad_api::Reload;
use postroad_config::{Config, Listener, Protocol, StorageSettings};
use postroad_durable::{Dial, DurableEngine, Reading, Setup};
use postroad_engine::RemoteRequest;
use postroad_journal::{Event, Options, Recovered};
use postroad_model::id::BrokerId;
use std::future::Future;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::task::{JoinError, LocalSet};

/// Requests of operators that wait for the engine loop at most.
const ADMIN_CALLS: usize = 1_024;

/// A socket that is bound and not yet served.
#[derive(Debug)]
pub(crate) struct Bound {
    pub(crate) protocol: Protocol,
    pub(crate) address: SocketAddr,
    /// Only programs on this machine can connect, as far as the configuration says.
    pub(crate) loopback: bool,
    pub(crate) tls: bool,
    pub(crate) options: postroad_config::ListenerOptions,
    pub(crate) socket: std::net::TcpListener,
}

impl Bound {
    /// The same socket once more, so that clients can connect while this member changes its role.
    pub(crate) fn again(&self) -> std::io::Result<Self> {
        Ok(Self { socket: self.socket.try_clone()?, options: self.options.clone(), ..*self })
    }

    /// As [`Listener::serves_members`].
    pub(crate) fn serves_members(&self) -> bool {
        self.protocol == Protocol::Http
            && !self.options.websocket_only
            && self.options.client_certificate.is_optional()
    }
}

/// The state with which a broker begins to serve.
pub(crate) struct Begun {
    /// Those of a cluster member, which keeps a reloaded `[tls]` in all its roles.
    pub(crate) certificates: Option<Certificates>,
    pub(crate) storage: Storage,
    /// Events of the journal.
    pub(crate) journal: mpsc::UnboundedReceiver<Event>,
    pub(crate) clock: Clock,
    /// Sockets that are bound already.
    pub(crate) bound: Option<Vec<Bound>>,
    pub(crate) leading: Option<Leading>,
    pub(crate) founder: Option<Founder>,
}

/// The parts that only a leading member of a cluster has.
pub(crate) struct Leading {
    pub(crate) leader: LeaderTasks,
    pub(crate) gate: MemberGate,
    /// The cluster's users, in place of those of this member's file.
    pub(crate) users: Users,
}

/// The definitions and users with which a broker begins to serve, and its part in a cluster.
struct Defined {
    applied: Reload,
    logins: Logins,
    identities: Arc<Mutex<Identities>>,
    leader: Option<LeaderTasks>,
    gate: Option<MemberGate>,
}

impl Defined {
    /// Applies the file of a single broker. The definitions of a cluster were made once for all members.
    fn of(
        engine: &mut DurableEngine<EffectSender>,
        config: &Config,
        leading: Option<Leading>,
        clock: Clock,
    ) -> Result<Self, ServeError> {
        let mut identities = Identities::new(config.data_dir.clone());
        let (applied, users, leader, gate) = match leading {
            Some(Leading { leader, gate, users }) => (gate.last_reload(), users, Some(leader), Some(gate)),
            None => (define(engine, config, &mut identities, clock.now())?, Users::read(config)?, None, None),
        };
        let logins = Logins::new(config.security.mode, users);
        Ok(Self { applied, logins, identities: Arc::new(Mutex::new(identities)), leader, gate })
    }
}

/// The setup with which a start reads the journal.
pub(crate) fn setup(config: &Config, clock: Clock) -> Setup {
    Setup {
        broker: config.broker.clone(),
        journal: journal_options(&config.storage),
        checkpoint_every: config.storage.checkpoint_every,
        seed: *uuid::Uuid::new_v4().as_bytes(),
        started: clock.now().wall,
        level: postroad_durable::LEVEL,
        twin: None,
        checks_invariants: false,
    }
}

/// A broker that runs on threads of its own.
#[derive(Debug)]
pub struct Broker {
    id: BrokerId,
    addresses: Vec<(Protocol, SocketAddr)>,
    recovered: Recovered,
    admin: AdminHandle,
    reloads: Option<mpsc::Receiver<ReloadCall>>,
    logins: Logins,
    identities: Arc<Mutex<Identities>>,
    pub(crate) audit: Audit,
    /// The configuration as it was applied last.
    config: watch::Sender<Config>,
    gate: Option<MemberGate>,
    certificates: Certificates,
    engine: EngineHandle,
    stop: watch::Sender<bool>,
    ended: oneshot::Receiver<Result<(), EngineLoopError>>,
    threads: Vec<JoinHandle<()>>,
    further: Further,
}

impl Broker {
    /// Starts a broker.
    ///
    /// # Errors
    /// [`ServeError`] if the data can't be used or has lost its users, a definition is refused, or a socket can't be bound.
    pub fn start(config: &Config, engine_thread: EngineThread) -> Result<Self, ServeError> {
        let options = ServeOptions { config_file: config.file.clone(), ..ServeOptions::default() };
        crate::auth::secured::check(config, &options)?;
        let clock = Clock::new();
        let reading = Storage::read(&config.data_dir, setup(config, clock))?;
        crate::auth::secured::note(config)?;
        Self::start_on(config, engine_thread, reading, clock, None)
    }

    /// Starts a broker whose data was read. Who wants to found a cluster with it is told to `founder`.
    pub(crate) fn start_on(
        config: &Config,
        engine_thread: EngineThread,
        reading: Reading,
        clock: Clock,
        founder: Option<Founder>,
    ) -> Result<Self, ServeError> {
        let (journal_events, journal) = mpsc::unbounded_channel();
        let storage = Storage::begin(reading, &config.data_dir, journal_events)?;
        Self::run(
            config,
            engine_thread,
            Begun { storage, journal, clock, bound: None, leading: None, founder, certificates: None },
        )
    }

    /// Serves clients with an engine that is ready.
    pub(crate) fn run(
        config: &Config,
        engine_thread: EngineThread,
        Begun { storage, journal, clock, bound, leading, founder, certificates }: Begun,
    ) -> Result<Self, ServeError> {
        let Storage { mut engine, writer, reader, recovered } = storage;
        let Defined { applied, logins, identities, leader, gate } =
            Defined::of(&mut engine, config, leading, clock)?;
        let made = prepare(&mut engine, config, clock.now())?;
        let certificates = certificates.map_or_else(|| Certificates::watched(config), Ok)?;
        let bound = bound.map_or_else(|| bind_all(config), Ok)?;
        let id = engine.engine().broker_id();
        let host_watch = watch_hosts(&bound, config)?;
        let (to_engine, inbox) = EngineHandle::new();
        let (admin, admin_inbox) = mpsc::channel(ADMIN_CALLS);
        let (admin, reloads) = AdminHandle::new(admin).with_reloads();
        admin.read_file(config, &applied);
        let (audit, security, audit_writer) = Audit::new(config);
        let logins = logins.with_engine(admin.clone(), config.proxy.clone()).recorded_in(security);
        logins.know(made);
        certificates.guard(logins.clone());
        let (stop, stopped) = watch::channel(false);
        let info = ServerInfo { audit: audit.clone(), ..server_info(config, logins.clone()) };
        let tools = Tools::of(config, &admin, &info);
        let shared = (logins.clone(), audit.clone(), info.statistics.connections.clone(), to_engine.clone());
        let managers = (tools.clone(), crate::http::ManagementNode::new(admin.clone(), info.clone()));
        let (threads, pacer) = Threads::new(&config.limits, shared, managers, clock, stopped);
        let transport = gate.as_ref().map(|gate| gate.transport().clone());
        let fence = Fence::new(config, transport.clone(), (engine.engine(), to_engine.clone()))?;
        let reactor = Reactor::new(config, certificates.clone(), transport, threads, host_watch);
        let addresses: Vec<_> = bound.iter().map(|b| (b.protocol, b.address)).collect();
        let info = ServerInfo {
            gate: gate.clone(),
            founder,
            fence: Some(fence.clone()),
            forks: Arc::new(Forks::of(engine.engine(), config.is_isolated)),
            backups: Backups::of(Some(reader.clone())),
            reach: Reach::of(config, &addresses),
            tools: tools.map(|tools| (tools, reactor.receivers())),
            ..info
        };
        let loader = Loader::start(reader, to_engine.clone(), gate.clone()).map_err(ServeError::Thread)?;
        let ((dialler, dials), (remote, asked)) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let observer = Observer::start(config, &info.statistics).map_err(ServeError::Traces)?;
        let (further, closing) = (reactor.threads.further(), reactor.closing.clone());
        let helpers = Helpers { loader, dials: dialler, remote, observer, pacer, fence, closing };
        let engine_task = EngineLoop::new(engine, writer, helpers, clock, inbox, admin_inbox, journal);
        let engine_task = engine_task.with_members(leader);
        let (report, ended) = oneshot::channel();
        let operators =
            Operators { admin: admin.clone(), info, asked, applied, identities: Arc::clone(&identities) };
        let operators = (operators, audit_writer);
        let threads =
            spawn_threads(config, engine_thread, bound, engine_task, (reactor, dials), operators, report)?;
        tracing::info!(broker = %config.broker.name,  frames = recovered.frames, took_ms = clock.mono(), "started");
        Ok(Self {
            id,
            addresses,
            recovered,
            admin,
            reloads: Some(reloads),
            logins,
            identities,
            audit,
            config: watch::Sender::new(config.clone()),
            gate,
            certificates,
            engine: to_engine,
            stop,
            ended,
            threads,
            further,
        })
    }

    /// The addresses that are served, with the ports that the system chose where 0 was written.
    #[must_use]
    pub fn addresses(&self) -> &[(Protocol, SocketAddr)] {
        &self.addresses
    }

    /// The way to ask the running broker what operators ask.
    #[must_use]
    pub fn admin(&self) -> AdminHandle {
        self.admin.clone()
    }

    /// Findings from opening the journal.
    #[must_use]
    pub const fn recovered(&self) -> &Recovered {
        &self.recovered
    }

    /// Applies the definitions, users and certificates of a configuration that was read again. The answer names what needs a start.
    ///
    /// # Errors
    /// If a password or a certificate can't be read, or the broker stops meanwhile.
    pub async fn redefine(&self, config: &Config) -> Result<Reload, String> {
        self.redefine_with(config, ReloadFlags::default()).await
    }

    /// The same with the flags of `config reload`.
    pub(crate) async fn redefine_with(&self, file: &Config, flags: ReloadFlags) -> Result<Reload, String> {
        let certificates = Certificates::read(file).map_err(|error| error.to_string())?;
        let mut identities = self.identities.lock().await;
        let (config, users) = match &self.gate {
            None => {
                let users = Users::read(file).map_err(|error| error.to_string())?;
                self.identify_users(&mut identities, file, None).await?;
                (file.clone(), users)
            }
            Some(gate) => {
                let settings = gate
                    .transport()
                    .common()
                    .settings
                    .proposed_by(file)
                    .map_err(|error| error.to_string())?;
                // The users that this file removes may have no verifier yet, if an earlier release added them.
                let mut hashed = gate.transport().common().settings.users.clone();
                hashed.extend(settings.users.clone());
                self.identify_users(&mut identities, file, Some(&hashed)).await?;
                let amended = gate.amend(Amendment::Settings(Box::new(settings.clone()))).await;
                amended.ok_or("the members have not confirmed the new settings: reload again")?;
                (Config { broker: settings.broker_of(file), ..settings.at(file) }, settings.logins())
            }
        };
        let mut applied = config.clone();
        // A broker keeps its name, its folder and whether it asks for logins until it stops.
        applied.security.mode = self.config.borrow().security.mode;
        applied.broker.name.clone_from(&self.config.borrow().broker.name);
        applied.data_dir.clone_from(&self.config.borrow().data_dir);
        self.config.send_replace(applied);
        crate::logging::set_level(config.log.level);
        self.logins.replace(users);
        self.certificates.replace(&certificates);
        self.logins.clone().tell_sources().await;
        let outcome = redefine(&self.admin, &config, flags).await;
        let outcome = outcome.map_err(|error: AdminError| error.to_string())?;
        if let Some(gate) = &self.gate {
            gate.note_applied(self.fingerprint(file)?, &outcome).await?;
        }
        Ok(outcome)
    }

    /// Gives returning users their sessions before they can log in: a client that came earlier would begin a new one.
    async fn identify_users(
        &self,
        identities: &mut Identities,
        file: &Config,
        hashed: Option<&Hashed>,
    ) -> Result<(), String> {
        if self.logins.is_open() {
            return Ok(());
        }
        let removed =
            self.admin.ask(postroad_api::ask::removed_users()).await.map_err(|error| error.to_string())?;
        let request = identities.identify(file, hashed, removed).map_err(|error| error.to_string())?;
        self.admin.ask(request).await.map_err(|error| error.to_string())
    }

    /// The fingerprint of a file in this broker's cluster.
    pub(crate) fn fingerprint(&self, file: &Config) -> Result<Fingerprint, String> {
        Fingerprint::of(file, self.id).map_err(|error| error.to_string())
    }

    /// The shared state of a cluster that this broker founds.
    pub(crate) fn found_cluster(&self) -> Result<Common, ServeError> {
        // The file may have been reloaded since the start.
        let file = self.config();
        Common::founded(&file, Fingerprint::of(&file, self.id)?)
    }

    /// The other members, if this broker leads a cluster.
    pub(crate) const fn gate(&self) -> Option<&MemberGate> {
        self.gate.as_ref()
    }

    /// The configuration as it was applied last.
    pub(crate) fn config(&self) -> Config {
        self.config.borrow().clone()
    }

    /// Where operators' requests to read the configuration again arrive; none after the first call.
    pub fn reload_requests(&mut self) -> mpsc::Receiver<ReloadCall> {
        self.reloads.take().unwrap_or_else(|| mpsc::channel(1).1)
    }

    /// Waits until the broker ends by itself, which it does only when the journal fails.
    ///
    /// # Errors
    /// Why it ended.
    pub async fn ended(&mut self) -> Result<(), ServeError> {
        match (&mut self.ended).await {
            Ok(result) => result.map_err(ServeError::Engine),
            Err(_) => Err(ServeError::EngineGone),
        }
    }

    /// Ends what is left of a broker whose engine has ended.
    pub(crate) fn abandon(self) {
        // Receivers that are gone have ended already.
        let _ = self.stop.send(true);
        for thread in in_order_of_end(self.threads, self.further) {
            if thread.join().is_err() {
                tracing::error!("a broker thread panicked");
            }
        }
    }

    /// Stops the broker in order and waits for the end.
    ///
    /// # Errors
    /// If the journal fails while the last batch is written.
    pub fn stop(self) -> Result<(), ServeError> {
        let (done, settled) = std::sync::mpsc::channel();
        self.engine.send(Input::Settle(done));
        if settled.recv_timeout(SETTLE) == Err(std::sync::mpsc::RecvTimeoutError::Timeout) {
            tracing::warn!(
                "timed out waiting for a peer to settle messages: its exclusive queues and groups may be blocked until this broker restarts"
            );
        }
        let (done, left) = std::sync::mpsc::channel();
        self.engine.send(Input::Leave(done));
        // Nothing is sent, and each phase of a handover has a time limit.
        let _ = left.recv();
        // The engine learns of the stop before the connections that it ends.
        self.engine.send(Input::Stop);
        // Receivers that are gone have ended already.
        let _ = self.stop.send(true);
        for thread in in_order_of_end(self.threads, self.further) {
            if thread.join().is_err() {
                return Err(ServeError::EngineGone);
            }
        }
        match self.ended.blocking_recv() {
            Ok(result) => result.map_err(ServeError::Engine),
            Err(_) => Err(ServeError::EngineGone),
        }
    }
}

/// The time for which an orderly stop keeps its links open, so that neighbours learn which messages were consumed.
const SETTLE: std::time::Duration = std::time::Duration::from_secs(2);

/// The longest step: the largest message that the configuration can allow (1 GiB), and what is said of it.
const MAX_PAYLOAD: u32 = (1 << 30) + (64 << 20);

/// The journal's sizes; the segment that a start makes is never larger than the others.
pub(crate) fn journal_options(storage: &StorageSettings) -> Options {
    let (usual, segment_size, keep_spare) =
        (Options::default(), storage.segment_size, storage.spare_segments);
    let first_segment_size = usual.first_segment_size.min(segment_size);
    Options { segment_size, first_segment_size, keep_spare, max_payload: MAX_PAYLOAD, ..usual }
}

/// Facts that the HTTP side tells, and the logins that it takes.
fn server_info(config: &Config, logins: Logins) -> ServerInfo {
    ServerInfo { logins, machine: Machine::of(config), ..ServerInfo::new(config.broker.name.clone()) }
}

pub(crate) fn bind_all(config: &Config) -> Result<Vec<Bound>, ServeError> {
    // Nobody has asked for these listeners, and many machines have another broker for MQTT or OpenWire already.
    let nobody_asked = config.listeners == Listener::loopback()
        || (config.development && config.listeners == Listener::development());
    let bound = config.listeners.iter().filter_map(|listener| match bind_one(listener) {
        Err(ServeError::Bind { address, source })
            if nobody_asked
                && matches!(listener.protocol, Protocol::Mqtt | Protocol::Openwire)
                && source.kind() == std::io::ErrorKind::AddrInUse =>
        {
            tracing::warn!(
                %address,
                "{} listener not started, because another process is using the port: configure a listener with a free port",
                if listener.protocol == Protocol::Mqtt { "MQTT" } else { "OpenWire" }
            );
            None
        }
        bound => Some(bound),
    });
    bound.collect()
}

/// Sets TCP keepalive for the connections that the listeners accept from now on, and returns the watch that covers them while they
/// are not idle.
pub(crate) fn watch_hosts(listeners: &[Bound], config: &Config) -> Result<HostWatch, ServeError> {
    let timeout = std::time::Duration::from_millis(config.limits.idle_timeout);
    for Bound { socket, address, .. } in listeners {
        postroad_dial::socket::set_keepalive(socket, timeout)
            .map_err(|source| ServeError::Bind { address: address.to_string(), source })?;
    }
    Ok(HostWatch::new(timeout))
}

pub(crate) fn bind_one(listener: &Listener) -> Result<Bound, ServeError> {
    let written = listener.address();
    let refused = |source| ServeError::Bind { address: written.clone(), source };
    let mut found = written.to_socket_addrs().map_err(refused)?;
    let address = found.next().ok_or_else(|| {
        refused(std::io::Error::new(std::io::ErrorKind::NotFound, "the host name resolves to no address"))
    })?;
    let socket = postroad_dial::socket::listen(address).map_err(refused)?;
    let address = socket.local_addr().map_err(refused)?;
    let (loopback, tls) = (listener.is_loopback(), listener.tls);
    Ok(Bound {
        protocol: listener.protocol,
        address,
        loopback,
        tls,
        options: listener.options.clone(),
        socket,
    })
}

fn spawn_threads(
    config: &Config,
    engine_thread: EngineThread,
    bound: Vec<Bound>,
    engine: EngineLoop,
    (reactor, dials): (Reactor, mpsc::UnboundedReceiver<Dial>),
    (operators, audit): (Operators, crate::audit::Writers),
    report: oneshot::Sender<Result<(), EngineLoopError>>,
) -> Result<Vec<JoinHandle<()>>, ServeError> {
    let (http, others): (Vec<Bound>, Vec<Bound>) =
        bound.into_iter().partition(|b| b.protocol == Protocol::Http);
    let (stop, certificates) = (reactor.stop.clone(), reactor.certificates.clone());
    let engine_loop = async move {
        // Nobody waits for the report of a broker that was dropped.
        let _ = report.send(engine.run().await);
    };
    let places = Places::new(Limits::default()).with_overflow(reactor.receivers().connections);
    let (sockets, upgraded) = mpsc::unbounded_channel();
    let (broker, max_message_size) = (config.broker.name.clone(), config.broker.max_message_size);
    let home = crate::reactor::bridges::Home { admin: operators.admin.clone(), broker, max_message_size };
    let reactor = move || async move {
        crate::tasks::spawn_local(Arc::clone(&reactor.threads).work(0));
        reactor.run(others, upgraded, dials, home).await;
    };
    let mut threads = Vec::new();
    match engine_thread {
        EngineThread::Own => {
            threads.push(spawn("engine", move || engine_loop)?);
            threads.push(spawn("reactor", reactor)?);
        }
        EngineThread::Reactor => threads.push(spawn("reactor", move || async move {
            // As a task, the loop runs in the same round as the connections that wake it. The root future would wait for a poll of the sockets.
            let engine_loop = async {
                if let Err(Ok(panic)) =
                    crate::tasks::spawn_local(engine_loop).await.map_err(JoinError::try_into_panic)
                {
                    std::panic::resume_unwind(panic);
                }
            };
            tokio::join!(engine_loop, reactor());
        })?),
    }
    let notices = Notices::load(config, operators.info.statistics.clone());
    let disk = crate::auth::admin_disk::watch(config, operators.admin.clone());
    threads.push(spawn("http", move || async move {
        let disk = crate::tasks::spawn_local(disk);
        let fence = operators.info.fence.clone();
        let fencing = fence.map(|fence| crate::tasks::spawn_local(fence.watch(certificates.clone())));
        let notices = notices.pass_on(operators.admin.clone(), stop.clone());
        let audit = audit.run(operators.admin.clone(), stop.clone());
        tokio::join!(notices, audit, serve_http(http, places, operators, certificates, sockets, stop));
        disk.abort();
        fencing.iter().for_each(tokio::task::JoinHandle::abort);
    })?);
    Ok(threads)
}

/// All threads of a broker. The further ones are looked at last, because until then more of them may start.
fn in_order_of_end(threads: Vec<JoinHandle<()>>, further: Further) -> impl Iterator<Item = JoinHandle<()>> {
    threads.into_iter().chain(std::iter::once(further).flat_map(|further| further.take()))
}

/// A thread with a runtime of its own, as every part of the broker has one.
pub(crate) fn spawn<F: Future<Output = ()> + 'static>(
    name: &str,
    task: impl FnOnce() -> F + Send + 'static,
) -> Result<JoinHandle<()>, ServeError> {
    // The default of 2 MiB is too small for the deepest legal selector in an unoptimised build. Unused pages cost no memory.
    let thread = std::thread::Builder::new().name(format!("postroad-{name}")).stack_size(8 << 20);
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(ServeError::Thread)?;
    let run = move || {
        let local = LocalSet::new();
        runtime.block_on(local.run_until(task()));
        // Connections that are still saying goodbye have a moment for it.
        runtime.block_on(async {
            let grace = std::time::Duration::from_millis(500);
            let _ = tokio::time::timeout(grace, local).await;
        });
    };
    thread.spawn(run).map_err(ServeError::Thread)
}

/// Access for operators: the way to the engine, facts about the process, and requests from other brokers.
struct Operators {
    admin: AdminHandle,
    info: ServerInfo,
    asked: mpsc::UnboundedReceiver<RemoteRequest>,
    /// The effect of the file at the start.
    applied: Reload,
    identities: Arc<Mutex<Identities>>,
}

/// Serves operators: those who come to the HTTP listeners, and those of other brokers, who come over links.
async fn serve_http(
    bound: Vec<Bound>,
    places: Places,
    Operators { admin: handle, info, asked, applied, identities }: Operators,
    certificates: Certificates,
    sockets: mpsc::UnboundedSender<Upgraded>,
    stop: watch::Receiver<bool>,
) {
    let info = ServerInfo { sessions: ConsoleLogins::of(info.gate.clone()), ..info };
    if let Some(gate) = &info.gate {
        info.statistics.table().inherit(gate.transport().take_charts());
        info.logins.security.takeover(gate.transport().audit_anchors());
    }
    crate::tasks::spawn_local(info.sessions.clone().follow_users(info.logins.clone()));
    crate::tasks::spawn_local(info.statistics.clone().keep(
        handle.clone(),
        (certificates.clone(), info.machine.clone()),
        info.gate.clone(),
        stop.clone(),
    ));
    crate::tasks::spawn_local(info.logins.clone().tell_sources());
    crate::tasks::spawn_local(Identities::keep_hashing(identities, handle.clone()));
    // A first start would list the whole file.
    let effect = Reload { created: Vec::new(), ..applied };
    let audit = info.audit.clone();
    crate::tasks::spawn_local(async move { audit.write_steps(&Record::of_file(), &effect).await });
    let (admin, facts) = (handle.clone(), info.clone());
    let routes = move || crate::http::remote_router(admin, facts);
    crate::tasks::spawn_local(crate::http::answer_remote(asked, routes, handle.clone()));
    let mut servers = Vec::new();
    for Bound { address, loopback, tls, options, socket, .. } in bound {
        // An operator who let others in without logins has said that everybody may, by whatever name.
        let info = ServerInfo { any_host: !loopback, ..info.clone() };
        let serves_rest = !options.websocket_only;
        let router = match serves_rest {
            true => crate::http::router(handle.clone(), info.clone()),
            false => axum::Router::new().fallback(async || axum::http::StatusCode::NOT_FOUND),
        };
        let router = crate::http::with_websockets(router, &sockets, &info);
        let router = match info.gate.as_ref().filter(|_| serves_rest) {
            Some(gate) => router
                .merge(crate::http::member_routes(gate.clone(), Some(sockets.clone())))
                .merge(crate::http::charts_route(gate.clone(), info.statistics.clone(), info.audit.clone()))
                .layer(axum::middleware::map_request_with_state(
                    gate.transport().clone(),
                    Origin::believe_members,
                )),
            None => router,
        };
        match tokio::net::TcpListener::from_std(socket).map(|socket| Entrance::new(socket, options)) {
            Ok(listener) => {
                let console = serves_rest.then(|| format!("http{}://{address}/", if tls { "s" } else { "" }));
                tracing::info!(tls, console, %address, "serving HTTP");
                let certificates = tls.then(|| certificates.clone());
                let serving = places.clone().serve(listener, certificates, router, stop.clone());
                servers.push(crate::tasks::spawn_local(serving));
            }
            Err(error) => tracing::error!(%address, %error, "failed to start the listener"),
        }
    }
    for server in servers {
        if let Err(error) = server.await {
            tracing::error!(%error, "HTTP listener stopped");
        }
    }
    // Without a listener there are still operators of other brokers.
    let mut stop = stop;
    let _ = stop.wait_for(|stop| *stop).await;
}
