//! The adapter: one client connection between its socket's bytes and the engine's commands and effects.

use crate::connect::{Beats, Stage};
use crate::destination::Destinations;
use crate::fault::Fault;
use crate::receipts::{Answer, MAX_NAME, Receipts};
use crate::send::Sending;
use crate::subscribe::Subscriptions;
use bytes::{Bytes, BytesMut};
use postroad_adapter::{Management, ProtocolAdapter};
use postroad_engine_api::{Command, ConnId, Effect};
use postroad_model::dialect::Names;
use postroad_model::ineffective::Warnings;
use postroad_model::login::{Farewell, Login, LoginRequest};
use postroad_model::refusal::Refusal;
use postroad_stomp::{DecodeError, Decoder, Frame, Version};
use postroad_wire::{Budget, Outgoing, Output, Share};
use std::collections::VecDeque;
use std::sync::Arc;

/// Bytes of answers that a client may leave unread before nothing more is read from it.
const CLOGGED_FROM: usize = 256 * 1_024;
/// Bodies of this many bytes and more are passed on as they are.
const SHARE_FROM: usize = 2_048;
/// The largest CONNECT, in bytes.
const MAX_CONNECT: usize = 64 * 1_024;

/// Milliseconds between the receipt of a SUBSCRIBE and its first message, in ActiveMQ's dialect.
const PAUSE_MS: u64 = 5;

/// A pause in the output.
#[derive(Clone, Copy, Debug)]
struct Pause {
    /// The number of chunks before it.
    released: usize,
    /// Its end in monotonic milliseconds. Effects carry no time, so the next deadline sets it.
    until: Option<u64>,
}

/// The settings of a STOMP protocol adapter; shared by its connections.
#[derive(Clone, Debug)]
pub struct AdapterConfig {
    /// Clients may come without a user.
    pub anonymous: bool,
    /// Within how many milliseconds a client must have sent its CONNECT; `None`: no limit.
    pub open_timeout_ms: Option<u64>,
    /// The largest frame taken, in bytes.
    pub max_frame: usize,
    /// Memory for frames that have come in part.
    pub unfinished: Arc<Budget>,
    /// Fresh randomness of this start: ids of messages and of nameless clients are made of it.
    pub seed: u64,
    /// Gives the milliseconds since 1970, for the creation time of messages.
    pub wall_clock: fn() -> i64,
    /// Whether the broker answers at ActiveMQ's management destinations.
    pub serves_tools: bool,
}

/// How far a frame was carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Not yet: it is tried again after the next effect.
    Later,
    /// It is done with this answer of the engine.
    Asked(Answer),
    /// It is done.
    Done,
}

