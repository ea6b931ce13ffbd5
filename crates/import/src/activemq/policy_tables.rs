//! Writes `[[policy]]` tables. ActiveMQ takes all settings from the one entry that matches best, and Postroad takes each setting from
//! the best policy that has it. So a policy writes every setting that any entry of its kind changes.

use super::patterns::{destinations, is_pattern};
use super::{DEAD_LETTERS, Importer};
use crate::Fate;
use crate::document::Head;
use crate::xml::Element;
use postroad_model::definition::{PolicySettings, PolicyTarget};
use postroad_model::fields::{Members, Settings, show};
use postroad_model::inherit::{NAME_PLACEHOLDER, Policies, Policy};
use postroad_model::settings::QueueSettings;
use std::collections::{BTreeMap, BTreeSet};

/// The settings that a `policyEntry` decides.
const OF_ENTRY: [&str; 12] = [
    "block_timeout",
    "block_when_full",
    "consumers_before_dispatch",
    "dead_letter_queue",
    "default_prefetch",
    "delay_before_dispatch",
    "discard_non_persistent",
    "exclusive",
    "expiry_queue",
    "max_bytes",
    "max_priority",
    "persist_count_before_delivery",
];
/// Those of them that subscriptions have.
const OF_TOPIC_ENTRY: [&str; 3] = ["dead_letter_queue", "discard_non_persistent", "expiry_queue"];
/// The settings that a `redeliveryPolicy` decides.
const OF_REDELIVERY: [&str; 5] = [
    "max_delivery_attempts",
    "max_redelivery_delay",
    "redelivery_delay",
    "redelivery_multiplier",
    "retry_rejected",
];
/// The pattern of the policy that gives all subscriptions ActiveMQ's defaults.
pub(super) const ALL_TOPICS: &str = "#";

/// The settings of a queue, with those that are left out at their defaults.
fn show_all(settings: &QueueSettings) -> Members {
    let mut members = show(settings);
    for switch in ["block_when_full", "discard_non_persistent", "retry_rejected"] {
        members.entry(switch).or_insert(false.into());
    }
    for limit in ["block_timeout", "consumers_before_dispatch", "delay_before_dispatch", "max_bytes"] {
        members.entry(limit).or_insert(0.into());
    }
    members.entry("default_prefetch").or_insert(1_000.into());
    members
}

/// Topics of ActiveMQ have dots between their levels.
fn topic_pattern(name: &str) -> String {
    if is_pattern(name) { format!("+/$dots/{name}") } else { name.to_owned() }
}

/// For each entry, the values of those `keys` in which any entry differs from `base`.
fn complete(
    entries: impl Iterator<Item = (String, QueueSettings)>,
    keys: &[&str],
    base: &QueueSettings,
) -> Vec<(String, Members)> {
    let base = show_all(base);
    let mut entries: Vec<(String, Members)> =
        entries.map(|(pattern, settings)| (pattern, show_all(&settings))).collect();
    let is_used = |key: &&&str| entries.iter().any(|(_, settings)| settings.get(**key) != base.get(**key));
    let used: Vec<&&str> = keys.iter().filter(is_used).collect();
    for (_, settings) in &mut entries {
        settings.retain(|key, _| used.contains(&&key.as_str()));
    }
    entries
}

/// Gives the queue `own` the entry that matches `name` best, or `base`, unless that is its best entry anyway.
fn share_entry<S: Clone>(entries: &mut BTreeMap<String, S>, name: &str, own: &str, base: &S) {
    let policy =
        |it: &String| Policy { name: it.clone(), settings: PolicySettings::of(PolicyTarget::Queue, it) };
    let index = Policies::new(entries.keys().map(policy));
    let best = |queue| index.matching(PolicyTarget::Queue, queue).first().map(|it| &it.name);
    let settings = best(name).and_then(|pattern| entries.get(pattern)).unwrap_or(base).clone();
    if best(name) != best(own) {
        entries.insert(own.to_owned(), settings);
    }
}

