//! A leaf's new hub does not overtake the publications that wait at the leaf for its other hubs (HI-8).

use super::meaning::play;
use super::network::Network;
use super::rerouting::stop;
use super::rights::secure;
use super::topic_filters::excluding;
use super::virtual_topics::configure;
use crate::admin::Request;
use postroad_model::definition::{LinkSettings, Noun};
use postroad_testkit::proves;

const SUBSCRIBE: &str = "consume S topic://t/# durable=S credit=9999";

/// The publisher's broker `e` is linked with `a`. The routers `a`, `b` and `c` are linked with `d`, which has the subscriber.
fn network(is_leaf: bool) -> Network {
    let mut net = Network::with_leaves(&["a", "b", "c", "d", "e"], if is_leaf { 4 } else { 5 });
    for from in 0..3 {
        net.link(from, "d", 3, LinkSettings::default());
    }
    net.link(4, "a", 0, LinkSettings::default());
    play(&mut net, &format!("d: {SUBSCRIBE}\npass 9"));
    net
}

fn delete_first_link(net: &mut Network) {
    net.brokers[4].ask(Request::DeleteDefinition { noun: Noun::Link, name: "a".into() }).unwrap();
}

#[test]
fn a_new_hub_gets_the_backlog_of_a_failed_one_first() {
    for ending in ["returns", "deleted before", "deleted after"] {
        let mut net = network(true);
        stop(&mut net, 0);
        play(&mut net, "e: publish topic://t/x 1..20\npass 3");
        if ending == "deleted before" {
            delete_first_link(&mut net);
        }
        net.link(4, "b", 1, LinkSettings::default());
        play(&mut net, "pass 1\ne: publish topic://t/y 21\npass 9\nd: got S = 1..21");
        match ending {
            "returns" => net.down = None,
            "deleted after" => delete_first_link(&mut net),
            _ => {}
        }
        play(&mut net, "pass 30\ne: publish topic://t/x 22\npass 3\nd: got S = 22");
    }
    proves("HI-8");
}

#[test]
fn a_new_hub_gets_nothing_that_another_hub_has_confirmed() {
    let mut net = network(true);
    net.link(4, "b", 1, LinkSettings::default());
    play(&mut net, "pass 9");
    stop(&mut net, 0);
    play(&mut net, "e: publish topic://t/x 1 2\npass 9\nd: got S = 1 2");
    play(&mut net, "c: consume L topic://t/# durable=L credit=99\npass 9");
    net.link(4, "c", 2, LinkSettings::default());
    play(&mut net, "pass 9\ne: publish topic://t/x 3\npass 3\nc: got L = 3");
}

#[test]
fn a_hub_for_other_topics_does_not_hide_the_backlog() {
    let mut net = network(true);
    net.link(4, "b", 1, excluding("t/x"));
    play(&mut net, "pass 9");
    stop(&mut net, 0);
    play(&mut net, "e: publish topic://t/y 0; publish topic://t/x 1 2\npass 3");
    net.link(4, "c", 2, LinkSettings::default());
    play(&mut net, "pass 1\ne: publish topic://t/x 3\npass 9\nd: got S = 0..3");
}

#[test]
fn a_leaf_with_users_hands_over_what_it_publishes_after_its_link_is_deleted() {
    let mut net = network(true);
    secure(&mut net.brokers[4]);
    stop(&mut net, 0);
    play(&mut net, "e: publish topic://t/x 1..20\npass 3");
    delete_first_link(&mut net);
    play(&mut net, "e: publish topic://t/x 21..30\npass 3");
    net.link(4, "b", 1, LinkSettings::default());
    play(&mut net, "pass 1\ne: publish topic://t/y 31\npass 20\nd: got S = 1..31");
    assert_eq!(net.brokers[4].engine.state().joins.len(), 1);
}

#[test]
fn two_new_hubs_both_get_the_backlog_that_neither_has_confirmed() {
    let mut net = network(true);
    stop(&mut net, 0);
    play(&mut net, "e: publish topic://t/x 1..20\npass 3");
    net.stalled = Some(4);
    net.link(4, "b", 1, LinkSettings::default());
    play(&mut net, "pass 3");
    net.link(4, "c", 2, LinkSettings::default());
    play(&mut net, "pass 3");
    stop(&mut net, 1);
    net.also_down = Some(0);
    net.stalled = None;
    net.cut();
    play(&mut net, "e: publish topic://t/x 21\npass 20\nd: got S = 1..21");
}

#[test]
fn a_full_disk_delays_the_copying() {
    let mut net = network(true);
    stop(&mut net, 0);
    play(&mut net, "e: publish topic://t/x 1..20; disk full\npass 3");
    net.link(4, "b", 1, LinkSettings::default());
    play(&mut net, "pass 9\nd: got S =\ne: disk free; publish topic://t/x 21\npass 9\nd: got S = 1..21");
}

#[test]
fn a_broker_that_becomes_a_leaf_sends_its_backlog_to_each_hub() {
    let mut net = network(false);
    net.link(4, "b", 1, LinkSettings { cost: 5, ..LinkSettings::default() });
    play(&mut net, "pass 9");
    stop(&mut net, 4);
    play(&mut net, "e: publish topic://t/x 1..20\npass 3");
    configure(&mut net, "e", |settings| settings.leaf = true);
    play(&mut net, "e: publish topic://t/x 21");
    stop(&mut net, 0);
    play(&mut net, "pass 9\ne: publish topic://t/x 22\npass 9\nd: got S = 1..22");
    net.down = None;
    play(&mut net, "pass 30\nd: got S =");
}

#[test]
fn a_former_leaf_does_not_overtake_its_backlog() {
    for down in [0, 1] {
        let mut net = network(true);
        net.link(4, "b", 1, LinkSettings::default());
        play(&mut net, "pass 9");
        stop(&mut net, 4);
        play(&mut net, "e: publish topic://t/x 1..20\npass 3");
        configure(&mut net, "e", |settings| settings.leaf = false);
        play(&mut net, "e: publish topic://t/x 21");
        stop(&mut net, down);
        play(&mut net, "pass 9\ne: publish topic://t/x 22\npass 9\nd: got S = 1..22");
        net.down = None;
        play(&mut net, "pass 30\nd: got S =");
    }
}

#[test]
fn a_crash_while_a_deep_backlog_is_copied_keeps_the_order() {
    let mut net = network(true);
    stop(&mut net, 0);
    play(&mut net, "e: publish topic://t/x 1..2500\npass 1");
    net.link(4, "b", 1, LinkSettings::default());
    let before = net.brokers[4].synced.len();
    let has_copied = |net: &Network| {
        let state = net.brokers[4].engine.state();
        state.queues.get("$join/$interest/b/$topics").is_some_and(|key| state.stores[*key].log.len() == 2_500)
    };
    assert!((0..100).any(|_| net.step_all() && has_copied(&net)));
    // Nothing of the last steps has left the leaf, so it may lose them.
    let mut steps = net.brokers[4].synced.clone();
    steps.truncate(before.midpoint(steps.len()));
    net.crash(4);
    net.brokers[4].start_from(steps);
    net.cut_at(&[4]);
    play(&mut net, "e: publish topic://t/y 2501\npass 20\nd: got S = 1..2501");
}
