//! The administrator of a broker that other machines reach, and for which nobody has configured a user (CFG-9).

use crate::StorageError;
use crate::auth::link_files::{FOLDER, write_secret};
use crate::auth::passwords::random;
use postroad_config::{Config, Password};
use std::path::{Path, PathBuf};

/// The name of that user, and of the file with its password.
pub const GENERATED_ADMIN: &str = "admin";

/// The file with the generated password of a data directory.
#[must_use]
pub fn generated_password_file(data_dir: &Path) -> PathBuf {
    data_dir.join(FOLDER).join(GENERATED_ADMIN)
}

/// Creates the password if the configuration has this administrator, and the data directory has none yet. Deletes it if
/// the command line names another administrator.
pub(crate) fn provide(config: &Config) -> Result<(), StorageError> {
    let file = generated_password_file(&config.data_dir);
    let unusable = |source| StorageError::Folder { folder: config.data_dir.clone(), source };
    let exists = file.try_exists().map_err(unusable)?;
    if !is_used(config) {
        // A password that the operator has replaced must not return at a later start.
        let is_replaced = exists && config.development && !config.users.is_empty();
        return if is_replaced { std::fs::remove_file(&file).map_err(unusable) } else { Ok(()) };
    }
    if !exists {
        write_secret(&config.data_dir.join(FOLDER), GENERATED_ADMIN, &random()).map_err(unusable)?;
    }
    tracing::info!(
        file = %file.display(),
        "no users are configured: log in as '{GENERATED_ADMIN}' with the generated password. To print it, run 'postroad user \
         admin-password --data-dir {}', in a container with 'docker exec CONTAINER' before it",
        config.data_dir.display()
    );
    Ok(())
}

/// Checks that a configuration without a file has this administrator.
pub(super) fn is_used(config: &Config) -> bool {
    let generated = Some(Password::File(generated_password_file(&config.data_dir)));
    config.development && config.users.iter().any(|user| user.password == generated)
}
