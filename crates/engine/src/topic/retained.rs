//! Retained publications: the latest one of each topic stays for those who subscribe later (RP-1 to RP-4).

use crate::access::Subject;
use crate::broker::Broker;
use crate::channel::fanout::RETAINED;
use crate::channel::switch_off::Switch;
use crate::federation;
use crate::ingest::event::Facts;
use crate::state::State;
use crate::storage::Storage;
use crate::topic::mq::pattern;
use crate::topic::settings::before_wildcards;
use crate::topic::{RETAINED_COST, Topics, history, settings};
use postroad_model::definition::Right;
use postroad_model::id::{BodyId, EventId, StoreKey, WallMs};
use postroad_model::name::shorten;
use postroad_model::provenance::{Provenance, RetainStamp, RetainedChange};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_model::settings::{ChannelSettings, StoreType, TopicReader};
use postroad_record::{Extra, Removal, StoredEvent};
use std::ops::Bound;
use std::sync::Arc;

/// Comparisons that one filter with levels behind a `#`, or the topics of one queued command, may take; a copy counts as ten.
const LOOKS: usize = 1_000_000;
const COPY: usize = 10;
/// Retained topics from which on a search among them is long.
const MANY: usize = 256;
/// The annotation that asks for a retained publication, and the one that tells other brokers since when it is one.
pub(crate) const RETAIN: &str = "x-opt-postroad-retain";
pub(crate) const RETAINED_AT: &str = "x-opt-postroad-retained-at";

/// Checks the search of a new subscription for retained publications. A client that searches much waits for its turns (`costly`).
///
/// # Errors
/// `LIMIT_REACHED` while memory is short, and for a filter whose search alone would hold up all clients.
pub(crate) fn check_search(state: &State, filter: &str) -> Result<(), Refusal> {
    check_room_for_retained(state, filter)?;
    check_effort(state, filter)
}

/// Adds a search to those of one queued command, which is one step. Further commands wait for a later turn.
pub(super) fn charge_command(state: &State, spent: &mut usize, filter: &str) -> Result<(), Refusal> {
    if *spent >= LOOKS && state.topics.candidates(filter).nth(1).is_some() {
        let text = "the topics in this command require scanning too many retained publications: send one command per topic";
        return Err(Refusal::new(Code::LimitReached, shorten(filter), text));
    }
    check_effort(state, filter)?;
    let looks = state.topics.candidates(filter).count() * postroad_topics::effort(filter)
        + COPY * state.topics.matching(filter).count();
    state.turn.note_steps(looks as u64);
    *spent += looks;
    Ok(())
}

/// Keeps a publication in place of the one that its topic has now. It keeps the sender of `of`, and the marks that say who may answer it.
#[inline(never)]
pub(crate) fn retain(
    broker: &mut Broker,
    topic: &Arc<str>,
    body: BodyId,
    facts: &Facts,
    of: Option<&Extra>,
    time: WallMs,
) {
    let state = &broker.storage.state;
    let stamp = federation::next_retain_stamp(state, topic, time);
    let stays = stamp.is_some() && Switch::Send.is_off_for(state, topic);
    let local = stays.then(|| Extra { is_local: true, ..of.cloned().unwrap_or_default() });
    keep(broker, topic, (body, facts), local.as_ref().or(of), stamp);
}

/// The same with the stamp that a retained publication of the network has.
pub(crate) fn keep(
    broker: &mut Broker,
    topic: &Arc<str>,
    (body, facts): (BodyId, &Facts),
    of: Option<&Extra>,
    stamp: Option<RetainStamp>,
) {
    let key = retained_log(&mut broker.storage);
    broker.storage.prove_identity(key);
    let publisher = Extra::publisher_of(of.and_then(Extra::sender), None);
    let report = of.map_or_else(ReportOptions::default, |of| of.report.only_marks());
    let provenance =
        stamp.map(|it| Provenance::of_retained(it, RetainedChange::Published)).unwrap_or_default();
    let is_local = stamp.is_some() && of.is_some_and(|of| of.is_local);
    let extra =
        Extra { topic: Some(topic.clone()), publisher, report, provenance, is_local, ..Extra::default() };
    // A retained state outlives a restart, whatever its QoS.
    let facts = Facts {
        stays_on_disk: facts.stays_on_disk || !broker.storage.state.runtime.disk.is_full,
        ..facts.clone()
    };
    broker.store_event(key, body, &facts, Some(Arc::new(extra)));
    let state = &broker.storage.state;
    let earlier = usize::from(state.settings.retain_count.saturating_sub(1));
    // Brokers that share a retained publication exchange only the latest one.
    let has_history = earlier > 0 && stamp.is_none() && settings::is_always_retained(state, topic);
    let replaced = state.topics.history.beyond(topic, if has_history { earlier } else { 0 });
    broker.take_out(key, &replaced, Removal::Replaced);
    if stamp.is_some() {
        federation::on_retained_changed(&mut broker.storage, topic, None);
    }
}

