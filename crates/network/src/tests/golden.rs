//! Each kind of entry has the bytes that release 0.5 wrote, and entries of other releases are relayed unchanged.

use super::bytes::bytes;
use super::{id, link, talk, wanted};
use crate::ownership::{KeySet, Statement};
use crate::register::{Life, Register, Subscription};
use crate::subscriptions::watch_name;
use crate::{
    Awaited, Capabilities, Changes, Control, Feature, Key, Network, Retains, Role, Say, SessionClaim, Value,
    Wanted, Watch,
};
use postroad_model::definition::LinkSettings;
use postroad_model::id::BrokerId;
use postroad_record::{FilterOptions, Owner};

const HOME: BrokerId = BrokerId([7; 16]);

/// The name of each sample, and its message in hexadecimal. The code of release 0.5 wrote this file, so its lines never change.
const GOLDEN: &str = include_str!("entries-0.5.txt");

fn register() -> Register {
    Register {
        stamp: 1_700_000_000_002,
        life: Life::Sessions,
        after: 1_700_000_000_001,
        line: 1_700_000_000_000,
        home: HOME,
        owner: Owner::Client("till".into()),
        name: "$mqtt/news/#".into(),
        filter: "news/#".into(),
        selector: Some("a = 'b'".into()),
        is_shared: false,
        user: "ann".into(),
        options: FilterOptions { qos: 1, no_local: true, retain_as_published: true, id: 9 },
        is_provisional: false,
        is_via_home: false,
        begins: Vec::new(),
        kept_until: 5,
        session_expiry: 60_000,
    }
}

fn durable() -> Register {
    Register {
        life: Life::Durable,
        owner: Owner::Global,
        name: "audit".into(),
        selector: None,
        is_shared: true,
        kept_until: 0,
        session_expiry: 0,
        ..register()
    }
}

fn claim(local_filters: Option<u64>) -> SessionClaim {
    SessionClaim {
        opened: 2,
        cleaned: 1,
        user: "ann".into(),
        has_login: true,
        topics: ["news/#".into()].into(),
        local_filters,
    }
}

/// Every member of release 0.5 has a value other than its default.
fn statement() -> Statement {
    let json = [
        r#"{"rank":{"asked":true,"priority":2,"since":3},"latest_attach":4,"has_left":true,"has_leftovers":true,"#,
        r#""is_defined_exclusive":true,"owns":KEYS,"is_sole":true,"claim":{"round":[5,6],"keys":KEYS},"offers":[[ID,KEYS]],"#,
        r#""answers":[{"to":ID,"round":[8,9],"moves":10}],"branches":[ID],"recall":{"round":[1,2],"keys":KEYS},"renewing":KEYS,"#,
        r#""in_doubt":KEYS,"returning_to":["b"],"is_returning":true,"is_waiting":true,"order_timeout":11}"#,
    ];
    let json = json.concat().replace("KEYS", &format!("[{}1]", "0,".repeat(16)));
    serde_json::from_str(&json.replace("ID", &format!("{:?}", HOME.0))).unwrap()
}

fn demand() -> Wanted {
    let mut wanted = Wanted::of_queue(2, ["a = 1".into()]).with_copies(["news".into()]);
    wanted.durable = true;
    wanted.idle = true;
    wanted.paths = ["x\ny".into()].into();
    wanted
}

fn producer_watch() -> Watch {
    Watch { consumes: false, homes: [HOME].into(), keys: Some(KeySet::of(65)) }
}

fn message(key: Key, value: Option<Value>) -> Control {
    let reach = key.reach();
    let entries = vec![(1, key, value)];
    let changes =
        Changes { broker: HOME, name: "b".into(), incarnation: 1, after: 0, upto: 1, newest: 1, entries };
    Control::Table(Say::Changes { reach, changes })
}

