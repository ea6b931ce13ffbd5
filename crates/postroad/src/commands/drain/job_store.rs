//! Reads the journal of ActiveMQ's scheduler, which has each scheduled message as it was sent.
//!
//! A file `db-N.log` is a sequence of records: a length that includes the header (4 bytes, big-endian), a kind (1 byte), and the data.
//! A command's data is its type (1 byte), and a Protocol Buffers message behind its length.

use crate::commands::failure::{Failure, Outcome};
use bytes::BytesMut;
use postroad_openwire::{Message, MessageKind, Structure, VERSIONS};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

const HEADER: usize = 5;
/// The header that follows the last record of a file. Earlier versions have zeros.
const END: &[u8; HEADER] = b"-qMa4";
/// The kinds of records.
const COMMAND: u8 = 1;
const BATCH: u8 = 2;
/// The types of commands.
const ADD: u8 = 11;
const RESCHEDULE: u8 = 12;
const REMOVE: u8 = 13;
const REMOVE_RANGE: u8 = 14;
const DESTROY: u8 = 15;
/// The scheduler of clients' messages.
const SCHEDULER: &[u8] = b"JMS";

/// The location of the command that has added a job.
#[derive(Clone, Copy)]
struct Stored {
    file: usize,
    offset: u64,
    length: usize,
    /// Its place among all commands.
    sequence: u64,
    /// Its next execution, in milliseconds since 1970.
    due: u64,
}

/// The jobs that the journal has added and not removed.
pub(super) struct JobStore {
    directory: PathBuf,
    /// They stay open, because the old broker deletes a file whose jobs are gone.
    files: Vec<File>,
    jobs: BTreeMap<String, Stored>,
}

impl JobStore {
    /// Replays the journal. It changes nothing, and the old broker may be running.
    pub(super) fn read(directory: &Path) -> Outcome<Self> {
        let mut store = Self { directory: directory.to_owned(), files: Vec::new(), jobs: BTreeMap::new() };
        store.replay().map_err(|error| store.failure(&error))?;
        Ok(store)
    }

    /// The ids of the jobs that were not taken, in the order in which they were sent.
    pub(super) fn ids(&self) -> Vec<String> {
        let mut jobs = Vec::from_iter(&self.jobs);
        jobs.sort_by_key(|(_, stored)| stored.sequence);
        jobs.into_iter().map(|(id, _)| id.clone()).collect()
    }

    /// The message of a job, once.
    pub(super) fn take(&mut self, id: &str) -> Outcome<Option<(MessageKind, Box<Message>)>> {
        let stored = self.jobs.remove(id);
        stored.map(|stored| self.message(&stored).map_err(|error| self.failure(&error))).transpose()
    }

    fn failure(&self, error: &io::Error) -> Failure {
        Failure::failed(format!(
            "the scheduler's directory {} can't be read: {error}",
            self.directory.display()
        ))
        .with_advice("name the directory that has scheduleDB.data, by default data/BROKER/scheduler")
    }

