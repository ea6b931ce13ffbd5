//! A subscription as operators see it.

use crate::admin::{ConsumerView, MAX_FILTERS, ObjectView};
use crate::broker::Broker;
use crate::channel::named_object::{Object, made_by_text};
use crate::channel::page_counts::Owed;
use crate::channel::reader::Reader;
use crate::command::ConsumerKey;
use crate::hooks;
use crate::state::State;
use crate::store::Store;
use postroad_model::id::{ObjectKey, WallMs};
use postroad_model::name::shorten;
use postroad_model::settings::NamedObjectSettings;

/// Events that a look at an object counts as stranded at most.
const STRANDED_LOOKS: usize = 10_000;

impl Object {
    /// Its topic filter, or the first filters of an MQTT session, shortened.
    pub(crate) fn shown_filters(&self, state: &State) -> Vec<String> {
        match self.settings.topics.as_ref().map(|topics| topics.filter.as_str()) {
            None => Vec::new(),
            Some("") => {
                let filters = hooks::session_filters(state, &self.owner);
                filters.iter().flat_map(|it| it.keys()).take(MAX_FILTERS).map(|it| shorten(it)).collect()
            }
            Some(filter) => vec![shorten(filter)],
        }
    }

    /// The number of filters that [`Self::shown_filters`] leaves out.
    pub(crate) fn omitted_filters(&self, state: &State) -> usize {
        let is_session = self.settings.topics.as_ref().is_some_and(|topics| topics.filter.is_empty());
        let filters = hooks::session_filters(state, &self.owner).filter(|_| is_session);
        filters.map_or(0, |filters| filters.len().saturating_sub(MAX_FILTERS))
    }
}

impl Broker {
    /// Describes a subscription. `unread` is what it is owed in the log that it reads.
    pub(crate) fn object_view(&self, key: ObjectKey, created: bool, unread: Owed) -> Option<ObjectView> {
        let state = &self.storage.state;
        let object = state.objects.get(&key)?;
        let reader = state.readers.get(object.reader)?;
        let store = state.store(object.store)?;
        let channel = store.channel()?;
        let low = reader.lowest_need().unwrap_or(channel.offered + 1);
        let view = ObjectView {
            filters: if reader.is_session() { object.shown_filters(state) } else { Vec::new() },
            id: object.id(),
            name: object.name.clone(),
            owner: object.owner_text(),
            channel: object.channel_name(store),
            created,
            created_by: made_by_text(object.made_by),
            settings: NamedObjectSettings { inheritance: None, ..(*object.settings).clone() },
            sources: Default::default(),
            inheritance: Default::default(),
            bound_selector: None,
            last_event_id: low.saturating_sub(1),
            outstanding_events: -1,
            backlog: unread.events,
            bytes: unread.bytes,
            rate: Default::default(),
            number: key.0,
            in_delivery: reader.delivered(),
            stranded: passed_over(store, reader),
            skipped_events: object.skipped,
            redelivered: object.redelivered,
            dead_lettered: object.dead_lettered,
            delivered: object.delivered,
            acknowledged: object.acknowledged,
            oldest_ms: store.log.first_from(low).map(|it| state.now.wall.saturating_sub(it.event().arrived)),
            last_read_time: if_set(object.last_read),
            offline_since: if_set(crate::hooks::session_left_at(state, key).unwrap_or(object.left_at))
                .filter(|_| state.consumer_of(key).is_none()),
            last_write_time: if_set(channel.last_offer),
            consumers: reader.consumer.and_then(|it| self.consumer_view(it)).into_iter().collect(),
            jobs: state.job_views(|job| job.object() == Some(key)),
        };
        Some(match state.backlog(key) {
            Some(queue) => self.with_queue(view, object, queue),
            None => view,
        })
    }

    /// Completes the view of a subscription whose backlog is in a queue.
    fn with_queue(&self, view: ObjectView, object: &Object, queue: &Store) -> ObjectView {
        let state = &self.storage.state;
        let (kept, oldest_kept) = state.kept_for(object.reader);
        let oldest = queue.log.oldest().or(oldest_kept);
        let local = queue.consumers.iter().filter(|it| self.clients.consumers[**it].flow.is_none());
        ObjectView {
            bound_selector: object.bound.clone(),
            last_event_id: oldest.map_or(object.low, |(id, _)| id).saturating_sub(1),
            outstanding_events: i64::try_from(queue.log.len() + kept).unwrap_or(i64::MAX),
            backlog: view.backlog + queue.log.len(),
            bytes: view.bytes + queue.bytes,
            in_delivery: queue.queue().map_or(0, |queue| queue.delivered),
            stranded: self.stranded(queue.key, STRANDED_LOOKS),
            redelivered: queue.counters.redelivered_total,
            dead_lettered: queue.counters.dead_lettered_total,
            delivered: queue.counters.delivered_total,
            acknowledged: queue.counters.acked_total,
            oldest_ms: oldest.map(|(_, arrived)| state.now.wall.saturating_sub(arrived)),
            last_read_time: queue.queue().and_then(|queue| if_set(queue.last_read)),
            consumers: local.filter_map(|consumer| self.consumer_view(*consumer)).collect(),
            jobs: state.job_views(|job| job.store() == Some(queue.key)),
            ..view
        }
    }

    pub(crate) fn consumer_view(&self, key: ConsumerKey) -> Option<ConsumerView> {
        let consumer = self.clients.consumers.get(key)?;
        let client = &self.clients.conns.get(&consumer.conn)?.client;
        Some(ConsumerView {
            client_id: client.id.clone(),
            address: client.address.clone(),
            window: consumer.window(self.storage.state.settings.max_window),
        })
    }
}

fn if_set(time: WallMs) -> Option<WallMs> {
    (time != 0).then_some(time)
}

/// Events that a reader owes and its present consumer is not offered, looking at a bounded number of them.
fn passed_over(store: &Store, reader: &Reader) -> u64 {
    let stored = |(first, last)| store.log.from(first).take_while(move |entry| entry.event().id <= last);
    reader.passed.iter().flat_map(stored).take(STRANDED_LOOKS).count() as u64
}
