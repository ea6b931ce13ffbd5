//! A leaf's backlog reaches the named objects of a channel that has left the topic mode meanwhile, at any broker (INT-18).

use super::meaning::play;
use super::network::Network;
use super::rerouting::stop;
use super::script::continue_with;
use crate::admin::Request;
use crate::store::role::KEPT_QUEUE;
use postroad_model::definition::{LinkSettings, Noun};
use postroad_testkit::proves;

const LEAF: usize = 3;

/// The line `a`, `b`, `c`, with the publishing leaf `d` at `a`, and the leaf `e` at `c`.
fn network(has_second_hub: bool) -> Network {
    let mut net = Network::with_leaves(&["a", "b", "c", "d", "e"], 3);
    let second_hub = has_second_hub.then_some((LEAF, "b", 1));
    for (from, name, to) in
        [(0, "b", 1), (1, "c", 2), (LEAF, "a", 0), (4, "c", 2)].into_iter().chain(second_hub)
    {
        net.link(from, name, to, LinkSettings::default());
    }
    net
}

fn check_backlog(at: char, [has_second_hub, is_shortened, has_wildcard, restarts]: [bool; 4]) {
    println!("{at}: {has_second_hub} {is_shortened} {has_wildcard} {restarts}");
    let mut net = network(has_second_hub);
    if is_shortened {
        let others: Vec<String> = (0..65).map(|n| format!("channel c{n}; object c{n}::S")).collect();
        play(&mut net, &format!("a: {}", others.join("; ")));
    }
    if has_wildcard {
        play(&mut net, &format!("{at}: consume W topic://t/# durable=W; detach W"));
    }
    play(&mut net, &format!("{at}: channel t; object t::S\npass 5"));
    stop(&mut net, LEAF);
    play(&mut net, &format!("d: publish topic://t 1 2\n{at}: channel t can_receive=true\npass 3"));
    if restarts {
        play(&mut net, "ad: restart checkpoint\nb: restart");
        net.cut();
    }
    play(&mut net, "d: publish topic://t 3\npass 5");
    net.down = None;
    play(&mut net, "pass 9\nd: publish topic://t 4\npass 15");
    play(&mut net, &format!("{at}: consume S t::S credit=99; got S = 1 2 3"));
    if has_wildcard {
        play(&mut net, &format!("{at}: consume W topic://t/# durable=W credit=99; got W = 1 2 3 4"));
    }
}

#[test]
fn the_backlog_arrives_at_every_broker_and_later_publications_do_not() {
    check_backlog('a', [false, true, false, true]);
    check_backlog('b', [true, false, true, false]);
    check_backlog('c', [false, false, true, true]);
    check_backlog('e', [true, false, false, false]);
    proves("INT-18");
}

#[test]
fn the_backlog_arrives_in_every_variant() {
    for at in ['a', 'b', 'c', 'e'] {
        for variant in 0..16 {
            check_backlog(at, std::array::from_fn(|bit| variant >> bit & 1 == 1));
        }
    }
}

#[test]
fn a_leaf_that_routes_the_channel_closes_only_those_of_its_hubs() {
    let mut net = network(true);
    play(&mut net, "abc: channel t; object t::S; consume S t::S credit=99\nd: channel t\npass 5");
    stop(&mut net, LEAF);
    play(&mut net, "d: publish t 1{k=2}\nd: join t->t@a filter=\"k = 1\"\nd: publish t 2{k=2} 3{k=1}");
    play(&mut net, "abc: channel t can_receive=true\npass 5");
    net.down = None;
    play(&mut net, "pass 20\na: got S = 1 3\nb: got S = 1\nc: got S = 1 2 3");
}

#[test]
fn a_channel_that_has_closed_before_an_outage_gets_none_of_its_backlog() {
    let mut net = network(false);
    play(
        &mut net,
        "ac: channel t; object t::S; consume S t::S credit=99\nb: consume W topic://# durable=W\npass 5",
    );
    play(&mut net, "ac: channel t can_receive=true\nc: channel u; object u::S\npass 5");
    stop(&mut net, LEAF);
    play(&mut net, "d: publish topic://t 1\nc: channel u can_receive=true\npass 5");
    net.down = None;
    play(&mut net, "pass 20\nac: got S =");
}

#[test]
fn only_hubs_remember_closed_channels_and_only_the_latest() {
    let mut net = network(false);
    let for_all = |script: fn(usize) -> String| (0..100).map(script).collect::<Vec<_>>().join("; ");
    play(&mut net, &format!("b: {}\npass 5", for_all(|n| format!("channel c{n}; object c{n}::S"))));
    play(&mut net, &format!("b: {}\npass 5", for_all(|n| format!("channel c{n} can_receive=true"))));
    let known: Vec<usize> =
        net.brokers.iter().map(|it| it.engine.state().facts.known_channels.len()).collect();
    assert_eq!(known, [80, 0, 80, 0, 0]);
}

