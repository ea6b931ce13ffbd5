//! Which destinations may cross a link, and how far.

use crate::name::queue_pattern_matches;
use crate::pattern::{Pattern, Purpose, Syntax};
use postroad_topics::{DOTTED, has_wildcards};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Patterns of one link at most (NET-E12).
pub const MAX_PATTERNS: usize = 256;

/// Prefix of the queue of a subscription of the network. An id follows, and behind the next `/` the subscription's filter.
pub const SUBSCRIPTION_QUEUE: &str = "$subscription/";

/// The filter of the subscription whose queue has this name. Such a queue crosses a link if all of these topics do.
#[must_use]
pub fn topics_of_queue(name: &str) -> Option<&str> {
    Some(name.strip_prefix(SUBSCRIPTION_QUEUE)?.split_once('/')?.1)
}

/// In a link's `exclude`, this topic pattern stands for each stream whose topic string the link does not forward (STR-18).
const PRIVATE_STREAMS: &str = "$private-streams";

/// Whether a name or a pattern is one of queues, or one of channels and topics.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum DestinationKind {
    /// Queues.
    #[default]
    Queue,
    /// Channels and topics.
    Topic,
}

/// A pattern with its kind; it matches nothing of the other kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DestinationPattern {
    /// Destination type: queue or topic.
    pub kind: DestinationKind,
    /// Destination pattern: orders.> for queues; news/# or PRICE.> for topics.
    #[schemars(extend("x-is" = "name"))]
    #[serde(rename = "match")]
    pub pattern: String,
}

impl DestinationPattern {
    /// A pattern of queues.
    #[must_use]
    pub fn queue(pattern: &str) -> Self {
        Self { kind: DestinationKind::Queue, pattern: pattern.to_owned() }
    }

    /// A pattern of channels and topics.
    #[must_use]
    pub fn topic(pattern: &str) -> Self {
        Self { kind: DestinationKind::Topic, pattern: pattern.to_owned() }
    }

    /// The pattern of `exclude` that stops all private streams, also those that are defined later.
    #[must_use]
    pub fn private_streams() -> Self {
        Self::topic(PRIVATE_STREAMS)
    }

    /// Applies [`covers`] or [`may_meet`] to two patterns. Queue patterns have the syntax of dotted topics.
    fn compare(&self, other: &Self, relation: fn(&str, &str) -> bool) -> bool {
        match (self.kind, other.kind) {
            (DestinationKind::Topic, DestinationKind::Topic) => relation(&self.pattern, &other.pattern),
            (DestinationKind::Queue, DestinationKind::Queue) => {
                relation(&format!("{DOTTED}{}", self.pattern), &format!("{DOTTED}{}", other.pattern))
            }
            _ => false,
        }
    }

    /// The correction for a pattern that is written in another syntax or resembles `$private-streams`, and so matches only a
    /// destination with this very name.
    #[must_use]
    pub fn misspelling(&self) -> Option<String> {
        if self.resembles_private_streams() {
            return Some(format!(
                "the pattern '{}' stops no stream: write the topic pattern '{PRIVATE_STREAMS}'",
                self.pattern
            ));
        }
        let purpose = if self.kind == DestinationKind::Queue { Purpose::Queues } else { Purpose::Topics };
        let advice = Pattern::advice_for(&self.pattern, purpose)?;
        Some(format!("the pattern '{}' is matched literally, not as a wildcard: {advice}", self.pattern))
    }

    /// Without the `$`, only the very words count: applications have topics such as `private/streams`.
    fn resembles_private_streams(&self) -> bool {
        let is_near = self.pattern.starts_with('$')
            && crate::suggest::nearest(&self.pattern, [PRIVATE_STREAMS]).is_some();
        *self != Self::private_streams() && (is_near || self.pattern == PRIVATE_STREAMS[1..])
    }

