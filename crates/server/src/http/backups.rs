//! `/api/v1/backups`: the files of one moment, for `postroad backup`.
//!
//! A backup begins with a moment of the journal, which is kept until the backup is ended, was not asked for anything for a minute, or the
//! disk needs the room.

use super::App;
use super::body::{Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use aws_lc_rs::digest::{Context, SHA256};
use axum::Json;
use axum::body::Bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_journal::{Pin, Reader, SegmentNumber};
use postroad_model::refusal::Code;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A backup that asks for nothing for so long is over.
const SILENCE: Duration = Duration::from_secs(60);
/// Backups at one time.
const AT_ONCE: usize = 4;
/// Bytes of one answer.
const PIECE: usize = 4 << 20;

/// The backups that are being made.
#[derive(Clone, Debug)]
pub struct Backups {
    reader: Option<Reader>,
    held: Arc<Mutex<Held>>,
}

#[derive(Debug, Default)]
struct Held {
    last: u64,
    all: BTreeMap<u64, Backup>,
}

#[derive(Debug)]
struct Backup {
    moment: Arc<Pin>,
    asked: Instant,
}

impl Backups {
    /// Backups of this journal, if there is one.
    #[must_use]
    pub fn of(reader: Option<Reader>) -> Self {
        Self { reader, held: Arc::default() }
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        // A panic with the lock left either the old backup or the new one, both whole.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The moment of a backup, which goes on.
    fn moment(&self, id: u64) -> ApiResult<Arc<Pin>> {
        let mut held = self.held();
        let backup = held.all.get_mut(&id).ok_or_else(|| over(id))?;
        backup.asked = Instant::now();
        Ok(Arc::clone(&backup.moment))
    }

    /// Ends a backup when nobody asks for it any more.
    async fn watch(self, id: u64) {
        loop {
            let asked = self.held().all.get(&id).map(|backup| backup.asked);
            let Some(until) = asked.map(|asked| asked + SILENCE) else { return };
            if until <= Instant::now() {
                tracing::warn!(id, "backup aborted: the client stopped downloading");
                self.held().all.remove(&id);
                return;
            }
            tokio::time::sleep_until(until).await;
        }
    }
}

fn over(id: u64) -> ApiError {
    let text = "the backup was aborted because it was idle for a minute or its disk space was needed. Start a new backup";
    ApiError::coded(Code::Deleted, &id.to_string(), text)
}

fn unreadable(error: &postroad_journal::Error) -> ApiError {
    ApiError::unavailable(format!("failed to read the journal: {error}"))
}

pub(super) async fn begin(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    let backups = &app.info.backups;
    let text = "this broker has no journal";
    let reader = backups.reader.clone().ok_or_else(|| ApiError::unavailable(text))?;
    if let Some(gate) = &app.info.gate {
        // Two followers may have confirmed what this disk lacks.
        gate.ask(crate::cluster::FromMember::Written).await?;
    }
    let pinned = tokio::task::spawn_blocking(move || reader.pin()).await;
    let moment = Arc::new(pinned?.map_err(|error| unreadable(&error))?);
    let segments: Vec<Value> = moment.segments().iter().map(segment).collect();
    let mut answer = json!({
        "broker": app.info.name,
        "version": app.info.version,
        "journal": STANDARD.encode(moment.journal().0),
        "cluster": app.info.gate.is_some(),
        "secured": !app.info.logins.is_open(),
        "last": moment.last().0,
        "control": STANDARD.encode(moment.control()),
        "segments": segments,
    });
    let mut held = backups.held();
    if held.all.len() >= AT_ONCE {
        let text = format!("{AT_ONCE} backups are already running: wait for one to finish");
        return Err(ApiError::coded(Code::LimitReached, "backups", text));
    }
    held.last += 1;
    let id = held.last;
    held.all.insert(id, Backup { moment, asked: Instant::now() });
    drop(held);
    crate::tasks::spawn(backups.clone().watch(id));
    tracing::info!(id, "backup started");
    answer["id"] = id.into();
    Ok(Json(answer))
}

fn segment(segment: &postroad_journal::Pinned) -> Value {
    json!({ "number": segment.number.0, "size": segment.size, "used": segment.used, "full": segment.is_full })
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ReadParams {
    from: u64,
}

/// A piece of a segment; an empty one at its end.
pub(super) async fn read(
    app: App,
    Names((id, number)): Names<(u64, u64)>,
    Params(ReadParams { from }): Params<ReadParams>,
) -> ApiResult<Bytes> {
    let moment = app.info.backups.moment(id)?;
    let read = move || moment.read(SegmentNumber(number), from, PIECE);
    let read = tokio::task::spawn_blocking(read).await?;
    read.map_err(|error| failed_read(id, &error))
}

fn failed_read(id: u64, error: &postroad_journal::Error) -> ApiError {
    if matches!(error, postroad_journal::Error::NoSuchSegment(_)) { over(id) } else { unreadable(error) }
}

/// The digest of a segment. Its number does not identify its content: a restored broker gives the same numbers again.
pub(super) async fn digest(
    app: App,
    Names((id, number)): Names<(u64, u64)>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    let moment = app.info.backups.moment(id)?;
    let read = move || {
        let (mut digest, mut at) = (Context::new(&SHA256), 0);
        loop {
            let piece =
                moment.read(SegmentNumber(number), at, PIECE).map_err(|error| failed_read(id, &error))?;
            if piece.is_empty() {
                return Ok(Json(json!(postroad_api::Digest { sha256: STANDARD.encode(digest.finish()) })));
            }
            digest.update(&piece);
            at += piece.len() as u64;
        }
    };
    tokio::task::spawn_blocking(read).await?
}

pub(super) async fn end(app: App, Names(id): Names<u64>, _: NoParams) -> ApiResult<Json<Value>> {
    let ended = app.info.backups.held().all.remove(&id);
    ended.ok_or_else(|| over(id))?;
    tracing::info!(id, "backup ended");
    Ok(Json(json!({ "id": id })))
}
