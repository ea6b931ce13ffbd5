//! Neighbour brokers that lie: names that are not theirs, numbers that don't rise, messages of others, tables that contradict
//! themselves. Each gets a reason, which operators see too, and touches nothing else.

use super::broker::{Broker, PATIENCE};
use super::logins::log_in;
use super::peer::{HEADER, Peer, begin, text, transfer};
use crate::BINARY;
use postroad_amqp_codec::message::{Body, Message};
use postroad_amqp_codec::performative::{Attach, DeliveryTag, Open, Performative, Role, Transfer};
use postroad_amqp_codec::sasl::SaslCode;
use postroad_amqp_codec::terminus::{Source, Target, TargetKind};
use postroad_amqp_codec::{AmqpError, Encode, Fields, Map, Symbol, Value};
use postroad_testkit::proves;
use std::process::Command;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// The id of the scripted neighbour.
const ID: [u8; 16] = [7; 16];

/// A broker that waits for the call of its neighbour `B`, and serves operators.
pub(crate) fn start(config: &str) -> Broker {
    Broker::start(&format!(
        "[[listener]]\nprotocol = \"http\"\naddress = \"127.0.0.1:0\"\n\
         [[link]]\nname = \"B\"\nto = \"B\"\ninitiate = \"never\"\n{config}"
    ))
}

