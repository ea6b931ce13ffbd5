//! No confirmed message ends in silence when brokers are replaced or retired and links are deleted, and none goes where it has a copy.

use super::broker::Broker;
use super::detours::{enable, pass};
use super::links::sent;
use super::network::Network;
use super::script::{check_with, continue_with};
use crate::Command;
use crate::admin::{Disposal, NetworkRequest, Request, Response, Retirement, RetirementView};
use crate::federation::testing::custody;
use crate::federation::testing::custody::AT_ONCE;
use postroad_model::definition::{LinkSettings, Noun};
use postroad_model::settings::BrokerSettings;

const SUBSCRIBE: &str = "consume S topic://t/# durable=S credit=9999";

/// Each broker calls the next one.
fn row(names: &[&str]) -> Network {
    let mut net = Network::new(names);
    (1..names.len()).for_each(|to| net.link(to - 1, names[to], to, LinkSettings::default()));
    pass(&mut net, 2);
    net
}

fn at(net: &mut Network, broker: usize, script: &str) {
    continue_with(&mut net.brokers[broker], script);
    net.settle();
}

/// A broker loses its disk, and has its name again. No call is answered yet.
pub(super) fn replace(net: &mut Network, broker: usize) {
    net.apart = true;
    net.crash(broker);
    net.cut();
    let now = net.brokers[broker].now;
    net.brokers[broker] = Broker::salted(net.brokers[broker].settings.clone(), 99);
    net.brokers[broker].now = now;
    pass(net, 2);
}

fn retirement(name: &str, disposal: Option<Disposal>) -> Request {
    let order = Retirement { name: name.into(), disposal, only_here: false };
    Request::Network(NetworkRequest::Retire(Box::new(order)))
}

fn view_of(answer: Response) -> RetirementView {
    let Response::Retirement(view) = answer else { panic!("{answer:?}") };
    *view
}

#[test]
fn non_persistent_publications_in_flight_keep_their_order_when_the_peer_crashes() {
    for names in [&["a", "b"][..], &["a", "b", "c"]] {
        let (mut net, last) = (row(names), names.len() - 1);
        at(&mut net, last, SUBSCRIBE);
        pass(&mut net, 2);
        net.crash(1);
        at(&mut net, 0, "publish topic://t/x 1{mem} 2 3{mem}");
        net.cut();
        at(&mut net, 0, "publish topic://t/x 4{mem} 5");
        pass(&mut net, 60);
        if last == 1 {
            at(&mut net, last, SUBSCRIBE);
        }
        at(&mut net, last, "got S = 1 2 3 4 5");
    }
}

#[test]
fn a_non_persistent_publication_that_a_hub_lost_in_a_crash_arrives_once_and_in_order() {
    let mut net = row(&["a", "b", "c"]);
    at(&mut net, 2, SUBSCRIBE);
    pass(&mut net, 2);
    enable(&mut net.brokers[1], "c", false);
    at(&mut net, 0, "publish topic://t/x 1{mem}");
    pass(&mut net, 2);
    net.crash(1);
    net.cut();
    enable(&mut net.brokers[1], "c", true);
    at(&mut net, 0, "publish topic://t/x 2{mem}");
    pass(&mut net, 60);
    at(&mut net, 2, "got S = 1 2");
}

#[test]
fn a_replaced_broker_gets_for_its_own_subscriber_what_it_has_passed_on_before() {
    for crashes in [false, true] {
        let mut net = row(&["a", "b", "c"]);
        (1..3).for_each(|broker| at(&mut net, broker, SUBSCRIBE));
        pass(&mut net, 2);
        replace(&mut net, 1);
        at(&mut net, 0, "publish topic://t/x 1 2");
        // The new broker knows the subscriber behind it before the publications come.
        enable(&mut net.brokers[0], "b", false);
        net.apart = false;
        net.link(1, "c", 2, LinkSettings::default());
        pass(&mut net, 70);
        enable(&mut net.brokers[0], "b", true);
        pass(&mut net, 10);
        at(&mut net, 0, "publish topic://t/x 3");
        at(&mut net, 2, "got S = 1 2 3");
        if crashes {
            net.crash(1);
            net.cut();
        }
        at(&mut net, 1, SUBSCRIBE);
        pass(&mut net, 20);
        at(&mut net, 1, "got S = 1 2 3");
        at(&mut net, 2, "got S =");
        assert!(
            custody::kept_queues(net.brokers[0].engine.state())
                .iter()
                .all(|(_, queue)| { net.brokers[0].engine.state().stores[*queue].log.is_empty() })
        );
    }
}

