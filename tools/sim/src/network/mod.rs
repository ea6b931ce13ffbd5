//! Two or three brokers in a row with everything that decides in them, and links between them. Brokers die in any write, lines are cut at one end
//! or both, stall, and bring old bytes. What was confirmed arrives once, in the order in which it was sent.
//!
//! `node` is a broker with its disk, `wire` a connection between two; `history` is what happens and what must come of it;
//! `custody` checks every step; `copies` are restores from old copies, `sabotage` is bugs that must be found.
//! `shares` is another network, with equal ways. `operators` is one whose brokers are renamed, replaced and retired, with a `ledger` of all messages.
//! `branches` has hubs and leaves whose consumers move about, and `deliveries` checks what these get. `outages` is a row with a deep backlog.
//! `order` has hubs and leaves with durable subscribers, and `changes` an operator who reorganises them.
//! `narrow` gives the lines of any of them a rate, a delay and a buffer.

mod branches;
mod changes;
mod copies;
mod custody;
mod deliveries;
pub(crate) mod history;
mod ledger;
mod narrow;
pub(crate) mod node;
mod operators;
mod order;
mod outages;
mod sabotage;
mod shares;
mod wire;

use crate::broker::Input;
use crate::check::{Violation, recovery};
use crate::client::{Client, Saw};
use crate::end::End;
use crate::line::Line;
use crate::messages::Messages;
use crate::profile::Feature;
use crate::random::Random;
use crate::run::{Outcome, Plan, caught};
use crate::world::{Tally, short};
pub use changes::Changes;
use copies::Restore;
use custody::Account;
use history::WAYS;
use node::Node;
use postroad_adapter_amqp::{Adapter, Dialled};
use postroad_amqp::InitiateSasl;
use postroad_amqp_codec::state::DeliveryState;
use postroad_durable::Dial;
use postroad_engine::admin::Response;
use postroad_engine::{Command, Now};
use postroad_model::refusal::Refusal;
use sabotage::Distortion;
use std::collections::VecDeque;
use std::sync::Arc;
use wire::Wire;

/// The names of so many brokers in a row.
const fn names(brokers: usize) -> &'static [&'static str] {
    if brokers > 2 { &["A", "M", "B"] } else { &["A", "B"] }
}

/// A client's place at a broker.
#[derive(Debug, Default)]
struct Seat {
    live: Option<(Client, Line)>,
}

/// Brokers, the lines between them, and a client at each.
#[derive(Debug)]
struct Network {
    random: Random,
    feature_random: Random,
    now: Now,
    names: &'static [&'static str],
    nodes: Vec<Node>,
    /// The records of each broker.
    accounts: Vec<Account>,
    /// The folder of each broker as it was some time ago.
    copies: Vec<Option<(postroad_journal::MemDisk, Account)>>,
    wires: Vec<Wire>,
    /// The bytes that a line carries each way in half a second.
    pace: usize,
    /// Present in histories on narrow lines, which ignore `pace`.
    narrow: Option<narrow::Narrow>,
    /// A broker whose bytes do not arrive, and that can neither open nor accept a connection.
    isolated: Option<usize>,
    seats: Vec<Seat>,
    messages: Messages,
    /// Messages that were confirmed, by where they were sent to.
    confirmed: [Vec<u64>; WAYS.len()],
    /// Messages that the client at the last broker received, by queue.
    received: [Vec<u64>; WAYS.len()],
    /// Brokers that were restored from old copies.
    restores: Vec<Restore>,
    /// Present in histories of operators. Brokers may refuse requests and messages there.
    ledger: Option<ledger::Ledger>,
    /// Present in histories of hubs and branches.
    deliveries: Option<deliveries::Deliveries>,
    /// Present in histories whose operator reorganises the network.
    oracle: Option<changes::Oracle>,
    /// The answers to the operators of both kinds of history.
    answers: Vec<Result<Response, Refusal>>,
    distortion: Distortion,
    tally: Tally,
    digest: u64,
    trace: VecDeque<String>,
    trace_lines: usize,
}

/// Runs a plan. A run that breaks a promise is run again with a trace.
#[must_use]
pub fn run(plan: &Plan) -> Outcome {
    run_on(plan, names(plan.brokers), history::play)
}

/// The same for five brokers with three equal ways.
#[must_use]
pub fn run_shares(plan: &Plan) -> Outcome {
    run_on(plan, shares::NAMES, shares::play)
}

/// The same for four brokers and their operator.
#[must_use]
pub fn run_operators(plan: &Plan) -> Outcome {
    run_on(plan, operators::NAMES, operators::play)
}

