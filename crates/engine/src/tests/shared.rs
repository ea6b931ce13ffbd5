//! Shared named objects and shared subscriptions (SH).

use super::broker::Broker;
use super::script::{check, continue_with};
use postroad_testkit::proves;

#[test]
fn two_consumers_get_odd_and_even_events() {
    check(
        "channel c retention=interest
         object c::s type=shared
         consume A c::s
         consume B c::s
         publish c 1..10
         got A = 1 3 5 7 9
         got B = 2 4 6 8 10
         view c::s outstanding_events=10 in_delivery=10 backlog=10
         ack A 1 3 5 7 9
         view c::s outstanding_events=5
         ack B 10
         view c::s outstanding_events=4
         cut B
         got A = 2*1 4*1 6*1 8*1
         ack A 2 4 6 8
         view c::s outstanding_events=0 backlog=0
         stored c =",
    );
    proves("objects:T1");
    proves("SH-3");
}

#[test]
fn a_shared_object_survives_a_crash_if_it_is_persistent() {
    for persistent in [true, false] {
        let mut broker = check(&format!(
            "channel c
             object c::s type=shared persistent={persistent}
             consume A c::s
             publish c 1..10
             got A = 1..10
             ack A 1 3
             view c::s outstanding_events=8
             crash"
        ));
        continue_with(
            &mut broker,
            if persistent {
                "view c::s outstanding_events=8
                 consume B c::s
                 got B = 2*1 4*1 5*1 6*1 7*1 8*1 9*1 10*1
                 publish c 11
                 got B = 11"
            } else {
                "consume B c::s => OBJECT_NOT_FOUND"
            },
        );
    }
    // A copy and the position of its reader are one step: whatever is lost of the steps, nothing is lost or doubled.
    let mut broker = check("channel c\nobject c::s type=shared\nobject c::f type=shared selector=\"k = 1\"");
    broker.auto_sync = false;
    continue_with(&mut broker, "publish c 1{k=1} 2 3{k=1}");
    let (synced, unsynced) = (broker.synced.clone(), broker.unsynced.len());
    let late: Vec<Vec<u8>> = broker.unsynced.iter().map(|step| step.payload.clone()).collect();
    for kept in 0..=unsynced {
        broker.auto_sync = true;
        broker.start_from(synced.iter().chain(&late[..kept]).cloned().collect());
        let events = super::script::stored(&mut broker, "c").unwrap().len();
        let filtered = [0, 1, 1, 2][events];
        continue_with(
            &mut broker,
            &format!("view c::s outstanding_events={events}\nview c::f outstanding_events={filtered}"),
        );
    }
    proves("objects:T20");
}

#[test]
fn a_selector_is_bound_to_the_object() {
    check(
        "channel c
         object c::s type=shared
         consume A c::s selector=\"p = 0\"
         publish c 1{p=1} 2{p=0} 3{p=1} 4{p=0}
         got A = 2 4
         view c::s outstanding_events=2 stranded=0 bound_selector=\"p = 0\"
         ack A 2 4
         view c::s outstanding_events=0 stranded=0
         consume B c::s selector=\"p = 1\" => SELECTOR_CONFLICT
         consume C c::s
         consume D c::s selector=\"p = 0\"
         publish c 5{p=0} 6{p=1} 7{p=0} 8{p=0}
         got C = 5
         got D = 7
         got A = 8
         restart
         consume C c::s
         got C = 5*1 7*1 8*1
         publish c 9{p=1}
         got C =
         detach C
         consume B c::s selector=\"p = 1\" => SELECTOR_CONFLICT
         purge c::s
         consume B c::s selector=\"p = 1\"
         got B =
         publish c 10{p=1} 11{p=0}
         got B = 10
         ack B 10
         restart checkpoint
         consume B c::s
         got B =
         publish c 12{p=1} 13{p=0}
         got B = 12
         object c::f type=shared selector=\"p = 0\"
         consume F c::f selector=\"p = 1\" => SELECTOR_CONFLICT",
    );
    proves("objects:T6");
    proves("SH-9");
    proves("ERR-6");
}

#[test]
fn what_filters_leave_out_stays_and_is_counted() {
    check(
        "channel c
         object c::s type=shared filter_binding=consumer
         object c::f type=shared selector=\"p = 0\"
         consume A c::s selector=\"p = 0\"
         consume F c::f
         publish c 1{p=1} 2{p=0} 3{p=1} 4{p=0}
         got A = 2 4
         got F = 2 4
         ack A 2 4
         ack F 2 4
         view c::s outstanding_events=2 stranded=2
         view c::f outstanding_events=0
         crash
         view c::s outstanding_events=2
         consume B c::s
         got B = 1*1 3*1
         purge c
         view c::s outstanding_events=2
         detach B
         purge c::s
         view c::s outstanding_events=0",
    );
    proves("SH-5");
    proves("SH-7");
}

#[test]
fn consumers_wait_for_each_other() {
    for place in ["queue q", "channel c\nobject c::q type=shared"] {
        let (name, to) = if place.starts_with("queue") { ("q", "q") } else { ("c::q", "c") };
        check(&format!(
            "{place} consumers_before_dispatch=2 delay_before_dispatch=5000
             consume A {name}
             publish {to} 1..4
             got A =
             consume B {name}
             got A = 1 3
             got B = 2 4
             ack A 1 3
             ack B 2 4
             detach A
             publish {to} 5
             got B = 5
             ack B 5
             detach B
             consume C {name}
             publish {to} 6
             wait 4999
             got C =
             wait 1
             got C = 6"
        ));
    }
    proves("SH-4");
}

