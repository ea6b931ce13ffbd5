//! The broker's start in its data folder: engine and journal in their engine, and the threads that write.

use crate::handoff::mailbox::EffectSender;
use postroad_durable::{DurableEngine, OpenError, Opened, Reading, Setup};
use postroad_journal::{
    BatchWriter, Error, Event, FileDisk, FreeError, Keeper, Lsn, Operation, Reader, Recovered, Writer,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Why the stored state can't be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The data folder can't be made or entered.
    #[error("the data directory {} can't be used: {source}", folder.display())]
    Folder {
        /// The data folder.
        folder: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The folder holds a backup.
    #[error("{} is a backup: use 'postroad restore' to create a data directory from it", folder.display())]
    Backup {
        /// The folder.
        folder: PathBuf,
    },
    /// A restore into the folder was broken off.
    #[error("a restore into {} was interrupted: empty the directory, and restore again", folder.display())]
    UnfinishedRestore {
        /// The folder.
        folder: PathBuf,
    },
    /// A salvage of the folder was broken off.
    #[error("a salvage of {folder} was interrupted: run 'postroad journal salvage {folder}' to finish it", folder = folder.display())]
    UnfinishedSalvage {
        /// The folder.
        folder: PathBuf,
    },
    /// Data that was safe on disk is not there as it was written.
    #[error(
        "the data in {folder} can't be used: {source}. Do not delete the directory: run 'postroad journal salvage {folder}' \
         to recover all readable messages and list what is missing. If it belongs to a member of a cluster that is still \
         available, move it aside and rejoin instead",
        folder = folder.display()
    )]
    Damaged {
        /// The data folder.
        folder: PathBuf,
        /// The error, with file and offset.
        source: Error,
    },
    /// The journal can't be opened or read.
    #[error("the data in {} can't be used: {source}", folder.display())]
    Journal {
        /// The data folder.
        folder: PathBuf,
        /// The error, with file and offset where there is one.
        source: Error,
    },
    /// The journal does not agree with what was read from it.
    #[error("the data in {} can't be used: {source}", folder.display())]
    Free {
        /// The data folder.
        folder: PathBuf,
        /// The difference.
        source: FreeError,
    },
    /// The records have another format than this version reads.
    #[error(
        "the data in {} was written by a different version of Postroad: {reason}. Use that version, or specify another directory", folder.display()
    )]
    Format {
        /// The data folder.
        folder: PathBuf,
        /// Which format there is, and which is known.
        reason: String,
    },
    /// A frame is sound but is no list of records that this version knows.
    #[error("frame {lsn} in {} can't be read by this version: {reason}", folder.display())]
    Record {
        /// The data folder.
        folder: PathBuf,
        /// Which frame.
        lsn: Lsn,
        /// The reason.
        reason: String,
    },
    /// The records are sound, and do not agree with each other.
    #[error("the data in {} can't be used: {reason}", folder.display())]
    Inconsistent {
        /// The data folder.
        folder: PathBuf,
        /// The reference that leads nowhere.
        reason: String,
    },
    /// A change of the data did not come to its end.
    #[error("the data in {} was only partially updated: remove the directory, and restore it again", folder.display())]
    Unfinished {
        /// The data folder.
        folder: PathBuf,
    },
    /// The data is that of a broker of another kind.
    #[error("the data in {} can't be used: {reason}", folder.display())]
    Member {
        /// The data folder.
        folder: PathBuf,
        /// The kind of the data.
        reason: String,
    },
    /// The threads of the journal can't be started.
    #[error("failed to start the journal threads: {0}")]
    Threads(#[source] std::io::Error),
}

/// The file that says what a backup holds. A broker does not run on a folder that has one: later backups share its files.
pub const BACKUP: &str = "backup.json";
/// The folder below a data folder in which a restore does its work.
pub const UNFINISHED_RESTORE: &str = "restore.unfinished";
/// The file that says that a single broker was made of a cluster's data. It does not join, whatever its configuration file says.
/// `recover` writes the former members into it.
pub(crate) const RECOVERED: &str = "recovered";

