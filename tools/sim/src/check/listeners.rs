//! Each subscription gets what is published on the topics that its filter matches, from when it began, once and in order, by a
//! matcher that tries everything (WC-1, WC-7, TT-8).

use super::Violation;
use std::collections::{BTreeMap, BTreeSet};

const RULE: &str = "listeners";

/// Whether a filter matches a topic.
#[must_use]
pub fn matches(filter: &str, topic: &str) -> bool {
    let (filter, topic): (Vec<&str>, Vec<&str>) = (filter.split('/').collect(), topic.split('/').collect());
    let is_own = topic.first().is_some_and(|level| level.starts_with('$'));
    !(is_own && matches!(filter.first(), Some(&("+" | "#")))) && levels_match(&filter, &topic)
}

fn levels_match(filter: &[&str], topic: &[&str]) -> bool {
    match filter.split_first() {
        None => topic.is_empty(),
        Some((&"#", behind)) => {
            (0..=topic.len()).any(|taken| levels_match(behind, topic.get(taken..).unwrap_or_default()))
        }
        Some((level, behind)) => topic.split_first().is_some_and(|(found, rest)| {
            matches!(level, _ if *level == "+" || level == found) && levels_match(behind, rest)
        }),
    }
}

/// What a subscription has had.
#[derive(Clone, Debug, Default)]
pub struct Heard {
    /// Messages that came.
    numbers: BTreeSet<u64>,
    /// The last one that came for the first time, by who published it and on which topic.
    latest: BTreeMap<(usize, String), u64>,
}

impl Heard {
    /// Checks a message that came, and notes it. `by` says who published it.
    ///
    /// # Errors
    /// The broken promise.
    pub fn hear(&mut self, filter: &str, topic: &str, number: u64, by: usize) -> Result<(), Violation> {
        if !matches(filter, topic) {
            let text = format!("message {number} on '{topic}' came to a subscription to '{filter}'");
            return Err(Violation::new(RULE, text));
        }
        if !self.numbers.insert(number) {
            return Ok(());
        }
        match self.latest.insert((by, topic.to_owned()), number) {
            Some(before) if number < before => {
                let text =
                    format!("message {number} on '{topic}' came to '{filter}' behind message {before}");
                Err(Violation::new(RULE, text))
            }
            _ => Ok(()),
        }
    }

    /// Checks that nothing is missing of what it was to get.
    ///
    /// # Errors
    /// The broken promise.
    pub fn check_all(&self, filter: &str, expected: impl IntoIterator<Item = u64>) -> Result<(), Violation> {
        match expected.into_iter().find(|number| !self.numbers.contains(number)) {
            None => Ok(()),
            Some(missing) => {
                let text = format!("message {missing} never came to a subscription to '{filter}'");
                Err(Violation::new(RULE, text))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_matcher_does_what_the_manual_says() {
        for (filter, topic, expected) in [
            ("a/+/b", "a//b", true),
            ("a/+/b", "a/b", false),
            ("a/#", "a", true),
            ("#/b", "a/x/b", true),
            ("a/#/b", "a/x", false),
            ("#", "$x", false),
        ] {
            assert_eq!(matches(filter, topic), expected, "{filter} {topic}");
        }
    }
}
