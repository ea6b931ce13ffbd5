//! Subscribers of topics at other brokers, while disks are full, ways change and brokers leave.

use super::Draft;
use super::ahead::publish_without_turn;
use super::broker::Broker;
use super::detours::{enable, pass};
use super::links::{define, sent};
use super::network::Network;
use super::script::continue_with;
use crate::admin::Request;
use crate::federation::testing::custody;
use crate::{Command, ProducerTarget};
use postroad_model::address::Address;
use postroad_model::definition::{Definition, Direction, LinkSettings, Noun};
use postroad_model::settings::{BrokerSettings, InterestRule};
use postroad_testkit::proves;

const SUBSCRIBE: &str = "consume S topic://t/# durable=S credit=99";

/// Three brokers in a row.
fn row() -> Network {
    let mut net = Network::new(&["a", "b", "c"]);
    net.link(0, "b", 1, LinkSettings::default());
    net.link(1, "c", 2, LinkSettings::default());
    net.settle();
    net
}

fn at(net: &mut Network, broker: usize, script: &str) {
    continue_with(&mut net.brokers[broker], script);
    net.settle();
}

/// To how many neighbours the first broker sends publications.
fn ways(net: &Network) -> usize {
    ways_of(net, 0)
}

fn ways_of(net: &Network, broker: usize) -> usize {
    let mut readers = Vec::new();
    let state = net.brokers[broker].engine.state();
    state.fanout.filters.matches("t/x", &mut readers);
    state.joins.values().filter(|join| join.keeps_for.is_none() && readers.contains(&join.reader)).count()
}

#[test]
fn a_broker_with_a_full_disk_follows_new_subscribers_and_keeps_them_later() {
    let mut net = row();
    at(&mut net, 0, "disk full");
    at(&mut net, 2, SUBSCRIBE);
    pass(&mut net, 2);
    at(&mut net, 0, "disk free\npublish topic://t/x 1");
    pass(&mut net, 2);
    at(&mut net, 2, "got S = 1");
    net.crash(0);
    assert_eq!(ways(&net), 1);
}

#[test]
fn subscribers_at_a_full_disk_get_their_backlog_and_what_needs_no_disk() {
    let mut net = row();
    at(&mut net, 1, &format!("{SUBSCRIBE}\ndetach S"));
    at(&mut net, 0, "publish topic://t/x 1");
    at(&mut net, 1, &format!("disk full\n{SUBSCRIBE}\ngot S = 1"));
    net.cut();
    pass(&mut net, 10);
    at(&mut net, 0, "publish topic://t/x 2{mem}");
    at(&mut net, 1, "got S = 2");
}

#[test]
fn the_ways_to_a_broker_end_everywhere_when_its_link_is_deleted() {
    let mut net = row();
    at(&mut net, 2, SUBSCRIBE);
    enable(&mut net.brokers[1], "c", false);
    for crashed in [1, 0, 1] {
        net.crash(crashed);
        net.cut();
        pass(&mut net, 80);
        assert_eq!(ways(&net), 1, "it is only away");
    }
    net.brokers[1].ask(Request::DeleteDefinition { noun: Noun::Link, name: "c".into() }).unwrap();
    pass(&mut net, 3);
    assert_eq!(ways(&net), 0);
    proves("HI-9");
}

#[test]
fn publications_wait_while_a_link_has_not_learned_its_neighbour() {
    let mut net = Network::new(&["a", "b"]);
    net.link(0, "uplink", 1, LinkSettings::default());
    let settings = &net.brokers[0].engine.state().federation.link("uplink").unwrap().settings;
    let nameless = LinkSettings { to: String::new(), ..LinkSettings::clone(settings) };
    define(&mut net.brokers[0], "uplink", Definition::Link(Box::new(nameless)));
    at(&mut net, 1, SUBSCRIBE);
    pass(&mut net, 10);
    enable(&mut net.brokers[0], "uplink", false);
    net.crash(0);
    net.cut();
    pass(&mut net, 3);
    at(&mut net, 0, "publish topic://t/x 1");
    enable(&mut net.brokers[0], "uplink", true);
    pass(&mut net, 10);
    at(&mut net, 1, "got S = 1");
}

