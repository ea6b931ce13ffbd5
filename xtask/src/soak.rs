//! Soaks: the built broker under load while things are done to it that must not matter.

use std::path::Path;
use std::process::Command;

use crate::report::{Report, Runner};
use crate::rust;
use crate::workspace::Workspace;

/// The soaks of `ci`: few rounds, and always the same seeds.
const IN_CI: [[&str; 5]; 4] = [
    ["kill", "--rounds", "5", "--seed", "1"],
    ["links", "--rounds", "20", "--seed", "1"],
    ["mesh", "--rounds", "10", "--seed", "1"],
    ["cluster", "--rounds", "10", "--seed", "1"],
];

/// The stages of `ci --long`, which have new seeds each time.
pub(crate) const LONG: &[(&str, &str)] = &[
    ("soak kill", "kill --rounds 100"),
    ("soak links", "links --rounds 100"),
    ("soak mesh 1/2", "mesh --rounds 400"),
    ("soak mesh 2/2", "mesh --rounds 400"),
    ("soak cluster", "cluster --rounds 300"),
];

/// `soak kill|links|mesh|cluster [--rounds N] [--seed N] [--keep-data] [--release]`: builds the broker and
/// the program that soaks it, and hands the arguments on to that.
pub(crate) fn run(workspace: &Workspace, arguments: &[String], report: &mut Report) -> Result<(), String> {
    let release = arguments.iter().any(|argument| argument == "--release");
    let programs = rust::build(workspace, release)?;
    let arguments = arguments.iter().map(String::as_str).filter(|argument| *argument != "--release");
    soak(workspace, &programs, arguments, report)
}

/// The soaks of the build server.
pub(crate) fn ci(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let programs = rust::build(workspace, false)?;
    IN_CI.into_iter().try_for_each(|arguments| soak(workspace, &programs, arguments.into_iter(), report))
}

/// Runs a row of [`LONG`].
pub(crate) fn long(workspace: &Workspace, line: &str, report: &mut Report) -> Result<(), String> {
    let programs = rust::build(workspace, true)?;
    soak(workspace, &programs, line.split(' '), report)
}

fn soak<'a>(
    workspace: &Workspace,
    programs: &Path,
    arguments: impl Iterator<Item = &'a str>,
    report: &mut Report,
) -> Result<(), String> {
    let mut command = Command::new(programs.join("postroad-soak"));
    command.args(arguments).arg("--broker").arg(programs.join("postroad"));
    command.arg("--dir").arg(workspace.output().join("soak"));
    report.suite("soak", Runner::Cargo, &mut command)
}
