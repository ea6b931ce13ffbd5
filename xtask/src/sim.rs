//! The simulator, and the engine's long tests. Both need an optimised build.

use std::process::Command;

use crate::report::{Report, Runner};
use crate::workspace::Workspace;
use crate::{run, rust};

/// The stages of `ci --long`, each with the simulator's arguments.
pub(crate) const LONG: &[(&str, &str)] = &[
    ("sim", "--runs 500"),
    ("sim links", "--links --runs 500"),
    ("sim three", "--three --runs 500"),
    ("sim shares", "--shares --runs 100"),
    ("sim operators", "--operators --operations 100 --runs 200"),
    ("sim topics", "--topics --runs 500"),
    ("sim branches", "--branches --operations 600 --runs 300"),
    ("sim outages", "--outages --operations 20 --runs 500"),
    ("sim narrow links", "--links --narrow --operations 600 --runs 300"),
    ("sim narrow three", "--three --narrow --operations 600 --runs 200"),
    ("sim narrow branches", "--branches --narrow --operations 300 --runs 60"),
    ("sim order", "--order --operations 400 --runs 300"),
    ("sim narrow order", "--order --narrow --operations 400 --runs 60"),
    ("sim cluster 1/2", "--cluster --runs 250"),
    ("sim cluster 2/2", "--cluster --seed 251 --runs 250"),
    ("sim sites", "--sites --runs 600"),
    ("sim maintenance", "--maintenance --runs 160"),
    ("sim disks", "--disks --runs 400"),
];

/// The module of the unit tests that only `ci --long` runs.
pub(crate) const LONG_TESTS: &str = "tests::long::";

/// The number of stages among which the twin tests are divided. One test takes about six minutes of a core.
pub(crate) const TWIN_PIECES: usize = 4;

/// Builds the simulator.
pub(crate) fn build(workspace: &Workspace) -> Result<(), String> {
    // With the features of the whole workspace it shares its crates with the release build.
    let arguments = ["build", "--quiet", "--release", "--locked", "--workspace", "--bin", "postroad-sim"];
    run::must(rust::cargo(workspace).args(arguments))
}

/// Runs a row of [`LONG`].
pub(crate) fn long(workspace: &Workspace, line: &str, report: &mut Report) -> Result<(), String> {
    let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
    report.step(&format!("sim {line}"), run(workspace, &arguments)?);
    Ok(())
}

/// The slow tests which show that the simulator's checkers find planted bugs. They need the assertions of a debug build.
pub(crate) fn checkers(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let mut test = rust::cargo(workspace);
    test.args([
        "test",
        "--workspace",
        rust::WITHOUT_JEMALLOC,
        "--lib",
        "--locked",
        "--quiet",
        "--",
        LONG_TESTS,
    ]);
    report.suite("sim checkers", Runner::Cargo, &mut test)
}

/// Networks of a thousand brokers and of a thousand leaves, which only a release build has (5 GB of memory).
pub(crate) fn large_networks(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    report.suite(
        "a thousand brokers",
        Runner::Cargo,
        optimised_tests(workspace, "network").arg("convergence"),
    )?;
    report.suite(
        "a thousand leaves",
        Runner::Cargo,
        optimised_tests(workspace, "engine").arg("large_network"),
    )
}

/// A piece, counted from 1, of the tests that run one history on one broker and on a random network. Each has 500 times its usual histories.
pub(crate) fn twins(workspace: &Workspace, piece: usize, report: &mut Report) -> Result<(), String> {
    let listed = run::output(optimised_tests(workspace, "engine").args(["tests::twin", "--list"]))?;
    let all = listed.lines().filter_map(|line| line.strip_suffix(": test"));
    let names: Vec<&str> = all.skip(piece - 1).step_by(TWIN_PIECES).collect();
    if names.is_empty() {
        return Err(format!("there are fewer than {piece} twin tests"));
    }
    let mut test = optimised_tests(workspace, "engine");
    report.suite("twins", Runner::Cargo, test.arg("--exact").args(names).env("POSTROAD_CASES_FACTOR", "500"))
}

/// Runs the tests of a crate. Further arguments go to the test binary.
fn optimised_tests(workspace: &Workspace, name: &str) -> Command {
    let mut test = rust::cargo(workspace);
    test.args(["test", "--quiet", "--release", "--locked", "--lib"])
        .arg(format!("--package=postroad-{name}"))
        .arg("--");
    test
}

/// Runs the simulator with these arguments; true if no promise was broken.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<bool, String> {
    build(workspace)?;
    run::status(Command::new(workspace.cargo_target().join("release").join("postroad-sim")).args(arguments))
}
