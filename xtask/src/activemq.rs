//! ActiveMQ's own tests, unchanged from Maven Central, against the built broker. `interop/activemq` has the runner and the classes.
//!
//! A test that `differences.txt` names must fail, and all others must pass.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::interop::MAVEN;
use crate::report::{Report, Totals};
use crate::workspace::Workspace;
use crate::{run, rust};

/// Classes that run at once, each with a broker of its own. They mostly wait for messages that must not come.
const AT_ONCE: usize = 3;
/// The classes that CI runs. `differences.txt` names none of their tests.
const IN_CI: [&str; 4] = ["XA", "JMSMessageTest", "ConsumerListenerTest", "JmsQueueWildcard"];
/// Runs of a class in CI until it passes. Its tests give a message one or two seconds, and other stages share the machine.
const TRIES_IN_CI: usize = 3;
/// The package of the classes for STOMP.
const STOMP: &str = "transport.stomp.";
/// Their sources, as the profile `stomp` of the pom unpacks them.
const STOMP_SOURCES: &str = "sources/activemq-parent-6.1.8/activemq-stomp/src/test/java";
const JAVA: [&str; 5] = [
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Dactivemq.idgenerator.hostname=h",
    "-Dactivemq.idgenerator.localport=1",
    "-Dorg.apache.activemq.SERIALIZABLE_PACKAGES=java.lang,java.util,org.apache.activemq",
];

/// Fetches ActiveMQ and compiles the runner; the folder with both.
pub(crate) fn compile(workspace: &Workspace) -> Result<PathBuf, String> {
    let sources = workspace.root().join("interop").join("activemq");
    let output = workspace.output().join("interop").join("activemq");
    // Maven leaves the jars of earlier versions there, and all jars are on the class path.
    let jars = output.join("dependency");
    if jars.exists() {
        std::fs::remove_dir_all(&jars).map_err(|error| format!("{}: {error}", jars.display()))?;
    }
    run::must(Command::new("mvn").args(MAVEN).args(["--quiet", "compile"]).current_dir(sources))?;
    Ok(output)
}

/// Fetches the sources of the STOMP tests, and compiles these classes against ActiveMQ's real broker.
fn compile_stomp(sources: &Path, output: &Path, lines: &[&str]) -> Result<(), String> {
    let classes = lines.iter().map(|line| class_of(line)).filter(|class| class.starts_with(STOMP));
    let files: Vec<_> = classes
        .map(|class| format!("{STOMP_SOURCES}/org/apache/activemq/{}.java", class.replace('.', "/")))
        .collect();
    if files.is_empty() {
        return Ok(());
    }
    run::must(Command::new("mvn").args(MAVEN).args(["--quiet", "-Pstomp", "compile"]).current_dir(sources))?;
    let options =
        ["-nowarn", "-proc:none", "-cp", "dependency/*", "-sourcepath", STOMP_SOURCES, "-d", "stomp-classes"];
    run::must(
        Command::new("javac").arg("-J-XX:TieredStopAtLevel=1").args(options).args(files).current_dir(output),
    )
}

/// Runs the classes that have one of these words in their names, or all.
pub(crate) fn run(workspace: &Workspace, words: &[String], report: &mut Report) -> Result<(), String> {
    run_with(workspace, words, 1, report)
}

/// The stage of CI.
pub(crate) fn ci(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    run_with(workspace, &IN_CI.map(String::from), TRIES_IN_CI, report)
}

/// The stage of `ci --long`: the classes for STOMP.
pub(crate) fn stomp(workspace: &Workspace, report: &mut Report) -> Result<(), String> {
    run_with(workspace, &[STOMP.to_owned()], 1, report)
}

