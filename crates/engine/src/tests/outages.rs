//! One producer's order holds while brokers that have its messages are unreachable (NET-1307).

use super::links::define;
use super::meaning::{linked, play, stuck};
use super::network::Network;
use super::owners::{part, star};
use super::rerouting::{
    KEYS, bar, move_without_entry_broker, resolve, restart, square, square_over_b, stop, texts,
};
use super::twins::{network, network_with_leaves};
use super::virtual_topics::configure;
use crate::admin::{Disposal, NetworkRequest, Request, Retirement};
use postroad_model::definition::{Definition, LinkSettings, Noun};
use postroad_testkit::proves;

fn assert_stuck(net: &mut Network, broker: usize, part: &str) {
    let lines = stuck(net, broker);
    assert!(lines.iter().any(|line| line.contains(part)), "{lines:?}");
}

#[test]
fn messages_wait_for_their_entry_broker_also_if_their_holders_restart() {
    for (settings, facts) in KEYS {
        for holders in [&[2][..], &[1, 2]] {
            let mut net = star();
            play(&mut net, &format!("abcd: queue jobs {settings}\nc: consume C jobs credit=1"));
            play(&mut net, &format!("a: publish jobs 0..8{facts}\nc: got C = 0; ack C 0"));
            stop(&mut net, 0);
            holders.iter().for_each(|holder| restart(&mut net, *holder));
            play(&mut net, "pass 3\nd: consume D jobs\npass 9\nd: got D =");
            assert_stuck(&mut net, 1, "jobs 6: to preserve ordering");
            net.down = None;
            play(&mut net, "pass 30");
            assert_eq!(texts(&net, 3, "D"), ["1", "2", "3", "4", "5", "6", "7", "8"]);
        }
    }
}

/// Messages 1 and 2 have come to `d` over `c`. They return over `b`, which stops with them.
fn lose_relay_of_return(settings: &str, facts: &str) -> Network {
    let mut net = square();
    bar(&mut net, [0, 1]);
    play(&mut net, &format!("ad: queue jobs {settings}\nd: consume D jobs credit=1"));
    play(&mut net, &format!("a: publish jobs 0..2{facts}\nd: got D = 0; ack D 0"));
    net.barred = None;
    play(&mut net, "pass 2");
    net.stalled = Some(1);
    play(
        &mut net,
        &format!("d: close D\npass 1\na: consume A jobs; publish jobs 3{facts}\nb: view a depth=2"),
    );
    net.held.clear();
    net.stalled = None;
    stop(&mut net, 1);
    net
}

#[test]
fn later_messages_wait_for_a_relay_that_fails_with_returning_ones() {
    for ((settings, facts), restarts) in KEYS.into_iter().zip([true, false]) {
        let mut net = lose_relay_of_return(settings, facts);
        if restarts {
            restart(&mut net, 3);
        }
        play(&mut net, "pass 30\na: got A =");
        assert_stuck(&mut net, 0, "in doubt on a link of broker 'd'");
        assert_stuck(&mut net, 3, "may still be at broker 'b'");
        net.down = None;
        play(&mut net, "pass 3");
        assert_eq!(texts(&net, 0, "A"), ["1", "2", "3"]);
    }
    let mut net = lose_relay_of_return("exclusive=true", "");
    play(&mut net, "pass 9");
    resolve(&mut net, 3, "b");
    play(&mut net, "pass 2\na: got A = 3");
}

/// In a star, the consumer's broker `c` stops with messages 1 and 2 from `a`. A consumer attaches at `next`, and `a` sends 3.
fn lose_owner(settings: &str, facts: &str, next: &str) -> Network {
    let mut net = star();
    play(&mut net, &format!("abcd: queue jobs {settings}\nc: consume C jobs credit=1"));
    play(&mut net, &format!("a: publish jobs 0..2{facts}\nc: got C = 0; ack C 0\npass 9"));
    restart(&mut net, 2);
    stop(&mut net, 2);
    play(&mut net, &format!("{next}: consume N jobs\na: publish jobs 3{facts}\npass 9\n{next}: got N ="));
    net
}

