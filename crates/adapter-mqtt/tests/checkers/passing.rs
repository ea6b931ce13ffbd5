//! Publications that pass the queues of sessions, and those that go through them, are one stream for each client.

use crate::Random;
use crate::bugs::Bug;
use crate::world::{World, connect, connect_with, publish, subscribe};
use postroad_engine::ConnId;
use postroad_mqtt::{Ack, AckKind, Packet, Properties, Publish, QoS};

/// The largest packet of the clients that name one.
const SMALL: usize = 2_000;

/// A subscriber of one of five kinds.
fn subscriber(world: &mut World, number: usize) -> ConnId {
    let (name, usual) = (format!("s{number}"), Properties::default());
    let conn = world.connect(match number % 5 {
        0 => connect(&name),
        1 => connect_with(&name, Properties { receive_maximum: Some(2), ..usual }),
        2 => connect_with(&name, Properties { topic_alias_maximum: Some(1), ..usual }),
        3 => connect_with(&name, Properties { maximum_packet_size: SMALL.try_into().ok(), ..usual }),
        _ => connect_with(&name, usual),
    });
    let Packet::Subscribe(mut wish) = subscribe("t/+", QoS::AtLeastOnce) else { unreachable!() };
    if number % 5 == 4 {
        wish.properties = Properties { subscription_ids: vec![7], ..Properties::default() }.boxed();
    }
    world.send(conn, &Packet::Subscribe(wish));
    world.received(conn);
    conn
}

/// Reads and answers what a client was sent; whether there was something.
fn read(world: &mut World, conn: ConnId, got: &mut Vec<Publish>) -> bool {
    let messages = world.messages(conn);
    for message in messages.iter().filter(|message| message.qos == QoS::AtLeastOnce) {
        world.send(conn, &Packet::Ack(Ack::new(AckKind::PubAck, message.id)));
    }
    got.extend_from_slice(&messages);
    !messages.is_empty()
}

#[test]
fn each_client_gets_all_in_order_and_in_its_own_form() {
    for (seed, clients) in [(1, 1), (2, 5), (3, 40)] {
        let (mut world, mut random) = (World::new(Bug::None), Random(seed));
        let conns: Vec<ConnId> = (0..clients).map(|number| subscriber(&mut world, number)).collect();
        let (publisher, mut sent, mut got) =
            (world.connect(connect("p")), Vec::new(), vec![Vec::new(); clients]);
        for _ in 0..25 {
            let topic = random.pick(&["t/a", "t/b"]);
            for _ in 0..random.pick(&[1, 3, 100]) {
                let qos = if random.one_in(60) { QoS::AtLeastOnce } else { QoS::AtMostOnce };
                let filler = "x".repeat(if random.one_in(50) { random.pick(&[SMALL, 150_000]) } else { 0 });
                sent.push(publish(topic, &format!("{}{filler}", sent.len()), qos));
                world.send(publisher, &Packet::Publish(sent[sent.len() - 1].clone()));
            }
            world.turn();
            for (conn, got) in conns.iter().zip(&mut got).filter(|_| !random.one_in(3)) {
                read(&mut world, *conn, got);
            }
        }
        for (number, (conn, got)) in conns.iter().zip(&mut got).enumerate() {
            assert!((0..sent.len()).any(|_| !read(&mut world, *conn, got)));
            let wanted = sent.iter().filter(|message| number % 5 != 3 || message.payload.len() < SMALL);
            assert_eq!(got.len(), wanted.clone().count(), "client {number} of {clients}");
            let alias = got[0].topic.clone();
            for (got, sent) in got.iter().zip(wanted) {
                let said = got.properties.as_deref().cloned().unwrap_or_default();
                let topic = if said.topic_alias == Some(1) { &alias } else { &got.topic };
                assert!(
                    (topic, &got.payload, got.qos) == (&sent.topic, &sent.payload, sent.qos) && !got.retain
                );
                assert_eq!(said.subscription_ids == [7], number % 5 == 4);
                assert_eq!(said.topic_alias.is_some(), number % 5 == 2 && sent.topic == alias);
            }
        }
        let unanswered = clients * sent.iter().filter(|message| message.qos == QoS::AtMostOnce).count();
        assert!(
            (1..unanswered).contains(&world.passed),
            "both ways were taken: {} of {unanswered}",
            world.passed
        );
        assert_eq!(world.broker.engine.message_bytes(), 0);
    }
}

#[test]
fn a_client_that_takes_nothing_is_sent_a_bounded_part_and_the_rest_later() {
    let mut world = World::new(Bug::None);
    let (conn, publisher) = (subscriber(&mut world, 0), world.connect(connect("p")));
    world.unread = Some(conn);
    for number in 0..400 {
        world.send(publisher, &Packet::Publish(publish("t/a", &format!("{number:10000}"), QoS::AtMostOnce)));
    }
    world.turn();
    assert!((50..110).contains(&world.passed), "a MiB: {}", world.passed);
    world.unread = None;
    let mut got = Vec::new();
    assert!((0..400).any(|_| !read(&mut world, conn, &mut got)));
    assert!(
        got.iter().map(|got| str::from_utf8(&got.payload).unwrap().trim().parse::<u32>().unwrap()).eq(0..400)
    );
}
