//! The subscriptions that a broker knows of and does not fill. Their homes need its publications.
//!
//! They are stored, because the network's table is empty after a start and forgets a home that is away. A subscription that this broker
//! has not heard of is owed nothing (NS-7). But a durable filter of an unreachable broker may stand for one that it had no reason to store.

use crate::federation::publication::subscription;
use crate::federation::publication::subscription::NetworkSubscriptions;
use crate::federation::publication::subscription::follow::DOUBT_MS;
use crate::federation::publication::subscription::published::Epoch;
use crate::federation::publication::subscription::register::{Life, Register};
use crate::state::State;
use crate::storage::Storage;
use crate::topic::settings::before_wildcards;
use postroad_model::id::{BrokerId, EventId, WallMs};
use postroad_record::Record;
use postroad_topics::{dotted_stem, upwards};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The id for the unknown subscriptions behind the filter of a roster. No subscription has it.
pub(super) const UNKNOWN: &str = "";

/// A home, and the topic below which it needs publications. The blank topic is the root.
pub(super) type Need = (BrokerId, String);
/// The id of a subscription, and its home.
pub(super) type Subject = (Arc<str>, BrokerId);

/// The completeness of the stored needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Review {
    /// The broker has just started, and the rosters are yet to be looked at.
    #[default]
    Started,
    /// Some were not tracked, or could not be stored.
    Due,
    /// All subscriptions are being reviewed.
    Running,
    Done,
}

/// The needs of all homes.
#[derive(Debug, Default)]
pub(crate) struct Skipped {
    /// The needs of each subscription, with the epoch since which its home takes publications from here.
    by_id: BTreeMap<Arc<str>, BTreeMap<Need, Epoch>>,
    by_topic: BTreeMap<String, BTreeSet<Subject>>,
    /// The monotonic time since which a home is heard and seems to need nothing.
    doubted: BTreeMap<(Arc<str>, Need), u64>,
    /// The versions of the rosters and of the topology when the rosters were last looked at.
    seen: (u64, u64),
    review: Review,
    /// The time since which this broker stores needs; 0 if it does not, like a broker without the setting.
    pub(crate) tracked_since: WallMs,
    /// Publications below this id in `$topics` may have had needs that have ended since.
    pub(super) current_from: EventId,
}

impl Skipped {
    /// Applies [`Record::SubscriptionSkipped`].
    pub(crate) fn apply(&mut self, id: &str, need: Need, is_skipped: bool) {
        let (id, topic): (Arc<str>, _) = (id.into(), need.1.clone());
        let needs = self.by_id.entry(Arc::clone(&id)).or_default();
        let subjects = self.by_topic.entry(topic.clone()).or_default();
        let subject = (Arc::clone(&id), need.0);
        if is_skipped {
            needs.entry(need).or_default();
            subjects.insert(subject);
            return;
        }
        needs.remove(&need);
        subjects.remove(&subject);
        if needs.is_empty() {
            self.by_id.remove(&id);
        }
        if subjects.is_empty() {
            self.by_topic.remove(&topic);
        }
    }

    /// For a checkpoint.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Record)) {
        for (id, needs) in &self.by_id {
            needs.keys().for_each(|need| visit(record(id, need, true)));
        }
        if self.tracked_since != 0 {
            visit(Record::SkipsTracked { since: self.tracked_since });
        }
    }

    /// The epoch since which a subscription's home takes the publications of this broker for it. That is so if it is skipped, or is
    /// older than the setting here.
    pub(super) fn since(&self, register: &Register) -> Option<Epoch> {
        let is_older = register.line.max(register.after) <= self.tracked_since;
        let unknown = self.by_id.get(UNKNOWN).filter(|_| is_older);
        let unknown = unknown.and_then(|needs| needs.get(&need(register.home, &register.filter)));
        self.current_since(&register.id().into()).into_iter().chain(unknown.copied()).min()
    }

    /// The first epoch of those needs of a subscription that are not in doubt.
    fn current_since(&self, id: &Arc<str>) -> Option<Epoch> {
        let needs = self.by_id.get(id)?.iter();
        let current =
            needs.filter(|(need, _)| !self.doubted.contains_key(&(Arc::clone(id), (*need).clone())));
        current.map(|(_, since)| *since).min()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The subscriptions that may need a publication, by any of its topic's names. `None` if they are not known yet, or more
    /// than `most`.
    pub(super) fn needing(&self, names: [&str; 2], most: usize) -> Option<BTreeSet<&Subject>> {
        let topics: BTreeSet<&str> = names.into_iter().flat_map(upwards).chain([""]).collect();
        let sets = || topics.iter().filter_map(|topic| self.by_topic.get(*topic));
        let is_known = self.review == Review::Done && sets().map(BTreeSet::len).sum::<usize>() <= most;
        is_known.then(|| sets().flatten().collect())
    }

    /// The ids of the subscriptions.
    pub(super) fn ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_id.keys().filter(|id| ***id != *UNKNOWN)
    }
}

