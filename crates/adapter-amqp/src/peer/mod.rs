//! Links: connections with a neighbour broker at the other end instead of a client (docs/internals/link-protocol.md).
//!
//! A connection is a client's until its `open` frame says `postroad-link`. From then on each broker has a session of its own,
//! and attaches a sender for each flow of messages and one for control messages. So both ends do the same, whoever called.
//!
//! - `handshake`: what brokers say of themselves; `carried`: what a message takes along;
//! - `outflow`: flows on which we send; `inflow`: flows on which the neighbour sends; `control`: what brokers tell each other;
//! - `scheduler`: which message is written next; `window`: how much may be in flight; `line`: the bytes, with `frames` and `compression`;
//! - `partials`: messages that arrive in parts.

mod carried;
mod compression;
mod control;
mod frames;
mod handshake;
mod inflow;
mod line;
mod outflow;
mod partials;
mod scheduler;
mod window;

pub(crate) use carried::MAX_ANNOTATIONS;
pub(crate) use handshake::LINK;
pub(crate) use inflow::Inflow;
pub use partials::Partials;

use crate::adapter::{Adapter, Stage};
use crate::config::AdapterConfig;
use crate::reception::Piece;
use crate::refusal::{amqp_error, not_implemented};
use carried::Memory;
use control::Control;
use line::Line;
use postroad_adapter::ProtocolAdapter;
use postroad_amqp::{
    Connection, Error, Event, InitiateSasl, OpenReply, PeerIncompatible, PeerMisbehaved, SessionId,
    SessionOptions,
};
use postroad_amqp_codec::performative::{Open, Role};
use postroad_amqp_codec::{AmqpError, Fields};
use postroad_engine_api::{Call, Caller, Command, ConnId, FlowEvent, Neighbour};
use postroad_model::definition::LinkSettings;
use postroad_model::id::BrokerId;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::transit::Hello;
use scheduler::{Outflows, PeerLimits};
use std::sync::Arc;

/// The property by which an `open` frame says that a `close` frame with the reason follows (part 2, section 2.7.1).
pub(crate) const REFUSED: &str = "amqp:connection-establishment-failed";

/// A call to a neighbour broker.
#[derive(Clone, Debug)]
pub struct Dialled {
    /// The call that it is to be for the engine.
    pub call: Call,
    /// The description of this broker.
    pub hello: Hello,
    /// The link's settings.
    pub settings: Arc<LinkSettings>,
    /// The host that is called.
    pub host: String,
    /// How to log in there.
    pub login: InitiateSasl,
}

/// The neighbour at the other end of a connection.
#[derive(Debug, Default)]
pub(crate) struct Peer {
    /// The call of ours that it has not answered.
    call: Option<Call>,
    /// The lowest generation that the called broker may have.
    least_generation: Option<(BrokerId, u64)>,
    /// The session on which we send.
    session: Option<SessionId>,
    outflows: Outflows,
    control: Control,
    line: Line,
    /// Its id, once it has introduced itself.
    id: Option<BrokerId>,
    memory: Memory,
    /// Why the connection ended: the first thing that was noticed.
    reason: Option<String>,
}

impl Peer {
    /// Why a call came to nothing; `None` if the neighbour has answered, or if it has called.
    pub(crate) fn unanswered(&self) -> Option<String> {
        self.call.is_some().then(|| self.reason())
    }

    pub(crate) fn note_end(&mut self, reason: impl Into<String>) {
        self.reason.get_or_insert_with(|| reason.into());
    }

    pub(crate) fn reason(&self) -> String {
        self.reason.clone().unwrap_or_else(|| "the connection was lost".into())
    }
}

impl Adapter {
    /// A connection to a neighbour broker, which was called by this one. The rest is as for [`Adapter::new`]. If it ends before
    /// the neighbour has answered, [`Adapter::unanswered`] says why, and the engine is not told by this adapter.
    #[must_use]
    pub fn call(
        conn: ConnId,
        config: Arc<AdapterConfig>,
        dialled: Dialled,
        peer_address: String,
        now_ms: u64,
    ) -> Self {
        let Dialled { call, hello, settings, host, login } = dialled;
        let protocol = handshake::calling(&config, host, &hello, &settings);
        let user = match &login {
            InitiateSasl::Plain { user, .. } | InitiateSasl::External { authzid: user } => Some(user.clone()),
            InitiateSasl::Skip | InitiateSasl::Anonymous { .. } => None,
        };
        let mut adapter =
            Self::over(Connection::initiate(protocol, login, now_ms), conn, config, peer_address);
        // They may follow the neighbour's `open` frame in the same read.
        adapter.amqp.allow_extension_frames();
        adapter.user = user.unwrap_or(adapter.user);
        let least_generation = hello.peer_generation.map(|(id, generation)| (id, generation.number));
        adapter.peer = Some(Box::new(Peer { call: Some(call), least_generation, ..Peer::default() }));
        adapter
    }

