//! Passwords and authorities of accepted invitations: files in `secrets` of the data folder.

use postroad_config::Config;
use postroad_model::definition::LinkSettings;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

pub(super) const FOLDER: &str = "secrets";

/// The folder of these files.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkFiles(PathBuf);

impl LinkFiles {
    pub(crate) fn of(config: &Config) -> Self {
        Self(std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone()).join(FOLDER))
    }

    /// The names of the files for a neighbour: its password, and its authorities.
    pub(crate) fn names(neighbour: &str) -> [String; 2] {
        ["password", "pem"].map(|kind| file_name(neighbour, kind))
    }

    /// The name of the file with the seed of the passwords for a neighbour.
    pub(crate) fn seed_name(neighbour: &str) -> String {
        file_name(neighbour, "seed")
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// All files, by name.
    pub(crate) fn read(&self) -> io::Result<BTreeMap<String, String>> {
        let mut files = BTreeMap::new();
        if self.0.try_exists()? {
            for entry in std::fs::read_dir(&self.0)? {
                let name = entry?.file_name().to_string_lossy().into_owned();
                if name.starts_with("link-") {
                    files.insert(name.clone(), std::fs::read_to_string(self.0.join(name))?);
                }
            }
        }
        Ok(files)
    }

    /// Replaces files with [`write_secret`].
    pub(crate) fn write(&self, files: &BTreeMap<String, String>) -> io::Result<()> {
        files.iter().try_for_each(|(name, text)| write_secret(&self.0, name, text))
    }

    /// A link names the data folder in which its invitation was accepted. Where that is another member's, or has moved, the files
    /// of this folder count, also while they are still missing here.
    pub(crate) fn localise(&self, mut link: LinkSettings) -> LinkSettings {
        let password = link.auth.as_mut().and_then(|auth| auth.password_file.as_mut());
        for (path, name) in [password, Some(&mut link.ca)].into_iter().zip(Self::names(&link.to)) {
            if let Some(path) = path
                && Path::new(path).ends_with(Path::new(FOLDER).join(&name))
                && !Path::new(path).exists()
            {
                *path = self.path(&name);
            }
        }
        link
    }
}

fn file_name(neighbour: &str, kind: &str) -> String {
    // No broker's name has a plus sign.
    format!("link-{}.{kind}", neighbour.replace('/', "+"))
}

/// Replaces a file durably, as a whole or not at all. Only the broker's user may read it.
pub(super) fn write_secret(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    let (path, beside) = (folder.join(name), folder.join(format!("new-{name}")));
    if std::fs::read_to_string(&path).is_ok_and(|held| held == text) {
        return Ok(());
    }
    std::fs::DirBuilder::new().mode(0o700).recursive(true).create(folder)?;
    let mut file =
        std::fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&beside)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(&beside, path)?;
    // The folder may be new too.
    folder
        .ancestors()
        .take(2)
        .try_for_each(|folder| std::fs::File::open(Path::new(".").join(folder))?.sync_all())
}
