//! Each setting of a destination is its own, else that of the most specific policy, else the default (POL-2, POL-3). Dead-letter
//! queues inherit nothing that discards messages (POL-6), and a change reaches every destination, also after a crash (POL-4).

use super::Violation;
use crate::ledger::Ledger;
use postroad_model::definition::PolicyTarget;
use postroad_model::fields::{Members, held};
use postroad_model::inherit::Inherits;
use postroad_record::{Record, StoreDefinition};

/// The settings that the simulated operator writes into policies.
const SETTINGS: [&str; 9] = [
    "ttl",
    "capacity",
    "honour_capacity",
    "retention",
    "max_priority",
    "max_delivery_attempts",
    "redelivery_delay",
    "dead_letter_queue",
    "expiry_queue",
];
/// Queues that have no settings of their own, whatever their records claim.
const UNCONFIGURED: [&str; 2] = ["fire", "archive"];

/// Checks all destinations after a step that defines one, or that completes a change of policies.
///
/// # Errors
/// The first setting with a wrong value.
pub fn check_step(ledger: &Ledger, step: &[Record]) -> Result<(), Violation> {
    let defines = |record: &Record| {
        matches!(
            record,
            Record::PoliciesApplied
                | Record::StoreCreated { .. }
                | Record::StoreAltered { .. }
                | Record::ObjectCreated { .. }
                | Record::ObjectAltered { .. }
        )
    };
    if !ledger.has_had_policies || ledger.is_applying_policies || !step.iter().any(defines) {
        return Ok(());
    }
    for store in ledger.stores.values().filter(|store| !store.name.starts_with('$')) {
        match &store.definition {
            StoreDefinition::Queue(settings) => check(ledger, &store.name, settings)?,
            StoreDefinition::Channel(settings) => check(ledger, &store.name, settings)?,
            StoreDefinition::Backlog { .. } => {}
        }
    }
    for object in ledger.objects.values() {
        if let Some(channel) = ledger.stores.get(&object.store) {
            check(ledger, &channel.name, &object.settings)?;
        }
    }
    Ok(())
}

/// Checks a broker that has no work left.
///
/// # Errors
/// If a change of policies is incomplete.
pub fn check_applied(ledger: &Ledger) -> Result<(), Violation> {
    if ledger.is_applying_policies {
        return Err(Violation::new("policies are applied", "the broker is idle, and a change is incomplete"));
    }
    Ok(())
}

/// Checks a store, or a named object by the name of its channel.
fn check<S: Inherits>(ledger: &Ledger, name: &str, settings: &S) -> Result<(), Violation> {
    let values = held(settings);
    let defaults = held(&S::default());
    let policies = matching(ledger, S::TARGET, name);
    // `grave` is protected only while another store names it, or while it holds dead letters.
    let protections: &[bool] = match name {
        "grave" => &[false, true],
        _ if name.starts_with("DLQ") => &[true],
        _ => &[false],
    };
    let honours_capacity = match settings.inheritance() {
        Some(inheritance) if inheritance.own.contains("honour_capacity") => values.get("honour_capacity"),
        _ => policies.iter().find_map(|it| it.get("honour_capacity")).or(defaults.get("honour_capacity")),
    };
    let evicts = honours_capacity.is_some_and(|it| *it == false);
    for setting in SETTINGS.into_iter().filter(|setting| S::is_inheritable(setting)) {
        let value = values.get(setting).filter(|value| !value.is_null());
        let default = defaults.get(setting).filter(|value| !value.is_null());
        let is_own = match settings.inheritance() {
            _ if UNCONFIGURED.contains(&name) => false,
            Some(inheritance) => inheritance.own.contains(setting),
            None => value != default,
        };
        let discards = ["ttl", "honour_capacity", "dead_letter_queue"].contains(&setting)
            || (setting == "capacity" && evicts);
        let expected = |is_protected: &bool| {
            let of_policy = policies.iter().find_map(|values| values.get(setting));
            let inherited = if *is_protected && discards { default } else { of_policy.or(default) }?;
            match inherited.as_str() {
                Some(outlet) if outlet == name => None,
                Some(text) => Some(text.replace("{name}", name).into()),
                None => Some(inherited.clone()),
            }
        };
        if !is_own && !protections.iter().any(|is_protected| expected(is_protected).as_ref() == value) {
            let (key, expected) = (S::TARGET.key(), expected(&protections[0]));
            let text =
                format!("{setting} of {key} '{name}' is {value:?}, and its policies give {expected:?}");
            return Err(Violation::new("inherited settings", text));
        }
    }
    Ok(())
}

/// The values of the policies that match a name, the most specific first.
fn matching<'a>(ledger: &'a Ledger, target: PolicyTarget, name: &str) -> Vec<&'a Members> {
    let patterns = match target {
        PolicyTarget::Queue if name.contains('.') => vec![name, ">"],
        PolicyTarget::Queue => vec![name, "*", ">"],
        PolicyTarget::Channel | PolicyTarget::Subscription => vec![name, "+", "#"],
    };
    let with_pattern = |pattern| ledger.policies.values().find(|it| it.pattern() == Some((target, pattern)));
    patterns.into_iter().filter_map(with_pattern).map(|policy| &policy.values).collect()
}
