//! A copy of one person's `view` permissions, for filtering lists and statistics outside the engine.

use crate::{Catalog, Content, Grants, Policy, Resource, Verdict};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Right;
use std::collections::BTreeMap;

/// The names that a person may see. It holds only that person's entries, and the definitions that they name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Visibility {
    own: Grants,
    /// For a user of another broker, its permissions there.
    home: Option<Grants>,
    contents: BTreeMap<String, Content>,
}

impl Visibility {
    /// Copies from a policy. Returns `None` if the person sees everything.
    pub fn of<'a>(
        policy: &Policy<'_, impl Catalog>,
        internal_queues: impl Iterator<Item = &'a str>,
    ) -> Option<Self> {
        if policy.allows_all(Right::View) {
            return None;
        }
        let contents =
            internal_queues.filter_map(|name| Some((name.to_owned(), policy.catalog.content_of(name)?)));
        Some(Self {
            own: Grants::of(policy, &[Right::View]),
            home: policy.home.cloned(),
            contents: contents.collect(),
        })
    }

    /// The person's user name.
    #[must_use]
    pub fn user(&self) -> &str {
        self.own.person().user
    }

    fn decide(&self, resource: Resource<'_>) -> Verdict {
        let content_of = |queue: &str| self.contents.get(queue).cloned();
        self.own.with_policy(&content_of, self.home.as_ref(), |policy| policy.decide(Right::View, resource))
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
        let string = self.own.string_of(name).or_else(|| self.home.as_ref()?.string_of(name));
        let topic = Resource::channel(string.unwrap_or(name));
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
