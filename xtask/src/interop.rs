//! The built broker under real clients: the suites in `interop/`, one for each language.
//!
//! Each suite installs its client from its own package registry, starts brokers of its own and ends them again. What
//! is installed stays under `target/interop`, so a second run starts at once.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::report::{Report, Runner};
use crate::workspace::Workspace;
use crate::{activemq, bench, mqi, run, rust, setup};

/// The suites, named by their folders.
const SUITES: [&str; 5] = ["python", "node", "console", "go", "java"];

pub(crate) const MAVEN: [&str; 2] = ["--batch-mode", "--no-transfer-progress"];

/// The Python tests mostly wait for their brokers.
const WORKERS_PER_CORE: usize = 2;
const MOST_WORKERS: usize = 12;

/// The Python files of the first tier: AMQP, MQTT and STOMP, each pair of them, links, and a cluster.
const FIRST_PYTHON: [&str; 7] = [
    "test_cluster.py",
    "test_links.py",
    "test_mqtt.py",
    "test_protocol_pairs.py",
    "test_queues.py",
    "test_stomp.py",
    "test_topics.py",
];
/// The Java class of the first tier: ActiveMQ's client over OpenWire, with the other protocols. Only the module `jakarta` has it.
const FIRST_JAVA: &str = "ActiveMqProtocolsTest";

/// The share of a suite that a tier runs.
#[derive(Clone, Copy)]
pub(crate) enum Part {
    /// The tests of `cargo xtask test`.
    First,
    /// The other tests of `cargo xtask ci`.
    Rest,
    /// The Python tests with the mark `long`.
    Long,
}

/// Builds the broker, and runs a part of a suite.
pub(crate) fn part(
    workspace: &Workspace,
    suite: &str,
    part: Part,
    report: &mut Report,
) -> Result<(), String> {
    let selection = match (suite, part) {
        ("python", Part::First) => FIRST_PYTHON.map(String::from).to_vec(),
        ("python", Part::Rest) => {
            let ignored = FIRST_PYTHON.map(|file| format!("--ignore={file}"));
            ["-m", "not long"].map(String::from).into_iter().chain(ignored).collect()
        }
        ("python", Part::Long) => ["-m", "long"].map(String::from).to_vec(),
        ("java", Part::First) => vec!["--projects=jakarta".to_owned(), format!("-Dtest={FIRST_JAVA}")],
        // The second pattern is Surefire's default, for nested classes.
        ("java", Part::Rest) => vec![format!("-Dsurefire.excludes=**/{FIRST_JAVA}.java,**/*$*")],
        _ => Vec::new(),
    };
    Suites::prepare(workspace, false)?.run(suite, &selection, report)
}

/// Builds the broker and runs the named suites, or all of them.
pub(crate) fn run(workspace: &Workspace, names: &[String], report: &mut Report) -> Result<(), String> {
    if names == ["artemis"] {
        return artemis(workspace, report);
    }
    if let Some((_, classes)) = names.split_first().filter(|(first, _)| *first == "activemq") {
        return activemq::run(workspace, classes, report);
    }
    if let Some((_, arguments)) = names.split_first().filter(|(first, _)| *first == "mqi") {
        return mqi(workspace, arguments, report);
    }
    if let Some(unknown) = names.iter().find(|name| !SUITES.contains(&name.as_str())) {
        let all = SUITES.join(", ");
        return Err(format!(
            "there is no interop suite `{unknown}`; there are {all}, and `artemis`, `activemq` or `mqi` alone"
        ));
    }
    let suites = Suites::prepare(workspace, false)?;
    let mut wanted =
        SUITES.iter().filter(|suite| names.is_empty() || names.iter().any(|name| name == *suite));
    wanted.try_for_each(|suite| suites.run(suite, &[], report))
}

/// Attacks an optimised broker: with the attacks that have one of these words in their names, or with all.
pub(crate) fn attacks(workspace: &Workspace, words: &[String], report: &mut Report) -> Result<(), String> {
    let mut pytest = Suites::prepare(workspace, true)?.pytest("attacks")?;
    report.suite("attacks", Runner::Pytest, pytest.args(["-k", &words.join(" or ")]))
}

