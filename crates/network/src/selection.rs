//! The part of the table that concerns a leaf.
//!
//! A leaf sees all brokers that are no leaves, and the links between them. It sees another leaf only while an entry of that one
//! concerns it. Of the entries about queues it gets those that it watches, reduced to the watched keys, and of those about topics only its hub's summary.

use crate::capabilities::Feature;
use crate::entries::Entries;
use crate::entry::{Key, Name, Value};
use crate::graph::Graph;
use crate::ownership::Statement;
use crate::role::Role;
use crate::subscriptions::is_of_queue;
use postroad_model::definition::Border;
use postroad_model::id::BrokerId;
use postroad_model::name::queue_pattern_matches;
use std::collections::{BTreeMap, BTreeSet};

/// An entry, by its broker and its key.
pub(crate) type Place = (BrokerId, Key);

/// The entries of watched queues that the leaves get which only produce.
pub(crate) type Queues = BTreeMap<Name, Vec<(Place, Value)>>;

/// An entry with all that a view says of it: its value, the name of its broker, and whether that one is reachable.
type Fact = (Place, Option<Value>, Option<Name>, bool);

/// The entries that many leaves get. With it, selecting takes time in proportion to the result.
#[derive(Debug, Default)]
pub(crate) struct Index {
    /// Everything that all leaves get.
    common: Vec<Place>,
    /// The links from and to each leaf.
    leaf_links: BTreeMap<BrokerId, Vec<Place>>,
    /// For leaves that resolve advertised queues.
    hosts: Vec<Place>,
    /// For leaves with rules for virtual topics. They copy a publication into each matching queue of the network.
    virtual_queues: Vec<Place>,
    /// For leaves with a matching wildcard.
    offers: Vec<Place>,
    /// The queues in the lists above.
    queues: BTreeSet<Key>,
    /// The contents of the lists above, to find the views that differ under another index. `None` stands for all leaves.
    facts: BTreeMap<Option<BrokerId>, Vec<Fact>>,
}

impl Index {
    pub(crate) fn new(entries: &Entries, graph: &Graph) -> Self {
        let mut index = Self::default();
        let is_leaf = |broker| Role::is_leaf(entries, broker);
        // A broker without entries may turn out to be a leaf.
        let is_router = |broker| entries.has_entries(broker) && !is_leaf(broker);
        for (from, name, link) in entries.links() {
            let place = (from, Key::Link(name.clone()));
            match (is_router(from), is_router(link.to)) {
                (true, true) => index.common.push(place),
                (true, false) => index.leaf_links.entry(link.to).or_default().push(place),
                (false, true) => index.leaf_links.entry(from).or_default().push(place),
                (false, false) => {}
            }
        }
        let mut has_leaf_without_rules = false;
        for (broker, _) in entries.brokers() {
            let capabilities = entries.capabilities(broker);
            if is_router(broker) {
                index.common.extend([Key::Capabilities, Key::Role, Key::Retains].map(|key| (broker, key)));
            } else if !has_leaf_without_rules
                && capabilities.is_some_and(|it| !it.has(Feature::VirtualTopics))
            {
                // One is enough to make the consumers of virtual topics subscribe (VT-8).
                has_leaf_without_rules = true;
                index.virtual_queues.push((broker, Key::Capabilities));
            }
        }
        for (key, broker, _) in entries.all() {
            let list = match key {
                Key::QueuePattern(_) => &mut index.common,
                Key::Host(_) => &mut index.hosts,
                Key::Offered(_) => &mut index.offers,
                Key::VirtualQueue(_) => &mut index.virtual_queues,
                Key::Queue(_) if may_be_virtual(entries, key) => {
                    index.queues.insert(key.clone());
                    &mut index.virtual_queues
                }
                _ => continue,
            };
            list.push((broker, key.clone()));
        }
        let fact = |place @ (broker, key): &Place| {
            let name = entries.broker(*broker).map(|it| it.name.clone());
            (place.clone(), entries.get(*broker, key).cloned(), name, graph.is_joined(*broker))
        };
        let shared = [&index.common, &index.hosts, &index.offers];
        let has_queues = index.virtual_queues.iter().any(|(_, key)| *key != Key::Capabilities);
        let shared = shared.into_iter().flatten().chain(index.virtual_queues.iter().filter(|_| has_queues));
        let own =
            index.leaf_links.iter().map(|(leaf, links)| (Some(*leaf), links.iter().map(fact).collect()));
        index.facts = own.chain([(None, shared.map(fact).collect())]).collect();
        index
    }

    /// Whether another index has other entries for this leaf alone, or with `None` for all leaves.
    pub(crate) fn differs(&self, other: &Self, leaf: Option<BrokerId>) -> bool {
        self.facts.get(&leaf) != other.facts.get(&leaf)
    }

    /// Whether a change of the entries with this key changes the index.
    pub(crate) fn depends_on(&self, entries: &Entries, key: &Key) -> bool {
        match key {
            Key::Capabilities
            | Key::Retains
            | Key::QueuePattern(_)
            | Key::Host(_)
            | Key::Offered(_)
            | Key::VirtualQueue(_) => true,
            Key::Queue(_) => self.queues.contains(key) || may_be_virtual(entries, key),
            _ => false,
        }
    }

