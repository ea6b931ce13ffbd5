//! The messages that `postroad drain` has taken from an ActiveMQ broker, as the engine stores them (OW-39).

use crate::adapter::AdapterConfig;
use crate::link::{digest_of, filter_of, ids_of};
use crate::message::Stored;
use bytes::BytesMut;
use postroad_engine_api::{Backlog, Drained};
use postroad_model::compatibility::Compatibility;
use postroad_model::refusal::{Code, Refusal};
use postroad_openwire::Structure;

/// Converts a backlog and its messages, which are frames one after the other. A compressed one may grow to `max_message` bytes.
///
/// # Errors
/// `BAD_MESSAGE` if a frame is no message.
pub fn drained(
    broker: String,
    max_message: usize,
    mut backlog: Backlog,
    frames: &[u8],
) -> Result<(Backlog, Vec<Drained>), Refusal> {
    let (dead_letter_queue, unfinished) = (crate::DEAD_LETTERS.to_owned(), postroad_wire::Budget::new(0));
    let config = &AdapterConfig {
        broker,
        dead_letter_queue,
        anonymous: false,
        open_timeout_ms: None,
        max_message,
        unfinished,
        // Only deliveries depend on it.
        compatibility: Compatibility::NEWEST,
    };
    let bad = |text: String| Refusal::new(Code::BadMessage, "frames", text);
    let (mut frames, mut messages) = (BytesMut::from(frames), Vec::new());
    while !frames.is_empty() {
        let frame =
            postroad_openwire::decode(&mut frames, usize::MAX).map_err(|error| bad(error.to_string()))?;
        let Some(Structure::Message(kind, message)) = frame else {
            return Err(bad("a frame is no whole message".to_owned()));
        };
        let (Some(to), Some(id)) = (&message.destination, &message.id) else {
            return Err(bad("a message has no destination or no id".to_owned()));
        };
        let digest = match &backlog {
            Backlog::Queue { name } => digest_of(&message, id, &format!("drain\n{name}")),
            Backlog::Subscription { client, name, .. } => {
                digest_of(&message, id, &format!("drain\n{client}\n{name}"))
            }
            Backlog::Neighbour { name, .. } => digest_of(&message, id, &format!("drain\n\n\n{name}")),
        };
        let passed: Vec<String> = ids_of(message.broker_path.as_ref()).collect();
        let stored = Stored::of(kind, &message, config)
            .map(|stored| stored.with_note(crate::link::PATH, passed.join("\n")));
        let (converted, unusable) = match stored.and_then(|stored| stored.sent_to(to, config)) {
            Ok(converted) => (Ok(converted), None),
            Err(fault) => (
                Stored::raw(kind, &message, config).and_then(|raw| raw.sent_to(to, config)),
                Some(fault.text),
            ),
        };
        messages.push(Drained {
            digest,
            message: converted.map_err(|fault| bad(fault.text))?,
            passed,
            unusable,
        });
    }
    if let Backlog::Subscription { topic, .. } | Backlog::Neighbour { topic, .. } = &mut backlog {
        *topic = filter_of(topic);
    }
    Ok((backlog, messages))
}
