//! How much memory a broker's knowledge of its network takes. The only test of this program, so that nothing else does.

#![allow(clippy::unwrap_used)]

use postroad_model::definition::LinkSettings;
use postroad_model::id::BrokerId;
use postroad_network::{Changes, Control, Key, LinkState, Network, Reach, Say, Value, Wanted};
use std::sync::Arc;

const DESTINATIONS: u64 = 100_000;
/// Brokers that want each of them.
const EACH: u8 = 3;

/// Bytes of this process in memory.
fn resident() -> u64 {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
    pages.split(' ').nth(1).unwrap().parse::<u64>().unwrap() * 4_096
}

#[test]
fn a_hundred_thousand_destinations_take_less_than_150_mb() {
    let (own, id) = (BrokerId([0; 16]), |number: u8| BrokerId([number; 16]));
    let mut network = Network::new(own, "own", 1);
    network.attach(id(1));
    let link = |to| Some(Value::Link(Arc::new(LinkState::new(to, &LinkSettings::default()))));
    network.set(Key::Link("1".into()), link(id(1)), 0);
    let before = resident();
    for broker in 1..=EACH {
        for first in (0..DESTINATIONS).step_by(1_000) {
            let entry = |number: u64| {
                let queue = Key::Queue(format!("shop.{}.orders.{number:06}", number % 97).into());
                (number + 1, queue, Some(Value::Wanted(Wanted::new(2, []))))
            };
            let changes = Changes {
                broker: id(broker),
                name: format!("broker-{broker}"),
                incarnation: 1,
                after: first,
                upto: first + 1_000,
                newest: DESTINATIONS,
                entries: (first..first + 1_000).map(entry).collect(),
            };
            // As it comes over a link.
            let mut bytes = Vec::new();
            Control::Table(Say::Changes { reach: Reach::Wide, changes }).encode(&mut bytes);
            let Ok(Some(Control::Table(say))) = Control::decode(&bytes) else { panic!("it does not read") };
            network.hear(id(1), say, 0).unwrap();
        }
    }
    let taken = resident() - before;
    assert_eq!(network.all_demand().count() as u64, u64::from(EACH) * DESTINATIONS);
    assert!(taken < 150_000_000, "{taken} bytes");
}
