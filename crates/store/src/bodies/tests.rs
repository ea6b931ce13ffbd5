//! The table of bodies against a naive model, and eviction as its callers see it.

use super::*;
use crate::testing::{message, seeded};
use postroad_record::{Record, StoredBody};
use proptest::prelude::*;
use proptest::sample::Index;

const MIB: u64 = 1 << 20;

/// A frame in the segment that holds this step. Each segment has four steps.
fn frame_of(step: Step) -> FramePlace {
    FramePlace { segment: step.0 / 4, offset: u32::try_from(step.0).unwrap(), length: 100 }
}

/// Adds a body of a queue, and makes it durable in a step of its own.
fn add_durable(bodies: &mut Bodies, message: Message) -> BodyId {
    let id = bodies.add(message);
    let step = Step(id.0);
    bodies.hold(id, true);
    bodies.write(id, step, 0, true);
    bodies.placed(step, frame_of(step));
    bodies.became_durable(step);
    id
}

#[test]
fn read_ahead_stays_cached_beside_non_persistent_bodies_that_exceed_the_cache() {
    let limits = Limits::new(MIB, 2_048 * MIB);
    let mut bodies = Bodies::default();
    let backlog: Vec<BodyId> = (0..100).map(|_| add_durable(&mut bodies, message(1_024))).collect();
    bodies.evict(Limits::new(0, 2_048 * MIB));
    for _ in 0..200 {
        let id = bodies.add(message(10_240));
        bodies.hold(id, false);
    }
    for &id in &backlog {
        assert!(bodies.begin_load(id).is_some());
        bodies.loaded(id, Some(message(1_024)), false);
    }
    bodies.evict(limits);
    assert_eq!(backlog.iter().filter(|id| bodies.sight(**id) == Sight::Here).count(), 100);
}

#[test]
fn a_pinned_body_stays_until_it_is_unpinned() {
    let nothing = Limits::new(0, MIB);
    let mut bodies = Bodies::default();
    let id = add_durable(&mut bodies, message(10));
    bodies.evict(nothing);
    bodies.loaded(id, Some(message(10)), true);
    bodies.evict(nothing);
    assert_eq!(bodies.sight(id), Sight::Here);
    bodies.unpin(id);
    bodies.evict(nothing);
    assert_eq!(bodies.sight(id), Sight::Away);
}

#[test]
fn packed_pages_keep_their_holders() {
    let mut bodies = Bodies::default();
    let small = message(10);
    let count = (HOT_PAGES + 5) * PAGE;
    let ids: Vec<BodyId> = (0..count).map(|_| add_durable(&mut bodies, small.clone())).collect();
    (0..10).for_each(|_| bodies.evict(Limits::new(0, MIB)));
    assert!(bodies.pages.leaves(0).any(|(_, leaf)| leaf.if_cold().is_some()));
    bodies.sweep();
    assert_eq!(bodies.len(), count);
    for id in ids {
        assert_eq!(bodies.release(id, true), small.len() as u64);
    }
    assert_eq!((bodies.len(), bodies.bytes(), bodies.segments().len()), (0, 0, 0));
}

#[test]
fn the_highest_id_can_be_restored_and_swept() {
    let place = BodyPlace { frame: frame_of(Step(1)), at: 0 };
    let mut bodies = Bodies::default();
    bodies.restore(&StoredBody { id: BodyId(u64::MAX), annotations: 0, length: 9, place });
    bodies.sweep();
    assert_eq!(bodies.bytes(), 0);
}

#[test]
fn a_body_that_is_restored_with_two_lengths_leaves_no_bytes_behind() {
    let place = BodyPlace { frame: frame_of(Step(1)), at: 0 };
    let mut bodies = Bodies::default();
    for length in [50, 5] {
        bodies.restore(&StoredBody { id: BodyId(1), annotations: 0, length, place });
    }
    bodies.hold(BodyId(1), true);
    bodies.release(BodyId(1), true);
    assert_eq!((bodies.bytes(), bodies.segments().len()), (0, 0));
}