    /// A neighbour calls: a client whose `open` frame says that it is a broker.
    pub(crate) fn on_called(&mut self, open: &Open, commands: &mut Vec<Command>) {
        match handshake::read(open) {
            Ok(hello) => {
                self.peer = Some(Box::default());
                self.meet(open, hello, None, commands);
            }
            Err(refusal) => {
                self.refuse_connection(amqp_error(&refusal));
                let (name, user, address) =
                    (open.container_id.clone(), self.user.clone(), self.peer_address.clone());
                let caller = Box::new(Caller { name, user, address });
                commands.push(Command::CallerRefused { caller, refusal });
            }
        }
    }

    /// A neighbour answers our call.
    fn on_answered(&mut self, open: &Open, commands: &mut Vec<Command>) {
        if open.properties.as_ref().is_some_and(|properties| properties.get(REFUSED).is_some()) {
            return;
        }
        let offered = open.offered_capabilities.contains(&LINK);
        let least = self.peer.as_ref().and_then(|peer| peer.least_generation);
        match if offered { handshake::read(open) } else { Err(no_postroad(open)) } {
            // The call counts as unanswered, so the link's next address is tried.
            Ok(hello)
                if least.is_some_and(|(id, least)| id == hello.id && hello.generation.number < least) =>
            {
                let name = shorten(&hello.name);
                let text = format!(
                    "broker '{name}' at this address was replaced by a later generation after a takeover: stop it"
                );
                self.break_off(&Refusal::new(Code::LinkPeerMismatch, name, text), commands);
            }
            Ok(hello) => {
                let call = self.peer.as_mut().and_then(|peer| peer.call.take());
                self.meet(open, hello, call, commands);
            }
            Err(refusal) => self.break_off(&refusal, commands),
        }
    }

    fn meet(&mut self, open: &Open, hello: Hello, call: Option<Call>, commands: &mut Vec<Command>) {
        if let Some(peer) = &mut self.peer {
            peer.id = Some(hello.id);
            peer.line.meet(hello.line);
            peer.outflows.peer = PeerLimits { partial_bytes: handshake::partial_bytes(open) };
        }
        self.amqp.allow_extension_frames();
        self.stage = Stage::Known;
        self.client.clone_from(&hello.name);
        let (user, address) = (self.user.clone(), self.peer_address.clone());
        // Whom we call is known by the address, and by the name that the link expects.
        let speaks_for = self.speaks_for.clone().filter(|_| call.is_none());
        let neighbour = Box::new(Neighbour { hello, user, speaks_for, address, call });
        commands.push(Command::Link { conn: self.conn, neighbour });
    }

    /// The engine takes the neighbour: the connection is open at both ends, and each begins a session.
    pub(crate) fn linked(&mut self, hello: &Hello, settings: &LinkSettings, commands: &mut Vec<Command>) {
        if let Some(peer) = &mut self.peer {
            peer.line.configure(hello.line);
        }
        if !self.amqp.is_open() {
            let reply = OpenReply {
                offered_capabilities: vec![LINK],
                properties: handshake::properties(hello, self.config.partial_bytes()),
                terms: Some(handshake::terms(settings)),
            };
            // Fails only when the neighbour has closed meanwhile.
            let _ = self.amqp.open(reply);
        }
        match self.amqp.begin(SessionOptions::default()) {
            Ok(session) => {
                if let Some(peer) = &mut self.peer {
                    peer.session = Some(session);
                }
                self.attach_control(session);
                self.review_line(commands);
            }
            Err(error) => {
                let text = format!("failed to begin a session: {error}");
                self.break_off(&Refusal::new(Code::IllegalState, "session", text), commands);
            }
        }
    }

    /// The engine does not take the neighbour, or ends its link; it has forgotten the connection.
    pub(crate) fn dismiss(&mut self, refusal: &Refusal) {
        self.flush_accepted();
        self.stage = Stage::Over;
        let error = amqp_error(refusal);
        if self.amqp.is_open() {
            let _ = self.amqp.close(Some(error));
        } else {
            self.refuse_connection(error);
        }
    }

    /// Ends the connection for a fault of the neighbour. Nobody else is touched.
    fn break_off(&mut self, refusal: &Refusal, commands: &mut Vec<Command>) {
        self.note_end(&refusal.message);
        // Fails only when it is closed already.
        let _ = self.amqp.close(Some(amqp_error(refusal)));
        self.leave_connection(false, commands);
    }

    /// As [`Self::break_off`], for what no broker sends.
    fn break_off_for(&mut self, text: impl Into<String>, commands: &mut Vec<Command>) {
        self.break_off(&Refusal::new(Code::BadValue, shorten(&self.client), text), commands);
    }

