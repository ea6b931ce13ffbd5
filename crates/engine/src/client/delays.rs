//! Keeps redelivery delays across restarts and failovers (AK-7).
//!
//! Queues and readers time a delay on the monotonic clock. A fact records it for the next start, and is removed when the delay ends,
//! whatever has become of the message.

use crate::scheduler::Task;
use crate::storage::Storage;
use crate::store::event_log::Hold;
use postroad_model::id::EventId;
use postroad_record::{Fact, Place, RedeliveryDelay};

/// Facts that one task removes at most.
const FORGOTTEN_PER_TASK: usize = 256;

/// The end of a recorded delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DelayEnd {
    /// Monotonic time in milliseconds.
    due: u64,
    place: Place,
    event: EventId,
    delay: RedeliveryDelay,
}

impl Storage {
    /// Records that a persistent message waits for `length` milliseconds from now, after so many counted attempts.
    pub(crate) fn record_delay(&mut self, place: Place, event: EventId, length: u64, attempts: u32) {
        if length == 0 {
            return;
        }
        let delay = RedeliveryDelay { since: self.state.now.wall, length, attempts };
        self.record_fact(Fact::Delayed { place, event, delay: Some(delay) });
        self.watch_delay(DelayEnd { due: self.state.now.mono.saturating_add(length), place, event, delay });
    }

    fn watch_delay(&mut self, end: DelayEnd) {
        self.work.delay_ends.insert(end);
        self.work.wake_by(end.due, Task::ForgetDelays);
    }

    /// Holds messages back for the rest of their recorded delays. Runs when the engine first learns the time, before any delivery.
    #[cold]
    pub(crate) fn resume_delays(&mut self) {
        let now = self.state.now;
        for ((place, event), delay) in self.state.facts.delays.clone() {
            let since = delay.since.saturating_add_signed(self.state.clock_steps.shift(delay.since));
            let left = delay.length.saturating_sub(now.wall.saturating_sub(since));
            let end = DelayEnd { due: now.mono.saturating_add(left), place, event, delay };
            if left > 0 {
                self.hold_back(end);
            }
            self.watch_delay(end);
        }
    }

    fn hold_back(&mut self, DelayEnd { due, place, event, delay }: DelayEnd) {
        match place {
            Place::Store(key) => {
                let queue = self.state.store(key).filter(|store| store.is_queue());
                let entry = queue.and_then(|queue| queue.log.get(event));
                if entry.is_some_and(|it| it.hold() == Hold::Ready && it.counted() == delay.attempts) {
                    self.make_ready(key, event, due - self.state.now.mono);
                }
            }
            Place::Object(key) => {
                let Some(reader) = self.state.objects.get(&key).map(|object| object.reader) else { return };
                let attempts = self.state.readers[reader].attempts.get_mut(&event);
                if let Some(attempts) = attempts.filter(|it| it.counted == delay.attempts) {
                    attempts.not_before = due;
                }
            }
        }
    }

    /// Removes the facts of delays that have ended. Returns whether more are due.
    pub(crate) fn forget_delays(&mut self) -> bool {
        for _ in 0..FORGOTTEN_PER_TASK {
            let Some(&DelayEnd { due, place, event, delay }) = self.work.delay_ends.first() else {
                return false;
            };
            if due > self.state.now.mono {
                self.work.wake_by(due, Task::ForgetDelays);
                return false;
            }
            self.work.delay_ends.pop_first();
            // The message may have failed again meanwhile.
            if self.state.facts.delays.get(&(place, event)) == Some(&delay) {
                self.record_fact(Fact::Delayed { place, event, delay: None });
            }
        }
        true
    }
}
