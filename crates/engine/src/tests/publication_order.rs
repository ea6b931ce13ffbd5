//! A durable subscriber gets the publications of one entry broker in order, and waits only while one may be missing (HI-8).

use super::detours::enable;
use super::meaning::{linked, play, stuck};
use super::network::Network;
use super::rerouting::{resolve, texts};
use super::script::continue_with;
use super::virtual_topics::configure;
use crate::Mending;
use crate::admin::{Disposal, NetworkRequest, Request, Retirement};
use postroad_model::definition::{
    Definition, DestinationPattern, LinkSettings, PolicySettings, PolicyTarget,
};
use postroad_record::{Record, decode_step};
use postroad_testkit::proves;
use std::collections::BTreeMap;

const SUBSCRIBE: &str = "consume S topic://t/# durable=S credit=99";
const LINE: &[(usize, usize)] = &[(0, 1), (1, 2)];

fn blocked(net: &Network, broker: usize) -> usize {
    crate::federation::status(net.brokers[broker].engine.state()).blocked.len()
}

/// The relay `b` loses publication 1 in a crash. Publication 2 reaches `c` while the entry broker `a` is cut off.
fn with_gap(net: Network) -> Network {
    with_gap_after(net, "")
}

/// The same with a script that runs while `c` is cut off.
fn with_gap_after(mut net: Network, script: &str) -> Network {
    play(&mut net, &format!("c: {SUBSCRIBE}\npass 2"));
    enable(&mut net.brokers[1], "c", false);
    play(&mut net, "a: publish topic://t/x 1{mem}\npass 2");
    net.crash(1);
    net.cut();
    play(&mut net, "pass 6\na: publish topic://t/y 2");
    enable(&mut net.brokers[0], "b", false);
    play(&mut net, script);
    enable(&mut net.brokers[1], "c", true);
    play(&mut net, "pass 3");
    net
}

#[test]
fn a_gap_delays_only_its_entry_broker_and_outlasts_a_restart() {
    for restart in ["", "restart", "restart checkpoint"] {
        let mut net = with_gap(linked(LINE));
        if !restart.is_empty() {
            play(&mut net, &format!("c: {restart}"));
            net.cut();
            play(&mut net, &format!("c: {SUBSCRIBE}"));
        }
        play(&mut net, "pass 40\nb: publish topic://t/x other\nc: got S = other");
        assert_eq!(blocked(&net, 2), 1);
        assert!(stuck(&mut net, 2).iter().any(|line| line.starts_with("$held/")));
        enable(&mut net.brokers[0], "b", true);
        play(&mut net, "pass 5\nc: got S = 1 2");
        assert_eq!(blocked(&net, 2), 0);
    }
    proves("HI-8");
}

#[test]
fn order_timeout_an_operator_or_a_retirement_ends_the_wait_and_nothing_is_lost() {
    for ending in ["timeout", "resolve", "retire"] {
        let mut net = with_gap(linked(LINE));
        play(&mut net, "pass 20\nc: got S =");
        let request = if ending == "timeout" {
            let mut policy = PolicySettings::of(PolicyTarget::Subscription, "t/#");
            policy.values.insert("order_timeout".into(), 20_000.into());
            Request::PutDefinition { name: "prices".into(), definition: Definition::Policy(Box::new(policy)) }
        } else {
            let order =
                Retirement { name: "a".into(), disposal: Some(Disposal::DeadLetters), only_here: false };
            Request::Network(NetworkRequest::Retire(Box::new(order)))
        };
        if ending == "resolve" {
            resolve(&mut net, 2, "b");
        } else {
            net.brokers[2].ask(request).unwrap();
        }
        play(&mut net, "pass 2\nc: got S = 2");
        if ending != "retire" {
            enable(&mut net.brokers[0], "b", true);
            play(&mut net, "pass 5\nc: got S = 1");
        }
    }
}

#[test]
fn beyond_the_limit_of_a_hold_publications_stay_at_the_neighbour() {
    let mut net = linked(LINE);
    configure(&mut net, "c", |settings| settings.max_window = 20_000);
    play(&mut net, &format!("c: {}\npass 2", SUBSCRIBE.replace("99", "99999")));
    enable(&mut net.brokers[1], "c", false);
    play(&mut net, "a: publish topic://t/x 0{mem}\npass 2");
    net.crash(1);
    net.cut();
    play(&mut net, "pass 6");
    let numbers: Vec<String> = (0..=10_050).map(|number: u32| number.to_string()).collect();
    play(&mut net, &format!("a: publish topic://t/y {}", numbers[1..].join(" ")));
    enable(&mut net.brokers[0], "b", false);
    enable(&mut net.brokers[1], "c", true);
    play(&mut net, "pass 30");
    assert_eq!(crate::federation::status(net.brokers[2].engine.state()).blocked[0].waiting, 10_000);
    enable(&mut net.brokers[0], "b", true);
    play(&mut net, &format!("pass 40\nc: got S = {}", numbers.join(" ")));
}

