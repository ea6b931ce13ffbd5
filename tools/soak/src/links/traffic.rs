//! Six streams of messages from one end of the row to the other, with their producers and consumers.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use postroad_client::codec::Encode;
use postroad_client::codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_client::codec::state::Outcome;
use postroad_client::{Client, ConnectOptions, Credit, Delivery, Error, Outcomes, SenderOptions};
use tokio::time::sleep;

use super::promises::{SENDERS, Stream};
use crate::books::Violation;
use crate::clients::{End, TICK};
use crate::consumer::receiver_options;
use crate::control::{Control, Phase};
use crate::random::Random;

/// Each direction, with the brokers from its beginning to its end.
pub(super) const DIRECTIONS: [(&str, [&str; 3]); 2] = [("east", ["a", "b", "c"]), ("west", ["c", "b", "a"])];

/// How messages get to the other end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Sent to a queue of the last broker.
    Mail,
    /// Published to a channel, and brought by two joins.
    News,
    /// Sent to a queue of the first broker, and forwarded since its consumer is at the last one.
    Jobs,
}

/// A stream, and who is at its ends.
#[derive(Clone, Debug)]
pub(super) struct Way {
    /// Where its producers send to.
    address: String,
    /// What its consumer reads.
    pub(super) queue: String,
    /// The place of the first and the last broker.
    pub(super) ends: (usize, usize),
}

/// All streams.
pub(super) fn ways() -> Vec<Way> {
    let kinds = [(Kind::Mail, "mail"), (Kind::News, "news"), (Kind::Jobs, "jobs")];
    let ways = DIRECTIONS.into_iter().zip([(0, 2), (2, 0)]).flat_map(|((direction, [_, _, to]), ends)| {
        kinds.map(|(kind, name)| {
            let queue = format!("{name}-{direction}");
            let address = if kind == Kind::Mail { format!("{queue}@{to}") } else { queue.clone() };
            Way { address, queue, ends }
        })
    });
    ways.collect()
}

/// What all clients share with the one who kills brokers.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) control: Control,
    /// Producers at work.
    pub(super) producing: AtomicUsize,
    streams: Mutex<Vec<Stream>>,
}

impl Shared {
    pub(super) fn new(streams: usize) -> Self {
        let producing = AtomicUsize::new(streams * SENDERS);
        let streams = (0..streams).map(|_| Stream::default()).collect();
        Self { control: Control::new(), producing, streams: Mutex::new(streams) }
    }

    /// The books. A broken promise ends the soak, so nobody writes in them after a panic.
    pub(super) fn streams(&self) -> MutexGuard<'_, Vec<Stream>> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A client of one stream.
#[derive(Debug)]
pub(super) struct Actor {
    pub(super) shared: Arc<Shared>,
    pub(super) way: Way,
    /// The place of its stream.
    pub(super) stream: usize,
    pub(super) options: ConnectOptions,
    pub(super) random: Random,
}

impl Actor {
    fn write<T>(&self, write: impl FnOnce(&mut Stream) -> Result<T, Violation>) -> Result<T, End> {
        let mut streams = self.shared.streams();
        let stream = streams.get_mut(self.stream).ok_or_else(|| Violation::new("no such stream".into()))?;
        write(stream).map_err(|violation| Violation::new(format!("{}: {violation}", self.way.queue)).into())
    }

    /// Notes how a session ended; whether there is to be another one.
    async fn ended(&self, end: End) -> bool {
        let refused = |error: &Error| matches!(error, Error::LinkRefused { .. } | Error::LinkDetached(_));
        match end {
            End::Done => return false,
            End::Broken(violation) => self.shared.control.fail(violation),
            End::Lost(error) if refused(&error) => {
                self.shared.control.fail(Violation::new(format!("{}: {error}", self.way.queue)));
            }
            // Brokers come and go.
            End::Lost(_) | End::Cut => sleep(TICK).await,
        }
        true
    }

    /// Sends messages for as long as there is load; what is not confirmed when a connection is lost is not sent again.
    pub(super) async fn produce(mut self, sender: usize) {
        let mut last = 0;
        while self.shared.control.phase() == Phase::Load {
            let end = self.send(sender, &mut last).await.err().unwrap_or(End::Done);
            if !self.ended(end).await {
                break;
            }
        }
        self.shared.producing.fetch_sub(1, Ordering::AcqRel);
    }

