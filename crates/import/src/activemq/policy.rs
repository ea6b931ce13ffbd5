//! Policies for destinations, redelivery and dead letters: `[defaults.queue]`, and settings of single queues.

use super::{DEAD_LETTERS, Importer};
use crate::Fate;
use crate::xml::{Element, Known, children, tag};
use postroad_model::name::queue_pattern_matches;
use postroad_model::settings::{QueueSettings, RedeliverySettings};

/// Settings for the queues that match a pattern.
pub(super) struct Policy {
    pattern: String,
    settings: QueueSettings,
}

/// Attributes of `policyEntry` that become nothing.
const ENTRY: &[Known] = &[
    (
        &["producerFlowControl", "memoryLimit", "storeUsageHighWaterMark", "blockedProducerWarningInterval"],
        Fate::Needless,
        "messages wait on disk, and producers wait where there is no room",
    ),
    (
        &[
            "optimizedDispatch",
            "lazyDispatch",
            "useCache",
            "maxPageSize",
            "maxBrowsePageSize",
            "cursorMemoryHighWaterMark",
            "expireMessagesPeriod",
            "maxExpirePageSize",
            "reduceMemoryFootprint",
            "queueBrowserPrefetch",
            "usePrefetchExtension",
            "enableAudit",
            "maxAuditDepth",
            "maxProducersToAudit",
            "optimizeMessageStoreInFlightLimit",
            "strictOrderDispatch",
            "advancedNetworkStatisticsEnabled",
            "advancedMessageStatisticsEnabled",
            "tempQueue",
            "tempTopic",
            "prioritizedMessages",
            "persistJMSRedelivered",
            "allConsumersExclusiveByDefault",
            "doOptimzeMessageStorage",
            "durableTopicPrefetch",
            "topicPrefetch",
        ],
        Fate::Needless,
        "",
    ),
    (
        &["queuePrefetch"],
        Fate::Missing,
        "clients say how many messages they take at once; [broker] max_window bounds all",
    ),
    (
        &[
            "gcInactiveDestinations",
            "inactiveTimeoutBeforeGC",
            "inactiveTimoutBeforeGC",
            "gcWithNetworkConsumers",
        ],
        Fate::Missing,
        "queues that were made by first use stay until somebody deletes them",
    ),
    (
        &[
            "advisoryForConsumed",
            "advisoryForDelivery",
            "advisoryForDiscardingMessages",
            "advisoryForFastProducers",
            "advisoryForSlowConsumers",
            "advisoryWhenFull",
            "sendAdvisoryIfNoConsumers",
            "includeBodyForAdvisory",
        ],
        Fate::Missing,
        "there are no advisories: ask the REST interface, or read the metrics",
    ),
    (
        &["timeBeforeDispatchStarts", "consumersBeforeDispatchStarts"],
        Fate::Missing,
        "set consumers_before_dispatch and delay_before_dispatch of the queue",
    ),
];

/// Attributes of dead-letter strategies that become nothing.
const STRATEGY: &[Known] = &[
    (
        &["useQueueForQueueMessages", "useQueueForTopicMessages", "topicPrefix", "topicSuffix"],
        Fate::Needless,
        "dead letters are in queues",
    ),
    (&["enableAudit", "maxAuditDepth", "maxProducersToAudit"], Fate::Needless, ""),
    (&["processNonPersistent"], Fate::Changed, "messages that are not persistent become dead letters too"),
    (&["expiration"], Fate::Missing, "dead letters do not expire"),
];

