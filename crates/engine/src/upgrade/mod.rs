//! The migration of data that was stored by the rules of an earlier release (docs/internals/records.md, "Migration").
//!
//! [`begin`] runs at each start, and [`finish`] once the configuration file is applied, before clients and links connect. The data
//! counts as migrated with the last record of `finish`, so a start after a crash repeats both.
//!
//! A cluster applies its file only when all members have started with it. So the rules that would discard stored messages are met
//! where they take effect: `backlogs` tells those messages by the time of the upgrade.

mod access;
mod backlogs;
mod report;
mod subscriptions;

pub(crate) use backlogs::{
    dead_letter_backlog, dead_letter_publication, has_local_id, has_older_backlog, has_older_message,
    is_barred,
};
pub use report::Migration;
pub(crate) use report::Report;
pub(crate) use subscriptions::{is_stored_selector, resume_subscription};

use crate::broker::Broker;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::definition::Noun;
use postroad_model::id::WallMs;
use postroad_model::pattern;
use postroad_model::release::COMPATIBILITY;
use postroad_record::{Fact, MadeBy, Record, Upgrade};

/// The record level that a start gives all data. Every release that can be a member of the same cluster reads it.
const LEVEL: u8 = 5;
/// The first release that reads that level.
pub(crate) const OLDEST_READER: &str = "0.7";
/// The minor version of the first release with today's rules.
const CURRENT: u8 = 7;

/// The minor version of the release by whose rules the data was last used.
fn release_of(state: &State) -> u8 {
    match &state.facts.behaviour {
        Some(release) => release.strip_prefix("0.").and_then(|minor| minor.parse().ok()).unwrap_or(CURRENT),
        None if state.broker_id == [0; 16] => CURRENT,
        None if is_of_0_2(state) => 2,
        None => 3,
    }
}

/// Whether the data was migrated from the rules of a release before this minor version.
fn is_from_before(state: &State, minor: u8) -> bool {
    state.facts.upgrade.is_some_and(|upgrade| upgrade.from < minor)
}

/// Whether release 0.1 or 0.2 has created the data.
fn is_of_0_2(state: &State) -> bool {
    state.is_upgraded_from_0_2 || (state.level < 2 && state.broker_id != [0; 16])
}

/// Raises the record level, and marks the stored messages if they are to be migrated. It precedes all other records of a start.
pub(crate) fn begin(storage: &mut Storage, started: WallMs) {
    let from = release_of(&storage.state);
    if storage.state.level < LEVEL {
        // Only the old level tells that.
        let is_news = is_of_0_2(&storage.state) && !storage.state.is_upgraded_from_0_2;
        storage.record(Record::Level { level: LEVEL }, true);
        if is_news {
            storage.record(Record::UpgradedFrom0_2, true);
        }
    }
    if from < CURRENT {
        // The clock may have been set back since the latest message arrived.
        let mut until = started.saturating_sub(1);
        for store in storage.state.all_stores() {
            store.log.for_each(|entry| until = until.max(entry.event().arrived));
        }
        storage.record_fact(Fact::Upgraded(Some(Upgrade { from, until })));
        storage.state.runtime.migration = Report::before_file(&storage.state, from);
        if from < 5 {
            convert_patterns(storage);
        }
    } else if storage.state.facts.behaviour.is_none() {
        record_current(storage);
    }
}

/// Gives effect to the file's link filters and ACL entries at once. A cluster's links connect before it applies the file.
fn convert_patterns(storage: &mut Storage) {
    let of_file = storage.state.definitions.iter().filter(|((noun, _), it)| {
        matches!(noun, Noun::Link | Noun::Authority) && it.made_by == MadeBy::Configuration
    });
    let converted =
        of_file.filter_map(|((_, name), it)| Some((name.clone(), pattern::converted(&it.definition)?)));
    for (name, definition) in converted.collect::<Vec<_>>() {
        storage.record(Record::Defined { name, definition, made_by: MadeBy::Configuration }, true);
    }
}

/// Completes the migration, and returns the objects that it affects. See [`Engine::migrate`](crate::Engine::migrate).
pub(crate) fn finish(broker: &mut Broker, has_activemq_dialect: bool) -> Vec<Migration> {
    if is_from_before(broker.state(), 4) {
        report::warn_of_virtual_queues(&mut broker.storage.state);
    }
    let from = release_of(broker.state());
    if from >= CURRENT {
        return Vec::new();
    }
    let mut report = std::mem::take(&mut broker.storage.state.runtime.migration);
    report.add_after_file(broker.state(), from, has_activemq_dialect);
    if from < 5 && has_activemq_dialect {
        subscriptions::rebind_all(broker, &mut report);
    }
    record_current(&mut broker.storage);
    report.into_list()
}

/// Release 0.7 reads this fact too, so a rollback keeps today's rules.
fn record_current(storage: &mut Storage) {
    storage.record_fact(Fact::Behaviour(Some(COMPATIBILITY.to_owned())));
}
