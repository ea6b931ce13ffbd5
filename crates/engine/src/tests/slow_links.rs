//! A claim outwaits a slow link. It waits for a broker that hangs, too (NET-1304).

use super::meaning::{linked, play};
use super::network::Network;
use super::rerouting::{blocked, resolve, texts};
use crate::federation::testing::new_peers;
use postroad_model::definition::LinkSettings;

/// A row of brokers. Messages 1 and 2 of `a` are at the last one, whose consumer has left, and whose line now has a backlog of other
/// messages. Then `a` claims the queue.
fn claim_behind_backlog(length: usize) -> Network {
    let mut net = linked(&Vec::from_iter((1..length).map(|to| (to - 1, to))));
    let last = ["a", "b", "c", "d"][length - 1];
    play(&mut net, &format!("a{last}: queue jobs exclusive=true; queue bulk\na: consume X bulk"));
    play(&mut net, &format!("{last}: consume L jobs credit=0\na: publish jobs 1 2\n{last}: close L\npass 2"));
    (net.stalled, net.is_mute) = (Some(length - 1), true);
    play(&mut net, &format!("{last}: publish bulk 100..140\na: consume A jobs; publish jobs 3"));
    net
}

/// The stalled broker's line carries one frame a second.
fn trickle(net: &mut Network, seconds: usize) {
    for _ in 0..seconds {
        let (slow, mut behind) = (net.stalled.take().unwrap(), std::mem::take(&mut net.held));
        net.held.extend(behind.drain(..behind.len().min(1)));
        net.carry_out(slow);
        (net.stalled, net.held) = (Some(slow), behind);
        play(net, "pass 1");
    }
}

#[test]
fn a_claim_waits_for_an_answer_behind_a_backlog_on_any_link() {
    for length in 2..=4 {
        let mut net = claim_behind_backlog(length);
        trickle(&mut net, 35);
        play(&mut net, "a: got A =");
        net.stalled = None;
        play(&mut net, "pass 1");
        assert_eq!(texts(&net, 0, "A"), ["1", "2", "3"], "{length} brokers");
    }
}

#[test]
fn a_claim_waits_for_a_silent_broker_with_an_alarm_until_an_operator_ends_it() {
    let mut net = claim_behind_backlog(2);
    play(&mut net, "pass 40\na: got A =");
    assert_eq!(blocked(&net, 0).len(), 1);
    resolve(&mut net, 0, "b");
    play(&mut net, "pass 1\na: got A = 3");
    assert!(blocked(&net, 0).is_empty());
}

#[test]
fn ordered_messages_wait_for_the_routing_entries_of_a_peer_that_has_just_connected() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "ab: queue jobs exclusive=true\nb: consume B jobs\npass 2");
    (net.stalled, net.is_mute) = (Some(1), true);
    net.cut();
    play(&mut net, "pass 2\na: publish jobs 1\npass 20\nb: got B =");
    net.stalled = None;
    play(&mut net, "pass 2\nb: got B = 1");
}

#[test]
fn the_wait_for_a_new_peer_is_reported_and_ends_by_timeout_or_by_an_operator() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "ab: queue jobs exclusive=true\nab: queue timed exclusive=true order_timeout=30000");
    play(&mut net, "b: consume B jobs\nb: consume T timed\npass 2");
    (net.stalled, net.is_mute) = (Some(1), true);
    net.cut();
    play(&mut net, "pass 2\na: publish jobs 1\na: publish timed 2\npass 20\nb: got B =\nb: got T =");
    let reported = |net: &Network| {
        new_peers::views(net.brokers[0].engine.state()).map(|it| it.queue).collect::<Vec<_>>()
    };
    assert_eq!(reported(&net), ["jobs", "timed"]);
    play(&mut net, "pass 15\nb: got B =\nb: got T = 2");
    assert_eq!(reported(&net), ["jobs"]);
    resolve(&mut net, 0, "b");
    play(&mut net, "pass 1\nb: got B = 1");
}

#[test]
fn a_claim_waits_for_a_new_peer_that_is_known_only_from_other_brokers() {
    for is_resolved in [false, true] {
        let mut net = Network::new(&["a", "b", "c", "d"]);
        net.link(0, "b", 1, LinkSettings::default());
        net.link(1, "c", 2, LinkSettings::default());
        play(&mut net, "acd: queue jobs exclusive=true\npass 2\nc: consume C jobs credit=0\npass 2");
        play(&mut net, "a: publish jobs 1 2\nc: close C\npass 2");
        (net.stalled, net.is_mute) = (Some(2), true);
        net.link(3, "c", 2, LinkSettings::default());
        net.settle();
        net.link(3, "b", 1, LinkSettings::default());
        play(&mut net, "pass 2\nd: consume D jobs\na: publish jobs 3\npass 20\nd: got D =");
        assert_eq!(blocked(&net, 3).len(), 1);
        if is_resolved {
            resolve(&mut net, 3, "c");
        } else {
            net.stalled = None;
        }
        play(&mut net, "pass 3");
        assert_eq!(texts(&net, 3, "D").join(" "), if is_resolved { "3" } else { "1 2 3" });
    }
}
