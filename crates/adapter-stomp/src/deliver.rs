//! Messages to the client, and their outcomes.

use crate::adapter::{Adapter, Progress};
use crate::fault::{Fault, is_cleared, is_set};
use crate::message::{SENDERS_ID, fill, fill_as_activemq, transform};
use crate::receipts::{Answer, MAX_NAME};
use crate::subscribe::{Mode, Subscription, Subscriptions};
use postroad_adapter::activemq::enlisted::Enlisted;
use postroad_adapter::{Draft, id_text, schedule};
use postroad_engine_api::{Command, Delivery, LinkNo, Settlement, TxnNo};
use postroad_stomp::{Frame, Version};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

impl Adapter {
    pub(crate) fn on_delivery(&mut self, delivery: &Delivery, commands: &mut Vec<Command>) {
        self.outgoing.take(delivery.weight());
        let Some(subscription) = self.subscriptions.all.get_mut(&delivery.link) else { return };
        if subscription.consumer.is_none() && !delivery.settled {
            // The subscription ends, and the message goes back.
            return;
        }
        let mut draft = Draft::read(&delivery.message, self.names.is_activemq());
        let number =
            format!("ack:{}:{}:{:x}-{:x}", delivery.link.0, delivery.tag, self.config.seed, self.conn.0);
        // Versions before 1.2 acknowledge by the message-id, so it must come back as it is, and look like no number.
        let is_usable =
            |id: &String| id.len() <= MAX_NAME && !id.contains(char::is_control) && delivery_of(id).is_none();
        let mut id = draft.message_id.take().map(id_text);
        if schedule::is_repeated(&delivery.message) {
            id = id.map(|id| format!("{id}:{}", delivery.event));
        }
        // They name a delivery by it: version 1.1 within its subscription, and 1.0 within the connection.
        let scope = (self.version == Version::V11).then_some(delivery.link);
        let is_taken = |id: &String| {
            self.version != Version::V12
                && matches!(subscription.mode, Mode::Cumulative | Mode::Single)
                && deliveries_with(&self.subscriptions.by_message, id, scope).next().is_some()
        };
        let replaced = id.take_if(|id| is_taken(id));
        let id = id.filter(is_usable);
        let destination = subscription.destination_of(delivery, &self.names);
        let mut frame = subscription.message(destination, id.as_ref().unwrap_or(&number));
        frame.headers.extend(replaced.map(|id| (SENDERS_ID.to_owned(), id)));
        subscription.delivered += 1;
        if matches!(subscription.mode, Mode::Cumulative | Mode::Single) {
            let id = id.map(Arc::<str>::from);
            self.subscriptions.by_message.extend(id.clone().map(|id| (id, delivery.link, delivery.tag)));
            subscription.open.insert(delivery.tag, id);
        }
        if self.version == Version::V12 && subscription.mode != Mode::Auto {
            frame = frame.with("ack", number);
        }
        subscription.give_credit(commands);
        if self.names.is_activemq() && delivery.ttl_ms.is_none() {
            draft.expires_at.get_or_insert(0);
        }
        if self.names.is_activemq() {
            transform(&mut draft, &delivery.message, subscription.transformation.as_deref());
            fill_as_activemq(&mut frame, delivery, draft);
        } else {
            fill(&mut frame, delivery, draft);
        }
        self.write(&frame);
    }

    /// A browser has seen all messages.
    pub(crate) fn browsed(&mut self, link: LinkNo) {
        let Some(Subscription { id, destination, .. }) = self.subscriptions.all.get(&link) else { return };
        let end = Frame::new("MESSAGE").with("subscription", id).with("destination", destination);
        self.send(&end.with("message-id", "0").with("browser", "end"));
    }

    /// ACK and NACK.
    pub(crate) fn on_ack(&mut self, frame: &Frame, commands: &mut Vec<Command>) -> Result<Progress, Fault> {
        let txn = self.sending.transaction_of(frame)?;
        let id = frame.header("id").or_else(|| frame.header("message-id")).ok_or(Fault::Missing("id"))?;
        let Some((link, last)) = self.delivery_named(id, frame.header("subscription"))? else {
            // It may be finished, or have gone back with its subscription.
            if !std::mem::replace(&mut self.subscriptions.is_reported, true) {
                let (peer, client) = (&self.peer_address, &self.client);
                tracing::warn!(%peer, %client, id, "ignoring an acknowledgement for an unknown or already acknowledged message");
            }
            return Ok(Progress::Done);
        };
        let subscription = self.subscriptions.all.get(&link).filter(|it| it.consumer.is_some());
        let Some(subscription) = subscription else { return Ok(Progress::Done) };
        if last >= subscription.delivered {
            return Err(Fault::Unknown("message", id.to_owned()));
        }
        if !subscription.open.contains_key(&last) {
            return Ok(Progress::Done);
        }
        // In ActiveMQ a NACK rejects one message, also with `ack:client`.
        let rejects_one = frame.command == "NACK" && self.names.is_activemq() && !is_set(frame, "requeue");
        let from = if subscription.mode == Mode::Cumulative && !rejects_one { 0 } else { last };
        let outcome = match frame.command.as_str() {
            "ACK" => Settlement::Accepted,
            _ if rejects_one || is_cleared(frame, "requeue") => {
                Settlement::Rejected { reason: frame.header("message").map(str::to_owned) }
            }
            _ => Settlement::Modified { failed: true, undeliverable_here: false, annotations: None },
        };
        if let Some(txn) = txn.filter(|_| frame.command == "ACK" && self.names.is_activemq()) {
            self.subscriptions.enlist((link, from..=last), txn, commands);
            return Ok(Progress::Done);
        }
        // Deliveries that a transaction has acknowledged keep that outcome.
        self.subscriptions.submit_enlisted(link, |all| all.take(from..=last, |_| true), commands);
        // The next message would wait behind a confirmation, and so for the disk.
        let confirm = txn.is_some() || frame.header("receipt").is_some();
        self.subscriptions.settle((link, from..=last), outcome, txn, confirm, commands);
        self.receipts.has_unconfirmed |= !confirm;
        Ok(if confirm { Progress::Asked(Answer::Delivery(link, last)) } else { Progress::Done })
    }