/// One client connection.
#[derive(Debug)]
pub struct Adapter {
    pub(crate) conn: ConnId,
    pub(crate) config: Arc<AdapterConfig>,
    pub(crate) peer_address: String,
    /// The connection was ended with an error.
    pub(crate) has_failed: bool,
    pub(crate) version: Version,
    pub(crate) stage: Stage,
    pub(crate) request: Option<LoginRequest>,
    /// A management request, until the server has taken it.
    pub(crate) management: Option<Box<Management>>,
    /// Later frames wait for the end of that request.
    pub(crate) is_managing: bool,
    /// The user that the client's certificate names.
    pub(crate) certified: Option<Box<str>>,
    pub(crate) client: String,
    /// The `request-id` of its CONNECT, until that is answered.
    pub(crate) request_id: Option<String>,
    pub(crate) beats: Beats,
    pub(crate) user: String,
    /// The broker chose the client id.
    pub(crate) is_nameless: bool,
    pub(crate) names: Names,
    pub(crate) warnings: Warnings,
    pub(crate) checks_user_ids: bool,
    decoder: Decoder,
    /// No chunk of the output holds more than one frame.
    frames_apart: bool,
    unfinished: Share,
    /// Frames that are not carried out yet.
    waiting: VecDeque<Frame>,
    /// Frames for the client, each as one chunk, or as head, body and end. Over WebSocket each is one message.
    pub(crate) out: Vec<Bytes>,
    /// Bytes behind those. Small frames lie side by side, so that one write takes many.
    pub(crate) tail: BytesMut,
    pause: Option<Pause>,
    needs_tcp_ack: bool,
    /// Bytes of them that are no messages.
    answers: usize,
    pub(crate) sending: Sending,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) destinations: Destinations,
    pub(crate) receipts: Receipts,
    pub(crate) outgoing: Outgoing,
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
            config,
            peer_address,
            has_failed: false,
            version: Version::default(),
            stage: Stage::Fresh,
            request: None,
            management: None,
            is_managing: false,
            certified: None,
            request_id: None,
            client: String::new(),
            waiting: VecDeque::new(),
            user: String::new(),
            is_nameless: false,
            names: Names::default(),
            warnings: Warnings::default(),
            checks_user_ids: false,
            decoder: Decoder::default(),
            frames_apart: false,
            out: Vec::new(),
            tail: BytesMut::new(),
            sending: Sending::default(),
            subscriptions: Subscriptions::default(),
            destinations: Destinations::default(),
            receipts: Receipts::default(),
            outgoing: Outgoing::default(),
            pause: None,
            needs_tcp_ack: false,
            answers: 0,
        }
    }

    /// Carries out frames in their order, as far as nothing has to be waited for.
    fn proceed(&mut self, commands: &mut Vec<Command>) {
        while matches!(self.stage, Stage::Open)
            && !self.is_managing
            && !(self.sending.is_beginning() || self.destinations.is_waiting() || self.receipts.is_full())
            && let Some(frame) = self.waiting.pop_front()
        {
            match self.carry_out(&frame, commands) {
                Ok(Progress::Later) => return self.waiting.push_front(frame),
                Ok(Progress::Asked(answer)) => self.receipts.push(Some(answer), &frame),
                Ok(Progress::Done) => {
                    self.receipts.push(None, &frame);
                    self.send_receipts();
                }
                Err(fault) => {
                    // Spring passes only this header on to the browser.
                    let what = format!("failed to process the frame: {fault}");
                    self.send_error(&what, &fault.to_string(), frame.header("receipt"));
                    // Clients of ActiveMQ go on after this error.
                    if !matches!(fault, Fault::InUse(_)) {
                        self.end(&what, &fault.to_string(), commands);
                    }
                }
            }
        }
    }

    fn carry_out(&mut self, frame: &Frame, commands: &mut Vec<Command>) -> Result<Progress, Fault> {
        // In a SEND, `id` is a property.
        let kept = ["receipt", "transaction"].into_iter().chain((frame.command != "SEND").then_some("id"));
        for name in kept {
            if let Some(value) = frame.header(name).filter(|value| value.len() > MAX_NAME) {
                return Err(Fault::value(name, value, "use at most 1,024 bytes"));
            }
        }
        self.check_values(frame);
        if self.receipts.has_unconfirmed
            && (frame.command == "DISCONNECT" || frame.header("receipt").is_some())
        {
            self.confirm_acknowledgements(commands);
        }
        match frame.command.as_str() {
            "SEND" => self.on_send(frame, commands),
            "SUBSCRIBE" => self.on_subscribe(frame, commands),
            "UNSUBSCRIBE" => self.on_unsubscribe(frame, commands),
            "ACK" | "NACK" => self.on_ack(frame, commands),
            "BEGIN" | "COMMIT" | "ABORT" => self.on_order(frame, commands),
            "DISCONNECT" => Ok(self.on_disconnect(commands)),
            other => Err(Fault::Command(postroad_model::name::shorten(other))),
        }
    }

    /// Sets the names of the client's listener.
    pub fn use_names(&mut self, names: Names) {
        self.names = names;
    }

    /// Sets whether a message that names another sender than the login is refused.
    pub const fn check_user_ids(&mut self, checks: bool) {
        self.checks_user_ids = checks;
    }

    /// From now on each frame is one chunk of the output, or three: head, body and end. A WebSocket makes one message of each frame.
    pub const fn keep_frames_apart(&mut self) {
        self.frames_apart = true;
    }

    /// Adds a frame to the output; its length.
    pub(crate) fn write(&mut self, frame: &Frame) -> usize {
        let before = self.tail.len();
        if frame.body.len() >= SHARE_FROM {
            frame.encode_head(self.version, &mut self.tail);
            let length = self.tail.len() - before + frame.body.len();
            self.out.extend([self.tail.split().freeze(), frame.body.clone(), Bytes::from_static(Frame::END)]);
            return length;
        }
        frame.encode(self.version, &mut self.tail);
        let length = self.tail.len() - before;
        if self.frames_apart {
            self.out.push(self.tail.split().freeze());
        }
        length
    }

    /// Adds a frame that brings no message.
    pub(crate) fn send(&mut self, frame: &Frame) {
        self.answers += self.write(frame);
    }

    pub(crate) fn answered(&mut self, answer: Answer) {
        self.receipts.answered(answer);
        self.send_receipts();
    }

    fn send_receipts(&mut self) {
        while let Some(id) = self.receipts.pop() {
            self.send(&Frame::new("RECEIPT").with("receipt-id", id));
        }
    }

    /// The engine refuses the frame that waits for this answer, or the client.
    pub(crate) fn refuse(&mut self, refusal: &Refusal, answer: Option<Answer>, commands: &mut Vec<Command>) {
        let receipt = answer.and_then(|answer| self.receipts.id_of(answer));
        self.fail(&refusal.code.to_string(), &refusal.message, receipt.as_deref(), commands);
    }

    /// Tells the client what is wrong, which ends its connection: STOMP knows no other refusal.
    pub(crate) fn fail(
        &mut self,
        what: &str,
        text: &str,
        receipt: Option<&str>,
        commands: &mut Vec<Command>,
    ) {
        self.send_error(what, text, receipt);
        self.end(what, text, commands);
    }

    fn end(&mut self, what: &str, text: &str, commands: &mut Vec<Command>) {
        let (peer, client) = (&self.peer_address, &self.client);
        tracing::warn!(%peer, %client, what, error = text, "connection closed");
        self.has_failed = true;
        self.leave(commands);
    }

    fn send_error(&mut self, what: &str, text: &str, receipt: Option<&str>) {
        let mut frame = Frame::new("ERROR").with("message", what).with("content-type", "text/plain");
        frame.headers.extend(receipt.map(|id| ("receipt-id".to_owned(), id.to_owned())));
        if matches!(self.stage, Stage::Fresh) {
            frame = frame.with("version", "1.0,1.1,1.2");
        }
        frame.body = format!("{text}\n").into();
        self.send(&frame);
    }

    /// Holds back later frames until the client writes, or for [`PAUSE_MS`]. In ActiveMQ the first message comes apart from the
    /// receipt of its SUBSCRIBE. Applications of stomp-php rely on that: they poll the socket, and not the library's buffer.
    pub(crate) fn pause_output(&mut self) {
        self.out.extend((!self.tail.is_empty()).then(|| self.tail.split().freeze()));
        self.pause = Some(Pause { released: self.out.len(), until: None });
    }

    pub(crate) fn has_no_output(&self) -> bool {
        self.out.is_empty() && self.tail.is_empty()
    }
}

