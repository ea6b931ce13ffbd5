//! Settings of a queue.

use super::{
    BalanceSettings, DedupeSettings, ForwardingSettings, MqiSettings, PublisherDedupe, RedeliverySettings,
    Scope, StoreType, TriggerSettings, TriggerType,
};
use crate::address::Address;
use crate::definition::Noun;
use crate::fields::{Fault, Settings};
use crate::id::WallMs;
use crate::inherit::Inheritance;
use crate::refusal::Code;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Settings of a queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct QueueSettings {
    /// Persistence of messages.
    #[serde(rename = "type")]
    pub store_type: StoreType,
    /// Maximum retention time of a message (time to live). It is then dropped, unless `expiry_queue` is set. 0: no limit.
    #[schemars(extend("x-unit" = "ms"))]
    pub ttl: u64,
    /// Maximum number of messages (queue length limit). 0: no limit.
    #[schemars(range(max = 2_147_483_646), extend("x-code" = "BAD_CAPACITY"))]
    pub capacity: u32,
    /// Maximum total size of messages. 0: no limit.
    #[serde(skip_serializing_if = "super::store::is_zero")]
    #[schemars(extend("x-unit" = "bytes", "default" = 0))]
    pub max_bytes: u64,
    /// Overflow behaviour: true refuses new messages, false drops the oldest.
    pub honour_capacity: bool,
    /// Whether a full queue blocks producers instead of refusing their messages. Needs honour_capacity.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub block_when_full: bool,
    /// With block_when_full: refuse new messages once a full queue has not drained for this long. 0: no limit.
    #[serde(skip_serializing_if = "super::store::is_zero")]
    #[schemars(extend("x-unit" = "ms", "default" = 0))]
    pub block_timeout: u64,
    /// Local channel or queue that receives messages removed by ttl or capacity.
    #[schemars(extend("x-blank" = true))]
    pub dead_event_store: Option<String>,
    /// Queue that receives expired messages.
    #[schemars(extend("x-is" = "queue", "x-blank" = true))]
    pub expiry_queue: Option<String>,
    /// Queue, channel or topic that gets a copy of each new message, for audit or replay (STREAMQ).
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-blank" = true))]
    pub copy_to: Option<Box<str>>,
    /// Whether a message is refused if its copy can't be stored. If false, the copy is dropped (STRMQOS).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub copy_required: bool,
    /// Time to live of messages that are sent without one. 0: none.
    #[schemars(extend("x-unit" = "ms"))]
    pub expiry_default: u64,
    /// Minimum time to live. Ignored if expiry_default is set. 0: no minimum.
    #[schemars(extend("x-unit" = "ms"))]
    pub expiry_min: u64,
    /// Maximum time to live, also for messages that are sent without one. Ignored if expiry_default is set. 0: no maximum.
    #[schemars(extend("x-unit" = "ms"))]
    pub expiry_max: u64,
    /// Whether to ignore the messages' time to live and the `expiry_` settings. `ttl` still applies.
    pub no_expiry: bool,
    /// Whether it is a transmission queue, which holds messages for a link. Clients can't send to it or consume from it.
    pub transmission: bool,
    /// Whether the queue accepts queued publish/subscribe commands, which the broker executes. Clients can't consume from it.
    pub stream: bool,
    /// Whether the queue accepts new messages. If false, producers get PUT_INHIBITED, and consumers can still empty it.
    #[serde(skip_serializing_if = "super::store::is_true")]
    #[schemars(extend("default" = true))]
    pub put: bool,
    /// Whether delivery to consumers is paused. Producers can still send.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub paused: bool,
    /// Whether linked brokers with use_advertised can address the queue by name, even without consumers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub advertise: bool,
    /// Load balancing over all brokers that advertise this name. Not set: each sending broker uses one of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balance: Option<Box<BalanceSettings>>,
    /// Whether only one consumer at a time receives messages (single active consumer).
    pub exclusive: bool,
    /// Whether message groups move to consumers and linked brokers that have fewer. Their order is kept.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub rebalance_groups: bool,
    /// Prefetch for OpenWire consumers that use the client default of 1000. Not set: 1000.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 32_767))]
    pub default_prefetch: Option<u32>,
    /// Number of consumers needed before dispatch starts. 0: one.
    #[schemars(range(max = 1_000))]
    pub consumers_before_dispatch: u32,
    /// Maximum wait for consumers_before_dispatch. 0: no limit.
    #[schemars(extend("x-unit" = "ms"))]
    pub delay_before_dispatch: u64,
    /// Highest priority that the queue distinguishes. 0: priorities are ignored.
    #[schemars(range(max = 9))]
    pub max_priority: u8,
    /// Replication scope. Ignored by a cluster, which replicates every store.
    pub scope: Scope,
    /// Id of the first message.
    #[schemars(range(min = 1, max = i64::MAX), extend("x-once" = true))]
    pub first_event_id: u64,
    /// Duplicate detection by message-id.
    pub publisher_dedupe: PublisherDedupe,
    /// Duplicate detection window for message-ids.
    #[schemars(extend("x-unit" = "ms"))]
    pub publisher_dedupe_window: u64,
    /// Duplicate detection for messages that arrive through joins.
    pub dedupe: DedupeSettings,
    /// Whether consumers see a message's origin store.
    pub expose_origin: bool,
    /// Maximum message size. 0: the broker's limit.
    #[schemars(range(max = 1_073_741_824), extend("x-unit" = "bytes"))]
    pub max_message_size: u64,
    /// Whether a message released by an active AMQP consumer counts as a failed delivery. Qpid JMS releases it when a listener
    /// throws. The outcome `modified` without flags, which Python's `release()` sends, counts too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub count_released: bool,
    /// Trigger settings, for starting a consumer through a trigger monitor. Not set: no triggering.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Box<TriggerSettings>>,
    /// Attributes that apply only to MQI applications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mqi: Option<Box<MqiSettings>>,
    /// Redelivery and dead letters.
    #[serde(flatten)]
    pub redelivery: RedeliverySettings,
    /// Consumers at other brokers.
    #[serde(flatten)]
    pub forwarding: ForwardingSettings,
    /// Which settings are its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub inheritance: Option<Box<Inheritance>>,
}