/// The same for two hubs and three branches.
#[must_use]
pub fn run_branches(plan: &Plan) -> Outcome {
    run_on(plan, branches::NAMES, branches::play)
}

/// The same for three brokers in a row with a deep backlog and many short outages.
#[must_use]
pub fn run_outages(plan: &Plan) -> Outcome {
    run_on(plan, outages::NAMES, outages::play)
}

/// The same for two hubs and three branches with durable subscribers.
#[must_use]
pub fn run_order(plan: &Plan) -> Outcome {
    match plan.changes {
        Some(_) => run_on(plan, changes::NAMES, changes::play),
        None => run_on(plan, order::NAMES, order::play),
    }
}

type Play = fn(&mut Network, &Plan) -> Result<(), Violation>;

fn run_on(plan: &Plan, names: &'static [&'static str], play: Play) -> Outcome {
    let outcome = attempt(plan, names, play, 0);
    if outcome.violation.is_none() { outcome } else { attempt(plan, names, play, plan.trace) }
}

fn attempt(plan: &Plan, names: &'static [&'static str], play: Play, trace_lines: usize) -> Outcome {
    let mut random = Random::new(plan.seed);
    let nodes: Vec<Node> = names.iter().map(|name| Node::new(name, plan, &mut random)).collect();
    let seats = names.iter().map(|_| Seat::default()).collect();
    let mut network = Network {
        random,
        feature_random: Random::for_features(plan.seed),
        now: Now { wall: 1_000_000, mono: 0 },
        names,
        nodes,
        accounts: vec![Account::default(); names.len()],
        copies: vec![None; names.len()],
        wires: Vec::new(),
        pace: usize::MAX,
        narrow: None,
        isolated: None,
        seats,
        messages: Messages::new(plan.sabotage),
        confirmed: Default::default(),
        received: Default::default(),
        restores: Vec::new(),
        ledger: None,
        deliveries: None,
        oracle: None,
        answers: Vec::new(),
        distortion: Distortion::new(plan.sabotage),
        tally: Tally::default(),
        digest: plan.seed,
        trace: VecDeque::new(),
        trace_lines,
    };
    if plan.narrow {
        // These two count on a link that nobody has touched to stay up.
        let has_cuts = !plan.calm && names != shares::NAMES && names != operators::NAMES;
        let mut narrow = narrow::Narrow::new(plan.seed, if has_cuts { plan.operations } else { 0 });
        // A route that is busy with a large message rightly gets a smaller share.
        if names != shares::NAMES {
            network.messages.use_large_bodies(narrow.fork());
        }
        network.narrow = Some(narrow);
    }
    let result = caught(|| play(&mut network, plan));
    let violation = result.err().map(|violation| (violation, network.trace.iter().cloned().collect()));
    Outcome { tally: network.tally, digest: network.digest, violation }
}

/// The records of a step, for a trace.
fn describe_step(payload: &[u8]) -> String {
    match postroad_record::decode_step(payload) {
        Ok(records) => records.iter().map(short).collect::<Vec<_>>().join("; "),
        Err(error) => error.to_string(),
    }
}

impl Network {
    /// Makes some of these brokers leaves, if the plan has that feature. No two of them may be linked.
    fn choose_leaves(&mut self, plan: &Plan, candidates: &[usize]) {
        if plan.profile.has(Feature::Leaves) {
            for at in candidates {
                self.nodes[*at].settings().leaf = !self.feature_random.one_in(3);
            }
        }
        let leaves: Vec<_> = self
            .nodes
            .iter_mut()
            .map(|node| node.settings())
            .filter(|it| it.leaf)
            .map(|it| it.name.clone())
            .collect();
        self.note(|| format!("leaves: {leaves:?}"));
    }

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

    /// Starts a broker on what is on its disk.
    fn start(&mut self, at: usize) -> Result<(), Violation> {
        let start = self.nodes[at].start(&mut self.random, self.now.wall)?;
        self.accounts[at].resume(&start, &self.messages)?;
        self.after_turn(at)
    }

    /// One turn of a broker; whether it has more to do.
    fn turn(&mut self, at: usize, inputs: usize, tasks: usize) -> Result<bool, Violation> {
        let now = self.now;
        let Some(broker) = &mut self.nodes[at].broker else { return Ok(false) };
        match broker.turn(now, inputs, tasks) {
            Ok(more) => self.after_turn(at).map(|()| more),
            Err(_) => {
                self.kill(at);
                Ok(true)
            }
        }
    }

