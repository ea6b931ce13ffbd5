//! From a client's message to one that enters the broker.

use super::values::{is_nested, to_amqp};
use super::{
    COMPOSITE, COMPRESSED, JAVA_OBJECT, JMS_KIND, KINDS, OPENWIRE, OTHER_PROPERTIES, RAW_KIND, REPEATED,
    UTF8_BODY, UTF8_PROPERTIES, id_text,
};
use crate::adapter::AdapterConfig;
use crate::fault::{Fault, required};
use bytes::{Bytes, BytesMut};
use miniz_oxide::inflate::{TINFLStatus, decompress_to_vec_zlib_with_limit};
use postroad_adapter::id_of;
use postroad_adapter::schedule;
use postroad_amqp_codec::message::{
    Body, Header, Properties, write_application_properties, write_message_annotations,
};
use postroad_amqp_codec::value::Timestamp;
use postroad_amqp_codec::{Encode, Symbol, Value};
use postroad_model::annotations::{Delay, Repeat};
use postroad_model::message::Incoming;
use postroad_model::refusal::Code;
use postroad_openwire::{Decoded, Destination, Message, MessageKind, Primitive, encode_map, text};
use std::collections::BTreeSet;

/// A client's message in AMQP's form, but for its destination.
pub(crate) struct Stored {
    header: Header,
    annotations: Vec<(&'static str, Value)>,
    properties: Properties,
    application: Vec<(String, Value)>,
    body: Body,
    delay: Option<Delay>,
    repeat: Option<Box<Repeat>>,
    /// Bytes of its properties and its content.
    length: usize,
}

impl Stored {
    pub(crate) fn of(kind: MessageKind, message: &Message, config: &AdapterConfig) -> Result<Self, Fault> {
        if kind == MessageKind::Blob || message.data_structure.is_some() {
            let text = "BlobMessage and advisory messages are not supported: send a BytesMessage";
            return Err(Fault::new(Code::NotSupported, text));
        }
        let mut content = message.content.as_ref().map(|content| content.bytes.clone());
        let mut flags = 0;
        if let Some(content) = content.as_mut().filter(|content| message.compressed && !content.is_empty()) {
            *content = inflate(kind, content, config.max_message)?;
            flags |= COMPRESSED;
        }
        let length = content.iter().chain(&message.properties).map(Bytes::len).sum();
        let (mut application, others) = application_properties(message.properties.as_ref(), &mut flags)?;
        let schedule = schedule::take(&mut application)?;
        let delay = schedule.as_ref().map(|schedule| Delay::For(schedule.wait));
        let repeat = schedule.filter(|it| it.count != Some(0) || !it.cron.is_empty()).map(Box::new);
        flags |= if repeat.is_some() { REPEATED } else { 0 };
        let body = body_of(kind, content.as_ref(), &mut flags);
        let mut annotations = vec![(OPENWIRE, Value::Ubyte(flags))];
        let (shown, body) = match body {
            Some(body) => (kind, body),
            None => {
                annotations.push((RAW_KIND, Value::Ubyte(kind as u8)));
                (MessageKind::Bytes, Body::Data(vec![content.unwrap_or_default()]))
            }
        };
        let number = (0..).zip(KINDS).find_map(|(number, kind)| (kind == shown).then_some(number));
        annotations.extend(number.map(|number| (JMS_KIND, Value::Byte(number))));
        annotations.extend(message.reply_to.as_ref().map(|to| ("x-opt-jms-reply-to", kind_of(to))));
        annotations.extend(others.map(|others| (OTHER_PROPERTIES, Value::Binary(others))));
        let composite = message.destination.as_ref().filter(|to| to.name.contains(','));
        let original = message.original_destination.as_ref().filter(|to| !to.is_temporary);
        if let Some(to) = composite.or(original) {
            let scheme = if to.is_topic { "topic" } else { "queue" };
            annotations.push((COMPOSITE, Value::String(format!("{scheme}://{}", to.name))));
        }
        let priority = message.priority.max(0).cast_unsigned();
        let mut header = Header { durable: message.persistent, priority, ..Header::default() };
        let mut properties = properties(shown, message, config)?;
        // The time to live counts from each delivery.
        if repeat.is_some() && message.timestamp > 0 && properties.absolute_expiry_time.take().is_some() {
            let ttl = message.expiration.saturating_sub(message.timestamp).max(1);
            header.ttl = Some(u32::try_from(ttl).unwrap_or(u32::MAX));
        }
        Ok(Self { header, annotations, properties, application, body, delay, repeat, length })
    }

