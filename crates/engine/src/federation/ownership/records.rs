//! The stored facts about routes. All of them are [`Record::RouteTaken`], and a prefix of its `to` gives the kind.

use crate::federation::ownership::Ownership;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::BrokerId;
use postroad_network::ownership::KeySet;
use postroad_record::Record;

/// The subject of a stored set of keys. No broker's name has a `$` or an `@`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fact<'a> {
    /// Messages for an owner may be on the route over a neighbour.
    Trail { to: &'a str, owner: BrokerId },
    /// Messages that a neighbour got for an owner may be unconsumed.
    Unconsumed { to: &'a str, owner: BrokerId },
    /// Messages that a neighbour got for their entry broker may not have arrived.
    Returning { to: &'a str, home: &'a str },
    /// Messages that entered at a broker can return there.
    Entry { name: &'a str, id: BrokerId },
    /// Some messages have returned to an entry broker, and later ones may still be here.
    PartlyReturned { home: BrokerId },
    /// This broker was the last owner.
    LastOwned,
}

const UNCONSUMED: &str = "$unconsumed@";
const RETURNING: &str = "$returning@";
const ENTRY: &str = "$entry@";
const PARTLY_RETURNED: &str = "$partly-returned";
const LAST_OWNED: &str = "$owned";
const NO_BROKER: BrokerId = BrokerId([0; 16]);

/// The record of a fact about a queue. Without keys, it removes the fact.
pub(super) fn record(queue: &str, fact: Fact<'_>, keys: KeySet) -> Record {
    let (to, owner) = match fact {
        Fact::Trail { to, owner } => (to.to_owned(), owner),
        Fact::Unconsumed { to, owner } => (format!("{UNCONSUMED}{to}"), owner),
        Fact::Returning { to, home } => (format!("{RETURNING}{to}@{home}"), NO_BROKER),
        Fact::Entry { name, id } => (format!("{ENTRY}{name}"), id),
        Fact::PartlyReturned { home } => (PARTLY_RETURNED.to_owned(), home),
        Fact::LastOwned => (LAST_OWNED.to_owned(), NO_BROKER),
    };
    Record::RouteTaken { queue: queue.to_owned(), to, owner, keys: keys.to_words() }
}

/// Writes such records.
pub(super) fn write(storage: &mut Storage, records: impl IntoIterator<Item = Record>) {
    records.into_iter().for_each(|record| storage.record(record, true));
}

/// The keys of a queue that this broker was the last to own.
pub(super) fn last_owned(state: &State, queue: &str) -> KeySet {
    let words =
        state.federation.ownership.routes_taken.get(&(queue.to_owned(), LAST_OWNED.to_owned(), NO_BROKER));
    words.map(|words| KeySet::from_words(words)).unwrap_or_default()
}

/// Stores those keys, if they have changed. Nothing waits for new ones, because losing them only sends their messages home.
pub(super) fn set_last_owned(storage: &mut Storage, queue: &str, keys: KeySet) {
    let before = last_owned(&storage.state, queue);
    if !(before - keys).is_empty() {
        write(storage, [record(queue, Fact::LastOwned, keys)]);
    } else if before != keys {
        storage.record_unawaited(record(queue, Fact::LastOwned, keys));
    }
}

/// All stored facts, each with its queue and its keys.
pub(super) fn all(state: &State) -> impl Iterator<Item = (&str, Fact<'_>, KeySet)> {
    state.federation.ownership.routes_taken.iter().map(|((queue, to, owner), keys)| {
        let fact = if let Some(to) = to.strip_prefix(UNCONSUMED) {
            Fact::Unconsumed { to, owner: *owner }
        } else if let Some((to, home)) = to.strip_prefix(RETURNING).and_then(|names| names.split_once('@')) {
            Fact::Returning { to, home }
        } else if let Some(name) = to.strip_prefix(ENTRY) {
            Fact::Entry { name, id: *owner }
        } else if to == PARTLY_RETURNED {
            Fact::PartlyReturned { home: *owner }
        } else if to == LAST_OWNED {
            Fact::LastOwned
        } else {
            Fact::Trail { to, owner: *owner }
        };
        (queue.as_str(), fact, KeySet::from_words(keys))
    })
}

impl Ownership {
    /// Applies [`Record::RouteTaken`].
    pub(in crate::federation) fn apply_route_taken(
        &mut self,
        route: (String, String, BrokerId),
        keys: Vec<u64>,
    ) {
        if keys.is_empty() {
            self.routes_taken.remove(&route);
        } else {
            self.routes_taken.insert(route, keys);
        }
    }

    /// Writes these records again, for a checkpoint.
    pub(in crate::federation) fn visit(&self, visit: &mut dyn FnMut(Record)) {
        for ((queue, to, owner), keys) in self.routes_taken.clone() {
            visit(Record::RouteTaken { queue, to, owner, keys });
        }
    }
}
