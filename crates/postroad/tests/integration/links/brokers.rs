//! Broker processes with ports that they keep over a restart.

use crate::{BINARY, free_port, show_log_on_failure, start_broker};
use postroad_api::ask::{self, Ask};
use postroad_config::{Options, load};
use postroad_model::definition::{Backoff, Definition, LinkSettings};
use postroad_server::{Broker, EngineThread};
use postroad_testkit::{Launcher, Process};
use std::cell::Cell;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// How long anything may take.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// One broker: its folder, and its process while it runs.
pub(crate) struct Node {
    pub(crate) name: &'static str,
    folder: TempDir,
    pub(crate) port: u16,
    http: u16,
    process: Option<Process>,
    /// Lines of the log that `wait_for` has passed, or that come from earlier runs.
    lines_read: Cell<usize>,
}

impl Node {
    /// A broker that does not run yet.
    pub(crate) fn new(name: &'static str, config: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (port, http) = (free_port(), free_port());
        let text = format!(
            "[broker]\nname = \"{name}\"\n[[listener]]\nprotocol = \"amqp\"\naddress = \"127.0.0.1:{port}\"\n\
             [[listener]]\nprotocol = \"http\"\naddress = \"127.0.0.1:{http}\"\n{config}"
        );
        std::fs::write(folder.path().join("broker.toml"), text).unwrap();
        Self { name, folder, port, http, process: None, lines_read: Cell::new(0) }
    }

    pub(crate) fn url(&self) -> String {
        format!("amqp://127.0.0.1:{}", self.port)
    }

    /// The same broker over WebSocket.
    pub(crate) fn web_url(&self) -> String {
        format!("ws://127.0.0.1:{}", self.http)
    }

    /// Asks the broker as an operator does, within this process. It must not run.
    pub(crate) async fn ask<T>(&self, request: Ask<T>) -> T {
        let options =
            Options { broker_name: self.name.into(), allow_open_remote: false, stores_elsewhere: false };
        let (config, report) = load(&self.folder.path().join("broker.toml"), &options);
        let config = config.unwrap_or_else(|| panic!("{report}"));
        let broker = Broker::start(&config, EngineThread::Own).unwrap();
        let answer = broker.admin().ask(request).await.unwrap();
        tokio::task::spawn_blocking(move || broker.stop().unwrap()).await.unwrap();
        answer
    }

    /// Defines a link to another broker.
    pub(crate) async fn link_to(&self, other: &Self, settings: LinkSettings) {
        let backoff = Backoff { first: 50, max: 200, ..Backoff::default() };
        let address = if settings.address.is_empty() { vec![other.url()] } else { settings.address };
        let settings = LinkSettings { address, backoff, ..settings };
        let definition = Definition::Link(Box::new(settings));
        self.ask(ask::put_definition(other.name.into(), definition)).await;
    }

    /// Starts the broker, and waits until it serves.
    pub(crate) fn start(&mut self) {
        self.process = Some(start_broker(self.folder.path(), self.http));
    }

    fn log(&self) -> String {
        Launcher::new(BINARY, self.folder.path()).log()
    }

    /// Waits for the next line of the log that holds a text.
    #[track_caller]
    pub(crate) fn wait_for(&self, text: &str) -> String {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let log = self.log();
            let mut unread = log.split_inclusive('\n').enumerate().skip(self.lines_read.get());
            if let Some((index, line)) = unread.find(|(_, line)| line.ends_with('\n') && line.contains(text))
            {
                self.lines_read.set(index + 1);
                return line.trim_end().to_owned();
            }
            assert!(Instant::now() < deadline, "{} never says {text:?}", self.name);
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Where a file in the broker's folder is.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a file in the broker's folder.
    pub(crate) fn file(&self, name: &str, text: &str) -> String {
        let path = self.path(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// Ends it as a power cut would.
    pub(crate) fn kill(&mut self) {
        if self.process.take().is_some() {
            self.lines_read.set(self.log().lines().count());
        }
    }
}

/// Waits until the network of these brokers is idle.
#[track_caller]
pub(crate) fn await_idle(nodes: &[&Node]) {
    let endpoints: Vec<_> =
        nodes.iter().map(|node| SocketAddr::from(([127, 0, 0, 1], node.http)).into()).collect();
    if let Err(error) = postroad_testkit::await_idle(&endpoints, PATIENCE) {
        panic!("{error}");
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
        show_log_on_failure(self.folder.path());
    }
}
