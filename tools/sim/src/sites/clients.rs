//! The clients of a leader: a producer, a consumer and an XA transaction manager, with a ledger of what they were told.

use super::machine::{Leader, clocks};
use crate::check::Violation;
use crate::random::Random;
use postroad_durable::{ConnIds, DurableEngine};
use postroad_engine::{
    Client, Command, ConnId, ConsumerKey, ConsumerSource, ConsumerSpec, Delivery, Effect, LinkNo,
    ProducerKey, ProducerTarget, Publication, Settlement, TxnNo, XaAnswer, XaOrder, Xid,
};
use postroad_model::address::Address;
use postroad_model::message::Incoming;
use std::collections::{BTreeMap, BTreeSet};

/// The tag of orders whose answers don't matter.
const UNHEEDED: u64 = 0;
/// Milliseconds without a delivery after which the queue counts as empty.
const QUIET_MS: u64 = 3_000;

/// The knowledge of all clients. A message is a number, and so is the branch that sends it.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    next: u64,
    /// Messages are large, so that a standby soon lags by more than its leader has in memory.
    pub(super) is_heavy: bool,
    /// Nothing is sent any more, and everything is consumed.
    pub(super) is_ending: bool,
    /// The number of messages that the consumer leaves in the queue. Without it, the backlog grows slowly.
    pub(super) backlog: Option<u64>,
    /// The number of messages that the producer sends ahead of its confirmations. Without it, only credit limits them.
    pub(super) window: Option<usize>,
    /// Refusals that the producer has got.
    pub(super) refused: u64,
    confirmed: BTreeSet<u64>,
    /// The confirmed messages outside XA branches that the consumer has not seen.
    undelivered: BTreeSet<u64>,
    /// The messages of XA branches. Those that are `confirmed` are to commit.
    branches: BTreeSet<u64>,
    rolled_back: BTreeSet<u64>,
    /// The latest generation that has delivered each message.
    delivered: BTreeMap<u64, u64>,
    /// The generation that has confirmed each acknowledgement.
    done: BTreeMap<u64, u64>,
    /// The generation whose list has each message.
    pub(super) listed: BTreeMap<u64, u64>,
    /// Forced switches may lose what was confirmed.
    pub(super) may_lose: bool,
    pub(super) deliveries: u64,
}

impl Ledger {
    pub(super) fn new(is_heavy: bool) -> Self {
        Self { next: 1, is_heavy, ..Self::default() }
    }

    pub(super) fn confirmed(&self) -> u64 {
        self.confirmed.len() as u64
    }

    /// The number of confirmed messages that the consumer should take now.
    pub(super) fn surplus(&self) -> Option<u64> {
        Some((self.undelivered.len() as u64).saturating_sub(self.backlog?))
    }

    fn note_confirmed(&mut self, numbers: &[u64]) {
        self.confirmed.extend(numbers);
        self.undelivered.extend(numbers.iter().filter(|number| !self.delivered.contains_key(number)));
    }

    fn note_delivery(
        &mut self,
        delivery: &Delivery,
        generation: u64,
        is_latest: bool,
    ) -> Result<u64, Violation> {
        let number = number_of(delivery.message.bytes());
        let before = self.delivered.get(&number).copied();
        self.delivered.insert(number, generation.max(before.unwrap_or(0)));
        self.deliveries += 1;
        self.undelivered.remove(&number);
        let fault = match self.done.get(&number) {
            _ if self.branches.contains(&number) && !self.confirmed.contains(&number) => {
                "comes without a commit"
            }
            // A replaced site that is cut off knows nothing of its successor's consumers.
            _ if !is_latest => return Ok(number),
            Some(by) if *by == generation || !self.may_lose => {
                "comes again after its acknowledgement was confirmed"
            }
            _ if before.is_some() && delivery.first_acquirer && !self.branches.contains(&number) => {
                "comes again without a mark"
            }
            _ => return Ok(number),
        };
        Err(Violation::new("once", format!("message {number} {fault}")))
    }

    pub(super) fn check_end(&self) -> Result<(), Violation> {
        let is_listed = |number| self.may_lose && self.listed.contains_key(number);
        if let Some(number) =
            self.confirmed.iter().find(|number| !self.delivered.contains_key(number) && !is_listed(*number))
        {
            return Err(Violation::new("lost", format!("message {number} was confirmed, and is gone")));
        }
        // A branch that was prepared at both sites is committed at both.
        let mut plain = self.listed.iter().filter(|(number, _)| !self.branches.contains(number));
        match plain.find(|(number, generation)| self.delivered.get(number) > Some(generation)) {
            Some((number, _)) => {
                Err(Violation::new("listed", format!("message {number} is listed, and was not lost")))
            }
            None => Ok(()),
        }
    }
}

