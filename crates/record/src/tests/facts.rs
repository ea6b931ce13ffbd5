//! Facts against the bytes that release 0.5 wrote.

use super::{config, encoded, unhex};
use crate::{
    ClockSteps, Delegation, Fact, FileSettings, MqiAttributes, Place, RawFact, Record, RedeliveryDelay,
    ResendBatch, SubscriptionGeneration, Upgrade, decode_step,
};
use postroad_model::definition::Noun;
use postroad_model::id::{BrokerId, ObjectKey, Origin, StoreKey, StoreUid};
use postroad_model::settings::MqiSettings;
use proptest::prelude::*;

macro_rules! names {
    ($($name:ident),*) => {
        const NAMES: &[&str] = &[$(stringify!($name)),*];

        const fn name(fact: &Fact) -> Option<&'static str> {
            match fact {
                $(Fact::$name { .. } => Some(stringify!($name)),)*
                Fact::Unknown(_) => None,
            }
        }
    };
}

names! {
    Configured, Behaviour, ClockSteps, FileUsers, Disowned, Resends, RefusedPeer, Replaced, Rebuilt, Backfilled,
    HubFilter, Delegation, HomeResolved, MqiAttributes, Advertised, Instances, Delayed, UserIdentity, Leftover, Missed,
    TemporaryQueue, Suspended, KnownLink, KnownChannel, Closings, OutdatedHub, RoutedByPeer, NewHub, Upgraded,
    Subscriber, FormerGrant, DeniedTopics
}

fn queue(name: &str, json: &str) -> Fact {
    let settings = Some(FileSettings::new(serde_json::from_str(json).unwrap()));
    Fact::Configured { noun: Noun::Queue, name: name.to_owned(), settings }
}

