//! Settings that operators can make, with help, units, bounds and defaults.
//!
//! Each setting stands once, as a field of a type here. The file, flags, REST bodies and the journal all use these types;
//! [`crate::fields`] says how people write them. Durations are held as milliseconds, sizes as bytes.

mod balance;
mod broker;
mod channel;
mod dead_letters;
mod forwarding;
mod join;
mod mqi;
mod named_object;
mod queue;
mod redelivery;
mod start;
mod store;
mod trigger;
mod users;
mod virtual_topic;

pub use balance::{Advertisement, BalanceSettings, Binding};
pub use broker::{
    ArrivalRename, BrokerSettings, Changes, DeadLetterRouting, Defaults, InterestRule, ReplyRouting, Routing,
    UnknownKind, Zone,
};
pub use channel::{ChannelSettings, InterestFilter, PublishKey, Replay, Retention};
pub use dead_letters::{DeadLetterAction, DeadLetterRule};
pub use forwarding::{Divert, ForwardingSettings, Reroute};
pub use join::{JoinRole, JoinSettings, OnBlock};
pub use mqi::{MqiSettings, PropertyControl};
pub use named_object::{
    AckPolicy, ExpiryPolicy, FilterBinding, NamedObjectSettings, ObjectType, OnDefinitionChange, Takeover,
    TopicReader,
};
pub use queue::QueueSettings;
pub use redelivery::RedeliverySettings;
pub use start::Start;
pub use store::{DedupeSettings, LateCopies, PublisherDedupe, Scope, StoreType};
pub use trigger::{TriggerSettings, TriggerType};
pub use users::{Limit, UserLimits};
pub use virtual_topic::{VirtualRole, VirtualTopic, VirtualTopicRule};

crate::described!(ChannelSettings, QueueSettings, NamedObjectSettings, JoinSettings);
