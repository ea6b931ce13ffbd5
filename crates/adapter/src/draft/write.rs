//! From a draft to a message that enters the broker.

use super::{Body, CONTENT_TYPE, Destination, Draft, Note, RETAIN};
use crate::draft::json;
use crate::schedule;
use bytes::{Bytes, BytesMut};
use postroad_amqp_codec::message::{
    Body as Sections, Header, MessageId, Properties, ValueRef, write_application_properties,
    write_message_annotations,
};
use postroad_amqp_codec::value::Timestamp;
use postroad_amqp_codec::{Buffer, Encode, Symbol, Value};
use postroad_model::address::Kind;
use postroad_model::message::{Incoming, Message, id_key, prefixed};
use postroad_model::properties::{GROUP_SEQUENCE, GROUPS};
use postroad_model::refusal::Refusal;
use postroad_model::report::ReportOptions;
use std::collections::BTreeSet;
use std::iter::once;

/// What JMS programs are told of the kind of a destination.
const TO_KIND: &str = "x-opt-jms-dest";
const REPLY_KIND: &str = "x-opt-jms-reply-to";
/// The annotation with the type of a JMS message. Without it, Qpid JMS takes a map for an object.
const MESSAGE_KIND: &str = "x-opt-jms-msg-type";
const MAP_MESSAGE: i8 = 2;

/// The descriptor of a data section.
const DATA: [u8; 3] = [0x00, 0x53, 0x75];
/// Bytes of a plain message besides its data and its address, about.
const BESIDES_PLAIN: usize = 96;

#[derive(Clone, Copy)]
enum Written<'a> {
    Kind(bool),
    Yes,
    Map,
    Text(&'a str),
    Value(&'a Value),
    Note(&'a Note),
}

impl Encode for Written<'_> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        match self {
            Self::Kind(is_queue) => i8::from(!is_queue).encode(out),
            Self::Yes => true.encode(out),
            Self::Map => MAP_MESSAGE.encode(out),
            Self::Text(text) => text.encode(out),
            Self::Value(value) => value.encode(out),
            Self::Note(Note::Number(number)) => number.encode(out),
            Self::Note(Note::Binary(bytes)) => bytes.encode(out),
        }
    }
}

impl Draft {
    /// The message as it enters the broker. It is checked as one of an AMQP client is.
    ///
    /// # Errors
    /// As [`Incoming::parse`].
    pub fn into_incoming(self) -> Result<Incoming, Refusal> {
        self.write(Incoming::parse_owned)
    }

