//! From a stored message of any protocol to one for a client.

use super::values::{Translator, is_nested, simple};
use super::{
    COMPRESSED, JAVA_OBJECT, JMS_KIND, KINDS, OPENWIRE, OTHER_PROPERTIES, RAW_KIND, REPEATED, UTF8_BODY,
    UTF8_PROPERTIES, digest, id_text,
};
use crate::adapter::AdapterConfig;
use bytes::Bytes;
use miniz_oxide::deflate::compress_to_vec_zlib;
use postroad_adapter::activemq::{dead_letter_properties, original_destination};
use postroad_adapter::schedule::DELAY;
use postroad_adapter::{Body, Draft, Note};
use postroad_amqp_codec::Reader;
use postroad_amqp_codec::message::{ValueRef, map_entries};
use postroad_engine_api::Delivery;
use postroad_model::message::Message as Stored;
use postroad_openwire::{
    Content, Destination, Message, MessageId, MessageKind, Primitive, ProducerId, decode_map, encode_list,
    encode_map, text,
};
use std::borrow::Cow;

/// Bytes of a body that is compressed again for each delivery. Other clients wait meanwhile.
const MAX_DEFLATED: usize = 1 << 20;

/// The message of a delivery to a consumer of `source`. `sequence` is its number on the connection.
pub(crate) fn delivered(
    delivery: &Delivery,
    source: &Destination,
    sequence: i64,
    config: &AdapterConfig,
) -> (MessageKind, Message) {
    let (stored, dead) = (&delivery.message, delivery.annotations.dead.as_deref());
    let properties = stored.owned_properties().unwrap_or_default();
    let flags =
        if let Some(Note::Number(flags)) = Draft::note(stored, OPENWIRE) { Some(flags) } else { None };
    let is_utf8 = |part: u8| flags.is_some_and(|flags| flags & part != 0);
    let content_type = properties.content_type.as_ref().map_or("", |kind| kind.as_str());
    let (kind, mut content) = content_of(stored, content_type, is_utf8(UTF8_BODY));
    let is_compressed = |content: &&mut Content| {
        flags.is_some_and(|flags| flags & COMPRESSED != 0) && content.bytes.len() <= MAX_DEFLATED
    };
    let compressed = content.as_mut().filter(is_compressed).map(|content| deflate(kind, content)).is_some();
    let is_single = flags.is_none_or(|flags| flags & REPEATED == 0);
    let text = properties.message_id.map(postroad_adapter::id_text);
    // The consumer of a repeated message can end the series with the id of the message that began it.
    let (text, job) = if is_single { (text, None) } else { (None, text.filter(|_| config.serves_tools)) };
    // Several subscribers may each make a dead letter of one message, and a client takes the second for a duplicate.
    let own = text.as_deref().filter(|_| flags.is_some() && dead.is_none()).and_then(own_id);
    let id = MessageId { broker_sequence: sequence, ..own.unwrap_or_else(|| foreign_id(delivery, text)) };
    let topic =
        delivery.annotations.topic.as_ref().filter(|topic| source.is_topic && ***topic != *source.name);
    let reply_to = properties.reply_to.map(|name| Draft::reply_to_of(stored, name));
    let queue = (!source.is_topic).then_some(source.name.as_str());
    let original = original_destination(delivery, properties.to.as_deref(), queue);
    let message = Message {
        producer: id.producer.clone(),
        id: Some(id),
        destination: Some(topic.map_or_else(|| source.clone(), |topic| config.as_written(topic, true))),
        original_destination: original.map(|it| config.destination_of(&it.name, !it.is_queue)),
        group: properties.group_id,
        group_sequence: properties.group_sequence.map_or(0, u32::cast_signed),
        correlation_id: properties.correlation_id.map(postroad_adapter::id_text),
        persistent: delivery.durable,
        expiration: properties
            .absolute_expiry_time
            .filter(|_| delivery.ttl_ms.is_some() && dead.is_none())
            .map_or(0, |time| time.0),
        priority: delivery.priority.cast_signed(),
        reply_to: reply_to.map(|to| config.destination_of(&to.name, !to.is_queue)),
        timestamp: properties.creation_time.map_or(0, |time| time.0),
        jms_type: properties.subject,
        content,
        properties: marshalled_properties(delivery, is_utf8(UTF8_PROPERTIES), job),
        compressed,
        redelivery_counter: i32::try_from(delivery.failed_attempts).unwrap_or(i32::MAX),
        user: properties.user_id.and_then(|user| String::from_utf8(user.into()).ok()),
        first_of_group: delivery.annotations.begins_group,
        ..Message::default()
    };
    (kind, message)
}

/// The id that a client of OpenWire prints as this text.
fn own_id(text: &str) -> Option<MessageId> {
    let mut parts = text.rsplitn(4, ':');
    let mut number = || parts.next()?.parse::<i64>().ok();
    let (sequence, value, session) = (number()?, number()?, number()?);
    let producer = ProducerId { connection: Some(parts.next()?.to_owned()), value, session };
    (format!("{}:{sequence}", id_text(&producer)) == text).then(|| MessageId {
        producer: Some(producer),
        sequence,
        ..MessageId::default()
    })
}

