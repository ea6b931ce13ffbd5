//! Durable facts: small pieces of state, each of which replaces the earlier one with the same key.
//!
//! Every release keeps the facts that it does not know, so a new kind needs no record level.

mod clock_steps;
mod encoding;

pub use clock_steps::{ClockSteps, STEP_MS};
pub use encoding::{FactKey, RawFact};

use crate::Place;
use postroad_model::definition::{Border, LinkLimits, Noun};
use postroad_model::fields::Members;
use postroad_model::id::{BrokerId, EventId, ObjectKey, Origin, WallMs};
use postroad_model::settings::{Advertisement, BalanceSettings, MqiSettings};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// A durable fact. `None`, `false` or an empty list removes it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "RawFact", into = "RawFact")]
pub enum Fact {
    /// A definition as last loaded from the configuration file.
    Configured {
        /// Its kind.
        noun: Noun,
        /// Its name; `CHANNEL::NAME` for a named object.
        name: String,
        /// The settings in the file.
        settings: Option<FileSettings>,
    },
    /// The release by whose rules the data was last used, such as `0.7`.
    Behaviour(Option<String>),
    /// The latest migration from the rules of an earlier release.
    Upgraded(Option<Upgrade>),
    /// The steps of the system clock that stored messages may have seen.
    ClockSteps(Option<ClockSteps>),
    /// The users of the configuration file that was applied last.
    FileUsers(Vec<String>),
    /// The owner of a network subscription was deleted at this broker (USR-5).
    Disowned {
        /// The subscription's id.
        subscription: String,
        /// The instance that the user owned.
        generation: Option<SubscriptionGeneration>,
    },
    /// The messages of a queue that wait to be resent around lost relays (NET-1308).
    Resends {
        /// The queue's name. The batches outlast an auto-created queue.
        queue: String,
        /// All of its batches.
        batches: Vec<ResendBatch>,
    },
    /// A link without `to` reached a broker, and was refused (NET-606).
    RefusedPeer {
        /// The link's name.
        link: String,
        /// That broker's name.
        peer: Option<String>,
    },
    /// At a leaf: a broker was replaced by one with the same name (NET-1508).
    Replaced {
        /// The earlier broker.
        broker: BrokerId,
        /// Whether the fact holds.
        holds: bool,
    },
    /// At a hub: whether a leaf has reported its predecessor.
    Rebuilt(bool),
    /// At a rebuilt hub: a broker was given the publications that are kept for the predecessor.
    Backfilled {
        /// The receiving broker.
        broker: BrokerId,
        /// Whether the fact holds.
        holds: bool,
    },
    /// A hub has durable subscriptions of its own under a filter. Its leaves store that, and so does its successor.
    HubFilter {
        /// The hub.
        hub: BrokerId,
        /// The topic filter.
        filter: String,
        /// Whether the fact holds.
        holds: bool,
    },
    /// A channel of any broker whose named objects take publications, or did so (INT-18).
    KnownChannel {
        /// That broker.
        broker: BrokerId,
        /// The channel's name in the network.
        name: String,
        /// Its state.
        channel: Option<KnownChannel>,
    },
    /// How many of those channels a hub has seen close. The hub stores that, and so do its leaves.
    Closings {
        /// The hub.
        hub: BrokerId,
        /// The count.
        count: Option<u64>,
    },
    /// At a leaf: another hub has told of a closing since this one went offline, so its count is outdated.
    OutdatedHub {
        /// The offline hub.
        hub: BrokerId,
        /// Whether the fact holds.
        holds: bool,
    },
    /// A peer has a remote join or an interest setting for a channel, which holds while that peer is offline (INT-18).
    RoutedByPeer {
        /// The channel.
        channel: String,
        /// The peer.
        peer: BrokerId,
        /// Whether the fact holds.
        holds: bool,
    },
    /// At a leaf: a hub has yet to get a copy of the publications that waited for the other hubs when it was first linked (NET-1504).
    NewHub {
        /// The hub's name.
        name: String,
        /// Whether the fact holds.
        holds: bool,
    },
    /// At a leaf: the publications that one hub alone gets (NET-1507).
    Delegation(Option<Delegation>),
    /// A subscription no longer waits for its unreachable home. This holds until the home returns or is replaced.
    HomeResolved {
        /// The subscription's id.
        subscription: String,
        /// Whether the fact holds.
        holds: bool,
    },
    /// The table `mqi` of the preceding `Defined` record. It ends with that definition.
    MqiAttributes(MqiAttributes),
    /// The settings `advertise` and `balance` of the preceding `Defined` record. They end with that definition.
    Advertised {
        /// The name of the alias, remote queue or broker alias.
        name: String,
        /// The settings.
        settings: AdvertisedSettings,
    },
    /// The balanced instances of a name at other brokers, so that it resolves before the links are up (RES-L15).
    Instances {
        /// The advertised name.
        name: String,
        /// The instances, sorted by id.
        instances: Vec<KnownInstance>,
    },
    /// A message waits for its redelivery delay (AK-7).
    Delayed {
        /// Its queue or named object.
        place: Place,
        /// Its event id.
        event: EventId,
        /// The delay.
        delay: Option<RedeliveryDelay>,
    },
    /// The identity of a user of the configuration file (USR-6).
    UserIdentity {
        /// The user's name. For a removed user, the principal that owns its sessions and subscriptions.
        principal: String,
        /// Its identity.
        identity: Option<UserIdentity>,
    },
    /// A subscription that has outlasted its definition, because it has a backlog (CFG-13).
    Leftover {
        /// Its named object.
        object: ObjectKey,
        /// Its origin.
        leftover: Option<Leftover>,
    },
    /// At a rebuilt broker: the publications that arrived before a durable subscriber was back (NET-1508).
    Missed {
        /// The subscription or MQTT session.
        object: ObjectKey,
        /// One of its topic filters.
        filter: String,
        /// The ids of the publications that it has yet to be offered.
        range: Option<Range<EventId>>,
    },
    /// In a cluster: a temporary queue that its client restores after a change of leader (OW-9).
    TemporaryQueue {
        /// The queue's name.
        name: String,
        /// The only user who may restore it.
        user: Option<String>,
    },
    /// Whether an operator has suspended the broker, so that others avoid its advertised instances (RES-L17).
    Suspended(bool),
    /// A link of any broker in the network, as it was when it was last up (HI-9).
    KnownLink {
        /// The broker that has defined it.
        broker: BrokerId,
        /// Its name there.
        name: String,
        /// Its state.
        link: Option<Box<KnownLink>>,
    },
    /// The user who owns a client's durable subscription to a channel (AU-33). It ends with the subscription.
    Subscriber {
        /// The subscription.
        object: ObjectKey,
        /// The user's name, or the principal of a deleted user.
        user: Option<String>,
    },
    /// An ACL entry allows something to a user who was deleted (USR-7).
    FormerGrant {
        /// The entry's name.
        entry: String,
        /// The principal that stands for the deleted user.
        principal: Option<String>,
    },
    /// The topics that an ACL entry goes on denying, although their definition was deleted or hidden (AU-7).
    DeniedTopics {
        /// The entry's name.
        entry: String,
        /// The topic strings.
        topics: Vec<String>,
    },
    /// A fact whose kind or value this release can't read. It is kept unchanged.
    Unknown(RawFact),
}

