//! Work on a data folder while no broker runs on it.

use crate::ServeError;
use crate::clock::Clock;
use crate::startup::broker::setup;
use crate::startup::storage::{Storage, StorageError, refused};
use postroad_api::{StatusView, ask};
use postroad_config::Config;
use postroad_durable::StopMark;
use postroad_engine::Engine;
use postroad_journal::FileDisk;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Makes the copy of a broker's data in `folder` a broker of its own, `name`. The links, the joins to other brokers and the bridges
/// that were stopped.
///
/// # Errors
/// [`ServeError`] if the data can't be used.
pub fn separate(folder: &Path, name: &str) -> Result<[Vec<String>; 3], ServeError> {
    let (events, _unheard) = mpsc::unbounded_channel();
    let mut config = Config::development(name);
    // The copy's own configuration decides how many retained publications stay.
    config.broker.retain_count = u16::MAX;
    let Storage { mut engine, writer, .. } =
        Storage::begin(Storage::read(folder, setup(&config, Clock::new()))?, folder, events)?;
    let answer = super::define::ask_early(&mut engine, Clock::new().now(), ask::separate())?;
    let stopped = engine.stop(|_| ())?;
    if let Some(batch) = engine.take_batch() {
        writer.submit(batch).map_err(|error| ServeError::Engine(error.into()))?;
    }
    writer.stop().map_err(|error| ServeError::Engine(error.into()))?;
    match (answer, stopped) {
        (Some(Ok(stopped)), StopMark::Clean) => Ok(stopped),
        _ => Err(StorageError::Unfinished { folder: folder.to_owned() }.into()),
    }
}

/// Makes a broker of its own of a cluster's backup in `folder`.
///
/// # Errors
/// [`ServeError`] if the data can't be used.
pub fn leave_cluster(folder: &Path) -> Result<(), ServeError> {
    let config = Config { data_dir: folder.to_owned(), ..Config::development("restore") };
    let reading = Storage::read(folder, setup(&config, Clock::new()))?;
    crate::startup::storage::mark_recovered(folder)?;
    // Unsigned: a backup is also restored for a test, and nobody may get an order to stop the original from that copy.
    let settings = reading.leave_cluster(|_| Ok(())).map_err(crate::MemberError::from)?;
    let common: crate::cluster::Common = serde_json::from_str(&settings).map_err(crate::MemberError::from)?;
    let written = crate::auth::link_files::LinkFiles::of(&config).write(&common.link_files);
    written.map_err(|source| StorageError::Folder { folder: config.data_dir, source })?;
    Ok(())
}

/// Reads the data in `folder` as a start would, and changes nothing. What the broker would be.
///
/// # Errors
/// [`StorageError`] if this version could not start with it.
pub fn check_data(folder: &Path) -> Result<StatusView, StorageError> {
    Ok(look(folder)?.status())
}

/// Replays the journal in `folder`, and changes nothing.
pub(crate) fn look(folder: &Path) -> Result<Engine, StorageError> {
    let setup = setup(&Config::development("check"), Clock::new());
    postroad_durable::look(Arc::new(FileDisk::read_only(folder)), &setup)
        .map_err(|error| refused(folder, error))
}