/// Makes [`RECOVERED`], durably.
pub(crate) fn mark_recovered(folder: &Path) -> Result<(), StorageError> {
    let marked =
        std::fs::File::create(folder.join(RECOVERED)).and_then(|_| std::fs::File::open(folder)?.sync_all());
    marked.map_err(|source| StorageError::Folder { folder: folder.to_owned(), source })
}

/// The broker's state as it was read back, and what writes it.
#[derive(Debug)]
pub(crate) struct Storage {
    /// Engine and journal.
    pub engine: DurableEngine<EffectSender>,
    /// The writing threads.
    pub writer: Writer,
    /// Reads what was written.
    pub reader: Reader,
    /// Findings from opening the journal.
    pub recovered: Recovered,
}

impl Storage {
    /// Reads the journal in `folder`: then it is known whose data this is.
    ///
    /// # Errors
    /// [`StorageError`] when the data is locked, damaged, or of another format.
    pub(crate) fn read(folder: &Path, setup: Setup) -> Result<Reading, StorageError> {
        if folder.join(BACKUP).exists() {
            return Err(StorageError::Backup { folder: folder.to_owned() });
        }
        if folder.join(UNFINISHED_RESTORE).exists() {
            return Err(StorageError::UnfinishedRestore { folder: folder.to_owned() });
        }
        if crate::salvage::is_unfinished(folder) {
            return Err(StorageError::UnfinishedSalvage { folder: folder.to_owned() });
        }
        let disk = FileDisk::new(folder)
            .map_err(|source| StorageError::Folder { folder: folder.to_owned(), source })?;
        postroad_durable::read(Arc::new(disk), setup, |_| ()).map_err(|error| refused(folder, error))
    }

    /// Goes on with a broker of its own, and starts the writing threads.
    ///
    /// # Errors
    /// [`StorageError`] if the data is that of a member of a cluster.
    pub(crate) fn begin(
        reading: Reading,
        folder: &Path,
        events: mpsc::UnboundedSender<Event>,
    ) -> Result<Self, StorageError> {
        let Opened { engine, writer, keeper, reader, recovered } =
            reading.begin().map_err(|error| refused(folder, error))?;
        Ok(Self { engine, writer: start_writer(writer, keeper, events)?, reader, recovered })
    }
}

/// Starts the writing threads.
pub(crate) fn start_writer(
    writer: BatchWriter,
    keeper: Keeper,
    events: mpsc::UnboundedSender<Event>,
) -> Result<Writer, StorageError> {
    let pass_on = move |event| {
        // The receiver ends only with the broker; then nobody waits for this any more.
        let _ = events.send(event);
    };
    Writer::start(writer, keeper, pass_on).map_err(StorageError::Threads)
}

/// Why the data in a folder can't be used.
pub(crate) fn refused(folder: &Path, error: OpenError) -> StorageError {
    let folder = folder.to_owned();
    match error {
        OpenError::Free(source) => StorageError::Free { folder, source },
        OpenError::Journal(source @ (Error::Damage(_) | Error::Io { operation: Operation::Read, .. })) => {
            StorageError::Damaged { folder, source }
        }
        OpenError::Journal(source) => StorageError::Journal { folder, source },
        OpenError::Format { .. } | OpenError::Level(_) | OpenError::Entry(_) | OpenError::Step(..) => {
            StorageError::Format { folder, reason: error.to_string() }
        }
        OpenError::Frame { lsn, reason } => StorageError::Record { folder, lsn, reason },
        OpenError::Inconsistent(_) => StorageError::Inconsistent { folder, reason: error.to_string() },
        OpenError::Member | OpenError::NoMember => StorageError::Member { folder, reason: error.to_string() },
    }
}
