//! Empty stores that nobody uses rest. All other tests let each store rest as soon as it can; these show when the engine does so.

use super::broker::Broker;
use super::script::continue_with;
use crate::admin::{ConsoleRequest, CountRequest, Request, StoreKind};

const QUEUES: usize = 100;

fn awake(broker: &Broker) -> usize {
    broker.engine.state().stores.awake().count()
}

fn broker_with_queues() -> Broker {
    let mut broker = Broker::new();
    broker.rests = false;
    let script: Vec<String> =
        (0..QUEUES).map(|n| format!("queue q{n}\nconsume C{n} q{n} credit=5")).collect();
    continue_with(&mut broker, &script.join("\n"));
    // The checks behind a script look at all stores.
    broker.run();
    broker
}

/// Lets two rounds pass.
fn be_quiet(broker: &mut Broker) {
    (0..4).for_each(|_| broker.wait(10_000));
}

#[test]
fn a_crowd_of_new_queues_is_never_awake_at_once_also_after_a_restart() {
    let mut broker = broker_with_queues();
    assert!(awake(&broker) <= 64, "{}", awake(&broker));
    broker.crash();
    assert!(awake(&broker) <= 64, "{}", awake(&broker));
}

#[test]
fn statistics_and_checkpoints_wake_nothing() {
    let mut broker = broker_with_queues();
    be_quiet(&mut broker);
    let stores = CountRequest::Stores { kind: StoreKind::Queue, after: None, limit: QUEUES };
    for count in [stores, CountRequest::Clients { after: None, limit: QUEUES }] {
        broker.ask(Request::Console(ConsoleRequest::Count(count))).unwrap();
    }
    broker.ask(Request::Status).unwrap();
    broker.engine.snapshot(&mut |_| ());
    assert_eq!(awake(&broker), 0);
}

#[test]
fn a_message_wakes_a_queue_and_finds_its_consumer() {
    let mut broker = broker_with_queues();
    continue_with(&mut broker, "queue dead-end\npublish dead-end stays");
    be_quiet(&mut broker);
    assert_eq!(awake(&broker), 1, "a queue that holds a message does not rest");
    continue_with(&mut broker, "publish q7 hello");
    assert_eq!(broker.consumers["C7"].got[0].text, "hello");
}
