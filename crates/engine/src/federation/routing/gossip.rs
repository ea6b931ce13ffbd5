//! The exchange of the network table with neighbours: which links are up, and who wants which messages (the crate `network`).

use crate::broker::Broker;
use crate::command::ConnId;
use crate::effect::{Effect, Step};
use crate::federation::Federation;
use crate::federation::ownership::new_peers;
use crate::federation::peer::connection::{Concern, Link};
use crate::federation::peer::{Peers, activemq, connection};
use crate::federation::publication::{forward, known_channels};
use crate::federation::routing::leaf;
use crate::federation::routing::redaction;
use crate::federation::routing::trace;
use crate::federation::routing::{demand, offline_rosters};
use crate::scheduler::Task;
use crate::state::{LinkKey, State};
use crate::storage::Storage;
use bytes::Bytes;
use postroad_model::id::BrokerId;
use postroad_network::{Control, Key, Network, Say};
use postroad_record::Record;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Messages to neighbours that are made in one turn.
const SAID_PER_TURN: usize = 64;

/// Sends a control message once the step `after` is durable, unless the link has lost this connection.
pub(crate) fn send_control(storage: &mut Storage, after: Step, conn: ConnId, control: &Control) {
    let Some(link) = storage.state.federation.peers.of_conn_mut(conn) else { return };
    link.controls_sent += 1;
    let mut words = Vec::new();
    control.encode(&mut words);
    storage.work.emit(after, Effect::SendControl { conn, words: words.into() });
}

/// A neighbour said something about the network.
pub(crate) fn hear(broker: &mut Broker, conn: ConnId, words: &Bytes) {
    let now = broker.state().now.mono;
    let Some(link) = broker.storage.state.federation.peers.of_conn_mut(conn) else { return };
    link.controls_received += 1;
    let (key, peer) = (link.key, link.neighbour.as_ref().map(|neighbour| neighbour.hello.id));
    let (Some(peer), Some(network)) = (peer, broker.storage.state.federation.routing.network.as_mut()) else {
        return;
    };
    let heard = match Control::decode(words) {
        Ok(Some(Control::Table(say))) => network.hear(peer, say, now).map_err(|fault| fault.to_string()),
        Ok(Some(Control::Ask { number, text })) => {
            return trace::hear_question(&mut broker.storage, conn, number, &text);
        }
        Ok(Some(Control::Answer { number, text })) => {
            return trace::hear_answer(&mut broker.storage, conn, number, &text);
        }
        Ok(Some(Control::Keeping { text })) => return offline_rosters::hear_keeping(broker, conn, &text),
        // Words of a later version are passed over.
        Ok(None) => Ok(()),
        Err(error) => Err(format!("parse error: {error}")),
    };
    match heard {
        Ok(()) => broker.storage.work.schedule(Task::Talk),
        Err(fault) => {
            let text = format!("the peer sent invalid routing information: {fault}");
            connection::hang_up(broker, key, conn, &text);
        }
    }
}

/// Sends neighbours the changes of the table, and returns whether there are more. `None` without a table.
pub(crate) fn send_table(storage: &mut Storage) -> Option<bool> {
    let network = storage.state.federation.routing.network.as_mut()?;
    network.update_views(redaction::redact_for_leaf, storage.state.now.mono);
    let mut said = Vec::new();
    for peer in network.waiting() {
        while said.len() < SAID_PER_TURN
            && let Some(say) = network.say(peer)
        {
            said.push((peer, say));
        }
    }
    // The changes for a leaf wait while earlier ones are unsent.
    network.update_views(redaction::redact_for_leaf, storage.state.now.mono);
    let has_more = said.len() == SAID_PER_TURN || (network.has_leaves() && !network.waiting().is_empty());
    for (peer, mut say) in said {
        if let Some(conn) = storage.state.federation.peers.conn_to(peer) {
            redaction::redact(&mut storage.state, peer, &mut say);
            let is_view = matches!(say, Say::View(_));
            let after = if is_view { known_channels::step_for_views(&storage.state) } else { Step(0) };
            send_control(storage, after, conn, &Control::Table(say));
        }
    }
    Some(has_more)
}

