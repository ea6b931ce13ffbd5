//! The store for a message that arrives with a destination: a local queue or channel, or the transmission queue of its next hop.

use crate::client::binding;
use crate::client::place::Placed;
use crate::command::ConnId;
use crate::federation::flow::redirect::Turn;
use crate::federation::flow::{redirect, transit};
use crate::federation::publication::custody::repeated_for;
use crate::federation::publication::{custody, rebuilt_hub};
use crate::federation::routing::unrouted;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::definition::DestinationKind;
use postroad_model::id::StoreKey;
use postroad_model::message::Incoming;
use postroad_model::name::shorten;
use postroad_model::provenance::Redirection;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::Routing;
use postroad_model::transit::{Carried, Destination, QueueTraits, Transit};
use postroad_resolver::{Ask, Intent};
use std::sync::Arc;

/// The store for an arriving message.
#[derive(Clone)]
pub(crate) struct Placement {
    pub(super) store: StoreKey,
    /// The facts that the message has there: with other names for its onward way, if it goes on.
    pub(super) transit: Option<Arc<Transit>>,
    /// The message begins a new path here, and takes this marker along.
    pub(super) mark: Option<Redirection>,
}

impl Placement {
    pub(super) const fn to(store: StoreKey, transit: Option<Arc<Transit>>) -> Self {
        Self { store, transit, mark: None }
    }
}

/// Where a repeated publication goes: into `$topics` if it is for this broker, else into the queue for its broker.
pub(crate) fn place_repeated(
    storage: &mut Storage,
    topics: StoreKey,
    carried: &Carried,
) -> Result<Placement, Refusal> {
    let transit = carried.transit.as_deref().cloned().unwrap_or_default();
    let further = repeated_for(&transit).filter(|broker| broker.0 != storage.state.broker_id);
    let store = match further {
        Some(broker) if carried.topic.is_some() => custody::take_custody(storage, broker)?,
        _ => topics,
    };
    Ok(Placement::to(store, Some(Arc::new(Transit { destination: None, ..transit }))))
}

/// Where a message goes that returns to its queue. That may have been deleted meanwhile, or be one for messages in transit.
pub(crate) fn place_recalled(
    storage: &mut Storage,
    conn: ConnId,
    carried: &Carried,
) -> Result<Placement, Refusal> {
    let (state, to) =
        (&storage.state, carried.transit.as_ref().and_then(|transit| transit.destination.as_ref()));
    to.map_or(Ok(()), |to| state.check_filters(conn, DestinationKind::Queue, &to.store))?;
    let is_last = |to: &&Destination| {
        (to.broker == state.settings.name && transit::passes_through(state, &to.store))
            || state.federation.peers.rosters.is_retired(&to.broker)
    };
    let Some(to) = to.filter(is_last) else {
        let Placement { mut store, transit, .. } = match (place_addressed(storage, conn, carried, None), to) {
            // Its entry broker is gone for good, so it enters the queue here.
            (Err(refusal), Some(to)) if refusal.code == Code::UnknownBroker => {
                return place_in_queue(storage, conn, carried, &to.store);
            }
            // It waits for another way, and keeps its place.
            (Err(refusal), Some(to)) if matches!(refusal.code, Code::RouteLoop | Code::HopLimit) => {
                if to.broker == storage.state.settings.name {
                    return place_in_queue(storage, conn, carried, &to.store);
                }
                storage.state.check_passing(conn, &to.store, &to.broker)?;
                Placement::to(
                    unrouted::queue_for_way(storage, &to.broker).ok_or(refusal)?,
                    carried.transit.clone(),
                )
            }
            (way, _) => way?,
        };
        if let Some((to, transit)) =
            to.zip(transit.as_ref()).filter(|_| storage.state.stores[store].is_transmission())
        {
            store = unrouted::way_for(&mut storage.state, &to.broker, &transit.path, Some(&to.store))
                .unwrap_or(store);
        }
        return Ok(Placement::to(
            store,
            transit.map(|transit| storage.state.with_link_user(conn, store, transit)),
        ));
    };
    place_in_queue(storage, conn, carried, &to.store)
}

/// The way of a returning message into the queue of this name here.
fn place_in_queue(
    storage: &mut Storage,
    conn: ConnId,
    carried: &Carried,
    name: &str,
) -> Result<Placement, Refusal> {
    let state = &storage.state;
    let store = match state.queues.get(name) {
        Some(&queue) if state.stores[queue].is_public_queue() => {
            state.check_bringing_to(conn, queue).map(|()| queue)?
        }
        None if transit::passes_through(state, name) => {
            transit::queue_for(storage, conn, name, &QueueTraits::default())?
        }
        _ => {
            let text = format!(
                "the peer returned a message to '{}', which is not a queue that this broker shares with its peers",
                shorten(name)
            );
            return Err(Refusal::new(Code::UnknownBroker, shorten(name), text));
        }
    };
    Ok(Placement::to(store, carried.transit.clone()))
}

