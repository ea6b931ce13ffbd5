//! What operators see while brokers work.

use super::*;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(30);

#[test]
fn queues_are_listed_with_what_waits_and_other_brokers_are_asked_by_name() {
    let broker = Broker::start("[[queue]]\nname = \"jobs\"\n[[queue]]\nname = \"idle\"\n");
    broker.says(&["send", "jobs", "dig a hole", "--url", &broker.amqp]);
    // Everything is counted every other second.
    let deadline = Instant::now() + PATIENCE;
    while names(&broker.json(&["queue", "list", "--filter", "waits > 0"])) != ["jobs"] {
        assert!(Instant::now() < deadline, "the message is never counted");
        std::thread::yield_now();
    }
    let table = broker.says(&["queue", "list", "--sort=-waits", "--limit", "1"]);
    let rows: Vec<&str> = table.lines().collect();
    assert!(rows.len() == 2 && rows[0].starts_with("NAME") && rows[1].starts_with("jobs"), "{table}");
    assert!(names(&broker.json(&["queue", "list", "--at", "A"])).contains(&"idle"));
    assert!(broker.refuses(&["queue", "list", "--at", "munich"]).contains("[BROKER_UNREACHABLE]"));
    assert!(broker.refuses(&["client", "close", "7"]).contains("[CLIENT_NOT_FOUND]"));
    assert_eq!(broker.says(&["client", "list"]), "no client is connected\n");
}