impl Importer<'_> {
    /// Reads all policies; that for every queue becomes `[defaults.queue]`.
    pub(super) fn policies(&mut self, broker: Element<'_>) {
        let mut entries = Vec::new();
        for block in children(broker).filter(|block| tag(*block) == "destinationPolicy") {
            self.reading.container(block);
            for map in children(block) {
                self.reading.container(map);
                for list in children(map) {
                    self.reading.container(list);
                    entries.extend(children(list).filter(|entry| tag(*entry) == "policyEntry"));
                }
            }
        }
        let is_default = |entry: &Element<'_>| {
            entry.attribute("queue") == Some(">") || tag_of_parent(*entry) == "defaultEntry"
        };
        let (first, others): (Vec<_>, Vec<_>) = entries.into_iter().partition(is_default);
        self.queue_base = self.original.clone();
        if let Some(entry) = first.first() {
            self.queue_base = self.policy(*entry, true);
        }
        for entry in first.iter().skip(1).chain(&others) {
            let settings = self.policy(*entry, false);
            if let Some(pattern) = self.reading.text(*entry, "queue") {
                self.policies.push(Policy { pattern, settings });
            }
        }
        self.redelivery(broker);
    }

    fn policy(&mut self, entry: Element<'_>, is_default: bool) -> QueueSettings {
        let mut settings = self.original.clone();
        let is_queue = entry.has_attribute("queue") || tag_of_parent(entry) == "defaultEntry";
        self.reading.container(entry);
        let is_exact = entry.attribute("queue").is_some_and(|name| !name.contains(['*', '>']));
        let (fate, note) = match (is_default, is_exact) {
            (true, _) => (Fate::Taken, "[defaults.queue]"),
            (false, true) => (Fate::Taken, "[[queue]]"),
            _ => (
                Fate::Changed,
                "the settings of the matching queues in this file; others have [defaults.queue]",
            ),
        };
        self.reading.attribute(entry, "queue", fate, note);
        self.reading.attribute(entry, "topic", Fate::Needless, "topics have no settings by pattern");
        if is_queue {
            self.queue_flags(entry, &mut settings);
        }
        self.reading.known(entry, ENTRY);
        for child in children(entry) {
            match tag(child) {
                "deadLetterStrategy" if is_queue => self.dead_letters(child, is_default, &mut settings),
                "deadLetterStrategy" => {
                    self.reading.whole(
                        child,
                        Fate::Changed,
                        "dead letters of subscriptions go to the broker's dead-letter queue",
                    );
                }
                "pendingQueuePolicy"
                | "pendingSubscriberPolicy"
                | "pendingDurableSubscriberPolicy"
                | "dispatchPolicy"
                | "messageGroupMapFactory" => self.reading.whole(child, Fate::Needless, ""),
                "networkBridgeFilterFactory" => {
                    let note = "a message does not go back to a broker that it has passed";
                    self.reading.whole(child, Fate::Missing, note);
                }
                "pendingMessageLimitStrategy" | "slowConsumerStrategy" => {
                    self.reading.whole(
                        child,
                        Fate::Missing,
                        "slow consumers keep all their messages, on disk",
                    );
                }
                "subscriptionRecoveryPolicy" => {
                    let note =
                        "to read old messages, define the topic as a [[channel]] with retention = \"log\"";
                    self.reading.whole(child, Fate::Missing, note);
                }
                _ => {}
            }
        }
        settings
    }

    fn queue_flags(&mut self, entry: Element<'_>, settings: &mut QueueSettings) {
        if let Some(on) = self.reading.flag(entry, "persistJMSRedelivered") {
            settings.redelivery.persist_count_before_delivery = on;
            let setting = "persist_count_before_delivery";
            self.reading.attribute(entry, "persistJMSRedelivered", Fate::Taken, setting);
        }
        if let Some(on) = self.reading.flag(entry, "allConsumersExclusiveByDefault") {
            settings.exclusive = on;
            self.reading.attribute(entry, "allConsumersExclusiveByDefault", Fate::Taken, "exclusive");
        }
        if let Some(on) = self.reading.flag(entry, "prioritizedMessages") {
            settings.max_priority = if on { 9 } else { 0 };
            self.reading.attribute(entry, "prioritizedMessages", Fate::Taken, "max_priority");
        }
    }

    fn dead_letters(&mut self, block: Element<'_>, is_default: bool, settings: &mut QueueSettings) {
        self.reading.container(block);
        for strategy in children(block) {
            match tag(strategy) {
                "individualDeadLetterStrategy" => {
                    settings.redelivery.dead_letter_per_source = true;
                    self.reading.note(
                        strategy,
                        Fate::Changed,
                        "dead_letter_per_source: the dead letters of queue X are in ActiveMQ.DLQ.X",
                    );
                    let as_ours = strategy.attribute("queuePrefix") == Some("ActiveMQ.DLQ.");
                    let fate = if as_ours { Fate::Taken } else { Fate::Changed };
                    self.reading.attribute(
                        strategy,
                        "queuePrefix",
                        fate,
                        "the dead letters of queue X are in ActiveMQ.DLQ.X",
                    );
                    let note = "the dead letters of queue X are in ActiveMQ.DLQ.X";
                    self.reading.attribute(strategy, "queueSuffix", Fate::Changed, note);
                }
                "sharedDeadLetterStrategy" => self.shared_dead_letters(strategy, settings),
                "discarding" | "discardingDeadLetterStrategy" => {
                    self.reading.whole(
                        strategy,
                        Fate::Missing,
                        "dead letters are kept until somebody deletes them",
                    );
                    continue;
                }
                _ => continue,
            }
            if let Some(expired) = self.reading.flag(strategy, "processExpired") {
                if !expired {
                    settings.expiry_queue = None;
                }
                // A queue can't be without what [defaults.queue] gives it.
                let inherits = !expired && !is_default && self.queue_base.expiry_queue.is_some();
                let (fate, note) = match (expired, inherits) {
                    (true, _) => (Fate::Taken, "expiry_queue"),
                    (false, false) => (Fate::Taken, "no expiry_queue: expired messages are dropped"),
                    (false, true) => {
                        (Fate::Changed, "expired messages go to the expiry_queue of [defaults.queue]")
                    }
                };
                self.reading.attribute(strategy, "processExpired", fate, note);
            }
            self.reading.known(strategy, STRATEGY);
        }
    }

    fn shared_dead_letters(&mut self, strategy: Element<'_>, settings: &mut QueueSettings) {
        self.reading.note(strategy, Fate::Taken, "dead_letter_queue");
        for holder in children(strategy).filter(|holder| tag(*holder) == "deadLetterQueue") {
            let named = children(holder).find_map(|queue| self.reading.text(queue, "physicalName"));
            let Some(name) = named.filter(|name| name != DEAD_LETTERS) else { continue };
            settings.redelivery.dead_letter_queue = Some(name.clone());
            settings.expiry_queue = Some(name);
            self.reading.whole(holder, Fate::Taken, "dead_letter_queue and expiry_queue");
        }
    }

    /// The settings of a queue: of the most specific policy that matches.
    pub(super) fn settings_of(&self, queue: &str) -> QueueSettings {
        let matching = self.policies.iter().filter(|policy| queue_pattern_matches(&policy.pattern, queue));
        let literal = |policy: &&Policy| specificity(&policy.pattern);
        let mut settings =
            matching.max_by_key(literal).map_or(&self.queue_base, |policy| &policy.settings).clone();
        for own in [&mut settings.expiry_queue, &mut settings.redelivery.dead_letter_queue] {
            // A queue can't take its own dead letters. The broker's takes them.
            if own.as_deref() == Some(queue) {
                *own = Some(DEAD_LETTERS.to_owned());
            }
        }
        settings
    }

    /// Queues with a policy of their own are defined, so that they have it.
    pub(super) fn policies_for_named_queues(&mut self) {
        let names = self.policies.iter().map(|policy| policy.pattern.clone());
        let names: Vec<String> = names.filter(|name| !name.contains(['*', '>'])).collect();
        for name in names {
            // A name that can't be a queue's never had messages here.
            self.queue(&name).ok();
        }
    }

    /// Reads the plugin that delivers again at the broker.
    fn redelivery(&mut self, broker: Element<'_>) {
        let plugins = children(broker).filter(|block| tag(*block) == "plugins").flat_map(children);
        for plugin in plugins.filter(|plugin| tag(*plugin) == "redeliveryPlugin") {
            self.reading.note(plugin, Fate::Taken, "redelivery settings of queues");
            let note = "messages that fail too often become dead letters";
            for name in ["fallbackToDeadLetter", "sendToDlqIfMaxRetriesExceeded"] {
                self.reading.attribute(plugin, name, Fate::Needless, note);
            }
            let mut entries: Vec<_> = plugin.descendants().skip(1).filter(Element::is_element).collect();
            entries.iter().for_each(|element| self.reading.container(*element));
            entries.retain(|element| tag(*element) == "redeliveryPolicy" && !element.has_attribute("topic"));
            // The most specific one comes last, and wins.
            entries.sort_by_key(|entry| entry.attribute("queue").map(specificity));
            entries.into_iter().for_each(|entry| self.redelivery_policy(entry));
        }
    }

    fn redelivery_policy(&mut self, entry: Element<'_>) {
        let queue = self.reading.text(entry, "queue").filter(|queue| queue != ">");
        let mut settings =
            queue.as_deref().map_or_else(|| self.queue_base.clone(), |queue| self.settings_of(queue));
        let redelivery = &mut settings.redelivery;
        // A policy inherits nothing from a wider one.
        copy_attempts(&self.original.redelivery, redelivery);
        let reading = &mut self.reading;
        if let Some(count) = reading.number(entry, "maximumRedeliveries", -1..=i32::MAX - 1) {
            redelivery.max_delivery_attempts = if count < 0 { -1 } else { count + 1 };
            reading.attribute(
                entry,
                "maximumRedeliveries",
                Fate::Taken,
                "max_delivery_attempts, the first one included",
            );
        }
        for name in ["initialRedeliveryDelay", "redeliveryDelay"] {
            if let Some(delay) = reading.number(entry, name, 0..=u64::from(u32::MAX)) {
                redelivery.redelivery_delay = delay;
                reading.attribute(entry, name, Fate::Taken, "redelivery_delay");
            }
        }
        if let Some(delay) = reading.number(entry, "maximumRedeliveryDelay", 0..=u64::from(u32::MAX)) {
            redelivery.max_redelivery_delay = Some(delay);
            reading.attribute(entry, "maximumRedeliveryDelay", Fate::Taken, "max_redelivery_delay");
        }
        let grows = reading.flag(entry, "useExponentialBackOff") == Some(true);
        if let Some(factor) = reading.number(entry, "backOffMultiplier", 0.0..=1_000.0) {
            redelivery.redelivery_multiplier = if grows { factor } else { 1.0 };
            reading.attribute(entry, "backOffMultiplier", Fate::Taken, "redelivery_multiplier");
        } else if grows {
            redelivery.redelivery_multiplier = 5.0;
        }
        reading.attribute(entry, "useExponentialBackOff", Fate::Taken, "redelivery_multiplier");
        reading.attribute(entry, "queue", Fate::Taken, "the queue's settings");
        for policy in &mut self.policies {
            if queue.as_ref().is_none_or(|pattern| queue_pattern_matches(pattern, &policy.pattern)) {
                copy_attempts(redelivery, &mut policy.settings.redelivery);
            }
        }
        match queue {
            Some(pattern) => {
                self.policies.retain(|policy| policy.pattern != pattern);
                self.policies.push(Policy { pattern, settings });
            }
            None => self.queue_base = settings,
        }
    }
}

fn specificity(pattern: &str) -> (bool, usize) {
    let wild = pattern.find(['*', '>']);
    (wild.is_none(), wild.unwrap_or(pattern.len()))
}

/// Copies the settings that a `redeliveryPolicy` decides.
const fn copy_attempts(from: &RedeliverySettings, to: &mut RedeliverySettings) {
    to.max_delivery_attempts = from.max_delivery_attempts;
    to.redelivery_delay = from.redelivery_delay;
    to.max_redelivery_delay = from.max_redelivery_delay;
    to.redelivery_multiplier = from.redelivery_multiplier;
}

fn tag_of_parent(element: Element<'_>) -> &str {
    element.parent_element().map_or("", |parent| parent.tag_name().name())
}
