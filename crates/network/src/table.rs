//! The replicated table: each broker numbers its own changes, and the others copy them.
//!
//! The table keeps no queue of messages for a neighbour. It keeps one version for each broker: the neighbour needs what is
//! newer. So a slow neighbour gets many changes in one message, and costs no more memory than a fast one.

use crate::entries::{Broker, Entries};
use crate::entry::{Key, Reach, Value, size};
use crate::say::{Changes, Say, Version};
use postroad_model::hash::mix;
use postroad_model::id::BrokerId;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of brokers in a network.
pub const MAX_BROKERS: usize = 4_096;

/// Maximum encoded size of all entries, in bytes. In memory they take about four times as much.
pub const MAX_TABLE: usize = 64 * 1024 * 1024;

/// Bytes that each neighbour may still add to a full table. So the one that has filled it loses its link, and others keep theirs.
const RESERVE: usize = 1024 * 1024;

/// A broker that adds more to a full table is no longer told of. Else this one would use up its own reserve at its neighbours.
const PASSED_ON: usize = RESERVE / 4;

/// Size of one message with entries, in bytes. A single large entry may exceed it.
pub(crate) const PIECE: usize = 32 * 1024;

/// How long to wait for an answer before the next neighbour is asked, in milliseconds.
const ASK_AGAIN: u64 = 200;

/// Why a message of a neighbour was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The message contradicts itself.
    #[error("routing entries are out of order or of the wrong type")]
    Malformed,
    /// The neighbour takes this broker for a leaf or a hub, which it is not.
    #[error("the brokers disagree about their leaf and hub roles")]
    WrongRole,
    /// The network has too many brokers.
    #[error("more than {MAX_BROKERS} brokers")]
    TooManyBrokers,
    /// The table is full.
    #[error("the entries of all brokers exceed {MAX_TABLE} bytes")]
    TableFull,
}

/// Entries of one broker that a neighbour still has to be sent.
#[derive(Clone, Copy, Debug)]
struct Owed {
    /// The neighbour has everything up to this version.
    after: u64,
    /// Withdrawals up to this version don't matter to it, because it gets the whole state.
    excused: u64,
}

/// The list of all versions that a neighbour gets when the tables differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum AllVersions {
    /// It has not been sent on this connection.
    #[default]
    Unsent,
    Due,
    Sent,
}

#[derive(Debug, Default)]
struct Neighbour {
    owed: BTreeMap<BrokerId, Owed>,
    /// Versions that the neighbour has and this table lacked. They are not sent back to it.
    ahead: BTreeMap<BrokerId, Version>,
    /// Other neighbours whose entries this one has sent. They were passed over, because only a neighbour itself is believed.
    passed_over: BTreeSet<BrokerId>,
    /// Brokers whose version the neighbour must be told. With an older version this asks, with a newer one it offers.
    versions_of: BTreeSet<BrokerId>,
    all_versions: AllVersions,
    sum: bool,
    cadence: Cadence,
    /// It gets a view instead of the wide table, and sends only its own entries.
    is_leaf: bool,
    /// The version that its own entries had when it first spoke on this connection.
    own_version: Option<Version>,
}

/// Decides in which of the periodic rounds a neighbour gets the checksum.
#[derive(Debug, Default)]
struct Cadence {
    /// The rounds from one checksum to the next while nothing changes.
    idle_rounds: u64,
    /// The rounds since the last periodic checksum.
    rounds: u64,
    /// That checksum, unless the neighbour has sent versions or entries since.
    sent: Option<u64>,
}

impl Cadence {
    /// Counts a round in which the table has this checksum, and returns whether to send it.
    fn is_due(&mut self, sum: u64) -> bool {
        self.rounds += 1;
        if self.sent == Some(sum) && self.rounds < self.idle_rounds {
            return false;
        }
        self.rounds = 0;
        self.sent = Some(sum);
        true
    }
}

