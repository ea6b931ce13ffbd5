//! Limits for the things that a neighbour brings about: queues in transit, messages on their way home, and removals of retained publications.

use super::broker::Broker;
use super::meaning::{linked, play, stuck};
use super::network::Network;
use super::owners::{part, star};
use crate::admin::Request;
use postroad_model::definition::{Definition, DestinationPattern, LinkSettings};
use postroad_testkit::proves;

const LINE: &[(usize, usize)] = &[(0, 1), (1, 2)];

/// From now on rights count at a broker. The clients of scripts may do everything.
pub(super) fn secure(broker: &mut Broker) {
    let users = ["a", "b", "c"].map(|name| (name.to_owned(), Vec::new())).into_iter();
    let users = users.chain([("anonymous".to_owned(), vec!["admin".to_owned()])]);
    broker.ask(Request::SetUsers(Some(users.collect()))).unwrap();
}

pub(super) fn entry(broker: &mut Broker, json: &str) {
    let definition = Definition::Authority(serde_json::from_str(json).unwrap());
    broker.ask(Request::PutDefinition { name: "entry".into(), definition }).unwrap();
}

fn has_queue(net: &Network, broker: usize, name: &str) -> bool {
    net.brokers[broker].engine.broker.storage.state.queues.contains_key(name)
}

#[test]
fn messages_for_more_queues_in_transit_than_the_limit_wait_at_the_neighbour() {
    let mut net = linked(LINE);
    net.brokers[1].engine.broker.storage.state.settings.max_transit_queues = 1;
    play(
        &mut net,
        "ac: queue first; queue second
         c: consume F first
         a: publish first 1
         c: got F = 1; ack F 1; consume S second
         a: publish second 2
         pass 5
         a: stored second = 2",
    );
    assert!(!has_queue(&net, 1, "second"));
    let waiting = stuck(&mut net, 0);
    assert!(matches!(&waiting[..], [line] if line.contains("max_transit_queues")), "{waiting:?}");
    play(&mut net, "c: close F\npass 100\nc: got S = 2\nabc: stored DLQ =");
    proves("NET-410");
}

#[test]
fn a_message_whose_home_has_no_room_for_its_queue_waits_on_its_way() {
    let mut net = star();
    play(
        &mut net,
        "acd: queue jobs exclusive=true\nc: consume C jobs credit=0\na: publish jobs 1\na: delete jobs force",
    );
    net.brokers[0].engine.broker.storage.state.settings.max_transit_queues = 0;
    play(&mut net, "d: consume D jobs\nc: close C\npass 20\nd: got D =\nabcd: stored DLQ =");
    net.brokers[0].engine.broker.storage.state.settings.max_transit_queues = 1;
    play(&mut net, "pass 20\nd: got D = 1");
}

#[test]
fn a_message_of_a_persistent_queue_is_on_disk_on_its_way_home() {
    let mut net = star();
    play(
        &mut net,
        "acd: queue jobs exclusive=true type=persistent
         c: consume C jobs credit=0
         a: publish jobs 1{mem} 2{mem}
         c: stored jobs = 1 2",
    );
    net.stalled = Some(1);
    play(&mut net, "d: consume D jobs\nc: close C\nc: stored jobs =\na: stored jobs =");
    net.held.clear();
    net.stalled = None;
    net.crash(1);
    net.cut();
    play(&mut net, "pass 20\nd: got D = 1 2");
}

/// `a` has a retained publication and a subscriber for it, and `b` retains a later one. That is under way when `bar` stops its topic.
fn retained_after(bar: impl FnOnce(&mut Network)) -> Vec<String> {
    let mut net = Network::new(&["a", "b"]);
    net.own_users = true;
    secure(&mut net.brokers[0]);
    net.link(0, "b", 1, LinkSettings::default());
    play(
        &mut net,
        "a: topic STATE topic_string=state; consume L topic://state/# durable=s; publish topic://state/door open{retain}\npass 2",
    );
    part(&mut net, true);
    play(&mut net, "b: publish topic://state/door closed{retain}");
    bar(&mut net);
    part(&mut net, false);
    play(&mut net, "pass 10\na: consume N topic://state/door");
    net.brokers[0].consumers["N"].got.iter().map(|got| got.text.clone()).collect()
}

