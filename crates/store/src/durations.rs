//! The events of a store whose expiry stands for a duration, and the steps of the system clock since they arrived.
//!
//! Events that arrive between two steps form one run, so the memory does not depend on the backlog. An event with an absolute expiry
//! ends a run. Events outside of all runs follow the system clock, as do those from before the start.

use postroad_model::id::{EventId, WallMs};
use std::collections::VecDeque;

/// The most runs of one store. Only a backlog in which both kinds of expiry alternate has many.
const MOST_RUNS: usize = 4_096;

#[derive(Clone, Copy, Debug)]
struct Run {
    first: EventId,
    last: EventId,
    /// The sum of the clock's steps since, in milliseconds.
    shift: i64,
}

/// The runs of one store, in ascending order.
#[derive(Debug, Default)]
pub struct Durations {
    runs: VecDeque<Run>,
    /// The next event continues the last run.
    is_open: bool,
    /// Some run may have a shift.
    is_shifted: bool,
}

impl Durations {
    /// Notes the newest event, which expires after a duration. `oldest` is the store's first event.
    #[inline]
    pub fn note_duration(&mut self, event: EventId, oldest: impl FnOnce() -> EventId) {
        match self.runs.back_mut() {
            Some(run) if event <= run.last => {}
            Some(run) if self.is_open || (run.shift == 0 && run.last + 1 == event) => {
                run.last = event;
                self.is_open = true;
            }
            _ => {
                let oldest = oldest();
                while self.runs.pop_front_if(|run| run.last < oldest).is_some() {}
                self.is_shifted &= !self.runs.is_empty();
                self.is_open = self.runs.len() < MOST_RUNS;
                self.runs.extend(self.is_open.then_some(Run { first: event, last: event, shift: 0 }));
            }
        }
    }

    /// Notes that the newest event expires at an absolute time.
    #[inline]
    pub const fn note_absolute(&mut self) {
        self.is_open = false;
    }

    /// The system clock has stepped by so many milliseconds.
    pub fn follow_clock(&mut self, by: i64) {
        self.runs.iter_mut().for_each(|run| run.shift = run.shift.saturating_add(by));
        self.is_open = false;
        self.is_shifted = self.runs.iter().any(|run| run.shift != 0);
    }

    /// The time by the present clock at which an event expires, given the time that was computed at its arrival.
    #[inline]
    #[must_use]
    pub fn corrected(&self, event: EventId, leaves: WallMs) -> WallMs {
        if !self.is_shifted {
            return leaves;
        }
        let run = self.runs.get(self.runs.partition_point(|run| run.last < event));
        run.filter(|run| run.first <= event)
            .map_or(leaves, |run| leaves.saturating_add_signed(run.shift).max(1))
    }

    /// Whether no event was noted.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }
}
