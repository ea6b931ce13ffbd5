//! Deleting a whole journal, so that a crash leaves either all of it or the owner's note (journal-format.md, "Erasure").

use std::io::{self, IoSlice};

use crate::control::{CONTROL, io_error};
use crate::disk::{BLOCK, Disk};
use crate::error::{Error, Operation};
use crate::folder::{FolderLock, list};
use crate::frame::{Mask, u32_at};
use crate::segment::file_number;
use crate::witness::WITNESS;

/// The file with the note: its length and checksum (4 bytes each, little-endian), and its bytes.
const NOTE: &str = "erased";

/// Deletes the journal on `disk`, which nobody has open. `note` is written first; without one, the present note stays.
///
/// # Errors
/// [`Error::Locked`] or [`Error::Io`].
pub fn erase(disk: &dyn Disk, note: Option<&[u8]>) -> Result<(), Error> {
    let _lock = FolderLock::take(disk)?;
    // The log does not depend on the witness, and a full disk needs its block for the note.
    remove_all(disk, |name| name == WITNESS)?;
    if let Some(note) = note {
        forget_erasure(disk)?;
        write_note(disk, note).map_err(|source| io_error(&disk.location(NOTE), Operation::Write, source))?;
    }
    // Without the control file no release takes the remaining segments for a journal.
    remove_all(disk, |name| name == CONTROL)?;
    remove_all(disk, |name| file_number(name).is_some())
}

/// The note of the last erasure, which is completed if a crash interrupted it. The note is out of date if the journal has content:
/// the erasure had not begun, or the folder was filled again.
///
/// # Errors
/// As [`erase`].
pub fn erasure_note(disk: &dyn Disk) -> Result<Option<Vec<u8>>, Error> {
    let names = list(disk)?;
    if !names.iter().any(|name| name == NOTE) {
        return Ok(None);
    }
    let note = read_note(disk).map_err(|source| io_error(&disk.location(NOTE), Operation::Read, source))?;
    if note.is_some() && !names.iter().any(|name| name == CONTROL) {
        erase(disk, None)?;
    }
    Ok(note)
}

/// Removes the note, if there is one.
///
/// # Errors
/// [`Error::Io`]
pub fn forget_erasure(disk: &dyn Disk) -> Result<(), Error> {
    remove_all(disk, |name| name == NOTE)
}

/// The free bytes of the file system, if they are known, and the bytes that [`erase`] would add to them.
///
/// # Errors
/// [`Error::Io`]
pub fn journal_bytes(disk: &dyn Disk) -> Result<(Option<u64>, u64), Error> {
    let segments = list(disk)?.into_iter().filter(|name| file_number(name).is_some());
    let used: io::Result<u64> = segments.map(|name| disk.open(&name)?.size()).sum();
    let both = used.and_then(|used| Ok((disk.free_space()?, used)));
    both.map_err(|source| io_error(&disk.location(""), Operation::Open, source))
}

fn remove_all(disk: &dyn Disk, is_chosen: impl Fn(&str) -> bool) -> Result<(), Error> {
    for name in list(disk)?.iter().filter(|name| is_chosen(name)) {
        disk.remove(name).map_err(|source| io_error(&disk.location(name), Operation::Remove, source))?;
    }
    disk.sync_folder().map_err(|source| io_error(&disk.location(""), Operation::Sync, source))
}

fn write_note(disk: &dyn Disk, note: &[u8]) -> io::Result<()> {
    let length = u32::try_from(note.len()).map_err(io::Error::other)?;
    let mut bytes = [&length.to_le_bytes(), &Mask::NONE.checksum(note).to_le_bytes(), note].concat();
    bytes.resize(bytes.len().next_multiple_of(BLOCK), 0);
    let file = disk.create(NOTE, bytes.len() as u64)?;
    file.write_at(0, &[IoSlice::new(&bytes)])?;
    file.sync()?;
    disk.sync_folder()
}

/// `None` if the note is torn.
fn read_note(disk: &dyn Disk) -> io::Result<Option<Vec<u8>>> {
    let file = disk.open(NOTE)?;
    let mut bytes = vec![0; usize::try_from(file.size()?).map_err(io::Error::other)?];
    file.read_at(0, &mut bytes)?;
    let note = u32_at(&bytes, 0).and_then(|length| bytes.get(8..)?.get(..length as usize));
    let is_sound = |note: &&[u8]| !note.is_empty() && u32_at(&bytes, 4) == Some(Mask::NONE.checksum(note));
    Ok(note.filter(is_sound).map(<[u8]>::to_vec))
}
