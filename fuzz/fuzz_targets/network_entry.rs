//! Any text as the payload of each kind of network entry: it is relayed unchanged, and its typed value can be written and read again.
#![no_main]

use libfuzzer_sys::fuzz_target;
use postroad_model::id::BrokerId;
use postroad_network::{Changes, Control, Key, Reach, Say, Value, Wanted};

fuzz_target!(|text: &str| {
    let named = [Key::Awaited, Key::Host, Key::Owner, Key::Session, Key::Subscription, Key::Watch];
    let others = [Key::Capabilities, Key::Retains, Key::Role, Key::Unknown { kind: 4, name: text.into() }];
    for key in named.map(|key| key("q".into())).into_iter().chain(others) {
        let sent = encode(&key, Value::Wanted(Wanted::of_queue(0, text.lines().map(Into::into))));
        let value = decode(&sent);
        assert_eq!(encode(&key, value.clone()), sent);
        let rewritten = rewrite(value);
        assert_eq!(rewrite(decode(&encode(&key, rewritten.clone()))), rewritten);
    }
});

/// The value as this release would publish it.
fn rewrite(value: Value) -> Value {
    match value {
        Value::Awaited(it) => (*it).clone().into(),
        Value::Capabilities(it) => (*it).into(),
        Value::Host(it) => (*it).clone().into(),
        Value::Owner(it) => (*it).clone().into(),
        Value::Retains(it) => (*it).into(),
        Value::Role(it) => (*it).into(),
        Value::Session(it) => (*it).clone().into(),
        Value::Subscription(it) => (*it).clone().into(),
        Value::Watch(it) => (*it).clone().into(),
        Value::Link(_) | Value::Wanted(_) | Value::Present | Value::Unknown(_) => value,
    }
}

fn encode(key: &Key, value: Value) -> Vec<u8> {
    let broker = BrokerId([1; 16]);
    let entries = vec![(1, key.clone(), Some(value))];
    let changes = Changes { broker, name: "b".into(), incarnation: 1, after: 0, upto: 1, newest: 1, entries };
    let mut bytes = Vec::new();
    Control::Table(Say::Changes { reach: Reach::Wide, changes }).encode(&mut bytes);
    bytes
}

fn decode(bytes: &[u8]) -> Value {
    let Ok(Some(Control::Table(Say::Changes { mut changes, .. }))) = Control::decode(bytes) else {
        panic!("no payload makes a message unreadable");
    };
    changes.entries.remove(0).2.expect("the entry has a value")
}
