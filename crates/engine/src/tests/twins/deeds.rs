//! The steps of the twins' histories, and their generators.

use super::{GROUPED, NO_GROUP, SITES, SOLO};
use proptest::prelude::*;

#[derive(Clone, Debug)]
pub(super) enum Deed {
    /// `count` messages with one message-id or group, each of which fails `failures` times. A third of the sends are not persistent.
    Send { site: usize, queue: usize, count: usize, name: u8, failures: u32 },
    /// One message for each of these groups, without a pause.
    Mix { site: usize, names: Vec<u8> },
    /// A consumer attaches. It takes so many messages, and then hangs.
    Attach { site: usize, queue: usize, credit: u64 },
    /// One of the consumers leaves.
    Leave(usize),
    /// All consumers leave at the same moment.
    LeaveAll,
    /// A second passes.
    Wait,
    /// Something interrupts a producer, which sends before, during and after it.
    Disturb { site: usize, queue: usize, name: u8, by: Disturbance },
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Disturbance {
    Outage(Outage),
    Absence(Absence),
    /// An operator drains or stops a link that has an alternative, and starts it again.
    Maintenance {
        link: usize,
        drains: bool,
        steps: usize,
    },
    /// The queue is paused at a site for a while.
    Pause(usize),
    /// The producer rests until a leaf has stopped watching the queue.
    Rest,
    /// The queue is purged at all brokers.
    Purge,
}

/// A broker crashes after the first messages have made so many `steps`, and is down for `seconds`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Absence {
    pub(super) broker: usize,
    pub(super) steps: usize,
    pub(super) seconds: u64,
    /// A consumer that leaves before those steps, so that messages are returning.
    pub(super) has_left: Option<usize>,
    /// A second broker that crashes so many steps later, and is down as long.
    pub(super) second: Option<(usize, usize)>,
    /// A consumer that leaves meanwhile.
    pub(super) leaves: Option<usize>,
    /// A broker that restarts meanwhile.
    pub(super) restarts: Option<usize>,
    /// The site at which the consumers of these brokers attach again. Without one they wait for their own brokers.
    pub(super) moves_to: Option<usize>,
    pub(super) division: Option<Division>,
}

/// An absence that may divide the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Division {
    Crash,
    /// The broker loses only its links, and keeps its consumers.
    Isolation,
}

/// A link fails after the first messages have made so many `steps`, and returns after `seconds` if there is another route.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outage {
    pub(super) link: usize,
    pub(super) steps: usize,
    pub(super) seconds: u64,
    pub(super) cause: Cause,
    /// A consumer that leaves meanwhile.
    pub(super) leaves: Option<usize>,
    /// A broker that crashes at the end of that time, and the seconds for which it is down.
    pub(super) later: Option<(usize, u64)>,
    /// The end at which an operator resolves the messages in doubt.
    pub(super) resolves: Option<usize>,
}

/// Each variant has an end of the link.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cause {
    /// That broker crashes, and its consumers attach again.
    Crash(usize),
    /// That broker notices a cut first.
    Cut(usize),
}

/// Deeds with persistent messages whose deliveries do not fail, and with disturbances.
pub(super) fn disturbed_deed() -> impl Strategy<Value = Deed> {
    let queue = || prop::sample::select(vec![0, SOLO, SOLO, GROUPED, GROUPED]);
    let seconds = prop::sample::select(vec![0, 2, 12]);
    let cause = prop_oneof![(0..2usize).prop_map(Cause::Crash), (0..2usize).prop_map(Cause::Cut)];
    let (leaves, later) = (prop::option::weighted(0.3, 0..8usize), prop::option::of((0..5usize, 0..4u64)));
    let resolves = prop::option::weighted(0.4, 0..2usize);
    let outage = (0..12usize, 0..9usize, seconds, cause, leaves, later, resolves).prop_map(
        |(link, steps, seconds, cause, leaves, later, resolves)| {
            Disturbance::Outage(Outage { link, steps, seconds, cause, leaves, later, resolves })
        },
    );
    let maintenance = (0..12usize, any::<bool>(), 0..5usize)
        .prop_map(|(link, drains, steps)| Disturbance::Maintenance { link, drains, steps });
    let pause = (0..SITES).prop_map(Disturbance::Pause);
    let by = prop_oneof![8 => outage, 2 => maintenance, 1 => pause, 2 => Just(Disturbance::Rest), 1 => Just(Disturbance::Purge)];
    prop_oneof![
        4 => (0..SITES, queue(), 0..2u8, by).prop_map(|(site, queue, name, by)| Deed::Disturb { site, queue, name, by }),
        3 => (0..SITES, queue(), prop::sample::select(vec![0, 3, 1_000]))
            .prop_map(|(site, queue, credit)| Deed::Attach { site, queue, credit }),
        1 => leave(),
    ]
}

