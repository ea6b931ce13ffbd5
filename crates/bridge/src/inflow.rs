//! A rule that fetches: a flow from the server, and a producer here. The server gets credit only for what the store can take.
//! A message that finds no capacity all the same waits here, unconfirmed. It is never released: servers count that as a failed delivery.

use crate::bridge::{Context, FLOW_BYTES};
use crate::setup::FlowStatus;
use crate::timer::{Pacer, Timer};
use crate::wire::Receipt;
use postroad_adapter::trail::Trail;
use postroad_engine_api::{BridgeRequest, Command, Delivery, LinkNo, ProducerKey, ProducerTarget};
use postroad_model::address::Address;
use postroad_model::definition::FetchPosition;
use postroad_model::message::Incoming;
use postroad_model::report::ReportOptions;
use std::collections::VecDeque;

/// The credit while the size of the messages is unknown.
const FIRST_CREDIT: usize = 16;

/// The settings of a rule that fetches.
#[derive(Debug)]
pub(crate) struct Inlet {
    pub(crate) from: String,
    /// The address here; `None` if each message names its topic.
    pub(crate) to: Option<String>,
    /// The key of its stored position.
    pub(crate) key: String,
    pub(crate) rate: Option<u32>,
    /// The server keeps messages for it only once it has attached.
    pub(crate) subscribes: bool,
}

/// The state of the flow at the server, or of the producer here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// It waits for its next attempt.
    Down(Timer),
    /// It was asked for, and the answer may take so long.
    Asked(Timer),
    Up,
}

/// The state of one rule that fetches.
#[derive(Debug)]
pub(crate) struct Inflow {
    flow: usize,
    inlet: Inlet,
    /// Where the next attach resumes.
    pub(crate) position: Option<FetchPosition>,
    pacer: Pacer,
    /// Bytes of the largest recent message.
    largest: Option<usize>,
    /// The store has refused the first pending message.
    is_blocked: bool,
    /// Why the server's link gets no more credit, else empty.
    pub(crate) stall: String,
    far: End,
    near: End,
    /// The link of its producer, while it has or awaits one.
    pub(crate) link: Option<LinkNo>,
    producer: Option<ProducerKey>,
    /// Messages that the producer has sent, and that it may send.
    sent: u64,
    pub(crate) limit: u64,
    /// Messages that the server was not confirmed. The first `published` of them are with the engine.
    pending: VecDeque<(Receipt, Box<Incoming>)>,
    pub(crate) published: usize,
    pub(crate) bytes: usize,
    /// Published messages that the engine will confirm without storing them.
    pub(crate) echoes: usize,
    /// Failures in a row, and the reason of the last one.
    failures: u32,
    fault: String,
}

impl Inflow {
    pub(crate) fn new(flow: usize, inlet: Inlet) -> Self {
        Self {
            flow,
            pacer: Pacer::new(inlet.rate),
            inlet,
            position: None,
            largest: None,
            is_blocked: false,
            stall: String::new(),
            far: End::Down(Timer::After(0)),
            near: End::Down(Timer::After(0)),
            link: None,
            producer: None,
            sent: 0,
            limit: 0,
            pending: VecDeque::new(),
            published: 0,
            bytes: 0,
            echoes: 0,
            failures: 0,
            fault: String::new(),
        }
    }

    pub(crate) fn report(&self, status: &mut FlowStatus) {
        status.refused.clone_from(if self.fault.is_empty() { &self.stall } else { &self.fault });
        if status.refused.is_empty() && self.near == End::Up && self.published == 0 && self.sent >= self.limit
        {
            let to = self.inlet.to.as_ref().unwrap_or(&self.inlet.from);
            status.refused = format!(
                "'{to}' is full, or this broker is low on disk space or memory: messages remain on the server"
            );
        }
    }

    /// The server is asked only while its messages have a place here.
    const fn may_attach(&self) -> bool {
        self.inlet.subscribes || self.sent < self.limit
    }

