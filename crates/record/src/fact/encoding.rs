//! The stored form of a fact: three strings, listed in `docs/internals/records.md`.
//!
//! Every kind other than a noun must begin with `~`, which sorts last: releases up to 0.5 end a page of configuration
//! differences at the first kind that is no noun.

use super::{ClockSteps, Fact, FileSettings, MqiAttributes, SubscriptionGeneration};
use crate::Place;
use postroad_model::definition::Noun;
use postroad_model::fields::Members;
use postroad_model::id::{BrokerId, EventId, ObjectKey, StoreKey};
use postroad_model::settings::MqiSettings;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The identity of a stored fact.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FactKey {
    kind: String,
    name: String,
}

/// A fact as it is stored. Only decoding yields one, so that new state needs a variant of [`Fact`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RawFact {
    key: FactKey,
    value: String,
}

impl RawFact {
    fn new(kind: &str, name: impl Into<String>, value: Option<String>) -> Self {
        Self { key: FactKey { kind: kind.to_owned(), name: name.into() }, value: value.unwrap_or_default() }
    }

    /// Its identity.
    #[must_use]
    pub const fn key(&self) -> &FactKey {
        &self.key
    }

    /// The fact that removes this one; `None` if this is a removal itself.
    #[must_use]
    pub fn removal(&self) -> Option<Fact> {
        (!self.value.is_empty()).then(|| Self { key: self.key.clone(), value: String::new() }.into())
    }

    /// Parses the value, unless it is empty.
    fn parse<T>(&self, parse: impl FnOnce(&str) -> Option<T>) -> Result<Option<T>, Unreadable> {
        if self.value.is_empty() { Ok(None) } else { parse(&self.value).map(Some).ok_or(Unreadable) }
    }

    fn decode(&self) -> Result<Fact, Unreadable> {
        let name = self.key.name.clone();
        let holds = !self.value.is_empty();
        Ok(match (self.key.kind.as_str(), self.key.name.as_str()) {
            ("~setting", "compatibility") => Fact::Behaviour(holds.then(|| self.value.clone())),
            ("~setting", "upgraded") => Fact::Upgraded(self.parse(from_json)?),
            ("~setting", "clock-steps") => Fact::ClockSteps(self.parse(ClockSteps::parse)?),
            ("~setting", "file-users") => Fact::FileUsers(
                self.parse(|list| Some(list.split('\0').map(str::to_owned).collect()))?.unwrap_or_default(),
            ),
            ("~disowned", _) => Fact::Disowned { subscription: name, generation: self.parse(generation)? },
            ("~resent", _) => {
                Fact::Resends { queue: name, batches: self.parse(from_json)?.unwrap_or_default() }
            }
            ("~refused-peer", _) => Fact::RefusedPeer { link: name, peer: holds.then(|| self.value.clone()) },
            ("~replaced", id) => Fact::Replaced { broker: broker_id(id)?, holds },
            ("~hub", "rebuilt") => Fact::Rebuilt(holds),
            ("~setting", "suspended") => Fact::Suspended(holds),
            ("~backfilled", id) => Fact::Backfilled { broker: broker_id(id)?, holds },
            ("~hub-filter", both) => {
                of_broker(both).map(|(hub, filter)| Fact::HubFilter { hub, filter, holds })?
            }
            ("~channel", both) => {
                let (broker, name) = of_broker(both)?;
                Fact::KnownChannel { broker, name, channel: self.parse(from_json)? }
            }
            ("~closings", id) => Fact::Closings { hub: broker_id(id)?, count: self.parse(from_json)? },
            ("~outdated", id) => Fact::OutdatedHub { hub: broker_id(id)?, holds },
            ("~routed", both) => {
                of_broker(both).map(|(peer, channel)| Fact::RoutedByPeer { channel, peer, holds })?
            }
            ("~link", both) => {
                let (broker, name) = of_broker(both)?;
                Fact::KnownLink { broker, name, link: self.parse(from_json)? }
            }
            ("~new-hub", _) => Fact::NewHub { name, holds },
            ("~leaf", "delegation") => Fact::Delegation(self.parse(from_json)?),
            ("~resolved-home", _) => Fact::HomeResolved { subscription: name, holds },
            ("~delayed", name) => {
                let (place, event) = placed_event(name).ok_or(Unreadable)?;
                Fact::Delayed { place, event, delay: self.parse(from_json)? }
            }
            ("~user", _) => Fact::UserIdentity { principal: name, identity: self.parse(from_json)? },
            ("~leftover", key) => {
                Fact::Leftover { object: object_key(key)?, leftover: self.parse(from_json)? }
            }
            ("~missed", both) => {
                let (key, filter) = both.split_once(' ').ok_or(Unreadable)?;
                Fact::Missed {
                    object: object_key(key)?,
                    filter: filter.to_owned(),
                    range: self.parse(from_json)?,
                }
            }
            ("~temporary", _) => Fact::TemporaryQueue { name, user: self.parse(from_json)? },
            ("~advertised", _) => {
                Fact::Advertised { name, settings: self.parse(from_json)?.ok_or(Unreadable)? }
            }
            ("~instances", _) => {
                Fact::Instances { name, instances: self.parse(from_json)?.unwrap_or_default() }
            }
            _ => return self.decode_of_definition(),
        })
    }