#[test]
fn only_shared_objects_cost_a_publish_something() {
    let cost = |kind: &str, count: usize| {
        let objects: String = (0..count).map(|at| format!("object c::o{at} type={kind}\n")).collect();
        let mut broker = check(&format!("channel c\n{objects}publish c 1"));
        let bytes = |broker: &Broker| broker.synced.iter().map(Vec::len).sum::<usize>();
        let before = bytes(&broker);
        continue_with(&mut broker, "publish c 2");
        bytes(&broker) - before
    };
    assert_eq!(cost("exclusive", 100), cost("exclusive", 1));
    assert!(cost("shared", 2) > cost("shared", 1));
    proves("SH-11");
}

#[test]
fn a_purge_of_the_channel_reaches_shared_objects() {
    check(
        "channel c
         object c::s type=shared
         publish c 1..5
         purge c 2..3
         view c::s outstanding_events=3
         owed c::s = 1 4 5
         consume A c::s
         got A = 1 4 5
         delete c cascade force
         ended A = DELETED",
    );
    proves("objects:T4");
}

#[test]
fn objects_of_one_active_consumer_hand_over() {
    check(
        "channel c
             object c::s type=priority
         consume A c::s
         consume B c::s
         consume C c::s
         publish c 1..4
             got A = 1..4
             got B =
             detach A
             got B = 1..4
             got C =",
    );
    proves("objects:T10");
}

#[test]
fn a_serial_object_rotates_and_hands_over_one_event_at_a_time() {
    check(
        "channel c
         object c::s type=serial
         consume A c::s
         consume B c::s
         consume C c::s
         publish c 1..4
         got A = 1
         got B =
         detach A
         got B = 1
         got C =
         ack B 1
         got C = 2
         got B =",
    );
}

#[test]
fn objects_of_one_active_consumer_wait_for_an_event_that_is_delayed() {
    check(
        "channel c
         object c::s type=serial redelivery_delay=5000
         consume A c::s credit=1
         publish c 1 2
         got A = 1
         fail A 1
         detach A
         consume B c::s
         got B =
         wait 5000
         got B = 1*1 2",
    );
}

#[test]
fn a_subscription_that_is_shared_and_not_durable_ends_with_its_last_consumer() {
    check(
        "channel c
         consume A c shared=S conn=X
         consume B c shared=S conn=X
         consume D c shared=S durable=S conn=X
         publish c 1..4
         got A = 1 3
         got B = 2 4
         got D = 1..4
         ack D 1 2
         detach A
         got B = 1 3
         detach B
         consume A c shared=S conn=X
         got A =
         detach A
         detach D
         publish c 5
         crash
         consume D c shared=S durable=S conn=X
         got D = 3*1 4*1 5*1
         consume E c shared=S durable=S conn=Y
         publish c 6
         got E = 6
         consume F c durable=S conn=X => OBJECT_KIND_CONFLICT
         consume G c shared=S durable=S selector=\"k = 1\" conn=X => OBJECT_KIND_CONFLICT",
    );
    proves("NO-8");
    proves("AM-4");
}

#[test]
fn clients_without_an_id_share_by_name_alone() {
    let mut broker = Broker::new();
    continue_with(
        &mut broker,
        "channel c
         consume A c global=S durable=S conn=X
         consume B c global=S durable=S conn=Y
         publish c 1..4
         got A = 1 3
         got B = 2 4",
    );
    let found = super::script::subscription_of_all(&mut broker, "Z", "S", false);
    assert!(found.contains("SubscriptionFound"), "{found}");
    let refused = super::script::subscription_of_all(&mut broker, "Z", "S", true);
    assert!(refused.contains("ObjectInUse"), "{refused}");
    continue_with(&mut broker, "detach A\ndetach B");
    let deleted = super::script::subscription_of_all(&mut broker, "Z", "S", true);
    assert!(deleted.contains("SubscriptionDeleted"), "{deleted}");
    proves("objects:T11");
}

#[test]
fn a_dead_letter_names_the_channel_and_the_object() {
    let broker = check(
        "channel c
         object c::s type=shared max_delivery_attempts=1
         publish c 1
         consume A c::s
         got A = 1
         fail A 1
         stored DLQ = 1
         consume D DLQ
         got D = 1",
    );
    let dead = broker.consumers["D"].got[0].annotations.dead.clone().unwrap();
    let text = format!("{dead:?}");
    assert!(text.contains("channel:c") && text.contains("\"s\""), "{text}");
}

#[test]
fn a_commit_gives_shared_objects_also_the_events_that_it_replaces() {
    let mut broker = check("channel c publish_keys=[{\"name\":\"k\"}]\nobject c::s type=shared\nbegin T");
    let text = "x".repeat(600_000);
    (1..=3).for_each(|n| continue_with(&mut broker, &format!("publish c {n}{{k=1,pad={text}}} txn=T")));
    continue_with(&mut broker, "commit T\nowed c::s = 1 2 3");
}
