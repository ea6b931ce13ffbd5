//! Single rules of the table, between two or three brokers.

use super::{id, link, queue, talk, wanted};
use crate::{Changes, Fault, Key, Network, Reach, Say, Value, Version, Wanted};
use postroad_model::definition::LinkSettings;

fn pair() -> (Network, Network) {
    let (mut a, mut b) = (Network::new(id(0), "A", 1), Network::new(id(1), "B", 1));
    a.set(Key::Link("a-b".into()), Some(link(id(1), &LinkSettings::default())), 0);
    b.set(Key::Link("b-a".into()), Some(link(id(0), &LinkSettings::default())), 0);
    a.attach(id(1));
    b.attach(id(0));
    (a, b)
}

/// Broker C, which has asked B for the entries of A and has no answer yet; and A, which has a consumer of `orders`.
fn with_open_question() -> (Network, Network) {
    let (mut a, _) = pair();
    a.set(queue("orders"), Some(wanted(1)), 0);
    let mut c = Network::new(id(2), "C", 1);
    c.attach(id(1));
    let known = vec![(id(0), Version { incarnation: 1, number: 2 })];
    c.hear(id(1), Say::Versions { reach: Reach::Wide, all: true, known }, 0).unwrap();
    while c.say(id(1)).is_some() {}
    (a, c)
}

#[test]
fn a_broker_that_connects_while_another_is_asked_about_it_is_asked_itself() {
    let (mut a, mut c) = with_open_question();
    a.attach(id(2));
    c.attach(id(0));
    talk(&mut a, &mut c, 50);
    assert!(c.is_wanted(&queue("orders")));
}

#[test]
fn a_change_of_an_unknown_broker_brings_its_earlier_entries_at_once() {
    let ((mut a, mut b), mut c) = (pair(), Network::new(id(2), "C", 1));
    a.set(queue("old"), Some(wanted(1)), 0);
    talk(&mut a, &mut b, 0);
    b.attach(id(2));
    c.attach(id(1));
    // The first comparison leaves A out, as it does with a broker that has no link.
    while b.say(id(2)).is_some() || c.say(id(1)).is_some() {}
    a.set(queue("new"), Some(wanted(1)), 0);
    talk(&mut a, &mut b, 0);
    talk(&mut b, &mut c, 0);
    assert_eq!(c.all_demand().count(), 2);
}

#[test]
fn a_question_without_an_answer_leads_to_a_comparison_with_the_next_tick() {
    let (_, mut c) = with_open_question();
    c.tick(1_000);
    assert!(matches!(c.say(id(1)), Some(Say::Sum { .. })));
}

#[test]
fn channels_are_told_to_neighbours_only() {
    let (mut a, mut b) = pair();
    let mut c = Network::new(id(2), "C", 1);
    b.set(Key::Link("b-c".into()), Some(link(id(2), &LinkSettings::default())), 0);
    c.set(Key::Link("c-b".into()), Some(link(id(1), &LinkSettings::default())), 0);
    b.attach(id(2));
    c.attach(id(1));
    let news = Key::Channel("news".into());
    a.set(news.clone(), Some(wanted(1)), 0);
    a.set(queue("orders"), Some(wanted(1)), 0);
    for _ in 0..3 {
        talk(&mut a, &mut b, 0);
        talk(&mut b, &mut c, 0);
    }
    assert_eq!((b.demand(&news).len(), c.demand(&news).len()), (1, 0));
    assert_eq!((b.demand(&queue("orders")).len(), c.demand(&queue("orders")).len()), (1, 1));
    assert_eq!(b.changed(), [queue("orders"), news.clone()].into());
    // Who is no neighbour any more wants nothing here.
    b.set(Key::Link("b-a".into()), None, 0);
    assert_eq!(b.demand(&news), []);
}

