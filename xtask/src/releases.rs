//! The last release against today's program: its own tests with real clients, and links and clusters of the two.
//!
//! The release's sources come from this repository's history, and are built under `target/releases`.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::interop::{SUITES, Suites};
use crate::report::{Report, Runner};
use crate::run;
use crate::workspace::{Workspace, read_list};

/// The commit of the last release. `interop/python/releases` has a folder of this name.
const LAST: &str = "115e5c04";

/// Today's tests that begin with the program in `POSTROAD_BEFORE`.
const BESIDE: [&str; 2] = ["test_cluster_upgrade.py", "test_link_upgrade.py"];

/// Builds the release, and runs both kinds of tests.
pub(crate) fn run(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let sources = sources(workspace)?;
    let mut build = Command::new("cargo");
    build.args(["build", "--locked", "--quiet", "--bin", "postroad"]).current_dir(&sources);
    run::must(build.env_remove("CARGO_TARGET_DIR").env("CARGO_PROFILE_DEV_DEBUG", "false"))?;

    let today = Suites::prepare(workspace, false)?;
    let mut beside = today.pytest_in_parallel()?;
    beside.args(BESIDE).env("POSTROAD_BEFORE", sources.join("target/debug/postroad"));
    report.suite("beside the last release", Runner::Pytest, &mut beside)?;

    let corrected = corrected(&workspace.root().join("interop/python/releases").join(LAST))?;
    let released = today.with_tests_of(&sources, corrected);
    SUITES.iter().try_for_each(|suite| released.run(suite, report))
}

/// The folder with the release's sources; made when it is missing.
fn sources(workspace: &Workspace) -> Result<PathBuf, String> {
    let folder = workspace.output().join("releases").join(LAST);
    if folder.join("Cargo.toml").exists() {
        return Ok(folder);
    }
    std::fs::create_dir_all(&folder).map_err(|e| format!("{}: {e}", folder.display()))?;
    let archive = folder.with_extension("tar");
    let mut git = Command::new("git");
    git.args(["archive", LAST, "--output"]).arg(&archive).current_dir(workspace.root());
    if !run::status(&mut git)? {
        return Err(format!("this clone lacks the commit {LAST}: run `git fetch --unshallow`"));
    }
    run::must(Command::new("tar").arg("--extract").arg("--file").arg(&archive).current_dir(&folder))?;
    Ok(folder)
}

/// The release's Python tests that assert a fault which has been corrected.
fn corrected(kept: &Path) -> Result<Vec<String>, String> {
    let test = |line: String| match line.strip_prefix("python/").and_then(|line| line.split_once(": ")) {
        Some((test, _reason)) => Ok(test.to_owned()),
        None => Err(format!("corrected.txt: write `python/FILE::TEST: the reason`, not `{line}`")),
    };
    read_list(&kept.join("corrected.txt"))?.into_iter().map(test).collect()
}
