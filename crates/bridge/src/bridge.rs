//! One connection of a bridge: it hands the events of the protocol and the effects of the engine to its flows, and ends in order.

use crate::amqp::Amqp;
use crate::inflow::{Inflow, Inlet};
use crate::mqtt::Mqtt;
use crate::outflow::{Outflow, UNANSWERED};
use crate::setup::{BridgeBit, FlowStatus, Setup, SharedStatus};
use crate::timer::Timer;
use crate::wire::{Failure, Heard, Loss, Wire};
use bytes::{Buf, BytesMut};
use postroad_adapter::ProtocolAdapter;
use postroad_api::{BridgeCounters, LinkState};
use postroad_engine_api::{
    BRIDGE_PROTOCOL, BridgeNews, BridgeRequest, Client, Command, ConnId, Effect, LinkNo, Publication,
};
use postroad_model::definition::{BRIDGE_CLIENT, BridgeProtocol, BridgeSettings, DestinationKind};
use postroad_model::login::{Farewell, Login, LoginRequest};
use postroad_wire::{Outgoing, Output};
use std::cell::Cell;
use std::sync::Arc;

/// Bytes of unconfirmed messages from which on a flow asks for no more.
pub(crate) const FLOW_BYTES: usize = 8 << 20;
/// Bytes of fetched messages that are not stored yet, from which on nothing more is read.
const CLOGGED_FROM: usize = 64 << 20;
/// Milliseconds between two looks at flows that have no timer.
pub(crate) const TICK_MS: u64 = 1_000;
/// Milliseconds that a stop waits for the outcomes of messages under way, and then for the server's goodbye.
const PATIENCE_MS: u64 = 2_000;
/// The low bits of a link's number are its flow. The others tell attaches apart.
const FLOW_BITS: u32 = 10;
/// Bytes of a server's words that are kept.
const LONGEST_REASON: usize = 500;

/// The things that all flows work with.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) conn: ConnId,
    pub(crate) setup: Arc<Setup>,
    pub(crate) wire: Box<dyn Wire>,
    /// Commands that the engine has yet to get.
    pub(crate) commands: Vec<Command>,
    pub(crate) counters: BridgeCounters,
    /// The latest time that it was told.
    pub(crate) now: u64,
    /// The time at which output was last seen crossing the line. The server cannot answer what it has not received.
    pub(crate) writing_at: u64,
    status: SharedStatus,
    attaches: u32,
    has_warned: bool,
}

impl Context {
    pub(crate) fn new_link(&mut self, flow: usize) -> LinkNo {
        self.attaches = self.attaches.wrapping_add(1);
        LinkNo(self.attaches << FLOW_BITS | u32::try_from(flow).unwrap_or_default())
    }

    /// The time until which an answer is not overdue, because its request may still be waiting behind an upload.
    pub(crate) fn upload_grace(&self) -> Option<u64> {
        Some(self.writing_at + u64::from(self.setup.settings.dead)).filter(|end| *end > self.now)
    }

    pub(crate) fn ask(&mut self, request: BridgeRequest) {
        self.commands.push(Command::Bridge { conn: self.conn, ask: Box::new(request) });
    }

    /// Keeps trouble with a single message for the operator. The log gets the first of each connection.
    pub(crate) fn warn(&mut self, text: String) {
        let text = harmless(text);
        if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(bridge = self.setup.name, error = text, "failed to send a message over a bridge");
        }
        self.status.lock().warning = text;
    }

    /// Keeps the reason why a flow carries nothing. The log gets the first of a row.
    pub(crate) fn note_fault(&self, from: &str, fault: &mut String, reason: String) {
        let reason = harmless(reason);
        if fault.is_empty() {
            tracing::warn!(bridge = self.setup.name, from, error = reason, "a bridge rule is blocked");
        }
        *fault = reason;
    }
}

fn inlets(settings: &BridgeSettings) -> Vec<Inlet> {
    // A bridge has rules of only one protocol.
    let queues = settings.fetch.iter().zip(settings.position_keys()).map(|(rule, key)| Inlet {
        from: rule.from.clone(),
        to: Some(rule.target().to_owned()),
        key,
        rate: rule.rate,
        subscribes: rule.kind == DestinationKind::Topic,
    });
    let topics = settings.topics_in().zip(settings.position_keys()).map(|(topics, key)| Inlet {
        from: topics.remote(),
        to: None,
        key,
        rate: topics.rate,
        subscribes: true,
    });
    queues.chain(topics).collect()
}

