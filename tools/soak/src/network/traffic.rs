//! The producers and consumers of all streams. They share one thread, so the ledgers see their events in order.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use postroad_client::codec::Encode;
use postroad_client::codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_client::codec::state::Outcome;
use postroad_client::{Client, ConnectOptions, Credit, Delivery, Error, Outcomes, SenderOptions};
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep};

use super::ledger::{Id, Ledger, Order};
use crate::books::Violation;
use crate::clients::{End, TICK};
use crate::consumer::receiver_options;
use crate::control::{Control, Phase};
use crate::random::Random;

/// Producers wait at this backlog, so that a queue without a reachable consumer stays bounded.
const MOST_OWED: usize = 3_000;

/// Messages from one address to the queues that must each get all of them.
#[derive(Clone, Debug)]
pub(super) struct Stream {
    pub(super) address: String,
    pub(super) queues: Vec<String>,
    pub(super) producers: Vec<Placement>,
    /// The consumers of each queue.
    pub(super) consumers: Vec<Placement>,
    /// The message groups of each producer; 0 for messages without a group.
    pub(super) groups: u64,
    pub(super) order: Order,
}

/// Where a client connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Placement {
    /// Always to the broker with this index.
    At(usize),
    /// To a random broker, until the connection is lost.
    Anywhere,
    /// To another random broker every few seconds.
    Roaming,
}

/// What the clients share with the thread that injects faults.
#[derive(Debug)]
pub(super) struct Traffic<'s> {
    pub(super) control: Control,
    streams: &'s [Stream],
    endpoints: Vec<ConnectOptions>,
    /// In a cluster, producers resend what was not confirmed and rely on duplicate detection, and links may be refused.
    is_cluster: bool,
    producers: AtomicUsize,
    /// By the name of the queue.
    ledgers: HashMap<&'s str, Mutex<Ledger>>,
}

impl<'s> Traffic<'s> {
    pub(super) fn new(streams: &'s [Stream], endpoints: Vec<ConnectOptions>, is_cluster: bool) -> Self {
        let mut ledgers = HashMap::new();
        for stream in streams {
            ledgers.extend(
                stream.queues.iter().map(|queue| (queue.as_str(), Mutex::new(Ledger::new(stream.order)))),
            );
        }
        let producers = AtomicUsize::new(streams.iter().map(|stream| stream.producers.len()).sum());
        Self { control: Control::new(), streams, endpoints, is_cluster, producers, ledgers }
    }

    /// A violation ends the soak, so nothing is recorded after a panic.
    fn ledger(&self, queue: &str) -> MutexGuard<'_, Ledger> {
        self.ledgers[queue].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The sum of a counter over all queues.
    pub(super) fn total(&self, counter: fn(&Ledger) -> u64) -> u64 {
        self.ledgers.keys().map(|queue| counter(&self.ledger(queue))).sum()
    }

    pub(super) fn has_producers(&self) -> bool {
        self.producers.load(Ordering::Acquire) > 0
    }

    /// For each queue that still owes messages, the first of them.
    pub(super) fn missing(&self) -> Vec<String> {
        let missing = |queue: &&str| Some(format!("{queue}: {}", self.ledger(queue).check_complete().err()?));
        self.ledgers.keys().filter_map(missing).collect()
    }

    /// Checks that no queue has passed merely because nothing was sent to it.
    pub(super) fn check_all_streams_flowed(&self) -> Result<(), Violation> {
        match self.ledgers.keys().find(|queue| self.ledger(queue).confirmed == 0) {
            Some(queue) => Err(Violation::new(format!("{queue}: no message was confirmed"))),
            None => Ok(()),
        }
    }

    /// Runs all clients until the soak stops.
    pub(super) fn run_clients(&self, seed: u64) {
        let mut serial = 0;
        let mut actor = |stream, (index, &placement)| {
            serial += 1;
            Actor { traffic: self, stream, index, placement, serial, random: Random::new(seed, serial) }
        };
        let mut producers = Vec::new();
        let mut consumers = Vec::new();
        for stream in self.streams {
            producers.extend(stream.producers.iter().enumerate().map(|it| actor(stream, it).produce()));
            for queue in &stream.queues {
                consumers
                    .extend(stream.consumers.iter().enumerate().map(|it| actor(stream, it).consume(queue)));
            }
        }
        match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => drop(runtime.block_on(join(join_all(producers), join_all(consumers)))),
            Err(error) => self.control.fail(Violation::new(format!("no runtime for the clients: {error}"))),
        }
    }
}