#[test]
fn a_hub_that_returns_after_the_change_delivers_the_backlog() {
    let mut net = network(false);
    play(&mut net, "c: channel t; object t::S; consume S t::S credit=99\npass 5");
    stop(&mut net, 0);
    play(&mut net, "d: publish topic://t 1..40\nc: channel t can_receive=true\npass 9");
    net.down = None;
    play(&mut net, "pass 20\nd: publish topic://t 41\npass 9\nc: got S = 1..40");
}

#[test]
fn the_copies_for_an_offline_hub_do_not_open_a_channel_whose_closing_the_other_hub_has_told() {
    for at in ['b', 'c', 'e'] {
        let mut net = network(true);
        play(&mut net, &format!("{at}: channel t; object t::S; consume S t::S credit=99\npass 5"));
        stop(&mut net, 0);
        play(&mut net, &format!("d: publish topic://t 1\npass 5\n{at}: channel t can_receive=true\npass 9"));
        play(&mut net, "d: publish topic://t 2\npass 3");
        net.down = None;
        play(&mut net, &format!("pass 20\n{at}: got S = 1"));
    }
}

#[test]
fn a_second_copy_does_not_reach_a_younger_named_object() {
    let mut net = network(true);
    play(&mut net, "b: consume W topic://t/# durable=W\npass 5");
    cut_off_hub(&mut net, 0);
    play(&mut net, "d: publish topic://t 1\npass 5\nc: channel t; object t::S; consume S t::S\npass 5");
    play(&mut net, "d: publish topic://t 2\npass 5\nc: channel t can_receive=true\npass 5");
    net.barred = None;
    play(&mut net, "pass 20\nc: got S = 2");
}

#[test]
fn a_join_of_the_hub_does_not_overtake_the_backlog_of_its_leaf() {
    for wildcard in ["wait 0", "consume W topic://t/# durable=W"] {
        let mut net = network(false);
        play(
            &mut net,
            &format!("ab: channel t; object t::S; consume S t::S credit=99\nb: {wildcard}\npass 5"),
        );
        stop(&mut net, LEAF);
        play(&mut net, "d: publish topic://t 1{k=2} 2{k=1} 3{k=2}\na: join t->t@b filter=\"k = 1\"\npass 5");
        net.down = None;
        play(&mut net, "pass 20\nab: got S = 1 2 3");
    }
}

#[test]
fn a_join_of_the_hub_does_not_wait_for_as_long_as_a_leaf_publishes() {
    let mut net = network(false);
    play(&mut net, "a: channel t\nb: consume S topic://t durable=S credit=99\npass 5");
    play(&mut net, "d: publish topic://t 0\na: join t->t@b\na: publish t joined");
    for n in 1..9 {
        play(&mut net, &format!("d: publish topic://t {n}\npass 1"));
    }
    play(&mut net, "d: publish topic://t 9\na: publish t last");
    let state = net.brokers[0].engine.state();
    let join = state.join_index.by_name["t->t@b"];
    assert_eq!(state.join_position(join), state.stores[state.channels["t"]].next_id);
}

#[test]
fn leaves_hear_of_closings_once_a_second_and_only_of_durable_ones() {
    let mut net = network(false);
    let told = |net: &Network| net.brokers[LEAF].engine.state().facts.closings.values().copied().sum::<u64>();
    play(&mut net, "a: channel t; object t::S; channel u; object u::S\npass 5");
    play(&mut net, "a: sync off\nb: channel v; object v::S\nb: channel v can_receive=true");
    assert_eq!(told(&net), 0);
    play(&mut net, "a: sync on");
    assert_eq!(told(&net), 1);
    play(&mut net, "a: channel t can_receive=true\na: channel u can_receive=true");
    assert_eq!(told(&net), 1);
    play(&mut net, "pass 3");
    assert_eq!(told(&net), 3);
}

/// A script with enough subscriptions that a publication to `t` has to wait for its turn in `$topics`.
fn crowd() -> String {
    (0..40).map(|n| format!("consume W{n} topic://t/# durable=W credit=0")).collect::<Vec<_>>().join("; ")
}

/// Cuts the leaf's link to a hub until `net.barred` is reset.
fn cut_off_hub(net: &mut Network, hub: usize) {
    net.barred = Some([hub, LEAF]);
    net.cut_at(&[hub, LEAF]);
    play(net, "pass 3");
}

#[test]
fn a_leaf_that_has_heard_of_a_closing_remembers_it_through_a_restart_and_without_any_hub() {
    for (restart, loses_both) in [("restart", false), ("restart checkpoint", false), ("wait 0", true)] {
        let mut net = network(true);
        play(&mut net, "c: channel t; object t::S; consume S t::S credit=99\npass 5");
        stop(&mut net, 0);
        play(&mut net, "d: publish topic://t 1\npass 5\nc: channel t can_receive=true\npass 9");
        play(&mut net, &format!("d: {restart}"));
        net.cut_at(&[LEAF]);
        play(&mut net, "pass 5");
        if loses_both {
            cut_off_hub(&mut net, 1);
        }
        play(&mut net, "d: publish topic://t 2\npass 3");
        (net.down, net.barred) = (None, None);
        play(&mut net, "pass 20\nc: got S = 1");
    }
}