/// A link is up: the network is told, and this neighbour what the network knows.
pub(crate) fn announce_link(storage: &mut Storage, link: &Arc<str>, peer: BrokerId) {
    if storage.state.federation.routing.demand.begin_to_tell() {
        demand::tell_all_demand(&mut storage.state);
        forward::tell_all_topics(&mut storage.state);
    }
    // Of two links to one neighbour only one may send.
    storage.state.federation.routing.interest.look_at_all();
    storage.state.tell_link(link);
    let is_leaf = storage.state.federation.peers.named(link).is_some_and(Link::leads_to_leaf);
    let links = storage.state.federation.peers.links.values();
    let connected = links.filter(|link| link.conn.is_some() && link.peer() == Some(peer));
    let heartbeat = connected.map(|link| link.settings.heartbeat).min().unwrap_or(0);
    let Some(network) = storage.state.federation.routing.network.as_mut() else { return };
    if is_leaf {
        network.attach_leaf(peer, storage.state.now.mono);
    } else {
        network.attach(peer);
    }
    network.set_heartbeat(peer, heartbeat);
    new_peers::note_connected(&mut storage.state, peer, is_leaf);
    // Before any message: a neighbour that was set up anew must know for which brokers they may wait.
    if !is_leaf || storage.state.federation.peers.rosters.has_namesake(peer) {
        offline_rosters::tell_rosters(storage, Some(peer), &[]);
    }
    storage.work.schedule(Task::Talk);
}

/// A link is down.
pub(crate) fn withdraw_link(storage: &mut Storage, link: &Arc<str>, peer: BrokerId) {
    let (now, is_last) = (storage.state.now.mono, storage.state.federation.peers.conn_to(peer).is_none());
    storage.state.federation.routing.interest.look_at_all();
    let Some(network) = storage.state.federation.routing.network.as_mut() else { return };
    network.set(Key::Link(Arc::clone(link)), None, now);
    if is_last {
        network.detach(peer);
        storage.state.federation.peers.rosters.all.entry(peer).and_modify(|roster| roster.lost_at = now);
    }
    storage.work.schedule(Task::Talk);
}

