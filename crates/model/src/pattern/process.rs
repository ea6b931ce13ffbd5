//! Patterns in process settings (WC-11).
//!
//! [`BrokerSettings`] keeps them as written, because it is part of the server's interface and cluster members exchange it. Matching
//! uses only [`BrokerPatterns`].

use super::{Pattern, Purpose, Syntax};
use crate::name::normalise_channel_name;
use crate::settings::{BrokerSettings, InterestRule, VirtualTopic};
use postroad_topics::has_wildcards;

/// A kind of process setting whose values are patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternSetting {
    /// `match` and `delete_match` in `[auto_create]`.
    Queues,
    /// `channels` in `[auto_create]`.
    CreatedChannels,
    /// `channels` in `[[zone]]` and in the rules of `[interest]`.
    SharedChannels,
    /// `retain_topics` in `[broker]`.
    RetainedTopics,
    /// `topic` in `[[virtual_topic]]`.
    VirtualTopics,
    /// `prefix` in `[[virtual_topic]]`.
    VirtualPrefix,
}

impl PatternSetting {
    /// The syntax in which the setting is usually written, and in which its errors give advice.
    #[must_use]
    pub const fn usual_syntax(self) -> Syntax {
        match self {
            Self::CreatedChannels | Self::SharedChannels => Syntax::Slashes,
            Self::Queues | Self::RetainedTopics | Self::VirtualTopics | Self::VirtualPrefix => Syntax::Dots,
        }
    }

    /// Whether a text is well-formed in the usual syntax.
    #[must_use]
    pub fn accepts(self, text: &str) -> bool {
        self.accepts_in(self.usual_syntax(), text)
    }

    fn accepts_in(self, syntax: Syntax, text: &str) -> bool {
        let is_single = |level: &str| !level.is_empty() && !level.contains(',');
        match self {
            Self::Queues | Self::CreatedChannels | Self::RetainedTopics => {
                syntax.accepts(text, |level| !level.is_empty())
            }
            Self::SharedChannels => true,
            // Levels after `>` are allowed and ignored, as in ActiveMQ.
            Self::VirtualTopics => text.split('.').all(|level| syntax.accepts(level, is_single)),
            // The topic's first level continues the prefix.
            Self::VirtualPrefix => syntax.accepts(&format!("{text}topic"), is_single),
        }
    }

    /// Reads a text in any spelling.
    ///
    /// # Errors
    /// Advice on the right spelling, if the text would not match what it seems to.
    pub fn parse(self, text: &str) -> Result<Pattern, String> {
        let is_of_queues = matches!(self, Self::Queues | Self::VirtualPrefix);
        let parsed = Pattern::parse(text, if is_of_queues { Purpose::Queues } else { Purpose::Topics })?;
        let is_same = if parsed.syntax == self.usual_syntax() {
            parsed.levels() == text
        } else {
            text == ">" || !has_wildcards(parsed.as_str())
        };
        if self.usual_syntax() == Syntax::Slashes && (text.is_empty() || normalise_channel_name(text) != text)
        {
            Err("a channel name is not empty, does not begin with /, and contains no // or \\".to_owned())
        } else if is_same && !self.accepts(text) {
            Err(self.usual_syntax().advice())
        } else if is_same {
            Ok(self.verbatim(text))
        } else if parsed.syntax == Syntax::Dots && !self.accepts_in(Syntax::Dots, parsed.levels()) {
            Err("write each wildcard as * between dots, and leave no level empty".to_owned())
        } else {
            Ok(parsed)
        }
    }

    /// Whether a text is valid, and has only wildcards of the usual syntax.
    #[must_use]
    pub fn is_usual(self, text: &str) -> bool {
        self.parse(text).is_ok_and(|pattern| pattern == self.verbatim(text))
    }

    /// The pattern in effect. A cluster's stored settings may have a text that a file may not: it is matched as it is written.
    #[must_use]
    pub fn pattern(self, text: &str) -> Pattern {
        self.parse(text).unwrap_or_else(|_| self.verbatim(text))
    }