/// The retained publication of a topic.
pub(crate) fn kept_event<'s>(state: &'s State, topic: &str) -> Option<&'s StoredEvent> {
    Some(state.store(state.fanout.retained?)?.log.get(*state.topics.kept.get(topic)?)?.event())
}

/// Forgets the retained publications that a filter matches; how many there were.
pub(crate) fn forget_retained(broker: &mut Broker, filter: &str) -> usize {
    let ids: Vec<EventId> = retained(&broker.storage.state, filter).collect();
    if ids.is_empty() && !postroad_topics::has_wildcards(filter) {
        // Another broker may have one that has yet to come.
        note_removal(&mut broker.storage, filter);
    }
    purge(broker, &ids);
    ids.len()
}

/// Forgets the retained publication of one topic. In the network, a change after `time` that is not known here yet prevails.
pub(crate) fn forget_as_of(broker: &mut Broker, topic: &str, time: WallMs) {
    match federation::next_retain_stamp(&broker.storage.state, topic, time) {
        Some(stamp) => federation::remove_retained(broker, topic, stamp),
        None => drop(forget_retained(broker, topic)),
    }
}

fn purge(broker: &mut Broker, ids: &[EventId]) {
    let Some(log) = broker.storage.state.fanout.retained else { return };
    for id in ids {
        let entry = broker.storage.state.stores[log].log.get(*id);
        let topic = entry.and_then(|entry| entry.event().extra.as_ref()?.topic.clone());
        if topic.is_some_and(|topic| note_removal(&mut broker.storage, &topic)) {
            history::take_out(broker, log, &[*id], Removal::Purged);
            broker.storage.work.end_long_step();
        }
    }
    let left = ids.iter().copied().filter(|id| broker.storage.state.stores[log].log.get(*id).is_some());
    let left: Vec<EventId> = left.collect();
    history::take_out(broker, log, &left, Removal::Purged);
}

/// Notes a removal for other brokers; false unless the topic belongs to the network.
fn note_removal(storage: &mut Storage, topic: &str) -> bool {
    let stamp = federation::next_retain_stamp(&storage.state, topic, storage.state.runtime.stamp_time);
    stamp.inspect(|_| federation::on_retained_changed(storage, topic, stamp)).is_some()
}

/// The same for those on topics that are meant, and to which a user may send. With `is_local`, other brokers keep theirs.
pub(super) fn forget_retained_of(
    broker: &mut Broker,
    user: &str,
    filter: &str,
    is_local: bool,
    is_meant: impl Fn(&str) -> bool,
) {
    let state = &broker.storage.state;
    let Some(log) = state.fanout.retained.and_then(|key| state.store(key)) else { return };
    let may_send = |id: &EventId| {
        let topic = log.log.get(*id).and_then(|entry| entry.event().extra.as_ref()?.topic.as_ref());
        topic
            .filter(|topic| is_meant(topic))
            .is_some_and(|topic| state.verdict(user, Right::Send, &Subject::Topic(topic.to_string())).allowed)
    };
    let ids: Vec<EventId> = retained(state, filter).filter(may_send).collect();
    if is_local {
        let log = log.key;
        history::take_out(broker, log, &ids, Removal::Purged);
    } else {
        purge(broker, &ids);
    }
}

fn retained_log(storage: &mut Storage) -> StoreKey {
    let settings = ChannelSettings { store_type: StoreType::Mixed, ..ChannelSettings::default() };
    storage.state.fanout.retained.unwrap_or_else(|| storage.make_hidden(RETAINED, settings))
}

/// Puts the retained publications that a filter matches into the queue of a new subscription, in the step that makes it.
pub(super) fn fill_with_retained(storage: &mut Storage, queue: StoreKey, topics: &TopicReader) {
    let Some(log) = storage.state.fanout.retained else { return };
    let (ids, persistent): (Vec<EventId>, _) = (
        retained_for(&storage.state, topics).collect(),
        storage.state.store(queue).is_some_and(|queue| !queue.in_memory),
    );
    for id in ids {
        let Some(entry) = storage.state.store(log).and_then(|log| log.log.get(id)) else { continue };
        let (event, on_disk, after) = (entry.event().clone(), entry.on_disk(), entry.after());
        storage.copy_into(queue, event, after, persistent && on_disk);
    }
}

/// Refuses copies of several retained publications while memory is short.
pub(super) fn check_room_for_retained(state: &State, filter: &str) -> Result<(), Refusal> {
    if state.runtime.index_memory.is_full() && state.topics.candidates(filter).nth(1).is_some() {
        return Err(state.runtime.index_memory.refusal(filter));
    }
    Ok(())
}

