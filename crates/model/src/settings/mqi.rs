//! Attributes of IBM MQ's objects that only applications of the MQI library observe (MQI-21).

use super::TriggerType;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The form in which `MQGET` returns message properties unless its options choose one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PropertyControl {
    /// In an MQRFH2 header, if the sender has set any.
    Compat,
    /// Only in a message handle.
    None,
    /// In an MQRFH2 header, including those that the broker has added.
    All,
    /// The same, even if the application passes a message handle.
    Force,
}

/// Attributes for MQI applications. A handle keeps the values that it was opened with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MqiSettings {
    /// Priority of messages that are put with MQPRI_PRIORITY_AS_Q_DEF (DEFPRTY). Not set: 4.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 9))]
    pub default_priority: Option<u8>,
    /// Persistence of puts with MQPER_PERSISTENCE_AS_Q_DEF (DEFPSIST). Not set: persistent only for streams and queues of other brokers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_persistent: Option<bool>,
    /// How MQGET returns message properties by default (PROPCTL). Not set: compat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub properties: Option<PropertyControl>,
    /// Whether MQOO_INPUT_AS_Q_DEF opens the queue for exclusive input (DEFSOPT).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exclusive_input: Option<bool>,
    /// Maximum data length of a put (MAXMSGL). max_message_size also counts the message descriptor.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 1_073_741_824), extend("x-unit" = "bytes"))]
    pub max_length: Option<u64>,
    /// Trigger type used when TRIGGER or MQSET enables triggering (TRIGTYPE).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trigger_type: Option<TriggerType>,
    /// IBM MQ cluster name (CLUSTER). If set, a remote queue resolves to a reachable broker that advertises the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// For topic objects: whether retained publications are shared with linked brokers that also set this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share_retained: Option<bool>,
}

impl MqiSettings {
    /// The attach property that carries them to the MQI library (AM-22).
    pub const PROPERTY: &str = "postroad:mqi";

    /// The settings as JSON text.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::Value::Object(crate::fields::held(self)).to_string()
    }

    /// Reads the result of [`Self::to_json`].
    #[must_use]
    pub fn from_json(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }
}
