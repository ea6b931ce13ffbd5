//! The order of messages between brokers: exclusive queues and groups when their route changes, and priorities in transmission queues.

use super::meaning::{linked, play, stuck};
use super::network::Network;
use super::owners::star;
use super::script::{attempted, continue_with};
use super::twins::network;
use crate::admin::{LinkOrder, Request};
use crate::command::{Command, FlowEvent};
use crate::effect::Effect;
use crate::federation::testing::Link;
use crate::federation::testing::talk;
use crate::federation::testing::{agreement, waits, withdraw_link};
use postroad_model::definition::LinkSettings;
use postroad_testkit::proves;

/// The settings of a queue and the facts of its messages, for each kind of key.
pub(super) const KEYS: [(&str, &str); 2] = [("exclusive=true", ""), ("", "{group=g}")];

/// Brokers `a`, `b` and `c`, each linked with the others. At most two messages wait behind each link.
fn triangle(settings: &str) -> Network {
    let mut net = network(&vec![(0, None, 2), (0, Some(1), 2)]);
    play(&mut net, &format!("pass 2\nabc: queue jobs {settings}"));
    net
}

pub(super) fn bar(net: &mut Network, pair: [usize; 2]) {
    net.barred = Some(pair);
    net.cut_at(&pair);
}

/// Runs a script at `a`, whose transfers are lost on the way.
pub(super) fn send_in_vain(net: &mut Network, script: &str) {
    continue_with(&mut net.brokers[0], script);
    net.carry_out(0);
}

#[test]
fn later_messages_wait_behind_one_in_doubt_while_the_owner_is_reachable_over_another_route() {
    for (settings, facts) in KEYS {
        let mut net = triangle(settings);
        play(&mut net, &format!("b: consume B jobs\na: publish jobs 1{facts}\nb: got B = 1; ack B 1"));
        send_in_vain(&mut net, &format!("publish jobs 2{facts}"));
        net.crash(1);
        net.cut_at(&[1]);
        net.barred = Some([0, 1]);
        play(
            &mut net,
            &format!("pass 2\nb: consume N jobs\na: publish jobs 3..4{facts}\npass 30\nb: got N ="),
        );
        assert!(stuck(&mut net, 0)[0].starts_with(
            "jobs 2: to preserve ordering, the messages are waiting for earlier messages in doubt on the link to broker 'b'"
        ));
        net.barred = None;
        play(&mut net, "pass 2\nb: got N = 2..4");
    }
    proves("NET-1305");
}

#[test]
fn a_message_in_doubt_holds_up_only_its_own_group() {
    let mut net = triangle("");
    play(&mut net, "b: consume B jobs\na: publish jobs 1{group=g} 2{group=h}\nb: got B = 1 2; ack B 1 2");
    send_in_vain(&mut net, "publish jobs 3{group=g}");
    bar(&mut net, [0, 1]);
    play(&mut net, "a: publish jobs 4{group=g} 5{group=h}\npass 2\nb: got B = 5");
    net.barred = None;
    play(&mut net, "pass 2\nb: got B = 3 4");
}

#[test]
fn an_operator_ends_the_wait_for_a_relay_that_is_gone() {
    let mut net = square();
    play(
        &mut net,
        "pass 2\nad: queue jobs exclusive=true\nd: consume D jobs\na: publish jobs 1\nd: got D = 1",
    );
    send_in_vain(&mut net, "publish jobs 2");
    bar(&mut net, [0, 1]);
    play(&mut net, "a: publish jobs 3\npass 90\nd: got D =");
    assert!(stuck(&mut net, 0)[0].contains("postroad link resolve"));
    let order = LinkOrder::Resolve { queue: None, delivered: false };
    net.brokers[0].ask(Request::Link { name: "b".to_owned(), order }).unwrap();
    play(&mut net, "pass 2\nd: got D = 2 3");
}