/// A text that may have a server's words, on one short line.
fn harmless(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(LONGEST_REASON));
    text.replace(char::is_control, " ")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The login is under way.
    Opening,
    Open,
    /// The outcomes of messages under way are awaited.
    Stopping(Timer),
    /// The server's goodbye is awaited.
    Closing(Timer),
    Closed,
}

/// The protocol adapter of a bridge's connection. [`ProtocolAdapter::unanswered`] says why it has ended.
#[derive(Debug)]
pub struct Bridge {
    cx: Context,
    stage: Stage,
    outflows: Vec<Outflow>,
    inflows: Vec<Inflow>,
    /// The flow that has last sent first.
    first: usize,
    outgoing: Outgoing,
    /// When it has last asked the engine for changes.
    ticked: u64,
    reason: Option<String>,
    is_unread: Cell<bool>,
}

impl Bridge {
    /// The adapter for a connection that was just made.
    #[must_use]
    pub fn new(conn: ConnId, setup: Setup, status: SharedStatus, now: u64) -> Self {
        let (setup, mut known) = (Arc::new(setup), status.lock());
        let settings = &setup.settings;
        let sources = inlets(settings);
        let outlets = settings.outlets();
        let sending = outlets.len();
        known.flows.resize_with(sending + sources.len(), FlowStatus::default);
        let rates = settings.send.iter().map(|rule| rule.rate).chain(settings.topics_out().map(|it| it.rate));
        let outflows = (0..)
            .zip(outlets)
            .zip(rates)
            .map(|((flow, outlet), rate)| Outflow::new(flow, outlet, rate, &mut known.flows[flow]))
            .collect();
        let inflows = (sending..).zip(sources).map(|(flow, inlet)| Inflow::new(flow, inlet)).collect();
        let counters = known.counters;
        let wire: Box<dyn Wire> = match settings.speaks() {
            BridgeProtocol::Amqp => Box::new(Amqp::new(Arc::clone(&setup), now)),
            BridgeProtocol::Mqtt5 | BridgeProtocol::Mqtt311 => {
                Box::new(Mqtt::new(Arc::clone(&setup), &known, now))
            }
        };
        drop(known);
        let (id, address) = (format!("{BRIDGE_CLIENT}{}", setup.name), setup.address.clone());
        let client = Client {
            user: id.clone(),
            id,
            address,
            protocol: BRIDGE_PROTOCOL,
            sole: false,
            checks_user_id: false,
        };
        let commands = vec![Command::Connect { conn, client }];
        Self {
            cx: Context {
                conn,
                setup,
                wire,
                commands,
                counters,
                now,
                writing_at: 0,
                status,
                attaches: 0,
                has_warned: false,
            },
            stage: Stage::Opening,
            outflows,
            inflows,
            first: 0,
            outgoing: Outgoing::default(),
            ticked: now,
            reason: None,
            is_unread: Cell::new(false),
        }
    }

    fn given(&self) -> usize {
        self.outflows.iter().map(Outflow::given).sum()
    }

