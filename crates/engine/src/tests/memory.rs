//! Memory as back-pressure: producers wait for credit while too much is held, consumers go on.

use super::Draft;
use super::broker::{Broker, Fate};
use super::script::continue_with;
use crate::admin::Request;
use crate::{ConsumerSource, ConsumerSpec, ProducerTarget, Settlement};
use postroad_model::address::Address;
use postroad_model::refusal::Code;
use postroad_model::settings::{BrokerSettings, QueueSettings};

/// Messages sent before the test looks: more than half of a producer's window, so that credit was due.
const SENT: usize = 1_500;

#[test]
fn producers_get_no_credit_while_too_much_is_held() {
    let settings = BrokerSettings { name: "here".into(), memory: 50_000, ..BrokerSettings::default() };
    let mut broker = Broker::with(settings);
    let queue = Request::PutQueue { name: "q".into(), settings: QueueSettings::default(), force: true };
    broker.ask(queue).unwrap();
    // Else they would go there.
    broker.engine.set_disk_full(true);
    let target = || ProducerTarget::Address(Address::parse("q", None).unwrap());
    let producer = broker.producer("P", target()).unwrap();
    let before = broker.producers[&producer].credit;
    let mut tags = Vec::new();
    for n in 0..SENT {
        // What is on disk could leave memory.
        let draft = Draft { nondurable: true, ..Draft::new(&format!("{n:>100}")) };
        tags.push(broker.publish(&producer, draft.incoming()));
    }
    let taken = tags.iter().filter(|tag| matches!(broker.fate(&producer, **tag), Fate::Accepted)).count();
    let given = broker.producers[&producer].credit;
    assert!(given < before && given <= taken as u64, "its credit is taken back: {given} for {taken}");
    let refused = tags.iter().filter(|tag| {
        matches!(broker.fate(&producer, **tag), Fate::Refused(refusal) if refusal.code == Code::LimitReached)
    });
    assert_eq!(refused.count() + taken, SENT, "what comes in spite of that is refused");
    assert!(broker.engine.message_bytes() < 50_000 + 50_000 / 4 + 1_000);
    let late = broker.producer("late", target()).unwrap();
    assert_eq!(broker.producers[&late].credit, 0);

    let spec = ConsumerSpec::new(ConsumerSource::Address(Address::parse("q", None).unwrap()));
    broker.consume("C", "C", spec, 1_500).unwrap();
    broker.settle("C", 0, taken as u64, Settlement::Accepted);
    broker.run();
    assert!(broker.producers[&producer].credit > given, "room was made, and it waits on");
    assert!(broker.producers[&late].credit > 0);
}

#[test]
fn what_one_client_leaves_in_memory_goes_to_the_disk_before_others_have_to_wait() {
    let settings = BrokerSettings { name: "here".into(), memory: 50_000, ..BrokerSettings::default() };
    let mut broker = Broker::with(settings);
    continue_with(
        &mut broker,
        "queue left\nqueue busy\nchannel c\nconsume S c credit=2000\npublish left first{mem}",
    );
    let texts: Vec<String> = (0..SENT).map(|n| format!("{n:>100}")).collect();
    for to in ["left", "c"] {
        let producer =
            broker.producer("P", ProducerTarget::Address(Address::parse(to, None).unwrap())).unwrap();
        for text in &texts {
            let tag = broker.publish(&producer, Draft { nondurable: true, ..Draft::new(text) }.incoming());
            assert_eq!(broker.fate(&producer, tag), Fate::Accepted);
        }
        assert!(broker.producers[&producer].credit > SENT as u64, "it was given credit all the time");
    }
    assert!(broker.engine.broker.storage.state.bodies.resident() < 50_000);
    let target = ProducerTarget::Address(Address::parse("busy", None).unwrap());
    let other = broker.producer("other", target).unwrap();
    assert!(broker.producers[&other].credit > 0);
    // They are read back in order, and a crash forgets them as before.
    continue_with(&mut broker, "consume A left credit=2000");
    let got: Vec<&str> = broker.consumers["A"].got.iter().map(|got| got.text.as_str()).collect();
    let sent: Vec<&str> = std::iter::once("first").chain(texts.iter().map(String::as_str)).collect();
    assert_eq!(got, sent);
    assert_eq!(broker.consumers["S"].got.len(), SENT);
    continue_with(&mut broker, "crash\nstored left =\npublish left 1\nstored left = 1");
}

#[test]
fn the_connection_that_holds_too_many_deliveries_loses_links() {
    let mut broker = Broker::with(BrokerSettings { memory: 16 << 20, ..Broker::settings() });
    continue_with(&mut broker, "channel c\nconsume modest c credit=10");
    let conn_of = |number| if number < 70 { "greedy".to_owned() } else { format!("other{}", number / 50) };
    (0..520).for_each(|n| continue_with(&mut broker, &format!("consume C{n} c conn={}", conn_of(n))));
    continue_with(
        &mut broker,
        "publish c 1..1000{mem}\nwait 1000\nended C0 = LIMIT_REACHED\ncredit modest 11",
    );
}

#[test]
fn auto_created_queues_and_those_of_subscriptions_count_as_in_use() {
    let auto_create_queues = vec!["*".into()];
    let mut broker = Broker::with(BrokerSettings { auto_create_queues, ..Broker::settings() });
    let mut growth = |script: &str| {
        let before = broker.engine.state().remembered();
        continue_with(&mut broker, script);
        broker.engine.state().remembered() - before
    };
    assert_eq!(growth("publish queue://q 1"), 4 << 10);
    growth("consume A topic://a/# durable=a");
    assert!((4 << 10..6 << 10).contains(&growth("consume B topic://b/# durable=b")));
}

#[test]
fn long_addresses_of_producers_count_as_memory_of_clients() {
    let mut broker = Broker::with(BrokerSettings { client_memory: 4 << 20, ..Broker::settings() });
    let is_attached = |number: &usize| {
        let address = Address::parse(&format!("topic://{number:<010000}"), None).unwrap();
        broker.producer("P", ProducerTarget::Address(address)).is_ok()
    };
    assert!((0..100).take_while(is_attached).count() < 40);
}