#[test]
fn messages_on_a_longer_route_are_not_overtaken_when_the_direct_link_returns() {
    for ((settings, facts), restarts) in KEYS.into_iter().flat_map(|key| [(key, false), (key, true)]) {
        let mut net = triangle(settings);
        bar(&mut net, [0, 1]);
        play(
            &mut net,
            &format!(
                "b: consume B jobs credit=1\na: publish jobs 1..9{facts}\nb: got B = 1\nc: view jobs depth=2"
            ),
        );
        net.barred = None;
        if restarts {
            net.crash(0);
            net.cut_at(&[0]);
        }
        play(&mut net, "pass 2\nb: credit B 20\npass 2");
        let got: Vec<&str> = net.brokers[1].consumers["B"].got.iter().map(|it| it.text.as_str()).collect();
        assert_eq!(got, ["1", "2", "3", "4", "5", "6", "7", "8", "9"]);
    }
}

#[test]
fn messages_in_doubt_with_an_owner_that_is_gone_delay_the_next_owner() {
    for next in ["a", "c"] {
        let mut net = linked(&[(0, 1), (0, 2)]);
        play(&mut net, &format!("abc: queue jobs exclusive=true\nb: consume B jobs\n{next}: consume N jobs"));
        send_in_vain(&mut net, "publish jobs 1");
        bar(&mut net, [0, 1]);
        play(&mut net, &format!("a: publish jobs 2\npass 7\n{next}: got N =\nb: close B"));
        net.barred = None;
        play(&mut net, &format!("pass 70\n{next}: got N = 1 2"));
    }
}

/// Brokers `a` and `d`, with one route over `b` and one over `c`.
pub(super) fn square() -> Network {
    network(&vec![(0, None, 9), (0, None, 9), (1, Some(2), 9)])
}

pub(super) fn restart(net: &mut Network, broker: usize) {
    net.crash(broker);
    net.cut_at(&[broker]);
}

pub(super) fn stop(net: &mut Network, broker: usize) {
    net.down = Some(broker);
    net.cut_at(&[broker]);
}

#[test]
fn a_queue_whose_routes_are_planned_in_a_later_turn_keeps_its_order() {
    let mut net = triangle("exclusive=true");
    let others: Vec<String> = (0..300).map(|n| format!("queue q{n}; consume C{n} q{n}")).collect();
    // Planning goes on behind the queue that was planned last, so `jobs` comes last.
    play(&mut net, &format!("b: {}\nb: consume B jobs", others.join("; ")));
    play(&mut net, "a: publish jobs 1\nb: got B = 1");
    let a = &mut net.brokers[0];
    a.runs_tasks = false;
    let jobs = a.engine.state().queues["jobs"];
    let peer = a.engine.state().federation.link("c").and_then(Link::peer).unwrap();
    withdraw_link(a.engine.storage(), &"c".into(), peer);
    for number in [2, 3] {
        attempted(a, &format!("publish jobs {number}")).unwrap();
        a.engine.broker.dispatch_queue(jobs);
        talk(&mut a.engine.broker);
    }
    a.runs_tasks = true;
    play(&mut net, "pass 1\nb: got B = 2 3");
}

#[test]
fn the_wait_for_a_relay_that_is_down_survives_a_restart() {
    for (settings, facts) in KEYS {
        let mut net = square();
        play(&mut net, &format!("pass 2\nad: queue jobs {settings}\nd: consume D jobs"));
        bar(&mut net, [0, 2]);
        play(&mut net, &format!("a: publish jobs 1{facts}\nd: got D = 1"));
        send_in_vain(&mut net, &format!("publish jobs 2{facts}"));
        stop(&mut net, 1);
        net.barred = None;
        restart(&mut net, 0);
        play(&mut net, &format!("a: publish jobs 3{facts}\npass 70\nd: got D ="));
        net.down = None;
        play(&mut net, "pass 2\nd: got D = 2 3");
    }
}

