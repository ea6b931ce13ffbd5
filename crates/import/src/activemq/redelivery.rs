//! The plugin that delivers again at the broker: attempts and delays of queues.

use super::Importer;
use super::security::plugins;
use crate::Fate;
use crate::xml::{Element, tag};
use postroad_model::settings::RedeliverySettings;

/// ActiveMQ's default: the first delivery, and six more.
const ATTEMPTS: i32 = 7;

/// ActiveMQ's default for both delays, in milliseconds.
const DELAY: u64 = 1_000;

/// Stands for a delay that grows without a limit: 30 days. Postroad's own default is ten times the first delay.
const NO_LIMIT: u64 = 30 * 86_400_000;

impl Importer<'_> {
    pub(super) fn redelivery(&mut self, broker: Element<'_>) {
        let mut fallback = None;
        for plugin in plugins(broker).filter(|plugin| tag(*plugin) == "redeliveryPlugin") {
            self.reading.note(plugin, Fate::Taken, "mapped to the redelivery settings of queues");
            for name in ["fallbackToDeadLetter", "sendToDlqIfMaxRetriesExceeded"] {
                let fate =
                    if self.reading.is(plugin, name) == Some(true) { Fate::Needless } else { Fate::Missing };
                self.reading.attribute(
                    plugin,
                    name,
                    fate,
                    "messages are dead-lettered after the last delivery attempt",
                );
            }
            for entry in plugin.descendants().skip(1).filter(Element::is_element) {
                self.reading.container(entry);
                if tag(entry) != "redeliveryPolicy" || entry.has_attribute("topic") {
                    continue;
                }
                let settings = self.redelivery_policy(entry);
                if !entry.has_attribute("queue") {
                    fallback = Some(settings);
                    continue;
                }
                let patterns = self.policy_patterns(entry, false);
                self.redeliveries.extend(patterns.into_iter().map(|pattern| (pattern, settings.clone())));
            }
        }
        if let Some(all) = self.redeliveries.remove(">").or(fallback) {
            copy_attempts(&all, &mut self.queue_base.redelivery);
        }
    }

    /// A policy inherits nothing from a wider one.
    fn redelivery_policy(&mut self, entry: Element<'_>) -> RedeliverySettings {
        let mut settings = self.original.redelivery.clone();
        // The plugin acts when a client gives up.
        settings.retry_rejected = true;
        settings.max_delivery_attempts = ATTEMPTS;
        let reading = &mut self.reading;
        if let Some(count) = reading.number(entry, "maximumRedeliveries", -1..=i32::MAX - 1) {
            settings.max_delivery_attempts = if count < 0 { -1 } else { count + 1 };
            let note = "mapped to max_delivery_attempts, including the first attempt";
            reading.attribute(entry, "maximumRedeliveries", Fate::Taken, note);
        }
        let delays = ["initialRedeliveryDelay", "redeliveryDelay"];
        let [first, later] = delays.map(|name| reading.number(entry, name, 0..=NO_LIMIT));
        let factor = reading.number(entry, "backOffMultiplier", 0.0..=1_000.0);
        let limit = reading.number(entry, "maximumRedeliveryDelay", -1..=i64::MAX);
        let switch = reading.flag(entry, "useExponentialBackOff");
        let grows = switch == Some(true) && factor.is_none_or(|factor| factor > 1.0);
        // ActiveMQ waits the initial delay first. Then it multiplies that, or waits the other delay.
        let (start, rest) = (first.unwrap_or(DELAY), later.unwrap_or(DELAY));
        let is_exact = start == rest || (grows && start > 0);
        settings.redelivery_delay = match grows {
            true if start > 0 => start,
            true => rest,
            false => later.unwrap_or(start),
        };
        if grows {
            settings.redelivery_multiplier = factor.unwrap_or(5.0);
            let limit = limit.and_then(|limit| u64::try_from(limit).ok()).unwrap_or(NO_LIMIT);
            settings.max_redelivery_delay = Some(limit.clamp(settings.redelivery_delay, NO_LIMIT));
        }
        let (fate, delay) = match is_exact {
            true => (Fate::Taken, "redelivery_delay"),
            false => (Fate::Changed, "a single redelivery_delay applies to all redeliveries"),
        };
        for (name, is_read, fate, note) in [
            (delays[0], first.is_some(), fate, delay),
            (delays[1], later.is_some(), fate, delay),
            ("backOffMultiplier", factor.is_some(), Fate::Taken, "redelivery_multiplier"),
            ("useExponentialBackOff", switch.is_some(), Fate::Taken, "redelivery_multiplier"),
            (
                "maximumRedeliveryDelay",
                limit.is_some(),
                Fate::Taken,
                "mapped to max_redelivery_delay, if backoff is enabled",
            ),
        ] {
            if is_read {
                reading.attribute(entry, name, fate, note);
            }
        }
        settings
    }
}

/// Copies the settings that a `redeliveryPolicy` decides.
const fn copy_attempts(from: &RedeliverySettings, to: &mut RedeliverySettings) {
    to.max_delivery_attempts = from.max_delivery_attempts;
    to.retry_rejected = from.retry_rejected;
    to.redelivery_delay = from.redelivery_delay;
    to.max_redelivery_delay = from.max_redelivery_delay;
    to.redelivery_multiplier = from.redelivery_multiplier;
}
