//! The project's commands: `cargo xtask COMMAND`.
//!
//! `verify` never writes to the tree and `fix` does, so that you always know which one you are running. `test` is the
//! README's test command, and `ci` is everything that the build server runs.
//!
//! What is here: starting other programs (cargo, pytest, npm, mvn, go), counting their tests, and the rules of the
//! house that no linter knows (`tidy`). What is not here: anything of the broker itself.
#![allow(clippy::print_stdout, reason = "a command talks to its user on standard output")]

mod activemq;
mod bench;
mod ci;
mod deployment;
mod fuzz;
mod instructions;
mod interop;
mod jms;
mod lint;
mod mqi;
mod on_cluster;
mod pgo;
mod releases;
mod report;
mod run;
mod rust;
mod scratch;
mod setup;
mod sim;
mod slow;
mod soak;
mod tidy;
mod workspace;

use std::process::ExitCode;

use report::Report;
use workspace::Workspace;

const USAGE: &str = "\
usage: cargo xtask COMMAND

  test              the quick Rust tests, and real clients over every protocol, a link and a cluster
  setup             installs the Debian packages that the tests need, or names them
  verify [CRATE]…   fmt --check, tidy, and clippy and the quick tests of these crates or of all: needs cargo only
  fix               fmt, and what clippy can mend by itself
  tidy              the rules of the house that no linter knows
  lint              linters and type checkers for Python and JavaScript
  deny              licences, bans and sources of all dependencies (installs cargo-deny when it is missing)
  interop [SUITE]…  the built broker under real clients: python, node, console, go, java; all of them by default.
                    `artemis`: the JMS tests against Apache ActiveMQ Artemis, to compare
                    `activemq [CLASS..]`: ActiveMQ's own tests, or the classes with these words in their names
                    `mqi [ARGUMENT..]`: the MQI library under C, COBOL, Python and Node.js; the arguments are pytest's
  parity [--seed N] [--runs N] [--features LIST] [FILE]…
                    generated configurations and client histories on ActiveMQ and on the imported Postroad; see `parity --help`
  mqi DIR [--library FILE]
                    builds the MQI library, or takes FILE, and lays it out in DIR with C headers and COBOL copybooks
  jms DIR           builds the Java library with IBM MQ's JMS class names, into DIR/jakarta and DIR/javax
  jms --test[-cluster]
                    its tests, also under IBM's Spring Boot starters; or the starters on a cluster whose leader is killed
  attacks [NAME]…   hostile clients against a release build: how long others wait, and how much memory it takes
  fuzz TARGET [--seconds N]
                    one target of fuzz/ for a minute, or N seconds (needs a nightly toolchain)
  soak kill [--rounds N] [--seed N] [--backlog N] [--release]
                    the broker killed again and again under load; 50 rounds by default
  soak links [--rounds N] [--seed N] [--release]
                    three linked brokers killed, and the lines between them cut; 100 rounds by default
  soak mesh [--rounds N] [--seed N] [--release]
                    the same for six brokers whose clients move about
  soak cluster [--rounds N] [--seed N] [--release]
                    three members killed, paused, cut off, restarted and replaced; 300 rounds by default
  sim [--links|--cluster] [--seed N] [--operations N] [--runs N]
                    the simulator: random histories with crashes, every promise checked at every step; with
                    `--links` of two linked brokers, with `--cluster` of three members
  bench [compare] [--only PIECE|ROW]… [--against POSTROAD] [--program POSTROAD|DIR] [--rounds N] [--quick] [--data-dir DIR]
                    the tables of docs/benchmarks.md; with `compare` beside other brokers. `--against` adds another build, and
                    fails where this one is a tenth slower. `--program` builds nothing; `--quick` only proves that the rows work
  bench PIECE       `bench compare --only PIECE`: single, speed, activemq, network, cluster, secured, scale-out, profile, mqi or wan
  bench wan [--beside nats,activemq] [--tcp ALGORITHM]
                    a link across emulated wide-area lines; it needs root, and runs only when it or one of its rows is named
  bench against POSTROAD
                    `bench --against POSTROAD --rounds 15`
  pgo               the broker for packages, target/pgo/release/postroad: a release build with profile-guided optimisation
  instructions [--bless]
                    instructions of the hot paths against tools/hot-paths/instructions.toml (needs valgrind)
  ci [--resume]     everything that a change must pass: the checks, `test`, the slow Rust tests, all other real clients, and short soaks.
                    `--resume` skips the stages that have passed on the same sources
  ci --checks       only formatting, tidy, linters and licences
  ci --long [--resume]
                    the stages for a release, each of at most 15 minutes: the previous release, other brokers, attacks,
                    and the soaks and the simulator at full length
  ci --list         all stages, each with its last result
  ci --only STAGE   one of them
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((command, rest)) = arguments.split_first() else {
        eprint!("{USAGE}");
        return ExitCode::from(2);
    };
    match dispatch(command, rest) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(Failure::Usage(text)) => {
            eprint!("{text}\n\n{USAGE}");
            ExitCode::from(2)
        }
        Err(Failure::Stopped(text)) => {
            eprintln!("{text}");
            ExitCode::FAILURE
        }
    }
}