fn run_with(
    workspace: &Workspace,
    words: &[String],
    tries: usize,
    report: &mut Report,
) -> Result<(), String> {
    let sources = workspace.root().join("interop").join("activemq");
    let broker = rust::build(workspace, false)?.join("postroad");
    let output = compile(workspace)?;
    run::must(fenced_java(&output)?.arg("postroad.suite.FenceCheck"))?;
    let (classes, differences) =
        (read(&sources.join("classes.txt"))?, read(&sources.join("differences.txt"))?);
    let is_wanted =
        |line: &&str| words.is_empty() || words.iter().any(|word| class_of(line).contains(word.as_str()));
    let wanted: Vec<_> = classes.lines().filter(is_wanted).collect();
    compile_stomp(&sources, &output, &wanted)?;
    let left = Mutex::new(wanted);
    let next = || left.lock().ok()?.pop();
    let retries = AtomicU64::new(0);
    let best_of = |line| {
        let mut results = run_class(line, &output, &broker);
        for _ in 1..tries {
            if results.as_ref().is_ok_and(|results| !results.contains("\tFAIL\t")) {
                break;
            }
            println!("{} failed, and runs again", class_of(line));
            retries.fetch_add(1, Ordering::Relaxed);
            results = run_class(line, &output, &broker);
        }
        results
    };
    let work = || std::iter::from_fn(next).map(best_of).collect::<Result<String, _>>();
    let results: String = std::thread::scope(|scope| {
        let workers = [(); AT_ONCE].map(|()| scope.spawn(work));
        workers
            .into_iter()
            .map(|worker| worker.join().map_err(|_| "a runner has panicked")?)
            .collect::<Result<_, String>>()
    })?;
    report.add("activemq", Totals { retries: retries.into_inner(), ..Totals::default() });
    let (mut all, mut passed) = (0, 0);
    for line in results.lines() {
        let [class, test, verdict, _, why] = line.split('\t').collect::<Vec<_>>()[..] else {
            return Err(format!("the runner wrote `{line}`"));
        };
        let method = test.split([' ', '[']).next().unwrap_or(test);
        let differs = differences
            .lines()
            .any(|known| known == format!("{class} {test}") || known == format!("{class} {method}"));
        let passes = verdict == "PASS";
        if passes == differs {
            println!(
                "{class} {test}: {}",
                if passes { "it passes, and differences.txt names it" } else { why }
            );
        }
        report.step(&format!("{class} {test}"), passes != differs);
        (all, passed) = (all + 1, passed + usize::from(passes));
    }
    println!("{passed} of {all} tests of ActiveMQ pass; the logs are in target/interop/activemq/runs");
    if all == 0 { Err("no class has such a name".into()) } else { Ok(()) }
}

fn class_of(line: &str) -> &str {
    line.split(' ').next().unwrap_or(line)
}

/// Java with the runner, ActiveMQ's tests, and the agent that keeps them from all sockets but the broker's.
fn fenced_java(output: &Path) -> Result<Command, String> {
    // Our stand-in for ActiveMQ's broker comes first.
    let places: [PathBuf; 3] =
        [output.join("classes"), output.join("stomp-classes"), output.join("dependency").join("*")];
    let mut java = Command::new("java");
    java.args(JAVA).arg(format!("-javaagent:{}", output.join("fence.jar").display()));
    java.arg("-cp").arg(std::env::join_paths(places).map_err(|error| error.to_string())?);
    Ok(java)
}

/// Runs a line of `classes.txt` in an empty folder; its results.
fn run_class(line: &str, output: &Path, broker: &Path) -> Result<String, String> {
    let folder = output.join("runs").join(class_of(line));
    let failed = |error: std::io::Error| format!("{}: {error}", folder.display());
    if folder.exists() {
        std::fs::remove_dir_all(&folder).map_err(failed)?;
    }
    std::fs::create_dir_all(&folder).map_err(failed)?;
    let log = File::create(folder.join("java.log")).map_err(failed)?;
    let mut java = fenced_java(output)?;
    java.arg("postroad.suite.Outside").args(line.split(' ')).current_dir(&folder).env("POSTROAD_BIN", broker);
    let has_ended =
        java.stdout(log.try_clone().map_err(failed)?).stderr(log).status().map_err(failed)?.success();
    let results = read(&folder.join("results.tsv"))?;
    if results.is_empty() || !(has_ended || results.contains("\tFAIL\t")) {
        return Err(format!("{} did not run to its end: see {}", class_of(line), folder.display()));
    }
    Ok(results)
}

fn read(file: &Path) -> Result<String, String> {
    std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))
}