#[test]
fn later_messages_wait_for_a_consumers_broker_that_holds_earlier_ones() {
    for (settings, facts) in KEYS {
        for (next, at, restarts) in [("a", 0, None), ("b", 1, Some(0)), ("d", 3, Some(1))] {
            let mut net = lose_owner(settings, facts, next);
            restarts.into_iter().for_each(|broker| restart(&mut net, broker));
            play(&mut net, &format!("pass 70\n{next}: got N ="));
            assert_stuck(
                &mut net,
                0,
                "jobs 1: to preserve ordering, the messages are waiting for earlier messages that may still be at broker 'c'",
            );
            assert_stuck(&mut net, 1, "may still be at broker 'c', whose link is down");
            net.down = None;
            play(&mut net, "pass 70");
            assert_eq!(texts(&net, at, "N"), ["1", "2", "3"]);
        }
    }
    proves("NET-1307");
}

#[test]
fn a_time_limit_ends_the_wait_for_a_consumers_broker() {
    for (settings, facts) in KEYS {
        let mut net = lose_owner(&format!("order_timeout=20000 {settings}"), facts, "d");
        play(&mut net, "pass 25\nd: got N = 3");
        net.down = None;
        play(&mut net, "pass 70");
        assert_eq!(texts(&net, 3, "N"), ["3", "1", "2"]);
    }
    proves("NET-1309");
}

#[test]
fn an_operator_ends_the_wait_for_a_consumers_broker_at_its_peer() {
    let mut net = lose_owner("exclusive=true", "", "d");
    resolve(&mut net, 1, "c");
    play(&mut net, "pass 3\nd: got N = 3");
}

#[test]
fn an_isolated_broker_keeps_its_later_messages_from_its_own_consumers() {
    for ((settings, facts), restarts) in KEYS.into_iter().flat_map(|key| [(key, false), (key, true)]) {
        let mut net = network(&vec![(0, None, 9)]);
        play(&mut net, &format!("ab: queue jobs {settings}\nb: consume B jobs credit=1"));
        play(&mut net, &format!("a: publish jobs 0..1{facts}\nb: got B = 0; ack B 0; close B"));
        stop(&mut net, 1);
        if restarts {
            restart(&mut net, 0);
        }
        play(&mut net, &format!("a: consume A jobs; publish jobs 2{facts}\npass 9\na: got A ="));
        net.down = None;
        play(&mut net, "pass 3");
        assert_eq!(texts(&net, 0, "A"), ["1", "2"]);
    }
}

#[test]
fn an_isolated_broker_waits_for_messages_that_a_former_owner_has_passed_on() {
    for (settings, facts) in KEYS {
        let mut net = linked(&[(0, 1), (1, 2)]);
        play(&mut net, &format!("abc: queue jobs {settings}\nb: consume B jobs credit=1"));
        play(&mut net, &format!("a: publish jobs 0..2{facts}\nb: got B = 0; ack B 0"));
        stop(&mut net, 0);
        play(
            &mut net,
            "b: close B\nc: consume C jobs credit=1\npass 9\nc: got C = 1; ack C 1; stored jobs = 2",
        );
        net.down = None;
        play(&mut net, "pass 70");
        stop(&mut net, 0);
        play(&mut net, &format!("c: close C\na: consume A jobs; publish jobs 3{facts}\npass 9\na: got A ="));
        net.down = None;
        play(&mut net, "pass 70");
        assert_eq!(texts(&net, 0, "A"), ["2", "3"]);
    }
}

#[test]
fn a_former_owner_can_stop_while_the_new_one_has_a_backlog() {
    let mut net = star();
    play(&mut net, "acd: queue jobs exclusive=true\nc: consume C jobs credit=0\na: publish jobs 1");
    play(&mut net, "c: close C\nd: consume D jobs credit=0\npass 15\nd: stored jobs = 1");
    stop(&mut net, 2);
    play(&mut net, "pass 7\na: publish jobs 2\npass 1\nd: stored jobs = 1 2");
}

