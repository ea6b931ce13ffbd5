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

/// Creates the password if the configuration has this administrator, and the data directory has none yet.
pub(crate) fn provide(config: &Config) -> Result<(), StorageError> {
    let file = generated_password_file(&config.data_dir);
    if !is_used(config) {
        return Ok(());
    }
    let unusable = |source| StorageError::Folder { folder: config.data_dir.clone(), source };
    if !file.try_exists().map_err(unusable)? {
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
