//! Prepared transactions and repeated deliveries through crashes and checkpoints (OW-16, OW-18).

use super::Draft;
use super::broker::Broker;
use super::script::{check, check_with, continue_with};
use crate::admin::{ConsoleRequest, Request, TransactionRequest};
use crate::{Command, ConnId, ProducerTarget, XaOrder, Xid};
use postroad_model::address::Address;
use postroad_model::annotations::Repeat;
use postroad_model::definition::{AuthoritySettings, Definition, Right};
use postroad_model::message::Incoming;
use postroad_model::settings::{BrokerSettings, Limit, UserLimits};
use postroad_testkit::proves;

pub(super) fn xid() -> Xid {
    Xid { format: 1, global: vec![2], branch: vec![3] }
}

pub(super) fn order(broker: &mut Broker, order: XaOrder) {
    let conn = ConnId(broker.conn("A"));
    broker.send(Command::Xa { conn, tag: 0, order: Box::new(order) });
}

/// The messages that the two consumers of after the restart were sent.
fn got(broker: &Broker) -> Vec<&str> {
    ["B", "P"].iter().flat_map(|name| &broker.consumers[*name].got).map(|got| got.text.as_str()).collect()
}

/// A broker with a prepared transaction, after a restart of some kind.
fn in_doubt(restart: u8) -> Broker {
    let mut broker = check(
        "queue a
         queue b
         channel c
         object c::o
         publish a 1 2 3
         publish c x y
         consume A a
         consume O c::o conn=A
         got A = 1..3
         got O = x y
         begin T by=A
         publish b 4 5 txn=T
         publish c z txn=T",
    );
    let [queue, object] = ["A", "O"].map(|name| broker.consumers[name].consumer.unwrap());
    let (txn, accepted) = (broker.txns["T"].number.unwrap(), vec![(queue, 0, 1), (object, 0, 0)]);
    order(&mut broker, XaOrder::End { xid: xid(), txn, accepted });
    order(&mut broker, XaOrder::Prepare { xid: xid(), stamp: 7 });
    broker.check_digest();
    match restart {
        0 => broker.cut("A"),
        1 => broker.crash(),
        _ => broker.restart_clean(true),
    }
    continue_with(&mut broker, "consume B a\nconsume P c::o\nstored b =\nstored c = x y");
    assert_eq!(got(&broker), ["3", "y"]);
    broker
}

#[test]
fn a_prepared_transaction_holds_its_messages_until_it_is_committed_or_rolled_back() {
    for restart in 0..3 {
        let mut broker = in_doubt(restart);
        order(&mut broker, XaOrder::Commit { xid: xid(), one_phase: false });
        broker.check_digest();
        broker.crash();
        continue_with(&mut broker, "stored a = 3\nstored b = 4 5\nstored c = x y z\nowed c::o = y z");

        let mut broker = in_doubt(restart);
        order(&mut broker, XaOrder::RollBack(xid()));
        broker.check_digest();
        continue_with(&mut broker, "stored b =\nstored c = x y");
        assert_eq!(got(&broker), ["3", "1", "2", "y", "x"]);
        assert_eq!(broker.engine.status().messages, 5);
    }
    proves("OW-16");
}

#[test]
fn a_prepared_transaction_has_no_timeout_and_is_in_doubt_after_a_minute() {
    let mut broker = in_doubt(0);
    assert_eq!(broker.engine.status().in_doubt, 0);
    broker.wait(2 * broker.settings.transaction_timeout + 60_000);
    assert_eq!(broker.engine.status().in_doubt, 1);
    order(&mut broker, XaOrder::Commit { xid: xid(), one_phase: false });
    continue_with(&mut broker, "stored b = 4 5");
    assert_eq!(broker.engine.status().in_doubt, 0);
}

#[test]
fn a_repeated_message_keeps_its_count_through_restarts_and_waits_for_room() {
    let mut broker = check("queue q capacity=3");
    let producer = broker.producer("A", ProducerTarget::Address(Address::parse("q", None).unwrap())).unwrap();
    let repeat = Repeat { wait: 10_000, period: 10_000, count: Some(3), ..Repeat::default() };
    broker.publish(&producer, Incoming { repeat: Some(Box::new(repeat)), ..Draft::new("m").incoming() });
    broker.wait(10_000);
    broker.crash();
    broker.wait(10_000);
    broker.check_digest();
    broker.restart_clean(true);
    broker.wait(30_000);
    continue_with(&mut broker, "stored q = m m\nconsume C q\ngot C = m m\nack C m m");
    broker.wait(60_000);
    continue_with(&mut broker, "got C = m m");
    assert_eq!(broker.engine.state().store_index.scheduled, 0);
    proves("OW-18");
}

/// Prepares a branch with one message for `b`.
fn prepare_send(broker: &mut Broker, name: &str) {
    continue_with(broker, &format!("begin {name} by=A\npublish b 1 txn={name}"));
    let txn = broker.txns[name].number.unwrap();
    order(broker, XaOrder::End { xid: xid(), txn, accepted: Vec::new() });
    order(broker, XaOrder::Prepare { xid: xid(), stamp: 7 });
}

