//! The Rust tests that `ci` runs and `test` leaves out: those of the simulator, and those that match `xtask/slow-tests.txt`.
//!
//! The list applies to every crate. In `ci`, [`sample`] covers the engine and the simulator, and [`unoptimised`] the other crates.
//! In `ci --long`, [`optimised`] runs the former in full.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::report::{Report, Runner};
use crate::run;
use crate::rust::{self, WITHOUT_JEMALLOC};
use crate::sim::LONG_TESTS;
use crate::workspace::{Workspace, read_list};

/// The package whose tests are all slow.
pub(crate) const SIMULATOR: &str = "postroad-sim";

/// The packages whose slow tests run in full only in an optimised build.
const OPTIMISED: [&str; 2] = ["postroad-engine", SIMULATOR];

/// A test binary that cargo has built.
#[derive(Clone, Debug, PartialEq, Eq)]
struct TestBinary {
    path: PathBuf,
    /// The directory of its package, in which cargo would run it.
    package: PathBuf,
}

impl TestBinary {
    fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.current_dir(&self.package);
        command
    }

    /// The command that runs the tests with these names.
    fn run(&self, tests: &[String]) -> Command {
        let mut command = self.command();
        command.args(["--quiet", "--exact"]).args(tests);
        command
    }
}

/// A test binary with the names of its slow tests.
pub(crate) struct Suite {
    binary: TestBinary,
    tests: Vec<String>,
}

/// The name filters of the slow tests.
pub(crate) fn filters(workspace: &Workspace) -> Result<Vec<String>, String> {
    read_list(&workspace.root().join("xtask/slow-tests.txt"))
}

/// Compiles the tests of the engine and the simulator in the profile `slow-tests`.
///
/// One cargo command builds both, because separate ones would compile the shared crates twice with different features.
pub(crate) fn build_optimised(workspace: &Workspace) -> Result<Vec<Suite>, String> {
    let packages = OPTIMISED.map(|package| format!("--package={package}"));
    suites(workspace, &["--profile=slow-tests", &packages[0], &packages[1]])
}

/// Runs all slow tests of the engine and the simulator, optimised.
pub(crate) fn optimised(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    for Suite { binary, tests } in build_optimised(workspace)? {
        report.suite("optimised tests", Runner::Cargo, &mut binary.run(&tests))?;
    }
    Ok(())
}

/// Runs the slow tests of the engine and the simulator from the build that all tests share, within the limits of
/// `xtask/longest-tests.txt`.
pub(crate) fn sample(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let limits = case_limits(&read_list(&workspace.root().join("xtask/longest-tests.txt"))?)?;
    for Suite { binary, tests } in suites(workspace, &["--workspace", WITHOUT_JEMALLOC])? {
        for (cases, tests) in group_by_cases(tests, &limits) {
            let mut command = binary.run(&tests);
            command.envs(cases.map(|cases| ("PROPTEST_CASES", cases.to_string())));
            report.suite("engine and simulator", Runner::Cargo, &mut command)?;
        }
    }
    Ok(())
}

/// Parses lines of the form `TEST CASES`.
fn case_limits(lines: &[String]) -> Result<BTreeMap<String, u32>, String> {
    let parse = |line: &String| {
        let limit =
            line.split_once(' ').and_then(|(test, cases)| Some((test.to_owned(), cases.parse().ok()?)));
        limit.ok_or_else(|| format!("longest-tests.txt: write `TEST CASES`, not `{line}`"))
    };
    lines.iter().map(parse).collect()
}

/// Groups tests by their limit, which is `None` for those that run in full. Tests with a limit of 0 are left out.
fn group_by_cases(tests: Vec<String>, limits: &BTreeMap<String, u32>) -> BTreeMap<Option<u32>, Vec<String>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for test in tests {
        groups.entry(limits.get(&test).copied()).or_default().push(test);
    }
    groups.remove(&Some(0));
    groups
}

