//! Publications that go ahead of the line of `$topics`.

use super::broker::Broker;
use super::histories::config;
use super::script::{check, continue_with, drafts};
use crate::command::{Command, ProducerTarget};
use postroad_model::address::Address;
use proptest::prelude::*;

/// Tasks of one turn, as the server has it.
const TASKS: usize = 64;

/// Hands publications to the engine, and gives its tasks no turn.
pub(super) fn publish_without_turn(broker: &mut Broker, address: &str, words: &str) {
    let producer = broker.producer("pub", ProducerTarget::Address(Address::parse(address, None).unwrap()));
    let producer = broker.producers[&producer.unwrap()].key.unwrap();
    for (tag, draft) in (0..).zip(words.split_whitespace().flat_map(drafts)) {
        let message = Box::new(draft.incoming());
        broker.handle(Command::Publish { producer, tag, message, settled: true, txn: None });
    }
}

/// A hundred subscribers of `t/#`, three of `i/#` of which one has a selector, and one of both.
fn crowd_and_innocents() -> Broker {
    let mut broker = check(
        "consume I topic://i/# durable=I conn=I
         consume S topic://i/# durable=S conn=S selector=\"b = 1\"
         consume B topic://+/x durable=B conn=B
         publish topic://i/x 1{b=1}
         publish topic://t/x 2
         got I = 1\ngot S = 1\ngot B = 1 2",
    );
    (0..100).for_each(|n| continue_with(&mut broker, &format!("consume C{n} topic://t/# conn=C{n}")));
    broker
}

#[test]
fn a_burst_for_many_subscribers_holds_up_only_those_who_want_it() {
    let mut broker = crowd_and_innocents();
    publish_without_turn(&mut broker, "topic://t/x", "3..900");
    publish_without_turn(&mut broker, "topic://i/x", "901{b=1}");
    let sent = |broker: &Broker, name: &str| {
        broker.engine.broker.clients.consumers[broker.consumers[name].consumer.unwrap()].sent
    };
    let is_served = |_: &usize| {
        broker.engine.run(broker.now, TASKS);
        sent(&broker, "I") == 2 && sent(&broker, "S") == 2
    };
    let turns = (1..10_000).find(is_served).unwrap();
    assert!(turns <= 3, "{turns} turns");
    broker.run();
    continue_with(&mut broker, "got I = 901\ngot S = 901\ngot B = 3..901\ngot C7 = 3..900");
}

#[test]
fn a_small_burst_for_a_team_goes_ahead_of_a_large_one() {
    let mut broker = crowd_and_innocents();
    (0..30).for_each(|n| continue_with(&mut broker, &format!("consume T{n} topic://team/# conn=T{n}")));
    continue_with(&mut broker, "publish topic://team/y 1");
    publish_without_turn(&mut broker, "topic://t/x", "3..900");
    publish_without_turn(&mut broker, "topic://team/y", "901..1000");
    let last = broker.consumers["T29"].consumer.unwrap();
    let is_served = |_: &usize| {
        broker.engine.run(broker.now, TASKS);
        broker.engine.broker.clients.consumers[last].sent == 101
    };
    let turns = (1..10_000).find(is_served).unwrap();
    assert!(turns <= 5, "{turns} turns");
}

#[test]
fn nothing_goes_ahead_of_publications_whose_subscriptions_were_not_looked_for() {
    let mut broker = crowd_and_innocents();
    // As in the middle of a very large commit.
    broker.engine.state().turn.note_sorted(usize::MAX >> 16);
    publish_without_turn(&mut broker, "topic://i/x", "3{b=1}");
    broker.engine.state().turn.begin_turn();
    publish_without_turn(&mut broker, "topic://i/x", "4{b=1}");
    broker.run();
    continue_with(&mut broker, "got I = 3 4\ngot S = 3 4\ngot B = 3 4");
}

/// Filters, and whether the subscription selects odd messages. Twenty more have the first.
const SUBSCRIPTIONS: [(&str, bool); 6] =
    [("t/#", false), ("t/#", true), ("+/x", false), ("+/x", true), ("i/#", false), ("#", false)];
const TOPICS: [&str; 4] = ["t/x", "t/y", "i/x", "i/y"];

#[derive(Clone, Copy, Debug)]
enum Event {
    Publish { topic: usize, count: usize },
    Turn { tasks: usize },
    Crash,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => (0..TOPICS.len(), prop_oneof![3 => 1..3_usize, 1 => 3..90_usize]).prop_map(|(topic, count)| Event::Publish { topic, count }),
        4 => (1..30_usize).prop_map(|tasks| Event::Turn { tasks }),
        1 => Just(Event::Crash),
    ]
}

proptest! {
    #![proptest_config(config(10))]

    #[test]
    fn each_subscription_gets_what_it_wants_once_and_in_order(events in prop::collection::vec(event(), 5..25)) {
        let subscriptions = || SUBSCRIPTIONS.into_iter().chain([SUBSCRIPTIONS[0]; 20]).enumerate();
        let consume = |n, filter, is_odd| {
            let selector = if is_odd { "selector=\"odd = 1\"" } else { "" };
            format!("consume C{n} topic://{filter} durable=S conn=C{n} credit=5000 {selector}")
        };
        let mut broker = Broker::new();
        for (n, (filter, is_odd)) in subscriptions() {
            continue_with(&mut broker, &format!("{}\ndetach C{n}", consume(n, filter, is_odd)));
        }
        let mut published = Vec::new();
        let mut has_producers = false;
        for event in events {
            match event {
                Event::Publish { topic, count } => {
                    // Attaching a producer gives all tasks their turn, so that is done for all topics at once.
                    for topic in TOPICS.iter().filter(|_| !has_producers) {
                        publish_without_turn(&mut broker, &format!("topic://{topic}"), "");
                    }
                    has_producers = true;
                    for number in (published.len()..).take(count) {
                        let word = format!("{number}{{odd={}}}", number % 2);
                        publish_without_turn(&mut broker, &format!("topic://{}", TOPICS[topic]), &word);
                        published.push(TOPICS[topic]);
                    }
                }
                Event::Turn { tasks } => {
                    broker.engine.run(broker.now, tasks);
                    broker.collect();
                }
                Event::Crash => {
                    broker.crash();
                    has_producers = false;
                }
            }
        }
        for (n, (filter, is_odd)) in subscriptions().take(SUBSCRIPTIONS.len() + 1) {
            let wanted = (0..published.len())
                .filter(|&at| postroad_topics::matches(filter, published[at]) && (!is_odd || at % 2 == 1));
            let wanted: Vec<String> = wanted.map(|at| at.to_string()).collect();
            continue_with(&mut broker, &format!("{}\ngot C{n} = {}", consume(n, filter, is_odd), wanted.join(" ")));
        }
    }
}
