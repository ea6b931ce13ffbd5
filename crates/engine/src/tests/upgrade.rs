//! Data of earlier releases keeps every message, also if the broker crashes in any step of the migration.

use super::broker::Broker;
use super::detours::enable;
use super::interest_switches::{define, send_rule};
use super::meaning::{linked, play};
use super::network::Network;
use super::script::{check, continue_with};
use super::topic_filters::excluding;
use super::xa::{order, xid};
use crate::{Migration, XaOrder};
use postroad_model::definition::{DestinationPattern, LinkSettings};
use postroad_model::settings::NamedObjectSettings;
use postroad_record::{Fact, Record};

/// Records something as an earlier release would have.
fn record(broker: &mut Broker, record: Record) {
    broker.engine.broker.storage.record(record, true);
    broker.engine.broker.storage.work.commit();
    broker.run();
    broker.sync();
}

/// Starts a broker on data that an earlier release has used last.
fn start_after(broker: &mut Broker, release: &str) {
    record(broker, Fact::Behaviour(Some(release.to_owned())).into());
    broker.now.wall += 1;
    broker.crash();
}

/// The affected objects, each as `CHANGE NOUN NAME`.
fn migrate(broker: &mut Broker, has_activemq_dialect: bool) -> Vec<String> {
    let affected = broker.engine.migrate(has_activemq_dialect);
    broker.run();
    broker.sync();
    affected
        .into_iter()
        .map(|Migration { change, noun, name, .. }| format!("{change} {noun} {name}"))
        .collect()
}

/// Restarts the first broker of a network as after an earlier release.
fn restart_after(net: &mut Network, release: &str) {
    record(&mut net.brokers[0], Fact::Behaviour(Some(release.to_owned())).into());
    net.wait(1);
    net.crash(0);
}

#[test]
fn new_and_migrated_data_need_no_migration() {
    let mut broker = check("channel c\nqueue q\npublish q 1");
    assert_eq!(broker.engine.level(), 5);
    assert_eq!(migrate(&mut broker, true), [""; 0]);
    start_after(&mut broker, "0.3");
    assert_eq!(migrate(&mut broker, true), ["literal-names channel c"]);
    broker.crash();
    assert_eq!(migrate(&mut broker, true), [""; 0]);
    continue_with(&mut broker, "stored q = 1");
}

#[test]
fn a_subscription_keeps_a_selector_that_new_ones_may_not_have() {
    const SELECTOR: &str = "JMSXDeliveryCount IS NULL";
    let mut broker = check("channel c\nconsume A c durable=S conn=app\ncut app");
    let object = broker.engine.state().objects.values().next().unwrap();
    let settings = NamedObjectSettings { selector: Some(SELECTOR.into()), ..(*object.settings).clone() };
    let altered = Record::ObjectAltered { object: object.key, settings };
    record(&mut broker, altered);
    continue_with(&mut broker, "publish c 1..3");
    start_after(&mut broker, "0.4");
    assert_eq!(migrate(&mut broker, false), ["unseen-identifiers subscription S"]);
    continue_with(
        &mut broker,
        &format!(
            "consume A c durable=S conn=app selector=\"{SELECTOR}\"
             got A = 1..3
             consume B c durable=T conn=app selector=\"{SELECTOR}\" => FILTER_SYNTAX
             consume B c durable=S conn=other selector=\"{SELECTOR}\" => FILTER_SYNTAX"
        ),
    );
}