    async fn send(&mut self, sender: usize, last: &mut u64) -> Result<(), End> {
        let client = Client::connect(&self.options).await?;
        let link = client.sender(&self.way.address, SenderOptions::default()).await?;
        let before = *last;
        let confirm = |actor: &Self, outcomes: &Outcomes| {
            if outcomes.outcome != Outcome::Accepted {
                let text = format!("{}: a message was not taken: {:?}", actor.way.address, outcomes.outcome);
                return Err(Violation::new(text).into());
            }
            let mut numbers = outcomes.first..=outcomes.last;
            actor.write(|stream| numbers.try_for_each(|number| stream.confirmed(sender, before + number + 1)))
        };
        while self.shared.control.phase() == Phase::Load {
            // A stream whose way is cut does not grow without end.
            let is_far_ahead = self.write(|stream| Ok(stream.owed() > 5_000))?;
            for _ in 0..if is_far_ahead { 0 } else { self.random.between(0, 4) } {
                if link.try_send(&[self.message(sender, *last + 1)], false)?.is_some() {
                    *last += 1;
                }
            }
            while let Some(outcomes) = link.try_outcomes() {
                confirm(self, &outcomes)?;
            }
            sleep(Duration::from_millis(self.random.between(2, 12))).await;
        }
        while link.open() > 0 {
            confirm(self, &link.outcomes().await?)?;
        }
        Ok(client.close().await?)
    }

    /// Mostly small ones, some of several frames.
    fn message(&mut self, sender: usize, number: u64) -> Bytes {
        let size = if self.random.happens(10) { 100_000 } else { self.random.between(0, 400) };
        let body = vec![b'.'; usize::try_from(size).unwrap_or_default()];
        let id = MessageId::String(format!("{sender}/{number}"));
        let message = Message {
            header: Some(Header { durable: true, ..Header::default() }),
            properties: Some(Properties { message_id: Some(id), ..Properties::default() }),
            body: Body::Data(vec![body.into()]),
            ..Message::default()
        };
        message.to_bytes()
    }

    /// Receives until nothing more is wanted.
    pub(super) async fn consume(mut self) {
        loop {
            let end = self.receive().await.err().unwrap_or(End::Done);
            if !self.ended(end).await || self.shared.control.phase() == Phase::Stop {
                return;
            }
        }
    }

    async fn receive(&mut self) -> Result<(), End> {
        let client = Client::connect(&self.options).await?;
        let credit = u32::try_from(self.random.between(1, 200)).unwrap_or(1);
        let receiver = client.receiver(&self.way.queue, receiver_options(Credit::Auto(credit))).await?;
        self.write(|stream| {
            stream.attached();
            Ok(())
        })?;
        let (mut batch, mut accepted) = (Vec::new(), HashMap::new());
        while self.shared.control.phase() != Phase::Stop {
            tokio::select! {
                taken = receiver.recv_many(&mut batch, 50) => {
                    taken?;
                    for delivery in batch.drain(..) {
                        let (sender, number) = read(&delivery)?;
                        self.write(|stream| stream.received(sender, number))?;
                        accepted.insert(delivery.number, (sender, number));
                        receiver.accept(delivery.number..=delivery.number)?;
                    }
                }
                range = receiver.settled() => {
                    for (sender, number) in range?.filter_map(|delivery| accepted.remove(&delivery)) {
                        self.write(|stream| stream.finished(sender, number))?;
                    }
                }
                () = sleep(TICK) => {}
            }
        }
        Ok(client.close().await?)
    }
}

/// Who sent a message, and its number.
fn read(delivery: &Delivery) -> Result<(usize, u64), Violation> {
    let message = delivery.message().map_err(|e| Violation::new(format!("a delivery is no message: {e}")))?;
    let id = match message.properties.and_then(|properties| properties.message_id) {
        Some(MessageId::String(id)) => id,
        other => return Err(Violation::new(format!("a message came that nobody sent: {other:?}"))),
    };
    let parts =
        id.split_once('/').and_then(|(sender, number)| Some((sender.parse().ok()?, number.parse().ok()?)));
    let known = parts.filter(|(sender, _)| *sender < SENDERS);
    known.ok_or_else(|| Violation::new(format!("a message came that nobody sent: message-id {id:?}")))
}