/// What the broker answers an operator.
pub(crate) fn ask(broker: &Broker, words: &[&str]) -> String {
    let line = broker.wait_for("serving HTTP");
    let address = line.split("address=").nth(1).unwrap().trim().to_owned();
    let mut command = Command::new(BINARY);
    command.args(words).env("POSTROAD_URL", format!("http://{address}"));
    let login = [("POSTROAD_USER", "admin"), ("POSTROAD_PASSWORD", "admin")];
    let output = command.envs(login).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// What `link show` says of the link to B.
pub(crate) fn shown(broker: &Broker) -> String {
    ask(broker, &["link", "show", "B"])
}

/// Waits until `status` says this, in a sentence of its own: its figures are some seconds old at most.
#[track_caller]
fn is_in_status(broker: &Broker, said: &str) {
    let said = &said[1..];
    let deadline = Instant::now() + PATIENCE;
    loop {
        let status = ask(broker, &["status"]);
        if status.contains(said) {
            return;
        }
        assert!(Instant::now() < deadline, "no {said:?} in {status}");
    }
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap()
}

/// What a broker says of itself when it calls.
fn hello(name: &str, change: impl FnOnce(&mut Fields)) -> Open {
    let mut properties = Fields::new();
    properties.insert("broker-id", Value::Binary(ID.to_vec().into()));
    properties.insert("incarnation", 1_u64);
    properties.insert("link", "A");
    properties.insert("time", now());
    properties.insert("lowest-version", 3_u32);
    properties.insert("highest-version", 3_u32);
    properties.insert("postroad:compatibility", "0.7");
    change(&mut properties);
    Open {
        container_id: name.into(),
        desired_capabilities: vec![Symbol::from_static("postroad-link")],
        properties: Some(properties),
        ..Open::default()
    }
}

/// A neighbour that was taken, with a session of its own.
pub(crate) struct Neighbour(pub(crate) Peer);

impl Neighbour {
    /// Says who it is; what the broker answers first.
    fn says(mut peer: Peer, open: &Open) -> (Peer, Open) {
        peer.write(HEADER);
        peer.put(0, open);
        assert_eq!(&peer.read_exact(8)[..], HEADER);
        let (Performative::Open(answer), _) = peer.next() else { panic!("no open") };
        (peer, *answer)
    }

    pub(crate) fn connect(broker: &Broker) -> Self {
        let (mut peer, answer) = Self::says(Peer::connect(broker.address), &hello("B", |_| ()));
        assert!(answer.offered_capabilities.contains(&Symbol::from_static("postroad-link")));
        peer.put(0, &begin());
        Self(peer)
    }

    /// The next thing of interest; the broker's own sessions and links are passed over.
    #[track_caller]
    fn until<T>(&mut self, wanted: impl Fn(&Performative) -> Option<T>) -> T {
        loop {
            let (performative, _) = self.0.next();
            if let Some(found) = wanted(&performative) {
                return found;
            }
            assert!(!matches!(performative, Performative::Close(_)), "{performative:?}");
        }
    }

    /// Attaches a flow to the queue `q`.
    fn attach(&mut self) {
        self.attach_to("q");
    }

    pub(crate) fn attach_to(&mut self, address: &str) {
        let mut properties = Fields::new();
        properties.insert("attach", 1_u64);
        self.0.put(
            0,
            &Attach {
                name: "from the peer".into(),
                handle: 0,
                role: Role::Sender,
                source: Some(Source { address: Some("A".into()), ..Source::default() }),
                target: Some(TargetKind::Target(Target {
                    address: Some(address.into()),
                    ..Target::default()
                })),
                initial_delivery_count: Some(0),
                properties: Some(properties),
                ..Attach::default()
            },
        );
        self.until(|said| match said {
            Performative::Attach(answer) if answer.name == "from the peer" => Some(()),
            _ => None,
        });
    }

    /// Sends a message that came through these brokers. Its number is `step` above that of the one before.
    fn send(&mut self, id: u32, step: u64, path: &[u8]) {
        self.send_of(Value::Null, id, step, path);
    }

    /// Sends a message with this origin.
    fn send_of(&mut self, origin: Value, id: u32, step: u64, path: &[u8]) {
        let transit = Value::described(2_u64, Value::List(vec![Value::Binary(path.to_vec().into())]));
        let carried = Value::List(vec![origin, Value::Null, Value::Null, Value::Null, transit]);
        let mut annotations = Map::default();
        annotations.insert(Symbol::from_static("x-opt-postroad"), Value::described(1_u64, carried));
        let message = Message {
            delivery_annotations: Some(annotations),
            body: Body::Value(Value::String("from a peer".into())),
            ..Message::default()
        };
        let tag = [&step.to_be_bytes()[..], &[1]].concat();
        let transfer = Transfer { delivery_tag: DeliveryTag::new(&tag).ok(), ..transfer(0, id) };
        self.0.put_payload(0, &transfer, &message.to_bytes());
    }

    fn is_accepted(&mut self) {
        self.until(|said| matches!(said, Performative::Disposition(_)).then_some(()));
    }

    /// The error with which the broker ends the flow.
    fn detached(&mut self) -> AmqpError {
        self.until(|said| match said {
            Performative::Detach(detach) => detach.error.clone(),
            _ => None,
        })
    }

    /// The error with which the broker closes the connection.
    fn closed(mut self) -> String {
        loop {
            if let (Performative::Close(close), _) = self.0.next() {
                return close.error.and_then(|error| error.description).unwrap();
            }
        }
    }
}

/// The broker ends the link for this reason, shows it, logs it once, and serves everybody else.
#[track_caller]
pub(crate) fn ends_the_link(said: &str, act: impl FnOnce(&mut Neighbour)) {
    let broker = start("");
    let mut witness = broker.witness();
    let mut neighbour = Neighbour::connect(&broker);
    act(&mut neighbour);
    let reason = neighbour.closed();
    assert!(reason.contains(said), "{reason}");
    let shown = shown(&broker);
    assert!(shown.contains(said) && shown.contains("waiting"), "{shown}");
    is_in_status(&broker, said);
    witness.goes_on();
    drop(witness);
    broker.warned_once(&["link is down", "link=B", said]);
}

#[test]
fn a_neighbour_that_passes_messages_off_as_those_of_others_is_cut_off() {
    ends_the_link("does not end with the peer that sent it", |neighbour| {
        neighbour.attach();
        neighbour.send(0, 1, &ID);
        neighbour.is_accepted();
        neighbour.send(1, 1, &[9; 16]);
    });
}

#[test]
fn a_neighbour_can_not_take_the_place_of_messages_that_are_yet_to_come() {
    let broker = start("");
    let mut client = broker.open();
    client.begin(0);
    client.attach_sender(0, "q");
    client.send(0, 0, "the first one");
    client.expect_accepted(0);
    let queue = ask(&broker, &["queue", "show", "q", "--json"]);
    let uid = queue.split("\"store_uid\": \"").nth(1).unwrap().split('"').next().unwrap().replace('-', "");
    let byte = |at: usize| u8::from_str_radix(&uid[at..at + 2], 16).unwrap();
    let uid: Vec<u8> = (0..uid.len()).step_by(2).map(byte).collect();
    let mut neighbour = Neighbour::connect(&broker);
    neighbour.attach_to("w");
    // An event id crosses as its difference from the one before.
    for id in 0..2 {
        let origin = [&uid[..], &1_u64.to_be_bytes()].concat();
        neighbour.send_of(Value::Binary(origin.into()), id, 1, &ID);
        neighbour.is_accepted();
    }
    // The first message could have come back. The second one is not there yet.
    let letters = ask(&broker, &["dlq", "list"]);
    assert!(letters.contains("FORGED_ORIGIN"), "{letters}");
    let said = "originated here as event 2 of 'q'";
    let shown = shown(&broker);
    assert!(shown.contains("running") && shown.contains(said), "{shown}");
    is_in_status(&broker, said);
    broker.wait_for_all(&["dead-lettered", "FORGED_ORIGIN"]);
}

#[test]
fn a_neighbour_that_speaks_nonsense_is_cut_off() {
    ends_the_link("a delivery tag from the peer is not a valid sequence number", |neighbour| {
        neighbour.attach();
        neighbour.0.put_payload(0, &transfer(0, 0), &text("no number"));
    });
    ends_the_link("failed to decode a control message", |neighbour| {
        neighbour.attach_to("$control");
        neighbour.0.put_payload(0, &Transfer { settled: Some(true), ..transfer(0, 0) }, b"nonsense");
    });
}

#[test]
fn a_number_that_does_not_rise_ends_the_flow_only() {
    let broker = start("");
    let mut neighbour = Neighbour::connect(&broker);
    neighbour.attach();
    neighbour.send(0, 5, &ID);
    neighbour.is_accepted();
    neighbour.send(1, 0, &ID);
    let text = neighbour.detached().description.unwrap();
    assert_eq!(text, "message 5 arrived after message 5: sequence numbers of a flow must increase");
    assert!(shown(&broker).contains("running"));
}

/// Refused before the connection is a link's: the caller is told, the operator too.
#[track_caller]
fn refused(broker: &Broker, peer: Peer, open: &Open, said: &str) {
    let (mut peer, answer) = Neighbour::says(peer, open);
    assert!(answer.properties.unwrap().get("amqp:connection-establishment-failed").is_some());
    let (Performative::Close(close), _) = peer.next() else { panic!("no close") };
    let reason = close.error.and_then(|error| error.description).unwrap();
    assert!(reason.contains(said), "{reason}");
    broker.wait_for_all(&["link refused", said]);
}

#[test]
fn a_user_connects_only_as_the_broker_that_the_user_stands_for() {
    let user = |name: &str, more: &str| {
        format!("[[user]]\nname = \"{name}\"\ngroups = [\"admin\"]\npassword = \"{name}\"\n{more}\n")
    };
    let users = [
        user("admin", ""),
        user("B", "link = true"),
        user("C", "link = true"),
        user("site", "link = true\nbrokers = [\"D\", \"B\"]"),
    ];
    let broker = start(&users.concat());
    let log_in = |user| {
        let (code, peer) = log_in(&broker, user, user);
        assert_eq!(code, SaslCode::Ok);
        peer
    };
    let (mut own, _) = Neighbour::says(log_in("B"), &hello("B", |_| ()));
    let thief = "user 'C' may connect as broker 'C', but not as 'B'";
    refused(&broker, log_in("C"), &hello("B", |_| ()), thief);
    refused(&broker, log_in("site"), &hello("C", |_| ()), "may connect as broker 'D' or 'B', but not as 'C'");
    // The broker whose name it is goes on, and its operator sees who wanted it.
    own.put(0, &begin());
    let shown = shown(&broker);
    assert!(shown.contains("running") && shown.contains(thief), "{shown}");
    // All callers of this test have one id. It stays B's while B is away.
    let broker = Broker::in_folder(broker.kill());
    let (_, peer) = self::log_in(&broker, "C", "C");
    refused(&broker, peer, &hello("C", |_| ()), "broker 'C' has the same id as");
    proves("LNK-21");
}

#[test]
fn another_version_is_refused() {
    let broker = start("");
    let open = hello("B", |properties| {
        properties.insert("lowest-version", 8_u32);
        properties.insert("highest-version", 9_u32);
    });
    // It calls again and again, and is logged once.
    for _ in 0..3 {
        refused(&broker, Peer::connect(broker.address), &open, "requires link protocol version 8");
    }
    assert!(shown(&broker).contains("requires link protocol version 8"));
    is_in_status(&broker, "requires link protocol version 8");
    broker.warned_once(&["link refused", "requires link protocol version 8"]);
}

#[test]
fn a_peer_at_an_earlier_compatibility_is_refused_and_named() {
    let broker = start("");
    let open = hello("B", |properties| properties.insert("postroad:compatibility", "0.3"));
    refused(&broker, Peer::connect(broker.address), &open, "broker 'B' runs compatibility 0.3");
    is_in_status(&broker, "broker 'B' runs compatibility 0.3");
    broker.warned_once(&["link refused", "LINK_PEER_MISMATCH"]);
}

#[test]
fn a_clock_that_is_hours_off_is_shown_and_does_no_harm() {
    let broker = start("");
    let open = hello("B", |properties| properties.insert("time", now() - 3 * 3_600_000));
    let (mut peer, _) = Neighbour::says(Peer::connect(broker.address), &open);
    peer.put(0, &begin());
    let mut neighbour = Neighbour(peer);
    neighbour.attach();
    neighbour.send(0, 1, &ID);
    neighbour.is_accepted();
    let shown = shown(&broker);
    assert!(shown.contains("running") && shown.contains("180 min behind the local clock"), "{shown}");
    is_in_status(&broker, "180 min behind the local clock");
    broker.wait_for_all(&["WARN", "clock", "broker=B", "minutes=180"]);
    ask(&broker, &["link", "start", "B"]);
    assert!(!self::shown(&broker).contains("180 min"), "starting a link that runs clears its warnings");
}

#[test]
fn a_link_that_only_sends_takes_nothing() {
    let broker = start("direction = \"out\"\n");
    let open = hello("B", |properties| properties.insert("direction", "in"));
    let (mut peer, _) = Neighbour::says(Peer::connect(broker.address), &open);
    peer.put(0, &begin());
    let mut neighbour = Neighbour(peer);
    neighbour.attach();
    assert!(neighbour.detached().description.unwrap().contains("is send-only"));
    proves("NET-101");
}
