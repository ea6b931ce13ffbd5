//! Settings of a named object.

use super::{RedeliverySettings, Scope, Start};
use crate::definition::{Form, Noun};
use crate::fields::{Fault, Settings};
use crate::id::EventId;
use crate::inherit::Inheritance;
use crate::refusal::Code;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How consumers share a named object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ObjectType {
    /// One consumer at a time, in event order.
    #[default]
    Exclusive,
    /// Competing consumers; each event goes to one of them.
    Shared,
    /// Several consumers take turns, one event at a time.
    Serial,
    /// The first consumer is active, and the next one takes over when it leaves.
    Priority,
}

/// The events that one acknowledgement finishes (EX-3, EX-4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AckPolicy {
    /// The event and all earlier ones.
    Cumulative,
    /// Only the event.
    Individual,
}

/// The owner of selectors on a shared object: the object or each consumer (SH-9).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FilterBinding {
    /// All consumers have the same selector, and the object collects only matching events.
    #[default]
    Object,
    /// Each consumer has its own selector, which does not limit what the object collects.
    Consumer,
}

/// Treatment of a second consumer of an exclusive object (EX-5).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Takeover {
    /// The second consumer is refused.
    #[default]
    Refuse,
    /// The second consumer takes over, and the first one is detached.
    Steal,
}

/// Effect on a durable subscription when its client attaches again with another definition (AM-11).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OnDefinitionChange {
    /// The subscription is replaced, and its backlog is deleted.
    #[default]
    Recreate,
    /// The client is refused, and the backlog stays.
    Refuse,
}

/// When a client's durable subscription begins to expire: the expiry policy of its terminus (AM-6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ExpiryPolicy {
    /// Only its client or an operator deletes it.
    #[default]
    Never,
    /// When its link is detached.
    LinkDetach,
    /// When its session ends.
    SessionEnd,
    /// When its connection closes.
    ConnectionClose,
}

/// Settings of a subscription that reads topics, not one channel. The broker fills them in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicReader {
    /// The topic, or a filter with wildcards.
    pub filter: String,
    /// The queue that takes what is published. Blank: one of its own, from which its consumers take it.
    pub to: String,
    /// The header before the data of each message in that queue.
    pub form: Form,
    /// The topic string of the stream on which a queued program subscribed: it does not see that part of topics.
    pub stream: String,
    /// The correlation id that each message gets, if the queued program asked for that.
    pub correlation_id: String,
    /// When it ends, in wall-clock milliseconds; 0 for never.
    pub until: u64,
    /// The user who subscribed, if he is not to have all that matches.
    pub user: String,
    /// Only publications of this broker.
    pub is_local: bool,
    /// The header of a retained publication says that it is one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub marks_retained: bool,
    /// Whether the messages in the queue are persistent; `None`: as they were published.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub persistence: Option<bool>,
    /// Publications are delivered only on request (`PubOnReqOnly`).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub on_request: bool,
    /// A pattern with the character wildcards of MQRFH, which the topic below the stream must also match.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// For the queue of a virtual topic: why this broker fills it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub virtual_role: Option<super::VirtualRole>,
}

impl TopicReader {
    /// Whether other brokers are asked for its topics.
    #[must_use]
    pub const fn asks_peers(&self) -> bool {
        !self.is_local && matches!(self.virtual_role, None | Some(super::VirtualRole::Subscribing))
    }
}

