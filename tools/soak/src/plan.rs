//! The parameters of one run.

use std::path::PathBuf;

/// What to do.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The broker's binary.
    pub(crate) binary: PathBuf,
    /// The directory for configuration, data and logs.
    pub(crate) folder: PathBuf,
    pub(crate) rounds: u32,
    pub(crate) seed: u64,
}
