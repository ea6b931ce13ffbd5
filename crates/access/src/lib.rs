//! Rights: authority entries allow users and groups to do something, or deny it.
//!
//! There is one rule for queues, topics and the broker itself (AU-3): *from the name upwards, the first place with an entry for
//! the user and the right decides. There `deny` goes before `allow`. No entry anywhere means no.* Members of the group `admin`
//! may do everything (AU-4).
//!
//! This crate knows no passwords, and nothing of queues and topics but their names.

mod grants;
pub mod groups;
mod policy;
#[cfg(test)]
mod tests;
mod visibility;

pub use grants::{Grants, ON_DESTINATIONS};
pub use policy::{Catalog, Content, Policy, Resource, way_of_topic};
pub use visibility::Visibility;

use postroad_model::definition::{AuthoritySettings, Right};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};

/// The group whose members may do everything.
pub const ADMIN: &str = "admin";

/// Ends the `topic` of an entry's copy that denies by topic string, and separates that string in the copy's name. No name contains it.
const BRANCH: char = '\u{1f}';

/// The topic string that the text of a place stands for. `string_of` gives that of a topic object.
pub fn string_at<'a>(name: &'a str, string_of: impl FnOnce(&'a str) -> Option<&'a str>) -> &'a str {
    name.strip_suffix(BRANCH).or_else(|| string_of(name)).unwrap_or(name)
}

/// A user with the groups that the user belongs to.
#[derive(Clone, Copy, Debug)]
pub struct Person<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The groups to which the user belongs.
    pub groups: &'a [String],
}

impl Person<'_> {
    /// Whether the person may do everything.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.groups.iter().any(|group| group == ADMIN)
    }

    /// Whether `user:NAME`, `group:NAME` or `anyone` means this person.
    #[must_use]
    pub fn is(&self, who: &str) -> bool {
        match who.split_once(':') {
            // A directory's users have their names in lower case, however an entry spells them.
            Some(("user", name)) if name.starts_with("ldap:") => {
                name == self.user || name.to_lowercase() == self.user
            }
            Some(("user", name)) => name == self.user,
            Some(("group", name)) => groups::is_member(self.groups, name),
            _ => who == "anyone",
        }
    }

    /// Whether a `deny` for `who` applies. For a directory user, it ignores case and includes indirect memberships.
    #[must_use]
    pub fn is_denied_as(&self, who: &str) -> bool {
        self.is(who)
            || (self.user.starts_with("ldap:")
                && who
                    .strip_prefix("group:")
                    .is_some_and(|name| groups::is_member_for_deny(self.groups, name)))
    }
}

/// Where an entry stands.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum On {
    /// A topic object or a channel, by its name; or all topics below `A.>`.
    Topic(String),
    /// One topic or channel by its topic string, without its subtopics (AU-29).
    Exact(String),
    /// The level below a topic object or a channel that has the name of the user (AU-15).
    Own(String),
    /// A queue `A`, all queues below `A.>`, or all queues `>`.
    Queue(String),
    /// The broker.
    Broker,
}

impl On {
    /// Where the entry with these settings stands.
    #[must_use]
    pub fn of(settings: &AuthoritySettings) -> Self {
        if let Some(topic) = settings.exact_topic() {
            return Self::Exact(topic.to_owned());
        }
        match (settings.topic.as_str(), settings.queue.as_str()) {
            ("", "") => Self::Broker,
            ("", queue) => Self::Queue(queue.to_owned()),
            (topic, _) if settings.own => Self::Own(topic.to_owned()),
            (topic, _) => Self::Topic(topic.to_owned()),
        }
    }
}

impl std::fmt::Display for On {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic '{}'", name.trim_end_matches(BRANCH)),
            Self::Exact(topic) => write!(f, "exactly the topic '{topic}'"),
            Self::Own(name) => {
                write!(f, "the user's personal subtree of topic '{}'", name.trim_end_matches(BRANCH))
            }
            Self::Queue(name) => write!(f, "queue '{name}'"),
            Self::Broker => f.write_str("the broker"),
        }
    }
}

/// All entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entries {
    by_place: BTreeMap<On, BTreeMap<String, AuthoritySettings>>,
    /// The place of each entry, by its name.
    places: BTreeMap<String, On>,
    /// The names of the entries that deny something.
    denials: BTreeSet<String>,
    /// The topic strings of [`Entries::set_branches`], each with the number of its entries.
    branches: BTreeMap<String, usize>,
}

/// Entries are written as a map from their names to their settings.
impl Serialize for Entries {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.by_place.values().flatten())
    }
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut entries = Self::default();
        // An entry sorts before its copies, so it does not remove them.
        for (name, settings) in BTreeMap::<String, AuthoritySettings>::deserialize(deserializer)? {
            entries.insert(&name, settings);
        }
        Ok(entries)
    }
}

/// The answer to whether a person has a right, with the entry that decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Whether the person may.
    pub allowed: bool,
    /// The entry that says so, and where it stands; `None`: the group `admin`, or no entry at all.
    pub entry: Option<(String, On)>,
}

impl Verdict {
    /// The denial by an entry, or by one of its copies.
    fn denied(name: &str, on: On) -> Self {
        let name = name.split_once(BRANCH).map_or(name, |(entry, _)| entry);
        Self { allowed: false, entry: Some((name.to_owned(), on)) }
    }
}

