//! The connection of a link: it dials for as long as the link is defined, and reports its state.

use crate::broker::Broker;
use crate::client::Conn;
use crate::command::{Call, Caller, Client, ConnId, Neighbour};
use crate::effect::{Effect, Step};
use crate::federation::flow::{parallel_links, sender};
use crate::federation::ownership::slow_links::Probe;
use crate::federation::peer::identity::{check_login, mismatch};
use crate::federation::peer::{activemq, fencing, identity};
use crate::federation::routing::detour::Detours;
use crate::federation::routing::gossip;
use crate::federation::routing::leaf;
use crate::scheduler::Task;
use crate::state::{LinkKey, State};
use crate::storage::Storage;
use postroad_api::{LineView, LinkState};
use postroad_model::definition::{Border, Direction, Initiate, LinkLimits, LinkSettings};
use postroad_model::id::{BrokerId, WallMs};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::transit::{Generation, Hello, LineTerms, LinkRole};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How far a link has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// An operator stopped it.
    Stopped,
    /// Waiting for the neighbour to call.
    Waiting,
    /// A call is under way.
    Calling,
    /// The neighbour answers.
    Running,
    /// The last call failed, or the connection was lost: it calls again.
    Retrying,
}

impl Phase {
    /// The word that operators see.
    pub(crate) const fn as_str(self) -> &'static str {
        self.state().as_str()
    }

    /// The state of a link that is not being drained.
    pub(crate) const fn state(self) -> LinkState {
        match self {
            Self::Stopped => LinkState::Stopped,
            Self::Waiting => LinkState::Waiting,
            Self::Calling => LinkState::Calling,
            Self::Running => LinkState::Running,
            Self::Retrying => LinkState::Retrying,
        }
    }
}

/// The subject of a link's warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Concern {
    /// A caller that was refused.
    Caller,
    /// The clocks of both brokers differ.
    Clock,
    /// Something else has the name of its transmission queue.
    Queue,
    /// A pattern of its `exclude` is misspelt.
    Exclude,
    /// A broker behind it runs an earlier release.
    OutdatedBroker,
    /// It carries a virtual topic, but not its queues.
    VirtualQueues,
    /// Two brokers behind it have one name.
    Namesake,
    /// The neighbour lies about where messages come from.
    Origin,
    /// This broker was restored from an old copy.
    OldCopy,
    /// Messages from ActiveMQ or for it wait.
    ActiveMq,
    /// The neighbour was, and lacks messages of this queue.
    Lacks(postroad_model::id::StoreKey),
}

/// How a neighbour has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Login {
    /// As which user it has logged in; `None` if it was called.
    pub(crate) user: Option<String>,
}

impl Login {
    pub(crate) fn of(neighbour: &Neighbour) -> Self {
        Self { user: neighbour.call.is_none().then(|| neighbour.user.clone()) }
    }
}

