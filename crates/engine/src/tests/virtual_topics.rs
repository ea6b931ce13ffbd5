//! Virtual topics: each queue gets each publication once, wherever it enters the network.

use super::meaning::{linked, play};
use super::network::Network;
use super::owners::part;
use crate::admin::Request;
use postroad_model::definition::{Definition, DestinationPattern, LinkSettings};
use postroad_model::settings::{BrokerSettings, VirtualTopicRule};
use postroad_testkit::proves;

const LINE: &[(usize, usize)] = &[(0, 1), (1, 2)];

/// Plays a script in which `Q` is the queue of the virtual topic `T`.
fn run(net: &mut Network, lines: &str) {
    let word = |word: &str| match word.trim_end_matches(';') {
        "Q" => word.replace('Q', "Consumer.x.VirtualTopic.t"),
        "T" => word.replace('T', "topic://VirtualTopic.t"),
        _ => word.to_owned(),
    };
    for line in lines.lines() {
        play(net, &line.split(' ').map(word).collect::<Vec<_>>().join(" "));
    }
}

/// Restarts these brokers with other settings.
pub(super) fn configure(net: &mut Network, brokers: &str, change: impl Fn(&mut BrokerSettings)) {
    for broker in brokers.bytes().map(|letter| usize::from(letter - b'a')) {
        net.brokers[broker].settings.auto_create_queues = vec![">".to_owned()];
        change(&mut net.brokers[broker].settings);
        net.brokers[broker].sync();
        net.crash(broker);
    }
    net.cut();
    play(net, "pass 6");
}

fn add_rule(net: &mut Network, brokers: &str, rule: &VirtualTopicRule) {
    configure(net, brokers, |settings| settings.virtual_topics = vec![rule.clone()]);
}

fn with_rule(links: &[(usize, usize)], rule: &VirtualTopicRule) -> Network {
    let mut net = linked(links);
    let all = &"abc"[..net.brokers.len()];
    add_rule(&mut net, all, rule);
    net
}

/// All that a consumer has got, sorted.
fn all_of(net: &Network, broker: usize, consumer: &str) -> String {
    let mut got: Vec<&str> = net.brokers[broker].consumers[consumer].got.iter().map(|it| &*it.text).collect();
    got.sort_unstable();
    got.join(" ")
}

fn asks_for_topic(net: &Network, broker: usize) -> bool {
    net.brokers[broker].engine.broker.storage.state.federation.has_local_filter("VirtualTopic.t")
}

#[test]
fn a_queue_gets_publications_as_soon_as_it_exists() {
    let rule =
        VirtualTopicRule { topic: "orders.>".into(), prefix: "Readers.*.".into(), ..Default::default() };
    play(
        &mut with_rule(&[], &rule),
        "a: queue Readers.x.orders.eu; queue Readers.y.orders.eu; queue Consumer.x.VirtualTopic.t
         a: consume L Consumer.x.VirtualTopic.t from=VirtualTopic.t; publish topic://VirtualTopic.t 0; got L =
         a: publish topic://orders.eu 1; publish topic://orders.us 2; crash
         a: begin X by=p; publish topic://orders.eu 3 by=p txn=X; stored Readers.x.orders.eu = 1; commit X
         a: stored Readers.x.orders.eu = 1 3; delete Readers.x.orders.eu force; publish topic://orders.eu 4; restart checkpoint
         a: stored Readers.y.orders.eu = 1 3 4; view DLQ depth=0",
    );
    proves("VT-1");
}

