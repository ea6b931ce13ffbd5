//! The delivery rules for queues that several brokers share:
//!
//! - **delivered**: each confirmed message reaches a consumer of its queue, and a publication one of each virtual topic's queue;
//! - **once**: a message does not come again after its acknowledgement was confirmed;
//! - **order of a key**: the messages of a group or an exclusive queue first come in the order of their entry broker (NET-1307);
//! - **progress**: while a hub is away, only messages that it may hold the sole copy of wait, and those behind them (NET-1308).

use super::Network;
use crate::check::Violation;
use crate::client::{Held, Place, Saw};
use crate::messages::Messages;
use postroad_engine::Effect;
use std::collections::{BTreeMap, BTreeSet};

/// A message that a client has sent.
#[derive(Debug)]
struct Sent {
    /// The broker that took it from its client.
    entry: usize,
    /// The queues that are to get it.
    queues: &'static [&'static str],
    /// Its group, or a blank for an exclusive queue.
    key: Option<String>,
    is_confirmed: bool,
}

/// The deliveries of one queue.
#[derive(Debug, Default)]
struct Queue {
    delivered: BTreeSet<u64>,
    /// Messages whose acknowledgement was confirmed.
    consumed: BTreeSet<u64>,
    /// The latest message of each key, entry broker and part.
    latest: BTreeMap<(String, usize, Option<&'static str>), Dispatch>,
}

/// A message that a broker has sent to a consumer.
#[derive(Clone, Copy, Debug)]
struct Dispatch {
    number: u64,
    at: usize,
    /// Its position among the dispatches of all brokers.
    position: u64,
}

impl Dispatch {
    /// Whether a later message has come first. Consumers at two brokers may read at different speeds, so there the dispatch counts.
    const fn is_overtaken_by(self, other: Self) -> bool {
        other.number > self.number && (other.at == self.at || other.position <= self.position)
    }
}

/// The knowledge of all clients.
#[derive(Debug, Default)]
pub(super) struct Deliveries {
    sent: BTreeMap<u64, Sent>,
    queues: BTreeMap<String, Queue>,
    /// The messages that each broker has sent to a consumer, and that have not arrived there, with [`Dispatch::position`].
    in_flight: BTreeMap<(usize, u64), u64>,
    dispatches: u64,
    /// The messages whose order is not checked: a crash has cut off their first delivery, or they are in two parts.
    unordered: BTreeSet<u64>,
    /// The broker that held each message of a divided key when its entry broker was lost.
    parts: BTreeMap<u64, &'static str>,
}

impl Deliveries {
    /// Notes the deliveries among the effects of a broker.
    pub(super) fn note_effects(&mut self, at: usize, effects: &[Effect], messages: &Messages) {
        for effect in effects {
            // The client reports a message that can't be read.
            if let Effect::Deliver(delivery) = effect
                && let Ok(received) = messages.read(&delivery.message.bare())
            {
                self.dispatches += 1;
                self.in_flight.insert((at, received.number), self.dispatches);
            }
        }
    }

    pub(super) fn note_crash(&mut self, at: usize) {
        self.unordered
            .extend(self.in_flight.extract_if(.., |(it, _), _| *it == at).map(|((_, number), _)| number));
    }