#[test]
fn keys_whose_messages_were_consumed_fail_over() {
    let mut net = star();
    play(&mut net, "acd: queue jobs; queue solo exclusive=true\nc: consume C jobs; consume S solo");
    play(&mut net, "a: publish jobs 1{group=g} 2{group=h}; publish solo 3\nc: ack C 2; ack S 3\npass 3");
    stop(&mut net, 2);
    play(
        &mut net,
        "d: consume D jobs; consume S solo\na: publish jobs 4{group=g} 5{group=h} 6; publish solo 7",
    );
    play(&mut net, "pass 7\nd: got S = 7; publish jobs 8{group=g}");
    let mut got = texts(&net, 3, "D");
    got.sort_unstable();
    assert_eq!(got, ["5", "6", "8"]);
}

#[test]
fn the_backlog_of_other_producers_keeps_no_consumed_key_in_doubt() {
    let mut net = network(&vec![(0, None, 9), (0, None, 9)]);
    play(&mut net, "abc: queue jobs\na: consume A jobs credit=1\nb: publish jobs 1{group=g}\na: ack A 1");
    play(&mut net, "a: publish jobs 2..2100\nc: publish jobs 0{group=h}\npass 3");
    stop(&mut net, 0);
    play(&mut net, "b: consume B jobs; publish jobs 2{group=g}\npass 7\nb: got B = 2");
}

#[test]
fn a_busy_producer_keeps_no_other_one_in_doubt() {
    let mut net = star();
    play(
        &mut net,
        "acd: queue jobs exclusive=true\nc: consume C jobs\na: publish jobs 1\nd: publish jobs 2\nc: ack C 1\npass 3",
    );
    stop(&mut net, 0);
    play(&mut net, "a: consume A jobs; publish jobs 3\npass 7\na: got A = 3");
}

#[test]
fn a_former_owner_whose_messages_wait_at_the_hub_is_not_awaited() {
    let mut net = move_without_entry_broker();
    stop(&mut net, 2);
    play(&mut net, "pass 1\nb: publish jobs 9\nd: got D = 9");
}

#[test]
fn nothing_waits_for_an_owner_that_no_longer_shares_the_queue() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "ab: queue jobs exclusive=true\nb: consume B jobs credit=0\na: publish jobs 1");
    stop(&mut net, 1);
    let exclude = serde_json::from_str(r#"[{"kind": "queue", "match": "jobs"}]"#).unwrap();
    let settings = LinkSettings::clone(&net.brokers[0].engine.state().federation.link("b").unwrap().settings);
    define(&mut net.brokers[0], "b", Definition::Link(Box::new(LinkSettings { exclude, ..settings })));
    play(&mut net, "a: consume A jobs; publish jobs 2\npass 7\na: got A =");
    net.down = None;
    play(&mut net, "pass 30\na: got A = 2");
}

#[test]
fn messages_return_over_more_brokers_than_addressed_ones_may_pass() {
    let mut net = linked(&[(0, 1), (1, 2), (2, 3)]);
    configure(&mut net, "ab", |settings| settings.max_hops = 1);
    play(
        &mut net,
        "ad: queue jobs exclusive=true\nd: consume D jobs credit=0\na: publish jobs 1..2\nd: close D\npass 1",
    );
    play(&mut net, "a: consume A jobs; publish jobs 3\npass 3\na: got A = 1..3\nabcd: stored DLQ =");
}

#[test]
fn messages_stay_in_doubt_after_their_consumer_has_reconnected_or_their_relay_has_failed() {
    for relay_fails in [false, true] {
        let mut net =
            square_over_b("acd: queue jobs exclusive=true\nd: consume D jobs credit=0\na: publish jobs 1");
        net.barred = None;
        if relay_fails {
            stop(&mut net, 1);
        } else {
            play(&mut net, "d: close D\npass 2\nd: consume E jobs credit=0");
        }
        // The transit queue at `b` ends meanwhile.
        play(&mut net, "pass 70");
        net.also_down = Some(3);
        restart(&mut net, 3);
        play(&mut net, "c: consume C jobs\na: publish jobs 2\npass 12\nc: got C =");
        net.also_down = None;
        play(&mut net, "pass 9");
        assert_eq!(texts(&net, 2, "C"), ["1", "2"]);
    }
}

