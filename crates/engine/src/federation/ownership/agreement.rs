//! The driver of [`Agreements`](postroad_network::ownership::Agreements): describes queues to it, and performs its actions.
//! The rules of the agreement are in `postroad_network::ownership`.

use crate::broker::Broker;
use crate::federation::ownership::{
    entry_brokers, holdings, in_doubt, lost_relay, new_peers, recall, records, relay_copies, resend,
    route_history, slow_links, waits,
};
use crate::federation::publication::session_takeover;
use crate::federation::routing::leaf;
use crate::federation::routing::{demand, idle_consumers};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::id::{BrokerId, StoreKey};
use postroad_network::Key;
use postroad_network::ownership::{
    Action, Assignment, DEPARTURE_MS, Event, KeySet, LocalQueue, Peers, Rank, Review, WHOLE_QUEUE, Wishes,
};
use postroad_record::MadeBy;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The number of queues that one turn reviews.
const REVIEWS_PER_TURN: usize = 256;

const _: () =
    assert!(DEPARTURE_MS >= 5 * demand::LINGER_MS, "DEPARTURE_MS must be at least five times LINGER_MS");

/// Requests a review, because the consumers of a queue have changed or dispatch has met a key without an owner.
pub(crate) fn on_owners_outdated(storage: &mut Storage, queue: StoreKey) {
    storage.state.federation.ownership.agreements.mark_due(Arc::clone(&storage.state.stores[queue].name));
    storage.work.schedule(Task::Talk);
}

/// Requests a review of all queues that may be shared, because links have changed.
pub(crate) fn review_all_soon(state: &mut State) {
    state.federation.ownership.agreements.mark_all_due();
    for store in state.stores.awake() {
        if !store.came_from.is_empty() && store.is_public_queue() {
            state.federation.ownership.agreements.mark_due(Arc::clone(&store.name));
        }
    }
}

/// After a start: reviews the queues that may have earlier messages at other brokers, before a consumer here can get later ones.
pub(crate) fn on_started(broker: &mut Broker) {
    let state = &broker.storage.state;
    let returnable = state.stores.awake().filter(|store| has_messages_elsewhere(state, store.key));
    let queues = returnable.map(|store| &store.name).chain(state.federation.ownership.holdings.queues());
    let queues = queues.chain(state.facts.resends.keys());
    let queues: BTreeSet<Arc<str>> = queues.cloned().collect();
    for queue in queues {
        review(broker, &queue);
        broker.storage.work.schedule(Task::Talk);
    }
}

/// Whether other brokers may have earlier messages of a queue, or second copies.
fn has_messages_elsewhere(state: &State, queue: StoreKey) -> bool {
    entry_brokers::may_return(state, queue)
        || state.federation.ownership.copies.contains_key(&queue)
        || state.facts.resends.contains_key(&state.stores[queue].name)
}

/// Reviews the queues that are due, and returns whether more are.
pub(crate) fn review_due(broker: &mut Broker, is_tick: bool) -> bool {
    if is_tick {
        slow_links::tick(&mut broker.storage);
    }
    let state = &mut broker.storage.state;
    state.federation.ownership.agreements.resume_waiting();
    if is_tick {
        // Without an agreement, nothing else looks at messages that are still on their way home.
        let federation = &mut state.federation;
        let recalls = &federation.ownership.recalls;
        let unfinished = recalls.iter().filter(|(_, sweep)| sweep.has_leaving()).map(|(name, _)| name);
        let unfinished = unfinished
            .chain(federation.ownership.doubts.keys())
            .chain(federation.ownership.holdings.queues());
        let unfinished =
            unfinished.chain(state.facts.resends.keys()).chain(federation.ownership.waits.keys());
        let unfinished =
            unfinished.chain(federation.ownership.copies.keys().map(|queue| &state.stores[*queue].name));
        unfinished.for_each(|name| federation.ownership.agreements.mark_due(Arc::clone(name)));
        for name in state.federation.ownership.agreements.active_queues() {
            let queue = queue_named(state, &name).map(|key| state.stores[key].expect_queue());
            let groups = queue.map(|queue| queue.groups.buckets().collect()).unwrap_or_default();
            state.federation.ownership.agreements.handle(&name, Event::Tick { groups }, state.now.mono);
        }
    }
    for _ in 0..REVIEWS_PER_TURN {
        let Some(name) = broker.storage.state.federation.ownership.agreements.next_due() else {
            return false;
        };
        review(broker, &name);
    }
    true
}