/// One producer or consumer.
struct Actor<'t> {
    traffic: &'t Traffic<'t>,
    stream: &'t Stream,
    /// Its position among the producers, or among the consumers of its queue.
    index: usize,
    placement: Placement,
    /// Unique among all clients.
    serial: u64,
    random: Random,
}

/// The highest numbers of a producer.
#[derive(Default)]
struct Progress {
    sent: u64,
    confirmed: u64,
}

impl Actor<'_> {
    fn phase(&self) -> Phase {
        self.traffic.control.phase()
    }

    /// A connection, and the time at which a roaming client leaves it.
    async fn connect(&mut self) -> Result<(Client, Option<Instant>), Error> {
        let endpoint = match self.placement {
            Placement::At(index) => index,
            Placement::Anywhere | Placement::Roaming => self.random.index(self.traffic.endpoints.len()),
        };
        // A frozen member may still hold the previous connection under its id.
        let suffix = if self.traffic.is_cluster { self.random.next() } else { 0 };
        let container_id = format!("client-{}-{suffix}", self.serial);
        let options = ConnectOptions { container_id, ..self.traffic.endpoints[endpoint].clone() };
        let client = Client::connect(&options).await?;
        let stay = Duration::from_millis(self.random.between(500, 5_000));
        Ok((client, (self.placement == Placement::Roaming).then(|| Instant::now() + stay)))
    }

    /// A lost connection is expected. A refused link is not, except during the failover of a cluster.
    async fn after_session(&self, name: &str, session: Result<(), End>) {
        let fail = |text: String| self.traffic.control.fail(Violation::new(format!("{name}: {text}")));
        match session {
            Ok(()) => {}
            Err(End::Broken(violation)) => fail(violation.to_string()),
            Err(End::Lost(error @ (Error::LinkRefused { .. } | Error::LinkDetached(_))))
                if !self.traffic.is_cluster =>
            {
                fail(error.to_string());
            }
            Err(_) => sleep(TICK).await,
        }
    }

    async fn produce(mut self) {
        let mut progress = Progress::default();
        while self.phase() == Phase::Load {
            if self.traffic.is_cluster {
                progress.sent = progress.confirmed;
            }
            let session = self.send(&mut progress).await;
            self.after_session(&self.stream.address, session).await;
        }
        self.traffic.producers.fetch_sub(1, Ordering::AcqRel);
    }

    async fn send(&mut self, progress: &mut Progress) -> Result<(), End> {
        let (client, leaves_at) = self.connect().await?;
        let link = client.sender(&self.stream.address, SenderOptions::default()).await?;
        let first = progress.sent + 1;
        while self.phase() == Phase::Load && leaves_at.is_none_or(|time| Instant::now() < time) {
            let may_send =
                self.stream.queues.iter().all(|queue| self.traffic.ledger(queue).owed() < MOST_OWED);
            for _ in 0..if may_send { self.random.between(0, 4) } else { 0 } {
                let id = self.id(progress.sent + 1);
                if link.try_send(&[message(id, self.stream.groups > 0)], false)?.is_some() {
                    self.stream.queues.iter().for_each(|queue| self.traffic.ledger(queue).sent(id));
                    progress.sent += 1;
                }
            }
            while let Some(outcomes) = link.try_outcomes() {
                self.confirm(first, &outcomes, progress)?;
            }
            sleep(Duration::from_millis(self.random.between(2, 20))).await;
        }
        while link.open() > 0 && self.phase() != Phase::Stop {
            tokio::select! {
                outcomes = link.outcomes() => self.confirm(first, &outcomes?, progress)?,
                () = sleep(TICK) => {}
            }
        }
        Ok(client.close().await?)
    }

    /// A producer's messages go to its groups in turn.
    fn id(&self, number: u64) -> Id {
        let groups = self.stream.groups.max(1);
        Id { sequence: self.index as u64 * groups + number % groups, number }
    }

    /// `first` is the number of the first message on this link.
    fn confirm(&self, first: u64, outcomes: &Outcomes, progress: &mut Progress) -> Result<(), Violation> {
        if outcomes.outcome != Outcome::Accepted {
            return Err(Violation::new(format!("a message was not accepted: {:?}", outcomes.outcome)));
        }
        for number in first + outcomes.first..=first + outcomes.last {
            self.stream
                .queues
                .iter()
                .try_for_each(|queue| self.traffic.ledger(queue).confirmed(self.id(number)))?;
            progress.confirmed = progress.confirmed.max(number);
        }
        Ok(())
    }

    async fn consume(mut self, queue: &str) {
        while self.phase() != Phase::Stop {
            let received = self.receive(queue).await;
            // Before the close, which lets the broker deliver this consumer's messages to others.
            self.traffic.ledger(queue).disconnected(self.index);
            let session = match received {
                Ok(client) => client.close().await.map_err(End::from),
                Err(end) => Err(end),
            };
            self.after_session(queue, session).await;
        }
    }

    /// Consumes on one connection, and returns it when it is time to close it.
    async fn receive(&mut self, queue: &str) -> Result<Client, End> {
        let (client, leaves_at) = self.connect().await?;
        let credit = u32::try_from(self.random.between(1, 200)).unwrap_or(1);
        let receiver = client.receiver(queue, receiver_options(Credit::Auto(credit))).await?;
        let mut batch = Vec::new();
        let mut accepted = HashMap::new();
        loop {
            match self.phase() {
                Phase::Load if leaves_at.is_some_and(|time| Instant::now() >= time) => return Ok(client),
                Phase::Stop => return Ok(client),
                Phase::Load | Phase::Finish => {}
            }
            tokio::select! {
                taken = receiver.recv_many(&mut batch, 50) => {
                    taken?;
                    for delivery in batch.drain(..) {
                        let (id, is_flagged) = read(&delivery)?;
                        self.traffic.ledger(queue).received(id, self.index, is_flagged)?;
                        accepted.insert(delivery.number, id);
                        receiver.accept(delivery.number..=delivery.number)?;
                    }
                }
                range = receiver.settled() => {
                    for id in range?.filter_map(|delivery| accepted.remove(&delivery)) {
                        self.traffic.ledger(queue).acknowledged(id);
                    }
                }
                () = sleep(TICK) => {}
            }
        }
    }
}

