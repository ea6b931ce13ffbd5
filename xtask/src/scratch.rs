//! The folder for the tests' temporary files.
//!
//! Hundreds of brokers that sync to one disk beside a compiler wait for each other, and tests then run into their time limits. A killed
//! process loses nothing that it has written, so a folder in memory tests the same. The soaks keep their data on the disk.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::StatVfsMountFlags;

const MEMORY: &str = "/dev/shm";
/// Bytes that must be free. The tests take about a quarter of that at once.
const ROOM: u64 = 8 << 30;

/// A folder in memory, removed at the end.
pub(crate) struct Scratch(PathBuf);

impl Scratch {
    /// `None` if the machine has no room for one, or may not run programs from it.
    pub(crate) fn in_memory() -> Result<Option<Self>, String> {
        let fits = rustix::fs::statvfs(MEMORY).is_ok_and(|system| {
            let is_barred = system.f_flag.intersects(StatVfsMountFlags::NOEXEC | StatVfsMountFlags::RDONLY);
            system.f_bavail * system.f_frsize >= ROOM && !is_barred
        });
        if !fits {
            return Ok(None);
        }
        let folder = Path::new(MEMORY).join(format!("postroad-{}", std::process::id()));
        // As /tmp: some tests run servers under other users.
        let made = std::fs::create_dir(&folder)
            .and_then(|()| std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o1777)));
        made.map_err(|e| format!("{}: {e}", folder.display()))?;
        Ok(Some(Self(folder)))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            eprintln!("{} could not be removed: {error}", self.0.display());
        }
    }
}
