//! Publications that a subscription puts into a queue which others read: an operator's, or one of a queued program (RP-6).

use crate::access::Subject;
use crate::broker::Broker;
use crate::channel::reader::ReaderKey;
use crate::client::place::Placed;
use crate::join::forward::PATH_LENGTH;
use crate::state::State;
use crate::storage::Storage;
use crate::store::arrive::Arrival;
use crate::store::dead_letter::Cause;
use crate::work::Task;
use postroad_amqp_codec::message::MessageId;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Form;
use postroad_model::id::{BodyId, EventId, ObjectKey};
use postroad_model::message::Message;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::TopicReader;
use postroad_record::{Extra, Record, StoredEvent};
use postroad_resolver::Intent;
use postroad_rfh::Version;

/// Milliseconds until a publication is tried again that not even the dead-letter queue could take.
const RETRY_MS: u64 = 1_000;
/// How often one message may come back to the subscriptions of a broker.
const ROUNDS: usize = 3;

impl Broker {
    /// Puts an event of `$topics` into the queue that its reader fills. False if nothing can take it now: the reader stays
    /// before it.
    pub(crate) fn put_into(&mut self, key: ReaderKey, id: EventId) -> bool {
        let Some(reader) = self.storage.state.readers.get(key) else { return true };
        let Some(object) = reader.who.object().and_then(|object| self.storage.state.objects.get(&object))
        else {
            return true;
        };
        let (log, object_key, durable) = (reader.store, object.key, object.settings.persistent);
        let Some(topics) = object.settings.topics.clone() else { return true };
        let Some(entry) = self.storage.state.store(log).and_then(|store| store.log.get(id)) else {
            return true;
        };
        let (event, on_disk) = (entry.event.clone(), entry.on_disk);
        if !self.deliver(object_key, &topics, &event) {
            let now = self.storage.state.now.mono;
            self.storage.work.wake_at(now.saturating_add(RETRY_MS), Task::Feed(key));
            return false;
        }
        if self.storage.state.objects.contains_key(&object_key) {
            let moved = Record::ObjectMoved { object: object_key, low: id + 1, done: Vec::new() };
            self.storage.record(moved, durable && on_disk);
        }
        true
    }

    /// Puts an event of `$topics` into a queue, where a reader could not at first.
    pub(crate) fn put_or_wait(&mut self, key: ReaderKey, id: EventId) {
        if !self
            .storage
            .state
            .readers
            .get(key)
            .is_some_and(|reader| self.storage.state.is_here(reader.store, id))
        {
            self.storage.fall_behind(key, id);
            self.storage.work.schedule(Task::Feed(key));
        } else if !self.put_into(key, id) {
            self.storage.fall_behind(key, id);
        }
    }

    /// A subscription is to get what is retained of its topics, before anything newer; how many that are.
    pub(crate) fn deliver_retained(&mut self, key: ObjectKey) -> usize {
        let object = self.storage.state.objects.get(&key);
        let Some(topics) = object.and_then(|object| object.settings.topics.clone()) else { return 0 };
        let mut ids: Vec<EventId> = self.storage.state.retained_for(&topics).collect();
        ids.sort_unstable();
        let count = ids.len();
        let reader = self.storage.state.objects.get(&key).map(|object| object.reader);
        if let Some(reader) = reader {
            if let Some(state) = self.storage.state.readers.get_mut(reader) {
                state.retained.extend(ids);
            }
            self.storage.work.schedule(Task::Feed(reader));
        }
        count
    }

    /// Puts the retained publications into its queue for which a reader was asked; false if it has to wait.
    pub(crate) fn put_retained(&mut self, key: ReaderKey) -> bool {
        let Some(log) = self.storage.state.topics.retained else { return true };
        while let Some(reader) = self.storage.state.readers.get(key) {
            let (Some(&id), Some(object)) = (reader.retained.front(), reader.who.object()) else {
                return true;
            };
            if !self.load_or_wait(log, id, Task::Feed(key)) {
                return false;
            }
            let event = self
                .storage
                .state
                .store(log)
                .and_then(|log| log.log.get(id))
                .map(|entry| entry.event.clone());
            let topics =
                self.storage.state.objects.get(&object).and_then(|object| object.settings.topics.clone());
            if let (Some(topics), Some(event)) = (topics, event)
                && !self.deliver(object, &topics, &event)
            {
                let now = self.storage.state.now.mono;
                self.storage.work.wake_at(now.saturating_add(RETRY_MS), Task::Feed(key));
                return false;
            }
            if let Some(reader) = self.storage.state.readers.get_mut(key) {
                reader.retained.pop_front();
            }
        }
        true
    }

    /// Puts a publication into the queue of a subscription, or makes it a dead letter. False if neither has room.
    fn deliver(&mut self, object: ObjectKey, topics: &TopicReader, event: &StoredEvent) -> bool {
        let is_over = topics.until != 0 && topics.until <= self.storage.state.now.wall;
        let refusal = match self.put_publication(topics, event) {
            _ if is_over => return self.end_queued(object, "its time is over"),
            Ok(()) => return true,
            Err(refusal) => refusal,
        };
        if matches!(refusal.code, Code::TempGone) {
            return self.end_queued(object, "its temporary queue is gone");
        }
        let name =
            self.storage.state.objects.get(&object).map_or_else(String::new, |object| object.name.clone());
        let cause = Cause {
            code: refusal.code,
            text: refusal.message,
            component: format!("subscription:{name}"),
            named_object: Some(name),
            annotations: None,
        };
        let (letters, log) = (self.storage.dead_letter_queue(), self.storage.topic_log());
        self.store_dead_letter(letters, log, event, &topics.to, &cause)
    }

