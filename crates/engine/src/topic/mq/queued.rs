//! Queued commands: publish, subscribe, and so on (QC-7 to QC-10).

use crate::access::Subject;
use crate::broker::Broker;
use crate::channel::named_object::Object;
use crate::ingest::event::Facts;
use crate::state::State;
use crate::store::role::Role;
use crate::topic::mq::options::Options;
use crate::topic::mq::{command, header, pattern};
use crate::topic::settings::before_wildcards;
use crate::topic::{deliver, publish, retained, settings};
use postroad_amqp_codec::message::MessageId;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::{CONTROL_QUEUE, DEFAULT_STREAM, Form, Right};
use postroad_model::id::{ObjectKey, StoreKey};
use postroad_model::message::Message;
use postroad_model::message_id::id_text;
use postroad_model::name::{check_topic, check_topic_filter};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_model::settings::{NamedObjectSettings, TopicReader};
use postroad_record::{Extra, MadeBy, Owner, StoredEvent};
use postroad_rfh::{Command, Failure, Version};

/// Prefix of the names of subscriptions that queued programs made.
const QUEUED: &str = "$queued/";
/// Bytes of a correlation id that tells subscriptions apart.
pub(super) const MAX_CORRELATION: usize = 256;
/// Bytes of the address of a subscription's queue.
const MAX_ADDRESS: usize = 1_024;

/// A command, and the message that it came in.
pub(crate) struct Asked<'a> {
    /// The queue on which it was put.
    pub(crate) queue: &'a str,
    pub(crate) command: &'a Command,
    pub(crate) message: &'a Message,
    /// The bytes of its body.
    pub(crate) data: &'a [u8],
    pub(crate) event: &'a StoredEvent,
}

/// Result of a command.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) failures: Vec<Failure>,
    /// Some of it was carried out.
    pub(crate) some_done: bool,
}

impl Outcome {
    fn failed(failure: Failure) -> Self {
        Self { failures: vec![failure], some_done: false }
    }

    fn note(&mut self, name: &str, value: &str, result: Result<(), Refusal>) {
        match result {
            Ok(()) => self.some_done = true,
            Err(refusal) => self.failures.push(failure(name, value, &refusal)),
        }
    }
}

/// A subscription as a queued program names it (QC-9).
struct Registered {
    name: String,
    settings: TopicReader,
}

/// Carries out one command.
pub(super) fn carry_out(broker: &mut Broker, asked: &Asked<'_>) -> Outcome {
    let known = stream_of(&broker.storage.state, asked);
    let (stream, options) = match known.and_then(|stream| Ok((stream, Options::of(asked.command)?))) {
        Ok(known) => known,
        Err(failure) => return Outcome::failed(failure),
    };
    let outcome = match asked.command.name.as_str() {
        "Publish" => publish_queued(broker, asked, &stream, options),
        "RegSub" => each_subscription(broker, asked, &stream, options, register),
        "DeregSub" => deregister(broker, asked, &stream, options),
        "ReqUpdate" => each_subscription(broker, asked, &stream, options, request_update),
        "DeletePub" | "DelPub" => delete_publications(broker, asked, &stream, options),
        // Publishers need not be known.
        "RegPub" | "DeregPub" => return Outcome { some_done: true, ..Outcome::default() },
        name => {
            let text = "expected Publish, DeletePub, RegSub, DeregSub or ReqUpdate".to_owned();
            Outcome::failed(Failure { reason: 2336, field: ("Command".into(), name.into()), text })
        }
    };
    if outcome.some_done {
        broker.warned.check(asked, &broker.storage.state.settings.name);
    }
    outcome
}

fn publish_queued(broker: &mut Broker, asked: &Asked<'_>, stream: &str, options: Options) -> Outcome {
    let Ok(message) = header::publication_of(asked, &mut broker.warned) else {
        let text = "failed to read the message".to_owned();
        return Outcome::failed(Failure { reason: 2334, field: Default::default(), text });
    };
    let user = user_of(asked);
    if let Some(fault) = &asked.command.damage {
        broker.warned.say(asked, "a damaged folder", "this and all later MQRFH2 folders are dropped", fault);
    }
    let report =
        broker.storage.state.reports_for(|| user, ReportOptions::default(), &message).unwrap_or_default();
    let body = broker.storage.state.bodies.add(message);
    broker.storage.state.bodies.hold(body, false);
    let facts = Facts::of(asked.event);
    let outcome = each_topic(asked, |name| {
        let topic = topic_named(&broker.storage.state, stream, name)?;
        broker.storage.state.check_right(user, Right::Send, &Subject::Topic(topic.clone()))?;
        let publisher = Extra::publisher_of(asked.event.sender(), None);
        let extra = Extra { is_local: options.local, report, publisher, ..Extra::default() };
        let retain_as_of = options.retain.then_some(broker.storage.state.now.wall);
        publish::publish_to_topic(broker, &topic, body, &facts, extra, retain_as_of)
    });
    broker.storage.state.bodies.release(body, false);
    outcome
}