    /// Takes what means something else from a neighbour than from a client; the rest is given back.
    pub(crate) fn peer_event(&mut self, event: Event, commands: &mut Vec<Command>) -> Option<Event> {
        match event {
            transfer @ Event::Transfer { .. } => {
                if let Some(piece) = Piece::of(transfer) {
                    self.arriving(&piece, commands);
                }
            }
            Event::Outcome { link, first, last, state, .. } => {
                self.given_outcome(link, (first, last), state.as_deref(), commands);
            }
            Event::Credit { link, limit, .. } => self.outflow_credit(link, limit, commands),
            Event::RemoteAttach { link, session, attach } => {
                match attach.role {
                    Role::Sender => self.attach_inflow(link, session, &attach, commands),
                    Role::Receiver => {
                        self.refuse(link, not_implemented("a peer broker may attach only AMQP sender links"));
                    }
                }
                self.loose_link_came();
            }
            Event::Attached { link, attach } => self.outflow_attached(link, &attach, commands),
            Event::Detach { link, closed, error } if self.is_outflow(link) => {
                self.outflow_ended(link, closed, error.as_ref(), commands);
            }
            Event::LinkFailed { link, error } if self.is_outflow(link) => {
                self.outflow_failed(link, &error, commands);
            }
            Event::End { error, .. } => {
                self.break_off_for(format!("the peer ended a session{}", because(error.as_ref())), commands);
            }
            Event::SessionFailed { error, .. } => self.break_off_for(error.to_string(), commands),
            Event::RemoteOpen(open) => self.on_answered(&open, commands),
            Event::Close { error } => {
                self.note_end(&format!("the peer closed the connection{}", because(error.as_ref())));
                self.leave_connection(true, commands);
            }
            Event::Failed(error) => {
                self.note_end(&failure(&error));
                self.leave_connection(false, commands);
            }
            other => return Some(other),
        }
        None
    }
}

impl Peer {
    /// The number of flows on which this broker sends.
    pub(crate) fn outflow_count(&self) -> usize {
        self.outflows.len()
    }

    pub(crate) fn note_time(&mut self, now_ms: u64) {
        self.line.note_time(now_ms);
    }

    pub(crate) fn next_deadline(&self) -> Option<u64> {
        self.session.and(self.line.next_deadline(self.outflows.is_waiting()))
    }

    /// The bytes of messages that wait for the line.
    pub(crate) const fn unwritten(&self) -> u64 {
        self.outflows.unwritten()
    }

    /// Tells the engine, at the end of the connection, which messages the neighbour can't have.
    pub(crate) fn unsent(&self, conn: ConnId) -> impl Iterator<Item = Command> {
        self.outflows.unsent().map(move |(attach, from)| Command::Flow {
            conn,
            attach,
            event: FlowEvent::Unsent(from),
        })
    }

    /// After that, nothing more may be written.
    pub(crate) fn forget_outflows(&mut self) {
        self.outflows = Outflows::default();
    }
}

/// An error as the end of a sentence.
fn because(error: Option<&AmqpError>) -> String {
    error.map_or_else(String::new, |error| format!(": {}", description(error)))
}

fn description(error: &AmqpError) -> &str {
    error.description.as_deref().unwrap_or(error.condition.as_str())
}

/// The failure of a link's connection, in an operator's words.
fn failure(error: &Error) -> String {
    match error {
        Error::PeerMisbehaved(PeerMisbehaved::Silent { ms }) => {
            format!("no heartbeat from the peer for {ms} ms")
        }
        Error::PeerMisbehaved(PeerMisbehaved::NotOpenedInTime { ms }) => {
            format!("the peer did not respond within {ms} ms")
        }
        Error::PeerIncompatible(PeerIncompatible::Authentication(_)) => {
            "the peer refused the login: check the link's 'auth' setting".into()
        }
        Error::PeerIncompatible(PeerIncompatible::NoMechanism(_)) => {
            "the peer requires a user name and password: set 'auth' on the link".into()
        }
        // The start of a TLS alert.
        Error::PeerIncompatible(PeerIncompatible::Header([0x15, 0x03, ..])) => {
            "this port requires TLS; use amqps://".into()
        }
        other => other.to_string(),
    }
}

/// The refusal of a program that speaks AMQP and does not know links.
fn no_postroad(open: &Open) -> Refusal {
    let property = |key: &str| open.properties.as_ref().and_then(|properties| properties.get(key)?.as_str());
    let product = property("product").map(|product| format!(" ({})", shorten(product))).unwrap_or_default();
    let name = shorten(&open.container_id);
    let text = format!(
        "'{name}'{product} supports AMQP but does not offer links: only Postroad brokers can be linked. Check the address, or \
         upgrade that broker"
    );
    Refusal::new(Code::LinkPeerMismatch, name, text)
}

/// The properties of the `open` frame before a refusal.
pub(crate) fn refused() -> Fields {
    let mut properties = Fields::new();
    properties.insert(REFUSED, true);
    properties
}
