//! An event that travels both by a join and as a publication does not overtake its publisher's earlier publications (HI-8).

use super::meaning::{linked, play};
use super::network::Network;
use super::rerouting::{stop, texts};
use super::topic_filters::excluding;
use super::virtual_topics::configure;
use crate::admin::{Disposal, NetworkRequest, Request, Retirement};
use postroad_model::definition::LinkSettings;
use postroad_model::settings::InterestRule;
use postroad_testkit::proves;

const WILDCARD: &str = "consume W topic://t/# durable=W credit=9999";
const ROUTINGS: [&str; 3] = [
    "a: join t/a->t/a@b filter=\"k = 1\"",
    "a: join t/a->t/a@b",
    "a: channel t/a can_send=true\nb: channel t/a can_receive=true; object t/a::N",
];

/// Publishes the numbers of a range at `a`. Every third one is for the channel `t/a` and passes the join's filter.
fn publish(net: &mut Network, numbers: std::ops::Range<u32>) {
    for n in numbers {
        let (topic, k) = [("t/a", 2), ("topic://t/b", 1), ("t/a", 1)][n as usize % 3];
        play(net, &format!("a: publish {topic} {n}{{k={k}}}"));
    }
}

fn assert_in_order(net: &Network, at: usize, consumer: &str, count: u32, case: &str) {
    let expected: Vec<String> = (0..count).map(|n| n.to_string()).collect();
    assert_eq!(texts(net, at, consumer), expected, "{case}");
    for broker in &net.brokers {
        assert!(crate::federation::status(broker.engine.state()).blocked.is_empty(), "{case}");
    }
}

/// Publishes 0 to 59 while `a` is cut off, and 60 to 89 while its backlog is forwarded.
fn publish_through_outage(net: &mut Network, restart: &str) {
    net.down = Some(0);
    net.cut();
    publish(net, 0..60);
    play(net, &format!("a: {restart}"));
    net.down = None;
    for n in 20..30 {
        play(net, "pass 1");
        publish(net, n * 3..n * 3 + 3);
    }
    play(net, "pass 20");
}

fn leaf_and_hub() -> Network {
    let mut net = Network::new(&["a", "b"]);
    configure(&mut net, "a", |settings| settings.leaf = true);
    net.link(0, "b", 1, LinkSettings::default());
    net
}

#[test]
fn a_wildcard_subscriber_gets_joined_events_in_their_publishers_order() {
    let networks: [(_, fn() -> Network, _); 4] = [
        ("pair", || linked(&[(0, 1)]), 1),
        ("line", || linked(&[(0, 1), (1, 2)]), 2),
        ("triangle", || linked(&[(0, 1), (1, 2), (0, 2)]), 2),
        ("leaf", leaf_and_hub, 1),
    ];
    let mut restarts = ["wait 0", "restart checkpoint"].into_iter().cycle();
    for (name, network, at) in networks {
        for (routing, restart) in ROUTINGS.into_iter().zip(&mut restarts) {
            let mut net = network();
            play(
                &mut net,
                &format!("ab: channel t/a\n{routing}\n{}: {WILDCARD}\npass 9", ["a", "b", "c"][at]),
            );
            publish_through_outage(&mut net, restart);
            assert_in_order(&net, at, "W", 90, &format!("{name}: {routing}: {restart}"));
        }
    }
    proves("HI-8");
}

#[test]
fn a_chain_of_joins_keeps_the_order_too() {
    let mut net = linked(&[(0, 1), (1, 2)]);
    let joins = "a: join t/a->t/a@b filter=\"k = 1\"\nb: join t/a->t/a@c";
    play(&mut net, &format!("abc: channel t/a\n{joins}\nc: {WILDCARD}\npass 9"));
    publish_through_outage(&mut net, "wait 0");
    assert_in_order(&net, 2, "W", 90, "chain");
}

#[test]
fn a_channel_in_the_topic_mode_gets_joined_events_in_their_publishers_order() {
    let mut net = linked(&[(0, 1)]);
    let rule = InterestRule { channels: "t/a".into(), keep_topic_mode: true, ..Default::default() };
    configure(&mut net, "a", |settings| settings.interest_rules = vec![rule.clone()]);
    play(&mut net, &format!("ab: channel t/a\nb: object t/a::N; consume N t/a::N credit=999; {WILDCARD}"));
    play(&mut net, &format!("{}\npass 9", ROUTINGS[0]));
    publish_through_outage(&mut net, "wait 0");
    assert_in_order(&net, 1, "W", 90, "wildcard");
    let expected: Vec<String> = (0..90).filter(|n| n % 3 != 1).map(|n| n.to_string()).collect();
    assert_eq!(texts(&net, 1, "N"), expected);
}

