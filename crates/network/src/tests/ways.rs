//! Ways against brute force: every simple way through a small network.

use super::{id, queue, talk};
use crate::{Key, LinkState, Network, Value};
use postroad_model::definition::{DestinationPattern, LinkLimits};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;

const BROKERS: usize = 7;

/// Cost, whether messages cross, and whether the queue may, for each pair of brokers that is linked.
type Links = BTreeMap<(usize, usize), (u16, bool, bool)>;

fn links() -> impl Strategy<Value = Links> {
    let end = (1u16..4, prop::bool::weighted(0.9), prop::bool::weighted(0.9));
    let ends = (0..BROKERS, 0..BROKERS).prop_filter("no link to oneself", |(a, b)| a != b);
    prop::collection::vec((ends, end.clone(), end), 4..16).prop_map(|lines| {
        let both = |((a, b), there, back)| [((a, b), there), ((b, a), back)];
        lines.into_iter().flat_map(both).collect()
    })
}

fn known_at_first(links: &Links) -> Network {
    let mut first = Network::new(id(0), "0", 1);
    for number in 0..BROKERS {
        let mut other = Network::new(id(number), &number.to_string(), 1);
        for (&(from, to), &(cost, sends, admits)) in links.iter().filter(|((from, _), _)| *from == number) {
            let exclude = if admits { Vec::new() } else { vec![DestinationPattern::queue("q")] };
            let limits = LinkLimits { exclude, ..LinkLimits::default() };
            let state =
                LinkState { to: id(to), sends, cost, hop_priority: true, limits, border: Default::default() };
            let network = if from == 0 { &mut first } else { &mut other };
            network.set(Key::Link(to.to_string().into()), Some(Value::Link(Arc::new(state))), 0);
        }
        if number > 0 {
            first.attach(id(number));
            other.attach(id(0));
            talk(&mut first, &mut other, 0);
            first.detach(id(number));
        }
    }
    first
}

/// The least cost, and of those ways the fewest hops, from one broker to another without some.
fn brute(links: &Links, from: usize, to: usize, without: &[usize], filtered: bool) -> Option<(u32, u32)> {
    if without.contains(&from) {
        return None;
    }
    if from == to {
        return Some((0, 0));
    }
    let without: Vec<_> = without.iter().copied().chain([from]).collect();
    let open = links
        .iter()
        .filter(|((start, _), (_, sends, admits))| *start == from && *sends && (*admits || !filtered));
    let ways = open.filter_map(|(&(_, next), &(cost, ..))| {
        let (rest, hops) = brute(links, next, to, &without, filtered)?;
        Some((rest + u32::from(cost), hops + 1))
    });
    ways.min()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn no_way_is_shorter_and_none_is_missed(
        links in links(),
        passed in prop::collection::vec(1..BROKERS, 0..4),
        filtered in any::<bool>(),
    ) {
        let mut network = known_at_first(&links);
        let passed_ids: Vec<_> = passed.iter().map(|&number| id(number)).collect();
        let without: Vec<_> = passed.iter().copied().chain([0]).collect();
        let key = queue("q");
        let destination = filtered.then_some(&key);
        for to in 1..BROKERS {
            let mut best = None;
            for (&(_, next), &(cost, sends, admits)) in links.iter().filter(|((from, _), _)| *from == 0) {
                let is_open = sends && (admits || !filtered);
                let rest = if is_open { brute(&links, next, to, &without, filtered) } else { None };
                let expected = rest.map(|(rest, hops)| (rest + u32::from(cost), hops + 1));
                let way = network.way(&next.to_string(), id(to), &passed_ids, destination);
                prop_assert_eq!(way.ok().map(|way| (way.cost, way.hops)), expected, "0-{} to {}", next, to);
                best = best.into_iter().chain(expected.map(|length| (length, next))).min();
            }
            let next = network.next_hop(id(to), &passed_ids, destination, 0);
            prop_assert_eq!(next, best.map(|(_, next)| id(next)), "next hop to {}", to);
        }
    }
}