#[test]
fn after_a_restart_messages_in_doubt_with_an_owner_that_is_gone_delay_the_next_owner() {
    let mut net = triangle("exclusive=true");
    play(&mut net, "b: consume B jobs\nc: consume C jobs");
    send_in_vain(&mut net, "publish jobs 1");
    stop(&mut net, 1);
    restart(&mut net, 0);
    play(&mut net, "a: publish jobs 2\npass 12\nc: got C =\nb: close B");
    net.down = None;
    play(&mut net, "pass 70\nc: got C = 1 2");
}

#[test]
fn a_route_that_has_ended_is_remembered_over_a_restart() {
    let mut net = triangle("exclusive=true");
    bar(&mut net, [0, 1]);
    play(&mut net, "b: consume B jobs credit=0\na: publish jobs 1..4\nc: view jobs depth=2");
    bar(&mut net, [0, 2]);
    net.apart = true;
    play(&mut net, "pass 1");
    restart(&mut net, 0);
    (net.apart, net.barred) = (false, None);
    play(&mut net, "a: publish jobs 5\npass 2\nb: credit B 9\npass 2\nb: got B = 1..5");
}

#[test]
fn after_a_restart_an_ungrouped_message_in_doubt_holds_up_no_group() {
    let mut net = linked(&[(0, 1), (1, 2), (1, 3), (2, 3)]);
    play(&mut net, "abcd: queue jobs\nc: consume C jobs\na: publish jobs 1{group=g}\nc: got C = 1; ack C 1");
    net.stalled = Some(1);
    play(&mut net, "a: publish jobs 2");
    net.held.clear();
    net.stalled = None;
    bar(&mut net, [1, 2]);
    net.crash(1);
    net.cut_at(&[1]);
    play(&mut net, "pass 9\nc: publish jobs 3{group=h}\na: publish jobs 4{group=g}\npass 2\nc: got C = 3 4");
}

/// Messages 1 and 2 of group `g` are on their way home from `b` to `a` when that link fails. `c` is their next owner.
fn interrupted_return(in_doubt: bool) -> Network {
    let mut net = triangle("");
    play(&mut net, "b: consume B jobs credit=1\na: publish jobs 0{group=g}\nb: got B = 0; ack B 0");
    play(&mut net, "a: publish jobs 1..2{group=g}\nb: view jobs depth=2; close B");
    if in_doubt {
        net.stalled = Some(1);
    } else {
        // The neighbour gives no credit, so the messages wait in the transmission queue.
        let b = &mut net.brokers[1].engine.broker;
        let over = b.storage.state.queues["a"];
        let flow = b.storage.state.stores[over].consumers.iter().next().copied().unwrap();
        b.credit(flow, 0, false);
    }
    play(&mut net, "c: consume C jobs\na: publish jobs 3{group=g}\npass 2\nb: view a depth=2");
    net.held.clear();
    net.stalled = None;
    bar(&mut net, [0, 1]);
    net
}

#[test]
fn messages_go_home_over_another_route_if_their_link_fails() {
    play(&mut interrupted_return(false), "pass 2\nc: got C = 1..3");
}

#[test]
fn messages_in_doubt_on_their_way_home_hold_up_only_their_own_group() {
    for restarts in [false, true] {
        let mut net = interrupted_return(true);
        if restarts {
            restart(&mut net, 1);
        }
        play(&mut net, "pass 30\nc: got C =\na: publish jobs 4{group=h}\nc: got C = 4");
        assert!(stuck(&mut net, 0)[0].contains("in doubt on a link of broker 'b'"));
        assert!(stuck(&mut net, 1).iter().any(|line| line.contains("in doubt on the link to broker 'a'")));
        let order = LinkOrder::Resolve { queue: None, delivered: false };
        net.brokers[1].ask(Request::Link { name: "a".to_owned(), order }).unwrap();
        play(&mut net, if restarts { "pass 3\nc: got C = 1*1 2*1 3" } else { "pass 3\nc: got C = 1..3" });
    }
}