/// The console's daily jobs with 10,000 queues, which take a broker that is not optimised too long.
pub(crate) fn many_queues(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let mut node = Suites::prepare(workspace, true)?.node("console")?;
    report.suite("many queues", Runner::Node, node.arg("operate.test.js").env("POSTROAD_QUEUES", "10000"))
}

/// Runs the differential tester; true if it finds no difference from ActiveMQ. `POSTROAD_BIN` names another binary to test.
pub(crate) fn parity(workspace: &Workspace, arguments: &[String]) -> Result<bool, String> {
    run::must(rust::cargo(workspace).args(["build", "--locked", "--quiet", "--package=postroad-testkit"]))?;
    let suites = match std::env::var_os("POSTROAD_BIN") {
        Some(binary) => {
            Suites::of(workspace, std::fs::canonicalize(binary).map_err(|e| format!("POSTROAD_BIN: {e}"))?)
        }
        None => Suites::prepare(workspace, false)?,
    };
    let modules = std::env::join_paths(["python", "neighbours"].map(|name| suites.sources.join(name)));
    let mut python = Command::new(suites.python_program()?);
    python.arg("-B").arg(suites.sources.join("parity").join("parity.py")).args(arguments);
    python.env("PYTHONPATH", modules.map_err(|e| e.to_string())?).env("POSTROAD_BIN", &suites.broker);
    run::status(python.env("POSTROAD_LAUNCHER", workspace.cargo_target().join("debug/postroad-launch")))
}

/// The tester's saved scenarios, and fixed seeds that use all features.
pub(crate) fn parity_tests(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    report.suite("parity", Runner::Pytest, &mut Suites::prepare(workspace, false)?.pytest("parity")?)
}

/// Runs bridges to the real Artemis and RabbitMQ.
pub(crate) fn bridges(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let mut pytest = Suites::prepare(workspace, false)?.pytest("bridges")?;
    bench::name_servers(workspace, &mut pytest)?;
    report.suite("bridges", Runner::Pytest, &mut pytest)
}

/// Runs a Python file or test against a release build.
pub(crate) fn optimised(workspace: &Workspace, test: &str, report: &mut Report) -> Result<(), String> {
    report.suite(test, Runner::Pytest, Suites::prepare(workspace, true)?.pytest("python")?.arg(test))
}

/// The MQI library under C, COBOL and the unchanged bindings for Python and Node.js. The arguments are pytest's.
pub(crate) fn mqi(workspace: &Workspace, arguments: &[String], report: &mut Report) -> Result<(), String> {
    let broker = rust::build(workspace, false)?.join("postroad");
    let mut pytest = mqi_tests(workspace, &broker.with_file_name(mqi::LIBRARY), broker)?;
    report.suite("interop mqi", Runner::Pytest, pytest.args(arguments))
}

