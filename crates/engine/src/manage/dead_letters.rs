//! Sending dead letters to where they belong. Each is a new message for the place that it comes to: what that place remembers of
//! earlier copies must not swallow it.

use super::stores::selection_range;
use crate::access::Subject;
use crate::access::requests::Operator;
use crate::admin::{Resend, Response, Selection, StoreKind, Stuck};
use crate::broker::Broker;
use crate::client::consume::parse_selector;
use crate::ingest::arrive::Arrival;
use crate::ingest::client::Sent;
use crate::ingest::event::Facts;
use crate::manage::stores;
use crate::report::Reporter;
use crate::state::State;
use crate::store::Store;
use crate::store::dead_letter::is_of_peer;
use crate::store::role::Role;
use crate::subscription::identity::is_for_filled_queue;
use crate::subscription::retry::Retry;
use crate::view::View;
use postroad_amqp_codec::value::Timestamp;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Right;
use postroad_model::id::{EventId, StoreKey};
use postroad_model::message::{Message, bad_message};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{Component, Extra, Feedback, Removal, StoredEvent};
use postroad_resolver::Intent;

/// Messages that one request sends at most.
const AT_ONCE: usize = 256;
/// Messages that it looks at at most.
const LOOKS: usize = 4_096;
/// The reason with which ActiveMQ's client rejects a message that it receives again after a failover.
const SUPPRESSED_DUPLICATE: &str = "Suppressing duplicate delivery";

pub(super) fn resend(
    broker: &mut Broker,
    queue: &str,
    selection: &Selection,
    to: &Resend,
    principal: Option<&str>,
) -> Result<Response, Refusal> {
    let key = stores::store_key(&broker.storage.state, StoreKind::Queue, queue)?;
    let range = selection_range(selection, queue)?;
    let last = range.1.min(broker.storage.state.stores[key].next_id.saturating_sub(1));
    let reads = matches!(to, Resend::Forward(_)) || selection.reads_properties();
    let is_denied = |store: &Store, event: &StoredEvent| {
        let operator = principal.map(|principal| Operator { state: &broker.storage.state, principal });
        operator.is_some_and(|operator| operator.is_denied_change(store, event, reads))
    };
    let (events, next) = selected(broker, key, range, selection, is_denied)?;
    let (next, mut resent, mut stuck) = (next.filter(|next| *next <= last), 0, Vec::new());
    if broker.comes_again() {
        return Ok(Response::Resent { resent, stuck, next, last });
    }
    for event in events {
        if broker.storage.state.store(key).is_none_or(|store| store.log.get(event.id).is_none()) {
            // An earlier one has pushed it out.
            continue;
        }
        let allowed = match to {
            // The request was checked as a whole.
            Resend::Forward(_) => Ok(()),
            Resend::Retry | Resend::Return => authorize(&broker.storage.state, principal, &event, to),
        };
        match allowed.and_then(|()| resend_one(broker, key, &event, to)) {
            Ok(()) => resent += 1,
            Err(refusal) => stuck.push(Stuck { id: event.id, reason: refusal.to_string() }),
        }
        // Each is a change of its own.
        broker.storage.work.end_long_step();
    }
    Ok(Response::Resent { resent, stuck, next, last })
}

/// Refuses a message that would go where the operator may not send.
pub(super) fn authorize(
    state: &State,
    principal: Option<&str>,
    event: &StoredEvent,
    to: &Resend,
) -> Result<(), Refusal> {
    let Some(principal) = principal else { return Ok(()) };
    let operator = Operator { state, principal };
    let dead = event.extra.as_ref().and_then(|extra| extra.dead.as_ref());
    match (to, dead) {
        (Resend::Retry, Some(dead)) if operator.state.object_of_dead(event)?.is_some() => {
            operator.need(Right::Send, &Subject::Topic(dead.dest.clone()))
        }
        (Resend::Retry, _) => operator.send_to(&place_of_dead(event)?),
        (Resend::Return, _) => {
            // Without a readable reply-to nothing is sent, and `returned` gives the reason.
            let reply_to =
                operator.state.bodies.get(event.body).and_then(|it| crate::report::reply_address(it).ok());
            reply_to.map_or(Ok(()), |address| operator.send_to(&address))
        }
        (Resend::Forward(address), _) => operator.send_to(&Address::parse(address, None)?),
    }
}