#[test]
fn net_stuck_gives_the_reason_of_a_peer_that_refuses_messages_in_doubt() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "ab: queue jobs exclusive=true\nb: consume B jobs");
    send_in_vain(&mut net, "publish jobs 1");
    let a = &mut net.brokers[0];
    let jobs = a.engine.state().queues["jobs"];
    let line =
        a.engine.state().federation.outflows().of_queue(jobs).find_map(|flow| flow.attachment).unwrap();
    let event = FlowEvent::Ended { reason: "the disk is full".to_owned() };
    a.send(Command::Flow { conn: line.conn, attach: line.attach, event });
    continue_with(a, "publish jobs 2");
    agreement::review(&mut a.engine.broker, &"jobs".into());
    let line = &stuck(&mut net, 0)[0];
    assert!(line.contains("the disk is full") && !line.contains("link resolve"), "{line}");
}

/// In a square, messages from `a` have taken the route over `b`.
pub(super) fn square_over_b(script: &str) -> Network {
    over_b(square(), script)
}

fn over_b(mut net: Network, script: &str) -> Network {
    bar(&mut net, [0, 2]);
    play(&mut net, &format!("pass 2\n{script}"));
    net
}

/// Runs a script. The transfers of `b` are lost on the way.
fn relay_in_vain(net: &mut Network, script: &str) {
    net.stalled = Some(1);
    play(net, script);
    net.held.clear();
    net.stalled = None;
}

const SERVED_AT_D: &str =
    "acd: queue jobs exclusive=true\nd: consume D jobs\na: publish jobs 1\nd: got D = 1; ack D 1";

#[test]
fn the_wait_behind_a_relayed_message_in_doubt_survives_a_restart_of_the_relay() {
    let mut net = square_over_b(SERVED_AT_D);
    relay_in_vain(&mut net, "a: publish jobs 2");
    bar(&mut net, [1, 3]);
    play(&mut net, "pass 1\na: publish jobs 3\npass 10");
    restart(&mut net, 1);
    net.down = Some(1);
    play(&mut net, "pass 3");
    net.down = None;
    play(&mut net, "pass 10\nd: got D =");
    net.barred = None;
    play(&mut net, "pass 3\nd: got D = 2 3");
}

#[test]
fn a_local_consumer_waits_for_a_message_that_turns_out_to_be_at_the_relay() {
    let mut net = square_over_b(SERVED_AT_D);
    send_in_vain(&mut net, "publish jobs 2");
    // `b` stores it, and fails before it confirms or forwards it.
    for line in 0..net.lines() {
        (0..2).for_each(|end| _ = net.read(line, end, usize::MAX));
    }
    continue_with(&mut net.brokers[1], "view jobs depth=1");
    restart(&mut net, 1);
    (net.down, net.barred) = (Some(1), None);
    play(&mut net, "pass 1\nd: close D\na: consume A jobs; publish jobs 3\npass 9\na: got A =");
    net.down = None;
    play(&mut net, "pass 3");
    let got: Vec<&str> = net.brokers[0].consumers["A"].got.iter().map(|it| it.text.as_str()).collect();
    assert_eq!(got, ["2", "3"]);
}

#[test]
fn after_a_restart_of_the_sender_a_dead_owners_groups_wait() {
    let mut net = over_b(square(),
        "abcd: queue jobs\nd: consume D jobs\nd: publish jobs 0{group=g}\nb: consume B jobs; publish jobs 0{group=h}
             a: publish jobs 1{group=g} 2{group=h}\nd: got D = 0 1\nb: got B = 0 2; ack B 0",
    );
    restart(&mut net, 0);
    play(&mut net, "pass 2");
    send_in_vain(&mut net, "publish jobs 3{group=h}");
    stop(&mut net, 1);
    net.barred = None;
    play(&mut net, "pass 1\na: publish jobs 4{group=h}\npass 9\nd: got D =\nb: close B");
    net.down = None;
    play(&mut net, "pass 70");
    assert_eq!(texts(&net, 3, "D")[2..], ["2", "3", "4"]);
}