#[test]
fn news_of_a_retirement_spares_the_messages_for_a_namesake_that_is_not_known_yet() {
    let mut net = row(&["a", "b", "c"]);
    enable(&mut net.brokers[0], "b", false);
    replace(&mut net, 2);
    sent(&mut net.brokers[0], "PAY@c", &["1"]);
    at(&mut net, 2, "queue PAY");
    net.apart = false;
    pass(&mut net, 70);
    assert!(view_of(net.brokers[1].ask(retirement("c", Some(Disposal::DeadLetters))).unwrap()).retired);
    enable(&mut net.brokers[0], "b", true);
    pass(&mut net, 10);
    at(&mut net, 0, "stored DLQ =");
    at(&mut net, 2, "stored PAY = 1");
}

#[test]
fn a_broker_that_has_missed_a_rename_and_a_replacement_learns_the_new_name_from_its_neighbour() {
    let mut net = row(&["a", "b", "c"]);
    net.link(0, "c", 2, LinkSettings::default());
    pass(&mut net, 2);
    ["b", "c"].into_iter().for_each(|link| enable(&mut net.brokers[0], link, false));
    net.brokers[1].ask(Request::DeleteDefinition { noun: Noun::Link, name: "c".into() }).unwrap();
    net.brokers[2].settings.name = "d".into();
    net.crash(2);
    net.cut();
    net.link(1, "d", 2, LinkSettings::default());
    pass(&mut net, 10);
    replace(&mut net, 2);
    sent(&mut net.brokers[0], "PAY@c", &["1"]);
    at(&mut net, 2, "queue PAY");
    net.apart = false;
    pass(&mut net, 70);
    enable(&mut net.brokers[0], "b", true);
    pass(&mut net, 10);
    at(&mut net, 0, "stored DLQ =");
    at(&mut net, 2, "stored PAY = 1");
}

/// Carries out a request, and `between` its turns something else. The answer, and the number of turns.
fn in_turns(
    broker: &mut Broker,
    request: Request,
    mut between: impl FnMut(&mut Broker),
) -> (Response, usize) {
    broker.handle(Command::Admin { reply: 0, request: Box::new(request) });
    let mut turns = 0;
    while !broker.replies.contains_key(&0) {
        broker.engine.run(broker.now, 1);
        broker.collect();
        between(broker);
        turns += 1;
        assert!(turns < 1_000, "no answer");
    }
    (broker.replies.remove(&0).unwrap().unwrap(), turns)
}

/// A subscriber's broker is away, and so many publications wait for it.
fn with_backlog(publications: usize) -> Network {
    let mut net = row(&["a", "b"]);
    at(&mut net, 1, SUBSCRIBE);
    pass(&mut net, 2);
    enable(&mut net.brokers[0], "b", false);
    at(&mut net, 0, &format!("publish topic://t/x 1..{publications}"));
    net
}

