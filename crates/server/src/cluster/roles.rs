//! The roles of a member, one after the other: it follows, leads, fetches the state, and begins again on its folder.

use crate::clock::Clock;
use crate::cluster::Common;
use crate::cluster::MemberGate;
use crate::cluster::backfill::Backfills;
use crate::cluster::common::Settings;
use crate::cluster::follow::{FollowerLoop, Next};
use crate::cluster::lead::LeaderTasks;
use crate::cluster::moves::Moves;
use crate::cluster::relay::{Relay, turning_away};
use crate::cluster::retired::{Note, fault_of};
use crate::cluster::takeover::{Readiness, stop_others};
use crate::cluster::transport::Transport;
use crate::cluster::{Amendment, Fingerprint, FromMember, MemberError, MemberInfo, fencing, fetch, join};
use crate::engine_loop::EngineLoopError;
use crate::reactor::protocols::amqp_listeners;
use crate::reactor::tls::Certificates;
use crate::startup::broker::{Begun, Bound, Broker, Leading, setup};
use crate::startup::storage::{Storage, refused, start_writer};
use crate::{End, ServeError, ServeOptions, Signals, StorageError, watch};
use postroad_cluster::Fault;
use postroad_config::Config;
use postroad_durable::member::{Identity, RetentionLimits};
use postroad_durable::{OpenedFollower, Reading};
use postroad_journal::{Error, Operation, Writer};
use postroad_model::release::COMPATIBILITY;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::task::LocalSet;

/// How long clients may wait while a member reads its folder again, before they are turned away.
const BRIEF: Duration = Duration::from_secs(2);
/// The pause before the folder is read again: while the role before still has it, and after a read error.
const REST: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(2));
/// How long a member that takes over goes on responding, so that the response to that request leaves.
const LAST_RESPONSE: Duration = Duration::from_millis(100);

/// A member of a cluster in this process.
pub(crate) struct Node<'n> {
    pub(crate) config: Config,
    /// The file that a founder has applied. Any other member starts with `config`.
    pub(crate) founding_file: Option<Config>,
    pub(crate) options: &'n ServeOptions,
    pub(crate) runtime: &'n Runtime,
    pub(crate) signals: &'n mut Signals,
    /// The sockets, for all roles.
    pub(crate) bound: Vec<Bound>,
    pub(crate) clock: Clock,
}

