//! From a SEND to a stored message, and back to a MESSAGE.

use crate::destination::{Destinations, text_of};
use crate::fault::{Fault, is_set, number};
use postroad_adapter::activemq::advisory::JMS_TYPE;
use postroad_adapter::activemq::xstream::{Format, read_map, write_map};
use postroad_adapter::activemq::{dead_letter_properties, original_destination, set_jms_header};
use postroad_adapter::{Body, Destination, Draft, Note, id_of, id_text};
use postroad_amqp_codec::message::MessageId;
use postroad_engine_api::Delivery;
use postroad_model::annotations::Delay;
use postroad_model::message::{Message, UNTYPED};
use postroad_stomp::Frame;

/// The annotation with a `reply-to` that is no destination here.
const REPLY_TO: &str = "x-opt-stomp-reply-to";
/// The header that asks for maps as XML or JSON (STOMP-18).
const TRANSFORMATION: &str = "transformation";
/// The header of the first message of a group that a consumer gets (QU-11).
const BEGINS_GROUP: &str = "JMSXGroupFirstForConsumer";
/// The header with the sender's message-id, if another unacknowledged message has the same one (STOMP-16).
pub(crate) const SENDERS_ID: &str = "postroad-message-id";

/// Headers that say something of the frame, or have a field of their own. All others are properties.
const OWN: [&str; 21] = [
    SENDERS_ID,
    BEGINS_GROUP,
    "postroad-sender",
    "destination",
    "destination-type",
    "receipt",
    "transaction",
    "content-length",
    "content-type",
    "persistent",
    "expires",
    "reply-to",
    "correlation-id",
    "message-id",
    "subscription",
    "ack",
    "priority",
    "redelivered",
    "retain",
    "JMSXGroupID",
    "amq-msg-type",
];

/// Converts a message from a client. `fallback_id` is the message-id of a message that brings none.
pub(crate) fn draft(
    frame: &Frame,
    to: Destination,
    destinations: &Destinations,
    fallback_id: [u8; 16],
    now: i64,
) -> Result<Draft, Fault> {
    let text = |name| frame.header(name).map(str::to_owned);
    let until = number(frame, &["AMQ_SCHEDULED_TIME"])?.map(Delay::Until);
    let delay = number(frame, &["AMQ_SCHEDULED_DELAY"])?.map(Delay::For);
    let properties: Vec<_> =
        frame.headers.iter().filter(|(name, _)| !OWN.contains(&name.as_str())).cloned().collect();
    let repeats =
        || ["AMQ_SCHEDULED_REPEAT", "AMQ_SCHEDULED_CRON"].iter().any(|name| frame.header(name).is_some());
    if let Some(time) = frame.header("AMQ_SCHEDULED_TIME").filter(|_| repeats()) {
        return Err(Fault::value(
            "AMQ_SCHEDULED_TIME",
            time,
            "for a repeating schedule, use AMQ_SCHEDULED_DELAY",
        ));
    }
    let foreign = text("reply-to").filter(|_| destinations.find(frame, "reply-to").is_err());
    let notes = [
        foreign.map(|name| (REPLY_TO, Note::Binary(name.into()))),
        (!properties.is_empty()).then_some((UNTYPED, Note::Number(1))),
    ];
    let mut draft = Draft {
        to,
        body: body_of(frame),
        content_type: text("content-type"),
        content_encoding: text("content-encoding"),
        reply_to: destinations.reply_to(frame),
        correlation_id: frame.header("correlation-id").map(id_of),
        message_id: Some(frame.header("message-id").map_or(MessageId::Uuid(fallback_id), id_of)),
        properties,
        notes: notes.into_iter().flatten().collect(),
        durable: is_set(frame, "persistent"),
        retain: is_set(frame, "retain"),
        priority: number(frame, &["priority"])?,
        expires_at: number(frame, &["expires"])?,
        delay: until.or(delay.filter(|delay| *delay != Delay::For(0))),
        group: text("JMSXGroupID"),
        created_at: frame.header("timestamp").and_then(timestamp).or(Some(now)),
        // It is a property, too, so that selectors find it under both names.
        subject: text("type"),
        ..Draft::default()
    };
    draft.read_group_properties();
    Ok(draft)
}

/// Adds the meaning that a SEND has in ActiveMQ.
pub(crate) fn read_as_activemq(frame: &Frame, draft: &mut Draft) -> Result<(), Fault> {
    let is_counted = frame.header("content-length").is_some();
    if is_counted && frame.header("amq-msg-type").is_none() {
        draft.body = Body::Data(frame.body.clone());
    }
    let is_bare = |name: &&str| !name.is_empty() && !name.starts_with('/');
    if let Some(name) = frame.header("reply-to").filter(is_bare) {
        draft.notes.push((REPLY_TO, Note::Binary(name.to_owned().into())));
    }
    for (name, value) in frame.headers.iter().filter(|(name, _)| !name.starts_with("JMSX")) {
        if set_jms_header(draft, name, value)? {
            draft.properties.retain(|(known, _)| known != name);
            draft.notes.retain(|(note, _)| name != "JMSReplyTo" || *note != REPLY_TO);
        }
    }
    let asked = frame.header(TRANSFORMATION).filter(|_| !is_counted).unwrap_or_default();
    if let (Some(format), Body::Text(text)) = (Format::of(asked), &draft.body) {
        draft.map = read_map(text, format);
    }
    if draft.map.is_none() && (Format::of(asked).is_some() || asked.starts_with("jms-object-")) {
        set(
            draft,
            "transformation-error",
            "the body is not a valid XStream map: treating it as text".to_owned(),
        );
    }
    Ok(())
}

fn set(draft: &mut Draft, name: &str, value: String) {
    draft.properties.retain(|(known, _)| known != name);
    draft.properties.push((name.to_owned(), value));
}

