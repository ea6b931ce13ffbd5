//! A link's `exclude` holds for publications that are already queued, and for streams that are defined later (NET-605, STR-18).

use super::detours::enable;
use super::meaning::{linked, play, stuck};
use super::network::Network;
use postroad_model::definition::{DestinationPattern, LinkSettings};
use postroad_testkit::proves;

pub(super) fn excluding(topics: &str) -> LinkSettings {
    LinkSettings { exclude: vec![DestinationPattern::topic(topics)], ..LinkSettings::default() }
}

#[test]
fn a_new_exclude_stops_queued_publications() {
    for seconds in [0, 40] {
        let mut net = linked(&[(0, 1)]);
        play(&mut net, "b: consume S topic://t/# durable=S credit=99\npass 2");
        enable(&mut net.brokers[0], "b", false);
        play(&mut net, "a: publish topic://t/x 1; publish topic://t/secret 2 3; publish topic://t/x 4");
        play(&mut net, &format!("a: publish topic://t/secret 5\npass {seconds}"));
        net.link(0, "b", 1, excluding("t/secret"));
        play(&mut net, "pass 5\nb: got S = 1 4\nab: stored DLQ =");
        assert_eq!(stuck(&mut net, 0), [""; 0]);
    }
    proves("NET-605");
}

#[test]
fn a_publication_that_a_new_exclude_stops_takes_another_route_to_a_durable_subscriber() {
    let mut net = linked(&[(0, 1), (1, 2), (0, 2)]);
    play(&mut net, "c: consume S topic://t/# durable=S credit=99\npass 2");
    net.down = Some(2);
    net.cut_at(&[2]);
    play(&mut net, "a: publish topic://t/secret 1; publish topic://t/x 2\npass 2");
    net.down = None;
    net.link(1, "c", 2, LinkSettings::default());
    net.settle();
    net.link(0, "c", 2, excluding("t/secret"));
    play(&mut net, "pass 40\nc: got S = 1 2");
}

#[test]
fn a_stream_that_is_defined_later_crosses_only_if_the_link_includes_its_topic_string() {
    for (root, arrives) in [("private", ""), ("NEWS", "1"), ("public/news", "1")] {
        let mut net = Network::new(&["a", "b"]);
        let include = ["NEWS/#", "public/#"].map(DestinationPattern::topic).to_vec();
        let exclude = vec![DestinationPattern::private_streams()];
        net.link(0, "b", 1, LinkSettings { include, exclude, ..LinkSettings::default() });
        play(&mut net, "pass 2\nb: consume S topic://# durable=S credit=99\npass 2");
        play(&mut net, &format!("a: stream NEWS topic_string={root}; publish topic://{root}/x 1"));
        play(&mut net, &format!("pass 3\nb: got S = {arrives}\na: restart checkpoint"));
        net.cut();
        play(&mut net, &format!("pass 6\na: publish topic://{root}/x 1; publish topic://public/x 2"));
        play(&mut net, &format!("pass 3\nb: got S = {arrives} 2"));
    }
    proves("STR-18");
}

/// Two links from `a` to `b`, of which `public` excludes `t/secret`. That one connects first.
fn with_parallel_links(mut net: Network, from: usize) -> Network {
    let to = || ["b", "a"][from].to_owned();
    net.link(from, "public", 1 - from, LinkSettings { to: to(), ..excluding("t/secret") });
    play(&mut net, "pass 2");
    net.link(from, "private", 1 - from, LinkSettings { to: to(), ..LinkSettings::default() });
    play(&mut net, "pass 2");
    net
}

#[test]
fn a_topic_that_only_a_stopped_link_admits_waits_for_it() {
    for routers in [1, 2] {
        let mut net = with_parallel_links(Network::with_leaves(&["a", "b"], routers), 1);
        play(&mut net, "a: consume S topic://t/# durable=S credit=99\npass 3");
        enable(&mut net.brokers[1], "private", false);
        play(&mut net, "b: publish topic://t/secret 1; publish topic://t/x 2\npass 40\na: got S =");
        enable(&mut net.brokers[1], "private", true);
        play(&mut net, "pass 8\na: got S = 1 2\nab: stored DLQ =");
    }
    proves("NET-605");
}

#[test]
fn other_topics_cross_while_the_link_without_a_filter_is_stopped() {
    let mut net = with_parallel_links(Network::new(&["a", "b"]), 0);
    play(&mut net, "b: consume S topic://t/# credit=99\npass 2");
    enable(&mut net.brokers[0], "private", false);
    play(&mut net, "a: publish topic://t/secret 1; publish topic://t/x 2\npass 2\nb: got S = 2");
}

#[test]
fn interest_waits_for_the_link_that_admits_its_channel() {
    let mut net = with_parallel_links(Network::new(&["a", "b"]), 0);
    play(
        &mut net,
        "ab: channel t/secret can_send=true can_receive=true
         b: object t/secret::reader
         pass 2",
    );
    enable(&mut net.brokers[0], "private", false);
    play(&mut net, "a: publish t/secret 1\npass 90\na: publish t/secret 2\nb: stored t/secret =");
    enable(&mut net.brokers[0], "private", true);
    play(&mut net, "pass 3\nb: stored t/secret = 1 2");
}
