//! Publications that go to sessions without a copy in their queues (docs/adr/0013).

use crate::command::ConnId;
use crate::effect::{Annotations, Delivery};
use crate::session::SESSION_LINK;
use bytes::Bytes;
use compact_str::CompactString;
use postroad_model::message::Message;
use std::sync::{Arc, Mutex, PoisonError};

/// Publications of one sender on one topic, in their order. They are not durable, need no answer, and use no credit. All sessions
/// that get them share this value, and with it their bytes on the wire.
#[derive(Debug)]
pub struct Publications {
    /// The topic.
    pub topic: Arc<str>,
    /// The user who sent them.
    pub sender: Option<CompactString>,
    messages: Vec<(Message, Option<u32>)>,
    weight: usize,
    has_text_ids: bool,
    forms: Mutex<Vec<(u8, Option<Encoded>)>>,
}

/// Publications as they are written to a socket.
#[derive(Clone, Debug)]
pub struct Encoded {
    /// Whole packets.
    pub bytes: Bytes,
    /// Bytes of their payloads.
    pub payloads: usize,
}

impl Publications {
    /// Bytes of messages from which on no further one is added.
    pub const FULL: usize = 64 << 10;
    /// The number of each as a delivery. No other delivery has it.
    pub const TAG: u64 = u64::MAX - 1;

    /// None so far.
    #[must_use]
    pub fn new(topic: Arc<str>, sender: Option<CompactString>) -> Self {
        Self { topic, sender, messages: Vec::new(), weight: 0, has_text_ids: false, forms: Mutex::default() }
    }

    /// Adds a message with the milliseconds of life that it has left.
    pub fn push(&mut self, message: Message, ttl_ms: Option<u32>) {
        self.weight += message.len() + Delivery::OVERHEAD;
        self.has_text_ids |= message.message_id().is_some_and(|id| id.as_str().is_some());
        self.messages.push((message, ttl_ms));
    }

    /// The messages, each with the milliseconds of life that it has left.
    #[must_use]
    pub fn messages(&self) -> &[(Message, Option<u32>)] {
        &self.messages
    }

    /// Bytes that they count as until they are written, as [`Delivery::weight`].
    #[must_use]
    pub const fn weight(&self) -> usize {
        self.weight
    }

    /// Whether one of them has a text as its message-id.
    #[must_use]
    pub const fn has_text_ids(&self) -> bool {
        self.has_text_ids
    }

    /// Their bytes in one of the forms that an adapter tells apart. Only the first to ask for a form calls `encode`.
    pub fn encoded(&self, form: u8, encode: impl FnOnce() -> Option<Encoded>) -> Option<Encoded> {
        // No change leaves it half done.
        let mut forms = self.forms.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, known)) = forms.iter().find(|(known, _)| *known == form) {
            return known.clone();
        }
        let encoded = encode();
        forms.push((form, encoded.clone()));
        encoded
    }

    /// Each as a settled delivery of its own.
    pub fn deliveries(&self, conn: ConnId) -> impl Iterator<Item = Delivery> {
        self.messages.iter().map(move |(message, ttl_ms)| Delivery {
            source: None,
            conn,
            link: SESSION_LINK,
            tag: Self::TAG,
            event: 0,
            message: message.clone(),
            durable: false,
            priority: 4,
            ttl_ms: *ttl_ms,
            delivery_count: 0,
            failed_attempts: 0,
            first_acquirer: true,
            settled: true,
            annotations: Annotations {
                topic: Some(Arc::clone(&self.topic)),
                sender: self.sender.clone(),
                ..Annotations::default()
            },
        })
    }
}
