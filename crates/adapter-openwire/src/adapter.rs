//! The adapter: one client connection between its socket's bytes and the engine's commands and effects.

use crate::connect::{Beats, Peer, Stage};
use crate::consume::Consumers;
use crate::fault::{Class, Fault, required};
use crate::link::{Link, Meeting};
use crate::management::Managing;
use crate::resent::Resent;
use crate::send::Sending;
use crate::temporary::Temporaries;
use crate::transaction::Transactions;
use bytes::{Buf, BytesMut};
use postroad_adapter::activemq::advisory::Advisories;
use postroad_adapter::{Management, ProtocolAdapter};
use postroad_engine_api::{Command, ConnId, Effect, LinkNo};
use postroad_model::dialect::{Dialect, Names};
use postroad_model::login::{Farewell, Login, LoginRequest};
use postroad_model::refusal::{Code, Refusal};
use postroad_openwire::{
    ConnectionError, DecodeError, ExceptionResponse, Frames, Head, Message, RemoveInfo, Response, Structure,
};
use postroad_wire::{Budget, Outgoing, Output, Share};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Bytes that a frame may have besides the largest message.
pub const BESIDE_MESSAGE: usize = 64 * 1_024;
/// Bytes of answers that a client may leave unread before nothing more is read from it.
const CLOGGED_FROM: usize = 256 * 1_024;
/// Bytes of the ids that a client chooses and the adapter keeps.
pub(crate) const MAX_ID: usize = 255;

/// The settings of an OpenWire protocol adapter; shared by its connections.
#[derive(Clone, Debug)]
pub struct AdapterConfig {
    /// The broker's name.
    pub broker: String,
    /// The queue that `ActiveMQ.DLQ` means.
    pub dead_letter_queue: String,
    /// Consumers of `ActiveMQ.DLQ` at an ActiveMQ neighbour get this broker's dead letters.
    pub shares_dead_letters: bool,
    /// Clients may come without a user.
    pub anonymous: bool,
    /// Within how many milliseconds a client must have sent its first frame; `None`: no limit.
    pub open_timeout_ms: Option<u64>,
    /// The largest message taken, in bytes, also after it is inflated.
    pub max_message: usize,
    /// Memory for frames that have come in part.
    pub unfinished: Arc<Budget>,
    /// Statistics requests, scheduler management and the deletion of destinations are served.
    pub serves_tools: bool,
}

/// The number of a command whose client waits for a response; `None` if it does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reply(pub(crate) Option<i32>);

impl From<Head> for Reply {
    fn from(head: Head) -> Self {
        Self(head.response_required.then_some(head.id))
    }
}

/// How far a frame was carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Not yet: it is tried again after the next effect.
    Later,
    /// Its response follows an answer of the engine.
    Asked,
    /// It is done.
    Done,
}

/// A frame that is not carried out yet.
#[derive(Debug)]
enum Frame {
    Whole(Structure),
    /// A message of `size` bytes, which exceeds the limit. All but its envelope is skipped.
    Oversized {
        envelope: Box<Message>,
        size: usize,
    },
}

/// One client connection.
#[derive(Debug)]
pub struct Adapter {
    pub(crate) conn: ConnId,
    pub(crate) config: Arc<AdapterConfig>,
    pub(crate) names: Names,
    pub(crate) peer: Peer,
    /// The connection was ended with an error.
    pub(crate) has_failed: bool,
    pub(crate) stage: Stage,
    pub(crate) beats: Beats,
    /// The time of the latest input or deadline.
    pub(crate) now_ms: u64,
    unfinished: Share,
    /// Bytes of a frame that has come in part.
    undecoded: usize,
    /// Frames that are not carried out yet.
    waiting: VecDeque<Frame>,
    pub(crate) out: Frames,
    /// Bytes of it that are no messages.
    pub(crate) answers: usize,
    pub(crate) outgoing: Outgoing,
    /// The latest link number. None is given twice.
    last_link: u32,
    /// Commands that are done when the engine has closed a link or deleted a subscription.
    pub(crate) closing: BTreeMap<LinkNo, Reply>,
    pub(crate) sending: Sending,
    pub(crate) transactions: Transactions,
    /// Present if the client has reconnected by itself.
    pub(crate) resent: Option<Box<Resent>>,
    pub(crate) consumers: Consumers,
    pub(crate) temporaries: Temporaries,
    pub(crate) advisories: Advisories<crate::consume::Key>,
    pub(crate) managing: Option<Box<Managing>>,
    /// The handshake, if the peer is a broker, and the link once it runs.
    pub(crate) meeting: Option<Box<Meeting>>,
    pub(crate) link: Option<Box<Link>>,
    /// Bytes to skip: the rest of a frame that is too large, or of an outdated client's frame.
    skipping: usize,
}

