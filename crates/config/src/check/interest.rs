//! Warnings about `can_send = false` and `can_receive = false` that have no effect (INT-19).

use super::Directory;
use crate::diagnostic::Sink;
use crate::read::{Draft, InheritedOff};
use crate::source::Span;
use postroad_model::definition::{Noun, PolicyTarget};
use postroad_model::pattern::{Pattern, PatternSetting};
use postroad_model::refusal::Code;

const SETTINGS: [&str; 2] = ["can_send", "can_receive"];

/// The place of a `false` in the order of precedence.
#[derive(Clone, Copy)]
enum Layer<'a> {
    /// The policy with this name.
    Policy(&'a str),
    Rule(&'a Pattern),
    Defaults,
}

/// Checks each `false` of a file.
pub(super) fn check(draft: &Draft, directory: &Directory<'_>, sink: &Sink<'_>) {
    for InheritedOff { setting, channels, at } in &draft.inherited_offs {
        let pattern = channels.as_ref().map(|it| PatternSetting::SharedChannels.pattern(it));
        let layer = pattern.as_ref().map_or(Layer::Defaults, Layer::Rule);
        warn_if_overridden(directory, sink, layer, setting, *at);
    }
    for policy in draft.others.iter().filter(|it| it.value.written.noun == Noun::Policy) {
        let written = &policy.value.written;
        for setting in
            SETTINGS.into_iter().filter(|it| written.settings.get(*it).is_some_and(|value| *value == false))
        {
            warn_if_overridden(
                directory,
                sink,
                Layer::Policy(&written.name),
                setting,
                policy.places.of(setting),
            );
        }
    }
}

/// Warns of a `false` that applies to channels of the file, but is overridden for all of them. If it applies to none, a `true` with
/// the same or a wider pattern overrides it for the channels that are defined later.
fn warn_if_overridden(directory: &Directory<'_>, sink: &Sink<'_>, layer: Layer<'_>, setting: &str, at: Span) {
    let mut causes = Vec::new();
    for channel in directory.draft.channels.iter().map(|it| &it.channel) {
        let name = &channel.value.name;
        if !applies(directory, layer, name) {
            continue;
        }
        let own =
            channel.value.definition.written.settings.get(setting).filter(|_| channel.places.has(setting));
        causes.push(match own {
            Some(value) => (*value == true).then(|| format!("channel '{name}'")),
            None => inherited_true(directory, layer, setting, name),
        });
    }
    if causes.is_empty() {
        causes.push(wider_true(directory, layer, setting));
    }
    if let Some(causes) = causes.into_iter().collect::<Option<Vec<_>>>() {
        let message = format!(
            "'{setting}' = false has no effect on any channel of this file: {} sets it to true, which takes precedence",
            causes[0]
        );
        let advice =
            "remove one of the values. A channel's own value wins, then its policy, a rule, and [defaults]";
        sink.warn(Code::BadValue, at, message, advice);
    }
}

fn applies(directory: &Directory<'_>, layer: Layer<'_>, channel: &str) -> bool {
    match layer {
        Layer::Policy(name) => {
            directory.policies.matching(PolicyTarget::Channel, channel).iter().any(|it| it.name == name)
        }
        Layer::Rule(pattern) => pattern.matches(channel),
        Layer::Defaults => true,
    }
}

/// The rules that set `setting` to true.
fn true_rules<'d>(directory: &'d Directory<'_>, setting: &str) -> &'d [Pattern] {
    if setting == SETTINGS[0] { &directory.patterns.can_send } else { &directory.patterns.can_receive }
}

/// The policy or rule whose `true` a channel without a value of its own inherits.
fn inherited_true(
    directory: &Directory<'_>,
    layer: Layer<'_>,
    setting: &str,
    channel: &str,
) -> Option<String> {
    let policies = directory.policies.matching(PolicyTarget::Channel, channel);
    if let Some((policy, value)) = policies.iter().find_map(|it| Some((it, it.settings.values.get(setting)?)))
    {
        return (*value == true).then(|| format!("policy '{}'", policy.name));
    }
    if matches!(layer, Layer::Policy(_)) || directory.patterns.is_off_by_rule(setting, channel) {
        return None;
    }
    let rule = true_rules(directory, setting).iter().find(|it| it.matches(channel))?;
    Some(format!("the interest rule for '{}'", rule.as_str()))
}

/// A policy or rule of higher precedence that sets `true` for all channels, or for the very pattern of the `false`.
fn wider_true(directory: &Directory<'_>, layer: Layer<'_>, setting: &str) -> Option<String> {
    let pattern = match layer {
        Layer::Policy(_) => return None,
        Layer::Rule(pattern) => pattern.as_str(),
        Layer::Defaults => "#",
    };
    let mut policies = directory.draft.others.iter().map(|it| &it.value.written);
    let policy = policies.find(|it| {
        it.noun == Noun::Policy
            && it.settings.get(setting).is_some_and(|value| *value == true)
            && it.settings.get("channel").is_some_and(|channel| *channel == "#" || *channel == pattern)
    });
    let has_rule = matches!(layer, Layer::Defaults)
        && true_rules(directory, setting).iter().any(|it| it.as_str() == "#");
    policy
        .map(|it| format!("policy '{}'", it.name))
        .or_else(|| has_rule.then(|| "the interest rule for '#'".to_owned()))
}
