//! Every process setting is reported by a diff, and is in force after a reload exactly if it is declared so.

use crate::export::in_force;
use crate::reference::{Section, Setting, TABLES, declared, read_table};
use crate::{Config, Options, parse};
use postroad_model::fields::{Kind, Members};
use serde_json::{Value, json};

/// A value that differs from the default. The text is valid as a name, a path, a host and a network.
fn other_value(section: &Section, setting: &Setting, before: &Members) -> Value {
    let field = &setting.field;
    let current = before.get(&field.name).unwrap_or(&field.default);
    match (section.name(), field.name.as_str(), &field.kind) {
        ("proxy" | "traces", "url" | "endpoint", _) => json!("http://other.example.com:1"),
        ("ldap", "url", _) => json!("ldaps://other.example.com"),
        ("user_limits", "who", _) => json!("user:other"),
        ("cluster", "moved", _) => json!(["2=http://other.example.com:1"]),
        ("listener", "client_certificate", _) => json!("required"),
        ("virtual_topic", "prefix", _) => json!("Other.*."),
        (_, _, Kind::Boolean) => json!(*current != true),
        (_, _, Kind::Word(words)) => json!(words.iter().map(|word| &word.word).find(|word| current != *word)),
        (_, _, Kind::Whole(_)) => json!(7),
        (_, _, Kind::Duration { .. }) => json!("7m"),
        (_, _, Kind::Size(_)) => json!("7MiB"),
        _ => json!("10.0.0.7"),
    }
}

/// The keys without which the others of a table have no effect.
fn base(section: &Section, required: &[(&str, &str)]) -> Members {
    let more = match section.name() {
        "auto_create" => json!({ "enabled": true }),
        "zone" => json!({ "name": "z", "members": ["broker"] }),
        _ => json!({}),
    };
    let required = required.iter().map(|(key, value)| ((*key).to_owned(), json!(value)));
    required.chain(more.as_object().unwrap().clone()).collect()
}

fn config(section: &Section, table: &Members) -> Config {
    let written = if section.is_list() { json!([table]) } else { json!(table) };
    let tables = match section.name().split_once('.') {
        Some((outer, inner)) => json!({ outer: { inner: written } }),
        None => json!({ section.name(): written }),
    };
    Config { tables: tables.as_object().unwrap().clone(), ..read_table(section.header, table).0 }
}

#[test]
fn every_key_is_reported_applied_and_exported_as_it_is_declared() {
    let mut wrong = Vec::new();
    // The server compares users, because that takes their passwords.
    for (section, (_, required)) in declared().iter().zip(TABLES).filter(|(it, _)| it.name() != "user") {
        // `compatibility` has no effect, and is not exported.
        for setting in section.settings.iter().filter(|it| it.field.name != "compatibility") {
            let (before, key) = (base(section, required), &setting.field.name);
            let mut after = before.clone();
            after.insert(key.clone(), other_value(section, setting, &before));
            let (started, reloaded) = (config(section, &before), config(section, &after));
            let reported =
                (!started.needs_restart(&reloaded).is_empty(), !started.live_changes(&reloaded).is_empty());
            let running = if setting.needs_restart { &started } else { &reloaded };
            let mut exported = Value::from(in_force(&started, &reloaded));
            for table in exported.as_object_mut().unwrap().values_mut().filter_map(Value::as_object_mut) {
                table.retain(|_, value| !value.is_null());
            }
            if reported != (setting.needs_restart, !setting.needs_restart)
                || started.engine_after_reload(&reloaded) != running.broker
                || exported != Value::from(running.tables.clone())
            {
                wrong.push(format!("{} {key}: {reported:?}, {exported}", section.header));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn an_exclude_pattern_is_accepted_in_either_syntax_or_refused() {
    let link =
        "[[link]]\nname = \"b\"\ninitiate = \"never\"\nexclude = [{ kind = \"queue\", match = \"PATTERN\" }]";
    let is_valid =
        |pattern| parse("a.toml", &link.replace("PATTERN", pattern), &Options::default()).0.is_some();
    assert!(is_valid("hr.#") && is_valid("hr.>"));
    assert!(!is_valid("hr*"));
}