/// The relay `b` stops. `d` notices that at once, and `a` only after a script.
fn lose_relay_unnoticed(net: &mut Network, script: &str) {
    (net.down, net.barred) = (Some(1), None);
    net.crash(1);
    net.cut_at(&[1, 3]);
    play(net, script);
    net.cut_at(&[1]);
}

#[test]
fn a_recall_without_the_lost_relay_holds_up_nothing_that_has_arrived() {
    let mut net =
        square_over_b("acd: queue jobs exclusive=true\nd: consume D jobs credit=0\na: publish jobs 1");
    lose_relay_unnoticed(&mut net, "pass 7\na: publish jobs 2\npass 30\nd: stored jobs = 1");
    play(&mut net, "pass 9\nd: stored jobs = 1 2");
}

#[test]
fn a_relay_that_had_nothing_left_holds_up_nothing_after_a_restart() {
    let mut net = square_over_b(
        "ad: queue jobs exclusive=true\nd: consume D jobs\na: publish jobs 1\nd: got D = 1; ack D 1",
    );
    net.barred = None;
    play(&mut net, "pass 6");
    restart(&mut net, 0);
    stop(&mut net, 1);
    play(&mut net, "a: publish jobs 2\npass 7\nd: got D = 2");
}

fn retire(net: &mut Network, at: usize, name: &str) {
    let order = Retirement { name: name.to_owned(), disposal: Some(Disposal::DeadLetters), only_here: false };
    net.brokers[at].ask(Request::Network(NetworkRequest::Retire(Box::new(order)))).unwrap();
}

#[test]
fn returning_messages_go_on_when_their_entry_broker_is_retired() {
    for at in [1, 3] {
        let mut net = move_without_entry_broker();
        retire(&mut net, at, "a");
        play(&mut net, "pass 3\nd: got D = 1..6\nbcd: stored DLQ =");
    }
}

/// The leaf `b` has sent messages to the leaf `c`, and is removed. Then the consumer moves to the leaf `d`.
fn move_after(remove: impl Fn(&mut Network)) -> Network {
    let mut net = network_with_leaves(&vec![(0, None, 9); 3], 3);
    play(&mut net, "bcd: queue jobs exclusive=true\nc: consume C jobs credit=0\nb: publish jobs 1..3");
    stop(&mut net, 1);
    play(&mut net, "pass 2");
    remove(&mut net);
    play(&mut net, "pass 70\nd: consume D jobs\nc: close C\npass 9");
    net
}

#[test]
fn the_messages_of_a_removed_leaf_reach_the_next_consumer() {
    play(&mut move_after(|net| retire(net, 0, "b")), "d: got D = 1..3\nacd: stored DLQ =");

    let mut net = move_after(|net| {
        net.brokers[0].ask(Request::DeleteDefinition { noun: Noun::Link, name: "b".into() }).unwrap();
    });
    play(&mut net, "a: view $way/b depth=3\nd: got D =");
    assert_stuck(&mut net, 0, "postroad link resolve c");
    resolve(&mut net, 0, "c");
    play(&mut net, "pass 3\nd: got D = 1..3\nacd: stored DLQ =");
}

#[test]
fn a_former_owner_keeps_the_order_of_messages_that_came_over_two_routes() {
    for (settings, facts) in KEYS {
        // `d` reaches `f` over `c` and over `e`. The message that has passed `c` can take only the latter route.
        let mut net = linked(&[(0, 1), (0, 2), (1, 3), (2, 3), (3, 4), (4, 5), (2, 5)]);
        bar(&mut net, [0, 2]);
        play(&mut net, &format!("abcdef: queue jobs {settings}\nd: consume D jobs credit=1"));
        play(&mut net, &format!("a: publish jobs 0..1{facts}\nd: got D = 0; ack D 0"));
        net.barred = None;
        play(&mut net, "pass 9");
        bar(&mut net, [1, 3]);
        play(&mut net, &format!("pass 9\na: publish jobs 2{facts}\npass 9\nd: stored jobs = 1 2"));
        restart(&mut net, 3);
        stop(&mut net, 3);
        play(&mut net, &format!("f: consume F jobs\npass 9\nf: publish jobs 9{facts}\nf: got F = 9"));
        play(&mut net, &format!("c: queue jobs paused=true {settings}"));
        net.down = None;
        play(&mut net, &format!("pass 40\nc: queue jobs paused=false {settings}\npass 30"));
        assert_eq!(texts(&net, 5, "F"), ["9", "1", "2"]);
    }
}