    /// An entry broker is lost, and each other broker holds these messages. Only the entry broker could merge the parts of a key.
    pub(super) fn note_lost_entry(&mut self, entry: usize, held: &[(&'static str, BTreeSet<u64>)]) {
        let mut parts = BTreeMap::<_, BTreeMap<&str, Vec<u64>>>::new();
        for (broker, number) in held.iter().flat_map(|(at, numbers)| numbers.iter().map(move |it| (*at, *it)))
        {
            if let Some(sent) = self.sent.get(&number).filter(|sent| sent.entry == entry) {
                parts.entry((sent.queues, &sent.key)).or_default().entry(broker).or_default().push(number);
            }
        }
        for (broker, numbers) in parts.into_values().filter(|parts| parts.len() > 1).flatten() {
            let in_two = numbers.into_iter().filter(|number| self.parts.insert(*number, broker).is_some());
            self.unordered.extend(in_two);
        }
    }

    pub(super) fn note_sent(
        &mut self,
        number: u64,
        entry: usize,
        queues: &'static [&'static str],
        key: Option<String>,
    ) {
        self.sent.insert(number, Sent { entry, queues, key, is_confirmed: false });
    }

    /// These messages were on a lost disk or are dead letters, so no consumer is owed them.
    pub(super) fn excuse(&mut self, numbers: &BTreeSet<u64>) {
        self.sent
            .iter_mut()
            .filter(|(it, _)| numbers.contains(it))
            .for_each(|(_, it)| it.is_confirmed = false);
    }

    /// Checks the messages that have a key. A hub that was lost at rest holds the sole copy of none.
    pub(super) fn check_progress(&self) -> Result<(), Violation> {
        self.check_arrivals("progress", |sent| sent.key.is_some())
    }

    pub(super) fn is_confirmed(&self, number: u64) -> bool {
        self.sent.get(&number).is_some_and(|sent| sent.is_confirmed)
    }

    /// Whether a consumer of a queue has had a message.
    pub(super) fn has_delivered(&self, name: &str, number: u64) -> bool {
        self.queues.get(name).is_some_and(|queue| queue.delivered.contains(&number))
    }

    pub(super) fn entry_of(&self, number: u64) -> Option<usize> {
        self.sent.get(&number).map(|sent| sent.entry)
    }

    fn check_delivery(&mut self, name: &str, dispatch: Dispatch) -> Result<(), Violation> {
        let number = dispatch.number;
        let Some(sent) = self.sent.get(&number).filter(|sent| sent.queues.contains(&name)) else {
            return Err(Violation::new("content", format!("message {number} was not sent to {name}")));
        };
        let queue = self.queues.entry(name.to_owned()).or_default();
        if queue.consumed.contains(&number) {
            let text =
                format!("message {number} of {name} comes again after its acknowledgement was confirmed");
            return Err(Violation::new("once", text));
        }
        let is_first = queue.delivered.insert(number) && !self.unordered.contains(&number);
        let Some(key) = sent.key.as_ref().filter(|_| is_first) else { return Ok(()) };
        let part = self.parts.get(&number).copied();
        let latest = queue.latest.entry((key.clone(), sent.entry, part)).or_insert(dispatch);
        if dispatch.is_overtaken_by(*latest) {
            let text =
                format!("message {number} of {name} with key '{key}' comes behind message {}", latest.number);
            return Err(Violation::new("order of a key", text));
        }
        if number > latest.number {
            *latest = dispatch;
        }
        Ok(())
    }

    pub(super) fn check_all_delivered(&self) -> Result<(), Violation> {
        self.check_arrivals("delivered", |_| true)
    }

    fn check_arrivals(&self, rule: &'static str, is_due: fn(&Sent) -> bool) -> Result<(), Violation> {
        for (number, sent) in self.sent.iter().filter(|(_, sent)| sent.is_confirmed && is_due(sent)) {
            if let Some(name) = sent.queues.iter().find(|name| !self.has_delivered(name, *number)) {
                let text = format!("message {number} was confirmed, and no consumer of {name} gets it");
                return Err(Violation::new(rule, text));
            }
        }
        Ok(())
    }
}

/// Takes in what the client at a broker has learned.
pub(super) fn observe(network: &mut Network, at: usize, saw: Saw) -> Result<(), Violation> {
    let broker = network.names[at];
    let (Some(deliveries), Some((client, _))) = (&mut network.deliveries, &mut network.seats[at].live) else {
        return Ok(());
    };
    match saw {
        Saw::Confirmed { number, store } => {
            deliveries.sent.entry(number).and_modify(|sent| sent.is_confirmed = true);
            network.confirmed(number, &store);
        }
        Saw::Delivered { link, delivery, payload, .. } => {
            let number =
                network.messages.read(&payload).map_err(|text| Violation::new("content", text))?.number;
            let position = deliveries.in_flight.remove(&(at, number)).unwrap_or(deliveries.dispatches);
            if client.is_leaving(link) {
                // The broker takes back what reaches a link that is being detached, and no application sees it.
                return Ok(());
            }
            let Some(receiver) = client.receiver(link) else { return Ok(()) };
            if let Place::Object(_, _, name) = &receiver.wanted.place
                && receiver.held.values().any(|held| held.number == number)
            {
                return Err(Violation::new(
                    "once",
                    format!("a consumer of {name} holds message {number} twice"),
                ));
            }
            receiver.held.insert(delivery, Held { number, event: None });
            let (Place::Queue(name) | Place::Object(_, _, name)) = receiver.wanted.place.clone() else {
                return Ok(());
            };
            let checked = deliveries.check_delivery(&name, Dispatch { number, at, position });
            network.tally.delivered += 1;
            network.note(|| format!("a consumer of {name} at {broker} gets message {number}"));
            checked?;
        }
        Saw::AckConfirmed { place: Place::Queue(name) | Place::Object(_, _, name), held, .. } => {
            deliveries.queues.entry(name).or_default().consumed.insert(held.number);
        }
        Saw::Refused { number } => {
            return Err(Violation::new("sending", format!("message {number} is refused")));
        }
        Saw::Over | Saw::LinkGone { orderly: false, .. } => {
            return Err(Violation::new("clients", format!("{broker} ends a connection or a link: {saw:?}")));
        }
        Saw::AckConfirmed { .. } | Saw::LinkGone { .. } | Saw::Ended { .. } => {}
    }
    Ok(())
}