#[test]
fn a_relay_that_notices_a_lost_link_last_holds_up_only_the_messages_behind_its_own() {
    let mut net = square_over_b(SERVED_AT_D);
    net.barred = None;
    play(&mut net, "pass 2");
    relay_in_vain(&mut net, "a: publish jobs 2");
    net.barred = Some([1, 3]);
    net.cut_noticed_by([3, 1]);
    // The words of `b` are slow.
    (net.stalled, net.is_mute) = (Some(1), true);
    play(&mut net, "a: publish jobs 3\npass 3");
    net.stalled = None;
    play(&mut net, "pass 3\nc: publish jobs 4\nd: publish jobs 5\nd: got D = 4 5");
    net.barred = None;
    net.cut_at(&[1, 3]);
    play(&mut net, "pass 3\nd: got D = 2 3");
}

pub(super) fn resolve(net: &mut Network, at: usize, link: &str) {
    let order = LinkOrder::Resolve { queue: None, delivered: false };
    net.brokers[at].ask(Request::Link { name: link.to_owned(), order }).unwrap();
}

/// Message 2 is at `b` when that stops. The route over `c` is open.
fn lose_relay_with_message(settings: &str, facts: &str) -> Network {
    let mut net = square_over_b(&format!(
        "ad: queue jobs {settings}\nd: consume D jobs\na: publish jobs 1{facts}\nd: got D = 1; ack D 1"
    ));
    relay_in_vain(&mut net, &format!("a: publish jobs 2{facts}"));
    stop(&mut net, 1);
    net.barred = None;
    net
}

#[test]
fn later_messages_wait_for_an_unreachable_relay_that_holds_an_earlier_one() {
    for ((settings, facts), restarts) in KEYS.into_iter().zip([false, true]) {
        let mut net = lose_relay_with_message(settings, facts);
        if restarts {
            restart(&mut net, 0);
        }
        play(&mut net, &format!("a: publish jobs 3{facts}\npass 70\nd: got D ="));
        assert!(stuck(&mut net, 0)[0].contains("may still be at broker 'b'"));
        net.down = None;
        play(&mut net, "pass 3\nd: got D = 2 3");
    }
    proves("NET-1307");
}

/// The relay `b` stores what is on its way there, and says nothing.
pub(super) fn store_unconfirmed(net: &mut Network) {
    for (line, end) in (0..net.lines()).flat_map(|line| [(line, 0), (line, 1)]) {
        net.read(line, end, usize::MAX);
    }
    net.brokers[1].sync();
    continue_with(&mut net.brokers[1], "stored jobs = 2");
    net.brokers[1].linked.clear();
}

#[test]
fn messages_in_doubt_take_another_route_and_the_relays_copies_are_dropped() {
    for ((settings, facts), has_copy) in KEYS.into_iter().flat_map(|key| [(key, false), (key, true)]) {
        let mut net = square_over_b(&format!(
            "acd: queue jobs {settings}\nd: consume D jobs\na: publish jobs 1{facts}\nd: got D = 1; ack D 1"
        ));
        send_in_vain(&mut net, &format!("publish jobs 2{facts}"));
        if has_copy {
            store_unconfirmed(&mut net);
        }
        stop(&mut net, 1);
        net.barred = None;
        play(
            &mut net,
            &format!("a: publish jobs 3{facts}\npass 12\nd: got D = 2 3; ack D 2; ack D 3; close D"),
        );
        play(&mut net, &format!("c: consume C jobs\na: publish jobs 4{facts}\npass 12\nc: got C = 4"));
        net.down = None;
        play(&mut net, "pass 70\nc: got C =\nabcd: stored DLQ =");
    }
    proves("NET-1308");
}

