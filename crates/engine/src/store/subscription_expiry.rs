//! Messages that expire while a subscription or named object owes them. They go to its `expiry_queue`, if it has one (POL-12).

use crate::broker::Broker;
use crate::channel::named_object::Object;
use crate::channel::reader::Pending;
use crate::state::State;
use crate::store::dead_letter::Cause;
use postroad_model::id::StoreKey;
use postroad_record::StoredEvent;
use std::collections::BTreeMap;

impl Broker {
    /// Stores one copy of an expired event in each expiry queue of the subscriptions that owe it. False if one has no room.
    pub(super) fn expire_for_subscriptions(
        &mut self,
        key: StoreKey,
        event: &StoredEvent,
        cause: &Cause,
    ) -> bool {
        let state = &self.storage.state;
        let topic = state.known_as(&state.stores[key], event);
        let outlet_of = |object: &Object| {
            let for_topic = state.settings_for_topic(object, &topic);
            let settings = for_topic.as_ref().unwrap_or(&object.settings);
            let is_kept = settings.persistent && settings.redelivery.keeps_dead(event.durable);
            if is_kept { Some((settings.expiry_queue.clone()?, object.name.clone())) } else { None }
        };
        let targets: BTreeMap<String, String> =
            state.owing(key, event).into_iter().filter_map(outlet_of).collect();
        targets.into_iter().all(|(outlet, subscription)| {
            let cause = Cause { named_object: Some(subscription), ..cause.clone() };
            self.dead_letter_to(&outlet, key, event, &topic, &cause)
        })
    }
}

impl State {
    /// The objects with an expiry queue for which an event of this store waits. One whose consumer has it is not among them.
    fn owing(&self, key: StoreKey, event: &StoredEvent) -> Vec<&Object> {
        let store = &self.stores[key];
        let Some(channel) = store.channel().filter(|it| it.readers.objects > 0 && !store.is_hidden) else {
            return self.object_behind(store).map(|(object, _)| object).into_iter().collect();
        };
        let owes = |key| {
            let reader = &self.readers[key];
            let object =
                self.objects.get(&reader.who.object()?).filter(|it| it.settings.expiry_queue.is_some())?;
            let is_held =
                matches!(reader.pending().get(&event.id), Some(Pending::Delivered(_) | Pending::Enlisted));
            (!is_held && self.is_pending_for(key, event.id)).then_some(&**object)
        };
        channel.readers.all.iter().copied().filter_map(owes).collect()
    }
}