    /// Whether it matches. Wildcards match no name that begins with `$`: those are the broker's own.
    #[must_use]
    pub fn matches(&self, kind: DestinationKind, name: &str) -> bool {
        if kind != self.kind {
            return false;
        }
        if name.starts_with('$') {
            return name == self.pattern;
        }
        match kind {
            // A pattern may be written without the escapes of stored names (DIA-7).
            DestinationKind::Queue if name.contains('%') => {
                queue_pattern_matches(&self.pattern, name)
                    || queue_pattern_matches(&crate::dialect::queue_pattern(&self.pattern), name)
            }
            DestinationKind::Queue => queue_pattern_matches(&self.pattern, name),
            DestinationKind::Topic if self.pattern.starts_with(DOTTED) => {
                postroad_topics::matches(&self.pattern, name)
            }
            DestinationKind::Topic => Syntax::Slashes.matches(&self.pattern, name),
        }
    }
}

/// Whether messages of a destination cross a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crossing {
    /// Never.
    Never,
    /// While a broker behind the link wants them.
    OnDemand,
    /// Always, wanted or not.
    Always,
}

/// Limits on the messages that a link lets through. Other brokers know them too: they pass over links that would stop
/// a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct LinkLimits {
    /// A message crosses while it has passed fewer brokers than this; `None`: no limit.
    pub message_ttl: Option<u8>,
    /// The link is used for routes of at most so many hops in all; `None`: no limit.
    pub consumer_ttl: Option<u8>,
    /// These cross on demand; without any, all do.
    pub include: Vec<DestinationPattern>,
    /// These cross always.
    pub r#static: Vec<DestinationPattern>,
    /// These never cross, whatever the other lists say.
    pub exclude: Vec<DestinationPattern>,
}

impl LinkLimits {
    /// Whether messages of this destination cross. A topic of a stream counts by the stream's name and the rest.
    #[must_use]
    pub fn crossing(&self, kind: DestinationKind, name: &str) -> Crossing {
        if let Some(filter) = topics_of_queue(name).filter(|_| kind == DestinationKind::Queue) {
            return if self.lets_all_cross(filter) { Crossing::OnDemand } else { Crossing::Never };
        }
        if kind == DestinationKind::Topic && self.excludes_by_stream(name) {
            return Crossing::Never;
        }
        let name = if kind == DestinationKind::Topic { without_stream(name) } else { name };
        let matches = |list: &[DestinationPattern]| list.iter().any(|pattern| pattern.matches(kind, name));
        if matches(&self.exclude) {
            Crossing::Never
        } else if matches(&self.r#static) {
            Crossing::Always
        } else if matches(&self.include) || (self.include.is_empty() && !name.starts_with('$')) {
            Crossing::OnDemand
        } else {
            Crossing::Never
        }
    }

    /// Whether `exclude` has `$stream/NAME` for a topic of that stream, or `$plain/NAME` for a topic outside streams. Other patterns
    /// match both (STR-18). A filter is excluded if it may match such a topic.
    fn excludes_by_stream(&self, topic: &str) -> bool {
        let prefix = if topic.starts_with("$stream/") { "$stream/" } else { "$plain/" };
        let level = without_stream(topic).split('/').next().unwrap_or_default();
        let mut patterns =
            self.exclude.iter().filter(|it| it.kind == DestinationKind::Topic).map(|it| &it.pattern);
        if matches!(level, postroad_topics::ONE | postroad_topics::ANY) {
            return patterns.any(|it| it.starts_with("$stream/") || it.starts_with("$plain/"));
        }
        patterns.any(|it| it.strip_prefix(prefix) == Some(level))
    }

    /// The pattern that [`DestinationPattern::private_streams`] adds to `exclude` for a stream: if the link would forward it by its
    /// name, but forwards no plain topic at or below its topic string.
    #[must_use]
    pub fn exclusion_of_stream(&self, name: &str, topic_string: &str) -> Option<DestinationPattern> {
        let stream = format!("$stream/{}", postroad_topics::level_of(name));
        let crosses = |root: &str| !self.excludes_by_stream(root) && self.may_cross(&format!("{root}/#"));
        let is_excluded = self.exclude.contains(&DestinationPattern::private_streams())
            && crosses(&stream)
            && !crosses(topic_string);
        is_excluded.then(|| DestinationPattern::topic(&stream))
    }

