//! The named objects of a channel get the publications from before it left the topic mode, and no later ones (INT-18).

use super::interest_switches::define;
use super::leaves::two_hubs;
use super::meaning::{linked, play};
use super::network::Network;
use super::rerouting::stop;
use super::sessions::keep;
use super::topic_filters::excluding;
use crate::admin::Request;
use crate::store::role::KEPT_QUEUE;
use postroad_model::definition::{LinkSettings, Noun};
use postroad_testkit::proves;

fn subscribed() -> Network {
    let mut net = linked(&[(0, 1), (1, 2)]);
    play(&mut net, "ab: channel t\nc: channel copy\nb: object t::S; consume S t::S credit=99\npass 3");
    net
}

/// The publications 1 and 2 wait at `a` for the named object `t::S` at `b`.
fn with_backlog() -> Network {
    let mut net = subscribed();
    cut_link(&mut net);
    play(&mut net, "a: publish t 1 2\npass 3");
    net
}

#[test]
fn a_join_at_the_subscribers_broker_does_not_lose_the_backlog() {
    for restart in ["wait 0", "restart checkpoint"] {
        let mut net = with_backlog();
        play(&mut net, "b: consume W topic://t/# durable=W credit=99; join t->copy@c");
        play(&mut net, &format!("a: {restart}"));
        net.barred = None;
        net.cut();
        play(&mut net, "pass 20\nb: got S = 1 2; got W = 1 2");
        play(&mut net, "a: publish t 3\npass 9\nb: got S =; got W = 3");
    }
    proves("INT-18");
}

#[test]
fn a_join_at_the_publishers_broker_does_not_overtake_the_backlog() {
    let mut net = subscribed();
    net.stalled = Some(0);
    play(&mut net, "a: publish t 1 2; join t->t@b filter=\"k = 1\"; publish t 3{k=1} 4{k=2} 5{k=1}\npass 3");
    net.stalled = None;
    play(&mut net, "pass 20\nb: got S = 1 2 3 5");
}

#[test]
fn interest_does_not_overtake_the_backlog() {
    let mut net = with_backlog();
    play(&mut net, "a: channel t can_send=true\nb: channel t can_receive=true");
    net.barred = None;
    let has_interest = (0..30).any(|_| {
        play(&mut net, "pass 1");
        net.brokers[0].engine.state().join_index.by_name.keys().any(|name| name.ends_with("/t"))
    });
    assert!(has_interest);
    play(&mut net, "a: publish t 3\npass 20\nb: got S = 1 2 3");
}

#[test]
fn the_hub_resends_the_backlog_of_a_leaf() {
    let mut net = two_hubs();
    play(&mut net, "d: channel t; object t::S; consume S t::S credit=99\npass 3");
    stop(&mut net, 3);
    play(&mut net, "c: publish topic://t 1 2\nd: channel t can_receive=true\npass 3");
    net.down = None;
    play(&mut net, "pass 20\nc: publish topic://t 3\npass 5\nd: got S = 1 2");
}

#[test]
fn subscribers_elsewhere_and_wildcards_do_not_open_a_routed_channel() {
    let mut net = linked(&[(0, 1), (1, 2)]);
    play(
        &mut net,
        "b: channel t can_receive=true; object t::S; consume W topic://# durable=W credit=99
         c: consume C topic://t durable=C credit=99
         pass 3
         a: publish topic://t 1
         pass 9
         b: got W = 1; stored t =
         c: got C = 1",
    );
}

#[test]
fn the_channel_of_a_hub_gets_the_backlog_of_its_leaf() {
    for change in ["b: channel t can_send=true\na: channel t can_receive=true", "b: join t->t@a"] {
        let mut net = hub_and_leaf();
        net.stalled = Some(1);
        play(&mut net, &format!("b: publish t 1 2\n{change}\npass 3\nb: publish t 3\npass 3"));
        net.stalled = None;
        play(&mut net, "pass 20\na: got S = 1 2 3");
    }
}

/// The hub `a` and its leaf `b`, with a named object `t::S` at the hub.
fn hub_and_leaf() -> Network {
    let mut net = Network::with_leaves(&["a", "b"], 1);
    net.link(1, "a", 0, LinkSettings::default());
    play(&mut net, "ab: channel t\na: object t::S; consume S t::S credit=99\npass 3");
    net
}

/// Cuts the link between `a` and `b` until `net.barred` is reset.
fn cut_link(net: &mut Network) {
    net.barred = Some([0, 1]);
    net.cut_at(&[0, 1]);
}

