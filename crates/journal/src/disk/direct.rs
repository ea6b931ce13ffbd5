//! Writes past the page cache.
//!
//! Direct writes. Appended frames are synced at once and seldom read again, so the page cache costs copies and
//! bookkeeping and gives nothing: measured on ext4, a batch of 1 KiB and its sync take half the system's time without
//! it, and one of 1 MB a third. A direct write takes whole blocks of memory and of the file, both aligned; this file
//! makes such blocks of the bytes that are written. Blocks that are aligned already are written from where they are.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use super::file::is_at;

/// Where direct writes begin and end, in memory and in files: no file system and no disk in use wants more.
pub(crate) const BLOCK: usize = 4096;
/// The most that one call writes. Memory is taken only as far as batches fill it.
const PIECE: usize = 4 << 20;

/// Aligned blocks of so many bytes together are not copied.
const IN_PLACE_FROM: usize = 4 * BLOCK;
/// The most parts of one call, far below the system's limit.
const PARTS: usize = 256;

/// A writer past the page cache for one folder: one file at a time, and one call at a time.
#[derive(Debug)]
pub(super) struct DirectWriter {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    memory: AlignedMemory,
    /// The file that was written last: nearly always it is written next, too.
    open: Option<Open>,
    /// The file system has no direct writes.
    unsupported: bool,
}

/// A file that is open for direct writes.
#[derive(Debug)]
struct Open {
    path: PathBuf,
    file: File,
    /// Where the last write ended within a block: the block's offset, and what it holds up to that end.
    tail: Option<(u64, Vec<u8>)>,
}

/// Bytes of which the first lies at a multiple of [`BLOCK`].
#[derive(Debug)]
pub(super) struct AlignedMemory {
    bytes: Vec<u8>,
    start: usize,
}

impl AlignedMemory {
    /// Zeros.
    pub(super) fn new(size: usize) -> Self {
        // The system gives zeros, and only the pages that are used take memory.
        let mut bytes = vec![0; size + BLOCK];
        let start = bytes.as_ptr().align_offset(BLOCK);
        bytes.truncate(start + size);
        Self { bytes, start }
    }

    /// The first `length` bytes, or all if there are fewer.
    pub(super) fn get(&self, length: usize) -> &[u8] {
        let rest = self.bytes.get(self.start..).unwrap_or_default();
        rest.get(..length).unwrap_or(rest)
    }

    fn put(&mut self, at: usize, data: &[u8]) {
        let at = self.start + at;
        if let Some(target) = self.bytes.get_mut(at..at + data.len()) {
            target.copy_from_slice(data);
        }
    }

    fn zero(&mut self, from: usize, to: usize) {
        if let Some(target) = self.bytes.get_mut(self.start + from..self.start + to) {
            target.fill(0);
        }
    }
}

impl DirectWriter {
    pub(super) fn new() -> Self {
        let state = State { memory: AlignedMemory::new(PIECE), open: None, unsupported: false };
        Self { state: Mutex::new(state) }
    }

    /// Writes the buffers, one behind the other, from `offset` of the file at `path`; what is behind them in their last block
    /// becomes zero. `file` is the same file, for reading. `false`: nothing was written, because the file system has
    /// no direct writes.
    ///
    /// # Errors
    /// What the system says; then any part may have been written.
    pub(super) fn write_at(
        &self,
        path: &Path,
        file: &File,
        offset: u64,
        buffers: &[IoSlice<'_>],
    ) -> io::Result<bool> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let State { memory, open, unsupported } = &mut *state;
        if *unsupported {
            return Ok(false);
        }
        if open.as_ref().is_none_or(|open| open.path != path) {
            // Closed before the next is opened, so that the one that is written is all that is open.
            *open = None;
            match open_direct(path)? {
                // Another file took its place, and is not ours to write to.
                Some(_) if !is_at(file, path)? => {
                    return Err(io::Error::other("the journal file was replaced while it was open"));
                }
                Some(file) => *open = Some(Open { path: path.to_owned(), file, tail: None }),
                None => *unsupported = true,
            }
        }
        let Some(open) = open else { return Ok(false) };
        match open.write(memory, file, offset, buffers) {
            // The file system wants larger blocks, and says so before it writes anything.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                *unsupported = true;
                Ok(false)
            }
            other => other.map(|()| true),
        }
    }

    /// The file at `path` is another one from now on, or none.
    pub(super) fn forget(&self, path: &Path) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.open = state.open.take().filter(|open| open.path != path);
    }
}

