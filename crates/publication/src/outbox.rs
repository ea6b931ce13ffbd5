//! The origin retains its publications until all its keepers report them delivered.
//!
//! One report is not enough, because that keeper may not know a subscriber that another one has announced. So a former hub still
//! counts, until the others know its receivers.

use crate::{Number, Report};
use std::collections::BTreeMap;

/// An event at the origin. `K` names a keeper.
#[derive(Clone, Copy, Debug)]
pub enum Input<K> {
    /// A leaf has a new hub, or the origin becomes its own keeper.
    KeeperAdded(K),
    /// A former keeper is retired, or the others have learned all receivers that it knew.
    KeeperRemoved(K),
    /// A keeper has answered a request.
    Reported {
        /// The sender.
        keeper: K,
        /// The [`Outbox::epoch`] of the request.
        epoch: u64,
        /// Its progress.
        report: Report,
    },
    /// The publications up to this number exceed the origin's budget.
    OverBudget(Number),
}

/// The origin's reaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Remove the publications up to this number.
    Remove(Number),
}

/// The origin's answer to a keeper that asks for a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// Nobody is owed it any more.
    Released,
    /// Only another keeper has it.
    Evicted,
    /// The origin has it.
    Retained,
}

/// The state of an origin.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Outbox<K> {
    released: Number,
    /// Never below `released`.
    evicted: Number,
    epoch: u64,
    keepers: BTreeMap<K, Report>,
}

impl<K> Default for Outbox<K> {
    fn default() -> Self {
        Self { released: 0, evicted: 0, epoch: 0, keepers: BTreeMap::new() }
    }
}

impl<K: Ord> Outbox<K> {
    /// Takes an input.
    pub fn step(&mut self, input: Input<K>) -> Option<Action> {
        let before = self.evicted;
        match input {
            Input::KeeperAdded(keeper) => drop(self.keepers.entry(keeper).or_default()),
            Input::KeeperRemoved(keeper) => self.remove(&keeper),
            Input::Reported { keeper, epoch, report } => {
                if let Some(known) = self.keepers.get_mut(&keeper).filter(|_| epoch == self.epoch) {
                    *known = report;
                }
                let delivered = self.keepers.values().map(|it| it.delivered).min().unwrap_or(0);
                self.released = self.released.max(delivered);
                self.evicted = self.evicted.max(self.released);
            }
            Input::OverBudget(last) => {
                let stored = self.keepers.values().map(|it| it.stored).max().unwrap_or(0);
                self.evicted = self.evicted.max(last.min(stored));
            }
        }
        (self.evicted > before).then_some(Action::Remove(self.evicted))
    }

    /// The other keepers may have reported before they knew this one's receivers, so they must report again.
    fn remove(&mut self, keeper: &K) {
        if self.keepers.remove(keeper).is_some() {
            self.epoch += 1;
            self.keepers.values_mut().for_each(|report| *report = Report::default());
        }
    }

    /// The number that a request for a report carries. It rises when a keeper is removed.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The number up to which nobody is owed anything.
    #[must_use]
    pub const fn released(&self) -> Number {
        self.released
    }

    /// The state of a number that the origin has given.
    #[must_use]
    pub const fn availability(&self, number: Number) -> Availability {
        if number <= self.released {
            Availability::Released
        } else if number <= self.evicted {
            Availability::Evicted
        } else {
            Availability::Retained
        }
    }
}