impl Default for QueueSettings {
    fn default() -> Self {
        Self {
            store_type: StoreType::default(),
            ttl: 0,
            capacity: 0,
            max_bytes: 0,
            honour_capacity: true,
            block_when_full: false,
            block_timeout: 0,
            dead_event_store: None,
            expiry_queue: None,
            copy_to: None,
            copy_required: false,
            expiry_default: 0,
            expiry_min: 0,
            expiry_max: 0,
            no_expiry: false,
            transmission: false,
            stream: false,
            put: true,
            paused: false,
            advertise: false,
            balance: None,
            exclusive: false,
            rebalance_groups: false,
            default_prefetch: None,
            consumers_before_dispatch: 0,
            delay_before_dispatch: 0,
            max_priority: 9,
            scope: Scope::default(),
            first_event_id: 1,
            publisher_dedupe: PublisherDedupe::default(),
            publisher_dedupe_window: 600_000,
            dedupe: DedupeSettings::default(),
            expose_origin: true,
            max_message_size: 0,
            count_released: false,
            trigger: None,
            mqi: None,
            redelivery: RedeliverySettings::default(),
            forwarding: ForwardingSettings::default(),
            inheritance: None,
        }
    }
}

impl Settings for QueueSettings {
    const NOUN: Noun = Noun::Queue;

    fn conflicts(&self) -> Vec<Fault> {
        let transient = (self.store_type == StoreType::Transient).then(|| {
            let advice = "a queue always retains its backlog; use \"reliable\" for in-memory storage";
            Fault::new("type", "can't be transient", advice).with_code(Code::NotSupported)
        });
        let expiry = (self.expiry_max > 0 && self.expiry_min > self.expiry_max)
            .then(|| Fault::new("expiry_min", "exceeds expiry_max", "lower expiry_min, or raise expiry_max"));
        let stream = (self.stream && self.transmission).then(|| {
            Fault::new(
                "stream",
                "can't be enabled on a transmission queue",
                "create a separate queue for the stream",
            )
        });
        let trigger = (self.active_trigger().is_some() && (self.stream || self.transmission)).then(|| {
            Fault::new("trigger", "can't be set on a queue that the broker itself consumes", "remove it")
        });
        let balance = self.balance.as_deref().and_then(BalanceSettings::conflict);
        let copy =
            self.copy_to.as_deref().and_then(|address| Address::parse(address, None).err()).map(|refusal| {
                Fault::new("copy_to", "is not a valid address", refusal.message).with_code(refusal.code)
            });
        let faults = [
            transient,
            balance,
            expiry,
            stream,
            trigger,
            copy,
            self.redelivery.conflict(),
            self.scope.conflict(),
        ];
        faults.into_iter().flatten().chain(self.trigger.iter().flat_map(|it| it.faults())).collect()
    }
}

impl QueueSettings {
    /// Its trigger, unless that is off.
    #[must_use]
    pub fn active_trigger(&self) -> Option<&TriggerSettings> {
        self.trigger.as_deref().filter(|trigger| trigger.trigger_type != TriggerType::Off)
    }

    /// When a message that comes at `now` expires, if its sender wants it to at `asked`; 0 means never, for both (QU-6).
    /// `no_expiry` goes before `expiry_default`, that before `expiry_min` and `expiry_max`.
    #[must_use]
    pub const fn expires_at(&self, now: WallMs, asked: WallMs) -> WallMs {
        if self.no_expiry {
            return 0;
        }
        if self.expiry_default > 0 {
            return if asked == 0 { now.saturating_add(self.expiry_default) } else { asked };
        }
        let (least, most) = (now.saturating_add(self.expiry_min), now.saturating_add(self.expiry_max));
        if self.expiry_max > 0 && (asked == 0 || asked > most) {
            return most;
        }
        if self.expiry_min > 0 && asked < least { least } else { asked }
    }
}
