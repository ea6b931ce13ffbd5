//! QoS 2 from a publisher to a subscriber, each message once and in order, whatever crashes and whatever is cut. Both clients
//! keep to the specification, and keep their own state.

use crate::Random;
use crate::bugs::Bug;
use crate::world::{World, connect};
use bytes::Bytes;
use postroad_engine::ConnId;
use postroad_mqtt::{Ack, AckKind, Filter, Packet, Publish, QoS, Subscribe};
use std::collections::{BTreeMap, BTreeSet};

const MESSAGES: u32 = 30;
const IDS: u16 = 4;

#[derive(Default)]
struct Clients {
    publisher: ConnIdOr,
    subscriber: ConnIdOr,
    /// Packet ids in use, with their messages and whether the broker has them.
    open: BTreeMap<u16, (u32, bool)>,
    next: u32,
    /// So many messages in a row have the same payload, and so the same checksum.
    alike: u32,
    /// Packet ids of messages that the subscriber has and may get again.
    seen: BTreeSet<u16>,
    got: Vec<u32>,
}

type ConnIdOr = Option<ConnId>;

impl Clients {
    /// The publisher connects and sends again what is not finished, in order.
    fn publish_again(&mut self, world: &mut World) {
        if let Some(conn) = self.publisher {
            world.cut(conn);
        }
        let conn = world.connect(connect("press"));
        let mut open: Vec<_> = self.open.iter().map(|(id, (number, has))| (*number, *id, *has)).collect();
        open.sort_unstable();
        for (number, id, broker_has) in open {
            world.send(conn, &if broker_has { release(id) } else { message(id, number / self.alike, true) });
        }
        self.publisher = Some(conn);
    }

    fn subscribe_again(&mut self, world: &mut World) {
        if let Some(conn) = self.subscriber {
            world.cut(conn);
        }
        self.subscriber = Some(world.connect(connect("hall")));
    }

    fn publish(&mut self, world: &mut World) {
        let free = (1..=IDS).find(|id| !self.open.contains_key(id));
        if let (Some(conn), Some(id)) = (self.publisher, free.filter(|_| self.next < MESSAGES)) {
            self.open.insert(id, (self.next, false));
            world.send(conn, &message(id, self.next / self.alike, false));
            self.next += 1;
        }
    }

    /// Both clients read one packet and answer it.
    fn read(&mut self, world: &mut World) {
        if let Some(conn) = self.publisher {
            match world.receive(conn) {
                Some(Packet::Ack(Ack { kind: AckKind::PubRec, id, .. })) => {
                    if let Some((_, broker_has)) = self.open.get_mut(&id) {
                        *broker_has = true;
                        world.send(conn, &release(id));
                    }
                }
                Some(Packet::Ack(Ack { kind: AckKind::PubComp, id, .. })) => drop(self.open.remove(&id)),
                _ => {}
            }
        }
        let Some(conn) = self.subscriber else { return };
        match world.receive(conn) {
            Some(Packet::Publish(publish)) => {
                assert_eq!(publish.qos, QoS::ExactlyOnce);
                if self.seen.insert(publish.id) {
                    self.got.push(std::str::from_utf8(&publish.payload).unwrap().parse().unwrap());
                }
                world.send(conn, &Packet::Ack(Ack::new(AckKind::PubRec, publish.id)));
            }
            Some(Packet::Ack(Ack { kind: AckKind::PubRel, id, .. })) => {
                self.seen.remove(&id);
                world.send(conn, &Packet::Ack(Ack::new(AckKind::PubComp, id)));
            }
            _ => {}
        }
    }
}

fn message(id: u16, number: u32, dup: bool) -> Packet {
    let payload = Bytes::from(number.to_string());
    Packet::Publish(Publish {
        dup,
        qos: QoS::ExactlyOnce,
        topic: "line/4/events".into(),
        id,
        payload,
        ..Publish::default()
    })
}

fn release(id: u16) -> Packet {
    Packet::Ack(Ack::new(AckKind::PubRel, id))
}

/// Whether each message came once and in order.
fn history(seed: u64, bug: Bug) -> bool {
    let (mut random, mut world, mut clients) = (Random(seed), World::new(bug), Clients::default());
    world.has_few_ids = !seed.is_multiple_of(4);
    clients.alike = if seed.is_multiple_of(3) { 10 } else { 1 };
    clients.subscribe_again(&mut world);
    let filter = Filter { filter: "line/+/events".into(), qos: QoS::ExactlyOnce, ..Filter::default() };
    let subscribe = Subscribe { id: 1, filters: vec![filter], properties: None };
    world.send(clients.subscriber.unwrap(), &Packet::Subscribe(subscribe));
    world.turn();
    clients.publish_again(&mut world);
    world.turn();
    world.broker.syncs = false;
    for _ in 0..400 {
        match random.below(100) {
            0..3 => {
                world.crash();
                (clients.publisher, clients.subscriber) = (None, None);
                clients.publish_again(&mut world);
                clients.subscribe_again(&mut world);
            }
            3..6 => clients.publish_again(&mut world),
            6..9 => clients.subscribe_again(&mut world),
            9..30 => {
                let steps = usize::try_from(random.below(4)).unwrap() + 1;
                world.sync(steps);
            }
            30..45 => clients.publish(&mut world),
            45..75 => clients.read(&mut world),
            _ => world.turn(),
        }
    }
    world.broker.syncs = true;
    clients.publish_again(&mut world);
    clients.subscribe_again(&mut world);
    for _ in 0..400 {
        clients.publish(&mut world);
        world.sync(usize::MAX);
        clients.read(&mut world);
        if clients.got.len() == MESSAGES as usize && clients.open.is_empty() {
            break;
        }
    }
    for _ in 0..MESSAGES {
        world.turn();
        clients.read(&mut world);
    }
    clients.got.into_iter().eq((0..MESSAGES).map(|number| number / clients.alike))
}

#[test]
fn each_message_comes_once_and_in_order_whatever_crashes() {
    for seed in 0..60 {
        assert!(history(seed, Bug::None), "seed {seed}");
    }
}

#[test]
fn each_broken_rule_is_found() {
    let bugs = [
        Bug::EarlyPubRec,
        Bug::EarlyPubRel,
        Bug::EarlyPubComp,
        Bug::EarlyResume,
        Bug::EarlyReuse,
        Bug::Reuse,
        Bug::NoOwed,
        Bug::IdsFromMemory,
    ];
    let hidden: Vec<Bug> = bugs.into_iter().filter(|&bug| (0..400).all(|seed| history(seed, bug))).collect();
    assert_eq!(hidden, []);
}
