//! An explicit `can_send = false` or `can_receive = false`, as opposed to a setting that is left out (INT-19).
//!
//! Both are stored as `false`, which every release reads. The source of the value tells them apart.

use crate::state::State;
use crate::store::Store;
use postroad_model::definition::{PolicySettings, PolicyTarget};
use postroad_model::inherit::Inherits;
use postroad_model::settings::ChannelSettings;
use postroad_record::{Extra, MadeBy};
use std::sync::Arc;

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

    /// Whether it is off for a topic. An auto-created channel exists only while its topic has local subscribers, so a topic without
    /// a channel has the same value.
    pub(crate) fn is_off_for(self, state: &State, topic: &str) -> bool {
        match state.channels.get(topic).and_then(|key| state.store(*key)) {
            Some(channel) => self.is_off(state, channel),
            None => self.is_inherited_off(state, topic),
        }
    }

    /// Whether it is off for a name that no operator has defined. Its policy decides, then a rule, and `[defaults]`.
    fn is_inherited_off(self, state: &State, name: &str) -> bool {
        let is_off_otherwise = state.runtime.patterns.is_off_by_rule(self.setting(), name)
            || self.is_off_by_default(state, name);
        if !is_off_otherwise && state.interest_off_policies().is_empty() {
            return false;
        }
        let policies = state.policy_index().matching(PolicyTarget::Channel, name);
        let decisive = policies.iter().find(|it| self.is_set_in(&it.settings));
        decisive.map_or(is_off_otherwise, |it| self.is_off_in(&it.settings))
    }

    fn is_off_by_default(self, state: &State, name: &str) -> bool {
        state.settings.defaults.switched_off.iter().any(|it| it == self.setting())
            && !self.is_on_by_rule(state, name)
    }

    /// Whether it is off for a channel. The channel's own value decides, then its policy, a rule, and `[defaults]`.
    pub(crate) fn is_off(self, state: &State, store: &Store) -> bool {
        let Some(channel) = store.channel().filter(|_| !store.is_hidden) else { return false };
        if !matches!(store.made_by, MadeBy::Operator | MadeBy::Configuration) {
            return store.made_by == MadeBy::FirstUse && self.is_inherited_off(state, &store.name);
        }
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
        is_off_by_rule
            || self.is_own_off(&channel.settings)
            || is_off_by_policy()
            || self.is_off_by_default(state, &store.name)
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

/// Keeps a publication that enters `$topics` at this broker from the others, if `can_send` is off for its topic.
pub(crate) fn keep_local(state: &State, extra: &mut Arc<Extra>) {
    let is_off = |topic: &Arc<str>| Switch::Send.is_inherited_off(state, topic);
    if extra.interest_hops == 0 && !extra.is_local && extra.topic.as_ref().is_some_and(is_off) {
        Arc::make_mut(extra).is_local = true;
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
