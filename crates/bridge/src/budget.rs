//! The budget of a rule's retries, so that a message that never crosses can't use up a metered line.

/// Failed retries that cause no pause: so many, and any further ones within so many bytes.
const FREE_RETRIES: u32 = 3;
const FREE_BYTES: u64 = 1 << 20;
/// The first pause in milliseconds. Each further one is twice as long.
const FIRST_PAUSE_MS: u64 = 5_000;
/// The longest pause in milliseconds for each byte of the message. At 10 bytes a second, retries cost less than 1 MB a day.
const MS_PER_BYTE: u64 = 100;

/// The cost of failed retries since the server last confirmed a message. It outlasts connections.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RetryBudget {
    retries: u32,
    bytes: u64,
    pauses: u32,
    /// The end of the latest pause, in monotonic milliseconds.
    until: u64,
    /// The pause also holds for messages that were never sent.
    stops_rule: bool,
}

/// A transfer that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// The first one of its message.
    First,
    /// A retry of a suspect, which later messages may overtake.
    Suspect,
    /// A retry after a lost connection. Its message must stay first.
    Interrupted,
}

impl RetryBudget {
    /// Counts a failed transfer, and begins a pause if the budget is spent.
    pub(crate) fn charge(&mut self, attempt: Attempt, bytes: usize, now: u64) {
        let bytes = bytes as u64;
        if attempt != Attempt::First {
            self.retries = self.retries.saturating_add(1);
            self.bytes = self.bytes.saturating_add(bytes);
        }
        if self.retries < FREE_RETRIES || self.bytes <= FREE_BYTES {
            return;
        }
        if self.pause_end(now).is_none() {
            let pause = (FIRST_PAUSE_MS << self.pauses.min(32)).min(bytes.saturating_mul(MS_PER_BYTE));
            (self.until, self.stops_rule) = (now.saturating_add(pause), false);
            self.pauses = self.pauses.saturating_add(1);
        }
        self.stops_rule |= attempt != Attempt::Suspect;
    }

    /// The time until which no suspect is retried.
    pub(crate) fn pause_end(&self, now: u64) -> Option<u64> {
        Some(self.until).filter(|until| *until > now)
    }

    /// The time until which the rule sends nothing.
    pub(crate) fn stop_end(&self, now: u64) -> Option<u64> {
        self.pause_end(now).filter(|_| self.stops_rule)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    /// The bytes that are sent on each of three days, if the server refuses a message once a second.
    fn daily_cost(size: usize) -> [usize; 3] {
        let (mut budget, mut now, mut days) = (RetryBudget::default(), 0, [0; 3]);
        while let Some(day) = days.get_mut(usize::try_from(now / DAY_MS).unwrap()) {
            *day += size;
            budget.charge(Attempt::Suspect, size, now);
            now = budget.pause_end(now).unwrap_or(now).max(now + 1_000);
        }
        days
    }

    #[test]
    fn a_refused_message_costs_about_a_megabyte_a_day() {
        for size in [100, 10_000, 400_000, 50_000_000] {
            let [first, _, third] = daily_cost(size);
            assert!(first <= 2_000_000 + 20 * size && third <= 900_000 + size, "{size}: {first}, {third}");
        }
    }

    #[test]
    fn a_later_message_may_pass_a_paused_suspect_until_it_fails_too() {
        let mut budget = RetryBudget::default();
        (0..100).for_each(|_| budget.charge(Attempt::First, 1 << 20, 0));
        assert_eq!(budget.pause_end(0), None);
        (0..FREE_RETRIES).for_each(|_| budget.charge(Attempt::Suspect, 1 << 20, 0));
        assert_eq!((budget.pause_end(0), budget.stop_end(0)), (Some(FIRST_PAUSE_MS), None));
        budget.charge(Attempt::First, 10, 1);
        assert_eq!((budget.stop_end(1), budget.stop_end(FIRST_PAUSE_MS)), (Some(FIRST_PAUSE_MS), None));
    }
}
