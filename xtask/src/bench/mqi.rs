//! Synchronous puts and gets of the MQI library beside those of Qpid JMS. The programs are in `interop/mqi/programs`.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::java::{JavaClient, numbers};
use super::load::PATIENCE;
use super::process::Process;
use super::servers::Site;
use super::table::Figure;
use super::turns::{Contestant, Sample, Series, Turn};
use super::{Bench, Piece};
use crate::interop::MAVEN;
use crate::{mqi, run};

pub(super) const PIECE: Piece = Piece { id: "mqi", published: &["put-get"], further: &[], measure };

/// The queue of both clients. Each turn leaves it empty.
const QUEUE: &str = "bench";

fn measure(bench: &Bench) -> Result<(), String> {
    let sources = bench.workspace.root().join("interop").join("mqi").join("programs");
    let program = compile(bench, &sources)?;
    // The C program connects to the queue manager of this name.
    let sites = bench.sites(|build, site| site.start(|folder| build.start_with(folder, "QM1", "", &[])))?;
    let jms = bench.compare.then(|| start_jms(bench, &sources, &sites[0])).transpose()?;
    for (mode, persistence) in [("persistent", "1"), ("non-persistent", "0")] {
        let mut contestants = Vec::new();
        for (site, build) in sites.iter().zip(bench.builds) {
            // A build without a library beside it gets this build's.
            let libraries = [build.program.with_file_name(""), bench.data.join("mqm").join("lib64")];
            let libraries = std::env::join_paths(libraries).map_err(|error| error.to_string())?;
            let program = &program;
            contestants.push(Contestant::new((mode, &site.column), &site.brokers, move |turn| {
                let mut command = Command::new(program);
                command
                    .args([QUEUE, &turn.messages.to_string(), persistence])
                    .env("LD_LIBRARY_PATH", &libraries);
                command.env("MQSERVER", format!("APP/TCP/127.0.0.1({})", site.brokers[0].port));
                let mut process = Process::start("mqi", &mut command, bench.data)?;
                process.wait(PATIENCE)?;
                Ok(sample(turn, numbers(&process.last_words())?))
            }));
        }
        contestants.extend(jms.iter().map(|jms| {
            let load =
                |turn: Turn| Ok(sample(turn, jms.ask(&format!("{QUEUE} {} {persistence}", turn.messages))?));
            Contestant::new((mode, "Qpid JMS"), &sites[0].brokers, load).with_jvm(&jms.age)
        }));
        let contest = bench.measure(contestants, bench.pace)?;
        for call in ["put", "get"] {
            let named = |series: &Series| Series { row: format!("{call}, {mode}"), ..series.clone() };
            bench.table.borrow_mut().add(&Vec::from_iter(contest.iter().map(named)), &[Figure::rate(call)]);
        }
    }
    Ok(())
}

#[expect(clippy::cast_precision_loss, reason = "a count below 2^53 is exact")]
fn sample(turn: Turn, [puts, gets]: [f64; 2]) -> Sample {
    Sample::of(turn, turn.messages as f64 * (puts.recip() + gets.recip())).with("put", puts).with("get", gets)
}

/// Lays out the library that is beside the broker, and compiles the C program with it.
fn compile(bench: &Bench, sources: &Path) -> Result<PathBuf, String> {
    let (installation, program) = (bench.data.join("mqm"), bench.data.join("speed"));
    mqi::lay_out(bench.workspace, &bench.programs.postroad.with_file_name(mqi::LIBRARY), &installation)?;
    let mut cc = Command::new("cc");
    cc.arg("-std=c23").arg(sources.join("speed.c"));
    cc.args(["-O2", "-Iinc", "-Llib64", "-lmqm_r", "-o"]).arg(&program);
    run::must(cc.current_dir(installation)).map(|()| program)
}

fn start_jms(bench: &Bench, sources: &Path, site: &Site) -> Result<JavaClient, String> {
    let listing = bench.data.join("classpath");
    let mut maven = Command::new("mvn");
    maven.args(MAVEN).args(["--quiet", "--projects=jakarta", "dependency:build-classpath"]);
    maven.arg(format!("-Dmdep.outputFile={}", listing.display()));
    run::must(maven.current_dir(bench.workspace.root().join("interop").join("java")))?;
    let class_path = std::fs::read_to_string(&listing).map_err(|e| format!("{}: {e}", listing.display()))?;
    let mut java = Command::new("java");
    java.args(["-cp", &class_path]).arg(sources.join("Jms.java")).arg(site.brokers[0].port.to_string());
    JavaClient::start(&mut java, bench.data)
}