    const fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Closing(_) | Stage::Closed)
    }

    /// Handles the events of the protocol; whether there were any.
    fn hear(&mut self) -> bool {
        let events = self.cx.wire.take_events();
        let has_events = !events.is_empty();
        for event in events {
            if !self.is_over() {
                self.handle(event);
            }
        }
        has_events
    }

    /// Notes the result of a login, if that could have had MQTT's bridge bit. True if the bit is to be tried again now.
    fn note_login(&self, has_succeeded: bool) -> bool {
        let settings = &self.cx.setup.settings;
        let mut status = self.cx.status.lock();
        if settings.speaks() == BridgeProtocol::Mqtt311 && settings.bridge_mode {
            status.bridge_bit = status.bridge_bit.after_login(has_succeeded);
        }
        status.bridge_bit == BridgeBit::Retrying
    }

    fn opened(&mut self, has_session: bool) {
        self.stage = Stage::Open;
        let retries = self.note_login(true);
        let mut status = self.cx.status.lock();
        status.has_empty_session = retries && !has_session;
        // The state `Running` also resets the backoff.
        (status.state, status.since, status.reason) = (LinkState::Running, self.cx.now, String::new());
        drop(status);
        if retries {
            self.end(&Loss::plain(
                "bridge login succeeded without bridge_mode: reconnecting with bridge_mode enabled",
            ));
            self.cx.status.lock().has_culprit = true;
        } else {
            tracing::info!(bridge = self.cx.setup.name, server = self.cx.setup.address, "bridge connected");
        }
    }

    fn handle(&mut self, event: Heard) {
        let (cx, sending) = (&mut self.cx, self.outflows.len());
        match event {
            Heard::Opened { has_session } if self.stage == Stage::Opening => self.opened(has_session),
            Heard::Opened { .. } => {}
            Heard::Attached(flow) if flow < sending => self.outflows[flow].attached(cx),
            Heard::Attached(flow) => self.inflows[flow - sending].attached(cx),
            Heard::Detached(flow, loss) if flow < sending => self.outflows[flow].detached(loss, cx),
            Heard::Detached(flow, loss) => self.inflows[flow - sending].detached(loss.reason, cx),
            Heard::Outcome(flow, ticket, outcome) => self.outflows[flow].answered(ticket, outcome, cx),
            Heard::Message { flow, receipt, message, is_repeated } => {
                cx.counters.repeated_total += u64::from(is_repeated);
                self.inflows[flow - sending].take(receipt, message);
            }
            Heard::Looped => cx.counters.looped_total += 1,
            Heard::Warning(text) => cx.warn(text),
            Heard::Stalled(flow, reason) => self.inflows[flow - sending].stall = harmless(reason),
            Heard::Session(text) => {
                let mut status = cx.status.lock();
                // An earlier loss must stay visible.
                if !status.session_warning.contains(&text) {
                    tracing::warn!(
                        bridge = cx.setup.name,
                        reason = text,
                        "the remote server lost a bridge's MQTT session, or shortened its expiry interval"
                    );
                    let earlier = &status.session_warning;
                    status.session_warning =
                        harmless(if earlier.is_empty() { text } else { format!("{text}; {earlier}") });
                }
            }
            Heard::Ended(loss) => self.end(&loss),
        }
    }

    /// Moves all messages that can be moved.
    fn work(&mut self) {
        self.hear();
        while self.stage == Stage::Open {
            // A suspect message crosses alone, so that it is the only possible cause of a lost connection.
            let mut has_skipped = false;
            match self.outflows.iter().position(|flow| flow.probes(&self.cx)) {
                Some(_) if self.given() > 0 => {}
                Some(flow) => has_skipped = self.outflows[flow].send(true, &mut self.cx),
                None => {
                    // The flows of MQTT share one window, so each is the first in its turn.
                    self.first = (self.first + 1) % self.outflows.len().max(1);
                    let (later, sooner) = self.outflows.split_at_mut(self.first);
                    sooner
                        .iter_mut()
                        .chain(later)
                        .for_each(|flow| has_skipped |= flow.send(false, &mut self.cx));
                }
            }
            self.inflows.iter_mut().for_each(|flow| flow.flush(&mut self.cx));
            // A message that was answered without the server may have made room for the next one.
            if !self.hear() && !has_skipped {
                break;
            }
        }
        for flow in &mut self.outflows {
            flow.flush(self.stage == Stage::Open, &mut self.cx);
        }
        let is_idle = self.given() == 0 && self.inflows.iter().all(|flow| flow.published == 0);
        if matches!(self.stage, Stage::Stopping(_)) && is_idle {
            self.end(&Loss::plain(""));
        }
    }

    /// Begins to end the connection, so that few messages cross twice.
    fn stop(&mut self, reason: &str) {
        if matches!(self.stage, Stage::Opening | Stage::Open) {
            (self.stage, self.reason) = (Stage::Stopping(Timer::After(PATIENCE_MS)), Some(reason.to_owned()));
        }
    }

    fn end(&mut self, loss: &Loss) {
        if self.is_over() {
            return;
        }
        let mut has_culprit = self.reason.as_deref() == Some(UNANSWERED);
        for flow in &mut self.outflows {
            has_culprit |= flow.blame(loss, &mut self.cx);
            flow.leave(&mut self.cx);
        }
        if self.stage == Stage::Opening {
            self.note_login(false);
        }
        let mut status = self.cx.status.lock();
        status.has_culprit = has_culprit;
        self.outflows.iter_mut().zip(&mut status.flows).for_each(|(flow, status)| flow.save(status));
        drop(status);
        self.reason.get_or_insert_with(|| harmless(loss.reason.clone()));
        self.stage = Stage::Closing(Timer::After(PATIENCE_MS));
        self.cx.wire.close();
    }

    fn tick(&mut self, now: u64, is_new_second: bool) {
        let cx = &mut self.cx;
        if is_new_second {
            self.inflows.iter().for_each(|flow| flow.refresh_credit(cx));
        }
        let mut is_overdue = false;
        for flow in &mut self.outflows {
            is_overdue |= flow.expire_unanswered(cx);
        }
        // MQTT allows a message to be sent again only on a new connection.
        if is_overdue && cx.setup.settings.speaks() != BridgeProtocol::Amqp {
            return self.stop(UNANSWERED);
        }
        self.outflows.iter_mut().for_each(|flow| flow.tick(now, cx));
        self.inflows.iter_mut().for_each(|flow| flow.tick(now, cx));
    }

    fn learn(&mut self, news: &BridgeNews) {
        match *news {
            BridgeNews::Echo { link } => {
                if let (_, Some(inflow), _) = self.flows_at(link) {
                    inflow.echoes += 1;
                }
            }
            BridgeNews::Position { link, position } => {
                if let (_, Some(inflow), _) = self.flows_at(link) {
                    inflow.position.get_or_insert(position);
                }
            }
        }
    }

    fn report(&self) {
        let mut status = self.cx.status.lock();
        status.counters = self.cx.counters;
        let (sending, fetching) = status.flows.split_at_mut(self.outflows.len());
        self.outflows.iter().zip(sending).for_each(|(flow, status)| flow.report(status));
        self.inflows.iter().zip(fetching).for_each(|(flow, status)| flow.report(status));
    }

    /// The flow that a link of the engine belongs to, unless it has begun anew since.
    fn flows_at(&mut self, link: LinkNo) -> (Option<&mut Outflow>, Option<&mut Inflow>, &mut Context) {
        let (flow, sending) = ((link.0 % (1 << FLOW_BITS)) as usize, self.outflows.len());
        let inflow = flow.checked_sub(sending).and_then(|at| self.inflows.get_mut(at));
        let outflow = self.outflows.get_mut(flow).filter(|it| it.link == Some(link));
        (outflow, inflow.filter(|it| it.link == Some(link)), &mut self.cx)
    }

    fn refused(&mut self, link: LinkNo, reason: &str) {
        match self.flows_at(link) {
            (Some(outflow), _, cx) => outflow.fail(reason.to_owned(), cx),
            (_, Some(inflow), cx) => inflow.refused(reason.to_owned(), cx),
            _ => {}
        }
    }
}

