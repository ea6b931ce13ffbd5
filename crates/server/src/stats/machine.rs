//! The machine around the process: the room on its disk, its memory, and the limit of its container.

use postroad_api::MachineView;
use postroad_config::Config;
use postroad_journal::DiskCapacity;
use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// Free bytes below which the disk is an alarm, but no more than one of so many parts of the disk.
const DISK_LOW: (u64, u64) = (2 << 30, 8);

/// The places and limits that are measured.
#[derive(Clone, Debug, Default)]
pub(crate) struct Machine {
    folder: PathBuf,
    warn_below: Option<u64>,
    admin_disk: u64,
}

impl Machine {
    pub(crate) fn of(config: &Config) -> Self {
        let admin_disk = config.limits.admin_disk.unwrap_or_default();
        Self { folder: config.data_dir.clone(), warn_below: config.storage.warn_below, admin_disk }
    }

    /// The present figures.
    pub(crate) fn measure(&self) -> MachineView {
        let disk = DiskCapacity::of(&self.folder).ok();
        // The alarm must come before users are refused for the administrators' sake.
        let usual = DISK_LOW.0.min(disk.map_or(0, |disk| disk.total / DISK_LOW.1)).max(2 * self.admin_disk);
        MachineView {
            disk_bytes: disk.map(|disk| disk.total),
            disk_free_bytes: disk.map(|disk| disk.free),
            disk_low_bytes: self.warn_below.unwrap_or(usual),
            memory_bytes: resident(),
            memory_limit_bytes: memory_limit(),
        }
    }
}

/// Resident bytes of this process that are backed by no file.
pub(crate) fn resident() -> Option<u64> {
    let status = read_to_string("/proc/self/status").ok()?;
    let kibibytes =
        status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?.split_whitespace().next()?;
    Some(kibibytes.parse::<u64>().ok()? << 10)
}

/// The lowest limit for memory that a control group of this process has.
pub(crate) fn memory_limit() -> Option<u64> {
    lowest_limit(&read_to_string("/proc/self/cgroup").ok()?, Path::new("/sys/fs/cgroup"))
}

/// A group is bound by those above it. In a container its own path may not exist: the root is the container's group then.
fn lowest_limit(groups: &str, root: &Path) -> Option<u64> {
    /// Version 1 writes "no limit" as the largest multiple of a page.
    const UNLIMITED: u64 = 1 << 62;
    let files = groups.lines().filter_map(|line| match line.splitn(3, ':').collect::<Vec<_>>()[..] {
        ["0", "", group] => Some((root.to_owned(), group, "memory.max")),
        [_, names, group] if names.split(',').any(|name| name == "memory") => {
            Some((root.join("memory"), group, "memory.limit_in_bytes"))
        }
        _ => None,
    });
    let files = files.flat_map(|(root, group, file)| {
        Path::new(group.trim_start_matches('/')).ancestors().map(move |group| root.join(group).join(file))
    });
    files
        .filter_map(|file| read_to_string(file).ok()?.trim().parse().ok())
        .filter(|limit| *limit < UNLIMITED)
        .min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_above_the_process_counts() {
        let root = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let file = root.path().join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        };
        write("pod/broker/memory.max", "max\n");
        assert_eq!(lowest_limit("0::/pod/broker\n", root.path()), None);
        write("pod/memory.max", "500\n");
        write("memory.max", "900\n");
        assert_eq!(lowest_limit("0::/pod/broker\n", root.path()), Some(500));
        assert_eq!(lowest_limit("0::/\n", root.path()), Some(900));
        write("memory/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(lowest_limit("4:memory:/docker/1\n", root.path()), None);
        write("memory/memory.limit_in_bytes", "300\n");
        assert_eq!(lowest_limit("5:cpu:/pod\n4:memory:/docker/1\n", root.path()), Some(300));
    }
}
