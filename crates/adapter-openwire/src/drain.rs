//! The messages that `postroad drain` has taken from an ActiveMQ broker, as the engine stores them (OW-39).

use crate::adapter::AdapterConfig;
use crate::link::{digest_of, filter_of, ids_of};
use crate::message::Stored;
use bytes::BytesMut;
use postroad_engine_api::{Backlog, Drained};
use postroad_model::id::digest;
use postroad_model::refusal::{Code, Refusal};
use postroad_openwire::{Destination, Message, Primitive, Structure};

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
        shares_dead_letters: false,
        serves_tools: false,
        anonymous: false,
        open_timeout_ms: None,
        max_message,
        unfinished,
    };
    let bad = |text: String| Refusal::new(Code::BadMessage, "frames", text);
    let (mut frames, mut messages) = (BytesMut::from(frames), Vec::new());
    while !frames.is_empty() {
        let frame =
            postroad_openwire::decode(&mut frames, usize::MAX).map_err(|error| bad(error.to_string()))?;
        let Some(Structure::Message(kind, mut message)) = frame else {
            return Err(bad("a frame is not a complete message".to_owned()));
        };
        if let Backlog::Scheduled { name, is_topic } = &backlog {
            restore_job(
                &mut message,
                Destination { name: name.clone(), is_topic: *is_topic, is_temporary: false },
            );
        }
        let job = job_of(&message);
        let (Some(to), Some(id)) = (&message.destination, &message.id) else {
            return Err(bad("a message has no destination or no id".to_owned()));
        };
        let digest = match &backlog {
            Backlog::Queue { name } => digest_of(&message, id, &format!("drain\n{name}")),
            Backlog::Subscription { client, name, .. } => {
                digest_of(&message, id, &format!("drain\n{client}\n{name}"))
            }
            Backlog::Neighbour { name, .. } => digest_of(&message, id, &format!("drain\n\n\n{name}")),
            Backlog::Scheduled { name, is_topic } => {
                let job = job.ok_or_else(|| bad("a scheduled message has no job id".to_owned()))?;
                digest(&[&job.to_be_bytes(), name.as_bytes(), &[u8::from(*is_topic)]])
            }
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
        let (sent, message) =
            (u64::try_from(message.timestamp).unwrap_or(0), converted.map_err(|fault| bad(fault.text))?);
        messages.push(Drained {
            digest,
            job: job.filter(|_| message.repeat.is_none()),
            sent,
            message,
            passed,
            unusable,
        });
    }
    if let Backlog::Subscription { topic, .. } | Backlog::Neighbour { topic, .. } = &mut backlog {
        *topic = filter_of(topic);
    }
    Ok((backlog, messages))
}

/// The scheduler lists a job as a non-persistent advisory. It keeps every job on disk, so the job is persistent here.
fn restore_job(listed: &mut Message, to: Destination) {
    (listed.destination, listed.original_destination) = (Some(to), None);
    listed.jms_type.take_if(|name| name == "Advisory" && !listed.persistent);
    listed.persistent = true;
}

/// The digest of the job that a message belongs to.
fn job_of(message: &Message) -> Option<u64> {
    let properties = postroad_openwire::decode_map(message.properties.as_ref()?).ok()?;
    properties.iter().find_map(|property| match property {
        (name, Primitive::String(id)) if name == "scheduledJobId" => Some(digest(&[b"job", id.as_bytes()])),
        _ => None,
    })
}