fn delete_publications(broker: &mut Broker, asked: &Asked<'_>, stream: &str, options: Options) -> Outcome {
    let mut searched = 0;
    each_topic(asked, |name| {
        let (filter, written) = filter_named(&broker.storage.state, asked.command.version, stream, name)?;
        let topics = Subject::Topic(before_wildcards(&filter).to_owned());
        broker.storage.state.check_right(user_of(asked), Right::Send, &topics)?;
        retained::charge_command(&broker.storage.state, &mut searched, &filter)?;
        let is_meant = |topic: &str| pattern::matches(written.as_deref(), stream, topic);
        retained::forget_retained_of(broker, user_of(asked), &filter, options.local, is_meant);
        Ok(())
    })
}

/// Does something with each subscription that a command names.
fn each_subscription(
    broker: &mut Broker,
    asked: &Asked<'_>,
    stream: &str,
    options: Options,
    deed: fn(&mut Broker, Registered, Options, &mut usize) -> Result<(), Refusal>,
) -> Outcome {
    let mut searched = 0;
    each_topic(asked, |name| {
        let registered = registered(&broker.storage.state, asked, stream, name, options)?;
        check_subscriber(&broker.storage.state, user_of(asked), &registered.settings)?;
        deed(broker, registered, options, &mut searched)
    })
}

fn register(
    broker: &mut Broker,
    Registered { name, settings }: Registered,
    options: Options,
    searched: &mut usize,
) -> Result<(), Refusal> {
    settings::topics_to_subscribe(&broker.storage.state, &settings.filter)?;
    deliver::queue_to_fill(&mut broker.storage, &settings.to)?;
    if !options.new_only {
        retained::check_room_for_retained(&broker.storage.state, &settings.filter)?;
        retained::charge_command(&broker.storage.state, searched, &settings.filter)?;
    }
    let log = broker.storage.topic_log();
    if broker.storage.state.find_object(log, &Owner::Native, &name).is_none() {
        broker.storage.state.check_first_use()?;
    }
    let persistent = !Role::of(&settings.to).is_temporary();
    let topics = Some(Box::new(settings));
    let settings = NamedObjectSettings { persistent, topics, ..NamedObjectSettings::default() };
    // Registered again it is replaced, so that nothing comes twice.
    let made = deliver::replace_filling(broker, &name, settings, MadeBy::FirstUse);
    if let Some(object) = made.filter(|_| !options.new_only) {
        deliver::deliver_retained(broker, object);
    }
    Ok(())
}

fn request_update(
    broker: &mut Broker,
    registered: Registered,
    _: Options,
    searched: &mut usize,
) -> Result<(), Refusal> {
    let object = registered_object(&broker.storage.state, &registered.name)?;
    retained::check_room_for_retained(&broker.storage.state, &registered.settings.filter)?;
    retained::charge_command(&broker.storage.state, searched, &registered.settings.filter)?;
    if deliver::deliver_retained(broker, object) == 0 {
        let filter = registered.settings.filter;
        let text = format!("there is no retained publication for '{filter}'");
        return Err(Refusal::new(Code::NothingRetained, filter, text));
    }
    // Applications read without waiting once they have the reply. The reader's task delivers what can't be put now.
    deliver::put_retained(broker, broker.storage.state.objects[&object].reader);
    Ok(())
}