fn record(id: &str, (home, topic): &Need, is_skipped: bool) -> Record {
    Record::SubscriptionSkipped { id: id.to_owned(), home: *home, topic: topic.clone(), is_skipped }
}

/// The need of a subscription with this filter.
pub(super) fn need(home: BrokerId, filter: &str) -> Need {
    let topic = if dotted_stem(filter).is_some() { "" } else { before_wildcards(filter) };
    (home, topic.to_owned())
}

/// Whether this broker keeps track of needs. A leaf does not hear of all subscriptions.
pub(super) fn is_tracking(state: &State) -> bool {
    (subscription::is_on(state) || !state.federation.publications.shared.is_empty())
        && !state.federation.is_leaf()
}

/// Whether the table has the current entries of a broker, or will never have any again.
fn is_heard(state: &mut State, broker: BrokerId) -> bool {
    let federation = &mut state.federation;
    federation.peers.rosters.all.get(&broker).is_some_and(|roster| roster.is_retired())
        || federation
            .routing
            .network
            .as_mut()
            .is_some_and(|it| it.is_joined(broker) && it.is_complete(broker))
}

/// Replaces the needs of a subscription. One ends only after its home has been heard without it for a while.
pub(super) fn set(storage: &mut Storage, id: &Arc<str>, needs: &BTreeSet<Need>) {
    let state = &mut storage.state;
    let skipped = &state.federation.publications.shared.skipped;
    let before = skipped.by_id.get(id).cloned().unwrap_or_default();
    let mut changes: Vec<(&Need, bool)> =
        needs.iter().filter(|need| !before.contains_key(need)).map(|need| (need, true)).collect();
    // A new need of a subscription continues its earlier ones.
    let earlier = if **id == *UNKNOWN { None } else { skipped.current_since(id) };
    for need in before.keys() {
        let (key, now) = ((Arc::clone(id), need.clone()), state.now.mono);
        let since = state.federation.publications.shared.skipped.doubted.remove(&key).unwrap_or(now);
        if needs.contains(need) {
            continue;
        }
        let (is_heard, is_there) = (is_heard(state, need.0), state.federation.is_there(need.0));
        let shared = &mut state.federation.publications.shared;
        // The subscriptions behind a filter may still wait for their review.
        if is_heard && now >= since + DOUBT_MS && (**id != *UNKNOWN || shared.due.is_empty()) {
            changes.push((need, false));
            continue;
        }
        shared.skipped.doubted.extend(is_heard.then_some((key, since)));
        shared.undecided.extend((**id != *UNKNOWN && (is_heard || is_there)).then(|| Arc::clone(id)));
    }
    if !changes.is_empty() && state.runtime.disk.is_full {
        state.federation.publications.shared.skipped.review = Review::Due;
        return;
    }
    if changes.iter().any(|(_, is_skipped)| !is_skipped) {
        state.federation.publications.shared.skipped.current_from = next_publication(state);
    }
    for (need, is_skipped) in changes {
        let state = &mut storage.state;
        let epoch =
            (is_skipped && state.federation.publications.shared.skipped.review == Review::Done).then(|| {
                let unknown = if **id == *UNKNOWN { None } else { unknown_since(state, need) };
                let inherited = earlier.into_iter().chain(unknown).min();
                inherited.unwrap_or_else(|| state.federation.publications.shared.published.next_epoch())
            });
        storage.record(record(id, need, is_skipped), true);
        if let Some((needs, epoch)) =
            storage.state.federation.publications.shared.skipped.by_id.get_mut(id).zip(epoch)
        {
            needs.insert(need.clone(), epoch);
        }
        storage.work.end_long_step();
    }
}

