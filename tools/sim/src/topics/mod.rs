//! One broker with users who publish to topics and subscribe to filters, while rights change and the broker dies. Rights change
//! only while nothing is under way, so that they are known for each message.

mod play;
mod virtual_topics;

use crate::broker::Input;
use crate::check::listeners::Heard;
use crate::check::rights::{self, Entries, Person};
use crate::check::{Violation, recovery};
use crate::client::{Client, Held, Place, Saw};
use crate::line::Line;
use crate::messages::Messages;
use crate::network::node::Node;
use crate::profile::Feature;
use crate::random::Random;
use crate::run::{Outcome, Plan, caught};
use crate::world::Tally;
use postroad_amqp::LinkId;
use postroad_engine::Now;
use postroad_engine::admin::Request;
use postroad_model::definition::Right;
use postroad_model::refusal::Code;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Users. Each has a client id of its own, and a group.
const USERS: [(&str, &str); 4] = [("ann", "fans"), ("bob", "fans"), ("cid", "press"), ("dan", "press")];
/// Topics on which they publish.
const TOPICS: [&str; 8] = ["t", "t/a", "t/b", "t/a/x", "t/a/y", "u/a", "u//x", "u"];
/// Filters to which they subscribe.
const FILTERS: [&str; 7] = ["t/#", "+/a", "#", "t/+/x", "u/#", "#/x", "t/a/#"];

/// A message that somebody published.
#[derive(Clone, Copy, Debug)]
struct Publication {
    /// The seat of who published it.
    by: usize,
    topic: &'static str,
    durable: bool,
}

/// A durable subscription: whose it is, and the number of its filter.
type Listener = (usize, usize);

/// The broker, its users, and what is known of them.
#[derive(Debug)]
struct Hall {
    random: Random,
    feature_random: Random,
    now: Now,
    node: Node,
    seats: [Option<(Client, Line)>; USERS.len()],
    messages: Messages,
    publications: Vec<Publication>,
    confirmed: BTreeSet<u64>,
    /// Of each subscription the first message that it is to have, and what it had.
    listeners: BTreeMap<Listener, (u64, Heard)>,
    /// Durable subscriptions for which somebody asked.
    subscribed: BTreeSet<Listener>,
    /// The entries, each time from this message on.
    rights: Vec<(u64, Entries)>,
    /// The queues of virtual topics, each with the first message that it is to have.
    virtual_queues: BTreeMap<&'static str, u64>,
    /// Requests of operators that were answered.
    answered: u64,
    tally: Tally,
    digest: u64,
    trace: VecDeque<String>,
    trace_lines: usize,
}

/// Runs a plan. A run that breaks a promise is run again with a trace.
#[must_use]
pub fn run(plan: &Plan) -> Outcome {
    let outcome = attempt(plan, 0);
    if outcome.violation.is_none() { outcome } else { attempt(plan, plan.trace) }
}

fn attempt(plan: &Plan, trace_lines: usize) -> Outcome {
    let mut random = Random::new(plan.seed);
    let mut node = Node::new("A", plan, &mut random);
    if plan.profile.has(Feature::VirtualTopics) {
        virtual_topics::configure(node.settings(), plan.sabotage);
    }
    let mut hall = Hall {
        random,
        feature_random: Random::for_features(plan.seed),
        now: Now { wall: 1_000_000, mono: 0 },
        node,
        seats: Default::default(),
        messages: Messages::new(plan.sabotage),
        publications: Vec::new(),
        confirmed: BTreeSet::new(),
        listeners: BTreeMap::new(),
        subscribed: BTreeSet::new(),
        rights: Vec::new(),
        virtual_queues: BTreeMap::new(),
        answered: 0,
        tally: Tally::default(),
        digest: plan.seed,
        trace: VecDeque::new(),
        trace_lines,
    };
    let result = caught(|| play::play(&mut hall, plan));
    let violation = result.err().map(|violation| (violation, hall.trace.iter().cloned().collect()));
    Outcome { tally: hall.tally, digest: hall.digest, violation }
}

const fn person(seat: usize) -> Person<'static> {
    let (user, group) = USERS[seat];
    Person { user, group }
}

/// The levels of a filter before its first wildcard.
fn root(filter: &str) -> String {
    let levels = filter.split('/').take_while(|level| !matches!(*level, "+" | "#"));
    levels.collect::<Vec<_>>().join("/")
}

