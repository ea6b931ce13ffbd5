//! Sent marks say on disk which messages may have been delivered before a crash (AK-10).
//! A delivery waits for the first mark that covers it, and for no later one. The mark runs ahead of consumers at their own
//! pace, so that this sync is over when they get there.

use crate::channel::reader::Attempts;
use crate::effect::Step;
use crate::queue::Queue;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::event_log::Entry;
use postroad_model::id::{EventId, StoreKey};
use postroad_record::{Place, Record};

/// Messages in a block at most. A block is the window of a consumer, and is marked at once.
pub(crate) const BLOCK: u64 = 1_024;
/// The mark is ahead by as many ids as consumers pass in so many milliseconds, within the next two bounds.
const LEAD_MS: u64 = 2_000;
const LEAST_LEAD: u64 = 4;
const MOST_LEAD: u64 = 4 * BLOCK;
/// Ids that consumers pass before the mark has a lead: a few deliveries are no pace.
const LEAD_FROM: u64 = 6;
/// The lead may always grow to this.
const FIRST_LEAD: u64 = 16;
/// Ids of future messages that the lead may cover, for consumers that come only after their message.
const LEAD_BEYOND_NEWEST: u64 = 32;

/// The steps that moved the sent mark of a queue or named object lately, oldest first, each with the mark before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SentMarks {
    /// The step that covers everything before `latest`. It is on this disk, but may not be safe in a cluster yet.
    earlier: Step,
    latest: Vec<(Step, EventId)>,
    /// The first event that was delivered since the start.
    first: EventId,
    renewal: Renewal,
    /// The newest event whose delivery the broker has interrupted, of those that are not on disk.
    pub(crate) interrupted_up_to: EventId,
}

/// The delivery that last moved the mark ahead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Renewal {
    event: EventId,
    /// Ids behind it that the mark was to cover.
    lead: u64,
    /// Monotonic time in milliseconds.
    at: u64,
}

impl SentMarks {
    /// A step moves the mark on from `before`.
    pub(crate) fn moved(&mut self, step: Step, before: EventId, durable: Step) {
        let written = self.latest.partition_point(|&(step, _)| step <= durable);
        self.earlier = self.latest.drain(..written).fold(self.earlier, |last, (step, _)| last.max(step));
        self.latest.push((step, before));
    }

    /// Events up to this one are covered, and far enough from the mark: their deliveries need no look at it.
    pub(crate) const fn renewed_up_to(&self) -> EventId {
        self.renewal.event.saturating_add(self.renewal.lead / 4)
    }

    /// The lead for the pace since the last renewal. It doubles at most, so that a few quick deliveries flag few messages.
    fn lead_at(&self, id: EventId, now: u64) -> u64 {
        let Renewal { event, lead, at } = self.renewal;
        if self.first == 0 || id - self.first < LEAD_FROM {
            return 0;
        }
        let paced = (id - event).saturating_mul(LEAD_MS) / now.saturating_sub(at).max(1);
        paced.min(FIRST_LEAD.max(2 * lead)).clamp(LEAST_LEAD, MOST_LEAD)
    }

    /// The step that must be durable before an event is sent.
    pub(crate) fn step_for(&self, id: EventId) -> Step {
        let covering = &self.latest[..self.latest.partition_point(|&(_, before)| before < id)];
        covering.last().map_or(self.earlier, |&(step, _)| step)
    }
}

impl Store {
    /// Whether a consumer may have had a queue's message before a restart. A transmission queue's own mark says nothing about consumers.
    pub(crate) fn was_maybe_sent(&self, entry: &Entry) -> bool {
        let mark = if entry.on_disk() { self.sent_before_start } else { self.marked.interrupted_up_to };
        let is_marked = entry.event().id <= mark;
        (is_marked && !self.is_transmission()) || entry.event().report_options().is_maybe_sent()
    }
}

impl Storage {
    /// Marks a delivery that the broker has interrupted, as a crash would.
    pub(crate) fn mark_interrupted(&mut self, place: Place, id: EventId, is_durable: bool) {
        if is_durable {
            return self.record(Record::Suspected { place, up_to: id }, true);
        }
        let marks = match place {
            Place::Store(key) => &mut self.state.stores[key].marked,
            Place::Object(object) => &mut self.state.objects[&object].marked,
        };
        marks.interrupted_up_to = marks.interrupted_up_to.max(id);
    }