impl Open {
    fn write(
        &mut self,
        memory: &mut AlignedMemory,
        file: &File,
        offset: u64,
        buffers: &[IoSlice<'_>],
    ) -> io::Result<()> {
        let into_block = usize::try_from(offset % BLOCK as u64).unwrap_or(0);
        let at = offset - into_block as u64;
        self.fill_head(memory, file, at, into_block)?;
        let mut call = Call { file: &self.file, memory, at, filled: into_block, in_place: Vec::new() };
        for buffer in buffers {
            call.add(buffer)?;
        }
        let last_block = call.filled - call.filled % BLOCK;
        let tail = call.memory.get(call.filled).get(last_block..).unwrap_or_default().to_vec();
        call.write()?;
        self.tail = (!tail.is_empty()).then(|| (call.at - BLOCK as u64, tail));
        Ok(())
    }

    /// Puts what the block at `at` holds up to `length` into the memory. A failed write leaves nothing known of the last block.
    fn fill_head(
        &mut self,
        memory: &mut AlignedMemory,
        file: &File,
        at: u64,
        length: usize,
    ) -> io::Result<()> {
        let known = self.tail.take().filter(|(block, tail)| *block == at && tail.len() >= length);
        let mut head = known.map(|(_, tail)| tail).unwrap_or_default();
        if head.len() < length {
            head = vec![0; length];
            file.read_exact_at(&mut head, at)?;
        }
        memory.put(0, head.get(..length).unwrap_or_default());
        Ok(())
    }
}

/// The blocks of one call to the system: copied ones, and between them others that stay where they are.
struct Call<'a> {
    file: &'a File,
    memory: &'a mut AlignedMemory,
    /// The offset of the first block.
    at: u64,
    /// Bytes that were copied into the memory.
    filled: usize,
    /// Blocks that are not copied, each behind so many copied bytes.
    in_place: Vec<(usize, &'a [u8])>,
}

impl<'a> Call<'a> {
    fn add(&mut self, bytes: &'a [u8]) -> io::Result<()> {
        let to_block = self.filled.next_multiple_of(BLOCK) - self.filled;
        let (head, rest) = bytes.split_at(to_block.min(bytes.len()));
        let (blocks, tail) = rest.split_at(rest.len() - rest.len() % BLOCK);
        if blocks.len() < IN_PLACE_FROM || blocks.as_ptr().align_offset(BLOCK) != 0 {
            return self.copy(bytes);
        }
        self.copy(head)?;
        self.in_place.push((self.filled, blocks));
        if 2 * self.in_place.len() >= PARTS {
            self.write()?;
        }
        self.copy(tail)
    }

    fn copy(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(PIECE - self.filled));
            self.memory.put(self.filled, now);
            self.filled += now.len();
            bytes = later;
            if self.filled == PIECE {
                self.write()?;
            }
        }
        Ok(())
    }

    /// Writes what there is, with zeros to the end of the last block. The next call goes on behind that.
    fn write(&mut self) -> io::Result<()> {
        let whole = self.filled.next_multiple_of(BLOCK);
        self.memory.zero(self.filled, whole);
        let (copied, mut from) = (self.memory.get(whole), 0);
        let mut parts = Vec::with_capacity(2 * self.in_place.len() + 1);
        for (behind, blocks) in self.in_place.drain(..) {
            parts.extend([&copied[from..behind], blocks].map(IoSlice::new));
            from = behind;
        }
        parts.push(IoSlice::new(&copied[from..]));
        self.at = write_blocks(self.file, &mut parts, self.at)?;
        self.filled = 0;
        Ok(())
    }
}

