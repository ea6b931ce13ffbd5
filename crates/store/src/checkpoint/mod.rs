//! Encodes large collections for a checkpoint over many turns, while they go on changing.
//!
//! A collection is encoded in *slices*: key ranges of about 1 KiB of records. While a checkpoint is open, the collection marks the
//! slice of each changed key as stale. Each *pass* goes through the keys once and encodes the stale slices. So the work of a pass
//! depends on the changes since the previous one, and not on the size of the collection.
//!
//! The owner of the state describes its records once, to a [`Sink`]. The same description serves sliced and direct encoding.

mod encoded;
mod slices;
#[cfg(test)]
mod tests;
mod tracked;

pub use encoded::Encoded;
pub(crate) use slices::Tracker;
pub use tracked::TrackedMap;

use encoded::Part;
use postroad_record::Record;
use slices::{SharedSlices, lock};

/// A collection with at most this many entries is encoded at once.
const MAX_UNSLICED: usize = 4;

/// Receives records in their order.
pub type Emit<'a> = &'a mut dyn FnMut(Record);

/// An ordered collection that reports its changes to a [`Tracker`].
pub(crate) trait Collection {
    type Key: Ord + Clone + Send + std::fmt::Debug + 'static;
    type Value;
    /// The least work that an entry counts as, in bytes.
    const ENTRY_COST: u64;

    fn tracker(&self) -> &Tracker<Self::Key>;

    /// The entries in ascending order, from a key on or from the first.
    fn entries(&self, from: Option<Self::Key>)
    -> impl DoubleEndedIterator<Item = (&Self::Key, &Self::Value)>;
}

/// The progress of one checkpoint. Dropping it ends the tracking of changes.
#[derive(Debug, Default)]
pub struct Encoder {
    collections: Vec<SharedSlices>,
    pass: u64,
    /// The work of this turn and its limit, in bytes.
    work: u64,
    limit: u64,
}

impl Encoder {
    /// Begins a turn that may encode about so many bytes.
    pub const fn begin_turn(&mut self, limit: u64) {
        self.work = 0;
        self.limit = limit;
    }

    /// Begins a pass, which sees all changes up to now.
    pub const fn begin_pass(&mut self) {
        self.pass += 1;
    }

    /// The work of this turn.
    #[must_use]
    pub const fn work(&self) -> u64 {
        self.work
    }

    /// Counts work of the caller.
    pub const fn add_work(&mut self, bytes: u64) {
        self.work += bytes;
    }

    /// Continues the pass over the large collections that `describe` names. Returns false if the turn has reached its limit; the
    /// call must then be repeated in the next turn. A collection may appear once in each `section` of the checkpoint.
    pub fn prepare(&mut self, section: u8, describe: impl FnOnce(&mut Sink<'_>)) -> bool {
        describe(&mut Sink(Mode::Sliced { encoder: self, section, output: None }));
        self.work < self.limit
    }

    /// Encodes all that [`Self::prepare`] has left in this pass, whatever the limit, and returns the records.
    pub fn assemble(&mut self, section: u8, describe: impl FnOnce(&mut Sink<'_>)) -> Encoded {
        let mut encoded = Encoded::default();
        describe(&mut Sink(Mode::Sliced { encoder: self, section, output: Some(&mut encoded) }));
        encoded
    }
}

impl Drop for Encoder {
    fn drop(&mut self) {
        self.collections.iter().for_each(|slices| lock(slices).close());
    }
}

/// Takes the description of durable state.
pub struct Sink<'a>(Mode<'a>);

enum Mode<'a> {
    Direct(Emit<'a>),
    /// Without an output, only the slices of large collections are encoded.
    Sliced {
        encoder: &'a mut Encoder,
        section: u8,
        output: Option<&'a mut Encoded>,
    },
}

impl std::fmt::Debug for Sink<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sink").finish_non_exhaustive()
    }
}

impl<'a> Sink<'a> {
    /// A sink that emits all records at once.
    pub fn direct(emit: Emit<'a>) -> Self {
        Self(Mode::Direct(emit))
    }

    /// Adds records that are encoded in one turn. Their number must not grow with traffic.
    pub fn few(&mut self, records: impl FnOnce(Emit<'_>)) {
        match &mut self.0 {
            Mode::Direct(emit) => records(*emit),
            Mode::Sliced { encoder, output: Some(output), .. } => {
                let mut part = Part::default();
                encoder.work += part.extend(records);
                output.push_part(part);
            }
            Mode::Sliced { output: None, .. } => {}
        }
    }

    /// Adds the records of each entry of a map. They are encoded again only when the map sees that entry change.
    pub fn each<K, V>(&mut self, map: &TrackedMap<K, V>, records: impl FnMut(&K, &V, Emit<'_>))
    where
        K: Ord + Clone + Send + std::fmt::Debug + 'static,
    {
        self.collection(map, records);
    }

    pub(crate) fn collection<C: Collection>(
        &mut self,
        collection: &C,
        mut records: impl FnMut(&C::Key, &C::Value, Emit<'_>),
    ) {
        let is_large = collection.entries(None).nth(MAX_UNSLICED).is_some();
        match &mut self.0 {
            Mode::Sliced { encoder, section, output } if is_large => {
                let slices = collection.tracker().slices(*section, encoder);
                let limit =
                    if output.is_some() { u64::MAX } else { encoder.limit.saturating_sub(encoder.work) };
                encoder.work += lock(&slices).refresh(collection, encoder.pass, limit, &mut records);
                if let Some(output) = output {
                    output.push_slices(slices);
                }
            }
            _ => self.few(|emit| collection.entries(None).for_each(|(key, value)| records(key, value, emit))),
        }
    }
}
