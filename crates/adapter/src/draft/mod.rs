//! Messages of protocols other than AMQP, as the broker stores them, and back.
//!
//! An adapter fills a [`Draft`] from what its client sent, and [`Draft::into_incoming`] makes the message that is stored.
//! [`Draft::of`] reads any stored message, whoever sent it. No translation is stored, so what came over a protocol goes out
//! over the same one unchanged. What one protocol alone has is kept as a [`Note`] that its adapter names.

pub(crate) mod json;
mod read;
#[cfg(test)]
mod tests;
mod write;

pub use read::{id_of, id_text};

use bytes::Bytes;
use postroad_amqp_codec::message::MessageId;
use postroad_amqp_codec::{Map, Value};
use postroad_model::address::{Address, Kind};
use postroad_model::annotations::Delay;
use postroad_model::dialect::{as_written, literal_queue};
use postroad_model::message::Message;

/// The annotation of a publication that stays for later subscribers.
const RETAIN: &str = "x-opt-postroad-retain";
/// The annotation with a content type that is no ASCII: AMQP's field can't hold it.
const CONTENT_TYPE: &str = "x-opt-content-type";

/// A message in fields that all protocols know.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Draft {
    /// Where it is sent.
    pub to: Destination,
    /// The message itself.
    pub body: Body,
    /// The entries of a JMS `MapMessage`, which are written in place of `body`. [`Self::of`] gives them as JSON in `body`.
    pub map: Option<Map>,
    /// The kind of its body.
    pub content_type: Option<String>,
    /// The compression of its body, such as `gzip`.
    pub content_encoding: Option<String>,
    /// Where answers go.
    pub reply_to: Option<Destination>,
    /// By which the sender of a question knows the answer.
    pub correlation_id: Option<MessageId>,
    /// Its identity, by which JMS programs know it.
    pub message_id: Option<MessageId>,
    /// What the application says of it, in order. A name that comes again is left out of what is stored.
    pub properties: Vec<(String, String)>,
    /// Further properties, from a sender whose values have types. [`Self::of`] gives them as text in `properties`.
    pub typed_properties: Vec<(String, Value)>,
    /// The sender's addresses that do not name a topic may still lead to one, so the message does not call them queues.
    pub assumes_queues: bool,
    /// Fields that only one protocol has, by the names of annotations.
    pub notes: Vec<(&'static str, Note)>,
    /// True if the message survives a restart.
    pub durable: bool,
    /// Milliseconds that it lives.
    pub ttl_ms: Option<u64>,
    /// True if the message stays for later subscribers.
    pub retain: bool,
    /// From 0 to 9.
    pub priority: Option<u8>,
    /// When it expires, in milliseconds since 1970.
    pub expires_at: Option<i64>,
    /// When it is delivered at the earliest.
    pub delay: Option<Delay>,
    /// The message group, whose messages go to one consumer.
    pub group: Option<String>,
    /// Its number in the group; the largest ends the group.
    pub group_sequence: Option<u32>,
    /// When it was sent, in milliseconds since 1970.
    pub created_at: Option<i64>,
    /// Its kind, as the application calls it: `JMSType`.
    pub subject: Option<String>,
}

/// A queue or a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destination {
    /// Its name, for a queue with the broker: `NAME@BROKER`.
    pub name: String,
    /// True for a queue.
    pub is_queue: bool,
}

impl Destination {
    /// The topic with this name.
    pub fn topic(name: impl Into<String>) -> Self {
        Self { name: name.into(), is_queue: false }
    }

    /// The queue with this name.
    pub fn queue(name: impl Into<String>) -> Self {
        Self { name: name.into(), is_queue: true }
    }

    /// The destination at an address of the broker.
    #[must_use]
    pub fn at(address: Address) -> Self {
        match address.kind {
            Some(Kind::Topic) if address.object.is_none() => Self::topic(address.name),
            Some(Kind::Queue) => Self::queue(Address { kind: None, ..address }.to_string()),
            _ => Self::queue(address.to_string()),
        }
    }

    /// A stored name as ActiveMQ's clients write it.
    #[must_use]
    pub fn written(stored: &str, is_queue: bool) -> Self {
        Self { name: as_written(stored, !is_queue), is_queue }
    }

    /// The same for an address that the dialect has read.
    #[must_use]
    pub fn written_at(address: &Address) -> Self {
        let is_queue = address.kind != Some(Kind::Topic);
        match literal_queue(address) {
            Some(name) => Self::written(&name, is_queue),
            None if matches!(address.kind, Some(Kind::Queue | Kind::Topic)) && address.broker.is_none() => {
                Self::written(&address.name, is_queue)
            }
            None => Self::at(address.clone()),
        }
    }
}

/// The message itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// Bytes. The content type says what they are.
    Data(Bytes),
    /// Text, as JMS programs send it. Maps and lists are shown as JSON.
    Text(String),
}

impl Default for Body {
    fn default() -> Self {
        Self::Data(Bytes::new())
    }
}

impl Body {
    /// Its bytes. They are shared with the message that it was read from: many clients may wait with them.
    #[must_use]
    pub fn into_bytes(self, of: &Message) -> Bytes {
        match self {
            Self::Data(bytes) => bytes,
            Self::Text(text) if of.body().ends_with(text.as_bytes()) => {
                of.bytes().slice_ref(&of.body()[of.body().len() - text.len()..])
            }
            Self::Text(text) => text.into(),
        }
    }
}

/// The value of an annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// A small number.
    Number(u8),
    /// Bytes.
    Binary(Bytes),
}

/// An id that no other message has: 64 bits of this start's randomness and the connection, and a number on it.
#[must_use]
pub fn message_id(seed: u64, conn: u64, number: u64) -> [u8; 16] {
    // An odd factor gives each connection another number.
    let begin = seed.wrapping_add(conn.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    (u128::from(begin) << 64 | u128::from(number)).to_be_bytes()
}
