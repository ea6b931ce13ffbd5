//! One connection with a producer and a consumer for each destination, and the ledger of what the broker owes them.

use crate::check::Violation;
use crate::random::Random;
use crate::sites::hosted::{Serving, message, number_of};
use postroad_durable::ConnIds;
use postroad_engine::{
    Client, Command, ConnId, ConsumerKey, ConsumerSource, ConsumerSpec, Delivery, Effect, LinkNo,
    ProducerKey, ProducerTarget, Publication, Settlement, TxnEnd, TxnNo,
};
use postroad_model::address::Address;
use postroad_model::annotations::Delay;
use std::collections::BTreeMap;

pub(super) const DESTINATIONS: usize = 4;
const NAMES: [&str; DESTINATIONS] = ["expiring", "transacted", "delayed", "topic://subscribed"];
const EXPIRING: usize = 0;
const TRANSACTED: usize = 1;
const DELAYED: usize = 2;
const SUBSCRIBED: usize = 3;
/// Links below this number are producers, and the next ones consumers.
const CONSUMERS: u32 = 4;
const COORDINATOR: LinkNo = LinkNo(8);
/// The longest delay, and a time to live that is longer than any run, in milliseconds.
const DELAY_MS: u64 = 20_000;
const TTL_MS: u32 = 3_600_000;

pub(super) const fn name_of(destination: usize) -> &'static str {
    NAMES[destination]
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    destination: usize,
    size: u64,
    /// The monotonic time before which it must not be delivered.
    due: u64,
    is_delivered: bool,
}

/// The links of one destination.
#[derive(Debug, Default)]
struct Links {
    producer: Option<ProducerKey>,
    credit: u64,
    /// The numbers of the sent messages by tag; `None` in a transaction.
    sent: Vec<Option<u64>>,
    consumer: Option<ConsumerKey>,
    /// Deliveries, and those among them whose acknowledgements are confirmed.
    taken: u64,
    settled: u64,
}

#[derive(Debug)]
pub(super) struct Clients {
    pub(super) is_sending: bool,
    pub(super) draining: Option<usize>,
    pub(super) confirmed: u64,
    pub(super) delivered: u64,
    largest: u64,
    /// The clock may step, so that delays are checked against the monotonic one.
    checks_delays: bool,
    conn: ConnId,
    term: Option<u64>,
    links: [Links; DESTINATIONS],
    /// All messages, by their numbers.
    sent: Vec<Sent>,
    /// The confirmed messages of each destination that were not delivered, with their sizes.
    owed: [BTreeMap<u64, u64>; DESTINATIONS],
    owed_bytes: u64,
}

impl Clients {
    pub(super) fn new(largest: u64, checks_delays: bool) -> Self {
        // The first connection of a leader belongs to its own world.
        let mut ids = ConnIds::default();
        ids.take();
        Self {
            is_sending: false,
            draining: None,
            confirmed: 0,
            delivered: 0,
            largest,
            checks_delays,
            conn: ids.take(),
            term: None,
            links: Default::default(),
            sent: Vec::new(),
            owed: Default::default(),
            owed_bytes: 0,
        }
    }

    pub(super) const fn stored_bytes(&self) -> u64 {
        self.owed_bytes
    }

    pub(super) fn is_drained(&self, destination: usize) -> bool {
        self.owed[destination].is_empty() && self.links[destination].settled == self.links[destination].taken
    }

    /// Takes the broker's effects, and sends the commands of one tick.
    pub(super) fn act(&mut self, serving: Serving<'_>, random: &mut Random) -> Result<(), Violation> {
        let Serving { engine, effects, term, now } = serving;
        let mut commands = Vec::new();
        if self.term.replace(term) != Some(term) {
            engine.register(self.conn, ());
            self.connect(&mut commands);
        }
        for effect in effects {
            self.hear(effect, now.mono, random, &mut commands)?;
        }
        // A publication without a subscription would be dropped.
        if self.is_sending && self.links[SUBSCRIBED].consumer.is_some() {
            for _ in 0..(6_000 / self.largest).max(1) {
                for destination in [EXPIRING, DELAYED, SUBSCRIBED] {
                    commands.extend(self.publish(destination, None, now.mono, random));
                }
                commands.push(Command::Declare { conn: self.conn, link: COORDINATOR, tag: u64::MAX });
            }
        }
        if let Some(Links { consumer: Some(consumer), taken, .. }) = self.draining.map(|at| &self.links[at]) {
            commands.push(Command::Credit { consumer: *consumer, limit: taken + 40, drain: false });
        }
        commands.into_iter().for_each(|command| engine.handle(now, command));
        Ok(())
    }

