//! A rule that sends: a consumer here, and a flow to the server. After any failure it gives its messages back to the engine, and
//! begins anew a little later.

use crate::bridge::{Context, FLOW_BYTES};
use crate::setup::{Doubt, FlowStatus};
use crate::timer::Timer;
use crate::wire::{Loss, Outcome, Ticket};
use postroad_engine_api::{
    BridgeRequest, CloseMode, Command, ConsumerKey, Delivery, Leftover, LinkNo, Settlement,
};
use postroad_model::definition::Outlet;
use std::collections::VecDeque;

/// Rejections in a row after which the cause is more likely the rule than each message.
const MOST_REJECTED: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// It waits for its next attempt.
    Down(Timer),
    /// The server was asked, and has so long to answer.
    Attaching(Timer),
    /// The engine was asked.
    Opening,
    Running,
    /// The server has deferred a message. The outcomes of the others are awaited.
    Draining,
}

/// The command that ends a consumer, and keeps its subscription.
pub(crate) const fn closing(consumer: ConsumerKey, may_be_seen: bool) -> Command {
    let leftover = if may_be_seen { Leftover::MaybeSeen } else { Leftover::Released };
    Command::CloseConsumer { consumer, mode: CloseMode::Detach, leftover }
}

/// The state of one rule that sends.
#[derive(Debug)]
pub(crate) struct Outflow {
    flow: usize,
    outlet: Outlet,
    phase: Phase,
    /// The link of its consumer, while it has or awaits one.
    pub(crate) link: Option<LinkNo>,
    consumer: Option<ConsumerKey>,
    /// False if it takes from a subscription.
    is_queue: bool,
    /// Deliveries that the engine has sent, and that it may send.
    received: u64,
    limit: u64,
    /// Deliveries that the server has no room for yet.
    held: VecDeque<Box<Delivery>>,
    /// Deliveries that the server has not answered, and the latest of them.
    pub(crate) given: usize,
    latest: u64,
    /// Bytes of both.
    bytes: usize,
    /// Deliveries, one behind another, that are finished and not yet told.
    accepted: Option<(u64, u64)>,
    /// Failures in a row, and the reason of the last one.
    failures: u32,
    fault: String,
    /// Messages that were rejected since the last confirmed one, or since the attach.
    rejected: u32,
    doubt: Doubt,
    /// Time without a change: since the last outcome, or since it became idle or busy.
    quiet_since: Option<u64>,
    /// Why nothing crosses although nothing has failed.
    stall: &'static str,
}

impl Outflow {
    pub(crate) fn new(flow: usize, outlet: Outlet, status: &FlowStatus) -> Self {
        Self {
            flow,
            outlet,
            phase: Phase::Down(Timer::After(0)),
            link: None,
            consumer: None,
            is_queue: false,
            received: 0,
            limit: 0,
            held: VecDeque::new(),
            given: 0,
            latest: 0,
            bytes: 0,
            accepted: None,
            failures: 0,
            fault: String::new(),
            rejected: 0,
            doubt: status.doubt,
            quiet_since: None,
            stall: "",
        }
    }

    pub(crate) fn report(&self, status: &mut FlowStatus) {
        (status.given, status.doubt) = (self.given as u64, self.doubt);
        (if self.fault.is_empty() { self.stall } else { &self.fault }).clone_into(&mut status.refused);
    }

    pub(crate) const fn next_deadline(&self) -> Option<u64> {
        match self.phase {
            Phase::Down(timer) | Phase::Attaching(timer) => Some(timer.deadline()),
            _ => None,
        }
    }

