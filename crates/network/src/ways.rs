//! The shortest ways through the network, with a cache of searches.

use crate::entries::Entries;
use crate::entry::Key;
use crate::gate::Gate;
use crate::graph::{Edge, Graph, Rank, Tree};
use postroad_model::definition::{LinkLimits, topics_of_queue};
use postroad_model::id::BrokerId;
use smallvec::SmallVec;
use std::collections::BTreeMap;

/// Maximum number of cached searches. Each takes 12 bytes for every broker.
const MAX_SEARCHES: usize = 2_048;

/// Maximum number of destinations whose group is cached.
const MAX_DESTINATIONS: usize = 65_536;

/// The priority of a consumer at a neighbour over a link of cost 1.
const FIRST_PRIORITY: i32 = -5;

/// A way to a broker, over a link of this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Way {
    /// Number of links that a message crosses.
    pub hops: u32,
    /// The sum of their costs.
    pub cost: u32,
    /// Its priority. Larger is better; a consumer at this broker has 0.
    pub priority: i32,
}

/// Why a message can't use a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoWay {
    /// The link is not up, or messages don't cross it from here.
    Down,
    /// No links lead from there to the broker.
    Unlinked,
    /// A filter stops the destination.
    Filtered,
    /// Every way leads through a broker that the message has already passed.
    Passed,
    /// The way exceeds the hop limit of a link on it.
    TooFar,
}

/// Brokers that a way must avoid, sorted.
type Avoid = SmallVec<Rank, 8>;

/// Destinations that the same filters admit share their searches. Group 0 passes every filter.
type Group = u32;

/// The parameters of a search: start, group, and brokers to avoid.
type Search = (Rank, Group, Avoid);

/// The cached searches.
#[derive(Debug, Default)]
struct Searches(BTreeMap<Search, Tree>);

