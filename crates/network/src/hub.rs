//! A hub's side of its links to leaves: it keeps the view of each leaf up to date by differences.

use crate::entries::Entries;
use crate::entry::{Key, Name, Value, Wanted, size};
use crate::graph::Graph;
use crate::role::Role;
use crate::say::{Holds, Origin, Part, Version, View};
use crate::selection::{Index, Place, Queues, of_queue};
use crate::subscriptions::{Clients, Redact, is_of_queue};
use crate::table::PIECE;
use crate::wire::entry_digest;
use postroad_model::id::BrokerId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Milliseconds for which a leaf stays in a view after its last entry there. Its withdrawal must not look like its failure.
const VISIBLE_MS: u64 = 10_000;
/// Removals in one message.
const REMOVALS: usize = 2_048;

/// The summary that a hub sends its leaves instead of the entries of other leaves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Filters that cover those of all subscriptions in the network, and whether one of the covered ones is durable.
    pub topics: BTreeMap<Name, bool>,
    /// Those of them that cover a durable subscription at this broker.
    pub own: BTreeSet<Name>,
    /// How often a channel in the network has left the topic mode, if this broker counts that.
    pub closings: Option<u64>,
    /// Whether every broker of the network is reachable, so that a missing entry means something.
    pub is_whole: bool,
}

/// The view of one leaf.
#[derive(Debug, Default)]
struct Feed {
    /// The number of the leaf's latest request; 0 before the first.
    request: u64,
    /// That request, until it is answered.
    unanswered: Option<Holds>,
    /// The entries that the leaf has, with their digests.
    sent: BTreeMap<Place, (Value, u64)>,
    /// The name of each broker in the view, and whether it is unreachable.
    origins: BTreeMap<BrokerId, (Name, bool)>,
    /// The other leaves in the view, with the time at which each leaves it.
    visible: BTreeMap<BrokerId, Option<u64>>,
    /// Whether the view has other leaves, or the leaf looks for some. Any change of links may then concern it.
    sees_leaves: bool,
    /// The version of the leaf's entries, [`Summary::is_whole`], whether there are other leaves, and [`Summary::closings`], as last sent.
    told: (Version, bool, bool, Option<u64>),
    /// A message is due even without a change, so that the leaf can check its view.
    must_tell: bool,
    outbox: VecDeque<View>,
}

#[derive(Debug, Default)]
pub(crate) struct Hub {
    feeds: BTreeMap<BrokerId, Feed>,
    /// Leaves whose views may have changed.
    due: BTreeSet<BrokerId>,
    /// No view is sent without it. An empty one would end the durable subscriptions that a leaf publishes to.
    summary: Option<Summary>,
    /// With the table's topology for which it was built.
    index: Option<(u64, Index)>,
    queues: Queues,
    clients: Option<Clients>,
}

impl Hub {
    pub(crate) fn has_leaves(&self) -> bool {
        !self.feeds.is_empty()
    }

    pub(crate) fn attach(&mut self, leaf: BrokerId) {
        self.feeds.entry(leaf).or_default();
        self.note_count();
    }

    pub(crate) fn detach(&mut self, leaf: BrokerId) {
        self.feeds.remove(&leaf);
        self.due.remove(&leaf);
        self.note_count();
        if self.feeds.is_empty() {
            *self = Self::default();
        }
    }

    /// A view says whether the hub has other leaves.
    fn note_count(&mut self) {
        if self.feeds.len() <= 2 {
            self.due.extend(self.feeds.keys());
        }
    }

    pub(crate) const fn summary(&self) -> Option<&Summary> {
        self.summary.as_ref()
    }

    pub(crate) fn set_summary(&mut self, summary: Summary) {
        if self.summary.as_ref() != Some(&summary) {
            self.summary = Some(summary);
            self.due.extend(self.feeds.keys());
        }
    }

    /// Whether the table has the entries that a leaf had at its latest request on this connection. `None` for other neighbours.
    pub(crate) fn has_heard(&self, leaf: BrokerId, entries: &Entries) -> Option<bool> {
        let feed = self.feeds.get(&leaf)?;
        let is_current = feed.unanswered.as_ref().is_none_or(|it| entries.version(leaf) >= it.version);
        Some(feed.request > 0 && entries.is_complete(leaf) && is_current)
    }

    /// A leaf asks for the differences to the view that it holds. Returns false if the neighbour is no leaf.
    pub(crate) fn hear_request(&mut self, leaf: BrokerId, holds: Holds) -> bool {
        let Some(feed) = self.feeds.get_mut(&leaf) else { return false };
        *feed = Feed { request: holds.request, unanswered: Some(holds), ..Feed::default() };
        self.due.insert(leaf);
        true
    }

    /// A neighbour has sent entries, or a checksum. A leaf gets the checksum of its view in return for the latter.
    pub(crate) fn hear_table(&mut self, leaf: BrokerId, is_sum: bool) {
        let Some(feed) = self.feeds.get_mut(&leaf) else { return };
        if feed.request == 0 && is_sum && feed.outbox.is_empty() {
            feed.outbox.push_back(View::default());
        }
        feed.must_tell |= is_sum;
        self.due.insert(leaf);
    }