#[test]
fn a_joined_event_whose_publication_never_comes_is_still_published() {
    for mut net in [linked(&[(0, 1)]), leaf_and_hub()] {
        play(&mut net, "ab: channel t/a\na: join t/a->t/a@b; pause t/a->t/a@b; publish t/a 0 1 2");
        play(&mut net, &format!("b: {WILDCARD}\npass 9\na: resume t/a->t/a@b\npass 5"));
        assert_in_order(&net, 1, "W", 3, "older than the subscription");
    }
    let mut net = linked(&[(0, 1), (1, 2)]);
    net.link(1, "c", 2, excluding("t/a"));
    play(&mut net, &format!("ac: channel t/a\na: join t/a->t/a@c\nc: {WILDCARD}\npass 9"));
    play(&mut net, "a: publish t/a 0 1 2\npass 9");
    assert_in_order(&net, 2, "W", 3, "excluded from a link");
}

#[test]
fn the_subscribers_of_a_joined_channel_do_not_wait_for_publications() {
    let mut net = linked(&[(0, 1), (0, 2), (2, 1)]);
    net.link(0, "b", 1, excluding("t/b"));
    play(
        &mut net,
        &format!("ab: channel t/a\n{}\nb: {WILDCARD}; consume C t/a credit=9\npass 9", ROUTINGS[1]),
    );
    net.stalled = Some(2);
    play(&mut net, "a: publish topic://t/b 0; publish t/a 1\npass 3\nb: got C = 1; got W =; restart");
    net.stalled = None;
    net.cut();
    play(&mut net, &format!("b: {WILDCARD}\npass 20\nb: got W = 0 1"));
}

#[test]
fn a_second_join_keeps_the_order_of_a_leaf() {
    let mut net = Network::new(&["a", "b", "c"]);
    configure(&mut net, "a", |settings| settings.leaf = true);
    net.link(0, "b", 1, LinkSettings::default());
    net.link(1, "c", 2, LinkSettings::default());
    play(&mut net, &format!("abc: channel t/a\n{}\nb: join t/a->t/a@c\nc: {WILDCARD}\npass 9", ROUTINGS[0]));
    publish_through_outage(&mut net, "wait 0");
    assert_in_order(&net, 2, "W", 90, "leaf and chain");
}

#[test]
fn a_full_channel_makes_no_dead_letters_of_the_events_that_waited_at_a_barrier() {
    let mut net = linked(&[(0, 1)]);
    let rule = InterestRule { channels: "t/a".into(), keep_topic_mode: true, ..Default::default() };
    configure(&mut net, "a", |settings| settings.interest_rules = vec![rule.clone()]);
    play(&mut net, "a: channel t/a; join t/a->t/a@b; pause t/a->t/a@b; publish t/a 1..30");
    play(&mut net, "b: channel t/a capacity=10 honour_capacity=true; object t/a::N\npass 9");
    play(&mut net, "a: resume t/a->t/a@b\npass 90\nb: channel t/a capacity=100; consume N t/a::N credit=99");
    play(&mut net, "pass 40\nb: got N = 1..30");
}

/// The leaf `a` with the hub `b`, and behind that the router `c` and the leaf `d`.
fn leaf_and_distant_brokers() -> Network {
    let mut net = Network::new(&["a", "b", "c", "d"]);
    configure(&mut net, "ad", |settings| settings.leaf = true);
    for (from, name, to) in [(0, "b", 1), (1, "c", 2), (3, "c", 2)] {
        net.link(from, name, to, LinkSettings::default());
    }
    play(&mut net, "abcd: channel t/a\npass 3");
    net
}

#[test]
fn a_leafs_join_beyond_its_hub_keeps_the_order() {
    for (name, at, restart) in [("c", 2, "wait 0"), ("d", 3, "restart checkpoint")] {
        let mut net = leaf_and_distant_brokers();
        play(&mut net, &format!("a: join t/a->t/a@{name} filter=\"k = 1\"\n{name}: {WILDCARD}\npass 9"));
        publish_through_outage(&mut net, restart);
        assert_in_order(&net, at, "W", 90, name);
    }
}

#[test]
fn a_further_join_keeps_the_barrier_of_a_leaf_for_another_leaf() {
    let mut net = leaf_and_distant_brokers();
    let joins = "a: join t/a->t/a@c filter=\"k = 1\"\nc: join t/a->t/a@d";
    net.link(1, "d", 3, LinkSettings::default());
    play(&mut net, &format!("{joins}\nd: {WILDCARD}\npass 9"));
    publish_through_outage(&mut net, "wait 0");
    assert_in_order(&net, 3, "W", 90, "chain from leaf to leaf");
}

