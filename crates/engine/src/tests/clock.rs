//! A wall clock that steps: absolute times follow it, and durations keep their length.

use super::Draft;
use super::broker::Broker;
use super::script::continue_with;
use crate::admin::Request;
use crate::client::start;
use crate::store::deleted;
use crate::{ConsumerSource, ConsumerSpec, ProducerTarget, Settlement};
use postroad_amqp_codec::message::{Body, Message, Properties};
use postroad_amqp_codec::value::Timestamp;
use postroad_amqp_codec::{Encode, Value};
use postroad_model::address::Address;
use postroad_model::message::Incoming;
use postroad_model::settings::{BrokerSettings, QueueSettings};

const HOUR: u64 = 3_600_000;

fn address() -> Address {
    Address::parse("q", None).unwrap()
}

/// A queue `q` whose failed messages wait a second, and a producer.
fn queue() -> (Broker, String) {
    let mut broker = Broker::with(BrokerSettings { name: "here".into(), ..BrokerSettings::default() });
    broker.set_clock(|_| 1_000 * HOUR);
    let mut settings = QueueSettings::default();
    settings.redelivery.redelivery_delay = 1_000;
    broker.ask(Request::PutQueue { name: "q".into(), settings, force: true }).unwrap();
    let producer = broker.producer("P", ProducerTarget::Address(address())).unwrap();
    (broker, producer)
}

fn publish(broker: &mut Broker, producer: &str, name: &str, ttl_ms: Option<u32>) {
    let mut message = Draft::new(name).incoming();
    message.ttl_ms = ttl_ms;
    broker.publish(producer, message);
    broker.run();
}

fn consume(broker: &mut Broker, name: &str) {
    let spec = ConsumerSpec::new(ConsumerSource::Address(address()));
    broker.consume(name, name, spec, 100).unwrap();
    broker.run();
}

fn got(broker: &Broker, consumer: &str) -> Vec<String> {
    broker.consumers[consumer].got.iter().map(|got| got.text.clone()).collect()
}

/// Sends a message that expires at a time of the clock, as JMS clients do.
fn publish_until(broker: &mut Broker, producer: &str, name: &str, until: u64) {
    broker.publish(producer, expiring_at(name, until));
    broker.run();
}

fn expiring_at(name: &str, until: u64) -> Incoming {
    let properties =
        Properties { absolute_expiry_time: Some(Timestamp(until.cast_signed())), ..Properties::default() };
    let body = Body::Value(Value::String(name.into()));
    let mut bytes = Vec::new();
    Message { properties: Some(properties), body, ..Message::default() }.encode(&mut bytes);
    Incoming::parse(&bytes).unwrap()
}

const STEPS: [fn(u64) -> u64; 2] = [|wall| wall + HOUR, |wall| wall - HOUR];

#[test]
fn a_time_to_live_keeps_its_length_and_an_absolute_expiry_follows_the_clock() {
    let (mut broker, producer) = queue();
    publish(&mut broker, &producer, "short", Some(60_000));
    publish_until(&mut broker, &producer, "soon", 1_000 * HOUR + 60_000);
    publish(&mut broker, &producer, "long", Some(120_000));
    publish_until(&mut broker, &producer, "late", 1_002 * HOUR);
    broker.set_clock(|wall| wall + HOUR);
    broker.wait(1);
    continue_with(&mut broker, "stored q = short long late");
    publish(&mut broker, &producer, "meanwhile", Some(60_000));
    broker.set_clock(|wall| wall - 2 * HOUR);
    continue_with(&mut broker, "wait 59000\nstored q = short long late meanwhile");
    continue_with(&mut broker, "wait 2000\nstored q = long late\nwait 60000\nstored q = late");
    broker.check_digest();
}

#[test]
fn a_corrected_clock_counts_at_once() {
    let (mut broker, producer) = queue();
    for step in STEPS {
        broker.set_clock(step);
        broker.wait(2_000);
    }
    publish_until(&mut broker, &producer, "order", 1_000 * HOUR + 300_000);
    continue_with(&mut broker, "wait 295000\nstored q = order\nwait 2000\nstored q =");
}

#[test]
fn a_scheduled_delay_keeps_its_length_and_a_delivery_time_follows_the_clock() {
    for (step, at_once) in STEPS.into_iter().zip(["timed", ""]) {
        let (mut broker, _) = queue();
        let until = 1_000 * HOUR + 10_000;
        continue_with(
            &mut broker,
            &format!("publish q delayed{{delay=15000,ttl=20000}} timed{{until={until}}}"),
        );
        broker.set_clock(step);
        continue_with(
            &mut broker,
            &format!("wait 14000\nstored q = {at_once}\nwait 1500\nstored q = {at_once} delayed"),
        );
        broker.check_digest();
    }
}

#[test]
fn a_delay_keeps_its_length_through_a_step_before_the_commit() {
    for step in STEPS {
        let (mut broker, _) = queue();
        continue_with(&mut broker, "begin T\npublish q delayed{delay=15000,ttl=20000} txn=T");
        broker.set_clock(step);
        continue_with(
            &mut broker,
            "wait 2000\ncommit T\nwait 12000\nstored q =\nwait 1500\nstored q = delayed",
        );
    }
}

