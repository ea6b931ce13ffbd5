//! The places that a client reads: the queue of its session, and for `$share` and `$queue` one consumer each.

use postroad_engine_api::{Command, ConsumerKey, FilterOptions, Settlement};

/// Credit for messages that the client does not answer.
const UNANSWERED_WINDOW: u64 = 1_000;

/// One place, with the credit for its messages.
#[derive(Debug, Default)]
pub(crate) struct Source {
    consumer: Option<ConsumerKey>,
    /// For `$share` and `$queue`: how the client wants the messages.
    pub(crate) options: FilterOptions,
    /// For `$queue`: the filter, which is the topic of messages that have none.
    pub(crate) queue: Option<String>,
    /// Messages that may be unanswered.
    window: u64,
    /// Messages that are done with.
    done: u64,
    /// Messages that the engine may ever send so far.
    limit: u64,
    /// Deliveries, one behind another, that are finished and not yet told.
    accepted: Option<(u64, u64)>,
}

impl Source {
    /// The engine has attached the client, which may have so many messages unanswered.
    pub(crate) fn open(&mut self, consumer: ConsumerKey, window: usize) {
        (self.consumer, self.window) = (Some(consumer), window as u64);
    }

    /// The client takes messages with QoS 0, for which its Receive Maximum does not hold.
    pub(crate) fn widen(&mut self) {
        self.window = self.window.max(UNANSWERED_WINDOW);
    }

    pub(crate) const fn consumer(&self) -> Option<ConsumerKey> {
        self.consumer
    }

    /// A message is done with: there is room for another one.
    pub(crate) const fn finish(&mut self) {
        self.done += 1;
    }

    /// The client has a message for good, which the engine is told with others.
    pub(crate) fn accept(&mut self, tag: u64, commands: &mut Vec<Command>) {
        match &mut self.accepted {
            Some((_, last)) if *last + 1 == tag => *last = tag,
            _ => {
                self.tell_accepted(commands);
                self.accepted = Some((tag, tag));
            }
        }
    }

    /// The client can't take a message, which becomes a dead letter.
    pub(crate) fn reject(&self, tag: u64, reason: &str, commands: &mut Vec<Command>) {
        let Some(consumer) = self.consumer else { return };
        let outcome = Settlement::Rejected { reason: Some(reason.to_owned()) };
        commands.push(Command::Settle {
            consumer,
            first: tag,
            last: tag,
            outcome,
            confirm: false,
            txn: None,
        });
    }

    /// Tells the engine what it has to know by now.
    pub(crate) fn flush(&mut self, commands: &mut Vec<Command>) {
        self.tell_accepted(commands);
        let Some(consumer) = self.consumer else { return };
        let limit = self.window + self.done;
        if limit > self.limit && (limit - self.limit) * 4 >= self.window {
            self.limit = limit;
            commands.push(Command::Credit { consumer, limit, drain: false });
        }
    }

    fn tell_accepted(&mut self, commands: &mut Vec<Command>) {
        let (Some(consumer), Some((first, last))) = (self.consumer, self.accepted.take()) else { return };
        let outcome = Settlement::Accepted;
        commands.push(Command::Settle { consumer, first, last, outcome, confirm: false, txn: None });
    }
}
