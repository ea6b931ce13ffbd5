//! Links that receive from several places: composite addresses, and wildcards for queues (DIA-2, DIA-3).
//!
//! The engine has a consumer for each place, a *part*. The [`Merger`] stands between it and the rest of the adapter, which sees one
//! consumer. Nobody knows which part will have the next message, so each may deliver one, and that waits here for the link's credit.

use postroad_engine_api::{
    CloseMode, Command, ConnId, ConsumerKey, ConsumerSource, ConsumerSpec, Delivery, Effect, Leftover,
    LinkNo, Resolved, Settlement, Sighting, TxnNo, Watch,
};
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::{MAX_QUEUES, MAX_WATCHES, Names, Source, is_passed_over};
use postroad_model::refusal::{Code, Refusal};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The numbers of parts begin here, above those of all links.
const FIRST_PART: u32 = 1 << 31;
/// The generation in the key of a merged consumer. Its index is the number of its link.
const MERGED: u32 = u32::MAX;
/// Bytes of messages that may wait for credit on one connection. Further ones go back to their places.
const MAX_WAITING: usize = 1 << 20;

/// The merged consumers of one connection.
#[derive(Debug)]
pub(crate) struct Merger {
    conn: ConnId,
    names: Names,
    wholes: BTreeMap<LinkNo, Whole>,
    /// The link of each part and each wildcard.
    owners: BTreeMap<LinkNo, LinkNo>,
    last_part: u32,
    waiting_bytes: usize,
    /// For the rest of the adapter.
    effects: VecDeque<Effect>,
}

/// The consumer that the adapter sees.
#[derive(Debug)]
struct Whole {
    spec: ConsumerSpec,
    stage: Stage,
    parts: BTreeMap<LinkNo, Part>,
    /// The queues that have a part.
    queues: BTreeSet<String>,
    watches: BTreeSet<LinkNo>,
    /// Parts and wildcards for which the engine has not answered.
    opening: BTreeSet<LinkNo>,
    /// Parts that have no credit, and no message here.
    idle: Vec<LinkNo>,
    waiting: VecDeque<Box<Delivery>>,
    /// Deliveries of the link so far, and those that its client allows.
    sent: u64,
    limit: u64,
    /// While the client drains: the parts that may still have messages.
    undrained: Option<BTreeSet<LinkNo>>,
    /// Deliveries without an outcome, by their numbers on the link: their part, its consumer, and their number there.
    open: BTreeMap<u64, (LinkNo, ConsumerKey, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Opening,
    Open,
    /// The adapter is answered when the last part is gone.
    Closing,
}

#[derive(Debug, Default)]
struct Part {
    consumer: Option<ConsumerKey>,
    /// Its queue, if it reads one.
    queue: Option<String>,
    /// A wildcard has found it.
    is_found: bool,
    /// Its deliveries so far, and how many there were when the engine was asked to drain it.
    delivered: u64,
    drains_from: Option<u64>,
    /// The numbers on the link of the deliveries whose outcomes the engine is to confirm.
    confirming: BTreeMap<u64, u64>,
}

const fn settle(consumer: ConsumerKey, tag: u64, outcome: Settlement) -> Command {
    Command::Settle { consumer, first: tag, last: tag, outcome, confirm: false, txn: None }
}

impl Merger {
    pub(crate) fn new(conn: ConnId, names: Names) -> Self {
        let (wholes, owners, effects) = Default::default();
        Self { conn, names, wholes, owners, last_part: 0, waiting_bytes: 0, effects }
    }

    /// Opens the consumer of a link. The answer is `ConsumerOpened` or `LinkRefused`, as from the engine.
    pub(crate) fn open(
        &mut self,
        link: LinkNo,
        spec: ConsumerSpec,
        sources: Vec<Source>,
        out: &mut Vec<Command>,
    ) {
        let watches: usize = self.wholes.values().map(|whole| whole.watches.len()).sum();
        if watches + sources.iter().filter(|source| source.is_queue_pattern).count() > MAX_WATCHES {
            let text = format!("a connection has {MAX_WATCHES} wildcards for queues at most");
            let refusal = Refusal::new(Code::LimitReached, "source", text);
            return self.effects.push_back(Effect::LinkRefused { conn: self.conn, link, refusal });
        }
        let (parts, queues, watches, opening, idle, waiting, open) = Default::default();
        let (stage, sent, limit, undrained) = (Stage::Opening, 0, 0, None);
        let whole = Whole {
            spec,
            stage,
            parts,
            queues,
            watches,
            opening,
            idle,
            waiting,
            sent,
            limit,
            undrained,
            open,
        };
        self.wholes.insert(link, whole);
        for source in sources {
            self.add(link, source, false, out);
        }
    }

