//! Application properties with which programs for other brokers ask for something.

use crate::annotations::{self, Delay};
use crate::ineffective::is_doubtful_property;
use crate::message::{DUPLICATE_ID, Message, bad_message, id_key};
use crate::refusal::{Code, Refusal};
use crate::report;
use postroad_amqp_codec::message::{Span, ValueRef, check_application_properties};

/// The beginning of the names of [`REPEATS`] and [`DELAY`].
const SCHEDULE_PREFIX: &str = "AMQ_SCHEDULED_";
/// The property with which ActiveMQ's clients ask for a later delivery, in milliseconds (QU-8).
pub(crate) const DELAY: &str = "AMQ_SCHEDULED_DELAY";
/// Properties with which ActiveMQ's clients ask for a repeated delivery. The adapters of OpenWire, AMQP and STOMP take them out (QU-10).
pub(crate) const REPEATS: [&str; 3] = ["AMQ_SCHEDULED_REPEAT", "AMQ_SCHEDULED_PERIOD", "AMQ_SCHEDULED_CRON"];
/// The beginning of the names of Artemis' properties.
const ARTEMIS_PREFIX: &str = "_AMQ_";
/// Properties with which Artemis' clients ask for a later delivery, in milliseconds since 1970 (QU-8).
pub(crate) const DELIVERY_TIMES: [&str; 2] = ["_AMQ_SCHED_DELIVERY", "AMQ_SCHEDULED_TIME"];
/// Properties with which clients that can't set annotations ask for a retained publication (RP-2).
pub(crate) const RETAINS: [&str; 3] = ["retain_publication", "JMS_IBM_Retain", "ActiveMQ.Retain"];
/// The property with which ActiveMQ's clients limit the QoS of deliveries over MQTT.
pub(crate) const MQTT_QOS: &str = "ActiveMQ.MQTT.QoS";
/// Names of a message's group. The adapters of STOMP and OpenWire, and clients of JMS, put the group into `group-id`.
pub const GROUPS: [&str; 2] = ["JMSXGroupID", "_AMQ_GROUP_ID"];
/// The same for its number in the group, and `group-sequence`.
pub const GROUP_SEQUENCE: &str = "JMSXGroupSeq";

/// Application properties of a message that the broker has to read.
#[derive(Default)]
pub(crate) struct Asks {
    /// One of [`RETAINS`].
    pub(crate) may_retain: bool,
    pub(crate) asks_for_reports: bool,
    pub(crate) has_delay: bool,
    pub(crate) is_of_artemis: bool,
    /// Another one that may have no effect.
    pub(crate) is_doubtful: bool,
}

impl Asks {
    /// Checks the application-properties section of a message, and notes its names.
    #[inline]
    pub(crate) fn read(sent: &[u8], section: Span) -> Result<Self, Refusal> {
        let (mut repeats, mut asks) = (None, Self::default());
        check_application_properties(sent, section, |key| {
            if key.starts_with(SCHEDULE_PREFIX.as_bytes()) {
                repeats = repeats.or_else(|| REPEATS.into_iter().find(|name| name.as_bytes() == key));
                asks.has_delay |= key == DELAY.as_bytes();
                asks.is_of_artemis |= DELIVERY_TIMES.iter().any(|name| name.as_bytes() == key);
            }
            asks.is_of_artemis |= key.starts_with(ARTEMIS_PREFIX.as_bytes());
            asks.may_retain |= RETAINS.iter().any(|name| name.as_bytes() == key);
            asks.is_doubtful |= is_doubtful_property(key);
            asks.asks_for_reports |=
                key == report::PROPERTY.as_bytes() || key.starts_with(report::MQ_PREFIX.as_bytes());
        })
        .map_err(bad_message)?;
        let Some(name) = repeats else { return Ok(asks) };
        let text = format!(
            "the property {name} requests repeated delivery, which is supported only over OpenWire, AMQP and STOMP: send each message \
             separately"
        );
        Err(Refusal::new(Code::NotSupported, name, text))
    }
}

/// Whether one of [`RETAINS`] is true, as JMS clients write it or as IBM's do.
pub(crate) fn has_retain_property(message: &Message) -> bool {
    RETAINS.into_iter().any(|name| message.application_property(name).and_then(truth) == Some(true))
}

pub(crate) fn truth(value: ValueRef<'_>) -> Option<bool> {
    match value {
        ValueRef::Bool(is_so) => Some(is_so),
        ValueRef::Int(1) | ValueRef::Uint(1) | ValueRef::Text("1") => Some(true),
        ValueRef::Int(0) | ValueRef::Uint(0) | ValueRef::Text("0") | ValueRef::Null => Some(false),
        ValueRef::Text(text) => text.to_ascii_lowercase().parse().ok(),
        _ => None,
    }
}

/// The highest QoS with which MQTT delivers a message in the dialect of ActiveMQ, if the message names one.
#[must_use]
pub fn mqtt_qos(message: &Message) -> Option<u8> {
    qos_of(message.application_property(MQTT_QOS)?)
}

pub(crate) fn qos_of(value: ValueRef<'_>) -> Option<u8> {
    let qos = match value {
        ValueRef::Int(qos) => qos.try_into().ok(),
        ValueRef::Uint(qos) => qos.try_into().ok(),
        ValueRef::Text(text) => text.parse().ok(),
        _ => None,
    };
    qos.filter(|qos| *qos <= 2)
}

/// The delay that [`DELAY`] asks for. JMS reads a text of digits as a number, too.
#[cold]
pub(crate) fn delay_of(message: &Message) -> Result<Option<Delay>, Refusal> {
    Ok(milliseconds(DELAY, message.application_property(DELAY).unwrap_or(ValueRef::Null))?.map(Delay::For))
}

pub(crate) fn milliseconds(name: &str, value: ValueRef<'_>) -> Result<Option<u64>, Refusal> {
    let value = match value {
        ValueRef::Text(text) => text.parse().map_or(ValueRef::Text(text), ValueRef::Uint),
        value => value,
    };
    Ok(annotations::milliseconds(name, value)?.filter(|ms| *ms > 0))
}

/// The duplicate id and the delivery time of a message for Artemis.
#[cold]
pub(crate) fn of_artemis(message: &Message) -> (Option<String>, Option<Delay>) {
    // A value that is no time is an ordinary property.
    let time = DELIVERY_TIMES
        .into_iter()
        .find_map(|name| milliseconds(name, message.application_property(name)?).ok().flatten());
    (message.duplicate_id(), time.map(Delay::Until))
}

impl Message {
    /// Its property `_AMQ_DUPL_ID`, in the form of [`Incoming::message_id`] (DUP-13).
    #[must_use]
    pub fn duplicate_id(&self) -> Option<String> {
        let id = self.application_property(DUPLICATE_ID.trim_end_matches('='));
        let id = id.filter(|id| !matches!(id, ValueRef::Null | ValueRef::Text("")))?;
        Some(format!("{DUPLICATE_ID}{}", id_key(id)))
    }

    /// Whether it asks to stay for later subscribers (RP-2).
    #[must_use]
    pub fn asks_to_be_retained(&self) -> bool {
        annotations::note(self.annotations().unwrap_or_default()).is_ok_and(|noted| noted.retain)
            || has_retain_property(self)
    }
}
