//! Work that one client causes does not stand before the work of another one. These tests count turns, not time.

use super::broker::Broker;
use super::script::{attempted, check, continue_with, drafts, run_lines};
use crate::command::{Command, ConnId, ConsumerSource, ConsumerSpec, LinkNo, ProducerTarget};
use postroad_model::address::Address;
use postroad_model::refusal::Code;
use postroad_model::settings::BrokerSettings;
use std::collections::BTreeMap;

/// Tasks of one turn, as the server has it.
const TASKS: usize = 64;
const CROWD: usize = 20;
const INNOCENT: &str = "queue other\npublish other 1\nconsume innocent other credit=0";

/// A selector that reads the whole text three hundred times, and is false.
fn costly(number: usize) -> String {
    format!("{} OR b = {number}", ["a LIKE '%_b%'"; 300].join(" OR "))
}

/// Gives credit to these consumers, and then to one of another queue. The turns until that one has its message.
fn turns_behind(broker: &mut Broker, crowd: impl Iterator<Item = String>) -> usize {
    for name in crowd.chain(["innocent".to_owned()]) {
        let consumer = broker.consumers[&name].consumer.unwrap();
        broker.engine.handle(broker.now, Command::Credit { consumer, limit: 10, drain: false });
    }
    let innocent = broker.consumers["innocent"].consumer.unwrap();
    let is_served = |_: &usize| {
        broker.engine.run(broker.now, TASKS);
        broker.engine.broker.clients.consumers[innocent].sent > 0
    };
    (1..10_000).find(is_served).unwrap()
}

#[test]
fn costly_selectors_on_many_queues_and_browsers_wait_for_a_plain_consumer() {
    for browse in ["", "browse"] {
        let (mut broker, text) = (check(INNOCENT), "a".repeat(3_500));
        for n in 0..CROWD {
            let consume = format!("consume C{n} q{n} credit=0 {browse} selector=\"{}\"", costly(n));
            continue_with(&mut broker, &format!("queue q{n}\n{consume}"));
        }
        (0..CROWD)
            .for_each(|n| continue_with(&mut broker, &format!("publish q{n} 1{{a={text}}} 2{{b={n}}}")));
        let turns = turns_behind(&mut broker, (0..CROWD).map(|n| format!("C{n}")));
        assert!(turns <= 5, "{turns} turns");
        broker.run();
        if browse.is_empty() {
            (0..CROWD).for_each(|n| continue_with(&mut broker, &format!("got C{n} = 2")));
        }
    }
}

#[test]
fn costly_tasks_that_finish_in_one_turn_wait_for_a_plain_consumer() {
    let (mut broker, text) = (check(INNOCENT), "a".repeat(3_500));
    for n in 0..CROWD {
        let consume = format!("consume C{n} c{n} credit=0 selector=\"{}\"", costly(n));
        run_lines(&mut broker, &format!("channel c{n}\n{consume}\npublish c{n} 1{{a={text},b={n}}}"));
    }
    let turns = turns_behind(&mut broker, (0..CROWD).map(|n| format!("C{n}")));
    assert!(turns <= 5, "{turns} turns");
    broker.run();
    (0..CROWD).for_each(|n| run_lines(&mut broker, &format!("got C{n} = 1")));
}

#[test]
fn costly_selectors_of_many_subscribers_wait_for_a_plain_consumer() {
    for (define, source, target) in [("queue q", "topic://t/#", "topic://t/x"), ("channel c", "c", "c")] {
        let (mut broker, text) = (check(&format!("{INNOCENT}\n{define}")), "a".repeat(3_500));
        for n in 0..CROWD {
            continue_with(
                &mut broker,
                &format!("consume C{n} {source} conn=C{n} selector=\"{}\"", costly(n)),
            );
        }
        continue_with(&mut broker, &format!("publish {target} 1{{b=7}}\ngot C7 = 1"));
        let target = ProducerTarget::Address(Address::parse(target, None).unwrap());
        let producer = broker.producer("pub", target).unwrap();
        let producer = broker.producers[&producer].key.unwrap();
        let message = Box::new(drafts(&format!("2{{a={text},b=7}}"))[0].incoming());
        broker.handle(Command::Publish { producer, tag: 1, message, settled: true, txn: None });
        broker.engine.run(broker.now, TASKS);
        let turns = turns_behind(&mut broker, std::iter::empty());
        assert!(turns <= 5, "{turns} turns");
        broker.run();
        continue_with(&mut broker, "got C7 = 2\ngot C8 =");
    }
}