    /// Does what is due.
    pub(crate) fn tick(&mut self, now: u64, cx: &mut Context) {
        let dead = u64::from(cx.setup.settings.dead);
        let quiet = now.saturating_sub(*self.quiet_since.get_or_insert(now));
        self.stall = "";
        let is_due = match &mut self.phase {
            Phase::Down(timer) | Phase::Attaching(timer) => timer.is_over(now),
            _ => false,
        };
        match self.phase {
            Phase::Down(_) if is_due => {
                self.phase = Phase::Attaching(Timer::At(now + dead));
                cx.wire.attach(self.flow, false);
            }
            Phase::Attaching(_) if is_due => self.fail("the server does not answer the attach".into(), cx),
            // The other flows wait for the outcome of a suspect.
            Phase::Running | Phase::Draining if self.given > 0 && quiet >= dead && self.doubt.is_probing => {
                self.doubt = Doubt::default();
                self.fail("the server confirms nothing".into(), cx);
            }
            Phase::Running if self.given > 0 && quiet >= dead => self.stall = "the server confirms nothing",
            Phase::Running if self.given == 0 && quiet >= 1_000 => {
                (self.failures, self.fault) = (0, String::new());
                if cx.wire.credit(self.flow) == 0 {
                    self.stall = "the server gives no credit: it may be full";
                }
            }
            _ => {}
        }
    }

    /// The server has accepted the flow.
    pub(crate) fn attached(&mut self, cx: &mut Context) {
        let link = cx.new_link(self.flow);
        (self.phase, self.link) = (Phase::Opening, Some(link));
        cx.ask(BridgeRequest::Consume { link, outlet: self.outlet.clone() });
    }

    pub(crate) fn opened(&mut self, consumer: ConsumerKey, is_queue: bool) {
        (self.is_queue, self.rejected) = (is_queue, 0);
        (self.phase, self.consumer, self.quiet_since) = (Phase::Running, Some(consumer), None);
    }

    pub(crate) fn take(&mut self, delivery: Box<Delivery>) {
        self.received += 1;
        self.bytes += delivery.weight();
        self.held.push_back(delivery);
    }

    /// Whether it has a suspect message that is under way, or could be.
    pub(crate) fn probes(&self, cx: &Context) -> bool {
        let is_ready = self.phase == Phase::Running && !self.held.is_empty() && cx.wire.credit(self.flow) > 0;
        self.doubt.is_probing && (self.given > 0 || is_ready)
    }

    /// Sends at most so many messages.
    pub(crate) fn send(&mut self, most: usize, cx: &mut Context) {
        for _ in 0..most {
            let is_sent = |it: &mut Box<Delivery>| {
                self.phase == Phase::Running && cx.wire.send(self.flow, it, self.is_queue)
            };
            let Some(delivery) = self.held.pop_front_if(is_sent) else { return };
            cx.counters.repeated_total += u64::from(delivery.delivery_count > 0);
            self.quiet_since = self.quiet_since.filter(|_| self.given > 0);
            (self.given, self.latest) = (self.given + 1, delivery.tag);
        }
    }

    /// Tells the engine which messages are finished, and how many more it may send.
    pub(crate) fn flush(&mut self, wants_more: bool, cx: &mut Context) {
        self.tell_accepted(cx);
        let Some(consumer) = self.consumer else { return };
        // After a failure one message shows whether the server takes them again.
        let is_careful = self.failures > 0 || self.doubt.is_probing;
        let window = if is_careful { 1 } else { u64::from(cx.setup.settings.prefetch) };
        let (held, open) = (self.held.len() as u64, (self.held.len() + self.given) as u64);
        let room = match wants_more && self.phase == Phase::Running && self.bytes < FLOW_BYTES {
            true => window.saturating_sub(open).min(cx.wire.credit(self.flow).saturating_sub(held)),
            false => 0,
        };
        let limit = self.received + room;
        if limit > self.limit || (room == 0 && limit < self.limit) {
            self.limit = limit;
            cx.commands.push(Command::Credit { consumer, limit, drain: false });
        }
    }

    fn tell_accepted(&mut self, cx: &mut Context) {
        if let Some(range) = self.accepted.take() {
            self.settle(range, Settlement::Accepted, cx);
        }
    }

    fn settle(&self, (first, last): (u64, u64), outcome: Settlement, cx: &mut Context) {
        let settle = |consumer| Command::Settle { consumer, first, last, outcome, confirm: false, txn: None };
        cx.commands.extend(self.consumer.map(settle));
    }

