//! The channel of a topic stores what its subscribers need, and does not change who receives.

use super::broker::Broker;
use super::meaning::{linked, play};
use super::script::{check, continue_with};
use postroad_model::settings::BrokerSettings;
use postroad_testkit::proves;

#[test]
fn an_event_that_nobody_needs_is_freed_behind_an_older_one() {
    check(
        "channel c retention=interest
         object c::red selector=\"color = 'R'\" ack_policy=individual
         object c::all ack_policy=individual
         publish c 1{color=R} 2..4 5{color=R} 6
         stored c = 1 2 3 4 5 6
         consume A c::all credit=9
         got A = 1 2 3 4 5 6
         ack A 1 3 5
         stored c = 1 2 4 5 6
         purge c::all
         ack A 2 4 6
         stored c = 1 5
         crash
         owed c::red = 1 5
         delete c::all force
         publish c 7 8{color=R} 9
         stored c = 1 5 8",
    );
    proves("RET-4");
}

#[test]
fn channels_of_topics_that_were_used_once_are_deleted() {
    let auto_create_channels = vec!["#".into()];
    let mut broker =
        Broker::with(BrokerSettings { auto_create_channels, client_memory: 1 << 20, ..Broker::settings() });
    continue_with(&mut broker, "channel defined\nconsume D topic://durable durable=d\ndetach D");
    let orders = (0..400).map(|number| {
        let topic = format!("topic://order/{number}");
        format!("consume S {topic}\npublish {topic} 1 by=p{number}\ngot S = 1\nclose S\ncut p{number}")
    });
    continue_with(&mut broker, &orders.collect::<Vec<_>>().join("\n"));
    let channels = &broker.engine.state().channels;
    assert!(channels.len() < 300, "{} channels are left", channels.len());
    assert!(channels.contains_key("defined") && channels.contains_key("durable"));
    proves("TT-9");
}

#[test]
fn an_idle_channel_stays_while_there_is_memory() {
    let auto_create_channels = vec!["#".into()];
    let mut broker =
        Broker::with(BrokerSettings { auto_create_channels, client_memory: 4 << 20, ..Broker::settings() });
    let topics = (0..140).map(|number| format!("consume S topic://order/{number}\nclose S"));
    continue_with(&mut broker, &topics.collect::<Vec<_>>().join("\n"));
    assert!(broker.engine.state().channels.contains_key("order/0"));
}

#[test]
fn a_defined_channel_takes_the_publications_of_linked_brokers() {
    for (at_a, at_b, got) in [
        ("queue q", "channel t", "1"),
        ("channel t", "channel t", "1"),
        ("channel t", "channel t can_send=true", ""),
        ("channel t; join t->t@b", "channel t", "1"),
        ("channel t; join t->queue://audit@b", "queue audit; channel t", "1"),
        ("channel t; join t->t@b filter=\"color = 'R'\"", "channel t", ""),
    ] {
        let mut net = linked(&[(0, 1)]);
        let script = format!(
            "b: {at_b}; consume S topic://t\na: {at_a}\npass 3\na: publish topic://t 1\npass 3\nb: got S = {got}"
        );
        eprintln!("{script}");
        play(&mut net, &script);
    }
    proves("INT-18");
}

#[test]
fn a_wildcard_subscriber_does_not_feed_the_joins_of_a_channel() {
    let mut net = linked(&[(0, 1)]);
    play(
        &mut net,
        "ab: channel t; queue q; join t->q
         b: consume W topic://#
         pass 3
         a: publish t 1; stored q = 1
         b: got W = 1; stored q =",
    );
}
