//! Passwords and authorities of accepted invitations: files in `secrets` of the data folder.

use postroad_config::Config;
use postroad_model::definition::LinkSettings;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

const FOLDER: &str = "secrets";

/// The folder of these files.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkFiles(PathBuf);

impl LinkFiles {
    pub(crate) fn of(config: &Config) -> Self {
        Self(std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone()).join(FOLDER))
    }

    /// The names of the files for a neighbour: its password, and its authorities.
    pub(crate) fn names(neighbour: &str) -> [String; 2] {
        // No broker's name has a plus sign.
        ["password", "pem"].map(|kind| format!("link-{}.{kind}", neighbour.replace('/', "+")))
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

    /// Replaces files, each as a whole or not at all. Only the broker's user may read them.
    pub(crate) fn write(&self, files: &BTreeMap<String, String>) -> io::Result<()> {
        for (name, text) in files {
            let (path, beside) = (self.0.join(name), self.0.join(format!("new-{name}")));
            if std::fs::read_to_string(&path).is_ok_and(|held| held == *text) {
                continue;
            }
            std::fs::DirBuilder::new().mode(0o700).recursive(true).create(&self.0)?;
            let mut file = std::fs::OpenOptions::new()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&beside)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            std::fs::rename(&beside, path)?;
            std::fs::File::open(&self.0)?.sync_all()?;
        }
        Ok(())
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
