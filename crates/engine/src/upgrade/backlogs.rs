//! Messages that waited for a link at the upgrade, and that today's rules would discard.

use crate::broker::Broker;
use crate::federation;
use crate::join::forward::join_backlog;
use crate::state::State;
use crate::store::dead_letter::Cause;
use crate::store::event_log::{Entry, Hold};
use postroad_model::id::{EventId, JoinKey, StoreKey};
use postroad_model::refusal::Code;
use postroad_record::{Component, StoredEvent};

const BARRED: &str = "the message was queued for a peer before the upgrade, and a link filter, ACL entry or interest setting now \
    keeps it from that peer";

fn is_older(state: &State, event: &StoredEvent) -> bool {
    state.facts.upgrade.is_some_and(|upgrade| event.arrived <= upgrade.until)
}

/// Whether a message's id is unique at this broker only, as release 0.2 allowed. Other brokers must not take it for a duplicate.
pub(crate) fn has_local_id(state: &State, event: &StoredEvent) -> bool {
    state.facts.upgrade.is_some_and(|upgrade| upgrade.from < 3) && is_older(state, event)
}

/// Makes a dead letter of a queued publication that may no longer cross its link, if it is older than the upgrade. Returns whether it is.
pub(crate) fn dead_letter_publication(broker: &mut Broker, queue: StoreKey, event: &StoredEvent) -> bool {
    let is_older = is_older(broker.state(), event);
    if is_older {
        broker.dead_letter_from_queue(queue, event.id, Code::NotAuthorized, BARRED);
    }
    is_older
}

/// The same for the whole backlog of a join that may no longer forward its channel. Returns false if the join must not be deleted yet,
/// because the dead-letter queue is full or a message is being read.
///
/// It takes one turn however long the backlog is: the link would send what is left.
pub(crate) fn dead_letter_join_backlog(broker: &mut Broker, join: JoinKey) -> bool {
    if !has_older_backlog(broker.state(), join) {
        return true;
    }
    while broker.run_join(join) {
        broker.storage.work.end_long_step();
    }
    let Some(queue) = federation::join_queue(broker.state(), join) else { return true };
    let entries = broker.state().stores[queue].log.from(0);
    let (in_doubt, waiting): (Vec<_>, Vec<_>) = entries
        .map(|entry| (entry.event().id, matches!(entry.hold(), Hold::Given(_))))
        .partition(|(_, is_given)| *is_given);
    for (id, _) in waiting {
        broker.dead_letter_from_queue(queue, id, Code::NotAuthorized, BARRED);
        broker.storage.work.end_long_step();
    }
    let state = broker.state();
    state.stores[queue].log.len() == in_doubt.len() as u64
        && join_backlog(state, join) == 0
        && in_doubt.into_iter().all(|(id, _)| dead_letter_copy(broker, join, queue, id))
}

fn has_older_backlog(state: &State, join: JoinKey) -> bool {
    let queued = federation::join_queue(state, join).and_then(|queue| state.stores[queue].log.first());
    let unread = || state.stores[state.joins.get(&join)?.source].log.first_from(state.join_position(join));
    queued.or_else(unread).is_some_and(|entry: &Entry| is_older(state, entry.event()))
}

/// The peer may or may not have a message that is in doubt. It leaves its queue with the join, in the same step.
fn dead_letter_copy(broker: &mut Broker, join: JoinKey, queue: StoreKey, id: EventId) -> bool {
    let state = broker.state();
    let component = Component::Join(&state.joins[&join].name).into();
    let cause = Cause {
        code: Code::NotAuthorized,
        text: BARRED.to_owned(),
        component,
        named_object: None,
        annotations: None,
    };
    let target = state.settings.dead_letter_queue.clone();
    broker.dead_letter_copy(queue, id, &target, &cause)
}
