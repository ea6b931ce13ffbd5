//! All readers. A named object's position is kept in its reader, so an open checkpoint must learn which readers change.

use crate::channel::reader::{Reader, ReaderKey};
use crate::collections::slots::Slots;
use crate::collections::table::missing;
use postroad_model::id::ObjectKey;
use std::collections::BTreeSet;
use std::ops::{Deref, Index, IndexMut};

#[derive(Debug, Default)]
pub(crate) struct ReaderTable {
    slots: Slots<Reader>,
    /// While a checkpoint is open: the named objects whose readers were accessed mutably.
    pub(crate) changed: Option<BTreeSet<ObjectKey>>,
}

impl ReaderTable {
    pub(crate) fn insert(&mut self, make: impl FnOnce(ReaderKey) -> Reader) -> ReaderKey {
        self.slots.insert(make)
    }

    pub(crate) fn remove(&mut self, key: ReaderKey) -> Option<Reader> {
        self.slots.remove(key)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, key: ReaderKey) -> Option<&mut Reader> {
        let reader = self.slots.get_mut(key)?;
        if let Some(changed) = &mut self.changed {
            changed.extend(reader.who.object());
        }
        Some(reader)
    }
}

impl Deref for ReaderTable {
    type Target = Slots<Reader>;

    fn deref(&self) -> &Self::Target {
        &self.slots
    }
}

impl Index<ReaderKey> for ReaderTable {
    type Output = Reader;

    #[track_caller]
    fn index(&self, key: ReaderKey) -> &Reader {
        &self.slots[key]
    }
}

impl IndexMut<ReaderKey> for ReaderTable {
    #[track_caller]
    fn index_mut(&mut self, key: ReaderKey) -> &mut Reader {
        let Some(reader) = self.get_mut(key) else { missing(&key) };
        reader
    }
}
