//! Filters against a naive matcher, and streams against the promise that names come back whole.

use crate::{ANY, Filters, ONE, Streams, has_wildcards, joined, matches, upwards};
use postroad_testkit::proves;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use std::collections::BTreeSet;

fn config(cases: u32) -> Config {
    Config { cases, failure_persistence: None, rng_seed: RngSeed::Fixed(0x7091), ..Config::default() }
}

/// Says what the rules say, in as many steps as it takes.
fn naive(filter: &[&str], topic: &[&str]) -> bool {
    match (filter.split_first(), topic.split_first()) {
        (None, None) => true,
        (Some((&ANY, rest)), _) => (0..=topic.len()).any(|taken| naive(rest, &topic[taken..])),
        (Some((wanted, rest)), Some((level, left))) => {
            (*wanted == ONE || wanted == level) && naive(rest, left)
        }
        _ => false,
    }
}

fn expected(filter: &str, topic: &str) -> bool {
    let filter: Vec<&str> = filter.split('/').collect();
    let is_hidden = topic.starts_with('$') && matches!(filter[0], ONE | ANY);
    !is_hidden && naive(&filter, &topic.split('/').collect::<Vec<_>>())
}

fn text(levels: &'static [&'static str]) -> impl Strategy<Value = String> {
    prop::collection::vec(prop::sample::select(levels), 1..6).prop_map(|levels| levels.join("/"))
}

fn filter() -> impl Strategy<Value = String> {
    text(&["a", "b", "", "$a", "+", "#", "+", "#"])
}

fn topic() -> impl Strategy<Value = String> {
    text(&["a", "b", "", "$a", "c"])
}

proptest! {
    #![proptest_config(config(3_000))]

    #[test]
    fn one_filter_matches_what_the_naive_matcher_says(filter in filter(), topic in topic()) {
        prop_assert_eq!(matches(&filter, &topic), expected(&filter, &topic));
    }
}

proptest! {
    #![proptest_config(config(400))]

    #[test]
    fn the_index_finds_what_the_naive_matcher_finds(
        changes in prop::collection::vec((filter(), 0u8..4, any::<bool>()), 1..80),
        topics in prop::collection::vec(topic(), 1..10),
        seed in any::<u64>(),
    ) {
        let (mut filters, mut model) = (Filters::new(0), BTreeSet::new());
        for (filter, key, add) in changes {
            let changed = match add {
                true => model.insert((filter.clone(), key)),
                false => model.remove(&(filter.clone(), key)),
            };
            prop_assert_eq!(if add { filters.insert(&filter, key) } else { filters.remove(&filter, &key) }, changed);
            prop_assert_eq!(filters.len(), model.len());
        }
        filters.reseed(seed);
        let mut found = Vec::new();
        for topic in &topics {
            let wanted: BTreeSet<u8> =
                model.iter().filter(|(filter, _)| expected(filter, topic)).map(|&(_, key)| key).collect();
            filters.matches(topic, &mut found);
            prop_assert_eq!(&found, &wanted.iter().copied().collect::<Vec<_>>(), "{}", topic);
            prop_assert_eq!(filters.any(topic), !wanted.is_empty());
            prop_assert!((0..4).all(|key| filters.has(topic, &key) == wanted.contains(&key)));
        }
        for (filter, key) in &model {
            prop_assert!(filters.remove(filter, key));
        }
        prop_assert!(filters.is_empty() && topics.iter().all(|topic| !filters.any(topic)));
    }
}

/// The streams of a broker: some of two, with topic strings that do not overlap.
fn streams() -> impl Strategy<Value = Streams> {
    const STRINGS: [(&str, &str); 7] = [
        ("Sport", "News"),
        ("News", "Sport"),
        ("xyz", "a"),
        ("a/xyz", "xyz"),
        ("xyz/a", "a"),
        ("Sport", "xyz"),
        ("a", "b/c"),
    ];
    (prop::sample::select(&STRINGS[..]), 0usize..3).prop_map(|((sport, news), count)| {
        let both = [("Sport".to_owned(), sport.to_owned()), ("News".to_owned(), news.to_owned())];
        both.into_iter().take(count).collect()
    })
}

proptest! {
    #![proptest_config(config(4_000))]

    #[test]
    fn names_come_back_whole_and_nothing_is_kept_back(
        (a, b) in (streams(), streams()),
        topic in text(&["Sport", "xyz", "a", "", "b"]),
        filter in text(&["Sport", "xyz", "a", "", "+", "#"]),
    ) {
        let outward = a.outward(&topic);
        prop_assert_eq!(a.inward(&outward), topic.as_str());
        // Broker a sends what it has heard that b wants.
        let arrives = b.inward(&outward);
        let sends = b.told(&filter).iter().flat_map(|told| a.heard(told)).any(|heard| matches(&heard, &topic));
        prop_assert!(sends || !matches(&filter, &arrives), "{} arrives as {}", topic, arrives);
    }
}

