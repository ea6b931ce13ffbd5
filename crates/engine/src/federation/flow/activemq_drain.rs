//! The import of the backlog of an ActiveMQ broker that this one replaces (OW-39). Each message is stored in one step with its digest.

use crate::admin::{Backlog, Drained, Response};
use crate::broker::Broker;
use crate::client::consume::parse_selector;
use crate::client::place::Placed;
use crate::federation::peer::activemq;
use crate::federation::publication::remote_subscribers;
use crate::ingest::client::{Sender, Sent};
use crate::ingest::event::Facts;
use crate::ingest::{Body, Candidate, Source};
use crate::store::dead_letter::Cause;
use crate::subscription::inject;
use crate::topic::{settings, subscribe, virtual_topic};
use postroad_model::address::{Address, Kind, Options};
use postroad_model::annotations::Delay;
use postroad_model::dialect;
use postroad_model::id::{BrokerId, StoreKey, WallMs};
use postroad_model::message::{Incoming, Message};
use postroad_model::name::{check_broker_name, check_object_name, shorten};
use postroad_model::provenance::Provenance;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::NamedObjectSettings;
use postroad_model::transit::{ForeignSubscription, Transit};
use postroad_record::{Component, Extra, MadeBy, Owner};
use postroad_resolver::Intent;
use std::sync::Arc;

/// The source of the digests.
const SOURCE: &str = "$drain";

/// Makes the place of a backlog, and stores the messages that it has not had. Topics have their names in the network.
pub(crate) fn drain(
    broker: &mut Broker,
    backlog: &Backlog,
    messages: Vec<Drained>,
) -> Result<Response, Refusal> {
    broker.storage.state.check_disk("drain")?;
    let store = prepare(broker, backlog)?;
    for Drained { digest, job, sent, mut message, passed, unusable } in messages {
        let (known, is_job) =
            (&broker.storage.state.federation.peers.activemq, matches!(backlog, Backlog::Scheduled { .. }));
        if known.has(digest) || (!is_job && job.is_some_and(|job| known.has(job))) {
            continue;
        }
        let state = &broker.storage.state;
        let facts = state.facts(&state.stores[store], &Options::default(), &message);
        let to = message.to.take().unwrap_or_default();
        let topic = Some(Arc::from(to.as_str()));
        let candidate = Candidate::new(Body::New(&message.message), &facts);
        match (backlog, unusable) {
            (_, Some(text)) => dead_letter(broker, store, (message.message, &facts), &to, text)?,
            (Backlog::Queue { name }, _) => {
                let placed = place(broker, name)?;
                broker.post(placed, Sent::New(message.message), &facts, Extra::default())?;
            }
            (Backlog::Scheduled { name, is_topic }, _) => {
                let placed = place_of_job(broker, name, *is_topic)?;
                schedule(broker, placed, message, sent)?;
                if let Some(job) = job {
                    activemq::note_taken(&mut broker.storage, Some(SOURCE.to_owned()), job, true);
                }
            }
            (Backlog::Subscription { .. }, _) => {
                let log = broker.storage.topic_log();
                broker.admit(log, Source::Broker, &candidate)?;
                let body = broker.storage.state.bodies.take_in(Sent::New(message.message));
                inject(broker, store, body, &facts, Extra { topic, ..Extra::default() });
            }
            (Backlog::Neighbour { .. }, _) => {
                broker.admit(store, Source::Broker, &candidate)?;
                let path = passed.iter().map(|site| BrokerId::foreign(site, "")).collect();
                let transit = Some(Arc::new(Transit { path, ..Transit::default() }));
                broker.storage.prove_identity(store);
                let body = broker.storage.state.bodies.take_in(Sent::New(message.message));
                // The subscribers here have their copies. With the path and hop of one from `$topics`, it does not come back.
                let log = broker.storage.topic_log();
                let provenance = Provenance::of_store(broker.storage.state.stores[log].uid);
                let extra = Extra { topic, transit, provenance, interest_hops: 1, ..Extra::default() };
                broker.store_event(store, body, &facts, Some(Arc::new(extra)));
            }
        }
        activemq::note_taken(&mut broker.storage, Some(SOURCE.to_owned()), digest, facts.durable);
        broker.storage.work.end_long_step();
    }
    Ok(Response::Done)
}