/// Installs this library and its bindings; the command that tests them with this broker.
pub(crate) fn mqi_tests(workspace: &Workspace, library: &Path, broker: PathBuf) -> Result<Command, String> {
    let mut suites = Suites::of(workspace, broker);
    let (sources, output) = (suites.sources.join("mqi"), suites.output.join("mqi"));
    let installation = output.join("mqm");
    mqi::lay_out(workspace, library, &installation)?;
    // The binding is compiled against our headers, so no wheel from another installation may serve.
    let python = python_environment(&output.join("python"), &suites.requirements)?;
    let install = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-cache-dir", "-r"];
    let mut pip = Command::new(python);
    run::must(pip.args(install).arg(sources.join("requirements.txt")).env("MQ_FILE_PATH", &installation))?;
    for file in ["package.json", "package-lock.json"] {
        std::fs::copy(sources.join(file), output.join(file)).map_err(|e| format!("{file}: {e}"))?;
    }
    // The package's install script would download IBM's client library.
    let install =
        ["ci", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund", "--loglevel=error"];
    run::must(Command::new("npm").args(install).current_dir(&output))?;
    suites.output = output;
    let mut pytest = suites.pytest("mqi")?;
    pytest.env("MQ_FILE_PATH", &installation).env("LD_LIBRARY_PATH", installation.join("lib64"));
    Ok(pytest)
}

/// A client that `openapi-python-client` generates from the broker's OpenAPI document.
pub(crate) fn generated_client(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let mut suites = Suites::prepare(workspace, false)?;
    suites.requirements = suites.sources.join("python").join("requirements-openapi.txt");
    suites.output = suites.output.join("openapi");
    report.suite("generated client", Runner::Pytest, suites.pytest("python")?.arg("long_generated_client.py"))
}

/// Logins against Samba as an Active Directory.
pub(crate) fn active_directory(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    crate::setup::install(crate::setup::SAMBA)?;
    let mut pytest = Suites::prepare(workspace, false)?.pytest("python")?;
    report.suite("active directory", Runner::Pytest, pytest.arg("long_active_directory.py"))
}

/// Links to real ActiveMQ brokers, and their drain: the tests with these marks.
pub(crate) fn neighbours(workspace: &Workspace, marks: &str, report: &mut Report) -> Result<(), String> {
    let mut pytest = Suites::prepare(workspace, false)?.pytest("neighbours")?;
    if marks == "long" {
        bench::name_artemis(workspace, &mut pytest)?;
    }
    report.suite("neighbours", Runner::Pytest, pytest.args(["-m", marks]))
}

/// The tests of the JMS specification against Artemis, to compare. Where it fails is said in docs/conformance.md.
fn artemis(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    let data = workspace.output().join("interop").join(format!("artemis-{}", std::process::id()));
    std::fs::create_dir_all(&data).map_err(|e| format!("{}: {e}", data.display()))?;
    let broker = bench::start_artemis(workspace, &data)?;
    let mut maven = Command::new("mvn");
    maven.args(MAVEN).args(["--projects", "jakarta", "-Dgroups=jms", "test"]);
    maven.current_dir(workspace.root().join("interop").join("java")).env("JMS_URL", broker.url());
    let tested = report.suite("interop artemis", Runner::Surefire, &mut maven);
    broker.kill();
    std::fs::remove_dir_all(&data).map_err(|e| format!("{}: {e}", data.display()))?;
    tested
}

/// Installs the clients of the first tier, and compiles its Java tests.
pub(crate) fn install_first(workspace: &Workspace) -> Result<(), String> {
    let suites = Suites::of(workspace, PathBuf::new());
    suites.python_program()?;
    run::must(suites.command("mvn", "java", &MAVEN).args(["--quiet", "--projects=jakarta", "test-compile"]))
}

/// Installs the clients of the other suites, and compiles the tests that need it.
pub(crate) fn install(workspace: &Workspace) -> Result<(), String> {
    let suites = Suites::of(workspace, PathBuf::new());
    ["node", "console"].iter().try_for_each(|folder| node_modules(&suites.sources.join(folder)))?;
    run::must(&mut suites.command("go", "go", &["test", "-run", "^$", "./..."]))?;
    run::must(suites.command("mvn", "java", &MAVEN).args(["--quiet", "test-compile"]))
}

/// Makes a virtual environment that has these requirements; its Python.
pub(crate) fn python_environment(folder: &Path, requirements: &Path) -> Result<PathBuf, String> {
    let python = folder.join("bin").join("python");
    if !python.exists() {
        run::must(Command::new("python3").args(["-m", "venv"]).arg(folder))?;
    }
    let install = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r"];
    run::must(Command::new(&python).args(install).arg(requirements))?;
    Ok(python)
}

/// Installs the packages of the lock file in a folder, unless that file is the one of the last installation.
pub(crate) fn node_modules(folder: &Path) -> Result<(), String> {
    let (lock, installed) =
        (folder.join("package-lock.json"), folder.join("node_modules/.installed-lock.json"));
    let wanted = std::fs::read(&lock).map_err(|e| format!("{}: {e}", lock.display()))?;
    if std::fs::read(&installed).is_ok_and(|last| last == wanted) {
        return Ok(());
    }
    let install = ["ci", "--prefer-offline", "--no-audit", "--no-fund", "--loglevel=error"];
    run::must(Command::new("npm").args(install).current_dir(folder))?;
    std::fs::write(&installed, wanted).map_err(|e| format!("{}: {e}", installed.display()))
}

/// What all suites share.
pub(crate) struct Suites {
    /// The folder `interop` whose tests run.
    sources: PathBuf,
    requirements: PathBuf,
    output: PathBuf,
    broker: PathBuf,
    /// Each broker is a cluster of three.
    is_cluster: bool,
}

impl Suites {
    /// Builds the broker.
    pub(crate) fn prepare(workspace: &Workspace, release: bool) -> Result<Self, String> {
        Ok(Self::of(workspace, rust::build(workspace, release)?.join("postroad")))
    }

    fn of(workspace: &Workspace, broker: PathBuf) -> Self {
        let (sources, output) = (workspace.root().join("interop"), workspace.output().join("interop"));
        let requirements = sources.join("python").join("requirements.txt");
        Self { sources, requirements, output, broker, is_cluster: false }
    }

    /// The same tests through a follower of a cluster.
    pub(crate) fn on_cluster(self) -> Self {
        Self { is_cluster: true, ..self }
    }

    /// The same broker under the tests of an earlier release.
    pub(crate) fn with_tests_of(self, checkout: &Path) -> Self {
        Self { sources: checkout.join("interop"), ..self }
    }

    /// Runs one of [`SUITES`]. `selection` has further arguments of its test runner.
    pub(crate) fn run(&self, suite: &str, selection: &[String], report: &mut Report) -> Result<(), String> {
        let name = format!("interop {suite}");
        let (runner, mut command) = match suite {
            "python" => (Runner::Pytest, self.pytest_in_parallel()?),
            "console" if !run::answers("sh", &["-c", setup::HAS_BROWSER]) => {
                report.skip(&name, "this machine has no Chromium");
                return Ok(());
            }
            "node" | "console" => (Runner::Node, self.node(suite)?),
            "go" => (Runner::Go, self.command("go", "go", &["test", "-count=1", "-v", "./..."])),
            _ => (
                Runner::Surefire,
                self.command("mvn", "java", &[&MAVEN[..], &["--fail-at-end", "verify"]].concat()),
            ),
        };
        report.suite(&name, runner, command.args(selection))
    }

    /// A command in a suite's folder that knows which broker to start.
    fn command(&self, program: impl AsRef<Path>, folder: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(program.as_ref());
        command.args(arguments).current_dir(self.sources.join(folder)).env("POSTROAD_BIN", &self.broker);
        command.envs(self.is_cluster.then_some((crate::on_cluster::SWITCH, "1")));
        command
    }

    fn python_program(&self) -> Result<PathBuf, String> {
        python_environment(&self.output.join("python"), &self.requirements)
    }

    /// The command that runs the tests of a folder, one after the other. What they need is installed first.
    pub(crate) fn pytest(&self, folder: &str) -> Result<Command, String> {
        let test = ["-m", "pytest", "-q", "-p", "no:cacheprovider", "-o", "console_output_style=count"];
        let mut pytest = self.command(self.python_program()?, folder, &test);
        pytest.args(["-o", "tmp_path_retention_policy=failed"]).env("PYTHONDONTWRITEBYTECODE", "1");
        Ok(pytest)
    }

    /// The command that runs the Python suite. The tests of a file share brokers, so a file stays with one worker.
    pub(crate) fn pytest_in_parallel(&self) -> Result<Command, String> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let workers = (cores * WORKERS_PER_CORE).min(MOST_WORKERS);
        let mut pytest = self.pytest("python")?;
        pytest.arg(format!("--numprocesses={workers}")).args(["--dist=loadfile", "--durations=10"]);
        Ok(pytest)
    }

    /// The command that runs the tests of a folder under Node's own test runner.
    fn node(&self, folder: &str) -> Result<Command, String> {
        node_modules(&self.sources.join(folder))?;
        Ok(self.command("node", folder, &["--test", "--test-reporter=tap", "--test-concurrency=1"]))
    }
}