#[test]
fn a_consumer_at_a_relay_that_is_cut_off_gets_no_copy_of_a_resent_message() {
    for ((settings, facts), restarts) in KEYS.into_iter().flat_map(|key| [(key, false), (key, true)]) {
        // The time limit ends the wait of later messages, and must not release the copy.
        let mut net = square_over_b(&format!(
            "abcd: queue jobs order_timeout=8000 {settings}\nd: consume D jobs\na: publish jobs 1{facts}\nd: got D = 1; ack D 1\npass 9"
        ));
        send_in_vain(&mut net, &format!("publish jobs 2{facts}"));
        net.cut_noticed_by([1, 3]);
        store_unconfirmed(&mut net);
        stop(&mut net, 1);
        net.barred = None;
        if restarts {
            restart(&mut net, 1);
        }
        play(
            &mut net,
            &format!(
                "b: consume B jobs\na: publish jobs 3{facts}\npass 30\nd: got D = 2 3; ack D 2 3; close D"
            ),
        );
        play(&mut net, &format!("b: got B =; publish jobs 4{facts}; got B = 4; ack B 4"));
        net.down = None;
        play(&mut net, "pass 30\nb: got B =\nabcd: stored jobs =; stored DLQ =");
    }
    proves("NET-1308");
}

#[test]
fn a_relay_delivers_a_message_that_its_sender_has_not_resent_when_that_is_back() {
    for has_returned in [true, false] {
        let mut net = square_over_b("abcd: queue jobs exclusive=true\nd: consume D jobs\npass 9");
        send_in_vain(&mut net, "publish jobs 2");
        net.cut_noticed_by([1, 3]);
        store_unconfirmed(&mut net);
        net.apart = true;
        net.cut();
        play(&mut net, "d: close D\nb: consume B jobs\npass 20\nb: got B =");
        assert_eq!(blocked(&net, 1).len(), 1);
        if has_returned {
            net.apart = false;
        } else {
            resolve(&mut net, 1, "a");
        }
        play(&mut net, "pass 9\nb: got B = 2");
    }
}

/// The reasons of the alarms `QUEUE_BLOCKED` at a broker.
pub(super) fn blocked(net: &Network, broker: usize) -> Vec<String> {
    waits::views(net.brokers[broker].engine.state()).map(|view| view.reason).collect()
}

#[test]
fn a_backlog_at_a_relay_does_not_wait_for_a_sender_that_has_released_it() {
    let mut net =
        square_over_b("abcd: queue jobs exclusive=true\nd: consume D jobs credit=0\na: publish jobs 1..12");
    play(&mut net, "pass 3\nb: view jobs depth=3");
    stop(&mut net, 0);
    restart(&mut net, 1);
    play(&mut net, "pass 9\nd: close D\nc: consume C jobs; publish jobs 0\npass 9\nc: got C = 0");
}

#[test]
fn an_unanswered_question_is_repeated_ever_more_rarely() {
    let mut net =
        square_over_b("ad: queue jobs exclusive=true\nd: consume D jobs credit=0\na: publish jobs 1");
    (net.stalled, net.is_mute) = (Some(0), true);
    play(&mut net, "pass 120");
    let is_question = |effect: &Effect| matches!(effect, Effect::SendControl { words, .. } if words.windows(7).any(|it| it == b"holding"));
    let questions = net.held.iter().filter(|(_, effect)| is_question(effect)).count();
    assert!((2..10).contains(&questions), "{questions}");
}

#[test]
fn a_time_limit_ends_the_wait_for_a_relay_and_nothing_is_lost() {
    for (settings, facts) in KEYS {
        let mut net = lose_relay_with_message(&format!("order_timeout=20000 {settings}"), facts);
        play(&mut net, &format!("a: publish jobs 3{facts}\npass 15\nd: got D =\npass 15\nd: got D = 3"));
        net.down = None;
        play(&mut net, "pass 9\nd: got D = 2");
    }
    proves("NET-1309");
}

#[test]
fn an_operator_ends_the_wait_for_a_relay_that_holds_a_message() {
    let mut net = lose_relay_with_message("exclusive=true", "");
    play(&mut net, "a: publish jobs 3\npass 9\nd: got D =");
    resolve(&mut net, 0, "b");
    play(&mut net, "pass 1\nd: got D = 3");
}