    fn connect(&mut self, commands: &mut Vec<Command>) {
        self.links = Default::default();
        let conn = self.conn;
        let client = Client {
            id: "guest".into(),
            user: "u".into(),
            address: "pipe".into(),
            protocol: "amqp",
            sole: false,
            checks_user_id: false,
        };
        commands.push(Command::Connect { conn, client });
        for (link, name) in (0..).zip(NAMES) {
            let address = Address::parse(name, None).expect("this is an address");
            let mut spec = Box::new(ConsumerSpec::new(ConsumerSource::Address(address.clone())));
            spec.durable = (name == NAMES[SUBSCRIBED]).then(|| "s".to_owned());
            commands.push(Command::OpenConsumer { conn, link: LinkNo(CONSUMERS + link), spec });
            commands.push(Command::OpenProducer {
                conn,
                link: LinkNo(link),
                target: Box::new(ProducerTarget::Address(address)),
            });
        }
    }

    fn publish(
        &mut self,
        destination: usize,
        txn: Option<TxnNo>,
        now: u64,
        random: &mut Random,
    ) -> Option<Command> {
        let links = &mut self.links[destination];
        let (number, tag) = (self.sent.len() as u64, links.sent.len() as u64);
        let producer = links.producer.filter(|_| tag < links.credit)?;
        let size = random.range(self.largest / 4, self.largest);
        let delay = if destination == DELAYED { random.range(1, DELAY_MS) } else { 0 };
        let mut message = message(number, size);
        message.delay = (delay > 0).then_some(Delay::For(delay));
        message.ttl_ms = matches!(destination, EXPIRING | DELAYED).then_some(TTL_MS);
        links.sent.push(txn.is_none().then_some(number));
        self.sent.push(Sent { destination, size, due: now + delay, is_delivered: false });
        Some(Command::Publish { producer, tag, message, settled: false, txn })
    }

    fn hear(
        &mut self,
        effect: Effect,
        now: u64,
        random: &mut Random,
        commands: &mut Vec<Command>,
    ) -> Result<(), Violation> {
        match effect {
            Effect::ProducerOpened { link, producer, credit, .. } => {
                let links = self.links_of(link);
                (links.producer, links.credit) = (Some(producer), credit);
            }
            Effect::ProducerCredit { link, limit, .. } if link != COORDINATOR => {
                self.links_of(link).credit = limit;
            }
            Effect::ConsumerOpened { link, consumer, .. } => self.links_of(link).consumer = Some(consumer),
            Effect::LinkRefused { refusal, .. } => {
                return Err(Violation::new("progress", refusal.to_string()));
            }
            // The tag of a commit is the number of its message.
            Effect::Declared { txn, .. } => {
                let (conn, number) = (self.conn, self.sent.len() as u64);
                let publish = self.publish(TRANSACTED, Some(txn), now, random);
                let (tag, end) =
                    if publish.is_some() { (number, TxnEnd::Commit) } else { (u64::MAX, TxnEnd::RollBack) };
                commands.extend(publish);
                commands.push(Command::Discharge { conn, link: COORDINATOR, tag, txn, end });
            }
            Effect::Published { link, first, last, outcome: Publication::Accepted, .. } => {
                for tag in (first..=last).filter(|tag| *tag != u64::MAX) {
                    let number =
                        if link == COORDINATOR { Some(tag) } else { self.links_of(link).sent[index(tag)] };
                    number.into_iter().for_each(|number| self.note_confirmed(number));
                }
            }
            Effect::Deliver(delivery) => self.take(&delivery, now, commands)?,
            Effect::Settled { link, first, last, .. } => self.links_of(link).settled += last - first + 1,
            _ => {}
        }
        Ok(())
    }

    fn note_confirmed(&mut self, number: u64) {
        let Sent { destination, size, is_delivered, .. } = self.sent[index(number)];
        if !is_delivered {
            self.owed[destination].insert(number, size);
            self.owed_bytes += size;
        }
        self.confirmed += 1;
    }

    /// Acknowledges a delivery in a step of its own.
    fn take(&mut self, delivery: &Delivery, now: u64, commands: &mut Vec<Command>) -> Result<(), Violation> {
        let number = number_of(delivery.message.bytes());
        let Sent { destination, due, .. } = self.sent[index(number)];
        self.sent[index(number)].is_delivered = true;
        self.owed_bytes -= self.owed[destination].remove(&number).unwrap_or(0);
        if self.checks_delays && now < due {
            let text = format!("message {number} came {} ms before the end of its delay", due - now);
            return Err(Violation::new("delivery time", text));
        }
        self.delivered += 1;
        let links = self.links_of(delivery.link);
        links.taken += 1;
        let (first, last, outcome) = (delivery.tag, delivery.tag, Settlement::Accepted);
        let settle = |consumer| Command::Settle { consumer, first, last, outcome, confirm: true, txn: None };
        commands.extend(links.consumer.map(settle));
        commands.push(Command::Written { conn: self.conn, bytes: delivery.weight() as u64 });
        Ok(())
    }

    fn links_of(&mut self, link: LinkNo) -> &mut Links {
        &mut self.links[(link.0 % CONSUMERS) as usize]
    }
}

fn index(number: u64) -> usize {
    usize::try_from(number).expect("a run has few messages")
}