/// Settings of a named object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NamedObjectSettings {
    /// How events are distributed among consumers.
    #[serde(rename = "type")]
    pub object_type: ObjectType,
    /// Whether the object survives a broker restart. It can't be changed later.
    pub persistent: bool,
    /// Replication scope. Ignored by a cluster, which replicates every store.
    pub scope: Scope,
    /// Start position: new, all or an event id.
    #[schemars(extend("x-once" = true))]
    pub start_event_id: Start,
    /// Selector that events must match.
    #[schemars(extend("x-is" = "selector"))]
    pub selector: Option<String>,
    /// Whether a selector applies per consumer or to the object. Ignored by exclusive objects.
    pub filter_binding: FilterBinding,
    /// Number of consumers that a shared object needs before dispatch starts. 0: one.
    #[schemars(range(max = 1_000))]
    pub consumers_before_dispatch: u32,
    /// Maximum wait for consumers_before_dispatch. 0: no limit.
    #[schemars(extend("x-unit" = "ms"))]
    pub delay_before_dispatch: u64,
    /// Whether to exclude events that the consumer itself published.
    pub no_local: bool,
    /// Whether acknowledgements are individual or cumulative. Not set: individual for subscriptions that clients create, otherwise
    /// cumulative.
    pub ack_policy: Option<AckPolicy>,
    /// Behaviour when a second consumer attaches.
    pub consumer_takeover: Takeover,
    /// Behaviour when a client resubscribes with a different topic or selector.
    pub on_definition_change: OnDefinitionChange,
    /// Whether delivery is enabled. If false, events accumulate.
    pub enabled: bool,
    /// Condition that starts a subscription's expiry timeout. Set only by clients.
    pub expiry_policy: ExpiryPolicy,
    /// Time from the expiry_policy condition until the subscription is deleted. Set only by clients.
    #[schemars(extend("x-unit" = "s"))]
    pub expiry_timeout: u32,
    /// Queue that receives messages that expire in the backlog. Not set: they are dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-is" = "queue", "x-blank" = true))]
    pub expiry_queue: Option<String>,
    /// Maximum number of messages in the backlog; the oldest are dropped. 0: no limit.
    #[serde(skip_serializing_if = "super::store::is_zero")]
    #[schemars(range(max = 2_147_483_646), extend("x-code" = "BAD_CAPACITY", "default" = 0))]
    pub capacity: u64,
    /// Maximum total size of the backlog; the oldest messages are dropped. 0: no limit.
    #[serde(skip_serializing_if = "super::store::is_zero")]
    #[schemars(extend("x-unit" = "bytes", "default" = 0))]
    pub max_bytes: u64,
    /// Time without a consumer after which a client's durable subscription is deleted with its backlog. Set it in a policy. 0: never.
    #[serde(skip_serializing_if = "super::store::is_zero")]
    #[schemars(extend("x-unit" = "ms", "default" = 0))]
    pub offline_timeout: u64,
    /// Selectors that it had before an operator gave it another one, each with the last event to which it applies.
    #[schemars(skip)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<(EventId, Option<String>)>,
    /// For a subscription to topics: which, and where they go.
    #[schemars(skip)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<Box<TopicReader>>,
    /// Redelivery and dead letters.
    #[serde(flatten)]
    pub redelivery: RedeliverySettings,
    /// Which settings are its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub inheritance: Option<Box<Inheritance>>,
}

impl NamedObjectSettings {
    /// Whether the backlog has a length or byte limit.
    #[must_use]
    pub const fn limits_backlog(&self) -> bool {
        self.capacity > 0 || self.max_bytes > 0
    }

    /// Whether the selector of a consumer becomes the object's (SH-9).
    #[must_use]
    pub fn binds_selectors(&self) -> bool {
        let is_shared = self.object_type != ObjectType::Exclusive;
        is_shared && self.selector.is_none() && self.filter_binding == FilterBinding::Object
    }
}

impl Default for NamedObjectSettings {
    fn default() -> Self {
        Self {
            object_type: ObjectType::default(),
            persistent: true,
            scope: Scope::default(),
            start_event_id: Start::default(),
            selector: None,
            filter_binding: FilterBinding::default(),
            consumers_before_dispatch: 0,
            delay_before_dispatch: 0,
            no_local: false,
            ack_policy: None,
            consumer_takeover: Takeover::default(),
            on_definition_change: OnDefinitionChange::default(),
            enabled: true,
            expiry_policy: ExpiryPolicy::default(),
            expiry_timeout: 0,
            expiry_queue: None,
            capacity: 0,
            max_bytes: 0,
            offline_timeout: 0,
            earlier: Vec::new(),
            topics: None,
            redelivery: RedeliverySettings::default(),
            inheritance: None,
        }
    }
}

/// Checks objects that operators define; those that clients make are not checked here.
impl Settings for NamedObjectSettings {
    const NOUN: Noun = Noun::NamedObject;

    fn conflicts(&self) -> Vec<Fault> {
        let unsupported = |setting: &str, why: &str, advice: &str| {
            Fault::new(setting, why, advice).with_code(Code::NotSupported)
        };
        let is_shared = self.object_type != ObjectType::Exclusive;
        let kind = (is_shared && self.ack_policy == Some(AckPolicy::Cumulative)).then(|| {
            let why = "can't be cumulative: competing consumers acknowledge each event individually";
            unsupported("ack_policy", why, "remove it, or set type = \"exclusive\"")
        });
        let expires = self.expiry_policy != ExpiryPolicy::Never || self.expiry_timeout > 0;
        let expiry = expires.then(|| {
            let why = "can't be set: only durable subscriptions created by clients can expire";
            unsupported("expiry_policy", why, "remove it")
        });
        let scope = self.scope.conflict().map(|fault| fault.with_code(Code::ObjectNotAllowedHere));
        [kind, expiry, self.redelivery.conflict(), scope].into_iter().flatten().collect()
    }
}
