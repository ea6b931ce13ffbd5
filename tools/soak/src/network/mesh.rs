//! `mesh`: six brokers and two leaves, whose clients move from one broker to another.
//!
//! ```text
//!   g (leaf)
//!  /     \
//! a ----- b ----- c
//! |       |       |
//! f ----- e ----- d ----- h (leaf)
//! ```

use postroad_proxy::Line;

use super::Topology;
use super::brokers::{Layout, Link, Site, UNLIMITED_REDELIVERY};
use super::faults::Fault;
use super::ledger::Order;
use super::traffic::{Placement, Stream};

const NAMES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
const LEAVES: [usize; 2] = [6, 7];

/// The first broker of each pair connects to the second.
const LINKS: [(usize, usize); 10] =
    [(1, 0), (2, 1), (3, 2), (4, 3), (4, 1), (5, 4), (5, 0), (6, 0), (6, 1), (7, 3)];

const RULES: &str = r#"
[[policy]]
queue = "serial.>"
exclusive = true

[[virtual_topic]]
topic = "VirtualTopic.>"
prefix = "Consumer.*."
"#;

pub(crate) fn topology() -> Topology {
    let streams = streams();
    let mut definitions = format!("{UNLIMITED_REDELIVERY}{RULES}");
    for queue in streams.iter().flat_map(|stream| &stream.queues) {
        definitions += &format!("\n[[queue]]\nname = \"{queue}\"\n");
    }
    let site =
        |(index, name)| Site { name, is_leaf: LEAVES.contains(&index), definitions: definitions.clone() };
    let layout = Layout::Linked {
        sites: NAMES.into_iter().enumerate().map(site).collect(),
        links: LINKS.map(|(from, to)| Link { from, to, is_mutual: false }).into(),
        // Links fill soon, so that many messages take other routes.
        link_settings: "prefetch = 20",
    };
    // Two interrupted links can partition the network.
    let faults = [
        vec![Fault::new("kills", |run| run.kill(1, 1_000)); 3],
        vec![Fault::new("kills of two", |run| run.kill(2, 1_000))],
        vec![Fault::new("cuts", |run| run.interrupt_links(2, Line::Cut, 1_500)); 3],
        vec![Fault::new("silences", |run| run.interrupt_links(2, Line::Silent, 2_500)); 3],
    ];
    Topology { layout, streams, faults: faults.concat(), check: |_| Ok(()) }
}

fn streams() -> Vec<Stream> {
    let stream = |queue: &str| Stream {
        address: queue.to_owned(),
        queues: vec![queue.to_owned()],
        producers: vec![Placement::Roaming; 2],
        consumers: vec![Placement::Roaming; 2],
        groups: 0,
        order: Order::None,
    };
    // Order holds for each entry broker, also through outages (NET-1303, NET-1307).
    let ordered = |queue| Stream {
        producers: vec![Placement::At(LEAVES[0]), Placement::At(2)],
        order: Order::Strict,
        ..stream(queue)
    };
    vec![
        stream("orders-0"),
        stream("orders-1"),
        Stream {
            address: "topic://VirtualTopic.prices".to_owned(),
            ..stream("Consumer.audit.VirtualTopic.prices")
        },
        Stream { groups: 4, ..ordered("grouped") },
        ordered("serial.jobs"),
    ]
}
