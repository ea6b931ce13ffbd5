//! Small disks that queues, a subscription, delayed messages and transactions fill together. The seed chooses a single broker, a
//! cluster of three, or two sites. The clock of a single broker steps in both directions. The promises:
//!
//! - **progress**: consumers get every message while the disk is full. Once they have drained half, producers continue without a
//!   restart, and store at least half of the bytes that were drained;
//! - **lost**: each confirmed message is delivered, although its time to live is shorter than the steps of the clock;
//! - **delivery time**: a delay is not cut short. One that a step makes longer breaks *progress*.

mod clients;

use crate::check::Violation;
use crate::random::Random;
use crate::run::{Outcome, Plan, caught};
use crate::sites::hosted::{self, Hosted, Serving};
use crate::world::Tally;
use clients::{Clients, DESTINATIONS};
use postroad_cluster::TICK_MS;
use postroad_durable::{DurableError, Opened, read_messages};
use postroad_engine::Now;
use postroad_journal::{Disk, MemDisk};
use std::sync::Arc;

/// Ticks without progress after which a phase has failed.
const PATIENCE: u32 = 1_000;
/// Ticks without a confirmation after which the disk counts as full.
const FULL_AFTER: u32 = 200;
/// Times that the disk is filled again.
const ROUNDS: usize = 2;
const HOUR: u64 = 3_600_000;

#[derive(Debug)]
enum Host {
    Single { opened: Box<Opened<()>>, disk: MemDisk, now: Now },
    Cluster(Box<Hosted>),
}

#[derive(Debug)]
struct World {
    host: Host,
    clients: Clients,
    random: Random,
    ticks: u64,
}

/// Runs the history of a plan's seed.
#[must_use]
pub fn run(plan: &Plan) -> Outcome {
    let mut tally = Tally::default();
    let result = caught(|| {
        let mut world = World::new(plan)?;
        let result = world.play(hosted::setup(plan).journal.segment_size);
        (tally.operations, tally.confirmed) = (world.ticks, world.clients.confirmed);
        tally.delivered = world.clients.delivered;
        result
    });
    let digest = tally.operations.rotate_left(32) ^ tally.confirmed;
    Outcome { tally, digest, violation: result.err().map(|violation| (violation, Vec::new())) }
}

impl World {
    fn new(plan: &Plan) -> Result<Self, Violation> {
        let mut random = Random::new(plan.seed);
        let host = match plan.seed % 4 {
            0 => Host::Cluster(Box::new(Hosted::new(plan, &[0, 0, 0])?)),
            1 if plan.seed % 8 == 1 => Host::Cluster(Box::new(Hosted::new(plan, &[0, 1])?)),
            _ => {
                let disk = MemDisk::new();
                let opened = postroad_durable::open(Arc::new(disk.clone()), hosted::setup(plan), |_| ());
                let opened = opened.map_err(|error| Violation::new("recovery", error.to_string()))?;
                Host::Single { opened: Box::new(opened), disk, now: Now { wall: 100_000 * HOUR, mono: 0 } }
            }
        };
        let largest = [600, 3_000, 12_000][random.index(3)];
        Ok(Self {
            clients: Clients::new(largest, matches!(host, Host::Single { .. })),
            host,
            random,
            ticks: 0,
        })
    }

