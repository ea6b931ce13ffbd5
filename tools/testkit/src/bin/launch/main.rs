//! `postroad-launch`: the launcher as a program, for tests that are not written in Rust.

mod cluster;
mod members;

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use postroad_testkit::{Launcher, await_idle, reserve_port};

const USAGE: &str = "usage:
  postroad-launch ports
      For each number on standard input, prints a line with that many ports. They stay reserved until the input ends.
  postroad-launch serve BINARY DIRECTORY [ARGUMENT...]
      Becomes the broker, with the same process id. DIRECTORY holds broker.toml, data and broker.log.
      POSTROAD_TEST_COMPATIBILITY is a version, latest or unset (the default), for releases up to 0.7. A value in the file takes precedence.
      With POSTROAD_TEST_CLUSTER=1, runs a cluster of three instead, in which a follower has the file's listeners.
  postroad-launch fault DIRECTORY rolling-restart|kill-leader
      Injects a fault into that cluster, and waits until it has recovered.
  postroad-launch ready PID DIRECTORY HOST:PORT
      Waits until the broker's HTTP listener reports that it is ready. Otherwise prints the end of its log, and exits with 1.
  postroad-launch idle SECONDS [USER:PASSWORD@]HOST:PORT...
      Waits until the network of the brokers with these HTTP listeners is idle. Otherwise prints the obstacles, and exits with 1.";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match arguments.as_slice() {
        [command] if command == "ports" => ports(),
        [command, binary, directory, rest @ ..] if command == "serve" => serve(binary, directory, rest),
        [command, parent, binary, directory, rest @ ..] if command == "member" => {
            die_with(parent).and_then(|()| execute(binary, directory, rest, Stdio::inherit()))
        }
        [command, directory, fault] if command == "fault" => cluster::request_fault(directory, fault),
        [command, pid, directory, http] if command == "ready" => ready(pid, directory, http),
        [command, seconds, brokers @ ..] if command == "idle" && !brokers.is_empty() => {
            idle(seconds, brokers)
        }
        _ => Err(io::Error::other(USAGE)),
    };
    if let Err(error) = result {
        eprintln!("postroad-launch: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn ports() -> io::Result<()> {
    for line in io::stdin().lines() {
        let count: usize = parse("count", line?.trim())?;
        let ports = (0..count).map(|_| Ok(reserve_port()?.to_string())).collect::<io::Result<Vec<_>>>()?;
        writeln!(io::stdout(), "{}", ports.join(" "))?;
    }
    Ok(())
}

fn serve(binary: &str, directory: &str, arguments: &[String]) -> io::Result<()> {
    if std::env::var_os("POSTROAD_TEST_CLUSTER").is_some_and(|value| value == "1") {
        return cluster::serve(binary, directory, arguments);
    }
    execute(binary, directory, arguments, Stdio::null())
}

/// Has the kernel kill this process when its parent exits.
fn die_with(parent: &str) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    if cfg!(target_os = "linux") && std::os::unix::process::parent_id() == parse::<u32>("process id", parent)?
    {
        return Ok(());
    }
    Err(io::Error::other("a cluster member needs Linux, and a running launcher"))
}

fn execute(binary: &str, directory: &str, arguments: &[String], input: Stdio) -> io::Result<()> {
    let error = Launcher::new(binary, directory).arguments(arguments).logged_command()?.stdin(input).exec();
    Err(io::Error::other(format!("{binary} can't be executed: {error}")))
}

fn ready(pid: &str, directory: &str, http: &str) -> io::Result<()> {
    Launcher::new("", directory).await_ready(parse("process id", pid)?, parse("address", http)?)
}

fn idle(seconds: &str, brokers: &[String]) -> io::Result<()> {
    let brokers = brokers.iter().map(|broker| parse("address", broker)).collect::<io::Result<Vec<_>>>()?;
    await_idle(&brokers, Duration::from_secs(parse::<u32>("number of seconds", seconds)?.into()))
}

fn parse<T: std::str::FromStr>(what: &str, text: &str) -> io::Result<T> {
    text.parse().map_err(|_| io::Error::other(format!("'{text}' is not a valid {what}")))
}