    /// One piece of a disk's work, or all of it.
    fn disk_work(&mut self, at: usize, all: bool) -> Result<(), Violation> {
        let Some(broker) = &mut self.nodes[at].broker else { return Ok(()) };
        let worked = if all { broker.disk_idle() } else { broker.disk_work(&mut self.random).map(drop) };
        match worked {
            Ok(()) => self.after_turn(at),
            Err(_) => {
                self.kill(at);
                Ok(())
            }
        }
    }

    /// Hands out the effects that may be performed, and makes calls.
    fn after_turn(&mut self, at: usize) -> Result<(), Violation> {
        let Some(broker) = &mut self.nodes[at].broker else { return Ok(()) };
        if let Some(text) = broker.difference() {
            return Err(Violation::new("twin run", text));
        }
        self.accounts[at].watch(broker);
        let fresh = std::mem::take(&mut broker.fresh);
        let ready = std::mem::take(&mut broker.ready);
        let (answers, dials) = (std::mem::take(&mut broker.answers), std::mem::take(&mut broker.dials));
        if self.ledger.is_some() || self.oracle.is_some() {
            self.answers.extend(answers);
        } else if let Some(refusal) = answers.into_iter().find_map(Result::err) {
            return Err(Violation::new("definitions", refusal.to_string()));
        }
        for payload in fresh {
            self.tally.steps += 1;
            self.mix(recovery::hash(&payload));
            let name = self.names[at];
            self.note(|| format!("{name} writes {}", describe_step(&payload)));
            custody::check_step(self, at, payload)?;
        }
        for (conn, mut effects) in ready {
            effects.retain(|effect| self.distortion.lets_pass(at, effect));
            self.deliveries.iter_mut().for_each(|it| it.note_effects(at, &effects, &self.messages));
            let clients = self.seats[at].live.iter_mut().map(|(_, line)| &mut line.end);
            let wires = self.wires.iter_mut().flat_map(|wire| wire.ends.iter_mut().flatten());
            let wires = wires.filter(|(node, _)| *node == at).map(|(_, end)| end);
            if let Some(end) = clients.chain(wires).find(|end| end.conn == conn) {
                end.deliver(effects);
            }
        }
        dials.into_iter().for_each(|dial| self.call(at, dial));
        Ok(())
    }

    /// A broker calls another one.
    fn call(&mut self, at: usize, Dial { call, settings, hello }: Dial) {
        let mono = self.now.mono;
        let is_called = |name: &&str| settings.address.iter().any(|address| address.ends_with(*name));
        let Some(other) = self.names.iter().position(is_called) else { return };
        if self.nodes[other].broker.is_none() || self.isolated.is_some_and(|it| it == at || it == other) {
            let failed = Command::CallFailed { call, reason: "connection refused".into() };
            return self.nodes[at].push(Input::Commands(vec![failed]));
        }
        let name = self.names[at];
        self.note(|| format!("{name} calls"));
        let [caller, called] = [at, other].map(|node| {
            let node = &mut self.nodes[node];
            let conn = node.conns.take();
            node.push(Input::Register(conn));
            (conn, Arc::clone(&node.adapter))
        });
        let (host, login) = (self.names[other].to_owned(), InitiateSasl::Anonymous { trace: String::new() });
        let dialled = Dialled { call: call.clone(), hello, settings, host, login };
        let calling = Adapter::call(caller.0, caller.1, dialled, "pipe:0".into(), mono);
        let answering = Adapter::new(called.0, called.1, "pipe:1".into(), mono);
        let ends = ((at, End::new(caller.0, calling)), (other, End::new(called.0, answering)));
        let mut wire = Wire::new(call, ends.0, ends.1);
        wire.paths = self.narrow.as_mut().map(|narrow| narrow.connect(at, other));
        let called_name = self.names[other];
        if let Some([path, _]) = &wire.paths {
            self.note(|| format!("the line to {} has {:?}", called_name, path.shape));
        }
        self.wires.push(wire);
    }