    pub(crate) fn next_deadline(&self, now: u64) -> Option<u64> {
        match (self.near, self.far) {
            (End::Up, End::Down(_)) if !self.may_attach() => None,
            (End::Down(timer), _) | (End::Up, End::Down(timer) | End::Asked(timer)) => Some(timer.deadline()),
            _ if self.pending.len() > self.published => self.pacer.waits_until(now),
            _ => None,
        }
    }

    /// Other producers, operators and the disk change the free capacity without telling this rule.
    pub(crate) fn refresh_credit(&self, cx: &mut Context) {
        if let Some(producer) = self.producer {
            cx.ask(BridgeRequest::RefreshCredit { producer });
        }
    }

    /// Does what is due.
    pub(crate) fn tick(&mut self, now: u64, cx: &mut Context) {
        let answered_by = End::Asked(Timer::At(now + u64::from(cx.setup.settings.dead)));
        let is_due = match (&mut self.near, &mut self.far) {
            (End::Down(timer), _) | (End::Up, End::Down(timer) | End::Asked(timer)) => timer.is_over(now),
            _ => false,
        };
        match (self.near, self.far) {
            (End::Down(_), _) if is_due => {
                self.near = answered_by;
                self.open(cx);
            }
            (End::Up, End::Down(_)) if is_due && self.may_attach() => {
                self.far = answered_by;
                cx.wire.attach(self.flow, self.position);
            }
            (End::Up, End::Asked(_)) if is_due && let Some(end) = cx.upload_grace() => {
                self.far = End::Asked(Timer::At(end));
            }
            (End::Up, End::Asked(_)) if is_due => {
                cx.wire.detach(self.flow);
                self.detached("timed out waiting for the server's attach response".into(), cx);
            }
            (End::Up, End::Up) if self.pending.is_empty() => (self.failures, self.fault) = (0, String::new()),
            _ => {}
        }
    }

    fn open(&mut self, cx: &mut Context) {
        let target = match self.inlet.to.as_deref().map(|to| Address::parse(to, None)) {
            None => ProducerTarget::PerMessage,
            Some(Ok(address)) => ProducerTarget::Address(address),
            Some(Err(refusal)) => return self.refused(refusal.message, cx),
        };
        let link = cx.new_link(self.flow);
        self.link = Some(link);
        if !self.inlet.subscribes {
            self.store_position(None, cx);
        }
        cx.ask(BridgeRequest::LoadPosition { link, key: self.inlet.key.clone() });
        cx.commands.push(Command::OpenProducer { conn: cx.conn, link, target: Box::new(target) });
    }

    pub(crate) const fn opened(&mut self, producer: ProducerKey, credit: u64) {
        (self.near, self.producer, self.limit) = (End::Up, Some(producer), credit);
    }

    fn store_position(&self, offset: Option<u64>, cx: &mut Context) {
        cx.ask(BridgeRequest::StorePosition { key: self.inlet.key.clone(), offset });
    }

    pub(crate) fn attached(&mut self, cx: &mut Context) {
        self.store_position(None, cx);
        self.stall.clear();
        self.far = End::Up;
    }

    /// The server has refused or ended the flow.
    pub(crate) fn detached(&mut self, reason: String, cx: &mut Context) {
        self.far = self.fail(reason, cx);
    }

    /// The engine has refused the producer or a message, and takes none of those behind it.
    pub(crate) fn refused(&mut self, reason: String, cx: &mut Context) {
        cx.commands.extend(self.producer.take().map(|producer| Command::CloseProducer { producer }));
        (self.link, self.sent, self.limit, self.published) = (None, 0, 0, 0);
        self.echoes = 0;
        self.is_blocked = !self.pending.is_empty();
        self.near = self.fail(reason, cx);
    }

    fn fail(&mut self, reason: String, cx: &Context) -> End {
        cx.note_fault(&self.inlet.from, &mut self.fault, reason);
        self.failures = self.failures.saturating_add(1);
        End::Down(Timer::After(cx.setup.pause(self.failures)))
    }

