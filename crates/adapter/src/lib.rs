//! What all protocol adapters share: the trait by which a connection drives one, and messages in a form that all protocols know.
//!
//! An adapter turns the bytes of one connection into commands for the engine, and the engine's effects into bytes. This crate
//! must never know a protocol, a socket or the engine.

pub mod activemq;
mod draft;
pub mod schedule;
pub mod trail;

pub use draft::*;

use bytes::BytesMut;
use postroad_engine_api::{Command, Effect};
use postroad_model::address::Address;
use postroad_model::login::{Farewell, Login, LoginRequest, Password};
use postroad_model::message::Message;
use postroad_model::refusal::Refusal;
use postroad_wire::Output;

/// A client's request that the management API answers, with the permissions of its user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Management {
    /// A message to `ActiveMQ.Statistics.SUBJECT`.
    Statistics {
        /// The rest of the destination's name.
        subject: String,
        /// Whether it was sent to a topic. It then asks about topics.
        is_topic: bool,
        /// Where the replies go.
        reply_to: Address,
        /// The request.
        message: Message,
    },
    /// A message to `ActiveMQ.Scheduler.Management`.
    Scheduler {
        /// Where the replies go.
        reply_to: Option<Address>,
        /// The request.
        message: Message,
    },
    /// The client deletes a destination.
    Destroy {
        /// Its name, as the client wrote it.
        name: String,
        /// True for a topic.
        is_topic: bool,
    },
    /// A request to the management node of AMQP (AM-21). [`ProtocolAdapter::management_reply`] gets the reply.
    Api {
        /// The request, as JSON.
        request: String,
        /// The client's address.
        peer: String,
    },
}

const STATISTICS: &str = "ActiveMQ.Statistics.";
const SCHEDULER: &str = "ActiveMQ.Scheduler.Management";

impl Management {
    /// Whether the broker itself answers at a destination of this name.
    #[must_use]
    pub fn is_at(name: &str) -> bool {
        name.starts_with(STATISTICS) || name.eq_ignore_ascii_case(SCHEDULER)
    }

    /// The request in a message to a destination. As in ActiveMQ, a message for statistics without a reply-to is an ordinary one.
    #[must_use]
    pub fn sent_to(name: &str, is_topic: bool, reply_to: Option<Address>, message: Message) -> Option<Self> {
        match name.strip_prefix(STATISTICS) {
            Some(subject) => {
                Some(Self::Statistics { subject: subject.to_owned(), is_topic, reply_to: reply_to?, message })
            }
            None => Self::is_at(name).then_some(Self::Scheduler { reply_to, message }),
        }
    }
}

/// The protocol of one connection. It does no I/O: times are monotonic milliseconds, and each call appends what the engine is
/// to be told to `commands`.
pub trait ProtocolAdapter: std::fmt::Debug + Send {
    /// Takes bytes from the peer. What it can't use yet stays in `bytes`.
    fn input(&mut self, now_ms: u64, bytes: &mut BytesMut, commands: &mut Vec<Command>);

    /// Takes an effect of the engine for this connection.
    fn effect(&mut self, effect: Effect, commands: &mut Vec<Command>);

    /// Appends all that is ready for the peer to `out`. Call it after a batch of effects, and again when all of `out` is
    /// written: the engine is told then, and goes on sending.
    fn output(&mut self, out: &mut Output, commands: &mut Vec<Command>);

    /// Gives the time of the effects and the output that follow. Only a link, which measures its line, needs it.
    fn note_time(&mut self, _now_ms: u64) {}

    /// Whether so much waits that nothing more should be read from the peer.
    fn is_clogged(&self) -> bool;

    /// Whether the latest input ended with a frame that gets no reply. A client that uses Nagle's algorithm would hold its next
    /// frame back until the delayed TCP acknowledgement, so that is sent at once. Only MQTT and STOMP have such clients.
    fn needs_tcp_ack(&self) -> bool {
        false
    }

    /// The peer lives, although there is no input.
    fn note_life(&mut self, now_ms: u64);

    /// Whether the peer may be silent while a message to it is on the line, so that [`Self::note_upload`] must be called.
    fn watches_uploads(&self) -> bool {
        false
    }

    /// The peer's host is still receiving earlier output. That is a sign of life, and the peer can't have answered yet.
    fn note_upload(&mut self, now_ms: u64) {
        self.note_life(now_ms);
    }

    /// The heartbeat timeout of a client that has connected: the milliseconds of silence after which it is disconnected.
    /// `None` if it has no heartbeats.
    fn heartbeat_timeout_ms(&self) -> Option<u64> {
        None
    }

    /// When [`Self::deadline`] is to be called, if nothing happens before.
    fn next_deadline(&self) -> Option<u64>;

    /// Does what is due: heart-beats, and giving up a peer that is silent.
    fn deadline(&mut self, now_ms: u64, commands: &mut Vec<Command>);

    /// The client's certificate names this user, who needs no password then. Call it before the first input.
    fn certify(&mut self, user: &str);

    /// A client without credentials logs in as this user, with an empty password. Call it before [`Self::certify`].
    fn allow_anonymous(&mut self, user: &str) {
        self.certify(user);
    }

    /// Credentials that are to be checked, once. Nothing is read until [`Self::login_result`] is called.
    fn poll_login(&mut self) -> Option<LoginRequest>;

    /// A token that is to replace that of an open connection, once. [`Self::login_result`] follows, as for a login.
    fn poll_renewal(&mut self) -> Option<Password> {
        None
    }

    /// The answer to [`Self::poll_login`]. Then call [`Self::input`] again with what was left of the input.
    fn login_result(&mut self, login: &Login, commands: &mut Vec<Command>);

    /// A request for the management API, once. It is carried out behind the commands so far.
    fn poll_management(&mut self) -> Option<Management> {
        None
    }

    /// The outcome of [`Self::poll_management`].
    fn management_result(&mut self, _result: &Result<(), Refusal>, _commands: &mut Vec<Command>) {}

    /// The reply to a [`Management::Api`], in place of [`Self::management_result`].
    fn management_reply(&mut self, _reply: String, _commands: &mut Vec<Command>) {}

    /// Ends the connection by the broker's decision, and tells the peer why.
    fn shut_down(&mut self, farewell: Farewell<'_>, commands: &mut Vec<Command>);

    /// Whether the connection is over: write what is left of the output, and close the socket.
    fn is_closed(&self) -> bool;

    /// Whether the adapter has ended the connection with an error, which it has logged or sent to the peer.
    fn has_failed(&self) -> bool {
        false
    }

    /// Logs that the connection ends because the peer has taken none of so many bytes.
    fn report_unread(&self, bytes: usize);

    /// Notes why the socket has ended. Only a connection to a neighbour has use for that.
    fn note_end(&mut self, _reason: &str) {}

    /// Notes that the other end has closed the socket.
    fn note_closed(&mut self) {
        self.note_end("the peer closed the connection");
    }

    /// The socket is gone. Call it for every connection, however it ended.
    fn lost(&mut self, commands: &mut Vec<Command>);

    /// Why a call that this broker made came to nothing.
    fn unanswered(&self) -> Option<String> {
        None
    }
}