#[test]
fn messages_go_home_if_their_entry_broker_returns_during_a_claim() {
    for (settings, facts) in KEYS {
        // All four brokers are linked with each other. `d` hangs, and so delays the claim of `b`.
        let mut net = network(&vec![(0, None, 9), (0, Some(1), 9), (0, Some(1), 9)]);
        let link = LinkSettings::clone(&net.brokers[3].engine.state().federation.link("a").unwrap().settings);
        net.link(3, "c", 2, link);
        let mut net = net;
        play(&mut net, &format!("abcd: queue jobs {settings}\na: consume A jobs credit=1"));
        play(&mut net, &format!("c: publish jobs 0..1{facts}\na: got A = 0; ack A 0"));
        stop(&mut net, 2);
        play(&mut net, "pass 7");
        (net.stalled, net.is_mute) = (Some(3), true);
        play(&mut net, "a: close A\nb: consume B jobs\npass 1");
        net.down = None;
        play(&mut net, &format!("pass 3\nc: publish jobs 2{facts}; stored jobs = 1 2"));
        net.stalled = None;
        play(&mut net, "pass 3\nb: got B = 1 2");
    }
}

#[test]
fn a_consumers_broker_that_has_restarted_delivers_its_backlog_without_its_links() {
    for ((settings, facts), seconds) in KEYS.into_iter().flat_map(|key| [(key, 0), (key, 3)]) {
        let mut net = star();
        play(&mut net, &format!("abcd: queue jobs {settings}\nc: consume C jobs credit=1"));
        play(&mut net, &format!("a: publish jobs 0..2{facts}\nc: got C = 0; ack C 0"));
        restart(&mut net, 2);
        if seconds > 0 {
            play(&mut net, &format!("pass {seconds}"));
        }
        stop(&mut net, 1);
        play(&mut net, &format!("pass 9\nc: consume N jobs\na: publish jobs 3{facts}\npass 1"));
        assert_eq!(texts(&net, 2, "N"), ["1", "2"]);
        net.down = None;
        play(&mut net, "pass 30");
        assert_eq!(texts(&net, 2, "N"), ["1", "2", "3"]);
    }
}

#[test]
fn a_backlog_stays_at_its_consumers_broker_across_a_restart() {
    for (settings, facts) in KEYS {
        let mut net = star();
        play(&mut net, &format!("abcd: queue jobs {settings}\nc: consume C jobs credit=1"));
        play(&mut net, &format!("a: publish jobs 0..2{facts}\nc: got C = 0; ack C 0"));
        restart(&mut net, 2);
        play(&mut net, "pass 9");
        play(&mut net, "c: consume N jobs\npass 1\nc: got N = 1 2");
        let state = net.brokers[2].engine.state();
        assert_eq!(state.stores[state.queues["b"]].next_id, 1, "messages have left for their entry broker");
    }
}

#[test]
fn a_relay_that_has_become_the_owner_and_restarts_keeps_its_messages_behind_those_of_the_former_owner() {
    let mut net = network(&vec![(0, None, 2), (1, None, 2)]);
    play(&mut net, "abc: queue jobs exclusive=true\nc: consume C jobs credit=0\na: publish jobs 1..4");
    restart(&mut net, 2);
    stop(&mut net, 2);
    play(&mut net, "pass 9\nb: consume B jobs\npass 9\nb: got B =");
    restart(&mut net, 1);
    net.down = None;
    play(&mut net, "pass 70\nb: consume N jobs\npass 30");
    assert_eq!(texts(&net, 1, "N"), ["1", "2", "3", "4"]);
}