pub(super) fn configured(name: &str) -> Fact {
    queue(name, r#"{"ttl":5000}"#)
}

fn known_channel(broker: BrokerId, name: &str, channel: crate::KnownChannel) -> Fact {
    Fact::KnownChannel { broker, name: name.into(), channel: Some(channel) }
}

fn delayed(place: Place) -> Fact {
    Fact::Delayed { place, event: 7, delay: Some(RedeliveryDelay { since: 1_000, length: 600, attempts: 2 }) }
}

fn mqi(noun: Noun, name: &str, target: &str) -> Fact {
    let settings =
        MqiSettings { default_priority: Some(7), default_persistent: Some(true), ..MqiSettings::default() };
    Fact::MqiAttributes(MqiAttributes {
        noun,
        name: name.into(),
        target: target.into(),
        settings: Box::new(settings),
    })
}

fn known_link(broker: BrokerId) -> Fact {
    let link = crate::KnownLink {
        to: BrokerId([1; 16]),
        sends: true,
        cost: 1,
        limits: Default::default(),
        border: Default::default(),
        is_of_leaf: false,
    };
    Fact::KnownLink { broker, name: "b".into(), link: Some(Box::new(link)) }
}

fn resend_batch() -> ResendBatch {
    let store = StoreUid([96, 93, 147, 117, 215, 5, 41, 66, 248, 175, 53, 216, 187, 212, 157, 5]);
    ResendBatch {
        relay: "b".into(),
        owner: BrokerId([215, 48, 166, 182, 175, 88, 92, 39, 43, 193, 11, 247, 43, 40, 159, 131]),
        pending: [(2, (Origin { store, event: 2 }, 1_024))].into(),
        is_awaited: true,
    }
}

/// The meaning of each line of `golden-facts.txt`.
fn samples() -> Vec<Fact> {
    let hub = BrokerId(0x7f3d_f240_8d8a_e4cf_8ef2_c90c_7183_03c6_u128.to_be_bytes());
    let replaced = BrokerId(0x1fdf_13c6_552a_9879_80ae_b8d8_5c2c_315b_u128.to_be_bytes());
    let mut steps = ClockSteps::default();
    steps.note(3_600_000_000, 3_596_400_000);
    let generation = Some(SubscriptionGeneration { line: 1_798_876_346_584, after: 0 });
    let object = postroad_model::id::ObjectKey(0);
    let first = 1_099_511_627_778;
    vec![
        queue("orders", r#"{"own_keys":["ttl"],"ttl":5000}"#),
        Fact::Behaviour(Some("0.5".into())),
        Fact::ClockSteps(Some(steps)),
        Fact::FileUsers(vec!["admin".into(), "auditor".into(), "clerk".into()]),
        Fact::Disowned { subscription: "12fc02cb5ff6937ec7df7b03de9b424c".into(), generation },
        Fact::Resends { queue: "jobs".into(), batches: vec![resend_batch()] },
        Fact::RefusedPeer { link: "second".into(), peer: Some("B".into()) },
        Fact::Replaced { broker: replaced, holds: true },
        Fact::Rebuilt(true),
        Fact::Backfilled { broker: hub, holds: true },
        Fact::HubFilter { hub, filter: "news/#".into(), holds: true },
        Fact::Delegation(Some(Delegation { hub, name: "b".into(), first, end: Some(first + 1) })),
        Fact::HomeResolved { subscription: "86f417d91202707255ef53b7396a152e".into(), holds: true },
        mqi(Noun::Alias, "JOBS", "jobs"),
        mqi(Noun::Remote, "PAY", "PAY@H"),
        mqi(Noun::Topic, "SPORT", "sport"),
        Fact::Advertised {
            name: "JOBS".into(),
            settings: crate::AdvertisedSettings {
                target: "jobs".into(),
                advertise: true,
                balance: Some(Box::default()),
            },
        },
        Fact::Instances {
            name: "WORK".into(),
            instances: vec![crate::KnownInstance {
                id: BrokerId([1; 16]),
                broker: "b".into(),
                advertisement: Default::default(),
            }],
        },
        delayed(Place::Store(StoreKey(3))),
        delayed(Place::Object(ObjectKey(4))),
        Fact::UserIdentity {
            principal: "app".into(),
            identity: Some(crate::UserIdentity { verifier: "v".into(), disowned: [].into() }),
        },
        Fact::Leftover {
            object,
            leftover: Some(crate::Leftover {
                noun: Noun::Bridge,
                name: "b".into(),
                successor: "s".into(),
                last: 9,
            }),
        },
        Fact::Missed { object, filter: "news/#".into(), range: Some(1..4) },
        Fact::TemporaryQueue { name: "$tmp.c:1".into(), user: Some("app".into()) },
        Fact::Suspended(true),
        known_link(hub),
        known_channel(hub, "news", crate::KnownChannel::Open),
        known_channel(hub, "jobs", crate::KnownChannel::Closed(3)),
        Fact::Closings { hub, count: Some(3) },
        Fact::OutdatedHub { hub, holds: true },
        Fact::RoutedByPeer { channel: "news".into(), peer: hub, holds: true },
        Fact::NewHub { name: "hub".into(), holds: true },
        Fact::Upgraded(Some(Upgrade { from: 3, until: 1_000 })),
        Fact::Subscriber { object, user: Some("app".into()) },
        Fact::FormerGrant { entry: "shop".into(), principal: Some("app|deleted".into()) },
        Fact::DeniedTopics { entry: "no-hr".into(), topics: vec!["company/hr".into()] },
    ]
}

/// The kind, name and value of a fact.
fn parts(fact: &Fact) -> [String; 3] {
    postcard::from_bytes(&postcard::to_vec(fact).unwrap()).unwrap()
}

fn from_parts(parts: [&str; 3]) -> Fact {
    postcard::from_bytes(&postcard::to_vec(&parts).unwrap()).unwrap()
}

#[test]
fn each_fact_is_read_and_written_as_its_first_release_wrote_it() {
    let golden: Vec<_> =
        include_str!("golden-facts.txt").lines().filter_map(|it| it.split_once(' ')).collect();
    assert_eq!(golden.len(), samples().len());
    for (fact, (golden_name, hex)) in samples().into_iter().zip(golden) {
        assert_eq!(name(&fact), Some(golden_name));
        let record = Record::from(fact);
        assert_eq!(encoded(&record), unhex(hex), "{record:?}");
        assert_eq!(decode_step(&unhex(hex)).unwrap(), [record]);
    }
}

#[test]
fn each_fact_has_a_sample_and_a_row_in_the_format() {
    let format = include_str!("../../../../docs/internals/records.md");
    for &wanted in NAMES {
        let [kind, ..] = parts(&samples().into_iter().find(|it| name(it) == Some(wanted)).expect(wanted));
        let row = format.lines().find(|line| line.starts_with(&format!("| {wanted} |"))).expect(wanted);
        assert!(row.contains(&format!("`{kind}`")), "{row}");
        assert!(kind.starts_with('~') || wanted == "Configured", "{kind}");
    }
}

#[test]
fn a_removal_has_the_same_key_and_an_empty_value() {
    for fact in
        samples().into_iter().filter(|it| !matches!(it, Fact::MqiAttributes(_) | Fact::Advertised { .. }))
    {
        let removal = RawFact::from(fact.clone()).removal().unwrap();
        let [kind, key, _] = parts(&fact);
        assert_eq!((name(&removal), parts(&removal)), (name(&fact), [kind, key, String::new()]));
    }
}

#[test]
fn a_fact_of_a_later_release_is_written_back_unchanged() {
    for stored in [
        ["~later", "x", "y"],
        ["~setting", "later", "y"],
        ["later-noun", "x", "{}"],
        ["~leaf", "delegation", "[]"],
        ["~replaced", "no id", "true"],
        ["~setting", "compatibility", "9.9"],
    ] {
        assert_eq!(parts(&from_parts(stored)), stored);
    }
}

proptest! {
    #![proptest_config(config(400))]

    #[test]
    fn any_value_of_any_kind_reads_back(sample in prop::sample::select(samples()), value in "[0-9.: \\-\\x00\\n{}\\[\\]]{0,8}") {
        let [kind, key, _] = parts(&sample);
        let record = Record::from(from_parts([&kind, &key, &value]));
        prop_assert_eq!(decode_step(&encoded(&record)).unwrap(), [record]);
    }
}
