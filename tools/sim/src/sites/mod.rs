//! A cluster at two sites, with one or three members at each. An operator switches back and forth while members die and the WAN is cut,
//! also in the middle of a switch. The promises:
//!
//! - **lost**: each confirmed message, and each message of a prepared XA branch, is delivered. After a forced switch with asynchronous
//!   replication it may instead be in the list of the replaced site;
//! - **listed**: that list has no message which the new generation delivers;
//! - **once**: a message whose acknowledgement was confirmed does not come again, unless such a switch lost that. A repeated delivery is
//!   marked, and a branch that was rolled back delivers nothing;
//! - **one**: two members of a generation never hand things out at once, and with blocking synchronous replication a replaced site
//!   confirms nothing that its successor lacks;
//! - **same**, **back**: when the faults are over, the members of one site vote, and all members have the same state.
//!
//! This file moves time and packets, and plays the server's part between the members. `machine` is one process with its disk, `clients`
//! has the workload and its ledger, and `operator` the switches and the faults. `maintenance` runs one site on slow `hardware`.

mod clients;
mod fetch;
mod hardware;
pub(crate) mod hosted;
mod machine;
pub mod maintenance;
mod operator;
#[cfg(test)]
mod tests;

use crate::broker::Sabotage;
use crate::check::Violation;
use crate::random::Random;
use crate::run::{Outcome, Plan, caught};
use crate::world::Tally;
use bytes::Bytes;
use clients::Ledger;
use machine::{Machine, Program, Role};
use postroad_cluster::{Fault, Group, MemberId, Packet, Replication, Sites, TICK_MS};
use postroad_durable::DurableError;
use postroad_durable::member::Transfer;
use std::collections::{BTreeMap, VecDeque};

const SITES: [&str; 2] = ["east", "west"];
/// Ticks within which the cluster must recover from any fault: about two minutes.
const PATIENCE: u32 = 4_000;

/// A packet on its way.
#[derive(Debug)]
struct Sent {
    due: u64,
    from: MemberId,
    generation: u64,
    bytes: Bytes,
}

#[derive(Debug)]
struct World {
    random: Random,
    sabotage: Sabotage,
    replication: Replication,
    now: u64,
    /// A machine's address is its place here.
    machines: Vec<Machine>,
    /// The packets from one machine to another, in order.
    lines: BTreeMap<(usize, usize), VecDeque<Sent>>,
    /// Milliseconds from one site to the other.
    delay: u64,
    /// Milliseconds within a site.
    local_delay: u64,
    /// For each site, the time until which its packets to the other one are lost.
    cut_until: [u64; 2],
    ledger: Ledger,
    operator: operator::Operator,
    tally: Tally,
    trace: Vec<String>,
}

/// Runs a plan; an operation is a tick.
#[must_use]
pub fn run(plan: &Plan) -> Outcome {
    let mut world = World::new(plan);
    let result = caught(|| {
        world.machines[0].found()?;
        world.heal()?;
        while world.tally.operations < plan.operations {
            world.tally.operations += 1;
            world.strike();
            world.tick()?;
        }
        world.finish()
    });
    world.outcome(plan, result)
}

impl World {
    fn new(plan: &Plan) -> Self {
        let mut random = Random::new(plan.seed);
        let each = if plan.seed.is_multiple_of(2) { 1 } else { 3 };
        let modes = [Replication::SyncOrBlock, Replication::Async, Replication::SyncOrAlarm];
        Self {
            sabotage: plan.sabotage,
            replication: modes[usize::try_from(plan.seed / 2 % 3).unwrap_or(0)],
            now: 0,
            machines: (0..2 * each).map(|at| Machine::new(at / each, Program::of(plan))).collect(),
            lines: BTreeMap::new(),
            delay: random.range(5, 150),
            local_delay: 0,
            cut_until: [0; 2],
            ledger: Ledger::new(random.one_in(3)),
            operator: operator::Operator::default(),
            tally: Tally::default(),
            trace: Vec::new(),
            random,
        }
    }

    fn outcome(self, plan: &Plan, result: Result<(), Violation>) -> Outcome {
        let Self { ledger, tally, trace, .. } = self;
        let tally = Tally { confirmed: ledger.confirmed(), delivered: ledger.deliveries, ..tally };
        let trace = trace[trace.len().saturating_sub(plan.trace)..].to_vec();
        let digest = tally.confirmed.rotate_left(32) ^ tally.delivered;
        Outcome { tally, digest, violation: result.err().map(|violation| (violation, trace)) }
    }

    /// Ends the faults, drains the queue, and checks the members and the ledger.
    fn finish(&mut self) -> Result<(), Violation> {
        self.heal()?;
        self.ledger.is_ending = true;
        self.wait("the queue is not drained", Self::is_drained)?;
        self.compare()?;
        self.ledger.check_end()
    }