#[test]
fn a_retirement_goes_through_a_backlog_in_pieces_and_misses_nothing_that_comes_meanwhile() {
    let all = 2 * AT_ONCE + 1;
    let mut net = with_backlog(all);
    let broker = &mut net.brokers[0];
    let (counted, turns) = in_turns(broker, retirement("b", None), |_| {});
    assert!(view_of(counted).publications == all as u64 && turns > 2, "{turns} turns");
    let (mut dead, mut late) = (0, 0);
    let (done, _) = in_turns(broker, retirement("b", Some(Disposal::Discard(10))), |broker| {
        let state = broker.engine.state();
        let before = std::mem::replace(&mut dead, state.stores[state.queues["DLQ"]].log.len());
        assert!(dead - before <= AT_ONCE as u64);
        if before == 0 && dead > 0 {
            super::ahead::publish_without_turn(broker, "topic://t/x", "late");
            late += 1;
        }
    });
    let done = view_of(done);
    assert_eq!((late, done.discarded, done.dead_lettered), (1, 10, all as u64 + 1 - 10));
    assert_eq!(dead, done.dead_lettered);
}

#[test]
fn the_backlog_of_a_deleted_link_is_rescued_in_pieces() {
    let all = 2 * AT_ONCE + 1;
    let mut net = with_backlog(all);
    let broker = &mut net.brokers[0];
    // As with publications from before there were rosters, only the way has them.
    let (_, kept) = custody::kept_queues(broker.engine.state())[0];
    let ids = custody::ids_in(broker.engine.state(), kept);
    broker.engine.broker.take_out(kept, &ids, postroad_record::Removal::Forwarded);
    let request = Box::new(Request::DeleteDefinition { noun: Noun::Link, name: "b".into() });
    broker.handle(Command::Admin { reply: 0, request });
    let mut rescued = 0;
    while broker.engine.run(broker.now, 1) {
        let before = std::mem::replace(&mut rescued, broker.engine.state().stores[kept].log.len());
        assert!(rescued - before <= AT_ONCE as u64);
    }
    assert_eq!(broker.engine.state().stores[kept].log.len(), all as u64);
    net.link(0, "b", 1, LinkSettings::default());
    pass(&mut net, 10);
    at(&mut net, 1, &format!("got S = 1..{all}"));
}

