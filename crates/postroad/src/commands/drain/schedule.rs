//! The jobs of ActiveMQ's scheduler. Its management topic lists them as copies of their messages, and removes them by their ids.
//!
//! The list replaces the id and the type of each message, and leaves out those whose time to live, counted from the send, is over.
//! The scheduler's journal fills these gaps.

use super::activemq::{Line, Old, TAKER};
use super::job_store::JobStore;
use crate::commands::failure::{Failure, Outcome};
use postroad_openwire::{
    ConnectionId, ConsumerInfo, Destination, DestinationInfo, Frames, Message, MessageId, MessageKind,
    Primitive, ProducerId, ProducerInfo, Structure,
};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const MANAGEMENT: &str = "ActiveMQ.Scheduler.Management";
const JOB_ID: &str = "scheduledJobId";
/// The properties of a job that is delivered more than once.
const REPEATING: [&str; 2] = ["AMQ_SCHEDULED_REPEAT", "AMQ_SCHEDULED_CRON"];
/// Moved jobs that may wait for their removal. The new broker remembers only the latest 32,768, and must recognise each of these.
const MAX_MOVED: usize = 10_000;
/// Removals that may fail before the old broker counts as broken.
const MAX_REFUSED: usize = 3;
/// The correlation id of the message that follows the list.
const END: &str = "postroad-drain-end";

/// How far the old broker's clock may be ahead when it decides that a job has expired.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// One scheduled message.
pub(super) struct Job {
    id: String,
    repeats: bool,
    /// The queues and topics that get it.
    pub(super) destinations: Vec<Destination>,
    /// The message as a frame.
    pub(super) frame: Vec<u8>,
}

impl Job {
    fn new(id: String, kind: MessageKind, message: Box<Message>) -> Self {
        let destinations = message.original_destination.as_ref().map(parts_of).unwrap_or_default();
        let properties = message.properties.as_ref().and_then(|it| postroad_openwire::decode_map(it).ok());
        let repeats = properties.into_iter().flatten().any(|(name, _)| REPEATING.contains(&name.as_str()));
        let mut frames = Frames::default();
        frames.push(&Structure::Message(kind, message));
        Self { id, repeats, destinations, frame: frames.take().flatten().collect() }
    }
}

/// A connection that lists the jobs.
pub(super) struct Scheduler {
    line: Line,
    sent: i64,
    /// The journal, read after the list was made.
    pub(super) store: Option<JobStore>,
    /// After the end of the list: the jobs that only the journal has.
    unlisted: Option<std::vec::IntoIter<String>>,
    /// The jobs that the new broker has, and that are still to be removed.
    moved: Vec<String>,
}

impl Scheduler {
    /// Asks for the list. A broker without a scheduler gives an empty one.
    pub(super) fn open(old: &Old) -> Outcome<Self> {
        let mut scheduler = Self {
            line: Line::open(old, None, None)?,
            sent: 0,
            store: None,
            unlisted: None,
            moved: Vec::new(),
        };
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

    /// The next job. `None` after the last one.
    pub(super) fn next_job(&mut self) -> Outcome<Option<Job>> {
        while self.unlisted.is_none() {
            let dispatch = self.line.wait_for(|line| line.dispatched.pop_front())?;
            self.line.send(super::activemq::ack_of(&dispatch).map(Structure::from))?;
            let Some(Structure::Message(kind, listed)) = dispatch.message else { continue };
            if let Some(id) = job_id(&listed).filter(|_| listed.original_destination.is_some()) {
                let (kind, message) = self.original(&id)?.unwrap_or((kind, listed));
                return Ok(Some(Job::new(id, kind, message)));
            } else if listed.correlation_id.as_deref() == Some(END) {
                self.unlisted = Some(self.store.as_ref().map(JobStore::ids).unwrap_or_default().into_iter());
            }
        }
        while let Some(id) = self.unlisted.as_mut().and_then(Iterator::next) {
            // For any other job the list decides, because the journal may have lost the record of its removal.
            if let Some((kind, message)) = self.original(&id)?.filter(|(_, message)| has_expired(message)) {
                return Ok(Some(Job::new(id, kind, message)));
            }
        }
        Ok(None)
    }

    /// A job's message from the journal, with the destination and the job id where the list has them.
    fn original(&mut self, id: &str) -> Outcome<Option<(MessageKind, Box<Message>)>> {
        let Some(store) = &mut self.store else { return Ok(None) };
        let Some((kind, mut message)) = store.take(id)? else { return Ok(None) };
        let properties = message.properties.as_ref().map(postroad_openwire::decode_map).transpose();
        let properties = properties.map_err(|error| {
            Failure::failed(format!("the properties of a scheduled message can't be read: {error}"))
        })?;
        let mut properties = properties.unwrap_or_default();
        properties.push((JOB_ID.to_owned(), Primitive::String(id.to_owned())));
        message.properties = Some(postroad_openwire::encode_map(&properties));
        message.original_destination = message.destination.clone();
        Ok(Some((kind, message)))
    }

    /// The new broker has a job. One that repeats is removed at once, because its further deliveries would be duplicates.
    /// The new broker recognises the delivery of any other.
    pub(super) fn note_moved(&mut self, job: Job) -> Outcome {
        if !job.repeats || self.remove(&job.id).is_err() {
            self.moved.push(job.id);
        }
        if self.moved.len() >= MAX_MOVED { self.remove_batch() } else { Ok(()) }
    }

    /// Removes all moved jobs.
    pub(super) fn remove_moved(&mut self) -> Outcome {
        self.remove_batch()?;
        std::mem::take(&mut self.moved).iter().try_for_each(|id| self.remove(id))
    }

    /// Removes moved jobs, the latest first. ActiveMQ 6.1 can fail to remove the last job of an index page while later pages
    /// exist, so a job that it refuses is kept for another try.
    fn remove_batch(&mut self) -> Outcome {
        for id in std::mem::take(&mut self.moved).into_iter().rev() {
            match self.remove(&id) {
                Err(failure) if self.moved.len() == MAX_REFUSED => return Err(failure),
                Err(_) => self.moved.push(id),
                Ok(()) => {}
            }
        }
        Ok(())
    }

    fn remove(&mut self, id: &str) -> Outcome {
        self.manage("REMOVE", Some(id), None)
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

fn has_expired(message: &Message) -> bool {
    let end = u64::try_from(message.expiration).unwrap_or(0);
    end > 0 && UNIX_EPOCH + Duration::from_millis(end) < SystemTime::now() + CLOCK_SKEW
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
