//! Addresses, and identifiers in selectors.

use super::{Advice, CONVERT};
use crate::address::{Kind, OPTIONS};
use crate::dialect::kind_and_name;
use crate::url::parameters;

const MANAGEMENT: &str = "this management address is not supported: use the REST API";
const DESCRIPTOR: &str = "messages have no MQMD: use the JMS header fields and properties";

/// Names of ordinary queues and topics here. One that does not end with a letter is a prefix.
const NAMES: [Advice; 7] = [
    ("ActiveMQ.Scheduler.Management", "use 'postroad queue scheduled' to list and cancel scheduled messages"),
    ("ActiveMQ.Statistics.", MANAGEMENT),
    ("ActiveMQ.Agent", MANAGEMENT),
    ("activemq.management", MANAGEMENT),
    ("activemq.notifications", "nothing is published to this destination: use the REST API"),
    ("SYSTEM.ADMIN.COMMAND.QUEUE", MANAGEMENT),
    ("$SYS/MQ/", "nothing is published to this destination: use the metrics"),
];

/// The part of a consumer's address that has no effect. `kind` is what its protocol says.
#[must_use]
pub fn of_source(text: &str, kind: Option<Kind>) -> Option<Advice> {
    let (kind, name) = kind_and_name(text, kind);
    let is_meant = |(known, _): &&Advice| {
        name.as_bytes().first() == known.as_bytes().first()
            && name.strip_prefix(known).is_some_and(|rest| rest.is_empty() || known.ends_with(['.', '/']))
    };
    NAMES.iter().find(is_meant).copied().or_else(|| {
        options(name)?.find_map(|(key, value)| match key {
            _ if matches!(kind, Some(Kind::Topic | Kind::Channel)) => {
                let advice = "topics do not support options, so ? and the text after it are part of the name: remove them";
                OPTIONS.into_iter().find(|known| *known == key).map(|known| (known, advice))
            }
            "CCSID" if value != "1208" => Some(("CCSID", CONVERT)),
            "encoding" => Some(("encoding", CONVERT)),
            "receiveCCSID" if !matches!(value, "0" | "1208") => Some(("receiveCCSID", CONVERT)),
            "mdReadEnabled" if value.eq_ignore_ascii_case("true") => Some(("mdReadEnabled", DESCRIPTOR)),
            "mdWriteEnabled" if value.eq_ignore_ascii_case("true") => Some(("mdWriteEnabled", DESCRIPTOR)),
            _ => None,
        })
    })
}

/// The same for a producer's address.
#[must_use]
pub fn of_target(text: &str, kind: Option<Kind>) -> Option<Advice> {
    of_source(text, kind).or_else(|| {
        let is_exclusive =
            options(text)?.any(|(key, value)| key == "exclusive" && value.eq_ignore_ascii_case("true"));
        is_exclusive
            .then_some(("exclusive", "set this option on the consumers, or set exclusive on the queue"))
    })
}

fn options(text: &str) -> Option<impl Iterator<Item = (&str, &str)>> {
    Some(parameters(text.split_once('?')?.1).filter(|it| it.name != it.text).map(|it| (it.name, it.value)))
}

/// Identifiers to which ActiveMQ gives a value for each delivery. A consumer that selects by one would wait in vain.
pub const UNSEEN: [&str; 2] = ["JMSXDeliveryCount", "JMSXProducerTXID"];

/// An identifier to which another broker gives a value, and which names an ordinary property here.
#[must_use]
pub fn of_identifier(name: &str) -> Option<Advice> {
    const OWN: &str = "this field is not available in selectors: have the sender set a property instead";
    const ABSENT: &str =
        "this property is present only if the sender sets it; use JMSTimestamp for the send time";
    const DEAD: &str = "to select dead letters by their header, use the postroad_dl_... properties";
    const IDENTIFIERS: [Advice; 12] = [
        ("AMQSize", OWN),
        ("JMSXAppID", ABSENT),
        ("JMS_IBM_PutApplType", ABSENT),
        ("JMS_IBM_PutDate", ABSENT),
        ("JMS_IBM_PutTime", ABSENT),
        ("JMSXConsumerTXID", OWN),
        ("AMQAddress", OWN),
        ("JMSXProducerTXID", OWN),
        ("JMSXRcvTimestamp", OWN),
        ("JMSXDeliveryCount", "selectors can't use this field: set max_delivery_attempts on the queue"),
        ("_AMQ_ORIG_ADDRESS", DEAD),
        ("_AMQ_ORIG_QUEUE", DEAD),
    ];
    // Artemis has an annotation under `m.` and its name.
    IDENTIFIERS
        .into_iter()
        .find(|(known, _)| *known == name)
        .or_else(|| name.starts_with("m.x-").then_some(("m.x-", OWN)))
        .or_else(|| {
            name.starts_with("Root.")
                .then_some(("Root.", "use a JMS header such as JMSPriority, or the property name"))
        })
}
