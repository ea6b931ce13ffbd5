//! Each [`Value`] in the fields of a demand, which is the form that every release relays (docs/internals/network-table.md).

use crate::capabilities::{Capabilities, Feature};
use crate::entry::{Awaited, Key, LinkState, Name, Retains, Value, Wanted};
use crate::ownership::{KeySet, Statement};
use crate::register::{Register, Subscription};
use crate::role::{Role, Watch};
use crate::session::SessionClaim;
use postroad_model::settings::Advertisement;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::ops::Deref;
use std::sync::{Arc, LazyLock};

/// A typed value with its encoding. A broker relays the encoding that it received, so flags and members of other releases survive.
#[derive(Clone, Debug)]
pub struct Encoded<T>(Arc<Parts<T>>);

#[derive(Debug)]
struct Parts<T> {
    value: T,
    fields: Wanted,
}

impl<T> Encoded<T> {
    fn new(value: T, fields: Wanted) -> Self {
        Self(Arc::new(Parts { value, fields }))
    }
}

impl<T> Deref for Encoded<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.value
    }
}

impl<T> PartialEq for Encoded<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.fields == other.0.fields
    }
}

impl<T> Eq for Encoded<T> {}

/// The two forms that a value has on the wire.
#[derive(Clone, Copy)]
pub(crate) enum Form<'a> {
    Link(&'a LinkState),
    Demand(&'a Wanted),
}

/// The encoding of [`Value::Present`].
static EMPTY: LazyLock<Wanted> = LazyLock::new(|| Wanted::new(0, []));

impl Value {
    pub(crate) fn form(&self) -> Form<'_> {
        Form::Demand(match self {
            Self::Link(link) => return Form::Link(link),
            Self::Wanted(wanted) => wanted,
            Self::Present => &EMPTY,
            Self::Awaited(it) => &it.0.fields,
            Self::Capabilities(it) => &it.0.fields,
            Self::Host(it) => &it.0.fields,
            Self::Owner(it) => &it.0.fields,
            Self::Retains(it) => &it.0.fields,
            Self::Role(it) => &it.0.fields,
            Self::Session(it) => &it.0.fields,
            Self::Subscription(it) => &it.0.fields,
            Self::Watch(it) => &it.0.fields,
            Self::Unknown(it) => &it.0.fields,
        })
    }

    pub(crate) fn from_wire(key: &Key, fields: Wanted) -> Self {
        match key {
            // The table refuses demand under the key of a link.
            Key::Link(_)
            | Key::Queue(_)
            | Key::Topic(_)
            | Key::Channel(_)
            | Key::QueuePattern(_)
            | Key::VirtualQueue(_)
            | Key::TemporaryQueue(_)
            | Key::TemporaryTopic(_) => Self::Wanted(fields),
            Key::Host(_) | Key::Offered(_) | Key::Defined(_) if fields == *EMPTY => Self::Present,
            Key::Host(_) => or_unknown(Self::Host, json(&fields), fields),
            Key::Offered(_) | Key::Defined(_) | Key::Unknown { .. } => {
                Self::Unknown(Encoded::new((), fields))
            }
            Key::Awaited(_) => {
                Self::Awaited(Encoded::new(Awaited { old_routes: fields.selectors().into() }, fields))
            }
            Key::Capabilities => Self::Capabilities(Encoded::new(capabilities(&fields), fields)),
            Key::Subscription(_) => Self::Subscription(Encoded::new(subscription(&fields), fields)),
            Key::Watch(_) => Self::Watch(Encoded::new(watch(&fields), fields)),
            Key::Owner(_) => or_unknown(Self::Owner, json(&fields), fields),
            Key::Session(_) => or_unknown(Self::Session, json(&fields), fields),
            Key::Retains => or_unknown(Self::Retains, retains(&fields), fields),
            Key::Role => or_unknown(Self::Role, role(&fields), fields),
        }
    }

    /// Whether a peer has removed the content of this confidential entry. Content that this release can't read is not redacted.
    pub(crate) fn is_redacted(&self) -> bool {
        matches!(self.form(), Form::Demand(fields) if payload(fields).is_none())
    }
}

/// An unreadable payload is no error: it may come from a newer release, and other brokers may need it.
fn or_unknown<T>(variant: fn(Encoded<T>) -> Value, value: Option<T>, fields: Wanted) -> Value {
    match value {
        Some(value) => variant(Encoded::new(value, fields)),
        None => Value::Unknown(Encoded::new((), fields)),
    }
}

fn payload(fields: &Wanted) -> Option<&str> {
    fields.selectors().first().map(AsRef::as_ref)
}

fn json<T: DeserializeOwned>(fields: &Wanted) -> Option<T> {
    serde_json::from_str(payload(fields)?).ok()
}

/// A text above [`MAX_QUEUE_SELECTOR_BYTES`](crate::MAX_QUEUE_SELECTOR_BYTES) is left out.
fn with_json(value: &impl Serialize) -> Wanted {
    // Invariant: no payload has a map, and nothing else can fail to serialize.
    Wanted::of_queue(0, [serde_json::to_string(value).expect("a payload is JSON").into()])
}

impl From<Awaited> for Value {
    fn from(awaited: Awaited) -> Self {
        let fields = Wanted::new(0, awaited.old_routes.iter().cloned());
        Self::Awaited(Encoded::new(awaited, fields))
    }
}