/// Writes a map in the format that its subscriber, or else its sender, has asked for. Without either, a statistics reply is XML.
pub(crate) fn transform(draft: &mut Draft, message: &Message, asked: Option<&str>) {
    if matches!(draft.body, Body::Data(_)) {
        return;
    }
    let sent = || draft.properties.iter().find(|(name, _)| name == TRANSFORMATION).map(|(_, it)| it.as_str());
    let is_reply = draft.subject.as_deref() == Some(JMS_TYPE);
    let format = asked.or_else(sent).and_then(Format::of).or(is_reply.then_some(Format::Xml));
    if let Some((format, text)) = format.and_then(|format| Some((format, write_map(message, format)?))) {
        draft.body = Body::Text(text);
        set(draft, TRANSFORMATION, format.transformation("map"));
    } else if let Some(asked) = asked.filter(|it| Format::of(it).is_some()) {
        set(draft, TRANSFORMATION, asked.to_owned());
    }
}

/// As [`fill`], with the headers that ActiveMQ would write.
pub(crate) fn fill_as_activemq(frame: &mut Frame, delivery: &Delivery, mut draft: Draft) {
    let queue = frame.header("destination").and_then(|name| name.strip_prefix("/queue/"));
    let to = Some(draft.to.name.as_str()).filter(|to| !to.is_empty());
    if let Some(original) = original_destination(delivery, to, queue) {
        set(&mut draft, "original-destination", text_of(&original));
    }
    for (name, value) in dead_letter_properties(delivery) {
        let text = value.as_str().map(str::to_owned).or_else(|| Some(value.as_i64()?.to_string()));
        set(&mut draft, name, text.unwrap_or_default());
    }
    if delivery.annotations.dead.is_some() {
        draft.expires_at = Some(0);
    }
    let is_text = matches!(draft.body, Body::Text(_));
    fill(frame, delivery, draft);
    frame.headers.retain(|(name, _)| match name.as_str() {
        "content-length" => !is_text,
        "persistent" => delivery.durable,
        _ => true,
    });
}

/// The milliseconds since 1970 that a `timestamp` means. Programs for RabbitMQ write seconds.
pub(crate) fn timestamp(text: &str) -> Option<i64> {
    /// As milliseconds this is in 1973, and as seconds in 5138.
    const LEAST_MS: i64 = 100_000_000_000;
    /// In 2286. A larger number has another unit, or is the digits of a date.
    const MOST_MS: i64 = 10_000_000_000_000;
    let number = text.trim().parse().ok().filter(|number| (0..MOST_MS).contains(number))?;
    Some(if number < LEAST_MS { number * 1_000 } else { number })
}

/// As ActiveMQ has it: a client that counts the bytes sends bytes, unless it says that they are text.
fn body_of(frame: &Frame) -> Body {
    let is_text = match frame.header("amq-msg-type") {
        Some(kind) => kind.eq_ignore_ascii_case("text"),
        None => {
            frame.header("content-length").is_none()
                || frame.header("content-type").is_some_and(|kind| kind.starts_with("text/"))
        }
    };
    let text = is_text.then(|| String::from_utf8(frame.body.to_vec()).ok()).flatten();
    text.map_or_else(|| Body::Data(frame.body.clone()), Body::Text)
}

/// Adds a message to the frame that brings it to a client. `draft` is made of the delivery's message.
pub(crate) fn fill(frame: &mut Frame, delivery: &Delivery, draft: Draft) {
    let yes = |is_so: bool| is_so.then(|| "true".to_owned());
    // Clients of ActiveMQ know text by the missing length. The codec writes the number.
    let is_counted = matches!(draft.body, Body::Data(_)) || draft.content_type.is_some();
    // A property of the same name goes first.
    let lacks = |wanted: &str| draft.properties.iter().all(|(name, _)| name != wanted);
    let subject = draft.subject.filter(|_| lacks("type"));
    let sequence =
        draft.group_sequence.filter(|_| lacks("JMSXGroupSeq")).map(|it| it.cast_signed().to_string());
    let timestamp = lacks("timestamp").then(|| draft.created_at.unwrap_or(0).to_string());
    let reply_to = match Draft::note(&delivery.message, REPLY_TO) {
        Some(Note::Binary(name)) => String::from_utf8(name.into()).ok(),
        _ => draft.reply_to.as_ref().map(text_of),
    };
    for (name, value) in [
        ("content-length", is_counted.then(String::new)),
        ("content-type", draft.content_type),
        ("content-encoding", draft.content_encoding.filter(|_| lacks("content-encoding"))),
        ("correlation-id", draft.correlation_id.map(id_text)),
        ("reply-to", reply_to),
        ("timestamp", timestamp),
        ("persistent", Some(delivery.durable.to_string())),
        ("priority", Some(delivery.priority.to_string())),
        ("expires", draft.expires_at.map(|at| at.to_string())),
        ("redelivered", yes(delivery.delivery_count > 0)),
        ("retain", yes(Draft::is_retained(&delivery.message))),
        ("JMSXGroupID", draft.group),
        ("JMSXGroupSeq", sequence),
        ("JMSXUserID", delivery.message.user_name().filter(|_| lacks("JMSXUserID")).map(str::to_owned)),
        (BEGINS_GROUP, yes(delivery.annotations.begins_group)),
        ("type", subject),
        ("postroad-sender", delivery.annotations.sender.as_deref().map(str::to_owned)),
    ] {
        frame.headers.extend(value.map(|value| (name.to_owned(), value)));
    }
    frame.headers.extend(
        draft.properties.into_iter().filter(|(name, _)| !name.is_empty() && !OWN.contains(&name.as_str())),
    );
    frame.body = draft.body.into_bytes(&delivery.message);
}