    fn verbatim(self, text: &str) -> Pattern {
        Pattern::verbatim(text.to_owned(), self.usual_syntax())
    }
}

/// The parsed patterns of [`BrokerSettings`].
#[derive(Clone, Debug, Default)]
pub struct BrokerPatterns {
    /// Queues that clients may auto-create.
    pub auto_create_queues: Vec<Pattern>,
    /// Channels that clients may auto-create.
    pub auto_create_channels: Vec<Pattern>,
    /// Auto-created queues that are deleted when unused. Empty: all.
    pub delete_unused_queues: Vec<Pattern>,
    /// Topics on which each publication is retained.
    pub retain_topics: Vec<Pattern>,
    /// Channels for which an interest rule sets `can_send`.
    pub can_send: Vec<Pattern>,
    /// Channels for which an interest rule sets `can_receive`.
    pub can_receive: Vec<Pattern>,
    /// The values that interest rules give, most specific pattern first. Empty unless a rule switches a setting off.
    switches: Vec<RuleValue>,
    /// Channels for which an interest rule sets `keep_topic_mode`.
    pub keep_topic_mode: Vec<Pattern>,
    /// Channels that this broker's zone shares.
    pub zone_channels: Vec<Pattern>,
    /// The configured rules for virtual topics.
    pub virtual_topics: Vec<VirtualTopic>,
}

/// The value that one interest rule gives to `can_send` or `can_receive`.
#[derive(Clone, Debug)]
struct RuleValue {
    channels: Pattern,
    setting: &'static str,
    is_on: bool,
}

fn rule_values(rules: &[InterestRule]) -> Vec<RuleValue> {
    if rules.iter().all(|rule| rule.switched_off.is_empty()) {
        return Vec::new();
    }
    let mut values = Vec::new();
    for rule in rules {
        for (setting, is_on) in [("can_send", rule.can_send), ("can_receive", rule.can_receive)] {
            if is_on || rule.switched_off.iter().any(|it| it == setting) {
                let channels = PatternSetting::SharedChannels.pattern(&rule.channels);
                values.push(RuleValue { channels, setting, is_on });
            }
        }
    }
    values.sort_by_cached_key(|it| (crate::inherit::specificity(it.channels.as_str()), it.is_on));
    values
}

impl BrokerPatterns {
    /// Whether the most specific interest rule that sets `can_send` or `can_receive` for a channel switches it off. Of rules with
    /// equal patterns, false wins.
    #[must_use]
    pub fn is_off_by_rule(&self, setting: &str, channel: &str) -> bool {
        let decisive = self.switches.iter().find(|it| it.setting == setting && it.channels.matches(channel));
        decisive.is_some_and(|it| !it.is_on)
    }

    /// Parses the patterns of these settings.
    #[must_use]
    pub fn new(settings: &BrokerSettings) -> Self {
        let list = |setting: PatternSetting, texts: &[String]| {
            texts.iter().map(|text| setting.pattern(text)).collect()
        };
        let interest = |is_set: fn(&&InterestRule) -> bool| {
            let rules = settings.interest_rules.iter().filter(is_set);
            rules.map(|rule| PatternSetting::SharedChannels.pattern(&rule.channels)).collect()
        };
        Self {
            auto_create_queues: list(PatternSetting::Queues, &settings.auto_create_queues),
            auto_create_channels: list(PatternSetting::CreatedChannels, &settings.auto_create_channels),
            delete_unused_queues: list(PatternSetting::Queues, &settings.delete_unused_queues),
            retain_topics: list(PatternSetting::RetainedTopics, &settings.retain_topics),
            can_send: interest(|rule| rule.can_send),
            can_receive: interest(|rule| rule.can_receive),
            switches: rule_values(&settings.interest_rules),
            keep_topic_mode: interest(|rule| rule.keep_topic_mode),
            zone_channels: list(
                PatternSetting::SharedChannels,
                settings.zone.as_ref().map_or(&[], |zone| &zone.channels),
            ),
            virtual_topics: settings.virtual_topics.iter().map(VirtualTopic::new).collect(),
        }
    }
}