impl Neighbour {
    fn owe(&mut self, broker: BrokerId, after: u64) {
        let owed = self.owed.entry(broker).or_insert(Owed { after, excused: 0 });
        if after < owed.after {
            *owed = Owed { after, excused: 0 };
        }
    }

    fn is_waiting(&self) -> bool {
        self.sum
            || self.all_versions == AllVersions::Due
            || !self.versions_of.is_empty()
            || !self.owed.is_empty()
    }
}

#[derive(Debug)]
pub(crate) struct Table {
    reach: Reach,
    own: BrokerId,
    /// This broker is a leaf: it sends its own entries, and takes those of others from views.
    pub(crate) is_leaf: bool,
    pub(crate) entries: Entries,
    neighbours: BTreeMap<BrokerId, Neighbour>,
    /// A newer incarnation of this broker that a neighbour has heard of.
    echo: Option<u64>,
    /// How much of its reserve each neighbour has used since the table is full. A new connection gets no new one.
    reserves: BTreeMap<BrokerId, usize>,
    /// Bytes by which each broker's entries have grown since the table is full.
    excess: BTreeMap<BrokerId, usize>,
}

impl Table {
    pub(crate) fn new(reach: Reach, own: BrokerId, name: &str, incarnation: u64) -> Self {
        let mut entries = Entries::default();
        entries.introduce(own, name);
        entries.begin_anew(own, incarnation, 0);
        Self {
            reach,
            own,
            is_leaf: false,
            entries,
            neighbours: BTreeMap::new(),
            echo: None,
            reserves: BTreeMap::new(),
            excess: BTreeMap::new(),
        }
    }

    /// A neighbour is connected. Its first message is the checksum.
    pub(crate) fn attach(&mut self, id: BrokerId, is_leaf: bool) {
        let sum = !is_leaf || self.reach == Reach::Near;
        self.neighbours.insert(id, Neighbour { sum, is_leaf, ..Neighbour::default() });
        // What another neighbour answers about it counts no more, so it must be asked itself.
        if let Some(broker) = self.entries.broker_mut(id) {
            broker.asked = None;
        }
    }

    /// A neighbour is gone. Those that have entries which were expected from it are compared with again.
    pub(crate) fn detach(&mut self, id: BrokerId) {
        self.neighbours.remove(&id);
        self.entries.forget_questions(|whom, _| whom == id);
        self.compare_with_those_ahead();
        for neighbour in self.neighbours.values_mut() {
            neighbour.sum |= neighbour.passed_over.remove(&id);
        }
    }

