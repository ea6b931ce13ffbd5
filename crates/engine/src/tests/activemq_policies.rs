//! Settings that give queues and subscriptions the effects of ActiveMQ's policies.

use super::meaning::{linked, play};
use super::network::Network;
use super::owners::part;
use super::script::{check, check_with};
use super::virtual_topics::configure;
use crate::admin::Request;
use crate::effect::Effect;
use postroad_engine_api::Transfer;
use postroad_model::definition::Definition;
use postroad_model::settings::BrokerSettings;
use postroad_model::settings::DeadLetterRouting;
use postroad_testkit::proves;

#[test]
fn a_rejected_message_returns_after_its_delay_until_its_attempts_are_used() {
    let settings = "retry_rejected=true max_delivery_attempts=3 redelivery_delay=100";
    for (define, from) in [("queue q", "q"), ("channel q\nobject q::o", "q::o")] {
        let broker = &mut check(&format!(
            "{define} {settings}
             publish q 1
             consume A {from}
             reject A 1
             restart checkpoint
             wait 100
             consume B {from}
             reject B 1
             wait 99
             view DLQ depth=0"
        ));
        assert_eq!(broker.consumers["B"].got.len(), 1);
        super::script::continue_with(broker, "wait 1\nreject B 1\nstored DLQ = 1");
        assert_eq!(broker.consumers["B"].got.len(), 2);
    }
    proves("POL-10");
}

#[test]
fn other_failures_have_no_limit_where_rejections_are_retried() {
    check(
        "queue q retry_rejected=true max_delivery_attempts=2 redelivery_delay=100
         publish q 1
         consume A q
         fail A 1
         fail A 1
         fail A 1
         got A = 1 1*1 1*2 1*3
         reject A 1
         stored DLQ = 1",
    );
}

#[test]
fn rejections_count_at_every_broker() {
    let mut net = linked(&[(0, 1)]);
    play(
        &mut net,
        "ab: queue q retry_rejected=true max_delivery_attempts=2
         a: publish q 1; consume A q credit=1; reject A 1; close A
         b: consume B q
         pass 5
         b: reject B 1; stored DLQ = 1",
    );
}

#[test]
fn non_persistent_messages_can_be_dropped_instead_of_becoming_dead_letters() {
    check(
        "queue q discard_non_persistent=true expiry_queue=DLQ
         publish q 1{mem} 2 3{mem,ttl=50} 4{ttl=50}
         consume A q credit=2
         reject A 1 2
         wait 60
         stored q =
         stored DLQ = 2 4",
    );
    proves("POL-11");
}

#[test]
fn events_that_wait_for_a_full_expiry_queue_are_delivered_when_the_ttl_is_lifted() {
    check(
        "queue DLQ capacity=1
         publish DLQ full
         channel c ttl=50
         object c::d expiry_queue=DLQ ack_policy=individual
         publish c 1 2
         wait 60
         consume A c::d credit=9
         publish c 3 4 5
         got A = 3 4 5
         ack A 3
         refuse A 4
         channel c ttl=0
         got A = 1 2
         ack A 1 2 5
         owed c::d = 4",
    );
}

#[test]
fn acknowledged_events_stay_so_behind_one_that_waited_for_expiry() {
    check(
        "queue DLQ capacity=1
         publish DLQ full
         channel c ttl=50 retention=log
         object c::d expiry_queue=DLQ ack_policy=individual
         publish c 1
         wait 60
         consume A c::d credit=9
         purge c::d
         publish c 2 3 4
         got A = 2 3 4
         ack A 2 3
         channel c ttl=0 retention=log
         got A =
         owed c::d = 4",
    );
}

#[test]
fn what_expires_for_a_subscription_goes_to_its_expiry_queue() {
    for kind in ["exclusive", "shared"] {
        check(&format!(
            "channel c
             object c::kept type={kind} expiry_queue=late discard_non_persistent=true
             object c::done type={kind} expiry_queue=DLQ
             object c::plain type={kind}
             consume A c::done
             publish c 1{{ttl=50}} 2{{mem,ttl=50}} 3
             ack A 1 2 3
             wait 60
             restart
             stored late = 1
             view DLQ depth=0"
        ));
    }
    proves("POL-12");
}

#[test]
fn topics_can_retain_each_publication() {
    check_with(
        BrokerSettings { retain_topics: vec!["prices.>".to_owned()], ..BrokerSettings::default() },
        "publish topic://prices.eu 1 2
         publish topic://news 3
         consume A topic://#
         got A = 2",
    );
    proves("POL-14");
}

#[test]
fn dead_letters_can_follow_demand_with_their_reason() {
    for (routing, crossed) in [(DeadLetterRouting::Local, ""), (DeadLetterRouting::Demand, "1")] {
        let mut net = linked(&[(0, 1), (1, 2)]);
        configure(&mut net, "abc", |settings| settings.dead_letter_routing = routing);
        play(&mut net, "a: publish q 1; consume A q; reject A 1\nc: consume D DLQ\npass 2");
        play(&mut net, &format!("c: got D = {crossed}"));
        for got in &net.brokers[2].consumers["D"].got {
            let dead = got.annotations.dead.as_ref().unwrap();
            assert_eq!((&*dead.reason, &*dead.dest), ("REJECTED", "q"));
        }
    }
    proves("OW-21");
}

