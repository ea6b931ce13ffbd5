//! The entries of all brokers, indexed by broker and version, and by key.
//!
//! A broker has at most one entry for each key. Entries are stored by version, because neighbours ask for "everything after
//! version N". A second index finds the entries of all brokers for one key.

use crate::capabilities::Capabilities;
use crate::entry::{Key, LinkState, Name, Value, size};
use crate::role::Watch;
use crate::say::Version;
use postroad_model::id::BrokerId;
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

/// How long the withdrawal of an entry is remembered, in milliseconds. Neighbours that reconnect in this time are told.
/// Brokers without a link are forgotten after the same time.
pub(crate) const WITHDRAWN_KEPT: u64 = 60_000;

/// How long the entries from before a broker's restart stay after its new state is complete, in milliseconds. They may be
/// published again at any moment, and a durable subscription that is dropped in between would miss events.
const OLD_KEPT: u64 = 1_000;

/// Withdrawals that are not worth sifting.
const FEW_WITHDRAWALS: usize = 1_024;

/// The version number of entries from before the restart that the broker has not published again.
const OLD: u64 = 0;

/// The entries of one broker.
#[derive(Debug)]
pub(crate) struct Broker {
    pub(crate) name: Name,
    /// This table has all entries up to this version.
    pub(crate) version: Version,
    /// The newest version that a neighbour has mentioned.
    pub(crate) newest: u64,
    /// The highest version of a forgotten withdrawal. A neighbour with an older version needs the whole state.
    pub(crate) forgotten: u64,
    /// The neighbour that was asked for missing entries, and when.
    pub(crate) asked: Option<(BrokerId, u64)>,
    /// Since when no links connect this broker with that one.
    pub(crate) lost: Option<u64>,
    by_version: BTreeMap<u64, (Key, Option<Value>)>,
    old: BTreeMap<Key, Value>,
    /// The links among all of these. The graph needs them all at once.
    links: BTreeMap<Name, Arc<LinkState>>,
    /// The version at which the state after a restart is complete, and since when this table has it.
    complete: (u64, Option<u64>),
}

impl Broker {
    fn take(&mut self, number: u64, key: &Key) -> Option<Value> {
        if number == OLD { self.old.remove(key) } else { self.by_version.remove(&number)?.1 }
    }

    fn get(&self, number: u64, key: &Key) -> Option<&Value> {
        if number == OLD { self.old.get(key) } else { self.by_version.get(&number)?.1.as_ref() }
    }

    /// Entries with a higher version, in that order.
    pub(crate) fn since(&self, after: u64) -> impl Iterator<Item = (u64, &Key, Option<&Value>)> {
        let behind = self.by_version.range(after.saturating_add(1)..);
        behind.map(|(&number, (key, value))| (number, key, value.as_ref()))
    }
}

#[derive(Clone, Copy, Debug)]
struct Holder {
    broker: BrokerId,
    number: u64,
}

#[derive(Debug)]
struct Withdrawal {
    at: u64,
    broker: BrokerId,
    number: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Entries {
    brokers: BTreeMap<BrokerId, Broker>,
    /// For each key the brokers that have an entry, sorted.
    holders: BTreeMap<Key, SmallVec<Holder, 1>>,
    withdrawn: VecDeque<Withdrawal>,
    /// The length of that queue after it was last sifted.
    sifted: usize,
    bytes: usize,
    /// Destinations whose entries changed since the engine last took this set.
    pub(crate) changed: BTreeSet<Key>,
    /// The same for the views of leaves; `None` without any.
    pub(crate) touched: Option<BTreeSet<Key>>,
    /// Rises when a link or a broker appears, changes or disappears.
    pub(crate) topology: u64,
    /// Rises when an entry [`Key::Capabilities`] changes: the ways of subscriptions depend on these.
    pub(crate) keepers: u64,
}

impl Entries {
    pub(crate) fn broker(&self, id: BrokerId) -> Option<&Broker> {
        self.brokers.get(&id)
    }

    pub(crate) fn broker_mut(&mut self, id: BrokerId) -> Option<&mut Broker> {
        self.brokers.get_mut(&id)
    }

    pub(crate) fn brokers(&self) -> impl Iterator<Item = (BrokerId, &Broker)> {
        self.brokers.iter().map(|(&id, broker)| (id, broker))
    }