/// Most bodies are small, and some take several frames.
fn body(id: Id) -> Body {
    let repeats =
        if id.number.is_multiple_of(97) { 12_000 } else { usize::from(id.number.to_le_bytes()[0] % 64) };
    Body::Data(vec![(id.number ^ id.sequence << 32).to_le_bytes().repeat(repeats).into()])
}

fn message(id: Id, has_group: bool) -> Bytes {
    let header = Header { durable: true, ..Header::default() };
    let properties = Properties {
        message_id: Some(MessageId::String(format!("{}/{}", id.sequence, id.number))),
        group_id: has_group.then(|| format!("group-{}", id.sequence)),
        ..Properties::default()
    };
    Message { header: Some(header), properties: Some(properties), body: body(id), ..Message::default() }
        .to_bytes()
}

/// The id of a delivery, and whether it is flagged as a possible redelivery.
fn read(delivery: &Delivery) -> Result<(Id, bool), Violation> {
    let message =
        delivery.message().map_err(|e| Violation::new(format!("a delivery can't be decoded: {e}")))?;
    let message_id = message.properties.and_then(|properties| properties.message_id);
    let parse = |text: &str| {
        let (sequence, number) = text.split_once('/')?;
        Some(Id { sequence: sequence.parse().ok()?, number: number.parse().ok()? })
    };
    if let Some(MessageId::String(text)) = &message_id
        && let Some(id) = parse(text)
        && message.body == body(id)
    {
        return Ok((id, message.header.is_some_and(|header| header.delivery_count > 0)));
    }
    Err(Violation::new(format!("a message is unexpected or corrupt: its id is {message_id:?}")))
}