impl Adapter {
    /// A connection that was just accepted. `conn` is its number, never used before while the broker runs;
    /// `peer_address` is for people; `now_ms` as everywhere here is a monotonic clock in milliseconds.
    #[must_use]
    pub fn new(conn: ConnId, config: Arc<AdapterConfig>, peer_address: String, now_ms: u64) -> Self {
        Self {
            conn,
            beats: Beats::new(now_ms, config.open_timeout_ms),
            unfinished: Share::of(&config.unfinished),
            undecoded: 0,
            names: Names::new(Dialect::ActiveMq, &config.dead_letter_queue.as_str().into()),
            config,
            peer: Peer::at(peer_address),
            has_failed: false,
            stage: Stage::Fresh,
            now_ms,
            waiting: VecDeque::new(),
            out: Frames::default(),
            answers: 0,
            outgoing: Outgoing::default(),
            last_link: Transactions::LINK.0,
            closing: BTreeMap::new(),
            sending: Sending::default(),
            transactions: Transactions::default(),
            resent: None,
            consumers: Consumers::default(),
            temporaries: Temporaries::default(),
            advisories: Advisories::default(),
            managing: None,
            meeting: None,
            link: None,
            skipping: 0,
        }
    }

    /// Whether a message is refused that names another user than the login.
    pub const fn check_user_ids(&mut self, checks: bool) {
        self.peer.checks_user_ids = checks;
    }

    pub(crate) fn next_link(&mut self) -> Result<LinkNo, Fault> {
        let next = self.last_link.checked_add(1);
        self.last_link =
            next.ok_or_else(|| Fault::fatal("the connection has run out of producer ids: reconnect"))?;
        Ok(LinkNo(self.last_link))
    }

    /// Carries out frames in their order, as far as nothing has to be waited for.
    pub(crate) fn proceed(&mut self, commands: &mut Vec<Command>) {
        while !matches!(self.stage, Stage::LoggingIn | Stage::SigningOn | Stage::Over)
            && self.managing.is_none()
            && let Some(frame) = self.waiting.pop_front()
        {
            let (reply, result) = match &frame {
                Frame::Whole(frame) => (head_of(frame).into(), self.carry_out(frame, commands)),
                Frame::Oversized { envelope, size } => {
                    self.refuse_oversized(envelope, *size);
                    continue;
                }
            };
            match result {
                Ok(Progress::Later) => return self.waiting.push_front(frame),
                Ok(Progress::Asked) => {}
                Ok(Progress::Done) => self.respond(reply),
                Err(fault) if matches!(fault.class, Class::Jms(_) | Class::Xa(_)) => {
                    self.refuse(reply, &fault);
                }
                Err(fault) => self.fail(reply, &fault, commands),
            }
        }
    }