/// A link to a neighbour.
#[derive(Debug)]
pub(crate) struct Link {
    /// Its number while the broker runs.
    pub(crate) key: LinkKey,
    /// Its name.
    pub(crate) name: Arc<str>,
    /// Its settings.
    pub(crate) settings: Arc<LinkSettings>,
    /// Their limits.
    pub(crate) limits: LinkLimits,
    /// The hop limits of the ActiveMQ connector that has called, and whether longer ways have a lower priority there.
    pub(crate) terms: Option<(LinkLimits, bool)>,
    /// The last known borders of the neighbour's links to this broker. Empty if they are unknown.
    pub(crate) peer_borders: Vec<Border>,
    /// How far it has come.
    pub(crate) phase: Phase,
    /// Since when, in wall-clock milliseconds.
    pub(crate) since: WallMs,
    /// Why it does not run; empty while it does.
    pub(crate) reason: String,
    /// Warnings for its operator, until the link is started or altered.
    pub(crate) warnings: BTreeMap<Concern, String>,
    /// Its connection.
    pub(crate) conn: Option<ConnId>,
    /// True if it takes nothing more that can go another way. It stops when everything under way has arrived.
    pub(crate) is_draining: bool,
    /// The neighbour at the other end now, or the last one.
    pub(crate) neighbour: Option<Neighbour>,
    /// The name and id of the last one, as they are on disk.
    pub(crate) met: Option<(String, BrokerId)>,
    /// The latest generation above 0 that a neighbour has had, as it is on disk.
    pub(crate) generation: Option<(BrokerId, Generation)>,
    /// How the last one has come, as it is on disk.
    pub(crate) login: Option<Login>,
    /// When the next call is due, in monotonic milliseconds.
    pub(crate) next_call: u64,
    /// Messages that the neighbour has confirmed on it.
    pub(crate) forwarded: u64,
    /// Messages from ActiveMQ that were here already.
    pub(crate) repeats: u64,
    /// Control messages sent on the current connection.
    pub(crate) controls_sent: u64,
    /// Control messages received on the current connection.
    pub(crate) controls_received: u64,
    /// The measurement of the round-trip time on the current connection.
    pub(crate) probe: Option<Probe>,
    /// The latest measurements of the current connection.
    pub(crate) line: Option<LineView>,
    /// The settings with which the latest call was made.
    called_with: Option<Arc<LinkSettings>>,
    /// The settings with which the present connection was made.
    connected_with: Option<Arc<LinkSettings>>,
    /// Since when it is connected, in monotonic milliseconds.
    pub(in crate::federation) connected_at: u64,
    /// Calls in all.
    pub(crate) calls: u64,
    /// Calls that failed one after another.
    failed: u32,
    /// True if it calls no more until its settings change.
    given_up: bool,
}

/// The warnings that follow from a link's settings alone.
fn warnings_of(settings: &LinkSettings) -> BTreeMap<Concern, String> {
    settings.exclude_warnings().take(1).map(|text| (Concern::Exclude, text)).collect()
}

impl Link {
    /// A link that has yet to call.
    pub(crate) fn new(key: LinkKey, name: Arc<str>, settings: Arc<LinkSettings>) -> Self {
        Self {
            key,
            name,
            limits: settings.limits(),
            warnings: warnings_of(&settings),
            settings,
            terms: None,
            peer_borders: Vec::new(),
            phase: Phase::Retrying,
            since: 0,
            reason: String::new(),
            conn: None,
            is_draining: false,
            neighbour: None,
            met: None,
            generation: None,
            login: None,
            next_call: 0,
            forwarded: 0,
            repeats: 0,
            controls_sent: 0,
            controls_received: 0,
            probe: None,
            line: None,
            called_with: None,
            connected_with: None,
            connected_at: 0,
            calls: 0,
            failed: 0,
            given_up: false,
        }
    }

    /// The state that operators see.
    pub(crate) const fn state(&self) -> LinkState {
        if self.is_draining { LinkState::Draining } else { self.phase.state() }
    }

    /// New settings are tried at once.
    pub(crate) fn configure(&mut self, settings: Arc<LinkSettings>) {
        if self.phase == Phase::Stopped && settings.enabled {
            (self.phase, self.reason) = (Phase::Retrying, String::new());
        }
        self.limits = settings.limits();
        self.warnings = warnings_of(&settings);
        self.settings = settings;
        (self.next_call, self.failed, self.given_up) = (0, 0, false);
    }

    /// Whether it is connected.
    pub(crate) fn runs(&self) -> bool {
        self.phase == Phase::Running
    }

    /// Whether its neighbour is a leaf, or was when it was last connected.
    pub(crate) fn leads_to_leaf(&self) -> bool {
        self.neighbour.as_ref().is_some_and(|neighbour| neighbour.hello.role == LinkRole::Leaf)
    }

    /// Whether messages go to the neighbour over it.
    pub(crate) fn sends(&self) -> bool {
        // A connector of ActiveMQ without `duplex` takes no messages.
        let only_gives = |it: &Neighbour| it.hello.direction == Direction::Out && it.hello.id.is_foreign();
        self.settings.direction != Direction::In && !self.neighbour.as_ref().is_some_and(only_gives)
    }

    /// Whether messages may come over it: one of the two ends must define it so (NET-101).
    pub(crate) fn takes(&self) -> bool {
        let theirs = self.neighbour.as_ref().map(|neighbour| neighbour.hello.direction);
        self.settings.direction != Direction::Out || theirs.is_some_and(|theirs| theirs != Direction::In)
    }