#[test]
fn a_subscription_to_a_name_with_a_query_moves_with_its_backlog_whatever_step_is_the_last() {
    for (before, backlog) in
        [("", "2 3"), ("publish topic://news?x=1 0{retain}", "2 3"), ("restart checkpoint", "2 3")]
    {
        for kept in 0.. {
            let mut broker = Broker::new();
            let sharing = if before.starts_with("restart") { "durable=S shared=S" } else { "durable=S" };
            continue_with(
                &mut broker,
                &format!(
                    "{before}
                     consume A topic://news?x=1 {sharing} conn=app credit=9
                     publish topic://news?x=1 1"
                ),
            );
            let received = if before.contains("retain") { "0 1" } else { "1" };
            continue_with(
                &mut broker,
                &format!("got A = {received}\nack A {received}\ncut app\npublish topic://news?x=1 2 3"),
            );
            record(&mut broker, Fact::Behaviour(Some("0.4".into())).into());
            let old = broker.synced.len();
            broker.crash();
            assert_eq!(migrate(&mut broker, true), ["literal-names subscription S"]);
            let mut steps = broker.synced.clone();
            let is_whole = old + kept >= steps.len();
            steps.truncate(old + kept);
            broker.start_from(steps);
            migrate(&mut broker, true);
            broker.check_digest();
            continue_with(
                &mut broker,
                &format!(
                    "publish topic://news 4\nconsume B topic://news {sharing} conn=app credit=9\ngot B = {backlog} 4"
                ),
            );
            assert_eq!(broker.engine.state().objects.len(), 1);
            if is_whole {
                break;
            }
        }
    }
}

#[test]
fn without_the_dialect_a_query_stays_part_of_a_name() {
    let mut broker =
        check("consume A topic://news?x=1 durable=S conn=app\ncut app\npublish topic://news?x=1 1");
    start_after(&mut broker, "0.4");
    assert_eq!(migrate(&mut broker, false), [""; 0]);
    continue_with(&mut broker, "consume A topic://news?x=1 durable=S conn=app\ngot A = 1");
}

#[test]
fn a_backlog_that_a_prepared_transaction_holds_is_consumed_from_a_leftover() {
    let mut broker = check(
        "consume A topic://news?x=1 durable=S conn=A
         publish topic://news?x=1 1 2
         got A = 1 2
         begin T by=A",
    );
    let (txn, accepted) =
        (broker.txns["T"].number.unwrap(), vec![(broker.consumers["A"].consumer.unwrap(), 0, 0)]);
    order(&mut broker, XaOrder::End { xid: xid(), txn, accepted });
    order(&mut broker, XaOrder::Prepare { xid: xid(), stamp: 7 });
    start_after(&mut broker, "0.4");
    assert_eq!(migrate(&mut broker, true), ["literal-names subscription S"]);
    continue_with(
        &mut broker,
        "publish topic://news 3\nconsume B topic://news durable=S conn=A\ngot B = 2*1",
    );
    order(&mut broker, XaOrder::RollBack(xid()));
    continue_with(
        &mut broker,
        "got B = 1*1\nack B 1 2\ncut A\nconsume C topic://news durable=S conn=A\ngot C = 3\nwait 1000",
    );
    assert_eq!(broker.engine.state().objects.len(), 1);
}

#[test]
fn a_client_of_another_dialect_keeps_its_topic_and_its_backlog() {
    for (topic, moved) in [("faq/why?", 0), ("news?x=1", 1)] {
        let consume = format!("consume A topic://{topic} durable=S conn=app credit=9");
        let mut broker = check(&format!("{consume}\ncut app\npublish topic://{topic} 1 2"));
        start_after(&mut broker, "0.4");
        assert_eq!(migrate(&mut broker, true).len(), moved);
        continue_with(&mut broker, &format!("{consume}\npublish topic://{topic} 3\ngot A = 1..3"));
    }
}

#[test]
fn queued_publications_that_a_filter_now_stops_become_dead_letters() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "b: consume S topic://t/# durable=S credit=99\npass 2");
    enable(&mut net.brokers[0], "b", false);
    play(&mut net, "a: publish topic://t/x 1; publish topic://t/secret 2 3");
    restart_after(&mut net, "0.3");
    play(&mut net, "pass 1\na: publish topic://t/secret 4; publish topic://t/x 5");
    net.link(0, "b", 1, LinkSettings { enabled: false, ..excluding("t/secret") });
    assert_eq!(migrate(&mut net.brokers[0], false), ["peer-include link b"]);
    enable(&mut net.brokers[0], "b", true);
    play(&mut net, "pass 40\nb: got S = 1 5\na: stored DLQ = 2 3");
}

