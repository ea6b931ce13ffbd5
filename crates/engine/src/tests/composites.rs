//! Consumers of several destinations, and sends to several (DIA-2, DIA-3, OW-19).

use super::Draft;
use super::broker::{Broker, Fate};
use super::rights::{entry, secure};
use super::script::{check, check_with, continue_with};
use crate::{
    Client, Command, Commit, CompositeSend, ConnId, LinkNo, ProducerTarget, SendNumber, XaOrder, Xid,
};
use postroad_model::definition::Right;
use postroad_model::refusal::Code;
use postroad_model::settings::BrokerSettings;
use postroad_testkit::proves;

const QUEUES: &str = "queue w.a\nqueue w.b\nqueue w.c\n";

fn with_queues(script: &str) -> Broker {
    check(&format!("{QUEUES}{script}"))
}

#[test]
fn the_queues_share_one_credit_and_take_turns() {
    with_queues(
        "publish w.a 1..5
         publish w.b 11 12
         consume A w.* composite credit=1
         got A = 1
         ack A 1
         credit A 2
         got A = 11
         publish w.c 21
         credit A 3
         credit A 4
         credit A 5
         got A = 21 2 12
         consume B w.* composite
         got B = 3..5
         ack A ..12
         ack B ..5
         stored w.a =
         stored w.b =
         stored w.c =",
    );
    proves("OW-19");
}

#[test]
fn a_topic_takes_its_turn_beside_a_busy_queue() {
    with_queues(
        "channel c
         publish w.a 1..9
         consume A w.a,topic://c,topic://t.* composite credit=1
         got A = 1
         credit A 20 drain
         got A = 2..9
         publish c x
         publish topic://t.u y
         publish w.a 10
         credit A 10
         credit A 11
         credit A 12
         got A = x y 10",
    );
}

#[test]
fn max_window_holds_for_all_queues_together() {
    let script =
        "publish w.a 1 2\npublish w.b 3 4\nconsume A w.* composite\ngot A = 1..3\nack A 3\ngot A = 4";
    check_with(BrokerSettings { max_window: 3, ..Broker::settings() }, &format!("{QUEUES}{script}"));
}

#[test]
fn a_drain_ends_when_all_queues_are_empty_or_the_credit_is_used() {
    with_queues(
        "consume A none.> composite credit=0
         credit A 1 drain
         drained A 1
         publish w.b 1 2
         publish w.c 3
         consume B w.> composite credit=0
         credit B 1 drain
         got B = 1
         drained B 1
         credit B 9 drain
         got B = 3 2
         drained B 2
         publish w.a 4
         got B =",
    );
}

#[test]
fn a_wildcard_follows_queues_and_a_named_queue_ends_the_consumer() {
    with_queues(
        "consume A >,w.c composite
         queue later
         publish later 1
         publish DLQ dead
         got A = 1
         delete later force
         ack A 1
         queue later
         publish later 2
         got A = 2
         delete w.c force
         ended A = DELETED
         view later consumers=0
         consume B later
         got B = 2*1",
    );
}

#[test]
fn a_refused_consumer_leaves_nothing_attached() {
    with_queues(
        "consume A w.a,missing composite => QUEUE_NOT_FOUND
         consume A none.* composite selector=\"= =\" => FILTER_SYNTAX
         consume A w.* composite browse => NOT_SUPPORTED
         consume A w.a,w.b composite durable=S => NOT_SUPPORTED
         view w.a consumers=0",
    );
}

#[test]
fn a_browser_of_a_list_sees_each_queue_once() {
    with_queues(
        "publish w.a 1 2
         publish w.b 3
         consume A w.a,w.b composite browse credit=1
         credit A 9 drain
         got A = 1 3 2
         drained A 1
         stored w.a = 1 2",
    );
}

#[test]
fn a_composite_of_higher_priority_gets_all_while_it_has_credit() {
    with_queues(
        "consume A w.* composite priority=1
         consume B w.a
         publish w.a 1..300
         got A = 1..300
         got B =",
    );
}

#[test]
fn a_lost_connection_counts_one_attempt_for_all_queues() {
    check(
        "queue w.a max_delivery_attempts=1
         queue w.b max_delivery_attempts=1
         publish w.a 1
         publish w.b 2
         consume A w.* composite
         got A = 1 2
         cut A
         stored DLQ = 1
         stored w.b = 2",
    );
}

