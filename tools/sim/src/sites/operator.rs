//! The operator's switches, as the runbook has them, and the faults that meet them.

use super::clients::number_of;
use super::machine::{Machine, Role};
use super::{SITES, World};
use crate::broker::Sabotage;
use crate::check::Violation;
use postroad_cluster::{Group, Replication};
use postroad_durable::read_messages;
use std::collections::BTreeMap;

/// The operator's work in progress.
#[derive(Debug, Default)]
pub(super) struct Operator {
    /// The latest generation.
    pub(super) generation: u64,
    /// A planned switch that the leader has not begun: the site, and the time of the request.
    planned: Option<(usize, u64)>,
    /// A forced switch: the site, and the time at which the operator gives up unless a member is frozen.
    forced: Option<(usize, u64)>,
    /// The machines that the last forced switch has left behind.
    replaced: Vec<usize>,
    /// Each site has had everything since that switch, so another one may be forced.
    is_protected: bool,
    /// The site that was last seen to serve alone.
    active: usize,
}

impl Operator {
    pub(super) fn is_idle(&self) -> bool {
        self.forced.is_none() && self.replaced.is_empty()
    }
}

impl World {
    /// Now and then something goes wrong, or the operator begins a switch. Faults are more frequent during a switch.
    pub(super) fn strike(&mut self) {
        let is_switching = self.machines.iter().filter_map(Machine::group).any(Group::is_switching);
        if !self.random.one_in(if is_switching || self.operator.forced.is_some() { 40 } else { 70 }) {
            return;
        }
        let (at, site) = (self.random.index(self.machines.len()), self.random.index(2));
        let (until, active) = (self.now + self.random.below(8_000), self.operator.active);
        let fault = match self.random.below(12) {
            0 | 1 => {
                let at = self.leader().filter(|_| self.random.one_in(2)).unwrap_or(at);
                self.kill(at, self.now + (until - self.now) / 4);
                format!("machine {at} dies")
            }
            2 => {
                self.kill_site(site, until);
                format!("site {site} is down until {until}")
            }
            3 | 4 => {
                self.cut_until = [until; 2];
                self.cut_until[site] *= self.random.below(4).min(1);
                format!("the WAN is cut until {:?}", self.cut_until)
            }
            5 => {
                let machine = &mut self.machines[at];
                *[&mut machine.paused_until, &mut machine.slow_until, &mut machine.isolated_until]
                    [self.random.index(3)] = until;
                format!("machine {at} is hindered until {until}")
            }
            6..=9 => {
                self.operator.planned = Some((1 - active, self.now));
                format!("the operator asks for site {}", 1 - active)
            }
            _ if self.operator.is_protected && self.operator.is_idle() => {
                let site = if is_switching { site } else { 1 - active };
                if self.random.one_in(2) {
                    self.kill_site(1 - site, until + 3_000);
                } else {
                    self.cut_until = [until + 3_000; 2];
                }
                self.operator.forced = Some((site, until + 3_000));
                format!("site {} is lost until {}, and the operator forces a switch", 1 - site, until + 3_000)
            }
            _ => return,
        };
        self.note(&fault);
    }

    pub(super) fn kill(&mut self, at: usize, until: u64) {
        let machine = &mut self.machines[at];
        if machine.group().is_some() {
            machine.die(&mut self.random);
            self.tally.crashes += 1;
        }
        machine.paused_until = until;
    }

    fn kill_site(&mut self, site: usize, until: u64) {
        self.site(site).into_iter().for_each(|at| self.kill(at, until));
    }

    fn site(&self, site: usize) -> Vec<usize> {
        (0..self.machines.len()).filter(|at| self.machines[*at].site == site).collect()
    }

    /// Ends all faults, and waits until the cluster is whole.
    pub(super) fn heal(&mut self) -> Result<(), Violation> {
        (self.cut_until, self.operator.planned) = ([0; 2], None);
        for machine in &mut self.machines {
            (machine.paused_until, machine.slow_until, machine.isolated_until) = (0, 0, 0);
        }
        self.wait("the cluster does not become whole", |world| {
            world.is_whole() && world.operator.is_protected
        })
    }

    /// The operator's work in one tick.
    pub(super) fn operate(&mut self) -> Result<(), Violation> {
        let leader = self.leader();
        if let Some(machine) = leader.map(|at| &self.machines[at])
            && machine.group().is_some_and(|group| !group.is_switching())
            && std::mem::replace(&mut self.operator.active, machine.site) != machine.site
        {
            self.tally.stops += 1;
            self.note(&format!("site {} is active", self.operator.active));
        }
        self.operator.is_protected |= self.is_whole();
        if let Some((site, asked)) = self.operator.planned.take()
            && let Some(Role::Leads(leader)) = leader.map(|at| &mut self.machines[at].role)
        {
            match leader.engine.switch_to(SITES[site], asked) {
                Err(_) if self.now < asked + 2_000 => self.operator.planned = Some((site, asked)),
                begun => self.note(&format!("the switch to site {site} begins: {begun:?}")),
            }
        }
        if let Some((site, until)) = self.operator.forced.filter(|_| self.random.one_in(10)) {
            self.force(site, until)?;
        }
        let are_fenced =
            self.operator.replaced.iter().all(|at| matches!(self.machines[*at].role, Role::Fenced));
        if let Some(leader) = self.leader().filter(|_| are_fenced && !self.operator.replaced.is_empty()) {
            self.rejoin(leader)?;
        }
        Ok(())
    }

