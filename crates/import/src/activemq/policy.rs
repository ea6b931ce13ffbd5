//! Policies for destinations, and dead letters: `[defaults.queue]`, and settings of single queues.

use super::patterns::{destinations, is_pattern};
use super::{DEAD_LETTERS, Importer};
use crate::Fate;
use crate::xml::{Element, Known, children, tag};
use postroad_model::name::check_queue_name;
use postroad_model::settings::QueueSettings;
use std::collections::BTreeSet;

/// The entry of a pattern that is not that of all queues.
pub(super) const FOR_NAMED_QUEUES: &str =
    "the settings of the matching queues in this file; others have [defaults.queue]";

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
            "advancedNetworkStatisticsEnabled",
            "advancedMessageStatisticsEnabled",
            "tempQueue",
            "tempTopic",
            "persistJMSRedelivered",
            "allConsumersExclusiveByDefault",
            "doOptimzeMessageStorage",
            "durableTopicPrefetch",
            "topicPrefetch",
        ],
        Fate::Needless,
        "",
    ),
    (&["prioritizedMessages"], Fate::Missing, "subscribers get messages in the order of publication"),
    (&["strictOrderDispatch"], Fate::Missing, "consumers take turns, unless the queue is exclusive"),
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
        Fate::Needless,
        "nothing is deleted by it",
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
        "there are no such advisories: ask the REST interface, or read the metrics",
    ),
    (
        &["timeBeforeDispatchStarts", "consumersBeforeDispatchStarts"],
        Fate::Missing,
        "set consumers_before_dispatch and delay_before_dispatch of the queue",
    ),
];

/// Dispatch policies that neither prefer nor skip a consumer.
const PLAIN_DISPATCH: [&str; 3] =
    ["roundRobinDispatchPolicy", "simpleDispatchPolicy", "strictOrderDispatchPolicy"];

/// Attributes of dead-letter strategies that become nothing.
const STRATEGY: &[Known] = &[
    (
        &["useQueueForQueueMessages", "useQueueForTopicMessages", "topicPrefix", "topicSuffix"],
        Fate::Needless,
        "dead letters are in queues",
    ),
    (&["enableAudit", "maxAuditDepth", "maxProducersToAudit"], Fate::Needless, ""),
    (&["processNonPersistent"], Fate::Changed, "messages that are not persistent always become dead letters"),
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
        self.idle_queues(broker, &entries);
        self.slow_subscribers(&entries);
        let is_for_all = |entry: &Element<'_>| self.reading.peek(*entry, "queue").as_deref() == Some(">");
        let is_fallback = |entry: &Element<'_>| tag_of_parent(*entry) == "defaultEntry";
        let (mut first, others): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|entry| is_for_all(entry) || is_fallback(entry));
        first.sort_by_key(is_fallback);
        self.queue_base = self.original.clone();
        if let Some((entry, rest)) = first.split_first() {
            self.queue_base = self.policy(*entry, true);
            let note = format!("the entry in line {} counts for all queues", self.reading.line(*entry));
            rest.iter().for_each(|other| self.reading.whole(*other, Fate::Missing, &note));
        }
        for entry in others {
            let settings = self.policy(entry, false);
            let list = self.reading.text(entry, "queue");
            for (pattern, _) in list.iter().flat_map(|list| destinations(list, false)) {
                self.policies.0.insert(pattern.to_owned(), settings.clone());
            }
        }
        self.redelivery(broker);
    }

    fn policy(&mut self, entry: Element<'_>, is_default: bool) -> QueueSettings {
        let mut settings = self.original.clone();
        let is_queue = entry.has_attribute("queue") || tag_of_parent(entry) == "defaultEntry";
        self.reading.container(entry);
        let is_exact = self.reading.text(entry, "queue").is_some_and(|name| !is_pattern(&name));
        let (fate, note) = match (is_default, is_exact) {
            (true, _) => (Fate::Taken, "[defaults.queue]"),
            (false, true) => (Fate::Taken, "[[queue]]"),
            _ => (Fate::Changed, FOR_NAMED_QUEUES),
        };
        let names = self.reading.peek(entry, "queue").filter(|_| is_exact && !is_default);
        let mut names = names.iter().flat_map(|list| destinations(list, false));
        match names.find_map(|(name, _)| check_queue_name(name).err()) {
            Some(refusal) => self.reading.attribute(entry, "queue", Fate::Missing, &refusal.message),
            None => self.reading.attribute(entry, "queue", fate, note),
        }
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
                "dispatchPolicy" if children(child).any(|policy| !PLAIN_DISPATCH.contains(&tag(policy))) => {
                    self.reading.whole(
                        child,
                        Fate::Missing,
                        "every matching consumer gets its turn or its copy",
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
                "slowConsumerStrategy" => {
                    self.reading.whole(child, Fate::Missing, "slow consumers stay connected");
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
                        "dead_letter_per_source: the dead letters of queue X are in ActiveMQ.DLQ.X, its expired messages in ActiveMQ.DLQ",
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
            if self.reading.is(strategy, "processNonPersistent") == Some(true) {
                self.reading.attribute(strategy, "processNonPersistent", Fate::Taken, "as by default");
            }
            self.reading.known(strategy, STRATEGY);
        }
    }

    fn shared_dead_letters(&mut self, strategy: Element<'_>, settings: &mut QueueSettings) {
        self.reading.note(strategy, Fate::Taken, "dead_letter_queue");
        for holder in children(strategy).filter(|holder| tag(*holder) == "deadLetterQueue") {
            let named = children(holder).find_map(|queue| self.reading.text(queue, "physicalName"));
            let Some(name) = named else { continue };
            if let Err(refusal) = check_queue_name(&name) {
                self.reading.whole(holder, Fate::Missing, &refusal.message);
                continue;
            } else if name != DEAD_LETTERS {
                settings.redelivery.dead_letter_queue = Some(name.clone());
                settings.expiry_queue = Some(name);
            }
            self.reading.whole(holder, Fate::Taken, "dead_letter_queue and expiry_queue");
        }
    }

    /// The settings of a queue: of the most specific policy that matches.
    pub(super) fn settings_of(&self, queue: &str) -> QueueSettings {
        let mut settings = self.policies.of(queue).unwrap_or(&self.queue_base).clone();
        self.redeliver(queue, &mut settings.redelivery);
        // A setting that is not written comes from [defaults.queue].
        if self.queue_base.redelivery.dead_letter_queue.is_some() {
            settings.redelivery.dead_letter_queue.get_or_insert_with(|| DEAD_LETTERS.to_owned());
        }
        for own in [&mut settings.expiry_queue, &mut settings.redelivery.dead_letter_queue] {
            // A queue can't take its own dead letters. The broker's takes them.
            if own.as_deref() == Some(queue) {
                *own = Some(DEAD_LETTERS.to_owned());
            }
        }
        settings
    }

    /// Queues with a policy of their own are defined, so that they have it. So are those that take dead letters.
    pub(super) fn policies_for_named_queues(&mut self) {
        let all = self.policies.0.values().chain([&self.queue_base]);
        let letters = all.filter_map(|settings| settings.redelivery.dead_letter_queue.as_ref());
        let names = self.policies.0.keys().chain(self.redeliveries.0.keys()).chain(letters);
        let names: BTreeSet<String> = names.filter(|name| !is_pattern(name)).cloned().collect();
        for name in names {
            // A name that is refused has its entry already.
            self.queue(&name).ok();
        }
    }
}

pub(super) fn tag_of_parent(element: Element<'_>) -> &str {
    element.parent_element().map_or("", |parent| parent.tag_name().name())
}