    fn carry_out(&mut self, frame: &Structure, commands: &mut Vec<Command>) -> Result<Progress, Fault> {
        if let Some(link) = &mut self.link {
            return link.frame(frame, self.now_ms).map(|()| Progress::Asked);
        }
        if let Some(resent) = &mut self.resent {
            resent.note(head_of(frame).id, frame);
        }
        match (frame, self.stage) {
            (Structure::WireFormatInfo(info), Stage::Fresh) => self.on_format(info),
            (_, Stage::Fresh) => Err(Fault::fatal("the first frame is not WireFormatInfo")),
            _ if self.is_call() => self.on_answer(frame, commands).map(|_| Progress::Asked),
            // A client that fails over says that it can, and may repeat responses that it made for itself.
            (Structure::KeepAliveInfo(_) | Structure::ConnectionControl(_) | Structure::Response(_), _) => {
                Ok(Progress::Done)
            }
            (Structure::ShutdownInfo(_), _) => self.on_shutdown(commands),
            (Structure::BrokerInfo(info), _) => {
                self.check_link_version().and_then(|()| self.on_connector(info))
            }
            // A connector with `syncDurableSubs` sends this before its login. Subscriptions are learnt from advisories.
            (Structure::BrokerSubscriptionInfo(_), Stage::Greeted) if self.meeting.is_some() => {
                Ok(Progress::Done)
            }
            (Structure::ConnectionInfo(info), Stage::Greeted) => self.on_connection(info, commands),
            // A `failover:` client has restored the connection whose client id was refused, and now its application tries again.
            (Structure::ConnectionInfo(info), Stage::Open) if self.peer.is_described_by(info) => {
                Ok(Progress::Done)
            }
            (Structure::RemoveInfo(_), Stage::Greeted) if self.peer.user.is_some() => Ok(Progress::Done),
            (other, Stage::Greeted) => {
                Err(Fault::fatal(format_args!("{} was sent before authentication", other.name())))
            }
            (Structure::Message(kind, message), _) => self.on_message(*kind, message, commands),
            (Structure::MessageAck(ack), _) => self.on_ack(ack, commands),
            (Structure::MessagePull(pull), _) => self.on_pull(pull, commands),
            (Structure::TransactionInfo(info), _) => self.on_transaction(info, commands),
            (Structure::SessionInfo(_), _) => Ok(Progress::Done),
            (Structure::ProducerInfo(info), _) => self.on_producer(info, commands),
            (Structure::ConsumerInfo(info), _) => self.on_consumer(info, commands),
            (Structure::ConsumerControl(control), _) => self.on_control(control, commands),
            (Structure::DestinationInfo(info), _) => self.on_destination(info, commands),
            (Structure::RemoveSubscriptionInfo(info), _) => self.on_unsubscribe(info, commands),
            (Structure::RemoveInfo(info), _) => self.on_remove(info, commands),
            (other, _) => Err(Fault::fatal(format_args!(
                "{} is not a valid command for an authenticated client",
                other.name()
            ))),
        }
    }

    /// An unknown object has been removed already.
    fn on_remove(&mut self, info: &RemoveInfo, commands: &mut Vec<Command>) -> Result<Progress, Fault> {
        if self.consumers.are_opening() {
            return Ok(Progress::Later);
        }
        match required(info.object.as_ref(), "object")? {
            Structure::ProducerId(id) => {
                self.close_producers((id.session, id.value)..=(id.session, id.value), commands);
            }
            Structure::ConsumerId(id) => {
                self.close_consumers(
                    (id.session, id.value)..=(id.session, id.value),
                    info.last_delivered,
                    commands,
                );
            }
            Structure::SessionId(id) => {
                let all = (id.value, i64::MIN)..=(id.value, i64::MAX);
                self.close_consumers(all.clone(), info.last_delivered, commands);
                self.close_producers(all, commands);
            }
            Structure::ConnectionId(_) => {
                return self.sign_off(info.head.into(), info.last_delivered, commands);
            }
            other => return Err(Fault::fatal(format_args!("{} is invalid in RemoveInfo", other.name()))),
        }
        Ok(Progress::Done)
    }

    /// Adds a frame that brings no message of a store.
    pub(crate) fn send(&mut self, frame: impl Into<Structure>) {
        self.answers += self.out.push(&frame.into());
    }

    pub(crate) fn respond(&mut self, reply: Reply) {
        if let Some(command) = reply.0 {
            self.send(Response { command, ..Response::default() });
        }
    }

    /// A client that waits for no response hears of it through its `ExceptionListener`, if it has one. So the log says it, too.
    pub(crate) fn refuse(&mut self, reply: Reply, fault: &Fault) {
        let error = Some(fault.throwable(self.peer.jms));
        if let Some(command) = reply.0 {
            return self.send(ExceptionResponse { command, error, ..ExceptionResponse::default() });
        }
        if matches!(fault.class, Class::Jms(_)) && !std::mem::replace(&mut self.peer.is_reported, true) {
            let (peer, client) = (&self.peer.address, &self.peer.client_id);
            tracing::warn!(%peer, %client, error = fault.text, "an asynchronous request was refused; further refusals for this client are not logged");
        }
        self.send(ConnectionError { error, ..ConnectionError::default() });
    }

