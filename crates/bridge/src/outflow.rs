//! A rule that sends: a consumer here, and a flow to the server. A refused message stays unsettled until the round ends (see
//! `triage`). Then the rule gives its messages back to the engine, and begins anew a little later.

use crate::bridge::{Context, FLOW_BYTES, TICK_MS};
use crate::budget::{Attempt, RetryBudget};
use crate::setup::FlowStatus;
use crate::timer::{Pacer, Timer};
use crate::triage::Triage;
use crate::wire::{Failure, Loss, Outcome, Ticket};
use postroad_engine_api::{
    BridgeRequest, CloseMode, Command, ConsumerKey, Delivery, Leftover, LinkNo, Settlement,
};
use postroad_model::definition::Outlet;
use postroad_model::id::EventId;
use std::collections::{BTreeMap, VecDeque};

/// Rejections in a row after which the cause is more likely the rule than each message.
const MOST_REJECTED: u32 = 10;
/// Milliseconds without a delivery after which a round has reached the end of the queue.
const IDLE_MS: u64 = 200;
/// The longest pause in milliseconds after such a round, because new messages wait behind the suspects.
const IDLE_PAUSE_MS: u64 = 5_000;
/// Deliveries that are taken from the engine while the window is smaller.
const READ_AHEAD: usize = 16;
/// The reason when outcomes are overdue.
pub(crate) const UNANSWERED: &str = "the server is not confirming messages";
/// The reason while the budget for retries is spent.
const PAUSED: &str = "retries are paused to save traffic: stop and start the bridge to retry at once";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// It waits for its next attempt.
    Down(Timer),
    /// The server was asked, and has so long to answer.
    Attaching(Timer),
    /// The engine was asked.
    Opening,
    Running,
    /// The round is over. The outcomes of messages under way are awaited.
    Draining,
}

/// The command that ends a consumer, and keeps its subscription.
pub(crate) const fn closing(consumer: ConsumerKey, may_be_seen: bool) -> Command {
    let leftover = if may_be_seen { Leftover::MaybeSeen } else { Leftover::Released };
    Command::CloseConsumer { consumer, mode: CloseMode::Detach, leftover }
}

/// A delivery that the server has not answered.
#[derive(Clone, Copy, Debug)]
struct Sent {
    event: EventId,
    weight: usize,
    at: u64,
    /// It was sent before.
    is_repeated: bool,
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
    in_flight: BTreeMap<Ticket, Sent>,
    /// Bytes of both.
    bytes: usize,
    /// Messages that may be under way. It is 1 after a refusal, and grows with each confirmation.
    window: usize,
    pacer: Pacer,
    /// Deliveries, one behind another, that are finished and not yet told.
    accepted: Option<(u64, u64)>,
    /// Failed attaches in a row, and the reason of the last failure.
    failures: u32,
    fault: String,
    /// Invalid messages since the last confirmed one.
    rejected: u32,
    /// Links and connections that ended with messages under way, since the rule was last idle.
    losses: u32,
    triage: Triage,
    budget: RetryBudget,
    /// The latest message that has its outcome. The server has received all before it.
    last_answered: Option<Ticket>,
    /// When the round ends although messages flow. It is set while the consumer holds suspects.
    round_end: Option<Timer>,
    /// Since when nothing was delivered, sent or answered.
    quiet_since: Option<u64>,
    /// When the oldest message under way last got its outcome.
    progress_at: u64,
    /// Why nothing crosses although nothing has failed.
    stall: &'static str,
}