    /// Moves bytes of one connection between the brokers; whether anything moved.
    fn carry(&mut self, wire: usize) -> bool {
        let (mono, mut moved) = (self.now.mono, false);
        for at in 0..2 {
            let mut commands = Vec::new();
            let Some(line) = self.wires.get_mut(wire) else { return false };
            let is_muted = self.isolated.is_some_and(|it| line.end_of(it) == Some(1 - at));
            let pace = match self.narrow {
                _ if is_muted => 0,
                Some(_) => usize::MAX,
                None => self.pace,
            };
            let Some(progress) = line.turn(at, mono, pace, &mut self.random, &mut commands) else {
                continue;
            };
            moved |= progress || !commands.is_empty();
            let over = line.is_over_for(at, mono);
            if let Some((node, _)) = line.ends[at].as_ref().filter(|_| !commands.is_empty()) {
                self.distortion.distort(*node, &mut commands);
                self.nodes[*node].push(Input::Commands(commands));
            }
            if over {
                self.hang_up(wire, at);
                moved = true;
            }
        }
        narrow::cut_transfer(self, wire);
        moved
    }

    /// An end of a connection is gone, and its broker knows.
    fn hang_up(&mut self, wire: usize, at: usize) {
        let Some(line) = self.wires.get_mut(wire) else { return };
        let Some((node, mut end)) = line.ends[at].take() else { return };
        let mut commands = Vec::new();
        end.lost(&mut commands);
        if let Some(reason) = end.unanswered() {
            commands.push(Command::CallFailed { call: line.call.clone(), reason });
        }
        let node = &mut self.nodes[node];
        node.push(Input::Commands(commands));
        node.push(Input::Unregister(end.conn));
        node.conns.give_back(end.conn);
    }

    /// A broker dies. Who talked to it may hear of that, or not.
    fn kill(&mut self, at: usize) {
        self.tally.crashes += 1;
        let name = self.names[at];
        self.note(|| format!("{name} dies"));
        self.nodes[at].die(&mut self.random);
        self.seats[at].live = None;
        self.deliveries.iter_mut().for_each(|deliveries| deliveries.note_crash(at));
        for wire in &mut self.wires {
            if let Some(end) = wire.end_of(at) {
                wire.ends[end] = None;
                wire.half_open = self.random.one_in(3);
            }
        }
    }

    /// Moves bytes between a broker and its client, and takes in what the client learned.
    fn carry_client(&mut self, at: usize) -> Result<bool, Violation> {
        let (mono, mut commands) = (self.now.mono, Vec::new());
        let Some((client, line)) = &mut self.seats[at].live else { return Ok(false) };
        let mut moved = line.client_side(mono, &mut self.random, &mut client.amqp);
        moved |= line.broker_side(mono, &mut self.random, &mut commands);
        if !commands.is_empty() {
            self.nodes[at].push(Input::Commands(commands));
        }
        while let Some(saw) = self.seats[at].live.as_mut().and_then(|(client, _)| client.poll()) {
            match saw {
                saw if self.deliveries.is_some() => deliveries::observe(self, at, saw)?,
                Saw::Confirmed { number, store } => self.confirmed(number, &store),
                Saw::Refused { .. } if self.ledger.is_some() => {}
                Saw::Refused { number } => {
                    return Err(Violation::new("sending", format!("message {number} is refused")));
                }
                Saw::Delivered { link, payload, delivery, .. } => {
                    let number =
                        self.messages.read(&payload).map_err(|text| Violation::new("content", text))?;
                    if let (Some(ledger), Some((client, _))) = (&mut self.ledger, &mut self.seats[at].live) {
                        let accepted = client.amqp.settle_incoming(
                            link,
                            delivery,
                            delivery,
                            Some(DeliveryState::Accepted),
                            true,
                        );
                        accepted.map_err(|error| Violation::new("clients", error.to_string()))?;
                        self.tally.delivered += 1;
                        ledger.consume(number.number, at)?;
                    }
                    let client = self.seats[at].live.as_ref().map(|(client, _)| client);
                    let way = client.and_then(|client| client.receivers.iter().position(|r| r.link == link));
                    if let Some(received) = way.and_then(|way| self.received.get_mut(way)) {
                        received.push(number.number);
                    }
                }
                Saw::Over => return Err(Violation::new("clients", "a client's connection was closed")),
                Saw::AckConfirmed { .. } | Saw::LinkGone { .. } | Saw::Ended { .. } => {}
            }
        }
        Ok(moved)
    }

    fn confirmed(&mut self, number: u64, address: &str) {
        self.mix(number);
        self.note(|| format!("message {number} to {address} is confirmed"));
        if self.messages.get(number).is_none_or(|sent| !sent.durable) {
            return;
        }
        self.tally.confirmed += 1;
        let way = WAYS.iter().position(|(known, _)| *known == address);
        if let Some(confirmed) = way.and_then(|way| self.confirmed.get_mut(way)) {
            confirmed.push(number);
        }
    }
}
