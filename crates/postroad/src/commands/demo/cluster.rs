//! `postroad demo cluster`: three members on this machine, whose leader is killed again and again under load.

use super::members::Members;
use super::network::number_of;
use super::say;
use postroad_amqp_codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_amqp_codec::state::Outcome;
use postroad_amqp_codec::{Encode, Value};
use postroad_client::{Client, ConnectOptions, ReceiverOptions, SenderOptions};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, interval, sleep, timeout};

/// How often the leader is killed, and how long clients work before each time.
const KILLS: u32 = 4;
const WORK: Duration = Duration::from_secs(3);
/// How long a killed member stays away.
const FAILOVER: Duration = Duration::from_millis(2_500);
/// How often messages are sent, and how many at once.
const PACE: Duration = Duration::from_millis(5);
const AT_ONCE: usize = 10;
/// Messages that wait for their confirmation at most.
const WINDOW: usize = 2_000;
/// How long a client waits before it tries the next address.
const REST: Duration = Duration::from_millis(50);
/// How long all of it may take.
const LONGEST: Duration = Duration::from_secs(120);

const INTRODUCTION: &str = "\
A cluster of three members, each a separate process with its own storage. A producer and a consumer use the queue
'orders', and fail over to another member when disconnected. The leader is repeatedly killed (kill -9),
and rejoins as a follower.
";
const DEFINITIONS: &str = "[[queue]]\nname = \"orders\"\npublisher_dedupe = \"message-id\"\n";

/// Results that the clients share.
#[derive(Debug, Default)]
struct Books {
    /// Nothing new is sent.
    closed: bool,
    sent: u64,
    confirmed: BTreeSet<u64>,
    /// How often each message came, and how often without the flag of a repetition.
    received: BTreeMap<u64, (u64, u64)>,
    /// Since when nothing was confirmed.
    quiet_since: Option<Instant>,
    /// The longest time without a confirmation since the last kill.
    longest: Duration,
}

impl Books {
    fn confirm(&mut self, number: u64) {
        self.confirmed.insert(number);
        let now = Instant::now();
        if let Some(since) = self.quiet_since.replace(now) {
            self.longest = self.longest.max(now - since);
        }
    }

    /// Confirmed and never received; received again without a word that it may be a repetition; received again with it.
    fn faults(&self) -> [usize; 3] {
        let lost = self.confirmed.iter().filter(|number| !self.received.contains_key(number)).count();
        let doubled = self.received.values().filter(|(_, unflagged)| *unflagged > 1).count();
        let again = self.received.values().filter(|(times, unflagged)| *times > 1 && *unflagged < 2).count();
        [lost, doubled, again]
    }
}

/// The clients of the demonstration.
#[derive(Clone, Debug)]
struct Clients {
    urls: Vec<String>,
    books: Arc<Mutex<Books>>,
}

impl Clients {
    fn books(&self) -> MutexGuard<'_, Books> {
        self.books.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn connect(&self, attempt: usize) -> Result<Client, Box<dyn Error>> {
        let url = self.urls[attempt % self.urls.len()].parse()?;
        Ok(Client::connect(&ConnectOptions::new(url)).await?)
    }

    /// Sends, over one connection after the other, until everything is confirmed.
    async fn produce(&self) {
        let mut unconfirmed = BTreeSet::new();
        for attempt in 0.. {
            match self.produce_over(attempt, &mut unconfirmed).await {
                Ok(()) => return,
                Err(_) => sleep(REST).await,
            }
        }
    }

    async fn produce_over(
        &self,
        attempt: usize,
        unconfirmed: &mut BTreeSet<u64>,
    ) -> Result<(), Box<dyn Error>> {
        let client = self.connect(attempt).await?;
        let sender = client.sender("orders", SenderOptions::default()).await?;
        let (mut again, mut numbers): (VecDeque<u64>, Vec<u64>) =
            (unconfirmed.iter().copied().collect(), Vec::new());
        let mut pace = interval(PACE);
        loop {
            pace.tick().await;
            for _ in 0..AT_ONCE {
                let is_open = !self.books().closed && unconfirmed.len() < WINDOW;
                let next = again.front().copied().or_else(|| is_open.then(|| self.books().sent + 1));
                let Some(number) = next else { break };
                if sender.try_send(&[order(number).to_bytes()], false)?.is_none() {
                    break;
                }
                numbers.push(number);
                unconfirmed.insert(number);
                if again.pop_front().is_none() {
                    self.books().sent = number;
                }
            }
            while let Some(told) = sender.try_outcomes() {
                if told.outcome != Outcome::Accepted {
                    return Err(format!("a message was not accepted: {:?}", told.outcome).into());
                }
                for delivery in told.first..=told.last {
                    let number = numbers[usize::try_from(delivery)?];
                    unconfirmed.remove(&number);
                    self.books().confirm(number);
                }
            }
            if self.books().closed && unconfirmed.is_empty() {
                return Ok(());
            }
            if let Ok(error) = timeout(Duration::ZERO, client.failed()).await {
                return Err(error.into());
            }
        }
    }

