//! Queues of streams: each message on one is a command, which the broker takes, carries out and answers in one step (QC-13).

use crate::broker::Broker;
use crate::command::ConnId;
use crate::scheduler::Task;
use crate::state::State;
use crate::topic::mq::queued::{Asked, Outcome, user_of};
use postroad_amqp_codec::Encode;
use postroad_amqp_codec::message::{Body, Header, Message as Whole, MessageId, Properties, ValueRef};
use postroad_model::address::Address;
use postroad_model::definition::{CONTROL_QUEUE, DEFAULT_STREAM, Right};
use postroad_model::id::{EventId, StoreKey};
use postroad_model::message::{Incoming, Message};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::Removal;
use postroad_resolver::Intent;
use postroad_rfh::Command;

/// Commands that one task carries out at most.
const COMMANDS_PER_TASK: usize = 64;
/// Nobody's connection: the broker itself publishes answers.
const NOBODY: ConnId = ConnId(u64::MAX);

impl Broker {
    /// Carries out the commands that wait in the queue of a stream; whether there are more.
    pub(crate) fn run_commands(&mut self, key: StoreKey) -> bool {
        for _ in 0..COMMANDS_PER_TASK {
            if self.storage.work.is_step_long() {
                return true;
            }
            let Some(id) = self.storage.state.next_command(key) else { return false };
            if !self.load_or_wait(key, id, Task::Dispatch(key)) {
                return false;
            }
            self.run_command(key, id);
        }
        true
    }

    fn run_command(&mut self, key: StoreKey, id: EventId) {
        let store = &self.storage.state.stores[key];
        let Some(event) = store.log.get(id).map(|entry| entry.event.clone()) else { return };
        let queue = store.name.to_string();
        let message = self.storage.state.bodies.get(event.body).cloned();
        let Some((message, data)) = message.and_then(|message| Some((message.clone(), message.data()?)))
        else {
            let text = "the message has no bytes that could be a command: send it as bytes";
            return self.dead_letter_from_queue(key, id, Code::NotACommand, text);
        };
        let command = match postroad_rfh::read(&data) {
            Ok(Some(command)) => command,
            Ok(None) => {
                let text =
                    format!("'{queue}' takes commands, which begin with a header MQRFH or MQRFH2 of IBM MQ");
                return self.dead_letter_from_queue(key, id, Code::NotACommand, &text);
            }
            Err(fault) => {
                let text = format!("the header is damaged ({}): {fault}", fault.reason);
                return self.dead_letter_from_queue(key, id, Code::NotACommand, &text);
            }
        };
        let asked = Asked { queue: &queue, command: &command, message: &message, data: &data, event: &event };
        if user_of(&asked).is_empty() && self.storage.state.knows_users() {
            // No entry that denies something to its sender would hold.
            let text = "the command has no user, as it came by a join, as a dead event, or before this was a stream: send it to the stream's queue";
            return self.dead_letter_from_queue(key, id, Code::NotAuthorized, text);
        }
        let outcome = self.carry_out(&asked);
        tracing::debug!(%queue, command = %command.name, failures = outcome.failures.len(), "a queued command was carried out");
        let answered = match message.reply_to() {
            Some(to) => self
                .storage
                .state
                .check_answered(user_of(&asked), to)
                .and_then(|()| self.answer_command(to, (&message, event.durable), &command, &outcome)),
            None => Ok(()),
        };
        let failure = outcome.failures.first().filter(|_| message.reply_to().is_none());
        if let Some(failure) = failure {
            let text = format!("the command {} failed ({}): {}", command.name, failure.reason, failure.text);
            return self.dead_letter_from_queue(key, id, Code::CommandFailed, &text);
        }
        if let Err(refusal) = answered {
            let text = format!("the answer can't be put: {}", refusal.message);
            return self.dead_letter_from_queue(key, id, refusal.code, &text);
        }
        self.take_out(key, &[id], Removal::Consumed);
    }

    /// Puts the answer to a command where its sender wants it.
    fn answer_command(
        &mut self,
        to: &str,
        (message, durable): (&Message, bool),
        command: &Command,
        outcome: &Outcome,
    ) -> Result<(), Refusal> {
        let address = Address::parse(to, None)?;
        let placed = self.storage.place(&address, Intent::Put)?;
        if self.storage.state.takes_commands(placed.store) {
            // An answer repeats a command that failed, and would be carried out without its sender.
            let text = format!("'{to}' takes commands: name another queue for answers");
            return Err(Refusal::new(Code::NotAuthorized, to, text));
        }
        let response = postroad_rfh::response(command, &outcome.failures, outcome.some_done);
        let correlation_id = message.message_id().map(id_of);
        let whole = Whole {
            header: Some(Header { durable, ..Header::default() }),
            properties: Some(Properties { correlation_id, ..Properties::default() }),
            body: Body::Data(vec![response.into()]),
            ..Whole::default()
        };
        let mut bytes = Vec::new();
        whole.encode(&mut bytes);
        self.publish_into(NOBODY, placed, &address.options, Incoming::parse(&bytes)?).map(|_| ())
    }
}

/// An id of a message, to be written again.
fn id_of(id: ValueRef<'_>) -> MessageId {
    match id {
        ValueRef::Uint(number) => MessageId::Ulong(number),
        ValueRef::Uuid(bytes) => MessageId::Uuid(bytes),
        ValueRef::Binary(bytes) => MessageId::Binary(bytes.to_vec().into()),
        other => MessageId::String(other.as_str().unwrap_or_default().to_owned()),
    }
}

impl State {
    /// Refuses to answer where the sender of a command may not send: else the broker would do it for him.
    fn check_answered(&self, user: &str, to: &str) -> Result<(), Refusal> {
        let subject = self.subject_of(&Address::parse(to, None)?, Intent::Put);
        subject.map_or(Ok(()), |subject| self.check_right(user, Right::Send, &subject))
    }

    /// Whether the messages of a queue are commands.
    pub(crate) fn takes_commands(&self, key: StoreKey) -> bool {
        self.store(key).and_then(|store| store.queue()).is_some_and(|queue| queue.settings.stream)
    }

    /// The next command of a stream's queue. Without its topic object a stream is not complete, and commands wait (STR-5).
    fn next_command(&self, key: StoreKey) -> Option<EventId> {
        let store = self.store(key)?;
        self.string_of_stream(&store.name)?;
        store.queue()?.ready.oldest()
    }

    /// The topic string of a stream; that of the default stream is empty.
    pub(crate) fn string_of_stream(&self, queue: &str) -> Option<&str> {
        match queue {
            // Its object counts only once it was made again with a topic string (AU-6).
            DEFAULT_STREAM | CONTROL_QUEUE => Some(self.string_of_object(DEFAULT_STREAM).unwrap_or_default()),
            name => self.string_of_object(name),
        }
    }
}