/// The messages that are meant and that no consumer has, and where the next request begins.
fn selected(
    broker: &Broker,
    key: StoreKey,
    (from, to): (EventId, EventId),
    selection: &Selection,
    is_denied: impl Fn(&Store, &StoredEvent) -> bool,
) -> Result<(Vec<StoredEvent>, Option<EventId>), Refusal> {
    let filter = parse_selector(selection.filter.as_deref())?;
    let (mut events, mut looks) = (Vec::new(), 0);
    let Some(store) = broker.storage.state.store(key) else { return Ok((events, None)) };
    for entry in store.log.from(from).take_while(|entry| entry.event().id <= to) {
        if events.len() == AT_ONCE || looks == LOOKS || broker.is_page_over(entry.event().body) {
            return Ok((events, Some(entry.event().id)));
        }
        looks += 1;
        let message = broker.look_at(entry.event().body);
        let matches = |filter| {
            message.is_some_and(|message| {
                broker.storage.state.turn.passes(filter, &View::new(message, entry.event()))
            })
        };
        let enough = broker.storage.state.turn.have_looked_enough();
        if !entry.hold().is_out() && !is_denied(store, entry.event()) && filter.as_ref().is_none_or(matches) {
            events.push(entry.event().clone());
        }
        if enough {
            return Ok((events, Some(entry.event().id + 1)));
        }
    }
    Ok((events, None))
}

/// The header of a peer does not say whether a queue, a topic or one subscription has failed the message.
fn check_not_of_peer(queue: &Store, event: &StoredEvent, to: &Resend) -> Result<(), Refusal> {
    if matches!(to, Resend::Forward(_)) || !is_of_peer(event) {
        return Ok(());
    }
    let text = "this dead letter came from another broker, and its original destination is unknown: forward it instead";
    Err(Refusal::new(Code::IllegalState, queue.name.to_string(), text))
}

/// Refuses to retry a message that ActiveMQ's client has rejected as the second copy of one that its application has had.
fn check_not_duplicate(queue: &Store, event: &StoredEvent, to: &Resend) -> Result<(), Refusal> {
    let dead = event.extra.as_ref().and_then(|extra| extra.dead.as_ref());
    if !matches!(to, Resend::Retry) || dead.is_none_or(|dead| !dead.text.contains(SUPPRESSED_DUPLICATE)) {
        return Ok(());
    }
    let text = "this dead letter is a duplicate of a message that its consumer has received: purge it, or forward it to send it again";
    Err(Refusal::new(Code::IllegalState, queue.name.to_string(), text))
}

/// Puts a dead letter where it belongs, and takes it out of its queue, in one step.
pub(super) fn resend_one(
    broker: &mut Broker,
    key: StoreKey,
    event: &StoredEvent,
    to: &Resend,
) -> Result<(), Refusal> {
    check_not_duplicate(&broker.storage.state.stores[key], event, to)?;
    send_copy(broker, key, event, to, Some(key))?;
    broker.take_out(key, &[event.id], Removal::Forwarded);
    Ok(())
}

/// Sends an event of the store `key`, whose body may be an edited one. `leaves` is that store, if the event is taken out of it.
pub(super) fn send_copy(
    broker: &mut Broker,
    key: StoreKey,
    event: &StoredEvent,
    to: &Resend,
    leaves: Option<StoreKey>,
) -> Result<(), Refusal> {
    check_not_of_peer(&broker.storage.state.stores[key], event, to)?;
    let Some(message) = with_restored_expiry(&broker.storage.state, key, event, to)? else {
        return send(broker, key, event, to, leaves);
    };
    let body = broker.storage.state.bodies.take_in(Sent::New(message));
    // If no store takes the new body, its release frees it.
    broker.storage.state.bodies.hold(body, false);
    let sent = send(broker, key, &StoredEvent { body, ..event.clone() }, to, leaves);
    broker.storage.state.bodies.release(body, false);
    sent
}

/// The message of a dead letter whose `absolute-expiry-time` must follow the life that it gets back, because consumers such as
/// Qpid JMS drop a message by that time (DLQ-4). `None` if the message can go as it is.
fn with_restored_expiry(
    state: &State,
    key: StoreKey,
    event: &StoredEvent,
    to: &Resend,
) -> Result<Option<Message>, Refusal> {
    let is_dead = event.extra.as_ref().is_some_and(|extra| extra.dead.is_some());
    let Some(message) = state.bodies.get(event.body).filter(|it| is_dead && it.has_absolute_expiry()) else {
        return Ok(None);
    };
    let stays = match to {
        Resend::Return => true,
        // The original event has kept its own expiry.
        Resend::Retry => state.object_of_dead(event)?.is_some_and(|it| state.retries_original(it, event)),
        Resend::Forward(_) => false,
    };
    let time = |wall: u64| Timestamp(i64::try_from(wall).unwrap_or(i64::MAX));
    let expires = life_left(state, key, event);
    let needed = time(expires.max(state.now.wall.saturating_add(1)));
    let before = message.owned_properties().ok().and_then(|all| all.absolute_expiry_time);
    if stays || before.is_none_or(|at| at.0 >= needed.0) {
        return Ok(None);
    }
    let at = (expires > 0).then(|| time(expires));
    message.with_properties(0, |all| all.absolute_expiry_time = at).map(Some).map_err(bad_message)
}

