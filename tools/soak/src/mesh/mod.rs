//! `mesh`: producers and consumers move about a network of six brokers, while brokers are killed and lines cut.

mod book;
mod brokers;
mod traffic;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::Scope;
use std::time::{Duration, Instant};

use postroad_proxy::Line;
use tokio::runtime::Builder;
use tokio::task::LocalSet;

use crate::books::Violation;
use crate::broker::Broker;
use crate::control::Phase;
use crate::kill::Plan;
use crate::random::Random;
use book::Book;
use brokers::{Brokers, LINKS, NAMES, QUEUES};
use traffic::{Actor, Shared};

/// Producers and consumers of each queue.
const EACH: usize = 2;

/// How long nothing may arrive at all while something is owed. Messages that went back and forth rest for up to a minute.
const STANDSTILL: Duration = Duration::from_secs(90);

/// What was done, when no promise was broken.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    kills: u64,
    cuts: u64,
    /// Messages that were confirmed to their producers.
    messages: u64,
    /// Those that came again, since nobody knew whether they had been accepted.
    redeliveries: u64,
    /// Messages that crossed a link.
    crossed: u64,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kills, cuts, messages, redeliveries, crossed } = self;
        writeln!(f, "{kills} kills, {cuts} cuts, {messages} messages confirmed: none lost, none doubled")?;
        write!(
            f,
            "{redeliveries} came again after a kill or a consumer's leave; links carried {crossed} since their brokers started"
        )
    }
}

/// Runs the rounds, then waits until everything has arrived.
///
/// # Errors
/// The first [`Violation`].
pub(crate) fn run(plan: &Plan) -> Result<Summary, Violation> {
    let mut brokers = Brokers::prepare(&plan.binary, &plan.folder)?;
    for broker in &mut brokers.all {
        broker.start()?;
    }
    let shared = Arc::new(Shared::new(QUEUES * EACH));
    let mut run = Run { brokers, shared, random: Random::new(plan.seed, 0), summary: Summary::default() };
    std::thread::scope(|scope| {
        run.start_clients(scope, plan.seed);
        let kept = run.all_rounds(plan.rounds);
        // Whatever happened, nobody may stay behind.
        run.shared.control.set_phase(Phase::Stop);
        kept
    })?;
    run.shared.control.check()?;
    run.brokers.all.iter().try_for_each(Broker::check_log)?;
    let books = run.shared.books();
    let messages = books.iter().map(|book| book.confirmed).sum();
    let redeliveries = books.iter().map(|book| book.redeliveries).sum();
    Ok(Summary { messages, redeliveries, ..run.summary })
}

struct Run {
    brokers: Brokers,
    shared: Arc<Shared>,
    random: Random,
    summary: Summary,
}

impl Run {
    /// Starts all producers and consumers in a thread of their own.
    fn start_clients<'scope>(&self, scope: &'scope Scope<'scope, '_>, seed: u64) {
        let actor = |queue: usize, index: usize| Actor {
            shared: Arc::clone(&self.shared),
            queue,
            index,
            options: self
                .brokers
                .all
                .iter()
                .map(|broker| broker.options(&format!("{queue}-{index}")))
                .collect(),
            random: Random::new(seed, (10 * queue + index) as u64 + 1),
        };
        let actors = |first: usize| {
            let each =
                (0..QUEUES).flat_map(move |queue| (first..first + EACH).map(move |index| (queue, index)));
            each.map(|(queue, index)| actor(queue, index)).collect::<Vec<_>>()
        };
        let (producers, consumers) = (actors(0), actors(EACH));
        let shared = Arc::clone(&self.shared);
        scope.spawn(move || {
            let Ok(runtime) = Builder::new_current_thread().enable_all().build() else {
                return shared.control.fail(Violation::new("no runtime for the clients".into()));
            };
            let clients = LocalSet::new();
            for producer in producers {
                clients.spawn_local(producer.produce());
            }
            for consumer in consumers {
                clients.spawn_local(consumer.consume());
            }
            runtime.block_on(clients);
        });
    }

    fn all_rounds(&mut self, rounds: u32) -> Result<(), Violation> {
        for round in 1..=rounds {
            self.pause(100, 900);
            self.shared.control.check()?;
            self.round().map_err(|violation| Violation::new(format!("round {round}: {violation}")))?;
        }
        self.shared.control.set_phase(Phase::Finish);
        self.settle_down()?;
        self.summary.crossed = self.brokers.crossed()?;
        Ok(())
    }

    fn pause(&mut self, low: u64, high: u64) {
        std::thread::sleep(Duration::from_millis(self.random.between(low, high)));
    }

    fn pick(&mut self, of: usize) -> usize {
        usize::try_from(self.random.between(0, of as u64 - 1)).unwrap_or_default()
    }

    /// One thing that must not matter.
    fn round(&mut self) -> Result<(), Violation> {
        match self.random.between(0, 99) {
            0..40 => {
                let (first, second) = (self.pick(NAMES.len()), self.pick(NAMES.len()));
                let both = first != second && self.random.happens(20);
                self.kill(if both { vec![first, second] } else { vec![first] })?;
            }
            40..75 => self.disturb(Line::Cut, 1_500),
            // Mostly long enough for both ends to take the line for dead, and then old frames come late.
            _ => self.disturb(Line::Silent, 2_500),
        }
        Ok(())
    }

    /// Kills brokers as `kill -9` does, and starts them again after a while.
    fn kill(&mut self, which: Vec<usize>) -> Result<(), Violation> {
        for &broker in &which {
            self.brokers.all[broker].kill()?;
            self.summary.kills += 1;
        }
        self.pause(0, 1_000);
        which.into_iter().try_for_each(|broker| self.brokers.all[broker].start().map(drop))
    }

    /// Two lines at once may part the network.
    fn disturb(&mut self, line: Line, most: u64) {
        let which = [self.pick(LINKS.len()), self.pick(LINKS.len())];
        which.iter().for_each(|&which| self.brokers.lines[which].set(line));
        self.pause(0, most);
        which.iter().for_each(|&which| self.brokers.lines[which].set(Line::Up));
        self.summary.cuts += 1;
    }

    /// Waits until everything has arrived and no broker holds anything, not even a dead letter.
    fn settle_down(&self) -> Result<(), Violation> {
        let (mut seen, mut since) = (0, Instant::now());
        loop {
            self.shared.control.check()?;
            let books = self.shared.books();
            let owed: usize = books.iter().map(Book::owed).sum();
            let deliveries = books.iter().map(|book| book.deliveries).sum();
            drop(books);
            let all_sent = self.shared.producing.load(Ordering::Acquire) == 0;
            if all_sent && owed == 0 && self.brokers.left()?.is_empty() {
                return Ok(());
            }
            if deliveries != seen {
                (seen, since) = (deliveries, Instant::now());
            }
            if since.elapsed() > STANDSTILL {
                let left = self.brokers.left()?.join(", ");
                let text = format!(
                    "nothing moves any more: {owed} messages were not received, queues hold [{left}]"
                );
                return Err(Violation::new(text));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}