    /// Whether any queue or topic may both leave over this link and pass the `inbound` rules of the other end. In doubt one may.
    #[must_use]
    pub fn may_send_through(&self, inbound: &Rules) -> bool {
        let everything = [DestinationPattern::queue(">"), DestinationPattern::topic("#")];
        let included = if self.include.is_empty() { &everything[..] } else { &self.include };
        included.iter().chain(&self.r#static).any(|sent| {
            let decides =
                |rule: &&Rule| rule.pattern.compare(sent, if rule.passes { may_meet } else { covers });
            !self.exclude.iter().any(|excluded| excluded.compare(sent, covers))
                && inbound.0.iter().find(decides).is_none_or(|rule| rule.passes)
        })
    }

    /// Whether all publications cross that a filter matches. In doubt they don't.
    fn lets_all_cross(&self, filter: &str) -> bool {
        if self.excludes_by_stream(filter) {
            return false;
        }
        let filter = without_stream(filter);
        let of_topics = |list: &'_ [DestinationPattern], fits: fn(&str, &str) -> bool| {
            list.iter().any(|entry| entry.kind == DestinationKind::Topic && fits(&entry.pattern, filter))
        };
        let is_wanted = (self.include.is_empty() && !filter.starts_with('$'))
            || of_topics(&self.include, covers)
            || of_topics(&self.r#static, covers);
        is_wanted && !of_topics(&self.exclude, may_meet)
    }

    /// Whether publications may cross that a subscriber's filter matches. In doubt they may: each is looked at by its own topic.
    #[must_use]
    pub fn may_cross(&self, filter: &str) -> bool {
        let filter = without_stream(filter);
        let of_topics = |list: &'_ [DestinationPattern], fits: fn(&str, &str) -> bool| {
            list.iter().any(|entry| entry.kind == DestinationKind::Topic && fits(&entry.pattern, filter))
        };
        let is_wanted = self.include.is_empty()
            || of_topics(&self.include, may_meet)
            || of_topics(&self.r#static, may_meet);
        is_wanted && !of_topics(&self.exclude, covers)
    }

    /// Whether every destination crosses on demand, so that nobody needs to look at the patterns.
    #[must_use]
    pub const fn admits_all(&self) -> bool {
        self.include.is_empty() && self.r#static.is_empty() && self.exclude.is_empty()
    }
}

/// A pattern, and whether the destinations pass that it matches.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rule {
    /// The destinations.
    pub pattern: DestinationPattern,
    /// Whether they pass.
    pub passes: bool,
}

/// Rules of which the first one that matches decides. A destination that none matches passes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rules(pub Vec<Rule>);

impl Rules {
    /// Whether messages of a queue pass.
    #[must_use]
    pub fn pass_queue(&self, name: &str) -> bool {
        let topics = topics_of_queue(name).map(without_stream);
        let decides = |Rule { pattern, passes }: &&Rule| match topics {
            None => pattern.matches(DestinationKind::Queue, name),
            Some(filter) => {
                let fits = if *passes { covers } else { may_meet };
                pattern.kind == DestinationKind::Topic && fits(&pattern.pattern, filter)
            }
        };
        self.0.iter().find(decides).is_none_or(|rule| rule.passes)
    }

    /// Whether some publications may pass that a subscriber's filter matches. In doubt they may.
    #[must_use]
    pub fn may_pass_topics(&self, filter: &str) -> bool {
        let filter = without_stream(filter);
        let decides = |Rule { pattern, passes }: &&Rule| {
            let fits = if *passes { may_meet } else { covers };
            pattern.kind == DestinationKind::Topic && fits(&pattern.pattern, filter)
        };
        self.0.iter().find(decides).is_none_or(|rule| rule.passes)
    }
}

impl From<&LinkLimits> for Rules {
    fn from(limits: &LinkLimits) -> Self {
        let rule = |pattern: &DestinationPattern, passes| Rule { pattern: pattern.clone(), passes };
        let mut rules: Vec<Rule> = limits.exclude.iter().map(|pattern| rule(pattern, false)).collect();
        if !limits.include.is_empty() {
            rules.extend(limits.r#static.iter().chain(&limits.include).map(|pattern| rule(pattern, true)));
            let rest = [DestinationPattern::queue(">"), DestinationPattern::topic("#")];
            rules.extend(rest.iter().map(|pattern| rule(pattern, false)));
        }
        Self(rules)
    }
}

/// The demand that one end of a link lets through. Other brokers know it too: demand behind a border that stops it is no demand.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Border {
    /// The destinations from which the neighbour has the right to receive.
    pub receive: Rules,
    /// Those to which it has the right to send.
    pub send: Rules,
    /// Those that `include` and `exclude` let in.
    pub filters: Rules,
}