    fn add(&mut self, link: LinkNo, source: Source, is_found: bool, out: &mut Vec<Command>) {
        let Some(whole) = self.wholes.get_mut(&link) else { return };
        self.last_part = self.last_part.wrapping_add(1) | FIRST_PART;
        let (conn, no) = (self.conn, LinkNo(self.last_part));
        self.owners.insert(no, link);
        whole.opening.insert(no);
        if source.is_queue_pattern {
            whole.watches.insert(no);
            let watch = Watch { is_topic: false, pattern: source.address.name, of_consumers: false };
            return out.push(Command::Watch { conn, link: no, watch: Some(Box::new(watch)) });
        }
        let queue = (source.address.kind != Some(Kind::Topic)).then(|| source.address.name.clone());
        whole.queues.extend(queue.clone());
        whole.parts.insert(no, Part { queue, is_found, ..Part::default() });
        let (virtual_topic, source) = (source.virtual_topic, ConsumerSource::Address(source.address));
        // A message that waits here is not finished yet.
        let spec = ConsumerSpec { source, virtual_topic, presettled: false, ..whole.spec.clone() };
        out.push(Command::OpenConsumer { conn, link: no, spec: Box::new(spec) });
    }

    /// The next effect for the rest of the adapter.
    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Passes a command of the adapter on. One for a merged consumer becomes those for its parts.
    pub(crate) fn command(&mut self, command: Command, out: &mut Vec<Command>) {
        match command {
            Command::Credit { consumer: ConsumerKey { index, generation: MERGED }, limit, drain } => {
                self.credit(LinkNo(index), limit, drain, out);
            }
            Command::Settle {
                consumer: ConsumerKey { index, generation: MERGED },
                first,
                last,
                outcome,
                confirm,
                txn,
            } => {
                self.settle(LinkNo(index), (first, last), (&outcome, txn), confirm, out);
            }
            Command::CloseConsumer {
                consumer: ConsumerKey { index, generation: MERGED }, leftover, ..
            } => {
                self.close(LinkNo(index), leftover, out);
                self.proceed(LinkNo(index), out);
            }
            Command::Disconnect { .. } => {
                *self = Self::new(self.conn, Names::default());
                out.push(command);
            }
            other => out.push(other),
        }
    }

    /// Takes an effect of the engine. [`Self::poll_effect`] gives what becomes of it.
    pub(crate) fn effect(&mut self, effect: Effect, out: &mut Vec<Command>) {
        let no = match &effect {
            Effect::Deliver(delivery) => delivery.link,
            Effect::ConsumerOpened { link, .. }
            | Effect::LinkRefused { link, .. }
            | Effect::DetachLink { link, .. }
            | Effect::LinkClosed { link, .. }
            | Effect::Drained { link, .. }
            | Effect::Settled { link, .. }
            | Effect::Seen { link, .. } => *link,
            _ => LinkNo(0),
        };
        if no.0 < FIRST_PART || effect.conn() != Some(self.conn) {
            return self.effects.push_back(effect);
        }
        let link = self.owners.get(&no).copied();
        match (effect, link) {
            // Its link has ended meanwhile.
            (Effect::ConsumerOpened { consumer, .. }, None) => {
                out.push(Command::CloseConsumer {
                    consumer,
                    mode: CloseMode::Detach,
                    leftover: Leftover::Released,
                });
            }
            (Effect::Seen { sightings, .. }, Some(link)) => self.seen((link, no), sightings, out),
            (Effect::LinkRefused { refusal, .. } | Effect::DetachLink { refusal, .. }, Some(link)) => {
                self.part_ended((link, no), Some(refusal), out);
            }
            (Effect::LinkClosed { .. }, Some(link)) => self.part_ended((link, no), None, out),
            (effect, Some(link)) => self.part_effect((link, no), effect),
            (_, None) => {}
        }
        if let Some(link) = link {
            self.proceed(link, out);
        }
    }

    fn part_effect(&mut self, (link, no): (LinkNo, LinkNo), effect: Effect) {
        let Some(whole) = self.wholes.get_mut(&link) else { return };
        let Some(part) = whole.parts.get_mut(&no) else { return };
        match effect {
            Effect::ConsumerOpened { consumer, .. } => {
                part.consumer = Some(consumer);
                whole.opening.remove(&no);
                whole.idle.push(no);
            }
            Effect::Deliver(delivery) if whole.stage == Stage::Open => {
                part.delivered += 1;
                self.waiting_bytes += delivery.weight();
                whole.waiting.push_back(delivery);
            }
            Effect::Drained { .. } => {
                let is_empty = part.drains_from.take() == Some(part.delivered);
                if let Some(undrained) = whole.undrained.as_mut().filter(|_| is_empty) {
                    undrained.remove(&no);
                }
                if whole.waiting.iter().all(|delivery| delivery.link != no) {
                    whole.idle.push(no);
                }
            }
            Effect::Settled { conn, first: tag, outcome, txn, .. } => {
                let settled = |first| Effect::Settled { conn, link, first, last: first, outcome, txn };
                self.effects.extend(part.confirming.remove(&tag).map(settled));
            }
            _ => {}
        }
    }