/// Why a command ended before it could tell what passed and what failed.
enum Failure {
    /// The command line makes no sense.
    Usage(String),
    /// Something that the command needs could not be started, read or written.
    Stopped(String),
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self::Stopped(text)
    }
}

/// Runs one command; true if everything in it passed.
fn dispatch(command: &str, rest: &[String]) -> Result<bool, Failure> {
    if !rest.is_empty() && matches!(command, "deny" | "fix" | "lint" | "pgo" | "setup" | "test" | "tidy") {
        return Err(Failure::Usage(format!("`{command}` does not take `{}`", rest.join(" "))));
    }
    let workspace = Workspace::find()?;
    match command {
        "setup" => return Ok(setup::run().map(|()| true)?),
        "ci" if rest == ["--list"] => return Ok(ci::list(&workspace).map(|()| true)?),
        "fix" => return Ok(rust::fix(&workspace)? & lint::fix(&workspace)?),
        "bench" => return Ok(bench::run(&workspace, rest)?),
        "jms" if rest != ["--test"] && rest != ["--test-cluster"] => {
            return Ok(jms::run(&workspace, rest).map(|()| true)?);
        }
        "mqi" => return Ok(mqi::run(&workspace, rest).map(|()| true)?),
        "pgo" => return Ok(pgo::run(&workspace).map(|()| true)?),
        "parity" => return Ok(interop::parity(&workspace, rest)?),
        "sim" => return Ok(sim::run(&workspace, rest)?),
        "help" | "--help" | "-h" => {
            print!("{USAGE}");
            return Ok(true);
        }
        _ => {}
    }
    let is_part = command == "ci" && rest.iter().any(|argument| argument != "--resume");
    let mut report = Report::new(&workspace, if is_part { "part" } else { command })?;
    match command {
        "verify" => rust::verify(&workspace, rest, &mut report)?,
        "tidy" => report.step("tidy", tidy::run(&workspace)?),
        "attacks" => interop::attacks(&workspace, rest, &mut report)?,
        "deny" => rust::deny(&workspace, &mut report)?,
        "fuzz" => fuzz::run(&workspace, rest, &mut report)?,
        "instructions" => instructions::run(&workspace, rest, &mut report)?,
        "interop" => interop::run(&workspace, rest, &mut report)?,
        "jms" if rest == ["--test"] => jms::test(&workspace, &mut report)?,
        "jms" => jms::test_on_cluster(&workspace, &mut report)?,
        "soak" => soak::run(&workspace, rest, &mut report)?,
        "lint" => lint::run(&workspace, &mut report)?,
        "test" => ci::test(&workspace, &mut report)?,
        "ci" => ci::run(&workspace, rest, &mut report)?,
        other => return Err(Failure::Usage(format!("there is no command `{other}`"))),
    }
    Ok(report.finish()?)
}