#[test]
fn the_backlog_of_a_deleted_link_becomes_dead_letters_where_the_new_one_bars_it() {
    for restart in 0..3 {
        let mut net = with_backlog(2);
        at(&mut net, 0, "publish topic://t/y 3");
        net.brokers[0].ask(Request::DeleteDefinition { noun: Noun::Link, name: "b".into() }).unwrap();
        net.settle();
        match restart {
            0 => {}
            1 => net.crash(0),
            _ => net.brokers[0].restart_clean(true),
        }
        let exclude = serde_json::from_str(r#"[{"kind": "topic", "match": "t/x"}]"#).unwrap();
        net.link(0, "b", 1, LinkSettings { exclude, ..LinkSettings::default() });
        pass(&mut net, 10);
        at(&mut net, 0, "publish topic://t/x 4\npublish topic://t/y 5");
        pass(&mut net, 10);
        at(&mut net, 1, "got S = 3 5");
        at(&mut net, 0, "stored DLQ = 1 2");
    }
}

/// The broker `c` behind the hub `b` is retired at `a` and `b`, with two publications waiting. Its subscriber has moved to `successor`.
fn retired_in_favour_of(successor: usize) -> Network {
    let names = ["a", "b", "c", "d"];
    let mut net = Network::new(&names);
    [0, 2, 3].into_iter().for_each(|spoke| net.link(spoke, "b", 1, LinkSettings::default()));
    at(&mut net, 2, SUBSCRIBE);
    pass(&mut net, 2);
    enable(&mut net.brokers[2], "b", false);
    pass(&mut net, 70);
    at(&mut net, 0, "publish topic://t/x 1 2");
    at(&mut net, successor, SUBSCRIBE);
    pass(&mut net, 2);
    for broker in [1, 0].into_iter().filter(|broker| *broker != successor) {
        let disposal = Some(Disposal::Redirect(names[successor].into()));
        let order = Retirement { name: "c".into(), disposal, only_here: true };
        let done = net.brokers[broker].ask(Request::Network(NetworkRequest::Retire(Box::new(order))));
        assert_eq!(view_of(done.unwrap()).redirected, 2);
        pass(&mut net, 10);
    }
    net
}

#[test]
fn a_publication_that_two_brokers_redirect_reaches_the_successor_once_and_is_no_dead_letter() {
    let mut net = retired_in_favour_of(3);
    at(&mut net, 3, "got S = 1 2");
    for broker in &net.brokers {
        let state = broker.engine.state();
        assert!(state.queues.get("DLQ").is_none_or(|letters| state.stores[*letters].log.is_empty()));
    }
}

#[test]
fn a_redirected_publication_that_the_successor_has_had_before_becomes_a_dead_letter() {
    let mut net = retired_in_favour_of(1);
    at(&mut net, 1, "got S =");
    at(&mut net, 0, "stored DLQ = 1 2");
}

#[test]
fn a_cluster_that_claimed_a_broker_at_its_start_can_claim_it_again_after_a_pause() {
    for was_claimed in [false, true] {
        let mut broker = Broker::new();
        continue_with(&mut broker, "queue q\nrestart");
        if was_claimed {
            broker.ask(Request::Claimed { trusted: false, configured: true }).unwrap();
        }
        continue_with(&mut broker, "wait 120000\npublish q 1");
        broker.ask(Request::Claimed { trusted: false, configured: true }).unwrap();
        continue_with(&mut broker, if was_claimed { "publish q 2 => DISK_FULL" } else { "publish q 2" });
    }
}

#[test]
fn a_broker_that_a_cluster_claims_on_an_empty_disk_takes_no_messages_until_it_restarts() {
    let mut broker = Broker::new();
    continue_with(&mut broker, "queue q");
    broker.ask(Request::Claimed { trusted: false, configured: true }).unwrap();
    continue_with(&mut broker, "wait 120000\npublish q 1 => DISK_FULL");
    broker.ask(Request::Claimed { trusted: false, configured: true }).unwrap();
    continue_with(&mut broker, "wait 120000\npublish q 2 => DISK_FULL\nrestart\npublish q 3\nstored q = 3");
}

#[test]
fn an_unauthenticated_call_does_not_stop_a_new_broker_that_is_not_configured_as_a_member() {
    let mut broker = Broker::new();
    continue_with(&mut broker, "queue q");
    broker.ask(Request::Claimed { trusted: false, configured: false }).unwrap();
    continue_with(&mut broker, "publish q 1\nstored q = 1\nrestart");
    // A broker with messages has not lost its disk, whatever its file says.
    broker.ask(Request::Claimed { trusted: false, configured: true }).unwrap();
    continue_with(&mut broker, "publish q 2\nstored q = 1 2");
}

/// The reasons for which `net stuck` lists messages.
fn stuck(broker: &mut Broker) -> String {
    serde_json::to_string(&broker.ask(Request::Network(NetworkRequest::Resting)).unwrap()).unwrap()
}

#[test]
fn dead_letters_stay_in_a_queue_of_any_name_and_other_messages_there_do_not() {
    let mut net = row(&["a", "b"]);
    (0..2).for_each(|broker| at(&mut net, broker, "queue dead\nqueue jobs dead_letter_queue=dead"));
    at(&mut net, 1, "consume D dead\npublish jobs far");
    // One of the two has come from the reader's broker, and must not begin anew to get there.
    at(&mut net, 0, "publish jobs near\nconsume W jobs");
    at(&mut net, 0, "got W = near far\nreject W near far\npublish dead plain");
    pass(&mut net, 5);
    at(&mut net, 1, "got D = plain");
    at(&mut net, 0, "stored dead = near far");
    assert!(stuck(&mut net.brokers[0]).contains("the messages are dead letters"));
}

#[test]
fn the_copy_of_a_subscription_does_not_go_to_a_broker_that_makes_the_same() {
    let red = r#"topic=t/# selector="c='R'""#;
    for (here, there) in [
        ("topic=t/#", "topic=t/#"),
        ("topic=t/x", "topic=+/x"),
        (red, red),
        (red, "topic=t/#"),
        // These make no copy there.
        ("topic=t/#", r#"topic=t/# selector="c='G'""#),
        ("topic=t/#", "topic=t/y"),
    ] {
        let mut net = row(&["a", "b"]);
        let define = |settings: &str| format!("queue work\nsubscription s to=work {settings}");
        // The consumer is there before its queue is filled.
        at(&mut net, 1, "queue work\nconsume W work");
        at(&mut net, 0, &define(here));
        at(&mut net, 1, &define(there));
        pass(&mut net, 2);
        at(&mut net, 0, "publish topic://t/x 1{c=R}");
        pass(&mut net, 3);
        at(&mut net, 1, "got W = 1");
    }
}

#[test]
fn the_copy_of_a_subscription_goes_where_the_publication_does_not() {
    let mut net = row(&["a", "b"]);
    (0..2).for_each(|broker| at(&mut net, broker, "queue work\nsubscription s to=work topic=t/#"));
    at(&mut net, 1, "consume W work");
    at(&mut net, 0, "topic t/near scope=broker\npublish topic://t/near 1\npublish topic://t/x 2");
    at(&mut net, 0, "stored work = 2");
    assert!(stuck(&mut net.brokers[0]).contains("their own copies"));
    assert_eq!(net.brokers[1].consumers["W"].got.len(), 2);
}

#[test]
fn a_refused_send_makes_no_queue() {
    let settings =
        BrokerSettings { auto_create_queues: vec![">".into()], max_message_size: 200, ..Broker::settings() };
    let large = format!("{}{{to=new}}", "x".repeat(200));
    let mut broker = check_with(
        settings,
        &format!(
            "publish * {large} => MSG_TOO_BIG
             begin T
             publish * {large} txn=T => MSG_TOO_BIG
             publish * 1{{to=other}}
             stored other = 1"
        ),
    );
    let message = super::Draft::new(&large).encoded().into();
    let send = crate::admin::ConsoleRequest::Send { address: "new".into(), message, user: None };
    broker.ask(Request::Console(send)).unwrap_err();
    assert!(!broker.engine.state().queues.contains_key("new"));
}

#[test]
fn receipts_count_whichever_link_to_the_neighbour_they_come_over() {
    use postroad_model::definition::Direction;
    for order in [[(0, "to-b", 1), (1, "to-a", 0)], [(1, "to-a", 0), (0, "to-b", 1)]] {
        let mut net = Network::new(&["a", "b"]);
        for (from, name, to) in order {
            net.link(from, name, to, LinkSettings { direction: Direction::Out, ..LinkSettings::default() });
            pass(&mut net, 2);
        }
        at(&mut net, 1, SUBSCRIBE);
        pass(&mut net, 2);
        at(&mut net, 0, "publish topic://t/x 1..3");
        pass(&mut net, 4);
        at(&mut net, 1, "got S = 1..3");
        let state = net.brokers[0].engine.state();
        let held: Vec<_> =
            custody::kept_queues(state).iter().map(|(_, it)| state.stores[*it].log.len()).collect();
        assert_eq!(held, [0]);
    }
}

#[test]
fn a_publication_that_is_drained_for_a_neighbour_does_not_come_back() {
    use crate::admin::{Backlog, ConsoleRequest, Drained};
    let mut net = row(&["a", "b", "c"]);
    (0..3).for_each(|broker| at(&mut net, broker, SUBSCRIBE));
    pass(&mut net, 2);
    let mut message = super::script::drafts("1").remove(0).incoming();
    message.to = Some("t/x".into());
    let backlog = Box::new(Backlog::Neighbour { name: "b".into(), topic: "t/#".into() });
    let messages =
        vec![Drained { digest: 1, job: None, sent: 0, message, passed: Vec::new(), unusable: None }];
    net.brokers[0].ask(Request::Console(ConsoleRequest::Drain { backlog, messages })).unwrap();
    pass(&mut net, 40);
    for (broker, got) in [(0, "got S ="), (1, "got S = 1"), (2, "got S = 1")] {
        at(&mut net, broker, got);
    }
}
