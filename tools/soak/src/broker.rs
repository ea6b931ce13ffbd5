//! The broker as a process: configured, started, killed.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use postroad_client::{ConnectOptions, Url};
use postroad_testkit::{Launcher, Process, reserve_port};
use rustix::process::{Pid, Signal, kill_process};

use crate::books::Violation;
use crate::plan::Plan;

/// How long an orderly stop or a REST request may take.
const PATIENCE: Duration = Duration::from_secs(60);

/// How long any answer to a client may take.
const ANSWER: Duration = Duration::from_secs(20);

/// A write that takes so long has others waiting behind it.
const LONG_WRITE: Duration = Duration::from_micros(1500);

/// The broker and its folder.
#[derive(Debug)]
pub(crate) struct Broker {
    launcher: Launcher,
    folder: PathBuf,
    amqp: SocketAddr,
    http: SocketAddr,
    child: Option<Process>,
}

impl Broker {
    /// Prepares a folder, and finds free ports. Nothing is started.
    ///
    /// # Errors
    /// What the system says.
    pub(crate) fn prepare(plan: &Plan, folder: &Path) -> io::Result<Self> {
        std::fs::create_dir_all(folder)?;
        let launcher = Launcher::new(&plan.binary, folder);
        let amqp = (Ipv4Addr::LOCALHOST, reserve_port()?).into();
        let http = (Ipv4Addr::LOCALHOST, reserve_port()?).into();
        Ok(Self { launcher, folder: folder.to_owned(), amqp, http, child: None })
    }

    /// The name of its directory.
    pub(crate) fn name(&self) -> String {
        self.folder.file_name().unwrap_or_default().display().to_string()
    }

    /// Writes the configuration: what is given, with a small journal, so that crashes meet what it does between segments and
    /// at checkpoints.
    ///
    /// # Errors
    /// What the system says.
    pub(crate) fn configure(&self, definitions: &str) -> io::Result<()> {
        let (amqp, http) = (self.amqp, self.http);
        let text = format!(
            r#"{definitions}
[storage]
segment_size = "1MiB"
checkpoint_every = "2MiB"

[[listener]]
protocol = "amqp"
address = "{amqp}"

[[listener]]
protocol = "http"
address = "{http}"
"#
        );
        std::fs::write(self.launcher.config(), text)
    }

    /// Where it serves AMQP.
    pub(crate) const fn amqp(&self) -> SocketAddr {
        self.amqp
    }

    /// Starts the broker on its data and waits until it answers; how long that took.
    ///
    /// # Errors
    /// [`Violation`] if it does not come up.
    pub(crate) fn start(&mut self) -> Result<Duration, Violation> {
        let began = Instant::now();
        let started = self.launcher.start(self.http);
        self.child = Some(started.map_err(|error| Violation::new(format!("{}: {error}", self.name())))?);
        Ok(began.elapsed())
    }

    /// Starts the broker and waits for nothing.
    ///
    /// # Errors
    /// [`Violation`] if the program cannot be started.
    pub(crate) fn spawn(&mut self) -> Result<(), Violation> {
        let child = self.launcher.spawn().map_err(|e| self.failed(&format!("could not be started: {e}")))?;
        self.child = Some(child);
        Ok(())
    }

    /// Kills it as `kill -9` does.
    ///
    /// # Errors
    /// [`Violation`] if it had ended before by itself.
    pub(crate) fn kill(&mut self) -> Result<(), Violation> {
        self.check_running()?;
        let Some(mut child) = self.child.take() else { return Ok(()) };
        let killed = child.kill().and_then(|()| child.wait());
        killed.map(drop).map_err(|e| self.failed(&format!("could not be killed: {e}")))
    }

    /// Checks that it has not ended by itself.
    pub(crate) fn check_running(&mut self) -> Result<(), Violation> {
        self.exit_status().map_or(Ok(()), |status| Err(self.failed(&format!("ended by itself ({status})"))))
    }

    /// Sends it a signal.
    pub(crate) fn signal(&mut self, signal: Signal) -> Result<(), Violation> {
        self.check_running()?;
        let sent = self.child.as_ref().map_or(Ok(()), |child| kill_process(Pid::from_child(child), signal));
        sent.map_err(|e| self.failed(&format!("got no signal: {e}")))
    }

    /// Stops it in order, and waits for its end.
    pub(crate) fn stop(&mut self) -> Result<(), Violation> {
        self.signal(Signal::TERM)?;
        let began = Instant::now();
        while self.exit_status().is_none() && began.elapsed() < PATIENCE {
            std::thread::sleep(Duration::from_millis(5));
        }
        match self.exit_status() {
            Some(status) if status.success() => Ok(()),
            status => Err(self.failed(&format!("did not stop in order ({status:?})"))),
        }
    }

