//! Real files. Writes go past the page cache where the file system can do that (`direct`), reads through it.

use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, IoSlice, Read, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::direct::{AlignedMemory, DirectWriter, open_direct, write_blocks};
use super::{Disk, DiskCapacity, DiskFile, FileLock, Identity, LOCK};
use crate::control::CONTROL;
use crate::segment::file_number;
use crate::witness::WITNESS;

/// Permissions of new files: other users of the machine must not read messages.
const OWN: u32 = 0o600;
/// How much is zeroed by one write.
const FILL_WRITE: usize = 1 << 20;
/// The same while the fill yields to the log.
const PACED_WRITE: usize = 128 << 10;
/// The pause after such a write is this multiple of its duration, so that a throttled disk mostly serves the log.
const PAUSE_FACTOR: u32 = 4;
/// The shortest and the longest pause. A disk's cache hides the duration of a write, and an urgent segment must not wait long.
const PAUSES: [Duration; 2] = [Duration::from_millis(4), Duration::from_millis(50)];
/// Zeros that such a write repeats. Their memory may stay with an idle broker.
const ZEROS: usize = 64 << 10;
/// How much is zeroed between syncs: one long flush would hold up the syncs of the log meanwhile.
const FILL_SYNC: u64 = 8 << 20;
/// The most buffers that one vectored write takes; Linux allows 1,024.
const MAX_BUFFERS: usize = 1024;
/// The types of ZFS, btrfs and bcachefs, as `statfs` gives them. They write every block to a new place.
const COPY_ON_WRITE: [u32; 3] = [0x2fc1_2fc1, 0x9123_683e, 0xca45_1a4e];
/// Free bytes of such a file system that are not counted on: its own figure is an estimate.
const SLACK: u64 = 32 << 20;

struct FileSystem {
    /// Bytes.
    free: u64,
    copies_on_write: bool,
}

/// A data folder in the file system.
#[derive(Debug)]
pub struct FileDisk {
    folder: PathBuf,
    direct: Arc<DirectWriter>,
    may_write: bool,
}

impl FileDisk {
    /// Uses a folder, which is made (with its parents) if it is not there. Only this user may look into it then: it holds messages.
    ///
    /// # Errors
    /// What the system says about making it.
    pub fn new(folder: impl Into<PathBuf>) -> io::Result<Self> {
        let folder = folder.into();
        make_folder(&folder, sync_parent)?;
        Ok(Self { folder, direct: Arc::new(DirectWriter::new()), may_write: true })
    }

    /// Uses a folder in which no byte may change, not even in the lock file.
    #[must_use]
    pub fn read_only(folder: impl Into<PathBuf>) -> Self {
        Self { folder: folder.into(), direct: Arc::new(DirectWriter::new()), may_write: false }
    }

    /// Whether a file of this name is one of a journal's own.
    #[must_use]
    pub fn owns(name: &str) -> bool {
        [CONTROL, LOCK, WITNESS].contains(&name) || file_number(name).is_some()
    }

