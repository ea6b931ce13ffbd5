//! The roles of a member, one after the other: it follows, leads, fetches the state, and begins again on its folder.

use crate::broker::{Begun, Bound, Broker, Leading, setup};
use crate::clock::Clock;
use crate::cluster::call::hex;
use crate::cluster::follow::{Desk, Next};
use crate::cluster::part::Part;
use crate::cluster::post::Post;
use crate::cluster::relay::{Relay, turning_away};
use crate::cluster::{Card, MemberError, join};
use crate::engine_loop::EngineLoopError;
use crate::http::MemberGate;
use crate::storage::{Storage, refused, start_writer};
use crate::tls::Certificates;
use crate::{End, ServeError, ServeOptions, Signals, StorageError, watch};
use postroad_cluster::{Fault, Vote};
use postroad_config::{Config, Protocol};
use postroad_durable::member::Identity;
use postroad_durable::{OpenedFollower, Reading};
use postroad_journal::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::LocalSet;

/// How long the parts of an earlier role may keep the data folder.
const LEAVE: Duration = Duration::from_secs(10);
/// How long a member waits that could not fetch the state.
const REST: Duration = Duration::from_millis(500);
/// Messages of a cluster are no longer than this: a member that takes one in takes in nothing else meanwhile.
const LONGEST_MESSAGE: u64 = 16 << 20;

/// The file that says why the member in a data folder must not go on. Only one leader knows that a member has lost entries; under
/// the next one that member could vote.
const RETIRED: &str = "retired.txt";