    pub(crate) fn calls_itself(&self) -> bool {
        self.settings.initiate == Initiate::Always && !self.settings.address.is_empty()
    }

    /// Whether any neighbour may call that names this link, and this one has called.
    pub(crate) fn waits_for(&self, hello: &Hello) -> bool {
        let is_free = self.conn.is_none() || self.peer() == Some(hello.id);
        self.settings.to.is_empty() && !self.calls_itself() && is_free && *self.name == *hello.link
    }

    /// When it calls again, in monotonic milliseconds; `None` if no call is planned.
    pub(crate) fn next_call(&self) -> Option<u64> {
        (self.phase == Phase::Retrying).then_some(self.next_call)
    }

    /// Sets a warning, or takes it back.
    pub(crate) fn note(&mut self, concern: Concern, warning: Option<String>) {
        match warning {
            Some(text) => drop(self.warnings.insert(concern, text)),
            None => drop(self.warnings.remove(&concern)),
        }
    }

    /// Calls at once, also if it had given up.
    pub(crate) fn call_now(&mut self) {
        self.configure(Arc::clone(&self.settings));
    }

    /// The transmission queues whose messages it sends; none while its neighbour is unknown (RES-7).
    pub(crate) fn served_queues(&self) -> Vec<String> {
        match self.settings.xmitq.as_slice() {
            [] => self.neighbour_name().map(str::to_owned).into_iter().collect(),
            names => names.to_vec(),
        }
    }

    /// The broker at the other end, while it is connected or was last.
    pub(crate) fn peer(&self) -> Option<BrokerId> {
        self.neighbour.as_ref().map(|neighbour| neighbour.hello.id)
    }

    /// The queue in which messages wait for it.
    pub(crate) fn transmission_queue(&self) -> Option<&str> {
        self.settings.xmitq.first().map(String::as_str).or_else(|| self.neighbour_name())
    }

    /// The neighbour's name, if it is known.
    pub(crate) fn neighbour_name(&self) -> Option<&str> {
        let connected = self.neighbour.as_ref().map(|neighbour| neighbour.hello.name.as_str());
        let met = self.met.as_ref().map(|(name, _)| name.as_str());
        connected.or(Some(self.settings.to.as_str()).filter(|to| !to.is_empty())).or(met)
    }

    /// The user as whom its neighbour has logged in last, if that has called.
    pub(crate) fn user(&self) -> Option<&str> {
        match &self.neighbour {
            Some(neighbour) => neighbour.call.is_none().then_some(&neighbour.user),
            None => self.login.as_ref()?.user.as_deref(),
        }
    }

    /// Whether it leads to this neighbour, or has its name.
    pub(crate) fn leads_to(&self, broker: &str) -> bool {
        self.neighbour_name() == Some(broker) || *self.name == *broker
    }
}

/// Does what a link needs now: call, hang up, or attach what it carries.
pub(crate) fn run_link(broker: &mut Broker, key: LinkKey) -> bool {
    sender::make_served_queues(&mut broker.storage, key);
    let link = broker.state().federation.peers.links.get(&key);
    if let Some(peer) = link.and_then(Link::neighbour_name).map(str::to_owned) {
        parallel_links::review(broker, &peer);
    }
    let receiving = broker.state().federation.peers.links.get(&key).filter(|link| !link.sends());
    if let Some(queue) = receiving.and_then(Link::transmission_queue).map(str::to_owned) {
        Detours::new(broker).drop_unserved(&queue);
    }
    let Some(link) = broker.state().federation.peers.links.get(&key) else { return false };
    if let Some(conn) = link.conn {
        if !link.settings.enabled {
            hang_up(broker, key, conn, "stopped by an operator");
            enter(&mut broker.storage.state, key, Phase::Stopped, "stopped by an operator");
        } else if link.connected_with.as_ref() != Some(&link.settings) {
            hang_up(broker, key, conn, "the link's settings have changed");
            // The neighbour is there, and expected again.
            if let Some(link) = broker.storage.state.federation.peers.links.get_mut(&key) {
                link.next_call = 0;
            }
            return true;
        } else {
            sender::attach_flows(&mut broker.storage, key);
        }
        return false;
    }
    if !link.settings.enabled {
        enter(&mut broker.storage.state, key, Phase::Stopped, "stopped by an operator");
        return false;
    }
    if !link.calls_itself() {
        if !matches!(link.phase, Phase::Waiting) {
            let reason = if link.reason.is_empty() { "the peer has not connected yet" } else { &link.reason };
            let reason = reason.to_owned();
            enter(&mut broker.storage.state, key, Phase::Waiting, &reason);
        }
        return false;
    }
    if link.given_up || link.phase == Phase::Calling {
        return false;
    }
    if link.next_call > broker.state().now.mono {
        let next = link.next_call;
        broker.storage.work.wake_at(next, Task::Link(key));
        return false;
    }
    call(&mut broker.storage, key);
    false
}

