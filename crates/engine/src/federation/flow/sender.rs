//! The sending end of a flow: its attach, credit, confirmations and end. `send` transfers its messages.

use crate::broker::Broker;
use crate::client::consumer::{Consumer, Source};
use crate::command::{ConnId, ConsumerKey, FlowAttach, FlowEvent, LinkNo};
use crate::effect::{Effect, Step};
use crate::federation::flow::{
    Attachment, Given, Outflow, Refused, joins, lanes, pacing, parallel_links, send, transit,
};
use crate::federation::ownership::{agreement, in_doubt, route_history};
use crate::federation::peer::connection::Concern;
use crate::federation::peer::{connection, operations};
use crate::federation::publication::custody;
use crate::federation::routing::detour::{Detour, Detours};
use crate::federation::routing::{demand, detour};
use crate::scheduler::Task;
use crate::state::{LinkKey, State};
use crate::storage::Storage;
use crate::store::Store;
use crate::store::role::Role;
use crate::upgrade;
use postroad_model::definition::{CreditMode, Definition, Noun, OnRegress};
use postroad_model::id::{EventId, FlowKey, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::QueueSettings;
use postroad_model::transit::{FlowAnswer, FlowRequest, QueueTraits};
use postroad_record::{MadeBy, Record, Removal, StoreDefinition};
use std::sync::Arc;

/// Milliseconds before a flow that its neighbour refused is tried again: doubling from the first to the second.
const RETRY_MS: (u64, u64) = (100, 30_000);
/// Ended flows of which absent neighbours are told later.
const MAX_FAREWELLS: usize = 100_000;
/// Numbers that a crash may have taken back from this broker: those of messages that were not on disk.
const MAX_SKIPPED: u64 = 1 << 40;
/// No flow comes to a higher number. A neighbour that names one is asked to forget its numbers.
const HIGHEST_BELIEVED: u64 = 1 << 60;
/// The rate at which the first number of a new flow rises with the clock. That keeps it above ended flows of which no record is left.
const NUMBERS_PER_MS: u64 = 1_000;

/// Something happened on a flow to a neighbour.
pub(crate) fn flow_event(broker: &mut Broker, conn: ConnId, attach: FlowAttach, event: FlowEvent) {
    let Some(&key) = broker.state().federation.flows.attaches.get(&attach) else { return };
    let Some(flow) = broker.state().federation.flows.outflows.get(&key) else { return };
    let Some(attachment) =
        flow.attachment.filter(|attachment| (attachment.conn, attachment.attach) == (conn, attach))
    else {
        return;
    };
    let queue = flow.queue;
    if let Some((_, consumer)) = attachment.open {
        note_answer(broker, consumer, &event);
    }
    match (event, attachment.open) {
        (FlowEvent::Attached { answer, max_message_size }, None) => {
            let outflows = &mut broker.storage.state.federation.flows.outflows;
            if let Some(attachment) = outflows.get_mut(&key).and_then(|flow| flow.attachment.as_mut()) {
                attachment.max_message_size = max_message_size;
            }
            flow_attached(broker, key, conn, answer);
        }
        (FlowEvent::Credit(limit), Some((_, consumer))) => broker.credit(consumer, limit, false),
        (FlowEvent::Accepted { first, last }, Some((base, _))) => {
            confirmed(broker, key, conn, base.saturating_add(first), base.saturating_add(last));
        }
        (FlowEvent::TooLarge { delivery, limit }, Some((base, _))) => {
            too_large_for_neighbour(broker, key, base.saturating_add(delivery), limit);
        }
        (FlowEvent::Refused { delivery, refusal }, Some((base, _))) => {
            let (flow, number) =
                (&mut broker.storage.state.federation.flows.outflows[key], base.saturating_add(delivery));
            let Some(&event) = flow.given_between(number, number).first() else { return };
            flow.forget(event, false);
            tracing::warn!(to = %flow.to, reason = %refusal.message, "message dead-lettered: refused by the peer");
            broker.dead_letter_from_queue(queue, event, refusal.code, &refusal.message);
        }
        (FlowEvent::Expired(delivery), Some((base, _))) => {
            let is_expired = |given: &Given| given.number == base.saturating_add(delivery);
            note_not_given(&mut broker.storage.state, key, is_expired);
            back_out(&mut broker.storage, key, is_expired);
        }
        (FlowEvent::SentAhead(event), Some((_, consumer))) => lanes::on_sent_ahead(broker, consumer, event),
        (FlowEvent::Unsent(delivery), Some((base, _))) => {
            take_back_unsent(broker, key, base.saturating_add(delivery));
        }
        (FlowEvent::Ended { reason }, _) => flow_refused(broker, key, reason),
        // Nothing comes before the attach is answered, and it is answered once.
        (
            FlowEvent::Credit(_)
            | FlowEvent::Accepted { .. }
            | FlowEvent::TooLarge { .. }
            | FlowEvent::Refused { .. }
            | FlowEvent::Expired(_)
            | FlowEvent::SentAhead(_)
            | FlowEvent::Unsent(_),
            None,
        )
        | (FlowEvent::Attached { .. }, Some(_)) => {}
    }
}

/// The neighbour has the messages with these numbers.
fn confirmed(broker: &mut Broker, key: FlowKey, conn: ConnId, first: u64, last: u64) {
    let flow = &broker.state().federation.flows.outflows[key];
    let queue = flow.queue;
    let mut has = flow.given_between(first, last);
    has.sort_unstable();
    broker.storage.state.count(queue, |c| c.acked_total += has.len() as u64);
    broker.storage.state.federation.peers.count_forwarded(conn, has.len());
    broker.take_out(queue, &has, Removal::Forwarded);
    broker.storage.work.schedule(Task::Dispatch(queue));
    if broker.state().federation.ownership.awaits_confirmations() {
        broker.storage.work.schedule(Task::Talk);
    }
    if let Some(flow) =
        broker.storage.state.federation.flows.outflows.get_mut(&key).filter(|_| !has.is_empty())
    {
        flow.refused = None;
    }
    if broker.state().federation.flows.outflows.get(&key).is_some_and(|flow| flow.given.is_empty()) {
        demand::end_unwanted_route(broker, key);
        Detours::new(broker).end_if_over(key);
        if broker.state().federation.peers.of_conn(conn).is_some_and(|link| link.is_draining) {
            operations::stop_drained_links(broker);
        }
    }
}

/// An answer makes room for further bytes on the line.
fn note_answer(broker: &mut Broker, key: ConsumerKey, event: &FlowEvent) {
    let (FlowEvent::Accepted { last: delivery, .. }
    | FlowEvent::TooLarge { delivery, .. }
    | FlowEvent::Expired(delivery)
    | FlowEvent::Refused { delivery, .. }) = *event
    else {
        return;
    };
    let Some(Consumer { under_way: Some(under_way), store, .. }) = broker.clients.consumers.get_mut(key)
    else {
        return;
    };
    let was_full = under_way.room() == 0;
    under_way.note_answered(delivery);
    if was_full {
        broker.storage.work.schedule(Task::Dispatch(*store));
        broker.note_window(key);
    }
    pacing::review(broker, key);
}

/// The connection has ended before the messages from this number on were written. They are not in doubt, and may take another route.
fn take_back_unsent(broker: &mut Broker, key: FlowKey, first: u64) {
    detach(broker, key);
    let queue = broker.state().federation.flows.outflows[key].queue;
    note_not_given(&mut broker.storage.state, key, |given| given.number >= first);
    back_out(&mut broker.storage, key, |given| given.number >= first);
    review_order(&mut broker.storage, queue);
}

/// The neighbour never got these messages of a flow. They are about to be freed, which would look like a confirmation.
fn note_not_given(state: &mut State, key: FlowKey, is_meant: impl Fn(&Given) -> bool) {
    let Some(flow) = state.federation.flows.outflows.get(&key) else { return };
    let ids = flow.given.iter().filter(|given| is_meant(given)).map(|given| given.event).collect();
    let (queue, to) = (flow.queue, Arc::clone(&flow.to));
    route_history::note_not_given(state, queue, &to, &ids);
}

/// Frees some of the unconfirmed messages of a flow, at their places in the queue. The others keep their numbers.
pub(crate) fn back_out(storage: &mut Storage, key: FlowKey, is_freed: impl Fn(&Given) -> bool) {
    let flow = &storage.state.federation.flows.outflows[key];
    let others: Vec<Given> = flow.given.iter().filter(|given| !is_freed(given)).copied().collect();
    storage.record(Record::Answered { flow: key, stored: flow.told }, true);
    for given in others {
        storage.record(Record::Given { flow: key, number: given.number, event: given.event }, given.durable);
    }
}

/// Fewer messages of a queue are in doubt, so later ones may not have to wait any more.
fn review_order(storage: &mut Storage, queue: StoreKey) {
    if storage.state.federation.ownership.has_route_history(queue) {
        agreement::on_owners_outdated(storage, queue);
    } else if storage.state.stores[queue].is_transmission() {
        in_doubt::review_soon(storage);
    }
}

/// Ends the attach of a flow here, and gives it.
fn detach(broker: &mut Broker, key: FlowKey) -> Option<Attachment> {
    let attachment = broker.storage.state.federation.flows.outflows[key].attachment.take()?;
    broker.storage.state.federation.flows.attaches.remove(&attachment.attach);
    if let Some((_, consumer)) = attachment.open {
        broker.remove_consumer(consumer);
    }
    Some(attachment)
}

/// A message that the neighbour never takes becomes a dead letter here, and the flow goes on (LNK-19).
fn too_large_for_neighbour(broker: &mut Broker, key: FlowKey, number: u64, limit: u64) {
    let flow = &mut broker.storage.state.federation.flows.outflows[key];
    let Some(&event) = flow.given_between(number, number).first() else { return };
    flow.forget(event, false);
    send::dead_letter_too_large(broker, key, event, limit);
}

/// The neighbour takes no more on a flow. What it was given stays given; it is asked again later.
fn flow_refused(broker: &mut Broker, key: FlowKey, reason: String) {
    let now = broker.storage.state.now.mono;
    let attachment =
        broker.storage.state.federation.flows.outflows.get(&key).and_then(|flow| flow.attachment);
    let link =
        attachment.and_then(|attachment| broker.storage.state.federation.peers.of_conn(attachment.conn));
    let addressed = link.map_or(RETRY_MS.1, |link| link.settings.message_retry_interval.max(RETRY_MS.0));
    let is_counted = are_tries_counted(&broker.storage.state, key);
    // A neighbour that refuses the target answers the attach, and gives no credit.
    let consumer = attachment.and_then(|it| broker.clients.consumers.get(it.open?.1));
    let is_of_attach = consumer.is_none_or(|it| it.limit == 0);
    let flow = &mut broker.storage.state.federation.flows.outflows[key];
    let before = flow.refused.take();
    let is_logged = flow.logged.as_ref().is_some_and(|(text, at)| *text == reason && now < at + RETRY_MS.1);
    if !is_logged && before.as_ref().is_none_or(|before| before.reason != reason) {
        flow.logged = Some((reason.clone(), now));
        tracing::warn!(to = %flow.to, %reason, "peer refused messages from a queue");
    }
    let most = if is_counted { addressed } else { RETRY_MS.1 };
    let delay = before.map_or(RETRY_MS.0, |before| (before.delay * 2).min(most));
    flow.refused = Some(Refused { reason, until: now.saturating_add(delay), delay, is_of_attach });
    let queue = flow.queue;
    if let Some(attachment) = detach(broker, key) {
        if attachment.open.is_none() {
            // The messages that waited for this answer must not hold up those for other consumers.
            broker.storage.work.schedule(Task::Dispatch(queue));
        }
        if let Some(link) =
            broker.storage.state.federation.peers.of_conn(attachment.conn).map(|link| link.key)
        {
            broker.storage.work.wake_at(now.saturating_add(delay), Task::Link(link));
        }
    }
}

/// The neighbour said what it has: the rest is free, and the flow goes on behind that.
fn flow_attached(broker: &mut Broker, key: FlowKey, conn: ConnId, answer: FlowAnswer) {
    let incarnation = broker.state().federation.peers.of_conn(conn).and_then(|link| link.neighbour.as_ref());
    let incarnation = incarnation.map(|neighbour| neighbour.hello.incarnation);
    let flow = &broker.state().federation.flows.outflows[key];
    // ActiveMQ can't say what it has, so it gets again all that it has not confirmed.
    let is_foreign = broker.state().federation.peers.of_conn(conn).is_some_and(connection::Link::is_foreign);
    if answer.stored > flow.sent || answer.seen.saturating_sub(flow.next) > MAX_SKIPPED {
        return begin_anew(&mut broker.storage, key, conn, answer.seen.max(answer.stored));
    }
    let stored = answer.stored.max(flow.floor);
    if stored < flow.told && !is_foreign {
        neighbour_regressed(&mut broker.storage, key, conn, stored);
    }
    let flow = &broker.state().federation.flows.outflows[key];
    let queue = flow.queue;
    let (told, is_new_start) = (flow.told, flow.incarnation.is_some() && flow.incarnation != incarnation);
    let has = |given: &&Given| given.number <= if given.durable { answer.stored } else { answer.seen };
    let mut gone: Vec<EventId> = flow.given.iter().filter(has).map(|given| given.event).collect();
    // Messages that were not on disk and went to an earlier start of the neighbour may have been consumed there:
    // they are not sent again. A crash may lose them, and nothing is ever doubled.
    let in_doubt = |given: &&Given| is_new_start && !is_foreign && !given.durable && !has(given);
    let in_doubt: Vec<EventId> = flow.given.iter().filter(in_doubt).map(|given| given.event).collect();
    // Publications for durable subscribers are the exception: their entry broker would resend them behind later ones.
    let resent = custody::for_durable_subscribers(broker.state(), (queue, &flow.to), &in_doubt);
    let before = gone.len();
    gone.extend(in_doubt.iter().filter(|id| !resent.contains(id)));
    if gone.len() > before {
        let messages = gone.len() - before;
        tracing::warn!(to = %flow.to, messages, "non-persistent messages were lost when the peer crashed");
    }
    broker.storage.state.federation.peers.count_forwarded(conn, before);
    gone.sort_unstable();
    broker.take_out(queue, &gone, Removal::Forwarded);
    let left = broker.state().federation.flows.outflows.get(&key).is_some_and(|flow| !flow.given.is_empty());
    if left || told != answer.stored {
        note_not_given(&mut broker.storage.state, key, |_| !is_foreign);
        broker.storage.record(Record::Answered { flow: key, stored: answer.stored }, true);
    }
    let consumer = consume_for_flow(broker, key, conn, queue);
    let flow = &mut broker.storage.state.federation.flows.outflows[key];
    flow.next = flow.next.max(answer.seen.saturating_add(1));
    flow.incarnation = incarnation;
    if let Some(attachment) = &mut flow.attachment {
        attachment.open = Some((flow.next, consumer));
    }
    broker.storage.work.schedule(Task::Dispatch(queue));
    review_order(&mut broker.storage, queue);
    Detours::new(broker).end_if_over(key);
    if broker.state().federation.peers.of_conn(conn).is_some_and(|link| link.is_draining) {
        operations::stop_drained_links(broker);
    }
}

/// The flow's place among the consumers of its queue.
fn consume_for_flow(broker: &mut Broker, key: FlowKey, conn: ConnId, queue: StoreKey) -> ConsumerKey {
    let mut consumer = Consumer::new(conn, LinkNo(u32::MAX), queue, Source::Queue);
    consumer.flow = Some(key);
    // The flow itself remembers what it has given away.
    consumer.presettled = true;
    // ActiveMQ has a window of its own, and may answer only when most of that has come.
    let link = broker.storage.state.federation.peers.of_conn(conn);
    consumer.under_way = link.filter(|link| !link.is_foreign()).map(|_| Box::default());
    let outflows = &broker.storage.state.federation.flows.outflows;
    let flow = outflows.get(&key).filter(|flow| !detour::is_own_flow(&broker.storage.state, flow));
    consumer.detour = flow.map(|flow| {
        let limit = flow.attachment.map_or(0, |attachment| attachment.max_message_size);
        flow.detour.unwrap_or(Detour::Ending).within(limit)
    });
    let consumer = broker.insert_consumer(consumer, 0);
    pacing::review(broker, consumer);
    consumer
}

/// Ends the flows of a queue that is deleted.
pub(crate) fn end_flows(broker: &mut Broker, queue: StoreKey) {
    let flows = broker.storage.state.federation.flows.outflows.of_queue(queue);
    let flows: Vec<(FlowKey, Option<Attachment>)> = flows.map(|flow| (flow.key, flow.attachment)).collect();
    for (flow, attachment) in flows {
        end_flow(broker, flow, attachment);
    }
}

/// Takes a flow off a link that may not carry it. Another link attaches it, and goes on from what the neighbour has.
pub(crate) fn leave_wrong_link(broker: &mut Broker, key: FlowKey) {
    let state = &broker.storage.state;
    let Some(Attachment { conn, attach, .. }) = state.federation.flows.outflows[key].attachment else {
        return;
    };
    if state.federation.peers.of_conn(conn).is_none_or(|link| may_carry(state, link.key, key)) {
        return;
    }
    detach(broker, key);
    let after = broker.storage.work.latest_step();
    broker.storage.work.emit(after, Effect::DetachFlow { conn, attach, forget: false });
}

/// Ends a flow for good, at both ends.
pub(crate) fn end_flow(broker: &mut Broker, flow: FlowKey, attachment: Option<Attachment>) {
    let state = &broker.storage.state;
    let ended = state.federation.flows.outflows.get(&flow).filter(|flow| !flow.is_unused());
    let ended = ended.and_then(|f| Some((Arc::clone(&f.to), Arc::clone(&state.store(f.queue)?.name))));
    broker.storage.record(Record::FlowEnded { flow }, true);
    let Some(Attachment { conn, attach, open, .. }) = attachment else {
        let farewells = &mut broker.storage.state.federation.flows.pending_detaches;
        farewells.extend(ended.filter(|_| farewells.len() < MAX_FAREWELLS));
        return;
    };
    if let Some((_, consumer)) = open {
        broker.remove_consumer(consumer);
    }
    // If a crash brought the flow back and the neighbour had forgotten it, the neighbour would look like an old copy.
    broker
        .storage
        .work
        .emit(broker.storage.work.step_under_way(), Effect::DetachFlow { conn, attach, forget: true });
}

/// Makes the transmission queues that a link serves, as soon as its neighbour's name is known: messages wait there for the
/// link (RES-7).
pub(crate) fn make_served_queues(storage: &mut Storage, key: LinkKey) {
    let Some(link) = storage.state.federation.peers.links.get(&key) else { return };
    let Some(to) = link.neighbour_name().map(str::to_owned) else { return };
    let mut unserved = None;
    // A link that only receives is no way to its neighbour.
    for name in if link.sends() { link.served_queues() } else { Vec::new() } {
        match transmission_queue(storage, &name) {
            Ok(queue) => drop(flow_to(storage, queue, &to, None)),
            Err(refusal) => unserved = Some(refusal.message),
        }
    }
    let Some(link) = storage.state.federation.peers.links.get_mut(&key) else { return };
    if let Some(reason) =
        unserved.as_ref().filter(|reason| link.warnings.get(&Concern::Queue) != Some(reason))
    {
        tracing::warn!(link = %link.name, %reason, "failed to forward a queue's messages over a link");
    }
    link.note(Concern::Queue, unserved);
}

/// Attaches every flow that a link can carry and no other link does.
pub(crate) fn attach_flows(storage: &mut Storage, key: LinkKey) {
    let Some(link) = storage.state.federation.peers.links.get(&key) else { return };
    let (Some(conn), Some(to)) = (link.conn, link.neighbour_name().map(str::to_owned)) else { return };
    if link.sends() {
        bid_farewell(storage, conn, &to);
    }
    let now = storage.state.now.mono;
    let outflows = &storage.state.federation.flows.outflows;
    let later = outflows.values().filter(|flow| *flow.to == to && flow.attachment.is_none());
    let later = later.filter_map(|flow| flow.refused.as_ref()).map(|refused| refused.until);
    if let Some(until) = later.filter(|until| *until > now).min() {
        // The refusal may have come over another link, which is gone.
        storage.work.wake_at(until, Task::Link(key));
    }
    let free = |flow: &&Outflow| {
        let may_go = flow.refused.as_ref().is_none_or(|refused| refused.until <= now);
        *flow.to == to && flow.attachment.is_none() && may_go
    };
    let flows = storage.state.federation.flows.outflows.values().filter(free);
    let flows: Vec<(FlowKey, bool)> = flows.map(|flow| (flow.key, flow.is_unused())).collect();
    for (flow, is_unused) in flows {
        if may_carry(&storage.state, key, flow) && !awaits_peer_filters(storage, key, flow) {
            // The neighbour may know numbers of an earlier flow of that name, of whose end it never heard.
            attach_flow(storage, flow, conn, is_unused);
        }
    }
}

/// Whether a flow with messages from before an upgrade waits for the peer's filters, which may stop them now. These come with the table.
fn awaits_peer_filters(storage: &mut Storage, key: LinkKey, flow: FlowKey) -> bool {
    const LONGEST_MS: u64 = 10_000;
    const INTERVAL_MS: u64 = 20;
    let queue = storage.state.federation.flows.outflows[flow].queue;
    if !upgrade::has_older_message(&storage.state, queue) || joins::join_of(&storage.state, queue).is_none() {
        return false;
    }
    connection::note_peer_borders(&mut storage.state, Some(key));
    let (link, now) = (&storage.state.federation.peers.links[&key], storage.state.now.mono);
    let waits = link.peer_borders.is_empty() && !link.is_foreign() && now < link.connected_at + LONGEST_MS;
    if waits {
        storage.work.wake_at(now + INTERVAL_MS, Task::Link(key));
    }
    waits
}

/// Tells a neighbour of the flows that ended while it was away, or it would remember them for ever.
fn bid_farewell(storage: &mut Storage, conn: ConnId, to: &str) {
    let ended =
        storage.state.federation.flows.pending_detaches.extract_if(.., |(neighbour, _)| **neighbour == *to);
    for (_, queue) in ended.collect::<Vec<_>>() {
        let again =
            storage.state.queues.get(&queue).and_then(|key| storage.state.federation.flows.flow_of(*key, to));
        if again.is_none() {
            let attach = storage.state.federation.flows.next_attach();
            let name = queue.to_string();
            let request = FlowRequest {
                name,
                target: None,
                window: None,
                is_elastic: false,
                attach: attach.0,
                anew: false,
                traits: QueueTraits::default(),
            };
            let after = storage.work.latest_step();
            storage.work.emit(after, Effect::AttachFlow { conn, attach, request: Box::new(request) });
            storage.work.emit(after, Effect::DetachFlow { conn, attach, forget: true });
        }
    }
}

/// The transmission queue of this name, made now if nothing has the name (RES-7).
pub(crate) fn transmission_queue(storage: &mut Storage, name: &str) -> Result<StoreKey, Refusal> {
    check_transmission(&storage.state, name)?;
    let max_priority = if Role::of(name).is_ordinary() { 9 } else { 0 };
    let Some(&key) = storage.state.queues.get(name) else {
        let settings = QueueSettings { transmission: true, max_priority, ..QueueSettings::default() };
        return Ok(storage.create_store(name, StoreDefinition::Queue(settings), MadeBy::Broker, true));
    };
    let store = &storage.state.stores[key];
    if store.made_by == MadeBy::Broker && store.expect_queue().settings.max_priority != max_priority {
        // A queue of release 0.3 or earlier has no priorities.
        let settings = QueueSettings { max_priority, ..store.expect_queue().settings.clone() };
        let definition = StoreDefinition::Queue(settings);
        storage.record(Record::StoreAltered { store: key, definition, made_by: MadeBy::Broker }, true);
    }
    Ok(key)
}

/// The flow from a queue to a neighbour, made now if there is none.
pub(crate) fn flow_to(storage: &mut Storage, queue: StoreKey, to: &str, target: Option<String>) -> FlowKey {
    if let Some(flow) = storage.state.federation.flows.flow_of(queue, to) {
        return flow;
    }
    let (federation, flow) = (&storage.state.federation, storage.state.federation.flows.outflows.next_key());
    // A renamed neighbour takes it for the flow to its former name.
    let former = federation
        .flows
        .outflows
        .of_queue(queue)
        .filter(|it| federation.peers.rosters.renamed(&it.to) == Some(to));
    let used = former.map(Outflow::last_used).fold(federation.flows.outflows.used, u64::max);
    let to = to.to_owned();
    storage.record(Record::FlowMade { flow, queue, to, target, sent: 0, told: 0 }, true);
    raise_floor(storage, flow, used);
    flow
}

/// Makes the numbers of an unused flow begin above `used`, and above those of any earlier time.
fn raise_floor(storage: &mut Storage, key: FlowKey, used: u64) {
    let by_clock = storage.state.now.wall.saturating_mul(NUMBERS_PER_MS).min(HIGHEST_BELIEVED / 2);
    let last = used.max(by_clock);
    if last > storage.state.federation.flows.outflows[key].floor {
        storage.record(Record::NumbersUsed { flow: Some(key), last }, true);
    }
}

fn attach_flow(storage: &mut Storage, key: FlowKey, conn: ConnId, anew: bool) {
    if anew && storage.state.federation.flows.outflows[key].incarnation.is_none() {
        // After a restore the flow may only look unused. If it repeated its numbers, it would miss a restore of the neighbour.
        raise_floor(storage, key, 0);
    }
    let attach = storage.state.federation.flows.next_attach();
    let flow = &mut storage.state.federation.flows.outflows[key];
    if let Some(before) =
        flow.attachment.replace(Attachment { conn, attach, open: None, max_message_size: 0 })
    {
        storage.state.federation.flows.attaches.remove(&before.attach);
    }
    let (queue, target) = (flow.queue, flow.asked_target());
    storage.state.federation.flows.attaches.insert(attach, key);
    let name = storage.state.store(queue).map_or_else(String::new, |store| store.name.to_string());
    let on_demand = storage.state.store(queue).is_some_and(|store| !store.is_transmission());
    let prefetch = storage.state.federation.peers.of_conn(conn).map(|link| match link.settings.credit_mode {
        CreditMode::Demand => link.settings.prefetch,
        CreditMode::Store => u32::MAX,
    });
    let window = prefetch.filter(|_| on_demand);
    let link = storage.state.federation.peers.of_conn(conn);
    let is_elastic = on_demand && link.is_some_and(pacing::is_elastic);
    let store = storage.state.store(queue).filter(|_| on_demand);
    let traits = store.map(|store| transit::traits_of(&storage.state, store)).unwrap_or_default();
    let request = Box::new(FlowRequest { name, target, window, is_elastic, attach: attach.0, anew, traits });
    // A neighbour that knows numbers of a flow which a crash took back would take it for an old copy.
    storage.work.emit(storage.work.latest_step(), Effect::AttachFlow { conn, attach, request });
}

/// The neighbour has more than this broker gave away: this one was restored from an old copy (LNK-9). It sends what it
/// holds again, and the neighbour recognises by its origin what it has.
fn begin_anew(storage: &mut Storage, key: FlowKey, conn: ConnId, stored: u64) {
    let flow = &storage.state.federation.flows.outflows[key];
    let (queue, to, target) = (flow.queue, flow.to.to_string(), flow.target.clone());
    tracing::error!(
        code = %Code::SenderRegressed, %to, given = flow.sent - flow.floor,
        neighbour_has = stored.saturating_sub(flow.floor),
        "this broker is behind its peer, possibly after a restore from backup: resending messages"
    );
    let text = "this broker was restored from an old backup: previously sent messages are being resent, and the peer drops \
         the duplicates that it detects";
    storage.state.federation.peers.warn(conn, Concern::OldCopy, text.to_owned());
    let flow = &storage.state.federation.flows.outflows[key];
    let (now, attach, before) =
        (storage.state.now.mono, attach_of(&storage.state, key), flow.refused.clone());
    storage.work.emit(Step(0), Effect::DetachFlow { conn, attach, forget: false });
    storage.state.federation.flows.attaches.remove(&attach);
    storage.record(Record::Answered { flow: key, stored: 0 }, true);
    // Numbers go on behind the neighbour's. Else the next restore would find it behind, and take it for the old copy.
    let sent = if stored <= HIGHEST_BELIEVED { stored } else { 0 };
    storage.record(Record::FlowMade { flow: key, queue, to, target, sent, told: 0 }, true);
    // Not at once: a neighbour may claim it again and again.
    let delay = before.map_or(RETRY_MS.0, |before| (before.delay * 2).min(RETRY_MS.1));
    let reason = "the peer confirms more messages than this broker has sent".to_owned();
    if let Some(flow) = storage.state.federation.flows.outflows.get_mut(&key) {
        flow.attachment = None;
        flow.refused = Some(Refused { reason, until: now.saturating_add(delay), delay, is_of_attach: false });
    }
    storage.work.schedule(Task::Dispatch(queue));
    wake_links(storage);
}

/// The neighbour lacks messages that it had confirmed: it was restored from an old copy (LNK-10). A join sends again
/// what its source still holds.
fn neighbour_regressed(storage: &mut Storage, key: FlowKey, conn: ConnId, stored: u64) {
    let flow = &storage.state.federation.flows.outflows[key];
    let (first, last, queue) = (stored + 1 - flow.floor, flow.told - flow.floor, flow.queue);
    let join = joins::join_of(&storage.state, queue).and_then(|join| storage.state.joins.get(&join));
    let lost = "these messages are lost, unless that broker had already delivered or forwarded them";
    let (of, result) = match join {
        Some(join) => (
            format!("join '{}'", join.name),
            "events that are still in the join's source channel will be resent",
        ),
        None if storage.state.stores[queue].is_transmission() => {
            let queue = storage.state.address_of(queue);
            (format!("the messages for its queues (transmission queue '{queue}')"), lost)
        }
        None => (format!("queue '{}'", storage.state.address_of(queue)), lost),
    };
    tracing::error!(
        code = %Code::ReceiverRegressed, to = %flow.to, first, last, of, result,
        "the peer is missing messages that it had confirmed, possibly after a restore from backup"
    );
    let text = format!(
        "broker '{}' was restored from an old backup or reinstalled, and is missing messages {first} to {last} of {of}: {result}",
        flow.to
    );
    storage.state.federation.peers.warn(conn, Concern::Lacks(queue), text);
    if let Some(join) = joins::join_of(&storage.state, queue) {
        storage.restart_join(join);
    }
    let link = storage.state.federation.peers.of_conn(conn);
    if let Some(link) = link.filter(|link| link.settings.on_regress == OnRegress::Stop) {
        let (name, mut settings) = (link.name.to_string(), (*link.settings).clone());
        settings.enabled = false;
        let known = storage.state.definitions.get(&(Noun::Link, name.clone()));
        let made_by = known.map_or(MadeBy::Broker, |defined| defined.made_by);
        let definition = Definition::Link(Box::new(settings));
        storage.record(Record::Defined { name, definition, made_by }, true);
    }
}

/// Something new is to be carried: each link that runs looks whether it can.
pub(crate) fn wake_links(storage: &mut Storage) {
    for key in storage.state.federation.peers.links.keys() {
        storage.work.schedule(Task::Link(*key));
    }
}

/// Refuses a name for a transmission queue that something else has.
pub(crate) fn check_transmission(state: &State, name: &str) -> Result<(), Refusal> {
    let queue = state.queues.get(name).and_then(|&key| state.store(key));
    if queue.map_or_else(|| !state.has_definition(name), Store::is_transmission) {
        return Ok(());
    }
    let text = format!(
        "can't store messages for a peer in '{name}': the name is in use and is not a transmission queue"
    );
    Err(Refusal::new(Code::NameTaken, name, text))
}

/// Whether a link carries a flow: a join may ask for one link, and other links may be reserved for certain queues.
pub(crate) fn may_carry(state: &State, link: LinkKey, flow: FlowKey) -> bool {
    let (Some(link), Some(flow)) =
        (state.federation.peers.links.get(&link), state.federation.flows.outflows.get(&flow))
    else {
        return false;
    };
    if !link.sends() || parallel_links::defers(state, link, flow) {
        return false;
    }
    if let Some(join) = joins::join_of(state, flow.queue).and_then(|join| state.joins.get(&join)) {
        return (join.settings.via == "auto" || *join.settings.via == *link.name)
            && !state.bars_join(link, join);
    }
    let Some(store) = state.store(flow.queue) else { return false };
    if matches!(store.role(), Role::Repeated | Role::Retained) {
        return true;
    }
    if !store.is_transmission() {
        // While none of its own links runs, any other one can ask the neighbour what it has.
        let runs = |key| state.federation.peers.links.get(key).is_some_and(|link| link.conn.is_some());
        return flow.carriers.contains(&link.key) || !flow.carriers.iter().any(runs);
    }
    match link.settings.xmitq.as_slice() {
        // Detours lead over any of them.
        [] => *store.name == *flow.to || !detour::is_own_flow(state, flow),
        names => names.iter().any(|name| **name == *store.name),
    }
}

/// Whether the neighbour gives up on a message after some tries: on one with an address, and on a publication (ARR-8).
fn are_tries_counted(state: &State, flow: FlowKey) -> bool {
    let flow = &state.federation.flows.outflows[flow];
    let join = joins::join_of(state, flow.queue).and_then(|join| state.joins.get(&join));
    let is_repeat = state.stores[flow.queue].role() == Role::Repeated;
    flow.target.is_none() || is_repeat || join.is_some_and(|join| Some(join.source) == state.fanout.log)
}

fn attach_of(state: &State, flow: FlowKey) -> FlowAttach {
    let attachment = state.federation.flows.outflows.get(&flow).and_then(|flow| flow.attachment);
    attachment.map_or(FlowAttach(0), |attachment| attachment.attach)
}