#[test]
fn an_old_way_ends_only_when_it_has_taken_what_came_while_both_were_used() {
    let mut net = row();
    at(&mut net, 2, SUBSCRIBE);
    net.link(0, "c", 2, LinkSettings::default());
    pass(&mut net, 1);
    assert_eq!(ways(&net), 2);
    // The joins stand still behind this publication.
    let first = &mut net.brokers[0];
    let name =
        first.producer("P", ProducerTarget::Address(Address::parse("topic://t/x", None).unwrap())).unwrap();
    let (producer, message) = (first.producers[&name].key.unwrap(), Box::new(Draft::new("1").incoming()));
    first.handle(Command::Publish { producer, tag: 0, message, settled: true, txn: None });
    first.engine.set_lacks_voters(true);
    pass(&mut net, 10);
    assert_eq!(ways(&net), 2);
    net.brokers[0].engine.set_lacks_voters(false);
    at(&mut net, 0, "disk full\ndisk free");
    pass(&mut net, 70);
    assert_eq!(ways(&net), 1);
    at(&mut net, 2, "got S = 1");
}

/// From b the new way to d leads back through a, so what a has kept for b can only take the old one.
#[test]
fn an_old_way_stays_while_publications_wait_further_up() {
    let mut net = Network::new(&["a", "b", "c", "d"]);
    for (from, name, to) in [(0, "b", 1), (1, "c", 2), (2, "d", 3)] {
        net.link(from, name, to, LinkSettings::default());
    }
    at(&mut net, 3, SUBSCRIBE);
    pass(&mut net, 2);
    enable(&mut net.brokers[0], "b", false);
    at(&mut net, 0, "publish topic://t/x 1");
    net.link(0, "d", 3, LinkSettings::default());
    pass(&mut net, 10);
    net.stalled = Some(0);
    enable(&mut net.brokers[0], "b", true);
    pass(&mut net, 30);
    net.stalled = None;
    pass(&mut net, 30);
    at(&mut net, 3, "got S = 1");
    assert_eq!([ways_of(&net, 0), ways_of(&net, 1)], [1, 1], "the old ways have ended");
}

#[test]
fn an_old_way_stays_while_a_broker_further_up_is_away() {
    let mut net = Network::new(&["a", "b", "c", "d", "e", "f"]);
    for (from, name) in ["b", "c", "d", "e", "f"].into_iter().enumerate() {
        net.link(from, name, from + 1, LinkSettings::default());
    }
    at(&mut net, 5, SUBSCRIBE);
    pass(&mut net, 2);
    enable(&mut net.brokers[0], "b", false);
    enable(&mut net.brokers[1], "c", false);
    at(&mut net, 0, "publish topic://t/x 1");
    net.link(0, "c", 2, LinkSettings::default());
    net.link(0, "f", 5, LinkSettings::default());
    pass(&mut net, 100);
    enable(&mut net.brokers[0], "b", true);
    enable(&mut net.brokers[1], "c", true);
    pass(&mut net, 60);
    at(&mut net, 5, "got S = 1");
    assert!((0..5).all(|broker| ways_of(&net, broker) == 1), "the old ways have ended");
}

#[test]
fn publications_wait_while_their_only_link_does_not_send() {
    let mut net = row();
    at(&mut net, 2, SUBSCRIBE);
    let both = LinkSettings::clone(&net.brokers[0].engine.state().federation.link("b").unwrap().settings);
    let receiving = LinkSettings { direction: Direction::In, ..both.clone() };
    for settings in [receiving, both] {
        define(&mut net.brokers[0], "b", Definition::Link(Box::new(settings)));
        at(&mut net, 0, "publish topic://t/x 1");
        pass(&mut net, 20);
    }
    at(&mut net, 2, "got S = 1 1");
}