/// The first epoch of the unknown subscriptions for which a need may stand. A withheld definition can have any reachable home.
fn unknown_since(state: &mut State, need: &Need) -> Option<Epoch> {
    let needs = state.federation.publications.shared.skipped.by_id.get(UNKNOWN)?;
    if !need.1.is_empty() {
        return needs.get(need).copied();
    }
    let homes: Vec<(BrokerId, Epoch)> = needs.iter().map(|((home, _), since)| (*home, *since)).collect();
    homes.into_iter().filter(|(home, _)| state.federation.is_there(*home)).map(|(_, since)| since).min()
}

fn next_publication(state: &State) -> EventId {
    state.fanout.log.map_or(0, |log| state.stores[log].next_id)
}

/// Keeps the needs behind the rosters up to date. Returns true if the caller must review all subscriptions.
pub(super) fn follow_rosters(storage: &mut Storage, is_tick: bool) -> bool {
    let state = &mut storage.state;
    if !is_tracking(state) || state.runtime.disk.is_full {
        state.federation.publications.shared.skipped.review = Review::Due;
        if !state.runtime.disk.is_full {
            set_tracked(storage, false);
        }
        return false;
    }
    let (next, versions) = (
        next_publication(state),
        (state.federation.peers.rosters.changes, state.federation.routing.topology),
    );
    let skipped = &mut state.federation.publications.shared.skipped;
    let begins =
        skipped.review == Review::Due || (skipped.review == Review::Started && skipped.tracked_since == 0);
    let is_due =
        std::mem::replace(&mut skipped.seen, versions) != versions || skipped.review == Review::Started;
    if begins {
        skipped.review = Review::Running;
        state.federation.publications.shared.published.forget();
    } else if skipped.review == Review::Started {
        (skipped.review, skipped.current_from) = (Review::Done, next);
    }
    if begins || is_due || is_tick {
        // A broker that has tracked nothing may stop before it has reviewed all subscriptions.
        review_rosters(storage, begins);
    }
    set_tracked(storage, true);
    begins
}

fn set_tracked(storage: &mut Storage, is_tracked: bool) {
    if (storage.state.federation.publications.shared.skipped.tracked_since != 0) != is_tracked {
        let since = if is_tracked { storage.state.now.wall } else { 0 };
        storage.record(Record::SkipsTracked { since }, true);
    }
}

/// Ends a running review. Call it when no subscription is due.
pub(super) fn end_review(state: &mut State) {
    let (next, skipped) = (next_publication(state), &mut state.federation.publications.shared.skipped);
    if skipped.review == Review::Running {
        (skipped.review, skipped.current_from) = (Review::Done, next);
    }
}

/// Notes the durable filters of unheard brokers for which this broker knows no subscription. If tracking `begins`, it notes all
/// durable filters, because any of them may also stand for a subscription that was never stored.
fn review_rosters(storage: &mut Storage, begins: bool) {
    let state = &mut storage.state;
    let rosters = state.federation.peers.rosters.all.iter().filter(|(_, roster)| !roster.filters.is_empty());
    let mut homes: BTreeSet<BrokerId> = rosters.map(|(id, _)| *id).collect();
    homes.retain(|home| begins || !is_heard(state, *home));
    let (NetworkSubscriptions { registers, .. }, rosters) =
        (&state.federation.publications.shared, &state.federation.peers.rosters.all);
    let is_durable =
        |it: &&Register| homes.contains(&it.home) && matches!(it.life, Life::Durable | Life::Sessions);
    let known = registers.values().take_while(|_| !begins && !homes.is_empty()).filter(is_durable);
    let known: BTreeSet<(BrokerId, &str)> = known.map(|it| (it.home, it.filter.as_str())).collect();
    let filters = homes.iter().flat_map(|home| rosters[home].filters.iter().map(|filter| (*home, &**filter)));
    let needs = filters.filter(|it| !known.contains(it)).map(|(home, filter)| need(home, filter)).collect();
    set(storage, &UNKNOWN.into(), &needs);
}