#[test]
fn withdrawals_of_one_entry_do_not_pile_up() {
    let (mut a, _) = pair();
    a.attach(id(2));
    let mut withdraw = |piece: u64| {
        let (after, upto) = (piece * 10_000, (piece + 1) * 10_000);
        let entries = (after + 1..=upto).map(|number| (number, queue("q"), None)).collect();
        let changes =
            Changes { broker: id(2), name: "X".into(), incarnation: 1, after, upto, newest: upto, entries };
        a.hear(id(2), Say::Changes { reach: Reach::Wide, changes }, 0)
    };
    (0..3).for_each(|piece| withdraw(piece).unwrap());
    assert!(a.wide.entries.withdrawals() < 3_000);
}

#[test]
fn with_too_many_selectors_everything_is_wanted() {
    let selectors = |count: usize| (0..count).map(|n| format!("x = {n}").into());
    assert_eq!(Wanted::new(1, selectors(16)).selectors().len(), 16);
    assert_eq!(Wanted::new(1, selectors(17)).selectors().len(), 0);
    assert_eq!(Wanted::new(1, ["a".into(), "a".into()]).selectors().len(), 1);
    assert_eq!(Wanted::new(1, ["x".repeat(5_000).into()]).selectors().len(), 0);
}

#[test]
fn who_hears_of_itself_goes_above_it() {
    let (mut a, mut b) = pair();
    let topic = Key::Topic("old".into());
    b.set(queue("old"), Some(wanted(1)), 0);
    b.set(topic.clone(), Some(wanted(1)), 0);
    talk(&mut a, &mut b, 0);
    // B starts from an old copy of its data: its number of starts has not risen.
    let mut b = Network::new(id(1), "B", 1);
    b.set(Key::Link("b-a".into()), Some(link(id(0), &LinkSettings::default())), 0);
    a.detach(id(1));
    a.attach(id(1));
    b.attach(id(0));
    talk(&mut a, &mut b, 10);
    b.tick(1_000);
    b.set(queue("new"), Some(wanted(1)), 1_000);
    talk(&mut a, &mut b, 1_000);
    assert_eq!(a.demand(&queue("new")).len(), 1);
    assert_eq!(a.demand(&queue("old")), [], "consumers do not survive a restart");
    assert_eq!(a.demand(&topic).len(), 1, "it may still be said again");
    a.tick(1_001);
    a.tick(2_001);
    assert_eq!(a.demand(&topic), []);
}

#[test]
fn a_withdrawal_reaches_those_who_were_away_when_it_was_forgotten() {
    let (mut a, mut b) = pair();
    b.set(queue("q"), Some(wanted(1)), 0);
    talk(&mut a, &mut b, 0);
    a.detach(id(1));
    b.detach(id(0));
    b.set(queue("q"), None, 1_000);
    b.tick(61_000);
    a.attach(id(1));
    b.attach(id(0));
    talk(&mut a, &mut b, 61_001);
    a.tick(61_002);
    a.tick(62_002);
    assert_eq!(a.demand(&queue("q")), []);
    assert_eq!(a.wide.entries.bytes(), b.wide.entries.bytes(), "nothing is left over");
}

/// Three brokers of which two are linked with each other and know 100 queues of a fourth.
fn two_that_know_and_one_that_joins() -> (Network, Network, Network) {
    let (mut a, mut b) = pair();
    let entries = (1..=100).map(|n| (n, queue(&format!("q{n}")), Some(wanted(1)))).collect();
    let changes = Changes {
        broker: id(9),
        name: "Z".into(),
        incarnation: 1,
        after: 0,
        upto: 100,
        newest: 100,
        entries,
    };
    a.hear(id(1), Say::Changes { reach: Reach::Wide, changes }, 0).unwrap();
    talk(&mut a, &mut b, 0);
    let mut c = Network::new(id(2), "C", 1);
    for (network, number) in [(&mut a, 0), (&mut b, 1)] {
        c.attach(id(number));
        network.attach(id(2));
    }
    (a, b, c)
}

