//! A copy of one person's entries, which can be evaluated away from the broker's state: in the HTTP server, or at another broker.

use crate::{Catalog, Content, Entries, On, Person, Policy};
use postroad_model::definition::{AuthoritySettings, Right};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The permissions that apply to destinations.
pub const ON_DESTINATIONS: [Right; 5] =
    [Right::Send, Right::Receive, Right::Browse, Right::Manage, Right::View];

/// One person's groups and entries, and the topic objects and channels that those name.
///
/// Its JSON form crosses links with a management request (AU-27).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grants {
    user: String,
    groups: Vec<String>,
    entries: Entries,
    objects_by_string: BTreeMap<String, String>,
    strings_by_object: BTreeMap<String, String>,
    channels: BTreeSet<String>,
}

impl Grants {
    /// Copies the entries of a policy that mention one of these permissions.
    pub fn of(policy: &Policy<'_, impl Catalog>, rights: &[Right]) -> Self {
        let Person { user, groups } = policy.person;
        let mut copy = Self { user: user.to_owned(), groups: groups.to_vec(), ..Self::default() };
        // An entry removes its copies when it is inserted, and sorts before them.
        let by_name: BTreeMap<_, _> =
            policy.entries.of(policy.person).map(|(_, name, entry)| (name, entry)).collect();
        for (name, entry) in by_name {
            if entry.allow.iter().chain(&entry.deny).any(|right| rights.contains(right)) {
                copy.entries.insert(name, entry.clone());
            }
        }
        copy.with_definitions(policy.catalog)
    }

    /// The grants of a user without groups who may do everything.
    #[must_use]
    pub fn unlimited(user: &str) -> Self {
        let mut grants = Self { user: user.to_owned(), ..Self::default() };
        let entry =
            AuthoritySettings { who: "anyone".into(), allow: ON_DESTINATIONS.into(), ..Default::default() };
        grants.entries.insert("all", entry);
        grants
    }

    /// Adds the topic objects and channels that entries name, and that the copy does not know yet.
    #[must_use]
    pub fn with_definitions(mut self, catalog: &impl Catalog) -> Self {
        for on in self.entries.places.values() {
            let (On::Topic(name) | On::Own(name)) = on else { continue };
            if self.strings_by_object.contains_key(name) || self.channels.contains(name) {
                continue;
            }
            if let Some(string) = catalog.string_of(name) {
                self.strings_by_object.insert(name.clone(), string.to_owned());
                if catalog.object_at(string) == Some(name) {
                    self.objects_by_string.entry(string.to_owned()).or_insert_with(|| name.clone());
                }
            } else if catalog.is_channel(name) {
                self.channels.insert(name.clone());
            }
        }
        self
    }

    /// The person.
    #[must_use]
    pub fn person(&self) -> Person<'_> {
        Person { user: &self.user, groups: &self.groups }
    }

    /// Whether an entry denies this permission for any name.
    #[must_use]
    pub fn denies(&self, right: Right) -> bool {
        self.with_policy(&|_| None, None, |policy| policy.any_denial(right).is_some())
    }

    /// Evaluates the copy. `content_of` is [`Catalog::content_of`] of the broker that has the queues.
    pub(crate) fn with_policy<T>(
        &self,
        content_of: &dyn Fn(&str) -> Option<Content>,
        home: Option<&Self>,
        evaluate: impl FnOnce(&Policy<'_, Copied<'_>>) -> T,
    ) -> T {
        let catalog = Copied { grants: self, content_of };
        evaluate(&Policy { entries: &self.entries, catalog: &catalog, person: self.person(), home })
    }

    pub(crate) fn string_of(&self, object: &str) -> Option<&str> {
        self.strings_by_object.get(object).map(String::as_str)
    }
}

/// The definitions of a copy.
pub(crate) struct Copied<'a> {
    grants: &'a Grants,
    content_of: &'a dyn Fn(&str) -> Option<Content>,
}

impl Catalog for Copied<'_> {
    fn object_at(&self, topic: &str) -> Option<&str> {
        self.grants.objects_by_string.get(topic).map(String::as_str)
    }

    fn string_of(&self, object: &str) -> Option<&str> {
        self.grants.string_of(object)
    }

    fn is_channel(&self, name: &str) -> bool {
        self.grants.channels.contains(name)
    }

    fn content_of(&self, queue: &str) -> Option<Content> {
        (self.content_of)(queue)
    }
}
