//! The life of a composite consumer: its parts attach and leave, and its wildcards follow new queues.

use super::{Composite, Part, turns};
use crate::broker::Broker;
use crate::client::consumer::Consumer;
use crate::client::redelivery::Return;
use crate::client::watch;
use crate::command::{ConnId, ConsumerKey, ConsumerSource, ConsumerSpec, LinkNo};
use crate::effect::{DeliverySource, Effect, Resolved, Step};
use crate::federation;
use crate::scheduler::Task;
use crate::store::role::Role;
use crate::store::temporary::Maker;
use crate::topic::virtual_topic;
use postroad_engine_api::Watch;
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::{self, DEAD_LETTERS, Source};
use postroad_model::name::queue_pattern_matches;
use postroad_model::refusal::{Code, Refusal};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Queues that the wildcards of one consumer may match.
const MAX_QUEUES: usize = 1_000;
/// Queue wildcards of one connection. Each is compared with every new queue.
const MAX_WILDCARDS: usize = 1_000;

/// Opens a composite consumer, or none of it.
pub(crate) fn open(broker: &mut Broker, conn: ConnId, link: LinkNo, spec: &ConsumerSpec, sources: &[Source]) {
    let opened = check(broker, conn, spec, sources).and_then(|()| {
        let key = insert(broker, conn, link, spec, sources);
        attach_all(broker, key, sources).inspect_err(|_| remove(broker, key, |_| Return::Released))?;
        Ok(key)
    });
    match opened {
        Ok(consumer) => {
            let state = &broker.storage.state;
            let stores = broker.clients.composites.all.get(&consumer).into_iter().flat_map(|it| &it.stores);
            let of_queues =
                stores.filter_map(|store| state.store(*store)?.queue()?.settings.default_prefetch);
            let default_prefetch = of_queues.min().or(state.settings.defaults.queue.default_prefetch);
            let resolved = Resolved {
                address: String::new(),
                is_queue: true,
                is_temporary: false,
                is_persistent: false,
                max_message_size: 0,
                default_prefetch,
                mqi: None,
            };
            let work = &mut broker.storage.work;
            work.emit(work.step_for_attach(), Effect::ConsumerOpened { conn, link, consumer, resolved });
        }
        Err(refusal) => broker.storage.work.refuse_link(conn, link, refusal),
    }
}

fn check(broker: &Broker, conn: ConnId, spec: &ConsumerSpec, sources: &[Source]) -> Result<(), Refusal> {
    let wildcards = sources.iter().filter(|source| source.is_queue_pattern).count();
    if spec.durable.is_some() || spec.sharing.is_some() {
        let text = "a durable or shared subscription can have only one destination: subscribe to each separately, or use a \
             topic wildcard";
        return Err(Refusal::new(Code::NotSupported, "source", text));
    }
    if spec.browse && wildcards > 0 {
        let text = "a queue browser can't use wildcards: specify a comma-separated list of queues, or attach a link to each queue";
        return Err(Refusal::new(Code::NotSupported, "source", text));
    }
    let composites = &broker.clients.composites;
    let existing: usize =
        composites.of_conn(conn).iter().map(|key| composites.all[key].wildcards.len()).sum();
    if existing + wildcards > MAX_WILDCARDS {
        let text = format!(
            "the connection has reached the limit of {MAX_WILDCARDS} queue wildcards: close unused consumers"
        );
        return Err(Refusal::new(Code::LimitReached, "source", text));
    }
    // A wildcard may match no queue yet, and then no part checks these.
    for source in sources.iter().filter(|source| source.is_queue_pattern) {
        broker.storage.state.check_queue_wildcard(broker.user_of(conn), &source.address.name)?;
    }
    let selector = broker.selector_of(conn, spec)?;
    broker.check_budget(conn, selector.as_ref())
}