    /// Decodes the kinds that belong to a definition or a subscription.
    fn decode_of_definition(&self) -> Result<Fact, Unreadable> {
        let name = self.key.name.clone();
        Ok(match (self.key.kind.as_str(), self.key.name.as_str()) {
            ("~subscriber", key) => {
                Fact::Subscriber { object: object_key(key)?, user: self.parse(from_json)? }
            }
            ("~former-grant", _) => Fact::FormerGrant { entry: name, principal: self.parse(from_json)? },
            ("~denied-topics", _) => {
                Fact::DeniedTopics { entry: name, topics: self.parse(from_json)?.unwrap_or_default() }
            }
            ("~mqi alias", _) => self.mqi_attributes(Noun::Alias)?,
            ("~mqi remote", _) => self.mqi_attributes(Noun::Remote)?,
            ("~mqi topic", _) => self.mqi_attributes(Noun::Topic)?,
            (noun, _) => Fact::Configured {
                noun: Noun::parse(noun).ok_or(Unreadable)?,
                name,
                settings: self
                    .parse(|json| from_json::<Members>(json).map(|_| FileSettings(json.to_owned())))?,
            },
        })
    }

    fn mqi_attributes(&self, noun: Noun) -> Result<Fact, Unreadable> {
        let (json, target) = self.value.split_once('\n').ok_or(Unreadable)?;
        Ok(Fact::MqiAttributes(MqiAttributes {
            noun,
            name: self.key.name.clone(),
            target: target.to_owned(),
            settings: Box::new(MqiSettings::from_json(json).ok_or(Unreadable)?),
        }))
    }
}

/// The kind, name or value of a fact has a form that this release does not know.
struct Unreadable;

/// Parses a broker's id, a space, and a name.
fn of_broker(both: &str) -> Result<(BrokerId, String), Unreadable> {
    let (broker, name) = both.split_once(' ').ok_or(Unreadable)?;
    Ok((broker_id(broker)?, name.to_owned()))
}

impl From<RawFact> for Fact {
    fn from(raw: RawFact) -> Self {
        raw.decode().unwrap_or(Self::Unknown(raw))
    }
}

