//! A cluster that nobody publishes to, driven by hand: what its disks are told, and what crosses a slow line.

use super::{Sabotage, World};
use crate::{MemberId, Packet, TICK_MS};
use bytes::Bytes;

/// One tick of all members. Packets for `slow` are given back instead of delivered.
fn tick(world: &mut World, slow: MemberId) -> Vec<(MemberId, Packet)> {
    world.now += TICK_MS;
    let (now, mut held) = (world.now, Vec::new());
    for member in 1..=3 {
        let group = world.group(member);
        if member != slow {
            group.tick(now);
        }
        while let Some(work) = group.work() {
            group.written(work.number);
        }
        for packet in group.take_packets() {
            if packet.to == slow {
                held.push((member, packet));
            } else {
                world.group(packet.to).receive(now, member, &packet.bytes()).unwrap();
            }
        }
    }
    held
}

pub(super) fn settled() -> (World, [MemberId; 3]) {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(100);
    let roles = world.roles();
    for member in 1..=3 {
        // Writes that the world has left open are covered by the next piece of work.
        let latest = world.nodes.get_mut(&member).unwrap().as_mut().unwrap().writes.pop_back();
        latest.into_iter().for_each(|(number, _)| world.group(member).written(number));
    }
    (0..30).for_each(|_| drop(tick(&mut world, 0)));
    (world, roles)
}

pub(super) fn propose(world: &mut World, leader: MemberId, bytes: usize) -> u64 {
    let term = world.group(leader).leading().unwrap();
    world.group(leader).propose(term, Bytes::from(vec![1; bytes])).unwrap()
}

#[test]
fn an_idle_leader_writes_one_entry_behind_the_last_safe_one() {
    let (mut world, [leader, ..]) = settled();
    let last = propose(&mut world, leader, 16);
    (0..100).for_each(|_| drop(tick(&mut world, 0)));
    assert_eq!([1, 2, 3].map(|member| world.group(member).on_disk()), [last + 1; 3]);
}

#[test]
fn a_member_that_has_missed_a_large_entry_is_sent_it_once() {
    const SIZE: usize = 1 << 16;
    let (mut world, [leader, slow, _]) = settled();
    let last = propose(&mut world, leader, SIZE);
    (0..10).for_each(|_| drop(tick(&mut world, slow)));
    // The line delivers in order, and a large packet holds it up for 20 ticks.
    let (mut line, mut copies, mut free) = (std::collections::VecDeque::new(), 0, 0);
    for step in 0..200 {
        for (from, packet) in tick(&mut world, slow) {
            let is_large = packet.bytes().len() > SIZE;
            copies += usize::from(is_large);
            free = free.max(step) + if is_large { 20 } else { 0 };
            line.push_back((free.max(step + 10), from, packet));
        }
        while let Some((_, from, packet)) = line.pop_front_if(|(due, ..)| *due <= step) {
            let now = world.now;
            world.group(slow).receive(now, from, &packet.bytes()).unwrap();
        }
    }
    assert!(world.group(slow).on_disk() >= last);
    assert_eq!(copies, 1);
}
