//! `bench`: a broker under load.

mod check;
mod consumer;
mod idle;
mod payload;
mod plan;
mod process;
mod producer;
mod report;
mod tally;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::Args;
use postroad_client::Client;
use tokio::signal::ctrl_c;
use tokio::task::{JoinHandle, JoinSet, LocalSet, spawn_blocking};

use super::connect::ConnectArgs;
use super::failure::{Failure, failed};
use super::{parse, runtime};
use consumer::Consumer;
use plan::{Plan, Shape, Stage};
use process::{Usage, Watch};
use producer::Producer;
use tally::Tally;

/// How long a run with a number of messages may take at most.
const UNTIL_DONE: Duration = Duration::from_secs(6 * 3600);

/// The load, and what to measure.
#[derive(Clone, Debug, Args)]
pub(crate) struct BenchArgs {
    /// The queue or topic.
    #[arg(long, default_value = "bench")]
    address: String,
    /// The address is a topic: every consumer gets every message.
    #[arg(long)]
    topic: bool,
    /// Spread producers and consumers over this many addresses: NAME-0, NAME-1 ...
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    addresses: u32,
    /// Producers, each with its own connection.
    #[arg(long, value_name = "N", default_value_t = 1)]
    producers: u32,
    /// Consumers, each with its own connection.
    #[arg(long, value_name = "N", default_value_t = 1)]
    consumers: u32,
    /// Bytes of each body, at least 16.
    #[arg(long, value_name = "BYTES", default_value_t = 1024)]
    size: usize,
    /// Send persistent messages; this is the default.
    #[arg(long, overrides_with = "non_persistent")]
    persistent: bool,
    /// Send non-persistent messages.
    #[arg(long, overrides_with = "persistent")]
    non_persistent: bool,
    /// Spread the messages over this many message groups.
    #[arg(long, value_name = "N", default_value_t = 0)]
    groups: u16,
    /// Send and receive settled: no confirms, no acknowledgements.
    #[arg(long)]
    presettled: bool,
    /// Maximum number of unconfirmed messages per producer.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    window: u32,
    /// Send this many messages per transaction, one transaction at a time.
    #[arg(long, value_name = "N", conflicts_with_all = ["presettled", "rate"],
          value_parser = clap::value_parser!(u32).range(1..))]
    transaction: Option<u32>,
    /// The consumers share this named object of the channel, ADDRESS::NAME: each message goes to one of them.
    #[arg(long, value_name = "NAME", requires = "topic")]
    shared: Option<String>,
    /// Number of durable subscriptions without a consumer to create on the topic first.
    #[arg(long, value_name = "N", default_value_t = 0, requires = "topic")]
    subscriptions: u32,
    /// Delete those subscriptions after the run. Otherwise they stay, and collect messages.
    #[arg(long, requires = "subscriptions")]
    delete_subscriptions: bool,
    /// Give each of those subscriptions its own filter: ADDRESS/NUMBER/#.
    #[arg(long, requires = "subscriptions")]
    wildcards: bool,
    /// Maximum number of messages by which the producers may lead the consumers. Without it, the backlog of a --presettled run is
    /// unbounded.
    #[arg(long, value_name = "N", conflicts_with = "topic", value_parser = clap::value_parser!(u64).range(1..))]
    ahead: Option<u64>,
    /// Prefetch of each consumer.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    credit: u32,
    /// Tolerate this many messages beyond a consumer's credit, for brokers that exceed it.
    #[arg(long, value_name = "N", default_value_t = 0)]
    excess_credit: u32,
    /// Total messages per second; without it, as many as the window allows.
    #[arg(long, value_name = "N")]
    rate: Option<f64>,
    /// How long to measure.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse::duration)]
    duration: Duration,
    /// How long to run before measuring.
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = parse::duration)]
    warmup: Duration,
    /// Send this many messages in total, and measure until all are confirmed and received.
    #[arg(long, value_name = "N", conflicts_with_all = ["duration", "warmup"],
          value_parser = clap::value_parser!(u64).range(1..))]
    messages: Option<u64>,
    /// Number of additional idle connections.
    #[arg(long, value_name = "N", default_value_t = 0)]
    idle: u32,
    /// Threads of the load generator.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    threads: u32,
    /// The broker's process id, to measure its CPU time, memory, and bytes written to disk.
    #[arg(long, value_name = "PID")]
    pid: Option<u32>,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    /// The prefix of all client ids. It is fixed for the run, because only its owner can delete a subscription.
    #[arg(skip)]
    container_prefix: OnceLock<String>,
}

impl BenchArgs {
    pub(super) fn run(self) -> Result<(), Failure> {
        check::options(&self)?;
        let shape = Shape {
            producers: self.producers,
            copies: self.copies(),
            warmup: self.warmup(),
            duration: self.duration(),
        };
        let plan = Arc::new(Plan::new(shape, self.threads));
        let args = Arc::new(self);
        let watch = Watch::new(args.pid)?;
        let (tally, usage) = LocalSet::new().block_on(&runtime()?, async {
            let needs_cleanup = args.subscriptions > 0 && args.delete_subscriptions;
            let result = tokio::select! {
                result = args.measure(&plan, &watch) => result,
                Ok(()) = ctrl_c(), if needs_cleanup => {
                    plan.abort();
                    Err(Failure::failed("interrupted"))
                }
            };
            if needs_cleanup && plan.has_subscriptions() {
                idle::unsubscribe(&args, &plan).await;
            }
            result
        })?;
        report::report(&args, &tally, &usage)
    }

