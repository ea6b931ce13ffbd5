//! Names of destinations with `*` and `>`, and lists of them.

use std::collections::BTreeMap;

use postroad_model::name::queue_pattern_matches;

/// Values by the name or pattern of queues.
pub(super) struct Patterns<T>(pub(super) BTreeMap<String, T>);

impl<T> Default for Patterns<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> Patterns<T> {
    /// The value for a queue: that of its name, else of the matching pattern whose first wildcard comes last.
    pub(super) fn of(&self, queue: &str) -> Option<&T> {
        let name = format!(".{queue}.");
        let mut beginnings = name.rmatch_indices('.').map(|(at, _)| &name[1..=at]);
        self.0.get(queue).or_else(|| {
            beginnings.find_map(|begin| {
                let with_star = self.0.range(format!("{begin}*")..format!("{begin}+"));
                let mut patterns = with_star.chain(self.0.get_key_value(&format!("{begin}>")));
                patterns.find(|(pattern, _)| queue_pattern_matches(pattern, queue)).map(|(_, value)| value)
            })
        })
    }
}

/// Whether a name has a wildcard.
pub(super) fn is_pattern(name: &str) -> bool {
    name.contains(['*', '>'])
}

/// The destinations in `a,b,topic://c`, each with whether it is a topic.
pub(super) fn destinations(list: &str, is_topic: bool) -> impl Iterator<Item = (&str, bool)> {
    list.split(',').map(str::trim).map(move |name| match name.split_once("://") {
        Some(("queue", name)) => (name, false),
        Some(("topic", name)) => (name, true),
        _ => (name, is_topic),
    })
}
