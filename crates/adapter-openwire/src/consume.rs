//! The begin and the end of consumers.

use crate::adapter::{Adapter, MAX_ID, Progress, Reply};
use crate::advisory::{is_advisory, label_of};
use crate::deliver::Pull;
use crate::destination::parts;
use crate::fault::{Fault, required};
use crate::transaction::TxnKey;
use postroad_adapter::activemq::enlisted::Enlisted;
use postroad_engine_api::{CloseMode, Command, ConsumerKey, ConsumerSpec, Leftover, LinkNo, Settlement};
use postroad_model::dialect::Source;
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
    /// By their links. A browser uses its id again while the engine still closes it.
    pub(crate) all: BTreeMap<LinkNo, Consumer>,
    /// Those that are not closed.
    pub(crate) by_id: BTreeMap<Key, LinkNo>,
    /// The consumers of advisories, which the engine does not know.
    pub(crate) watchers: BTreeMap<Key, ConsumerId>,
    /// Those that the engine has not answered.
    opening: usize,
    /// Deliveries of the connection so far. Acknowledgements repeat this number.
    pub(crate) sequence: i64,
    /// When pulls end, in monotonic milliseconds.
    pub(crate) timeouts: BTreeSet<(u64, LinkNo)>,
}

/// One consumer of the client.
#[derive(Debug)]
pub(crate) struct Consumer {
    pub(crate) id: ConsumerId,
    /// The destinations that it lists, in the order of the engine's.
    pub(crate) destinations: Vec<Destination>,
    pub(crate) state: State,
    /// Its key in the engine. It stays after the engine has ended it, so that a commit of its deliveries fails.
    pub(crate) key: Option<ConsumerKey>,
    /// Waits until it is open.
    reply: Reply,
    pub(crate) prefetch: u64,
    /// The prefetch that its queue sets in place of the client's default.
    pub(crate) default_prefetch: Option<u32>,
    pub(crate) is_browser: bool,
    pub(crate) pull: Option<Pull>,
    /// Deliveries without an outcome, by their numbers on the connection.
    pub(crate) open: BTreeMap<i64, Open>,
    /// The program has had the deliveries up to this one. They take none of the prefetch.
    pub(crate) seen: i64,
    /// Deliveries that are acknowledged in transactions.
    pub(crate) enlisted: Enlisted<i64, TxnKey>,
    /// It is closed, and its program's last delivery was this one.
    pub(crate) closed_at: Option<i64>,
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Opening,
    Open,
    Closing,
    Ended,
}

/// A delivery without an outcome.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Open {
    pub(crate) tag: u64,
    /// A digest of its message's id.
    pub(crate) identity: u64,
}

impl Consumers {
    pub(crate) const fn are_opening(&self) -> bool {
        self.opening > 0
    }

