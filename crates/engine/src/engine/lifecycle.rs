//! The start and the orderly stop of a broker.

use crate::engine::Engine;
use crate::manage::rules::Rules;
use crate::state::draft::Snapshot;
use crate::state::members::Miscount;
use crate::topic::virtual_topic;
use crate::upgrade::{self, Migration};
use crate::{federation, topic};
use postroad_model::id::{StoreKey, WallMs};
use postroad_model::settings::BrokerSettings;
use postroad_record::Record;

impl Engine {
    /// The settings that a start brings; call it before the first command.
    pub fn configure(&mut self, settings: BrokerSettings) {
        self.broker.storage.state.runtime.broker_name = settings.name.as_str().into();
        self.rules = Rules::new(&settings.dead_letter_rules);
        let state = &mut self.broker.storage.state;
        state.settings = settings;
        state.parse_patterns();
        if let Some(recorded) = &state.inheritance.defaults {
            state.settings.defaults.clone_from(recorded);
        }
    }

    /// An orderly stop begins: connections that end from now on use up no delivery attempts (AK-10). Neighbours are told, and
    /// [`Engine::awaits_neighbours`] says when links may close.
    pub fn begin_stop(&mut self) {
        self.broker.storage.state.runtime.is_stopping = true;
        federation::on_stop(self.storage());
    }

    /// Makes what every broker has: its id and its dead-letter queue (DLQ-1). Call it once, after
    /// [`Engine::recovered`], with the time of this start; its records are a step.
    pub fn bootstrap(&mut self, started: WallMs) {
        upgrade::begin(self.storage(), started);
        if self.state().broker_id == [0; 16] {
            let id = self.storage().work.new_uid().0;
            self.storage().record(Record::BrokerCreated { id }, true);
            self.storage().state.runtime.is_first_start = true;
        }
        self.storage().record_baseline();
        federation::on_start(self.storage(), started);
        virtual_topic::review::note_all(self.storage());
        self.storage().dead_letter_queue();
        self.storage().await_requesters();
        if std::mem::take(&mut self.broker.storage.state.runtime.crashed) {
            self.storage().suspect_deliveries();
        }
        virtual_topic::review::review_due(&mut self.broker);
        federation::on_started(&mut self.broker);
        topic::history::trim(&mut self.broker);
        if self.state().stores.of_first_use() > 0 || !self.state().retired_origins.is_empty() {
            self.storage().watch_unused();
        }
        self.storage().work.commit();
    }

    /// Migrates data that was stored by the rules of an earlier release, and returns the objects that this affects. Call it after
    /// [`Engine::bootstrap`] and the configuration file, before clients and links connect. `has_activemq_dialect` says whether a
    /// listener for AMQP or STOMP has that dialect.
    pub fn migrate(&mut self, has_activemq_dialect: bool) -> Vec<Migration> {
        let affected = upgrade::finish(&mut self.broker, has_activemq_dialect);
        self.storage().work.commit();
        affected
    }

    /// Checks that the data has run with the users of a configuration, and so with logins.
    #[must_use]
    pub fn has_configured_users(&self) -> bool {
        !self.state().facts.file_users.is_empty()
    }

    /// Prepares an orderly stop, which the next start takes for a proof that no event was numbered since: stores whose
    /// identity this start did not prove, and that nobody published to, get a new one now (DUP-3). Its records are a step.
    pub fn prepare_stop(&mut self) {
        let stores: Vec<StoreKey> =
            self.state().all_stores().filter(|store| !store.identity_proved).map(|store| store.key).collect();
        for store in stores {
            self.storage().prove_identity(store);
            self.storage().state.stores.rest_latest();
        }
        self.storage().work.commit();
    }
}

impl Engine {
    /// The level of the data: see [`Record::level`](postroad_record::Record::level).
    #[must_use]
    pub const fn level(&self) -> u8 {
        self.state().level
    }
}

impl Engine {
    /// Refuses or accepts messages, as `[cluster] min_voters` requires.
    pub fn set_lacks_voters(&mut self, lacks_voters: bool) {
        self.storage().state.runtime.cluster.lacks_voters = lacks_voters;
    }

    /// Tells members that follow how many events each store has. The snapshot must be of this moment. A step of its own.
    pub fn tell_counts(&mut self, snapshot: &Snapshot) {
        self.storage().record(Record::Counted { stores: snapshot.counts() }, true);
        self.storage().work.commit();
    }

    /// The first difference from a leader's counts. Only a fault of the program can cause one.
    #[must_use]
    pub const fn miscount(&self) -> Option<&Miscount> {
        self.state().runtime.cluster.miscount.as_ref()
    }
}

impl Engine {
    /// Whether an orderly stop should keep its links open, because a neighbour has yet to learn which messages were consumed.
    #[must_use]
    pub fn awaits_neighbours(&self) -> bool {
        federation::awaits_neighbours(self.state())
    }
}