#[test]
fn a_leafs_joined_event_waits_for_the_publications_that_its_hub_still_keeps() {
    let mut net = leaf_and_distant_brokers();
    net.link(1, "d", 3, excluding("t/#"));
    play(&mut net, &format!("a: join t/a->t/a@d\nd: {WILDCARD}\npass 9"));
    stop(&mut net, 2);
    play(&mut net, "pass 9\na: publish topic://t/b 0; publish t/a 1\npass 9\nd: stored t/a = 1; got W =");
    net.down = None;
    play(&mut net, "pass 20\nd: got W = 0 1");
}

#[test]
fn a_leafs_joined_event_whose_publication_never_comes_is_published_beyond_its_hub() {
    for (name, at) in [("c", 2), ("d", 3)] {
        let mut net = leaf_and_distant_brokers();
        let join = format!("t/a->t/a@{name}");
        play(&mut net, &format!("a: join {join}; pause {join}; publish t/a 0 1 2"));
        play(&mut net, &format!("{name}: {WILDCARD}\npass 9\na: resume {join}\npass 2"));
        assert_in_order(&net, at, "W", 3, name);
    }
}

#[test]
fn only_durable_subscribers_wait_for_a_distant_leaf_and_only_until_it_is_retired() {
    for (subscription, before, after) in [("", "0", ""), ("durable=V", "", "0")] {
        let mut net = leaf_and_distant_brokers();
        play(&mut net, "a: join t/a->t/a@d; pause t/a->t/a@d; publish t/a 0");
        play(&mut net, &format!("bd: consume V topic://t/# credit=9 {subscription}\npass 9"));
        stop(&mut net, 2);
        play(&mut net, "a: resume t/a->t/a@d\npass 3");
        stop(&mut net, 0);
        play(&mut net, &format!("pass 30\nd: got V = {before}"));
        let order = Retirement { name: "a".into(), disposal: Some(Disposal::DeadLetters), only_here: false };
        net.brokers[1].ask(Request::Network(NetworkRequest::Retire(Box::new(order)))).unwrap();
        play(&mut net, &format!("pass 9\nd: got V = {after}"));
    }
}

#[test]
fn a_hub_publishes_the_events_of_a_leafs_join_that_are_older_than_the_subscription() {
    let mut net = leaf_and_distant_brokers();
    play(&mut net, "a: join t/a->t/a@b; pause t/a->t/a@b; publish t/a 0 1 2");
    play(&mut net, &format!("c: {WILDCARD}\npass 9\na: publish t/a 3\na: resume t/a->t/a@b\npass 9"));
    play(&mut net, "c: got W = 3 0 1 2");
}

/// The leaf `a` with the hub `b`. Joins go from there directly to the subscriber at `c`, and publications wait at the relay `d`.
fn with_stalled_relay(definitions: &str) -> Network {
    let mut net = Network::new(&["a", "b", "c", "d"]);
    configure(&mut net, "a", |settings| settings.leaf = true);
    configure(&mut net, "c", |settings| settings.auto_create_channels = vec!["t/a".into()]);
    for (from, name, to) in [(0, "b", 1), (1, "d", 3), (3, "c", 2)] {
        net.link(from, name, to, LinkSettings::default());
    }
    net.link(1, "c", 2, excluding("t/#"));
    play(&mut net, &format!("pass 3\n{definitions}\nc: {WILDCARD}\npass 9"));
    net.stalled = Some(3);
    net
}

/// Opens the direct link, and publishes as soon as that takes publications. The earlier ones arrive later.
fn publish_on_new_route(net: &mut Network, publication: &str) {
    net.link(1, "c", 2, LinkSettings::default());
    assert!((0..100).any(|_| {
        net.wait(50);
        net.settle();
        net.brokers[1].engine.state().join_index.by_name.contains_key("$interest/c/$topics")
    }));
    play(net, &format!("a: publish {publication}"));
    net.stalled = None;
    play(net, "pass 40");
}

#[test]
fn an_event_that_a_leaf_has_joined_under_another_name_is_no_predecessor_of_its_publications() {
    let mut net = with_stalled_relay("ac: channel t/a\na: channel s; join s->t/a; join s->t/a@c");
    play(&mut net, "a: publish topic://t/b 0\na: publish s joined");
    publish_on_new_route(&mut net, "topic://t/b 1");
    play(&mut net, "c: got W = joined 0 1");
}

#[test]
fn a_joined_event_in_an_auto_created_channel_is_no_predecessor_while_it_waits() {
    let mut net = with_stalled_relay(
        "c: consume N topic://t/a\na: channel t/a; join t/a->t/a@c filter=\"k = 1\"\npass 3\nc: close N",
    );
    play(&mut net, "a: publish topic://t/b 0\na: publish t/a 1{k=1}");
    publish_on_new_route(&mut net, "t/a 2{k=2}");
    play(&mut net, "c: got W = 0 1 2");
}