#[test]
fn a_deleted_queue_is_kept_through_a_step() {
    let mut broker = Broker::with(BrokerSettings { keep_deleted: HOUR, ..Broker::settings() });
    continue_with(&mut broker, "queue q\npublish q kept\ndelete q force");
    broker.set_clock(|wall| wall + 100 * HOUR);
    broker.wait(60_000);
    assert_eq!(deleted::kept(broker.engine.state()).count(), 1);
    broker.check_digest();
}

#[test]
fn delays_do_not_follow_the_wall_clock() {
    for jump in [|wall: u64| wall + HOUR, |wall: u64| wall - HOUR] {
        let (mut broker, producer) = queue();
        publish(&mut broker, &producer, "again", None);
        consume(&mut broker, "C");
        broker.settle(
            "C",
            0,
            0,
            Settlement::Modified { failed: true, undeliverable_here: false, annotations: None },
        );
        broker.set_clock(jump);
        broker.wait(900);
        assert_eq!(got(&broker, "C"), ["again"]);
        broker.wait(101);
        assert_eq!(got(&broker, "C"), ["again", "again"]);
    }
}

#[test]
fn a_session_keeps_its_time_through_a_step() {
    STEPS.into_iter().for_each(check_session);
}

fn check_session(step: fn(u64) -> u64) {
    let (mut broker, _) = queue();
    broker.open_session("device", 60);
    broker.cut("device");
    broker.wait(30_000);
    broker.set_clock(step);
    for (ms, is_there) in [(1, true), (29_000, true), (2_000, false)] {
        broker.wait(ms);
        assert_eq!(broker.engine.state().sessions.memory() > 0, is_there, "after {ms} ms");
    }
}

/// Runs a script while the clock is an hour behind, and then corrects the clock.
fn with_clock_behind(script: &str) -> Broker {
    let (mut broker, _) = queue();
    broker.set_clock(|wall| wall - HOUR);
    continue_with(&mut broker, script);
    broker.set_clock(|wall| wall + HOUR);
    broker.wait(1);
    broker
}

#[test]
fn a_join_copies_the_corrected_expiry() {
    let mut broker = with_clock_behind("channel c\njoin c->q\npause c->q\npublish c 1{ttl=600000}");
    continue_with(&mut broker, "resume c->q\nwait 599000\nstored q = 1\nwait 2000\nstored q =");
}

#[test]
fn a_commit_corrects_the_deadlines_of_its_messages() {
    let mut broker = with_clock_behind("begin T\npublish q 1{ttl=5000} 2{delay=7000} txn=T");
    continue_with(
        &mut broker,
        "commit T\nwait 4000\nstored q = 1\nwait 2000\nstored q =\nwait 2000\nstored q = 2",
    );
}

#[test]
fn a_correction_survives_a_restart_and_goes_with_its_messages() {
    for restart in ["crash", "restart", "restart checkpoint"] {
        let mut broker = with_clock_behind("publish q 1{ttl=500000} 2{delay=600000}");
        continue_with(&mut broker, restart);
        continue_with(
            &mut broker,
            "wait 499000\nstored q = 1\nwait 2000\nstored q =\nwait 100000\nstored q = 2",
        );
        broker.wait(61_000);
        assert!(broker.engine.state().facts.clock_steps.is_none(), "{restart}");
        broker.check_digest();
    }
}

#[test]
fn a_time_to_live_beside_an_absolute_expiry_survives_a_correction() {
    let (mut broker, producer) = queue();
    broker.set_clock(|wall| wall - HOUR);
    let mut message = expiring_at("order", 1_000 * HOUR + 60_000);
    message.ttl_ms = Some(60_000);
    broker.publish(&producer, message);
    broker.run();
    broker.set_clock(|wall| wall + HOUR);
    continue_with(&mut broker, "wait 59000\nstored q = order\nwait 2000\nstored q =");
}

#[test]
fn the_ttl_of_a_store_is_a_duration_for_every_message() {
    let (mut broker, _) = queue();
    continue_with(&mut broker, "queue q ttl=600000\npublish q old\nrestart");
    let producer = broker.producer("R", ProducerTarget::Address(address())).unwrap();
    publish_until(&mut broker, &producer, "distant", 1_024 * HOUR);
    for step in STEPS {
        broker.set_clock(step);
        continue_with(&mut broker, "wait 2000\nstored q = old distant");
    }
    continue_with(&mut broker, "wait 595000\nstored q = old distant\nwait 2000\nstored q =");
}

#[test]
fn a_search_by_time_uses_the_corrected_clock() {
    let (mut broker, _) = queue();
    continue_with(&mut broker, "channel c\npublish c 1\nwait 10000\npublish c 2");
    broker.set_clock(|wall| wall - HOUR);
    continue_with(&mut broker, "publish c 3..9");
    broker.set_clock(|wall| wall + HOUR);
    continue_with(&mut broker, "publish c 10");
    let state = broker.engine.state();
    let channel = &state.stores[state.channels["c"]];
    assert_eq!(start::first_since(channel, state.now.wall - 5_000), 2);
}
