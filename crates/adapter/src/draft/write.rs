//! From a draft to a message that enters the broker.

use super::{Body, CONTENT_TYPE, Destination, Draft, Note, RETAIN};
use crate::schedule;
use bytes::{Bytes, BytesMut};
use postroad_amqp_codec::message::{
    Body as Sections, Header, Properties, write_application_properties, write_message_annotations,
};
use postroad_amqp_codec::value::Timestamp;
use postroad_amqp_codec::{Buffer, Encode, Symbol, Value};
use postroad_model::message::Incoming;
use postroad_model::refusal::Refusal;
use std::collections::BTreeSet;

/// What JMS programs are told of the kind of a destination.
const TO_KIND: &str = "x-opt-jms-dest";
const REPLY_KIND: &str = "x-opt-jms-reply-to";

enum Written<'a> {
    Kind(bool),
    Yes,
    Note(&'a Note),
}

impl Encode for Written<'_> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        match self {
            Self::Kind(is_queue) => i8::from(!is_queue).encode(out),
            Self::Yes => true.encode(out),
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

    /// The same for a client that may ask for repeated deliveries (QU-10).
    ///
    /// # Errors
    /// As [`schedule::read_again`].
    pub fn into_scheduled(self) -> Result<Incoming, Refusal> {
        self.write(|sent| Incoming::parse_owned(sent).or_else(|refusal| schedule::read_again(sent, refusal)))
    }

    fn write(mut self, parse: impl FnOnce(&Bytes) -> Result<Incoming, Refusal>) -> Result<Incoming, Refusal> {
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
        let to = self.to;
        let properties = Properties {
            message_id: self.message_id,
            to: Some(to.name.clone()),
            reply_to: self.reply_to.map(|to| if to.name.contains("://") { address_of(to) } else { to.name }),
            correlation_id: self.correlation_id,
            content_type,
            absolute_expiry_time: self.expires_at.map(Timestamp),
            group_id: self.group,
            group_sequence: self.group_sequence,
            creation_time: self.created_at.map(Timestamp),
            subject: self.subject,
            ..Properties::default()
        };
        properties.encode(&mut out);
        let mut seen = BTreeSet::new();
        let properties = self.properties.iter().filter(|(name, _)| seen.insert(name.as_str()));
        let properties: Vec<(&str, &str)> =
            properties.map(|(name, value)| (name.as_str(), value.as_str())).collect();
        // Only an existing section could be faulty.
        let _ = write_application_properties(&mut out, None, properties);
        match self.body {
            Body::Data(data) => Sections::Data(vec![data]),
            Body::Text(text) => Sections::Value(Value::String(text)),
        }
        .encode(&mut out);
        let incoming = parse(&out.freeze())?;
        Ok(Incoming { to: Some(address_of(to)), delay: self.delay.or(incoming.delay), ..incoming })
    }

    fn write_annotations(&self, out: &mut BytesMut) {
        let to = [(TO_KIND, Written::Kind(self.to.is_queue))];
        let reply = self.reply_to.iter().map(|to| (REPLY_KIND, Written::Kind(to.is_queue)));
        let retain = self.retain.then_some((RETAIN, Written::Yes));
        let notes = self.notes.iter().map(|(name, note)| (*name, Written::Note(note)));
        let all: Vec<(&str, Written<'_>)> = to.into_iter().chain(reply).chain(retain).chain(notes).collect();
        // Only an existing section could be faulty.
        let _ = write_message_annotations(out, None, all.iter().map(|(name, value)| (*name, value)));
    }
}

/// The address of a destination. A topic may look like a URI of another kind.
fn address_of(to: Destination) -> String {
    if to.is_queue { to.name } else { format!("topic://{}", to.name) }
}

impl From<&'static [u8]> for Body {
    fn from(bytes: &'static [u8]) -> Self {
        Self::Data(Bytes::from_static(bytes))
    }
}
