//! The way of a publisher's header to queued subscribers: it travels as an annotation beside the data (QC-14).

use crate::topic::mq::ineffective::Warned;
use crate::topic::mq::queued::Asked;
use bytes::BytesMut;
use postroad_amqp_codec::message::{
    Properties, ValueRef, find_in_map, write_application_properties, write_message_annotations,
};
use postroad_amqp_codec::value::Timestamp;
use postroad_amqp_codec::{DecodeError, Encode, Value};
use postroad_model::address::{Address, Kind};
use postroad_model::ineffective::Advice;
use postroad_model::message::Message;
use postroad_model::message_id::id_of;
use postroad_rfh::{Content, Description, Element, Property, Version};
use std::collections::BTreeMap;

/// The annotation. Its value is the header of a publication without a topic.
const HEADER: &str = "x-opt-mq-header";
/// The annotation in which JMS clients read the kind of the reply-to: 0 for a queue, 1 for a topic.
const REPLY_KIND: &str = "x-opt-jms-reply-to";
/// Beginnings of the names of properties that would give orders to a broker.
const ORDERS: [&str; 6] = ["JMS_IBM_", "AMQ_", "_AMQ_", "ActiveMQ.", "postroad_", "retain_publication"];

/// The publication that a command message makes: its data, with the content of its header beside it.
pub(super) fn publication_of(asked: &Asked<'_>, warned: &mut Warned) -> Result<Message, DecodeError> {
    let data = asked.data.get(asked.command.data..).unwrap_or_default().to_vec();
    let (message, content) = (asked.message.with_data(data)?, Content::of(asked.command.clone()));
    let own = message.owned_properties().unwrap_or_default();
    let mut mapped = Mapped { fields: own.clone(), ..Mapped::default() };
    for element in content.elements() {
        match element {
            Ok(element) => {
                if let Err((part, advice)) = mapped.take(&element) {
                    warned.say(asked, part, advice, format_args!("{}.{}", element.folder, element.name));
                }
            }
            Err(fault) => {
                warned.say(asked, "a folder that is no XML", "only queued subscribers get it", fault);
            }
        }
    }
    let Mapped { fields, reply_kind, properties } = mapped;
    let header = postroad_rfh::publication(asked.command.version, "", &content);
    let mut notes = vec![(HEADER, Value::Binary(header.into()))];
    notes.extend(reply_kind.map(|kind| (REPLY_KIND, Value::Byte(kind))));
    let mut out = BytesMut::new();
    write_message_annotations(&mut out, message.annotations(), notes)?;
    let annotations = u32::try_from(out.len()).unwrap_or(u32::MAX);
    let (before, behind) = message.around_application_properties();
    if fields == own {
        out.extend_from_slice(&before);
    } else {
        fields.encode(&mut out);
    }
    let existing = Some(message.application_properties()).filter(|section| !section.is_empty());
    write_application_properties(
        &mut out,
        existing,
        properties.iter().map(|(name, value)| (name.as_str(), value.clone())),
    )?;
    out.extend_from_slice(&behind);
    Message::from_stored(out.freeze(), annotations)
}

/// The fields and properties that a publication gets from its folders.
#[derive(Default)]
struct Mapped {
    fields: Properties,
    reply_kind: Option<i8>,
    properties: BTreeMap<String, Value>,
}

impl Mapped {
    fn take(&mut self, Element { folder, name, text, value }: &Element) -> Result<(), Advice> {
        const NO_NUMBER: Advice = ("jms.Seq or jms.Tms", "write a whole number from 0 on");
        let value =
            value.as_ref().ok_or(("a group in a folder", "write its elements directly in the folder"))?;
        match (*folder, name.as_str()) {
            ("usr", _) if ORDERS.iter().any(|order| name.starts_with(order)) => {
                return Err((
                    "an order to the broker in a header",
                    "set it as a property of a message to the topic",
                ));
            }
            ("usr", _) => {
                self.properties.insert(name.clone(), value_of(value.clone()));
            }
            _ if text.is_empty() => {}
            ("jms", "Cid") => self.fields.correlation_id = Some(id_of(text)),
            ("jms", "Rto") => self.reply_to(text)?,
            ("jms", "Gid") => self.fields.group_id = Some(text.clone()),
            ("jms", "Seq") => self.fields.group_sequence = Some(text.trim().parse().or(Err(NO_NUMBER))?),
            ("jms", "Tms") => {
                self.fields.creation_time = Some(Timestamp(text.trim().parse().or(Err(NO_NUMBER))?));
            }
            ("mcd", "Type") => self.fields.subject = Some(text.clone()),
            ("jms", "Exp" | "Pri" | "Dlv") => {
                return Err((
                    "jms.Exp, jms.Pri or jms.Dlv",
                    "set expiry, priority and persistence on the message",
                ));
            }
            ("mcd", "Msd")
                if matches!(text.as_str(), "jms_text" | "jms_map" | "jms_stream" | "jms_object") =>
            {
                return Err((
                    "mcd.Msd",
                    "subscribers get bytes, so send any other body directly to the topic",
                ));
            }
            // The command names the topic, and all other kinds of data are bytes.
            ("jms", "Dst") | ("mqps", "Top") | ("mcd", "Msd") => {}
            _ => {
                return Err(("an element outside usr", "only queued subscribers get it, so write it in usr"));
            }
        }
        Ok(())
    }

    fn reply_to(&mut self, text: &str) -> Result<(), Advice> {
        let to = Address::parse(text.trim(), None)
            .or(Err(("jms.Rto", "write queue://BROKER/QUEUE or topic://TOPIC")))?;
        let is_topic = to.kind.is_some_and(|kind| kind != Kind::Queue);
        let own = self.fields.reply_to.as_deref().and_then(|own| Address::parse(own, None).ok());
        // A link has added the publisher's broker to the reply-to of the message, and not to the folder.
        if is_topic
            || to.broker.is_some()
            || own.is_none_or(|own| own.name != to.name || own.broker.is_none())
        {
            let to = Address { kind: to.kind.filter(|_| is_topic), ..to };
            (self.fields.reply_to, self.reply_kind) = (Some(to.to_string()), Some(i8::from(is_topic)));
        }
        Ok(())
    }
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
        Property::Null => Value::Null,
        Property::Text(text) => Value::String(text),
        Property::Bool(value) => Value::Bool(value),
        Property::Int(value) => Value::Int(value),
        Property::Long(value) => Value::Long(value),
        Property::Double(value) => Value::Double(value),
    }
}
