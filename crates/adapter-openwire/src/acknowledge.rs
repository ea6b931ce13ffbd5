//! Acknowledgements: ranges of message ids become outcomes of deliveries (OW-8).

use crate::adapter::{Adapter, Progress, Reply};
use crate::consume::{Consumer, Consumers, Open, State};
use crate::fault::{Fault, required};
use crate::message::identity;
use crate::transaction::TxnKey;
use postroad_engine_api::{Command, ConsumerKey, LinkNo, Settlement};
use postroad_model::refusal::Code;
use postroad_openwire::{MessageAck, MessageId, Throwable};

/// Bytes of a client's reason for a dead letter.
const MAX_REASON: usize = 1_024;

const NOT_HELD: &str = "the acknowledged message is no longer assigned to the consumer that received it";

impl Adapter {
    pub(crate) fn on_ack(
        &mut self,
        ack: &MessageAck,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let outcome = outcome_of(ack)?;
        let last = required(ack.last.as_ref(), "message id")?;
        let txn = self
            .transactions
            .find(ack.transaction.as_ref().filter(|_| outcome == Some(Settlement::Accepted)))?;
        let was_delivered =
            self.peer.has_failed_over || (1..=self.consumers.sequence).contains(&last.broker_sequence);
        let found = self.consumers.named(ack.consumer.as_ref())?;
        let Some((link, consumer, last)) =
            found.and_then(|(link, it)| it.find(last).map(|last| (link, it, last)))
        else {
            return self.on_stale_ack(ack, was_delivered, txn);
        };
        let Some(outcome) = outcome else {
            consumer.note_seen(last);
            self.give_credit(link, commands);
            return Ok(Progress::Done);
        };
        // A range of the connection before says nothing of the messages that lie before its last one now.
        let is_old = self.peer.has_failed_over
            && ack.first.as_ref().is_some_and(|first| consumer.find(first).is_none());
        if let Some(txn) = txn.filter(|_| is_old) {
            self.transactions.spoil(txn, &Fault::new(Code::IllegalState, NOT_HELD));
        }
        let range = match if is_old { Ok(vec![last]) } else { consumer.range_of(ack, last) } {
            Ok(range) => range,
            Err(fault) => {
                txn.inspect(|&txn| self.transactions.spoil(txn, &fault));
                return Err(fault);
            }
        };
        // The client does not name its session's mode before it acknowledges.
        if let Some(consumer) = consumer.key.filter(|_| ack.kind == MessageAck::INDIVIDUAL) {
            commands.push(Command::AcknowledgeIndividually { consumer });
        }
        let mut progress = Progress::Done;
        if let Some(txn) = txn {
            range.iter().for_each(|&sequence| consumer.enlisted.add(sequence, txn));
            consumer.note_seen(last);
            self.transactions.note_consumer(txn, link);
        } else {
            let closed: Vec<Open> =
                range.into_iter().filter_map(|sequence| consumer.take(sequence)).collect();
            if consumer.settle(closed.into_iter(), &outcome, ack.head.into(), commands) {
                progress = Progress::Asked;
            }
        }
        self.give_credit(link, commands);
        Ok(progress)
    }

    /// The message is finished, or has gone back with its consumer or its connection. A transaction can't make that true.
    fn on_stale_ack(
        &mut self,
        ack: &MessageAck,
        was_delivered: bool,
        txn: Option<TxnKey>,
    ) -> Result<Progress, Fault> {
        let is_advisory = ack
            .consumer
            .as_ref()
            .is_some_and(|id| self.consumers.watchers.contains_key(&(id.session, id.value)));
        if !was_delivered {
            return Err(Fault::fatal("the client acknowledged a message that was never delivered to it"));
        }
        if let Some(txn) = txn.filter(|_| !is_advisory) {
            self.transactions.spoil(txn, &Fault::new(Code::IllegalState, NOT_HELD));
        }
        Ok(Progress::Done)
    }

    /// The outcomes of the oldest acknowledgement that waits are durable.
    pub(crate) fn settled(&mut self, link: LinkNo) {
        let reply = self.consumers.all.get_mut(&link).and_then(|consumer| consumer.settling.pop_front());
        self.respond(reply.unwrap_or_default());
    }

    /// A transaction has ended.
    pub(crate) fn release_enlisted(
        &mut self,
        link: LinkNo,
        txn: TxnKey,
        is_committed: bool,
        commands: &mut Vec<Command>,
    ) {
        let Some(consumer) = self.consumers.all.get_mut(&link) else { return };
        for (sequence, _) in consumer.enlisted.end(txn, is_committed) {
            consumer.take(sequence);
        }
        self.go_on(link, commands);
    }
}

