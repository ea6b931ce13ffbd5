//! An exclusive queue and a message group have one consumer in the network, and keep their order when it changes.

use super::meaning::{linked, play, stuck};
use super::network::Network;
use super::script::continue_with;
use postroad_model::definition::{Direction, LinkSettings};
use postroad_testkit::proves;

/// Brokers `a`, `c` and `d` around the hub `b`. At most three messages wait behind each link.
pub(super) fn star() -> Network {
    let mut net = Network::new(&["a", "b", "c", "d"]);
    for (spoke, name) in [(0, "a"), (2, "c"), (3, "d")] {
        net.link(spoke, "b", 1, LinkSettings { prefetch: 3, ..LinkSettings::default() });
        net.link(1, name, spoke, LinkSettings { prefetch: 3, ..LinkSettings::default() });
    }
    play(&mut net, "pass 2");
    net
}

pub(super) fn part(net: &mut Network, is_apart: bool) {
    net.apart = is_apart;
    if is_apart {
        net.cut();
    }
}

#[test]
fn only_the_first_consumer_of_an_exclusive_queue_is_served() {
    let mut net = star();
    play(
        &mut net,
        "acd: queue jobs exclusive=true
         d: consume D jobs
         c: consume C jobs
         a: consume A jobs; publish jobs 1..3; got A =
         c: publish jobs 4; got C =
         d: consume D2 jobs; got D = 1..4; ack D 1; close D
         c: got C = 4 2 3; ack C 2 3 4
         a: consume first jobs priority=1
         d: publish jobs 5; got D2 =
         a: got A =; got first = 5",
    );
    proves("NET-1301");
}

#[test]
fn messages_on_the_way_to_a_consumer_that_leaves_keep_their_order_for_the_next_one() {
    for (queue, facts) in [("exclusive=true", ""), ("", "{group=g}")] {
        for next in ["a", "b", "c", "d"] {
            let mut net = star();
            play(
                &mut net,
                &format!(
                    "abcd: queue jobs {queue}
                     c: consume C jobs credit=2
                     a: publish jobs 1..12{facts}
                     c: got C = 1 2; ack C 1; fail C 2; close C
                     pass 2
                     {next}: consume N jobs credit=3
                     a: publish jobs 13{facts}
                     {next}: got N = 2*1 3 4; close N
                     c: consume C2 jobs
                     pass 1
                     c: got C2 = 2*1 3..13"
                ),
            );
        }
    }
    proves("NET-1303");
}

#[test]
fn a_broker_in_between_that_has_restarted_does_not_serve_its_later_messages_first() {
    let mut net = star();
    play(
        &mut net,
        "abcd: queue jobs exclusive=true
         c: consume C jobs credit=0
         a: publish jobs 1..6
         c: close C; stored jobs = 1..3
         pass 1",
    );
    net.crash(1);
    net.cut();
    play(&mut net, "pass 8\nb: consume B jobs\npass 2\nb: got B = 1..6");
}

