//! A bound for the steps that one topic can take in the index of filters.
//!
//! The *shape* of a filter says where its wildcards stand: `a/+/b` and `c/+/d` have the same one. Of all filters with one shape a topic
//! follows a single branch of the index. So the steps depend on the number of shapes, not of filters. Programs use a few dozen shapes.

use crate::{ANY, ONE};
use std::collections::BTreeMap;

/// Steps for a level behind a `#`: it is tried at each further level of the topic.
const BEHIND_ANY: u64 = 32;
/// Filters of so many levels have few shapes, if no `#` stands inside them.
const SHALLOW: usize = 6;

/// The shapes of the filters with wildcards, each with the number of its filters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shapes {
    uses: BTreeMap<String, usize>,
    steps: u64,
}

impl Shapes {
    /// Steps of all shapes together.
    pub(crate) const fn steps(&self) -> u64 {
        self.steps
    }

    /// Steps that a filter would add. Shallow ones count as none: all of them together stay cheap.
    pub(crate) fn added_by(&self, filter: &str) -> u64 {
        let is_shallow = behind_any(filter) == 0 && filter.split('/').count() <= SHALLOW;
        if is_shallow || self.uses.contains_key(&shape(filter)) { 0 } else { steps(filter) }
    }

    pub(crate) fn insert(&mut self, filter: &str) {
        let uses = self.uses.entry(shape(filter)).or_default();
        if *uses == 0 {
            self.steps += steps(filter);
        }
        *uses += 1;
    }

    pub(crate) fn remove(&mut self, filter: &str) {
        let shape = shape(filter);
        let Some(uses) = self.uses.get_mut(&shape) else { return };
        *uses -= 1;
        if *uses == 0 {
            self.uses.remove(&shape);
            self.steps -= steps(filter);
        }
    }
}

/// The levels behind the first `#`.
fn behind_any(filter: &str) -> usize {
    filter.split('/').skip_while(|level| *level != ANY).skip(1).count()
}

fn steps(filter: &str) -> u64 {
    filter.split('/').count() as u64 + BEHIND_ANY * behind_any(filter) as u64
}

fn shape(filter: &str) -> String {
    // With two `#` inside, one topic can follow any number of branches: each such filter counts.
    if filter.rsplit('/').skip(1).filter(|level| *level == ANY).count() > 1 {
        return filter.to_owned();
    }
    filter.split('/').map(|level| if matches!(level, ONE | ANY) { level } else { "." }).collect()
}

/// How many times more than a filter without `#` inside it this one may cost, when [`crate::matches`] compares it with a topic.
#[must_use]
pub fn effort(filter: &str) -> usize {
    1 + behind_any(filter)
}

#[cfg(test)]
mod tests {
    use crate::Filters;

    #[test]
    fn filters_of_one_shape_count_once_and_as_long_as_one_is_there() {
        let (mut filters, deep) = (Filters::default(), |n: usize| format!("site/{n}/+/a/b/c/+/#"));
        assert_eq!((filters.steps_added_by(&deep(0)), filters.steps_added_by("a/+/b/#")), (8, 0));
        (0..1_000).for_each(|n| assert!(filters.insert(&deep(n), n)));
        assert_eq!((filters.most_steps(), filters.steps_added_by(&deep(1_000))), (8, 0));
        assert!(filters.any("site/7/x/a/b/c/y/z"));
        assert!(filters.take_steps() <= 2 * 8);
        (0..1_000).for_each(|n| assert!(filters.most_steps() == 8 && filters.remove(&deep(n), &n)));
        assert_eq!(filters.most_steps(), 0);
    }

    #[test]
    fn a_topic_takes_no_more_steps_than_the_shapes_say() {
        let mut filters = Filters::default();
        for bits in 0..1_024_u32 {
            let levels = (0..10).map(|bit| if bits >> bit & 1 == 0 { "a/" } else { "+/" });
            filters.insert(&levels.chain(["#"]).collect::<String>(), bits);
        }
        let mut found = Vec::new();
        filters.matches(&["a"; 128].join("/"), &mut found);
        assert_eq!(found.len(), 1_024);
        assert!(filters.take_steps() <= filters.most_steps());
    }
}