    pub(crate) fn take(&mut self, receipt: Receipt, mut message: Box<Incoming>) {
        // Its sender has no right here, so nothing goes to its reply-to in that sender's name. Its delay has passed at the server.
        let none = ReportOptions::default();
        message.report = if message.message.reply_to().is_some() { none.not_returned() } else { none };
        message.delay = None;
        message.import = None;
        // The server deletes what is confirmed, and some never set `durable`. Over MQTT, the QoS decides.
        message.durable |= self.inlet.to.is_some();
        self.position = next_offset(&message).map(FetchPosition::Offset).or(self.position);
        self.largest = Some(self.largest.map_or(0, |bytes| bytes - bytes / 64).max(weight(&message)));
        if let Some(to) = &self.inlet.to {
            // A dead letter names this address.
            (message.to, message.to_kind) = (Some(to.clone()), None);
        }
        self.bytes += weight(&message);
        self.pending.push_back((receipt, message));
    }

    /// Gives the engine what it takes, and the server credit for more.
    pub(crate) fn flush(&mut self, cx: &mut Context) {
        while let Some(producer) = self.producer
            && self.sent < self.limit
            && self.pacer.waits_until(cx.now).is_none()
            && let Some((_, message)) = self.pending.get(self.published)
        {
            let mut message = message.clone();
            self.pacer.count(cx.now);
            // An empty message of MQTT ends the retained one of its topic, and is not retained itself.
            if self.inlet.to.is_none()
                && message.retain
                && message.message.data().is_some_and(|data| data.is_empty())
            {
                message.retain = false;
                let topic =
                    message.to.as_deref().and_then(|to| to.strip_prefix("topic://")).unwrap_or_default();
                cx.ask(BridgeRequest::ForgetRetained { topic: topic.to_owned() });
            }
            let tag = self.sent;
            // Only the copy from a topic may be dropped, not the message of a queue.
            let senders = match &message.to {
                Some(to) if self.inlet.subscribes => Trail::of(&message.message).senders_in_networks(to),
                _ => Vec::new(),
            };
            if senders.is_empty() {
                cx.commands.push(Command::Publish { producer, tag, message, settled: false, txn: None });
            } else {
                cx.ask(BridgeRequest::PublishUnlessCarried { producer, tag, message, senders });
            }
            (self.sent, self.published) = (self.sent + 1, self.published + 1);
        }
        if self.far == End::Up {
            cx.wire.grant(self.flow, self.credit(cx));
        }
    }

    /// How many more messages the server may send.
    fn credit(&self, cx: &Context) -> u64 {
        if self.is_blocked || !self.stall.is_empty() || self.bytes >= FLOW_BYTES {
            return 0;
        }
        let by_memory = self.largest.map_or(FIRST_CREDIT, |bytes| FLOW_BYTES.div_ceil(bytes)) as u64;
        let by_rate = self.inlet.rate.map_or(u64::MAX, u64::from);
        let window = by_memory.min(by_rate).min(cx.setup.settings.prefetch.into());
        let unpublished = (self.pending.len() - self.published) as u64;
        window
            .saturating_sub(self.pending.len() as u64)
            .min(self.limit.saturating_sub(self.sent + unpublished))
    }

    /// The engine has stored so many messages.
    pub(crate) fn stored(&mut self, count: u64, cx: &mut Context) {
        let count = usize::try_from(count).map_or(self.published, |count| count.min(self.published));
        // The offset follows its messages to the disk, so a crash can repeat messages, but not skip any.
        if let Some(offset) = self.pending.range(..count).next_back().and_then(|(_, last)| next_offset(last))
        {
            self.store_position(Some(offset), cx);
        }
        self.is_blocked = false;
        for (receipt, message) in self.pending.drain(..count) {
            self.bytes -= weight(&message);
            cx.wire.confirm(self.flow, receipt);
        }
        let echoes = self.echoes.min(count);
        self.echoes -= echoes;
        cx.counters.looped_total += echoes as u64;
        cx.counters.fetched_total += (count - echoes) as u64;
        self.published -= count;
        if self.far == End::Up {
            self.failures = 0;
            self.fault.clear();
        }
    }
}

const fn weight(message: &Incoming) -> usize {
    message.message.len() + Delivery::OVERHEAD
}

/// The offset behind a message of a RabbitMQ stream.
fn next_offset(message: &Incoming) -> Option<u64> {
    crate::amqp::stream_offset(&message.message)?.checked_add(1)
}