#[test]
fn an_old_way_ends_when_its_link_sends_no_more() {
    let mut net = row();
    at(&mut net, 2, SUBSCRIBE);
    let settings = &net.brokers[0].engine.state().federation.link("b").unwrap().settings;
    let receiving = LinkSettings { direction: Direction::In, ..LinkSettings::clone(settings) };
    net.link(0, "c", 2, LinkSettings::default());
    pass(&mut net, 1);
    define(&mut net.brokers[0], "b", Definition::Link(Box::new(receiving)));
    at(&mut net, 0, "publish topic://t/x 1");
    pass(&mut net, 20);
    assert_eq!(ways(&net), 1);
    at(&mut net, 2, "got S = 1");
}

#[test]
fn publications_for_a_neighbour_go_ahead_of_a_burst_for_subscribers_here() {
    let mut net = row();
    at(&mut net, 2, SUBSCRIBE);
    pass(&mut net, 2);
    (0..100).for_each(|n| at(&mut net, 0, &format!("consume C{n} topic://crowd/# conn=C{n}")));
    at(&mut net, 0, "publish topic://t/x 1\npublish topic://crowd/x 2");
    let broker = &mut net.brokers[0];
    publish_without_turn(broker, "topic://crowd/x", "3..2000");
    publish_without_turn(broker, "topic://t/x", "2001 2002");
    let is_forwarded = |_: &usize| {
        broker.engine.run(broker.now, 64);
        custody::topic_join(broker.engine.state(), "b").is_some_and(|join| join.counters.forwarded_total == 3)
    };
    let turns = (1..1_000).find(is_forwarded).unwrap();
    assert!(turns <= 12, "{turns} turns");
    net.brokers[0].run();
    at(&mut net, 0, "publish topic://t/x 2003");
    at(&mut net, 2, "got S = 1 2001..2003");
}

#[test]
fn a_subscription_is_told_of_when_its_scope_is_lifted() {
    let mut net = row();
    at(&mut net, 2, &format!("topic t scope=broker\n{SUBSCRIBE}"));
    at(&mut net, 0, "publish topic://t/x 1");
    at(&mut net, 2, "topic t delete");
    at(&mut net, 0, "publish topic://t/x 2");
    at(&mut net, 2, "got S = 2");
}

#[test]
fn an_event_that_a_join_has_renamed_reaches_filters_once_at_every_broker() {
    let mut net = row();
    at(&mut net, 0, "channel t/x\nchannel t/y can_send=true\njoin t/x->t/y");
    at(&mut net, 1, "channel t/y can_receive=true\nconsume Y t/y\nconsume S topic://+/y credit=9");
    at(&mut net, 0, "publish t/x 1");
    at(&mut net, 1, "got Y = 1\ngot S = 1");
    super::links::sent(&mut net.brokers[2], "t/y@a", &["addressed"]);
    net.settle();
    at(&mut net, 1, "got Y = addressed\ngot S = addressed");
    at(&mut net, 1, "channel r\njoin r->t/x@a\nconsume R topic://+/x credit=9");
    at(&mut net, 1, "publish r 2");
    at(&mut net, 1, "got R = 2");
}

#[test]
fn a_renamed_event_that_a_join_brings_to_the_same_name_elsewhere_reaches_filters_once() {
    let mut net = row();
    at(&mut net, 1, "channel t/x");
    at(&mut net, 0, "channel in\nchannel t/x\njoin in->t/x\njoin t/x->t/x@b");
    (0..3).for_each(|broker| at(&mut net, broker, SUBSCRIBE));
    at(&mut net, 0, "publish in 1 2");
    pass(&mut net, 2);
    (0..3).for_each(|broker| at(&mut net, broker, "got S = 1 2"));
}

