//! Three members under one [`World`](crate::world::World). The world's broker is the member that leads, and a failover is a crash
//! after which another disk is read. So a cluster has the clients, the workload and all checkers of a single broker. Besides:
//!
//! - **told**: every step that a leader held for safe is in the log of the next one;
//! - **one**: two members never hand things out at once;
//! - **same**: members at the same entry have the same state, and followers forget the messages that are gone;
//! - **back**: when the faults are over, one member leads and all others follow.
//!
//! This file moves time and packets. `machine` is one process with its disk, `failover` connects them with the world, `faults` is what
//! goes wrong, `same` compares the members.

pub(crate) mod failover;
pub(crate) mod faults;
mod machine;
pub(crate) mod same;

use crate::broker::{Config, Sabotage, Term};
use crate::check::Violation;
use crate::random::Random;
use machine::{Machine, Role, store_state};
use postroad_cluster::{Fault, Group, MemberId, Packet, Position, TICK_MS, Vote};
use postroad_durable::DurableError;
use std::collections::BTreeMap;

const MACHINES: usize = 3;

/// A packet on its way.
#[derive(Debug)]
struct Sent {
    due: u64,
    from: MemberId,
    /// The machine that it goes to.
    to: usize,
    bytes: Vec<u8>,
}

/// The machines, and the lines between them.
#[derive(Debug)]
pub(crate) struct Cluster {
    config: Config,
    random: Random,
    /// The true time, in milliseconds.
    now: u64,
    machines: [Machine; MACHINES],
    /// The machine of each member that there ever was.
    homes: BTreeMap<MemberId, usize>,
    packets: Vec<Sent>,
    /// The machine whose broker is the world's.
    serving: usize,
    /// That broker's term, and the steps of all before it.
    term: (Term, u64),
    /// For each term, the last entry that its leader had when it was elected.
    inherited: BTreeMap<u64, Position>,
    /// The next fault is the death of the leader and of this machine.
    doomed: Option<usize>,
    /// No packet is lost.
    calm: bool,
    /// All three have voted since a disk was last lost, so one more may be.
    is_whole: bool,
    /// For [`Sabotage::OwnDisk`]: it answers a leader that is cut off, and has no disk.
    phantom: Option<Group>,
    notes: Vec<String>,
}

impl Cluster {
    /// A moment passes on all machines.
    fn stir(&mut self) -> Result<(), Violation> {
        self.now += self.random.range(1, TICK_MS);
        for at in 0..MACHINES {
            let machine = &mut self.machines[at];
            let clock = machine.clock(self.now);
            if let Role::Leads(broker) = &mut machine.role {
                broker.set_clock(clock);
            }
            if self.now >= machine.until.full {
                machine.disk.set_capacity(None);
            }
            if self.now < machine.until.paused {
                continue;
            }
            match machine.role {
                Role::Down => machine.start(&self.config, self.now, &mut self.random)?,
                Role::Joins | Role::Fetches(..) => self.equip(at),
                Role::Follows(_) | Role::Leads(_) => {}
            }
            self.deliver(at)?;
            self.turn(at)?;
        }
        let tells = |machine: &&Machine| matches!(&machine.role, Role::Leads(broker) if broker.may_tell());
        if self.machines.iter().filter(tells).count() > 1 {
            return Err(Violation::new("one", "two members hand things out at once"));
        }
        Ok(())
    }

    fn deliver(&mut self, at: usize) -> Result<(), Violation> {
        let (now, machine) = (self.now, &mut self.machines[at]);
        for Sent { from, bytes, .. } in self.packets.extract_if(.., |sent| sent.to == at && sent.due <= now) {
            let Some((end, vote)) = machine.group().map(|group| (group.end(), group.vote())) else {
                continue;
            };
            match machine.receive(now, from, &bytes.clone().into()) {
                Ok(()) => {}
                Err(Fault::Version(..)) if bytes.first() != Some(&postroad_cluster::PROTOCOL) => {}
                Err(Fault::Behind) => {
                    machine.die(&mut self.random);
                    machine.role = Role::Fetches(vote, None);
                }
                Err(Fault::Lost { .. }) if machine.restored => *machine = Machine::default(),
                Err(fault) => {
                    return Err(Violation::new("told", format!("member {}: {fault}", machine.member)));
                }
            }
            if let Some(term) = machine.group().and_then(Group::leading) {
                self.inherited.entry(term).or_insert(end);
            }
        }
        Ok(())
    }