#[test]
fn messages_go_home_only_over_links_that_let_their_queue_pass() {
    let mut net = star();
    let exclude = serde_json::from_str(r#"[{"kind": "queue", "match": "jobs"}]"#).unwrap();
    net.link(0, "c", 2, LinkSettings { exclude, ..LinkSettings::default() });
    play(
        &mut net,
        "pass 2
         abcd: queue jobs exclusive=true
         c: consume C jobs credit=2
         a: publish jobs 1..4
         c: got C = 1 2; ack C 1 2; close C
         pass 2
         d: consume D jobs
         pass 1
         d: got D = 3 4",
    );
}

#[test]
fn an_exclusive_reader_of_dead_letters_leaves_those_of_other_brokers_to_their_readers() {
    play(
        &mut star(),
        "ac: queue DLQ.x exclusive=true
         c: consume C DLQ.x
         pass 2
         a: consume A DLQ.x; publish DLQ.x 1; got A = 1",
    );
}

#[test]
fn the_copies_of_a_join_keep_their_order_too() {
    let mut net = star();
    play(
        &mut net,
        "acd: queue jobs exclusive=true
         c: consume C jobs credit=1
         a: channel events; join events->jobs; publish events 1..12
         c: got C = 1; close C
         d: consume D jobs
         d: got D = 1..12",
    );
}

#[test]
fn the_copies_of_a_join_without_a_group_keep_their_places_in_a_recall() {
    let mut net = star();
    play(
        &mut net,
        "acd: queue jobs
         a: consume A jobs
         c: publish jobs 9{group=g}
         a: got A = 9; ack A 9; close A
         pass 1
         c: consume C jobs credit=0
         a: channel events; join events->jobs; publish events 1 2
         a: publish events 3{group=g} 4
         pass 1
         c: credit C 9
         c: got C = 1..4",
    );
}

#[test]
fn messages_are_back_in_their_places_after_a_restart() {
    for restart in ["crash", "restart", "restart checkpoint"] {
        let mut net = star();
        play(
            &mut net,
            "acd: queue jobs exclusive=true
             c: consume C jobs credit=0
             a: publish jobs 1..12
             c: close C
             pass 1
             a: consume A jobs credit=0
             a: stored jobs = 1..12; close A",
        );
        continue_with(&mut net.brokers[0], restart);
        net.cut();
        play(
            &mut net,
            "a: stored jobs = 1..12\npass 8\nd: consume D jobs\nd: view jobs depth=12; stored jobs = 1..12",
        );
    }
}

#[test]
fn a_group_stays_with_its_consumer_wherever_its_messages_are_sent() {
    let mut net = star();
    play(
        &mut net,
        "acd: queue jobs
         c: consume C jobs
         a: publish jobs 1{group=g}
         a: consume A jobs
         a: publish jobs 2{group=g} 3{group=h} 4
         d: consume D jobs
         d: publish jobs 5{group=g} 6{group=h}
         c: got C = 1 2 5
         a: got A = 4 3 6
         d: got D =",
    );
    proves("NET-1302");
}

const MIXED: &str = "publish jobs 2{group=h} 3{group=g} 4 5{group=i} 6{group=h} 7";

#[test]
fn a_single_consumer_gets_the_messages_of_all_groups_in_order() {
    for (entry, had_rival) in ["a", "b", "c"].into_iter().flat_map(|entry| [(entry, false), (entry, true)]) {
        let mut net = star();
        play(&mut net, "abcd: queue jobs\nc: consume C jobs\na: publish jobs 1{group=g}");
        if had_rival {
            play(
                &mut net,
                "d: consume D jobs; publish jobs 0{group=h}\nd: got D = 0; ack D 0; close D\npass 1",
            );
        }
        play(&mut net, &format!("{entry}: {MIXED}\nc: got C = 1..7"));
    }
    play(&mut star(), &format!("ac: queue jobs\na: {MIXED}\nc: consume C jobs\nc: got C = 2..7"));
}

#[test]
fn a_broker_that_hangs_does_not_delay_the_groups_of_a_single_consumer() {
    let mut net = linked(&[(0, 1), (0, 2), (1, 2)]);
    play(&mut net, "abc: queue jobs\nb: consume B jobs");
    (net.stalled, net.is_mute) = (Some(2), true);
    play(&mut net, &format!("a: {MIXED}\nb: got B = 2..7"));
}

#[test]
fn messages_that_waited_for_a_consumer_go_to_the_sole_owner_first_when_it_leaves() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "ab: queue jobs\nb: consume B jobs\na: publish jobs 0{group=g}\nb: got B = 0");
    (net.stalled, net.is_mute) = (Some(1), true);
    play(&mut net, "a: consume A jobs credit=0; publish jobs 1{group=g}\nb: got B =");
    let a = &mut net.brokers[0];
    a.runs_tasks = false;
    continue_with(a, "close A\npublish jobs 2{group=g}");
    // Dispatch has its turn before the review.
    let jobs = a.engine.state().queues["jobs"];
    a.engine.broker.dispatch_queue(jobs);
    a.runs_tasks = true;
    play(&mut net, "pass 1\nb: got B = 1 2");
}