    pub(crate) const fn next_sequence(&mut self) -> i64 {
        self.sequence += 1;
        self.sequence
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
            return Err(Fault::fatal("the connection id exceeds the maximum of 255 bytes"));
        }
        // A client that fails over may repeat the command that it was sending.
        if self.consumers.by_id.contains_key(&(id.session, id.value)) {
            return Ok(if self.consumers.are_opening() { Progress::Later } else { Progress::Done });
        }
        let destinations = parts(required(info.destination.as_ref(), "destination")?)?;
        if destinations.iter().all(is_advisory) {
            return self.watch(id, &destinations, info.head.into(), commands);
        }
        if info.predicate.is_some() {
            return Err(Fault::new(
                Code::NotSupported,
                "additional predicates are not supported: use a selector",
            ));
        }
        self.check_options(info, &destinations)?;
        let all = destinations.iter().map(|it| self.source_of(it)).collect::<Result<Vec<_>, _>>()?;
        let listed = destinations.into_iter().zip(all.iter().cloned());
        let (destinations, sources): (Vec<_>, Vec<_>) =
            listed.filter(|(_, source)| !source.is_covered_by(&all)).unzip();
        let link = self.next_link()?;
        let spec = Box::new(spec_of(info, &destinations, sources));
        commands.push(Command::OpenConsumer { conn: self.conn, link, spec });
        let consumer = Consumer {
            id: id.clone(),
            destinations,
            state: State::Opening,
            key: None,
            reply: info.head.into(),
            prefetch: u64::try_from(info.prefetch).unwrap_or(0),
            default_prefetch: None,
            is_browser: info.browser,
            pull: None,
            open: BTreeMap::new(),
            seen: 0,
            enlisted: Enlisted::default(),
            closed_at: None,
            delivered: 0,
            limit: 0,
            unseen: 0,
            is_draining: false,
            is_dry: false,
            settling: VecDeque::new(),
        };
        self.consumers.by_id.insert((id.session, id.value), link);
        self.consumers.all.insert(link, consumer);
        self.consumers.opening += 1;
        Ok(Progress::Asked)
    }

    /// Refuses a prefetch with which the client would wait in vain, and warns of options and names without effect.
    fn check_options(&mut self, info: &ConsumerInfo, destinations: &[Destination]) -> Result<(), Fault> {
        if info.prefetch < 0 {
            return Err(Fault::new(Code::NotSupported, "prefetchSize must not be negative"));
        }
        if info.pending_limit > 0 {
            self.peer.warn_of((
                "maximumPendingMessageLimit",
                "to limit pending messages, set [limits] max_pending, or a time to live on the messages",
            ));
        }
        for advice in destinations.iter().filter_map(|it| of_source(&it.name, None)) {
            self.peer.warn_of(advice);
        }
        Ok(())
    }

    pub(crate) fn consumer_opened(&mut self, link: LinkNo, key: ConsumerKey, commands: &mut Vec<Command>) {
        let Some(consumer) = self.consumers.all.get_mut(&link).filter(|it| it.state == State::Opening) else {
            return;
        };
        consumer.state = State::Open;
        consumer.key = Some(key);
        let reply = std::mem::take(&mut consumer.reply);
        self.consumers.opening -= 1;
        self.respond(reply);
        self.go_on(link, commands);
    }

    /// The engine has refused a consumer, or ended it.
    pub(crate) fn consumer_failed(&mut self, link: LinkNo, fault: &Fault, commands: &mut Vec<Command>) {
        let Some(consumer) = self.consumers.all.get_mut(&link) else { return };
        let was_opening = std::mem::replace(&mut consumer.state, State::Ended) == State::Opening;
        let settling = std::mem::take(&mut consumer.settling);
        let reply = std::mem::take(&mut consumer.reply);
        let id = consumer.id.clone();
        let is_news = consumer.closed_at.is_none();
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
        self.go_on(link, commands);
    }

    pub(crate) fn consumer_closed(&mut self, link: LinkNo, commands: &mut Vec<Command>) {
        if let Some(consumer) = self.consumers.all.get_mut(&link) {
            consumer.state = State::Ended;
            self.go_on(link, commands);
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
        self.give_credit(link, commands);
        let Some(consumer) = self.consumers.all.get_mut(&link) else { return };
        let Some(last_delivered) = consumer.closed_at else { return };
        for (sequence, _) in consumer.enlisted.take(.., |txn| self.transactions.is_prepared(txn)) {
            consumer.open.remove(&sequence);
        }
        if consumer.enlisted.count() > 0 {
            return;
        }
        consumer.give_back(last_delivered, commands);
        match (consumer.state, consumer.key) {
            (State::Open, Some(key)) => {
                consumer.state = State::Closing;
                // Deliveries still on their way to this adapter never reach the client.
                commands.push(Command::Settle {
                    consumer: key,
                    first: consumer.delivered,
                    last: u64::MAX,
                    outcome: Settlement::Released,
                    confirm: false,
                    txn: None,
                });
                commands.push(Command::CloseConsumer {
                    consumer: key,
                    mode: CloseMode::Detach,
                    leftover: Leftover::MaybeSeen,
                });
            }
            (State::Ended, _) => _ = self.consumers.all.remove(&link),
            _ => {}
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
                "a client can delete only the subscriptions of its own client id",
            ));
        }
        let link = self.next_link()?;
        self.closing.insert(link, info.head.into());
        commands.push(Command::DeleteSubscription { conn: self.conn, link, name, global: false });
        Ok(Progress::Asked)
    }
}

fn spec_of(info: &ConsumerInfo, destinations: &[Destination], sources: Vec<Source>) -> ConsumerSpec {
    let has_topic = destinations.iter().any(|destination| destination.is_topic);
    ConsumerSpec {
        selector: info.selector.clone(),
        no_local: info.no_local,
        skips_retained: !info.retroactive,
        is_retroactive: info.retroactive,
        browse: info.browser,
        durable: if has_topic { info.subscription.clone() } else { None },
        priority: info.priority.into(),
        exclusive: info.exclusive,
        holds_many: true,
        prefetch: u32::try_from(info.prefetch).unwrap_or(0),
        label: info.consumer.as_ref().map(label_of),
        ..ConsumerSpec::of_sources(sources)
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