#[test]
fn a_consumer_that_moves_gets_each_publication_once_although_the_topic_crosses_too() {
    let mut net = with_rule(LINE, &VirtualTopicRule::default());
    run(
        &mut net,
        "a: consume A Q; close A
         c: consume C Q
         pass 1",
    );
    assert!(!(0..3).any(|broker| asks_for_topic(&net, broker)));
    run(
        &mut net,
        "abc: consume S T
         a: publish T 1
         b: publish T 2
         c: publish T 3; got C = 1 2 3; got S = 1 2 3; ack C 1 2 3; close C
         pass 1",
    );
    part(&mut net, true);
    run(&mut net, "a: publish T 4\nb: restart checkpoint; publish T 5\npass 70");
    part(&mut net, false);
    run(&mut net, "pass 70\nc: consume D Q\npass 2");
    assert_eq!(all_of(&net, 2, "D"), "4 5");
    proves("VT-2");
}

#[test]
fn other_brokers_fill_a_queue_without_consumers_until_it_is_deleted() {
    for auto_create in [vec![">".to_owned()], Vec::new()] {
        let mut net = with_rule(LINE, &VirtualTopicRule::default());
        configure(&mut net, "ab", |settings| settings.auto_create_queues.clone_from(&auto_create));
        run(
            &mut net,
            "c: queue Q
             pass 70
             a: publish T 1; stored Q = 1
             c: delete Q
             pass 2
             a: publish T 2; stored Q = 1",
        );
        assert!(!net.brokers[1].engine.broker.storage.state.queues.contains_key("Consumer.x.VirtualTopic.t"));
        run(&mut net, "c: consume C Q\na: publish T 3\nc: got C = 1 3");
    }
}

#[test]
fn a_link_may_exclude_the_topic_or_the_queue() {
    for excluded in [DestinationPattern::topic("VirtualTopic.t"), DestinationPattern::queue("Consumer.>")] {
        let mut net = Network::new(&["a", "b", "c"]);
        let exclude = vec![excluded];
        net.link(0, "b", 1, LinkSettings { exclude, ..LinkSettings::default() });
        net.link(1, "c", 2, LinkSettings::default());
        add_rule(&mut net, "abc", &VirtualTopicRule::default());
        run(&mut net, "c: consume C Q; consume S T\npass 1\na: publish T 1 2\nc: got C = 1 2");
    }
    proves("VT-3");
}

#[test]
fn a_selector_aware_queue_gets_only_what_a_consumer_selects() {
    run(
        &mut with_rule(LINE, &VirtualTopicRule { selector_aware: true, ..Default::default() }),
        "c: consume C Q selector=\"k = 1\"
         b: consume B Q selector=\"k = 2\"
         a: publish T 1{k=1} 2{k=2} 3{k=3}
         b: got B = 2; ack B 2; close B
         a: stored Q =
         c: publish T 4{k=1} 5{k=3}; got C = 1 4; ack C 1 4; close C
         pass 1
         ac: publish T 6{k=1}; stored Q =",
    );
    proves("VT-4");
}

#[test]
fn a_reader_needs_the_topic_unless_the_rule_says_otherwise() {
    for (needs_topic_permission, outcome) in [(true, "=> NOT_AUTHORIZED"), (false, "")] {
        let mut net = with_rule(&[], &VirtualTopicRule { needs_topic_permission, ..Default::default() });
        run(&mut net, "a: queue Q; publish T 1");
        let broker = &mut net.brokers[0];
        broker.ask(Request::SetUsers(Some([("anonymous".to_owned(), Vec::new())].into()))).unwrap();
        let entry = r#"{"who": "anyone", "queue": "Consumer.x.>", "allow": ["receive", "browse"]}"#;
        let definition = Definition::Authority(serde_json::from_str(entry).unwrap());
        broker.ask(Request::PutDefinition { name: "reads".into(), definition }).unwrap();
        run(&mut net, &format!("a: consume B Q browse {outcome}\na: consume W Consumer.> composite"));
        assert_eq!(all_of(&net, 0, "W"), if needs_topic_permission { "" } else { "1" });
        run(&mut net, &format!("a: consume A Q {outcome}"));
    }
    proves("VT-5");
}