#[test]
fn a_new_leader_may_give_the_id_of_a_released_body_to_another_message() {
    let stored = |annotations, length, step| StoredBody {
        id: BodyId(1),
        annotations,
        length,
        place: BodyPlace { frame: frame_of(Step(step)), at: 0 },
    };
    let mut bodies = Bodies::default();
    bodies.begin_replay();
    bodies.restore(&stored(0, 50, 1));
    bodies.hold(BodyId(1), true);
    bodies.release(BodyId(1), true);
    bodies.restore(&stored(7, 80, 2));
    bodies.hold(BodyId(1), true);
    bodies.end_replay();
    assert_eq!((bodies.stored().collect::<Vec<_>>(), bodies.bytes()), (vec![stored(7, 80, 2)], 80));
}

#[derive(Clone, Debug)]
enum Operation {
    Add { length: usize },
    Hold,
    Release,
    Write { in_queue: bool },
    Give,
    Append,
    Sync,
    Load { is_damaged: bool },
    Evict { cache: u64 },
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        4 => (0..2_000usize).prop_map(|length| Operation::Add { length }),
        1 => Just(Operation::Hold),
        2 => Just(Operation::Release),
        5 => any::<bool>().prop_map(|in_queue| Operation::Write { in_queue }),
        1 => Just(Operation::Give),
        2 => Just(Operation::Append),
        2 => Just(Operation::Sync),
        3 => prop::bool::weighted(0.1).prop_map(|is_damaged| Operation::Load { is_damaged }),
        2 => (0..8_000u64).prop_map(|cache| Operation::Evict { cache }),
    ]
}

/// One body in the model.
struct Naive {
    message: Message,
    holders: u32,
    /// The steps that contain it, oldest first.
    writes: Vec<Step>,
    is_lost: bool,
}

/// The table, and a model that keeps no accounts and leaves the choice of victims open.
#[derive(Default)]
struct Pair {
    bodies: Bodies,
    model: BTreeMap<BodyId, Naive>,
    appended: Step,
    durable: Step,
}

impl Pair {
    fn apply(&mut self, operation: &Operation, target: Index) {
        let step = Step(self.appended.0 + 1);
        match *operation {
            Operation::Add { length } => {
                let message = message(length);
                let id = self.bodies.add(message.clone());
                self.bodies.hold(id, true);
                let naive = Naive { message, holders: 1, writes: Vec::new(), is_lost: false };
                assert!(self.model.insert(id, naive).is_none());
            }
            Operation::Append => {
                self.bodies.placed(step, frame_of(step));
                self.appended = step;
            }
            Operation::Sync => {
                self.durable = self.appended;
                self.bodies.became_durable(self.durable);
            }
            Operation::Evict { cache } => self.evict(cache),
            _ if self.model.is_empty() => {}
            _ => {
                let id = *self.model.keys().nth(target.index(self.model.len())).unwrap();
                self.apply_to(id, operation, step);
            }
        }
    }

    fn apply_to(&mut self, id: BodyId, operation: &Operation, step: Step) {
        let naive = self.model.get_mut(&id).unwrap();
        let length = naive.message.len() as u64;
        match *operation {
            Operation::Hold => {
                naive.holders += 1;
                assert_eq!(self.bodies.hold(id, true), length);
            }
            Operation::Release => {
                naive.holders -= 1;
                assert_eq!(self.bodies.release(id, true), length);
                if naive.holders == 0 {
                    self.model.remove(&id);
                    assert_eq!(self.bodies.sight(id), Sight::Lost);
                }
            }
            Operation::Write { in_queue } if self.bodies.get(id).is_some() => {
                naive.writes.push(step);
                self.bodies.write(id, step, 0, in_queue);
            }
            Operation::Give if !naive.writes.is_empty() => self.bodies.note_given(id, step),
            Operation::Load { is_damaged } if self.bodies.begin_load(id).is_some() => {
                assert_eq!(self.bodies.begin_load(id), None, "a body is read once at a time");
                naive.is_lost = is_damaged;
                let message = if is_damaged { None } else { Some(naive.message.clone()) };
                self.bodies.loaded(id, message, false);
            }
            _ => {}
        }
    }