    fn turn(&mut self, at: usize) -> Result<(), Violation> {
        let machine = &mut self.machines[at];
        let syncs = self.now >= machine.until.slow && self.random.one_in(2);
        match machine.turn(self.now, syncs, self.config.sabotage) {
            Ok(packets) => packets.into_iter().for_each(|packet| self.send(at, &packet)),
            Err(error @ (DurableError::Deposed | DurableError::Journal(_))) => {
                self.notes.push(format!("member {} ends: {error}", machine.member));
                machine.die(&mut self.random);
            }
            Err(error) => return Err(Violation::new("records", error.to_string())),
        }
        if let Role::Follows(opened) = &self.machines[at].role
            && let Some(miscount) = opened.follower.engine().miscount()
        {
            return Err(Violation::new("same", format!("machine {at} counts otherwise: {miscount:?}")));
        }
        Ok(())
    }

    fn send(&mut self, at: usize, packet: &Packet) {
        let (now, from) = (self.now, self.machines[at].member);
        if let Some(phantom) =
            self.phantom.as_mut().filter(|phantom| phantom.me() == packet.to && at == self.serving)
        {
            let answers = faults::answer_without_disk(phantom, from, packet).into_iter();
            let sent =
                |answer: Packet| Sent { due: now, from: packet.to, to: at, bytes: answer.parts.concat() };
            let is_cut = self.machines[at].until.cut.iter().all(|until| now < *until);
            self.packets.extend(answers.filter(|_| is_cut).map(sent));
        }
        let Some(&to) = self.homes.get(&packet.to) else { return };
        if now < self.machines[at].until.cut[to] || (!self.calm && self.random.one_in(40)) {
            return;
        }
        let mut bytes = packet.parts.concat();
        bytes[0] +=
            u8::from((now < self.machines[at].until.foreign) != (now < self.machines[to].until.foreign));
        let most = if !self.calm && self.random.one_in(50) { 3_000 } else { 10 };
        self.packets.push(Sent { due: now + self.random.below(most), from, to, bytes });
    }

    /// The leader admits a machine, and gives it the state.
    fn equip(&mut self, at: usize) {
        if self.equip_from_follower(at) {
            return;
        }
        let Ok([machine, leader]) = self.machines.get_disjoint_mut([at, self.serving]) else { return };
        let Role::Leads(broker) = &mut leader.role else { return machine.give_up_fetching() };
        let Some((term, safe)) = broker.group().and_then(|group| Some((group.leading()?, group.safe())))
        else {
            return;
        };
        let address = at.to_string();
        let is_known = broker
            .group()
            .is_some_and(|group| group.members().addresses.get(&machine.member) == Some(&address));
        let (engine, reader) = broker.member();
        machine.role = match std::mem::take(&mut machine.role) {
            Role::Fetches(vote, Some((of, copy))) if of == term && copy.index() <= safe => {
                self.homes.insert(machine.member, at);
                let setup = self.config.setup(machine.member);
                let stored = store_state(&machine.disk, &setup, machine.member, vote, *copy, reader);
                self.notes.push(format!("member {} gets the state: {stored:?}", machine.member));
                return machine.die(&mut self.random);
            }
            waits @ Role::Fetches(_, Some((of, _))) if of == term => waits,
            Role::Fetches(vote, _) if vote.term > term => Role::Fetches(vote, None),
            Role::Fetches(vote, _) if is_known => {
                Role::Fetches(vote, engine.copy_state().map(|copy| (term, Box::new(copy))))
            }
            waits => engine.admit(&address, postroad_durable::LEVEL).map_or(waits, |member| {
                machine.member = member;
                Role::Fetches(Vote::default(), None)
            }),
        };
    }

    /// A member that can't begin to lead without this machine's vote gives it the state. Returns whether one did.
    fn equip_from_follower(&mut self, at: usize) -> bool {
        for from in 0..MACHINES {
            let Ok([machine, source]) = self.machines.get_disjoint_mut([at, from]) else { continue };
            let (Role::Fetches(vote, _), Role::Follows(opened)) = (&machine.role, &mut source.role) else {
                continue;
            };
            let is_running = self.now >= source.until.paused;
            let Some(copy) = is_running.then(|| opened.follower.copy_state(machine.member, None)).flatten()
            else {
                continue;
            };
            let setup = self.config.setup(machine.member);
            let stored = store_state(&machine.disk, &setup, machine.member, *vote, copy, &opened.reader);
            self.notes
                .push(format!("member {} gets the state of {}: {stored:?}", machine.member, source.member));
            machine.die(&mut self.random);
            return true;
        }
        false
    }

    /// A member that was elected after the world's broker, and may begin; with its term.
    fn elected(&self) -> Option<(usize, u64)> {
        self.machines.iter().enumerate().find_map(|(at, machine)| {
            let Role::Follows(opened) = &machine.role else { return None };
            let term = opened.follower.group().leading().filter(|term| *term > self.term.0.number)?;
            let is_early = self.config.sabotage == Sabotage::EarlyLeader && self.is_whole;
            (opened.follower.may_lead() || is_early).then_some((at, term))
        })
    }
}