#[test]
fn a_broker_that_crashes_while_its_backlog_returns_delivers_no_later_part_of_it() {
    let mut net = network(&vec![(0, None, 2_000)]);
    play(&mut net, "ab: queue jobs exclusive=true\nb: consume B jobs credit=0\na: publish jobs 1..1200");
    play(&mut net, "pass 1\nb: view jobs depth=1200");
    let before = net.brokers[1].synced.len();
    play(&mut net, "a: consume A jobs credit=0\nb: close B\npass 1\nb: view jobs depth=0");
    let steps = net.brokers[1].synced.clone();
    let is_halfway = |length: &usize| {
        net.brokers[1].start_from(steps[..*length].to_vec());
        let state = net.brokers[1].engine.state();
        (1..1_200).contains(&state.stores[state.queues["jobs"]].log.len())
    };
    let length = (before..steps.len()).find(is_halfway).unwrap();
    play(&mut net, "a: close A");
    for has_returned in [false, true] {
        net.down = None;
        restart(&mut net, 1);
        net.brokers[1].start_from(steps[..length].to_vec());
        if has_returned {
            play(&mut net, "pass 9\nb: view a depth=0");
        }
        stop(&mut net, 0);
        restart(&mut net, 1);
        play(&mut net, "b: consume N jobs\npass 9\nb: got N =");
    }
}

#[test]
fn a_relay_that_was_once_the_exclusive_owner_keeps_the_order_of_another_brokers_group() {
    let mut net = network(&vec![(0, None, 2), (1, None, 2)]);
    play(&mut net, "b: queue jobs exclusive=true; consume B jobs\nac: queue jobs\na: publish jobs 0");
    play(&mut net, "b: got B = 0; ack B 0; close B; queue jobs exclusive=false\npass 9");
    play(&mut net, "c: consume C jobs credit=1\na: publish jobs 1..5{group=g}\nc: got C = 1; ack C 1");
    play(&mut net, "b: view jobs depth=2; queue jobs exclusive=true; consume N jobs\npass 9");
    assert_eq!(texts(&net, 1, "N"), ["2", "3", "4", "5"]);
}

#[test]
fn a_subscriber_at_a_relay_that_is_left_alone_gets_the_publications_there() {
    let mut net = network(&vec![(0, None, 2), (1, None, 2), (2, None, 2)]);
    let subscribe = "topic://news durable=s conn=app";
    play(&mut net, "abcd: topic news subscriptions=network\npass 1");
    play(&mut net, &format!("d: consume D {subscribe} credit=0\npass 1\na: publish topic://news 1..4"));
    part(&mut net, true);
    play(&mut net, &format!("pass 9\nc: consume C {subscribe}\npass 9\nc: got C = 3 4"));
}

#[test]
fn returning_messages_go_on_when_the_last_link_is_deleted() {
    let mut net = network(&vec![(0, None, 2), (1, None, 2), (2, None, 2)]);
    play(&mut net, "abcd: queue jobs exclusive=true\nd: consume D jobs credit=0\na: publish jobs 1..4");
    part(&mut net, true);
    play(&mut net, "pass 9\nc: consume C jobs\npass 9\nc: got C =");
    assert_stuck(&mut net, 2, "jobs 2: to preserve ordering");
    for name in ["d", "b"] {
        net.brokers[2].ask(Request::DeleteDefinition { noun: Noun::Link, name: name.into() }).unwrap();
    }
    play(&mut net, "pass 1\nc: got C = 3 4");
}

#[test]
fn later_messages_wait_for_a_consumers_broker_that_was_renamed() {
    let mut net = star();
    play(&mut net, "abcd: queue jobs exclusive=true\nc: consume C jobs credit=0\nb: publish jobs 1..2");
    net.brokers[2].settings.name = "e".into();
    restart(&mut net, 2);
    net.link(1, "e", 2, LinkSettings::default());
    play(&mut net, "pass 9");
    stop(&mut net, 2);
    play(&mut net, "pass 9\nd: consume D jobs\nb: publish jobs 3\npass 30\nd: got D =");
    net.down = None;
    play(&mut net, "pass 70");
    assert_eq!(texts(&net, 3, "D"), ["1", "2", "3"]);
}

