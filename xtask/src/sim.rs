//! The simulator: `cargo xtask sim [--seed N] [--operations N] [--runs N] …`, built for speed.

use std::process::Command;

use crate::report::{Report, Runner};
use crate::run::status;

/// What `ci --long` simulates.
const LONG: &[&str] = &[
    "--runs 500",
    "--links --runs 500",
    "--three --runs 500",
    "--shares --runs 100",
    "--operators --operations 100 --runs 200",
    "--topics --runs 500",
    "--cluster --runs 500",
    "--sites --runs 600",
];

/// Many histories of every kind, and the networks of a thousand brokers, which only a release build has (5 GB of memory).
pub(crate) fn long(report: &mut Report) -> Result<(), String> {
    for line in LONG {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        report.step(&format!("sim {line}"), run(&arguments)?);
    }
    let test =
        ["test", "--quiet", "--release", "--locked", "--package", "postroad-network", "--lib", "convergence"];
    report.suite("a thousand brokers", Runner::Cargo, Command::new("cargo").args(test))?;
    let test = [
        "test",
        "--quiet",
        "--release",
        "--locked",
        "--package",
        "postroad-engine",
        "--lib",
        "large_network",
    ];
    report.suite("a thousand leaves", Runner::Cargo, Command::new("cargo").args(test))
}

/// 10,000 histories of queues, 12,000 with restarts, cuts and partitions, 8,000 with leaves, and 5,000 of topics, each on one broker and
/// on a random network.
pub(crate) fn twins(report: &mut Report) -> Result<(), String> {
    let test =
        ["test", "--quiet", "--release", "--locked", "--package", "postroad-engine", "--lib", "tests::twin"];
    report.suite("twins", Runner::Cargo, Command::new("cargo").args(test).env("POSTROAD_CASES_FACTOR", "500"))
}

/// Runs the simulator with these arguments; true if no promise was broken.
pub(crate) fn run(arguments: &[String]) -> Result<bool, String> {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| String::from("cargo"));
    let mut command = Command::new(cargo);
    command.args(["run", "--quiet", "--release", "--package", "postroad-sim", "--"]).args(arguments);
    status(&mut command)
}