    /// Clears the questions that will get no answer, by whom and when they were asked. Whether there were any.
    pub(crate) fn forget_questions(&mut self, is_in_vain: impl Fn(BrokerId, u64) -> bool) -> bool {
        let forget = |broker: &mut Broker| broker.asked.take_if(|(whom, at)| is_in_vain(*whom, *at));
        self.brokers.values_mut().filter_map(forget).count() > 0
    }

    /// The version that this table has of a broker; zero for an unknown one.
    pub(crate) fn version(&self, id: BrokerId) -> Version {
        self.brokers.get(&id).map_or(Version::default(), |broker| broker.version)
    }

    /// The approximate encoded size of all entries, in bytes.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn broker_count(&self) -> usize {
        self.brokers.len()
    }

    /// Adds a broker without entries, or updates its name.
    pub(crate) fn introduce(&mut self, id: BrokerId, name: &str) {
        match self.brokers.get_mut(&id) {
            Some(broker) if *broker.name == *name => return,
            Some(broker) => broker.name = name.into(),
            None => {
                let broker = Broker {
                    name: name.into(),
                    version: Version::default(),
                    newest: 0,
                    forgotten: 0,
                    asked: None,
                    lost: None,
                    by_version: BTreeMap::new(),
                    old: BTreeMap::new(),
                    links: BTreeMap::new(),
                    complete: (0, None),
                };
                self.brokers.insert(id, broker);
            }
        }
        self.topology += 1;
    }

