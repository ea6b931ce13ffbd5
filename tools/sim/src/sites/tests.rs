//! A plain cluster is one site. Its three members crash and pause, and lose and reorder packets.

use super::World;
use super::machine::{Machine, Program, Role};
use crate::profile::Profile;
use crate::run::Plan;
use postroad_cluster::{TICK_MS, Unchanged};
use postroad_durable::{DurableEngine, DurableError, LEVEL, OpenError};
use postroad_engine::StepBytes;
use postroad_record::Record;
use std::collections::BTreeSet;
use std::sync::Arc;

const MEMBERS: usize = 3;

struct Cluster {
    world: World,
    /// Pairs of machines between which packets are lost, in one direction.
    cuts: BTreeSet<(usize, usize)>,
    /// The terms that had a leader.
    terms: BTreeSet<u64>,
}

impl Cluster {
    /// A broker that two others join.
    fn new(seed: u64) -> Self {
        let plan = Plan { seed, profile: Profile::of_seed(seed), ..crate::tests::PLAN };
        let program = Program { checkpoint_every: 20_000, ..Program::of(&plan) };
        let mut world = World::new(&plan);
        world.machines = (0..MEMBERS).map(|_| Machine::new(0, program)).collect();
        world.ledger.is_heavy = false;
        // Packets are in flight between two ticks, where `suffer` disturbs them.
        world.local_delay = TICK_MS;
        world.machines[0].found().unwrap();
        world.heal().unwrap();
        Self { world, cuts: BTreeSet::new(), terms: BTreeSet::new() }
    }

    fn run(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.world.lines.retain(|ends, _| !self.cuts.contains(ends));
            self.world.tick().unwrap();
            self.terms.extend(self.world.machines.iter().filter_map(|machine| machine.group()?.leading()));
        }
    }

    fn suffer(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.run(1);
            let World { lines, random, now, .. } = &mut self.world;
            for line in lines.values_mut() {
                line.retain(|_| !random.one_in(30));
                if line.len() > 1 && random.one_in(4) {
                    line.rotate_left(1);
                }
            }
            let (at, other) = (random.index(MEMBERS), random.index(MEMBERS));
            let until = *now + random.below(4_000);
            match random.below(100) {
                0 | 1 => self.world.kill(at, 0),
                2 => drop(self.cuts.insert((at, other))),
                3 => self.isolate(at),
                4..=6 => self.cuts.clear(),
                7 => self.world.machines[at].paused_until = until,
                _ => {}
            }
        }
    }

    fn isolate(&mut self, at: usize) {
        self.cuts.extend((0..MEMBERS).flat_map(|other| [(at, other), (other, at)]));
    }

    /// Ends the faults. Nothing may be lost, and all members must come to the same state.
    fn finish(&mut self) {
        self.cuts.clear();
        self.world.finish().unwrap();
    }

    fn leader(&mut self) -> &mut DurableEngine<()> {
        let at = self.world.leader().unwrap();
        let Role::Leads(leader) = &mut self.world.machines[at].role else { panic!("it leads") };
        &mut leader.engine
    }

    fn levels(&self) -> Vec<u8> {
        self.world.machines.iter().map(|machine| machine.engine().unwrap().0.level()).collect()
    }
}

#[test]
fn what_a_cluster_confirmed_is_there_once_whatever_fails() {
    let (mut leaders, mut confirmed, mut copies) = (0, 0, 0);
    for seed in 0..6 {
        let mut cluster = Cluster::new(seed);
        cluster.suffer(1_200);
        cluster.finish();
        leaders += cluster.terms.len();
        confirmed += cluster.world.ledger.confirmed();
        copies += cluster.world.trace.iter().filter(|line| line.ends_with("has fetched the state")).count();
        assert!(cluster.world.tally.crashes > 3);
    }
    assert!(
        leaders > 20 && confirmed > 2_500,
        "{leaders} leaders and {confirmed} confirmed messages are too few"
    );
    assert!(copies >= 12);
}

#[test]
fn a_program_that_reads_a_lower_level_is_neither_admitted_nor_started() {
    let mut cluster = Cluster::new(0);
    cluster.suffer(400);
    cluster.finish();
    assert_eq!(cluster.levels(), [LEVEL; MEMBERS]);
    assert_eq!(cluster.leader().group().unwrap().common_level(), Some(LEVEL));
    assert!(matches!(cluster.leader().admit("4", LEVEL - 1), Err(Unchanged::TooOld(_))));
    let (now, machine) = (cluster.world.now, &cluster.world.machines[2]);
    let setup = Program { level: LEVEL - 1, ..machine.program }.setup(now, 0);
    let old = postroad_durable::read(Arc::new(machine.disk.kill()), setup, |_| ());
    // The level is in the last checkpoint, or in an entry behind it.
    match old.and_then(|reading| reading.follow(now)) {
        Ok(mut opened) => assert!(matches!(opened.follower.flush(), Err(DurableError::Level(_)))),
        Err(error) => assert!(matches!(error, OpenError::Level(_))),
    }
}

#[test]
fn members_that_count_otherwise_than_the_leader_say_so_at_its_next_checkpoint() {
    let mut cluster = Cluster::new(0);
    let differ = |cluster: &mut Cluster| {
        cluster.leader().group().unwrap().followers().values().filter(|follower| follower.differs).count()
    };
    cluster.run(200);
    assert_eq!(differ(&mut cluster), 0);
    // As a fault in `apply` would: a message leaves the leader's queue, and stays at the others.
    let mut left_out = 0;
    for _ in 0..200 {
        cluster.run(1);
        let leave_out = |step: &mut StepBytes| {
            if let [Record::Removed { store, ids, .. }] =
                &postroad_record::decode_step(&step.payload).unwrap()[..]
            {
                left_out += ids.iter().map(|(first, last)| last - first + 1).sum::<u64>();
                step.payload.clear();
                postroad_record::append(&Record::IdsReserved { store: *store, below: 0 }, &mut step.payload);
            }
        };
        cluster.leader().flush_seen(leave_out).unwrap();
        if left_out > 0 {
            break;
        }
    }
    cluster.run(400);
    assert_eq!(differ(&mut cluster), 2);
    let follower = (cluster.world.leader().unwrap() + 1) % MEMBERS;
    let miscount = cluster.world.machines[follower].engine().unwrap().0.miscount().unwrap();
    assert_eq!((miscount.store.as_str(), miscount.here - miscount.leader), ("q", left_out));
    postroad_testkit::proves("MEM-13");
}
