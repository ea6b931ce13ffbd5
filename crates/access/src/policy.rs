//! The access decision: may this person perform this action on this resource?

use crate::grants::Copied;
use crate::{BRANCH, Entries, Grants, On, Person, Verdict, string_at, way_of_queue};
use postroad_model::definition::{BASE_TOPIC, Right};
use postroad_model::name::MAX_NAME_BYTES;
use postroad_topics::{DOTTED, below, has_wildcards, upwards};

/// The object of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The broker itself.
    Broker,
    /// A queue.
    Queue(&'a str),
    /// One topic or channel.
    Topic(&'a str),
    /// A deleted channel that can be undeleted. Entries for its name still apply.
    DeletedChannel(&'a str),
    /// Every topic that a filter matches.
    Filter(&'a str),
}

impl<'a> Resource<'a> {
    /// The resource behind a channel's name in the management API, where subscriptions are listed under their filters.
    #[must_use]
    pub fn channel(name: &'a str) -> Self {
        Self::Filter(if matches!(name, "" | "$topics" | "$retained") { "#" } else { name })
    }
}

/// What a queue holds on behalf of other destinations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// Publications that match this filter.
    Topics(String),
    /// Messages for any queue of another broker.
    Transmission,
}

/// The definitions that a decision depends on.
pub trait Catalog {
    /// The topic object with this topic string.
    fn object_at(&self, topic: &str) -> Option<&str>;
    /// The topic string of a topic object.
    fn string_of(&self, object: &str) -> Option<&str>;
    /// Whether a channel exists.
    fn is_channel(&self, name: &str) -> bool;
    /// The content of an internal queue or a transmission queue, if it is known.
    fn content_of(&self, queue: &str) -> Option<Content>;
}

/// The permissions of one person.
#[derive(Debug)]
pub struct Policy<'a, C> {
    /// The entries, which may include those of others.
    pub entries: &'a Entries,
    /// The broker's definitions.
    pub catalog: &'a C,
    /// The person.
    pub person: Person<'a>,
    /// For a user of another broker, its permissions there.
    pub home: Option<&'a Grants>,
}

impl<C: Catalog> Policy<'_, C> {
    /// Decides, and names the deciding entry.
    ///
    /// A user of another broker needs the permission at both brokers (AU-27). One who has it there for the whole broker needs no entry
    /// here, and only a `deny` stops it.
    #[must_use]
    pub fn decide(&self, right: Right, resource: Resource<'_>) -> Verdict {
        let here = self.decide_here(right, resource);
        let is_denied = !here.allowed && here.entry.is_some();
        match self.at_home(|home| home.decide_here(right, resource)) {
            Some(home) if !is_denied && !home.allowed => home,
            Some(home) if !is_denied && !here.allowed && self.has_whole_home(right) => home,
            _ => here,
        }
    }

    fn at_home<T>(&self, evaluate: impl FnOnce(&Policy<'_, Copied<'_>>) -> T) -> Option<T> {
        Some(self.home?.with_policy(&|queue| self.catalog.content_of(queue), None, evaluate))
    }

    fn has_whole_home(&self, right: Right) -> bool {
        self.at_home(|home| home.decide_here(right, Resource::Broker).allowed) == Some(true)
    }

    /// Whether the person has a permission for the broker, and no entry denies it for any resource.
    pub(crate) fn allows_all(&self, right: Right) -> bool {
        self.decide(right, Resource::Broker).allowed
            && self.any_denial(right).is_none()
            && self.at_home(|home| home.any_denial(right)).flatten().is_none()
    }

    fn decide_here(&self, right: Right, resource: Resource<'_>) -> Verdict {
        match resource {
            Resource::Broker => self.entries.may(self.person, right, [On::Broker]),
            Resource::Queue(name) => self.for_queue(right, name),
            Resource::DeletedChannel(name) => {
                let own = self.catalog.string_of(name).is_none().then(|| On::Topic(name.to_owned()));
                let above = way_of_topic(self.entries, self.catalog, self.person.user, name);
                self.entries.may(self.person, right, own.into_iter().chain(above))
            }
            Resource::Filter(filter) if has_wildcards(filter) => self.for_filter(right, filter),
            Resource::Topic(topic) | Resource::Filter(topic) => self.for_topic(right, topic),
        }
    }

    /// Whether an entry allows an action on any resource.
    #[must_use]
    pub fn allows_any(&self, right: Right) -> bool {
        self.at_home(|home| home.has_allowing_entry(right)).unwrap_or_else(|| self.has_allowing_entry(right))
    }

    fn has_allowing_entry(&self, right: Right) -> bool {
        self.entries
            .of(self.person)
            .any(|(.., entry)| entry.allow.contains(&right) && self.person.is(&entry.who))
    }

    /// The first entry that denies an action on any resource.
    #[must_use]
    pub fn any_denial(&self, right: Right) -> Option<Verdict> {
        let (on, name, _) = self.entries.of(self.person).find(|(.., entry)| entry.deny.contains(&right))?;
        Some(Verdict::denied(name, on.clone()))
    }

    fn for_topic(&self, right: Right, topic: &str) -> Verdict {
        self.entries.may(
            self.person,
            right,
            way_of_topic(self.entries, self.catalog, self.person.user, topic),
        )
    }

    fn for_filter(&self, right: Right, filter: &str) -> Verdict {
        strictest(self.samples(filter).iter().map(|topic| self.for_topic(right, topic)))
    }

    /// An internal queue has the permissions of its content (AU-22).
    fn for_queue(&self, right: Right, name: &str) -> Verdict {
        let by_name = self.entries.may(self.person, right, way_of_queue(name));
        let all_queues = || self.entries.may(self.person, right, [On::Queue(">".to_owned()), On::Broker]);
        if matches!(&by_name.entry, Some((_, On::Queue(named))) if named == name) {
            return by_name;
        }
        // A pattern that denies operators' access also covers the internal queues that it matches.
        let is_denied = !by_name.allowed && matches!(by_name.entry, Some((_, On::Queue(_))));
        if is_denied && matches!(right, Right::Browse | Right::Manage) {
            return by_name;
        }
        match self.catalog.content_of(name) {
            Some(Content::Topics(filter)) => self.decide_here(right, Resource::channel(&filter)),
            Some(Content::Transmission) if !matches!(right, Right::View | Right::Send) => {
                self.any_denial(right).unwrap_or_else(all_queues)
            }
            None if name.starts_with('$') && !name.starts_with("$tmp.") => {
                self.any_denial(right).unwrap_or_else(|| strictest([all_queues(), self.for_topic(right, "")]))
            }
            Some(Content::Transmission) | None => by_name,
        }
    }

    /// One queue name or pattern for each part of a queue pattern that this person's entries can tell apart.
    #[must_use]
    pub fn queue_samples(&self, pattern: &str) -> Vec<String> {
        let parts =
            self.at_home(|home| home.queue_parts(pattern)).unwrap_or_else(|| vec![pattern.to_owned()]);
        parts.iter().flat_map(|part| self.queue_parts(part)).collect()
    }

    fn queue_parts(&self, pattern: &str) -> Vec<String> {
        let parts = self.entries.of(self.person).filter_map(|(on, ..)| match on {
            On::Queue(entry) => intersection(pattern, entry),
            _ => None,
        });
        parts.chain([pattern.to_owned()]).collect()
    }

    /// One topic for each part of a filter that this person's entries can tell apart. Everything below the first wildcard counts.
    #[must_use]
    pub fn samples(&self, filter: &str) -> Vec<String> {
        if !has_wildcards(filter) {
            return vec![filter.to_owned()];
        }
        let dotted = filter.strip_prefix(DOTTED);
        let root = match dotted {
            Some(pattern) => levels_before(pattern, ".", ["*", ">"]),
            None => levels_before(filter, "/", ["+", "#"]),
        };
        let mut samples = match dotted {
            _ if root.is_empty() => vec![String::new()],
            Some(_) => vec![format!("{root}.>")],
            // An entry for `A.>` covers the topic `A`, but not `A/B`.
            None => vec![root.clone(), format!("{root}/+")],
        };
        for (on, ..) in self.entries.of(self.person) {
            let (On::Topic(name) | On::Exact(name) | On::Own(name)) = on else { continue };
            let topic = match (on, string_at(name, |name| self.catalog.string_of(name))) {
                (On::Exact(_), _) => name.clone(),
                (On::Own(_), "") => self.person.user.to_owned(),
                (On::Own(_), string) => format!("{string}/{}", self.person.user),
                (_, string) => string.to_owned(),
            };
            let is_dotted_below =
                dotted.is_some() && topic.strip_prefix(&root).is_some_and(|rest| rest.starts_with('.'));
            if root.is_empty() || is_dotted_below || below(&topic, &root).is_some() {
                samples.push(match on {
                    On::Exact(_) => topic,
                    _ => self.entries.sample_of_subtree(&topic),
                });
            }
        }
        samples
    }
}

