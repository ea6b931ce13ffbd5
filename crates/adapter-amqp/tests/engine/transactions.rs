//! Transactions as AMQP clients ask for them: coordinator, `declare`, `discharge`, transactional states (part 4).

use crate::support::{World, send_with, text, world};
use bytes::Bytes;
use postroad_amqp::{Delivery, LinkId};
use postroad_amqp_codec::message::{Body, Message};
use postroad_amqp_codec::performative::Attach;
use postroad_amqp_codec::state::{DeliveryState, Outcome};
use postroad_amqp_codec::terminus::{Coordinator, Source, Target, TargetKind, outcome};
use postroad_amqp_codec::transaction::{Declare, Discharge, capability};
use postroad_amqp_codec::{Decode, Encode, Reader, Value};
use postroad_testkit::proves;

/// Attaches to the coordinator.
fn coordinator(world: &mut World, client: usize) -> LinkId {
    let target = Some(TargetKind::Coordinator(Coordinator { capabilities: vec![capability::LOCAL] }));
    let link = world.attach(client, Attach { target, ..send_with("txns", Target::default()) });
    world.run();
    let reply = world.clients[client].attached[&link].target.clone();
    let Some(TargetKind::Coordinator(Coordinator { capabilities })) = reply else { panic!("{reply:?}") };
    assert!(capabilities.contains(&capability::LOCAL));
    world.lines(client);
    link
}

fn order(order: &impl Encode) -> Message {
    let mut bytes = Vec::new();
    order.encode(&mut bytes);
    let value = Value::decode(&mut Reader::new(&bytes)).unwrap();
    Message { header: None, body: Body::Value(value), ..text("") }
}

/// Begins a transaction; the first of a broker has the number 1, and so on.
fn declare(world: &mut World, client: usize, link: LinkId, number: u8) -> Bytes {
    world.send(client, link, &order(&Declare { global_id: None }));
    let txn_id = Bytes::copy_from_slice(&u64::from(number).to_be_bytes());
    let declared = format!("{:?}", DeliveryState::Declared { txn_id: txn_id.clone() });
    let lines = world.lines(client);
    assert!(lines.len() == 1 && lines[0].ends_with(&declared), "{lines:?}");
    txn_id
}

fn discharge(world: &mut World, client: usize, link: LinkId, txn_id: &Bytes, fail: bool) -> String {
    world.send(client, link, &order(&Discharge { txn_id: txn_id.clone(), fail: Some(fail) }));
    world.lines(client).join("\n")
}

fn within(txn_id: &Bytes, outcome: Option<Outcome>) -> DeliveryState {
    DeliveryState::Transactional { txn_id: txn_id.clone(), outcome }
}

#[test]
fn sends_and_outcomes_hold_when_their_transaction_commits() {
    let mut world = world();
    world.queue("out", postroad_model::settings::QueueSettings::default());
    let a = world.connect("a");
    let (orders, out) = (world.sender(a, "orders"), world.sender(a, "out"));
    world.send(a, orders, &text("1"));
    let receiver = world.receiver(a, "orders", 10);
    world.expect(a, &["orders#0 accepted", "attached r from orders", "r#0 1"]);
    let txns = coordinator(&mut world, a);
    for (number, fail) in [(1, true), (2, false)] {
        let txn = declare(&mut world, a, txns, number);
        let delivery = u64::from(number) - 1;
        world.settle(a, receiver, delivery, within(&txn, Some(Outcome::Accepted)), number == 1);
        let head = Delivery { state: Some(within(&txn, None)), ..Delivery::default() };
        world.send_as(a, out, &head, &text("x"));
        let accepted = format!("{:?}", within(&txn, Some(Outcome::Accepted)));
        let mut expected = vec![format!("out#{delivery} {accepted}")];
        if number == 2 {
            expected.insert(0, format!("r#{delivery}-{delivery} settled"));
        }
        assert_eq!(world.lines(a), expected);
        let answer = discharge(&mut world, a, txns, &txn, fail);
        if fail {
            assert!(answer.contains("accepted") && answer.contains("r#1 1 count 1"), "{answer}");
        } else {
            assert!(answer.ends_with("accepted"), "{answer}");
        }
    }
    let b = world.connect("b");
    world.receiver(b, "out", 10);
    world.expect(b, &["attached r from out", "r#0 x"]);
    proves("TX-1");
    proves("TX-4");
}

