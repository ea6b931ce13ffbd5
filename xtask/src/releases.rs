//! Each supported release against today's program: its own tests with real clients, and links and clusters of the two.
//!
//! The release's sources come from this repository's history, and are built under `target/releases`.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::interop::Suites;
use crate::report::{Report, Runner};
use crate::run;
use crate::rust::WITHOUT_JEMALLOC;
use crate::workspace::{Workspace, read_list};

/// A release beside which this build must work.
pub(crate) struct Release {
    pub(crate) version: &'static str,
    /// `interop/python/releases` has a directory of this name.
    commit: &'static str,
    /// Files that replace those of the release.
    scaffolding: &'static [&'static str],
}

pub(crate) static RELEASES: [Release; 5] = [
    Release { version: "0.2", commit: "115e5c04", scaffolding: &SCAFFOLDING },
    Release { version: "0.3", commit: "6809fde4", scaffolding: &[] },
    Release { version: "0.4", commit: "73bb370f", scaffolding: &[] },
    Release { version: "0.5", commit: "6d3ce883", scaffolding: &[] },
    Release { version: "0.6", commit: "b256e4bd", scaffolding: &[] },
];

/// Today's tests that begin with the program in `POSTROAD_BEFORE`.
const BESIDE: [&str; 8] = [
    "test_policies.py::test_policies_wait_until_every_member_knows_them",
    "test_cluster_upgrade.py",
    "test_link_upgrade.py",
    "test_remote_permissions.py",
    "long_link_upgrade.py",
    "long_compatibility_upgrade.py",
    "test_compatibility.py",
    "test_compatibility_upgrade.py",
];

/// Files that assert nothing, and that the tests of 0.2 get in today's form: they let the tests run beside each other, and
/// with today's Go and Node.js.
const SCAFFOLDING: [&str; 6] = [
    "interop/python/harness/broker.py",
    "interop/python/harness/launcher.py",
    "interop/python/harness/ports.py",
    "interop/go/broker_test.go",
    "interop/console/package.json",
    "interop/console/package-lock.json",
];

impl Release {
    /// Builds the release, and runs today's tests that link or cluster it with this build.
    pub(crate) fn beside(&self, workspace: &Workspace, report: &mut Report) -> Result<(), String> {
        let sources = sources(workspace, self.commit)?;
        let mut build = Command::new("cargo");
        build
            .args(["build", "--locked", "--quiet", WITHOUT_JEMALLOC, "--bin", "postroad"])
            .current_dir(&sources);
        build.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
        run::must(build.env_remove("CARGO_TARGET_DIR"))?;

        let mut beside = Suites::prepare(workspace, false)?.pytest_in_parallel()?;
        beside.args(BESIDE).env("POSTROAD_BEFORE", sources.join("target/debug/postroad"));
        beside.env("POSTROAD_BEFORE_VERSION", self.version);
        // These tests are about members that know no standby sites.
        beside.args((self.version < "0.4").then_some("long_standby_upgrade.py"));
        // The data of 0.2 is converted at the first start.
        beside.args((self.version > "0.2").then_some("long_rollback.py"));
        report.suite(&format!("beside release {}", self.version), Runner::Pytest, &mut beside)
    }

