//! Links between broker processes.

mod brokers;
mod tls;

use brokers::{Node, PATIENCE};
use bytes::Bytes;
use postroad_amqp_codec::Encode;
use postroad_amqp_codec::Value;
use postroad_amqp_codec::message::{Body, Header, Message};
use postroad_amqp_codec::state::Outcome;
use postroad_client::{Client, ConnectOptions, ReceiverOptions, Sender, SenderOptions};
use postroad_model::definition::{LinkAuth, LinkSettings};
use postroad_testkit::proves;
use std::collections::BTreeSet;

async fn connect(node: &Node) -> Client {
    Client::connect(&ConnectOptions::new(node.url().parse().unwrap())).await.unwrap()
}

fn numbered(number: u64) -> Bytes {
    let header = Header { durable: true, ..Header::default() };
    Message { header: Some(header), body: Body::Value(Value::Ulong(number)), ..Message::default() }.to_bytes()
}

/// The numbers that arrived in a queue, up to `last`, in their order.
async fn read_up_to(node: &Node, queue: &str, last: u64) -> Vec<u64> {
    let client = connect(node).await;
    let receiver = client.receiver(queue, ReceiverOptions::default()).await.unwrap();
    let mut numbers = Vec::new();
    while numbers.last() != Some(&last) {
        let delivery = tokio::time::timeout(PATIENCE, receiver.recv()).await;
        let Ok(Ok(Some(delivery))) = delivery else { panic!("{delivery:?} after {}", numbers.len()) };
        let Body::Value(Value::Ulong(number)) = delivery.message().unwrap().body else { panic!() };
        numbers.push(number);
        receiver.accept(delivery.number..=delivery.number).unwrap();
    }
    numbers
}

/// What a producer has sent, and what was confirmed.
#[derive(Default)]
struct Producer {
    next: u64,
    /// The number of the first message on the present link.
    first: u64,
    confirmed: BTreeSet<u64>,
}

impl Producer {
    /// Sends so many messages, and returns once half of them are confirmed.
    async fn send(&mut self, sender: &Sender, count: u64) {
        let (end, enough) = (self.next + count, self.confirmed.len() as u64 + count / 2);
        while (self.confirmed.len() as u64) < enough {
            while self.next < end && sender.try_send(&[numbered(self.next)], false).unwrap().is_some() {
                self.next += 1;
            }
            let told = sender.outcomes().await.unwrap();
            assert_eq!(told.outcome, Outcome::Accepted);
            self.confirmed.extend((told.first..=told.last).map(|delivery| self.first + delivery));
        }
    }
}

#[tokio::test]
async fn two_files_connect_two_brokers() {
    let mut b = Node::new("B", "[[queue]]\nname = \"PAY\"\n");
    let mut a = Node::new(
        "A",
        &format!(
            "[[link]]\nname = \"B\"\nto = \"B\"\naddress = \"{}\"\nbackoff = {{ first = \"50ms\", max = \"200ms\" }}\n\
             [[remote]]\nname = \"PAYMENTS\"\nqueue = \"PAY\"\nbroker = \"B\"\n",
            b.url()
        ),
    );
    a.start();
    b.start();
    let client = connect(&a).await;
    for (address, number) in [("PAYMENTS", 1), ("PAY@B", 2)] {
        let sender = client.sender(address, SenderOptions::default()).await.unwrap();
        sender.send_encoded(&[numbered(number)]).await.unwrap();
    }
    assert_eq!(read_up_to(&b, "PAY", 2).await, [1, 2]);
}

#[tokio::test]
async fn messages_cross_once_and_in_order_while_both_brokers_are_killed() {
    let mut b = Node::new("B", "[[queue]]\nname = \"PAY\"\n");
    let mut a = Node::new("A", "");
    a.link_to(&b, LinkSettings { to: "B".into(), ..LinkSettings::default() }).await;
    a.start();
    // Messages wait for a neighbour that is not there.
    let mut producer = Producer::default();
    for round in 0..6 {
        let client = connect(&a).await;
        let sender = client.sender("PAY@B", SenderOptions::default()).await.unwrap();
        producer.first = producer.next;
        producer.send(&sender, 1_500).await;
        if round % 2 == 0 {
            b.kill();
            b.start();
            a.wait_for("link running");
        }
        producer.send(&sender, 1_500).await;
        a.kill();
        a.start();
    }
    let sender = connect(&a).await.sender("PAY@B", SenderOptions::default()).await.unwrap();
    let last = producer.next;
    sender.send_encoded(&[numbered(last)]).await.unwrap();
    let arrived = read_up_to(&b, "PAY", last).await;
    assert!(arrived.is_sorted_by(|a, b| a < b), "doubled, or out of order");
    let arrived: BTreeSet<u64> = arrived.into_iter().collect();
    let lost: Vec<&u64> = producer.confirmed.difference(&arrived).collect();
    assert!(lost.is_empty(), "confirmed and lost: {lost:?}");
    proves("NET-1001");
}

#[tokio::test]
async fn a_broker_logs_in_as_a_user_who_may_link() {
    let users = "[[queue]]\nname = \"PAY\"\n[[user]]\nname = \"clerk\"\ngroups = [\"admin\"]\npassword = \"c\"\n\
                 [[user]]\nname = \"bridge\"\ngroups = [\"admin\"]\npassword = \"b\"\nlink = true\nbrokers = [\"A\"]\n";
    let mut b = Node::new("B", users);
    b.start();
    let mut a = Node::new("A", "");
    for (user, password, said) in [
        ("clerk", "wrong", "the peer refused the login"),
        ("clerk", "c", "user 'clerk' may not connect as a broker"),
        ("bridge", "b", "link running"),
    ] {
        let file = a.file("password", password);
        let auth = LinkAuth { user: user.into(), password_file: Some(file), ..LinkAuth::default() };
        a.link_to(&b, LinkSettings { auth: Some(auth), ..LinkSettings::default() }).await;
        a.start();
        a.wait_for(said);
        a.kill();
    }
}

#[tokio::test]
async fn a_link_to_oneself_and_two_brokers_of_one_name_are_refused() {
    let mut a = Node::new("A", "");
    a.link_to(&a, LinkSettings::default()).await;
    a.start();
    let said = a.wait_for("link has stopped retrying");
    assert!(
        said.contains("the link points to this broker itself ('A'): correct the link's address"),
        "{said}"
    );
    let mut namesake = Node::new("A", "");
    namesake.link_to(&a, LinkSettings::default()).await;
    namesake.start();
    namesake.wait_for("two brokers are named 'A': give one of them another name");
    proves("NET-108");
    proves("NET-1203");
}

#[tokio::test]
async fn a_link_goes_over_websocket_and_tries_its_addresses_in_their_order() {
    let mut b = Node::new("B", "[[queue]]\nname = \"PAY\"\n");
    b.start();
    let mut a = Node::new("A", "");
    // Nobody listens at the first one, and at the second one nobody speaks WebSocket.
    let unused = Node::new("C", "");
    let address = vec![unused.url(), b.url().replace("amqp:", "ws:"), b.web_url()];
    a.link_to(&b, LinkSettings { to: "B".into(), address, ..LinkSettings::default() }).await;
    a.start();
    brokers::await_idle(&[&a, &b]);
    let sender = connect(&a).await.sender("PAY@B", SenderOptions::default()).await.unwrap();
    let mut producer = Producer::default();
    producer.send(&sender, 5_000).await;
    let last = producer.next;
    sender.send_encoded(&[numbered(last)]).await.unwrap();
    assert_eq!(read_up_to(&b, "PAY", last).await, (0..=last).collect::<Vec<_>>());
}
