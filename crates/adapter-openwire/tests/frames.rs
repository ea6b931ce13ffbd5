//! The adapter with a real engine, whose disk answers when a test says so.

#![cfg(test)]

use bytes::{Bytes, BytesMut};
use postroad_adapter_fixture::Broker;
use postroad_adapter_openwire::{Adapter, AdapterConfig, ProtocolAdapter};
use postroad_engine::{Command, ConnId, Now};
use postroad_model::settings::BrokerSettings;
use postroad_openwire::*;
use postroad_wire::Budget;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::collections::BTreeSet;
use std::sync::Arc;

const NOW: Now = Now { wall: 1_000, mono: 1_000 };
const MAX_MESSAGE: usize = 1 << 16;
const ASKS: Head = Head { id: 1, response_required: true };

/// A broker with one client at a time.
struct World {
    broker: Broker,
    adapter: Adapter,
    conn: u64,
    /// The messages that the present connection was sent.
    delivered: Vec<Message>,
}

fn adapter(conn: u64) -> Adapter {
    let config = AdapterConfig {
        broker: "A".into(),
        dead_letter_queue: "DLQ".into(),
        shares_dead_letters: false,
        serves_tools: false,
        anonymous: true,
        open_timeout_ms: Some(10_000),
        max_message: MAX_MESSAGE,
        unfinished: Budget::new(4 << 20),
    };
    Adapter::new(ConnId(conn), Arc::new(config), "test".into(), NOW.mono)
}

fn written(frames: &[Structure]) -> BytesMut {
    let mut out = Frames::default();
    frames.iter().for_each(|frame| _ = out.push(frame));
    out.take().flatten().collect()
}

fn format(version: i32) -> Structure {
    let options = Some(encode_map(&[("MaxInactivityDuration".into(), Primitive::Long(3_000))]));
    WireFormatInfo { magic: MAGIC, version, options }.into()
}

fn connection() -> ConnectionId {
    ConnectionId { value: Some("c".into()) }
}

fn login() -> Structure {
    ConnectionInfo { head: ASKS, connection: Some(connection()), fault_tolerant: true, ..Default::default() }
        .into()
}

fn queue(name: &str) -> Option<Destination> {
    Some(Destination { name: name.into(), ..Destination::default() })
}

fn txn(value: Option<i64>) -> Option<Structure> {
    value.map(|value| LocalTransactionId { value, connection: None }.into())
}

fn order(operation: u8, value: i64) -> Structure {
    TransactionInfo { head: ASKS, transaction: txn(Some(value)), operation, connection: None }.into()
}

fn message(to: &str, sequence: i64) -> Message {
    let producer = Some(ProducerId { connection: Some("c".into()), value: 1, session: 1 });
    let id = Some(MessageId { producer: producer.clone(), sequence, ..MessageId::default() });
    Message { head: ASKS, producer, id, destination: queue(to), persistent: true, ..Message::default() }
}

fn send(message: Message) -> Structure {
    Structure::Message(MessageKind::Object, Box::new(message))
}

fn consumer_id(value: i64) -> ConsumerId {
    ConsumerId { connection: Some("c".into()), session: 1, value }
}

fn consumer(value: i64, from: &str, prefetch: i32) -> ConsumerInfo {
    ConsumerInfo {
        head: ASKS,
        consumer: Some(consumer_id(value)),
        destination: queue(from),
        prefetch,
        ..Default::default()
    }
}

fn ack(consumer: i64, kind: u8, id: Option<MessageId>) -> MessageAck {
    MessageAck {
        head: ASKS,
        consumer: Some(consumer_id(consumer)),
        kind,
        last: id,
        count: 1,
        ..Default::default()
    }
}

fn remove(object: impl Into<Structure>) -> Structure {
    RemoveInfo { head: ASKS, object: Some(object.into()), last_delivered: -1 }.into()
}

impl World {
    fn new() -> Self {
        Self::with(BrokerSettings::default())
    }

