//! Outcomes of a queue's messages: a consumer accepts, releases, modifies or rejects them (AK-2, AK-3).

use crate::broker::Broker;
use crate::client::consumer::Source;
use crate::client::redelivery::{Fate, Return, Tries, retries};
use crate::command::{ConsumerKey, Settlement};
use crate::scheduler::Task;
use crate::store::event_log::Hold;
use postroad_model::id::{EventId, StoreKey};
use postroad_model::mention::PLAIN_REJECTION;
use postroad_model::refusal::Code;
use postroad_record::{Place, Record, Removal};

impl Broker {
    /// The outcomes of a range of a queue consumer's deliveries.
    pub(crate) fn settle_in_queue(
        &mut self,
        key: StoreKey,
        consumer: ConsumerKey,
        closed: &[(u64, EventId)],
        outcome: &Settlement,
    ) {
        match outcome {
            Settlement::Accepted => {
                let mut ids: Vec<EventId> = closed.iter().map(|&(_, id)| id).collect();
                ids.sort_unstable();
                self.storage.state.count(key, |c| c.acked_total += closed.len() as u64);
                self.take_out(key, &ids, Removal::Consumed);
            }
            Settlement::Released => {
                for &(_, id) in closed {
                    self.return_to_queue(key, consumer, id, Return::Released);
                }
            }
            Settlement::Modified { failed, undeliverable_here, .. } => {
                let back = if *failed { Return::Failed } else { Return::Released };
                for &(_, id) in closed {
                    if *undeliverable_here {
                        self.refuse_here(key, consumer, id);
                    }
                    self.return_to_queue(key, consumer, id, back);
                }
            }
            Settlement::Rejected { reason } => {
                for &(_, id) in closed {
                    if self.retries_rejected(key, id) {
                        self.return_to_queue(key, consumer, id, Return::Rejected);
                        continue;
                    }
                    let text = reason.clone().unwrap_or_else(|| self.rejected_by(consumer));
                    self.clients.remember_return(&self.storage.state, consumer, (key, id), "rejected it");
                    self.dead_letter_from_queue(key, id, Code::Rejected, &text);
                }
            }
        }
        self.storage.work.schedule(Task::Dispatch(key));
    }

    /// Whether a rejected message has an attempt left (POL-10).
    fn retries_rejected(&self, key: StoreKey, id: EventId) -> bool {
        let store = &self.storage.state.stores[key];
        store
            .log
            .get(id)
            .is_some_and(|entry| retries(&store.expect_queue().settings.redelivery, entry.counted()))
    }

    /// The message is not to be offered to this consumer again. It stays for others, also for those to come (AK-3).
    fn refuse_here(&mut self, key: StoreKey, consumer: ConsumerKey, id: EventId) {
        let store = &self.storage.state.stores[key];
        if let Some(consumer) = self.clients.consumers.get_mut(consumer) {
            consumer.withheld.refuse(id, &store.log);
        }
    }

    /// A message comes back to its place in the queue, or has used up its attempts.
    pub(crate) fn return_to_queue(
        &mut self,
        key: StoreKey,
        consumer: ConsumerKey,
        id: EventId,
        back: Return,
    ) {
        // A message that expired at its consumer is left to expiry, whatever the outcome says: its client may have
        // found it expired.
        let back = if self.storage.state.is_expired(key, id) { Return::Released } else { back };
        let store = &self.storage.state.stores[key];
        let Some(entry) = store.log.get(id).filter(|entry| entry.hold() == Hold::Delivered) else { return };
        self.clients.remember_return(&self.storage.state, consumer, (key, id), back.action());
        let (held, on_disk) = (Tries { failed: entry.failed(), counted: entry.counted() }, entry.on_disk());
        let ahead = u32::from(store.expect_queue().counted_ahead.contains(&id));
        let back = back.counted_ahead(ahead > 0);
        if back == Return::Interrupted {
            self.storage.mark_interrupted(Place::Store(key), id, on_disk);
        }
        let settings = &self.storage.state.stores[key].expect_queue().settings.redelivery;
        let before = Tries { failed: held.failed.saturating_sub(ahead), ..held };
        let (tries, fate) = before.after(back, settings, |failed| self.storage.state.chance(id, failed));
        let limit = settings.max_delivery_attempts;
        if tries != held {
            let (place, Tries { failed, counted }) = (Place::Store(key), tries);
            self.storage.record(Record::Attempted { place, event: id, failed, counted }, on_disk);
        }
        match fate {
            Fate::Again { delay } => {
                if back == Return::Rejected {
                    self.storage.mark_retry(key, Source::Queue, (0, id), delay);
                }
                if let Some(queue) = self.storage.state.store_mut(key).and_then(|store| store.queue_mut()) {
                    queue.returned_up_to = queue.returned_up_to.max(id);
                }
                if on_disk {
                    self.storage.record_delay(Place::Store(key), id, delay, tries.counted);
                }
                self.storage.make_ready(key, id, delay);
            }
            Fate::DeadLetter => {
                let text = self.last_attempt(consumer, back, tries, limit);
                self.dead_letter_from_queue(key, id, Code::MaxAttempts, &text);
            }
        }
    }

    /// Text of a dead letter that its consumer rejected without a reason.
    pub(crate) fn rejected_by(&self, consumer: ConsumerKey) -> String {
        format!("{}{PLAIN_REJECTION}", self.clients.name_of(consumer))
    }
}