#[test]
fn a_queue_on_a_slow_disk_keeps_its_turn_for_a_limited_time() {
    let mut broker = Broker::with(BrokerSettings { cache: 0, ..Broker::settings() });
    continue_with(&mut broker, &format!("{QUEUES}publish w.a 1\npublish w.b 2{{mem}}"));
    broker.slow = true;
    continue_with(&mut broker, "consume A w.* composite credit=1\ngot A =\nwait 100\ngot A = 2");
    broker.slow = false;
    continue_with(&mut broker, "credit A 2\ngot A = 1");
}

#[test]
fn the_queues_take_turns_on_a_connection_that_reads_slowly() {
    let mut broker = with_queues("consume A w.* composite presettled");
    let large = "x".repeat(1 << 20);
    for queue in ["w.a", "w.a", "w.a", "w.b", "w.b", "w.b", "w.c"] {
        let producer = broker.producer("pub", ProducerTarget::PerMessage).unwrap();
        let draft = Draft { to: Some(queue.into()), ..Draft::new(&format!("{queue}{large}")) };
        broker.publish(&producer, draft.incoming());
    }
    let conn = ConnId(broker.conn("A"));
    for sent in 1..4 {
        assert_eq!(broker.consumers["A"].got.len(), sent);
        broker.send(Command::Written { conn, bytes: 1 << 20 });
    }
    let from: Vec<&str> = broker.consumers["A"].got.iter().map(|got| &got.text[..3]).collect();
    assert_eq!(from, ["w.a", "w.a", "w.b", "w.c"]);
}

#[test]
fn a_delivery_from_a_queue_that_the_user_has_lost_is_not_committed() {
    let mut broker = with_queues("publish w.a 1\npublish w.b 2");
    secure(&mut broker);
    entry(&mut broker, "user:jo", "queue:w.>", &[Right::Receive], &[]);
    continue_with(&mut broker, "consume A w.* composite conn=jo@1\ngot A = 1 2\nbegin T by=jo@1");
    entry(&mut broker, "user:jo", "queue:w.a", &[], &[Right::Receive]);
    continue_with(
        &mut broker,
        "ack A ..2 txn=T
         commit T => TXN_ROLLED_BACK
         publish w.a 3
         got A = 2*1
         stored w.a = 1 3",
    );
}

/// Commits the transaction `T` with the first two deliveries of `A`, as OpenWire does.
fn commit_both(broker: &mut Broker) -> Fate {
    let accepted = vec![(broker.consumers["A"].consumer.unwrap(), 0, 1)];
    let (conn, link, txn) = (broker.txns["T"].conn, broker.txns["T"].link, broker.txns["T"].number.unwrap());
    broker.send(Command::Commit(Box::new(Commit { conn, link, tag: 1, txn, accepted })));
    broker.txns["T"].fate.clone()
}

#[test]
fn a_commit_with_a_returned_delivery_ends_the_consumer() {
    let mut broker = with_queues("publish w.a 1\npublish w.b 2");
    secure(&mut broker);
    entry(&mut broker, "user:jo", "queue:w.>", &[Right::Receive], &[]);
    continue_with(&mut broker, "consume A w.* composite conn=jo@1\ngot A = 1 2\nbegin T by=jo@1");
    entry(&mut broker, "user:jo", "queue:w.a", &[], &[Right::Receive]);
    assert!(matches!(commit_both(&mut broker), Fate::Refused(why) if why.code == Code::TxnRolledBack));
    continue_with(&mut broker, "stored w.a = 1\nconsume B w.b conn=jo@1\ngot B = 2*1");
}

#[test]
fn a_delivery_from_a_deleted_queue_does_not_stop_a_commit() {
    let mut broker = with_queues(
        "publish w.a 1\npublish w.b 2\nconsume A w.* composite\ngot A = 1 2\nbegin T by=A\ndelete w.a force",
    );
    assert!(!matches!(commit_both(&mut broker), Fate::Refused(_)));
    continue_with(&mut broker, "stored w.b =");
}

