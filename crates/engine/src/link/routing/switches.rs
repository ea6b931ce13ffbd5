//! Which channels go to neighbours and come from them: by the channel's own switches, by rules for name patterns, and inside a zone.

use crate::state::State;
use crate::store::Store;
use postroad_model::name::topic_pattern_matches;
use postroad_model::settings::InterestRule;

impl State {
    /// Whether a channel's events go to all neighbours with subscribers.
    fn sends_to_all(&self, channel: &Store) -> bool {
        let own = channel.channel().is_some_and(|own| own.settings.can_send);
        own || self.has_rule(channel, |rule| rule.can_send)
    }

    /// Whether a channel's events go to a neighbour that has subscribers.
    pub(crate) fn sends_to(&self, channel: &Store, neighbour: &str) -> bool {
        self.sends_to_all(channel) || self.shares_zone(neighbour, &channel.name)
    }

    /// Whether any neighbour may send events to a channel with subscribers.
    pub(crate) fn receives_from_all(&self, channel: &Store) -> bool {
        let own = channel.channel().is_some_and(|own| own.settings.can_receive);
        own || self.has_rule(channel, |rule| rule.can_receive)
    }

    /// Whether neighbours have to do with a channel at all.
    pub(crate) fn is_switched_on(&self, channel: &Store) -> bool {
        self.sends_to_all(channel) || self.receives_from_all(channel) || self.is_in_zone(&channel.name)
    }

    /// Whether a channel is shared with the members of this broker's zone.
    pub(crate) fn is_in_zone(&self, channel: &str) -> bool {
        self.settings.zone.as_ref().is_some_and(|zone| zone.has_channel(channel))
    }

    /// Whether a neighbour is in this broker's zone, and the zone shares the channel.
    fn shares_zone(&self, neighbour: &str, channel: &str) -> bool {
        self.settings
            .zone
            .as_ref()
            .is_some_and(|zone| zone.has_member(neighbour) && zone.has_channel(channel))
    }

    fn has_rule(&self, channel: &Store, says: impl Fn(&InterestRule) -> bool) -> bool {
        let mut rules = self.settings.interest_rules.iter();
        rules.any(|rule| says(rule) && topic_pattern_matches(&rule.channels, &channel.name))
    }
}
