//! `test` and `ci`: the tiers of checks and tests, and the summary of a run.
//!
//! `stages` lists the work, `runner` starts it, and `outcome` records each result, so that a run can be resumed.

mod outcome;
mod runner;
mod stages;

use std::time::Instant;

use crate::report::Report;
use crate::setup;
use crate::workspace::Workspace;
use outcome::{Outcome, Records, minutes};
use runner::Runner;
use stages::{Stage, Tier};

const USAGE: &str = "usage: cargo xtask ci [--checks | [--long] [--resume] | --list | --only STAGE]";

/// The longest time of a stage of `ci --long`.
const LONG_STAGE_SECONDS: u64 = 15 * 60;

/// `test`: the first tier of tests.
pub(crate) fn test(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    run_tiers(workspace, &[Tier::Test], false, report)
}

/// `ci` with its options.
pub(crate) fn run(workspace: &Workspace, arguments: &[String], report: &mut Report) -> Result<(), String> {
    const GATE: &[Tier] = &[Tier::Checks, Tier::Test, Tier::Rest];
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => run_tiers(workspace, GATE, false, report),
        ["--resume"] => run_tiers(workspace, GATE, true, report),
        ["--checks"] => run_tiers(workspace, &[Tier::Checks], false, report),
        ["--long"] => run_tiers(workspace, &[Tier::Long], false, report),
        ["--long", "--resume"] | ["--resume", "--long"] => run_tiers(workspace, &[Tier::Long], true, report),
        ["--only", name] => only(workspace, name, report),
        _ => Err(USAGE.to_owned()),
    }
}

/// `ci --list`: each stage with its last result.
pub(crate) fn list(workspace: &Workspace) -> Result<(), String> {
    let records = Records::open(workspace)?;
    println!("{:<8}{:<30}{:>7}  last result", "tier", "stage", "time");
    for stage in stages::all() {
        let (time, result) = match records.read(&stage.name)? {
            None => (String::new(), "not run".to_owned()),
            Some(outcome) => {
                let verdict = if outcome.totals.failed == 0 { "passed" } else { "FAILED" };
                (minutes(outcome.seconds), format!("{verdict} at {}", outcome.sources))
            }
        };
        println!("{:<8}{:<30}{time:>7}  {result}", stage.tier.name(), stage.name);
    }
    Ok(())
}

/// Runs one stage in this process, and records its outcome.
fn only(workspace: &Workspace, name: &str, report: &mut Report) -> Result<(), String> {
    let Some(stage) = stages::all().into_iter().find(|stage| stage.name == name) else {
        return Err(format!("there is no stage `{name}`: `cargo xtask ci --list` names them"));
    };
    let records = Records::open(workspace)?;
    records.forget(name)?;
    report.collect_ids_in(records.ids(name));
    let began = Instant::now();
    if let Err(error) = (stage.run)(workspace, report) {
        eprintln!("error: {error}");
        report.step(name, false);
    }
    records.write(name, report.totals(), began.elapsed())
}

/// Runs the tiers in turn, and prints the summary. With `resume`, a stage that has passed on the same sources keeps its result.
fn run_tiers(workspace: &Workspace, tiers: &[Tier], resume: bool, report: &mut Report) -> Result<(), String> {
    let began = Instant::now();
    if tiers == [Tier::Test] {
        setup::for_test()?;
    } else {
        setup::run()?;
    }
    let (records, stages) = (Records::open(workspace)?, stages::all());
    if !resume {
        // Also those of later tiers, so that resuming this run takes no result of an earlier one.
        let is_outdated =
            |stage: &&Stage| stage.tier >= tiers[0] && stage.tier.is_long() == tiers[0].is_long();
        stages.iter().filter(is_outdated).try_for_each(|stage| records.forget(&stage.name))?;
    }
    let runner = Runner::new(&records)?;
    let mut outcomes = Vec::new();
    'tiers: for &tier in tiers {
        for prepares in [true, false] {
            let due: Vec<&Stage> =
                stages.iter().filter(|it| it.tier == tier && it.prepares == prepares).collect();
            let ended = runner.run(&due, resume)?;
            let has_failed = ended.iter().any(|(_, outcome)| outcome.totals.failed > 0);
            outcomes.extend(ended);
            if has_failed && (prepares || tier == Tier::Checks) {
                println!("\nthe remaining stages were not run");
                break 'tiers;
            }
        }
    }
    summarise(&outcomes, &records, report)?;
    println!("this command took {}", minutes(began.elapsed().as_secs()));
    Ok(())
}

fn summarise(outcomes: &[(&Stage, Outcome)], records: &Records, report: &mut Report) -> Result<(), String> {
    for (stage, _) in outcomes.iter().filter(|(_, outcome)| outcome.totals.failed > 0) {
        println!("\n==== failed in {}:\n{}", stage.name, failures(&records.output(&stage.name)?));
    }
    println!("\n{:<30}{:>8}{:>8}{:>8}{:>8}{:>9}", "stage", "time", "CPU", "passed", "failed", "retries");
    for (Stage { name, tier, .. }, Outcome { totals, seconds, cpu_seconds, .. }) in outcomes {
        let (time, cpu) = (minutes(*seconds), minutes(*cpu_seconds));
        let remark =
            if tier.is_long() && *seconds > LONG_STAGE_SECONDS { "  too long: split it" } else { "" };
        println!(
            "{name:<30}{time:>8}{cpu:>8}{:>8}{:>8}{:>9}{remark}",
            totals.passed, totals.failed, totals.retries
        );
        report.add(name, *totals);
        report.take_ids(&records.ids(name))?;
    }
    println!("{:<38}{:>8}", "in all", minutes(outcomes.iter().map(|(_, outcome)| outcome.cpu_seconds).sum()));
    Ok(())
}

/// The first lines of the first failures in the output of any runner.
fn failures(output: &str) -> String {
    const BEGINNINGS: [&str; 7] = ["not ok ", "FAILED ", "ERROR ", "[ERROR] ", "--- FAIL", "---- ", "error"];
    const LINES_OF_EACH: usize = 14;
    const LINES: usize = 42;
    let mut left = 0;
    let is_shown = |line: &&str| {
        let begins = BEGINNINGS.iter().any(|beginning| line.trim_start().starts_with(beginning));
        left = if begins { LINES_OF_EACH } else { left.max(1) - 1 };
        left > 0
    };
    output.lines().filter(is_shown).take(LINES).collect::<Vec<_>>().join("\n")
}
