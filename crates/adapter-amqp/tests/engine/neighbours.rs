//! Links between brokers: two engines, each behind adapters of its own, joined by pipes.

use crate::support::*;
use bytes::{Buf, Bytes, BytesMut};
use postroad_adapter_amqp::ProtocolAdapter;
use postroad_adapter_amqp::{Adapter, Dialled};
use postroad_amqp::{AcceptSasl, Config, Connection, Event, InitiateSasl, OpenReply, Output};
use postroad_amqp_codec::composite::encode_fields;
use postroad_amqp_codec::message::Message;
use postroad_amqp_codec::state::DeliveryState;
use postroad_amqp_codec::{Fields, Map, Symbol, Value};
use postroad_engine::admin::{DefinitionView, LinkView, Request, Response};
use postroad_engine::{Call, Command, ConnId, Effect};
use postroad_model::definition::{Backoff, Definition, Direction, LinkAuth, LinkSettings, Noun};
use postroad_model::id::BrokerId;
use postroad_model::refusal::Code;
use postroad_model::settings::{BrokerSettings, QueueSettings};
use postroad_model::transit::Hello;
use postroad_testkit::proves;

pub const A: usize = 0;
pub const B: usize = 1;

/// Two brokers, `A` and `B`, and the connections between them.
pub struct Pair {
    pub brokers: [World; 2],
    /// Who called over each connection, and what call it was.
    calls: Vec<(usize, Call)>,
    /// Bytes that one read brings at most.
    piece: usize,
}

impl Pair {
    pub fn new() -> Self {
        Self { brokers: [world_named("A"), world_named("B")], calls: Vec::new(), piece: usize::MAX }
    }

    /// The same with a link that A calls over, and the queue `PAY` at B.
    pub fn linked() -> Self {
        Self::new().link()
    }

    fn link(mut self) -> Self {
        let pair = &mut self;
        pair.brokers[B].queue("PAY", QueueSettings::default());
        pair.define(A, "B", LinkSettings::default());
        pair.run();
        self
    }

    pub fn define(&mut self, at: usize, name: &str, settings: LinkSettings) {
        let address = vec!["amqp://other".into()];
        let backoff = Backoff { first: 100, max: 100, ..settings.backoff.clone() };
        let definition = Definition::Link(Box::new(LinkSettings { address, backoff, ..settings }));
        self.brokers[at].ask(Request::PutDefinition { name: name.into(), definition }).unwrap();
    }

    /// Carries everything until nothing moves.
    fn run(&mut self) {
        for _ in 0..10_000 {
            let mut moved = self.brokers[A].round() | self.brokers[B].round();
            for at in [A, B] {
                for dial in std::mem::take(&mut self.brokers[at].dials) {
                    self.connect(at, dial);
                    moved = true;
                }
            }
            moved |= self.carry();
            if !moved {
                return;
            }
        }
        panic!("it never comes to rest");
    }

    /// Makes the connection that a broker wants, to the other one.
    pub fn connect(&mut self, at: usize, dial: Effect) {
        let Effect::Dial { call, settings, hello } = dial else { panic!("{dial:?}") };
        self.calls.push((at, call.clone()));
        let conn = ConnId(1_000 + self.brokers[A].wires.len() as u64);
        let login = settings.auth.as_ref().map_or_else(
            || InitiateSasl::Anonymous { trace: String::new() },
            |auth| InitiateSasl::Plain {
                authzid: String::new(),
                user: auth.user.clone(),
                password: "secret".into(),
            },
        );
        let dialled = Dialled { call, hello: *hello, settings, host: "other".into(), login };
        let [caller, called] =
            [at, 1 - at].map(|at| (self.brokers[at].config(), self.brokers[at].broker.now));
        let caller = Adapter::call(conn, caller.0, dialled, "other:5672".into(), caller.1);
        let called = Adapter::new(conn, called.0, "caller:4711".into(), called.1);
        for (at, adapter) in [(at, caller), (1 - at, called)] {
            let (input, output) = (BytesMut::new(), BytesMut::new());
            self.brokers[at].wires.push(Wire { adapter, input, output, cut: false, is_slow: false });
        }
    }

