//! The commands that need cargo only: `verify`, `fix`, `deny`, and the build that all tests share.

use std::path::PathBuf;
use std::process::Command;

use crate::report::{Report, Runner};
use crate::workspace::Workspace;
use crate::{run, slow, tidy};

/// The release of cargo-deny that `deny` installs when none is there: the latest on conda-forge, which spares a build.
const CARGO_DENY: &str = "0.19.0";

/// Leaves jemalloc out of a debug build, of which it would be a third.
pub(crate) const WITHOUT_JEMALLOC: &str = "--no-default-features";

/// Formatting, the rules of the house, and the lints and tests of the named crates, or of all. Writes nothing but build results.
pub(crate) fn verify(workspace: &Workspace, crates: &[String], report: &mut Report) -> Result<(), String> {
    fmt(workspace, report)?;
    report.step("tidy", tidy::run(workspace)?);
    clippy(workspace, crates, report)?;
    test(workspace, crates, report)
}

/// Checks the formatting.
pub(crate) fn fmt(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    report.step("fmt", run::status(cargo(workspace).args(["fmt", "--all", "--check"]))?);
    Ok(())
}

/// The lints of the named crates, or of all.
pub(crate) fn clippy(workspace: &Workspace, crates: &[String], report: &mut Report) -> Result<(), String> {
    let mut clippy = cargo(workspace);
    clippy.arg("clippy").args(packages(crates));
    clippy.args([WITHOUT_JEMALLOC, "--all-targets", "--locked", "--quiet", "--", "-D", "warnings"]);
    report.step("clippy", run::status(&mut clippy)?);
    Ok(())
}

/// The tests of the named crates, or of all, without the [slow] ones. The simulator's run only if it is named.
pub(crate) fn test(workspace: &Workspace, crates: &[String], report: &mut Report) -> Result<(), String> {
    let mut test = cargo(workspace);
    test.arg("test").args(packages(crates)).args([WITHOUT_JEMALLOC, "--locked", "--no-fail-fast", "--quiet"]);
    if crates.is_empty() {
        test.args(["--exclude", slow::SIMULATOR]);
    }
    test.args(["--", "--skip", crate::sim::LONG_TESTS]);
    for filter in slow::filters(workspace)? {
        test.arg("--skip").arg(filter);
    }
    report.suite("cargo test", Runner::Cargo, &mut test)
}

/// Cargo's words for crates that are named by their folders.
fn packages(crates: &[String]) -> Vec<String> {
    let package = |name: &String| match name.as_str() {
        "xtask" => "--package=xtask".to_owned(),
        name if name.starts_with("postroad") => format!("--package={name}"),
        name => format!("--package=postroad-{name}"),
    };
    if crates.is_empty() { vec!["--workspace".to_owned()] } else { crates.iter().map(package).collect() }
}

/// Builds the broker and the programs that test it; their folder.
///
/// Cargo compiles a crate again for each set of features. With all targets, programs and tests have the same set.
pub(crate) fn build(workspace: &Workspace, release: bool) -> Result<PathBuf, String> {
    let targets: &[&str] = if release {
        &["--release", "--bin", "postroad", "--bin", "postroad-soak", "--bin", "postroad-launch"]
    } else {
        &[WITHOUT_JEMALLOC, "--all-targets"]
    };
    run::must(cargo(workspace).args(["build", "--workspace", "--locked", "--quiet"]).args(targets))?;
    Ok(workspace.cargo_target().join(if release { "release" } else { "debug" }))
}

/// Formats the tree and lets clippy mend what it can.
pub(crate) fn fix(workspace: &Workspace) -> Result<bool, String> {
    let mended = run::status(cargo(workspace).args([
        "clippy",
        "--workspace",
        WITHOUT_JEMALLOC,
        "--all-targets",
        "--fix",
        "--allow-dirty",
        "--allow-staged",
    ]))?;
    let formatted = run::status(cargo(workspace).args(["fmt", "--all"]))?;
    Ok(mended && formatted)
}

/// Licences, bans and sources by `deny.toml`. The advisory database is left out: it lives in a git repository that a
/// build machine cannot be expected to reach.
pub(crate) fn deny(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let mut deny = Command::new(cargo_deny(workspace)?);
    deny.args(["--workspace", "check", "--hide-inclusion-graph", "bans", "licenses", "sources"]);
    report.step("deny", run::status(deny.current_dir(workspace.root()))?);
    Ok(())
}

/// The machine's cargo-deny, else conda-forge's build, else one from source.
fn cargo_deny(workspace: &Workspace) -> Result<PathBuf, String> {
    if run::answers("cargo-deny", &["--version"]) {
        return Ok("cargo-deny".into());
    }
    let root = workspace.output().join(format!("cargo-deny-{CARGO_DENY}"));
    let program = root.join("bin").join("cargo-deny");
    if !program.exists() && run::answers("micromamba", &["--version"]) {
        let mut create = Command::new("micromamba");
        create.args([
            "create",
            "--yes",
            "--quiet",
            "--override-channels",
            "--channel",
            "conda-forge",
            "--prefix",
        ]);
        if !run::status(create.arg(&root).arg(format!("cargo-deny={CARGO_DENY}")))? {
            println!("micromamba could not install cargo-deny: it is built from source");
        }
    }
    if !program.exists() {
        // A debug build does the same work here and is ready three times sooner.
        let install =
            ["install", "cargo-deny", "--version", CARGO_DENY, "--locked", "--debug", "--quiet", "--root"];
        run::must(Command::new("cargo").args(install).arg(&root).env("CARGO_PROFILE_DEV_DEBUG", "false"))?;
    }
    Ok(program)
}

pub(crate) fn cargo(workspace: &Workspace) -> Command {
    let mut command = Command::new("cargo");
    command.current_dir(workspace.root());
    command
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::workspace::read_toml;

    /// Each package of a build with its features.
    fn features(workspace: &Workspace, selection: &[&str]) -> BTreeSet<String> {
        let mut tree = cargo(workspace);
        tree.args(["tree", "--locked", "--prefix=none", "--format={p} [{f}]"]).args(selection);
        let listed = run::output(&mut tree).unwrap();
        listed.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    }

    #[test]
    fn the_tests_reuse_the_build_of_cargo_postroad() {
        let workspace = Workspace::find().unwrap();
        let config = read_toml(&workspace.root().join(".cargo/config.toml")).unwrap();
        let alias = config["alias"]["postroad"].as_str().unwrap();
        let options = alias.split(' ').filter(|word| !["run", "--"].contains(word));
        let of_broker = features(&workspace, &options.chain(["--edges=no-dev"]).collect::<Vec<_>>());
        let of_tests = features(&workspace, &["--workspace", WITHOUT_JEMALLOC]);
        assert!(of_broker.iter().any(|line| line.starts_with("postroad-engine ")));
        let rebuilt: Vec<_> = of_broker.difference(&of_tests).collect();
        assert!(
            rebuilt.is_empty(),
            "the tests enable more features of {rebuilt:?}: enable them for the alias, too"
        );
    }
}
