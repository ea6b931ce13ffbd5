//! What holds for any definitions and any address.

use super::Broker;
use super::fixture::Defined;
use crate::{Ask, Intent, Place, alias_used, explain, resolve};
use postroad_model::address::Kind;
use postroad_model::definition::{AliasSettings, BrokerAliasSettings, DestinationKind, RemoteSettings};
use postroad_model::settings::{ArrivalRename, BrokerSettings, Routing, UnknownKind};
use proptest::prelude::*;

/// Few names, so that definitions meet.
fn name() -> impl Strategy<Value = String> {
    prop_oneof![8 => "[A-E]", 1 => Just(String::new()), 1 => "\\PC{0,6}", 1 => Just("$tmp.1".to_owned())]
}

fn object() -> impl Strategy<Value = Defined> {
    prop_oneof![
        Just(Defined::Queue),
        Just(Defined::Xmitq),
        Just(Defined::Template),
        (name(), any::<[bool; 3]>()).prop_map(|(target, [topic, put, get])| {
            let kind = if topic { DestinationKind::Topic } else { DestinationKind::Queue };
            Defined::Alias(AliasSettings { target, kind, put, get, ..AliasSettings::default() })
        }),
        (name(), name(), name(), any::<bool>()).prop_map(|(queue, broker, xmitq, reply_only)| {
            Defined::Remote(RemoteSettings { queue, broker, xmitq, reply_only, ..Default::default() })
        }),
        (name(), name()).prop_map(|(broker, xmitq)| {
            Defined::BrokerAlias(BrokerAliasSettings { broker, xmitq, ..Default::default() })
        }),
    ]
}

fn settings() -> impl Strategy<Value = BrokerSettings> {
    let rename = prop::sample::select(&[ArrivalRename::None, ArrivalRename::Alias, ArrivalRename::Any][..]);
    (name(), rename, any::<[bool; 3]>()).prop_map(
        |(default_xmitq, arrival_rename, [topic, explicit, create])| {
            let patterns = |pattern: &str| if create { vec![pattern.to_owned()] } else { Vec::new() };
            BrokerSettings {
                name: "A".into(),
                default_xmitq,
                arrival_rename,
                unknown_kind: if topic { UnknownKind::Topic } else { UnknownKind::Queue },
                routing: if explicit { Routing::Explicit } else { Routing::Learned },
                auto_create_queues: patterns(">"),
                auto_create_channels: patterns("#"),
                ..BrokerSettings::default()
            }
        },
    )
}

fn broker() -> impl Strategy<Value = Broker> {
    let objects = prop::collection::btree_map(name(), object(), 0..8);
    let channels = prop::collection::btree_set(name(), 0..3);
    let ways = prop::collection::btree_map(name(), name(), 0..3);
    (settings(), objects, channels, ways).prop_map(|(settings, objects, channels, ways)| Broker {
        settings,
        objects,
        channels,
        ways,
    })
}

const INTENTS: [Intent; 4] = [Intent::Put, Intent::Get, Intent::Arrive, Intent::Reply];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn resolving_has_one_answer_whoever_listens(
        broker in broker(),
        queue in name(),
        written in prop::option::of(name()),
        kind in prop::option::of(prop::sample::select(&[Kind::Queue, Kind::Topic, Kind::Channel][..])),
        named_object in prop::bool::weighted(0.1),
        intent in prop::sample::select(&INTENTS[..]),
    ) {
        let ask = Ask { queue: &queue, broker: written.as_deref(), kind, named_object, intent };
        let mut log = Vec::new();
        let place = resolve(&broker, &ask, &mut log);
        prop_assert_eq!(&resolve(&broker, &ask, &mut ()), &place);
        prop_assert!(log.last().is_some_and(|tried| tried.matched), "the last row tried decides");
        let explained = explain(&broker, &ask);
        prop_assert!(!explained.text(true).is_empty());
        match &place {
            Ok(Place::Away { broker: to, .. }) => {
                prop_assert_ne!(to, "A", "nothing is sent to oneself over a link");
                prop_assert_ne!(intent, Intent::Get);
            }
            Ok(Place::Make(..) | Place::Dynamic(_)) => prop_assert_ne!(intent, Intent::Arrive),
            Ok(place) => drop(alias_used(&broker, &ask, place)),
            Err(refusal) => prop_assert!(!refusal.message.is_empty()),
        }
    }
}
