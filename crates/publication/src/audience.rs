//! The subscribers that are owed a publication. Its origin decides that once, so a later change can't alter a backlog.

/// A point in hybrid logical time: milliseconds of the wall clock, but always after the times that its broker has seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub u64);

impl Time {
    /// The time of a change at a broker that has seen this time, and whose clock shows `wall_ms`.
    #[must_use]
    pub fn next(self, wall_ms: u64) -> Self {
        Self(wall_ms.max(self.0.saturating_add(1)))
    }
}

/// The life of a durable filter, or a time during which a channel takes publications.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Interval {
    /// The time at which it began.
    pub from: Time,
    /// The time at which it ended.
    pub until: Option<Time>,
}

/// The facts of a publication that decide who is owed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Audience {
    /// The latest beginning or end of an interval that the origin knew.
    pub known: Time,
    /// Whether a join or interest carried the topic's channel to the origin's peers.
    pub is_routed: bool,
}

impl Audience {
    /// Whether a matching filter is owed the publication.
    #[must_use]
    pub fn includes(self, filter: Interval) -> bool {
        filter.from <= self.known && filter.until.is_none_or(|until| self.known < until)
    }

    /// Whether the topic's channel is owed it, at a peer of the origin or further away.
    #[must_use]
    pub fn includes_channel(self, open: Interval, is_at_peer: bool) -> bool {
        self.includes(open) && !(self.is_routed && is_at_peer)
    }
}