#[test]
fn a_policy_can_publish_dead_letters_but_only_once() {
    let mut net = linked(&[]);
    let policy = r#"{"queue": "q.>", "dead_letter_queue": "topic://dead.{name}", "expiry_queue": "topic://dead.{name}"}"#;
    let for_subscribers = r##"{"topic": "#", "dead_letter_queue": "topic://dead.q.a"}"##;
    for (name, policy) in [("queues", policy), ("topics", for_subscribers)] {
        let definition = Definition::Policy(serde_json::from_str(policy).unwrap());
        net.brokers[0].ask(Request::PutDefinition { name: name.into(), definition }).unwrap();
    }
    play(
        &mut net,
        "a: queue q.a; consume S topic://dead.q.a durable=s; publish q.a 1; publish q.a 2{ttl=50}; consume A q.a credit=1; reject A 1
         pass 1
         a: got S = 1 2; stored q.a =; stored DLQ =; reject S 1; stored DLQ = 1",
    );
    proves("OW-22");
}

/// A chain of three brokers at which expired messages of queues and topics go to `DLQ`.
fn keeping_expired() -> Network {
    let mut net = linked(&[(0, 1), (1, 2)]);
    for broker in &mut net.brokers {
        for (name, policy) in [
            ("queues", r#"{"queue": "q", "expiry_queue": "DLQ"}"#),
            ("topics", r#"{"topic": "t/#", "expiry_queue": "DLQ"}"#),
        ] {
            let definition = Definition::Policy(serde_json::from_str(policy).unwrap());
            broker.ask(Request::PutDefinition { name: name.into(), definition }).unwrap();
        }
    }
    net
}

/// Plays a script, and changes the messages that a broker sends meanwhile.
fn intercept(net: &mut Network, broker: usize, script: &str, mut change: impl FnMut(&mut Transfer)) {
    net.stalled = Some(broker);
    play(net, script);
    for (_, effect) in &mut net.held {
        if let Effect::Transfer(transfer) = effect {
            change(transfer);
        }
    }
    net.stalled = None;
    net.settle();
}

#[test]
fn a_message_that_arrives_expired_goes_to_the_expiry_queue() {
    for (consumer, address, checks) in [
        ("b: queue q; consume S q", "q", "b: got S = 2; stored DLQ = 1"),
        ("b: consume S topic://t/# durable=s", "topic://t/a", "b: got S = 2; stored DLQ = 1"),
        ("c: consume S topic://t/# durable=s", "topic://t/a", "c: got S = 2\nb: stored DLQ = 1"),
        ("b: consume S topic://u durable=s", "topic://u", "b: got S = 2; view DLQ depth=0"),
    ] {
        let mut net = keeping_expired();
        play(&mut net, &format!("a: queue q\n{consumer}\npass 2"));
        intercept(&mut net, 0, &format!("a: publish {address} 1{{ttl=500}} 2\npass 1"), |transfer| {
            transfer.ttl_ms = transfer.ttl_ms.map(|_| 0);
        });
        play(&mut net, &format!("pass 2\n{checks}"));
    }
}

#[test]
fn a_publication_that_expires_while_its_link_is_down_goes_to_the_expiry_queue() {
    let mut net = keeping_expired();
    play(&mut net, "b: consume S topic://t/# durable=s; consume U topic://u durable=u\npass 2");
    part(&mut net, true);
    play(&mut net, "a: publish topic://t/a 1{ttl=500} 2; publish topic://u 3{ttl=500}\npass 2");
    part(&mut net, false);
    play(&mut net, "pass 70\na: stored DLQ = 1; retry 1\nb: got S = 2; got U =");
}

#[test]
fn each_publication_of_a_burst_that_expires_makes_one_dead_letter_for_a_subscription() {
    for subscriber in ["b", "c"] {
        let mut net = keeping_expired();
        play(
            &mut net,
            &format!("{subscriber}: consume S topic://t/# durable=s selector=TRUE; detach S\npass 2"),
        );
        intercept(&mut net, 0, "a: publish topic://t/a 1..600", |transfer| transfer.ttl_ms = Some(0));
        play(&mut net, "pass 2\nb: view DLQ depth=600; restart; view DLQ depth=600");
    }
}

#[test]
fn a_dead_letter_of_a_peer_keeps_its_origin_does_not_expire_and_is_not_retried() {
    let mut net = linked(&[(0, 1), (1, 2)]);
    configure(&mut net, "abc", |settings| settings.dead_letter_routing = DeadLetterRouting::Demand);
    play(&mut net, "a: publish q 1; consume A q; reject A 1");
    let mut origins = Vec::new();
    intercept(&mut net, 0, "b: consume D DLQ\npass 2", |transfer| {
        origins.push(transfer.carried.origin);
        transfer.ttl_ms = Some(500);
    });
    play(&mut net, "b: got D = 1; close D\npass 5\nb: stored DLQ = 1; retry 1; stored DLQ = 1");
    intercept(&mut net, 1, "c: consume E DLQ\npass 2", |transfer| origins.push(transfer.carried.origin));
    assert!(matches!(origins[..], [Some(first), Some(second)] if first == second), "{origins:?}");
}
