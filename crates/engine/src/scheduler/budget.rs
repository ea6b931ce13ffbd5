//! Costs of a turn: what selectors look at, and what is sent. Clients decide about both, and must not hold up others.

use crate::message::bodies::Bodies;
use crate::store::event_log::EventLog;
use crate::view::View;
use postroad_model::id::EventId;
use postroad_record::StoredEvent;
use postroad_selector::Selector;
use std::cell::Cell;

/// Limit for one evaluation. A selector that would cost more for a message is not evaluated.
const MOST: u64 = 8 << 20;
/// The text of the dead letter that such a message becomes for a join or a durable subscription.
pub(crate) const TOO_COSTLY: &str = "the selector is too costly to evaluate for a message with such large properties: \
                                     forward the message if it matches, and simplify the selector";
/// Limit for a turn: after this, clients have theirs.
const TURN: u64 = 1 << 20;
/// Selectors of one channel that together cost less are not weighed one by one.
pub(crate) const CHEAP: u64 = TURN / 16;

/// Limit for a task while costly work waits. A task that needs more joins that work.
const QUICK: u64 = 4 << 10;
/// The cost of one step in the index of filters, and of one copy of an event.
const STEP: u64 = 8;
const COPY: u64 = 64;

/// Deliveries of a turn: one publication may have thousands.
const DELIVERIES: u64 = 8_192;
/// Bytes of the copies of a turn that can't end, as it offers events before they are replaced; and those of a usual copy.
const COPIED: u64 = 32 << 20;
const RECORD: u64 = 128;
/// Limit for finding the subscriptions of new publications, which a single command can exceed: a commit.
const SORTING: u64 = 64 * TURN;

/// Whether the evaluation of a selector for a message exceeds the limit.
pub(crate) fn is_too_costly(filter: &Selector, view: &View<'_>) -> bool {
    view.cost(filter.weight()) > MOST
}

/// What the turn has done so far.
#[derive(Debug, Default)]
pub(crate) struct TurnBudget {
    /// Bytes that selectors have looked at.
    in_turn: Cell<u64>,
    /// The task under way may go on until `in_turn` has reached this; `None`: until the turn has cost enough.
    quick_until: Cell<Option<u64>>,
    /// Messages that were sent to consumers.
    sent: Cell<u64>,
    /// Bytes of the copies for subscriptions.
    copied: Cell<u64>,
    /// Copies of publications that went to many subscriptions at once.
    wide: Cell<u64>,
    /// The cost of the subscriptions that were found for new publications.
    sorted: Cell<u64>,
    /// Evaluations that were left out since this was last said.
    left_out: Cell<u64>,
    /// Evaluations and steps since the start.
    #[cfg(test)]
    pub(crate) looks: Cell<u64>,
}

impl TurnBudget {
    /// Whether a selector lets a message pass.
    pub(crate) fn passes(&self, filter: &Selector, view: &View<'_>) -> bool {
        let cost = view.cost(filter.weight());
        let may = self.may_cost(cost);
        if !may {
            self.left_out.set(self.left_out.get() + 1);
        }
        may && filter.matches(view)
    }

    /// Notes that something is evaluated that costs so much, unless that is too much.
    pub(crate) fn may_cost(&self, cost: u64) -> bool {
        #[cfg(test)]
        self.looks.set(self.looks.get() + 1);
        let may = cost <= MOST;
        if may {
            self.in_turn.set(self.in_turn.get() + cost);
        }
        may
    }

    /// Whether the task under way must leave an evaluation of this cost to a later turn. Then it has looked enough.
    pub(crate) fn puts_off(&self, cost: impl FnOnce() -> u64) -> bool {
        let Self { quick_until, in_turn, .. } = self;
        let puts_off = quick_until.get().is_some_and(|until| in_turn.get().saturating_add(cost()) > until);
        if puts_off {
            quick_until.set(Some(0));
        }
        puts_off
    }

    /// The same for a selector and an event.
    pub(crate) fn puts_off_selector(
        &self,
        filter: Option<&Selector>,
        bodies: &Bodies,
        log: &EventLog,
        id: EventId,
    ) -> bool {
        let cost = |filter: &Selector| {
            let event = &log.get(id)?.event();
            Some(View::new(bodies.get(event.body)?, event).cost(filter.weight()))
        };
        filter.is_some_and(|filter| self.puts_off(|| cost(filter).unwrap_or(0)))
    }

    /// Notes steps in the index of filters, or through the consumers of a queue.
    pub(crate) fn note_steps(&self, steps: u64) {
        #[cfg(test)]
        self.looks.set(self.looks.get() + steps);
        self.in_turn.set(self.in_turn.get() + steps * STEP);
    }

    /// Notes that a message was sent to a consumer.
    pub(crate) fn note_delivery(&self) {
        self.sent.set(self.sent.get() + 1);
    }

    /// Notes that an event was put into the queue of a subscription. That costs about as much as a delivery.
    pub(crate) fn note_copy(&self, event: &StoredEvent) {
        let publisher = event.extra.as_ref().and_then(|extra| extra.publisher.as_deref()).map_or(0, str::len);
        self.copied.set(self.copied.get() + RECORD + publisher as u64);
        self.note_delivery();
        self.in_turn.set(self.in_turn.get() + COPY);
    }

    /// Whether further subscriptions must fetch their copies later, although the events may be replaced by then.
    pub(crate) fn has_copied_too_much(&self) -> bool {
        self.copied.get() >= COPIED
    }

    /// Notes that so many subscriptions were found for a new publication.
    pub(crate) fn note_sorted(&self, readers: usize) {
        self.sorted.set(self.sorted.get() + readers as u64 * STEP);
    }

    /// Whether subscriptions of new publications are no longer looked for in this turn.
    pub(crate) fn has_sorted_enough(&self) -> bool {
        self.sorted.get() + self.in_turn.get() >= SORTING
    }

    /// Whether one more publication may go to many subscriptions at once, where a turn may make so many such copies.
    pub(crate) fn may_go_wide(&self, readers: usize, most: u64) -> bool {
        self.wide.replace(self.wide.get() + readers as u64) < most
    }

    /// Whether others are to have their turn.
    pub(crate) fn is_turn_over(&self) -> bool {
        self.have_looked_enough() || self.sent.get() >= DELIVERIES
    }

    /// Whether the turn has cost enough. A piece of work asks after each message, so that it gets on in every turn.
    pub(crate) fn have_looked_enough(&self) -> bool {
        self.in_turn.get() >= self.quick_until.get().unwrap_or(TURN)
    }

    /// The next task may look at little only, or at as much as the turn has left.
    pub(crate) fn set_quick(&self, is_quick: bool) {
        self.quick_until.set(is_quick.then(|| self.in_turn.get() + QUICK));
    }

    /// Others had their turn, and a new one begins.
    pub(crate) fn begin_turn(&self) {
        self.in_turn.set(0);
        self.sent.set(0);
        self.copied.set(0);
        self.wide.set(0);
        self.sorted.set(0);
    }

    /// How many evaluations were left out since the last call.
    pub(crate) fn take_left_out(&self) -> u64 {
        self.left_out.take()
    }
}
