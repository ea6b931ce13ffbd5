//! Fields, annotations and properties of a message.

use super::{Advice, CONVERT};
use crate::annotations::{KIND, kind};
use crate::message::{MAX_PRIORITY, Message};
use crate::properties::{
    DELIVERY_TIMES, GROUP_SEQUENCE, GROUPS, MQTT_QOS, RETAINS, milliseconds, qos_of, truth,
};
use postroad_amqp_codec::message::{ValueRef, map_entries};

const SEGMENTS: &str = "segmentation is not supported: send the whole message, or a group with JMSXGroupID";
const CONTEXT: &str =
    "messages have no MQMD: the consumer must read this value as an ordinary property, by its full name";
const ROUTING: &str = "prefix the address with queue:// or topic://";

/// Properties that have no effect with any value.
const PROPERTIES: [Advice; 30] = [
    ("x-delay", "write AMQ_SCHEDULED_DELAY"),
    ("scheduledJobId", "for immediate delivery, omit AMQ_SCHEDULED_DELAY and similar properties"),
    ("_AMQ_LVQ_NAME", "use a channel with publish keys to retain the last event for each key"),
    ("JMS_IBM_MQMD_CodedCharSetId", CONVERT),
    ("JMS_IBM_MQMD_Encoding", CONVERT),
    ("JMS_IBM_MQMD_Priority", "set the priority on the producer"),
    ("JMS_IBM_MQMD_Persistence", "set the delivery mode on the producer"),
    ("JMS_IBM_MQMD_Expiry", "set the time to live on the producer"),
    ("JMS_IBM_MQMD_Report", "set JMS_IBM_Report_COA or a related property"),
    ("JMS_IBM_MQMD_MsgId", "set the AMQP message-id"),
    ("JMS_IBM_MQMD_CorrelId", "set JMSCorrelationID"),
    ("JMS_IBM_MQMD_GroupId", "set JMSXGroupID"),
    ("JMS_IBM_MQMD_MsgSeqNumber", "set JMSXGroupSeq"),
    ("JMS_IBM_MQMD_ReplyToQ", "set JMSReplyTo"),
    ("JMS_IBM_MQMD_ReplyToQMgr", "set JMSReplyTo to QUEUE@BROKER"),
    ("JMS_IBM_MQMD_Format", "set JMS_IBM_Format"),
    ("JMS_IBM_MQMD_MsgType", "set JMS_IBM_MsgType"),
    ("JMS_IBM_MQMD_Feedback", "set JMS_IBM_Feedback"),
    ("JMS_IBM_MQMD_BackoutCount", "read JMSXDeliveryCount in the consumer"),
    ("JMS_IBM_MQMD_MsgFlags", SEGMENTS),
    ("JMS_IBM_MQMD_Offset", SEGMENTS),
    ("JMS_IBM_MQMD_OriginalLength", SEGMENTS),
    ("JMS_IBM_MQMD_UserIdentifier", CONTEXT),
    ("JMS_IBM_MQMD_AccountingToken", CONTEXT),
    ("JMS_IBM_MQMD_ApplIdentityData", CONTEXT),
    ("JMS_IBM_MQMD_ApplOriginData", CONTEXT),
    ("JMS_IBM_MQMD_PutApplType", CONTEXT),
    ("JMS_IBM_MQMD_PutApplName", CONTEXT),
    ("JMS_IBM_MQMD_PutDate", CONTEXT),
    ("JMS_IBM_MQMD_PutTime", CONTEXT),
];

/// The same for annotations.
const ANNOTATIONS: [Advice; 7] = [
    ("x-delay", "set the annotation x-opt-delivery-delay"),
    ("x-opt-delivery-cron", "set the property AMQ_SCHEDULED_CRON"),
    ("x-opt-delivery-repeat", "set the property AMQ_SCHEDULED_REPEAT"),
    ("x-opt-delivery-period", "set the property AMQ_SCHEDULED_PERIOD"),
    ("x-opt-routing-type", ROUTING),
    ("x-opt-to-type", ROUTING),
    ("x-cc", "send the message to each destination"),
];

/// Whether [`of_message`] may name this property, apart from those that retain.
#[inline]
pub(crate) fn is_doubtful_property(key: &[u8]) -> bool {
    ["JMS", "_AMQ_", "AMQ_", "ActiveMQ.", "x-", "scheduled"].iter().any(|it| key.starts_with(it.as_bytes()))
        && is_listed(key)
}

#[cold]
fn is_listed(key: &[u8]) -> bool {
    let others = GROUPS.iter().chain(&DELIVERY_TIMES).chain(&[GROUP_SEQUENCE, MQTT_QOS]);
    PROPERTIES.iter().map(|(name, _)| name).chain(others).any(|name| name.as_bytes() == key)
}

/// Whether an annotation has no effect with any value.
#[inline]
pub(crate) fn is_doubtful_annotation(key: &str) -> bool {
    ANNOTATIONS.iter().any(|(name, _)| *name == key)
}

/// The parts of a message that have no effect, by their names or their values.
#[cold]
pub fn of_message(message: &Message, priority: u8) -> impl Iterator<Item = Advice> {
    let named = |key: &str, names: &[&'static str]| names.iter().copied().find(|name| *name == key);
    let row = |key: &str, rows: &[Advice]| rows.iter().copied().find(|(name, _)| *name == key);
    let properties = entries(message.application_properties()).filter_map(move |(key, value)| {
        let (name, is_read, advice) = if let Some(name) = named(key, &GROUPS) {
            let advice = "set the AMQP group-id, or JMSXGroupID in a JMS or STOMP client";
            (name, message.group_id().is_some(), advice)
        } else if let Some(name) = named(key, &RETAINS) {
            (name, truth(value).is_some(), "use true, false, 1 or 0")
        } else if let Some(name) = named(key, &DELIVERY_TIMES) {
            (name, milliseconds(name, value).is_ok(), "use a Unix timestamp in milliseconds")
        } else if key == GROUP_SEQUENCE {
            let advice = "use a whole number; over AMQP, set group-sequence";
            (GROUP_SEQUENCE, message.group_sequence().is_some(), advice)
        } else if key == MQTT_QOS {
            (MQTT_QOS, qos_of(value).is_some(), "use 0, 1 or 2")
        } else {
            return row(key, &PROPERTIES);
        };
        (!is_read).then_some((name, advice))
    });
    let annotations =
        entries(message.annotations().unwrap_or_default()).filter_map(move |(key, value)| match key {
            KIND => kind(value).is_none().then_some((KIND, "use 0 for a queue, or 1 for a topic")),
            _ => row(key, &ANNOTATIONS),
        });
    let too_high = ("priority", "use 0 to 9; higher values are treated as 9");
    properties.chain(annotations).chain((priority > MAX_PRIORITY).then_some(too_high))
}

/// The entries of a section that was checked, without those that are null.
fn entries(section: &[u8]) -> impl Iterator<Item = (&str, ValueRef<'_>)> {
    let all = map_entries(section).into_iter().flatten().flatten();
    all.filter_map(|it| Some((it.key.as_str()?, it.value_ref().ok()?)))
        .filter(|(_, value)| *value != ValueRef::Null)
}