impl ProtocolAdapter for Bridge {
    fn input(&mut self, now_ms: u64, bytes: &mut BytesMut, _: &mut Vec<Command>) {
        self.cx.now = now_ms;
        self.cx.wire.input(now_ms, bytes);
        self.hear();
    }

    fn effect(&mut self, effect: Effect, _: &mut Vec<Command>) {
        match effect {
            Effect::Deliver(delivery) => {
                self.outgoing.take(delivery.weight());
                if let (Some(outflow), ..) = self.flows_at(delivery.link) {
                    outflow.take(delivery);
                }
            }
            Effect::Published { link, outcome: Publication::Refused(refusal), .. } => {
                self.refused(link, &refusal.message);
            }
            Effect::Published { link, first, last, .. } => {
                if let (_, Some(inflow), cx) = self.flows_at(link) {
                    inflow.stored(last - first + 1, cx);
                }
            }
            Effect::ProducerCredit { link, limit, .. } => {
                if let (_, Some(inflow), _) = self.flows_at(link) {
                    inflow.limit = limit;
                }
            }
            Effect::ProducerOpened { link, producer, credit, .. } => {
                if let (_, Some(inflow), _) = self.flows_at(link) {
                    inflow.opened(producer, credit);
                }
            }
            Effect::ConsumerOpened { link, consumer, resolved, .. } => match self.flows_at(link) {
                (Some(outflow), ..) => outflow.opened(consumer, resolved.is_queue),
                (None, _, cx) => cx.commands.push(crate::outflow::closing(consumer, false)),
            },
            Effect::LinkRefused { link, refusal, .. } | Effect::DetachLink { link, refusal, .. } => {
                self.refused(link, &refusal.message);
            }
            Effect::Bridge { news, .. } => self.learn(&news),
            Effect::HangUp { refusal, .. } | Effect::ConnectRefused { refusal, .. } => {
                self.stop(&refusal.message);
            }
            _ => {}
        }
    }

