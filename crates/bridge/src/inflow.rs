//! A rule that fetches: a flow from the server, and a producer here. MQTT can't give a message back, so a message that finds no
//! room waits here, unconfirmed, and is published again. AMQP gets them back when they take much memory.

use crate::bridge::{Context, FLOW_BYTES};
use crate::setup::FlowStatus;
use crate::timer::Timer;
use crate::wire::Receipt;
use postroad_engine_api::{BridgeRequest, Command, Delivery, LinkNo, ProducerKey, ProducerTarget};
use postroad_model::address::Address;
use postroad_model::message::Incoming;
use postroad_model::report::ReportOptions;
use std::collections::VecDeque;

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
    from: String,
    /// The address here; `None` if each message names its topic.
    to: Option<String>,
    far: End,
    near: End,
    was_attached: bool,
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
    /// Failures in a row, and the reason of the last one.
    failures: u32,
    fault: String,
}

impl Inflow {
    pub(crate) fn new(flow: usize, from: String, to: Option<String>, status: &FlowStatus) -> Self {
        Self {
            flow,
            from,
            to,
            far: End::Down(Timer::After(0)),
            near: End::Down(Timer::After(0)),
            was_attached: status.was_attached,
            link: None,
            producer: None,
            sent: 0,
            limit: 0,
            pending: VecDeque::new(),
            published: 0,
            bytes: 0,
            failures: 0,
            fault: String::new(),
        }
    }

    pub(crate) fn report(&self, status: &mut FlowStatus) {
        status.was_attached = self.was_attached;
        status.refused.clone_from(&self.fault);
    }

    /// The server is asked only while its messages have a place here.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        match (self.near, self.far) {
            (End::Down(timer), _) | (End::Up, End::Down(timer) | End::Asked(timer)) => Some(timer.deadline()),
            _ => None,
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
            (End::Up, End::Down(_)) if is_due => {
                self.far = answered_by;
                cx.wire.attach(self.flow, self.was_attached);
            }
            (End::Up, End::Asked(_)) if is_due => {
                cx.wire.detach(self.flow);
                self.detached("the server does not answer the attach".into(), cx);
            }
            (End::Up, End::Up) if self.pending.is_empty() => (self.failures, self.fault) = (0, String::new()),
            _ => {}
        }
    }

    fn open(&mut self, cx: &mut Context) {
        let target = match self.to.as_deref().map(|to| Address::parse(to, None)) {
            None => ProducerTarget::PerMessage,
            Some(Ok(address)) => ProducerTarget::Address(address),
            Some(Err(refusal)) => return self.refused(refusal.message, cx),
        };
        let link = cx.new_link(self.flow);
        self.link = Some(link);
        cx.commands.push(Command::OpenProducer { conn: cx.conn, link, target });
    }

    pub(crate) const fn opened(&mut self, producer: ProducerKey, credit: u64) {
        (self.near, self.producer, self.limit) = (End::Up, Some(producer), credit);
    }

    pub(crate) const fn attached(&mut self) {
        (self.far, self.was_attached) = (End::Up, true);
    }

    /// The server has refused or ended the flow.
    pub(crate) fn detached(&mut self, reason: String, cx: &mut Context) {
        (self.far, self.was_attached) = (self.fail(reason, cx), false);
    }

    /// The engine has refused the producer or a message, and takes none of those behind it.
    pub(crate) fn refused(&mut self, reason: String, cx: &mut Context) {
        cx.commands.extend(self.producer.take().map(|producer| Command::CloseProducer { producer }));
        (self.link, self.sent, self.limit, self.published) = (None, 0, 0, 0);
        self.near = self.fail(reason, cx);
    }

    fn fail(&mut self, reason: String, cx: &Context) -> End {
        cx.note_fault(&self.from, &mut self.fault, reason);
        self.failures = self.failures.saturating_add(1);
        End::Down(Timer::After(cx.setup.pause(self.failures)))
    }

    pub(crate) fn take(&mut self, receipt: Receipt, mut message: Box<Incoming>) {
        // Its sender has no right here, so nothing goes to its reply-to in that sender's name. Its delay has passed at the server.
        let none = ReportOptions::default();
        message.report = if message.message.reply_to().is_some() { none.not_returned() } else { none };
        message.delay = None;
        if let Some(to) = &self.to {
            // A dead letter names this address.
            (message.to, message.to_kind) = (Some(to.clone()), None);
        }
        self.bytes += weight(&message);
        self.pending.push_back((receipt, message));
    }

    /// Gives the engine what it takes, and the server credit for more.
    pub(crate) fn flush(&mut self, cx: &mut Context) {
        let is_stuck = self.published == 0 && self.sent >= self.limit;
        if is_stuck && self.bytes >= FLOW_BYTES && self.to.is_some() && self.far == End::Up {
            // The credit that is left could bring so much that the connection is not read any more. The server keeps them all.
            cx.wire.detach(self.flow);
            (self.pending, self.bytes) = (VecDeque::new(), 0);
            let reason =
                if self.fault.is_empty() { "this broker takes no messages for now" } else { &self.fault };
            self.detached(reason.to_owned(), cx);
        }
        let Some(producer) = self.producer else { return };
        while self.sent < self.limit
            && let Some((_, message)) = self.pending.get(self.published)
        {
            let mut message = message.clone();
            // An empty message of MQTT ends the retained one of its topic, and is not retained itself.
            if self.to.is_none()
                && message.retain
                && message.message.data().is_some_and(|data| data.is_empty())
            {
                message.retain = false;
                let topic =
                    message.to.as_deref().and_then(|to| to.strip_prefix("topic://")).unwrap_or_default();
                cx.ask(BridgeRequest::ForgetRetained { topic: topic.to_owned() });
            }
            cx.commands.push(Command::Publish {
                producer,
                tag: self.sent,
                message,
                settled: false,
                txn: None,
            });
            (self.sent, self.published) = (self.sent + 1, self.published + 1);
        }
        if self.far == End::Up && self.bytes < FLOW_BYTES {
            cx.wire.grant(
                self.flow,
                u64::from(cx.setup.settings.prefetch).saturating_sub(self.pending.len() as u64),
            );
        }
    }

    /// The engine has stored so many messages.
    pub(crate) fn stored(&mut self, count: u64, cx: &mut Context) {
        let count = usize::try_from(count).map_or(self.published, |count| count.min(self.published));
        for (receipt, message) in self.pending.drain(..count) {
            self.bytes -= weight(&message);
            cx.counters.fetched_total += 1;
            cx.wire.confirm(self.flow, receipt);
        }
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