/// Brokers a and b. First use makes channels at b, and they may receive.
fn pair_with_first_use() -> Network {
    let mut net = Network::new(&["a", "b"]);
    let settings = BrokerSettings {
        name: "b".into(),
        auto_create_channels: vec!["#".into()],
        interest_rules: vec![InterestRule {
            channels: "#".into(),
            can_send: false,
            can_receive: true,
            ..Default::default()
        }],
        ..BrokerSettings::default()
    };
    net.brokers[1] = Broker::salted(settings, 2);
    net.link(0, "b", 1, LinkSettings::default());
    net
}

#[test]
fn a_channel_of_first_use_takes_a_renamed_event_once_from_a_join_and_as_a_publication() {
    let mut net = pair_with_first_use();
    at(&mut net, 1, "consume S topic://t/x credit=9");
    at(&mut net, 0, "channel in\nchannel t/x\njoin in->t/x\njoin t/x->t/x@b");
    at(&mut net, 0, "publish in 1 2");
    pass(&mut net, 2);
    at(&mut net, 1, "got S = 1 2");
}

#[test]
fn filters_get_a_renamed_event_that_interest_has_brought_to_a_channel_of_first_use() {
    let mut net = pair_with_first_use();
    at(&mut net, 0, "channel in\nchannel t/x can_send=true\njoin in->t/x");
    at(&mut net, 1, "consume Y topic://t/x credit=9\nconsume S topic://t/# credit=9");
    pass(&mut net, 2);
    at(&mut net, 0, "publish in 1");
    // The two copies come in the other order.
    net.stalled = Some(0);
    at(&mut net, 0, "publish in 2");
    assert_eq!(net.held.len(), 2);
    net.held.reverse();
    net.stalled = None;
    pass(&mut net, 2);
    at(&mut net, 1, "got Y = 1 2\ngot S = 1 2");
}

#[test]
fn a_publication_does_not_come_home_behind_joins_that_pass_other_brokers() {
    let names = ["a", "b", "c", "d"];
    let mut net = Network::new(&names);
    for from in 0..4 {
        net.link(from, names[(from + 1) % 4], (from + 1) % 4, LinkSettings::default());
    }
    pass(&mut net, 2);
    at(&mut net, 3, "channel t/x");
    at(&mut net, 1, "channel t/x\njoin t/x->t/x@d");
    at(&mut net, 2, &format!("channel t/x\njoin t/x->t/x@b\n{SUBSCRIBE}"));
    at(&mut net, 2, "publish t/x 1");
    sent(&mut net.brokers[0], "t/x@c", &["2"]);
    pass(&mut net, 2);
    at(&mut net, 2, "got S = 1 2");
}

#[test]
fn joins_from_a_channel_of_first_use_know_a_renamed_event_again() {
    let mut net = pair_with_first_use();
    at(&mut net, 1, "consume Y topic://y credit=9\nchannel z\njoin y->z");
    at(&mut net, 0, "channel x\nchannel y\njoin x->y\njoin x->z@b");
    at(&mut net, 1, "join y->x@a");
    at(&mut net, 0, "publish x 1");
    pass(&mut net, 2);
    at(&mut net, 1, "got Y = 1\nstored z = 1");
    at(&mut net, 0, "stored x = 1");
}

#[test]
fn a_renamed_event_keeps_its_topic_through_a_broker_that_has_a_stream_there() {
    let mut net = row();
    at(&mut net, 1, "queue S\nstream S topic_string=t");
    at(&mut net, 2, SUBSCRIBE);
    at(&mut net, 0, "channel in\nchannel t/x\njoin in->t/x\npublish in 1");
    at(&mut net, 0, "publish t/x 2");
    at(&mut net, 2, "got S = 1 2");
}