impl Hall {
    fn note(&mut self, line: impl FnOnce() -> String) {
        if self.trace_lines > 0 {
            if self.trace.len() == self.trace_lines {
                self.trace.pop_front();
            }
            self.trace.push_back(format!("{:>8} ms  {}", self.now.mono, line()));
        }
    }

    fn mix(&mut self, number: u64) {
        self.digest = (self.digest ^ number).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(5);
    }

    /// The entries that counted when a message was sent.
    fn rights_of(&self, number: u64) -> &Entries {
        let at = self.rights.partition_point(|(from, _)| *from <= number);
        &self.rights[at - 1].1
    }

    /// One turn of the broker; whether it has more to do.
    fn turn(&mut self, inputs: usize, tasks: usize) -> Result<bool, Violation> {
        let now = self.now;
        let Some(broker) = &mut self.node.broker else { return Ok(false) };
        match broker.turn(now, inputs, tasks) {
            Ok(more) => self.after_turn().map(|()| more),
            Err(_) => {
                self.kill();
                Ok(true)
            }
        }
    }

    /// One piece of the disk's work, or all of it.
    fn disk_work(&mut self, all: bool) -> Result<(), Violation> {
        let Some(broker) = &mut self.node.broker else { return Ok(()) };
        let worked = if all { broker.disk_idle() } else { broker.disk_work(&mut self.random).map(drop) };
        match worked {
            Ok(()) => self.after_turn(),
            Err(_) => {
                self.kill();
                Ok(())
            }
        }
    }

    fn after_turn(&mut self) -> Result<(), Violation> {
        let Some(broker) = &mut self.node.broker else { return Ok(()) };
        if let Some(text) = broker.difference() {
            return Err(Violation::new("twin run", text));
        }
        let (fresh, ready) = (std::mem::take(&mut broker.fresh), std::mem::take(&mut broker.ready));
        for answer in std::mem::take(&mut broker.answers) {
            // What was deleted before the broker died is not there to be deleted again.
            let is_gone = |code| matches!(code, Code::AuthorityNotFound | Code::UnknownQueue);
            if let Some(refusal) = answer.err().filter(|refusal| !is_gone(refusal.code)) {
                return Err(Violation::new("definitions", refusal.to_string()));
            }
            self.answered += 1;
        }
        for payload in fresh {
            self.tally.steps += 1;
            self.mix(recovery::hash(&payload));
        }
        for (conn, effects) in ready {
            let mut lines = self.seats.iter_mut().flatten().map(|(_, line)| line);
            if let Some(line) = lines.find(|line| line.end.conn == conn) {
                line.end.deliver(effects);
            }
        }
        Ok(())
    }

    /// The broker dies, and all connections with it.
    fn kill(&mut self) {
        self.tally.crashes += 1;
        self.note(|| "the broker dies".into());
        self.node.die(&mut self.random);
        self.seats = Default::default();
    }

    /// Starts the broker, if it does not run. It reads its users from the configuration before anybody comes.
    fn revive(&mut self) -> Result<(), Violation> {
        if self.node.broker.is_none() {
            self.node.start(&mut self.random, self.now.wall)?;
            let people = USERS.map(|(user, group)| (user.to_owned(), vec![group.to_owned()]));
            self.node.push(Input::Admin(Box::new(Request::SetUsers(Some(people.into())))));
            // As in the server, no task runs before that.
            self.turn(1, 0)?;
        }
        Ok(())
    }

    /// A user logs in.
    fn connect(&mut self, seat: usize) {
        if self.node.broker.is_none() || self.seats[seat].is_some() {
            return;
        }
        let conn = self.node.conns.take();
        self.node.push(Input::Register(conn));
        let client = Client::of_user(USERS[seat].0, self.now.mono);
        self.seats[seat] = Some((client, Line::new(conn, &self.node.adapter, self.now.mono)));
        self.note(|| format!("{} connects", USERS[seat].0));
    }

    /// A connection is lost.
    fn lose(&mut self, seat: usize) {
        let Some((_, mut line)) = self.seats[seat].take() else { return };
        let mut commands = Vec::new();
        line.end.lost(&mut commands);
        self.node.push(Input::Commands(commands));
        self.node.push(Input::Unregister(line.end.conn));
        self.node.conns.give_back(line.end.conn);
        self.note(|| format!("{} is cut off", USERS[seat].0));
    }