    fn seen(&mut self, (link, watch): (LinkNo, LinkNo), sightings: Vec<Sighting>, out: &mut Vec<Command>) {
        for sighting in sightings {
            let (Sighting::Store { name, exists: true }, Some(whole)) = (sighting, self.wholes.get(&link))
            else {
                continue;
            };
            if self.names.is_dead_letter_queue(&name) || whole.queues.contains(&*name) {
                continue;
            }
            if whole.queues.len() >= MAX_QUEUES {
                let text =
                    format!("the wildcard matches more than {MAX_QUEUES} queues: write a narrower one");
                return self.fail(link, Refusal::new(Code::LimitReached, "source", text), out);
            }
            let address = Address { kind: Some(Kind::Queue), name: name.to_string(), ..Address::default() };
            self.add(link, Source { address, virtual_topic: None, is_queue_pattern: false }, true, out);
        }
        if let Some(whole) = self.wholes.get_mut(&link) {
            whole.opening.remove(&watch);
        }
    }

    /// The engine has forgotten a part. The link goes on if a wildcard had found its queue, which is gone or closed to the user.
    fn part_ended(&mut self, (link, no): (LinkNo, LinkNo), refusal: Option<Refusal>, out: &mut Vec<Command>) {
        self.owners.remove(&no);
        let Some(whole) = self.wholes.get_mut(&link) else { return };
        let Some(part) = whole.parts.remove(&no) else { return };
        if let Some(queue) = &part.queue {
            whole.queues.remove(queue);
        }
        whole.opening.remove(&no);
        if let Some(undrained) = &mut whole.undrained {
            undrained.remove(&no);
        }
        if let Some(at) = whole.waiting.iter().position(|delivery| delivery.link == no) {
            self.waiting_bytes -= whole.waiting.remove(at).map_or(0, |delivery| delivery.weight());
        }
        let is_harmless = |refusal: &Refusal| {
            whole.stage == Stage::Closing || (part.is_found && is_passed_over(refusal.code))
        };
        match refusal.filter(|refusal| !is_harmless(refusal)) {
            Some(refusal) => self.fail(link, refusal, out),
            None => {
                self.effects
                    .extend(part.confirming.into_values().map(|number| gone(self.conn, link, number)));
            }
        }
    }

    /// Ends a link by the broker's decision.
    fn fail(&mut self, link: LinkNo, refusal: Refusal, out: &mut Vec<Command>) {
        let (conn, stage) = (self.conn, self.wholes.get(&link).map(|whole| whole.stage));
        self.close(link, Leftover::MaybeSeen, out);
        for no in self.wholes.remove(&link).into_iter().flat_map(|whole| whole.parts.into_keys()) {
            self.owners.remove(&no);
        }
        self.effects.push_back(match stage {
            Some(Stage::Opening) => Effect::LinkRefused { conn, link, refusal },
            _ => Effect::DetachLink { conn, link, refusal },
        });
    }

    fn close(&mut self, link: LinkNo, leftover: Leftover, out: &mut Vec<Command>) {
        let Some(whole) = self.wholes.get_mut(&link) else { return };
        whole.stage = Stage::Closing;
        for watch in std::mem::take(&mut whole.watches) {
            self.owners.remove(&watch);
            out.push(Command::Watch { conn: self.conn, link: watch, watch: None });
        }
        // The client has not seen these. Without credit, their parts do not get them again.
        for delivery in whole.waiting.drain(..) {
            self.waiting_bytes -= delivery.weight();
            let consumer = whole.parts.get(&delivery.link).and_then(|part| part.consumer);
            out.extend(consumer.map(|consumer| settle(consumer, delivery.tag, Settlement::Released)));
        }
        whole.parts.retain(|no, part| {
            out.extend(part.consumer.map(|consumer| Command::CloseConsumer {
                consumer,
                mode: CloseMode::Detach,
                leftover,
            }));
            if part.consumer.is_none() {
                self.owners.remove(no);
            }
            part.consumer.is_some()
        });
    }

