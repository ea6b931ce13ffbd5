//! `postroad demo mesh`: six brokers, seven links, and which way messages take from a producer to the only consumer.

use super::network::{Network, link_from, link_to, number_of, numbered};
use super::say;
use postroad_api::LinkView;
use postroad_client::{Credit, Receiver, ReceiverOptions, Sender, SenderOptions};
use postroad_config::Definition;
use postroad_model::definition::LinkSettings;
use postroad_model::settings::QueueSettings;
use postroad_proxy::{Line, Proxy};
use std::cell::RefCell;
use std::error::Error;
use std::io::{IsTerminal, Write};
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{interval, sleep, timeout};

/// The brokers, in the order in which they start.
const BROKERS: [&str; 6] = ["A", "B", "C", "D", "E", "F"];
/// The links; the second broker calls the first.
const LINKS: [(&str, &str); 7] =
    [("A", "B"), ("B", "C"), ("C", "D"), ("D", "E"), ("B", "E"), ("E", "F"), ("A", "F")];
/// Which way over which link is shown.
const SHOWN: [(&str, &str); 7] =
    [("B", "E"), ("B", "A"), ("A", "F"), ("F", "E"), ("B", "C"), ("C", "D"), ("D", "E")];
/// Messages of one queue that a neighbour may hold.
const PREFETCH: u32 = 10;
/// Messages of each part of the demonstration.
const MESSAGES: u64 = 100;
/// How long any part may take.
const PATIENCE: Duration = Duration::from_secs(60);
/// How often the figures are looked at.
const LOOK: Duration = Duration::from_millis(100);
/// The neighbours of B that lead to the consumer, with and without the link B-E.
const ALL_ROUTES: &[&str] = &["A", "C", "E"];
const DETOURS: &[&str] = &["A", "C"];
/// The brokers that hold messages behind each link shown, when every route is full.
const HOLDERS: Crossed = [1, 3, 2, 1, 3, 2, 1];

const INTRODUCTION: &str = "  A --- B --- C     Six brokers. A producer sends to the queue 'orders' at B, and the only consumer is at E.
  |     |     |     Each link has a prefetch limit of 10 messages per queue.
  F --- E --- D
                                          messages that crossed each link
                                B-E     B-A   A-F   F-E     B-C   C-D   D-E     received";

/// How many messages crossed each of the links shown.
type Crossed = [u64; SHOWN.len()];

/// Runs the demonstration.
pub(super) fn run() -> Result<(), Box<dyn Error>> {
    say(INTRODUCTION)?;
    let mut network = Network::new()?;
    let mut addresses: Vec<(&str, SocketAddr)> = Vec::new();
    let mut line = None;
    for name in BROKERS {
        let mut definitions = Vec::new();
        for (first, second) in LINKS {
            if first == name {
                let settings = LinkSettings { prefetch: PREFETCH, ..link_from(second) };
                definitions.push(Definition::new(second, &settings));
            } else if second == name {
                let known = addresses.iter().find(|(broker, _)| *broker == first);
                let mut address = known.ok_or("a link's peer broker is not started yet")?.1;
                if (first, second) == ("B", "E") {
                    address = line.insert(Proxy::start(address)?).address();
                }
                let settings = LinkSettings { prefetch: PREFETCH, ..link_to(first, address) };
                definitions.push(Definition::new(first, &settings));
            }
        }
        if matches!(name, "B" | "E") {
            definitions.push(Definition::new("orders", &QueueSettings::default()));
        }
        addresses.push((name, network.start(name, definitions)?));
    }
    let line = line.ok_or("no link between B and E")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(async { Mesh::connect(&network, &line).await?.show().await });
    network.stop()?;
    outcome
}

/// The network with its two clients.
struct Mesh<'a> {
    network: &'a Network,
    line: &'a Proxy,
    sender: Sender,
    receiver: Receiver,
    /// The numbers that the consumer received.
    received: RefCell<Vec<u64>>,
}

impl<'a> Mesh<'a> {
    async fn connect(network: &'a Network, line: &'a Proxy) -> Result<Self, Box<dyn Error>> {
        let options = ReceiverOptions { credit: Credit::Manual, ..ReceiverOptions::default() };
        let receiver = network.client("E").await?.receiver("orders", options).await?;
        let sender = network.client("B").await?.sender("orders", SenderOptions::default()).await?;
        Ok(Self { network, line, sender, receiver, received: RefCell::default() })
    }

    async fn show(&self) -> Result<(), Box<dyn Error>> {
        let [direct, ..] = self.part("one message at a time", self.one_at_a_time(1, ALL_ROUTES)).await?;
        let full = self.part("E is not consuming", self.fill_routes(MESSAGES + 1)).await?;
        self.part("E consumes the backlog", self.receive(MESSAGES)).await?;
        self.line.set(Line::Cut);
        let cut = self.part("B-E is cut", self.one_at_a_time(2 * MESSAGES + 1, DETOURS)).await?;
        self.line.set(Line::Up);
        let [healed, ..] =
            self.part("B-E is restored", self.one_at_a_time(3 * MESSAGES + 1, ALL_ROUTES)).await?;
        self.judge(direct, full, cut, healed)
    }