#[test]
fn costly_selectors_that_wait_for_their_turn_keep_no_messages_in_memory() {
    for (kind, options) in [("queue", ""), ("queue", "browse"), ("channel", "")] {
        let settings = BrokerSettings { cache: 0, ..Broker::settings() };
        let (mut broker, text) = (Broker::with(settings), "a".repeat(3_500));
        for n in 0..CROWD {
            let consume = format!("consume C{n} s{n} credit=0 {options} selector=\"{}\"", costly(n));
            let publish = format!("publish s{n} 1{{a={text},b={n}}}");
            // A browser sees only earlier messages, and a channel's subscriber only later ones.
            let [first, second] = if kind == "queue" { [publish, consume] } else { [consume, publish] };
            run_lines(&mut broker, &format!("{kind} s{n}\n{first}\n{second}"));
        }
        let crowd: Vec<_> =
            (0..CROWD).map(|n| broker.consumers[&format!("C{n}")].consumer.unwrap()).collect();
        for &consumer in &crowd {
            broker.engine.handle(broker.now, Command::Credit { consumer, limit: 10, drain: false });
        }
        // The bytes in memory at the first turn after which so many consumers have their message.
        let mut resident = BTreeMap::new();
        for _ in 0..10 * CROWD {
            broker.engine.run(broker.now, TASKS);
            broker.collect();
            let served = crowd.iter().filter(|it| broker.engine.broker.clients.consumers[**it].sent > 0);
            resident.entry(served.count()).or_insert(broker.engine.state().bodies.resident());
            broker.answer_loads();
        }
        assert!(resident.contains_key(&CROWD), "{kind} {options}: {resident:?}");
        assert!(
            resident.range(CROWD / 2..).all(|(_, bytes)| *bytes < 10_000),
            "{kind} {options}: {resident:?}"
        );
    }
}

#[test]
fn a_costly_task_that_reads_a_backlog_lets_other_costly_tasks_run() {
    let settings = BrokerSettings { cache: 0, ..Broker::settings() };
    let (mut broker, text) = (Broker::with(settings), "a".repeat(3_500));
    for (name, number, skipped) in [("long", 1, 100), ("short", 2, 3)] {
        let consume = format!("consume {name} {name} credit=0 selector=\"{}\"", costly(number));
        continue_with(&mut broker, &format!("queue {name}\n{consume}"));
        (0..skipped).for_each(|n| run_lines(&mut broker, &format!("publish {name} {n}{{a={text}}}")));
        continue_with(&mut broker, &format!("publish {name} last{{b={number}}}"));
    }
    let [long, short] = ["long", "short"].map(|name| broker.consumers[name].consumer.unwrap());
    for consumer in [long, short] {
        broker.engine.handle(broker.now, Command::Credit { consumer, limit: 10, drain: false });
    }
    let is_served = |_| {
        broker.engine.run(broker.now, TASKS);
        broker.collect();
        broker.answer_loads();
        broker.engine.broker.clients.consumers[short].sent > 0
    };
    assert!((0..40).any(is_served));
    assert_eq!(broker.engine.broker.clients.consumers[long].sent, 0);
    broker.run();
    continue_with(&mut broker, "got long = last\ngot short = last");
}

/// A task with little time may publish, too: queued commands do, and expired messages.
#[test]
fn an_event_is_offered_before_it_is_evicted_however_little_time_is_left() {
    let consume = format!("consume C c selector=\"{}\"", costly(7));
    let mut broker = check(&format!("channel c capacity=1 honour_capacity=false\n{consume}"));
    let producer =
        broker.producer("pub", ProducerTarget::Address(Address::parse("c", None).unwrap())).unwrap();
    let producer = broker.producers[&producer].key.unwrap();
    broker.engine.state().turn.set_quick(true);
    let words = [format!("1{{a={},b=7}}", "a".repeat(100)), "2{b=7}".to_owned()];
    for (tag, draft) in (0..).zip(words.iter().flat_map(|word| drafts(word))) {
        broker.handle(Command::Publish {
            producer,
            tag,
            message: Box::new(draft.incoming()),
            settled: true,
            txn: None,
        });
    }
    broker.run();
    continue_with(&mut broker, "got C = 1 2");
}

