//! Reads old entries from the leader's journal for members that catch up from disk (DR-6).

use crate::cluster::FromMember;
use crate::engine_loop::loader::RETRY;
use postroad_cluster::{Entry, Group, MemberId, Missing};
use postroad_durable::member::StoredEntries;
use postroad_journal::{Error, Reader};
use std::collections::BTreeMap;
use tokio::sync::mpsc;

/// Bytes of entries that are read and sent at once.
const BATCH: usize = 8 << 20;
/// Times that a read is repeated after an I/O error, before the member gets a snapshot instead.
const RETRIES: usize = 100;

/// The result of one read.
#[derive(Debug)]
pub(crate) struct Batch {
    missing: Missing,
    /// None if the journal does not have them.
    entries: Vec<Entry>,
    stored: StoredEntries,
}

/// The reads of one leader.
#[derive(Debug)]
pub(super) struct Backfills {
    reader: Reader,
    /// Takes the results.
    leader: mpsc::UnboundedSender<FromMember>,
    /// Where the next batch of each member begins.
    places: BTreeMap<MemberId, StoredEntries>,
}

impl Backfills {
    pub(super) const fn new(reader: Reader, leader: mpsc::UnboundedSender<FromMember>) -> Self {
        Self { reader, leader, places: BTreeMap::new() }
    }

    /// Starts the reads that are due, on other threads. Each result comes as [`FromMember::Backfill`].
    pub(super) fn start(&mut self, group: &mut Group) {
        while let Some(missing) = group.take_missing() {
            self.read(missing);
        }
    }

    fn read(&mut self, missing: Missing) {
        let mut stored = self.places.remove(&missing.member).unwrap_or_else(|| {
            tracing::info!(
                member = missing.member,
                after = missing.after.index,
                "a lagging member is catching up from disk"
            );
            StoredEntries::default()
        });
        let (reader, leader) = (self.reader.clone(), self.leader.clone());
        crate::tasks::detach("backfill", move || {
            let (mut read, mut retries) = (stored.read(&reader, &missing, BATCH), 0..RETRIES);
            while matches!(read, Err(Error::Io { .. })) && retries.next().is_some() && !leader.is_closed() {
                std::thread::sleep(RETRY);
                read = stored.read(&reader, &missing, BATCH);
            }
            let entries = read.unwrap_or_else(|error| {
                tracing::error!(member = missing.member, %error, "failed to read the journal for a lagging member");
                Vec::new()
            });
            // The next leader reads them again.
            let _ = leader.send(FromMember::Backfill(Box::new(Batch { missing, entries, stored })));
        });
    }

    /// Sends a result.
    pub(super) fn finish(&mut self, Batch { missing, entries, stored }: Batch, group: &mut Group) {
        self.places.insert(missing.member, stored);
        group.backfill(&missing, entries);
    }
}
