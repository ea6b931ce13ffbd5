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
