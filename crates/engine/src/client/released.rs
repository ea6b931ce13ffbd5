//! `count_released`: tells the release of a message that an application failed on from that of prefetched messages (QU-20).
//!
//! AMQP has one outcome for both. A client that hands back its prefetch stops the link first, or the messages would come straight back,
//! and it releases all of them before it gives credit again. An application works on the oldest delivery, and its link keeps running.
//!
//! `modified` without flags says that the application has seen the message, so it needs no such distinction.

use crate::broker::Broker;
use crate::client::consumer::Source;
use crate::client::redelivery::Return;
use crate::command::{ConsumerKey, Settlement};
use crate::store::event_log::Hold;
use postroad_model::id::EventId;
use postroad_record::{Place, Record};

/// The failure that an outcome stands for, if it is a release that counts. `closed` are its deliveries, oldest first.
#[inline]
pub(super) fn as_failure(
    broker: &mut Broker,
    key: ConsumerKey,
    closed: &[(u64, EventId)],
    outcome: &Settlement,
) -> Option<Settlement> {
    let annotations = match outcome {
        Settlement::Released if release_counts(broker, key, closed) => None,
        Settlement::Modified { failed: false, undeliverable_here: false, annotations }
            if modified_counts(broker, key) =>
        {
            annotations.clone()
        }
        _ => return None,
    };
    Some(Settlement::Modified { failed: true, undeliverable_here: false, annotations })
}

/// Whether `count_released` applies to a consumer.
fn applies(broker: &Broker, key: ConsumerKey) -> bool {
    let consumer = &broker.clients.consumers[key];
    let queue = broker.storage.state.store(consumer.store).and_then(|store| store.queue());
    // The adapters of the other protocols release only what no application has seen.
    let is_amqp = broker.clients.conns.get(&consumer.conn).is_some_and(|conn| conn.client.protocol == "amqp");
    let is_client =
        is_amqp && consumer.source == Source::Queue && consumer.flow.is_none() && !consumer.is_bridge;
    is_client && queue.is_some_and(|queue| queue.settings.count_released)
}

#[cold]
fn modified_counts(broker: &Broker, key: ConsumerKey) -> bool {
    // Every release of the MQI library returns unread messages with this outcome. Its consumers have `fails_if_paused` (AM-22).
    let is_mqi = broker.clients.consumers[key].fails_if_paused;
    !is_mqi && applies(broker, key)
}

#[cold]
fn release_counts(broker: &mut Broker, key: ConsumerKey, closed: &[(u64, EventId)]) -> bool {
    if !applies(broker, key) {
        return false;
    }
    let consumer = &mut broker.clients.consumers[key];
    let next = consumer.first_held();
    let are_oldest = next.is_none_or(|next| closed.iter().all(|&(tag, _)| tag < next));
    if are_oldest && consumer.limit > consumer.sent && !consumer.drain {
        return true;
    }
    // Without credit the link may be stopped, or the prefetch may be full. The client's next action tells which.
    if next.is_none() {
        consumer.undecided_releases.clear();
    } else if are_oldest {
        consumer.undecided_releases.extend(closed.iter().map(|&(_, id)| id));
    }
    false
}

/// A consumer gives new credit. If it has kept other deliveries, its releases since the last credit were failures.
#[cold]
pub(super) fn decide(broker: &mut Broker, key: ConsumerKey) {
    let consumer = &mut broker.clients.consumers[key];
    let (store, released) = (consumer.store, std::mem::take(&mut consumer.undecided_releases));
    if consumer.held() == 0 {
        return;
    }
    for id in released {
        broker.storage.work.end_long_step();
        let queue = &broker.storage.state.stores[store];
        let Some(entry) = queue.log.get(id) else { continue };
        if entry.hold() == Hold::Ready {
            let level = queue.level_of(entry.event());
            broker.storage.hand_out(store, level, std::iter::once(id), None);
            broker.return_to_queue(store, key, id, Return::Failed);
        } else {
            // Another consumer has it by now. The limit applies when that one fails too.
            let (failed, counted) = (entry.failed().saturating_add(1), entry.counted().saturating_add(1));
            let record = Record::Attempted { place: Place::Store(store), event: id, failed, counted };
            broker.storage.record(record, entry.on_disk());
        }
    }
}
