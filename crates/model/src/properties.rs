//! Application properties with which programs for other brokers ask for something.

use crate::annotations::{self, Delay};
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
const DELIVERY_TIMES: [&str; 2] = ["_AMQ_SCHED_DELIVERY", "AMQ_SCHEDULED_TIME"];
/// Properties with which clients that can't set annotations ask for a retained publication (RP-2).
const RETAINS: [&str; 3] = ["retain_publication", "JMS_IBM_Retain", "ActiveMQ.Retain"];
/// The property with which ActiveMQ's clients limit the QoS of deliveries over MQTT.
const MQTT_QOS: &str = "ActiveMQ.MQTT.QoS";
/// The beginning of the names of JMS, IBM MQ's among them.
const JMS_PREFIX: &str = "JMS";
/// Names of a message's group. The adapters of STOMP and OpenWire, and clients of JMS, put the group into `group-id`.
pub const GROUPS: [&str; 2] = ["JMSXGroupID", "_AMQ_GROUP_ID"];
const CONVERT: &str = "no body is converted: send bytes that the program has encoded";
/// Properties that have no effect with any value, each with the way to get its effect.
const WITHOUT_EFFECT: [(&str, &str); 13] = [
    ("x-delay", "write AMQ_SCHEDULED_DELAY"),
    ("_AMQ_LVQ_NAME", "a channel with publish keys keeps the last event of each key"),
    ("JMS_IBM_Character_Set", CONVERT),
    ("JMS_IBM_Encoding", CONVERT),
    ("JMS_IBM_MQMD_Priority", "set the priority of the producer"),
    ("JMS_IBM_MQMD_Persistence", "set the delivery mode of the producer"),
    ("JMS_IBM_MQMD_Expiry", "set the time to live of the producer"),
    ("JMS_IBM_MQMD_Report", "set JMS_IBM_Report_COA and the like"),
    ("JMS_IBM_MQMD_MsgId", "set the message-id of AMQP"),
    ("JMS_IBM_MQMD_CorrelId", "set JMSCorrelationID"),
    ("JMS_IBM_MQMD_GroupId", "set JMSXGroupID"),
    ("JMS_IBM_MQMD_ReplyToQ", "set JMSReplyTo"),
    ("JMS_IBM_MQMD_ReplyToQMgr", "set JMSReplyTo to QUEUE@BROKER"),
];

/// Application properties of a message that the broker has to read.
#[derive(Default)]
pub(crate) struct Asks {
    /// One of [`RETAINS`].
    pub(crate) may_retain: bool,
    pub(crate) asks_for_reports: bool,
    pub(crate) has_delay: bool,
    pub(crate) is_of_artemis: bool,
    /// Another one that may be [`ineffective`].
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
            asks.is_doubtful |= key == MQTT_QOS.as_bytes() || is_doubtful(key);
            asks.asks_for_reports |=
                key == report::PROPERTY.as_bytes() || key.starts_with(report::MQ_PREFIX.as_bytes());
        })
        .map_err(bad_message)?;
        let Some(name) = repeats else { return Ok(asks) };
        let text = format!(
            "the property {name} asks for repeated deliveries, which this broker makes only for clients of OpenWire, AMQP and STOMP: send the message each time"
        );
        Err(Refusal::new(Code::NotSupported, name, text))
    }
}

/// Whether a name is one of [`WITHOUT_EFFECT`], [`GROUPS`] or [`DELIVERY_TIMES`].
#[inline]
fn is_doubtful(key: &[u8]) -> bool {
    let mut names = WITHOUT_EFFECT.iter().map(|(name, _)| name).chain(&GROUPS).chain(&DELIVERY_TIMES);
    [JMS_PREFIX, ARTEMIS_PREFIX, SCHEDULE_PREFIX, "x-"].iter().any(|it| key.starts_with(it.as_bytes()))
        && names.any(|name| name.as_bytes() == key)
}

/// The properties of a message that have no effect, by their names or their values, each with what to do instead. Releases accept
/// such a message: it gets a warning (DIA-8).
#[cold]
pub fn ineffective(message: &Message) -> impl Iterator<Item = (&'static str, &'static str)> {
    let value = |name| message.application_property(name).filter(|value| *value != ValueRef::Null);
    let times = DELIVERY_TIMES.into_iter().filter(|name| milliseconds(message, name).is_err());
    let qos = value(MQTT_QOS).is_some() && mqtt_qos(message).is_none();
    let retains = RETAINS.into_iter().filter(move |name| value(name).is_some_and(|it| truth(it).is_none()));
    let groups = GROUPS.into_iter().filter(|_| message.group_id().is_none());
    let groups =
        groups.map(|name| (name, "set the group-id of AMQP, or JMSXGroupID in a client of JMS or STOMP"));
    groups
        .chain(WITHOUT_EFFECT)
        .filter(move |(name, _)| value(name).is_some())
        .chain(retains.map(|name| (name, "write true or false, or 1 or 0")))
        .chain(times.map(|name| (name, "write milliseconds since 1970")))
        .chain(qos.then_some((MQTT_QOS, "write 0, 1 or 2")))
}

/// Whether one of [`RETAINS`] is true, as JMS clients write it or as IBM's do.
pub(crate) fn has_retain_property(message: &Message) -> bool {
    RETAINS.into_iter().any(|name| message.application_property(name).and_then(truth) == Some(true))
}

fn truth(value: ValueRef<'_>) -> Option<bool> {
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
    let qos = match message.application_property(MQTT_QOS)? {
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
    Ok(milliseconds(message, DELAY)?.map(Delay::For))
}

fn milliseconds(message: &Message, name: &'static str) -> Result<Option<u64>, Refusal> {
    let value = match message.application_property(name).unwrap_or(ValueRef::Null) {
        ValueRef::Text(text) => text.parse().map_or(ValueRef::Text(text), ValueRef::Uint),
        value => value,
    };
    Ok(annotations::milliseconds(name, value)?.filter(|ms| *ms > 0))
}

/// The duplicate id and the delivery time of a message for Artemis.
#[cold]
pub(crate) fn of_artemis(message: &Message) -> (Option<String>, Option<Delay>) {
    let id = message.application_property(DUPLICATE_ID.trim_end_matches('='));
    let id = id.filter(|id| !matches!(id, ValueRef::Null | ValueRef::Text("")));
    // A value that is no time is an ordinary property.
    let time = DELIVERY_TIMES.into_iter().find_map(|name| milliseconds(message, name).ok().flatten());
    (id.map(|id| format!("{DUPLICATE_ID}{}", id_key(id))), time.map(Delay::Until))
}