/// A neighbour is at the other end of a connection.
pub(crate) fn link_up(broker: &mut Broker, conn: ConnId, neighbour: Neighbour) {
    match identity::place_neighbour(&mut broker.storage, &neighbour)
        .and_then(|key| fencing::check(&mut broker.storage, key, conn, &neighbour).map(|()| key))
        .and_then(|key| broker.check_link_limit(key, &neighbour))
    {
        Ok(key) => connect_link(broker, key, conn, neighbour),
        Err(refusal) => {
            let is_itself = neighbour.hello.id == BrokerId(broker.state().broker_id);
            let state = &mut broker.storage.state;
            let is_itself = is_itself && check_login(&neighbour, state.may_link(&neighbour.user)).is_ok();
            match &neighbour.call {
                Some(call) => call_failed(&mut broker.storage, call, &refusal.message),
                // The link that has called says so.
                None if is_itself && give_up_link(state, &neighbour.hello.link) => {}
                None => identity::note_refused_caller(state, &Caller::of(&neighbour), &refusal),
            }
            broker.storage.work.emit(Step(0), Effect::ConnectRefused { conn, refusal });
        }
    }
}

/// A connection is a link's from now on, and replaces the one that it had: that may be dead without our knowing.
fn connect_link(broker: &mut Broker, key: LinkKey, conn: ConnId, neighbour: Neighbour) {
    let now = broker.state().now.mono;
    let own = BrokerId(broker.state().broker_id);
    let Some(link) = broker.state().federation.peers.links.get(&key) else { return };
    let (direction, terms) =
        (link.settings.direction, identity::line_terms(broker.state(), link, Some(&neighbour)));
    if let (Some(old), Some(before)) = (link.conn, &link.neighbour) {
        // Both ends have called at the same time: the call of the lower id counts, at both ends.
        let both_called = before.call.is_some() != neighbour.call.is_some()
            && now.saturating_sub(link.connected_at) < link.settings.dead;
        let old_is_ours = before.call.is_some();
        if both_called && old_is_ours == (own < neighbour.hello.id) {
            let refusal = mismatch(
                &neighbour.hello.name,
                "both brokers connected simultaneously: closing the duplicate connection".into(),
            );
            broker.storage.work.emit(Step(0), Effect::ConnectRefused { conn, refusal });
            return;
        }
        hang_up(broker, key, old, "replaced by another connection");
    }
    // If it is refused again one day, that is news.
    broker.storage.state.federation.peers.refused_callers.remove(&neighbour.hello.name);
    let client = Client {
        id: neighbour.hello.name.clone(),
        user: neighbour.user.clone(),
        address: neighbour.address.clone(),
        protocol: if neighbour.hello.id.is_foreign() { "openwire" } else { "amqp" },
        sole: false,
        checks_user_id: false,
    };
    broker.clients.admit(conn, Conn::of_neighbour(client, neighbour.hello.id.is_foreign()));
    let hello =
        hello(broker.state(), &neighbour.hello.link, (direction, Some(terms)), Some(neighbour.hello.id));
    let clock = identity::clock_difference(broker.state(), &neighbour);
    activemq::meet(&mut broker.storage, conn, &neighbour);
    identity::remember_neighbour(&mut broker.storage, key, &neighbour);
    fencing::remember(broker, key, &neighbour.hello);
    let Some(link) = broker.storage.state.federation.peers.links.get_mut(&key) else { return };
    let settings = Arc::clone(&link.settings);
    // They may have changed while the call was under way.
    link.connected_with = link.called_with.take().filter(|_| neighbour.call.is_some());
    link.connected_with.get_or_insert_with(|| Arc::clone(&settings));
    (link.connected_at, link.given_up) = (now, false);
    link.neighbour = Some(neighbour);
    link.note(Concern::Clock, clock);
    link.note(Concern::ActiveMq, None);
    (link.terms, link.line) = (None, None);
    let (name, peer) = (Arc::clone(&link.name), link.peer());
    broker.storage.state.federation.peers.connect(key, conn);
    broker.storage.work.emit(broker.storage.work.latest_step(), Effect::Linked { conn, hello, settings });
    enter(&mut broker.storage.state, key, Phase::Running, "");
    if let Some(peer) = peer {
        gossip::announce_link(&mut broker.storage, &name, peer);
    }
    broker.storage.work.schedule(Task::Link(key));
}