    pub(crate) fn tick(&mut self, now: u64) {
        let is_over = |feed: &Feed| feed.visible.values().flatten().any(|until| *until <= now);
        self.due.extend(self.feeds.iter().filter(|(_, feed)| is_over(feed)).map(|(leaf, _)| *leaf));
    }

    /// Finds the leaves that the latest changes of the table concern.
    pub(crate) fn follow(&mut self, entries: &mut Entries, graph: &Graph) {
        let touched = entries.touched.replace(BTreeSet::new()).unwrap_or_default();
        let is_current = |(topology, index): &(u64, Index)| {
            *topology == entries.topology && !touched.iter().any(|key| index.depends_on(entries, key))
        };
        if !self.index.as_ref().is_some_and(is_current) {
            let index = Index::new(entries, graph);
            let before = self.index.take().map(|(_, it)| it).filter(|it| !it.differs(&index, None));
            if before.is_none() {
                // A broker may have become a leaf, or ceased to be one.
                self.queues.clear();
            }
            let is_due = |(leaf, feed): &(&BrokerId, &Feed)| {
                feed.sees_leaves || before.as_ref().is_none_or(|it| it.differs(&index, Some(**leaf)))
            };
            self.due.extend(self.feeds.iter().filter(is_due).map(|(leaf, _)| *leaf));
            self.index = Some((entries.topology, index));
        }
        let of_queues =
            touched.iter().filter(|key| matches!(key, Key::Queue(_) | Key::Owner(_) | Key::Watch(_)));
        let of_queues = of_queues.map(Key::name).filter(|name| is_of_queue(name));
        for queue in of_queues.collect::<BTreeSet<_>>() {
            self.follow_queue(entries, queue);
        }
        let clients = self.clients.get_or_insert_with(|| Clients::new(entries));
        let of_clients = touched.iter().filter(|key| key.is_confidential());
        for watch in of_clients.flat_map(|key| clients.follow(entries, key)) {
            self.due.extend(entries.holders(&Key::Watch(watch)).map(|(leaf, _)| leaf));
        }
    }

    /// Finds the leaves that a change of a queue's entries concerns. Most changes of one producer concern no other one.
    fn follow_queue(&mut self, entries: &Entries, queue: &Name) {
        let before = self.queues.remove(queue);
        let watch = Key::Watch(queue.clone());
        let watchers = entries.holders(&watch).filter(|(leaf, _)| self.feeds.contains_key(leaf));
        let (consuming, producing): (Vec<_>, Vec<_>) =
            watchers.partition(|(_, watch)| matches!(watch, Value::Watch(it) if it.consumes));
        self.due.extend(consuming.iter().map(|(leaf, _)| *leaf));
        if !producing.is_empty() {
            let shared = of_queue(entries, queue, false);
            if before.as_ref() != Some(&shared) {
                self.due.extend(producing.iter().map(|(leaf, _)| *leaf));
            }
            self.queues.insert(queue.clone(), shared);
        }
    }

    /// Works out the differences for the leaves that are due. Those of a leaf with unsent messages wait.
    pub(crate) fn update(
        &mut self,
        entries: &Entries,
        graph: &Graph,
        own: BrokerId,
        redact: Redact,
        now: u64,
    ) {
        let (Some(summary), Some((_, index)), Some(clients)) = (&self.summary, &self.index, &self.clients)
        else {
            return;
        };
        let leaves = u32::try_from(self.feeds.len()).unwrap_or(u32::MAX);
        self.due.retain(|&leaf| {
            let Some(feed) = self.feeds.get_mut(&leaf) else { return false };
            if !feed.outbox.is_empty() {
                return true;
            }
            let seen = entries.version(leaf);
            // An earlier view would lack queues that the leaf watches.
            let has_watches =
                entries.is_complete(leaf) && feed.unanswered.as_ref().is_none_or(|it| seen >= it.version);
            if feed.request != 0 && has_watches {
                let borders = index.borders(entries, own, leaf);
                let confidential = clients.select(entries, leaf, |value| redact(&borders, value));
                let mut places = index.select(entries, &self.queues, leaf);
                places.extend(confidential.keys().cloned());
                let mut view = feed.select(entries, places, index, leaf, now);
                view.extend(confidential);
                index.narrow(entries, leaf, &mut view);
                view.extend(summary.topics.iter().map(|(filter, durable)| {
                    let wanted = Wanted::of_summary(*durable, summary.own.contains(filter));
                    ((own, Key::Topic(filter.clone())), Value::Wanted(wanted))
                }));
                let &Summary { is_whole, closings, .. } = summary;
                let last = View { seen, is_whole, leaves, closings, ..View::default() };
                feed.send(view, &last, entries, graph);
            }
            false
        });
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = BrokerId> {
        self.feeds.iter().filter(|(_, feed)| !feed.outbox.is_empty()).map(|(leaf, _)| *leaf)
    }

    pub(crate) fn say(&mut self, leaf: BrokerId) -> Option<View> {
        self.feeds.get_mut(&leaf)?.outbox.pop_front()
    }
}

impl Feed {
    /// The entries of the table that the leaf is to have: those at `places`, and the descriptions of their leaves.
    fn select(
        &mut self,
        entries: &Entries,
        mut places: BTreeSet<Place>,
        index: &Index,
        leaf: BrokerId,
        now: u64,
    ) -> BTreeMap<Place, Value> {
        let mut concerned: BTreeSet<BrokerId> = places.iter().map(|(broker, _)| *broker).collect();
        concerned.retain(|broker| Role::is_leaf(entries, *broker));
        self.visible
            .retain(|other, until| concerned.contains(other) || now < *until.get_or_insert(now + VISIBLE_MS));
        self.visible.extend(concerned.into_iter().map(|other| (other, None)));
        let has_homes = |(.., value): (u64, &Key, Option<&Value>)| matches!(value, Some(Value::Watch(it)) if !it.homes.is_empty());
        self.sees_leaves =
            !self.visible.is_empty() || entries.broker(leaf).is_some_and(|it| it.since(0).any(has_homes));
        places.extend(self.visible.keys().flat_map(|other| index.describe(*other)));
        places
            .into_iter()
            .filter_map(|place| entries.get(place.0, &place.1).cloned().map(|it| (place, it)))
            .collect()
    }

