//! The size and the free space of a file system.

use std::io;
use std::path::Path;

/// The bytes of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskCapacity {
    /// All of them.
    pub total: u64,
    /// Those that an unprivileged process can still use.
    pub free: u64,
}

impl DiskCapacity {
    /// Measures the file system that holds `path`.
    ///
    /// # Errors
    /// The path does not exist, or the system does not tell.
    pub fn of(path: &Path) -> io::Result<Self> {
        let system = rustix::fs::statvfs(path)?;
        // Blocks are counted in f_frsize. f_bsize is the best size for a write, which is 256 times as much on virtiofs.
        let [total, free] = [system.f_blocks, system.f_bavail].map(|it| it.saturating_mul(system.f_frsize));
        Ok(Self { total, free })
    }
}
