//! Subscriptions of the network: those below a topic object with `subscriptions = "network"` (docs/adr/0011).
//!
//! Such a subscription is a queue at every broker that has the setting, and a named object of `$topics` that fills it. Only the entry
//! broker of a publication puts it there. From then on it is a message of a shared queue, and goes where the consumers are.
//!
//! - `register`: the definition of a subscription, as brokers store it and tell it;
//! - `attach`: clients make, find and end subscriptions;
//! - `follow`: a broker takes over the definitions of others, and removes the queues that are left over;
//! - `entry`: which broker puts a publication into the queue;
//! - `fill_markers`: how that broker tells the others;
//! - `skipped`: the subscriptions that this broker knows of and does not fill;
//! - `stand_in`: a hub fills a subscription for its leaves while the home is unreachable;
//! - `succession`: a broker becomes the home in place of a retired one;
//! - `published`: the topics that it has published to meanwhile;
//! - `retained`: neighbours exchange their retained publications;
//! - `late`: subscribers get the retained publications that they missed during a cut;
//! - `sessions`: the subscriptions of persistent MQTT sessions;
//! - `watch`: a leaf takes part only in the subscriptions and sessions of its own clients.

pub(crate) mod attach;
pub(crate) mod entry;
pub(crate) mod fill_markers;
pub(crate) mod follow;
pub(crate) mod late;
pub(crate) mod published;
pub(crate) mod register;
pub(crate) mod retained;
pub(crate) mod sessions;
mod skipped;
pub(crate) mod stand_in;
pub(crate) mod succession;
pub(crate) mod watch;

use crate::channel::named_object::Object;
use crate::federation::publication::subscription::register::{Life, Register};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::topic::settings;
use postroad_model::definition::Subscriptions;
use postroad_model::id::{ObjectKey, StoreKey, WallMs};
use postroad_record::Record;
use postroad_store::checkpoint::{Sink, TrackedMap};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The subscriptions of the network that this broker takes part in.
#[derive(Debug, Default)]
pub(crate) struct NetworkSubscriptions {
    /// By their ids. Those that have ended stay for a while.
    registers: TrackedMap<Arc<str>, Register>,
    /// Those that have ended, the oldest first.
    ended: BTreeSet<(WallMs, Arc<str>)>,
    /// The ids of which other brokers say something.
    told: BTreeSet<Arc<str>>,
    /// The ids that are to be reviewed now, and with the next tick.
    due: BTreeSet<Arc<str>>,
    undecided: BTreeSet<Arc<str>>,
    /// Since when no broker seems to need a subscription, in monotonic milliseconds.
    unneeded: BTreeMap<Arc<str>, u64>,
    /// The earliest `kept_until` of a definition.
    next_expiry: Option<WallMs>,
    /// Subscriptions into queues for which another broker takes the publications of outsiders.
    yielded: BTreeSet<Arc<str>>,
    /// Topic objects or subscriptions into queues have changed.
    are_definitions_due: bool,
    pub(crate) retained: retained::Exchange,
    late: late::Late,
    pub(crate) skipped: skipped::Skipped,
    published: published::Published,
    recent_marks: fill_markers::Recent,
    watches: watch::Watches,
    pub(crate) stand_in: stand_in::StandIn,
    /// Subscriptions from before the setting of which the log has told.
    earlier: usize,
    /// The time at which this broker ceased to be a leaf: 0 if it never was one, the greatest value while it is one.
    pub(crate) leaf_until: WallMs,
}

impl NetworkSubscriptions {
    /// Applies [`Record::SubscriptionKnown`].
    pub(crate) fn apply_known(&mut self, id: &str, text: Option<&str>) {
        let id: Arc<str> = id.into();
        if let Some(before) = self.registers.remove(&id) {
            self.ended.remove(&(before.stamp, Arc::clone(&id)));
        }
        match text.map(serde_json::from_str::<Register>) {
            Some(Ok(register)) => {
                self.ended.extend((register.life == Life::Ended).then(|| (register.stamp, Arc::clone(&id))));
                self.registers.insert(id, register);
            }
            Some(Err(error)) => tracing::error!(%id, %error, "failed to parse a network subscription"),
            None => {}
        }
    }