    /// Carries the bytes of all connections, and ends those that are over.
    fn carry(&mut self) -> bool {
        let (mut moved, piece) = (false, self.piece);
        for wire in 0..self.brokers[A].wires.len() {
            for (from, to) in [(A, B), (B, A)] {
                if self.brokers[from].wires[wire].cut {
                    continue;
                }
                let output = &mut self.brokers[from].wires[wire].output;
                let bytes = output.split_to(output.len().min(piece));
                moved |= !bytes.is_empty();
                self.brokers[to].wires[wire].input.extend_from_slice(&bytes);
            }
            let closed = |at: usize| {
                let wire = &self.brokers[at].wires[wire];
                !wire.cut && wire.adapter.is_closed() && wire.output.is_empty()
            };
            if closed(A) || closed(B) {
                self.cut(wire);
                moved = true;
            }
        }
        moved
    }

    /// The sockets of a connection are gone.
    pub fn cut(&mut self, number: usize) {
        for at in [A, B] {
            let mut commands = Vec::new();
            let wire = &mut self.brokers[at].wires[number];
            wire.cut = true;
            wire.input.clear();
            wire.output.clear();
            wire.adapter.lost(&mut commands);
            if let Some(reason) = wire.adapter.unanswered() {
                commands.push(Command::CallFailed { call: self.calls[number].1.clone(), reason });
            }
            commands.into_iter().for_each(|command| self.brokers[at].command(command));
        }
    }

    /// Cuts the newest connection without a word.
    fn cut_latest(&mut self) {
        self.cut(self.calls.len() - 1);
        self.run();
    }

    /// Lets time pass at both ends.
    pub fn wait(&mut self, ms: u64) {
        self.brokers.iter_mut().for_each(|broker| broker.wait(ms));
        self.run();
    }

    /// The links of a broker as it defines them.
    pub fn definitions(&mut self, at: usize) -> Vec<DefinitionView> {
        let request = Request::ListDefinitions { noun: Noun::Link, after: None, limit: 100 };
        let Ok(Response::Definitions { items }) = self.brokers[at].ask(request) else { panic!() };
        items
    }

    pub fn links(&mut self, at: usize) -> Vec<LinkView> {
        self.definitions(at).into_iter().map(|definition| *definition.link.unwrap()).collect()
    }

    /// The only link of a broker.
    #[track_caller]
    pub fn only_link(&mut self, at: usize) -> LinkView {
        let mut links = self.links(at);
        assert_eq!(links.len(), 1, "{links:?}");
        links.remove(0)
    }

    /// A client at a broker that sends to an address.
    fn sender(&mut self, at: usize, address: &str) -> (usize, postroad_amqp::LinkId) {
        let client = self.brokers[at].connect("sender");
        let link = self.brokers[at].attach(client, send_to(address));
        self.run();
        self.brokers[at].lines(client);
        (client, link)
    }

    /// Sends messages to an address at a broker; what the client is told of them.
    pub fn send(&mut self, at: usize, address: &str, messages: &[Message]) -> Vec<String> {
        let (client, link) = self.sender(at, address);
        for message in messages {
            self.brokers[at].send(client, link, message);
        }
        self.run();
        self.brokers[at].lines(client)
    }

    /// Takes everything from a queue.
    fn read(&mut self, at: usize, queue: &str) -> Vec<String> {
        let broker = &mut self.brokers[at];
        let client = broker.connect("reader");
        let link = broker.receiver(client, queue, 100_000);
        let lines = broker.lines(client);
        let texts: Vec<String> = lines
            .iter()
            .filter_map(|line| Some(line.split_once("r#")?.1.split_once(' ')?.1.into()))
            .collect();
        if !texts.is_empty() {
            broker.clients[client]
                .amqp
                .settle_incoming(link, 0, texts.len() as u64 - 1, Some(DeliveryState::Accepted), true)
                .unwrap();
        }
        broker.run();
        broker.cut(client);
        texts
    }
}

