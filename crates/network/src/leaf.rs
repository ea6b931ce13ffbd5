//! A leaf's side of its links: it holds the view of each hub, and fills its table from them.

use crate::entries::{Entries, WITHDRAWN_KEPT};
use crate::entry::{Key, Name, Reach, Value, size};
use crate::ownership::KeySet;
use crate::role::Watch;
use crate::say::{Holds, Origin, Version, View};
use crate::table::{Fault, MAX_BROKERS, MAX_TABLE};
use postroad_model::id::BrokerId;
use postroad_model::name::MAX_BROKER_NAME_BYTES;
use std::collections::{BTreeMap, BTreeSet};

/// Entries that a request lists at most, so that it fits into one message. The hub sends a larger view whole.
const MAX_HELD: usize = 50_000;
/// Milliseconds for which a hub's entries of a broker are not used, if those of another hub were newer.
const CATCH_UP_MS: u64 = 1_000;

/// The view of one hub.
#[derive(Debug, Default)]
struct Source {
    /// The time at which the last link to the hub went down.
    down_since: Option<u64>,
    /// The number of the latest request.
    request: u64,
    must_ask: bool,
    /// Whether the hub has answered that request.
    is_answered: bool,
    /// Whether it has answered any since it connected.
    is_current: bool,
    /// Whether the latest request has listed no entries, so that its answer replaces all.
    starts_anew: bool,
    entries: BTreeMap<u64, (BrokerId, Key, Value)>,
    origins: BTreeMap<BrokerId, Origin>,
    /// The messages of an update that is not complete yet, and their size.
    pieces: (Vec<View>, usize),
    /// The version of this broker's entries for which the view was selected.
    seen: Version,
    is_whole: bool,
    leaves: u32,
    closings: Option<u64>,
}

impl Source {
    const fn is_up(&self) -> bool {
        self.down_since.is_none()
    }

    /// Applies a complete update. Returns false, and changes nothing, if the result would differ from the hub's.
    fn apply(&mut self, pieces: Vec<View>, sum: u64) -> Result<bool, Fault> {
        let mut entries = if self.starts_anew { BTreeMap::new() } else { self.entries.clone() };
        let mut origins = self.origins.clone();
        for View { removed, parts, .. } in pieces {
            removed.iter().for_each(|digest| drop(entries.remove(digest)));
            for part in parts {
                let new = part.entries.into_iter();
                entries.extend(
                    new.filter_map(|(digest, key, value)| Some((digest, (part.broker, key, value?)))),
                );
                origins.insert(part.broker, part.origin);
            }
        }
        let brokers: BTreeSet<BrokerId> = entries.values().map(|(broker, ..)| *broker).collect();
        if brokers.len() >= MAX_BROKERS {
            return Err(Fault::TooManyBrokers);
        }
        if entries.values().map(|(_, key, value)| size(key, Some(value))).sum::<usize>() > 2 * MAX_TABLE {
            return Err(Fault::TableFull);
        }
        if entries.keys().fold(0, |sum: u64, digest| sum.wrapping_add(*digest)) != sum {
            return Ok(false);
        }
        origins.retain(|broker, _| brokers.contains(broker));
        (self.entries, self.origins, self.starts_anew) = (entries, origins, false);
        Ok(true)
    }
}

#[derive(Debug)]
struct AddedKeys {
    queue: Name,
    keys: KeySet,
    number: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Leaf {
    sources: BTreeMap<BrokerId, Source>,
    requests: u64,
    /// The watches that a hub has yet to confirm, with the number of their entries.
    unconfirmed: BTreeMap<Name, u64>,
    /// The keys that were added to watches, likewise. Only their own messages wait for them.
    added_keys: Vec<AddedKeys>,
    /// The version of each broker in the table.
    applied: BTreeMap<BrokerId, Version>,
    /// Brokers of which the best view is older than that, and since when.
    behind: BTreeMap<BrokerId, u64>,
}

impl Leaf {
    pub(crate) fn attach(&mut self, hub: BrokerId) {
        let source = self.sources.entry(hub).or_default();
        (source.down_since, source.must_ask) = (None, true);
    }

    pub(crate) fn detach(&mut self, hub: BrokerId, table: &mut Entries, own: BrokerId, now: u64) {
        if let Some(source) = self.sources.get_mut(&hub) {
            (source.down_since, source.is_current, source.must_ask) = (Some(now), false, false);
            source.pieces = Default::default();
        }
        // Without a hub they wait no longer.
        table.changed.extend(self.unconfirmed.keys().cloned().map(Key::Watch));
        self.merge(table, own, now);
    }

    fn connected(&self) -> impl Iterator<Item = &Source> {
        self.sources.values().filter(|source| source.is_up())
    }