    fn with(settings: BrokerSettings) -> Self {
        let broker = Broker::new(BrokerSettings { auto_create_queues: vec![">".into()], ..settings });
        let mut world = Self { broker, adapter: adapter(0), conn: 0, delivered: Vec::new() };
        world.reconnect();
        world
    }

    /// The broker does not notice that the last connection is lost.
    fn replace(&mut self) {
        self.conn += 1;
        (self.adapter, self.broker.syncs, self.delivered) = (adapter(self.conn), true, Vec::new());
    }

    fn reconnect(&mut self) {
        self.replace();
        assert_eq!(
            self.say(&[format(12), login()]),
            ["WireFormatInfo", "BrokerInfo", "BrokerInfo", "Response"]
        );
    }

    fn say(&mut self, frames: &[Structure]) -> Vec<String> {
        self.say_bytes(written(frames))
    }

    /// Sends bytes in one write. The answers, each as its name, or as the text of its error.
    fn say_bytes(&mut self, mut input: BytesMut) -> Vec<String> {
        let mut answers = self.broker.exchange(&mut self.adapter, &mut input);
        let shown = |frame: Structure| match frame {
            Structure::ExceptionResponse(refusal) => refusal.error.unwrap().message.unwrap(),
            Structure::ConnectionError(refusal) => {
                format!("unasked: {}", refusal.error.unwrap().message.unwrap())
            }
            Structure::MessageDispatch(dispatch) => match dispatch.message {
                Some(Structure::Message(_, message)) => {
                    self.delivered.push(*message);
                    "message".to_owned()
                }
                _ => "none".to_owned(),
            },
            other => other.name().to_owned(),
        };
        std::iter::from_fn(|| decode(&mut answers, usize::MAX).unwrap()).map(shown).collect()
    }

    /// The numbers of the messages in a queue, as a browser on a new connection sees them.
    fn contents(&mut self, name: &str) -> Vec<i64> {
        self.reconnect();
        let answers = self.say(&[ConsumerInfo { browser: true, ..consumer(99, name, 10_000) }.into()]);
        assert_eq!(answers.last().unwrap(), "none");
        self.delivered.drain(..).map(|message| message.id.unwrap().sequence).collect()
    }
}

#[test]
fn the_responses_to_sends_commits_acknowledgements_and_a_close_wait_for_the_disk() {
    let unanswered = Message { head: Head::default(), ..message("q", 2) };
    for case in 0..6 {
        let mut world = World::new();
        world.say(&[send(message("q", 0)), send(message("r", 1)), consumer(1, "r", 1).into()]);
        world.say(&[order(TransactionInfo::BEGIN, 1)]);
        let ack = ack(1, MessageAck::STANDARD, world.delivered[0].id.clone());
        let enlisted = MessageAck { head: Head::default(), transaction: txn(Some(1)), ..ack.clone() };
        let frames = match case {
            0 => vec![send(message("q", 2))],
            1 => vec![send(message("q,r", 2))],
            2 => vec![ack.into()],
            3 => vec![
                send(Message { transaction: txn(Some(1)), ..unanswered.clone() }),
                order(TransactionInfo::COMMIT, 1),
            ],
            4 => vec![enlisted.into(), order(TransactionInfo::COMMIT, 1)],
            _ => vec![send(unanswered.clone()), remove(connection())],
        };
        world.broker.syncs = false;
        assert!(world.say(&frames).is_empty(), "{case}");
        world.broker.syncs = true;
        assert_eq!(world.say(&[]), ["Response"], "{case}");
    }
}

#[test]
fn a_send_that_comes_again_is_stored_once_unless_it_was_refused() {
    let mut world = World::new();
    world.say(&[send(message("q", 1)), send(message("q,r", 2))]);
    world.reconnect();
    assert_eq!(world.say(&[send(message("q", 1)), send(message("q,r", 2))]), ["Response"; 2]);
    world.broker.syncs = false;
    assert!(
        world.say(&[send(message("q", 3)), send(message("q", 3))]).is_empty(),
        "the first is not on disk"
    );
    world.broker.syncs = true;
    assert_eq!(world.say(&[]), ["Response"; 2]);
    assert_eq!(world.contents("r"), [2]);
    world.broker.engine.set_disk_full(true);
    assert!(world.say(&[send(message("q", 4))])[0].starts_with("DISK_FULL"));
    world.broker.engine.set_disk_full(false);
    world.say(&[send(message("q", 5)), send(message("q", 4)), send(message("q", 5))]);
    assert_eq!(world.contents("q"), [1, 2, 3, 5, 4]);
}