    /// Stores an entry, in place of the broker's previous one for that key.
    pub(crate) fn put(&mut self, id: BrokerId, number: u64, key: Key, value: Option<Value>, now: u64) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        // All brokers share one copy of the name.
        let key = self.holders.get_key_value(&key).map_or(key, |(shared, _)| shared.clone());
        let holders = self.holders.entry(key.clone()).or_default();
        let before = match holders.binary_search_by_key(&id, |holder| holder.broker) {
            Ok(at) => {
                let before = broker.take(holders[at].number, &key);
                holders[at].number = number;
                self.bytes -= size(&key, before.as_ref());
                before
            }
            Err(at) => {
                holders.insert(at, Holder { broker: id, number });
                None
            }
        };
        self.bytes += size(&key, value.as_ref());
        match (&key, &value) {
            (Key::Link(name), Some(Value::Link(link))) => {
                drop(broker.links.insert(name.clone(), link.clone()));
            }
            (Key::Link(name), _) => drop(broker.links.remove(name)),
            _ => {}
        }
        if value.is_none() {
            self.withdrawn.push_back(Withdrawal { at: now, broker: id, number });
        }
        let is_new = before != value;
        broker.by_version.insert(number, (key.clone(), value));
        if is_new {
            self.note(key);
        }
        if self.withdrawn.len() > 2 * self.sifted.max(FEW_WITHDRAWALS) {
            self.sift();
        }
    }

    /// Drops the withdrawals that later entries have replaced: one entry may come and go any number of times.
    fn sift(&mut self) {
        let mut seen = BTreeSet::new();
        self.withdrawn.retain(|&Withdrawal { broker, number, .. }| {
            let entry = self.brokers.get(&broker).and_then(|broker| broker.by_version.get(&number));
            matches!(entry, Some((_, None))) && seen.insert((broker, number))
        });
        self.sifted = self.withdrawn.len();
    }

    #[cfg(test)]
    pub(crate) fn withdrawals(&self) -> usize {
        self.withdrawn.len()
    }

    fn note(&mut self, key: Key) {
        if matches!(key, Key::Link(_) | Key::Role) {
            self.topology += 1;
        } else {
            self.keepers += u64::from(key == Key::Capabilities);
            if let Some(touched) = &mut self.touched {
                touched.insert(key.clone());
            }
            self.changed.insert(key);
        }
    }

    /// The entry of one broker.
    pub(crate) fn get(&self, id: BrokerId, key: &Key) -> Option<&Value> {
        let holders = self.holders.get(key)?;
        let at = holders.binary_search_by_key(&id, |holder| holder.broker).ok()?;
        self.brokers.get(&id)?.get(holders[at].number, key)
    }

    pub(crate) fn capabilities(&self, id: BrokerId) -> Option<Capabilities> {
        let Value::Capabilities(capabilities) = self.get(id, &Key::Capabilities)? else { return None };
        Some(**capabilities)
    }

    pub(crate) fn watch(&self, id: BrokerId, queue: &Name) -> Option<&Watch> {
        let Value::Watch(watch) = self.get(id, &Key::Watch(queue.clone()))? else { return None };
        Some(watch)
    }

    pub(crate) fn has_entries(&self, id: BrokerId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| broker.version.number > 0 || !broker.old.is_empty())
    }

    /// See [`Network::is_complete`](crate::Network::is_complete).
    pub(crate) fn is_complete(&self, id: BrokerId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| broker.version.number >= broker.newest.max(1))
    }

    /// The keys of a broker's entries.
    fn keys_of(&self, id: BrokerId) -> impl Iterator<Item = &Key> {
        let entries = self.brokers.get(&id).into_iter().flat_map(|broker| broker.since(0));
        entries.filter_map(|(_, key, value)| value.map(|_| key))
    }

    pub(crate) fn has_exactly(&self, id: BrokerId, entries: &BTreeMap<&Key, &Value>) -> bool {
        self.keys_of(id).count() == entries.len()
            && entries.iter().all(|(key, value)| self.get(id, key) == Some(value))
    }

    /// At a leaf: replaces the entries of another broker. Their version numbers mean nothing outside this table.
    pub(crate) fn mirror(&mut self, id: BrokerId, name: &str, entries: &BTreeMap<&Key, &Value>, now: u64) {
        self.introduce(id, name);
        let gone = self.keys_of(id).filter(|key| !entries.contains_key(key)).map(|key| (key.clone(), None));
        let new = entries.iter().filter(|(key, value)| self.get(id, key) != Some(value));
        let changes: Vec<_> =
            gone.chain(new.map(|(&key, &value)| (key.clone(), Some(value.clone())))).collect();
        for (key, value) in changes {
            let Some(broker) = self.brokers.get_mut(&id) else { return };
            broker.version.number += 1;
            let number = broker.version.number;
            self.put(id, number, key, value, now);
        }
    }

    /// Whether an entry of a version that this table has passed says more than the table holds, because a neighbour withheld it.
    pub(crate) fn lacks(&self, id: BrokerId, number: u64, key: &Key, value: Option<&Value>) -> bool {
        let Some(broker) = self.brokers.get(&id) else { return false };
        if number > broker.version.number
            || broker.by_version.get(&number).is_some_and(|(held, _)| held != key)
        {
            return false;
        }
        let has_content = |value: Option<&Value>| value.is_some_and(|it| !it.is_redacted());
        match self.holders.get(key).into_iter().flatten().find(|holder| holder.broker == id) {
            None => value.is_some() && number > broker.forgotten,
            Some(held) if held.number == number => {
                has_content(value) && !has_content(broker.get(number, key))
            }
            Some(held) => held.number < number,
        }
    }

    /// The entries of all brokers for one key, sorted by broker id.
    pub(crate) fn holders(&self, key: &Key) -> impl Iterator<Item = (BrokerId, &Value)> + use<'_> {
        self.holders.get_key_value(key).into_iter().flat_map(move |(key, holders)| {
            holders.iter().filter_map(move |holder| {
                Some((holder.broker, self.brokers.get(&holder.broker)?.get(holder.number, key)?))
            })
        })
    }

    /// The keys of which a broker has an entry, or had one lately, behind this one.
    pub(crate) fn keys_after(&self, key: Key) -> impl Iterator<Item = &Key> {
        self.holders.range((Bound::Excluded(key), Bound::Unbounded)).map(|(key, _)| key)
    }

    /// All entries, in the order of kinds, names and broker ids.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&Key, BrokerId, &Value)> {
        self.holders.keys().flat_map(|key| self.holders(key).map(move |(broker, value)| (key, broker, value)))
    }

    #[cfg(test)]
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.holders.keys()
    }

    /// All links, sorted by broker id and name.
    pub(crate) fn links(&self) -> impl Iterator<Item = (BrokerId, &Name, &LinkState)> {
        self.brokers
            .iter()
            .flat_map(|(&id, broker)| broker.links.iter().map(move |(name, link)| (id, name, &**link)))
    }

    /// The links of one broker.
    pub(crate) fn links_of(&self, id: BrokerId) -> impl Iterator<Item = &LinkState> {
        self.brokers.get(&id).into_iter().flat_map(|broker| broker.links.values().map(AsRef::as_ref))
    }

    /// Prepares for the whole state of a broker, up to version `newest`. Old entries stay until it is complete.
    pub(crate) fn begin_anew(&mut self, id: BrokerId, incarnation: u64, newest: u64) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        broker.version = Version { incarnation, number: 0 };
        broker.forgotten = 0;
        broker.newest = newest;
        broker.complete = (newest, None);
        let mut withdrawn = Vec::new();
        for (_, (key, value)) in std::mem::take(&mut broker.by_version) {
            let Some(value) = value else {
                withdrawn.push(key);
                continue;
            };
            let holders = self.holders.get_mut(&key).into_iter().flatten();
            holders.filter(|holder| holder.broker == id).for_each(|holder| holder.number = OLD);
            broker.old.insert(key, value);
        }
        withdrawn.iter().for_each(|key| self.leave(key, id, None));
    }

    /// Removes the entries that a broker has not published again.
    fn drop_old(&mut self, id: BrokerId) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        let old = std::mem::take(&mut broker.old);
        for key in old.keys().filter(|key| matches!(key, Key::Link(_))) {
            broker.links.remove(key.name());
        }
        for (key, value) in old {
            self.leave(&key, id, Some(&value));
            self.note(key);
        }
    }

    /// Removes the demand for queues that is missing from a broker's whole state. Its consumers have not survived a restart, and the
    /// hubs of a leaf would disagree about them.
    pub(crate) fn drop_old_demand(&mut self, id: BrokerId) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        if broker.version.number >= broker.complete.0 {
            let old = broker.old.extract_if(.., |key, _| matches!(key, Key::Queue(_)));
            for (key, value) in old.collect::<Vec<_>>() {
                self.leave(&key, id, Some(&value));
                self.note(key);
            }
        }
    }

    /// Removes a broker with all its entries.
    pub(crate) fn remove(&mut self, id: BrokerId) {
        self.begin_anew(id, 0, 0);
        self.drop_old(id);
        self.brokers.remove(&id);
        self.topology += 1;
    }

    /// Removes what is over: old withdrawals, entries that were not published again, and brokers without a link.
    pub(crate) fn tidy(&mut self, now: u64, is_there: impl Fn(BrokerId) -> bool) {
        let is_due = |withdrawal: &mut Withdrawal| withdrawal.at.saturating_add(WITHDRAWN_KEPT) <= now;
        while let Some(Withdrawal { broker: id, number, .. }) = self.withdrawn.pop_front_if(is_due) {
            self.forget(id, number);
        }
        let (mut incomplete, mut gone) = (Vec::new(), Vec::new());
        for (&id, broker) in &mut self.brokers {
            if !broker.old.is_empty() && broker.version.number >= broker.complete.0 {
                let since = *broker.complete.1.get_or_insert(now);
                if since.saturating_add(OLD_KEPT) <= now {
                    incomplete.push(id);
                }
            }
            if is_there(id) {
                broker.lost = None;
            } else if broker.lost.get_or_insert(now).saturating_add(WITHDRAWN_KEPT) <= now {
                gone.push(id);
            }
        }
        incomplete.into_iter().for_each(|id| self.drop_old(id));
        gone.into_iter().for_each(|id| self.remove(id));
    }

    /// Forgets a withdrawal, unless a later entry has replaced it.
    fn forget(&mut self, id: BrokerId, number: u64) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        if !matches!(broker.by_version.get(&number), Some((_, None))) {
            return;
        }
        if let Some((key, _)) = broker.by_version.remove(&number) {
            broker.forgotten = broker.forgotten.max(number);
            self.leave(&key, id, None);
        }
    }

    /// Removes a broker from the index of a key. `value` is the entry that it had.
    fn leave(&mut self, key: &Key, id: BrokerId, value: Option<&Value>) {
        let Some(holders) = self.holders.get_mut(key) else { return };
        holders.retain(|holder| holder.broker != id);
        self.bytes -= size(key, value);
        if holders.is_empty() {
            self.holders.remove(key);
        }
    }
}
