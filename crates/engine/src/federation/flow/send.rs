//! The transfer of a queue's messages to a neighbour: their sequence numbers, and the metadata that they carry.

use crate::access::Subject;
use crate::broker::Broker;
use crate::client::consumer::{Consumer, Source};
use crate::client::delivery_memory::LARGE;
use crate::effect::{Ahead, Effect, Step, Transfer};
use crate::federation::flow::lanes::destination_of;
use crate::federation::flow::{Attachment, Outflow, pacing, parallel_links};
use crate::federation::ownership;
use crate::federation::ownership::{holdings, recall, relay_copies};
use crate::federation::publication::{custody, duplicates, forward, subscription};
use crate::federation::routing::selection::{is_routed_by_path, window_of_route};
use crate::message::transit;
use crate::queue::dispatch::Choice;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::event_log::Entry;
use crate::store::role::Role;
use crate::upgrade;
use postroad_model::address::{Address, Kind, at_broker};
use postroad_model::definition::Right;
use postroad_model::id::{BodyId, BrokerId, EventId, FlowKey, StoreKey};
use postroad_model::mention::Mention;
use postroad_model::message::Message;
use postroad_model::refusal::Code;
use postroad_model::settings::ReplyRouting;
use postroad_model::transit::{Carried, Destination, Transit};
use postroad_record::{Extra, Record, Removal, StoredEvent};
use postroad_resolver::{Ask, Intent, Place, resolve};
use std::sync::Arc;

/// Bytes that a neighbour allows for the facts that a message takes along.
const MAX_BESIDES: u64 = 64 << 10;

/// Facts that a message takes along, and their source. The next message mostly takes the same.
#[derive(Debug)]
pub(crate) struct Onward {
    before: Option<Arc<Transit>>,
    store: Option<String>,
    behind: Option<Destination>,
    after: Arc<Transit>,
}

/// Makes the transfers of one flow.
struct Giver<'a> {
    state: &'a State,
    store: &'a Store,
    flow: &'a Outflow,
    attachment: Attachment,
    onward: Option<Onward>,
    /// Queues for answers that first use has yet to make.
    unmade: Vec<Address>,
}

fn count_given(state: &mut State, queue: StoreKey, choice: &Choice, messages: u64) {
    state.runtime.traffic.delivered += messages;
    let store = &mut state.stores[queue];
    store.counters.delivered_total += messages;
    if let Some(turn) = choice.turn {
        store.expect_queue_mut().rings.served(turn);
    }
}

