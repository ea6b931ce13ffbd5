//! Durable subscriptions whose clients would replace them, and so lose their backlog, by today's rules.

use super::Report;
use crate::broker::Broker;
use crate::channel::named_object::Object;
use crate::command::{ConnId, ConsumerSource, ConsumerSpec};
use crate::ingest::event::Facts;
use crate::state::State;
use crate::subscription::{inject, leftover};
use crate::topic::subscribe::reader_of;
use postroad_model::address::Kind;
use postroad_model::definition::Noun;
use postroad_model::dialect::{Dialect, Names};
use postroad_model::id::ObjectKey;
use postroad_model::refusal::Refusal;
use postroad_model::settings::NamedObjectSettings;
use postroad_record::{Extra, MadeBy, Owner, StoredEvent};
use postroad_selector::Selector;

const CHANGE: &str = "literal-names";

/// Whether a consumer's subscription has this selector already. Releases before 0.5 accepted identifiers that are refused now.
pub(crate) fn is_stored_selector(
    broker: &Broker,
    conn: ConnId,
    spec: &ConsumerSpec,
    selector: &Selector,
) -> bool {
    let (state, ConsumerSource::Address(address)) = (broker.state(), &spec.source) else { return false };
    let native = address.object.as_ref().zip(state.channels.get(address.name.as_str()));
    let native = native.and_then(|(name, channel)| state.find_object(*channel, &Owner::Native, name));
    native.or_else(|| durable_of(broker, conn, spec)).map(|key| &state.objects[&key]).is_some_and(|object| {
        [&object.settings.selector, &object.bound].iter().any(|it| it.as_deref() == Some(selector.source()))
    })
}

/// The existing durable subscription that a consumer names.
fn durable_of(broker: &Broker, conn: ConnId, spec: &ConsumerSpec) -> Option<ObjectKey> {
    let name = spec.durable.as_ref()?;
    let owner = match &spec.sharing {
        Some(sharing) if sharing.global => Owner::Global,
        _ => Owner::Client(broker.clients.conns.get(&conn)?.client.id.clone()),
    };
    broker.state().find_durable(&owner, spec.sharing.as_ref().map_or(name, |it| &it.name))
}

/// Keeps a consumer from losing a backlog to [`rebind_all`], which can't know in which dialect a client names its topic.
///
/// The subscription follows a topic that differs only by its options. Returns a leftover that the consumer must finish first.
pub(crate) fn resume_subscription(
    broker: &mut Broker,
    conn: ConnId,
    spec: &ConsumerSpec,
    topic: &str,
) -> Result<Option<ObjectKey>, Refusal> {
    let key = super::is_from_before(broker.state(), 5).then(|| durable_of(broker, conn, spec)).flatten();
    let Some(key) = key else { return Ok(None) };
    let (state, object) = (broker.state(), &broker.state().objects[&key]);
    let (owner, name, stored) = (object.owner.clone(), object.name.clone(), topic_of(state, object));
    if without_options(stored) != without_options(topic) {
        return Ok(None);
    }
    state.check_claim(key, broker.user_of(conn))?;
    if stored != topic && state.consumer_of(key).is_none() {
        state.check_disk(&name)?;
        let effect = rebind(broker, key, topic);
        tracing::info!(
            subscription = name,
            effect,
            "a subscription follows its client's spelling of the topic"
        );
    }
    let mut leftovers = leftover::before(broker.state(), Noun::Subscription, &name, &name).into_iter();
    Ok(leftovers.find(|key| {
        broker.state().objects[key].owner == owner && leftover::backlog_of(broker.state(), *key) > 0
    }))
}

/// A name such as `news?x=1` without the part from `?` on. In `why?`, the sign belongs to the name.
fn without_options(topic: &str) -> &str {
    topic.split_once('?').filter(|(_, query)| query.contains('=')).map_or(topic, |(name, _)| name)
}