#[test]
fn a_wildcard_follows_a_permission_that_is_granted_later() {
    let mut broker = with_queues("publish w.a 1\npublish w.b 2");
    secure(&mut broker);
    entry(&mut broker, "user:jo", "queue:w.a", &[Right::Receive], &[]);
    continue_with(&mut broker, "consume A w.* composite conn=jo@1\ngot A = 1");
    entry(&mut broker, "user:jo", "queue:w.b", &[Right::Receive], &[]);
    continue_with(&mut broker, "got A = 2");
}

#[test]
fn deliveries_of_a_rolled_back_branch_can_be_settled_again() {
    let mut broker =
        with_queues("publish w.a 1\npublish w.b 2\nconsume A w.* composite\ngot A = 1 2\nbegin T by=A");
    let conn = ConnId(broker.conn("A"));
    let xid = Xid { format: 1, global: vec![2], branch: vec![3] };
    let accepted = vec![(broker.consumers["A"].consumer.unwrap(), 0, 1)];
    let end = XaOrder::End { xid: xid.clone(), txn: broker.txns["T"].number.unwrap(), accepted };
    for order in [end, XaOrder::Prepare { xid: xid.clone(), stamp: 7 }, XaOrder::RollBack(xid)] {
        broker.send(Command::Xa { conn, tag: 0, order: Box::new(order) });
    }
    continue_with(&mut broker, "got A =\nstored w.b = 2\nack A ..2\nstored w.a =\nstored w.b =");
}

/// Sends a message to some addresses with one command.
fn send_to_each(broker: &mut Broker, to: &[&str], sequence: u64, skips_deleted_temporaries: bool) -> Fate {
    let name = broker.producer("pub", ProducerTarget::PerMessage).unwrap();
    let producer = broker.producers.get_mut(&name).unwrap();
    let tag = producer.fates.len() as u64;
    producer.fates.push(Fate::Waiting);
    let copy = |to: &&str| Draft { to: Some((*to).into()), ..Draft::new(&sequence.to_string()) }.incoming();
    let send = CompositeSend {
        producer: producer.key.unwrap(),
        tag,
        copies: to.iter().map(copy).collect(),
        skips_deleted_temporaries,
        number: Some(SendNumber { producer: "p".into(), sequence }),
        settled: false,
        txn: None,
    };
    broker.send(Command::PublishToEach(Box::new(send)));
    broker.fate(&name, tag)
}

#[test]
fn a_repeated_composite_send_is_stored_once_also_after_a_crash() {
    let mut broker = with_queues("");
    for _ in 0..2 {
        assert_eq!(send_to_each(&mut broker, &["w.a", "w.b"], 1, false), Fate::Accepted);
        broker.crash();
    }
    assert!(matches!(send_to_each(&mut broker, &["w.a", "$tmp.gone"], 2, false), Fate::Refused(_)));
    assert_eq!(send_to_each(&mut broker, &["w.a", "$tmp.gone", "w.b"], 2, true), Fate::Accepted);
    continue_with(&mut broker, "stored w.a = 1 2\nstored w.b = 1 2");
    proves("OW-11");
}

#[test]
fn a_forged_user_id_is_refused_before_it_can_become_a_dead_letter() {
    let mut broker = with_queues("");
    let conn = ConnId(77);
    let client = Client {
        id: "checked".into(),
        user: "jo".into(),
        address: String::new(),
        protocol: "amqp",
        sole: false,
        checks_user_id: true,
    };
    broker.send(Command::Connect { conn, client });
    broker
        .producers
        .insert("p".into(), super::broker::Producer { conn: conn.0, link: 1, ..Default::default() });
    broker.send(Command::OpenProducer {
        conn,
        link: LinkNo(1),
        target: Box::new(ProducerTarget::PerMessage),
    });
    for (user, to, code) in [
        ("jo", "w.a", None),
        ("al", "w.a", Some(Code::NotAuthorized)),
        ("al", "missing", Some(Code::NotAuthorized)),
    ] {
        let properties = vec![("JMSXUserID".to_owned(), postroad_amqp_codec::Value::String(user.into()))];
        let mut message = Draft { to: Some(to.into()), properties, ..Draft::new(user) }.incoming();
        message.is_unanswered = true;
        let tag = broker.publish("p", message);
        let refused =
            if let Fate::Refused(refusal) = broker.fate("p", tag) { Some(refusal.code) } else { None };
        assert_eq!(refused, code, "{user} to {to}");
    }
    continue_with(&mut broker, "stored w.a = jo\nstored DLQ =");
    proves("AU-17");
}