    /// Whether a hub is connected, and each connected one has sent its view.
    pub(crate) fn is_settled(&self) -> bool {
        self.connected().next().is_some() && self.connected().all(|source| source.is_current)
    }

    /// Whether a hub has sent its view since it connected.
    pub(crate) fn has_heard(&self, hub: BrokerId) -> bool {
        self.sources.get(&hub).is_some_and(|source| source.is_current)
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.is_settled() && self.connected().all(|source| source.is_whole)
    }

    pub(crate) fn leads_on(&self, hub: BrokerId) -> bool {
        self.sources.get(&hub).filter(|source| source.is_current).is_some_and(|source| {
            source.leaves > 1
                || source.origins.iter().any(|(broker, origin)| *broker != hub && !origin.is_lost)
        })
    }

    pub(crate) fn leaves_of(&self, hub: BrokerId) -> u32 {
        self.sources.get(&hub).map_or(0, |source| source.leaves)
    }

    pub(crate) fn closings_of_hubs(&self) -> impl Iterator<Item = (BrokerId, Option<u64>)> {
        self.sources
            .iter()
            .filter(|(_, source)| source.is_current)
            .map(|(hub, source)| (*hub, source.closings))
    }

    /// A watch was published with this number, or withdrawn.
    pub(crate) fn note_watch(
        &mut self,
        queue: &Name,
        before: Option<Watch>,
        now: Option<&Watch>,
        number: u64,
    ) {
        match (before, now) {
            (_, None) => {
                self.unconfirmed.remove(queue);
                self.added_keys.retain(|added| added.queue != *queue);
            }
            (Some(before), Some(now)) if now.is_within(&before) => {
                let keys = now.key_set() - before.key_set();
                if !keys.is_empty() {
                    self.added_keys.push(AddedKeys { queue: queue.clone(), keys, number });
                }
            }
            _ => drop(self.unconfirmed.insert(queue.clone(), number)),
        }
    }

    /// The watched keys of a queue whose owners a connected hub has yet to send.
    pub(crate) fn awaited_keys(&self, queue: &str) -> KeySet {
        KeySet::union(self.added_keys.iter().filter(|added| *added.queue == *queue).map(|added| added.keys))
    }

    pub(crate) fn awaits(&self, queue: &str) -> bool {
        self.unconfirmed.contains_key(queue) && self.connected().next().is_some()
    }

