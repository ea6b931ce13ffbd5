//! A data folder that has run with logins is not opened without them unless the operator says so (AU-20).

use crate::{ServeError, ServeOptions, StorageError};
use postroad_config::{Config, SecurityMode};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The file in the data folder that says so. It holds the path of the configuration file, if there is one.
const MARK: &str = "secured";
/// The file that `postroad init` writes. It tells of a folder that has no mark yet.
const USUAL_FILE: &str = "postroad.toml";

/// Refuses a start that has lost the users with which the data last ran.
pub(crate) fn check(config: &Config, options: &ServeOptions) -> Result<(), ServeError> {
    let is_written = config.tables.get("security").is_some_and(|table| table.get("mode").is_some());
    let is_generated = super::generated_admin::is_used(config);
    let has_users = config.security.mode == SecurityMode::Secure && !is_generated;
    if has_users || is_written || options.without_logins {
        return Ok(());
    }
    let folder = config.data_dir.clone();
    let file = match std::fs::read_to_string(folder.join(MARK)) {
        Ok(text) => Some(PathBuf::from(text.trim_end())),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            options.config_file.is_none().then(|| file_that_secures(&folder)).flatten()
        }
        Err(source) => return Err(StorageError::Folder { folder, source }.into()),
    };
    match (file, &options.config_file) {
        (None, _) => Ok(()),
        (Some(_), Some(file)) => Err(ServeError::UsersMissing { folder, file: file.clone() }),
        // A generated administrator does not stand in for a forgotten file.
        (Some(file), None) if is_generated && file.as_os_str().is_empty() => Ok(()),
        (Some(file), None) => Err(ServeError::Secured { folder, file }),
    }
}

/// The usual configuration file, here or beside the folder, if it asks for logins for this folder.
fn file_that_secures(folder: &Path) -> Option<PathBuf> {
    let folder = folder.canonicalize().ok()?;
    let secures = |file: &PathBuf| {
        let options = ServeOptions { config_file: Some(file.clone()), ..ServeOptions::default() };
        file.is_file()
            && crate::configuration(&options).is_ok_and(|config| {
                config.security.mode == SecurityMode::Secure
                    && config.data_dir.canonicalize().is_ok_and(|its| its == folder)
            })
    };
    [PathBuf::from(USUAL_FILE), folder.with_file_name(USUAL_FILE)].into_iter().find(secures)
}

/// Marks the restored data in `folder` if the original ran with logins. `was_secured` is `None` for a backup that does not say it.
///
/// # Errors
/// [`StorageError`] if the data can't be read, or the mark can't be written.
pub fn keep_secured(folder: &Path, was_secured: Option<bool>) -> Result<bool, StorageError> {
    let had_users = || crate::startup::offline::look(folder).map(|engine| engine.has_configured_users());
    let was_secured = was_secured.map_or_else(had_users, Ok)?;
    if was_secured {
        write_mark(folder, "\n")
            .map_err(|source| StorageError::Folder { folder: folder.to_owned(), source })?;
    }
    Ok(was_secured)
}

fn write_mark(folder: &Path, text: &str) -> io::Result<()> {
    let mut written = std::fs::File::create(folder.join(MARK))?;
    written.write_all(text.as_bytes())?;
    written.sync_all()?;
    std::fs::File::open(folder)?.sync_all()
}

/// Notes in the folder whether it runs with logins.
pub(crate) fn note(config: &Config) -> Result<(), ServeError> {
    let (folder, mark) = (&config.data_dir, config.data_dir.join(MARK));
    let noted = || match config.security.mode {
        SecurityMode::Secure => {
            let file = config.file.as_ref().map(std::path::absolute).transpose()?.unwrap_or_default();
            let text = format!("{}\n", file.display());
            if std::fs::read_to_string(&mark).is_ok_and(|held| held == text) {
                return Ok(());
            }
            write_mark(folder, &text)
        }
        SecurityMode::Open if mark.exists() => {
            tracing::warn!("authentication is disabled, but this data directory previously required it");
            std::fs::remove_file(&mark)
        }
        SecurityMode::Open => Ok(()),
    };
    match noted() {
        // A broker on a full disk must start, so that consumers can empty it.
        Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => {
            tracing::warn!(%error, "failed to record that the data directory requires authentication");
            Ok(())
        }
        other => other.map_err(|source| StorageError::Folder { folder: folder.clone(), source }.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Broker, EngineThread};

    #[test]
    fn an_embedded_broker_keeps_secured_data_secured() {
        let folder = tempfile::tempdir().unwrap();
        let open =
            Config { data_dir: folder.path().to_owned(), listeners: Vec::new(), ..Config::development("A") };
        let mut secured = open.clone();
        secured.security.mode = SecurityMode::Secure;
        Broker::start(&secured, EngineThread::default()).unwrap().stop().unwrap();
        assert!(matches!(Broker::start(&open, EngineThread::default()), Err(ServeError::Secured { .. })));
    }
}
