//! A member comes back on an old copy of its disk while the leader is dead, and the third one lacks confirmed entries (MEM-4).

use super::{Sabotage, World};
use crate::{Fault, MemberId};

/// Gives the dead leader, and the member on the old copy. The third one ran for so many steps after the copy was made.
fn put_back(world: &mut World, witnessed: usize) -> [MemberId; 2] {
    world.calm(100);
    let [leader, old, third] = world.roles();
    world.stop(old);
    let copy = world.disks[&old].clone();
    world.down.clear();
    world.calm(witnessed);
    world.stop(third);
    world.calm(50);
    world.stop(leader);
    world.stop(old);
    world.wires.clear();
    world.disks.insert(old, copy);
    world.down = [leader].into();
    [leader, old]
}

#[test]
fn a_follower_exposes_an_old_copy_before_it_votes() {
    // The leader's last checkpoint keeps the entries that the third member lacks, or that one needs the state before anybody can lead.
    assert_eq!([2, 1].map(states_fetched_without_the_old_copy), [0, 1]);
}

fn states_fetched_without_the_old_copy(seed: u64) -> usize {
    let mut world = World::new(seed, Sabotage::OldCopy);
    let [leader, old] = put_back(&mut world, 30);
    world.calm(150);
    assert!(
        matches!(world.faults[..], [(member, Fault::Lost { .. })] if member == old),
        "{:?}",
        world.faults
    );
    assert_eq!(world.terms.len(), 1);
    world.down.remove(&leader);
    world.calm(150);
    let confirmed = world.confirmed.clone();
    world.calm(10);
    assert_eq!((world.terms.len(), world.faults.len()), (2, 1));
    for node in world.nodes.values().flatten() {
        assert!(confirmed.iter().all(|operation| node.followed.operations.contains(operation)));
    }
    world.fetched
}

#[test]
fn a_member_with_entries_that_the_cluster_has_lost_stops_and_keeps_them() {
    // The new leader's log is shorter than the old one's, or longer, or it has forgotten that part.
    for (steps, forgets) in [(60, false), (400, false), (400, true)] {
        let mut world = World::new(1, Sabotage::OldCopy);
        let [leader, _] = put_back(&mut world, 0);
        let kept = world.disks[&leader].saved.safe;
        world.calm(steps);
        for member in (1..=3).filter(|member| forgets && *member != leader) {
            world.stop(member);
            let saved = &mut world.disks.get_mut(&member).unwrap().saved;
            saved.entries.retain(|entry| entry.at.index > saved.at.index);
            saved.before = saved.at;
        }
        world.down.clear();
        world.calm(150);
        let [(member, Fault::Forked { from, safe, .. })] = world.faults[..] else {
            panic!("after {steps} steps: {:?}", world.faults)
        };
        assert!(member == leader && safe == kept && from + 20 < safe, "{:?}", world.faults);
        assert_eq!((world.disks[&leader].saved.safe, world.fetched), (kept, 0));
    }
}