#[test]
fn a_message_for_a_queue_of_another_broker_is_read_there() {
    let mut pair = Pair::linked();
    let said = pair.send(A, "PAY@B", &[text("one"), text("two")]);
    assert_eq!(said, ["PAY@B#0 accepted", "PAY@B#1 accepted"]);
    assert_eq!(pair.read(B, "PAY"), ["one", "two"]);
    // What the neighbour has is gone here.
    let link = pair.only_link(A);
    assert_eq!((link.state.as_str(), link.reason.as_str()), ("running", ""));
    assert_eq!((link.flows[0].queue.as_str(), link.flows[0].waiting, link.flows[0].given), ("B", 0, 0));
    assert_eq!(link.neighbour.unwrap().name, "B");
    // The broker that was called has a link of its own, and sends over the same connection.
    assert_eq!((pair.definitions(B)[0].name.as_str(), pair.only_link(B).state.as_str()), ("A", "running"));
    pair.brokers[A].queue("BACK", QueueSettings::default());
    pair.send(B, "BACK@A", &[text("three")]);
    assert_eq!(pair.read(A, "BACK"), ["three"]);
    assert_eq!(pair.calls.len(), 1);
    proves("LNK-1");
}

#[test]
fn of_two_brokers_that_call_each_other_one_call_stays() {
    for first in [A, B] {
        let mut pair = Pair::new();
        let queue = QueueSettings::default;
        pair.brokers.iter_mut().for_each(|broker| broker.queue("IN", queue()));
        for at in [first, 1 - first] {
            let to = ["B", "A"][at];
            pair.define(at, to, LinkSettings { to: to.into(), ..LinkSettings::default() });
        }
        for _ in 0..20 {
            pair.wait(500);
        }
        let calls = pair.calls.len();
        assert!(calls <= 4, "they go on calling: {calls}");
        for _ in 0..20 {
            pair.wait(500);
        }
        assert_eq!(pair.calls.len(), calls, "they go on calling");
        for (at, to) in [(A, "B"), (B, "A")] {
            assert_eq!(
                (pair.definitions(at)[0].name.as_str(), pair.only_link(at).state.as_str()),
                (to, "running")
            );
            pair.send(at, &format!("IN@{to}"), &[text(to)]);
        }
        assert_eq!((pair.read(A, "IN"), pair.read(B, "IN")), (vec!["A".to_owned()], vec!["B".to_owned()]));
    }
    proves("LNK-17");
}

#[test]
fn messages_wait_for_the_link_and_cross_once_whenever_it_is_cut() {
    let mut pair = Pair::linked();
    let (client, link) = pair.sender(A, "PAY@B");
    for number in 0..200_u64 {
        pair.brokers[A].send(client, link, &text(&number.to_string()));
        // Some bytes of what is under way have passed, in either direction.
        for _ in 0..number % 7 {
            pair.piece = usize::try_from(number % 90).unwrap() + 1;
            pair.brokers[A].round();
            pair.brokers[B].round();
            pair.carry();
        }
        if number % 20 == 19 {
            pair.cut_latest();
            pair.wait(200);
        }
    }
    pair.piece = usize::MAX;
    pair.run();
    assert!(pair.calls.len() > 5);
    let expected: Vec<String> = (0..200).map(|number| number.to_string()).collect();
    assert_eq!(pair.read(B, "PAY"), expected);
}

#[test]
fn a_large_message_crosses_in_pieces_and_one_that_is_too_large_is_a_dead_letter_at_its_sender() {
    let mut pair = Pair::new();
    let settings =
        BrokerSettings { name: "B".into(), max_message_size: 3_100_000, ..BrokerSettings::default() };
    pair.brokers[B].broker.engine.configure(settings);
    let mut pair = pair.link();
    pair.piece = 10_007;
    let sized = |len: usize| text(&"x".repeat(len));
    pair.send(A, "PAY@B", &[sized(3_000_000), sized(4_000_000), text("small")]);
    assert_eq!(pair.read(B, "PAY"), ["3000000 bytes", "small"]);
    assert_eq!(pair.read(A, "DLQ"), ["4000000 bytes"]);
    let flow = &pair.only_link(A).flows[0];
    assert_eq!((flow.waiting, flow.given), (0, 0));
    proves("LNK-19");
}

