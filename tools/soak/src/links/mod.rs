//! `links`: messages cross three brokers in a row in both directions, while the brokers are killed and the lines are cut.

mod promises;
mod sites;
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
use promises::SENDERS;
use sites::{NAMES, Sites};
use traffic::{Actor, Shared, ways};

/// How long nothing may arrive at all while something is owed.
const STANDSTILL: Duration = Duration::from_secs(30);

/// What was done, when no promise was broken.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    pub(crate) kills: u64,
    pub(crate) cuts: u64,
    /// Messages that were confirmed to their producers.
    pub(crate) messages: u64,
    /// Those that came to their consumer again, after a broker was killed.
    pub(crate) redeliveries: u64,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kills, cuts, messages, redeliveries } = self;
        writeln!(
            f,
            "{kills} kills, {cuts} cuts, {messages} messages confirmed: none lost, none doubled, all in order"
        )?;
        write!(
            f,
            "{redeliveries} messages came to their consumer again, as it had not accepted them before a kill"
        )
    }
}

/// Runs the rounds, then waits until everything has arrived.
///
/// # Errors
/// The first [`Violation`].
pub(crate) fn run(plan: &Plan) -> Result<Summary, Violation> {
    let mut sites = Sites::prepare(&plan.binary, &plan.folder)?;
    for broker in &mut sites.brokers {
        broker.start()?;
    }
    let shared = Arc::new(Shared::new(ways().len()));
    let mut run = Run { sites, shared, random: Random::new(plan.seed, 0), summary: Summary::default() };
    std::thread::scope(|scope| {
        run.start_clients(scope, plan.seed);
        let kept = run.all_rounds(plan.rounds);
        // Whatever happened, nobody may stay behind.
        run.shared.control.set_phase(Phase::Stop);
        kept
    })?;
    run.shared.control.check()?;
    run.sites.brokers.iter().try_for_each(Broker::check_log)?;
    let streams = run.shared.streams();
    let messages = streams.iter().map(|stream| stream.confirmed).sum();
    let redeliveries = streams.iter().map(|stream| stream.redeliveries).sum();
    Ok(Summary { messages, redeliveries, ..run.summary })
}

struct Run {
    sites: Sites,
    shared: Arc<Shared>,
    random: Random,
    summary: Summary,
}

impl Run {
    /// Starts all producers and consumers in a thread of their own.
    fn start_clients<'scope>(&self, scope: &'scope Scope<'scope, '_>, seed: u64) {
        let mut producers = Vec::new();
        let mut consumers = Vec::new();
        for (stream, way) in ways().into_iter().enumerate() {
            let actor = |end: usize, index: usize| Actor {
                shared: Arc::clone(&self.shared),
                way: way.clone(),
                stream,
                options: self.sites.brokers[end].options(&format!("{}-{index}", way.queue)),
                random: Random::new(seed, (10 * stream + index) as u64 + 1),
            };
            producers.extend((0..SENDERS).map(|sender| (actor(way.ends.0, sender), sender)));
            consumers.push(actor(way.ends.1, SENDERS));
        }
        let shared = Arc::clone(&self.shared);
        scope.spawn(move || {
            let Ok(runtime) = Builder::new_current_thread().enable_all().build() else {
                return shared.control.fail(Violation::new("no runtime for the clients".into()));
            };
            let clients = LocalSet::new();
            for (producer, sender) in producers {
                clients.spawn_local(producer.produce(sender));
            }
            for consumer in consumers {
                clients.spawn_local(consumer.consume());
            }
            runtime.block_on(clients);
        });
    }

    fn all_rounds(&mut self, rounds: u32) -> Result<(), Violation> {
        for round in 1..=rounds {
            self.pause(100, 600);
            self.shared.control.check()?;
            self.sites.check_duplicates()?;
            self.round().map_err(|violation| Violation::new(format!("round {round}: {violation}")))?;
        }
        self.shared.control.set_phase(Phase::Finish);
        self.settle_down()?;
        self.sites.check_duplicates()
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
            0..50 => {
                let broker = self.pick(NAMES.len());
                self.kill(&[broker])
            }
            50..60 => {
                let spared = self.pick(NAMES.len());
                let killed: Vec<usize> = (0..NAMES.len()).filter(|broker| *broker != spared).collect();
                self.kill(&killed)
            }
            60..85 => {
                self.disturb(Line::Cut, 300);
                Ok(())
            }
            // Mostly long enough for both ends to take the line for dead, and then old frames come late.
            _ => {
                self.disturb(Line::Silent, 2_500);
                Ok(())
            }
        }
    }

    /// Kills brokers as `kill -9` does, and starts them again after a while.
    fn kill(&mut self, which: &[usize]) -> Result<(), Violation> {
        for &broker in which {
            self.sites.brokers[broker].kill()?;
            self.summary.kills += 1;
        }
        self.pause(0, 300);
        which.iter().try_for_each(|&broker| self.sites.brokers[broker].start().map(drop))
    }

    fn disturb(&mut self, line: Line, most: u64) {
        let which = self.pick(2);
        self.sites.set_line(which, line);
        self.pause(0, most);
        self.sites.set_line(which, Line::Up);
        self.summary.cuts += 1;
    }

    /// Waits until everything has arrived and no broker holds anything, not even a dead letter.
    fn settle_down(&self) -> Result<(), Violation> {
        let (mut seen, mut since) = (0, Instant::now());
        loop {
            self.shared.control.check()?;
            let streams = self.shared.streams();
            let owed: Vec<usize> = streams.iter().map(promises::Stream::owed).collect();
            let deliveries = streams.iter().map(|stream| stream.deliveries).sum();
            drop(streams);
            let all_sent = self.shared.producing.load(Ordering::Acquire) == 0;
            if all_sent && owed.iter().all(|owed| *owed == 0) && self.sites.left()?.is_empty() {
                return Ok(());
            }
            if deliveries != seen {
                (seen, since) = (deliveries, Instant::now());
            }
            if since.elapsed() > STANDSTILL {
                let owed = ways().into_iter().zip(owed).filter(|(_, owed)| *owed > 0);
                let owed: Vec<String> = owed.map(|(way, owed)| format!("{} {owed}", way.queue)).collect();
                return Err(Violation::new(format!(
                    "nothing moves any more. Confirmed and not received: [{}]. Queues hold: [{}]",
                    owed.join(", "),
                    self.sites.left()?.join(", ")
                )));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}
