//! The way of a publisher's header to queued subscribers: it travels as an annotation beside the data (QC-14).

use bytes::BytesMut;
use postroad_amqp_codec::message::{
    ValueRef, find_in_map, write_application_properties, write_message_annotations,
};
use postroad_amqp_codec::{DecodeError, Value};
use postroad_model::message::Message;
use postroad_rfh::{Command, Content, Description, Property, Version};
use std::collections::BTreeMap;

/// The annotation. Its value is the header of a publication without a topic.
const HEADER: &str = "x-opt-mq-header";
/// Beginnings of the names of properties that would give orders to a broker.
const ORDERS: [&str; 6] = ["JMS_IBM_", "AMQ_", "_AMQ_", "ActiveMQ.", "postroad_", "retain_publication"];

/// The publication that a command message makes: its data, with the content of its header beside it.
pub(super) fn publication_of(
    message: &Message,
    command: &Command,
    data: Vec<u8>,
) -> Result<Message, DecodeError> {
    let (message, content) = (message.with_data(data)?, Content::of(command.clone()));
    let header = postroad_rfh::publication(command.version, "", &content);
    let mut out = BytesMut::new();
    write_message_annotations(&mut out, message.annotations(), [(HEADER, Value::Binary(header.into()))])?;
    let annotations = u32::try_from(out.len()).unwrap_or(u32::MAX);
    let properties = content
        .properties()
        .into_iter()
        .filter(|(name, _)| !ORDERS.iter().any(|order| name.starts_with(order)));
    let properties: BTreeMap<String, Value> =
        properties.map(|(name, value)| (name, value_of(value))).collect();
    let (before, behind) = message.around_application_properties();
    out.extend_from_slice(&before);
    let existing = Some(message.application_properties()).filter(|section| !section.is_empty());
    write_application_properties(
        &mut out,
        existing,
        properties.iter().map(|(name, value)| (name.as_str(), value.clone())),
    )?;
    out.extend_from_slice(&behind);
    Message::from_stored(out.freeze(), annotations)
}

/// The header that a queued subscriber gets before the data of a publication, which came at this time.
pub(crate) fn header_for(
    (version, topic): (Version, &str),
    (message, data): (&Message, &[u8]),
    arrived: u64,
    is_retained: bool,
) -> Vec<u8> {
    let written = match message.annotations().and_then(|section| find_in_map(section, HEADER)) {
        Some(ValueRef::Binary(header)) => postroad_rfh::read(header).ok().flatten(),
        _ => None,
    };
    let plain =
        || Content { description: Description::of(std::str::from_utf8(data).is_ok()), ..Content::default() };
    let mut content = written.map_or_else(plain, Content::of);
    content.date(arrived);
    if is_retained {
        content.fields.insert(0, ("PubOpt".to_owned(), "IsRetainedPub".to_owned()));
    }
    postroad_rfh::publication(version, topic, &content)
}

fn value_of(property: Property) -> Value {
    match property {
        Property::Text(text) => Value::String(text),
        Property::Bool(value) => Value::Bool(value),
        Property::Int(value) => Value::Int(value),
        Property::Long(value) => Value::Long(value),
        Property::Double(value) => Value::Double(value),
    }
}