    /// Tells the client what is wrong, and ends its connection.
    pub(crate) fn fail(&mut self, reply: Reply, fault: &Fault, commands: &mut Vec<Command>) {
        if self.stage == Stage::Over {
            return;
        }
        // The state of its link shows the reason.
        let has_link = self.is_call() || self.link.is_some();
        if let Some(meeting) = self.meeting.as_mut().filter(|_| has_link) {
            meeting.note_end(&fault.text);
            self.refuse_broker(fault);
            return self.leave(commands);
        }
        let (peer, client) = (&self.peer.address, &self.peer.client_id);
        tracing::warn!(%peer, %client, error = fault.text, "connection closed");
        self.has_failed = true;
        self.peer.is_reported = true;
        self.refuse(reply, fault);
        self.leave(commands);
    }

    /// The engine refuses a link, or ends it.
    fn link_failed(&mut self, link: LinkNo, refusal: &Refusal, commands: &mut Vec<Command>) {
        if link == self.sending.relay {
            return self.turn_away(refusal, commands);
        }
        if let Some(reply) = self.closing.remove(&link).or_else(|| self.temporaries.failed(link)) {
            return self.refuse(reply, &refusal.into());
        }
        self.producer_failed(link, &refusal.into(), commands);
        self.consumer_failed(link, &refusal.into(), commands);
    }
}

/// A frame's command number, and whether the client wants a response.
fn head_of(frame: &Structure) -> Head {
    match frame {
        Structure::Message(_, command) => command.head,
        Structure::MessageAck(command) => command.head,
        Structure::MessagePull(command) => command.head,
        Structure::TransactionInfo(command) => command.head,
        Structure::ConnectionInfo(command) => command.head,
        Structure::SessionInfo(command) => command.head,
        Structure::ProducerInfo(command) => command.head,
        Structure::ConsumerInfo(command) => command.head,
        Structure::ConsumerControl(command) => command.head,
        Structure::ConnectionControl(command) => command.head,
        Structure::DestinationInfo(command) => command.head,
        Structure::RemoveSubscriptionInfo(command) => command.head,
        Structure::RemoveInfo(command) => command.head,
        // One that wants an answer gets the broker's own signs of life.
        _ => Head::default(),
    }
}

impl Adapter {
    /// Takes memory for so many more bytes from the budget of all clients, if that has them.
    pub(crate) fn has_share_for(&mut self, bytes: usize) -> bool {
        self.unfinished.resize(self.undecoded + self.sending.excess() + bytes)
    }

    /// Takes memory from the budget of all clients, or ends the connection. A small frame may have become a large message.
    fn take_share(&mut self, commands: &mut Vec<Command>) {
        if let Err(refusal) = self.advisories.check_unread() {
            self.fail(Reply(None), &refusal.into(), commands);
        }
        if self.stage != Stage::Over && !self.has_share_for(0) {
            let text = "the memory limit for incomplete messages of all clients was reached: retry later";
            self.fail(Reply(None), &Fault::new(Code::LimitReached, text), commands);
        }
    }
}