impl Node<'_> {
    /// Is a member until it is told to stop.
    ///
    /// # Errors
    /// If its journal fails, or it must not go on.
    pub(crate) fn serve(mut self, first: Reading) -> Result<(), ServeError> {
        let (note, mut transport) = (Note::of(&self.config.data_dir, &first), None);
        note.check()?;
        let ended = self.roles(first, &mut transport).inspect_err(|error| note.keep(error));
        if let Some(transport) = transport
            && ended.as_ref().is_err_and(|error| fault_of(error) == Some(&Fault::Superseded))
        {
            // Members that tell each other at the same time must not wait for each other.
            self.bound.clear();
            self.runtime.block_on(stop_others(&transport));
        }
        ended
    }

    fn roles(&mut self, first: Reading, transport: &mut Option<Transport>) -> Result<(), ServeError> {
        if !self.bound.iter().any(|bound| bound.serves_members()) {
            return Err(MemberError::NoListener.into());
        }
        let certificates = Certificates::watched(&self.config)?;
        let mut reading = Some(first);
        loop {
            let read = if reading.is_some() { reading.take() } else { self.read(&certificates)? };
            let Some(read) = read else { return Ok(()) };
            // Users are refused below `admin_disk`.
            let keep_free = self.config.limits.admin_disk.unwrap_or(0);
            let retained = RetentionLimits { most: self.config.cluster.catch_up_size, keep_free };
            let mut opened = read
                .retaining(retained)
                .follow(self.clock.mono())
                .map_err(|error| refused(&self.config.data_dir, error))?;
            let identity = opened.follower.identity().clone();
            opened.follower.set_priority(self.config.cluster.priority);
            opened.follower.group_mut().set_failure_timeout(self.config.cluster.failure_timeout);
            let transport = match &*transport {
                Some(transport) => transport,
                None => {
                    // The entries since the last checkpoint may hold new addresses.
                    opened.follower.flush().map_err(|error| ServeError::Engine(error.into()))?;
                    let recorded = &opened.follower.group().members().addresses;
                    let moves = Moves::new(&self.config.cluster.moved, (identity.me, recorded), &self.bound)?;
                    let common: Common = serde_json::from_str(&opened.follower.identity().settings)
                        .map_err(MemberError::from)?;
                    if common.settings.is_older() {
                        let mut others = moves.addresses(recorded);
                        others.remove(&identity.me);
                        self.check_stopped(&others.into_values().collect::<Vec<_>>(), &certificates)?;
                    }
                    let info = self.info(&opened, &moves, &common)?;
                    transport.insert(Transport::start(
                        identity.me,
                        &self.config,
                        info,
                        moves,
                        certificates.clone(),
                    )?)
                }
            };
            let follower = &opened.follower;
            transport.enter_generation(follower.engine().generation(), &follower.group().members().addresses);
            if !self.live(opened, &identity, transport, &certificates)? {
                return Ok(());
            }
        }
    }

    /// Checks that the members at these addresses no longer run an older release. Nothing has been appended to the journal yet.
    fn check_stopped(&self, others: &[String], certificates: &Certificates) -> Result<(), ServeError> {
        let checking = async { Ok(super::older::check_stopped(others, certificates).await?) };
        // Members that start together must not wait for each other.
        self.runtime.block_on(turning_away(&self.bound, certificates, false, checking))
    }

    /// This member's facts. Its address is the one that the cluster knows, unless it has moved.
    fn info(
        &self,
        opened: &OpenedFollower,
        moves: &Moves,
        common: &Common,
    ) -> Result<MemberInfo, MemberError> {
        let group = opened.follower.group();
        let address =
            &moves.address(group.me(), group.members().addresses.get(&group.me()).ok_or(Fault::Removed)?);
        if let Some(advertise) = join::advertised(&self.config)?.filter(|advertised| advertised != address) {
            tracing::warn!(
                advertise,
                address,
                "ignoring `advertise`: to change a member's address, set [cluster] moved on all members"
            );
        }
        let mut info = MemberInfo::new(&self.config, address.clone());
        let id = opened.follower.engine().broker_id();
        info.broker = Some(id);
        match Fingerprint::of(self.founding_file.as_ref().unwrap_or(&self.config), id) {
            Ok(file) => info.file = file.spelled_like(&common.file.fingerprint()),
            Err(error) => {
                tracing::error!(%error, "failed to compare this member's configuration file with the other members' files");
            }
        }
        let of = |protocol| self.bound.iter().filter(move |bound| bound.protocol == protocol);
        let http = self
            .bound
            .iter()
            .filter(|bound| bound.serves_members())
            .min_by_key(|bound| bound.loopback)
            .map(|bound| bound.address.ip());
        let amqp = of(amqp_listeners(&self.config))
            .filter(|bound| bound.address.ip().is_unspecified() || Some(bound.address.ip()) == http);
        info.amqp = amqp.map(|bound| (bound.address.port(), bound.tls)).collect();
        if !info.has_tls() && self.bound.iter().any(|bound| bound.serves_members() && !bound.loopback) {
            tracing::warn!(
                address,
                "members communicate without TLS: anyone on their network can read all messages and impersonate a member"
            );
        }
        Ok(info)
    }

    /// Reads the folder again, however long the disk and the role before take. `None`: it was told to stop.
    fn read(&mut self, certificates: &Certificates) -> Result<Option<Reading>, ServeError> {
        let (folder, setup) = (self.config.data_dir.clone(), setup(&self.config, self.clock));
        let (done, mut result) = tokio::sync::oneshot::channel();
        crate::tasks::detach("reopen", move || {
            while !done.is_closed() {
                match Storage::read(&folder, setup.clone()) {
                    Err(StorageError::Journal { source: Error::Locked { .. }, .. }) => {
                        std::thread::sleep(REST.0);
                    }
                    Err(StorageError::Damaged {
                        source: error @ Error::Io { operation: Operation::Read, .. },
                        ..
                    }) => {
                        tracing::error!(%error, "failed to read the journal: retrying. If this persists, replace the disk");
                        std::thread::sleep(REST.1);
                    }
                    read => return drop(done.send(read)),
                }
            }
        });
        let reading = async {
            let read = match tokio::time::timeout(BRIEF, &mut result).await {
                Ok(read) => read,
                Err(_) => {
                    tracing::warn!("this member is still reopening its journal, and turns clients away");
                    turning_away(&self.bound, certificates, false, async { Ok(result.await) }).await?
                }
            };
            Ok(read.map_err(|_| ServeError::EngineGone)??)
        };
        self.runtime.block_on(self.signals.unless_stopped(reading)).transpose()
    }

    /// The settings with which this member begins to lead: the cluster's. `engine` is told where its own file differs.
    fn settings(
        &self,
        transport: &Transport,
        engine: mpsc::UnboundedSender<FromMember>,
    ) -> Result<Settings, ServeError> {
        let mut settings = transport.common().settings.clone();
        if settings.mode != self.config.security.mode {
            // Only members of one mode elect each other, so most of them were started with this one.
            tracing::warn!(
                "[security] mode changed at restart: applying the settings and users from this file to the cluster"
            );
            let mut settings = settings.proposed_by(&self.config)?;
            settings.mode = self.config.security.mode;
            let amendment = Amendment::Settings(Box::new(settings.clone()));
            drop(engine.send(FromMember::Amend(amendment, tokio::sync::oneshot::channel().0)));
            return Ok(settings);
        }
        if settings.is_older() {
            // This admits members of release 0.7, so it must follow the engine's migration in the log. The engine loop proposes it.
            settings.shared.broker.compatibility = Some(COMPATIBILITY.to_owned());
            let amendment = Amendment::Settings(Box::new(settings.clone()));
            drop(engine.send(FromMember::Amend(amendment, tokio::sync::oneshot::channel().0)));
        }
        if !self.config.development {
            let (common, options) = (transport.common(), self.options.clone());
            // Comparing passwords takes time, and clients wait.
            self.runtime.spawn_blocking(move || {
                match crate::configuration(&options).and_then(|file| common.settings.differences(&file)) {
                    Ok(differences) => drop(engine.send(FromMember::FileDiffers(differences))),
                    Err(error) => tracing::error!(%error, "failed to compare this member's configuration file with the cluster settings"),
                }
            });
        }
        Ok(settings)
    }

    /// Follows, and what comes of that. `false`: it was told to stop.
    fn live(
        &mut self,
        opened: OpenedFollower,
        identity: &Identity,
        transport: &Transport,
        certificates: &Certificates,
    ) -> Result<bool, ServeError> {
        let OpenedFollower { follower, writer, keeper, reader, recovered } = opened;
        let (events, mut journal) = mpsc::unbounded_channel();
        let writer = start_writer(writer, keeper, events)?;
        let (owner, mut inbox) = mpsc::unbounded_channel();
        transport.deliver_to(owner.clone());
        let gate = MemberGate::new(transport.clone(), owner.clone());
        let (leader, known) = tokio::sync::watch::channel(None);
        tracing::info!(member = identity.me, "a member of a cluster");
        let sockets = self.sockets()?;
        let host_watch = crate::startup::broker::watch_hosts(&sockets, &self.config)?;
        let security = crate::audit::SecurityLog::of_follower(&self.config, self.runtime);
        let relay =
            Relay::new(&self.config, known, transport.clone(), certificates.clone(), host_watch, security);
        let mut backfills = Backfills::new(reader.clone(), owner.clone());
        let following = FollowerLoop {
            writer: &writer,
            reader: &reader,
            journal: &mut journal,
            inbox: &mut inbox,
            transport,
            leader: &leader,
            clock: self.clock,
            relay: &relay,
            leader_id: None,
            backfills: &mut backfills,
            readiness: Readiness::read(&self.config.data_dir, follower.engine().generation(), self.clock)?,
        };
        crate::tell_ready();
        let relayed = LocalSet::new();
        relayed
            .spawn_local(super::file_passwords::verify_in_advance(transport.clone(), self.options.clone()));
        relayed.spawn_local(super::charts::keep_copying(transport.clone(), leader.subscribe()));
        let listeners = sockets.into_iter().map(|bound| relay.clone().serve(bound, gate.clone()));
        let listeners: Vec<_> = listeners.map(|serving| relayed.spawn_local(serving)).collect();
        let next = relayed
            .block_on(self.runtime, following.follow(Box::new(follower), self.signals, &self.config))?;
        listeners.iter().for_each(tokio::task::JoinHandle::abort);
        drop(leader);
        let Next::Lead(follower) = next else {
            if matches!(next, Next::TakeOver(_)) {
                relayed.block_on(self.runtime, async { tokio::time::sleep(LAST_RESPONSE).await });
            }
            // Clients must not wait for the disk, and packets would pile up.
            drop((relayed, inbox, reader, backfills));
            return self.stop_following(next, writer, certificates);
        };
        tracing::info!(member = identity.me, "leading");
        let leader = LeaderTasks::new(inbox, transport.clone(), backfills, self.config.cluster.min_voters);
        let settings = self.settings(transport, owner)?;
        let config = settings.at(&self.config);
        let (gate, users) = (gate.leads(reader.clone()), settings.logins());
        let engine = follower.lead(&config.broker, self.clock.now().wall);
        let storage = Storage { engine, writer, reader, recovered };
        let leading = Some(Leading { leader, gate, users });
        let bound = Some(self.sockets()?);
        let certificates = Some(certificates.clone());
        let begun =
            Begun { certificates, storage, journal, clock: self.clock, bound, leading, founder: None };
        self.lead(&config, begun, &relayed)
    }

    /// Closes the journal, and does what has ended the following. `false`: it was told to stop.
    fn stop_following(
        &mut self,
        next: Next,
        writer: Writer,
        certificates: &Certificates,
    ) -> Result<bool, ServeError> {
        if let Next::Fetch(transfer) = next {
            // The snapshot replaces what a full disk has left unwritten.
            drop(writer);
            let fetching = self.signals.unless_stopped(fetch::replace(
                &self.config,
                &self.bound,
                certificates,
                transfer,
            ));
            return Ok(self.runtime.block_on(fetching).transpose()?.is_some());
        }
        writer.stop().map_err(|error| ServeError::Engine(error.into()))?;
        let Next::TakeOver(members) = next else { return Ok(false) };
        tracing::warn!(
            "forced site takeover: messages not yet replicated from the active site are unavailable"
        );
        let Some(reading) = self.read(certificates)? else { return Ok(false) };
        reading.take_over(&members, |it| fencing::sign(it, true).map(drop)).map_err(MemberError::from)?;
        Ok(true)
    }

    fn sockets(&self) -> Result<Vec<Bound>, ServeError> {
        let again = self.bound.iter().map(|bound| {
            let address = bound.address.to_string();
            bound.again().map_err(|source| ServeError::Bind { address, source })
        });
        again.collect()
    }

    /// Leads. Requests that this member has `relayed` still get their answers: one of them may have asked for this hand-over.
    fn lead(&mut self, config: &Config, begun: Begun, relayed: &LocalSet) -> Result<bool, ServeError> {
        let mut broker = match Broker::run(config, self.options.engine_thread, begun) {
            Err(ServeError::DurableEngine(postroad_durable::DurableError::Deposed)) => return Ok(true),
            started => started?,
        };
        let mut reloads = broker.reload_requests();
        let ended =
            relayed.block_on(self.runtime, watch(&mut broker, &mut reloads, self.options, self.signals));
        match ended {
            Err(ServeError::Engine(EngineLoopError::Deposed)) => {
                tracing::warn!("this member is no longer the leader: forwarding clients to the new leader");
                // Its threads may wait for the disk. They keep the folder locked until they end.
                crate::tasks::detach("resign", move || broker.abandon());
                Ok(true)
            }
            Ok(end @ (End::Stop | End::Restart)) => {
                tracing::info!("stopping");
                if matches!(end, End::Stop) {
                    // Clients are refused once the listeners stop, and try another member at once.
                    self.bound.clear();
                }
                match broker.stop() {
                    // It was to lead no more anyway.
                    Ok(()) | Err(ServeError::Engine(EngineLoopError::Deposed)) => {}
                    Err(error) => return Err(error),
                }
                tracing::info!("stopped");
                Ok(matches!(end, End::Restart))
            }
            Ok(End::Found(..)) => Ok(true),
            Err(error @ ServeError::Engine(EngineLoopError::Member(_))) => {
                broker.abandon();
                Err(error)
            }
            Err(error) => Err(error),
        }
    }
}
