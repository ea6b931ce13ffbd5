//! A message that came in over MQTT goes out unchanged, also from the disk.

use crate::Random;
use crate::bugs::Bug;
use crate::world::{World, connect_with, publish, subscribe};
use bytes::Bytes;
use postroad_mqtt::{Packet, Properties, Publish, QoS};

const TEXTS: [&str; 7] =
    ["", "a", "text/plain", "größe", "message-id", "ID:AMQP_ULONG:7", "ID:AMQP_BINARY:FF"];
const TOPICS: [&str; 6] = ["a", "/a//b/", "ä b", "queue://Q", "a@b?priority=1", "%41"];

fn maybe<T: Copy>(random: &mut Random, all: &[T]) -> Option<T> {
    random.one_in(2).then(|| random.pick(all))
}

fn any_message(random: &mut Random, id: u16) -> Publish {
    let bytes = [b"\xff\x00", random.pick(&TEXTS).as_bytes()];
    let properties = Properties {
        payload_is_text: maybe(random, &[false, true]),
        message_expiry: maybe(random, &[1, 3_600, 4_000_000]),
        content_type: maybe(random, &TEXTS).map(str::to_owned),
        response_topic: maybe(random, &[TOPICS[1], TOPICS[3], "$queue/A@b"]).map(str::to_owned),
        correlation_data: maybe(random, &bytes).map(Bytes::from_static),
        user: (0..random.below(4))
            .map(|_| (random.pick(&TEXTS).into(), random.pick(&TEXTS).into()))
            .collect(),
        ..Properties::default()
    };
    let plain = publish(random.pick(&TOPICS), "", random.pick(&[QoS::AtLeastOnce, QoS::ExactlyOnce]));
    Publish { id, payload: Bytes::from_static(random.pick(&bytes)), properties: properties.boxed(), ..plain }
}

/// The first message that came out as another one.
fn changed(seed: u64, bug: Bug) -> Option<(Publish, Publish)> {
    let (mut random, mut world) = (Random(seed), World::new(bug));
    let client = connect_with("press", Properties { session_expiry: Some(60), ..Properties::default() });
    let mut conn = world.connect(client.clone());
    world.send(conn, &subscribe("#", QoS::ExactlyOnce));
    let sent: Vec<Publish> = (1..=50).map(|id| any_message(&mut random, id)).collect();
    sent.iter().for_each(|message| world.send(conn, &Packet::Publish(message.clone())));
    world.turn();
    if random.one_in(2) {
        world.crash();
        conn = world.connect(client);
    }
    let got = world.messages(conn);
    assert_eq!(got.len(), sent.len(), "seed {seed}");
    sent.into_iter().zip(got).find(|(sent, got)| Publish { id: sent.id, dup: false, ..got.clone() } != *sent)
}

#[test]
fn each_message_comes_out_as_it_came_in() {
    assert_eq!((0..40).find_map(|seed| changed(seed, Bug::None)), None);
}

#[test]
fn a_lost_field_is_found() {
    assert!(changed(0, Bug::NoNotes).is_some());
}