    fn replay(&mut self) -> io::Result<()> {
        // The message store has files of the same names and format.
        std::fs::metadata(self.directory.join("scheduleDB.data"))?;
        let mut paths = BTreeMap::new();
        for entry in std::fs::read_dir(&self.directory)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str());
            let number =
                name.and_then(|it| it.strip_prefix("db-")?.strip_suffix(".log")?.parse::<u32>().ok());
            paths.extend(number.map(|number| (number, path)));
        }
        let mut sequence = 0;
        for path in paths.into_values() {
            let file = File::open(path)?;
            let mut reader = BufReader::new(&file);
            let mut offset = 0;
            while let Some((kind, data)) = next_record(&mut reader)? {
                offset += HEADER as u64;
                sequence += 1;
                if kind == COMMAND {
                    let stored =
                        Stored { file: self.files.len(), offset, length: data.len(), sequence, due: 0 };
                    self.apply(&data, stored).ok_or_else(|| damaged("a command"))?;
                }
                offset += data.len() as u64;
            }
            self.files.push(file);
        }
        Ok(())
    }

    fn apply(&mut self, data: &[u8], stored: Stored) -> Option<()> {
        let (&command, rest) = data.split_first()?;
        if !(ADD..=DESTROY).contains(&command) {
            return Some(());
        }
        let fields = Fields::of(rest)?;
        if *fields.bytes.get(&1)? != SCHEDULER {
            return Some(());
        }
        let id = || String::from_utf8(fields.bytes.get(&2)?.to_vec()).ok();
        let number = |field| fields.numbers.get(&field).copied();
        match command {
            ADD => drop(self.jobs.insert(id()?, Stored { due: number(9)?, ..stored })),
            RESCHEDULE => {
                if let Some(job) = self.jobs.get_mut(&id()?) {
                    job.due = number(4)?;
                }
            }
            REMOVE => drop(self.jobs.remove(&id()?)),
            REMOVE_RANGE => {
                let range = number(2)?.cast_signed()..=number(3)?.cast_signed();
                self.jobs.retain(|_, job| !range.contains(&job.due.cast_signed()));
            }
            _ => self.jobs.clear(),
        }
        Some(())
    }

    fn message(&self, stored: &Stored) -> io::Result<(MessageKind, Box<Message>)> {
        let mut file = &self.files[stored.file];
        let mut data = vec![0; stored.length];
        file.seek(SeekFrom::Start(stored.offset))?;
        file.read_exact(&mut data)?;
        let fields = data.get(1..).and_then(Fields::of);
        let frame = fields.and_then(|it| it.bytes.get(&8).copied()).ok_or_else(|| damaged("a job"))?;
        // The journal does not say which `storeOpenWireVersion` has written it.
        let decoded = VERSIONS.rev().find_map(|version| {
            match postroad_openwire::decode_version(&mut BytesMut::from(frame), frame.len(), version) {
                Ok(Some(Structure::Message(kind, message))) => Some((kind, message)),
                _ => None,
            }
        });
        decoded.ok_or_else(|| damaged("a message"))
    }
}

fn damaged(part: &str) -> io::Error {
    io::Error::new(
        ErrorKind::InvalidData,
        format!("{part} in its journal is damaged, or has an unknown format"),
    )
}

/// The kind and the data of a record. `None` at the end, and at a record that is still being written.
fn next_record(reader: &mut impl Read) -> io::Result<Option<(u8, Vec<u8>)>> {
    let mut header = [0; HEADER];
    match reader.read_exact(&mut header) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
        read => read?,
    }
    if header == *END || header == [0; HEADER] {
        return Ok(None);
    }
    let [length @ .., kind] = header;
    let length = u64::from(u32::from_be_bytes(length)).checked_sub(HEADER as u64);
    let length = length.filter(|_| matches!(kind, COMMAND | BATCH)).ok_or_else(|| damaged("a record"))?;
    let mut data = Vec::new();
    reader.take(length).read_to_end(&mut data)?;
    Ok((data.len() as u64 == length).then_some((kind, data)))
}

/// The fields of a command, by their numbers.
#[derive(Default)]
struct Fields<'a> {
    numbers: BTreeMap<u64, u64>,
    bytes: BTreeMap<u64, &'a [u8]>,
}

impl<'a> Fields<'a> {
    fn of(mut framed: &'a [u8]) -> Option<Self> {
        let mut rest = delimited(&mut framed)?;
        let mut fields = Self::default();
        while !rest.is_empty() {
            let key = varint(&mut rest)?;
            match key & 7 {
                0 => drop(fields.numbers.insert(key >> 3, varint(&mut rest)?)),
                2 => drop(fields.bytes.insert(key >> 3, delimited(&mut rest)?)),
                _ => return None,
            }
        }
        Some(fields)
    }
}

fn delimited<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(varint(input)?).ok()?;
    input.split_off(..length)
}

fn varint(input: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *input.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}