#[test]
fn a_choice_that_is_overdue_holds_up_later_messages() {
    let mut net = linked(&[(0, 1), (0, 2), (1, 2)]);
    play(
        &mut net,
        "abc: queue jobs\nb: consume B jobs; publish jobs 0{group=h}\nb: got B = 0\na: consume A jobs; publish jobs 1{group=g}",
    );
    play(&mut net, "a: got A = 1; ack A 1; close A\npass 1");
    (net.stalled, net.is_mute) = (Some(2), true);
    play(&mut net, "a: publish jobs 2{group=g} 3\npass 12\nb: got B =");
    net.stalled = None;
    play(&mut net, "pass 2\nb: got B = 2 3");
}

#[test]
fn a_group_stays_with_its_consumer_when_the_other_part_of_a_network_had_all_groups() {
    for (first, other) in [("a", "c"), ("c", "a")] {
        let mut net = linked(&[(0, 1), (1, 2)]);
        net.barred = Some(if other == "a" { [0, 1] } else { [1, 2] });
        net.cut_at(&net.barred.unwrap());
        play(&mut net, &format!("abc: queue jobs\n{first}: consume X jobs\nb: publish jobs 1{{group=g}}"));
        play(&mut net, &format!("{other}: consume X jobs; publish jobs 2{{group=h}}"));
        net.barred = None;
        play(&mut net, &format!("pass 9\n{first}: publish jobs 3{{group=h}}\n{other}: got X = 2 3"));
    }
}

#[test]
fn a_message_that_the_consumer_of_its_group_refuses_is_for_other_brokers() {
    let mut net = linked(&[(0, 1)]);
    play(
        &mut net,
        "ab: queue jobs; consume X jobs
         a: publish jobs 1{group=g} 2{group=g}
         a: got X = 1 2; refuse X 2
         b: got X = 2",
    );
}

#[test]
fn two_brokers_that_begin_a_group_at_the_same_time_agree_on_one_consumer() {
    let mut net = star();
    play(&mut net, "ac: queue jobs; consume X jobs");
    for (broker, message) in [(0, "publish jobs 1{group=g}"), (2, "publish jobs 2{group=g}")] {
        continue_with(&mut net.brokers[broker], message);
    }
    net.settle();
    let mut got = [0, 2].map(|broker| net.brokers[broker].consumers["X"].got.len());
    got.sort_unstable();
    assert_eq!(got, [0, 2]);
}

#[test]
fn a_group_that_no_consumer_has_begun_goes_to_an_idle_one() {
    let mut net = linked(&[(0, 1)]);
    play(
        &mut net,
        "ab: queue jobs
         b: consume B jobs credit=1
         a: publish jobs 1{group=g} 2..4{group=h} 5{group=g}
         a: consume A jobs
         pass 5
         a: got A = 2..4
         b: got B = 1",
    );
}

#[test]
fn each_part_of_a_cut_network_has_an_owner_after_a_while_and_the_older_one_stays() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "ab: queue jobs exclusive=true\nb: consume B jobs\na: consume A jobs");
    part(&mut net, true);
    play(&mut net, "a: publish jobs 1\nb: publish jobs 2; got B = 2\npass 3\na: got A =");
    assert!(stuck(&mut net, 0)[0].contains("keeps ownership for 5 seconds"));
    play(&mut net, "pass 4\na: got A = 1");
    part(&mut net, false);
    play(&mut net, "pass 40\na: publish jobs 3; got A =\nb: got B = 3");
    proves("NET-1304");
}

