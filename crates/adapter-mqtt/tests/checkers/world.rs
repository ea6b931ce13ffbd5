//! A broker in memory, with the real engine and adapters, and clients that speak MQTT. Steps reach the disk when a test says so, and a
//! crash takes away the others.

use crate::bugs::Bug;
use bytes::BytesMut;
use postroad_adapter_fixture::{Broker, write};
use postroad_adapter_mqtt::{Adapter, AdapterConfig, Login, ProtocolAdapter};
use postroad_engine::{Command, ConnId, Effect};
use postroad_model::settings::BrokerSettings;
use postroad_mqtt::{Connect, Filter, Packet, Properties, Publish, QoS, Subscribe, Version, decode};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A client's end of a connection.
pub struct End {
    adapter: Adapter,
    version: Version,
    to_broker: BytesMut,
    to_client: BytesMut,
}

/// A broker with its clients.
pub struct World {
    pub broker: Broker,
    pub config: AdapterConfig,
    ends: BTreeMap<ConnId, End>,
    last_conn: u64,
    /// Messages to clients have two packet ids, so that each is soon used again.
    pub has_few_ids: bool,
    /// Deliveries that have passed the queues of their sessions.
    pub passed: usize,
    /// A client whose socket takes nothing.
    pub unread: Option<ConnId>,
    bug: Bug,
}

impl World {
    pub fn new(bug: Bug) -> Self {
        let mut world = Self {
            broker: Broker::new(BrokerSettings::default()),
            config: AdapterConfig::default(),
            ends: BTreeMap::new(),
            last_conn: 0,
            has_few_ids: false,
            passed: 0,
            unread: None,
            bug,
        };
        world.turn();
        world
    }

    /// Ends the broker and all connections, without what is not on disk, and starts it again.
    pub fn crash(&mut self) {
        self.ends.clear();
        self.broker.restart();
        self.turn();
    }

    pub fn connect(&mut self, connect: Connect) -> ConnId {
        self.last_conn += 1;
        let conn = ConnId(self.last_conn);
        let adapter = Adapter::new(conn, Arc::new(self.config.clone()), "test".into(), self.broker.now);
        let version = connect.version;
        let end = End { adapter, version, to_broker: BytesMut::new(), to_client: BytesMut::new() };
        self.ends.insert(conn, end);
        self.send(conn, &Packet::Connect(Box::new(connect)));
        conn
    }

    /// Sends a packet, which the broker reads with [`Self::turn`].
    pub fn send(&mut self, conn: ConnId, packet: &Packet) {
        if let Some(end) = self.ends.get_mut(&conn) {
            packet.encode(end.version, &mut end.to_broker).unwrap();
        }
    }

    /// Cuts a connection.
    pub fn cut(&mut self, conn: ConnId) {
        if let Some(mut end) = self.ends.remove(&conn) {
            let mut commands = Vec::new();
            end.adapter.lost(&mut commands);
            self.handle(commands);
        }
        self.turn();
    }

    /// The next packet that the broker has sent.
    pub fn receive(&mut self, conn: ConnId) -> Option<Packet> {
        let end = self.ends.get_mut(&conn)?;
        decode(&mut end.to_client, end.version, usize::MAX).unwrap()
    }

    /// All packets that the broker has sent.
    pub fn received(&mut self, conn: ConnId) -> Vec<Packet> {
        self.turn();
        std::iter::from_fn(|| self.receive(conn)).collect()
    }

    /// The answer to a CONNECT, also one that is delayed: whether there was a session.
    pub fn is_present(&mut self, conn: ConnId) -> bool {
        self.turn();
        let end = self.ends.get_mut(&conn).unwrap();
        if end.to_client.is_empty() {
            end.adapter.deadline(end.adapter.next_deadline().unwrap(), &mut Vec::new());
            self.turn();
        }
        let Some(Packet::ConnAck(answer)) = self.receive(conn) else { panic!("no CONNACK") };
        answer.session_present
    }

    /// All messages that the broker has sent.
    pub fn messages(&mut self, conn: ConnId) -> Vec<Publish> {
        let message = |packet| if let Packet::Publish(publish) = packet { Some(publish) } else { None };
        self.received(conn).into_iter().filter_map(message).collect()
    }

    /// Whether the broker has ended a connection.
    pub fn is_closed(&self, conn: ConnId) -> bool {
        self.ends.get(&conn).is_none_or(|end| end.adapter.is_closed())
    }

    pub fn handle(&mut self, mut commands: Vec<Command>) {
        commands.iter_mut().for_each(|command| self.bug.on_command(command));
        self.broker.handle(commands);
    }

    /// The broker reads, works and writes until nothing is left to do.
    pub fn turn(&mut self) {
        for _ in 0..1_000 {
            let mut commands = Vec::new();
            for end in self.ends.values_mut() {
                end.adapter.input(self.broker.now, &mut end.to_broker, &mut commands);
                if end.adapter.poll_login().is_some() {
                    end.adapter.login_result(&Login::Accepted { brokers: Arc::default() }, &mut commands);
                    end.adapter.input(self.broker.now, &mut end.to_broker, &mut commands);
                }
            }
            let is_idle = commands.is_empty();
            self.handle(commands);
            let more = self.broker.work();
            let moved = self.perform();
            if is_idle && !more && !moved {
                return;
            }
        }
        panic!("the broker never comes to rest");
    }

    /// Brings some steps to the disk.
    pub fn sync(&mut self, steps: usize) {
        self.broker.sync(steps);
        self.perform();
        self.turn();
    }

    /// Performs the effects that are ready; whether there were any.
    fn perform(&mut self) -> bool {
        let effects = self.broker.take_effects(|effect| self.bug.is_early(effect));
        let mut moved = !effects.is_empty();
        let mut commands = Vec::new();
        for mut effect in effects {
            if let Some(end) = effect.conn().and_then(|conn| self.ends.get_mut(&conn)) {
                if let Effect::Publications { run, .. } = &effect {
                    self.passed += run.messages().len();
                }
                let made_up = self.bug.on_effect(&mut effect);
                if let (true, Effect::Deliver(delivery)) = (self.has_few_ids, &mut effect) {
                    delivery.event %= 2;
                }
                for effect in std::iter::once(effect).chain(made_up) {
                    end.adapter.effect(effect, &mut commands);
                }
            }
        }
        for (_, end) in self.ends.iter_mut().filter(|(conn, _)| self.unread != Some(**conn)) {
            // The written output makes room for more.
            while write(&mut end.adapter, &mut end.to_client, &mut commands) > 0 {}
        }
        moved |= !commands.is_empty();
        self.handle(commands);
        moved
    }
}

/// A client that comes back to its session.
pub fn connect(client: &str) -> Connect {
    Connect {
        dialect: postroad_mqtt::Dialect::default(),
        version: Version::V3,
        clean: false,
        keep_alive: 0,
        client_id: client.into(),
        will: None,
        user: None,
        password: None,
        properties: None,
    }
}

/// The same in version 5.
pub fn connect_with(client: &str, properties: Properties) -> Connect {
    Connect { version: Version::V5, properties: properties.boxed(), ..connect(client) }
}

pub fn subscribe(filter: &str, qos: QoS) -> Packet {
    let filters = vec![Filter { filter: filter.into(), qos, ..Filter::default() }];
    Packet::Subscribe(Subscribe { id: 1, filters, properties: None })
}

pub fn publish(topic: &str, payload: &str, qos: QoS) -> Publish {
    Publish { qos, topic: topic.into(), id: 1, payload: payload.to_owned().into(), ..Publish::default() }
}