/// Gives a message that was chosen for a flow to its neighbour, and up to `more` behind it that would be chosen for the same flow
/// next (docs/adr/0008). Says how many of these it gave.
pub(crate) fn send_to_neighbour(
    broker: &mut Broker,
    queue: StoreKey,
    choice: &Choice,
    key: FlowKey,
    more: usize,
) -> usize {
    let Some(attachment) =
        broker.storage.state.federation.flows.outflows.get(&key).and_then(|flow| flow.attachment)
    else {
        return 0;
    };
    if refuse_too_large(broker, queue, choice, key, attachment)
        || refuse_barred(broker, queue, choice, attachment)
    {
        return 0;
    }
    let is_filtered = has_filtered_publications(broker.state(), queue, attachment)
        || upgrade::has_older_message(broker.state(), queue);
    if is_filtered && withhold(broker, queue, choice.event, key) {
        return 0;
    }
    let Some(share) = share_of_line(broker, queue, choice, key, attachment) else { return 0 };
    let onward = broker.storage.state.federation.flows.onward.take();
    let Broker { storage: Storage { state, work }, clients, .. } = broker;
    let (store, flow) = (&state.stores[queue], &state.federation.flows.outflows[key]);
    let mut giver = Giver { state, store, flow, attachment, onward, unmade: Vec::new() };
    let consumer = &clients.consumers[choice.consumer];
    let room = usize::try_from(batch_limit(state, store, consumer, choice)).unwrap_or(usize::MAX);
    let room = room.clamp(1, more + 1);
    let path = transit::passed(store.log[choice.event].event());
    let shares_route = |event| transit::passed(event) == path && is_routed_by_path(state, store, event);
    let (first, recorded) = (flow.next, Step(work.step_done().0 + 1));
    let (mut given, mut crowded) = (Vec::with_capacity(room), None);
    let (most_bytes, mut bytes) = (consumer.under_way.as_ref().map_or(u64::MAX, |sent| sent.room()), 0);
    let lane = share.is_in_lanes.then(|| destination_of(store.log[choice.event].event()));
    for (id, number) in store.expect_queue().ready.from(choice.level, choice.event).take(room).zip(first..) {
        let entry = &store.log[id];
        if choice.turn.is_none() && id != choice.event && !shares_route(entry.event())
            || lane.is_some_and(|lane| lane != destination_of(entry.event()))
            || is_filtered && id != choice.event && is_withheld(state, flow, entry.event())
        {
            break;
        }
        // Only the chosen message has a ticket for its memory.
        let fits = |size: u64| size < share.large || id == choice.event;
        let Some(message) = giver.message_of(entry).filter(|it| fits(it.len() as u64)) else { break };
        let (transfer, added) = giver.transfer(entry, message, number);
        let consumer = &mut clients.consumers[choice.consumer];
        consumer.note_sent(id);
        bytes += transfer.message.len() as u64;
        consumer.uncounted += transfer.message.len() as u64;
        let recorded = if entry.on_disk() { recorded } else { Step(0) };
        consumer.after = consumer.after.max(entry.after()).max(recorded).max(added);
        work.emit(consumer.after, Effect::Transfer(Box::new(transfer)));
        given.push((id, entry.on_disk().then_some(entry.event().body)));
        if consumer.has_much_uncounted() {
            crowded = clients.count_on_the_way(choice.consumer);
        }
        if crowded.is_some() || bytes >= most_bytes.min(share.bytes) {
            break;
        }
    }
    clients.consumers[choice.consumer].note_under_way(bytes);
    let Giver { onward, unmade, .. } = giver;
    state.federation.flows.onward = onward;
    create_reply_queues(broker, unmade);
    // Invariant: dispatch chooses a message that is in memory and has not expired.
    let &(last, _) = given.last().expect("the chosen message can be given");
    record_given(broker, key, &given, first, recorded);
    count_given(&mut broker.storage.state, queue, choice, given.len() as u64);
    broker.read_on(queue, last, Task::Dispatch(queue));
    broker.note_window(choice.consumer);
    pacing::review(broker, choice.consumer);
    if let Some(conn) = crowded {
        broker.hold_consumers(conn, true);
    }
    given.len() - 1
}

/// Records the messages of a batch, each with its body if that is on disk, under the numbers from `first` on.
fn record_given(
    broker: &mut Broker,
    key: FlowKey,
    given: &[(EventId, Option<BodyId>)],
    first: u64,
    recorded: Step,
) {
    for (&(event, on_disk), number) in given.iter().zip(first..) {
        broker.storage.record(Record::Given { flow: key, number, event }, on_disk.is_some());
        if let Some(body) = on_disk {
            broker.storage.state.bodies.note_given(body, recorded);
        }
    }
    if broker.state().federation.ownership.is_recalling() {
        holdings::note_returns(&mut broker.storage, key, given.iter().map(|(event, _)| *event));
    }
}

fn create_reply_queues(broker: &mut Broker, addresses: Vec<Address>) {
    for address in addresses {
        if let Err(refusal) = broker.storage.place(&address, Intent::Put) {
            tracing::debug!(%address, %refusal, "failed to create the reply queue for a request");
        }
    }
}

/// The bounds of a batch.
struct Share {
    /// It ends with the message that reaches so many bytes.
    bytes: u64,
    /// A message of this size can only be its first.
    large: u64,
    /// It has one destination.
    is_in_lanes: bool,
}

