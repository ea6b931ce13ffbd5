//! The adapter: one client connection between its socket's bytes and the engine's commands and effects.

use crate::connect::{Beats, Stage};
use crate::send::Sending;
use crate::subscribe::Subscriptions;
use bytes::BytesMut;
use postroad_engine::{Command, ConnId, Effect};
use postroad_model::login::LoginRequest;
use postroad_model::refusal::Refusal;
use postroad_stomp::{Frame, Version, decode};
use postroad_wire::{Outgoing, Output};
use std::collections::VecDeque;
use std::sync::Arc;

/// Bytes of answers that a client may leave unread before nothing more is read from it.
const CLOGGED_FROM: usize = 256 * 1_024;
/// The largest CONNECT, in bytes.
const MAX_CONNECT: usize = 64 * 1_024;

/// The settings of a STOMP protocol adapter; shared by its connections.
#[derive(Clone, Debug)]
pub struct AdapterConfig {
    /// Clients may come without a user.
    pub anonymous: bool,
    /// Within how many milliseconds a client must have sent its CONNECT; `None`: no limit.
    pub open_timeout_ms: Option<u64>,
    /// The largest frame taken, in bytes.
    pub max_frame: usize,
    /// Fresh randomness of this start: ids of messages and of nameless clients are made of it.
    pub seed: u64,
}

/// One client connection.
#[derive(Debug)]
pub struct Adapter {
    pub(crate) conn: ConnId,
    pub(crate) config: Arc<AdapterConfig>,
    pub(crate) peer_address: String,
    pub(crate) version: Version,
    pub(crate) stage: Stage,
    pub(crate) request: Option<LoginRequest>,
    /// The user that the client's certificate names.
    pub(crate) certified: Option<Box<str>>,
    pub(crate) client: String,
    pub(crate) beats: Beats,
    /// Frames that wait for a transaction to begin.
    waiting: VecDeque<Frame>,
    pub(crate) out: BytesMut,
    pub(crate) sending: Sending,
    pub(crate) subscriptions: Subscriptions,
    /// The receipt for a DISCONNECT, once everything before it is answered.
    pub(crate) farewell: Option<Option<String>>,
    pub(crate) outgoing: Outgoing,
    /// Bytes of `out` that are messages.
    pub(crate) messages: usize,
}

impl Adapter {
    /// A connection that was just accepted. `conn` is its number, never used before while the broker runs;
    /// `peer_address` is for people; `now_ms` as everywhere here is a monotonic clock in milliseconds.
    #[must_use]
    pub fn new(conn: ConnId, config: Arc<AdapterConfig>, peer_address: String, now_ms: u64) -> Self {
        Self {
            conn,
            beats: Beats::new(now_ms, config.open_timeout_ms),
            config,
            peer_address,
            version: Version::default(),
            stage: Stage::Fresh,
            request: None,
            certified: None,
            client: String::new(),
            waiting: VecDeque::new(),
            out: BytesMut::new(),
            sending: Sending::default(),
            subscriptions: Subscriptions::default(),
            farewell: None,
            outgoing: Outgoing::default(),
            messages: 0,
        }
    }

    /// Takes what the client sent; what it asks of the engine is appended to `commands`. The rest of a frame stays in
    /// `bytes`. While a login waits for its answer nothing is taken: call it again after [`Adapter::login_result`].
    pub fn input(&mut self, now_ms: u64, bytes: &mut BytesMut, commands: &mut Vec<Command>) {
        if self.stage.is_known() {
            self.beats.heard = now_ms;
        }
        while self.stage.takes_frames() && self.farewell.is_none() {
            let limit = if self.stage.is_known() { self.config.max_frame } else { MAX_CONNECT };
            match decode(bytes, self.version, limit) {
                Ok(Some(frame)) if self.stage.is_known() => {
                    self.waiting.push_back(frame);
                    self.proceed(commands);
                }
                Ok(Some(frame)) => self.on_connect(&frame, commands),
                Ok(None) => break,
                Err(error) => self.fail("the client breaks the protocol", &error.to_string(), None, commands),
            }
        }
        if matches!(self.stage, Stage::Over) {
            bytes.clear();
        }
        self.subscriptions.flush(commands);
    }

    /// Carries out frames in their order, as far as nothing has to be waited for.
    pub(crate) fn proceed(&mut self, commands: &mut Vec<Command>) {
        while self.stage.is_known() && !self.sending.is_beginning() {
            let Some(frame) = self.waiting.pop_front() else { return };
            let done = match frame.command.as_str() {
                "SEND" => self.on_send(&frame, commands),
                "SUBSCRIBE" => self.on_subscribe(&frame, commands),
                "UNSUBSCRIBE" => self.on_unsubscribe(&frame, commands),
                "ACK" | "NACK" => self.on_ack(&frame, commands),
                "BEGIN" | "COMMIT" | "ABORT" => self.on_order(&frame, commands),
                "DISCONNECT" => {
                    self.farewell = Some(frame.header("receipt").map(str::to_owned));
                    self.leave_when_answered(commands);
                    Ok(())
                }
                _ => Err(format!("'{}' is no command of a client", frame.command)),
            };
            if let Err(text) = done {
                self.fail("the frame can't be carried out", &text, frame.header("receipt"), commands);
            }
        }
    }