/// The number at the end of a message.
pub(crate) fn number_of(message: &[u8]) -> u64 {
    message.last_chunk().map_or(0, |number| u64::from_be_bytes(*number))
}

/// A persistent message with one data section.
pub(crate) fn message(number: u64, size: u64) -> Box<Incoming> {
    let size = u32::try_from(size).unwrap_or(0);
    let mut bytes = vec![0x00, 0x53, 0x70, 0xc0, 0x02, 0x01, 0x41, 0x00, 0x53, 0x75, 0xb0];
    bytes.extend((size + 8).to_be_bytes());
    bytes.resize(bytes.len() + size as usize, b'x');
    bytes.extend(number.to_be_bytes());
    Box::new(Incoming::parse(&bytes).expect("this is a message"))
}

fn xid(number: u64) -> Xid {
    Xid { format: 1, global: number.to_be_bytes().into(), branch: vec![1] }
}

/// The one connection of a leader.
#[derive(Debug)]
pub(super) struct Session {
    conn: ConnId,
    producer: Option<ProducerKey>,
    consumer: Option<ConsumerKey>,
    /// The producer's credit, and the consumer's.
    limits: (u64, u64),
    /// The numbers of the sent messages and of the delivered ones, by tag.
    sent: Vec<u64>,
    taken: Vec<u64>,
    /// Prepared branches that wait for their commit.
    prepared: Vec<u64>,
    active_at: u64,
}

impl Session {
    pub(super) fn open(engine: &mut DurableEngine<()>, now: u64) -> Self {
        let conn = ConnIds::default().take();
        engine.register(conn, ());
        let client = Client {
            id: "c".into(),
            user: "u".into(),
            address: "pipe".into(),
            protocol: "amqp",
            sole: false,
            checks_user_id: false,
        };
        let address = || Address::parse("q", None).expect("this is an address");
        let commands = [
            Command::Connect { conn, client },
            Command::OpenProducer {
                conn,
                link: LinkNo(0),
                target: Box::new(ProducerTarget::Address(address())),
            },
            Command::OpenConsumer {
                conn,
                link: LinkNo(1),
                spec: Box::new(ConsumerSpec::new(ConsumerSource::Address(address()))),
            },
            Command::Xa { conn, tag: UNHEEDED, order: Box::new(XaOrder::Recover) },
        ];
        commands.into_iter().for_each(|command| engine.handle(clocks(now), command));
        Self {
            conn,
            producer: None,
            consumer: None,
            limits: (0, 0),
            sent: Vec::new(),
            taken: Vec::new(),
            prepared: Vec::new(),
            active_at: now,
        }
    }

    pub(super) const fn is_quiet(&self, now: u64) -> bool {
        self.limits.1 == u64::MAX && self.prepared.is_empty() && now >= self.active_at + QUIET_MS
    }

    fn order(&self, tag: u64, order: XaOrder) -> Command {
        Command::Xa { conn: self.conn, tag, order: Box::new(order) }
    }

    fn publish(&mut self, size: u64, txn: Option<TxnNo>, ledger: &mut Ledger) -> Option<(u64, Command)> {
        let (number, tag) = (ledger.next, self.sent.len() as u64);
        let producer = self.producer.filter(|_| tag < self.limits.0 && !ledger.is_ending)?;
        ledger.next += 1;
        self.sent.push(number);
        Some((
            number,
            Command::Publish { producer, tag, message: message(number, size), settled: false, txn },
        ))
    }

    /// The manager's next orders. It commits each branch of which it has heard that it is prepared, and rolls back the others.
    fn manage(&mut self, tag: u64, answer: XaAnswer, ledger: &mut Ledger, commands: &mut Vec<Command>) {
        match answer {
            XaAnswer::InDoubt(xids) => {
                for (number, xid) in xids.into_iter().map(|xid| (number_of(&xid.global), xid)) {
                    if ledger.confirmed.contains(&number) {
                        self.prepared.push(number);
                    } else {
                        ledger.rolled_back.insert(number);
                        commands.push(self.order(UNHEEDED, XaOrder::RollBack(xid)));
                    }
                }
            }
            XaAnswer::Done if tag != UNHEEDED && !ledger.rolled_back.contains(&tag) => {
                ledger.confirmed.insert(tag);
                self.prepared.push(tag);
            }
            _ => {}
        }
    }

