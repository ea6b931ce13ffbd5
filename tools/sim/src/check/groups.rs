//! The messages of a group go to one consumer for as long as it is attached, and in order (QU-11).
//!
//! All messages of a group have one colour, so a selector matches all of them or none.

use super::Violation;
use crate::client::Place;
use crate::ledger::Store;
use crate::messages::Sent;
use std::collections::{BTreeMap, BTreeSet};

/// A receiving link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Consumer {
    /// The number of its connection among all of the run.
    pub connection: u64,
    /// Its number in that connection.
    pub serial: u64,
}

/// The group deliveries of one queue or shared object.
#[derive(Debug, Default)]
struct Queue {
    /// The latest consumer of each group.
    owners: BTreeMap<String, Consumer>,
    /// For each group and priority, the step that stored its latest message that came for the first time.
    latest: BTreeMap<(String, u8), u64>,
    delivered: BTreeSet<u64>,
}

/// The deliveries of message groups.
#[derive(Debug, Default)]
pub struct Groups {
    queues: BTreeMap<Place, Queue>,
    /// Messages that a consumer has refused. They are available to the others.
    refused: BTreeSet<u64>,
}

/// A delivery to a consumer that is not about to leave.
#[derive(Clone, Copy, Debug)]
pub struct Delivered<'a> {
    /// Where it came from.
    pub place: &'a Place,
    /// The queue behind that place.
    pub queue: &'a Store,
    /// The link on which it came.
    pub consumer: Consumer,
    /// The message's number.
    pub number: u64,
    /// The message.
    pub sent: &'a Sent,
    /// Its header has no delivery count.
    pub is_first_attempt: bool,
}

impl Groups {
    /// A consumer has settled a message as undeliverable here.
    pub fn note_refusal(&mut self, number: u64) {
        self.refused.insert(number);
    }

    /// Checks a delivery, and notes it.
    ///
    /// # Errors
    /// The broken promise.
    pub fn check(
        &mut self,
        delivery: Delivered<'_>,
        is_attached: impl Fn(Consumer) -> bool,
    ) -> Result<(), Violation> {
        let Delivered { place, queue, consumer, number, sent, is_first_attempt } = delivery;
        let Some(group) = &sent.group else { return Ok(()) };
        if queue.was_exclusive || self.refused.contains(&number) {
            return Ok(());
        }
        let seen = self.queues.entry(place.clone()).or_default();
        let owner = seen.owners.insert(group.clone(), consumer);
        if owner.is_some_and(|owner| owner != consumer && is_attached(owner)) {
            let text = format!("message {number} of group {group} of {place:?} goes to a second consumer");
            return Err(Violation::new("one consumer per group", text));
        }
        // A message that was returned may wait for its redelivery delay, and one in memory has no recorded place.
        let is_new = seen.delivered.insert(number) && is_first_attempt && !sent.resent;
        let stored = queue.fates.get(&number).map(|fate| fate.stored).filter(|step| *step > 0);
        let Some(stored) = stored.filter(|_| is_new) else { return Ok(()) };
        let latest = seen.latest.entry((group.clone(), sent.priority)).or_default();
        if stored < *latest {
            let text = format!(
                "message {number} of group {group} of {place:?} was stored in step {stored}, and follows one of step {latest}"
            );
            return Err(Violation::new("order of a group", text));
        }
        *latest = stored;
        Ok(())
    }
}
