//! Clients that send or consume at one broker for a while, and then at another one.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use postroad_client::codec::Encode;
use postroad_client::codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_client::codec::state::Outcome;
use postroad_client::{Client, ConnectOptions, Credit, Delivery, Error, Outcomes, SenderOptions};
use tokio::time::{Instant, sleep};

use super::book::{Book, Name};
use super::brokers::QUEUES;
use crate::books::Violation;
use crate::clients::{End, TICK};
use crate::consumer::receiver_options;
use crate::control::{Control, Phase};
use crate::random::Random;

/// Messages that may be owed before producers wait: a queue without consumers must not grow without end.
const MOST_OWED: usize = 3_000;

/// What all clients share with the one who kills brokers.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) control: Control,
    /// Producers at work.
    pub(super) producing: AtomicUsize,
    books: Mutex<Vec<Book>>,
}

impl Shared {
    pub(super) fn new(producers: usize) -> Self {
        let books = (0..QUEUES).map(|_| Book::default()).collect();
        Self { control: Control::new(), producing: AtomicUsize::new(producers), books: Mutex::new(books) }
    }

    /// The books. A broken promise ends the soak, so nobody writes in them after a panic.
    pub(super) fn books(&self) -> MutexGuard<'_, Vec<Book>> {
        self.books.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A client of one queue.
#[derive(Debug)]
pub(super) struct Actor {
    pub(super) shared: Arc<Shared>,
    pub(super) queue: usize,
    /// Its number among the clients of this queue.
    pub(super) index: usize,
    /// How it connects to each broker.
    pub(super) options: Vec<ConnectOptions>,
    pub(super) random: Random,
}

impl Actor {
    fn write<T>(&self, write: impl FnOnce(&mut Book) -> T) -> T {
        write(&mut self.shared.books()[self.queue])
    }

    fn address(&self) -> String {
        format!("orders-{}", self.queue)
    }

    async fn connect(&mut self) -> Result<Client, Error> {
        let at = usize::try_from(self.random.between(0, self.options.len() as u64 - 1)).unwrap_or_default();
        Client::connect(&self.options[at]).await
    }

    /// Notes how a session ended.
    async fn ended(&self, end: End) {
        let refused = |error: &Error| matches!(error, Error::LinkRefused { .. } | Error::LinkDetached(_));
        match end {
            End::Done => {}
            End::Broken(violation) => {
                self.shared.control.fail(Violation::new(format!("{}: {violation}", self.address())));
            }
            End::Lost(error) if refused(&error) => {
                self.shared.control.fail(Violation::new(format!("{}: {error}", self.address())));
            }
            // Brokers come and go.
            End::Lost(_) | End::Cut => sleep(TICK).await,
        }
    }

    /// Sends messages for as long as there is load; what is not confirmed when a connection is lost is not sent again.
    pub(super) async fn produce(mut self) {
        let mut last = 0;
        while self.shared.control.phase() == Phase::Load {
            let end = self.send(&mut last).await.err().unwrap_or(End::Done);
            self.ended(end).await;
        }
        self.shared.producing.fetch_sub(1, Ordering::AcqRel);
    }

    async fn send(&mut self, last: &mut u64) -> Result<(), End> {
        let client = self.connect().await?;
        let link = client.sender(&self.address(), SenderOptions::default()).await?;
        let (before, sender) = (*last, self.index);
        let confirm = |actor: &Self, outcomes: &Outcomes| {
            if outcomes.outcome != Outcome::Accepted {
                return Err(End::Broken(Violation::new(format!(
                    "a message was not taken: {:?}",
                    outcomes.outcome
                ))));
            }
            for number in outcomes.first..=outcomes.last {
                actor.write(|book| book.confirmed((sender, before + number + 1)));
            }
            Ok(())
        };
        let leaves = Instant::now() + Duration::from_millis(self.random.between(500, 5_000));
        while self.shared.control.phase() == Phase::Load && Instant::now() < leaves {
            let may_send = self.write(|book| book.owed() < MOST_OWED);
            for _ in 0..if may_send { self.random.between(0, 5) } else { 0 } {
                if link.try_send(&[message(sender, *last + 1)], false)?.is_some() {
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

    /// Consumes at one broker after the other.
    pub(super) async fn consume(mut self) {
        while self.shared.control.phase() != Phase::Stop {
            let end = self.receive().await.err().unwrap_or(End::Done);
            self.write(|book| book.left(self.index));
            self.ended(end).await;
        }
    }

    async fn receive(&mut self) -> Result<(), End> {
        let client = self.connect().await?;
        let credit = u32::try_from(self.random.between(1, 100)).unwrap_or(1);
        let receiver = client.receiver(&self.address(), receiver_options(Credit::Auto(credit))).await?;
        let leaves = Instant::now() + Duration::from_millis(self.random.between(500, 5_000));
        let (mut batch, mut accepted) = (Vec::new(), HashMap::new());
        loop {
            match self.shared.control.phase() {
                Phase::Load if Instant::now() < leaves => {}
                // At the end everybody stays where he is.
                Phase::Finish => {}
                Phase::Load | Phase::Stop => break,
            }
            tokio::select! {
                taken = receiver.recv_many(&mut batch, 50) => {
                    taken?;
                    for delivery in batch.drain(..) {
                        let message = read(&delivery)?;
                        self.write(|book| book.received(message, self.index))?;
                        accepted.insert(delivery.number, message);
                        receiver.accept(delivery.number..=delivery.number)?;
                    }
                }
                range = receiver.settled() => {
                    for message in range?.filter_map(|delivery| accepted.remove(&delivery)) {
                        self.write(|book| book.finished(message));
                    }
                }
                () = sleep(TICK) => {}
            }
        }
        // What was not accepted comes to somebody else as soon as the broker hears of it.
        self.write(|book| book.left(self.index));
        Ok(client.close().await?)
    }
}

fn message(sender: usize, number: u64) -> Bytes {
    let id = MessageId::String(format!("{sender}/{number}"));
    let message = Message {
        header: Some(Header { durable: true, ..Header::default() }),
        properties: Some(Properties { message_id: Some(id), ..Properties::default() }),
        body: Body::Data(vec![vec![b'.'; 200].into()]),
        ..Message::default()
    };
    message.to_bytes()
}

/// Who sent a message, and its number.
fn read(delivery: &Delivery) -> Result<Name, Violation> {
    let message = delivery.message().map_err(|e| Violation::new(format!("a delivery is no message: {e}")))?;
    let id = match message.properties.and_then(|properties| properties.message_id) {
        Some(MessageId::String(id)) => id,
        other => return Err(Violation::new(format!("a message came that nobody sent: {other:?}"))),
    };
    let parts =
        id.split_once('/').and_then(|(sender, number)| Some((sender.parse().ok()?, number.parse().ok()?)));
    parts.ok_or_else(|| Violation::new(format!("a message came that nobody sent: message-id {id:?}")))
}