/// The bounds of the batch that begins with the chosen message. `None` if that is sent ahead instead.
fn share_of_line(
    broker: &mut Broker,
    queue: StoreKey,
    choice: &Choice,
    key: FlowKey,
    attachment: Attachment,
) -> Option<Share> {
    let bytes = pacing::room(broker, choice.consumer);
    let ahead = pacing::line_of(broker, choice.consumer).map_or(u64::MAX, |line| line.ahead);
    let Broker { storage: Storage { state, work }, clients, .. } = broker;
    let consumer = &mut clients.consumers[choice.consumer];
    let Some(lanes) = consumer.under_way.as_mut().and_then(|under_way| under_way.lanes.as_mut()) else {
        return Some(Share { bytes, large: LARGE.min(ahead), is_in_lanes: false });
    };
    let (store, flow) = (&state.stores[queue], &state.federation.flows.outflows[key]);
    let entry = &store.log[choice.event];
    let message = state.bodies.get(entry.event().body).filter(|message| message.len() as u64 > ahead);
    let Some(message) = message.filter(|_| !lanes.is_ahead(choice.event)) else {
        lanes.note_given(choice.level, choice.event);
        return Some(Share { bytes: ahead / 4, large: LARGE.min(ahead / 4), is_in_lanes: true });
    };
    lanes.note_sent_ahead(choice.level, entry.event());
    let mut giver = Giver { state, store, flow, attachment, onward: None, unmade: Vec::new() };
    let (message, added) = state.with_added(message, store, choice.event, Source::Queue);
    let (message, Attachment { conn, attach, .. }) =
        (giver.for_other_brokers(message, entry.event()), attachment);
    consumer.after = consumer.after.max(entry.after()).max(added);
    let (len, priority) = (message.len(), entry.event().priority);
    work.emit(
        consumer.after,
        Effect::SendAhead(Box::new(Ahead { conn, attach, event: choice.event, priority, message })),
    );
    broker.note_on_the_way(choice.consumer, len);
    None
}

/// The most messages of a batch: the chosen consumer's window if it would get those behind the chosen one too, else 1.
fn batch_limit(state: &State, store: &Store, consumer: &Consumer, choice: &Choice) -> u64 {
    let queue = store.expect_queue();
    let chosen = store.log[choice.event].event();
    let is_first = queue.rings.round_and_round().next().is_some_and(|(_, first)| first == choice.consumer);
    match choice.turn {
        _ if consumer.is_selective() || !queue.groups.is_empty() => 1,
        None if is_routed_by_path(state, store, chosen) => window_of_route(state, consumer),
        Some(turn) if is_first && queue.rings.open_beside(turn) == 1 && !queue.routes.compete => {
            consumer.window(state.settings.max_window)
        }
        _ => 1,
    }
}

/// A message that the neighbour never takes becomes a dead letter here, and the flow goes on (LNK-19). Whether it is one.
fn refuse_too_large(
    broker: &mut Broker,
    queue: StoreKey,
    choice: &Choice,
    key: FlowKey,
    attachment: Attachment,
) -> bool {
    let state = &broker.storage.state;
    let message = state.bodies.get(state.stores[queue].log[choice.event].event().body);
    let size = message.map_or(0, Message::len) as u64;
    if attachment.takes(size) {
        return false;
    }
    dead_letter_too_large(broker, key, choice.event, attachment.max_message_size);
    true
}

