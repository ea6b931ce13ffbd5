//! Talk between brokers about the network: which links are up, and who wants which messages (the crate `network`).

use crate::command::ConnId;
use crate::effect::{Effect, Step};
use crate::engine::Engine;
use crate::link::peer::connect::{Concern, Link};
use crate::link::routing::detour::Detours;
use crate::link::routing::no_route::DeadEnds;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use bytes::Bytes;
use postroad_model::id::BrokerId;
use postroad_network::{Control, Key, Network};
use postroad_record::Record;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Messages to neighbours that are made in one turn.
const SAID_PER_TURN: usize = 64;
/// Milliseconds between two looks at what is over.
const TICK_MS: u64 = 1_000;

impl Engine {
    /// A neighbour said something about the network.
    pub(crate) fn hear(&mut self, conn: ConnId, words: &Bytes) {
        let now = self.state().now.mono;
        let Some(link) = self.state().links.of_conn(conn) else { return };
        let (key, peer) = (link.key, link.neighbour.as_ref().map(|neighbour| neighbour.hello.id));
        let (Some(peer), Some(network)) = (peer, self.broker.storage.state.links.network.as_mut()) else {
            return;
        };
        let heard = match Control::decode(words) {
            Ok(Some(Control::Table(say))) => network.hear(peer, say, now).map_err(|fault| fault.to_string()),
            Ok(Some(Control::Ask { number, text })) => {
                return self.storage().hear_question(conn, number, &text);
            }
            Ok(Some(Control::Answer { number, text })) => {
                return self.storage().hear_answer(conn, number, &text);
            }
            Ok(Some(Control::Keeping { text })) => return self.hear_keeping(conn, &text),
            // Words of a later version are passed over.
            Ok(None) => Ok(()),
            Err(error) => Err(format!("it does not read: {error}")),
        };
        match heard {
            Ok(()) => self.storage().work.schedule(Task::Talk),
            Err(fault) => {
                let text = format!("the neighbour said something wrong about the network: {fault}");
                self.hang_up(key, conn, &text);
            }
        }
    }

    /// Says what is new to the neighbours, and follows what they said; whether there is more to do.
    pub(crate) fn talk(&mut self) -> bool {
        let now = self.state().now.mono;
        if self.state().links.table.is_empty() {
            self.broker.storage.state.topics.receipts.note_no_links();
            return self.follow_topics() | self.follow_interest();
        }
        let is_tick = now >= self.state().links.next_tick;
        if is_tick {
            self.broker.storage.state.links.next_tick = now.saturating_add(TICK_MS);
            self.storage().work.wake_at(now.saturating_add(TICK_MS), Task::Talk);
            if let Some(network) = self.broker.storage.state.links.network.as_mut() {
                network.tick(now);
            }
            self.tidy_routes();
            Detours::new(&mut self.broker).plan();
            if self.state().links.joins_move {
                Detours::new(&mut self.broker).plan_joins();
            }
            self.broker.storage.state.topics.distant.tick();
        }
        if std::mem::take(&mut self.broker.storage.state.links.demand.reads_resting) || is_tick {
            self.wake_resting();
        }
        let more_ways =
            (is_tick || self.state().links.more_at_dead_ends) && DeadEnds::new(&mut self.broker).send_on();
        self.broker.storage.state.links.more_at_dead_ends = more_ways;
        self.storage().give_up_questions();
        self.broker.storage.state.tell_borders();
        self.tell_demand();
        self.tell_topics();
        let unplanned = self.follow_demand();
        let more_topics = self.follow_topics();
        let more_channels = self.follow_interest();
        if is_tick {
            self.storage().tell_rosters();
        }
        if is_tick || self.state().links.stranded.more {
            self.broker.send_stranded();
        }
        let more_ways = more_ways || self.state().links.stranded.more;
        self.broker.ask_for_receipts(is_tick);
        let Some(network) = self.broker.storage.state.links.network.as_mut() else { return false };
        let waiting = network.waiting();
        let mut said = Vec::new();
        for peer in &waiting {
            while said.len() < SAID_PER_TURN
                && let Some(say) = network.say(*peer)
            {
                let mut words = Vec::new();
                Control::Table(say).encode(&mut words);
                said.push((*peer, Bytes::from(words)));
            }
        }
        let more = said.len() == SAID_PER_TURN || more_channels || more_topics || more_ways || unplanned;
        for (peer, words) in said {
            if let Some(conn) = self.state().links.conn_to(peer) {
                self.storage().work.emit(Step(0), Effect::Tell { conn, words });
            }
        }
        more
    }
}

