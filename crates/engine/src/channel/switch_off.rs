//! An explicit `can_send = false` or `can_receive = false`, as opposed to a setting that is left out (INT-19).
//!
//! Both are stored as `false`, which every release reads. The source of the value tells them apart.

use crate::state::State;
use crate::store::Store;
use postroad_model::definition::{PolicySettings, PolicyTarget};
use postroad_model::inherit::Inherits;
use postroad_model::settings::ChannelSettings;
use postroad_record::MadeBy;

/// One of a channel's two interest settings.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Switch {
    Send,
    Receive,
}

impl Switch {
    pub(crate) const BOTH: [Self; 2] = [Self::Send, Self::Receive];

    pub(crate) const fn setting(self) -> &'static str {
        match self {
            Self::Send => "can_send",
            Self::Receive => "can_receive",
        }
    }

    const fn is_on(self, settings: &ChannelSettings) -> bool {
        match self {
            Self::Send => settings.can_send,
            Self::Receive => settings.can_receive,
        }
    }

    /// Whether a channel itself sets it to false.
    pub(crate) fn is_own_off(self, settings: &ChannelSettings) -> bool {
        !self.is_on(settings) && settings.inheritance().is_some_and(|it| it.own.contains(self.setting()))
    }

    /// Whether a policy sets it.
    pub(crate) fn is_set_in(self, policy: &PolicySettings) -> bool {
        policy.values.contains_key(self.setting())
    }

    /// Whether a policy sets it to false.
    pub(crate) fn is_off_in(self, policy: &PolicySettings) -> bool {
        policy.values.get(self.setting()).is_some_and(|value| *value == false)
    }

    /// Whether it is off for a defined channel. The channel's own value decides, then its policy, a rule, and `[defaults]`.
    /// An auto-created channel exists only while its topic has local subscribers, so it must not change where publications go.
    pub(crate) fn is_off(self, state: &State, store: &Store) -> bool {
        let is_defined = matches!(store.made_by, MadeBy::Operator | MadeBy::Configuration);
        let Some(channel) = store.channel().filter(|_| is_defined) else { return false };
        let is_off_by_rule = state.runtime.patterns.is_off_by_rule(self.setting(), &store.name);
        if self.is_on(&channel.settings) {
            return is_off_by_rule && self.is_on_by_default(state, &store.name, &channel.settings);
        }
        let is_off_by_policy = || {
            let policies = state.interest_off_policies();
            !policies.is_empty()
                && policies
                    .matching(PolicyTarget::Channel, &store.name)
                    .iter()
                    .any(|it| self.is_off_in(&it.settings))
        };
        let is_off_by_default = || {
            state.settings.defaults.switched_off.iter().any(|it| it == self.setting())
                && !self.is_on_by_rule(state, &store.name)
        };
        is_off_by_rule || self.is_own_off(&channel.settings) || is_off_by_policy() || is_off_by_default()
    }

    /// Whether any rule sets it to true.
    pub(crate) fn is_on_by_rule(self, state: &State, channel: &str) -> bool {
        let patterns = match self {
            Self::Send => &state.runtime.patterns.can_send,
            Self::Receive => &state.runtime.patterns.can_receive,
        };
        patterns.iter().any(|it| it.matches(channel))
    }

    /// Whether the stored true comes from `[defaults]`.
    fn is_on_by_default(self, state: &State, name: &str, settings: &ChannelSettings) -> bool {
        let policies = || state.policy_index().matching(PolicyTarget::Channel, name);
        self.is_on(&state.settings.defaults.channel)
            && settings.inheritance().is_none_or(|it| !it.own.contains(self.setting()))
            && !policies().iter().any(|it| self.is_set_in(&it.settings))
    }
}

/// The names of a channel's settings that are neither on nor off.
pub(crate) fn settings_not_set(state: &State, store: &Store) -> Vec<String> {
    let Some(channel) = store.channel() else { return Vec::new() };
    let is_set = |it: Switch| {
        it.is_on(&channel.settings) || it.is_on_by_rule(state, &store.name) || it.is_off(state, store)
    };
    Switch::BOTH.into_iter().filter(|it| !is_set(*it)).map(|it| it.setting().to_owned()).collect()
}

/// The names of a channel's settings that are off.
pub(crate) fn settings_off(state: &State, channel: &Store) -> Vec<String> {
    Switch::BOTH
        .into_iter()
        .filter(|it| it.is_off(state, channel))
        .map(|it| it.setting().to_owned())
        .collect()
}
