//! Packets that wait to be written.

use bytes::{Bytes, BytesMut};
use postroad_mqtt::{EncodeError, Packet, Publish, Version};
use postroad_wire::Output;

/// Payloads of this many bytes and more are passed on as they are.
const SHARE_FROM: usize = 2_048;

/// Packets that wait to be written.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    chunks: Vec<Bytes>,
    tail: BytesMut,
    /// Bytes of packets that are no messages.
    answers: usize,
}

impl Outbox {
    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty() && self.tail.is_empty()
    }

    pub(crate) const fn answers(&self) -> usize {
        self.answers
    }

    /// Adds a packet that is no message.
    pub(crate) fn push(&mut self, version: Version, packet: &Packet) {
        let before = self.tail.len();
        if let Err(error) = packet.encode(version, &mut self.tail) {
            tracing::error!(?packet, %error, "an answer has no form in MQTT");
        }
        self.answers += self.tail.len() - before;
    }

    /// Adds a message. Its payload is not copied if it is large.
    ///
    /// # Errors
    /// If the message has no form in MQTT, or more than `limit` bytes. Nothing is added then.
    pub(crate) fn publish(
        &mut self,
        version: Version,
        publish: &Publish,
        limit: usize,
    ) -> Result<(), EncodeError> {
        let before = self.tail.len();
        publish.encode_head(version, &mut self.tail)?;
        if self.tail.len() - before + publish.payload.len() > limit {
            self.tail.truncate(before);
            return Err(EncodeError);
        }
        if publish.payload.len() < SHARE_FROM {
            self.tail.extend_from_slice(&publish.payload);
        } else {
            self.chunks.push(self.tail.split().freeze());
            self.chunks.push(publish.payload.clone());
        }
        Ok(())
    }

    /// Moves everything to the end of `output`.
    pub(crate) fn drain_into(&mut self, output: &mut Output) {
        self.answers = 0;
        self.chunks.drain(..).for_each(|chunk| output.push(chunk));
        output.push(std::mem::take(&mut self.tail).freeze());
    }
}
