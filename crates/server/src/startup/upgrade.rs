//! The migration of an earlier release's data: at a start, and as a rehearsal for `postroad upgrade check`.

use crate::clock::Clock;
use crate::handoff::mailbox::EffectSender;
use crate::startup::offline::look;
use crate::startup::storage::StorageError;
use postroad_api::{StatusView, StoppedView};
use postroad_config::{Config, Protocol};
use postroad_durable::DurableEngine;
use postroad_engine::Migration;
use postroad_model::dialect::Dialect;
use std::path::Path;

/// The result of starting this version on a data directory.
#[derive(Debug)]
pub struct UpgradeReport {
    /// The contents of the data directory.
    pub status: StatusView,
    /// The objects that the migration would affect.
    pub migration: Vec<Migration>,
    /// The definitions that would be refused, or that permissions or filters stop. Subscriptions are checked only with a configuration.
    pub stopped: Vec<StoppedView>,
}

/// Migrates the data of an earlier release, and logs the objects that this affects.
pub(super) fn migrate(engine: &mut DurableEngine<EffectSender>, config: &Config) {
    // An isolated start lacks the listeners that decide the migration. It serves no clients or links, so the next start can complete it.
    if config.is_isolated {
        return;
    }
    for Migration { change, noun, name, effect } in engine.migrate(has_activemq_dialect(config)) {
        tracing::warn!(change, noun, name, effect, "the upgrade affects an object: see CHANGELOG.md");
    }
}

/// Starts an engine in memory on the data in `folder` as a start with this configuration would, and changes nothing.
///
/// # Errors
/// [`StorageError`] if this version could not start with the data.
pub fn check_upgrade(folder: &Path, config: Option<&Config>) -> Result<UpgradeReport, StorageError> {
    let mut engine = look(folder)?;
    let (status, now) = (engine.status(), Clock::new().now());
    engine.recovered(false);
    if let Some(config) = config {
        engine.configure(config.broker.clone());
    }
    engine.bootstrap(now.wall);
    let refused = config.map(|config| super::define::rehearse(&mut engine, config, now).refused);
    let mut migration = engine.migrate(config.is_some_and(has_activemq_dialect));
    migration.extend(super::invited_links::affected(&mut engine, folder, now));
    migration.extend(engine.access_changes());
    let mut stopped = engine.stopped_definitions();
    stopped.extend(refused.into_iter().flatten().map(|it| StoppedView {
        noun: it.thing.noun.as_str().to_owned(),
        name: it.thing.name,
        reason: it.message,
    }));
    Ok(UpgradeReport { status, migration, stopped })
}

/// Whether AMQP or STOMP clients may write names as in ActiveMQ. OpenWire clients send a name's options apart from it.
fn has_activemq_dialect(config: &Config) -> bool {
    config.listeners.iter().any(|it| it.protocol != Protocol::Mqtt && it.options.dialect == Dialect::ActiveMq)
}