    /// Whether a folder holds files of a journal. Unlike [`FileDisk::new`], this makes nothing, so a mistyped name leaves no trace.
    ///
    /// # Errors
    /// What the system says about listing it.
    pub fn holds_journal(folder: &Path) -> io::Result<bool> {
        for entry in std::fs::read_dir(folder)? {
            let name = entry?.file_name();
            if name.to_str().is_some_and(|name| name == CONTROL || file_number(name).is_some()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The folder.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    fn file_system(&self) -> io::Result<Option<FileSystem>> {
        let system = match rustix::fs::statfs(&self.folder) {
            // The folder was moved or removed; the next look at its lock says so.
            Err(rustix::io::Errno::NOENT | rustix::io::Errno::NOSYS) => return Ok(None),
            system => system?,
        };
        let kind = i128::from(system.f_type) & i128::from(u32::MAX);
        let free = DiskCapacity::of(&self.folder)?.free;
        Ok(Some(FileSystem { free, copies_on_write: COPY_ON_WRITE.map(i128::from).contains(&kind) }))
    }

    fn create_empty(&self, name: &str) -> io::Result<OpenFile> {
        let path = self.folder.join(name);
        let file =
            OpenOptions::new().read(true).write(self.may_write).create_new(true).mode(OWN).open(&path)?;
        self.direct.forget(&path);
        Ok(OpenFile { path, file, direct: self.direct_for(name) })
    }

    /// The witness is written after every sync, and nobody waits for it: the page cache takes it.
    fn direct_for(&self, name: &str) -> Option<Arc<DirectWriter>> {
        (self.may_write && name != WITNESS).then(|| Arc::clone(&self.direct))
    }
}

/// Makes a folder with its parents. The name of a new one outlives a power cut only when its parent is synced.
fn make_folder(folder: &Path, sync: impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    let whole = std::path::absolute(folder)?;
    let new = whole.ancestors().take_while(|path| !path.exists()).count();
    if let Some(parent) = folder.parent() {
        std::fs::create_dir_all(parent)?;
    }
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && folder.is_dir() => {}
        made => made?,
    }
    whole.ancestors().skip(1).take(new).try_for_each(sync)
}

/// Syncs a folder in which another one was made. One that this user may write but not read can't be opened for that.
fn sync_parent(parent: &Path) -> io::Result<()> {
    match File::open(parent) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => opened?.sync_all(),
    }
}

impl Disk for FileDisk {
    fn lock(&self, name: &str) -> io::Result<Box<dyn FileLock>> {
        let path = self.folder.join(name);
        let mut options = OpenOptions::new();
        let names_owner = name == LOCK && self.may_write;
        options.read(true).write(self.may_write).create(names_owner).mode(OWN).truncate(false);
        let mut file = match options.open(&path) {
            // Nobody holds a lock file that is not there. The folder stands in for it.
            Err(error) if !self.may_write && error.kind() == io::ErrorKind::NotFound => {
                File::open(&self.folder)?
            }
            opened => opened?,
        };
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(io::Error::new(io::ErrorKind::WouldBlock, holder(&mut file)));
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        if names_owner {
            file.set_len(0)?;
            file.write_all(std::process::id().to_string().as_bytes())?;
        }
        Ok(Box::new(Locked { path, file }))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&self.folder)? {
            // A name that is not UTF-8 is none of ours.
            names.extend(entry?.file_name().into_string());
        }
        Ok(names)
    }

    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.create_paced(name, size, &|| false)
    }

    fn create_paced(
        &self,
        name: &str,
        size: u64,
        yields: &dyn Fn() -> bool,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let new = self.create_empty(name)?;
        reserve(&new.file, size)?;
        fill(&new.path, &new.file, size, yields)?;
        Ok(Arc::new(new))
    }

    fn create_reserved(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        let new = self.create_empty(name)?;
        if reserve(&new.file, size)? {
            new.file.sync_all()?;
        } else {
            fill(&new.path, &new.file, size, &|| false)?;
        }
        Ok(Arc::new(new))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.folder.join(name);
        let file = OpenOptions::new().read(true).write(self.may_write).open(&path)?;
        Ok(Arc::new(OpenFile { path, file, direct: self.direct_for(name) }))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let path = self.folder.join(name);
        self.direct.forget(&path);
        std::fs::remove_file(path)
    }

    fn sync_folder(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }

    fn identity(&self, name: &str) -> io::Result<Identity> {
        let metadata = std::fs::metadata(self.folder.join(name))?;
        let mut identity = [0; 32];
        identity[..8].copy_from_slice(&metadata.dev().to_le_bytes());
        identity[8..16].copy_from_slice(&metadata.ino().to_le_bytes());
        identity[16..24].copy_from_slice(&metadata.ctime().to_le_bytes());
        identity[24..].copy_from_slice(&metadata.ctime_nsec().to_le_bytes());
        Ok(Identity(identity))
    }

    fn room_to_overwrite(&self) -> io::Result<Option<u64>> {
        let system = self.file_system()?.filter(|system| system.copies_on_write);
        Ok(system.map(|system| system.free.saturating_sub(SLACK)))
    }

    fn free_space(&self) -> io::Result<Option<u64>> {
        Ok(self.file_system()?.map(|system| system.free))
    }

    fn location(&self, name: &str) -> String {
        let path = if name.is_empty() { self.folder.clone() } else { self.folder.join(name) };
        path.display().to_string()
    }
}

/// ` (process N)` from the content of the lock file, or nothing.
fn holder(file: &mut File) -> String {
    let mut text = String::new();
    // The content is a help for people only: whatever can't be read is left out.
    if file.take(20).read_to_string(&mut text).is_err() {
        return String::new();
    }
    text.trim().parse::<u32>().map_or_else(|_| String::new(), |id| format!(" (process {id})"))
}

/// Asks the file system for the blocks at once: they lie together, and a full disk says so before anything is written.
/// False if the file system can't do that.
fn reserve(file: &File, size: u64) -> io::Result<bool> {
    match rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, size) {
        Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => Ok(false),
        other => Ok(other.map(|()| true)?),
    }
}