#[test]
fn what_the_engine_never_sees_spoils_a_commit_too() {
    let mut world = world();
    let a = world.connect("a");
    let orders = world.sender(a, "orders");
    let txns = coordinator(&mut world, a);
    let txn = declare(&mut world, a, txns, 1);
    let head = Delivery { state: Some(within(&txn, None)), message_format: 5, ..Delivery::default() };
    world.send_as(a, orders, &head, &text("x"));
    world.expect(a, &["orders#0 rejected amqp:not-implemented NOT_SUPPORTED"]);
    let answer = discharge(&mut world, a, txns, &txn, false);
    assert_eq!(answer, "txns#1 rejected amqp:transaction:rollback TXN_ROLLED_BACK");
    proves("TX-3");
}

#[test]
fn a_coordinator_whose_client_knows_no_rejection_ends_with_the_refusal() {
    let mut world = world();
    let a = world.connect("a");
    let source = Some(Source { outcomes: vec![outcome::ACCEPTED], ..Source::default() });
    let target = Some(TargetKind::Coordinator(Coordinator::default()));
    let txns = world.attach(a, Attach { source, target, ..send_with("txns", Target::default()) });
    world.run();
    world.lines(a);
    let answer = discharge(&mut world, a, txns, &Bytes::from_static(b"?"), false);
    assert_eq!(answer, "txns closed amqp:transaction:unknown-id TXN_UNKNOWN");
}

#[test]
fn a_commit_before_the_last_frame_of_a_message_rolls_back() {
    let mut world = world();
    let a = world.connect("a");
    let orders = world.sender(a, "orders");
    let txns = coordinator(&mut world, a);
    let txn = declare(&mut world, a, txns, 1);
    let head = Delivery { state: Some(within(&txn, None)), more: true, ..Delivery::default() };
    world.send_as(a, orders, &head, &text("x"));
    let answer = discharge(&mut world, a, txns, &txn, false);
    assert_eq!(answer, "txns#1 rejected amqp:transaction:rollback TXN_ROLLED_BACK");
}

#[test]
fn bad_orders_are_refused_and_harm_nobody() {
    let mut world = world();
    let (a, b) = (world.connect("a"), world.connect("b"));
    let (txns, others) = (coordinator(&mut world, a), coordinator(&mut world, b));
    let txn = declare(&mut world, a, txns, 1);
    let unknown = |at| format!("txns#{at} rejected amqp:transaction:unknown-id TXN_UNKNOWN");
    assert_eq!(discharge(&mut world, b, others, &txn, false), unknown(0), "another client's");
    assert_eq!(discharge(&mut world, b, others, &Bytes::from_static(b"?"), false), unknown(1));
    world.send(b, others, &text("begin"));
    world.expect(b, &["txns#2 rejected amqp:decode-error BAD_MESSAGE"]);
    world.send(b, others, &order(&Declare { global_id: Some(Value::Uint(1)) }));
    world.expect(b, &["txns#3 rejected amqp:not-implemented NOT_SUPPORTED"]);
    assert_eq!(discharge(&mut world, a, txns, &txn, false), "txns#1 accepted");
    // However many there were: the coordinator's credit comes back.
    for number in 0..500u64 {
        world.send(a, txns, &order(&Declare { global_id: None }));
        let txn_id = Bytes::copy_from_slice(&(number + 2).to_be_bytes());
        world.send(a, txns, &order(&Discharge { txn_id, fail: (number % 2 == 0).then_some(true) }));
        assert_eq!(world.lines(a).len(), 2);
    }
    proves("TX-2");
}

#[test]
fn a_coordinator_that_leaves_takes_its_transactions_along() {
    let mut world = world();
    let a = world.connect("a");
    let orders = world.sender(a, "orders");
    world.send(a, orders, &text("1"));
    let receiver = world.receiver(a, "orders", 10);
    let txns = coordinator(&mut world, a);
    let txn = declare(&mut world, a, txns, 1);
    world.settle(a, receiver, 0, within(&txn, Some(Outcome::Accepted)), true);
    world.detach(a, txns, true);
    world.expect(a, &["txns closed", "r#1 1 count 1"]);
    proves("TX-4");
}