    /// The result of [`Self::into_incoming`] for a draft that has these fields and no others. All that the broker reads of such a message
    /// is known while it is written, so nothing is parsed. The name of the destination has 64 KiB at most.
    #[must_use]
    pub fn plain(
        to: Destination,
        data: &Bytes,
        id: [u8; 16],
        durable: bool,
        notes: &[(&'static str, Note)],
    ) -> Incoming {
        let general = cfg!(debug_assertions).then(|| {
            let (to, body, message_id) = (to.clone(), Body::Data(data.clone()), Some(MessageId::Uuid(id)));
            Self { to, body, message_id, durable, notes: notes.to_vec(), ..Self::default() }.into_incoming()
        });
        let mut out = Vec::with_capacity(data.len() + to.name.len() + BESIDES_PLAIN);
        let end = |out: &Vec<u8>| u32::try_from(out.len()).unwrap_or(u32::MAX);
        let notes = notes.iter().map(|(name, note)| (*name, Written::Note(note)));
        // Only an existing section could be faulty.
        let _ = write_message_annotations(
            &mut out,
            None,
            once((TO_KIND, Written::Kind(to.is_queue))).chain(notes),
        );
        let annotations = end(&out);
        let properties =
            Properties { message_id: Some(MessageId::Uuid(id)), to: Some(to.name), ..Properties::default() };
        properties.encode(&mut out);
        let properties_end = end(&out);
        out.extend_from_slice(&DATA);
        data.encode(&mut out);
        let incoming = Incoming {
            message: Message::written(out.into(), annotations, properties_end),
            durable,
            priority: Header::DEFAULT_PRIORITY,
            ttl_ms: None,
            absolute_expiry: None,
            to: properties.to.map(|name| if to.is_queue { name } else { prefixed("topic://", &name) }),
            to_kind: Some(if to.is_queue { Kind::Queue } else { Kind::Topic }),
            message_id: Some(id_key(ValueRef::Uuid(id))),
            delay: None,
            repeat: None,
            retain: false,
            report: ReportOptions::default(),
            is_unanswered: false,
            import: None,
            may_mean_topic: false,
            has_ineffective: false,
        };
        debug_assert_eq!(general, Some(Ok(incoming.clone())));
        incoming
    }

    /// The same for a client that may ask for repeated deliveries (QU-10).
    ///
    /// # Errors
    /// As [`schedule::read_again`].
    pub fn into_scheduled(self) -> Result<Incoming, Refusal> {
        self.write(|sent| Incoming::parse_owned(sent).or_else(|refusal| schedule::read_again(sent, refusal)))
    }

    /// Adds a property with the type of its JSON value; false for null, arrays and objects.
    pub fn add_property(&mut self, name: &str, value: serde_json::Value) -> bool {
        json::property(value).map(|value| self.typed_properties.push((name.to_owned(), value))).is_some()
    }

    /// Takes the group and the number in it from the properties with which ActiveMQ and Artemis name them, unless they are set.
    pub fn read_group_properties(&mut self) {
        let typed = |wanted| self.typed_properties.iter().find(|(name, _)| name == wanted).map(|(_, it)| it);
        let text = |wanted| {
            let plain = self.properties.iter().find(|(name, _)| name == wanted);
            plain.map(|(_, text)| text.as_str()).or_else(|| typed(wanted)?.as_str())
        };
        let number = typed(GROUP_SEQUENCE).and_then(|it| i32::try_from(it.as_i64()?).ok());
        let number = number.or_else(|| text(GROUP_SEQUENCE)?.parse().ok());
        let group = GROUPS.into_iter().find_map(text).map(str::to_owned);
        self.group = self.group.take().or(group);
        self.group_sequence = self.group_sequence.or(number.map(i32::cast_unsigned));
    }

    fn write(self, parse: impl FnOnce(&Bytes) -> Result<Incoming, Refusal>) -> Result<Incoming, Refusal> {
        let (to, delay) = (address_of(&self.to), self.delay);
        let incoming = parse(&self.encode())?;
        Ok(Incoming { to: Some(to), delay: delay.or(incoming.delay), ..incoming })
    }

    /// The message as AMQP encodes it. That form does not hold `delay`.
    #[must_use]
    pub fn encode(mut self) -> Bytes {
        let content_type = self.content_type.as_deref().and_then(|kind| Symbol::new(kind).ok());
        if let Some(kind) = self.content_type.take().filter(|_| content_type.is_none()) {
            self.notes.push((CONTENT_TYPE, Note::Binary(kind.into())));
        }
        let length = if let Body::Data(data) = &self.body { data.len() } else { 0 };
        let mut out = BytesMut::with_capacity(length + 256);
        let ttl = self.ttl_ms.map(|ms| u32::try_from(ms).unwrap_or(u32::MAX));
        let priority = self.priority.unwrap_or(Header::DEFAULT_PRIORITY);
        Header { durable: self.durable, ttl, priority, ..Header::default() }.encode(&mut out);
        self.write_annotations(&mut out);
        let properties = Properties {
            message_id: self.message_id,
            to: Some(self.to.name),
            reply_to: self.reply_to.map(|to| if to.name.contains("://") { address_of(&to) } else { to.name }),
            correlation_id: self.correlation_id,
            content_type,
            content_encoding: self.content_encoding.and_then(|name| Symbol::new(name.as_str()).ok()),
            absolute_expiry_time: self.expires_at.map(Timestamp),
            group_id: self.group,
            group_sequence: self.group_sequence,
            creation_time: self.created_at.map(Timestamp),
            subject: self.subject,
            ..Properties::default()
        };
        properties.encode(&mut out);
        let mut seen = BTreeSet::new();
        let texts = self.properties.iter().map(|(name, text)| (name.as_str(), Written::Text(text)));
        let typed = self.typed_properties.iter().map(|(name, value)| (name.as_str(), Written::Value(value)));
        let properties: Vec<_> = texts.chain(typed).filter(|(name, _)| seen.insert(*name)).collect();
        // Only an existing section could be faulty.
        let _ = write_application_properties(&mut out, None, properties);
        match (self.map, self.body) {
            (Some(map), _) => Sections::Value(Value::Map(map)),
            (None, Body::Data(data)) => Sections::Data(vec![data]),
            (None, Body::Text(text)) => Sections::Value(Value::String(text)),
        }
        .encode(&mut out);
        out.freeze()
    }

    fn write_annotations(&self, out: &mut BytesMut) {
        let addresses = once((TO_KIND, &self.to)).chain(self.reply_to.iter().map(|to| (REPLY_KIND, to)));
        let kinds = addresses
            .filter(|(_, to)| !(self.assumes_queues && to.is_queue))
            .map(|(name, to)| (name, Written::Kind(to.is_queue)));
        let map = self.map.as_ref().map(|_| (MESSAGE_KIND, Written::Map));
        let retain = self.retain.then_some((RETAIN, Written::Yes));
        let notes = self.notes.iter().map(|(name, note)| (*name, Written::Note(note)));
        let all: Vec<(&str, Written<'_>)> = kinds.chain(map).chain(retain).chain(notes).collect();
        // Only an existing section could be faulty.
        let _ = write_message_annotations(out, None, all.iter().map(|(name, value)| (*name, value)));
    }
}

/// The address of a destination. A topic may look like a URI of another kind.
fn address_of(to: &Destination) -> String {
    if to.is_queue { to.name.clone() } else { prefixed("topic://", &to.name) }
}

impl From<&'static [u8]> for Body {
    fn from(bytes: &'static [u8]) -> Self {
        Self::Data(Bytes::from_static(bytes))
    }
}
