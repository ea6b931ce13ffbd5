//! Soaks: the built broker under load while things are done to it that must not matter.

use std::path::Path;
use std::process::Command;

use crate::report::{Report, Runner};
use crate::rust;
use crate::workspace::Workspace;

/// What `ci` runs: few rounds, and always the same seeds.
const IN_CI: [[&str; 5]; 5] = [
    ["kill", "--rounds", "5", "--seed", "1"],
    ["kill", "--rounds", "5", "--seed", "2"],
    ["links", "--rounds", "20", "--seed", "1"],
    ["mesh", "--rounds", "10", "--seed", "1"],
    ["cluster", "--rounds", "10", "--seed", "1"],
];

/// What `ci --long` runs, with new seeds each time. The mesh takes more than ten minutes.
const LONG: &[[&str; 3]] = &[
    ["kill", "--rounds", "100"],
    ["links", "--rounds", "100"],
    ["mesh", "--rounds", "800"],
    ["cluster", "--rounds", "300"],
];

/// `soak kill|links|mesh|cluster [--rounds N] [--seed N] [--keep-data] [--release]`: builds the broker and the program that soaks it, and
/// hands the arguments on to that.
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

/// The soaks at full length.
pub(crate) fn long(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let programs = rust::build(workspace, true)?;
    LONG.iter().try_for_each(|arguments| soak(workspace, &programs, arguments.iter().copied(), report))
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
