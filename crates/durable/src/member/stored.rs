//! Old entries in the journal, for a member that catches up from disk.

use crate::log::{KIND_ENTRY, KIND_STEP};
use crate::member::frames::{EntryFrame, put_step};
use bytes::BytesMut;
use postroad_cluster::{Entry, Missing};
use postroad_journal::{Error, Reader, Walk, WalkPlace};

/// Reads the entries that one member lacks, batch by batch.
#[derive(Debug, Default)]
pub struct StoredEntries {
    /// The last entry that was read, and the place behind it.
    read: Option<(u64, WalkPlace)>,
}

impl StoredEntries {
    /// The first of the missing entries, until they have `bytes`. None if the journal does not have the very first. Reads from the disk.
    ///
    /// # Errors
    /// If a file can't be read.
    pub fn read(&mut self, reader: &Reader, missing: &Missing, bytes: usize) -> Result<Vec<Entry>, Error> {
        let first = missing.after.index + 1;
        let place = match self.read.take() {
            Some((index, place)) if index + 1 == first && reader.walk(place).is_ok() => Some(place),
            _ => find(reader, missing)?,
        };
        let Some(place) = place else { return Ok(Vec::new()) };
        let (mut walk, mut entries, mut read) = (reader.walk(place)?, Vec::new(), 0);
        for index in first..=missing.up_to {
            let Some(entry) = next_entry(&mut walk, missing, index)? else { break };
            self.read = Some((index, walk.place()));
            read += size_of::<Entry>() + entry.data.len() + entry.context.len();
            entries.push(entry);
            if read >= bytes {
                break;
            }
        }
        Ok(entries)
    }
}

/// The frame that begins an entry, unless a later leader has replaced that entry.
fn safe_entry(payload: &[u8], missing: &Missing) -> Option<EntryFrame> {
    let frame: EntryFrame = postcard::from_bytes(payload).ok()?;
    Some(frame).filter(|frame| missing.past.term_of(frame.at.index) == Some(frame.at.term))
}

/// The beginning of the latest segment that does not begin behind the first missing entry.
fn find(reader: &Reader, missing: &Missing) -> Result<Option<WalkPlace>, Error> {
    for start in reader.segment_starts().into_iter().rev() {
        let mut walk = match reader.walk(start) {
            Err(Error::NoSuchSegment(_)) => break,
            walk => walk?,
        };
        let mut segment = None;
        while let Some(frame) = walk.next_frame()? {
            if *segment.get_or_insert(frame.location.segment) != frame.location.segment {
                break;
            }
            let entry =
                if frame.label.kind == KIND_ENTRY { safe_entry(frame.payload, missing) } else { None };
            match entry {
                Some(entry) if entry.at.index <= missing.after.index + 1 => return Ok(Some(start)),
                Some(_) => break,
                None => {}
            }
        }
    }
    Ok(None)
}

/// The next whole copy of an entry. A checkpoint repeats earlier entries, and a crash may leave one without its last steps.
fn next_entry(walk: &mut Walk, missing: &Missing, index: u64) -> Result<Option<Entry>, Error> {
    let mut begun: Option<(EntryFrame, BytesMut)> = None;
    while let Some(frame) = walk.next_frame()? {
        match (frame.label.kind, &mut begun) {
            (KIND_STEP, Some((entry, data))) => {
                put_step(frame.payload, data);
                entry.steps -= 1;
            }
            (KIND_ENTRY, _) => match safe_entry(frame.payload, missing) {
                Some(entry) if entry.at.index > index => return Ok(None),
                entry => {
                    begun =
                        entry.filter(|entry| entry.at.index == index).map(|entry| (entry, BytesMut::new()));
                }
            },
            _ => begun = None,
        }
        if let Some((EntryFrame { at, kind, context, .. }, data)) =
            begun.take_if(|(entry, _)| entry.steps == 0)
        {
            return Ok(Some(Entry { at, kind, data: data.freeze(), context }));
        }
    }
    Ok(None)
}
