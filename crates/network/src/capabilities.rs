//! The settings that a broker announces to the others.

/// A flag in a broker's [`Capabilities`]. Releases that don't know it pass it on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// The hub fills subscriptions whose home is unreachable, and asks its leaves to publish through it alone.
    StandIn,
    /// The broker has a topic object with `scope = "broker"`, so it may not relay every publication.
    LocalTopics,
    /// The broker has rules for virtual topics.
    VirtualTopics,
}

impl Feature {
    pub(crate) const ALL: [Self; 3] = [Self::StandIn, Self::LocalTopics, Self::VirtualTopics];

    const fn bit(self) -> u32 {
        1 << self as u32
    }
}

/// The value of [`Key::Capabilities`](crate::Key::Capabilities).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// The broker behaves as a release before 0.7. Links refuse it, but a relay of release 0.7 does not.
    pub(crate) is_outdated: bool,
    features: u32,
}

impl Capabilities {
    /// The capabilities of a broker with the features that `has` accepts.
    pub fn new(has: impl Fn(Feature) -> bool) -> Self {
        let features = Feature::ALL.into_iter().filter(|it| has(*it)).map(Feature::bit).sum();
        Self { is_outdated: false, features }
    }

    pub(crate) const fn has(self, feature: Feature) -> bool {
        self.features & feature.bit() != 0
    }

    pub(crate) const fn relays_all_topics(self) -> bool {
        !self.is_outdated && !self.has(Feature::LocalTopics)
    }
}