#[test]
fn a_branch_without_consumers_or_messages_does_not_hold_up_a_new_owner() {
    let mut net = linked(&[(0, 1), (0, 2)]);
    play(&mut net, "abc: queue jobs\na: consume X jobs");
    (net.stalled, net.is_mute) = (Some(2), true);
    play(&mut net, "b: publish jobs 1{group=g}\na: got X = 1");
    proves("NET-1306");
}

#[test]
fn a_new_group_costs_each_branch_the_same_in_a_small_and_a_large_network() {
    let said_per_branch = |branches: usize| {
        let names: Vec<String> = (0..branches + 2).map(|number| format!("n{number}")).collect();
        let mut net = Network::new(&names.iter().map(String::as_str).collect::<Vec<_>>());
        for (from, hub) in (1..names.len()).flat_map(|from| (0..from.min(2)).map(move |hub| (from, hub))) {
            net.link(from, &names[hub], hub, LinkSettings::default());
        }
        play(&mut net, "pass 2\nac: queue jobs\na: consume X jobs\nc: publish jobs 1{group=g}");
        let before = net.said;
        play(&mut net, "c: publish jobs 2{group=h}\na: got X = 1 2");
        (net.said - before) / branches
    };
    let (few, many) = (said_per_branch(3), said_per_branch(12));
    assert!(many <= few * 3 / 2, "{few} control messages for each of 3 branches, {many} for each of 12");
}

#[test]
fn brokers_that_do_not_share_a_queue_in_both_directions_serve_their_own_consumers() {
    let mut net = Network::new(&["a", "b"]);
    net.link(0, "b", 1, LinkSettings { direction: Direction::Out, ..LinkSettings::default() });
    play(
        &mut net,
        "ab: queue jobs exclusive=true; consume X jobs
         ab: publish jobs 1; got X = 1",
    );
}

#[test]
fn nothing_is_remembered_of_the_owners_of_a_deleted_queue() {
    let mut net = linked(&[(0, 1), (1, 2)]);
    for n in 0..3 {
        play(
            &mut net,
            &format!(
                "ac: queue q{n}
                 c: consume C{n} q{n}
                 a: publish q{n} 1{{group=g}}
                 c: got C{n} = 1; ack C{n} 1; delete q{n} force
                 a: delete q{n} force"
            ),
        );
    }
    play(&mut net, "pass 70");
    for broker in &net.brokers {
        let federation = &broker.engine.broker.storage.state.federation;
        let kept = federation.describe_agreements();
        assert!(!kept.contains("\"q"), "{kept}");
    }
}

#[test]
fn a_consumer_that_makes_its_queue_by_first_use_is_the_younger_one_whatever_the_clocks_say() {
    let mut net = linked(&[(0, 1)]);
    net.brokers[0].set_clock(|wall| wall + 60_000);
    let settings = &mut net.brokers[1].engine.broker.storage.state.settings;
    settings.auto_create_queues = vec![">".into()];
    settings.defaults.queue.exclusive = true;
    net.brokers[1].engine.broker.storage.state.parse_patterns();
    play(
        &mut net,
        "a: queue jobs exclusive=true; consume A jobs
         pass 2
         b: consume B jobs
         pass 2
         a: publish jobs 1; got A = 1",
    );
}

#[test]
fn a_claim_that_ends_while_messages_go_home_leaves_their_order() {
    let mut net = linked(&[(0, 1)]);
    net.brokers[1].engine.broker.storage.state.settings.cache = 0;
    play(
        &mut net,
        "ab: queue jobs exclusive=true
         b: consume B jobs credit=0
         a: publish jobs 1{mem} 2 3
         b: stored jobs = 1..3; close B",
    );
    // Only the first message goes home: the others must be read.
    net.brokers[1].slow = true;
    play(&mut net, "a: consume A jobs credit=0\na: stored jobs = 1; close A");
    net.brokers[1].slow = false;
    play(&mut net, "b: consume B2 jobs\npass 2\nb: got B2 = 1..3");
}