#[test]
fn the_channel_of_a_hub_gets_the_backlog_of_its_leaf_although_the_summary_is_shortened() {
    for restart in ["wait 0", "restart checkpoint"] {
        let mut net = hub_and_leaf();
        for n in 0..70 {
            play(&mut net, &format!("a: consume W{n} topic://other{n}/# durable=W{n}"));
        }
        play(&mut net, "pass 9");
        cut_link(&mut net);
        play(&mut net, &format!("b: {restart}; publish t 1 2\na: channel t can_receive=true\npass 3"));
        net.barred = None;
        play(&mut net, "pass 20\na: got S = 1 2\nb: publish t 3\npass 9\na: got S =");
    }
}

#[test]
fn an_mqtt_session_with_the_channels_name_neither_loses_the_backlog_nor_opens_the_channel() {
    for (mut net, from, at) in [(subscribed(), 'a', 'b'), (hub_and_leaf(), 'b', 'a')] {
        keep(&mut net.brokers[usize::from(at == 'b')], "M", "t");
        play(&mut net, "pass 3");
        cut_link(&mut net);
        play(&mut net, &format!("{from}: publish t 1 2\n{at}: channel t can_receive=true\npass 3"));
        net.barred = None;
        play(&mut net, &format!("pass 20\n{at}: got S = 1 2\n{from}: publish t 3\npass 9\n{at}: got S ="));

        // The publisher's broker remembers the mode while the subscriber's is unreachable.
        cut_link(&mut net);
        play(&mut net, &format!("{from}: restart checkpoint\npass 3\n{from}: publish t 4"));
        net.barred = None;
        play(&mut net, &format!("pass 20\n{at}: got S =; close S; delete t cascade force"));
        play(&mut net, &format!("{at}: channel t; object t::T; consume T t::T credit=99\npass 3"));

        cut_link(&mut net);
        play(&mut net, &format!("{from}: publish t 5\n{at}: channel t can_receive=true\npass 3"));
        net.barred = None;
        play(&mut net, &format!("pass 20\n{at}: got T = 5"));
    }
}

#[test]
fn the_backlog_arrives_if_its_route_is_not_that_of_the_receipts() {
    let mut net = subscribed();
    net.link(0, "c", 2, LinkSettings::default());
    net.link(0, "b", 1, excluding("t"));
    play(&mut net, "b: consume W topic://# durable=W credit=99\npass 20");
    net.stalled = Some(0);
    play(&mut net, "a: publish t 1 2\nb: channel t can_receive=true");
    net.stalled = None;
    play(&mut net, "pass 40\nb: got W = 1 2; got S = 1 2\na: publish t 3\npass 9\nb: got W = 3; got S =");
}

/// `a` sends `t` to the named object `t::S` at `b` by interest, and 1 to 40 wait for the link.
fn with_interest_backlog() -> Network {
    let mut net = subscribed();
    play(&mut net, "a: channel t can_send=true\nb: channel t can_receive=true\npass 9");
    cut_link(&mut net);
    play(&mut net, "a: publish t 1..40");
    net
}

#[test]
fn clearing_the_interest_does_not_lose_the_backlog() {
    for restart in ["wait 0", "restart", "restart checkpoint"] {
        let mut net = with_interest_backlog();
        define(&mut net, 0, "t", None, None);
        define(&mut net, 1, "t", None, None);
        play(&mut net, &format!("pass 70\na: {restart}"));
        net.barred = None;
        play(&mut net, "pass 20\na: publish t 41\npass 9\nb: got S = 1..41");
        assert!(net.brokers[0].engine.state().join_index.leftovers.is_empty());
    }
    proves("INT-8");
}

#[test]
fn publications_do_not_overtake_the_backlog_of_a_cleared_interest() {
    let mut net = with_interest_backlog();
    define(&mut net, 0, "t", None, None);
    play(&mut net, "b: close S; delete t cascade force; channel t capacity=10 honour_capacity=true");
    play(&mut net, "b: object t::T; consume W topic://t/# durable=W credit=99");
    net.barred = None;
    play(&mut net, "pass 9\na: publish topic://t/x 41\npass 3\nb: got W = 1..10");
    play(&mut net, "b: channel t capacity=100\npass 40\nb: got W = 11..41");
}