    /// Sends the checksum to the neighbours that have offered entries which this table still lacks.
    fn compare_with_those_ahead(&mut self) {
        for neighbour in self.neighbours.values_mut().filter(|it| !it.is_leaf || self.reach == Reach::Near) {
            neighbour.sum |= neighbour.ahead.iter().any(|(id, theirs)| self.entries.version(*id) < *theirs);
        }
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = BrokerId> {
        self.neighbours.iter().filter(|(_, neighbour)| neighbour.is_waiting()).map(|(&id, _)| id)
    }

    /// Whether this table has what a neighbour had to say of itself when it connected.
    pub(crate) fn has_heard(&self, id: BrokerId) -> bool {
        let said = self.neighbours.get(&id).and_then(|neighbour| neighbour.own_version);
        said.is_some_and(|said| self.entries.version(id) >= said)
    }

    /// Whether it also has the entries of other brokers that this neighbour has offered.
    pub(crate) fn has_caught_up(&self, id: BrokerId) -> bool {
        let mut offered = self.neighbours.get(&id).into_iter().flat_map(|neighbour| &neighbour.ahead);
        self.has_heard(id) && offered.all(|(broker, version)| self.entries.version(*broker) >= *version)
    }

    fn note_own_version(&mut self, of: BrokerId, version: Version) {
        if let Some(neighbour) = self.neighbours.get_mut(&of) {
            neighbour.own_version.get_or_insert(version);
        }
    }

    /// A neighbour has found the tables different. If they changed during the comparison, this broker may have found them equal. The
    /// neighbour still needs the versions once, to know when it has caught up.
    fn answer_versions(&mut self, to: BrokerId) {
        let neighbour = self.neighbours.get_mut(&to);
        if let Some(neighbour) = neighbour.filter(|it| it.all_versions == AllVersions::Unsent) {
            neighbour.all_versions = AllVersions::Due;
        }
    }

    pub(crate) fn set_idle_rounds(&mut self, id: BrokerId, rounds: u64) {
        self.neighbours.entry(id).and_modify(|neighbour| neighbour.cadence.idle_rounds = rounds);
    }

    /// Sends the checksum to every neighbour for which a periodic comparison is due.
    pub(crate) fn compare_all(&mut self) {
        let compared = self.neighbours.iter().filter(|(_, it)| !it.is_leaf || self.reach == Reach::Near);
        let sums: Vec<_> = compared.map(|(&id, _)| (id, self.sum(id))).collect();
        for (id, sum) in sums {
            self.neighbours.entry(id).and_modify(|neighbour| neighbour.sum |= neighbour.cadence.is_due(sum));
        }
    }

    /// Publishes a change of this broker's own entries.
    pub(crate) fn set(&mut self, key: Key, value: Option<Value>, now: u64) {
        if self.entries.get(self.own, &key) == value.as_ref() {
            return;
        }
        // Invariant: `new` adds the own broker, and `tidy` never removes it.
        let own = self.entries.broker_mut(self.own).expect("this broker knows itself");
        let before = own.version.number;
        own.version.number += 1;
        own.newest = own.version.number;
        self.entries.put(self.own, before + 1, key, value, now);
        self.tell_others(self.own, before, None);
    }

    fn tell_others(&mut self, broker: BrokerId, after: u64, but: Option<BrokerId>) {
        if self.reach == Reach::Near && broker != self.own {
            return;
        }
        let mine = self.entries.version(broker);
        for (&id, neighbour) in
            self.neighbours.iter_mut().filter(|(_, it)| !it.is_leaf || self.reach == Reach::Near)
        {
            let knows = neighbour.ahead.get(&broker).is_some_and(|theirs| *theirs >= mine);
            if !knows && Some(id) != but && id != broker {
                neighbour.ahead.remove(&broker);
                neighbour.owe(broker, after);
            }
        }
    }

    /// The next message for a neighbour.
    pub(crate) fn say(&mut self, to: BrokerId) -> Option<Say> {
        let reach = self.reach;
        let neighbour = self.neighbours.get_mut(&to)?;
        if !neighbour.versions_of.is_empty() {
            let known = std::mem::take(&mut neighbour.versions_of);
            let known = known.into_iter().map(|id| (id, self.entries.version(id))).collect();
            return Some(Say::Versions { reach, all: false, known });
        }
        if neighbour.all_versions == AllVersions::Due {
            neighbour.all_versions = AllVersions::Sent;
            return Some(Say::Versions { reach, all: true, known: self.compared(to).collect() });
        }
        while let Some(mut next) = neighbour.owed.first_entry() {
            let floods = self.excess.get(next.key()).is_some_and(|excess| *excess > PASSED_ON);
            let broker = self.entries.broker(*next.key()).filter(|_| !floods);
            let changes = broker.and_then(|broker| piece(*next.key(), broker, next.get_mut()));
            match changes {
                Some(changes) if changes.upto < changes.newest => {
                    return Some(Say::Changes { reach, changes });
                }
                Some(changes) => {
                    next.remove();
                    return Some(Say::Changes { reach, changes });
                }
                None => drop(next.remove()),
            }
        }
        let is_due = std::mem::take(&mut neighbour.sum);
        is_due.then(|| Say::Sum { reach, sum: self.sum(to) })
    }

    /// The versions that two neighbours compare. Brokers without a link are left out: each table forgets them at another
    /// time, and would get them back from its neighbours.
    fn compared(&self, with: BrokerId) -> impl Iterator<Item = (BrokerId, Version)> {
        let is_near = self.reach == Reach::Near;
        let with_leaf = self.neighbours.get(&with).is_some_and(|neighbour| neighbour.is_leaf);
        let mut few = [(is_near || self.is_leaf).then_some(self.own), (is_near || with_leaf).then_some(with)];
        few.sort_unstable();
        let all =
            (few == [None, None]).then(|| self.entries.brokers().filter(|(_, broker)| broker.lost.is_none()));
        let ids = all.into_iter().flatten().map(|(id, _)| id).chain(few.into_iter().flatten());
        ids.map(|id| (id, self.entries.version(id))).filter(|(_, version)| version.number > 0)
    }

    fn sum(&self, with: BrokerId) -> u64 {
        self.compared(with).fold(0, |sum, (id, version)| sum.wrapping_add(digest(id, version)))
    }

    /// Handles a message of a neighbour.
    pub(crate) fn hear(&mut self, from: BrokerId, say: Say, now: u64) -> Result<(), Fault> {
        let from_leaf = self.reach == Reach::Wide && self.neighbours.get(&from).is_some_and(|it| it.is_leaf);
        if !matches!(say, Say::Sum { .. }) {
            // The tables differed, so the next round checks that they agree.
            self.neighbours.entry(from).and_modify(|neighbour| neighbour.cadence.sent = None);
        }
        match say {
            Say::Sum { sum, .. } if from_leaf => {
                if sum != self.sum(from)
                    && let Some(leaf) = self.neighbours.get_mut(&from)
                {
                    leaf.versions_of.insert(from);
                }
            }
            Say::Versions { all: false, known, .. }
                if self.is_leaf && known.iter().all(|(id, _)| *id == self.own) =>
            {
                known.into_iter().for_each(|(id, theirs)| self.compare(from, id, theirs, false, now));
            }
            Say::Changes { changes, .. } if from_leaf && changes.broker == from => {
                self.merge(from, changes, now)?;
            }
            Say::Holds(_) | Say::View(_) => return Err(Fault::WrongRole),
            _ if from_leaf || self.is_leaf => return Err(Fault::WrongRole),
            Say::Sum { sum, .. } => {
                if sum == self.sum(from) {
                    self.note_own_version(from, self.entries.version(from));
                } else if let Some(neighbour) = self.neighbours.get_mut(&from) {
                    neighbour.all_versions = AllVersions::Due;
                }
            }
            Say::Versions { all, known, .. } => {
                let known: BTreeMap<_, _> = known.into_iter().collect();
                known.iter().for_each(|(&id, &theirs)| self.compare(from, id, theirs, all, now));
                if all {
                    self.note_own_version(from, known.get(&from).copied().unwrap_or_default());
                    self.answer_versions(from);
                    let lacking: Vec<_> = self.compared(from).map(|(id, _)| id).collect();
                    for id in lacking.into_iter().filter(|id| !known.contains_key(id)) {
                        self.compare(from, id, Version::default(), all, now);
                    }
                }
            }
            Say::Changes { changes, .. } => self.merge(from, changes, now)?,
        }
        Ok(())
    }

    /// Compares the versions that two neighbours have of a broker. The one with the newer version sends the difference. A
    /// neighbour that has nothing yet is only told the version: it may have several neighbours, and asks one of them.
    fn compare(&mut self, with: BrokerId, id: BrokerId, theirs: Version, all: bool, now: u64) {
        let mine = self.entries.version(id);
        if theirs > mine && id == self.own {
            self.echo = self.echo.max(Some(theirs.incarnation));
        } else if theirs > mine && self.speaks_itself(id, with) {
            // Its own message is on the way, or the next comparison brings it.
            if let Some(neighbour) = self.neighbours.get_mut(&with) {
                neighbour.ahead.insert(id, theirs);
            }
        } else if theirs > mine {
            self.ask(with, id, theirs, now);
        } else if mine > theirs
            && (self.reach == Reach::Wide || id == self.own)
            && let Some(neighbour) = self.neighbours.get_mut(&with)
        {
            // A broker needs no entries of its own, only the incarnation that it must exceed.
            if id == with || (all && theirs.number == 0) {
                neighbour.versions_of.insert(id);
            } else {
                neighbour.owe(id, if theirs.incarnation == mine.incarnation { theirs.number } else { 0 });
            }
        }
    }

    /// Whether a broker is another neighbour than `from`. Only it says what its entries are: nobody else can take its consumers or
    /// links away.
    fn speaks_itself(&self, broker: BrokerId, from: BrokerId) -> bool {
        broker != from && self.neighbours.contains_key(&broker)
    }

    /// Asks for missing entries of a broker, but only one neighbour at a time.
    fn ask(&mut self, whom: BrokerId, about: BrokerId, theirs: Version, now: u64) {
        if self.entries.broker(about).is_none() {
            if self.entries.broker_count() >= MAX_BROKERS {
                return;
            }
            self.entries.introduce(about, "");
        }
        let Some(neighbour) = self.neighbours.get_mut(&whom) else { return };
        neighbour.ahead.insert(about, theirs);
        let Some(broker) = self.entries.broker_mut(about) else { return };
        if broker.asked.is_none_or(|(_, at)| at.saturating_add(ASK_AGAIN) <= now) {
            broker.asked = Some((whom, now));
            neighbour.versions_of.insert(about);
        }
    }

    /// Stores entries of a broker, if they follow on the version that this table has.
    fn merge(&mut self, from: BrokerId, changes: Changes, now: u64) -> Result<(), Fault> {
        if !is_sound(&changes) || (self.reach == Reach::Near && changes.broker != from) {
            return Err(Fault::Malformed);
        }
        let Changes { broker: id, name, incarnation, after, upto, newest, entries } = changes;
        if id == self.own {
            return Ok(());
        }
        if self.speaks_itself(id, from) {
            self.neighbours.entry(from).and_modify(|neighbour| _ = neighbour.passed_over.insert(id));
            return Ok(());
        }
        let known = self.entries.version(id);
        if entries.iter().any(|(_, key, _)| key.is_confidential()) {
            // A neighbour that has this version may have it without these entries.
            for neighbour in self.neighbours.values_mut() {
                neighbour.ahead.remove(&id);
            }
            if incarnation == known.incarnation {
                self.complete(from, id, &entries, now);
            }
        }
        if (Version { incarnation, number: newest }) <= known {
            return Ok(());
        }
        if self.entries.broker(id).is_none() && self.entries.broker_count() >= MAX_BROKERS {
            return Err(Fault::TooManyBrokers);
        }
        let added: usize = entries.iter().map(|(_, key, value)| size(key, value.as_ref())).sum();
        let (held, used) = (self.entries.bytes(), self.reserves.get(&from).copied().unwrap_or(0));
        if held + added > (held.max(MAX_TABLE) + RESERVE.saturating_sub(used)).min(2 * MAX_TABLE) {
            return Err(Fault::TableFull);
        }
        self.entries.introduce(id, &name);
        if after == 0 {
            self.entries.begin_anew(id, incarnation, newest);
        } else if incarnation != known.incarnation || after > known.number {
            // Entries in between were lost, or their broker had no link when this table was filled.
            self.ask(from, id, Version { incarnation, number: newest }, now);
            return Ok(());
        }
        let before = self.entries.version(id).number;
        if upto <= before {
            return Ok(());
        }
        for (number, key, value) in entries.into_iter().filter(|(number, ..)| *number > before) {
            self.entries.put(id, number, key, value, now);
        }
        if self.entries.bytes() > MAX_TABLE {
            self.reserves.insert(from, (used + self.entries.bytes()).saturating_sub(held.max(MAX_TABLE)));
            let excess = self.excess.entry(id).or_default();
            *excess = (*excess + self.entries.bytes()).saturating_sub(held.max(MAX_TABLE));
        } else {
            self.reserves.clear();
            self.excess.clear();
        }
        if let Some(broker) = self.entries.broker_mut(id) {
            broker.version.number = upto;
            broker.newest = broker.newest.max(newest);
            broker.asked = None;
        }
        self.entries.drop_old_demand(id);
        self.tell_others(id, before, Some(from));
        Ok(())
    }

    /// Stores and passes on the confidential entries that were withheld from the neighbour whose copy of their version came first.
    fn complete(&mut self, from: BrokerId, id: BrokerId, entries: &[(u64, Key, Option<Value>)], now: u64) {
        for (number, key, value) in entries.iter().filter(|(_, key, _)| key.is_confidential()) {
            if self.entries.bytes() < MAX_TABLE && self.entries.lacks(id, *number, key, value.as_ref()) {
                self.entries.put(id, *number, key.clone(), value.clone(), now);
                self.tell_others(id, number - 1, Some(from));
            }
        }
    }

    /// Removes what is over, and raises the own incarnation above one that neighbours remember.
    pub(crate) fn tidy(&mut self, now: u64, is_there: impl Fn(BrokerId) -> bool) {
        let own = self.own;
        self.entries.tidy(now, |id| id == own || is_there(id));
        self.excess.retain(|id, _| self.entries.broker(*id).is_some());
        // Other neighbours that have the same entries were not asked meanwhile.
        if self.entries.forget_questions(|_, at| at.saturating_add(ASK_AGAIN) <= now) {
            self.compare_with_those_ahead();
        }
        // Once a tick at most. Two brokers that run with the same id would otherwise flood the network with incarnations.
        let Some(heard) = self.echo.take() else { return };
        if let Some(own) = self.entries.broker_mut(self.own).filter(|own| heard >= own.version.incarnation) {
            own.version.incarnation = heard.saturating_add(1);
            self.tell_others(self.own, 0, None);
        }
    }
}

/// The next message with entries of a broker, or `None` if the neighbour has them all.
fn piece(id: BrokerId, broker: &Broker, owed: &mut Owed) -> Option<Changes> {
    let version = broker.version;
    if owed.after < broker.forgotten && owed.excused < broker.forgotten {
        // The neighbour may have an entry whose withdrawal is already forgotten here. It needs the whole state.
        *owed = Owed { after: 0, excused: broker.forgotten };
    }
    if owed.after >= version.number {
        return None;
    }
    let (after, mut upto, mut bytes, mut entries) = (owed.after, version.number, 0, Vec::new());
    for (number, key, value) in broker.since(after) {
        if bytes >= PIECE {
            break;
        }
        bytes += size(key, value);
        upto = number;
        entries.push((number, key.clone(), value.cloned()));
    }
    if bytes < PIECE {
        // Versions after the last entry were replaced by later changes.
        upto = version.number;
    }
    owed.after = upto;
    Some(Changes {
        broker: id,
        name: broker.name.to_string(),
        incarnation: version.incarnation,
        after,
        upto,
        newest: broker.newest.max(version.number),
        entries,
    })
}

/// Whether versions rise within their range, and each value fits its key.
fn is_sound(changes: &Changes) -> bool {
    let Changes { after, upto, newest, entries, .. } = changes;
    let mut last = *after;
    let rise = entries.iter().all(|(number, key, value)| {
        let rises = *number > last;
        last = *number;
        let is_link = matches!(key, Key::Link(_));
        rises && value.as_ref().is_none_or(|value| matches!(value, Value::Link(_)) == is_link)
    });
    rise && last <= *upto
        && after < upto
        && upto <= newest
        && changes.name.len() <= postroad_model::name::MAX_BROKER_NAME_BYTES
}

/// The share of one version in the checksum. Every broker must compute the same.
fn digest(id: BrokerId, version: Version) -> u64 {
    let (high, low) = id.0.split_at(8);
    let word = |bytes: &[u8]| bytes.iter().fold(0, |word, &byte| word << 8 | u64::from(byte));
    [word(high), word(low), version.incarnation, version.number]
        .into_iter()
        .fold(0, |sum, word| mix(sum ^ word))
}
