//! Presets: named sets of settings, for `init` and for a broker without a file.

use crate::config::{Config, Listener};
use crate::diagnostic::Report;
use crate::example::example;
use crate::load::{Options, parse};
use crate::save::set;
use postroad_model::dialect::Dialect;
use serde_json::{Value, json};
use std::str::FromStr;
use toml_edit::{ArrayOfTables, DocumentMut, Item, Table};

/// The environment variable with the password of the administrator of a broker without a file.
pub const ADMIN_PASSWORD: &str = "POSTROAD_ADMIN_PASSWORD";

/// A named set of settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    /// The defaults of `postroad init`, the Debian package and the chart.
    Standard,
    /// The settings that `import activemq` writes for ActiveMQ's stock file.
    ActiveMq,
}

impl FromStr for Preset {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "standard" => Ok(Self::Standard),
            "activemq" => Ok(Self::ActiveMq),
            _ => Err("expected standard or activemq"),
        }
    }
}

impl Preset {
    /// Its tables. `null` removes a key.
    fn tables(self) -> Value {
        match self {
            Self::Standard => json!({
                "defaults": { "queue": { "redelivery_delay": "1s", "redelivery_multiplier": 2.0, "max_redelivery_delay": "1m" } },
            }),
            Self::ActiveMq => json!({
                "broker": {
                    "dead_letter_queue": "ActiveMQ.DLQ",
                    "reply_routing": "demand", "dead_letter_routing": "demand",
                    "activemq_tools": true, "activemq_name": "localhost",
                },
                "auto_create": { "enabled": true, "delete_after": "0s" },
                "limits": { "max_pending": 1000 },
                "defaults": {
                    "queue": {
                        "expiry_queue": "ActiveMQ.DLQ", "max_delivery_attempts": -1, "max_priority": 0,
                        "discard_non_persistent": true,
                        "redelivery_delay": null, "redelivery_multiplier": null, "max_redelivery_delay": null,
                    },
                    "channel": { "retention": "interest" },
                },
                "policy": [
                    { "topic": "#", "discard_non_persistent": true, "expiry_queue": "ActiveMQ.DLQ", "max_delivery_attempts": -1 },
                ],
                "virtual_topic": [{ "topic": "VirtualTopic.>", "prefix": "Consumer.*.", "needs_topic_permission": false }],
                "listener": [
                    { "protocol": "amqp", "address": "127.0.0.1:5672", "dialect": "activemq" },
                    { "protocol": "http", "address": "127.0.0.1:8161" },
                    { "protocol": "openwire", "address": "127.0.0.1:61616" },
                    { "protocol": "stomp", "address": "127.0.0.1:61613", "dialect": "activemq" },
                    { "protocol": "mqtt", "address": "127.0.0.1:1883", "dialect": "activemq" },
                    { "protocol": "http", "address": "127.0.0.1:61614", "dialect": "activemq", "websocket_only": true },
                ],
            }),
        }
    }

    /// The commented configuration of `postroad init`, with these settings.
    #[must_use]
    pub fn example(self) -> String {
        // Invariant: a test reads the example.
        let mut document: DocumentMut = example().parse().expect("the example is TOML");
        overlay(&mut document, &self.tables());
        document.to_string()
    }

    /// Gives a listener of the command line the dialect of this preset.
    pub fn adapt(self, listener: &mut Listener) {
        if self == Self::ActiveMq {
            listener.options.dialect = Dialect::ActiveMq;
        }
    }
}

/// Writes settings over a table, and keeps its comments. A table of a list replaces the keys of the one with its address.
fn overlay(table: &mut Table, settings: &Value) {
    for (key, value) in settings.as_object().into_iter().flatten() {
        if let Some(items) = value.as_array().filter(|items| items.iter().all(Value::is_object)) {
            let list = table.entry(key).or_insert_with(|| Item::ArrayOfTables(ArrayOfTables::new()));
            list.as_array_of_tables_mut().into_iter().for_each(|list| overlay_list(list, items));
        } else if value.is_object() {
            let inner = table.entry(key).or_insert_with(toml_edit::table);
            inner.as_table_mut().into_iter().for_each(|inner| overlay(inner, value));
        } else {
            set(table, key, value);
        }
    }
}

fn overlay_list(list: &mut ArrayOfTables, items: &[Value]) {
    for item in items {
        let is_same = |table: &Table| table.get("address").and_then(Item::as_str) == item["address"].as_str();
        if !list.iter().any(is_same) {
            let mut table = Table::new();
            overlay(&mut table, item);
            list.push(table);
        }
        list.iter_mut().filter(|table| is_same(table)).for_each(|table| overlay(table, item));
    }
}

impl Config {
    /// Like [`Config::development`], with a preset and an administrator whose password is in [`ADMIN_PASSWORD`].
    ///
    /// # Errors
    /// The administrator's name is not valid.
    pub fn without_file(
        preset: Option<Preset>,
        admin: Option<&str>,
        options: &Options,
    ) -> Result<Self, Report> {
        let development = Self::development(&options.broker_name);
        if preset.is_none() && admin.is_none() {
            return Ok(development);
        }
        let mut document = DocumentMut::new();
        overlay(&mut document, &json!({ "auto_create": { "enabled": true } }));
        overlay(&mut document, &preset.map(Preset::tables).unwrap_or_default());
        if let Some(name) = admin {
            let user = json!({ "name": name, "groups": ["admin"], "password_env": ADMIN_PASSWORD });
            overlay(&mut document, &json!({ "user": [user] }));
        }
        let (config, report) = parse("the command line", &document.to_string(), options);
        let config = config.ok_or(report)?;
        let listeners =
            if document.contains_key("listener") { config.listeners.clone() } else { development.listeners };
        Ok(Self { development: true, listeners, ..config })
    }

    /// Whether there is no file, no preset and no administrator, so that nothing is to be applied to stored data.
    #[must_use]
    pub fn is_bare(&self) -> bool {
        self.development && self.tables.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preset_gives_the_same_broker_with_and_without_a_file() {
        let options = Options { broker_name: "broker-1".to_owned(), ..Options::default() };
        for preset in [Preset::Standard, Preset::ActiveMq] {
            let (written, report) = parse("postroad.toml", &preset.example(), &options);
            assert_eq!(report.diagnostics, [], "{report}");
            let (written, served) =
                (written.unwrap(), Config::without_file(Some(preset), None, &options).unwrap());
            assert_eq!(written.broker.defaults, served.broker.defaults);
            if preset == Preset::ActiveMq {
                assert_eq!((written.broker, written.listeners), (served.broker, served.listeners));
            }
        }
        assert_eq!(Preset::Standard.example(), example());
    }
}