#[test]
fn who_joins_tells_nobody_what_all_others_know() {
    let (mut a, mut b, mut c) = two_that_know_and_one_that_joins();
    let mut told_back = 0;
    while !(a.waiting().is_empty() && b.waiting().is_empty() && c.waiting().is_empty()) {
        for (network, number) in [(&mut a, 0), (&mut b, 1)] {
            while let Some(say) = network.say(id(2)) {
                c.hear(id(number), say, 0).unwrap();
            }
        }
        for (network, number) in [(&mut a, 0), (&mut b, 1)] {
            while let Some(say) = c.say(id(number)) {
                told_back +=
                    usize::from(matches!(&say, Say::Changes { changes, .. } if changes.broker != id(2)));
                network.hear(id(2), say, 0).unwrap();
            }
        }
        talk(&mut a, &mut b, 0);
    }
    assert_eq!((c.changed().len(), told_back), (100, 0));
}

#[test]
fn nobody_speaks_for_a_broker_that_is_connected() {
    let (mut a, mut b, mut c) = two_that_know_and_one_that_joins();
    b.set(queue("mail"), Some(wanted(1)), 0);
    talk(&mut b, &mut c, 0);
    // A says that the consumers of B are gone, and that B has others.
    let lie = |number, key, value| {
        let entries = vec![(number, key, value)];
        let (broker, name, incarnation) = (id(1), "B".to_owned(), 9);
        let changes = Changes { broker, name, incarnation, after: 0, upto: number, newest: number, entries };
        Say::Changes { reach: Reach::Wide, changes }
    };
    c.hear(id(0), lie(1_000, queue("mail"), None), 0).unwrap();
    c.hear(id(0), lie(1_001, queue("stolen"), Some(wanted(9))), 0).unwrap();
    let said =
        |c: &Network, key: &Key| c.wide.entries.holders(key).filter(|(broker, _)| *broker == id(1)).count();
    assert_eq!((said(&c, &queue("mail")), said(&c, &queue("stolen"))), (1, 0));
    // B itself is believed, also when A has told of it first.
    b.set(queue("mail"), None, 0);
    talk(&mut a, &mut b, 0);
    talk(&mut a, &mut c, 0);
    assert_eq!(said(&c, &queue("mail")), 1);
    talk(&mut b, &mut c, 0);
    assert_eq!(said(&c, &queue("mail")), 0);
}

#[test]
fn what_one_neighbour_was_asked_for_another_one_tells_when_it_is_gone() {
    let (mut a, mut b, mut c) = two_that_know_and_one_that_joins();
    // The sum of C, then the versions of A and B, then C's question to A, which is lost.
    for (network, number) in [(&mut a, 0), (&mut b, 1)] {
        let sum = c.say(id(number)).unwrap();
        network.hear(id(2), sum, 0).unwrap();
        let versions = network.say(id(2)).unwrap();
        c.hear(id(number), versions, 0).unwrap();
    }
    assert!(matches!(c.say(id(0)), Some(Say::Versions { all: false, .. })));
    c.detach(id(0));
    talk(&mut b, &mut c, 0);
    assert_eq!(c.changed().len(), 100);
}

#[test]
fn a_forgotten_broker_does_not_come_back_from_those_who_forget_it_later() {
    let (mut a, mut b, _) = two_that_know_and_one_that_joins();
    a.tick(0);
    b.tick(900);
    a.tick(60_000);
    assert_eq!(a.name(id(9)), None);
    assert!(b.name(id(9)).is_some());
    a.detach(id(2));
    b.detach(id(2));
    talk(&mut a, &mut b, 60_100);
    assert_eq!(a.name(id(9)), None);
}

