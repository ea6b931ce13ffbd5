//! Policies by which something goes: idle queues, and publications for slow subscribers.

use super::Importer;
use super::patterns::destinations;
use super::policy::tag_of_parent;
use crate::Fate;
use crate::document::Head;
use crate::xml::{Element, children, tag};
use postroad_model::pattern::PatternSetting;

/// The time after which a queue is idle, in both of ActiveMQ's spellings.
const TIMES: [&str; 2] = ["inactiveTimoutBeforeGC", "inactiveTimeoutBeforeGC"];

impl Importer<'_> {
    /// The names and patterns of the queues or topics that a policy is for.
    fn covered(&self, entry: Element<'_>, kind: &str) -> Vec<String> {
        if tag_of_parent(entry) == "defaultEntry" {
            return vec![">".to_owned()];
        }
        let list = self.reading.peek(entry, kind);
        list.iter().flat_map(|list| destinations(list, false)).map(|(name, _)| name.to_owned()).collect()
    }

    /// The deletion of idle queues. ActiveMQ does it only where the broker has a period for it.
    pub(super) fn idle_queues(&mut self, broker: Element<'_>, entries: &[Element<'_>]) {
        for &entry in entries {
            if self.reading.flag(entry, "gcInactiveDestinations") != Some(true) {
                continue;
            }
            let queues = self.covered(entry, "queue");
            let period = self.reading.number(broker, "schedulePeriodForDestinationPurge", 0..=u32::MAX);
            let (fate, note) = if period.unwrap_or(0) == 0 {
                (Fate::Needless, "applies only if schedulePeriodForDestinationPurge is set")
            } else if queues.is_empty() && entry.has_attribute("topic") {
                (Fate::Needless, "topics store no messages, so they need no cleanup")
            } else if queues.is_empty()
                || !queues.iter().all(|queue| !queue.contains('$') && PatternSetting::Queues.is_usual(queue))
            {
                (
                    Fate::Missing,
                    "matching queues are not deleted: add their pattern to [auto_create] delete_match, and set delete_after",
                )
            } else {
                let time =
                    TIMES.iter().find_map(|name| self.reading.number(entry, name, 1..=u64::from(u32::MAX)));
                self.delete_after = self.delete_after.max(time.unwrap_or(60_000));
                self.deleted.extend(queues);
                (
                    Fate::Changed,
                    "mapped to [auto_create] delete_after, set to the longest timeout of all policies. Only empty auto-created queues are deleted",
                )
            };
            for name in TIMES.into_iter().chain(["gcInactiveDestinations"]) {
                self.reading.attribute(entry, name, fate, note);
            }
        }
    }

    /// The limit for slow subscribers. It holds for all topics, so it is written only if each of them had one.
    pub(super) fn slow_subscribers(&mut self, entries: &[Element<'_>]) {
        let (mut limits, mut has_all, mut strategies) = (Vec::new(), false, Vec::new());
        for &entry in entries {
            let mut topics = self.covered(entry, "topic");
            let block = children(entry).find(|child| tag(*child) == "pendingMessageLimitStrategy");
            if topics.is_empty() && !entry.has_attribute("topic") {
                block.into_iter().for_each(|it| {
                    self.reading.whole(it, Fate::Needless, "this setting applies only to topics");
                });
                continue;
            }
            let constant = block
                .and_then(|it| children(it).find(|it| tag(*it) == "constantPendingMessageLimitStrategy"));
            let limit = constant.and_then(|it| self.reading.number(it, "limit", -1..=i32::MAX));
            match block {
                Some(block) if limit == Some(-1) => {
                    self.reading.whole(block, Fate::Needless, "pending messages are unlimited by default");
                }
                _ => strategies.extend(block),
            }
            let is_named = !topics.is_empty();
            topics.retain(|topic| !topic.starts_with("ActiveMQ.Advisory"));
            if !is_named || !topics.is_empty() {
                has_all |= topics.iter().any(|topic| topic == ">");
                limits.push(limit.filter(|limit| *limit >= 0));
            }
        }
        let limits: Option<Vec<i32>> = limits.into_iter().collect();
        let (fate, note) = match limits.into_iter().flatten().max().filter(|_| has_all) {
            Some(limit) => {
                self.out.table(Head::Limits).set("max_pending", limit.max(1));
                (
                    Fate::Changed,
                    "mapped to [limits] max_pending, set to the highest limit of all policies. It does not apply to MQTT clients or \
                                 to topics defined as a [[channel]] in this file. Prefetched messages are not counted; for AMQP and \
                                 STOMP, max_window limits the prefetch",
                )
            }
            None => (
                Fate::Missing,
                "slow subscribers keep all their messages: [limits] max_pending was not set, because it is broker-wide and some \
                                     topics have no constant limit",
            ),
        };
        strategies.into_iter().for_each(|block| self.reading.whole(block, fate, note));
    }
}