#[test]
fn a_publication_that_may_not_come_in_removes_no_retained_one() {
    assert_eq!(retained_after(|_| {}), [""; 0]);
    let exclude = vec![DestinationPattern::topic("state/door")];
    assert_eq!(
        retained_after(|net| net.link(0, "b", 1, LinkSettings { exclude, ..LinkSettings::default() })),
        ["open"]
    );
    let denial = r#"{"topic": "STATE", "who": "user:b", "deny": ["send"]}"#;
    assert_eq!(retained_after(|net| entry(&mut net.brokers[0], denial)), ["open"]);
}

#[test]
fn a_copy_of_a_publication_in_a_queue_removes_no_retained_one() {
    let mut net = Network::new(&["a", "b"]);
    let exclude = vec![DestinationPattern::topic("state/#")];
    net.link(0, "b", 1, LinkSettings { exclude, ..LinkSettings::default() });
    play(
        &mut net,
        "ab: queue work
         a: publish topic://state/door open{retain}; consume W work
         pass 2
         b: subscription s topic=state/# to=work; publish topic://state/door closed{retain}
         a: got W = closed; consume N topic://state/door; got N = open",
    );
}

/// A message of `a` lies at `b` when its consumer leaves, and the next one waits at `a`.
fn away_from_home(text: &str) -> Network {
    let mut net = linked(&[(0, 1)]);
    play(
        &mut net,
        &format!(
            "ab: queue jobs exclusive=true\nb: consume B jobs credit=0\na: publish jobs {text}; consume A jobs\nb: stored jobs = {text}"
        ),
    );
    net
}

#[test]
fn a_message_returns_to_its_home_although_the_size_limit_there_is_lower_by_now() {
    let text = "x".repeat(2_000);
    let mut net = away_from_home(&text);
    play(&mut net, "a: queue jobs exclusive=true max_message_size=1024\nb: close B\npass 3");
    play(&mut net, &format!("a: got A = {text}; stored DLQ ="));
}

#[test]
fn a_message_waits_on_its_way_home_while_the_disk_there_is_full() {
    let mut net = away_from_home("1");
    play(
        &mut net,
        "a: disk full\nb: close B\npass 3\na: stored jobs =; stored DLQ =; disk free\npass 15\na: got A = 1",
    );
}

#[test]
fn a_message_whose_place_is_gone_needs_room_at_home() {
    let mut net = away_from_home("1");
    net.stalled = Some(1);
    play(
        &mut net,
        "b: close B
         pass 1
         a: close A; delete jobs force; queue jobs capacity=1 honour_capacity=true; publish jobs 2",
    );
    net.stalled = None;
    play(
        &mut net,
        "pass 3\na: stored jobs = 2; consume A2 jobs; got A2 = 2; ack A2 2\npass 15\na: got A2 = 1",
    );
}

#[test]
fn a_queue_in_transit_takes_only_an_expiry_queue_that_its_neighbour_may_fill() {
    let exclude = vec![DestinationPattern::queue("filtered")];
    for (expiry_queue, is_taken) in [("late", true), ("filtered", false), ("denied", false)] {
        let mut net = Network::new(&["a", "b", "c"]);
        net.own_users = true;
        secure(&mut net.brokers[1]);
        entry(&mut net.brokers[1], r#"{"queue": "denied", "who": "user:a", "deny": ["send"]}"#);
        net.link(1, "a", 0, LinkSettings { exclude: exclude.clone(), ..LinkSettings::default() });
        net.link(1, "c", 2, LinkSettings { prefetch: 1, ..LinkSettings::default() });
        play(
            &mut net,
            &format!(
                "ab: queue {expiry_queue}
                 a: queue jobs expiry_queue={expiry_queue}
                 c: queue jobs; consume C jobs credit=0
                 pass 2
                 a: publish jobs 1 2{{ttl=2000}}
                 b: stored jobs = 2
                 pass 4
                 b: stored jobs =; stored {expiry_queue} = {}",
                if is_taken { "2" } else { "" }
            ),
        );
    }
}
