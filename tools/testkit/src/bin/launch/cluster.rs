//! Runs a cluster of three in place of one broker. This process stands for all members: they stop or die with it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use postroad_testkit::{Endpoint, Launcher, Process};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use crate::members::{ENTRY, PASSWORD, Template, USER};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(90);
/// The file that names a requested fault, until the cluster has recovered from it.
const FAULT: &str = "cluster-fault";

struct Cluster {
    binary: String,
    directory: PathBuf,
    /// Holds the members' data directories and certificates.
    data: PathBuf,
    arguments: Vec<String>,
    template: Template,
    /// The members inherit this lock, so a restart waits until those of a killed cluster are gone.
    lock: File,
    running: BTreeMap<u8, Process>,
}

/// Runs the cluster until SIGTERM, or until a member exits by itself.
pub(crate) fn serve(binary: &str, directory: &str, arguments: &[String]) -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut cluster = Cluster::new(binary, directory.into(), arguments.to_vec())?;
        cluster.start_all()?;
        while tokio::time::timeout(POLL_INTERVAL, terminate.recv()).await.is_err() {
            cluster.check_running()?;
            cluster.inject_requested_fault()?;
        }
        cluster.stop_all()
    })
}

/// Asks the cluster in a directory for a fault, and waits until it has recovered.
pub(crate) fn request_fault(directory: &str, fault: &str) -> io::Result<()> {
    let request = Path::new(directory).join(FAULT);
    let draft = request.with_extension("new");
    fs::write(&draft, fault)?;
    fs::rename(&draft, &request)?;
    poll(|| if request.exists() { Err(io::Error::other("the cluster has not recovered")) } else { Ok(()) })
}

impl Cluster {
    fn new(binary: &str, directory: PathBuf, mut arguments: Vec<String>) -> io::Result<Self> {
        let mut take = |flag: &str, default: &str| {
            let at = arguments.windows(2).position(|pair| pair[0] == flag);
            let value = at.and_then(|at| arguments.drain(at..at + 2).next_back());
            std::path::absolute(value.map_or_else(|| directory.join(default), PathBuf::from))
        };
        let config = take("--config", "broker.toml")?;
        let data = take("--data-dir", "data")?;
        let lock = File::create(directory.join("cluster-lock"))?;
        lock.lock()?;
        fs::create_dir_all(&data)?;
        let template = Template::read(&config, binary, &data)?;
        Ok(Self {
            binary: binary.into(),
            directory,
            data,
            arguments,
            template,
            lock,
            running: BTreeMap::new(),
        })
    }

    /// The entry member starts last, so that it finds a leader.
    fn start_all(&mut self) -> io::Result<()> {
        (0..ENTRY).try_for_each(|member| self.start(member))?;
        for (&member, process) in &self.running {
            Launcher::new(&self.binary, &self.directory)
                .await_ready(process.id(), self.template.probe(member))?;
        }
        self.start(ENTRY)
    }

    fn start(&mut self, member: u8) -> io::Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("member").arg(std::process::id().to_string()).arg(&self.binary).arg(&self.directory);
        command.arg("--config").arg(self.template.write(member)?);
        command.arg("--data-dir").arg(self.data.join(format!("member-{member}")));
        command.args(&self.arguments).env("POSTROAD_USER", USER).env("POSTROAD_PASSWORD", PASSWORD);
        self.running.insert(member, Process(command.stdin(self.lock.try_clone()?).spawn()?));
        Ok(())
    }

    fn stop(&mut self, member: u8) -> io::Result<()> {
        let Some(mut process) = self.running.remove(&member) else { return Ok(()) };
        kill_process(Pid::from_child(&process), Signal::TERM)?;
        match process.wait()? {
            status if status.success() => Ok(()),
            status => Err(io::Error::other(format!("member {member} stopped with {status}"))),
        }
    }

    /// Stops the leader while it has a majority, and the entry member last, which relays the leader's last frames.
    fn stop_all(&mut self) -> io::Result<()> {
        let leader = self.await_whole()?;
        [leader, 1 - leader, ENTRY].into_iter().try_for_each(|member| self.stop(member))
    }

    fn check_running(&mut self) -> io::Result<()> {
        for (member, process) in &mut self.running {
            if let Some(status) = process.try_wait()? {
                return Err(io::Error::other(format!("member {member} exited with {status}")));
            }
        }
        Ok(())
    }

    fn inject_requested_fault(&mut self) -> io::Result<()> {
        let request = self.directory.join(FAULT);
        if !request.exists() {
            return Ok(());
        }
        let leader = self.await_whole()?;
        match fs::read_to_string(&request)?.as_str() {
            "rolling-restart" => {
                for member in [ENTRY, 1 - leader, leader] {
                    self.stop(member)?;
                    self.rejoin(member)?;
                }
            }
            "kill-leader" => {
                self.running.remove(&leader);
                self.rejoin(leader)?;
            }
            other => return Err(io::Error::other(format!("'{other}' is not a known fault"))),
        }
        fs::remove_file(request)
    }

    fn rejoin(&mut self, member: u8) -> io::Result<()> {
        self.start(member)?;
        self.await_whole().map(drop)
    }

    /// Waits until each member reports three connected voters, of which the entry member follows. Returns the leader.
    fn await_whole(&self) -> io::Result<u8> {
        poll(|| (0..=ENTRY).try_fold(0, |_, member| self.leader_according_to(member)))
    }

    fn leader_according_to(&self, member: u8) -> io::Result<u8> {
        let endpoint = format!("{USER}:{PASSWORD}@{}", self.template.probe(member));
        let endpoint: Endpoint = endpoint.parse().map_err(io::Error::other)?;
        let list: Value = serde_json::from_str(&endpoint.get("/api/v1/members", TIMEOUT)?)?;
        let rows = || list["items"].as_array().into_iter().flatten();
        let voters = rows().filter(|row| row["role"] == "voter" && row["reached"] == true).count();
        let leads = |member: &u8| {
            rows().any(|row| row["role"] == "leader" && row["address"] == self.template.url(*member))
        };
        match (0..ENTRY).find(leads) {
            Some(leader) if voters == 2 => Ok(leader),
            _ => Err(io::Error::other(format!("the cluster is not whole: {list}"))),
        }
    }
}

/// Repeats an attempt until it succeeds. After the timeout, returns its last error.
fn poll<T>(attempt: impl Fn() -> io::Result<T>) -> io::Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => std::thread::sleep(POLL_INTERVAL),
            result => return result,
        }
    }
}
