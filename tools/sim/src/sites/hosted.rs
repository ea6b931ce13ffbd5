//! A cluster without faults, for the clients of another simulation.

pub(crate) use super::clients::{message, number_of};
pub(crate) use super::machine::keep;

use super::World;
use super::machine::{Machine, Program, Role, clocks};
use crate::check::Violation;
use crate::run::Plan;
use postroad_durable::{DurableEngine, Setup};
use postroad_engine::{Effect, Now};
use postroad_journal::MemDisk;

/// The setup of each member.
pub(crate) fn setup(plan: &Plan) -> Setup {
    Program::of(plan).setup(0, plan.seed)
}

/// The members.
#[derive(Debug)]
pub(crate) struct Hosted(World);

/// The broker that serves clients.
pub(crate) struct Serving<'a> {
    pub(crate) engine: &'a mut DurableEngine<()>,
    /// The effects since the last tick.
    pub(crate) effects: Vec<Effect>,
    /// Clients must connect again when this changes.
    pub(crate) term: u64,
    pub(crate) now: Now,
}

impl Hosted {
    /// A cluster with a member at each of these sites.
    pub(crate) fn new(plan: &Plan, sites: &[usize]) -> Result<Self, Violation> {
        let mut world = World::new(plan);
        world.machines = sites.iter().map(|site| Machine::new(*site, Program::of(plan))).collect();
        // The world's own clients send nothing.
        world.ledger.is_ending = true;
        world.machines[0].found()?;
        world.heal()?;
        Ok(Self(world))
    }

    /// One tick of all members. Returns the leader, if it serves.
    pub(crate) fn tick(&mut self) -> Result<Option<Serving<'_>>, Violation> {
        self.0.tick()?;
        let now = clocks(self.0.now);
        let Some(at) = self.0.leader().filter(|at| self.0.machines[*at].may_tell(now.mono)) else {
            return Ok(None);
        };
        let term = self.0.machines[at].group().and_then(postroad_cluster::Group::leading).unwrap_or(0);
        let Role::Leads(leader) = &mut self.0.machines[at].role else { return Ok(None) };
        let effects = std::mem::take(&mut leader.for_guests);
        Ok(Some(Serving { engine: &mut leader.engine, effects, term, now }))
    }

    pub(crate) fn disks(&self) -> Vec<MemDisk> {
        self.0.machines.iter().map(|machine| machine.disk.clone()).collect()
    }

    /// Waits until all members have applied everything, and compares their states.
    pub(crate) fn finish(&mut self) -> Result<(), Violation> {
        self.0.finish()
    }
}