#[test]
fn control_messages_come_in_their_order_whatever_their_size() {
    let mut pair = Pair::linked();
    // Words of a kind that the engines do not know, and pass over.
    let words = |filling: &[u8]| {
        let mut bytes = Vec::new();
        encode_fields(99, &mut bytes, |fields| fields.put(&Bytes::copy_from_slice(filling)));
        Bytes::from(bytes)
    };
    let large = [0, 1, 255, 256, 70_000, 1_000_000].map(|len| words(&vec![b'x'; len]));
    let small = (0..3_000_u32).map(|number| words(&number.to_be_bytes()));
    let said: Vec<Bytes> = large.into_iter().chain(small).collect();
    for (from, to) in [(A, B), (B, A)] {
        let mut commands = Vec::new();
        let wire = &mut pair.brokers[from].wires[0];
        for words in said.clone() {
            wire.adapter.effect(Effect::SendControl { conn: ConnId(1_000), words }, &mut commands);
        }
        assert!(commands.is_empty());
        pair.run();
        pair.brokers[to].heard.retain(|words| words.starts_with(&[0x00, 0x53, 99]));
        assert!(pair.brokers[to].heard == said);
    }
}

#[test]
fn a_neighbour_that_is_silent_is_given_up_and_one_that_beats_is_not() {
    let mut pair = Pair::linked();
    for _ in 0..50 {
        pair.wait(700);
    }
    assert_eq!((pair.calls.len(), pair.only_link(B).state.as_str()), (1, "running"));
    // The line is dead, and neither socket says so.
    pair.brokers.iter_mut().for_each(|broker| broker.wait(3_000));
    for at in [A, B] {
        let link = pair.only_link(at);
        assert_eq!(link.reason, "no heartbeat from the peer for 3000 ms");
    }
    proves("LNK-14");
}

#[test]
fn an_operator_stops_changes_and_deletes_a_link() {
    let mut pair = Pair::linked();
    pair.define(A, "B", LinkSettings { enabled: false, ..LinkSettings::default() });
    pair.run();
    assert_eq!((pair.only_link(A).state.as_str(), pair.only_link(B).state.as_str()), ("stopped", "waiting"));
    let said = "the peer closed the connection: link 'B': stopped by an operator";
    assert_eq!(pair.only_link(B).reason, said);
    pair.send(A, "PAY@B", &[text("waits")]);
    assert_eq!(pair.only_link(A).flows[0].waiting, 1);
    pair.define(A, "B", LinkSettings::default());
    pair.run();
    assert_eq!((pair.calls.len(), pair.read(B, "PAY")), (2, vec!["waits".to_owned()]));
    // Settings hold from the next call on, which is made at once.
    pair.define(A, "B", LinkSettings { cost: 7, ..LinkSettings::default() });
    pair.run();
    assert_eq!((pair.calls.len(), pair.only_link(A).state.as_str()), (3, "running"));
    let request = Request::DeleteDefinition { noun: Noun::Link, name: "B".into() };
    pair.brokers[A].ask(request.clone()).unwrap();
    pair.run();
    assert_eq!((pair.links(A).len(), pair.only_link(B).state.as_str()), (0, "waiting"));
    assert_eq!(pair.brokers[A].ask(request).unwrap_err().code, Code::LinkNotFound);
}

#[test]
fn only_some_users_may_connect_as_a_broker() {
    let mut pair = Pair::new();
    pair.brokers[B].configure(|config| {
        config.sasl = AcceptSasl { anonymous: false, plain: true, skip: false };
        config.anyone_may_link = false;
    });
    let mut pair = pair.link();
    let reason = |pair: &mut Pair| pair.only_link(A).reason;
    assert_eq!(reason(&mut pair), "the peer requires a user name and password: set 'auth' on the link");
    let login = |user: &str| {
        let auth = LinkAuth { user: user.into(), password_env: Some("X".into()), ..LinkAuth::default() };
        LinkSettings { auth: Some(auth), ..LinkSettings::default() }
    };
    pair.define(A, "B", login("clerk"));
    pair.run();
    assert_eq!(
        reason(&mut pair),
        "the peer closed the connection: user 'clerk' may not connect as a broker: set 'link = true' for that user"
    );
    assert!(pair.links(B).is_empty());
    pair.define(A, "B", login("bridge"));
    pair.run();
    assert_eq!((pair.only_link(A).state.as_str(), pair.only_link(B).state.as_str()), ("running", "running"));
}