    /// Moves bytes of one connection, and takes in what its user learned; whether anything moved.
    fn carry(&mut self, seat: usize) -> Result<bool, Violation> {
        let (mono, mut commands) = (self.now.mono, Vec::new());
        let Some((client, line)) = &mut self.seats[seat] else { return Ok(false) };
        let mut moved = line.client_side(mono, &mut self.random, &mut client.amqp);
        moved |= line.broker_side(mono, &mut self.random, &mut commands);
        if !commands.is_empty() {
            moved = true;
            self.node.push(Input::Commands(commands));
        }
        let mut over = false;
        while let Some(saw) = self.seats[seat].as_mut().and_then(|(client, _)| client.poll()) {
            match saw {
                Saw::Confirmed { number, .. } => self.sent(seat, number, true)?,
                Saw::Refused { number } => self.sent(seat, number, false)?,
                Saw::Delivered { link, delivery, payload, .. } => {
                    self.delivered(seat, (link, delivery), &payload)?;
                }
                Saw::Over => over = true,
                gone @ Saw::LinkGone { .. } => self.note(|| format!("{}: {gone:?}", USERS[seat].0)),
                Saw::AckConfirmed { .. } | Saw::Ended { .. } => {}
            }
        }
        self.begin_listening(seat)?;
        if over {
            self.lose(seat);
        }
        Ok(moved)
    }

    /// Subscriptions that are there now get what is published from now on.
    fn begin_listening(&mut self, seat: usize) -> Result<(), Violation> {
        let next = self.messages.len();
        let Some((client, _)) = &mut self.seats[seat] else { return Ok(()) };
        let fresh =
            client.receivers.iter_mut().filter(|receiver| receiver.attached && receiver.since.is_none());
        let places: Vec<Place> = fresh
            .map(|receiver| {
                receiver.since = Some(next);
                receiver.wanted.place.clone()
            })
            .collect();
        for place in places {
            self.note(|| format!("{} listens at {place:?}", USERS[seat].0));
            let (Place::Object(address, ..) | Place::Volatile(address)) = &place else { continue };
            let filter = address.strip_prefix("topic://").unwrap_or_default().to_owned();
            let (_, entries) = self.rights.last().cloned().unwrap_or_default();
            rights::check(&entries, person(seat), Right::Receive, &root(&filter), true)?;
            let number = FILTERS.iter().position(|known| *known == filter);
            if let (Place::Object(..), Some(number)) = (place, number) {
                self.listeners.entry((seat, number)).or_insert_with(|| (next, Heard::default()));
            }
        }
        Ok(())
    }

    fn publication(&self, number: u64) -> Option<Publication> {
        self.publications.get(usize::try_from(number).ok()?).copied()
    }

    /// A user learns what became of a message.
    fn sent(&mut self, seat: usize, number: u64, accepted: bool) -> Result<(), Violation> {
        self.mix(number << 1 | u64::from(accepted));
        let Some(Publication { topic, durable, .. }) = self.publication(number) else { return Ok(()) };
        self.note(|| format!("message {number} on {topic}: accepted {accepted}"));
        rights::check(self.rights_of(number), person(seat), Right::Send, topic, accepted)?;
        if accepted && durable {
            self.tally.confirmed += 1;
            self.confirmed.insert(number);
        }
        Ok(())
    }

    fn delivered(
        &mut self,
        seat: usize,
        (link, delivery): (LinkId, u64),
        payload: &[u8],
    ) -> Result<(), Violation> {
        let received = self.messages.read(payload).map_err(|text| Violation::new("content", text))?;
        let number = received.number;
        self.tally.delivered += 1;
        let Some(Publication { by, topic, .. }) = self.publication(number) else { return Ok(()) };
        let receiver = self.seats[seat].as_mut().and_then(|(client, _)| client.receiver(link));
        let Some(receiver) = receiver else { return Ok(()) };
        receiver.held.insert(delivery, Held { number, event: received.event });
        let place = receiver.wanted.place.clone();
        let (Place::Object(address, ..) | Place::Volatile(address)) = &place else { return Ok(()) };
        let filter = address.strip_prefix("topic://").unwrap_or_default().to_owned();
        self.note(|| format!("{} gets message {number} on {topic} by {filter}", USERS[seat].0));
        rights::check(self.rights_of(number), person(seat), Right::Receive, topic, true)?;
        let of_filter = FILTERS.iter().position(|known| *known == filter);
        match (place, of_filter) {
            (Place::Object(..), Some(of_filter)) => {
                // Later messages of other senders may have reached the broker before the subscription began.
                let next = self.messages.len();
                let known =
                    self.listeners.entry((seat, of_filter)).or_insert_with(|| (next, Heard::default()));
                known.1.hear(&filter, topic, number, by)
            }
            _ => Heard::default().hear(&filter, topic, number, by),
        }
    }
}
