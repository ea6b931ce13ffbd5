//! `[broker] compatibility` is accepted, and has no effect.

use super::{read, sound};
use crate::{Code, Severity, SharedSettings, export};
use serde_json::json;

fn file(value: &str) -> String {
    format!("[broker]\ncompatibility = {value}\n")
}

fn findings(value: &str) -> Vec<(Severity, Code)> {
    read(&file(value)).1.diagnostics.iter().map(|it| (it.severity, it.code)).collect()
}

#[test]
fn an_older_value_causes_one_warning_and_an_unknown_one_an_error() {
    for value in ["'0.7'", "'0.8'", "'latest'"] {
        assert_eq!(findings(value), [], "{value}");
    }
    for value in ["'0.2'", "'0.3'", "'0.4'", "'0.5'", "'0.6'"] {
        assert_eq!(findings(value), [(Severity::Warning, Code::BadValue)], "{value}");
        assert!(read(&file(value)).1.diagnostics[0].advice.contains("CHANGELOG.md"));
    }
    for value in ["'0.1'", "'0.9'", "'newest'", "''", "0.7"] {
        assert_eq!(findings(value), [(Severity::Error, Code::BadValue)], "{value}");
    }
}

#[test]
fn another_value_is_no_change() {
    let (older, plain) = (sound(&file("'0.3'")), sound(""));
    assert_eq!(older.broker, plain.broker);
    assert!(older.needs_restart(&plain).is_empty() && older.live_changes(&plain).is_empty());
    assert_eq!(json!(older.shared("A")), json!(plain.shared("A")));
}

#[test]
fn an_export_leaves_the_key_out() {
    let config = sound(&file("'0.3'"));
    assert!(!export(&config, &config, &config.broker.defaults, &[]).contains("compatibility"));
}

#[test]
fn members_replicate_the_value_that_release_0_7_reads_and_ignore_a_stored_one() {
    let config = sound("");
    let mut stored = json!(config.shared("A"));
    assert_eq!(stored["broker"]["compatibility"], "0.7");
    for value in [json!("0.3"), json!(null)] {
        stored["broker"]["compatibility"] = value.clone();
        let older: SharedSettings = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(json!(older.broker.compatibility), value);
        assert!(config.shared_differences(&older, &config.shared("A")).is_empty());
    }
}