impl Searches {
    fn tree(&mut self, graph: &Graph, admitted: &[bool], search: Search) -> &Tree {
        if self.0.len() >= MAX_SEARCHES && !self.0.contains_key(&search) {
            self.0.clear();
        }
        self.0.entry(search).or_insert_with_key(|(from, _, avoid)| {
            graph.search(*from, avoid, |limits| admitted[limits as usize])
        })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Ways {
    pub(crate) graph: Graph,
    /// The number of changes of links and keepers in the table when the graph was built.
    topology: Option<u64>,
    searches: Searches,
    groups: BTreeMap<Key, Group>,
    /// For each group and each of [`Graph::limits`]: whether the filters admit it.
    admitted: Vec<Vec<bool>>,
}

impl Ways {
    /// Builds the graph anew, and drops all searches, if links have changed.
    pub(crate) fn refresh(&mut self, entries: &Entries, own: BrokerId) {
        if self.topology == Some(entries.topology + entries.keepers) {
            return;
        }
        let graph = Graph::new(entries, own);
        let all = vec![true; graph.limits.len()];
        *self = Self {
            graph,
            topology: Some(entries.topology + entries.keepers),
            admitted: vec![all],
            ..Self::default()
        };
    }

    /// See [`Network::way`](crate::Network::way). The consumer is `behind` links beyond `to`.
    pub(crate) fn way(
        &mut self,
        link: &str,
        to: BrokerId,
        passed: &[BrokerId],
        destination: Option<&Key>,
        behind: u32,
    ) -> Result<Way, NoWay> {
        let first = *self.graph.own_links.get(link).ok_or(NoWay::Down)?;
        let to = self.graph.rank(to).ok_or(NoWay::Unlinked)?;
        let group = destination.map_or(0, |key| self.group(key));
        let Self { graph, searches, admitted, .. } = self;
        let (everything, admitted) = (&admitted[0], &admitted[group as usize]);
        if !admitted[first.limits as usize] {
            return Err(NoWay::Filtered);
        }
        let mut avoid: Avoid = passed.iter().filter_map(|&id| graph.rank(id)).collect();
        if avoid.contains(&first.to) || avoid.contains(&to) {
            return Err(NoWay::Passed);
        }
        if to == first.to {
            let (cost, hops) = (u32::from(first.cost) + behind, 1 + behind);
            let is_near = destination.is_none()
                || is_within(&graph.limits, [&first].into_iter(), (hops, behind), passed.len());
            return is_near
                .then_some(Way { hops, cost, priority: priority(&first, cost) })
                .ok_or(NoWay::TooFar);
        }
        if !graph.is_relay(first.to) {
            return Err(NoWay::Unlinked);
        }
        // Most ways don't meet a broker that the message has passed. So one search serves nearly all messages.
        let mut tree = searches.tree(graph, admitted, (first.to, group, Avoid::new()));
        if tree.to(to).is_none() {
            let is_linked = searches.tree(graph, everything, (first.to, 0, Avoid::new())).to(to).is_some();
            return Err(if is_linked { NoWay::Filtered } else { NoWay::Unlinked });
        }
        if !avoid.is_empty() && tree.back(graph, to).any(|edge| avoid.contains(&edge.to)) {
            avoid.sort_unstable();
            avoid.dedup();
            tree = searches.tree(graph, admitted, (first.to, group, avoid));
        }
        let (cost, hops) = tree.to(to).ok_or(NoWay::Passed)?;
        let (cost, hops) = (cost + u32::from(first.cost) + behind, hops + 1 + behind);
        let edges = tree.back(graph, to).chain([&first]);
        if destination.is_some() && !is_within(&graph.limits, edges, (hops, behind), passed.len()) {
            return Err(NoWay::TooFar);
        }
        Ok(Way { hops, cost, priority: priority(&first, cost) })
    }

    /// The brokers on the shortest way over a link, from `to` back to the neighbour.
    pub(crate) fn brokers_on_way(
        &mut self,
        link: &str,
        to: BrokerId,
        destination: Option<&Key>,
    ) -> Option<Vec<BrokerId>> {
        let (first, to) = (self.graph.own_links.get(link)?.to, self.graph.rank(to)?);
        let group = destination.map_or(0, |key| self.group(key));
        let Self { graph, searches, admitted, .. } = self;
        let tree = searches.tree(graph, &admitted[group as usize], (first, group, Avoid::new()));
        tree.back(graph, to).map(|edge| edge.to).chain([first]).map(|rank| graph.id(rank)).collect()
    }

    fn group(&mut self, destination: &Key) -> Group {
        if self.graph.limits.iter().all(Gate::admits_all) && topics_of_queue(destination.name()).is_none() {
            return 0;
        }
        if let Some(&group) = self.groups.get(destination) {
            return group;
        }
        let admitted: Vec<bool> = self.graph.limits.iter().map(|gate| gate.admits(destination)).collect();
        let known = self.admitted.iter().position(|group| *group == admitted);
        let group = known.unwrap_or_else(|| {
            self.admitted.push(admitted);
            self.admitted.len() - 1
        });
        let group = Group::try_from(group).unwrap_or_default();
        if self.groups.len() >= MAX_DESTINATIONS {
            self.groups.clear();
        }
        self.groups.insert(destination.clone(), group);
        group
    }
}

/// Whether a way keeps the hop limits of all its links. The edges come from the last to the first.
fn is_within<'e>(
    limits: &[Gate],
    edges: impl Iterator<Item = &'e Edge>,
    (hops, behind): (u32, u32),
    passed: usize,
) -> bool {
    let passed = u32::try_from(passed).unwrap_or(u32::MAX);
    edges.zip(1 + behind..).all(|(edge, left)| {
        let LinkLimits { message_ttl, consumer_ttl, .. } = &limits[edge.limits as usize].limits;
        let before = passed.saturating_add(hops - left);
        message_ttl.is_none_or(|ttl| before < u32::from(ttl))
            && consumer_ttl.is_none_or(|ttl| left <= u32::from(ttl))
    })
}

fn priority(first: &Edge, cost: u32) -> i32 {
    if first.hop_priority { FIRST_PRIORITY.saturating_sub_unsigned(cost - 1) } else { 0 }
}