impl ProtocolAdapter for Adapter {
    fn input(&mut self, now_ms: u64, bytes: &mut BytesMut, commands: &mut Vec<Command>) {
        self.now_ms = now_ms;
        self.note_life(now_ms);
        while !matches!(self.stage, Stage::LoggingIn | Stage::Over) {
            let skipped = self.skipping.min(bytes.len());
            bytes.advance(skipped);
            self.skipping -= skipped;
            if self.stage == Stage::Outdated {
                let Some(length) = self.refuse_outdated(bytes, commands) else { break };
                self.skipping = length;
                continue;
            }
            let message = if self.peer.user.is_some() { self.config.max_message } else { 0 };
            match postroad_openwire::decode_version(
                bytes,
                message.saturating_add(BESIDE_MESSAGE),
                self.peer.version,
            ) {
                Ok(Some(frame)) => {
                    self.waiting.push_back(Frame::Whole(frame));
                    self.proceed(commands);
                }
                Ok(None) => break,
                // The message gets no answer, and others go on.
                Err(DecodeError::TooLarge { size, .. }) if self.link.is_some() => {
                    // The length, the type and the command's number come before this flag.
                    let Some(&waits) = bytes.get(9) else { break };
                    self.skipping = size.saturating_add(size_of::<u32>());
                    self.link.iter_mut().for_each(|link| link.note_too_large(size, waits != 0));
                }
                // After a disconnect, a `failover:` client would send the message again without end.
                Err(error @ DecodeError::TooLarge { size, .. })
                    if self.peer.user.is_some() && self.meeting.is_none() =>
                {
                    let start = &bytes[..bytes.len().min(BESIDE_MESSAGE)];
                    match postroad_openwire::decode_envelope(start, self.peer.version) {
                        Ok(Some(envelope)) => {
                            self.skipping = size.saturating_add(size_of::<u32>());
                            self.waiting.push_back(Frame::Oversized { envelope: Box::new(envelope), size });
                            self.proceed(commands);
                        }
                        Err(DecodeError::Cut) if start.len() < BESIDE_MESSAGE => break,
                        Ok(None) | Err(_) => self.fail(Reply(None), &error.into(), commands),
                    }
                }
                Err(error) if self.is_call() && self.stage == Stage::Fresh => {
                    let text = format_args!(
                        "the remote server does not speak OpenWire ({error}): check the address, or use openwires:// for TLS"
                    );
                    self.fail(Reply(None), &Fault::fatal(text), commands);
                }
                Err(error) => self.fail(Reply(None), &error.into(), commands),
            }
        }
        self.flush_link(commands);
        self.undecoded = bytes.len();
        self.take_share(commands);
        if self.stage == Stage::Over {
            bytes.clear();
        }
    }

    fn effect(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        if effect.conn() != Some(self.conn) || self.stage == Stage::Over {
            return;
        }
        if self.meeting.is_some() {
            if let Err(fault) = self.link_effect(effect, commands) {
                self.fail(Reply(None), &fault, commands);
            }
            return self.proceed(commands);
        }
        match effect {
            Effect::Deliver(delivery) => return self.on_delivery(&delivery, commands),
            Effect::Published { link: Transactions::LINK, first, outcome, .. } => {
                self.transaction_ended(first, &outcome, commands);
            }
            Effect::Published { link, first, last, outcome, .. } => {
                self.published(link, first..=last, &outcome);
            }
            Effect::Settled { link, .. } => self.settled(link),
            Effect::Xa { tag, answer, .. } => self.xa_answered(tag, *answer, commands),
            Effect::SignedOn { broker, .. } => {
                self.introduce(format!("{:032x}", u128::from_be_bytes(broker)));
            }
            Effect::Declared { tag, txn, .. } => self.declared(tag, txn, commands),
            Effect::ProducerOpened { link, producer, credit, .. } => {
                if link == self.sending.relay {
                    self.signed_on();
                }
                self.destination_made(link, producer, commands);
                self.producer_opened(link, producer, credit, commands);
            }
            Effect::ProducerCredit { link, limit, .. } => self.producer_credit(link, limit, commands),
            Effect::ConsumerOpened { link, consumer, resolved, .. } => {
                self.apply_default_prefetch(link, resolved.default_prefetch);
                self.consumer_opened(link, consumer, commands);
            }
            Effect::Seen { .. } | Effect::Temporary { .. } => self.advise_of(effect),
            Effect::Drained { link, .. } => self.drained(link, commands),
            Effect::LinkClosed { link, .. } | Effect::SubscriptionDeleted { link, .. } => {
                self.sending.closed(link);
                self.consumer_closed(link, commands);
                let reply = self.closing.remove(&link).unwrap_or_default();
                self.respond(reply);
            }
            Effect::LinkRefused { link, refusal, .. } | Effect::DetachLink { link, refusal, .. } => {
                self.link_failed(link, &refusal, commands);
            }
            Effect::ConnectRefused { refusal, .. } | Effect::HangUp { refusal, .. } => {
                self.turn_away(&refusal, commands);
            }
            // Effects of requests that this protocol does not have.
            _ => {}
        }
        self.proceed(commands);
        self.take_share(commands);
    }

