//! A receiver takes an origin's publications in the order of their numbers, from whichever keeper they come.

use crate::{Number, Time, Transfer};
use postroad_store::ranges::RangeSet;
use std::collections::{BTreeMap, BTreeSet};

/// An event at a receiver. `M` names a stored message, and rises with the order of arrival.
#[derive(Clone, Copy, Debug)]
pub enum Input<M> {
    /// A keeper's transfer has arrived.
    Transferred {
        /// Its header.
        transfer: Transfer,
        /// Its publication, if it has a body.
        message: Option<M>,
        /// The beginning of the receiver's latest subscription that is not after [`Transfer::audience`].
        subscribed: Time,
    },
    /// A join has brought an event that must not overtake the publications up to this number.
    Joined(M, Number),
    /// An operator or `order_timeout` ends the first wait. The missing publications are still delivered if they come.
    Skip,
    /// The origin is retired, so the skipped publications can't come any more.
    GiveUp,
}

/// A receiver's reaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action<M> {
    /// Give the message to its subscribers.
    Deliver(M),
    /// Store it aside, until an action names it again.
    Hold(M),
    /// Drop it: it is a second copy, or its keeper will send it again.
    Drop(M),
}

/// A transfer that waits for its predecessor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Held<M> {
    previous: Number,
    message: Option<M>,
}

/// The state of a receiver for one origin.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Inbox<M> {
    /// No transfer up to this number is awaited.
    cursor: Number,
    /// The numbers below the cursor for which no keeper has vouched.
    skipped: RangeSet,
    held: BTreeMap<Number, Held<M>>,
    /// Joined events, each with the number that it awaits.
    joined: BTreeSet<(Number, M)>,
}

impl<M> Default for Inbox<M> {
    fn default() -> Self {
        Self { cursor: 0, skipped: RangeSet::new(), held: BTreeMap::new(), joined: BTreeSet::new() }
    }
}

impl<M: Ord + Copy> Inbox<M> {
    /// Takes an input.
    pub fn step(&mut self, input: Input<M>) -> Vec<Action<M>> {
        let mut actions = Vec::new();
        match input {
            // The keeper has not looked for what that subscription is owed.
            Input::Transferred { transfer, message, subscribed } if transfer.roster < subscribed => {
                actions.extend(message.map(Action::Drop));
            }
            Input::Transferred { transfer, message, .. } => self.take(transfer, message, &mut actions),
            Input::Joined(message, number) if number <= self.cursor => actions.push(Action::Deliver(message)),
            Input::Joined(message, number) => {
                self.joined.insert((number, message));
                actions.push(Action::Hold(message));
            }
            Input::Skip => {
                if let Some(number) = self.awaited() {
                    self.skipped.insert(self.cursor + 1, number);
                    self.advance(number, None, &mut actions);
                }
            }
            Input::GiveUp => self.skipped = RangeSet::new(),
        }
        while let Some(first) = self.held.first_entry().filter(|it| it.get().previous <= self.cursor) {
            let (number, held) = first.remove_entry();
            self.advance(number, held.message, &mut actions);
        }
        actions
    }

    fn take(
        &mut self,
        Transfer { number, previous, .. }: Transfer,
        message: Option<M>,
        actions: &mut Vec<Action<M>>,
    ) {
        let is_late = self.skipped.contains(number);
        if previous < number {
            self.skipped.remove(previous + 1, number);
        }
        if number <= self.cursor {
            actions.extend(message.map(if is_late { Action::Deliver } else { Action::Drop }));
        } else if let Some(held) = self.held.get_mut(&number).filter(|it| it.message.is_some()) {
            held.previous = held.previous.min(previous);
            actions.extend(message.map(Action::Drop));
            if previous <= self.cursor {
                self.advance(number, None, actions);
            }
        } else if previous <= self.cursor {
            self.advance(number, message, actions);
        } else {
            self.held.insert(number, Held { previous, message });
            actions.extend(message.map(Action::Hold));
        }
    }

    /// Moves the cursor, and delivers what it passes in the order of the numbers. An event follows the publication that it awaits.
    fn advance(&mut self, cursor: Number, last: Option<M>, actions: &mut Vec<Action<M>>) {
        self.cursor = cursor;
        let passed =
            self.held.extract_if(..=cursor, |_, _| true).map(|(number, held)| (number, held.message));
        for (number, message) in passed.chain([(cursor, last)]) {
            admit_joined(&mut self.joined, number - 1, actions);
            actions.extend(message.map(Action::Deliver));
        }
        admit_joined(&mut self.joined, cursor, actions);
    }

    /// The number that the receiver confirms to the keepers.
    #[must_use]
    pub fn confirmed(&self) -> Number {
        self.skipped.iter().next().map_or(self.cursor, |(first, _)| first - 1)
    }

    /// The number that the first waiting message needs. While there is one, the receiver asks the keepers to resend.
    #[must_use]
    pub fn awaited(&self) -> Option<Number> {
        let held = self.held.first_key_value().map(|(_, held)| held.previous);
        held.into_iter().chain(self.joined.first().map(|(number, _)| *number)).min()
    }
}

fn admit_joined<M: Ord + Copy>(
    joined: &mut BTreeSet<(Number, M)>,
    cursor: Number,
    actions: &mut Vec<Action<M>>,
) {
    while let Some(&(_, message)) = joined.first().filter(|(number, _)| *number <= cursor) {
        joined.pop_first();
        actions.push(Action::Deliver(message));
    }
}