/// Opens a file for direct writes; `None` where the file system has none.
#[cfg(target_os = "linux")]
pub(super) fn open_direct(path: &Path) -> io::Result<Option<File>> {
    let direct = i32::try_from(rustix::fs::OFlags::DIRECT.bits()).map_err(io::Error::other)?;
    match OpenOptions::new().write(true).custom_flags(direct).open(path) {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(not(target_os = "linux"))]
pub(super) fn open_direct(_: &Path) -> io::Result<Option<File>> {
    Ok(None)
}

/// Writes whole blocks, and says where they end. The system may take a part of them only; it goes on at the last block's beginning.
pub(super) fn write_blocks(file: &File, mut parts: &mut [IoSlice<'_>], mut at: u64) -> io::Result<u64> {
    IoSlice::advance_slices(&mut parts, 0);
    while !parts.is_empty() {
        let written = match rustix::io::pwritev(file, parts, at) {
            Ok(written) => written - written % BLOCK,
            Err(rustix::io::Errno::INTR) => continue,
            Err(error) => return Err(error.into()),
        };
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        at += written as u64;
        IoSlice::advance_slices(&mut parts, written);
    }
    Ok(at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const SIZE: usize = 64 << 10;

    #[test]
    fn aligned_memory_is_as_long_as_it_was_made() {
        for size in [BLOCK, 1 << 20] {
            let memory = AlignedMemory::new(size);
            assert_eq!(memory.get(usize::MAX).len(), size);
            assert_eq!(memory.get(1).as_ptr().align_offset(BLOCK), 0);
        }
    }

    /// Two files of zeros in a new folder.
    fn files(folder: &Path) -> [(PathBuf, File); 2] {
        ["one", "two"].map(|name| {
            let path = folder.join(name);
            std::fs::write(&path, vec![0; SIZE]).unwrap();
            let file = File::open(&path).unwrap();
            (path, file)
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..ProptestConfig::default() })]

        /// Appending piece by piece to two files in turn gives what was written, and zeros up to the end of the block.
        #[test]
        fn what_was_written_is_there(
            writes in prop::collection::vec((any::<bool>(), 1_usize..6000, 1_u8.., any::<bool>()), 1..30),
        ) {
            let folder = tempfile::tempdir().unwrap();
            let (files, direct) = (files(folder.path()), DirectWriter::new());
            let (mut expected, mut ends) = ([vec![0; SIZE], vec![0; SIZE]], [0, 0]);
            for (second, length, byte, again) in writes {
                let which = usize::from(second);
                let (path, file) = &files[which];
                let at: usize = ends[which];
                let data = vec![byte; length.min(SIZE - at)];
                let (front, back) = data.split_at(data.len() / 2);
                let buffers = [IoSlice::new(front), IoSlice::new(&[]), IoSlice::new(back)];
                if !direct.write_at(path, file, at as u64, &buffers).unwrap() {
                    return Ok(());
                }
                let end = at + data.len();
                expected[which][at..end].copy_from_slice(&data);
                expected[which][end..end.next_multiple_of(BLOCK)].fill(0);
                prop_assert!(std::fs::read(path).unwrap() == expected[which], "{length} bytes at {at}");
                // A mark is written where the next write begins.
                ends[which] = if again { at } else { end };
            }
        }
    }

    #[test]
    fn aligned_blocks_are_written_between_copied_ones() {
        let folder = tempfile::tempdir().unwrap();
        let (path, direct) = (folder.path().join("many"), DirectWriter::new());
        let data: Vec<u8> = (0..2 * PIECE).map(|at| u8::try_from(at % 251).unwrap()).collect();
        let mut aligned = AlignedMemory::new(data.len());
        aligned.put(0, &data);
        std::fs::write(&path, &data[..100]).unwrap();
        let file = File::open(&path).unwrap();
        // Pieces of every alignment, more than one call takes; the second write goes on in the last block of the first.
        let (first, second) = aligned.get(data.len() - 7)[100..].split_at(6 * PIECE / 4 + 9);
        for (at, bytes, piece) in [(100, first, 6 * BLOCK + 40), (100 + first.len(), second, 8 * BLOCK)] {
            let buffers: Vec<IoSlice<'_>> = bytes.chunks(piece).map(IoSlice::new).collect();
            if !direct.write_at(&path, &file, at as u64, &buffers).unwrap() {
                return;
            }
        }
        assert!(std::fs::read(&path).unwrap() == [&data[..data.len() - 7], &[0; 7]].concat());
    }

    #[test]
    fn what_is_larger_than_a_piece_is_written_whole() {
        let folder = tempfile::tempdir().unwrap();
        let (path, direct) = (folder.path().join("large"), DirectWriter::new());
        let data: Vec<u8> = (0..PIECE + 5000).map(|at| u8::try_from(at % 251).unwrap()).collect();
        std::fs::write(&path, vec![0; (data.len() + 100).next_multiple_of(BLOCK)]).unwrap();
        let file = File::open(&path).unwrap();
        if direct.write_at(&path, &file, 100, &[IoSlice::new(&data)]).unwrap() {
            assert!(std::fs::read(&path).unwrap()[100..100 + data.len()] == data);
        }
    }

    #[test]
    fn a_file_that_takes_the_place_of_another_is_the_one_written() {
        let folder = tempfile::tempdir().unwrap();
        let direct = DirectWriter::new();
        let [(path, file), _] = files(folder.path());
        let write =
            |file: &File, byte: u8| direct.write_at(&path, file, 10, &[IoSlice::new(&[byte; 10])]).unwrap();
        write(&file, 1);
        direct.forget(&path);
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, vec![7; BLOCK]).unwrap();
        if write(&File::open(&path).unwrap(), 2) {
            assert_eq!(
                std::fs::read(&path).unwrap()[..21],
                [[7; 10], [2; 10]].concat().into_iter().chain([0]).collect::<Vec<_>>()
            );
        }
    }
}