impl From<Advertisement> for Value {
    fn from(advertisement: Advertisement) -> Self {
        if advertisement == Advertisement::default() {
            return Self::Present;
        }
        let fields = with_json(&advertisement);
        Self::Host(Encoded::new(advertisement, fields))
    }
}

impl From<Statement> for Value {
    fn from(statement: Statement) -> Self {
        let fields = with_json(&statement);
        Self::Owner(Encoded::new(statement, fields))
    }
}

impl From<SessionClaim> for Value {
    fn from(claim: SessionClaim) -> Self {
        let fields = with_json(&claim);
        Self::Session(Encoded::new(claim, fields))
    }
}

impl From<Retains> for Value {
    fn from(retains: Retains) -> Self {
        Self::Retains(Encoded::new(retains, with_json(&retains.revision)))
    }
}

fn retains(fields: &Wanted) -> Option<Retains> {
    json(fields).map(|revision| Retains { revision })
}

impl From<Subscription> for Value {
    fn from(subscription: Subscription) -> Self {
        let fields = subscription.definition.as_ref().map_or_else(|| EMPTY.clone(), with_json);
        let mut fields = fields.with_copies(subscription.client.clone());
        fields.consumers = u32::from(subscription.has_consumers);
        fields.durable = subscription.has_session;
        Self::Subscription(Encoded::new(subscription, fields))
    }
}

fn subscription(fields: &Wanted) -> Subscription {
    Subscription {
        definition: json::<Register>(fields).map(Box::new),
        client: fields.copies.first().cloned(),
        has_consumers: fields.consumers > 0,
        has_session: fields.durable,
    }
}

impl From<Watch> for Value {
    fn from(watch: Watch) -> Self {
        let mut fields = if watch.homes.is_empty() && watch.keys.is_none() {
            EMPTY.clone()
        } else {
            with_json(&(&watch.homes, watch.keys.map(KeySet::to_words)))
        };
        fields.durable = watch.consumes;
        let keys = if watch.consumes { None } else { watch.keys };
        Self::Watch(Encoded::new(Watch { keys, ..watch }, fields))
    }
}

/// An unreadable payload counts as no homes and all keys.
fn watch(fields: &Wanted) -> Watch {
    let (homes, keys): (_, Option<Vec<u64>>) = json(fields).unwrap_or_default();
    let consumes = fields.durable;
    Watch { consumes, homes, keys: if consumes { None } else { keys.as_deref().map(KeySet::from_words) } }
}

const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Hub => "hub",
        Role::Leaf { uses_advertised: false } => "leaf",
        Role::Leaf { uses_advertised: true } => "leaf,advertised",
    }
}

impl From<Role> for Value {
    fn from(role: Role) -> Self {
        Self::Role(Encoded::new(role, Wanted::new(0, [role_name(role).into()])))
    }
}

fn role(fields: &Wanted) -> Option<Role> {
    let all = [Role::Hub, Role::Leaf { uses_advertised: false }, Role::Leaf { uses_advertised: true }];
    all.into_iter().find(|role| Some(role_name(*role)) == payload(fields))
}

/// The flag that a broker lacks if it behaves as a release before 0.7.
const CURRENT: &str = "sequence=kept";
/// Release 0.7 takes a broker without these for an earlier release. It reads the first of the sorted flags as `owners=`.
const READ_BY_0_7: [&str; 4] = ["owners=network", "ping=answered", "relay=withholds", "release=0.5"];

const fn flag(feature: Feature) -> &'static str {
    match feature {
        Feature::StandIn => "stand-in=wanted",
        Feature::LocalTopics => "topics=scoped",
        Feature::VirtualTopics => "virtual=entry",
    }
}

impl From<Capabilities> for Value {
    fn from(capabilities: Capabilities) -> Self {
        let features = Feature::ALL.into_iter().filter(|feature| capabilities.has(*feature)).map(flag);
        let flags =
            READ_BY_0_7.into_iter().chain((!capabilities.is_outdated).then_some(CURRENT)).chain(features);
        let fields = Wanted::of_queue(0, flags.map(Name::from));
        Self::Capabilities(Encoded::new(capabilities, fields))
    }
}

fn capabilities(fields: &Wanted) -> Capabilities {
    let has = |flag: &str| fields.selectors().iter().any(|selector| **selector == *flag);
    let mut capabilities = Capabilities::new(|feature| has(flag(feature)));
    capabilities.is_outdated = !has(CURRENT);
    capabilities
}

impl Wanted {
    /// The demand for a filter of a hub's [`Summary`](crate::Summary).
    pub(crate) fn of_summary(durable: bool, covers_hub_subscription: bool) -> Self {
        let mut wanted = Self::new(1, covers_hub_subscription.then(|| "own".into()));
        wanted.durable = durable;
        wanted
    }

    /// For a filter of a hub's summary: whether it covers a durable subscription at the hub itself.
    #[must_use]
    pub fn covers_hub_subscription(&self) -> bool {
        payload(self).is_some()
    }

    /// For a topic: whether a channel of this name takes publications for named objects.
    #[must_use]
    pub const fn names_open_channel(&self) -> bool {
        self.idle
    }

    /// The same with another value of that. It travels as *idle*, because older releases drop the fields that they do not know.
    #[must_use]
    pub const fn with_open_channel(mut self, is_open: bool) -> Self {
        self.idle = is_open;
        self
    }
}