/// Sends the event with the body that it has.
fn send(
    broker: &mut Broker,
    key: StoreKey,
    event: &StoredEvent,
    to: &Resend,
    leaves: Option<StoreKey>,
) -> Result<(), Refusal> {
    if matches!(to, Resend::Retry)
        && let Some(object) = broker.storage.state.object_of_dead(event)?
    {
        let expires = life_left(&broker.storage.state, key, event);
        let state = &broker.storage.state;
        let stored = state.stores[key].log.get(event.id);
        let on_disk = stored.is_some_and(|stored| state.bodies.on_disk(stored.event().body));
        return Retry::new(&mut broker.storage, object, on_disk)
            .give_back(StoredEvent { expires, ..event.clone() });
    }
    let joined = joined_from_link(event).filter(|_| matches!(to, Resend::Retry));
    let (sent, address, facts, mut extra) = match to {
        Resend::Return => {
            let (report, address) = returned(broker, event)?;
            (Sent::New(report), address, Facts { expires: 0, ..Facts::of(event) }, Extra::default())
        }
        Resend::Retry | Resend::Forward(_) => {
            let address = match to {
                Resend::Forward(address) => Address::parse(address, None)?,
                Resend::Retry | Resend::Return => place_of_dead(event)?,
            };
            let transit = event.extra.as_ref().and_then(|extra| extra.transit.clone());
            let joined = joined.map(way_so_far).unwrap_or_default();
            let publisher = Extra::publisher_of(event.sender(), None);
            let is_retry = place_of_dead(event)
                .is_ok_and(|failed| failed.name == address.name && failed.broker == address.broker);
            let extra =
                Extra { transit, publisher, report: event.report_options().moved(is_retry), ..joined };
            let facts = Facts { expires: life_left(&broker.storage.state, key, event), ..Facts::of(event) };
            (Sent::Held(event.body), address, facts, extra)
        }
    };
    if address.object.is_some() {
        let text = format!(
            "'{address}' is a named object, so all subscribers of its channel would receive the message: specify a queue instead"
        );
        return Err(Refusal::new(Code::ObjectNotAllowedHere, address.name, text));
    }
    // The queue of a subscription takes its dead letters back, and nothing that is sent to it.
    let is_subscription = Role::of(&address.name).is_subscription();
    if is_subscription {
        extra.topic = event.extra.as_ref().and_then(|extra| extra.topic.clone());
    }
    let placed =
        broker.storage.place(&address, if is_subscription { Intent::Arrive } else { Intent::Put })?;
    if leaves == Some(placed.store) {
        let text = format!("the message is already in '{address}'");
        return Err(Refusal::new(Code::IllegalState, address.name, text));
    }
    let target = broker.storage.state.store(placed.store);
    let has_filter =
        placed.topic.as_ref().is_none_or(|topic| broker.storage.state.fanout.filters.any(&topic.name));
    let is_wanted = |target: &&Store| broker.storage.state.is_wanted(target, placed.topic.as_ref());
    if target.filter(is_wanted).is_none_or(|target| target.is_hidden && !has_filter) {
        let text = format!("'{address}' has no subscribers, so the message would be discarded");
        return Err(Refusal::new(Code::ChannelNotFound, address.name, text));
    }
    // A topic without a channel needs its name, and a command its user: both are posted.
    let is_plain = |target: &Store| !target.is_hidden && !broker.storage.state.takes_commands(target.key);
    let ends_here = joined.is_some() && placed.envelope.is_none() && target.is_some_and(is_plain);
    if ends_here || (matches!(to, Resend::Retry) && topic_from_link(event).is_some()) {
        arrive_after_all(broker, placed.store, &StoredEvent { expires: facts.expires, ..event.clone() })?;
    } else {
        // What it pushes out there may come here, and push out the letter itself.
        broker.storage.state.bodies.hold(event.body, false);
        let posted = broker.post(placed, sent, &facts, extra);
        broker.storage.state.bodies.release(event.body, false);
        posted?;
    }
    Ok(())
}

/// The report that returns a dead letter to its sender, whole and with the reason (DLH-3).
fn returned(broker: &mut Broker, event: &StoredEvent) -> Result<(Message, Address), Refusal> {
    let dead = event.extra.as_ref().and_then(|extra| extra.dead.as_ref());
    let (reason, code) = dead.map_or_else(|| ("RETURNED".into(), 0), |d| (d.reason.clone(), d.reason_code));
    let Some(message) = broker.storage.state.bodies.get(event.body).cloned() else {
        return Err(Refusal::new(Code::MessageDamaged, "", "failed to read the message content"));
    };
    if !event.report_options().may_return() {
        let text = "the message can't be returned, because its sender had no permission to send to the reply-to address: forward it instead";
        return Err(Refusal::new(Code::NotAuthorized, message.reply_to().unwrap_or_default(), text));
    }
    let asked = event.report_options().returning();
    Reporter::new(broker).compose(&message, &Feedback::Failed { reason, code }, asked)
}

