//! Packets that come in one read, and limits that a client sets.

use crate::bugs::Bug;
use crate::world::{World, connect, connect_with, publish, subscribe};
use postroad_engine::ConnId;
use postroad_mqtt::{Ack, AckKind, Disconnect, Packet, Properties, Publish, QoS};

fn subscriber(properties: Properties, filters: &[&str]) -> (World, ConnId) {
    let mut world = World::new(Bug::None);
    let conn = world.connect(connect_with("hall", Properties { session_expiry: Some(60), ..properties }));
    for filter in filters {
        world.send(conn, &subscribe(filter, QoS::AtLeastOnce));
        world.turn();
    }
    (world, conn)
}

#[test]
fn a_client_that_waits_for_nothing_loses_no_message() {
    let (mut world, hall) = subscriber(Properties::default(), &["a"]);
    let press = world.connect(connect("press"));
    (0..3_000).for_each(|_| world.send(press, &Packet::Publish(publish("a", "", QoS::AtMostOnce))));
    world.send(press, &Packet::Disconnect(Disconnect::default()));
    assert_eq!(world.messages(hall).len(), 3_000);
}

#[test]
fn the_last_acknowledgement_counts() {
    let (mut world, hall) = subscriber(Properties::default(), &["a"]);
    world.send(hall, &Packet::Publish(publish("a", "", QoS::AtLeastOnce)));
    let id = world.messages(hall)[0].id;
    world.send(hall, &Packet::Ack(Ack::new(AckKind::PubAck, id)));
    world.send(hall, &Packet::Disconnect(Disconnect::default()));
    world.turn();
    let again = world.connect(connect("hall"));
    assert!(world.is_present(again) && world.messages(again).is_empty());
}

#[test]
fn no_number_of_cuts_makes_a_dead_letter() {
    let (mut world, mut hall) = subscriber(Properties::default(), &["a"]);
    world.send(hall, &Packet::Publish(publish("a", "", QoS::AtLeastOnce)));
    for cuts in 0..30 {
        assert_eq!(world.messages(hall).len(), 1, "after {cuts} cuts");
        world.cut(hall);
        hall = world.connect(connect("hall"));
    }
}

#[test]
fn a_run_of_publications_reaches_many_sessions_once_through_a_crash_at_any_step() {
    const STEPS: usize = 14;
    for kept in 0..=STEPS {
        let mut world = World::new(Bug::None);
        let names: Vec<String> = (0..20).map(|number| format!("hall{number}")).collect();
        for name in &names {
            let hall = world.connect(connect(name));
            world.send(hall, &subscribe("a/+", QoS::AtLeastOnce));
        }
        let press = world.connect(connect("press"));
        assert!(!world.is_present(press));
        world.broker.syncs = false;
        let topics = ["a/1", "a/1", "a/1", "a/2", "a/1", "a/1", "a/2", "a/2"];
        for (id, topic) in (1..).zip(topics) {
            world.send(
                press,
                &Packet::Publish(Publish { id, ..publish(topic, &id.to_string(), QoS::AtLeastOnce) }),
            );
        }
        world.turn();
        world.sync(kept);
        let confirmed = world.received(press).len();
        world.broker.syncs = true;
        world.crash();
        for name in &names {
            let hall = world.connect(connect(name));
            let got: Vec<_> = world.messages(hall).into_iter().map(|message| message.payload).collect();
            assert!(
                got.len() >= confirmed && (1..).zip(&got).all(|(id, got)| *got == format!("{id}")),
                "{got:?}"
            );
        }
        assert!(kept < STEPS || confirmed == topics.len());
    }
}

#[test]
fn a_retained_message_ends_in_its_turn() {
    let (mut world, hall) = subscriber(Properties::default(), &[]);
    for payload in ["on", ""] {
        world
            .send(hall, &Packet::Publish(Publish { retain: true, ..publish("a", payload, QoS::AtMostOnce) }));
    }
    world.send(hall, &subscribe("a", QoS::AtMostOnce));
    assert_eq!(world.messages(hall), []);
}

#[test]
fn the_receive_maximum_holds_for_all_subscriptions_together() {
    let limit = Properties { receive_maximum: Some(1), ..Properties::default() };
    let (mut world, hall) = subscriber(limit, &["a", "$share/one/#", "$share/two/#"]);
    world.send(hall, &Packet::Publish(publish("a", "", QoS::AtLeastOnce)));
    for _ in 0..3 {
        let got = world.messages(hall);
        assert_eq!(got.len(), 1);
        world.send(hall, &Packet::Ack(Ack::new(AckKind::PubAck, got[0].id)));
    }
}

#[test]
fn a_refusal_leaves_out_the_reason_that_is_too_large_for_its_client() {
    for (limit, is_explained) in [(16, false), (1_000, true)] {
        let mut world = World::new(Bug::None);
        let properties = Properties { maximum_packet_size: Some(limit), ..Properties::default() };
        let conn = world.connect(connect_with(&"x".repeat(2_000), properties));
        let Some(Packet::ConnAck(answer)) = world.received(conn).pop() else { panic!("no CONNACK") };
        assert_eq!((answer.reason, answer.properties.is_some()), (0x85, is_explained));
    }
}

#[test]
fn aliases_stand_for_topics_in_both_directions() {
    let (mut world, hall) =
        subscriber(Properties { topic_alias_maximum: Some(1), ..Properties::default() }, &["#"]);
    let message = |(topic, topic_alias)| Publish {
        id: 0,
        properties: Properties { topic_alias, ..Properties::default() }.boxed(),
        ..publish(topic, "", QoS::AtMostOnce)
    };
    for sent in [("a", Some(7)), ("b", None), ("", Some(7))] {
        world.send(hall, &Packet::Publish(message(sent)));
    }
    assert_eq!(world.messages(hall), [("a", Some(1)), ("b", None), ("", Some(1))].map(message));
    world.send(hall, &Packet::Publish(message(("", Some(8)))));
    world.turn();
    assert!(world.is_closed(hall));
}

#[test]
fn a_client_beyond_the_receive_maximum_of_the_broker_is_told() {
    let (mut world, hall) = subscriber(Properties::default(), &[]);
    (1..=2_049).for_each(|id| {
        world.send(hall, &Packet::Publish(Publish { id, ..publish("a", "", QoS::ExactlyOnce) }));
    });
    let Some(Packet::Disconnect(Disconnect { reason, properties })) = world.received(hall).pop() else {
        panic!("no DISCONNECT")
    };
    assert_eq!(reason, 0x93);
    assert!(properties.unwrap().reason_string.unwrap().contains("Receive Maximum"));
}

#[test]
fn searches_among_retained_messages_are_not_refused() {
    let (mut world, hall) = subscriber(Properties::default(), &[]);
    for number in 0..2_000 {
        world.send(
            hall,
            &Packet::Publish(Publish {
                retain: true,
                ..publish(&format!("t/{number}"), "on", QoS::AtMostOnce)
            }),
        );
    }
    let answer = |world: &mut World| {
        world.send(hall, &subscribe("+", QoS::AtMostOnce));
        let Some(Packet::SubAck(answer)) = world.received(hall).pop() else { panic!("no SUBACK") };
        answer.reasons[0]
    };
    assert_eq!((0..600).position(|_| answer(&mut world) != 0), None);
}