    fn output(&mut self, out: &mut Output, commands: &mut Vec<Command>) {
        self.work();
        self.report();
        commands.append(&mut self.cx.commands);
        // Each flow bounds its own bytes, so that one which is stuck holds up no other.
        if !out.has_remaining() {
            self.outgoing.polled(0);
            commands.extend(
                self.outgoing.take_written().map(|bytes| Command::Written { conn: self.cx.conn, bytes }),
            );
        }
        self.cx.wire.output(out);
    }

    fn is_clogged(&self) -> bool {
        self.cx.wire.is_clogged() || self.inflows.iter().map(|flow| flow.bytes).sum::<usize>() >= CLOGGED_FROM
    }

    fn note_life(&mut self, now_ms: u64) {
        self.cx.wire.note_life(now_ms);
    }

    fn watches_uploads(&self) -> bool {
        true
    }

    fn note_upload(&mut self, now_ms: u64) {
        self.cx.writing_at = now_ms;
        self.note_life(now_ms);
    }

    fn next_deadline(&self) -> Option<u64> {
        let own = match self.stage {
            Stage::Open => {
                let sending = self.outflows.iter().filter_map(|flow| flow.next_deadline(self.cx.now));
                sending.chain(self.inflows.iter().filter_map(|flow| flow.next_deadline(self.cx.now))).min()
            }
            Stage::Stopping(timer) | Stage::Closing(timer) => Some(timer.deadline()),
            Stage::Opening => None,
            Stage::Closed => return None,
        };
        [own, self.cx.wire.next_deadline(), Some(self.ticked + TICK_MS)].into_iter().flatten().min()
    }

    fn deadline(&mut self, now_ms: u64, _: &mut Vec<Command>) {
        self.cx.now = now_ms;
        let is_new_second = now_ms >= self.ticked + TICK_MS;
        if is_new_second {
            self.ticked = now_ms;
        }
        self.cx.wire.deadline(now_ms);
        self.hear();
        if self.cx.status.lock().is_stopping {
            self.stop("the bridge was stopped or altered");
        }
        match &mut self.stage {
            Stage::Open => self.tick(now_ms, is_new_second),
            Stage::Stopping(timer) => {
                if timer.is_over(now_ms) {
                    self.end(&Loss::plain(""));
                }
            }
            Stage::Closing(timer) => {
                if timer.is_over(now_ms) {
                    self.stage = Stage::Closed;
                }
            }
            Stage::Opening | Stage::Closed => {}
        }
    }

    fn certify(&mut self, _: &str) {}

    fn poll_login(&mut self) -> Option<LoginRequest> {
        None
    }

    fn login_result(&mut self, _: &Login, _: &mut Vec<Command>) {}

    fn shut_down(&mut self, _: Farewell<'_>, _: &mut Vec<Command>) {
        self.stop("the broker is stopping");
    }

    fn is_closed(&self) -> bool {
        self.stage == Stage::Closed || (self.is_over() && self.cx.wire.is_closed())
    }

    fn report_unread(&self, _: usize) {
        self.is_unread.set(true);
    }

    fn note_closed(&mut self) {
        self.note_end("the server closed the connection");
    }

    fn note_end(&mut self, reason: &str) {
        let loss = match self.stage {
            _ if self.is_unread.get() => Loss::plain("the server has stopped reading: it may be full"),
            Stage::Opening => {
                Loss::plain(format!("{reason} before authentication completed: check protocol, port and TLS"))
            }
            _ => Loss { reason: reason.to_owned(), failure: Some(Failure::Disconnected) },
        };
        self.end(&loss);
    }

    fn lost(&mut self, commands: &mut Vec<Command>) {
        self.end(&Loss::plain("the connection was lost"));
        self.report();
        commands.append(&mut self.cx.commands);
    }

    fn unanswered(&self) -> Option<String> {
        self.reason.clone()
    }
}
