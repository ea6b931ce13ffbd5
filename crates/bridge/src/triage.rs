//! Tells a bad message from a busy server.
//!
//! Servers use the same outcomes for both, so a refusal alone proves nothing. A refused message becomes a *suspect* and stays in its
//! queue. The rule then works in *rounds*: each starts at the head of the queue, retries suspects, and tries a few messages behind them.
//! A suspect is bad if the server accepts later messages and goes on refusing this one.

use crate::wire::Failure;
use postroad_model::id::EventId;
use std::collections::BTreeMap;

/// Confirmations after which a server no longer counts as unsteady.
const STEADY_AFTER: u32 = 1_000;
/// Suspects that are remembered.
const MOST_SUSPECTS: usize = 50_000;

/// A message that the server has not taken.
#[derive(Clone, Copy, Debug)]
struct Suspect {
    failure: Failure,
    /// The latest rounds in which it was sent, and in which it was seen in the queue.
    tried_in: u64,
    seen_in: u64,
    /// The sweep in which it was last sent.
    sweep: u64,
    /// Rounds in which a later message was accepted.
    overtaken: u32,
    /// Refusals since then, while the server was taking other messages.
    strikes: u32,
}

/// The evidence about the messages of one rule. It outlasts connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct Triage {
    suspects: BTreeMap<EventId, Suspect>,
    round: u64,
    /// A sweep tries each suspect once. It takes as many rounds as it needs to reach the end of the queue.
    sweep: u64,
    /// Rounds that have ended since the last confirmation.
    pub(crate) fruitless: u32,
    /// Refusals in a row in this round, not counting suspects on trial.
    streak: u32,
    /// The round sends no more.
    pub(crate) is_spent: bool,
    /// This round has skipped a suspect without trying it.
    has_skipped: bool,
    /// The server has accepted the latest message that was not on trial.
    is_accepting: bool,
    /// Above 0 if the server has lately accepted a message that it had refused, as a queue at its limit does.
    unsteady: u32,
    /// The latest round in which that happened.
    recovered_in: Option<u64>,
    /// Suspects that the present consumer holds and that no later message has overtaken yet, by delivery tag.
    waiting: BTreeMap<u64, EventId>,
    /// The highest tags of the present consumer that were accepted and refused. Outcomes come in any order.
    last_accepted: Option<u64>,
    last_refused: Option<u64>,
}

impl Triage {
    pub(crate) fn has_suspects(&self) -> bool {
        !self.suspects.is_empty()
    }

    /// How this message has last failed, if it is a suspect.
    pub(crate) fn failure_of(&self, event: EventId) -> Option<Failure> {
        self.suspects.get(&event).map(|suspect| suspect.failure)
    }

    /// Whether such a failure is probably a matter of capacity.
    const fn suggests_load(&self, failure: Failure) -> bool {
        matches!(failure, Failure::Busy) || (self.unsteady > 0 && !failure.is_explicit())
    }

    /// Whether a further refusal counts against the message, and not against the server.
    const fn is_on_trial(&self, suspect: &Suspect) -> bool {
        suspect.overtaken > 0 && (self.is_accepting || suspect.failure.is_explicit())
    }

    /// Whether this round passes over a message. The first suspect is always retried, so that order is kept when the server recovers.
    /// While retries are paused, only a trial goes on, because that ends.
    pub(crate) fn skips(&mut self, tag: u64, event: EventId, is_paused: bool) -> bool {
        let Some(mut suspect) = self.suspects.get(&event).copied() else { return false };
        let is_tried = suspect.tried_in == self.round;
        let is_due = match is_paused {
            true => self.is_on_trial(&suspect) && suspect.strikes < 20,
            false => self.streak == 0 || suspect.sweep != self.sweep || self.is_on_trial(&suspect),
        };
        if !is_tried && is_due {
            return false;
        }
        self.has_skipped |= !is_tried;
        suspect.seen_in = self.round;
        self.suspects.insert(event, suspect);
        self.waiting.insert(tag, event);
        true
    }