fn insert(
    broker: &mut Broker,
    conn: ConnId,
    link: LinkNo,
    spec: &ConsumerSpec,
    sources: &[Source],
) -> ConsumerKey {
    let patterns = sources.iter().enumerate().filter(|(_, source)| source.is_queue_pattern);
    let watch = |pattern: &str| Watch {
        is_topic: false,
        pattern: pattern.to_owned(),
        subject: postroad_engine_api::Watched::Stores,
    };
    let mut wildcards: Vec<_> =
        patterns.map(|(index, source)| (index, watch(&source.address.name))).collect();
    // ActiveMQ's name stands for the dead-letter queue of another name, unless a queue has it.
    let state = &broker.storage.state;
    let for_alias = wildcards.iter().find(|(_, it)| takes_dead_letters(&it.pattern, DEAD_LETTERS));
    let alias = for_alias.filter(|_| !state.queues.contains_key(DEAD_LETTERS)).map(|(index, _)| *index);
    wildcards.extend(alias.map(|index| (index, watch(&state.settings.dead_letter_queue))));
    let composite = Composite {
        conn,
        link,
        spec: ConsumerSpec { source: ConsumerSource::Composite(Vec::new()), ..spec.clone() },
        wildcards,
        parts: BTreeSet::new(),
        stores: BTreeSet::new(),
        credit: Arc::default(),
        limit: 0,
        drain: false,
        unsettled: BTreeMap::new(),
        after: Step(0),
        turns: turns::Turns::default(),
        is_blamed: false,
    };
    let key = broker.clients.consumers.reserve();
    broker.clients.composites.all.insert(key, composite);
    broker.clients.composites.by_conn.insert((conn, key));
    broker.storage.state.runtime.changed_names.get_or_insert_default();
    if sources.iter().any(|source| source.is_queue_pattern) {
        federation::on_wildcards_changed(&mut broker.storage);
    }
    key
}

/// Attaches the named destinations first, so that a wildcard does not stand in for one of them.
fn attach_all(broker: &mut Broker, key: ConsumerKey, sources: &[Source]) -> Result<(), Refusal> {
    for (index, source) in sources.iter().enumerate().filter(|(_, source)| !source.is_queue_pattern) {
        attach(broker, key, index, source.clone(), false)?;
    }
    for (index, source) in sources.iter().enumerate().filter(|(_, source)| source.is_queue_pattern) {
        // As in ActiveMQ, a wildcard for virtual topics is a queue of its own, which collects them all (VT-7).
        let rule = virtual_topic::rule_for(&broker.storage.state, &source.address.name);
        if let Some((prefix, topics)) = rule.and_then(|(rule, _)| rule.split(&source.address.name)) {
            let name = dialect::queue_of_prefix(prefix, topics);
            attach(broker, key, index, Address { name, ..source.address.clone() }.into(), false)?;
        }
    }
    attach_wildcards(broker, key)
}

/// Attaches to each existing queue that a wildcard matches.
fn attach_wildcards(broker: &mut Broker, key: ConsumerKey) -> Result<(), Refusal> {
    let Some(composite) = broker.clients.composites.all.get(&key) else { return Err(ended()) };
    let conn = composite.conn;
    for (index, wildcard) in composite.wildcards.clone() {
        for queue in watch::existing_stores(broker, conn, &wildcard) {
            attach_matched(broker, key, index, &queue)?;
        }
    }
    Ok(())
}

fn attach(
    broker: &mut Broker,
    key: ConsumerKey,
    index: usize,
    source: Source,
    is_matched: bool,
) -> Result<(), Refusal> {
    let composite = broker.clients.composites.all.get(&key).ok_or_else(ended)?;
    let (conn, link) = (composite.conn, composite.link);
    let name = source.address.name.as_str().into();
    let spec = ConsumerSpec {
        source: ConsumerSource::Address(source.address),
        virtual_topic: source.virtual_topic,
        named_object: source.named_object,
        ..composite.spec.clone()
    };
    let (part, _) = broker.attach_consumer(conn, link, &spec)?;
    // A part may have taken over a named object from another part, which ends the composite.
    let Some(composite) = broker.clients.composites.all.get_mut(&key) else {
        broker.take_back(part, |_| Return::Released);
        let text = "the consumer specifies the same named object twice: remove the duplicate";
        return Err(Refusal::new(Code::IllegalState, "source", text));
    };
    let consumer = &mut broker.clients.consumers[part];
    composite.parts.insert(part);
    composite.stores.insert(consumer.store);
    consumer.part = Some(Box::new(Part {
        composite: key,
        credit: Arc::clone(&composite.credit),
        source: Arc::new(DeliverySource { index, name }),
        is_matched,
        is_waiting: false,
    }));
    // The composite alone limits its parts.
    consumer.held = false;
    consumer.own_window = u32::MAX;
    turns::enqueue(broker, part);
    watch::note_attached(broker, part, &spec);
    Ok(())
}