/// The store for the messages of a backlog.
fn prepare(broker: &mut Broker, backlog: &Backlog) -> Result<StoreKey, Refusal> {
    match backlog {
        Backlog::Queue { name } => Ok(place(broker, name)?.store),
        Backlog::Scheduled { name, is_topic } => Ok(place_of_job(broker, name, *is_topic)?.store),
        Backlog::Subscription { client, name, topic, selector, no_local } => {
            check_object_name(name)?;
            settings::topics_to_subscribe(&broker.storage.state, topic)?;
            let selector = parse_selector(selector.as_deref())?.map(|selector| selector.source().to_owned());
            // Its first consumer gives it a user.
            let wanted = NamedObjectSettings {
                selector,
                no_local: *no_local,
                topics: Some(subscribe::reader_of(topic, "")),
                ..NamedObjectSettings::default()
            };
            let (log, owner) = (broker.storage.topic_log(), Owner::Client(client.clone()));
            let found = broker.storage.state.find_durable(&owner, name);
            let key =
                found.or_else(|| broker.storage.create_object(log, owner, name, wanted, MadeBy::FirstUse));
            let state = &broker.storage.state;
            let has_topic = |key: &_| {
                state.objects[key].settings.topics.as_ref().is_some_and(|topics| topics.filter == *topic)
            };
            key.filter(has_topic).and_then(|key| state.object_index.backlogs.get(&key).copied()).ok_or_else(|| {
                let text = format!(
                    "the client '{}' has already created the subscription '{name}' on this broker: let the \
                     client consume from the old broker, or delete the subscription on this one",
                    shorten(client)
                );
                Refusal::new(Code::ObjectKindConflict, name, text)
            })
        }
        Backlog::Neighbour { name, topic } => {
            check_broker_name(name)?;
            settings::topics_to_subscribe(&broker.storage.state, topic)?;
            if !broker.storage.state.federation.peers.activemq.keeps(name, topic) {
                let subscription = ForeignSubscription {
                    filter: topic.clone(),
                    owner: SOURCE.to_owned(),
                    behind: Vec::new(),
                };
                activemq::note_subscription(&mut broker.storage, name, subscription, true);
                remote_subscribers::begin_way(&mut broker.storage, topic, name);
            }
            remote_subscribers::queue_for(&mut broker.storage, name).ok_or_else(|| {
                Refusal::new(
                    Code::UnknownBroker,
                    name,
                    format!("can't store publications for broker '{name}'"),
                )
            })
        }
    }
}

/// ActiveMQ's dead letters join those here, unless a queue has the name of their queue.
fn place(broker: &mut Broker, queue: &str) -> Result<Placed, Refusal> {
    if queue == "ActiveMQ.DLQ" && !broker.storage.state.queues.contains_key(queue) {
        return Ok(Placed::here(broker.storage.dead_letter_queue()));
    }
    if !dialect::is_pattern(queue) {
        return broker.storage.place(&Address::parse(queue, Some(Kind::Queue))?, Intent::Put);
    }
    // A queue with wildcards in its name has messages only if it collects virtual topics (VT-7).
    if virtual_topic::rule_for(&broker.storage.state, queue).is_none() {
        return Err(Refusal::new(
            Code::NotSupported,
            queue,
            "the queue name contains wildcards and matches no virtual topic",
        ));
    }
    let name = dialect::queue_of_prefix("", queue);
    broker.storage.place(&Address { kind: Some(Kind::Queue), name, ..Address::default() }, Intent::Put)
}

fn place_of_job(broker: &mut Broker, name: &str, is_topic: bool) -> Result<Placed, Refusal> {
    match is_topic {
        true => broker.storage.place(&Address::parse(name, Some(Kind::Topic))?, Intent::Put),
        false => place(broker, name),
    }
}

/// Schedules a job for the times that count from its send. The old broker does not tell how often it has delivered a job, so the
/// times that have passed count as delivered, except for the last one.
fn schedule(broker: &mut Broker, placed: Placed, mut message: Incoming, sent: WallMs) -> Result<(), Refusal> {
    let now = broker.storage.state.now.wall;
    let age = if sent == 0 { 0 } else { now.saturating_sub(sent) };
    match (message.repeat.as_deref_mut(), message.delay) {
        (Some(repeat), _) if repeat.cron.is_empty() => {
            let passed = age.saturating_sub(repeat.wait).div_ceil(repeat.period.max(1));
            let passed = repeat.count.map_or(passed, |count| passed.min(count.into()));
            repeat.wait =
                repeat.wait.saturating_add(passed.saturating_mul(repeat.period)).saturating_sub(age);
            repeat.made = u32::try_from(passed).unwrap_or(u32::MAX);
        }
        (None, Some(Delay::For(wait))) => {
            // Its time to live counts from the delivery.
            message.postpone_expiry(wait.max(age), now)?;
            message.delay = Some(Delay::Until(now.saturating_add(wait.saturating_sub(age))));
        }
        _ => {}
    }
    let admitted = broker.admit_sent(Source::Broker, placed, &Options::default(), &mut message)?;
    broker.let_in(Sender::Broker, admitted, Sent::New(message.message));
    Ok(())
}

fn dead_letter(
    broker: &mut Broker,
    store: StoreKey,
    (message, facts): (Message, &Facts),
    to: &str,
    text: String,
) -> Result<(), Refusal> {
    let queue = broker.storage.dead_letter_queue();
    let state = &mut broker.storage.state;
    let body = state.bodies.add(message);
    state.bodies.hold(body, false);
    let event = state.event(0, body, facts, None);
    let cause = Cause {
        code: Code::BadMessage,
        text,
        component: Component::Drain.into(),
        named_object: None,
        annotations: None,
    };
    let is_stored = broker.store_dead_letter(queue, store, &event, to, &cause);
    broker.storage.state.bodies.release(body, false);
    is_stored.then_some(()).ok_or_else(|| {
        Refusal::new(Code::QueueFull, to, "a message can't be converted, and the dead-letter queue is full")
    })
}
