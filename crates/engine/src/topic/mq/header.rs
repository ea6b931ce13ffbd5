//! The way of a publisher's header to queued subscribers: it travels as an annotation beside the data (QC-14).

use crate::topic::mq::ineffective::Warned;
use crate::topic::mq::queued::Asked;
use bytes::BytesMut;
use postroad_amqp_codec::message::{
    MessageId, Properties, ValueRef, write_application_properties, write_message_annotations,
};
use postroad_amqp_codec::value::Timestamp;
use postroad_amqp_codec::{DecodeError, Encode, Value};
use postroad_model::address::{Address, Kind};
use postroad_model::annotations::{PUBLISHER_HEADER, REPLY_KIND};
use postroad_model::ineffective::Advice;
use postroad_model::message::Message;
use postroad_model::message_id::id_of;
use postroad_record::StoredEvent;
use postroad_rfh::{Content, Description, Element, Version};
use std::collections::BTreeMap;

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
                if let Err((part, advice)) = mapped.take(&element, asked.event) {
                    warned.say(asked, part, advice, format_args!("{}.{}", element.folder, element.name));
                }
            }
            Err(fault) => {
                warned.say(
                    asked,
                    "a folder that is not valid XML",
                    "this part of the header is passed only to queued publish/subscribe subscribers",
                    fault,
                );
            }
        }
    }
    let Mapped { fields, reply_kind, properties } = mapped;
    let header = postroad_rfh::publication(asked.command.version, "", &content);
    let mut notes = vec![(PUBLISHER_HEADER, Value::Binary(header.into()))];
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
    fn take(
        &mut self,
        Element { folder, name, text, value }: &Element,
        event: &StoredEvent,
    ) -> Result<(), Advice> {
        const NO_NUMBER: Advice = ("jms.Seq or jms.Tms", "specify a whole number");
        let value =
            value.as_ref().ok_or(("a group in a folder", "move its elements directly into the folder"))?;
        match (*folder, name.as_str()) {
            ("usr", _) if ORDERS.iter().any(|order| name.starts_with(order)) => {
                return Err((
                    "a broker command in a header",
                    "set this value as a property on a message sent to the topic",
                ));
            }
            ("usr", _) => {
                self.properties.insert(name.clone(), value.clone());
            }
            _ if text.is_empty() => {}
            // That is how JMS spells the bytes which the message has already.
            ("jms", "Cid")
                if text.starts_with("ID:")
                    && matches!(self.fields.correlation_id, Some(MessageId::Binary(_))) => {}
            ("jms", "Cid") => self.fields.correlation_id = Some(id_of(text)),
            ("jms", "Rto") => self.reply_to(text, event)?,
            ("jms", "Gid") => self.fields.group_id = Some(text.clone()),
            ("jms", "Seq") => {
                self.fields.group_sequence =
                    Some(text.trim().parse::<i32>().or(Err(NO_NUMBER))?.cast_unsigned());
            }
            ("jms", "Tms") => {
                self.fields.creation_time = Some(Timestamp(text.trim().parse().or(Err(NO_NUMBER))?));
            }
            ("mcd", "Type") => self.fields.subject = Some(text.clone()),
            ("jms", "Dlv") if (text.trim() == "2") == event.durable => {}
            ("jms", "Pri") if text.trim().parse() == Ok(event.priority) => {}
            ("jms", "Exp") if (text.trim() == "0") == (event.expires == 0) => {}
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
                    "subscribers receive the body as bytes; send other body types directly to the topic",
                ));
            }
            // The command names the topic, and all other kinds of data are bytes.
            ("jms", "Dst") | ("mqps", "Top") | ("mcd", "Msd") => {}
            _ => {
                return Err((
                    "an element outside usr",
                    "the element is passed only to queued publish/subscribe subscribers; move it to the usr folder",
                ));
            }
        }
        Ok(())
    }

    /// A queue without a broker is at the publisher's. A link has added that to the reply-to of the message, and not to the folder.
    fn reply_to(&mut self, text: &str, event: &StoredEvent) -> Result<(), Advice> {
        const UNUSABLE: Advice = ("jms.Rto", "use queue://BROKER/QUEUE or topic://TOPIC, without options");
        let mut to = Address::parse(text.trim(), None).or(Err(UNUSABLE))?;
        to.kind = to.kind.filter(|kind| *kind != Kind::Queue);
        if to.kind.is_none() && to.broker.is_none() {
            to.broker =
                self.fields.reply_to.as_deref().and_then(|own| Address::parse(own, None).ok()?.broker);
            let transit = event.extra.as_ref().and_then(|extra| extra.transit.as_ref());
            if to.broker.is_none() && transit.is_some_and(|transit| !transit.path.is_empty()) {
                return Err(UNUSABLE);
            }
        }
        (self.fields.reply_to, self.reply_kind) = (Some(to.to_string()), Some(to.kind.is_some().into()));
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
    let written = match message.annotation(PUBLISHER_HEADER) {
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