/// Ends all agreements, because the last link is deleted. This broker then serves all of its queues.
pub(crate) fn end_all(broker: &mut Broker) {
    broker.storage.state.federation.ownership.agreements.close_all();
    broker.storage.state.federation.ownership.doubts.clear();
    broker.storage.state.federation.ownership.waits.clear();
    broker.storage.state.federation.ownership.copies.clear();
    holdings::end_all(&mut broker.storage);
    recall::end_all(broker);
    while let Some(&queue) = broker.storage.state.federation.ownership.route_histories.keys().next() {
        route_history::forget_all(&mut broker.storage, queue);
    }
    perform_actions(broker, &BTreeSet::new(), Default::default());
}

/// Updates this broker's statement about a queue, and the owners by which the queue dispatches.
pub(crate) fn review(broker: &mut Broker, name: &Arc<str>) {
    let key = queue_named(&broker.storage.state, name);
    if broker.storage.state.federation.is_leaf() && key.is_some_and(|key| !leaf::begin_review(broker, key)) {
        return;
    }
    let mut local = key.map(|key| describe(broker, key)).unwrap_or_default();
    let state = &mut broker.storage.state;
    let Some(network) = state.federation.routing.network.as_mut() else { return };
    let is_known = state.federation.ownership.agreements.knows(name)
        || state.federation.ownership.recalls.contains_key(name)
        || state.federation.ownership.doubts.contains_key(name)
        || state.federation.ownership.holdings.contains(name)
        || state.facts.resends.contains_key(name)
        || state.federation.ownership.waits.contains_key(name);
    if key.is_none() && !is_known && !network.is_wanted(&Key::Owner(Arc::clone(name))) {
        // A hub hears of every queue of its leaves, and finding a circle takes time in proportion to their number.
        return;
    }
    let mut peers = network.peers(name);
    if key.is_some_and(|key| leaf::follow_keys(&mut broker.storage, key, &peers)) {
        let network = broker.storage.state.federation.routing.network.as_mut();
        peers = network.map_or(peers, |network| network.peers(name));
    }
    let circle = peers.circle().clone();
    let has_outdated_member = peers.has_outdated_member();
    let in_doubt = review_doubts(broker, name, key, &peers);
    let rerouted = key.map(|key| route_history::review(broker, key)).unwrap_or_default();
    let state = &mut broker.storage.state;
    let mut homes =
        state.federation.ownership.recalls.get(name).map(recall::Recall::absent_homes).unwrap_or_default();
    homes.extend(state.federation.ownership.holdings.homes_in_doubt(name).cloned());
    let are_elsewhere = state.federation.ownership.holdings.contains(name)
        || key.is_some_and(|key| has_messages_elsewhere(state, key));
    local = local.with_returning_to(homes).with_messages_elsewhere(are_elsewhere);
    if state.federation.ownership.holdings.relays_of_returns(name).next().is_some() {
        // Even a branch must answer claims, because only it knows that the relay of these messages has failed.
        local = local.with_remote_messages(true);
    }
    local = local.with_rerouted(rerouted.due - in_doubt.all).with_relayed_in_doubt(in_doubt.relayed);
    local = local
        .waiting(waits::observe(state, name, key, &peers))
        .with_order_timeout(waits::own_timeout(state, key))
        .with_lag(peers.longest_lag(&state.federation.ownership.lags));
    local = local.with_newcomers(key.and_then(|key| new_peers::newcomers(state, key, &circle)));
    let have_claims = peers.have_claims();
    if have_claims || state.federation.ownership.agreements.is_claiming(name) {
        let mut partners = key.map(|key| route_history::partners(state, key)).unwrap_or_default();
        let relays = state.federation.ownership.holdings.relays_of_returns(name);
        partners.extend(relays.filter_map(|to| state.federation.routing.named_brokers.get(to)));
        local = local.with_partners(partners).with_new_neighbours(new_peers::connected(state).collect());
    }
    let review = Review::new(local, take_wishes(state, key), peers, state.federation.peers.incarnation);
    state.federation.ownership.agreements.handle(name, Event::Review(Box::new(review)), state.now.mono);
    perform_actions(broker, &circle, (in_doubt.all, rerouted.own));
    if let Some(key) = key {
        holdings::follow_missed_claims(&mut broker.storage, key);
        hold_groups(broker, key);
        route_history::review_bounced(broker, key);
        allow_resending(&mut broker.storage.state, key, has_outdated_member);
        let has_claims =
            have_claims || broker.storage.state.federation.ownership.agreements.is_claiming(name);
        relay_copies::ask(&mut broker.storage, key, has_claims);
    }
}

