//! Neighbours that say nonsense of the network, or too much.

use super::neighbours::{Neighbour, ends_the_link, shown, start};
use super::peer::transfer;
use postroad_amqp_codec::Encode;
use postroad_amqp_codec::message::{Body, Message};
use postroad_amqp_codec::performative::Transfer;
use postroad_model::definition::LinkSettings;
use postroad_model::id::BrokerId;
use postroad_network::{Changes, Control, Key, LinkState, Reach, Say, Value, Wanted};
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a client may wait for the answer to a message while a neighbour floods the broker.
const HELD_UP: Duration = Duration::from_secs(2);

/// Entries of a broker behind the neighbour.
fn changes(after: u64, entries: Vec<(u64, Key, Option<Value>)>) -> Changes {
    let upto = entries.last().map_or(after, |(number, ..)| *number);
    Changes {
        broker: BrokerId([9; 16]),
        name: "far".into(),
        incarnation: 1,
        after,
        upto,
        newest: upto,
        entries,
    }
}

impl Neighbour {
    /// Says something of the network; false if the broker has hung up.
    fn says_of_network(&mut self, id: u32, changes: Changes) -> bool {
        let mut words = Vec::new();
        Control::Table(Say::Changes { reach: Reach::Wide, changes }).encode(&mut words);
        let message = Message { body: Body::Data(vec![words.into()]), ..Message::default() }.to_bytes();
        let mut pieces = message.chunks(60_000).peekable();
        while let Some(piece) = pieces.next() {
            let transfer = Transfer { settled: Some(true), more: pieces.peek().is_some(), ..transfer(0, id) };
            if self.0.socket.write_all(&super::peer::frame(0, &transfer, piece)).is_err() {
                return false;
            }
        }
        true
    }
}

#[test]
fn a_neighbour_that_contradicts_itself_is_cut_off() {
    ends_the_link("sent invalid routing information", |neighbour| {
        neighbour.attach_to("$control");
        let entry = |number| (number, Key::Queue("q".into()), Some(Value::Wanted(Wanted::new(1, []))));
        neighbour.says_of_network(0, changes(0, vec![entry(2), entry(1)]));
    });
}

#[test]
fn a_neighbour_that_tells_more_than_there_is_room_for_is_cut_off() {
    let broker = start("");
    let mut witness = broker.witness();
    let mut neighbour = Neighbour::connect(&broker);
    neighbour.attach_to("$control");
    let (mut number, mut slowest) = (0, Duration::ZERO);
    for id in 0..1_000 {
        // Selectors are long, and so are few entries.
        let entries = (1..=200).map(|more| {
            let selector = format!("x = '{}'", "y".repeat(4_000));
            let wanted = Some(Value::Wanted(Wanted::new(1, [selector.into()])));
            (number + more, Key::Queue(format!("flood.{}", number + more).into()), wanted)
        });
        if !neighbour.says_of_network(id, changes(number, entries.collect())) {
            break;
        }
        number += 200;
        let asked = Instant::now();
        witness.goes_on();
        slowest = slowest.max(asked.elapsed());
    }
    let said = "the entries of all brokers exceed";
    broker.wait_for_all(&["link is down", said]);
    assert!(shown(&broker).contains(said));
    assert!(slowest < HELD_UP, "a client waited for {slowest:?}");
    assert!(broker.peak() < 600 << 20, "{} bytes", broker.peak());
}

#[test]
fn a_neighbour_whose_links_come_and_go_all_the_time_holds_nobody_up() {
    let broker = start("");
    let mut witness = broker.witness();
    let mut neighbour = Neighbour::connect(&broker);
    neighbour.attach_to("$control");
    let link = |to| Value::Link(Arc::new(LinkState::new(BrokerId([to; 16]), &LinkSettings::default())));
    let mut slowest = Duration::ZERO;
    for id in 0..1_000_u32 {
        let state = (id % 2 == 0).then_some(link(7));
        let entry = (u64::from(id) + 1, Key::Link("to B".into()), state);
        assert!(neighbour.says_of_network(id, changes(u64::from(id), vec![entry])));
        if id % 20 == 0 {
            let asked = Instant::now();
            witness.goes_on();
            slowest = slowest.max(asked.elapsed());
        }
    }
    assert!(slowest < HELD_UP, "a client waited for {slowest:?}");
    assert!(shown(&broker).contains("running"));
}