#[test]
fn tiny_messages_on_their_way_count_as_more_than_their_bytes() {
    let mut broker = check("queue q\npublish q 1..5000{mem}\nconsume A q presettled credit=0");
    let consumer = broker.consumers["A"].consumer.unwrap();
    broker.engine.handle(broker.now, Command::Credit { consumer, limit: 10_000, drain: false });
    while broker.engine.run(broker.now, TASKS) {}
    assert!((3_000..4_200).contains(&broker.engine.broker.clients.consumers[consumer].sent));
}

#[test]
fn filters_of_ever_new_shapes_are_refused() {
    let mut broker = Broker::new();
    let filter =
        |bits: usize| (0..128).map(|at| ["a", "+"][bits >> (at % 16) & 1]).collect::<Vec<_>>().join("/");
    let refused = (1..1_000).find_map(|n| {
        Some((n, attempted(&mut broker, &format!("consume C{n} topic://{}", filter(n))).err()?.code))
    });
    assert_eq!(refused, Some((513, Code::LimitReached)));
    // A known shape and a shallow filter are still taken, and a new shape when another one has gone.
    continue_with(&mut broker, &format!("consume A topic://{}", filter(1).replace('a', "b")));
    continue_with(&mut broker, "consume B topic://x/+/y/#\ndetach C2\ndetach C3");
    continue_with(&mut broker, &format!("consume C topic://{}", filter(513)));
}

#[test]
fn only_a_subscription_that_searches_many_retained_publications_is_costly() {
    let mut broker = Broker::new();
    (0..300).for_each(|n| continue_with(&mut broker, &format!("publish topic://r/{n} {n}{{retain}}")));
    let is_costly = |address: &str| {
        let spec =
            Box::new(ConsumerSpec::new(ConsumerSource::Address(Address::parse(address, None).unwrap())));
        broker.engine.is_costly(&Command::OpenConsumer { conn: ConnId(1), link: LinkNo(1), spec })
    };
    assert_eq!(
        ["topic://r/#", "topic://r/7", "topic://s/#", "q"].map(is_costly),
        [true, false, false, false]
    );
}

#[test]
fn a_search_that_compares_too_many_levels_is_refused() {
    let (mut broker, deep) = (Broker::new(), "a/".repeat(120));
    (0..150).for_each(|n| continue_with(&mut broker, &format!("publish topic://{deep}{n} {n}{{retain}}")));
    continue_with(&mut broker, &format!("consume A topic://#/{}b => LIMIT_REACHED", "a/".repeat(60)));
    continue_with(&mut broker, "consume B topic://#/a/7\ngot B = 7");
}

#[test]
fn only_a_publication_whose_topic_fits_many_shapes_is_costly() {
    let mut broker = Broker::new();
    for bits in 0..100_usize {
        let filter = (0..64).map(|at| ["a", "+"][bits >> (at % 8) & 1]).collect::<Vec<_>>().join("/");
        continue_with(&mut broker, &format!("consume C{bits} topic://{filter}"));
    }
    let deep = format!("topic://{}", ["a"; 64].join("/"));
    for (address, is_costly) in [(&*deep, true), ("topic://a/b", false)] {
        let named = ProducerTarget::Address(Address::parse(address, None).unwrap());
        for target in [named, ProducerTarget::PerMessage] {
            let producer = broker.producer("pub", target).unwrap();
            let producer = broker.producers[&producer].key.unwrap();
            let message = Box::new(drafts(&format!("1{{to={address}}}"))[0].incoming());
            let command = Command::Publish { producer, tag: 1, message, settled: true, txn: None };
            assert_eq!(broker.engine.is_costly(&command), is_costly, "{address}");
        }
    }
}