fn samples() -> Vec<(&'static str, Key, Value)> {
    let of_session = Subscription {
        definition: Some(Box::new(register())),
        client: Some("till".into()),
        has_consumers: true,
        has_session: true,
    };
    let unused = Subscription {
        definition: Some(Box::new(durable())),
        client: None,
        has_consumers: false,
        has_session: false,
    };
    vec![
        ("link", Key::Link("l".into()), link(HOME, &LinkSettings::default())),
        ("queue", Key::Queue("q".into()), Value::Wanted(demand())),
        ("topic", Key::Topic("t/#".into()), wanted(1)),
        ("summary", Key::Topic("t/#".into()), Value::Wanted(Wanted::of_summary(true, true))),
        ("channel", Key::Channel("c".into()), Value::Wanted(Wanted::new(1, []).with_can_receive(false))),
        ("wildcard", Key::QueuePattern("q.>".into()), wanted(1)),
        ("virtual", Key::VirtualQueue("q".into()), wanted(1)),
        ("temp-queue", Key::TemporaryQueue("q".into()), wanted(1)),
        ("temp-topic", Key::TemporaryTopic("t".into()), wanted(1)),
        ("host", Key::Host("q".into()), Value::Present),
        ("offered", Key::Offered("q".into()), Value::Present),
        ("awaited", Key::Awaited("c".into()), Awaited { old_routes: ["d".into()].into() }.into()),
        ("owner", Key::Owner("q".into()), statement().into()),
        ("owner-empty", Key::Owner("q".into()), Statement::default().into()),
        ("retains", Key::Retains, Retains { revision: 12 }.into()),
        ("client", Key::Session("till".into()), claim(None).into()),
        ("client-filters", Key::Session("till".into()), claim(Some(3)).into()),
        ("redacted", Key::Subscription("1".into()), of_session.redacted().into()),
        ("subscription", Key::Subscription("1".into()), of_session.into()),
        ("durable", Key::Subscription("1".into()), unused.into()),
        ("hub", Key::Role, Role::Hub.into()),
        ("leaf", Key::Role, Role::Leaf { uses_advertised: false }.into()),
        ("leaf-advertised", Key::Role, Role::Leaf { uses_advertised: true }.into()),
        ("watch", Key::Watch("q".into()), producer_watch().into()),
        ("watch-consumer", Key::Watch("q".into()), Watch { consumes: true, ..Watch::default() }.into()),
        ("watch-client", Key::Watch(watch_name(&Key::Session("till".into()))), Watch::default().into()),
        ("watch-definition", Key::Watch(watch_name(&Key::Subscription("1".into()))), Watch::default().into()),
    ]
}

#[test]
fn each_entry_is_written_and_read_as_by_release_0_5() {
    assert_eq!(samples().len(), GOLDEN.lines().count());
    for ((name, key, value), line) in samples().into_iter().zip(GOLDEN.lines()) {
        let hex = line.strip_prefix(name).unwrap().trim();
        let golden: Vec<u8> =
            (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
        let message = message(key, Some(value));
        assert_eq!(bytes(&message), golden, "{name}");
        // Equality compares only encodings. `Debug` also shows the typed values.
        assert_eq!(format!("{:?}", Control::decode(&golden).unwrap().unwrap()), format!("{message:?}"));
    }
}

/// The value that a table has after an entry with these selectors has crossed a relay. Asserts that its bytes are unchanged.
fn relayed(key: &Key, selectors: &[&str]) -> Value {
    let mut fields = Wanted::of_queue(3, selectors.iter().map(|&it| it.into()));
    fields.idle = true;
    let sent = bytes(&message(key.clone(), Some(Value::Wanted(fields))));
    let Ok(Some(Control::Table(say))) = Control::decode(&sent) else { panic!("it is a table message") };
    let mut relay = Network::new(id(0), "relay", 1);
    let mut next = Network::new(id(1), "next", 1);
    relay.attach(HOME);
    relay.attach(id(1));
    next.attach(id(0));
    talk(&mut relay, &mut next, 0);
    relay.hear(HOME, say, 0).unwrap();
    talk(&mut relay, &mut next, 0);
    let value = next.wide.entries.get(HOME, key).unwrap();
    assert_eq!(bytes(&message(key.clone(), Some(value.clone()))), sent);
    value.clone()
}

#[test]
fn unknown_kinds_and_unreadable_values_are_relayed() {
    for key in [
        Key::Unknown { kind: 4, name: "$later/q".into() },
        Key::Unknown { kind: 9, name: "q".into() },
        Key::Host("q".into()),
        Key::Owner("q".into()),
        Key::Session("till".into()),
        Key::Retains,
        Key::Role,
    ] {
        assert!(matches!(relayed(&key, &["later"]), Value::Unknown(_)), "{key:?}");
    }
    let unreadable = relayed(&Key::Subscription("1".into()), &["later"]);
    assert!(!unreadable.is_redacted());
    assert!(matches!(unreadable, Value::Subscription(it) if it.definition.is_none() && it.has_consumers));
}

#[test]
fn capabilities_have_the_flags_that_release_0_7_requires() {
    let flags = ["owners=network", "ping=answered", "relay=withholds", "release=0.5", "sequence=kept"];
    let expected = Value::Wanted(Wanted::of_queue(0, flags.map(Into::into)));
    let [sent, expected] = [Capabilities::new(|_| false).into(), expected]
        .map(|it| bytes(&message(Key::Capabilities, Some(it))));
    assert_eq!(sent, expected);
}

#[test]
fn unknown_flags_and_members_are_relayed() {
    let flags =
        relayed(&Key::Capabilities, &["owners=network", "quota=1", "sequence=kept", "stand-in=wanted"]);
    assert!(
        matches!(flags, Value::Capabilities(it) if *it == Capabilities::new(|it| it == Feature::StandIn))
    );
    let flags = relayed(&Key::Capabilities, &["owners=local", "release=0.5"]);
    assert!(matches!(flags, Value::Capabilities(it) if it.is_outdated));
    let json = r#"{"opened":2,"cleaned":1,"later":[],"user":"ann","has_login":true,"topics":["news/#"]}"#;
    assert!(
        matches!(relayed(&Key::Session("till".into()), &[json]), Value::Session(it) if *it == claim(None))
    );
}