/// Ends the connection of a link that is about to be deleted.
pub(crate) fn hang_up_deleted(broker: &mut Broker, name: &str) {
    activemq::note_deleted(&mut broker.storage, name);
    let link = broker.state().federation.peers.named(name);
    if let Some((key, conn)) = link.and_then(|link| Some((link.key, link.conn?))) {
        hang_up(broker, key, conn, "the link was deleted");
    }
}

/// Ends the connection of a link.
pub(crate) fn hang_up(broker: &mut Broker, key: LinkKey, conn: ConnId, reason: &str) {
    let links = &broker.state().federation.peers.links;
    let name = links.get(&key).map_or_else(String::new, |link| link.name.to_string());
    let refusal = Refusal::new(Code::IllegalState, name.clone(), format!("link '{name}': {reason}"));
    broker.storage.work.emit(Step(0), Effect::HangUp { conn, refusal });
    on_connection_lost(&mut broker.storage, conn, reason);
    broker.disconnect(conn);
}

fn call(storage: &mut Storage, key: LinkKey) {
    let Some(link) = storage.state.federation.peers.links.get_mut(&key) else { return };
    link.calls += 1;
    link.phase = Phase::Calling;
    if link.since == 0 {
        link.since = storage.state.now.wall;
    }
    let call = Call { link: link.name.to_string(), number: link.calls };
    let (settings, name) = (Arc::clone(&link.settings), Arc::clone(&link.name));
    link.called_with = Some(Arc::clone(&settings));
    let peer = link.met.as_ref().map(|(_, id)| *id);
    let terms = identity::line_terms(&storage.state, &storage.state.federation.peers.links[&key], None);
    let hello = hello(&storage.state, &name, (settings.direction, Some(terms)), peer);
    // The neighbour must not learn of a start that a crash could take back.
    storage.work.emit(storage.work.latest_step(), Effect::Dial { call, settings, hello });
}

/// A call came to nothing.
pub(crate) fn call_failed(storage: &mut Storage, call: &Call, reason: &str) {
    let Some(link) = storage.state.federation.peers.named(&call.link) else { return };
    if link.phase == Phase::Calling && link.calls == call.number {
        let key = link.key;
        call_again(storage, key, reason);
    }
}

/// Plans the next call of a link that has no connection.
fn call_again(storage: &mut Storage, key: LinkKey, reason: &str) {
    let now = storage.state.now.mono;
    let Some(link) = storage.state.federation.peers.links.get(&key) else { return };
    let failed = link.failed.saturating_add(1);
    let chance = storage.state.chance(u64::from(key.0), failed);
    let delay = link
        .settings
        .backoff
        .delay_ms(failed, chance)
        .map(|delay| delay + leaf::spread(&storage.state, link));
    let Some(link) = storage.state.federation.peers.links.get_mut(&key) else { return };
    link.failed = failed;
    link.next_call = now.saturating_add(delay.unwrap_or_default());
    link.given_up |= delay.is_none();
    let phase = match link.given_up {
        _ if !link.calls_itself() => Phase::Waiting,
        true => Phase::Stopped,
        false => Phase::Retrying,
    };
    enter(&mut storage.state, key, phase, reason);
    storage.work.schedule(Task::Link(key));
}