    /// One attempt of `site switch --force`. It may be interrupted after the members are frozen.
    fn force(&mut self, site: usize, until: u64) -> Result<(), Violation> {
        let members = self.site(site);
        let is_begun = members.iter().any(|at| self.machines[*at].is_frozen());
        let responds =
            |it: &Machine| it.group().is_some() && self.now >= it.paused_until.max(it.isolated_until);
        let candidates: Vec<usize> =
            members.iter().copied().filter(|at| responds(&self.machines[*at])).collect();
        let groups = || candidates.iter().filter_map(|at| self.machines[*at].group());
        let is_refused = candidates.is_empty()
            || (!is_begun && groups().any(|group| group.leader().is_some()))
            || (self.replication == Replication::SyncOrBlock && candidates.len() < members.len());
        if is_refused {
            self.operator.forced = self.operator.forced.filter(|_| is_begun || self.now < until);
            return Ok(());
        }
        if let Some(&leads) = candidates.iter().find(|at| matches!(self.machines[**at].role, Role::Leads(_)))
        {
            self.kill(leads, 0);
            return Ok(());
        }
        let end = |at: &&usize| {
            self.machines[**at].group().map(Group::end_on_disk).map(|end| (end.term, end.index))
        };
        let best = match self.sabotage {
            Sabotage::StaleCandidate => candidates.iter().min_by_key(end),
            _ => candidates.iter().max_by_key(end),
        };
        let Some(&best) = best else { return Ok(()) };
        candidates.iter().for_each(|at| self.machines[*at].frozen = Some(self.machines[*at].generation));
        if self.random.one_in(3) {
            self.note(&format!("machines {candidates:?} are frozen, and the switch is interrupted"));
            return Ok(());
        }
        self.take_over(best, &candidates)
    }

    fn take_over(&mut self, best: usize, survivors: &[usize]) -> Result<(), Violation> {
        let others: BTreeMap<_, _> =
            survivors.iter().map(|at| (self.machines[*at].member, at.to_string())).collect();
        let machine = &mut self.machines[best];
        let Some(members) = machine.group().map(|group| group.members().after_takeover(group.me(), &others))
        else {
            return Ok(());
        };
        machine.die(&mut self.random);
        let taken = machine.read(self.now, self.random.bits())?.take_over(&members, |_| Ok(()));
        taken.map_err(|error| Violation::new("recovery", error.to_string()))?;
        machine.start(self.now, self.random.bits())?;
        self.operator = Operator {
            generation: machine.generation,
            replaced: (0..self.machines.len()).filter(|at| !survivors.contains(at)).collect(),
            active: self.machines[best].site,
            ..Operator::default()
        };
        self.ledger.may_lose = self.replication != Replication::SyncOrBlock;
        self.tally.restores += 1;
        self.note(&format!("machine {best} takes over with {survivors:?}"));
        Ok(())
    }

    /// Lists the messages of the replaced member with the newest log, and lets all replaced members join with empty folders.
    fn rejoin(&mut self, leader: usize) -> Result<(), Violation> {
        let Role::Leads(leader) = &self.machines[leader].role else { return Ok(()) };
        let Some(fork) = leader.engine.engine().forks().last().cloned() else {
            return Err(Violation::new("listed", "the new generation has forgotten its beginning"));
        };
        let mut all = Vec::new();
        for at in std::mem::take(&mut self.operator.replaced) {
            let leftovers = self.machines[at].read(self.now, 0)?.leftovers(std::slice::from_ref(&fork));
            all.extend(leftovers.map_err(|error| Violation::new("listed", error.to_string()))?);
            let Machine { site, program, stored_as, .. } = self.machines[at];
            self.machines[at] = Machine::new(site, program);
            self.machines[at].stored_as = stored_as;
        }
        let Some(newest) = all.into_iter().max_by_key(|it| (it.end.term, it.end.index)) else {
            return Ok(());
        };
        let wanted: Vec<_> = newest.lost.values().flatten().map(|message| message.wanted).collect();
        for loaded in read_messages(&newest.reader, &wanted) {
            let bytes = loaded.bytes.map_err(|why| Violation::new("listed", why))?;
            self.ledger.listed.insert(number_of(&bytes), fork.previous);
        }
        self.tally.listed += wanted.len() as u64;
        self.note(&format!("the replaced site lists {} messages, and rejoins", wanted.len()));
        Ok(())
    }
}
