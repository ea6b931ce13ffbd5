//! A wall clock that steps: absolute times follow it, and durations keep their length.

use super::Draft;
use super::broker::Broker;
use super::script::continue_with;
use crate::admin::Request;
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
    let properties =
        Properties { absolute_expiry_time: Some(Timestamp(until.cast_signed())), ..Properties::default() };
    let body = Body::Value(Value::String(name.into()));
    let mut bytes = Vec::new();
    Message { properties: Some(properties), body, ..Message::default() }.encode(&mut bytes);
    broker.publish(producer, Incoming::parse(&bytes).unwrap());
    broker.run();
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
fn a_deleted_queue_is_kept_through_a_step() {
    let mut broker = Broker::with(BrokerSettings { keep_deleted: HOUR, ..Broker::settings() });
    continue_with(&mut broker, "queue q\npublish q kept\ndelete q force");
    broker.set_clock(|wall| wall + 100 * HOUR);
    broker.wait(60_000);
    assert_eq!(crate::manage::deleted::kept(broker.engine.state()).count(), 1);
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
