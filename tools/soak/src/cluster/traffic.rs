//! Producers and consumers that connect to any member, again and again.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use postroad_client::codec::Encode;
use postroad_client::codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_client::codec::state::Outcome;
use postroad_client::{Client, ConnectOptions, Credit, Delivery, SenderOptions};
use tokio::time::sleep;

use super::checker::Checker;
use crate::books::Violation;
use crate::clients::{End, TICK};
use crate::consumer::receiver_options;
use crate::control::{Control, Phase};
use crate::random::Random;

/// Where each stream is sent to, and where it is read: a queue, a join, an exclusive and a shared named object.
pub(super) const STREAMS: [(&str, &str); 4] =
    [("jobs", "jobs"), ("news", "copies"), ("rates", "rates::desk"), ("orders", "orders::team")];

/// The definitions for the streams.
pub(super) const DEFINITIONS: &str = r#"
[[queue]]
name = "jobs"
publisher_dedupe = "message-id"
max_delivery_attempts = -1

[[queue]]
name = "copies"
max_delivery_attempts = -1

[[channel]]
name = "news"
publisher_dedupe = "message-id"
retention = "interest"

[[join]]
source = "news"
destination = "copies"

[[channel]]
name = "rates"
publisher_dedupe = "message-id"
retention = "interest"
named_object = [{ name = "desk", max_delivery_attempts = -1 }]

[[channel]]
name = "orders"
publisher_dedupe = "message-id"
retention = "interest"
named_object = [{ name = "team", type = "shared", max_delivery_attempts = -1 }]
"#;

/// Messages that a producer may be ahead of its consumer.
const AHEAD: u64 = 2_000;

/// What the clients share with the one who breaks things.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) control: Control,
    pub(super) members: Vec<ConnectOptions>,
    pub(super) checkers: Mutex<[Checker; STREAMS.len()]>,
}

impl Shared {
    /// A broken promise ends the soak, so nobody writes in them after a panic.
    pub(super) fn checkers(&self) -> MutexGuard<'_, [Checker; STREAMS.len()]> {
        self.checkers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The producer or the consumer of a stream.
pub(super) struct Actor<'s> {
    pub(super) shared: &'s Shared,
    pub(super) stream: usize,
    pub(super) produces: bool,
    pub(super) random: Random,
}

impl Actor<'_> {
    fn note<T>(&self, note: impl FnOnce(&mut Checker) -> T) -> T {
        note(&mut self.shared.checkers()[self.stream])
    }

    fn goes_on(&self) -> bool {
        self.shared.control.phase() < if self.produces { Phase::Finish } else { Phase::Stop }
    }

    /// Works until the soak is over.
    pub(super) async fn run(mut self) {
        while self.goes_on() {
            if let Err(End::Broken(violation)) = self.session().await {
                self.shared.control.fail(Violation::new(format!("{}: {violation}", STREAMS[self.stream].1)));
            }
            sleep(TICK).await;
        }
    }

    async fn session(&mut self) -> Result<(), End> {
        let member = super::pick(&mut self.random, self.shared.members.len());
        let container_id = format!("client-{}", self.random.between(0, 1 << 40));
        let client =
            Client::connect(&ConnectOptions { container_id, ..self.shared.members[member].clone() }).await?;
        if self.produces { self.send(&client).await } else { self.receive(&client).await }
    }

    /// Begins with the first message that is not confirmed.
    async fn send(&mut self, client: &Client) -> Result<(), End> {
        let link = client.sender(STREAMS[self.stream].0, SenderOptions::default()).await?;
        let first = self.note(|checker| checker.confirmed) + 1;
        let mut next = first;
        while self.goes_on() {
            for _ in 0..self.random.between(0, 4) {
                if next < self.note(|checker| checker.received) + AHEAD {
                    self.note(|checker| checker.sent(next));
                    next += u64::from(link.try_send(&[message(next)], false)?.is_some());
                }
            }
            while let Some(outcomes) = link.try_outcomes() {
                if outcomes.outcome != Outcome::Accepted {
                    return Err(
                        Violation::new(format!("a message was not taken: {:?}", outcomes.outcome)).into()
                    );
                }
                self.note(|checker| checker.confirmed = checker.confirmed.max(first + outcomes.last));
            }
            sleep(TICK).await;
        }
        Ok(())
    }

    async fn receive(&mut self, client: &Client) -> Result<(), End> {
        let credit = u32::try_from(self.random.between(20, 200)).unwrap_or(1);
        let receiver =
            client.receiver(STREAMS[self.stream].1, receiver_options(Credit::Auto(credit))).await?;
        let (mut batch, mut accepted) = (Vec::new(), HashMap::new());
        while self.goes_on() {
            tokio::select! {
                taken = receiver.recv_many(&mut batch, 50) => {
                    taken?;
                    for delivery in batch.drain(..) {
                        let (number, flagged) = read(&delivery)?;
                        self.note(|checker| checker.came(number, flagged))?;
                        accepted.insert(delivery.number, number);
                        receiver.accept(delivery.number..=delivery.number)?;
                    }
                }
                range = receiver.settled() => {
                    for number in range?.filter_map(|delivery| accepted.remove(&delivery)) {
                        self.note(|checker| checker.finished(number))?;
                    }
                }
                () = sleep(TICK) => {}
            }
        }
        Ok(())
    }
}

/// Mostly small ones, some of several frames.
fn body(number: u64) -> Body {
    let times = if number.is_multiple_of(97) { 12_000 } else { usize::from(number.to_le_bytes()[0]) };
    Body::Data(vec![number.to_le_bytes().repeat(times).into()])
}

fn message(number: u64) -> Bytes {
    let header = Some(Header { durable: true, ..Header::default() });
    let properties = Some(Properties { message_id: Some(MessageId::Ulong(number)), ..Properties::default() });
    Message { header, properties, body: body(number), ..Message::default() }.to_bytes()
}

/// A message's number, and whether it is flagged as one that may have come before.
fn read(delivery: &Delivery) -> Result<(u64, bool), Violation> {
    let message = delivery.message().map_err(|e| Violation::new(format!("a delivery is no message: {e}")))?;
    let flagged = message.header.is_some_and(|header| header.delivery_count > 0);
    match message.properties.and_then(|properties| properties.message_id) {
        Some(MessageId::Ulong(number)) if message.body == body(number) => Ok((number, flagged)),
        other => Err(Violation::new(format!("unexpected: nobody sent this message with the id {other:?}"))),
    }
}