    fn output(&mut self, out: &mut Output, commands: &mut Vec<Command>) {
        self.flush_link(commands);
        if out.is_empty()
            && let Some(bytes) = self.outgoing.take_written()
            && self.stage != Stage::Over
        {
            commands.push(Command::Written { conn: self.conn, bytes });
        }
        self.advisories.note_waiting(out.len() + self.answers);
        self.answers = 0;
        self.out.take().for_each(|chunk| out.push(chunk));
        self.link.iter_mut().flat_map(|link| link.line.frames.take()).for_each(|chunk| out.push(chunk));
        self.outgoing.polled(0);
    }

    fn is_clogged(&self) -> bool {
        self.answers >= CLOGGED_FROM
            || !self.waiting.is_empty()
            || self.link.as_ref().is_some_and(|link| link.is_clogged())
    }

    fn note_life(&mut self, now_ms: u64) {
        if self.peer.user.is_some() || (self.stage == Stage::Greeted && !self.is_call()) {
            self.beats.heard = now_ms;
        }
    }

    fn heartbeat_timeout_ms(&self) -> Option<u64> {
        self.beats.agreed
    }

    fn next_deadline(&self) -> Option<u64> {
        let next = self
            .beats
            .next()
            .into_iter()
            .chain(self.consumers.next_timeout())
            .chain(self.link.as_ref().map(|link| link.next_tick()))
            .min();
        next.filter(|_| self.stage != Stage::Over)
    }

    fn deadline(&mut self, now_ms: u64, commands: &mut Vec<Command>) {
        self.now_ms = now_ms;
        if self.stage != Stage::Over {
            self.end_pulls(commands);
            self.beat(commands);
            self.link.iter_mut().for_each(|link| link.tick(now_ms));
            self.flush_link(commands);
        }
    }

    fn lost(&mut self, commands: &mut Vec<Command>) {
        self.leave(commands);
    }

    fn note_end(&mut self, reason: &str) {
        self.meeting.iter_mut().for_each(|meeting| meeting.note_end(reason));
    }

    fn unanswered(&self) -> Option<String> {
        self.meeting
            .as_ref()
            .filter(|_| self.is_call() && self.peer.user.is_none())
            .map(|meeting| meeting.unanswered())
    }

    fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn is_closed(&self) -> bool {
        self.stage == Stage::Over && self.out.is_empty()
    }

    fn shut_down(&mut self, farewell: Farewell<'_>, commands: &mut Vec<Command>) {
        match farewell {
            // The end of the socket is all that a client needs to fail over. An error would reach its program.
            Farewell::Stopping => self.leave(commands),
            Farewell::Removed(text) => self.fail(Reply(None), &Fault::login(text), commands),
        }
    }

    fn report_unread(&self, bytes: usize) {
        let (peer, client) = (&self.peer.address, &self.peer.client_id);
        tracing::warn!(%peer, %client, bytes, "connection closed: the client is not reading its messages");
    }

    fn certify(&mut self, user: &str) {
        self.peer.certified = Some(user.to_owned());
    }

    fn poll_login(&mut self) -> Option<LoginRequest> {
        self.peer.request.take()
    }

    fn poll_management(&mut self) -> Option<Management> {
        self.managing.as_mut()?.request.take()
    }

    fn management_result(&mut self, result: &Result<(), Refusal>, commands: &mut Vec<Command>) {
        if self.stage != Stage::Over {
            self.end_management(result, commands);
        }
    }

    fn login_result(&mut self, login: &Login, commands: &mut Vec<Command>) {
        if self.stage != Stage::LoggingIn {
            return;
        }
        let opened = match login {
            Login::Accepted { brokers } => {
                self.peer.brokers = Arc::clone(brokers);
                self.open(self.peer.login.clone().unwrap_or_default(), commands)
            }
            Login::Company { user } => self.open(user.clone(), commands),
            Login::Refused => Err(Fault::login("unknown user or wrong password")),
            Login::Denied(why) | Login::Unavailable(why) => Err(Fault::login(why)),
        };
        if let Err(fault) = opened {
            self.fail(self.peer.reply, &fault, commands);
        }
    }
}
