//! Definitions that give queues and brokers other names.

use super::filter::DestinationKind;
use super::{Noun, bad_if_written, bad_name};
use crate::fields::{Fault, Settings};
use crate::name::{
    check_broker_name, check_channel_name, check_object_name, check_queue_name, normalise_channel_name,
};
use crate::settings::{BalanceSettings, MqiSettings, QueueSettings};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Settings of an alias: another name for something here (RES-L5, RES-L6).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AliasSettings {
    /// Target queue, channel or remote queue; required. With kind = "topic", also topic-object://NAME.
    pub target: String,
    /// Whether the target is a queue or a channel.
    pub kind: DestinationKind,
    /// Whether messages may be sent to this name.
    pub put: bool,
    /// Whether messages may be consumed through this name.
    pub get: bool,
    /// Queue from which consumers of this alias receive. Not set: the target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub get_from: Option<String>,
    /// Default priority of messages sent to this name.
    #[schemars(range(max = 9))]
    pub default_priority: Option<u8>,
    /// Default persistence of messages sent to this name.
    pub default_persistent: Option<bool>,
    /// Whether linked brokers with use_advertised can use this name.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub advertise: bool,
    /// Load balancing over all brokers that advertise this name. Not set: each sending broker uses one of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balance: Option<Box<BalanceSettings>>,
    /// Attributes that apply only to MQI applications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mqi: Option<Box<MqiSettings>>,
}

impl Default for AliasSettings {
    fn default() -> Self {
        Self {
            target: String::new(),
            kind: DestinationKind::default(),
            put: true,
            get: true,
            get_from: None,
            default_priority: None,
            default_persistent: None,
            advertise: false,
            balance: None,
            mqi: None,
        }
    }
}

impl AliasSettings {
    /// The name of the topic object that is its target, and what is written behind that name.
    #[must_use]
    pub fn topic_object(&self) -> Option<&str> {
        self.target
            .strip_prefix("topic-object://")
            .filter(|name| self.kind == DestinationKind::Topic && !name.is_empty())
    }
}

impl Settings for AliasSettings {
    const NOUN: Noun = Noun::Alias;

    fn conflicts(&self) -> Vec<Fault> {
        let target = self.target.as_str();
        let fault = match self.kind {
            _ if target.is_empty() => {
                Some(Fault::new("target", "is missing", "specify the name of a queue or channel"))
            }
            _ if self.topic_object().is_some() => bad_name("target", check_object_name(target)),
            DestinationKind::Queue => bad_name("target", check_queue_name(target)),
            DestinationKind::Topic => bad_name("target", check_channel_name(&normalise_channel_name(target))),
        };
        let source = self.get_from.as_deref().and_then(|queue| bad_name("get_from", check_queue_name(queue)));
        fault
            .into_iter()
            .chain(source)
            .chain(self.balance.as_deref().and_then(BalanceSettings::conflict))
            .collect()
    }
}

/// Settings of a remote definition: a local name for a queue of another broker (RES-L8).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RemoteSettings {
    /// Name of the queue at the remote broker; required.
    pub queue: String,
    /// Name of the remote broker, or a broker alias resolved along the route; required.
    pub broker: String,
    /// Transmission queue to use. Empty: selected by routing.
    pub xmitq: String,
    /// Whether the name is valid only as a reply-to address. Local clients can't send to it.
    pub reply_only: bool,
    /// Whether linked brokers with use_advertised can use this name.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub advertise: bool,
    /// Load balancing over all brokers that advertise this name. Not set: each sending broker uses one of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balance: Option<Box<BalanceSettings>>,
    /// Attributes that apply only to MQI applications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mqi: Option<Box<MqiSettings>>,
}

impl Settings for RemoteSettings {
    const NOUN: Noun = Noun::Remote;

    fn conflicts(&self) -> Vec<Fault> {
        let queue = match self.queue.as_str() {
            "" => {
                let advice = "specify the remote queue's name, or create a broker alias";
                Some(Fault::new("queue", "is missing", advice))
            }
            queue => bad_name("queue", check_queue_name(queue)),
        };
        let broker = match self.broker.as_str() {
            "" => Some(Fault::new(
                "broker",
                "is missing",
                "specify the broker that hosts the queue, or create an alias",
            )),
            broker => bad_name("broker", check_broker_name(broker)),
        };
        [queue, broker, bad_if_written("xmitq", &self.xmitq, check_queue_name)]
            .into_iter()
            .flatten()
            .chain(self.balance.as_deref().and_then(BalanceSettings::conflict))
            .collect()
    }
}

/// Settings of a broker alias: another name for a broker, or a choice of the transmission queue (RES-B4 to RES-B6).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BrokerAliasSettings {
    /// Target broker. Empty: this broker, or any member of its cluster.
    pub broker: String,
    /// Transmission queue to use. Empty: selected by routing.
    pub xmitq: String,
    /// Whether linked brokers with use_advertised can use this name.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub advertise: bool,
    /// Load balancing over all brokers that advertise this name. Not set: each sending broker uses one of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balance: Option<Box<BalanceSettings>>,
}

impl Settings for BrokerAliasSettings {
    const NOUN: Noun = Noun::BrokerAlias;

    fn conflicts(&self) -> Vec<Fault> {
        let broker = bad_if_written("broker", &self.broker, check_broker_name);
        broker
            .into_iter()
            .chain(bad_if_written("xmitq", &self.xmitq, check_queue_name))
            .chain(self.balance.as_deref().and_then(BalanceSettings::conflict))
            .collect()
    }
}

/// Settings of a template: those of the temporary queue that each client gets which opens it (RES-L4).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct TemplateSettings(pub QueueSettings);

impl Settings for TemplateSettings {
    const NOUN: Noun = Noun::Template;

    fn conflicts(&self) -> Vec<Fault> {
        let mut faults = self.0.conflicts();
        if self.0.trigger.is_some() {
            faults.push(Fault::new(
                "trigger",
                "can't be set for temporary queues",
                "set it on a defined queue",
            ));
        }
        faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::refusal::Code;

    #[test]
    fn what_a_definition_can_not_do_without_is_named() {
        let refusal = AliasSettings::default().check("AL").unwrap_err();
        assert_eq!((refusal.code, refusal.object.as_str()), (Code::BadValue, "AL"));
        assert!(refusal.message.starts_with("target of alias 'AL' is missing"), "{refusal}");
        let remote = RemoteSettings { queue: "PAY".into(), ..RemoteSettings::default() };
        assert!(remote.check("REM").unwrap_err().message.starts_with("broker of remote 'REM' is missing"));
        BrokerAliasSettings::default().check("B").unwrap();
    }

    #[test]
    fn targets_keep_to_the_names_of_their_kind() {
        let alias = |target: &str, kind| AliasSettings { target: target.into(), kind, ..Default::default() };
        alias("news/eu", DestinationKind::Topic).check("AL").unwrap();
        assert!(alias("news:eu", DestinationKind::Topic).check("AL").is_err());
        alias("news:eu", DestinationKind::Queue).check("AL").unwrap();
        let loud = AliasSettings { default_priority: Some(10), ..alias("q", DestinationKind::Queue) };
        assert_eq!(loud.check("AL").unwrap_err().code, Code::BadValue);
    }
}