    fn note(&mut self, text: &str) {
        self.trace.push(format!("{:>8} ms  {text}", self.now));
    }

    fn is_open(&self, from: usize, to: usize) -> bool {
        let (from, to) = (&self.machines[from], &self.machines[to]);
        let is_wan_open = from.site == to.site || self.now >= self.cut_until[from.site];
        is_wan_open && self.now >= from.isolated_until.max(to.isolated_until)
    }

    /// The machine that leads the latest generation, in the latest term.
    fn leader(&self) -> Option<usize> {
        let leaders = self.machines.iter().enumerate().filter_map(|(at, machine)| match &machine.role {
            Role::Leads(leader) if machine.generation == self.operator.generation => {
                Some((leader.engine.group()?.leading()?, at))
            }
            _ => None,
        });
        leaders.max().map(|(_, at)| at)
    }

    fn tick(&mut self) -> Result<(), Violation> {
        self.now += TICK_MS;
        for at in 0..self.machines.len() {
            if self.now < self.machines[at].paused_until {
                continue;
            }
            let hardware = &self.machines[at].hardware;
            match self.machines[at].role {
                Role::Down if hardware.writes_hang || hardware.reads_hang => {}
                Role::Down => self.machines[at].start(self.now, self.random.bits())?,
                Role::Joins | Role::Fetches(..) => self.equip(at)?,
                Role::Follows(_) | Role::Leads(_) | Role::Fenced => {}
            }
            self.call_members(at);
            self.deliver(at)?;
            self.turn(at)?;
        }
        let mut telling: Vec<u64> =
            self.machines.iter().filter(|it| it.may_tell(self.now)).map(|it| it.generation).collect();
        telling.sort_unstable();
        if telling.windows(2).any(|two| two[0] == two[1]) {
            return Err(Violation::new("one", "two members of one generation hand things out at once"));
        }
        self.operate()
    }

    /// A member calls the addresses of the others, and stops if a later generation without it answers.
    fn call_members(&mut self, at: usize) {
        let machine = &self.machines[at];
        let Some(group) = machine.group() else { return };
        let replaces = |other: usize| {
            let successor = &self.machines[other];
            let has_left =
                |later: &Group| later.members().addresses.get(&group.me()) != Some(&at.to_string());
            let is_reached = self.is_open(at, other) && self.is_open(other, at);
            is_reached && successor.generation > machine.generation && successor.group().is_some_and(has_left)
        };
        if group.members().addresses.values().filter_map(|address| address.parse().ok()).any(replaces) {
            self.machines[at].die(&mut self.random);
            self.machines[at].role = Role::Fenced;
            self.note(&format!("machine {at} is fenced"));
        }
    }

    fn deliver(&mut self, at: usize) -> Result<(), Violation> {
        for from in 0..self.machines.len() {
            while let Some(sent) =
                self.lines.entry((from, at)).or_default().pop_front_if(|sent| sent.due <= self.now)
            {
                let machine = &mut self.machines[at];
                if machine.group().is_none() {
                    continue;
                }
                let received = match machine.is_frozen() {
                    true if sent.generation > machine.generation => Err(Fault::Behind),
                    false if sent.generation == machine.generation => {
                        machine.receive(self.now, sent.from, &sent.bytes)
                    }
                    _ => Ok(()),
                };
                match received {
                    Ok(()) => {}
                    Err(Fault::Behind) => {
                        let Some(group) = machine.group() else { continue };
                        let transfer = Transfer::replacing(group, machine.generation, sent.generation);
                        machine.die(&mut self.random);
                        machine.role = fetch::Fetch::role(transfer, from);
                    }
                    Err(fault) => return Err(Violation::new("back", format!("machine {at}: {fault}"))),
                }
            }
        }
        Ok(())
    }

    /// The sites as a machine knows them: those of the members that have their state.
    fn sites(&self, at: usize) -> Sites {
        let members = self.machines[at].group().into_iter().flat_map(|group| &group.members().addresses);
        let of = members.filter_map(|(member, address)| {
            let machine = &self.machines[address.parse::<usize>().ok()?];
            (machine.stored_as.is_some_and(|first| *member <= first))
                .then(|| (*member, SITES[machine.site].to_owned()))
        });
        let replication =
            if self.sabotage == Sabotage::NoStandbyWait { Replication::Async } else { self.replication };
        Sites { of: of.collect(), replication }
    }

