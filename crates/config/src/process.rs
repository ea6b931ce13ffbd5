//! Compares and merges the process settings of two configurations, as [`reference`](crate::reference) declares them.

use crate::Provider;
use crate::config::Config;
use crate::reference::{Section, declared};
use postroad_api::Change;
use postroad_model::fields::{Members, held};
use postroad_model::settings::BrokerSettings;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The place of the engine's settings in [`Config::values`].
pub(crate) const ENGINE: &str = "/broker/";

/// A value that is compared as a whole: a key, or a list of tables.
pub(crate) struct Unit<'d> {
    section: &'d Section,
    /// `None` for a list.
    setting: Option<&'d crate::reference::Setting>,
    pub(crate) pointer: &'d str,
}

impl Unit<'_> {
    fn is_live(&self) -> bool {
        self.setting.map_or(self.section.is_live, |setting| !setting.needs_restart)
    }

    pub(crate) fn is_of_machine(&self) -> bool {
        self.setting.map_or(self.section.is_of_machine, |setting| setting.is_of_machine)
    }

    /// Its name in a member's `file_differs`.
    pub(crate) fn name(&self) -> &str {
        if let Some(field) = self.pointer.strip_prefix(ENGINE).and_then(|place| place.split('/').next()) {
            return field;
        }
        self.setting.map_or(self.section.header, |it| it.part.as_deref().unwrap_or(&it.field.name))
    }

    pub(crate) fn of<'v>(&self, values: &'v Value) -> &'v Value {
        values.pointer(self.pointer).unwrap_or(&Value::Null)
    }
}

/// All units. Of several keys that set one value, only the first is listed.
pub(crate) fn units() -> impl Iterator<Item = Unit<'static>> {
    let of_section = |section: &'static Section| {
        let list = section.is_list().then_some(Unit { section, setting: None, pointer: &section.pointer });
        let keys = section.settings.iter().filter(|_| !section.is_list());
        keys.map(move |it| Unit { section, setting: Some(it), pointer: &it.pointer }).chain(list)
    };
    let mut seen = BTreeSet::new();
    declared().iter().flat_map(of_section).filter(move |unit| seen.insert(unit.pointer))
}

/// The settings of `[ldap]` or `[oauth]`. They only say whether there is a secret, because changes are shown to operators.
fn provider<S: Serialize>(provider: &Provider<S>) -> Members {
    let mut values = held(&provider.settings);
    values.insert("ca".to_owned(), json!(provider.ca.as_ref().map(|path| path.to_string_lossy())));
    values.insert("secret".to_owned(), json!(provider.secret.as_ref().map(|_| "(set)")));
    values
}

impl Config {
    /// All process settings as the broker uses them. `reference.toml` names the place of each.
    pub(crate) fn values(&self) -> Value {
        let proxy = self.proxy.as_ref().map(|it| {
            let password =
                it.password.as_ref().map(|password| password.read().map_err(|error| error.to_string()));
            json!({ "url": [it.host, it.port], "user": it.user, "password": password, "except": it.except })
        });
        json!({
            "broker": self.broker,
            "data_dir": self.data_dir.to_string_lossy(),
            "dead_letters": self.dead_letters,
            "tools": self.tools,
            "listeners": self.listeners,
            "tls": held(&self.tls),
            "security": self.security,
            "ldap": self.ldap.as_ref().map(provider),
            "oauth": self.oauth.as_ref().map(provider),
            "limits": self.limits,
            "storage": self.storage,
            "cluster": self.cluster,
            "proxy": proxy,
            "log": self.log,
            "traces": self.traces,
        })
    }

    /// The parts in which `config` differs from this configuration, and which take effect only after a restart.
    #[must_use]
    pub fn needs_restart(&self, config: &Self) -> Vec<String> {
        let (old, new) = (self.values(), config.values());
        let changed = units().filter(|unit| !unit.is_live() && unit.of(&old) != unit.of(&new));
        let parts =
            changed.map(|unit| unit.setting.and_then(|it| it.part.as_deref()).unwrap_or(unit.section.header));
        parts.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect()
    }

    /// The changes from this configuration to `config` that a reload applies, apart from users and the values of secrets.
    #[must_use]
    pub fn live_changes(&self, config: &Self) -> Vec<Change> {
        let (old, new) = (self.values(), config.values());
        let change = |unit: Unit<'_>| {
            let (name, from, to) = (unit.section.name(), unit.of(&old), unit.of(&new));
            match unit.setting.map(|it| &it.field) {
                Some(key) => {
                    Change { setting: format!("{name}.{}", key.name), from: key.show(from), to: key.show(to) }
                }
                None => Change { setting: name.to_owned(), from: from.clone(), to: to.clone() },
            }
        };
        units().filter(|unit| unit.is_live() && unit.of(&old) != unit.of(&new)).map(change).collect()
    }

    /// The engine's settings after a broker that started with this configuration has reloaded `config`.
    ///
    /// # Panics
    /// If the settings can't be read back from JSON, which a test rules out.
    #[must_use]
    pub fn engine_after_reload(&self, config: &Self) -> BrokerSettings {
        let (mut settings, new) = (held(&self.broker), config.values());
        for unit in units().filter(Unit::is_live) {
            if let Some(field) = unit.pointer.strip_prefix(ENGINE) {
                settings.insert(field.to_owned(), unit.of(&new).clone());
            }
        }
        let settings = serde_json::from_value(settings.into()).expect("the settings are their own JSON");
        BrokerSettings { defaults: config.broker.defaults.clone(), ..settings }
    }
}