    /// The entries that concern a leaf, without those that only describe other leaves. Some may not exist.
    pub(crate) fn select(&self, entries: &Entries, queues: &Queues, leaf: BrokerId) -> BTreeSet<Place> {
        let mut places: BTreeSet<Place> = self.common.iter().cloned().collect();
        places.extend(self.leaf_links.get(&leaf).into_iter().flatten().cloned());
        if Role::of(entries, leaf) == Some(Role::Leaf { uses_advertised: true }) {
            places.extend(self.hosts.iter().cloned());
        }
        if entries.capabilities(leaf).is_some_and(|it| it.has(Feature::VirtualTopics)) {
            let has_queues = self.virtual_queues.iter().any(|(_, key)| *key != Key::Capabilities);
            places.extend(self.virtual_queues.iter().filter(|_| has_queues).cloned());
        }
        for (_, key, value) in entries.broker(leaf).into_iter().flat_map(|it| it.since(0)) {
            match (key, value) {
                (Key::Watch(name), Some(Value::Watch(watch))) if is_of_queue(name) => {
                    match queues.get(key.name()).filter(|_| !watch.consumes) {
                        Some(shared) => places.extend(shared.iter().map(|(place, _)| place.clone())),
                        None => places.extend(
                            of_queue(entries, key.name(), watch.consumes).into_iter().map(|(place, _)| place),
                        ),
                    }
                    places.extend(watch.homes.iter().map(|home| (*home, Key::Capabilities)));
                }
                (Key::QueuePattern(pattern), Some(_)) => {
                    let matches = |(_, offer): &&Place| queue_pattern_matches(pattern, offer.name());
                    places.extend(self.offers.iter().filter(matches).cloned());
                }
                _ => {}
            }
        }
        places.retain(|(broker, key)| *broker != leaf && entries.get(*broker, key).is_some());
        places
    }

    /// Reduces the statements in a leaf's view to the keys that it watches, so that the choice of other owners changes nothing there.
    pub(crate) fn narrow(&self, entries: &Entries, leaf: BrokerId, view: &mut BTreeMap<Place, Value>) {
        for (_, key, value) in entries.broker(leaf).into_iter().flat_map(|it| it.since(0)) {
            let (Key::Watch(queue), Some(Value::Watch(watch))) = (key, value) else { continue };
            let Some(keys) = watch.keys else { continue };
            let key = Key::Owner(queue.clone());
            let statements = entries.holders(&key).filter_map(|(broker, _)| {
                match view.remove(&(broker, key.clone()))? {
                    Value::Owner(statement) => Some((broker, Statement::clone(&statement))),
                    _ => None,
                }
            });
            let narrowed = Statement::narrow_all(statements.collect(), keys);
            view.extend(narrowed.map(|(broker, it)| ((broker, key.clone()), it.into())));
        }
    }

    /// The borders that a hub sets on its links to a leaf.
    pub(crate) fn borders<'a>(&self, entries: &'a Entries, hub: BrokerId, leaf: BrokerId) -> Vec<&'a Border> {
        let links = self.leaf_links.get(&leaf).into_iter().flatten().filter(|(broker, _)| *broker == hub);
        let borders = links.filter_map(|(_, key)| match entries.get(hub, key)? {
            Value::Link(link) => Some(&link.border),
            _ => None,
        });
        borders.collect()
    }

    /// The entries that make a leaf a part of another one's network.
    pub(crate) fn describe(&self, leaf: BrokerId) -> impl Iterator<Item = Place> {
        let links = self.leaf_links.get(&leaf).into_iter().flatten().cloned();
        links.chain([(leaf, Key::Capabilities), (leaf, Key::Role)])
    }
}

/// Whether demand for a queue may make other brokers fill it. ActiveMQ announces no virtual queues.
fn may_be_virtual(entries: &Entries, queue: &Key) -> bool {
    entries.holders(&Key::VirtualQueue(queue.name().clone())).next().is_some()
        || entries.holders(queue).any(|(broker, _)| broker.is_foreign())
}

/// The entries for a leaf that watches a queue. Leaves that only produce do not see each other.
pub(crate) fn of_queue(entries: &Entries, queue: &Name, consumes: bool) -> Vec<(Place, Value)> {
    let watch = Key::Watch(queue.clone());
    let counts = |broker, key: &Key| match key {
        Key::Owner(_) if !consumes => {
            !Role::is_leaf(entries, broker) || entries.watch(broker, queue).is_some_and(|it| it.consumes)
        }
        _ => true,
    };
    let keys = [Key::Queue(queue.clone()), Key::Owner(queue.clone())]
        .into_iter()
        .chain(consumes.then(|| watch.clone()));
    let mut found = Vec::new();
    for key in keys {
        let holders = entries.holders(&key).filter(|(broker, _)| counts(*broker, &key));
        found.extend(holders.map(|(broker, value)| ((broker, key.clone()), value.clone())));
    }
    found
}