    fn turn(&mut self, at: usize) -> Result<(), Violation> {
        let sites = self.sites(at);
        let machine = &mut self.machines[at];
        let syncs = self.now >= machine.slow_until && !self.random.one_in(3);
        match machine.turn(self.now, sites, syncs, &mut self.tally) {
            Ok(()) => {}
            Err(DurableError::Deposed) => machine.die(&mut self.random),
            Err(DurableError::Level(error)) => {
                return Err(Violation::new("level", format!("machine {at}: {error}")));
            }
            Err(error) => return Err(Violation::new("records", format!("machine {at}: {error}"))),
        }
        if machine.may_tell(self.now)
            && let Role::Leads(leader) = &mut machine.role
        {
            let is_latest = machine.generation == self.operator.generation;
            leader.serve(self.now, is_latest, &mut self.ledger, &mut self.random)?;
        }
        for packet in self.machines[at].take_packets() {
            self.send(at, &packet);
        }
        if self.machines[at].has_handed_over(self.now) {
            self.machines[at].die(&mut self.random);
            self.note(&format!("machine {at} has handed over"));
        }
        Ok(())
    }

    fn send(&mut self, at: usize, packet: &Packet) {
        let machine = &self.machines[at];
        let known = machine.group().and_then(|group| group.members().addresses.get(&packet.to)?.parse().ok());
        // A member also answers callers that it does not know yet.
        let caller = || {
            self.machines.iter().position(|it| it.member == packet.to && it.generation == machine.generation)
        };
        let Some(to) = known.or_else(caller).filter(|to| self.is_open(at, *to)) else { return };
        let delay = if self.machines[to].site == machine.site { self.local_delay } else { self.delay };
        let (near, far, bytes) = (&machine.hardware, &self.machines[to].hardware, packet.bytes());
        let line = self.lines.entry((at, to)).or_default();
        let mut due = self.now + delay + near.latency_ms.max(far.latency_ms);
        if let Some(speed) = far.bytes_per_ms {
            due = line.back().map_or(due, |ahead| ahead.due.max(due)) + bytes.len() as u64 / speed;
        }
        line.push_back(Sent { due, from: machine.member, generation: machine.generation, bytes });
    }

    /// A leader admits a machine, or gives it the state.
    fn equip(&mut self, at: usize) -> Result<(), Violation> {
        let source = match &self.machines[at].role {
            Role::Fetches(fetch) if !fetch.transfer.is_first() => Some(fetch.source % self.machines.len()),
            _ => self.leader(),
        };
        let source = source.filter(|source| self.is_open(at, *source) && self.is_open(*source, at));
        let Some([machine, source]) =
            source.and_then(|source| self.machines.get_disjoint_mut([at, source]).ok())
        else {
            self.machines[at].give_up_fetching();
            return Ok(());
        };
        if machine
            .fetch(at, source, self.now)
            .map_err(|error| Violation::new("recovery", error.to_string()))?
        {
            machine.die(&mut self.random);
            self.tally.snapshots += 1;
            self.note(&format!("machine {at} has fetched the state"));
        }
        Ok(())
    }

    fn wait(&mut self, failure: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        for _ in 0..PATIENCE {
            self.tick()?;
            if is_done(self) {
                return Ok(());
            }
        }
        Err(Violation::new("back", format!("{failure}: {}", self.describe())))
    }

    /// The state of each member, for the text of a violation.
    fn describe(&self) -> String {
        let of_group =
            |group: &Group| (group.vote(), group.end(), group.on_disk(), group.leader(), group.priority());
        let lines =
            self.machines.iter().map(|it| format!("{:?} {:?}", it.group().map(of_group), it.hardware));
        format!("at {} ms\n{}", self.now, lines.collect::<Vec<_>>().join("\n"))
    }

    /// Whether exactly the members of one site vote, and all members answer and are nearly up to date.
    fn is_whole(&self) -> bool {
        let Some(at) = self.leader() else { return false };
        let Some(group) = self.machines[at].group() else { return false };
        let followers = group.followers();
        let follows = |machine: &Machine| {
            let votes = machine.site == self.machines[at].site;
            let is_near = followers
                .get(&machine.member)
                .is_some_and(|it| it.reached && it.votes == votes && it.has + 30 > group.last());
            machine.generation == self.operator.generation && (is_near || machine.member == group.me())
        };
        !group.is_switching() && self.operator.is_idle() && self.machines.iter().all(follows)
    }

    fn is_drained(&self) -> bool {
        let Some(leader) = self.leader().map(|at| &self.machines[at]) else { return false };
        let end = leader.group().map(Group::end);
        let is_quiet = matches!(&leader.role, Role::Leads(leader) if leader.session.is_quiet(self.now));
        is_quiet && self.machines.iter().all(|machine| machine.group().map(Group::applied) == end)
    }

    fn compare(&self) -> Result<(), Violation> {
        let digests: Vec<_> = self.machines.iter().map(Machine::digest).collect();
        if digests.iter().any(|digest| digest.is_none() || *digest != digests[0]) {
            return Err(Violation::new("same", format!("the members differ: {digests:?}")));
        }
        Ok(())
    }
}