#[test]
fn a_link_counts_while_both_ends_say_that_it_is_up() {
    let (mut a, mut b) = pair();
    b.set(queue("q"), Some(wanted(1)), 0);
    talk(&mut a, &mut b, 0);
    assert_eq!(a.demand(&queue("q")).len(), 1);
    assert!(a.way("a-b", id(1), &[], None).is_ok());
    let mut c = Network::new(id(2), "C", 1);
    let up = |network: &mut Network, name: &str, to| {
        network.set(Key::Link(name.into()), Some(link(id(to), &LinkSettings::default())), 0);
    };
    up(&mut a, "a-c", 2);
    up(&mut b, "b-c", 2);
    up(&mut c, "c-a", 0);
    up(&mut c, "c-b", 1);
    a.attach(id(2));
    c.attach(id(0));
    talk(&mut a, &mut b, 0);
    talk(&mut a, &mut c, 0);
    assert_eq!(a.way("a-b", id(2), &[], None).map(|way| way.hops), Ok(2));
    // The line between B and C is dead, and only C has noticed.
    c.set(Key::Link("c-b".into()), None, 0);
    talk(&mut a, &mut c, 0);
    assert_eq!(a.way("a-b", id(2), &[], None), Err(crate::NoWay::Unlinked));
    assert!(a.way("a-c", id(2), &[], None).is_ok());
}

#[test]
fn large_tables_go_in_pieces() {
    let (mut a, mut b) = pair();
    for number in 0..5_000 {
        b.set(queue(&format!("a/rather/long/name/of/a/queue/{number}")), Some(wanted(1)), 0);
    }
    let mut pieces = 0;
    a.say(id(1)).into_iter().for_each(|say| b.hear(id(0), say, 0).unwrap());
    while let Some(say) = b.say(id(0)) {
        pieces += usize::from(matches!(say, Say::Changes { .. }));
        a.hear(id(1), say, 0).unwrap();
        a.say(id(1)).into_iter().for_each(|say| b.hear(id(0), say, 0).unwrap());
    }
    assert!((5..20).contains(&pieces), "{pieces}");
    assert_eq!(a.changed().len(), 5_000);
}

#[test]
fn a_neighbour_that_contradicts_itself_is_told() {
    let (mut a, _) = pair();
    let sound = Changes {
        broker: id(5),
        name: "F".into(),
        incarnation: 1,
        after: 0,
        upto: 2,
        newest: 2,
        entries: vec![(1, queue("q"), Some(wanted(1))), (2, queue("r"), None)],
    };
    let mut say = |reach, changes| a.hear(id(1), Say::Changes { reach, changes }, 0);
    let swapped = sound.entries.iter().cloned().rev().collect();
    let is_link = Some(link(id(0), &LinkSettings::default()));
    for faulty in [
        Changes { entries: swapped, ..sound.clone() },
        Changes { name: "F".repeat(1_000), ..sound.clone() },
        Changes { upto: 1, ..sound.clone() },
        Changes { newest: 1, ..sound.clone() },
        Changes { after: 2, ..sound.clone() },
        Changes { entries: vec![(1, queue("q"), is_link)], ..sound.clone() },
    ] {
        assert_eq!(say(Reach::Wide, faulty.clone()), Err(Fault::Malformed), "{faulty:?}");
    }
    assert_eq!(say(Reach::Near, sound.clone()), Err(Fault::Malformed), "channels of another broker");
    assert_eq!(say(Reach::Wide, sound), Ok(()));
}

#[test]
fn no_neighbour_can_fill_the_memory() {
    let (mut a, _) = pair();
    let known = (10..6_000).map(|n| (id(n), Version { incarnation: 1, number: 1 })).collect();
    a.hear(id(1), Say::Versions { reach: Reach::Wide, all: true, known }, 0).unwrap();
    assert!(a.wide.entries.broker_count() <= crate::MAX_BROKERS);
    let changes = Changes {
        broker: id(9_000),
        name: "X".into(),
        incarnation: 1,
        after: 0,
        upto: 1,
        newest: 1,
        entries: Vec::new(),
    };
    assert_eq!(a.hear(id(1), Say::Changes { reach: Reach::Wide, changes }, 0), Err(Fault::TooManyBrokers));
}