#[test]
fn bad_input_ends_the_connection_with_its_reason_and_loses_nothing() {
    let compressed = |content: Vec<u8>| {
        let content = Some(Bytes::from(content).into());
        written(&[send(Message { compressed: true, content, ..message("q", 2) })])
    };
    let deep = (0..MAX_DEPTH).fold(connection().into(), |inner: Structure, _| remove(inner));
    let nested = (0..MAX_DEPTH).fold(Primitive::Null, |inner, _| Primitive::List(vec![inner]));
    let properties = Some(encode_map(&[("deep".into(), nested)]));
    let nothing = Some(MessageId { broker_sequence: 77, ..MessageId::default() });
    for (bytes, reason) in [
        (BytesMut::from(&[0, 0, 0, 3, 23, 0, 0][..]), "is truncated"),
        (BytesMut::from(&[0x7f, 0, 0, 0, 10][..]), "exceeds the limit"),
        (BytesMut::from(&[0, 0, 0, 1, 99][..]), "the type 99 is unknown"),
        (written(&[deep]), "nested more than"),
        (written(&[send(Message { properties, ..message("q", 2) })]), "nested more than"),
        (compressed(vec![1, 2, 3]), "is corrupt"),
        (written(&[ack(1, MessageAck::STANDARD, nothing.clone()).into()]), "never delivered"),
        (written(&[ack(1, 9, nothing).into()]), "not a valid acknowledgement"),
        (written(&[ProducerAck::default().into()]), "not a valid command"),
        (written(&[BrokerInfo::default().into()]), "network connector"),
    ] {
        let mut world = World::new();
        world.say(&[send(message("q", 1)), consumer(1, "q", 1).into()]);
        let answers = world.say_bytes(bytes);
        assert!(answers.len() == 1 && answers[0].contains(reason), "{reason}: {answers:?}");
        assert!(world.adapter.is_closed());
        assert_eq!(world.contents("q"), [1]);
    }
    for (frames, reason) in [
        (vec![format(8), KeepAliveInfo::default().into(), login()], "speaks OpenWire 8"),
        (vec![format(9), BrokerInfo::default().into()], "but links require 10"),
        (vec![login()], "the first frame"),
        (vec![format(12), send(message("q", 1))], "before authentication"),
    ] {
        let mut world = World::new();
        world.replace();
        assert!(world.say(&frames).last().unwrap().contains(reason) && world.adapter.is_closed(), "{reason}");
    }
    postroad_testkit::proves("OW-12");
}

#[test]
fn an_oversized_message_is_refused_and_the_connection_goes_on() {
    let large = vec![0; 4 * MAX_MESSAGE];
    let deflated = miniz_oxide::deflate::compress_to_vec_zlib(&large, 6);
    for (content, compressed) in [(large, false), (deflated, true)] {
        let content = Some(Bytes::from(content).into());
        let oversized = send(Message { compressed, content, ..message("q", 2) });
        let mut world = World::new();
        let answers = world.say(&[send(message("q", 1)), oversized, send(message("q", 3))]);
        assert_eq!(answers.iter().filter(|it| it.contains("MSG_TOO_BIG")).count(), 1, "{answers:?}");
        assert!(!world.adapter.is_closed());
        assert_eq!(world.contents("q"), [1, 3]);
    }
}

#[test]
fn a_range_with_more_messages_than_the_program_had_finishes_none() {
    let mut world = World::new();
    world.say(&[
        send(message("q", 1)),
        send(message("q", 2)),
        send(message("q", 3)),
        consumer(1, "q", 5).into(),
    ]);
    let [first, last] = [0, 2].map(|at| world.delivered[at].id.clone());
    let answers = world.say(&[MessageAck { first, count: 2, ..ack(1, MessageAck::STANDARD, last) }.into()]);
    assert!(answers[0].contains("a range of 3"), "{answers:?}");
    assert_eq!(world.contents("q"), [1, 2, 3]);
}