impl Entries {
    /// Adds an entry, or replaces the one of that name.
    pub fn insert(&mut self, name: &str, settings: AuthoritySettings) {
        self.remove(name);
        self.denials.extend((!settings.deny.is_empty()).then(|| name.to_owned()));
        if let Some(string) = settings.topic.strip_suffix(BRANCH) {
            *self.branches.entry(string.to_owned()).or_default() += 1;
        }
        self.places.insert(name.to_owned(), On::of(&settings));
        self.by_place.entry(On::of(&settings)).or_default().insert(name.to_owned(), settings);
    }

    /// Lets an entry also deny these topic strings with their subtopics, whether or not anything defines them (AU-7).
    pub fn set_branches(&mut self, name: &str, strings: Vec<String>) {
        self.remove_branches(name);
        let Some(entry) = self.places.get(name).and_then(|on| self.by_place.get(on)?.get(name)).cloned()
        else {
            return;
        };
        for string in strings {
            let copy =
                AuthoritySettings { topic: format!("{string}{BRANCH}"), allow: Vec::new(), ..entry.clone() };
            self.insert(&format!("{name}{BRANCH}{string}"), copy);
        }
    }

    fn remove_branches(&mut self, name: &str) {
        let prefix = format!("{name}{BRANCH}");
        let copies = self.places.range(prefix.clone()..).map(|(copy, _)| copy);
        for copy in copies.take_while(|copy| copy.starts_with(&prefix)).cloned().collect::<Vec<_>>() {
            self.remove(&copy);
        }
    }

    /// The entries that deny something for a topic object or a channel.
    #[must_use]
    pub fn denying(&self, name: &str) -> Vec<String> {
        let places = [On::Topic(name.to_owned()), On::Own(name.to_owned())];
        let entries = places.iter().filter_map(|on| self.by_place.get(on)).flatten();
        entries.filter(|(_, entry)| !entry.deny.is_empty()).map(|(name, _)| name.clone()).collect()
    }

    /// Removes an entry.
    pub fn remove(&mut self, name: &str) {
        self.remove_branches(name);
        self.denials.remove(name);
        let Some(on) = self.places.remove(name) else { return };
        let Some(entries) = self.by_place.get_mut(&on) else { return };
        if let Some(string) = entries.remove(name).as_ref().and_then(|it| it.topic.strip_suffix(BRANCH))
            && let Some(count @ 2..) = self.branches.remove(string)
        {
            self.branches.insert(string.to_owned(), count - 1);
        }
        if entries.is_empty() {
            self.by_place.remove(&on);
        }
    }

    /// The places among topics where an entry says something about a right.
    pub fn topics_with(&self, right: Right) -> impl Iterator<Item = &On> {
        let says =
            move |entry: &AuthoritySettings| entry.allow.contains(&right) || entry.deny.contains(&right);
        self.by_place.iter().filter_map(move |(on, entries)| match on {
            On::Topic(_) | On::Exact(_) | On::Own(_) => entries.values().any(says).then_some(on),
            On::Queue(_) | On::Broker => None,
        })
    }

    /// Whether an entry for the broker allows a right to anybody.
    #[must_use]
    pub fn allows_some(&self, right: Right) -> bool {
        let on_broker = self.by_place.get(&On::Broker).into_iter().flat_map(BTreeMap::values);
        on_broker.into_iter().any(|entry| entry.allow.contains(&right))
    }

    /// The entries for a person, each with its name and its place.
    pub fn of<'a>(
        &'a self,
        person: Person<'a>,
    ) -> impl Iterator<Item = (&'a On, &'a str, &'a AuthoritySettings)> {
        let all = self
            .by_place
            .iter()
            .flat_map(|(on, entries)| entries.iter().map(move |(name, entry)| (on, &**name, entry)));
        all.filter(move |(.., entry)| {
            if entry.deny.is_empty() { person.is(&entry.who) } else { person.is_denied_as(&entry.who) }
        })
    }

    /// Whether an entry stands at this place.
    #[must_use]
    pub fn has(&self, on: &On) -> bool {
        self.by_place.contains_key(on)
    }

    /// A topic that has the permissions of this one's subtree: itself, unless an entry is for exactly this topic.
    #[must_use]
    pub fn sample_of_subtree(&self, topic: &str) -> String {
        if self.has(&On::Exact(topic.to_owned())) { format!("{topic}/+") } else { topic.to_owned() }
    }

    /// Whether any entry denies anything.
    #[must_use]
    pub fn has_denials(&self) -> bool {
        !self.denials.is_empty()
    }

    /// Whether a person has a right, with `way` from the name upwards.
    pub fn may(&self, person: Person<'_>, right: Right, way: impl IntoIterator<Item = On>) -> Verdict {
        if person.is_admin() {
            return Verdict { allowed: true, entry: None };
        }
        for on in way {
            let here = self.by_place.get(&on).into_iter().flatten();
            let mut allows = None;
            for (name, entry) in here {
                if entry.deny.contains(&right) && person.is_denied_as(&entry.who) {
                    return Verdict::denied(name, on);
                }
                if entry.allow.contains(&right) && person.is(&entry.who) {
                    allows.get_or_insert(name);
                }
            }
            if let Some(name) = allows {
                return Verdict { allowed: true, entry: Some((name.clone(), on)) };
            }
        }
        Verdict { allowed: false, entry: None }
    }
}

/// The places that decide about a queue, from its name upwards: `A.B`, `A.B.>`, `A.>`, `>`, and the broker.
pub fn way_of_queue(name: &str) -> impl Iterator<Item = On> {
    let levels = std::iter::successors(Some(name), |name| name.rsplit_once('.').map(|(above, _)| above));
    std::iter::once(On::Queue(name.to_owned()))
        .chain(levels.map(|level| On::Queue(format!("{level}.>"))))
        .chain([On::Queue(">".to_owned()), On::Broker])
}
