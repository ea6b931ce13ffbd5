//! Load balancing over the instances of an advertised name (RES-L15).

use super::MqiSettings;
use crate::fields::Fault;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU8;

/// The pools of an instance must fit into one entry of the network table.
const MAX_POOL_BYTES: usize = 2_048;

/// How long a sender keeps the instance that was chosen for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Binding {
    /// For all messages of a producer.
    #[default]
    Producer,
    /// For one message.
    Message,
    /// For all messages of a message group.
    Group,
}

impl Binding {
    /// The value as settings and addresses spell it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Producer => "producer",
            Self::Message => "message",
            Self::Group => "group",
        }
    }
}

impl std::str::FromStr for Binding {
    type Err = serde::de::value::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::deserialize(serde::de::value::StrDeserializer::new(text))
    }
}

/// Load balancing over the brokers that advertise a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BalanceSettings {
    /// Whether an instance is chosen for each producer, message or message group (DEFBIND).
    pub bind: Binding,
    /// Only the reachable instances with the highest priority get messages (CLWLPRTY).
    #[schemars(range(max = 9))]
    pub priority: u8,
    /// For queues: whether local producers use the local instance while it accepts messages (CLWLUSEQ).
    pub prefer_local: bool,
    /// Pools to which the instance belongs (CLUSTER, CLUSNL). Empty: all.
    pub pools: Vec<String>,
}

impl Default for BalanceSettings {
    fn default() -> Self {
        Self { bind: Binding::default(), priority: 0, prefer_local: true, pools: Vec::new() }
    }
}

impl BalanceSettings {
    /// Whether a broker that is a member of these pools uses the instance.
    #[must_use]
    pub fn is_visible_in(&self, pools: &[String]) -> bool {
        pools.is_empty() || self.pools.is_empty() || self.pools.iter().any(|pool| pools.contains(pool))
    }

    pub(crate) fn conflict(&self) -> Option<Fault> {
        let size = serde_json::Value::from(self.pools.clone()).to_string().len();
        (size > MAX_POOL_BYTES)
            .then(|| Fault::new("balance.pools", "exceeds 2 KiB", "use fewer or shorter names"))
    }
}

/// The properties of an instance that its broker publishes to the network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Advertisement {
    /// Whether the name is that of a broker alias, instead of a queue.
    pub is_broker_alias: bool,
    /// Whether the instance refuses messages.
    pub is_put_disabled: bool,
    /// Whether the instance drops a second message with the same message-id.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub detects_duplicates: bool,
    /// Whether its broker is suspended.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended: bool,
    /// Its broker's `balance_priority`, unless that is 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_priority: Option<NonZeroU8>,
    /// Its setting `balance`.
    pub balance: Option<Box<BalanceSettings>>,
    /// The defaults for MQI applications that send to it.
    pub mqi: Option<Box<MqiSettings>>,
}