impl Storage {
    /// A link is up: the network is told, and this neighbour what the network knows.
    pub(crate) fn announce_link(&mut self, link: &Arc<str>, peer: BrokerId) {
        if self.state.links.demand.begin_to_tell() {
            self.state.tell_all_demand();
            self.state.tell_all_topics();
        }
        // Of two links to one neighbour only one may send.
        self.state.links.interest.look_at_all();
        self.state.tell_link(link);
        let Some(network) = self.state.links.network.as_mut() else { return };
        network.attach(peer);
        // Before any message: a neighbour that was set up anew must know for which brokers they may wait.
        self.tell_rosters();
        self.work.schedule(Task::Talk);
    }

    /// A link is down.
    pub(crate) fn withdraw_link(&mut self, link: &Arc<str>, peer: BrokerId) {
        let (now, is_last) = (self.state.now.mono, self.state.links.conn_to(peer).is_none());
        self.state.links.interest.look_at_all();
        let Some(network) = self.state.links.network.as_mut() else { return };
        network.set(Key::Link(Arc::clone(link)), None, now);
        if is_last {
            network.detach(peer);
        }
        self.work.schedule(Task::Talk);
    }

    /// Links have changed: other brokers may be reached over other neighbours now.
    pub(crate) fn learn_ways(&mut self) {
        let links = &mut self.state.links;
        let Some(network) = links.network.as_mut() else { return };
        let ends = network.links().flat_map(|(from, _, state)| [from, state.to]);
        let brokers: BTreeSet<BrokerId> = ends.filter(|id| *id != BrokerId(self.state.broker_id)).collect();
        links.named_brokers.retain(|_, broker| brokers.contains(broker));
        links.namesakes.retain(|broker| brokers.contains(broker));
        let (mut learned, mut namesakes) = (Vec::new(), BTreeMap::new());
        for broker in brokers {
            // Some brokers are known by their id alone yet.
            let Some(name) = network.name(broker).filter(|name| !name.is_empty()).cloned() else { continue };
            let neighbour = links.table.values().filter(|link| link.conn.is_some());
            let neighbour =
                neighbour.filter(|link| link.neighbour_name() == Some(&name)).find_map(Link::peer);
            let first = *links.named_brokers.entry(Arc::clone(&name)).or_insert(broker);
            if *name == *self.state.settings.name || neighbour.unwrap_or(first) != broker {
                if links.namesakes.insert(broker) {
                    tracing::error!(%name, %broker, "two brokers of the network have one name: messages go to the first one only");
                }
                if let Some(next) = network.next_hop(broker, &[], None, 0) {
                    namesakes.insert(next, name);
                }
                continue;
            }
            let Some(next) = network.next_hop(broker, &[], None, 0) else { continue };
            let mut sending = links.table.values().filter(|link| link.conn.is_some() && link.sends());
            let next = sending.find(|link| link.peer() == Some(next));
            if let Some(queue) = next.and_then(Link::transmission_queue)
                && links.ways.get(&name).is_none_or(|known| **known != *queue)
            {
                learned.push((name.to_string(), queue.to_owned()));
            }
        }
        for link in links.table.values_mut() {
            let name = link.peer().filter(|_| link.conn.is_some()).and_then(|peer| namesakes.get(&peer));
            let warning = name.map(|name| {
                format!("behind this link is a second broker named '{name}', which gets no messages: give one of them another name")
            });
            link.note(Concern::Namesake, warning);
        }
        // Where no link leads now, the last way stays: messages wait there, as for a neighbour that is away.
        for (broker, queue) in learned {
            self.record(Record::WayLearned { broker, queue }, true);
        }
    }
}

impl State {
    /// A table for this start.
    pub(crate) fn make_network(&mut self) {
        let (id, name) = (BrokerId(self.broker_id), &self.settings.name);
        self.links.network = Some(Network::new(id, name, self.links.incarnation));
    }
}
