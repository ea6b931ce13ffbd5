//! Message groups: messages with one group id go to one consumer for as long as that is attached (QU-11).

use crate::command::ConsumerKey;
use crate::scheduler::mix;
use postroad_model::id::EventId;
use postroad_model::message::Message;
use std::collections::BTreeMap;

/// Groups are told apart by so many numbers, so that a million groups take no more memory than a thousand.
pub(crate) const BUCKETS: u16 = 1_024;
/// Groups of one bucket of which is known that their consumer has begun with them.
const BEGUN_PER_BUCKET: usize = 64;
/// The `group-sequence` that ends a group: JMS clients write -1.
const LAST: u32 = u32::MAX;

/// The group of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    /// Which consumer it has is kept by this number.
    bucket: u16,
    /// Tells it from the others of its bucket.
    hash: u64,
}

impl Group {
    const fn all_in(bucket: u16) -> std::ops::RangeInclusive<Self> {
        Self { bucket, hash: 0 }..=Self { bucket, hash: u64::MAX }
    }

    /// The group of a message; `None` if it has none.
    fn of(message: &Message) -> Option<Self> {
        let group = message.group_id()?;
        let text = group.as_str().filter(|text| !text.is_empty())?;
        let hash = text.as_bytes().chunks(8).fold(0, |hash, chunk| {
            let word = chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
            mix(hash ^ word)
        });
        let bucket = u16::try_from(hash % u64::from(BUCKETS)).ok()?;
        Some(Self { bucket, hash })
    }
}

/// A number that all messages of one group have, at every broker; `None` for a message without a group.
pub(crate) fn group_number(message: &Message) -> Option<u64> {
    Group::of(message).map(|group| group.hash)
}

/// The bucket of a message's group, which is the same at every broker.
pub(crate) fn bucket_of(message: &Message) -> Option<u16> {
    Group::of(message).map(|group| group.bucket)
}

/// Which consumers have which groups.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    /// By bucket; empty until a message of a group was delivered.
    owners: Vec<Option<ConsumerKey>>,
    /// Buckets with a consumer.
    owned: usize,
    /// Groups that go on, each with the first message that its consumer got.
    begun: BTreeMap<Group, EventId>,
}

/// The effect of a delivery on the group of its message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupChange {
    /// True for the first message of the group that its consumer gets.
    pub(crate) begins: bool,
    /// The group is over, and what waits of it is for any consumer.
    pub(crate) ends: bool,
}

impl Groups {
    /// Whether no consumer has a group.
    pub(crate) const fn is_empty(&self) -> bool {
        self.owned == 0
    }

    /// The buckets that have a consumer.
    pub(crate) fn buckets(&self) -> impl Iterator<Item = u16> {
        (0..).zip(&self.owners).filter_map(|(bucket, owner)| owner.map(|_| bucket))
    }

    /// The number of groups that go on.
    pub(crate) fn begun(&self) -> usize {
        self.begun.len()
    }

    /// Forgets with which messages they began.
    pub(crate) fn begin_again(&mut self) {
        self.begun.clear();
    }

    /// The consumer that has a message's group.
    pub(crate) fn owner(&self, message: &Message) -> Option<ConsumerKey> {
        if self.is_empty() {
            return None;
        }
        *self.owners.get(usize::from(Group::of(message)?.bucket))?
    }

    /// A consumer gets a message, and those of its group that follow, unless another one has the group: then it is a message
    /// that this one did not want.
    pub(crate) fn give(&mut self, id: EventId, message: &Message, consumer: ConsumerKey) -> GroupChange {
        let Some(group) = Group::of(message) else { return GroupChange::default() };
        if self.owners.is_empty() {
            self.owners.resize(usize::from(BUCKETS), None);
        }
        let Some(owner) = self.owners.get_mut(usize::from(group.bucket)) else {
            return GroupChange::default();
        };
        if owner.is_none() {
            *owner = Some(consumer);
            self.owned += 1;
        }
        if *owner != Some(consumer) {
            return GroupChange::default();
        }
        let begins = self.begin(group, id);
        let ends = message.group_sequence() == Some(LAST) && self.end(group);
        GroupChange { begins, ends }
    }

    /// Remembers the message with which a group's consumer began; whether it is this one. One that came back is still the
    /// first.
    fn begin(&mut self, group: Group, id: EventId) -> bool {
        if let Some(first) = self.begun.get(&group) {
            return *first == id;
        }
        // Where a bucket has very many groups, some of them begin again.
        let others: Vec<Group> = self.in_bucket(group.bucket).take(BEGUN_PER_BUCKET).collect();
        if others.len() == BEGUN_PER_BUCKET {
            others.iter().for_each(|other| {
                self.begun.remove(other);
            });
        }
        self.begun.insert(group, id);
        true
    }

    /// A group is over. Whether that frees its bucket: the consumer keeps it while it has another group there.
    fn end(&mut self, group: Group) -> bool {
        self.begun.remove(&group);
        let goes_on = self.in_bucket(group.bucket).next().is_some();
        let owner = self.owners.get_mut(usize::from(group.bucket)).filter(|_| !goes_on);
        let is_free = owner.is_some_and(|owner| owner.take().is_some());
        self.owned -= usize::from(is_free);
        is_free
    }

    fn in_bucket(&self, bucket: u16) -> impl Iterator<Item = Group> + '_ {
        self.begun.range(Group::all_in(bucket)).map(|(group, _)| *group)
    }

    /// A consumer left: its groups are free. Whether it had any.
    pub(crate) fn leave(&mut self, consumer: ConsumerKey) -> bool {
        let owns = |(_, owner): &(u16, &mut Option<ConsumerKey>)| **owner == Some(consumer);
        let before = self.owned;
        for (bucket, owner) in (0..).zip(&mut self.owners).filter(owns) {
            *owner = None;
            self.owned -= 1;
            self.begun.extract_if(Group::all_in(bucket), |_, _| true).for_each(drop);
        }
        self.owned < before
    }
}