#[test]
fn channels_of_one_name_that_streams_make_two_topics_both_publish_an_event() {
    let mut net = row();
    at(
        &mut net,
        1,
        "queue Sport\nstream Sport topic_string=t\nchannel xyz/x\nconsume X topic://xyz/# credit=9",
    );
    at(&mut net, 0, "queue Sport\nstream Sport topic_string=xyz\nchannel in\nchannel xyz/x");
    at(&mut net, 1, SUBSCRIBE);
    at(&mut net, 0, "join in->xyz/x\njoin in->xyz/x@b");
    at(&mut net, 0, "publish in 1");
    at(&mut net, 1, "got S = 1\ngot X = 1");
}

/// Defines the stream Sport at a broker.
fn stream_at(net: &mut Network, broker: usize, topic_string: &str) {
    at(net, broker, &format!("queue Sport\nstream Sport topic_string={topic_string}"));
}

#[test]
fn a_join_between_two_topic_strings_of_a_stream_makes_one_publication() {
    let mut net = row();
    stream_at(&mut net, 0, "xyz");
    stream_at(&mut net, 1, "t");
    at(&mut net, 1, &format!("channel t/r\n{SUBSCRIBE}"));
    at(&mut net, 0, "channel xyz/r\njoin xyz/r->t/r@b\nconsume X topic://xyz/# credit=9");
    at(&mut net, 0, "publish xyz/r 1");
    pass(&mut net, 2);
    at(&mut net, 1, "got S = 1\nstored t/r = 1");
    at(&mut net, 0, "got X = 1");
}

#[test]
fn a_publication_of_a_stream_that_a_join_brings_back_goes_round_once() {
    let mut net = pair_with_first_use();
    (0..2).for_each(|broker| stream_at(&mut net, broker, "t"));
    at(&mut net, 0, "channel t/r");
    at(&mut net, 1, "consume Y topic://t/r credit=99\njoin t/r->t/r@a split_horizon=false");
    at(&mut net, 0, "publish t/r 1");
    pass(&mut net, 2);
    at(&mut net, 1, "got Y = 1");
    at(&mut net, 0, "stored t/r = 1");
}

#[test]
fn joins_know_an_event_again_that_was_renamed_to_a_topic_of_a_stream() {
    // Where the stream is not defined, its name is the topic string.
    for topic in ["t/r", "Sport/r"] {
        let mut net = pair_with_first_use();
        stream_at(&mut net, 0, "xyz");
        if topic == "t/r" {
            stream_at(&mut net, 1, "t");
        }
        at(&mut net, 1, &format!("consume Y topic://{topic} credit=9\nchannel z\njoin {topic}->z"));
        at(&mut net, 1, &format!("channel in\njoin {topic}->in\nconsume I topic://+ credit=9"));
        at(&mut net, 0, "channel in\nchannel xyz/r\njoin in->xyz/r\njoin in->z@b");
        at(&mut net, 0, "publish in 1");
        pass(&mut net, 2);
        // One publication under each of the names `in` and `z`.
        at(&mut net, 1, "got Y = 1\nstored z = 1\ngot I = 1 1");
    }
}

#[test]
fn filters_get_what_interest_brings_from_a_channel_that_a_stream_covers_only_there() {
    let mut net = row();
    stream_at(&mut net, 0, "t");
    at(&mut net, 0, "channel t/x can_send=true");
    at(&mut net, 1, &format!("channel t/x can_receive=true\nconsume Y t/x credit=9\n{SUBSCRIBE}"));
    pass(&mut net, 2);
    at(&mut net, 0, "publish t/x 1");
    at(&mut net, 1, "got Y = 1\ngot S = 1");
}