    fn end_queued(&mut self, object: ObjectKey, reason: &str) -> bool {
        if let Some(object) = self.storage.state.objects.get(&object) {
            tracing::info!(subscription = %object.name, reason, "a queued program's subscription ends");
        }
        self.delete_object_now(object);
        true
    }

    fn put_publication(&mut self, topics: &TopicReader, event: &StoredEvent) -> Result<(), Refusal> {
        let placed = self.storage.queue_to_fill(&topics.to)?;
        let Extra { topic, dead, mut path, .. } = event.extra.as_deref().cloned().unwrap_or_default();
        // A message comes back as a dead letter on a channel, or from a channel of another broker.
        let log = self.storage.topic_log();
        let log = &self.storage.state.stores[log];
        let rounds = path.iter().filter(|uid| log.was_identity(**uid)).count();
        if rounds >= ROUNDS || dead.as_ref().is_some_and(|dead| dead.count as usize > ROUNDS) {
            let text = format!(
                "the message goes round in a circle through '{}': change the subscription",
                topics.to
            );
            return Err(Refusal::new(Code::RouteLoop, topics.to.clone(), text));
        }
        path.extend(placed.envelope.is_some().then_some(log.uid));
        path.drain(..path.len().saturating_sub(PATH_LENGTH));
        let body = self.storage.state.form_of(topics, event)?;
        self.storage.state.bodies.hold(body, false);
        let extra = Extra { topic, dead, path, transit: placed.envelope, ..Extra::default() };
        let parcel = StoredEvent { body, extra: Some(Box::new(extra)), ..event.clone() };
        let queue = self.storage.state.store(placed.store).and_then(|store| store.queue());
        let expires = queue
            .map_or(event.expires, |q| q.settings.expires_at(self.storage.state.now.wall, event.expires));
        let arrival = self.arrive(placed.store, &mut StoredEvent { expires, ..parcel });
        self.storage.state.bodies.release(body, false);
        match arrival {
            Arrival::Refused(refusal) | Arrival::NoRoom(refusal) => Err(refusal),
            Arrival::Stored(_) | Arrival::Known { .. } | Arrival::Undecidable => Ok(()),
        }
    }
}

/// The refusal of a place from which a subscription's messages would be published again.
fn no_plain_queue(to: &str) -> Refusal {
    Refusal::new(
        Code::BadValue,
        to,
        format!("'{to}' is a topic or takes commands, and a subscription fills a queue: name another one"),
    )
}

impl Storage {
    /// The queue that a subscription names.
    pub(super) fn queue_to_fill(&mut self, to: &str) -> Result<Placed, Refusal> {
        let placed = self.place(&Address::parse(to, Some(Kind::Queue))?, Intent::Put)?;
        let queue = self.state.store(placed.store).and_then(|store| store.queue());
        if queue.is_none_or(|queue| queue.settings.stream) { Err(no_plain_queue(to)) } else { Ok(placed) }
    }
}

impl State {
    /// Refuses a subscription into a topic. Its queue need not exist yet.
    pub(crate) fn check_no_topic(&self, to: &str) -> Result<(), Refusal> {
        match self.subject_of(&Address::parse(to, Some(Kind::Queue))?, Intent::Put) {
            Some(Subject::Topic(_)) => Err(no_plain_queue(to)),
            _ => Ok(()),
        }
    }

    /// The message that a subscription puts into its queue: as it was published, or with a header before its data.
    fn form_of(&mut self, topics: &TopicReader, event: &StoredEvent) -> Result<BodyId, Refusal> {
        let version = match topics.form {
            Form::None => return Ok(event.body),
            Form::Rfh1 => Version::One,
            Form::Rfh2 => Version::Two,
        };
        let topic = event.extra.as_ref().and_then(|extra| extra.topic.as_deref()).unwrap_or_default();
        // A queued program knows only what lies below the topic string of its stream.
        let known = postroad_topics::below(topic, &topics.stream)
            .map_or(topic, |rest| rest.strip_prefix('/').unwrap_or(rest));
        let known = if topics.stream.is_empty() { topic } else { known };
        let Some(message) = self.bodies.get(event.body) else {
            return Err(Refusal::new(Code::MessageDamaged, topic, "the message can't be read"));
        };
        let Some(data) = message.data() else {
            let text = format!(
                "'{}' gets bytes behind a header, and this body has none: publish bytes or text",
                topics.to
            );
            return Err(Refusal::new(Code::Unconvertible, topic, text));
        };
        let time = event.arrived.to_string();
        let mut whole = postroad_rfh::publication(
            version,
            known,
            &[("PubTime", &time)],
            std::str::from_utf8(&data).is_ok(),
        );
        whole.extend_from_slice(&data);
        let made = with_correlation(message, &topics.correlation_id, whole);
        let made =
            made.ok_or_else(|| Refusal::new(Code::MessageDamaged, topic, "the message can't be read"))?;
        let id = self.bodies.next_id();
        self.bodies.insert(id, made);
        Ok(id)
    }
}

fn with_correlation(message: &Message, correlation: &str, data: Vec<u8>) -> Option<Message> {
    let message = message.with_data(data).ok()?;
    if correlation.is_empty() {
        return Some(message);
    }
    message.with_correlation_id(MessageId::String(correlation.to_owned())).ok()
}
