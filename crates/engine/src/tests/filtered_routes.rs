//! A durable subscriber gets a topic if the link filters of one route admit it (NET-605).

use super::meaning::{linked, play};
use super::network::Network;
use super::rerouting::{stop, texts};
use super::topic_filters::excluding;
use crate::admin::{Disposal, NetworkRequest, Request, Retirement};
use postroad_model::definition::{DestinationPattern, LinkSettings, Noun};
use postroad_testkit::proves;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// A link, and whether it excludes the topic `t/x`.
type Link = (usize, usize, bool);

/// Broker `d` has a durable subscription `S`. With `reversed`, the other end defines each link.
fn network(links: &[Link], reversed: bool, filter: &str) -> Network {
    let mut net = Network::new(&NAMES);
    for &(from, to, excludes) in links {
        let (from, to) = if reversed { (to, from) } else { (from, to) };
        let exclude = excludes.then(|| DestinationPattern::topic("t/x")).into_iter().collect();
        net.link(from, NAMES[to], to, LinkSettings { exclude, ..LinkSettings::default() });
    }
    play(&mut net, &format!("pass 2\nd: consume S topic://{filter} durable=S credit=99\npass 9"));
    net
}

#[test]
fn a_topic_takes_the_only_route_that_admits_it() {
    let pairs = [(0, 1), (0, 2), (1, 2), (1, 3), (2, 3)];
    for (excluded, reversed) in (0..32).flat_map(|it| [(it, false), (it, true)]) {
        let links: Vec<Link> =
            pairs.iter().enumerate().map(|(at, &(from, to))| (from, to, excluded >> at & 1 == 1)).collect();
        let mut reached = [true, false, false, false];
        for &(from, to, _) in links.iter().filter(|link| !link.2).cycle().take(20) {
            let either = reached[from] || reached[to];
            (reached[from], reached[to]) = (either, either);
        }
        let mut net = network(&links, reversed, "t/#");
        play(&mut net, "a: publish topic://t/x 1; publish topic://t/y 2; publish topic://t/x 3\npass 9");
        let expected: &[&str] = if reached[3] { &["1", "2", "3"] } else { &["2"] };
        assert_eq!(texts(&net, 3, "S"), expected, "{links:?}, reversed: {reversed}");
    }
    proves("NET-605");
}

#[test]
fn the_subscriber_of_a_topic_waits_for_the_route_that_admits_it() {
    for (is_first, reversed) in [(false, false), (false, true), (true, false), (true, true)] {
        for link in [[0, 2], [2, 3]] {
            let links = [(0, 1, is_first), (1, 3, !is_first), (0, 2, false), (2, 3, false)];
            let mut net = network(&links, reversed, "t/x");
            net.barred = Some(link);
            net.cut_at(&[2]);
            play(&mut net, "pass 9\na: publish topic://t/x 1\npass 9\nd: got S =");
            net.barred = None;
            play(&mut net, "a: publish topic://t/x 2\npass 40\nd: got S = 1 2");
        }
    }
}

/// The route over `b` excludes `t/x`, and the route over `c` admits it.
const TWO_ROUTES: [Link; 4] = [(0, 1, false), (1, 3, true), (0, 2, false), (2, 3, false)];

fn kept_at_a(net: &Network) -> u64 {
    let state = net.brokers[0].engine.state();
    state.all_stores().filter(|it| it.name.starts_with("$kept/")).map(|it| it.log.len()).sum()
}

#[test]
fn a_wildcard_subscriber_waits_for_the_route_that_admits_a_topic() {
    for (is_first, reversed) in [(false, false), (false, true), (true, false), (true, true)] {
        for link in [[0, 2], [2, 3]] {
            let links = [(0, 1, is_first), (1, 3, !is_first), (0, 2, false), (2, 3, false)];
            let mut net = network(&links, reversed, "t/#");
            net.barred = Some(link);
            net.cut_at(&[2]);
            play(&mut net, "pass 9\na: publish topic://t/x 1; publish topic://t/y 2\npass 9\nd: got S =");
            net.barred = None;
            play(&mut net, "a: publish topic://t/x 3\npass 40\nd: got S = 1 2 3");
            assert_eq!(kept_at_a(&net), 0);
        }
    }
    proves("HI-9");
}