#[test]
fn switching_can_send_off_discards_the_backlog_also_after_a_clear() {
    for is_cleared in [false, true] {
        let mut net = with_interest_backlog();
        if is_cleared {
            define(&mut net, 0, "t", None, None);
            play(&mut net, "pass 3");
        }
        define(&mut net, 0, "t", Some(false), None);
        net.barred = None;
        play(&mut net, "pass 20\nb: got S =");
    }
}

#[test]
fn interest_that_is_set_again_resumes_behind_its_backlog() {
    let mut net = with_interest_backlog();
    define(&mut net, 0, "t", None, None);
    play(&mut net, "pass 3\na: publish t unsent");
    define(&mut net, 0, "t", Some(true), None);
    play(&mut net, "pass 3\na: publish t 41");
    net.barred = None;
    play(&mut net, "pass 20\nb: got S = 1..41");
}

#[test]
fn the_mode_does_not_follow_the_link_to_the_peer_that_routes_the_channel() {
    for restart in ["wait 0", "restart", "restart checkpoint"] {
        for ending in ["join", "link"] {
            let mut net = subscribed();
            play(&mut net, "a: join t->t@b filter=\"k = 1\"\npass 3");
            cut_link(&mut net);
            play(&mut net, &format!("b: close S; {restart}; consume T t::S credit=99"));
            net.cut();
            play(&mut net, "pass 9\nc: publish topic://t 1\npass 3\nb: got T =");
            if ending == "join" {
                play(&mut net, "a: delete t->t@b");
                net.barred = None;
            } else {
                net.brokers[1].ask(Request::DeleteDefinition { noun: Noun::Link, name: "a".into() }).unwrap();
            }
            play(&mut net, "pass 20\nc: publish topic://t 2\npass 3\nb: got T = 2");
        }
    }
    proves("INT-18");
}

#[test]
fn a_backlog_that_the_peer_refuses_does_not_hold_up_its_publications() {
    let mut net = subscribed();
    play(
        &mut net,
        "a: channel t can_send=true\nb: channel t can_receive=true; consume W topic://x/# durable=W\npass 9",
    );
    cut_link(&mut net);
    play(&mut net, "a: publish t 1..40");
    define(&mut net, 0, "t", None, None);
    play(&mut net, "b: close S; delete t cascade force\npass 3");
    net.barred = None;
    play(&mut net, "pass 9\na: publish topic://x/1 41\npass 3\nb: got W = 41");
}

#[test]
fn the_mode_holds_while_any_peer_that_routes_the_channel_is_offline() {
    for (away, other) in [(0, "c"), (2, "a")] {
        let mut net = linked(&[(0, 1), (1, 2)]);
        play(&mut net, "abc: channel t\nb: object t::S; consume S t::S\nac: join t->t@b\npass 9");
        net.down = Some(away);
        net.cut();
        play(
            &mut net,
            &format!("pass 9\n{other}: delete t->t@b\npass 9\n{other}: publish t 1\npass 3\nb: got S ="),
        );
    }
}

#[test]
fn a_broker_that_hears_of_an_offline_session_does_not_open_the_channel_of_its_name() {
    let mut net = Network::new(&["a", "b", "c"]);
    net.link(0, "b", 1, LinkSettings::default());
    play(&mut net, "b: channel t can_receive=true; object t::S; consume S t::S credit=99");
    keep(&mut net.brokers[1], "M", "t");
    play(&mut net, "pass 3");
    stop(&mut net, 1);
    play(&mut net, "pass 9");
    net.link(2, "a", 0, LinkSettings::default());
    play(&mut net, "pass 9\nc: publish topic://t 1\npass 3");
    let state = net.brokers[2].engine.state();
    let kept = state.queues.iter().filter(|(name, _)| name.starts_with(KEPT_QUEUE));
    assert_eq!(kept.map(|(_, key)| state.stores[*key].log.len()).sum::<u64>(), 1);
    net.down = None;
    play(&mut net, "pass 20\nb: got S =");
}

#[test]
fn a_broker_that_hears_of_an_offline_channel_delivers_its_backlog() {
    let mut net = Network::new(&["a", "b", "c"]);
    net.link(0, "b", 1, LinkSettings::default());
    play(&mut net, "b: channel t; object t::S; consume S t::S credit=99\npass 3");
    stop(&mut net, 1);
    play(&mut net, "pass 9");
    net.link(2, "a", 0, LinkSettings::default());
    play(&mut net, "pass 9\nc: publish topic://t 1\nb: channel t can_receive=true");
    net.down = None;
    play(&mut net, "pass 20\nc: publish topic://t 2\npass 5\nb: got S = 1");
}