    /// For a checkpoint.
    pub(crate) fn visit(&self, sink: &mut Sink<'_>) {
        sink.each(&self.registers, |id, register, visit| {
            visit(Record::SubscriptionKnown { id: id.to_string(), text: Some(register.text()) });
        });
        if self.leaf_until != 0 {
            sink.few(|visit| visit(Record::LeafUntil { until: self.leaf_until }));
        }
        sink.few(|visit| self.skipped.visit(visit));
        self.retained.visit(sink);
    }

    /// Notes that the entry of this subscription has changed in the network table.
    pub(crate) fn learn(&mut self, id: &Arc<str>) {
        self.due.insert(Arc::clone(id));
    }

    /// Whether this broker takes part in none.
    pub(crate) fn is_empty(&self) -> bool {
        self.registers.is_empty()
    }
}

/// Whether any topic object has the setting.
pub(crate) const fn is_on(state: &State) -> bool {
    state.federation.publications.shared.retained.is_on
}

/// Whether a topic, or the filter that has it before its first wildcard, belongs to the network.
pub(crate) fn is_of_network(state: &State, topic: &str) -> bool {
    state.federation.publications.shared.retained.is_on
        && matches!(
            settings::topic_setting(state, topic, |settings| settings.subscriptions),
            Some((Subscriptions::Network, _))
        )
        && settings::goes_abroad(state, topic)
}

/// The definition behind the named object of a client, if that is a subscription of the network.
pub(crate) fn network_subscription_of<'a>(state: &'a State, object: &Object) -> Option<&'a Register> {
    state.federation.publications.shared.registers.get(register::id_in(&object.settings.topics.as_ref()?.to)?)
}

/// The queue of such an object.
pub(crate) fn network_queue_of(state: &State, object: &Object) -> Option<StoreKey> {
    let to = &object.settings.topics.as_ref()?.to;
    register::id_in(to).and_then(|_| state.queues.get(to.as_str()).copied())
}

/// The object that fills a queue, if that is the queue of a subscription of the network.
pub(crate) fn network_object_of(state: &State, queue: &str) -> Option<ObjectKey> {
    let register = state.federation.publications.shared.registers.get(register::id_in(queue)?)?;
    let key = state.find_durable(&register.owner, &register.name)?;
    state.objects[&key].settings.topics.as_ref().filter(|topics| topics.to == queue).map(|_| key)
}

fn review_soon(storage: &mut Storage, id: &str) {
    if !storage.work.replaying {
        storage.state.federation.publications.shared.due.insert(id.into());
        storage.work.schedule(Task::Talk);
    }
}

/// A queue was made or is deleted, or its consumers have changed.
pub(crate) fn note_queue(storage: &mut Storage, queue: StoreKey) {
    let id = storage.state.store(queue).and_then(|store| register::id_in(&store.name)).map(str::to_owned);
    id.into_iter().for_each(|id| review_soon(storage, &id));
}

/// A topic object or a subscription into a queue has changed, or the broker has started.
pub(crate) fn note_definitions(storage: &mut Storage) {
    let shared = &mut storage.state.federation.publications.shared;
    if !storage.work.replaying && (shared.retained.is_known() || !shared.is_empty()) {
        shared.are_definitions_due = true;
        storage.work.schedule(Task::Talk);
    }
}

impl NetworkSubscriptions {
    pub(super) fn check_invariants(&self) {
        for (_, id) in &self.ended {
            assert!(
                self.registers.contains_key(id),
                "publication: an ended subscription keeps its definition"
            );
        }
        self.retained.check_invariants();
        self.stand_in.check_invariants();
    }

    pub(super) fn weight(&self) -> usize {
        self.registers.len() + self.retained.weight()
    }
}