impl From<Fact> for crate::Record {
    fn from(fact: Fact) -> Self {
        Self::Fact(Box::new(fact))
    }
}

/// The settings of a definition in the configuration file. They are held as JSON text, which is far smaller than a map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileSettings(String);

impl FileSettings {
    /// Encodes the settings.
    #[must_use]
    pub fn new(members: Members) -> Self {
        Self(serde_json::Value::Object(members).to_string())
    }

    /// The settings by name.
    #[must_use]
    pub fn members(&self) -> Members {
        // Only the default value is no JSON object.
        serde_json::from_str(&self.0).unwrap_or_default()
    }
}

/// Tells the messages that were stored by the rules of an earlier release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upgrade {
    /// That release's minor version: 3 for 0.3.
    pub from: u8,
    /// They arrived up to this time.
    pub until: WallMs,
}

/// Distinguishes a network subscription from a later one with the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscriptionGeneration {
    /// The member `line` of its definition.
    pub line: WallMs,
    /// The member `after` of its definition.
    pub after: WallMs,
}

/// The delay that follows a failed delivery attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RedeliveryDelay {
    /// When the attempt failed.
    pub since: WallMs,
    /// The length in milliseconds.
    pub length: u64,
    /// The message's counted attempts. Older releases keep the fact and deliver the message, so another count makes it void.
    pub attempts: u32,
}

