//! Prepared transactions and repeated deliveries through crashes and checkpoints (OW-16, OW-18).

use super::Draft;
use super::broker::Broker;
use super::script::{check, continue_with};
use crate::{Command, ConnId, ProducerTarget, XaOrder, Xid};
use postroad_model::address::Address;
use postroad_model::annotations::Repeat;
use postroad_model::message::Incoming;
use postroad_testkit::proves;

fn xid() -> Xid {
    Xid { format: 1, global: vec![2], branch: vec![3] }
}

fn order(broker: &mut Broker, order: XaOrder) {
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
    assert_eq!(broker.engine.state().scheduled, 0);
    proves("OW-18");
}
