//! Agreement on the one broker that serves an exclusive queue or a message group (docs/adr/0010-one-owner.md).
//!
//! A *key* is a whole exclusive queue, or one bucket of a queue's groups. Only the *owner* of a key delivers its messages. The
//! brokers that share a queue form its *circle*. Each publishes a [`Statement`] in the network table.
//!
//! # The handover of an exclusive queue
//! 1. The owner sees that the best-ranked consumer is at another broker, and releases the key.
//! 2. The broker with that consumer publishes a claim.
//! 3. Every other broker sends the key's messages *home*, to the broker where they entered the network. Then it answers the claim,
//!    with the number of messages that it has moved so far.
//! 4. The claim is repeated until two consecutive rounds have the same numbers. One round could miss a message that moves from a
//!    broker that has yet to answer to one that has answered.
//!
//! A *branch* is a broker with fewer neighbours than each of its neighbours. It answers only if it has consumers or a part in the
//! agreement, or if a neighbour that has exchanged messages with it names it. A leaf answers only for the keys that it watches.
//!
//! # Groups
//! A broker claims a group when its consumers need it. One that has the only consumers takes all groups at once, and releases the
//! unused ones when another broker gets a consumer. So a new group costs it nothing, and no other group overtakes it.
//!
//! # A change of route
//! A broker whose route to an owner changes holds the key's messages, and publishes a *recall*. The owner claims the key again, so the
//! messages on the old route go home. A key is neither recalled nor claimed while relayed messages of it are in doubt.
//! The owner therefore asks for one round of answers before it releases the key.
//!
//! Availability comes first in three cases, in which a key can have two owners until they see each other's statements: an owner is
//! unreachable for 5 seconds, two brokers get a queue's first consumers at the same time, or a round ends without all answers.
//! Only `order_timeout` or an operator ends such a round. For network subscriptions, it also ends after
//! 10 seconds and four round trips of the slowest link while no message is returning.
//!
//! # Driving it
//! [`Agreements`] is a state machine without I/O and without a clock. For each queue that [`next_due`](Agreements::next_due)
//! returns, pass an [`Event::Review`] to [`handle`](Agreements::handle). Then perform the [`Action`]s of
//! [`poll_action`](Agreements::poll_action) in order. `tests/cluster.rs` is a complete driver.

mod agreement;
mod assignment;
mod circle;
mod event;
mod key_set;
mod statement;
#[cfg(test)]
mod tests;
mod votes;

pub use agreement::{DEPARTURE_MS, GRACE_MS};
pub use assignment::{Assignment, Wishes};
pub use circle::Peers;
pub use event::{Action, Event, LocalQueue, Review};
pub use key_set::{KeySet, WHOLE_QUEUE};
pub use statement::{Rank, Statement};
pub use votes::Votes;

use crate::Name;
use agreement::{Agreement, Rounds};
use postroad_model::id::BrokerId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// One broker's part in the agreements about all queues. A broker also answers claims for queues that it does not have.
#[derive(Debug, Default)]
pub struct Agreements {
    by_queue: BTreeMap<Name, Agreement>,
    /// Queues about which another broker has a statement, whether it is in the circle or not.
    announced: BTreeSet<Name>,
    /// Queues that need a review.
    due: BTreeSet<Name>,
    /// Queues that need a review after [`Self::resume_waiting`].
    waiting: BTreeSet<Name>,
    rounds: Rounds,
    actions: VecDeque<(Name, Action)>,
}

impl Agreements {
    /// Requests a review of a queue, because its consumers, its wishes or a statement about it have changed.
    pub fn mark_due(&mut self, queue: Name) {
        self.due.insert(queue);
    }

    /// Requests a review of a queue after the next [`Self::resume_waiting`].
    pub fn mark_waiting(&mut self, queue: Name) {
        self.waiting.insert(queue);
    }

    /// Requests a review of all known queues, because links have changed.
    pub fn mark_all_due(&mut self) {
        self.due.extend(self.by_queue.keys().chain(&self.announced).cloned());
    }

    /// Requests a review of the queues that wait for messages to go home, or for their next round.
    pub fn resume_waiting(&mut self) {
        self.due.append(&mut self.waiting);
    }

    /// Whether [`Self::resume_waiting`] has anything to resume.
    #[inline]
    #[must_use]
    pub fn are_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Takes the next queue that needs a review.
    pub fn next_due(&mut self) -> Option<Name> {
        self.due.pop_first()
    }

    /// The queues that need an [`Event::Tick`] once a second.
    #[must_use]
    pub fn active_queues(&self) -> Vec<Name> {
        self.by_queue.iter().filter(|(_, it)| it.is_active()).map(|(queue, _)| queue.clone()).collect()
    }

