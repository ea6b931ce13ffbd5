//! The previous release against this build: links and clusters of the two, and the release's own tests with real clients.
//!
//! The release's sources come from this repository's history, and are built under `target/releases`.

use std::path::PathBuf;
use std::process::Command;

use crate::interop::Suites;
use crate::report::{Report, Runner};
use crate::run;
use crate::rust::WITHOUT_JEMALLOC;
use crate::workspace::Workspace;

/// The release with which this build links and clusters.
pub(crate) const VERSION: &str = "0.7";
const COMMIT: &str = "568ce241";

/// The tests that begin with the binary in `POSTROAD_BEFORE`.
const BESIDE: [&str; 6] = [
    "long_rollback.py",
    "long_older_peers.py",
    "long_link_upgrade.py",
    "test_cluster_upgrade.py",
    "test_link_upgrade.py",
    "test_remote_permissions.py",
];

/// The release's suites that only use the protocols as its manual describes them, with the arguments that select those tests.
///
/// Its other tests also assert the wording of messages and the behaviour at older values of `compatibility`, which no promise covers.
const CLIENT_TESTS: [(&str, &[&str]); 4] =
    [("python", &["test_protocol_pairs.py"]), ("node", &[]), ("go", &[]), ("java", &["-Dgroups=jms"])];

/// Builds the release; its binary.
pub(crate) fn build(workspace: &Workspace) -> Result<PathBuf, String> {
    let sources = sources(workspace, COMMIT)?;
    let mut build = Command::new("cargo");
    build.args(["build", "--locked", "--quiet", WITHOUT_JEMALLOC, "--bin", "postroad"]).current_dir(&sources);
    build.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
    run::must(build.env_remove("CARGO_TARGET_DIR"))?;
    Ok(sources.join("target/debug/postroad"))
}

/// Runs the tests that link or cluster the release with this build.
pub(crate) fn beside(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let mut beside = Suites::prepare(workspace, false)?.pytest_in_parallel()?;
    beside.args(BESIDE).env("POSTROAD_BEFORE", build(workspace)?);
    report.suite(&format!("beside release {VERSION}"), Runner::Pytest, &mut beside)
}

/// Runs the release's client tests, unchanged, against this build.
pub(crate) fn clients(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let released = Suites::prepare(workspace, false)?.with_tests_of(&sources(workspace, COMMIT)?);
    CLIENT_TESTS.into_iter().try_for_each(|(suite, selection)| {
        released.run(suite, &selection.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>(), report)
    })
}

/// The folder with the release's sources; made when it is missing.
fn sources(workspace: &Workspace, commit: &str) -> Result<PathBuf, String> {
    let folder = workspace.output().join("releases").join(commit);
    if folder.exists() {
        return Ok(folder);
    }
    let (archive, partial) = (folder.with_extension("tar"), folder.with_extension("partial"));
    std::fs::create_dir_all(&partial).map_err(|e| format!("{}: {e}", partial.display()))?;
    let mut git = Command::new("git");
    git.args(["archive", commit, "--output"]).arg(&archive).current_dir(workspace.root());
    if !run::status(&mut git)? {
        return Err(format!("this clone lacks the commit {commit}: run `git fetch --unshallow`"));
    }
    run::must(Command::new("tar").arg("--extract").arg("--file").arg(&archive).current_dir(&partial))?;
    std::fs::rename(&partial, &folder).map_err(|e| format!("{}: {e}", folder.display()))?;
    Ok(folder)
}