#[test]
fn an_unrelated_closing_does_not_let_both_hubs_decline_a_publication() {
    let mut net = network(true);
    play(&mut net, "a: channel t; object t::S; consume S t::S credit=99; channel u; object u::S");
    play(&mut net, "a: consume W topic://t/# durable=W\npass 5");
    cut_off_hub(&mut net, 0);
    play(&mut net, "a: channel u can_receive=true\npass 5\nb: sync off\nd: publish topic://t 1");
    net.down = Some(1);
    net.crash(1);
    net.cut_at(&[1]);
    play(&mut net, "a: channel t can_receive=true\npass 3");
    net.barred = None;
    play(&mut net, "pass 9");
    net.down = None;
    play(&mut net, "b: sync on\npass 20\na: got S = 1");
}

#[test]
fn a_leaf_forgets_the_count_of_a_hub_whose_link_is_deleted() {
    let mut net = network(true);
    play(&mut net, "pass 5");
    assert_eq!(net.brokers[LEAF].engine.state().facts.closings.len(), 2);
    stop(&mut net, 0);
    net.brokers[LEAF].ask(Request::DeleteDefinition { noun: Noun::Link, name: "a".into() }).unwrap();
    play(&mut net, "pass 3");
    assert_eq!(net.brokers[LEAF].engine.state().facts.closings.len(), 1);
}

#[test]
fn later_publications_do_not_overtake_the_backlog_when_the_channel_opens_again() {
    let mut net = network(false);
    play(
        &mut net,
        "c: channel t; object t::S; consume S t::S credit=99; channel copy\nb: channel copy\npass 5",
    );
    stop(&mut net, LEAF);
    play(&mut net, "d: publish topic://t 1\nc: join t->copy@b\npass 5");
    net.down = None;
    let is_kept = |net: &Network| {
        let state = net.brokers[0].engine.state();
        state
            .queues
            .iter()
            .any(|(name, key)| name.starts_with(KEPT_QUEUE) && !state.stores[*key].log.is_empty())
    };
    assert!((0..300).any(|_| {
        net.wait(100);
        net.settle();
        is_kept(&net)
    }));
    play(&mut net, "c: delete t->copy@b\nd: publish topic://t 2\npass 20\nc: got S = 1 2");
}

#[test]
fn the_committed_backlog_waits_for_room_in_a_full_channel() {
    for at in ['a', 'c'] {
        let mut net = network(false);
        let settings = "capacity=10 honour_capacity=true";
        play(&mut net, &format!("{at}: channel t {settings}; object t::S\npass 5"));
        stop(&mut net, LEAF);
        play(&mut net, "d: begin T by=P; publish topic://t 1..30 txn=T by=P; commit T");
        play(&mut net, "d: begin U by=P; publish topic://t undone txn=U by=P; rollback U");
        play(&mut net, &format!("{at}: channel t {settings} can_receive=true\npass 5"));
        net.down = None;
        play(&mut net, &format!("pass 9\n{at}: stored t = 1..10; channel t capacity=99 can_receive=true"));
        play(&mut net, &format!("pass 40\n{at}: consume S t::S; got S = 1..30"));
    }
}

#[test]
fn a_change_at_the_publishers_broker_does_not_lose_the_publications_that_wait_behind_a_burst() {
    for (from, at, index) in [('a', 'b', 0), ('d', 'a', LEAF)] {
        let mut net = network(false);
        play(&mut net, &format!("{from}: channel t; {}\n{at}: channel t; object t::S\npass 5", crowd()));
        net.barred = Some([index, usize::from(at == 'b')]);
        net.cut_at(&[index, usize::from(at == 'b')]);
        net.brokers[index].runs_tasks = false;
        play(&mut net, &format!("{from}: publish t 1..300; channel t can_send=true"));
        net.brokers[index].runs_tasks = true;
        play(&mut net, &format!("{at}: channel t can_receive=true\npass 3"));
        net.barred = None;
        play(&mut net, &format!("pass 30\n{at}: consume S t::S; got S = 1..300"));
    }
}

#[test]
fn a_closing_does_not_lose_the_publications_that_wait_behind_a_burst() {
    for (from, index) in [('a', 0), ('d', LEAF)] {
        let mut net = network(false);
        play(&mut net, &format!("{from}: {}\nc: channel t; object t::S\npass 5", crowd()));
        // The publisher's broker gets the news, and accepts the publications before it acts on that.
        net.brokers[index].runs_tasks = false;
        continue_with(&mut net.brokers[2], "channel t can_receive=true");
        for _ in 0..20 {
            for other in (0..net.brokers.len()).filter(|it| *it != index) {
                net.brokers[other].run();
                net.carry_out(other);
            }
            (0..net.lines() * 2).for_each(|end| _ = net.read(end / 2, end % 2, usize::MAX));
        }
        continue_with(&mut net.brokers[index], "publish topic://t 1..300");
        net.brokers[index].runs_tasks = true;
        play(&mut net, "pass 20\nc: consume S t::S; got S = 1..300");
    }
}