    /// Takes an effect of the engine for this connection; others are ignored, as are effects for links that have gone.
    pub fn effect(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        if effect.conn() != Some(self.conn) || matches!(self.stage, Stage::Over) {
            return;
        }
        match effect {
            Effect::Deliver(delivery) => self.on_delivery(&delivery, commands),
            Effect::Published { link, first, last, outcome, .. } => {
                self.published(link, (first, last), &outcome, commands);
            }
            Effect::Settled { link, first, .. } => self.settled(link, first),
            Effect::Declared { tag, txn, .. } => self.declared(tag, txn),
            Effect::ProducerOpened { producer, .. } => {
                self.sending.opened(producer);
                self.connected();
            }
            Effect::ConsumerOpened { link, consumer, .. } => self.subscribed(link, consumer),
            Effect::LinkClosed { link, .. } => self.unsubscribed(link),
            Effect::LinkRefused { refusal, .. }
            | Effect::DetachLink { refusal, .. }
            | Effect::ConnectRefused { refusal, .. }
            | Effect::HangUp { refusal, .. } => self.refuse(&refusal, None, commands),
            // Effects of requests that this protocol does not have, and credit: a client that sends too much is read later.
            _ => {}
        }
        self.proceed(commands);
        self.leave_when_answered(commands);
        self.subscriptions.flush(commands);
    }

    pub(crate) fn send(&mut self, frame: &Frame) {
        frame.encode(self.version, &mut self.out);
    }

    /// Tells the client that a frame is carried out, if it wants to know.
    pub(crate) fn receipt(&mut self, id: Option<String>) {
        if let Some(id) = id {
            self.send(&Frame::new("RECEIPT").with("receipt-id", id));
        }
    }

    pub(crate) fn refuse(&mut self, refusal: &Refusal, receipt: Option<&str>, commands: &mut Vec<Command>) {
        let code = refusal.code.to_string();
        self.fail(&code, &refusal.message, receipt, commands);
    }

    /// Tells the client what is wrong, which ends its connection: STOMP knows no other refusal.
    pub(crate) fn fail(
        &mut self,
        what: &str,
        text: &str,
        receipt: Option<&str>,
        commands: &mut Vec<Command>,
    ) {
        let (peer, client) = (&self.peer_address, &self.client);
        tracing::warn!(%peer, %client, what, error = text, "a connection was ended");
        let mut frame = Frame::new("ERROR").with("message", what).with("content-type", "text/plain");
        frame.headers.extend(receipt.map(|id| ("receipt-id".to_owned(), id.to_owned())));
        frame.body = format!("{text}\n").into();
        self.send(&frame);
        self.leave(commands);
    }

    /// Appends everything that is ready for the client to `out`. Call it when everything from the last call is written, and
    /// again then: the engine is told, and goes on sending.
    pub fn output(&mut self, out: &mut Output, commands: &mut Vec<Command>) {
        if out.is_empty()
            && let Some(bytes) = self.outgoing.take_written()
            && self.stage.is_known()
        {
            commands.push(Command::Written { conn: self.conn, bytes });
        }
        self.messages = 0;
        self.beats.note_said(!self.out.is_empty());
        out.push(std::mem::take(&mut self.out).freeze());
        self.outgoing.polled(0);
    }

    /// Whether nothing more should be read from the client: it leaves answers unread, or sends more than the engine takes.
    #[must_use]
    pub fn is_clogged(&self) -> bool {
        let answers = self.out.len().saturating_sub(self.messages);
        answers >= CLOGGED_FROM || self.sending.is_full() || !self.waiting.is_empty()
    }

    /// When [`Adapter::deadline`] is to be called, if nothing happens before; `None`: never.
    #[must_use]
    pub fn next_deadline(&self) -> Option<u64> {
        self.beats.next().filter(|_| !matches!(self.stage, Stage::Over))
    }

    /// The socket is gone: tells the engine, once. To be called for every connection in the end, however it ended.
    pub fn lost(&mut self, commands: &mut Vec<Command>) {
        self.leave(commands);
    }

    /// Whether the connection is over: write what is left of the output, and close the socket.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self.stage, Stage::Over) && self.out.is_empty()
    }

    /// Tells the operator that the client took nothing of what waits for it for too long, `bytes` at least, so that its
    /// socket is closed.
    pub fn report_unread(&self, bytes: usize) {
        let (peer, client) = (&self.peer_address, &self.client);
        tracing::warn!(%peer, %client, bytes, "a client does not read what waits for it: its connection was cut");
    }
}