impl ProtocolAdapter for Adapter {
    fn input(&mut self, now_ms: u64, bytes: &mut BytesMut, commands: &mut Vec<Command>) {
        if self.stage.is_known() {
            self.beats.heard = now_ms;
        }
        while self.stage.takes_frames() {
            let limit = if self.stage.is_known() { self.config.max_frame } else { MAX_CONNECT };
            match self.decoder.decode(bytes, self.version, limit) {
                Ok(Some(frame)) if self.stage.is_known() => {
                    self.pause = None;
                    self.needs_tcp_ack = frame.header("receipt").is_none();
                    self.waiting.push_back(frame);
                    self.proceed(commands);
                }
                Ok(Some(frame)) => self.on_connect(&frame, commands),
                Ok(None) => break,
                Err(error @ DecodeError::TooLarge(_)) if self.stage.is_known() => {
                    let text = format!("{error}: reduce the frame size, or raise [broker] max_message_size");
                    self.fail("MSG_TOO_BIG", &text, None, commands);
                }
                Err(error) => self.fail("protocol error from a client", &error.to_string(), None, commands),
            }
        }
        if self.stage.takes_frames() && !self.unfinished.resize(bytes.len()) {
            self.fail(
                "LIMIT_REACHED",
                "the memory limit for incomplete frames of all clients was reached: retry later",
                None,
                commands,
            );
        }
        if matches!(self.stage, Stage::Over) {
            bytes.clear();
        }
    }

