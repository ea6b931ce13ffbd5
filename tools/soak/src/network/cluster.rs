//! `cluster`: three members are killed, frozen, isolated and restarted in turn, and lose their disks.

use super::brokers::{Layout, MEMBERS, UNLIMITED_REDELIVERY};
use super::faults::Fault;
use super::ledger::Order;
use super::traffic::{Placement, Stream};
use super::{Run, Topology};
use crate::books::Violation;
use crate::control::Phase;

/// Producers resend after a failover, so each destination detects duplicates. The queues get that from a policy.
const DEFINITIONS: &str = r#"
[[policy]]
queue = "work.>"
publisher_dedupe = "message-id"

[[queue]]
name = "work.jobs"

[[queue]]
name = "work.grouped"

[[queue]]
name = "copies"

[[channel]]
name = "news"
publisher_dedupe = "message-id"
retention = "interest"

[[join]]
source = "news"
destination = "copies"

[[channel]]
name = "rates"
publisher_dedupe = "message-id"
retention = "interest"
named_object = [{ name = "desk", max_delivery_attempts = -1 }]

[[channel]]
name = "orders"
publisher_dedupe = "message-id"
retention = "interest"
named_object = [{ name = "team", type = "shared", max_delivery_attempts = -1 }]

[[virtual_topic]]
topic = "VirtualTopic.>"
prefix = "Consumer.*."

[[channel]]
name = "VirtualTopic.prices"
publisher_dedupe = "message-id"
retention = "interest"

[[queue]]
name = "Consumer.audit.VirtualTopic.prices"
"#;

const FAULTS: [Fault; 10] = [
    Fault::new("leader kills", |run| run.kill_leader()),
    Fault::new("leader kills", |run| run.kill_leader_while_one_lags()),
    Fault::new("kills", |run| {
        let count = 1 + run.random.index(MEMBERS);
        run.kill(count, 1_500)
    }),
    Fault::new("freezes", |run| run.freeze_member(0)),
    Fault::new("freezes", |run| run.freeze_member(1)),
    Fault::new("partitions", |run| run.isolate_members(&[0])),
    Fault::new("partitions", |run| run.isolate_members(&[1, 2])),
    Fault::new("lost disks", |run| run.lose_disk()),
    Fault::new("rolling restarts", |run| run.rolling_restart()),
    Fault::new("leadership transfers", |run| run.transfer_leadership()),
];

pub(crate) fn topology() -> Topology {
    let stream = |address: &str, queue: &str| Stream {
        address: address.to_owned(),
        queues: vec![queue.to_owned()],
        producers: vec![Placement::Anywhere],
        consumers: vec![Placement::Anywhere],
        groups: 0,
        order: Order::UnlessFlagged,
    };
    let streams = vec![
        stream("work.jobs", "work.jobs"),
        Stream { groups: 8, ..stream("work.grouped", "work.grouped") },
        stream("news", "copies"),
        stream("rates", "rates::desk"),
        stream("orders", "orders::team"),
        stream("VirtualTopic.prices", "Consumer.audit.VirtualTopic.prices"),
    ];
    let layout = Layout::Cluster { definitions: format!("{UNLIMITED_REDELIVERY}{DEFINITIONS}") };
    Topology { layout, streams, faults: FAULTS.into(), check: await_recovery }
}

/// The next fault may begin only when the cluster has recovered from the last one.
fn await_recovery(run: &mut Run<'_>) -> Result<(), Violation> {
    if run.traffic.control.phase() == Phase::Load {
        run.await_confirm()?;
    }
    run.brokers.await_membership().map(drop)
}