fn deregister(here: &mut Broker, asked: &Asked<'_>, stream: &str, options: Options) -> Outcome {
    if !options.all || asked.command.first("Topic").is_some() {
        return each_subscription(here, asked, stream, options, |broker, registered, _, _| {
            let object = registered_object(&broker.storage.state, &registered.name)?;
            deliver::end_filling(broker, object);
            Ok(())
        });
    }
    let to = match queue_of(asked) {
        Ok(to) => to,
        Err(refusal) => return Outcome::failed(failure("QName", "", &refusal)),
    };
    if let Err(refusal) = check_filled(&here.storage.state, user_of(asked), &to) {
        return Outcome::failed(failure("QName", &to, &refusal));
    }
    let id = match identity_of(asked, options) {
        Ok(id) => id,
        Err(refusal) => return Outcome::failed(failure("RegOpt", "CorrelAsId", &refusal)),
    };
    let fills = |object: &&Object| {
        object.name.starts_with(QUEUED)
            && object
                .settings
                .topics
                .as_ref()
                .is_some_and(|topics| topics.to == to && topics.correlation_id == id)
    };
    let objects = here.storage.state.objects.values().map(Box::as_ref).filter(fills);
    let (mut ended, others): (Vec<_>, Vec<_>) = objects
        .partition(|object| object.settings.topics.as_ref().is_some_and(|topics| topics.stream == stream));
    // Programs of releases rely on this, and nothing else ends the subscriptions of a deleted stream.
    if asked.queue == CONTROL_QUEUE && asked.command.first("StreamName").is_none() && !others.is_empty() {
        tracing::warn!(
            queue = to,
            "DeregAll specifies no stream: removing the queue's subscriptions from all streams"
        );
        ended.extend(others);
    }
    let keys: Vec<ObjectKey> = ended.iter().map(|object| object.key).collect();
    for key in keys {
        deliver::end_filling(here, key);
    }
    Outcome { some_done: true, ..Outcome::default() }
}

/// Does something for each topic of a command. One that fails does not keep the others back.
fn each_topic(asked: &Asked<'_>, mut deed: impl FnMut(&str) -> Result<(), Refusal>) -> Outcome {
    let mut outcome = Outcome::default();
    for name in asked.command.all("Topic") {
        outcome.note("Topic", name, deed(name));
    }
    if !outcome.some_done && outcome.failures.is_empty() {
        let text = format!("{} requires a topic", asked.command.name);
        return Outcome::failed(Failure { reason: 2339, field: ("Topic".into(), String::new()), text });
    }
    outcome
}

/// A refusal by IBM MQ's numbers for commands.
fn failure(name: &str, value: &str, refusal: &Refusal) -> Failure {
    let reason = match refusal.code {
        Code::BadTopic => 3072,
        Code::NotAuthorized => 3081,
        Code::SubscriptionNotFound => 3073,
        Code::NothingRetained => 3077,
        Code::UnknownBroker => 3074,
        Code::UnknownQueue | Code::TempGone | Code::BadValue | Code::BadAddress | Code::BadName => 3076,
        code => code.mq_code().unwrap_or(2479),
    };
    Failure { reason, field: (name.to_owned(), value.to_owned()), text: refusal.message.clone() }
}

/// The user who sent a command.
pub(crate) fn user_of<'a>(asked: &Asked<'a>) -> &'a str {
    let transit = asked.event.extra.as_ref().and_then(|extra| extra.transit.as_ref());
    transit.and_then(|transit| transit.user.as_deref()).unwrap_or_default()
}

/// The queue of a subscription, as an address.
fn queue_of(asked: &Asked<'_>) -> Result<String, Refusal> {
    let command = asked.command;
    let named = command.first("QName").map(|queue| match command.first("QMgrName") {
        Some(broker) if !broker.trim().is_empty() => {
            postroad_model::address::at_broker(queue.trim(), broker.trim())
        }
        _ => queue.trim().to_owned(),
    });
    let queue =
        named.or_else(|| asked.message.reply_to().map(str::to_owned)).filter(|queue| !queue.is_empty());
    let advice = "specify the queue that receives the publications in QName or as reply-to";
    let queue = queue.ok_or_else(|| Refusal::new(Code::UnknownQueue, "", advice))?;
    if queue.len() > MAX_ADDRESS {
        let text = format!("the subscription's queue address exceeds the maximum of {MAX_ADDRESS} bytes");
        return Err(Refusal::new(Code::BadAddress, "queue", text));
    }
    Ok(queue)
}

/// The topic string of the stream that a command is about (QC-1).
fn stream_of(state: &State, asked: &Asked<'_>) -> Result<String, Failure> {
    let named = asked.command.first("StreamName").map(str::trim).filter(|name| !name.is_empty());
    let stream = match named {
        Some(name) if asked.queue != CONTROL_QUEUE && name != asked.queue => {
            let text = format!("the queue '{}' belongs to another stream", asked.queue);
            return Err(Failure { reason: 3075, field: ("StreamName".into(), name.into()), text });
        }
        Some(name) => name,
        None if asked.queue == CONTROL_QUEUE => DEFAULT_STREAM,
        None => asked.queue,
    };
    let is_known = stream == DEFAULT_STREAM || settings::is_stream(state, stream);
    command::string_of_stream(state, stream).filter(|_| is_known).map(str::to_owned).ok_or_else(|| {
        let text = format!("there is no stream '{stream}' on this broker: create it first");
        Failure { reason: 3082, field: ("StreamName".into(), stream.into()), text }
    })
}

