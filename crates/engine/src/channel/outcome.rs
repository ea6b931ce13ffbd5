//! Outcomes of a channel's events: a consumer accepts, releases, modifies or rejects them (AK-2, AK-3).

use crate::broker::Broker;
use crate::channel::reader::{Attempts, Pending, ReaderKey, Who};
use crate::client::consumer::Source;
use crate::client::redelivery::{Fate, Return, Tries, retries};
use crate::command::{ConsumerKey, Settlement};
use crate::hooks;
use crate::scheduler::Task;
use crate::storage::Storage;
use postroad_model::id::EventId;
use postroad_model::refusal::Code;
use postroad_model::settings::RedeliverySettings;
use postroad_record::{Place, Record};

impl Broker {
    /// The outcomes of a range of a channel consumer's deliveries.
    pub(crate) fn settle_for_reader(
        &mut self,
        key: ReaderKey,
        consumer: ConsumerKey,
        closed: &[(u64, EventId)],
        outcome: &Settlement,
    ) {
        match outcome {
            Settlement::Accepted => {
                hooks::Reporter::new(self).read(key, closed);
                self.storage.finish_for_reader(key, closed);
            }
            Settlement::Released => {
                for &delivery in closed {
                    self.return_to_reader(key, consumer, delivery, Return::Released);
                }
            }
            Settlement::Modified { failed, undeliverable_here, .. } => {
                let back = if *failed { Return::Failed } else { Return::Released };
                for &delivery in closed {
                    self.return_to_reader(key, consumer, delivery, back);
                    if *undeliverable_here {
                        self.storage.refuse_for_reader(key, delivery.1);
                    }
                }
            }
            Settlement::Rejected { reason } => {
                for &(tag, id) in closed {
                    let (state, reader) = (&self.storage.state, &self.storage.state.readers[key]);
                    let object = reader.who.object().and_then(|object| state.objects.get(&object));
                    let counted = reader.attempts.get(&id).map_or(0, |attempts| attempts.counted);
                    if object.is_some_and(|object| retries(&object.settings.redelivery, counted)) {
                        self.return_to_reader(key, consumer, (tag, id), Return::Rejected);
                        continue;
                    }
                    let text = reason.clone().unwrap_or_else(|| self.rejected_by(consumer));
                    let event = (self.storage.state.readers[key].store, id);
                    self.clients.remember_return(&self.storage.state, consumer, event, "rejected it");
                    self.dead_letter_from_reader(key, id, Code::Rejected, &text);
                }
            }
        }
        self.storage.work.schedule(Task::Feed(key));
    }

    /// A delivery comes back to its reader, or has used up its attempts.
    pub(crate) fn return_to_reader(
        &mut self,
        key: ReaderKey,
        consumer: ConsumerKey,
        (tag, id): (u64, EventId),
        back: Return,
    ) {
        let reader = &self.storage.state.readers[key];
        if reader.pending().get(&id) != Some(&Pending::Delivered(tag)) {
            return;
        }
        let store = reader.store;
        self.clients.remember_return(&self.storage.state, consumer, (store, id), back.action());
        let back = if self.storage.state.is_over(store, id) { Return::Released } else { back };
        let Attempts { failed, counted, after, .. } = reader.attempts.get(&id).copied().unwrap_or_default();
        let (held, ahead) = (Tries { failed, counted }, u32::from(reader.counted_ahead.contains(&id)));
        let before = Tries { failed: failed.saturating_sub(ahead), counted };
        let object = reader.who.object().filter(|object| self.storage.state.objects.contains_key(object));
        let on_disk =
            self.storage.state.store(store).and_then(|s| s.log.get(id)).is_some_and(|e| e.on_disk());
        let durable =
            on_disk && object.is_some_and(|key| self.storage.state.objects[&key].settings.persistent);
        let place = object.map(Place::Object);
        let back = back.counted_ahead(ahead > 0);
        if let (Return::Interrupted, Some(place)) = (back, place) {
            self.storage.mark_interrupted(place, id, durable);
        }
        let object = object.map(|key| &self.storage.state.objects[&key]);
        // A subscription that ends with its consumer has no dead letters.
        let endless = RedeliverySettings { max_delivery_attempts: -1, ..RedeliverySettings::default() };
        let settings = object.map_or(&endless, |object| &object.settings.redelivery);
        let (tries, fate) = before.after(back, settings, |failed| self.storage.state.chance(id, failed));
        let limit = settings.max_delivery_attempts;
        let Tries { failed, counted } = tries;
        if let Some(object) = object.filter(|_| tries != held) {
            let place = Place::Object(object.key);
            self.storage.record(Record::Attempted { place, event: id, failed, counted }, durable);
        } else if tries != held
            && let Some(reader) = self.storage.state.readers.get_mut(key)
        {
            reader.attempts.insert(id, Attempts { failed, counted, after, not_before: 0 });
        }
        match fate {
            Fate::Again { delay } => {
                if back == Return::Rejected {
                    self.storage.mark_retry(store, Source::Reader(key), (tag, id), delay);
                }
                if let (true, Some(place)) = (durable, place) {
                    self.storage.record_delay(place, id, delay, counted);
                }
                let due = self.storage.state.now.mono.saturating_add(delay);
                if let Some(reader) = self.storage.state.readers.get_mut(key) {
                    reader.returned_up_to = reader.returned_up_to.max(id);
                    reader.set_pending(id, Pending::Returned(due));
                }
            }
            Fate::DeadLetter => {
                let text = self.last_attempt(consumer, back, tries, limit);
                self.dead_letter_from_reader(key, id, Code::MaxAttempts, &text);
            }
        }
    }
}

impl Storage {
    /// The reader goes on without an event that its consumer refused. It owes the event to the next consumer (AK-3).
    fn refuse_for_reader(&mut self, key: ReaderKey, id: EventId) {
        let reader = &self.state.readers[key];
        let came_back = matches!(reader.pending().get(&id), Some(Pending::Returned(_)));
        if !came_back || self.state.is_over(reader.store, id) {
            // The event is a dead letter now, or has expired or left the channel.
            return;
        }
        if reader.who == Who::Volatile {
            // Nobody comes after the consumer of such a subscription.
            return self.finish_undelivered(key, id);
        }
        if let Some(reader) = self.state.readers.get_mut(key) {
            reader.refuse(id);
        }
    }
}
