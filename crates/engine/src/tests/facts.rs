//! Each durable fact through replay, checkpoint and salvage.

use super::broker::Broker;
use super::script::continue_with;
use crate::{Engine, Mending};
use postroad_model::definition::{Definition, Noun};
use postroad_model::fields::Members;
use postroad_record::{Fact, FileSettings, FramePlace, MadeBy, RawFact, Record, append, decode_step};
use serde_json::{from_value, json};
use std::collections::BTreeMap;

fn facts_in(records: Vec<Record>) -> Vec<Fact> {
    records
        .into_iter()
        .filter_map(|it| if let Record::Fact(fact) = it { Some(*fact) } else { None })
        .collect()
}

fn stored(kind: &str, name: &str, value: &str) -> Fact {
    from_value(json!({ "key": { "kind": kind, "name": name }, "value": value })).unwrap()
}

/// One fact of each kind, as release 0.5 wrote it, and one of a later release.
fn every_kind() -> Vec<Fact> {
    let lines = include_str!("../../../record/src/tests/golden-facts.txt").lines();
    let hex: String = lines.map(|line| line.split_once(' ').unwrap().1).collect();
    let bytes: Vec<u8> =
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
    [facts_in(decode_step(&bytes).unwrap()), vec![stored("~later", "name", "value")]].concat()
}

/// The checkpoint of a broker that has the subjects of those facts, and has replayed these.
fn checkpoint_after(facts: &[Fact]) -> Vec<Record> {
    let mut broker = Broker::new();
    continue_with(
        &mut broker,
        "queue orders\nchannel c\nobject c::o\njoin c->orders name=j\nconsume S topic://news/#",
    );
    broker.sync();
    let definitions = [
        ("JOBS", Definition::Alias(from_value(json!({ "target": "jobs" })).unwrap())),
        ("PAY", Definition::Remote(from_value(json!({ "queue": "PAY", "broker": "H" })).unwrap())),
        ("SPORT", Definition::Topic(from_value(json!({ "topic_string": "sport" })).unwrap())),
    ];
    let mut step = broker.synced.concat();
    for (name, definition) in definitions {
        append(&Record::Defined { name: name.to_owned(), definition, made_by: MadeBy::Operator }, &mut step);
    }
    for fact in facts {
        append(&fact.clone().into(), &mut step);
    }
    let mut engine = Engine::new(Broker::settings(), [1; 16]);
    engine.replay(&step, FramePlace::default()).unwrap();
    let mut records = Vec::new();
    engine.snapshot(&mut |piece| records.extend(decode_step(piece).unwrap()));
    records
}

/// Those of the facts that a salvage drops, if the checkpoint lacks some records.
fn dropped_by_salvage(facts: &[Fact], is_lost: impl Fn(&Record) -> bool) -> Vec<Fact> {
    let mut mending = Mending::new([2; 16], BTreeMap::new());
    mending.gap();
    checkpoint_after(facts).into_iter().filter(|it| !is_lost(it)).for_each(|it| mending.record(it));
    let kept = facts_in(decode_step(&mending.finish(true, &mut |_| true).pieces.concat()).unwrap());
    facts.iter().filter(|fact| !kept.contains(fact)).cloned().collect()
}

#[test]
fn a_checkpoint_has_each_fact_until_it_is_removed() {
    for fact in every_kind() {
        assert!(facts_in(checkpoint_after(std::slice::from_ref(&fact))).contains(&fact), "{fact:?}");
        // These end with their definition.
        if !matches!(fact, Fact::MqiAttributes(_) | Fact::Advertised { .. }) {
            let history = [fact.clone(), RawFact::from(fact).removal().unwrap()];
            assert!(
                facts_in(checkpoint_after(&history)).iter().all(|it| !history.contains(it)),
                "{history:?}"
            );
        }
    }
}

#[test]
fn readable_and_unreadable_values_of_one_key_replace_each_other() {
    let values = ["1.2", "a later form"].map(|value| stored("~disowned", "id", value));
    for history in [values.clone(), [values[1].clone(), values[0].clone()]] {
        let kept = facts_in(checkpoint_after(&history));
        assert_eq!(history.map(|fact| kept.contains(&fact)), [false, true]);
    }
}

#[test]
fn a_salvage_keeps_every_intact_fact() {
    assert_eq!(dropped_by_salvage(&every_kind(), |_| false), []);
}

#[test]
fn a_salvage_drops_the_facts_that_depend_on_a_lost_identity() {
    let dropped = dropped_by_salvage(&every_kind(), |it| matches!(it, Record::BrokerCreated { .. }));
    assert!(matches!(dropped[..], [Fact::Backfilled { .. }]), "{dropped:?}");
    let is_topic_log = |it: &Record| matches!(it, Record::StoreCreated { name, .. } if name == "$topics");
    let dropped = dropped_by_salvage(&every_kind(), is_topic_log);
    assert!(matches!(dropped[..], [Fact::Delegation(_)]), "{dropped:?}");
}

#[test]
fn a_salvage_lets_the_file_create_exactly_the_lost_definitions_again() {
    let configured = |(noun, name): (Noun, &str)| Fact::Configured {
        noun,
        name: name.to_owned(),
        settings: Some(FileSettings::new(Members::new())),
    };
    let intact =
        [(Noun::Queue, "orders"), (Noun::NamedObject, "c::o"), (Noun::Join, "j"), (Noun::Alias, "JOBS")];
    // Each shares its name with an intact definition of another kind.
    let lost = [(Noun::Channel, "orders"), (Noun::Queue, "c"), (Noun::Link, "j"), (Noun::Authority, "JOBS")]
        .map(configured);
    assert_eq!(dropped_by_salvage(&[intact.map(configured), lost.clone()].concat(), |_| false), lost);
}
