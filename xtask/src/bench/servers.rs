//! What is measured: the limit programs and Postroad. Peers are in `artemis` and `rabbitmq`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use rustix::process::Signal;

use super::process::{Process, free_port, signal};
use super::table::LIMIT;
use super::turns::JvmAge;
use super::{create, remove, write};
use crate::run;

/// How long a server may take until it answers: a broker may have millions of messages to read.
pub(crate) const START: Duration = Duration::from_secs(1_800);

/// A program that can be put under load.
pub(crate) trait Server {
    /// The heading of its column.
    fn column(&self) -> String;

    /// Starts it with what it keeps in `data`, which is there: empty, or as an earlier start left it.
    fn start(&self, data: &Path) -> Result<Running, String>;

    /// Starts it with an empty folder, and forwards its queue over a bridge to the queue of the Artemis at this port.
    fn start_forwarding(&self, _data: &Path, _to: u16) -> Result<Running, String> {
        Err(format!("{} is not set up to forward", self.column()))
    }
}

/// A server that answers.
#[derive(Debug)]
pub(crate) struct Running {
    /// The process that was started: the server, or what started it.
    pub(crate) process: Process,
    /// Another process that it needs.
    pub(crate) helper: Option<Process>,
    /// The server's own process id.
    pub(crate) pid: u32,
    /// Where it listens.
    pub(crate) port: u16,
    /// The port of the protocol that is measured, if that is not AMQP; otherwise the same.
    pub(crate) client_port: u16,
    /// The directory for its logs and those of its clients.
    pub(crate) folder: PathBuf,
    /// Its time under load, if it is a JVM.
    pub(super) jvm: Option<JvmAge>,
    /// Where operators' commands go, for Postroad.
    pub(crate) http: Option<u16>,
    /// User and password, where it wants them.
    pub(crate) login: Option<&'static str>,
    /// The CA file, if clients use TLS at `client_port`.
    pub(crate) ca: Option<PathBuf>,
    /// Address of the queue.
    pub(crate) queue: String,
    /// Address of the topic.
    pub(crate) topic: String,
    /// Options that the load program needs with it.
    pub(crate) load: Vec<String>,
    /// From its start until it answered.
    pub(crate) started_in: Duration,
}

impl Running {
    /// A server that is one process of ours and wants no login.
    pub(crate) fn plain(mut process: Process, port: u16) -> Result<Self, String> {
        let started_in = process.wait_for_amqp(port, START)?;
        Ok(Self { started_in, ..Self::unchecked(process, port) })
    }

    /// The same for a server of another protocol than AMQP.
    pub(crate) fn listening(mut process: Process, port: u16) -> Result<Self, String> {
        process.wait_for_port(port)?;
        Ok(Self::unchecked(process, port))
    }

    fn unchecked(process: Process, port: u16) -> Self {
        Self {
            pid: process.id(),
            folder: process.folder(),
            process,
            helper: None,
            port,
            client_port: port,
            jvm: None,
            http: None,
            login: None,
            ca: None,
            queue: "bench".to_owned(),
            topic: "news".to_owned(),
            load: Vec::new(),
            started_in: Duration::ZERO,
        }
    }

    /// Marks it as a JVM, which needs a long warm-up.
    pub(crate) fn in_jvm(self) -> Self {
        Self { jvm: Some(JvmAge::default()), ..self }
    }

    /// Adds a process that ends with it.
    pub(crate) fn with_helper(self, helper: Process) -> Self {
        Self { helper: Some(helper), ..self }
    }

    /// The address of its listener.
    pub(crate) fn url(&self) -> String {
        let (scheme, port) =
            if self.ca.is_some() { ("amqps", self.client_port) } else { ("amqp", self.port) };
        format!("{scheme}://127.0.0.1:{port}")
    }

    /// Ends it in order.
    pub(crate) fn stop(self) -> Result<(), String> {
        let stopped = self.process.stop();
        drop(self.helper);
        stopped
    }

    /// Kills it.
    pub(crate) fn kill(self) {
        signal(self.pid, Signal::KILL);
        // Whoever started it ends with it, and only then what it needed.
        drop(self.process);
        drop(self.helper);
    }
}

/// The brokers of one contestant. They are ended, and their data is removed, when this is dropped.
pub(super) struct Site {
    pub(super) column: String,
    pub(super) brokers: Vec<Running>,
    pub(super) folder: PathBuf,
}

impl Site {
    /// A site without brokers, in a new directory below `data`.
    pub(super) fn new(column: &str, data: &Path) -> Result<Self, String> {
        static SITES: AtomicU32 = AtomicU32::new(0);
        let folder = data.join(format!("site-{}", SITES.fetch_add(1, Ordering::Relaxed)));
        create(&folder)?;
        Ok(Self { column: column.to_owned(), brokers: Vec::new(), folder })
    }

    /// Adds a broker, which `start` starts in an empty directory.
    pub(super) fn start(
        &mut self,
        start: impl FnOnce(&Path) -> Result<Running, String>,
    ) -> Result<(), String> {
        let folder = self.folder.join(self.brokers.len().to_string());
        create(&folder)?;
        self.brokers.push(start(&folder)?);
        Ok(())
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for broker in self.brokers.drain(..) {
            // An instrumented Postroad writes its profile only when it stops in order.
            if broker.http.is_none() {
                broker.kill();
            } else if let Err(error) = broker.stop() {
                eprintln!("{error}");
            }
        }
        if let Err(error) = remove(&self.folder) {
            eprintln!("{error}");
        }
    }
}