#[test]
fn a_claim_that_is_given_up_does_not_end_the_route_over_a_relay_that_has_answered_it() {
    for (settings, facts) in KEYS {
        let mut net = square();
        bar(&mut net, [0, 2]);
        play(&mut net, &format!("acd: queue jobs {settings}\nd: consume D jobs credit=1"));
        play(&mut net, &format!("a: publish jobs 0{facts}\nd: got D = 0; ack D 0"));
        // The answer of `b` overtakes message 1, which then waits there on its way home.
        net.stalled = Some(0);
        play(&mut net, &format!("a: publish jobs 1{facts}\nd: close D\nc: consume C jobs credit=0"));
        play(&mut net, &format!("c: publish jobs 9{facts}\npass 1"));
        net.stalled = Some(1);
        play(&mut net, "pass 1\nb: view a depth=1\nc: close C\npass 2");
        net.held.clear();
        (net.stalled, net.barred) = (None, None);
        stop(&mut net, 1);
        play(&mut net, &format!("pass 9\na: consume A jobs; publish jobs 2{facts}\npass 20"));
        net.down = None;
        play(&mut net, "pass 30");
        let got = texts(&net, 0, "A");
        assert_eq!(Vec::from_iter(got.into_iter().filter(|it| *it != "9")), ["1", "2"]);
    }
}

#[test]
fn messages_that_are_divided_after_their_entry_broker_was_lost_wait_for_it() {
    for (settings, facts) in KEYS {
        // A row from `a` to `c`, which has the neighbours `d` and `e`. At most two messages wait at `d`.
        let mut net = network(&vec![(0, None, 9), (1, None, 9), (2, None, 2), (2, None, 9)]);
        play(&mut net, &format!("abcde: queue jobs {settings}\nb: consume B jobs credit=1"));
        play(&mut net, &format!("a: publish jobs 0..6{facts}\nb: got B = 0; ack B 0"));
        stop(&mut net, 0);
        play(&mut net, "pass 70\nb: close B\nc: consume C jobs credit=0\npass 9\nc: stored jobs = 1..6");
        play(&mut net, "c: close C\nd: consume D jobs credit=0\npass 9\nd: stored jobs = 1 2");
        play(&mut net, "d: close D\ne: consume E jobs\npass 30");
        net.down = None;
        play(&mut net, "pass 30");
        assert_eq!(texts(&net, 4, "E"), ["1", "2", "3", "4", "5", "6"]);
    }
}

#[test]
fn messages_that_must_go_back_stay_before_the_later_ones_of_their_lost_entry_broker() {
    for (settings, facts) in KEYS {
        let mut net = network(&vec![(0, None, 9), (1, None, 9)]);
        play(&mut net, &format!("abc: queue jobs {settings}\nb: consume B jobs credit=1"));
        play(&mut net, &format!("a: publish jobs 0..2{facts}\nb: got B = 0; ack B 0"));
        stop(&mut net, 0);
        play(&mut net, "pass 70\nb: close B\nc: consume C jobs credit=0\npass 9\nc: stored jobs = 1 2");
        play(&mut net, "c: close C\nb: consume B2 jobs credit=0\npass 20");
        net.down = None;
        play(
            &mut net,
            &format!("pass 9\na: publish jobs 3{facts}\npass 2\nb: close B2\na: consume A jobs\npass 9"),
        );
        assert_eq!(texts(&net, 0, "A"), ["1", "2", "3"]);
    }
}

#[test]
fn later_messages_wait_for_an_owner_that_has_won_in_a_partition_and_got_earlier_ones_since() {
    for (settings, facts) in KEYS {
        let mut net = linked(&[(0, 1), (1, 2)]);
        bar(&mut net, [1, 2]);
        play(&mut net, &format!("abc: queue jobs {settings}\nb: consume B jobs credit=0"));
        play(&mut net, &format!("a: publish jobs 1{facts}\npass 9\nb: close B\npass 9"));
        play(&mut net, &format!("c: consume C jobs credit=1; publish jobs 9{facts}; got C = 9"));
        net.barred = None;
        play(&mut net, "pass 9\nb: stored jobs =");
        stop(&mut net, 2);
        play(&mut net, &format!("pass 9\na: consume A jobs; publish jobs 2{facts}\npass 20\na: got A ="));
        play(&mut net, "c: ack C 9; close C");
        net.down = None;
        play(&mut net, "pass 30\na: got A = 1 2");
    }
}