    /// Deletes the folder `data` of a broker that does not run.
    pub(crate) fn lose_data(&self) -> Result<(), Violation> {
        std::fs::remove_dir_all(self.folder.join("data"))
            .map_err(|e| self.failed(&format!("has no data: {e}")))
    }

    /// Where it serves HTTP.
    pub(crate) const fn http(&self) -> SocketAddr {
        self.http
    }

    /// Asks REST to do something, at a path below `/api/v1`.
    pub(crate) fn post(&self, path: &str) -> Result<(), Violation> {
        let url = format!("http://{}/api/v1/{path}", self.http);
        let asked = ureq::post(&url).config().timeout_global(Some(PATIENCE)).build().send_empty();
        asked.map(drop).map_err(|e| self.failed(&format!("refused {url}: {e}")))
    }

    /// Waits until one of its threads has been waiting for the disk for a while; at most so long in all.
    pub(crate) fn wait_for_disk(&self, time: Duration) {
        let began = Instant::now();
        let Some(child) = &self.child else { return };
        let entries = std::fs::read_dir(format!("/proc/{}/task", child.id()));
        let stats = entries.into_iter().flatten().flatten().map(|entry| entry.path().join("stat"));
        let mut threads: Vec<(PathBuf, Option<Instant>)> = stats.map(|stat| (stat, None)).collect();
        while began.elapsed() < time {
            for (stat, since) in &mut threads {
                let waits = is_in_disk_wait(stat);
                *since = waits.then(|| since.unwrap_or_else(Instant::now));
                if since.is_some_and(|since| since.elapsed() > LONG_WRITE) {
                    return;
                }
            }
        }
    }

    /// How a client connects that is to be known by `name`.
    pub(crate) fn options(&self, name: &str) -> ConnectOptions {
        let url = Url {
            tls: false,
            host: self.amqp.ip().to_string(),
            port: self.amqp.port(),
            user: None,
            password: None,
        };
        ConnectOptions { container_id: name.to_owned(), timeout: ANSWER, ..ConnectOptions::new(url) }
    }

    /// How many events a channel holds, as REST says.
    ///
    /// # Errors
    /// [`Violation`] if it says nothing.
    pub(crate) fn depth(&self, channel: &str) -> Result<u64, Violation> {
        let shown = self.ask(&format!("channels/{channel}"))?;
        let depth = shown.get("depth").and_then(serde_json::Value::as_u64);
        depth.ok_or_else(|| self.failed(&format!("told no depth of {channel}")))
    }

    /// The items of a list that REST shows at a path below `/api/v1`.
    pub(crate) fn list(&self, path: &str) -> Result<Vec<serde_json::Value>, Violation> {
        let items = self.ask(path)?["items"].as_array().cloned();
        items.ok_or_else(|| self.failed(&format!("returned no list for {path}")))
    }

    /// What REST shows at a path below `/api/v1`.
    ///
    /// # Errors
    /// [`Violation`] if it does not answer.
    pub(crate) fn ask(&self, path: &str) -> Result<serde_json::Value, Violation> {
        let url = format!("http://{}/api/v1/{path}", self.http);
        let asked = ureq::get(&url)
            .config()
            .timeout_global(Some(PATIENCE))
            .build()
            .call()
            .and_then(|mut answer| answer.body_mut().read_to_string());
        let text = asked.map_err(|e| self.failed(&format!("did not answer {url}: {e}")))?;
        serde_json::from_str(&text).map_err(|e| self.failed(&format!("answered no JSON at {url}: {e}")))
    }

    /// Checks that the broker has logged no error in all its lives.
    ///
    /// # Errors
    /// [`Violation`] with the first one.
    pub(crate) fn check_log(&self) -> Result<(), Violation> {
        let log = self.launcher.log();
        match log.lines().find(|line| line.contains(" ERROR ") || line.contains("panicked")) {
            Some(line) => Err(Violation::new(format!("a broker logged an error: {line}"))),
            None => Ok(()),
        }
    }

    /// Says what went wrong, with the end of the log.
    fn failed(&self, what: &str) -> Violation {
        Violation::new(format!(
            "the broker {} {what}; its log ends with\n{}",
            self.name(),
            self.launcher.log_tail()
        ))
    }

    fn exit_status(&mut self) -> Option<std::process::ExitStatus> {
        self.child.as_mut().and_then(|child| child.try_wait().ok()).flatten()
    }
}

/// Whether the system shows a thread as waiting for a device: `D` behind its name in parentheses.
fn is_in_disk_wait(stat: &Path) -> bool {
    std::fs::read_to_string(stat)
        .is_ok_and(|text| text.rsplit_once(')').is_some_and(|(_, rest)| rest.starts_with(" D")))
}