#[test]
fn an_entry_broker_that_has_restarted_holds_up_only_its_own_messages() {
    let mut net = square_over_b(SERVED_AT_D);
    net.barred = None;
    restart(&mut net, 0);
    play(&mut net, "pass 2");
    stop(&mut net, 1);
    play(&mut net, "pass 2\nd: close D\nc: consume C jobs; publish jobs 2\npass 2\nc: got C = 2");
}

#[test]
fn an_unreachable_relay_holds_up_no_group_whose_messages_have_arrived() {
    let mut net =
        square_over_b("ad: queue jobs\nd: consume D jobs\na: publish jobs 1{group=g}\nd: got D = 1");
    relay_in_vain(&mut net, "a: publish jobs 2{group=h}");
    stop(&mut net, 1);
    net.barred = None;
    play(&mut net, "a: publish jobs 3{group=h} 4{group=g}\npass 2\nd: got D = 4");
}

#[test]
fn a_relay_that_fails_while_messages_go_home_is_awaited() {
    let mut net = square_over_b(SERVED_AT_D);
    net.barred = None;
    play(&mut net, "pass 2");
    (net.stalled, net.is_mute) = (Some(1), true);
    play(&mut net, "a: publish jobs 2\nc: consume C jobs\nd: close D\npass 1");
    net.held.clear();
    net.stalled = None;
    stop(&mut net, 1);
    play(&mut net, "a: publish jobs 3\npass 20\nc: got C =");
    net.down = None;
    play(&mut net, "pass 3");
    assert_eq!(texts(&net, 2, "C"), ["2", "3"]);
}

pub(super) fn texts<'a>(net: &'a Network, broker: usize, consumer: &str) -> Vec<&'a str> {
    net.brokers[broker].consumers[consumer].got.iter().map(|it| it.text.as_str()).collect()
}

/// In a star, the consumer moves from `c` to `d` while `a` is down. Its messages are at `c`, at the hub `b`, and at `a` itself.
pub(super) fn move_without_entry_broker() -> Network {
    let mut net = star();
    play(&mut net, "abcd: queue jobs exclusive=true\nc: consume C jobs credit=0\na: publish jobs 1..8");
    stop(&mut net, 0);
    play(&mut net, "d: consume D jobs\nc: close C\npass 9\nb: publish jobs 0\nd: got D = 0");
    net
}

#[test]
fn the_messages_of_an_unreachable_entry_broker_keep_their_order_for_the_next_consumer() {
    for restarts in [false, true] {
        let mut net = move_without_entry_broker();
        if restarts {
            restart(&mut net, 1);
            play(&mut net, "pass 3");
        }
        assert!(stuck(&mut net, 1).iter().any(|line| line.starts_with("jobs 6: to preserve ordering")));
        net.down = None;
        play(&mut net, "pass 9");
        assert_eq!(texts(&net, 3, "D"), ["0", "1", "2", "3", "4", "5", "6", "7", "8"]);
    }
}

#[test]
fn an_operator_ends_the_wait_for_an_entry_broker() {
    let mut net = move_without_entry_broker();
    resolve(&mut net, 1, "a");
    play(&mut net, "pass 1\nd: got D = 1..6");
}

#[test]
fn a_hub_that_has_all_messages_of_an_unreachable_branch_passes_them_to_the_next_consumer() {
    let mut net = star();
    play(&mut net, "abd: queue jobs exclusive=true\nb: consume B jobs credit=0\na: publish jobs 1..5");
    stop(&mut net, 0);
    play(&mut net, "d: consume D jobs\nb: close B\npass 1\nd: got D = 1..3");
    net.down = None;
    play(&mut net, "pass 2\nd: got D = 4 5");
}