/// A member of a cluster in this process.
pub(crate) struct Node<'n> {
    pub(crate) config: Config,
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
        let note = self.config.data_dir.join(RETIRED);
        // The note names the member: `recover` may have made another broker of the folder since.
        let who = first.identity().map(|own| format!("member {} of {}: ", own.me, hex(&own.secret[..2])));
        let who = who.unwrap_or_default();
        if let Some(why) = std::fs::read_to_string(&note).unwrap_or_default().strip_prefix(&who) {
            return Err(MemberError::Retired(why.to_owned()).into());
        }
        let ended = self.roles(first);
        if let Err(ServeError::Member(MemberError::Fault(fault @ (Fault::Lost { .. } | Fault::Removed)))) =
            &ended
            && let Err(error) = std::fs::write(&note, format!("{who}{fault}"))
        {
            tracing::error!(%error, "the data folder can't be marked: do not start this member again");
        }
        ended
    }

    fn roles(&mut self, first: Reading) -> Result<(), ServeError> {
        if !self.bound.iter().any(|bound| bound.protocol == Protocol::Http) {
            return Err(MemberError::NoListener.into());
        }
        let certificates = Certificates::watched(&self.config.tls)?;
        let (mut reading, mut post) = (Some(first), None);
        loop {
            let read = reading.take().map_or_else(|| self.read(), Ok)?;
            let mut opened =
                read.follow(self.clock.mono()).map_err(|error| refused(&self.config.data_dir, error))?;
            let identity = opened.follower.identity().clone();
            self.take_settings(&identity)?;
            opened.follower.set_priority(self.config.cluster.priority);
            let post = match &post {
                Some(post) => post,
                None => post.insert(Post::start(&identity, self.card(&opened)?, certificates.clone())?),
            };
            if !self.live(opened, &identity, post, &certificates)? {
                return Ok(());
            }
        }
    }

    /// This member's facts. Its address is the one that the cluster knows.
    fn card(&self, opened: &OpenedFollower) -> Result<Card, MemberError> {
        let group = opened.follower.group();
        let address = group.members().addresses.get(&group.me()).ok_or(Fault::Removed)?;
        if let Some(advertise) = join::advertised(&self.config)?.filter(|advertised| advertised != address) {
            tracing::warn!(
                advertise,
                address,
                "a member keeps the address with which it joined: `advertise` is ignored"
            );
        }
        let card = Card::new(&self.config, address.clone());
        if !card.has_tls()
            && self.bound.iter().any(|bound| bound.protocol == Protocol::Http && !bound.loopback)
        {
            tracing::warn!(
                address,
                "the members talk without TLS: anybody on their network can read all messages, and pose as a member"
            );
        }
        Ok(card)
    }

    /// Reads the folder again. Parts of the role before may still be about to leave it.
    fn read(&self) -> Result<Reading, ServeError> {
        let began = std::time::Instant::now();
        loop {
            match Storage::read(&self.config.data_dir, setup(&self.config, self.clock)) {
                Err(StorageError::Journal { source: Error::Locked { .. }, .. })
                    if began.elapsed() < LEAVE =>
                {
                    std::thread::sleep(Duration::from_millis(20));
                }
                read => return Ok(read?),
            }
        }
    }

    /// All members are one broker: its name is theirs, and so are its settings where a member has no file of its own.
    fn take_settings(&mut self, identity: &Identity) -> Result<(), MemberError> {
        let settings: postroad_model::settings::BrokerSettings = serde_json::from_str(&identity.settings)?;
        if self.config.development {
            self.config.broker = settings;
        } else {
            self.config.broker.name = settings.name;
        }
        let longest = &mut self.config.broker.max_message_size;
        *longest = LONGEST_MESSAGE.min(*longest);
        Ok(())
    }

    /// Follows, and what comes of that. `false`: it was told to stop.
    fn live(
        &mut self,
        opened: OpenedFollower,
        identity: &Identity,
        post: &Post,
        certificates: &Certificates,
    ) -> Result<bool, ServeError> {
        let OpenedFollower { follower, writer, keeper, reader, recovered } = opened;
        let (events, mut journal) = mpsc::unbounded_channel();
        let writer = start_writer(writer, keeper, events)?;
        let (owner, mut inbox) = mpsc::unbounded_channel();
        post.deliver_to(owner.clone());
        let gate = MemberGate::new(identity.secret, post.clone(), owner);
        let (leader, known) = tokio::sync::watch::channel(None);
        let places = usize::try_from(self.config.limits.max_connections).unwrap_or(usize::MAX);
        let relay = Relay {
            leader: known,
            secret: identity.secret,
            certificates: certificates.clone(),
            places: Arc::new(Semaphore::new(places.min(Semaphore::MAX_PERMITS))),
        };
        tracing::info!(member = identity.me, broker = %self.config.broker.name, "a member of a cluster");
        let sockets = self.sockets()?;
        let desk = Desk {
            writer: &writer,
            journal: &mut journal,
            inbox: &mut inbox,
            post,
            leader: &leader,
            clock: self.clock,
        };
        let signals = &mut *self.signals;
        let next = self.runtime.block_on(LocalSet::new().run_until(async {
            for bound in sockets {
                tokio::task::spawn_local(relay.clone().serve(bound, gate.clone()));
            }
            desk.follow(Box::new(follower), signals).await
        }))?;
        let follower = match next {
            Next::Lead(follower) => follower,
            Next::Stop => {
                writer.stop().map_err(|error| ServeError::Engine(error.into()))?;
                return Ok(false);
            }
            Next::Fetch(from, vote) => {
                // Letters would pile up meanwhile.
                drop((writer, reader, inbox));
                return from.map_or(Ok(true), |from| self.fetch((&from, certificates), identity, vote));
            }
        };
        tracing::info!(member = identity.me, "leading");
        let engine = follower.lead(&self.config.broker, self.clock.now().wall);
        let storage = Storage { engine, writer, reader, recovered };
        let leading = Some(Leading { part: Part::new(inbox, post.clone()), gate });
        let bound = Some(self.sockets()?);
        let begun = Begun { storage, journal, clock: self.clock, bound, leading, founder: None };
        self.lead(begun)
    }

    /// Replaces this member's state by the leader's. `false`: it was told to stop.
    fn fetch(
        &mut self,
        leader: (&str, &Certificates),
        identity: &Identity,
        vote: Vote,
    ) -> Result<bool, ServeError> {
        let from = leader.0;
        tracing::warn!(from, "this member is too far behind: it fetches the whole state");
        let fetching = async {
            if let Err(why) =
                join::fetch(&self.config, leader, (identity.me, hex(&identity.secret)), vote).await?
            {
                tracing::warn!(from, why, "the state can't be fetched yet");
                tokio::time::sleep(REST).await;
            }
            Ok(true)
        };
        self.runtime.block_on(async {
            tokio::select! {
                fetched = turning_away(&self.bound, leader.1, fetching) => fetched,
                () = self.signals.stop() => Ok(false),
            }
        })
    }

    fn sockets(&self) -> Result<Vec<Bound>, ServeError> {
        let again = self.bound.iter().map(|bound| {
            let address = bound.address.to_string();
            bound.again().map_err(|source| ServeError::Bind { address, source })
        });
        again.collect()
    }

    fn lead(&mut self, begun: Begun) -> Result<bool, ServeError> {
        // Users who were taken out of the file since the start must not come back with an election.
        match crate::configuration(self.options)
            .and_then(|now| crate::login::Users::read(&now).map(|_| now.users))
        {
            Ok(users) => self.config.users = users,
            Err(error) => {
                tracing::error!(%error, "the configuration can't be read again: this member leads with the users that it had");
            }
        }
        let mut broker = match Broker::run(&self.config, self.options.engine_thread, begun) {
            Err(ServeError::DurableEngine(postroad_durable::DurableError::Deposed)) => return Ok(true),
            started => started?,
        };
        let ended = self.runtime.block_on(watch(&mut broker, self.options, self.signals));
        match ended {
            Err(ServeError::Engine(EngineLoopError::Deposed)) => {
                tracing::warn!("this member leads no more: clients are passed on to the next leader");
                broker.abandon();
                Ok(true)
            }
            Ok(End::Stop) => {
                tracing::info!("stopping");
                match broker.stop() {
                    // It was to lead no more anyway.
                    Ok(()) | Err(ServeError::Engine(EngineLoopError::Deposed)) => {}
                    Err(error) => return Err(error),
                }
                tracing::info!("stopped");
                Ok(false)
            }
            Ok(End::Found(_)) => Ok(true),
            Err(error) => Err(error),
        }
    }
}
