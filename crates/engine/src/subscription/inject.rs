//! Messages that enter the queue of one subscription without being published to others.

use crate::broker::Broker;
use crate::ingest::event::Facts;
use postroad_model::id::{BodyId, StoreKey};
use postroad_record::Extra;
use std::sync::Arc;

/// A topic that no filter matches.
const HIDDEN_TOPIC: &str = "$drain";

/// A subscription's messages have the ids of publications. So the message is published under a topic that no filter matches.
pub(crate) fn inject(broker: &mut Broker, queue: StoreKey, body: BodyId, facts: &Facts, extra: Extra) {
    if let Some(object) = broker.storage.state.stores[queue].backlog_of {
        broker.storage.leave_group(broker.storage.state.objects[&object].reader);
    }
    let hidden = Extra { topic: Some(HIDDEN_TOPIC.into()), is_local: true, ..Extra::default() };
    let log = broker.storage.topic_log();
    broker.storage.prove_identity(log);
    let id = broker.store_event(log, body, facts, Some(Arc::new(hidden)));
    let event = broker.storage.state.event(id, body, facts, Some(Arc::new(extra)));
    let after = broker.storage.work.step_under_way();
    broker.storage.copy_into(queue, event, after, facts.durable);
}