impl Outflow {
    pub(crate) fn new(flow: usize, outlet: Outlet, rate: Option<u32>, status: &mut FlowStatus) -> Self {
        let triage = std::mem::take(&mut status.triage);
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
            in_flight: BTreeMap::new(),
            bytes: 0,
            window: if status.losses > 1 || triage.has_suspects() { 1 } else { usize::MAX },
            pacer: Pacer::new(rate),
            accepted: None,
            failures: 0,
            fault: if triage.has_suspects() { status.refused.clone() } else { String::new() },
            rejected: 0,
            losses: status.losses,
            triage,
            budget: status.budget,
            last_answered: None,
            round_end: None,
            quiet_since: None,
            progress_at: 0,
            stall: "",
        }
    }

    /// Messages that the server has not answered.
    pub(crate) fn given(&self) -> usize {
        self.in_flight.len()
    }

    pub(crate) fn report(&self, status: &mut FlowStatus) {
        status.given = self.given() as u64;
        (if self.fault.is_empty() { self.stall } else { &self.fault }).clone_into(&mut status.refused);
    }

    /// Leaves its evidence for the next connection.
    pub(crate) fn save(&mut self, status: &mut FlowStatus) {
        status.triage = std::mem::take(&mut self.triage);
        status.losses = self.losses;
        status.budget = self.budget;
    }

    fn is_idle(&self) -> bool {
        self.held.is_empty() && self.in_flight.is_empty()
    }

    pub(crate) fn next_deadline(&self, now: u64) -> Option<u64> {
        match self.phase {
            Phase::Down(timer) | Phase::Attaching(timer) => Some(timer.deadline()),
            Phase::Running if self.round_end.is_some() && self.is_idle() => {
                Some(self.quiet_since.map_or(0, |since| since + IDLE_MS))
            }
            Phase::Running if !self.held.is_empty() => self.pacer.waits_until(now),
            _ => None,
        }
    }

    /// Does what is due.
    pub(crate) fn tick(&mut self, now: u64, cx: &mut Context) {
        let quiet = now.saturating_sub(*self.quiet_since.get_or_insert(now));
        self.stall = "";
        let is_due = match &mut self.phase {
            Phase::Down(timer) | Phase::Attaching(timer) => timer.is_over(now),
            _ => self.round_end.as_mut().is_some_and(|timer| timer.is_over(now)),
        };
        match self.phase {
            Phase::Down(_) if self.triage.is_spent => self.end_round(false, cx),
            Phase::Down(_) if let Some(end) = self.budget.stop_end(now) => {
                self.phase = Phase::Down(Timer::At(end));
                self.stall = PAUSED;
            }
            Phase::Attaching(_) if is_due && let Some(end) = cx.upload_grace() => {
                self.phase = Phase::Attaching(Timer::At(end));
            }
            Phase::Down(_) if is_due => {
                self.phase = Phase::Attaching(Timer::At(now + u64::from(cx.setup.settings.dead)));
                cx.wire.attach(self.flow, None);
            }
            Phase::Attaching(_) if is_due => {
                self.fail("timed out waiting for the server's attach response".into(), cx);
            }
            Phase::Running if self.round_end.is_some() && self.is_idle() && quiet >= IDLE_MS => {
                self.end_round(true, cx);
            }
            Phase::Running if is_due => self.phase = Phase::Draining,
            Phase::Running if self.in_flight.is_empty() && quiet >= 1_000 => {
                if cx.wire.credit(self.flow) == 0 {
                    self.stall = "the server is not granting credit: it may be full";
                } else if self.is_idle() {
                    self.triage.end_round(true);
                    self.triage.fruitless = 0;
                    self.losses = 0;
                    self.budget = RetryBudget::default();
                }
                self.failures = 0;
                self.fault.clear();
            }
            _ => {}
        }
    }

    /// Counts all messages under way as failed if the oldest is overdue. True if so: they must be sent again on a new link.
    pub(crate) fn expire_unanswered(&mut self, cx: &mut Context) -> bool {
        let Some((&first, oldest)) = self.in_flight.first_key_value() else { return false };
        // A slow server gets more time with each round that brings nothing.
        let patience = u64::from(cx.setup.settings.dead) << self.triage.fruitless.saturating_sub(1).min(4);
        let on_line_at = if self.last_answered > Some(first) { 0 } else { cx.writing_at };
        if cx.now < oldest.at.max(self.progress_at).max(on_line_at) + patience {
            return false;
        }
        // The first time, they go first again, which keeps their order.
        self.triage.is_spent |= self.triage.failure_of(oldest.event).is_none();
        for (tag, sent) in self.in_flight.clone() {
            self.refused(tag, sent, Failure::Unanswered, UNANSWERED.into(), cx);
        }
        self.restart(0, cx);
        true
    }

    /// The server has accepted the flow.
    pub(crate) fn attached(&mut self, cx: &mut Context) {
        let link = cx.new_link(self.flow);
        (self.phase, self.link) = (Phase::Opening, Some(link));
        cx.ask(BridgeRequest::Consume { link, outlet: self.outlet.clone() });
    }

    pub(crate) const fn opened(&mut self, consumer: ConsumerKey, is_queue: bool) {
        self.is_queue = is_queue;
        (self.phase, self.consumer, self.quiet_since) = (Phase::Running, Some(consumer), None);
    }

    pub(crate) fn take(&mut self, delivery: Box<Delivery>) {
        self.received += 1;
        self.bytes += delivery.weight();
        self.quiet_since = None;
        self.held.push_back(delivery);
    }

    fn may_disconnect(&self, event: EventId) -> bool {
        matches!(self.triage.failure_of(event), Some(Failure::Disconnected | Failure::Invalid))
    }

    /// Whether a message that may have ended a connection is under way, or could be.
    pub(crate) fn probes(&self, cx: &Context) -> bool {
        let is_ready = self.phase == Phase::Running && cx.wire.credit(self.flow) > 0;
        (is_ready && self.held.front().is_some_and(|next| self.may_disconnect(next.event)))
            || self.in_flight.values().next().is_some_and(|sent| self.may_disconnect(sent.event))
    }

    /// Sends what the window allows, or one message if it is to cross alone. True if it has passed over a suspect.
    pub(crate) fn send(&mut self, is_alone: bool, cx: &mut Context) -> bool {
        let mut has_skipped = false;
        while self.phase == Phase::Running
            && self.given() < if is_alone { 1 } else { self.window }
            && let Some(next) = self.held.front()
        {
            if self.triage.skips(next.tag, next.event, self.budget.pause_end(cx.now).is_some()) {
                self.bytes -= next.weight();
                self.round_end = Some(round_timer(cx));
                has_skipped = true;
            } else if (is_alone || !self.may_disconnect(next.event))
                && self.pacer.waits_until(cx.now).is_none()
                && cx.wire.send(self.flow, next, self.is_queue)
            {
                self.pacer.count(cx.now);
                let is_repeated = next.delivery_count > 0;
                cx.counters.repeated_total += u64::from(is_repeated);
                // The clock is read once a tick, so the real time may be that much later.
                self.in_flight.insert(
                    next.tag,
                    Sent { event: next.event, weight: next.weight(), at: cx.now + TICK_MS, is_repeated },
                );
            } else {
                break;
            }
            self.quiet_since = None;
            self.held.pop_front();
        }
        has_skipped
    }

    /// Tells the engine which messages are finished, and how many more it may send.
    pub(crate) fn flush(&mut self, wants_more: bool, cx: &mut Context) {
        self.tell_accepted(cx);
        if wants_more && self.phase == Phase::Draining && self.in_flight.is_empty() {
            self.end_round(false, cx);
        }
        let Some(consumer) = self.consumer else { return };
        let window = self.window.max(READ_AHEAD).min(cx.setup.settings.prefetch.into()) as u64;
        let (held, open) = (self.held.len() as u64, (self.held.len() + self.given()) as u64);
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
    pub(crate) fn answered(&mut self, tag: Ticket, outcome: Outcome, cx: &mut Context) {
        // The flow has begun anew since.
        let Some(sent @ Sent { event, weight, .. }) = self.in_flight.remove(&tag) else { return };
        self.last_answered = self.last_answered.max(Some(tag));
        if self.in_flight.keys().next().is_none_or(|oldest| *oldest > tag) {
            self.progress_at = cx.now;
        }
        (self.bytes, self.quiet_since, self.stall) = (self.bytes - weight, None, "");
        match outcome {
            Outcome::Confirmed => {
                cx.counters.forwarded_total += 1;
                self.accept(tag, cx);
                self.triage.accepted(tag, event);
                self.budget = RetryBudget::default();
                self.window = self.window.saturating_add(1);
                (self.failures, self.rejected) = (0, 0);
                if self.round_end.is_none() {
                    self.fault.clear();
                }
            }
            Outcome::Looped => {
                cx.counters.looped_total += 1;
                if self.is_queue {
                    cx.warn(format!(
                        "a message remains in {}: it came from this server, and sending it back would create a loop",
                        self.outlet.address
                    ));
                }
                // In a queue it stays for other consumers. A subscription has only a copy.
                let stays =
                    Settlement::Modified { failed: false, undeliverable_here: true, annotations: None };
                if self.is_queue { self.settle((tag, tag), stays, cx) } else { self.accept(tag, cx) }
            }
            Outcome::Failed(Failure::Invalid, reason) if self.rejected < MOST_REJECTED => {
                self.dead_letter(tag, event, &reason, cx);
            }
            Outcome::Failed(failure, reason) => self.refused(tag, sent, failure, reason, cx),
        }
        if self.triage.is_spent {
            self.phase = Phase::Draining;
        }
    }

    fn refused(&mut self, tag: u64, sent: Sent, failure: Failure, mut reason: String, cx: &mut Context) {
        let event = sent.event;
        let earlier = self.triage.failure_of(event);
        let is_invalid =
            failure == Failure::Invalid && earlier == Some(failure) && self.rejected < MOST_REJECTED;
        if is_invalid || self.triage.refused(tag, event, failure) {
            return self.dead_letter(tag, event, &reason, cx);
        }
        self.window = 1;
        self.budget.charge(
            if earlier.is_some() { Attempt::Suspect } else { Attempt::First },
            sent.weight,
            cx.now,
        );
        self.triage.is_spent |= self.budget.stop_end(cx.now).is_some();
        if self.budget.pause_end(cx.now).is_some() {
            reason = format!("{reason}; {PAUSED}");
        }
        // The round's time starts behind the retries, so that other messages get their share of it.
        if earlier.is_some() || self.round_end.is_none() {
            self.round_end = Some(round_timer(cx));
        }
        cx.note_fault(&self.outlet.address, &mut self.fault, reason);
    }

    fn dead_letter(&mut self, tag: u64, event: EventId, reason: &str, cx: &mut Context) {
        self.triage.forget(event);
        self.rejected = self.rejected.saturating_add(1);
        cx.counters.rejected_total += 1;
        cx.warn(format!(
            "the server does not accept a message from {}, so it became a dead letter: {reason}",
            self.outlet.address
        ));
        let reason = Some(format!("bridge '{}': {reason}", cx.setup.name));
        self.settle((tag, tag), Settlement::Rejected { reason }, cx);
    }

    /// The server has ended the flow or the connection. True if that counts as the refusal of a message: the only one under way.
    pub(crate) fn blame(&mut self, loss: &Loss, cx: &mut Context) -> bool {
        let Some((&tag, &sent)) = self.in_flight.first_key_value() else { return false };
        if let Some(failure) = loss.failure {
            self.losses = self.losses.saturating_add(1);
            self.window = 1;
            // After a plain outage the message must go first again.
            let is_first = failure == Failure::Disconnected && self.losses == 1;
            if self.given() == 1 && !is_first {
                self.refused(tag, sent, failure, loss.reason.clone(), cx);
                return true;
            }
        }
        let bytes = self.in_flight.values().map(|sent| sent.weight).sum();
        self.budget.charge(
            if sent.is_repeated { Attempt::Interrupted } else { Attempt::First },
            bytes,
            cx.now,
        );
        false
    }

    /// The server has refused or ended the flow.
    pub(crate) fn detached(&mut self, loss: Loss, cx: &mut Context) {
        if self.blame(&loss, cx) { self.restart(0, cx) } else { self.fail(loss.reason, cx) }
    }

    /// Gives up for now.
    pub(crate) fn fail(&mut self, reason: String, cx: &mut Context) {
        cx.note_fault(&self.outlet.address, &mut self.fault, reason);
        self.failures = self.failures.saturating_add(1);
        self.triage.end_round(false);
        self.restart(cx.setup.pause(self.failures), cx);
    }

    fn end_round(&mut self, has_seen_all: bool, cx: &mut Context) {
        let is_flowing = !has_seen_all && !self.triage.is_spent;
        self.triage.end_round(has_seen_all);
        let mut pause = if is_flowing { 0 } else { cx.setup.pause(self.triage.fruitless) };
        // A message that ends the connection disturbs the other rules, so it gets the whole backoff.
        if has_seen_all && self.losses == 0 {
            pause = pause.min(IDLE_PAUSE_MS.max(cx.setup.pause(1)));
        }
        self.restart(pause, cx);
    }

    fn restart(&mut self, pause: u64, cx: &mut Context) {
        self.leave(cx);
        cx.wire.detach(self.flow);
        self.phase = Phase::Down(Timer::After(pause));
    }

    /// Gives all messages back. That counts as no failed attempt: an outage makes no dead letters.
    pub(crate) fn leave(&mut self, cx: &mut Context) {
        self.tell_accepted(cx);
        cx.commands.extend(self.consumer.take().map(|consumer| closing(consumer, self.given() > 0)));
        self.held.clear();
        self.in_flight.clear();
        self.triage.consumer_closed();
        self.last_answered = None;
        (self.link, self.round_end, self.received, self.limit, self.bytes) = (None, None, 0, 0, 0);
    }
}

/// The time for which other messages flow before the suspects are retried.
fn round_timer(cx: &Context) -> Timer {
    Timer::After(cx.setup.pause(1).max(TICK_MS))
}
