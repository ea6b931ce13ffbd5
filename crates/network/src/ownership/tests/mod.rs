//! Handovers between brokers, as scenarios and as random histories from fixed seeds.

mod cluster;

use super::{KeySet, LocalQueue, WHOLE_QUEUE};
use crate::tests::id;
use cluster::{Cluster, QUEUE};
use postroad_model::hash::mix;

const NOBODY: [usize; 0] = [];

/// Three brokers, of which the last one serves an exclusive consumer.
fn served_at_the_far_end() -> Cluster {
    let mut cluster = Cluster::line(3);
    cluster.attach(2, 0);
    cluster.settle();
    assert_eq!(cluster.owners(WHOLE_QUEUE), [2]);
    cluster
}

fn with_competing_consumers(count: usize) -> Cluster {
    let mut cluster = Cluster::line(count);
    for at in 0..count {
        let others = (0..count).filter(|other| *other != at).map(id).collect();
        cluster.set_queue(
            at,
            LocalQueue::existing().with_consumers(KeySet::default()).with_remote_consumers(others),
        );
    }
    cluster.settle();
    cluster
}

#[test]
fn an_exclusive_queue_moves_when_its_consumer_leaves_or_is_outranked() {
    let mut cluster = served_at_the_far_end();
    cluster.attach(0, 0);
    cluster.settle();
    assert_eq!(cluster.owners(WHOLE_QUEUE), [2], "the older consumer stays");
    assert_eq!(cluster.brokers[0].assignment.as_ref().unwrap().remote_owner(WHOLE_QUEUE), Some(id(2)));
    cluster.detach(2);
    cluster.settle();
    assert_eq!(cluster.owners(WHOLE_QUEUE), [0]);
    cluster.attach(1, 5);
    cluster.settle();
    assert_eq!(cluster.owners(WHOLE_QUEUE), [1]);
}

#[test]
fn the_new_owner_waits_until_all_messages_are_home() {
    let mut cluster = served_at_the_far_end();
    cluster.brokers[2].strays = 3;
    cluster.brokers[1].is_slow = true;
    cluster.attach(0, 1);
    cluster.settle();
    assert_eq!(cluster.owners(WHOLE_QUEUE), NOBODY);
    assert!(cluster.brokers[0].agreements.delay_of(QUEUE).unwrap().contains("not yet agreed"));
    cluster.brokers[1].is_slow = false;
    cluster.settle();
    assert_eq!(cluster.owners(WHOLE_QUEUE), [0]);
    assert!(cluster.brokers.iter().all(|broker| broker.strays == 0));
}

#[test]
fn a_broker_that_has_yet_to_hear_of_the_new_owner_keeps_its_messages() {
    let mut cluster = served_at_the_far_end();
    cluster.attach(0, 1);
    for _ in 0..20 {
        for (from, to) in [(0, 1), (1, 2), (2, 1), (1, 0)] {
            if cluster.owners(WHOLE_QUEUE) != [0] {
                cluster.carry(from, to);
                cluster.work(to);
            }
        }
    }
    assert_eq!(cluster.owners(WHOLE_QUEUE), [0]);
    assert_eq!(cluster.brokers[1].assignment.as_ref().unwrap().remote_owner(WHOLE_QUEUE), None);
    cluster.brokers[1].strays = 1;
    cluster.set_queue(1, LocalQueue::existing().with_remote_messages(true));
    assert_eq!(cluster.brokers[1].strays, 1);
}

#[test]
fn late_messages_go_home_while_no_round_has_all_answers() {
    let mut cluster = served_at_the_far_end();
    cluster.brokers[2].is_slow = true;
    cluster.brokers[2].strays = 1;
    cluster.attach(0, 1);
    cluster.settle();
    cluster.brokers[1].strays = 1;
    cluster.set_queue(1, LocalQueue::existing().with_remote_messages(true));
    assert_eq!(cluster.owners(WHOLE_QUEUE), NOBODY);
    assert_eq!(cluster.brokers[1].strays, 0);
}

#[test]
fn an_unreachable_owner_keeps_the_queue_for_five_seconds_and_regains_it_after_the_partition() {
    let mut cluster = served_at_the_far_end();
    cluster.attach(0, 0);
    cluster.settle();
    cluster.set_link(1, false);
    cluster.settle();
    cluster.pass_seconds(5);
    assert_eq!(cluster.owners(WHOLE_QUEUE), NOBODY, "the isolated broker needs no assignment");
    assert!(cluster.brokers[0].agreements.delay_of(QUEUE).unwrap().contains("is unreachable"));
    cluster.pass_seconds(1);
    assert_eq!(cluster.owners(WHOLE_QUEUE), [0]);
    cluster.set_link(1, true);
    cluster.pass_seconds(2);
    assert_eq!(cluster.owners(WHOLE_QUEUE), [2]);
}