/// Links have changed: other brokers may be reached over other neighbours now.
pub(super) fn learn_ways(storage: &mut Storage) {
    if storage
        .state
        .federation
        .routing
        .network
        .as_ref()
        .is_some_and(|network| network.brokers().any(BrokerId::is_foreign))
    {
        activemq::note_near(&mut storage.state);
    }
    let federation = &mut storage.state.federation;
    let sending =
        |(peer, links): (BrokerId, Vec<&Link>)| Some((peer, links.into_iter().find(|it| it.sends())?.key));
    let sending: BTreeMap<BrokerId, LinkKey> =
        federation.peers.by_peer().into_iter().filter_map(sending).collect();
    let connected = federation.peers.links.values().rev().filter(|link| link.conn.is_some());
    let neighbours: BTreeMap<String, BrokerId> =
        connected.filter_map(|link| Some((link.neighbour_name()?.to_owned(), link.peer()?))).collect();
    let Some(network) = federation.routing.network.as_mut() else { return };
    let ends = network.links().flat_map(|(from, _, state)| [from, state.to]);
    let brokers: BTreeSet<BrokerId> = ends.filter(|id| *id != BrokerId(storage.state.broker_id)).collect();
    federation.routing.named_brokers.retain(|_, broker| brokers.contains(broker));
    federation.routing.name_conflicts.retain(|broker| brokers.contains(broker));
    let (mut learned, mut namesakes) = (Vec::new(), BTreeMap::new());
    for broker in brokers {
        // Some brokers are known by their id alone yet.
        let Some(name) = network.name(broker).filter(|name| !name.is_empty()).cloned() else { continue };
        // An ActiveMQ broker has an id for each link to it, and its successor has its name.
        if broker.is_foreign()
            && (network.broker(&name) != Some(broker) || *name == *storage.state.settings.name)
        {
            continue;
        }
        let first = federation.routing.named_brokers.get(&name).copied();
        if first.is_some_and(|first| first != broker) && !network.is_joined(broker) {
            continue;
        }
        // The table keeps a lost broker for a minute, and its replacement must not wait for that.
        if first.is_some_and(|first| first.is_foreign() || broker.is_foreign() || !network.is_joined(first)) {
            federation.routing.named_brokers.remove(&name);
        }
        let neighbour =
            neighbours.get(&*name).copied().filter(|peer| !peer.is_foreign() && !broker.is_foreign());
        let first = *federation.routing.named_brokers.entry(Arc::clone(&name)).or_insert(broker);
        if *name == *storage.state.settings.name || neighbour.unwrap_or(first) != broker {
            if federation.routing.name_conflicts.insert(broker) {
                tracing::error!(%name, %broker, "two brokers of the network have the same name: messages are routed to the first one \
                     only");
            }
            if let Some(next) = network.next_hop(broker, &[], None, 0) {
                namesakes.insert(next, name);
            }
            continue;
        }
        let Some(next) = network.next_hop(broker, &[], None, 0) else { continue };
        let next = sending
            .get(&next)
            .filter(|_| federation.routing.leaf.is_none() || !network.is_other_leaf(broker))
            .map(|key| &federation.peers.links[key]);
        if let Some(queue) = next.and_then(Link::transmission_queue)
            && federation.routing.next_hops.get(&name).is_none_or(|known| **known != *queue)
        {
            learned.push((name.to_string(), queue.to_owned()));
        }
    }
    warn_of_name_conflicts(&mut federation.peers, &namesakes);
    // Where no link leads now, the last way stays: messages wait there, as for a neighbour that is away.
    for (broker, queue) in learned {
        storage.record(Record::WayLearned { broker, queue }, true);
    }
    if storage.state.federation.is_leaf() {
        leaf::follow_links(storage);
    }
}

/// Warns at each link of the brokers behind it that behave as a release before 0.7.
pub(super) fn warn_of_outdated_brokers(federation: &mut Federation) {
    let Some(network) = federation.routing.network.as_mut() else { return };
    let mut outdated = BTreeMap::<BrokerId, BTreeSet<Arc<str>>>::new();
    for broker in network.outdated_brokers().collect::<Vec<_>>() {
        if let Some((next, name)) = network.next_hop(broker, &[], None, 0).zip(network.name(broker)) {
            outdated.entry(next).or_default().insert(Arc::clone(name));
        }
    }
    for link in federation.peers.links.values_mut() {
        let names = link.peer().filter(|_| link.conn.is_some()).and_then(|peer| outdated.get(&peer));
        let warning = names.map(|names| {
            let names = names.iter().map(|name| &**name).collect::<Vec<_>>().join("', '");
            format!(
                "broker '{names}' behind this link runs a compatibility below 0.7, so exclusive queues, message groups and network \
                 subscriptions wait on this broker: upgrade it"
            )
        });
        link.note(Concern::OutdatedBroker, warning);
    }
}

/// Sets the warning of each link. `conflicts` has the conflicting name behind each neighbour.
fn warn_of_name_conflicts(peers: &mut Peers, conflicts: &BTreeMap<BrokerId, Arc<str>>) {
    for link in peers.links.values_mut() {
        let name = link.peer().filter(|_| link.conn.is_some()).and_then(|peer| conflicts.get(&peer));
        let warning = name.map(|name| {
            format!("a second broker named '{name}' is reachable over this link and receives no messages: give one of them another name")
        });
        link.note(Concern::Namesake, warning);
    }
}

/// A table for this start.
pub(crate) fn make_network(state: &mut State) {
    let (id, name) = (BrokerId(state.broker_id), &state.settings.name);
    state.federation.routing.leaf = leaf::may_start(state).then(leaf::Leaf::default);
    state.federation.routing.network = Some(if state.federation.is_leaf() {
        Network::new_leaf(id, name, state.federation.peers.incarnation, state.settings.use_advertised)
    } else {
        Network::new(id, name, state.federation.peers.incarnation)
    });
}