/// The connection of a link is over. What was given over it stays given until the neighbour says what it has.
pub(crate) fn on_connection_lost(storage: &mut Storage, conn: ConnId, reason: &str) {
    let Some(link) = storage.state.federation.peers.of_conn(conn) else { return };
    let (key, lived) = (link.key, storage.state.now.mono.saturating_sub(link.connected_at));
    let (to, name, peer) = (link.neighbour_name().map(str::to_owned), Arc::clone(&link.name), link.peer());
    storage.state.federation.peers.disconnect(conn);
    storage.state.federation.flows.on_disconnected(conn);
    note_peer_borders(&mut storage.state, Some(key));
    if let Some(link) = storage.state.federation.peers.links.get_mut(&key)
        && lived >= link.settings.backoff.min_uptime
    {
        link.failed = 0;
    }
    if let Some(peer) = peer {
        gossip::withdraw_link(storage, &name, peer);
    }
    call_again(storage, key, reason);
    // Another link to the same neighbour carries on.
    let others = storage.state.federation.peers.links.values().filter(|link| link.conn.is_some());
    let others: Vec<LinkKey> =
        others.filter(|link| link.neighbour_name() == to.as_deref()).map(|link| link.key).collect();
    for other in others {
        storage.work.schedule(Task::Link(other));
    }
}

/// Remembers the borders at the far end of one link or of all. The table forgets them while the link is down.
pub(crate) fn note_peer_borders(state: &mut State, only: Option<LinkKey>) {
    let (own, Some(network)) = (BrokerId(state.broker_id), &state.federation.routing.network) else { return };
    for link in
        state.federation.peers.links.values_mut().filter(|link| only.is_none_or(|key| key == link.key))
    {
        let ends =
            link.peer().into_iter().flat_map(|peer| network.links_of(peer)).filter(|end| end.to == own);
        let borders: Vec<Border> = ends.map(|end| end.border.clone()).collect();
        if !borders.is_empty() {
            link.peer_borders = borders;
        }
    }
}

/// The description that this broker gives of itself on a link that leads to `peer`.
pub(super) fn hello(
    state: &State,
    link: &str,
    (direction, line): (Direction, Option<LineTerms>),
    peer: Option<BrokerId>,
) -> Box<Hello> {
    Box::new(Hello {
        name: state.settings.name.clone(),
        id: BrokerId(state.broker_id),
        incarnation: state.federation.peers.incarnation,
        link: link.to_owned(),
        direction,
        time: state.now.wall,
        role: if state.federation.is_leaf() { LinkRole::Leaf } else { LinkRole::Router },
        generation: state.generations.own(),
        peer_generation: peer.and_then(|peer| fencing::of_peer(state, peer)),
        line,
    })
}

fn enter(here: &mut State, key: LinkKey, phase: Phase, reason: &str) {
    let wall = here.now.wall;
    let Some(link) = here.federation.peers.links.get_mut(&key) else { return };
    let ran = link.phase == Phase::Running;
    let is_known = !ran && phase != Phase::Running && link.reason == reason;
    link.phase = phase;
    if is_known {
        // The link called again, and the result is the same.
        return;
    }
    link.since = wall;
    reason.clone_into(&mut link.reason);
    match phase {
        Phase::Running => tracing::info!(link = %link.name, "link running"),
        _ if ran => tracing::warn!(link = %link.name, reason, "link is down"),
        Phase::Retrying => tracing::warn!(link = %link.name, reason, "link failed to connect"),
        Phase::Stopped if link.settings.enabled => {
            tracing::warn!(link = %link.name, reason, "link has stopped retrying: correct its settings");
        }
        Phase::Stopped | Phase::Waiting | Phase::Calling => {
            tracing::info!(link = %link.name, state = phase.as_str(), reason, "link is not running");
        }
    }
}

/// Another call of a link would come to the same (NET-108). False if the link is not calling: anybody could say that he is
/// this broker.
fn give_up_link(state: &mut State, name: &str) -> bool {
    let federation = &mut state.federation;
    let link = federation.peers.link_names.get(name).and_then(|key| federation.peers.links.get_mut(key));
    let calling = link.filter(|link| link.phase == Phase::Calling);
    calling.map(|link| link.given_up = true).is_some()
}
