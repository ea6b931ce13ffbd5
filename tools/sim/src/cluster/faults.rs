//! What goes wrong in a cluster, and the rules that are taken away on purpose.

use super::machine::{Machine, Role, Until};
use super::{Cluster, MACHINES, failover, same};
use crate::broker::{Broker, Sabotage};
use crate::check::Violation;
use crate::world::World;
use postroad_cluster::{Group, MemberId, Packet, Saved};
use postroad_journal::{Disk, MemDisk, MemFault};

/// Something goes wrong now, or soon.
pub(crate) fn strike(world: &mut World) -> Result<(), Violation> {
    let Some(cluster) = &mut world.cluster else { return Ok(()) };
    if let Some(broker) = world.broker.as_mut().filter(|_| cluster.now.is_multiple_of(4)) {
        // The fault meets a change of the settings, unless another change is under way.
        let _ = broker.member().0.amend(cluster.now.to_string());
    }
    let follower = (cluster.serving + 1 + cluster.random.index(MACHINES - 1)) % MACHINES;
    if let Some(doomed) = cluster.doomed.take().filter(|doomed| *doomed != cluster.serving) {
        cluster.machines[doomed].die(&mut cluster.random);
        cluster.machines[cluster.serving].until.paused = cluster.now + 5_000;
        return kill_leader(world, doomed);
    }
    match cluster.random.below(32) {
        0 | 1 => world.crash()?,
        2 => {
            cluster.notes.push("the power fails everywhere".into());
            kill_followers(cluster);
            world.crash()?;
        }
        3 | 4 => cluster.machines[follower].die(&mut cluster.random),
        5 => failover::hand_over(world, None)?,
        6 if cluster.is_whole => {
            cluster.notes.push(format!("machine {follower} loses its disk"));
            (cluster.machines[follower], cluster.is_whole) = (Machine::default(), false);
            world.tally.damages += 1;
        }
        7 => restore(world)?,
        8 => same::check(world)?,
        9 => {
            // The next leader's wall clock is another one.
            crate::faults::jump(world);
            world.crash()?;
        }
        10 => (0..100).try_for_each(|_| failover::stir(world))?,
        11 | 12 => {
            let seat = world.random.index(world.seats.len());
            world.lose(seat);
        }
        13 => {
            let machine = &mut cluster.machines[cluster.random.index(MACHINES)];
            let files = machine.disk.list().unwrap_or_default();
            let used: usize =
                files.iter().filter_map(|name| machine.disk.content(name)).map(|file| file.len()).sum();
            machine.disk.set_capacity(Some(used as u64));
            machine.until.full = cluster.now + cluster.random.below(10_000);
            world.shadow.enlisted.give_up();
        }
        14..=19 => thin_out(cluster, follower),
        20 | 21 => {
            cluster.machines[cluster.serving].until.paused = cluster.now + 2_500;
            (0..150).try_for_each(|_| failover::stir(world))?;
        }
        _ => hinder(cluster),
    }
    Ok(())
}

/// The leader's next entries reach one follower at most, and that one will die with the leader.
fn thin_out(cluster: &mut Cluster, follower: usize) {
    let (until, case) = (cluster.now + 2_000, cluster.random.below(3));
    cluster.machines[cluster.serving].until.cut = [until; MACHINES];
    if case > 0 {
        cluster.machines[cluster.serving].until.cut[follower] = 0;
    }
    if case > 1 {
        cluster.machines[follower].until.slow = until;
    }
    cluster.doomed = Some(follower);
}

/// A fault of any machine, for some seconds.
fn hinder(cluster: &mut Cluster) {
    let Cluster { machines, random, .. } = cluster;
    let (at, until) = (random.index(MACHINES), cluster.now + random.below(4_000));
    let machine = &mut machines[at];
    match random.below(9) {
        0 | 1 => machine.until.paused = until,
        2 => machine.until.slow = until,
        3 => machine.until.foreign = until,
        4 => machine.until.cut[random.index(MACHINES)] = until,
        5 | 6 => {
            machine.until.cut = [until; MACHINES];
            machines.iter_mut().for_each(|other| other.until.cut[at] = until);
        }
        _ => {
            let faults = [MemFault::CrashAt, MemFault::FailSync, MemFault::FailWrite];
            machine.disk.inject(faults[random.index(faults.len())](random.range(1, 60)));
        }
    }
    cluster
        .notes
        .push(format!("at {} ms, member {}: {:?}", cluster.now, machines[at].member, machines[at].until));
}