/// A message that an authority entry keeps from the neighbour becomes a dead letter here (AU-13). Whether it is one.
fn refuse_barred(broker: &mut Broker, queue: StoreKey, choice: &Choice, attachment: Attachment) -> bool {
    let state = &broker.storage.state;
    if !state.knows_users()
        || !state.bars_addressed(attachment.conn, state.stores[queue].log[choice.event].event())
    {
        return false;
    }
    let user = state.neighbour_user(attachment.conn).unwrap_or_default();
    tracing::warn!(user, "message dead-lettered: an ACL entry denies the peer permission to receive it");
    let text = format!(
        "an ACL entry denies the {} the permission 'receive' for the message's queue",
        Mention::PeerUser(user)
    );
    broker.dead_letter_from_queue(queue, choice.event, Code::NotAuthorized, &text);
    true
}

/// Whether a queue holds publications that filters or ACL entries may keep from the neighbour.
fn has_filtered_publications(state: &State, queue: StoreKey, attachment: Attachment) -> bool {
    let has_filters =
        || state.federation.peers.of_conn(attachment.conn).is_some_and(|it| !it.limits.admits_all());
    holds_publications(state, queue) && (state.knows_users() || has_filters())
}

pub(super) fn holds_publications(state: &State, queue: StoreKey) -> bool {
    let role = state.store(queue).map(Store::role);
    role.is_some_and(|role| role.holds_publications() || matches!(role, Role::Repeated | Role::Retained))
}

fn is_withheld(state: &State, flow: &Outflow, event: &StoredEvent) -> bool {
    let has_publications = holds_publications(state, flow.queue);
    let topic = transit::topic_of(event).filter(|_| has_publications);
    topic.is_some_and(|topic| {
        forward::is_withheld_from(state, &flow.to, topic)
            || parallel_links::awaits_link(state, &flow.to, topic)
    }) || upgrade::is_barred(state, flow.queue, event)
}

/// Removes a queued publication that may no longer go to the neighbour (NET-605), and returns whether it is one. It is a copy, so it
/// is no dead letter. Durable subscribers get the kept one, if another route allows it.
fn withhold(broker: &mut Broker, queue: StoreKey, id: EventId, key: FlowKey) -> bool {
    let state = &broker.storage.state;
    let event = state.stores[queue].log[id].event().clone();
    if !is_withheld(state, &state.federation.flows.outflows[key], &event) {
        return false;
    }
    let receiver = event.extra.as_ref().and_then(|extra| custody::repeated_for(extra.transit.as_ref()?));
    if receiver.is_none() && upgrade::dead_letter_publication(broker, queue, &event) {
        return true;
    }
    let flow = &mut broker.storage.state.federation.flows.outflows[key];
    flow.withheld += 1;
    if flow.withheld.is_power_of_two() {
        let (peer, topic, so_far) = (&*flow.to, transit::topic_of(&event).map(|it| &**it), flow.withheld);
        tracing::warn!(
            peer,
            topic,
            so_far,
            "queued publication discarded: a link filter or an ACL entry now keeps it from the peer"
        );
    }
    match receiver {
        Some(receiver) => custody::keep_again(broker, queue, &event, receiver),
        None => broker.take_out(queue, &[id], Removal::Forwarded),
    }
    true
}

/// Makes a dead letter of a message that is larger than a flow's neighbour takes.
pub(crate) fn dead_letter_too_large(broker: &mut Broker, key: FlowKey, event: EventId, limit: u64) {
    let state = &broker.storage.state;
    let Outflow { queue, ref to, .. } = state.federation.flows.outflows[key];
    let entry = state.store(queue).and_then(|store| store.log.get(event));
    let size = entry.map_or(0, |entry| state.bodies.size(entry.event().body));
    let text = if size > limit.saturating_sub(MAX_BESIDES) {
        format!("the message size ({size} bytes) exceeds the maximum for broker '{to}' ({limit} bytes)")
    } else {
        format!("the message's topic and routing path are too long for broker '{to}'")
    };
    tracing::warn!(%to, size, limit, "message dead-lettered: too large for the peer");
    crate::federation::publication::order::resends::note_refused(&mut broker.storage, queue, event);
    broker.dead_letter_from_queue(queue, event, Code::MsgTooBig, &text);
}

