//! The report of `postroad upgrade check`.

use crate::startup::offline::look;
use crate::startup::storage::StorageError;
use postroad_api::{StatusView, StoppedView};
use postroad_config::{Config, Listener, Protocol};
use postroad_model::compatibility::{Behaviour, Change, Compatibility, Scope};
use std::path::Path;

/// The record level of the first release with `[broker] compatibility`.
const LEVEL_OF_0_4: u8 = 3;

/// The result of starting this version on a data directory.
#[derive(Debug)]
pub struct UpgradeReport {
    /// The contents of the data directory.
    pub status: StatusView,
    /// The value at which the broker would run.
    pub compatibility: Compatibility,
    /// The changes that this value, or a higher one, would bring.
    pub pending: Vec<PendingChange>,
    /// The definitions that permissions or filters stop at every value. Subscriptions are checked only with a configuration.
    pub stopped: Vec<StoppedView>,
}

/// A change of behaviour, and the parts of one broker that it can affect.
#[derive(Debug)]
pub struct PendingChange {
    /// The change.
    pub change: &'static Change,
    /// Names of links.
    pub links: Vec<String>,
    /// Names of queues.
    pub queues: Vec<String>,
    /// Listeners as `PROTOCOL://HOST:PORT`. Only a configuration names them.
    pub listeners: Vec<String>,
}

/// Reads the data in `folder` as a start with this configuration would, and changes nothing.
///
/// # Errors
/// [`StorageError`] if this version could not start with the data.
pub fn check_upgrade(folder: &Path, config: Option<&Config>) -> Result<UpgradeReport, StorageError> {
    let engine = look(folder)?;
    let configured = config.and_then(|config| config.broker.compatibility);
    let compatibility = configured.unwrap_or_else(|| engine.default_compatibility());
    // Earlier releases have no such key, so a value in the file is itself a change for their data.
    let current = if engine.level() < LEVEL_OF_0_4 {
        compatibility.min(engine.default_compatibility())
    } else {
        compatibility
    };
    let mut pending = Vec::new();
    for behaviour in Behaviour::ALL.iter().filter(|behaviour| !current.has(**behaviour)) {
        let change = behaviour.change();
        let listeners = config.iter().flat_map(|config| &config.listeners);
        pending.push(PendingChange {
            change,
            links: engine.links_in(change.scope),
            queues: engine.queues_in(change.scope),
            listeners: listeners.filter(|listener| is_in(listener, change.scope)).map(url_of).collect(),
        });
    }
    Ok(UpgradeReport {
        status: StatusView { compatibility: compatibility.to_string(), ..engine.status() },
        compatibility,
        pending,
        stopped: engine.stopped_definitions(config.and_then(super::define::people)),
    })
}

fn is_in(listener: &Listener, scope: Scope) -> bool {
    let Scope::Listeners(protocols) = scope else { return scope == Scope::AllListeners };
    // An HTTP listener also serves WebSocket clients, and an OpenWire listener also serves AMQP.
    let also_served: &[Protocol] = match listener.protocol {
        Protocol::Http => &[Protocol::Amqp, Protocol::Mqtt, Protocol::Stomp],
        Protocol::Openwire => &[Protocol::Amqp],
        _ => &[],
    };
    also_served.iter().chain([&listener.protocol]).any(|served| protocols.contains(&served.as_str()))
}

fn url_of(listener: &Listener) -> String {
    format!("{}://{}", listener.protocol.as_str(), listener.address())
}