/// Decides whether messages of a queue may be resent. That takes a second link, and relays that withhold their copies.
fn allow_resending(state: &mut State, key: StoreKey, has_outdated_member: bool) {
    if let Some(owners) = &mut state.stores[key].expect_queue_mut().routes.owners {
        owners.may_resend = state.federation.peers.links.len() > 1 && !has_outdated_member;
    }
}

/// Keeps back the groups that an unreachable owner may hold.
fn hold_groups(broker: &mut Broker, key: StoreKey) {
    let State { federation, stores, .. } = &mut broker.storage.state;
    let held = federation.ownership.holdings.groups_in_doubt(&stores[key].name);
    if let Some(owners) = stores[key].expect_queue_mut().routes.owners.as_mut().filter(|it| it.held != held) {
        owners.held = held;
        dispatch_again(broker, key);
    }
}

/// Follows the messages that have left a queue or are on their way home, and returns the keys in doubt.
fn review_doubts(
    broker: &mut Broker,
    name: &Arc<str>,
    key: Option<StoreKey>,
    peers: &Peers,
) -> in_doubt::Keys {
    let circle = peers.circle();
    let held = holdings::review(&mut broker.storage, name, key, peers);
    let mut stuck = Vec::new();
    if let Some(key) = key {
        entry_brokers::review(&mut broker.storage, key, peers);
        route_history::follow_peers(&mut broker.storage.state, key, peers);
        lost_relay::resend_missing(&mut broker.storage, key, None);
        stuck.extend(route_history::stuck(&mut broker.storage.state, key, circle));
        stuck.extend(lost_relay::stuck(&mut broker.storage, key, circle));
        stuck.extend(relay_copies::stuck(broker, key));
    }
    stuck.extend(recall::stuck(broker, name, circle));
    waits::limit(broker, name, key, peers, &mut stuck);
    resend::review(broker, name);
    let blocked = held.all | resend::awaited_keys(&broker.storage.state, name);
    key.into_iter().for_each(|key| route_history::block(broker, key, blocked));
    stuck.iter().for_each(|stuck| route_history::ask_again_soon(&mut broker.storage, stuck));
    let found = in_doubt::review(broker, name, stuck);
    in_doubt::Keys { all: found.all | blocked | held.relayed, relayed: found.relayed | held.relayed }
}

/// The queue of this name, if it exists and can be shared.
fn queue_named(state: &State, name: &str) -> Option<StoreKey> {
    // Each broker's dead letters stay with it, so their consumers need no owner.
    let is_shared =
        |key: &StoreKey| state.stores[*key].is_public_queue() && !state.is_local_dead_letter_queue(*key);
    state.queues.get(name).copied().filter(is_shared)
}

fn describe(broker: &Broker, key: StoreKey) -> LocalQueue {
    let state = &broker.storage.state;
    let store = &state.stores[key];
    let queue = store.expect_queue();
    let has_groups =
        !queue.groups.is_empty() || queue.routes.assignment().is_some_and(|it| !it.own().is_empty());
    let has_idle_consumer = has_groups
        && (queue.routes.consuming().any(|there| there.is_idle) || idle_consumers::is_idle(broker, key));
    let is_auto_created = matches!(store.made_by, MadeBy::FirstUse | MadeBy::Transit);
    let mut local = LocalQueue::existing()
        // The queue of a subscription has the same settings everywhere, so nobody inherits them.
        .defined_exclusive(queue.settings.exclusive && !store.role().is_subscription())
        .inheriting_settings(is_auto_created)
        .with_remote_messages(!store.came_from.is_empty())
        .with_last_owned(records::last_owned(state, &store.name))
        .with_forwarded(route_history::forwarded_keys(state, key))
        .with_remote_consumers(queue.routes.consuming().map(|there| there.broker).collect())
        .with_exclusive_demand(
            queue.routes.consuming().filter(|it| it.is_exclusive).map(|it| it.broker).collect(),
        )
        .with_idle_consumer(has_idle_consumer);
    let Some((turn, first)) = queue.rings.first() else { return local };
    local = local.with_consumers(queue.groups.buckets().collect());
    if queue.is_exclusive() {
        let since = |consumer| broker.clients.consumers[consumer].since;
        let session =
            broker.clients.conns.get(&broker.clients.consumers[first].conn).and_then(|it| it.session);
        let session = session.filter(|_| store.role().is_subscription());
        let time = session
            .and_then(|session| session_takeover::rank_of(state, session))
            .unwrap_or_else(|| since(first));
        let rank = Rank::new(queue.rings.has_exclusive(), turn.priority(), time);
        local = local.with_exclusive_consumers(rank, queue.rings.all().map(since).max().unwrap_or(0));
    }
    local
}