#[test]
fn a_join_or_a_subscription_of_an_operator_makes_no_second_copy() {
    let script = "a: consume A Q from=VirtualTopic.t credit=0; channel VirtualTopic.t; publish T 1
                  a: join VirtualTopic.t->Consumer.x.VirtualTopic.t; publish T 2; stored Q = 1 2";
    run(&mut with_rule(&[], &VirtualTopicRule::default()), script);
    let mut net = linked(&[]);
    configure(&mut net, "a", |_| ());
    run(&mut net, script);
    add_rule(&mut net, "a", &VirtualTopicRule::default());
    run(
        &mut net,
        "a: delete VirtualTopic.t->Consumer.x.VirtualTopic.t; publish T 3
         a: subscription s topic=VirtualTopic.t to=Consumer.x.VirtualTopic.t; publish T 4; stored Q = 1 2 3 4",
    );
    proves("VT-6");
}

#[test]
fn a_wildcard_collects_all_its_topics_once() {
    run(
        &mut with_rule(LINE, &VirtualTopicRule::default()),
        "c: consume W Consumer.x.VirtualTopic.> composite
         a: publish T 1
         c: got W = 1; queue Q
         a: publish T 2
         b: publish topic://VirtualTopic.u 3
         c: got W = 2 3; ack W 1 2 3; close W; publish topic://VirtualTopic.v 4
         c: consume V Consumer.x.VirtualTopic.> composite; got V = 4",
    );
    proves("VT-7");
}

#[test]
fn a_full_queue_makes_a_dead_letter_and_holds_up_no_other_queue() {
    run(
        &mut with_rule(&[], &VirtualTopicRule::default()),
        "a: queue Q capacity=1; queue Consumer.y.VirtualTopic.t; publish T 1 2
         a: stored Q = 1; stored DLQ = 2; stored Consumer.y.VirtualTopic.t = 1 2",
    );
}

#[test]
fn brokers_get_the_rule_one_by_one_without_loss_or_duplicates() {
    for order in ["abc", "cba", "bca"] {
        let mut net = linked(LINE);
        configure(&mut net, "abc", |settings| settings.has_virtual_topics = false);
        configure(&mut net, "c", |settings| settings.has_virtual_topics = true);
        run(&mut net, "c: consume C Q; close C\npass 2");
        let mut number = 10;
        let mut publish = |net: &mut Network| {
            for broker in ["a", "b", "c"] {
                number += 1;
                run(net, &format!("{broker}: publish T {number}"));
            }
        };
        for broker in order.split_terminator("").skip(1) {
            publish(&mut net);
            part(&mut net, true);
            publish(&mut net);
            configure(&mut net, broker, |settings| settings.has_virtual_topics = true);
            publish(&mut net);
            part(&mut net, false);
            play(&mut net, "pass 70");
        }
        publish(&mut net);
        run(&mut net, "c: consume D Q\npass 3");
        assert_eq!(
            all_of(&net, 2, "D"),
            Vec::from_iter((11..=number).map(|it| it.to_string())).join(" "),
            "{order}"
        );
        assert!(!asks_for_topic(&net, 2));
    }
    proves("VT-8");
}

#[test]
fn without_rules_the_default_rule_fills_a_queue_that_never_had_a_consumer() {
    let mut net = linked(LINE);
    run(&mut net, "c: queue Q\npass 2\na: publish T 1\nc: consume C Q\npass 2\nc: got C = 1");
}

#[test]
fn more_queues_than_a_publication_has_marks_get_it_once_each() {
    let mut net = with_rule(LINE, &VirtualTopicRule::default());
    for queue in 0..12 {
        play(&mut net, &format!("c: consume C{queue} Consumer.{queue}.VirtualTopic.t"));
    }
    run(&mut net, "c: consume S T\npass 2\na: publish T 1\npass 2");
    for consumer in (0..12).map(|queue| format!("C{queue}")).chain(["S".to_owned()]) {
        assert_eq!(all_of(&net, 2, &consumer), "1", "{consumer}");
    }
}
