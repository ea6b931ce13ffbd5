//! Which broker has which persistent message, by the records of each. Every step is checked against the neighbours' records:
//!
//! - **holder**: a message is at one broker, or at two of which the first has given it to the second;
//! - **numbers**: a sender forgets only what is on its neighbour's disk, and believes no number that it has not given;
//! - **path**: a message has come through no broker twice.

use super::Network;
use super::ledger::Ledger;
use crate::broker::{Broker, Made, Start};
use crate::check::Violation;
use crate::check::recovery::{Checkpoints, check_start, hash};
use crate::messages::Messages;
use postroad_durable::Use;
use postroad_model::id::{BodyId, BrokerId, EventId, FlowKey, StoreKey};
use postroad_record::{Fact, PagedEvent, Record, Removal, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};

/// The steps in one data folder, and what they say of messages.
#[derive(Clone, Debug, Default)]
pub(super) struct Account {
    written: Vec<Vec<u8>>,
    checkpoints: Checkpoints,
    /// Steps from before the latest start.
    before: u64,
    /// Steps that are on disk for certain.
    durable: u64,
    bodies: BTreeMap<BodyId, u64>,
    /// The number of each stored message, and the flow that it is given to.
    held: BTreeMap<(StoreKey, EventId), (u64, Option<FlowKey>)>,
    /// The step that first stored each message.
    arrived: BTreeMap<u64, u64>,
    /// The name of each store.
    stores: BTreeMap<StoreKey, String>,
    /// The id of its own broker.
    pub(super) id: [u8; 16],
    /// The name of each broker that it has heard of.
    brokers: BTreeMap<BrokerId, String>,
    /// The queue of each flow, and the last number that it gave.
    flows: BTreeMap<FlowKey, (StoreKey, u64)>,
    /// The highest number that each flow has given to a message.
    highest_given: BTreeMap<FlowKey, u64>,
    /// Whether it has begun to resend messages of which a relay may have a copy (NET-1308).
    pub(super) has_resent: bool,
}

impl Account {
    /// The account of a folder that a salvage has written. Its checkpoint counts as one step that stores all its messages.
    pub(super) fn salvaged(start: &Start, messages: &Messages) -> Result<Self, Violation> {
        let unreadable = |error: &dyn std::fmt::Display| Violation::new("records", error.to_string());
        let pieces = start.frames.iter().filter(|(used, _)| *used == Use::Checkpoint);
        let checkpoint: Vec<u8> = pieces.flat_map(|(_, piece)| piece).copied().collect();
        let mut step = Vec::new();
        for record in postroad_record::decode_step(&checkpoint).map_err(|error| unreadable(&error))? {
            let Record::EventPage { store, page } = record else {
                postroad_record::append(&record, &mut step);
                continue;
            };
            for PagedEvent { event, .. } in
                postroad_record::take_events(&mut &*page).map_err(|error| unreadable(&error))?
            {
                postroad_record::append(&Record::Stored { store, event }, &mut step);
            }
        }
        let mut account = Self { checkpoints: [(hash(&checkpoint), 1)].into(), ..Self::default() };
        account.add(step)?.iter().for_each(|record| account.apply(record, messages));
        Ok(account)
    }

    /// Forgets the steps that a start did not find.
    pub(super) fn resume(&mut self, start: &Start, messages: &Messages) -> Result<(), Violation> {
        let found = check_start(&self.written, self.durable, &self.checkpoints, &start.frames)?;
        if found < self.written.len() {
            let Self { written, mut checkpoints, .. } = std::mem::take(self);
            checkpoints.retain(|(_, before)| *before <= found as u64);
            self.checkpoints = checkpoints;
            for payload in written.into_iter().take(found) {
                self.add(payload)?.iter().for_each(|record| self.apply(record, messages));
            }
        }
        (self.before, self.durable) = (found as u64, found as u64);
        Ok(())
    }

    /// Notes how far the running broker's disk is.
    pub(super) fn watch(&mut self, broker: &mut Broker) {
        self.durable = self.before + broker.durable();
        if let Some(Made { hash, steps }) = broker.checkpoint.take() {
            self.checkpoints.insert((hash, self.before + steps));
        }
    }

