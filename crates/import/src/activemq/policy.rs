//! Reads the policy entries of destinations, and their dead-letter strategies.

use super::patterns::destinations;
use super::policy_tables::ALL_TOPICS;
use super::{DEAD_LETTERS, Importer};
use crate::Fate;
use crate::document::Head;
use crate::xml::{Element, Known, children, tag};
use postroad_model::definition::{PolicySettings, PolicyTarget};
use postroad_model::fields::Settings;
use postroad_model::inherit::NAME_PLACEHOLDER;
use postroad_model::name::check_queue_name;
use postroad_model::refusal::Refusal;
use postroad_model::settings::QueueSettings;

/// Attributes of `policyEntry` that become nothing.
const ENTRY: &[Known] = &[
    (
        &["producerFlowControl", "memoryLimit", "storeUsageHighWaterMark", "blockedProducerWarningInterval"],
        Fate::Needless,
        "messages are stored on disk, and producers are blocked when free space runs out",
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
    (&["prioritizedMessages"], Fate::Missing, "topics always deliver in publication order"),
    (&["strictOrderDispatch"], Fate::Missing, "dispatch is round-robin unless the queue is exclusive"),
    (&["queuePrefetch"], Fate::Needless, "this setting applies only to queues, but the entry is for topics"),
    (
        &[
            "gcInactiveDestinations",
            "inactiveTimeoutBeforeGC",
            "inactiveTimoutBeforeGC",
            "gcWithNetworkConsumers",
        ],
        Fate::Needless,
        "this policy entry does not delete inactive destinations",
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
        "these advisories are not supported: use the REST API or the metrics",
    ),
    (
        &["timeBeforeDispatchStarts", "consumersBeforeDispatchStarts"],
        Fate::Needless,
        "this setting applies only to queues",
    ),
];

/// The highest `consumers_before_dispatch`.
const MOST_AWAITED: u32 = 1_000;

/// Dispatch policies that neither prefer nor skip a consumer.
const PLAIN_DISPATCH: [&str; 3] =
    ["roundRobinDispatchPolicy", "simpleDispatchPolicy", "strictOrderDispatchPolicy"];

/// Attributes of an individual strategy that are left when those for its entry's kind of destination are read.
const OF_OTHER_KIND: &[Known] = &[(
    &[
        "queuePrefix",
        "queueSuffix",
        "topicPrefix",
        "topicSuffix",
        "useQueueForQueueMessages",
        "useQueueForTopicMessages",
    ],
    Fate::Needless,
    "this policy entry applies to a different destination type",
)];

/// Attributes of dead-letter strategies that become nothing.
const STRATEGY: &[Known] = &[(&["enableAudit", "maxAuditDepth", "maxProducersToAudit"], Fate::Needless, "")];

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
            self.queue_base = self.policy(*entry);
            self.reading.attribute(*entry, "queue", Fate::Taken, "[defaults.queue]");
            let note = format!("overridden for all queues by line {}", self.reading.line(*entry));
            rest.iter().for_each(|other| self.reading.whole(*other, Fate::Missing, &note));
            if tag_of_parent(*entry) == "defaultEntry" {
                self.default_entry_for_topics(*entry);
            }
            self.move_placeholders_to_policy();
        }
        for entry in others {
            let settings = self.policy(entry);
            let queues = self.policy_patterns(entry, false);
            self.policies.extend(queues.into_iter().map(|pattern| (pattern, settings.clone())));
            let topics = self.policy_patterns(entry, true);
            self.topic_policies.extend(topics.into_iter().map(|pattern| (pattern, settings.clone())));
        }
        self.redelivery(broker);
    }

    fn policy(&mut self, entry: Element<'_>) -> QueueSettings {
        let mut settings = self.original.clone();
        let is_queue = entry.has_attribute("queue") || tag_of_parent(entry) == "defaultEntry";
        self.reading.container(entry);
        if is_queue {
            self.queue_flags(entry, &mut settings);
            self.queue_prefetch(entry, &mut settings);
            self.memory_limit(entry, &mut settings);
        }
        if let Some(on) = self.reading.flag(entry, "useConsumerPriority") {
            let (fate, note) = match on || !is_queue {
                true => (Fate::Needless, ""),
                false => (Fate::Missing, "consumers with a higher priority are always served first"),
            };
            self.reading.attribute(entry, "useConsumerPriority", fate, note);
        }
        self.reading.known(entry, ENTRY);
        for child in children(entry) {
            match tag(child) {
                "deadLetterStrategy" if self.discards_dead_letters => {
                    self.reading.whole(child, Fate::Needless, "discardingDLQBrokerPlugin overrides it");
                }
                "deadLetterStrategy" => self.dead_letters(child, is_queue, &mut settings),
                "dispatchPolicy" if children(child).any(|policy| !PLAIN_DISPATCH.contains(&tag(policy))) => {
                    self.reading.whole(
                        child,
                        Fate::Missing,
                        "dispatch is round-robin for queues, and to all matching subscribers for topics",
                    );
                }
                "pendingQueuePolicy" if settings.max_bytes > 0 => self.reading.container(child),
                "subscriptionRecoveryPolicy" if self.recovery_policy(entry, child) => {}
                "pendingQueuePolicy"
                | "pendingSubscriberPolicy"
                | "pendingDurableSubscriberPolicy"
                | "dispatchPolicy"
                | "messageGroupMapFactory" => self.reading.whole(child, Fate::Needless, ""),
                "networkBridgeFilterFactory" => {
                    let note = "messages without consumers are always rerouted to a broker that has consumers: see reroute \
                         and reroute_delay";
                    self.reading.whole(child, Fate::Changed, note);
                }
                "slowConsumerStrategy" => {
                    self.reading.whole(child, Fate::Missing, "slow consumers are not disconnected");
                }
                "subscriptionRecoveryPolicy" => {
                    let note = "retroactive consumers get no earlier messages, unless a wider policy retains them: \
                                set retain_topics and retain_count in [broker]";
                    self.reading.whole(child, Fate::Missing, note);
                }
                _ => {}
            }
        }
        settings
    }

    /// Takes over a recovery policy that keeps the last publications of each topic. Returns whether it is one.
    fn recovery_policy(&mut self, entry: Element<'_>, block: Element<'_>) -> bool {
        let list = self.reading.peek(entry, "topic");
        let list = list
            .or_else(|| (tag_of_parent(entry) == "defaultEntry").then(|| ">".to_owned()))
            .unwrap_or_default();
        let is_sound = |name: &&str| PolicySettings::of(PolicyTarget::Queue, name).conflicts().is_empty();
        let topics: Vec<&str> = destinations(&list, true).map(|(name, _)| name).filter(is_sound).collect();
        let count = children(block).find_map(|policy| match tag(policy) {
            "lastImageSubscriptionRecoveryPolicy" => Some(1),
            "fixedCountSubscriptionRecoveryPolicy" if !policy.has_attribute("maximumSize") => Some(100),
            "fixedCountSubscriptionRecoveryPolicy" => self.reading.number(policy, "maximumSize", 1..=10_000),
            _ => None,
        });
        let Some(count) = count.filter(|_| !topics.is_empty()) else { return false };
        if count > self.retain_count {
            self.retain_count = count;
            self.out.table(Head::Broker).set("retain_count", count);
        }
        self.last_images.extend(topics.into_iter().map(str::to_owned));
        let all: Vec<&str> = self.last_images.iter().map(String::as_str).collect();
        self.out.table(Head::Broker).set("retain_topics", all);
        let note = "mapped to retain_topics, with the highest retain_count of all policies. Publications are retained on disk, and the last \
             one is also sent to new STOMP, AMQP and MQTT subscribers that are not retroactive. Narrower entries do not stop this, and the \
             queues of virtual topics get no earlier publications";
        self.reading.whole(block, Fate::Changed, note);
        true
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
        self.first_dispatch(entry, settings);
    }

    /// ActiveMQ waits a second for the consumers unless it is given a time, and the whole time unless it is given their number.
    fn first_dispatch(&mut self, entry: Element<'_>, settings: &mut QueueSettings) {
        let (consumers, time) = ("consumersBeforeDispatchStarts", "timeBeforeDispatchStarts");
        let count = self.reading.number(entry, consumers, 0..=MOST_AWAITED);
        let delay = self.reading.number(entry, time, 0..=u64::from(u32::MAX));
        (settings.consumers_before_dispatch, settings.delay_before_dispatch) =
            match (count.unwrap_or(0), delay.unwrap_or(0)) {
                (0, 0) => (0, 0),
                (0, delay) => (MOST_AWAITED, delay),
                (count, 0) => (count, 1_000),
                both => both,
            };
        if count.is_some() {
            self.reading.attribute(entry, consumers, Fate::Taken, "consumers_before_dispatch");
        }
        if delay.is_some() {
            self.reading.attribute(entry, time, Fate::Taken, "delay_before_dispatch");
        }
    }

    fn dead_letters(&mut self, block: Element<'_>, is_queue: bool, settings: &mut QueueSettings) {
        self.reading.container(block);
        for strategy in children(block) {
            match tag(strategy) {
                "individualDeadLetterStrategy" => self.individual_dead_letters(strategy, is_queue, settings),
                "sharedDeadLetterStrategy" => self.shared_dead_letters(strategy, settings),
                "discarding" | "discardingDeadLetterStrategy" => {
                    self.discard(strategy, settings);
                    continue;
                }
                _ => continue,
            }
            self.dead_letter_expiration(strategy, settings);
            if let Some(expired) = self.reading.flag(strategy, "processExpired") {
                if !expired {
                    settings.expiry_queue = None;
                }
                let note =
                    if expired { "expiry_queue" } else { "no expiry_queue: expired messages are dropped" };
                self.reading.attribute(strategy, "processExpired", Fate::Taken, note);
            }
            if let Some(is_kept) = self.reading.flag(strategy, "processNonPersistent") {
                settings.redelivery.discard_non_persistent &= !is_kept;
                self.reading.attribute(
                    strategy,
                    "processNonPersistent",
                    Fate::Taken,
                    "discard_non_persistent",
                );
            }
            // A default entry is read again for topics.
            if block.parent_element().is_none_or(|entry| tag_of_parent(entry) != "defaultEntry") {
                self.reading.known(strategy, OF_OTHER_KIND);
            }
            self.reading.known(strategy, STRATEGY);
        }
    }

    fn individual_dead_letters(
        &mut self,
        strategy: Element<'_>,
        is_queue: bool,
        settings: &mut QueueSettings,
    ) {
        let (fate, note) = match self.individual_outlet(strategy, is_queue) {
            Ok(name) => {
                settings.redelivery.dead_letter_queue = Some(name.clone());
                settings.expiry_queue = Some(name.clone());
                (Fate::Taken, format!("dead_letter_queue = \"{name}\""))
            }
            Err(refusal) => (Fate::Missing, refusal.message),
        };
        self.reading.note(strategy, fate, &note);
        for attribute in individual_attributes(is_queue) {
            self.reading.attribute(strategy, attribute, fate, &note);
        }
    }

    /// The dead-letter queue or topic that an individual strategy gives to queues, or to topics.
    fn individual_outlet(&mut self, strategy: Element<'_>, is_queue: bool) -> Result<String, Refusal> {
        let [prefix, suffix, use_queue] = individual_attributes(is_queue);
        let usual = if is_queue { "ActiveMQ.DLQ.Queue." } else { "ActiveMQ.DLQ.Topic." };
        let prefix = self.reading.text(strategy, prefix).unwrap_or_else(|| usual.to_owned());
        let suffix = self.reading.text(strategy, suffix).unwrap_or_default();
        let scheme = if self.reading.flag(strategy, use_queue) == Some(false) { "topic://" } else { "" };
        check_queue_name(&format!("{prefix}x{suffix}"))?;
        Ok(format!("{scheme}{prefix}{NAME_PLACEHOLDER}{suffix}"))
    }

    /// Gives topics the dead-letter settings of the default entry, which counts for them too.
    fn default_entry_for_topics(&mut self, entry: Element<'_>) {
        let mut settings = self.queue_base.clone();
        if let Some(strategy) = entry.descendants().find(|it| tag(*it) == "individualDeadLetterStrategy")
            && !self.discards_dead_letters
        {
            let keeps_expired = settings.expiry_queue.is_some();
            self.individual_dead_letters(strategy, false, &mut settings);
            settings.expiry_queue.take_if(|_| !keeps_expired);
        }
        self.topic_policies.insert(ALL_TOPICS.to_owned(), settings);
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
            self.reading.whole(holder, Fate::Taken, "mapped to dead_letter_queue and expiry_queue");
        }
    }
}

/// The prefix, the suffix and the switch of an individual strategy for one kind of destination.
const fn individual_attributes(is_queue: bool) -> [&'static str; 3] {
    if is_queue {
        ["queuePrefix", "queueSuffix", "useQueueForQueueMessages"]
    } else {
        ["topicPrefix", "topicSuffix", "useQueueForTopicMessages"]
    }
}

pub(super) fn tag_of_parent(element: Element<'_>) -> &str {
    element.parent_element().map_or("", |parent| parent.tag_name().name())
}
