use super::*;
use crate::definition::PolicySettings;
use crate::fields::{Described, merge};
use crate::name::queue_pattern_matches;
use crate::settings::{Retention, StoreType};
use serde_json::json;

fn policies(written: &[Value]) -> Policies {
    Policies::new(written.iter().map(|written| {
        let settings = merge(&PolicySettings::default(), written.as_object().unwrap()).unwrap();
        settings.check("p").unwrap();
        Policy { name: settings.pattern().unwrap().1.to_owned(), settings }
    }))
}

fn names<'p>(policies: &'p Policies, target: PolicyTarget, name: &str) -> Vec<&'p str> {
    policies.matching(target, name).iter().map(|policy| policy.name.as_str()).collect()
}

#[test]
fn each_setting_comes_from_the_destination_then_the_most_specific_policy_then_the_defaults() {
    let policies = policies(&[
        json!({ "queue": ">", "capacity": 1, "ttl": "1s", "max_priority": 1 }),
        json!({ "queue": "PAY.>", "capacity": 2, "ttl": "2s", "dead_letter_queue": "DLQ.{name}", "expiry_queue": "" }),
    ]);
    let queue =
        QueueSettings { exclusive: true, expiry_queue: Some("old".into()), ..QueueSettings::default() };
    let rules = Rules { policies: &policies, defaults: &Defaults { queue, ..Defaults::default() } };
    let own = Inheritance { own: ["ttl".to_owned()].into(), ..Inheritance::default() };
    let Resolved { settings, sources } = rules.resolve("PAY.in", &QueueSettings::default(), &own);
    assert_eq!((settings.ttl, settings.capacity, settings.max_priority, settings.exclusive), (0, 2, 1, true));
    assert_eq!(
        (settings.redelivery.dead_letter_queue.as_deref(), settings.expiry_queue),
        (Some("DLQ.PAY.in"), None)
    );
    let found = ["ttl", "capacity", "max_priority", "exclusive", "type"].map(|it| sources.get(it).copied());
    let expected = [Source::Own, Source::Policy("PAY.>"), Source::Policy(">"), Source::Defaults].map(Some);
    assert_eq!((&found[..4], found[4]), (&expected[..], None));
    let long = format!("PAY.{}", "x".repeat(250));
    assert_eq!(rules.redelivery_of(&long).dead_letter_queue, None);
}

#[test]
fn the_index_finds_the_matching_patterns_in_the_order_of_their_specificity() {
    let ordered = ["a.b", "a.b.>", "a.*", "a.*.>", "a.>", "*.b", "*.b.>", "*.*", "*.>", ">"];
    let others = ["a", "a.b.c", "b.>", "a/b", "*", "a.*.c"];
    let all: Vec<Value> =
        others.iter().chain(ordered.iter().rev()).map(|it| json!({ "queue": it })).collect();
    let policies = policies(&all);
    assert_eq!(names(&policies, PolicyTarget::Queue, "a.b"), ordered);
    for name in ["a", "b", "a/b", "a.b.c", "a.x.c", "x.b/c", "a..b", ".", "ab"] {
        let expected = ordered.into_iter().chain(others).filter(|it| queue_pattern_matches(it, name));
        let found = names(&policies, PolicyTarget::Queue, name);
        assert_eq!(BTreeSet::from_iter(found), expected.collect(), "{name}");
    }
    assert!(names(&policies, PolicyTarget::Channel, "a.b").is_empty());
}

#[test]
fn a_subscription_with_wildcards_gets_the_policies_that_match_all_of_its_topics() {
    let all = ["#", "news/#", "news/+", "+/$dots/PRICE.>"].map(|it| json!({ "topic": it }));
    let policies = policies(&all);
    let found = |filter| names(&policies, PolicyTarget::Subscription, filter);
    assert_eq!(found("news/eu"), ["news/+", "news/#", "#"]);
    assert_eq!(found("news/#"), ["news/#", "#"]);
    assert_eq!(found("PRICE.eur"), ["+/$dots/PRICE.>", "#"]);
    assert_eq!(found("+/$dots/PRICE.*"), ["+/$dots/PRICE.>", "#"]);
}

#[test]
fn a_protected_queue_inherits_nothing_that_discards_messages() {
    let policies =
        policies(&[json!({ "queue": ">", "expiry_max": "1s", "capacity": 5, "honour_capacity": false,
        "type": "reliable", "publisher_dedupe": "message-id", "dead_letter_queue": "DLQ.{name}" })]);
    let queue = QueueSettings { ttl: 8_000, store_type: StoreType::Persistent, ..QueueSettings::default() };
    let rules = Rules { policies: &policies, defaults: &Defaults { queue, ..Defaults::default() } };
    let found: QueueSettings =
        rules.inherited("dead", &Inheritance { is_protected: true, ..Inheritance::default() }).settings;
    assert_eq!(found, QueueSettings { store_type: StoreType::Persistent, ..QueueSettings::default() });
}

#[test]
fn a_policy_overrides_the_retention_of_an_auto_created_channel_and_a_peers_redelivery() {
    let policies = policies(&[
        json!({ "channel": "log/#", "retention": "log" }),
        json!({ "queue": "a", "redelivery_delay": "1s" }),
    ]);
    let rules = Rules { policies: &policies, defaults: &Defaults::default() };
    let auto = Inheritance { base: Base::AutoCreated, follows_peer: true, ..Inheritance::default() };
    let retention = |name| rules.inherited::<ChannelSettings>(name, &auto).settings.retention;
    assert_eq!([retention("log/a"), retention("other")], [Retention::Log, Retention::Interest]);
    let mut peers = QueueSettings::default();
    peers.redelivery.max_delivery_attempts = 3;
    let attempts = |name| rules.resolve(name, &peers, &auto).settings.redelivery.max_delivery_attempts;
    assert_eq!([attempts("a"), attempts("b")], [10, 3]);
}

#[test]
fn the_lists_of_settings_name_real_fields() {
    let all = RedeliverySettings {
        discard_non_persistent: true,
        retry_rejected: true,
        ..RedeliverySettings::default()
    };
    assert_eq!(held(&all).keys().map(String::as_str).collect::<BTreeSet<_>>(), REDELIVERY.into());
    for setting in IN_TRANSIT.into_iter().chain(FOR_CONSUMERS).chain(IDENTITY).chain(OUTLETS) {
        assert!(QueueSettings::fields().get(setting).is_some(), "{setting}");
    }
}
