//! Fair use of a composite consumer's credit: a busy queue must not starve a quiet one.
//!
//! A part is *open* while it may deliver, and takes credit as its messages come. It is *parked* when its destination stops for
//! lack of credit: it leaves the queue's ring and waits at the end of a line. Idle parts stay open, so the cost of a delivery does
//! not depend on their number.
//!
//! New credit opens the first part of the line, and schedules its destination. Its *turn* ends with its first delivery, or when it
//! has nothing to deliver. Then the next one is opened, if credit is left. Open parts alternate as all tasks do.

use super::Composite;
use crate::broker::Broker;
use crate::client::consume::MANY_HELD;
use crate::command::{ConnId, ConsumerKey};
use crate::effect::Effect;
use crate::scheduler::Task;
use crate::store::Store;
use std::collections::{BTreeSet, VecDeque};

/// Milliseconds that a turn may take. They cover a read from the disk; a selector that searches a deep backlog goes on without
/// holding up the other parts.
const TURN_MS: u64 = 50;

#[derive(Debug, Default)]
pub(super) struct Turns {
    /// Parts that may have messages, in the order of their turns.
    waiting: VecDeque<ConsumerKey>,
    current: Option<ConsumerKey>,
    /// Parts that had a turn, and whose destination has not stopped since. A drain waits for them.
    running: BTreeSet<ConsumerKey>,
}

impl Turns {
    /// Forgets a part that has left.
    pub(super) fn remove(&mut self, part: ConsumerKey) {
        self.waiting.retain(|key| *key != part);
        self.running.remove(&part);
        self.current.take_if(|current| *current == part);
    }
}

impl Composite {
    /// Deliveries that the client's credit and `max_window` allow.
    fn allowed(&self, max_window: u32) -> u64 {
        let credit = self.limit.saturating_sub(self.credit.sent());
        if !self.awaits_outcomes() {
            return credit;
        }
        let most = if self.spec.holds_many { max_window.max(MANY_HELD) } else { max_window };
        credit.min(u64::from(most).saturating_sub(self.unsettled.len() as u64))
    }

    pub(super) const fn awaits_outcomes(&self) -> bool {
        !self.spec.presettled && !self.spec.browse
    }
}

/// Takes the client's credit. A drain asks every part.
pub(crate) fn credit(broker: &mut Broker, key: ConsumerKey, limit: u64, drain: bool) {
    let Some(composite) = broker.clients.composites.all.get_mut(&key) else { return };
    composite.limit = limit;
    composite.drain = drain;
    if drain {
        for part in composite.parts.clone() {
            enqueue(broker, part);
        }
    }
    advance(broker, key);
}

/// Follows a connection whose socket is full, or takes messages again.
pub(crate) fn note_held(broker: &mut Broker, conn: ConnId) {
    for key in broker.clients.composites.of_conn(conn) {
        advance(broker, key);
    }
}

/// Notes the delivery that a part has just been sent.
#[cold]
pub(crate) fn note_delivery(broker: &mut Broker, part: ConsumerKey, tag: u64) {
    let consumer = &broker.clients.consumers[part];
    let Some(key) = consumer.part.as_ref().map(|it| it.composite) else { return };
    let Some(composite) = broker.clients.composites.all.get_mut(&key) else { return };
    composite.after = composite.after.max(consumer.after);
    if composite.awaits_outcomes() {
        composite.unsettled.insert(tag, part);
    }
    composite.turns.current.take_if(|current| *current == part);
    advance(broker, key);
}

/// Notes that a part's destination sends no more now, for lack of messages or of credit.
#[cold]
pub(crate) fn note_stop(broker: &mut Broker, part: ConsumerKey) {
    let consumer = &mut broker.clients.consumers[part];
    let Some(key) = consumer.part.as_ref().map(|it| it.composite) else { return };
    consumer.drain = false;
    if let Some(queue) = broker.storage.state.store_mut(consumer.store).and_then(Store::queue_mut) {
        queue.draining.remove(&part);
    }
    let Some(composite) = broker.clients.composites.all.get_mut(&key) else { return };
    composite.turns.running.remove(&part);
    let had_turn = composite.turns.current.take_if(|current| *current == part).is_some();
    if composite.credit.window() == 0 {
        consumer.limit = consumer.sent;
        // Another part has used the credit of its turn, so it stays first.
        if had_turn && let Some(state) = consumer.part.as_mut().filter(|it| !it.is_waiting) {
            state.is_waiting = true;
            composite.turns.waiting.push_front(part);
        }
        enqueue(broker, part);
        broker.note_window(part);
    }
    advance(broker, key);
}

/// Ends a turn that takes too long. Its part stays open.
pub(crate) fn end_turn(broker: &mut Broker, key: ConsumerKey) {
    if let Some(composite) = broker.clients.composites.all.get_mut(&key) {
        composite.turns.current = None;
        advance(broker, key);
    }
}

/// Puts a part at the end of the line, unless it waits already.
pub(super) fn enqueue(broker: &mut Broker, part: ConsumerKey) {
    let Some(state) = broker.clients.consumers[part].part.as_mut() else { return };
    if let Some(composite) = broker.clients.composites.all.get_mut(&state.composite)
        && !std::mem::replace(&mut state.is_waiting, true)
    {
        composite.turns.waiting.push_back(part);
    }
}

/// Recomputes the shared window, and begins the next turn or ends a drain. Follows every change of a composite.
pub(crate) fn advance(broker: &mut Broker, key: ConsumerKey) {
    let Some(composite) = broker.clients.composites.all.get_mut(&key) else { return };
    let (conn, link) = (composite.conn, composite.link);
    let is_held = broker.clients.conns.get(&conn).is_none_or(|conn| conn.held);
    let window = if is_held { 0 } else { composite.allowed(broker.storage.state.settings.max_window) };
    composite.credit.set_window(window);
    let turns = &mut composite.turns;
    if turns.current.is_none() {
        broker.storage.work.end_timer(Task::EndTurn(key));
    }
    let is_dry = turns.waiting.is_empty() && turns.running.is_empty();
    if composite.drain && !is_held && (window == 0 || is_dry) {
        composite.drain = false;
        composite.limit = composite.credit.sent();
        composite.credit.set_window(0);
        broker.storage.work.emit(composite.after, Effect::Drained { conn, link });
    } else if window > 0
        && turns.current.is_none()
        && let Some(part) = turns.waiting.pop_front()
    {
        turns.current = Some(part);
        turns.running.insert(part);
        begin_turn(broker, key, part);
    }
}

/// Opens a part. It drains, so that its destination reports when it has nothing more.
fn begin_turn(broker: &mut Broker, key: ConsumerKey, part: ConsumerKey) {
    let consumer = &mut broker.clients.consumers[part];
    if let Some(state) = &mut consumer.part {
        state.is_waiting = false;
    }
    debug_assert!(!consumer.held, "flow control must block the composite consumer, not its sub-consumers");
    broker.credit(part, u64::MAX, true);
    let deadline = broker.storage.state.now.mono.saturating_add(TURN_MS);
    broker.storage.work.wake_by(deadline, Task::EndTurn(key));
}