/// Refuses a filter with levels behind a `#` that would take too many comparisons.
fn check_effort(state: &State, filter: &str) -> Result<(), Refusal> {
    let effort = postroad_topics::effort(filter);
    // Each level behind a `#` is tried at each level of a topic.
    let levels = |topic: &str| 1 + topic.bytes().filter(|byte| *byte == b'/').count();
    let all_levels = || state.topics.candidates(filter).map(|(topic, _)| levels(topic)).sum::<usize>();
    if effort > 1 && all_levels() * effort > LOOKS {
        let candidates = state.topics.candidates(filter).count();
        let text = format!(
            "the filter has {} levels after a # and would have to scan {candidates} retained publications: use a more specific prefix",
            effort - 1
        );
        return Err(Refusal::new(Code::LimitReached, shorten(filter), text));
    }
    Ok(())
}

/// The retained publications that a filter matches and whose time is not over, the oldest first.
pub(crate) fn retained(state: &State, filter: &str) -> impl Iterator<Item = EventId> {
    let log = state.fanout.retained.and_then(|key| state.store(key));
    let mut ids: Vec<EventId> = state.topics.matching(filter).collect();
    // The pages of the index are read one after the other.
    ids.sort_unstable();
    ids.into_iter().filter(move |id| {
        let entry = log.and_then(|log| Some((log.log.get(*id)?, log)));
        entry.is_some_and(|(entry, log)| {
            let leaves = log.leaves_at(entry.event());
            leaves == 0 || leaves > state.now.wall
        })
    })
}

/// Those that a subscription is to have: its user may receive their topics.
pub(super) fn retained_for(state: &State, topics: &TopicReader) -> impl Iterator<Item = EventId> {
    let log = state.fanout.retained.and_then(|key| state.store(key));
    retained(state, &topics.filter).filter(move |id| {
        let extra = log.and_then(|log| log.log.get(*id)?.event().extra.as_ref());
        let topic = extra.and_then(|extra| extra.topic.as_deref()).unwrap_or_default();
        !state.withholds(&topics.user, topic)
            && pattern::matches(topics.pattern.as_deref(), &topics.stream, topic)
    })
}

/// Refuses one more topic with a retained publication where clients have the broker remember too much.
///
/// # Errors
/// `LIMIT_REACHED`
pub(crate) fn check_retained(state: &State, topic: &str) -> Result<(), Refusal> {
    if is_retained(state, topic) { Ok(()) } else { state.check_first_use() }
}

/// When the retained publication of a topic came, if it has one.
pub(crate) fn retained_at(state: &State, topic: &str) -> Option<postroad_model::id::WallMs> {
    kept_event(state, topic).map(|event| event.arrived)
}

/// Whether a topic has a retained publication.
pub(super) fn is_retained(state: &State, topic: &str) -> bool {
    state.topics.kept.contains_key(topic)
}

impl Topics {
    /// The retained publications that a filter may match: they begin with what stands before its first wildcard.
    fn candidates(&self, filter: &str) -> impl Iterator<Item = (&Arc<str>, &EventId)> {
        let stem = postroad_topics::dotted_stem(filter).unwrap_or_else(|| before_wildcards(filter));
        let end = if stem == filter { Bound::Included(stem) } else { Bound::Unbounded };
        self.kept
            .range::<str, _>((Bound::Included(stem), end))
            .take_while(move |(topic, _)| topic.starts_with(stem))
    }

    fn matching(&self, filter: &str) -> impl Iterator<Item = EventId> {
        self.candidates(filter)
            .filter(move |(topic, _)| postroad_topics::matches(filter, topic))
            .map(|(_, id)| *id)
    }

    /// Whether a new subscription with this filter has to look at many retained publications.
    pub(crate) fn has_long_search(&self, filter: &str) -> bool {
        self.kept.len() > MANY && self.candidates(filter).nth(MANY).is_some()
    }

    /// A publication was retained: the latest of its topic counts.
    pub(crate) fn note_stored(&mut self, event: &StoredEvent) {
        let Some(topic) = event.extra.as_ref().and_then(|extra| extra.topic.as_ref()) else { return };
        match self.kept.insert(Arc::clone(topic), event.id) {
            None => self.remembered += RETAINED_COST + topic.len() as u64,
            Some(before) if before != event.id => self.history.insert(topic, before),
            Some(_) => {}
        }
    }

    /// A retained publication has left. Returns its topic, if that has none now.
    pub(crate) fn note_removed<'e>(&mut self, event: &'e StoredEvent) -> Option<&'e str> {
        let topic = event.extra.as_ref()?.topic.as_ref()?;
        if self.kept.get(topic) != Some(&event.id) {
            self.history.remove(topic, event.id);
        } else if let Some(earlier) = self.history.pop_newest(topic) {
            self.kept.insert(Arc::clone(topic), earlier);
        } else {
            self.kept.remove(topic);
            self.remembered -= RETAINED_COST + topic.len() as u64;
            return Some(topic);
        }
        None
    }
}
