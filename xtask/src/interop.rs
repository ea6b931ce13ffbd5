//! The built broker under real clients: the suites in `interop/`, one for each language.
//!
//! Each suite installs its client from its own package registry, starts brokers of its own and ends them again. What
//! is installed stays under `target/interop`, so a second run starts at once.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::bench;
use crate::report::{Report, Runner};
use crate::run;
use crate::workspace::Workspace;

const SUITES: [&str; 5] = ["python", "node", "console", "go", "java"];
/// The names that Chromium has on different systems.
const BROWSERS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// Builds the broker and runs the named suites, or all of them.
pub(crate) fn run(workspace: &Workspace, names: &[String], report: &mut Report) -> Result<(), String> {
    if names == ["artemis"] {
        return artemis(workspace, report);
    }
    if let Some(unknown) = names.iter().find(|name| !SUITES.contains(&name.as_str())) {
        let all = SUITES.join(", ");
        return Err(format!("there is no interop suite `{unknown}`; there are {all}, and `artemis` alone"));
    }
    let suites = Suites::prepare(workspace, false)?;
    for name in SUITES {
        if !names.is_empty() && !names.iter().any(|wanted| wanted == name) {
            continue;
        }
        match name {
            "python" => suites.python(report)?,
            "node" => suites.node(report)?,
            "console" => suites.console(report)?,
            "go" => suites.go(report)?,
            _ => suites.java(report)?,
        }
    }
    Ok(())
}

/// Attacks an optimised broker: with the attacks that have one of these words in their names, or with all.
pub(crate) fn attacks(workspace: &Workspace, words: &[String], report: &mut Report) -> Result<(), String> {
    let mut pytest = Suites::prepare(workspace, true)?.pytest("attacks")?;
    report.suite("attacks", Runner::Pytest, pytest.args(["-k", &words.join(" or ")]))
}

/// The tests of the JMS specification against Artemis, to compare. Where it fails is said in docs/jms.md.
fn artemis(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let data = workspace.output().join("interop").join(format!("artemis-{}", std::process::id()));
    std::fs::create_dir_all(&data).map_err(|e| format!("{}: {e}", data.display()))?;
    let broker = bench::start_artemis(workspace, &data)?;
    let mut maven = Command::new("mvn");
    maven.args(["--batch-mode", "--no-transfer-progress", "--projects", "jakarta", "-Dgroups=jms", "test"]);
    maven.current_dir(workspace.root().join("interop").join("java")).env("JMS_URL", broker.url());
    let tested = report.suite("interop artemis", Runner::Surefire, &mut maven);
    broker.kill();
    std::fs::remove_dir_all(&data).map_err(|e| format!("{}: {e}", data.display()))?;
    tested
}

/// What all suites share.
struct Suites {
    sources: PathBuf,
    output: PathBuf,
    broker: PathBuf,
}

impl Suites {
    fn prepare(workspace: &Workspace, release: bool) -> Result<Self, String> {
        // With the dependencies as the tests of the workspace have built them.
        let build = ["build", "--workspace", "--bin", "postroad", "--locked", "--quiet"];
        let profile = release.then_some("--release");
        run::must(Command::new("cargo").args(build).args(profile).current_dir(workspace.root()))?;
        let output = workspace.output().join("interop");
        std::fs::create_dir_all(&output).map_err(|e| format!("{}: {e}", output.display()))?;
        let broker =
            workspace.cargo_target().join(if release { "release" } else { "debug" }).join("postroad");
        Ok(Self { sources: workspace.root().join("interop"), output, broker })
    }

    /// A command in a suite's folder that knows which broker to start.
    fn command(&self, program: impl AsRef<Path>, folder: &str) -> Command {
        let mut command = Command::new(program.as_ref());
        command.current_dir(self.sources.join(folder)).env("POSTROAD_BIN", &self.broker);
        command
    }

    /// The acceptance suite: pytest and Qpid Proton, in a virtual environment of their own.
    fn python(&self, report: &mut Report) -> Result<(), String> {
        report.suite("interop python", Runner::Pytest, &mut self.pytest("python")?)
    }

    /// The command that runs the tests of a folder. What they need is installed first.
    fn pytest(&self, folder: &str) -> Result<Command, String> {
        let environment = self.output.join("python");
        let python = environment.join("bin").join("python");
        if !python.exists() {
            run::must(self.command("python3", "python").args(["-m", "venv"]).arg(&environment))?;
        }
        let install =
            ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", "requirements.txt"];
        run::must(self.command(&python, "python").args(install))?;
        let test = ["-m", "pytest", "-q", "-p", "no:cacheprovider", "-o", "console_output_style=count"];
        let mut pytest = self.command(&python, folder);
        pytest.args(test).env("PYTHONDONTWRITEBYTECODE", "1");
        Ok(pytest)
    }

    /// rhea under Node's own test runner.
    fn node(&self, report: &mut Report) -> Result<(), String> {
        run::must(self.command("npm", "node").args(["ci", "--no-audit", "--no-fund", "--loglevel=error"]))?;
        let test = ["--test", "--test-reporter=tap", "--test-concurrency=1"];
        report.suite("interop node", Runner::Node, self.command("node", "node").args(test))
    }

    /// The console in a browser. A machine without one skips it and says so.
    fn console(&self, report: &mut Report) -> Result<(), String> {
        let is_there = |name: &&str| {
            let found = Command::new("sh").args(["-c", &format!("command -v {name}")]).output();
            found.is_ok_and(|found| found.status.success())
        };
        if std::env::var_os("CHROMIUM").is_none() && !BROWSERS.iter().any(is_there) {
            println!("interop console: SKIPPED, this machine has no Chromium");
            return Ok(());
        }
        let install = ["ci", "--no-audit", "--no-fund", "--loglevel=error"];
        run::must(self.command("npm", "console").args(install))?;
        let test = ["--test", "--test-reporter=tap", "--test-concurrency=1"];
        report.suite("interop console", Runner::Node, self.command("node", "console").args(test))
    }

    /// Azure's go-amqp.
    fn go(&self, report: &mut Report) -> Result<(), String> {
        let test = ["test", "-count=1", "-v", "./..."];
        report.suite("interop go", Runner::Go, self.command("go", "go").args(test))
    }

    /// Qpid JMS, in its javax and its jakarta edition.
    fn java(&self, report: &mut Report) -> Result<(), String> {
        let test = ["--batch-mode", "--no-transfer-progress", "--fail-at-end", "verify"];
        report.suite("interop java", Runner::Surefire, self.command("mvn", "java").args(test))
    }
}