    /// Receives, over one connection after the other, until all that was confirmed has come.
    async fn consume(&self) {
        for attempt in 1.. {
            match self.consume_over(attempt).await {
                Ok(()) => return,
                Err(_) => sleep(REST).await,
            }
        }
    }

    async fn consume_over(&self, attempt: usize) -> Result<(), Box<dyn Error>> {
        let client = self.connect(attempt).await?;
        let receiver = client.receiver("orders", ReceiverOptions::default()).await?;
        let mut batch = Vec::new();
        loop {
            // Nothing may come for a while; then it is to be seen whether all is there.
            let taken = timeout(Duration::from_millis(200), receiver.recv_many(&mut batch, 100)).await;
            taken.unwrap_or(Ok(0))?;
            for delivery in batch.drain(..) {
                let header = delivery.message()?.header.unwrap_or_default();
                let mut books = self.books();
                let seen = books.received.entry(number_of(&delivery)?).or_default();
                seen.0 += 1;
                seen.1 += u64::from(header.delivery_count == 0);
                drop(books);
                receiver.accept(delivery.number..=delivery.number)?;
            }
            let books = self.books();
            let is_over = books.closed && books.confirmed.len() as u64 == books.sent;
            if is_over && books.received.len() as u64 >= books.sent {
                return Ok(());
            }
        }
    }
}

/// A persistent message that the broker knows again by its message-id.
fn order(number: u64) -> Message {
    Message {
        header: Some(Header { durable: true, ..Header::default() }),
        properties: Some(Properties { message_id: Some(MessageId::Ulong(number)), ..Properties::default() }),
        body: Body::Value(Value::Ulong(number)),
        ..Message::default()
    }
}

/// Runs the demonstration.
pub(super) fn run() -> Result<(), Box<dyn Error>> {
    say(INTRODUCTION)?;
    let mut members = Members::start(DEFINITIONS)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let clients = Clients { urls: members.urls(), books: Arc::default() };
    let working = clients.clone();
    let work = std::thread::spawn(move || {
        let work = async { tokio::join!(working.produce(), working.consume()) };
        // Messages that are missing after this time show in the report.
        runtime.block_on(async { timeout(LONGEST, work).await.is_ok() })
    });
    say("  killed        sent  confirmed   received   confirmations paused")?;
    for _ in 0..KILLS {
        std::thread::sleep(WORK);
        clients.books().longest = Duration::ZERO;
        let killed = members.kill_leader()?;
        // Time for an election and for the clients to find the new leader.
        std::thread::sleep(FAILOVER);
        members.run(killed)?;
        let books = clients.books();
        let (sent, confirmed, received) = (books.sent, books.confirmed.len(), books.received.len());
        let gap = books.longest.as_secs_f64();
        drop(books);
        say(&format!("  member {}  {sent:>7}  {confirmed:>9}  {received:>9}   for {gap:.1} s", killed + 1))?;
    }
    clients.books().closed = true;
    let ended = work.join().map_err(|_| "the client thread panicked")?;
    drop(members);
    if !ended {
        say("  the clients did not finish")?;
    }
    report(&clients.books())
}

fn report(books: &Books) -> Result<(), Box<dyn Error>> {
    let [lost, doubled, again] = books.faults();
    say(&format!(
        "\n  confirmed {}, received {}, lost {lost}, duplicated {doubled}, flagged as 'redelivered' {again}",
        books.confirmed.len(),
        books.received.len(),
    ))?;
    if lost + doubled > 0 {
        return Err("messages were lost or duplicated".into());
    }
    Ok(say(
        "\nNo confirmed message was lost, and no message was delivered twice without the redelivered flag.",
    )?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_is_counted() {
        let books = Books {
            confirmed: (1..=4).collect(),
            received: [(1, (1, 1)), (2, (2, 1)), (3, (2, 2))].into(),
            ..Books::default()
        };
        assert_eq!(books.faults(), [1, 1, 1], "4 is lost, 3 came twice, 2 came again with its flag");
    }
}