impl LinkLimits {
    /// The same, with as many of the rules for queues as `include` and `exclude` can say. Brokers that know no [`Border`] read these.
    /// The result never stops a queue that both let pass.
    #[must_use]
    pub fn narrowed_by(&self, rules: &Rules) -> Self {
        let (mut narrowed, mut passing) = (self.clone(), Vec::<&DestinationPattern>::new());
        for Rule { pattern, passes } in
            rules.0.iter().filter(|rule| rule.pattern.kind == DestinationKind::Queue)
        {
            let has_exception =
                || passing.iter().any(|before| queue_pattern_matches(&pattern.pattern, &before.pattern));
            if *passes {
                passing.push(pattern);
            } else if !has_exception() {
                narrowed.exclude.push(pattern.clone());
            } else if pattern.pattern == ">" && self.include.is_empty() {
                narrowed
                    .include
                    .extend(passing.iter().copied().cloned().chain([DestinationPattern::topic("#")]));
            }
        }
        let patterns = narrowed.include.len() + narrowed.r#static.len() + narrowed.exclude.len();
        if patterns <= MAX_PATTERNS { narrowed } else { self.clone() }
    }
}

fn without_stream(topic: &str) -> &str {
    topic.strip_prefix("$stream/").unwrap_or(topic)
}

/// Two patterns in the syntax that both have; `None` if one has wildcards between dots, and the other between slashes.
fn alike<'a>(one: &'a str, other: &'a str) -> Option<(&'a str, &'a str, Syntax)> {
    if !one.starts_with(DOTTED) && !other.starts_with(DOTTED) {
        return Some((one, other, Syntax::Slashes));
    }
    let is_topic = |text: &str| !has_wildcards(text) && !text.contains(['*', '>']);
    let dotted = |text: &'a str| text.strip_prefix(DOTTED).or_else(|| is_topic(text).then_some(text));
    Some((dotted(one)?, dotted(other)?, Syntax::Dots))
}

/// Whether a pattern surely matches every topic that a filter matches.
pub(crate) fn covers(pattern: &str, filter: &str) -> bool {
    let Some((pattern, filter, syntax)) = alike(pattern, filter) else { return pattern == "#" };
    let (between, one, rest) = syntax.signs();
    let (mut levels, mut wanted) = (pattern.split(between).peekable(), filter.split(between));
    while let Some(level) = levels.next() {
        if level == rest {
            return levels.peek().is_none();
        }
        match wanted.next() {
            Some(wanted) if wanted != rest && (level == one || level == wanted) => {}
            _ => return false,
        }
    }
    wanted.next().is_none()
}