    /// Queues the messages that turn the leaf's view into this one. `last` has the facts that end them.
    fn send(&mut self, view: BTreeMap<Place, Value>, last: &View, entries: &Entries, graph: &Graph) {
        let mut held: BTreeSet<u64> = self.sent.values().map(|(_, digest)| *digest).collect();
        if let Some(holds) = self.unanswered.take() {
            held.extend(holds.digests);
            self.must_tell = true;
        }
        let mut before = std::mem::take(&mut self.sent);
        let mut added = BTreeMap::<BrokerId, Vec<_>>::new();
        for (place, value) in view {
            let known = before.remove(&place).filter(|(sent, _)| *sent == value);
            let digest = known.map_or_else(|| entry_digest(place.0, &place.1, &value), |(_, digest)| digest);
            let of_broker = added.entry(place.0).or_default();
            if !held.remove(&digest) {
                of_broker.push((digest, place.1.clone(), Some(value.clone())));
            }
            self.sent.insert(place, (value, digest));
        }
        let withdrawn: BTreeSet<BrokerId> = before.into_keys().map(|(broker, _)| broker).collect();
        let mut origins = std::mem::take(&mut self.origins);
        let mut parts = Vec::new();
        for (broker, new) in added {
            let Some(known) = entries.broker(broker) else { continue };
            let (name, is_lost) = (known.name.clone(), !graph.is_joined(broker));
            let is_same = origins.remove(&broker).is_some_and(|it| it.0 == name && it.1 == is_lost);
            if !is_same || !new.is_empty() || withdrawn.contains(&broker) {
                let origin = Origin { name: name.to_string(), version: known.version, is_lost };
                parts.push(Part { broker, origin, entries: new });
            }
            self.origins.insert(broker, (name, is_lost));
        }
        let told =
            std::mem::replace(&mut self.told, (last.seen, last.is_whole, last.leaves > 1, last.closings));
        if std::mem::take(&mut self.must_tell) || told != self.told || !parts.is_empty() || !held.is_empty() {
            self.queue(parts, &Vec::from_iter(held), last);
        }
    }

    fn queue(&mut self, parts: Vec<Part>, removed: &[u64], last: &View) {
        let empty = View { request: self.request, ..View::default() };
        let (mut piece, mut bytes) = (empty.clone(), 0);
        for chunk in removed.chunks(REMOVALS) {
            if !piece.removed.is_empty() {
                self.outbox.push_back(std::mem::replace(&mut piece, empty.clone()));
            }
            piece.removed = chunk.to_vec();
        }
        for Part { broker, origin, entries } in parts {
            let mut entries = entries.into_iter().peekable();
            loop {
                let mut part = Part { broker, origin: origin.clone(), entries: Vec::new() };
                bytes += 48 + origin.name.len();
                while let Some(entry) = entries.next_if(|_| bytes < PIECE) {
                    bytes += size(&entry.1, entry.2.as_ref());
                    part.entries.push(entry);
                }
                piece.parts.push(part);
                if bytes >= PIECE {
                    self.outbox.push_back(std::mem::replace(&mut piece, empty.clone()));
                    bytes = 0;
                }
                if entries.peek().is_none() {
                    break;
                }
            }
        }
        let sum = self.sent.values().fold(0, |sum: u64, (_, digest)| sum.wrapping_add(*digest));
        self.outbox.push_back(View {
            request: self.request,
            sum: Some(sum),
            removed: piece.removed,
            parts: piece.parts,
            ..*last
        });
    }
}