#[test]
fn the_neighbour_that_fills_the_table_is_refused_and_the_others_are_not() {
    let (mut a, mut b) = pair();
    let flood = |a: &mut Network, number: u64| {
        let value = Value::Wanted(Wanted::new(1, ["x".repeat(4_000).into()]));
        let entries = vec![(number, queue(&format!("q{number}")), Some(value))];
        let changes = Changes {
            broker: id(2),
            name: "X".into(),
            incarnation: 1,
            after: number - 1,
            upto: number,
            newest: number,
            entries,
        };
        a.hear(id(2), Say::Changes { reach: Reach::Wide, changes }, 0)
    };
    a.attach(id(2));
    let mut is_refused = |number| {
        talk(&mut a, &mut b, 0);
        flood(&mut a, number).is_err()
    };
    let refused = (1..100_000).find(|number| is_refused(*number)).unwrap();
    assert!(a.wide.entries.bytes() >= crate::MAX_TABLE);
    // A new connection gives it no new room.
    a.detach(id(2));
    a.attach(id(2));
    assert_eq!(flood(&mut a, refused), Err(Fault::TableFull));
    (0..500).for_each(|number| b.set(queue(&format!("orders.{number}")), Some(wanted(1)), 0));
    talk(&mut a, &mut b, 0);
    assert_eq!(a.demand(&queue("orders.499")).len(), 1);
}

#[test]
fn an_entry_takes_little_memory() {
    // 100,000 destinations with three brokers each are to fit into 150 MB. B-trees are half full at worst.
    let entry = size_of::<(u64, (Key, Option<Value>))>();
    let holder = size_of::<BTreeHolder>();
    let name = 2 * size_of::<usize>() + 40;
    let bytes = 2 * (3 * entry + size_of::<Key>() + holder) + 4 * holder + name;
    assert!(bytes * 100_000 < 100_000_000, "{bytes} bytes a destination");
}

/// As large as what the index has for each key.
type BTreeHolder = smallvec::SmallVec<(postroad_model::id::BrokerId, u64), 1>;

#[test]
fn a_withheld_entry_is_completed_by_a_later_copy_of_its_version_and_passed_on() {
    let (mut a, mut b) = pair();
    let (definition, claim) = (Key::Subscription("1".into()), Key::Session("till".into()));
    let whole = Some(Value::Wanted(Wanted::of_queue(1, ["secret".into()])));
    let changes = |after, upto, entries| Say::Changes {
        reach: Reach::Wide,
        changes: Changes {
            broker: id(9),
            name: "far".into(),
            incarnation: 1,
            after,
            upto,
            newest: upto,
            entries,
        },
    };
    let selectors = |network: &Network, key| match network.wide.entries.get(id(9), key) {
        Some(Value::Wanted(wanted)) => Some(wanted.selectors().len()),
        _ => None,
    };
    let (partner, inner) = (id(2), id(3));
    let redacted = || changes(0, 2, vec![(1, definition.clone(), Some(wanted(1)))]);
    let complete =
        || changes(0, 2, vec![(1, definition.clone(), whole.clone()), (2, claim.clone(), whole.clone())]);
    for (from, say, expected) in [
        (partner, redacted(), [Some(0), None]),
        (inner, complete(), [Some(1), Some(1)]),
        (partner, redacted(), [Some(1), Some(1)]),
        (partner, changes(2, 3, vec![]), [Some(1), Some(1)]),
        (inner, changes(2, 3, vec![(3, claim.clone(), None)]), [Some(1), None]),
        (inner, complete(), [Some(1), None]),
    ] {
        a.hear(from, say, 0).unwrap();
        talk(&mut a, &mut b, 0);
        for network in [&a, &b] {
            assert_eq!([selectors(network, &definition), selectors(network, &claim)], expected);
        }
    }
}

