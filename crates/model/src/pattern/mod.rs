//! Destination patterns in definitions (WC-10) and in process settings (WC-11).
//!
//! Users write levels between slashes (`news/+/eu`, `news/#`) or between dots (`order.*.eu`, `order.>`, `order.#`). A [`Pattern`] is
//! the one stored form of these spellings. Text is converted when it enters the broker. A stored definition is never interpreted
//! anew, so an upgrade changes no match.

mod bulk;
mod process;
mod syntax;

pub use bulk::BulkPattern;
pub use process::{BrokerPatterns, PatternSetting};
pub use syntax::Syntax;

use crate::definition::{BASE_TOPIC, Definition, Noun};
use crate::fields::{Fault, Members};
use crate::name::shorten;
use postroad_topics::{ANY, DOTTED, ONE, has_wildcards};
use serde_json::Value;

/// The use of a pattern, which limits its wildcards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Queues. Their levels are between dots.
    Queues,
    /// The topics of a subscription.
    Subscription,
    /// The topics of a link filter or a policy. The wildcard for any number of levels comes last.
    Topics,
    /// The topics of an ACL entry: a topic with all below it.
    Permission,
    /// The topics of an MQTT bridge. The remote server gets the filter, too.
    Mqtt,
}

/// A name or pattern in its stored form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    stored: String,
    syntax: Syntax,
    /// The length of the prefix before the first level.
    start: usize,
}

impl Pattern {
    /// A text in a fixed syntax. The wildcards of the other one are ordinary characters.
    const fn verbatim(stored: String, syntax: Syntax) -> Self {
        Self { stored, syntax, start: 0 }
    }

    fn of_topics(stored: String) -> Self {
        let (syntax, levels) = Syntax::of_topics(&stored);
        Self { start: stored.len() - levels.len(), stored, syntax }
    }

    /// Reads any spelling.
    ///
    /// # Errors
    /// Advice on the right spelling, if the text would not match what it seems to.
    pub fn parse(text: &str, purpose: Purpose) -> Result<Self, String> {
        if let Some((_, name)) =
            text.split_once("://").filter(|(kind, _)| ["queue", "topic", "channel"].contains(kind))
        {
            return Err(format!("use '{}', without the prefix", shorten(name)));
        }
        if purpose == Purpose::Queues {
            return dotted(text, purpose).map(|stored| Self::verbatim(stored, Syntax::Dots));
        }
        let filter = match text.strip_prefix(DOTTED) {
            None if text == ">" => ANY.to_owned(),
            None if has_wildcards(text) || !text.split('.').any(is_wildcard) => slashed(text, purpose)?,
            levels => format!("{DOTTED}{}", dotted(levels.unwrap_or(text), purpose)?),
        };
        match purpose {
            Purpose::Permission => branch(&filter).map(|stored| Self::verbatim(stored, Syntax::Dots)),
            Purpose::Mqtt if filter.starts_with(DOTTED) => Err(format!(
                "MQTT separates levels with slashes: use '{}'",
                with_slashes(&filter[DOTTED.len()..])
            )),
            _ => Ok(Self::of_topics(filter)),
        }
    }

    /// The stored form.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.stored
    }

    /// The stored form without the prefix of dotted topics.
    #[must_use]
    pub fn levels(&self) -> &str {
        &self.stored[self.start..]
    }

    /// Whether a name matches. A topic that begins with `$` matches no leading wildcard.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        let is_reserved = self.start > 0 && name.starts_with('$') && !self.levels().starts_with('$');
        !is_reserved && self.syntax.matches(self.levels(), name)
    }

    /// The right spelling of a stored text that does not match what it seems to.
    #[must_use]
    pub fn advice_for(stored: &str, purpose: Purpose) -> Option<String> {
        match Self::parse(stored, purpose) {
            Ok(pattern) if pattern.stored == stored => None,
            Ok(pattern) => Some(format!("write '{}'", shorten(&pattern.stored))),
            Err(advice) => Some(advice),
        }
    }
}

fn is_wildcard(level: &str) -> bool {
    matches!(level, "*" | ">" | ONE | ANY)
}

fn with_slashes(text: &str) -> String {
    let levels = text.split(['.', '/']).map(|level| match level {
        "*" => ONE,
        ">" => ANY,
        level => level,
    });
    shorten(&levels.collect::<Vec<_>>().join("/"))
}