/// `None` for an acknowledgement that only says what the program has had.
fn outcome_of(ack: &MessageAck) -> Result<Option<Settlement>, Fault> {
    Ok(Some(match ack.kind {
        MessageAck::DELIVERED | MessageAck::REDELIVERED => return Ok(None),
        MessageAck::STANDARD | MessageAck::INDIVIDUAL | MessageAck::UNMATCHED => Settlement::Accepted,
        MessageAck::POISON if is_second_copy(ack) => Settlement::Accepted,
        MessageAck::POISON => {
            let reason = ack.poison_cause.as_ref().map(|Throwable { class, message }| {
                let text =
                    [class, message].into_iter().flatten().map(String::as_str).collect::<Vec<_>>().join(": ");
                text[..text.floor_char_boundary(MAX_REASON)].to_owned()
            });
            Settlement::Rejected { reason }
        }
        // The broker's clock says when it expires. Until then this consumer is not offered it again.
        MessageAck::EXPIRED => {
            Settlement::Modified { failed: false, undeliverable_here: true, annotations: None }
        }
        other => return Err(Fault::fatal(format_args!("{other} is not a valid acknowledgement type"))),
    }))
}

/// Whether a `failover:` subscriber drops a publication because it has the message already, as from a send to two of its topics.
fn is_second_copy(ack: &MessageAck) -> bool {
    let cause = ack.poison_cause.as_ref().and_then(|cause| cause.message.as_deref());
    ack.destination.as_ref().is_some_and(|from| from.is_topic)
        && cause.is_some_and(|cause| cause.starts_with("Suppressing duplicate delivery on connection"))
}

/// Deliveries as runs of numbers without a gap: the first and the last of each.
fn runs(deliveries: impl Iterator<Item = Open>) -> Vec<(u64, u64)> {
    let mut runs: Vec<(u64, u64)> = Vec::new();
    for Open { tag, .. } in deliveries {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == tag => *last = tag,
            _ => runs.push((tag, tag)),
        }
    }
    runs
}

impl Consumers {
    /// The deliveries of a consumer that a transaction acknowledges.
    pub(crate) fn enlisted(&self, link: LinkNo, txn: TxnKey) -> Vec<(ConsumerKey, u64, u64)> {
        let Some(consumer) = self.all.get(&link) else { return Vec::new() };
        let enlisted = consumer.enlisted.of(txn).filter_map(|sequence| consumer.open.get(&sequence).copied());
        runs(enlisted).into_iter().filter_map(|(first, last)| Some((consumer.key?, first, last))).collect()
    }
}

impl Consumer {
    /// The delivery of a message. After a failover the client may still know it by the number of its last connection.
    fn find(&self, id: &MessageId) -> Option<i64> {
        let identity = identity(id);
        if self.open.get(&id.broker_sequence).is_some_and(|open| open.identity == identity) {
            return Some(id.broker_sequence);
        }
        self.open.iter().find(|(_, open)| open.identity == identity).map(|(&sequence, _)| sequence)
    }

    /// The deliveries that an acknowledgement means. It must not finish one that the program has not had.
    fn range_of(&self, ack: &MessageAck, last: i64) -> Result<Vec<i64>, Fault> {
        let count = usize::try_from(ack.count).unwrap_or(0).max(1);
        let up_to_last = self.open.range(..=last).rev().map(|(&sequence, _)| sequence);
        let mut range: Vec<i64> = match ack.first.as_ref().map(|first| self.find(first)) {
            _ if ack.kind == MessageAck::INDIVIDUAL => vec![last],
            None if ack.kind == MessageAck::STANDARD => up_to_last.collect(),
            None | Some(None) => up_to_last.take(count).collect(),
            Some(Some(first)) => {
                let range: Vec<i64> = up_to_last.take_while(|sequence| *sequence >= first).collect();
                if range.is_empty() || range.len() > count {
                    let text = format!(
                        "an acknowledgement for {count} messages specifies a range of {} messages",
                        range.len()
                    );
                    return Err(Fault::new(Code::IllegalState, text));
                }
                range
            }
        };
        range.reverse();
        Ok(range)
    }

    fn note_seen(&mut self, last: i64) {
        if last > self.seen {
            self.unseen -= self.open.range(self.seen + 1..=last).count() as u64;
            self.seen = last;
        }
    }

    /// Forgets a delivery that gets its outcome.
    fn take(&mut self, sequence: i64) -> Option<Open> {
        let open = self.open.remove(&sequence)?;
        self.enlisted.take(sequence..=sequence, |_| true);
        self.unseen -= u64::from(sequence > self.seen);
        Some(open)
    }

    /// Tells the engine the outcome of deliveries; whether the reply waits for that.
    pub(crate) fn settle(
        &mut self,
        deliveries: impl Iterator<Item = Open>,
        outcome: &Settlement,
        reply: Reply,
        commands: &mut Vec<Command>,
    ) -> bool {
        let Some(consumer) = self.key.filter(|_| self.state == State::Open) else { return false };
        let runs = runs(deliveries);
        let confirm = reply.0.is_some();
        for (at, &(first, last)) in runs.iter().enumerate() {
            if confirm {
                self.settling.push_back(if at + 1 == runs.len() { reply } else { Reply(None) });
            }
            commands.push(Command::Settle {
                consumer,
                first,
                last,
                outcome: outcome.clone(),
                confirm,
                txn: None,
            });
        }
        confirm && !runs.is_empty()
    }
}
