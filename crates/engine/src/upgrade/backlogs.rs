//! Messages that waited for a link at the upgrade, and that today's rules would discard.

use crate::broker::Broker;
use crate::channel::switch_off::Switch;
use crate::federation;
use crate::join::Join;
use crate::message::transit;
use crate::state::State;
use crate::store::event_log::Hold;
use postroad_model::id::{EventId, StoreKey};
use postroad_model::refusal::Code;
use postroad_record::StoredEvent;

/// Messages that become dead letters in one turn.
const PER_TURN: usize = 256;
const BARRED: &str = "the message was queued for a peer before the upgrade, and a link filter, ACL entry or interest setting now \
    keeps it from that peer";

fn is_older(state: &State, event: &StoredEvent) -> bool {
    state.facts.upgrade.is_some_and(|upgrade| event.arrived <= upgrade.until)
}

/// Whether a message's id is unique at this broker only, as release 0.2 allowed. Other brokers must not take it for a duplicate.
pub(crate) fn has_local_id(state: &State, event: &StoredEvent) -> bool {
    super::is_from_before(state, 3) && is_older(state, event)
}

/// Makes a dead letter of a queued publication that may no longer cross its link, if it is older than the upgrade. Returns whether it is.
pub(crate) fn dead_letter_publication(broker: &mut Broker, queue: StoreKey, event: &StoredEvent) -> bool {
    let is_older = is_older(broker.state(), event);
    if is_older {
        broker.dead_letter_from_queue(queue, event.id, Code::NotAuthorized, BARRED);
    }
    is_older
}

/// Whether a queue may hold messages for which [`is_barred`] is true.
pub(crate) fn has_older_message(state: &State, queue: StoreKey) -> bool {
    state.facts.upgrade.is_some()
        && state.stores[queue].log.first().is_some_and(|it| is_older(state, it.event()))
}

/// Whether a message from before the upgrade may no longer go to the peer whose interest it was queued for. The peer's filters count
/// too, because the peer would discard it.
pub(crate) fn is_barred(state: &State, queue: StoreKey, event: &StoredEvent) -> bool {
    let join = is_older(state, event).then(|| state.joins.get(&federation::join_of(state, queue)?)).flatten();
    let Some((join, peer)) = join.and_then(|it| Some((it, it.interested.as_deref()?))) else { return false };
    let topic = transit::topic_of(event).map_or(&*join.settings.source, |topic| topic);
    Switch::Send.is_off(state, &state.stores[join.source])
        || federation::is_stopped_at_either_end(state, peer, topic)
}

/// Whether a join that may no longer forward its channel has a backlog for [`dead_letter_backlog`].
pub(crate) fn has_older_backlog(state: &State, join: &Join) -> bool {
    let unread = state.stores[join.source].log.first_from(state.join_position(join.key));
    federation::join_queue(state, join.key).is_some_and(|queue| has_older_message(state, queue))
        || unread.is_some_and(|entry| is_older(state, entry.event()))
        // The events that it has queued since the upgrade have a later time.
        || (join.is_leftover() && state.facts.upgrade.is_some())
}

/// Makes dead letters of some of the messages that wait in a join's queue. Returns whether more wait.
pub(crate) fn dead_letter_backlog(broker: &mut Broker, queue: StoreKey) -> bool {
    let waiting = broker.state().stores[queue].log.from(0).filter(|it| matches!(it.hold(), Hold::Ready));
    let ids: Vec<EventId> = waiting.map(|it| it.event().id).take(PER_TURN).collect();
    for id in &ids {
        broker.dead_letter_from_queue(queue, *id, Code::NotAuthorized, BARRED);
    }
    ids.len() == PER_TURN
}
