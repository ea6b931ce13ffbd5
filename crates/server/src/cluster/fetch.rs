//! Fetches a snapshot from another member, over a connection of its own.

use crate::clock::Clock;
use crate::cluster::MemberError;
use crate::cluster::call::{self, MEMBER, SECRET};
use crate::cluster::health::resources;
use crate::cluster::relay::turning_away;
use crate::cluster::state::{END, RECEIVER, Receiver, SIZE, STATE, take_piece};
use crate::reactor::tls::Certificates;
use crate::startup::broker::{Bound, setup};
use crate::startup::storage::refused;
use crate::stats::Machine;
use crate::{ServeError, StorageError};
use axum::body::Body;
use axum::http::{Request, StatusCode};
use bytes::BytesMut;
use futures_util::StreamExt;
use postroad_config::Config;
use postroad_durable::member::{StateError, Transfer};
use postroad_journal::{Disk, Error, FileDisk};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a member may send nothing of its snapshot.
const SILENCE: Duration = Duration::from_secs(10);
/// The pause after an attempt. It doubles with each one that fills the disk, up to the second value.
const REST: (Duration, Duration) = (Duration::from_millis(300), Duration::from_secs(20));

/// The result of a request for a snapshot.
pub(super) enum Fetched {
    Stored,
    /// The other member does not give it now, for this reason.
    Later(String),
}

fn open(config: &Config) -> Result<Arc<dyn Disk>, StorageError> {
    let folder = &config.data_dir;
    Ok(Arc::new(
        FileDisk::new(folder).map_err(|source| StorageError::Folder { folder: folder.clone(), source })?,
    ))
}

/// The transfer for which an earlier process has discarded this member's data.
pub(crate) fn interrupted(config: &Config) -> Result<Option<Transfer>, StorageError> {
    Transfer::interrupted(&open(config)?, &setup(config, Clock::new()))
        .map_err(|error| refused(&config.data_dir, error))
}

/// Replaces this member's data with a snapshot, and turns clients away meanwhile. It returns `Ok` with the new data or the old.
pub(crate) async fn replace(
    config: &Config,
    bound: &[Bound],
    certificates: &Certificates,
    transfer: Transfer,
) -> Result<(), ServeError> {
    tracing::warn!(from = transfer.sources.first(), "this member is too far behind and fetches a snapshot");
    if let Fetched::Later(why) =
        turning_away(bound, certificates, false, fetch(config, certificates, transfer)).await?
    {
        tracing::warn!(why, "failed to fetch the snapshot: retrying");
    }
    Ok(())
}

/// Asks the first source. A member that has discarded its data has nothing to go back to, and asks all in turn until it succeeds.
///
/// # Errors
/// If the snapshot can't be stored, for another reason than a lack of space.
pub(super) async fn fetch(
    config: &Config,
    certificates: &Certificates,
    mut transfer: Transfer,
) -> Result<Fetched, ServeError> {
    let (disk, mut rest, mut logged) = (open(config)?, REST.0, BTreeMap::new());
    let mut has_run_out = false;
    while let Some(source) = transfer.sources.first().cloned() {
        let why = match attempt(config, (&source, certificates), &disk, &mut transfer, has_run_out).await {
            Ok(Fetched::Stored) => return Ok(Fetched::Stored),
            Ok(Fetched::Later(why)) => why,
            // A read of the role before may still have the folder.
            Err(error @ (StateError::GivenUp | StateError::Journal(Error::Locked { .. }))) => {
                error.to_string()
            }
            Err(error) if error.is_no_space() => {
                tracing::error!(%error, "the snapshot does not fit on this member's disk: retrying");
                has_run_out = transfer.has_discarded() || rest > REST.0;
                transfer.note_no_space();
                tokio::time::sleep(rest).await;
                rest = (2 * rest).min(REST.1);
                continue;
            }
            Err(error) => return Err(MemberError::from(error).into()),
        };
        tokio::time::sleep(REST.0).await;
        if !transfer.has_discarded() {
            return Ok(Fetched::Later(why));
        }
        if logged.get(&source) != Some(&why) {
            tracing::warn!(from = source, why, "failed to fetch the snapshot: retrying");
            logged.insert(source, why);
        }
        transfer.sources.rotate_left(1);
    }
    Ok(Fetched::Later("no other member is known".to_owned()))
}

async fn attempt(
    config: &Config,
    (source, certificates): (&str, &Certificates),
    disk: &Arc<dyn Disk>,
    transfer: &mut Transfer,
    has_run_out: bool,
) -> Result<Fetched, StateError> {
    let setup = setup(config, Clock::new());
    let receiver = Receiver {
        generation: transfer.generation,
        floor: transfer.floor(),
        has_discarded: transfer.has_discarded(),
        room: Some(Transfer::room(disk.as_ref(), &setup)?),
        has_run_out,
        resources: resources(&Machine::of(config)),
    };
    let request = Request::get(STATE).header(MEMBER, transfer.member).header(SECRET, &transfer.secret);
    let request = request.header(RECEIVER, serde_json::json!(receiver).to_string()).body(Body::empty());
    let asking = async { call::ask(source, certificates, request.map_err(|error| error.to_string())?).await };
    let answer = match asking.await {
        Ok(answer) if answer.status() == StatusCode::OK => answer,
        Ok(answer) => return Ok(Fetched::Later(call::reason(answer).await)),
        Err(error) => return Ok(Fetched::Later(error)),
    };
    let Some(size) = answer.headers().get(SIZE).and_then(|size| size.to_str().ok()?.parse().ok()) else {
        return Ok(Fetched::Later("the response did not state the snapshot's size".to_owned()));
    };
    let mut body = std::pin::pin!(Body::new(answer).into_data_stream().peekable());
    // Nothing is discarded for a sender that hangs.
    if !matches!(tokio::time::timeout(SILENCE, body.as_mut().peek()).await, Ok(Some(Ok(_)))) {
        return Ok(Fetched::Later("the snapshot did not begin to arrive".to_owned()));
    }
    let mut writer = transfer.begin(Arc::clone(disk), &setup, size)?;
    if transfer.has_discarded() != receiver.has_discarded {
        tracing::warn!(
            size,
            "discarded this member's outdated data to free space: it does not vote until it has the snapshot"
        );
    }
    let mut buffer = BytesMut::new();
    while let Ok(Some(bytes)) = tokio::time::timeout(SILENCE, body.next()).await {
        match bytes {
            Ok(bytes) => buffer.extend_from_slice(&bytes),
            Err(error) => {
                return Ok(Fetched::Later(format!("the snapshot transfer was interrupted: {error}")));
            }
        }
        while let Some((kind, piece)) = take_piece(&mut buffer) {
            if kind == END {
                return transfer.finish(disk.as_ref(), writer, &piece).map(|_| Fetched::Stored);
            }
            writer.write(&piece)?;
        }
    }
    Ok(Fetched::Later("the snapshot transfer was interrupted".to_owned()))
}