fn kill_followers(cluster: &mut Cluster) {
    for at in (0..MACHINES).filter(|at| *at != cluster.serving) {
        cluster.machines[at].die(&mut cluster.random);
    }
}

fn kill_leader(world: &mut World, follower: usize) -> Result<(), Violation> {
    match (world.config.sabotage, &mut world.cluster) {
        (Sabotage::ForgetfulMember, Some(cluster)) => put_back(&mut cluster.machines[follower]),
        (Sabotage::UnsafeCheckpoint, _) => return die_after_checkpoint(world),
        _ => {}
    }
    world.crash()
}

fn put_back(machine: &mut Machine) {
    if let Some(disk) = machine.yesterday.take() {
        (machine.role, machine.disk, machine.restored) = (Role::Down, disk, true);
    }
}

/// A follower is put back to an old copy. Only a leader can notice that, so the others are sound meanwhile.
fn restore(world: &mut World) -> Result<(), Violation> {
    end_all(world)?;
    if let Some(cluster) = &mut world.cluster {
        put_back(&mut cluster.machines[(cluster.serving + 1) % MACHINES]);
        world.tally.restores += 1;
    }
    same::check(world)?;
    world.cluster.iter_mut().for_each(|cluster| cluster.calm = false);
    Ok(())
}

/// Ends all faults, also those that were to come, and waits until all members have the same.
pub(crate) fn end_all(world: &mut World) -> Result<(), Violation> {
    let Some(cluster) = &mut world.cluster else { return Ok(()) };
    cluster.calm = true;
    cluster.packets.clear();
    for machine in &mut cluster.machines {
        (machine.until, machine.priority) = (Until::default(), 0);
    }
    // Injected faults stay with the old handle of a disk.
    kill_followers(cluster);
    world.crash()?;
    same::check(world)
}

/// Leaves the leader's folder as a checkpoint would that counts before its entries are safe.
fn die_after_checkpoint(world: &mut World) -> Result<(), Violation> {
    let (Some(cluster), Some(broker)) = (&mut world.cluster, &mut world.broker) else { return Ok(()) };
    let vote = broker.group().map(Group::vote).unwrap_or_default();
    let machine = &mut cluster.machines[cluster.serving];
    machine.disk = MemDisk::new();
    let is_written = broker.disk_idle().is_ok();
    let (engine, reader) = broker.member();
    if is_written
        && engine.copy_state().is_some_and(|copy| {
            super::store_state(
                &machine.disk,
                &cluster.config.setup(machine.member),
                machine.member,
                vote,
                copy,
                reader,
            )
            .is_ok()
        })
    {
        world.disk = machine.disk.clone();
    }
    world.crash()
}

/// A stand-in for one follower. With its answers the leader's own disk is a majority.
pub(super) fn phantom(leader: &Broker, sabotage: Sabotage) -> Option<Group> {
    let group = leader.group().filter(|_| sabotage == Sabotage::OwnDisk)?;
    let (at, members, vote) = (group.applied(), group.members().clone(), group.vote());
    let other = *members.voters.iter().find(|voter| **voter != group.me())?;
    Some(Group::new(other, 0, Saved { at, members, vote, safe: at.index, before: at, ..Saved::default() }))
}

pub(super) fn answer_without_disk(phantom: &mut Group, from: MemberId, packet: &Packet) -> Vec<Packet> {
    if phantom.receive(0, from, &packet.bytes()).is_ok() {
        while let Some(work) = phantom.work() {
            phantom.written(work.number);
        }
    }
    phantom.take_packets()
}