#[test]
fn a_link_that_has_used_up_its_attempts_is_stopped_until_its_settings_change() {
    let mut pair = Pair::new();
    pair.brokers[B].configure(|config| config.sasl.anonymous = false);
    let backoff = Backoff { max_attempts: 3, ..Backoff::default() };
    pair.define(A, "B", LinkSettings { backoff, ..LinkSettings::default() });
    for _ in 0..20 {
        pair.wait(200);
    }
    assert_eq!((pair.calls.len(), pair.only_link(A).state.as_str()), (3, "stopped"));
    pair.define(A, "B", LinkSettings::default());
    pair.run();
    assert_eq!((pair.calls.len(), pair.only_link(A).state.as_str()), (4, "retrying"));
    proves("NET-110");
}

/// What becomes of a call that something else than a Postroad broker answers.
fn answered_by(reply: OpenReply, name: &str) -> String {
    let hello = Hello {
        name: "A".into(),
        id: BrokerId([1; 16]),
        incarnation: 1,
        link: "B".into(),
        direction: Direction::Both,
        time: 0,
        role: postroad_model::transit::LinkRole::Router,
        generation: postroad_model::transit::Generation::default(),
        peer_generation: None,
        line: None,
    };
    let dialled = Dialled {
        call: Call { link: "B".into(), number: 1 },
        hello,
        settings: std::sync::Arc::default(),
        host: "other".into(),
        login: InitiateSasl::Anonymous { trace: String::new() },
    };
    let mut caller = Adapter::call(ConnId(1), world().config(), dialled, "other:5672".into(), 0);
    let sasl = AcceptSasl { anonymous: true, plain: false, skip: true };
    let mut other = Connection::accept(Config { container_id: name.into(), ..Config::default() }, sasl, 0);
    let (mut commands, mut reply) = (Vec::new(), Some(reply));
    let (mut to_other, mut to_caller) = (BytesMut::new(), BytesMut::new());
    for _ in 0..10 {
        let mut output = Output::new();
        caller.output(&mut output, &mut commands);
        to_other.extend_from_slice(&output.copy_to_bytes(output.remaining()));
        other.handle_input(0, &mut to_other);
        while let Some(event) = other.poll_event() {
            match event {
                Event::SaslAnonymous { .. } => {
                    other.sasl_outcome(postroad_amqp_codec::sasl::SaslCode::Ok).unwrap();
                }
                Event::RemoteOpen(_) => other.open(reply.take().unwrap()).unwrap(),
                _ => {}
            }
        }
        other.poll_output(&mut output);
        to_caller.extend_from_slice(&output.copy_to_bytes(output.remaining()));
        caller.input(0, &mut to_caller, &mut commands);
    }
    assert!(caller.is_closed() && commands.is_empty(), "{commands:?}");
    caller.lost(&mut commands);
    assert!(commands.is_empty(), "the engine has never heard of it: {commands:?}");
    caller.unanswered().unwrap()
}

#[test]
fn another_amqp_broker_and_another_version_are_reported_clearly() {
    let mut properties = Fields::new();
    properties.insert("product", "apache-activemq-artemis");
    let artemis = OpenReply { properties: properties.clone(), ..OpenReply::default() };
    assert_eq!(
        answered_by(artemis, "amq"),
        "'amq' (apache-activemq-artemis) supports AMQP but does not offer links: only Postroad brokers can be linked. \
         Check the address, or upgrade that broker"
    );
    for key in ["lowest-version", "highest-version"] {
        properties.insert(key, 9_u32);
    }
    let offered_capabilities = vec![Symbol::from_static("postroad-link")];
    let newer = OpenReply { properties, offered_capabilities, ..OpenReply::default() };
    assert_eq!(
        answered_by(newer, "new"),
        "broker 'new' requires link protocol version 9, but this broker supports 3: upgrade this broker"
    );
}

