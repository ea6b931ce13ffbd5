//! `links`: three brokers in a row, with streams from each end to the other one. All of them must keep their order.
//!
//! `a` connects to `b`; `b` and `c` connect to each other.

use postroad_proxy::Line;

use super::brokers::{Layout, Link, Site, UNLIMITED_REDELIVERY};
use super::faults::Fault;
use super::ledger::Order;
use super::traffic::{Placement, Stream};
use super::{Run, Topology};
use crate::books::Violation;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Each direction, with the indexes of its first and last broker.
const DIRECTIONS: [(&str, usize, usize); 2] = [("east", 0, 2), ("west", 2, 0)];

const RULES: &str = r#"
[[policy]]
queue = "serial.>"
exclusive = true

[[virtual_topic]]
topic = "VirtualTopic.>"
prefix = "Consumer.*."
"#;

const VIRTUAL_QUEUES: [&str; 2] =
    ["Consumer.audit.VirtualTopic.prices", "Consumer.billing.VirtualTopic.prices"];

pub(crate) fn topology() -> Topology {
    let sites = (0..NAMES.len()).map(|site| Site {
        name: NAMES[site],
        is_leaf: false,
        definitions: definitions(site),
    });
    let links = vec![Link { from: 0, to: 1, is_mutual: false }, Link { from: 1, to: 2, is_mutual: true }];
    let faults = [
        vec![Fault::new("kills", |run| run.kill(1, 300)); 5],
        vec![Fault::new("kills of two", |run| run.kill(2, 300))],
        vec![Fault::new("cuts", |run| run.interrupt_links(1, Line::Cut, 300)); 2],
        vec![Fault::new("silences", |run| run.interrupt_links(1, Line::Silent, 2_500)); 2],
    ];
    Topology {
        layout: Layout::Linked { sites: sites.collect(), links, link_settings: "" },
        streams: streams(),
        faults: faults.concat(),
        check: check_no_retransmission,
    }
}

fn streams() -> Vec<Stream> {
    let stream = |queue: &str, first, last| Stream {
        address: queue.to_owned(),
        queues: vec![queue.to_owned()],
        producers: vec![Placement::At(first); 2],
        consumers: vec![Placement::At(last)],
        groups: 0,
        order: Order::Strict,
    };
    let mut streams = Vec::new();
    for (direction, first, last) in DIRECTIONS {
        // Addressed to the last broker, brought by two joins, and forwarded on demand.
        let [mail, news, jobs] =
            ["mail", "news", "jobs"].map(|kind| stream(&format!("{kind}-{direction}"), first, last));
        streams.extend([Stream { address: format!("{}@{}", mail.address, NAMES[last]), ..mail }, news, jobs]);
    }
    // Two consumers keep the order only if the groups, or the policy, work.
    streams.push(Stream { groups: 8, consumers: vec![Placement::At(2); 2], ..stream("grouped", 0, 2) });
    streams.push(Stream { consumers: vec![Placement::At(0); 2], ..stream("serial.west", 2, 0) });
    streams.push(Stream {
        queues: VIRTUAL_QUEUES.map(String::from).into(),
        ..stream("topic://VirtualTopic.prices", 0, 2)
    });
    streams
}

fn definitions(site: usize) -> String {
    let queue = |name: &str| format!("\n[[queue]]\nname = \"{name}\"\n");
    let mut text = format!("{UNLIMITED_REDELIVERY}{RULES}");
    for (direction, first, last) in DIRECTIONS {
        let join = |next: usize| {
            format!(
                "\n[[channel]]\nname = \"news-{direction}\"\nretention = \"interest\"\n\n[[join]]\n\
                 source = \"news-{direction}\"\ndestination = \"news-{direction}@{}\"\n",
                NAMES[next]
            )
        };
        if site == first {
            // Messages for the other end wait here even while no route to it is known.
            let far = NAMES[last];
            text += &format!("\n[[broker_alias]]\nname = \"{far}\"\nbroker = \"{far}\"\nxmitq = \"b\"\n");
            text += &(join(1) + &queue(&format!("jobs-{direction}")));
            text += &["grouped", "serial.west", VIRTUAL_QUEUES[0], VIRTUAL_QUEUES[1]].map(queue).concat();
        } else if site == last {
            text += &["mail", "news", "jobs"].map(|kind| queue(&format!("{kind}-{direction}"))).concat();
        } else {
            text += &join(last);
        }
    }
    text
}

/// No broker may get a message from its peer twice, even if it detects that.
fn check_no_retransmission(run: &mut Run<'_>) -> Result<(), Violation> {
    match run.brokers.links()?.iter().find(|link| link["duplicates_total"] != 0) {
        Some(link) => Err(Violation::new(format!("a link has carried duplicates: {link}"))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stream_has_a_place_at_each_broker() {
        let [a, b, c] = [0, 1, 2].map(definitions);
        assert!(a.contains("destination = \"news-east@b\"") && a.contains("name = \"mail-west\""), "{a}");
        assert!(b.contains("news-east@c") && b.contains("news-west@a"), "{b}");
        assert!(c.contains("news-west@b") && c.contains("name = \"mail-east\""), "{c}");
    }
}