/// The programs of this workspace, built for release.
#[derive(Clone, Debug)]
pub(crate) struct Programs {
    /// `postroad`, for loads and operators.
    pub(crate) postroad: PathBuf,
    /// `postroad-load`.
    pub(crate) load: PathBuf,
    /// `postroad-limits`.
    pub(crate) limits: PathBuf,
    /// `postroad-hot-paths`.
    pub(crate) hot_paths: PathBuf,
    /// The folder with the settings of the brokers.
    pub(crate) settings: PathBuf,
}

/// A limit program that takes connections.
pub(crate) struct Limit<'a> {
    pub(crate) program: &'a Path,
    /// `forwarder`, or `joined`, which also appends and syncs what it passes on.
    pub(crate) mode: &'static str,
}

impl Server for Limit<'_> {
    fn column(&self) -> String {
        LIMIT.to_owned()
    }

    fn start(&self, data: &Path) -> Result<Running, String> {
        let port = free_port()?;
        let mut command = Command::new(self.program);
        command.args([self.mode, "--listen", &format!("127.0.0.1:{port}")]);
        if self.mode == "joined" {
            command.arg("--data-dir").arg(data.join("journal"));
        }
        Running::plain(Process::start(self.mode, &mut command, data)?, port)
    }
}

/// A build of the broker.
pub(crate) struct Postroad {
    column: &'static str,
    pub(crate) program: PathBuf,
    pub(crate) version: String,
    /// The file with the settings of all rows.
    template: PathBuf,
}

impl Postroad {
    /// The build whose broker is `program`.
    pub(crate) fn new(column: &'static str, program: &Path, programs: &Programs) -> Result<Self, String> {
        let version = run::output(Command::new(program).arg("--version"))?.trim().to_owned();
        println!("{column}: {version} at {}", program.display());
        Ok(Self {
            column,
            program: program.to_owned(),
            version,
            template: programs.settings.join("postroad.toml"),
        })
    }

    /// Starts it with a further listener for clients of this protocol. `tables` may begin with settings of that listener.
    pub(crate) fn start_for(
        &self,
        protocol: &str,
        data: &Path,
        name: &str,
        tables: &str,
    ) -> Result<Running, String> {
        let client_port = free_port()?;
        let tables =
            format!("[[listener]]\nprotocol = '{protocol}'\naddress = '127.0.0.1:{client_port}'\n{tables}");
        let mut running = self.start_with(data, name, &tables, &[])?;
        running.process.wait_for_port(client_port)?;
        Ok(Running { client_port, ..running })
    }

    /// Starts it as the broker of this name, with more tables in its configuration file and more options of `postroad serve`.
    pub(crate) fn start_with(
        &self,
        data: &Path,
        name: &str,
        tables: &str,
        options: &[String],
    ) -> Result<Running, String> {
        self.start_as(data, name, ("", tables), options)
    }

    /// Starts it as a leaf.
    pub(crate) fn start_leaf(&self, data: &Path, name: &str, tables: &str) -> Result<Running, String> {
        self.start_as(data, name, ("leaf = true\n", tables), &[])
    }

    /// `keys` are further settings of `[broker]`.
    fn start_as(
        &self,
        data: &Path,
        name: &str,
        (keys, tables): (&str, &str),
        options: &[String],
    ) -> Result<Running, String> {
        let (amqp, http) = (free_port()?, free_port()?);
        let template = &self.template;
        let text = std::fs::read_to_string(template).map_err(|e| format!("{}: {e}", template.display()))?;
        let text = text
            .replace("[broker]\n", &format!("[broker]\n{keys}"))
            .replace("\"NAME\"", &format!("{name:?}"))
            .replace("\"DATA\"", &format!("{:?}", data.join("data").display().to_string()))
            .replace("\"AMQP\"", &format!("\"127.0.0.1:{amqp}\""))
            .replace("\"HTTP\"", &format!("\"127.0.0.1:{http}\""));
        let config = data.join("postroad.toml");
        write(&config, &(text + tables))?;
        let mut command = Command::new(&self.program);
        command.args(["serve", "--config"]).arg(&config).args(options).env_remove("POSTROAD_LOG");
        let mut running = Running::plain(Process::start("postroad", &mut command, data)?, amqp)?;
        running.http = Some(http);
        Ok(running)
    }
}

impl Server for Postroad {
    fn column(&self) -> String {
        self.column.to_owned()
    }

    fn start(&self, data: &Path) -> Result<Running, String> {
        self.start_with(data, "bench", "", &[])
    }

    fn start_forwarding(&self, data: &Path, to: u16) -> Result<Running, String> {
        let bridge =
            format!("name = 'far'\naddress = 'amqp://127.0.0.1:{to}'\nsend = [{{ from = 'bench' }}]");
        self.start_with(data, "bench", &format!("\n[[bridge]]\n{bridge}\n"), &[])
    }
}
