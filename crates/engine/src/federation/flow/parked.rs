//! Addressed messages whose store is full. They share their flow with messages for other stores, so they wait aside, in the queue
//! `$full/KIND/NAME`, and the flow goes on (ARR-8).

use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation::flow::{receive, sender};
use crate::federation::peer::connection::Link;
use crate::federation::publication::custody;
use crate::ingest::arrive::Arrival;
use crate::ingest::event::Facts;
use crate::ingest::{Body, Candidate, Source, arrive};
use crate::message::transit;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::dead_letter::Cause;
use crate::store::event_log::Hold;
use crate::store::role::{PARKED_QUEUE, Role};
use postroad_model::id::{EventId, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::StoreType;
use postroad_record::{Component, Removal, StoredEvent};
use std::collections::BTreeMap;

/// Messages that wait aside for one store. With more, their flow waits.
const MOST: u64 = 10_000;
/// Messages that one turn moves on.
const AT_ONCE: usize = 1_024;
/// Stores of which it is remembered that a message has waited in vain.
const FULL_STORES: usize = 1_000;

/// The stores for which messages wait.
#[derive(Debug, Default)]
pub(crate) struct Parked {
    /// The queues in which they wait, by name, and since when the first message does, in monotonic milliseconds.
    since: BTreeMap<String, u64>,
    /// Stores for whose room a message has waited in vain, and the id that the next one there would have got.
    in_vain: BTreeMap<StoreKey, EventId>,
}

impl Parked {
    /// Whether a store has taken nothing since a message waited for it in vain.
    pub(super) fn is_in_vain(&self, store: StoreKey, next_id: EventId) -> bool {
        self.in_vain.get(&store) == Some(&next_id)
    }
}

fn name_for(store: &Store) -> String {
    format!("{PARKED_QUEUE}{}/{}", if store.is_queue() { "queue" } else { "channel" }, store.name)
}

/// The kind and the name of the store for which messages wait in this queue.
pub(crate) fn waits_for(queue: &str) -> Option<(&str, &str)> {
    let Role::Parked { kind, store } = Role::of(queue) else { return None };
    Some((kind, store))
}

/// After a start: the messages that wait begin their time anew.
pub(crate) fn find_parked(storage: &mut Storage) {
    for (name, _) in custody::queues_behind(&storage.state, PARKED_QUEUE) {
        let since = &mut storage.state.federation.flows.parked.since;
        since.insert(format!("{PARKED_QUEUE}{name}"), storage.state.now.mono);
        storage.work.schedule(Task::Talk);
    }
}

/// Whether a message that its store has refused waits aside. It does not if it could not become a dead letter afterwards (ARR-10).
pub(super) fn may_park(state: &State, conn: ConnId, key: StoreKey, refusal: &Refusal) -> bool {
    let (store, letters) = (&state.stores[key], state.queues.get(state.settings.dead_letter_queue.as_str()));
    matches!(refusal.code, Code::QueueFull | Code::ChannelFull | Code::PutInhibited)
        && !store.is_transmission()
        && !state.federation.flows.parked.is_in_vain(key, store.next_id)
        && state.federation.peers.of_conn(conn).is_some_and(|link| link.settings.message_retry_count > 0)
        && letters.is_none_or(|key| state.check_room(&state.stores[*key], false, &[]).is_ok())
}

/// Puts a message behind those that wait for its store. `None` if there are none.
pub(super) fn behind_others(
    broker: &mut Broker,
    store: StoreKey,
    event: &StoredEvent,
) -> Option<Result<(), Refusal>> {
    let state = &broker.storage.state;
    if state.federation.flows.parked.since.is_empty() {
        return None;
    }
    let waiting = state.store(*state.queues.get(name_for(&state.stores[store]).as_str())?)?.log.len();
    if waiting >= MOST {
        let name = state.address_of(store);
        let text = format!("'{name}' is full, and {MOST} messages are already waiting for free space in it");
        return Some(Err(Refusal::new(Code::QueueFull, name, text)));
    }
    (waiting > 0).then(|| park(broker, store, event))
}

/// Lets a message wait for room in its store.
pub(super) fn park(broker: &mut Broker, key: StoreKey, event: &StoredEvent) -> Result<(), Refusal> {
    let store = &broker.storage.state.stores[key];
    let name = name_for(store);
    let facts = Facts { stays_on_disk: store.store_type() == StoreType::Persistent, ..Facts::of(event) };
    let queue = sender::transmission_queue(&mut broker.storage, &name)?;
    broker.storage.state.federation.flows.parked.since.entry(name).or_insert(broker.storage.state.now.mono);
    broker.storage.work.schedule(Task::Talk);
    broker.admit(queue, Source::Forwarded, &Candidate::new(Body::Held(event.body), &facts))?;
    broker.store_event(queue, event.body, &facts, event.extra.clone());
    broker.storage.state.runtime.traffic.received += 1;
    Ok(())
}

/// Moves messages into their stores, and makes dead letters of those that have waited too long; whether there is more to do.
pub(crate) fn move_on(broker: &mut Broker) -> bool {
    let mut left = AT_ONCE;
    for name in broker.storage.state.federation.flows.parked.since.keys().cloned().collect::<Vec<_>>() {
        if let Some(&queue) = broker.storage.state.queues.get(name.as_str()) {
            while left > 0 && move_first(broker, queue, &name).is_some() {
                left -= 1;
                broker.storage.work.end_long_step();
            }
            if broker.storage.state.stores[queue].taken() > 0 {
                continue;
            }
            broker.delete_store_now(queue);
        }
        broker.storage.state.federation.flows.parked.since.remove(&name);
    }
    left == 0
}

/// `None` if the first message goes on waiting, or there is none.
fn move_first(broker: &mut Broker, queue: StoreKey, name: &str) -> Option<()> {
    let state = &broker.storage.state;
    let parked = &state.stores[queue];
    let event = parked.corrected(parked.log.from(0).find(|entry| entry.hold() == Hold::Ready)?.event());
    let (kind, dest) = waits_for(name)?;
    let store = if kind == "queue" { state.queues.get(dest) } else { state.channels.get(dest) }.copied();
    broker.load_or_wait(queue, event.id, Task::Talk).then_some(())?;
    let state = &broker.storage.state;
    let message_id = event.extra.as_ref().and_then(|extra| extra.message_id.as_deref());
    let refusal = match store {
        None => {
            let code = if kind == "queue" { Code::UnknownQueue } else { Code::ChannelNotFound };
            Some(Refusal::new(
                code,
                dest,
                format!("the {kind} '{dest}' was deleted while the message was waiting for free space in it"),
            ))
        }
        Some(store) if state.repeats(&state.stores[store], message_id).is_some() => None,
        Some(store) => match receive::arrive(broker, store, &mut event.clone()) {
            Arrival::Stored(_) | Arrival::Known { .. } => None,
            Arrival::NoRoom(_) if waits_on(&mut broker.storage, store, name, &event) => return None,
            Arrival::NoRoom(refusal) | Arrival::Refused(refusal) => Some(refusal),
            Arrival::Undecidable => Some(arrive::undecidable(&broker.storage.state, store)),
        },
    };
    if let Some(Refusal { code, message: text, .. }) = refusal {
        let link = link_of(&broker.storage.state, &event).map_or("", |link| &*link.name);
        let cause = Cause {
            code,
            text,
            component: Component::Link(link).into(),
            named_object: None,
            annotations: None,
        };
        let letters = broker.storage.dead_letter_queue();
        if !broker.store_dead_letter(letters, store.unwrap_or(letters), &event, dest, &cause) {
            broker.storage.state.stores[letters].waiting.insert(Task::Talk);
            return None;
        }
        tracing::warn!(%dest, reason = %code, "a message from a peer was dead-lettered");
    }
    broker.storage.state.federation.flows.parked.since.insert(name.to_owned(), broker.storage.state.now.mono);
    broker.take_out(queue, &[event.id], Removal::Forwarded);
    Some(())
}

/// Whether a message that finds no room has time left. It is tried again when its store has room, or its time is over.
fn waits_on(storage: &mut Storage, key: StoreKey, name: &str, event: &StoredEvent) -> bool {
    let state = &mut storage.state;
    let settings = link_of(state, event).map(|link| &link.settings);
    let patience = settings
        .map_or(0, |link| link.message_retry_interval.saturating_mul(link.message_retry_count.into()));
    let (store, parked) = (&mut state.stores[key], &mut state.federation.flows.parked);
    store.waiting.insert(Task::Talk);
    let due = parked.since.get(name).map_or(0, |since| since.saturating_add(patience));
    if state.now.mono < due && !parked.is_in_vain(key, store.next_id) {
        storage.work.wake_by(due, Task::Talk);
        return true;
    }
    if parked.in_vain.len() == FULL_STORES {
        parked.in_vain.clear();
    }
    parked.in_vain.insert(key, store.next_id);
    false
}

/// A link to the neighbour from which a message has come.
pub(crate) fn link_of<'a>(state: &'a State, event: &StoredEvent) -> Option<&'a Link> {
    let from = transit::came_from(event.extra.as_deref())?;
    let links = &state.federation.peers.links;
    links.values().find(|link| link.peer().or(link.met.as_ref().map(|(_, id)| *id)) == Some(from))
}
