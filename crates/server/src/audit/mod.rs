//! The audit log: who changed, read, exported or purged what (AU-26).
//!
//! Changes have files of their own, so that no number of reads or sends rotates them out. The crate `audit` has the files.

mod security;

pub(crate) use security::SecurityLog;
use security::SecurityWriter;

use crate::auth::login::{Caller, since_1970};
use crate::handoff::admin::{AdminError, AdminHandle};
use crate::stats::{Statistics, json_message};
pub(crate) use postroad_api::AccessKind as Kind;
use postroad_api::{Changed, Reload};
use postroad_api::{Notice, ask};
use postroad_audit::{Anchor, Directory, Log};
use postroad_config::{Config, SecurityMode};
use postroad_model::definition::Noun;
use serde::Serialize;
use serde_json::Value;
use serde_json::json;
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};

/// Records that may wait for the disk.
const BACKLOG: usize = 4_096;
/// Bytes of a text in a record. Requests can have names of any length.
const TEXT_BYTES: usize = 512;
/// How long the engine may take to store a batch. On a full disk it may never respond.
const STORE_WITHIN: Duration = Duration::from_secs(4);

/// One line of the log.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Record {
    /// Milliseconds since 1970.
    time: u64,
    pub(crate) kind: Kind,
    pub(crate) user: String,
    /// The client's address; empty for a request that came over a link.
    pub(crate) peer: String,
    protocol: &'static str,
    pub(crate) action: String,
    /// The resource, in its canonical form if it has one.
    resource: String,
    /// The number of messages.
    pub(crate) count: Option<u64>,
}

impl Record {
    pub(crate) fn new(kind: Kind, caller: Option<&Caller>, action: String, resource: String) -> Self {
        let user = caller.map_or("an operator", |caller| &caller.user).to_owned();
        let peer = caller.map(|caller| caller.via.peer.to_string()).unwrap_or_default();
        let protocol = caller.map_or("link", |caller| caller.via.protocol.as_str());
        let (action, resource) = (bounded(action), bounded(resource));
        Self { time: since_1970(), kind, user, peer, protocol, action, resource, count: None }
    }

    /// The cause of the steps that a start, a signal or a rollout applies.
    pub(crate) fn of_file() -> Self {
        let record = Self::new(Kind::Change, None, String::new(), String::new());
        Self { user: "the configuration file".to_owned(), protocol: "file", ..record }
    }

    /// Sets the one spelling of its resource.
    pub(crate) fn resolve(&mut self, resource: String) {
        self.resource = bounded(resource);
    }

    /// Adds to the action what the request or its response said, if anything.
    pub(crate) fn add_detail(&mut self, detail: &str) {
        if !detail.is_empty() {
            self.action = format!("{}: {}", self.action, bounded(detail.to_owned()));
        }
    }
}

fn bounded(mut text: String) -> String {
    if text.len() > TEXT_BYTES {
        text.truncate(text.floor_char_boundary(TEXT_BYTES));
        text.push('…');
    }
    text
}

/// Writes the record of a change at a cluster member that runs no engine.
pub(crate) async fn write_without_engine(directory: &Path, record: Record) {
    if let Err(error) =
        append(&Directory::new(directory.to_owned()), Log::Changes, vec![record.clone()]).await
    {
        log_failure(&record, &error.to_string());
    }
}

struct Pending {
    record: Record,
    /// Dropped when the record is written.
    _written: Option<oneshot::Sender<()>>,
}

/// A handle on the log. A broker without logins keeps none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Audit(Option<(mpsc::Sender<Pending>, Directory)>);

impl Audit {
    pub(crate) fn new(config: &Config) -> (Self, SecurityLog, Writers) {
        let (sender, pending) = mpsc::channel(BACKLOG);
        let (security, security_writer) = SecurityLog::new(config);
        let directory = Directory::new(config.data_dir.clone());
        let audit = Self((config.security.mode != SecurityMode::Open).then(|| (sender, directory.clone())));
        let address = config.log.audit.clone();
        let writer = Writer { pending, directory, address, security: security.clone() };
        (audit, security, Writers(writer, security_writer))
    }

    /// The last record of each log, for the followers; none if they can't be read.
    pub(crate) async fn anchors(&self) -> Vec<Anchor> {
        let Some((_, directory)) = self.0.clone() else { return Vec::new() };
        let read = tokio::task::spawn_blocking(move || directory.anchors()).await;
        read.map_err(io::Error::from).flatten().unwrap_or_else(|error| {
            tracing::error!(%error, "failed to read the heads of the audit log");
            Vec::new()
        })
    }

    /// Returns when the record is durable, or the failure is in the broker's log.
    pub(crate) async fn write(&self, record: Record) {
        let Some((sender, _)) = &self.0 else { return };
        let (written, wait) = oneshot::channel();
        match sender.send(Pending { record, _written: Some(written) }).await {
            Ok(()) => wait.await.unwrap_or_default(),
            Err(error) => log_failure(&error.0.record, "the broker is stopping"),
        }
    }

