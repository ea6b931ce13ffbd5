//! Nobody sends or gets what the entries do not allow, and nobody is refused what they allow (AU-3, AU-8, AU-10), by an evaluator
//! that looks at every entry.

use super::Violation;
use postroad_model::definition::{AuthoritySettings, BASE_TOPIC, Right};
use std::collections::BTreeMap;

const RULE: &str = "rights";

/// The entries that count, by name.
pub type Entries = BTreeMap<String, AuthoritySettings>;

/// Topic objects with their topic strings.
pub const OBJECTS: [(&str, &str); 2] = [("OUTER", "t"), ("INNER", "t/a")];

/// Who somebody is.
#[derive(Clone, Copy, Debug)]
pub struct Person<'a> {
    /// The user.
    pub user: &'a str,
    /// The only group of the user.
    pub group: &'a str,
}

/// Whether entries allow somebody something on a topic; an empty one is the root.
#[must_use]
pub fn may(entries: &Entries, person: Person<'_>, right: Right, topic: &str) -> bool {
    let mut places: Vec<&str> = Vec::new();
    let mut levels: Vec<&str> = topic.split('/').collect();
    while !levels.is_empty() {
        let string = levels.join("/");
        places.extend(OBJECTS.iter().filter(|(_, at)| *at == string).map(|(name, _)| *name));
        levels.pop();
    }
    places.push(BASE_TOPIC);
    let is_meant = |who: &str| {
        who == "anyone" || who == format!("user:{}", person.user) || who == format!("group:{}", person.group)
    };
    for place in places {
        let here = entries.values().filter(|entry| entry.topic == place && is_meant(&entry.who));
        let says = |list: fn(&AuthoritySettings) -> &Vec<Right>| {
            here.clone().any(|entry| list(entry).contains(&right))
        };
        if says(|entry| &entry.deny) {
            return false;
        }
        if says(|entry| &entry.allow) {
            return true;
        }
    }
    false
}

/// Checks what came of something that somebody wanted to do.
///
/// # Errors
/// The broken promise.
pub fn check(
    entries: &Entries,
    person: Person<'_>,
    right: Right,
    topic: &str,
    done: bool,
) -> Result<(), Violation> {
    if may(entries, person, right, topic) == done {
        return Ok(());
    }
    let word = if done { "was allowed" } else { "was refused" };
    let text = format!("'{}' {word} to {} on '{topic}', against {entries:?}", person.user, right.as_str());
    Err(Violation::new(RULE, text))
}
