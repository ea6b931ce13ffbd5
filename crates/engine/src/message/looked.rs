//! Costs of a turn: what selectors look at, and what is sent. Clients decide about both, and must not hold up others.

use crate::message::bodies::Bodies;
use crate::view::View;
use postroad_selector::Selector;
use std::cell::Cell;

/// Limit for one evaluation. A selector that would cost more for a message does not match it.
const MOST: u64 = 8 << 20;
/// Limit for a turn: after this, clients have theirs.
const TURN: u64 = 1 << 20;
/// Selectors of one channel that together cost less are not weighed one by one.
pub(crate) const CHEAP: u64 = TURN / 16;

/// Deliveries of a turn: one publication may have thousands.
const DELIVERIES: u64 = 8_192;

/// What the turn has done so far.
#[derive(Debug, Default)]
pub(crate) struct Looked {
    /// Bytes that selectors have looked at.
    in_turn: Cell<u64>,
    /// Messages that were sent to consumers.
    sent: Cell<u64>,
    /// Evaluations that were left out since this was last said.
    left_out: Cell<u64>,
}

impl Bodies {
    /// Whether a selector lets a message pass.
    pub(crate) fn passes(&self, filter: &Selector, view: &View<'_>) -> bool {
        let cost = view.cost(filter.weight());
        let may = self.may_cost(cost);
        if !may {
            self.looked.left_out.set(self.looked.left_out.get() + 1);
        }
        may && filter.matches(view)
    }

    /// Notes that something is evaluated that costs so much, unless that is too much.
    pub(crate) fn may_cost(&self, cost: u64) -> bool {
        let may = cost <= MOST;
        if may {
            self.looked.in_turn.set(self.looked.in_turn.get() + cost);
        }
        may
    }

    /// Notes that a message was sent to a consumer.
    pub(crate) fn note_delivery(&self) {
        self.looked.sent.set(self.looked.sent.get() + 1);
    }

    /// Notes that an event was put into the queue of a subscription. That costs about as much as a delivery.
    pub(crate) fn note_copy(&self) {
        self.note_delivery();
    }

    /// Whether others are to have their turn.
    pub(crate) fn is_turn_over(&self) -> bool {
        self.have_looked_enough() || self.looked.sent.get() >= DELIVERIES
    }

    /// Whether the turn has cost enough. A piece of work asks after each message, so that it gets on in every turn.
    pub(crate) fn have_looked_enough(&self) -> bool {
        self.looked.in_turn.get() >= TURN
    }

    /// Others had their turn, and a new one begins.
    pub(crate) fn begin_turn(&self) {
        self.looked.in_turn.set(0);
        self.looked.sent.set(0);
    }

    /// How many evaluations were left out since the last call.
    pub(crate) fn take_left_out(&self) -> u64 {
        self.looked.left_out.take()
    }
}
