//! The begin and the end of consumers.

use crate::adapter::{Adapter, MAX_ID, Progress, Reply};
use crate::advisory::{is_advisory, label_of};
use crate::deliver::Pull;
use crate::destination::{drop_covered, is_pattern, is_queue_pattern, parts, virtual_topic};
use crate::fault::{Fault, required};
use crate::transaction::TxnKey;
use postroad_engine_api::{
    CloseMode, Command, ConsumerKey, ConsumerSource, ConsumerSpec, Leftover, LinkNo, Settlement,
    TemporaryNode, Watch,
};
use postroad_model::ineffective::of_source;
use postroad_model::refusal::Code;
use postroad_openwire::{ConsumerControl, ConsumerId, ConsumerInfo, Destination, RemoveSubscriptionInfo};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

/// A producer or consumer of a client: the number of its session, and its own.
pub(crate) type Key = (i64, i64);

/// Values of a client's `lastDeliveredSequenceId`: its program got no message, or it does not know.
const NONE_DELIVERED: i64 = -1;
pub(crate) const NOT_KNOWN: i64 = -2;

/// The consumers of a client.
#[derive(Debug, Default)]
pub(crate) struct Consumers {
    /// By the link of their first part. A browser uses its id again while the engine still closes it.
    pub(crate) all: BTreeMap<LinkNo, Consumer>,
    /// Those that are not closed.
    pub(crate) by_id: BTreeMap<Key, LinkNo>,
    /// The parts that wildcards have found, by their links: their consumer, and their place there.
    pub(crate) found: BTreeMap<LinkNo, (LinkNo, usize)>,
    /// Parts that the engine has not answered.
    pub(crate) opening: usize,
    /// Deliveries of the connection so far. Acknowledgements repeat this number.
    pub(crate) sequence: i64,
    /// When pulls end, in monotonic milliseconds.
    pub(crate) timeouts: BTreeSet<(u64, LinkNo)>,
}

/// One consumer of the client.
#[derive(Debug)]
pub(crate) struct Consumer {
    pub(crate) id: ConsumerId,
    /// One for each destination.
    pub(crate) parts: Vec<Part>,
    /// The first so many are those that the client has named. Their links follow each other.
    pub(crate) named: usize,
    /// Waits until all parts are open.
    reply: Reply,
    pub(crate) prefetch: u64,
    pub(crate) is_browser: bool,
    pub(crate) pull: Option<Pull>,
    /// Deliveries without an outcome, by their numbers on the connection.
    pub(crate) open: BTreeMap<i64, Open>,
    /// The program has had the deliveries up to this one. They take none of the prefetch.
    pub(crate) seen: i64,
    /// Deliveries that are acknowledged in transactions.
    pub(crate) enlisted: usize,
    /// It is closed, and its program's last delivery was this one.
    pub(crate) closed_at: Option<i64>,
}

/// A consumer of the engine, or a watch for the queues of a wildcard.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) link: LinkNo,
    /// For a watch: the consumer of each queue that it finds.
    pub(crate) pattern: Option<Box<ConsumerSpec>>,
    pub(crate) destination: Destination,
    pub(crate) state: PartState,
    pub(crate) key: Option<ConsumerKey>,
    /// Deliveries so far, and those that the engine may make.
    pub(crate) delivered: u64,
    pub(crate) limit: u64,
    /// Those of them that wait in the client.
    pub(crate) unseen: u64,
    /// The engine is to say when it has no more, and has said so.
    pub(crate) is_draining: bool,
    pub(crate) is_dry: bool,
    /// Acknowledgements that wait for the disk.
    pub(crate) settling: VecDeque<Reply>,
}

