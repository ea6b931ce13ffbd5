//! The markers by which an entry broker tells the homes of subscriptions which of them it has filled with a publication.
//!
//! It lists either those that it has filled, or the exceptions from all. They stand in front of the publication's path
//! (docs/internals/link-protocol.md).

use crate::channel::named_object::Object;
use crate::federation::publication::subscription;
use crate::federation::publication::subscription::register::Register;
use crate::federation::publication::subscription::{entry, skipped, stand_in};
use crate::state::State;
use crate::store::Store;
use postroad_model::id::{BrokerId, EventId, StoreUid};
use postroad_model::provenance::{FillMarker, Provenance};
use postroad_record::StoredEvent;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

/// Subscriptions up to which a broker that is no leaf lists all that it has filled.
const FEW: usize = 16;
/// The id in the mark that stands for all subscriptions of clients, apart from the exceptions.
const ALL: &str = "all";
/// The id in the mark that stored publications of release 0.3 have for too many subscriptions. Their homes guess from the table whether it means them.
const MANY: &str = "";
/// The id in the mark by which releases 0.4 to 0.7 say that the list before [`MANY`] is complete.
const UNCUT: &str = "uncut";
/// Bytes that [`Recent`] holds at most, and those of an entry besides its marks.
const MAX_RECENT_BYTES: usize = 8 << 20;
const ENTRY_BYTES: usize = 128;

/// The marks of the latest publications that match many subscriptions. A hub needs the same ones for each of its leaves.
#[derive(Debug, Default)]
pub(super) struct Recent {
    marks: RefCell<BTreeMap<(EventId, StoreUid), Vec<FillMarker>>>,
    bytes: Cell<usize>,
}

impl Recent {
    fn get(&self, key: (EventId, StoreUid)) -> Option<Vec<FillMarker>> {
        self.marks.borrow().get(&key).cloned()
    }

    fn insert(&self, key: (EventId, StoreUid), marks: &[FillMarker]) {
        let (mut all, size) = (self.marks.borrow_mut(), ENTRY_BYTES + size_of_val(marks));
        if self.bytes.get() + size > MAX_RECENT_BYTES {
            all.clear();
            self.bytes.set(0);
        }
        self.bytes.set(self.bytes.get() + size);
        all.insert(key, marks.to_vec());
    }
}

/// The id in the mark that excepts one subscription from [`ALL`].
fn except(id: &str) -> String {
    format!("except {id}")
}

/// The same for those of a home that have no marks of their own.
fn except_home(home: BrokerId) -> String {
    format!("except home {:032x}", u128::from_be_bytes(home.0))
}

/// The id in the mark by which a leaf gives one hub the only copy.
fn delegated_to(hub: BrokerId) -> String {
    format!("delegated {hub}")
}

/// The id in the mark behind those of the subscriptions that a hub fills in place of their homes.
fn filled_at(hub: BrokerId) -> String {
    format!("stand-in {hub}")
}

/// The marks that a hub puts in front of a delegated publication. For a home they say that these subscriptions are filled.
pub(super) fn of_stand_in<'a>(
    name: &str,
    hub: BrokerId,
    ids: impl Iterator<Item = &'a str>,
) -> Vec<FillMarker> {
    ids.map(|id| FillMarker::of_subscription(name, id))
        .chain([FillMarker::of_subscription(name, &filled_at(hub))])
        .collect()
}

/// The marks that a publication has brought.
pub(super) struct Marks<'a> {
    pub(super) name: &'a str,
    pub(super) provenance: &'a Provenance,
}

impl Marks<'_> {
    pub(super) fn has(&self, id: &str) -> bool {
        self.provenance.has_fill_marker(FillMarker::of_subscription(self.name, id))
    }

    pub(super) fn is_delegated_to(&self, hub: BrokerId) -> bool {
        self.has(&delegated_to(hub))
    }

    /// Whether a hub has undertaken to fill a subscription in place of its home.
    pub(super) fn is_left_to(&self, hub: BrokerId, id: &str) -> bool {
        self.provenance.has_fill_markers(
            FillMarker::of_subscription(self.name, id),
            FillMarker::of_subscription(self.name, &filled_at(hub)),
        )
    }

    /// Whether the entry broker has settled a client's subscription of this home. `guess` answers for release 0.3.
    pub(super) fn is_settled(&self, id: &str, home: BrokerId, guess: impl FnOnce() -> bool) -> bool {
        let is_of_all = || self.has(ALL) || (!self.has(UNCUT) && self.has(MANY) && guess());
        self.has(id) || (is_of_all() && !self.has(&except(id)) && !self.has(&except_home(home)))
    }
}

/// A publication at its entry broker, with the subscriptions of clients that match its topic.
struct Publication<'a> {
    state: &'a State,
    store: &'a Store,
    event: &'a StoredEvent,
    subscriptions: Vec<(&'a str, &'a Object, &'a Register)>,
}

