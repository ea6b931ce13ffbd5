//! The way of a message through a network of a thousand brokers with five thousand links.

use postroad_model::definition::LinkSettings;
use postroad_model::id::BrokerId;
use postroad_network::{Changes, Key, LinkState, Network, Reach, Say, Value};
use std::sync::Arc;

const BROKERS: u64 = 1_000;
/// Links of each broker to others; each of them has as many from others.
const EACH: u64 = 5;

fn id(number: u64) -> BrokerId {
    let mut bytes = [0; 16];
    bytes[8..].copy_from_slice(&(number + 1).to_be_bytes());
    BrokerId(bytes)
}

/// The brokers that a link connects with this one.
fn neighbours(number: u64) -> impl Iterator<Item = u64> {
    let steps = (0..EACH).map(|link| 1 + link * link * 37);
    steps.flat_map(move |step| [(number + step) % BROKERS, (number + BROKERS - step) % BROKERS])
}

fn links(number: u64) -> impl Iterator<Item = (Key, Value)> {
    let settings = LinkSettings { message_ttl: -1, consumer_ttl: -1, ..LinkSettings::default() };
    neighbours(number).map(move |to| {
        let link = LinkState::new(id(to), &settings);
        (Key::Link(format!("to-{to}").into()), Value::Link(Arc::new(link)))
    })
}

/// What the first broker knows.
fn network() -> Network {
    let mut network = Network::new(id(0), "broker-0", 1);
    links(0).for_each(|(key, value)| network.set(key, Some(value), 0));
    network.attach(id(1));
    for number in 1..BROKERS {
        let entries: Vec<_> =
            (1..).zip(links(number)).map(|(at, (key, value))| (at, key, Some(value))).collect();
        let upto = entries.len() as u64;
        let name = format!("broker-{number}");
        let changes =
            Changes { broker: id(number), name, incarnation: 1, after: 0, upto, newest: upto, entries };
        let heard = network.hear(id(1), Say::Changes { reach: Reach::Wide, changes }, 0);
        assert!(heard.is_ok(), "{heard:?}");
    }
    network
}

/// One unit is one message: which of three links is the best one to a consumer, for where the message has been.
pub(crate) fn choose(count: u32) {
    let mut network = network();
    let names: Vec<String> = neighbours(0).take(3).map(|to| format!("to-{to}")).collect();
    let queue = Key::Queue("orders".into());
    for number in 0..u64::from(count) {
        let (to, passed) = (id(500 + number % 3), [id(900 + number % 2)]);
        let ways = names.iter().map(|link| network.way(link, to, &passed, Some(&queue)));
        let best = ways.filter_map(Result::ok).map(|way| way.priority).max();
        assert!(best.is_some(), "every broker can be reached");
    }
}