#[test]
fn a_range_from_before_a_failover_finishes_no_message_that_it_does_not_name() {
    let mut world = World::new();
    world.say(&(1..=3).map(|sequence| send(message("q", sequence))).collect::<Vec<_>>());
    world.replace();
    let again = ConnectionInfo {
        head: ASKS,
        connection: Some(connection()),
        failover_reconnect: true,
        ..Default::default()
    };
    world.say(&[format(12), again.into(), consumer(1, "q", 5).into()]);
    let (first, last) = (message("q", 77).id, world.delivered[2].id.clone());
    world.say(&[MessageAck { first, count: 3, ..ack(1, MessageAck::STANDARD, last) }.into()]);
    assert_eq!(world.contents("q"), [1, 2]);
}

fn xid() -> Option<Structure> {
    Some(XaTransactionId { format: 1, global: Some("g".into()), branch: None }.into())
}

/// An order about the one XA transaction, as the command of this number.
fn xa(operation: u8, id: i32) -> Structure {
    TransactionInfo { head: Head { id, ..ASKS }, transaction: xid(), operation, connection: None }.into()
}

#[test]
fn an_xa_transaction_that_a_failover_repeats_is_committed_once_and_a_new_one_may_have_its_id() {
    let branch = |sequence, prepare| {
        let work = send(Message { head: Head::default(), transaction: xid(), ..message("q", sequence) });
        [
            xa(TransactionInfo::BEGIN, 1),
            work,
            xa(TransactionInfo::END, 2),
            xa(TransactionInfo::PREPARE, prepare),
        ]
    };
    let (mut world, commit) = (World::new(), [xa(TransactionInfo::COMMIT_PREPARED, 4)]);
    world.broker.syncs = false;
    assert!(!world.say(&branch(1, 3)).contains(&"IntegerResponse".to_owned()), "the vote waits for the disk");
    for (sequence, prepare, commits) in [(1, 3, false), (1, 3, true), (1, 3, true), (2, 9, true)] {
        world.reconnect();
        assert_eq!(world.say(&branch(sequence, prepare)), ["Response", "Response", "IntegerResponse"]);
        assert!(!commits || world.say(&commit) == ["Response"]);
    }
    assert_eq!(world.contents("q"), [1, 2]);
}

impl World {
    /// A new connection of a client that says that it has reconnected by itself.
    fn fail_over(&mut self) {
        self.replace();
        let again = ConnectionInfo {
            head: ASKS,
            connection: Some(connection()),
            fault_tolerant: true,
            failover_reconnect: true,
            ..Default::default()
        };
        self.say(&[format(12), again.into()]);
    }
}

#[test]
fn a_resent_xa_branch_that_may_have_lost_an_acknowledgement_is_rolled_back() {
    for (has_consumer, end, is_prepared) in [(true, 13, false), (true, 12, true), (false, 13, true)] {
        let mut world = World::new();
        world.fail_over();
        if has_consumer {
            world.say(&[consumer(1, "in", 1).into()]);
        }
        let head = Head { id: 11, response_required: false };
        let work = send(Message { head, transaction: xid(), ..message("q", 1) });
        world.say(&[xa(TransactionInfo::BEGIN, 10), work, xa(TransactionInfo::END, end)]);
        let vote = world.say(&[xa(TransactionInfo::PREPARE, 14)]);
        assert_eq!(vote == ["IntegerResponse"], is_prepared, "{vote:?}");
        world.say(&[xa(TransactionInfo::COMMIT_PREPARED, 15)]);
        assert_eq!(world.contents("q").len(), usize::from(is_prepared));
    }
    postroad_testkit::proves("OW-15");
}