/// A topic, or a filter with levels between slashes.
fn slashed(text: &str, purpose: Purpose) -> Result<String, String> {
    let levels = text.split('/');
    if levels.clone().any(|level| matches!(level, "*" | ">")) {
        Err(format!(
            "slash-separated topics use the wildcards + and #: use '{}'",
            text.replace('*', ONE).replace('>', ANY)
        ))
    } else if levels.clone().any(|level| level.len() > 1 && level.contains(['+', '#', '*'])) {
        Err("a wildcard must be a whole level, as in 'news/+/eu' or 'order.*.eu'".to_owned())
    } else if purpose != Purpose::Subscription && !Syntax::Slashes.accepts(text, |_| true) {
        Err("use # only as the last level, and + for each level before it".to_owned())
    } else {
        Ok(text.to_owned())
    }
}

/// Levels between dots, with `*` and `>` as their wildcards.
fn dotted(text: &str, purpose: Purpose) -> Result<String, String> {
    // The name of a queue may have + and #.
    let signs: &[char] = if purpose == Purpose::Queues { &['*', '>'] } else { &['*', '>', '+', '#'] };
    let (mut levels, mut stored) = (text.split('.').peekable(), Vec::new());
    while let Some(level) = levels.next() {
        stored.push(match level {
            ">" | ANY if levels.peek().is_some() => {
                return Err(format!("use {level} only as the last level, and * for each level before it"));
            }
            ">" | ANY => ">",
            "*" | ONE => "*",
            _ if level.contains(signs) || level.split('/').any(is_wildcard) => {
                return Err("a wildcard must be a whole level between dots, as in 'order.*.eu'".to_owned());
            }
            _ => level,
        });
    }
    Ok(stored.join("."))
}

/// The form in which an ACL entry names the topics of a filter.
fn branch(filter: &str) -> Result<String, String> {
    let is_plain = |stem: &&str| !stem.split(['.', '/']).any(is_wildcard);
    let dotted = filter.strip_prefix(DOTTED);
    if !has_wildcards(filter) {
        Ok(filter.to_owned())
    } else if filter == ANY || dotted == Some(">") {
        // That entry also covers the topics which begin with $, and `#` does not.
        Err(format!("use '{BASE_TOPIC}' for all topics"))
    } else if let Some(stem) = dotted.and_then(|it| it.strip_suffix(".>")).filter(is_plain) {
        Ok(format!("{stem}.>"))
    } else if let Some(stem) = filter.strip_suffix("/#").filter(is_plain).map(shorten) {
        Err(format!(
            "use '{stem}', and define a topic object or channel with that name: its ACL entry also covers subtopics"
        ))
    } else {
        Err("an ACL entry covers a whole subtree: specify a topic object, a channel, or a pattern such as 'PRICE.>'"
            .to_owned())
    }
}

/// A pattern among the settings of a definition.
struct Slot<'a> {
    /// The setting, with dots into lists.
    path: String,
    purpose: Purpose,
    text: &'a mut String,
    /// Bytes of the text before the pattern.
    start: usize,
}

/// Finds the patterns among the settings of a definition, as they are written or held.
fn slots(noun: Noun, settings: &mut Members) -> Vec<Slot<'_>> {
    const TOPIC_ADDRESS: &str = "topic://";
    let mut found = Vec::new();
    for (name, value) in settings {
        let (purpose, member) = match (noun, name.as_str()) {
            (Noun::Subscription, "topic") => (Purpose::Subscription, ""),
            (Noun::Authority, "topic") => (Purpose::Permission, ""),
            (Noun::Authority | Noun::Policy, "queue") => (Purpose::Queues, ""),
            (Noun::Policy, "topic" | "channel") => (Purpose::Topics, ""),
            (Noun::Link, "include" | "exclude" | "static") => (Purpose::Topics, "match"),
            (Noun::Bridge, "topics") => (Purpose::Mqtt, "filter"),
            (Noun::Bridge, "send") => (Purpose::Subscription, "from"),
            _ => continue,
        };
        let items = match value {
            Value::String(text) if member.is_empty() => {
                found.push(Slot { path: name.clone(), purpose, text, start: 0 });
                continue;
            }
            Value::Array(items) => items,
            _ => continue,
        };
        for (at, item) in items.iter_mut().enumerate() {
            let purpose =
                if noun == Noun::Link && item["kind"] == "queue" { Purpose::Queues } else { purpose };
            let Some(Value::String(text)) = item.get_mut(member) else { continue };
            let start = if member == "from" { TOPIC_ADDRESS.len() } else { 0 };
            if start == 0 || text.starts_with(TOPIC_ADDRESS) {
                found.push(Slot { path: format!("{name}.{at}.{member}"), purpose, text, start });
            }
        }
    }
    found
}

impl Slot<'_> {
    fn pattern(&self) -> &str {
        &self.text[self.start..]
    }

    fn fault(&self, advice: String) -> Fault {
        let why = format!("has the pattern '{}', which has no effect as written", shorten(self.pattern()));
        Fault::new(&self.path, why, advice)
    }
}

