//! A copy of one person's `view` permissions, for filtering lists and statistics outside the engine.

use crate::{Catalog, Content, Entries, On, Person, Policy, Resource, Verdict};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Right;
use std::collections::{BTreeMap, BTreeSet};

/// The names that a person may see. It holds only that person's entries, and the definitions that they name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Visibility {
    user: String,
    groups: Vec<String>,
    entries: Entries,
    objects_by_string: BTreeMap<String, String>,
    strings_by_object: BTreeMap<String, String>,
    channels: BTreeSet<String>,
    contents: BTreeMap<String, Content>,
}

impl Visibility {
    /// Copies from a policy. Returns `None` if the person sees everything.
    pub fn of<'a>(
        policy: &Policy<'_, impl Catalog>,
        internal_queues: impl Iterator<Item = &'a str>,
    ) -> Option<Self> {
        if policy.decide(Right::View, Resource::Broker).allowed && policy.any_denial(Right::View).is_none() {
            return None;
        }
        let Policy { entries, catalog, person } = policy;
        let contents =
            internal_queues.filter_map(|name| Some((name.to_owned(), catalog.content_of(name)?))).collect();
        let mut copy = Self {
            user: person.user.to_owned(),
            groups: person.groups.to_vec(),
            contents,
            ..Self::default()
        };
        for (on, name, entry) in entries.of(*person) {
            if !entry.allow.contains(&Right::View) && !entry.deny.contains(&Right::View) {
                continue;
            }
            copy.entries.insert(name, entry.clone());
            let (On::Topic(target) | On::Own(target)) = on else { continue };
            if let Some(string) = catalog.string_of(target) {
                copy.strings_by_object.insert(target.clone(), string.to_owned());
                copy.objects_by_string
                    .extend(catalog.object_at(string).map(|object| (string.to_owned(), object.to_owned())));
            } else if catalog.is_channel(target) {
                copy.channels.insert(target.clone());
            }
        }
        Some(copy)
    }

    /// The person's user name.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }

    fn decide(&self, resource: Resource<'_>) -> Verdict {
        let person = Person { user: &self.user, groups: &self.groups };
        Policy { entries: &self.entries, catalog: self, person }.decide(Right::View, resource)
    }

    /// Whether the person may view a resource.
    #[must_use]
    pub fn sees(&self, resource: Resource<'_>) -> bool {
        self.decide(resource).allowed
    }

    /// The same for an address in a definition. One without a kind is visible if one kind is allowed, and neither is denied.
    #[must_use]
    pub fn sees_address(&self, text: &str) -> bool {
        let address = Address::parse(text, None).ok();
        let name = address.as_ref().map_or(text, |address| &address.name);
        let topic = Resource::channel(self.string_of(name).unwrap_or(name));
        match address.as_ref().and_then(|address| address.kind) {
            Some(Kind::Queue) => self.sees(Resource::Queue(name)),
            Some(Kind::Topic | Kind::Channel) => self.sees(Resource::channel(name)),
            _ => {
                let both = [self.decide(Resource::Queue(name)), self.decide(topic)];
                both.iter().any(|it| it.allowed) && both.iter().all(|it| it.allowed || it.entry.is_none())
            }
        }
    }
}

impl Catalog for Visibility {
    fn object_at(&self, topic: &str) -> Option<&str> {
        self.objects_by_string.get(topic).map(String::as_str)
    }

    fn string_of(&self, object: &str) -> Option<&str> {
        self.strings_by_object.get(object).map(String::as_str)
    }

    fn is_channel(&self, name: &str) -> bool {
        self.channels.contains(name)
    }

    fn content_of(&self, queue: &str) -> Option<Content> {
        self.contents.get(queue).cloned()
    }
}