/// Recognises a user that returns to the configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserIdentity {
    /// A salted or keyed hash of its credentials.
    pub verifier: String,
    /// The network subscriptions that it lost when it was removed, by id.
    pub disowned: BTreeMap<String, SubscriptionGeneration>,
}

/// The origin of a subscription that only keeps a backlog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leftover {
    /// The kind of its definition: a bridge or a subscription.
    pub noun: Noun,
    /// The name of that definition.
    pub name: String,
    /// The name of the subscription that continues behind this backlog, if it exists.
    pub successor: String,
    /// The last event that can belong to the backlog.
    pub last: EventId,
}

/// Messages that are to be resent around one relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResendBatch {
    /// The lost relay's name.
    pub relay: String,
    /// The broker with the consumer.
    pub owner: BrokerId,
    /// The messages about which the owner has not answered, with their origins and ordering keys.
    pub pending: BTreeMap<EventId, (Origin, u16)>,
    /// Whether later messages of these keys wait. A time limit or an operator ends that.
    pub is_awaited: bool,
}

/// The publications that a leaf gives to one hub alone, by their ids in `$topics`. The range is stored, because the joins to all
/// hubs must agree on it, whenever they run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegation {
    /// The hub.
    pub hub: BrokerId,
    /// Its name.
    pub name: String,
    /// The first id of the range.
    pub first: EventId,
    /// The first id behind the range; `None` while the delegation lasts.
    pub end: Option<EventId>,
}

/// Settings that releases up to 0.5 can't read inside a definition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvertisedSettings {
    /// The definition's target. Those releases keep this fact when they replace the definition, so one with another target is ignored.
    pub target: String,
    /// The setting `advertise`.
    pub advertise: bool,
    /// The setting `balance`.
    pub balance: Option<Box<BalanceSettings>>,
}

/// Another broker's instance of an advertised name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownInstance {
    /// The broker's id.
    pub id: BrokerId,
    /// The broker's name.
    pub broker: String,
    /// Its latest advertisement.
    pub advertisement: Advertisement,
}

/// Whether the named objects of a channel take publications.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KnownChannel {
    /// They do.
    Open,
    /// At a hub: they did until the closing with this number.
    Closed(u64),
}

/// One end of a link, with all that decides which topics cross it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownLink {
    /// The broker at the other end.
    pub to: BrokerId,
    /// Whether messages cross from this end to the other.
    pub sends: bool,
    /// Its cost.
    pub cost: u16,
    /// Its filters and hop limits.
    pub limits: LinkLimits,
    /// The permissions that this end gives to the other one, and its inbound filters.
    pub border: Border,
    /// Whether the broker at this end is a leaf.
    pub is_of_leaf: bool,
}

/// The MQI attributes of an alias, a remote queue or a topic object. Release 0.4 can't read them inside the definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MqiAttributes {
    /// The kind of the definition.
    pub noun: Noun,
    /// Its name.
    pub name: String,
    /// Its target. Release 0.4 keeps this fact when it replaces the definition, so one with another target is ignored.
    pub target: String,
    /// The attributes.
    pub settings: Box<MqiSettings>,
}