    /// Whether the view of a hub was selected for a watch.
    pub(crate) fn has_answered(&self, hub: BrokerId, watch: &str, incarnation: u64) -> bool {
        let number = self.unconfirmed.get(watch).copied().unwrap_or(0);
        self.sources.get(&hub).is_some_and(|it| it.is_current && it.seen >= Version { incarnation, number })
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = BrokerId> {
        self.sources.iter().filter(|(_, source)| source.must_ask).map(|(hub, _)| *hub)
    }

    /// The request for a hub, if one is due. `version` is that of this broker's entries.
    pub(crate) fn say(&mut self, hub: BrokerId, version: Version) -> Option<Holds> {
        let source = self.sources.get_mut(&hub).filter(|source| source.must_ask)?;
        self.requests += 1;
        (source.request, source.must_ask, source.is_answered) = (self.requests, false, false);
        source.pieces = Default::default();
        source.starts_anew = source.entries.len() > MAX_HELD;
        let digests = if source.starts_anew { Vec::new() } else { source.entries.keys().copied().collect() };
        Some(Holds { request: source.request, version, digests })
    }

    pub(crate) fn hear(
        &mut self,
        hub: BrokerId,
        view: View,
        table: &mut Entries,
        own: BrokerId,
        now: u64,
    ) -> Result<(), Fault> {
        let Some(source) = self.sources.get_mut(&hub).filter(|source| source.is_up()) else { return Ok(()) };
        if view.request != source.request || view.request == 0 {
            // Without a number, the hub says that it has no request.
            source.must_ask |= view.request == 0;
            return Ok(());
        }
        if !is_sound(&view, own) {
            return Err(Fault::Malformed);
        }
        let entries = view.parts.iter().flat_map(|part| &part.entries);
        source.pieces.1 += entries.map(|(_, key, value)| size(key, value.as_ref())).sum::<usize>();
        source.pieces.1 += 64 + 8 * view.removed.len() + (64 + MAX_BROKER_NAME_BYTES) * view.parts.len();
        if source.pieces.1 > 4 * MAX_TABLE {
            return Err(Fault::TableFull);
        }
        let View { sum, seen, is_whole, leaves, closings, .. } = view;
        source.pieces.0.push(view);
        let Some(sum) = sum else { return Ok(()) };
        let (pieces, _) = std::mem::take(&mut source.pieces);
        let is_first = !source.is_answered;
        let has_changes = pieces.iter().any(|it| !it.parts.is_empty() || !it.removed.is_empty());
        if !source.apply(pieces, sum)? {
            // A message was lost with one of several links. An answer that does not fit its request is the hub's fault.
            source.must_ask = true;
            return if is_first && source.entries.is_empty() { Err(Fault::Malformed) } else { Ok(()) };
        }
        (source.is_answered, source.is_current) = (true, true);
        (source.seen, source.is_whole, source.leaves, source.closings) = (seen, is_whole, leaves, closings);
        if has_changes || is_first {
            self.merge(table, own, now);
        }
        self.confirm(table, own);
        Ok(())
    }

    /// Asks again where an answer is missing, because the request may have been lost with one of several links.
    pub(crate) fn ask_again(&mut self) {
        for source in self.sources.values_mut().filter(|source| source.is_up()) {
            source.must_ask |= !source.is_answered && source.pieces.0.is_empty();
        }
    }

    pub(crate) fn tick(&mut self, table: &mut Entries, own: BrokerId, now: u64) {
        let mut is_due = !self.behind.is_empty();
        for source in
            self.sources.values_mut().filter(|it| it.down_since.is_some_and(|at| at + WITHDRAWN_KEPT <= now))
        {
            is_due |= !std::mem::take(&mut source.entries).is_empty();
            source.origins.clear();
        }
        if is_due {
            self.merge(table, own, now);
        }
    }

    /// Fills the table. All entries of a broker come from one view: its own, or else the newest one.
    fn merge(&mut self, table: &mut Entries, own: BrokerId, now: u64) {
        let mut best = BTreeMap::new();
        for (&hub, source) in &self.sources {
            for (&broker, origin) in &source.origins {
                let rank = (
                    source.is_current,
                    source.is_current && broker == hub,
                    !origin.is_lost,
                    origin.version,
                    hub,
                );
                best.entry(broker).and_modify(|known| *known = rank.max(*known)).or_insert(rank);
            }
        }
        let mut chosen = BTreeMap::<BrokerId, BTreeMap<&Key, &Value>>::new();
        for (hub, source) in &self.sources {
            for (broker, key, value) in source.entries.values() {
                if best.get(broker).is_some_and(|rank| rank.4 == *hub) {
                    chosen.entry(*broker).or_default().insert(key, value);
                }
            }
        }
        // Each hub withholds sessions and subscriptions by the filters of its own link.
        let current = self.sources.values().filter(|it| it.is_current).flat_map(|it| it.entries.values());
        for (broker, key, value) in current.filter(|(_, key, _)| key.is_confidential()) {
            let known = chosen.entry(*broker).or_default().entry(key).or_insert(value);
            if known.is_redacted() {
                *known = value;
            }
        }
        let behind = std::mem::take(&mut self.behind);
        for (broker, entries) in &chosen {
            let (_, is_its_own, _, version, hub) = best[broker];
            let is_older = !is_its_own && self.applied.get(broker).is_some_and(|applied| version < *applied);
            let since = behind.get(broker).copied().unwrap_or(now);
            if is_older && now < since + CATCH_UP_MS && !table.has_exactly(*broker, entries) {
                self.behind.insert(*broker, since);
            } else {
                table.mirror(*broker, &self.sources[&hub].origins[broker].name, entries, now);
                self.applied.insert(*broker, version);
            }
        }
        for (broker, _) in self.applied.extract_if(.., |broker, _| !chosen.contains_key(broker)) {
            table.remove(broker);
        }
        self.confirm(table, own);
    }

    /// Ends the wait of the watches that every connected hub has seen.
    fn confirm(&mut self, table: &mut Entries, own: BrokerId) {
        let incarnation = table.version(own).incarnation;
        let seen_by = |it: &Source| {
            if it.is_current && it.seen.incarnation == incarnation { it.seen.number } else { 0 }
        };
        let seen = self.connected().map(seen_by).min().filter(|_| self.behind.is_empty()).unwrap_or(0);
        let confirmed = self.unconfirmed.extract_if(.., |_, number| *number <= seen);
        table.changed.extend(confirmed.map(|(queue, _)| Key::Watch(queue)));
        let confirmed = self.added_keys.extract_if(.., |added| added.number <= seen);
        table.changed.extend(confirmed.map(|added| Key::Owner(added.queue)));
    }
}

/// Whether each value fits its key, and nothing is about this broker.
fn is_sound(view: &View, own: BrokerId) -> bool {
    view.parts.iter().all(|part| {
        let fits = |(_, key, value): &(u64, Key, Option<Value>)| {
            key.reach() == Reach::Wide
                && value
                    .as_ref()
                    .is_some_and(|it| matches!(it, Value::Link(_)) == matches!(key, Key::Link(_)))
        };
        part.broker != own && part.origin.name.len() <= MAX_BROKER_NAME_BYTES && part.entries.iter().all(fits)
    })
}
