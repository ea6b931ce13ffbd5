//! Defines policies, and brings a change of policies or defaults to the existing destinations in bounded steps (POL-4).

use crate::admin::{
    Changed, Declared, InheritedSettings, PoliciesConfigured, PolicyRequest, Response, StoreKind, Thing,
    changed,
};
use crate::broker::Broker;
use crate::channel::switch_off::Switch;
use crate::manage::configure::Words;
use crate::manage::{definitions, discards, stores};
use crate::state::State;
use crate::state::inherit::{Heir, Sweep};
use crate::subscription::limits::{refresh_limits, store_settings};
use crate::{definition, federation};
use postroad_model::definition::{Noun, Plain, PolicySettings, PolicyTarget};
use postroad_model::fields::{Settings, show};
use postroad_model::id::{ObjectKey, StoreKey};
use postroad_model::inherit::Inherits;
use postroad_model::name::normalise_channel_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{ChannelSettings, NamedObjectSettings, QueueSettings};
use postroad_record::{MadeBy, Owner, Record};
use std::collections::BTreeMap;

/// Destinations that one step looks at.
const AT_ONCE: usize = 64;
/// Stored messages whose index one step rebuilds, after which it takes no further store.
const REINDEXED: u64 = 10_000;

/// Policies by name.
pub(super) type PolicySet = BTreeMap<String, PolicySettings>;

pub(super) fn answer(broker: &mut Broker, request: PolicyRequest) -> Result<Response, Refusal> {
    let state = &broker.storage.state;
    match request {
        PolicyRequest::Inherited { noun, name } => Ok(Response::Inherited(inherited(state, noun, &name))),
        PolicyRequest::Discards { proposal, from } => discards::count(state, &proposal, from),
        PolicyRequest::Configure(file) => {
            configure_all(broker, &file, false).map(Response::PoliciesConfigured)
        }
        PolicyRequest::Sync(file) => configure_all(broker, &file, true).map(Response::PoliciesConfigured),
        PolicyRequest::Advance => Ok(Response::Pending(!state.runtime.disk.is_full && apply_some(broker))),
    }
}

fn inherited(state: &State, noun: Noun, name: &str) -> InheritedSettings {
    fn of<S: Inherits>(state: &State, heir: Option<Heir<'_>>) -> InheritedSettings {
        let (settings, sources) = state.resolver().inherited::<S>(heir);
        InheritedSettings { settings: show(&settings), sources }
    }
    let kind = if noun == Noun::Queue { StoreKind::Queue } else { StoreKind::Channel };
    let name = if noun == Noun::Queue { name.to_owned() } else { normalise_channel_name(name) };
    let key = stores::store_key(state, kind, &name).ok();
    let existing = key.and_then(|key| state.heir(state.store(key)?));
    let heir = existing.or_else(|| state.new_heir(&name, MadeBy::Operator, false));
    let defaults = &state.settings.defaults.named_object;
    match noun {
        Noun::Queue => of::<QueueSettings>(state, heir),
        Noun::Channel => of::<ChannelSettings>(state, heir),
        _ => of::<NamedObjectSettings>(
            state,
            key.and_then(|key| state.object_heir(key, &Owner::Native, defaults)),
        ),
    }
}

/// Refuses an operator's policy that can't stand beside the others.
pub(super) fn check_policy(state: &State, name: &str, policy: &PolicySettings) -> Result<(), Refusal> {
    policy.check(name)?;
    let mut others = state.policy_definitions().filter(|(other, _)| *other != name);
    others
        .find(|(_, other)| other.pattern() == policy.pattern())
        .map_or(Ok(()), |(other, _)| Err(same_pattern(name, other)))
}

fn same_pattern(name: &str, other: &str) -> Refusal {
    let text = format!("policy '{name}' has the same pattern as policy '{other}': remove one of them");
    Refusal::new(Code::NameTaken, name, text)
}

/// The policies in force.
pub(super) fn running(state: &State) -> PolicySet {
    state.policy_definitions().map(|(name, policy)| (name.clone(), policy.clone())).collect()
}

/// The policies after a reload of this file. Operators' changes stay unless the file has changed the same setting.
pub(super) fn after_reload(state: &State, file: &Declared, is_sync: bool) -> Result<PolicySet, Refusal> {
    let mut policies = running(state);
    policies.retain(|name, _| {
        (!is_sync && definition::said(state, Noun::Policy, name).is_none())
            || file.definitions.contains_key(&(Noun::Policy, name.clone()))
    });
    for written in file.definitions.range((Noun::Policy, String::new())..).map(|(_, written)| written) {
        let Some(words) = Words::if_new(state, written) else { continue };
        let name = &written.name;
        let (policy, _) = words.settle::<PolicySettings>(name, policies.get(name))?;
        Noun::Policy.check_name(name).and_then(|()| policy.check(name))?;
        policies.insert(name.clone(), policy);
    }
    let mut patterns = BTreeMap::new();
    for (name, policy) in &policies {
        patterns.insert(policy.pattern(), name).map_or(Ok(()), |other| Err(same_pattern(name, other)))?;
    }
    Ok(policies)
}

