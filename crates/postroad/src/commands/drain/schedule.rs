//! The jobs of ActiveMQ's scheduler. Its management topic lists them as copies of their messages, and removes them by their ids.

use super::activemq::{Line, Old, TAKER};
use crate::commands::failure::Outcome;
use postroad_openwire::{
    ConnectionId, ConsumerInfo, Destination, DestinationInfo, Frames, Message, MessageId, MessageKind,
    Primitive, ProducerId, ProducerInfo, Structure,
};

const MANAGEMENT: &str = "ActiveMQ.Scheduler.Management";
const JOB_ID: &str = "scheduledJobId";
/// The correlation id of the message that follows the list.
const END: &str = "postroad-drain-end";

/// One scheduled message.
pub(super) struct Job {
    id: String,
    /// The queues and topics that get it.
    pub(super) destinations: Vec<Destination>,
    /// The message as a frame.
    pub(super) frame: Vec<u8>,
}

/// A connection that lists the jobs.
pub(super) struct Scheduler {
    line: Line,
    sent: i64,
}

impl Scheduler {
    /// Asks for the list. A broker without a scheduler gives an empty one.
    pub(super) fn open(old: &Old) -> Outcome<Self> {
        let mut scheduler = Self { line: Line::open(old, None, None)?, sent: 0 };
        let (producer, line) = (Some(scheduler.producer()), &mut scheduler.line);
        let replies = Destination { name: format!("{}:1", line.id), is_topic: false, is_temporary: true };
        let (connection, destination) =
            (Some(ConnectionId { value: Some(line.id.clone()) }), Some(replies.clone()));
        let info =
            DestinationInfo { connection, destination: destination.clone(), ..DestinationInfo::default() };
        line.ask(|head| DestinationInfo { head, ..info }.into())?;
        line.ask(|head| ProducerInfo { head, producer, ..ProducerInfo::default() }.into())?;
        line.consume(TAKER, ConsumerInfo { destination, prefetch: 100, ..ConsumerInfo::default() })?;
        scheduler.manage("BROWSE", None, Some(replies.clone()))?;
        // The list is in the queue when the request is confirmed.
        let correlation_id = Some(END.to_owned());
        scheduler.send(Message { destination: Some(replies), correlation_id, ..Message::default() })?;
        Ok(scheduler)
    }

    /// The next job of the list. `None` at its end.
    pub(super) fn next_job(&mut self) -> Outcome<Option<Job>> {
        loop {
            let dispatch = self.line.wait_for(|line| line.dispatched.pop_front())?;
            self.line.send(super::activemq::ack_of(&dispatch).map(Structure::from))?;
            let Some(frame @ Structure::Message(_, message)) = &dispatch.message else { continue };
            let (Some(id), Some(to)) = (job_id(message), &message.original_destination) else {
                if message.correlation_id.as_deref() == Some(END) {
                    return Ok(None);
                }
                continue;
            };
            let mut frames = Frames::default();
            frames.push(frame);
            return Ok(Some(Job {
                id,
                destinations: parts_of(to),
                frame: frames.take().flatten().collect(),
            }));
        }
    }

    /// Removes a job at the old broker.
    pub(super) fn remove(&mut self, job: &Job) -> Outcome {
        self.manage("REMOVE", Some(&job.id), None)
    }

    fn producer(&self) -> ProducerId {
        ProducerId { connection: Some(self.line.id.clone()), session: 1, value: 1 }
    }

    fn manage(&mut self, action: &str, job: Option<&str>, reply_to: Option<Destination>) -> Outcome {
        let entries = [("AMQ_SCHEDULER_ACTION", action)].into_iter().chain(job.map(|id| (JOB_ID, id)));
        let entries: Vec<_> =
            entries.map(|(key, text)| (key.to_owned(), Primitive::String(text.to_owned()))).collect();
        let destination =
            Some(Destination { name: MANAGEMENT.to_owned(), is_topic: true, is_temporary: false });
        let properties = Some(postroad_openwire::encode_map(&entries));
        self.send(Message { destination, reply_to, properties, ..Message::default() })
    }

    fn send(&mut self, message: Message) -> Outcome {
        self.sent += 1;
        let producer = Some(self.producer());
        let id = Some(MessageId {
            text: None,
            producer: producer.clone(),
            sequence: self.sent,
            broker_sequence: 0,
        });
        self.line.ask(|head| {
            Structure::Message(MessageKind::Plain, Box::new(Message { head, producer, id, ..message }))
        })
    }
}

fn job_id(message: &Message) -> Option<String> {
    let properties = postroad_openwire::decode_map(message.properties.as_ref()?).ok()?;
    properties.into_iter().find_map(|property| match property {
        (name, Primitive::String(id)) if name == JOB_ID => Some(id),
        _ => None,
    })
}

/// The destinations in a composite one.
fn parts_of(whole: &Destination) -> Vec<Destination> {
    let part = |name: &str| match name.split_once("://") {
        Some((kind @ ("queue" | "topic"), name)) => {
            Destination { name: name.to_owned(), is_topic: kind == "topic", is_temporary: false }
        }
        _ => Destination { name: name.to_owned(), ..whole.clone() },
    };
    whole.name.split(',').map(str::trim).filter(|name| !name.is_empty()).map(part).collect()
}