/// Clients drop what they take for a duplicate. So this id is the same at each delivery, and differs for messages that say the same.
fn foreign_id(delivery: &Delivery, text: Option<String>) -> MessageId {
    let bare = delivery.message.bare();
    let value = (digest((&bare[..bare.len().min(256)], bare.len())) >> 1).cast_signed();
    let producer = Some(ProducerId { connection: Some("ID:postroad".to_owned()), value, session: 0 });
    MessageId { text, producer, sequence: delivery.event.cast_signed(), broker_sequence: 0 }
}

fn marshalled_properties(delivery: &Delivery, is_utf8: bool, job: Option<String>) -> Option<Bytes> {
    let stored = &delivery.message;
    let mut translator = Translator::new();
    let own = map_entries(stored.application_properties()).into_iter().flatten().filter_map(|entry| {
        let entry = entry.ok()?;
        let name = entry.key.as_str().filter(|name| *name != DELAY)?;
        Some((name.to_owned(), translator.read(&mut Reader::new(entry.value), 0)?))
    });
    let mut entries: Vec<_> = own.collect();
    if let Some(Note::Binary(others)) = Draft::note(stored, OTHER_PROPERTIES) {
        entries.extend(decode_map(&others).unwrap_or_default());
    }
    entries.extend(job.map(|id| (super::JOB_ID.to_owned(), Primitive::String(id))));
    if is_utf8 {
        entries.iter_mut().for_each(|(_, value)| value.use_standard_utf8());
    }
    if delivery.failed_attempts > 0
        && let Some(ValueRef::Int(delay)) = stored.annotation(postroad_model::annotations::REDELIVERY_DELAY)
    {
        // Without it, ActiveMQ's client rejects a message unread whose count is above the client's own limit.
        entries.push(("redeliveryDelay".to_owned(), Primitive::Long(delay)));
    }
    // Of two entries with one name the later counts.
    let added = dead_letter_properties(delivery).into_iter();
    entries.extend(added.filter_map(|(name, value)| Some((name.to_owned(), simple(value)?))));
    (!entries.is_empty()).then(|| encode_map(&entries))
}

fn deflate(kind: MessageKind, content: &mut Content) {
    let length = content.length.map(|length| u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    let whole =
        length.map_or(Cow::Borrowed(&*content.bytes), |length| [&length, &*content.bytes].concat().into());
    let length = (kind == MessageKind::Bytes).then_some(whole.len());
    *content = Content { length, bytes: compress_to_vec_zlib(&whole, 1).into() };
}

/// The body decides the kind. Only for data and for no body does it matter what the sender has said.
fn content_of(stored: &Stored, content_type: &str, is_utf8: bool) -> (MessageKind, Option<Content>) {
    let said = match stored.annotation(JMS_KIND) {
        Some(ValueRef::Int(number)) => {
            usize::try_from(number).ok().and_then(|number| KINDS.get(number).copied())
        }
        _ => None,
    };
    let mut reader = Reader::new(stored.body());
    let first = reader.descriptor().ok().and_then(|_| ValueRef::read(&mut reader).ok());
    let encoded = |mut value: Primitive| {
        if is_utf8 {
            value.use_standard_utf8();
        }
        value
    };
    match first.filter(|_| reader.is_at_end()) {
        _ if stored.body().is_empty() => return (said.unwrap_or(MessageKind::Plain), None),
        Some(ValueRef::Null) => return (said.unwrap_or(MessageKind::Plain), None),
        Some(ValueRef::Text(text)) if is_utf8 => {
            let bytes = stored.bytes().slice_ref(text.as_bytes());
            return (MessageKind::Text, Some(Content { length: Some(bytes.len()), bytes }));
        }
        Some(ValueRef::Text(text)) => return text_content(text, stored.bytes()),
        Some(ValueRef::Other(value)) => match Translator::new().read(&mut Reader::new(value), 0).map(encoded)
        {
            Some(Primitive::Map(entries)) => return (MessageKind::Map, Some(encode_map(&entries).into())),
            Some(Primitive::List(values)) if !values.iter().any(is_nested) => {
                return (MessageKind::Stream, Some(encode_list(&values).into()));
            }
            _ => {}
        },
        _ => {}
    }
    let data = match Draft::body_of(stored) {
        Body::Data(data) => data,
        Body::Text(text) => {
            let bytes = Bytes::from(text::encode(&text).into_owned());
            return (MessageKind::Text, Some(Content { length: Some(bytes.len()), bytes }));
        }
    };
    let raw = Draft::note(stored, RAW_KIND).filter(|_| said == Some(MessageKind::Bytes));
    let kind = match KINDS.into_iter().find(|kind| raw == Some(Note::Number(*kind as u8))) {
        Some(kind) => kind,
        None if content_type == JAVA_OBJECT && said != Some(MessageKind::Bytes) => MessageKind::Object,
        None => {
            let is_text = said.map_or(content_type.starts_with("text/"), |said| said == MessageKind::Text);
            match is_text.then(|| std::str::from_utf8(&data)) {
                Some(Ok(text)) => return text_content(text, &data),
                _ => MessageKind::Bytes,
            }
        }
    };
    (kind, Some(data.into()))
}

/// `text` lies in `whole`, whose bytes are shared if Java writes it the same.
fn text_content(text: &str, whole: &Bytes) -> (MessageKind, Option<Content>) {
    let bytes = match text::encode(text) {
        Cow::Borrowed(same) => whole.slice_ref(same),
        Cow::Owned(other) => other.into(),
    };
    (MessageKind::Text, Some(Content { length: Some(bytes.len()), bytes }))
}
