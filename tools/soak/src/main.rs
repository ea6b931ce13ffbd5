//! Soaks: a built broker under load for as long as you like, with what must not happen to it made to happen.
//!
//! **What it is.** `postroad-soak kill` runs producers, consumers and followers of named objects against a broker
//! process, kills that in the middle of everything, starts it again on the same data, and goes on. Every client writes
//! into books what the broker has promised it; a promise that is broken ends the run with exit code 1 and the seed.
//! The seed decides what clients do and when the broker is killed; what that meets inside differs from run to run.
//!
//! `postroad-soak links`, `mesh` and `cluster` are three topologies of one soak for several brokers (`network`).
//!
//! - `kill`: the rounds; `setup`: what the broker has; `audit`: what must be left at the end; `backlog`: a long one that lies there meanwhile;
//! - `producer`, `consumer`, `follower`: the clients; `clients`: what they share; `control`: in step with the kills;
//! - `books`: the promises; `mark`: the messages; `plan`: the parameters; `broker`: the process; `neighbour`: a busy disk; `random`: chance.
//!
//! **What it knows.** What a client may rely on, whatever happens to the broker, and how the
//! broker is configured.
//!
//! **What it must never know.** How the broker works inside. It links none of the broker's crates but the client.
#![allow(clippy::print_stdout, reason = "a command talks to its user on standard output")]

mod audit;
mod backlog;
mod books;
mod broker;
mod clients;
mod consumer;
mod control;
mod follower;
mod kill;
mod mark;
mod neighbour;
mod network;
mod plan;
mod producer;
mod random;
mod setup;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use books::Violation;
use kill::Summary;
use network::{Topology, cluster, links, mesh};
use plan::Plan;

/// What a run of `kill` proves that ends without a broken promise.
const PROVED_BY_KILL: &[&str] = &["AK-10", "AK-11", "DUP-5", "DUP-11", "EX-3"];

/// What a run of `links` proves.
const PROVED_BY_LINKS: &[&str] = &["NET-1001"];

/// What a run of `mesh` proves.
const PROVED_BY_MESH: &[&str] = &["NET-201", "NET-202", "NET-1005"];

/// What a run of `cluster` proves.
const PROVED_BY_CLUSTER: &[&str] = &["MEM-6"];

#[derive(Parser)]
#[command(about = "Puts built brokers under load and under stress")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Rounds of load, each ended by killing the broker as `kill -9` does
    Kill {
        #[command(flatten)]
        rounds: Rounds,
        /// Messages that lie on a queue of their own all the time
        #[arg(long, value_name = "N", default_value_t = 0)]
        backlog: u64,
    },
    /// Three brokers in a row with messages in both directions: brokers are killed, and lines cut, again and again
    Links {
        #[command(flatten)]
        rounds: Rounds,
    },
    /// Three members of a cluster: they are killed, paused, cut off, restarted one by one, and lose their disks
    Cluster {
        #[command(flatten)]
        rounds: Rounds,
    },
    /// Six brokers and two leaves whose clients move about: brokers are killed, and lines cut, again and again
    Mesh {
        #[command(flatten)]
        rounds: Rounds,
    },
}

#[derive(Args)]
struct Rounds {
    /// The broker's program
    #[arg(long, value_name = "FILE", default_value = "target/debug/postroad")]
    broker: PathBuf,
    /// Where the brokers' data goes; a real disk, or nothing is proved
    #[arg(long, value_name = "FOLDER", default_value = "target/soak")]
    dir: PathBuf,
    /// How often something is killed or cut [default: 50; links and mesh: 100; cluster: 300]
    #[arg(long, value_name = "N")]
    rounds: Option<u32>,
    /// What decides chance; taken from the clock if not given
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Keep data and logs, also if nothing went wrong
    #[arg(long)]
    keep_data: bool,
}

impl Rounds {
    fn plan(&self, name: &str, usual: u32) -> Plan {
        let seed = self.seed.unwrap_or_else(seed_of_the_clock);
        let folder = self.dir.join(format!("{name}-{seed}-{}", std::process::id()));
        let rounds = self.rounds.unwrap_or(usual);
        println!("soak {name}: {rounds} rounds, seed {seed}, data in {}", folder.display());
        // The brokers are started in this folder, whatever ours is.
        let folder = std::path::absolute(&folder).unwrap_or(folder);
        Plan { binary: self.broker.clone(), folder, rounds, seed }
    }
}

fn main() -> ExitCode {
    let (rounds, plan, proved, outcome) = match Arguments::parse().command {
        Command::Kill { rounds, backlog } => {
            let plan = rounds.plan("kill", 50);
            let outcome = kill::run(&plan, backlog).map(|summary| report(&plan, &summary));
            (rounds, plan, PROVED_BY_KILL, outcome)
        }
        Command::Links { rounds } => {
            let plan = rounds.plan("links", 100);
            let outcome = run_network(&plan, &links::topology());
            (rounds, plan, PROVED_BY_LINKS, outcome)
        }
        Command::Cluster { rounds } => {
            let plan = rounds.plan("cluster", 300);
            let outcome = run_network(&plan, &cluster::topology());
            (rounds, plan, PROVED_BY_CLUSTER, outcome)
        }
        Command::Mesh { rounds } => {
            let plan = rounds.plan("mesh", 100);
            let outcome = run_network(&plan, &mesh::topology());
            (rounds, plan, PROVED_BY_MESH, outcome)
        }
    };
    match outcome {
        Ok(()) => {
            if !rounds.keep_data {
                let _ = std::fs::remove_dir_all(&plan.folder);
            }
            proved.iter().for_each(|id| postroad_testkit::proves(id));
            println!("test result: ok. 1 passed; 0 failed");
            ExitCode::SUCCESS
        }
        Err(violation) => {
            println!(
                "VIOLATION with seed {}  (data and logs are kept in {}): {violation}",
                plan.seed,
                plan.folder.display()
            );
            println!("test result: FAILED. 0 passed; 1 failed");
            ExitCode::FAILURE
        }
    }
}

fn run_network(plan: &Plan, topology: &Topology) -> Result<(), Violation> {
    network::run(plan, topology).map(|summary| println!("{summary}"))
}

fn seed_of_the_clock() -> u64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs())
}

fn report(plan: &Plan, summary: &Summary) {
    let Summary { messages, deliveries, redeliveries, recoveries } = summary;
    println!("{} kills, {messages} messages confirmed, none lost, none stored twice", plan.rounds + 1);
    println!(
        "{deliveries} deliveries, {redeliveries} of them again, and each of those flagged as it must be"
    );
    let millis = |time: Option<&Duration>| time.map_or(0.0, |time| time.as_secs_f64() * 1000.0);
    println!(
        "recovery: {:.1} ms at least, {:.1} ms in the middle, {:.1} ms at most",
        millis(recoveries.first()),
        millis(recoveries.get(recoveries.len() / 2)),
        millis(recoveries.last()),
    );
}