    fn effect(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        if effect.conn() != Some(self.conn) || matches!(self.stage, Stage::Over) {
            return;
        }
        match effect {
            Effect::Deliver(delivery) => return self.on_delivery(&delivery, commands),
            Effect::Published { link, first, last, outcome, .. } => {
                self.published(link, first..=last, &outcome, commands);
            }
            Effect::Settled { link, last, .. } => self.answered(Answer::Delivery(link, last)),
            Effect::Declared { tag, txn, .. } => self.declared(tag, txn),
            Effect::ProducerOpened { link: Sending::LINK, producer, credit, .. } => {
                self.sending.opened(producer, credit);
                self.connected();
            }
            Effect::ProducerOpened { resolved: Some(resolved), .. } => self.destinations.made(resolved),
            Effect::ProducerCredit { link: Sending::LINK, limit, .. } => self.sending.granted = limit,
            Effect::ConsumerOpened { link, consumer, .. } => self.subscribed(link, consumer, commands),
            Effect::Drained { link, .. } => self.browsed(link),
            Effect::Seen { .. } | Effect::Temporary { .. } => {
                if let Effect::Seen { link, .. } = effect {
                    self.answered(Answer::Link(link));
                }
                let advisories = self.subscriptions.advisories.of_effect(effect);
                self.advise(advisories, commands);
            }
            Effect::LinkClosed { link, .. } | Effect::SubscriptionDeleted { link, .. } => {
                self.subscriptions.remove(link);
                self.answered(Answer::Link(link));
            }
            Effect::LinkRefused { link, refusal, .. } => {
                self.refuse(&refusal, Some(Answer::Link(link)), commands);
            }
            Effect::DetachLink { refusal, .. }
            | Effect::ConnectRefused { refusal, .. }
            | Effect::HangUp { refusal, .. } => {
                self.refuse(&refusal, None, commands);
            }
            // Effects of requests that this protocol does not have.
            _ => {}
        }
        self.proceed(commands);
    }

    fn output(&mut self, out: &mut Output, commands: &mut Vec<Command>) {
        if let Some(pause) = self.pause.as_mut().filter(|_| self.stage.is_known()) {
            return self.out.drain(..std::mem::take(&mut pause.released)).for_each(|chunk| out.push(chunk));
        }
        if out.is_empty()
            && let Some(bytes) = self.outgoing.take_written()
            && self.stage.is_known()
        {
            commands.push(Command::Written { conn: self.conn, bytes });
        }
        self.answers = 0;
        std::mem::take(&mut self.out).into_iter().for_each(|frame| out.push(frame));
        out.push(std::mem::take(&mut self.tail).freeze());
        self.subscriptions.advisories.note_waiting(out.len());
        self.outgoing.polled(0);
    }