    /// Handles an event of a queue. `now` is a monotonic time in milliseconds.
    pub fn handle(&mut self, queue: &Name, event: Event, now: u64) {
        let mut actions = Vec::new();
        match event {
            Event::Review(review) => self.review(queue, *review, now, &mut actions),
            Event::SentHome { is_complete, is_returning, moves } => {
                let Some(agreement) = self.by_queue.get_mut(queue) else { return };
                agreement.set_returning(is_returning);
                let outcome =
                    agreement.finish_review(is_complete, moves, &mut self.rounds, now, &mut actions);
                if outcome.is_waiting {
                    self.waiting.insert(queue.clone());
                }
                if outcome.is_obsolete {
                    self.by_queue.remove(queue);
                    actions.push(Action::Forget);
                }
            }
            Event::Tick { groups } => {
                if let Some(agreement) = self.by_queue.get_mut(queue) {
                    agreement.tick(groups);
                    self.due.insert(queue.clone());
                }
            }
        }
        self.actions.extend(actions.into_iter().map(|action| (queue.clone(), action)));
    }

    fn review(&mut self, queue: &Name, mut review: Review, now: u64, actions: &mut Vec<Action>) {
        if review.peers.is_announced {
            self.announced.insert(queue.clone());
        } else {
            self.announced.remove(queue);
        }
        if review.peers.has_outdated_member {
            review.local.make_passive();
        }
        let mut agreement = self.by_queue.remove(queue).unwrap_or_default();
        agreement.observe(&mut review, now);
        if agreement.is_shared(&review) {
            agreement.begin_review(review, &mut self.rounds, now, actions);
            self.by_queue.insert(queue.clone(), agreement);
            return;
        }
        if agreement.is_open() {
            actions.extend([Action::Publish(None), Action::Unassign]);
        }
        actions.push(Action::Forget);
        if review.local.rank.is_some() {
            // An exclusive queue stays known, so that it is reviewed when links change.
            self.by_queue.insert(queue.clone(), Agreement::default());
        }
    }

    /// Ends all agreements, because the broker's last link was deleted.
    pub fn close_all(&mut self) {
        self.announced.clear();
        self.due.clear();
        self.waiting.clear();
        while let Some((queue, _)) = self.by_queue.pop_first() {
            let actions = [Action::Publish(None), Action::Unassign, Action::Forget];
            self.actions.extend(actions.map(|action| (queue.clone(), action)));
        }
    }

    /// Takes the next action, with its queue.
    pub fn poll_action(&mut self) -> Option<(Name, Action)> {
        self.actions.pop_front()
    }

    /// Whether state is kept for a queue.
    #[cfg(test)]
    fn contains(&self, queue: &str) -> bool {
        self.by_queue.contains_key(queue)
    }

    /// Whether the last review of a queue has left anything to follow.
    #[must_use]
    pub fn knows(&self, queue: &str) -> bool {
        self.by_queue.contains_key(queue) || self.announced.contains(queue)
    }

    /// Whether this broker claims a key of a queue.
    #[must_use]
    pub fn is_claiming(&self, queue: &str) -> bool {
        self.by_queue.get(queue).is_some_and(Agreement::is_claiming)
    }

    /// Whether the brokers are slow to agree on any queue. The reviews then need [`LocalQueue::with_lag`].
    #[must_use]
    pub fn have_overdue_claims(&self) -> bool {
        self.by_queue.values().any(Agreement::is_overdue)
    }

    /// The other brokers at which relayed messages of a queue are in doubt, for operators.
    pub fn doubting(&self, queue: &str) -> impl Iterator<Item = BrokerId> {
        self.by_queue.get(queue).into_iter().flat_map(Agreement::doubting)
    }

    /// The voters for whose overdue answers this broker's claim waits without a built-in time limit.
    #[must_use]
    pub fn silent_voters(&self, queue: &str) -> &[BrokerId] {
        self.by_queue.get(queue).map_or(&[], Agreement::silent_voters)
    }

    /// Lets this broker's claim win without the missing answers, on an operator's order.
    pub fn resolve(&mut self, queue: &Name) {
        if let Some(agreement) = self.by_queue.get_mut(queue) {
            agreement.resolve();
            self.due.insert(queue.clone());
        }
    }

    /// The attach time for a new consumer of a queue. It is later than those of all other brokers, even if the clocks differ.
    #[must_use]
    pub fn time_of_attach(&self, queue: &str, wall_clock: u64) -> u64 {
        self.by_queue.get(queue).map_or(wall_clock, |agreement| agreement.time_of_attach(wall_clock))
    }

    /// The reason why messages of a queue wait for longer than a round trip, for operators.
    #[must_use]
    pub fn delay_of(&self, queue: &str) -> Option<&'static str> {
        self.by_queue.get(queue)?.delay()
    }
}