    /// Whether messages took the ways that they should.
    fn judge(&self, direct: u64, full: Crossed, cut: Crossed, healed: u64) -> Result<(), Box<dyn Error>> {
        let mut received = self.received.borrow().clone();
        received.sort_unstable();
        if !received.iter().copied().eq(1..=4 * MESSAGES) {
            return Err("messages were lost or duplicated".into());
        }
        let [over_e, over_a, .., over_c, _, _] = full;
        let [none, by_a, .., by_c, _, _] = cut;
        // Equal routes take turns, and one may still be owed a turn from the part before.
        let right = direct == MESSAGES
            && over_e == u64::from(PREFETCH)
            && over_a.abs_diff(over_c) <= 1
            && none == 0
            && by_a.abs_diff(by_c) <= 2
            && healed == MESSAGES;
        if !right {
            return Err("messages did not take the shortest routes that had free capacity".into());
        }
        Ok(say("\nEach message was received once, over the shortest route that had free capacity.")?)
    }

    /// Does a part of the demonstration, and shows what crosses the links meanwhile.
    async fn part(
        &self,
        name: &str,
        work: impl Future<Output = Result<(), Box<dyn Error>>>,
    ) -> Result<Crossed, Box<dyn Error>> {
        let (before, received_before) = (self.crossed().await?, self.received.borrow().len());
        let since = |now: Crossed| {
            let mut since = now;
            since.iter_mut().zip(before).for_each(|(now, before)| *now -= before);
            since
        };
        let row =
            |crossed: Crossed| row(name, since(crossed), self.received.borrow().len() - received_before);
        let is_live = std::io::stdout().is_terminal();
        let mut work = pin!(timeout(PATIENCE, async {
            work.await?;
            self.await_confirmations().await
        }));
        let mut look = interval(LOOK);
        loop {
            tokio::select! {
                done = &mut work => {
                    done.map_err(|_| format!("{name}: timed out waiting for the messages"))??;
                    break;
                }
                _ = look.tick(), if is_live => {
                    write!(std::io::stdout(), "{}\r", row(self.crossed().await?))?;
                    std::io::stdout().flush()?;
                }
            }
        }
        let crossed = self.crossed().await?;
        say(&row(crossed))?;
        Ok(since(crossed))
    }

    /// Sends messages, each when the one before has been received.
    async fn one_at_a_time(&self, first: u64, routes: &[&str]) -> Result<(), Box<dyn Error>> {
        for number in first..first + MESSAGES {
            self.await_routes(routes).await?;
            self.sender.send(&numbered(number)).await?;
            self.receive(1).await?;
        }
        Ok(())
    }

    /// Sends more messages than the routes hold, and waits until they are full.
    async fn fill_routes(&self, first: u64) -> Result<(), Box<dyn Error>> {
        let before: u64 = self.crossed().await?.iter().sum();
        for number in first..first + MESSAGES {
            self.sender.send(&numbered(number)).await?;
        }
        let full = before + HOLDERS.iter().sum::<u64>() * u64::from(PREFETCH);
        while self.crossed().await?.iter().sum::<u64>() < full {
            sleep(LOOK).await;
        }
        Ok(())
    }

    async fn receive(&self, count: u64) -> Result<(), Box<dyn Error>> {
        for _ in 0..count {
            self.receiver.grant(1)?;
            let delivery = self.receiver.recv().await?.ok_or("the consumer was detached")?;
            self.received.borrow_mut().push(number_of(&delivery)?);
            self.receiver.accept(delivery.number..=delivery.number)?;
        }
        Ok(())
    }

    /// Waits until exactly these routes of B have credit. A link runs before its route opens, and a message would take a detour meanwhile.
    async fn await_routes(&self, expected: &[&str]) -> Result<(), Box<dyn Error>> {
        loop {
            let routes = self.network.routes("B", "orders").await?;
            if routes.iter().all(|route| (route.window > 0) == expected.contains(&route.link.as_str())) {
                return Ok(());
            }
            sleep(LOOK).await;
        }
    }

    /// Waits until no link has an unconfirmed message: a link counts only confirmed ones.
    async fn await_confirmations(&self) -> Result<(), Box<dyn Error>> {
        for name in BROKERS {
            while self.network.links(name).await?.iter().any(|link| link.given > 0) {
                sleep(LOOK).await;
            }
        }
        Ok(())
    }

    /// Messages that have crossed each link so far, as the brokers count them.
    async fn crossed(&self) -> Result<Crossed, Box<dyn Error>> {
        let mut crossed = Crossed::default();
        for (count, (from, to)) in crossed.iter_mut().zip(SHOWN) {
            *count = leads_to(&self.network.links(from).await?, to).map_or(0, |link| link.forwarded_total);
        }
        Ok(crossed)
    }
}

fn leads_to<'a>(links: &'a [LinkView], broker: &str) -> Option<&'a LinkView> {
    let leads_there =
        |link: &&LinkView| link.neighbour.as_ref().is_some_and(|neighbour| neighbour.name == broker);
    links.iter().find(leads_there)
}

fn row(name: &str, [be, ba, af, fe, bc, cd, de]: Crossed, received: usize) -> String {
    format!("  {name:<24} {be:>8}{ba:>8}{af:>6}{fe:>6}{bc:>8}{cd:>6}{de:>6}{received:>13}")
}