    fn is_durable(&self, naive: &Naive) -> bool {
        naive.writes.first().is_some_and(|step| *step <= self.durable)
    }

    /// The costs of the durable bodies that are in memory.
    fn cached(&self) -> Vec<u64> {
        let cached =
            self.model.iter().filter(|(id, it)| self.is_durable(it) && self.bodies.get(**id).is_some());
        cached.map(|(_, naive)| naive.message.len() as u64 + 256).collect()
    }

    fn evict(&mut self, cache: u64) {
        let before = self.cached();
        self.bodies.evict(Limits::new(cache, u64::MAX));
        let after = self.cached();
        let bytes: u64 = after.iter().sum();
        assert!(bytes <= cache, "{bytes} bytes stay in a cache of {cache}");
        if after != before {
            assert!(bytes + before.iter().max().unwrap() > cache, "more was evicted than necessary");
        }
    }

    /// The segment from which a body is read: that of its latest durable copy, or else of its first one.
    fn segment_of(&self, naive: &Naive) -> Option<u64> {
        let durable = naive.writes.iter().rfind(|step| **step <= self.durable);
        let step = durable.or(naive.writes.first()).filter(|step| **step <= self.appended)?;
        Some(frame_of(*step).segment)
    }

    fn check(&self) {
        let mut resident = 0;
        let mut segments: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
        for (&id, naive) in &self.model {
            let length = naive.message.len() as u64;
            assert_eq!(self.bodies.on_disk(id), !naive.writes.is_empty());
            assert_eq!(self.bodies.sight(id) == Sight::Lost, naive.is_lost);
            match self.bodies.get(id) {
                Some(message) => {
                    assert_eq!(message.bytes(), naive.message.bytes());
                    resident += length + 128;
                }
                None => assert!(self.is_durable(naive), "{id:?} was evicted before it was durable"),
            }
            if let Some(segment) = self.segment_of(naive) {
                let (messages, bytes) = segments.entry(segment).or_default();
                *messages += 1;
                *bytes += length;
            }
        }
        assert_eq!(self.bodies.len(), self.model.len());
        assert_eq!(self.bodies.bytes(), self.model.values().map(|it| it.message.len() as u64).sum::<u64>());
        assert_eq!(self.bodies.resident(), resident);
        assert!(self.bodies.are_accounts_exact());
        let counted = self.bodies.segments().iter().map(|(at, it)| (*at, (it.messages(), it.bytes())));
        assert_eq!(counted.collect::<BTreeMap<_, _>>(), segments);
    }

    /// Rebuilds the table from a checkpoint, and holds every second body in it.
    fn check_restore(&self) {
        let mut restored = Bodies::default();
        restored.begin_replay();
        self.bodies.checkpoint(&mut crate::checkpoint::Sink::direct(&mut |record| {
            if let Record::BodyPage { page } = record {
                restored.restore_page(&page).unwrap();
            }
        }));
        assert_eq!(restored.segments(), self.bodies.segments());
        let held: Vec<StoredBody> = self.bodies.stored().step_by(2).collect();
        let bytes = restored.hold_restored(&held.iter().map(|body| body.id).collect::<Vec<_>>());
        restored.end_replay();
        assert_eq!(restored.stored().collect::<Vec<_>>(), held);
        assert_eq!(restored.bytes(), bytes);
    }
}

proptest! {
    #![proptest_config(seeded(64))]

    #[test]
    fn behaves_as_the_naive_model(operations in prop::collection::vec((operation(), any::<Index>()), 1..300)) {
        let mut pair = Pair::default();
        // The history crosses the boundary between two pages.
        pair.bodies.next = PAGE as u64 - 20;
        for (operation, target) in operations {
            pair.apply(&operation, target);
            pair.check();
        }
        pair.check_restore();
    }
}