impl Publication<'_> {
    /// Whether a subscription began here after the publication, which a join had yet to forward.
    fn precedes(&self, register: &Register) -> bool {
        register.begins.iter().any(|&(store, first)| self.event.id < first && self.store.was_identity(store))
    }

    /// Whether this broker has put it into a subscription's queue, or has decided that it does not belong there.
    fn is_settled(&self, object: &Object, register: &Register) -> bool {
        if register.is_via_home {
            entry::is_own(self.state, object, self.event)
        } else {
            !self.precedes(register)
        }
    }

    /// The ids of the settled subscriptions. Those of which another broker may be the home come last.
    fn settled(&self) -> Vec<String> {
        let mut settled: Vec<_> =
            self.subscriptions.iter().filter(|it| self.is_settled(it.1, it.2)).collect();
        settled.sort_by_key(|(.., it)| it.is_provisional || it.home != BrokerId(self.state.broker_id));
        settled.into_iter().map(|(id, ..)| (*id).to_owned()).collect()
    }

    /// The ids that go with [`ALL`]; `None` if the needs are not known, or outnumber the subscriptions.
    fn exceptions(&self, names: [&str; 2]) -> Option<BTreeSet<String>> {
        let skipped = &self.state.federation.publications.shared.skipped;
        let needing = skipped.needing(names, self.subscriptions.len().max(FEW))?;
        let (unknown, known): (Vec<_>, Vec<_>) =
            needing.into_iter().partition(|(id, _)| **id == *skipped::UNKNOWN);
        let homes: BTreeSet<BrokerId> = unknown.iter().map(|(_, home)| *home).collect();
        let mut excepted: BTreeSet<&str> = known.iter().map(|(id, _)| &**id).collect();
        let is_old = !self.store.is_hidden || self.event.id < skipped.current_from;
        let mut ids: BTreeSet<String> = homes.iter().copied().map(except_home).collect();
        for &(id, object, register) in &self.subscriptions {
            if self.is_settled(object, register) {
                excepted.remove(id);
                ids.extend(homes.contains(&register.home).then(|| id.to_owned()));
            } else if is_old || register.is_via_home {
                excepted.insert(id);
            }
        }
        ids.extend(excepted.into_iter().map(except));
        Some(ids)
    }
}

/// The marks for a publication that leaves its entry broker from `store`.
pub(crate) fn fill_markers(
    state: &State,
    topic: &str,
    store: &Store,
    event: &StoredEvent,
) -> Vec<FillMarker> {
    let (shared, key) = (&state.federation.publications.shared, (event.id, store.uid));
    if (shared.is_empty() && !subscription::is_on(state)) || !entry::enters_here(event) {
        return Vec::new();
    }
    if let Some(marks) = shared.recent_marks.get(key) {
        return marks;
    }
    let mut readers = Vec::new();
    state.fanout.filters.matches(topic, &mut readers);
    let objects = readers.iter().filter_map(|key| state.objects.get(&state.readers[*key].who.object()?));
    let objects = objects.map(AsRef::<Object>::as_ref);
    let of_client = |object| {
        Some((entry::client_id(object)?, object, subscription::network_subscription_of(state, object)?))
    };
    let publication =
        Publication { state, store, event, subscriptions: objects.clone().filter_map(of_client).collect() };
    let fillings = objects.filter_map(|object| entry::filling_id(state, object));
    let fillings = fillings.filter(|id| !publication.precedes(&shared.registers[id.as_str()])).collect();
    let name = state.federation.publications.local.outward(topic);
    let mut ids = ids_for(&publication, [topic, &name], fillings);
    let delegate = stand_in::delegate(state, topic, event.id).filter(|_| store.is_hidden);
    ids.extend(delegate.map(|(hub, _)| delegated_to(hub)));
    let marks: Vec<FillMarker> = ids.iter().map(|id| FillMarker::of_subscription(&name, id)).collect();
    if readers.len() > FEW {
        shared.recent_marks.insert(key, &marks);
    }
    marks
}

/// The ids in these marks. `fillings` are those of the subscriptions into queues, which are always listed.
fn ids_for(
    publication: &Publication<'_>,
    [topic, name]: [&str; 2],
    fillings: BTreeSet<String>,
) -> Vec<String> {
    let (state, count) = (publication.state, publication.subscriptions.len());
    // A former leaf has published to subscriptions that it may still not know.
    let is_router = !state.federation.is_leaf() && state.federation.publications.shared.leaf_until == 0;
    let is_many = is_router && count > 0 && count + fillings.len() > FEW;
    // A stream may have another topic string at a home, where further subscriptions match.
    let keeps_order = is_router && topic == name;
    let may_say_all = (is_many || keeps_order) && subscription::is_of_network(state, topic);
    let exceptions = may_say_all.then(|| publication.exceptions([topic, name])).flatten();
    let all = exceptions.is_some().then(|| ALL.to_owned());
    let settled = if is_many && exceptions.is_some() { Vec::new() } else { publication.settled() };
    all.into_iter().chain(exceptions.into_iter().flatten()).chain(settled).chain(fillings).collect()
}