#[test]
fn a_full_queue_at_the_owner_does_not_delay_the_next_owner() {
    let mut net = linked(&[(0, 1), (1, 2), (1, 3)]);
    play(
        &mut net,
        "ad: queue jobs exclusive=true\nc: queue jobs exclusive=true capacity=1; consume C jobs credit=0",
    );
    play(&mut net, "d: consume D jobs\na: publish jobs 1..3\npass 55\nc: close C\npass 4\nd: got D = 1..3");
}

#[test]
fn an_urgent_addressed_message_overtakes_a_backlog() {
    let mut net = linked(&[(0, 1), (1, 2)]);
    play(&mut net, "c: queue jobs max_priority=0; channel copies\na: channel events; join events->copies@c");
    bar(&mut net, [1, 2]);
    play(
        &mut net,
        "a: publish jobs@c 1 2; publish events 4{prio=0} 5{prio=9} 6\na: publish jobs@c 3{prio=9}",
    );
    net.barred = None;
    play(&mut net, "pass 9\nc: stored jobs = 3 1 2; stored copies = 4 5 6");
    proves("LNK-24");
}

#[test]
fn a_paused_queue_takes_no_messages_in_transit() {
    for pauses_first in [true, false] {
        let mut net = linked(&[(0, 1), (1, 2)]);
        let mut steps = ["b: queue jobs paused=true", "c: consume C jobs"];
        steps.rotate_left(usize::from(!pauses_first));
        play(&mut net, &format!("abc: queue jobs\n{}\na: publish jobs 1..3\npass 9", steps.join("\n")));
        restart(&mut net, 1);
        play(&mut net, "pass 3\nb: stored jobs =\na: consume A jobs credit=1; got A = 1");
        assert_eq!(
            stuck(&mut net, 1),
            ["jobs 0: other brokers have consumers, but the queue is paused here"]
        );
        play(&mut net, "b: queue jobs paused=false\nc: got C = 2 3");
    }
}

#[test]
fn messages_take_another_route_than_that_through_a_paused_queue() {
    let mut net = square();
    play(&mut net, "pass 2\nabd: queue jobs\nd: consume D jobs\nb: queue jobs paused=true");
    play(&mut net, "a: publish jobs 1..4\nd: got D = 1..4");
}

#[test]
fn a_static_link_still_fills_a_paused_queue() {
    let mut net = Network::new(&["a", "b"]);
    let r#static = serde_json::from_str(r#"[{"kind": "queue", "match": "jobs"}]"#).unwrap();
    net.link(0, "b", 1, LinkSettings { r#static, ..LinkSettings::default() });
    play(
        &mut net,
        "b: queue jobs paused=true\npass 2\na: queue jobs; publish jobs 1..3\nb: stored jobs = 1..3",
    );
    restart(&mut net, 1);
    play(&mut net, "a: publish jobs 4\npass 3\nb: stored jobs = 1..4");
}

#[test]
fn a_group_keeps_its_order_when_the_consumers_of_two_brokers_leave_at_once() {
    let mut net = network(&vec![(0, None, 1), (1, None, 1)]);
    play(&mut net, "abc: queue jobs\nb: consume B jobs credit=1\na: publish jobs 0..3{group=g}\nb: ack B 0");
    play(&mut net, "c: consume C jobs\npass 3");
    continue_with(&mut net.brokers[2], "close C");
    continue_with(&mut net.brokers[1], "close B");
    play(&mut net, "pass 1\nb: consume N jobs\npass 1\nb: got N = 1..3");
}

#[test]
fn groups_of_one_bucket_take_the_same_of_two_equal_routes() {
    let mut net = square();
    play(&mut net, "pass 2\nad: queue jobs\nd: consume D jobs\na: publish jobs 0{group=g}\nd: got D = 0");
    let (said, groups) = (net.said, Vec::from_iter((1..=300).map(|n| format!("{n}{{group=g{n}}}"))));
    play(&mut net, &format!("a: publish jobs {}", groups.join(" ")));
    assert_eq!((texts(&net, 3, "D").len(), net.said - said), (301, 0), "no group is recalled");
}
