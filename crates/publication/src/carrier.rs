//! The carrier of a channel's events to its origin's peers: publications, or the joins of interest. One takes over where the other ends.

use crate::Number;
use std::collections::BTreeSet;

/// An event of the channel. `R` names a peer.
#[derive(Clone, Debug)]
pub enum Input<R> {
    /// Interest is switched on, while these peers have named objects. They may be offline.
    InterestSet(BTreeSet<R>),
    /// It is cleared.
    InterestCleared,
    /// A peer's channel takes publications again, or the peer needs none.
    PeerOpen(R),
}

/// The origin's reaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action<R> {
    /// Join the channel to this peer, from its next event on.
    BeginJoin(R),
    /// End the join. Number the events that the peer has not confirmed for its channel alone, before any later publication.
    NumberBacklog(R),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Mode<R> {
    Topic,
    /// Joins lead to these peers.
    Interest(BTreeSet<R>),
    /// The joins go on, because the channels of the awaited peers may still be closed.
    Clearing {
        joined: BTreeSet<R>,
        awaited: BTreeSet<R>,
    },
}

/// The state of one channel at an origin.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Carrier<R> {
    mode: Mode<R>,
    last_unrouted: Number,
}

impl<R> Default for Carrier<R> {
    fn default() -> Self {
        Self { mode: Mode::Topic, last_unrouted: 0 }
    }
}

impl<R: Ord + Copy> Carrier<R> {
    /// Takes an input.
    pub fn step(&mut self, input: Input<R>) -> Vec<Action<R>> {
        let mut actions = Vec::new();
        self.mode = match (std::mem::replace(&mut self.mode, Mode::Topic), input) {
            (mode, Input::InterestSet(mut peers)) => {
                let mut joined = match mode {
                    Mode::Topic => BTreeSet::new(),
                    Mode::Interest(joined) | Mode::Clearing { joined, .. } => joined,
                };
                actions.extend(peers.difference(&joined).copied().map(Action::BeginJoin));
                joined.append(&mut peers);
                Mode::Interest(joined)
            }
            (Mode::Interest(joined), Input::InterestCleared) => {
                Mode::Clearing { awaited: joined.clone(), joined }
            }
            (Mode::Clearing { joined, mut awaited }, Input::PeerOpen(peer)) => {
                awaited.remove(&peer);
                Mode::Clearing { joined, awaited }
            }
            (mode, Input::InterestCleared | Input::PeerOpen(_)) => mode,
        };
        if let Mode::Clearing { joined, awaited } = &self.mode
            && awaited.is_empty()
        {
            actions.extend(joined.iter().copied().map(Action::NumberBacklog));
            self.mode = Mode::Topic;
        }
        actions
    }

    /// Whether the joins carry the channel's next event.
    #[must_use]
    pub const fn is_routed(&self) -> bool {
        !matches!(self.mode, Mode::Topic)
    }

    /// Notes a publication for the channels of the peers.
    pub const fn note_unrouted(&mut self, number: Number) {
        self.last_unrouted = number;
    }

    /// The number that a joined event awaits before it enters a peer's channel.
    #[must_use]
    pub const fn last_unrouted(&self) -> Number {
        self.last_unrouted
    }
}