#[test]
fn a_predecessor_that_will_never_arrive_costs_no_tick() {
    let mut net = linked(LINE);
    let settings =
        LinkSettings { exclude: vec![DestinationPattern::topic("t/secret")], ..LinkSettings::default() };
    net.link(1, "c", 2, settings);
    play(
        &mut net,
        &format!(
            "b: {SUBSCRIBE}
             pass 2
             a: publish topic://t/x 1
             c: {SUBSCRIBE}
             a: publish topic://t/x 2
             c: got S = 2
             a: publish topic://t/secret 3; publish topic://t/x 4
             c: got S = 4"
        ),
    );
}

#[test]
fn a_new_route_does_not_overtake_the_backlog_of_a_link_that_is_down() {
    let mut net = linked(&[(0, 1), (1, 2), (0, 2)]);
    play(&mut net, &format!("c: {SUBSCRIBE}\npass 2\na: publish topic://t/x 1"));
    net.barred = Some([0, 2]);
    net.cut_at(&[0, 2]);
    continue_with(&mut net.brokers[0], "publish topic://t/x 2 3");
    play(&mut net, "a: publish topic://t/x 4\npass 3\nc: got S = 1 2 3 4");
    net.barred = None;
    play(&mut net, "pass 40\nc: got S =");
}

#[test]
fn held_publications_share_one_wait_for_a_full_channel() {
    let mut net = linked(LINE);
    play(&mut net, "c: channel t/y capacity=1; object t/y::slow");
    let mut net = with_gap(net);
    enable(&mut net.brokers[1], "c", false);
    enable(&mut net.brokers[0], "b", true);
    play(&mut net, "pass 3\na: publish topic://t/y 3..7");
    enable(&mut net.brokers[0], "b", false);
    enable(&mut net.brokers[1], "c", true);
    play(&mut net, "pass 3");
    resolve(&mut net, 2, "b");
    // One wait lasts 10 seconds.
    play(&mut net, "pass 5\nc: stored t/y = 2; stored DLQ =");
    assert_eq!(blocked(&net, 2), 1);
    play(&mut net, "pass 8\nc: stored t/y = 2; stored DLQ = 3..7");
    assert_eq!(blocked(&net, 2), 0);
}

#[test]
fn a_salvage_that_has_lost_the_origins_does_not_take_a_subscriptions_backlog_again() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "b: consume S topic://t/# durable=S credit=0\npass 2\na: publish topic://t/x 1 2");
    let mut mending = Mending::new([2; 16], BTreeMap::new());
    mending.gap();
    let mut checkpoint = Vec::new();
    net.brokers[1].engine.snapshot(&mut |piece| checkpoint.extend(decode_step(piece).unwrap()));
    checkpoint.retain(|record| !matches!(record, Record::OriginsKnown { .. }));
    checkpoint.into_iter().for_each(|record| mending.record(record));
    net.crash(1);
    net.brokers[1].start_from_checkpoint(&mending.finish(true, &mut |_| true).pieces);
    net.cut();
    play(&mut net, "pass 40");
    let state = net.brokers[1].engine.state();
    let backlog: u64 = state.all_stores().filter(|it| it.backlog_of.is_some()).map(|it| it.log.len()).sum();
    assert_eq!(backlog, 2);
    play(&mut net, &format!("b: {SUBSCRIBE}\na: publish topic://t/x 3\npass 3"));
    assert_eq!(texts(&net, 1, "S"), ["1", "2", "3"]);
}

#[test]
fn a_leaf_keeps_the_order_when_its_cheaper_hub_fails() {
    let mut net = Network::with_leaves(&["a", "b", "c", "d"], 2);
    for (from, name, to, cost) in
        [(0, "b", 1, 1), (2, "a", 0, 5), (2, "b", 1, 1), (3, "a", 0, 1), (3, "b", 1, 1)]
    {
        net.link(from, name, to, LinkSettings { cost, ..LinkSettings::default() });
    }
    play(&mut net, &format!("pass 2\nd: {SUBSCRIBE}\npass 20"));
    continue_with(&mut net.brokers[2], "publish topic://t/x 1");
    net.down = Some(1);
    net.cut_at(&[1]);
    play(&mut net, "pass 2\nc: publish topic://t/x 2\npass 5\nd: got S = 1 2");
    net.down = None;
    play(&mut net, "pass 40\nd: got S =");
}

#[test]
fn a_held_publication_reaches_a_channel_that_has_left_the_topic_mode_meanwhile() {
    let mut net = linked(LINE);
    play(&mut net, "c: channel t/y; object t/y::S");
    let mut net = with_gap(net);
    enable(&mut net.brokers[1], "c", false);
    enable(&mut net.brokers[0], "b", true);
    play(&mut net, "pass 3\nc: channel t/y can_receive=true; stored t/y =");
    resolve(&mut net, 2, "b");
    play(&mut net, "pass 2\nc: stored t/y = 2");
}

#[test]
fn a_publication_that_is_held_for_a_wildcard_is_resent_to_a_channel_that_has_left_the_topic_mode() {
    let mut net = linked(LINE);
    play(&mut net, "c: channel t/y; object t/y::S");
    let mut net = with_gap_after(net, "c: channel t/y can_receive=true");
    enable(&mut net.brokers[0], "b", true);
    play(&mut net, "pass 20\nc: got S = 1 2; stored t/y = 2");
}
