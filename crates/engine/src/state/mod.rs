//! The state of a broker. Only records change its durable part (`apply`), so a replay of the journal rebuilds it.

pub(crate) mod apply;
pub(crate) mod apply_events;
pub(crate) mod clock;
pub(crate) mod draft;
mod facts;
pub(crate) mod generation;
pub(crate) mod indexes;
pub(crate) mod inherit;
pub(crate) mod lifecycle;
pub(crate) mod members;
pub(crate) mod references;
pub(crate) mod runtime;
pub(crate) mod selectors;
pub(crate) mod snapshot;

use crate::access::Access;
use crate::admin::StoreCounters;
use crate::channel::fanout::Fanout;
use crate::channel::named_object::Object;
use crate::channel::reader_table::ReaderTable;
use crate::client::bridge_positions::BridgePositions;
use crate::client::send_numbers::SendNumbers;
use crate::collections::table::Table;
use crate::definition::Defined;
use crate::federation::Federation;
use crate::join::Join;
use crate::message::bodies::Bodies;
use crate::scheduler::Now;
use crate::scheduler::budget::TurnBudget;
use crate::session::Sessions;
use crate::state::indexes::{JoinIndex, ObjectIndex, StoreIndex};
use crate::state::runtime::Runtime;
use crate::store::Store;
use crate::store::job::Job;
use crate::store::stores::{Peek, Stores};
use crate::topic::Topics;
use crate::transaction::prepared::Prepared;
use postroad_model::definition::Noun;
use postroad_model::id::{JobKey, JoinKey, ObjectKey, StoreKey};
use postroad_model::pattern::BrokerPatterns;
use postroad_model::settings::BrokerSettings;
use postroad_record::ClockSteps;
use postroad_store::checkpoint::TrackedMap;
use postroad_store::retired_origins::RetiredOrigins;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The number of a link while the broker runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LinkKey(pub(crate) u32);

/// The state of a broker, without its clients.
#[derive(Debug, Default)]
pub(crate) struct State {
    // Durable state, and the indexes over it. A replay of the journal rebuilds these.
    pub(crate) broker_id: [u8; 16],
    /// The takeovers that the data has been through.
    pub(crate) generations: generation::Generations,
    /// Records up to this level may be written.
    pub(crate) level: u8,
    /// The journal has the record `UpgradedFrom0_2`.
    pub(crate) is_upgraded_from_0_2: bool,
    pub(crate) facts: facts::Facts,
    /// The steps of the system clock that messages may have seen.
    pub(crate) clock_steps: Arc<ClockSteps>,
    pub(crate) stores: Stores,
    pub(crate) queues: BTreeMap<Arc<str>, StoreKey>,
    pub(crate) channels: BTreeMap<Arc<str>, StoreKey>,
    pub(crate) store_index: StoreIndex,
    pub(crate) bodies: Bodies,
    pub(crate) objects: TrackedMap<ObjectKey, Box<Object>>,
    pub(crate) object_index: ObjectIndex,
    pub(crate) readers: ReaderTable,
    pub(crate) joins: Table<JoinKey, Join>,
    pub(crate) join_index: JoinIndex,
    pub(crate) jobs: BTreeMap<JobKey, Job>,
    pub(crate) next_job: u64,
    /// Aliases, remote queues, broker aliases and links.
    pub(crate) definitions: BTreeMap<(Noun, String), Defined>,
    /// How many of them are names for queues and brokers.
    pub(crate) other_names: usize,
    /// The index of the policies, and the progress of their latest change.
    pub(crate) inheritance: inherit::InheritanceState,
    /// Users, and what they may do.
    pub(crate) access: Access,
    /// Which readers want which topics.
    pub(crate) fanout: Fanout,
    /// Topic objects and retained publications.
    pub(crate) topics: Topics,
    /// Sessions of clients that speak MQTT.
    pub(crate) sessions: Sessions,
    /// The latest messages of producers that send again after a lost connection.
    pub(crate) send_numbers: SendNumbers,
    /// Where the rules of bridges resume at their servers.
    pub(crate) bridge_positions: BridgePositions,
    /// XA transactions that wait for their managers.
    pub(crate) prepared: Prepared,
    /// The origins that unused queues had taken before they were deleted.
    pub(crate) retired_origins: RetiredOrigins,
    /// Links to other brokers, and all that crosses them.
    pub(crate) federation: Federation,

    // State that no record holds: the inputs of this start and of this turn.
    pub(crate) settings: BrokerSettings,
    pub(crate) now: Now,
    /// The cost of the current turn so far.
    pub(crate) turn: TurnBudget,
    pub(crate) runtime: Runtime,
}

impl State {
    /// Call it after a change of the settings.
    pub(crate) fn parse_patterns(&mut self) {
        self.runtime.patterns = BrokerPatterns::new(&self.settings);
    }

    /// The state of a broker that has nothing yet.
    pub(crate) fn new(settings: BrokerSettings) -> Self {
        let runtime = Runtime {
            patterns: BrokerPatterns::new(&settings),
            broker_name: settings.name.as_str().into(),
            ..Runtime::default()
        };
        Self { settings, runtime, ..Self::default() }
    }

    pub(crate) fn store(&self, key: StoreKey) -> Option<&Store> {
        self.stores.get(key)
    }

    pub(crate) fn store_mut(&mut self, key: StoreKey) -> Option<&mut Store> {
        self.stores.get_mut(key)
    }

    pub(crate) fn count(&mut self, key: StoreKey, change: impl FnOnce(&mut StoreCounters)) {
        if let Some(store) = self.store_mut(key) {
            change(&mut store.counters);
        }
    }

    /// Every store, in the order of creation. Those that rest are copies.
    pub(crate) fn all_stores(&self) -> impl Iterator<Item = Peek<'_>> {
        self.stores.iter()
    }
}
