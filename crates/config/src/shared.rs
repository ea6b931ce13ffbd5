//! The process settings that belong to a cluster. `reference.toml` declares the owner of each, and a test holds this module to that.

use crate::cluster::{ReplicationMode, StandbyLoss};
use crate::config::{Config, DeadLetterSettings, ToolSettings};
use crate::process::{ENGINE, units};
use postroad_model::fields::held;
use postroad_model::release::COMPATIBILITY;
use postroad_model::settings::BrokerSettings;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The cluster's settings apart from authentication, in the form in which members replicate them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SharedSettings {
    /// The table `[broker]`.
    pub broker: SharedBroker,
    dead_letters: DeadLetterSettings,
    /// `[cluster] replication`.
    #[serde(default)]
    pub replication: ReplicationMode,
    /// `[cluster] on_standby_loss`.
    #[serde(default)]
    pub on_standby_loss: StandbyLoss,
    /// Settings that were stored before release 0.7 lack it. Each machine then uses its own, until the next reload.
    #[serde(default)]
    activemq_tools: Option<ToolSettings>,
}

/// The replicated form of the table `[broker]`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SharedBroker {
    /// The engine's settings. Those of a machine have their defaults.
    #[serde(flatten)]
    pub settings: BrokerSettings,
    /// The value at which a member of release 0.7 runs when it leads. A cluster that was last led by an earlier release may have a
    /// lower value, or none.
    pub compatibility: Option<String>,
}

/// The engine's settings, with those that belong to a machine taken from `machine`.
fn on_machine(settings: &BrokerSettings, machine: &BrokerSettings) -> BrokerSettings {
    let (mut values, mut own) = (held(settings), held(machine));
    for unit in units().filter(|unit| unit.is_of_machine()) {
        values.extend(unit.pointer.strip_prefix(ENGINE).and_then(|field| own.remove_entry(field)));
    }
    // Invariant: the settings are their own JSON, which a test checks.
    let merged = serde_json::from_value(values.into()).expect("the settings are their own JSON");
    // The engine's `max_connections` is a copy of that in `[limits]`.
    BrokerSettings { defaults: settings.defaults.clone(), max_connections: machine.max_connections, ..merged }
}

impl Config {
    /// The settings that this file proposes for a cluster whose broker has this name.
    #[must_use]
    pub fn shared(&self, name: &str) -> SharedSettings {
        let mut broker = on_machine(&self.broker, &BrokerSettings::default());
        name.clone_into(&mut broker.name);
        // Members take this default from the journal. Release 0.7 clears it too, and the fingerprints of both releases must agree.
        broker.defaults.channel.max_bytes = 0;
        SharedSettings {
            broker: SharedBroker { settings: broker, compatibility: Some(COMPATIBILITY.to_owned()) },
            dead_letters: self.dead_letters,
            replication: self.cluster.replication,
            on_standby_loss: self.cluster.on_standby_loss,
            activemq_tools: Some(self.tools.clone()),
        }
    }

    /// This machine's configuration with a cluster's settings.
    #[must_use]
    pub fn with_shared(&self, shared: &SharedSettings) -> Self {
        let SharedSettings { broker, dead_letters, replication, on_standby_loss, activemq_tools } =
            shared.clone();
        let mut config = self.clone();
        config.broker = on_machine(&broker.settings, &self.broker);
        config.dead_letters = dead_letters;
        config.cluster.replication = replication;
        config.cluster.on_standby_loss = on_standby_loss;
        config.tools = activemq_tools.unwrap_or(config.tools);
        config
    }

    /// The names of the settings in which this machine would run differently with one or the other.
    #[must_use]
    pub fn shared_differences(&self, one: &SharedSettings, other: &SharedSettings) -> Vec<String> {
        let [old, new] = [one, other].map(|shared| self.with_shared(shared).values());
        let differing = units().filter(|unit| unit.of(&old) != unit.of(&new));
        let mut names: BTreeSet<String> = differing.map(|unit| unit.name().to_owned()).collect();
        if old["broker"]["defaults"] != new["broker"]["defaults"] {
            names.insert("defaults".to_owned());
        }
        names.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::reference::{TABLES, read_table, sections};
    use postroad_model::fields::Members;
    use serde_json::json;

    /// The server replicates these with their secrets.
    const AUTHENTICATION: [&str; 4] = ["[security]", "[[user]]", "[ldap]", "[oauth]"];

    #[test]
    fn a_setting_reaches_another_machine_if_it_belongs_to_the_cluster() {
        let values = [
            json!(true),
            json!(false),
            json!(7),
            json!("7s"),
            json!("77MiB"),
            json!("x"),
            json!(["x"]),
            json!("sync"),
            json!("alarm"),
        ];
        let (machine, _) = read_table("[broker]", &Members::new());
        let mut tried = 0;
        for (section, (_, required)) in sections().into_iter().zip(TABLES) {
            for setting in section.settings.iter().filter(|_| !AUTHENTICATION.contains(&section.header)) {
                let at = |config: &crate::Config| config.values().pointer(&setting.pointer).cloned();
                let files = values.iter().map(|value| {
                    let mut table: Members =
                        required.iter().map(|(key, it)| ((*key).to_owned(), json!(it))).collect();
                    table.insert(setting.field.name.clone(), value.clone());
                    read_table(section.header, &table).0
                });
                let Some(file) = files.into_iter().find(|file| at(file) != at(&machine)) else { continue };
                let stored = serde_json::from_value(json!(file.shared(&file.broker.name))).unwrap();
                let expected = if setting.is_of_machine { &machine } else { &file };
                assert_eq!(
                    at(&machine.with_shared(&stored)),
                    at(expected),
                    "{} {}",
                    section.header,
                    setting.field.name
                );
                tried += 1;
            }
        }
        assert!(tried > 80, "{tried}");
    }
}