#[test]
fn resent_xa_history_gives_way_to_new_transactions() {
    let mut world = World::new();
    world.fail_over();
    let order = |branch: i64, operation| {
        let id = XaTransactionId { format: 1, global: Some(branch.to_string().into()), branch: None };
        Structure::from(TransactionInfo {
            head: ASKS,
            transaction: Some(id.into()),
            operation,
            connection: None,
        })
    };
    for branch in 0..1_002 {
        let answers =
            world.say(&[order(branch, TransactionInfo::BEGIN), order(branch, TransactionInfo::END)]);
        assert_eq!(answers, ["Response"; 2], "{branch}");
    }
    assert_ne!(world.say(&[order(1, TransactionInfo::PREPARE)]), ["IntegerResponse"], "it was rolled back");
    for branch in [2, 1_001] {
        assert_eq!(world.say(&[order(branch, TransactionInfo::PREPARE)]), ["IntegerResponse"]);
    }
}

#[test]
fn only_an_identical_connection_request_may_be_repeated() {
    let mut world = World::new();
    assert_eq!(world.say(&[login()]), ["Response"]);
    assert!(!world.adapter.is_closed());
    let client_id = Some("other".into());
    world.say(&[ConnectionInfo {
        head: ASKS,
        connection: Some(connection()),
        client_id,
        ..Default::default()
    }
    .into()]);
    assert!(world.adapter.is_closed());
    postroad_testkit::proves("OW-10");
}

fn temporary(name: &str) -> Option<Destination> {
    Some(Destination { name: name.into(), is_temporary: true, is_topic: false })
}

fn change_temporary(name: &str, is_removed: bool) -> Structure {
    DestinationInfo { head: ASKS, destination: temporary(name), is_removed, ..Default::default() }.into()
}

impl World {
    /// Another member leads, and a new client connects to it.
    fn change_leader(&mut self) {
        self.broker.work();
        self.broker.take_over();
        self.reconnect();
    }

    /// Whether a reply to a temporary queue is accepted.
    fn replies(&mut self, name: &str, sequence: i64) -> bool {
        let answers = self.say(&[send(Message { destination: temporary(name), ..message("", sequence) })]);
        assert!(
            answers[0].starts_with("TEMP_GONE") || answers.contains(&"Response".to_owned()),
            "{answers:?}"
        );
        !answers[0].starts_with("TEMP_GONE")
    }

    /// The number of replies that a client finds when it restores its temporary queue.
    fn restore(&mut self, name: &str) -> usize {
        self.fail_over();
        let reader = ConsumerInfo { destination: temporary(name), ..consumer(1, "", 5) };
        self.say(&[change_temporary(name, false), reader.into()]);
        self.delivered.len()
    }
}

#[test]
fn replies_wait_for_a_requester_after_a_failover_and_a_drain() {
    let mut world = World::new();
    world.change_leader();
    world.say(&["c:1", "c:late", "c:deleted"].map(|name| change_temporary(name, false)));
    world.say(&[change_temporary("c:deleted", true)]);
    world.change_leader();
    world.change_leader();
    assert!(world.replies("c:1", 1) && world.replies("c:late", 2));
    assert!(!world.replies("c:deleted", 3) && !world.replies("c:never", 4));
    assert_eq!(world.restore("c:1"), 1);

    world.broker.engine.close_drained(ConnId(world.conn));
    world.reconnect();
    assert!(world.replies("c:1", 5));
    assert_eq!(world.restore("c:1"), 2);

    world.broker.now += 60_000;
    world.broker.work();
    assert!(!world.replies("c:late", 6) && world.replies("c:1", 7));
    world.change_leader();
    assert!(!world.replies("c:late", 8) && world.replies("c:1", 9));

    world.broker.restart();
    world.reconnect();
    assert!(!world.replies("c:1", 10), "a single broker awaits nobody");
    postroad_testkit::proves("OW-9");
}