    fn play(&mut self, segment: u64) -> Result<(), Violation> {
        // The disk is small from the start, or another process takes what is free while messages come.
        let (capacity, is_sudden) = (self.random.range(12, 18) * segment, self.random.one_in(3));
        self.clients.is_sending = true;
        if is_sudden {
            self.until("producers are refused on an empty disk", |clients| {
                clients.stored_bytes() > capacity / 2
            })?;
        }
        let disks = match &self.host {
            Host::Single { disk, .. } => vec![disk.clone()],
            Host::Cluster(cluster) => cluster.disks(),
        };
        for disk in disks {
            let files = disk.list().map_err(|error| Violation::new("recovery", error.to_string()))?;
            let used: usize = files.iter().filter_map(|name| disk.content(name)).map(|it| it.len()).sum();
            disk.set_capacity(Some(if is_sudden { used as u64 } else { capacity }));
        }
        self.fill()?;
        for _ in 0..ROUNDS {
            let (full, order) = (self.clients.stored_bytes(), self.random.index(DESTINATIONS));
            for destination in (0..DESTINATIONS).map(|at| (at + order) % DESTINATIONS) {
                if self.clients.stored_bytes() > full / 2 {
                    self.drain(destination)?;
                }
            }
            let left = self.clients.stored_bytes();
            self.fill()?;
            let (drained, stored) = (full - left, self.clients.stored_bytes() - left);
            if stored < drained / 2 {
                let text =
                    format!("of {full} bytes {drained} were drained, and only {stored} are taken again");
                return Err(Violation::new("progress", text));
            }
        }
        (0..DESTINATIONS).try_for_each(|destination| self.drain(destination))?;
        match &mut self.host {
            Host::Single { .. } => Ok(()),
            Host::Cluster(cluster) => cluster.finish(),
        }
    }

    /// Sends until nothing is confirmed any more.
    fn fill(&mut self) -> Result<(), Violation> {
        self.clients.is_sending = true;
        let mut quiet = 0;
        while quiet < FULL_AFTER {
            let before = self.clients.confirmed;
            self.tick()?;
            quiet = if self.clients.confirmed == before { quiet + 1 } else { 0 };
        }
        self.clients.is_sending = false;
        Ok(())
    }

    fn drain(&mut self, destination: usize) -> Result<(), Violation> {
        self.clients.draining = Some(destination);
        let failure = format!("consumers do not get all of {}", clients::name_of(destination));
        self.until(&failure, |clients| clients.is_drained(destination))?;
        self.clients.draining = None;
        Ok(())
    }

    fn until(&mut self, failure: &str, is_done: impl Fn(&Clients) -> bool) -> Result<(), Violation> {
        let mut quiet = 0;
        while !is_done(&self.clients) {
            let before = self.clients.stored_bytes();
            self.tick()?;
            quiet = if self.clients.stored_bytes() == before { quiet + 1 } else { 0 };
            if quiet == PATIENCE {
                return Err(Violation::new("progress", format!("{failure}: {before} bytes are left")));
            }
        }
        Ok(())
    }

    fn tick(&mut self) -> Result<(), Violation> {
        self.ticks += 1;
        let serving = match &mut self.host {
            Host::Cluster(cluster) => cluster.tick()?,
            Host::Single { opened, now, .. } => {
                *now = Now { wall: now.wall + TICK_MS, mono: now.mono + TICK_MS };
                if self.random.one_in(100) {
                    let by = self.random.range(2_000, 48 * HOUR);
                    now.wall = if self.random.one_in(2) { now.wall + by } else { now.wall - by };
                }
                let syncs = !self.random.one_in(3);
                Some(
                    turn(opened, *now, syncs)
                        .map_err(|error| Violation::new("records", error.to_string()))?,
                )
            }
        };
        serving.map_or(Ok(()), |serving| self.clients.act(serving, &mut self.random))
    }
}

/// One turn of a single broker, and of its disk.
fn turn(opened: &mut Opened<()>, now: Now, syncs: bool) -> Result<Serving<'_>, DurableError> {
    let Opened { engine, writer, keeper, reader, .. } = opened;
    while engine.run(now, 10) {}
    engine.flush()?;
    let wanted = engine.take_loads();
    engine.loaded(now, read_messages(reader, &wanted));
    writer.write(engine.take_batch().as_slice())?;
    if syncs {
        engine.became_durable(writer.sync()?);
        for checkpoint in hosted::keep(keeper)? {
            engine.checkpointed(checkpoint).expect("the journal has just completed it");
        }
        engine.space()?;
    }
    let mut effects = Vec::new();
    engine.send_ready(|_, (), ready| effects.extend(ready));
    Ok(Serving { engine, effects, term: 1, now })
}