    /// The delivery that an ACK or NACK names. Each connection numbers its deliveries anew, so one of another connection names none.
    fn delivery_named(&self, id: &str, subscription: Option<&str>) -> Result<Option<(LinkNo, u64)>, Fault> {
        if let Some((link, tag, connection)) = delivery_of(id) {
            let is_own =
                connection.is_none_or(|it| it == format!("{:x}-{:x}", self.config.seed, self.conn.0));
            return Ok(is_own.then_some((link, tag)));
        }
        let scope = match subscription.map(|name| self.subscriptions.link_of(name)) {
            Some(None) => return Ok(None),
            scope => scope.flatten(),
        };
        let mut found = deliveries_with(&self.subscriptions.by_message, id, scope);
        match (found.next(), found.next()) {
            (only, None) => Ok(only),
            _ if self.version == Version::V12 => Err(Fault::value(
                "id",
                id,
                "several messages have this message-id: use the 'ack' header of the MESSAGE frame",
            )),
            _ => Err(Fault::Missing("subscription")),
        }
    }
}

/// The link, the number and the connection in an `ack` header.
fn delivery_of(text: &str) -> Option<(LinkNo, u64, Option<&str>)> {
    let mut parts = text.strip_prefix("ack:")?.splitn(3, ':');
    Some((LinkNo(parts.next()?.parse().ok()?), parts.next()?.parse().ok()?, parts.next()))
}

/// The deliveries without an outcome that have this message-id, on one link or on all.
fn deliveries_with<'a>(
    by_message: &'a BTreeSet<(Arc<str>, LinkNo, u64)>,
    id: &str,
    link: Option<LinkNo>,
) -> impl Iterator<Item = (LinkNo, u64)> + use<'a> {
    let id = Arc::<str>::from(id);
    let (lowest, highest) = (link.unwrap_or(LinkNo(0)), link.unwrap_or(LinkNo(u32::MAX)));
    by_message
        .range((Arc::clone(&id), lowest, 0)..=(id, highest, u64::MAX))
        .map(|&(_, link, tag)| (link, tag))
}

impl Subscriptions {
    /// Notes that a transaction acknowledges the open deliveries in a range. They stay with their consumer until it commits.
    fn enlist(
        &mut self,
        (link, range): (LinkNo, RangeInclusive<u64>),
        txn: TxnNo,
        commands: &mut Vec<Command>,
    ) {
        let Some(subscription) = self.all.get_mut(&link) else { return };
        let Some(consumer) = subscription.consumer else { return };
        // A cumulative ACK has enlisted all deliveries before its own.
        let enlisted = &mut subscription.enlisted;
        for &tag in subscription.open.range(range).rev().map(|(tag, _)| tag) {
            match enlisted.transaction_of(tag) {
                None => enlisted.add(tag, txn),
                Some(its) if its == txn => break,
                Some(_) => {}
            }
        }
        // An outcome for no delivery keeps the engine from ending the transaction as idle.
        let (first, last, outcome) = (u64::MAX, u64::MAX, Settlement::Accepted);
        commands.push(Command::Settle { consumer, first, last, outcome, confirm: false, txn: Some(txn) });
        subscription.give_credit(commands);
    }

    /// Passes the acknowledgements that `choose` takes to the engine. A later rollback requeues their messages (TX-4).
    pub(crate) fn submit_enlisted(
        &mut self,
        link: LinkNo,
        choose: impl FnOnce(&mut Enlisted<u64, TxnNo>) -> Vec<(u64, TxnNo)>,
        commands: &mut Vec<Command>,
    ) {
        let taken = self.all.get_mut(&link).map(|it| choose(&mut it.enlisted)).unwrap_or_default();
        for batch in taken.chunk_by(|(tag, txn), next| (tag + 1, *txn) == *next) {
            let ((first, txn), (last, _)) = (batch[0], batch[batch.len() - 1]);
            self.settle((link, first..=last), Settlement::Accepted, Some(txn), false, commands);
        }
    }

    /// Ends the acknowledgements of a transaction.
    pub(crate) fn end_transaction(&mut self, txn: TxnNo, commits: bool, commands: &mut Vec<Command>) {
        let links: Vec<_> =
            self.all.iter().filter(|(_, it)| it.enlisted.count() > 0).map(|(link, _)| *link).collect();
        for link in links {
            self.submit_enlisted(link, |all| all.end(txn, commits), commands);
        }
    }

    /// Gives the open deliveries in a range their outcome.
    fn settle(
        &mut self,
        (link, range): (LinkNo, RangeInclusive<u64>),
        outcome: Settlement,
        txn: Option<TxnNo>,
        confirm: bool,
        commands: &mut Vec<Command>,
    ) {
        let Some(subscription) = self.all.get_mut(&link) else { return };
        let Some(consumer) = subscription.consumer else { return };
        let last = *range.end();
        let over: Vec<_> = subscription.open.extract_if(range, |_, _| true).collect();
        let first = over.first().map_or(last, |(oldest, _)| *oldest);
        commands.push(Command::Settle { consumer, first, last, outcome, confirm, txn });
        subscription.give_credit(commands);
        self.forget_deliveries(link, over);
    }
}
