//! The filters of one subscriber, each with a value. Most have a few, and some thousands.

use crate::{Filters, matches};

/// The largest number of filters that are tried one by one.
const FEW: usize = 8;

/// A map from filters to values, in which topics can be looked up.
#[derive(Debug)]
pub struct FilterMap<V> {
    /// In the order of the filters. A tree would take room for eleven from the first one on.
    all: Vec<(String, V)>,
    /// The same, once there were more than a few.
    index: Option<Box<Filters<V>>>,
}

impl<V> Default for FilterMap<V> {
    fn default() -> Self {
        Self { all: Vec::new(), index: None }
    }
}

impl<V> FilterMap<V> {
    fn find(&self, filter: &str) -> Result<usize, usize> {
        self.all.binary_search_by(|(known, _)| known.as_str().cmp(filter))
    }

    /// The number of filters.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether there is no filter.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether a filter is there.
    #[must_use]
    pub fn contains_key(&self, filter: &str) -> bool {
        self.find(filter).is_ok()
    }

    /// The filters in their order, with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &V)> {
        self.all.iter().map(|(filter, value)| (filter, value))
    }

    /// The filters in their order.
    pub fn keys(&self) -> impl Iterator<Item = &String> {
        self.all.iter().map(|(filter, _)| filter)
    }

    /// The values, in the order of their filters.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.all.iter().map(|(_, value)| value)
    }
}

impl<V: Ord + Copy> FilterMap<V> {
    /// Sets the value of a filter; the one that it had.
    pub fn insert(&mut self, filter: String, value: V) -> Option<V> {
        let before = self.remove(&filter);
        if self.index.is_none() && self.all.len() >= FEW {
            let index = self.index.insert(Box::default());
            for (filter, value) in &self.all {
                index.insert(filter, *value);
            }
        }
        if let Some(index) = &mut self.index {
            index.insert(&filter, value);
        }
        let (Ok(at) | Err(at)) = self.find(&filter);
        self.all.reserve_exact(usize::from(self.all.is_empty()));
        self.all.insert(at, (filter, value));
        before
    }

    /// Takes a filter out; its value.
    pub fn remove(&mut self, filter: &str) -> Option<V> {
        let (_, value) = self.all.remove(self.find(filter).ok()?);
        self.index.take_if(|_| self.all.len() < FEW);
        if let Some(index) = &mut self.index {
            index.remove(filter, &value);
        }
        Some(value)
    }

    /// The values of the filters that match a topic. Equal values may come only once.
    pub fn matching(&self, topic: &str) -> impl Iterator<Item = V> {
        let mut found = Vec::new();
        if let Some(index) = &self.index {
            index.matches(topic, &mut found);
        }
        let tried = self.all.iter().take(if self.index.is_some() { 0 } else { FEW });
        tried
            .filter(move |(filter, _)| filter == topic || matches(filter, topic))
            .map(|(_, value)| *value)
            .chain(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn finds_what_trying_each_filter_finds(changes in prop::collection::vec(("[ab+#](/[ab+#])?", any::<Option<u8>>()), 0..80)) {
            let mut map = FilterMap::default();
            for (filter, value) in changes {
                match value {
                    Some(value) => map.insert(filter, value),
                    None => map.remove(&filter),
                };
                let tried: BTreeSet<u8> = map.iter().filter(|(filter, _)| matches(filter, "a/b")).map(|(_, value)| *value).collect();
                prop_assert_eq!(map.matching("a/b").collect::<BTreeSet<_>>(), tried);
            }
        }
    }
}