fn leave() -> impl Strategy<Value = Deed> {
    prop_oneof![4 => (0..8usize).prop_map(Deed::Leave), 1 => Just(Deed::LeaveAll)]
}

/// The same, mostly with long absences.
pub(super) fn absent_deed() -> impl Strategy<Value = Deed> {
    deed_with_absences(vec![None])
}

/// The same, where they may divide the network.
pub(super) fn dividing_deed() -> impl Strategy<Value = Deed> {
    deed_with_absences(vec![Some(Division::Crash), Some(Division::Isolation)])
}

fn deed_with_absences(divisions: Vec<Option<Division>>) -> impl Strategy<Value = Deed> {
    let queue = || prop::sample::select(vec![SOLO, GROUPED]);
    let seconds = prop::sample::select(vec![2, 7, 7, 12, 65]);
    let sometimes = || prop::option::weighted(0.3, 0..12usize);
    let second = prop::option::weighted(0.25, (0..12usize, 0..9usize));
    let moves_to = prop::option::weighted(0.7, 0..SITES);
    let by = (0..12usize, 0..14usize, seconds, sometimes(), second, sometimes(), sometimes(), moves_to)
        .prop_map(|(broker, steps, seconds, has_left, second, leaves, restarts, moves_to)| Absence {
            broker,
            steps,
            seconds,
            has_left,
            second,
            leaves,
            restarts,
            moves_to,
            division: None,
        });
    let by = (by, prop::sample::select(divisions))
        .prop_map(|(absence, division)| Disturbance::Absence(Absence { division, ..absence }));
    prop_oneof![
        3 => (0..SITES, queue(), 0..3u8, by).prop_map(|(site, queue, name, by)| Deed::Disturb { site, queue, name, by }),
        3 => (0..SITES, queue(), prop::sample::select(vec![0, 3, 1_000]))
            .prop_map(|(site, queue, credit)| Deed::Attach { site, queue, credit }),
        1 => disturbed_deed(),
    ]
}

pub(super) fn deed() -> impl Strategy<Value = Deed> {
    let (credit, failures) =
        (prop::sample::select(vec![0, 1, 3, 1_000]), prop::sample::select(vec![0, 0, 1, 2, 3]));
    prop_oneof![
        3 => (0..SITES, 0..4usize, 1..7usize, 0..3u8, failures)
            .prop_map(|(site, queue, count, name, failures)| Deed::Send { site, queue, count, name, failures }),
        1 => mix(),
        3 => (0..SITES, 0..4usize, credit).prop_map(|(site, queue, credit)| Deed::Attach { site, queue, credit }),
        2 => leave(),
    ]
}

fn mix() -> impl Strategy<Value = Deed> {
    (0..SITES, prop::collection::vec(0..=NO_GROUP, 2..7)).prop_map(|(site, names)| Deed::Mix { site, names })
}

/// Deeds that mostly leave the queue of groups one consumer.
pub(super) fn grouped_deed() -> impl Strategy<Value = Deed> {
    let attach = (0..SITES, prop::sample::select(vec![3, 1_000]));
    prop_oneof![
        4 => mix(),
        2 => attach.prop_map(|(site, credit)| Deed::Attach { site, queue: GROUPED, credit }),
        2 => leave(),
        2 => Just(Deed::Wait),
    ]
}