    /// Runs these suites of the release against this build.
    pub(crate) fn own_tests(
        &self,
        workspace: &Workspace,
        suites: &[&str],
        report: &mut Report,
    ) -> Result<(), String> {
        let sources = sources(workspace, self.commit)?;
        for file in self.scaffolding {
            std::fs::copy(workspace.root().join(file), sources.join(file))
                .map_err(|e| format!("{file}: {e}"))?;
        }
        // The tests also run the manual's example scripts, which check their output, and its commands that make a CA.
        ["interop", "docs/examples", "docs/behaviour/tls.md"]
            .iter()
            .try_for_each(|tests| reword(workspace, &sources.join(tests)))?;
        let list = workspace.root().join("interop/python/releases").join(self.commit).join("corrected.txt");
        let mut of_python = Vec::new();
        for line in read_list(&list)? {
            if line.starts_with("python/") {
                of_python.push(corrected(&line, &sources)?);
            } else {
                leave_out(&line, &sources)?;
            }
        }
        // From 0.5 on, the tests of a release run at its own value. Earlier ones expect the broker's default.
        let compatibility = if self.version < "0.5" { "unset" } else { self.version };
        let released = Suites::prepare(workspace, false)?.with_tests_of(&sources, of_python, compatibility);
        suites.iter().try_for_each(|suite| released.run(suite, &[], report))
    }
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

/// Replaces the sentences that a release's tests expect by their present wording, which no promise covers.
fn reword(workspace: &Workspace, tests: &Path) -> Result<(), String> {
    let list = read_list(&workspace.root().join("interop/python/reworded.txt"))?;
    let pairs: Option<Vec<(&str, &str)>> = list.iter().map(|line| line.split_once(" => ")).collect();
    let pairs = pairs.ok_or("reworded.txt: write `OLD => NEW` on each line")?;
    let mut pending = vec![tests.to_owned()];
    while let Some(path) = pending.pop() {
        let failed = |error: std::io::Error| format!("{}: {error}", path.display());
        if path.is_dir() && !path.ends_with("node_modules") {
            for entry in std::fs::read_dir(&path).map_err(failed)? {
                pending.push(entry.map_err(failed)?.path());
            }
        } else if path
            .extension()
            .is_some_and(|it| ["py", "java", "js", "go", "sh", "md"].iter().any(|known| it == *known))
        {
            let code = std::fs::read_to_string(&path).map_err(failed)?;
            let reworded = pairs.iter().fold(code.clone(), |code, (old, new)| code.replace(old, new));
            if reworded != code {
                std::fs::write(&path, reworded).map_err(failed)?;
            }
        }
    }
    Ok(())
}

/// Takes a test of the console or of Java that a line of `corrected.txt` names out of its file.
fn leave_out(line: &str, sources: &Path) -> Result<(), String> {
    let Some((file, title)) = line.split_once(": ").and_then(|(test, _reason)| test.split_once("::")) else {
        return Err(format!("corrected.txt: write `SUITE/FILE::TEST: the reason`, not `{line}`"));
    };
    let (test, left_out) = if file.starts_with("java/") {
        (format!("@Test\n    void {title}("), format!("void {title}("))
    } else {
        (format!("test('{title}'"), format!("void ('{title}'"))
    };
    let path = sources.join("interop").join(file);
    let code = std::fs::read_to_string(&path).map_err(|e| format!("corrected.txt: {file}: {e}"))?;
    let code = code.replace(&test, &left_out);
    if code.matches(&left_out).count() != 1 {
        return Err(format!("corrected.txt: `{title}` must be the title of exactly one test of {file}"));
    }
    std::fs::write(&path, code).map_err(|e| format!("{file}: {e}"))
}

/// The test that a line of `corrected.txt` names, as pytest calls it. pytest leaves out every test whose name begins so.
fn corrected(line: &str, sources: &Path) -> Result<String, String> {
    let test =
        line.strip_prefix("python/").and_then(|line| line.split_once(": ")).map(|(test, _reason)| test);
    let Some((file, name)) = test.and_then(|test| test.split_once("::")) else {
        return Err(format!("corrected.txt: write `python/FILE::TEST: the reason`, not `{line}`"));
    };
    let code = std::fs::read_to_string(sources.join("interop/python").join(file));
    let code = code.map_err(|e| format!("corrected.txt: {file}: {e}"))?;
    let function =
        name.split_once('[').map_or_else(|| name.to_owned(), |(function, _)| format!("{function}("));
    match code.matches(&format!("def {function}")).count() {
        1 => Ok(format!("{file}::{name}")),
        count => Err(format!("corrected.txt: {count} tests of {file} begin with `{name}`; name exactly one")),
    }
}
