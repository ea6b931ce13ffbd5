//! Duplicate detection by message-id, for messages that arrive over a link.

use crate::federation::flow::receive::is_addressed;
use crate::federation::ownership::{Owner, relay_copies};
use crate::state::State;
use crate::store::Store;
use crate::store::event_log::Hold;
use postroad_model::id::StoreKey;
use postroad_model::message::Incoming;
use postroad_model::settings::PublisherDedupe;
use postroad_model::transit::Carried;
use std::borrow::Cow;

/// The id by which a store recognises a message that a client has sent at another broker (DUP-11, DUP-13).
pub(super) fn known_by<'m>(
    state: &State,
    store: StoreKey,
    message: &'m Incoming,
    carried: &Carried,
) -> Option<Cow<'m, str>> {
    let id = message.message_id.as_deref().map(Cow::Borrowed);
    if !is_addressed(carried) || carried.provenance.is_returning() {
        return id.filter(|_| carried.known_by_id);
    }
    if carried.provenance.is_joined() {
        return None;
    }
    let store = state.store(store)?;
    // The producers of a balanced queue connect anywhere, so its instances also check duplicate ids from other brokers.
    if store.queue().is_some_and(|queue| queue.settings.balance.is_some())
        && let Some(duplicate_id) = message.message.duplicate_id()
    {
        return Some(duplicate_id.into());
    }
    id.filter(|_| store.publisher_dedupe() == PublisherDedupe::MessageId)
}

pub(super) fn is_sent_again(state: &State, store: StoreKey, message: &Incoming, carried: &Carried) -> bool {
    let Some(id) = known_by(state, store, message, carried) else { return false };
    let store = &state.stores[store];
    if is_addressed(carried) && !carried.provenance.is_returning() {
        state.repeats(store, Some(&id)).is_some()
    } else {
        has_twin(state, store, &id, message.durable)
    }
}

/// Whether a message with this id waits in a queue, or has ended there. One that has gone on does not count: it may be the message
/// that comes back, and two that cross on a link must not both vanish.
fn has_twin(state: &State, queue: &Store, id: &str, is_durable: bool) -> bool {
    let twin = queue.message_ids.seen(id, state.now.wall, queue.publisher_dedupe_window());
    let twin = twin.filter(|_| queue.publisher_dedupe() == PublisherDedupe::MessageId);
    twin.is_some_and(|twin| match queue.log.get(twin.event()) {
        Some(entry) if relay_copies::is_withheld(state, queue, entry.event(), Owner::Any) => false,
        Some(entry) => !matches!(entry.hold(), Hold::Given(_)) && (entry.on_disk() || !is_durable),
        None => !twin.has_moved(),
    })
}