#[test]
fn filters_match_as_the_page_says() {
    for (filter, hits, misses) in [
        (
            "IBM/+/Results",
            &["IBM/Software/Results", "IBM//Results"][..],
            &["IBM/Results", "IBM/a/b/Results"][..],
        ),
        ("USA/Alaska/#", &["USA/Alaska", "USA/Alaska/Juneau"], &["USA/AlaskaX"]),
        ("#/Results", &["Results", "IBM/Results", "IBM/a/Results"], &["Results/x"]),
        ("a/#/b", &["a/b", "a/x/b", "a/x/y/b"], &["a/x"]),
        ("USA#", &["USA#"], &["USA/a", "USA"]),
        ("+/b", &["a/b"], &["$SYS/b"]),
        ("#", &["a/b", "", "/"], &["$SYS/b"]),
        ("$SYS/#", &["$SYS", "$SYS/b"], &["a"]),
    ] {
        let mut filters = Filters::new(7);
        filters.insert(filter, 1);
        for topic in hits {
            assert!(matches(filter, topic) && filters.any(topic), "{filter} {topic}");
        }
        for topic in misses {
            assert!(!matches(filter, topic) && !filters.any(topic), "{filter} {topic}");
        }
    }
    proves("WC-1");
    proves("TT-8");
}

#[test]
fn a_stream_has_another_topic_string_at_each_broker() {
    let streams = |string: &str| Streams::from_iter([("Sport".to_owned(), string.to_owned())]);
    let (here, there, none) = (streams("xyz"), streams("games/sport"), Streams::default());
    assert_eq!(here.outward("xyz/Soccer/Results"), "$stream/Sport/Soccer/Results");
    assert_eq!(there.inward("$stream/Sport/Soccer/Results"), "games/sport/Soccer/Results");
    assert_eq!(none.inward("$stream/Sport/Soccer/Results"), "Sport/Soccer/Results");
    // Empty levels, the topic string itself, and texts that only begin alike.
    for topic in ["xyz//a", "xyz", "xyz/", "xyzzy/a"] {
        assert_eq!(here.inward(&here.outward(topic)), topic);
    }
    assert_eq!(here.outward("xyzzy/a"), "xyzzy/a");
    let slashed = Streams::from_iter([("A/B%".to_owned(), "ab".to_owned())]);
    assert_eq!(slashed.outward("ab/c"), "$stream/A%2FB%25/c");
    assert_eq!(none.inward("$stream/A%2FB%25/c"), "A/B%/c");
}

#[test]
fn levels_are_cut_off_one_by_one() {
    assert_eq!(upwards("a//b").collect::<Vec<_>>(), ["a//b", "a/", "a"]);
    assert!(has_wildcards("a/+") && !has_wildcards("a+/#b"));
}

#[test]
fn an_object_and_a_text_make_a_topic() {
    for (object, written, topic) in [
        ("Football/Scores", "", Some("Football/Scores")),
        ("", "Football/Scores", Some("Football/Scores")),
        ("Football", "Scores", Some("Football/Scores")),
        ("Football", "/Scores", Some("Football//Scores")),
        ("/Football", "Scores", Some("/Football/Scores")),
        ("", "a/b", Some("a/b")),
        ("Football", " Scores", Some("Football")),
        ("", "", None),
    ] {
        assert_eq!(joined(object, written).as_deref(), topic, "{object} and {written}");
    }
    proves("TO-2");
}

#[test]
fn filters_with_dots_match_as_in_activemq() {
    let topics = ["a", "a.b", "a.b.c", "a/b", "a.b/c", "x.b", "$SYS.b", "a.*"];
    let cases: [(&str, &[&str]); 6] = [
        ("a.*", &["a.b", "a.b/c", "a.*"]),
        ("a.>", &["a", "a.b", "a.b.c", "a.b/c", "a.*"]),
        ("*.b", &["a.b", "x.b"]),
        ("*.*.>.z", &["a.b", "a.b.c", "a.b/c", "x.b", "a.*"]),
        ("*", &["a", "a/b"]),
        ("#.*", &[]),
    ];
    let mut index = Filters::default();
    for (pattern, wanted) in cases {
        let filter = format!("{}{pattern}", crate::DOTTED);
        assert!(crate::has_wildcards(&filter) && index.insert(&filter, 1) && index.len() == 1);
        for topic in topics {
            let found = (matches(&filter, topic), index.any(topic));
            assert_eq!(found, (wanted.contains(&topic), wanted.contains(&topic)), "{pattern} {topic}");
        }
        assert!(index.remove(&filter, &1) && index.is_empty());
    }
}

#[test]
fn the_stem_of_a_dotted_filter_ends_before_its_first_wildcard() {
    for (filter, stem) in [("a.b.>", "a.b"), ("a/b.*.c", "a/b"), ("*.a", ""), (".>", "")] {
        assert_eq!(crate::dotted_stem(&format!("{}{filter}", crate::DOTTED)), Some(stem));
    }
    assert_eq!(crate::dotted_stem("a/+"), None);
}