    /// The clients' own initiative in one tick.
    fn act(&mut self, now: u64, ledger: &mut Ledger, random: &mut Random, commands: &mut Vec<Command>) {
        for _ in 0..random.below(3) {
            let awaited = ledger.window.and_then(|window| self.sent.iter().nth_back(window));
            if awaited > ledger.confirmed.last() {
                break;
            }
            let size = if ledger.is_heavy { random.below(20_000) } else { random.below(300) };
            commands.extend(self.publish(size, None, ledger).map(|(_, command)| command));
        }
        if random.one_in(10) && self.producer.is_some() && !ledger.is_ending {
            commands.push(Command::Declare { conn: self.conn, link: LinkNo(2), tag: UNHEEDED });
        }
        // Branches stay prepared for seconds, so that switches meet them.
        for number in std::mem::take(&mut self.prepared) {
            if ledger.is_ending || random.one_in(60) {
                commands.push(self.order(UNHEEDED, XaOrder::Commit { xid: xid(number), one_phase: false }));
                self.active_at = now;
            } else {
                self.prepared.push(number);
            }
        }
        if let Some(consumer) = self.consumer.filter(|_| self.limits.1 != u64::MAX) {
            // The consumer is a little slower than the producer, so that there is a backlog.
            self.limits.1 = if ledger.is_ending {
                u64::MAX
            } else {
                self.taken.len() as u64
                    + ledger.surplus().map_or_else(|| random.below(2), |surplus| surplus.min(100))
            };
            commands.push(Command::Credit { consumer, limit: self.limits.1, drain: false });
            self.active_at = now;
        }
    }
}

impl Leader {
    /// The clients hear what the leader may tell them, and go on.
    pub(super) fn serve(
        &mut self,
        now: u64,
        is_latest: bool,
        ledger: &mut Ledger,
        random: &mut Random,
    ) -> Result<(), Violation> {
        let Self { engine, session, for_guests, .. } = self;
        let (mut effects, mut commands) = (Vec::new(), Vec::new());
        let (generation, conn) = (engine.engine().generation(), session.conn);
        engine.send_ready(|to, (), ready| {
            if to == conn { &mut effects } else { &mut *for_guests }.extend(ready);
        });
        let numbers = |all: &[u64], first: u64, last: u64| {
            (first..=last).filter_map(|tag| all.get(usize::try_from(tag).ok()?).copied()).collect::<Vec<_>>()
        };
        for effect in effects {
            match effect {
                Effect::ProducerOpened { producer, credit, .. } => {
                    (session.producer, session.limits.0) = (Some(producer), credit);
                }
                Effect::ProducerCredit { limit, .. } => session.limits.0 = limit,
                Effect::ConsumerOpened { consumer, .. } => session.consumer = Some(consumer),
                Effect::Published { first, last, outcome: Publication::Accepted, .. } => {
                    ledger.note_confirmed(&numbers(&session.sent, first, last));
                }
                Effect::Published { outcome: Publication::Refused(_), .. } => ledger.refused += 1,
                Effect::Settled { first, last, .. } => {
                    ledger.done.extend(
                        numbers(&session.taken, first, last).into_iter().map(|number| (number, generation)),
                    );
                }
                Effect::Deliver(delivery) => {
                    session.taken.push(ledger.note_delivery(&delivery, generation, is_latest)?);
                    session.active_at = now;
                    let (first, last, outcome) = (delivery.tag, delivery.tag, Settlement::Accepted);
                    let settle = |consumer| Command::Settle {
                        consumer,
                        first,
                        last,
                        outcome,
                        confirm: true,
                        txn: None,
                    };
                    commands.extend(session.consumer.map(settle));
                    commands.push(Command::Written { conn, bytes: delivery.weight() as u64 });
                }
                Effect::Declared { txn, .. } => {
                    if let Some((number, publish)) = session.publish(10, Some(txn), ledger) {
                        ledger.branches.insert(number);
                        let end = session
                            .order(UNHEEDED, XaOrder::End { xid: xid(number), txn, accepted: Vec::new() });
                        commands.extend([
                            publish,
                            end,
                            session.order(number, XaOrder::Prepare { xid: xid(number), stamp: 0 }),
                        ]);
                    }
                }
                Effect::Xa { tag, answer, .. } => session.manage(tag, *answer, ledger, &mut commands),
                _ => {}
            }
        }
        session.act(now, ledger, random, &mut commands);
        commands.into_iter().for_each(|command| engine.handle(clocks(now), command));
        Ok(())
    }
}