#[test]
fn only_order_timeout_or_an_operator_ends_the_wait_for_a_reachable_voter() {
    for has_timeout in [false, true] {
        let mut cluster = served_at_the_far_end();
        cluster.brokers[1].hangs = true;
        cluster.attach(0, 1);
        let queue = cluster.brokers[0].queue.clone().with_order_timeout(has_timeout.then_some(60_000));
        cluster.set_queue(0, queue);
        cluster.settle();
        cluster.pass_seconds(59);
        assert_eq!(cluster.owners(WHOLE_QUEUE), NOBODY);
        assert_eq!(cluster.brokers[0].agreements.silent_voters(QUEUE), [id(1)]);
        cluster.pass_seconds(1);
        if !has_timeout {
            assert_eq!(cluster.owners(WHOLE_QUEUE), NOBODY);
            cluster.brokers[0].agreements.resolve(&QUEUE.into());
            cluster.settle();
        }
        assert_eq!((cluster.owners(WHOLE_QUEUE), cluster.brokers[0].timeouts), (vec![0], 1));
        assert!(cluster.brokers[0].agreements.silent_voters(QUEUE).is_empty());
    }
}

#[test]
fn a_rival_claim_does_not_send_home_the_messages_for_a_possible_owner() {
    let mut cluster = served_at_the_far_end();
    cluster.attach(0, 1);
    for _ in 0..20 {
        for (from, to) in [(0, 1), (1, 2), (2, 1), (1, 0)] {
            if cluster.owners(WHOLE_QUEUE) != [0] {
                cluster.carry(from, to);
                cluster.work(to);
            }
        }
    }
    assert_eq!(cluster.owners(WHOLE_QUEUE), [0]);
    cluster.attach(2, 2);
    cluster.carry(2, 1);
    cluster.brokers[1].strays = 1;
    cluster.set_queue(1, LocalQueue::existing().with_remote_messages(true));
    assert_eq!(cluster.brokers[1].strays, 1, "broker 0 may own the queue");
    cluster.settle();
    assert_eq!((cluster.owners(WHOLE_QUEUE), cluster.brokers[1].strays), (vec![2], 0));
}

#[test]
fn nothing_is_claimed_in_a_circle_with_an_outdated_broker() {
    for (outdated, owners) in [(Some(2), &NOBODY[..]), (None, &[0])] {
        let mut cluster = Cluster::with_outdated(3, outdated);
        cluster.attach(0, 0);
        cluster.settle();
        cluster.pass_seconds(20);
        assert_eq!(cluster.owners(WHOLE_QUEUE), owners);
    }
}

#[test]
fn two_first_consumers_at_the_same_time_end_with_one_owner() {
    let mut cluster = Cluster::line(2);
    cluster.attach(0, 0);
    cluster.attach(1, 1);
    cluster.settle();
    assert_eq!(cluster.owners(WHOLE_QUEUE), [1]);
}

#[test]
fn an_offered_group_is_claimed_and_is_released_when_it_stays_unused() {
    let mut cluster = with_competing_consumers(2);
    cluster.brokers[0].wishes.offer(7, id(1));
    cluster.brokers[0].agreements.mark_due(QUEUE.into());
    cluster.settle();
    cluster.pass_seconds(3);
    assert_eq!(cluster.owners(7), [1]);
    assert!(!cluster.brokers[0].wishes.contains(7));
    let queue = cluster.brokers[1].queue.clone().with_idle_consumer(true);
    cluster.set_queue(1, queue);
    assert_eq!(cluster.owners(7), NOBODY);
}

#[test]
fn nothing_is_kept_of_a_deleted_queue() {
    let mut cluster = served_at_the_far_end();
    (0..3).for_each(|at| cluster.set_queue(at, LocalQueue::default()));
    cluster.pass_seconds(3);
    assert!(cluster.brokers.iter().all(|broker| !broker.agreements.contains(QUEUE)));
}

/// Random choices from a seed.
struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = mix(self.0);
        usize::try_from(self.0 % bound as u64).unwrap()
    }

    /// Lets one broker work, or carries one message of the table.
    fn step(&mut self, cluster: &mut Cluster) {
        let count = cluster.brokers.len();
        let left = self.below(count - 1);
        match self.below(3) {
            0 => cluster.work(self.below(count)),
            1 => cluster.carry(left, left + 1),
            _ => cluster.carry(left + 1, left),
        };
    }
}

