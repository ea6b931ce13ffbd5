//! Operators' commands for links, and their views: start, stop, drain, resolve and delete.

use crate::admin::{FlowView, LinkOrder, LinkView, NeighbourView};
use crate::broker::Broker;
use crate::definition;
use crate::federation::flow::{Outflow, sender};
use crate::federation::ownership::{lost_relay, new_peers, orderly_stop, recall, relay_copies, waits};
use crate::federation::peer::connection;
use crate::federation::peer::connection::Link;
use crate::federation::peer::filter_conflicts;
use crate::federation::publication::order::holds;
use crate::federation::routing::detour;
use crate::federation::routing::detour::Detours;
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use postroad_model::definition::{Definition, Direction, Noun};
use postroad_model::id::{EventId, FlowKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{Record, Removal};

pub(crate) fn order_link(broker: &mut Broker, name: &str, order: LinkOrder) -> Result<(), Refusal> {
    match order {
        LinkOrder::Start => enable_link(broker, name, true),
        LinkOrder::Stop => enable_link(broker, name, false),
        LinkOrder::Drain => drain_link(broker, name),
        LinkOrder::Resolve { queue, delivered } => resolve_link(broker, name, queue.as_deref(), delivered),
    }
}

/// Lets a link finish what it has under way, and then stops it.
fn drain_link(broker: &mut Broker, name: &str) -> Result<(), Refusal> {
    definition::defined(broker.state(), Noun::Link, name)?;
    definition::check_switchable(broker.state(), Noun::Link, name)?;
    let federation = &mut broker.storage.state.federation;
    if let Some(link) =
        federation.peers.link_names.get(name).and_then(|key| federation.peers.links.get_mut(key))
    {
        link.is_draining = link.settings.enabled;
    }
    stop_drained_links(broker);
    Ok(())
}

/// Stops the links that were to finish what they had under way, and have.
pub(crate) fn stop_drained_links(broker: &mut Broker) {
    let state = broker.state();
    let is_done = |link: &&Link| {
        let mut flows = flows_of(state, link);
        link.is_draining && link.conn.is_some() && flows.all(|flow| is_drained(state, flow))
    };
    let links = &state.federation.peers.links;
    let done: Vec<_> =
        links.values().filter(is_done).filter_map(|link| Some((link.name.to_string(), link.conn?))).collect();
    for (name, conn) in done {
        if !orderly_stop::settle_drained(&mut broker.storage, conn) {
            continue;
        }
        tracing::info!(link = %name, "link drained: all messages in transit have arrived");
        if let Err(refusal) = enable_link(broker, &name, false) {
            tracing::warn!(link = %name, error = %refusal, "failed to stop a drained link");
        }
    }
}

/// Decides what became of messages that a neighbour was given which is gone.
fn resolve_link(
    broker: &mut Broker,
    name: &str,
    queue: Option<&str>,
    delivered: bool,
) -> Result<(), Refusal> {
    definition::defined(&broker.storage.state, Noun::Link, name)?;
    let has_ended_wait = waits::resolve_claims(&mut broker.storage, name, queue)
        | new_peers::resolve(&mut broker.storage.state, name, queue)
        | holds::resolve(&mut broker.storage, name, queue);
    if broker.storage.state.federation.peers.named(name).is_some_and(|link| link.conn.is_some()) {
        // Returning messages that came over it may have no link to wait for.
        if recall::resolve(broker, name, queue)? || has_ended_wait {
            tracing::warn!(link = name, "an operator released messages that were held to preserve ordering");
            return Ok(());
        }
        let text = format!("link '{name}' is connected: messages in doubt are resolved automatically");
        return Err(Refusal::new(Code::IllegalState, name, text));
    }
    let state = &broker.storage.state;
    let link = state.federation.peers.named(name);
    let in_doubt = |flow: &&Outflow| flow.attachment.is_none() && !flow.given.is_empty();
    let flows = link.into_iter().flat_map(|link| flows_of(state, link)).filter(in_doubt);
    let named =
        |flow: &Outflow| state.store(flow.queue).map_or_else(String::new, |store| store.name.to_string());
    let flows: Vec<(String, FlowKey)> = flows.map(|flow| (named(flow), flow.key)).collect();
    let chosen = flows.iter().filter(|(of, _)| queue.is_none_or(|queue| queue == of));
    let chosen: Vec<FlowKey> = chosen.map(|(_, key)| *key).collect();
    let neighbour = link.and_then(Link::neighbour_name).unwrap_or(name).to_owned();
    chosen.iter().for_each(|flow| resolve_flow(broker, name, *flow, delivered));
    let has_waited = lost_relay::resolve(&mut broker.storage, &neighbour, queue)
        | relay_copies::resolve(broker, &neighbour, queue);
    if recall::resolve(broker, name, queue)? || has_waited || has_ended_wait {
        tracing::warn!(link = name, "an operator released messages that were held to preserve ordering");
    } else if chosen.is_empty() {
        let others: Vec<&str> = flows.iter().map(|(queue, _)| queue.as_str()).collect();
        let others = if others.is_empty() { "none".to_owned() } else { others.join(", ") };
        let text = format!(
            "no messages in doubt match this request. Queues with in-doubt messages on link '{name}': {others}"
        );
        return Err(Refusal::new(Code::NothingInDoubt, name, text));
    }
    Ok(())
}

fn resolve_flow(broker: &mut Broker, link: &str, key: FlowKey, delivered: bool) {
    let Some(flow) = broker.storage.state.federation.flows.outflows.get(&key) else { return };
    let (queue, told) = (flow.queue, flow.told);
    let mut given: Vec<EventId> = flow.given.iter().map(|given| given.event).collect();
    given.sort_unstable();
    tracing::warn!(link, messages = given.len(), delivered, "an operator resolved messages in doubt");
    if delivered {
        broker.take_out(queue, &given, Removal::Forwarded);
    } else {
        broker.storage.record(Record::Answered { flow: key, stored: told }, true);
    }
}

/// Starts or stops a link.
pub(crate) fn enable_link(broker: &mut Broker, name: &str, enabled: bool) -> Result<(), Refusal> {
    let defined = definition::defined(broker.state(), Noun::Link, name)?;
    let made_by = defined.made_by;
    if let Definition::Link(settings) = &defined.definition
        && settings.enabled != enabled
    {
        definition::check_switchable(broker.state(), Noun::Link, name)?;
        let mut settings = settings.clone();
        settings.enabled = enabled;
        let definition = Definition::Link(settings);
        broker.storage.record(Record::Defined { name: name.to_owned(), definition, made_by }, true);
    }
    let federation = &mut broker.storage.state.federation;
    let mut link = federation.peers.link_names.get(name).and_then(|key| federation.peers.links.get_mut(key));
    if let Some(link) = &mut link {
        link.is_draining = false;
        // Also those of a link that runs already.
        link.warnings.retain(|concern, _| !enabled || *concern == connection::Concern::Exclude);
    }
    if let Some(link) = link.filter(|link| enabled && link.conn.is_none()) {
        link.call_now();
    }
    orderly_stop::review_drains(&mut broker.storage);
    on_link_defined(broker, name);
    // A drain may have held their messages back.
    let flows = broker
        .state()
        .federation
        .peers
        .named(name)
        .into_iter()
        .flat_map(|link| flows_of(broker.state(), link));
    for queue in flows.map(|flow| flow.queue).collect::<Vec<_>>() {
        broker.storage.work.schedule(Task::Dispatch(queue));
    }
    Ok(())
}

/// Deletes a link, and the transmission queue that the broker had created for it.
pub(crate) fn delete_link(broker: &mut Broker, name: &str) {
    connection::hang_up_deleted(broker, name);
    let link = broker.state().federation.peers.named(name);
    let queue = link.and_then(Link::transmission_queue).map(str::to_owned);
    broker.storage.record(Record::Undefined { noun: Noun::Link, name: name.to_owned() }, true);
    super::filters::note_refused_peer(&mut broker.storage, name, None);
    if let Some(queue) = queue {
        Detours::new(broker).drop_unserved(&queue);
    }
}

/// A link does at once what its new settings ask for, so that the answer says what is true from now on.
pub(crate) fn on_link_defined(broker: &mut Broker, name: &str) {
    let Some(key) = broker.state().federation.peers.named(name).map(|link| link.key) else { return };
    // If it had to hang up, it calls again.
    if connection::run_link(broker, key) {
        connection::run_link(broker, key);
    }
}

/// Refuses to delete the last link to a neighbour that may have messages which it has not confirmed: nobody could ask it.
pub(crate) fn check_nothing_in_doubt(state: &State, name: &str) -> Result<(), Refusal> {
    let Some(link) = state.federation.peers.named(name) else { return Ok(()) };
    let to = link.neighbour_name();
    let goes_on = |flow: &&Outflow| {
        let mut others = state.federation.peers.links.values().filter(|other| other.key != link.key);
        others.any(|other| other.neighbour_name() == to && sender::may_carry(state, other.key, flow.key))
    };
    let messages: usize =
        flows_of(state, link).filter(|flow| !goes_on(flow)).map(|flow| flow.given.len()).sum();
    if messages == 0 {
        return Ok(());
    }
    let advice = if link.conn.is_some() {
        format!("run 'postroad link drain {name}' to complete the transfer")
    } else {
        format!("start the link, or resolve them manually with 'postroad link resolve {name}'")
    };
    let text = format!(
        "broker '{}' has not confirmed {messages} messages sent over link '{name}': {advice}",
        to.unwrap_or_default()
    );
    Err(Refusal::new(Code::IllegalState, name, text))
}

/// The same for new settings with which a link would leave the flows that it has.
pub(crate) fn check_strands_nothing(
    state: &State,
    name: &str,
    definition: &Definition,
) -> Result<(), Refusal> {
    let (Definition::Link(new), Some(link)) = (definition, state.federation.peers.named(name)) else {
        return Ok(());
    };
    let is_same_neighbour = new.to.is_empty() || link.neighbour_name() == Some(&new.to);
    let serves_on = new.xmitq == link.settings.xmitq && new.direction != Direction::In;
    if !is_same_neighbour || !serves_on {
        return check_nothing_in_doubt(state, name);
    }
    let may_meet_another = new.to.is_empty() && new.address != link.settings.address;
    check_nothing_in_doubt(state, name).err().filter(|_| may_meet_another).map_or(Ok(()), |mut refusal| {
        refusal
            .message
            .push_str(". If only the peer's address has changed, set the link's 'to' to the peer's name");
        Err(refusal)
    })
}

/// Whether a flow has nothing under way, and nothing that only its link can send.
fn is_drained(state: &State, flow: &Outflow) -> bool {
    let waits = |store: &Store| store.is_transmission() && !store.log.is_empty();
    // What waits on a detour has a link of its own.
    flow.given.is_empty() && !(detour::is_own_flow(state, flow) && state.store(flow.queue).is_some_and(waits))
}

pub(crate) fn link_view(here: &State, link: &Link) -> LinkView {
    let mut flows: Vec<FlowView> = flows_of(here, link).filter_map(|flow| flow_view(here, flow)).collect();
    flows.sort_by(|a, b| a.queue.cmp(&b.queue));
    LinkView {
        state: link.state(),
        since: link.since,
        reason: link.reason.clone(),
        warning: link.warnings.values().map(String::as_str).collect::<Vec<_>>().join("; "),
        blocked: filter_conflicts::why_link_is_blocked(here, link).unwrap_or_default(),
        delivery: if link.is_foreign() { crate::admin::AT_LEAST_ONCE.to_owned() } else { String::new() },
        neighbour: link.neighbour.as_ref().map(|neighbour| NeighbourView {
            name: neighbour.hello.name.clone(),
            id: neighbour.hello.id.to_string(),
            address: neighbour.address.clone(),
        }),
        forwarded_total: link.forwarded,
        duplicates_total: here.federation.flows.known_from(link.peer()) + link.repeats,
        next_call_in_ms: link.next_call().map(|next| next.saturating_sub(here.now.mono)),
        waiting: flows.iter().map(|flow| flow.waiting).sum(),
        given: flows.iter().map(|flow| flow.given).sum(),
        oldest_ms: flows.iter().filter_map(|flow| flow.oldest_ms).max(),
        flows,
        transport: link.conn.and(link.line),
    }
}

/// The flows that a link carries, and those that no other link carries and that it could.
pub(crate) fn flows_of<'s>(state: &'s State, link: &'s Link) -> impl Iterator<Item = &'s Outflow> {
    let to = link.neighbour_name();
    let flows = state.federation.flows.outflows.values().filter(move |flow| Some(&*flow.to) == to);
    flows.filter(|flow| match flow.attachment {
        Some(line) => link.conn == Some(line.conn),
        None => sender::may_carry(state, link.key, flow.key),
    })
}

fn flow_view(state: &State, flow: &Outflow) -> Option<FlowView> {
    let store = state.store(flow.queue)?;
    let given = flow.given.len() as u64;
    // On a detour only what was given counts: the rest is counted where it belongs.
    let is_own = detour::is_own_flow(state, flow);
    let given_first = || flow.given.front().and_then(|given| store.log.get(given.event));
    let oldest = if is_own { store.log.first() } else { given_first() };
    let oldest = oldest.map(|entry| entry.event().arrived);
    Some(FlowView {
        queue: store.name.to_string(),
        waiting: if is_own { store.log.len().saturating_sub(given) } else { 0 },
        given,
        oldest_ms: oldest.map(|arrived| state.now.wall.saturating_sub(arrived)),
        refused: flow.refused.as_ref().map_or_else(String::new, |refused| refused.reason.clone()),
    })
}

/// Why messages can't wait for a link: something else has the name of its transmission queue (RES-7).
pub(crate) fn unservable_queue(state: &State, name: &str) -> Option<Refusal> {
    let served = state.federation.peers.named(name)?.served_queues();
    served.iter().find_map(|queue| sender::check_transmission(state, queue).err())
}