/// Writes zeros and syncs, in pieces. Reserved blocks alone would cost metadata at the first sync of each.
fn fill(path: &Path, file: &File, size: u64, yields: &dyn Fn() -> bool) -> io::Result<()> {
    let zeros = AlignedMemory::new(ZEROS);
    let mut direct = open_direct(path)?;
    let mut at = 0;
    while at < size {
        let paced_since = yields().then(Instant::now);
        let most = if paced_since.is_some() { PACED_WRITE } else { FILL_WRITE };
        let length = usize::try_from(size - at).map_or(most, |left| left.min(most));
        let starts = (0..length).step_by(ZEROS);
        let mut parts: Vec<_> = starts.clone().map(|start| IoSlice::new(zeros.get(length - start))).collect();
        let written = match &direct {
            Some(direct) => write_blocks(direct, &mut parts, at).map(drop),
            None => {
                starts.zip(&parts).try_for_each(|(start, part)| file.write_all_at(part, at + start as u64))
            }
        };
        match written {
            // The file system wants larger blocks than there are here.
            Err(error) if direct.is_some() && error.kind() == io::ErrorKind::InvalidInput => {
                direct = None;
                continue;
            }
            other => other?,
        }
        at += length as u64;
        if at % FILL_SYNC < length as u64 {
            file.sync_data()?;
        }
        if let Some(start) = paced_since {
            std::thread::sleep((start.elapsed() * PAUSE_FACTOR).clamp(PAUSES[0], PAUSES[1]));
        }
    }
    file.sync_all()
}

#[derive(Debug)]
struct Locked {
    path: PathBuf,
    file: File,
}

impl FileLock for Locked {
    fn is_current(&self) -> io::Result<bool> {
        is_at(&self.file, &self.path)
    }
}

/// Whether an open file is the one at `path`.
pub(super) fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let there = match std::fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        there => there?,
    };
    let open = file.metadata()?;
    Ok((open.dev(), open.ino()) == (there.dev(), there.ino()))
}

#[derive(Debug)]
struct OpenFile {
    path: PathBuf,
    file: File,
    direct: Option<Arc<DirectWriter>>,
}

impl DiskFile for OpenFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, mut offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = buffer.len();
        let mut rest = buffer;
        while !rest.is_empty() {
            match self.file.read_at(rest, offset) {
                Ok(0) => break,
                Ok(read) => {
                    offset += read as u64;
                    rest = rest.split_at_mut(read).1;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(wanted - rest.len())
    }

    fn write_at(&self, mut offset: u64, buffers: &[IoSlice<'_>]) -> io::Result<()> {
        if let Some(direct) = &self.direct
            && direct.write_at(&self.path, &self.file, offset, buffers)?
        {
            return Ok(());
        }
        let mut all = buffers.to_vec();
        let mut rest = all.as_mut_slice();
        IoSlice::advance_slices(&mut rest, 0);
        while !rest.is_empty() {
            let group = rest.len().min(MAX_BUFFERS);
            match rustix::io::pwritev(&self.file, rest.get(..group).unwrap_or_default(), offset) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    offset += written as u64;
                    IoSlice::advance_slices(&mut rest, written);
                }
                Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn grow(&self, size: u64) -> io::Result<()> {
        if self.size()? < size { self.file.set_len(size) } else { Ok(()) }
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fill_writes_small_pieces_only_while_it_yields() {
        let (folder, writes) = (tempfile::tempdir().unwrap(), std::cell::Cell::new(0));
        let size = 3 * PACED_WRITE + 2 * FILL_WRITE;
        let yields = || writes.replace(writes.get() + 1) < 3;
        FileDisk::new(folder.path()).unwrap().create_paced("spare", size as u64, &yields).unwrap();
        assert_eq!(writes.get(), 5);
        assert!(std::fs::read(folder.path().join("spare")).unwrap() == vec![0; size]);
    }

    #[test]
    fn each_folder_that_gets_a_new_name_is_synced_when_all_are_made() {
        let top = tempfile::tempdir().unwrap();
        let folder = top.path().join("site/data");
        for parents in [vec![top.path().join("site"), top.path().to_owned()], Vec::new()] {
            let mut synced = Vec::new();
            let sync = |parent: &Path| {
                assert!(folder.is_dir());
                synced.push(parent.to_owned());
                sync_parent(parent)
            };
            make_folder(&folder, sync).unwrap();
            assert_eq!(synced, parents);
        }
    }
}