/// The topic of a dead letter that a neighbour brought as a publication.
fn topic_from_link(event: &StoredEvent) -> Option<&str> {
    let extra = event.extra.as_deref().filter(|_| event.destination().is_none())?;
    extra.topic.as_deref().filter(|_| {
        extra.dead.as_ref().is_some_and(|dead| matches!(dead.component.get(), Component::Link(_)))
    })
}

/// The facts of a dead letter that a join had on its way over links. It may reach its destination by another way, too, so it stays the
/// same event; unless its origin was the reason.
fn joined_from_link(event: &StoredEvent) -> Option<&Extra> {
    let extra = event.extra.as_deref().filter(|extra| !extra.archived)?;
    // A message that returns to its entry broker, or that may be resent, can have a second copy as well.
    let provenance = &extra.provenance;
    if !provenance.is_joined() && !provenance.is_returning() && provenance.resend_marker().is_none() {
        return None;
    }
    let dead = extra.dead.as_ref().filter(|dead| match dead.component.get() {
        Component::Link(_) => true,
        // A retired relay may have passed it on.
        Component::Broker(_) => {
            extra.topic.is_none() && (event.destination().is_some() || dead.dest.contains('@'))
        }
        _ => false,
    })?;
    let is_of_origin =
        [Code::ForgedOrigin, Code::DuplicateUndecidable].iter().any(|code| dead.reason == code.as_str());
    (!is_of_origin).then_some(extra)
}

/// The facts by which stores and joins know such an event.
fn way_so_far(extra: &Extra) -> Extra {
    let Extra { origin, origin_store, hops_left, provenance, .. } = extra.clone();
    Extra { origin, origin_store, hops_left, provenance, ..Extra::default() }
}

/// Lets such a publication or event arrive. It keeps its way so far, and does not go back to brokers whose subscribers have had it.
fn arrive_after_all(broker: &mut Broker, store: StoreKey, letter: &StoredEvent) -> Result<(), Refusal> {
    let mut extra = letter.extra.as_deref().cloned().unwrap_or_default();
    extra.report = extra.report.moved(true);
    if extra.dead.take().is_some_and(|dead| dead.reason == Code::ForgedOrigin.as_str()) {
        extra.origin = None;
    }
    match broker.arrive(store, &mut StoredEvent { id: 0, extra: Some(extra.into()), ..letter.clone() }) {
        Arrival::Stored(_) | Arrival::Known { .. } => Ok(()),
        Arrival::Refused(refusal) | Arrival::NoRoom(refusal) => Err(refusal),
        Arrival::Undecidable => {
            let text = "the message is older than the duplicate detection window of its destination: check whether it \
                 arrived, then forward it";
            Err(Refusal::new(Code::DuplicateUndecidable, "", text))
        }
    }
}

/// Where a dead letter was going.
fn place_of_dead(event: &StoredEvent) -> Result<Address, Refusal> {
    let Some(dead) = event.extra.as_ref().and_then(|extra| extra.dead.as_ref()) else {
        let text = "the message is not a dead letter, so it has no original destination: forward it instead";
        return Err(Refusal::new(Code::IllegalState, "", text));
    };
    if is_for_filled_queue(dead) {
        return Address::parse(&dead.dest, Some(Kind::Queue));
    }
    if let Some(topic) = topic_from_link(event) {
        return Ok(Address { kind: Some(Kind::Topic), name: topic.to_owned(), ..Address::default() });
    }
    if let Some(destination) = event.destination() {
        let (name, broker) = (destination.store.clone(), Some(destination.broker.clone()));
        return Ok(Address { name, broker, ..Address::default() });
    }
    if let Role::Join { join } = Role::of(&dead.dest) {
        let text = format!("the message can't be retried through join '{join}': forward it instead");
        return Err(Refusal::new(Code::IllegalState, join, text));
    }
    Address::parse(&dead.retry_address(), None)
}

/// When a dead letter expires if it goes on now: what was left of its life when it died is left again (DLQ-4).
/// Another message keeps its expiry.
fn life_left(state: &State, key: StoreKey, event: &StoredEvent) -> u64 {
    let dead = event.extra.as_ref().and_then(|extra| extra.dead.as_ref());
    match dead.filter(|dead| dead.expires > dead.time) {
        Some(dead) => state.now.wall.saturating_add(dead.expires - dead.time),
        None if dead.is_none() => state.stores[key].expiry_of(event),
        None => 0,
    }
}