    /// The messages that were ever stored here.
    pub(super) fn arrived(&self) -> impl Iterator<Item = u64> {
        self.arrived.keys().copied()
    }

    /// The messages in the stores that have such names.
    pub(super) fn numbers_in(&self, is_meant: impl Fn(&str) -> bool) -> BTreeSet<u64> {
        let held = self
            .held
            .iter()
            .filter(|((store, _), _)| self.stores.get(store).is_some_and(|name| is_meant(name)));
        held.map(|(_, (number, _))| *number).collect()
    }

    /// The publications that this account keeps for a broker and the other one does not, each with that broker's name.
    pub(super) fn kept_beyond(&self, other: &Self) -> Vec<(&str, u64)> {
        let mut kept = Vec::new();
        for (id, name) in &self.brokers {
            let queue = format!("$kept/{id}");
            let numbers = &self.numbers_in(|it| it == queue) - &other.numbers_in(|it| it == queue);
            kept.extend(numbers.into_iter().map(|number| (name.as_str(), number)));
        }
        kept
    }

    /// Each message with the name of its store, for a trace.
    pub(super) fn holdings(&self) -> Vec<(u64, Option<&String>)> {
        self.held.iter().map(|((store, _), (number, _))| (*number, self.stores.get(store))).collect()
    }

    /// The disk was damaged: no step is on it for certain.
    pub(super) const fn doubt(&mut self) {
        self.durable = 0;
    }

    /// Tells the ledger of the messages that a record ends without a consumer.
    fn enter(&self, record: &Record, ledger: &mut Ledger) {
        match record {
            Record::Stored { event, .. }
                if event.extra.as_ref().is_some_and(|extra| extra.dead.is_some()) =>
            {
                self.number_of(event).into_iter().for_each(|number| ledger.note_dead_letter(number));
            }
            Record::Removed { store, ids, why: Removal::Purged, .. } => {
                let gone =
                    ids.iter().flat_map(|&(first, last)| self.held.range((*store, first)..=(*store, last)));
                gone.for_each(|(_, (number, _))| ledger.note_discard(*number));
            }
            _ => {}
        }
    }

    fn add(&mut self, payload: Vec<u8>) -> Result<Vec<Record>, Violation> {
        let records = postroad_record::decode_step(&payload);
        self.written.push(payload);
        records.map_err(|error| Violation::new("records", error.to_string()))
    }

    fn number_of(&self, event: &StoredEvent) -> Option<u64> {
        self.bodies.get(&event.body).copied().filter(|_| event.durable)
    }

    fn apply(&mut self, record: &Record, messages: &Messages) {
        match record {
            Record::Fact(fact) => self.has_resent |= matches!(**fact, Fact::Resends { .. }),
            Record::Body { id, annotations, bytes } => {
                self.bodies
                    .extend(messages.read_stored(bytes.clone(), *annotations).map(|number| (*id, number)));
            }
            Record::Stored { store, event } => {
                if let Some(number) = self.number_of(event) {
                    self.held.insert((*store, event.id), (number, None));
                    self.arrived.entry(number).or_insert(self.written.len() as u64);
                }
            }
            Record::Removed { store, ids, .. } => {
                let is_named = |id| ids.iter().any(|&(first, last)| (first..=last).contains(&id));
                self.held.retain(|(of, id), _| of != store || !is_named(*id));
            }
            Record::StoreCreated { store, name, .. } => drop(self.stores.insert(*store, name.clone())),
            Record::BrokerCreated { id } => self.id = *id,
            Record::BrokerKnown { id, name, .. } => drop(self.brokers.insert(*id, name.clone())),
            Record::StoreDeleted { store } => self.held.retain(|(of, _), _| of != store),
            Record::FlowMade { flow, queue, sent, .. } => {
                self.flows.insert(*flow, (*queue, *sent));
                self.highest_given.remove(flow);
            }
            Record::NumbersUsed { flow: Some(flow), last: floor } => {
                self.flows.entry(*flow).and_modify(|(_, last)| *last = *floor.max(last));
            }
            Record::Given { flow, number, event } => {
                let Some((queue, last)) = self.flows.get_mut(flow) else { return };
                // A sender that backs some messages out records the others again.
                let highest = self.highest_given.entry(*flow).or_default();
                *highest = *number.max(highest);
                *last = *highest;
                self.held.entry((*queue, *event)).and_modify(|(_, given)| *given = Some(*flow));
            }
            Record::Answered { flow, .. } => {
                for (_, given) in self.held.values_mut() {
                    given.take_if(|given| given == flow);
                }
            }
            _ => {}
        }
    }