/// Checks the rights of a user who subscribes a queue: to receive the topics, and to send to the queue (AU-9).
fn check_subscriber(state: &State, user: &str, settings: &TopicReader) -> Result<(), Refusal> {
    let topics = Subject::Topic(before_wildcards(&settings.filter).to_owned());
    state.check_right(user, Right::Receive, &topics)?;
    check_filled(state, user, &settings.to)
}

/// Who has publications put into a queue, or no longer, must be allowed to send to it (AU-9).
fn check_filled(state: &State, user: &str, queue: &str) -> Result<(), Refusal> {
    let Address { name, broker, .. } = Address::parse(queue, Some(Kind::Queue))?;
    if Role::of(&name).is_temporary() {
        return state.check_right(user, Right::Send, &state.temporary_subject(&name, broker.as_deref()));
    }
    state.check_right(user, Right::Send, &Subject::Queue(name))
}

/// A topic of a stream, to publish to.
fn topic_named(state: &State, stream: &str, name: &str) -> Result<String, Refusal> {
    let topic = postroad_topics::joined(stream, name).unwrap_or_default();
    check_topic(&topic, state.settings.max_topic_bytes, state.settings.max_levels)?;
    Ok(topic)
}

/// A filter of a stream, and the pattern of version 1's character wildcards (QC-16).
fn filter_named(
    state: &State,
    version: Version,
    stream: &str,
    name: &str,
) -> Result<(String, Option<String>), Refusal> {
    let (name, pattern) =
        if version == Version::One { pattern::split(name)? } else { (name.to_owned(), None) };
    let filter = postroad_topics::joined(stream, &name).unwrap_or_default();
    check_topic_filter(&filter, state.settings.max_topic_bytes, state.settings.max_levels)?;
    Ok((filter, pattern))
}

fn registered(
    state: &State,
    asked: &Asked<'_>,
    stream: &str,
    name: &str,
    options: Options,
) -> Result<Registered, Refusal> {
    let version = asked.command.version;
    let (filter, pattern) = filter_named(state, version, stream, name)?;
    let to = queue_of(asked)?;
    let correlation_id = identity_of(asked, options)?;
    let form = if version == Version::One { Form::Rfh1 } else { Form::Rfh2 };
    let (stream, until) = (stream.to_owned(), asked.event.expires);
    let name = format!("{QUEUED}{to}/{correlation_id}/{filter}{}", pattern.as_deref().unwrap_or_default());
    let is_local = options.local;
    let settings = TopicReader {
        virtual_role: None,
        filter,
        to,
        form,
        stream,
        correlation_id,
        until,
        is_local,
        marks_retained: options.marks_retained,
        persistence: options.persistence,
        on_request: options.on_request,
        pattern,
        user: user_of(asked).to_owned(),
    };
    Ok(Registered { name, settings })
}

/// The correlation id that tells a subscriber from others of its queue, as text; empty if it has none.
fn identity_of(asked: &Asked<'_>, options: Options) -> Result<String, Refusal> {
    match asked.message.correlation_id().filter(|_| options.by_correlation).map(command::id_of) {
        Some(MessageId::String(text)) if text.len() > MAX_CORRELATION => {}
        Some(MessageId::Binary(bytes)) if bytes.len() > MAX_CORRELATION => return Ok(String::new()),
        id => return Ok(id.map(id_text).unwrap_or_default()),
    }
    let text = format!("the subscription's correlation id exceeds the maximum of {MAX_CORRELATION} bytes");
    Err(Refusal::new(Code::BadValue, "correlation id", text))
}

fn registered_object(state: &State, name: &str) -> Result<ObjectKey, Refusal> {
    let log: Option<StoreKey> = state.fanout.log;
    let object = log.and_then(|log| state.find_object(log, &Owner::Native, name));
    object.ok_or_else(|| {
        let text = "there is no subscription with this topic, stream, queue and correlation id";
        Refusal::new(Code::SubscriptionNotFound, name, text)
    })
}