#[test]
fn queued_publications_that_the_peer_would_discard_become_dead_letters() {
    let mut net = linked(&[(0, 1)]);
    play(&mut net, "b: consume S topic://t/# durable=S credit=99\npass 2");
    enable(&mut net.brokers[0], "b", false);
    play(&mut net, "a: publish topic://t/x 1; publish topic://t/secret 2 3");
    restart_after(&mut net, "0.4");
    migrate(&mut net.brokers[0], false);
    net.link(1, "a", 0, excluding("t/secret"));
    enable(&mut net.brokers[0], "b", true);
    play(&mut net, "pass 40\nb: got S = 1\na: stored DLQ = 2 3");
}

#[test]
fn a_filter_stops_a_channel_at_once_and_its_older_backlog_becomes_dead_letters() {
    let mut net = linked(&[(0, 1)]);
    define(&mut net, 0, "t", Some(true), None);
    define(&mut net, 1, "t", None, Some(true));
    play(&mut net, "b: object t::reader\npass 8");
    enable(&mut net.brokers[0], "b", false);
    play(&mut net, "a: publish t 1..300");
    restart_after(&mut net, "0.4");
    migrate(&mut net.brokers[0], false);
    net.link(0, "b", 1, excluding("t"));
    play(&mut net, "pass 1\na: publish t 301\npass 40\na: stored DLQ = 1..300\nb: stored t =");
    assert_eq!(net.brokers[0].engine.state().joins.len(), 0);
}

#[test]
fn the_backlog_of_a_channel_that_a_rule_now_switches_off_becomes_dead_letters() {
    for is_full in [false, true] {
        let mut net = linked(&[(0, 1)]);
        net.brokers[0].settings.interest_rules = vec![send_rule("t", true)];
        net.crash(0);
        define(&mut net, 0, "t", None, None);
        define(&mut net, 1, "t", None, Some(true));
        play(&mut net, "b: object t::reader\npass 8");
        enable(&mut net.brokers[0], "b", false);
        play(&mut net, &format!("a: publish t 1..3; queue DLQ capacity={}", u8::from(is_full)));
        net.brokers[0].settings.interest_rules = vec![send_rule("t", false)];
        restart_after(&mut net, "0.6");
        migrate(&mut net.brokers[0], false);
        enable(&mut net.brokers[0], "b", true);
        play(
            &mut net,
            "pass 8\na: publish t 4\npass 8\na: queue DLQ capacity=0\npass 40\na: stored DLQ = 1..3\nb: stored t =",
        );
        assert_eq!(net.brokers[0].engine.state().joins.len(), 0);
    }
}

#[test]
fn messages_of_0_2_with_the_same_id_at_two_brokers_both_arrive() {
    for (release, expected) in [("0.2", "2 1"), ("0.3", "2")] {
        let mut net = linked(&[(0, 1)]);
        play(
            &mut net,
            "ab: queue q publisher_dedupe=message-id\na: publish q 1{id=X}\nb: publish q 2{id=X} 3{id=Y}",
        );
        restart_after(&mut net, release);
        let affected = migrate(&mut net.brokers[0], false);
        assert_eq!(affected.contains(&"network-dedupe queue q".to_owned()), release == "0.2");
        play(&mut net, "pass 8\na: publish q 4{id=Y}\nb: consume B q credit=9\npass 3");
        play(&mut net, &format!("b: got B = {}", expected.replacen('2', "2 3", 1)));
    }
}

#[test]
fn a_link_that_includes_a_virtual_topic_without_its_queues_gets_a_warning() {
    let topic = DestinationPattern::topic("VirtualTopic.orders");
    for (include, is_warned) in
        [(vec![topic.clone()], true), (vec![topic, DestinationPattern::queue("Consumer.>")], false)]
    {
        let mut net = Network::new(&["a", "b"]);
        net.link(0, "b", 1, LinkSettings { include, ..LinkSettings::default() });
        play(&mut net, "pass 2");
        restart_after(&mut net, "0.3");
        let expected: &[&str] = if is_warned { &["virtual-topic-rule link b"] } else { &[] };
        assert_eq!(migrate(&mut net.brokers[0], false), expected);
        for _start in 0..2 {
            play(&mut net, "pass 8");
            assert_eq!(net.brokers[0].engine.status().links_warned.len(), usize::from(is_warned));
            net.crash(0);
            migrate(&mut net.brokers[0], false);
        }
    }
}