    /// Counts an attempt as failed on disk before it is made, where that is wanted; whether it did (AK-10).
    pub(crate) fn count_ahead(&mut self, place: Place, key: StoreKey, id: EventId) -> bool {
        let store = &mut self.state.stores[key];
        let on_disk =
            |store: &Store| store.log.get(id).filter(|e| e.on_disk()).map(|e| (e.failed(), e.counted()));
        let (is_new, (failed, counted)) = match place {
            Place::Store(_) => {
                if !store.expect_queue().settings.redelivery.persist_count_before_delivery {
                    return false;
                }
                let Some(attempts) = on_disk(store) else { return false };
                (store.expect_queue_mut().counted_ahead.insert(id), attempts)
            }
            Place::Object(object) => {
                let object = &self.state.objects[&object];
                if !object.counts_ahead() || on_disk(store).is_none() {
                    return false;
                }
                let reader = &mut self.state.readers[object.reader];
                let Attempts { failed, counted, .. } = reader.attempts.get(&id).copied().unwrap_or_default();
                (reader.counted_ahead.insert(id), (failed, counted))
            }
        };
        if is_new {
            let failed = failed.saturating_add(1);
            self.record(Record::Attempted { place, event: id, failed, counted }, true);
        }
        is_new
    }

    /// Marks durably that deliveries up to `id`, and some behind it, may have been sent (AK-10): a consumer's window, or the lead.
    pub(crate) fn mark_sent(&mut self, place: Place, key: StoreKey, id: EventId, window: u64) {
        let store = &self.state.stores[key];
        let (marked, marks, is_exact) = match place {
            Place::Store(_) => {
                let is_exact = store.expect_queue().settings.redelivery.persist_count_before_delivery;
                (store.sent_up_to, &store.marked, is_exact)
            }
            Place::Object(object) => match self.state.objects.get(&object) {
                Some(object) if object.settings.persistent => {
                    (object.sent_up_to, &object.marked, object.counts_ahead())
                }
                _ => return,
            },
        };
        // Behind the newest event that was ever on disk there is nothing to look up.
        let may_be_on_disk = id > marks.renewed_up_to() && id < store.durable_next;
        if !may_be_on_disk || !store.log.get(id).is_some_and(|e| e.on_disk()) {
            return;
        }
        let at = self.state.now.mono;
        let paced = marks.lead_at(id, at).min((store.durable_next - id).saturating_add(LEAD_BEYOND_NEWEST));
        let lead = match paced {
            _ if is_exact => 0,
            // Without a pace the mark moves only when it is reached.
            0 if id <= marked => window.min(marked - id),
            _ => paced.max(window.min(BLOCK)),
        };
        let marks = match place {
            Place::Store(_) => &mut self.state.stores[key].marked,
            Place::Object(object) => &mut self.state.objects[&object].marked,
        };
        if marks.first == 0 {
            marks.first = id;
        }
        marks.renewal = Renewal { event: id, lead, at };
        let up_to = id.saturating_add(lead);
        if id > marked {
            self.record(Record::Sent { place, up_to }, true);
        } else if id.saturating_add(lead / 2) > marked {
            self.record_unawaited(Record::Sent { place, up_to });
        }
    }

    /// Moves the sent mark of a queue ahead in a step that is synced anyway. With a backlog the message
    /// is not sent now, and the delivery marks it.
    pub(crate) fn mark_ahead(&mut self, key: StoreKey, id: EventId) {
        let store = &self.state.stores[key];
        if id <= store.sent_up_to {
            return;
        }
        let ahead =
            store.queue().filter(|queue| queue.keeps_up || queue.ready.is_empty()).map_or(0, block_ahead);
        if ahead > 0 {
            let up_to = id + ahead - 1;
            self.record(Record::Sent { place: Place::Store(key), up_to }, true);
        }
    }
}

/// Messages of a queue that may be marked before they are sent. Where attempts are counted ahead, only what was sent is flagged.
fn block_ahead(queue: &Queue) -> u64 {
    if queue.settings.redelivery.persist_count_before_delivery { 0 } else { queue.window().min(BLOCK) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_waits_for_the_mark_that_first_covered_it() {
        let mut marks = SentMarks::default();
        marks.moved(Step(3), 0, Step(0));
        marks.moved(Step(7), 100, Step(0));
        marks.moved(Step(9), 200, Step(3));
        assert_eq!([1, 100, 101, 200, 201].map(|id| marks.step_for(id).0), [3, 3, 7, 7, 9]);
    }
}