/// Applies the file's policies and defaults in one step: a part of them could discard messages that the whole keeps.
fn configure_all(broker: &mut Broker, file: &Declared, is_sync: bool) -> Result<PoliciesConfigured, Refusal> {
    let storage = &mut broker.storage;
    let (before, after) = (running(&storage.state), after_reload(&storage.state, file, is_sync)?);
    if before != after {
        storage.state.check_disk("policies")?;
    }
    let thing = |name: &String| Thing { noun: Noun::Policy, name: name.clone() };
    let mut outcome = PoliciesConfigured::default();
    for name in before.keys().filter(|name| !after.contains_key(*name)) {
        storage.record(Record::Undefined { noun: Noun::Policy, name: name.clone() }, true);
        outcome.deleted.push(thing(name));
    }
    for (name, policy) in after {
        match before.get(&name) {
            None => outcome.created.push(thing(&name)),
            Some(old) => outcome.changed.extend(
                changed(old, &policy).into_iter().map(|change| Changed { thing: thing(&name), change }),
            ),
        }
        let written = file.definitions.get(&(Noun::Policy, name.clone()));
        if let Some(words) = written.and_then(|written| Words::if_new(&storage.state, written)) {
            definitions::define(storage, &name, policy.wrap(), MadeBy::Configuration)?;
            words.record(storage, Noun::Policy, name);
        }
    }
    if storage.state.settings.defaults != file.defaults {
        storage.record(Record::DefaultsSet { defaults: Box::new(file.defaults.clone()) }, true);
    }
    Ok(outcome)
}

/// Warnings that name the subscribers whom a policy has just cut off (INT-18). Its first channels with subscribers get it at once for that.
pub(super) fn mode_warnings(broker: &mut Broker, name: &str) -> Vec<String> {
    let state = &broker.storage.state;
    let has_policy = |channel: &str| {
        let policies = state.policy_index().matching(PolicyTarget::Channel, channel);
        policies
            .iter()
            .any(|it| it.name == name && Switch::BOTH.iter().any(|one| one.is_set_in(&it.settings)))
    };
    let subscribed = federation::Exchange::of_subscribed(state).filter(|(it, _)| has_policy(&it.name));
    let first: Vec<_> =
        subscribed.take(AT_ONCE).map(|(it, before)| (it.key, it.name.clone(), before)).collect();
    let mut warnings = Vec::new();
    for (key, channel, before) in first {
        refresh_store(broker, key);
        warnings.extend(before.warnings(broker.state(), &channel));
    }
    warnings
}

/// Does one step of the work that a change has left; whether there is more.
pub(crate) fn apply_some(broker: &mut Broker) -> bool {
    // The rest of the file may give a destination values of its own.
    if broker.storage.state.runtime.is_half_applied {
        return false;
    }
    let mut reindexed = 0;
    for _ in 0..AT_ONCE {
        let state = &mut broker.storage.state;
        if reindexed >= REINDEXED {
            break;
        }
        if let Some(key) = state.inheritance.stale.pop_first() {
            reindexed += refresh_store(broker, key);
            continue;
        }
        match state.inheritance.sweep {
            None => return false,
            Some(Sweep::Stores(from)) => {
                let key = state.stores.first_key_from(from);
                let next = key.and_then(|key| key.0.checked_add(1));
                state.inheritance.sweep =
                    Some(next.map_or(Sweep::Objects(ObjectKey(0)), |it| Sweep::Stores(StoreKey(it))));
                reindexed += key.map_or(0, |key| refresh_store(broker, key));
            }
            Some(Sweep::Objects(from)) => {
                let Some(key) = state.objects.range(from..).next().map(|(key, _)| *key) else {
                    broker.storage.record(Record::PoliciesApplied, true);
                    break;
                };
                state.inheritance.sweep = Some(Sweep::Objects(ObjectKey(key.0 + 1)));
                refresh_object(broker, key);
            }
        }
    }
    true
}

/// Gives a store the settings that the rules in force give it. Returns the number of its messages if they changed.
pub(super) fn refresh_store(broker: &mut Broker, key: StoreKey) -> u64 {
    // A policy that switches interest off changes no stored value.
    if broker.storage.state.stores.peek(key).is_some_and(|store| !store.is_queue()) {
        federation::on_channel_changed(&mut broker.storage, key);
    }
    let state = &broker.storage.state;
    let fresh = state
        .stores
        .peek(key)
        .and_then(|store| Some((state.resolver().refreshed_store(&store)?, store.made_by)));
    let Some((definition, made_by)) = fresh else { return 0 };
    broker.storage.protect_outlets(key);
    broker.storage.record(Record::StoreAltered { store: key, definition, made_by }, true);
    stores::reconsider(broker, key);
    broker.storage.state.stores[key].log.len()
}

/// The same for a named object and its queue. Its consumers stay attached.
pub(super) fn refresh_object(broker: &mut Broker, key: ObjectKey) {
    let state = &broker.storage.state;
    if state.objects[&key].defers_limits() {
        refresh_limits(broker, key);
    } else if let Some(settings) = state.resolver().refreshed_object(&state.objects[&key]) {
        store_settings(broker, key, settings);
    }
}
