//! All members come to the leader's last entry, and then have its state.

use super::MACHINES;
use super::failover::{PATIENCE, stir};
use super::machine::Role;
use crate::broker::Broker;
use crate::check::{Violation, recovery};
use crate::world::World;
use postroad_durable::{OpenedFollower, read_messages};
use postroad_engine::Now;

/// Waits until all members vote and have applied everything, and compares them.
pub(crate) fn check(world: &mut World) -> Result<(), Violation> {
    if world.cluster.is_none() {
        return Ok(());
    }
    for _ in 0..PATIENCE {
        stir(world)?;
        let Some((leader, followers)) = level(world) else { continue };
        if followers
            .windows(2)
            .any(|two| two[0].follower.identity().settings != two[1].follower.identity().settings)
        {
            return Err(Violation::new("same", "two members have different settings"));
        }
        followers.into_iter().try_for_each(|follower| compare(world, leader, follower))?;
        if let Some(cluster) = &mut world.cluster {
            cluster.is_whole = true;
            for machine in &mut cluster.machines {
                machine.restored = false;
                machine.yesterday.get_or_insert_with(|| machine.disk.copy());
            }
        }
        return Ok(());
    }
    let seen =
        world.broker.as_ref().and_then(Broker::group).map(|group| (group, group.end(), group.followers()));
    Err(Violation::new("back", format!("not all members follow: {seen:?}")))
}

/// The leader and its followers, if all are at its last entry, and it knows.
fn level(world: &World) -> Option<(&Broker, Vec<&OpenedFollower>)> {
    let leader = world.broker.as_ref()?;
    let group =
        leader.group().filter(|group| group.members().voters.len() == MACHINES && !group.is_changing())?;
    let followers = world.cluster.as_ref()?.machines.iter().filter_map(|machine| match &machine.role {
        Role::Follows(opened) if opened.follower.group().applied() == group.end() => Some(&**opened),
        _ => None,
    });
    let followers: Vec<_> = followers.collect();
    let knows = group.followers().values().all(|progress| progress.votes && progress.has == group.last());
    (knows && followers.len() == MACHINES - 1).then_some((leader, followers))
}

fn compare(world: &World, leader: &Broker, opened: &OpenedFollower) -> Result<(), Violation> {
    let (engine, member) = (opened.follower.engine(), opened.follower.identity().me);
    let now = Now { wall: world.latest.wall, mono: world.now.mono };
    let read = |wanted: &_| read_messages(&opened.reader, std::slice::from_ref(wanted)).pop()?.bytes.ok();
    if let Some(difference) = recovery::differs(leader, (engine, &read), &world.config.settings, now)? {
        return Err(Violation::new("same", format!("member {member} differs from the leader: {difference}")));
    }
    // With each checkpoint the leader tells which messages are gone.
    let Some((steps, held)) = leader.held_at_checkpoint else { return Ok(()) };
    let since = world.written.iter().skip(usize::try_from(world.before + steps).unwrap_or(usize::MAX));
    let since: u64 = since.map(|step| step.len() as u64 + 1).sum();
    let kept = engine.message_bytes();
    if since > 0 && kept > held + since {
        return Err(Violation::new(
            "same",
            format!("member {member} keeps {kept} bytes of messages, of {held} + {since}"),
        ));
    }
    Ok(())
}