/// The pattern of the queues that both patterns match; `None` if there are none.
fn intersection(first: &str, second: &str) -> Option<String> {
    let (mut first, mut second) = (first.split('.'), second.split('.'));
    let mut levels = Vec::new();
    loop {
        match (first.next(), second.next()) {
            (Some(">"), level) => break levels.extend(level.into_iter().chain(second)),
            (level, Some(">")) => break levels.extend(level.into_iter().chain(first)),
            (Some("*"), Some(level)) | (Some(level), Some("*")) => levels.push(level),
            (Some(one), Some(other)) if one == other => levels.push(one),
            (None, None) => break,
            _ => return None,
        }
    }
    Some(levels.join("."))
}

fn levels_before(filter: &str, separator: &str, wildcards: [&str; 2]) -> String {
    filter.split(separator).take_while(|level| !wildcards.contains(level)).collect::<Vec<_>>().join(separator)
}

/// An explicit denial, else a missing permission, else the first grant.
fn strictest(verdicts: impl IntoIterator<Item = Verdict>) -> Verdict {
    let first = verdicts.into_iter().min_by_key(|verdict| (verdict.allowed, verdict.entry.is_none()));
    first.unwrap_or(Verdict { allowed: false, entry: None })
}

/// The places that decide about a topic, from its name upwards.
pub fn way_of_topic(entries: &Entries, catalog: &impl Catalog, user: &str, topic: &str) -> Vec<On> {
    // Each place with the bytes of the topic that it leaves open.
    let mut way = Vec::new();
    let mut pass = |names: [Option<&str>; 3], rest: &str, open: usize| {
        let names = names.into_iter().flatten();
        if !user.is_empty() && rest.split('/').next() == Some(user) {
            way.extend(names.clone().map(|name| (open, On::Own(name.to_owned()))));
        }
        way.extend(names.map(|name| (open, On::Topic(name.to_owned()))));
    };
    for string in upwards(topic) {
        let (rest, open) = (topic.get(string.len() + 1..).unwrap_or_default(), topic.len() - string.len());
        let branch = entries.branches.contains_key(string).then(|| format!("{string}{BRANCH}"));
        // An entry names a channel only if no topic object has that name.
        let is_channel = catalog.is_channel(string) && catalog.string_of(string).is_none();
        pass([branch.as_deref(), catalog.object_at(string), is_channel.then_some(string)], rest, open);
    }
    pass([Some(BASE_TOPIC), None, None], topic, usize::MAX);
    let ends = topic.match_indices('.').map(|(end, _)| end).chain([topic.len()]);
    let dotted = ends
        .take_while(|end| *end < MAX_NAME_BYTES)
        .map(|end| (topic.len() - end, On::Topic(format!("{}.>", &topic[..end]))));
    way.extend(dotted.filter(|(_, on)| entries.has(on)));
    way.sort_by_key(|(open, _)| *open);
    let exact = Some(On::Exact(topic.to_owned())).filter(|on| entries.has(on));
    exact.into_iter().chain(way.into_iter().map(|(_, on)| on)).chain([On::Broker]).collect()
}
