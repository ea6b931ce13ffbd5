//! The faults of `raft` 0.7.0 that docs/adr/0007 lists.

use super::quiet::{propose, settled};
use super::{Sabotage, World};
use crate::{Entry, Group, Kind, MemberId, Members, Packet, Position};
use bytes::Bytes;

/// Lets a member do its work, and gives its packets for one other member. No time passes, so there are no heartbeats.
fn sent(world: &mut World, from: MemberId, to: MemberId) -> Vec<Packet> {
    let group = world.group(from);
    while let Some(work) = group.work() {
        group.written(work.number);
    }
    group.take_packets().into_iter().filter(|packet| packet.to == to).collect()
}

/// Delivers packets from one member to another, and gives the responses.
fn deliver(world: &mut World, from: MemberId, to: MemberId, packets: &[Packet]) -> Vec<Packet> {
    let now = world.now;
    for packet in packets {
        world.group(to).receive(now, from, &packet.bytes()).unwrap();
    }
    sent(world, to, from)
}

#[test]
fn a_late_rejection_repeats_no_confirmed_entry() {
    // An entry of this size has a packet to itself.
    const LARGE: usize = 1 << 20;
    let (mut world, [leader, follower, _]) = settled();
    let rejection = |world: &mut World| {
        propose(world, leader, 16);
        let append = sent(world, leader, follower);
        deliver(world, leader, follower, &append)
    };
    let large = propose(&mut world, leader, LARGE);
    // This append is lost, so the follower rejects the next two.
    sent(&mut world, leader, follower);
    let (late, timely) = (rejection(&mut world), rejection(&mut world));
    let probe = deliver(&mut world, follower, leader, &timely);
    let confirmation = deliver(&mut world, leader, follower, &probe);
    assert_eq!(world.group(follower).on_disk(), large);
    // The entries behind the large one are lost again, so the leader probes once more.
    deliver(&mut world, follower, leader, &confirmation);
    let timely = rejection(&mut world);
    let probe = deliver(&mut world, follower, leader, &timely);

    let repeated = deliver(&mut world, follower, leader, &late);
    assert!(repeated.iter().all(|packet| packet.bytes().len() < LARGE));
    deliver(&mut world, leader, follower, &probe);
    assert_eq!(world.group(follower).on_disk(), large + 3);
}

#[test]
fn unapplied_entries_are_read_without_a_copy_of_their_data() {
    let data = Bytes::from(vec![1; 1 << 16]);
    let entry = |index| Entry {
        at: Position { index, term: 1 },
        kind: Kind::Turn,
        data: data.clone(),
        context: Bytes::new(),
    };
    let mut saved = World::new(1, Sabotage::Nothing).nodes[&1].as_ref().unwrap().disk.saved.clone();
    (saved.members, saved.entries, saved.safe) =
        (Members::founder("a".into()), (2..=100).map(entry).collect(), 100);
    // A single member campaigns at its start. The campaign and the work read the unapplied entries by the same call.
    let mut group = Group::new(1, 0, saved);
    let safe = group.work().unwrap().safe;
    assert!(group.leading().is_some());
    assert_eq!(safe.iter().filter(|entry| entry.data.as_ptr() == data.as_ptr()).count(), 99);
}

#[test]
fn a_burst_of_entries_leaves_no_large_buffer() {
    let (mut world, [leader, follower, _]) = settled();
    for _ in 0..5_000 {
        propose(&mut world, leader, 1);
    }
    assert!(world.group(leader).unstable_room() >= 5_000);
    sent(&mut world, leader, follower);
    assert!(world.group(leader).unstable_room() <= 1_024);
}