impl From<Fact> for RawFact {
    #[expect(clippy::too_many_lines, reason = "it names every kind, so that none is forgotten")]
    fn from(fact: Fact) -> Self {
        let flag = |holds: bool| holds.then(|| "true".to_owned());
        match fact {
            Fact::Configured { noun, name, settings } => {
                Self::new(noun.as_str(), name, settings.map(|it| it.0))
            }
            Fact::Behaviour(release) => Self::new("~setting", "compatibility", release),
            Fact::Upgraded(upgrade) => Self::new("~setting", "upgraded", upgrade.as_ref().map(to_json)),
            Fact::ClockSteps(steps) => Self::new("~setting", "clock-steps", steps.map(|it| it.to_string())),
            Fact::FileUsers(users) => Self::new("~setting", "file-users", Some(users.join("\0"))),
            Fact::Disowned { subscription, generation } => {
                Self::new("~disowned", subscription, generation.map(|it| format!("{}.{}", it.line, it.after)))
            }
            Fact::Resends { queue, batches } => {
                Self::new("~resent", queue, (!batches.is_empty()).then(|| to_json(&batches)))
            }
            Fact::RefusedPeer { link, peer } => Self::new("~refused-peer", link, peer),
            Fact::Replaced { broker, holds } => Self::new("~replaced", broker.to_string(), flag(holds)),
            Fact::Rebuilt(holds) => Self::new("~hub", "rebuilt", flag(holds)),
            Fact::Suspended(holds) => Self::new("~setting", "suspended", flag(holds)),
            Fact::Backfilled { broker, holds } => Self::new("~backfilled", broker.to_string(), flag(holds)),
            Fact::HubFilter { hub, filter, holds } => {
                Self::new("~hub-filter", format!("{hub} {filter}"), flag(holds))
            }
            Fact::KnownChannel { broker, name, channel } => {
                Self::new("~channel", format!("{broker} {name}"), channel.as_ref().map(to_json))
            }
            Fact::Closings { hub, count } => {
                Self::new("~closings", hub.to_string(), count.as_ref().map(to_json))
            }
            Fact::OutdatedHub { hub, holds } => Self::new("~outdated", hub.to_string(), flag(holds)),
            Fact::RoutedByPeer { channel, peer, holds } => {
                Self::new("~routed", format!("{peer} {channel}"), flag(holds))
            }
            Fact::NewHub { name, holds } => Self::new("~new-hub", name, flag(holds)),
            Fact::Delegation(delegation) => {
                Self::new("~leaf", "delegation", delegation.as_ref().map(to_json))
            }
            Fact::HomeResolved { subscription, holds } => {
                Self::new("~resolved-home", subscription, flag(holds))
            }
            Fact::MqiAttributes(MqiAttributes { noun, name, target, settings }) => {
                let value = format!("{}\n{target}", settings.to_json());
                Self::new(&format!("~mqi {}", noun.as_str()), name, Some(value))
            }
            Fact::Advertised { name, settings } => Self::new("~advertised", name, Some(to_json(&settings))),
            Fact::Instances { name, instances } => {
                Self::new("~instances", name, (!instances.is_empty()).then(|| to_json(&instances)))
            }
            Fact::Delayed { place, event, delay } => {
                let name = match place {
                    Place::Store(StoreKey(number)) => format!("store {number} {event}"),
                    Place::Object(ObjectKey(number)) => format!("object {number} {event}"),
                };
                Self::new("~delayed", name, delay.as_ref().map(to_json))
            }
            Fact::UserIdentity { principal, identity } => {
                Self::new("~user", principal, identity.as_ref().map(to_json))
            }
            Fact::Leftover { object, leftover } => {
                Self::new("~leftover", object.0.to_string(), leftover.as_ref().map(to_json))
            }
            Fact::Missed { object, filter, range } => {
                Self::new("~missed", format!("{} {filter}", object.0), range.as_ref().map(to_json))
            }
            Fact::TemporaryQueue { name, user } => Self::new("~temporary", name, user.as_ref().map(to_json)),
            Fact::KnownLink { broker, name, link } => {
                Self::new("~link", format!("{broker} {name}"), link.as_ref().map(to_json))
            }
            Fact::Subscriber { object, user } => {
                Self::new("~subscriber", object.0.to_string(), user.as_ref().map(to_json))
            }
            Fact::FormerGrant { entry, principal } => {
                Self::new("~former-grant", entry, principal.as_ref().map(to_json))
            }
            Fact::DeniedTopics { entry, topics } => {
                Self::new("~denied-topics", entry, (!topics.is_empty()).then(|| to_json(&topics)))
            }
            Fact::Unknown(raw) => raw,
        }
    }
}

fn generation(text: &str) -> Option<SubscriptionGeneration> {
    let (line, after) = text.split_once('.')?;
    Some(SubscriptionGeneration { line: line.parse().ok()?, after: after.parse().ok()? })
}

fn placed_event(text: &str) -> Option<(Place, EventId)> {
    let (place, event) = text.rsplit_once(' ')?;
    let place = match place.split_once(' ')? {
        ("store", number) => Place::Store(StoreKey(number.parse().ok()?)),
        ("object", number) => Place::Object(ObjectKey(number.parse().ok()?)),
        _ => return None,
    };
    Some((place, event.parse().ok()?))
}

fn broker_id(text: &str) -> Result<BrokerId, Unreadable> {
    BrokerId::parse(text).ok_or(Unreadable)
}

fn object_key(text: &str) -> Result<ObjectKey, Unreadable> {
    text.parse().map(ObjectKey).map_err(|_| Unreadable)
}

fn from_json<T: DeserializeOwned>(text: &str) -> Option<T> {
    serde_json::from_str(text).ok()
}

fn to_json(value: &impl Serialize) -> String {
    // Invariant: the maps in facts have numbers or strings as keys, and nothing else can fail to serialize.
    serde_json::to_string(value).expect("a fact has a JSON form")
}
