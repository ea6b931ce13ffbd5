//! The cluster as the world's one broker: it is founded, time passes, and another member takes over.

use super::machine::{Machine, Role};
use super::{Cluster, faults, same};
use crate::broker::{Broker, Term};
use crate::check::Violation;
use crate::random::Random;
use crate::world::World;
use postroad_cluster::{Group, MemberId};
use postroad_durable::ConnIds;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Moments within which a cluster must recover from any fault: about a minute.
pub(super) const PATIENCE: u32 = 4_000;

/// The world's broker becomes the first member of a cluster, and two empty machines join it.
pub(crate) fn found(world: &mut World) -> Result<(), Violation> {
    world.stop()?;
    world.disk_idle()?;
    world.broker = None;
    let failed =
        |error: &dyn std::fmt::Display| Violation::new("recovery", format!("no cluster is founded: {error}"));
    let read = postroad_durable::read(Arc::new(world.disk.clone()), world.config.setup(0), |_| ());
    read.map_err(|e| failed(&e))?
        .found_cluster("0".into(), [1; 16], String::new())
        .map_err(|e| failed(&e))?;
    let mut machines: [Machine; super::MACHINES] = Default::default();
    machines[0].member = 1;
    machines[2].priority = u8::from(world.random.one_in(3));
    world.cluster = Some(Box::new(Cluster {
        config: world.config.clone(),
        random: Random::new(world.random.bits()),
        now: 0,
        machines,
        homes: [(1, 0)].into(),
        packets: Vec::new(),
        serving: 0,
        term: (Term::default(), world.written.len() as u64),
        inherited: BTreeMap::new(),
        doomed: None,
        calm: false,
        is_whole: false,
        phantom: None,
        notes: Vec::new(),
    }));
    restart(world)?;
    same::check(world)
}

/// A moment passes in the cluster, if the world has one.
pub(crate) fn stir(world: &mut World) -> Result<(), Violation> {
    if world.cluster.is_none() {
        return Ok(());
    }
    if let Some(member) = world.broker.as_ref().and_then(Broker::group).and_then(Group::successor) {
        return hand_over(world, Some(member));
    }
    withdraw(world)?;
    let Some(cluster) = &mut world.cluster else { return Ok(()) };
    cluster.stir()?;
    let is_replaced = cluster.elected().is_some();
    let role = &mut cluster.machines[cluster.serving].role;
    match std::mem::take(role) {
        Role::Leads(broker) if !is_replaced => {
            world.broker = Some(*broker);
            world.after_turn()
        }
        other => {
            *role = other;
            elect(world)
        }
    }
}

/// The leader lets another member lead.
pub(super) fn hand_over(world: &mut World, to: Option<MemberId>) -> Result<(), Violation> {
    let Some(Ok(to)) = world.broker.as_mut().map(|broker| broker.member().0.hand_over(to)) else {
        return Ok(());
    };
    world.note(|| format!("the leader hands over to member {to}"));
    world.tally.stops += 1;
    withdraw(world)?;
    let Some(cluster) = &mut world.cluster else { return Ok(()) };
    for _ in 0..60 {
        if cluster.machines[cluster.serving].group().is_some_and(|group| !group.has_handed_over()) {
            cluster.stir()?;
        }
    }
    cluster.machines[cluster.serving].die(&mut cluster.random);
    elect(world)
}

/// Notes which entries the world's broker has made.
pub(crate) fn watch(world: &mut World) {
    let Some(cluster) = &mut world.cluster else { return };
    if let Some(term) = world.broker.as_ref().and_then(|broker| broker.term.as_ref()) {
        cluster.term.0.clone_from(term);
    }
    for note in std::mem::take(&mut cluster.notes) {
        world.note(|| note);
    }
}

/// Takes the broker from the world to its machine.
pub(super) fn withdraw(world: &mut World) -> Result<(), Violation> {
    world.after_turn()?;
    if let (Some(cluster), Some(broker)) = (&mut world.cluster, world.broker.take()) {
        cluster.machines[cluster.serving].role = Role::Leads(Box::new(broker));
    }
    Ok(())
}

/// The world's broker has died, and the world has what is left of its disk. It starts again at once, or later.
pub(crate) fn restart(world: &mut World) -> Result<(), Violation> {
    let Some(cluster) = &mut world.cluster else { return Ok(()) };
    let machine = &mut cluster.machines[cluster.serving];
    (machine.role, machine.disk) = (Role::Down, world.disk.clone());
    machine.until.paused = machine.until.paused.max(cluster.now + cluster.random.below(3_000));
    elect(world)
}

/// Lets time pass until a member leads, and makes that one the world's broker.
pub(super) fn elect(world: &mut World) -> Result<(), Violation> {
    world.lose_all();
    let Some(cluster) = &mut world.cluster else { return Ok(()) };
    let next = next_leader(cluster);
    world.disk = cluster.machines[cluster.serving].disk.clone();
    let steps = usize::try_from(cluster.term.1).unwrap_or(usize::MAX);
    watch(world);
    world.lives += 1;
    world.conns = ConnIds::default();
    if steps < world.written.len() {
        // Stores keep their identity over a failover. Nobody has seen the events of the steps that are gone.
        world.identities = crate::check::identity::Identities::default();
    }
    world.go_on(next?, steps)
}

fn next_leader(cluster: &mut Cluster) -> Result<Broker, Violation> {
    cluster.phantom = None;
    for _ in 0..PATIENCE {
        cluster.stir()?;
        let Some((at, term)) = cluster.elected() else { continue };
        let machine = &mut cluster.machines[at];
        let Role::Follows(mut opened) = std::mem::take(&mut machine.role) else { continue };
        let synced =
            opened.writer.sync().map_err(Into::into).and_then(|lsn| opened.follower.became_durable(lsn));
        let Ok(broker) =
            synced.and_then(|()| Broker::lead(*opened, &cluster.config, machine.clock(cluster.now)))
        else {
            machine.die(&mut cluster.random);
            continue;
        };
        cluster.notes.push(format!("member {} leads in term {term}", machine.member));
        let (before, steps) = &cluster.term;
        // Leaders in between were elected, and never began.
        let mut ends =
            std::iter::successors(cluster.inherited.get(&term), |end| cluster.inherited.get(&end.term));
        let end = ends.find(|end| end.term <= before.number).copied().unwrap_or_default();
        let kept = before.steps_up_to(end.index);
        if end.term < before.number || kept < before.safe {
            let text = format!(
                "{} steps of term {} were safe, and the next log ends at {end:?}",
                before.safe, before.number
            );
            return Err(Violation::new("told", text));
        }
        (cluster.serving, cluster.term) = (at, (broker.term.clone().unwrap_or_default(), steps + kept));
        cluster.phantom = faults::phantom(&broker, cluster.config.sabotage);
        return Ok(broker);
    }
    let groups = cluster.machines.iter().map(Machine::group);
    let seen: Vec<_> = groups.map(|group| group.map(|group| (group, group.vote(), group.end()))).collect();
    Err(Violation::new("back", format!("no member is elected: {seen:?}")))
}