/// Whether a topic is possible that both match.
fn may_meet(pattern: &str, filter: &str) -> bool {
    let Some((pattern, filter, syntax)) = alike(pattern, filter) else { return true };
    let (between, one, rest) = syntax.signs();
    let (mut levels, mut wanted) = (pattern.split(between), filter.split(between));
    loop {
        match (levels.next(), wanted.next()) {
            (None, None) => return true,
            (level, wanted) if level == Some(rest) || wanted == Some(rest) => return true,
            (Some(level), Some(wanted)) if level == wanted || level == one || wanted == one => {}
            _ => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_pattern_without_escapes_matches_the_stored_name() {
        let pattern = DestinationPattern { kind: DestinationKind::Queue, pattern: "hr data.>".to_owned() };
        assert!(pattern.matches(DestinationKind::Queue, "hr%20data.x"));
        assert!(!pattern.matches(DestinationKind::Queue, "hr%20files.x"));
    }

    #[test]
    fn a_leading_wildcard_between_dots_matches_no_reserved_topic() {
        let pattern = DestinationPattern::topic("+/$dots/*.eu");
        assert_eq!(
            ["x.eu", "$x.eu"].map(|topic| pattern.matches(DestinationKind::Topic, topic)),
            [true, false]
        );
    }

    #[test]
    fn patterns_and_filters_may_have_dots() {
        let topics = |patterns: &[&str]| patterns.iter().map(|it| DestinationPattern::topic(it)).collect();
        let (include, exclude) = (topics(&["+/$dots/PRICE.>", "NEWS.EU"]), topics(&["+/$dots/PRICE.*.RAW"]));
        let limits = LinkLimits { include, exclude, ..LinkLimits::default() };
        let crosses = |topic| limits.crossing(DestinationKind::Topic, topic) != Crossing::Never;
        assert_eq!(["PRICE.IBM", "PRICE.IBM.RAW", "PRICES"].map(crosses), [true, false, false]);
        for filter in ["PRICE.IBM", "#", "+/$dots/NEWS.*", "+/$dots/*.IBM"] {
            assert!(limits.may_cross(filter), "{filter}");
        }
        for filter in ["WAGES", "PRICE.IBM.RAW", "+/$dots/WAGES.>", "+/$dots/PRICE.*.RAW"] {
            assert!(!limits.may_cross(filter), "{filter}");
        }
    }

    #[test]
    fn filters_decide_in_the_order_exclude_static_include() {
        let limits = LinkLimits {
            exclude: vec![
                DestinationPattern::queue("exclude.test.foo"),
                DestinationPattern::topic("exclude/#"),
            ],
            r#static: vec![DestinationPattern::queue("always.q")],
            include: vec![DestinationPattern::queue("inc.>"), DestinationPattern::topic("inc/+/x")],
            ..LinkLimits::default()
        };
        use DestinationKind::{Queue, Topic};
        for (kind, name, expected) in [
            (Queue, "exclude.test.foo", Crossing::Never),
            (Queue, "exclude.bar", Crossing::Never),
            (Queue, "always.q", Crossing::Always),
            (Queue, "inc.a.b", Crossing::OnDemand),
            (Topic, "inc/a/x", Crossing::OnDemand),
            (Topic, "inc/a/b/x", Crossing::Never),
            (Topic, "exclude/a", Crossing::Never),
        ] {
            assert_eq!(limits.crossing(kind, name), expected, "{name}");
        }
    }

    #[test]
    fn a_subscription_counts_for_what_it_may_match() {
        let topic = DestinationPattern::topic;
        let limits = LinkLimits {
            exclude: vec![topic("exclude/#"), topic("inc/+/secret")],
            include: vec![topic("inc/+/x"), topic("all/#")],
            ..LinkLimits::default()
        };
        for (filter, expected) in [
            ("#", true),
            ("inc/#", true),
            ("inc/a/+", true),
            ("+/b/x", true),
            ("inc/+", false),
            ("other/#", false),
            ("exclude/+/b", false),
            ("all", true),
            ("$stream/all/b", true),
            ("$stream/none/#", false),
        ] {
            assert_eq!(limits.may_cross(filter), expected, "{filter}");
        }
        let only_some = LinkLimits { exclude: vec![topic("a/+")], ..LinkLimits::default() };
        assert!(only_some.may_cross("a/#") && !only_some.may_cross("a/b") && !only_some.may_cross("a/+"));
        assert_eq!(only_some.crossing(DestinationKind::Topic, "$stream/a/b"), Crossing::Never);
    }

    #[test]
    fn exclusion_wins_and_no_wildcard_matches_what_the_broker_made() {
        let queue = DestinationKind::Queue;
        let both = DestinationPattern::queue("a");
        let limits =
            LinkLimits { exclude: vec![both.clone()], r#static: vec![both], ..LinkLimits::default() };
        assert_eq!(limits.crossing(queue, "a"), Crossing::Never);
        assert_eq!(LinkLimits::default().crossing(queue, "$tmp.1"), Crossing::Never);
        assert!(!DestinationPattern::queue(">").matches(queue, "$tmp.1"));
        assert!(DestinationPattern::queue("$tmp.1").matches(queue, "$tmp.1"));
    }
}