    /// Checks a record by itself. This holds for old copies too.
    fn check(&self, record: &Record) -> Result<(), Violation> {
        match record {
            Record::Answered { flow, stored }
                if self.flows.get(flow).is_some_and(|(_, last)| stored > last) =>
            {
                Err(Violation::new("numbers", format!("number {stored} is believed, and was not given")))
            }
            Record::Stored { event, .. } => {
                let transit = event.extra.as_ref().and_then(|extra| extra.transit.as_ref());
                let path = transit.map_or(&[][..], |transit| &transit.path);
                // A broker that has only relayed a resent publication may get it for its subscribers too.
                let visits =
                    if event.extra.as_ref().is_some_and(|extra| extra.interest_hops > 0) { 2 } else { 1 };
                if path.iter().any(|broker| path.iter().filter(|it| *it == broker).count() > visits) {
                    return Err(Violation::new("path", format!("a message came through {path:?}")));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Checks a record against the broker that sends to this one.
    fn check_taken(&self, record: &Record, sender: &Self) -> Result<(), Violation> {
        let Record::Stored { event, .. } = record else { return Ok(()) };
        let is_given = |number| sender.held.values().any(|(held, given)| *held == number && given.is_some());
        match self.number_of(event).filter(|number| !self.arrived.contains_key(number) && !is_given(*number))
        {
            Some(number) => {
                Err(Violation::new("holder", format!("message {number} is taken, and not given")))
            }
            None => Ok(()),
        }
    }

    /// Checks a record against the broker that this one sends to. `later` is the rest of its step.
    fn check_given(&self, record: &Record, later: &[Record], receiver: &Self) -> Result<(), Violation> {
        let is_there =
            |number: &u64| receiver.arrived.get(number).is_some_and(|step| *step <= receiver.durable);
        let broken = match record {
            Record::Removed { store, ids, why: Removal::Forwarded, .. } => {
                let mut gone =
                    ids.iter().flat_map(|&(first, last)| self.held.range((*store, first)..=(*store, last)));
                gone.find(|(_, (number, _))| !is_there(number)).map(|(_, (number, _))| {
                    ("numbers", format!("message {number} is forgotten, and not on the neighbour's disk"))
                })
            }
            Record::Answered { flow, .. } => {
                // A sender that backs some messages out records the others again, under their old numbers.
                let highest = self.highest_given.get(flow).copied().unwrap_or(0);
                let stays = |id: EventId| {
                    later.iter().any(|it| {
                        matches!(it, Record::Given { flow: to, number, event } if (to, *event) == (flow, id) && *number <= highest)
                    })
                };
                let freed = self.held.iter().find(|((_, id), (number, given))| {
                    *given == Some(*flow) && is_there(number) && !stays(*id)
                });
                freed.map(|(_, (number, _))| {
                    ("holder", format!("message {number} is free, and the neighbour has it"))
                })
            }
            _ => None,
        };
        broken.map_or(Ok(()), |(rule, text)| Err(Violation::new(rule, text)))
    }
}

/// Checks a step of one broker, and enters it in its account. After a restore the neighbours' records no longer agree.
pub(super) fn check_step(network: &mut Network, at: usize, payload: Vec<u8>) -> Result<(), Violation> {
    let is_row = network.names == super::names(network.names.len());
    let Network { accounts, messages, restores, ledger, .. } = network;
    let records = accounts[at].add(payload)?;
    for (index, record) in records.iter().enumerate() {
        let own = &accounts[at];
        match ledger {
            Some(ledger) => own.enter(record, ledger),
            None => own.check(record)?,
        }
        if is_row && restores.is_empty() {
            accounts[..at].last().map_or(Ok(()), |sender| own.check_taken(record, sender))?;
            accounts
                .get(at + 1)
                .map_or(Ok(()), |receiver| own.check_given(record, &records[index + 1..], receiver))?;
        }
        accounts[at].apply(record, messages);
    }
    Ok(())
}