    /// Writes one record for each step of a reload, with the user and the address of `cause`.
    pub(crate) async fn write_steps(&self, cause: &Record, effect: &Reload) {
        let record = |action: &str, noun: Noun, name: &str, count| {
            let resource = match noun {
                Noun::Queue => format!("queue://{name}"),
                Noun::Channel | Noun::NamedObject => format!("topic://{name}"),
                Noun::Alias | Noun::BrokerAlias => format!("{}es/{name}", noun.as_str()),
                Noun::Authority => format!("authorities/{name}"),
                Noun::Policy => format!("policies/{name}"),
                _ => format!("{}s/{name}", noun.as_str()),
            };
            let action = bounded(format!("{action} {}, to apply the configuration file", noun.named(name)));
            Record { action, resource: bounded(resource), count, ..cause.clone() }
        };
        let mut records = Vec::new();
        for (action, things) in
            [("Create", &effect.created), ("Delete", &effect.deleted), ("Keep the removed", &effect.kept)]
        {
            records.extend(things.iter().map(|it| record(action, it.noun, &it.name, None)));
        }
        for Changed { thing, change } in &effect.changed {
            records.push(record(&format!("Change {} of", change.setting), thing.noun, &thing.name, None));
        }
        for change in &effect.settings {
            let Some(user) = change.setting.strip_prefix("user.") else { continue };
            let (action, user) = match (&change.from, &change.to) {
                (Value::Null, _) => ("Create", user),
                (_, Value::Null) => ("Delete", user),
                (_, Value::String(_)) => {
                    ("Change the password of", user.strip_suffix(".password").unwrap_or(user))
                }
                _ => ("Change", user),
            };
            records.push(record(action, Noun::User, user, None));
        }
        for it in effect.discards.iter().filter(|it| it.messages > 0) {
            records.push(record("Discard messages of", it.kind.noun(), &it.name, Some(it.messages)));
        }
        futures_util::future::join_all(records.into_iter().map(|record| self.write(record))).await;
    }

    /// Writes the record of an operator. Only a change also appears in Activity.
    pub(crate) async fn note(&self, statistics: &Statistics, record: Record) {
        let Record { kind, user, peer, action, .. } = &record;
        if *kind != Kind::Read {
            tracing::info!(user, peer, change = action, "an operator changed something");
        }
        if *kind == Kind::Change {
            let time = statistics.now();
            let notice = Notice {
                time,
                code: "CHANGED".into(),
                by: user.clone(),
                text: action.clone(),
                ..Notice::default()
            };
            statistics.table().note(notice);
        }
        match kind {
            Kind::Send => self.submit(record),
            Kind::Change | Kind::Read => self.write(record).await,
        }
    }

    /// Writes a record without waiting.
    pub(crate) fn submit(&self, record: Record) {
        if let Some((sender, _)) = &self.0
            && let Err(error) = sender.try_send(Pending { record, _written: None })
        {
            log_failure(&error.into_inner().record, "the broker is overloaded or stopping");
        }
    }
}

fn log_failure(record: &Record, error: &str) {
    tracing::error!(record = %json!(record), error, "an audit record was not stored");
}

/// The writers of all logs.
pub(crate) struct Writers(Writer, SecurityWriter);

impl Writers {
    /// Runs until the broker stops.
    pub(crate) async fn run(self, admin: AdminHandle, stop: watch::Receiver<bool>) {
        let mut stopping = stop.clone();
        let stopped = async move { drop(stopping.wait_for(|stop| *stop).await) };
        tokio::join!(self.0.run(admin, stop), self.1.run(stopped));
    }
}

/// Writes changes and accesses, and sends them to `[log] audit`.
struct Writer {
    pending: mpsc::Receiver<Pending>,
    directory: Directory,
    address: Option<String>,
    security: SecurityLog,
}

impl Writer {
    async fn run(mut self, admin: AdminHandle, mut stop: watch::Receiver<bool>) {
        loop {
            let mut batch = Vec::new();
            tokio::select! {
                count = self.pending.recv_many(&mut batch, BACKLOG) => if count == 0 { return },
                _ = stop.wait_for(|stop| *stop), if !self.pending.is_closed() => self.pending.close(),
            }
            let records = batch.iter().map(|pending| pending.record.clone());
            let (changes, others) = records.partition(|record| record.kind == Kind::Change);
            let mut saved = self.save(Log::Changes, changes).await;
            saved.extend(self.save(Log::Access, others).await);
            futures_util::future::join_all(saved.iter().map(|record| self.send(&admin, record))).await;
        }
    }

    /// Returns the records for `[log] audit`: as in the file, or without a number if they could not be written.
    async fn save(&self, log: Log, records: Vec<Record>) -> Vec<Value> {
        if records.is_empty() {
            return Vec::new();
        }
        let lines = append(&self.directory, log, records.clone()).await.unwrap_or_else(|error| {
            records.iter().for_each(|record| log_failure(record, &error.to_string()));
            self.security.count_omitted(records.len());
            Vec::new()
        });
        let sent =
            records.iter().enumerate().filter(|(_, it)| self.address.is_some() && it.kind != Kind::Send);
        let as_written = |index| serde_json::from_str(lines.get(index).map(String::as_str)?).ok();
        sent.map(|(index, record)| as_written(index).unwrap_or_else(|| json!(record))).collect()
    }

    async fn send(&self, admin: &AdminHandle, record: &Value) {
        let Some(address) = self.address.clone() else { return };
        let message = json_message(record, &["kind", "user"]);
        let sent =
            tokio::time::timeout(STORE_WITHIN, admin.ask(ask::send(address, message.into(), None))).await;
        if let Err(error) = sent.unwrap_or(Err(AdminError::Busy)) {
            tracing::error!(%error, "failed to send an audit record to the address in [log] audit");
        }
    }
}

/// Appends records on a thread that may block. Returns their lines.
async fn append(
    directory: &Directory,
    log: Log,
    records: Vec<impl Serialize + Send + 'static>,
) -> io::Result<Vec<String>> {
    let directory = directory.clone();
    tokio::task::spawn_blocking(move || directory.append(log, &records)).await?
}
