//! An operator who creates, changes and deletes policies during a history of one broker or one cluster.

use crate::broker::Input;
use crate::catalogue::Catalogue;
use crate::profile::Feature;
use crate::random::Random;
use crate::world::World;
use postroad_engine::admin::Request;
use postroad_model::definition::{Definition, Noun, PolicySettings, PolicyTarget};

/// Defines the first policies, before any destination exists.
pub fn define(world: &mut World) {
    if world.profile.has(Feature::Policies) {
        for _ in 0..world.feature_random.below(4) {
            change(world, &Catalogue::default());
        }
    }
}

/// Now and then changes a policy.
pub fn administer(world: &mut World, names: &Catalogue) {
    if world.profile.has(Feature::Policies) && world.feature_random.one_in(60) {
        change(world, names);
    }
}

/// Requests that delete all policies.
#[must_use]
pub fn deletions(world: &World) -> Vec<Request> {
    world.ledger.policies.keys().cloned().map(deletion).collect()
}

const fn deletion(name: String) -> Request {
    Request::DeleteDefinition { noun: Noun::Policy, name }
}

fn change(world: &mut World, names: &Catalogue) {
    let random = &mut world.feature_random;
    let existing: Vec<&String> = world.ledger.policies.keys().collect();
    let request = match random.pick(&existing) {
        Some(&name) if random.one_in(4) => deletion(name.clone()),
        _ => {
            let policy = policy(random, names);
            let name = policy.default_name().unwrap_or_default();
            Request::PutDefinition { name, definition: Definition::Policy(Box::new(policy)) }
        }
    };
    world.note(|| format!("operator: {request:?}"));
    if let Some(broker) = &mut world.broker {
        broker.push(Input::Admin(Box::new(request)));
    }
}

/// A policy for one name, for all names of one level, or for all names.
fn policy(random: &mut Random, names: &Catalogue) -> PolicySettings {
    let (target, stores, wildcards) = match random.below(4) {
        0 => (PolicyTarget::Subscription, &names.channels, ["+", "#"]),
        1 => (PolicyTarget::Channel, &names.channels, ["+", "#"]),
        _ => (PolicyTarget::Queue, &names.queues, ["*", ">"]),
    };
    let pattern = match random.pick(stores) {
        Some(name) if random.one_in(3) => name,
        _ => wildcards[random.index(2)],
    };
    let mut policy = PolicySettings::of(target, pattern);
    let mut candidates = Vec::new();
    if target != PolicyTarget::Subscription {
        candidates.extend([
            ("ttl", random.range(100, 5_000).into()),
            ("capacity", random.range(5, 60).into()),
            ("honour_capacity", false.into()),
        ]);
    }
    if target != PolicyTarget::Channel {
        candidates.extend([
            ("max_delivery_attempts", random.range(1, 4).into()),
            ("redelivery_delay", random.range(1, 500).into()),
            ("dead_letter_queue", "DLQ.{name}".into()),
            ("expiry_queue", "grave".into()),
        ]);
    }
    match target {
        PolicyTarget::Queue => candidates.push(("max_priority", random.range(1, 9).into())),
        PolicyTarget::Channel => candidates.push(("retention", "interest".into())),
        PolicyTarget::Subscription => {}
    }
    for (setting, value) in candidates {
        if random.one_in(3) {
            policy.values.insert(setting.to_owned(), value);
        }
    }
    policy
}