#[test]
fn a_joined_event_goes_on_under_its_first_name_whatever_streams_its_broker_has() {
    // The stream is at both ends of the row, or only in its middle.
    for (streams, first, joined) in
        [(&[(0, "xyz"), (2, "t")][..], "xyz/r", "Sport/r"), (&[(1, "t")], "t/r", "t/r")]
    {
        let mut net = row();
        streams.iter().for_each(|&(broker, string)| stream_at(&mut net, broker, string));
        at(&mut net, 2, SUBSCRIBE);
        at(&mut net, 1, &format!("channel {joined}"));
        at(&mut net, 0, &format!("channel {first}\njoin {first}->{joined}@b"));
        // Once the join's copy comes first, and once the publication.
        for (text, is_reversed) in [("1", false), ("2", true)] {
            net.stalled = Some(0);
            at(&mut net, 0, &format!("publish {first} {text}"));
            assert_eq!(net.held.len(), 2);
            net.held.rotate_left(usize::from(is_reversed));
            net.stalled = None;
            pass(&mut net, 2);
            at(&mut net, 2, &format!("got S = {text}"));
        }
    }
}

#[test]
fn a_full_channel_of_first_use_holds_up_no_other_topic() {
    let mut net = pair_with_first_use();
    net.brokers[1].engine.broker.storage.state.settings.defaults.channel.capacity = 2;
    at(&mut net, 1, &format!("consume Y topic://t/slow durable=Y credit=9\n{SUBSCRIBE}"));
    at(&mut net, 0, "publish topic://t/slow 1 2 3\npublish topic://t/other 4");
    pass(&mut net, 30);
    at(&mut net, 1, "got S = 1 2 3 4\ngot Y = 1 2\nstored DLQ = 3");
    at(&mut net, 1, "ack Y 1 2\nretry");
    pass(&mut net, 2);
    at(&mut net, 1, "got Y = 3\ngot S =");
}

#[test]
fn a_slow_subscriber_does_not_set_the_pace_of_other_topics() {
    let mut net = pair_with_first_use();
    net.brokers[1].engine.broker.storage.state.settings.defaults.channel.capacity = 1;
    at(&mut net, 1, "consume Y topic://t/slow durable=Y credit=99\nconsume U topic://u/# credit=9");
    at(&mut net, 0, "publish topic://t/slow 1..20\npublish topic://u/x other");
    for taken in 1..=3 {
        at(&mut net, 1, &format!("got Y = {taken}\nack Y {taken}"));
        pass(&mut net, 3);
    }
    pass(&mut net, 3);
    at(&mut net, 1, "got U = other");
}

#[test]
fn a_joined_event_that_died_on_its_way_stays_the_same_event_when_it_is_retried() {
    let mut net = row();
    pass(&mut net, 2);
    at(&mut net, 2, "queue q capacity=1");
    at(&mut net, 0, "channel x\nchannel y\njoin x->y\njoin x->q@c\njoin y->q@c");
    at(&mut net, 0, "publish x 1 2");
    pass(&mut net, 30);
    at(&mut net, 2, "stored DLQ = 2 2\nqueue q capacity=9\nretry\nstored q = 1 2\nview DLQ depth=0");
}

#[test]
fn a_publication_stops_waiting_for_its_channel_however_late_it_comes_again() {
    let mut net = pair_with_first_use();
    net.link(0, "b", 1, LinkSettings { message_retry_interval: 100_000, ..LinkSettings::default() });
    net.brokers[1].engine.broker.storage.state.settings.defaults.channel.capacity = 1;
    at(&mut net, 1, "consume Y topic://t/slow durable=Y credit=9\nconsume U topic://u/# credit=9");
    at(&mut net, 0, "publish topic://t/slow 1 2\npublish topic://u/x other");
    net.wait(100_000);
    pass(&mut net, 1);
    at(&mut net, 1, "got U = other\nstored DLQ = 2");
}

#[test]
fn an_event_that_a_neighbours_channel_refused_stays_the_same_event_when_it_is_retried() {
    let mut net = row();
    at(&mut net, 1, "channel d max_message_size=1\nqueue q\njoin d->q");
    at(&mut net, 0, "channel s\njoin s->d@b\njoin s->q@b");
    at(&mut net, 0, "publish s 1");
    at(&mut net, 1, "stored DLQ = 1\nchannel d max_message_size=0\nretry\nstored d = 1\nstored q = 1");
}