#[test]
fn a_handover_carries_the_replies_that_wait() {
    let mut world = World::new();
    world.change_leader();
    world.say(&["c:1", "c:late"].map(|name| change_temporary(name, false)));
    world.change_leader();
    for sequence in [1, 2] {
        assert!(world.replies("c:1", sequence) && world.replies("c:late", 10 + sequence));
        world.broker.engine.carry_backlog();
        assert_eq!(world.broker.engine.unreplicated(), 0);
        world.change_leader();
    }
    assert_eq!(world.restore("c:1"), 2);
    world.say(&[ack(1, MessageAck::STANDARD, world.delivered[0].id.clone()).into()]);
    world.change_leader();
    assert_eq!(world.restore("c:1"), 1);

    world.broker.now += 60_000;
    world.broker.work();
    world.change_leader();
    assert!(!world.replies("c:late", 20) && world.replies("c:1", 21));
    world.broker.restart();
    world.reconnect();
    assert!(!world.replies("c:1", 22), "a single broker deletes the queue");
    postroad_testkit::proves("MEM-24");
}

#[test]
fn a_drain_waits_for_the_last_reply_that_it_has_delivered() {
    let mut world = World::new();
    world.change_leader();
    world.restore("c:1");
    let conn = ConnId(world.conn);
    world.broker.engine.pause_deliveries(conn);
    assert!(world.replies("c:1", 1));
    assert_eq!(world.broker.engine.pause_replies(conn), 1);
    assert!(world.replies("c:1", 2));
    assert_eq!(world.delivered.len(), 1);
    world.say(&[ack(1, MessageAck::STANDARD, world.delivered[0].id.clone()).into()]);
    assert_eq!(world.broker.engine.pause_replies(conn), 0);
}

#[test]
fn a_drained_connection_gets_no_delivery_that_it_could_not_acknowledge() {
    for has_logged_in in [true, false] {
        let mut world = World::new();
        world.say(&[send(message("q", 1))]);
        world.replace();
        let mut frames = vec![format(12), login(), consumer(1, "q", 5).into()];
        if has_logged_in {
            world.say(&frames.drain(..2).collect::<Vec<_>>());
        }
        world.broker.engine.close_drained(ConnId(world.conn));
        assert_eq!(world.say(&frames).last().unwrap(), "Response");
        assert_eq!(world.delivered.len(), 0);
    }
}

#[test]
fn an_xa_transaction_with_a_refused_send_is_not_prepared() {
    let mut world = World::new();
    let work = |to| send(Message { head: Head::default(), transaction: xid(), ..message(to, 1) });
    world.say(&[xa(TransactionInfo::BEGIN, 1), work("q"), work("q.*"), xa(TransactionInfo::END, 2)]);
    assert!(world.say(&[xa(TransactionInfo::PREPARE, 3)])[0].ends_with("xaErrorCode:100"));
    assert!(world.say(&[xa(TransactionInfo::COMMIT, 4)])[0].ends_with("xaErrorCode:-4"));
    assert!(world.contents("q").is_empty());
}

#[test]
fn acknowledgements_are_read_behind_sessions_that_wait_for_credit() {
    let mut world = World::new();
    world.say(&[send(message("r", 1)), consumer(1, "r", 1).into()]);
    let ack = ack(1, MessageAck::STANDARD, world.delivered[0].id.clone());
    let large = |session| {
        let producer = Some(ProducerId { connection: Some("c".into()), value: 1, session });
        let content = Some(Bytes::from(vec![0; MAX_MESSAGE / 2]).into());
        send(Message { producer, content, ..message("q", session) })
    };
    // No engine answers, so the credit runs out.
    let mut commands = Vec::new();
    let small = (2..2_200).map(|sequence| send(message("q", sequence)));
    let frames: Vec<_> = small.chain((2..200).map(large)).chain([ack.into()]).collect();
    frames.into_iter().for_each(|frame| world.adapter.input(NOW.mono, &mut written(&[frame]), &mut commands));
    assert!(matches!(
        commands.iter().rfind(|it| !matches!(it, Command::Credit { .. })),
        Some(Command::Settle { .. })
    ));
}

