//! Attributes of a `policyEntry` that limit what consumers and producers may do at once.

use super::Importer;
use super::connectors::bytes;
use crate::Fate;
use crate::xml::{Element, children, tag};
use postroad_model::settings::QueueSettings;

/// The attributes by which ActiveMQ refuses a send instead of blocking it.
pub(super) const SEND_FAILS: [&str; 2] = ["sendFailIfNoSpace", "sendFailIfNoSpaceAfterTimeout"];

impl Importer<'_> {
    pub(super) fn queue_prefetch(&mut self, entry: Element<'_>, settings: &mut QueueSettings) {
        if let Some(prefetch) = self.reading.number(entry, "queuePrefetch", 0..=32_767_u32) {
            settings.default_prefetch = Some(prefetch);
            self.reading.attribute(entry, "queuePrefetch", Fate::Taken, "default_prefetch");
        }
    }

    /// `memoryLimit` bounds a queue only if its cursor keeps all messages in memory. Otherwise they go to disk, as they do here.
    pub(super) fn memory_limit(&mut self, entry: Element<'_>, settings: &mut QueueSettings) {
        let cursors = children(entry).filter(|child| tag(*child) == "pendingQueuePolicy").flat_map(children);
        let Some(cursor) = cursors.into_iter().find(|cursor| tag(*cursor) == "vmQueueCursor") else { return };
        if self.reading.is(entry, "producerFlowControl") == Some(false) {
            return;
        }
        let Some(limit) =
            self.reading.parsed(entry, "memoryLimit", bytes, "is not a valid size").filter(|it| *it > 0)
        else {
            return;
        };
        let broker = entry.ancestors().find(|element| tag(*element) == "broker");
        let usages = broker.iter().flat_map(|it| it.descendants()).filter(|it| tag(*it) == "systemUsage");
        let elements: Vec<_> = [entry].into_iter().chain(usages).collect();
        let [at_once, after_timeout] = SEND_FAILS;
        let fails = elements.iter().any(|it| self.reading.is(*it, at_once) == Some(true));
        let timeout = elements.iter().find_map(|it| {
            self.reading.number(*it, after_timeout, 0..=u64::from(u32::MAX)).filter(|ms| *ms > 0)
        });
        settings.max_bytes = limit;
        settings.block_when_full = !fails;
        settings.block_timeout = timeout.filter(|_| !fails).unwrap_or(0);
        let note = match (fails, timeout) {
            (true, _) => "mapped to max_bytes: a full queue refuses messages instead of blocking producers",
            (false, Some(_)) => "mapped to max_bytes, block_when_full and block_timeout",
            (false, None) => "mapped to max_bytes and block_when_full",
        };
        self.reading.whole(cursor, Fate::Taken, note);
        let known = [Some(at_once), timeout.map(|_| after_timeout)].into_iter().flatten();
        for name in ["memoryLimit", "producerFlowControl"].into_iter().chain(known) {
            self.reading.attribute(entry, name, Fate::Taken, note);
        }
    }
}