/// Builds tests with these options of cargo, and lists the slow ones of the engine and the simulator.
///
/// Cargo can't give each binary its own filters, so the caller starts the binaries.
fn suites(workspace: &Workspace, options: &[&str]) -> Result<Vec<Suite>, String> {
    let mut build = rust::cargo(workspace);
    build.args(["test", "--tests", "--no-run", "--locked", "--quiet"]).args(options);
    build.arg("--message-format=json-render-diagnostics");
    let binaries = test_binaries(&run::output(&mut build)?)?;
    let mut suites = Vec::new();
    for (directory, filters) in [("crates/engine", filters(workspace)?), ("tools/sim", Vec::new())] {
        for binary in binaries.iter().filter(|binary| binary.package.ends_with(directory)) {
            let listed = run::output(binary.command().args(["--list", "--skip", LONG_TESTS]).args(&filters))?;
            let tests: Vec<String> =
                listed.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect();
            // The simulator's `main` has no tests.
            if !tests.is_empty() {
                suites.push(Suite { binary: binary.clone(), tests });
            }
        }
        if !suites.iter().any(|suite| suite.binary.package.ends_with(directory)) {
            return Err(format!("{directory} has no slow tests"));
        }
    }
    Ok(suites)
}

/// Runs the slow tests of the other crates, from the build that all tests share.
pub(crate) fn unoptimised(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let mut test = rust::cargo(workspace);
    // Without `--tests`, rustdoc would search each crate for examples again.
    test.args(["test", "--tests", "--workspace", WITHOUT_JEMALLOC, "--locked", "--no-fail-fast", "--quiet"]);
    test.args(OPTIMISED.map(|package| format!("--exclude={package}")));
    test.args(["--", "--skip", LONG_TESTS]).args(filters(workspace)?);
    report.suite("slow tests", Runner::Cargo, &mut test)
}

/// The test binaries in cargo's JSON messages.
fn test_binaries(messages: &str) -> Result<Vec<TestBinary>, String> {
    let mut binaries = Vec::new();
    for line in messages.lines() {
        let message: Value =
            serde_json::from_str(line).map_err(|e| format!("cargo's message `{line}` is not JSON: {e}"))?;
        let Some(path) = message["executable"].as_str().filter(|_| message["profile"]["test"] == true) else {
            continue;
        };
        let package = message["manifest_path"].as_str().and_then(|manifest| Path::new(manifest).parent());
        let package = package.ok_or_else(|| format!("cargo names no manifest for {path}"))?;
        binaries.push(TestBinary { path: path.into(), package: package.to_owned() });
    }
    Ok(binaries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_tests_get_fewer_cases_or_are_left_out() {
        let limits = case_limits(&["a 0", "b 2", "renamed 5"].map(String::from)).unwrap();
        let groups = group_by_cases(["a", "ab", "b"].map(String::from).to_vec(), &limits);
        assert_eq!(groups, BTreeMap::from([(None, vec!["ab".to_owned()]), (Some(2), vec!["b".to_owned()])]));
        for line in ["a", "a many", "a -1"] {
            assert!(case_limits(&[line.to_owned()]).is_err(), "{line}");
        }
    }

    #[test]
    fn only_test_executables_are_taken_from_the_messages() {
        let messages = r#"{"manifest_path":"/w/a/Cargo.toml","profile":{"test":false},"executable":null}
{"manifest_path":"/w/a/Cargo.toml","profile":{"test":false},"executable":"/t/main"}
{"manifest_path":"/w/a/Cargo.toml","profile":{"test":true},"executable":"/t/a-1"}
{"reason":"build-finished","success":true}"#;
        let expected = TestBinary { path: "/t/a-1".into(), package: "/w/a".into() };
        assert_eq!(test_binaries(messages), Ok(vec![expected]));
        assert!(test_binaries("warning").is_err());
    }
}