/// In ActiveMQ's dialect, a topic's name ends at `?`. Moves each client's subscription to a name such as `news?x=1` to the topic that
/// this means now.
pub(super) fn rebind_all(broker: &mut Broker, report: &mut Report) {
    let state = broker.state();
    let names = Names::new(Dialect::ActiveMq, &state.settings.dead_letter_queue.as_str().into());
    let of_clients = state.objects.values().filter(|it| it.owner != Owner::Native && it.settings.persistent);
    let moved: Vec<(ObjectKey, String)> = of_clients
        .filter(|object| leftover::object_of(state, object.key).is_none())
        .filter_map(|object| {
            let stored = Some(topic_of(state, object)).filter(|topic| without_options(topic) != *topic)?;
            let (mut sources, _) = names.sources(stored, Some(Kind::Topic)).ok()?;
            Some((object.key, sources.pop()?.address.name))
        })
        .collect();
    for (key, topic) in moved {
        let name = broker.state().objects[&key].name.clone();
        let effect = rebind(broker, key, &topic);
        report.add(CHANGE, Noun::Subscription, &name, effect);
        broker.storage.work.commit();
    }
}

fn topic_of<'s>(state: &'s State, object: &'s Object) -> &'s str {
    object.settings.topics.as_ref().map_or(&state.stores[object.store].name, |topics| &topics.filter)
}

/// Returns the effect, for the report.
fn rebind(broker: &mut Broker, key: ObjectKey, topic: &str) -> String {
    let object = &broker.state().objects[&key];
    if object.settings.topics.as_ref().is_some_and(|topics| !topics.to.is_empty()) {
        return format!(
            "its topic now means '{topic}', so its client replaces this network subscription: consume its backlog before the upgrade"
        );
    }
    let (owner, name, reader) = (object.owner.clone(), object.name.clone(), object.reader);
    let user = object.settings.topics.as_ref().map_or("", |topics| &topics.user);
    let NamedObjectSettings { start_event_id, earlier, .. } = NamedObjectSettings::default();
    let topics = Some(reader_of(topic, user));
    let settings = NamedObjectSettings { topics, start_event_id, earlier, ..(*object.settings).clone() };

    // The successor gets its name in the last step. One that is found here has a part of the backlog, from before a crash.
    let interim = format!("rebound-{}", key.0);
    if let Some(partial) = broker.state().find_durable(&owner, &interim) {
        broker.delete_object_now(partial);
    }
    let log = broker.storage.topic_log();
    let successor = broker.storage.create_object(log, owner, &interim, settings, MadeBy::FirstUse);
    // Invariant: a subscription that begins with new events can be created in `$topics`, and has a queue.
    let successor = successor.expect("a new subscription");
    let queue = broker.state().object_index.backlogs[&successor];

    broker.storage.leave_group(reader);
    let effect = if let Some(backlog) = backlog_of(broker.state(), key) {
        for (event, topic) in &backlog {
            let extra =
                Extra { topic: Some(topic.clone()), ..event.extra.as_deref().cloned().unwrap_or_default() };
            inject(broker, queue, event.body, &Facts::of(event), extra);
            broker.storage.work.end_long_step();
        }
        broker.delete_object_now(key);
        format!("it moves to the topic '{topic}', with its {} messages", backlog.len())
    } else if leftover::keep(broker, key, Noun::Subscription, &name) {
        format!(
            "it moves to the topic '{topic}'; its client first receives the backlog from '{}', and must then subscribe again",
            leftover::name_of(key)
        )
    } else {
        broker.delete_object_now(key);
        format!("it moves to the topic '{topic}'")
    };
    let object = &broker.state().objects[&successor];
    let (settings, low) = ((*object.settings).clone(), object.low);
    leftover::set_object(broker, successor, name, settings, low, Vec::new());
    effect
}

/// The messages that a subscription is owed, each with its topic. `None` if a prepared transaction or a selector has
/// yet to decide that.
fn backlog_of(state: &State, key: ObjectKey) -> Option<Vec<(StoredEvent, std::sync::Arc<str>)>> {
    let object = &state.objects[&key];
    let source = &state.stores[object.store];
    let unread = source.log.from(object.low).filter(|it| state.is_pending_for(object.reader, it.event().id));
    let mut unread = unread.peekable();
    if (object.settings.selector.is_some() && unread.peek().is_some()) || !state.prepared.branches.is_empty()
    {
        return None;
    }
    let queued = state.backlog(key).into_iter().flat_map(|queue| queue.log.from(0));
    let with_topic = |event: &StoredEvent| (source.corrected(event), state.known_as(source, event));
    Some(queued.chain(unread).map(|entry| with_topic(entry.event())).collect())
}
