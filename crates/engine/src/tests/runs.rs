//! Messages that come in bursts are delivered in runs, just as they would be one by one (SH-3).

use super::Draft;
use super::broker::{Broker, Fate};
use super::script::{check, check_with, continue_with};
use crate::{Command, ProducerTarget};
use postroad_model::address::Address;
use postroad_model::settings::BrokerSettings;

fn producer(broker: &mut Broker, store: &str) -> String {
    broker.producer("p", ProducerTarget::Address(Address::parse(store, None).unwrap())).unwrap()
}

/// Publishes 200 messages, a few of them unusual; with `in_one_turn` the engine does nothing else between them.
fn publish(broker: &mut Broker, store: &str, in_one_turn: bool) {
    let name = producer(broker, store);
    let producer = broker.producers[&name].key.unwrap();
    for tag in 0..200 {
        let (group, ttl) = (
            [120, 122, 199].contains(&tag).then(|| format!("g{}", tag % 2)),
            (tag % 7 == 0).then_some(60_000),
        );
        let draft = Draft { nondurable: tag % 5 == 0, group, ttl, ..Draft::new(&tag.to_string()) };
        broker.handle(Command::Publish {
            producer,
            tag,
            message: Box::new(draft.incoming()),
            settled: true,
            txn: None,
        });
        if !in_one_turn {
            broker.run();
        }
    }
    broker.run();
}

fn deliveries(script: &str, store: &str, in_one_turn: bool) -> Vec<Vec<String>> {
    let mut broker = check(script);
    publish(&mut broker, store, in_one_turn);
    broker
        .consumers
        .values()
        .map(|consumer| consumer.got.iter().map(|got| format!("{got:?}")).collect())
        .collect()
}

#[test]
fn consumers_of_a_queue_take_exact_turns_in_a_run() {
    let script = "queue q
        consume A q credit=1000
        consume B q credit=10
        consume C q credit=1000";
    let in_runs = deliveries(script, "q", true);
    assert_eq!(in_runs.iter().map(Vec::len).collect::<Vec<_>>(), [95, 10, 95]);
    assert_eq!(in_runs, deliveries(script, "q", false));
}

#[test]
fn readers_of_a_channel_get_the_same_in_runs() {
    let script = "channel c
        object c::one
        object c::all type=shared
        consume A c credit=1000
        consume B c credit=70
        consume C c::one credit=1000
        consume D c::all credit=1000
        consume E c::all credit=1000";
    let in_runs = deliveries(script, "c", true);
    assert_eq!(in_runs.iter().map(Vec::len).collect::<Vec<_>>(), [200, 70, 200, 100, 100]);
    assert_eq!(in_runs, deliveries(script, "c", false));
}

#[test]
fn a_run_delivers_nothing_that_has_expired() {
    for (store, address) in [("q", "q"), ("c", "c::one")] {
        let mut broker = check(&format!("queue q\nchannel c\nobject c::one\nconsume A {address} credit=0"));
        publish(&mut broker, store, true);
        broker.wait(60_000);
        continue_with(&mut broker, "credit A 1000");
        assert_eq!(broker.consumers["A"].got.len(), 200 - 29, "{address}");
    }
}

#[test]
fn all_that_a_run_has_sent_comes_flagged_after_a_crash() {
    for (store, address) in [("q", "q"), ("c", "c::one")] {
        let mut broker = check(&format!("queue q\nchannel c\nobject c::one\nconsume A {address} credit=20"));
        publish(&mut broker, store, true);
        continue_with(&mut broker, &format!("credit A 1000\ncrash\nconsume B {address} credit=1000"));
        assert_eq!(broker.consumers["B"].got.iter().filter(|got| got.count > 0).count(), 160, "{address}");
    }
}

/// A queue with 10,000 messages on disk, of which consumer `A` has got 1,500 in three windows.
fn in_a_backlog() -> Broker {
    let mut broker = check("queue q");
    let name = producer(&mut broker, "q");
    for _ in 0..10_000 {
        broker.publish(&name, Draft::new("m").incoming());
    }
    continue_with(&mut broker, "consume A q credit=500");
    broker.credit("A", 1_000, false);
    broker.credit("A", 1_500, false);
    broker
}

#[test]
fn a_consumer_of_a_backlog_does_not_stop_for_sent_marks() {
    let mut broker = in_a_backlog();
    broker.auto_sync = false;
    for limit in [2_000, 2_500, 3_000] {
        broker.credit("A", limit, false);
    }
    assert_eq!(broker.consumers["A"].got.len(), 3_000);
}

#[test]
fn sent_marks_of_a_backlog_cover_what_was_sent_and_four_blocks_at_most() {
    let mut broker = in_a_backlog();
    broker.auto_sync = false;
    (4..10).for_each(|windows| broker.credit("A", windows * 500, false));
    let sent = broker.consumers["A"].got.len();
    broker.crash();
    broker.auto_sync = true;
    continue_with(&mut broker, "consume B q credit=5000");
    let flagged = broker.consumers["B"].got.iter().take_while(|got| got.count > 0).count();
    assert!((sent..=1_501 + 4 * 1_024).contains(&flagged), "{flagged} are flagged, {sent} were sent");
}

#[test]
fn nothing_is_marked_ahead_where_attempts_are_counted_before_delivery() {
    let broker = check(
        "queue q persist_count_before_delivery=true
        consume A q credit=2
        publish q 1 2 3 4
        crash
        consume B q credit=9",
    );
    assert_eq!(broker.consumers["B"].got.iter().map(|got| got.count).collect::<Vec<_>>(), [1, 1, 0, 0]);
}

#[test]
fn nor_is_anything_marked_ahead_there_for_a_consumer_that_settles_nothing() {
    let exact = "persist_count_before_delivery=true";
    for (store, address) in [("q", "q"), ("c", "c::one")] {
        let mut broker = check(&format!("queue q {exact}\nchannel c\nobject c::one {exact}"));
        continue_with(&mut broker, &format!("consume A {address} credit=9 presettled\npublish {store} 1"));
        broker.credit("A", 1, false);
        continue_with(&mut broker, &format!("publish {store} 2 3\ncrash\nconsume B {address} credit=9"));
        continue_with(&mut broker, "got B = 2 3");
    }
}

#[test]
fn a_burst_takes_no_credit_before_it_is_durable() {
    let mut broker = check("queue q\nconsume A q credit=1000");
    broker.auto_sync = false;
    publish(&mut broker, "q", true);
    let state = broker.engine.state();
    assert_eq!(state.stores[state.queues["q"]].expect_queue().delivered, 0);
    broker.auto_sync = true;
    broker.run();
    assert_eq!(broker.consumers["A"].got.len(), 200);
}

#[test]
fn remembered_message_ids_have_a_limit() {
    let settings = BrokerSettings { memory: 16 << 20, cache: 1 << 20, ..Broker::settings() };
    let mut broker = check_with(settings, "queue q publisher_dedupe=message-id");
    let name = producer(&mut broker, "q");
    let is_taken = |broker: &mut Broker, number: u32| {
        let tag = broker
            .publish(&name, Draft { id: Some(format!("{number:01000}")), ..Draft::new("m") }.incoming());
        broker.fate(&name, tag) == Fate::Accepted
    };
    let taken = (0..20_000).take_while(|number| is_taken(&mut broker, *number)).count();
    assert!((14_000..17_000).contains(&taken), "{taken}");
    assert!(is_taken(&mut broker, 0), "a repeated message needs no memory");
    broker.wait(3_600_000);
    assert!(is_taken(&mut broker, 20_000), "the old ids are forgotten");
}