impl Importer<'_> {
    /// The valid patterns in the attribute `queue` or `topic` of an entry, as policies have them.
    pub(super) fn policy_patterns(&mut self, entry: Element<'_>, is_topic: bool) -> Vec<String> {
        let target = if is_topic { PolicyTarget::Subscription } else { PolicyTarget::Queue };
        let Some(list) = self.reading.text(entry, target.key()) else { return Vec::new() };
        let (mut patterns, mut refused) = (Vec::new(), None);
        for (name, _) in destinations(&list, is_topic) {
            let pattern = if is_topic { topic_pattern(name) } else { name.to_owned() };
            match PolicySettings::of(target, &pattern).conflicts().first() {
                None => patterns.push(pattern),
                Some(fault) => refused = Some(fault.sentence("a policy")),
            }
        }
        match refused {
            Some(why) => self.reading.attribute(entry, target.key(), Fate::Missing, &why),
            None => self.reading.attribute(entry, target.key(), Fate::Taken, "[[policy]]"),
        }
        patterns
    }

    /// Only a policy can name a dead-letter queue after its source, so the entry for all queues may need one.
    pub(super) fn move_placeholders_to_policy(&mut self) {
        let letters = self.queue_base.redelivery.dead_letter_queue.as_ref();
        if letters.is_some_and(|name| name.contains(NAME_PLACEHOLDER)) {
            self.policies.insert(">".to_owned(), self.queue_base.clone());
            self.queue_base.redelivery.dead_letter_queue = None;
            self.queue_base.expiry_queue =
                self.queue_base.expiry_queue.as_ref().map(|_| DEAD_LETTERS.to_owned());
        }
    }

    /// The settings of a `[[queue]]`. It inherits all of them, but it can't take its own dead letters: the broker's queue does.
    pub(super) fn own_settings(&self, queue: &str) -> QueueSettings {
        let mut settings = self.queue_base.clone();
        for outlet in [&mut settings.expiry_queue, &mut settings.redelivery.dead_letter_queue] {
            if outlet.as_deref() == Some(queue) {
                *outlet = Some(DEAD_LETTERS.to_owned());
            }
        }
        settings
    }

    /// The milliseconds after which an offline durable subscription is deleted. ActiveMQ has -1 for never.
    fn offline_timeout(&mut self, broker: Element<'_>) -> Option<i64> {
        const NAME: &str = "offlineDurableSubscriberTimeout";
        let timeout = self.reading.number(broker, NAME, -1..=i64::MAX)?;
        self.reading.attribute(broker, NAME, Fate::Taken, "[[policy]] offline_timeout");
        (timeout >= 0).then_some(timeout.max(1))
    }

    /// Writes all policies, and defines the queues that they name.
    pub(super) fn write_policies(&mut self, broker: Element<'_>) {
        // The consumers of a composite queue read a queue of another name.
        for name in &self.composite_queues {
            let own = format!("{name}.own");
            if self.queues.contains(&own) {
                share_entry(&mut self.policies, name, &own, &self.queue_base);
                share_entry(&mut self.redeliveries, name, &own, &self.queue_base.redelivery);
            }
        }
        let entries = complete(self.policies.clone().into_iter(), &OF_ENTRY, &self.queue_base);
        let as_queue =
            |(pattern, redelivery)| (pattern, QueueSettings { redelivery, ..QueueSettings::default() });
        let redeliveries =
            complete(self.redeliveries.clone().into_iter().map(as_queue), &OF_REDELIVERY, &self.queue_base);
        let mut tables: BTreeMap<(PolicyTarget, String), Members> = BTreeMap::new();
        for (pattern, mut settings) in entries.into_iter().chain(redeliveries) {
            tables.entry((PolicyTarget::Queue, pattern)).or_default().append(&mut settings);
        }
        tables
            .entry((PolicyTarget::Queue, ">".to_owned()))
            .or_default()
            .append(&mut self.mirrored_queues(broker));
        let all_topics = self.topic_policies.remove(ALL_TOPICS).unwrap_or_else(|| self.original.clone());
        for (pattern, settings) in
            complete(self.topic_policies.clone().into_iter(), &OF_TOPIC_ENTRY, &all_topics)
        {
            tables.insert((PolicyTarget::Subscription, pattern), settings);
        }
        // `[defaults]` does not reach the subscriptions of clients.
        let keys = [&OF_TOPIC_ENTRY[..], &["max_delivery_attempts"]].concat();
        for (pattern, settings) in
            complete([(ALL_TOPICS.to_owned(), all_topics)].into_iter(), &keys, &QueueSettings::default())
        {
            tables.insert((PolicyTarget::Subscription, pattern), settings);
        }
        if let Some(timeout) = self.offline_timeout(broker) {
            let all = tables.entry((PolicyTarget::Subscription, ALL_TOPICS.to_owned())).or_default();
            all.insert("offline_timeout".to_owned(), format!("{timeout}ms").into());
        }
        for ((target, pattern), settings) in tables.into_iter().filter(|(_, settings)| !settings.is_empty()) {
            let table = self.out.add(Head::Policy).set(target.key(), pattern);
            for (key, value) in settings {
                table.set(&key, if value.is_null() { "".into() } else { value });
            }
        }
        let all = self.policies.values().chain([&self.queue_base]);
        let letters = all.filter_map(|settings| settings.redelivery.dead_letter_queue.as_ref());
        let expiring = self.dead_letter_ttls.iter().filter(|(_, ttl)| **ttl > 0).map(|(name, _)| name);
        let names = self.policies.keys().chain(self.redeliveries.keys()).chain(letters).chain(expiring);
        let names: BTreeSet<String> =
            names.filter(|name| !is_pattern(name) && !name.contains(NAME_PLACEHOLDER)).cloned().collect();
        for name in names {
            // A name that is refused has its entry already.
            self.queue(&name).ok();
        }
    }
}