    /// Creates the subscriptions, and runs the load threads to their end.
    async fn measure(self: &Arc<Self>, plan: &Arc<Plan>, watch: &Watch) -> Result<(Tally, Usage), Failure> {
        idle::subscribe(self, plan).await?;
        let workers: Vec<_> = (0..self.threads)
            .map(|worker| {
                let (args, plan) = (Arc::clone(self), Arc::clone(plan));
                spawn_blocking(move || args.work(worker, &plan))
            })
            .collect();
        // A run with missing messages never becomes complete.
        let usage = watch.over(plan, || workers.iter().all(JoinHandle::is_finished)).await;
        let mut results = Vec::new();
        for worker in workers {
            let done = worker.await;
            results.push(
                done.map_err(|_| failed("a load generator thread failed", "report this as a bug")).flatten(),
            );
        }
        Ok((merge(results)?, usage))
    }

    /// Whether each consumer has its own subscription, and so takes no messages from other applications.
    fn has_private_copies(&self) -> bool {
        self.topic && self.shared.is_none() && !self.address.contains("::")
    }

    /// How many consumers get each message.
    fn copies(&self) -> u64 {
        match (self.consumers, self.topic && self.shared.is_none()) {
            (0, _) => 0,
            (consumers, true) => u64::from(consumers / self.addresses),
            (_, false) => 1,
        }
    }

    fn warmup(&self) -> Duration {
        if self.messages.is_some() { Duration::ZERO } else { self.warmup }
    }

    fn duration(&self) -> Duration {
        if self.messages.is_some() { UNTIL_DONE } else { self.duration }
    }

    /// How many of the messages one producer sends.
    fn share(&self, producer: u32) -> u64 {
        let Some(messages) = self.messages else { return u64::MAX };
        let producers = u64::from(self.producers);
        messages / producers + u64::from(u64::from(producer) < messages % producers)
    }

    /// One thread: its share of the producers and consumers.
    fn work(self: &Arc<Self>, worker: u32, plan: &Arc<Plan>) -> Result<Tally, Failure> {
        let runtime = runtime()?;
        let local = LocalSet::new();
        let result = local.block_on(&runtime, self.run_share(worker, plan));
        if result.is_err() {
            plan.abort();
        }
        result
    }

    async fn run_share(self: &Arc<Self>, worker: u32, plan: &Arc<Plan>) -> Result<Tally, Failure> {
        let mine = |number: &u32| number % self.threads == worker;
        let (mut consumers, mut producers) = (Vec::new(), Vec::new());
        let idle = idle::connect(self, (0..self.idle).filter(mine)).await?;
        let mut clients = Vec::new();
        for number in (0..self.consumers).filter(mine) {
            let client = self.client("consumer", number).await?;
            consumer::probe(self, &client, number).await?;
            clients.push((client, number));
        }
        plan.wait_for_threads(Stage::Probed).await?;
        for (client, number) in clients {
            consumers.push(Consumer::attach(self, client, number).await?);
        }
        plan.wait_for_threads(Stage::ConsumersAttached).await?;
        for number in (0..self.producers).filter(mine) {
            producers.push(Producer::attach(self, plan, number).await?);
        }
        plan.start().await?;
        let mut tasks = JoinSet::new();
        for consumer in consumers {
            tasks.spawn_local(consumer.run(Arc::clone(plan)));
        }
        for (producer, work) in producers {
            tasks.spawn_local(producer.run(work));
        }
        // A failure must not cancel the other consumers: without a detach, their prefetched messages count as failed deliveries.
        let mut results = Vec::new();
        while let Some(done) = tasks.join_next().await {
            results.push(done.map_err(|_| failed("a load generator task failed", "report this as a bug"))?);
        }
        let tally = merge(results)?;
        if self.producers == 0 {
            plan.sleep_until(plan.measured_instants().1).await;
        }
        idle::close(idle).await;
        Ok(tally)
    }

    async fn client(&self, role: &str, number: u32) -> Result<Client, Failure> {
        let mut options = self.connect.options();
        options.excess_credit = self.excess_credit;
        // On a long line the session's window would be used up before the credit is.
        options.incoming_window = options.incoming_window.max(self.credit.saturating_mul(2));
        let prefix = self.container_prefix.get_or_init(|| options.container_id.clone());
        options.container_id = format!("{prefix}-{role}-{number}");
        self.connect.connect_direct(options).await
    }

    fn address_for(&self, number: u32) -> String {
        if self.addresses == 1 {
            self.address.clone()
        } else {
            format!("{}-{}", self.address, number % self.addresses)
        }
    }
}

/// All tallies as one; where some failed, the failure that is no mere echo of another.
fn merge(results: Vec<Result<Tally, Failure>>) -> Result<Tally, Failure> {
    let mut tally = Tally::default();
    let mut failure = None;
    for result in results {
        match result {
            Ok(done) => tally.merge(&done),
            Err(found) if failure.is_none() || found != Failure::silent() => failure = Some(found),
            Err(_) => {}
        }
    }
    failure.map_or(Ok(tally), Err)
}
