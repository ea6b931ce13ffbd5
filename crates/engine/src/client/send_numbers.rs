//! The numbers of the latest messages of producers that send again what was not answered (OW-11).
//!
//! Of each producer the broker keeps the last run of numbers without a gap. A highest number alone would cover a message that was
//! refused, whose refusal was lost with the connection.

use crate::broker::Broker;
use crate::command::{ConnId, ProducerKey, SendNumber};
use crate::effect::Step;
use crate::storage::Storage;
use postroad_model::message::Incoming;
use postroad_record::Record;
use postroad_store::checkpoint::{Sink, TrackedMap};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Producers that are remembered. The one that has sent nothing for the longest time goes first.
const MAX_PRODUCERS: usize = 100_000;

/// The runs of all producers.
#[derive(Debug, Default)]
pub(crate) struct SendNumbers {
    runs: BTreeMap<Arc<str>, Run>,
    by_age: TrackedMap<u64, Arc<str>>,
}

#[derive(Clone, Copy, Debug)]
struct Run {
    first: u64,
    last: u64,
    /// Its key in `by_age`.
    age: u64,
}

/// The number of a message, whose producer is named with its user.
pub(crate) struct Numbered(SendNumber);

impl SendNumbers {
    /// Whether this message was taken before.
    pub(crate) fn has(&self, Numbered(number): &Numbered) -> bool {
        self.runs.get(&*number.producer).is_some_and(|run| (run.first..=run.last).contains(&number.sequence))
    }

    /// Applies [`Record::SendsTaken`].
    pub(crate) fn apply(&mut self, producer: &str, first: u64, last: u64) {
        let age = self.by_age.last_key_value().map_or(0, |(latest, _)| latest + 1);
        let known = self.runs.get(producer).and_then(|run| self.by_age.remove(&run.age));
        let producer = known.unwrap_or_else(|| producer.into());
        self.by_age.insert(age, Arc::clone(&producer));
        self.runs.insert(producer, Run { first, last, age });
        if self.runs.len() > MAX_PRODUCERS
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.runs.remove(&oldest);
        }
    }

    /// The records that bring all of it back.
    pub(crate) fn visit(&self, sink: &mut Sink<'_>) {
        sink.each(&self.by_age, |_, producer, visit| {
            let Run { first, last, .. } = self.runs[producer];
            visit(Record::SendsTaken { producer: producer.to_string(), first, last });
        });
    }
}

impl Broker {
    /// No user can make the messages of another one look repeated.
    pub(crate) fn numbered(&self, conn: ConnId, number: &SendNumber) -> Numbered {
        let producer = format!("{}\0{}", self.name_of_user(conn), number.producer);
        Numbered(SendNumber { producer, sequence: number.sequence })
    }

    /// Takes a message, or only confirms it if it was taken before.
    pub(crate) fn publish_once(
        &mut self,
        key: ProducerKey,
        tag: u64,
        message: Box<Incoming>,
        number: &SendNumber,
    ) {
        let Some(conn) = self.clients.producers.get(key).map(|producer| producer.conn()) else { return };
        let number = self.numbered(conn, number);
        if self.storage.state.send_numbers.has(&number) {
            self.accept_repeated(key, tag);
        } else if self.publish(key, tag, message, false) {
            self.storage.note_number(number);
        }
    }
}

impl Storage {
    /// Adds the number of a message to the step that stores it. A message that needs no disk gets no record.
    pub(crate) fn note_number(&mut self, Numbered(SendNumber { producer, sequence }): Numbered) {
        let first = match self.state.send_numbers.runs.get(&*producer) {
            Some(run) if sequence <= run.last => return,
            Some(run) if sequence == run.last + 1 => run.first,
            _ => sequence,
        };
        if self.work.step_under_way() > Step(0) {
            self.record(Record::SendsTaken { producer, first, last: sequence }, true);
        }
    }
}