    /// A message that does not convert. Its content and its properties are kept as they came.
    pub(crate) fn raw(kind: MessageKind, message: &Message, config: &AdapterConfig) -> Result<Self, Fault> {
        let bare = Message {
            properties: None,
            data_structure: None,
            compressed: false,
            reply_to: None,
            ..message.clone()
        };
        let mut stored = Self::of(MessageKind::Bytes, &bare, config)?;
        stored.annotations.push((RAW_KIND, Value::Ubyte(kind as u8)));
        let properties = message.properties.clone().filter(|properties| properties.len() <= 1 << 16);
        stored.annotations.extend(properties.map(|properties| (OTHER_PROPERTIES, Value::Binary(properties))));
        Ok(stored)
    }

    pub(crate) fn with_note(mut self, name: &'static str, text: String) -> Self {
        self.annotations.push((name, Value::String(text)));
        self
    }

    /// The same with another reply-to, if there is one.
    pub(crate) fn with_reply_to(mut self, address: Option<String>) -> Self {
        self.properties.reply_to = address.or(self.properties.reply_to);
        self
    }

    /// The message as it enters the broker. It is checked as one of an AMQP client is.
    pub(crate) fn sent_to(&self, to: &Destination, config: &AdapterConfig) -> Result<Incoming, Fault> {
        let mut out = BytesMut::with_capacity(self.length + 384);
        self.header.encode(&mut out);
        let to_kind = kind_of(to);
        let annotations =
            self.annotations.iter().map(|(name, value)| (*name, value)).chain([("x-opt-jms-dest", &to_kind)]);
        // Only an existing section could be faulty.
        let _ = write_message_annotations(&mut out, None, annotations);
        Properties { to: Some(config.name_of(to)), ..self.properties.clone() }.encode(&mut out);
        if !self.application.is_empty() {
            let _ = write_application_properties(
                &mut out,
                None,
                self.application.iter().map(|(name, value)| (name.as_str(), value)),
            );
        }
        self.body.encode(&mut out);
        // A buffer that has grown may be twice the message, and no budget would count the rest.
        let is_snug = out.capacity() - out.len() <= 256 + out.len() / 8;
        let incoming = if is_snug { Incoming::parse_owned(&out.freeze()) } else { Incoming::parse(&out) }?;
        Ok(Incoming { delay: self.delay.or(incoming.delay), repeat: self.repeat.clone(), ..incoming })
    }
}

/// The kind of a destination, as the annotation for JMS programs.
fn kind_of(destination: &Destination) -> Value {
    Value::Byte(i8::from(destination.is_topic) + 2 * i8::from(destination.is_temporary))
}

fn properties(kind: MessageKind, message: &Message, config: &AdapterConfig) -> Result<Properties, Fault> {
    let id = required(message.id.as_ref(), "message id")?;
    let id = match &id.text {
        Some(text) => text.clone(),
        None => format!("{}:{}", id_text(required(id.producer.as_ref(), "producer id")?), id.sequence),
    };
    let time = |ms: i64| (ms > 0).then_some(Timestamp(ms));
    Ok(Properties {
        message_id: Some(id_of(&id)),
        user_id: message.user.clone().map(Bytes::from),
        subject: message.jms_type.clone(),
        reply_to: message.reply_to.as_ref().map(|to| config.reply_name_of(to)),
        correlation_id: message.correlation_id.as_deref().map(id_of),
        content_type: (kind == MessageKind::Object).then(|| Symbol::from(JAVA_OBJECT)),
        absolute_expiry_time: time(message.expiration),
        creation_time: time(message.timestamp),
        group_id: message.group.clone(),
        group_sequence: Some(message.group_sequence.cast_unsigned()).filter(|sequence| *sequence != 0),
        ..Properties::default()
    })
}

/// Returns the values, and sets `flag` if their strings came in standard UTF-8.
fn note_encoding<T>(decoded: Decoded<T>, flag: u8, flags: &mut u8) -> Vec<T> {
    if decoded.has_standard_utf8 {
        *flags |= flag;
    }
    decoded.values
}

type Application = Vec<(String, Value)>;

/// The properties that AMQP allows, and the others in OpenWire's form. Of two with one name the later counts, as in Java.
fn application_properties(
    marshalled: Option<&Bytes>,
    flags: &mut u8,
) -> Result<(Application, Option<Bytes>), Fault> {
    let Some(marshalled) = marshalled.filter(|bytes| !bytes.is_empty()) else {
        return Ok((Vec::new(), None));
    };
    let entries = note_encoding(Decoded::map(marshalled)?, UTF8_PROPERTIES, flags);
    let (mut simple, mut others, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (name, value) in entries.iter().rev().filter(|(name, _)| seen.insert(name)) {
        match Some(value).filter(|value| !is_nested(value)).and_then(to_amqp) {
            Some(value) => simple.push((name.clone(), value)),
            None => others.push((name.clone(), value.clone())),
        }
    }
    simple.reverse();
    Ok((simple, (!others.is_empty()).then(|| encode_map(&others))))
}

/// The content of a compressed message is zlib. That of bytes has their length before it, and Java compresses the whole buffer in
/// which they lie.
fn inflate(kind: MessageKind, content: &[u8], limit: usize) -> Result<Bytes, Fault> {
    let too_large = || {
        Fault::new(
            Code::MsgTooBig,
            format_args!("a compressed body exceeds max_message_size ({limit} bytes)"),
        )
    };
    let damaged = || Fault::fatal("a compressed body is corrupt");
    if kind != MessageKind::Bytes {
        let inflated = decompress_to_vec_zlib_with_limit(content, limit).map(Bytes::from);
        return inflated.map_err(|error| {
            if error.status == TINFLStatus::HasMoreOutput { too_large() } else { damaged() }
        });
    }
    let (length, zlib) = content.split_first_chunk().ok_or_else(damaged)?;
    let length = usize::try_from(u32::from_be_bytes(*length))
        .ok()
        .filter(|length| *length <= limit)
        .ok_or_else(too_large)?;
    let bytes = match decompress_to_vec_zlib_with_limit(zlib, length) {
        Ok(bytes) => bytes,
        Err(error) if error.status == TINFLStatus::HasMoreOutput => error.output,
        Err(_) => return Err(damaged()),
    };
    if bytes.len() == length { Ok(bytes.into()) } else { Err(damaged()) }
}

/// `None` if the content has no form in AMQP from which it would come back the same.
fn body_of(kind: MessageKind, content: Option<&Bytes>, flags: &mut u8) -> Option<Body> {
    let Some(content) = content else {
        return Some(match kind {
            MessageKind::Bytes => Body::Data(vec![Bytes::new()]),
            MessageKind::Stream => Body::Sequence(vec![Vec::new()]),
            _ => Body::Value(Value::Null),
        });
    };
    match kind {
        MessageKind::Bytes | MessageKind::Object => Some(Body::Data(vec![content.clone()])),
        MessageKind::Text => {
            let (length, bytes) = content.split_first_chunk()?;
            let is_whole = usize::try_from(i32::from_be_bytes(*length)) == Ok(bytes.len());
            if text::is_standard_only(bytes) {
                *flags |= UTF8_BODY;
            }
            text::decode(bytes).filter(|_| is_whole).map(|text| Body::Value(Value::String(text.into_owned())))
        }
        MessageKind::Map => {
            let entries = note_encoding(Decoded::map(content).ok()?, UTF8_BODY, flags);
            to_amqp(&Primitive::Map(entries)).map(Body::Value)
        }
        MessageKind::Stream => {
            let values = note_encoding(Decoded::list(content).ok()?, UTF8_BODY, flags);
            if values.iter().any(is_nested) {
                return None;
            }
            Some(Body::Sequence(vec![values.iter().map(to_amqp).collect::<Option<_>>()?]))
        }
        MessageKind::Plain | MessageKind::Blob => None,
    }
}