/// Whether a wildcard matches a dead-letter queue. One that begins with `*` or `>` does not: it would get its own failures back.
fn takes_dead_letters(pattern: &str, queue: &str) -> bool {
    !pattern.starts_with(['*', '>']) && queue_pattern_matches(pattern, queue)
}

/// Attaches to a queue that a wildcard matches, unless it has a part, is closed to the user, or has dead letters that are not meant.
fn attach_matched(broker: &mut Broker, key: ConsumerKey, index: usize, queue: &str) -> Result<(), Refusal> {
    let state = &broker.storage.state;
    let composite = broker.clients.composites.all.get(&key).ok_or_else(ended)?;
    let is_new = state.queues.get(queue).is_none_or(|store| !composite.stores.contains(store));
    let is_meant = (queue != state.settings.dead_letter_queue && queue != DEAD_LETTERS)
        || composite.wildcards.iter().any(|(_, it)| takes_dead_letters(&it.pattern, queue));
    if !is_new || !is_meant {
        return Ok(());
    }
    // The queue of another wildcard for virtual topics has copies of its own.
    if virtual_topic::rule_for(state, queue)
        .is_some_and(|(_, topics)| postroad_topics::has_wildcards(&topics))
        && composite.wildcards.iter().any(|(_, it)| virtual_topic::rule_for(state, &it.pattern).is_some())
    {
        return Ok(());
    }
    let is_matched =
        |part: &&ConsumerKey| broker.clients.consumers[**part].part.as_ref().is_some_and(|it| it.is_matched);
    if composite.parts.len() >= MAX_QUEUES && composite.parts.iter().filter(is_matched).count() >= MAX_QUEUES
    {
        let text = format!("the wildcard matches more than {MAX_QUEUES} queues: use a more specific pattern");
        return Err(Refusal::new(Code::LimitReached, "source", text));
    }
    let address = Address { kind: Some(Kind::Queue), name: queue.to_owned(), ..Address::default() };
    match attach(broker, key, index, address.into(), true) {
        Err(refusal) if is_skipped(refusal.code) => Ok(()),
        attached => attached,
    }
}

/// Whether a composite goes on without a matching queue that is refused with this code.
const fn is_skipped(code: Code) -> bool {
    matches!(code, Code::NotAuthorized | Code::Deleted | Code::UnknownQueue | Code::GetInhibited)
}

fn ended() -> Refusal {
    Refusal::new(Code::IllegalState, "source", "the consumer is closed")
}

/// Attaches wildcards to those of these queues that exist and match. Returns whether there is any wildcard.
pub(crate) fn follow_queues(broker: &mut Broker, queues: &[&Arc<str>]) -> bool {
    let mut matches = Vec::new();
    for (&key, composite) in &broker.clients.composites.all {
        for (index, wildcard) in &composite.wildcards {
            let found =
                queues.iter().filter(|queue| watch::is_existing(broker, composite.conn, wildcard, queue));
            matches.extend(found.map(|queue| (key, *index, *queue)));
        }
    }
    for (key, index, queue) in matches {
        match attach_matched(broker, key, index, queue) {
            Ok(()) => turns::advance(broker, key),
            Err(refusal) => fail(broker, key, refusal),
        }
    }
    broker.clients.composites.all.values().any(|composite| !composite.wildcards.is_empty())
}

/// Attaches wildcards to the matching queues that other brokers have and this one lacks. That auto-creates them here.
pub(crate) fn follow_offers(broker: &mut Broker, queues: &[Arc<str>]) {
    let mut matches = Vec::new();
    for queue in queues
        .iter()
        .filter(|queue| broker.storage.state.is_free_for_queue(queue) && Role::of(queue).is_ordinary())
    {
        for (&key, composite) in &broker.clients.composites.all {
            let found = composite.wildcards.iter().find(|(_, it)| queue_pattern_matches(&it.pattern, queue));
            matches.extend(found.map(|(index, _)| (key, *index, queue)));
        }
    }
    for (key, index, queue) in matches {
        match attach_matched(broker, key, index, queue) {
            Ok(()) => turns::advance(broker, key),
            Err(refusal) => {
                tracing::warn!(%queue, error = %refusal, "a wildcard consumer can't consume from a queue on another broker");
            }
        }
        broker.storage.work.end_long_step();
    }
}