/// Converts the patterns among new settings to their stored form, and returns the faults of those that have none.
pub fn convert(noun: Noun, settings: &mut Members) -> Vec<Fault> {
    // Policies report their own faults.
    let is_policy = noun == Noun::Policy;
    let mut faults = Vec::new();

    for slot in slots(noun, settings) {
        match Pattern::parse(slot.pattern(), slot.purpose) {
            Ok(pattern) => slot.text.replace_range(slot.start.., pattern.as_str()),
            Err(advice) if !is_policy => faults.push(slot.fault(advice)),
            Err(_) => {}
        }
    }
    faults
}

/// The patterns among stored settings that do not match what they seem to.
#[must_use]
pub fn doubts(noun: Noun, mut settings: Members) -> Vec<Fault> {
    let doubt = |slot: Slot<'_>| Some(slot.fault(Pattern::advice_for(slot.pattern(), slot.purpose)?));
    slots(noun, &mut settings).into_iter().filter_map(doubt).collect()
}

/// The same for a definition, as sentences.
#[must_use]
pub fn warnings(definition: &Definition) -> Vec<String> {
    let noun = definition.noun();
    let Some(Value::Object(settings)) = crate::fields::held(definition).remove(noun.as_str()) else {
        return Vec::new();
    };
    let sentence = |Fault { path, why, advice, .. }: Fault| {
        format!("'{}' {why}: {advice}", path.split('.').next().unwrap_or_default())
    };
    doubts(noun, settings).into_iter().map(sentence).collect()
}

/// A stored definition with its patterns in the form that [`convert`] gives them, if that is another one.
#[must_use]
pub fn converted(definition: &Definition) -> Option<Definition> {
    let (noun, mut held) = (definition.noun(), crate::fields::held(definition));
    // A pattern with a fault stays as it is.
    convert(noun, held.get_mut(noun.as_str())?.as_object_mut()?);
    serde_json::from_value(Value::Object(held)).ok().filter(|it| it != definition)
}

#[cfg(test)]
mod tests {
    use super::Purpose::{Mqtt, Permission, Queues, Subscription, Topics};
    use super::*;
    use serde_json::json;

    #[test]
    fn each_spelling_has_one_stored_form() {
        for (purpose, written, stored) in [
            (Subscription, "order.#", "+/$dots/order.>"),
            (Subscription, "order.>", "+/$dots/order.>"),
            (Subscription, "order.+.eu", "+/$dots/order.*.eu"),
            (Subscription, "*", "+/$dots/*"),
            (Subscription, ">", "#"),
            (Subscription, "a/#/b", "a/#/b"),
            (Subscription, "v1.0/+", "v1.0/+"),
            (Topics, "+/$dots/A.#", "+/$dots/A.>"),
            (Topics, "A.B", "A.B"),
            (Queues, "A.#", "A.>"),
            (Queues, "C++", "C++"),
            (Subscription, "a>b", "a>b"),
            (Permission, "PRICE.#", "PRICE.>"),
            (Permission, "", ""),
            (Mqtt, "a/+/#", "a/+/#"),
        ] {
            assert_eq!(Pattern::parse(written, purpose).unwrap().as_str(), stored, "{written}");
            assert_eq!(Pattern::advice_for(stored, purpose), None, "{stored}");
        }
    }

    #[test]
    fn a_pattern_without_a_stored_form_is_refused_with_the_right_spelling() {
        for (purpose, written, advice) in [
            (Subscription, "a/*", "'a/+'"),
            (Subscription, "order.#.eu", "only as the last level"),
            (Subscription, "ORD*", "whole level"),
            (Subscription, "topic://a", "'a'"),
            (Topics, "a/#/b", "only as the last level"),
            (Queues, "a/+", "between dots"),
            (Permission, "news/#", "'news'"),
            (Permission, "#", BASE_TOPIC),
            (Permission, "a.*.b", "whole subtree"),
            (Mqtt, "a.*.>", "'a/+/#'"),
        ] {
            assert!(Pattern::parse(written, purpose).unwrap_err().contains(advice), "{written}");
        }
    }

    #[test]
    fn new_settings_are_converted_and_stored_ones_are_doubted() {
        let link = |topics, queues| {
            let exclude = json!([{ "kind": "topic", "match": topics }, { "kind": "queue", "match": queues }]);
            Members::from_iter([("exclude".to_owned(), exclude)])
        };
        let mut settings = link("A.>", "B.#");
        assert_eq!(doubts(Noun::Link, settings.clone()).len(), 2);
        assert_eq!(convert(Noun::Link, &mut settings), []);
        assert_eq!(settings, link("+/$dots/A.>", "B.>"));
        assert_eq!(convert(Noun::Link, &mut link("A", "B*"))[0].path, "exclude.1.match");
    }
}