impl Part {
    pub(crate) const fn of(link: LinkNo, destination: Destination) -> Self {
        Self {
            link,
            pattern: None,
            destination,
            state: PartState::Opening,
            key: None,
            delivered: 0,
            limit: 0,
            unseen: 0,
            is_draining: false,
            is_dry: false,
            settling: VecDeque::new(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartState {
    Opening,
    Open,
    Closing,
    Ended,
}

/// A delivery without an outcome.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Open {
    pub(crate) part: usize,
    pub(crate) tag: u64,
    /// A digest of its message's id.
    pub(crate) identity: u64,
    /// The transaction that acknowledges it.
    pub(crate) txn: Option<TxnKey>,
}

impl Consumers {
    pub(crate) const fn are_opening(&self) -> bool {
        self.opening > 0
    }

    pub(crate) const fn next_sequence(&mut self) -> i64 {
        self.sequence += 1;
        self.sequence
    }

    /// The consumer that has this link, by its first one, and which part that is.
    pub(crate) fn of_link(&mut self, link: LinkNo) -> Option<(LinkNo, &mut Consumer, usize)> {
        if let Some(&(first, part)) = self.found.get(&link) {
            return Some((first, self.all.get_mut(&first)?, part));
        }
        let (&first, consumer) = self.all.range_mut(..=link).next_back()?;
        let part = usize::try_from(link.0 - first.0).ok().filter(|part| *part < consumer.named)?;
        Some((first, consumer, part))
    }

    /// The consumer that a command names, unless it is closed.
    pub(crate) fn named(
        &mut self,
        id: Option<&ConsumerId>,
    ) -> Result<Option<(LinkNo, &mut Consumer)>, Fault> {
        let id = required(id, "consumer id")?;
        Ok(self.by_id.get(&(id.session, id.value)).and_then(|link| Some((*link, self.all.get_mut(link)?))))
    }
}

impl Adapter {
    pub(crate) fn on_consumer(
        &mut self,
        info: &ConsumerInfo,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let id = required(info.consumer.as_ref(), "consumer id")?;
        if id.connection.as_ref().is_some_and(|connection| connection.len() > MAX_ID) {
            return Err(Fault::fatal("a connection id has 255 bytes at most"));
        }
        // A client that fails over may repeat the command that it was sending.
        if self.consumers.by_id.contains_key(&(id.session, id.value)) {
            return Ok(if self.consumers.are_opening() { Progress::Later } else { Progress::Done });
        }
        let mut destinations = parts(required(info.destination.as_ref(), "destination")?)?;
        if destinations.iter().all(is_advisory) {
            return self.watch(id, &destinations, info.head.into(), commands);
        }
        if info.predicate.is_some() {
            return Err(Fault::new(Code::NotSupported, "a consumer has no predicate besides its selector"));
        }
        if info.subscription.is_some() && destinations.len() > 1 {
            let text = "a durable subscription has one topic: make one for each, or write a wildcard";
            return Err(Fault::new(Code::NotSupported, text));
        }
        self.check_options(info, &destinations)?;
        drop_covered(&mut destinations);
        let specs = destinations
            .iter()
            .map(|destination| self.spec_of(info, destination))
            .collect::<Result<Vec<_>, _>>()?;
        let links = specs.iter().map(|_| self.next_link()).collect::<Result<Vec<_>, _>>()?;
        self.check_watches(destinations.iter().filter(|it| is_queue_pattern(it)).count())?;
        let open = |((&link, spec), destination): ((_, ConsumerSpec), Destination)| {
            let (conn, spec) = (self.conn, Box::new(spec));
            if !is_queue_pattern(&destination) {
                commands.push(Command::OpenConsumer { conn, link, spec });
                return Part::of(link, destination);
            }
            let watch = Watch { is_topic: false, pattern: destination.name.clone(), of_consumers: false };
            commands.push(Command::Watch { conn, link, watch: Some(Box::new(watch)) });
            Part { pattern: Some(spec), ..Part::of(link, destination) }
        };
        let consumer = Consumer {
            id: id.clone(),
            parts: links.iter().zip(specs).zip(destinations).map(open).collect(),
            named: links.len(),
            reply: info.head.into(),
            prefetch: u64::try_from(info.prefetch).unwrap_or(0),
            is_browser: info.browser,
            pull: None,
            open: BTreeMap::new(),
            seen: 0,
            enlisted: 0,
            closed_at: None,
        };
        self.consumers.by_id.insert((id.session, id.value), links[0]);
        self.consumers.all.insert(links[0], consumer);
        self.consumers.opening += links.len();
        Ok(Progress::Asked)
    }

    /// Refuses a prefetch with which the client would wait in vain, and warns of options and names without effect.
    fn check_options(&mut self, info: &ConsumerInfo, destinations: &[Destination]) -> Result<(), Fault> {
        if info.prefetch < 0 {
            return Err(Fault::new(Code::NotSupported, "prefetchSize is negative: write 0 or more"));
        }
        if info.pending_limit > 0 {
            self.peer.warn_of((
                "maximumPendingMessageLimit",
                "set [limits] max_pending, or give the messages a time to live",
            ));
        }
        for advice in destinations.iter().filter_map(|it| of_source(&it.name, None)) {
            self.peer.warn_of(advice);
        }
        Ok(())
    }

    fn spec_of(&self, info: &ConsumerInfo, destination: &Destination) -> Result<ConsumerSpec, Fault> {
        if is_queue_pattern(destination) && info.browser {
            let text = "a browser has no wildcards: name the queues, with commas between them";
            return Err(Fault::new(Code::NotSupported, text));
        }
        if is_queue_pattern(destination) && virtual_topic(destination).is_some_and(is_pattern) {
            let text =
                "the name of a virtual topic has no wildcards: name the queues, with commas between them";
            return Err(Fault::new(Code::NotSupported, text));
        }
        let source = if is_queue_pattern(destination) {
            // Each queue that is found takes this place.
            ConsumerSource::Temporary(TemporaryNode::default())
        } else {
            ConsumerSource::Address(self.config.source_of(destination)?)
        };
        Ok(ConsumerSpec {
            selector: info.selector.clone(),
            no_local: info.no_local,
            skips_retained: !info.retroactive,
            browse: info.browser,
            durable: info.subscription.clone().filter(|_| destination.is_topic),
            priority: info.priority.into(),
            exclusive: info.exclusive,
            holds_many: true,
            prefetch: u32::try_from(info.prefetch).unwrap_or(0),
            virtual_topic: virtual_topic(destination)
                .filter(|_| !is_queue_pattern(destination))
                .map(str::to_owned),
            label: info.consumer.as_ref().map(label_of),
            ..ConsumerSpec::new(source)
        })
    }

    /// A part is open: with a consumer of the engine, or as a watch.
    pub(crate) fn consumer_opened(
        &mut self,
        link: LinkNo,
        key: Option<ConsumerKey>,
        commands: &mut Vec<Command>,
    ) {
        let Some((first, consumer, part)) = self.consumers.of_link(link) else { return };
        let part = &mut consumer.parts[part];
        if part.state == PartState::Opening {
            (part.state, part.key) = (PartState::Open, key);
            self.consumers.opening -= 1;
        }
        self.go_on(first, commands);
    }

    /// A queue that a wildcard has found is gone, or closed to this user. Whether the link was that of such a part.
    pub(crate) fn pass_over(&mut self, link: LinkNo, fault: &Fault, commands: &mut Vec<Command>) -> bool {
        let Some((first, consumer, at)) = self.consumers.of_link(link).filter(|(_, it, at)| *at >= it.named)
        else {
            return false;
        };
        let part = &mut consumer.parts[at];
        let (state, settling) =
            (std::mem::replace(&mut part.state, PartState::Ended), std::mem::take(&mut part.settling));
        self.consumers.opening -= usize::from(state == PartState::Opening);
        settling.into_iter().filter(|reply| reply.0.is_some()).for_each(|reply| self.refuse(reply, fault));
        self.go_on(first, commands);
        true
    }

    /// The engine has refused a part of a consumer, or ended it. The whole consumer ends.
    pub(crate) fn consumer_failed(&mut self, link: LinkNo, fault: &Fault, commands: &mut Vec<Command>) {
        let Some((first, consumer, part)) = self.consumers.of_link(link) else { return };
        if consumer.parts[part].pattern.is_some() {
            commands.push(Command::Watch { conn: self.conn, link, watch: None });
        }
        let was_opening =
            std::mem::replace(&mut consumer.parts[part].state, PartState::Ended) == PartState::Opening;
        let settling = std::mem::take(&mut consumer.parts[part].settling);
        let (reply, id, is_news) =
            (std::mem::take(&mut consumer.reply), consumer.id.clone(), consumer.closed_at.is_none());
        self.consumers.opening -= usize::from(was_opening);
        settling.into_iter().filter(|reply| reply.0.is_some()).for_each(|reply| self.refuse(reply, fault));
        if is_news {
            self.refuse(reply, fault);
            // Nobody waits for the response to a consumer that a failover has restored.
            if reply.0.is_some() && self.peer.has_failed_over {
                self.refuse(Reply(None), fault);
            }
            self.close_consumers((id.session, id.value)..=(id.session, id.value), NOT_KNOWN, commands);
            self.send(ConsumerControl { consumer: Some(id), close: true, ..ConsumerControl::default() });
        }
        self.go_on(first, commands);
    }

    pub(crate) fn consumer_closed(&mut self, link: LinkNo, commands: &mut Vec<Command>) {
        if let Some((first, consumer, part)) = self.consumers.of_link(link) {
            consumer.parts[part].state = PartState::Ended;
            self.go_on(first, commands);
        }
    }

    pub(crate) fn close_consumers(
        &mut self,
        keys: RangeInclusive<Key>,
        last_delivered: i64,
        commands: &mut Vec<Command>,
    ) {
        self.remove_watchers(&keys, commands);
        let closed: Vec<_> = self.consumers.by_id.extract_if(keys, |_, _| true).collect();
        for (_, link) in closed {
            self.set_pull(link, None);
            self.consumers.all.entry(link).and_modify(|consumer| consumer.closed_at = Some(last_delivered));
            self.go_on(link, commands);
        }
    }

    /// Does what a consumer's state asks for. One that is closed stays in the engine until its transactions have ended,
    /// or are prepared.
    pub(crate) fn go_on(&mut self, link: LinkNo, commands: &mut Vec<Command>) {
        let consumer = self.consumers.all.get_mut(&link);
        let whole = consumer.filter(|it| {
            it.reply.0.is_some() && it.parts.iter().all(|part| part.state != PartState::Opening)
        });
        let reply = whole.map(|consumer| std::mem::take(&mut consumer.reply));
        self.respond(reply.unwrap_or_default());
        self.give_credit(link, commands);
        let Some(consumer) = self.consumers.all.get_mut(&link) else { return };
        if consumer.closed_at.is_some() && consumer.enlisted > 0 {
            let is_held =
                |_: &i64, open: &mut Open| open.txn.is_some_and(|txn| self.transactions.is_prepared(txn));
            consumer.enlisted -= consumer.open.extract_if(.., is_held).count();
        }
        let Some(last_delivered) = consumer.closed_at.filter(|_| consumer.enlisted == 0) else { return };
        consumer.give_back(last_delivered, commands);
        for part in consumer.parts.iter_mut().filter(|part| part.state == PartState::Open) {
            let Some(consumer) = part.key else {
                part.state = PartState::Ended;
                commands.push(Command::Watch { conn: self.conn, link: part.link, watch: None });
                continue;
            };
            part.state = PartState::Closing;
            // Deliveries still on their way to this adapter never reach the client.
            let (first, outcome) = (part.delivered, Settlement::Released);
            commands.push(Command::Settle {
                consumer,
                first,
                last: u64::MAX,
                outcome,
                confirm: false,
                txn: None,
            });
            commands.push(Command::CloseConsumer {
                consumer,
                mode: CloseMode::Detach,
                leftover: Leftover::MaybeSeen,
            });
        }
        if consumer.parts.iter().all(|part| part.state == PartState::Ended) {
            consumer.parts[consumer.named..]
                .iter()
                .for_each(|part| _ = self.consumers.found.remove(&part.link));
            self.consumers.all.remove(&link);
        }
    }

    pub(crate) fn on_unsubscribe(
        &mut self,
        info: &RemoveSubscriptionInfo,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let name = required(info.subscription.clone(), "subscription name")?;
        if info.client_id.as_ref().is_some_and(|id| *id != self.peer.client_id) {
            return Err(Fault::new(
                Code::NotAuthorized,
                "a client deletes only the subscriptions of its own client id",
            ));
        }
        let link = self.next_link()?;
        self.closing.insert(link, info.head.into());
        commands.push(Command::DeleteSubscription { conn: self.conn, link, name, global: false });
        Ok(Progress::Asked)
    }
}

impl Consumer {
    /// Returns the deliveries of a consumer that is closed (OW-8). Those that its program has had count as failed: a framework that
    /// makes a consumer for each attempt would else try for ever. Those that it may have had stay for the engine to flag.
    fn give_back(&mut self, last_delivered: i64, commands: &mut Vec<Command>) {
        let open = std::mem::take(&mut self.open);
        let seen = if open.contains_key(&last_delivered) { self.seen.max(last_delivered) } else { self.seen };
        let maybe_seen = if last_delivered >= NONE_DELIVERED { last_delivered.max(seen) } else { i64::MAX };
        let failed = Settlement::Modified { failed: true, undeliverable_here: false, annotations: None };
        let unseen = open.iter().filter(|(sequence, _)| **sequence > maybe_seen);
        self.settle(open.range(..=seen).map(|(_, open)| *open), &failed, Reply(None), commands);
        self.settle(unseen.map(|(_, open)| *open), &Settlement::Released, Reply(None), commands);
    }
}