fn take_wishes(state: &mut State, key: Option<StoreKey>) -> Wishes {
    let owners = key.and_then(|key| state.stores[key].expect_queue().routes.owners.as_ref());
    owners.map(|owners| owners.wishes.take()).unwrap_or_default()
}

/// Performs all pending actions. Messages go home only to the brokers in `circle`. `waiting` has the keys in doubt and the recalled
/// ones, which are not served here.
fn perform_actions(broker: &mut Broker, circle: &BTreeSet<BrokerId>, waiting: (KeySet, KeySet)) {
    while let Some((name, action)) = broker.storage.state.federation.ownership.agreements.poll_action() {
        let state = &mut broker.storage.state;
        match (action, queue_named(state, &name)) {
            (Action::Assign(assignment), Some(key)) => assign(broker, key, *assignment, waiting),
            (Action::ForgetRoutes(keys), Some(key)) => {
                state.federation.ownership.holdings.ask_soon(&name, keys);
                recall::forget_homes(&mut broker.storage, &name, keys);
                route_history::forget(broker, key, keys);
            }
            (Action::ForgetRoutes(keys), None) => state.federation.ownership.holdings.ask_soon(&name, keys),
            (Action::KeepWishes(wishes), Some(key)) => {
                let owners = state.stores[key].expect_queue_mut().routes.owners.get_or_insert_default();
                *owners.wishes.get_mut() = *wishes;
            }
            (Action::Unassign, Some(key)) => {
                if state.stores[key].expect_queue_mut().routes.owners.take().is_some() {
                    dispatch_again(broker, key);
                }
            }
            (Action::StoreLastOwned(keys), _) => records::set_last_owned(&mut broker.storage, &name, keys),
            (Action::Assign(_) | Action::KeepWishes(_) | Action::Unassign, None) => {}
            (Action::SendHome(keys), key) => send_home(broker, &name, key, keys, circle),
            (Action::Publish(statement), _) => {
                if let Some(network) = state.federation.routing.network.as_mut() {
                    network.publish_statement(name, statement.as_deref(), state.now.mono);
                }
            }
            (Action::Wake, _) => broker.storage.work.schedule(Task::Talk),
            (Action::WarnOfTimeout, _) => tracing::warn!(
                queue = %name,
                "ownership agreement with a broker timed out: resuming delivery of the exclusive queue or message group"
            ),
            (Action::Forget, _) => recall::forget(&mut broker.storage, &name),
        }
    }
}

fn send_home(
    broker: &mut Broker,
    name: &Arc<str>,
    key: Option<StoreKey>,
    keys: KeySet,
    circle: &BTreeSet<BrokerId>,
) {
    let mut sweep = broker.storage.state.federation.ownership.recalls.remove(name).unwrap_or_default();
    let is_complete = sweep.go_on(broker, key, keys, circle);
    let state = &mut broker.storage.state;
    let is_returning = !is_complete && (recall::awaits_all(name) || sweep.is_moving());
    let event = Event::SentHome { is_complete, is_returning, moves: sweep.moves };
    state.federation.ownership.agreements.handle(name, event, state.now.mono);
    state.federation.ownership.recalls.insert(Arc::clone(name), sweep);
}

fn assign(broker: &mut Broker, key: StoreKey, assignment: Assignment, waiting: (KeySet, KeySet)) {
    let queue = broker.storage.state.stores[key].expect_queue_mut();
    let first = queue.rings.first().map(|(_, consumer)| consumer);
    let active = if assignment.own().has(WHOLE_QUEUE) { first } else { None };
    let owners = queue.routes.owners.get_or_insert_default();
    if owners.assignment == assignment
        && owners.active == active
        && (owners.in_doubt, owners.recalled) == waiting
    {
        return;
    }
    let changes_rank = owners.assignment.inherits_exclusive() != assignment.inherits_exclusive();
    owners.assignment = assignment;
    owners.unkeyed_paused_until = 0;
    owners.active = active;
    (owners.in_doubt, owners.recalled) = waiting;
    if changes_rank {
        on_owners_outdated(&mut broker.storage, key);
    }
    dispatch_again(broker, key);
}

pub(super) fn dispatch_again(broker: &mut Broker, key: StoreKey) {
    broker.storage.state.stores[key].expect_queue_mut().offer_all_again();
    broker.storage.work.schedule(Task::Dispatch(key));
}