#[test]
fn an_exclusive_queue_never_has_two_owners_and_changes_only_when_its_messages_are_home() {
    const BROKERS: usize = 4;
    let mut handovers = 0;
    for seed in 0..20 {
        let mut dice = Dice(seed);
        let mut cluster = Cluster::line(BROKERS);
        // Broker 0 always has a consumer, so the others never begin alone.
        let mut ranks = [None; BROKERS];
        ranks[0] = Some(cluster.attach(0, 1));
        cluster.settle();
        let mut before = vec![0];
        for _ in 0..2_000 {
            let at = 1 + dice.below(BROKERS - 1);
            match dice.below(100) {
                0 => ranks[at] = Some(cluster.attach(at, [0, 2, 3][dice.below(3)])),
                1 => {
                    ranks[at] = None;
                    cluster.detach(at);
                }
                2..=5 => cluster.brokers[at].is_slow = dice.below(4) == 0,
                6..=15 if !before.is_empty() => cluster.brokers[at].strays += 1,
                _ => dice.step(&mut cluster),
            }
            let owners = cluster.owners(WHOLE_QUEUE);
            assert!(owners.len() <= 1, "seed {seed}: {owners:?} serve the queue");
            if owners != before && !owners.is_empty() {
                handovers += 1;
                let has_strays = |at: &usize| !owners.contains(at) && cluster.brokers[*at].strays > 0;
                assert_eq!((0..BROKERS).find(has_strays), None, "seed {seed}: {owners:?} overtakes messages");
            }
            before = owners;
        }
        cluster.brokers.iter_mut().for_each(|broker| broker.is_slow = false);
        cluster.settle();
        let best = (0..BROKERS).filter_map(|at| Some((ranks[at]?.order(), id(at), at))).min().unwrap().2;
        assert_eq!(cluster.owners(WHOLE_QUEUE), [best], "seed {seed}");
    }
    assert!(handovers > 40, "only {handovers} handovers were tested");
}

#[test]
fn concurrent_claims_give_each_group_exactly_one_owner() {
    const GROUPS: u16 = 12;
    for seed in 0..20 {
        let mut dice = Dice(seed);
        let mut cluster = with_competing_consumers(3);
        for key in 0..GROUPS {
            for _ in 0..3 {
                cluster.want(dice.below(3), key);
                for _ in 0..dice.below(12) {
                    dice.step(&mut cluster);
                    assert!((0..=key).all(|key| cluster.owners(key).len() <= 1), "seed {seed}");
                }
            }
        }
        cluster.settle();
        assert!((0..GROUPS).all(|key| cluster.owners(key).len() == 1), "seed {seed}");
    }
}

#[test]
fn a_branch_answers_only_if_it_takes_part() {
    for strays in [0, 1] {
        let mut cluster = Cluster::line(3);
        cluster.attach(1, 0);
        cluster.settle();
        cluster.brokers[2].hangs = true;
        cluster.brokers[2].strays = strays;
        cluster.attach(0, 1);
        cluster.settle();
        assert_eq!(cluster.owners(WHOLE_QUEUE).is_empty(), strays > 0);
    }
}

#[test]
fn a_recall_brings_the_messages_home_and_leaves_the_owner() {
    let mut cluster = served_at_the_far_end();
    cluster.brokers[1].strays = 2;
    cluster.brokers[0].rerouted = KeySet::of(WHOLE_QUEUE);
    cluster.brokers[0].agreements.mark_due(QUEUE.into());
    cluster.settle();
    assert_eq!((cluster.brokers[1].strays, cluster.owners(WHOLE_QUEUE)), (0, vec![2]));
    assert!(cluster.brokers[0].rerouted.is_empty());
}

#[test]
fn relayed_messages_in_doubt_delay_a_handover_without_a_time_limit() {
    let mut cluster = served_at_the_far_end();
    cluster.set_queue(1, LocalQueue::existing().with_relayed_in_doubt(KeySet::of(WHOLE_QUEUE)));
    cluster.attach(0, 1);
    cluster.pass_seconds(30);
    assert_eq!(cluster.owners(WHOLE_QUEUE), NOBODY);
    assert_eq!(cluster.brokers[0].agreements.doubting(QUEUE).collect::<Vec<_>>(), [id(1)]);
    cluster.set_queue(1, LocalQueue::existing());
    cluster.settle();
    assert_eq!(cluster.owners(WHOLE_QUEUE), [0]);
}

#[test]
fn messages_without_a_group_return_for_as_long_as_a_slow_voter_delays_the_recall() {
    let mut cluster = Cluster::line(3);
    for at in 0..2 {
        cluster.set_queue(at, LocalQueue::existing().with_remote_consumers([id(2)].into()));
    }
    cluster.set_queue(2, LocalQueue::existing().with_consumers(KeySet::of(7)));
    cluster.brokers[0].wishes.offer(7, id(2));
    cluster.brokers[0].agreements.mark_due(QUEUE.into());
    cluster.settle();
    assert_eq!(cluster.owners(7), [2]);
    cluster.brokers[0].rerouted = KeySet::groups();
    cluster.brokers[0].agreements.mark_due(QUEUE.into());
    let returns =
        |cluster: &Cluster| cluster.brokers[2].assignment.as_ref().unwrap().key_of_ungrouped().is_some();
    let has_begun = (0..100).any(|_| {
        for (from, to) in [(0, 1), (1, 2), (2, 1), (1, 0)] {
            cluster.work(from);
            cluster.carry(from, to);
        }
        returns(&cluster)
    });
    assert!(has_begun);
    cluster.brokers[1].hangs = true;
    cluster.pass_seconds(30);
    assert!(returns(&cluster));
    cluster.brokers[1].hangs = false;
    cluster.pass_seconds(1);
    assert!(!returns(&cluster));
    assert_eq!(cluster.owners(7), [2]);
}