/// Where an addressed message goes on.
pub(crate) fn place_addressed(
    storage: &mut Storage,
    conn: ConnId,
    carried: &Carried,
    message: Option<&Incoming>,
) -> Result<Placement, Refusal> {
    let Some((transit, to)) = carried.transit.as_ref().and_then(|t| Some((t, t.destination.as_ref()?)))
    else {
        return Err(Refusal::new(Code::BadAddress, "", "the message has no destination"));
    };
    let shown = || format!("{}@{}", shorten(&to.store), shorten(&to.broker));
    if transit.path.len() > usize::from(storage.state.settings.max_hops) {
        let text = format!(
            "the message for {} exceeded the hop limit after passing through {} brokers",
            shown(),
            transit.path.len()
        );
        return Err(Refusal::new(Code::HopLimit, shown(), text));
    }
    let ask = Ask {
        queue: &to.store,
        broker: Some(&to.broker),
        kind: None,
        named_object: false,
        intent: Intent::Arrive,
    };
    let placed = storage.place_from(&ask, &binding::of_arrival(&storage.state, carried, message));
    if let Ok(Placed { store, envelope: Some(envelope), .. }) = &placed
        && let Some(next) = envelope.destination.as_ref().filter(|next| *next != to)
        && !carried.provenance.is_returning()
        && let Some(way) = place_redirected(&storage.state, carried, to, *store, next)?
    {
        return storage.state.check_passing(conn, &to.store, &to.broker).map(|()| way);
    }
    // A hub may send a message back to a queue of its sender's broker. Only one that would leave again is in a loop.
    let leaves = match &placed {
        Ok(placed) => placed.envelope.is_some(),
        Err(refusal) => refusal.code == Code::UnknownBroker,
    };
    if leaves && storage.state.is_on_path(transit) {
        let text =
            format!("routing loop: the message for {} returned to this broker. Check the routes", shown());
        return Err(Refusal::new(Code::RouteLoop, shown(), text));
    }
    // This broker knows of that one by hearsay, and has no way to it yet.
    if placed.as_ref().is_err_and(|refusal| refusal.code == Code::UnknownBroker)
        && storage.state.settings.routing == Routing::Learned
// For this broker, the unknown name is that of a definition here, and no route to this broker would help.
&& to.broker != storage.state.settings.name
        && (storage.state.federation.peers.rosters.is_present(&to.broker)
            || rebuilt_hub::awaits_broker(&storage.state, conn, &to.broker))
    {
        storage.state.check_passing(conn, &to.store, &to.broker)?;
        if let Some(store) = unrouted::queue_for_way(storage, &to.broker) {
            return Ok(Placement::to(store, Some(Arc::clone(transit))));
        }
    }
    let placed = placed.map_err(|refusal| storage.state.refusal_for_neighbour(conn, &to.store, refusal));
    let allowed = |placed: Placed| match placed.envelope {
        Some(_) => storage.state.check_passing(conn, &to.store, &to.broker).map(|()| placed),
        None => storage.state.check_bringing_to(conn, placed.store).map(|()| placed),
    };
    let placed = placed.and_then(allowed)?;
    let next = placed.envelope.and_then(|envelope| envelope.destination.clone());
    let store =
        unrouted::way_onward(storage, placed.store, &next.as_ref().unwrap_or(to).broker, &transit.path);
    let transit = match next {
        Some(next) if next != *to => Arc::new(Transit { destination: Some(next), ..Transit::clone(transit) }),
        _ => Arc::clone(transit),
    };
    Ok(Placement::to(store, Some(transit)))
}

/// The way of a message for `to` that a definition here sends to `next`, if that lies back where it came from.
fn place_redirected(
    state: &State,
    carried: &Carried,
    to: &Destination,
    store: StoreKey,
    next: &Destination,
) -> Result<Option<Placement>, Refusal> {
    let mark = match redirect::turn(state, carried, to, store, &next.broker) {
        Turn::Onward => return Ok(None),
        Turn::ToNeighbour => None,
        Turn::Anew(mark) => Some(mark),
        Turn::Loop => {
            let shown = format!("{}@{}", shorten(&to.store), shorten(&to.broker));
            let text = format!(
                "routing loop: the message for {shown} returned to this broker. Check the definitions"
            );
            return Err(Refusal::new(Code::RouteLoop, shown, text));
        }
    };
    let mut transit = carried.transit.as_deref().cloned().unwrap_or_default();
    transit.destination = Some(next.clone());
    if mark.is_some() {
        transit.path.clear();
        transit.from = None;
    }
    Ok(Some(Placement { store, transit: Some(Arc::new(transit)), mark }))
}

/// The transit of a message that a join brings. The join has named this broker's queue, so the message stays there.
pub(crate) fn pinned(state: &State, store: StoreKey, carried: &Carried) -> Option<Arc<Transit>> {
    let (store, transit) = (&state.stores[store], carried.transit.as_ref()?);
    if !store.is_queue() {
        return Some(Arc::clone(transit));
    }
    let destination =
        Some(Destination { store: store.name.to_string(), broker: state.settings.name.clone() });
    Some(Arc::new(Transit { destination, ..Transit::clone(transit) }))
}