#[test]
fn a_queue_of_first_use_stays_for_a_prepared_transaction() {
    let mut broker =
        Broker::with(BrokerSettings { auto_create_queues: vec![">".into()], ..Broker::settings() });
    prepare_send(&mut broker, "T");
    broker.cut("A");
    for _ in 0..4 {
        broker.wait(broker.settings.delete_unused_after);
    }
    order(&mut broker, XaOrder::Commit { xid: xid(), one_phase: false });
    continue_with(&mut broker, "stored b = 1");
}

#[test]
fn a_branch_that_an_operator_committed_is_not_committed_again_after_a_failover() {
    let mut broker = check("queue b");
    prepare_send(&mut broker, "T");
    let decide = TransactionRequest::Decide { id: xid().to_string(), is_commit: true };
    broker.ask(Request::Console(ConsoleRequest::Transactions(decide))).unwrap();
    order(&mut broker, XaOrder::Commit { xid: xid(), one_phase: false });
    broker.crash();
    prepare_send(&mut broker, "U");
    order(&mut broker, XaOrder::Commit { xid: xid(), one_phase: false });
    continue_with(&mut broker, "stored b = 1");
}

fn send_repeated(broker: &mut Broker, to: &str, period: u64, count: Option<u32>) {
    let producer = broker.producer("A", ProducerTarget::Address(Address::parse(to, None).unwrap())).unwrap();
    let repeat = Repeat { wait: period, period, count, ..Repeat::default() };
    broker.publish(&producer, Incoming { repeat: Some(Box::new(repeat)), ..Draft::new("m").incoming() });
}

#[test]
fn a_queue_that_is_full_of_repeated_messages_delivers_them() {
    for honours in [true, false] {
        let mut broker = check(&format!("queue q capacity=1 honour_capacity={honours}\nconsume C q"));
        send_repeated(&mut broker, "q", 10_000, Some(2));
        for _ in 0..3 {
            broker.wait(10_000);
            continue_with(&mut broker, "got C = m\nack C m");
        }
        assert_eq!(broker.engine.state().store_index.scheduled, 0);
    }
}

fn put(name: &str, definition: Definition) -> Request {
    Request::PutDefinition { name: name.into(), definition }
}

fn entry(queue: &str, topic: &str, right: Right) -> AuthoritySettings {
    let (queue, topic, who) = (queue.into(), topic.into(), "user:anonymous".into());
    AuthoritySettings { queue, topic, who, allow: vec![right], ..AuthoritySettings::default() }
}

#[test]
fn repeats_keep_to_the_rate_of_their_user_and_end_with_its_right() {
    for (to, is_deleted) in [("q", true), ("q", false), ("c", false)] {
        let limits = UserLimits { who: "anyone".into(), values: [(Limit::MessagesPerSecond, 1)].into() };
        let settings = BrokerSettings { user_limits: vec![limits], ..Broker::settings() };
        let mut broker = check_with(settings, "queue q\nchannel c");
        let (queue, topic) = if to == "q" { (to, "") } else { ("", to) };
        broker.ask(put("E", Definition::Authority(entry(queue, topic, Right::Send)))).unwrap();
        broker.ask(Request::SetUsers(Some([("anonymous".to_owned(), Vec::new())].into()))).unwrap();
        send_repeated(&mut broker, to, 10, None);
        (0..300).for_each(|_| broker.wait(10));
        let messages: u64 = broker.engine.state().all_stores().map(|store| store.log.len()).sum();
        assert!(
            (2..=5).contains(&messages) && broker.engine.state().store_index.scheduled == 1,
            "{to}: {messages}"
        );
        let request = if is_deleted {
            Request::SetUsers(Some([].into()))
        } else {
            put("E", Definition::Authority(entry(queue, topic, Right::Browse)))
        };
        broker.ask(request).unwrap();
        broker.wait(2_000);
        assert_eq!(broker.engine.state().store_index.scheduled, 0, "{to}");
    }
}

#[test]
fn only_a_prepared_transaction_commits_beyond_the_free_space() {
    let mut broker = in_doubt(0);
    let large = "x".repeat(3_000);
    let small = "y".repeat(400);
    continue_with(&mut broker, &format!("begin U\npublish a {small} {small} {small} {small} txn=U"));
    broker.engine.set_disk_room(crate::DiskRoom { free: 1_500, segment: 2_000 });
    let super::broker::Fate::Refused(refusal) = broker.discharge("U", crate::TxnEnd::Commit) else {
        panic!("the commit does not fit")
    };
    assert!(refusal.message.contains("DISK_FULL"), "{refusal}");
    continue_with(&mut broker, &format!("publish a {large} => DISK_FULL\npublish a 6\nstored a = 1 2 3 6"));
    broker.engine.set_disk_room(crate::DiskRoom { free: 0, segment: 2 });
    order(&mut broker, XaOrder::Commit { xid: xid(), one_phase: false });
    continue_with(&mut broker, "stored b = 4 5");
}