#[test]
fn the_broker_shows_that_it_lives_and_gives_up_a_silent_client() {
    let mut world = World::new();
    let mut times = Vec::new();
    while let Some(at) = world.adapter.next_deadline().filter(|_| times.len() < 99) {
        world.adapter.deadline(at, &mut Vec::new());
        times.push(at - NOW.mono);
    }
    assert_eq!(times, (1..=13).map(|seconds| seconds * 1_000).collect::<Vec<_>>());
    let answers = world.say(&[]);
    assert!(
        answers[..12] == ["KeepAliveInfo"; 12] && answers[12].contains("inactivity timeout"),
        "{answers:?}"
    );
}

#[test]
fn a_connection_without_a_login_stays_while_it_sends_keepalives() {
    let mut world = World::new();
    world.replace();
    world.say(&[format(12)]);
    for now in (2_000..100_000).step_by(1_000) {
        world.adapter.input(now, &mut written(&[KeepAliveInfo::default().into()]), &mut Vec::new());
        world.adapter.deadline(now, &mut Vec::new());
    }
    assert!(world.say(&[]).iter().all(|answer| answer == "KeepAliveInfo"));
    world.adapter.deadline(200_000, &mut Vec::new());
    assert!(world.say(&[])[0].contains("inactivity timeout") && world.adapter.is_closed());
}

fn topic(name: &str) -> Option<Destination> {
    Some(Destination { name: name.into(), is_topic: true, is_temporary: false })
}

fn subscriber(value: i64, name: &str) -> ConsumerInfo {
    ConsumerInfo { destination: topic(name), ..consumer(value, "", 10) }
}

#[test]
fn advisories_are_limited_in_subscribers_and_in_unread_bytes() {
    let mut world = World::new();
    let of_queues: Vec<Structure> =
        (0..17).map(|n| subscriber(n, "ActiveMQ.Advisory.Queue").into()).collect();
    let answers = world.say(&of_queues);
    assert_eq!(answers.iter().filter(|answer| answer.starts_with("LIMIT_REACHED")).count(), 1, "{answers:?}");

    let (mut world, name) = (World::new(), "q".repeat(200));
    world.say(&(0..100).map(|n| consumer(n, &name, 1).into()).collect::<Vec<Structure>>());
    let many: Vec<Structure> =
        (100..700).map(|n| subscriber(n, "ActiveMQ.Advisory.Consumer.Queue.>").into()).collect();
    let answers = world.say(&many);
    assert!(answers.last().unwrap().contains("advisories are pending") && world.adapter.is_closed());
    assert!(world.delivered.len() < 60_000);
}

#[test]
fn a_topic_that_a_wildcard_of_its_consumer_has_too_arrives_once() {
    let mut world = World::new();
    assert_eq!(world.say(&[subscriber(1, "OV.a,OV.*,B").into()]), ["Response"]);
    for (sequence, name) in [(1, "OV.a"), (2, "B")] {
        world.say(&[send(Message { destination: topic(name), ..message("", sequence) })]);
    }
    let names: Vec<_> = world.delivered.iter().map(|message| message.destination.clone()).collect();
    assert_eq!(names, [topic("OV.a"), topic("B")]);
}

#[test]
fn only_a_consumer_with_the_default_prefetch_gets_that_of_its_queue() {
    let mut settings = BrokerSettings::default();
    settings.defaults.queue.default_prefetch = Some(1);
    let mut world = World::with(settings);
    world.say(&[send(message("a", 1)), send(message("a", 2)), send(message("a", 3))]);
    assert_eq!(world.say(&[consumer(1, "a", 1_000).into()]), ["ConsumerControl", "Response", "message"]);
    assert_eq!(world.say(&[consumer(2, "a", 999).into()]), ["Response", "message", "message"]);
    postroad_testkit::proves("POL-13");
}

#[test]
fn the_original_destination_is_the_virtual_topic_and_that_of_its_dead_letter_is_the_queue() {
    let (mut world, name) = (World::new(), "Consumer.P.VirtualTopic.C");
    world.say(&[consumer(1, name, 10).into(), consumer(2, "ActiveMQ.DLQ", 10).into()]);
    world.say(&[send(Message { destination: topic("VirtualTopic.C"), ..message("", 1) })]);
    world.say(&[ack(1, MessageAck::POISON, world.delivered[0].id.clone()).into()]);
    world.say(&[send(message(name, 2))]);
    let originals: Vec<_> =
        world.delivered.iter().map(|message| message.original_destination.clone()).collect();
    assert_eq!(originals, [topic("VirtualTopic.C"), queue(name), None]);
}

