//! Drafts become messages that the broker takes, and read back.

use super::*;
use postroad_amqp_codec::message::{Body as Sections, Message, Properties};
use postroad_amqp_codec::{Encode, Map, Symbol, Value};
use postroad_model::address::{Address, Kind};
use postroad_model::message::Incoming;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

fn draft() -> Draft {
    Draft {
        to: Destination::topic("line/4/events"),
        body: Body::Data(Bytes::from_static(b"\x00\xff")),
        content_type: Some("application/json".into()),
        reply_to: Some(Destination::topic("line/4/answers")),
        correlation_id: Some(MessageId::Binary(Bytes::from_static(b"7"))),
        message_id: Some(MessageId::Uuid([7; 16])),
        properties: vec![("machine".into(), "press".into())],
        notes: vec![("x-opt-mqtt-qos", Note::Number(1)), ("x-opt-mqtt-more", Note::Binary("b".into()))],
        durable: true,
        ttl_ms: Some(5_000),
        retain: true,
        expires_at: Some(7),
        group: Some("g".into()),
        subject: Some("order".into()),
        ..Draft::default()
    }
}

#[test]
fn a_draft_enters_the_broker_as_a_message_of_amqp_does() {
    let incoming = draft().into_incoming().unwrap();
    assert!(incoming.durable && incoming.retain);
    assert_eq!((incoming.ttl_ms, incoming.to_kind), (Some(5_000), Some(Kind::Topic)));
    let address = Address::parse(incoming.to.as_deref().unwrap(), incoming.to_kind).unwrap();
    assert_eq!((address.name.as_str(), address.kind), ("line/4/events", Some(Kind::Topic)));
    assert_eq!(Draft::note(&incoming.message, "x-opt-mqtt-qos"), Some(Note::Number(1)));
    assert_eq!(Draft::note(&incoming.message, "x-opt-mqtt-more"), Some(Note::Binary("b".into())));
    // The header goes with the delivery, and notes are looked for by name.
    let read = Draft {
        notes: draft().notes,
        durable: true,
        ttl_ms: Some(5_000),
        retain: true,
        ..Draft::of(&incoming.message)
    };
    assert_eq!(read, draft());
}

#[test]
fn a_topic_is_never_taken_for_another_address() {
    let to = Destination::topic("queue://ORDERS");
    let incoming = Draft { to, ..Draft::default() }.into_incoming().unwrap();
    let address = Address::parse(incoming.to.as_deref().unwrap(), incoming.to_kind).unwrap();
    assert_eq!((address.name.as_str(), address.kind), ("queue://ORDERS", Some(Kind::Topic)));
    let incoming = Draft { to: Destination::queue("PAY@hq"), ..Draft::default() }.into_incoming().unwrap();
    let address = Address::parse(incoming.to.as_deref().unwrap(), incoming.to_kind).unwrap();
    assert_eq!((address.name.as_str(), address.broker.as_deref()), ("PAY", Some("hq")));
}

fn stored(body: Sections) -> postroad_model::message::Message {
    let mut properties = Map::default();
    properties.insert("count", 7_i32);
    properties.insert("nothing", Value::Null);
    let whole = Message {
        properties: Some(Properties { reply_to: Some("ANSWERS".into()), ..Properties::default() }),
        application_properties: Some(properties),
        body,
        ..Message::default()
    };
    let mut bytes = Vec::new();
    whole.encode(&mut bytes);
    Incoming::parse(&bytes).unwrap().message
}

#[test]
fn a_body_that_is_too_large_or_too_deep_for_json_goes_as_it_is() {
    let deep = (0..40).fold(Value::Null, |inner, _| Value::List(vec![inner]));
    for value in [deep, Value::List(vec![Value::Null; 1 << 20])] {
        let message = stored(Sections::Value(value));
        assert!(Draft::of(&message).body == Body::Data(Bytes::copy_from_slice(message.body())));
    }
}

#[test]
fn what_jms_programs_send_is_text_bytes_or_json() {
    let map: Map = [("b", Value::Binary("hi".into())), ("n", Value::Long(5))]
        .into_iter()
        .map(|(key, value)| (Value::from(key), value))
        .collect();
    let list = vec![Value::Bool(true), Value::Symbol(Symbol::from_static("s"))];
    for (body, expected) in [
        (Sections::Value(Value::String("größer".into())), Body::Text("größer".into())),
        (Sections::Data(vec!["a".into(), "b".into()]), Body::Data("ab".into())),
        (Sections::Value(Value::Map(map)), Body::Text("{\"b\":\"aGk=\",\"n\":5}".into())),
        (Sections::Sequence(vec![list]), Body::Text("[true,\"s\"]".into())),
        (Sections::Value(Value::Null), Body::Data(Bytes::new())),
    ] {
        let read = Draft::of(&stored(body));
        assert_eq!(read.body, expected);
        assert_eq!(read.properties, [("count".to_owned(), "7".to_owned())]);
        assert_eq!(read.reply_to, Some(Destination::queue("ANSWERS")));
    }
}

fn config() -> Config {
    Config { failure_persistence: None, rng_seed: RngSeed::Fixed(0xc0), ..Config::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn properties_come_back_without_those_that_are_named_again(
        properties in prop::collection::vec(("[a-c]{0,2}", "[a-z€]{0,5}"), 0..8),
        data in prop::collection::vec(any::<u8>(), 0..400),
    ) {
        let draft = Draft { properties, body: Body::Data(data.into()), ..Draft::default() };
        let read = Draft::of(&draft.clone().into_incoming().unwrap().message);
        prop_assert_eq!(&read.body, &draft.body);
        let mut first = draft.properties.clone();
        let mut seen = std::collections::BTreeSet::new();
        first.retain(|(name, _)| seen.insert(name.clone()));
        prop_assert_eq!(read.properties, first);
    }
}
