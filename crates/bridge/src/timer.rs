//! Delays for an adapter that learns the time only with input and deadlines.

/// A delay. It begins when it is first looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// So many milliseconds long, and not begun.
    After(u64),
    /// It ends at this monotonic time.
    At(u64),
}

impl Timer {
    /// Whether it has ended. This begins it, if it has not begun.
    pub(crate) fn is_over(&mut self, now: u64) -> bool {
        if let Self::After(delay) = *self {
            *self = Self::At(now.saturating_add(delay));
        }
        self.deadline() <= now
    }

    /// When it is to be looked at.
    pub(crate) const fn deadline(self) -> u64 {
        match self {
            Self::After(_) => 0,
            Self::At(time) => time,
        }
    }
}

/// Spaces the messages of a rule evenly, so that no second has more than its `rate`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pacer {
    /// Microseconds between two messages; 0 for no limit.
    interval: u64,
    /// The monotonic time of the next message, in microseconds.
    next: u64,
}

impl Pacer {
    /// Microseconds by which a late timer may catch up. The interval allows for that burst.
    const SLACK: u64 = 10_000;

    pub(crate) fn new(rate: Option<u32>) -> Self {
        let interval = rate.map_or(0, |rate| (1_000_000 + 4 * Self::SLACK) / u64::from(rate.max(1)));
        Self { interval, next: 0 }
    }

    /// The time at which the next message may go, unless it may go now.
    pub(crate) fn waits_until(self, now: u64) -> Option<u64> {
        Some(self.next.div_ceil(1_000)).filter(|next| *next > now)
    }

    /// Counts a message.
    pub(crate) fn count(&mut self, now: u64) {
        self.next = self.next.max((now * 1_000).saturating_sub(Self::SLACK)) + self.interval;
    }
}