#[test]
fn a_group_on_disk_keeps_its_order_while_a_claim_is_slow() {
    let mut net = linked(&[(0, 1)]);
    net.brokers[1].engine.broker.storage.state.settings.cache = 0;
    play(
        &mut net,
        "ab: queue jobs
         b: consume B jobs credit=1
         a: publish jobs 1..3{group=g}
         b: got B = 1; ack B 1
         a: consume A jobs credit=0
         pass 1
         b: stored jobs = 2 3",
    );
    (net.stalled, net.is_mute) = (Some(0), true);
    play(&mut net, "b: close B\npass 4\na: publish jobs 4{group=g}");
    net.stalled = None;
    play(&mut net, "pass 2\na: credit A 3\npass 2\na: got A = 2..4");
}

/// A line in which only `a` defines the exclusive queue `jobs`.
fn defined_at_one_end() -> Network {
    let mut net = linked(&[(0, 1), (1, 2)]);
    for broker in &mut net.brokers {
        broker.engine.broker.storage.state.settings.auto_create_queues = vec![">".into()];
        broker.engine.broker.storage.state.parse_patterns();
    }
    play(&mut net, "a: queue jobs exclusive=true");
    net
}

#[test]
fn a_queue_that_first_use_makes_is_exclusive_as_the_defined_one_is() {
    let pairs = ["a", "b", "c"].into_iter().flat_map(|first| ["a", "b", "c"].map(|next| (first, next)));
    for ((first, next), entry) in pairs.flat_map(|pair| [(pair, "a"), (pair, "c")]) {
        let begin = format!(
            "{first}: consume F jobs credit=3\n{entry}: publish jobs 1..8\n{first}: got F = 1..3; ack F 1"
        );
        let publish = format!("{entry}: publish jobs 9");
        let waits = format!("{next}: consume N jobs\n{publish}\npass 3\n{next}: got N =\n{first}: close F");
        let comes_later = format!("{first}: close F\npass 9\n{publish}\n{next}: consume N jobs");
        for change in [waits, comes_later] {
            play(&mut defined_at_one_end(), &format!("{begin}\n{change}\npass 2\n{next}: got N = 2..9"));
        }
    }
}

#[test]
fn a_queue_of_first_use_follows_when_the_setting_changes() {
    play(
        &mut defined_at_one_end(),
        "a: queue jobs exclusive=false
         c: consume C jobs credit=0; consume D jobs
         pass 9
         a: queue jobs exclusive=true
         c: publish jobs 1; got D =
         a: queue jobs exclusive=false
         c: got D = 1",
    );
}

#[test]
fn a_queue_of_first_use_follows_one_that_is_defined_later() {
    play(
        &mut defined_at_one_end(),
        "c: consume C late credit=0; consume D late
         pass 9
         a: queue late exclusive=true
         c: publish late 1; got D =",
    );
}

#[test]
fn a_queue_that_is_defined_without_the_setting_shares_its_messages() {
    play(
        &mut defined_at_one_end(),
        "c: queue jobs; consume C jobs; consume D jobs\npass 2\nc: publish jobs 1 2; got C = 1; got D = 2",
    );
}

#[test]
fn a_queue_of_first_use_stays_exclusive_through_a_short_cut_and_is_so_again_after_a_long_one() {
    let mut net = defined_at_one_end();
    play(&mut net, "c: consume C jobs credit=0; consume D jobs\npass 2\nc: publish jobs 1");
    part(&mut net, true);
    play(&mut net, "pass 3\nc: got D =\npass 5\nc: got D = 1");
    part(&mut net, false);
    play(&mut net, "pass 70\nc: publish jobs 2\npass 2\nc: got D =; close C\npass 2\nc: got D = 2");
}
