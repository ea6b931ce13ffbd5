//! Settings of a channel.

use super::{DedupeSettings, PublisherDedupe, Scope, StoreType};
use crate::definition::Noun;
use crate::fields::{Fault, Settings};
use crate::inherit::Inheritance;
use crate::refusal::Code;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The reason for which events leave a channel (RET-1 to RET-3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Retention {
    /// Events stay until time to live, capacity or a purge removes them.
    #[default]
    Log,
    /// An event is removed as soon as no subscriber or join needs it.
    Interest,
}

/// Which events a channel accepts from peer brokers through interest-based forwarding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum InterestFilter {
    /// All events.
    #[default]
    Off,
    /// Only events that match a subscriber's selector.
    Union,
}

/// A property by which newer events replace older ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishKey {
    /// The property whose value is the key.
    #[schemars(extend("x-is" = "name", "x-code" = "BAD_PUBLISH_KEY"))]
    pub name: String,
    /// Events retained per key.
    #[serde(default = "one")]
    #[schemars(range(min = 1), extend("x-code" = "BAD_PUBLISH_KEY"))]
    pub depth: u32,
}

const fn one() -> u32 {
    1
}

/// The events of a channel that a neighbour gets when its first subscriber comes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Replay {
    /// Only new events.
    #[default]
    New,
    /// Stored events too.
    All,
}

/// Settings of a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ChannelSettings {
    /// Persistence of events.
    #[serde(rename = "type")]
    pub store_type: StoreType,
    /// Maximum retention time of an event (time to live). 0: no limit.
    #[schemars(extend("x-unit" = "ms"))]
    pub ttl: u64,
    /// Maximum number of events. 0: no limit.
    #[schemars(range(max = 2_147_483_646), extend("x-code" = "BAD_CAPACITY"))]
    pub capacity: u32,
    /// Maximum total size of events. 0: no limit.
    #[serde(skip_serializing_if = "super::store::is_zero")]
    #[schemars(extend("x-unit" = "bytes", "default" = 0))]
    pub max_bytes: u64,
    /// Overflow behaviour: true refuses new events, false drops the oldest.
    pub honour_capacity: bool,
    /// Retention policy.
    pub retention: Retention,
    /// Local channel or queue that receives unconsumed events removed by ttl or capacity.
    #[schemars(extend("x-blank" = true))]
    pub dead_event_store: Option<String>,
    /// Last-value keys: only the newest events for each property value are retained.
    pub publish_keys: Vec<PublishKey>,
    /// Replication scope. Ignored by a cluster, which replicates every store.
    pub scope: Scope,
    /// Id of the first event.
    #[schemars(range(min = 1, max = i64::MAX), extend("x-once" = true))]
    pub first_event_id: u64,
    /// Duplicate detection by message-id.
    pub publisher_dedupe: PublisherDedupe,
    /// Duplicate detection window for message-ids.
    #[schemars(extend("x-unit" = "ms"))]
    pub publisher_dedupe_window: u64,
    /// Duplicate detection for events that arrive through joins.
    pub dedupe: DedupeSettings,
    /// Whether consumers see an event's origin store.
    pub expose_origin: bool,
    /// Maximum message size. 0: the broker's limit.
    #[schemars(range(max = 1_073_741_824), extend("x-unit" = "bytes"))]
    pub max_message_size: u64,
    /// Whether events are forwarded to peer brokers that have subscribers to the channel of the same name. Leaving it out means
    /// not set; an explicit `false` means off.
    pub can_send: bool,
    /// Whether to accept events from peer brokers while the channel has local subscribers. Leaving it out means not set; an explicit
    /// `false` means off.
    pub can_receive: bool,
    /// Filter for events from peer brokers, if can_receive is set.
    pub interest_filter: InterestFilter,
    /// Whether events received through interest-based forwarding are relayed to other peers.
    pub relay: bool,
    /// Maximum number of links that a relayed event may cross.
    #[schemars(range(min = 1))]
    pub relay_max_hops: u8,
    /// Which stored events are sent to a peer broker when its first subscriber attaches.
    pub replay: Replay,
    /// Which settings are its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub inheritance: Option<Box<Inheritance>>,
}

impl Default for ChannelSettings {
    fn default() -> Self {
        Self {
            store_type: StoreType::default(),
            ttl: 0,
            capacity: 0,
            max_bytes: 0,
            honour_capacity: true,
            retention: Retention::default(),
            dead_event_store: None,
            publish_keys: Vec::new(),
            scope: Scope::default(),
            first_event_id: 1,
            publisher_dedupe: PublisherDedupe::default(),
            publisher_dedupe_window: 600_000,
            dedupe: DedupeSettings::default(),
            expose_origin: true,
            max_message_size: 0,
            can_send: false,
            can_receive: false,
            interest_filter: InterestFilter::default(),
            relay: false,
            relay_max_hops: 3,
            replay: Replay::default(),
            inheritance: None,
        }
    }
}

impl ChannelSettings {
    /// Links that an event may cross in a row because of subscribers alone (INT-3, INT-15).
    #[must_use]
    pub const fn interest_hops(&self) -> u8 {
        if self.relay { self.relay_max_hops } else { 1 }
    }
}

impl Settings for ChannelSettings {
    const NOUN: Noun = Noun::Channel;

    fn conflicts(&self) -> Vec<Fault> {
        let repeated =
            self.publish_keys.iter().enumerate().filter(|(at, key)| {
                self.publish_keys.iter().take(*at).any(|earlier| earlier.name == key.name)
            });
        let twice = repeated.map(|(at, key)| {
            let why = format!("has a duplicate: '{}'", key.name);
            Fault::new(format!("publish_keys.{at}.name"), why, "remove the duplicate")
                .with_code(Code::BadPublishKey)
        });
        twice.chain(self.scope.conflict()).collect()
    }
}