    fn needs_tcp_ack(&self) -> bool {
        self.needs_tcp_ack
    }

    fn is_clogged(&self) -> bool {
        self.answers >= CLOGGED_FROM || !self.waiting.is_empty()
    }

    fn note_life(&mut self, now_ms: u64) {
        if self.stage.is_known() || matches!(self.stage, Stage::LoggingIn(_)) {
            self.beats.heard = now_ms;
        }
    }

    fn heartbeat_timeout_ms(&self) -> Option<u64> {
        self.beats.patience
    }

    fn next_deadline(&self) -> Option<u64> {
        let pause = self.pause.map(|pause| pause.until.unwrap_or(0));
        self.beats.next().into_iter().chain(pause).min().filter(|_| !matches!(self.stage, Stage::Over))
    }

    fn deadline(&mut self, now_ms: u64, commands: &mut Vec<Command>) {
        self.pause.take_if(|pause| *pause.until.get_or_insert(now_ms + PAUSE_MS) <= now_ms);
        if self.beats.patience.is_some_and(|patience| self.beats.heard.saturating_add(patience) <= now_ms) {
            if !self.is_clogged() && !matches!(self.stage, Stage::LoggingIn(_) | Stage::Opening) {
                let (what, text) = match self.stage {
                    Stage::Fresh => {
                        ("login timed out", "the client did not send CONNECT within login_timeout")
                    }
                    _ => ("no heart-beat", "nothing was received within twice the negotiated interval"),
                };
                return self.fail(what, text, None, commands);
            }
            // Time in which nothing is read does not count.
            self.beats.heard = now_ms;
        }
        if self.beats.pace.is_some_and(|pace| self.beats.said.saturating_add(pace) <= now_ms) {
            self.beats.said = now_ms;
            if matches!(self.stage, Stage::Open) && self.has_no_output() {
                self.out.push(Bytes::from_static(b"\n"));
            }
        }
    }

    fn lost(&mut self, commands: &mut Vec<Command>) {
        self.leave(commands);
    }

    fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn is_closed(&self) -> bool {
        matches!(self.stage, Stage::Over) && self.has_no_output()
    }

    fn shut_down(&mut self, farewell: Farewell<'_>, commands: &mut Vec<Command>) {
        match farewell {
            Farewell::Stopping => self.fail("the broker is stopping", "reconnect later", None, commands),
            Farewell::Removed(reason) => self.fail("the login is no longer valid", reason, None, commands),
        }
    }

    fn report_unread(&self, bytes: usize) {
        let (peer, client) = (&self.peer_address, &self.client);
        tracing::warn!(%peer, %client, bytes, "connection closed: the client is not reading its messages");
    }

    fn certify(&mut self, user: &str) {
        self.certified = Some(user.into());
    }

    fn poll_login(&mut self) -> Option<LoginRequest> {
        self.request.take()
    }

    fn poll_management(&mut self) -> Option<Management> {
        self.management.take().map(|request| *request)
    }

    fn management_result(&mut self, result: &Result<(), Refusal>, commands: &mut Vec<Command>) {
        self.is_managing = false;
        match result {
            _ if matches!(self.stage, Stage::Over) => {}
            Ok(()) => self.answered(Answer::Management),
            Err(refusal) => self.refuse(refusal, Some(Answer::Management), commands),
        }
        self.proceed(commands);
    }

    fn login_result(&mut self, login: &Login, commands: &mut Vec<Command>) {
        let Stage::LoggingIn(user) = &self.stage else { return };
        match login {
            Login::Accepted { .. } => self.open(user.clone(), commands),
            Login::Company { user } => self.open(user.clone(), commands),
            Login::Refused => self.fail("login refused", "unknown user or wrong password", None, commands),
            Login::Denied(why) | Login::Unavailable(why) => self.fail("login refused", why, None, commands),
        }
    }
}