#[test]
fn a_hub_that_loses_a_branch_compares_tables_with_no_other() {
    let mut hub = Network::new(id(0), "hub", 1);
    let mut branches: Vec<_> =
        (1..4).map(|number| Network::new(id(number), &format!("b{number}"), 1)).collect();
    for (number, branch) in (1..).zip(&mut branches) {
        branch.set(queue("orders"), Some(wanted(1)), 0);
        branch.attach(id(0));
        hub.attach(id(number));
    }
    for _ in 0..2 {
        branches.iter_mut().for_each(|branch| talk(&mut hub, branch, 0));
    }
    hub.detach(id(1));
    assert_eq!(hub.waiting(), [].into());
}

#[test]
fn entries_of_a_neighbour_that_another_one_passed_on_count_when_it_is_gone() {
    let (mut a, mut b, mut c) = two_that_know_and_one_that_joins();
    for _ in 0..2 {
        talk(&mut a, &mut c, 0);
        talk(&mut b, &mut c, 0);
        talk(&mut a, &mut b, 0);
    }
    b.set(queue("mail"), Some(wanted(1)), 0);
    talk(&mut a, &mut b, 0);
    talk(&mut a, &mut c, 0);
    assert!(!c.is_wanted(&queue("mail")));
    c.detach(id(1));
    talk(&mut a, &mut c, 0);
    assert!(c.is_wanted(&queue("mail")));
}

/// Both brokers of a link with this heartbeat, after their first periodic comparisons.
fn idle_pair(heartbeat: u64) -> (Network, Network) {
    let (mut a, mut b) = pair();
    a.set_heartbeat(id(1), heartbeat);
    b.set_heartbeat(id(0), heartbeat);
    talk(&mut a, &mut b, 0);
    compare(&mut a, &mut b, 1..=2);
    (a, b)
}

/// Runs these rounds of 10 seconds, and returns those in which a broker spoke.
fn compare(a: &mut Network, b: &mut Network, rounds: std::ops::RangeInclusive<u64>) -> Vec<u64> {
    let speaks = |round: &u64| {
        a.tick(round * 10_000);
        b.tick(round * 10_000);
        let speaks = !a.waiting().is_empty() || !b.waiting().is_empty();
        talk(a, b, round * 10_000);
        speaks
    };
    rounds.filter(speaks).collect()
}

#[test]
fn unchanged_tables_are_compared_every_ten_heartbeats_and_at_most_every_ten_seconds() {
    for (heartbeat, rounds) in
        [(200, (3..=130).collect()), (1_000, (3..=130).collect()), (60_000, vec![61, 121])]
    {
        let (mut a, mut b) = idle_pair(heartbeat);
        assert_eq!(compare(&mut a, &mut b, 3..=130), rounds, "{heartbeat} ms");
    }
}

#[test]
fn a_missed_change_is_repaired_in_the_next_round_despite_a_long_heartbeat() {
    let (mut a, mut b) = idle_pair(60_000);
    a.set(queue("orders"), Some(wanted(1)), 25_000);
    while a.say(id(1)).is_some() {}
    assert_eq!(compare(&mut a, &mut b, 3..=3), [3]);
    assert!(b.is_wanted(&queue("orders")));
    assert_eq!(compare(&mut a, &mut b, 4..=50), [4]);
}

#[test]
fn both_neighbours_catch_up_if_a_table_changes_between_their_checksums() {
    let (mut a, mut b) = pair();
    talk(&mut a, &mut b, 0);
    a.detach(id(1));
    b.detach(id(0));
    a.attach(id(1));
    b.attach(id(0));
    while let Some(say) = a.say(id(1)) {
        b.hear(id(0), say, 0).unwrap();
    }
    a.set(queue("jobs"), Some(wanted(1)), 0);
    while let Some(say) = b.say(id(0)) {
        a.hear(id(1), say, 0).unwrap();
    }
    talk(&mut a, &mut b, 0);
    assert!(a.has_caught_up(id(1)) && b.has_caught_up(id(0)));
}