    fn accept(&mut self, tag: u64, cx: &mut Context) {
        match &mut self.accepted {
            Some((_, last)) if *last + 1 == tag => *last = tag,
            _ => {
                self.tell_accepted(cx);
                self.accepted = Some((tag, tag));
            }
        }
    }

    /// A message has its result.
    pub(crate) fn answered(&mut self, Ticket { tag, weight }: Ticket, outcome: Outcome, cx: &mut Context) {
        // The flow has begun anew since.
        let Some(given) = self.given.checked_sub(1) else { return };
        (self.given, self.bytes, self.quiet_since, self.stall) = (given, self.bytes - weight, None, "");
        self.doubt.left = self.doubt.left.saturating_sub(1);
        self.doubt.is_probing &= self.doubt.left > 0;
        match outcome {
            Outcome::Confirmed => {
                cx.counters.forwarded_total += 1;
                self.accept(tag, cx);
                (self.failures, self.rejected) = (0, 0);
                if self.phase == Phase::Running {
                    self.fault.clear();
                }
            }
            Outcome::Looped => {
                cx.counters.looped_total += 1;
                if self.is_queue {
                    cx.warn(format!(
                        "a message stays in {}: it has crossed there before",
                        self.outlet.address
                    ));
                }
                // In a queue it stays for other consumers. A subscription has only a copy.
                let stays =
                    Settlement::Modified { failed: false, undeliverable_here: true, annotations: None };
                if self.is_queue { self.settle((tag, tag), stays, cx) } else { self.accept(tag, cx) }
            }
            Outcome::Rejected(reason) if self.rejected < MOST_REJECTED => {
                self.rejected += 1;
                cx.counters.rejected_total += 1;
                cx.warn(format!("a message of {} became a dead letter: {reason}", self.outlet.address));
                let reason = Some(format!("bridge '{}': {reason}", cx.setup.name));
                self.settle((tag, tag), Settlement::Rejected { reason }, cx);
            }
            Outcome::Deferred(reason) | Outcome::Rejected(reason) => {
                self.phase = Phase::Draining;
                cx.note_fault(&self.outlet.address, &mut self.fault, reason);
            }
        }
        if self.phase == Phase::Draining && self.given == 0 {
            self.fail(self.fault.clone(), cx);
        }
    }

    /// The server has ended the flow or the connection. True if that counts as a failed attempt of one message: it was a suspect,
    /// and nothing else was under way.
    pub(crate) fn suspect(&mut self, loss: &Loss, is_alone: bool, cx: &mut Context) -> bool {
        if self.given == 0 || !loss.may_be_message {
            return false;
        }
        let is_culprit = self.doubt.is_probing && is_alone;
        if is_culprit {
            cx.warn(format!(
                "the server does not take a message of {}: {}",
                self.outlet.address, loss.reason
            ));
            let failed = Settlement::Modified { failed: true, undeliverable_here: false, annotations: None };
            self.settle((self.latest, self.latest), failed, cx);
            self.failures = 0;
        }
        self.doubt = Doubt { is_probing: self.doubt.left > 0, left: self.doubt.left.max(self.given) };
        is_culprit
    }

    /// Gives up for now.
    pub(crate) fn fail(&mut self, reason: String, cx: &mut Context) {
        self.leave(cx);
        cx.wire.detach(self.flow);
        cx.note_fault(&self.outlet.address, &mut self.fault, reason);
        self.failures = self.failures.saturating_add(1);
        self.phase = Phase::Down(Timer::After(cx.setup.pause(self.failures)));
    }

    /// Gives all messages back. That counts as no failed attempt: an outage makes no dead letters.
    pub(crate) fn leave(&mut self, cx: &mut Context) {
        self.tell_accepted(cx);
        cx.commands.extend(self.consumer.take().map(|consumer| closing(consumer, self.given > 0)));
        self.held.clear();
        (self.link, self.received, self.limit, self.given, self.bytes) = (None, 0, 0, 0, 0);
    }
}
