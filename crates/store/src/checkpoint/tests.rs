use super::*;
use proptest::prelude::*;

type Map = TrackedMap<u64, usize>;

fn describe(map: &Map, sink: &mut Sink<'_>) {
    sink.few(|emit| emit(Record::Begun { incarnation: 1 }));
    sink.each(map, |&first, &length, emit| {
        emit(Record::SendsTaken { producer: "p".repeat(length), first, last: first });
    });
    sink.few(|emit| emit(Record::UpgradedFrom0_2));
}

proptest! {
    #![proptest_config(crate::testing::seeded(64))]

    /// Each snapshot is read only at the end, after later changes and later checkpoints.
    #[test]
    fn slices_hold_the_state_of_the_last_pass(ops in prop::collection::vec((0..40u8, 0..80u64, 0..600usize), 1..400)) {
        let mut map = Map::new();
        let mut encoder = Encoder::default();
        let mut snapshots = Vec::new();
        for (op, key, value) in ops.into_iter().chain([(39, 0, 0)]) {
            match op {
                0..12 => drop(map.insert(key, value)),
                12..15 => *map.entry(key).or_default() = value,
                15..19 => map.get_mut(&key).into_iter().for_each(|it| *it = value),
                19..24 => drop(map.remove(&key)),
                24..26 => drop(map.pop_first()),
                26 => map.change_all().retain(|other, _| other % 5 != key % 5),
                27..38 => {
                    encoder.begin_turn(2_000);
                    if encoder.prepare(0, |sink| describe(&map, sink)) {
                        encoder.begin_pass();
                    }
                    prop_assert!(encoder.work() < 4_000);
                }
                38 => encoder = Encoder::default(),
                _ => {
                    let mut direct = Vec::new();
                    describe(&map, &mut Sink::direct(&mut |record| postroad_record::append(&record, &mut direct)));
                    encoder.begin_pass();
                    snapshots.push((std::mem::take(&mut encoder).assemble(0, |sink| describe(&map, sink)), direct));
                }
            }
        }
        for (mut encoded, direct) in snapshots {
            let mut sliced = Vec::new();
            encoded.fill(&mut sliced, usize::MAX);
            prop_assert_eq!(encoded.bytes(), direct.len() as u64);
            prop_assert!(sliced == direct);
        }
    }
}

#[test]
fn a_pass_ends_although_the_map_grows_faster_than_it_is_encoded() {
    let mut map = Map::new();
    let mut encoder = Encoder::default();
    assert!((0..20).any(|turn| {
        (0..100).for_each(|key| _ = map.insert(turn * 100 + key, 100));
        encoder.begin_turn(1_000);
        encoder.prepare(0, |sink| describe(&map, sink))
    }));
}