/// Attaches wildcards to the queues that changed permissions have opened to their users.
pub(crate) fn follow_permissions(broker: &mut Broker) {
    if broker.clients.composites.wildcards().next().is_some() {
        federation::on_wildcards_changed(&mut broker.storage);
    }
    for key in broker.clients.composites.all.keys().copied().collect::<Vec<_>>() {
        match attach_wildcards(broker, key) {
            Ok(()) => turns::advance(broker, key),
            Err(refusal) => fail(broker, key, refusal),
        }
    }
}

/// Closes a composite at its client's request.
pub(crate) fn close(broker: &mut Broker, key: ConsumerKey, back: Return) {
    let Some((conn, link)) = broker.clients.composites.link_of(key) else { return };
    let before = broker.storage.work.step_done();
    remove(broker, key, |_| back);
    let after = broker.storage.work.step_since(before);
    broker.storage.work.emit(after, Effect::LinkClosed { conn, link });
}

/// Ends the composites of a lost connection. Of each, only the oldest unsettled delivery counts as a failed attempt (AK-5).
pub(crate) fn lose_all(broker: &mut Broker, conn: ConnId) {
    for key in broker.clients.composites.of_conn(conn) {
        let is_blamed = broker.clients.composites.all.get(&key).is_some_and(|it| it.is_blamed);
        remove(broker, key, |oldest| Return::ConnectionLost { oldest: oldest && !is_blamed });
    }
}

/// Ends a composite by the broker's decision.
pub(crate) fn fail(broker: &mut Broker, key: ConsumerKey, refusal: Refusal) {
    let Some(composite) = broker.clients.composites.all.get(&key) else { return };
    let (conn, link, after) = (composite.conn, composite.link, composite.after);
    let before = broker.storage.work.step_done();
    broker.clients.note_thrown_out(key, conn, None);
    remove(broker, key, |_| Return::LinkEnded);
    let after = after.max(broker.storage.work.step_since(before));
    broker.storage.work.emit(after, Effect::DetachLink { conn, link, refusal });
}

/// Ends a part by the broker's decision. Unless a wildcard has merely lost a queue, that ends the composite.
pub(crate) fn fail_part(broker: &mut Broker, part: ConsumerKey, refusal: Refusal) {
    let consumer = &broker.clients.consumers[part];
    let Some(state) = &consumer.part else { return };
    if state.is_matched && is_skipped(refusal.code) {
        let (conn, store) = (consumer.conn, consumer.store);
        broker.clients.note_thrown_out(part, conn, Some(store));
        broker.take_back(part, |_| Return::LinkEnded);
    } else {
        fail(broker, state.composite, refusal);
    }
}

/// Takes a consumer that has just been removed out of its composite, if it was a part.
pub(crate) fn note_removed(broker: &mut Broker, part: ConsumerKey, consumer: &Consumer) {
    let Some(key) = consumer.part.as_ref().map(|it| it.composite) else { return };
    if let Some(composite) = broker.clients.composites.all.get_mut(&key) {
        composite.parts.remove(&part);
        composite.stores.remove(&consumer.store);
        composite.turns.remove(part);
        turns::advance(broker, key);
    }
}

/// Removes a composite and its parts. `how` says how a delivery returns, given whether it is the oldest of all.
fn remove(broker: &mut Broker, key: ConsumerKey, how: impl Fn(bool) -> Return) {
    let Some(composite) = broker.clients.composites.all.remove(&key) else { return };
    broker.clients.composites.by_conn.remove(&(composite.conn, key));
    broker.clients.consumers.release(key);
    if !composite.wildcards.is_empty() {
        federation::on_wildcards_changed(&mut broker.storage);
    }
    broker.storage.work.end_timer(Task::EndTurn(key));
    composite.credit.set_window(0);
    let has_oldest = composite.unsettled.values().next();
    for part in &composite.parts {
        let Some(store) = broker.clients.consumers.get(*part).map(|it| it.store) else { continue };
        broker.take_back(*part, |oldest| how(oldest && has_oldest == Some(part)));
        broker.link_left(store, Maker::Consumer(*part));
    }
    broker.storage.watch_indexes();
}