impl<'a> Giver<'a> {
    /// The message of an event that can be given without a further decision.
    fn message_of(&self, entry: &Entry) -> Option<&'a Message> {
        let leaves = self.store.leaves_at(entry.event());
        let is_expired = leaves != 0 && leaves <= self.state.now.wall;
        let is_barred = self.state.bars_addressed(self.attachment.conn, entry.event());
        let message = self.state.bodies.get(entry.event().body);
        message.filter(|message| !is_expired && !is_barred && self.attachment.takes(message.len() as u64))
    }

    /// The transfer of a message, and the step in which consumers last added annotations to it.
    fn transfer(&mut self, entry: &Entry, message: &Message, number: u64) -> (Transfer, Step) {
        let (state, store, event) = (self.state, self.store, entry.event());
        let (message, added) = state.with_added(message, store, event.id, Source::Queue);
        let (extra, leaves) = (event.extra.as_deref(), store.leaves_at(event));
        // Several dead letters may be of one event, and the neighbour must take each (DLQ-8).
        let is_dead = extra.is_some_and(|extra| extra.dead.is_some())
            && !store.is_transmission()
            && !crate::store::dead_letter::is_of_peer(event);
        let origin = Some(if is_dead { store.own_origin(event) } else { store.origin_of(event) });
        let transit = Some(self.onward(extra));
        let is_only_marked = entry.failed() == 0 && store.was_maybe_sent(entry);
        let (failed, counted) = (entry.failed().max(u32::from(is_only_marked)), entry.counted());
        let report = event.report_options().with_maybe_sent(is_only_marked);
        let plain = Carried { origin, transit, report, failed, counted, ..Carried::default() };
        let mut carried = match extra {
            None => plain,
            Some(extra) => Carried {
                hops_left: extra.hops_left,
                archived: extra.archived.then_some(extra.archive_duplicate),
                provenance: extra.provenance.clone(),
                interest_hops: extra.interest_hops,
                topic: extra.topic.as_ref().map(ToString::to_string),
                known_by_id: extra.message_id.is_some()
                    && !upgrade::has_local_id(state, event)
                    && (!store.is_transmission() || extra.provenance.is_returning()),
                failure: extra
                    .dead
                    .as_deref()
                    .filter(|_| state.shares_dead_letters())
                    .map(|it| Box::new(it.into())),
                ..plain
            },
        };
        if let Some(ticket) = recall::ticket(store, event) {
            carried.provenance.set_ticket(ticket);
        } else if state.federation.is_leaf()
            && duplicates::is_second_copy(state, self.attachment.conn, store, event)
        {
            carried.provenance.set_second_copy();
        }
        ownership::mark_if_owned(state, store, event, &mut carried.provenance);
        relay_copies::set_mark(state, store, event, &self.flow.to, &mut carried.provenance);
        if let Some(user) = state.neighbour_user(self.attachment.conn) {
            state.note_request(user, event, &message);
        }
        let left = u32::try_from(leaves.saturating_sub(state.now.wall)).unwrap_or(u32::MAX);
        let transfer = Transfer {
            conn: self.attachment.conn,
            attach: self.attachment.attach,
            number,
            event: event.id,
            stored: entry.on_disk(),
            message: self.for_other_brokers(message, event),
            durable: event.durable,
            priority: event.priority,
            ttl_ms: (leaves != 0).then_some(left),
            carried,
        };
        (transfer, added)
    }

    /// Facts that a message takes along from this broker to the next.
    fn onward(&mut self, extra: Option<&Extra>) -> Arc<Transit> {
        let before = extra.and_then(|extra| extra.transit.as_ref());
        let store = extra.and_then(|extra| extra.origin_store.as_ref());
        let behind = self.flow.behind.as_ref();
        let same = |known: &&Onward| {
            known.before.as_ref().map(Arc::as_ptr) == before.map(Arc::as_ptr)
                && known.store.as_ref() == store
                && known.behind.as_ref() == behind
        };
        if let Some(known) = self.onward.as_ref().filter(same) {
            return Arc::clone(&known.after);
        }
        let mut transit = before.map(|before| Transit::clone(before)).unwrap_or_default();
        if behind.is_some() {
            // A join begins a new way, which may pass brokers where the event has been. Joins find their own loops.
            transit.path.clear();
            transit.destination = behind.cloned();
        }
        transit.path.push(BrokerId(self.state.broker_id));
        if let (None, Some(store)) = (&transit.from, store) {
            let broker = self.state.settings.name.clone();
            transit.from = Some(Destination { store: store.clone(), broker });
        }
        let (before, store, behind) = (before.cloned(), store.cloned(), behind.cloned());
        // Equal facts of another producer stay one value, so that the adapter need not compare them for each message.
        let known = self.onward.take().map(|known| known.after).filter(|after| **after == transit);
        let after = known.unwrap_or_else(|| Arc::new(transit));
        Arc::clone(&self.onward.insert(Onward { before, store, behind, after }).after)
    }

    /// A message that leaves the broker where it was published says where answers go, for brokers that don't know the names
    /// here (RPL-1). A retained one says since when it is retained.
    fn for_other_brokers(&mut self, message: Message, event: &StoredEvent) -> Message {
        if transit::came_from(event.extra.as_deref()).is_some() {
            return message;
        }
        let message = subscription::retained::stamped(self.state, event, &message).unwrap_or(message);
        let address = message.reply_to().and_then(|_| self.reply_address(&message, event));
        // One whose properties don't decode goes as it is.
        address.and_then(|address| message.with_reply_to(&address).ok()).unwrap_or(message)
    }

    /// The address of answers for other brokers; `None` if it holds everywhere as it is written.
    fn reply_address(&mut self, message: &Message, event: &StoredEvent) -> Option<String> {
        let (state, address) = (self.state, Address::parse(message.reply_to()?, None).ok()?);
        let here = || state.settings.name.clone();
        if address.broker.is_some() {
            return None;
        }
        let kind = crate::report::reply_address(message).ok().and_then(|to| to.kind);
        if kind.is_some_and(|kind| kind != Kind::Queue) {
            // Any other topic has its name at all brokers, and `@` would be a part of it.
            let topic = state.channels.get(address.name.as_str()).map(|key| &state.stores[*key]);
            return topic.filter(|topic| topic.owner.is_some()).map(|topic| at_broker(&topic.name, &here()));
        }
        let place = |intent| resolve(state, &Ask::new(&address, intent), &mut ());
        let is_by_demand = state.settings.reply_routing == ReplyRouting::Demand
            && Role::of(&address.name).is_ordinary()
            && state.queues.get(address.name.as_str()).is_none_or(|key| state.stores[*key].owner.is_none())
            && !matches!(place(Intent::Put), Ok(Place::Away { .. }));
        if is_by_demand {
            return None;
        }
        let (name, broker) = match place(Intent::Reply) {
            Ok(Place::Away { queue, broker, .. }) => (queue, broker),
            // A message that arrives over a link gets no second name, so an alias is followed now.
            _ => match place(Intent::Put) {
                Ok(Place::Queue(name) | Place::Channel(name)) => (name, here()),
                Ok(Place::Away { queue, broker, .. }) => (queue, broker),
                Ok(Place::Make(Kind::Queue, name)) => {
                    // The answer makes no queue (ARR-5), and may come before its reader.
                    let may_read =
                        |user| state.verdict(user, Right::Receive, &Subject::Queue(name.clone())).allowed;
                    if !state.knows_users() || event.principal().is_some_and(may_read) {
                        self.unmade.push(address.clone());
                    }
                    (name, here())
                }
                _ => (address.name.clone(), here()),
            },
        };
        Some(Address { name, broker: Some(broker), ..address }.to_string())
    }
}
