//! The adapter with a real engine, whose disk answers when a test says so.

#![cfg(test)]

use bytes::BytesMut;
use postroad_adapter_fixture::Broker;
use postroad_adapter_stomp::ProtocolAdapter;
use postroad_adapter_stomp::{Adapter, AdapterConfig};
use postroad_engine::ConnId;
use postroad_model::settings::BrokerSettings;
use postroad_stomp::{Decoder, Frame, Version};
use postroad_wire::Budget;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::sync::Arc;

/// A broker with one client at a time.
struct World {
    broker: Broker,
    adapter: Adapter,
    conn: u64,
    input: BytesMut,
}

fn adapter(conn: u64, now: u64) -> Adapter {
    let unfinished = Budget::new(1 << 20);
    let config = AdapterConfig {
        anonymous: true,
        open_timeout_ms: None,
        max_frame: 1 << 16,
        unfinished,
        seed: 1,
        wall_clock: || 0,
        serves_tools: false,
    };
    Adapter::new(ConnId(conn), Arc::new(config), "test".into(), now)
}

impl World {
    fn new() -> Self {
        let broker =
            Broker::new(BrokerSettings { auto_create_queues: vec![">".into()], ..BrokerSettings::default() });
        let mut world = Self { adapter: adapter(0, broker.now), broker, conn: 0, input: BytesMut::new() };
        world.reconnect();
        world
    }

    fn reconnect(&mut self) {
        let mut commands = Vec::new();
        self.adapter.lost(&mut commands);
        self.broker.handle(commands);
        while self.broker.work() {}
        self.conn += 1;
        (self.adapter, self.input, self.broker.syncs) =
            (adapter(self.conn, self.broker.now), BytesMut::new(), true);
        assert_eq!(self.say(&["CONNECT accept-version:1.2 client-id:me"]), ["CONNECTED"]);
    }

    /// Sends frames in one write, each as its command and headers. The answers, each with its receipt or its header `n`.
    fn say(&mut self, frames: &[&str]) -> Vec<String> {
        for frame in frames {
            self.input.extend_from_slice(format!("{}\n\n\0", frame.replace(' ', "\n")).as_bytes());
        }
        let mut answers = self.broker.exchange(&mut self.adapter, &mut self.input);
        let shown = |frame: Frame| match frame.header("receipt-id").or_else(|| frame.header("n")) {
            Some(name) => format!("{} {name}", frame.command),
            None => frame.command.clone(),
        };
        std::iter::from_fn(|| Decoder::default().decode(&mut answers, Version::ALL[2], 1 << 20).unwrap())
            .map(shown)
            .collect()
    }
}

#[test]
fn receipts_of_a_send_a_commit_and_a_disconnect_wait_for_the_disk() {
    for frames in [
        &["SEND destination:q persistent:true receipt:r"][..],
        &[
            "BEGIN transaction:t",
            "SEND destination:q persistent:true transaction:t",
            "COMMIT transaction:t receipt:r",
        ],
        &["SEND destination:q persistent:true", "DISCONNECT receipt:r"],
    ] {
        let mut world = World::new();
        world.say(&["SEND destination:q persistent:true"]);
        world.broker.syncs = false;
        assert!(world.say(frames).is_empty(), "{frames:?}");
        world.broker.syncs = true;
        assert_eq!(world.say(&[]), ["RECEIPT r"]);
    }
}

#[test]
fn an_acknowledgement_holds_up_the_next_receipt_and_not_the_next_message() {
    let mut world = World::new();
    world.say(&["SEND destination:q persistent:true"; 12]);
    world.say(&["SUBSCRIBE id:1 destination:q ack:client-individual activemq.prefetchSize:1"]);
    for tag in 0..10 {
        world.broker.syncs = tag < 8;
        assert_eq!(world.say(&[&format!("ACK id:ack:2:{tag}")]), ["MESSAGE"], "behind {tag}");
    }
    assert!(world.say(&["BEGIN transaction:t receipt:r"]).is_empty());
    world.broker.syncs = true;
    assert_eq!(world.say(&[]), ["RECEIPT r"]);
}

#[test]
fn a_refused_send_without_a_receipt_is_a_dead_letter() {
    let mut world = World::new();
    assert_eq!(world.say(&["SEND destination:q@nowhere n:1 receipt:r"]), ["ERROR r"]);
    world.reconnect();
    assert_eq!(world.say(&["SEND destination:q@nowhere n:2"]), ["ERROR"]);
    world.reconnect();
    assert_eq!(world.say(&["SUBSCRIBE id:1 destination:DLQ"]), ["MESSAGE 2"]);
}

#[test]
fn only_a_commit_lets_the_messages_of_a_transaction_in() {
    let mut world = World::new();
    for (number, end) in ["ABORT transaction:t", "DISCONNECT", "COMMIT transaction:t"].into_iter().enumerate()
    {
        world.say(&["BEGIN transaction:t", &format!("SEND destination:q transaction:t n:{number}"), end]);
        world.reconnect();
    }
    assert_eq!(world.say(&["SUBSCRIBE id:1 destination:q"]), ["MESSAGE 2"]);
}

#[test]
fn a_late_answer_ends_no_connection_unless_it_wants_a_receipt() {
    let mut world = World::new();
    let said = world.say(&[
        "SEND destination:/queue/$tmp.gone",
        "SEND destination:q n:1",
        "SUBSCRIBE id:1 destination:q",
    ]);
    assert_eq!(said, ["MESSAGE 1"]);
    assert!(world.say(&["SEND destination:/queue/$tmp.gone receipt:r"])[0].starts_with("ERROR"));
}

#[test]
fn an_orderly_end_makes_no_dead_letter() {
    let mut world = World::new();
    world.say(&["SEND destination:q n:1"]);
    for _ in 0..30 {
        assert_eq!(world.say(&["SUBSCRIBE id:1 destination:q ack:client"]), ["MESSAGE 1"]);
        assert_eq!(world.say(&["DISCONNECT receipt:r"]), ["RECEIPT r"]);
        world.reconnect();
    }
}

const ANY_FRAME: &str = "(SEND destination:(q|/topic/t|/temp-queue/x)( persistent:true)?( transaction:t)?\
    |SUBSCRIBE id:[12] destination:(q|/topic/t|/topic/#|/temp-queue/x)( ack:client)?( durable-subscription-name:d| browser:true)?\
    |UNSUBSCRIBE id:[12]( durable-subscription-name:d)?|N?ACK id:[2-4]:[0-2]( transaction:t)?\
    |(BEGIN|COMMIT|ABORT) transaction:t|DISCONNECT) receipt:r";

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, rng_seed: RngSeed::Fixed(22), ..ProptestConfig::default() })]

    #[test]
    fn every_frame_is_answered_or_ends_its_connection(writes in prop::collection::vec(prop::collection::vec(ANY_FRAME, 1..4), 1..30)) {
        let mut world = World::new();
        for frames in writes {
            let answers = world.say(&frames.iter().map(String::as_str).collect::<Vec<_>>());
            if world.adapter.is_closed() {
                world.reconnect();
            } else {
                prop_assert_eq!(answers.iter().filter(|answer| *answer == "RECEIPT r").count(), frames.len());
            }
        }
    }
}
