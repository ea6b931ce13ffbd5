//! A breadth-first search. No state may be unsafe, and from each one, steps without a fault must lead to a complete delivery.

use super::world::{Rules, Step, World};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

const MAX_STATES: usize = 400_000;

/// A broken promise, with the shortest steps that lead to it.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Violation {
    Unsafe(Vec<Step>),
    Stuck(Vec<Step>),
}

struct Node {
    parent: Option<(usize, Step)>,
    /// The states from which a step without a fault leads here.
    sources: Vec<usize>,
    is_complete: bool,
    has_copies: bool,
}

fn fingerprint(world: &World) -> u64 {
    let mut hasher = DefaultHasher::new();
    world.hash(&mut hasher);
    hasher.finish()
}

fn trace(nodes: &[Node], mut at: usize) -> Vec<Step> {
    let mut steps = Vec::new();
    while let Some((parent, step)) = nodes[at].parent {
        steps.insert(0, step);
        at = parent;
    }
    steps
}

/// The number of states, and the first violation.
pub(super) fn search(rules: &Rules) -> (usize, Option<Violation>) {
    let node = |world: &World, parent| Node {
        parent,
        sources: Vec::new(),
        is_complete: world.is_complete(rules),
        has_copies: world.has_copies(rules),
    };
    let start = World::new(rules);
    let (mut nodes, mut known) = (vec![node(&start, None)], BTreeMap::from([(fingerprint(&start), 0)]));
    let mut todo = std::collections::VecDeque::from([(0, start)]);
    while let Some((at, world)) = todo.pop_front() {
        assert!(nodes.len() < MAX_STATES, "the script has too many states");
        for step in world.steps(rules) {
            let mut next = world.clone();
            next.take(rules, step);
            let new = nodes.len();
            let to = *known.entry(fingerprint(&next)).or_insert(new);
            if to == new {
                nodes.push(node(&next, Some((at, step))));
                if !next.is_safe(rules) {
                    return (nodes.len(), Some(Violation::Unsafe(trace(&nodes, new))));
                }
                todo.push_back((new, next));
            }
            if to != at && !step.is_fault() {
                nodes[to].sources.push(at);
            }
        }
    }
    let mut can_complete: Vec<bool> = nodes.iter().map(|it| it.is_complete).collect();
    let mut todo: Vec<usize> = (0..nodes.len()).filter(|at| can_complete[*at]).collect();
    while let Some(at) = todo.pop() {
        todo.extend(nodes[at].sources.iter().filter(|it| !std::mem::replace(&mut can_complete[**it], true)));
    }
    let stuck = (0..nodes.len()).find(|at| !can_complete[*at] && nodes[*at].has_copies);
    (nodes.len(), stuck.map(|at| Violation::Stuck(trace(&nodes, at))))
}