#[test]
fn what_brokers_add_for_each_other_means_nothing_from_a_client() {
    let mut pair = Pair::linked();
    let mut carried = Map::new();
    let list = Value::List(vec![Value::Null, Value::Ubyte(3)]);
    carried.insert(Symbol::from_static("x-opt-postroad"), Value::described(1_u64, list));
    let forged = Message { delivery_annotations: Some(carried), ..text("forged") };
    assert_eq!(pair.send(A, "orders", &[forged]), ["orders#0 accepted"]);
    assert_eq!(pair.read(A, "orders"), ["forged"]);
}

#[test]
fn damaged_bytes_end_the_connection_and_nothing_else() {
    let mut ended = 0;
    for seed in 0..200_usize {
        let mut pair = Pair::linked();
        let witness = pair.brokers[B].connect("witness");
        let queue = pair.brokers[B].sender(witness, "orders");
        let (client, link) = pair.sender(A, "PAY@B");
        for number in 0..5_u8 {
            pair.brokers[A].send(client, link, &text(&number.to_string()));
        }
        // One byte of what is on the way is another one.
        for at in [A, B] {
            let output = &mut pair.brokers[at].wires[0].output;
            if let Some(place) = (seed * 13).checked_rem(output.len()) {
                output[place] ^= 1 << (seed % 8);
            }
        }
        pair.run();
        ended += usize::from(pair.brokers[A].wires[0].cut);
        pair.wait(200);
        assert_eq!(
            (pair.only_link(A).state.as_str(), pair.only_link(B).state.as_str()),
            ("running", "running"),
            "{seed}"
        );
        pair.brokers[B].send(witness, queue, &text("undisturbed"));
        pair.brokers[B].expect(witness, &["orders#0 accepted"]);
    }
    assert!((20..200).contains(&ended), "{ended} connections ended");
}

/// Bytes that cross a slow link while a small message waits, after these messages were sent to other queues.
fn bytes_ahead(backlogs: &[(&str, usize, usize)]) -> usize {
    let mut pair = Pair::linked();
    let mut reader = 0;
    let mut senders = Vec::new();
    for queue in backlogs.iter().map(|(queue, ..)| *queue).chain(["urgent"]) {
        pair.brokers.iter_mut().for_each(|broker| broker.queue(queue, QueueSettings::default()));
        reader = pair.brokers[B].connect(queue);
        pair.brokers[B].receiver(reader, queue, 10_000);
        senders.push(pair.sender(A, queue));
    }
    pair.wait(1_000);
    pair.brokers[B].lines(reader);
    pair.piece = 32 << 10;
    pair.brokers[A].wires[0].is_slow = true;
    for (&(_, count, size), &(client, link)) in backlogs.iter().zip(&senders) {
        let message = text(&"x".repeat(size));
        for _ in 0..count {
            pair.brokers[A].send(client, link, &message);
        }
    }
    let (client, link) = senders[backlogs.len()];
    pair.brokers[A].send(client, link, &text("small"));
    let mut crossed = 0;
    while pair.brokers[B].lines(reader).is_empty() {
        crossed += pair.brokers[A].wires[0].output.len().min(pair.piece);
        assert!(pair.carry(), "the small message never comes");
        // The line carries 20 Mbit/s.
        pair.brokers.iter_mut().for_each(|broker| broker.wait(13));
    }
    pair.piece = usize::MAX;
    pair.run();
    for (number, &(_, count, _)) in backlogs.iter().enumerate() {
        let lines = pair.brokers[B].lines(number);
        assert_eq!(lines.iter().filter(|line| line.contains("r#")).count(), count, "the others come too");
    }
    crossed
}

#[test]
fn a_small_message_waits_for_a_mebibyte_of_other_queues_at_most() {
    for size in [3 << 20, 30 << 20] {
        let one_large = bytes_ahead(&[("files", 1, size)]);
        let two_large = bytes_ahead(&[("files", 1, size / 2), ("films", 1, size / 2)]);
        let many = bytes_ahead(&[("files", size / (64 << 10), 64 << 10)]);
        assert!(one_large.max(two_large) <= 1 << 20, "of {size} bytes: {one_large} and {two_large}");
        // The message that reaches the limit is sent whole, and the last read brings more than was waited for.
        assert!(many <= (1 << 20) + (128 << 10), "of {size} bytes in many messages: {many}");
    }
}