#[test]
fn a_send_to_a_composite_destination_has_the_error_of_its_refused_part() {
    let mut world = World::new();
    let alone = world.say(&[send(message("$tmp.r@nowhere", 1))]);
    assert_ne!(alone, ["Response"]);
    for (sequence, to) in [(2, "q,$tmp.r@nowhere"), (3, "$tmp.r@nowhere,q")] {
        assert_eq!(world.say(&[send(message(to, sequence))]), alone);
    }
    assert!(world.contents("q").is_empty());
}

#[test]
fn properties_keep_their_encoding_whatever_that_of_the_body_is() {
    let forms = [Primitive::String("\0😀".into()), Primitive::Garbled("\0😀".into())];
    let maps = forms
        .map(|text| encode_map(&[("a".into(), text.clone()), ("b".into(), Primitive::List(vec![text]))]));
    for (properties, body) in [(0, 1), (1, 0)] {
        let mut world = World::new();
        let properties = Some(maps[properties].clone());
        let sent = Message { properties, content: Some(maps[body].clone().into()), ..message("q", 1) };
        world
            .say(&[Structure::Message(MessageKind::Map, Box::new(sent.clone())), consumer(1, "q", 1).into()]);
        assert_eq!(world.delivered[0].properties, sent.properties);
        assert_eq!(world.delivered[0].content, sent.content);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(0x61616), cases: 128, ..Default::default() })]

    /// A message that was confirmed is in its queue once, unless an acknowledgement named it.
    #[test]
    fn any_commands_are_answered_and_lose_nothing(script in prop::collection::vec((0..12_u8, 0..3_i64, any::<u8>()), 1..60)) {
        let mut world = World::new();
        let (mut confirmed, mut acknowledged) = (BTreeSet::new(), BTreeSet::new());
        for (sequence, (what, who, how)) in (1..).zip(script) {
            let transaction = txn((how & 3 == 0).then_some(who));
            let known = world.delivered.get(usize::from(how >> 2) % world.delivered.len().max(1)).and_then(|it| it.id.clone());
            let frame = match what {
                0..=2 => send(Message { transaction, ..message(["q", "q,r"][usize::from(how >> 7)], sequence) }),
                3 => consumer(who, ["q", "q,r"][usize::from(how >> 7)], i32::from(how & 3)).into(),
                4 => remove(consumer_id(who)),
                5 | 6 if known.is_some() => {
                    let kind = [MessageAck::INDIVIDUAL, MessageAck::DELIVERED][usize::from(how >> 7)];
                    acknowledged.extend(known.iter().filter(|_| kind != MessageAck::DELIVERED).map(|id| id.sequence));
                    MessageAck { transaction, ..ack(who, kind, known) }.into()
                }
                7 => MessagePull { head: ASKS, consumer: Some(consumer_id(who)), timeout: -i64::from(how & 1), ..Default::default() }.into(),
                8 => ConsumerControl { head: ASKS, consumer: Some(consumer_id(who)), prefetch: i32::from(how & 1), ..Default::default() }.into(),
                9 => order([TransactionInfo::COMMIT, TransactionInfo::ROLLBACK][usize::from(how & 1)], who),
                _ => order(TransactionInfo::BEGIN, who),
            };
            let mut answers = world.say(&[frame]);
            answers.retain(|answer| answer != "message" && answer != "none");
            prop_assert!(answers.len() == 1 && !world.adapter.is_closed(), "{answers:?}");
            confirmed.extend((what <= 2 && how & 3 != 0).then_some(sequence));
        }
        prop_assert_eq!(world.say(&[remove(connection())]), ["Response"]);
        let left = world.contents("q");
        let once: BTreeSet<i64> = left.iter().copied().collect();
        prop_assert_eq!(once.len(), left.len());
        prop_assert!(confirmed.difference(&acknowledged).all(|sequence| once.contains(sequence)));
    }
}