    fn credit(&mut self, link: LinkNo, limit: u64, drain: bool, out: &mut Vec<Command>) {
        let Some(whole) = self.wholes.get_mut(&link) else { return };
        whole.limit = limit;
        whole.undrained = drain.then(|| whole.parts.keys().copied().collect());
        if drain {
            // Each is asked anew: an answer to an earlier question may be out of date.
            whole.parts.values_mut().for_each(|part| part.drains_from = part.drains_from.map(|_| u64::MAX));
            let busy: BTreeSet<LinkNo> = whole.waiting.iter().map(|delivery| delivery.link).collect();
            let free =
                whole.parts.iter().filter(|(no, part)| part.drains_from.is_none() && !busy.contains(no));
            whole.idle = free.map(|(no, _)| *no).collect();
        }
        self.proceed(link, out);
    }

    fn settle(
        &mut self,
        link: LinkNo,
        (first, last): (u64, u64),
        (outcome, txn): (&Settlement, Option<TxnNo>),
        confirm: bool,
        out: &mut Vec<Command>,
    ) {
        let Some(whole) = self.wholes.get_mut(&link) else { return };
        for (number, (no, consumer, tag)) in whole.open.extract_if(first..=last, |_, _| true) {
            // Also for a part that is gone: the engine decides what that means to a transaction.
            out.push(Command::Settle {
                consumer,
                first: tag,
                last: tag,
                outcome: outcome.clone(),
                confirm,
                txn,
            });
            match whole.parts.get_mut(&no) {
                Some(part) if confirm => _ = part.confirming.insert(tag, number),
                None if confirm => self.effects.push_back(gone(self.conn, link, number)),
                _ => {}
            }
        }
    }

    /// Does what has become possible: answers the adapter, hands messages on, and asks the parts for more.
    fn proceed(&mut self, link: LinkNo, out: &mut Vec<Command>) {
        let (conn, Some(whole)) = (self.conn, self.wholes.get_mut(&link)) else { return };
        match whole.stage {
            Stage::Opening if whole.opening.is_empty() => {
                whole.stage = Stage::Open;
                let consumer = ConsumerKey { index: link.0, generation: MERGED };
                let resolved = Resolved {
                    address: String::new(),
                    is_queue: true,
                    is_temporary: false,
                    max_message_size: 0,
                };
                return self.effects.push_back(Effect::ConsumerOpened { conn, link, consumer, resolved });
            }
            Stage::Closing if whole.parts.is_empty() => {
                self.wholes.remove(&link);
                return self.effects.push_back(Effect::LinkClosed { conn, link });
            }
            Stage::Opening | Stage::Closing => return,
            Stage::Open => {}
        }
        while (whole.sent < whole.limit || self.waiting_bytes > MAX_WAITING)
            && let Some(delivery) = whole.waiting.pop_front()
        {
            self.waiting_bytes -= delivery.weight();
            self.effects.extend(whole.hand_on(link, delivery, out).map(Effect::Deliver));
        }
        let has_credit = whole.sent < whole.limit;
        if whole.undrained.take_if(|parts| parts.is_empty() || !has_credit).is_some() {
            whole.limit = whole.sent;
            self.effects.push_back(Effect::Drained { conn, link });
        } else if has_credit {
            whole.ask_parts(out);
        }
    }
}

impl Whole {
    /// Makes a part's delivery the next one of the link. Without credit the message goes back.
    fn hand_on(
        &mut self,
        link: LinkNo,
        mut delivery: Box<Delivery>,
        out: &mut Vec<Command>,
    ) -> Option<Box<Delivery>> {
        let (no, tag) = (delivery.link, delivery.tag);
        let part = self.parts.get(&no)?;
        let consumer = part.consumer?;
        self.idle.extend(part.drains_from.is_none().then_some(no));
        if self.sent >= self.limit {
            out.push(settle(consumer, tag, Settlement::Released));
            return None;
        }
        if self.spec.presettled {
            out.push(settle(consumer, tag, Settlement::Accepted));
        } else {
            self.open.insert(self.sent, (no, consumer, tag));
        }
        (delivery.link, delivery.tag, delivery.settled) = (link, self.sent, self.spec.presettled);
        self.sent += 1;
        Some(delivery)
    }

    /// Lets each idle part deliver one message. One that a drain has found empty waits for the next credit.
    fn ask_parts(&mut self, out: &mut Vec<Command>) {
        let drain = self.undrained.is_some();
        let is_due = |no: &mut LinkNo| self.undrained.as_ref().is_none_or(|undrained| undrained.contains(no));
        for no in self.idle.extract_if(.., is_due) {
            if let Some(part) = self.parts.get_mut(&no)
                && let Some(consumer) = part.consumer
            {
                part.drains_from = drain.then_some(part.delivered);
                out.push(Command::Credit { consumer, limit: part.delivered + 1, drain });
            }
        }
    }
}

/// The confirmation for a delivery whose part the broker has ended: its message has gone back, or gone with its queue.
const fn gone(conn: ConnId, link: LinkNo, number: u64) -> Effect {
    Effect::Settled { conn, link, first: number, last: number, outcome: Settlement::Released, txn: None }
}