#[test]
fn a_route_is_awaited_while_its_brokers_are_forgotten_and_after_a_restart() {
    for restart in ["restart", "restart checkpoint"] {
        let mut net = linked(&[(0, 1), (0, 2), (2, 4), (4, 3)]);
        net.link(1, "d", 3, excluding("t/x"));
        play(&mut net, "pass 2\nd: consume S topic://t/# durable=S credit=99\npass 9");
        (net.down, net.also_down) = (Some(2), Some(4));
        net.cut();
        play(&mut net, &format!("pass 70\na: publish topic://t/x 1; {restart}"));
        net.cut();
        play(&mut net, "pass 9\na: publish topic://t/x 2\npass 9\nd: got S =");
        assert_eq!(kept_at_a(&net), 2);
        (net.down, net.also_down) = (None, None);
        play(&mut net, "pass 40\nd: got S = 1 2");
    }
}

#[test]
fn nothing_waits_for_links_that_would_not_lead_around_a_filter() {
    // Each side of the filter has an offline branch. The offline `f` is linked with both sides, and has the filter too.
    let mut net = linked(&[(0, 2), (3, 4), (0, 5)]);
    net.link(0, "d", 3, excluding("t/x"));
    net.link(5, "d", 3, excluding("t/x"));
    play(&mut net, "pass 2\nd: consume S topic://t/# durable=S credit=99\npass 9");
    for down in [(Some(2), Some(4)), (Some(5), None)] {
        (net.down, net.also_down) = down;
        net.cut();
        play(&mut net, "pass 70\na: publish topic://t/x 1; publish topic://t/y 2\npass 3\nd: got S = 2");
        assert_eq!(kept_at_a(&net), 0);
    }
}

#[test]
fn an_offline_leaf_is_no_route_around_a_filter() {
    let mut net = Network::with_leaves(&["a", "b", "c"], 2);
    net.link(0, "b", 1, excluding("t/x"));
    net.link(2, "a", 0, LinkSettings::default());
    net.link(2, "b", 1, LinkSettings::default());
    play(&mut net, "pass 2\nb: consume S topic://t/# durable=S credit=99\npass 9");
    stop(&mut net, 2);
    play(&mut net, "pass 70\na: publish topic://t/x 1; publish topic://t/y 2\npass 3\nb: got S = 2");
}

#[test]
fn deleting_the_link_or_retiring_its_broker_ends_the_wait() {
    for retires in [false, true] {
        let mut net = network(&TWO_ROUTES, true, "t/#");
        stop(&mut net, 2);
        play(&mut net, "pass 9\na: publish topic://t/x 1; publish topic://t/y 2\npass 9\nd: got S =");
        let request = if retires {
            let order =
                Retirement { name: "c".into(), disposal: Some(Disposal::DeadLetters), only_here: false };
            Request::Network(NetworkRequest::Retire(Box::new(order)))
        } else {
            Request::DeleteDefinition { noun: Noun::Link, name: "c".into() }
        };
        net.brokers[3].ask(request).unwrap();
        play(&mut net, "pass 5\nd: got S = 2");
        assert_eq!(kept_at_a(&net), 0);
    }
}

#[test]
fn publications_that_wait_for_a_route_do_not_keep_others_from_being_confirmed() {
    let mut net = network(&TWO_ROUTES, false, "t/#");
    stop(&mut net, 2);
    play(&mut net, "pass 9\na: publish topic://t/x 1..300\npass 5\na: publish topic://t/y 301\npass 5");
    assert_eq!(kept_at_a(&net), 300);
    net.down = None;
    play(&mut net, "d: credit S 999\npass 40\nd: got S = 1..301");
}

#[test]
fn a_leaf_waits_for_the_only_hub_that_admits_a_topic() {
    let mut net = Network::with_leaves(&["a", "b", "c"], 2);
    net.link(0, "b", 1, LinkSettings::default());
    net.link(2, "a", 0, excluding("t/x"));
    net.link(2, "b", 1, LinkSettings::default());
    play(&mut net, "pass 2\nc: consume S topic://t/# durable=S credit=99\npass 9");
    stop(&mut net, 1);
    play(&mut net, "pass 3\na: publish topic://t/x 1; publish topic://t/y 2\npass 9\nc: got S =");
    net.down = None;
    play(&mut net, "pass 40\nc: got S = 1 2");
}