    /// The server has accepted a message.
    pub(crate) fn accepted(&mut self, tag: u64, event: EventId) {
        self.fruitless = 0;
        self.last_accepted = self.last_accepted.max(Some(tag));
        self.unsteady = self.unsteady.saturating_sub(1);
        if self.last_refused < Some(tag) {
            self.is_accepting = true;
            self.streak = 0;
        }
        // Skipped messages may pass now too, and must go first.
        self.is_spent |= self.has_skipped;
        if self.suspects.remove(&event).is_some() {
            if self.recovered_in.replace(self.round) != Some(self.round) {
                // The server has recovered, so its earlier refusals prove nothing.
                self.suspects.retain(|_, it| it.tried_in == self.round || it.failure.is_explicit());
            }
            self.unsteady = STEADY_AFTER;
        }
        for (_, event) in self.waiting.extract_if(..tag, |_, _| true) {
            if let Some(suspect) = self.suspects.get_mut(&event) {
                suspect.overtaken = suspect.overtaken.saturating_add(1);
            }
        }
    }

    /// The server has not taken a message. True if that proves the message bad.
    pub(crate) fn refused(&mut self, tag: u64, event: EventId, failure: Failure) -> bool {
        let (overtaken, strikes) =
            self.suspects.remove(&event).map_or((0, 0), |it| (it.overtaken, it.strikes));
        let mut suspect = Suspect {
            failure,
            tried_in: self.round,
            seen_in: self.round,
            sweep: self.sweep,
            overtaken,
            strikes,
        };
        let is_overtaken = self.last_accepted > Some(tag);
        if self.is_on_trial(&suspect) {
            suspect.strikes = strikes.saturating_add(1);
            if self.is_proven(&suspect) {
                return true;
            }
        } else if !is_overtaken {
            self.is_accepting = false;
            self.last_refused = self.last_refused.max(Some(tag));
            self.streak += 1;
            self.is_spent |= self.streak >= self.budget(failure);
        }
        if is_overtaken {
            suspect.overtaken = overtaken.saturating_add(1);
        } else {
            self.waiting.insert(tag, event);
        }
        if self.suspects.len() >= MOST_SUSPECTS {
            self.suspects.pop_last();
        }
        self.suspects.insert(event, suspect);
        false
    }

    /// A server under load takes and refuses messages by chance, so it must give much more evidence.
    const fn is_proven(&self, suspect: &Suspect) -> bool {
        if self.suggests_load(suspect.failure) {
            suspect.overtaken >= 3 && suspect.strikes >= 20
        } else {
            suspect.strikes >= if self.unsteady > 0 { 20 } else { 5 }
        }
    }

    /// Refusals in a row that end a round. Each one beyond the first lets a later message overtake, if the server recovers just then.
    const fn budget(&self, failure: Failure) -> u32 {
        match (self.fruitless, self.suggests_load(failure)) {
            (0..=2, true) => 1,
            (_, true) => 2,
            _ if matches!(failure, Failure::Disconnected | Failure::Unanswered) => 2,
            (0..=1, false) => 4,
            (2, false) => 16,
            (_, false) => 64,
        }
    }

    /// A message has left the queue without being accepted.
    pub(crate) fn forget(&mut self, event: EventId) {
        self.suspects.remove(&event);
    }

    /// The consumer has ended, and its tags with it.
    pub(crate) fn consumer_closed(&mut self) {
        self.waiting.clear();
        self.last_accepted = None;
        self.last_refused = None;
    }

    /// Ends a round, which may have seen the whole queue.
    pub(crate) fn end_round(&mut self, has_seen_all: bool) {
        if has_seen_all {
            // The others have expired, or were taken by another consumer.
            self.suspects.retain(|_, suspect| suspect.seen_in + 1 >= self.round);
            self.sweep += 1;
        }
        // Suspects on trial are retried without backoff, until more retries would prove no more.
        let has_trial = self.suspects.values().any(|it| self.is_on_trial(it) && it.strikes < 20);
        self.fruitless = if has_trial && !self.is_spent { 1 } else { self.fruitless.saturating_add(1) };
        self.round += 1;
        self.streak = 0;
        self.is_spent = false;
        self.has_skipped = false;
    }
}
